// Fills the form: for a new event, from a stored one, or from a copy. What no question shows is carried along.
import { WEEKDAYS } from './dibs-schedule.js';
import { randomKey, serverNow } from './api.js';
import { zone as browserZone } from './dates.js';
import { cellText, newTimes, parseTime, TIME_FIELDS } from './editor-choice-times.js';
import {
  choiceKey,
  factTimesOf,
  limitKeys,
  PAGE_LISTS,
  PAGE_TEXTS,
  PAGE_VALUES,
  isDivided,
  plainPeriods,
  timeTargets,
  valuesText,
} from './editor-definition.js';
import { PERIOD_DAYS, periodOfDays } from './editor-periods.js';
import { ownDaysOf, readShare } from './editor-round-quantities.js';
import { listText } from './editor-table.js';
import { hasKeys, isPeriod } from './rules-limits.js';
import { addDays, clockIn, DAY_MS, daysBetween, localDate, localTime, opensAtOnce } from './rules-rounds.js';
import { textOf } from './campaign-texts.js';
import { isSame, keyName, unitOf } from './rules.js';
import { me } from './ui.js';

const SHOP_FIELDS = ['shop', 'link', 'sign_in_page', 'color', 'logo'];
const MOMENTS = ['closes_at', 'hold_until', 'cancel_until', 'valid_from', 'valid_until'];
// It outlasts a night, and a seat still reaches three people a day.
const OFFER_SECONDS = 8 * 3600;

const text = (number) => (number ? String(number) : '');
const span = (seconds, unit = 60) =>
  seconds ? { amount: text(seconds / unitOf(seconds)), unit: text(unitOf(seconds)) } : { amount: '', unit: text(unit) };
const isObject = (value) => typeof value === 'object' && !Array.isArray(value);
const isFlat = (max) => !isObject(max) || !Object.values(max).some(isObject);
const namesKey = (max) => typeof max.by === 'string';
const today = () => localDate(serverNow());
const suffix = () => randomKey().slice(0, 4);

export const newValue = () => ({ name: '', max: '', times: newTimes() });
export const newChoice = (name = '') => ({ id: randomKey(), name, values: [newValue(), newValue()] });
export const newLimit = () => ({ keys: [], facts: '', max: '1', own: '', countsWins: false });
export const newCondition = () => ({ fact: '', test: 'oneOf', values: '', min: '', max: '', callingCode: '82' });

/**
 * What the definition says about zones and midnight, beyond the answers that the form shows.
 * @param {{ zone?: string, valid_zone?: string, rounds?: import('./api-types.js').Rounds }} definition
 */
function storedCalendar({ zone, valid_zone: validZone, rounds = {} }, { rounds: inEffect }) {
  const shownZone = rounds.zone ?? (zone || validZone || browserZone());
  const isMidnightImplied = rounds.daily && !rounds.open_seconds && rounds.midnight_zone === shownZone;
  return {
    shownZone,
    zone,
    validZone,
    hasZoneInRounds: Boolean(rounds.zone),
    hasWeekdays: Boolean(rounds.weekdays),
    hasLength: Boolean(rounds.open_seconds),
    midnightZone: isMidnightImplied ? undefined : rounds.midnight_zone,
    lastsUntilNext: Boolean(rounds.daily) && !inEffect?.midnight_zone && !inEffect?.open_seconds,
  };
}

function scheduleAnswers(definition, campaign) {
  const rounds = definition.rounds ?? {};
  const repeat = rounds.daily ? 'daily' : rounds.at ? 'listed' : rounds.every_seconds ? 'every' : 'once';
  const opening = repeat === 'once' ? definition.opens_at : campaign.opens_at;
  const atOnce = opensAtOnce({ opens_at: opening });
  const first = atOnce ? `${addDays(today(), 1)}T10:00` : localTime(opening);
  const start = rounds.from ?? first.slice(0, 10);
  const end = addDays(start, (rounds.days ?? 7) - 1);
  const stored = storedCalendar(definition, campaign);

  const isOwn = ([key, period]) =>
    !definition.limits?.some(({ per }) => per.includes(key)) ||
    !(key in PERIOD_DAYS && isSame(period, periodOfDays(rounds, PERIOD_DAYS[key])));
  const periods = Object.entries(rounds.periods ?? {});
  const answers = {
    repeat,
    atOnce,
    stored,
    zone: stored.shownZone,
    start,
    end,
    // A time field needs 09:00 for the 9:00 of a file, and shows seconds only if there are some.
    times: rounds.daily?.map((time) => time.padStart(5, '0').replace(/^(\d\d:\d\d):00$/, '$1')) ?? [first.slice(11)],
    weekdays: rounds.weekdays ?? WEEKDAYS,
    except: [...(rounds.except ?? [])],
    listed: rounds.at?.map(localTime) ?? [first],
    every: span(rounds.every_seconds ?? 3600),
    count: rounds.every_seconds ? text(rounds.count) : '4',
    openFor: span(rounds.open_seconds, 3600),
    untilNext: stored.lastsUntilNext,
    periods: rounds.daily ? {} : Object.fromEntries(periods.filter(isOwn)),
    datedPeriods: rounds.daily
      ? periods.map(([name, dates]) => ({ name, starts: valuesText(dates), planned: { start, end } }))
      : [],
  };
  for (const name of MOMENTS) answers[name] = definition[name] ? localTime(definition[name]) : '';
  return answers;
}

// `keepsKeys` makes a new name a text of the page, and no change of the rules.
function stockAnswers(campaign, nameOf, keepsKeys) {
  const { rounds, limits = [] } = campaign;
  const lists = Object.entries(campaign.choices ?? {}).map(([key, values]) => [key, values.map(String)]);
  const choices = Object.fromEntries(lists);
  const hasDays = rounds?.daily && isPeriod('day', campaign) && !rounds.periods?.day;
  const periods = rounds ? [['round'], ...(hasDays ? [['day']] : [])] : [[]];
  const candidates = periods.flatMap((period) =>
    limits.filter((one) => hasKeys(one, [...period, ...Object.keys(choices)])),
  );
  const stored = candidates.find((limit) => limit.counts !== 'wins' && readShare(limit, campaign));
  const share = stored && readShare(stored, campaign);

  const named = (key) => ({ name: nameOf(key) || key, key: keepsKeys || nameOf(key) ? key : undefined });
  const valueOf = (key, value) => ({
    ...named(value),
    times: newTimes(campaign.choice_times?.[key]?.[value]),
    ...(key === share?.choice ? share.ofValue(value) : { max: '' }),
  });
  const choiceOf = (key) => ({
    id: randomKey(),
    ...named(key),
    // The console's word for a key is no text of the page.
    ...(!nameOf(key) && keyName(key) !== key && { key, name: keyName(key), defaultName: keyName(key) }),
    values: choices[key].map((value) => valueOf(key, value)),
  });
  const keys = [share?.choice, ...(stored?.per ?? []), ...Object.keys(choices)];
  const order = new Set(keys.filter((key) => Object.hasOwn(choices, key)));
  return {
    rest: limits.filter((limit) => limit !== stored),
    choices: [...order].map(choiceOf),
    share: String(share?.usual ?? ''),
    sharePer: hasDays && stored?.per.includes('day') ? 'day' : 'round',
    ...ownDaysOf(share?.ownRounds ?? {}),
  };
}

function limitRow({ per, max, counts }, answers) {
  const ids = new Map([...limitKeys(answers)].map(([id, key]) => [key, id]));
  // With a single key that has values, `by` says nothing.
  const isTyped = isFlat(max) && (!namesKey(max) || per.filter((key) => key !== 'user').length === 1);
  const isOwn = ([name, most]) => name !== '*' && typeof most === 'number';
  const own = isObject(max) && isTyped ? Object.entries(max).filter(isOwn) : [];
  // The server sorts the names, and the form has the order of the choices.
  const order = answers.choices.flatMap(({ values }) => values.map(({ key, name }) => key ?? name));
  own.sort(([a], [b]) => order.indexOf(a) - order.indexOf(b));
  return {
    keys: per.filter((key) => ids.has(key)).map((key) => ids.get(key)),
    facts: per.filter((key) => !ids.has(key)).join(', '),
    max: isTyped ? String((isObject(max) ? max['*'] : max) ?? '') : '',
    own: listText(own.map(([name, most]) => ({ name, max: String(most) }))),
    nested: isTyped ? undefined : max,
    countsWins: counts === 'wins',
  };
}

function limitAnswers(campaign, limits, answers) {
  const periods = campaign.rounds ? ['round', ...plainPeriods(answers)] : [];
  const periodOf = (limit) => periods.find((key) => hasKeys(limit, ['user', key]) && !(key in answers.periods));
  const own = limits.find((limit) => periodOf(limit) && !isObject(limit.max) && limit.counts !== 'wins');
  return {
    limit: text(own?.max ?? campaign.per_user_limit),
    limitPer: own ? periodOf(own) : 'event',
    limitInAll: own ? text(campaign.per_user_limit) : '',
    limits: limits.filter((limit) => limit !== own).map((limit) => limitRow(limit, answers)),
  };
}

function conditionRow([fact, test]) {
  const row = { ...newCondition(), fact };
  if (!isObject(test)) return { ...row, values: valuesText(test), stored: test };
  if ('is' in test) return { ...row, test: test.is, callingCode: text(test.calling_code) };
  if ('not' in test) return { ...row, test: 'not', values: valuesText(test.not), stored: test.not };
  return { ...row, test: 'range', min: String(test.min ?? ''), max: String(test.max ?? '') };
}

function audienceAnswers(campaign) {
  const require = campaign.require ?? {};
  const { grade, ...others } = require;
  const isListed = Array.isArray(grade) && !grade.some((value) => String(value).includes(','));
  const facts = Object.entries(campaign.choice_times ?? {}).filter(([key]) => !campaign.choices?.[key]);
  const answers = {
    audience: isListed ? 'grade' : 'all',
    grade: isListed ? valuesText(grade) : '',
    require: Object.entries(isListed ? others : require).map(conditionRow),
    factTimes: facts.flatMap(([key, values]) =>
      Object.entries(values).map(([value, times]) => ({ key, value, times: newTimes(times) })),
    ),
  };
  return { ...answers, factTimes: factTimesOf(answers) };
}

function validityAnswers({ valid_days: days, valid_until: until, valid_for_round: isForRound, remind_days: remind }) {
  const usual = until ? undefined : { 0: 'none', 7: '7', 30: '30' }[days ?? 0];
  return {
    validity: isForRound ? 'round' : (usual ?? 'other'),
    valid_days: text(days),
    remind_days: String(remind ?? ''),
  };
}

// Each field that the coupon table needs has its own question. The others stay JSON.
function dataAnswers(data) {
  const names = me.table_data_fields ?? [];
  const others = Object.entries(data).filter(([name]) => !names.includes(name));
  return {
    tableData: names.map((name) => ({ name, text: String(data[name] ?? ''), storedJson: JSON.stringify(data[name]) })),
    data: others.length ? JSON.stringify(Object.fromEntries(others)) : '',
  };
}

function pageAnswers(page, lang) {
  const answers = { page, lang, urlPrefix: '' };
  for (const [field, name] of Object.entries(PAGE_TEXTS)) answers[name] = textOf(page[field], lang);
  for (const field of PAGE_VALUES) answers[field] = page[field] ?? '';
  for (const field of PAGE_LISTS) answers[field] = (page[field] ?? []).map((line) => textOf(line, lang)).join('\n');
  return answers;
}

// An event that gets its first waitlist or payment also gets a time for offers, if its rules allow one.
function offerSecondsOf({ offer_seconds: own, hold_seconds: hold, waitlist, can_change: canChange }) {
  const isNew = !(hold && waitlist) && (canChange?.offer_seconds ?? 'freely') === 'freely';
  return own || (isNew ? OFFER_SECONDS : 0);
}

function kindOf({ draw, hold_seconds: hold, rounds, choices }) {
  return draw ? 'draw' : hold ? 'pay' : rounds ? 'daily' : choices ? 'choice' : 'once';
}

/** Reads what was written. A question that needs an answer shows the value in effect instead. @returns {any} */
export function answersOf(campaign, page, keepsKeys = false) {
  const definition = campaign.definition_in_dates ?? campaign.definition ?? {};
  const lang = page.language ?? document.documentElement.lang;
  const nameOf = (key) => textOf(page.names?.[key], lang);
  // A written `{}` means no rounds.
  const written = {
    ...definition,
    rounds: campaign.rounds && definition.rounds,
    per_user_limit: campaign.per_user_limit,
  };
  const { rest, ...stock } = stockAnswers(written, nameOf, keepsKeys);
  const frame = { ...scheduleAnswers(definition, campaign), ...stock };
  return {
    ...frame,
    ...limitAnswers(written, rest, frame),
    ...audienceAnswers(definition),
    ...validityAnswers(definition),
    wholeDays: Boolean(campaign.valid_zone),
    store_choice: stock.choices.find((choice) => choiceKey(choice) === definition.store_choice)?.id ?? '',
    claimant: campaign.customers_claim ? 'customers' : 'backend',
    ...pageAnswers(page, lang),
    kind: kindOf(campaign),
    id: campaign.id,
    title: campaign.title,
    stock: campaign.stock_is_sum && isDivided(frame) ? '' : text(campaign.stock),
    max_quantity: text(campaign.max_quantity ?? 1),
    entry: span(campaign.draw?.seconds),
    draw_beacon: campaign.draw_beacon,
    hold: span(campaign.hold_seconds),
    hold_for_round: Boolean(campaign.hold_for_round),
    service_confirms: Boolean(campaign.service_confirms),
    service_cancels: Boolean(campaign.service_cancels),
    pace_per_minute: String(campaign.pace_per_minute ?? ''),
    waitlist: text(campaign.waitlist),
    offer: span(offerSecondsOf(campaign), 3600),
    claim_again_after_cancel: Boolean(campaign.claim_again_after_cancel),
    unused_coupons: campaign.unused_coupons ?? 'keep',
    max_redemptions: text(campaign.max_redemptions),
    codes: campaign.imported_codes ? 'file' : 'auto',
    code_pattern: definition.code_pattern ?? '',
    ...dataAnswers(campaign.data ?? {}),
    note: campaign.note ?? '',
    labels: campaign.labels?.join(', ') ?? '',
  };
}

// The public address of an event, without its id. That of the console is no substitute.
const urlPrefixOf = ({ url }) => url?.match(/^(.*\/e\/)[^/]+$/)?.[1] ?? '';

// `latest` is the page of the latest event, which has the look of the shop.
export function newAnswers(kind, latest, storeName) {
  const look = Object.fromEntries(SHOP_FIELDS.map((field) => [field, latest[field]]));
  const shop = { ...look, language: document.documentElement.lang };
  const ofKind = {
    daily: { repeat: 'daily', share: '100', stock: '', limitPer: 'round', validity: '7' },
    choice: { choices: [newChoice(storeName)], share: '20', stock: '' },
    draw: { entry: span(1800), stock: '30' },
    pay: { hold: span(600) },
  };
  const defaults = { stock: 100, per_user_limit: 1, service_confirms: true, service_cancels: true };
  const plain = answersOf({ id: '', title: '', ...defaults }, shop);
  const fresh = {
    kind,
    suffix: suffix(),
    urlPrefix: urlPrefixOf(latest),
    atOnce: false,
    validity: '30',
    wholeDays: true,
  };
  return { ...plain, ...fresh, ...ofKind[kind] };
}

// Moves a time of the browser by days, so that it keeps its hour in a zone.
function moveByDays(local, days, zone) {
  const offsetAt = (time) => Date.parse(`${clockIn(time, zone)}Z`) - time;
  const time = Date.parse(local);
  const later = time + days * DAY_MS;
  return localTime(later + offsetAt(time) - offsetAt(later));
}

// Moves the dates in the limits and the periods of daily rounds. A choice or a fact can have dates as its values, which stay.
function withMovedDays(campaign, days) {
  const definition = campaign.definition_in_dates ?? campaign.definition;
  if (!definition.rounds?.daily) return campaign;

  const values = new Set(
    [definition.choices, definition.require].flatMap((lists) => Object.values(lists ?? {}).flat()),
  );
  const moveDate = (name) =>
    values.has(name) ? name : name.replace(/^\d{4}-\d\d-\d\d/, (date) => addDays(date, days));
  const moveMax = (max) =>
    isObject(max)
      ? Object.fromEntries(Object.entries(max).map(([name, part]) => [moveDate(name), moveMax(part)]))
      : max;
  const moveLimit = (limit) =>
    limit.per.some((key) => isPeriod(key, definition)) ? { ...limit, max: moveMax(limit.max) } : limit;
  const moveStart = (start) => addDays(start.slice(0, 10), days) + start.slice(10);
  const periods = Object.entries(definition.rounds.periods ?? {}).map(([name, starts]) => [
    name,
    starts.map(moveStart),
  ]);

  const rounds = { ...definition.rounds, periods: Object.fromEntries(periods) };
  return { ...campaign, definition_in_dates: { ...definition, rounds, limits: definition.limits?.map(moveLimit) } };
}

const timeRowsOf = (answers) => timeTargets(answers).map(({ times }) => times);

// The weeks by which the first date must move to be in the future.
function weeksToMove(answers) {
  const ofValues = timeRowsOf(answers).flatMap((row) => TIME_FIELDS.map((name) => parseTime(row[name])));
  const dates = [...ofValues, !answers.atOnce && answers.start, ...MOMENTS.map((name) => answers[name])]
    .filter(Boolean)
    .sort();
  return dates.length ? Math.max(1, Math.floor(daysBetween(dates[0].slice(0, 10), today()) / 7) + 1) : 0;
}

// Moves all dates by whole weeks, until the first one is in the future.
export function copiedAnswers(campaign, page) {
  const weeks = weeksToMove(answersOf(campaign, page));
  const answers = answersOf(withMovedDays(campaign, weeks * 7), { ...page, url: undefined });
  // The copy is a new event, so its days end at midnight. It needs no second zone for its rounds.
  const { stored } = answers;
  Object.assign(stored, { lastsUntilNext: false, hasZoneInRounds: stored.hasZoneInRounds && Boolean(stored.zone) });
  if (stored.validZone === stored.shownZone && !stored.hasZoneInRounds) stored.validZone = undefined;

  const moved = (local) => local && moveByDays(local, weeks * 7, answers.zone);
  for (const name of MOMENTS) answers[name] = moved(answers[name]);
  for (const row of timeRowsOf(answers)) {
    for (const name of TIME_FIELDS) row[name] = cellText(moved(parseTime(row[name])));
  }
  for (const name of ['start', 'end']) answers[name] = addDays(answers[name], weeks * 7);
  for (const period of answers.datedPeriods) period.planned = { start: answers.start, end: answers.end };
  // A holiday belongs to its date.
  answers.except = answers.except.filter((date) => date >= answers.start);
  return { ...answers, listed: answers.listed.map(moved), id: '', suffix: suffix(), urlPrefix: urlPrefixOf(page) };
}
