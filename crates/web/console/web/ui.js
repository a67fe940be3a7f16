// The frame of every page: menu, language, theme, sign-in, and the cycle of loading and drawing.
import { find } from './actions.js';
import { api, params, Problem, repeat } from './api.js';
import { common, problemText } from './common-words.js';
import { flag, html, Icon } from './html.js';
import { replaceContent, watchTyping } from './redraw.js';
import { signOut, watchSession } from './session.js';
import { guardTaps } from './taps.js';
import { showTestClock, watchTestClock } from './test-clock.js';
import { waiting } from './waiting.js';

const root = document.documentElement;
const app = find('#app');
const query = new URLSearchParams(location.search);
const darkScheme = matchMedia('(prefers-color-scheme: dark)');

export const isWall = query.has('wall');
// The answer of `/v1/session`.
export let me;
let signInDays;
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
  const Badge = html`<span class="badge" hidden><span id="waiting"></span><span class="hidden"> ${t.open}</span></span>`;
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
  find('.notice')?.remove();
  if (!text) return;
  const Reload = button && html`<button class="plain" id="reload">${button}</button>`;
  app.insertAdjacentHTML('beforebegin', html`<p class="notice" role="status">${Icon('alert')}${text}${Reload}</p>`);
  find('#reload')?.addEventListener('click', () => location.reload());
}
export const setOffline = (isOffline) => notice(isOffline && common().offline);

// The number of open decisions, in the menu.
export function showWaiting(number) {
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
  repeat(async () => {
    const answer = await fetch('index.html', { method: 'HEAD', cache: 'no-store' }).catch(() => undefined);
    const tag = answer?.headers.get('etag');
    first ??= tag;
    if (tag && tag !== first) {
      if (isInUse()) notice(common().updated, common().reload);
      else location.reload();
    }
    return 60_000;
  });
}

/**
 * @typedef {object} Screen
 * @property {any} words texts by language, with a `title`
 * @property {(asked: URLSearchParams, shown?: any) => any} load returns the data for the address. `shown` is the data that it refreshes
 * @property {(t: any, data: any) => any} view returns the markup
 * @property {(app: any, t: any, data: any, page: Page) => any} [run] starts timers and listeners, and can return what stops them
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
  #latest = 0;
  #clockIsKnown = watchTestClock(() => isInUse() || this.load(false, isInUse));

  /** @param {Screen} screen */
  constructor(screen) {
    this.#screen = { needsSession: true, ...screen };
  }

  get words() {
    return this.#screen.words[root.lang];
  }

  draw(moveFocus = false) {
    const { view, run, hasOwnBar } = this.#screen;
    this.#show(html`${!isWall && !hasOwnBar && Bar()}${view(this.words, this.data)}`, this.words.title, moveFocus);
    this.#stop = run?.(app, this.words, this.data, this);
  }

  /** @param {() => unknown} keepsPage is asked when the data has arrived, because somebody may have begun to type */
  async load(moveFocus = false, keepsPage = () => false) {
    const number = ++this.#latest;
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
      if (number !== this.#latest || keepsPage()) return;
      this.data = data;
      this.draw(moveFocus && !hasTyped());
    } catch (problem) {
      if (number === this.#latest) this.#fail(problem);
    }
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
      notice(problemText(problem));
      button.disabled = false;
    }
  }

  #show(markup, title, moveFocus) {
    if (typeof this.#stop === 'function') this.#stop();
    this.#stop = undefined;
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
    this.data = undefined;
    this.#show(Failed(common(), problem), common().error, true);
  }

  /** @param {{ isWrong?: boolean, reason?: unknown }} [options] */
  #askForKey({ isWrong = false, reason } = {}) {
    me = this.data = undefined;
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
  if (screen.needsSession ?? true) watchSession(() => Boolean(me));
  guardTaps();
  watchVersion();
  page.load();
}
