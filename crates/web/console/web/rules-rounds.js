// Reads rounds. Daily ones have a time zone of their own, and a plain list of times is read in that of the browser.
/** @import { Rounds } from './api-types.js' */
import { reader } from './dates.js';
import { periodWords, WEEKDAYS } from './dibs-schedule.js';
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

// The most openings of one day that a schedule lists, as on the server.
const DAILY_TIMES = 4;

/** @param {string} date @param {Rounds} rounds */
const isOnWeekday = (date, { weekdays = WEEKDAYS }) =>
  weekdays.includes(WEEKDAYS[(new Date(date).getUTCDay() + 6) % 7]);
/** @param {string} date @param {Rounds} rounds */
const hasRoundsOn = (date, rounds) => isOnWeekday(date, rounds) && !rounds.except?.includes(date);

/** The nearest day with rounds, from a date on or up to it. @param {string} date @param {Rounds} rounds @param {1 | -1} direction */
export function nearestOpenDay(date, rounds, direction = 1) {
  // Each holiday can cost a week.
  const most = Number.isNaN(Date.parse(date)) ? 0 : 7 * (1 + (rounds.except?.length ?? 0));
  for (let distance = 0; distance < most; distance++) {
    const day = addDays(date, direction * distance);
    if (hasRoundsOn(day, rounds)) return day;
  }
  return date;
}

/** The dates of `except` that would have rounds without it. @param {Rounds} rounds */
export function holidaysOf(rounds) {
  const { from = '', days = 0, except = [] } = rounds;
  const isWithin = (/** @type {string} */ date) => date >= from && daysBetween(from, date) < days;
  return [...new Set(except)].filter((date) => isWithin(date) && isOnWeekday(date, rounds)).sort();
}

/** What the clocks of a zone show at a time, as if it were UTC. @param {number} time @param {string} timeZone */
function clockIn(time, timeZone) {
  const format = new Intl.DateTimeFormat('en-US', { timeZone, timeZoneName: 'longOffset' });
  const [, sign = '+', hours = 0, minutes = 0] = /([+-])(\d\d):(\d\d)/.exec(format.format(time)) ?? [];
  return time + Number(`${sign}1`) * (Number(hours) * 60 + Number(minutes)) * 60_000;
}

/**
 * The time in ms at which the clocks of a zone show `2030-05-01T10:00`. Without a zone, it is that of the browser.
 * As on the server, a repeated hour is the first one, and a skipped one is an hour later.
 * @param {string} local @param {string} [zone]
 */
export function timeIn(local, zone) {
  const clock = Date.parse(`${local}Z`);
  if (!zone || Number.isNaN(Date.parse(local) + clock)) return Date.parse(local);
  const candidates = [clock - DAY_MS, clock + DAY_MS].map((near) => clock - (clockIn(near, zone) - near));
  return candidates.find((time) => clockIn(time, zone) === clock) ?? candidates[0];
}

/** Moves a time of the browser by days, so that it keeps its hour in a zone. @type {(local: string, days: number, zone?: string) => string} */
export function moveByDays(local, days, zone) {
  if (!zone) return addDays(local.slice(0, 10), days) + local.slice(10);
  const moved = new Date(clockIn(Date.parse(local), zone) + days * DAY_MS);
  return localTime(timeIn(moved.toISOString().slice(0, 19), zone));
}

/** The server writes "at once" as the start of 1970. @param {{ opens_at?: string }} campaign */
export const opensAtOnce = ({ opens_at: time }) => !time || Date.parse(time) === 0;

/** The times that rounds name: those of the first of several days, or their list. @param {Rounds} [rounds] */
export function namedTimes(rounds = {}) {
  const { at, daily, from = '', days = 0 } = rounds;
  const first = daily?.map((time) => `${nearestOpenDay(from, rounds)}T${time}`);
  return days > 1 ? first : (at ?? first);
}

/** The first day, the last day and the times of rounds that are the same on several days. @param {Rounds} [rounds] */
export function dailyPattern({ at, daily, zone, from = '', days = 0 } = {}) {
  if (daily && days > 1) return { start: from, end: addDays(from, days - 1), times: daily, zone };
  if (!at?.length) return undefined;
  const local = at.map(localTime);
  const [start, end] = [local[0], local[local.length - 1]].map((time) => time.slice(0, 10));
  const times = local.filter((time) => time.startsWith(start)).map((time) => time.slice(11));
  /** @param {number} i */
  const expected = (i) => `${addDays(start, Math.floor(i / times.length))}T${times[i % times.length]}`;
  const isDaily = start !== end && local.length % times.length === 0 && local.every((time, i) => time === expected(i));
  return isDaily ? { start, end, times } : undefined;
}

/**
 * The openings of the first day and the last opening of all, in ms, if the rounds are the same every day.
 * @param {{ rounds?: Rounds, opens_at?: string, closes_at?: string }} campaign
 */
export function dailyOpenings({ rounds, opens_at: opening = '', closes_at: closing = '' }) {
  const pattern = dailyPattern(rounds);
  const isRegular = rounds?.every_seconds === 86_400 && !opensAtOnce({ opens_at: opening });
  if (!pattern && !isRegular) return undefined;
  const first = nearestOpenDay(pattern?.start ?? '', rounds ?? {});
  const times = pattern?.times.map((time) => timeIn(`${first}T${time}`, pattern.zone)) ?? [Date.parse(opening)];
  const planned = pattern ? daysBetween(first, pattern.end) + 1 : (rounds?.count ?? Infinity);
  const days = Math.min(planned, Math.ceil((Date.parse(closing) - times[0]) / DAY_MS) || Infinity);
  const lastDay = rounds?.daily && addDays(first, days - 1);
  const idle = lastDay ? daysBetween(nearestOpenDay(lastDay, rounds, -1), lastDay) : 0;
  return { times, last: days < Infinity ? Math.max(...times) + (days - 1 - idle) * DAY_MS : undefined };
}

/** The hour of the first round on the day after a pattern, as a time of the browser.
 * @param {{ end: string, times: string[], zone?: string }} pattern */
export const dayAfter = ({ end, times, zone }) => localTime(timeIn(`${addDays(end, 1)}T${times[0]}`, zone));

/** @typedef {{ rounds?: Rounds, opens_at?: string, closes_at?: string, ends_at?: string,
 *   choices?: Record<string, unknown[]>, choice_times?: Record<string, Record<string, any>> }} Timed */

/** From the first opening of a value to the last closing, in ms. @param {Timed} campaign */
function spanOfChoices({ choices = {}, choice_times: setting }) {
  const all = Object.entries(choices).map(([key, values]) =>
    values.map((value) => setting?.[key]?.[String(value)] ?? {}),
  );
  /** @param {{ closes_at: string, valid_until: string }} times */
  const endOf = (times) => Math.min(Date.parse(times.closes_at) || Infinity, Date.parse(times.valid_until) || Infinity);
  const filled = all.filter((values) => values.length > 0);
  return {
    start: Math.max(0, ...filled.map((values) => Math.min(...values.map((times) => Date.parse(times.opens_at) || 0)))),
    end: Math.min(...filled.map((values) => Math.max(...values.map(endOf)))),
  };
}

/** The opening, unless all values of a choice open later. @param {Timed} campaign */
export const firstOpening = (campaign) =>
  new Date(Math.max(Date.parse(campaign.opens_at ?? '') || 0, spanOfChoices(campaign).start)).toISOString();

/** The latest round that had begun at a time, and its start in ms. An event without rounds has only round 0.
 * @param {any} data @param {string} time @returns {{ number: number, start: number }} */
export function roundAt({ campaign: { rounds, opens_at: opensAt }, started_at: startedAt }, time) {
  const [first, at] = [Date.parse(opensAt ?? startedAt), Date.parse(time)];
  if (!rounds) return { number: 0, start: first };
  if (rounds.at) {
    const begun = rounds.at.map(Date.parse).filter((/** @type {number} */ start) => start <= at);
    return { number: begun.length, start: begun.at(-1) };
  }
  const length = rounds.every_seconds * 1000;
  const number = Math.max(0, Math.min(rounds.count ?? Infinity, Math.floor((at - first) / length) + 1));
  return { number, start: first + (number - 1) * length };
}

/** When a round ends, unless the next one begins earlier. Both times are in ms. @param {Rounds} rounds @param {number} start */
export function latestEnd({ open_seconds: open = Infinity, midnight_zone: zone }, start) {
  const nextDay = zone && new Date(clockIn(start, zone) + DAY_MS).toISOString().slice(0, 10);
  return Math.min(start + open * 1000, nextDay ? timeIn(`${nextDay}T00:00`, zone) : Infinity);
}

/** The schedule of a campaign or a definition, as the event page gets it. @param {Timed} campaign */
export function shownSchedule(campaign) {
  const { rounds, closes_at: closing, ends_at: end } = campaign;
  const times = dailyOpenings(campaign)?.times;
  // Rounds without a count go on for centuries.
  const isEndless = rounds?.every_seconds && !rounds.count && !closing;
  const own = (!isEndless && Date.parse(end ?? closing ?? '')) || Infinity;
  const last = Math.min(own, spanOfChoices(campaign).end);
  return {
    opens_at: Math.max(times?.[0] ?? 0, Date.parse(firstOpening(campaign))) || undefined,
    closes_at: last < Infinity ? last : undefined,
    daily: times && times.length <= DAILY_TIMES ? times : undefined,
    rounds,
  };
}

/** From when until when claims can win. @param {Timed} campaign */
export const periodText = (campaign) => periodWords(reader(), shownSchedule(campaign));

/** The number of rounds that a definition names, if it names one. @param {Rounds} rounds */
export function namedCount(rounds) {
  const { at, count, daily, from = '', days = 0 } = rounds;
  if (!daily) return at?.length ?? count;
  if (Number.isNaN(Date.parse(from))) return 0;

  const firstWeek = [...WEEKDAYS.keys()].filter((distance) => isOnWeekday(addDays(from, distance), rounds));
  const dayCount = firstWeek.reduce((total, first) => total + Math.ceil((days - first) / 7), 0);
  return daily.length * (dayCount - holidaysOf(rounds).length);
}

/** The first round of each so many days, counted from the first day. @param {Rounds} rounds @param {number} length */
function firstRoundsOf(rounds, length) {
  const { days = 0 } = rounds;
  const starts = Array.from({ length: Math.ceil(days / length) }, (_, period) => period * length);
  const firsts = starts.map((earlier) => 1 + (namedCount({ ...rounds, days: earlier }) ?? 0));
  return [...new Set(firsts)].filter((first) => first <= (namedCount(rounds) ?? 0));
}

/**
 * The rounds of so many days, as `periods` of the API: their number, or the first round of each period.
 * @param {{ rounds: Rounds, opens_at: string }} schedule @param {number} days
 */
export function periodOfDays({ rounds, opens_at: opening }, days) {
  const seconds = days * 86_400;
  if (rounds.every_seconds && seconds % rounds.every_seconds === 0) return seconds / rounds.every_seconds;
  // A holiday makes its week shorter than the others.
  if (days > 1 && holidaysOf(rounds).length) return firstRoundsOf(rounds, days);
  const pattern = dailyPattern(rounds);
  if (pattern) return pattern.times.length * Math.ceil((days * new Set(rounds.weekdays ?? WEEKDAYS).size) / 7);
  const periods = namedTimes(rounds)?.map((time) =>
    Math.floor(daysBetween(localDate(opening), localDate(time)) / days),
  );
  return periods?.flatMap((period, i) => (period === periods[i - 1] ? [] : [i + 1]));
}
