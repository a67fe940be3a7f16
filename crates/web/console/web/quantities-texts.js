// Puts the server's counts and rounds into words, in the same way on every screen.
/** @import { Campaign, Schemas } from './api-types.js' */
import { serverNow } from './api.js';
import { dayWords, hourWords, reader } from './dates.js';
import * as schedule from './dibs-schedule.js';
import { count } from './html.js';
import { quantityWords } from './quantities-words.js';
import { localDate } from './rules-rounds.js';
import { countsInDays } from './rules.js';
import { spanText } from './times.js';

/** @typedef {Schemas['QuantityRow']} Row */

/** Every response for staff has them. @param {Campaign} campaign */
export const countsOf = ({ counts }) => /** @type {Schemas['Counts'] & { quantity: number }} */ (counts);

/** @param {{ left: number, left_is_bound: boolean }} counts */
export const leftText = ({ left, left_is_bound: isBound }) =>
  isBound && left > 0 ? quantityWords().atMost(left) : count(left);

/** Used coupons in percent of the won ones. Only none is 0, and only all is 100. @param {{ won: number, used: number }} counts */
export function rateOf({ won, used }) {
  const rate = (used / won) * 100;
  if (used > 0 && rate < 1) return rate < 0.1 ? '<0.1' : rate.toFixed(1);
  return String(used < won && rate > 99 ? Math.floor(rate * 10) / 10 : Math.round(rate));
}

/** A reader who gets "today" and "tomorrow". */
const presentReader = () => ({ ...reader(), now: serverNow() });

/** Names rounds by their opening. The hour is left out if each day has one round. @param {Campaign} campaign */
export function openingNames(campaign) {
  const t = quantityWords();
  const isDaily = countsInDays(campaign);
  /** @type {(day: string, at: string) => string} */
  const withHour = (day, at) => (isDaily ? day : `${day} ${hourWords(at)}`);

  return {
    title: isDaily ? t.day : t.round,
    /** `Today, Wed 3 Mar`. A draft that opens at once has no dates yet. @param {{ round?: number, opens_at?: string }} row */
    long({ round, opens_at: at }) {
      if (!at) return t.undated(Number(round), isDaily);
      const isToday = localDate(at) === localDate(serverNow());
      return withHour(isToday ? t.today(dayWords(at)) : dayWords(at), at);
    },
    /** `Today`, for the start of a sentence. @param {{ opens_at?: string }} row */
    short({ opens_at: at = '' }) {
      const day = schedule.dayWords(presentReader(), at);
      return withHour(day[0].toUpperCase() + day.slice(1), at);
    },
  };
}

/** How long a round's coupons lasted, in ms. With a draw, that says nothing about the demand. @param {Campaign} campaign @param {Row} row */
export function sellOutMs({ draw }, { opens_at: start, first_sold_out_at: end }) {
  if (draw || !start || !end) return undefined;
  return Math.max(0, Date.parse(end) - Date.parse(start));
}

/** `Today sold out in 41.0 s`. @param {Campaign} campaign @param {Row} row */
export function sellOutText(campaign, row) {
  const ms = sellOutMs(campaign, row);
  return quantityWords().soldOutOn(openingNames(campaign).short(row), ms ? spanText(ms) : undefined);
}

/** `Next: tomorrow 11:00`. @param {string} at */
export const nextText = (at) => quantityWords().next(schedule.timeWords(presentReader(), at));

/** The next opening of an event whose first round has begun. @param {Campaign} campaign */
export function nextRoundAt({ state, round, next_opening: next, stopped_parts: stopped = [] }) {
  if (next) return Number(next.round) > 1 ? next.at : undefined;
  if (state !== 'open' || !round) return undefined;

  const isStopped = stopped.some(({ per }) => Object.keys(per).length === 1 && Number(per.round) === round.number + 1);
  return isStopped ? undefined : round.next_opens_at;
}

/** Wins that ended without a coupon. A recall ends them too, and then the customer is not the reason.
 * @param {number} units @param {Campaign} campaign */
export const lapsedText = (units, { recall, hold_seconds: holdSeconds }) =>
  recall ? quantityWords().unissued(units) : quantityWords().lapsed(units, holdSeconds > 0);
