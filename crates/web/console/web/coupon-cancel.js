// The dialog that cancels a coupon with a reason.
import { ask, say } from './actions.js';
import { api } from './api.js';
import { html, Switch } from './html.js';

const words = {
  ko: {
    title: '이 쿠폰을 취소하시겠습니까?',
    yes: '쿠폰 취소',
    done: '쿠폰을 취소했습니다',
    effects: [
      '취소하는 즉시 쓸 수 없게 되며, 되돌릴 수 없습니다.',
      '고객 화면에는 취소된 쿠폰으로 표시됩니다.',
      '이벤트가 아직 진행 중이면 이 수량은 다른 고객이 받을 수 있습니다.',
    ],
    partnerEffects: [
      '제휴사에서는 이 번호를 계속 쓸 수 있으니, 제휴사에 폐기를 요청해 주세요.',
      '고객 화면에는 취소된 쿠폰으로 표시되며, 되돌릴 수 없습니다.',
      '이 수량은 돌아오지 않습니다. 다른 고객에게 주려면 번호와 수량을 추가해 주세요.',
    ],
    refund: (order) => `주문 ${order}에서 결제한 쿠폰입니다. 쇼핑몰 시스템에 환불을 요청합니다.`,
    sagas:
      '이 쿠폰으로 시작한 주문은 끝났더라도 되돌리기를 요청합니다. 이 수량은 바로 다시 판매될 수 있으니, 배송된 상품은 돌아온 뒤에 취소하세요.',
    paid: (order) => `결제 주문 ${order}`,
    erased: '삭제된 고객',
    reason: '취소 사유',
    reasons: { customer_request: '고객 요청', abuse: '부정 참여', mistake: '잘못 발급', other: '기타' },
    refusals: {
      in_use:
        '이미 사용한 쿠폰이라 취소할 수 없습니다. 잘못 사용 처리했다면 사용한 곳(매장이나 온라인 주문)에서 먼저 되돌려야 합니다. 사용한 적이 없다면 개발팀에 쿠폰 테이블 설정을 문의해 주세요.',
      cancellation_pending: '쇼핑몰 데이터베이스에서 사용 여부를 확인하고 있습니다. 사용하지 않았다면 곧 취소됩니다.',
      replaced: '이미 재발급된 쿠폰입니다. 화면을 새로고침한 뒤 새 쿠폰을 취소해 주세요.',
      expired: '이미 기한이 지난 쿠폰이라 취소할 필요가 없습니다.',
      draw_pending: '추첨을 앞두고 있어 지금은 취소할 수 없습니다. 추첨이 끝난 뒤에 다시 시도해 주세요.',
      unknown_coupon: '이 쿠폰을 찾을 수 없습니다. 화면을 새로고침해 주세요.',
      lost: '서버의 응답을 받지 못해 취소되었는지 알 수 없습니다. 한 번 더 눌러 주세요. 두 번 처리되지 않습니다.',
    },
  },
  en: {
    title: 'Cancel this coupon?',
    yes: 'Cancel coupon',
    done: 'The coupon was cancelled',
    effects: [
      'It stops working immediately. This cannot be undone.',
      'The customer sees it as cancelled.',
      'If the event is still running, another customer can get a coupon instead.',
    ],
    partnerEffects: [
      'The code still works at your partner, so ask them to void it.',
      'The customer sees it as cancelled. This cannot be undone.',
      'Nobody else gets this coupon. To give out another one, add a code and raise the quantity.',
    ],
    refund: (order) => `The order ${order} has paid for it. The shop’s system is asked to refund that.`,
    sagas:
      'Your services are asked to undo its order, also a completed one. The unit can be sold again at once, so wait until shipped goods are back.',
    paid: (order) => `Paid by order ${order}`,
    erased: 'Erased user',
    reason: 'Reason',
    reasons: { customer_request: 'Customer’s request', abuse: 'Abuse', mistake: 'Mistake', other: 'Other' },
    refusals: {
      in_use:
        'This coupon has been used, so it cannot be cancelled. To undo a mistake, start at the POS or the online order. If it is unused, ask your developers to check the coupon table.',
      cancellation_pending: 'The shop’s database has not responded yet. If the coupon is unused, it will be cancelled.',
      replaced: 'This coupon has been replaced. Reload the page, and cancel the new one.',
      expired: 'This coupon has expired, so there is nothing to cancel.',
      draw_pending: 'The draw is about to take place. Try again after it.',
      unknown_coupon: 'This coupon cannot be found. Reload the page.',
      lost: 'The server has not responded, so the coupon may still be valid. It is safe to try again.',
    },
  },
};
const own = () => words[document.documentElement.lang];

export const reasonWords = (reason) => own().reasons[reason] ?? own().reasons.other;
export const paidWords = (order) => own().paid(order);

// An erased user has a random alias, which means nothing to people.
export const isErased = (user) => user.startsWith('erased:');
export const userWords = (user) => (user && isErased(user) ? own().erased : user);

/**
 * Returns whether the coupon was cancelled. `id` is that of its campaign, and `order` the one that has paid.
 * @param {{ id: string, user?: string, code: string, order?: string, benefit?: string, isPartners?: boolean }} coupon
 * @param {() => void} [onRefusal] called while the dialog stays open, because the page behind it may be out of date
 */
export async function askToCancel({ id, user, code, order, benefit, isPartners }, onRefusal) {
  const t = own();
  const path = `coupons/${encodeURIComponent(code)}/cancel?${new URLSearchParams({ campaign: id })}`;
  // The cancellation itself explains a rejection.
  const dryRun = await api(`${path}&dry_run=true`, { method: 'POST', body: {} }).catch(() => undefined);
  const effects = [
    ...(isPartners ? t.partnerEffects : t.effects),
    order && t.refund(order),
    dryRun?.trial.sagas && t.sagas,
  ].filter(Boolean);
  const isCancelled = await ask({
    title: t.title,
    yes: t.yes,
    isFinal: true,
    body: html`
      <p class="quote"><b>${[userWords(user), code].filter(Boolean).join(' · ')}</b>${benefit}</p>
      <ul class="effects">${effects.map((effect) => html`<li>${effect}</li>`)}</ul>
      <div class="field">
        <span class="label">${t.reason}</span>
        ${Switch('reason', t.reason, t.reasons, 'customer_request')}
      </div>`,
    send: (fields) => api(path, { method: 'POST', body: { cancel_reason: fields.get('reason') } }),
    explain({ status, name }) {
      onRefusal?.();
      return t.refusals[{ 0: 'lost', 404: 'unknown_coupon' }[status] ?? name];
    },
  });
  if (isCancelled) say(t.done);
  return isCancelled;
}
