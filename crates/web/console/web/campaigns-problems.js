// What keeps an event from working. Overview, Share and Live show the same list.
/** @import { Campaign, Schemas } from './api-types.js' */
import { linkTo } from './campaign-texts.js';
import { words } from './campaigns-words.js';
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
  checks.findings
    .filter((finding) => isProblem(finding) && (campaign.state !== 'closed' || finding.subject))
    .map((finding) => textInEvent(finding, campaign));

/** @param {Checked} checked */
export function Problems(checked) {
  const problems = problemsOf(checked);
  if (problems.length === 0) return '';

  const lacksSignIn = checked.checks.findings.some(({ kind }) => kind === 'no_sign_in');
  const SignIn = html`<p><a class="button quiet" href="${linkTo('editor', checked.campaign.id)}">${own().addSignIn}</a></p>`;
  return html`
    <div class="quote outline problems">
      <h2>${own().fix(problems.length)}</h2>
      ${problems.map((text) => html`<p class="hint problem">${Icon('alert')}${text}</p>`)}
      ${lacksSignIn && canOperate() && SignIn}
    </div>`;
}
