// Reads the limit that divides the stock. Single days or rounds can have a quantity of their own.
/** @import { Limit, Max, Rules } from './rules-limits.js' */
import { WEEKDAYS } from './dibs-schedule.js';
import { entriesOf, entryOf, isDated, isPeriod, listedIn, ownerOf, without } from './rules-limits.js';

/** Quantities by weekday, date or the number of their round. @typedef {Record<string, number>} OwnRounds */
/** A row of the form. `day` is a weekday, `weekend` or `date`. @typedef {{ day: string, date: string, max: string }} OwnDay */

const WEEKEND = ['sat', 'sun'];

/** @returns {OwnDay} */
export const newOwnDay = () => ({ day: 'weekend', date: '', max: '' });

/** The keys by which a maximum differs. @param {Limit} limit @param {Rules} rules @returns {string[]} */
function ownersIn({ per, max }, rules) {
  if (typeof max !== 'object') return [];
  const key = ownerOf(max, per, rules);
  return [key, ...entriesOf(max).flatMap(([, part]) => ownersIn({ per: without(per, key), max: part }, rules))];
}

/**
 * Returns a function that gives the quantities of a value by their round. The usual one has the name `*`.
 * @param {Limit} limit @param {Rules} rules @returns {(value: string) => OwnRounds}
 */
function quantityReader({ per, max }, rules) {
  if (typeof max !== 'object') return () => ({ '*': max });

  const key = ownerOf(max, per, rules);
  const parts = entriesOf(max).map(([name, part]) => [
    name,
    quantityReader({ per: without(per, key), max: part }, rules),
  ]);
  const readers = Object.fromEntries(parts);
  if (!isPeriod(key, rules)) return (value) => /** @type {any} */ (entryOf(readers, value))?.(value) ?? {};
  return (value) => Object.fromEntries(Object.keys(readers).map((name) => [name, readers[name](value)['*']]));
}

/** The rounds that differ from the usual quantity. A date with that quantity stays if it overrides a weekday. @param {OwnRounds} quantities */
function exceptionsOf({ '*': usual, ...named }) {
  const all = Object.entries(named).filter(([, quantity]) => quantity !== undefined);
  const differing = all.filter(([, quantity]) => quantity !== usual).map(([name]) => name);
  /** @param {string} name */
  const overrides = (name) => isDated(name) && differing.some((wider) => wider.length < name.length);
  return Object.fromEntries(all.filter(([name]) => differing.includes(name) || overrides(name)));
}

/**
 * Reads a limit as a usual quantity, its exceptions, and the same for each value of one choice.
 * Returns nothing if the limit differs by several choices, or lacks a usual quantity.
 * @param {Limit} limit @param {Rules} rules
 */
export function readShare(limit, rules) {
  const [choice, ...others] = new Set(ownersIn(limit, rules).filter((key) => !isPeriod(key, rules)));
  const read = quantityReader(limit, rules);
  const values = rules.choices?.[choice]?.map(String) ?? ['*'];
  const usuals = values.map((value) => read(value)['*']);
  if (others.length > 0 || usuals.some((usual) => usual === undefined) || !usuals.some(Boolean)) return undefined;

  const { max, per } = limit;
  const isByRound = typeof max === 'object' && isPeriod(ownerOf(max, per, rules), rules);
  const listed = new Set(listedIn({ per, max: isByRound ? max['*'] : max }, rules, choice));
  // The server writes `"*":0` if each value has a number of its own.
  const isUnused = read('*')['*'] === 0 && values.every((value) => listed.has(value));
  const common = isUnused ? {} : read('*');
  const ownRounds = exceptionsOf(common);

  /** An empty `max` follows the common quantity, also on its special days. @param {string} value */
  function ofValue(value) {
    const quantities = read(value);
    const own = exceptionsOf(quantities);
    const further = Object.entries(own).filter(([name, quantity]) => ownRounds[name] !== quantity);
    const hasCommon = quantities['*'] === common['*'] && Object.keys(ownRounds).every((name) => name in own);
    if (hasCommon && (further.length > 0 || !listed.has(value)))
      return { max: '', ownRounds: Object.fromEntries(further) };
    return { max: String(quantities['*']), ownRounds: own };
  }
  return { choice, usual: common['*'], ownRounds, ofValue };
}

/** The rows of the form, and what they cannot show. @param {OwnRounds} quantities */
export function ownDaysOf(quantities) {
  const hasWeekend = 'sat' in quantities && quantities.sat === quantities.sun;
  const weekdays = WEEKDAYS.filter((day) => day in quantities && !(hasWeekend && WEEKEND.includes(day)));
  const dates = Object.keys(quantities).filter((name) => /^\d{4}-\d\d-\d\d$/.test(name));
  const isShown = (/** @type {string} */ name) => WEEKDAYS.includes(name) || dates.includes(name);
  return {
    ownDays: [
      ...weekdays.map((day) => ({ day, date: '', max: String(quantities[day]) })),
      ...(hasWeekend ? [{ ...newOwnDay(), max: String(quantities.sat) }] : []),
      ...dates.sort().map((date) => ({ day: 'date', date, max: String(quantities[date]) })),
    ],
    ownRounds: Object.fromEntries(Object.entries(quantities).filter(([name]) => !isShown(name))),
  };
}

/** The names of a row in `max`. @param {OwnDay} row */
export const namesOfDay = ({ day, date }) => (day === 'weekend' ? WEEKEND : [day === 'date' ? date : day]);

/** @param {string} key @param {number} usual @param {OwnRounds} exceptions @returns {Max} */
export const maxByRound = (key, usual, exceptions) =>
  Object.keys(exceptions).length ? { by: key, ...exceptions, '*': usual } : usual;
