// What happened to a person in one event: the place in the line, and each step with its time.
import { reasonWords } from './coupon-cancel.js';
import { grantWords } from './coupon-grant-words.js';
import { html, Icon } from './html.js';
import { Line } from './line.js';
import {
  admittedAt,
  chosenIn,
  hasOneLine,
  isInDraw,
  isPaced,
  mayHaveLapsed,
  paySeconds,
  placeOf,
  REFUSED,
  restoredAt,
  unmetIn,
  usedByOther,
  wasEnded,
} from './person-judge.js';
import { roundAt } from './rules-rounds.js';
import { countsInDays, spanWords } from './rules.js';
import { shopOrderOf, stateOf } from './till-offer.js';
import { clockTime, day } from './times.js';

const COLUMNS = 31;
const ROWS = 2;
// The server signs what it takes back after a restore with this name.
const RESTORE_KEY = 'take-over';
const SAGA_TROUBLE = ['refused', 'failed', 'timed_out', 'gave_up'];

const step = (at, what, details, icon = 'check') => ({ at, what, detail: details.filter(Boolean).join(' · '), icon });
// A step whose time the API does not have. It is listed right after the given time.
const untimed = (after, what, details, icon) => ({ ...step(after, what, details, icon), isUntimed: true });

// Each step has its date, which says enough about a daily event.
const roundWords = (s, { campaign }, round) => round && !countsInDays(campaign) && s.round(round);

function pressSteps(s, data, press) {
  const { at, verdict, number, count, last_at: lastAt } = press;
  if (REFUSED.includes(verdict)) {
    return [
      step(at, s.refused, [s.refusals[verdict]], 'alert'),
      count > 1 && step(lastAt, s.refusedAgain(count - 1), [], 'alert'),
    ];
  }
  const chosen = s.chosen({ chosen: chosenIn(data, press) });
  const round = verdict !== 'not_open' && roundAt(data, at).number;
  const isEntry = verdict === 'waitlisted' && isInDraw(data, press);
  const isShort = verdict === 'sold_out' && data.campaign.max_quantity > 1;
  const answer = wasEnded(data, press) ? s.partEnded : s.answered[isEntry ? 'entered' : isShort ? 'too_few' : verdict];
  const isInLine = number && hasOneLine(data.campaign) && !restoredAt(data);
  const used = usedByOther(data, press);
  const details = [
    roundWords(s, data, round),
    chosen,
    isInLine && s.nth(number),
    answer,
    used.length > 0 && s.used({ used }),
    press.fact && s.unmet({ used: unmetIn(data, press) }),
  ];
  return [
    step(at, s.pressed, details, verdict === 'sold_out' ? 'late' : 'open'),
    count > 1 && step(lastAt, s.again(count - 1), [s.sameAnswer]),
  ];
}

// When a claim won, if that is known. Its own time is that of the press. `decided_at` is the time of the win, until a
// payment replaces it. Only the entries of `claims` have it, and not those that were recovered after a restore.
// Admission from the queue replaces it too.
function winTime(data, claim) {
  const { campaign, claims, restore } = data;
  const { timestamp } = claim.claim;
  const isRecovered = restore?.complete_until < timestamp && timestamp < restore.restored_at;
  const isPaid = campaign.hold_seconds > 0 && claim.code;
  if (claims.includes(claim) && !isPaid && !isPaced(data) && !isRecovered) return claim.decided_at ?? timestamp;
  return campaign.waitlist || campaign.draw || claim.draw_entry ? undefined : timestamp;
}

function winSteps(s, data, claim) {
  const { round, code, decided_at: decidedAt } = claim;
  const { timestamp } = claim.claim;
  const { rank, isDrawn, isPromoted } = placeOf(data, claim);
  const wonAt = winTime(data, claim);
  const hasWaited = isPromoted || (!claim.draw_entry && !isPaced(data) && wonAt && wonAt === decidedAt);
  const what = isDrawn ? s.drawn : hasWaited ? s.promoted : s.won;
  const place = [roundWords(s, data, round), s.chosen({ chosen: chosenIn(data, claim) }), rank && s.place(rank)];
  const issuedAt =
    decidedAt ?? (data.campaign.hold_seconds || (isPaced(data) && !data.claims.includes(claim)) ? undefined : wonAt);
  const issued = [code, claim.issuance?.state === 'issued' ? s.saved : s.notSaved];
  return [
    wonAt !== timestamp && step(timestamp, claim.draw_entry ? s.entered : s.accepted, []),
    (wonAt ? step : untimed)(wonAt ?? timestamp, what, place, 'open'),
    code && (issuedAt ? step : untimed)(issuedAt ?? timestamp, s.issued, issued),
  ];
}

function grantStep(s, { claim, code, issuance, grant_reason: reason }) {
  const saved = issuance?.state === 'issued' ? s.saved : s.notSaved;
  return step(claim.timestamp, s.granted, [grantWords().reasons[reason], code, saved], 'open');
}

function cancelStep(s, claim, actor) {
  const { code, cancelled_at: at, replaced_by_user: successor } = claim;
  const lastKnown = claim.decided_at ?? claim.claim.timestamp;
  const what = claim.replaced_by_rank ? s.replaced : s.cancelled;
  const details = [
    successor ? `${code} → ${successor}` : code,
    claim.cancel_reason && reasonWords(claim.cancel_reason),
    claim.cancelled_by === 'customer' ? s.byCustomer : actor,
  ];
  return (at || claim.state === 'cancelled') && (at ? step : untimed)(at ?? lastKnown, what, details, 'minus');
}

// A recall has no time until it has reached the coupon.
function recallStep(s, claim) {
  const at = claim.cancelled_at;
  const lastKnown = claim.decided_at ?? claim.claim.timestamp;
  return (at ? step : untimed)(at ?? lastKnown, s.recalled, [claim.code, claim.recall_reason], 'minus');
}

// The log does not keep a deadline that has passed, so this is the one before any extension.
function expirySteps(s, data, claim) {
  const hold = paySeconds(data);
  const limit = hold && (isPaced(data) ? s.holdFromTurn(spanWords(hold)) : s.hold(hold));
  const isUnclear = mayHaveLapsed(data, claim);
  const since = claim.decided_at ?? claim.claim.timestamp;
  if (!isUnclear && hold && data.claims.includes(claim)) {
    return [step(new Date(Date.parse(since) + hold * 1000).toISOString(), s.expired, [limit], 'clock')];
  }
  return [
    isUnclear && step(claim.decided_at, s.wonOrAdmitted, []),
    untimed(since, isUnclear ? s.lapsed : s.expired, [limit], 'clock'),
  ];
}

function claimSteps(s, data, claim) {
  const { code, api_key: key } = claim;
  const order = shopOrderOf(claim);
  const state = stateOf(claim);
  const lastKnown = claim.decided_at ?? claim.claim.timestamp;
  const actor = key === RESTORE_KEY ? s.byRestore : key && s.key(key);
  return [
    ...(claim.grant_reason ? [grantStep(s, claim)] : winSteps(s, data, claim)),
    step(admittedAt(data, claim), s.admitted, []),
    state === 'held' && step(claim.confirm_by, s.held, [], 'clock'),
    state === 'queued' && (winTime(data, claim) ? step : untimed)(lastKnown, s.queued, [], 'clock'),
    ...(state === 'expired' ? expirySteps(s, data, claim) : []),
    state === 'ended' && step(claim.valid_until, s.ended, [code], 'clock'),
    step(claim.redeemed_at, s.redeemed, [claim.redeemed_by, order && s.order(order), actor]),
    state === 'redeemed' && !claim.redeemed_at && untimed(lastKnown, s.redeemed, [code]),
    claim.recall_reason ? recallStep(s, claim) : cancelStep(s, claim, actor),
  ];
}

const orderSteps = (s, { id, history }) =>
  history.map(({ at, step: name, direction, event, reason, reply, operator }, index) => {
    const undoing = history.slice(0, index).filter((earlier) => earlier.direction === 'compensate');
    // A compensation that is given up without an attempt does not exist.
    if (direction === 'compensate' && event === 'gave_up' && !undoing.some((earlier) => earlier.step === name)) {
      return step(at, `${name} ${s.unknownOutcome}`, [id], 'alert');
    }
    if (direction === 'execute' && undoing.length > 0) {
      return step(at, `${name} ${s.lateReply} ${s.saga[event]}`, [id, reason ?? JSON.stringify(reply)], 'alert');
    }
    const what = [name, direction === 'compensate' && s.undo, s.saga[event]].filter(Boolean).join(' ');
    return step(at, what, [id, reason ?? operator], SAGA_TROUBLE.includes(event) ? 'alert' : 'check');
  });

function stepsOf(s, data) {
  const { claims, asked, record, orders } = data;
  const replaced = claims.filter((claim) => claim.replaced_by_rank === asked?.rank);
  return [
    ...(record?.presses ?? []).flatMap((press) => pressSteps(s, data, press)),
    ...(asked ? [asked, ...replaced] : claims).flatMap((claim) => claimSteps(s, data, claim)),
    ...orders.flatMap((order) => orderSteps(s, order)),
    step(data.facts.soldOutAt, s.soldOut, [data.facts.soldOutAt && s.chosen(data.facts)], 'sold_out'),
    step(data.facts.lastCouponAt, s.last, [], 'sold_out'),
  ]
    .filter((one) => one?.at)
    .sort((a, b) => Date.parse(a.at) - Date.parse(b.at));
}

function Step(s, { at, what, detail, icon, isUntimed }, before) {
  const isNewDay = !before || day(at) !== day(before.at);
  const Time = html`<time datetime="${at}">${isNewDay && html`<span>${day(at)}</span> `}${clockTime(at)}</time>`;
  return html`
    <li>
      ${isUntimed ? html`<span class="untimed">${s.untimed}</span>` : Time}
      ${Icon(icon)}
      <p><b>${what}</b>${detail && html`<span>${detail}</span>`}</p>
    </li>`;
}

// The smallest of 1, 2, 5, 10, 20 … that is not less than a number.
function roundUp(number) {
  const power = 10 ** Math.max(0, Math.floor(Math.log10(number)));
  return power * ([1, 2, 5].find((factor) => factor * power >= number) ?? 10);
}

// The part of the line around this person. A winner sees all winners, and others the people around the last coupon.
function Place(t, { facts: { rank, number }, campaign, opening }) {
  const { won } = campaign;
  const me = rank ?? number;
  // After cancellations, ranks and numbers no longer tell on which side of the last coupon somebody was.
  if (!me || !hasOneLine(campaign) || (rank ? rank > won : number <= won)) return '';
  const room = COLUMNS * ROWS;
  const people = Math.max(me, won, opening?.crowd?.counts.reduce((sum, n) => sum + n, 0) ?? 0);
  const each = roundUp(rank ? (won * 1.25) / room : (me - won) / (room / 2));
  const from = rank ? 0 : Math.max(0, won - 20 * each);
  return Line({ me, from, step: each, columns: COLUMNS, rows: ROWS, won, people, label: t.me(me), note: t.lane(each) });
}

export function History(t, data) {
  const steps = stepsOf(t.steps, data);
  const Steps = html`
    <h2>${t.history}</h2>
    <ol class="steps">${steps.map((one, index) => Step(t.steps, one, steps[index - 1]))}</ol>
    ${data.coupon?.code && html`<p class="hint">${t.noUndone}</p>`}`;
  return [!restoredAt(data) && Place(t, data), steps.length > 0 && Steps];
}
