// <dibs-button campaign="summer">: the button, and what becomes of it.
//
// Attributes: `campaign`; `token`, the user's JWT or link token, which can also be `#token=…` in the address of the
// page; `lang`; `sign-in`, `pay` and `shop`, links; `url`, the address of Dibs, if this script comes from elsewhere;
// `choice`, such as `store=a&item=b`; `quantity`. What has `slot="coupon"` is shown with a coupon. With `offer`, which
// the event page sets, the element shows the offer, lets the customer choose, and keeps a copy of the coupons.
import { Dibs, hasTurn } from './dibs-client.js';
import { countdown, draw, inOrder, paintSymbols } from './dibs-scenes.js';
import { LAST_SECONDS, mayHaveOthers, openingOfChoice, viewOf } from './dibs-view.js';
import { Visitor } from './dibs-visitor.js';
import words from './dibs-words.js';

// The choices and what is left of them are read again after this time.
const CHOICES_MS = 10_000;
// A coupon that does not lead the page is read again after this time, on average.
const COUPONS_MS = 60_000;
// A coupon that the server has not confirmed for this time is a copy. Two of the longest pauses are shorter.
const CONFIRMED_MS = 200_000;
// A request for the page is given up after this time.
const PAGE_MS = 10_000;
// A win is new for this time after its response.
const FRESH_MS = 3000;
// After these, the page can be at another entry of the history without having loaded again.
const MOVES = ['hashchange', 'popstate', 'pageshow'];
// A control that a tap has brought up or moved ignores taps for this time.
const GUARD_MS = 500;
// The shop's name and logo on the event page.
const BRAND = 'header > :first-child';
const CONTROLS = 'a, button, summary, .choice';

// Replaces the content of `view`, except for the field that is being edited and its ancestors.
// A new field would lose the caret, the phone's keyboard, and the Korean syllable that is being typed.
function replaceAround(view, markup, focused) {
  const template = Object.assign(document.createElement('template'), { innerHTML: markup });
  /** @type {any} */
  let twin = /search|number/.test(focused?.type) && template.content.getElementById(focused.id);
  if (!twin) return view.replaceChildren(template.content);

  for (let kept = focused; kept !== view; kept = kept.parentNode) {
    const siblings = [...twin.parentNode.childNodes];
    const index = siblings.indexOf(twin);
    for (const old of [...kept.parentNode.childNodes]) if (old !== kept) old.remove();
    kept.before(...siblings.slice(0, index));
    kept.after(...siblings.slice(index + 1));
    twin = twin.parentNode;
  }
}

// Identifies a control and its position across redraws.
function placeOf(control) {
  const { top, left } = control.getBoundingClientRect();
  const name = control.querySelector('input')?.id ?? control.textContent;
  return [name, control.value, control.parentNode.open, Math.round(top), Math.round(left)].join();
}

// Keeps the second half of a double tap away from the controls that the first half has brought up or moved.
class TapGuard {
  #root;
  // The places of all controls at the last tap, and the height of the finger on the screen.
  #places = new Set();
  #fingerY = 0;
  #timer;

  constructor(root) {
    this.#root = root;
  }

  // Call this before the tap has any effect.
  noteTap({ target, clientY }) {
    if (!target.closest(CONTROLS) || target.matches('.waiting')) return;
    this.#places = new Set([...this.#root.querySelectorAll(CONTROLS)].map(placeOf));
    this.#fingerY = clientY;
    this.start();
  }

  // Call this again when a tap has a late effect, such as the server's response.
  start() {
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.stop(), GUARD_MS);
    this.update();
  }

  stop() {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    for (const control of this.#root.querySelectorAll('.guarded')) control.classList.remove('guarded');
  }

  // Call this after each redraw and scroll.
  update() {
    if (!this.#timer) return;
    for (const control of this.#root.querySelectorAll(CONTROLS)) {
      const { top, bottom } = control.getBoundingClientRect();
      // A customer who chooses and then claims is in a race. So that button waits only under the finger.
      const isExempt = control.id === 'claim' && (this.#fingerY < top || this.#fingerY > bottom);
      control.classList.toggle('guarded', !isExempt && !this.#places.has(placeOf(control)));
    }
  }
}

// Frameworks also load this module on their server, which has no elements.
class DibsButton extends (globalThis.HTMLElement ?? Object) {
  static observedAttributes = ['choice', 'quantity', 'token'];
  /** @type {any} */
  client;
  #root;
  #guard;
  #words;
  #offer;
  #shown;
  #timer;
  #options;
  // The coupons of the user, and the rank of the one that the user has opened.
  #wins = [];
  #aside;
  // The coupon of the client when the list was read, and the time from which the list is read again.
  #winBeforeList;
  #listDue = 0;
  #listReads = 0;
  // When each coupon came from the server, by its clock and by that of the device, which also runs during sleep.
  #confirmed = new WeakMap();
  // A confirmation from before the network was last away no longer counts.
  #offlineAt = 0;
  #visitor;
  // Whether the user has left an answer to press again, and the time of the last answer to a press.
  #isChoosing = false;
  #answeredAt;
  // When the countdown began to lead the page.
  #countsSince;
  #symbols = new Map();
  // What each kind of data was last read for.
  #loaded = {};
  // The message in the open question, after its action has failed.
  #failure;
  // Whether the choices could not be read.
  #lacksChoices = false;

  get choice() {
    const text = this.getAttribute('choice');
    return text ? Object.fromEntries(new URLSearchParams(text)) : undefined;
  }
  set choice(value) {
    this.setAttribute('choice', String(new URLSearchParams(value ?? '')));
  }
  get quantity() {
    return this.getAttribute('quantity') ? Number(this.getAttribute('quantity')) : undefined;
  }
  set quantity(value) {
    this.setAttribute('quantity', String(value ?? ''));
  }
  get token() {
    return this.getAttribute('token') || undefined;
  }
  set token(value) {
    this.setAttribute('token', value ?? '');
  }

  // The state of the client, and whether answers are lost.
  get state() {
    const { state, lost } = this.client;
    if (state !== 'asking' || !lost) return state;
    return navigator.onLine ? 'retrying' : 'offline';
  }

  attributeChangedCallback(name) {
    if (!this.client) return;
    if (name === 'token') return this.#setToken(this.token ?? '');
    if (this.#offer) this.#visitor.keepWish({ choice: this.choice, quantity: this.quantity });
    this.client.choose(this);
  }

  connectedCallback() {
    // A property that was set before this script has loaded hides the setter.
    for (const name of DibsButton.observedAttributes.filter((name) => Object.keys(this).includes(name))) {
      const value = this[name];
      delete this[name];
      this[name] = value;
    }
    const language = this.closest('[lang]')?.getAttribute('lang') || navigator.language;
    // The event page gets only its own language.
    this.#words = words[language.startsWith('ko') ? 'ko' : 'en'] ?? Object.values(words)[0];
    this.#offer = JSON.parse(this.getAttribute('offer') ?? 'null');
    const url = new URL(this.getAttribute('url') ?? import.meta.url, document.baseURI);
    // The event page has this for browsers without scripts.
    this.querySelector(':scope > .scene')?.remove();
    this.#root ??= this.#attach(new URL('dibs-button.css', url));
    const campaign = String(this.getAttribute('campaign'));
    this.client = undefined;
    this.#visitor = new Visitor(new URL(`e/${campaign}`, url).href, Boolean(this.#offer));
    const token = this.#visitor.arrive(this.token);
    this.#restoreWish();
    this.#symbols = new Map(this.#visitor.copy?.symbols);
    this.client = new Dibs(campaign, { token, url });
    this.client.mustAsk = this.#visitor.hasNewLink;
    this.client.choose(this);
    this.client.addEventListener('change', () => this.#draw());
    this.#planTick();
    for (const name of MOVES) addEventListener(name, this.#followToken);
    this.#draw();
    this.client.start();
  }

  #restoreWish() {
    if (!this.#offer?.rules) return;
    const { choice, quantity = 1 } = this.#visitor.takeWish();
    const most = Math.min(quantity, this.#offer.rules.max_quantity);
    Object.assign(this, { choice, quantity: most > 1 ? most : undefined });
  }

  // A choice from an address or an earlier visit can have a name that the event lacks. Every press would be refused.
  #dropUnknownChoices() {
    const { campaign } = this.client;
    const names = campaign?.needs_choice ? this.#options?.order : campaign && [];
    const all = Object.entries(this.choice ?? {});
    const known = all.filter(([name]) => names?.includes(name) ?? true);
    if (known.length < all.length) this.choice = Object.fromEntries(known);
  }

  // A link that differs only in its token does not load the page again.
  /** @param {any} [event] */
  #followToken = (event) => event?.persisted === false || this.#setToken(this.token);

  #setToken(given) {
    const { user } = this.#visitor.login;
    const token = this.#visitor.arrive(given);
    const isOther = user !== this.#visitor.login.user;
    if (isOther) [this.#wins, this.#aside, this.#isChoosing, this.#loaded] = [[], undefined, false, {}];
    this.client.mustAsk = this.#visitor.hasNewLink;
    this.client.token = token;
    if (isOther) this.#restoreWish();
    this.#draw();
  }

  disconnectedCallback() {
    clearTimeout(this.#timer);
    for (const name of MOVES) removeEventListener(name, this.#followToken);
    this.client.stop();
  }

  #attach(style) {
    const root = this.attachShadow({ mode: 'open' });
    root.innerHTML = `<link rel="stylesheet" href="${style}"><div id="view"></div><p id="say" role="status"></p>`;
    this.#guard = new TapGuard(root);
    root.addEventListener('click', (/** @type {any} */ event) => {
      this.#guard.noteTap(event);
      this.#act(event.target.closest('[data-do]'));
    });
    root.addEventListener('input', (event) => this.#input(event.target));
    root.addEventListener('focusout', () => this.#showQuantity());
    root.addEventListener('toggle', () => this.#showQuestion(), true);
    // A personal link stays in the address of the other language.
    const other = this.#offer && document.querySelector('header a[lang]');
    other?.addEventListener('click', () => (other.hash = location.hash));
    // Painting changes the size, which an observer must not do itself.
    const sizes = new ResizeObserver(() => requestAnimationFrame(() => paintSymbols(root)));
    sizes.observe(/** @type {any} */ (root.getElementById('view')));
    return root;
  }

  async #act(button) {
    if (this.#visitor.isReplaced) return this.#followToken();
    const { client } = this;
    const show = (rank) => {
      this.#aside = rank;
      this.#isChoosing = false;
      this.#loaded.wins = undefined;
      this.#listDue = 0;
      this.#draw();
    };
    const actions = {
      claim: () => client.claim(),
      leave: () => this.#leave(button),
      cancel: () => this.#cancel(button),
      startOver: () => {
        [this.#isChoosing, this.#aside] = [true, undefined];
        // The quantity of the last win may exceed what the limit still allows.
        if (this.#offer && client.win) this.quantity = undefined;
        client.startOver();
      },
      choose: () => this.#showChoice(),
      copy: () => this.#copy(button),
      less: () => this.#stepQuantity(-1),
      plus: () => this.#stepQuantity(1),
      show: () => show(Number(button.value)),
      back: () => show(undefined),
    };
    const action = actions[button?.dataset.do];
    if (!action) return;
    await action();
    this.#guard.start();
  }

  // The fixed bar would cover the question.
  #showQuestion() {
    this.#root.querySelector('[open]')?.scrollIntoView({ block: 'center' });
    this.#guard.update();
  }

  #showChoice() {
    const open = this.#root.querySelector('fieldset:not(:has(:checked:enabled))');
    open?.scrollIntoView({ block: 'center' });
    open?.querySelector('input:enabled')?.focus({ preventScroll: true });
  }

  #input(field) {
    if (field.type === 'radio') this.choice = { ...this.choice, [field.name]: field.value };
    if (field.type === 'number' && field.value) this.#setQuantity(Math.floor(field.value));
    if (field.type !== 'search') return;
    const part = field.value.trim().toLowerCase();
    const list = field.nextSibling;
    for (const label of list.querySelectorAll('label'))
      label.hidden = !label.children[1].textContent.toLowerCase().includes(part);
    list.lastChild.textContent = list.querySelector('label:not([hidden])') ? '' : this.#words.noMatch;
  }

  #setQuantity(quantity) {
    this.quantity = Math.max(1, Math.min(quantity, this.#offer.rules.max_quantity));
  }

  // Safari leaves the focus in the field when a button is tapped, so the redraw skips the field.
  #stepQuantity(step) {
    this.#setQuantity((this.quantity ?? 1) + step);
    this.#showQuantity();
  }

  // While it is edited, the field can be empty or above the maximum.
  #showQuantity() {
    const field = this.#root.getElementById('quantity');
    if (field) field.value = this.quantity ?? 1;
  }

  // The user, who may have coupons. A place in a later round hides those of earlier rounds from the client.
  get #owner() {
    const { win, answer } = this.client;
    return win?.user ?? (answer?.round > 1 ? answer.user : undefined);
  }

  // The coupons of the user, the latest first, each from the later answer. A shop's own page has only the latest one.
  get #ownWins() {
    const { win } = this.client;
    const listed = this.#wins.filter(({ user }) => user === this.#owner);
    const latest = (win && win === this.#winBeforeList && listed.find(({ rank }) => rank === win.rank)) || win;
    return latest ? [latest, ...listed.filter(({ rank }) => this.#offer && rank !== latest.rank)] : listed;
  }

  // The oldest confirmation among the coupons that can be used.
  get #confirmation() {
    const usable = this.#ownWins.filter((win) => this.client.stateOf(win) === 'won');
    return usable.map((win) => this.#confirmed.get(win)).sort((one, other) => one.local - other.local)[0];
  }

  get #view() {
    const { client } = this,
      { campaign, answer, nextRoundAt, choiceOpensAt } = client;
    const [offer, visitor] = [this.#offer, this.#visitor];
    const now = campaign ? client.now() : Date.now();
    const { choice = {}, quantity = 1 } = client.pressed || this;
    const wish = { choice, quantity };
    const signIn = visitor.signInAddress(this.getAttribute('sign-in'), offer && { ...wish, lang: this.#words.locale });
    const confirmation = this.#confirmation;
    if (!navigator.onLine) this.#offlineAt = Date.now();
    const person = {
      state: this.state,
      answer,
      nextRoundAt,
      choiceOpensAt,
      countsSince: this.#countsSince,
      hadPlace: visitor.hasPlace,
      wish,
      wins: this.#ownWins,
      copy: offer && visitor.copy,
      unconfirmedSince: confirmation?.local <= Math.max(this.#offlineAt, Date.now() - CONFIRMED_MS) && confirmation.at,
      isUnreachable: client.isUnreachable,
      isLink: visitor.login.isLink,
      opened: this.#aside,
      isChoosing: this.#isChoosing,
      answeredAt: this.#answeredAt,
      // A shop that sets the token in its own page also renews it.
      login: (offer || signIn) && !visitor.holds(client.timelessToken) ? visitor.login : undefined,
    };
    const view = viewOf({ campaign, rules: offer?.rules, options: this.#options }, person, now);
    return {
      ...view,
      t: this.#words,
      waitOf: (win) => client.waitOf(win),
      hasOtherAccount: visitor.hasOtherAccount,
      isOutOfDate: client.isOutOfDate,
      lacksChoices: this.#lacksChoices,
      id: this.getAttribute('campaign'),
      offer,
      links: { pay: this.getAttribute('pay'), shop: this.getAttribute('shop'), signIn },
      symbols: this.#symbols.get(view.answer?.code),
    };
  }

  // Reads something once for each `reason`, and draws it. After a lost answer, it tries again a little later.
  async #load(name, reason, read) {
    if (!reason || this.#loaded[name] === reason) return;
    this.#loaded[name] = reason;
    if (!(await read())) setTimeout(() => (this.#loaded[name] = ''), 5_000);
    if (this.isConnected) this.#draw();
  }

  // The client only watches the coupon of its state. The others are read at random times, but not when an opening is near.
  #planList({ has, next, showsWin, isAside = false }) {
    const { state, answer, campaign } = this.client;
    const isAdmitted = (win) => win.rank !== answer?.rank && hasTurn(win, campaign);
    if (this.#loaded.turns !== campaign && has.usable.some(isAdmitted)) this.#listReads++;
    this.#loaded.turns = campaign;
    if (document.hidden || Date.now() < this.#listDue) return;
    const isWatched = (win) =>
      win.state === 'queued' || (win.rank === answer?.rank && /^(won|held|redeemed)$/.test(state));
    const mayChange = [...has.usable, ...has.wins.filter((win) => win.state === 'redeemed')];
    const isQuiet = next.opensIn <= LAST_SECONDS || /asking|user_unknown/.test(state);
    if (this.#listDue && !isQuiet && (isAside || !mayChange.every(isWatched))) this.#listReads++;
    this.#listDue = Date.now() + (0.5 + Math.random()) * (showsWin ? this.client.couponInterval : COUPONS_MS);
  }

  #loadFor({ state, answer, campaign, offer, next }) {
    const { client } = this;
    const revision = campaign?.page_revision;
    this.#load('offer', revision > offer?.rules?.page_revision && revision, () => this.#readOffer(revision));
    this.#load('symbols', /^(won|saved)$/.test(state) && answer.code, async () => {
      const symbols = await client.symbols(answer.code);
      if (symbols) this.#loaded.copied = undefined;
      return symbols && this.#symbols.set(answer.code, symbols);
    });
    const owner = this.#owner;
    const mayList = owner && (this.#listReads || (offer && mayHaveOthers(offer.rules, client.win)));
    const listReason = [owner, client.win?.rank, next.round, this.#listReads, client.returns].join();
    this.#load('wins', mayList && listReason, async () => {
      const { win } = client;
      const wins = await client.wins();
      if (wins && this.#owner === owner)
        [this.#wins, this.#winBeforeList, this.#loaded.copied] = [wins, win, undefined];
      return wins;
    });
    if (!offer || !campaign?.needs_choice || /asking|user_unknown/.test(state)) return;
    if (state === 'queued' && this.#options) return;
    const age = Math.floor(Date.parse(campaign.now) / CHOICES_MS);
    const given = this.#options?.order.length > 1 && this.getAttribute('choice');
    this.#load('choices', [age, given, state, next.round, revision, client.returns].join(), () =>
      this.#readChoices(next),
    );
  }

  // Fetches the terms and texts that staff have edited. The revision in the address bypasses the cached page.
  async #readOffer(revision) {
    const abort = new AbortController();
    setTimeout(() => abort.abort(), PAGE_MS);
    const source = await fetch(`?lang=${this.#words.locale}&revision=${revision}`, { signal: abort.signal })
      .then((response) => response.text())
      .catch(() => '');
    // The head is left out, because the content security policy rejects the styles of another page.
    const page = new DOMParser().parseFromString(source.split('</head>').pop() ?? '', 'text/html');
    const element = page.querySelector('dibs-button');
    const offer = JSON.parse(element?.getAttribute('offer') ?? 'null');
    if (!(offer?.rules?.page_revision >= revision)) return false;

    this.#offer = offer;
    for (const link of ['pay', 'shop', 'sign-in']) this.setAttribute(link, element?.getAttribute(link) ?? '');
    document.querySelector(BRAND)?.replaceWith(page.querySelector(BRAND) ?? '');
    document.title = offer.title;
    return true;
  }

  // What is left of the last choice depends on the others.
  async #readChoices({ round, isLaterRound }) {
    const later = isLaterRound && { round };
    const all = await this.client.choices({ ...later });
    this.#lacksChoices = !all?.order && !this.#options;
    if (!all?.order) return false;
    all.order = inOrder(all.order, all.choices);
    const earlier = all.order.slice(0, -1).map((name) => [name, this.choice?.[name]]);
    if (earlier.length && earlier.every(([, value]) => value)) {
      const last = await this.client.choices({ ...Object.fromEntries(earlier), ...later });
      for (const part of ['remaining', 'sold_out', 'opens_at', 'closed']) all[part] = { ...all[part], ...last?.[part] };
    }
    this.#options = all;
    return true;
  }

  // Notes what the next views and the next visit need.
  #remember() {
    const { client } = this,
      { state, answer } = client;
    if (this.#answeredAt === Infinity && !/asking|user_unknown/.test(state)) this.#visitor.settleAccount();
    if (state === 'asking') [this.#isChoosing, this.#answeredAt] = [false, Infinity];
    else if (this.#answeredAt === Infinity) this.#answeredAt = client.now();
    if (client.campaign) this.#visitor.noteTime(client.now());
    for (const win of [client.win, ...this.#wins])
      if (win && !this.#confirmed.has(win)) this.#confirmed.set(win, { at: client.now(), local: Date.now() });
    if (answer && answer.status !== 401 && client.campaign) this.#visitor.accept();
    if (answer && !/asking|user_unknown/.test(state)) this.#visitor.hasPlace = /waitlisted|entered/.test(state);
    const seen = [answer, client.win];
    if (!this.#offer || !answer || seen.every((part, index) => part === this.#loaded.copied?.[index])) return;
    if (state !== 'user_unknown') this.#visitor.keepCopy(this.#ownWins, this.#confirmation?.at, this.#symbols);
    else if (/^link_/.test(answer.refused_token)) this.#visitor.keepCopy([], client.now());
    this.#loaded.copied = seen;
  }

  #draw() {
    if (this.#offer) this.#dropUnknownChoices();
    if (this.#options) this.client.choiceOpensAt = openingOfChoice(this.#options, this.choice);
    this.#remember();
    const view = this.#view,
      { markup, speech } = draw(view),
      root = this.#root;
    this.#countsSince = view.state === 'scheduled' ? (this.#countsSince ?? view.now) : undefined;
    const isSameState = this.dataset.state === view.state;
    // The button works from the instant of the opening, whatever was tapped before.
    if (this.dataset.state === 'scheduled' && !isSameState && !view.showsWin) this.#guard.stop();
    if (markup !== this.#shown) {
      this.#replace(markup);
      if (root.getElementById('say').textContent !== speech) root.getElementById('say').textContent = speech;
      if (!isSameState) this.#celebrate(view);
      this.dataset.state = view.state;
      this.dispatchEvent(
        new CustomEvent('dibs', { bubbles: true, detail: { state: view.state, answer: view.answer } }),
      );
    }
    if (view.next.mayRenew && view.links.signIn) this.#visitor.renew(view.links.signIn);
    this.#planList(view);
    this.#loadFor(view);
    this.#showTime();
  }

  // Only a win that happens before the user's eyes gets its moment. The class is on an element that a redraw keeps.
  #celebrate({ state, isAside = false }) {
    const hasWaited = ['entered', 'waitlisted', 'queued', 'held'].includes(this.dataset.state ?? '');
    const isNewWin = state === 'won' && !isAside && (hasWaited || this.client.now() - this.#answeredAt < FRESH_MS);
    this.#root.getElementById('view').classList.toggle('winning', isNewWin);
  }

  // Keeps the focus, the searches and the positions of the lists. A new answer is read from the top of the page.
  #replace(markup) {
    const root = this.#root,
      focused = root.activeElement;
    const kept = [...root.querySelectorAll('[type=search], .choices, details')].map(
      ({ id, open, value, scrollTop }) => ({
        id,
        open,
        value,
        scrollTop,
      }),
    );
    const answerOf = () => [...root.querySelectorAll('.answer h2, .code')].map((part) => part.textContent).join();
    const before = answerOf();
    replaceAround(root.getElementById('view'), markup, focused);
    this.#shown = markup;
    if (this.#offer && answerOf() !== before) scrollTo(0, 0);
    for (const { id, value, ...position } of kept) {
      const part = root.getElementById(id);
      if (!part) continue;
      if (value && part !== focused) part.value = value;
      if (value) this.#input(part);
      Object.assign(part, position);
    }
    const failed = root.getElementById(this.#failure?.id)?.querySelector('[open] > .note');
    if (failed) failed.textContent = this.#failure.message;
    else this.#failure = undefined;
    if (focused) (root.getElementById(focused.id) ?? root.querySelector('h2')).focus({ preventScroll: true });
    paintSymbols(root);
    this.#guard.update();
  }

  // Ticks follow the server's clock, so that the seconds change at the same moment on all pages.
  #planTick() {
    this.#timer = setTimeout(() => this.#tick(), Math.ceil(200 - (this.client.now() % 200 || 0)));
  }

  // Some scenes follow from the time alone, such as the last minutes before the opening and the end of a coupon.
  #tick() {
    this.#planTick();
    if (this.#visitor.isReplaced) this.#followToken();
    const second = Math.floor(performance.now() / 1_000);
    if (this.#loaded.second !== second) this.#draw();
    this.#loaded.second = second;
    this.#showTime();
  }

  // Running numbers change in place, and are not announced.
  #showTime() {
    const time = this.#root.getElementById('time');
    const left = time && countdown(this.#words, time.dataset.until - this.client.now());
    if (time && time.innerHTML !== left) time.innerHTML = left;
  }

  async #cancel(button) {
    const win = await this.client.cancel(Number(button.value));
    if (win?.state !== 'cancelled') this.#showFailure(button, this.#words.notCancelled);
    this.#listReads++;
    this.#draw();
  }

  async #leave(button) {
    if (!(await this.client.leave())) this.#showFailure(button, this.#words.notLeft);
  }

  // The message takes the place of the consequence in the question of this button.
  #showFailure(button, message) {
    const question = this.#root.getElementById(button.parentNode.id);
    if (!question) return;
    this.#failure = { id: question.id, message };
    this.#root.getElementById('say').textContent = question.querySelector('.note').textContent = message;
  }

  async #copy(button) {
    const code = this.#root.querySelector('.code');
    try {
      await navigator.clipboard.writeText(code.textContent);
      this.#root.getElementById('say').textContent = button.textContent = this.#words.copied;
    } catch {
      // Some browsers inside apps do not allow it. Then the selected code can be copied by hand.
      getSelection()?.selectAllChildren(code);
    }
  }
}

// A page can load this module twice, from a bundle and from Dibs.
if (!globalThis.customElements?.get('dibs-button')) globalThis.customElements?.define('dibs-button', DibsButton);
