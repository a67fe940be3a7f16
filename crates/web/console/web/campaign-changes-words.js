// The words that describe a change of an event.
import { inSentence } from './campaign-texts.js';

/** The Korean and the English name of each field. @typedef {Record<string, [string, string]>} Names */

/** @type {Names} */
export const SETTINGS = {
  title: ['이벤트 이름', 'Event name'],
  stock: ['총수량', 'Total coupons'],
  draft: ['임시 저장', 'Draft'],
  note: ['메모', 'Note'],
  labels: ['라벨', 'Labels'],
  zone: ['기준 시간대', 'Time zone'],
  opens_at: ['오픈 시각', 'Opening time'],
  closes_at: ['종료 시각', 'Closing time'],
  reopens_at: ['다시 열 시각', 'Reopening time'],
  rounds: ['회차', 'Rounds'],
  choices: ['고를 항목', 'Choices'],
  choice_times: ['항목별 일정', 'Times per option'],
  store_choice: ['사용 매장을 정하는 항목', 'Choice that names the store'],
  customers_claim: ['이벤트 페이지에서 직접 신청', 'Customers claim on the event page'],
  limits: ['한도', 'Limits'],
  per_user_limit: ['1인 한도', 'Limit per person'],
  max_quantity: ['한 번에 받는 최대 수량', 'Coupons per claim'],
  require: ['참여 조건', 'Eligibility'],
  waitlist: ['최대 대기 인원', 'Waitlist size'],
  pace_per_minute: ['입장 속도', 'Pace'],
  draw_seconds: ['응모 시간', 'Entry period'],
  draw_beacon: ['추첨 서버', 'Draw beacon'],
  hold_seconds: ['결제 제한 시간', 'Time to pay'],
  hold_until: ['결제 마감 시각', 'Payment deadline'],
  hold_for_round: ['회차가 끝나면 결제도 마감', 'Payment closes with the round'],
  offer_seconds: ['대기 당첨자의 결제 제한 시간', 'Time to pay for waitlist winners'],
  service_confirms: ['결제 서버만 확정 가능', 'Only your server confirms payments'],
  service_cancels: ['고객의 직접 취소 막기', 'Block cancellation by customers'],
  cancel_until: ['취소 마감 시각', 'Cancellation deadline'],
  claim_again_after_cancel: ['취소 후 다시 받기', 'Claim again after cancelling'],
  valid_from: ['사용 시작 시각', 'Valid from'],
  valid_until: ['사용 마감 시각', 'Valid until'],
  valid_days: ['사용 일수', 'Valid for'],
  valid_zone: ['자정 만료 기준 시간대', 'Time zone for expiry at midnight'],
  valid_for_round: ['회차가 끝나면 쿠폰 만료', 'Coupons expire with the round'],
  max_redemptions: ['사용 한도', 'Redemption limit'],
  unused_coupons: ['쓰지 않고 만료된 쿠폰', 'Coupons that expire unused'],
  remind_days: ['만료 전 알림', 'Reminder before expiry'],
  code_pattern: ['쿠폰 번호 형식', 'Code format'],
  imported_codes: ['제휴사 번호 사용', 'Partner codes'],
  data: ['연동 데이터', 'Custom data'],
  intake_topic: ['Kafka 토픽', 'Kafka topic'],
  intake_format: ['Kafka 레코드 형식', 'Kafka record format'],
  intake_user_field: ['Kafka 고객 ID 필드', 'Kafka user ID field'],
  intake_filter: ['Kafka 레코드 필터', 'Kafka record filter'],
  intake_from_start: ['Kafka 토픽을 처음부터 읽기', 'Read the Kafka topic from the start'],
};

/** @type {Names} */
export const ROUND_FIELDS = {
  count: ['회차 수', 'Number of rounds'],
  every_seconds: ['오픈 간격', 'Time between openings'],
  open_seconds: ['회차마다 여는 시간', 'Round length'],
  midnight_zone: ['회차의 자정 종료 기준 시간대', 'Time zone for closing at midnight'],
  periods: ['한도를 세는 기간(회차)', 'Limit periods, in rounds'],
};

/** The same for an event with one round a day. @type {Names} */
export const DAY_FIELDS = {
  ...ROUND_FIELDS,
  count: ['진행 일수', 'Number of days'],
  open_seconds: ['하루에 여는 시간', 'Time open each day'],
  midnight_zone: ['자정 종료 기준 시간대', 'Time zone for closing at midnight'],
  periods: ['한도를 세는 기간(일)', 'Limit periods, in days'],
};

/** @type {Names} */
export const PAGE_FIELDS = {
  benefit: ['혜택', 'Offer'],
  title: ['고객에게 보이는 제목', 'Page title'],
  description: ['메신저에 보이는 설명', 'Link preview text'],
  generated_description: ['자동 작성한 메신저 설명', 'Generated link preview text'],
  conditions: ['사용 조건', 'Terms of use'],
  steps: ['사용 방법', 'How to use the coupon'],
  names: ['표시 이름', 'Display name'],
  picture: ['대표 이미지', 'Picture'],
  logo: ['로고', 'Logo'],
  color: ['브랜드 색', 'Brand colour'],
  language: ['페이지 언어', 'Page language'],
  shop: ['쇼핑몰 이름', 'Shop name'],
  link: ['쇼핑몰 주소', 'Shop URL'],
  sign_in_page: ['로그인 페이지 주소', 'Sign-in page URL'],
  pay: ['결제 페이지 주소', 'Payment page URL'],
  url: ['이벤트 페이지 주소', 'Event page URL'],
};

/**
 * @typedef {Record<'none' | 'unlimited' | 'on' | 'off' | 'others' | 'through' | 'tooLarge' | 'sumOfRows' | 'oldImage' | 'newImage', string>
 *   & Record<'added' | 'removed' | 'order' | 'opensOn' | 'periodsBegin' | 'limit' | 'from' | 'only' | 'between', (...parts: string[]) => string>
 *   & Record<'quantity' | 'dailyQuantity' | 'perDay', (text: string) => string>
 *   & Record<'unused' | 'languages', Record<string, string>> & { round: (n: number, time: string) => string, more: (n: number) => string }} Words
 */

/** @type {Words} */
const ko = {
  none: '없음',
  unlimited: '제한 없음',
  on: '켬',
  off: '끔',
  others: '그 외',
  through: ' ~ ',
  sumOfRows: '각 줄의 합계',
  tooLarge: '변경됨 (내용이 길어 값은 기록하지 않음)',
  oldImage: '이전 이미지',
  newImage: '새 이미지',
  added: (choice) => `${choice} 추가`,
  removed: (choice) => `${choice} 삭제`,
  order: (choice) => `${choice} 순서`,
  opensOn: (days) => `${days} 오픈`,
  periodsBegin: (name) => `한도(${name})를 새로 세는 날`,
  more: (n) => ` 외 ${n}건`,
  quantity: (names) => `${names}별 수량`,
  dailyQuantity: (names) => `${names && `${names}별 `}하루 수량`,
  perDay: (amount) => `하루 ${amount}`,
  limit: (keys) => `한도(${keys})`,
  round: (n, time) => `${n}회차${time && `(${time})`}`,
  from: (round) => `${round}부터`,
  only: (round) => `${round}만`,
  between: (first, last) => `${first}부터 ${last}까지`,
  unused: { keep: '다시 발급하지 않음', return: '다시 발급', forfeit: '다시 발급하되 1인 한도에는 포함' },
  languages: { ko: '한국어', en: '영어' },
};

/** @type {Words} */
const en = {
  none: 'none',
  unlimited: 'no limit',
  on: 'on',
  off: 'off',
  others: 'all others',
  through: ' – ',
  sumOfRows: 'the sum of the rows',
  tooLarge: 'changed (too long to keep in the history)',
  oldImage: 'previous image',
  newImage: 'new image',
  added: (choice) => `Added to “${choice}”`,
  removed: (choice) => `Removed from “${choice}”`,
  order: (choice) => `Order of “${choice}”`,
  opensOn: (days) => `Opening on ${days}`,
  periodsBegin: (name) => `The limit per ${name} resets on`,
  more: (n) => ` and ${n} more`,
  quantity: (names) => `Quantity per ${inSentence(names)}`,
  dailyQuantity: (names) => `Daily quantity${names && ` per ${inSentence(names)}`}`,
  perDay: (amount) => `${amount} a day`,
  limit: (keys) => `Limit per ${inSentence(keys)}`,
  round: (n, time) => `round ${n}${time && ` (${time})`}`,
  from: (round) => `from ${round}`,
  only: (round) => `${round} only`,
  between: (first, last) => `from ${first} to ${last}`,
  unused: { keep: 'not reissued', return: 'reissued', forfeit: 'reissued, but still count towards the owner’s limit' },
  languages: { ko: 'Korean', en: 'English' },
};

const LISTED = 4;

const isKorean = () => document.documentElement.lang === 'ko';
export const changeWords = () => (isKorean() ? ko : en);
/** The first few texts of a list, and the number of the others. @param {string[]} texts */
export const someOf = (texts) =>
  texts.slice(0, LISTED).join(', ') + (texts.length > LISTED ? changeWords().more(texts.length - LISTED) : '');
/** @type {(names: Names, field: string) => string} */
export const nameIn = (names, field) => names[field]?.[isKorean() ? 0 : 1] ?? field;
