// Whether an event can open: the checks of the server, and a rehearsal.
import { find, say } from './actions.js';
import { api, campaignPath } from './api.js';
import { lacksPayPage } from './campaign-texts.js';
import { problemText } from './common-words.js';
import { count, Figure, html, Icon } from './html.js';
import { Plan } from './plan.js';
import { millis, seconds } from './times.js';
import { me } from './ui.js';

const REHEARSAL_USERS = 100_000;
const REHEARSAL_SCRIPTS = 1_000;

// A server that believes the user id in a request cannot know who opens the page.
const hasButton = () => me.users !== 'body';

// Without a button, an event with an intake topic needs no page and no link.
export const isOnlyByTopic = (campaign) => Boolean(campaign.intake_topic) && !hasButton();

export const NoButton = (t, campaign) =>
  !hasButton() &&
  !isOnlyByTopic(campaign) &&
  html`
  <div class="warning">
    <b>${Icon('alert')}${t.noButton}</b>
    <p>${t.noButtonWhy}</p>
    <p>${t.noButtonAsk} <code>--links-only</code>, <code>--user-header</code>, <code>--jwt-issuer</code> (docs/event-page.md)</p>
  </div>`;

function verdict(t, { ready, checks }, campaign) {
  if (!ready) return t.fix(checks.filter(({ ok }) => !ok).length);
  if (!hasButton() && !isOnlyByTopic(campaign)) return t.readyWithoutButton;
  return campaign.state === 'scheduled' ? t.ready : t.server;
}

// The checks of the server know neither the next round nor the link for payments.
function completeChecks({ checks: { ready, checks }, campaign, page }) {
  const next = campaign.next_opening;
  const all = checks.map((one) => (one.name === 'opening' ? { ...one, value: { ...one.value, next } } : one));
  if (!lacksPayPage(campaign, page)) return { ready, checks: all };
  return { ready: false, checks: [...all, { name: 'pay', ok: false }] };
}

export function Checks(t, data) {
  const checks = completeChecks(data);
  const Check = ({ name, ok, warning, value }) => html`
    <li class="${!ok && 'bad'}">
      ${Icon(ok && !warning ? 'check' : 'alert')}<span>${t.checkNames[name]}</span><span>${t.check[name](value)}</span>
    </li>`;
  return html`
    <section aria-label="${t.checks}">
      <h2>${verdict(t, checks, data.campaign)}</h2>
      <ul class="checks">${checks.checks.toSorted((a, b) => a.ok - b.ok).map(Check)}</ul>
      ${Plan(data.checks.plan, data.page)}
    </section>`;
}

function Scripts(t, { count: scripts, won, fair_share: fair, has_draw: hasDraw }) {
  const share = fair < 10 ? Number(fair.toPrecision(2)) : Math.round(fair);
  const text = t.scriptsWon(count(scripts), count(won), share < 10 ? share : count(share));
  if (hasDraw || won <= 2 * fair) return html`<p>${text} ${hasDraw && t.scriptsDrawn}</p>`;
  return html`<div class="warning"><b>${Icon('alert')}${t.scriptsWin}</b><p>${text} ${t.scriptsRemedy}</p></div>`;
}

function Outcome(t, { users, stock, result, error, problem }) {
  if (!result) {
    const refusal = problem && (problem.name === 'no_rehearsal_now' ? t.noRehearsalNow : problemText(problem));
    return html`<h2 tabindex="-1">${Icon('alert')}${t.notRehearsed}</h2><p>${refusal ?? t.rehearsalError(error)}</p>`;
  }
  return html`
    <h2 tabindex="-1">${Icon(result.exact ? 'check' : 'alert')}${result.exact ? t.passed : t.failed}</h2>
    <p>${result.exact ? t.rehearsed(count(users), seconds(result.elapsed_ms)) : t.failedWhy}</p>
    <dl class="figures">
      ${Figure({ label: t.won, value: count(result.won), unit: `/ ${count(stock)}` })}
      ${Figure({ label: t.twice, value: count(result.twice) })}
      ${Figure({ label: t.over, value: count(result.over) })}
      ${!result.scripts?.has_draw && Figure({ label: t.overtaken, value: count(result.passed) })}
      ${Figure({ label: t.slow, value: millis(result.p99_us), unit: 'ms' })}
    </dl>
    ${result.scripts && Scripts(t, result.scripts)}`;
}

const Invitation = (t) =>
  html`<h2>${t.rehearsal}</h2><p>${t.rehearsalLead(count(REHEARSAL_USERS), count(REHEARSAL_SCRIPTS))}</p>`;

export const Rehearsal = (t, rehearsal) => html`
  <section class="rehearse">
    ${rehearsal ? Outcome(t, rehearsal) : Invitation(t)}
    <button class="button quiet" data-do="rehearse">${rehearsal ? t.again : t.rehearse}</button>
  </section>`;

export async function rehearse(button, t, page) {
  const { data } = page;
  button.disabled = true;
  button.textContent = t.running(count(REHEARSAL_USERS));
  say(button.textContent);
  const request = api(`${campaignPath(data.campaign.id)}/rehearsal`, {
    method: 'POST',
    body: { users: REHEARSAL_USERS, scripts: REHEARSAL_SCRIPTS },
  });
  data.rehearsal = await request.catch((problem) => ({ problem }));
  if (page.data !== data) return;
  page.draw();
  say('');
  find('.rehearse h2').focus();
}
