// Texts of the brakes of an event.
/** @import { Campaign } from './api-types.js' */
import { count } from './html.js';

/** What a dry run has counted, and the name of the part. @typedef {{ units: number, people: number, notFound: number, refunds: number, sagas: number, isCounted: boolean, name: string }} Facts */
/** @typedef {{ title: string, yes: string, done: string, effects: (campaign: Campaign, facts: Facts) => unknown[] }} Question */
/** @typedef {(text: string) => string} Phrase */
/**
 * @typedef {Record<'temporary' | 'final' | 'pause' | 'close' | 'no' | 'some' | 'or' | 'reason' | 'reasonHint' | 'all'
 *   | 'recalled' | 'stopped', string>
 *   & Record<'pauseOne' | 'closeOne' | 'because' | 'noEffect', Phrase>
 *   & Record<'pending' | 'notFound', (n: number) => string>
 *   & { refusals: Record<string, string> }
 *   & { controls: Record<string, string[]>, parts: Record<string, Phrase>, brakes: Record<string, Question> }} Words
 */

/** @param {number} n */
const koNotFound = (n) =>
  `쇼핑몰 테이블에서 회수하지 못하는 쿠폰이 ${count(n)}장 있습니다. 아직 쓸 수 있을지도 모르니 개발팀에 확인을 요청해 주세요.`;
/** @param {number} n */
const enNotFound = (n) =>
  `Coupons that cannot be recalled in the shop’s table: ${count(n)}. They may still be usable. Ask your developers.`;

/** The Korean for each `detail` of `no_effect`. @type {[RegExp, string][]} */
const KO_DETAILS = [
  [/^the whole round.*/, '회차나 매장 전체가 일시정지 중입니다. 그쪽을 먼저 다시 열어 주세요.'],
  [/^people have entered the draw.*/, '이미 응모가 시작된 회차입니다. 이벤트 전체를 일시정지해 주세요.'],
  [
    /^a campaign can have (\d+) stopped.*/,
    '최대 $1곳까지 멈출 수 있습니다. 일부를 다시 열거나 이벤트를 종료해 주세요.',
  ],
  [/.*are recalled already.*/, '이미 쿠폰을 회수한 이벤트입니다. 새 이벤트를 만들어 주세요.'],
  [/^the campaign has changed.*/, '그사이 이벤트가 바뀌었습니다. 화면을 새로고침해 확인한 뒤 다시 시도해 주세요.'],
  [
    /^a recall would cancel no coupon.*/,
    '쇼핑몰 쿠폰 테이블에 사용이나 취소를 표시할 컬럼이 없어 회수할 수 없습니다. 개발자에게 사용 컬럼(redeemed_at)을 확인하고 cancelled, cancelled_at, checkout_reads_expiry 중 하나를 설정해 달라고 요청해 주세요. 그때까지는 이벤트를 종료해 주세요.',
  ],
  [
    /^your checkout.*/,
    '쇼핑몰이 자체 테이블에서 쿠폰을 사용 처리하고 있습니다. 쇼핑몰에서 사용을 막거나 쿠폰을 회수해 주세요.',
  ],
];

/** @type {Words} */
const ko = {
  temporary: '잠시 멈추기',
  final: '되돌릴 수 없는 조치',
  pause: '일시정지',
  close: '이벤트 종료',
  controls: {
    pause: ['모든 신청 멈추기', '다시 열 때까지 신청을 받지 않습니다.'],
    pause_part: ['일부 신청만 멈추기', '고른 대상만 멈추고, 나머지는 그대로 진행합니다.'],
    pace: ['쇼핑몰 부하 줄이기', '라이브 화면에서 당첨자의 입장을 늦추거나 멈춥니다.'],
    stop: ['받은 쿠폰 막기', '재개할 때까지 받은 쿠폰을 쓸 수 없습니다.'],
    close: ['모든 신청 끝내기', '더는 신청을 받지 않습니다. 받은 쿠폰은 그대로입니다.'],
    close_part: ['일부 신청만 끝내기', '고른 대상만 끝냅니다. 받은 쿠폰은 그대로입니다.'],
    recall: ['받은 쿠폰 취소하기', '사용하지 않은 쿠폰을 모두 취소하고 종료합니다.'],
  },
  no: '돌아가기',
  some: '일부',
  or: '·',
  pauseOne: (name) => `${name} 일시정지`,
  closeOne: (name) => `${name} 종료`,
  reason: '회수 사유',
  reasonHint: '고객 화면과 계산대에 그대로 표시됩니다. 나중에 바꿀 수 없습니다.',
  all: '전체',
  recalled: '사용하지 않은 쿠폰을 회수했습니다',
  because: (reason) => `사유: ${reason}`,
  pending: (n) =>
    n ? `확인할 당첨 내역이 ${count(n)}건 남았습니다. 계산대에서는 이미 거절합니다.` : '취소 처리를 모두 마쳤습니다.',
  notFound: koNotFound,
  stopped: '쿠폰 사용 중지 중',
  parts: { paused: (name) => `${name} 일시정지 중`, closed: (name) => `${name} 종료됨` },
  brakes: {
    stop_redemptions: {
      title: '쿠폰 사용을 중지하시겠습니까?',
      yes: '쿠폰 사용 중지',
      done: '쿠폰 사용을 중지했습니다',
      effects: (c, { units, people }) => [
        `고객 ${count(people)}명의 쿠폰 ${count(units)}건을 재개할 때까지 쓸 수 없습니다.`,
        '쿠폰은 취소되지 않습니다. 사용 기한은 늘어나지 않습니다.',
        !['closed', 'paused'].includes(c.state) &&
          !c.reopens_at &&
          '신청은 막지 않습니다. 발급도 멈추려면 이벤트를 일시정지해 주세요.',
      ],
    },
    resume_redemptions: {
      title: '쿠폰 사용을 재개하시겠습니까?',
      yes: '쿠폰 사용 재개',
      done: '쿠폰 사용을 재개했습니다',
      effects: (_, { units, people }) => [`고객 ${count(people)}명의 쿠폰 ${count(units)}건을 다시 쓸 수 있습니다.`],
    },
    recall: {
      title: '사용하지 않은 쿠폰을 모두 회수하시겠습니까?',
      yes: '쿠폰 회수',
      done: '쿠폰을 회수했습니다',
      effects: (c, { units, people, notFound, refunds, sagas, isCounted }) => [
        isCounted
          ? `사용하지 않은 당첨 ${count(units)}건을 취소합니다. 고객 ${count(people)}명이 쿠폰이나 대기 순서를 잃습니다.`
          : '사용하지 않은 당첨을 모두 취소합니다. 쇼핑몰 테이블을 읽지 못해 건수는 알 수 없습니다.',
        notFound > 0 && koNotFound(notFound),
        sagas > 0 && `주문 ${count(sagas)}건의 되돌리기를 요청합니다. 처리가 끝난 주문도 포함됩니다.`,
        '계산대에서는 즉시 거절합니다. 이미 사용한 쿠폰은 그대로입니다.',
        refunds > 0 && `결제한 쿠폰 ${count(refunds)}장도 취소하고, 쇼핑몰 시스템에 환불을 요청합니다.`,
        !isCounted && Boolean(c.hold_seconds) && '결제한 쿠폰도 취소하고, 쇼핑몰 시스템에 환불을 요청합니다.',
        c.state === 'closed' ? '되돌릴 수 없습니다.' : '이벤트도 함께 종료되며, 되돌릴 수 없습니다.',
      ],
    },
    pause_part: {
      title: '일부만 일시정지하시겠습니까?',
      yes: '일시정지',
      done: '일시정지했습니다',
      effects: (_, { name, people }) => [
        `다시 열 때까지 ${name} 신청을 받지 않습니다. 나머지는 그대로 진행합니다.`,
        people ? `대기 중인 고객 ${count(people)}명은 순서를 유지한 채 기다립니다.` : '대기 중인 고객은 없습니다.',
        '이미 받은 쿠폰에는 영향이 없습니다.',
      ],
    },
    resume_part: {
      title: '다시 여시겠습니까?',
      yes: '다시 열기',
      done: '다시 열었습니다',
      effects: (_, { name, people }) => [
        `${name} 일시정지를 해제합니다.`,
        people ? `대기 중인 고객 ${count(people)}명이 순서대로 먼저 받습니다.` : '대기 중인 고객은 없습니다.',
      ],
    },
    close_part: {
      title: '일부만 종료하시겠습니까?',
      yes: '종료',
      done: '종료했습니다',
      effects: (_, { name, people }) => [
        `${name} 신청을 더는 받지 않습니다. 다시 열 수 없습니다.`,
        people ? `대기 중인 고객 ${count(people)}명은 쿠폰을 받지 못합니다.` : '대기 중인 고객은 없습니다.',
        '이미 받은 쿠폰에는 영향이 없습니다.',
      ],
    },
  },
  noEffect(detail) {
    const known = KO_DETAILS.find(([pattern]) => pattern.test(detail));
    return known ? detail.replace(...known) : `지금은 실행해도 효과가 없습니다: ${detail}`;
  },
  refusals: {
    no_part: '날짜나 회차를 골라 주세요.',
    recall_reason: '사유를 한 줄로, 160자 이내로 입력해 주세요.',
    per: '이 대상에는 적용할 수 없습니다. 이미 끝난 회차가 아닌지 확인해 주세요.',
    closed: '이벤트나 고른 대상이 이미 종료되었습니다.',
    draw_pending: '추첨을 앞두고 있어 지금은 바꿀 수 없습니다. 추첨이 끝난 뒤에 다시 시도해 주세요.',
    idempotency_key_reused: '앞서 누른 요청이 이미 처리되었습니다. 창을 닫고 새로고침해 확인해 주세요.',
    lost: '서버의 응답을 받지 못해 처리되었는지 알 수 없습니다. 한 번 더 눌러 주세요. 두 번 처리되지 않습니다.',
  },
};

/** @type {Words} */
const en = {
  temporary: 'Stop for a while',
  final: 'Cannot be undone',
  pause: 'Pause',
  close: 'End event',
  controls: {
    pause: ['All claims', 'Nobody can claim until you resume.'],
    pause_part: ['Some claims', 'Only what you choose is paused. The rest goes on.'],
    pace: ['Traffic to your shop', 'Slow or hold the winners on the Live page.'],
    stop: ['Issued coupons', 'Nobody can use a coupon until you resume.'],
    close: ['All claims', 'Claims end. Customers keep their coupons.'],
    close_part: ['Some claims', 'Only what you choose ends. Customers keep their coupons.'],
    recall: ['Issued coupons', 'Cancels all unused coupons, and ends the event.'],
  },
  no: 'Go back',
  some: 'part',
  or: ' or ',
  pauseOne: (name) => `Pause one ${name}`,
  closeOne: (name) => `End one ${name}`,
  reason: 'Reason',
  reasonHint: 'Customers and POS terminals see this text. You cannot change it later.',
  all: 'All',
  recalled: 'The unused coupons are recalled',
  because: (reason) => `Reason: ${reason}`,
  pending: (n) =>
    n ? `Wins still to check: ${count(n)}. POS terminals reject them already.` : 'All of them are cancelled.',
  notFound: enNotFound,
  stopped: 'Redemptions are stopped',
  parts: { paused: (name) => `Paused: ${name}`, closed: (name) => `Ended: ${name}` },
  brakes: {
    stop_redemptions: {
      title: 'Stop redemptions?',
      yes: 'Stop redemptions',
      done: 'Redemptions are stopped',
      effects: (c, { units, people }) => [
        `Unused coupons (${count(units)}) are rejected until you resume. People affected: ${count(people)}.`,
        'No coupon is cancelled, and none gets a later expiry.',
        !['closed', 'paused'].includes(c.state) &&
          !c.reopens_at &&
          'This does not stop claims. To stop them too, pause the event.',
      ],
    },
    resume_redemptions: {
      title: 'Resume redemptions?',
      yes: 'Resume redemptions',
      done: 'Redemptions are resumed',
      effects: (_, { units, people }) => [
        `Unused coupons (${count(units)}) work again. People affected: ${count(people)}.`,
      ],
    },
    recall: {
      title: 'Recall all unused coupons?',
      yes: 'Recall coupons',
      done: 'The coupons are recalled',
      effects: (c, { units, people, notFound, refunds, sagas, isCounted }) => [
        isCounted
          ? `Unused wins (${count(units)}) are cancelled. People who lose a coupon or a place: ${count(people)}.`
          : 'All unused wins are cancelled. Their number is unknown, because the shop’s table has not been read.',
        notFound > 0 && enNotFound(notFound),
        sagas > 0 && `Your services are asked to undo orders (${count(sagas)}), also completed ones.`,
        'POS terminals reject them at once. Used coupons stay as they are.',
        refunds > 0 && `Paid coupons (${count(refunds)}) are cancelled too. The shop’s system is asked to refund them.`,
        !isCounted &&
          Boolean(c.hold_seconds) &&
          'Paid coupons are cancelled too. The shop’s system is asked to refund them.',
        c.state === 'closed' ? 'This cannot be undone.' : 'The event ends too. This cannot be undone.',
      ],
    },
    pause_part: {
      title: 'Pause a part of this event?',
      yes: 'Pause',
      done: 'Paused',
      effects: (_, { name, people }) => [
        `Claims for ${name} are refused until you resume. The rest goes on.`,
        people ? `People on its waitlist (${count(people)}) keep their places.` : 'Nobody is on its waitlist.',
        'Coupons that customers have are not affected.',
      ],
    },
    resume_part: {
      title: 'Resume this part?',
      yes: 'Resume',
      done: 'Resumed',
      effects: (_, { name, people }) => [
        `The pause of ${name} ends.`,
        people ? `People on its waitlist (${count(people)}) come first.` : 'Nobody is on its waitlist.',
      ],
    },
    close_part: {
      title: 'End a part of this event?',
      yes: 'End it',
      done: 'The part has ended',
      effects: (_, { name, people }) => [
        `Nobody can claim for ${name} any more. It cannot be opened again.`,
        people ? `People on its waitlist (${count(people)}) get nothing.` : 'Nobody is on its waitlist.',
        'Coupons that customers have are not affected.',
      ],
    },
  },
  noEffect: (detail) => `This would have no effect: ${detail}.`,
  refusals: {
    no_part: 'Choose a day or a round.',
    recall_reason: 'Write the reason in one line of up to 160 characters.',
    per: 'This part cannot change. Check that the round has not ended.',
    closed: 'The event, or this part of it, has ended already.',
    draw_pending: 'The draw is about to take place. Try again after it.',
    idempotency_key_reused: 'Your earlier request has worked. Go back, and reload.',
    lost: 'The server has not responded, so this may not be done. Press again: it counts only once.',
  },
};

/** @type {Record<string, Words>} */
export const words = { ko, en };
