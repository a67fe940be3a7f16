// What moves in each scene of the Live screen.
import { find } from './actions.js';
import { serverNow } from './api.js';
import { axis, drawStock, pressChart } from './dots.js';
import { dotsOf, sceneOf } from './live-state.js';
import { replay, slowness } from './replay.js';
import { clockTime, countdown, spanText } from './times.js';
import { isWall } from './ui.js';

// A wall shows the film and the crowd in turns.
const TURN_MS = 20_000;

function put(id, text) {
  const place = find(`#${id}`);
  if (place && place.textContent !== text) place.textContent = text;
}

// The stylesheet makes a long number smaller, so that it keeps to one line.
export function putHero(text) {
  put('hero', text);
  find('#hero').style.setProperty('--length', Math.max(1, text.length));
}

export function turnTo(page, view) {
  page.data.view = view;
  page.data.scene = sceneOf(page.data);
  page.draw();
}

function stock(canvas, t, data) {
  const redraw = () => {
    const { ledger } = data.live;
    const { taken, all } = dotsOf(data.live, data.scene);
    const saved = taken - (data.scene === 'behind' ? ledger.waiting : 0);
    drawStock(canvas, { stock: all, issued: taken, saved });
  };
  return { redraw, update: redraw };
}

function waiting(canvas, t, data) {
  const opensAt = Date.parse(data.live.campaign.next_opening?.at);
  const tick = () => {
    const [value, unit] = countdown(opensAt - serverNow());
    putHero(value);
    put('unit', unit);
  };
  const timer = setInterval(tick, 200);
  tick();
  const { redraw } = stock(canvas, t, data);
  const update = () => {
    tick();
    redraw();
  };
  return { redraw, update, stop: () => clearInterval(timer) };
}

function film(canvas, t, data, page) {
  const { presses, end, until, miss, missedBy } = data.film;
  const { opens_at: opensAt, each } = data.opening;
  const missLabel = presses[miss] && t.miss(presses[miss].number, missedBy);
  const chart = () =>
    pressChart(canvas, {
      presses,
      end,
      until,
      miss,
      missLabel,
      lastLabel: t.last(spanText(end)),
      ticks: axis(end, t.second),
    });
  const slider = find('#slider');
  const show = (now) => {
    const nth = t.nth(presses.findLast((press) => press.at <= now)?.number ?? 0);
    const slow = slowness(now, end, until);
    put('clock', clockTime(Date.parse(opensAt) + now));
    put('number', each > 1 ? `${nth}. ${t.perDot(each)}` : nth);
    put('speed', slow >= 1 ? t.slow(Math.round(slow)) : t.fast(Math.round(1 / slow)));
    slider.setAttribute('aria-valuetext', `${spanText(now)}, ${nth}`);
  };
  let draw = chart();
  let timer;
  const done = () => {
    if (isWall && data.crowd) timer = setTimeout(() => turnTo(page, 'crowd'), TURN_MS / 4);
  };
  const player = replay({
    draw: (now, falling) => draw(now, falling),
    slider,
    button: find('#play'),
    labels: t,
    until,
    end,
    show,
    done,
  });
  return {
    redraw() {
      draw = chart();
      player.redraw();
    },
    stop() {
      clearTimeout(timer);
      player.stop();
    },
  };
}

function crowd(canvas, t, data, page) {
  const { end, until } = data.crowd;
  const chart = { ...data.crowd, lastLabel: t.last(spanText(end)), ticks: axis(until, t.second) };
  const timer = isWall ? setTimeout(() => turnTo(page, 'film'), TURN_MS) : undefined;
  return { redraw: () => pressChart(canvas, chart)(until, 0), stop: () => clearTimeout(timer) };
}

// Each returns `redraw` for a new size, and can return `update` for new numbers, and `stop`.
export const scenes = { countdown: waiting, opening: stock, recap: stock, behind: stock, done: stock, film, crowd };
