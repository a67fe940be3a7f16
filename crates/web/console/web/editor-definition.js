// Turns the answers of the form into the definition and the page that the API takes. The server checks the rules.
import { WEEKDAYS } from './dibs-schedule.js';
import { CALENDAR_PERIODS, isDated } from './rules-limits.js';
import { countOf, daysBetween } from './rules-rounds.js';
import { textOf } from './campaign-texts.js';
import { choiceTimesOf, hasTimes, newTimes } from './editor-choice-times.js';
import { datesOf, PERIOD_DAYS, periodOfDays, startsOf } from './editor-periods.js';
import { maxByRound, namesOfDay } from './editor-round-quantities.js';
import { hasQuantity, parseList } from './editor-table.js';
import { parseExact } from './exact-json.js';
import { isSame } from './rules.js';
import { hasLongYear } from './times.js';

const INTEGER = /^(0|-?[1-9]\d*)$/;
const CHOICE_NAMES = { store: { ko: '매장', en: 'Store' }, item: { ko: '상품', en: 'Item' } };
const CHOICE_KEYS = new Map(
  Object.entries(CHOICE_NAMES).flatMap(([key, { ko, en }]) => [ko, en].map((name) => [name, key])),
);
export const PERSON_FACTS = ['device', 'card', 'address'];
export const PAGE_TEXTS = { benefit: 'benefit', title: 'pageTitle', shop: 'shop', description: 'description' };
export const PAGE_LISTS = ['conditions', 'steps'];
export const PAGE_VALUES = ['link', 'sign_in_page', 'pay', 'url', 'color', 'language', 'picture', 'logo'];

const split = (text, separator) =>
  text
    .split(separator)
    .map((part) => part.trim())
    .filter(Boolean);
const instant = (local) => new Date(local).toJSON();
const isNumber = (name) => /^\d+$/.test(name);
const seconds = ({ amount, unit }) => Math.round(amount * unit);
export const hasOffers = ({ hold, waitlist }) => Number(hold.amount) > 0 && Number(waitlist) > 0;
const isEmpty = (value) => value == null || (typeof value === 'object' && !Object.keys(value).length);
const withoutEmpty = (object) => Object.fromEntries(Object.entries(object).filter(([, value]) => !isEmpty(value)));

/** @param {{ key?: string, name: string }} choice */
export const choiceKey = ({ key, name }) => key ?? CHOICE_KEYS.get(name.trim()) ?? name.trim();
const valueKey = ({ key, name }) => key ?? name.trim();
const namedValues = ({ values }) => values.filter(valueKey);
// The length of the draw that the editor offers against scripts.
export const FAIR_START_SECONDS = 10;
export const isDrawn = ({ entry }) => Number(entry.amount) > 0;
export const hasRounds = ({ repeat }) => repeat !== 'once';

// The periods that the event does not name itself.
export const plainPeriods = ({ repeat }) => (repeat === 'daily' ? CALENDAR_PERIODS : Object.keys(PERIOD_DAYS));

// The periods that it names. Daily rounds have them only in dates, and others only in numbers.
function ownPeriodsOf(answers) {
  if (answers.repeat !== 'daily') return answers.periods;
  return Object.fromEntries(answers.datedPeriods.map((period) => [period.name, datesOf(period, answers)]));
}

// The keys that a further limit can have, by an id that survives the renaming of a choice.
export function limitKeys(answers) {
  const periods = hasRounds(answers) ? ['round', ...plainPeriods(answers), ...Object.keys(ownPeriodsOf(answers))] : [];
  const choices = answers.choices.map((choice) => [choice.id, choiceKey(choice)]);
  const plain = (keys) => keys.filter((key) => !choices.some(([, own]) => own === key)).map((key) => [key, key]);
  return new Map([...plain(['user', ...periods]), ...choices, ...plain(PERSON_FACTS)]);
}

const dayCount = ({ start, end }) => Math.max(0, daysBetween(start, end) + 1 || 0);

// A stored event can have its zone in its rounds. Otherwise the answer is the zone of the whole event.
const hasZoneInRounds = ({ repeat, stored }) => repeat === 'daily' && stored.hasZoneInRounds;
const daysOf = ({ validity, valid_days: days }) => Number(validity === 'other' ? days : validity) || 0;

function zoneOf(answers) {
  const { repeat, stored, wholeDays, zone } = answers;
  if (hasZoneInRounds(answers)) return stored.zone;
  const countsWholeDays = daysOf(answers) > 0 && wholeDays && !stored.validZone;
  return repeat === 'daily' || countsWholeDays || stored.zone ? zone : undefined;
}

// An empty zone means days of 24 hours.
function validZoneOf(answers) {
  const { stored, wholeDays, zone } = answers;
  if (!daysOf(answers)) return undefined;
  if (!wholeDays) return zoneOf(answers) ? '' : undefined;
  if (stored.validZone) return stored.validZone === stored.shownZone ? zone : stored.validZone;
  return zoneOf(answers) ? undefined : zone;
}

// Whether rounds can either end at midnight or last until the next one. New daily rounds cannot last.
export const canLastUntilNext = ({ repeat, stored, weekdays, except }) =>
  repeat === 'daily'
    ? stored.lastsUntilNext && !except.length && (stored.hasWeekdays || weekdays.length === WEEKDAYS.length)
    : Boolean(stored.midnightZone);

// A length replaces midnight, unless the stored event has both.
function roundEndOf(answers) {
  const { openFor, repeat, stored, untilNext, zone } = answers;
  if (seconds(openFor)) {
    return { open_seconds: seconds(openFor), midnight_zone: stored.hasLength ? stored.midnightZone : undefined };
  }
  if (!canLastUntilNext(answers)) return { midnight_zone: stored.midnightZone };
  return untilNext ? {} : { midnight_zone: repeat === 'daily' ? zone : stored.midnightZone };
}

/**
 * A list of rounds opens with its first one, so it needs no `opens_at`.
 * @returns {{ zone?: string, opens_at?: string, closes_at?: string, rounds: import('./api-types.js').Rounds }}
 */
export function scheduleOf(answers) {
  const { repeat, start, times } = answers;
  const end = roundEndOf(answers);
  const common = { zone: zoneOf(answers), closes_at: instant(answers.closes_at) ?? undefined };
  const first = instant(`${start}T${times[0]}`) ?? undefined;
  if (repeat === 'once') return { ...common, opens_at: answers.atOnce ? undefined : first, rounds: {} };
  if (repeat === 'every') {
    const every = { every_seconds: seconds(answers.every), count: Number(answers.count) || undefined };
    return { ...common, opens_at: first, rounds: { ...every, ...end } };
  }
  if (repeat === 'listed') {
    const at = answers.listed.flatMap((local) => instant(local) ?? []).sort();
    return { ...common, opens_at: undefined, rounds: { at, ...end } };
  }

  const chosen = WEEKDAYS.filter((day) => answers.weekdays.includes(day));
  const holidays = answers.except.filter(Boolean);
  const rounds = {
    daily: times.filter(Boolean).sort(),
    zone: hasZoneInRounds(answers) ? answers.zone : undefined,
    from: start,
    days: dayCount(answers),
    weekdays: chosen.length < WEEKDAYS.length ? chosen : undefined,
    except: holidays.length ? holidays : undefined,
  };
  return { ...common, opens_at: undefined, rounds: { ...rounds, ...end } };
}

// The period of the quantity. With one opening a day, the table can change a day's quantity in a limit per round.
export const sharePeriod = ({ repeat, sharePer }) => (repeat === 'daily' ? sharePer : 'round');

// Whether a day can have another quantity than the common one. A value with its own quantity keeps that.
export const offersOwnDays = ({ repeat, share, choices }) =>
  repeat === 'daily' && share !== '' && (!choices.length || choices[0].values.some(({ max }) => max === ''));

// The exceptions that no question shows, as far as the schedule has their rounds.
function carriedRounds(answers, { ownRounds = {} }) {
  const { repeat, start, end } = answers;
  const hasDay = (name) => WEEKDAYS.includes(name) || (name >= start && name.slice(0, 10) <= end);
  const count = repeat === 'once' ? 0 : (countOf(scheduleOf(answers).rounds) ?? Infinity);
  const isKept = (name) => (repeat === 'daily' ? isDated(name) && hasDay(name) : Number(name) <= count);
  return Object.fromEntries(Object.entries(ownRounds).filter(([name]) => isKept(name)));
}

function commonRoundsOf(answers) {
  const rows = offersOwnDays(answers) ? answers.ownDays.filter(({ max }) => max !== '') : [];
  const typed = rows.flatMap((row) => namesOfDay(row).map((name) => [name, Number(row.max)]));
  return { ...carriedRounds(answers, answers), ...Object.fromEntries(typed) };
}

// The values of the first choice that differ from the common quantity, on all days or on some.
function ownValuesOf(answers) {
  const values = answers.choices.length ? namedValues(answers.choices[0]) : [];
  const all = values.map((value) => ({
    value,
    exceptions: isEmpty(value.ownRounds) ? {} : carriedRounds(answers, value),
  }));
  return all.filter(({ value, exceptions }) => value.max !== '' || (answers.share !== '' && !isEmpty(exceptions)));
}

export const hasOwnRounds = (answers) =>
  !isEmpty(carriedRounds(answers, answers)) || ownValuesOf(answers).some(({ exceptions }) => !isEmpty(exceptions));

// The limit that divides the stock among rounds and choices.
function shareOf(answers) {
  const keys = answers.choices.map(choiceKey);
  const period = sharePeriod(answers);
  const round = hasRounds(answers) ? [period] : [];
  const commonRounds = commonRoundsOf(answers);
  const common = maxByRound(period, Number(answers.share), commonRounds);
  const own = ownValuesOf(answers).map(({ value, exceptions }) => [
    valueKey(value),
    value.max === ''
      ? maxByRound(period, Number(answers.share), { ...commonRounds, ...exceptions })
      : maxByRound(period, Number(value.max), exceptions),
  ]);
  if (!own.length) {
    const per = [...round, ...keys];
    return per.length && answers.share !== '' ? [{ per, max: common }] : [];
  }

  const isShared = namedValues(answers.choices[0]).some(({ max }) => max === '');
  const others = isShared && answers.share !== '' ? [['*', common]] : [];
  // A value such as "1" could name a round or a value of another choice too.
  const rivals = answers.choices.slice(1).flatMap(namedValues).map(valueKey);
  const isUnclear = own.every(([name]) => rivals.includes(name) || (round.length && (isNumber(name) || isDated(name))));
  const by = isUnclear ? [['by', keys[0]]] : [];
  return [{ per: [...keys, ...round], max: Object.fromEntries([...by, ...own, ...others]) }];
}

function limitOf(row, keys) {
  const per = [...row.keys.filter((id) => keys.has(id)).map((id) => keys.get(id)), ...split(row.facts, ',')];
  const own = parseList(row.own).map(({ name, max }) => [name, Number(max)]);
  const others = row.max === '' ? [] : [['*', Number(row.max)]];
  const max = row.nested ?? (own.length ? Object.fromEntries([...own, ...others]) : Number(row.max));
  return { per, max, ...(row.countsWins && { counts: 'wins' }) };
}

export const personPeriod = (answers) => (hasRounds(answers) ? answers.limitPer : 'event');

function limitsOf(answers) {
  const period = personPeriod(answers);
  const keys = limitKeys(answers);
  const own = period !== 'event' && answers.limit !== '' ? [{ per: ['user', period], max: Number(answers.limit) }] : [];
  return {
    limits: [...shareOf(answers), ...own, ...answers.limits.map((row) => limitOf(row, keys))],
    per_user_limit: Number(period === 'event' ? answers.limit : answers.limitInAll),
  };
}

function periodsOf(answers, limits) {
  const own = ownPeriodsOf(answers);
  if (answers.repeat === 'daily') return own;

  const isUsed = (key) => limits.some(({ per }) => per.includes(key));
  const isChoice = (key) => answers.choices.some((choice) => choiceKey(choice) === key);
  const used = Object.entries(PERIOD_DAYS).filter(([key]) => isUsed(key) && !isChoice(key));
  const { rounds } = scheduleOf(answers);
  return withoutEmpty({ ...Object.fromEntries(used.map(([key, days]) => [key, periodOfDays(rounds, days)])), ...own });
}

export const valuesText = (values) => [values].flat().join(', ');

function testOf({ test, values, min, max, stored, callingCode }) {
  if (test === 'email') return { is: test };
  if (test === 'phone') return withoutEmpty({ is: test, calling_code: Number(callingCode) || null });
  const bound = (text) => (text === '' ? null : Number(text));
  if (test === 'range') return withoutEmpty({ min: bound(min), max: bound(max) });
  const list = split(values, ',').map((text) => (['true', 'false'].includes(text) ? text === 'true' : text));
  // A stored value can have a comma.
  const isKept = stored !== undefined && valuesText(stored) === values;
  const allowed = isKept ? stored : list.length === 1 ? list[0] : list;
  return test === 'not' ? { not: allowed } : allowed;
}

const requireOf = (answers) => [
  ...(answers.audience === 'grade' ? [['grade', split(answers.grade, ',')]] : []),
  ...answers.require.map((row) => [row.fact.trim(), testOf(row)]),
];

// The values that can have their own times, in the order of the form.
export const timeTargets = ({ choices, factTimes }) => [
  ...choices.flatMap((choice, index) =>
    choice.values.map((value, i) => ({
      key: choiceKey(choice),
      value: valueKey(value),
      label: choices.length > 1 ? `${choice.name}: ${value.name}` : value.name,
      path: `choices.${index}.values.${i}.times`,
      times: value.times,
    })),
  ),
  ...factTimes.map((row, i) => ({ ...row, label: row.value, path: `factTimes.${i}.times` })),
];

// A row for each value that a condition lists, and for any other value of a fact that has times.
export function factTimesOf(answers) {
  const rowOf = (key, value) =>
    answers.factTimes.find((row) => row.key === key && row.value === value) ?? { key, value, times: newTimes() };
  const listed = requireOf(answers).flatMap(([key, test]) =>
    Array.isArray(test) ? test.map((value) => rowOf(key, String(value))) : [],
  );
  const others = answers.factTimes.filter((row) => hasTimes(row) || !isEmpty(row.times.stored));
  return [...new Set([...listed, ...others])];
}

// Whether every coupon gets an expiry from the value that was chosen.
export function hasDatedSlots({ choices }) {
  const isDated = ({ times }) => times.valid_until;
  return choices.map(namedValues).some((values) => values.length > 0 && values.every(isDated));
}

function validityOf(answers) {
  const { validity } = answers;
  const days = daysOf(answers);
  const until = validity === 'other' ? instant(answers.valid_until) : null;
  const choiceTimes = choiceTimesOf(timeTargets(answers));
  const expires =
    days ||
    until ||
    Object.values(choiceTimes)
      .flatMap(Object.values)
      .some((times) => times.valid_until);
  return {
    choice_times: choiceTimes,
    valid_days: days,
    valid_until: until,
    valid_from: instant(answers.valid_from),
    valid_zone: validZoneOf(answers),
    valid_for_round: validity === 'round',
    remind_days: expires && answers.remind_days !== '' ? Number(answers.remind_days) : undefined,
    unused_coupons: answers.unused_coupons,
    max_redemptions: Number(answers.max_redemptions),
  };
}

// A stored value keeps its type. A typed one is a number if that changes no character, so "007" stays a string.
function tableValueOf({ text, storedJson }) {
  const stored = storedJson && parseExact(storedJson);
  if (stored !== undefined && String(stored) === text) return stored;

  const typed = text.trim();
  if (!INTEGER.test(typed)) return typed;
  // A long id is safer as a string, unless the shop has stored it as a number.
  const staysNumber = INTEGER.test(storedJson) && BigInt.asIntN(64, BigInt(typed)) === BigInt(typed);
  return staysNumber || Number.isSafeInteger(Number(typed)) ? parseExact(typed) : typed;
}

// `undefined` if the free part is not a JSON object, or if the browser would round a number.
function dataOf({ data, tableData }) {
  try {
    const filled = tableData.filter(({ text }) => text.trim()).map((row) => [row.name, tableValueOf(row)]);
    const free = parseExact(data.trim() || '{}');
    return free?.constructor === Object ? { ...free, ...Object.fromEntries(filled) } : undefined;
  } catch {
    return undefined;
  }
}

// The question for the first field that the coupon table needs and does not get.
export function missingTableData(answers) {
  const index = answers.tableData.findIndex(({ name }) => dataOf(answers)?.[name] === undefined);
  return index < 0 || !dataOf(answers) ? undefined : `tableData.${index}.text`;
}

export function idOf({ id, title, kind, start, suffix }) {
  const name = title
    .toLowerCase()
    .match(/[a-z][a-z0-9]+/g)
    ?.join('-');
  return id.trim() || [name?.slice(0, 30) ?? kind, start.replaceAll('-', ''), suffix].filter(Boolean).join('-');
}

function storeChoiceOf({ choices, store_choice: id }) {
  const choice = choices.find((one) => one.id === id);
  return choice && choiceKey(choice);
}

export const isDivided = (answers) => hasRounds(answers) || answers.choices.length > 0;

// Every setting has a key here, so the difference of two definitions is a change. `undefined` leaves it to the server.
export function definitionOf(answers) {
  const schedule = scheduleOf(answers);
  const { limits, per_user_limit } = limitsOf(answers);
  const periods = hasRounds(answers) ? periodsOf(answers, limits) : {};
  return {
    id: idOf(answers),
    title: answers.title.trim() || answers.benefit.trim(),
    stock: answers.stock === '' && isDivided(answers) ? null : Number(answers.stock),
    ...schedule,
    rounds: { ...schedule.rounds, ...withoutEmpty({ periods }) },
    choices: Object.fromEntries(answers.choices.map((one) => [choiceKey(one), namedValues(one).map(valueKey)])),
    store_choice: storeChoiceOf(answers),
    limits,
    per_user_limit,
    max_quantity: Number(answers.max_quantity),
    require: Object.fromEntries(requireOf(answers)),
    draw_seconds: seconds(answers.entry),
    draw_beacon: answers.draw_beacon,
    hold_seconds: seconds(answers.hold),
    hold_until: instant(answers.hold_until),
    hold_for_round: hasRounds(answers) && answers.hold_for_round,
    customers_claim: answers.claimant === 'customers',
    service_confirms: answers.service_confirms,
    service_cancels: answers.service_cancels,
    cancel_until: instant(answers.cancel_until),
    pace_per_minute: answers.pace_per_minute === '' ? null : Number(answers.pace_per_minute),
    waitlist: Number(answers.waitlist),
    offer_seconds: hasOffers(answers) ? seconds(answers.offer) : 0,
    claim_again_after_cancel: answers.claim_again_after_cancel,
    ...validityOf(answers),
    imported_codes: answers.codes === 'file',
    code_pattern: (answers.codes === 'auto' && answers.code_pattern.trim()) || undefined,
    data: dataOf(answers),
    note: answers.note.trim(),
    labels: split(answers.labels, ','),
  };
}

// A definition as a new campaign needs it.
export const stated = withoutEmpty;

// The definition, for putting it into words. The server's plan adds the days.
export function rulesOf(answers) {
  const validZone = daysOf(answers) && answers.wholeDays ? validZoneOf(answers) || answers.zone : undefined;
  const definition = definitionOf(answers);
  return withoutEmpty({ ...definition, rounds: withoutEmpty(definition.rounds), valid_zone: validZone });
}

export const difference = (before, after) =>
  Object.fromEntries(Object.entries(after).filter(([name, value]) => !isSame(value, before[name])));

// Whether a further limit of daily rounds names rounds by their numbers, which a holiday would move to other dates.
function hasRoundNumbers(row, answers) {
  if (answers.repeat !== 'daily') return false;
  const keys = limitKeys(answers);
  const { per, max } = limitOf(row, keys);
  const period = per.find((key) => keys.has(key) && key !== 'user' && !PERSON_FACTS.includes(key));
  if (!period || typeof max !== 'object') return false;

  const hasOtherValues = per.some((key) => key !== period && key !== 'user') && max.by !== period;
  return !hasOtherValues && Object.keys(max).some(isNumber);
}

// Answers that no definition can express, so that the server could not refuse them.
export function gapOf(answers) {
  const { repeat, times } = answers;
  const hasDate = repeat !== 'listed' && !(repeat === 'once' && answers.atOnce);
  const hasTwice = (keys) => new Set(keys).size < keys.length;
  const isBlank = ({ fact, test, values, min, max }) =>
    !fact.trim() || !({ range: min + max, email: test, phone: test }[test] ?? values).trim();
  const isUnclear = (row) => !limitOf(row, limitKeys(answers)).per.length || !parseList(row.own).every(hasQuantity);
  const ownDays = offersOwnDays(answers) ? answers.ownDays : [];
  const lacksAnswer = ({ day, date, max }) => max === '' || (day === 'date' && (!date || hasLongYear(date)));
  const lacksDates = (period) => !startsOf(period).length || !startsOf(period).every(isDated);
  const numbered = answers.limits.findIndex((row) => hasRoundNumbers(row, answers));
  const gaps = {
    title: !answers.title.trim() && !answers.benefit.trim(),
    start: hasDate && (!answers.start || hasLongYear(answers.start)),
    end: repeat === 'daily' && !dayCount(answers),
    weekdays: repeat === 'daily' && !answers.weekdays.length,
    except: repeat === 'daily' && answers.except.some((date) => !date || hasLongYear(date)),
    'times.0': hasDate && (repeat === 'daily' ? times : times.slice(0, 1)).includes(''),
    'listed.0': repeat === 'listed' && answers.listed.some((local) => !local || hasLongYear(local)),
    choices:
      hasTwice(answers.choices.map(choiceKey)) || timeTargets(answers).some((one) => !one.value && hasTimes(one)),
    ownDays: ownDays.some(lacksAnswer) || hasTwice(ownDays.flatMap(namesOfDay)),
    datedPeriods: repeat === 'daily' && answers.datedPeriods.some(lacksDates),
    limits: answers.limits.some(isUnclear),
    [`limits.${numbered}.own`]: numbered >= 0,
    require: hasTwice(requireOf(answers).map(([fact]) => fact)) || answers.require.some(isBlank),
    grade: answers.audience === 'grade' && !answers.grade.trim(),
    data: dataOf(answers) == null,
  };
  return Object.keys(gaps).find((question) => gaps[question]);
}

const isTranslated = (text) => typeof text === 'object' && Object.keys(text).length > 1;

// Whether the page has texts in a language that the form does not show.
export const hasOtherLanguage = ({ page }) =>
  [...Object.keys(PAGE_TEXTS), ...PAGE_LISTS]
    .filter((field) => field !== 'description')
    .flatMap((field) => page[field] ?? [])
    .some(isTranslated);

// The lines of a list, and for each the stored text that it comes from. An edited line has one only if no other line has moved.
function linesOf(answers, field) {
  const [old, lines] = [answers.page[field] ?? [], split(answers[field], '\n')];
  const before = old.map((text) => textOf(text, answers.lang));
  const staysInPlace = (line, index) =>
    line === before[index] || !(before.includes(line) || lines.includes(before[index]));
  const isInPlace = lines.length === old.length && lines.every(staysInPlace);
  return { old, lines, origins: isInPlace ? old : lines.map((line) => old[before.indexOf(line)]) };
}

// A list in which nobody can tell whether a line with another language was edited or replaced.
export function unclearList(answers) {
  return PAGE_LISTS.find((field) => {
    const { old, origins } = linesOf(answers, field);
    return origins.includes(undefined) && old.some((text) => isTranslated(text) && !origins.includes(text));
  });
}

// `answers.page` is the page that the form was filled from. A text in two languages keeps the other one.
export function offerOf(answers) {
  const { page, lang } = answers;
  const edited = (old, text) => (text && typeof old === 'object' ? { ...old, [lang]: text } : text || undefined);
  const names = { ...page.names };
  const rename = (key, name) => {
    if (name.trim() !== (textOf(names[key], lang) || key)) names[key] = edited(names[key], name.trim());
  };
  for (const choice of answers.choices) {
    const key = choiceKey(choice);
    if (choice.name !== choice.defaultName) {
      if (CHOICE_KEYS.get(choice.name) === key) names[key] ??= CHOICE_NAMES[key];
      rename(key, choice.name);
    }
    for (const value of namedValues(choice)) rename(valueKey(value), value.name);
  }
  /** @type {any} */
  const offer = { names: withoutEmpty(names) };
  for (const [field, name] of Object.entries(PAGE_TEXTS)) offer[field] = edited(page[field], answers[name].trim());
  for (const field of PAGE_VALUES) offer[field] = answers[field].trim() || undefined;
  for (const field of PAGE_LISTS) {
    const { lines, origins } = linesOf(answers, field);
    offer[field] = lines.map((line, i) => (textOf(origins[i], lang) === line ? origins[i] : edited(origins[i], line)));
  }
  if (answers.urlPrefix) offer.url ??= answers.urlPrefix + idOf(answers);
  return offer;
}
