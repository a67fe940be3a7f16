// Which questions of the form are locked. The server says which settings can change.
/** @import { Campaign, Schemas } from './api-types.js' */
/** @typedef {{ canChange: Campaign['can_change'], work: { campaign?: Campaign }, answers?: { repeat?: string } }} Form */

/** The setting that an answer goes into, if their names differ. @type {Record<string, keyof Schemas['CreateCampaign']>} */
const SETTINGS = {
  atOnce: 'opens_at',
  start: 'opens_at',
  times: 'opens_at',
  repeat: 'rounds',
  end: 'rounds',
  weekdays: 'rounds',
  except: 'rounds',
  listed: 'rounds',
  every: 'rounds',
  count: 'rounds',
  openFor: 'rounds',
  untilNext: 'rounds',
  entry: 'draw_seconds',
  hold: 'hold_seconds',
  offer: 'offer_seconds',
  choose: 'choices',
  share: 'limits',
  sharePer: 'limits',
  ownDays: 'limits',
  datedPeriods: 'rounds',
  limitPer: 'limits',
  limit: 'per_user_limit',
  limitInAll: 'per_user_limit',
  claimant: 'customers_claim',
  audience: 'require',
  grade: 'require',
  codes: 'imported_codes',
  wholeDays: 'valid_zone',
  tableData: 'data',
};
// The answers that say what kind of event it is.
const SHAPE = ['repeat', 'choose', 'sharePer', 'limitPer'];

/** Whether customers rely on the event, so that a change keeps its past and its restocks. @param {Campaign['can_change']} canChange */
export const isCommitted = (canChange) => canChange?.choices !== 'freely';

/** @param {Form} form @param {string} path */
function leewayOf({ canChange, answers, work }, path) {
  const [name] = /\d\.times\./.test(path) ? ['choice_times'] : path.split('.');
  // The id is no setting.
  if (name === 'id') return 'never';
  // Only a draft can get its partner codes later.
  if (name === 'codes' && work.campaign && !work.campaign.draft) return 'not_now';
  const leeway = canChange?.[name === 'times' && answers?.repeat === 'daily' ? 'rounds' : (SETTINGS[name] ?? name)];
  return leeway === 'from_next_round' && SHAPE.includes(name) ? 'not_now' : leeway;
}

/** Whether the event has winners, and this can still change for the time to come. @param {Form} form @param {string} path */
export const changesAhead = (form, path) => leewayOf(form, path) === 'from_next_round';

/** @param {Form} form @param {string} path */
export const isFixedByCreation = (form, path) => leewayOf(form, path) === 'never';

/** `path` names an answer or a setting. @param {Form} form @param {string} path */
export const isFixed = (form, path) =>
  leewayOf(form, path) === 'not_now' || (isFixedByCreation(form, path) && Boolean(form.work.campaign));
