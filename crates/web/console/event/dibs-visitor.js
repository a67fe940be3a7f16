// Who visits an event in this browser, what the browser remembers for that user, and the trip to the shop's login.
//
// A tab and each entry of its history keep the person whom they were opened for.
// The browser keeps the choice, a copy of the coupons and the personal
// link of the latest person in each event. Only a new tab without a token takes its person from there.
import { readToken } from './dibs-client.js';

/** @typedef {import('./dibs-view.js').Win} Win */
/** @typedef {{ choice?: Record<string, string>, quantity?: number }} Wish */
// `symbols` has the QR code and the barcode of each code, because only the server can make them.
/** @typedef {{ wins: Win[], at: number, symbols?: [string, unknown][] }} Copy */
/** @typedef {{ user?: string, link?: string, wish?: Wish, hasPlace?: boolean, copy?: Copy }} Kept */
// What a tab keeps for an event. `token` is a link, which `isNew` until the server has accepted it.
/** @typedef {{ user?: string, token?: string, isNew?: boolean, wish?: Wish }} Tab */

const KEPT = 'dibs-kept:';
// The latest user with a JWT. Such a user is the same in all events.
const ACCOUNT = 'dibs-account';
const TOKEN = 'dibs-token';
// Stands for a link that is cut off before its token. The server refuses it.
const CUT = 'dl_';
const TRIP = 'dibs-trip';
// Shortest time between two trips that the page starts by itself.
const TRIP_PAUSE = 60_000;
// The fragment with which the shop's rate limit returns a customer. See deploy/nginx.conf.
const BUSY = '#sign-in-busy';

// Some browsers inside apps have no storage, and throw when it is used.
/** @template T @param {() => T} use */
function attempt(use) {
  try {
    return use();
  } catch {
    return undefined;
  }
}

/** Removes a part of the page's address. @param {(address: URL) => void} change */
function changeAddress(change) {
  const address = new URL(location.href);
  change(address);
  history.replaceState(history.state, '', address);
}

/** Removes what a storage has for all events. @param {Storage} storage */
function forget(storage) {
  for (const name of Object.keys(storage)) if (name.startsWith(KEPT)) storage.removeItem(name);
}

/** Whether another account has signed in since this one. @param {string} [user] */
const isSignedOut = (user) => (attempt(() => localStorage.getItem(ACCOUNT)) ?? user) !== user;

/** Another account must find nothing of the one before, in any event. @param {string} user */
function switchAccount(user) {
  if (isSignedOut(user)) forget(localStorage);
  localStorage.setItem(ACCOUNT, user);
}

// Messengers take the text after a link for a part of it. In a shop's own page, a short fragment can be an anchor.
/** @param {boolean} isEventPage */
function tokenInAddress(isEventPage) {
  const fragment = location.href.split('#')[1];
  const text = new URLSearchParams(fragment).get('token');
  const token = text?.match(/^dl_[\w-]*|^[\w-]+(\.[\w-]+){0,2}/)?.[0];
  return token ?? (text || (isEventPage && 'token='.startsWith(fragment)) ? CUT : undefined);
}

export class Visitor {
  #name;
  #isEventPage;
  /** @type {Tab} */
  #tab = {};
  // Whether the token is a JWT that this tab holds.
  #hasAccount = false;
  /** @type {Kept} */
  #kept = {};
  /** @type {string | undefined} */
  #token;
  #wasValid = false;
  // When to try a busy login again, as `performance.now()`.
  #retryAt = Infinity;
  /** @type {import('./dibs-view.js').Token & { user: string, isLink?: boolean }} */
  login = { user: '', share: Math.random() };

  /** @param {string} event The address of the event. @param {boolean} isEventPage */
  constructor(event, isEventPage) {
    this.#name = KEPT + event;
    this.#isEventPage = isEventPage;
  }

  /** @returns {Kept} */
  #read() {
    return attempt(() => JSON.parse(localStorage.getItem(this.#name) ?? '{}')) ?? this.#kept;
  }

  /** A tab of an earlier user must not write into the memory of the next one. @param {Kept} change */
  #keep(change) {
    const stored = this.#read();
    if (stored.user === this.#kept.user) this.#write({ ...stored, ...change });
    else this.#kept = { ...this.#kept, ...change };
  }

  /** @param {Kept} kept */
  #write(kept) {
    this.#kept = kept;
    attempt(() => localStorage.setItem(this.#name, JSON.stringify(kept)));
  }

  /** Returns whether the tab has stored it. @param {Tab} tab */
  #writeTab(tab) {
    this.#tab = tab;
    return attempt(() => (sessionStorage.setItem(this.#name, JSON.stringify(tab)), true));
  }

  /** Gives this tab to the person of a token from the address. @param {string} token */
  #open(token) {
    const { user, isJwt, isLink } = readToken(token);
    attempt(() => {
      if (!isJwt) return sessionStorage.removeItem(TOKEN);
      switchAccount(user);
      forget(sessionStorage);
      sessionStorage.setItem(TOKEN, token);
    });
    const tab = token === this.#tab.token ? this.#tab : { user, token, isNew: token !== this.#read().link };
    const isStored = this.#writeTab(isJwt ? { user } : tab);
    // A token leaves the address once it is stored, so that nobody shares it. A personal link stays on the event page,
    // because "open in another browser" of a messenger passes on only the address.
    if (isStored && !(isLink && this.#isEventPage)) changeAddress((address) => (address.hash = ''));
  }

  /** Returns the token of this tab's person. */
  #find() {
    const found = tokenInAddress(this.#isEventPage);
    this.#tab = attempt(() => JSON.parse(sessionStorage.getItem(this.#name) ?? '')) ?? this.#tab;
    if (found) this.#open(found);
    /** @type {Tab | undefined} */
    const entry = found ? undefined : history.state?.[this.#name];
    if (entry?.user && entry.user !== this.#tab.user) this.#tab = { ...entry, isNew: true };
    const tab = this.#tab;
    const account = attempt(() => sessionStorage.getItem(TOKEN));
    const isOwn = !entry?.user || entry.user === readToken(account).user;
    const { user, link } = this.#read();
    const shared = !tab.user || tab.user === user ? link : undefined;
    return found ?? tab.token ?? (isOwn ? account : undefined) ?? shared;
  }

  // Back and Forward return to the person of an entry. A state of a shop's router is kept.
  #markEntry() {
    const { user, token } = this.#tab;
    const { state } = history;
    if (!user || (state !== null && Object.getPrototypeOf(state) !== Object.prototype)) return;
    attempt(() => history.replaceState({ ...state, [this.#name]: { user, token } }, ''));
  }

  #planRetry() {
    changeAddress((address) => (address.hash = ''));
    this.login.isBusy = true;
    this.#retryAt = performance.now() + 5_000 + Math.random() * 25_000;
  }

  // Returns the visitor's token, and takes only what belongs to that user from the browser.
  /** @param {string} [given] The token that the shop's page has set. An empty one signs the user out. */
  arrive(given) {
    if (location.hash === BUSY) this.#planRetry();
    const own = given ?? this.#find();
    const { user: owner, isJwt, isLink } = readToken(own);
    if (given && !isLink) attempt(() => switchAccount(owner));
    const token = (isJwt && isSignedOut(owner) ? '' : own) || undefined;
    const stored = this.#read();
    const user = owner || this.#tab.user || stored.user;
    const tab = this.#tab.user === user ? this.#tab : {};
    this.#kept = stored.user === user ? stored : { user, wish: tab.wish };
    if (token && isJwt) this.#write(this.#kept);
    if (given === undefined) this.#writeTab({ ...tab, user, token: isJwt ? undefined : token });
    if (given === undefined && (token || this.#isEventPage)) this.#markEntry();
    if (token !== this.#token) this.#wasValid = false;
    this.#token = token;
    this.#hasAccount = Boolean(token && isJwt && !given);
    this.login = { ...this.login, ...readToken(token), isLink: Boolean(token && !isJwt && !given) };
    const { from, left } = this.#trip;
    if (from === this.login.user && left !== this.login.endsAt) this.settleAccount();
    return token;
  }

  /** @param {string} [token] */
  holds(token) {
    return Boolean(token) && token === this.#token;
  }

  // Whether the server has yet to accept the link.
  get hasNewLink() {
    return this.login.isLink && this.#tab.isNew;
  }

  // The server knows the visitor. Only now a link replaces what the browser has of the person before.
  accept() {
    if (!this.hasNewLink) return;
    this.#writeTab({ ...this.#tab, isNew: false });
    this.#write({ ...this.#kept, link: readToken(this.#token).isLink ? this.#token : undefined });
  }

  // Whether another person has come in another tab, so that this one loses its account or its copy.
  get isReplaced() {
    const { user, copy } = this.#kept;
    return this.#hasAccount ? isSignedOut(user) : !this.#token && copy && this.#read().user !== user;
  }

  /** Returns the choice and quantity that came back from the login, or else the user's last ones. @returns {Wish} */
  takeWish() {
    const query = new URLSearchParams(location.search);
    if (query.has('choice') || query.has('quantity')) {
      const choice = Object.fromEntries(new URLSearchParams(query.get('choice') ?? ''));
      const quantity = Number(query.get('quantity'));
      this.keepWish({ choice, quantity: Number.isInteger(quantity) && quantity > 1 ? quantity : undefined });
      changeAddress(({ searchParams }) => ['choice', 'quantity'].forEach((name) => searchParams.delete(name)));
    }
    const { choice, quantity } = this.#kept.wish ?? {};
    return { choice, quantity };
  }

  /** @param {Wish} wish */
  keepWish(wish) {
    this.#keep({ wish });
    this.#writeTab({ ...this.#tab, wish });
  }

  // Whether the user was last seen on the waitlist or in a draw.
  get hasPlace() {
    return Boolean(this.#kept.hasPlace);
  }

  set hasPlace(hasPlace) {
    if (hasPlace !== this.hasPlace) this.#keep({ hasPlace });
  }

  get copy() {
    return this.#kept.copy;
  }

  // `now` is when the server has confirmed the wins. `known` has symbols by code.
  /** @param {Win[]} wins @param {number} now @param {Map<string, unknown>} [known] */
  keepCopy(wins, now, known = new Map()) {
    const at = Number.isFinite(now) ? now : Date.now();
    const symbols = [...known].filter(([code]) => wins.some((win) => win.code === code));
    const copy = { wins: wins.map((win) => ({ ...win, receipt: '' })), at, symbols };
    this.#keep({ copy: wins.length ? copy : undefined });
  }

  // Returns the shop's login page, with this page as `return_to`.
  /** @param {string | null} page @param {Required<Wish> & { lang: string } | null} [shown] What the event page shows. */
  signInAddress(page, shown) {
    const address = page && attempt(() => new URL(page, location.href));
    if (!address || !/^https?:$/.test(address.protocol)) return undefined;
    const back = new URL(location.pathname + location.search, location.origin);
    const choice = String(new URLSearchParams(shown?.choice));
    if (shown) back.searchParams.set('lang', shown.lang);
    if (choice) back.searchParams.set('choice', choice);
    if (shown && shown.quantity > 1) back.searchParams.set('quantity', String(shown.quantity));
    address.searchParams.set('return_to', back.href);
    return address.href;
  }

  // The ends of the last valid token and of the last one that left, and the user who left.
  /** @returns {{ valid?: number, left?: number, at?: number, from?: string }} */
  get #trip() {
    return attempt(() => JSON.parse(sessionStorage.getItem(TRIP) ?? '{}')) ?? {};
  }

  // Whether a trip that the page started has brought another account, which has not pressed yet.
  get hasOtherAccount() {
    const { from } = this.#trip;
    return Boolean(from && this.login.endsAt && from !== this.login.user);
  }

  settleAccount() {
    attempt(() => sessionStorage.setItem(TRIP, JSON.stringify({ ...this.#trip, from: undefined })));
  }

  /** Notes that this tab has had the token before its end. @param {number} now The server's time. */
  noteTime(now) {
    const { endsAt = 0 } = this.login;
    this.login.issuedAt ??= now;
    if (this.#wasValid || now >= endsAt) return;
    this.#wasValid = true;
    attempt(() => sessionStorage.setItem(TRIP, JSON.stringify({ ...this.#trip, valid: endsAt })));
  }

  // Leaves for the login, unless that could be a loop: each token leaves once, and only if it has been valid here.
  /** @param {string} address */
  renew(address) {
    if (!navigator.onLine) return;
    if (this.login.isBusy) return this.#retry(address);
    const { valid, left, at = 0, from = this.login.user } = this.#trip;
    const { endsAt } = this.login;
    if (!valid || valid !== endsAt || left === endsAt || Date.now() - at < TRIP_PAUSE) return;
    attempt(() => {
      sessionStorage.setItem(TRIP, JSON.stringify({ valid, left: endsAt, at: Date.now(), from }));
      location.assign(address);
    });
  }

  /** @param {string} address */
  #retry(address) {
    if (performance.now() < this.#retryAt) return;
    this.#retryAt = Infinity;
    location.replace(address);
  }
}
