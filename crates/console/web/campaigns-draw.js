// The draw of an event. Its seed is a public random number that nobody knew while people pressed.
import { find, say } from './actions.js';
import { api, campaignPath } from './api.js';
import { problemText } from './common-words.js';
import { html } from './html.js';
import { canOperate, me } from './ui.js';

const SeedForm = (t, { beacon, seed_url: url, round }) => html`
  <form class="form seed" name="seed">
    <div class="field">
      <label for="seed">${t.seed}</label>
      <input id="seed" name="seed" required spellcheck="false" autocomplete="off" aria-describedby="seed-problem">
      ${beacon === 'drand' && html`<a href="${url}" target="_blank" rel="noreferrer">${t.seedHint(round)}</a>`}
      <p class="hint problem" id="seed-problem" role="alert"></p>
    </div>
    <div class="row"><button class="button">${t.drawNow}</button></div>
  </form>`;

export const Draw = (t, { draw }) => html`
  <section>
    <h2>${t.draw}</h2>
    <p>${t.draws[draw.state](draw, me.draws_by_itself)}</p>
    ${draw.seed && html`<p class="hint">${t.usedSeed} ${draw.seed}</p>`}
    ${draw.beacon === 'drand' && html`<p class="hint">${t.aboutDrand}</p>`}
    ${draw.beacon === 'other' && html`<p>${t.otherBeacon}</p>`}
    ${draw.state === 'due' && canOperate() && SeedForm(t, draw)}
  </section>`;

// Some people copy the whole answer of the beacon.
function seedIn(text) {
  const [signature] = /\b[0-9a-f]{96}\b/i.exec(text) ?? [];
  const [, seed = text] = /"randomness":\s*"(\w+)"/.exec(text) ?? [];
  return signature ? { signature } : { seed };
}

export async function sendSeed(form, t, page) {
  const button = form.querySelector('button');
  button.disabled = true;
  try {
    const path = `${campaignPath(page.data.campaign.id)}/draw`;
    const { draw } = await api(path, { method: 'POST', body: seedIn(form.seed.value.trim()) });
    await page.load(true);
    say(t.draws.drawn(draw));
  } catch (error) {
    const problem = /** @type {any} */ (error);
    find('#seed-problem').textContent = t.seedRefusals[problem.name] ?? problemText(problem);
    button.disabled = false;
  }
}
