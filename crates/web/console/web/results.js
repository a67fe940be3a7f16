// The report of an event: how many pressed, won and used; where and when; and who.
import { find, redraw, say } from './actions.js';
import { api, campaignPath, Problem } from './api.js';
import { linkTo, stateOf, stateWords, textOf } from './campaign-texts.js';
import { problemText } from './common-words.js';
import { askToCancel } from './coupon-cancel.js';
import { count, html, Icon } from './html.js';
import { QuantityTable } from './quantities-table.js';
import { leftText } from './quantities-texts.js';
import { changeSelection, quantityActions, readQuantities } from './quantities.js';
import { keepPagerFocus, rateOf } from './results-parts.js';
import { TableRows } from './results-rows.js';
import { Trend } from './results-trend.js';
import { Download, ListDownload, readWinners, WinnerList, Winners } from './results-winners.js';
import { words } from './results-words.js';
import { adjusted } from './rules-limits.js';
import { periodText, shownSchedule } from './rules-rounds.js';
import { sentence } from './rules.js';
import { canOperate, mount, notice } from './ui.js';

// A search reads all wins, so it waits for a pause in the typing.
const TYPING_MS = 250;

async function readResults(id) {
  const results = await api(`${campaignPath(id)}/results`);
  // Presses are recorded a moment after their answers. Wins without any press mean that the figure is not known yet.
  if (results.total.pressed === 0 && hasWinners({ results })) {
    for (const tally of [results.total, ...results.rounds]) delete tally.pressed;
  }

  // The `won` of a step includes cancelled coupons, and no screen does.
  for (const step of results.steps) step.won -= step.cancelled ?? 0;

  // To staff, a replacement is neither a cancellation nor a grant.
  const { total } = results;
  total.cancelled -= total.replaced ?? 0;
  total.granted &&= total.granted - (total.replaced ?? 0);
  return results;
}

async function load(asked) {
  const id = asked.get('campaign');
  if (!id) {
    location.replace('campaigns');
    return {};
  }
  const path = campaignPath(id);
  // `cursors` has the rank after which each page begins, up to the current one.
  const list = { filter: { find: '', state: '', round: '' }, cursors: [0] };
  const [campaign, page, winners] = await Promise.all([api(path), api(`${path}/page`), readWinners(id, list)]);
  const [results, quantities] = await Promise.all([readResults(id), readQuantities(campaign)]);
  const trend = { kind: results.steps.some(({ used }) => used) ? 'used' : 'won', scale: 'hour' };
  return { campaign, page, results, winners, list, trend, quantities };
}

const Step = (label, value, unit, note) => html`
  <div class="${unit === '%' && 'rate'}">
    <dt>${label}</dt><dd><b>${value}<small>${unit}</small></b><span>${note}</span></dd>
  </div>`;

function Funnel(t, { results: { total, quantities } }) {
  const counts = quantities.total;
  const knowsUses = counts.used !== undefined;
  return html`
    ${total.pressed !== undefined && Step(t.pressed, count(total.pressed), t.peopleUnit, t.pressedNote)}
    ${Step(t.won, count(counts.won), t.couponUnit, t.wonNote(counts.quantity, leftText(counts), total))}
    ${knowsUses ? Step(t.used, count(counts.used), t.couponUnit, t.usedNote(total)) : Step(t.used, t.unknown, '', t.unknownWhy)}
    ${counts.won > 0 && knowsUses && Step(t.rate, rateOf(counts), '%', t.rateNote)}`;
}

const hasWinners = ({ results: { total } }) => total.won + total.held + (total.queued ?? 0) + total.lapsed > 0;

const Heading = (t, data) => {
  const { campaign, page } = data;
  return html`
    <p><a class="back" href="${linkTo('campaigns', campaign.id)}">${Icon('back')}${t.back}</a></p>
    <div class="heading">
      <div>
        <div class="row">
          <h1 tabindex="-1">${campaign.title}</h1><span class="tag">${stateWords(stateOf(campaign))}</span>
        </div>
        ${shownSchedule(campaign).closes_at && html`<p class="period">${periodText(campaign)}</p>`}
        <p class="soft">${sentence(adjusted(campaign), page)}</p>
      </div>
      <div class="row">
        ${hasWinners(data) && Download(t.download, campaign.id, { without_cancelled: 'true', with_quantities: 'true' })}
        ${
          canOperate() &&
          html`<a class="button quiet" href="${linkTo('editor', campaign.id, 'copy')}">${Icon('copy')}${t.copy}</a>`
        }
      </div>
    </div>`;
};

const Report = (t, data) => html`
  <section id="quantities">${QuantityTable(data)}</section>
  ${data.results.quantities.total.won > 0 && html`<section id="trend">${Trend(t, data)}</section>`}
  <section>${Winners(t, data)}</section>`;

const Empty = (t, { campaign: { state } }) =>
  html`<p class="empty"><b>${state === 'closed' ? t.noWinners : t.noWinnersYet}</b>${t.noWinnersWhy[state]}</p>`;

const view = (t, data) =>
  data.campaign &&
  html`
  <main id="main" class="page">
    ${Heading(t, data)}
    <dl id="funnel" class="funnel">${Funnel(t, data)}</dl>
    ${TableRows(data.results.table_rows)}
    ${hasWinners(data) ? Report(t, data) : Empty(t, data)}
  </main>`;

// A phone has room for a part of the chart, which must be the part that its sentence is about.
function scrollToPeak() {
  const peak = find('.piles .peak');
  const frame = peak?.closest('.scroll');
  if (frame) frame.scrollLeft = peak.offsetLeft + peak.offsetWidth / 2 - frame.clientWidth / 2;
}

// Shows the list for a filter and a page. An answer that a later request has overtaken is dropped.
async function showWinners(t, page, list) {
  const { data } = page;
  data.wanted = list;
  const winners = await readWinners(data.campaign.id, list);
  if (page.data !== data || data.wanted !== list) return;
  if (winners.winners.length === 0 && list.cursors.length > 1) {
    return showWinners(t, page, { ...list, cursors: list.cursors.slice(0, -1) });
  }
  Object.assign(data, { list, winners });
  notice('');
  redraw('#winners', WinnerList(t, data));
  redraw('#list-download', ListDownload(t, data));
}

async function filterWinners(t, page) {
  const form = find('.filters');
  if (!form) return;
  const filter = Object.fromEntries(new FormData(form));
  await showWinners(t, page, { filter, cursors: [0] });
  say(t.found(page.data.winners.matching));
}

function showFailure(problem) {
  if (!(problem instanceof Problem)) throw problem;
  notice(problemText(problem));
}

let typing;

function input({ target }, t, page) {
  const { name, value } = target;
  if (target.closest('.filters')) {
    clearTimeout(typing);
    typing = setTimeout(() => filterWinners(t, page).catch(showFailure), name === 'find' ? TYPING_MS : 0);
  } else if (target.closest('#quantities')) {
    changeSelection(target, page);
  } else if (name === 'kind' || name === 'scale') {
    Object.assign(page.data.trend, { [name]: value, first: undefined });
    redraw('#trend', Trend(t, page.data));
    scrollToPeak();
  }
}

async function turn({ id, dataset: { pager, to } }, t, page) {
  const { data } = page;
  if (pager === 'winners') {
    const { filter, cursors } = data.list;
    const next = id.endsWith('later') ? [...cursors, data.winners.next] : cursors.slice(0, -1);
    await showWinners(t, page, { filter, cursors: next });
  } else {
    data.trend.first = Number(to);
    redraw('#trend', Trend(t, data));
  }
  keepPagerFocus(id, pager);
}

async function cancel(button, t, page) {
  const { data } = page;
  const { id } = data.campaign;
  const { rank, user, code } = data.winners.winners.find(({ rank }) => rank === Number(button.value));
  const isCancelled = await askToCancel({ id, user, code, benefit: textOf(data.page.benefit) });
  // After a refusal, the row may be out of date too.
  await showWinners(t, page, data.list);
  if (isCancelled) {
    [data.results, data.quantities] = await Promise.all([readResults(id), readQuantities(data.campaign)]);
    if (page.data !== data) return;
    redraw('#funnel', Funnel(t, data));
    redraw('#quantities', QuantityTable(data));
    data.trend.first = undefined;
    if (data.results.quantities.total.won === 0) find('#trend')?.remove();
    if (find('#trend')) redraw('#trend', Trend(t, data));
  }
  (find(`#cancel-${rank}`) ?? find(`#state-${rank}`) ?? find('#find'))?.focus();
}

mount({
  words,
  load,
  view,
  run: scrollToPeak,
  on: { input, submit: (event) => event.preventDefault() },
  actions: { ...quantityActions, turn, cancel },
});
