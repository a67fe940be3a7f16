// The editor's frame: the bar, the rules as a sentence, the form, and the phone.
import { find, say } from './actions.js';
import { serverNow } from './api.js';
import { common } from './common-words.js';
import { gapOf, offerOf } from './editor-definition.js';
import { Form } from './editor-form.js';
import { flag, html, Icon, Switch } from './html.js';
import { previewStates, showPreview } from './preview.js';
import { patch } from './redraw.js';
import { details, sentenceParts } from './rules.js';
import { isDark, Tools } from './ui.js';

export const exitOf = (work) => (work.isPublished ? `campaigns#campaign=${work.campaign.id}` : '#');

export const Editor = (t, work) => html`
  <a class="skip" href="#main">${common().skip}</a>
  <header class="bar editing">
    <a class="plain" href="${exitOf(work)}" aria-label="${work.isPublished ? t.toEvent : t.toKinds}">${Icon('back')}</a>
    <div class="row">
      <h1 tabindex="-1">${work.isPublished ? t.editTitle : t.title}</h1>
      <span class="tag" id="kind"></span>
    </div>
    ${Tools()}
    <div class="row" id="actions"></div>
  </header>
  <main id="main" class="editor">
    <div>
      <section id="readback" class="readback" aria-label="${t.summary}"></section>
      <form id="form" novalidate>${Form(t, work)}</form>
    </div>
    <section class="preview" aria-label="${t.preview}">
      <div class="row" id="preview-controls"></div>
      <div class="phone" tabindex="0" role="group" aria-label="${t.phone}"><div id="phone"></div></div>
    </section>
  </main>`;

function kindName(t, { entry, hold, repeat, choices }) {
  if (Number(entry.amount) || Number(hold.amount)) return t.kinds[Number(entry.amount) ? 'draw' : 'pay'][0];
  return t.kinds[repeat === 'once' && choices.length ? 'choice' : repeat]?.[0] ?? t.hasRounds;
}

function Actions(t, work) {
  const busy = html`aria-disabled="${String(work.isBusy)}"`;
  const status = work.isBusy ? t.saving : work.isJustSaved ? t.justSaved : '';
  return html`
    <small id="saved" class="soft">${status}</small>
    ${!work.isPublished && html`<button class="button quiet" id="save" data-do="save" ${busy}>${t.saveDraft}</button>`}
    <button class="button" id="finish" data-do="finish" ${busy}>${work.isPublished ? t.save : t.publish}</button>`;
}

// An event with a missing date or a blank condition has no rules to tell.
export const hasRules = (answers) => [undefined, 'data'].includes(gapOf({ ...answers, title: '-' }));

// Only the server knows the days of daily rounds, and it rejects a schedule without any.
const hasDays = ({ rounds, calendar }) => !rounds?.daily || Boolean(calendar);

function Readback(t, work, campaign, offer) {
  const Part = (part) =>
    part.field ? html`<a href="#form" data-do="jump" data-field="${part.field}">${part.text}</a>` : part;
  const { problem } = work;
  const Refusal = () => html`<p class="warning" id="problem" tabindex="-1">${Icon('alert')}${problem.text(t)}</p>`;
  const hasPlace = problem && document.getElementById(`${problem.question}-hint`);
  const isTold = hasRules(work.answers) && hasDays(campaign);
  return html`
    <p class="sentence">${isTold ? sentenceParts(campaign, offer).map(Part) : t.incomplete}</p>
    <p class="soft">${isTold && details(campaign, offer).join(' · ')}</p>
    ${problem && !hasPlace && Refusal()}
    ${problem?.isConflict && html`<button class="button quiet" data-do="loadLatest">${t.loadLatest}</button>`}`;
}

function drawPreview(t, { preview, plan }, definition, offer) {
  const lists = Object.entries(definition.choices ?? {}).filter(([, values]) => values.length);
  const campaign = {
    opens_at: new Date(serverNow()).toISOString(),
    ...definition,
    choices: Object.fromEntries(lists),
    shares_stock: definition.stock < plan.sumOfRows,
  };
  const states = previewStates(campaign);
  const state = states.includes(preview.state) ? preview.state : states[0];
  const dark = preview.dark ?? isDark();
  const options = Object.fromEntries(states.map((name) => [name, t.states[name]]));
  patch(
    find('#preview-controls'),
    html`${Switch('state', t.previewState, options, state)}
      <label class="check"><input type="checkbox" name="dark" ${flag('checked', dark)}>${t.dark}</label>`,
  );
  const page = JSON.parse(JSON.stringify(offer));
  showPreview(find('#phone'), { id: campaign.id, campaign, offer: page, win: plan.nextWin, state, dark });
}

// Shows everything that follows from the answers.
export function reflect(t, work) {
  const form = find('#form');
  // An upload can end after the person has left.
  if (!form || work.address !== location.hash) return;
  const [campaign, offer] = [work.preliminary, offerOf(work.answers)];
  patch(form, Form(t, work));
  form.toggleAttribute('data-unsaved', work.isUnsaved);
  form.inert = work.isBusy;
  find('#kind').textContent = kindName(t, work.answers);
  patch(find('#actions'), Actions(t, work));
  patch(find('#readback'), Readback(t, work, campaign, offer));
  find('#readback').setAttribute('aria-busy', String(work.plan.isOutdated));
  if (hasRules(work.answers)) drawPreview(t, work, campaign, offer);
}

// Opens the section of a question, and puts the focus on it.
export function jump(question) {
  const control = document.getElementById(question) ?? find('#problem');
  const section = control?.closest('details');
  if (section) section.open = true;
  control?.focus({ preventScroll: true });
  control?.scrollIntoView({ block: 'center' });
}

export function showProblem(t, work, problem) {
  work.problem = problem;
  reflect(t, work);
  say(problem.text(t));
  jump(problem.question);
}
