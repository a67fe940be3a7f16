// What each hazard means, for plans, checks and the question that accepts it. Only a plan has values.
/** @import { Schemas } from './api-types.js' */
import { count } from './html.js';

/** @typedef {Record<Schemas['Hazard'], (value: Schemas['StatementValue']) => string>} Sentences */

/** @param {string | string[] | undefined} names */
const aside = (names) => (names?.length ? ` (${[names].flat().join(', ')})` : '');

/** @type {Sentences} */
const ko = {
  no_login: () => '로그인이 연동되지 않아 누구나 남의 쿠폰을 받고, 보고, 취소할 수 있습니다. 개발팀에 문의해 주세요.',
  no_admin_key: () => '서버에 관리자 키가 없어 당첨자가 결제를 건너뛸 수 있습니다. 개발팀에 문의해 주세요.',
  database_missing: () => '서버에 DB 비밀번호만 있고 DB 주소가 없습니다. 개발팀에 문의해 주세요.',
  lost_protection: () => '전에 쓰던 보호 설정이 서버에서 빠졌습니다.',
  checkout_undeclared: () => '쿠폰을 어디서 사용 처리하는지 정하지 않아 한 장이 두 번 쓰일 수 있습니다.',
  checkout_unguarded: () => '쇼핑몰의 결제가 쿠폰 취소를 덮어써 수량보다 많이 쓰일 수 있습니다.',
  saga_success_undeclared: () => '사가 단계에 성공 조건이 없어 실패 응답도 성공으로 처리될 수 있습니다.',
  saga_coupons_undeclared: () => '사가의 대상 쿠폰을 정하지 않아 다른 쿠폰에도 실행됩니다.',
  saga_compensation_undeclared: () => '보상이 없는 단계는 사가가 실패해도 되돌리지 못합니다.',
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
  key_shared: ({ campaign }) =>
    `같은 쿠폰 정책을 쓰는 이벤트가 있습니다${aside(campaign)}. 양쪽에 당첨된 고객은 한 장만 받습니다. 새 쿠폰 정책의 값을 넣어 주세요.`,
  rows_exist: ({ rows }) =>
    `쇼핑몰 쿠폰 테이블에 같은 값으로 발급된 쿠폰이 이미 ${rows ? `${count(rows)}장 ` : ''}있습니다. 이 이벤트의 수량은 여기에 더해집니다. 그 고객은 당첨돼도 새 쿠폰을 받지 못합니다. 새 쿠폰 정책의 값을 넣어 주세요.`,
  rows_rejected: ({ reason }) =>
    `쇼핑몰 쿠폰 테이블에 맞지 않아 당첨자가 쿠폰을 받지 못할 수 있습니다. 개발팀에 문의해 주세요${aside(reason)}.`,
  not_enforced: ({ field = '' }) =>
    `쇼핑몰 테이블에서 바로 사용 처리하는 쿠폰에는 ${{ valid_from: '사용 시작 시각', max_redemptions: '사용 수량 한도' }[field] ?? '사용 시작 시각과 사용 수량 한도'} 설정이 적용되지 않습니다. 결제 과정에서 직접 확인해 주세요.`,
  cancelled_wins_again: ({ facts }) =>
    `부정 참여로 취소한 고객이 같은 정보로 다시 받을 수 있습니다${aside(facts)}. 재신청을 막아 주세요.`,
  stock_in_first_round: () => '첫 오픈에 전체 수량이 모두 나갈 수 있습니다. 하루 수량이나 회차당 수량을 정해 주세요.',
  open_on_days_off: () => '쉬는 요일에도 계속 열려 있습니다. ‘자정이 지나도 다음 회차까지 열기’를 꺼 주세요.',
  periods_shifted: () => '일정을 이렇게 바꾸면 일별·주별 한도가 초기화되는 시점이 달라집니다.',
  never_erased: () => '끝나지 않는 이벤트라 보관 기간이 지나도 고객 ID가 파기되지 않습니다. 종료 시각을 정해 주세요.',
  user_id_rejected: () => '고객 ID가 쇼핑몰 쿠폰 테이블에 맞지 않아 쿠폰을 저장할 수 없습니다. 개발팀에 문의해 주세요.',
};

/** @type {Sentences} */
const en = {
  no_login: () =>
    'No login is connected, so anyone can claim, see and cancel other people’s coupons. Ask your developers.',
  no_admin_key: () => 'The server has no admin key, so winners can skip the payment. Ask your developers.',
  database_missing: () => 'The server has the password of a database, but no database. Ask your developers.',
  lost_protection: () => 'The server has lost a protective setting.',
  checkout_undeclared: () => 'Dibs does not know where coupons are used, so one can be spent twice.',
  checkout_unguarded: () => 'Your checkout can overwrite a cancellation and oversell.',
  saga_success_undeclared: () => 'A saga step can take a failure for a success.',
  saga_coupons_undeclared: () => 'A saga also runs for coupons that it is not meant for.',
  saga_compensation_undeclared: () => 'A saga that fails cannot undo one of its steps.',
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
  key_shared: ({ campaign }) =>
    `Another event${aside(campaign)} has the same coupon policy, so a winner of both gets only one coupon. Use a new policy.`,
  rows_exist: ({ rows }) =>
    `Your coupon table already has coupons with these values${rows ? ` (${count(rows)})` : ''}, and this event’s quantity comes on top. Their owners could win, and would get no new coupon. Use a new coupon policy.`,
  rows_rejected: ({ reason }) =>
    `These coupons do not fit your coupon table, so winners may not get them. Ask your developers${aside(reason)}.`,
  not_enforced: ({ field = '' }) =>
    `Your checkout uses coupons in your own table, where Dibs cannot enforce ${{ valid_from: 'the first day of use', max_redemptions: 'the number of uses' }[field] ?? 'the first day of use or the number of uses'}. Check it there.`,
  cancelled_wins_again: ({ facts }) =>
    `A customer who was cancelled for abuse can win again with the same details${aside(facts)}. Turn off rebooking.`,
  stock_in_first_round: () => 'The first opening can give away the whole stock. Set a quantity per day or round.',
  open_on_days_off: () => 'The event stays open on the days off. Turn off “Stay open past midnight”.',
  periods_shifted: () => 'With this schedule, a limit per day or week resets at other times.',
  never_erased: () => 'The event never ends, so its customer IDs are never erased. Set a closing time.',
  user_id_rejected: () =>
    'A user id does not fit your coupon table, so its coupon cannot be stored. Ask your developers.',
};

/** Returns nothing for a hazard of a newer server.
 * @param {string | undefined} name @param {Schemas['StatementValue']} value @returns {string | undefined} */
export const hazardText = (name, value = {}) =>
  (document.documentElement.lang === 'ko' ? ko : en)[/** @type {Schemas['Hazard']} */ (name)]?.(value);
