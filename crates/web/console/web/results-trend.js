// Won and used coupons by hour of the day, and by date.
import { dayWords, hourWords } from './dates.js';
import { html, Switch } from './html.js';
import { Dots, largestOf, Legend, Pager, startOfDay, unitFor } from './results-parts.js';

// Dates on one page.
const DAYS = 14;
// Most dots of a pile, and how many stand in a line.
const PILE_DOTS = 120;
const PILE_COLUMNS = 8;

const scales = {
  hour: {
    keyOf: (at) => new Date(at).getHours(),
    next: (hour) => hour + 1,
    name: (hour) => hourWords(new Date(2001, 0, 15, hour)),
  },
  day: { keyOf: (at) => startOfDay(at), next: (day) => startOfDay(day, 1), name: dayWords },
};

// All hours or dates from the first one with a coupon to the last one.
function binsOf(steps, { kind, scale }) {
  const { keyOf, next, name } = scales[scale];
  const amounts = new Map();
  for (const step of steps.filter((step) => step[kind] > 0)) {
    amounts.set(keyOf(step.at), (amounts.get(keyOf(step.at)) ?? 0) + step[kind]);
  }
  let [first, last] = [Math.min(...amounts.keys()), Math.max(...amounts.keys())];
  // A rush fills one hour, which says little without its neighbours.
  if (scale === 'hour' && first === last) [first, last] = [Math.max(0, first - 2), Math.min(23, last + 2)];
  const bins = [];
  for (let key = first; key <= last; key = next(key)) {
    bins.push({ name: name(key), amount: amounts.get(key) ?? 0 });
  }
  return bins;
}

function Piles(t, bins, peak, trend) {
  const size = trend.scale === 'day' ? DAYS : bins.length;
  const first = trend.first ?? Math.floor(bins.indexOf(peak) / size) * size;
  const unit = unitFor(peak.amount, PILE_DOTS);
  const Pile = (bin) => html`
    <li class="${bin === peak && 'peak'}">
      <b>${t.coupons(bin.amount)}</b>
      ${bin.amount > 0 && Dots({ amounts: { full: bin.amount }, columns: PILE_COLUMNS, unit, isPile: true })}
      <span>${bin.name}</span>
    </li>`;
  return html`
    ${unit > 1 && Legend(t, [], unit)}
    <div class="scroll" tabindex="0" role="group" aria-label="${t.trends[trend.kind]}">
      <ol class="piles">${bins.slice(first, first + size).map(Pile)}</ol>
    </div>
    ${bins.length > size && Pager(t, 'days', { first, size, total: bins.length })}`;
}

export function Trend(t, { results, trend }) {
  const bins = binsOf(results.steps, trend);
  const peaks = largestOf(bins, ({ amount }) => amount);
  return html`
    <div class="heading">
      <div>
        <h2>${t.trends[trend.kind]}</h2>
        <p class="soft">${bins.length > 0 ? t.peak(peaks[0], peaks.length, trend) : results.total.used === 0 ? t.noneUsed : t.noUseTimes}</p>
      </div>
      <div class="row">
        ${Switch('kind', t.kind, { won: t.won, used: t.used }, trend.kind)}
        ${Switch('scale', t.scale, t.scales, trend.scale)}
      </div>
    </div>
    ${bins.length > 0 && Piles(t, bins, peaks[0], trend)}`;
}
