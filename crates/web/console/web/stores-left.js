// What each store has left, on the Live screen. An event without stores shows its first choice.
/** @import { Campaign, Schemas } from './api-types.js' */
import { api, campaignPath, optional } from './api.js';
import { inSentence, nameOf, stateWords } from './campaign-texts.js';
import { timeWords } from './dates.js';
import { count, html, Icon } from './html.js';
import { openingNames } from './quantities-texts.js';
import { keyName } from './rules.js';
import { storeChoice } from './stores.js';

/** @typedef {{ left: Schemas['Choices'], page?: Schemas['EventPage'], campaign: Campaign, stamp: string, at: number }} Stores */

// The answer grows with the stores, so it is read seldom unless the campaign has changed.
const BUSY_MS = 1000;
const IDLE_MS = 10_000;

/**
 * @param {Campaign} campaign
 * @param {Stores} [known] the previous result
 * @returns {Promise<Stores | undefined>}
 */
export async function readStores(campaign, known) {
  const { id, state, won, stock, round } = campaign;
  if (state === 'closed' || state === 'draft') return undefined;
  const stamp = [state, won, stock, round?.number, round?.remaining].join();
  const isBusy = known?.stamp !== stamp && known?.left.order.length;
  if (known && Date.now() - known.at < (isBusy ? BUSY_MS : IDLE_MS)) return known;
  const left = await api(`${campaignPath(id)}/choices`);
  const hasSameValues = JSON.stringify(left.choices) === JSON.stringify(known?.left.choices ?? {});
  const page = hasSameValues ? known?.page : await optional(`${campaignPath(id)}/page`);
  return { left, page, campaign, stamp, at: Date.now() };
}

/** @param {Stores} stores */
const keyOf = ({ left, page, campaign }) =>
  storeChoice({ choices: left.choices, store_choice: campaign.store_choice }, page) ?? left.order[0];

/** @type {Record<string, (name: string, day?: string) => string>} */
const titles = {
  ko: (name, day) => `${day ? `${day} ` : ''}${name}별 남은 쿠폰`,
  en: (name, day) => `${day ? `${day}: left` : 'Left'} per ${inSentence(name)}`,
};

/** @param {Stores} stores */
function storesTitle(stores) {
  const { campaign, page } = stores;
  const day = campaign.round && openingNames(campaign).short(campaign.round);
  return titles[document.documentElement.lang](keyName(keyOf(stores), page), day);
}

/** @param {Stores} stores */
function StoreList(stores) {
  const [{ left, page }, key] = [stores, keyOf(stores)];
  const paused = new Set(left.paused?.[key]);
  const closed = new Set(left.closed?.[key]);
  const openings = new Map(Object.entries(left.opens_at?.[key] ?? {}));
  const soldOut = new Set(left.sold_out?.[key]);
  return left.choices[key].map((value, i) => {
    const units = left.remaining[key][i];
    const opening = !soldOut.has(value) && openings.get(value);
    const state = closed.has(value) ? 'closed' : paused.has(value) ? 'paused' : opening ? 'scheduled' : 'sold_out';
    const Amount = units ? count(units) : html`${Icon(state)}${stateWords(state)}`;
    return html`<li class="${!units && 'soft'}"><span>${nameOf(page, value)}</span> <b>${Amount}</b>${opening && html` <small>${timeWords(opening)}</small>`}</li>`;
  });
}

/** A long list scrolls, so a keyboard must reach it. @param {Stores} stores */
export const StoreSection = (stores) => html`
  <section class="stores">
    <h2 id="stores-title">${storesTitle(stores)}</h2>
    <ul id="stores" tabindex="0" aria-labelledby="stores-title">${StoreList(stores)}</ul>
  </section>`;
