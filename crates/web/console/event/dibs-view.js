// What the button shows, as a pure function of the event, the person and the time.
//
// Two things hold at once: what this person `has`, and what can be done `next`. One of them leads the scene. The other
// one stays in reach as a row or a second button.
import { stateAt } from './dibs-client.js';

/** @typedef {import('dibs-openapi').components['schemas']} Schemas */
/** @typedef {Schemas['Win']} Win */
/** @typedef {{ first: number, last: number, next?: string }} Period */
/** @typedef {{ per: string[], max: number, counts_wins?: boolean, periods?: Period[] }} Limit */
// The server sends no comment that has a line of its own, so none of these spans lines.
/** @typedef {{ claim_again_after_cancel?: boolean, counts_cancelled_reservations?: boolean }} CancelRules */
/** @typedef {CancelRules & { limits: Limit[], per_user_limit: number, unused_coupons?: string, opens_at?: string }} Rules */
// Only the event page knows the rules.
/** @typedef {{ campaign?: Schemas['CampaignStatus'], rules?: Rules, options?: Schemas['Choices'] }} Event */
// The state of the client, its latest answer, the next round that a refusal leaves open, and the opening of the choice.
/** @typedef {{ state: string, answer?: Record<string, any>, nextRoundAt?: string, choiceOpensAt?: string }} Client */
// The coupons, the latest first; those that this browser has saved; and their last confirmation, if it is too old.
/** @typedef {{ wins: Win[], copy?: { wins: Win[], at: number }, unconfirmedSince?: number | false }} Coupons */
/** @typedef {{ isUnreachable?: boolean }} Network */
// The rank of the coupon that the person has opened, whether the person has left an answer to press again, and when a
// press in this page was answered.
/** @typedef {{ opened?: number, isChoosing: boolean, answeredAt?: number }} Steps */
// `share` is this page's random point in the time for renewals, from 0 to 1. `isBusy`: the login has sent it back.
/** @typedef {{ issuedAt?: number, endsAt?: number, share: number, isBusy?: boolean }} Token */
// Whether the person came by a link, or had a place before the token expired; and since when the countdown runs.
/** @typedef {{ isLink?: boolean, hadPlace?: boolean, countsSince?: number, login?: Token }} Login */
/** @typedef {{ choice: Record<string, string>, quantity: number }} Wish */
/** @typedef {Client & Coupons & Network & Steps & Login & { wish: Wish }} Person */
/** @typedef {ReturnType<typeof hasOf>} Has */
/** @typedef {ReturnType<typeof nextOf>} Next */

const MINUTE = 60_000;
// The countdown and the choices lead the page for this time before an opening.
const OPENING = 10 * MINUTE;
// No customer is sent away within this time before an opening. A token should also last this long after it.
export const LAST_SECONDS = 30_000;
// Renewals are spread until this time before an opening.
const LAST_RENEWAL = 45_000;
// The server accepts a token for a minute after its end. The press needs a part of that.
const LEEWAY = 50_000;
// States that no opening and no coupon replaces.
const FIXED = /^(asking|retrying|offline|loading|not_configured|unknown_campaign|not_eligible|entered)$/;
const OFFERS = /^(open|waitlist|choice_needed)$/;
// Wins that have no code yet.
const PENDING = /^(held|queued)$/;
// States that say nothing about the person, unless they are the answer to a press.
const GENERAL = /^(open|waitlist|choice_needed|scheduled|sold_out|paused|closed|not_drawn)$/;

// Whether a person can have coupons besides the latest win. A limit of 1 rules that out only while this win fills it.
// The limit may have been higher before the win was released.
/** @param {Rules} rules @param {Win} [win] */
export const mayHaveOthers = (rules, win) =>
  /^(expired|cancelled)$/.test(win?.state ?? '') ||
  ![...rules.limits, { per: ['user'], max: rules.per_user_limit }].some(
    ({ per, max }) => String(per) === 'user' && max === 1,
  );

/** @param {Limit} limit @param {number} [round] @returns {Period | undefined} */
const periodOf = ({ per, periods }, round = 0) =>
  per.includes('round') ? { first: round, last: round } : periods?.find(({ last }) => round <= last);

// A limit of a person that has no room at a time. The server decides those that the page cannot count.
/** @param {Rules | undefined} rules @param {Win[]} wins @param {number | undefined} round @param {number} at */
function fullLimit(rules, wins, round, at) {
  if (!rules) return undefined;
  const taken = wins.filter((win) => {
    const state = stateAt(win, at);
    if (state === 'cancelled')
      return !rules.claim_again_after_cancel && (win.issuance || rules.counts_cancelled_reservations);
    if (state === 'expired') return win.code && rules.unused_coupons === 'forfeit';
    return state !== 'ended' || rules.unused_coupons !== 'return';
  });
  /** @param {Limit} limit */
  const isFull = (limit) => {
    const { per, max, counts_wins: countsWins } = limit;
    const period = periodOf(limit, round);
    const counted = taken.filter(({ round: own = 0 }) => !period || (own >= period.first && own <= period.last));
    const used = counted.reduce((sum, win) => sum + (countsWins ? 1 : (win.quantity ?? 1)), 0);
    return per.includes('user') && per.length === (period ? 2 : 1) && max > 0 && used >= max;
  };
  return [...rules.limits, { per: ['user'], max: rules.per_user_limit }].find(isFull);
}

// This opening, or the first one after the period whose limit is full.
/** @param {Rules | undefined} rules @param {Win[]} wins @param {number} round @param {string} [opening] @returns {string | undefined} */
function openingWithRoom(rules, wins, round, opening) {
  const full = opening && fullLimit(rules, wins, round, Date.parse(opening));
  if (!full) return opening;
  const period = periodOf(full, round);
  return period && openingWithRoom(rules, wins, period.last + 1, period.next ?? undefined);
}

// What the person has. Without a login or a server, that is the saved copy.
/** @param {Person} person @param {number} now */
function hasOf({ state, answer, wins, copy, unconfirmedSince, hadPlace, isUnreachable }, now) {
  const isSaved = state === 'user_unknown';
  const isCopy = isSaved || isUnreachable;
  const all = isCopy ? (copy?.wins ?? []) : wins;
  const usable = all.filter((win) => (isCopy ? /^won$/ : /^(won|held|queued)$/).test(stateAt(win, now)));
  const savedAt = isCopy ? copy?.at : unconfirmedSince;
  // Whether a sign-in has something to show, even when nothing is left.
  const hasStake = hadPlace || [...all, ...wins].some((win) => /^(won|held|queued)$/.test(stateAt(win, now)));
  const place = state === 'waitlisted' ? answer : undefined;
  return { wins: all, usable, hasStake, place, isSaved, isCopy, savedAt };
}

/** What the person can do now, and at the next opening. @param {Event} event @param {Person} person @param {Has} has @param {number} now */
function nextOf({ campaign, rules }, person, has, now) {
  const hasBegun = now >= Date.parse(campaign?.opens_at ?? '');
  const phase = campaign?.state === 'scheduled' && hasBegun ? 'open' : campaign?.state;
  const shown = campaign?.round;
  const round = shown && shown.number - (now < Date.parse(shown.opens_at) ? 1 : 0);
  const isOpen = phase === 'open' || (phase === 'sold_out' && Boolean(campaign?.waitlist));
  const canPress = isOpen && campaign?.redeemable !== 0 && !fullLimit(rules, has.wins, round, now);
  const first = phase === 'scheduled' ? campaign?.opens_at : undefined;
  // A choice can open in the middle of a round.
  const ofAll = first && first !== shown?.opens_at ? first : person.nextRoundAt;
  const opening = phase === 'paused' ? undefined : (person.choiceOpensAt ?? ofAll);
  const at = Date.parse(opening ?? '');
  const isInRound = round === shown?.number && at < Date.parse(shown?.closes_at ?? '');
  const opensAt = openingWithRoom(rules, has.wins, (round ?? 0) + Number(!isInRound), opening);
  const opensIn = Date.parse(opensAt ?? '') - now;
  const isGone = phase === 'closed' || (phase === 'sold_out' && !isOpen && !(opensIn <= OPENING));
  // Without rules, only an answer that has ended shows that another press can win.
  const isOffered =
    /^(expired|partly_sold_out|draw_pending|rejected)$/.test(person.state) || isOver(person.answer, round);
  return { phase, round, canPress, isOffered, isGone, opensAt, opensIn };
}

/** @param {Person['answer']} answer @param {number} [round] */
const isOver = (answer, round = 0) => answer?.round < round;

/** @param {Event} event @param {Person} person */
const isChoiceGone = ({ options }, { wish }) =>
  Object.entries(wish.choice).some(([name, value]) => options?.sold_out[name]?.includes(value));

/** Whether the page already shows the choices of the next round. @param {Event} event @param {Next} next */
const looksAhead = ({ options }, { round = 0 }) => (options?.round ?? 0) > round;

/** When a value opens, unless it has had units and sold them. @param {Event['options']} options @param {string} name @param {string} value */
function openingOf(options, name, value) {
  const time = options?.opens_at?.[name]?.[value];
  return typeof time === 'string' && !options?.sold_out[name]?.includes(value) ? time : undefined;
}

/** When all chosen values are open. @param {Event['options']} options @param {Record<string, string>} [choice] */
export const openingOfChoice = (options, choice = {}) =>
  Object.entries(choice)
    .flatMap(([name, value]) => openingOf(options, name, value) ?? [])
    .sort((one, other) => Date.parse(other) - Date.parse(one))[0];

/** A value that has sold out opens when it has units again. @param {Event} event @param {Person} person @param {string} [ofAll] */
function reopeningOfChoice({ options }, { wish }, ofAll) {
  const gone = Object.entries(wish.choice).filter(([name, value]) => options?.sold_out[name]?.includes(value));
  const waiting = gone.filter(([name, value]) => !options?.paused?.[name]?.includes(value));
  const times = [ofAll, ...waiting.map(([name, value]) => options?.opens_at?.[name]?.[value])];
  return times.every(Boolean) ? times.sort().at(-1) : undefined;
}

/** Whether the next opening leads the scene. @param {Event} event @param {Person} person @param {Next} next @param {number} now */
function isOpening(event, person, next, now) {
  const { state, answeredAt = -Infinity } = person;
  // People need time to read the answer to their press.
  if (now - answeredAt < (next.opensIn > LAST_SECONDS ? MINUTE : 3_000)) return false;
  const isPressing = next.canPress && next.phase === 'open' && (OFFERS.test(state) || person.isChoosing);
  if (isPressing && !isChoiceGone(event, person) && !looksAhead(event, next)) return false;
  return next.opensIn <= (next.canPress || PENDING.test(state) ? MINUTE : OPENING);
}

/** @typedef {{ state: string, answer: Person['answer'], isAside?: boolean }} Scene */
// Selects what leads: a state, and the answer that it shows.
/** @param {Event} event @param {Person} person @param {Has} has @param {Next} next @param {number} now @returns {Scene} */
function sceneOf(event, person, has, next, now) {
  const { state, answer } = person;
  /** @param {Win} win */
  const coupon = (win) => ({ state: stateAt(win, now), answer: win });
  const opened = (has.isCopy ? has.usable : has.wins).find(({ rank }) => rank === person.opened);
  if (opened) return { ...coupon(opened), isAside: true };
  if (state === 'user_unknown')
    return has.usable[0] && !(next.opensIn <= OPENING) ? coupon(has.usable[0]) : { state, answer };
  if (person.isUnreachable && has.usable[0]) return coupon(has.usable[0]);
  if (FIXED.test(state)) return { state, answer };
  if (isOpening(event, person, next, now)) return { state: 'scheduled', answer };
  const wantsMore = event.rules && (person.isChoosing || (PENDING.test(state) && isOver(answer, next.round)));
  if (person.choiceOpensAt && next.canPress && (state === 'scheduled' || wantsMore))
    return { state: 'scheduled', answer };
  if (next.canPress && OFFERS.test(state))
    return { state: event.rules && next.phase === 'sold_out' ? 'waitlist' : state, answer };
  if (next.canPress && wantsMore) return { state: next.phase === 'open' ? 'open' : 'waitlist', answer };
  if (/^(redeemed|ended)$/.test(state) && has.usable[0]) return coupon(has.usable[0]);
  const isRefusal = answer?.type && answer.verdict === state;
  const hasNothingAhead = OFFERS.test(state) || (state === 'scheduled' && !next.opensAt);
  const own = has.usable[0] ?? (hasNothingAhead ? has.wins[0] : undefined);
  return own && GENERAL.test(state) && !isRefusal ? coupon(own) : { state, answer };
}

// How long before an opening this page renews its token. Pages spread over their whole countdown, as long as the new
// token has a quarter of its lifetime left at the opening.
/** @param {Token} token @param {number} countdown */
function leadOf({ endsAt = 0, issuedAt = endsAt, share }, countdown) {
  const longest = Math.min(countdown, Math.max(3 * MINUTE, 0.75 * (endsAt - issuedAt)));
  return longest - share * (longest - LAST_RENEWAL);
}

// `mustRenew`: the token ends too early for the next press. `mayRenew`: the page may leave for the login by itself.
// A token that expires in the queue is renewed at its turn, so the login gets these customers at the pace.
/** @param {Person} person @param {Has} has @param {Next} next @param {string} scene @param {number} now */
function renewalOf({ login, countsSince }, has, { opensIn, isGone }, scene, now) {
  if (!login) return { mustRenew: false, mayRenew: false, isLoginBusy: false };
  const left = (login.endsAt ?? Infinity) - now;
  const isLate = opensIn <= LAST_SECONDS;
  const isShort = left < opensIn + (isLate ? -LEEWAY : LAST_SECONDS);
  const isDue = login.isBusy || opensIn <= leadOf(login, opensIn + (now - (countsSince ?? now)));
  const isEarly = scene === 'scheduled' && isDue && isShort;
  const mustRenew = isEarly || (OFFERS.test(scene) && left < -LEEWAY);
  const needsLogin = scene === 'user_unknown' && (!isGone || has.hasStake);
  const mayRenew = login.isBusy ? mustRenew || needsLogin : !isLate && (isEarly || (needsLogin && left < 0));
  return { mustRenew, mayRenew, isLoginBusy: login.isBusy && (mustRenew || has.isSaved) };
}

// What was left in an earlier round, or before a value's opening, says nothing about the time after it.
/** @param {Event['options']} options @param {number} [round] */
function optionsIn(options, round = 0) {
  if (!options) return options;
  const isOld = (options.round ?? round) < round;
  /** @param {string} name @param {string} value */
  const isUnknown = (name, value) =>
    openingOf(options, name, value) || (isOld && !options.closed?.[name]?.includes(value));
  const remaining = Object.entries(options.choices).map(([name, values]) => [
    name,
    values.map((value, index) => (isUnknown(name, value) ? Infinity : options.remaining[name][index])),
  ]);
  return { ...options, ...(isOld && { sold_out: {}, paused: {} }), remaining: Object.fromEntries(remaining) };
}

// The status is `scheduled` between the openings of two values, but one that has sold out still has its waitlist.
/** @param {Event} event @param {number} now */
function canWaitBetween({ campaign, rules, options }, now) {
  if (campaign?.state !== 'scheduled' || !campaign.waitlist || !options) return false;
  if (now < Date.parse(campaign.round?.opens_at ?? rules?.opens_at ?? '')) return false;
  return Object.entries(options.choices).every(([name, values]) =>
    values.some((value) => !openingOf(options, name, value) && !options.closed?.[name]?.includes(value)),
  );
}

/** @param {Event} event @param {Person} person @param {number} now @returns {[Event, Person]} */
function asOpen(event, person, now) {
  const opening = openingOfChoice(event.options, person.wish.choice);
  const choiceOpensAt = now < Date.parse(opening) ? opening : person.choiceOpensAt;
  const state = person.state === 'scheduled' && !choiceOpensAt ? 'open' : person.state;
  const campaign = event.campaign && { ...event.campaign, state: /** @type {const} */ ('open'), remaining: undefined };
  return [
    { ...event, campaign },
    { ...person, state, choiceOpensAt },
  ];
}

// The page turns to the next coupon when one is used. It names the used one, if the person has had both at that time.
/** @param {Has} has @param {Scene['answer']} shown */
function usedBeside({ wins, usable }, shown) {
  /** @param {Win} win */
  const usedAt = (win) => Date.parse(win.redeemed_at ?? '');
  const firstWonAt = Math.min(...usable.map((win) => Date.parse(win.claim?.timestamp ?? '')));
  const used = wins.filter((win) => win.rank !== shown?.rank && usedAt(win) >= firstWonAt);
  return used.sort((one, other) => usedAt(other) - usedAt(one))[0];
}

/** Returns the view that dibs-scenes.js draws. @param {Event} event @param {Person} person @param {number} now */
export function viewOf(event, person, now) {
  if (canWaitBetween(event, now)) [event, person] = asOpen(event, person, now);
  const { campaign } = event;
  const has = hasOf(person, now);
  const next = nextOf(event, person, has, now);
  const scene = sceneOf(event, person, has, next, now);
  if (scene.state === 'won' && has.savedAt) scene.state = 'saved';
  const isAhead = scene.state === 'scheduled';
  const isLaterRound = isAhead && next.phase !== 'scheduled' && (!person.choiceOpensAt || looksAhead(event, next));
  const current = isAhead && next.phase === 'scheduled' ? campaign?.round?.number : next.round;
  const round = current === undefined ? undefined : current + Number(isLaterRound);
  const reopening = reopeningOfChoice(event, person, next.opensAt);
  const showsWin = /^(won|held|queued|saved|redeemed|ended|expired|cancelled)$/.test(scene.state);
  return {
    ...scene,
    campaign,
    now,
    has,
    showsWin,
    isLink: person.isLink,
    next: {
      ...next,
      ...renewalOf(person, has, next, scene.state, now),
      isSoon: next.opensIn <= OPENING,
      // The round of the choices, and whether the status describes an earlier one.
      round,
      isLaterRound,
      hasWaitlist:
        !(isLaterRound || next.phase === 'scheduled') && Boolean(campaign?.waitlist) && campaign?.draw !== 'open',
    },
    // Without choices on the page, the next opening is the only way back to them.
    nextRoundAt: campaign?.round && (reopening ?? (next.phase === 'open' ? undefined : next.opensAt)),
    isNextOfChoice: Boolean(reopening) && reopening !== next.opensAt,
    used: usedBeside(has, scene.answer),
    others: has.usable.filter(({ rank }) => !showsWin || rank !== scene.answer?.rank),
    pick: { ...person.wish, options: optionsIn(event.options, round) },
  };
}
