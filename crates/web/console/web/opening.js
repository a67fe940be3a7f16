// The recorded presses of an opening, in the form that the charts draw.
import { perDot } from './dots.js';

// If somebody pressed in the last steps, others probably pressed after them.
const CUT_STEPS = 100;

// Whether nothing will be added to the record. A server that records no presses has said so.
export const isComplete = (opening, soldOutAt) =>
  opening !== undefined &&
  (opening.recorded_until === null ||
    Date.parse(opening.recorded_until) >=
      Math.max(
        Date.parse(soldOutAt),
        Date.parse(opening.opens_at) + opening.crowd.counts.length * opening.crowd.step_ms,
      ));

// The first presses, one by one. `end` is the time to the last coupon, in ms. Nothing if they were not recorded.
export function filmOf({ last_coupon: last, presses, each, opens_at: opened, recorded_from: from }, end) {
  if (!last || presses.length < 2) return undefined;
  const dots = presses.map(({ after_us: us, number, verdict }) => ({ at: us / 1000, number, won: verdict === 'won' }));
  const miss = each === 1 ? dots.findIndex(({ at, won }) => !won && at >= last.after_us / 1000) : -1;
  // Both are times of arrival. The log's time of the last coupon can be later than that of the first loser.
  const missedBy = dots[miss]?.at - last.after_us / 1000;
  const until = Math.max(end * 1.02, dots.at(-1).at);
  return { presses: dots, end, until, miss, missedBy, from: from > opened && from };
}

// The whole crowd, with a dot for many people. `won` is the number of winners.
// Nothing if the coupons lasted longer than the crowd was counted.
export function crowdOf({ last_coupon: last, crowd }, won, end) {
  const total = crowd.counts.reduce((sum, n) => sum + n, 0);
  if (!last || !total || end > crowd.counts.length * crowd.step_ms) return undefined;
  const unit = perDot(total);
  const presses = [];
  let seen = 0;
  crowd.counts.forEach((n, i) => {
    seen += n;
    // A dot is the person in the middle of its group. The step of the last coupon has people from both sides of it.
    for (let middle; (middle = (presses.length + 0.5) * unit) < seen;) {
      const at = (i + 0.5) * crowd.step_ms;
      const isWinner = middle < won;
      presses.push({ at: isWinner ? Math.min(at, end) : at, won: isWinner });
    }
  });
  const isCut = crowd.counts.slice(-CUT_STEPS).some((n) => n > 0);
  const until = (crowd.counts.findLastIndex((n) => n > 0) + 1) * crowd.step_ms;
  return { presses, total, unit, end, until, isCut, miss: -1 };
}
