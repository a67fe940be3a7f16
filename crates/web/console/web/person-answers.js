// The answers that support sends to customers. Both languages are there, whatever the language of the console.
// The Korean ones are in 해요체, as the customer's page is.
import { textOf } from './campaign-texts.js';
import { count } from './html.js';
import { paceWords } from './pace-words.js';
import { words as ruleWords } from './rules-words.js';
import { spanWords } from './rules.js';
import { clockTime, day, spanText } from './times.js';

const minute = (time) => clockTime(time, 0).slice(0, 5);
export const koTime = (time) => `${day(time, 'ko-KR')} ${minute(time)}`;
export const enTime = (time) => `${minute(time)} on ${day(time, 'en-GB')}`;
// A coupon that ends at midnight works until 23:59 of the day before.
export const lastMoment = ({ valid_until: end }) => Date.parse(end) - (minute(end) === '00:00' ? 1 : 0);

export const koNth = (n) => (n === 1 ? '첫 번째' : `${count(n)}번째`);
export function koRound({ round, roundDay }) {
  if (roundDay) return `${day(roundDay, 'ko-KR')} `;
  return round ? `${round}회차 ` : '';
}
export function enRound({ round, roundDay }) {
  if (roundDay) return ` on ${day(roundDay, 'en-GB')}`;
  return round ? ` in round ${round}` : '';
}
// A rank counts the wins of all stores.
const isOverall = (p) => p.rank > 1 && p.chosen?.length > 0;
const koHow = (p) =>
  p.isDrawn
    ? '추첨으로 '
    : p.isPromoted
      ? '추첨 뒤 대기 순서에 따라 '
      : p.rank
        ? `${isOverall(p) ? '전체 ' : ''}${koNth(p.rank)}로 `
        : '';
const enHow = (p) =>
  p.isDrawn
    ? ' in the draw'
    : p.isPromoted
      ? ' from the waitlist after the draw'
      : p.rank
        ? ` as number ${count(p.rank)}${isOverall(p) ? ' overall' : ''}`
        : '';
// Both include the space between them and the verb.
export const koPlace = (p) => `${koRound(p)}${koHow(p)}`;
export const enPlace = (p) => `${enHow(p)}${enRound(p)}`;

// The facts that somebody else has used, such as a card.
const usedNames = (lang, { used }) =>
  used.map(({ key, name }) => textOf(name, lang) || (ruleWords[lang].keys[key] ?? key));
export const koUsed = (p) => usedNames('ko', p).join('·');
export const enUsed = (p) => usedNames('en', p).join(' and ');

// What a press has chosen, such as a store.
const chosenNames = (lang, { chosen = [] }) => chosen.map(({ key, name }) => textOf(name, lang) || key).join(' · ');
export const koChosen = (p) => chosenNames('ko', p);
export const enChosen = (p) => chosenNames('en', p);
const second = (time) => clockTime(time, 0);

const koCoupon = ({ code }) => (code ? `쿠폰(${code})` : '쿠폰');
const enCoupon = ({ code }) => (code ? `The coupon ${code}` : 'The coupon');
const koPressed = ({ pressedAt: at, number }) =>
  `고객님은 ${day(at, 'ko-KR')} ${clockTime(at)}에 ${number ? `${koNth(number)}로 ` : ''}버튼을 누르셨어요.`;
const enPressed = ({ pressedAt: at, number }) =>
  `We received your request on ${day(at, 'en-GB')} at ${clockTime(at)}${number ? `, and you were number ${count(number)} in line` : ''}.`;
const koWish = (p) => (koChosen(p) ? `${koChosen(p)} 쿠폰` : p.hasChoices ? '고르신 항목' : '쿠폰');
const enWish = (p) => enChosen(p) || `what you ${p.hasChoices ? 'chose' : 'asked for'}`;
// Of presses in the same moment, one that arrived a little earlier can come second.
const isOvertaken = (p) => Date.parse(p.soldOutAt) >= Date.parse(p.pressedAt);
const koCame = ({ pressedAt: at }) => `${day(at, 'ko-KR')} ${second(at)}에 접속하셨을 때는`;
const enCame = ({ pressedAt: at }) => `When you visited on ${day(at, 'en-GB')} at ${second(at)},`;
function koWon(p) {
  const store = koChosen(p) && `${koChosen(p)} `;
  if (p.grant_reason) return `고객님께 ${store}쿠폰을 발급해 드렸어요.`;
  return `고객님은 ${koRound(p)}${store && `${store}쿠폰에 `}${koHow(p)}당첨되셨어요.`;
}
function enWon(p) {
  const store = enChosen(p) && ` for ${enChosen(p)}`;
  if (p.grant_reason) return `We have issued you a coupon${store}.`;
  return `You won${store && ` a coupon${store}`}${enPlace(p)}.`;
}

// A sentence with the date of a sell-out need not name the day again.
const numbered = (p) => (p.roundDay ? {} : p);

// When and where a coupon was used. A use in the shop's table has no place, and may have no time.
export const koUse = (p) => `${p.redeemed_at ? `${koTime(p.redeemed_at)}에 ` : ''}${p.redeemed_by ?? '쇼핑몰'}에서`;
export const enUse = (p) =>
  p.redeemed_at ? `at ${enTime(p.redeemed_at)} (${p.redeemed_by ?? 'in the shop'})` : 'in the shop';

// A request that is unread or dead-lettered can still win.
const isUndecided = (p) => p.lag > 0 || (['all_invalid', 'latest_invalid'].includes(p.state) && !p.soldOutAt);

const KO_SORRY = '아쉽게 놓치셔서 저희도 안타까워요.';
const EN_SORRY = 'We are sorry you missed out.';
const KO_ACCOUNT = '혹시 다른 아이디로 참여하셨다면 그 아이디를 알려 주세요. 다시 확인해 드릴게요.';
const EN_ACCOUNT = 'If you took part with another account, please tell us which one and we will look again.';

// Each answer is a list of sentences.
const answers = {
  ko: {
    redeemed: (p) => [
      koWon(p),
      `쿠폰(${p.code})은 ${koUse(p)} 사용되었어요.`,
      '직접 사용하지 않으셨다면 바로 알려 주세요.',
    ],
    unreadable: (p) => [koWon(p), '쿠폰 사용 여부는 확인한 뒤 다시 안내해 드릴게요.'],
    won: (p) => [
      koWon(p),
      p.code
        ? `쿠폰 번호는 다음과 같아요: ${p.code}.`
        : '쿠폰 번호를 준비하고 있어요. 번호가 나온 뒤에 사용하실 수 있어요.',
      p.valid_until ? `${koTime(lastMoment(p))}까지 사용하실 수 있어요.` : p.code && '지금 바로 사용하실 수 있어요.',
    ],
    with_partner: (p) => [
      koWon(p),
      `쿠폰 번호는 다음과 같아요: ${p.code}.`,
      p.valid_until && `사용 기한은 ${koTime(lastMoment(p))}까지예요.`,
      '사용 여부는 제휴사에서 확인하실 수 있어요.',
    ],
    row_rejected: (p) => [koWon(p), '다만 쿠폰이 아직 쿠폰함에 들어가지 않았어요. 확인한 뒤 다시 안내해 드릴게요.'],
    not_eligible: (p) => [
      koPressed(p),
      `다만 참여 조건${koUsed(p) && `(${koUsed(p)})`}에 맞지 않아 접수되지 않았어요.`,
    ],
    ended: (p) => [
      koWon(p),
      `다만 ${koCoupon(p)}의 사용 기한${p.valid_until ? `(${koTime(lastMoment(p))})` : ''}이 지나 지금은 사용하실 수 없어요.`,
    ],
    useless: (p) => [koWon(p), '다만 선착순으로 사용할 수 있는 수량이 소진되어 지금은 사용하실 수 없어요.'],
    recalled: (p) => [
      koWon(p),
      `다만 ${koCoupon(p)}이 회수되어 사용하실 수 없어요(사유: ${p.recall_reason}).`,
      '불편을 드려 죄송해요.',
    ],
    stopped: (p) => [
      koWon(p),
      `다만 지금은 이 이벤트의 쿠폰 사용이 중지되어 있어요. ${koCoupon(p)}이 취소된 것은 아니에요.`,
      '불편을 드려 죄송해요.',
    ],
    early: (p) => [
      koWon(p),
      `${koCoupon(p)}은 ${koTime(p.valid_from)}부터 사용하실 수 있어요.`,
      p.valid_until && `사용 기한은 ${koTime(lastMoment(p))}까지예요.`,
    ],
    queued: (p) => [
      koWon(p),
      p.pace === 0
        ? '지금은 입장을 잠시 멈췄고, 다시 시작하면 순서대로 안내해 드려요.'
        : `순서대로 입장 중이고, 남은 시간은 ${paceWords('ko').minutes(p.waitMinutes)}이에요.`,
      p.mustPay
        ? `차례가 된 뒤 ${p.paySeconds ? spanWords(p.paySeconds, 'ko') : '제한 시간'} 안에 결제하지 않으면 당첨이 취소되니, 이벤트 페이지를 열어 두세요.`
        : '화면을 닫아도 순서는 그대로예요. 차례가 되면 이벤트 페이지에서 확인해 주세요.',
    ],
    lapsed: (p) => [koWon(p), '다만 쿠폰이 발급되기 전에 기한이 지나 당첨이 취소되었어요.'],
    held: (p) => [koWon(p), `${koTime(p.confirm_by)}까지 결제해 주시면 쿠폰을 받으실 수 있어요.`],
    expired: (p) => [
      koWon(p),
      p.admittedAt && `${koTime(p.admittedAt)}에 입장 차례가 되었어요.`,
      '다만 제한 시간 안에 결제가 확인되지 않아 당첨이 취소되었어요.',
    ],
    cancelled: (p) => [
      koWon(p),
      `이후에 ${koCoupon(p)}이 취소되어 이 쿠폰은 사용하실 수 없어요.`,
      !p.cancel_reason && !p.replaced_by_rank && '직접 취소하지 않으셨다면 알려 주세요. 확인해 드릴게요.',
    ],
    entered: (p) => [
      `${koRound(p)}응모가 접수되었어요.`,
      `추첨은 ${koTime(p.drawAt)} 이후에 진행되고, 결과는 이벤트 페이지에서 보실 수 있어요.`,
    ],
    lost: (p) => [
      `${koRound(p)}추첨에 응모해 주셨지만 아쉽게도 당첨되지 않으셨어요.`,
      p.position && `현재 대기 ${count(p.position)}번이고, 쿠폰이 남으면 순서대로 드려요.`,
    ],
    undrawn: () => ['응모는 접수되었지만, 추첨 전에 이벤트가 종료되었어요. 죄송해요.'],
    after_draw: (p) => [koPressed(p), `${koRound(p)}응모가 마감된 뒤였고, 남은 쿠폰도 없었어요.`, KO_SORRY],
    waiting: (p) => [`고객님은 현재 대기 ${count(p.position)}번이에요. 쿠폰이 남으면 순서대로 드릴게요.`],
    left: (p) => [koPressed(p), '신청은 접수되었지만 쿠폰은 발급되지 않았고, 지금은 대기 중이 아니에요.'],
    late: (p) => [
      koPressed(p),
      `준비한 쿠폰은 그보다 ${spanText(p.late, 'ko')} 앞서 모두 나갔어요.`,
      '선착순으로 마감됐어요.',
      KO_SORRY,
    ],
    sold_out: (p) => [koPressed(p), '쿠폰은 선착순으로 나갔고, 고객님 차례에는 남은 쿠폰이 없었어요.', KO_SORRY],
    none_left: (p) => [
      koPressed(p),
      p.soldOutAt
        ? `${koRound(numbered(p))}${koWish(p)}은 ${day(p.soldOutAt, 'ko-KR')} ${clockTime(p.soldOutAt)}에 모두 나갔어요.`
        : `그때는 ${koRound(numbered(p))}${koWish(p)}이 ${p.hasQuantity ? '신청하신 수량만큼 ' : ''}남아 있지 않았어요.`,
      isOvertaken(p) && '쿠폰은 접수가 완료된 순서대로 나가요.',
      KO_SORRY,
    ],
    part_ended: (p) => [
      koPressed(p),
      `그때는 ${koRound(numbered(p))}${koWish(p)} 신청이 종료된 뒤였어요.`,
      '불편을 드려 죄송해요.',
    ],
    withheld: (p) => [koPressed(p), '그때는 발급할 수 있는 쿠폰이 없었어요.'],
    restored: () => ['지금 남아 있는 기록으로는 당첨 여부를 확인할 수 없어요.'],
    limit_reached: (p) => [koPressed(p), '한 분이 받을 수 있는 한도를 넘어 쿠폰이 발급되지 않았어요.'],
    used_by_other: (p) => [
      koPressed(p),
      `다른 아이디가 같은 ${koUsed(p)} 정보로 먼저 참여해 한도를 넘었고, 그래서 접수되지 않았어요.`,
      KO_ACCOUNT,
    ],
    token_expired: (p) => [`${koCame(p)} 로그인이 만료되어 요청이 접수되지 않았어요.`],
    link_ended: (p) => [`${koCame(p)} 이벤트와 쿠폰의 기간이 끝나 링크가 열리지 않았어요.`],
    link_withdrawn: (p) => [`${koCame(p)} 저희가 링크를 폐기한 뒤라 열리지 않았어요.`],
    not_open: (p) => [koPressed(p), '이벤트가 열리기 전이었고, 열린 뒤에 누르신 기록은 찾지 못했어요.'],
    outside_times: (p) => [koPressed(p), '그때는 해당 쿠폰의 신청 기간이 아니었어요.'],
    between: (p) => [koPressed(p), '그때는 신청 시간이 아니었어요.'],
    paused: (p) => [
      koPressed(p),
      '그때는 이벤트가 잠시 중단되어 있었어요. 불편을 드려 죄송해요.',
      p.reopensAt && `${koTime(p.reopensAt)}에 다시 열려요.`,
    ],
    closed: (p) => [koPressed(p), '그때는 이벤트가 이미 종료된 뒤였어요.'],
    other: (p) => [koPressed(p), '다만 이 이벤트에서 받으신 쿠폰은 확인되지 않아요.'],
    upcoming: (p) => [`이벤트는 ${koTime(p.since)}에 열려요. 그때 참여해 주세요.`],
    never: () => [
      '이 이벤트에 접수된 요청을 모두 확인했지만, 고객님의 아이디로 버튼을 누른 기록은 없었어요.',
      KO_ACCOUNT,
    ],
    not_accepted: () => [
      '고객님의 아이디로 접수된 기록은 없었어요. 참여 조건에 맞지 않으면 접수되지 않아요.',
      KO_ACCOUNT,
    ],
    by_topic: (p) => [
      isUndecided(p)
        ? '아직 처리 중인 요청이 있어 결과를 확인할 수 없어요.'
        : '고객님의 아이디로 당첨된 기록은 없었어요.',
      p.soldOutAt && `준비한 쿠폰은 ${koTime(p.soldOutAt)}에 모두 나갔어요.`,
      KO_ACCOUNT,
    ],
    none: () => ['고객님의 아이디로 당첨된 기록은 없었어요.', KO_ACCOUNT],
  },
  en: {
    redeemed: (p) => [
      enWon(p),
      `Your coupon ${p.code} was used ${enUse(p)}.`,
      'If this was not you, please tell us right away.',
    ],
    unreadable: (p) => [enWon(p), 'We will check whether your coupon was used, and get back to you.'],
    won: (p) => [
      enWon(p),
      p.code ? `Your code is ${p.code}.` : 'We are preparing its code, which you need to use it.',
      p.valid_until ? `You can use it until ${enTime(lastMoment(p))}.` : p.code && 'You can use it now.',
    ],
    with_partner: (p) => [
      enWon(p),
      `Your code is ${p.code}.`,
      p.valid_until && `It is valid until ${enTime(lastMoment(p))}.`,
      'Our partner can tell you whether it has been used.',
    ],
    row_rejected: (p) => [
      enWon(p),
      'Your coupon has not reached your account yet. We will check, and get back to you.',
    ],
    not_eligible: (p) => [enPressed(p), `You did not meet a condition of this event${enUsed(p) && ` (${enUsed(p)})`}.`],
    ended: (p) => [
      enWon(p),
      `${enCoupon(p)} expired${p.valid_until ? ` at ${enTime(lastMoment(p))}` : ''}, and can no longer be used.`,
    ],
    useless: (p) => [enWon(p), 'Only a limited number of coupons could be used, and that number has been reached.'],
    recalled: (p) => [
      enWon(p),
      `${enCoupon(p)} was recalled, and can no longer be used (reason: ${p.recall_reason}).`,
      'We are sorry for the inconvenience.',
    ],
    stopped: (p) => [
      enWon(p),
      `Coupons from this event cannot be used at the moment. ${enCoupon(p)} has not been cancelled.`,
      'We are sorry for the inconvenience.',
    ],
    early: (p) => [
      enWon(p),
      `${enCoupon(p)} can be used from ${enTime(p.valid_from)}.`,
      p.valid_until && `It is valid until ${enTime(lastMoment(p))}.`,
    ],
    queued: (p) => [
      enWon(p),
      p.pace === 0
        ? 'We have paused the queue for a moment.'
        : `Winners are admitted in order, and your estimated wait is ${paceWords('en').minutes(p.waitMinutes)}.`,
      p.mustPay
        ? `Please keep the page open. Once it is your turn, you have ${p.paySeconds ? spanWords(p.paySeconds, 'en') : 'a limited time'} to pay, or your win expires.`
        : 'You keep your place if you close the page. Please come back when it is your turn.',
    ],
    lapsed: (p) => [enWon(p), 'Unfortunately, your win expired before a coupon was issued.'],
    held: (p) => [enWon(p), `A coupon is reserved for you. Please pay by ${enTime(p.confirm_by)}.`],
    expired: (p) => [
      enWon(p),
      p.admittedAt && `Your turn came at ${enTime(p.admittedAt)}.`,
      'We did not receive payment confirmation in time, so your reservation has expired.',
    ],
    cancelled: (p) => [
      enWon(p),
      `${enCoupon(p)} has since been cancelled and can no longer be used.`,
      !p.cancel_reason && !p.replaced_by_rank && 'If this was not you, please tell us and we will look into it.',
    ],
    entered: (p) => [
      `You have entered the draw${enRound(p)}.`,
      `It takes place after ${enTime(p.drawAt)}, and the event page will show your result.`,
    ],
    lost: (p) => [
      `You took part in the draw${enRound(p)}, but unfortunately did not win.`,
      p.position && `You are number ${count(p.position)} on the waitlist.`,
    ],
    undrawn: () => ['We received your entry, but the event was closed before the draw. We are sorry.'],
    after_draw: (p) => [enPressed(p), `Entries${enRound(p)} had closed by then, and no coupons were left.`, EN_SORRY],
    waiting: (p) => [
      `You are number ${count(p.position)} on the waitlist. If coupons become available, we will give them out in that order.`,
    ],
    left: (p) => [
      enPressed(p),
      'You joined the waitlist but did not receive a coupon, and you are no longer on the list.',
    ],
    late: (p) => [
      enPressed(p),
      `The last coupon had been claimed ${spanText(p.late, 'en')} earlier.`,
      'Coupons went out first come, first served.',
      EN_SORRY,
    ],
    sold_out: (p) => [
      enPressed(p),
      'Coupons were issued in the order we recorded the requests, and they ran out before we reached yours.',
      EN_SORRY,
    ],
    none_left: (p) => [
      enPressed(p),
      p.soldOutAt
        ? `The last coupon for ${enWish(p)}${enRound(numbered(p))} was claimed on ${day(p.soldOutAt, 'en-GB')} at ${clockTime(p.soldOutAt)}.`
        : `There were not enough coupons left for ${enWish(p)}${enRound(numbered(p))}.`,
      isOvertaken(p) && 'Coupons are issued in the order we record the requests.',
      EN_SORRY,
    ],
    part_ended: (p) => [
      enPressed(p),
      `We had ended claims for ${enWish(p)}${enRound(numbered(p))} by then.`,
      'We are sorry for the inconvenience.',
    ],
    withheld: (p) => [enPressed(p), 'No coupon could be issued at that time.'],
    restored: () => ['Our records do not show whether you won.'],
    limit_reached: (p) => [enPressed(p), 'It was over the per-person limit, so no coupon was issued.'],
    used_by_other: (p) => [
      enPressed(p),
      `Another account had taken part with the same ${enUsed(p)}, so your request was over the limit.`,
      EN_ACCOUNT,
    ],
    token_expired: (p) => [`${enCame(p)} your session had expired, so we could not accept your request.`],
    link_ended: (p) => [`${enCame(p)} the event had ended and its coupons had expired, so your link no longer worked.`],
    link_withdrawn: (p) => [`${enCame(p)} we had withdrawn your link, so it no longer worked.`],
    not_open: (p) => [enPressed(p), 'The event had not opened yet, and we have no record of a later request.'],
    outside_times: (p) => [enPressed(p), 'That coupon was not available to you at that time.'],
    between: (p) => [enPressed(p), 'Claims were not open at that time.'],
    paused: (p) => [
      enPressed(p),
      'The event was paused at that time. We are sorry for the inconvenience.',
      p.reopensAt && `It reopens at ${enTime(p.reopensAt)}.`,
    ],
    closed: (p) => [enPressed(p), 'The event had ended by then.'],
    other: (p) => [enPressed(p), 'We could not find a coupon for you in this event.'],
    upcoming: (p) => [`The event opens at ${enTime(p.since)}. We hope to see you then.`],
    never: () => ['We checked every request that this event accepted, and found none from your account.', EN_ACCOUNT],
    not_accepted: () => [
      'We have no request from your account. This event only accepts requests from eligible customers.',
      EN_ACCOUNT,
    ],
    by_topic: (p) => [
      isUndecided(p) ? 'We are still processing requests.' : 'We did not find your account among the winners.',
      p.soldOutAt && `The last coupon was claimed at ${enTime(p.soldOutAt)}.`,
      EN_ACCOUNT,
    ],
    none: () => ['We did not find your account among the winners.', EN_ACCOUNT],
  },
};

// The sentences around an answer.
const frames = {
  ko: {
    greeting: (event) => `안녕하세요, 고객님. ‘${event}’ 기록을 확인했어요.`,
    restored:
      '시스템을 복구하면서 일부 당첨 기록이 빠졌을 수 있어요. 당첨 안내를 받으셨다면 그 화면이나 쿠폰 번호를 보내 주세요.',
    soldOut: (p) =>
      `${koRound(numbered(p)) || '준비한 '}쿠폰은 ${day(p.soldOutAt, 'ko-KR')} ${second(p.soldOutAt)}에 모두 나갔어요.`,
    ended: (names, more) => `${names}${more ? ' 등의' : ''} 쿠폰은 신청이 종료되었어요.`,
    opens: (at) => `다음 신청은 ${koTime(at)}에 열려요.`,
    unusedLink: '고객님의 개인 링크로 받으신 쿠폰은 없어요.',
    resend: '메시지를 받지 못하셨거나 지우셨다면 링크를 다시 보내 드릴게요. 링크를 열고 버튼을 눌러 참여해 주세요.',
    remaining: (n) => `이 이벤트에서 받으신 다른 쿠폰 ${count(n)}장은 그대로 유효해요.`,
    usable: (list) => `지금 사용하실 수 있는 다른 쿠폰도 있어요: ${list}.`,
  },
  en: {
    greeting: (event) => `Hello. We have checked our records for “${event}”.`,
    restored:
      'We restored our system, and some wins may be missing. If you were told that you won, please send us a screenshot.',
    soldOut: (p) =>
      `Coupons${enRound(numbered(p))} sold out on ${day(p.soldOutAt, 'en-GB')} at ${second(p.soldOutAt)}.`,
    ended: (names, more) => `Claims have ended for ${names}${more ? ' and others' : ''}.`,
    opens: (at) => `Claims open again at ${enTime(at)}.`,
    unusedLink: 'No coupon has been claimed with your personal link.',
    resend:
      'If you cannot find our message, we will send you the link again. Open it and press the button to take part.',
    remaining: (n) => `You still have ${n > 1 ? `${count(n)} valid coupons` : 'a valid coupon'} from this event.`,
    usable: (list) => `Other coupons that you can use now: ${list}.`,
  },
};

// A link holder has no other account, but may have lost the message.
const linkAnswer = (lang, { state, all_taken: isGone }) => [
  frames[lang].unusedLink,
  state !== 'closed' && !isGone && frames[lang].resend,
];

// The most ended stores that a reply names.
const NAMED_STORES = 3;

function newsAnswer(lang, news) {
  const t = frames[lang];
  const { soldOutAt, opensAt, ended = [] } = news;
  const names = chosenNames(lang, { chosen: ended.slice(0, NAMED_STORES) });
  return [
    soldOutAt && t.soldOut(news),
    names && t.ended(names, ended.length > NAMED_STORES),
    opensAt && t.opens(opensAt),
  ];
}

// `usable` names the customer's other coupons. `mayBeLost` says that a restore may have lost a win.
// `refusal` is that of a login or a link, beside another verdict. `remaining` counts the valid coupons beside a void one.
export function answerOf(lang, event, answer) {
  const { verdict, facts, usable, remaining, mayBeLost, refusal, news, link, campaign } = answer;
  const hasUnusedLink = link?.exists && ['never', 'none'].includes(verdict);
  const sentences = hasUnusedLink ? linkAnswer(lang, campaign) : answers[lang][verdict](facts);
  // The question about another account comes after all facts.
  const isQuestion = (sentence) => [KO_ACCOUNT, EN_ACCOUNT].includes(sentence);
  return [
    frames[lang].greeting(event),
    ...sentences.filter((sentence) => !isQuestion(sentence)),
    ...(refusal ? answers[lang][refusal.verdict](refusal) : []),
    ...newsAnswer(lang, news),
    sentences.find(isQuestion),
    mayBeLost && frames[lang].restored,
    remaining > 0 && frames[lang].remaining(remaining),
    usable.length > 0 && frames[lang].usable(usable.join(', ')),
  ]
    .filter(Boolean)
    .join(' ');
}
