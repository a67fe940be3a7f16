// Texts of the report.
import { count } from './html.js';

const joined = (...parts) => parts.filter(Boolean).join(' · ');

const koRange = (unit) => (from, to, total) => `${count(total)}${unit} 중 ${count(from)}–${count(to)}`;

const ko = {
  title: '결과',
  back: '이벤트 정보',
  download: '엑셀로 내려받기',
  downloadList: '이 목록 내려받기',
  copy: '이 이벤트 복사',
  pressed: '누른 고객',
  won: '당첨',
  used: '사용',
  rate: '사용률',
  peopleUnit: '명',
  couponUnit: '장',
  coupons: (n) => `${count(n)}장`,
  pressedNote: '중복을 뺀 인원',
  wonNote: (quantity, left, { cancelled, granted, held, queued }) =>
    joined(
      `준비한 ${count(quantity)}장 중 ${left}장 남음`,
      cancelled && `취소 ${count(cancelled)}장 제외`,
      granted && `직접 발급 ${count(granted)}장`,
      queued && `입장 대기 ${count(queued)}장 별도`,
      held && `결제 대기 ${count(held)}장 별도`,
    ),
  usedNote: ({ unused, expired, unknown }) =>
    joined(
      `사용 전 ${count(unused)}장`,
      expired && `기한 만료 ${count(expired)}장`,
      unknown && `확인 불가 ${count(unknown)}장`,
    ),
  unknown: '확인 불가',
  unknownWhy: '쇼핑몰 테이블에서 일부 쿠폰의 사용 여부를 확인하지 못했습니다.',
  rateNote: '당첨된 쿠폰 중 사용한 비율',
  noWinners: '당첨자 없이 종료되었습니다',
  noWinnersYet: '아직 당첨자가 없습니다',
  noWinnersWhy: {
    draft: '임시 저장한 이벤트입니다. 게시하고 오픈하면 결과가 여기에 나옵니다.',
    scheduled: '오픈하면 결과가 여기에 나옵니다.',
    open: '당첨자가 나온 뒤에 새로고침해 주세요.',
  },

  all: '전체',
  dotUnit: (n) => `점 하나는 약 ${count(n)}장`,

  trends: { won: '당첨 추이', used: '사용 추이' },
  kind: '볼 수치',
  scale: '묶는 기준',
  scales: { hour: '시간대별', day: '날짜별' },
  noneUsed: '사용한 쿠폰이 없습니다.',
  noUseTimes: '쇼핑몰 테이블에서 사용 시각을 알 수 없습니다.',
  peak({ name, amount }, ties, { kind, scale }) {
    const when = scale === 'hour' ? `${name}대` : name;
    const others = ties > 1 ? ` 등 ${ties}${scale === 'hour' ? '개 시간대' : '일'}에 각각` : '에';
    return `${when}${others} ${count(amount)}장으로 가장 많이 ${kind === 'used' ? '사용했습니다' : '당첨되었습니다'}.`;
  },

  winners: '당첨자',
  winnerList: '당첨자 목록',
  asOf: (time, zone) => `${time} 기준입니다(${zone}).`,
  find: '당첨자 검색',
  findHint: '회원 ID 또는 쿠폰 번호',
  found: (n) => `${count(n)}건을 찾았습니다`,
  user: '회원 ID',
  code: '쿠폰 번호',
  quantity: '수량',
  rank: '순서',
  nthRank: (n) => `${n}번`,
  wonAt: '당첨 시각',
  state: '상태',
  changedAt: '처리 내역',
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
  notAdmitted: '입장 전 종료',
  noMatch: '조건에 맞는 당첨자가 없습니다',
  noMatchWhy: '회원 ID의 일부나 쿠폰 번호 전체로 찾아 주세요. 이름과 전화번호로는 찾을 수 없습니다.',
  pagers: {
    winners: { earlier: '이전 당첨자', later: '다음 당첨자', range: koRange('건') },
    days: { earlier: '이전 날짜', later: '다음 날짜', range: koRange('일') },
  },
};

const counted = (n, noun) => `${count(n)} ${noun}${n === 1 ? '' : 's'}`;
const enRange = (name) => (from, to, total) => `${name}${count(from)}–${count(to)} of ${count(total)}`;

const en = {
  title: 'Results',
  back: 'Back to event',
  download: 'Export to Excel',
  downloadList: 'Export this list',
  copy: 'Copy this event',
  pressed: 'Participants',
  won: 'Won',
  used: 'Used',
  rate: 'Use rate',
  peopleUnit: '',
  couponUnit: '',
  coupons: count,
  pressedNote: 'unique customers',
  wonNote: (quantity, left, { cancelled, granted, held, queued }) =>
    joined(
      `${left} of ${count(quantity)} left`,
      cancelled && `excludes ${count(cancelled)} cancelled`,
      granted && `${count(granted)} granted by staff`,
      queued && `${count(queued)} more in the queue`,
      held && `${count(held)} more awaiting payment`,
    ),
  usedNote: ({ unused, expired, unknown }) =>
    joined(
      `${count(unused)} not used yet`,
      expired && `${count(expired)} expired`,
      unknown && `${count(unknown)} unknown`,
    ),
  unknown: 'Unknown',
  unknownWhy: 'Your coupon table does not tell whether some coupons were used.',
  rateNote: 'of coupons won',
  noWinners: 'This event ended with no winners',
  noWinnersYet: 'No winners yet',
  noWinnersWhy: {
    draft: 'This event is a draft. Results will appear once it is published and open.',
    scheduled: 'Results will appear once the event opens.',
    open: 'Reload the page to check for new winners.',
  },

  all: 'All',
  dotUnit: (n) => `Each dot represents about ${count(n)} coupons`,

  trends: { won: 'Wins over time', used: 'Usage over time' },
  kind: 'Metric',
  scale: 'Group by',
  scales: { hour: 'By hour', day: 'By day' },
  noneUsed: 'No coupons have been used yet.',
  noUseTimes: 'Your coupon table does not record when coupons were used.',
  peak({ name, amount }, ties, { kind, scale }) {
    const others = ties > 1 ? ` (tied with ${counted(ties - 1, `other ${scale}`)})` : '';
    return `The busiest ${scale} was ${name}, with ${counted(amount, 'coupon')} ${kind}${others}.`;
  },

  winners: 'Winners',
  winnerList: 'Winner list',
  asOf: (time, zone) => `As of ${time} (${zone}).`,
  find: 'Search winners',
  findHint: 'User ID or coupon code',
  found: (n) => `${count(n)} found`,
  user: 'User ID',
  code: 'Coupon code',
  quantity: 'Quantity',
  rank: 'Order',
  nthRank: (n) => `#${n}`,
  wonAt: 'Won at',
  state: 'Status',
  changedAt: 'Details',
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
  notAdmitted: 'Not admitted',
  noMatch: 'No matching winners',
  noMatchWhy: 'Enter part of a user ID or a full coupon code. You cannot search by name or phone number.',
  pagers: {
    winners: { earlier: 'Previous winners', later: 'Next winners', range: enRange('') },
    days: { earlier: 'Earlier dates', later: 'Later dates', range: enRange('Days ') },
  },
};

export const words = { ko, en };
