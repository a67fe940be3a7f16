// What the till asks the server. Each function returns the next screen, with the facts that it shows.
import { api, Problem } from './api.js';
import { textOf } from './campaign-texts.js';
import { isUnconfirmed, markSent, newOrder } from './till-device.js';
import { couponVerdict, offerOf } from './till-offer.js';

// A queue of customers cannot wait until the browser gives up.
const ANSWER_MS = 10_000;
const STORE_CHOICE = /^(store|shop|branch|매장|지점|점포)$/i;

const inTime = (request) =>
  Promise.race([request, new Promise((_, reject) => setTimeout(() => reject(new Problem(0)), ANSWER_MS))]);

// After these, a command may have been done or not.
const isUnanswered = ({ status }) => status === 0 || status === 408 || status === 429 || status >= 500;

const pathOf = (code, campaign, command = '') =>
  `coupons/${encodeURIComponent(code)}${command}${campaign ? `?${new URLSearchParams({ campaign })}` : ''}`;

// The `by` of this till's commands.
export const placeOf = ({ store, name }) => `${store} ${name}`.trim();

const plain = (text) => text.toLowerCase().replace(/\s/g, '');

// The store that the customer chose, if it is another one. A choice is about stores if its name says so, or if the
// store of this till is one of its values.
function otherStore({ store }, { choice = {} }, { campaign, page }) {
  if (!store) return undefined;
  const spellings = (key) => [key, ...['ko', 'en'].map((lang) => String(textOf(page.names?.[key] ?? key, lang)))];
  const isHere = (value) => spellings(value).some((text) => plain(text) === plain(store));
  const isAboutStores = (key) =>
    spellings(key).some((text) => STORE_CHOICE.test(text)) || campaign.choices?.[key]?.some(isHere);
  const chosen = Object.keys(choice)
    .filter(isAboutStores)
    .map((key) => choice[key]);
  return chosen.some(isHere) ? undefined : chosen[0];
}

function judge(till, coupon, offer) {
  const state = couponVerdict(coupon, offer.campaign);
  if (state === 'redeemed' && isUnconfirmed(coupon.order)) return { screen: 'redeemed', wasUnanswered: true };
  if (state !== 'won')
    return { screen: { redeemed: 'used', ended: 'expired', useless: 'limit' }[state] ?? 'cancelled' };
  const store = otherStore(till, coupon, offer);
  return store ? { screen: 'elsewhere', store } : { screen: 'usable' };
}

async function find(till, code, campaign) {
  try {
    const coupon = await api(pathOf(code, campaign));
    const offer = await offerOf(coupon.campaign);
    return { code, campaign: coupon.campaign, coupon, offer, order: newOrder(), ...judge(till, coupon, offer) };
  } catch (problem) {
    if (!(problem instanceof Problem)) throw problem;
    if (problem.name === 'ambiguous_code') {
      return { screen: 'ambiguous', code, offers: await Promise.all(problem.more.campaigns.map(offerOf)) };
    }
    const isUnknown = ['unknown_coupon', 'too_many_guesses', 'no_such_route'].includes(problem.name);
    if (isUnknown || [400, 414, 422].includes(problem.status)) return { screen: 'unknown', code };
    throw problem;
  }
}

export const lookUp = (till, code, campaign) =>
  inTime(find(till, code, campaign)).catch((problem) => {
    if (!isUnanswered(problem)) throw problem;
    return { screen: 'offline', code, campaign };
  });

// Another till or a program has changed the coupon since it was shown.
async function lookUpRefused(till, { code, campaign }, name) {
  const shown = await lookUp(till, code, campaign);
  return shown.screen === 'redeemed' ? shown : { ...shown, refused: name };
}

// A repetition has the same order, so it changes the coupon only once.
async function command(till, shown, name, { order, done, unanswered }) {
  try {
    const body = { by: placeOf(till), order };
    const coupon = await inTime(api(pathOf(shown.code, shown.campaign, name), { method: 'POST', body }));
    // A repeated undo gets this verdict too, but then the coupon is unused.
    if (coupon.verdict === 'not_redeemed' && coupon.state !== 'won') return lookUpRefused(till, shown, name);
    return { ...shown, screen: done, coupon };
  } catch (problem) {
    if (!(problem instanceof Problem)) throw problem;
    if (isUnanswered(problem)) return { ...shown, screen: unanswered };
    if (problem.name === 'sold_out') return { ...shown, screen: 'limit' };
    if (![409, 410].includes(problem.status)) throw problem;
    return lookUpRefused(till, shown, name);
  }
}

export function redeem(till, shown) {
  markSent(shown.order);
  return command(till, shown, '/redeem', { order: shown.order, done: 'redeemed', unanswered: 'maybeRedeemed' });
}

export const undo = (till, shown) =>
  command(till, shown, '/unredeem', { order: shown.coupon.order, done: 'undone', unanswered: 'maybeUndone' });
