// A client for campaigns of Dibs, without a user interface.
//
//   const summer = new Dibs('summer', { token });
//   summer.addEventListener('change', () => draw(summer.state, summer.answer));
//   summer.start();
//   button.onclick = () => summer.claim();

const TIMEOUT = 10_000;
const LONGEST_PAUSE = 20_000;
// After this time, a press without an answer is not sent again by itself.
const PRESS_VALID = 10 * 60_000;
// The clock is set within this time before an opening. It covers the longest pause between two looks.
const CLOCK_VALID = 10 * 60_000;
// The server accepts a token for this time after its end.
const LEEWAY = 60_000;
// A tab that returns asks for everything, at most once in this time.
const RETURN_PAUSE = 15_000;
// A longer timer would overflow, and fire at once.
const LONGEST_TIMER = 2 ** 31 - 1;
// Every answer of Dibs that is no problem has one of these fields.
const MARKS = ['now', 'verdict', 'choices', 'coupons', 'qr'];

// Time since the page was opened. Nobody can set this clock.
const running = () => performance.now();
const random = (from, to) => from + Math.random() * (to - from);
// Whether sending the same request again could give another answer.
const isFinal = ({ status, body }) => body !== undefined && status < 500 && status !== 408 && status !== 429;
const isPending = (press) => press?.key && Date.now() - press.at < PRESS_VALID;
const isWaiting = (answer) => answer?.waitlist_position || answer?.verdict === 'waitlisted';
// Whether another choice, quantity or user may still win.
const isPartlySoldOut = ({ verdict, limit }) =>
  verdict === 'sold_out' && (limit?.remaining > 0 || limit?.per.some((key) => key !== (limit.period ?? 'round')));

// Returns a digest of what stays the same when a token is renewed, and the times of a JWT. No token is the user ''.
export function readToken(token) {
  let name = token || '',
    isJwt = false,
    issuedAt,
    endsAt;
  try {
    const claims = JSON.parse(atob(token.split('.')[1].replace(/-/g, '+').replace(/_/g, '/')));
    name = JSON.stringify([claims.iss, claims.sub ?? { ...claims, exp: 0, iat: 0, nbf: 0, jti: 0 }]);
    [issuedAt, endsAt] = [claims.iat, claims.exp].map((time) => (time < 1e12 ? time * 1_000 : time));
    isJwt = true;
  } catch {
    /* not a JWT */
  }
  const hash = (prime) => [...String(name)].reduce((sum, c) => Math.imul(sum ^ c.charCodeAt(0), prime), 1) >>> 0;
  const user = name && `${hash(16_777_619)}-${hash(1_540_483_477)}`;
  return { user, issuedAt, endsAt, isJwt, isLink: /^dl_/.test(name) };
}

// The state of a win. A coupon can end while the page is open. A recall counts before it has reached the win.
export function stateAt(win, now) {
  if (win.recall_reason) return 'cancelled';
  const hasEnded = win.has_ended || Date.parse(win.valid_until) <= now;
  return ['won', 'queued'].includes(win.state) && hasEnded ? 'ended' : win.state;
}

// Whether the status says that a queued win has been admitted.
export const hasTurn = (win, campaign) => win?.state === 'queued' && !(campaign?.admitted < win.queue_number);

export class Dibs extends EventTarget {
  #id;
  #url;
  #token;
  #hasLink;
  #tokenShownFor;
  // The token at the last look.
  #lastToken;
  // The token of the last answered lookup.
  #askedWith;
  #askedInDraw;
  #memory;
  #claiming;
  #timer;
  #isStarted;
  #isUnsure;
  #wish;
  #hasChosenAgain;
  #answerRound;
  // The opening that a `not_open` has named for this choice or user, and the one that the page has set.
  #refusedUntil;
  #choiceOpensAt;
  // When the latest claim was queued.
  #queuedAt = 0;
  // When the page was opened or shown again, or its coupon changed, as `running()`.
  #shownAt = running();
  // Whether this page has claimed since it was last shown.
  #hasJustClaimed = false;
  // Number of changes of the user. An answer for an earlier one is dropped.
  #turn = 0;
  // Increases with each lookup, answer and token. A lookup is dropped if this changed meanwhile.
  #lookupEpoch = 0;
  #longestInterval = Infinity;
  // Whether a return of the tab waits for its look, and when the last such look was, as `Date.now()`.
  #hasReturned = false;
  #returnedAt = -Infinity;
  // Whether the user must be looked up, whatever the page knows.
  #isLookupDue = false;
  // The latest answered press of this browser that this page knows of. Another tab can make the next one.
  #knownPress;
  // Number of failed looks in a row, and whether the latest lookup has failed.
  #failures = 0;
  #isLookupLost = false;
  // The choice and quantity of the press in flight.
  #pressedWish;
  #clock;

  // What everybody sees: `state`, `opens_at` and more. `undefined` before the first answer.
  campaign;
  // The latest answer to this user: a coupon, a place in line or a refusal.
  answer;
  // The latest coupon. It stays after a refusal.
  win;
  // Number of lost answers to the current press, and the time of its next try as `performance.now()`.
  lost = 0;
  retryAt;
  // Number of returns of the tab after which the page has asked. What else it shows is read again then.
  returns = 0;
  // Whether to ask for the user although this browser has done so before.
  mustAsk = false;
  // The latest answer to a press that has not got as far as a verdict.
  #rejection;
  // A token that the server has accepted long after its end. Tokens do not follow a test clock.
  timelessToken;

  // `token` is the user's JWT or link token, or a function that returns one. `url` is the address of Dibs. Only
  // scripts that Dibs sends know it.
  /** @param {string} campaign @param {{ token?: any, url?: string | URL }} [options] */
  constructor(campaign, { token, url = import.meta.url } = {}) {
    super();
    this.#url = new URL(`v1/campaigns/${encodeURIComponent(campaign)}/`, url);
    this.#id = campaign;
    this.#token = token;
    this.#memory = new Memory(`dibs:${this.#url}`);
    this.#identify(token);
    this.#clock = new Clock(new Memory(`dibs-clock:${this.#url}`));
  }

  set token(token) {
    if (token === this.#token) return;
    this.#token = token;
    this.#identify(token);
    this.#lookupEpoch++;
    this.#tokenShownFor = undefined;
    if (this.#isStarted) this.start();
    this.#changed();
  }

  // Another user must neither see the coupon of the one before, nor continue that press. A new press belongs to
  // the user who has the token now. The user of a function is unknown until it is called.
  #identify(token, isNewPress = false) {
    const { user, isLink } = typeof token === 'function' ? { user: undefined, isLink: false } : readToken(token);
    const before = this.#memory.user;
    this.#memory.user = user;
    this.#hasLink = isLink;
    if (before === undefined || before === user) return;
    this.#lookupEpoch++;
    this.answer = this.win = this.#askedInDraw = this.#refusedUntil = undefined;
    if (isNewPress) return;
    this.#turn++;
    this.#claiming = undefined;
  }

  async #fetchToken(isNewPress = false) {
    const source = this.#token;
    if (typeof source !== 'function') return source;
    const token = await source();
    if (source === this.#token) this.#identify(token, isNewPress);
    return token;
  }

  // A personal link also works on a server without a login.
  get #hasLogin() {
    return this.campaign?.users !== 'body' || this.#hasLink;
  }

  // The server's time in milliseconds.
  now() {
    return this.#clock.now();
  }

  // One word for what a page should show.
  get state() {
    const { answer, campaign } = this;
    if (this.#claiming) return 'asking';
    if (!this.#hasLogin) return 'not_configured';
    if (answer?.type === 'urn:dibs:problem:user_unknown') return 'user_unknown';
    if (answer?.type === 'urn:dibs:problem:unknown_campaign') return 'unknown_campaign';
    if (answer?.draw) return 'entered';
    if (isWaiting(answer) && !this.#isRoundOver) return 'waitlisted';
    if (['held', 'queued'].includes(answer?.state)) return this.stateOf(answer);
    if (answer?.state && !this.#isOutdated) return this.stateOf(answer);
    if (campaign?.backend_only && !this.#hasLink) return 'not_configured';
    if (this.#refusal) return this.#refusal;
    if (!campaign || this.#isUnsure) return 'loading';
    if (this.choiceOpensAt) return 'scheduled';
    if (campaign.draw === 'drawn' && campaign.state === 'sold_out') {
      const known = this.#memory.user && this.#memory.read();
      if (answer?.draw_entry || (known?.hasPressed && known.round === this.#round)) return 'not_drawn';
    }
    return this.#isOpen && campaign.needs_choice && !this.#wish?.includes('"choice"') ? 'choice_needed' : this.#phase;
  }

  // Whether the page is still loading because its requests fail.
  get isUnreachable() {
    return this.state === 'loading' && (this.isOutOfDate || Boolean(this.#isUnsure));
  }

  // Whether the latest look at the server has failed.
  get isOutOfDate() {
    return this.#failures > 0;
  }

  // The choice and quantity of a press that has no answer yet. They can be those of an earlier visit.
  get pressed() {
    return this.#claiming && this.#pressedWish && JSON.parse(this.#pressedWish);
  }

  stateOf(win) {
    return stateAt(win, this.now());
  }

  // Estimated milliseconds until the turn of a queued win. `Infinity` while the pace is 0.
  waitOf(win) {
    const { now, admitted, pace_per_minute: pace } = this.campaign ?? {};
    if (pace === undefined || !(admitted < win?.queue_number)) return 0;
    // A status from before the claim can be from before the opening, when no queue was moving.
    const elapsed = this.now() - Math.max(Date.parse(now), this.#queuedAt);
    return Math.max(0, ((win.queue_number - admitted) / pace) * 60_000 - elapsed);
  }

  // The opening of this user's choice or group, while it is ahead.
  get choiceOpensAt() {
    if (['paused', 'closed'].includes(this.#phase)) return undefined;
    const after = this.#phase === 'scheduled' ? Date.parse(this.campaign.opens_at) : this.now();
    return [this.#refusedUntil, this.#choiceOpensAt].find((time) => Date.parse(time) > after);
  }

  set choiceOpensAt(time) {
    if (time === this.#choiceOpensAt) return;
    this.#choiceOpensAt = time;
    this.#plan();
  }

  get #phase() {
    const { state, opens_at, waitlist } = this.campaign ?? {};
    if (state === 'scheduled' && this.now() >= Date.parse(opens_at)) return 'open';
    return state === 'sold_out' && waitlist ? 'waitlist' : state;
  }

  get #isOpen() {
    return ['open', 'waitlist'].includes(this.#phase);
  }

  // Number of the latest round that has begun.
  get #round() {
    const round = this.campaign?.round;
    return round && round.number - (this.now() < Date.parse(round.opens_at) ? 1 : 0);
  }

  get #isRoundOver() {
    return (this.answer?.round ?? this.#answerRound) < this.#round;
  }

  // Whether the answer is for an earlier round or choice.
  get #isOutdated() {
    return this.#phase !== 'closed' && (this.#isRoundOver || this.#hasChosenAgain);
  }

  // The state after a refusal of this user or choice.
  get #refusal() {
    const { answer } = this,
      name = answer?.type?.split(':').pop();
    if (!name || this.#isOutdated || this.#phase === 'closed') return undefined;
    if (name === 'limit_reached' || name === 'not_eligible') return name;
    if (this.campaign && !this.#isOpen) return undefined;
    if (name === 'closed' && this.campaign?.needs_choice) return 'choice_closed';
    if (answer.field === 'choice') return 'choice_needed';
    if (answer.status === 422 && this.#wish && answer.field !== 'user') return 'invalid';
    if (isPartlySoldOut(answer)) return 'partly_sold_out';
    if (name === 'draw_pending') return name;
    return answer === this.#rejection ? 'rejected' : undefined;
  }

  // Start of the next round, unless a limit stays full in it.
  get nextRoundAt() {
    const round = this.campaign?.round;
    if (!round || this.#phase === 'closed') return undefined;
    if (this.answer?.limit && !this.#isOutdated) return this.answer.opens_at;
    return this.#round < round.number ? round.opens_at : round.next_opens_at;
  }

  // Whether the user can press now.
  get canClaim() {
    const { state, campaign } = this;
    if (state === 'expired' && !campaign?.round) return campaign?.state === 'open' || campaign?.waitlist === true;
    if (state === 'held' || state === 'queued') return this.#isOpen && Boolean(this.#isOutdated);
    return (
      this.#isOpen && ['open', 'waitlist', 'expired', 'partly_sold_out', 'draw_pending', 'rejected'].includes(state)
    );
  }

  // Leaves the latest answer behind, so that the user can press for another coupon.
  startOver() {
    this.#hasChosenAgain = true;
    this.#changed();
  }

  // Keeps the state current until `stop()`. Continues a press whose answer was lost, also after a reload.
  start() {
    this.#isStarted = true;
    globalThis.document?.addEventListener('visibilitychange', this.#wake);
    globalThis.addEventListener?.('online', this.#wake);
    this.#resume();
    return this.#look();
  }

  // Behind a gateway, the page cannot tell whether the same user is back. It only looks for the result then.
  async #resume() {
    if (typeof this.#token === 'function') await this.#fetchToken().catch(() => undefined);
    if (this.#memory.user && isPending(this.#memory.read())) this.claim();
  }

  stop() {
    this.#isStarted = false;
    clearTimeout(this.#timer);
    globalThis.document?.removeEventListener('visibilitychange', this.#wake);
    globalThis.removeEventListener?.('online', this.#wake);
  }

  // Asks for the state of the campaign, and for this user's coupon if there may be one. Returns the state.
  status() {
    return this.#refresh();
  }

  async #refresh(isPoll = false) {
    const shared = await this.#ask('status');
    this.#isLookupLost = false;
    if (shared.body?.now) {
      this.#clock.advanceTo(Date.parse(shared.body.now));
      this.campaign = shared.body;
      this.#longestInterval = Infinity;
      // The whole campaign opens then, and the status tells if staff move that time.
      if (Date.parse(shared.body.opens_at) >= Date.parse(this.#refusedUntil)) this.#refusedUntil = undefined;
      this.#answerRound ??= this.#round;
      const mustShowToken = this.#markTokenIfDue() || this.#hasDoubtfulToken;
      this.#lastToken = this.#token;
      if (!this.#claiming && this.#mayHaveNews(isPoll)) await this.#askForUser();
      else if (mustShowToken || this.#needsClock()) await this.#checkLogin();
    } else if (isFinal(shared)) {
      this.answer = shared.body;
    }
    this.#failures = isFinal(shared) && !this.#isLookupLost ? 0 : this.#failures + 1;
    this.#changed();
    return this.state;
  }

  // The values of the choices, and those that are sold out.
  async choices(given = {}) {
    return (await this.#ask(`choices?${new URLSearchParams(given)}`)).body;
  }

  // All coupons of this user in the campaign.
  async wins() {
    const { body } = await this.#ask('../../users/me/coupons');
    return body?.coupons?.filter((win) => win.campaign === this.#id);
  }

  // A text as a QR code and a barcode.
  async symbols(text) {
    return (await this.#ask('../../symbols', { method: 'POST', body: JSON.stringify({ text }) })).body;
  }

  // Gives up the place on the waitlist or in a draw. The turn may have come meanwhile, so the server is asked first.
  // Returns whether the server has confirmed that the user no longer waits.
  async leave() {
    const answer = (await this.#askForUser()) ?? this.answer;
    if (isWaiting(answer)) {
      await this.#ask('claims/me/cancel', { method: 'POST' });
      await this.#askForUser();
    }
    this.#followOwnChange();
    return !isWaiting(this.answer) && this.answer?.status !== 401;
  }

  // A unit or a place that the user has given back can open the event again. A cached status tells that a little later.
  #followOwnChange() {
    this.#longestInterval = 4_000;
    this.#changed();
    this.#plan();
  }

  confirm(rank) {
    return this.#changeWin('confirm', rank);
  }
  cancel(rank) {
    return this.#changeWin('cancel', rank);
  }

  // Without a rank, `cancel` could give up a place on the waitlist. The server refuses 0.
  async #changeWin(action, rank = 0) {
    const { body } = await this.#ask(`claims/me/${action}`, { method: 'POST', body: JSON.stringify({ rank }) });
    if (body?.rank && body.rank === this.win?.rank) {
      this.win = body;
      if (!isWaiting(this.answer)) this.#setAnswer(body);
      await this.#refresh();
      this.#followOwnChange();
    }
    return body;
  }

  // Sets the choice and quantity of the next presses.
  choose({ choice, quantity }) {
    const wish = choice || quantity !== undefined ? JSON.stringify({ choice, quantity }) : undefined;
    if (wish === this.#wish) return;
    this.#wish = wish;
    this.#refusedUntil = undefined;
    this.#hasChosenAgain = true;
    this.#changed();
    // A refusal does not say whether the pause is that of one choice or of the whole campaign.
    if (this.#isStarted && this.state === 'paused' && this.answer?.verdict === 'paused') this.#look();
    else if (this.campaign) this.#plan();
  }

  // Presses the button. Asks until the server has decided, and returns its answer. Another call in the meantime is the
  // same press.
  claim(wish) {
    if (wish) this.choose(wish);
    const turn = this.#turn;
    this.#claiming ??= this.#press(turn).finally(() => {
      if (turn !== this.#turn) return;
      this.#claiming = this.retryAt = this.#pressedWish = undefined;
      this.lost = 0;
      this.#changed();
      this.#plan();
    });
    this.#changed();
    return this.#claiming;
  }

  async #press(turn) {
    let token = await this.#fetchToken(true).catch(() => undefined);
    if (turn !== this.#turn) return undefined;
    // The same key is the same press, so a lost answer never costs a second coupon. An answered press is over, and the
    // next one gets a new key. With the old key, a user would get an expired reservation again and again.
    const kept = this.#memory.read();
    const isSameWish = kept?.key && kept.body === this.#wish && (isPending(kept) || !(kept.round < this.#round));
    const isSame = isSameWish || (this.#memory.user && isPending(kept));
    const { key, body, round, rankBefore } = isSame ? kept : this.#newPress();
    this.#memory.write({ key, body, round, rankBefore, at: Date.now() });
    this.#pressedWish = body;
    while (turn === this.#turn) {
      const reply = await this.#ask('claims', { method: 'POST', body, headers: { 'Idempotency-Key': key } }, token);
      token = undefined;
      // The clocks of two servers can differ a little.
      const isEarly = reply.status === 425 && Date.parse(reply.body?.opens_at) - this.now() < 2_000;
      // Only the status tells whether the choice or the whole campaign has closed.
      if (reply.body?.verdict === 'closed' && this.campaign?.needs_choice) await this.status();
      if (turn !== this.#turn) break;
      if (isFinal(reply) && !isEarly) return this.#accept(reply, key);
      // Random, because everybody has lost the answer at the same moment.
      const pause = reply.retryAfter + random(0.5, 1) * Math.min(LONGEST_PAUSE, 500 * 2 ** this.lost++);
      this.retryAt = running() + pause;
      this.#changed();
      const woken = new AbortController();
      await new Promise((resolve) => {
        setTimeout(resolve, pause);
        globalThis.addEventListener?.('online', resolve, { signal: woken.signal });
      });
      woken.abort();
    }
  }

  #newPress() {
    const key = crypto.getRandomValues(new Uint32Array(4)).join('-');
    return { key, body: this.#wish, round: this.#round, rankBefore: this.win?.rank };
  }

  #accept({ status, body }, key) {
    this.#followRound();
    this.#answerRound = body.round ?? this.#round;
    this.#hasChosenAgain = false;
    this.#hasJustClaimed = true;
    this.#failures = 0;
    this.#knownPress = key;
    // An earlier try may have won before the token expired. So the press is not over until the user is known again.
    if (status !== 401) this.#memory.write({ hasPressed: true, round: this.#answerRound, answered: key });
    const state = { sold_out: 'sold_out', paused: 'paused', closed: 'closed', not_open: 'scheduled' }[body.verdict];
    // A timed pause applies to everybody, so the status tells when it ends.
    const { reopens_at, opens_at = this.campaign?.opens_at } = body;
    this.#refusedUntil = state === 'scheduled' && !reopens_at ? body.opens_at : undefined;
    if (body.state === 'queued') this.#queuedAt = this.now();
    const isOfChoice = isPartlySoldOut(body) || (this.campaign?.needs_choice && /closed|scheduled/.test(state));
    if (state && this.campaign && (reopens_at || !isOfChoice)) {
      this.campaign = { ...this.campaign, state, waitlist: false, opens_at, reopens_at };
    }
    if (state === 'sold_out' && this.#isStarted && !body.limit) this.#askForNumber();
    if (status >= 400 && !body.verdict) this.#rejection = body;
    this.#setAnswer(body);
    if (body.verdict === 'limit_reached' && this.#isStarted) this.#askForOwn();
    return body;
  }

  // The user's own entry or coupon from another device can fill the limit. Then this page shows it.
  async #askForOwn() {
    const epoch = this.#lookupEpoch;
    const { body } = await this.#ask('claims/me');
    if (epoch !== this.#lookupEpoch) return;
    if (body?.draw) this.#setAnswer(body);
    else if (body?.rank) this.win = body;
    this.#changed();
    this.#plan();
  }

  #setAnswer(body) {
    this.#lookupEpoch++;
    if (body.state !== this.answer?.state) {
      this.#hasChosenAgain = false;
      this.#shownAt = running();
    }
    if (body.rank) this.win = body;
    this.answer = body;
  }

  // Ends a round without a request, because all pages do this at the same moment.
  #followRound() {
    const { round, state } = this.campaign ?? {},
      end = Date.parse(round?.closes_at),
      opens_at = round?.next_opens_at;
    if (!(this.now() >= end) || state === 'closed') return;
    const next = {
      state: state === 'paused' ? state : 'scheduled',
      opens_at,
      remaining: undefined,
      round: { number: round.number + 1, opens_at },
    };
    this.campaign = { ...this.campaign, ...(opens_at ? next : { state: 'closed' }) };
    // The end of the next round is unknown until the next look.
    this.#longestInterval = Math.max(500, (end - Date.parse(round.opens_at)) / 3);
  }

  // Who came too late learns the own number in the line. The server knows it only after a moment, and not all may ask
  // at once.
  #askForNumber() {
    setTimeout(
      async () => {
        if (!this.#isStarted || this.state !== 'sold_out') return;
        await this.#askForUser();
        this.#changed();
      },
      random(3_000, 30_000),
    );
  }

  // A million open pages must not ask for a million users. So each browser asks once, and again only while something
  // can change.
  #mayHaveNews(isPoll) {
    if (!this.#hasLogin) return false;
    if (this.#isLookupDue) return true;
    // A customer signs in elsewhere, and then returns to the page.
    if (this.state === 'user_unknown') return !isPoll || this.#askedWith !== this.#token;
    // The shared status tells when the draw is over.
    if (this.answer?.draw && this.campaign.draw === 'due' && !this.#isRoundOver) return false;
    // The user may have entered on another device.
    if (this.#askedInDraw !== this.#drawStage) return true;
    if (isWaiting(this.answer) || (this.win?.quantity && this.win.state === 'held')) return true;
    if (hasTurn(this.win, this.campaign)) return true;
    const known = this.#memory.read();
    if (known?.answered && known.answered !== this.#knownPress) return true;
    if (this.answer) return ['won', 'redeemed', 'held', 'entered'].includes(this.state);
    return (
      this.mustAsk || !known || known.hasPressed || known.key || !['scheduled', 'open'].includes(this.campaign.state)
    );
  }

  get #drawStage() {
    return this.campaign?.draw && `${this.#round} ${this.campaign.draw === 'drawn'}`;
  }

  get #opensAt() {
    const { state, opens_at } = this.campaign;
    return Date.parse(this.choiceOpensAt ?? (state === 'scheduled' ? opens_at : this.nextRoundAt));
  }

  // The server remembers a token that it has seen, and then needs less time for the press. So a page shows its token
  // once in the minute before each opening.
  #markTokenIfDue() {
    const opensAt = this.#opensAt;
    const usesToken = this.#token && (this.campaign.users === 'jwt' || this.#hasLink);
    if (!usesToken || !(opensAt - this.now() < 60_000) || this.#tokenShownFor === opensAt) return false;
    this.#tokenShownFor = opensAt;
    return true;
  }

  // Only the server can say whether a new token has really ended.
  get #hasDoubtfulToken() {
    return this.#token !== this.#lastToken && this.#hasLogin && this.#hasEnded(this.#token);
  }

  #hasEnded(token) {
    return readToken(token).endsAt + LEEWAY < this.now();
  }

  // A cached status is up to two seconds old, and a button that opens so late loses. `claims/me` is never cached.
  #needsClock() {
    const opensAt = this.#opensAt;
    const isSoon = this.now() < opensAt && opensAt - this.now() < CLOCK_VALID;
    return this.#hasLogin && isSoon && !this.#clock.isSetSince(opensAt - CLOCK_VALID);
  }

  // Sets the clock and shows the token. A page must not count down to a press that will be refused.
  async #checkLogin() {
    const epoch = this.#lookupEpoch;
    const { status, body } = await this.#ask('claims/me');
    if (status === 401 && body && !this.#claiming && epoch === this.#lookupEpoch) this.#setAnswer(body);
  }

  async #askForUser() {
    const epoch = ++this.#lookupEpoch,
      stage = this.#drawStage,
      answered = this.#memory.read()?.answered;
    const reply = await this.#ask('claims/me');
    if (this.#claiming || epoch !== this.#lookupEpoch) return reply.body;
    // Without an answer, "sold out" could be wrong for a winner.
    this.#isUnsure = !this.answer && !isFinal(reply);
    this.#isLookupDue = this.#isLookupLost = !isFinal(reply);
    if (!isFinal(reply)) return undefined;
    this.#knownPress = answered;
    this.#askedInDraw = stage;
    this.#askedWith = this.#token;
    this.#setAnswer(reply.body);
    if (reply.status !== 401) this.#noteLookup(reply);
    return reply.body;
  }

  // A lookup can bring the result of a press whose answer was lost. The next press is another one, and needs a new key.
  #noteLookup({ status, body }) {
    const known = this.#memory.read();
    const isResult = isWaiting(body) || body.rank !== known?.rankBefore;
    const found = status === 200 && { hasPressed: true, ...(isResult && { key: undefined }) };
    this.#memory.write({ ...known, ...found });
  }

  // Sends a request. There is a `body` only if Dibs has answered: proxies and hotel networks have answers of their own.
  /** @param {string} path @param {RequestInit} [request] @param {string} [fetched] @returns {Promise<any>} */
  async #ask(path, { headers, ...options } = {}, fetched = undefined) {
    const turn = this.#turn;
    const abort = new AbortController(),
      timer = setTimeout(() => abort.abort(), TIMEOUT);
    let retryAfter = 0;
    try {
      const token = !/^(status|choices|.*symbols)/.test(path) && (fetched ?? (await this.#fetchToken()));
      if (turn !== this.#turn) return { retryAfter };
      const sent = running();
      const response = await fetch(new URL(path, this.#url), {
        ...options,
        signal: abort.signal,
        cache: 'no-store',
        headers: { ...headers, ...(token && { Authorization: `Bearer ${token}` }) },
      });
      if (path === 'claims/me' && response.status < 500) this.#clock.set(response.headers.get('Dibs-Time'), sent);
      retryAfter = Math.min(60, Number(response.headers.get('Retry-After')) || 0) * 1_000;
      const body = await response.json();
      const isFromDibs = MARKS.some((name) => body[name]) || body.type?.startsWith('urn:dibs:problem:');
      if (isFromDibs && path === 'claims/me' && [200, 401, 404].includes(response.status))
        this.timelessToken = response.status !== 401 && this.#hasEnded(token) ? token : undefined;
      return { status: response.status, body: isFromDibs && turn === this.#turn ? body : undefined, retryAfter };
    } catch {
      return { retryAfter };
    } finally {
      clearTimeout(timer);
    }
  }

  #changed() {
    this.#followRound();
    this.dispatchEvent(new Event('change'));
  }

  #wake = () => {
    if (document.hidden) return;
    this.#shownAt = running();
    this.#hasJustClaimed = false;
    this.#hasReturned = true;
    if (this.#returnIn > 0) this.#plan();
    else this.#look();
  };

  // Time until the look after a return. The device's clock also runs while it sleeps.
  get #returnIn() {
    return this.#hasReturned ? RETURN_PAUSE - Math.abs(Date.now() - this.#returnedAt) : Infinity;
  }

  async #look(isPoll = false) {
    clearTimeout(this.#timer);
    if (this.#returnIn <= 0) {
      this.#hasReturned = false;
      this.#returnedAt = Date.now();
      this.#isLookupDue = true;
      this.returns++;
    }
    await this.#refresh(isPoll);
    this.#plan();
  }

  // Plans the next look at the server. Hidden pages do not look at all.
  #plan() {
    clearTimeout(this.#timer);
    if (!this.#isStarted || this.#claiming || globalThis.document?.hidden) return;
    const opensIn = this.state === 'scheduled' ? this.#opensAt - this.now() : 0;
    const intervals = [this.#interval(opensIn), this.#queueInterval, this.#retryInterval, this.#longestInterval];
    const pause = Math.min(random(0.5, 1.5) * Math.min(...intervals), this.#resultIn, Math.max(0, this.#returnIn));
    const round = this.#phase !== 'closed' && this.campaign?.round;
    const roundIn =
      round && Math.max(1, Date.parse(this.#round < round.number ? round.opens_at : round.closes_at) - this.now());
    const changesIn = Math.min(...[roundIn, opensIn].filter((ms) => ms > 0));
    if (changesIn < pause) {
      // The button opens without a request, because at this moment everybody presses.
      this.#timer = setTimeout(
        () => {
          this.#changed();
          this.#plan();
        },
        Math.min(changesIn, LONGEST_TIMER),
      );
    } else if (pause < Infinity) {
      this.#timer = setTimeout(() => this.#look(true), Math.min(pause, LONGEST_TIMER));
    }
  }

  // A winner's time to pay starts with the draw. So only the seconds after its public value are random.
  get #resultIn() {
    const seedIn = Date.parse(this.answer?.draw?.seed_at) - this.now();
    return seedIn > 0 ? seedIn + random(2_000, 24_000) : Infinity;
  }

  // Even a page that has nothing to wait for tries again, less and less often.
  get #retryInterval() {
    return this.#failures ? Math.min(300_000, 7_500 * 2 ** this.#failures) : Infinity;
  }

  // Staff can change the pace at any time, and the time to pay starts at the turn. So even a long wait polls often.
  get #queueInterval() {
    const { win, campaign } = this;
    if (win?.state !== 'queued' || (hasTurn(win, campaign) && this.state !== 'queued')) return Infinity;
    const isStale = Date.parse(campaign?.now) < this.#queuedAt;
    return isStale ? 2_000 : Math.max(2_000, Math.min(10_000, this.waitOf(win) / 2));
  }

  // Average time between two reads of a coupon. One that was just brought up is probably at a till.
  // Winners of a rush start slower, because they all arrive at once.
  get couponInterval() {
    const shortest = this.#hasJustClaimed ? 15_000 : 5_000;
    return Math.max(shortest, Math.min(60_000, (running() - this.#shownAt) / 6));
  }

  // A signed-out page learns within 30 s that nothing is left.
  get #signedOutInterval() {
    if (!this.campaign || this.#phase === 'closed') return Infinity;
    if (this.#isOpen || this.#phase === 'paused' || this.campaign.reopens_at) return 15_000;
    const opensIn = Date.parse(this.#phase === 'scheduled' ? this.campaign.opens_at : this.nextRoundAt) - this.now();
    return Math.max(15_000, Math.min(300_000, opensIn / 2 || 60_000));
  }

  // Average time between two looks, in milliseconds.
  #interval(opensIn) {
    const { state, campaign } = this;
    if (state === 'user_unknown') return this.#signedOutInterval;
    // Staff can end a pause early, and the page must notice that within 30 s.
    if (state === 'scheduled')
      return this.#isOpen || campaign.reopens_at ? 15_000 : Math.min(300_000, Math.max(20_000, opensIn / 2));
    if (state === 'held') return Math.max(1_000, Math.min(15_000, Date.parse(this.answer.confirm_by) - this.now()));
    // A clerk can undo a redemption.
    if (state === 'won' || state === 'redeemed') return this.couponInterval;
    if (state === 'entered') return this.#resultIn < Infinity ? Infinity : 10_000;
    // A draw leaves all its losers waiting. Those far back ask less often, so a million ask 1,000 times a second.
    if (state === 'waitlisted')
      return Math.max(20_000, 2_000 * Math.sqrt(this.answer.waitlist_position ?? this.answer.position));
    const seconds = {
      loading: 3,
      paused: 5,
      open: 15,
      choice_needed: 15,
      choice_closed: 15,
      waitlist: 30,
      expired: this.#phase === 'paused' ? 5 : 30,
      cancelled: this.#phase === 'closed' ? Infinity : 60,
      sold_out: campaign?.last_win_at ? 60 : 3,
    };
    const mayChange = this.#refusal || (this.#phase !== 'closed' && campaign?.round);
    return (seconds[state] ?? (mayChange ? (this.canClaim ? 30 : 300) : Infinity)) * 1_000;
  }
}

// The server's time. It errs on the late side, because a press that is too early loses more time.
class Clock {
  #memory;
  // The server's time minus the running time.
  #offset = -Infinity;
  // When the clock was last set, and how far it was `ahead` of the device's clock.
  #setting;
  constructor(memory) {
    this.#memory = memory;
  }
  now() {
    return this.#offset + running();
  }
  // Takes the time of a status, which may come from a cache.
  advanceTo(time) {
    if (this.#offset === -Infinity) this.#restore(time);
    this.#offset = Math.max(this.#offset, time - running());
  }
  // Many people reload in the last seconds. They keep the setting, unless it contradicts the status.
  #restore(time) {
    const setting = this.#memory.read(),
      now = Date.now() + setting?.ahead;
    if (!(Math.abs(now - time) < 3_000)) return;
    this.#setting = setting;
    this.#offset = now - running();
  }
  // Takes a time that the server has read between `sent` and now. A gateway may have removed it.
  set(header, sent) {
    const time = Number(header);
    const isEarly = this.#offset > time + 1 - sent;
    if (time) this.#offset = Math.max(isEarly ? -Infinity : this.#offset, time - running());
    this.#setting = { at: this.now(), ahead: this.now() - Date.now() };
    if (time) this.#memory.write(this.#setting);
  }
  // The running time stops while a device sleeps, but the device's clock goes on.
  isSetSince(time) {
    return this.#setting?.at >= time && Date.now() + this.#setting.ahead - this.now() < 25;
  }
}

// What this browser remembers of the user's press or of the clock. Some browsers inside apps have no storage. Then the
// page itself remembers it.
class Memory {
  #name;
  #value;
  // What another user has written is not read.
  user;
  constructor(name) {
    this.#name = name;
  }
  read() {
    let value = this.#value;
    try {
      value = JSON.parse(localStorage.getItem(this.#name) ?? 'null') ?? value;
    } catch {
      /* no storage */
    }
    return value?.user === this.user ? value : undefined;
  }
  write(value) {
    this.#value = { ...value, user: this.user };
    try {
      localStorage.setItem(this.#name, JSON.stringify(this.#value));
    } catch {
      /* no storage */
    }
  }
}
