// The texts of the rows and warnings of a dry run.
import { count } from './html.js';

/** @typedef {{ units: number, isDaily: boolean, time: string }} WarningFacts */

const ko = {
  caption: '바뀌는 수량',
  day: '날짜',
  round: '회차',
  quantity: '수량',
  left: '남은 수량',
  total: '전체',
  added: '추가',
  removed: '삭제',
  opens: '오픈',
  closes: '종료',
  to: '~',
  /** @type {(n: number, isDaily: boolean) => string} */
  each: (n, isDaily) => (isDaily ? `${count(n)}일 동안 하루 기준` : `${count(n)}개 회차 각각`),
  /** @param {number} n */
  more: (n) => `그 밖에 ${count(n)}건이 더 바뀝니다`,
  /** @type {Record<string, (facts: WarningFacts) => string>} */
  warnings: {
    opens_now: () => '이벤트가 바로 오픈됩니다.',
    ends_now: () => '이벤트가 바로 종료됩니다.',
    first_round_skipped: ({ isDaily }) => `${isDaily ? '첫날은' : '첫 회차는'} 오픈 시각이 이미 지나 건너뜁니다.`,
    round_keeps_quantity: ({ units, isDaily }) =>
      `${isDaily ? '오늘' : '이번 회차'} 수량은 바뀌지 ${units ? `않아 ${count(units)}장이 더 나갈 수 있습니다` : '않습니다'}. 이 수량은 이벤트 화면의 표에서 변경해 주세요.`,
    period_keeps_limit: ({ time }) => `이번 기간은 이미 시작되어, 새 한도는 ${time}부터 적용됩니다.`,
    reservations_keep_deadlines: ({ units }) => `결제를 기다리는 ${count(units)}장의 결제 기한은 바뀌지 않습니다.`,
    stock_holds_back: ({ units }) =>
      `각 줄의 수량을 더하면 ${count(units)}장이지만, 전체 수량이 이보다 적어 모두 나가지는 않습니다.`,
    open_overnight: () => '전날 회차가 자정을 넘겨 열려 있어, 전날 남은 쿠폰은 이날 오픈 시각까지 받을 수 있습니다.',
    rows_keep_quantities: ({ units }) =>
      `수량을 따로 정한 ${count(units)}곳은 바뀌지 않습니다. 이 수량은 이벤트 화면의 표에서 변경해 주세요.`,
  },
};

/** @type {typeof ko} */
const en = {
  caption: 'Quantities that change',
  day: 'Day',
  round: 'Round',
  quantity: 'Quantity',
  left: 'Left',
  total: 'Total',
  added: 'new',
  removed: 'removed',
  opens: 'opens',
  closes: 'closes',
  to: '–',
  each: (n, isDaily) => `each of ${count(n)} ${isDaily ? 'days' : 'rounds'}`,
  more: (n) => `and ${count(n)} more`,
  warnings: {
    opens_now: () => 'The event opens at once.',
    ends_now: () => 'The event ends at once.',
    first_round_skipped: ({ isDaily }) =>
      `The first ${isDaily ? 'day' : 'round'} is skipped, because its opening time has passed.`,
    round_keeps_quantity: ({ units, isDaily }) =>
      `${isDaily ? 'Today' : 'The current round'} keeps its quantity${units ? `, so ${count(units)} more can be won` : ''}. You can change it in the table of the overview.`,
    period_keeps_limit: ({ time }) => `The new limit applies from ${time}, because its present period has begun.`,
    reservations_keep_deadlines: ({ units }) =>
      `The time to pay stays the same for ${count(units)} reserved ${units === 1 ? 'coupon' : 'coupons'}.`,
    stock_holds_back: ({ units }) => `The rows add up to ${count(units)}, but the total quantity allows fewer.`,
    open_overnight: () => 'The day before stays open past midnight, so what it has left can still be won that morning.',
    rows_keep_quantities: ({ units }) =>
      `Rows with a quantity of their own (${count(units)}) keep it. You can change them in the table of the overview.`,
  },
};

export const previewWords = () => (document.documentElement.lang === 'ko' ? ko : en);
