// The brakes of an event that runs: what they hold now, their buttons, and their dialogs. Each dialog shows a dry run.
/** @import { Campaign, Schemas } from './api-types.js' */
/** @import { Facts, Words } from './campaign-brakes-words.js' */
import { ask, say } from './actions.js';
import { api, campaignPath, optional, Problem, randomKey, serverNow } from './api.js';
import { Effects, followEffects } from './campaign-actions-effects.js';
import { keyWord, Menu, RoundField, updateDescription } from './campaign-actions.js';
import { words } from './campaign-brakes-words.js';
import { inSentence, linkTo, nameOf } from './campaign-texts.js';
import { problemText } from './common-words.js';
import { flag, html, Icon } from './html.js';
import { canSetPace, hasQueue } from './live-pace.js';
import { paceWords } from './pace-words.js';
import { partName } from './round-names.js';
import { canOperate } from './ui.js';

/** @typedef {keyof typeof ROUTES} Brake */
/** @typedef {Schemas['EventPage'] | undefined} Page */
/** @typedef {Record<string, string>} Part */
/**
 * @typedef {object} Form
 * @property {unknown} [fields]
 * @property {(fields: FormData) => object} body throws a `Problem` if the fields make no request
 * @property {object} [trialBody] stands for all bodies, if they have the same dry run
 * @property {(fields: FormData) => Partial<Facts>} [facts]
 */
/** @typedef {(t: Words, campaign: Campaign, page: Page, part: Part) => Form} FormOf */

const ROUTES = {
  stop_redemptions: 'redemptions/stop',
  resume_redemptions: 'redemptions/resume',
  recall: 'recall',
  pause_part: 'parts/pause',
  resume_part: 'parts/resume',
  close_part: 'parts/close',
};
// What cannot be undone.
const FINAL = ['recall', 'close_part', 'close'];
// The server takes 500 bytes, and a Hangul syllable has 3.
const REASON_CHARS = 160;

const own = () => words[document.documentElement.lang];

/** @param {Campaign} campaign @returns {Record<string, string[]>} */
const choicesOf = ({ choices = {} }) =>
  Object.fromEntries(Object.entries(choices).map(([key, values]) => [key, values.map(String)]));

/** @type {FormOf} */
const recall = (t, campaign) => ({
  fields: html`
    <div class="field">
      <label for="reason">${t.reason}</label>
      <input id="reason" name="reason" maxlength="${REASON_CHARS}" pattern=".*\\S.*" autocomplete="off" required
        value="${campaign.recall?.reason}" ${flag('readonly', campaign.recall)} aria-describedby="reason-hint">
      <p class="hint" id="reason-hint">${t.reasonHint}</p>
    </div>`,
  body: (fields) => ({ recall_reason: fields.get('reason') }),
  trialBody: { recall_reason: campaign.recall?.reason ?? '?' },
});

/** @type {FormOf} */
function choosePart(t, campaign, page) {
  const choices = Object.entries(choicesOf(campaign));
  /** @type {(key: string, value: string) => string[]} */
  const option = (key, value) => [
    JSON.stringify({ [key]: value }),
    choices.length > 1 ? `${keyWord(campaign, page, key)}: ${nameOf(page, value)}` : nameOf(page, value),
  ];
  const values = choices.flatMap(([key, all]) => all.map((value) => option(key, value)));
  /** @type {(fields: FormData) => Part} */
  const partOf = (fields) => ({
    ...JSON.parse(String(fields.get('value') ?? '{}')),
    ...(fields.get('round') && { round: String(Number(fields.get('round'))) }),
  });
  const label = choices.map(([key]) => keyWord(campaign, page, key)).join(' · ');
  return {
    fields: [
      values.length > 0 && Menu('value', label, campaign.rounds ? [...values, ['{}', t.all]] : values),
      campaign.rounds && RoundField('round', campaign, values.length > 0),
    ],
    body(fields) {
      if (!Object.keys(partOf(fields)).length) throw new Problem(422, { type: 'no_part' });
      return { per: partOf(fields) };
    },
    facts: (fields) => ({ name: partName(campaign, page, partOf(fields)) }),
  };
}

/** @type {FormOf} */
const givenPart = (_, campaign, page, per) => ({
  body: () => ({ per }),
  facts: () => ({ name: partName(campaign, page, per) }),
});

/** The questions that need more than a yes. @type {Partial<Record<Brake, FormOf>>} */
const forms = {
  recall,
  pause_part: choosePart,
  close_part: choosePart,
  resume_part: givenPart,
};

/** The server tells the kinds of `no_effect` apart only in its English text. @param {Words} t @param {Problem} problem */
function explain(t, problem) {
  const { status, name, more, message } = problem;
  if (name === 'no_effect') return t.noEffect(message);
  return (
    t.refusals[status === 0 ? 'lost' : name === 'invalid_request' ? String(more.field) : name] ?? problemText(problem)
  );
}

/** @param {Brake} brake @param {Campaign} campaign @param {Form} form @param {FormData} fields */
async function runDry(brake, campaign, form, fields) {
  const path = `${campaignPath(campaign.id)}/${ROUTES[brake]}?dry_run=true`;
  const { trial, preview } = await api(path, { method: 'POST', body: form.trialBody ?? form.body(fields) });
  const facts = {
    name: '',
    units: trial.count ?? 0,
    people: trial.people ?? 0,
    notFound: trial.not_found ?? 0,
    refunds: trial.refunds ?? 0,
    sagas: trial.sagas ?? 0,
    isCounted: trial.count !== undefined,
    ...form.facts?.(fields),
  };
  return { texts: own().brakes[brake].effects(campaign, facts), preview };
}

/**
 * Shows what a brake will do, asks once, and returns whether it was done.
 * @param {Brake} brake @param {string} id @param {Part} part the one to resume
 */
export async function askToBrake(brake, id, part = {}) {
  const t = own();
  const path = campaignPath(id);
  const [campaign, page] = await Promise.all([api(path), optional(`${path}/page`)]);
  /** @type {Form} */
  const form = forms[brake]?.(t, campaign, page, part) ?? { body: () => ({}) };
  // A repeated command has the same key, so it happens once.
  const key = randomKey();
  const isDone = await ask({
    title: t.brakes[brake].title,
    yes: t.brakes[brake].yes,
    isFinal: FINAL.includes(brake),
    no: t.no,
    body: html`<p class="quote"><b>${campaign.title}</b></p>${form.fields}${Effects()}`,
    onInput: followEffects({
      campaign,
      page,
      isFixed: Boolean(form.trialBody),
      predict: (fields) => runDry(brake, campaign, form, fields),
      explain: (problem) => explain(t, problem),
    }),
    async send(fields) {
      await api(`${path}/${ROUTES[brake]}`, { method: 'POST', key, body: form.body(fields) });
      if (brake === 'close_part') await updateDescription(campaign.id);
    },
    explain: (problem) => explain(t, problem),
  });
  if (isDone) say(t.brakes[brake].done);
  return isDone;
}

/** @type {(brake: Brake, label?: unknown, part?: Part) => unknown} */
const Button = (brake, label = own().brakes[brake].yes, part = {}) =>
  canOperate() &&
  html`<button class="button quiet ${FINAL.includes(brake) && 'final'}" data-do="brake" value="${brake}" data-part="${JSON.stringify(part)}">${label}</button>`;

/** The state alone does not show that customers cannot use their coupons. @param {Campaign} campaign */
export const Stopped = ({ redemptions_stopped: isStopped, recall: recalled }) =>
  isStopped && !recalled && html`<br><small><b>${own().stopped}</b></small>`;

/** @param {Schemas['Recalled']} recalled */
const describeRecall = ({ pending, not_found: notFound }) =>
  !pending && notFound ? own().notFound(notFound) : own().pending(pending);

/** The emergency controls that are in force. @param {{ campaign: Campaign, page: Page, checks?: Schemas['CampaignChecks'] }} data */
export function Braked({ campaign, page, checks }) {
  const t = own();
  const { recall: recalled, redemptions_stopped: isStopped, stopped_parts: parts = [] } = campaign;
  if (recalled) {
    const mustRepeat = checks?.findings.some(({ kind }) => kind === 'usable_after_recall');
    return html`
      <div class="warning final">
        <b>${Icon('alert')}${t.recalled}</b>
        <p>${t.because(recalled.reason)}</p>
        <p id="recall-pending">${describeRecall(recalled)}</p>
        ${mustRepeat && html`<p class="row">${Button('recall')}</p>`}
      </div>`;
  }
  /** @param {Schemas['StoppedPart']} part */
  const Row = ({ per, state }) => {
    const name = partName(campaign, page, per);
    const label = html`${t.brakes.resume_part.yes}<span class="hidden">: ${name}</span>`;
    return html`
      <p class="row braked">
        <b>${Icon(state)}${t.parts[state](name)}</b>${state === 'paused' && Button('resume_part', label, per)}
      </p>`;
  };
  const rows = [
    isStopped && html`<p class="row braked"><b>${Icon('paused')}${t.stopped}</b>${Button('resume_redemptions')}</p>`,
    ...(campaign.state === 'closed' ? [] : parts.map(Row)),
  ].filter(Boolean);
  return rows.length > 0 && html`<div class="warning">${rows}</div>`;
}

/** @param {Campaign} campaign */
const hasBegun = ({ draft, opens_at: opening, can_change: canChange }) =>
  canChange?.stock !== 'freely' || (!draft && Date.parse(opening) <= serverNow());

/** A row with title and effect for each control that has a button. @param {Record<string, unknown>} buttons */
function Controls(buttons) {
  const available = Object.entries(buttons).filter(([, button]) => button);
  const rows = available.map(([name, button]) => {
    const [title, effect] = own().controls[name];
    return html`<li><p><b>${title}</b> <span class="soft">${effect}</span></p>${button}</li>`;
  });
  return rows.length > 0 && html`<ul class="controls">${rows}</ul>`;
}

/** The emergency controls that can have an effect. @param {{ campaign: Campaign, page: Page }} data @param {string} state */
export function Emergency({ campaign, page }, state) {
  const t = own();
  const runs = state !== 'closed';
  const parts = runs ? [...Object.keys(choicesOf(campaign)), ...(campaign.rounds ? ['round'] : [])] : [];
  const names = parts.length > 2 ? t.some : parts.map((key) => inSentence(keyWord(campaign, page, key))).join(t.or);
  /** @param {'pause' | 'close'} action */
  const Whole = (action) =>
    html`<button class="button quiet ${FINAL.includes(action) && 'final'}" data-do="act" value="${action}" data-id="${campaign.id}">${t[action]}</button>`;
  const Pace = html`<a class="button quiet" href="${linkTo('live', campaign.id)}">${paceWords().title}</a>`;

  const temporary = Controls({
    pause: ['scheduled', 'open', 'sold_out'].includes(state) && Whole('pause'),
    pause_part: names && Button('pause_part', t.pauseOne(names)),
    pace: (hasQueue(campaign) || canSetPace(campaign)) && Pace,
    stop: hasBegun(campaign) && !campaign.redemptions_stopped && Button('stop_redemptions'),
  });
  const final = Controls({
    close: runs && Whole('close'),
    close_part: names && Button('close_part', t.closeOne(names)),
    recall: hasBegun(campaign) && Button('recall'),
  });
  return html`
    <div class="emergency">
      ${temporary && html`<div class="form"><h2>${t.temporary}</h2>${temporary}</div>`}
      <div class="form warning final"><h2>${Icon('alert')}${t.final}</h2>${final}</div>
    </div>`;
}
