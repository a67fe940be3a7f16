// The draw of an event. Its seed is a public random number that nobody knew while people pressed.
import { ask, find, say } from './actions.js';
import { api, campaignPath, Problem } from './api.js';
import { problemText } from './common-words.js';
import { html } from './html.js';
import { canOperate, me } from './ui.js';

const SignatureForm = (t, { beacon, seed_url: url, round }) => html`
  <form class="form seed" name="signature" id="signature-${round}" data-keep>
    <div class="field">
      <label for="signature">${t.signature}</label>
      <input id="signature" name="signature" required spellcheck="false" autocomplete="off"
        aria-describedby="signature-problem">
      ${beacon === 'drand' && html`<a href="${url}" target="_blank" rel="noreferrer">${t.signatureHint(round)}</a>`}
      <p class="hint problem" id="signature-problem" role="alert"></p>
    </div>
    <div class="row"><button class="button">${t.drawNow}</button></div>
  </form>
  <details class="seed">
    <summary>${t.unverified.when}</summary>
    <div class="field">
      <p class="hint">${t.unverified.advice}</p>
      <p><button class="button quiet" data-do="drawUnverified">${t.unverified.yes}</button></p>
    </div>
  </details>`;

const Drawing = (t) => html`<section id="draw"><h2>${t.draw}</h2><p>${t.drawing}</p></section>`;

// A long list is drawn in steps, and stays due meanwhile.
export const Draw = (t, draw, isDrawing) => (isDrawing ? Drawing(t) : DrawState(t, draw));

const DrawState = (t, draw) => html`
  <section id="draw">
    <h2>${t.draw}</h2>
    <p>${t.draws[draw.state](draw, me.draws_by_itself)}</p>
    ${draw.too_late && html`<p class="hint problem">${t.drawnTooLate}</p>`}
    ${draw.seed && html`<p class="hint">${t.usedSeed} ${draw.seed}</p>`}
    ${draw.beacon === 'drand' && draw.verification !== 'not_verified' && html`<p class="hint">${t.aboutDrand}</p>`}
    ${draw.beacon === 'other' && html`<p>${t.otherBeacon}</p>`}
    ${draw.state === 'due' && canOperate() && SignatureForm(t, draw)}
  </section>`;

// Some people copy the whole answer of the beacon.
const signatureIn = (text) => /\b[0-9a-f]{96}\b/i.exec(text)?.[0].toLowerCase();
const send = (id, body) => api(`${campaignPath(id)}/draw`, { method: 'POST', body });

async function showResult(t, page, campaign) {
  const { draw } = campaign;
  if (draw?.state === 'due') {
    page.data.isDrawing = true;
    page.draw();
    say(t.drawing);
    return;
  }
  await page.load(true);
  say(t.draws.drawn(draw ?? {}));
}

export async function sendSignature(form, t, page) {
  const button = form.querySelector('button');
  button.disabled = true;
  try {
    const signature = signatureIn(form.signature.value);
    if (!signature) throw new Problem(422, { type: 'no_signature' });
    await showResult(t, page, await send(page.data.campaign.id, { signature }));
  } catch (error) {
    const problem = /** @type {any} */ (error);
    find('#signature-problem').textContent = t.drawRefusals[problem.name] ?? problemText(problem);
    button.disabled = false;
  }
}

export async function drawUnverified(_, t, page) {
  const { id, title } = page.data.campaign;
  const { title: question, effects, seed, seedHint, yes, invalid } = t.unverified;
  let campaign;
  let isSeed;
  const body = html`
    <p class="quote"><b>${title}</b></p>
    <ul class="effects">${effects.map((effect) => html`<li>${effect}</li>`)}</ul>
    <div class="field">
      <label for="seed">${seed}</label>
      <input id="seed" name="seed" required spellcheck="false" autocomplete="off" aria-describedby="seed-hint">
      <p class="hint" id="seed-hint">${seedHint}</p>
    </div>`;
  const isDone = await ask({
    title: question,
    body,
    yes,
    isFinal: true,
    async send(fields) {
      const text = String(fields.get('seed')).trim();
      // As a seed, the right signature would pick the wrong winners.
      const signature = signatureIn(text);
      isSeed = !signature;
      campaign = await send(id, isSeed ? { seed: text } : { signature });
    },
    explain: ({ name }) => (isSeed && name === 'invalid_request' ? invalid : t.drawRefusals[name]),
  });
  if (isDone) await showResult(t, page, campaign);
}
