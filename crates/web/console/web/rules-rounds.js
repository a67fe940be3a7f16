// Formats dates, and reads the days of an event from the server's `calendar`.
/** @import { Rounds, Schemas } from './api-types.js' */
import { reader } from './dates.js';
import { periodWords } from './dibs-schedule.js';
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

/** What the clocks of a zone show, such as `2030-05-01T10:00:00`. @type {(time: string | number, timeZone?: string) => string} */
export const clockIn = (time, timeZone) =>
  timeZone ? new Date(time).toLocaleString('sv', { timeZone }).replace(' ', 'T') : inputTime(time);
/** @type {(time: string | number, timeZone?: string) => string} */
export const dateIn = (time, timeZone) => clockIn(time, timeZone).slice(0, 10);

/** The server writes "at once" as the start of 1970. @param {{ opens_at?: string }} campaign */
export const opensAtOnce = ({ opens_at: time }) => !time || Date.parse(time) === 0;

/** The editor's answers have no calendar while the server rejects them.
 * @typedef {{ calendar?: Schemas['CampaignCalendar'], opens_at?: string, closes_at?: string }} Timed */

/** The opening, unless all values of a choice open later. @param {Timed} campaign */
export const firstOpening = ({ calendar, opens_at: opening }) =>
  calendar?.opens_at ?? opening ?? new Date(0).toISOString();

/** The schedule as the event page gets it. @param {Timed} campaign */
export function shownSchedule(campaign) {
  const { calendar } = campaign;
  return {
    opens_at: Date.parse(firstOpening(campaign)) || undefined,
    closes_at: calendar ? calendar.closes_at : campaign.closes_at,
    daily: calendar?.daily,
    rounds: { weekdays: calendar?.weekdays, except: calendar?.holidays },
  };
}

/** From when until when claims can win. @param {Timed} campaign */
export const periodText = (campaign) => periodWords(reader(), shownSchedule(campaign));

/** The number of rounds in a response, if they have one. @param {Rounds} [rounds] */
export const countOf = (rounds) => rounds?.at?.length ?? rounds?.count;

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
