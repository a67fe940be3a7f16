// What the server has understood of an event, and its mistakes.
/** @import { Schemas } from './api-types.js' */
import { html, Icon } from './html.js';
import { words } from './plan-words.js';

const own = () => words[document.documentElement.lang];

/** A kind of a newer server keeps its English sentence.
 * @param {Schemas['PlanStatement']} statement */
const sentence = ({ kind, value, text }) => own().kinds[kind]?.(value) ?? text;

/** @param {Schemas['CampaignPlan']} plan */
const Mistakes = (plan) =>
  plan.mistakes.map((mistake) => html`<p class="hint problem">${Icon('alert')}${sentence(mistake)}</p>`);

/** @param {Schemas['CampaignPlan'] | undefined} plan */
export const Plan = (plan) =>
  plan &&
  html`
    <div class="outline">
    ${Mistakes(plan)}
    <details>
      <summary>${own().title}</summary>
      <ul class="effects">${plan.terms.map((term) => html`<li>${sentence(term)}</li>`)}</ul>
    </details>
    </div>`;
