// The rules of an event as one sentence. `campaign` is an answer of the API, or a definition.
import { textOf } from './campaign-texts.js';
import { dayWords, endWords, hourWords, timeWords, zoneWords } from './dates.js';
import { count } from './html.js';
import { isPeriod, limitsAfter, numbersOf } from './rules-limits.js';
import {
  dailyPattern,
  dayAfter,
  daysBetween,
  localTime,
  namedCount,
  namedTimes,
  opensAtOnce,
  periodOfDays,
} from './rules-rounds.js';
import { words } from './rules-words.js';

const root = document.documentElement;
const phrases = () => words[root.lang];
const DESCRIPTION_CHARS = 200;
const LISTED = 4;

export const isSame = (a, b) => JSON.stringify(a) === JSON.stringify(b);
export const sum = (numbers) => numbers.reduce((total, n) => total + n, 0);
// The longest unit that divides a length of time, in seconds.
export const unitOf = (seconds) => [86_400, 3600, 60].find((unit) => seconds % unit === 0) ?? 1;

export const spanWords = (seconds) => phrases().span(seconds / unitOf(seconds), unitOf(seconds));
export const keyName = (key, page) => textOf(page?.names?.[key]) || (phrases().keys[key] ?? key);
const drawSeconds = (campaign) => campaign.draw?.seconds ?? campaign.draw_seconds;
// Whether a limit with these keys divides the stock.
const isShare = (per, campaign) =>
  per.every((key) => isPeriod(key, campaign) || Object.hasOwn(campaign.choices ?? {}, key));
export const hasOneRoundADay = ({ rounds }) =>
  rounds?.every_seconds === 86_400 || dailyPattern(rounds)?.times.length === 1;

function openingParts(campaign, t) {
  const { rounds, opens_at: opening } = campaign;
  const [pattern, times = []] = [dailyPattern(rounds), namedTimes(rounds)];
  const isAtOnce = !times.length && opensAtOnce(campaign);
  let [text, after] = isAtOnce ? [t.atOnce, t.afterRounds] : [timeWords(times[0] ?? opening), t.afterTime];
  if (pattern && pattern.times.length > LISTED) [text, after] = [t.timesADay(pattern.times.length), t.afterRounds];
  else if (pattern) text = t.daily(times.slice(0, pattern.times.length).map(hourWords).join('·'));
  else if (times.length > 1) [text, after] = [t.listed(text, times.length), t.afterRounds];
  else if (rounds?.every_seconds) [text, after] = [t.every(text, spanWords(rounds.every_seconds)), t.afterRounds];
  const seconds = drawSeconds(campaign);
  const rest = seconds ? t.draw({ text: spanWords(seconds), field: 'draw_seconds' }) : [after];
  return [{ text, field: 'opens_at' }, ...rest];
}

function periodWords(key, campaign, t) {
  if (!campaign.rounds) return '';
  if (!key) return t.wholeEvent;
  if (key === 'round') return hasOneRoundADay(campaign) ? t.perDay : t.perRound;
  const period = campaign.rounds.periods[key];
  if (isSame(period, periodOfDays(campaign, 1))) return t.perDay;
  if (isSame(period, periodOfDays(campaign, 7))) return t.perWeek;
  return Array.isArray(period) ? t.perPeriod(key) : t.perRounds(period);
}

// A store or a round without coupons is no part of a range.
export function amountWords(numbers, limit) {
  const t = phrases();
  const sorted = numbers.toSorted((a, b) => a - b);
  const [least = 0, most = 0] = [sorted[0], sorted.at(-1)];
  const unit = limit.counts === 'wins' ? t.wins : t.units;
  if (least === most) return unit(count(most));
  return least ? unit(t.range(count(least), count(most))) : t.upTo(unit(count(most)));
}

// What a limit counts by, such as `매장·회차`.
export function limitName({ per }, campaign, page) {
  const t = phrases();
  const name = (key) => t.counters[key === 'round' && hasOneRoundADay(campaign) ? 'day' : key] ?? keyName(key, page);
  return per.map(name).join(t.and);
}

function limitWords(limit, campaign, page, t) {
  const { per } = limit;
  const amount = amountWords(numbersOf(limit, campaign), limit);
  const keys = per.filter((key) => key !== 'user' && !isPeriod(key, campaign)).map((key) => keyName(key, page));
  const period = per.find((key) => isPeriod(key, campaign));
  // "Every day" has been said already.
  const isSaid =
    period === 'round' && !per.includes('user') && namedTimes(campaign.rounds) && hasOneRoundADay(campaign);
  const undrawn = keys.length || per.includes('user') ? amount : t.firstCome(amount);
  const won = isShare(per, campaign) && drawSeconds(campaign) ? t.drawn(amount) : undrawn;
  return t.limit(isSaid ? '' : periodWords(period, campaign, t), keys.join('·'), won);
}

// Whether a limit with one number for all its counters adds up to the stock.
function addsUp({ per, max }, { stock, rounds, choices }) {
  const sizes = per.map((key) => (key === 'round' ? namedCount(rounds) : choices?.[key]?.length));
  return sizes.reduce((product, size) => product * size, max) === stock;
}

function supplyClauses(campaign, page, t) {
  const { stock, rounds, limits = [] } = campaign;
  const clause = (field) => (limit) => [{ text: limitWords(limit, campaign, page, t), field }];
  const shares = limits.filter(({ per }) => isShare(per, campaign));
  const all = (drawSeconds(campaign) ? t.drawn : t.firstCome)(t.units(count(stock)));
  const total = shares.length ? t.total(stock) : t.limit(rounds && t.wholeEvent, '', all);
  return [
    ...shares.map(clause('share')),
    ...(shares.some((limit) => addsUp(limit, campaign)) ? [] : [[{ text: total, field: 'stock' }]]),
    ...limits.filter(({ per }) => !isShare(per, campaign) && !per.includes('user')).map(clause('limits')),
  ];
}

function personClauses(campaign, page, t) {
  const { limits = [], per_user_limit: max } = campaign;
  const own = [...limits.filter(({ per }) => per.includes('user')), ...(max ? [{ per: ['user'], max }] : [])];
  const part = (limit) => ({ text: limitWords(limit, campaign, page, t), field: 'per_user_limit' });
  return own.map((limit, i) => (i ? [part(limit)] : [t.person, part(limit)]));
}

function conditionWords([key, test], page, t) {
  const fact = keyName(key, page);
  const listed = (values) => {
    const all = [values].flat();
    return all.slice(0, LISTED).join('·') + (all.length > LISTED ? t.others(all.length - LISTED) : '');
  };
  if (typeof test !== 'object' || Array.isArray(test)) {
    return key === 'grade' ? t.grades(listed(test)) : t.oneOf(fact, listed(test));
  }
  if ('is' in test) return t.hasKind(fact, test.is);
  if ('not' in test) return t.noneOf(fact, listed(test.not));
  const bounds = ['min' in test && t.atLeast(fact, count(test.min)), 'max' in test && t.atMost(fact, count(test.max))];
  return bounds.filter(Boolean).join(', ') || fact;
}

function paymentWords({ hold_seconds: seconds, hold_until: until, hold_for_round: isForRound }, t) {
  if (!seconds) return '';
  return until ? t.payBy(endWords(until)) : (isForRound ? t.payInRound : t.payWithin)(spanWords(seconds));
}

function clauses(campaign, page, isPublic = false) {
  const t = phrases();
  const conditions = Object.entries(campaign.require ?? {}).map((entry) => conditionWords(entry, page, t));
  const rest = {
    // The API shows the conditions only to staff.
    require: conditions.length && (isPublic ? t.eligible : t.only(conditions.join(', '))),
    hold_seconds: paymentWords(campaign, t),
    max_redemptions: campaign.max_redemptions && t.redemptions(campaign.max_redemptions),
  };
  const [first, ...supply] = supplyClauses(campaign, page, t);
  return [
    [...openingParts(campaign, t), ...first],
    ...supply,
    ...personClauses(campaign, page, t),
    ...Object.entries(rest).flatMap(([field, text]) => (text ? [[{ text, field }]] : [])),
  ];
}

const plain = (parts) => parts.map((part) => part.text ?? part).join('');

// The sentence in pieces. A piece with a `field` tells the value of that setting.
export const sentenceParts = (campaign, page) =>
  clauses(campaign, page).flatMap((clause, i) => (i ? [', ', ...clause] : clause));

export const sentence = (campaign, page) => plain(sentenceParts(campaign, page));

// `ends_at` is missing until the server has seen the schedule.
function endingWords({ closes_at: closing, ends_at: end = closing }, pattern, t) {
  if (!closing || (pattern && localTime(end) === dayAfter(pattern))) return '';
  const isExtended = pattern && localTime(end) > dayAfter(pattern);
  return isExtended ? t.lastStaysOpen(dayWords(`${pattern.end}T12:00`), timeWords(end)) : t.closes(timeWords(end));
}

// What the sentence leaves out, as short phrases.
export function details(campaign, page) {
  const t = phrases();
  const { rounds, choices = {}, valid_until: until, valid_days: days } = campaign;
  const pattern = dailyPattern(rounds);
  return [
    pattern && t.days(dayWords(`${pattern.start}T12:00`), daysBetween(pattern.start, pattern.end) + 1),
    pattern?.zone && zoneWords(pattern.zone) !== zoneWords() && t.inZone(zoneWords(pattern.zone)),
    rounds?.count && t.rounds(rounds.count),
    rounds?.open_seconds && t.openFor(spanWords(rounds.open_seconds)),
    endingWords(campaign, pattern, t),
    ...Object.entries(choices).map(([key, values]) => t.choice(key, keyName(key, page), values.length)),
    t.total(campaign.stock),
    campaign.max_quantity > 1 && t.atOneTime(campaign.max_quantity),
    campaign.waitlist && t.waitlist(campaign.waitlist),
    campaign.valid_from && t.validFrom(timeWords(campaign.valid_from)),
    days && (campaign.valid_zone ? t.validWholeDays : t.validDays)(days),
    until && t.validUntil(endWords(until)),
    campaign.valid_for_round && t.validForRound,
    ['return', 'forfeit'].includes(campaign.unused_coupons) && t.returns,
  ].filter(Boolean);
}

// The sentence for customers, in both languages. A long one loses whole clauses, so that the rest stays true.
// It leaves out the numbers of rounds that have begun, because it stays after them.
export function description(campaign, page) {
  const shown = root.lang;
  const ahead = { ...campaign, limits: limitsAfter(campaign) };
  const inLanguage = (lang) => {
    // Dates take their language from the document.
    root.lang = lang;
    const texts = clauses(ahead, page, true).map(plain);
    while (texts.length > 1 && texts.join(', ').length > DESCRIPTION_CHARS) texts.pop();
    return [...texts.join(', ')].slice(0, DESCRIPTION_CHARS).join('');
  };
  try {
    return { ko: inLanguage('ko'), en: inLanguage('en') };
  } finally {
    root.lang = shown;
  }
}

// Whether the description of the page was made from these rules. A date names its year only in another year.
export function hasGeneratedDescription(campaign, page) {
  const withoutYears = (text) => textOf(text, 'ko').replace(/\d{4}년 /g, '');
  // Publishing turns "at once" into a time.
  const versions = [campaign, { ...campaign, state: 'draft' }].flatMap((one) => [one, { ...one, opens_at: undefined }]);
  return versions.some((version) => withoutYears(page.description) === withoutYears(description(version, page)));
}
