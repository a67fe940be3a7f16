// The link of an event, its QR code, and its card in a messenger.
import { copy, download } from './actions.js';
import { api } from './api.js';
import { linkTo, textOf } from './campaign-texts.js';
import { NoButton } from './campaigns-checks.js';
import { timeWords } from './dates.js';
import { html, Icon } from './html.js';
import { canOperate, canRedeem } from './ui.js';

// Pixels of a module in the download. The smallest QR code is then about 8 cm wide at 300 dpi.
const MODULE_PIXELS = 32;

export async function readShare({ url: link }) {
  if (!link) return {};
  // A very long link has no QR code. The rest of the screen works without it.
  const symbols = await api('symbols', { method: 'POST', body: { text: link } }).catch(() => undefined);
  return { link, qr: symbols?.qr };
}

// It is black on white in the dark too, because scanners need that.
const Qr = (t, { width, path }) => html`
  <div class="print">
    <svg class="qr" viewBox="0 0 ${width} ${width}" role="img" aria-label="${t.qrOfLink}"><path d="${path}"/></svg>
    <div>
      <h2>${t.qr}</h2>
      <p class="soft">${t.qrHint}</p>
      <button class="button quiet" data-do="saveQr">${Icon('download')}${t.saveQr}</button>
    </div>
  </div>`;

// A server that knows its customers only by personal links gives no coupon through the shared one.
const hasOnlyLinks = ({ checks }) =>
  checks.some(({ name, value }) => name === 'claimers' && value.proven_by === 'link');

const Link = (t, { link, qr }) => html`
  <div class="field">
    <label for="link">${t.link}</label>
    <div class="joined">
      <input id="link" readonly value="${link}">
      <button class="button" data-do="copyLink">${Icon('copy')}<span>${t.copyLink}</span></button>
    </div>
    ${link.startsWith(`${location.origin}/`) && html`<p class="hint">${t.staffLink}</p>`}
  </div>
  ${qr ? Qr(t, qr) : html`<p class="hint">${t.noQr}</p>`}`;

const NoAddress = (t) => html`
  <div class="warning">
    <b>${Icon('alert')}${t.noAddress}</b>
    <p>${t.noAddressWhy}</p>
    ${canOperate() && html`<p class="row"><button class="button" data-do="address">${t.enterAddress}</button></p>`}
  </div>`;

export const Share = (t, { share, campaign, checks }) => html`
  <section class="share">
    ${share.link ? Link(t, share) : NoAddress(t)}
    ${hasOnlyLinks(checks) && html`<p class="hint">${t.onlyLinks}</p>`}
    <p class="row links">
      <a href="${share.link ?? `../e/${encodeURIComponent(campaign.id)}`}" target="_blank"
        rel="noreferrer">${share.link ? t.openPage : t.previewPage}</a>
      ${canRedeem() && html`<a href="till">${t.openTill}</a>`}
    </p>
  </section>`;

// It has the texts of the page's Open Graph tags.
export function Messenger(t, { campaign, page, share: { link } }) {
  const text = (given) => textOf(given, page.language);
  const title = text(page.title) || campaign.title;
  const heading = [text(page.benefit) || title, text(page.shop)].filter(Boolean).join(' | ');
  const description = text(page.description) || [title, ...(page.conditions ?? []).map(text)].join(' · ');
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

function Opening(t, campaign) {
  const next = campaign.next_opening;
  if (!next) return t.publishedStates[campaign.state];
  const [before, after] = t.opensBySelf;
  return html`${before}<b>${timeWords(next.at)}</b>${after}<br>${t.untilThen}`;
}

export function Published(t, data) {
  const { campaign } = data;
  return html`
    <div class="published">
      <div>
        <div class="verdict">
          <p class="soft">${campaign.title}</p>
          <h1 tabindex="-1">${t.published}</h1>
        </div>
        <p class="under">${Opening(t, campaign)}</p>
        ${NoButton(t, campaign)}
        ${Share(t, data)}
        <p class="row next">
          <a href="${linkTo('', campaign.id)}">${t.toChecks}</a>
          <a href="${linkTo('live', campaign.id)}">${t.live}</a>
          ${canOperate() && html`<a href="${linkTo('editor', campaign.id)}">${t.edit}</a>`}
        </p>
      </div>
      ${data.share.link && Messenger(t, data)}
    </div>`;
}

export const copyLink = (button, t, { data }) => copy(button, data.share.link);

export function saveQr(button, t, { data: { campaign, share } }) {
  const { width, path } = share.qr;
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
