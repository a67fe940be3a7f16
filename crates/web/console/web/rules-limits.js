// Reads the `max` of a limit. docs/limits.md describes its forms.
/** @import { Rounds, Schemas } from './api-types.js' */
import { serverNow } from './api.js';
import { WEEKDAYS } from './dibs-schedule.js';
import { countOf } from './rules-rounds.js';

/** @typedef {number | { [name: string]: any }} Max */
/** @typedef {{ per: string[], max: Max, counts?: string }} Limit */
/** @typedef {Record<string, string>} Keys */
/**
 * An answer of the API, or a definition.
 * @typedef {object} Rules
 * @property {Limit[]} [limits]
 * @property {Record<string, unknown[]>} [choices]
 * @property {Rounds & { periods?: Record<string, number | number[]> }} [rounds]
 * @property {{ number: number, opens_at: string }} [round]
 * @property {string} [state]
 */

/** The periods that daily rounds have without `periods`. */
export const CALENDAR_PERIODS = ['day', 'week', 'month'];

/** Whether a name in `max` is a date, with or without a time, or a weekday. @param {string} name */
export const isDated = (name) => /^\d{4}-\d\d-\d\d/.test(name) || WEEKDAYS.includes(name);

/** @param {string} key @param {Rules} rules */
export function isPeriod(key, { rounds, choices = {} }) {
  if (key === 'round' || Object.hasOwn(rounds?.periods ?? {}, key)) return true;
  return Boolean(rounds?.daily) && CALENDAR_PERIODS.includes(key) && !Object.hasOwn(choices, key);
}
/** @type {(limit: Limit, rules: Rules) => string | undefined} */
export const periodOf = ({ per }, rules) => per.find((key) => isPeriod(key, rules));
/** @type {(limit: { per: string[] }, keys: string[]) => boolean} */
export const hasKeys = ({ per }, keys) => per.length === keys.length && keys.every((key) => per.includes(key));

/** The number of the round or period that a round is in. @param {string} key @param {number} round @param {Rules} rules */
export function slotOf(key, round, { rounds }) {
  const period = key === 'round' ? 1 : (rounds?.periods?.[key] ?? 1);
  return Array.isArray(period) ? period.filter((first) => first <= round).length : Math.ceil(round / period);
}

/** @type {(key: string, rules: Rules) => number} */
export const lastSlotOf = (key, rules) => slotOf(key, countOf(rules.rounds) ?? Infinity, rules);

/** The first round of a round or period. @param {string} key @param {number} slot @param {Rules} rules */
export function firstRoundOf(key, slot, { rounds }) {
  const period = key === 'round' ? 1 : (rounds?.periods?.[key] ?? 1);
  return Array.isArray(period) ? period[slot - 1] : (slot - 1) * period + 1;
}

/** The number of rounds that have begun. @param {Rules} rules */
function begunRounds({ round, state }) {
  if (state === 'closed') return Infinity;
  return round && state !== 'draft' ? round.number - (Date.parse(round.opens_at) > serverNow() ? 1 : 0) : 0;
}

/** A `by` with a number is a value of that name. @param {Record<string, any>} max @returns {[string, Max][]} */
export const entriesOf = (max) => Object.entries(max).filter(([, inner]) => typeof inner !== 'string');
/** @param {Record<string, any>} max */
const namesIn = (max) => entriesOf(max).flatMap(([name]) => (name === '*' ? [] : [name]));
/** @type {(max: Record<string, any>, value: string) => Max | undefined} */
export const entryOf = (max, value) =>
  Object.hasOwn(max, value) && typeof max[value] !== 'string' ? max[value] : max['*'];
/** @type {(keys: string[], key: string) => string[]} */
export const without = (keys, key) => keys.filter((other) => other !== key);

/**
 * The key whose values an object of `max` names: that in `by`, or the first that has them all, or else a fact.
 * The history needs this for the limits of the past, which the server has only as JSON.
 * @param {Record<string, any>} max @param {string[]} keys @param {Rules} rules @returns {string}
 */
export function ownerOf(max, keys, rules) {
  if (typeof max.by === 'string') return max.by;
  const names = namesIn(max);
  /** @param {string} key */
  const hasAll = (key) => {
    const values = new Set(rules.choices?.[key]?.map(String));
    return names.every((name) => (isPeriod(key, rules) ? /^\d+$/.test(name) : values.has(name)));
  };
  const dated = names.every(isDated) ? keys.find((key) => isPeriod(key, rules)) : undefined;
  return keys.find(hasAll) ?? dated ?? keys.find((key) => key !== 'user' && !isPeriod(key, rules)) ?? keys[0];
}

/**
 * The maximums of the counters that have the given values. Without values, those of all counters.
 * @param {Limit} limit @param {Rules} rules @param {Keys} given @returns {number[]}
 */
export function numbersOf({ per, max }, rules, given = {}) {
  if (typeof max !== 'object') return [max];
  const key = ownerOf(max, per, rules);
  const total = isPeriod(key, rules) ? lastSlotOf(key, rules) : rules.choices?.[key]?.length;
  // The server writes `"*":0` also if no value is left for it.
  const used = entriesOf(max).filter(([name]) => name !== '*' || namesIn(max).length !== total);
  const inner = Object.hasOwn(given, key) ? [entryOf(max, given[key])] : used.map(([, part]) => part);
  return inner.flatMap((part) =>
    part === undefined ? [] : numbersOf({ per: without(per, key), max: part }, rules, given),
  );
}

/** Prepares a limit for looking up the maximums of many counters. @param {Limit} limit @param {Rules} rules @returns {(keys: Keys) => number} */
export function maxReader({ per, max }, rules) {
  if (typeof max !== 'object') return () => max;
  const key = ownerOf(max, per, rules);
  const inner = new Map(
    entriesOf(max).map(([name, part]) => [name, maxReader({ per: without(per, key), max: part }, rules)]),
  );
  return (keys) => (inner.get(keys[key]) ?? inner.get('*'))?.(keys) ?? 0;
}

/** The values of a key that a limit names. @param {Limit} limit @param {Rules} rules @param {string} wanted @returns {string[]} */
export function listedIn({ per, max }, rules, wanted) {
  if (typeof max !== 'object' || !per.includes(wanted)) return [];
  const key = ownerOf(max, per, rules);
  if (key === wanted) return namesIn(max);
  return entriesOf(max).flatMap(([, part]) => listedIn({ per: without(per, key), max: part }, rules, wanted));
}

/**
 * The limits without the numbers of the first rounds. After a change, the server keeps these in `max` by itself.
 * @param {Rules} rules @returns {Limit[]}
 */
export function limitsAfter(rules) {
  const rounds = begunRounds(rules);
  return (rules.limits ?? []).map((limit) => {
    const [{ max, per }, key] = [limit, periodOf(limit, rules)];
    if (!key || typeof max !== 'object' || ownerOf(max, per, rules) !== key || !('*' in max)) return limit;
    const ahead = Object.entries(max).filter(([name]) => !(Number(name) <= slotOf(key, rounds, rules)));
    return { ...limit, max: ahead.some(([name]) => Number(name)) ? Object.fromEntries(ahead) : max['*'] };
  });
}

/** @typedef {{ adjusted?: Schemas['AdjustedLimits'] }} Adjustable */

/**
 * The event with the own quantities of its rows in its limits. Its definition has the numbers without them.
 * @template {Adjustable} T @param {T} campaign @returns {T}
 */
export const adjusted = (campaign) =>
  campaign.adjusted ? { ...campaign, limits: campaign.adjusted.limits } : campaign;

/**
 * The event with the own quantities that hold for all rounds, as a link preview shows it.
 * @template {Adjustable} T @param {T} campaign @returns {T}
 */
export const withLastingLimits = (campaign) =>
  campaign.adjusted ? { ...campaign, limits: campaign.adjusted.lasting_limits } : campaign;
