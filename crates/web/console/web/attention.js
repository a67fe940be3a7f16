// Everything that waits for a person's decision, most urgent first.
import { find, say } from './actions.js';
import { optional, serverNow } from './api.js';
import { itemsOf } from './attention-items.js';
import { latestRestore, RestoreWarning } from './attention-restore.js';
import { words } from './attention-words.js';
import { problemText } from './common-words.js';
import { FindingLine } from './findings.js';
import { count, html, Icon } from './html.js';
import { age, clockTime, day } from './times.js';
import { mount, showWaiting } from './ui.js';
import { decisions, remember, titlesOf } from './waiting.js';

// The server records its own commands after a restore under this name, in the place of an API key.
const RESTORE_ACTOR = 'take-over';

// The result of an action stays in its place for this time. Then the item shows what is left of it.
const RESULT_MS = 10_000;

async function load() {
  // What a finding reports can stop these reads too. The page must still show it.
  const [{ open, notes }, restore, log] = await Promise.all([
    decisions(),
    latestRestore().catch(() => ({ campaigns: [] })),
    optional('actions').catch(() => undefined),
  ]);
  remember(open.length);
  const found = { open, notes, titles: await titlesOf(open) };
  return { found, restore, log: log?.actions ?? [], at: new Date(serverNow()), progress: {} };
}

// An item that is being worked on can be absent for a moment, and keeps its steps while the server lists it.
async function refresh(data, _, page) {
  const isWorking = () =>
    Object.values(data.progress).some(({ busy, done, at }) => busy || (done && Date.now() - at < RESULT_MS));
  const fresh = await load();
  if (isWorking()) return undefined;

  showWaiting(fresh.found.open.length);
  for (const { id } of itemsOf(page.words, fresh.found)) {
    if (data.progress[id] && !data.progress[id].done) fresh.progress[id] = data.progress[id];
  }
  return fresh;
}

function Actions(t, item, progress) {
  const { busy, tried, failed, done, asking, previewed, total } = progress ?? {};
  const { id, link, words: own } = item;
  if (link) return html`<a class="button" href="${link.href}">${link.label}</a>`;
  if (!own) return '';
  if (done) return html`<p>${Icon('check')}${done}</p>`;
  // Only what is urgent gets a filled button.
  const main = item.urgent ? 'button' : 'button quiet';
  if (busy) return html`<button class="${main}" disabled>${t[busy]}</button>`;
  const Button = (action, label, style = main) =>
    html`<button class="${style}" data-do="${action}" value="${id}">${label}</button>`;
  // The question is withdrawn when another message or order has taken the place of the one that it names.
  if (asking === item.subject)
    return html`<p>${item.ask}</p>${Button('other', own.other)}${Button('cancel', t.cancel, 'plain')}`;
  if (!item.tryOne) return html`${failed && html`<p>${Icon('alert')}${failed}</p>`}${Button('ask', own.other)}`;
  if (tried) return html`<p>${Icon('check')}${tried}</p>${Button('rest', (own.rest ?? t.rest)(total - 1))}`;
  return html`
    ${failed && html`<p>${Icon('alert')}${failed}</p>`}
    ${previewed && html`<p>${previewed}</p>`}
    ${item.preview && !previewed ? Button('preview', own.preview) : Button('tryOne', own.tryOne ?? t.tryOne)}
    ${Button('ask', own.other, 'plain')}`;
}

const Decision = (t, item, progress) => html`
  <li class="decision">
    <p class="level">
      ${Icon(item.urgent ? 'alert' : 'clock')}<b>${item.urgent ? t.now : t.today}</b>
      <span>${item.since && t.since(age(serverNow() - Date.parse(item.since)))}</span>
    </p>
    <div>
      <h2>${item.title}</h2>
      <p>${item.cause}</p>
      <dl>${item.facts.map(([name, value]) => html`<div><dt>${name}</dt><dd>${value}</dd></div>`)}</dl>
    </div>
    <div class="actions" data-item="${item.id}">${Actions(t, item, progress[item.id])}</div>
  </li>`;

const Entry = (t, { at, action, subject, count: number, api_key: key }) => html`
  <li>
    <time datetime="${at}">${day(at)} ${clockTime(at, 0)}</time>
    <b>${t.actions[action]}${number !== undefined && ` (${count(number)})`}${subject && `: ${subject}`}</b>
    <span>${key === RESTORE_ACTOR ? t.byRestore : key && t.key(key)}</span>
  </li>`;

const Log = (t, log) =>
  log.length > 0 && html`<section><h2>${t.done}</h2><ul class="log">${log.map((one) => Entry(t, one))}</ul></section>`;

const Notes = (t, { notes }) =>
  notes.length > 0 &&
  html`<details><summary>${t.notes(notes.length)}</summary><ul class="checks">${notes.map(FindingLine)}</ul></details>`;

const Calm = (t, { found, restore, log, at }) => html`
  <main id="main" class="page narrow">
    <div class="verdict calm">
      ${Icon('check')}
      <h1 tabindex="-1">${t.none}</h1>
      <p>${t.calm}</p>
      <p class="soft">${t.checked(clockTime(at, 0))}</p>
    </div>
    ${RestoreWarning(restore, t.restored)}
    ${Notes(t, found)}
    ${Log(t, log)}
  </main>`;

function view(t, data) {
  const { found, restore, log, progress } = data;
  const items = itemsOf(t, found);
  if (items.length === 0) return Calm(t, data);
  return html`
    <main id="main" class="page">
      <div class="verdict">
        <h1 tabindex="-1">${t.some(items.length)}</h1>
        <p>${t.order}</p>
      </div>
      ${RestoreWarning(restore, t.restored)}
      <ol class="decisions">${items.map((item) => Decision(t, item, progress))}</ol>
      ${Notes(t, found)}
      ${Log(t, log)}
    </main>`;
}

const itemOf = (button, t, page) => itemsOf(t, page.data.found).find(({ id }) => id === button.value);

// Shows the result of an action in the place of its button. The page may have been drawn again since the press.
function showProgress(button, page, change) {
  const place = find(`[data-item="${CSS.escape(button.value)}"]`);
  if (!place) return;
  const t = page.words;
  page.data.progress[button.value] = { ...change, at: Date.now() };
  place.innerHTML = html`${Actions(t, itemOf(button, t, page), change)}`;
  (place.querySelector('button') ?? find('.decision .button') ?? find('h1')).focus();
  if (place.querySelector('p')) say(place.querySelector('p').textContent);
}

async function act(button, t, page, run, busy = 'trying') {
  showProgress(button, page, { ...page.data.progress[button.value], busy });
  const change = await run(itemOf(button, t, page)).catch((problem) => ({ failed: problemText(problem) }));
  showProgress(button, page, change);
  if (change.done) {
    const open = itemsOf(t, page.data.found).filter(({ id }) => !page.data.progress[id]?.done).length;
    remember(open);
    showWaiting(open);
  }
}

mount({
  words,
  load,
  refresh,
  view,
  actions: {
    preview: (button, t, page) => act(button, t, page, (item) => item.preview(), 'checking'),
    tryOne: (button, t, page) =>
      act(button, t, page, async (item) => {
        const failed = await item.tryOne();
        // A dry run counts a record once, however many dead letters it has.
        const total = page.data.progress[item.id]?.total ?? item.total;
        return failed ? { failed } : total > 1 ? { tried: item.words.one, total } : { done: item.words.one };
      }),
    rest: (button, t, page) => act(button, t, page, async (item) => ({ done: await item.rest() })),
    other: (button, t, page) =>
      act(button, t, page, async (item) => {
        const failed = (await item.other())?.failed;
        return failed ? { failed } : { done: item.words.skipped };
      }),
    ask: (button, t, page) => showProgress(button, page, { asking: itemOf(button, t, page).subject }),
    cancel: (button, t, page) => showProgress(button, page, {}),
  },
});
