// Converts between the setting `choice_times` and the cells of the form, which are typed or pasted.
import { localTime } from './rules-rounds.js';

/** @typedef {(typeof TIME_FIELDS)[number]} Field */
/** @typedef {Partial<Record<Field, string>>} Times */
/** The text of each cell, and the times that the form began with. @typedef {Times & { stored: Times }} Cells */
/** A value of a choice or a fact. `path` names its cells. @typedef {{ key: string, value: string, path: string, times: Cells }} Target */

export const TIME_FIELDS = /** @type {const} */ (['opens_at', 'closes_at', 'valid_from', 'valid_until']);

// The year comes first, because 3/8/27 has three readings. The hour is required, because a day has two ends.
const DATE = /^(\d{4}) ?[-./년] ?(\d\d?) ?[-./월] ?(\d\d?)[.일]?[ T](.+)$/;
const CLOCK = /^(오전|오후|AM|PM)? ?(\d\d?):(\d\d)(?::(\d\d))? ?(오전|오후|AM|PM)?$/;

/** Reads a cell as a time of the browser, such as `2030-05-01T10:00`. Returns '' if it is none. */
export function parseTime(cell = '') {
  const [, year, month, day, clock = ''] = DATE.exec(cell.trim().replace(/\s+/g, ' ').toUpperCase()) ?? [];
  const [, before, hours, minute, second = '00', after] = CLOCK.exec(clock) ?? [];
  const half = before ?? after;
  if (!hours || (before && after) || (half && (Number(hours) < 1 || Number(hours) > 12))) return '';
  const hour = half ? (Number(hours) % 12) + (['오후', 'PM'].includes(half) ? 12 : 0) : hours;
  const [mm, dd, hh] = [month, day, hour].map((part) => String(part).padStart(2, '0'));
  const local = `${year}-${mm}-${dd}T${hh}:${minute}:${second}`.replace(/:00$/, '');
  // Browsers move 30 February, and an hour that summer time skips, to a later time.
  return !Number.isNaN(Date.parse(local)) && localTime(local) === local ? local : '';
}

/** @param {string} [time] */
export const cellText = (time) => (time ? localTime(time).replace('T', ' ') : '');

/** @param {Times} stored @returns {Cells} */
export const newTimes = (stored = {}) => ({
  stored,
  ...Object.fromEntries(TIME_FIELDS.map((field) => [field, cellText(stored[field])])),
});

/** @param {{ times: Times }} value */
export const hasTimes = ({ times }) => TIME_FIELDS.some((field) => times[field]);

/** The paths of the cells whose text is no time. @param {Target[]} targets */
export const invalidCells = (targets) =>
  targets.flatMap(({ path, times }) =>
    TIME_FIELDS.filter((field) => times[field]?.trim() && !parseTime(times[field])).map((field) => `${path}.${field}`),
  );

/** An unchanged time keeps its milliseconds, because an opening that has passed cannot move. @param {Cells} cells @param {Field} field */
function timeOf(cells, field) {
  const stored = cells.stored[field];
  return cellText(stored) === cells[field] ? stored : new Date(parseTime(cells[field])).toJSON();
}

/** @param {Target[]} targets */
export function choiceTimesOf(targets) {
  /** @type {Record<string, Record<string, Times>>} */
  const setting = {};
  for (const { key, value, times: cells } of targets.filter(hasTimes)) {
    const times = TIME_FIELDS.map((field) => [field, timeOf(cells, field)]).filter(([, time]) => time);
    if (times.length) (setting[key] ??= {})[value] = Object.fromEntries(times);
  }
  return setting;
}
