// The verdicts of the till. Green means yes, black means no, and white means that there is nothing to accept.
import { serverNow } from './api.js';
import { nameOf, textOf } from './campaign-texts.js';
import { dayWords, endWords, hourWords } from './dates.js';
import { html, Icon } from './html.js';
import { placeOf } from './till-coupon.js';
import { isOwn } from './till-device.js';
import { benefitOf, choicesOf } from './till-offer.js';
import { canRedeem } from './ui.js';

const isToday = (time) => new Date(time).toDateString() === new Date(serverNow()).toDateString();
const when = (t, time) => time && `${isToday(time) ? t.today : dayWords(time)} ${hourWords(time)}`;
const until = (t, { valid_until: end }) => end && t.until(endWords(end));

export const Button = (action, label, kind = '') =>
  html`<button class="button ${kind}" data-do="${action}">${label}</button>`;
const Next = (t, kind = '') => Button('scan', t.next, kind);
const Undo = (t) => Button('undo', html`${Icon('undo')}${t.undo}`, 'text');

const terms = (t, { coupon, offer }) => [[t.quantity, t.units(coupon.quantity ?? 1)], ...choicesOf(offer.page, coupon)];
const about = (t, shown) => [[t.benefit, benefitOf(shown.offer)], ...terms(t, shown)];

const Offers = (offers) =>
  offers.map((offer) => {
    const [benefit, { id, title }] = [benefitOf(offer), offer.campaign];
    return html`
      <button class="recent" data-do="choose" value="${id}">
        <span><b>${benefit}</b>${title !== benefit && html`<small>${title}</small>`}</span>${Icon('next')}
      </button>`;
  });

// Title, lead and text come from the words, unless a verdict has its own.
const verdicts = {
  usable: (t, shown) => ({
    tone: 'yes',
    icon: 'check',
    lead: benefitOf(shown.offer),
    conditions: shown.offer.page.conditions?.map((text) => html`<li>${textOf(text)}</li>`),
    facts: [...terms(t, shown), [t.end, until(t, shown.coupon)]],
    actions: canRedeem()
      ? [Button('scan', t.leave, 'text'), Button('redeem', t.redeem)]
      : [html`<p>${t.readOnly}</p>`, Next(t)],
  }),
  inShop: (t, shown) => ({
    tone: 'unsure',
    icon: 'question',
    facts: [...about(t, shown), [t.end, until(t, shown.coupon)]],
  }),
  unreadable: (t, shown) => ({
    tone: 'unsure',
    icon: 'alert',
    facts: about(t, shown),
    actions: [Next(t, 'text'), Button('again', t.again)],
  }),
  redeemed: (t, shown) => ({
    tone: 'done',
    icon: 'check',
    lead: benefitOf(shown.offer),
    ...(shown.wasUnanswered && { text: t.stillOwed }),
    facts: [...terms(t, shown), [t.time, when(t, shown.coupon.redeemed_at)], [t.place, shown.coupon.redeemed_by]],
    actions: [Undo(t), Next(t)],
  }),
  undone: (t, shown) => ({
    tone: 'unsure',
    icon: 'undo',
    facts: [...about(t, shown), [t.end, until(t, shown.coupon)]],
    actions: [Button('again', t.showAgain, 'text'), Next(t)],
  }),
  used(t, shown, till) {
    const { redeemed_at: at, redeemed_by: by } = shown.coupon;
    const isHere = isOwn(shown.coupon);
    return {
      tone: 'no',
      icon: 'cross',
      lead: [when(t, at), by ?? t.usedInShop].filter(Boolean).join('\n'),
      ...(by === placeOf(till) && { text: t.usedByNamesake }),
      ...(isHere && { text: t.usedHere }),
      facts: about(t, shown),
      actions: [isHere && isToday(at) && canRedeem() && Undo(t), Next(t)],
    };
  },
  expired: (t, shown) => ({ tone: 'no', icon: 'clock', lead: until(t, shown.coupon), facts: about(t, shown) }),
  cancelled: (t, shown) => ({
    tone: 'no',
    icon: 'minus',
    lead: when(t, shown.coupon.cancelled_at),
    facts: about(t, shown),
  }),
  recalled: (t, shown) => ({
    tone: 'no',
    icon: 'minus',
    text: t.recalledFor(shown.coupon.recall_reason),
    facts: about(t, shown),
  }),
  stopped: (t, shown) => ({ tone: 'no', icon: 'paused', facts: [...about(t, shown), [t.end, until(t, shown.coupon)]] }),
  early: (t, shown) => ({
    tone: 'no',
    icon: 'calendar',
    lead: t.from(when(t, shown.coupon.valid_from)),
    facts: [...about(t, shown), [t.end, until(t, shown.coupon)]],
  }),
  elsewhere: (t, shown, till) => ({
    tone: 'no',
    icon: 'place',
    lead: t.onlyAt(nameOf(shown.offer.page, shown.store)),
    text: t.notHere(till.store),
    facts: about(t, shown),
  }),
  limit: (t, shown) => ({ tone: 'no', icon: 'sold_out', facts: about(t, shown) }),
  unknown: (t, { code }) => ({
    tone: 'unsure',
    icon: 'question',
    lead: code,
    actions: [Next(t, 'text'), Button('retype', t.retype)],
  }),
  ambiguous: (t, { code, offers }) => ({
    tone: 'unsure',
    icon: 'question',
    lead: code,
    more: Offers(offers),
    actions: Next(t, 'text'),
  }),
  offline: (t) => ({ tone: 'unsure', icon: 'alert', facts: [], actions: [Next(t, 'text'), Button('again', t.again)] }),
  maybeRedeemed: (t, shown) => ({
    tone: 'unsure',
    icon: 'alert',
    facts: about(t, shown),
    actions: [Next(t, 'text'), Button('redeem', t.again)],
  }),
  maybeUndone: (t, shown) => ({
    tone: 'unsure',
    icon: 'alert',
    facts: about(t, shown),
    actions: [Next(t, 'text'), Button('undo', t.again)],
  }),
  waiting: () => ({ tone: 'unsure', icon: 'clock', actions: [] }),
};

const Facts = (facts) => html`
  <dl class="facts">
    ${facts.map(([name, value]) => value && html`<div><dt>${name}</dt><dd>${value}</dd></div>`)}
  </dl>`;

export function Verdict(t, shown, till) {
  const { screen, coupon, code, refused } = shown;
  const own = verdicts[screen](t, shown, till);
  const { tone, icon, title, lead, text, facts, more, actions = Next(t) } = { ...t.verdicts[screen], ...own };
  const body = html`
    <span class="sign">${Icon(icon)}</span>
    <h1 tabindex="-1">${title}</h1>
    <p class="lead">${lead && html`<b>${lead}</b>`} ${text}</p>
    ${['yes', 'done'].includes(tone) && coupon.quantity > 1 && html`<p class="units">${t.quantity} <b>${t.units(coupon.quantity)}</b></p>`}
    ${refused && html`<p class="refused">${Icon('alert')}${refused === '/redeem' ? t.notRedeemed : t.notUndone}</p>`}
    ${more}
    ${facts && Facts([...facts, [t.code, coupon?.code ?? code]])}
    ${own.conditions && html`<div class="conditions"><h2>${t.conditions}</h2><ul>${own.conditions}</ul></div>`}`;
  return { tone, body, actions };
}
