// The sentences of a plan, by their kind.
/** @import { Schemas } from './api-types.js' */
import { timeWords } from './dates.js';
import { count } from './html.js';

/** @typedef {Schemas['StatementValue']} Value */
/** @typedef {Schemas['PlanStatement']['kind']} Kind */
/** What people call a round of the event. @typedef {'day' | 'round'} Unit */
/** @typedef {{ title: string, kinds: Record<Kind, (value: Value, unit: Unit) => string> }} Words */

/** @type {Record<string, string>} */
const KOREAN_KEYS = {
  user: '1인',
  round: '회차당',
  week: '일주일에',
  month: '한 달에',
  day: '하루',
  store: '매장마다',
  item: '상품마다',
};

/** @param {string} locale */
function duration(locale, seconds = 0) {
  const [unit, size] = Object.entries({ day: 86_400, hour: 3600, minute: 60 }).find(([, n]) => seconds % n === 0) ?? [
    'second',
    1,
  ];
  return new Intl.NumberFormat(locale, { style: 'unit', unit, unitDisplay: 'long' }).format(seconds / size);
}

/** @param {number | undefined} n @param {string} noun */
const counted = (n, noun) => `${count(n)} ${noun}${n === 1 ? '' : 's'}`;

/** @param {Value} value */
export function koLimit({ per = [], max, counts_wins: countsWins }) {
  const keys = per.map((key) => KOREAN_KEYS[key] ?? `${key}마다`).join(' ');
  return `${keys} ${max ? `${count(max)}${countsWins ? '번' : '장'}` : '따로 정한 수량'}`;
}

/** @param {Value} value */
function enLimit({ per = [], max, counts_wins: countsWins }) {
  const keys = per.map((key) => (key === 'user' ? 'person' : key)).join(' per ');
  return `${max ? counted(max, countsWins ? 'win' : 'coupon') : 'a set quantity'} per ${keys}`;
}

/** @param {Value} value */
export function koExtension({ usable_again: usable, stay_expired: expired, unknown }) {
  const unread = unknown ? ` ${count(unknown)}장은 사용 여부를 확인하지 못했습니다.` : '';
  return `만료된 쿠폰 중 ${count(usable)}장은 다시 쓸 수 있고, ${count(expired)}장은 만료 상태로 남습니다.${unread}`;
}

/** @param {Value} value */
function enExtension({ usable_again: usable, stay_expired: expired, unknown }) {
  const unread = unknown ? ` The use of ${counted(unknown, 'coupon')} is unknown.` : '';
  return `${counted(usable, 'expired coupon')} will be usable again, and ${count(expired)} will stay expired.${unread}`;
}

/**
 * Names a counter of a limit.
 * @param {Record<string, string>} keys
 * @param {(number: string) => string} round
 */
const named = (keys, round) =>
  Object.entries(keys)
    .map(([key, value]) => (key === 'round' ? round(value) : value))
    .join(', ');

/** @type {Words} */
const ko = {
  title: '설정 자세히 보기',
  kinds: {
    opens: ({ at }) => (at ? `${timeWords(at)}에 엽니다.` : '게시하면 바로 엽니다.'),
    rounds({ count: n, at }, unit) {
      if (!at) return n === 0 ? '한 번도 열리지 않습니다.' : '종료할 때까지 반복합니다.';
      if (unit === 'day') return `${count(n)}일간 진행하고, 마지막 날은 ${timeWords(at)}에 엽니다.`;
      return `모두 ${count(n)}회차이고, 마지막 회차는 ${timeWords(at)}에 엽니다.`;
    },
    closes: ({ at }) => (at ? `${timeWords(at)}부터는 받을 수 없습니다.` : '마감 시각이 없습니다.'),
    draw: ({ seconds }) => `오픈 후 ${duration('ko', seconds)} 안에 신청한 고객은 추첨으로 순서를 정합니다.`,
    units: ({ units }) => `최대 ${count(units)}장이 나갑니다.`,
    restocked: ({ units }) => `전체 수량에는 추가한 ${count(units)}장이 들어 있습니다.`,
    limit: (value) => `${koLimit(value)}까지입니다.`,
    adjusted: ({ keys = {}, max, count: more }, unit) =>
      more
        ? `그 밖에 ${count(more)}곳의 수량을 조정했습니다.`
        : `수량 조정으로 ${named(keys, (n) => `${n}${unit === 'day' ? '일째' : '회차'}`)} 수량은 ${count(max)}장입니다.`,
    audience: ({ facts = [] }) =>
      facts.length ? `${facts.join(', ')} 조건에 맞는 고객만 참여합니다.` : '누구나 참여할 수 있습니다.',
    per_person: ({ units, max_quantity: quantity = 1 }) =>
      `한 사람이 기간 중 최대 ${count(units)}장을 받습니다.${quantity > 1 ? ` 한 번에 ${count(quantity)}장까지입니다.` : ''}`,
    hold: ({ seconds, at, ends_with_round: withRound }) =>
      `당첨 후 ${duration('ko', seconds)} 안에${withRound ? ', 회차가 끝나기 전에' : ''} 확정해야 합니다.${at ? ` ${timeWords(at)}까지는 누구나 확정할 수 있습니다.` : ''}`,
    after_cancel: ({ can_win_again: again }) =>
      again ? '취소된 고객은 다시 받을 수 있습니다.' : '취소된 쿠폰도 1인 한도에 포함합니다.',
    coupon_end({
      at,
      days,
      ends_with_round: withRound,
      valid_zone: zone,
      valid_from: from,
      differs_by_choice: differs,
    }) {
      const start =
        (from ? ` ${timeWords(from)}부터 쓸 수 있습니다.` : '') +
        (differs ? ' 사용 기간을 따로 정한 항목은 그 기간에만 쓸 수 있습니다.' : '');
      if (withRound) return `쿠폰은 회차가 끝나면 만료됩니다.${start}`;
      const lastDay = days === 1 ? '받은 날' : `받은 날부터 ${count(days ?? 0)}일째`;
      const byDays = days && (zone ? `${lastDay} 자정(${zone})` : `받은 지 ${count(days)}일 뒤`);
      const ends = [byDays, at && timeWords(at)].filter(Boolean);
      return (ends.length ? `쿠폰은 ${ends.join(', 늦어도 ')}에 만료됩니다.` : '쿠폰은 만료되지 않습니다.') + start;
    },
    redemptions: ({ units }) => `${count(units)}장까지만 사용할 수 있습니다.`,
    extension: koExtension,
  },
};

/** @type {Words} */
const en = {
  title: 'What these settings mean',
  kinds: {
    opens: ({ at }) => (at ? `It opens on ${timeWords(at)}.` : 'It opens when it is published.'),
    rounds: ({ count: n, at }, unit) =>
      n === undefined
        ? 'It repeats until you end it.'
        : `It has ${counted(n, unit)}.${at ? ` The last one begins on ${timeWords(at)}.` : ''}`,
    closes: ({ at }) => (at ? `It closes on ${timeWords(at)}.` : 'It has no closing time.'),
    draw: ({ seconds }) => `Everyone who enters within ${duration('en', seconds)} of opening goes into a draw.`,
    units: ({ units }) => `Winners get at most ${counted(units, 'coupon')}.`,
    restocked: ({ units }) => `The total includes ${counted(units, 'coupon')} from restocks.`,
    limit: (value) => `At most ${enLimit(value)}.`,
    adjusted: ({ keys = {}, max, count: more }, unit) =>
      more
        ? `${count(more)} more rows have their own quantity.`
        : `The row of ${named(keys, (n) => `${unit} ${n}`)} has its own quantity of ${counted(max, 'coupon')}.`,
    audience: ({ facts = [] }) =>
      facts.length
        ? `Only customers who meet the conditions on ${facts.join(', ')} can take part.`
        : 'Every customer can take part.',
    per_person: ({ units, max_quantity: quantity = 1 }) =>
      `One person gets at most ${counted(units, 'coupon')} in all${quantity > 1 ? `, up to ${count(quantity)} at a time` : ''}.`,
    hold: ({ seconds, at, ends_with_round: withRound }) =>
      `A win must be confirmed within ${duration('en', seconds)}${withRound ? ', and before its round ends' : ''}${at ? `, or until ${timeWords(at)} if that is later` : ''}.`,
    after_cancel: ({ can_win_again: again }) =>
      again ? 'A person whose win was cancelled can win again.' : 'Cancelled wins count towards the per-person limit.',
    coupon_end({
      at,
      days,
      ends_with_round: withRound,
      valid_zone: zone,
      valid_from: from,
      differs_by_choice: differs,
    }) {
      const start =
        (from ? ` None can be used before ${timeWords(from)}.` : '') +
        (differs ? ' Some options may have a shorter validity period.' : '');
      if (withRound) return `A coupon expires with its round.${start}`;
      const lastDay = days === 1 ? 'the day it is won' : `day ${count(days ?? 0)}, counted from the day it is won`;
      const byDays = days && (zone ? `at the end of ${lastDay} (${zone})` : `${counted(days, 'day')} after it is won`);
      const ends = [byDays, at && `on ${timeWords(at)}`].filter(Boolean);
      return (ends.length ? `A coupon expires ${ends.join(', and at the latest ')}.` : 'Coupons never expire.') + start;
    },
    redemptions: ({ units }) => `Only ${counted(units, 'coupon')} can be used.`,
    extension: enExtension,
  },
};

/** @type {Record<string, Words>} */
export const words = { ko, en };
