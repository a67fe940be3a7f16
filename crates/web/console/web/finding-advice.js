// What a marketer does about a finding, in English, and on which screen. The server's own advice is for developers.
/** @import { Schemas } from './api-types.js' */
import { linkTo } from './campaign-texts.js';

/** @typedef {'overview' | 'share' | 'emergency' | 'live' | 'editor'} Place */

const LATER = 'Look again in a moment.';
const NEW_POLICY = 'Enter the values of a new coupon policy.';

/** The findings that have their own advice in finding-words.js too. All others are for the developers.
 * @type {Partial<Record<Schemas['FindingKind'], [advice: string, place?: Place]>>} */
export const ADVICE = {
  login_untested: ['Sign in on the event page once.'],
  no_address: ['Enter the address of the event page under Edit.', 'editor'],
  table_not_counted: [LATER],
  later_openings: ['Each event’s Overview has all of its checks.'],

  restore: ['Decide how many coupons to keep for those winners, and resume. Until then, nobody can claim.', 'overview'],
  withheld: ['Ask your developers, or end the event.', 'emergency'],
  some_withheld: [''],
  codes_missing: ['Add codes in the Overview tab.', 'overview'],
  usable_after_recall: ['Recall them again on the event’s page.', 'overview'],
  spent_rows: ['Ask your developers to check those orders.'],
  facts_unknown: ['Remove such conditions and limits, and send links only to eligible customers.', 'editor'],
  link: ['Check the address of the event page under Edit.', 'editor'],
  backend_claims: ['If customers should claim for themselves, open the event page in the Share tab.', 'share'],
  no_sign_in: ['Enter its address.', 'editor'],
  no_pay_page: ['Enter its address, unless your shop leads them there.', 'editor'],
  pace: ['Raise the pace, or extend the validity.', 'live'],
  queue: ['Set a pace to admit them.', 'live'],
  draw: ['Draw to choose the winners.', 'overview'],
  no_beacon: [''],

  data_missing: ['Winners get no coupon until you enter those values.', 'editor'],
  key_repeats: ['Allow one per person, or ask your developers.', 'editor'],
  key_repeats_after_cancel: ['Do not let customers claim again, or ask your developers.', 'editor'],
  parent_missing: ['Correct the policy ID, or first create that policy in your shop.', 'editor'],
  key_shared: [NEW_POLICY, 'editor'],
  rows_exist: [NEW_POLICY, 'editor'],
  rows_unknown: [LATER],
  not_enforced: ['Your checkout must check that itself.'],
  no_rows: ['Enter those values, unless the event needs no coupons, like a sale of goods.', 'editor'],
  codes_ignore_choice: ['Create one event for each gift.', 'editor'],
  stock_in_first_round: ['Set a quantity per day or round.', 'editor'],
  periods_shifted: [''],
  never_erased: ['Set a closing time.', 'editor'],
  end_passed: ['', 'editor'],
  opening_passed: ['Check the date.', 'editor'],
  customers_confirm: ['Let only your payment server confirm.', 'editor'],
  customers_cancel: ['Let only your shop cancel, or set a deadline.', 'editor'],
  starts_no_saga: ['Check the value with your developers before the first win.', 'editor'],
  coupons_end_early: ['Let them last longer.', 'editor'],
  rounds_after_end: ['To open them, remove the closing time or set a later one.', 'editor'],
  except_outside: ['Check its year and month.', 'editor'],
  date_without_round: ['Check its year, month and hour.', 'editor'],
  open_on_days_off: ['Let each round end at midnight.', 'editor'],
  stock_unreachable: ['Lower the total, or raise the limits.', 'editor'],
  stock_below_limits: ['To give each its share, raise the total to that sum.'],
  differs_from_file: [''],
  limit_unreachable: ['', 'editor'],
  units_share_code: [''],
  returns_reach_nobody: ['Shorten their validity, or do not issue them again.', 'editor'],
  stay_expired: ['If their owners should get a coupon, grant them a new one.'],
};

/** @type {Record<string, Record<Place, string>>} */
const LABELS = {
  ko: {
    overview: '이벤트 보기',
    share: '공유 열기',
    emergency: '긴급 조치 열기',
    live: '라이브 열기',
    editor: '내용 수정하기',
  },
  en: {
    overview: 'Open the event',
    share: 'Open Share',
    emergency: 'Open Emergency',
    live: 'Open Live',
    editor: 'Edit the event',
  },
};

/** The screen with the button that resolves a finding. @param {Schemas['Finding']} finding */
export const placeOf = ({ kind }) => ADVICE[kind]?.[1];

/** @param {Place} place @param {string} id of the campaign */
export function linkToPlace(place, id) {
  const isScreen = place === 'live' || place === 'editor';
  const tab = isScreen || place === 'overview' ? '' : `&tab=${place}`;
  return {
    href: linkTo(isScreen ? place : 'campaigns', id) + tab,
    label: LABELS[document.documentElement.lang][place],
  };
}
