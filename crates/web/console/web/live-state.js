// Which moment of an event the Live screen shows.
/** @import { Campaign, Schemas } from './api-types.js' */
import { countsOf } from './quantities-texts.js';

// Coupons that are saved within this time need no attention.
const SOON_MS = 3000;
// After a sell-out, the countdown returns this long before the next opening.
const COUNTDOWN_MS = 600_000;

/** Whether the time from the opening to the last coupon says how fast people were. @param {Campaign} campaign */
export const isRace = ({ round, draw }) => !round && !draw;

/** The time from the opening to the last coupon, in ms. @param {Schemas['Live']} live */
export const timeToSellOut = ({ started_at: start = '', first_sold_out_at: end = '' }) =>
  Math.max(0, Date.parse(end) - Date.parse(start));

/** Whether people are paying. That is the news, even when all units are reserved. @param {Campaign} campaign */
const awaitsPayments = ({ held, state }) => held > 0 && state !== 'closed';

/** Whether the latest round's sell-out is still the news. @param {Schemas['Live']} live */
function showsRecap({ campaign, latest_round: latest, now }) {
  const { next_opening: next, reopens_at: reopening } = campaign;
  if (latest?.state !== 'sold_out' || !next || reopening) return false;
  return Date.parse(next.at) - Date.parse(now) > COUNTDOWN_MS;
}

/** @param {{ live: Schemas['Live'], film?: unknown, crowd?: unknown, view?: string }} data */
export function sceneOf({ live, film, crowd, view }) {
  const { campaign, ledger } = live;
  if (showsRecap(live)) return 'recap';
  if (campaign.next_opening) return 'countdown';
  if (!campaign.all_taken || awaitsPayments(campaign)) return 'opening';
  if (ledger.waiting > 0 && (ledger.reason?.error || (ledger.eta_ms ?? 0) > SOON_MS)) return 'behind';
  if (view === 'crowd' && crowd) return 'crowd';
  return film ? 'film' : 'done';
}

/** @param {string} scene */
export const isOver = (scene) => ['film', 'crowd', 'done'].includes(scene);

/** The round whose coupons can be won now, or after a pause. @param {Schemas['Live']} live */
export const currentRound = ({ latest_round: latest }) => (latest?.is_past ? undefined : latest);

/** The round whose coupons are the dots. Otherwise they show the whole event. @param {Schemas['Live']} live @param {string} scene */
const roundOfDots = (live, scene) =>
  scene === 'recap' ? live.latest_round : scene === 'opening' ? currentRound(live) : undefined;

/** The dots of the chart. A unit that returns can be won twice, so they can exceed the quantity. @param {Schemas['Live']} live @param {string} scene */
export function dotsOf(live, scene) {
  const { quantity = 0, won, pending, left } = roundOfDots(live, scene) ?? countsOf(live.campaign);
  const taken = won + pending;
  return { taken, all: Math.max(1, quantity, taken + left) };
}

/** When the latest coupon was won or saved, in ms. @param {Schemas['Live']} live */
export const latestCouponAt = ({ last_win_at: won, ledger }) =>
  Math.max(Date.parse(won ?? '') || 0, Date.parse(ledger.latest_issued_at ?? '') || 0);

/** A good result says nothing about later coupons. A bad one stays true. @param {Schemas['Live']} live */
export function isProofOutdated(live) {
  const { proof } = live;
  if (!proof?.exact || proof.over || proof.twice) return false;
  return latestCouponAt(live) > Date.parse(proof.at);
}
