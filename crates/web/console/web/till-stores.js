// The stores that a till can be in. It keeps the name, because events can have different values for one store.
/** @import { Campaign, Schemas } from './api-types.js' */
import { api, campaignPath, optional } from './api.js';
import { nameOf } from './campaign-texts.js';
import { storeChoice } from './stores.js';
import { store, stored } from './till-device.js';

/** @typedef {{ campaign: Campaign, page?: Schemas['EventPage'] }} Offer */

/** The events behind the latest list of stores. @type {Offer[]} */
let listed = [];

/** @param {Offer} offer @returns {string[]} */
export function storesOf({ campaign, page }) {
  const { choices = {} } = campaign;
  const key = storeChoice(campaign, page);
  return key ? choices[key].map((value) => nameOf(page, value)) : [];
}

/** The till's store in each event, as the value of its choice. A value stays when the store is renamed.
 * @returns {Record<string, string>} */
const ownValues = () => JSON.parse(stored('values') || '{}');

/** @param {string} id @param {unknown} value */
export const isOwnStore = (id, value) => Object.hasOwn(ownValues(), id) && ownValues()[id] === value;

/** Notes which value has the name of the till's store, and follows a renaming of that value. @param {Offer} offer */
export function rememberStore({ campaign, page }) {
  const { id, choices = {} } = campaign;
  const key = storeChoice(campaign, page);
  if (!key || !stored('store')) return;
  const value = choices[key].find((one) => nameOf(page, one) === stored('store'));
  if (value !== undefined) store('values', JSON.stringify({ ...ownValues(), [id]: String(value) }));
  else if (Object.hasOwn(ownValues(), id)) store('store', nameOf(page, ownValues()[id]));
}

/** @param {string} name */
export function chooseStore(name) {
  if (name !== stored('store')) store('values', '');
  store('store', name);
  for (const offer of listed) rememberStore(offer);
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
  listed = await Promise.all(
    campaigns.map(async (campaign) => ({ campaign, page: await optional(`${campaignPath(campaign.id)}/page`) })),
  );
  return listed.flatMap(storesOf);
}
