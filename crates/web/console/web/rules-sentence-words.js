// Whole sentences for the common kinds of event. The phrases for all other kinds are in rules-words.js.
import { inSentence } from './campaign-texts.js';
import { count } from './html.js';

/** A piece with a `field` tells the value of that setting. @typedef {string | { text: string, field: string }} Part */
/** @typedef {(...values: (Part | Part[])[]) => Part[]} Sentence */
/**
 * @typedef {object} Words
 * @property {string} atOnce
 * @property {(time: string) => string} on
 * @property {(schedule: string) => string} daily
 * @property {(span: string) => string} entries
 * @property {(numbers: number[]) => string} coupons
 * @property {(numbers: number[]) => string} perDay
 * @property {(name: string, numbers: number[]) => string} perValue
 * @property {(name: string, n: number) => string} perValueAndDay
 * @property {(first: number, later: number) => string} todayThen
 * @property {(first: number, later: number) => string} firstDayThen
 * @property {(total: number, days: number) => string} overDays
 * @property {(total: number) => string} inAll
 * @property {Record<'withTotal' | 'firstCome' | 'draw' | 'person', Sentence>} main
 * @property {Record<string, Sentence>} bySetting
 */

/** A template that keeps its values as pieces. @param {TemplateStringsArray} texts @param {(Part | Part[])[]} values */
const parts = (texts, ...values) => texts.flatMap((text, i) => [text, values[i] ?? []].flat());

/** A day or a store without coupons is no part of a range. @param {number[]} numbers @param {string} to @param {string} upTo */
function range(numbers, to, upTo) {
  const least = Math.min(...numbers);
  const most = Math.max(...numbers);
  if (least === most) return count(most);
  return least ? `${count(least)}${to}${count(most)}` : `${upTo} ${count(most)}`;
}

/** @type {Words} */
const ko = {
  atOnce: '즉시',
  on: (time) => `${time}에`,
  daily: (schedule) => `${schedule}에`,
  entries: (span) => `${span} 동안 응모받아 추첨`,
  coupons: (numbers) => `${range(numbers, '~', '최대')}장`,
  perDay: (numbers) => `하루 ${ko.coupons(numbers)}`,
  perValue: (name, numbers) => `${name}마다 ${ko.coupons(numbers)}`,
  perValueAndDay: (name, n) => `${name}마다 하루 ${count(n)}장`,
  todayThen: (first, later) => `오늘 ${count(first)}장, 이후 하루 ${count(later)}장`,
  firstDayThen: (first, later) => `첫날 ${count(first)}장, 이후 하루 ${count(later)}장`,
  overDays: (total, days) => `${count(days)}일간 ${count(total)}장`,
  inAll: (total) => `모두 ${count(total)}장`,
  main: {
    withTotal: (share, total) => parts`${share}, ${total}`,
    firstCome: (opening, supply) => parts`${opening} 오픈해 ${supply}을 선착순으로 드립니다.`,
    draw: (opening, span, supply) => parts`${opening} 오픈해 ${span} 동안 응모받고, ${supply}을 추첨으로 드립니다.`,
    person: (limits) => parts`${limits}까지 받을 수 있습니다.`,
  },
  bySetting: {
    choice_times: (phrase) => parts`${phrase} 이벤트입니다.`,
    require: (phrase) => parts`${phrase}입니다.`,
    hold_seconds: (phrase) => parts`${phrase}됩니다.`,
    max_redemptions: (phrase) => parts`${phrase}까지입니다.`,
  },
};

/** @type {Words} */
const en = {
  atOnce: 'at once',
  on: (time) => `on ${time}`,
  daily: (schedule) => schedule.replace(/^Every/, 'every'),
  entries: (span) => `a draw after ${span} of entries`,
  coupons: (numbers) => `${range(numbers, ' to ', 'up to')} ${Math.max(...numbers) === 1 ? 'coupon' : 'coupons'}`,
  perDay: (numbers) => `${en.coupons(numbers)} a day`,
  perValue: (name, numbers) => `${en.coupons(numbers)} per ${inSentence(name)}`,
  perValueAndDay: (name, n) => `${en.perDay([n])} per ${inSentence(name)}`,
  todayThen: (first, later) => `${en.coupons([first])} today, then ${count(later)} a day`,
  firstDayThen: (first, later) => `${en.coupons([first])} on the first day, then ${count(later)} a day`,
  overDays: (total, days) => `${count(total)} over ${count(days)} days`,
  inAll: (total) => `${count(total)} in all`,
  main: {
    withTotal: (share, total) => parts`${share} (${total})`,
    firstCome: (opening, supply) => parts`Claims open ${opening}, with ${supply}.`,
    draw: (opening, span, supply) => parts`Entries open ${opening} for ${span}, and a draw gives out ${supply}.`,
    person: (limits) => parts`Customers can get ${limits}.`,
  },
  bySetting: {
    choice_times: (phrase) => parts`The ${phrase}.`,
    require: (phrase) => parts`It is ${phrase}.`,
    hold_seconds: (phrase) => parts`A win has ${phrase}.`,
    max_redemptions: (phrase) => parts`Of all coupons, ${phrase}.`,
  },
};

export const sentenceWords = () => (document.documentElement.lang === 'ko' ? ko : en);
