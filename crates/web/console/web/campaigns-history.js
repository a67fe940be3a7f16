// The history of an event: who did what, to which coupon, and why.
/** @import { Campaign, Schemas } from './api-types.js' */
import { nameOf, textOf } from './campaign-texts.js';
import { historyWords } from './campaigns-history-words.js';
import { isErased, reasonWords, userWords } from './coupon-cancel.js';
import { grantWords } from './coupon-grant-words.js';
import { timeWords } from './dates.js';
import { count, html } from './html.js';
import { paceText, paceWords } from './pace-words.js';
import { clockTime, day } from './times.js';

/** @typedef {Schemas['CampaignChange']} Change */
/** @typedef {{ campaign: Campaign, page: Schemas['EventPage'], changes: Change[] }} Data */

// The server records the steps of a restore under this name, which is no API key.
const RESTORE_ACTOR = 'take-over';
const AUTOMATIC = ['open', 'end', 'sold_out', 'draw'];
const TIMES = ['opens_at', 'closes_at', 'valid_from', 'valid_until'];

/** @param {Schemas['Difference']} difference */
function differenceWords({ field, from, to }) {
  const name = historyWords().settings[field];
  /** @param {(value: any) => string} show */
  const step = (show) =>
    `${name}: ${(from === null ? [to] : [from, to]).map((value) => (value === null ? '–' : show(value))).join(' → ')}`;
  if (field === 'pace_per_minute') return `${paceWords().title}: ${paceText(from)} → ${paceText(to)}`;
  if (field === 'reopens_at') return typeof to === 'string' && `${name}: ${timeWords(to)}`;
  if (field === 'benefit' || field === 'title') return step((text) => textOf(text));
  if (TIMES.includes(field)) return step((time) => (Date.parse(time) > 0 ? timeWords(time) : '–'));
  return name && typeof to === 'number' ? step(count) : name;
}

/** @param {Change} entry @param {Data['page']} page */
function whatWords({ change, units, imported, removed, per = {}, changes: fields = [], coupons = [], outcome }, page) {
  const t = historyWords();
  if (fields.some(({ field, to }) => field === 'draft' && !to)) return t.changes.publish;
  if (fields.some(({ field }) => field === 'for_test')) return t.changes.test_link;
  const amount = units ?? imported ?? removed;
  const settings = ['change', 'page', 'pause'].includes(change) ? fields.map(differenceWords) : [];
  const unnamed = change !== 'pause' && settings.filter((text) => !text).length;
  const parts = [
    t.changes[coupons.length > 1 ? 'replace' : change] ?? change,
    ...settings,
    unnamed && t.others(count(unnamed)),
    ...Object.entries(per).map(([name, value]) => (name === 'round' ? t.round(value) : nameOf(page, value))),
    amount !== undefined && count(amount),
    outcome === 'unknown' && t.unknown,
  ];
  return parts.filter(Boolean).join(' · ');
}

/** @param {Change} entry */
function whyWords({ cancel_reason: ofCancel, changes: fields = [] }) {
  const [ofGrant, ofRecall] = ['grant_reason', 'recall_reason'].map(
    (name) => fields.find(({ field }) => field === name)?.to,
  );
  const reason = ofCancel ? reasonWords(ofCancel) : ofGrant ? grantWords().reasons[String(ofGrant)] : ofRecall;
  return reason && historyWords().reason(reason);
}

/** @param {Change} entry */
function whoWords({ change, api_key: key }) {
  const t = historyWords();
  if (key) return key === RESTORE_ACTOR ? t.byRestore : t.key(key);
  return AUTOMATIC.includes(change) ? t.byItself : t.withoutKey;
}

/** @param {string} campaign @param {Schemas['ChangedCoupon']} coupon */
function Coupon(campaign, { rank, user }) {
  const text = historyWords().coupon(count(rank), userWords(user));
  const query = new URLSearchParams({ find: user, campaign, rank: String(rank) });
  return isErased(user) ? text : html`<a href="person#${query}">${text}</a>`;
}

/** @param {Data} data */
export function History({ campaign, changes, page }) {
  /** @param {Change} entry */
  const Line = (entry) => {
    const coupons = entry.coupons?.map((coupon, i) => html`${i ? ' → ' : ' · '}${Coupon(campaign.id, coupon)}`);
    const why = whyWords(entry);
    return html`
      <li>
        <time datetime="${entry.at}">${day(entry.at)} ${clockTime(entry.at, 0)}</time>
        <b>${whatWords(entry, page)}${coupons}${why && html`<small>${why}</small>`}</b><span>${whoWords(entry)}</span>
      </li>`;
  };
  return html`<ul class="log">${changes.toReversed().map(Line)}</ul>`;
}
