// Which moment of an event the Live screen shows.
/** @import { Campaign, Schemas } from './api-types.js' */

// Coupons that are saved within this time need no attention.
const SOON_MS = 3000;

/** Whether the time from the opening to the last coupon says how fast people were. @param {Campaign} campaign */
export const isRace = ({ round, draw }) => !round && !draw;

/** The time from the opening to the last coupon, in ms. @param {Schemas['Live']} live */
export const timeToSellOut = ({ started_at: start = '', sold_out_at: end = '' }) =>
  Math.max(0, Date.parse(end) - Date.parse(start));

/** @param {{ live: Schemas['Live'], film?: unknown, crowd?: unknown, view?: string }} data */
export function sceneOf({ live: { campaign, ledger }, film, crowd, view }) {
  if (campaign.next_opening) return 'countdown';
  if (!campaign.all_taken) return 'opening';
  if (ledger.waiting > 0 && (ledger.reason?.error || (ledger.eta_ms ?? 0) > SOON_MS)) return 'behind';
  if (view === 'crowd' && crowd) return 'crowd';
  return film ? 'film' : 'done';
}

/** @param {string} scene */
export const isOver = (scene) => ['film', 'crowd', 'done'].includes(scene);

/** The round whose coupons can be won now, or after a pause. @param {Campaign} campaign */
export const currentRound = ({ state, round }) => (state === 'closed' ? undefined : round);
