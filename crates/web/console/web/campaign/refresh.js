// What changes on the page of an event without a click: late parts, the countdown, the state, and the numbers.
/** @import { Campaign } from '../api-types.js' */
/** @import { IsDue } from '../follow.js' */
/** @import { Data, Page } from './data.js' */
import { find, say } from '../actions.js';
import { api, campaignPath, revisionOf } from '../api.js';
import { readShare } from '../campaigns-share.js';
import { recount } from './data.js';
import { timeToOpening } from './figures.js';
import { scrollToPeak } from './trend.js';

const POLL_MS = 5000;
// A recall and a draw go on in steps.
const WORKING_MS = 1000;
// Attempts, uses in the shop's table and lines of the history come without a change of the campaign.
const IDLE_MS = 15_000;
// The checks call other systems.
const CHECKS_MS = 60_000;
// Counting reads every win and the shop's table. The page waits this many times as long as a count has taken.
const REST_FACTOR = 20;

/** If this changes, every part is read at once. @param {Campaign} campaign */
const stageOf = (campaign) =>
  JSON.stringify([
    revisionOf(campaign),
    campaign.state,
    campaign.draw?.state,
    campaign.next_opening?.at,
    campaign.reopens_at,
    campaign.stopped_parts,
    campaign.redemptions_stopped,
    campaign.recall && !campaign.recall.pending,
  ]);

/** @param {Data} data */
export const pauseOf = ({ campaign, isDrawing }) => (campaign.recall?.pending || isDrawing ? WORKING_MS : POLL_MS);

/** @param {Data} data */
async function readTexts(data) {
  const path = campaignPath(data.campaign.id);
  const [page, history] = await Promise.all([api(`${path}/page`), api(`${path}/changes`)]);
  const share = page.url === data.page.url ? data.share : await readShare(page);
  Object.assign(data, { page, history, share });
}

/** @param {Data} data */
async function readChecks(data) {
  data.checks = await api(`${campaignPath(data.campaign.id)}/checks`);
}

/** Reads the campaign, and the costly parts that have changed or are old. @param {Data} data @param {IsDue} isDue @param {Page} page */
export async function refreshEvent(data, isDue, page) {
  const campaign = await api(campaignPath(data.campaign.id));
  const isNewStage = stageOf(campaign) !== stageOf(data.counted);
  const isChanged = JSON.stringify(campaign) !== JSON.stringify(data.counted);
  data.campaign = campaign;
  if (data.isDrawing && campaign.draw?.state !== 'due') {
    data.isDrawing = false;
    say(page.words.draws.drawn(campaign.draw ?? {}));
  }
  if (isDue('texts', isChanged ? 0 : IDLE_MS)) await readTexts(data);
  // The state must not wait for the shop's database.
  page.update();

  await Promise.allSettled(Object.values(data.arrivals));
  const rest = Math.max((data.countMs ?? 0) * REST_FACTOR, isChanged ? 0 : IDLE_MS);
  await Promise.all([
    isDue('report', isNewStage || !data.report ? 0 : rest) && recount(data),
    isDue('checks', isNewStage || !data.checks ? 0 : CHECKS_MS) && readChecks(data),
  ]);
}

/** Shows the late parts, and counts down. Returns what stops that. @param {Page} page */
export function runEvent(page) {
  const { data } = page;
  if (!data.checks) void page.showLate(data.arrivals.checks);
  if (!data.report) void page.showLate(data.arrivals.report).then(scrollToPeak);
  scrollToPeak();

  const timer = setInterval(() => find('#opens-in')?.replaceChildren(timeToOpening(data.campaign)), 1000);
  return () => clearInterval(timer);
}
