// The day-by-day table: all days of one store or of their sum, or all stores of one day. It prints the server's numbers.
/** @import { Campaign, Schemas } from '../api-types.js' */
/** @import { Row } from '../quantities-texts.js' */
import { serverNow } from '../api.js';
import { nameOf, stateOf, stateWords } from '../campaign-texts.js';
import { dayWords } from '../dates.js';
import { count, html, Select, Switch } from '../html.js';
import { lapsedText, leftText, nextText, openingNames, rateOf, sellOutText } from '../quantities-texts.js';
import { quantityWords } from '../quantities-words.js';
import { hasKeys } from '../rules-limits.js';
import { localDate } from '../rules-rounds.js';
import { keyName, withDaysAsRounds } from '../rules.js';
import { clockTime } from '../times.js';
import { canOperate } from '../ui.js';
import { Pager, Search } from './pager.js';

/** @typedef {{ by?: string, rows?: 'rounds' | 'values', value?: string, round?: string }} Selection */
/**
 * @typedef {object} Quantities
 * @property {Selection} selection
 * @property {Schemas['QuantityTable']} table
 * @property {Row[]} rounds those of the selected value, or of all values
 * @property {string} search a part of a value's name
 * @property {number} [first] index of the page's first row, once somebody has turned it
 * @property {boolean} [isChoosing] whether "Change" on a sum has led here
 */
/** @typedef {{ campaign: Campaign, page: Schemas['EventPage'], quantities: Quantities, results: Schemas['Results'] }} Shown */

const PAGE_ROWS = 14;
const ROWS_BEFORE_TODAY = 6;
const NONE = '–';

/** Leaves out the empty fields. @param {Record<string, string | undefined>} fields */
export const queryOf = (fields) =>
  new URLSearchParams(Object.entries(fields).flatMap(([name, value]) => (value ? [[name, value]] : [])));

/** @param {Shown} data */
function rowTitle({ campaign, page, quantities: { selection } }) {
  return selection.rows === 'rounds' ? openingNames(campaign).title : keyName(selection.by, page);
}

/** Whether the table has the stores of one day, each with a quantity of its own. @param {Quantities} quantities */
const canShutRound = ({ selection, table: { total, rows } }) =>
  canOperate() && Boolean(selection.round && total.quantity) && total.won === 0 && rows.some((row) => row.can_change);

/** One row would only repeat the figures. @param {Quantities} quantities */
export const hasTable = ({ selection, table, rounds }) =>
  Boolean(selection.rows) && (table.rows.length > 1 || rounds.length > 1 || Boolean(selection.by && rounds.length));

/** The row that "Change" beside the total sets. An event with one day or store has no table. @param {Schemas['QuantityTable']} table */
export const rowOfTotal = ({ total, rows }) =>
  [total, ...(rows.length === 1 ? rows : [])].find((row) => row.can_change);

/** @param {Row} row */
const hasOpened = ({ opens_at: at = '' }) => Date.parse(at) <= serverNow();

/** How the latest day is going, and when the next one opens. @param {Shown} data */
function headline({ campaign, quantities: { rounds } }) {
  const t = quantityWords();
  if (campaign.draft || campaign.state === 'closed') return '';

  const parts = [];
  const latest = rounds.findLast(hasOpened);
  if (latest?.state === 'sold_out' && latest.first_sold_out_at) parts.push(sellOutText(campaign, latest));
  if (latest?.state === 'open') parts.push(t.leftOn(openingNames(campaign).short(latest), leftText(latest)));

  const next = rounds.find((row) => row.state === 'scheduled' && row.left > 0 && !hasOpened(row));
  if (next?.opens_at && stateOf(campaign) !== 'paused') parts.push(nextText(next.opens_at));
  return parts.join(' · ');
}

/** @param {Row} row */
function stateText(row) {
  const t = quantityWords();
  const { state, round, quantity, left, opens_at: opensAt = '', first_sold_out_at: soldOutAt, unclaimed } = row;
  if (state === 'ended') return [stateWords('closed'), unclaimed && t.unclaimed(unclaimed)].filter(Boolean).join(' · ');
  if (quantity === 0) return t.noOpening;
  if (soldOutAt && (state === 'sold_out' || row.is_past)) {
    const namesDay = round && localDate(soldOutAt) === localDate(opensAt);
    const time = clockTime(soldOutAt, 0);
    return t.soldOutAt(namesDay ? time : `${dayWords(soldOutAt)} ${time}`);
  }

  if (unclaimed) return t.unclaimed(unclaimed);
  if (state === 'scheduled' && left === 0) return t.noneLeft;
  return stateWords(state === 'over' ? 'closed' : state);
}

/** @param {Shown} data @param {Row} row */
function remarks({ campaign, results }, row) {
  const t = quantityWords();
  // Attempts are not recorded by store.
  const pressed = row.value === undefined && results.rounds.find(({ round }) => round === row.round)?.pressed;
  const { lapsed = 0 } = row;
  const parts = [
    stateText(row),
    row.pending && t.pending(row.pending),
    row.released > lapsed && t.released(row.released - lapsed),
    lapsed && lapsedText(lapsed, campaign),
    pressed && t.pressed(pressed),
  ];
  return parts.filter(Boolean).join(' · ');
}

/** @param {Row} row */
function Numbers(row) {
  const { quantity, won } = row;
  const { used } = row;
  const isAhead = (!hasOpened(row) || quantity === 0) && won === 0;
  const usedText = used === undefined ? quantityWords().unknown : count(used);
  const Rate = won > 0 && used !== undefined && html` <small>${rateOf({ won, used })}%</small>`;
  return html`
    <td class="number quantity">${quantity === undefined ? NONE : count(quantity)}</td>
    <td class="number won">${isAhead ? NONE : count(won)}</td>
    <td class="number used"><b>${isAhead ? NONE : usedText}</b>${Rate}</td>
    <td class="number left">${row.is_past ? NONE : leftText(row)}</td>`;
}

/** @param {Shown} data */
const offersChanges = ({ campaign }) => canOperate() && campaign.state !== 'closed';

/**
 * A sum changes through its parts, if each store has a limit per day.
 * @param {Campaign} campaign @param {Quantities} quantities @param {Row} row
 */
export function leadsToParts(campaign, { selection }, row) {
  if (row.is_past || row.state === 'ended' || selection.round || selection.value) return false;
  /** @type {{ per: string[] }[]} */
  const limits = withDaysAsRounds(campaign).limits ?? [];
  return limits.some((limit) => hasKeys(limit, ['round', selection.by ?? '']));
}

/** Marks a row that a new limit would leave alone. @param {Shown} data @param {Row} row @param {string} name */
function OwnQuantity(data, row, name) {
  const t = quantityWords();
  if (!row.has_own_quantity || row.is_past || row.state === 'ended') return '';

  const index = data.quantities.table.rows.indexOf(row);
  const Follow = html`
    <button id="follow-${index}" class="button quiet" data-do="followLimit" value="${index}"
      aria-label="${t.follow}: ${name}">${t.follow}</button>`;
  return html`<span class="own">${t.ownQuantity} ${offersChanges(data) && Follow}</span>`;
}

/** @param {Shown} data @param {Row} row @param {string} name */
function BodyRow(data, row, name) {
  const t = quantityWords();
  const { selection, table, rounds } = data.quantities;
  const index = table.rows.indexOf(row);
  const hasParts = rounds.length > 0 && selection.by;
  const isCurrent = selection.rows === 'rounds' && hasOpened(row) && !row.is_past;

  const canChange = row.can_change || leadsToParts(data.campaign, data.quantities, row);
  const Change = html`
    <button id="change-${index}" class="button quiet" data-do="changeRow" value="${index}"
      aria-label="${t.change}: ${name}">${t.change}</button>`;
  return html`
    <tr class="${isCurrent && 'current'}">
      <th scope="row">${hasParts ? html`<button data-do="breakDown" value="${index}">${name}</button>` : name}</th>
      ${Numbers(row)}
      <td class="remarks">${remarks(data, row)}${OwnQuantity(data, row, name)}</td>
      ${offersChanges(data) && html`<td class="action">${canChange && Change}</td>`}
    </tr>`;
}

/** @param {Shown} data @param {Row[]} rows */
function Table(data, rows) {
  const t = quantityWords();
  const { selection, table } = data.quantities;
  const names = openingNames(data.campaign);
  /** @param {Row} row */
  const rowName = (row) => (selection.rows === 'rounds' ? names.long(row) : nameOf(data.page, row.value));

  const Total = html`
    <tfoot><tr class="total"><th scope="row">${t.total}</th>${Numbers(table.total)}</tr></tfoot>`;
  return html`
    <table class="quantities" aria-label="${t.coupons}">
      <thead><tr>
        <th scope="col">${rowTitle(data)}</th>
        ${[t.quantity, t.won, t.used, t.left].map((title) => html`<th scope="col" class="number">${title}</th>`)}
        <th scope="col" class="remarks"><span class="hidden">${t.state}</span></th>
        ${offersChanges(data) && html`<th scope="col" class="action"><span class="hidden">${t.action}</span></th>`}
      </tr></thead>
      <tbody>${rows.map((row) => BodyRow(data, row, rowName(row)))}</tbody>
      ${Total}
    </table>`;
}

/** Days begin on the page around today. @param {Quantities} quantities @param {Row[]} rows */
function firstShown({ selection, first }, rows) {
  if (first !== undefined && first < rows.length) return first;
  if (selection.rows !== 'rounds') return 0;

  const current = rows.findIndex((row) => !row.is_past);
  return Math.max(0, Math.min(current - ROWS_BEFORE_TODAY, rows.length - PAGE_ROWS));
}

/** @param {Quantities} quantities */
const hasSearch = ({ selection, table }) => selection.rows === 'values' && table.rows.length > PAGE_ROWS;

/** One page of the rows that match the search. @param {Shown} data */
export function QuantityRows(data) {
  const t = quantityWords();
  const { quantities, page } = data;
  const part = hasSearch(quantities) ? quantities.search.trim().toLowerCase() : '';
  const rows = quantities.table.rows.filter(({ value = '' }) => nameOf(page, value).toLowerCase().includes(part));
  if (part && rows.length === 0) return html`<p class="empty">${t.noMatch}</p>`;

  const first = firstShown(quantities, rows);
  const range = { first, size: PAGE_ROWS, total: rows.length, action: 'turnRows' };
  return html`
    ${Table(data, rows.slice(first, first + PAGE_ROWS))}
    ${(first > 0 || rows.length > PAGE_ROWS) && Pager('rows', range)}`;
}

/** Chooses between days and the values of each choice. @param {Shown} data */
function RowSwitch({ campaign, page, quantities: { selection } }) {
  const t = quantityWords();
  const options = Object.keys(campaign.choices ?? {}).map((key) => [key, t.by(keyName(key, page))]);
  if (campaign.rounds) options.unshift(['', t.by(openingNames(campaign).title)]);

  const chosen = selection.rows === 'rounds' ? '' : selection.by;
  return options.length > 1 && Switch('rows-by', t.rowsBy, Object.fromEntries(options), chosen);
}

/** Narrows the days to one store, or the stores to one day. @param {Shown} data */
function Menu({ campaign, page, quantities: { selection, rounds } }) {
  const t = quantityWords();
  if (!selection.by || !campaign.rounds) return '';

  if (selection.rows === 'rounds') {
    const title = keyName(selection.by, page);
    const values = campaign.choices?.[selection.by].map((value) => [String(value), nameOf(page, value)]) ?? [];
    return Select('of-value', title, [['', t.all(title)], ...values], selection.value);
  }

  const names = openingNames(campaign);
  const days = rounds.map((row) => [String(row.round), names.long(row)]);
  return Select('of-round', names.title, [['', t.allRounds], ...days], selection.round);
}

/** Explains a total that is not the sum of the rows, not the stock, or below its wins. @param {Shown} data */
function Notes({ campaign, quantities: { selection, table } }) {
  const t = quantityWords();
  const { stock, unused_coupons: unused, stopped_parts: stopped = [] } = campaign;
  const { quantity = stock } = table.total;
  // The stock still has the coupons of an ended store.
  const isWhole = !selection.value && !selection.round && !stopped.some(({ state }) => state === 'closed');
  const notes = [
    table.rows_share_units && t.shared,
    unused === 'return' && table.total.won + table.total.left > quantity && t.wonAgain,
    isWhole && quantity !== stock && t.stockDiffers(stock, quantity),
    table.omitted_rounds > 0 && t.omitted(table.omitted_rounds),
  ];
  return notes.map((note) => note && html`<p class="hint">${note}</p>`);
}

/** The content of `#quantities`. @param {Shown} data */
export function QuantityTable(data) {
  const t = quantityWords();
  const { quantities } = data;
  return html`
    <div class="heading">
      <div><h2>${t.by(rowTitle(data))}</h2><p class="soft">${headline(data)}</p></div>
      <div class="row">
        ${RowSwitch(data)}${Menu(data)}
        ${hasSearch(quantities) && Search('row-search', quantities.search, t.find(rowTitle(data)))}
      </div>
    </div>
    ${quantities.isChoosing && html`<p class="quote" id="choose-row" tabindex="-1">${t.chooseRow(rowTitle(data))}</p>`}
    ${canShutRound(quantities) && html`<p><button class="button quiet" id="shut-round" data-do="shutRound">${t.shutRound}</button></p>`}
    <div id="quantity-rows">${QuantityRows(data)}</div>
    ${Notes(data)}`;
}
