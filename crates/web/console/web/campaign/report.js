// The blocks under the figures: the table, the use over time and the winners. Handles their controls.
/** @import { Data, Page } from './data.js' */
/** @import { Wanted } from './winners.js' */
import { find, redraw, say } from '../actions.js';
import { Problem } from '../api.js';
import { textOf } from '../campaign-texts.js';
import { problemText } from '../common-words.js';
import { askToCancel } from '../coupon-cancel.js';
import { html } from '../html.js';
import { notice } from '../ui.js';
import { hasWinners, recount } from './data.js';
import { keepPagerFocus } from './pager.js';
import { ParticipantFiles } from './participants.js';
import { changeSelection, tableActions } from './table-controls.js';
import { hasTable, QuantityTable } from './table.js';
import { hasTrend, scrollToPeak, Trend } from './trend.js';
import { Excel, readWinners, WinnerRows, Winners } from './winners.js';
import { eventWords } from './words.js';

// A search reads all wins, so it waits for a pause in the typing.
const TYPING_MS = 250;

/** The content of `#report`. @param {Data} data */
export function Report({ campaign, page, report }) {
  if (!report) return html`<p class="soft" role="status">${eventWords().counting}</p>`;

  const shown = { campaign, page, ...report };
  const hasOnlyEntrants = !hasWinners(report.results) && Boolean(campaign.draw?.entries);
  return html`
    ${hasTable(report.quantities) && html`<section id="quantities">${QuantityTable(shown)}</section>`}
    ${hasTrend(report.results) && html`<section id="trend">${Trend(report)}</section>`}
    ${hasWinners(report.results) && html`<section>${Winners(shown)}</section>`}
    ${hasOnlyEntrants && html`<section class="row">${ParticipantFiles(campaign)}</section>`}`;
}

/** @param {unknown} problem */
function showFailure(problem) {
  if (!(problem instanceof Problem)) throw problem;
  notice(problemText(problem));
}

/** The latest request for winners. A response that it has overtaken is dropped. @type {Wanted | undefined} */
let latest;

/** @param {Page} page @param {Wanted} wanted @returns {Promise<void>} */
async function showWinners(page, wanted) {
  const { data } = page;
  latest = wanted;
  const list = await readWinners(data.campaign.id, wanted);
  if (page.data !== data || latest !== wanted || !data.report || !find('#winners')) return;

  // A cancellation can have taken the only row of the last page.
  if (list.winners.length === 0 && wanted.cursors.length > 1) {
    await showWinners(page, { ...wanted, cursors: wanted.cursors.slice(0, -1) });
    return;
  }

  data.report.list = list;
  notice('');
  redraw('#winners', WinnerRows({ ...data, ...data.report }));
  redraw('#excel', Excel(data.campaign, list));
}

/** @param {Page} page */
async function filterWinners(page) {
  const form = find('.filters');
  if (!form) return;
  const filter = /** @type {Record<string, string>} */ (Object.fromEntries(new FormData(form)));
  await showWinners(page, { filter, cursors: [0] });
  say(eventWords().found(page.data.report?.list.matching ?? 0));
}

let typing = 0;

/** Handles the menus and searches in `#report`. @param {HTMLInputElement} control @param {Page} page */
export function changeReport(control, page) {
  const { report } = page.data;
  if (control.closest('.filters')) {
    clearTimeout(typing);
    typing = setTimeout(() => filterWinners(page).catch(showFailure), control.name === 'find' ? TYPING_MS : 0);
  } else if (control.closest('#quantities')) {
    changeSelection(control, page).catch(showFailure);
  } else if (report && control.name === 'scale') {
    report.trend = { scale: control.value === 'day' ? 'day' : 'hour' };
    redraw('#trend', Trend(report));
    scrollToPeak();
  }
}

/** @type {Record<string, (button: HTMLButtonElement, t: unknown, page: Page) => unknown>} */
export const reportActions = {
  ...tableActions,

  async reload(_button, _, page) {
    await page.load();
    find('#reload')?.focus();
  },

  async turnWinners({ id }, _, page) {
    const { filter = {}, cursors = [], next = 0 } = page.data.report?.list ?? {};
    await showWinners(page, { filter, cursors: id.endsWith('later') ? [...cursors, next] : cursors.slice(0, -1) });
    keepPagerFocus(id, 'winners');
  },

  turnDays({ id, dataset }, _, { data: { report } }) {
    if (!report) return;
    report.trend.first = Number(dataset.to);
    redraw('#trend', Trend(report));
    keepPagerFocus(id, 'days');
  },

  async cancelCoupon({ value }, _, page) {
    const { data } = page;
    const { campaign, report } = data;
    const winner = report?.list.winners.find(({ rank }) => rank === Number(value));
    if (!report || !winner) return;

    const { rank, user, code = '', confirming_order: order } = winner;
    const offer = { benefit: textOf(data.page.benefit), isPartners: campaign.imported_codes };
    const isCancelled = await askToCancel({ id: campaign.id, user, code, order, ...offer });
    // After a rejection, the row may be out of date too.
    await showWinners(page, report.list);
    if (isCancelled) {
      await recount(data);
      if (page.data !== data) return;
      page.update();
    }
    (find(`#cancel-${rank}`) ?? find(`#state-${rank}`) ?? find('#find'))?.focus();
  },
};
