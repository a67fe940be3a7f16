// Who visits an event in this browser, what the browser remembers for that user, and the trip to the shop's login.
//
// A JWT stays in its tab. A personal link, the choice and a copy of the coupons stay in the browser, until another
// user comes.
import { readToken } from './dibs.js';

/** @typedef {import('./dibs-view.js').Win} Win */
/** @typedef {{ choice?: Record<string, string>, quantity?: number }} Wish */
/** @typedef {{ user?: string, link?: string, wish?: Wish, copy?: { wins: Win[], at: number } }} Kept */

const KEPT = 'dibs-kept:';
// The latest user with a JWT. Such a user is the same in all events.
const ACCOUNT = 'dibs-account';
const TOKEN = 'dibs-token';
const TRIP = 'dibs-trip';
// Shortest time between two trips that the page starts by itself.
const TRIP_PAUSE = 60_000;

/**
 * Some browsers inside apps have no storage, and throw when it is used.
 * @template T @param {() => T} use
 */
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

/** Another account must find nothing of the one before, in any event. @param {string} user */
function switchAccount(user) {
  const before = localStorage.getItem(ACCOUNT);
  const names = before && before !== user ? Object.keys(localStorage) : [];
  for (const name of names.filter((name) => name.startsWith(KEPT))) localStorage.removeItem(name);
  localStorage.setItem(ACCOUNT, user);
}

export class Visitor {
  #name;
  /** @type {Kept} */
  #kept = {};
  /** @type {string | undefined} */
  #token;
  #wasValid = false;
  /**
   * `lead` is how long before an opening a token is renewed. It is random, so that the shop's login gets no rush.
   * @type {{ user: string, endsAt?: number, lead: number }}
   */
  login = { user: '', lead: 90_000 + Math.random() * 90_000 };

  /** @param {string} event The address of the event. */
  constructor(event) {
    this.#name = KEPT + event;
  }

  /** @returns {Kept} */
  #read() {
    return attempt(() => JSON.parse(localStorage.getItem(this.#name) ?? '{}')) ?? this.#kept;
  }

  /** A tab of an earlier user must not write into the memory of the next one. @param {Kept} change */
  #keep(change) {
    const stored = this.#read();
    if (stored.user !== this.#kept.user) return;
    this.#write({ ...stored, ...change });
  }

  /** Returns whether the browser has stored it. @param {Kept} kept */
  #write(kept) {
    this.#kept = kept;
    return attempt(() => (localStorage.setItem(this.#name, JSON.stringify(kept)), true));
  }

  /**
   * Finds the visitor's token, and forgets what belongs to another user.
   * @param {string} [given] The token that the shop's page has set. An empty one signs the user out.
   */
  arrive(given) {
    const found = given !== undefined ? undefined : new URLSearchParams(location.hash.slice(1)).get('token');
    const ofTab = attempt(() => {
      const token = sessionStorage.getItem(TOKEN);
      const account = localStorage.getItem(ACCOUNT);
      return !account || account === readToken(token).user ? token : undefined;
    });
    const token = (given ?? (found || ofTab || this.#read().link)) || undefined;
    const { user, endsAt, isLink } = readToken(token);
    if (token && !isLink) attempt(() => switchAccount(user));
    const stored = this.#read();
    const kept = !token || stored.user === user ? stored : { user };
    const isStored = this.#write(isLink && !given ? { ...kept, link: token } : kept);
    // A token in the address is in no log of a server. It is removed at once, so that nobody shares it with the link.
    // Without storage, it stays there for the next reload.
    if (found && isStored) {
      attempt(() => (isLink ? sessionStorage.removeItem(TOKEN) : sessionStorage.setItem(TOKEN, found)));
      changeAddress((address) => (address.hash = ''));
    }
    if (token !== this.#token) this.#wasValid = false;
    this.#token = token;
    this.login = { ...this.login, user, endsAt };
    return token;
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
  }

  get copy() {
    return this.#kept.copy;
  }

  /** @param {Win[]} wins @param {number} now */
  keepCopy(wins, now) {
    const at = Number.isFinite(now) ? now : Date.now();
    this.#keep({ copy: wins.length ? { wins: wins.map((win) => ({ ...win, receipt: '' })), at } : undefined });
  }

  /**
   * Returns the shop's login page, with this page as `return_to`.
   * @param {string | null} page @param {Required<Wish> & { lang: string } | null} [shown] What the event page shows.
   */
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

  /** @returns {{ valid?: number, left?: number, at?: number }} The ends of the last valid token and of the last one that left. */
  get #trip() {
    return attempt(() => JSON.parse(sessionStorage.getItem(TRIP) ?? '{}')) ?? {};
  }

  /** Notes that this tab has had the token before its end. @param {number} now The server's time. */
  noteTime(now) {
    const { endsAt = 0 } = this.login;
    if (this.#wasValid || now >= endsAt) return;
    this.#wasValid = true;
    attempt(() => sessionStorage.setItem(TRIP, JSON.stringify({ ...this.#trip, valid: endsAt })));
  }

  /**
   * Leaves for the login, unless that could be a loop: each token leaves once, and only if it has been valid here.
   * @param {string} address
   */
  renew(address) {
    const { valid, left, at = 0 } = this.#trip;
    const { endsAt } = this.login;
    if (!valid || valid !== endsAt || left === endsAt || Date.now() - at < TRIP_PAUSE) return;
    attempt(() => {
      sessionStorage.setItem(TRIP, JSON.stringify({ valid, left: endsAt, at: Date.now() }));
      location.assign(address);
    });
  }
}
