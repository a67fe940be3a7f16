// The quantities of the common kinds of event: once or daily, with or without stores.
/** @import { Limit } from './rules-limits.js' */
import { serverNow } from './api.js';
import { sentenceWords } from './rules-sentence-words.js';
import { isDated, listedIn, maxReader, numbersOf } from './rules-limits.js';
import { localDate } from './rules-rounds.js';

/** @param {number[]} numbers */
const isEven = (numbers) => numbers.every((n) => n === numbers[0]);

/** The current round, the next one, and each later one whose quantity can differ from the day before. @param {Limit} limit @param {any} campaign */
function distinctRounds(limit, campaign) {
  const current = campaign.state === 'closed' ? 1 : (campaign.round?.number ?? 1);
  const last = campaign.calendar?.round_count ?? Infinity;
  const listed = listedIn(limit, campaign, 'round');
  const edges = [current, ...listed.map(Number)].flatMap((round) => [round, round + 1]);
  // Only answers that the server has not accepted still have dates.
  return [current, ...new Set(edges.filter((round) => round > current && round <= last)), ...listed.filter(isDated)];
}

/** Whether staff have ended a store for all days. @param {any} campaign @param {Record<string, string>} keys */
function hasEnded(campaign, keys) {
  /** @type {import('./api-types.js').Schemas['StoppedPart'][]} */
  const parts = campaign.stopped_parts ?? [];
  const ended = parts.filter(({ state }) => state === 'closed');
  return ended.some(({ per }) => Object.entries(per).every(([key, value]) => keys[key] === value));
}

/** The values of a choice that staff have not ended, or all if none is left. @param {any} campaign @param {string} key @returns {string[]} */
export function runningValues(campaign, key) {
  const values = Array.from(campaign.choices?.[key] ?? [], String);
  const running = values.filter((value) => !hasEnded(campaign, { [key]: value }));
  return running.length > 0 && campaign.state !== 'closed' ? running : values;
}

/**
 * Such as `하루 100장`, or `1,000 coupons today, then 100 a day`. Stores with different quantities are added up.
 * @param {Limit} limit @param {any} campaign @param {{ key: string, name: string }} [choice]
 */
function dailyShareWords(limit, campaign, choice) {
  const t = sentenceWords();
  const maxOf = maxReader(limit, campaign);
  const rounds = distinctRounds(limit, campaign);
  /** @type {Record<string, string>[]} */
  const counted = choice ? runningValues(campaign, choice.key).map((value) => ({ [choice.key]: value })) : [{}];
  const days = rounds.map((round) => counted.map((keys) => maxOf({ ...keys, round: String(round) })));
  if (choice && isEven(days.flat())) return t.perValueAndDay(choice.name, days[0][0]);

  const sums = days.map((quantities) => quantities.reduce((total, n) => total + n, 0));
  const [first, ...later] = sums;
  if (isEven(sums) || !isEven(later)) return t.perDay(sums);

  const isToday = campaign.round && localDate(campaign.round.opens_at) === localDate(serverNow());
  if (isToday && campaign.state !== 'closed') return t.todayThen(first, later[0]);
  return rounds[0] === 1 ? t.firstDayThen(first, later[0]) : t.perDay(sums);
}

/** What each day or store gets. @param {Limit} limit @param {any} campaign @param {(key: string) => string} nameOfKey */
export function shareWords(limit, campaign, nameOfKey) {
  const key = limit.per.find((one) => one !== 'round');
  const choice = key === undefined ? undefined : { key, name: nameOfKey(key) };
  if (choice && !limit.per.includes('round')) return sentenceWords().perValue(choice.name, numbersOf(limit, campaign));
  return dailyShareWords(limit, campaign, choice);
}

/** Such as `7일간 700장`. A definition that the server has not counted yet has only its stock. @param {any} campaign */
export function totalWords(campaign) {
  const t = sentenceWords();
  const total = campaign.counts?.quantity ?? campaign.stock;
  const days = campaign.calendar?.round_count;
  return days > 1 ? t.overDays(total, days) : t.inAll(total);
}
