// The list of events, and the handlers for the page of one event.
import { find } from './actions.js';
import { api, campaignPath, params } from './api.js';
import { askTo } from './campaign-actions.js';
import { askToBrake, followRecall, Stopped } from './campaign-brakes.js';
import { linkTo, stateWords } from './campaign-texts.js';
import { askForAddress } from './campaigns-address.js';
import { rehearse } from './campaigns-checks.js';
import { forgetCodes, readCodes } from './campaigns-codes.js';
import { drawUnverified, sendSignature } from './campaigns-draw.js';
import { ActionButton, One, opening, State, stateOf } from './campaigns-event.js';
import { changeLinks, linkActions, readLinks } from './campaigns-links.js';
import { copyLink, readShare, saveQr } from './campaigns-share.js';
import { words } from './campaigns-words.js';
import { askToGrant } from './coupon-grant.js';
import { count, html, Icon } from './html.js';
import { readStores } from './stores-left.js';
import { canOperate, mount } from './ui.js';

const PAGE = 50;
const STATES = ['draft', 'scheduled', 'open', 'paused', 'sold_out', 'closed'];
const ROW_ACTIONS = /** @type {const} */ ({ draft: 'publish', open: 'pause', paused: 'resume' });

function readList(asked, skip = 0) {
  const query = new URLSearchParams({ limit: String(PAGE), skip: String(skip), find: asked.get('find') ?? '' });
  if (asked.get('state')) query.set('state', asked.get('state'));
  return api(`overview?${query}`);
}

async function load(asked) {
  const id = asked.get('campaign');
  if (!id) return { screen: List, ...(await readList(asked)) };
  const read = (part) => api(`${campaignPath(id)}${part}`);
  const [campaign, page, checks, { changes }] = await Promise.all(['', '/page', '/checks', '/changes'].map(read));
  const [share, stores] = await Promise.all([readShare(page), campaign.choices && readStores(campaign, { page })]);
  return { screen: One, campaign, page, checks, changes, share, stores };
}

function RowAction(t, campaign) {
  const { id, title, draw } = campaign;
  const state = stateOf(campaign);
  const suffix = html`<span class="hidden">: ${title}</span>`;
  const Link = (screen, text) => html`<a class="button quiet" href="${linkTo(screen, id)}">${text}${suffix}</a>`;
  if (state === 'closed' || state === 'sold_out' || !canOperate()) return Link('results', t.results);
  if (draw?.state === 'due') return Link('campaigns', t.draw);
  return state === 'scheduled' ? Link('editor', t.editor) : ActionButton(t, ROW_ACTIONS[state], id, { suffix });
}

const Row = (t, c) => html`
  <tr>
    <th scope="row"><a href="${linkTo('', c.id)}">${c.title}</a></th>
    <td>${State(t, c)}${Stopped(c)}</td>
    <td>${opening(t, c)}</td>
    <td class="stock">
      <span><b>${count(c.won)}</b> / ${count(c.stock)}</span>
      <progress max="${c.stock}" value="${c.won}" aria-label="${t.won}: ${c.title}"></progress>
    </td>
    <td>${RowAction(t, c)}</td>
  </tr>`;

const Table = (t, campaigns) => html`
  <table class="campaigns">
    <thead><tr>
      ${[t.name, t.state, t.opens, t.won].map((name) => html`<th scope="col">${name}</th>`)}
      <th scope="col"><span class="hidden">${t.action}</span></th>
    </tr></thead>
    <tbody>${campaigns.map((campaign) => Row(t, campaign))}</tbody>
  </table>`;

function Filter(t, states, all) {
  const chosen = params().get('state') ?? '';
  const Tab = (state, name, number) => html`
    <button type="button" data-do="filter" value="${state}" aria-pressed="${String(state === chosen)}">
      ${name} <small>${count(number)}</small>
    </button>`;
  const present = STATES.filter((state) => states[state]);
  return html`
    <form class="filter" role="search" name="search">
      <input type="search" name="find" value="${params().get('find')}" placeholder="${t.find}" aria-label="${t.find}">
      <div class="tabs" role="group" aria-label="${t.state}">
        ${Tab('', t.all, all)}${present.map((state) => Tab(state, stateWords(state), states[state]))}
      </div>
    </form>`;
}

function List(t, { campaigns, matching, states, older }) {
  const all = Object.values(states).reduce((sum, number) => sum + number, 0);
  const isFiltered = all > 0 || params().get('find');
  const More = html`
    <p class="row more">
      <button class="button quiet" data-do="more">${t.more}</button>
      <span class="soft">${count(campaigns.length)} / ${count(matching)}</span>
    </p>`;
  const None = html`<p class="soft">${isFiltered ? t.noMatch : older ? t.noRecent : t.none}</p>`;
  return html`
    <div class="title">
      <h1 tabindex="-1">${t.title}</h1>
      ${canOperate() && html`<a class="button" href="editor">${Icon('plus')}${t.create}</a>`}
    </div>
    ${Boolean(isFiltered || older) && Filter(t, states, all)}
    ${campaigns.length > 0 ? Table(t, campaigns) : None}
    ${campaigns.length < matching && More}
    ${older > 0 && html`<p class="soft more">${t.older(count(older))}</p>`}`;
}

// All tabs show the same data, so nothing is loaded again.
function showTab({ value }, t, page) {
  history.replaceState(null, '', `${linkTo('', page.data.campaign.id)}&tab=${value}`);
  page.draw();
  (find('#two-users') ?? find('.sections [aria-pressed=true]')).focus();
}

async function act({ value: action, dataset: { id } }, t, page) {
  if (!(await askTo(action, id))) return;
  if (action === 'publish' || action === 'delete') {
    location.hash = action === 'publish' ? `${linkTo('', id)}&published` : '';
    return;
  }
  await page.load();
  (find(`[data-id="${CSS.escape(id)}"]`) ?? find('h1')).focus();
}

async function brake({ value, dataset }, t, page) {
  if (!(await askToBrake(value, page.data.campaign.id, JSON.parse(dataset.part)))) return;
  await page.load();
  // The result is at the top of the page.
  find('h1').focus();
}

async function grant(button, t, { data }) {
  const coupon = await askToGrant(data.campaign.id);
  if (!coupon) return;
  const { user, campaign, rank } = coupon;
  location.href = `person#${new URLSearchParams({ find: user, campaign, rank: String(rank) })}`;
}

async function address(button, t, page) {
  if (!(await askForAddress(page.data.campaign.id))) return;
  await page.load();
  find('#link')?.focus();
}

async function more(button, t, page) {
  button.disabled = true;
  const { campaigns } = page.data;
  const known = campaigns.length;
  campaigns.push(...(await readList(params(), known)).campaigns);
  page.draw();
  find(`tbody tr:nth-child(${known + 1}) a`)?.focus();
}

function narrow(change) {
  location.hash = String(new URLSearchParams({ ...Object.fromEntries(params()), ...change }));
}

// By the name of the form.
const forms = {
  search: (form) => narrow({ find: form.find.value.trim() }),
  signature: sendSignature,
  links: readLinks,
  codes: (form, t, page) => readCodes(form.querySelector('.button'), t, page),
};

mount({
  words,
  load,
  view: (t, data) => html`<main id="main" class="page">${data.screen(t, data)}</main>`,
  run: (_, t, data) => followRecall(data.campaign),
  on: {
    submit(event, t, page) {
      event.preventDefault();
      forms[event.target.getAttribute('name')](event.target, t, page);
    },
    input({ target }, t, page) {
      if (target.closest('.personal')) changeLinks(target, page);
      else if (target.form?.matches('.codes')) forgetCodes(target);
    },
  },
  actions: {
    ...linkActions,
    act,
    address,
    brake,
    drawUnverified,
    grant,
    more,
    rehearse,
    copyLink,
    saveQr,
    showTab,
    readCodes,
    filter: ({ value }) => narrow({ state: value }),
  },
});
