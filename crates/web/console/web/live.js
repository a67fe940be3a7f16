// The event as it happens: countdown, the moment itself, the opening in slow motion, the proof.
import { copy, find, say } from './actions.js';
import { api, campaignPath, params, Problem, repeat, serverNow, setClock } from './api.js';
import { askTo } from './campaign-actions.js';
import { linkTo } from './campaign-texts.js';
import { Problems, problemsOf } from './campaigns-problems.js';
import { flag, html, Icon, Select } from './html.js';
import { figures, moments, Technical } from './live-figures.js';
import { changePace, hasQueue, Queue, QueueFigures, SetPace } from './live-pace.js';
import { put, putHero, scenes, turnTo } from './live-scenes.js';
import { isOver, isProofOutdated, isRace, latestCouponAt, sceneOf, timeToSellOut } from './live-state.js';
import { readStores, StoreList, StoreSection, storesTitle } from './stores-left.js';
import { words } from './live-words.js';
import { crowdOf, filmOf, isComplete } from './opening.js';
import { paceText } from './pace-words.js';
import { clockTime, day } from './times.js';
import { canOperate, isWall, mount, setOffline } from './ui.js';

// A link for a wall opens only what this page needs.
const hasPass = params().has('pass');

const CHECKS_MS = 60_000;
// Only the checks tell that requests from a topic fail.
const INTAKE_CHECKS_MS = 5000;

const path = (data, name) => `${campaignPath(data.id)}/${name}`;

async function load(asked) {
  const { campaigns = [] } = hasPass ? {} : await api('overview?limit=50');
  const id = asked.get('campaign') ?? campaigns[0]?.id;
  if (!id) return {};
  const data = { id, campaigns, view: 'film' };
  await refresh(data);
  return data;
}

// A pass may not read the checks. They call other systems, so the screen does not wait for them.
async function refreshChecks(data) {
  if (hasPass || Date.now() < data.checksDue) return;
  data.checksDue = Date.now() + CHECKS_MS;

  const paths = [campaignPath(data.id), `${campaignPath(data.id)}/checks`, 'ledger'];
  const [campaign, checks, ledger] = await Promise.all(paths.map((one) => api(one))).catch(() => []);
  if (checks) data.checked = { campaign, checks, ledger };
  if (campaign?.intake_topic) data.checksDue = Date.now() + INTAKE_CHECKS_MS;
}

// The polls leave the definition out. The names of the rounds need their schedule, so it is read once for each round.
async function readLive(data) {
  const sent = Date.now();
  const live = await api(path(data, 'live?lean=true'));
  setClock(live.now, sent, Date.now());
  if (isProofOutdated(live)) delete live.proof;
  if (!live.campaign.round) return live;

  const previous = data.live?.campaign;
  const isSameRound = previous?.round?.opens_at === live.campaign.round.opens_at;
  const { rounds } = isSameRound ? previous : (await api(path(data, 'live'))).campaign;
  return { ...live, campaign: { ...live.campaign, rounds } };
}

// Reads what has changed. The record of the opening is large, so it is not read before the last coupon has gone.
async function refresh(data) {
  refreshChecks(data);
  const known = data.live?.first_sold_out_at;
  data.live = await readLive(data);
  const { campaign, first_sold_out_at: soldOutAt } = data.live;
  if (soldOutAt !== known) data.opening = data.film = data.crowd = undefined;
  if (!campaign.next_opening && soldOutAt && isRace(campaign) && !isComplete(data.opening, soldOutAt)) {
    data.opening = await api(path(data, 'opening'));
    const hasWins = Date.parse(data.opening.recorded_until) >= Date.parse(soldOutAt);
    data.film = hasWins ? filmOf(data.opening, timeToSellOut(data.live)) : undefined;
    data.crowd = hasWins ? crowdOf(data.opening, data.live.first_sold_out_units, timeToSellOut(data.live)) : undefined;
  }
  data.stores = await readStores(campaign, data.stores);
  data.scene = sceneOf(data);
}

const showsStores = ({ stores, scene }) => stores?.left.order.length > 0 && ['countdown', 'opening'].includes(scene);

const Lead = ([first, second] = ['', '']) =>
  html`<p class="lead">${first && html`<b>${first}</b>`} ${second && html`<span>${second}</span>`}</p>`;

const Player = (t, { until }) => html`
  <div class="controls">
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
  const Again = html`<button class="button quiet" data-do="verify">${Icon('check')}${t.verifyAgain}</button>`;
  const Proof = html`<div class="controls verify">${canOperate() && Again}<p id="verified">${proofText(t, data.live)}</p></div>`;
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
        ${data.checked && Problems(data.checked)}
        ${hasQueue(data.live.campaign) && Queue(data.live.campaign, canOperate())}
      </header>
      <div class="moment">
        <p class="hero"><span>${label}</span> <b id="hero">${value}</b><small id="unit">${unit}</small></p>
        ${isFilm ? html`<p class="head"><b id="clock"></b><span id="number"></span></p>` : Lead(lead)}
      </div>
      <figure><canvas id="chart" role="img" aria-label="${chart}"></canvas></figure>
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
  data.live.proof = await api(path(data, 'proof'), { method: 'POST' });
}

// Often while coupons go, and seldom when nothing can change quickly.
function pauseOf(data) {
  const { campaign } = data.live;
  if (mustVerify(data)) return 250;
  if (data.scene === 'countdown') return Date.parse(campaign.next_opening?.at) - serverNow() < 5000 ? 250 : 2000;
  if (campaign.state === 'open') return 500;
  return data.scene === 'behind' || campaign.queued ? 1000 : 5000;
}

// If this changes, the page is drawn again. Otherwise only its numbers change, so that a film goes on.
function frameOf({ scene, live: { campaign, latest_round: latest, now }, film, crowd, stores, checked }) {
  const { state, counts, round, draw } = campaign;
  return [
    scene,
    state,
    counts.quantity,
    counts.left_is_bound,
    latest?.left_is_bound,
    latest?.first_sold_out_at,
    // "Today" and "tomorrow" change at midnight.
    day(now),
    checked && problemsOf(checked),
    round?.number,
    draw?.state,
    campaign.next_opening?.at,
    campaign.pace_per_minute,
    hasQueue(campaign),
    campaign.pace_per_minute === 0 && campaign.held > 0,
    film?.presses.length,
    !crowd,
    stores?.left.order,
  ].join();
}

function showNumbers(t, data) {
  const { value, lead, chart } = moments[data.scene](t, data);
  if (value) putHero(value);
  find('#chart').setAttribute('aria-label', chart);
  find('footer > .figures').innerHTML = html`${figures[data.scene](t, data)}`;
  if (!isWall) find('#technical dl').innerHTML = html`${Technical(t, data)}`;
  if (find('.lead')) find('.lead').outerHTML = html`${Lead(lead)}`;
  put('verified', proofText(t, data.live));
  if (find('.queue')) find('.queue dl').innerHTML = QueueFigures(data.live.campaign);
  if (!showsStores(data)) return;
  put('stores-title', storesTitle(data.stores));
  find('#stores').innerHTML = html`${StoreList(data.stores)}`;
}

const waitForEvent = (page) =>
  repeat(async () => {
    const { campaigns } = await api('overview?limit=1').catch(() => ({ campaigns: [] }));
    if (campaigns.length) page.load();
    return 1000;
  });

// Returns whether the server has answered.
async function follow(data, page) {
  try {
    await refresh(data);
    if (mustVerify(data)) await verify(data);
    setOffline(false);
    return true;
  } catch (problem) {
    if (!(problem instanceof Problem)) throw problem;
    if (problem.status === 401) page.load();
    else setOffline(true);
    return false;
  }
}

function run(app, t, data, page) {
  if (!data.live) return waitForEvent(page);
  const [canvas, frame] = [find('#chart'), frameOf(data)];
  const scene = scenes[data.scene](canvas, t, data, page);
  const size = new ResizeObserver(scene.redraw);
  size.observe(canvas);
  showNumbers(t, data);
  say(canvas.getAttribute('aria-label'));
  let turns = 0;
  const stop = repeat(async () => {
    if (turns++ === 0) return pauseOf(data);
    if (!(await follow(data, page))) return 2000;
    // The page may have been left meanwhile.
    if (page.data !== data) return 0;
    if (frameOf(data) === frame && canvas.isConnected) {
      showNumbers(t, data);
      scene.update?.();
    } else if (!find('dialog')) {
      // Drawing would close an open question, such as that before a pause.
      page.draw();
    }
    return pauseOf(data);
  });
  return () => {
    stop();
    size.disconnect();
    scene.stop?.();
  };
}

mount({
  words,
  load,
  view,
  run,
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
      await refresh(page.data);
      page.draw();
      find('[data-do=ask]')?.focus();
    },
    async pace(button, t, page) {
      if (!(await changePace(button.value, page.data.live.campaign))) return;
      await refresh(page.data);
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
      button.disabled = true;
      put('verified', t.verifying);
      await verify(page.data);
      page.draw();
      find('[data-do=verify]').focus();
      say(find('#verified').textContent);
    },
  },
});
