// What keeps an event from working. Overview, Share and Live show the same list.
/** @import { Campaign, Schemas } from './api-types.js' */
import { params } from './api.js';
import { words } from './campaigns-words.js';
import { linkToPlace, placeOf } from './finding-advice.js';
import { html, Icon } from './html.js';
import { textInEvent } from './plan.js';
import { canOperate } from './ui.js';

/** @typedef {{ campaign: Campaign, checks: Schemas['CampaignChecks'] }} Checked */

const own = () => (document.documentElement.lang === 'ko' ? words.ko : words.en);

/** The server's findings concern a marketer only if they are critical. The page has a place of its own for a due draw.
 * @param {Schemas['Finding']} finding */
const isProblem = ({ kind, subject, severity, accepted }) =>
  subject ? !accepted && kind !== 'draw' : severity === 'critical' || kind === 'unchecked';

/** @param {Checked} checked */
export const problemsOf = ({ campaign, checks }) =>
  checks.findings.filter((finding) => isProblem(finding) && (campaign.state !== 'closed' || finding.subject));

function currentPlace() {
  const { page } = document.documentElement.dataset;
  if (page !== 'campaigns') return page;
  return params().has('published') ? 'share' : (params().get('tab') ?? 'overview');
}

/** Leads to the other screens on which these problems are resolved. @param {Schemas['Finding'][]} problems @param {string} id */
function Links(problems, id) {
  const places = new Set(problems.flatMap((finding) => placeOf(finding) ?? []));
  const links = [...places].filter((place) => place !== currentPlace()).map((place) => linkToPlace(place, id));
  const Buttons = links.map(({ href, label }) => html`<a class="button quiet" href="${href}">${label}</a> `);
  return links.length > 0 && html`<p>${Buttons}</p>`;
}

/** @param {Checked} checked */
export function Problems(checked) {
  const { campaign } = checked;
  const problems = problemsOf(checked);
  if (problems.length === 0) return '';

  return html`
    <div class="quote outline problems">
      <h2>${own().fix(problems.length)}</h2>
      ${problems.map((finding) => html`<p class="hint problem">${Icon('alert')}${textInEvent(finding, campaign)}</p>`)}
      ${canOperate() && Links(problems, campaign.id)}
    </div>`;
}
