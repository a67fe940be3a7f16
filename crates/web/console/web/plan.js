// What the server has understood of an event, and its mistakes.
/** @import { Campaign, Schemas } from './api-types.js' */
/** @import { Kind } from './plan-words.js' */
import { campaignPath } from './api.js';
import { nameOf } from './campaign-texts.js';
import { hazardText } from './hazard-words.js';
import { dryRun } from './hazards.js';
import { html, Icon } from './html.js';
import { words } from './plan-words.js';
import { countsInDays } from './rules.js';

const own = () => words[document.documentElement.lang];

/** A kind of a newer server keeps its English sentence.
 * @param {Schemas['PlanStatement']} statement @param {unknown} page has the names of choices and values */
function sentence({ kind, value, text }, page, campaign = {}) {
  const unit = countsInDays(campaign) ? 'day' : 'round';
  const per = value.per?.map((key) => (key === 'round' ? unit : key));
  const keys = Object.entries(value.keys ?? {}).map(([key, one]) => [key, key === 'round' ? one : nameOf(page, one)]);
  const named = { ...value, per, keys: Object.fromEntries(keys) };
  return own().kinds[/** @type {Kind} */ (kind)]?.(named, unit) ?? hazardText(kind, named) ?? text;
}

/** @param {Schemas['CampaignPlan']} plan @param {unknown} page */
export const mistakeTexts = (plan, page, campaign = {}) =>
  plan.mistakes.map((mistake) => sentence(mistake, page, campaign));

/** @param {Schemas['CampaignPlan'] | undefined} plan @param {unknown} page */
export const Plan = (plan, page, campaign = {}) =>
  plan &&
  html`
    <div class="outline">
    ${mistakeTexts(plan, page, campaign).map((text) => html`<p class="hint problem">${Icon('alert')}${text}</p>`)}
    <details ${plan.terms.some(({ value }) => value.usable_again) && 'open'}>
      <summary>${own().title}</summary>
      <ul class="effects">${plan.terms.map((term) => html`<li>${sentence(term, page, campaign)}</li>`)}</ul>
    </details>
    </div>`;

/** The plan after these changes. The title keeps the request from being empty. @param {Campaign} campaign */
export async function readPlan({ id, title }, changes = {}) {
  return (await dryRun(/** @type {const} */ (`${campaignPath(id)}/change`), { title, ...changes })).plan;
}
