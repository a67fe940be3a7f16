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

export async function readShare(id, page) {
  const link = page.url ?? new URL(`../e/${encodeURIComponent(id)}`, location.href).href;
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

export const Share = (t, { share: { link, qr }, page }) => html`
  <section class="share">
    <div class="field">
      <label for="link">${t.link}</label>
      <div class="joined">
        <input id="link" readonly value="${link}">
        <button class="button" data-do="copyLink">${Icon('copy')}<span>${t.copyLink}</span></button>
      </div>
      ${!page.url && html`<p class="hint">${t.guessedLink}</p>`}
    </div>
    ${qr ? Qr(t, qr) : html`<p class="hint">${t.noQr}</p>`}
    <p class="row links">
      <a href="${link}" target="_blank" rel="noreferrer">${t.openPage}</a>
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
        ${NoButton(t)}
        ${Share(t, data)}
        <p class="row next">
          <a href="${linkTo('', campaign.id)}">${t.toChecks}</a>
          <a href="${linkTo('live', campaign.id)}">${t.live}</a>
          ${canOperate() && html`<a href="${linkTo('editor', campaign.id)}">${t.edit}</a>`}
        </p>
      </div>
      ${Messenger(t, data)}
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
