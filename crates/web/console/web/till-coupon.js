// What the till asks the server. Each function returns the next screen, with the facts that it shows.
/** @import { Schemas } from './api-types.js' */
import { api, Problem } from './api.js';
import { isUnconfirmed, markSent, newOrder } from './till-device.js';
import { couponVerdict, offerOf } from './till-offer.js';
import { isOwnStore, rememberStore } from './till-stores.js';

/** @typedef {{ name: string, store: string }} Till */
/** @typedef {{ code: string, campaign: string, coupon: Schemas['Win'], order: string, here?: string }} Shown */

// A queue of customers cannot wait until the browser gives up.
const ANSWER_MS = 10_000;

/** @type {<T>(request: Promise<T>) => Promise<T>} */
const inTime = (request) =>
  new Promise((resolve, reject) => {
    request.then(resolve, reject);
    setTimeout(() => reject(new Problem(0)), ANSWER_MS);
  });

/** @param {string} code */
const couponPath = (code) => /** @type {'coupons/{code}'} */ (`coupons/${encodeURIComponent(code)}`);
/** @param {string} campaign */
const queryOf = (campaign, store = '') =>
  String(new URLSearchParams({ ...(campaign && { campaign }), ...(store && { redeeming_store: store }) }));

/** The `by` of this till's commands, which has room for 128 bytes. @param {Till} till */
export const placeOf = ({ store, name }) => `${[...store].slice(0, 20).join('')} ${name}`.trim();

/**
 * The coupon, and its store if the server refuses it in this one.
 * @param {string} code @param {string} campaign @param {string} here
 */
async function readCoupon(code, campaign, here) {
  try {
    return { coupon: await api(`${couponPath(code)}?${queryOf(campaign, here)}`) };
  } catch (problem) {
    if (!(problem instanceof Problem) || problem.name !== 'wrong_store') throw problem;
    return { coupon: await api(`${couponPath(code)}?${queryOf(campaign)}`), store: problem.more.store };
  }
}

/** @type {Record<string, string>} */
const REFUSALS = {
  redeemed: 'used',
  ended: 'expired',
  useless: 'limit',
  recalled: 'recalled',
  stopped: 'stopped',
  early: 'early',
  unreadable: 'unreadable',
};

/** @param {Schemas['Win']} coupon @param {string} [store] */
function judge(coupon, store) {
  const state = couponVerdict(coupon);
  if (state === 'redeemed' && isUnconfirmed(coupon.order)) return { screen: 'redeemed', wasUnanswered: true };
  if (state !== 'won') return { screen: REFUSALS[state] ?? 'cancelled' };
  if (store) return { screen: 'elsewhere', store };
  return { screen: coupon.checkout_in_shop ? 'inShop' : 'usable' };
}

/** @param {Till} till @param {string} code @param {string} campaign */
async function find(till, code, campaign) {
  try {
    const { coupon, store } = await readCoupon(code, campaign, till.store);
    const offer = await offerOf(coupon.campaign);
    rememberStore(offer);
    // The server no longer knows a renamed store by the till's name for it, but still by its value.
    const here = isOwnStore(coupon.campaign, store) ? store : undefined;
    const verdict = judge(coupon, here ? undefined : store);
    return {
      code,
      campaign: coupon.campaign,
      coupon,
      offer,
      here,
      order: newOrder(),
      isLookedUp: verdict.screen !== 'redeemed',
      ...verdict,
    };
  } catch (problem) {
    if (!(problem instanceof Problem)) throw problem;
    if (problem.name === 'ambiguous_code') {
      return { screen: 'ambiguous', code, offers: await Promise.all(problem.more.campaigns?.map(offerOf) ?? []) };
    }
    const isUnknown = ['unknown_coupon', 'too_many_guesses', 'no_such_route'].includes(problem.name);
    if (isUnknown || [400, 414, 422].includes(problem.status)) return { screen: 'unknown', code };
    throw problem;
  }
}

/** @param {Till} till @param {string} code @param {string} campaign */
export const lookUp = (till, code, campaign) =>
  inTime(find(till, code, campaign)).catch((problem) => {
    if (!problem.isUnanswered) throw problem;
    return { screen: 'offline', code, campaign };
  });

/**
 * Another till or a program has changed the coupon since it was shown.
 * @param {Till} till @param {Shown} shown @param {string} name
 */
async function lookUpRefused(till, { code, campaign }, name) {
  const shown = await lookUp(till, code, campaign);
  return shown.screen === 'redeemed' ? shown : { ...shown, refused: name, isLookedUp: false };
}

/**
 * A repetition has the same order, so it changes the coupon only once.
 * @param {Till} till @param {Shown} lookedUp @param {'/redeem' | '/unredeem'} name
 * @param {{ order?: string, done: string, unanswered: string }} options
 */
async function command(till, lookedUp, name, { order, done, unanswered }) {
  const shown = { ...lookedUp, isLookedUp: false };
  try {
    const query = queryOf(shown.campaign, name === '/redeem' ? (shown.here ?? till.store) : '');
    const body = { by: placeOf(till), order };
    const coupon = await inTime(api(`${couponPath(shown.code)}${name}?${query}`, { method: 'POST', body }));
    // A repeated undo gets this verdict too, but then the coupon is unused.
    if (coupon.verdict === 'not_redeemed' && coupon.state !== 'won') return lookUpRefused(till, shown, name);
    return { ...shown, screen: done, coupon };
  } catch (problem) {
    if (!(problem instanceof Problem)) throw problem;
    if (problem.isUnanswered) return { ...shown, screen: unanswered };
    if (problem.name === 'sold_out') return { ...shown, screen: 'limit' };
    if (![409, 410, 423].includes(problem.status)) throw problem;
    return lookUpRefused(till, shown, name);
  }
}

/** @param {Till} till @param {Shown} shown */
export function redeem(till, shown) {
  markSent(shown.order);
  return command(till, shown, '/redeem', { order: shown.order, done: 'redeemed', unanswered: 'maybeRedeemed' });
}

/** @param {Till} till @param {Shown} shown */
export const undo = (till, shown) =>
  command(till, shown, '/unredeem', { order: shown.coupon.order, done: 'undone', unanswered: 'maybeUndone' });
