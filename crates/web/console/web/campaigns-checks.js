// Whether an event can open: the checks of the server, and a rehearsal.
import { find, say } from './actions.js';
import { api, campaignPath } from './api.js';
import { problemsOf } from './campaigns-problems.js';
import { problemText } from './common-words.js';
import { FindingLine } from './findings.js';
import { count, Figure, flag, html, Icon } from './html.js';
import { paceText } from './pace-words.js';
import { Plan } from './plan.js';
import { millis, seconds } from './times.js';
import { canOperate } from './ui.js';

const REHEARSAL_USERS = 100_000;
const REHEARSAL_SCRIPTS = 1_000;

// The problems, including the plan's mistakes, stand at the top of the page.
export function Checks(t, data) {
  const { findings, plan } = data.checks;
  const Details = html`
    <details>
      <summary>${t.details(findings.length)}</summary>
      <ul class="checks">${findings.map((finding) => FindingLine({ ...finding, subject: undefined }))}</ul>
    </details>`;
  return html`
    <section class="outline" aria-label="${t.checks}">
      <h2>${problemsOf(data).length > 0 ? t.checks : html`<span class="good">${Icon('check')}</span>${t.ready}`}</h2>
      ${Plan({ ...plan, mistakes: [] }, data.page, data.campaign)}
      ${canOperate() && findings.length > 0 && Details}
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
  const { pace } = result;
  const hasPassed = result.exact && pace?.kept !== false;
  return html`
    <h2 tabindex="-1">${Icon(hasPassed ? 'check' : 'alert')}${hasPassed ? t.passed : t.failed}</h2>
    <p>${hasPassed ? t.rehearsed(count(users), seconds(result.elapsed_ms)) : t.failedWhy}</p>
    ${pace && html`<p>${(pace.kept ? t.paceKept : t.paceMissed)(paceText(pace.per_minute))}</p>`}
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

export const Rehearsal = (t, rehearsal, isRehearsing) => html`
  <section class="rehearse">
    ${rehearsal ? Outcome(t, rehearsal) : Invitation(t)}
    <button class="button quiet" data-do="rehearse" ${flag('disabled', isRehearsing)}>
      ${isRehearsing ? t.running(count(REHEARSAL_USERS)) : rehearsal ? t.again : t.rehearse}
    </button>
  </section>`;

export async function rehearse(button, t, page) {
  const { data } = page;
  data.isRehearsing = true;
  page.update();
  say(t.running(count(REHEARSAL_USERS)));
  const request = api(`${campaignPath(data.campaign.id)}/rehearsal`, {
    method: 'POST',
    body: { users: REHEARSAL_USERS, scripts: REHEARSAL_SCRIPTS },
  });
  data.rehearsal = await request.catch((problem) => ({ problem }));
  data.isRehearsing = false;
  if (page.data !== data) return;
  page.draw();
  say('');
  find('.rehearse h2')?.focus();
}
