// The periods in which limits count. Daily rounds get day, week and month from the server, and write others in dates.
/** @import { Rounds } from './api-types.js' */
import { addDays, daysBetween, localDate } from './rules-rounds.js';

/**
 * A period of daily rounds. `starts` has its first days as the form shows them, and `planned` the days that they were written for.
 * @typedef {{ name: string, starts: string, planned: { start: string, end: string } }} DatedPeriod
 */

/** The periods that other rounds can have, with their days. @type {Record<string, number>} */
export const PERIOD_DAYS = { day: 1, week: 7 };

/**
 * The rounds of so many days, for rounds that are not daily: their number, or the first round of each period.
 * @param {Rounds} rounds @param {number} days
 */
export function periodOfDays({ every_seconds: interval, at }, days) {
  if (interval) return (days * 86_400) % interval === 0 ? (days * 86_400) / interval : undefined;
  const periods = at?.map((time) => Math.floor(daysBetween(localDate(at[0]), localDate(time)) / days));
  return periods?.flatMap((period, i) => (period === periods[i - 1] ? [] : [i + 1]));
}

/** @param {DatedPeriod} period */
export const startsOf = ({ starts }) => starts.split(/[\s,]+/).filter(Boolean);

/**
 * The days of each period, if they repeat through all planned days. Two dates are no series, unless the name says so.
 * @param {DatedPeriod} period
 */
export function lengthOf(period) {
  const starts = startsOf(period);
  const gaps = starts.slice(1).map((date, i) => daysBetween(starts[i], date));
  const length = gaps.length > 1 ? gaps[0] : PERIOD_DAYS[period.name];
  const areDates = starts.length > 0 && starts.every((date) => date.length === 10 && Date.parse(date));
  if (!areDates || !(length > 0) || gaps.some((gap) => gap !== length)) return undefined;

  const { start, end } = period.planned;
  const hasLongerEdge = daysBetween(start, starts[0]) > length || daysBetween(starts[starts.length - 1], end) >= length;
  return hasLongerEdge ? undefined : length;
}

/**
 * The first days of a period. The last one has no end, so a series must go on through all days of the event.
 * @param {DatedPeriod} period @param {{ start: string, end: string }} days
 */
export function datesOf(period, { start, end }) {
  const starts = startsOf(period);
  const length = lengthOf(period);
  // The server rejects a half-typed year, which would give thousands of dates.
  if (!length || !(daysBetween(start, end) < 3660)) return starts;

  const [first, last] = [start, end].map((day) => Math.floor(daysBetween(starts[0], day) / length));
  return Array.from({ length: last - first + 1 }, (_, i) => addDays(starts[0], (first + i) * length));
}

/** The first day of the last period, if that has grown by added days. @param {DatedPeriod} period @param {string} end */
export function lengthenedFrom(period, end) {
  const last = startsOf(period).at(-1)?.slice(0, 10) ?? '';
  const hasGrown = !lengthOf(period) && end > period.planned.end && daysBetween(last, period.planned.end) >= 0;
  return hasGrown ? last : undefined;
}
