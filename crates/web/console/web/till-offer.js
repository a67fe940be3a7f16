// What a coupon is good for, in the words of its event's page.
import { api, campaignPath, optional } from './api.js';
import { nameOf, textOf } from './campaign-texts.js';
import { keyName } from './rules.js';

export async function offerOf(id) {
  const [campaign, page] = await Promise.all([api(campaignPath(id)), optional(`${campaignPath(id)}/page`)]);
  return { campaign, page: page ?? {} };
}

export const benefitOf = ({ campaign, page }) => textOf(page.benefit ?? page.title) || campaign.title || campaign.id;

// Pairs such as `매장` and `성수점`.
export const choicesOf = (page, { choice = {} }) =>
  Object.entries(choice).map(([key, value]) => [keyName(key, page), nameOf(page, value)]);

// A coupon whose time is over keeps the state `won`, unless it returns to the stock. `expired` is also the state of a
// reservation that was not paid, which never had a code.
export function stateOf({ state, has_ended: hasEnded, code, issuance }) {
  const wasIssued = Boolean(code ?? issuance);
  return hasEnded || (state === 'expired' && wasIssued) ? 'ended' : state;
}

// The state of a coupon, or why an unused one is refused. `useless` means that its event allows no further redemption
// of this size. A recalled coupon stays `won` until the recall reaches it. `unreadable` means that only the shop's
// table knows, and its row cannot be read.
export function couponVerdict(coupon) {
  if (coupon.use_unknown) return 'unreadable';
  if (coupon.recall_reason) return 'recalled';
  const state = stateOf(coupon);
  if (state !== 'won') return state;
  if (coupon.redemptions_stopped) return 'stopped';
  if (coupon.not_yet_valid) return 'early';
  return coupon.exceeds_redemptions ? 'useless' : state;
}

// The shop's order of a redemption. A till sends one too, which only tells it from other tills.
export const shopOrderOf = ({ order }) => (order?.startsWith('till-') ? undefined : order);
