// The rules of an event in words. `campaign` is an answer of the API, or a definition.
import { nameOf, textOf } from './campaign-texts.js';
import { dayWords, endWords, reader, timeWords, zone as browserZone, zoneWords } from './dates.js';
import { dailyWords, holidayWords, weekdayWords } from './dibs-schedule.js';
import { count } from './html.js';
import { paceText, paceWords } from './pace-words.js';
import { CALENDAR_PERIODS, isPeriod, limitsAfter, numbersOf, ownerOf, withLastingLimits } from './rules-limits.js';
import { clockIn, countOf, firstOpening, opensAtOnce, periodText, shownSchedule } from './rules-rounds.js';
import { sentenceWords } from './rules-sentence-words.js';
import { runningValues, shareWords, totalWords } from './rules-supply.js';
import { words } from './rules-words.js';

const root = document.documentElement;
const phrases = () => words[root.lang];
const DESCRIPTION_CHARS = 200;
const LISTED = 4;

export const isSame = (a, b) => JSON.stringify(a) === JSON.stringify(b);
export const sum = (numbers) => numbers.reduce((total, n) => total + n, 0);
// The longest unit that divides a length of time, in seconds.
export const unitOf = (seconds) => [86_400, 3600, 60].find((unit) => seconds % unit === 0) ?? 1;

export const spanWords = (seconds, lang = root.lang) => words[lang].span(seconds / unitOf(seconds), unitOf(seconds));
export const keyName = (key, page) => textOf(page?.names?.[key]) || (phrases().keys[key] ?? key);
const drawSeconds = (campaign) => campaign.draw?.seconds ?? campaign.draw_seconds;
// Whether a limit with these keys divides the stock.
const isShare = (per, campaign) =>
  per.every((key) => isPeriod(key, campaign) || Object.hasOwn(campaign.choices ?? {}, key));
// The history shows earlier rounds beside the present calendar.
export const countsInDays = (/** @type {any} */ { rounds, calendar }) =>
  Boolean(rounds) && calendar?.rounds_per_day === 1 && !(rounds.daily?.length > 1);
export const endsAtMidnight = (campaign) =>
  countsInDays(campaign) && Boolean(campaign.rounds.midnight_zone) && !campaign.rounds.open_seconds;

// With one round a day, a limit per day is one per round.
export function withDaysAsRounds(campaign) {
  const isSameUnit = isPeriod('day', campaign) && (campaign.rounds.periods?.day ?? 1) === 1;
  if (!isSameUnit || !campaign.limits) return campaign;

  const renamed = (key) => (key === 'day' ? 'round' : key);
  const rename = (name, value) => (name === 'by' ? renamed(value) : value);
  const limits = campaign.limits.map((limit) =>
    limit.per.includes('day')
      ? { ...limit, per: limit.per.map(renamed), max: JSON.parse(JSON.stringify(limit.max, rename)) }
      : limit,
  );
  return { ...campaign, limits };
}

// Daily rounds have the hours of their own zone. Other times have those of `zone`, or else of the browser.
function openingParts(campaign, t, zone) {
  const { rounds, calendar = {} } = campaign;
  const opening = rounds ? campaign.opens_at : firstOpening(campaign);
  const isAtOnce = opensAtOnce({ opens_at: opening });
  const days = shownSchedule(campaign);

  let [text, after] = isAtOnce ? [t.atOnce, t.afterRounds] : [timeWords(clockIn(opening, zone)), t.afterTime];
  if (calendar.daily) {
    text = dailyWords(reader(), { ...days, daily: calendar.daily.map((time) => clockIn(time, calendar.zone ?? zone)) });
  } else if (calendar.rounds_per_day > 1) {
    [text, after] = [t.timesADay(calendar.rounds_per_day, weekdayWords(reader(), days)), t.afterRounds];
  } else if (rounds?.at?.length > 1) {
    [text, after] = [t.listed(text, rounds.at.length), t.afterRounds];
  } else if (rounds?.every_seconds) {
    [text, after] = [t.every(isAtOnce ? t.fromNow : text, spanWords(rounds.every_seconds)), t.afterRounds];
  }

  const seconds = drawSeconds(campaign);
  const rest = seconds ? t.draw({ text: spanWords(seconds), field: 'draw_seconds' }) : [after];
  return [{ text, field: 'opens_at' }, ...rest];
}

function periodWords(key, campaign, t) {
  const { rounds, definition } = campaign;
  if (!rounds) return '';
  if (!key) return t.wholeEvent;
  if (key === 'round') return countsInDays(campaign) ? t.per.day : t.per.round;

  // The server also writes a period of the calendar as a number of rounds.
  const written = definition?.rounds?.periods?.[key];
  if (typeof written !== 'number') return CALENDAR_PERIODS.includes(key) ? t.per[key] : t.perPeriod(key);

  const { rounds_per_day: perDay, weekdays } = campaign.calendar ?? {};
  const roundsADay = rounds.every_seconds ? 86_400 / rounds.every_seconds : perDay;
  if (written === roundsADay) return t.per.day;
  return written === roundsADay * (weekdays?.length ?? 7) ? t.per.week : t.perRounds(written);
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
  const name = (key) => t.counters[key === 'round' && countsInDays(campaign) ? 'day' : key] ?? keyName(key, page);
  return per.map(name).join(t.and);
}

function limitWords(limit, campaign, page, t) {
  const { per } = limit;
  const amount = amountWords(numbersOf(limit, campaign), limit);
  const keys = per.filter((key) => key !== 'user' && !isPeriod(key, campaign)).map((key) => keyName(key, page));
  const period = per.find((key) => isPeriod(key, campaign));
  // "Every day" has been said already.
  const isSaid =
    period === 'round' && !per.includes('user') && countsInDays(campaign) && !campaign.rounds.every_seconds;
  const undrawn = keys.length || per.includes('user') ? amount : t.firstCome(amount);
  const won = isShare(per, campaign) && drawSeconds(campaign) ? t.drawn(amount) : undrawn;
  return t.limit(isSaid ? '' : periodWords(period, campaign, t), keys.join('·'), won, per.includes('user'));
}

// Whether a limit with one number for all its counters adds up to the stock.
function addsUp({ per, max }, { stock, rounds, choices }) {
  const sizes = per.map((key) => (key === 'round' ? countOf(rounds) : choices?.[key]?.length));
  return sizes.reduce((product, size) => product * size, max) === stock;
}

function supplyClauses(campaign, page, t) {
  const { stock, rounds, limits = [] } = campaign;
  const clause = (field) => (limit) => [{ text: limitWords(limit, campaign, page, t), field }];
  const shares = limits.filter(({ per }) => isShare(per, campaign));
  const all = () => (drawSeconds(campaign) ? t.drawn : t.firstCome)(t.units(count(stock)));
  const total = () => (shares.length ? t.total(stock) : t.limit(rounds && t.wholeEvent, '', all()));
  return [
    ...shares.map(clause('share')),
    ...(stock === undefined || shares.some((limit) => addsUp(limit, campaign))
      ? []
      : [[{ text: total(), field: 'stock' }]]),
    ...limits.filter(({ per }) => !isShare(per, campaign) && !per.includes('user')).map(clause('limits')),
  ];
}

const ownLimits = ({ limits = /** @type {any[]} */ ([]), per_user_limit: max }) => [
  ...limits.filter(({ per }) => per.includes('user')),
  ...(max ? [{ per: ['user'], max }] : []),
];

function personClauses(campaign, page, t) {
  const part = (limit) => ({ text: limitWords(limit, campaign, page, t), field: 'per_user_limit' });
  return ownLimits(campaign).map((limit, i) => (i ? [part(limit)] : [t.person, part(limit)]));
}

export function conditionWords([key, test], page, most = LISTED) {
  const t = phrases();
  const fact = keyName(key, page);
  const listed = (values) => {
    const all = [values].flat();
    return all.slice(0, most).join('·') + (all.length > most ? t.others(all.length - most) : '');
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

// The settings that only some events have, each as a phrase.
function furtherParts(campaign, page, t) {
  const conditions = Object.entries(campaign.require ?? {}).map((entry) => conditionWords(entry, page));
  const timed = Object.keys(campaign.choice_times ?? {}).map((key) => keyName(key, page));
  const rest = {
    choice_times: timed.length && t.ownTimes(timed.join(t.and)),
    require: conditions.length && t.only(conditions.join(', ')),
    hold_seconds: paymentWords(campaign, t),
    max_redemptions: campaign.max_redemptions && t.redemptions(campaign.max_redemptions),
  };
  return Object.entries(rest).flatMap(([field, text]) => (text ? [{ text, field }] : []));
}

function clauses(campaign, page) {
  const t = phrases();
  const [first = [], ...supply] = supplyClauses(campaign, page, t);
  return [
    [...openingParts(campaign, t), ...first],
    ...supply,
    ...personClauses(campaign, page, t),
    ...furtherParts(campaign, page, t).map((part) => [part]),
  ];
}

const plain = (parts) => parts.map((part) => part.text ?? part).join('');
const joined = (lists, separator) => lists.flatMap((parts, i) => (i ? [separator, ...parts] : parts));
const sharedLimits = (campaign) => (campaign.limits ?? []).filter(({ per }) => !per.includes('user'));

// Whether the event opens once or daily, and has at most one quantity: per day, per store, or per both.
function isCommonKind(campaign) {
  const [share, ...others] = sharedLimits(campaign);
  const isDaily = countsInDays(campaign) && campaign.calendar.daily;
  if (others.length || (campaign.rounds && !isDaily)) return false;
  if (!share) return !isDaily;

  const keys = share.per.filter((key) => key !== 'round');
  const isByChoice = keys.length <= 1 && keys.every((key) => campaign.choices?.[key]?.length > 0);
  return isByChoice && share.per.includes('round') === Boolean(isDaily) && share.counts !== 'wins';
}

function openingWords(campaign) {
  const t = sentenceWords();
  const [{ text }] = openingParts(campaign, phrases());
  if (campaign.rounds) return t.daily(text);
  return opensAtOnce({ opens_at: firstOpening(campaign) }) ? t.atOnce : t.on(text);
}

function supplyParts(campaign, page) {
  const t = sentenceWords();
  const [share] = sharedLimits(campaign);
  // The editor has no total until the server accepts the definition.
  if (!share) return [{ text: t.coupons([campaign.stock ?? 0]), field: 'stock' }];

  const each = { text: shareWords(share, campaign, (key) => keyName(key, page)), field: 'share' };
  return campaign.stock === undefined ? [each] : t.main.withTotal(each, { text: totalWords(campaign), field: 'stock' });
}

function wholeSentences(campaign, page) {
  const { main, bySetting } = sentenceWords();
  const opening = { text: openingWords(campaign), field: 'opens_at' };
  const supply = supplyParts(campaign, page);
  const seconds = drawSeconds(campaign);
  const offer = seconds
    ? main.draw(opening, { text: spanWords(seconds), field: 'draw_seconds' }, supply)
    : main.firstCome(opening, supply);

  const person = joined(personClauses(campaign, page, phrases()), ', ');
  const further = furtherParts(campaign, page, phrases()).map((part) => bySetting[part.field](part));
  return [offer, ...(person.length ? [main.person(person)] : []), ...further];
}

// The rules in pieces. A piece with a `field` tells the value of that setting. A rare kind of event gets a list of phrases.
export function sentenceParts(campaign, page) {
  const rules = withDaysAsRounds(campaign);
  return isCommonKind(rules) ? joined(wholeSentences(rules, page), ' ') : joined(clauses(rules, page), ', ');
}

export const sentence = (campaign, page) => plain(sentenceParts(campaign, page));

// The rules without the quantities of days and stores, as phrases by subject.
export function termsOf(campaign, page) {
  const t = phrases();
  const rules = withDaysAsRounds(campaign);
  const seconds = drawSeconds(rules);
  const [{ text: opening }] = openingParts(rules, t);

  const isInTable = ({ per }) => per.every((key) => key === 'round' || Object.hasOwn(rules.choices ?? {}, key));
  const others = limitsAfter(rules).filter((limit) => !isInTable(limit) && !limit.per.includes('user'));
  return {
    schedule: [
      opening,
      holidayWords(reader(), shownSchedule(rules)),
      seconds && sentenceWords().entries(spanWords(seconds)),
    ]
      .filter(Boolean)
      .join(' · '),
    limits: [
      personClauses(rules, page, t).map(plain).join(', '),
      ...others.map((limit) => limitWords(limit, rules, page, t)),
    ],
    conditions: furtherParts({ ...rules, choice_times: undefined }, page, t).map(({ text }) => text),
  };
}

// A later closing time adds no round.
function extensionWords({ outlasts_last_day: staysOpen, last_opening: last, closes_at: end, zone }, t) {
  return staysOpen && t.lastStaysOpen(dayWords(clockIn(last, zone)), timeWords(end));
}

// One phrase for each value with its own times, in the order of the choices.
export function choiceTimeWords({ choice_times: setting = {}, choices = {} }, page) {
  const t = phrases();
  const phrase = ([value, { opens_at: opening, closes_at: closing, valid_from: from, valid_until: until }]) => {
    const parts = [
      opening && t.opens(timeWords(opening)),
      closing && t.closes(timeWords(closing)),
      (from || until) && t.validBetween(from && timeWords(from), until && endWords(until)),
    ];
    return `${nameOf(page, value)}: ${parts.filter(Boolean).join(', ')}`;
  };
  return Object.entries(setting).flatMap(([key, times]) => {
    const values = choices[key]?.map(String) ?? Object.keys(times);
    return values.filter((value) => Object.hasOwn(times, value)).map((value) => phrase([value, times[value]]));
  });
}

// What the sentence leaves out, as short phrases.
export function details(campaign, page) {
  const t = phrases();
  const { rounds, calendar = {}, choices = {}, valid_until: until, valid_days: days } = campaign;
  return [
    shownSchedule(campaign).closes_at && periodText(campaign),
    holidayWords(reader(), shownSchedule(campaign)),
    calendar.zone && zoneWords(calendar.zone) !== zoneWords() && t.inZone(zoneWords(calendar.zone)),
    rounds?.count && !countsInDays(campaign) && t.rounds(rounds.count),
    rounds?.open_seconds && (countsInDays(campaign) ? t.openEachDay : t.openFor)(spanWords(rounds.open_seconds)),
    rounds?.midnight_zone && t.untilMidnight,
    extensionWords(calendar, t),
    ...Object.entries(choices).map(([key, values]) => t.choice(key, keyName(key, page), values.length)),
    campaign.stock !== undefined &&
      !sentenceParts(campaign, page).some(({ field }) => field === 'stock') &&
      t.total(campaign.stock),
    campaign.max_quantity > 1 && t.atOneTime(campaign.max_quantity),
    campaign.pace_per_minute !== undefined && `${paceWords().title}: ${paceText(campaign.pace_per_minute)}`,
    campaign.waitlist && t.waitlist(campaign.waitlist, campaign.offer_seconds && spanWords(campaign.offer_seconds)),
    campaign.valid_from && t.validFrom(timeWords(campaign.valid_from)),
    days && (campaign.valid_zone ? t.validWholeDays : t.validDays)(days),
    until && t.validUntil(endWords(until)),
    campaign.valid_for_round && (endsAtMidnight(campaign) ? t.validWholeDays(1) : t.validForRound),
    ['return', 'forfeit'].includes(campaign.unused_coupons) && t.returns,
  ].filter(Boolean);
}

// The units that a limit allows for all choices together. Infinity if that is no single number.
function capacityOf({ per, max, counts }, campaign) {
  const keys = per.filter((key) => key !== 'round');
  if (counts === 'wins' || !keys.every((key) => Array.isArray(campaign.choices?.[key]))) return Infinity;
  const counters = keys.reduce((product, key) => product * runningValues(campaign, key).length, 1);
  if (typeof max !== 'object') return max * counters;
  const values = runningValues(campaign, ownerOf(max, per, campaign));
  return (sum(values.map((value) => Number(max[value] ?? max['*']))) * counters) / values.length || Infinity;
}

// How many can win: in a round if that is one number, or else in the whole event.
function winnerWords(campaign, t) {
  const { stock, limits = [] } = campaign;
  const least = (some) => Math.min(stock, ...some.map((limit) => capacityOf(limit, campaign)));
  const units = least(limits);
  const period = units < least(limits.filter(({ per }) => !per.includes('round'))) ? 'round' : undefined;
  const allowsOne = ({ per, max }) => max === 1 && per.every((key) => key === 'user' || key === period);
  const isOneEach = !(campaign.max_quantity > 1) && ownLimits(campaign).some(allowsOne);
  const amount = (isOneEach ? t.people : t.units)(count(units));
  return t.limit(periodWords(period, campaign, t), '', (drawSeconds(campaign) ? t.drawn : t.firstCome)(amount));
}

function cardPhrases(campaign, page, zone) {
  const t = phrases();
  const { rounds, calendar = {} } = campaign;
  const [{ text: opening }] = openingParts(campaign, t, zone);
  const isAhead = /draft|scheduled/.test(campaign.state ?? 'draft') && !campaign.reopens_at;
  return [
    !opensAtOnce(campaign) && (rounds ? opening : isAhead && t.opens(opening)),
    winnerWords(campaign, t),
    personClauses(campaign, page, t).map(plain).join(', '),
    calendar.last_opening && t.until(dayWords(clockIn(calendar.last_opening, calendar.zone ?? zone))),
    // The API shows the conditions only to staff.
    Object.keys(campaign.require ?? {}).length && t.eligible,
    campaign.max_redemptions && t.redemptions(campaign.max_redemptions),
  ].filter(Boolean);
}

// A long text loses whole phrases, so that the rest stays true.
function describe(campaign, page, lang, zone) {
  const shown = root.lang;
  // Dates take their language from the document.
  root.lang = lang;
  try {
    const texts = cardPhrases(campaign, page, zone);
    while (texts.length > 1 && texts.join(' · ').length > DESCRIPTION_CHARS) texts.pop();
    return [...texts.join(' · ')].slice(0, DESCRIPTION_CHARS).join('');
  } finally {
    root.lang = shown;
  }
}

function isKnownZone(zone) {
  try {
    return Boolean(zone && zoneWords(zone));
  } catch {
    return false;
  }
}

// The `generated_description` of a page, such as `선착순 46명 · 1인 1장`. Its hours stay in the zone of the `earlier` one.
// The numbers of rounds that have begun are left out.
export function generateDescription(campaign, page, earlier) {
  const zone = isKnownZone(earlier?.zone) ? earlier.zone : browserZone();
  const rules = withDaysAsRounds(withLastingLimits(campaign));
  const ahead = { ...rules, limits: limitsAfter(rules) };
  const [ko, en] = ['ko', 'en'].map((lang) => describe(ahead, page, lang, zone));
  return { text: { ko, en: en[0].toUpperCase() + en.slice(1) }, zone };
}
