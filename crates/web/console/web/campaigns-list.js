// The list of events. `#sort=won` sorts it by a column, and `#sort=-won` in reverse.
/** @import { Campaign, Schemas } from './api-types.js' */
/** @import { Words } from './campaign-state.js' */
import { api, params } from './api.js';
import { Stopped } from './campaign-brakes.js';
import { ActionButton, State, Thumbnail } from './campaign-state.js';
import { linkTo, stateOf, stateWords, textOf } from './campaign-texts.js';
import { count, flag, html, Icon } from './html.js';
import { countsOf, leftText, nextRoundAt, nextText, rateOf } from './quantities-texts.js';
import { quantityWords } from './quantities-words.js';
import { periodText } from './rules-rounds.js';
import { canOperate } from './ui.js';

/** @typedef {Schemas['Overview']} Overview */
/** @typedef {Schemas['CampaignSummary']} Summary */

const PAGE = 50;
// Sorting needs all events that match.
const SORTABLE = 1000;
const STATES = ['draft', 'scheduled', 'open', 'paused', 'sold_out', 'closed'];
const ROW_ACTIONS = /** @type {const} */ ({ draft: 'publish', open: 'pause', paused: 'resume' });

/** The value by which each column sorts. @satisfies {Record<string, (campaign: Campaign) => string | number>} */
const COLUMNS = {
  name: ({ title = '' }) => title,
  state: (campaign) => STATES.indexOf(stateOf(campaign)),
  // A draft that opens at once has the time 0.
  period: ({ opens_at: opening = '' }) => Date.parse(opening) || Number.MAX_VALUE,
  won: (campaign) => countsOf(campaign).won,
  rate(campaign) {
    const { won } = countsOf(campaign);
    const { used } = countsOf(campaign);
    return won && used !== undefined ? used / won : -1;
  },
};

/** @param {URLSearchParams} asked @param {number} skip */
function readPage(asked, skip) {
  const query = new URLSearchParams({ limit: String(PAGE), skip: String(skip), find: asked.get('find') ?? '' });
  if (asked.get('state')) query.set('state', String(asked.get('state')));
  return api(`overview?${query}`);
}

/** Adds the next page to a list. @param {URLSearchParams} asked @param {Overview} list */
export async function readMore(asked, list) {
  const { campaigns, summaries, matching } = await readPage(asked, list.campaigns.length);
  Object.assign(list, {
    matching,
    campaigns: [...list.campaigns, ...campaigns],
    summaries: { ...list.summaries, ...summaries },
  });
}

/** @param {URLSearchParams} asked @param {number} [rows] as many as the list has shown @returns {Promise<Overview>} */
export async function readList(asked, rows = 0) {
  const list = await readPage(asked, 0);
  // A state without events has no tab, so nothing would show that it filters the list.
  const state = asked.get('state');
  if (state && !list.states[state]) {
    const isCurrent = String(params()) === String(asked);
    asked.delete('state');
    if (isCurrent) history.replaceState(null, '', `#${asked}`);
    return readList(asked);
  }

  const order = asked.get('sort') ?? '';
  const [, valueOf] = Object.entries(COLUMNS).find(([name]) => name === order.replace('-', '')) ?? [];
  const isSorted = valueOf && list.matching <= SORTABLE;
  while (list.campaigns.length < Math.min(list.matching, isSorted ? SORTABLE : rows)) await readMore(asked, list);
  if (!isSorted) return list;

  const { compare } = new Intl.Collator(document.documentElement.lang, { numeric: true });
  list.campaigns.sort((...pair) => {
    const [a, b] = pair.map((campaign) => valueOf(campaign));
    return (order.startsWith('-') ? -1 : 1) * (typeof a === 'string' ? compare(a, String(b)) : a - Number(b));
  });
  return list;
}

/** @param {Words} t @param {Campaign} campaign */
function RowAction(t, campaign) {
  const { id, title, draw } = campaign;
  const state = stateOf(campaign);
  const suffix = html`<span class="hidden">: ${title}</span>`;
  /** @param {string} screen @param {string} text */
  const Link = (screen, text) => html`<a class="button quiet" href="${linkTo(screen, id)}">${text}${suffix}</a>`;
  if (state === 'closed' || state === 'sold_out' || !canOperate()) return Link('campaigns', t.results);
  if (draw?.state === 'due') return Link('campaigns', t.draw);
  return state === 'scheduled' ? Link('editor', t.editor) : ActionButton(t, ROW_ACTIONS[state], id, { suffix });
}

/** @param {Words} t @param {Campaign} campaign */
function Period(t, campaign) {
  const next = nextRoundAt(campaign);
  const text = periodText(campaign);
  return html`${text || t.whenPublished}${next && html`<small>${nextText(next)}</small>`}`;
}

/** Only the event's page reads the uses from the shop's table. @param {Words} t @param {Campaign} campaign */
function Rate(t, campaign) {
  const { won } = countsOf(campaign);
  const { used } = countsOf(campaign);
  if (!won) return '–';
  if (used !== undefined) return `${rateOf({ won, used })}%`;
  return campaign.imported_codes
    ? quantityWords().unknown
    : html`<a href="${linkTo('campaigns', campaign.id)}">${t.rateInResults}</a>`;
}

/** @param {Words} t @param {Campaign} campaign */
function Stock(t, campaign) {
  const counts = countsOf(campaign);
  const { won, quantity, pending } = counts;
  return html`
    <span><b>${count(won)}</b> / ${count(quantity)}</span>
    <progress max="${quantity}" value="${won}" aria-label="${t.won}: ${campaign.title}"></progress>
    ${pending > 0 && html`<small>${quantityWords().pending(pending)}</small>`}
    ${campaign.state !== 'closed' && html`<small>${quantityWords().unitsLeft(leftText(counts))}</small>`}`;
}

/** @param {Words} t @param {Campaign} c @param {Summary} summary */
const Row = (t, c, summary) => html`
  <tr>
    <th scope="row">
      <div class="named">
        ${Thumbnail(summary.picture)}
        <div><a href="${linkTo('', c.id)}">${c.title}</a><small>${textOf(summary.benefit)}</small></div>
      </div>
    </th>
    <td>${State(t, c)}${Stopped(c)}</td>
    <td class="period">${Period(t, c)}</td>
    <td class="stock">${Stock(t, c)}</td>
    <td class="rate" data-label="${t.rate}">${Rate(t, c)}</td>
    <td>${RowAction(t, c)}</td>
  </tr>`;

/** @param {string} label @param {string} name */
function SortingHeader(label, name) {
  const [isUp, isDown] = [name, `-${name}`].map((order) => params().get('sort') === order);
  return html`
    <th scope="col" ${flag('aria-sort="ascending"', isUp)} ${flag('aria-sort="descending"', isDown)}>
      <button class="plain" data-do="sort" value="${isUp ? '-' : ''}${name}">${label}${Icon('down')}</button>
    </th>`;
}

/** @param {Words} t @param {Overview} list */
function Table(t, { campaigns, summaries, matching }) {
  const names = /** @type {(keyof typeof COLUMNS)[]} */ (Object.keys(COLUMNS));
  return html`
    <table class="campaigns">
      <thead><tr>
        ${names.map((name) => (matching > SORTABLE ? html`<th scope="col">${t[name]}</th>` : SortingHeader(t[name], name)))}
        <th scope="col"><span class="hidden">${t.action}</span></th>
      </tr></thead>
      <tbody>${campaigns.map((campaign) => Row(t, campaign, summaries[campaign.id]))}</tbody>
    </table>`;
}

/** @param {Words} t @param {Overview['states']} states @param {number} all */
function Filter(t, states, all) {
  const chosen = params().get('state') ?? '';
  /** @param {string} state @param {string} name @param {number} number */
  const Tab = (state, name, number) => html`
    <button type="button" data-do="filter" value="${state}" aria-pressed="${String(state === chosen)}">
      ${name} <small>${count(number)}</small>
    </button>`;
  const present = STATES.filter((state) => states[state]);
  return html`
    <form class="filter" role="search" name="search">
      <input type="search" name="find" value="${params().get('find')}" placeholder="${t.find}" aria-label="${t.find}">
      <div class="tabs" role="group" aria-label="${t.state}">
        ${Tab('', t.all, all)}${present.map((state) => Tab(state, stateWords(state), states[state]))}
      </div>
    </form>`;
}

/** @param {Words} t @param {Overview} list */
export function List(t, list) {
  const { campaigns, matching, states, older } = list;
  const all = Object.values(states).reduce((sum, number) => sum + number, 0);
  const isFiltered = all > 0 || params().get('find');
  const More = html`
    <p class="row more">
      <button class="button quiet" data-do="more">${t.more}</button>
      <span class="soft">${count(campaigns.length)} / ${count(matching)}</span>
    </p>`;
  const None = html`<p class="soft">${isFiltered ? t.noMatch : older ? t.noRecent : t.none}</p>`;
  return html`
    <div class="title">
      <h1 tabindex="-1">${t.title}</h1>
      ${canOperate() && html`<a class="button" href="editor">${Icon('plus')}${t.create}</a>`}
    </div>
    ${Boolean(isFiltered || older) && Filter(t, states, all)}
    ${campaigns.length > 0 ? Table(t, list) : None}
    ${campaigns.length < matching && More}
    ${matching > SORTABLE && html`<p class="soft more">${t.tooManyToSort(count(SORTABLE))}</p>`}
    ${older > 0 && html`<p class="soft more">${t.older(count(older))}</p>`}`;
}
