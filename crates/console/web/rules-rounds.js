// Reads rounds in the time zone of the browser. The form writes `daily`, and the server stores a plain list of times.
/** @import { Rounds } from './api-types.js' */
import { inputTime } from './times.js';

export const DAY_MS = 86_400_000;

/** `2030-05-01T10:00`, with seconds only if there are some. @type {(time: string | number) => string} */
export const localTime = (time) => inputTime(time).replace(/:00$/, '');
/** @type {(time: string | number) => string} */
export const localDate = (time) => inputTime(time).slice(0, 10);
/** @type {(date: string, days: number) => string} */
export const addDays = (date, days) => new Date(Date.parse(date) + days * DAY_MS).toISOString().slice(0, 10);
/** @type {(first: string, last: string) => number} */
export const daysBetween = (first, last) => Math.round((Date.parse(last) - Date.parse(first)) / DAY_MS);

/** The server writes "at once" as the start of 1970. @param {{ opens_at?: string }} campaign */
export const opensAtOnce = ({ opens_at: time }) => !time || Date.parse(time) === 0;

/** The times that rounds name: their list, or those of their first day. @param {Rounds} [rounds] */
export const namedTimes = (rounds) => rounds?.at ?? rounds?.daily?.map((time) => `${rounds.from}T${time}`);

/** The first day, the last day and the times of rounds that are the same on several days. @param {Rounds} [rounds] */
export function dailyPattern({ at, daily, from = '', days = 0 } = {}) {
  if (daily && days > 1) return { start: from, end: addDays(from, days - 1), times: daily };
  if (!at?.length) return undefined;
  const local = at.map(localTime);
  const [start, end] = [local[0], local[local.length - 1]].map((time) => time.slice(0, 10));
  const times = local.filter((time) => time.startsWith(start)).map((time) => time.slice(11));
  /** @param {number} i */
  const expected = (i) => `${addDays(start, Math.floor(i / times.length))}T${times[i % times.length]}`;
  const isDaily = start !== end && local.length % times.length === 0 && local.every((time, i) => time === expected(i));
  return isDaily ? { start, end, times } : undefined;
}

/** The same time as the first round, on the day after a pattern. @param {{ end: string, times: string[] }} pattern */
export const dayAfter = ({ end, times }) => `${addDays(end, 1)}T${times[0]}`;

/** The number of rounds that a definition names, if it names one. @param {Rounds} rounds */
export const namedCount = ({ at, count, daily, days = 0 }) => (daily ? daily.length * days : (at?.length ?? count));

/**
 * The rounds of so many days, as `periods` of the API: their number, or the first round of each period.
 * @param {{ rounds: Rounds, opens_at: string }} schedule @param {number} days
 */
export function periodOfDays({ rounds, opens_at: opening }, days) {
  const seconds = days * 86_400;
  if (rounds.every_seconds && seconds % rounds.every_seconds === 0) return seconds / rounds.every_seconds;
  const pattern = dailyPattern(rounds);
  if (pattern) return pattern.times.length * days;
  const periods = namedTimes(rounds)?.map((time) =>
    Math.floor(daysBetween(localDate(opening), localDate(time)) / days),
  );
  return periods?.flatMap((period, i) => (period === periods[i - 1] ? [] : [i + 1]));
}
