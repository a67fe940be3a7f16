// Texts of the day-by-day table, and of the counts that other screens print too.
import { inSentence } from './campaign-texts.js';
import { count } from './html.js';

/** @typedef {(text: string) => string} Phrase */
/** @typedef {(number: number) => string} Counted */

const ko = {
  day: '날짜',
  round: '회차',
  quantity: '수량',
  won: '당첨',
  used: '사용',
  left: '남음',
  state: '상태',
  action: '작업',
  total: '합계',
  unknown: '확인 불가',
  coupons: '쿠폰 현황',
  rowsBy: '나누는 기준',
  allRounds: '전체 기간',
  noMatch: '이 이름의 항목이 없습니다.',
  /** @type {Phrase} */
  by: (name) => `${name}별`,
  /** @type {Phrase} */
  all: (name) => `모든 ${name}`,
  /** @type {Phrase} */
  find: (name) => `${name} 찾기`,
  /** @type {Phrase} */
  today: (date) => `오늘, ${date}`,
  /** @type {(round: number, isDaily: boolean) => string} */
  undated: (round, isDaily) => `${round}${isDaily ? '일차' : '회차'}`,
  /** @type {Phrase} */
  next: (time) => `다음 오픈: ${time}`,
  /** @type {Counted} */
  atMost: (n) => `최대 ${count(n)}`,
  /** @type {Phrase} */
  unitsLeft: (left) => `${left}장 남음`,
  /** @type {(day: string, left: string) => string} */
  leftOn: (day, left) => `${day} ${left}장 남음`,
  /** @type {(day: string, duration?: string) => string} */
  soldOutOn: (day, duration) => (duration ? `${day} ${duration} 만에 소진` : `${day} 소진`),
  /** @type {Phrase} */
  soldOutAt: (time) => `${time} 소진`,
  /** @type {Counted} */
  unclaimed: (n) => `${count(n)}장 미수령`,
  /** @type {Counted} */
  pending: (n) => `${count(n)}장 확정 대기`,
  /** @type {Counted} */
  released: (n) => `${count(n)}장 취소`,
  /** @type {(n: number, isPaid: boolean) => string} */
  lapsed: (n, isPaid) => `${count(n)}장 ${isPaid ? '미결제' : '입장 전 종료'}`,
  /** @param {number} n */
  unissued: (n) => `${count(n)}장 발급 전 종료`,
  noOpening: '오픈 안 함',
  noneLeft: '남은 쿠폰 없음',
  /** @type {Counted} */
  pressed: (n) => `${count(n)}명 참여`,
  wonAgain: '쓰지 않고 만료된 쿠폰은 다시 나가므로, 당첨은 수량보다 많을 수 있습니다. 사용은 수량을 넘지 않습니다.',
  shared: '여러 줄이 같은 수량을 나눠 쓰므로, 남은 수량의 합계는 각 줄을 더한 값보다 적습니다.',
  /** @type {(stock: number, quantity: number) => string} */
  stockDiffers: (stock, quantity) => `총수량은 ${count(stock)}장이고, 그중 ${count(quantity)}장이 배정되어 있습니다.`,
  /** @type {Counted} */
  omitted: (n) => `표에 없는 ${count(n)}개 회차도 합계에 들어 있습니다.`,

  change: '변경',
  /** @type {Phrase} */
  chooseRow: (name) => `수량이 ${name}마다 정해져 있습니다. 바꿀 줄에서 ‘변경’을 눌러 주세요.`,
  question: '수량을 변경하시겠습니까?',
  newQuantity: '새 수량',
  yes: '수량 변경',
  no: '돌아가기',
  done: '수량을 변경했습니다',
  /** @type {Counted} */
  enterQuantity: (n) => `지금은 ${count(n)}장입니다. 이미 나간 쿠폰을 포함한 새 수량을 입력해 주세요.`,
  tooFew: '그만큼 줄일 수 없습니다. 아직 나가지 않은 쿠폰만 뺄 수 있습니다.',
  tooMany: '이 수량은 하위 줄의 수량을 더한 값보다 클 수 없습니다. 표에서 각 줄의 수량을 먼저 늘려 주세요.',
  /** @param {number} sum */
  raiseTotal: (sum) => `전체 수량도 ${count(sum)}장으로 늘리기`,
  ownQuantity: '따로 정한 수량',
  follow: '한도 따르기',
  followQuestion: '다시 한도를 따르게 하시겠습니까?',
  followsLimit: '따로 정한 수량이 없어집니다. 앞으로 한도를 바꾸면 이 줄도 함께 바뀝니다.',
  limitTooLow: '이미 나간 쿠폰이 한도보다 많습니다. 한도를 먼저 늘려 주세요.',
  followed: '다시 한도를 따릅니다',
  shutRound: '모두 0장으로 (휴무)',
  staysShut: '수량이 0장이면 오픈하지 않습니다. 나중에 다시 늘릴 수 있습니다.',
  waitlistFirst: '대기 중인 고객 가운데 조건이 맞는 고객이 순서대로 먼저 받습니다.',
  cannotChange: '이 수량은 더 이상 바꿀 수 없습니다. 화면을 새로고침해 주세요.',
};

/** @type {typeof ko} */
const en = {
  day: 'Day',
  round: 'Round',
  quantity: 'Quantity',
  won: 'Won',
  used: 'Used',
  left: 'Left',
  state: 'Status',
  action: 'Action',
  total: 'Total',
  unknown: 'Unknown',
  coupons: 'Coupons',
  rowsBy: 'Break down by',
  allRounds: 'Whole event',
  noMatch: 'No matches.',
  by: (name) => `By ${inSentence(name)}`,
  all: (name) => `Every ${inSentence(name)}`,
  find: (name) => `Search by ${inSentence(name)}`,
  today: (date) => `Today, ${date}`,
  undated: (round, isDaily) => `${isDaily ? 'Day' : 'Round'} ${round}`,
  next: (time) => `Next: ${time}`,
  atMost: (n) => `at most ${count(n)}`,
  unitsLeft: (left) => `${left} left`,
  leftOn: (day, left) => `${day}: ${left} left`,
  soldOutOn: (day, duration) => (duration ? `${day} sold out in ${duration}` : `${day} sold out`),
  soldOutAt: (time) => `Sold out ${time}`,
  unclaimed: (n) => `${count(n)} not claimed`,
  pending: (n) => `${count(n)} pending`,
  released: (n) => `${count(n)} cancelled`,
  lapsed: (n, isPaid) => `${count(n)} ${isPaid ? 'not paid' : 'not admitted'}`,
  unissued: (n) => `${count(n)} ended before issue`,
  noOpening: 'No opening',
  noneLeft: 'No coupons left',
  pressed: (n) => `${count(n)} took part`,
  wonAgain: 'Coupons that expire unused are given out again, so more than the quantity can be won, but not used.',
  shared: 'The rows share their coupons, so fewer are left in total than the rows add up to.',
  stockDiffers: (stock, quantity) => `The stock is ${count(stock)}, of which the event offers ${count(quantity)}.`,
  omitted: (n) => `The total includes rounds that are not listed (${count(n)}).`,

  change: 'Change',
  chooseRow: (name) => `Each ${inSentence(name)} has its own quantity. Choose the one to change.`,
  question: 'Change the quantity?',
  newQuantity: 'New quantity',
  yes: 'Change quantity',
  no: 'Go back',
  done: 'The quantity was changed',
  enterQuantity: (n) => `It is ${count(n)} now. Enter the new quantity, including the coupons that are already won.`,
  tooFew: 'The quantity cannot go that low. Only unclaimed coupons can be removed.',
  tooMany: 'This quantity cannot exceed the sum of its rows. Raise those in the table first.',
  raiseTotal: (sum) => `Also raise the total to ${count(sum)}`,
  ownQuantity: 'Own quantity',
  follow: 'Follow limit',
  followQuestion: 'Follow the limit again?',
  followsLimit: 'Its own quantity is removed. From now on, it changes with the limit.',
  limitTooLow: 'More coupons are won than the limit allows. Raise the limit first.',
  followed: 'It follows the limit again',
  shutRound: 'Set all to 0 (holiday)',
  staysShut: 'With 0 coupons, it does not open. You can raise it again later.',
  waitlistFirst: 'People on the waitlist come first, if their claims fit.',
  cannotChange: 'This quantity can no longer change. Reload the page.',
};

export const quantityWords = () => (document.documentElement.lang === 'ko' ? ko : en);
