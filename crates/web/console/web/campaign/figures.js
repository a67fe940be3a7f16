// The large figures of an event: tried, won, used, and one that follows the event. All come from the server's counts.
/** @import { Campaign, Schemas } from '../api-types.js' */
/** @import { Row } from '../quantities-texts.js' */
/** @import { Data } from './data.js' */
import { serverNow } from '../api.js';
import { linkTo } from '../campaign-texts.js';
import { common } from '../common-words.js';
import { grantWords } from '../coupon-grant-words.js';
import { dayWords, hourWords, timeWords, zoneWords } from '../dates.js';
import { count, html } from '../html.js';
import { countsOf, lapsedText, leftText, rateOf, sellOutMs } from '../quantities-texts.js';
import { quantityWords } from '../quantities-words.js';
import { firstOpening } from '../rules-rounds.js';
import { countdownText, span } from '../times.js';
import { canOperate } from '../ui.js';
import { TableRows } from './shop-rows.js';
import { hasTable, leadsToParts, rowOfTotal } from './table.js';
import { eventWords } from './words.js';

/** @param {Campaign} campaign */
export const hasOpened = (campaign) =>
  ['open', 'sold_out'].includes(campaign.state) ||
  (!campaign.draft && !(Date.parse(firstOpening(campaign)) > serverNow()));

/** @param {Campaign} campaign */
export const timeToOpening = (campaign) =>
  countdownText(Date.parse(campaign.next_opening?.at ?? firstOpening(campaign)) - serverNow());

/**
 * @param {string} name for the stylesheet @param {string} label @param {unknown} value
 * @param {{ unit?: unknown, notes?: unknown[], buttons?: unknown }} [more]
 */
function Figure(name, label, value, { unit, notes = [], buttons } = {}) {
  const note = notes.filter(Boolean).join(' · ');
  return html`
    <div class="${name}">
      <dt>${label}</dt>
      <dd>
        <p class="value"><b>${value}</b>${unit && html` <small>${unit}</small>`}</p>
        ${note && html`<p class="note">${note}</p>`}${buttons}
      </dd>
    </div>`;
}

/** @type {(name: string, label: string, at: string, notes?: unknown[]) => unknown} */
const TimeFigure = (name, label, at, notes = []) =>
  Figure(`${name} time`, label, dayWords(at), { notes: [hourWords(at), ...notes] });

/** Where the rows of the table can change, the total follows them. @param {Data} data */
function ChangeButton({ campaign, report }) {
  if (!report || campaign.state === 'closed') return '';

  const { change } = quantityWords();
  const name = `${change}: ${eventWords().totalQuantity}`;
  const { quantities } = report;
  if (rowOfTotal(report.results.quantities)) {
    return html`<button id="change-total" class="button quiet" data-do="changeTotal" aria-label="${name}">${change}</button>`;
  }

  const hasOwnButtons = quantities.table.rows.some((row) => row.can_change || leadsToParts(campaign, quantities, row));
  if (hasTable(quantities) && hasOwnButtons) return '';
  return html`<a class="button quiet" href="${linkTo('editor', campaign.id)}" aria-label="${name}">${change}</a>`;
}

/** @param {Data} data */
function Buttons(data) {
  const { recall, draft } = data.campaign;
  if (!canOperate() || recall) return '';
  const Grant = html`<button class="button quiet" data-do="grant">${grantWords().grant.yes}</button>`;
  return html`<p class="row actions">${ChangeButton(data)}${!draft && Grant}</p>`;
}

/** To staff, a replacement is no grant. @param {Schemas['Tally']} [tally] */
const grantsOf = (tally) => (tally?.granted ?? 0) - (tally?.replaced ?? 0);

/** @param {Data} data */
function BeforeOpening(data) {
  const t = eventWords();
  const { campaign } = data;
  const { quantity, won } = countsOf(campaign);
  const isDated = !campaign.draft && campaign.state !== 'closed';
  return [
    Figure('won', t.quantity, count(quantity), {
      unit: t.couponUnit,
      notes: [won > 0 && t.granted(won)],
      buttons: Buttons(data),
    }),
    isDated && Figure('opening', t.opensIn, html`<span id="opens-in">${timeToOpening(campaign)}</span>`),
  ];
}

/** @param {Data} data @param {Schemas['Counts']} counts */
function Won(data, { won, quantity = 0 }) {
  const t = eventWords();
  const { campaign, report } = data;
  const { released = 0, lapsed = 0 } = report?.results.quantities.total ?? {};
  const grants = grantsOf(report?.results.total);
  const entries = awaitsDraw(campaign) ? Math.min(campaign.draw?.entries ?? 0, campaign.waitlisted) : 0;
  const notes = [
    campaign.held && t.held(campaign.held),
    campaign.queued && t.queued(campaign.queued),
    entries && t.entered(entries),
    campaign.waitlisted > entries && t.waiting(campaign.waitlisted - entries),
    released > lapsed && t.cancelled(released - lapsed),
    lapsed && lapsedText(lapsed, campaign),
    grants > 0 && t.granted(grants),
  ];
  return Figure('won', t.won, count(won), { unit: t.of(quantity), notes, buttons: Buttons(data) });
}

/** @param {Data} data @param {Schemas['Counts']} counts */
function Used({ campaign, report }, { won, used }) {
  const t = eventWords();
  if (won === 0) return '';
  if (used === undefined) {
    const why = campaign.imported_codes && !report?.results.total.unknown ? t.usedAtPartner : t.unknownUses;
    return Figure('used unknown', t.used, report ? t.unknown : t.counting, { notes: [report && why] });
  }

  const { expired, unknown } = report?.results.total ?? {};
  const notes = [expired && t.expired(expired), unknown && t.unknownUnits(unknown)];
  return Figure('used', t.used, count(used), { unit: `${t.couponUnit} · ${rateOf({ won, used })}%`.trim(), notes });
}

/** @param {Campaign} campaign */
const awaitsDraw = ({ draw }) => Boolean(draw) && draw?.state !== 'drawn';

/** @param {Campaign} campaign @param {Row} total */
function SellOut(campaign, total) {
  const t = eventWords();
  // Coupons can have come back, or been added, since the first sell-out.
  const notes = [
    total.left > 0 && quantityWords().unitsLeft(leftText(total)),
    total.unclaimed && quantityWords().unclaimed(total.unclaimed),
  ];
  const ms = campaign.rounds ? undefined : sellOutMs(campaign, total);
  if (ms === undefined) return TimeFigure('outcome', t.soldOut, String(total.first_sold_out_at), notes);

  const [value, unit] = span(ms);
  return Figure('outcome', t.soldOutIn, value, { unit, notes });
}

/** The sell-out, what nobody has claimed, what comes next, or what is left. @param {Data} data @param {Schemas['Counts']} counts */
function Outcome({ campaign, report }, counts) {
  const t = eventWords();
  const total = report?.results.quantities.total;
  if (total?.first_sold_out_at) return SellOut(campaign, total);
  if (campaign.state === 'closed') {
    return total?.unclaimed ? Figure('outcome', t.unclaimed, count(total.unclaimed), { unit: t.couponUnit }) : '';
  }

  if (campaign.next_opening) return TimeFigure('outcome', t.nextOpening, campaign.next_opening.at);
  if (campaign.draw?.state === 'open' && campaign.draw.until) {
    return TimeFigure('outcome', t.entriesClose, campaign.draw.until);
  }
  return Figure('outcome', t.left, leftText(counts), { unit: t.couponUnit });
}

/** @param {Data} data */
function AfterOpening(data) {
  const t = eventWords();
  const results = data.report?.results;
  const counts = results?.quantities.total ?? countsOf(data.campaign);
  const people = results?.total.pressed;
  return [
    people !== undefined && Figure('tried', t.tried, count(people), { unit: t.peopleUnit(people) }),
    Won(data, counts),
    Used(data, counts),
    Outcome(data, counts),
  ];
}

/** The page reads the shop's table only now and then, so it has a button too. @param {Data} data */
function Age({ campaign, report }) {
  if (!report || !hasOpened(campaign)) return '';
  const { at, uses_read_at: readAt = at } = report.results;
  return html`
    <p class="row age soft">
      ${eventWords().asOf(timeWords(readAt), zoneWords())}
      <button id="reload" class="plain" data-do="reload">${common().reload}</button>
    </p>`;
}

/** The content of `#figures`. @param {Data} data */
export const Figures = (data) => html`
  ${Age(data)}
  <dl class="totals">${hasOpened(data.campaign) ? AfterOpening(data) : BeforeOpening(data)}</dl>
  ${TableRows(data.report?.results.table_rows)}`;
