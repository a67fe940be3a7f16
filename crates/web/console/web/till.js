// The till, on a phone: scan or type a code, see one verdict, redeem, undo.
import { find, say } from './actions.js';
import { api, Problem } from './api.js';
import { problemText } from './common-words.js';
import { hourWords } from './dates.js';
import { html, Icon, Select } from './html.js';
import { ignoreTaps } from './taps.js';
import { lookUp, redeem, undo } from './till-coupon.js';
import { markConfirmed, store, stored } from './till-device.js';
import { benefitOf } from './till-offer.js';
import { hasCamera, readPhoto, watchCamera, watchKeys } from './till-scan.js';
import { chooseStore, readStores, storesOf } from './till-stores.js';
import { Button, Verdict } from './till-verdicts.js';
import { words } from './till-words.js';
import { Bar, canRedeem, mount, notice } from './ui.js';

// The customer who was just served may still hold the phone in front of the camera.
const SAME_CODE_MS = 3000;

// The value of the option for a store that no event lists. It names no store, because `max` keeps it for all others.
const UNLISTED = '*';

const till = () => ({ name: stored('name'), store: stored('store') });

// The screen of the latest redemption, which can be undone. It ends with the next coupon, whose success it would suggest.
let recent;
// The page, while its screen accepts a code from a scanner.
let listening;

// Codes stay out of the address, because the history of a shared phone would keep them.
function show(page, shown) {
  page.data = shown;
  page.draw(true);
}

// The last verdict goes at once, so that nobody takes it for that of the next coupon.
// `ifSignedOut` tells the cashier what became of the request if the key no longer works.
async function showAnswer(page, request, ifSignedOut = '') {
  const previous = recent;
  recent = undefined;
  show(page, { screen: 'waiting' });
  try {
    const shown = await request;
    // Without its store, the till would accept the coupons of all stores.
    if (shown.screen === 'usable' && !stored('store') && canRedeem() && storesOf(shown.offer).length > 0) {
      return show(page, { ...shown, screen: 'setup', stores: storesOf(shown.offer) });
    }
    if (shown.screen === 'redeemed') {
      markConfirmed(shown.coupon.order);
      recent = shown;
    } else if (shown.screen === 'used' && shown.coupon.order === previous?.coupon.order) {
      recent = previous;
    }
    show(page, shown);
  } catch (problem) {
    if (!(problem instanceof Problem)) throw problem;
    if (problem.status === 401) return page.signInAgain(ifSignedOut);
    show(page, { screen: 'scan' });
    notice(problemText(problem));
  }
}

const check = (page, code, campaign = '') => showAnswer(page, lookUp(till(), code, campaign));

// Another till, or staff, can change the coupon on the screen. The result of this till's own command stays.
async function refresh(shown, _, page) {
  if (!shown.isLookedUp || shown.screen === 'setup') return undefined;

  const fresh = await lookUp(till(), shown.code, shown.campaign);
  if (fresh.screen === 'offline') throw new Problem(0);
  if (fresh.screen === shown.screen) return { ...fresh, order: shown.order };
  if (page.data === shown) await showAnswer(page, fresh);
  return undefined;
}

function send(page, command, notDone) {
  // The first attempt may have succeeded, even if its repetition is refused.
  const isRepeated = ['maybeRedeemed', 'maybeUndone'].includes(page.data.screen);
  return showAnswer(page, command(till(), page.data), isRepeated ? page.words.signedOut.unknown : notDone);
}

const Photo = (t) => html`
  <label class="button quiet">
    ${t.photo}<input id="photo" class="hidden" type="file" accept="image/*" capture="environment">
  </label>`;

function Camera(t, { cameraFailed }) {
  if (!hasCamera() || cameraFailed) {
    return html`<div class="camera"><div><p>${cameraFailed ? t.cameraFailed : t.noCamera}</p>${Photo(t)}</div></div>`;
  }
  return stored('camera')
    ? html`<div class="camera"><video muted playsinline aria-hidden="true"></video><i></i></div>`
    : html`<div class="camera"><div>${Button('camera', t.cameraOn, 'quiet')}</div></div>`;
}

const Recent = (t, { coupon, offer }) => html`
  <button class="recent" data-do="recent">
    <span><small>${t.recent} · ${hourWords(coupon.redeemed_at)}</small><b>${benefitOf(offer)}</b></span>${Icon('next')}
  </button>`;

const Field = (id, label, hint, value, attributes) => html`
  <div class="field">
    <label for="${id}">${label}</label>
    <input id="${id}" name="${id}" value="${value}" autocomplete="off" aria-describedby="${id}-hint" ${attributes}>
    <p id="${id}-hint" class="hint">${hint}</p>
  </div>`;

function StoreField(t, { stores, coupon }) {
  const Typed = (label, attributes) => Field('store', label, t.storeHint, '', html`maxlength="20" ${attributes}`);
  const names = [...new Set([...stores, stored('store')])].filter(Boolean).sort((a, b) => a.localeCompare(b));
  if (!names.length) return Typed(t.optionalStore, '');
  const options = [['', t.chooseStore], ...names.map((name) => [name, name]), [UNLISTED, t.unlisted]];
  return html`
    <div class="field">
      <label for="listed">${t.store}</label>
      ${Select('listed', t.store, options, stored('store'), coupon && html`required`)}
      <p class="hint">${coupon ? t.storeNeeded : t.listHint}</p>
    </div>
    <fieldset id="unlisted" hidden disabled>${Typed(t.storeName, html`required pattern=".*\\S.*"`)}</fieldset>`;
}

// A till that cannot read the list keeps its store, or names it.
const setup = async () => ({ screen: 'setup', stores: await readStores().catch(() => []) });

const screens = {
  scan: (t, shown) => ({
    body: html`
      <h1 tabindex="-1">${t.scan}</h1>
      <p class="soft" id="reads">${t.scanner}</p>
      ${Camera(t, shown)}
      ${shown.photoFailed && html`<p class="refused" role="alert">${Icon('alert')}${t.photoFailed}</p>`}
      ${recent && Recent(t, recent)}`,
    actions: Button('type', t.type, 'quiet'),
  }),
  type: (t, { code = '' }) => ({
    body: html`
      <h1 tabindex="-1">${t.typeTitle}</h1>
      <form id="lookup" class="form">
        ${Field(
          'code',
          t.codeLabel,
          t.codeHint,
          code,
          html`required pattern=".*\\S.*" spellcheck="false"
          autocapitalize="off" autocorrect="off" enterkeyhint="go" lang="en"`,
        )}
      </form>`,
    actions: [Button('scan', t.toCamera, 'text'), html`<button class="button" form="lookup">${t.check}</button>`],
  }),
  // The server takes 128 bytes for both names together.
  setup: (t, shown) => ({
    body: html`
      <h1 tabindex="-1">${t.setup}</h1>
      <form id="setup" class="form">
        ${Field('name', t.name, t.nameHint, stored('name'), html`required pattern=".*\\S.*" maxlength="20"`)}
        ${StoreField(t, shown)}
      </form>`,
    actions: [
      stored('name') && Button('scan', t.back, 'text'),
      html`<button class="button" form="setup">${t.save}</button>`,
    ],
  }),
};

const Name = (t, { name, store }, isWaiting) => html`
  <div class="till-name">
    <p><b>${store || name}</b> <span>${store && name}</span></p>
    ${!isWaiting && html`<button class="plain" data-do="setup">${t.menu}</button>`}
  </div>`;

function view(t, shown) {
  const isSetup = shown.screen === 'setup';
  const { tone = 'start', body, actions } = screens[shown.screen]?.(t, shown) ?? Verdict(t, shown, till());
  return html`
    ${isSetup && Bar()}
    <main id="main" class="till ${tone}">
      ${!isSetup && Name(t, till(), shown.screen === 'waiting')}
      <div class="till-body">${body}</div>
      <div class="dock">${actions}</div>
    </main>`;
}

function run(app, t, shown, page) {
  const video = app.querySelector('video');
  const shownAt = performance.now();
  const stopCamera =
    video &&
    watchCamera(video, {
      onReady: ({ readsBarcodes }) => (find('#reads').textContent = readsBarcodes ? t.readsBoth : t.readsQr),
      onCode: (code) => (code !== shown.code || performance.now() - shownAt > SAME_CODE_MS) && check(page, code),
      onFailure: () => show(page, { ...shown, cameraFailed: true }),
    });
  // The main button of each screen is in the same place, so an early tap would skip a verdict.
  if (!screens[shown.screen]) ignoreTaps(app.querySelectorAll('main button'));
  listening = ['setup', 'waiting'].includes(shown.screen) ? undefined : page;
  say(app.querySelector('.lead')?.textContent ?? '');
  return () => {
    listening = undefined;
    stopCamera?.();
  };
}

function type(page, code) {
  show(page, { screen: 'type', code });
  find('#code').focus();
  find('#code').select();
}

function submit(event, t, page) {
  event.preventDefault();
  const text = (id) =>
    find(`#${id}`)
      .value.replace(/\p{Cc}/gu, ' ')
      .trim();
  if (event.target.id === 'lookup') return check(page, text('code'));
  const listed = find('#listed')?.value ?? UNLISTED;
  store('name', text('name'));
  chooseStore(listed === UNLISTED ? text('store') : listed);
  const { coupon, code, campaign } = page.data;
  return coupon ? check(page, code, campaign) : show(page, { screen: 'scan' });
}

async function change({ target }, t, page) {
  if (target.id === 'listed') {
    const isListed = target.value !== UNLISTED;
    Object.assign(find('#unlisted'), { hidden: isListed, disabled: isListed });
  }
  const file = target.files?.[0];
  if (!file) return;
  show(page, { screen: 'waiting' });
  const code = await readPhoto(file);
  if (code) check(page, code);
  else show(page, { screen: 'scan', photoFailed: true });
}

watchKeys((code) => listening && check(listening, code));

mount({
  words,
  view,
  run,
  refresh,
  hasOwnBar: true,
  async load() {
    if (!(await api('session')).signed_in) throw new Problem(401);
    return stored('name') ? { screen: 'scan' } : setup();
  },
  on: { submit, change },
  actions: {
    scan: (button, t, page) => show(page, { screen: 'scan', code: page.data.code }),
    setup: async (button, t, page) => show(page, await setup()),
    recent: (button, t, page) => show(page, recent),
    type: (button, t, page) => type(page, ''),
    retype: (button, t, page) => type(page, page.data.code),
    again: (button, t, page) => check(page, page.data.code, page.data.campaign),
    choose: (button, t, page) => check(page, page.data.code, button.value),
    redeem: (button, t, page) => send(page, redeem, t.signedOut.redeem),
    undo: (button, t, page) => send(page, undo, t.signedOut.undo),
    camera(button, t, page) {
      store('camera', 'on');
      show(page, { screen: 'scan' });
    },
  },
});
