// Reads what the page of an event shows. The page appears without the parts that wait for the shop's database.
/** @import { Campaign, Schemas } from '../api-types.js' */
/** @import { Quantities } from './table.js' */
/** @import { TrendView } from './trend.js' */
/** @import { WinnerList } from './winners.js' */
import { api, campaignPath } from '../api.js';
import { readShare } from '../campaigns-share.js';
import { readQuantities } from './table-controls.js';
import { FIRST_WINNERS, readWinners } from './winners.js';

/** @typedef {{ link?: string, qr?: Schemas['Symbol'] }} Link */
/**
 * What needs the uses of the coupons.
 * @typedef {{ results: Schemas['Results'], quantities: Quantities, list: WinnerList, trend: TrendView }} Report
 */
/**
 * @typedef {object} Data
 * @property {Campaign} campaign
 * @property {Campaign} counted the campaign as it was when the report was read
 * @property {number} [countMs] how long that has taken
 * @property {Schemas['EventPage']} page
 * @property {Schemas['CampaignChanges']} history
 * @property {Link} share
 * @property {Link} [sample]
 * @property {object} [rehearsal]
 * @property {boolean} [isRehearsing]
 * @property {boolean} [isDrawing] whether the server has accepted the seed that this page has sent
 * @property {Schemas['CampaignChecks']} [checks] absent until they arrive
 * @property {Report} [report] absent until it arrives
 * @property {{ checks: Promise<void>, report: Promise<void> }} arrivals
 */
/**
 * @typedef {object} Page
 * @property {Data} data
 * @property {import('../campaign-state.js').Words} words
 * @property {(moveFocus?: boolean) => Promise<void>} load
 * @property {() => void} draw
 * @property {() => void} update
 * @property {(arrival: Promise<unknown>) => Promise<void>} showLate
 */

// Parts that arrive within this time are drawn with the page, so that it does not jump.
const PATIENCE_MS = 1000;

/** @param {Schemas['Results']} results */
export const hasWinners = ({ total }) => total.won + total.held + (total.queued ?? 0) + total.lapsed > 0;

/** @param {string} id */
async function readResults(id) {
  const results = await api(`${campaignPath(id)}/results`);

  // Attempts are recorded a moment after their responses. Wins without any mean that the figure is not known yet.
  if (results.total.pressed === 0 && hasWinners(results)) {
    for (const tally of [results.total, ...results.rounds]) delete tally.pressed;
  }
  return results;
}

/** `shown` has the filters and pages to keep. @param {Campaign} campaign @param {Report} [shown] @returns {Promise<Report>} */
async function readReport(campaign, shown) {
  const [results, quantities, list] = await Promise.all([
    readResults(campaign.id),
    readQuantities(campaign, shown?.quantities),
    readWinners(campaign.id, shown?.list ?? FIRST_WINNERS),
  ]);
  return { results, quantities, list, trend: shown?.trend ?? { scale: 'hour' } };
}

/** What the table can have rows for. @param {Campaign} campaign */
const rowsOf = ({ choices, round_count: rounds }) => JSON.stringify([choices, rounds]);

/** Brings the report up to date, in the same object. @param {Data} data */
export async function recount(data) {
  const { campaign } = data;
  // A selection can name a store or a day that the event no longer has.
  const asked = data.report && rowsOf(campaign) === rowsOf(data.counted) ? { ...data.report } : undefined;
  const start = performance.now();
  const report = await readReport(campaign, asked);

  // What the person has chosen meanwhile wins.
  const shown = data.report;
  if (shown && asked) {
    const { search, first } = shown.quantities;
    report.quantities =
      shown.quantities === asked.quantities ? { ...report.quantities, search, first } : shown.quantities;
    if (shown.list !== asked.list) report.list = shown.list;
    report.trend = shown.trend;
  }
  Object.assign(data, { report, counted: campaign, countMs: performance.now() - start });
}

/** @param {string} id @param {Data} [shown] @returns {Promise<Data>} */
export async function readEvent(id, shown) {
  const path = campaignPath(id);
  const [campaign, page, history] = await Promise.all([api(path), api(`${path}/page`), api(`${path}/changes`)]);

  /** @type {Pick<Data, 'checks' | 'report'>} */
  const data = {};
  const arrivals = {
    checks: api(`${path}/checks`).then((checks) => void Object.assign(data, { checks })),
    report: readReport(campaign, shown?.report).then((report) => void Object.assign(data, { report })),
  };
  const patience = new Promise((resolve) => {
    setTimeout(resolve, PATIENCE_MS);
  });
  const [share] = await Promise.all([
    readShare(page),
    Promise.race([Promise.allSettled(Object.values(arrivals)), patience]),
  ]);
  return Object.assign(data, { campaign, counted: campaign, page, history, share, arrivals, sample: shown?.sample });
}
