// The rules of an event in words. `campaign` is an answer of the API, or a definition.
import { nameOf, textOf } from './campaign-texts.js';
import { dayWords, endWords, reader, timeWords, zoneWords } from './dates.js';
import { dailyWords, holidayWords, weekdayWords } from './dibs-schedule.js';
import { count } from './html.js';
import { paceText, paceWords } from './pace-words.js';
import { isPeriod, limitsAfter, numbersOf, ownerOf, withLastingLimits } from './rules-limits.js';
import {
  dailyOpenings,
  dailyPattern,
  dayAfter,
  firstOpening,
  holidaysOf,
  localTime,
  namedCount,
  namedTimes,
  opensAtOnce,
  periodOfDays,
  periodText,
  shownSchedule,
} from './rules-rounds.js';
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
export const hasOneRoundADay = ({ rounds }) =>
  rounds?.every_seconds === 86_400 || dailyPattern(rounds)?.times.length === 1;
// After a change of the hour, only `daily_schedule` tells that the listed rounds are days.
const withDailySchedule = (campaign) =>
  campaign.daily_schedule ? { ...campaign, rounds: { ...campaign.rounds, ...campaign.daily_schedule } } : campaign;
export const countsInDays = (campaign) => hasOneRoundADay(withDailySchedule(campaign));
export const endsAtMidnight = (campaign) =>
  countsInDays(campaign) && Boolean(campaign.rounds.midnight_zone) && !campaign.rounds.open_seconds;

function openingParts(campaign, t) {
  const { rounds } = campaign;
  const opening = rounds ? campaign.opens_at : firstOpening(campaign);
  const [pattern, times = []] = [dailyPattern(rounds), namedTimes(rounds)];
  const isAtOnce = !times.length && opensAtOnce({ opens_at: opening });
  let [text, after] = isAtOnce ? [t.atOnce, t.afterRounds] : [timeWords(times[0] ?? opening), t.afterTime];
  if (pattern && pattern.times.length > LISTED)
    [text, after] = [t.timesADay(pattern.times.length, weekdayWords(reader(), campaign)), t.afterRounds];
  else if (pattern) text = dailyWords(reader(), { daily: times.slice(0, pattern.times.length), rounds });
  else if (times.length > 1) [text, after] = [t.listed(text, times.length), t.afterRounds];
  else if (dailyOpenings(campaign) && !t.isFormer) text = dailyWords(reader(), { daily: [opening] });
  else if (rounds?.every_seconds)
    [text, after] = [t.every(isAtOnce ? t.fromNow : text, spanWords(rounds.every_seconds)), t.afterRounds];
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
    period === 'round' && !per.includes('user') && namedTimes(campaign.rounds) && hasOneRoundADay(campaign);
  const undrawn = keys.length || per.includes('user') ? amount : t.firstCome(amount);
  const won = isShare(per, campaign) && drawSeconds(campaign) ? t.drawn(amount) : undrawn;
  return t.limit(isSaid ? '' : periodWords(period, campaign, t), keys.join('·'), won, per.includes('user'));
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

function clauses(campaign, page, t = phrases()) {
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
  const isDaily = hasOneRoundADay(campaign) && dailyOpenings(campaign);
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
  const rules = withDailySchedule(campaign);
  return isCommonKind(rules) ? joined(wholeSentences(rules, page), ' ') : joined(clauses(rules, page), ', ');
}

export const sentence = (campaign, page) => plain(sentenceParts(campaign, page));

// The rules without the quantities of days and stores, as phrases by subject.
export function termsOf(campaign, page) {
  const t = phrases();
  const rules = withDailySchedule(campaign);
  const seconds = drawSeconds(rules);
  const [{ text: opening }] = openingParts(rules, t);

  const isInTable = ({ per }) => per.every((key) => key === 'round' || Object.hasOwn(rules.choices ?? {}, key));
  const others = limitsAfter(rules).filter((limit) => !isInTable(limit) && !limit.per.includes('user'));
  return {
    schedule: [
      opening,
      holidayWords(reader(), { rounds: { except: holidaysOf(rules.rounds ?? {}) } }),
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
function extensionWords(campaign, pattern, t) {
  const { closes_at: end } = shownSchedule(campaign);
  return end && localTime(end) > dayAfter(pattern) && t.lastStaysOpen(dayWords(`${pattern.end}T12:00`), timeWords(end));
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
  const { rounds, choices = {}, valid_until: until, valid_days: days } = campaign;
  const pattern = dailyPattern(rounds);
  return [
    shownSchedule(campaign).closes_at && periodText(campaign),
    holidayWords(reader(), { rounds: { except: holidaysOf(withDailySchedule(campaign).rounds ?? {}) } }),
    pattern?.zone && zoneWords(pattern.zone) !== zoneWords() && t.inZone(zoneWords(pattern.zone)),
    rounds?.count && !countsInDays(campaign) && t.rounds(rounds.count),
    rounds?.open_seconds && (countsInDays(campaign) ? t.openEachDay : t.openFor)(spanWords(rounds.open_seconds)),
    rounds?.midnight_zone && t.untilMidnight,
    pattern && extensionWords(campaign, pattern, t),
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

// The time that reads in this browser as `time` reads at an offset from UTC, in minutes.
function readAt(time, utcOffset) {
  if (utcOffset === undefined || !time || opensAtOnce({ opens_at: new Date(time).toJSON() })) return time;
  const clock = new Date(new Date(time).getTime() + utcOffset * 60_000).toISOString().slice(0, -1);
  return new Date(clock).toISOString();
}

// Daily rounds name their hours in a zone of their own, so they stay.
function scheduleAt(campaign, utcOffset) {
  const { rounds, opens_at: opening, closes_at: closing } = campaign;
  if (utcOffset === undefined || rounds?.daily) return campaign;
  const moved = (time) => readAt(time, utcOffset);
  return {
    ...campaign,
    opens_at: moved(opening),
    closes_at: moved(closing),
    rounds: rounds?.at ? { ...rounds, at: rounds.at.map(moved) } : rounds,
  };
}

function cardPhrases(stored, page, utcOffset) {
  const campaign = scheduleAt(withDailySchedule(stored), utcOffset);
  const t = phrases();
  const [{ text: opening }] = openingParts(campaign, t);
  const isAhead = /draft|scheduled/.test(campaign.state ?? 'draft') && !campaign.reopens_at && !opensAtOnce(campaign);
  const daily = dailyOpenings(campaign);
  return [
    campaign.rounds ? (namedTimes(campaign.rounds) || !opensAtOnce(campaign)) && opening : isAhead && t.opens(opening),
    winnerWords(campaign, t),
    personClauses(campaign, page, t).map(plain).join(', '),
    daily?.last && t.until(dayWords(campaign.rounds.daily ? readAt(daily.last, utcOffset) : daily.last)),
    // The API shows the conditions only to staff.
    Object.keys(campaign.require ?? {}).length && t.eligible,
    campaign.max_redemptions && t.redemptions(campaign.max_redemptions),
  ].filter(Boolean);
}

// A long text loses whole phrases, so that the rest stays true. The numbers of rounds that have begun are left out.
function describe(campaign, lang, separator, phrasesOf) {
  const shown = root.lang;
  // Dates take their language from the document.
  root.lang = lang;
  try {
    const texts = phrasesOf({ ...campaign, limits: limitsAfter(campaign) });
    while (texts.length > 1 && texts.join(separator).length > DESCRIPTION_CHARS) texts.pop();
    return [...texts.join(separator)].slice(0, DESCRIPTION_CHARS).join('');
  } finally {
    root.lang = shown;
  }
}

// The line on a messenger's card, such as `선착순 46명 · 1인 1장`, in both languages.
// Pages store it, and are recognised by its Korean wording. So that wording must stay.
// Its times are those of the browser, or those at `utcOffset`.
export function description(campaign, page, utcOffset) {
  const rules = withLastingLimits(campaign);
  const [ko, en] = ['ko', 'en'].map((lang) =>
    describe(rules, lang, ' · ', (ahead) => cardPhrases(ahead, page, utcOffset)),
  );
  return { ko, en: en[0].toUpperCase() + en.slice(1) };
}

// Earlier releases stored the whole sentence in these words. Such a description must follow the rules too.
function formerDescription(campaign, page) {
  const t = { ...words.ko, isFormer: true, fromNow: '즉시', afterRounds: ' 열어 ', person: '한 사람은 ' };
  t.drawn = (amount) => `추첨으로 ${amount}`;
  t.only = () => t.eligible;
  return describe(withLastingLimits(campaign), 'ko', ', ', (ahead) => clauses(ahead, page, t).map(plain));
}

// Offsets from UTC in minutes. Several can fit a description that names only a day, so the likeliest comes first.
const UTC_OFFSETS = [540, ...Array.from({ length: 53 }, (_, i) => (i - 24) * 30), 345];

// Returns nothing unless the description of the page was made from these rules. A date names its year only in another year.
// If it was made in another time zone, `utcOffset` tells which, so that a new one keeps the customers' hours.
export function descriptionOrigin(campaign, page) {
  const withoutYears = (text) => (textOf(text, 'ko') ?? '').replace(/\d{4}년 /g, '');
  // Publishing turns "at once" into a time, and earlier releases ignored the times of choices.
  const versions = [campaign, { ...campaign, state: 'draft' }].flatMap((one) => [
    one,
    { ...one, opens_at: undefined },
    { ...one, choice_times: undefined },
    // A grant can raise a limit, which the descriptions of 0.5.0 ignored.
    { ...one, adjusted: undefined },
    // A store can be ended without the console.
    { ...one, stopped_parts: undefined },
    // 0.8.0 described moved daily rounds as a list.
    { ...one, daily_schedule: undefined },
  ]);
  const texts = versions.flatMap((version) => [description(version, page), formerDescription(version, page)]);
  const stored = withoutYears(page.description);
  if (texts.map(withoutYears).includes(stored)) return { utcOffset: undefined };

  // The number of winners is the same in all zones. This spares a handwritten text the search.
  const winners = (version) =>
    describe(withLastingLimits(version), 'ko', '', (ahead) => [winnerWords(ahead, phrases())]);
  const likely = versions.filter((version) => stored.includes(winners(version)));
  const utcOffset = UTC_OFFSETS.find((offset) =>
    likely.some((version) => withoutYears(description(version, page, offset)) === stored),
  );
  return utcOffset === undefined ? undefined : { utcOffset };
}
