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
 * @property {Schemas['EventPage']} page
 * @property {Schemas['CampaignChanges']} history
 * @property {Link} share
 * @property {Link} [sample]
 * @property {object} [rehearsal]
 * @property {Schemas['CampaignChecks']} [checks] absent until they arrive
 * @property {Report} [report] absent until it arrives
 * @property {{ checks: Promise<void>, report: Promise<void> }} arrivals
 */
/** @typedef {{ data: Data, load: (moveFocus?: boolean, keepsPage?: () => unknown) => Promise<void>, draw: () => void }} Page */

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

/** Brings the numbers and the history up to date, in the same object. @param {Data} data */
export async function refreshEvent(data) {
  const path = campaignPath(data.campaign.id);
  const asked = data.report && { ...data.report };
  const campaign = await api(path);
  const [history, report] = await Promise.all([api(`${path}/changes`), readReport(campaign, asked)]);

  // What the person has chosen meanwhile wins.
  const shown = data.report;
  if (shown && asked) {
    const { search, first } = shown.quantities;
    report.quantities =
      shown.quantities === asked.quantities ? { ...report.quantities, search, first } : shown.quantities;
    if (shown.list !== asked.list) report.list = shown.list;
    report.trend = shown.trend;
  }
  Object.assign(data, { campaign, history, report });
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
  return Object.assign(data, { campaign, page, history, share, arrivals, sample: shown?.sample });
}
