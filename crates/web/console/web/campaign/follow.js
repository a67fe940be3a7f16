// What changes on the page of an event without a click: late parts, the countdown, and a recall.
/** @import { Words } from '../campaign-state.js' */
/** @import { Data } from './data.js' */
import { find, redraw } from '../actions.js';
import { followRecall } from '../campaign-brakes.js';
import { Details, Readiness } from './details.js';
import { Figures, timeToOpening } from './figures.js';
import { KnownProblems } from './page.js';
import { Report, showFailure } from './report.js';
import { scrollToPeak } from './trend.js';

/** Returns what stops it. @param {Words} t @param {Data} data */
export function followEvent(t, data) {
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
  const stopRecall = followRecall(data.campaign);
  return () => {
    isShown = false;
    clearInterval(timer);
    stopRecall?.();
  };
}
