// The customer's page beside the editor, drawn by the scenes of the real page.
import { api, serverNow } from './api.js';
import { textOf } from './campaign-texts.js';
import { html } from './html.js';
import { isPeriod, maxReader } from './rules-limits.js';
import { shownSchedule } from './rules-rounds.js';

// The server sends these from the folder above the console.
const fileOf = (name) => new URL(`../${name}`, import.meta.url).href;
const [{ draw, countdown, inOrder, paintSymbols }, { default: words }] = await Promise.all(
  ['dibs-scenes.js', 'dibs-words.js'].map((name) => import(fileOf(name))),
);

const CODE = '7K2M-Q9XD-4HPA';
let symbols;

export function previewStates({ draw_seconds: drawSeconds, hold_seconds: holdSeconds, hold_until: holdUntil }) {
  const [entered, lost] = drawSeconds ? [['entered'], 'not_drawn'] : [[], 'sold_out'];
  return ['scheduled', 'open', ...entered, ...(holdSeconds || holdUntil ? ['held'] : []), 'won', 'redeemed', lost];
}

// The attribute `offer`, as the server makes it from a stored campaign.
function offerOf(campaign, offer, language) {
  const text = (value) => textOf(value, language) || undefined;
  const limits = campaign.limits ?? [];
  const namesUser = limits.some(({ per }) => per.includes('user'));
  return {
    title: text(offer.title) ?? campaign.title ?? '',
    benefit: text(offer.benefit),
    shop: text(offer.shop),
    picture: offer.picture && fileOf(`dibs-picture-${offer.picture}`),
    conditions: offer.conditions?.map(text),
    steps: offer.steps?.map(text),
    names: Object.fromEntries(Object.entries(offer.names ?? {}).map(([key, name]) => [key, text(name)])),
    rules: {
      ...campaign,
      ...shownSchedule(campaign),
      has_rounds: Boolean(campaign.rounds),
      per_user_limit: campaign.per_user_limit ?? (namesUser ? 0 : (campaign.max_quantity ?? 1)),
      limits: limits
        .filter(({ max }) => typeof max === 'number')
        .map((limit) => ({ ...limit, counts_wins: limit.counts === 'wins' })),
    },
  };
}

// The choices, before anybody has pressed.
function optionsOf(campaign) {
  const { choices = {}, limits = [], choice_times: times = {} } = campaign;
  const names = Object.keys(choices).filter((name) => Array.isArray(choices[name]));
  const order = inOrder(names.sort(), choices);
  const leftOf = (name) => {
    const isOfChoice = ({ per }) => per.includes(name) && per.every((key) => key === name || isPeriod(key, campaign));
    const maxOf = maxReader(limits.find(isOfChoice) ?? { per: [], max: Infinity }, campaign);
    return choices[name].map((value) => maxOf({ [name]: value }));
  };
  const openingsOf = (name) =>
    Object.fromEntries(Object.entries(times[name] ?? {}).map(([value, own]) => [value, own.opens_at]));
  const byName = (read) => Object.fromEntries(order.map((name) => [name, read(name)]));
  return order.length ? { order, choices, remaining: byName(leftOf), opens_at: byName(openingsOf) } : undefined;
}

// `win` has the times of the server's plan. It is absent while the definition is incomplete, or has ended.
function viewOf({ id, campaign, offer, win, state }) {
  const language = offer.language ?? document.documentElement.lang;
  const opensAt = Date.parse(win?.claimed_at) || serverNow();
  const wonAt = Date.parse(win?.won_at) || opensAt;
  const now =
    { scheduled: Math.min(serverNow(), opensAt - 3_600_000), open: opensAt, entered: opensAt }[state] ?? wonAt;
  const options = optionsOf(campaign);
  const choice = win?.choice ?? {};
  const drawEnd = win?.draw_until;
  const answer = {
    rank: 1,
    code: CODE,
    choice,
    redeemed_at: new Date(now).toISOString(),
    draw: { seed_at: win?.won_at, until: drawEnd },
    confirm_by: win?.confirm_by,
    valid_from: win?.valid_from,
    valid_until: win?.valid_until,
  };
  // The losers of a draw wait for coupons that come back.
  const loser = state === 'not_drawn' && {
    state: 'waitlisted',
    answer: { choice, position: 3, draw_entry: `${id}#17` },
  };
  return {
    t: words[language],
    id,
    state: state === 'sold_out' && campaign.waitlist ? 'waitlist' : state,
    now,
    answer,
    ...loser,
    symbols,
    others: [],
    nextRoundAt: win?.next_round_at,
    offer: offerOf(campaign, offer, language),
    campaign: {
      opens_at: new Date(opensAt).toISOString(),
      draw: drawEnd && 'open',
      draw_until: drawEnd,
      remaining: campaign.rounds ? undefined : campaign.stock,
    },
    links: { pay: offer.pay, shop: offer.link },
    pick: { options, choice: {}, quantity: 1 },
  };
}

function attach(place) {
  place.attachShadow({ mode: 'open' }).innerHTML = html`
    <link rel="stylesheet" href="${fileOf('dibs-page.css')}">
    <link rel="stylesheet" href="${fileOf('dibs-button.css')}">
    <link rel="stylesheet" id="color">
    <div class="page" inert></div>`;
  new ResizeObserver(() => {
    place.shadowRoot
      .querySelector('.page')
      .style.setProperty('--dibs-height', `calc(${place.clientHeight}px - 3.25rem)`);
  }).observe(place);
  return place.shadowRoot;
}

// `campaign` is a definition, and `offer` its page.
export async function showPreview(place, event) {
  const root = place.shadowRoot ?? attach(place);
  symbols ??= await api('symbols', { method: 'POST', body: { text: CODE } }).catch(() => undefined);
  const view = viewOf(event),
    { color = '#007a4b', logo } = event.offer;
  const style = fileOf(`dibs-color-${color.slice(1)}.css`);
  if (root.getElementById('color').href !== style) root.getElementById('color').href = style;
  const page = root.querySelector('.page');
  const Logo = logo && html`<img src="${fileOf(`dibs-picture-${logo}`)}" alt="">`;
  if (page.dataset.state !== event.state) place.parentElement.scrollTop = 0;
  page.dataset.state = event.state;
  page.lang = view.t.locale;
  page.classList.toggle('dark', Boolean(event.dark));
  page.innerHTML =
    html`<header><span>${Logo}${view.offer.shop}</span><a>${view.t.other}</a></header>` + draw(view).markup;
  const time = root.getElementById('time');
  if (time) time.innerHTML = countdown(view.t, time.dataset.until - view.now);
  paintSymbols(root);
}
