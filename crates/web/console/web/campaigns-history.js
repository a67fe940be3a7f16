// The history of an event: who did what, to which coupon, and why.
/** @import { Campaign, Schemas } from './api-types.js' */
import { describePage, describeSettings, withValues } from './campaign-changes.js';
import { historyWords } from './campaigns-history-words.js';
import { isErased, reasonWords, userWords } from './coupon-cancel.js';
import { grantWords } from './coupon-grant-words.js';
import { acceptedRisk } from './finding-words.js';
import { count, html } from './html.js';
import { partName } from './round-names.js';
import { clockTime, day } from './times.js';

/** @typedef {Schemas['CampaignChange']} Change */
/** @typedef {{ campaign: Campaign, page: Schemas['EventPage'] } & Schemas['CampaignChanges']} Data */

// The server records the steps of a restore under this name, which is no API key.
const RESTORE_ACTOR = 'take-over';
const AUTOMATIC = ['open', 'end', 'sold_out', 'draw'];

// After these writes, the console saves the page in a second request.
const WRITES_WITH_PAGE = ['create', 'change', 'restock', 'reduce', 'close_part'];
// The longest time between the two requests of one save.
const SAVE_MS = 5000;

/** A write, and the fields of the page that were saved with it. @typedef {{ entry: Change, ofPage: Schemas['Difference'][] }} Save */

/** @param {Change} change */
const movesLimit = ({ change, per = {} }) =>
  ['restock', 'reduce', 'change'].includes(change) && Object.keys(per).length > 0;

/** Whether a write of the page is the second request of a save. @param {Change} write @param {Save} save */
const completes = (write, { entry, ofPage }) =>
  WRITES_WITH_PAGE.includes(entry.change) &&
  ofPage.length === 0 &&
  write.outcome !== 'unknown' &&
  write.api_key === entry.api_key &&
  Date.parse(write.at) - Date.parse(entry.at) < SAVE_MS;

/** @param {Change[]} changes */
function savesOf(changes) {
  /** @type {Save[]} */
  const saves = [];
  for (const entry of changes) {
    const ofPage = entry.change === 'page' ? (entry.changes ?? []) : [];
    const previous = saves.findLast((save) => !AUTOMATIC.includes(save.entry.change));
    if (entry.change === 'page' && previous && completes(entry, previous)) previous.ofPage = ofPage;
    else saves.push({ entry, ofPage });
  }
  return saves;
}

/** @param {Schemas['Difference']} change */
const isPreview = ({ field }) => field === 'description' || field === 'generated_description';

/** The console generates the link preview only because something else has changed. Up to 0.9.0, it wrote that
 * into `description`, in both languages. @param {Save} save */
function typedPreview({ entry, ofPage }) {
  const isAlone = entry.change === 'page' && ofPage.length === 1;
  const isTyped = (/** @type {Schemas['Difference']} */ { field, to }) =>
    field === 'description' && !(to instanceof Object);
  return ofPage.filter((change) => isPreview(change) && (isAlone || isTyped(change)));
}

/** A coupon that is cancelled and won again does not move the sell-out. @param {Schemas['CampaignChanges']} history */
function withFirstSellOut({ changes, first_sold_out_at: first }) {
  const others = changes.filter(({ change }) => change !== 'sold_out');
  const moved = first ? [...others, { change: 'sold_out', at: first }] : others;
  return moved.sort((a, b) => Date.parse(a.at) - Date.parse(b.at));
}

/** The quantity before and after a write that has set it, or the stock if it names no row. @param {Change} entry */
function quantityOf({ change, per = {}, changes = [] }) {
  const movesStock = ['restock', 'reduce'].includes(change) && Object.keys(per).length === 0;
  return changes.find(({ field }) => field === 'quantity' || (movesStock && field === 'stock'));
}

/** The old and new values of each save, newest first. Undoing the changes one by one gives the event as it was. @param {Data} data */
function withDetails({ campaign, page, ...history }) {
  const t = historyWords();
  const changes = withFirstSellOut(history);
  const saves = savesOf(changes).toReversed();
  let before = campaign;
  return saves.map((save) => {
    const { entry, ofPage } = save;
    const { change, at, changes: all = [], accepted_hazards: hazards = [] } = entry;
    const fields = all.filter(({ field, to }) =>
      change === 'change' ? field !== 'quantity' && (field !== 'draft' || to) : field === 'reopens_at',
    );
    const after = withValues(before, all, 'to');
    if (change === 'change') before = withValues(after, all, 'from');

    const details = describeSettings(fields, { before, after, page, at });
    if (fields.some(({ field }) => field === 'limits') && changes.some((one) => one.at < at && movesLimit(one)))
      details.push(t.withoutRestocks);
    details.push(...describePage(ofPage.filter((one) => !isPreview(one))));
    details.push(...hazards.map((name) => t.accepted(acceptedRisk(name))));

    // The title is a setting, and a field of the page too.
    return { entry, details: [...new Set(details)], folded: describePage(typedPreview(save)) };
  });
}

/** @param {Change} entry @param {Data} data */
function whatWords(entry, { campaign, page }) {
  const { change, units, imported, removed, per = {}, changes: fields = [], coupons = [], outcome } = entry;
  const t = historyWords();
  if (fields.some(({ field, to }) => field === 'draft' && !to)) return t.changes.publish;
  if (fields.some(({ field }) => field === 'for_test')) return t.changes.test_link;

  const quantity = quantityOf(entry);
  if (quantity) {
    const numbers = `${count(quantity.from)} → ${count(quantity.to)}`;
    return [t.changes.quantity, partName(campaign, page, per, entry.round_starts_at), numbers]
      .filter(Boolean)
      .join(' · ');
  }

  const amount = units ?? imported ?? removed;
  const parts = [
    t.changes[coupons.length > 1 ? 'replace' : change] ?? change,
    partName(campaign, page, per, entry.round_starts_at),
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

/** @param {Change} entry @param {Data} data */
function whoWords({ change, api_key: key }, { display_names: names = {} }) {
  const t = historyWords();
  if (key === RESTORE_ACTOR) return t.byRestore;
  if (key) return Object.hasOwn(names, key) ? names[key] : t.key(key);
  return AUTOMATIC.includes(change) ? t.byItself : t.withoutKey;
}

/** @param {string} campaign @param {Schemas['ChangedCoupon']} coupon */
function Coupon(campaign, { rank, user, code }) {
  const text = historyWords().coupon(userWords(user), code);
  const query = new URLSearchParams({ find: user, campaign, rank: String(rank) });
  return isErased(user) ? text : html`<a href="person#${query}">${text}</a>`;
}

/** @param {unknown[]} texts */
const Notes = (texts) => texts.map((text) => text && html`<small>${text}</small>`);

/** @param {Data} data */
export function History(data) {
  const { campaign } = data;
  /** @param {{ entry: Change, details: string[], folded: string[] }} line */
  const Line = ({ entry, details, folded }) => {
    const coupons = entry.coupons?.map((coupon, i) => html`${i ? ' → ' : ' · '}${Coupon(campaign.id, coupon)}`);
    const isOnlyPreview = entry.change === 'page' && folded.length > 0 && details.length === 0;
    const what = !isOnlyPreview && html`${whatWords(entry, data)}${coupons}${Notes([...details, whyWords(entry)])}`;
    const preview =
      folded.length > 0 && html`<details><summary>${historyWords().preview}</summary>${Notes(folded)}</details>`;
    return html`
      <li>
        <time datetime="${entry.at}">${day(entry.at)} ${clockTime(entry.at, 0)}</time>
        <b>${what}${preview}</b><span>${whoWords(entry, data)}</span>
      </li>`;
  };
  return html`<ul class="log">${withDetails(data).map(Line)}</ul>`;
}
