// The stores that a till can be in. It keeps the name, because events can have different values for one store.
/** @import { Campaign, Schemas } from './api-types.js' */
import { api, campaignPath, optional } from './api.js';
import { nameOf } from './campaign-texts.js';
import { storeChoice } from './stores.js';

/** @param {{ campaign: Campaign, page?: Schemas['EventPage'] }} offer @returns {string[]} */
export function storesOf({ campaign: { choices = {} }, page }) {
  const key = storeChoice(Object.keys(choices), page);
  return key ? choices[key].map((value) => nameOf(page, value)) : [];
}

/** Those of all events that this key sees, without the old ones. */
export async function readStores() {
  /** @type {Campaign[]} */
  const campaigns = [];
  let after = '';
  do {
    const part = await api(`campaigns?${String(new URLSearchParams({ all: 'false', ...(after && { after }) }))}`);
    campaigns.push(...part.campaigns.filter(({ choices, draft }) => choices && !draft));
    after = part.next ?? '';
  } while (after);
  const lists = await Promise.all(
    campaigns.map(async (campaign) =>
      storesOf({ campaign, page: await optional(`${campaignPath(campaign.id)}/page`) }),
    ),
  );
  return lists.flat();
}
