// Rounds in the time zone of the browser. The server stores daily rounds as a plain list of times.
import { inputTime } from './times.js';

export const DAY_MS = 86_400_000;

// `2030-05-01T10:00`, with seconds only if there are some.
export const localTime = (time) => inputTime(time).replace(/:00$/, '');
export const localDate = (time) => inputTime(time).slice(0, 10);
export const addDays = (date, days) => new Date(Date.parse(date) + days * DAY_MS).toISOString().slice(0, 10);
export const daysBetween = (first, last) => Math.round((Date.parse(last) - Date.parse(first)) / DAY_MS);

// The server writes "at once" as the start of 1970.
export const opensAtOnce = ({ opens_at: time }) => !time || Date.parse(time) === 0;

// The first day, the last day and the times of a list that is the same on each day.
export function dailyPattern(list) {
  const local = list.map(localTime);
  const [start, end] = [local[0], local.at(-1)].map((time) => time.slice(0, 10));
  const times = local.filter((time) => time.startsWith(start)).map((time) => time.slice(11));
  const expected = (i) => `${addDays(start, Math.floor(i / times.length))}T${times[i % times.length]}`;
  const isDaily = start !== end && local.length % times.length === 0 && local.every((time, i) => time === expected(i));
  return isDaily ? { start, end, times } : undefined;
}

// Undefined if the rounds go on until the event closes.
export const roundCount = (rounds) => (rounds ? (rounds.at?.length ?? rounds.count) : 1);

// When the last round ends by itself, in ms. Infinity if only a closing time ends the event.
export function lastRoundEnd(campaign) {
  const { at, count, every_seconds: every, open_seconds: open } = campaign.rounds ?? {};
  if (at?.length && open) return Date.parse(at.at(-1)) + open * 1000;
  if (!count || opensAtOnce(campaign)) return Infinity;
  return Date.parse(campaign.opens_at) + ((count - 1) * every + (open ?? every)) * 1000;
}

// The rounds of so many days, as `periods` of the API: their number, or the first round of each period.
export function periodOfDays({ rounds, opens_at: opening }, days) {
  const seconds = days * 86_400;
  if (rounds.every_seconds && seconds % rounds.every_seconds === 0) return seconds / rounds.every_seconds;
  const pattern = rounds.at && dailyPattern(rounds.at);
  if (pattern) return pattern.times.length * days;
  if (!rounds.at) return undefined;
  const periods = rounds.at.map((time) => Math.floor(daysBetween(localDate(opening), localDate(time)) / days));
  return periods.flatMap((period, i) => (period === periods[i - 1] ? [] : [i + 1]));
}
