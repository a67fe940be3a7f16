// Days and hours in the language of the console.
/** @import { Time } from './dibs-schedule.js' */
import * as shared from './dibs-schedule.js';

export const reader = () => ({ lang: document.documentElement.lang });

/** @param {Time} time */
export const dayWords = (time) => shared.dayWords(reader(), time);
/** @param {Time} time */
export const hourWords = (time) => shared.hourWords(reader(), time);
/** @param {Time} time */
export const timeWords = (time) => shared.timeWords(reader(), time);
/** @param {Time} end */
export const endWords = (end) => shared.endWords(reader(), end);
/** @param {string} day */
export const weekdayName = (day) => shared.weekdayName(reader(), day);

/** `한국 표준시`, and not `Asia/Seoul`. @param {string} [timeZone] */
export const zoneWords = (timeZone) =>
  new Intl.DateTimeFormat(reader().lang === 'ko' ? 'ko-KR' : 'en-GB', { timeZone, timeZoneName: 'longGeneric' })
    .formatToParts()
    .find(({ type }) => type === 'timeZoneName')?.value;
export const zone = () => Intl.DateTimeFormat().resolvedOptions().timeZone;
