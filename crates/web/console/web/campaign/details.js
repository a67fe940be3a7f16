// The two cards at the end of an event's page: its settings, and whether it is ready.
/** @import { Words } from '../campaign-state.js' */
/** @import { Data } from './data.js' */
import { ActionButton } from '../campaign-state.js';
import { linkTo } from '../campaign-texts.js';
import { Checks, Rehearsal } from '../campaigns-checks.js';
import { Codes } from '../campaigns-codes.js';
import { Draw } from '../campaigns-draw.js';
import { Intake } from '../campaigns-intake.js';
import { html, Icon } from '../html.js';
import { paceText, paceWords } from '../pace-words.js';
import { adjusted } from '../rules-limits.js';
import { periodText, shownSchedule } from '../rules-rounds.js';
import { choiceTimeWords, spanWords, termsOf } from '../rules.js';
import { canOperate } from '../ui.js';
import { eventWords } from './words.js';

/** Pairs of a title and its lines. The quantities are not among them, because the table has those. @param {Data} data */
function settingsOf({ campaign, page, share }) {
  const t = eventWords();
  const terms = termsOf(adjusted(campaign), page);
  /** @type {[string, unknown[]][]} */
  const settings = [
    [t.schedule, [terms.schedule, shownSchedule(campaign).closes_at && periodText(campaign)]],
    [t.ownTimes, campaign.choice_times ? choiceTimeWords(campaign, page) : []],
    [t.limit, terms.limits],
    [t.conditions, terms.conditions],
    [t.offerTime, [campaign.offer_seconds && spanWords(campaign.offer_seconds)]],
    [paceWords().title, [campaign.pace_per_minute !== undefined && paceText(campaign.pace_per_minute)]],
    [t.valid, [t.validity(campaign)]],
    [t.link, [!campaign.draft && share.link]],
    [t.id, [html`<code>${campaign.id}</code>`]],
    [t.labels, [campaign.labels?.length && html`${campaign.labels.map(Label)}`]],
    [t.note, [campaign.note]],
  ];
  return settings.flatMap(([title, lines]) => (lines.some(Boolean) ? [{ title, lines: lines.filter(Boolean) }] : []));
}

/** @param {string} label */
const Label = (label) => html`<a class="tag" href="#${new URLSearchParams({ find: label })}">${label}</a> `;

/** The content of `#details`. @param {Words} t @param {Data} data */
export function Details(t, data) {
  const { campaign, checks } = data;
  const { id, draft, draw } = campaign;
  const takesCodes = canOperate() && campaign.imported_codes && !campaign.recall && !campaign.grants_paused;
  const rows = settingsOf(data).map(
    ({ title, lines }) => html`<div><dt>${title}</dt>${lines.map((line) => html`<dd>${line}</dd>`)}</div>`,
  );
  const Buttons = html`
    <p class="row actions">
      <a class="button quiet" href="${linkTo('editor', id, 'copy')}">${Icon('copy')}${t.copy}</a>
      ${draft && ActionButton(t, 'delete', id)}
    </p>`;
  return html`
    ${draw && !draft && Draw(t, draw, data.isDrawing)}
    <section class="box">
      <h2>${eventWords().details}</h2>
      <dl class="settings">${rows}</dl>
      ${canOperate() && Buttons}
    </section>
    ${Intake(campaign)}
    ${takesCodes && checks && Codes(t, { campaign, checks })}`;
}

/** The content of `#readiness`. @param {Words} t @param {Data} data */
export function Readiness(t, data) {
  const { campaign, checks } = data;
  if (campaign.state === 'closed') return '';

  const canRehearse = canOperate() && ['draft', 'scheduled'].includes(campaign.state);
  return html`
    <div class="box">
      ${checks ? Checks(t, data) : html`<p class="soft">${eventWords().checking}</p>`}
      ${canRehearse && Rehearsal(t, data.rehearsal, data.isRehearsing)}
    </div>`;
}
