// The dialogs that publish, pause, resume, close and delete a campaign.
import { ask, say } from './actions.js';
import { api, campaignPath, optional, Problem, randomKey, revisionOf, serverNow } from './api.js';
import { Effects, followEffects } from './campaign-actions-effects.js';
import { words } from './campaign-actions-words.js';
import { lacksFacts, noFacts } from './campaign-facts.js';
import { lacksPayPage, noPayPage } from './campaign-texts.js';
import { acceptingSender, dryRun, HazardChecks } from './hazards.js';
import { html, Icon, Select } from './html.js';
import { roundNames } from './round-names.js';
import { listedIn } from './rules-limits.js';
import { firstOpening, localTime } from './rules-rounds.js';
import { countsInDays, generateDescription, keyName } from './rules.js';
import { LATEST } from './times.js';

const MAX_UNITS = 1_000_000_000;
// An event without an end has days for centuries.
const LISTED_DAYS = 366;

const own = () => words[document.documentElement.lang];

export const NumberField = (name, label, value, min, max = MAX_UNITS) => html`
  <div class="field">
    <label for="${name}">${label}</label>
    <input id="${name}" name="${name}" type="number" min="${min}" max="${max}" value="${value}" required>
  </div>`;

/** Begins empty, so that nobody acts on the first store by accident. @param {string} name @param {string} label @param {string[][]} options */
export function Menu(name, label, options) {
  const all = [['', own().choose], ...options];
  return html`<div class="field"><span class="label">${label}</span>${Select(name, label, all, '', html`required`)}</div>`;
}

// The values of a choice, or of a fact that names a group. A key without values identifies a person.
/** @returns {string[]} */
export function valuesOf(campaign, key) {
  const { choices, require, limits } = campaign;
  const listed = [choices?.[key], require?.[key]].find(Array.isArray);
  const inLimits = () => limits.flatMap((limit) => listedIn(limit, campaign, key));
  return key === 'user' ? [] : [...new Set(listed ?? inLimits())].map(String);
}

// The word for a key of a limit, such as "day" or "store".
export function keyWord(campaign, page, key) {
  if (key !== 'round') return keyName(key, page);
  return countsInDays(campaign) ? own().day : own().round;
}

// Selects the current round or a later one. An optional field begins empty, which means all rounds.
export function RoundField(name, campaign, isOptional = false) {
  const t = own();
  const first = campaign.round?.number ?? 1;
  const last = campaign.round_count ?? MAX_UNITS;

  if (countsInDays(campaign)) {
    const dayName = roundNames(campaign);
    const length = Math.min(last - first + 1, LISTED_DAYS);
    const days = Array.from({ length }, (_, i) => [first + i, dayName(first + i)]);
    const options = isOptional ? [['', t.allDays], ...days] : days;
    return html`<div class="field"><span class="label">${t.day}</span>${Select(name, t.day, options)}</div>`;
  }

  if (!isOptional) return NumberField(name, t.round, first, first, last);
  return html`
    <div class="field">
      <label for="${name}">${t.round}</label>
      <input id="${name}" name="${name}" type="number" min="${first}" max="${last}" aria-describedby="round-hint">
      <p class="hint" id="round-hint">${t.roundHint(first)}</p>
    </div>`;
}

// A generated description names the stock and the limits.
export async function updateDescription(id) {
  const path = campaignPath(id);
  const [campaign, page] = await Promise.all([api(path), api(`${path}/page`)]);
  if (!page.generated_description) return;
  const body = { ...page, generated_description: generateDescription(campaign, page, page.generated_description) };
  await api(`${path}/page`, { method: 'PUT', body, unchangedSince: page }).catch((problem) => {
    if (problem.name !== 'changed_meanwhile') throw problem;
  });
}

const settle = (t, campaign) => ({
  fields: NumberField('units', t.units, campaign.may_be_missing, 0),
  body: (fields) => ({ missing_wins: Number(fields.get('units')) }),
});

// A pause with an end reopens by itself, whether or not the event is paused already.
function reopening(t, planned) {
  const read = (fields) => ({ until: new Date(fields.get('until')).toJSON() ?? undefined });
  return {
    fields: html`
      <div class="field">
        <label for="until">${t.until}</label>
        <input id="until" name="until" type="datetime-local" max="${LATEST['datetime-local']}"
          value="${planned && localTime(planned)}">
      </div>`,
    body: read,
    facts: read,
  };
}

// The questions that need more than a yes.
const forms = {
  settle,
  pause: (t, campaign) => reopening(t, campaign.reopens_at),
  // The field begins empty, so that a plain confirmation resumes at once.
  resume: (t) => reopening(t),
};

export function explainRefusal(campaign, { status, name, more }) {
  const t = own();
  if (name === 'codes_missing') return t.codesMissing(more.imported, campaign.draft && campaign.stock);
  return t.refusals[status === 0 ? 'lost' : name === 'invalid_request' ? more.field : name];
}

/**
 * Says what an action will do, asks once, and returns whether it was done.
 * @param {'publish' | 'pause' | 'resume' | 'close' | 'delete'} action @param {string} id
 */
export async function askTo(action, id) {
  const all = own();
  const path = campaignPath(id);
  // The numbers in the question must be those of now.
  const confirmsNumbers = action === 'publish';
  const [campaign, page] = await Promise.all([api(path), confirmsNumbers ? optional(`${path}/page`) : undefined]);
  const question = action === 'resume' && 'may_be_missing' in campaign ? 'settle' : action;
  const t = all[question];
  const form = forms[question]?.(t, campaign, page);
  const hasOpened = !(Date.parse(firstOpening(campaign)) > serverNow());

  const explain = (problem) => t.refusals?.[problem.name] ?? explainRefusal(campaign, problem);

  // Publishing has no fields, so one dry run is enough. If it is rejected, the dialog shows why.
  const publication = action === 'publish' ? dryRun(`${path}/publish`, {}) : undefined;
  const hazards = (await publication?.catch(() => undefined))?.hazards;

  async function predict(fields) {
    const preview = (await publication)?.preview;
    const facts = {
      hasOpened,
      total: preview?.total.after,
      units: Number(fields.get('units')),
      ...form?.facts?.(fields),
    };
    const texts = t.effects(campaign, facts);
    if (action === 'publish' && lacksPayPage(campaign, page)) texts.push(noPayPage());
    return { texts, preview };
  }

  // A repeated command has the same key, so it happens once.
  const key = randomKey();
  const post = acceptingSender(hazards);
  /** @type {{ until?: string }} */
  let body = {};
  const isDone = await ask({
    title: t.title,
    yes: t.yes,
    isFinal: ['close', 'delete'].includes(action),
    no: all.no,
    body: html`
      <p class="quote"><b>${campaign.title}</b></p>
      ${action === 'publish' && lacksFacts(campaign) && html`<p class="hint problem">${Icon('alert')}${noFacts()}</p>`}
      ${form?.fields}
      ${Effects()}
      ${HazardChecks(hazards)}`,
    onInput: followEffects({ campaign, page, predict, explain, isFixed: !form }),
    async send(fields) {
      if (action === 'publish' && page && revisionOf(await api(`${path}/page`)) !== revisionOf(page)) {
        throw new Problem(412, { type: 'changed_meanwhile' });
      }
      const unchangedSince = confirmsNumbers ? campaign : undefined;
      body = form?.body(fields) ?? {};
      if (action === 'delete') await api(path, { method: 'DELETE', key });
      else await post(`${path}/${body.until ? 'pause' : action}`, { key, body, unchangedSince });
    },
    explain,
  });
  if (isDone) say(body.until ? all.reopens(body.until) : t.done);
  return isDone;
}
