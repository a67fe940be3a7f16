// Loads the day-by-day table, and handles its controls. The address keeps the selection, so a reload shows the same rows.
/** @import { Campaign } from '../api-types.js' */
/** @import { Row } from '../quantities-texts.js' */
/** @import { Page } from './data.js' */
/** @import { Quantities, Selection } from './table.js' */
import { find, redraw } from '../actions.js';
import { api, campaignPath, params } from '../api.js';
import { quantityWords } from '../quantities-words.js';
import { notice } from '../ui.js';
import { askForQuantity, askToFollowLimit } from './change.js';
import { keepPagerFocus } from './pager.js';
import { queryOf, QuantityRows, QuantityTable, rowOfTotal } from './table.js';

/** @typedef {(button: HTMLButtonElement, t: unknown, page: Page) => unknown} Action */

/** The table begins with a choice that has a limit, because only that one can run out. @param {Campaign} campaign */
function defaultChoice({ limits = [], choices = {} }) {
  const limited = limits.flatMap(({ per }) => per).find((key) => Object.hasOwn(choices, key));
  return limited ?? Object.keys(choices).at(0);
}

/** An old address can name a store or a day that the event no longer has. @param {Campaign} campaign @returns {Selection} */
function selectionInAddress(campaign) {
  const { choices = {}, rounds, round_count: roundCount = 0 } = campaign;
  const asked = params();
  const by = Object.keys(choices).find((key) => key === asked.get('by')) ?? defaultChoice(campaign);
  if (!by) return { rows: rounds ? 'rounds' : undefined };

  if (rounds && asked.get('rows') !== 'values') {
    return { by, rows: 'rounds', value: choices[by].map(String).find((value) => value === asked.get('value')) };
  }

  const round = Number.parseInt(asked.get('round') ?? '', 10);
  return { by, rows: 'values', round: round >= 1 && round <= roundCount ? String(round) : undefined };
}

/** @param {Quantities} quantities */
function keepInAddress({ selection: { by, rows, value, round }, first, search }) {
  const query = queryOf({ ...Object.fromEntries(params()), by, rows, value, round, first: first?.toString(), search });
  history.replaceState(null, '', `#${query}`);
}

/** @param {string} id @param {Selection} selection */
async function readTable(id, selection) {
  const results = await api(`${campaignPath(id)}/results?${queryOf({ ...selection, lean: 'true' })}`);
  return results.quantities;
}

/** @param {Campaign} campaign @param {Selection} selection @returns {Promise<Quantities>} */
async function readSelection({ id, rounds }, selection) {
  // The menu of days and the headline need the rounds, also while the rows are stores.
  const needsRounds = rounds && selection.rows === 'values';
  const [table, byRound] = await Promise.all([readTable(id, selection), needsRounds ? readTable(id, {}) : undefined]);
  return { selection, table, rounds: rounds ? (byRound ?? table).rows : [], search: '' };
}

/** Reads the table that is shown again, or else the one that the address selects.
 * @param {Campaign} campaign @param {Quantities} [shown] @returns {Promise<Quantities>} */
export async function readQuantities(campaign, shown) {
  if (shown) {
    const { table, rounds } = await readSelection(campaign, shown.selection);
    return { ...shown, table, rounds };
  }

  const first = Number.parseInt(params().get('first') ?? '', 10);
  const search = params().get('search') ?? '';
  const quantities = await readSelection(campaign, selectionInAddress(campaign));
  return { ...quantities, search, first: first >= 0 ? first : undefined };
}

/** The latest request. A response that it has overtaken is dropped. @type {Selection | undefined} */
let wanted;

/** The controls of the table exist only after the report has arrived. @param {Page} page */
const reportOf = ({ data }) => /** @type {import('./data.js').Report} */ (data.report);

/** @param {Page} page @param {Selection} selection */
async function select(page, selection, isChoosing = false) {
  const { data } = page;
  wanted = selection;
  const quantities = await readSelection(data.campaign, selection);
  if (wanted !== selection || page.data !== data || !find('#quantities')) return;

  reportOf(page).quantities = { ...quantities, isChoosing };
  keepInAddress(quantities);
  notice('');
  // Other rows begin without a search.
  if (find('#row-search')) find('#row-search').value = '';
  redraw('#quantities', QuantityTable({ ...data, ...reportOf(page) }));
}

/** @param {Page} page @param {Partial<Quantities>} change */
function showRows(page, change) {
  Object.assign(reportOf(page).quantities, change);
  redraw('#quantity-rows', QuantityRows({ ...page.data, ...reportOf(page) }));
}

/** Handles the table's menus and its search. @param {HTMLInputElement} control @param {Page} page */
export async function changeSelection({ name, value }, page) {
  if (name === 'row-search') return showRows(page, { search: value, first: 0 });

  const { by, round } = reportOf(page).quantities.selection;
  /** @type {Record<string, Selection>} */
  const selections = {
    'rows-by': value ? { by: value, rows: 'values', round } : { by, rows: 'rounds' },
    'of-value': { by, rows: 'rounds', value },
    'of-round': { by, rows: 'values', round: value },
  };
  return select(page, selections[name]);
}

/** Shows the stores of a day, or the days of a store. @param {Page} page @param {number} index */
async function breakDown(page, index, isChoosing = false) {
  const { selection, table } = reportOf(page).quantities;
  const { by, rows } = selection;
  const { round, value } = table.rows[index];
  /** @type {Selection} */
  const parts = rows === 'rounds' ? { by, rows: 'values', round: String(round) } : { by, rows: 'rounds', value };

  await select(page, parts, isChoosing);
  (find('#choose-row') ?? find('#quantities select'))?.focus();
}

/**
 * Asks for the new quantity of the row that `pick` finds in a fresh table.
 * @param {Page} page @param {string} buttonId @param {Selection} selection
 * @param {(table: Quantities['table']) => Row | undefined} pick
 * @param {number} [first] the quantity to propose. Every day can get 0
 */
async function change(page, buttonId, selection, pick, first) {
  // The revision is read before the quantity, so the server rejects the change if a colleague was faster.
  const campaign = await api(campaignPath(page.data.campaign.id));
  const row = pick(await readTable(campaign.id, selection));
  if (!row || !(row.can_change || first === 0)) return notice(quantityWords().cannotChange);

  const { quantities } = reportOf(page);
  const by = selection.by ?? quantities.selection.by;
  if (!(await askForQuantity({ campaign, page: page.data.page, row, by, first }))) return undefined;
  return showChanged(page, buttonId);
}

/** Loads the changed table, and keeps the focus in its row. @param {Page} page @param {string} buttonId */
async function showChanged(page, buttonId) {
  const { quantities } = reportOf(page);
  keepInAddress(quantities);
  quantities.isChoosing = false;
  await page.load();
  await page.data?.arrivals.report;
  return find(`#${buttonId}`)?.focus();
}

/** @type {Record<string, Action>} */
export const tableActions = {
  breakDown: ({ value }, _, page) => breakDown(page, Number(value)),

  turnRows({ id, dataset }, _, page) {
    showRows(page, { first: Math.max(0, Number(dataset.to)) });
    keepPagerFocus(id, 'rows');
  },

  changeRow({ id, value: index }, _, page) {
    const { selection, table } = reportOf(page).quantities;
    const shown = table.rows[Number(index)];
    if (!shown.can_change) return breakDown(page, Number(index), true);

    return change(page, id, selection, ({ rows }) =>
      rows.find(({ round, value }) => round === shown.round && value === shown.value),
    );
  },

  async followLimit({ value: index }, _, page) {
    const { selection, table } = reportOf(page).quantities;
    const campaign = await api(campaignPath(page.data.campaign.id));
    const subject = { campaign, page: page.data.page, row: table.rows[Number(index)], by: selection.by };
    // The button goes with the row's own quantity.
    if (await askToFollowLimit(subject)) await showChanged(page, `change-${index}`);
  },

  shutRound: ({ id }, _, page) => change(page, id, reportOf(page).quantities.selection, ({ total }) => total, 0),

  changeTotal: ({ id }, _, page) => change(page, id, {}, rowOfTotal),
};
