// The frame of every page: menu, language, theme, sign-in, and the cycle of loading, drawing and following.
/** @import { IsDue } from './follow.js' */
import { find } from './actions.js';
import { api, params, Problem } from './api.js';
import { common, problemText } from './common-words.js';
import { Follower } from './follow.js';
import { flag, html, Icon } from './html.js';
import { markCurrent, showOutOfDate } from './out-of-date.js';
import { refreshContent, replaceContent, watchTyping } from './redraw.js';
import { signOut, watchSignOut } from './session.js';
import { guardTaps } from './taps.js';
import { showTestClock, watchTestClock } from './test-clock.js';
import { countWaiting, waiting } from './waiting.js';

// The usual time between two reads of a screen.
const FOLLOW_MS = 15_000;
// The shortest time after a failed read.
const RETRY_MS = 2000;
// A read that takes longer makes the page out of date.
const PATIENCE_MS = 10_000;
// The number in the menu needs a survey, which calls other systems.
const BADGE_MS = 60_000;
const VERSION_MS = 60_000;

const root = document.documentElement;
const app = find('#app');
const query = new URLSearchParams(location.search);
const darkScheme = matchMedia('(prefers-color-scheme: dark)');

export const isWall = query.has('wall');
// The answer of `/v1/session`.
export let me;
let signInDays;
// The number of open decisions.
let waitingNumber = 0;
export const can = (...roles) => roles.includes(me?.role);
export const canOperate = () => can('operator', 'admin');
export const canGrant = () => canOperate() || can('support');
export const canCancel = () => canGrant() || can('backend', 'service');
export const canRedeem = () => can('till', 'backend', 'admin');
export const isDark = () => (root.dataset.theme ? root.dataset.theme === 'dark' : darkScheme.matches);

// The address wins (?lang=en&theme=dark), then the last choice, then the browser.
const chosen = (name, values) =>
  [query.get(name), localStorage.getItem(`dibs.${name}`)].find((value) => values.includes(value));
root.lang = chosen('lang', ['ko', 'en']) ?? (navigator.language.startsWith('ko') ? 'ko' : 'en');
const theme = chosen('theme', ['light', 'dark']);
if (theme) root.dataset.theme = theme;
if (isWall) root.dataset.wall = '';

const otherLanguage = () => (root.lang === 'ko' ? 'en' : 'ko');

function switchLook(what) {
  if (what === 'lang') root.lang = otherLanguage();
  else root.dataset.theme = isDark() ? 'light' : 'dark';
  localStorage.setItem(`dibs.${what}`, what === 'lang' ? root.lang : String(root.dataset.theme));
}

// The pages of the menu that this role can use.
function menu() {
  const { reads_users: reads } = me;
  const pages = {
    live: reads,
    person: true,
    campaigns: reads,
    till: canRedeem(),
    attention: canOperate(),
    access: can('admin'),
  };
  return Object.keys(pages).filter((name) => pages[name]);
}

function MenuItem(name) {
  const t = common();
  const here = root.dataset.page === 'editor' ? 'campaigns' : root.dataset.page;
  const Badge = html`<span class="badge" ${flag('hidden', !waitingNumber)}><span id="waiting">${waitingNumber}</span><span class="hidden"> ${t.open}</span></span>`;
  return html`<a href="${name}" ${flag('aria-current="page"', name === here)}>${t[name]}${name === 'attention' && Badge}</a>`;
}

export const Tools = () => html`
  <div class="tools">
    ${me?.api_key && html`<span class="who"><span class="hidden">${common().signedInAs} </span>${me.api_key}</span><button class="plain" data-do="signOut">${common().signOut}</button>`}
    <button class="plain" data-look="lang" lang="${otherLanguage()}">${common().other}</button>
    <button class="plain" data-look="theme" aria-label="${common().theme}">${Icon('theme')}</button>
  </div>`;

export const Bar = () => html`
  <a class="skip" href="#main">${common().skip}</a>
  <header class="bar">
    <a class="brand" href="${me ? menu()[0] : 'live'}">${Icon('sold_out')}Dibs</a>
    ${me ? html`<nav aria-label="${common().nav}">${menu().map(MenuItem)}</nav>` : html`<span></span>`}
    ${Tools()}
  </header>`;

const Frame = (content) => html`${Bar()}<main id="main" class="page narrow">${content}</main>`;

const SignIn = (t, { isWrong, reason }) =>
  Frame(html`
  <form class="form sign-in">
    <h1 tabindex="-1">${t.signIn}</h1>
    ${reason && html`<p class="quote" role="alert">${reason}</p>`}
    <div class="field">
      <label for="key">${t.keyLabel}</label>
      <input id="key" name="key" type="password" autocomplete="current-password" required
        aria-describedby="key-hint" aria-invalid="${String(isWrong)}">
      <p id="key-hint" class="hint">${isWrong ? html`${Icon('alert')}${t.wrongKey}` : t.keyHint}</p>
    </div>
    <div class="row"><button class="button">${t.signIn}</button></div>
    <p class="hint">${t.staysSignedIn(signInDays)}</p>
    <p class="hint"><a href="reference">${t.reference}</a></p>
  </form>`);

const Failed = (t, problem) =>
  Frame(html`
  <div class="verdict">
    <h1 tabindex="-1">${{ 401: t.linkEnded, 403: t.role, 503: t.notReady }[problem.status] ?? t.error}</h1>
    <p>${problem.status === 401 ? t.linkEndedWhy : problemText(problem)}</p>
  </div>
  <p class="row"><button class="button quiet" data-do="reload">${t.again}</button></p>`);

// A line at the top of the page, for what concerns all of it.
export function notice(text, button = '') {
  find('#notice')?.remove();
  if (!text) return;
  const Reload = button && html`<button class="plain" id="reload">${button}</button>`;
  app.insertAdjacentHTML(
    'beforebegin',
    html`<p class="notice" id="notice" role="status">${Icon('alert')}${text}${Reload}</p>`,
  );
  find('#reload')?.addEventListener('click', () => location.reload());
}

// The number of open decisions, in the menu.
export function showWaiting(number = waitingNumber) {
  waitingNumber = number;
  const badge = find('.badge');
  if (!badge) return;
  badge.hidden = !number;
  badge.firstElementChild.textContent = number;
}

// Whether drawing the page again would lose somebody's work.
const isInUse = () => find('dialog[open], form:focus-within, [data-unsaved]');

// All files have the same tag. If it changes, the server has another console, and old code may not understand its
// answers.
function watchVersion() {
  let first;
  const turn = async () => {
    const request = { method: 'HEAD', signal: AbortSignal.timeout(PATIENCE_MS) };
    const tag = (await fetch('index.html', { ...request, cache: 'no-store' })).headers.get('etag');
    first ??= tag;
    if (tag && tag !== first) {
      if (isInUse()) notice(common().updated, common().reload);
      else location.reload();
    }
  };
  new Follower({ turn, pause: () => VERSION_MS }).askWithin(0);
}

// Actions hold the data while they wait, so it stays the same object.
function replaceFields(data, fresh) {
  for (const name of Object.keys(data)) if (!(name in fresh)) delete data[name];
  Object.assign(data, fresh);
}

/**
 * @typedef {object} Screen
 * @property {any} words texts by language, with a `title`
 * @property {(asked: URLSearchParams, shown?: any) => any} load returns the data for the address. `shown` is the data that it refreshes
 * @property {(t: any, data: any) => any} view returns the markup
 * @property {(app: any, t: any, data: any, page: Page) => any} [run] starts timers and listeners, and can return what stops them
 * @property {(data: any, isDue: IsDue, page: Page) => any} [refresh] returns newer data, or changes `data`. The default is `load`
 * @property {(data: any) => number | undefined} [pause] the time until the next refresh, in ms
 * @property {(data: any, page: Page) => void} [update] shows the refreshed data. The default is `page.patch()`
 * @property {Record<string, (button: any, t: any, page: Page) => any>} [actions] by the `data-do` of their buttons
 * @property {Record<string, (event: any, t: any, page: Page) => any>} [on] by the type of their DOM events
 * @property {boolean} [needsSession]
 * @property {boolean} [hasOwnBar]
 */

// Draws a screen, and again when its data, the address, the language or the theme change.
class Page {
  /** @type {any} */
  data;
  #screen;
  #stop;
  #markup = '';
  #latest = 0;
  #isLoading = false;
  #hasFailed = false;
  // Grows with each drawing. A refresh that began before one may have older data.
  #drawings = 0;
  #isRetrying = false;
  #follower = new Follower({
    turn: (isDue) => this.#follow(isDue),
    pause: () => Math.max(this.#isRetrying ? RETRY_MS : 0, (this.data && this.#screen.pause?.(this.data)) ?? FOLLOW_MS),
  });
  #clockIsKnown = watchTestClock(() => this.#follower.askForAll());

  /** @param {Screen} screen */
  constructor(screen) {
    this.#screen = { needsSession: true, ...screen };
  }

  get words() {
    return this.#screen.words[root.lang];
  }

  get #view() {
    const { view, hasOwnBar } = this.#screen;
    return html`${!isWall && !hasOwnBar && Bar()}${view(this.words, this.data)}`;
  }

  draw(moveFocus = false) {
    this.#show(this.#view, this.words.title, moveFocus);
    this.#stop = this.#screen.run?.(app, this.words, this.data, this);
    this.#follower.askWithin(this.#screen.pause?.(this.data) ?? FOLLOW_MS);
  }

  // Changes only what differs, and leaves timers, the focus and people's work alone.
  patch() {
    const markup = this.#view;
    if (String(markup) === this.#markup) return;
    this.#markup = String(markup);
    refreshContent(app, markup);
  }

  update() {
    if (!this.data) return;
    if (this.#screen.update) this.#screen.update(this.data, this);
    else this.patch();
  }

  /** Shows a part that the page has not waited for. @param {Promise<unknown>} arrival */
  async showLate(arrival) {
    const { data } = this;
    try {
      await arrival;
      if (this.data === data) this.update();
    } catch (problem) {
      if (this.data === data) this.#handleFailedRead(problem);
    }
  }

  async load(moveFocus = false) {
    const number = ++this.#latest;
    this.#isLoading = true;
    const hasTyped = watchTyping();
    try {
      if (!me && this.#screen.needsSession) {
        const session = await api('session');
        signInDays = session.sign_in_days;
        if (!session.signed_in) return this.#askForKey();
        me = session;
      }
      // A point of sale can use only the pages of its menu.
      if (me && !me.reads_users && !menu().includes(String(root.dataset.page))) {
        return location.replace(`till${location.search}`);
      }
      await this.#clockIsKnown;
      const data = await this.#screen.load(params(), moveFocus ? undefined : this.data);
      if (number !== this.#latest) return;
      this.data = data;
      this.draw(moveFocus && !hasTyped());
      markCurrent();
    } catch (problem) {
      if (number === this.#latest) this.#fail(problem);
    } finally {
      if (number === this.#latest) {
        this.#isLoading = this.#isRetrying = false;
        this.#follower.restart();
      }
    }
  }

  /** One turn of following the server. @param {IsDue} isDue */
  async #follow(isDue) {
    const { data } = this;
    if (this.#isLoading) return;
    if (!data) {
      // Another tab can have signed in.
      if (this.#hasFailed || (await api('session')).signed_in) await this.load(!this.#hasFailed);
      return;
    }

    const drawings = this.#drawings;
    const { load, refresh = () => load(params(), data) } = this.#screen;
    const isCurrent = () => this.data === data && !this.#isLoading;
    const patience = setTimeout(() => isCurrent() && showOutOfDate(), PATIENCE_MS);
    try {
      const [fresh] = await Promise.all([refresh(data, isDue, this), this.#refreshBar(isDue)]);
      if (!isCurrent()) return;
      if (fresh && drawings === this.#drawings) replaceFields(data, fresh);
      this.update();
      this.#isRetrying = false;
      markCurrent();
    } catch (problem) {
      if (isCurrent()) this.#handleFailedRead(problem);
      // The follower must know that the parts of this turn are still due.
      throw problem;
    } finally {
      clearTimeout(patience);
    }
  }

  /** Also renews the session, and notices its end on a screen that reads nothing. @param {IsDue} isDue */
  async #refreshBar(isDue) {
    if (canOperate() && find('.badge') && isDue('badge', BADGE_MS)) countWaiting().then(showWaiting);
    if (!this.#screen.needsSession || !isDue('session', FOLLOW_MS)) return;

    const session = await api('session');
    if (!session.signed_in) throw new Problem(401);
    // Another tab can have signed in with another key.
    if (me) me = session;
  }

  #handleFailedRead(problem) {
    this.#isRetrying = true;
    if (!(problem instanceof Problem)) reportError(problem);
    // The first API key ends the session that has created it, and is shown only once.
    const mustStay = find('[data-irreplaceable], dialog #no:disabled');
    if (problem.isUnanswered === false && !mustStay) this.#fail(problem);
    else showOutOfDate();
  }

  async signIn(key) {
    me = await api('session', { method: 'POST', body: { key } });
  }

  // The session has ended during work. `effect` says what became of that work.
  signInAgain(effect = '') {
    this.#askForKey({ reason: html`${effect && html`<b>${effect}</b>`} ${common().sessionEnded}` });
  }

  async act(button) {
    const own = {
      reload: () => this.load(true),
      signOut,
    };
    try {
      await (this.#screen.actions?.[button.dataset.do] ?? own[button.dataset.do])(button, this.words, this);
    } catch (problem) {
      if (!(problem instanceof Problem)) throw problem;
      if (problem.status === 401 && !find('[data-irreplaceable]')) return this.#fail(problem);
      notice(problemText(problem));
      button.disabled = false;
    }
  }

  #show(markup, title, moveFocus) {
    if (typeof this.#stop === 'function') this.#stop();
    this.#stop = undefined;
    this.#hasFailed = false;
    this.#drawings++;
    this.#markup = String(markup);
    document.title = `${title} · Dibs`;
    // The focus moves when the screen is another one.
    if (moveFocus) app.innerHTML = markup;
    else replaceContent(app, markup);
    showTestClock();
    if (moveFocus) {
      notice('');
      find('h1')?.focus({ preventScroll: true });
      scrollTo(0, 0);
    }
    // After the paint, because the number needs a survey.
    requestAnimationFrame(() => setTimeout(() => canOperate() && find('.badge') && waiting().then(showWaiting)));
  }

  #fail(problem) {
    if (!(problem instanceof Problem)) throw problem;
    if (problem.status === 401 && this.#screen.needsSession) return this.signInAgain();
    this.#dropData();
    const markup = Failed(common(), problem);
    // The page tries again by itself, which must not move the focus each time.
    if (String(markup) !== this.#markup) this.#show(markup, common().error, true);
    this.#hasFailed = true;
  }

  // A dialog that is removed without closing never continues its action, which would need the data.
  #dropData() {
    this.data = undefined;
    for (const dialog of document.querySelectorAll('dialog')) dialog.remove();
    markCurrent();
  }

  /** @param {{ isWrong?: boolean, reason?: unknown }} [options] */
  #askForKey({ isWrong = false, reason } = {}) {
    me = undefined;
    this.#dropData();
    this.#show(SignIn(common(), { isWrong, reason }), common().signIn, true);
    find('#key')?.focus();
    find('.sign-in')?.addEventListener('submit', async (event) => {
      event.preventDefault();
      try {
        await this.signIn(find('#key').value);
        this.load(true);
      } catch (problem) {
        if (problem instanceof Problem && problem.status === 401) this.#askForKey({ isWrong: true, reason });
        else this.#fail(problem);
      }
    });
  }
}

/** @param {Screen} screen */
export function mount(screen) {
  const page = new Page(screen);
  addEventListener('hashchange', () => page.load(true));
  darkScheme.addEventListener('change', () => page.data && page.draw());
  app.addEventListener('click', (event) => {
    const button = event.target.closest('[data-do], [data-look], .skip');
    if (button?.matches('.skip')) {
      event.preventDefault();
      find('h1').focus();
    } else if (button?.dataset.look) {
      switchLook(button.dataset.look);
      if (page.data) page.draw();
      else page.load();
      find(`[data-look=${button.dataset.look}]`)?.focus();
    } else if (button) {
      page.act(button);
    }
  });
  for (const [type, handler] of Object.entries(screen.on ?? {})) {
    app.addEventListener(
      type,
      (event) => page.data && !event.target.closest('dialog') && handler(event, page.words, page),
    );
  }
  if (screen.needsSession ?? true) watchSignOut();
  guardTaps();
  watchVersion();
  page.load();
}
