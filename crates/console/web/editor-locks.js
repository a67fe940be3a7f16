// Which questions of the form are locked. The server says which settings can change.
/** @import { Campaign, Schemas } from './api-types.js' */
/** @typedef {{ canChange: Campaign['can_change'], work: { campaign?: Campaign } }} Form */

/** The setting that an answer goes into, if their names differ. @type {Record<string, keyof Schemas['CreateCampaign']>} */
const SETTINGS = {
  atOnce: 'opens_at',
  start: 'opens_at',
  times: 'opens_at',
  repeat: 'rounds',
  end: 'rounds',
  listed: 'rounds',
  every: 'rounds',
  count: 'rounds',
  openFor: 'rounds',
  entry: 'draw_seconds',
  hold: 'hold_seconds',
  choose: 'choices',
  share: 'limits',
  limitPer: 'limits',
  limit: 'per_user_limit',
  limitInAll: 'per_user_limit',
  audience: 'require',
  grade: 'require',
  codes: 'imported_codes',
};

/** @param {Form} form @param {string} path */
function leewayOf({ canChange }, path) {
  const [name] = path.split('.');
  // The id is no setting.
  return name === 'id' ? 'never' : canChange?.[SETTINGS[name] ?? name];
}

/** @param {Form} form @param {string} path */
export const isFixedByCreation = (form, path) => leewayOf(form, path) === 'never';

/** `path` names an answer or a setting. @param {Form} form @param {string} path */
export const isFixed = (form, path) =>
  leewayOf(form, path) === 'not_now' || (isFixedByCreation(form, path) && Boolean(form.work.campaign));
