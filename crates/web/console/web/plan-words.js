// The sentences of a plan, by their kind. Those of hazards are in hazard-words.js.
/** @import { Schemas } from './api-types.js' */
/** @import { RiskyKind } from './hazard-words.js' */
import { timeWords } from './dates.js';
import { count } from './html.js';

/** @typedef {Schemas['StatementValue']} Value */
/** @typedef {Exclude<Schemas['PlanStatement']['kind'], RiskyKind>} Kind */
/** What people call a round of the event. @typedef {'day' | 'round'} Unit */
/** @typedef {{ title: string, kinds: Record<Kind, (value: Value, unit: Unit) => string> }} Words */

/** @type {Record<string, string>} */
const KOREAN_KEYS = {
  user: '1인',
  round: '회차당',
  week: '일주일에',
  day: '하루',
  store: '매장마다',
  item: '상품마다',
};
/** @type {Record<string, string>} */
const KOREAN_FIELDS = { stock: '전체 수량', per_user_limit: '1인 한도', limits: '다른 한도' };
/** @type {Record<string, string>} */
const ENGLISH_FIELDS = { stock: 'the total', per_user_limit: 'the limit per person', limits: 'another limit' };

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
function koLimit({ per = [], max, counts_wins: countsWins }) {
  const keys = per.map((key) => KOREAN_KEYS[key] ?? `${key}마다`).join(' ');
  return `${keys} ${max ? `${count(max)}${countsWins ? '번' : '장'}` : '따로 정한 수량'}`;
}

/** @param {Value} value */
function enLimit({ per = [], max, counts_wins: countsWins }) {
  const keys = per.map((key) => (key === 'user' ? 'person' : key)).join(' per ');
  return `${max ? counted(max, countsWins ? 'win' : 'coupon') : 'a set quantity'} per ${keys}`;
}

/** @param {Value} value */
function koExtension({ usable_again: usable, stay_expired: expired, unknown }) {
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
    adjusted: ({ keys = {}, max }, unit) =>
      `수량 조정으로 ${named(keys, (n) => `${n}${unit === 'day' ? '일째' : '회차'}`)} 수량은 ${count(max)}장입니다.`,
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
    opening_passed: ({ at = '' }) => `오픈 시각(${timeWords(at)})이 이미 지났습니다. 날짜를 확인해 주세요.`,
    end_passed: ({ at = '' }) => `끝나는 시각(${timeWords(at)})이 이미 지나서 아무도 받을 수 없습니다.`,
    coupons_end_early: ({ at = '' }) =>
      `이벤트가 끝나기 전인 ${timeWords(at)}에 쿠폰이 만료되어, 그 뒤에는 아무도 받을 수 없습니다. 사용 기한을 늦춰 주세요.`,
    stock_unreachable: ({ units, stock }) =>
      `한도 때문에 ${count(stock)}장 중 ${count(units)}장만 나갈 수 있습니다. 전체 수량을 줄이거나 한도를 늘려 주세요.`,
    stock_below_limits: ({ stock, limits_total: sum }, unit) =>
      `전체 수량 ${count(stock)}장이 ${unit === 'day' ? '날짜별' : '회차·항목별'} 수량의 합계 ${count(sum)}장보다 적습니다. 일부는 정한 수량보다 적게 나갑니다.`,
    stock_differs: ({ stock }) => `앞서 조정한 수량이 유지되어 전체 수량은 ${count(stock)}장입니다.`,
    limit_unreachable: (value) =>
      `‘${koLimit(value)}’ 한도는 효과가 없습니다. ${KOREAN_FIELDS[value.field ?? '']}(${count(value.units)})에 먼저 걸립니다.`,
    rows_unknown: () =>
      '쇼핑몰 쿠폰 테이블에 이미 발급된 쿠폰이 있는지 확인하지 못했습니다. 잠시 후 다시 확인해 주세요.',
    cannot_return: () =>
      '쇼핑몰 쿠폰 테이블에서 쿠폰을 취소할 수 없어 미사용 쿠폰이 재고로 돌아오지 않습니다. 개발팀에 문의해 주세요.',
    returns_reach_nobody: () =>
      '쓰지 않은 쿠폰이 신청이 끝난 뒤에야 돌아와서 아무도 다시 받을 수 없습니다. 사용 기한을 줄이거나 다시 발급을 꺼 주세요.',
    extension: koExtension,
    stay_expired: (value) => `${koExtension(value)} 재고로 돌아갔거나 쇼핑몰이 만료 처리한 쿠폰은 연장되지 않습니다.`,
    units_share_code: () => '여러 장을 한 번에 받아도 제휴사 번호는 하나만 나갑니다.',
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
    adjusted: ({ keys = {}, max }, unit) =>
      `After restocks and reductions, ${named(keys, (n) => `${unit} ${n}`)} can have ${counted(max, 'coupon')}.`,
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
    opening_passed: ({ at = '' }) => `The opening (${timeWords(at)}) has passed. Check its date.`,
    end_passed: ({ at = '' }) => `The end (${timeWords(at)}) has passed, so nobody can win.`,
    coupons_end_early: ({ at = '' }) =>
      `Coupons expire on ${timeWords(at)}, before the event does. Nobody can win after that. Let them last longer.`,
    stock_unreachable: ({ units, stock }) =>
      `The limits let winners get only ${count(units)} of ${counted(stock, 'coupon')}. Lower the total, or raise the limits.`,
    stock_below_limits: ({ stock, limits_total: sum }, unit) =>
      `The total is ${count(stock)}, but the ${unit === 'day' ? 'days' : 'rounds and options'} add up to ${count(sum)}. Some will give out less than their quantity.`,
    stock_differs: ({ stock }) =>
      `The total stays ${count(stock)}, because earlier restocks and reductions still count.`,
    limit_unreachable: (value) =>
      `The limit of ${enLimit(value)} has no effect, because ${ENGLISH_FIELDS[value.field ?? '']} is ${count(value.units)}.`,
    rows_unknown: () => 'Dibs could not check your coupon table for earlier coupons. Check again in a moment.',
    cannot_return: () =>
      'Unused coupons will not return, because Dibs cannot cancel them in your coupon table. Ask your developers.',
    returns_reach_nobody: () =>
      'Unused coupons return only when nobody can claim them any more. Shorten their validity, or do not let them return.',
    extension: enExtension,
    stay_expired: (value) =>
      `${enExtension(value)} A coupon is not extended if it has returned to the stock, or if your shop has expired it.`,
    units_share_code: () => 'A win of several coupons gets only one partner code.',
  },
};

/** @type {Record<string, Words>} */
export const words = { ko, en };
