// One person in all events: what became of a press, the answer to send, and what support can do.
import { copy, find, say } from './actions.js';
import { api, campaignPath, optional, params, Problem } from './api.js';
import { askToCancel, isErased, paidWords, reasonWords, userWords } from './coupon-cancel.js';
import { askToGrant } from './coupon-grant.js';
import { grantWords } from './coupon-grant-words.js';
import { timeWords } from './dates.js';
import { flag, html, Icon, Select } from './html.js';
import { answerOf } from './person-answers.js';
import { askToErase, Erasure, ERASURE_MS, refreshErasure } from './person-erase.js';
import { History } from './person-history.js';
import { hasTrace, judge, newsOf, refusalOf, restoredAt, supportVerdict, withPauses } from './person-judge.js';
import { Link, linkActions } from './person-link.js';
import { words } from './person-words.js';
import { roundNames } from './round-names.js';
import { benefitOf, choicesOf, couponVerdict, offerOf, shopOrderOf } from './till-offer.js';
import { canCancel, canGrant, canOperate, me, mount } from './ui.js';

const LANGUAGES = { ko: '한국어', en: 'English' };
const VOID = ['cancelled', 'expired', 'lapsed', 'ended'];

const query = (fields) => new URLSearchParams(Object.entries(fields).filter(([, value]) => value));
const couponIn = (campaign, code) => optional(`coupons/${encodeURIComponent(code)}?${query({ campaign })}`);

// Adds its event and page to each coupon, and puts the newest first.
async function withOffers(coupons) {
  const ids = [...new Set(coupons.map(({ campaign }) => campaign))];
  const offers = await Promise.all(ids.map(offerOf));
  return coupons
    .map((coupon) => ({ ...coupon, offer: offers[ids.indexOf(coupon.campaign)] }))
    .sort((a, b) => Date.parse(b.claim.timestamp) - Date.parse(a.claim.timestamp));
}

// The beginning of a user id, as the server shows it to a till.
const mask = (user) => `${[...user].slice(0, 2).join('')}•••`;

// Several events can have the same code of a partner. `people` refuses such a code, also with `campaign`.
async function notFound(text, problem, chosen) {
  if (!(problem instanceof Problem) || ![404, 409, 422, 429].includes(problem.status)) throw problem;
  const coupons = (await Promise.all((problem.more.campaigns ?? []).map((id) => couponIn(id, text))))
    .filter(Boolean)
    .map((coupon) => (me.reads_users ? coupon : { ...coupon, user: mask(coupon.user) }));
  const user = coupons.find(({ campaign }) => campaign === chosen)?.user;
  if (user) return { user, found_by: 'code', campaign: { id: chosen }, campaigns: [], claims: [], orders: [] };
  return { problem, coupons: await withOffers(coupons) };
}

async function recordsOf({ campaign, user }) {
  if (!me.reads_users) return {};
  const [record, opening, all, takeOver, history, live] = await Promise.all([
    optional(`${campaignPath(campaign.id)}/presses?${query({ user })}`),
    optional(`${campaignPath(campaign.id)}/opening`),
    api(`users/${encodeURIComponent(user)}/coupons`),
    optional('take-over'),
    optional(`${campaignPath(campaign.id)}/changes`),
    campaign.rounds ? optional(`${campaignPath(campaign.id)}/live`) : undefined,
  ]);
  const restore = takeOver?.restored_at ? takeOver : undefined;
  const hadPace = history?.changes.some(({ changes = [] }) => changes.some(({ field }) => field === 'pace_per_minute'));
  return {
    record: record && { ...record, presses: withPauses(record.presses, history?.changes ?? []) },
    opening,
    restore,
    hadPace,
    latestRound: live?.latest_round,
    endings: history?.changes.filter(({ change }) => change === 'close_part'),
    changes: restore && history?.changes,
    coupons: await withOffers(all.coupons),
  };
}

// The draws that the person's wins took part in, by round.
async function drawsOf({ campaign, claims, asked }) {
  const entered = [...claims, asked].filter((claim) => claim?.draw_entry);
  const rounds = [...new Set(entered.map(({ round }) => round ?? 0))];
  const drawOf = async (round) => (round ? await api(`${campaignPath(campaign.id)}?round=${round}`) : campaign).draw;
  return Object.fromEntries(await Promise.all(rounds.map(async (round) => [round, await drawOf(round)])));
}

// The coupon that the code or the address names. `claims` has only the latest ones of its user.
async function askedCoupon({ text, found_by: foundBy, campaign: { id }, claims, coupons = [] }, rank) {
  const ofCode = foundBy === 'code' ? await couponIn(id, text) : undefined;
  const isAsked = (coupon) => coupon.campaign === id && coupon.rank === (ofCode?.rank ?? rank);
  const listed = coupons.find(isAsked);
  // The list of a user's coupons does not say what staff can do with them.
  return claims.find(isAsked) ?? ofCode ?? (listed?.code && (await couponIn(id, listed.code))) ?? listed;
}

// The page, once it is drawn.
let shownPage;

async function load(asked, shown) {
  const text = asked.get('find')?.trim();
  if (!text) return {};
  // Nobody may act on the previous customer while the answer is on its way.
  if (shownPage?.data && !shown) {
    shownPage.data = { text, isSearching: true };
    shownPage.draw(true);
  }
  const chosen = asked.get('campaign');
  const found = api(`people?${query({ find: text, campaign: chosen })}`);
  /** @type {any} */
  const data = { text, ...(await found.catch((problem) => notFound(text, problem, chosen))) };
  if (!data.campaign) return data;
  // The campaign of the offer also has the conditions, which only staff see.
  Object.assign(data, ...(await Promise.all([recordsOf(data), offerOf(data.campaign.id)])));
  if (!chosen && !hasTrace(data)) return { ...data, isNowhere: true };
  data.asked = await askedCoupon(data, Number(asked.get('rank')));
  data.draws = await drawsOf(data);
  return { ...data, ...judge(data), language: shown?.language };
}

function refresh(data, isDue, page) {
  if (data.erasure) return refreshErasure(data, page);
  // The server limits the lookups of unknown codes, so only a return of the tab repeats one.
  return data.problem && !isDue('unknown', Infinity) ? undefined : load(params(), data);
}

const titleOf = ({ id, title }) => title || id;
const isSame = (coupon, other) => coupon.campaign === other?.campaign && coupon.rank === other?.rank;

// The other coupons that the customer can use, now or later.
const validOthers = ({ coupons = [], coupon: shown }) =>
  coupons.filter((coupon) => !isSame(coupon, shown) && ['won', 'early'].includes(couponVerdict(coupon)));

// The valid coupons of this event, if the one that is shown is void.
const remainingOf = (data) =>
  VOID.includes(data.verdict) ? validOthers(data).filter(({ campaign }) => campaign === data.campaign.id) : [];

// The codes that the reply names. Whoever sends only a code may not own them.
const usableOf = (data) =>
  validOthers(data)
    .filter((coupon) => data.found_by !== 'code' && coupon.code)
    .filter((coupon) => supportVerdict(coupon.offer.campaign, coupon) === 'won')
    .map(({ code, offer }) => (offer.campaign.id === data.campaign.id ? code : `${code} (${titleOf(offer.campaign)})`));

function Answer(t, data) {
  const first = data.language ?? (data.page?.language === 'en' ? 'en' : 'ko');
  const Tab = ([lang, name]) => html`
    <button data-do="language" value="${lang}" lang="${lang}" aria-pressed="${String(lang === first)}">${name}</button>`;
  const answer = {
    ...data,
    usable: usableOf(data),
    remaining: remainingOf(data).length,
    news: newsOf(data),
    refusal: refusalOf(data),
    mayBeLost: !data.coupon && restoredAt(data),
  };
  const Text = (lang) =>
    html`<p lang="${lang}" ${flag('hidden', lang !== first)}>${answerOf(lang, titleOf(data.campaign), answer)}</p>`;
  const Receipt = html`
    <button class="button quiet" data-do="receipt">${Icon('copy')}<span>${t.copyReceipt}</span></button>`;
  return html`
    <section class="answer">
      <h2>${t.answer}</h2>
      <div class="tabs" role="group" aria-label="${t.languages}">${Object.entries(LANGUAGES).map(Tab)}</div>
      <div class="texts">${Object.keys(LANGUAGES).map(Text)}</div>
      <div class="row">
        <button class="button" data-do="answer">${Icon('copy')}<span>${t.copyAnswer}</span></button>
        ${me.reads_users && data.coupon?.receipt && Receipt}
      </div>
    </section>`;
}

const termsOf = (t, { campaign, page }, coupon) =>
  [
    coupon.round && roundNames(campaign)(coupon.round),
    ...choicesOf(page, coupon).map(([, value]) => value),
    coupon.quantity > 1 && t.units(coupon.quantity),
    coupon.code,
  ]
    .filter(Boolean)
    .join(' · ');

function Coupon(t, data) {
  const { coupon } = data;
  const mayCancel = coupon.can_cancel && coupon.code && canCancel();
  const mayReplace = coupon.can_replace && canGrant() && !isErased(data.user);
  const successor = coupon.replaced_by_user;
  return html`
    <div class="coupon">
      <p><b>${benefitOf(data)}</b><span>${termsOf(t, data, coupon)}</span></p>
      ${coupon.confirming_order && html`<p>${paidWords(coupon.confirming_order)}</p>`}
      ${shopOrderOf(coupon) && html`<p>${t.steps.order(coupon.order)}</p>`}
      ${coupon.cancel_reason && !coupon.recall_reason && html`<p>${t.reason(reasonWords(coupon.cancel_reason))}</p>`}
      ${successor && html`<a class="button quiet" href="#${query({ find: successor, campaign: data.campaign.id })}">${grantWords().successor(successor)}</a>`}
      ${mayCancel && html`<button class="button quiet final" data-do="cancel">${t.cancel}</button>`}
      ${mayReplace && html`<button class="button quiet" data-do="replace">${grantWords().replace.yes}</button>`}
    </div>`;
}

const Row = ({ to, name, detail = '', state = '', isShown = false }) => html`
  <li>
    <a href="#${query(to)}" ${flag('aria-current="true"', isShown)}>
      <p><b>${name}</b> <span>${detail}</span></p>${state && html`<span class="tag">${state}</span>`}${Icon('next')}
    </a>
  </li>`;

const Rows = (title, rows) =>
  rows.length > 0 &&
  html`<section aria-label="${title}"><h2>${title}</h2><ul class="rows">${rows.map(Row)}</ul></section>`;

const couponRows = (t, { coupons = [], coupon: shown, problem, text }) =>
  coupons.map(({ offer, ...coupon }) => ({
    to: { find: me.reads_users ? coupon.user : text, campaign: coupon.campaign, rank: coupon.rank },
    name: benefitOf(offer),
    detail: [
      problem && userWords(coupon.user),
      offer.page.benefit && titleOf(offer.campaign),
      termsOf(t, offer, coupon),
    ]
      .filter(Boolean)
      .join(' · '),
    state: t.states[supportVerdict(offer.campaign, coupon)],
    isShown: isSame(coupon, shown),
  }));

const eventRows = ({ user, campaign, campaigns }) =>
  campaigns
    .filter((place) => place.has_place || place.has_pressed)
    .map((place) => ({
      to: { find: user, campaign: place.id },
      name: titleOf(place),
      isShown: place.id === campaign.id,
    }));

const Erase = (t) => html`
  <section class="erase">
    <div><h2>${t.privacy}</h2><p class="soft">${t.privacyLead}</p></div>
    <button class="button quiet final" data-do="erase">${t.erase}</button>
  </section>`;

function Grant({ campaign }) {
  if (campaign.draft || campaign.recall) return '';
  const t = grantWords();
  return html`
    <section class="erase">
      <div><h2>${t.grant.yes}</h2><p class="soft">${t.lead}</p></div>
      <button class="button quiet" data-do="grant">${t.grant.yes}</button>
    </section>`;
}

const toUser = (user) => ({ to: { find: user }, name: user });
const Similar = (t, { similar = [], user_of_order: buyer }) => [
  Rows(t.sameOrder, buyer ? [toUser(buyer)] : []),
  Rows(t.similar, similar.map(toUser)),
];
const Restore = (t, restore) => html`<p class="hint">${Icon('alert')}${t.restore(restore)}</p>`;

function Result(t, data) {
  const { user, campaign, coupon, restore } = data;
  const isRestored = restoredAt(data) || Date.parse(data.started_at) < Date.parse(restore?.restored_at);
  const facts = { ...data.facts, event: titleOf(campaign) };
  const [title, why] = t.verdicts[data.verdict].map((text) => (typeof text === 'function' ? text(facts) : text));
  const remaining = remainingOf(data);
  const { soldOutAt } = newsOf(data);
  const isSilent = ['never', 'not_accepted', 'none'].includes(data.verdict);
  return html`
    <div class="verdict">
      <p class="soft">${userWords(user)} · ${facts.event}</p>
      <h1 tabindex="-1">${title}${remaining.length > 0 && `. ${t.stillValid(remaining.length)}`}</h1>
      <p>${why} ${isSilent && soldOutAt && t.noButton(soldOutAt)}</p>
      ${isRestored && Restore(t, restore)}
      ${isSilent && html`<p class="hint">${t.silentHint}</p>`}
      ${coupon && Coupon(t, data)}
    </div>
    <div class="split">
      <div class="reply">${Answer(t, data)}${!isErased(user) && Link(data, canOperate())}</div>
      <section>${History(t, data)}</section>
    </div>
    ${Rows(t.coupons, couponRows(t, data))}
    ${Rows(data.presses_searched ? t.events : t.knownEvents, eventRows(data))}
    ${Similar(t, data)}
    ${!isErased(user) && [canGrant() && Grant(data), canOperate() && Erase(t)]}`;
}

function Nowhere(t, data) {
  const [title, why] = t.nowhere(data.text);
  const hints = [
    !data.presses_searched && t.notSearched,
    data.has_intake && t.unreadRequests,
    ...(me.links_only ? [t.linksHint] : t.nowhereHints),
  ].filter(Boolean);
  return html`
    <div class="verdict">
      <h1 tabindex="-1">${title}</h1>
      <p>${why}</p>
      ${data.restore && Restore(t, data.restore)}
      ${hints.map((hint) => html`<p class="hint">${hint}</p>`)}
    </div>
    ${Similar(t, data)}
    ${canOperate() && Erase(t)}`;
}

function Nothing(t, data) {
  const { text, problem } = data;
  const named = { ambiguous_code: t.ambiguous, unknown_campaign: t.noSuchEvent, invalid_request: t.invalid };
  const [title, why] = !text ? t.start : !problem ? t.noEvents : (named[problem.name] ?? t.unknown(text));
  return html`
    <div class="verdict"><h1 tabindex="-1">${title}</h1><p>${why}</p></div>
    ${Rows(t.sameCode, couponRows(t, data))}`;
}

// The list of the server ends with the latest events, in which the person has done nothing.
function Events(t, { campaign, campaigns = [], isNowhere }) {
  const all = campaigns.some(({ id }) => id === campaign.id) ? campaigns : [campaign, ...campaigns];
  const isTwice = (place) => all.some((other) => other.id !== place.id && titleOf(other) === titleOf(place));
  const opening = ({ id, opens_at: at }) => (Date.parse(at) > 0 ? timeWords(at) : id);
  const options = all.map((place) => [place.id, titleOf(place) + (isTwice(place) ? ` (${opening(place)})` : '')]);
  if (isNowhere) options.unshift(['', t.choose]);
  const chosen = isNowhere ? '' : campaign.id;
  return options.length > 1 && html`<p class="within">${Select('campaign', t.campaign, options, chosen)}</p>`;
}

function Outcome(t, data) {
  if (data.isSearching) return html`<div class="verdict"><h1 tabindex="-1">${t.searching}</h1></div>`;
  if (data.erasure) return Erasure(data);
  if (data.isNowhere) return Nowhere(t, data);
  return data.campaign ? Result(t, data) : Nothing(t, data);
}

const view = (t, data) => html`
  <main id="main" class="page">
    <form class="search" role="search">
      <label for="query">${me.reads_users ? t[me.links_only ? 'labelLinks' : 'label'] : t.labelCode}</label>
      <div>
        ${Icon('search')}
        <input id="query" name="query" type="search" value="${isErased(data.text ?? '') ? '' : data.text}"
          autocomplete="off" autocapitalize="off" spellcheck="false" enterkeyhint="search" required>
        <button class="button">${t.find}</button>
      </div>
      ${data.campaign && Events(t, data)}
    </form>
    ${Outcome(t, data)}
  </main>`;

function go(page, to) {
  const hash = `#${query(to)}`;
  // The same question again asks the server again.
  if (hash === location.hash) page.load(true);
  else location.hash = hash;
}

async function grant(page, replaced) {
  const coupon = await askToGrant(page.data.campaign.id, page.data.user, replaced);
  if (coupon) go(page, { find: coupon.user, campaign: coupon.campaign, rank: coupon.rank });
}

mount({
  words,
  load,
  refresh,
  pause: ({ erasure }) => (erasure?.state === 'running' ? ERASURE_MS : undefined),
  view,
  run(app, t, data, page) {
    shownPage = page;
    if (!data.text && !data.erasure) find('#query').focus();
    if (!data.isSearching) say(find('h1').textContent);
  },
  on: {
    submit(event, t, page) {
      event.preventDefault();
      go(page, { find: find('#query').value.trim() });
    },
    change: ({ target }, t, page) =>
      target.id === 'campaign' && go(page, { find: page.data.user, campaign: target.value }),
  },
  actions: {
    language({ value }, t, page) {
      page.data.language = value;
      page.update();
    },
    answer: (button) => copy(button, find('.texts p:not([hidden])').textContent),
    receipt: (button, t, { data }) => copy(button, data.coupon.receipt),
    async cancel(button, t, page) {
      const { user, text, coupon } = page.data;
      const { campaign, code, rank, confirming_order: order } = coupon;
      const benefit = benefitOf(page.data);
      const isPartners = coupon.offer?.campaign.imported_codes ?? page.data.campaign?.imported_codes;
      if (await askToCancel({ id: campaign, user, code, order, benefit, isPartners }, () => page.load()))
        go(page, { find: text, campaign, rank });
      else if (document.activeElement === document.body) find('h1').focus();
    },
    grant: (button, t, page) => grant(page),
    replace: (button, t, page) => grant(page, page.data.coupon),
    ...linkActions,
    erase: askToErase,
  },
});
