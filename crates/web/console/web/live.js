// The event as it happens: countdown, the moment itself, the opening in slow motion, the proof.
import { copy, find, say } from './actions.js';
import { api, campaignPath, params, serverNow, setClock } from './api.js';
import { askTo } from './campaign-actions.js';
import { linkTo } from './campaign-texts.js';
import { Problems } from './campaigns-problems.js';
import { flag, html, Icon, Select } from './html.js';
import { figures, moments, Technical } from './live-figures.js';
import { changePace, hasQueue, Queue, SetPace } from './live-pace.js';
import { putHero, scenes, turnTo } from './live-scenes.js';
import { isOver, isProofOutdated, isRace, latestCouponAt, sceneOf, timeToSellOut } from './live-state.js';
import { readStores, StoreSection } from './stores-left.js';
import { words } from './live-words.js';
import { crowdOf, filmOf, isComplete } from './opening.js';
import { paceText } from './pace-words.js';
import { clockTime, day } from './times.js';
import { canOperate, isWall, mount } from './ui.js';

// A link for a wall opens only what this page needs.
const hasPass = params().has('pass');

const CHECKS_MS = 60_000;
// Only the checks tell that requests from a topic fail.
const INTAKE_CHECKS_MS = 5000;
// The list of events, the schedule and the names of the stores seldom change.
const NAMES_MS = 60_000;

const path = (data, name) => `${campaignPath(data.id)}/${name}`;

const readEvents = async () => (hasPass ? [] : (await api('overview?limit=50')).campaigns);

async function load(asked) {
  const campaigns = await readEvents();
  const id = asked.get('campaign') ?? campaigns[0]?.id;
  if (!id) return {};
  const data = { id, campaigns, view: 'film' };
  data.checking = readChecks(data);
  await readMoment(data);
  return data;
}

// A pass may not read the checks. They call other systems, so the screen does not wait for them.
async function readChecks(data) {
  if (hasPass) return;

  const paths = [campaignPath(data.id), `${campaignPath(data.id)}/checks`, 'ledger'];
  const [campaign, checks, ledger] = await Promise.all(paths.map((one) => api(one))).catch(() => []);
  // An earlier result must not go on saying that all is good.
  data.checked = checks && { campaign, checks, ledger };
}

// The polls leave the definition out. The names of the rounds need their schedule, so it is read once for each round.
async function readLive(data, previous) {
  const sent = Date.now();
  const live = await api(path(data, 'live?lean=true'));
  setClock(live.now, sent, Date.now());
  if (isProofOutdated(live)) delete live.proof;
  if (!live.campaign.round) return live;

  const isSameRound = previous?.round?.opens_at === live.campaign.round.opens_at;
  const { rounds, calendar } = isSameRound ? previous : (await api(path(data, 'live'))).campaign;
  return { ...live, campaign: { ...live.campaign, rounds, calendar } };
}

// Reads what has changed. The record of the opening is large, so it is not read before the last coupon has gone.
async function readMoment(data, keepsNames = true) {
  const live = await readLive(data, keepsNames ? data.live?.campaign : undefined);
  const { campaign, first_sold_out_at: soldOutAt } = live;
  let { opening, film, crowd } = soldOutAt === data.live?.first_sold_out_at ? data : {};
  if (!campaign.next_opening && soldOutAt && isRace(campaign) && !isComplete(opening, soldOutAt)) {
    opening = await api(path(data, 'opening'));
    const hasWins = Date.parse(opening.recorded_until) >= Date.parse(soldOutAt);
    film = hasWins ? filmOf(opening, timeToSellOut(live)) : undefined;
    crowd = hasWins ? crowdOf(opening, live.first_sold_out_units, timeToSellOut(live)) : undefined;
  }
  const stores = await readStores(campaign, keepsNames ? data.stores : undefined);

  // A late part can draw the page at any time, so everything changes at once.
  Object.assign(data, { live, opening, film, crowd, stores });
  data.scene = sceneOf(data);
}

// If this changes, the checks can have another result.
const stageOf = ({ live: { campaign } }) =>
  [campaign.state, campaign.stock, campaign.redemptions_stopped, campaign.pace_per_minute, campaign.draw?.state].join();

async function refresh(data, isDue, page) {
  if (!data.live) return load(params());

  const stage = stageOf(data);
  const readsNames = isDue('names', NAMES_MS);
  if (readsNames) data.campaigns = await readEvents();
  await readMoment(data, !readsNames);

  const checksMs = data.checked?.campaign.intake_topic ? INTAKE_CHECKS_MS : CHECKS_MS;
  if (isDue('checks', stageOf(data) === stage ? checksMs : 0)) page.showLate(readChecks(data));
  if (mustVerify(data)) page.showLate(verify(data));
  return undefined;
}

const showsStores = ({ stores, scene }) => stores?.left.order.length > 0 && ['countdown', 'opening'].includes(scene);

const Lead = ([first, second] = ['', '']) =>
  html`<p class="lead">${first && html`<b>${first}</b>`} ${second && html`<span>${second}</span>`}</p>`;

const Player = (t, { until }) => html`
  <div class="controls" id="player" data-keep>
    <button class="button" id="play">${Icon('play')}<span>${t.play}</span></button>
    <input type="range" id="slider" min="0" max="${until}" step="${until / 480}" aria-label="${t.position}">
    <output id="speed" for="slider"></output>
  </div>`;

const proofText = (t, { proof }) =>
  !proof ? '' : proof.exact ? t.verified(proof.records) : t.wrong(proof.differences);

function Views(t, { film, crowd, scene }) {
  const Tab = (name) =>
    html`<button data-do="turn" value="${name}" aria-pressed="${String(name === scene)}">${t[name]}</button>`;
  return (
    film &&
    crowd &&
    html`<div class="tabs views" role="group" aria-label="${t.views}">${Tab('film')}${Tab('crowd')}</div>`
  );
}

// What developers want to know. It stays open when the page is drawn again.
function Verify(t, data) {
  const Again = html`<button class="button quiet" data-do="verify" ${flag('disabled', data.isVerifying)}>${Icon('check')}${t.verifyAgain}</button>`;
  const result = data.isVerifying ? t.verifying : proofText(t, data.live);
  const Proof = html`<div class="controls verify">${canOperate() && Again}<p id="verified">${result}</p></div>`;
  return html`
    <details id="technical" ${flag('open', find('#technical')?.open)}>
      <summary>${t.verify}</summary>
      <dl class="figures">${Technical(t, data)}</dl>
      ${isOver(data.scene) && Proof}
    </details>`;
}

function Pause(t, campaign) {
  const isPaused = campaign.reopens_at || (campaign.state === 'paused' && !campaign.only_parts_paused);
  const [action, icon] = isPaused ? ['resume', 'play'] : ['pause', 'paused'];
  const isRunning = ['open', 'sold_out', 'paused'].includes(campaign.state) || campaign.next_opening;
  return (
    isRunning && html`<button class="button quiet" data-do="ask" value="${action}">${Icon(icon)}${t[action]}</button>`
  );
}

function Actions(t, { id, campaigns, live: { campaign } }) {
  const all = campaigns.some((other) => other.id === id) ? campaigns : [campaign, ...campaigns];
  return html`
    <div class="row">
      ${
        all.length > 1 &&
        Select(
          'choice',
          t.choose,
          all.map((one) => [one.id, one.title]),
          id,
        )
      }
      <button class="plain" data-do="link">${Icon('copy')}<span>${t.wallLink}</span></button>
      <button class="plain" data-do="wall">${Icon('wall')}${t.wall}</button>
      <a class="button quiet" href="${linkTo('campaigns', id)}">${t.results}</a>
      ${canOperate() && [SetPace(campaign), Pause(t, campaign)]}
    </div>`;
}

// What staff have stopped. The numbers of a scene do not show it.
function Halts(t, { scene, live: { campaign } }) {
  const { state, recall, redemptions_stopped: isStopped } = campaign;
  const lines = recall
    ? [t.recalled(recall.reason)]
    : [scene !== 'opening' && ['paused', 'closed'].includes(state) && t.states[state], isStopped && t.stopped];
  const shown = lines.filter(Boolean).map((line) => html`<b>${Icon('alert')} ${line}</b>`);
  return shown.length > 0 && html`<div class="quote halts" role="status">${shown}</div>`;
}

const NoEvent = (t) => html`
  <main id="main" class="page">
    <div class="verdict"><h1 tabindex="-1">${t.none}</h1><p>${t.noneLead}</p></div>
    ${canOperate() && html`<p class="row first"><a class="button" href="editor">${t.create}</a></p>`}
  </main>`;

function view(t, data) {
  if (!data.live) return NoEvent(t);
  const { scene, film } = data;
  const { title, counts, draw } = data.live.campaign;
  const { label, value, unit, lead, chart } = moments[scene](t, data);
  const isFilm = scene === 'film';
  return html`
    <main id="main" class="live ${scene}">
      <header>
        <h1 tabindex="-1">${title}</h1>
        <p>${(draw ? t.drawnStock : t.stock)(counts.quantity)} ${isFilm && film.from && t.missing(clockTime(film.from))}</p>
        ${!isWall && !hasPass && Actions(t, data)}
        ${Halts(t, data)}
        ${data.checked && Problems(data.checked)}
        ${hasQueue(data.live.campaign) && Queue(data.live.campaign, canOperate())}
      </header>
      <div class="moment">
        <p class="hero"><span>${label}</span> <b id="hero">${value}</b><small id="unit">${unit}</small></p>
        ${isFilm ? html`<p class="head" id="head" data-keep><b id="clock"></b><span id="number"></span></p>` : Lead(lead)}
      </div>
      <figure><canvas id="chart" data-keep role="img" aria-label="${chart}"></canvas></figure>
      ${showsStores(data) && StoreSection(data.stores)}
      ${isFilm && Player(t, film)}
      ${isOver(scene) && !isWall && Views(t, data)}
      <footer>
        <dl class="figures">${figures[scene](t, data)}</dl>
        ${!isWall && Verify(t, data)}
      </footer>
    </main>`;
}

// The first operator who sees the end has it verified, for every screen.
function mustVerify({ scene, live, verifiedUpTo }) {
  const isSettled = isOver(scene) && !live.ledger.waiting && !live.campaign.queued;
  return canOperate() && isSettled && !live.proof && verifiedUpTo !== latestCouponAt(live);
}

async function verify(data) {
  data.verifiedUpTo = latestCouponAt(data.live);
  data.isVerifying = true;
  try {
    const proof = await api(path(data, 'proof'), { method: 'POST' });
    data.live.proof = proof;
  } finally {
    data.isVerifying = false;
  }
}

// Often while coupons go, and seldom when nothing can change quickly.
function pauseOf(data) {
  if (!data.live) return 1000;

  const { campaign } = data.live;
  if (mustVerify(data)) return 250;
  if (data.scene === 'countdown') return Date.parse(campaign.next_opening?.at) - serverNow() < 5000 ? 250 : 2000;
  if (campaign.state === 'open') return 500;
  return data.scene === 'behind' || campaign.queued ? 1000 : 5000;
}

// If this changes, the scene starts again. Otherwise only the texts and numbers change, so that a film goes on.
const frameOf = ({ scene, live, film, crowd }) =>
  [scene, live?.campaign.state, live?.campaign.next_opening?.at, film?.presses.length, !crowd].join();

// The scene that is running, and its frame.
let shown;

// Completes what the markup cannot say.
function finish(t, data) {
  const { value, chart } = moments[data.scene](t, data);
  if (value) putHero(value);
  find('#chart').setAttribute('aria-label', chart);
}

function update(data, page) {
  if (frameOf(data) !== shown.frame) return page.draw();

  page.patch();
  if (!data.live) return undefined;
  finish(page.words, data);
  return shown.scene.update?.();
}

function run(app, t, data, page) {
  shown = { frame: frameOf(data) };
  if (!data.live) return undefined;

  const canvas = find('#chart');
  const scene = scenes[data.scene](canvas, t, data, page);
  shown.scene = scene;
  const size = new ResizeObserver(scene.redraw);
  size.observe(canvas);
  finish(t, data);
  say(canvas.getAttribute('aria-label'));
  if (data.checking) page.showLate(data.checking);
  data.checking = undefined;
  return () => {
    size.disconnect();
    scene.stop?.();
  };
}

mount({
  words,
  load,
  view,
  run,
  refresh,
  pause: pauseOf,
  update,
  needsSession: !hasPass,
  on: {
    change({ target }) {
      if (target.id === 'choice') location.hash = String(new URLSearchParams({ campaign: target.value }));
    },
  },
  actions: {
    turn(button, t, page) {
      turnTo(page, button.value);
      find(`[value=${button.value}]`).focus();
    },
    wall: () => document.documentElement.requestFullscreen(),
    async ask(button, t, page) {
      if (!(await askTo(button.value, page.data.id))) return;
      await readMoment(page.data);
      page.draw();
      find('[data-do=ask]')?.focus();
    },
    async pace(button, t, page) {
      if (!(await changePace(button.value, page.data.live.campaign))) return;
      await readMoment(page.data);
      page.draw();
      (find('[data-do=pace][value=change]') ?? find('h1')).focus();
      say(paceText(page.data.live.campaign.pace_per_minute));
    },
    async link(button, t, { data }) {
      const { pass, ends_at: end } = await api(path(data, 'wall-pass'));
      const address = new URL(`live?wall#${new URLSearchParams({ campaign: data.id, pass })}`, import.meta.url);
      copy(button, address.href, t.linkEnds(day(end)));
    },
    async verify(button, t, page) {
      const { data } = page;
      const verification = verify(data);
      page.update();
      await verification;
      if (page.data !== data) return;
      page.draw();
      find('[data-do=verify]')?.focus();
      say(proofText(t, data.live));
    },
  },
});
