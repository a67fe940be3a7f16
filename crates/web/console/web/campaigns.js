// Loads the list of events or the page of one event, and handles their buttons.
import { find } from './actions.js';
import { params } from './api.js';
import { askTo } from './campaign-actions.js';
import { askToBrake } from './campaign-brakes.js';
import { linkTo } from './campaign-texts.js';
import { readEvent } from './campaign/data.js';
import { EventPage } from './campaign/page.js';
import { pauseOf, refreshEvent, runEvent } from './campaign/refresh.js';
import { changeReport, reportActions } from './campaign/report.js';
import { askForAddress } from './campaigns-address.js';
import { rehearse } from './campaigns-checks.js';
import { forgetCodes, readCodes } from './campaigns-codes.js';
import { drawUnverified, sendSignature } from './campaigns-draw.js';
import { changeLinks, linkActions, readLinks } from './campaigns-links.js';
import { List, readList, readMore } from './campaigns-list.js';
import { copyLink, openToCustomers, saveQr, tryAsCustomer } from './campaigns-share.js';
import { words } from './campaigns-words.js';
import { askToGrant } from './coupon-grant.js';
import { html } from './html.js';
import { mount } from './ui.js';

async function load(asked, shown) {
  const id = asked.get('campaign');
  if (!id) return { screen: List, ...(await readList(asked, shown?.campaigns?.length)) };
  // The same object, because its late parts are added to it.
  return Object.assign(await readEvent(id, shown?.campaign?.id === id ? shown : undefined), { screen: EventPage });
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
  const known = page.data.campaigns.length;
  await readMore(params(), page.data);
  page.draw();
  find(`tbody tr:nth-child(${known + 1}) a`)?.focus();
}

const hashWith = (change) => `#${new URLSearchParams({ ...Object.fromEntries(params()), ...change })}`;

function narrow(change) {
  location.hash = hashWith(change);
}

// The column keeps the focus, so that a second press reverses the order.
async function sort({ value }, t, page) {
  history.replaceState(null, '', hashWith({ sort: value }));
  await page.load();
  find('[aria-sort] button')?.focus();
}

// By the name of the form.
const forms = {
  search: (form) => narrow({ find: form.find.value.trim() }),
  // The list follows the typing.
  winners: () => {},
  signature: sendSignature,
  links: readLinks,
  codes: (form, t, page) => readCodes(form.querySelector('.button'), t, page),
};

mount({
  words,
  load,
  view: (t, data) => html`<main id="main" class="page">${data.screen(t, data)}</main>`,
  run: (_, t, data, page) => data.campaign && runEvent(page),
  refresh: (data, isDue, page) => (data.campaign ? refreshEvent(data, isDue, page) : load(params(), data)),
  pause: (data) => data.campaign && pauseOf(data),
  on: {
    submit(event, t, page) {
      event.preventDefault();
      forms[event.target.getAttribute('name')](event.target, t, page);
    },
    input({ target }, t, page) {
      if (target.closest('.personal')) changeLinks(target, page);
      else if (target.closest('#report')) changeReport(target, page);
      else if (target.form?.matches('.codes')) forgetCodes(target);
    },
  },
  actions: {
    ...linkActions,
    ...reportActions,
    act,
    address,
    brake,
    drawUnverified,
    grant,
    more,
    openToCustomers,
    rehearse,
    copyLink,
    saveQr,
    showTab,
    readCodes,
    filter: ({ value }) => narrow({ state: value }),
    sort,
    tryAsCustomer,
  },
});
