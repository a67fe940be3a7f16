// Who can use the console and the API: give a colleague a key, and take it away.
import { ask, copy, find, say } from './actions.js';
import { words } from './access-words.js';
import { api, serverNow } from './api.js';
import { latestRestore, RestoreWarning } from './attention-restore.js';
import { common } from './common-words.js';
import { dayWords, endWords } from './dates.js';
import { flag, html, Icon } from './html.js';
import { me, mount } from './ui.js';

// Those of people come first.
const ROLES = ['operator', 'support', 'till', 'viewer', 'admin', 'backend', 'service'];

// Keeps a new key on the screen, because it cannot be shown again.
async function load(_, shown) {
  const [{ api_keys: keys }, restore] = await Promise.all([api('api-keys'), latestRestore()]);
  return { keys, restore, made: shown?.made };
}

// The key of the server's settings was not made here, so it has no date and cannot be revoked here.
function Key(t, key) {
  const { name, display_name: holder, role } = key;
  const { created_at: createdAt, created_by: createdBy, console_used_at: usedAt, expires_at: end } = key;
  const hasEnded = Date.parse(end) <= serverNow();
  const Revoke = html`
    <button class="button quiet" data-do="revoke" value="${name}" aria-label="${name} ${t.revoke}">
      ${t.revoke}
    </button>`;
  return html`
    <tr>
      <th scope="row">
        ${holder ?? name} ${name === me.api_key && html`<span class="tag">${t.own}</span>`}
        ${holder && html`<small>${name}</small>`}
      </th>
      <td>${t.roles[role].name}<small>${createdAt ? t.created(dayWords(createdAt), createdBy) : t.configured}</small></td>
      <td data-title="${t.columns.used}">${usedAt ? dayWords(usedAt) : t.unused}</td>
      <td data-title="${t.columns.end}">${hasEnded ? html`<b>${t.ended}</b>` : end ? t.until(endWords(end)) : t.endless}</td>
      <td>${createdAt && Revoke}</td>
    </tr>`;
}

const Keys = (t, keys) => html`
  <table class="keys" aria-label="${t.keys}">
    <thead><tr>${Object.values(t.columns).map((title) => html`<th scope="col">${title}</th>`)}<td></td></tr></thead>
    <tbody>${keys.map((key) => Key(t, key))}</tbody>
  </table>
  <p class="hint">${t.usedHint}</p>`;

const NewKey = (t, { name, role, key, isFirst }) => html`
  <section class="new-key" data-unsaved data-irreplaceable>
    <h2 tabindex="-1">${t.made(name)}</h2>
    <p>${t.once} ${isFirst ? t.keepFirst : t.handOver}</p>
    <dl>
      <dt>${t.key}</dt>
      <dd><code>${key}</code></dd>
      <dt>${t.address}</dt>
      <dd>${new URL(role === 'till' ? 'till' : './', import.meta.url)}</dd>
    </dl>
    <div class="row">
      <button class="button" data-do="copy">${Icon('copy')}<span>${t.copy}</span></button>
      <button class="button quiet" data-do="hide">${t.hide}</button>
    </div>
  </section>`;

const Give = (label) => html`<button class="button" data-do="give">${Icon('plus')}${label}</button>`;

const view = (t, { keys, made, restore }) => html`
  <main id="main" class="page">
    <div class="title">
      <div><h1 tabindex="-1">${t.title}</h1><p class="under">${keys.length ? t.lead : t.noKeys}</p></div>
      ${!made && Give(keys.length ? t.give : t.giveFirst)}
    </div>
    ${RestoreWarning(restore, t.restored)}
    ${made && NewKey(t, made)}
    ${keys.length > 0 && Keys(t, keys)}
    <p class="under"><a href="reference">${common().reference}</a></p>
  </main>`;

const Effects = (effects) => html`<ul class="effects">${effects.map((effect) => html`<li>${effect}</li>`)}</ul>`;

const Name = (t) => html`
  <div class="field">
    <label for="holder">${t.holder}</label>
    <input id="holder" name="holder" maxlength="64" autocomplete="off" aria-describedby="holder-hint">
    <p id="holder-hint" class="hint">${t.holderHint}</p>
  </div>
  <div class="field">
    <label for="name">${t.name}</label>
    <input id="name" name="name" autocomplete="off" autocapitalize="off" spellcheck="false"
      aria-describedby="name-hint">
    <p id="name-hint" class="hint">${t.nameHint}</p>
  </div>`;

const Role = (t, role) => html`
  <label class="check">
    <input type="radio" name="role" value="${role}" ${flag('checked', role === ROLES[0])}>
    <span><b>${t.roles[role].name}</b> <small>${t.roles[role].may}</small></span>
  </label>`;

const RoleAndEnd = (t) => html`
  <fieldset class="roles"><legend>${t.role}</legend>${ROLES.map((role) => Role(t, role))}</fieldset>
  <div class="field">
    <label for="end">${t.end}</label>
    <input id="end" name="end" type="date" max="9998-12-31" aria-describedby="end-hint">
    <p id="end-hint" class="hint">${t.endHint}</p>
  </div>`;

// A key works through the whole of its last day.
function endOf(day) {
  const end = new Date(`${day}T00:00`);
  end.setDate(end.getDate() + 1);
  return end.toISOString();
}

function whyNotMade(t, { status, name, message }, isFirst) {
  if (status === 0 || status >= 500) return isFirst ? t.refusals.firstLost : t.refusals.lost;
  if (name === 'invalid_request') return message.startsWith('expires_at') ? t.refusals.end : t.refusals.name;
  return t.refusals[name];
}

async function give(button, t, page) {
  const { keys } = page.data;
  const isFirst = keys.length === 0;
  let made;
  await ask({
    title: isFirst ? t.giveFirst : t.give,
    body: [Name(t), isFirst ? Effects(t.firstEffects) : RoleAndEnd(t)],
    yes: t.make,
    async send(fields) {
      const { name, holder, role = 'admin', end } = Object.fromEntries(fields);
      const body = {
        name: String(name).trim(),
        display_name: String(holder).trim(),
        role,
        ...(end && { expires_at: endOf(end) }),
      };
      made = { ...(await api('api-keys', { method: 'POST', body })), isFirst };
    },
    explain: (problem) => whyNotMade(t, problem, isFirst),
  });
  // After a lost answer, the list tells whether the key exists.
  if (!made) return refresh(page, 'give');
  // From now on the server refuses this browser without a key. The key must be shown even if the sign-in fails.
  if (isFirst) await page.signIn(made.key).catch(() => undefined);
  page.data = { ...page.data, keys: [...keys, made], made };
  page.draw(true);
  return find('.new-key h2').focus();
}

async function refresh(page, focused) {
  page.data = await load(undefined, page.data);
  page.draw();
  (find(`[data-do=${focused}]`) ?? find('h1')).focus();
}

function isLastLastingAdmin(keys, name) {
  const lasting = keys.filter(({ role, expires_at: end }) => role === 'admin' && !end);
  return lasting.length === 1 && lasting[0].name === name;
}

async function revoke({ value: name }, t, page) {
  const isOwn = name === me.api_key;
  // A colleague may have revoked the other keys since the list was drawn.
  const { api_keys: keys } = await api('api-keys');
  const lockOut = isLastLastingAdmin(keys, name) && t.lockOutWarning;
  const warning = keys.length === 1 ? t.lastWarning : [lockOut, isOwn && t.ownWarning].filter(Boolean).join(' ');
  const isRevoked = await ask({
    title: t.revokeTitle(name),
    body: [warning && html`<p class="quote"><b>${warning}</b></p>`, Effects(t.revokeEffects)],
    yes: t.revoke,
    isFinal: true,
    // A key that is gone already needs no complaint.
    send: () =>
      api(`api-keys/${name}`, { method: 'DELETE' }).catch((problem) => {
        if (problem.name !== 'unknown_key') throw problem;
      }),
    explain: (problem) => t.refusals[problem.name],
  });
  if (!isRevoked) return;
  say(t.revoked(name));
  if (page.data.made?.name === name) page.data.made = undefined;
  // The session has ended with its key.
  if (isOwn) location.reload();
  else await refresh(page, 'give');
}

mount({
  words,
  load,
  view,
  actions: {
    give,
    revoke,
    copy: (button, t, { data }) => copy(button, data.made.key),
    hide: (button, t, page) => page.load(true),
  },
});
