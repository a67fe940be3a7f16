// Describes a change of an event with old and new values, for the editor's confirmation and for the history.
/** @import { Rounds, Schemas } from './api-types.js' */
/** @import { Rules } from './rules-limits.js' */
import { limitLines } from './campaign-changes-limits.js';
import {
  changeWords,
  DAY_FIELDS,
  nameIn,
  PAGE_FIELDS,
  ROUND_FIELDS,
  SETTINGS,
  someOf,
} from './campaign-changes-words.js';
import { nameOf, textOf } from './campaign-texts.js';
import { dayWords, endWords, hourWords, timeWords, zoneWords } from './dates.js';
import { count } from './html.js';
import { paceText } from './pace-words.js';
import { CALENDAR_PERIODS, slotOf } from './rules-limits.js';
import { addDays, countOf, localDate } from './rules-rounds.js';
import { conditionWords, countsInDays, isSame, keyName, limitName, spanWords } from './rules.js';

/** @typedef {Schemas['Difference']} Difference */
/** The event before and after a change, its page, and the time of the change.
 * @typedef {{ before: any, after: any, page: Schemas['EventPage'], at: string }} Context */
/** @typedef {(value: any) => string} Format */

/** The journal keeps only the size of a large value. @param {any} value */
const isOmitted = (value) => typeof value?.omitted_bytes === 'number';
/** @param {Difference} difference */
const isShortened = ({ from, to }) => isOmitted(from) || isOmitted(to);

/** An event with the old or the new values of a change. @param {any} campaign @param {Difference[]} changes @param {'from' | 'to'} side */
export function withValues(campaign, changes, side) {
  // An event without a stock still shows a total.
  const known = changes.filter((change) => !isOmitted(change[side]) && (change.field !== 'stock' || change[side]));
  return { ...campaign, ...Object.fromEntries(known.map((change) => [change.field, change[side] ?? undefined])) };
}

/** The fields in which two objects differ. @param {any} before @param {any} after @returns {{ field: string, from: any, to: any }[]} */
export function differences(before, after) {
  const [old, fresh] = [before, after].map((fields) => new Map(Object.entries(fields ?? {})));
  return [...new Set([...old.keys(), ...fresh.keys()])]
    .map((field) => ({ field, from: old.get(field), to: fresh.get(field) }))
    .filter(({ from, to }) => !isSame(from, to));
}

/** @type {Format} */
function plain(value) {
  if (Array.isArray(value)) return value.map(plain).join(', ');
  if (typeof value === 'number') return count(value);
  return typeof value === 'string' ? value : JSON.stringify(value);
}

/** @param {string} name @param {{ from: unknown, to: unknown }} values @param {Format} format */
function line(name, { from, to }, format = plain, unset = changeWords().none) {
  const [old, fresh] = [from, to].map((value) => (value !== null && value !== undefined && format(value)) || unset);
  return `${name}: ${old} → ${fresh}`;
}

/** The end of a field's name tells its unit. @param {string} name @param {Difference} change */
function valueLine(name, change) {
  const { field, from, to } = change;
  const t = changeWords();
  if (typeof (from ?? to) === 'boolean') return line(name, change, (isOn) => isOn && t.on, t.off);
  if (field.endsWith('_until')) return line(name, change, endWords);
  if (/_(at|from)$/.test(field)) return line(name, change, (time) => (Date.parse(time) ? timeWords(time) : ''));
  if (field.endsWith('_seconds')) return line(name, change, (seconds) => seconds && spanWords(seconds));
  if (field.endsWith('_days')) return line(name, change, (days) => days && spanWords(days * 86_400));
  if (field.endsWith('zone')) return line(name, change, (zone) => zoneWords(zone) ?? zone);
  if (field === 'stock') return line(name, change, plain, t.sumOfRows);
  if (field === 'pace_per_minute') return line(name, change, paceText, t.unlimited);
  if (field === 'unused_coupons') return line(name, change, (rule) => t.unused[rule], t.unused.keep);
  if (['per_user_limit', 'max_redemptions'].includes(field))
    return line(name, change, (n) => n && count(n), t.unlimited);
  return line(name, change, plain, field === 'max_quantity' ? '1' : t.none);
}

/** @param {Difference} change @param {Context} context */
function choiceLines({ field, from, to }, { page }) {
  const t = changeWords();
  const [old, fresh] = [from, to].map((values) => new Set(/** @type {unknown[]} */ (values ?? []).map(String)));
  /** @type {Format} */
  const names = (values) => [...values].map((value) => nameOf(page, value)).join(', ');
  const [added, removed] = [[...fresh].filter((one) => !old.has(one)), [...old].filter((one) => !fresh.has(one))];
  const isInOrder = isSame(
    [...old].filter((one) => fresh.has(one)),
    [...fresh].filter((one) => old.has(one)),
  );
  const choice = keyName(field, page);
  return [
    ...(added.length ? [`${t.added(choice)}: ${names(added)}`] : []),
    ...(removed.length ? [`${t.removed(choice)}: ${names(removed)}`] : []),
    ...(isInOrder ? [] : [line(t.order(choice), { from, to }, names)]),
  ];
}

/** @param {Rounds} rounds */
function hoursByDay({ at = [] }) {
  /** @type {Record<string, string[]>} */
  const days = {};
  for (const time of at) (days[localDate(time)] ??= []).push(hourWords(time));
  return days;
}

/** Consecutive days with the same change share a line. @param {Rounds} old @param {Rounds} fresh */
function openingLines(old, fresh) {
  const t = changeWords();
  const days = differences(hoursByDay(old), hoursByDay(fresh)).sort((a, b) => a.field.localeCompare(b.field));
  /** @type {{ first: string, last: string, from: unknown, to: unknown }[]} */
  const runs = [];
  for (const { field: day, from, to } of days) {
    const run = runs.at(-1);
    if (run && addDays(run.last, 1) === day && isSame([run.from, run.to], [from, to])) run.last = day;
    else runs.push({ first: day, last: day, from, to });
  }
  return runs.map((run) => {
    const dates = [...new Set([run.first, run.last])].map((day) => dayWords(`${day}T12:00`));
    return line(t.opensOn(dates.join(t.through)), run);
  });
}

/** The openings with which a period begins, among those on some days. @param {string} name @param {Rounds} rounds @param {(day: string) => boolean} isWanted */
function periodStarts(name, rounds, isWanted) {
  const rules = /** @type {Rules} */ ({ rounds });
  const slots = (rounds.at ?? []).map((time, i) => ({ time, slot: slotOf(name, i + 1, rules) }));
  const wanted = slots.filter(({ time }) => isWanted(localDate(time)));
  return wanted.filter(({ slot }, i) => i > 0 && slot !== wanted[i - 1].slot).map(({ time }) => dayWords(time));
}

/**
 * A holiday renumbers the periods, and an added week has a period of its own. Neither is news. So this compares
 * the days that both schedules have, and the added ones only for a period with a name of its own.
 * @param {Rounds} old @param {Rounds} fresh @param {Context} context
 */
function periodLines(old, fresh, { after, page }) {
  const [oldDays, freshDays] = [old, fresh].map(({ at = [] }) => new Set(at.map(localDate)));
  const kept = Object.keys(fresh.periods ?? {}).filter((name) => Object.hasOwn(old.periods ?? {}, name));
  return kept.flatMap((name) => {
    /** @param {string} day */
    const isWanted = (day) => freshDays.has(day) && (oldDays.has(day) || !CALENDAR_PERIODS.includes(name));
    const [from, to] = [old, fresh].map((rounds) => periodStarts(name, rounds, isWanted));
    const title = changeWords().periodsBegin(limitName({ per: [name] }, after, page));
    return isSame(from, to) ? [] : [line(title, { from, to }, someOf)];
  });
}

/** The server lists the times of daily rounds in `at`, so their other fields add nothing. @param {Rounds} old @param {Rounds} fresh @param {Context} context */
function roundLines(old, fresh, context) {
  const names = countsInDays(context.before) && countsInDays(context.after) ? DAY_FIELDS : ROUND_FIELDS;
  const [before, after] = [old, fresh].map((rounds) => ({
    ...rounds,
    count: countOf(rounds) ?? (rounds.every_seconds && changeWords().unlimited),
    periods: rounds.at ? undefined : rounds.periods,
  }));
  const fields = differences(before, after).filter(({ field }) => field in ROUND_FIELDS);
  return [
    ...fields.map((one) => valueLine(nameIn(names, one.field), one)),
    ...openingLines(old, fresh),
    ...(old.at && fresh.at ? periodLines(old, fresh, context) : []),
  ];
}

/** @param {Difference} change @param {Context} context @returns {string[]} */
function settingLines(change, context) {
  const { field, from, to } = change;
  const { page } = context;
  const name = nameIn(SETTINGS, field);
  if (isShortened(change)) return [`${name}: ${changeWords().tooLarge}`];
  switch (field) {
    // `limitLines` describes them, because they also depend on the rounds and the choices.
    case 'limits':
      return [];
    case 'rounds':
      return roundLines(from ?? {}, to ?? {}, context);
    case 'choices':
      return differences(from, to).flatMap((choice) => choiceLines(choice, context));
    case 'choice_times':
      return differences(from, to)
        .flatMap((choice) => differences(choice.from, choice.to))
        .flatMap((value) =>
          differences(value.from, value.to).map((time) =>
            valueLine(`${nameOf(page, value.field)} · ${nameIn(SETTINGS, time.field)}`, time),
          ),
        );
    case 'require':
      return differences(from, to).map((fact) =>
        line(name, fact, (test) => conditionWords([fact.field, test], page, Infinity)),
      );
    case 'data':
      return differences(from, to).map((one) => line(`${name} · ${one.field}`, one, JSON.stringify));
    default:
      return [valueLine(name, change)];
  }
}

/** One line for each thing that a change of the settings does. @param {Difference[]} changes @param {Context} context */
export function describeSettings(changes, context) {
  const ofLimits = changes.filter(({ field }) => ['stock', 'limits', 'choices', 'rounds'].includes(field));
  const limits = ofLimits.length && !ofLimits.some(isShortened) ? limitLines(context) : [];
  return [...changes.flatMap((change) => settingLines(change, context)), ...limits];
}

/** A text, or a list of texts, gets a line for each language in which it differs. @param {string} name @param {Difference} change */
function textLines(name, { from, to }) {
  const versions = Object.entries(changeWords().languages).map(([lang, language]) => {
    const [old, fresh] = [from, to].map((texts) =>
      [texts ?? []]
        .flat()
        .map((text) => textOf(text, lang))
        .join(' / '),
    );
    return { language, values: { from: old, to: fresh } };
  });
  const changed = versions.filter(({ values }) => values.from !== values.to);
  if (changed.length > 1 && isSame(changed[0].values, changed[1].values)) return [line(name, changed[0].values)];
  return changed.map(({ language, values }) => line(`${name} (${language})`, values));
}

/** @param {any} generated */
const textIn = (generated) => generated?.text;

/** One line for each thing that a change of the customer's page does. @param {Difference[]} changes */
export const describePage = (changes) =>
  changes.flatMap((change) => {
    const { field, from, to } = change;
    const t = changeWords();
    const name = nameIn(PAGE_FIELDS, field);
    if (isShortened(change)) return [`${name}: ${t.tooLarge}`];
    if (field === 'language') return [line(name, change, (lang) => t.languages[lang])];
    if (field === 'picture' || field === 'logo')
      return [line(name, change, (id) => (id === to ? t.newImage : t.oldImage))];
    if (field === 'generated_description') return textLines(name, { field, from: textIn(from), to: textIn(to) });
    if (field !== 'names') return textLines(name, change);
    // Without a name, customers read the value itself.
    return differences(from, to).flatMap((one) =>
      textLines(name, { ...one, from: one.from ?? one.field, to: one.to ?? one.field }),
    );
  });
