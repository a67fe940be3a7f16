// What the button shows in each state. The preview of the console draws the same scenes.
//
// Before the press, the offer comes first, and the state is in the fixed bar, where no picture can hide it. After the
// press, the answer comes first.
//
// The main button is always last, and has the brand colour only if it leads to a coupon. Every function takes a view:
// see dibs-view.js. The view of the preview has no `has` and no `next`.
import { dailyWords, endWords, holidayWords, hourWords, periodWords, timeWords } from './dibs-schedule.js';

const HOUR = 3_600_000;
// More values than this get a field to search them.
const FEW_CHOICES = 6;

const entities = { '&': '&amp;', '<': '&lt;', '>': '&gt;', '"': '&quot;' };
// A condition that does not hold has no text.
const present = (value) => (value === false || Number.isNaN(value) ? '' : (value ?? ''));
const escape = (value) => String(present(value)).replace(/[&<>"]/g, (character) => entities[character]);
const shown = (value) => (Number.isFinite(value) ? value.toLocaleString('en-US') : present(value));
const fill = (text, values) => text.replace(/\{(\w+)\}/g, (_, name) => shown(values[name])).trim();
const join = (parts, separator = '') => parts.flat(Infinity).filter(Boolean).join(separator);
const tag = (name, content, attributes = '') =>
  join([content]) && `<${name} ${attributes}>${join([content])}</${name}>`;
const text = (name, content, attributes) => tag(name, escape(content), attributes);
const two = (number) => String(Math.floor(number)).padStart(2, '0');
const own = (names, key) => (Object.hasOwn(names ?? {}, key) ? names[key] : undefined);
const nameOf = ({ t, offer }, key) => own(offer?.names, key) ?? own(t.names, key) ?? key;

// At most two units, so that it fits a week as well as a minute.
export function countdown(t, ms) {
  const seconds = Math.max(0, Math.ceil(ms / 1_000));
  const parts = [seconds / 86_400, (seconds / 3_600) % 24, (seconds / 60) % 60].map(Math.floor);
  const first = parts.findIndex(Boolean);
  if (first !== 0 && first !== 1) return `${two(parts[2])}:${two(seconds % 60)}`;
  return [first, first + 1].map((unit) => `${parts[unit]}<small>${t.spans[unit]}</small>`).join(' ');
}

function duration(t, seconds) {
  const unit = [86_400, 3_600, 60, 1].findIndex((size) => seconds % size === 0);
  return seconds / [86_400, 3_600, 60, 1][unit] + t.spans[unit];
}

// The wait for the turn of a queued win. Rounding changes it by less than 10 %, or by at most 10 s.
function waitWords({ t, waitOf }, win) {
  const seconds = waitOf(win) / 1_000;
  if (seconds === Infinity) return t.onHold;
  if (seconds < 10) return t.shortly;
  const step = seconds < 330 ? 10 : 60;
  const rounded = Math.round(seconds / step) * step;
  const parts = [rounded / 3_600, (rounded / 60) % 60, rounded % 60].map(Math.floor);
  const spans = parts.map((n, unit) => n && join([n, t.spans[unit + 1]], t.locale === 'ko' ? '' : ' '));
  return fill(t.about, { time: join(spans, ' ') });
}

// How far a queued win has come, in the steps of its wait.
function progress({ t, campaign, now, waitOf }, win) {
  const wait = Math.round(waitOf(win) / 10_000) * 10_000;
  const known = win.queue_number - campaign?.admitted - 1;
  const ahead = wait === Infinity ? known : Math.min(known, Math.floor((wait / 60_000) * campaign?.pace_per_minute));
  const percent = Math.round(100 - (100 * wait) / (now + waitOf(win) - Date.parse(win.claim?.timestamp)));
  const bar =
    percent <= 100 && `<progress max="100" value="${Math.max(2, percent)}" aria-label="${t.turnIn}"></progress>`;
  return [bar, ahead > 0 && note(fill(t.ahead, { n: ahead }))];
}

const big = (label, value) => tag('p', [text('span', label), value], 'class="big"');
const timer = (label, end) => big(label, `<b id="time" data-until="${new Date(end).getTime()}"></b>`);
const button = (label, action, kind = 'main') =>
  text('button', label, `id="${action}" class="button ${kind}" data-do="${action}"`);
const waiting = (label, kind = '') =>
  text('button', label, `id="claim" class="button waiting ${kind}" aria-disabled="true"`);
const link = (address, label, kind = '') =>
  /^https?:/.test(address) && text('a', label, `class="button ${kind}" href="${escape(address)}"`);
const note = (content) => text('p', content, 'class="note"');
const answer = (words) => tag('div', [text('h2', words[0], 'tabindex="-1"'), text('p', words[1])], 'class="answer"');
const picture = ({ offer }, kind = '') =>
  offer?.picture && `<img class="${kind}" src="${escape(offer.picture)}" alt="">`;
const toShop = ({ t, offer, links }, kind) => link(links.shop, offer?.shop ? fill(t.browse, offer) : t.login, kind);

// The steps or the conditions of the offer, under their heading.
function listOf({ t, offer }, name, kind) {
  const items = offer?.[name]?.map((line) => text('li', line));
  return items?.length > 0 && tag('div', [text('b', t[name]), tag(kind, items)], `class="${name}"`);
}

function hero(view) {
  const { title, benefit, picture: file } = view.offer ?? {},
    heading = benefit ?? title;
  const lines = [benefit && text('p', title), text('h1', heading, heading?.length > 14 ? 'class="long"' : '')];
  return [picture(view, 'picture'), tag('div', lines, `class="offer ${file ? '' : 'poster'}"`)];
}

function smallOffer(view) {
  const { title, benefit } = view.offer ?? {};
  return tag(
    'div',
    [picture(view), tag('div', [text('h1', benefit ?? title), benefit && text('small', title)])],
    'class="small-offer"',
  );
}

// The names of the choices, as the page asks for them: a store comes before an item.
export const inOrder = (names, choices) =>
  [...names].sort(
    (one, other) => choices[other].length - choices[one].length || Number(other === 'store') - Number(one === 'store'),
  );

// The limits of a person, or those of everybody. A limit with a key that the page does not know is left out.
function limitWords(view, isPersonal) {
  const { t, offer, pick } = view,
    persons = ['user', 'device', 'card', 'address', 'household'];
  const isPeriod = (key) => ['round', 'day', 'week', 'month'].includes(key);
  const isShared = (key) => isPeriod(key) || pick.options?.order.includes(key);
  const isWanted = ({ per }) => (isPersonal ? per.some((key) => persons.includes(key)) : per.every(isShared));
  const limits = [
    ...offer.rules.limits,
    ...(offer.rules.per_user_limit ? [{ per: ['user'], max: offer.rules.per_user_limit }] : []),
  ];
  return limits.filter(isWanted).map(({ per, max, counts_wins: countsWins }) => {
    const keys = [...per.filter((key) => !isPeriod(key)), ...per.filter(isPeriod)].map(
      (key) =>
        own(t.per, key === 'round' && offer.rules.daily?.length === 1 ? 'day' : key) ??
        fill(t.per.other, { name: nameOf(view, key) }),
    );
    const amount = fill(!countsWins ? t.units : max === 1 ? t.once : t.times, { n: max });
    return join(t.locale === 'ko' ? [keys, amount] : [amount, keys], ' ');
  });
}

// The rules with the times of the chosen values, which narrow those of the campaign.
function rulesOfChoice({ offer: { rules }, pick }) {
  const all = [rules, ...Object.entries(pick.choice).map(([name, value]) => own(own(rules.choice_times, name), value))];
  const sorted = (field) =>
    all.flatMap((times) => times?.[field] ?? []).sort((one, other) => +new Date(one) - +new Date(other));
  const [opens_at, valid_from] = ['opens_at', 'valid_from'].map((field) => sorted(field).at(-1));
  const [closes_at, valid_until] = ['closes_at', 'valid_until'].map((field) => sorted(field)[0]);
  return { ...rules, valid_from, valid_until, ...(!rules.daily && { opens_at, closes_at }) };
}

// How to pay and use a coupon is only shown to people who can still get one.
function terms(view, names = ['period', 'daily', 'entry', 'stock', 'limit', 'pay', 'use']) {
  const { t, offer } = view,
    rules = offer?.rules && rulesOfChoice(view);
  if (!rules) return '';
  const days = !rules.valid_zone ? t.days : rules.valid_days === 1 ? t.sameDay : t.wholeDays;
  const use = [
    rules.valid_from && fill(t.from, { time: timeWords(view, rules.valid_from) }),
    rules.valid_days && fill(days, { n: rules.valid_days }),
    rules.valid_until && fill(t.upTo, { time: endWords(view, rules.valid_until) }),
    rules.valid_for_round && t.inRound,
    rules.max_redemptions && fill(t.firstUsed, { n: rules.max_redemptions }),
  ];
  const whole = rules.has_rounds || rules.draw_seconds ? t.inAll : t.firstCome;
  const total = rules.shares_stock && fill(t.inAll, { n: rules.stock });
  const amount = join([limitWords(view, false), total], ', ') || fill(whole, { n: rules.stock });
  // What a draw leaves goes to those who press first.
  const willDraw = rules.draw_seconds && (rules.has_rounds || view.campaign?.draw !== 'drawn');
  const deadline = !rules.has_rounds && view.campaign?.draw_until;
  const rows = {
    period: periodWords(view, rules),
    daily: join([dailyWords(view, rules), holidayWords(view, rules)], ' · '),
    entry: deadline
      ? fill(t.upTo, { time: endWords(view, deadline) })
      : willDraw && fill(t.enterWithin, { time: duration(t, rules.draw_seconds) }),
    stock: willDraw ? fill(t.drawn, { amount }) : amount,
    limit: join([limitWords(view, true)], ', '),
    pay: rules.hold_until
      ? fill(t.upTo, { time: timeWords(view, rules.hold_until) })
      : rules.hold_seconds && fill(t.payWithin, { time: duration(t, rules.hold_seconds) }),
    use: join(use, ', '),
  };
  const row = ([name, value]) =>
    names.includes(name) && value && tag('div', [text('dt', t.terms[name]), text('dd', value)]);
  return tag('dl', Object.entries(rows).map(row), 'class="facts"');
}

const isPaused = ({ pick }, name, value) => own(pick.options?.paused, name)?.includes(value);
const isClosed = ({ pick }, name, value) => own(pick.options?.closed, name)?.includes(value);
const hasClosedChoice = (view) => Object.entries(view.pick.choice).some(([name, value]) => isClosed(view, name, value));
// A pause of the whole campaign lists all values too, and leaves nothing else to choose.
const hasPausedChoice = (view) =>
  Object.entries(view.pick.choice).some(
    ([name, value]) => isPaused(view, name, value) && view.pick.options.remaining[name].some(Boolean),
  );

// Without a limit of its own, each value would show the whole stock. The status has none for a later round.
function wholeOf({ campaign, offer, next }, name) {
  if (offer.rules.limits.some(({ per }) => per.includes(name) && !per.includes('user'))) return Infinity;
  return next?.isLaterRound ? 0 : (campaign?.remaining ?? Infinity);
}
// Each choice has its own waitlist.
const canWaitFor = (view, name, value) =>
  view.next?.hasWaitlist && !isPaused(view, name, value) && !isClosed(view, name, value);

// What a value has: units, a later opening, or a reason for having none.
function supply(view, name, value, left) {
  const { t, pick } = view;
  if (isClosed(view, name, value)) return t.hasClosed;
  const opensAt = own(own(pick.options.opens_at, name), value);
  const opening = view.now < Date.parse(opensAt) && fill(t.valueOpens, { time: timeWords(view, opensAt) });
  // The next opening of the event is not that of a store with a day off.
  const gone = join([t.gone, opensAt > view.next?.opensAt && opening], ' · ');
  if (!left) return isPaused(view, name, value) ? t.onHold : canWaitFor(view, name, value) ? t.canWait : gone;
  if (opening) return opening;
  const isOnSale = view.state !== 'scheduled' || (view.next?.phase === 'open' && !view.next.isLaterRound);
  return (
    left < wholeOf(view, name) &&
    fill(isOnSale && !/open|due/.test(view.campaign?.draw) ? t.left : t.ready, { n: left })
  );
}

// The press in flight keeps its choice and quantity.
const isPressing = ({ state }) => /^(asking|retrying|offline)$/.test(state);

function choices(view, name) {
  const {
      t,
      pick: { options, choice },
    } = view,
    values = options.choices[name],
    label = { name: nameOf(view, name) };
  const option = (value, index) => {
    const left = options.remaining[name][index],
      state = `${choice[name] === value ? 'checked' : ''} ${left || canWaitFor(view, name, value) ? '' : 'disabled'}`;
    const input = `<input type="radio" id="${escape(name)}-${index}" name="${escape(name)}" value="${escape(value)}" ${state}>`;
    const amount = supply(view, name, value, left);
    return tag('label', [input, text('b', nameOf(view, value)), amount && text('small', amount)], 'class="choice"');
  };
  const hint = escape(fill(t.search, label));
  const search =
    values.length > FEW_CHOICES &&
    `<input type="search" id="find-${escape(name)}" aria-label="${hint}" placeholder="${hint}">`;
  const noMatch = search && '<p class="note" role="status"></p>';
  const list = tag('div', [values.map(option), noMatch], `class="choices" id="list-${escape(name)}"`);
  return tag('fieldset', [text('legend', fill(t.legend, label)), search, list], isPressing(view) ? 'disabled' : '');
}

function quantity(view) {
  const { t, offer, pick } = view;
  const most = offer?.rules?.max_quantity;
  const lock = isPressing(view) ? 'disabled' : '';
  const step = (id, sign, isOff) =>
    `<button id="${id}" data-do="${id}" aria-label="${t[id]}" aria-disabled="${isOff}" ${lock}>${sign}</button>`;
  const field = `<input id="quantity" type="number" min="1" max="${most}" value="${pick.quantity}" aria-label="${t.quantity}" ${lock}>`;
  const parts = [
    text('b', t.quantity),
    step('less', '−', pick.quantity <= 1),
    field,
    step('plus', '+', pick.quantity >= most),
  ];
  return most > 1 && tag('div', parts, 'class="quantity"');
}

const picked = (view, choice = {}) =>
  [...new Set([...(view.pick.options?.order ?? []), ...Object.keys(choice)])]
    .filter((name) => choice[name])
    .map((name) => nameOf(view, choice[name]))
    .join(' ');

const isShort = ({ pick: { options, choice, quantity: n } }, least = n) =>
  options?.order.some((name) => options.remaining[name][options.choices[name].indexOf(choice[name])] < least);
const joinsWaitlist = (view) =>
  view.next?.hasWaitlist && isShort(view) && !hasPausedChoice(view) && !hasClosedChoice(view);

// While a choice is missing or sold out, the button leads to it.
function toChoice(view, kind) {
  const { options, choice } = view.pick;
  const missing = options?.order.find((name) => {
    const index = options.choices[name].indexOf(choice[name]);
    return index < 0 || !(options.remaining[name][index] || canWaitFor(view, name, choice[name]));
  });
  return missing && button(fill(view.t.chooseFirst, { name: nameOf(view, missing) }), 'choose', kind);
}

function press(view, label) {
  const { t } = view;
  const { choice, quantity: n } = view.pick;
  const first = (view.next?.mustRenew && signIn(view, t.renew, '')) || toChoice(view);
  if (first) return first;
  if (view.lacksChoices) return waiting(t.loading[0], 'busy');
  const values = { choice: picked(view, choice), n };
  if (joinsWaitlist(view)) return button(fill(t.joinFor, values), 'claim');
  const words =
    n > 1 ? fill(t.pressMany, values).replace(/ ×$/, '') : values.choice ? fill(t.pressFor, values) : t.press;
  return button(label ?? words, 'claim');
}

// Leads to the shop's login, and back if the shop has a page for that.
const signIn = ({ t, links }, label, kind) => link(links.signIn, label, kind) || link(links.shop, t.login, kind);

// Offers another press beside an answer.
function again(view, kind = 'text') {
  const { t, next, offer, pick, state } = view;
  if (!next?.canPress || view.isAside) return '';
  const isWaitlist = view.campaign.state === 'sold_out';
  // In a shop's own page, the shop has the choice and knows the limits.
  if (!offer) return next.isOffered && button(isWaitlist ? t.join : t.again, 'claim', kind);
  if (state === 'waitlisted') return pick.options && !isWaitlist && button(t.chooseLeft, 'startOver', kind);
  const isRetry = /expired|cancelled|not_drawn/.test(state);
  const label = isWaitlist ? t.join : isRetry ? t.again : t.more;
  return button(label, isRetry && !pick.options ? 'claim' : 'startOver', kind);
}

const statusRow = (title, detail = '', figure = '') =>
  tag('div', [tag('div', [text('h2', title, 'tabindex="-1"'), text('small', detail)]), figure], 'class="status"');
const pickers = (view) => view.pick.options?.order.map((name) => choices(view, name));

// Until the answer, every state has the same parts, so that the choices and the button stay where they are.
function before(view, words, status, action) {
  const next =
    view.state !== 'scheduled' &&
    view.state !== 'loading' &&
    view.nextRoundAt &&
    `${view.t.nextRound}: ${timeWords(view, view.nextRoundAt)}`;
  const canOnlyWait = view.state === 'waitlist' || view.campaign?.draw === 'due';
  const hasEnded = view.next?.mustRenew && view.state !== 'scheduled';
  return {
    words,
    body: [hero(view), pickers(view), terms(view, canOnlyWait ? ['period', 'daily', 'stock', 'limit'] : undefined)],
    dock: [statusRow(words[0], next, status), quantity(view), note(hasEnded ? view.t.signInAgain : words[1]), action],
  };
}

const after = (view, words, body, dock) => ({
  words,
  body: [smallOffer(view), answer(words), body, nextRound(view)],
  dock,
});
const leftNow = ({ t, campaign }) => campaign?.remaining > 0 && text('span', fill(t.left, { n: campaign.remaining }));

function calendar(view, time, kind) {
  const stamp = (at) => new Date(at).toISOString().replace(/[-:]|\.\d+/g, '');
  const title = (view.offer?.title ?? view.id).replace(/[\\;,]/g, '\\$&');
  const event = [
    `UID:${view.id}-${stamp(time)}`,
    `DTSTAMP:${stamp(time)}`,
    `DTSTART:${stamp(time)}`,
    `SUMMARY:${title}`,
  ];
  const lines = [
    'BEGIN:VCALENDAR',
    'VERSION:2.0',
    'PRODID:Dibs',
    'BEGIN:VEVENT',
    ...event,
    'END:VEVENT',
    'END:VCALENDAR',
    '',
  ];
  const address = `data:text/calendar;charset=utf-8,${encodeURIComponent(lines.join('\r\n'))}`;
  return text('a', view.t.calendar, `class="button ${kind}" download="event.ics" href="${address}"`);
}

function nextRound(view) {
  const { t, nextRoundAt: at, state } = view;
  if (!at || /user_unknown|not_eligible|held|queued|entered/.test(state)) return '';
  const label = join([view.isNextOfChoice && picked(view, view.pick.choice), t.nextRound], ' · ');
  const words = tag('span', [text('small', label), text('b', timeWords(view, at))]);
  return tag('p', [words, calendar(view, at, 'quiet')], 'class="line"');
}

function wishOf(view, { choice, quantity: n }) {
  const units = n > 1 && fill(view.lang === 'ko' ? view.t.units : '× {n}', { n });
  // A size is a number too, so a space would not keep the two apart.
  return join([picked(view, choice), units], view.lang === 'ko' ? ' · ' : ' ');
}

function ticket(view, win, kind, stub) {
  const { offer } = view;
  const details = [offer?.benefit && offer.title, wishOf(view, win)].map((detail) => text('p', detail));
  const top = [picture(view), details, text('h1', offer?.benefit ?? offer?.title)];
  return `<div class="ticket ${kind}"><div>${join(top)}<slot name="coupon"></slot></div>${tag('div', stub)}</div>`;
}

// Forced dark modes change the colours of SVG and CSS, but not those of a canvas. `paintSymbols` fills it.
function symbol(label, kind, { width, path }) {
  const size = `width="${width}" height="${kind === 'qr' ? width : 1}"`;
  return `<canvas class="${kind}" role="img" aria-label="${label}" ${size} data-path="${escape(path)}"></canvas>`;
}

// A scene without a ticket adds the `wish`.
function entry({ t, answer: own, campaign }, wish) {
  const isUnverified = /other|not/.test(campaign?.draw_verification);
  return own?.draw_entry && note(join([`${t.entry} ${own.draw_entry}`, wish, isUnverified && t.unverified], ' · '));
}

// The first tap only shows the consequence.
function question(id, label, consequence, yes, attributes) {
  const parts = [text('summary', label, 'class="button text"'), note(consequence)];
  return tag('details', [parts, text('button', yes, `class="button quiet" ${attributes}`)], `id="${id}"`);
}

const leaving = ({ t }, label, consequence = t.losesPlace) =>
  question('leave', label, consequence, t.confirmLeave, 'data-do="leave"');

// A reservation can always be given up.
function cancellation({ t, offer, state, answer: win, next, now }) {
  const rules = next && offer?.rules,
    isPending = /held|queued/.test(state);
  if (
    !rules ||
    !(isPending || (state === 'won' && !rules.service_cancels && !(+new Date(rules.cancel_until ?? NaN) <= now)))
  )
    return '';
  const isFreed = rules.claim_again_after_cancel || (isPending && !rules.counts_cancelled_reservations);
  const consequence = isFreed && next.phase !== 'closed' ? t.canClaimAgain : t.cannotClaimAgain;
  return question(`cancel-${win.rank}`, t.cancel, consequence, t.confirmCancel, `data-do="cancel" value="${win.rank}"`);
}

const coupon = (view, words, card, dock) => ({
  words,
  body: [answer(words), card, entry(view), nextRound(view), cancellation(view)],
  dock,
});

const pauseNotice = ({ t, next }) => next?.phase === 'paused' && t.isPaused;

// A coupon that cannot be used loses its colour and its symbols. A stamp takes their place.
function spent(view, name, line) {
  const { t, answer: win } = view;
  const stub = [text('p', t.stamps[name], `class="stamp ${name}"`), text('span', win.code, 'class="code"')];
  const action = again(view, 'main');
  return coupon(view, [t[name][0], line ?? t[name][1]], ticket(view, win, 'spent', stub), [
    toShop(view, action && 'text'),
    action,
  ]);
}

// A recalled coupon has no code, so that nobody takes it to a till.
function recalled(view) {
  const { t, answer: win } = view;
  const card = ticket(view, win, 'spent', text('p', t.stamps.recalled, 'class="stamp"'));
  return coupon(view, [t.recalled[0], fill(t.recalled[1], win)], card, toShop(view));
}

// The heading of a coupon, and when it can be used.
function usage(view, isEarly) {
  const { t, answer: win } = view;
  if (win.redemptions_stopped) return t.stopped;
  const from = isEarly && fill(t.usableFrom, { time: timeWords(view, win.valid_from) });
  const until = win.valid_until && fill(t.until, { time: endWords(view, win.valid_until) });
  // The rank is no order of arrival after a draw, or when coupons have come back.
  const isInOrder = !view.campaign?.draw && !win.draw_entry && win.rank <= view.offer?.rules?.stock;
  const rank = win.round_rank ?? win.rank;
  return [t.won[0], join([from, until], ' ') || (isInOrder && ((rank === 1 && t.first) || fill(t.won[1], { rank })))];
}

// The end of the line, with a dot for each person: the last winners, the others, and this customer.
function dots(number, stock) {
  const [columns, most] = [12, 48];
  if (!(number > stock && number - stock < most - columns)) return '';
  const first = Math.max(1, Math.min(stock - columns + 1, number - most + 1));
  const dot = (_, index) => {
    const kind = first + index <= stock ? 'full' : first + index === number ? 'me' : 'ring';
    return `<circle class="${kind}" cx="${(index % columns) * 20 + 10}" cy="${Math.floor(index / columns) * 20 + 10}" r="7"/>`;
  };
  const length = number - first + 1;
  return tag(
    'svg',
    Array.from({ length }, dot),
    `viewBox="0 0 240 ${Math.ceil(length / columns) * 20}" aria-hidden="true"`,
  );
}

// A round that began yesterday is not today's.
function roundSoldOut({ t, offer, campaign, now }) {
  const isToday = new Date(campaign.opens_at).toDateString() === new Date(now).toDateString();
  return offer?.rules?.daily?.length === 1 && isToday ? t.day_sold_out : t.round_sold_out;
}

function soldOut(view) {
  const { t, campaign, answer: own } = view;
  const words = view.nextRoundAt ? roundSoldOut(view) : t.sold_out;
  if (campaign.draw) return after(view, words, '', toShop(view));
  // The log notes the last coupon a moment after it arrived. So only a press that is clearly later has a distance.
  const late = (Date.parse(own?.pressed_at) - Date.parse(campaign.last_win_at ?? own?.last_win_at)) / 1_000;
  const near = late >= 0.1 && late < 60 && [fill(t.late[0], { seconds: late.toFixed(1) }), t.late[1]];
  const arrived = own?.number && [
    text('b', fill(t.arrived, { n: own.number })),
    dots(own.number, view.offer?.rules?.stock),
  ];
  const place = tag('div', arrived, 'class="panel"');
  const [title, line] = near || words;
  return after(view, [title, campaign.units_may_return ? t.mayReturn : line], place, toShop(view));
}

function openWords(view) {
  const { t } = view;
  if (hasClosedChoice(view)) return t.choice_closed;
  if (hasPausedChoice(view)) return t.choice_paused;
  const words = isShort(view, 1) ? t.choice_sold_out : isShort(view) ? t.partly_sold_out : t.open;
  return joinsWaitlist(view) ? [words[0], t.waitlist[1]] : words;
}

// A coupon that can be used, as soon as it has its code. A partner's codes can run out.
function valid(view, words, dock) {
  const { t, answer: win, symbols } = view;
  if (!win.code) return coupon(view, [t.won[0], t.codeFollows], ticket(view, win, 'valid', ''), again(view));
  const marks = ['qr', 'barcode'].map((kind) => symbols?.[kind] && symbol(t[kind], kind, symbols[kind]));
  const card = ticket(view, win, 'valid', [marks, text('b', win.code, 'class="code"')]);
  return coupon(
    view,
    words,
    [card, listOf(view, 'steps', 'ol'), '<slot name="steps"></slot>'],
    [dock, button(t.copy, 'copy')],
  );
}

const willRetryLogin = ({ next, links }) => next.isLoginBusy && next.mayRenew && links.signIn;

// No countdown runs, because the press at its end would be refused.
function signedOut(view) {
  const { t, answer: refusal, next, links } = view;
  const ofLink = view.isLink || /^link_/.test(refusal.refused_token) ? t[refusal.refused_token ?? 'link_damaged'] : '';
  if (ofLink) return after(view, ofLink, '', link(links.signIn, t.signIn) || toShop(view));
  const scene = (words, dock) => ({
    words,
    body: [hero(view), !next.isGone && terms(view)],
    dock: [statusRow(words[0]), note(words[1]), dock],
  });
  if ((view.offer ?? view.campaign)?.links_only && !links.signIn)
    return scene(t.link_missing, signIn(view, t.signIn, ''));
  // It has no link, because each tap would add to the rush.
  if (willRetryLogin(view))
    return { ...after(view, t.login_busy, '', waiting(t.awaitingLogin, 'busy')), saysBusy: true };
  const asks = refusal.refused_token ? t.signInAgain : t.user_unknown[0];
  const opening = !next.canPress && next.opensAt && fill(t.opensOn, { time: timeWords(view, next.opensAt) });
  const how = links.signIn ? t.comesBack : links.shop || !view.offer ? t.user_unknown[1] : t.openLink;
  const toSee = [t.signInToSee, !links.signIn && how];
  // "Sold out" would frighten a person who has a win or a place.
  if (view.has.hasStake && next.isGone) return scene([asks, join(toSee, ' ')], signIn(view, t.signIn, ''));
  if (next.isGone) {
    const [title] = next.phase === 'closed' ? t.closed : opening ? roundSoldOut(view) : t.sold_out;
    return scene([title, join([opening, toSee], ' ')], [link(links.signIn, t.seeMine, 'text'), toShop(view)]);
  }
  const canOnlyWait = next.phase === 'sold_out' && next.canPress && !view.has.hasStake;
  const words = canOnlyWait
    ? [t.waitlist[0], join([t.signInToWait, !links.signIn && how], ' ')]
    : [asks, join([pauseNotice(view), opening, how], ' ')];
  return scene(words, signIn(view, t.signIn, ''));
}

const scenes = {
  scheduled(view) {
    const { t, now, next } = view;
    const at = next?.opensAt ?? view.campaign.opens_at;
    const pause = Date.parse(view.campaign?.reopens_at) > now && t.paused;
    if (Date.parse(at) - now <= 600_000) {
      const action = (next?.mustRenew && signIn(view, t.renew, '')) || toChoice(view, '');
      const words = next?.mustRenew ? [t.scheduled[0], t.endsBefore] : pause || t.scheduled;
      return before(view, words, timer('', at), action || waiting(fill(t.opensAt, { time: hourWords(view, at) })));
    }
    if (pause)
      return before(
        view,
        [pause[0], fill(t.opensOn, { time: timeWords(view, at) })],
        timer('', at),
        calendar(view, at, ''),
      );
    // Values with times of their own stay in reach, because another one may be open.
    const { opens_at: openings = {} } = view.pick.options ?? {};
    if (Object.keys(openings).length || (view.pick.options && next?.canPress)) {
      const line = isShort(view, 1) ? join(openWords(view), '. ') : fill(t.opensOn, { time: timeWords(view, at) });
      return before(view, [t.untilOpen, line], timer('', at), toChoice(view, '') || calendar(view, at, ''));
    }
    const words = [fill(t.opensIn, { time: timeWords(view, at) }), t.scheduled[1]];
    const dock = [statusRow(words[0], '', timer('', at)), note(words[1]), calendar(view, at, '')];
    return { words, body: [hero(view), terms(view)], dock };
  },
  open(view) {
    const { t, campaign } = view;
    if (campaign.redeemable === 0) return after(view, [t.used_up[0]], '', toShop(view));
    if (campaign.draw === 'due' || (campaign.draw === 'open' && view.now >= Date.parse(campaign.draw_until))) {
      if (!campaign.waitlist) return after(view, t.draw_closed, '', toShop(view));
      return before(view, [t.draw_closed[0], t.behindEntries], '', press(view, t.join));
    }
    const words = openWords(view);
    const status = view.next?.isSoon ? timer('', view.next.opensAt) : words === t.open && leftNow(view);
    if (campaign.draw !== 'open')
      return before(view, words === t.open && toChoice(view) ? [words[0]] : words, status, press(view));
    return before(
      view,
      t.draw_open,
      campaign.draw_until && timer(t.enterIn, campaign.draw_until),
      press(view, t.enter),
    );
  },
  choice_needed: (view) => (view.offer ? scenes.open(view) : after(view, view.t.choice_needed)),
  loading: (view) => before(view, view.t.loading, '', waiting(view.t.loading[0], 'busy')),
  asking: (view) => before(view, view.t.asking, '', waiting(view.t.asking[0], 'busy')),
  retrying: (view) => before(view, view.t.retrying, '', waiting(view.t.asking[0], 'busy')),
  offline: (view) => before(view, view.t.offline, '', waiting(view.t.offline[0])),
  paused: (view) =>
    before(view, hasPausedChoice(view) ? view.t.choice_paused : view.t.paused, '', waiting(view.t.paused[0])),
  waitlist: (view) => before(view, view.t.waitlist, '', press(view, view.t.join)),
  won(view) {
    const { t, answer: win } = view;
    if (view.campaign?.redeemable < (win.quantity ?? 1)) return spent(view, 'used_up');
    const isEarly = view.now < Date.parse(win.valid_from);
    const hint = !isEarly && !win.redemptions_stopped && note(t.showAtTill);
    return valid(view, usage(view, isEarly), again(view) || hint);
  },
  // A copy states facts, and makes no promise.
  saved(view) {
    const { t, answer: win, has } = view;
    if (view.campaign?.redeemable < (win.quantity ?? 1)) return spent(view, 'used_up');
    const line = [
      fill(t.saved[1], { time: timeWords(view, has.savedAt) }),
      win.redemptions_stopped && t.wasStopped,
      view.now < Date.parse(win.valid_from) && fill(t.begins, { time: timeWords(view, win.valid_from) }),
      win.valid_until && fill(t.ends, { time: endWords(view, win.valid_until) }),
    ];
    const toLogin = has.isSaved && signIn(view, view.next.canPress ? t.signInForMore : t.refresh, 'text');
    const action = has.isCopy ? toLogin : again(view);
    return valid(view, [t.saved[0], join(line, ' ')], action);
  },
  queued(view) {
    const { t, answer: win, offer } = view;
    const card = ticket(view, win, 'held queued', [
      big(t.turnIn, text('b', waitWords(view, win))),
      progress(view, win),
    ]);
    // A shop's own page does not know whether a deadline starts at the turn.
    const hint = !offer ? t.staysOpen : offer.rules.hold_seconds ? t.payAtTurn : t.mayLeave;
    return coupon(view, view.waitOf(win) === Infinity ? t.queue_held : t.queued, card, [note(hint), again(view)]);
  },
  held(view) {
    const { t, answer: win, links } = view;
    const dock = [again(view), link(links.pay, t.pay, 'main') || toShop(view)];
    const date =
      Date.parse(win.confirm_by) - view.now > HOUR && fill(t.upTo, { time: timeWords(view, win.confirm_by) });
    return coupon(view, t.held, ticket(view, win, 'held', [timer(t.payIn, win.confirm_by), note(date)]), dock);
  },
  redeemed: (view) => spent(view, 'redeemed', fill(view.t.usedAt, { time: timeWords(view, view.answer.redeemed_at) })),
  ended: (view) =>
    spent(
      view,
      'ended',
      view.answer.valid_until && fill(view.t.endedAt, { time: endWords(view, view.answer.valid_until) }),
    ),
  // A coupon that has expired in the queue has no code either.
  expired: (view) =>
    view.answer.code || view.offer?.rules.hold_seconds === 0
      ? scenes.ended(view)
      : spent(view, 'expired', join([view.t.expired[1], pauseNotice(view)], ' ')),
  cancelled: (view) => (view.answer.recall_reason ? recalled(view) : spent(view, 'cancelled')),
  entered(view) {
    const { t, answer: own } = view;
    const { seed_at: resultAt, until } = own.draw;
    if (Date.parse(resultAt) <= view.now)
      return after(view, t.draw_awaited, entry(view, wishOf(view, own)), toShop(view));
    return coupon(view, t.entered, ticket(view, own, 'held', timer(t.resultIn, resultAt)), [
      view.now < Date.parse(until) && leaving(view, t.withdraw, t.losesEntry),
      calendar(view, resultAt, ''),
    ]);
  },
  not_drawn: (view) => after(view, view.t.not_drawn, entry(view), [again(view), toShop(view)]),
  waitlisted(view) {
    const { t, answer: own } = view;
    const { label, place, leave, hasLost } = placeWords(view, own);
    const words = hasLost ? [t.not_drawn[0], t.keepsPlace] : t.waitlisted;
    const wish = !own.rank && wishOf(view, own);
    const body = [big(join([label, !hasLost && wish], ' · '), text('b', place)), entry(view, hasLost && wish)];
    return after(view, words, body, [leaving(view, leave), again(view, '') || toShop(view)]);
  },
  sold_out: soldOut,
  draw_pending: (view) => after(view, view.t.draw_pending, '', view.next.canPress && button(view.t.again, 'claim')),
  user_unknown: signedOut,
};

// The loser of a draw has not asked for a waitlist. A winner who waits for another coupon has an entry too.
function placeWords({ t }, own) {
  const hasLost = own.draw_entry && !own.rank;
  const place = fill(t.nth, { n: own.waitlist_position ?? own.position });
  return { hasLost, place, label: hasLost ? t.reserve : t.place, leave: hasLost ? t.giveUp : t.leave };
}

// A refusal of this choice or quantity. On its own page, the customer can change them.
function refusal(view) {
  const { t, state, pick, offer } = view;
  const isGone = state === 'partly_sold_out' && offer && (pick.quantity === 1 || !view.answer.limit?.remaining);
  const { canPress, isOffered } = view.next ?? {};
  // The limit of a group, such as a region, is full. No choice helps, only a coupon that comes back.
  if (isGone && !pick.options)
    return after(view, t.group_sold_out, '', [canPress && button(t.again, 'claim', 'text'), toShop(view)]);
  // A claim for a value that staff have ended gets the verdict `sold_out` too.
  const whyGone = hasClosedChoice(view) ? t.choice_closed : t.choice_sold_out;
  const words = isGone ? whyGone : t[state];
  if (canPress && pick.options && (isGone || state === 'choice_closed'))
    return after(view, words, pickers(view), toChoice(view) || button(t.chooseOther, 'startOver'));
  const canChange =
    /partly|invalid|limit|choice_closed/.test(state) && (pick.options || offer?.rules?.max_quantity > 1);
  const action = canPress && (canChange ? button(t.chooseOther, 'startOver') : isOffered && button(t.again, 'claim'));
  return after(view, words, state === 'limit_reached' && terms(view, ['limit']), [
    toShop(view, action && 'text'),
    action,
  ]);
}

const infoRow = (label, value, action, kind = 'own') =>
  tag('div', [tag('span', [text('small', label), text('b', value)]), action], `class="line ${kind}"`);

function usedLine(view) {
  const { t, used } = view;
  return used && infoRow(fill(t.oneUsed, { time: timeWords(view, used.redeemed_at) }), used.code, '', 'used');
}

// What concerns the whole scene. A press in flight and a saved coupon have their own words for a lost connection.
function warningOf(view, saysBusy) {
  const { t, next } = view;
  if (view.hasOtherAccount) return t.otherAccount;
  if (next?.isLoginBusy) return !saysBusy && (willRetryLogin(view) ? t.busyRetrying : t.busyLater);
  if (isPressing(view) || view.state === 'saved') return '';
  return view.isOutOfDate ? t.outOfDate : view.lacksChoices && !view.showsWin && t.noChoices;
}

// The coupons and the place that the scene does not show stay within reach.
function others(view) {
  const { t, has, links } = view;
  const row = (win) => {
    if (win.state === 'queued')
      return infoRow(join([t.mineQueued, picked(view, win.choice)], ' · '), waitWords(view, win));
    const isHeld = win.state === 'held';
    const show = text('button', t.show, `class="button quiet" data-do="show" value="${win.rank}"`);
    const value = isHeld ? fill(t.upTo, { time: timeWords(view, win.confirm_by) }) : win.code;
    const label = join([isHeld ? t.mineHeld : has.savedAt ? t.mineSaved : t.mine, picked(view, win.choice)], ' · ');
    return infoRow(label, value, (isHeld && link(links.pay, t.pay, 'quiet')) || show);
  };
  const place = has?.place && view.state !== 'waitlisted' && placeWords(view, has.place);
  return [view.others.map(row), place && infoRow(place.label, place.place, leaving(view, place.leave))];
}

// Returns the markup of a view, and what a screen reader says about it.
export function draw(given) {
  const { t, campaign } = given;
  const ofEntries = campaign?.draw === 'open' && { again: t.enter, more: t.enter };
  const view = { ...given, lang: t.locale, t: campaign?.draw ? { ...t, ...t.ofDraw, ...ofEntries } : t };
  const { words, body, dock, saysBusy } = (scenes[view.state] ?? refusal)(view);
  const back = view.isAside && button(view.t.back, 'back', 'text');
  // Above an offer, one row is seen at once. More of them would push the choices away.
  const rows = others(view).flat().filter(Boolean);
  const above = view.showsWin ? usedLine(view) : rows.splice(0, 1);
  const warning = warningOf(view, saysBusy);
  const actions = tag('div', [text('p', warning, 'class="warning"'), back, dock], 'class="dock"');
  const parts = [above, body, rows, listOf(view, 'conditions', 'ul'), actions];
  return { markup: tag('div', parts, 'class="scene"'), speech: join([warning, words], ' ') };
}

// Decoders need the same number of the screen's pixels for each module.
export function paintSymbols(root) {
  for (const canvas of root.querySelectorAll('canvas')) {
    const room = canvas.matches('.qr') ? 176 : canvas.parentElement.clientWidth - 8;
    const pixels = Math.floor((room * devicePixelRatio) / canvas.width);
    canvas.style.width = `${(pixels * canvas.width) / devicePixelRatio}px`;
    // This keeps the pixels out of the GPU's memory, which a phone clears in the background.
    const context = canvas.getContext('2d', { willReadFrequently: true });
    context.fillStyle = '#fff';
    context.fillRect(0, 0, canvas.width, canvas.height);
    context.fillStyle = '#000';
    context.fill(new Path2D(canvas.dataset.path));
  }
}
