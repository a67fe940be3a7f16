// Describes what a change does to the number of each store, slot and round.
/** @import { Context } from './campaign-changes.js' */
/** @import { Keys, Limit } from './rules-limits.js' */
import { changeWords, someOf } from './campaign-changes-words.js';
import { nameOf } from './campaign-texts.js';
import { dayWords, timeWords } from './dates.js';
import { firstRoundOf, hasKeys, isPeriod, lastSlotOf, listedIn, maxReader, periodOf, slotOf } from './rules-limits.js';
import { localDate, roundAt } from './rules-rounds.js';
import { amountWords, countsInDays, keyName, limitName } from './rules.js';

/** A limit before or after a change, with its event. @typedef {{ limit?: Limit, rules: any }} Side */
/** The amount of a counter before and after. A new value has no `from`. @typedef {{ from: string, to: string }} Step */

// A new limit has this maximum in the rounds that had begun without it.
const UNLIMITED = 1_000_000_000;

/** @type {(sides: Side[], key: string) => string[]} */
const listed = (sides, key) => sides.flatMap(({ limit, rules }) => (limit ? listedIn(limit, rules, key) : []));
/** @type {(period: string | undefined, rules: any) => number} */
const lastSlot = (period, rules) => (period ? lastSlotOf(period, rules) : 1);

/** Names each round by its day and its place in that day, which a new hour keeps. @param {string[]} openings */
function namesOfRounds(openings) {
  const days = Map.groupBy(openings, localDate);
  return [...days].flatMap(([day, times]) => times.map((_, place) => `${day} ${place}`));
}

/**
 * Gives the old number of each round or period, which a holiday or another first day changes. An added one has none.
 * @param {string} period @param {any} before @param {any} after @returns {(number | undefined)[]} by its new number
 */
function oldSlotsOf(period, before, after) {
  const oldRounds = new Map(namesOfRounds(before.rounds.at).map((name, i) => [name, i + 1]));
  /** @type {(number | undefined)[]} */
  const oldSlots = [];
  for (const [i, name] of namesOfRounds(after.rounds.at).entries()) {
    const round = oldRounds.get(name);
    oldSlots[slotOf(period, i + 1, after)] ??= round && slotOf(period, round, before);
  }
  return oldSlots;
}

/** Every combination of values that a limit counts. `*` stands for the unlisted values of a fact.
 * @param {Limit} limit @param {any} rules @param {Side[]} sides */
function countersOf({ per }, rules, sides) {
  /** @type {Keys[]} */
  let counters = [{}];
  for (const key of per.filter((one) => !isPeriod(one, rules))) {
    const facts = new Set(listed(sides, key));
    /** @type {string[] | undefined} */
    const values = rules.choices?.[key]?.map(String) ?? (facts.size ? [...facts, '*'] : undefined);
    if (values) counters = counters.flatMap((keys) => values.map((value) => ({ ...keys, [key]: value })));
  }
  return counters;
}

/** Tells the amount of a counter, or nothing if the event lacks that value. An added round is compared with the last one.
 * @param {Side} side @param {string | undefined} period @returns {(keys: Keys, slot: number) => string} */
function amountReader({ limit, rules }, period) {
  if (!limit) return () => changeWords().unlimited;
  const read = maxReader(limit, rules);
  const choices = new Map(Object.entries(rules.choices ?? {}).map(([key, all]) => [key, new Set(all.map(String))]));
  return (keys, slot) => {
    const isOffered = Object.entries(keys).every(([key, value]) => choices.get(key)?.has(value) ?? true);
    if (!isOffered) return '';
    const most = read({ ...keys, ...(period && { [period]: String(Math.min(slot, lastSlot(period, rules))) }) });
    return most === UNLIMITED ? changeWords().unlimited : amountWords([most], limit);
  };
}

/** The rounds from one slot up to another, or to the end. @param {string} period @param {any} rules @param {number} slot @param {number} [next] */
function roundWords(period, rules, slot, next) {
  const t = changeWords();
  const { rounds, opens_at: opening } = rules;
  const first = firstRoundOf(period, slot, rules);
  /** @param {number} n */
  const startOf = (n) => rounds.at?.[n - 1] ?? (Date.parse(opening) || NaN) + (n - 1) * rounds.every_seconds * 1000;
  const start = startOf(first);
  const isDay = start && (countsInDays(rules) || (period !== 'round' && rules.calendar?.rounds_per_day));
  const round = isDay ? dayWords(start) : t.round(first, start ? timeWords(start) : '');
  if (!next) return t.from(round);

  const last = firstRoundOf(period, next, rules) - 1;
  const end = isDay ? dayWords(startOf(last)) : t.round(last, '');
  return last === first || end === round ? t.only(round) : t.between(round, end);
}

/**
 * Words one change of a limit. That of days and stores is their quantity, and needs no word for the limit.
 * @param {Required<Side>} side @param {Context['page']} page @param {Step} step @param {string} values empty for all values
 */
function stepWords({ limit, rules }, page, { from, to }, values) {
  const t = changeWords();
  const period = periodOf(limit, rules);
  const isDaily = period === 'day' || (period === 'round' && countsInDays(rules));
  const keys = limit.per.filter((key) => key !== period || !isDaily);
  if (!keys.every((key) => Object.hasOwn(rules.choices ?? {}, key))) {
    return `${t.limit(limitName(limit, rules, page))}: ${values && `${values} `}${from || t.none} → ${to}`;
  }

  const amounts = from ? `${from} → ${to}` : to;
  if (values) return `${values}: ${isDaily ? t.perDay(amounts) : amounts}`;
  const names = keys.map((key) => keyName(key, page)).join('·');
  return `${isDaily ? t.dailyQuantity(names) : t.quantity(names)}: ${amounts}`;
}

/**
 * The slots from the present one on at which a number can differ from the previous one, each with its old number.
 * @param {string | undefined} period @param {Side[]} sides @param {any} rules @param {string} at
 * @returns {{ slot: number, oldSlot?: number }[]}
 */
function slotsToCompare(period, sides, rules, at) {
  if (!period) return [{ slot: 1, oldSlot: 1 }];
  const [before, after] = sides.map((side) => side.rules);
  const current = slotOf(period, (!rules.draft && roundAt({ campaign: rules }, at).number) || 1, rules);
  const [oldNamed, newNamed] = sides.map((side) => listed([side], period).map(Number));

  const canMove = oldNamed.length + newNamed.length > 0 && sides.every((side) => side.limit && side.rules.rounds.at);
  const oldSlots = canMove ? oldSlotsOf(period, before, after) : undefined;
  const wasNamed = new Set(oldNamed);
  const moved = oldSlots?.flatMap((oldSlot, slot) => (!oldSlot || wasNamed.has(oldSlot) ? [slot] : []));

  const edges = [...newNamed, ...(moved ?? [...oldNamed, lastSlot(period, before)])];
  return [...new Set([current, ...edges.flatMap((slot) => [slot, slot + 1])])]
    .filter((slot) => Number.isFinite(slot) && slot >= current && slot <= lastSlot(period, rules))
    .sort((a, b) => a - b)
    .map((slot) => ({ slot, oldSlot: oldSlots ? oldSlots[slot] : slot }));
}

/** Divides the slots of a counter into runs with the same change. That of a run without one has an empty `step`.
 * @param {(Step & { slot: number })[]} amounts an added slot has no `from`, and continues a change to its amount
 * @param {Set<number>} added */
function runsOf(amounts, added) {
  /** @type {(Step & { slot: number, step: string })[]} */
  const runs = [];
  for (const { slot, from, to } of amounts) {
    const previous = runs.at(-1);
    if (added.has(slot) && previous?.to === to) continue;

    const step = added.has(slot) || from === to ? '' : `${from} → ${to}`;
    if (step !== previous?.step) runs.push({ slot, from, to, step });
  }
  return runs;
}

/** Values with the same change share a line. @param {Limit | undefined} old @param {Limit | undefined} fresh @param {Context} context */
function linesOf(old, fresh, { before, after, page, at }) {
  const t = changeWords();
  const sides = [
    { limit: old, rules: before },
    { limit: fresh, rules: after },
  ];
  const { limit, rules } = /** @type {Required<Side>} */ (sides[fresh ? 1 : 0]);
  const period = periodOf(limit, rules);
  const [oldAmount, newAmount] = sides.map((side) => amountReader(side, period));
  const slots = slotsToCompare(period, sides, rules, at);
  const added = new Set(slots.filter(({ oldSlot }) => !oldSlot).map(({ slot }) => slot));
  const counters = countersOf(limit, rules, sides);

  /** @type {Record<string, Step & { when: string, names: string[] }>} */
  const groups = {};
  for (const keys of counters) {
    const amounts = slots.map(({ slot, oldSlot }) => ({
      slot,
      from: oldSlot ? oldAmount(keys, oldSlot) : '',
      to: newAmount(keys, slot),
    }));
    const runs = runsOf(amounts, added).map((run, i, all) => ({ ...run, next: all[i + 1]?.slot }));
    const name = Object.values(keys).map((value) => (value === '*' ? t.others : nameOf(page, value)));

    // The weekends of a month share a line too.
    for (const [step, alike] of Map.groupBy(runs, (run) => run.step)) {
      if (!step) continue;
      const days = period && runs.length > 1 && alike.map(({ slot, next }) => roundWords(period, rules, slot, next));
      const when = days ? `, ${someOf(days)}` : '';
      (groups[step + when] ??= { from: alike[0].from, to: alike[0].to, when, names: [] }).names.push(name.join('·'));
    }
  }
  return Object.values(groups).map(({ names, when, ...step }) => {
    const values = names.length < counters.length ? names.join(', ') : '';
    return stepWords({ limit, rules }, page, step, values) + when;
  });
}

/** @param {Context} context */
export function limitLines(context) {
  /** @type {Limit[][]} */
  const [unmatched, limits] = [[...(context.before.limits ?? [])], context.after.limits ?? []];
  const lines = limits.flatMap((limit) => {
    const index = unmatched.findIndex((old) => hasKeys(old, limit.per) && old.counts === limit.counts);
    return linesOf(index < 0 ? undefined : unmatched.splice(index, 1)[0], limit, context);
  });
  return [...lines, ...unmatched.flatMap((old) => linesOf(old, undefined, context))];
}
