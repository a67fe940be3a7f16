// The page of one event: a header with its state and main action, and tabs. `#campaign=ID&tab=share` opens a tab.
/** @import { Campaign } from '../api-types.js' */
/** @import { Words } from '../campaign-state.js' */
/** @import { Data } from './data.js' */
import { params } from '../api.js';
import { Braked, Emergency } from '../campaign-brakes.js';
import { ActionButton, State, Thumbnail } from '../campaign-state.js';
import { linkTo, stateOf, textOf } from '../campaign-texts.js';
import { History } from '../campaigns-history.js';
import { Problems } from '../campaigns-problems.js';
import { Share } from '../campaigns-share.js';
import { timeWords } from '../dates.js';
import { html, Icon } from '../html.js';
import { nextRoundAt, nextText } from '../quantities-texts.js';
import { firstOpening } from '../rules-rounds.js';
import { canOperate } from '../ui.js';
import { Details, Readiness } from './details.js';
import { Figures, hasOpened } from './figures.js';
import { Report } from './report.js';
import { eventWords } from './words.js';

/** @typedef {(t: Words, data: Data) => unknown} Part */

/** Once an event with rounds has begun, its next opening matters most. @param {Words} t @param {Campaign} campaign */
function openingText(t, campaign) {
  const { draft, next_opening: next } = campaign;
  if (campaign.reopens_at && next) return t.reopens(timeWords(next.at));

  const nextRound = campaign.state === 'closed' ? undefined : nextRoundAt(campaign);
  if (nextRound) return nextText(nextRound);

  const first = firstOpening(campaign);
  const at = next && Date.parse(next.at) > Date.parse(first) ? next.at : first;
  if (!(Date.parse(at) > 0)) return draft ? t.whenPublished : '';
  return (hasOpened(campaign) && at === first ? eventWords().opened : eventWords().opens)(timeWords(at));
}

/** The likely next step is the main button. @type {Part} */
function Header(t, { campaign, page }) {
  const { id, draft } = campaign;
  const isPaused = stateOf(campaign) === 'paused' || Boolean(campaign.reopens_at);
  const action = canOperate() && (draft ? 'publish' : isPaused && 'resume');
  const line = [textOf(page.benefit), openingText(t, campaign)].filter(Boolean).join(' · ');
  return html`
    <p><a class="back" href="#">${Icon('back')}${t.back}</a></p>
    <div class="title event">
      ${Thumbnail(page.picture)}
      <div class="name">
        <div class="row"><h1 tabindex="-1">${campaign.title}</h1>${State(t, campaign)}</div>
        <p class="soft">${line}</p>
      </div>
      <div class="row">
        ${canOperate() && html`<a class="button quiet" href="${linkTo('editor', id)}">${t.editor}</a>`}
        ${!draft && html`<a class="button ${action && 'quiet'}" href="${linkTo('live', id)}">${t.live}</a>`}
        ${action && ActionButton(t, action, id, { isMain: true })}
      </div>
    </div>`;
}

/** The order of the blocks never changes. A block without content is left out. @type {Part} */
const Overview = (t, data) => html`
  <div class="across">
    <div id="figures">${Figures(data)}</div>
    <div id="report">${Report(data)}</div>
  </div>
  <div id="details">${Details(t, data)}</div>
  <div id="readiness">${Readiness(t, data)}</div>`;

/** @param {Data} data */
const KnownProblems = ({ campaign, checks }) => checks && Problems({ campaign, checks });

/** @type {Part} */
export function EventPage(t, data) {
  const { campaign, page, history } = data;
  const hasEmergency = canOperate() && !campaign.recall && !campaign.draft;
  /** @type {Record<string, Part>} */
  const tabs = {
    overview: Overview,
    share: Share,
    history: () => History({ campaign, page, ...history }),
    // Pausing again moves or cancels the reopening, so a timed pause keeps that button.
    ...(hasEmergency && { emergency: () => Emergency(data, campaign.reopens_at ? campaign.state : stateOf(campaign)) }),
  };

  const asked = params().has('published') ? 'share' : params().get('tab');
  const shown = Object.keys(tabs).find((name) => name === asked) ?? 'overview';
  /** @param {string} name */
  const Tab = (name) =>
    html`<button data-do="showTab" value="${name}" aria-pressed="${String(name === shown)}">${t.tabs[name]}</button>`;
  return html`
    ${Header(t, data)}
    ${Braked(data)}
    <nav class="tabs sections" aria-label="${campaign.title}">${Object.keys(tabs).map(Tab)}</nav>
    ${['overview', 'share'].includes(shown) && html`<div id="problems">${KnownProblems(data)}</div>`}
    <div class="split">${tabs[shown](t, data)}</div>`;
}
