// The numbers and sentences of each scene of the Live screen.
import { clockOffset } from './api.js';
import { problemsOf } from './campaigns-problems.js';
import { timeWords } from './dates.js';
import { perDot } from './dots.js';
import { count, Figure, html } from './html.js';
import { currentRound, dotsOf, isRace, timeToSellOut } from './live-state.js';
import { isComplete } from './opening.js';
import { leftText, nextRoundAt, nextText, openingNames, sellOutMs, sellOutText } from './quantities-texts.js';
import { quantityWords } from './quantities-words.js';
import { millis, seconds, span, spanText } from './times.js';

const between = (from, to) => Math.max(0, Date.parse(to) - Date.parse(from));
const unlessZero = (number) => (number ? count(number) : undefined);
const checkIf = (isGood) => (isGood ? 'check' : 'alert');

const stockChart = (t, { counts }) => t.openChart(counts.won, leftText(counts));
const latestSellOut = ({ campaign, latest_round: latest }) =>
  latest?.state === 'sold_out' && sellOutText(campaign, latest);

function stateText(t, live) {
  const { state, draw, only_parts_paused: goesOn } = live.campaign;
  if (goesOn) return t.restIsPaused;
  if (state === 'sold_out') return latestSellOut(live);
  return (state === 'open' && t.draws[draw?.state]) || t.states[state];
}

// What changes while an event runs: the entrants of a draw, the payments, or the coupons that are left today.
function movingNumber(t, live) {
  const { campaign } = live;
  const { draw, held, waitlisted } = campaign;
  const round = currentRound(live);
  const counts = round ?? campaign.counts;

  if (draw && draw.state !== 'drawn' && campaign.state !== 'draft') {
    return {
      label: t.entrants,
      value: draw.entries,
      note: draw.state === 'open' && t.entriesClose(timeWords(draw.until)),
    };
  }
  if (campaign.hold_seconds > 0)
    return { label: t.paid, value: live.paid, note: t.paying(held, waitlisted, counts.left) };

  const label = round ? t.leftOn(openingNames(campaign).short(round)) : t.left;
  return { label: counts.left_is_bound ? t.atMost(label) : label, value: counts.left };
}

// Stock that was added after the first sell-out has no part in its time.
const goneLabel = (t, { campaign, first_sold_out_units: units }) =>
  (campaign.counts.quantity > units ? t.firstGone : t.gone)(units);

// The large number of each scene, what stands beside it, and a sentence for people who cannot see the chart.
export const moments = {
  countdown(t, { live }) {
    const { campaign } = live;
    return {
      label: nextRoundAt(campaign) ? t.nextOpensIn : t.opensIn,
      lead: [
        t.opensAt(timeWords(campaign.next_opening.at)),
        campaign.reopens_at ? t.states.paused : latestSellOut(live),
      ],
      chart: stockChart(t, campaign),
    };
  },
  opening(t, { live }) {
    const { campaign } = live;
    const unit = perDot(dotsOf(live, 'opening').all);
    const { label, value, note } = movingNumber(t, live);
    return {
      label,
      value: count(value),
      lead: [stateText(t, live), [note, unit > 1 && t.perCoupon(unit)].filter(Boolean).join(' ')],
      chart: stockChart(t, campaign),
    };
  },
  recap(t, { live: { campaign, latest_round: round } }) {
    const day = openingNames(campaign).short(round);
    const ms = sellOutMs(campaign, round);
    const [value, unit] = ms ? span(ms) : [count(round.won + round.pending), t.coupons];
    return {
      label: ms ? t.soldOutIn(day) : quantityWords().soldOutOn(day),
      value,
      unit,
      lead: [nextText(campaign.next_opening.at), ''],
      chart: `${sellOutText(campaign, round)}. ${stockChart(t, campaign)}`,
    };
  },
  film(t, { film, live }) {
    const [value, unit] = span(film.end);
    const chart = t.goneChart(live.first_sold_out_units, spanText(film.end));
    return { label: goneLabel(t, live), value, unit, chart };
  },
  crowd: (t, { crowd, live: { first_sold_out_units: units } }) => ({
    label: (crowd.isCut ? t.pressedFirst : t.pressed)(crowd.total),
    value: count(units),
    unit: t.won,
    lead: [crowd.unit > 1 && t.perDot(crowd.unit), t.fullDots],
    chart: t.crowdChart(crowd.total, units, spanText(crowd.until)),
  }),
  done(t, { opening, live }) {
    const [{ campaign }, after] = [live, timeToSellOut(live)];
    if (!isRace(campaign) || Number.isNaN(after)) {
      return {
        label: t.goneAlone,
        value: count(dotsOf(live, 'done').taken),
        unit: t.coupons,
        lead: [latestSellOut(live), ''],
        chart: stockChart(t, campaign),
      };
    }
    const [value, unit] = span(after);
    return {
      label: goneLabel(t, live),
      value,
      unit,
      lead: ['', isComplete(opening, live.first_sold_out_at) && t.unrecorded],
      chart: t.goneChart(live.first_sold_out_units, spanText(after)),
    };
  },
  behind: (t, { live: { campaign, ledger } }) => ({
    label: t.behind,
    value: count(ledger.waiting),
    unit: t.coupons,
    lead: t.behindLead,
    chart: t.behindChart(campaign.issued, ledger.waiting),
  }),
};

function Counts(t, { counts, round }, icon = '') {
  const { quantity, won, used, left } = counts;
  return [
    Figure({ id: 'issued', label: round ? t.soFar(t.taken) : t.taken, value: count(won), unit: t.of(quantity), icon }),
    Figure({ id: 'used', label: t.used, value: unlessZero(used), unit: t.coupons }),
    // Without rounds, the large number says it.
    round && left > 0 && Figure({ id: 'left', label: t.leftInAll, value: leftText(counts), unit: t.coupons }),
  ];
}

const Held = (t, { held }) => Figure({ id: 'held', label: t.held, value: unlessZero(held), unit: t.coupons });

// In a cluster, each node counts the presses that it has answered.
function Presses(t, campaign, presses) {
  if (!presses) return '';
  const labelOf = (name) => {
    const answer = t.answered[name === 'waitlisted' && campaign.draw ? 'entered' : name];
    const label = campaign.round ? t.soFar(answer) : answer;
    return presses.all_nodes ? label : t.onThisNode(label);
  };
  // With rounds, a person counts again in each of them.
  const unit = campaign.round ? t.cases : t.people;
  // The attempts also count people who have left the waitlist since.
  const waiting = campaign.draw
    ? { label: labelOf('waitlisted'), value: unlessZero(presses.people.waitlisted), unit }
    : { label: t.answered.waitlisted, value: unlessZero(campaign.waitlisted), unit: t.people };
  return [
    Figure({ id: 'waitlisted', ...waiting }),
    ['sold_out', 'paused', 'not_open'].map((id) =>
      Figure({ id, label: labelOf(id), value: unlessZero(presses.people[id]), unit }),
    ),
    Figure({ id: 'repeated', label: labelOf('repeated'), value: unlessZero(presses.repeated), unit: t.times }),
  ];
}

function Proof(t, { live: { campaign, proof }, crowd }) {
  const over = proof?.over ?? Math.max(0, campaign.won - campaign.stock);
  const served = crowd && (crowd.isCut ? t.inFirstSeconds : t.served(seconds(crowd.until)));
  const audit = proof && (proof.exact ? t.same : t.different(proof.differences));
  return [
    Counts(t, campaign, checkIf(campaign.won <= campaign.stock)),
    Figure({ id: 'twice', label: t.twice, value: proof?.twice, icon: checkIf(!proof?.twice) }),
    Figure({ id: 'over', label: t.over, value: over, icon: checkIf(!over) }),
    Figure({ id: 'presses', label: served, value: crowd && count(crowd.total), unit: t.people, icon: 'check' }),
    Held(t, campaign),
    Figure({ id: 'audit', label: t.audit, value: audit, icon: checkIf(proof?.exact) }),
    campaign.draw?.verification === 'not_verified' && Figure({ label: t.draw, value: t.unverified, icon: 'alert' }),
  ];
}

function Saved(t, { campaign, ledger, last_win_at: lastWin }) {
  // After a draw, a queue or a payment, the time since the claim is no delay of the database.
  const isAtOnce = !campaign.draw && campaign.admitted === undefined && !campaign.hold_seconds;
  const isTimed = isAtOnce && !ledger.waiting && ledger.latest_issued_at;
  return Figure({
    id: 'saved',
    label: campaign.issued > campaign.counts.won ? t.savedWithCancelled : t.saved,
    value: count(campaign.issued),
    unit: isTimed ? t.savedAfter(spanText(between(lastWin, ledger.latest_issued_at))) : t.coupons,
    icon: ledger.waiting || campaign.queued || campaign.held ? 'clock' : 'check',
  });
}

// The figures behind "Verify".
export function Technical(t, { checked, live }) {
  const { answers } = live;
  const database = checked?.ledger.reason.latency_us;
  const offset = clockOffset();
  return [
    Saved(t, live),
    Figure({ id: 'p50', label: t.median, value: answers && millis(answers.p50_us), unit: 'ms' }),
    Figure({ id: 'p99', label: t.slowest, value: answers && millis(answers.p99_us), unit: 'ms' }),
    Figure({ label: t.database, value: database && millis(database), unit: 'ms' }),
    Figure({
      label: t.clock,
      value: offset === undefined ? undefined : count(Math.abs(Math.round(offset))),
      unit: 'ms',
    }),
  ];
}

export const figures = {
  countdown(t, { checked, live: { campaign, watching } }) {
    const bad = checked && problemsOf(checked).length + Number(Boolean(campaign.redemptions_stopped));
    const inNextRound = campaign.state === 'scheduled' ? campaign.round?.remaining : undefined;
    return [
      campaign.counts.won > 0 && Counts(t, campaign),
      Held(t, campaign),
      inNextRound !== undefined &&
        Figure({
          label: t.onOffer(openingNames(campaign).short(campaign.round)),
          value: count(inNextRound),
          unit: t.coupons,
        }),
      Figure({ label: t.watching, value: unlessZero(watching), unit: t.people }),
      Figure({
        label: t.checks,
        value: checked && (bad ? t.someBad(bad) : t.allGood),
        icon: checkIf(!bad),
      }),
    ];
  },
  opening: (t, { live: { campaign, presses } }) => [
    Counts(t, campaign),
    Presses(t, campaign, presses),
    Held(t, campaign),
  ],
  recap: (t, { live: { campaign, presses, latest_round: round } }) => [
    Figure({
      id: 'round-won',
      label: t.wonOn(openingNames(campaign).short(round)),
      value: count(round.won),
      unit: t.coupons,
    }),
    Presses(t, campaign, presses),
    Counts(t, campaign),
    Held(t, campaign),
  ],
  film: Proof,
  crowd: Proof,
  done: Proof,
  behind(t, { live: { ledger } }) {
    const { error, latency_us: latency, limited_by: limit = 'nothing' } = ledger.reason;
    const reason = error ? t.noAnswer(error) : `${t.reasons[limit]}. ${t.latencyOf(millis(latency))}`;
    return [
      Figure({
        label: t.estimate,
        value: ledger.eta_ms && !error ? t.about(spanText(ledger.eta_ms)) : undefined,
        icon: 'clock',
      }),
      Figure({ label: t.rate, value: error ? undefined : unlessZero(ledger.rate), unit: t.perSecond }),
      html`<div class="figure wide"><dt>${t.reason}</dt><dd class="text">${reason}</dd></div>`,
    ];
  },
};
