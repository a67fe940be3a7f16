// What keeps an event from working. Overview, Share and Live show the same list.
/** @import { Campaign, Schemas } from './api-types.js' */
import { lacksFacts, noFacts } from './campaign-facts.js';
import { lacksPayPage, linkTo, noPayPage } from './campaign-texts.js';
import { words } from './campaigns-words.js';
import { html, Icon } from './html.js';
import { mistakeTexts } from './plan.js';
import { canOperate } from './ui.js';

/** @typedef {{ campaign: Campaign, page: Schemas['EventPage'], checks: Schemas['CampaignChecks'] }} Checked */
/**
 * @typedef {{ todo: Record<string, ((value: any) => string) | undefined>, harm: Record<string, string>,
 *   checkNames: Record<string, string>, addSignIn: string, tell: (name: string) => string, fix: (problems: number) => string }} Words
 */

/** @returns {Words} */
const own = () => (document.documentElement.lang === 'ko' ? words.ko : words.en);

/**
 * The header shows the state. The share tab offers no link to a page without a button, and asks for a missing address.
 * @param {Schemas['CampaignCheck']} check
 */
const isShownElsewhere = ({ name, value }) => ['opening', 'page'].includes(name) || (name === 'link' && !value.url);

/** @param {Checked} checked @returns {string[]} */
export function problemsOf({ campaign, page, checks: { checks, plan } }) {
  if (campaign.state === 'closed') return [];

  // A check with a text in `todo` is the marketer's to fix. Any other one concerns them only if it fails.
  const t = own();
  const problems = checks
    .filter((check) => !isShownElsewhere(check))
    .filter(({ name, ok, warning }) => !ok || (warning && t.todo[name]))
    .map(({ name, value }) => t.todo[name]?.(value) ?? `${t.harm[name] ?? t.harm.other} ${t.tell(t.checkNames[name])}`);

  if (lacksPayPage(campaign, page)) problems.push(noPayPage());
  if (lacksFacts(campaign)) problems.unshift(noFacts());

  // Days that share a total are a kind of event. Whoever has published one has read that.
  const mistakes = plan.mistakes.filter(({ kind }) => campaign.draft || kind !== 'stock_below_limits');
  return [...problems, ...mistakeTexts({ ...plan, mistakes }, page, campaign)];
}

/** @param {Checked} checked */
export function Problems(checked) {
  const problems = problemsOf(checked);
  if (problems.length === 0) return '';

  const lacksSignIn = checked.checks.checks.some(({ name, ok, warning }) => name === 'sign_in' && (!ok || warning));
  const SignIn = html`<p><a class="button quiet" href="${linkTo('editor', checked.campaign.id)}">${own().addSignIn}</a></p>`;
  return html`
    <div class="quote outline problems">
      <h2>${own().fix(problems.length)}</h2>
      ${problems.map((text) => html`<p class="hint problem">${Icon('alert')}${text}</p>`)}
      ${lacksSignIn && canOperate() && SignIn}
    </div>`;
}
