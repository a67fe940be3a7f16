// Texts of the page of an event. Those of its table are in quantities-words.js, because other screens print them too.
/** @import { Campaign } from '../api-types.js' */
import { endWords, timeWords } from '../dates.js';
import { count } from '../html.js';

/** @typedef {(text: string) => string} Phrase */
/** @typedef {(number: number) => string} Counted */
/** @typedef {(from: number, to: number, total: number) => string} Range */

/** @type {(unit: string) => Range} */
const koRange = (unit) => (from, to, total) => `${count(total)}${unit} 중 ${count(from)}–${count(to)}`;

const ko = {
  /** @type {Phrase} */
  opens: (time) => `${time} 오픈 예정`,
  /** @type {Phrase} */
  opened: (time) => `${time} 오픈`,

  quantity: '수량',
  totalQuantity: '전체 수량',
  opensIn: '오픈까지',
  tried: '참여 고객',
  won: '당첨',
  used: '사용',
  left: '남음',
  unclaimed: '미수령',
  soldOut: '소진',
  soldOutIn: '소진까지',
  nextOpening: '다음 오픈',
  entriesClose: '응모 마감',
  couponUnit: '장',
  /** @type {Counted} */
  peopleUnit: () => '명',
  /** @type {Counted} */
  coupons: (n) => `${count(n)}장`,
  /** @type {Counted} */
  of: (n) => `/ ${count(n)}장`,
  /** @type {Counted} */
  held: (n) => `결제 대기 ${count(n)}장`,
  /** @type {Counted} */
  queued: (n) => `입장 대기 ${count(n)}명`,
  /** @type {Counted} */
  waiting: (n) => `대기 고객 ${count(n)}명`,
  /** @type {Counted} */
  entered: (n) => `응모 ${count(n)}명`,
  /** @type {Counted} */
  cancelled: (n) => `취소 ${count(n)}장 제외`,
  /** @type {Counted} */
  granted: (n) => `직접 발급 ${count(n)}장`,
  /** @type {Counted} */
  expired: (n) => `기한 만료 ${count(n)}장`,
  /** @type {Counted} */
  unknownUnits: (n) => `확인 불가 ${count(n)}장`,
  counting: '집계 중',
  checking: '점검하는 중입니다',
  unknown: '확인 불가',
  unknownUses: '쇼핑몰 테이블에서 일부 쿠폰의 사용 여부를 확인하지 못했습니다.',
  usedAtPartner: '제휴사 쿠폰의 사용 여부는 제휴사에서 확인해 주세요.',

  details: '상세 정보',
  schedule: '일정',
  ownTimes: '항목별 일정',
  limit: '한도',
  conditions: '조건',
  offerTime: '대기 고객의 결제 제한 시간',
  valid: '사용 기한',
  link: '링크',
  id: '이벤트 ID',
  labels: '라벨',
  note: '메모',
  /** @param {Campaign} campaign */
  validity({ valid_from: from, valid_until: until, valid_days: days, valid_zone: zone, valid_for_round: isForRound }) {
    const span = !zone ? `받은 뒤 ${days}일` : days === 1 ? '받은 당일' : `받은 날 포함 ${days}일`;
    const parts = [
      from && `${timeWords(from)}부터`,
      until && `${endWords(until)}까지`,
      days && span,
      isForRound && '받은 회차가 끝날 때까지',
    ];
    return parts.filter(Boolean).join(', ') || '기한 없음';
  },

  trend: '사용 추이',
  scale: '묶는 기준',
  scales: { hour: '시간대별', day: '날짜별' },
  /** @type {Counted} */
  dotUnit: (n) => `점 하나는 약 ${count(n)}장`,
  /** @param {{ name: string, amount: number }} bin @param {number} ties @param {string} scale */
  peak({ name, amount }, ties, scale) {
    const when = scale === 'hour' ? `${name}대` : name;
    const others = ties > 1 ? ` 등 ${ties}${scale === 'hour' ? '개 시간대' : '일'}에 각각` : '에';
    return `${when}${others} ${count(amount)}장으로 가장 많이 사용했습니다.`;
  },

  winners: '당첨자',
  winnerList: '당첨자 목록',
  excel: '엑셀',
  entrantsFile: '응모자 명단',
  waitlistFile: '대기 명단',
  /** @type {(time: string, zone?: string) => string} */
  asOf: (time, zone) => `${time} 기준입니다(${zone}).`,
  find: '당첨자 검색',
  findHint: '회원 ID 또는 쿠폰 번호',
  /** @type {Counted} */
  found: (n) => `${count(n)}건을 찾았습니다`,
  user: '회원 ID',
  code: '쿠폰 번호',
  rank: '순서',
  /** @type {Phrase} */
  nthRank: (n) => `${n}번`,
  wonAt: '당첨 시각',
  state: '상태',
  allStates: '모든 상태',
  remarks: '처리 내역',
  action: '작업',
  cancel: '쿠폰 취소',
  states: {
    used: '사용 완료',
    unused: '사용 전',
    expired: '기한 만료',
    cancelled: '취소됨',
    queued: '입장 대기',
    held: '결제 대기',
    lapsed: '미결제',
    unknown: '확인 불가',
  },
  issued: '발급됨',
  awaitsCode: '번호 대기',
  unissued: '발급 전 종료',
  notAdmitted: '입장 전 종료',
  noMatch: '조건에 맞는 당첨자가 없습니다',
  noMatchWhy: '회원 ID의 일부나 쿠폰 번호 전체로 찾아 주세요. 이름과 전화번호로는 찾을 수 없습니다.',
  pagers: {
    rows: { earlier: '이전 항목', later: '다음 항목', range: koRange('개') },
    winners: { earlier: '이전 당첨자', later: '다음 당첨자', range: koRange('건') },
    days: { earlier: '이전 날짜', later: '다음 날짜', range: koRange('일') },
  },
};

/** @type {(n: number, noun: string) => string} */
const counted = (n, noun) => `${count(n)} ${noun}${n === 1 ? '' : 's'}`;
/** @type {(name: string) => Range} */
const enRange = (name) => (from, to, total) => `${name}${count(from)}–${count(to)} of ${count(total)}`;

/** @type {typeof ko} */
const en = {
  opens: (time) => `Opens ${time}`,
  opened: (time) => `Opened ${time}`,

  quantity: 'Quantity',
  totalQuantity: 'Total quantity',
  opensIn: 'Opens in',
  tried: 'Tried',
  won: 'Won',
  used: 'Used',
  left: 'Left',
  unclaimed: 'Not claimed',
  soldOut: 'Sold out',
  soldOutIn: 'Sold out in',
  nextOpening: 'Next opening',
  entriesClose: 'Entries close',
  couponUnit: '',
  peopleUnit: (n) => (n === 1 ? 'person' : 'people'),
  coupons: count,
  of: (n) => `of ${count(n)}`,
  held: (n) => `${count(n)} awaiting payment`,
  queued: (n) => `${count(n)} in the queue`,
  waiting: (n) => `${count(n)} on the waitlist`,
  entered: (n) => `${count(n)} entered`,
  cancelled: (n) => `excludes ${count(n)} cancelled`,
  granted: (n) => `${count(n)} granted by staff`,
  expired: (n) => `${count(n)} expired`,
  unknownUnits: (n) => `${count(n)} unknown`,
  counting: 'Counting',
  checking: 'Running the checks',
  unknown: 'Unknown',
  unknownUses: 'Your coupon table does not tell whether some coupons were used.',
  usedAtPartner: 'Only your partner knows which of its codes were used.',

  details: 'Details',
  schedule: 'Schedule',
  ownTimes: 'Own times',
  limit: 'Limit',
  conditions: 'Conditions',
  offerTime: 'Time to pay from the waitlist',
  valid: 'Valid',
  link: 'Link',
  id: 'Event ID',
  labels: 'Labels',
  note: 'Note',
  validity({ valid_from: from, valid_until: until, valid_days: days, valid_zone: zone, valid_for_round: isForRound }) {
    const calendar = days === 1 ? 'on the day of the win' : `${days} days, including the day of the win`;
    const parts = [
      from && `from ${timeWords(from)}`,
      until && `until ${endWords(until)}`,
      days && (zone ? calendar : `${counted(days, 'day')} after the win`),
      isForRound && 'until the round of the win ends',
    ];
    return parts.filter(Boolean).join(', ') || 'no expiry';
  },

  trend: 'Use over time',
  scale: 'Group by',
  scales: { hour: 'By hour', day: 'By day' },
  dotUnit: (n) => `Each dot represents about ${count(n)} coupons`,
  peak({ name, amount }, ties, scale) {
    const others = ties > 1 ? ` (tied with ${counted(ties - 1, `other ${scale}`)})` : '';
    return `The busiest ${scale} was ${name}, with ${counted(amount, 'coupon')} used${others}.`;
  },

  winners: 'Winners',
  winnerList: 'Winner list',
  excel: 'Excel',
  entrantsFile: 'Entrants',
  waitlistFile: 'Waitlist',
  asOf: (time, zone) => `As of ${time} (${zone}).`,
  find: 'Search winners',
  findHint: 'User ID or coupon code',
  found: (n) => `${count(n)} found`,
  user: 'User ID',
  code: 'Coupon code',
  rank: 'Order',
  nthRank: (n) => `#${n}`,
  wonAt: 'Won at',
  state: 'Status',
  allStates: 'Any status',
  remarks: 'Details',
  action: 'Action',
  cancel: 'Cancel coupon',
  states: {
    used: 'Used',
    unused: 'Unused',
    expired: 'Expired',
    cancelled: 'Cancelled',
    queued: 'Queued',
    held: 'Awaiting payment',
    lapsed: 'Not paid',
    unknown: 'Unknown',
  },
  issued: 'Issued',
  awaitsCode: 'Waiting for a code',
  notAdmitted: 'Not admitted',
  unissued: 'Ended before issue',
  noMatch: 'No matching winners',
  noMatchWhy: 'Enter part of a user ID or a full coupon code. You cannot search by name or phone number.',
  pagers: {
    rows: { earlier: 'Previous rows', later: 'Next rows', range: enRange('') },
    winners: { earlier: 'Previous winners', later: 'Next winners', range: enRange('') },
    days: { earlier: 'Earlier dates', later: 'Later dates', range: enRange('Days ') },
  },
};

export const eventWords = () => (document.documentElement.lang === 'ko' ? ko : en);
