// How customers get to an event on this server: by its link, by personal links, or through the shop's backend.
/** @import { Schemas } from './api-types.js' */
/** @import { Words } from './campaign-state.js' */
/** @import { Data } from './campaign/data.js' */
/** @import { Part } from './campaign/page.js' */
import { ask, copy, download, find } from './actions.js';
import { api, campaignPath, params } from './api.js';
import { needsFacts } from './campaign-facts.js';
import { textOf } from './campaign-texts.js';
import { Links } from './campaigns-links.js';
import { timeWords } from './dates.js';
import { acceptingSender } from './hazards.js';
import { html, Icon } from './html.js';
import { canOperate, me } from './ui.js';

// Pixels of a module in the download. The smallest QR code is then about 8 cm wide at 300 dpi.
const MODULE_PIXELS = 32;
const TEST_USER = 'test-customer';

/** @param {Data['page']} page */
export async function readShare({ url: link }) {
  if (!link) return {};
  // A very long link has no QR code. The rest of the screen works without it.
  const symbols = await api('symbols', { method: 'POST', body: { text: link } }).catch(() => undefined);
  return { link, qr: symbols?.qr };
}

/** Black on white in the dark too, because scanners need that. @param {Words} t @param {Schemas['Symbol']} qr */
const QrCode = (t, { width, path }) =>
  html`<svg class="qr" viewBox="0 0 ${width} ${width}" role="img" aria-label="${t.qrOfLink}"><path d="${path}"/></svg>`;

/** @param {Words} t @param {Schemas['Symbol']} qr */
const Qr = (t, qr) => html`
  <div class="print">
    ${QrCode(t, qr)}
    <div>
      <h2>${t.qr}</h2>
      <p class="soft">${t.qrHint}</p>
      <button class="button quiet" data-do="saveQr">${Icon('download')}${t.saveQr}</button>
    </div>
  </div>`;

/** @type {Part} */
const Link = (t, { share: { link = '', qr } }) => html`
  <div class="field">
    <label for="link">${t.link}</label>
    <div class="joined">
      <input id="link" readonly value="${link}">
      <button class="button" data-do="copyLink">${Icon('copy')}<span>${t.copyLink}</span></button>
    </div>
    ${link.startsWith(`${location.origin}/`) && html`<p class="hint">${t.staffLink}</p>`}
  </div>
  ${qr ? Qr(t, qr) : html`<p class="hint">${t.noQr}</p>`}`;

/** @param {Words} t */
const NoAddress = (t) => html`
  <div class="warning">
    <b>${Icon('alert')}${t.noAddress}</b>
    <p>${t.noAddressWhy}</p>
    ${canOperate() && html`<p class="row"><button class="button" data-do="address">${t.enterAddress}</button></p>`}
  </div>`;

/** It has the texts of the page's Open Graph tags. @type {Part} */
function Messenger(t, { campaign, page, share: { link = '' } }) {
  /** @param {unknown} given */
  const text = (given) => textOf(given, page.language ?? undefined);
  const title = text(page.title) || campaign.title;
  const heading = [text(page.benefit) || title, text(page.shop)].filter(Boolean).join(' | ');
  const description =
    text(page.description ?? page.generated_description?.text) ||
    [title, ...(page.conditions ?? []).map(text)].join(' · ');
  return html`
    <section class="chat">
      <h2>${t.messenger}</h2>
      <p class="bubble">${link}</p>
      <div class="card">
        ${page.picture && html`<img src="../dibs-picture-${page.picture}" alt="">`}
        <div><b>${heading}</b><p>${description}</p><small>${link.split('/')[2]}</small></div>
      </div>
      ${!page.picture && html`<p class="hint">${t.noPicture}</p>`}
    </section>`;
}

/** @type {Part} */
function Published(t, { campaign: { next_opening: next, state } }) {
  const text = state === 'scheduled' && next && t.opensBySelf(timeWords(next.at));
  return (
    params().has('published') && html`<div class="quote success"><h2>${Icon('check')}${t.published}</h2>${text}</div>`
  );
}

/** A login and a personal link with different ids are two users, and both can win. @type {Part} */
const LinksBesideLogin = (t, data) =>
  params().has('links')
    ? html`<div class="warning" id="two-users" tabindex="-1"><b>${Icon('alert')}${t.twoUsers}</b><p>${t.twoUsersWhy}</p></div>${Links(data)}`
    : html`<p><button class="button quiet" data-do="showTab" value="share&links">${t.alsoLinks}</button></p>`;

/** @param {Words} t @param {Data['share']} sample */
function SampleLink(t, { link = '', qr }) {
  const isLocal = ['localhost', '127.0.0.1', '[::1]'].includes(new URL(link).hostname);
  return html`
    <input id="sample" readonly value="${link}" aria-label="${t.tryIt}">
    <div class="print">
      ${qr && QrCode(t, qr)}
      <div>
        <p class="hint">${isLocal ? t.onlyHere : t.scanSample}</p>
        <a class="button" href="${link}" target="_blank" rel="noreferrer">${t.openSample}</a>
      </div>
    </div>`;
}

/** The shop's table could not hold the row of an invented user. @type {Part} */
function TryIt(t, { campaign, sample }) {
  if (!canOperate() || me.table_data_fields || campaign.state === 'closed' || needsFacts(campaign)) return '';
  return html`
    <section class="sample">
      ${sample ? html`<h2>${t.tryIt}</h2>` : html`<p><button class="button" data-do="tryAsCustomer">${t.tryIt}</button></p>`}
      <p>${t.tryItCosts}</p>
      <p>${t.tryItLocks}</p>
      ${sample && SampleLink(t, sample)}
    </section>`;
}

/** @param {Words} t */
const OpenToCustomers = (t) => html`
  <p>${t.onlyBackend}</p>
  ${canOperate() && html`<p><button class="button" data-do="openToCustomers">${t.openToCustomers}</button></p>`}`;

/** @type {Part} */
export function Share(t, data) {
  const { campaign, share } = data;
  if (me.backend_only) return html`<div>${Published(t, data)}<p>${t.onlyBackend}</p></div>`;
  if (campaign.draft) return html`<p class="soft">${t.noLink}</p>`;
  const address = share.link ?? `../e/${encodeURIComponent(campaign.id)}`;
  const Preview = html`<p><a href="${address}" target="_blank" rel="noreferrer">${t.previewPage}</a></p>`;
  if (me.users === 'body' || me.links_only) {
    // Without a login, the page shows the offer only to a personal link, such as that of the test customer.
    return html`
      <div>${Published(t, data)}${TryIt(t, data)}${canOperate() && Links(data)}</div>
      <div class="soft"><p>${t.onlyLinks}</p>${me.users === 'body' ? html`<p>${t.noLogin}</p>` : Preview}</div>`;
  }
  if (me.has_login && !campaign.customers_claim) {
    return html`<div>${Published(t, data)}${OpenToCustomers(t)}${canOperate() && LinksBesideLogin(t, data)}</div>`;
  }
  return html`
    <div>
      ${Published(t, data)}${share.link ? Link(t, data) : NoAddress(t)}${Preview}
      ${canOperate() && LinksBesideLogin(t, data)}
    </div>
    ${share.link && Messenger(t, data)}`;
}

/** @typedef {(button: HTMLElement, t: Words, page: { data: Data, draw: () => void, load: (isQuiet: boolean) => Promise<void> }) => void | Promise<void>} Action */

/** @type {Action} */
export async function tryAsCustomer(button, t, page) {
  const { id } = page.data.campaign;
  const body = { link_users: [TEST_USER], for_test: true };
  const [{ url, token }] = (await api(`${campaignPath(id)}/links`, { method: 'POST', body })).links;
  page.data.sample = await readShare({ url: url ?? new URL(`../e/${id}#token=${token}`, location.href).href });
  page.draw();
  find('#sample').focus();
}

/** @type {Action} */
export async function openToCustomers(button, t, page) {
  const { campaign } = page.data;
  const question = { title: t.askOpenToCustomers, body: html`<p>${t.openingEffect}</p>`, yes: t.openToCustomers };
  if (!(await ask(question))) return;

  await acceptingSender()(`${campaignPath(campaign.id)}/change`, { body: { customers_claim: true } });
  await page.load(true);
}

/** @type {Action} */
export const copyLink = (button, t, { data }) => copy(button, data.share.link);

/** @type {Action} */
export function saveQr(button, t, { data: { campaign, share } }) {
  const { width, path } = /** @type {Schemas['Symbol']} */ (share.qr);
  const side = width * MODULE_PIXELS;
  const canvas = Object.assign(document.createElement('canvas'), { width: side, height: side });
  const pen = /** @type {CanvasRenderingContext2D} */ (canvas.getContext('2d'));
  pen.scale(MODULE_PIXELS, MODULE_PIXELS);
  pen.fillStyle = '#fff';
  pen.fillRect(0, 0, width, width);
  pen.fillStyle = '#000';
  pen.fill(new Path2D(path));
  canvas.toBlob((picture) => download(`${campaign.id}-qr.png`, picture));
}
