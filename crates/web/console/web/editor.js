// Making an event: choose a kind, answer a few questions, keep a draft, publish. Also changes and copies one.
import { ask, find, say } from './actions.js';
import { api, campaignPath, optional, params, Problem } from './api.js';
import { answersOf, copiedAnswers, newAnswers, newChoice, newCondition, newLimit, newValue } from './editor-answers.js';
import { cellText, hasTimes } from './editor-choice-times.js';
import { obstacleText, readFile } from './editor-codes.js';
import { read, write } from './editor-controls.js';
import {
  factTimesOf,
  FAIR_START_SECONDS,
  hasDatedSlots,
  hasRounds,
  isDivided,
  isDrawn,
  timeTargets,
} from './editor-definition.js';
import { CANCELLING, questionOf } from './editor-form.js';
import { isCommitted } from './editor-locks.js';
import { uploadPicture } from './editor-picture.js';
import { planDraft } from './editor-plan.js';
import { explain, finish, saveDraft } from './editor-publish.js';
import { newOwnDay } from './editor-round-quantities.js';
import { refusal, Work } from './editor-save.js';
import { Kinds, loadEvents, offeredKinds, Past } from './editor-start.js';
import { listText, parseTable, tableText } from './editor-table.js';
import { Editor, hasRules, jump, reflect } from './editor-view.js';
import { words } from './editor-words.js';
import { html } from './html.js';
import { addDays, daysBetween } from './rules-rounds.js';
import { hasLongYear } from './times.js';
import { canOperate, mount } from './ui.js';

const NEW_ROWS = {
  times: () => '',
  listed: () => '',
  except: () => '',
  ownDays: newOwnDay,
  choices: () => newChoice(),
  values: newValue,
  limits: newLimit,
  require: newCondition,
};

// It outlives a change of the address and a new sign-in.
/** @type {Work | undefined} */
let current;

async function startWork(answers, campaign) {
  const work = new Work(answers, campaign, (campaign ?? (await planDraft({ stock: 1 }))).can_change);
  await work.refreshPlan();
  // What an earlier event has set there must not go unseen.
  if (answers.description) work.openSections.add('more-benefit');
  if (answers.limits.length) work.openSections.add('more-limits');
  if (answers.require.length) work.openSections.add('more-audience');
  if (timeTargets(answers).some(hasTimes)) work.openSections.add('times');
  if (answers.valid_from) work.openSections.add('more-schedule');
  return work;
}

// A copy usually gets other dates, so a total that is only the sum follows them.
async function startCopy(campaign, page) {
  const answers = copiedAnswers(campaign, page);
  const work = await startWork(answers);
  const isSum = isDivided(answers) && Number(answers.stock) === work.plan.sumOfRows;
  return isSum ? startWork({ ...answers, stock: '' }) : work;
}

async function loadStored(id, isCopy) {
  const path = campaignPath(id);
  const [campaign, page] = await Promise.all([api(path), api(`${path}/page`)]);
  if (isCopy) return startCopy(campaign, page);
  const work = await startWork(answersOf(campaign, page, isCommitted(campaign.can_change)), campaign);
  if (campaign.imported_codes) work.storedCodes = await optional(`${path}/codes?limit=1`);
  return work;
}

async function loadNew(kind, t) {
  const pages = (await loadEvents({ limit: 5 })).events.map(({ page }) => page);
  const latest = pages.find(({ shop, url }) => shop && url) ?? pages.find(({ shop, url }) => shop || url) ?? {};
  const work = await startWork(newAnswers(kind, latest, t.options.choose.store));
  return Object.assign(work, { followsLanguage: true, defaultValidity: work.answers.validity });
}

async function load(asked) {
  const t = words[document.documentElement.lang];
  if (!canOperate()) throw new Problem(403, { type: 'wrong_role' });
  if (current?.isUnsaved) {
    const question = { title: t.askLeave, body: html`<p>${t.leaveEffect}</p>`, yes: t.leave, no: t.keepEditing };
    if (current.address === location.hash || !(await ask(question))) {
      history.replaceState(null, '', current.address);
      return current;
    }
    current = undefined;
  }
  const id = asked.get('campaign') ?? asked.get('copy');
  if (id) return loadStored(id, !asked.has('campaign'));
  if (offeredKinds().includes(asked.get('kind'))) return loadNew(asked.get('kind'), t);
  if (!asked.has('past')) return loadEvents({ state: 'draft', limit: 5 });
  return { text: asked.get('past'), ...(await loadEvents({ find: asked.get('past'), limit: 20 })) };
}

// Reads the lists again. An event that has changed elsewhere is loaded again, unless that would lose what was typed.
async function refresh(work, _, page) {
  if (!(work instanceof Work)) return load(params());
  const { campaign } = work;
  if (!campaign || work.isBusy) return undefined;

  const isOutdated = await work.isOutdated();
  if (!isOutdated || page.data !== work || work.campaign !== campaign || work.isBusy) return undefined;
  if (work.isUnsaved) {
    work.problem ??= { question: '', text: (t) => t.changedElsewhere, isConflict: true };
    reflect(page.words, work);
    return undefined;
  }

  const latest = await loadStored(campaign.id, false);
  if (page.data !== work || work.isUnsaved || work.isBusy || find('dialog')) return undefined;
  page.data = Object.assign(latest, { openSections: work.openSections, preview: work.preview });
  // A field that has the focus would keep its old value.
  find('#form :focus')?.blur();
  find('#form').reset();
  page.draw();
  return undefined;
}

const needsPayment = ({ hold }) => Number(hold.amount) > 0;

async function showPlan(work) {
  await work.refreshPlan();
  if (work === current) reflect(words[document.documentElement.lang], work);
}

// A first day beyond the last one moves the whole event. `before` has both days.
function lastDayAfter(start, before) {
  const isBeyond = daysBetween(start, before.end) < 0 && !hasLongYear(start);
  if (!isBeyond) return before.end;

  const span = daysBetween(before.start, before.end);
  return addDays(start, span >= 0 ? span : 6);
}

// Applies a change of the answers, and keeps the others in step with it.
function change(t, work, apply) {
  const { answers } = work;
  const before = { start: answers.start, end: answers.end, isDivided: isDivided(answers), total: work.plan.total };
  const neededPayment = needsPayment(answers);
  apply(answers);
  answers.factTimes = factTimesOf(answers);
  if (needsPayment(answers) && !neededPayment) {
    answers.service_confirms = true;
    answers.service_cancels ||= !answers.cancel_until;
  }
  if (isDivided(answers) && !before.isDivided) Object.assign(answers, { share: answers.stock, stock: '' });
  if (!isDivided(answers) && before.isDivided) answers.stock ||= answers.share || String(before.total ?? '');
  if (isDrawn(answers) && work.canChange.opens_at === 'freely') answers.atOnce = false;
  // A partner decides when its codes expire.
  const hasOwnExpiry = hasDatedSlots(answers) || answers.codes === 'file';
  if (work.defaultValidity) answers.validity = hasOwnExpiry ? 'none' : work.defaultValidity;
  if (!hasRounds(answers) && answers.validity === 'round') answers.validity = '7';
  if (answers.repeat !== 'daily' && answers.limitPer === 'month') answers.limitPer = 'event';
  if (answers.start === before.start) work.daysBeforeTyping = undefined;
  else answers.end = lastDayAfter(answers.start, (work.daysBeforeTyping ??= before));
  Object.assign(work, { problem: undefined, isJustSaved: false });
  if (hasRules(answers)) void showPlan(work);
  reflect(t, work);
}

// Another word for the first choice keeps its values.
function choose({ choices }, value, t) {
  if (value === 'none') return choices.splice(0);
  choices[0] = {
    ...(choices[0] ?? newChoice()),
    key: undefined,
    name: value === 'other' ? '' : t.options.choose[value],
  };
}

function answer(answers, { name, type, value, checked, dataset }, t) {
  const chosen = type === 'radio' ? value.replace(/^is-/, '') : value;
  if (dataset.do === 'pickTime') return write(answers, name, cellText(value));
  if (name === 'choose') return choose(answers, chosen, t);
  if (name === 'cancelling') return Object.assign(answers, CANCELLING[value]);
  if (name === 'fairStart')
    return write(answers, 'entry', { amount: checked ? `${FAIR_START_SECONDS}` : '', unit: '1' });
  if (!name.endsWith('.keys') && name !== 'weekdays')
    return write(answers, name, type === 'checkbox' ? checked : chosen);
  const others = read(answers, name).filter((key) => key !== value);
  return write(answers, name, checked ? [...others, value] : others);
}

// Saving waits for the task. `page.words` is read late, because the language may change meanwhile.
function upload(page, task) {
  const work = page.data;
  const done = task(work).then(
    () => change(page.words, work, () => {}),
    (problem) => explain(page.words, work, problem),
  );
  work.uploads = Promise.all([work.uploads, done]);
}

function reread(page, query) {
  upload(page, async ({ file }) => {
    file.query = query;
    await readFile(file);
    const t = page.words.file;
    if (file.found) say(t.read(file.found.count));
    else if (file.problem) say(obstacleText(t, file.problem));
  });
}

function takeFile(control, page) {
  const [file] = control.files;
  const [name] = control.name.split('-');
  // The same file can be chosen again after it was corrected.
  control.value = '';
  if (!file) return;
  upload(page, async (work) => {
    if (name !== 'file') {
      work.failedPictures.add(name);
      work.answers[name] = await uploadPicture(name, file);
      work.failedPictures.delete(name);
      return;
    }
    // A copy of the bytes makes sure that the import gets what the preview has shown.
    const bytes = await file.arrayBuffer().catch(() => Promise.reject(refusal('file')));
    work.file = { name: file.name, bytes: new Blob([bytes]), query: {} };
    reflect(page.words, work);
    await readFile(work.file);
  });
}

function input({ target }, t, page) {
  const work = page.data;
  const { name, value } = target;
  if (name === 'validity') work.defaultValidity = undefined;
  if (name === 'language') work.followsLanguage = false;
  if (target.closest('.preview')) {
    work.preview[name] = name === 'dark' ? target.checked : value;
    reflect(t, work);
  } else if (target.type === 'file') takeFile(target, page);
  else if (name === 'sheet') reread(page, { sheet: value });
  else if (name === 'column') {
    // The answers about one column do not hold for another.
    const { sheet, separator } = work.file.query;
    reread(page, { ...(sheet && { sheet }), ...(separator && { separator }), column: value });
  } else if (target.closest('#form')) change(t, work, (answers) => answer(answers, target, t));
}

function submit(event) {
  if (!event.target.matches('#form, #search')) return;
  event.preventDefault();
  if (event.target.matches('#search')) location.hash = `past=${encodeURIComponent(event.target.elements.text.value)}`;
}

function paste({ dataset }, t, { data: work }) {
  const choice = work.answers.choices[dataset.row];
  const isFirst = dataset.row === '0';
  const send = (fields) => {
    const known = new Map(choice.values.map((value) => [value.name, value]));
    const { rows, skipped } = parseTable(fields.get('list'), isFirst);
    const values = rows.map((row) => {
      const old = known.get(row.name) ?? newValue();
      return { ...old, ...row, times: { ...old.times, ...row.times } };
    });
    if (values.some(hasTimes)) work.openSections.add('times');
    work.skippedRows.set(choice, skipped);
    if (skipped.length) say(t.skippedRows(skipped));
    change(t, work, () => (choice.values = values.length ? values : [newValue()]));
  };
  const listed = choice.values.filter(({ name }) => name);
  const body = html`
    <div class="field">
      <label for="list">${t.listLabel}</label>
      <textarea id="list" name="list" rows="10" wrap="off" aria-describedby="list-hint"
        >${work.openSections.has('times') ? tableText(listed, t.columns) : listText(listed)}</textarea>
      <p class="hint" id="list-hint">${isFirst ? t.listHint : t.noQuantities} ${t.columnsHint(Object.values(t.columns).join(', '))}</p>
    </div>`;
  return ask({
    title: t.pasteList(choice.name),
    body,
    yes: t.apply,
    send,
    explain: (error) => `${t.cellAt(error)}: ${t.cellErrors[error.message]}`,
  });
}

// Reloading the tab would lose what was typed.
async function loadLatest(_, t, page) {
  const work = page.data;
  const latest = await loadStored(params().get('campaign'), false).catch((problem) => explain(t, work, problem));
  if (!latest) return;
  Object.assign(latest.answers, work.unsavedTexts);
  current = latest;
  await page.load(true);
}

const actions = {
  loadLatest,
  showTimes(_, t, { data: work }) {
    work.openSections.add('times');
    reflect(t, work);
    (find('.slot-times input') ?? find('#choice_times')).focus();
  },
  save: (_, t, page) => saveDraft(t, page.data),
  finish: (_, t, page) => finish(t, page.data),
  paste,
  pickTime: (picker) => picker.showPicker(),
  jump: ({ dataset }, _, page) => jump(questionOf(dataset.field, page.data.answers)),
  add({ dataset: { path } }, t, { data: work }) {
    const rows = read(work.answers, path);
    change(t, work, () => rows.push(NEW_ROWS[path.split('.').at(-1)]()));
    find(`#form [name^="${path}.${rows.length - 1}"]`)?.focus();
  },
  remove({ dataset: { path } }, t, { data: work }) {
    const [, list, index] = path.match(/^(.*)\.(\d+)$/);
    change(t, work, (answers) => read(answers, list).splice(Number(index), 1));
    document.getElementById(`${list}-add`)?.focus();
  },
  removePicture({ dataset: { path } }, t, { data: work }) {
    change(t, work, (answers) => write(answers, path, ''));
    jump(`${path}-file`);
  },
  generateDescription(_, t, { data: work }) {
    change(t, work, (answers) => (answers.description = ''));
    jump('description');
  },
  removeFile(_, t, { data: work }) {
    change(t, work, () => (work.file = undefined));
    jump('file-input');
  },
  reread({ dataset }, _, page) {
    reread(page, { ...page.data.file.query, [dataset.name]: dataset.value });
    find('#file').focus();
  },
};

function run(_, t, work) {
  current = work instanceof Work ? work : undefined;
  if (!current) return;
  work.followLanguage(document.documentElement.lang, (lang) => words[lang].options.choose);
  reflect(t, work);
  const remember = ({ target }) => work.openSections[target.open ? 'add' : 'delete'](target.id);
  find('#form').addEventListener('toggle', remember, true);
  // The address names the event, and must not become that of a question.
  find('#readback').addEventListener('click', (event) => event.preventDefault());
}

const view = (t, data) => (data instanceof Work ? Editor : 'text' in data ? Past : Kinds)(t, data);

addEventListener('beforeunload', (event) => current?.isUnsaved && event.preventDefault());
// A form draws itself.
const update = (data, page) => data instanceof Work || page.patch();

mount({ words, load, refresh, view, update, run, actions, on: { input, submit }, hasOwnBar: true });
