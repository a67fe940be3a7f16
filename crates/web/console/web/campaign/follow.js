// What changes on the page of an event without a click: late parts, the countdown, a recall, and the numbers.
/** @import { Campaign } from '../api-types.js' */
/** @import { Words } from '../campaign-state.js' */
/** @import { Data, Page } from './data.js' */
import { find, redraw } from '../actions.js';
import { api, campaignPath, params, Problem, repeat, revisionOf } from '../api.js';
import { followRecall } from '../campaign-brakes.js';
import { patch } from '../redraw.js';
import { refreshEvent } from './data.js';
import { Details, Readiness } from './details.js';
import { Figures, timeToOpening } from './figures.js';
import { KnownProblems } from './page.js';
import { Report, showFailure } from './report.js';
import { scrollToPeak } from './trend.js';

const POLL_MS = 5000;
// Counting reads every win and the shop's table. The page waits this many times as long as a count has taken.
const REST_FACTOR = 20;

/** If this changes, the whole page is drawn again. Otherwise only its numbers change. @param {Campaign} campaign */
const frameOf = (campaign) =>
  JSON.stringify([
    revisionOf(campaign),
    campaign.state,
    campaign.draw?.state,
    campaign.next_opening?.at,
    campaign.reopens_at,
    campaign.stopped_parts,
    campaign.redemptions_stopped,
    Boolean(campaign.recall),
  ]);

// A question is open, or the preview of a list, which is not a part of the data.
const isInTask = () => find('dialog[open], .link-list, #codes-answer > *');

/** @param {Page} page */
async function refreshNumbers(page) {
  const { data } = page;
  const frame = frameOf(data.campaign);
  await refreshEvent(data);
  if (page.data !== data) return;

  if (frameOf(data.campaign) !== frame) {
    page.draw();
  } else if (find('#figures')) {
    patch(find('#figures'), Figures(data));
    patch(find('#report'), Report(data));
  }
}

/** Counts again only if the event has changed. @param {Page} page */
async function poll(page) {
  const { data } = page;
  const campaign = await api(campaignPath(data.campaign.id));
  if (page.data !== data || isInTask()) return;

  // Loading would overtake a change of the address that is under way.
  if (params().get('campaign') !== campaign.id) return;
  if (frameOf(campaign) !== frameOf(data.campaign)) await page.load(false, isInTask);
  else if (data.report && JSON.stringify(campaign) !== JSON.stringify(data.campaign)) await refreshNumbers(page);
}

/** The next poll tries again, and the page says how old its numbers are. @param {unknown} problem */
function skipFailure(problem) {
  if (!(problem instanceof Problem)) throw problem;
}

/** @param {Page} page */
function followChanges(page) {
  let turns = 0;
  return repeat(async () => {
    const start = performance.now();
    if (turns++ > 0) await poll(page).catch(skipFailure);
    return Math.max(POLL_MS, (performance.now() - start) * REST_FACTOR);
  });
}

/** Returns what stops it. @param {Words} t @param {Page} page */
export function followEvent(t, page) {
  const { data } = page;
  let isShown = true;
  /** Another tab lacks some of the places. @param {Record<string, unknown>} parts by selector */
  const fill = (parts) => {
    for (const [selector, markup] of Object.entries(parts)) if (isShown && find(selector)) redraw(selector, markup);
    scrollToPeak();
  };

  if (!data.checks) {
    const show = () =>
      fill({ '#problems': KnownProblems(data), '#details': Details(t, data), '#readiness': Readiness(t, data) });
    data.arrivals.checks.then(show, showFailure);
  }
  if (!data.report) {
    data.arrivals.report.then(() => fill({ '#figures': Figures(data), '#report': Report(data) }), showFailure);
  }
  scrollToPeak();

  const timer = setInterval(() => find('#opens-in')?.replaceChildren(timeToOpening(data.campaign)), 1000);
  const stopRecall = followRecall(data.campaign, () => refreshNumbers(page).catch(skipFailure));
  const stopChanges = followChanges(page);
  return () => {
    isShown = false;
    clearInterval(timer);
    stopRecall?.();
    stopChanges();
  };
}
