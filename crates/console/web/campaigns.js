// All events, and one of them with its link, its checks and its actions.
import { find } from './actions.js';
import { api, campaignPath, params } from './api.js';
import { askTo } from './campaign-actions.js';
import { adjusted } from './campaign-adjusted.js';
import { askToBrake, Braked, Brakes, followRecall } from './campaign-brakes.js';
import { linkTo, nameOf, stateWords, textOf } from './campaign-texts.js';
import { askForAddress } from './campaigns-address.js';
import { Checks, isOnlyByTopic, NoButton, Rehearsal, rehearse } from './campaigns-checks.js';
import { Codes, forgetCodes, readCodes } from './campaigns-codes.js';
import { Draw, drawUnverified, sendSignature } from './campaigns-draw.js';
import { Intake } from './campaigns-intake.js';
import { changeLinks, linkActions, Links, readLinks } from './campaigns-links.js';
import { copyLink, Messenger, Published, readShare, saveQr, Share } from './campaigns-share.js';
import { words } from './campaigns-words.js';
import { askToGrant } from './coupon-grant.js';
import { grantWords } from './coupon-grant-words.js';
import { timeWords } from './dates.js';
import { count, Figure, html, Icon } from './html.js';
import { limitsAfter } from './rules-limits.js';
import { sentence } from './rules.js';
import { clockTime, day } from './times.js';
import { canOperate, mount } from './ui.js';

const PAGE = 50;
// The server records the steps of a restore under this name, which is no API key.
const RESTORE_ACTOR = 'take-over';
// What can be done in each state, the most likely first.
const ACTIONS = {
  draft: ['publish', 'delete'],
  scheduled: ['restock', 'pause', 'close'],
  open: ['pause', 'restock', 'close'],
  paused: ['resume', 'restock', 'close'],
  sold_out: ['restock', 'close'],
  closed: [],
};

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
  const share = campaign.draft ? undefined : await readShare(page);
  return { screen: share && asked.has('published') ? Published : One, campaign, page, checks, changes, share };
}

// The API says `sold_out` also if only the current round is, and `paused` if only the rest is. Such an event goes on.
const stateOf = ({ state, next_opening: next, only_parts_paused: goesOn }) =>
  (state === 'sold_out' && next) || goesOn ? 'open' : state;

function State(t, campaign) {
  const state = stateOf(campaign);
  const detail = () => (campaign.only_parts_paused ? t.restIsPaused : t.roundSoldOut(campaign.round.number));
  const text = state === campaign.state ? stateWords(state) : detail();
  return html`<span class="state ${state}">${Icon(state)}${text}</span>`;
}

// Between rounds, people ask for the next opening.
function opening(t, campaign) {
  const { opens_at: first, draft } = campaign;
  const next = campaign.next_opening;
  if (next?.round > 1) return t.roundOpens(next);
  return Date.parse(first) > 0 ? timeWords(first) : draft ? t.whenPublished : t.atOnce;
}

const ActionButton = (t, action, id, { isMain = false, suffix = '' } = {}) => html`
  <button class="button ${!isMain && 'quiet'}" data-do="act" value="${action}"
    data-id="${id}">${t.actions[action]}${suffix}</button>`;

function RowAction(t, campaign) {
  const { id, title, draw } = campaign;
  const state = stateOf(campaign);
  const suffix = html`<span class="hidden">: ${title}</span>`;
  const Link = (screen, text) => html`<a class="button quiet" href="${linkTo(screen, id)}">${text}${suffix}</a>`;
  if (state === 'closed' || state === 'sold_out' || !canOperate()) return Link('results', t.results);
  if (draw?.state === 'due') return Link('campaigns', t.draw);
  return state === 'scheduled' ? Link('editor', t.edit) : ActionButton(t, ACTIONS[state][0], id, { suffix });
}

const Row = (t, c) => html`
  <tr>
    <th scope="row"><a href="${linkTo('', c.id)}">${c.title}</a></th>
    <td>${State(t, c)}</td>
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
  const present = Object.keys(ACTIONS).filter((state) => states[state]);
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

function History(t, { changes, page }) {
  const Change = ({ at, change, units, imported, removed, per = {}, changes: fields = [], api_key: key }) => {
    const amount = units ?? imported ?? removed;
    const counter = Object.entries(per).map(([name, value]) =>
      name === 'round' ? t.nthRound(value) : nameOf(page, value),
    );
    const settings = change === 'change' ? fields.map(({ field }) => t.settings[field]) : [];
    const text = [t.changes[change], ...settings, ...counter, amount !== undefined && count(amount)]
      .filter(Boolean)
      .join(' · ');
    const actor = key === RESTORE_ACTOR ? t.byRestore : key && t.key(key);
    return html`
      <li>
        <time datetime="${at}">${day(at)} ${clockTime(at, 0)}</time><b>${text}</b><span>${actor}</span>
      </li>`;
  };
  return html`<section><h2>${t.history}</h2><ul class="log">${changes.toReversed().map(Change)}</ul></section>`;
}

function Heading(t, { campaign: c, page, checks }) {
  const rules = adjusted(c, checks.plan);
  // Rounds that are over have their numbers in the results.
  const limits = limitsAfter(rules, c.state === 'closed' ? 0 : (c.round?.number ?? 1) - 1);
  const Link = (href, text) => html`<a class="button quiet" href="${href}">${text}</a>`;
  const Label = (label) => html`<a class="tag" href="#${new URLSearchParams({ find: label })}">${label}</a>`;
  return html`
    <p><a class="back" href="#">${Icon('back')}${t.back}</a></p>
    <div class="title">
      <div>
        <h1 tabindex="-1">${c.title}</h1>
        <p class="under">${page.benefit && html`<b>${textOf(page.benefit)}</b> · `}${sentence({ ...rules, limits }, page)}</p>
      </div>
      <div class="row">
        ${!c.draft && [Link(linkTo('live', c.id), t.live), Link(linkTo('results', c.id), t.results)]}
        ${canOperate() && [Link(linkTo('editor', c.id), t.edit), Link(linkTo('editor', c.id, 'copy'), t.copy)]}
      </div>
    </div>
    <p class="row">
      ${State(t, c)}<span class="soft">${opening(t, c)}</span><code>${c.id}</code>${c.labels?.map(Label)}
    </p>
    ${c.note && html`<p class="note soft">${c.note}</p>`}`;
}

const Figures = (t, c) => html`
  <dl class="figures">
    ${Figure({ label: t.won, value: count(c.won), unit: `/ ${count(c.stock)}` })}
    ${c.hold_seconds > 0 && Figure({ label: t.held, value: count(c.held), unit: t.couponUnit })}
    ${(c.waitlist > 0 || (c.draw?.state === 'drawn' && c.waitlisted > 0)) && Figure({ label: t.waitlisted, value: count(c.waitlisted), unit: t.peopleUnit })}
    ${c.per_user_limit > 0 && Figure({ label: t.limit, value: count(c.per_user_limit), unit: t.couponUnit })}
  </dl>
  ${Boolean(c.valid_from || c.valid_until || c.valid_days) && html`<p>${t.valid(c)}</p>`}`;

const NoLink = (t) => html`<section><h2>${t.link}</h2><p class="soft">${t.noLink}</p></section>`;

function One(t, data) {
  const { campaign: c, share } = data;
  const isOver = c.state === 'closed';
  const hasPage = !isOnlyByTopic(c);
  const Action = (action) => ActionButton(t, action, c.id, { isMain: action === 'publish' || action === 'resume' });
  const Grant = !c.draft && html`<button class="button quiet" data-do="grant">${grantWords().grant.yes}</button>`;
  return html`
    ${Heading(t, data)}
    <div class="split">
      <div>
        ${Braked(data)}
        ${Figures(t, c)}
        ${canOperate() && !c.recall && html`<p class="row actions">${ACTIONS[stateOf(c)].map(Action)}${Grant}</p>`}
        ${Intake(c)}
        ${!isOver && NoButton(t, c)}
        ${c.draw && !c.draft && Draw(t, c)}
        ${hasPage && (share ? (share.link || !isOver) && Share(t, data) : !isOver && NoLink(t))}
        ${hasPage && canOperate() && share && Links(data)}
        ${canOperate() && c.imported_codes && !isOver && Codes(t, data)}
        ${Brakes(data)}
        ${History(t, data)}
      </div>
      <div>
        ${!isOver && Checks(t, data)}
        ${canOperate() && ['draft', 'scheduled'].includes(c.state) && Rehearsal(t, data.rehearsal)}
        ${hasPage && share?.link && Messenger(t, data)}
      </div>
    </div>`;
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
    readCodes,
    filter: ({ value }) => narrow({ state: value }),
  },
});
