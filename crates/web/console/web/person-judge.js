// What became of a person in one event, and the facts that the texts need. Nothing is concluded from a missing record.
import { serverNow } from './api.js';
import { needsFacts } from './campaign-facts.js';
import { couponVerdict, stateOf } from './till-offer.js';
import { roundDays } from './round-names.js';
import { dateIn, localDate, roundAt } from './rules-rounds.js';

// Answers to a press that was in time for a round.
const IN_TIME = ['sold_out', 'limit_reached', 'waitlisted', 'cancelled'];

// Refusals of a login or a link. Opening the page gets them too, so they need not be presses.
export const REFUSED = ['token_expired', 'link_ended', 'link_withdrawn'];

// Responses to a customer who has a coupon.
const WON = ['won', 'already_won'];

// Whether all people stood in one line for the same coupons.
export const hasOneLine = ({ rounds, choices, limits, draw, max_quantity: most = 1 }) =>
  !(rounds || choices || limits || draw || most > 1);

// Whether a press came in time for the draw of its round.
export const isInDraw = (data, { at }) =>
  Date.parse(at) < roundAt(data, at).start + (data.campaign.draw?.seconds ?? NaN) * 1000;

const named = ({ page }, keys) => keys.map((key) => ({ key, name: page?.names?.[key] }));

// The facts of a refused press that somebody else had used, with the names that the event's page has for them.
export const usedByOther = (data, { used_by_other: keys = [] }) => named(data, keys);

// The fact that has made a press ineligible, in the same form.
export const unmetIn = (data, { fact }) => named(data, fact ? [fact] : []);

// What a press or a coupon has chosen, with the names that the event's page has for it.
export const chosenIn = (data, { choice = {} }) => named(data, Object.values(choice));

// When a restore first interrupted the event, if one has. The event may lack wins from before this time.
export const restoredAt = ({ changes = [] }) => changes.find(({ change }) => change === 'set_aside')?.at;
const isAfterRestore = (data, time) => Date.parse(time) >= Date.parse(restoredAt(data));

// Whether the history of an event has a pause that includes this time.
function wasPaused(changes, time) {
  const latest = changes.findLast(({ change, at }) => ['pause', 'resume', 'open'].includes(change) && at <= time);
  const end = latest?.changes?.find(({ field }) => field === 'reopens_at')?.to;
  return latest?.change === 'pause' && (!end || time < end);
}

// The server responds `not_open` during a timed pause. One record can hold an early press and its repeat in a pause.
export const withPauses = (presses, changes) =>
  presses.flatMap((press) => {
    const { verdict, at, last_at: lastAt = at, count } = press;
    if (verdict !== 'not_open') return [press];
    if (wasPaused(changes, at)) return [{ ...press, verdict: 'paused' }];
    if (!wasPaused(changes, lastAt)) return [press];
    return [
      { ...press, count: 1 },
      { ...press, verdict: 'paused', at: lastAt, count: count - 1 },
    ];
  });

// How a win came about. The winners of a draw have its first ranks, and its losers can follow from the waitlist.
export function placeOf(data, { rank, round, round_rank: roundRank, draw_entry: entry, claim, grant_reason: grant }) {
  const { first_rank: first = 1, winners } = data.draws?.[round ?? 0] ?? {};
  return {
    // A restore skips ranks, so later ones are no places in the line.
    rank: grant || isAfterRestore(data, claim.timestamp) ? undefined : (roundRank ?? rank),
    isDrawn: Boolean(entry) && rank < first + winners,
    isPromoted: Boolean(entry) && rank >= first + winners,
  };
}

// Whether the wins of the event may have waited for their turn.
export const isPaced = ({ campaign, hadPace }) => hadPace || campaign.pace_per_minute !== undefined;

// When a reservation left the queue. With a waitlist or a draw, `decided_at` can also be the time of a win that never did.
export function admittedAt(data, claim) {
  const { waitlist, draw } = data.campaign;
  const isKnown = claim.state === 'held' || (stateOf(claim) === 'expired' && !waitlist && !draw && !claim.draw_entry);
  return isPaced(data) && isKnown ? claim.decided_at : undefined;
}

// Whether an expired win may have ended in the queue, and not as a reservation.
export const mayHaveLapsed = (data, claim) => isPaced(data) && !admittedAt(data, claim);

// The time to pay from a winner's turn, if it is the same for all.
export const paySeconds = ({ campaign }) =>
  campaign.hold_until || campaign.hold_for_round || campaign.offer_seconds ? undefined : campaign.hold_seconds;

// A valid coupon does not work while the database rejects its row. Only a partner knows whether its code was used, unless
// the shop's table tells.
export function supportVerdict(campaign, coupon) {
  const verdict = couponVerdict(coupon);
  if (['won', 'early'].includes(verdict) && coupon.issuance?.refused) return 'row_rejected';
  return verdict === 'won' && isPartners(campaign, coupon) ? 'with_partner' : verdict;
}

const isPartners = (campaign, coupon) => Boolean(campaign.imported_codes && coupon.code && !coupon.checkout_in_shop);

function ofCoupon(data, coupon) {
  const { admitted = Infinity, pace_per_minute: pace } = data.campaign;
  const verdict = supportVerdict(data.campaign, coupon);
  const queuePlace = Math.max(1, coupon.queue_number - admitted);
  const payment = {
    mustPay: data.campaign.hold_seconds > 0,
    paySeconds: paySeconds(data),
    admittedAt: admittedAt(data, coupon),
  };
  return {
    verdict: verdict === 'expired' && mayHaveLapsed(data, coupon) ? 'lapsed' : verdict,
    coupon,
    facts: {
      ...coupon,
      ...placeOf(data, coupon),
      ...payment,
      chosen: chosenIn(data, coupon),
      isPartners: isPartners(data.campaign, coupon),
      queuePlace,
      pace,
      waitMinutes: pace ? queuePlace / pace : 0,
    },
  };
}

// An entry stays after its draw, and it has a place on the waitlist before it.
function ofEntry({ campaign: { draw }, claims, draw_entry: entry, waitlist_position: position }) {
  const round = draw?.campaign_round;
  if (!entry || claims.some((claim) => claim.draw_entry && claim.round === round)) return undefined;
  const verdict = !draw ? 'undrawn' : draw.state === 'drawn' ? 'lost' : 'entered';
  return { verdict, facts: { round, entry, position, drawAt: draw?.seed_at } };
}

// Orders attempts by their round. One that found nothing open on a later day comes between that round and the next.
function turnOf(data, { verdict, at }) {
  const { number, start } = roundAt(data, at);
  const isBetween = number > 0 && ['not_open', 'closed'].includes(verdict) && localDate(at) > localDate(start);
  return isBetween ? number + 0.5 : number;
}

// The attempts of the customer's latest day or round. One record can hold the same rejection on several days.
function latestPresses(data) {
  const presses = (data.record?.presses ?? []).map((press) => {
    const repeat = { verdict: press.verdict, at: press.last_at ?? press.at };
    return turnOf(data, repeat) > turnOf(data, press) ? repeat : press;
  });
  const latest = Math.max(...presses.map((press) => turnOf(data, press)));
  return presses.filter((press) => turnOf(data, press) === latest).sort((a, b) => Date.parse(a.at) - Date.parse(b.at));
}

// The attempt of the latest day that tells most: the first one that found no coupon, or else the last one in time.
function tellingPress(data) {
  const presses = latestPresses(data);
  const inTime = presses.filter(({ verdict }) => IN_TIME.includes(verdict));
  if (inTime.length > 0) return inTime.find(({ verdict }) => verdict === 'sold_out') ?? inTime.at(-1);

  // Somebody who was refused while the event ran has a better reason than its end.
  const isLate = presses.at(-1)?.verdict === 'closed';
  return (isLate && presses.findLast(({ verdict }) => REFUSED.includes(verdict))) || presses.at(-1);
}

const endedParts = ({ stopped_parts: parts = [] }) => parts.filter(({ state }) => state === 'closed');

// Whether staff had ended the store or the day of an attempt. The server responds `sold_out` for these too.
export function wasEnded(data, { verdict, at, choice, sold_out_at: soldOutAt }) {
  if (verdict !== 'sold_out') return false;

  const wish = { ...choice, round: String(roundAt(data, at).number) };
  const covers = ({ per }) => Object.entries(per).every(([key, value]) => wish[key] === value);
  const ending = data.endings?.find(covers);
  if (ending) return Date.parse(ending.at) <= Date.parse(at);

  // The history has only the latest changes.
  return !soldOutAt && endedParts(data.campaign).some(covers);
}

function ofSoldOut(data, press, facts) {
  const { campaign } = data;
  if (campaign.draw && !isInDraw(data, press)) return { verdict: 'after_draw', facts };
  if (campaign.withheld && isAfterRestore(data, press.at))
    return { verdict: 'withheld', facts: { ...facts, withheld: campaign.withheld } };
  if (!hasOneLine(campaign)) {
    const wish = {
      hasChoices: Boolean(campaign.choices),
      hasQuantity: campaign.max_quantity > 1,
      chosen: chosenIn(data, press),
      soldOutAt: press.choice && press.sold_out_at,
    };
    return { verdict: 'none_left', facts: { ...facts, ...wish } };
  }
  // The last win of a restored log need not be the last one that happened.
  if (restoredAt(data)) return { verdict: 'sold_out', facts };
  // Presses that arrive before the log has recorded the last coupon have no distance to it.
  const first = data.first_sold_out_at;
  const lastCouponAt = Date.parse(first) <= Date.parse(press.at) ? first : (press.sold_out_at ?? first);
  const late = Date.parse(press.at) - Date.parse(lastCouponAt);
  return { verdict: late > 0 ? 'late' : 'sold_out', facts: { ...facts, number: press.number, late, lastCouponAt } };
}

// A value can be closed while its event or round is open.
function mayHaveMissedOwnTimes(data, { verdict, at }) {
  const { choice_times: times, rounds } = data.campaign;
  if (times) return ['not_open', 'closed'].includes(verdict);
  const { number, start } = roundAt(data, at);
  if (verdict !== 'not_open' || number === 0) return false;

  const { open_seconds: length = Infinity, midnight_zone: zone } = rounds;
  return Date.parse(at) < start + length * 1000 && (!zone || dateIn(at, zone) === dateIn(start, zone));
}

function ofPress(data, press) {
  const { draw, rounds, reopens_at: reopening, next_opening: next } = data.campaign;
  const facts = { round: roundAt(data, press.at).number, pressedAt: press.at };
  const used = usedByOther(data, press);
  if (used.length > 0) return { verdict: 'used_by_other', facts: { ...facts, used } };
  if (wasEnded(data, press)) return { verdict: 'part_ended', facts: { ...facts, chosen: chosenIn(data, press) } };
  if (mayHaveMissedOwnTimes(data, press)) return { verdict: 'outside_times', facts };
  switch (press.verdict) {
    case 'sold_out':
      return ofSoldOut(data, press, facts);
    case 'waitlisted':
    case 'cancelled':
      // A round begins only after the draw of the one before.
      return { verdict: isInDraw(data, press) && facts.round < draw.campaign_round ? 'lost' : 'left', facts };
    case 'not_eligible':
      return { verdict: 'not_eligible', facts: { ...facts, used: unmetIn(data, press) } };
    case 'paused':
      return { verdict: 'paused', facts: { ...facts, reopensAt: reopening && next?.at } };
    case 'not_open':
      return { verdict: rounds ? 'between' : 'not_open', facts };
    default:
      return {
        verdict: ['limit_reached', 'closed', ...REFUSED].includes(press.verdict) ? press.verdict : 'other',
        facts,
      };
  }
}

function ofSilence({ campaign, campaigns, presses_searched: isSearched, record, started_at: since }) {
  const { has_pressed: hasPressed, has_place: hasPlace } = campaigns.find(({ id }) => id === campaign.id) ?? {};
  if (Date.parse(since) > serverNow()) return { verdict: 'upcoming', facts: { since } };
  const from = record?.complete_since;
  const isComplete = Date.parse(from) <= Date.parse(since);
  if (!isSearched || !isComplete || hasPressed || hasPlace)
    return { verdict: 'none', facts: { from: !isComplete && from } };
  // The event page gives a customer who is not eligible no button to press.
  return { verdict: needsFacts(campaign) ? 'not_accepted' : 'never', facts: { since } };
}

// A request from an intake topic leaves no attempt while it is unread, or if it is invalid.
function ofTopic({ campaign, first_sold_out_at: at }) {
  const soldOutAt = campaign.draw ? undefined : at;
  return { verdict: 'by_topic', facts: { ...campaign.intake, topic: campaign.intake_topic, soldOutAt } };
}

// Whether any event knows the person. If not, the server has only picked the latest event.
export const hasTrace = ({ found_by: foundBy, campaigns, claims, coupons = [], record }) =>
  foundBy !== 'user' ||
  campaigns.some((place) => place.has_place || place.has_pressed || place.has_link) ||
  [claims, coupons, record?.presses ?? []].some((list) => list.length > 0);

// The latest refusal of a login or a link, unless it is the verdict. A winner needs only one that came after the win.
export function refusalOf(data) {
  const { record, verdict, coupon } = data;
  const refusal = record?.presses.findLast((press) => REFUSED.includes(press.verdict));
  const isPast = coupon && Date.parse(refusal?.last_at ?? refusal?.at) < Date.parse(coupon.claim.timestamp);
  const isOfEarlierDay = !latestPresses(data).some((press) => press.verdict === refusal?.verdict);
  if (!refusal || isPast || isOfEarlierDay || REFUSED.includes(verdict)) return undefined;
  return { verdict: refusal.verdict, pressedAt: coupon ? (refusal.last_at ?? refusal.at) : refusal.at };
}

// The coupon that was asked for comes first, and otherwise what happened last.
function findVerdict(data) {
  const {
    asked,
    claims: [latest],
    waitlist_position: position,
  } = data;
  if (asked) return ofCoupon(data, asked);
  const entry = ofEntry(data);
  if (entry) return entry;
  if (position) return { verdict: 'waiting', facts: { position } };
  const press = tellingPress(data);
  const isInLaterRound = press && !WON.includes(press.verdict) && turnOf(data, press) > latest?.round;
  if (latest && !isInLaterRound) return ofCoupon(data, latest);
  if (press) return ofPress(data, press);
  if (restoredAt(data)) return { verdict: 'restored', facts: {} };
  return data.campaign.intake_topic ? ofTopic(data) : ofSilence(data);
}

// `roundDay` is the start of the round, if its day names it.
export function judge(data) {
  const found = findVerdict(data);
  return { ...found, facts: { ...found.facts, roundDay: roundDays(data.campaign)(found.facts.round) } };
}

// A page has no button for what is sold out or ended, so a customer who came then has left no attempt.
function missedOf(data) {
  const { campaign, latestRound, claims } = data;
  const round = latestRound?.round ?? 0;
  const hasWon = claims.some((claim) => (claim.round ?? 0) >= round);
  const hasTried = latestPresses(data).some((press) => IN_TIME.includes(press.verdict) && turnOf(data, press) >= round);
  // A draw has no last coupon to miss, and the reply for a topic names it already.
  if (hasWon || hasTried || campaign.draw || data.verdict === 'by_topic' || restoredAt(data)) return {};

  const ended = endedParts(campaign).flatMap(({ per: { round: only = round, ...choice } }) =>
    Number(only) === round ? chosenIn(data, { choice }) : [],
  );
  const soldOutAt = (latestRound ?? data).first_sold_out_at;
  return { round, roundDay: roundDays(campaign)(round), soldOutAt, ended };
}

// What a reply says about the event itself: what the customer may have missed, and when to come back.
export function newsOf(data) {
  const { campaign, verdict, coupon, asked, facts } = data;
  // A winner who cannot claim again has missed nothing.
  const isDone = coupon && campaign.per_user_limit > 0 && data.claims.length >= campaign.per_user_limit;
  if (asked || isDone || ['upcoming', 'entered', 'waiting'].includes(verdict)) return {};

  const missed = missedOf(data);
  const isUnavailable = ['sold_out', 'scheduled'].includes(campaign.state) || verdict === 'none_left';
  const canReturn = coupon
    ? missed.soldOutAt
    : !['limit_reached', 'used_by_other', 'not_eligible', 'part_ended'].includes(verdict);
  const namesOpening = isUnavailable && canReturn && !facts.reopensAt;
  return { ...missed, opensAt: namesOpening ? campaign.next_opening?.at : undefined };
}
