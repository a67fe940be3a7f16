// Used coupons by hour of the day, and by date.
/** @import { Schemas } from '../api-types.js' */
import { find } from '../actions.js';
import { dayWords, hourWords } from '../dates.js';
import { perDot } from '../dots.js';
import { html, Switch } from '../html.js';
import { Pager } from './pager.js';
import { eventWords } from './words.js';

/** `first` is the index of the first date, once somebody has turned the page. @typedef {{ scale: 'hour' | 'day', first?: number }} TrendView */
/** @typedef {{ name: string, amount: number }} Bin */

// Dates on one page.
const DAYS = 14;
// Most dots of a pile, and how many stand in a line.
const PILE_DOTS = 120;
const PILE_COLUMNS = 8;
// Distance between dots and their size, in the units of the picture.
const PITCH = 20;
const RADIUS = 7;

/** Midnight before a time, in the time zone of the browser. `days` moves it by days of the calendar. @param {string | number} time */
function startOfDay(time, days = 0) {
  const at = new Date(time);
  return new Date(at.getFullYear(), at.getMonth(), at.getDate() + days).getTime();
}

/** @type {Record<TrendView['scale'], { keyOf: (at: string) => number, next: (key: number) => number, name: (key: number) => string }>} */
const scales = {
  hour: {
    keyOf: (at) => new Date(at).getHours(),
    next: (hour) => hour + 1,
    name: (hour) => hourWords(new Date(2001, 0, 15, hour).getTime()),
  },
  day: { keyOf: (at) => startOfDay(at), next: (day) => startOfDay(day, 1), name: dayWords },
};

/** The shop's table can record uses without their times. @param {Schemas['Results']} results */
export const hasTrend = ({ steps }) => steps.some(({ used }) => used > 0);

/** All hours or dates from the first one with a use to the last one. @param {Schemas['ResultStep'][]} steps @param {TrendView['scale']} scale */
function binsOf(steps, scale) {
  const { keyOf, next, name } = scales[scale];
  /** @type {Map<number, number>} */
  const amounts = new Map();
  for (const { at, used } of steps.filter((step) => step.used > 0)) {
    amounts.set(keyOf(at), (amounts.get(keyOf(at)) ?? 0) + used);
  }

  let first = Math.min(...amounts.keys());
  let last = Math.max(...amounts.keys());
  // One hour says little without its neighbours.
  if (scale === 'hour' && first === last) [first, last] = [Math.max(0, first - 2), Math.min(23, last + 2)];

  /** @type {Bin[]} */
  const bins = [];
  for (let key = first; key <= last; key = next(key)) bins.push({ name: name(key), amount: amounts.get(key) ?? 0 });
  return bins;
}

/** Dots from the bottom up. Each stands for `unit` coupons. @param {number} amount @param {number} unit */
function Dots(amount, unit) {
  // A small amount must not look like none.
  const dots = Math.max(1, Math.round(amount / unit));
  const rows = Math.ceil(dots / PILE_COLUMNS);
  const indent = Math.max(0, PILE_COLUMNS - dots) / 2;

  const circles = Array.from({ length: dots }, (_, index) => {
    const column = indent + (index % PILE_COLUMNS);
    const row = rows - 1 - Math.floor(index / PILE_COLUMNS);
    return html`<circle cx="${(column + 0.5) * PITCH}" cy="${(row + 0.5) * PITCH}" r="${RADIUS}"/>`;
  });
  return html`<svg class="dots" viewBox="0 0 ${PILE_COLUMNS * PITCH} ${rows * PITCH}" aria-hidden="true">${circles}</svg>`;
}

/** @param {Bin[]} bins @param {Bin} peak @param {TrendView} trend */
function Piles(bins, peak, trend) {
  const t = eventWords();
  const size = trend.scale === 'day' ? DAYS : bins.length;
  const first = trend.first ?? Math.floor(bins.indexOf(peak) / size) * size;
  const unit = perDot(peak.amount, PILE_DOTS);
  /** @param {Bin} bin */
  const Pile = (bin) => html`
    <li class="${bin === peak && 'peak'}">
      <b>${t.coupons(bin.amount)}</b>
      ${bin.amount > 0 && Dots(bin.amount, unit)}
      <span>${bin.name}</span>
    </li>`;
  return html`
    ${unit > 1 && html`<p class="hint">${t.dotUnit(unit)}</p>`}
    <div class="scroll" tabindex="0" role="group" aria-label="${t.trend}">
      <ol class="piles">${bins.slice(first, first + size).map(Pile)}</ol>
    </div>
    ${bins.length > size && Pager('days', { action: 'turnDays', first, size, total: bins.length })}`;
}

/** The content of `#trend`. @param {{ results: Schemas['Results'], trend: TrendView }} report */
export function Trend({ results, trend }) {
  const t = eventWords();
  const bins = binsOf(results.steps, trend.scale);
  const most = bins.reduce((amount, bin) => Math.max(amount, bin.amount), 0);
  const peaks = bins.filter(({ amount }) => amount === most);
  return html`
    <div class="heading">
      <div><h2>${t.trend}</h2><p class="soft">${t.peak(peaks[0], peaks.length, trend.scale)}</p></div>
      ${Switch('scale', t.scale, t.scales, trend.scale)}
    </div>
    ${Piles(bins, peaks[0], trend)}`;
}

/** A phone has room for a part of the chart, which must be the part that its sentence is about. */
export function scrollToPeak() {
  const peak = find('.piles .peak');
  const frame = peak?.closest('.scroll');
  if (frame) frame.scrollLeft = peak.offsetLeft + peak.offsetWidth / 2 - frame.clientWidth / 2;
}
