// The mistakes that can cost money or data, for plans, checks and rejected writes. Only a plan has values.
/** @import { Schemas } from './api-types.js' */
import { count } from './html.js';

/**
 * @typedef {Extract<Schemas['PlanStatement']['kind'], Schemas['Hazard']> | 'codes_missing' | 'customers_confirm' | 'nothing_to_confirm' | 'customers_cancel'
 *   | 'data_missing' | 'key_repeats' | 'key_repeats_after_cancel' | 'rows_rejected' | 'open_on_days_off'} RiskyKind
 */
/** @typedef {Record<RiskyKind, (value: Schemas['StatementValue']) => string>} Sentences */

/** @param {string | string[] | undefined} names */
const aside = (names) => (names?.length ? ` (${[names].flat().join(', ')})` : '');

/** @type {Sentences} */
const ko = {
  customers_confirm: () => '고객이 결제 없이 확정할 수 있습니다. ‘결제 서버만 확정 가능’을 켜 주세요.',
  nothing_to_confirm: () => '결제 제한 시간이 없어서 결제 서버의 확정 없이 쿠폰이 바로 나갑니다.',
  customers_cancel: () =>
    '고객이 결제한 쿠폰을 언제든 직접 취소할 수 있습니다. 쇼핑몰만 취소하게 하거나 취소 마감 시각을 정해 주세요.',
  data_missing: ({ data_fields: fields }) =>
    `쇼핑몰 쿠폰 테이블에 필요한 값이 없습니다${aside(fields)}. 값을 넣을 때까지 당첨자에게 쿠폰이 발급되지 않습니다.`,
  key_repeats: () =>
    '쇼핑몰 쿠폰 테이블에는 한 사람의 쿠폰을 한 장만 저장할 수 있습니다. 1인 1장으로 바꾸거나 개발팀에 문의해 주세요.',
  key_repeats_after_cancel: () =>
    '취소나 만료 후 다시 받은 쿠폰은 쇼핑몰 쿠폰 테이블에 저장되지 않습니다. 재신청을 막거나 개발팀에 문의해 주세요.',
  codes_missing: () =>
    '남은 쿠폰 번호가 수량보다 적어 번호를 받지 못하는 당첨자가 생길 수 있습니다. 번호를 먼저 등록해 주세요.',
  key_shared: ({ campaign }) =>
    `같은 쿠폰 정책을 쓰는 이벤트가 있습니다${aside(campaign)}. 양쪽에 당첨된 고객은 한 장만 받습니다. 새 쿠폰 정책의 값을 넣어 주세요.`,
  rows_exist: ({ rows }) =>
    `쇼핑몰 쿠폰 테이블에 같은 값으로 발급된 쿠폰이 이미 ${rows ? `${count(rows)}장 ` : ''}있습니다. 이 이벤트의 수량은 여기에 더해집니다. 그 고객은 당첨돼도 새 쿠폰을 받지 못합니다. 새 쿠폰 정책의 값을 넣어 주세요.`,
  rows_rejected: ({ reason }) =>
    `쇼핑몰 쿠폰 테이블에 맞지 않아 당첨자가 쿠폰을 받지 못할 수 있습니다. 개발팀에 문의해 주세요${aside(reason)}.`,
  not_enforced: ({ field = '' }) =>
    `쇼핑몰 테이블에서 바로 사용 처리하는 쿠폰에는 ${{ valid_from: '사용 시작 시각', max_redemptions: '사용 수량 한도' }[field] ?? '사용 시작 시각과 사용 수량 한도'} 설정이 적용되지 않습니다. 결제 과정에서 직접 확인해 주세요.`,
  stock_in_first_round: () => '첫 오픈에 전체 수량이 모두 나갈 수 있습니다. 하루 수량이나 회차당 수량을 정해 주세요.',
  open_on_days_off: () => '쉬는 요일에도 계속 열려 있습니다. ‘자정이 지나도 다음 회차까지 열기’를 꺼 주세요.',
  periods_shifted: () => '일정을 이렇게 바꾸면 일별·주별 한도가 초기화되는 시점이 달라집니다.',
  never_erased: () => '끝나지 않는 이벤트라 보관 기간이 지나도 고객 ID가 파기되지 않습니다. 종료 시각을 정해 주세요.',
};

/** @type {Sentences} */
const en = {
  customers_confirm: () => 'Customers can confirm without paying. Turn on “Only the payment server confirms”.',
  nothing_to_confirm: () => 'Without a time to pay, winners get their coupons before your server confirms.',
  customers_cancel: () =>
    'Customers can cancel a paid coupon at any time. Let only the shop cancel, or set a deadline.',
  data_missing: ({ data_fields: fields }) =>
    `Your coupon table needs a value${aside(fields)}. Winners will not get their coupons until you add it.`,
  key_repeats: () =>
    'Your coupon table can store only one of these coupons per person. Allow one per person, or ask your developers.',
  key_repeats_after_cancel: () =>
    'Your coupon table cannot store a second win after a cancellation or an expiry. Turn off rebooking, or ask your developers.',
  codes_missing: () =>
    'There are fewer unused codes than coupons, so a winner can get no code. Upload more codes first.',
  key_shared: ({ campaign }) =>
    `Another event${aside(campaign)} has the same coupon policy, so a winner of both gets only one coupon. Use a new policy.`,
  rows_exist: ({ rows }) =>
    `Your coupon table already has coupons with these values${rows ? ` (${count(rows)})` : ''}, and this event’s quantity comes on top. Their owners could win, and would get no new coupon. Use a new coupon policy.`,
  rows_rejected: ({ reason }) =>
    `These coupons do not fit your coupon table, so winners may not get them. Ask your developers${aside(reason)}.`,
  not_enforced: ({ field = '' }) =>
    `Your checkout uses coupons in your own table, where Dibs cannot enforce ${{ valid_from: 'the first day of use', max_redemptions: 'the number of uses' }[field] ?? 'the first day of use or the number of uses'}. Check it there.`,
  stock_in_first_round: () => 'The first opening can give away the whole stock. Set a quantity per day or round.',
  open_on_days_off: () => 'The event stays open on the days off. Turn off “Stay open past midnight”.',
  periods_shifted: () => 'With this schedule, a limit per day or week resets at other times.',
  never_erased: () => 'The event never ends, so its customer IDs are never erased. Set a closing time.',
};

/** Returns nothing for any other name.
 * @param {string | undefined} name @param {Schemas['StatementValue']} value @returns {string | undefined} */
export const hazardText = (name, value = {}) =>
  (document.documentElement.lang === 'ko' ? ko : en)[/** @type {RiskyKind} */ (name)]?.(value);
