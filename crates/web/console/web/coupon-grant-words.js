// Texts of grants.
/** @import { Campaign } from './api-types.js' */
import { words as actionWords } from './campaign-actions-words.js';
import { endWords } from './dates.js';

/** @typedef {{ title: string, yes: string, user: string, effects: (campaign: Campaign) => (string | false)[] }} Question */
/**
 * @typedef {Record<'lead' | 'choose' | 'transfer' | 'fixesPlan' | 'next' | 'reason' | 'quantity' | 'addUnit' | 'skipWaitlist' | 'isGone' | 'done', string>
 *   & Record<'grant' | 'replace', Question> & Record<'reasons' | 'refusals', Record<string, string>>
 *   & Record<'expiry' | 'replacedExpiry', (end?: string | null) => string>
 *   & Record<'granted' | 'successor' | 'replacedBy', (text: string) => string>} Words
 */

/** @type {Record<string, Words>} */
const words = {
  ko: {
    lead: '보상이나 협찬이 필요하면 이 고객에게 쿠폰을 발급합니다.',
    grant: {
      title: '쿠폰을 직접 발급하시겠습니까?',
      yes: '직접 발급',
      user: '고객 ID',
      effects: (c) => [
        `${c.choices ? '이벤트 전체에' : '지금'} 남은 수량은 ${actionWords.ko.left(c)}입니다.`,
        '참여 조건은 확인하지 않습니다.',
        Boolean(c.hold_seconds) && '결제 없이 바로 쿠폰이 발급됩니다.',
      ],
    },
    replace: {
      title: '쿠폰을 재발급하시겠습니까?',
      yes: '재발급',
      user: '새 쿠폰을 받을 고객 ID',
      effects: (c) => [
        '지금 쿠폰은 취소되고 새 쿠폰 번호가 나옵니다. 되돌릴 수 없습니다.',
        Boolean(c.imported_codes) && '제휴사에서는 이전 번호를 계속 쓸 수 있으니, 제휴사에 폐기를 요청해 주세요.',
        '남은 수량은 그대로입니다.',
      ],
    },
    fixesPlan: '지금 발급하면 오픈할 때까지 일정, 선택 항목, 한도를 바꿀 수 없습니다.',
    transfer: '양도하려면 받을 고객의 ID를 입력하세요.',
    next: '다음',
    choose: '선택해 주세요',
    expiry: (end) => (end ? `새 쿠폰은 ${endWords(end)}까지 쓸 수 있습니다.` : '새 쿠폰은 사용 기한이 없습니다.'),
    replacedExpiry: (end) =>
      end ? `취소되는 쿠폰의 기한은 ${endWords(end)}까지였습니다.` : '취소되는 쿠폰은 사용 기한이 없었습니다.',
    successor: (user) => `재발급된 쿠폰 보기(${user})`,
    replacedBy: (rank) => `${rank}번 쿠폰으로 재발급`,
    reason: '발급 사유',
    reasons: { complaint: '불만 보상', sponsor: '협찬', leaked_code: '번호 유출', transfer: '양도', other: '기타' },
    granted: (reason) => `직접 발급(${reason})`,
    quantity: '수량',
    addUnit: '총수량을 늘려서 발급합니다',
    skipWaitlist: '대기 중인 고객보다 먼저 발급합니다',
    isGone: '기존 쿠폰이 사용되지 않았고 다른 곳에도 남아 있지 않은 것을 확인했습니다',
    done: '쿠폰을 발급했습니다',
    refusals: {
      sold_out: '남은 수량이 없습니다. ‘총수량을 늘려서 발급합니다’를 선택해 주세요.',
      passes_waitlist:
        '대기 중인 고객이 있습니다. 그래도 발급하려면 ‘대기 중인 고객보다 먼저 발급합니다’를 선택해 주세요.',
      limit_reached: '이 고객은 이미 1인 한도만큼 받았습니다. 번호를 바꾸려면 그 쿠폰을 재발급해 주세요.',
      row_exists:
        '쇼핑몰 쿠폰 테이블에는 이 이벤트의 쿠폰을 고객당 한 장만 저장할 수 있어 같은 고객에게 다시 발급할 수 없습니다. 다른 이벤트의 쿠폰을 발급해 주세요.',
      row_refused:
        '쇼핑몰 쿠폰 테이블에 저장할 수 없어 발급하지 않았습니다. 고객 ID가 쇼핑몰의 회원 ID와 같은지 확인해 주세요. ID가 맞다면 개발 담당자에게 테이블의 제약 조건을 확인해 달라고 요청해 주세요.',
      ledger_unavailable:
        '쇼핑몰 데이터베이스를 확인할 수 없어 지금은 발급할 수 없습니다. 잠시 뒤에 다시 시도해 주세요.',
      no_effect: '지금은 발급할 수 없습니다. 이벤트가 임시 저장 상태인지, 이 쿠폰이 취소 중인지 확인해 주세요.',
      wins_may_be_missing:
        '서버를 백업에서 복원해 이 이벤트의 발급이 멈춰 있습니다. 개발자에게 ‘dibs campaign resume ID --missing-wins N’ 실행을 요청해 주세요.',
      unconfirmed: '아직 확정되지 않은 당첨이라 재발급할 수 없습니다.',
      stock_limit: '이 이벤트에서 만들 수 있는 쿠폰 번호를 모두 썼습니다. 새 이벤트를 만들어 주세요.',
      in_use:
        '이미 사용했거나 쇼핑몰이 만료 처리한 쿠폰이라 재발급할 수 없습니다. 둘 다 아니라면 개발팀에 쿠폰 테이블 설정을 문의해 주세요.',
      row_missing:
        '쇼핑몰 쿠폰 테이블에 이 쿠폰이 없습니다. 이미 사용했거나 다른 회원에게 넘어갔을 수 있습니다. 둘 다 아니라면 위 항목을 선택해 주세요.',
      no_such_win: '이미 취소된 쿠폰입니다. 화면을 새로고침해 주세요.',
      closed: '쿠폰 사용 기한이 지났습니다. 기한을 먼저 연장해 주세요.',
      recalled: '쿠폰을 회수한 이벤트에서는 발급할 수 없습니다.',
      codes_missing: '남은 쿠폰 번호가 없습니다. 번호를 먼저 등록해 주세요.',
      draw_pending: '추첨을 앞두고 있어 지금은 발급할 수 없습니다. 추첨이 끝난 뒤에 다시 시도해 주세요.',
      cancellation_pending: '쇼핑몰 데이터베이스에서 사용 여부를 확인하고 있습니다. 사용하지 않았다면 곧 재발급됩니다.',
      lost: '서버의 응답을 받지 못했습니다. 한 번 더 눌러 주세요. 두 번 발급되지 않습니다.',
    },
  },
  en: {
    lead: 'Issue a coupon to this customer, for example after a complaint.',
    grant: {
      title: 'Grant a coupon?',
      yes: 'Grant a coupon',
      user: 'User id',
      effects: (c) => [
        `Coupons left${c.choices ? ' in the whole event' : ''}: ${actionWords.en.left(c)}.`,
        'The conditions of the event are not checked.',
        Boolean(c.hold_seconds) && 'The coupon is issued without a payment.',
      ],
    },
    replace: {
      title: 'Replace this coupon?',
      yes: 'Replace coupon',
      user: 'User id of the new coupon',
      effects: (c) => [
        'This coupon is cancelled, and the new one has another code. This cannot be undone.',
        Boolean(c.imported_codes) && 'The old code still works at your partner, so ask them to void it.',
        'The number of coupons left stays the same.',
      ],
    },
    fixesPlan: 'After this, the schedule, the options and the limits cannot change until the event opens.',
    transfer: 'For a transfer, enter the id of the new owner.',
    next: 'Next',
    choose: 'Choose…',
    expiry: (end) => (end ? `The new coupon is valid until ${endWords(end)}.` : 'The new coupon never expires.'),
    replacedExpiry: (end) =>
      end ? `The old coupon would have been valid until ${endWords(end)}.` : 'The old coupon had no expiry.',
    successor: (user) => `Show the replacement (${user})`,
    replacedBy: (rank) => `Replaced by #${rank}`,
    reason: 'Reason',
    reasons: {
      complaint: 'Complaint',
      sponsor: 'Sponsor',
      leaked_code: 'Leaked code',
      transfer: 'Transfer',
      other: 'Other',
    },
    granted: (reason) => `Granted: ${reason}`,
    quantity: 'Quantity',
    addUnit: 'Issue an extra coupon',
    skipWaitlist: 'Pass the waitlist',
    isGone: 'I have checked that the old coupon is gone, and that nobody has used it',
    done: 'The coupon was granted',
    refusals: {
      sold_out: 'No coupons are left. Select “Issue an extra coupon”.',
      passes_waitlist: 'Other customers are waiting. To grant the coupon anyway, select “Pass the waitlist”.',
      limit_reached: 'This customer has reached the limit for one person. For a new code, replace their coupon.',
      row_exists:
        'The shop’s table has one coupon of this event for each customer, so this one cannot get another. Issue a coupon of another event instead.',
      row_refused:
        'The shop’s table cannot store this coupon, so none was issued. Check that the user id is the shop’s member id. If it is, ask a developer to check the table’s constraints.',
      ledger_unavailable: 'The shop’s database cannot be checked, so no coupon can be issued now. Try again later.',
      no_effect: 'No coupon can be issued now. Check whether the event is a draft, or this coupon is being cancelled.',
      wins_may_be_missing:
        'This event issues no coupons since the server was restored from a backup. Ask a developer to run “dibs campaign resume ID --missing-wins N”.',
      unconfirmed: 'This win is not confirmed yet, so it cannot be replaced.',
      stock_limit: 'This event has used all its possible codes. Create a new event.',
      in_use:
        'This coupon has been used, or your shop has expired it, so it cannot be replaced. If neither is true, ask your developers to check the coupon table.',
      row_missing:
        'The shop’s table lacks this coupon. It may have been used, or moved to another member. If neither is true, select the box above.',
      no_such_win: 'This coupon is already cancelled. Reload the page.',
      closed: 'The coupons of this event have expired. Extend their validity first.',
      recalled: 'The coupons of this event were recalled, so none can be granted.',
      codes_missing: 'No imported code is left. Import another one first.',
      draw_pending: 'The draw is about to take place. Try again after it.',
      cancellation_pending: 'The shop’s database has not responded yet. If the coupon is unused, it will be replaced.',
      lost: 'The server has not responded. Press again: only one coupon is issued.',
    },
  },
};

export const grantWords = () => words[document.documentElement.lang];
