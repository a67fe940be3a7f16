// The list of winners, with its filters and the Excel report.
/** @import { Campaign, Schemas } from '../api-types.js' */
import { api, apiUrl, campaignPath } from '../api.js';
import { nameOf } from '../campaign-texts.js';
import { paidWords, reasonWords } from '../coupon-cancel.js';
import { grantWords } from '../coupon-grant-words.js';
import { zone } from '../dates.js';
import { count, html, Icon, Select } from '../html.js';
import { openingNames } from '../quantities-texts.js';
import { quantityWords } from '../quantities-words.js';
import { keyName } from '../rules.js';
import { clockTime, day } from '../times.js';
import { canCancel } from '../ui.js';
import { ParticipantFiles } from './participants.js';
import { Pager, Search } from './pager.js';
import { eventWords } from './words.js';

/** `cursors` has the rank after which each page begins, up to the current one. @typedef {{ filter: Record<string, string>, cursors: number[] }} Wanted */
/** @typedef {Wanted & Schemas['WinnerPage']} WinnerList */
/** @typedef {Schemas['Winner']} Winner */
/** @typedef {{ campaign: Campaign, page: Schemas['EventPage'], results: Schemas['Results'], list: WinnerList }} Shown */
/** @typedef {{ title: string, text: (winner: Winner) => unknown }} Column */

const PAGE = 10;

/** @type {Wanted} */
export const FIRST_WINNERS = { filter: {}, cursors: [0] };

/** Leaves out the empty fields. @param {Wanted['filter']} filter */
const given = (filter) =>
  Object.fromEntries(Object.entries(filter).flatMap(([name, value]) => (value.trim() ? [[name, value.trim()]] : [])));

/** @param {string} id @param {Wanted} wanted @returns {Promise<WinnerList>} */
export async function readWinners(id, { filter, cursors }) {
  const query = new URLSearchParams({ ...given(filter), after: String(cursors.at(-1)), limit: String(PAGE) });
  return { ...(await api(`${campaignPath(id)}/winners?${query}`)), filter, cursors };
}

/** A plain link lets the browser write a million rows to the disk while they arrive. @param {Campaign} campaign @param {Wanted} list */
export function Excel(campaign, list) {
  const filter = given(list.filter);
  const query = new URLSearchParams({
    lang: document.documentElement.lang,
    zone: zone(),
    as_report: 'true',
    ...filter,
    // Unless a state is chosen, the sheet has as many coupons as the tables call won.
    ...(!filter.state && { without_cancelled: 'true' }),
  });
  const href = apiUrl(`${campaignPath(campaign.id)}/winners.xlsx?${query}`);
  return html`
    ${ParticipantFiles(campaign, filter.round)}
    <a class="button quiet" href="${href}" download>${Icon('download')}${eventWords().excel}</a>`;
}

/** @param {string} [at] */
const shortTime = (at) => at && `${day(at)} ${clockTime(at, 0).slice(0, 5)}`;

/** @param {Winner} winner */
function remarksOf(winner) {
  const { state, grant_reason: grant, replaced_by_rank: successor, cancel_reason: reason } = winner;
  const remarks = [grant && grantWords().granted(grantWords().reasons[grant])];

  if (successor) remarks.push(grantWords().replacedBy(String(successor)));
  else if (state === 'used') remarks.push(shortTime(winner.redeemed_at), winner.redeemed_by);
  else if (state === 'cancelled') remarks.push(shortTime(winner.cancelled_at), reason && reasonWords(reason));
  remarks.push(winner.confirming_order && paidWords(winner.confirming_order));
  return remarks.filter(Boolean).join(' · ');
}

/** The columns between the code and the state. @param {Shown} shown @returns {Column[]} */
function columnsOf({ campaign, page, results }) {
  const t = eventWords();
  const names = openingNames(campaign);
  /** @type {Column[]} */
  const columns = [];

  if (campaign.rounds) {
    /** @param {Winner} winner */
    const rowOf = ({ round }) => results.quantities.rows.find((row) => row.round === round) ?? { round };
    columns.push({ title: names.title, text: (winner) => names.long(rowOf(winner)) });
  }
  for (const name of Object.keys(campaign.choices ?? {})) {
    columns.push({ title: keyName(name, page), text: (winner) => nameOf(page, winner.choice?.[name] ?? '') });
  }
  if (Number(campaign.max_quantity) > 1) {
    columns.push({ title: t.quantity, text: ({ quantity = 1 }) => t.coupons(quantity) });
  }

  columns.push({ title: t.rank, text: ({ rank }) => t.nthRank(count(rank)) });
  columns.push({ title: t.wonAt, text: (winner) => shortTime(winner.won_at) });
  return columns;
}

/** @param {Shown} shown @returns {Record<string, string>} */
function stateNames({ campaign, results }) {
  const t = eventWords();
  return {
    ...t.states,
    // Without payments, only a queued win can end without a coupon.
    ...(!campaign.hold_seconds && { lapsed: t.notAdmitted }),
    // A recall ends reservations that their customers could still have paid.
    ...(campaign.recall && { lapsed: t.unissued }),
    // A partner's code may have been used elsewhere.
    ...(results.quantities.total.used === undefined && { unused: t.issued }),
  };
}

/** @param {string} campaign @param {Winner} winner @param {Column[]} columns @param {Record<string, string>} states */
function Row(campaign, winner, columns, states) {
  const t = eventWords();
  const { rank, user, code, state } = winner;
  const stateName = state === 'unused' && !code ? t.awaitsCode : states[state];
  const Cancel = html`
    <button id="cancel-${rank}" class="plain" data-do="cancelCoupon" value="${rank}"
      aria-label="${t.cancel}: ${user}">${t.cancel}</button>`;
  return html`
    <tr>
      <th scope="row"><a href="person#${new URLSearchParams({ find: user, campaign, rank: String(rank) })}">${user}</a></th>
      <td class="code">${code}</td>
      ${columns.map(({ text }) => html`<td class="term">${text(winner)}</td>`)}
      <td class="outcome" id="state-${rank}" tabindex="-1"><span class="status ${state}">${stateName}</span></td>
      <td class="change soft">${remarksOf(winner)}</td>
      <td class="action">${state === 'unused' && code && canCancel() && Cancel}</td>
    </tr>`;
}

/** The content of `#winners`. @param {Shown} shown */
export function WinnerRows(shown) {
  const t = eventWords();
  const { winners, matching, next, cursors } = shown.list;
  if (winners.length === 0) return html`<p class="empty"><b>${t.noMatch}</b>${t.noMatchWhy}</p>`;

  const columns = columnsOf(shown);
  const states = stateNames(shown);
  const titles = [t.user, t.code, ...columns.map(({ title }) => title), t.state, t.remarks];
  const range = { first: (cursors.length - 1) * PAGE, size: PAGE, total: matching, hasNext: next !== undefined };
  return html`
    <div class="scroll" tabindex="0" role="group" aria-label="${t.winnerList}">
      <table class="winners">
        <thead><tr>
          ${titles.map((title) => html`<th scope="col">${title}</th>`)}
          <th scope="col"><span class="hidden">${t.action}</span></th>
        </tr></thead>
        <tbody>${winners.map((winner) => Row(shown.campaign.id, winner, columns, states))}</tbody>
      </table>
    </div>
    ${Pager('winners', { action: 'turnWinners', ...range })}`;
}

/** The states that this event can have, as options of a menu. @param {Shown} shown */
function stateOptions(shown) {
  const hasPayments = shown.campaign.hold_seconds > 0;
  const { lapsed, queued = 0, unknown = 0 } = shown.results.total;
  /** @type {Record<string, unknown>} */
  const occurs = { held: hasPayments, lapsed: hasPayments || lapsed, queued, unknown };
  const states = Object.entries(stateNames(shown)).filter(([state]) => occurs[state] ?? true);
  return [['', eventWords().allStates], ...states];
}

/** @param {Shown} shown */
export function Winners(shown) {
  const t = eventWords();
  const { campaign, results, list } = shown;
  const names = openingNames(campaign);
  const rounds = results.rounds.map((row) => [String(row.round), names.long(row)]);
  const { find = '', round, state } = list.filter;
  return html`
    <div class="heading">
      <h2>${t.winners}</h2>
      <div id="excel" class="row">${Excel(campaign, list)}</div>
    </div>
    <form class="row filters" role="search" name="winners" aria-label="${t.winners}">
      ${Search('find', find, t.find, t.findHint)}
      ${rounds.length > 1 && Select('round', names.title, [['', quantityWords().allRounds], ...rounds], round)}
      ${Select('state', t.state, stateOptions(shown), state)}
    </form>
    <div id="winners">${WinnerRows(shown)}</div>`;
}
