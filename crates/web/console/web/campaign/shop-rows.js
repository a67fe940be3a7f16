// Says where the shop's coupon table differs from the coupons that Dibs has issued.
/** @import { Schemas } from '../api-types.js' */
import { count, html } from '../html.js';
import { enTime, koTime } from '../person-answers.js';

/**
 * @typedef {object} Words
 * @property {(found: number, coupons: number) => string} missing
 * @property {(others: number) => string} others
 * @property {(revived: number) => string} revived
 * @property {(at: string) => string} old
 * @property {string} unknown
 */

/** @type {Record<string, Words>} */
const words = {
  ko: {
    missing: (found, coupons) => `발급한 쿠폰 ${count(coupons)}장 중 ${count(found)}장만 쇼핑몰 테이블에 있습니다.`,
    others: (others) => `Dibs가 발급하지 않은 같은 쿠폰이 쇼핑몰 테이블에 ${count(others)}장 있습니다.`,
    revived: (revived) =>
      `취소된 쿠폰 ${count(revived)}장이 쇼핑몰 테이블에서는 쓸 수 있는 상태입니다. 개발팀에 알려 주세요.`,
    old: (at) => `쇼핑몰 테이블은 ${koTime(at)}에 마지막으로 세었습니다.`,
    unknown: '쇼핑몰 테이블의 쿠폰 수는 아직 세지 못했습니다.',
  },
  en: {
    missing: (found, coupons) => `The shop’s table has only ${count(found)} of the ${count(coupons)} issued coupons.`,
    others: (others) => `Coupons of this kind in the shop’s table that Dibs has not issued: ${count(others)}.`,
    revived: (revived) =>
      `Cancelled coupons that the shop’s table shows as usable: ${count(revived)}. Tell your developers.`,
    old: (at) => `The shop’s table was last counted on ${enTime(at)}.`,
    unknown: 'The coupons in the shop’s table are not counted yet.',
  },
};

/** Shows nothing if a current count has found no difference. @param {Schemas['TableRows']} [rows] */
export function TableRows(rows) {
  if (!rows) return '';
  const t = words[document.documentElement.lang];
  const { coupons = 0, rows_found: found = 0, other_rows: others, counted_at: at } = rows;
  const sentences = [
    found < coupons && t.missing(found, coupons),
    others && t.others(others),
    rows.revived && t.revived(rows.revived),
    at ? t.old(at) : rows.not_counted && t.unknown,
  ].filter(Boolean);
  return sentences.length > 0 && html`<p id="table-rows" class="soft">${sentences.join(' ')}</p>`;
}
