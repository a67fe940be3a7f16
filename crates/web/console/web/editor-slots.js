// Finds the values whose times are missing, or do not fit the event.
/** @import { Campaign } from './api-types.js' */
/** @import { Target, Times } from './editor-choice-times.js' */
import { serverNow } from './api.js';
import { hasTimes, parseTime, TIME_FIELDS } from './editor-choice-times.js';
import { dateIn, DAY_MS, daysBetween } from './rules-rounds.js';

/** @typedef {Target & { label: string }} Slot */
/** @typedef {Times & { ends_at?: string, valid_days?: number, valid_zone?: string }} Schedule */

/** @param {Slot} slot @param {Campaign} [published] */
const isAdded = ({ key, value, path }, published) =>
  value !== '' && path.startsWith('choices.') && !published?.choices?.[key]?.map(String).includes(value);

/** The empty cells of added values, in columns that all published values fill. @param {Slot[]} slots @param {Campaign} published */
export function missingTimes(slots, published) {
  const added = new Set(slots.filter((slot) => isAdded(slot, published)));
  return [...added].flatMap((slot) => {
    const others = slots.filter((other) => other.key === slot.key && other.value && !added.has(other));
    const usual = TIME_FIELDS.filter((field) => others.length > 0 && others.every(({ times }) => times[field]));
    return usual.filter((field) => !slot.times[field]?.trim()).map((field) => ({ slot, field }));
  });
}

/** The added values without any time, in lists that have some. @param {Slot[]} slots @param {Campaign} [published] */
export function untimedSlots(slots, published) {
  const timed = new Set(slots.filter(hasTimes).map(({ key }) => key));
  return slots.filter((slot) => timed.has(slot.key) && !hasTimes(slot) && isAdded(slot, published));
}

/** @param {Schedule} event @param {number} wonAt @param {number} firstUse */
function expiresBefore({ valid_days: days, valid_zone: zone }, wonAt, firstUse) {
  if (!days || !firstUse) return false;
  return (zone ? daysBetween(dateIn(wonAt, zone), dateIn(firstUse, zone)) : (firstUse - wonAt) / DAY_MS) >= days;
}

/** Names the value for which the server has rejected `choice_times`, if its times show why. @param {Slot[]} slots @param {Schedule} event */
export function findMisfit(slots, event) {
  // A missing time is NaN, which fails every comparison.
  const [opening, closing, firstUse, expiry] = TIME_FIELDS.map((field) => Date.parse(event[field] ?? ''));
  for (const slot of slots.filter(hasTimes)) {
    const [opens, closes, from, until] = TIME_FIELDS.map((field) => Date.parse(parseTime(slot.times[field])));
    const start = Math.max(opening || 0, opens || 0);
    const ends = [closes, until, closing, expiry, Date.parse(event.ends_at ?? '')];
    if (ends.some((end) => end <= start) || until <= from || until <= firstUse) return { slot, expiresFirst: false };
    if (expiry <= from || expiresBefore(event, Math.max(start, serverNow()), from)) return { slot, expiresFirst: true };
  }
  return undefined;
}
