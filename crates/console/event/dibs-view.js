// What the button shows, as a pure function of the event, the person and the time.
//
// Two things hold at once: what this person `has`, and what can be done `next`. One of them leads the scene. The other
// one stays in reach as a row or a second button.
import { stateAt } from './dibs.js';

/** @typedef {import('dibs-openapi').components['schemas']} Schemas */
/** @typedef {Schemas['Win']} Win */
/** @typedef {{ per: string[], max: number, counts_wins?: boolean }} Limit */
// The server sends no comment that has a line of its own, so none of these spans lines.
/** @typedef {{ claim_again_after_cancel?: boolean, counts_cancelled_reservations?: boolean }} CancelRules */
/** @typedef {CancelRules & { limits: Limit[], per_user_limit: number, unused_coupons?: string }} Rules */
// Only the event page knows the rules.
/** @typedef {{ campaign?: Schemas['CampaignStatus'], rules?: Rules, options?: Schemas['Choices'] }} Event */
// The state of the client, its latest answer, and the next round that a refusal leaves open.
/** @typedef {{ state: string, answer?: Record<string, any>, nextRoundAt?: string }} Client */
// The coupons, the latest first; those that this browser has saved; and their last confirmation, if it is too old.
/** @typedef {{ wins: Win[], copy?: { wins: Win[], at: number }, unconfirmedSince?: number | false }} Coupons */
// The rank of the coupon that the person has opened, whether the person has left an answer to press again, and when a
// press in this page was answered.
/** @typedef {{ opened?: number, isChoosing: boolean, answeredAt?: number }} Steps */
// Whether the person came by a link; the end of the token, and how long before an opening it is renewed.
/** @typedef {{ isLink?: boolean, login?: { endsAt?: number, lead: number } }} Login */
/** @typedef {Client & Coupons & Steps & Login & { wish: { choice: Record<string, string>, quantity: number } }} Person */
/** @typedef {ReturnType<typeof hasOf>} Has */
/** @typedef {ReturnType<typeof nextOf>} Next */

const MINUTE = 60_000;
// The countdown and the choices lead the page for this time before an opening.
const OPENING = 10 * MINUTE;
// No customer is sent away within this time before an opening. A token should also last this long after it.
export const LAST_SECONDS = 30_000;
// The server accepts a token for a minute after its end. The press needs a part of that.
const LEEWAY = 50_000;
// States that no opening and no coupon replaces.
const FIXED = /^(asking|retrying|offline|loading|not_configured|unknown_campaign|not_eligible|entered)$/;
const OFFERS = /^(open|waitlist|choice_needed)$/;
// States that say nothing about the person, unless they are the answer to a press.
const GENERAL = /^(open|waitlist|choice_needed|scheduled|sold_out|paused|closed|not_drawn)$/;

/** Whether a person can have several coupons. @param {Rules} rules */
export const allowsSeveral = ({ per_user_limit: most, limits }) =>
  most !== 1 && !limits.some(({ per, max }) => String(per) === 'user' && max === 1);

// Whether the limits of a person leave room at a time. The server decides those that the page cannot count.
/** @param {Rules | undefined} rules @param {Win[]} wins @param {number | undefined} round @param {number} at */
function hasRoom(rules, wins, round, at) {
  if (!rules) return true;
  const taken = wins.filter((win) => {
    const state = stateAt(win, at);
    if (state === 'cancelled')
      return !rules.claim_again_after_cancel && (win.issuance || rules.counts_cancelled_reservations);
    if (state === 'expired') return win.code && rules.unused_coupons === 'forfeit';
    return state !== 'ended' || rules.unused_coupons !== 'return';
  });
  /** @param {Limit} limit */
  const isFull = ({ per, max, counts_wins: countsWins }) => {
    const counted = taken.filter((win) => !per.includes('round') || win.round === round);
    const used = counted.reduce((sum, win) => sum + (countsWins ? 1 : (win.quantity ?? 1)), 0);
    return per.includes('user') && per.every((key) => key === 'user' || key === 'round') && max > 0 && used >= max;
  };
  return ![...rules.limits, { per: ['user'], max: rules.per_user_limit }].some(isFull);
}

/** What the person has. Without a login, that is the saved copy. @param {Person} person @param {number} now */
function hasOf({ state, answer, wins, copy, unconfirmedSince }, now) {
  const isSaved = state === 'user_unknown';
  const all = isSaved ? (copy?.wins ?? []) : wins;
  const usable = all.filter((win) => (isSaved ? /^won$/ : /^(won|held)$/).test(stateAt(win, now)));
  const savedAt = isSaved ? copy?.at : unconfirmedSince;
  return { wins: all, usable, place: state === 'waitlisted' ? answer : undefined, isSaved, savedAt };
}

/** What the person can do now, and at the next opening. @param {Event} event @param {Person} person @param {Has} has @param {number} now */
function nextOf({ campaign, rules }, person, has, now) {
  const hasBegun = now >= Date.parse(campaign?.opens_at ?? '');
  const phase = campaign?.state === 'scheduled' && hasBegun ? 'open' : campaign?.state;
  const shown = campaign?.round;
  const round = shown && shown.number - (now < Date.parse(shown.opens_at) ? 1 : 0);
  const isOpen = phase === 'open' || (phase === 'sold_out' && Boolean(campaign?.waitlist));
  const canPress = isOpen && campaign?.redeemable !== 0 && hasRoom(rules, has.wins, round, now);
  const first = phase === 'scheduled' ? campaign?.opens_at : undefined;
  const opening = phase === 'paused' ? undefined : shown ? person.nextRoundAt : first;
  const opensAt = opening && hasRoom(rules, has.wins, (round ?? 0) + 1, Date.parse(opening)) ? opening : undefined;
  // Without rules, only an answer that has ended shows that another press can win.
  const isOffered = /^(expired|partly_sold_out|draw_pending)$/.test(person.state) || isOver(person.answer, round);
  return { phase, round, canPress, isOffered, opensAt, opensIn: Date.parse(opensAt ?? '') - now };
}

/** @param {Person['answer']} answer @param {number} [round] */
const isOver = (answer, round = 0) => answer?.round < round;

/** @param {Event} event @param {Person} person */
const isChoiceGone = ({ options }, { wish }) =>
  Object.entries(wish.choice).some(([name, value]) => options?.sold_out[name]?.includes(value));

/** Whether the next opening leads the scene. @param {Event} event @param {Person} person @param {Next} next @param {number} now */
function isOpening(event, person, next, now) {
  const { state, answeredAt = -Infinity } = person;
  // People need time to read the answer to their press.
  if (now - answeredAt < (next.opensIn > LAST_SECONDS ? MINUTE : 3_000)) return false;
  const isPressing = next.canPress && next.phase === 'open' && (OFFERS.test(state) || person.isChoosing);
  if (isPressing && !isChoiceGone(event, person)) return false;
  return next.opensIn <= (next.canPress || state === 'held' ? MINUTE : OPENING);
}

/** @typedef {{ state: string, answer: Person['answer'], isAside?: boolean }} Scene */
// Selects what leads: a state, and the answer that it shows.
/** @param {Event} event @param {Person} person @param {Has} has @param {Next} next @param {number} now @returns {Scene} */
function sceneOf(event, person, has, next, now) {
  const { state, answer } = person;
  /** @param {Win} win */
  const coupon = (win) => ({ state: stateAt(win, now), answer: win });
  const opened = (has.isSaved ? has.usable : has.wins).find(({ rank }) => rank === person.opened);
  if (opened) return { ...coupon(opened), isAside: true };
  if (state === 'user_unknown')
    return has.usable[0] && !(next.opensIn <= OPENING) ? coupon(has.usable[0]) : { state, answer };
  if (FIXED.test(state)) return { state, answer };
  if (isOpening(event, person, next, now)) return { state: 'scheduled', answer };
  if (next.canPress && OFFERS.test(state))
    return { state: event.rules && next.phase === 'sold_out' ? 'waitlist' : state, answer };
  if (next.canPress && event.rules && (person.isChoosing || (state === 'held' && isOver(answer, next.round))))
    return { state: next.phase === 'open' ? 'open' : 'waitlist', answer };
  if (/^(redeemed|ended)$/.test(state) && has.usable[0]) return coupon(has.usable[0]);
  const isRefusal = answer?.type && answer.verdict === state;
  const hasNothingAhead = OFFERS.test(state) || (state === 'scheduled' && !next.opensAt);
  const own = has.usable[0] ?? (hasNothingAhead ? has.wins[0] : undefined);
  return own && GENERAL.test(state) && !isRefusal ? coupon(own) : { state, answer };
}

// `mustRenew`: the token ends too early for the next press. `mayRenew`: the page may leave for the login by itself.
/** @param {Person} person @param {Next} next @param {string} scene @param {number} now */
function renewalOf({ login }, { opensIn }, scene, now) {
  const left = (login?.endsAt ?? Infinity) - now;
  const isLate = opensIn <= LAST_SECONDS;
  const isShort = left < opensIn + (isLate ? -LEEWAY : LAST_SECONDS);
  const isEarly = scene === 'scheduled' && opensIn <= (login?.lead ?? 0) && isShort;
  const mustRenew = isEarly || (OFFERS.test(scene) && left < -LEEWAY);
  return { mustRenew, mayRenew: !isLate && (isEarly || (scene === 'user_unknown' && left < 0)) };
}

/** What is left in an earlier round says nothing about this one. @param {Event['options']} options @param {number} [round] */
function optionsIn(options, round = 0) {
  if (!options?.round || options.round >= round) return options;
  const remaining = Object.entries(options.choices).map(([name, values]) => [name, values.map(() => Infinity)]);
  return { ...options, sold_out: {}, paused: {}, remaining: Object.fromEntries(remaining) };
}

/** Returns the view that dibs-scenes.js draws. @param {Event} event @param {Person} person @param {number} now */
export function viewOf(event, person, now) {
  const { campaign } = event;
  const has = hasOf(person, now);
  const next = nextOf(event, person, has, now);
  const scene = sceneOf(event, person, has, next, now);
  if (scene.state === 'won' && has.savedAt) scene.state = 'saved';
  const isAhead = scene.state === 'scheduled';
  const round = next.round === undefined ? undefined : next.round + Number(isAhead);
  const showsWin = /^(won|held|saved|redeemed|ended|expired|cancelled)$/.test(scene.state);
  return {
    ...scene,
    campaign,
    now,
    has,
    showsWin,
    isLink: person.isLink,
    next: {
      ...next,
      ...renewalOf(person, next, scene.state, now),
      isSoon: next.opensIn <= OPENING,
      // The round of the choices, and whether the status describes an earlier one.
      round,
      isLaterRound: isAhead && next.phase !== 'scheduled',
      hasWaitlist: !isAhead && Boolean(campaign?.waitlist) && campaign?.draw !== 'open',
    },
    nextRoundAt: campaign?.round && next.opensAt,
    others: has.usable.filter(({ rank }) => !showsWin || rank !== scene.answer?.rank),
    pick: { ...person.wish, options: optionsIn(event.options, round) },
  };
}
