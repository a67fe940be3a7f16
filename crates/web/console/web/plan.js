// What the server has understood of an event, and its mistakes.
/** @import { Schemas } from './api-types.js' */
import { nameOf } from './campaign-texts.js';
import { findingText } from './findings.js';
import { html, Icon } from './html.js';
import { words } from './plan-words.js';
import { countsInDays } from './rules.js';

const own = () => words[document.documentElement.lang];

/** @param {object} campaign */
const unitOf = (campaign) => (countsInDays(campaign) ? 'day' : 'round');

/** The values, with rounds as people call them. @param {Schemas['StatementValue']} value @param {object} campaign */
const inUnits = (value, campaign) => ({
  ...value,
  per: value.per?.map((key) => (key === 'round' ? unitOf(campaign) : key)),
});

/** @param {Schemas['PlanStatement']} statement @param {unknown} page has the names of choices and values */
function sentence({ kind, value }, page, campaign = {}) {
  const keys = Object.entries(value.keys ?? {}).map(([key, one]) => [key, key === 'round' ? one : nameOf(page, one)]);
  return own().kinds[kind]({ ...inUnits(value, campaign), keys: Object.fromEntries(keys) }, unitOf(campaign));
}

/** @param {Schemas['Finding']} finding @param {object} campaign */
export const textInEvent = (finding, campaign) =>
  findingText({ ...finding, value: inUnits(finding.value, campaign) }, unitOf(campaign));

/** @param {Schemas['CampaignPlan'] | undefined} plan @param {unknown} page */
export const Plan = (plan, page, campaign = {}) =>
  plan &&
  html`
    <div class="outline">
    ${plan.mistakes.map((finding) => html`<p class="hint problem">${Icon('alert')}${textInEvent(finding, campaign)}</p>`)}
    <details ${plan.terms.some(({ value }) => value.usable_again) && 'open'}>
      <summary>${own().title}</summary>
      <ul class="effects">${plan.terms.map((term) => html`<li>${sentence(term, page, campaign)}</li>`)}</ul>
    </details>
    </div>`;
