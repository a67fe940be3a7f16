// Plays the opening in slow motion: play, pause, drag, arrow keys.
// `show(now)` is called whenever the position changes, and `done` when the film has ended.

import { html, Icon } from './html.js';

const calm = matchMedia('(prefers-reduced-motion: reduce)');

// The film takes about this long, whatever it shows.
const FILM_MS = 12_000;

// How many times slower than life. The last coupon gets the most time.
export const slowness = (now, end, until) =>
  (FILM_MS / until) * (1 + 3.8 * Math.exp(-(((now - end) / (until * 0.03)) ** 2)));

export function replay({ draw, slider, button, labels, until, end, show, done }) {
  let now = until;
  let frame = 0;
  let before = 0;
  const offer = (icon, label) => {
    button.innerHTML = html`${Icon(icon)}<span>${label}</span>`;
  };

  function seek(time) {
    now = Math.min(until, Math.max(0, time));
    slider.value = now;
    show(now);
    draw(now, calm.matches || now === until ? 0 : 350 / slowness(now, end, until));
  }
  function tick(time) {
    seek(now + Math.min(50, time - before) / slowness(now, end, until));
    before = time;
    if (now < until) {
      frame = requestAnimationFrame(tick);
      return;
    }
    pause();
    done?.();
  }
  function pause() {
    cancelAnimationFrame(frame);
    frame = 0;
    offer('play', labels.play);
  }
  function play() {
    if (now >= until) now = 0;
    before = performance.now();
    frame = requestAnimationFrame(tick);
    offer('paused', labels.stopReplay);
  }
  const toggle = () => (frame ? pause() : play());
  // The space bar works anywhere on the page, as in a film.
  const key = (event) => {
    if (event.key !== ' ' || event.target.closest('a, button, input')) return;
    event.preventDefault();
    toggle();
  };

  button.addEventListener('click', toggle);
  slider.addEventListener('input', () => {
    pause();
    seek(slider.valueAsNumber);
  });
  addEventListener('keydown', key);
  seek(calm.matches ? until : 0);
  if (!calm.matches) play();
  return {
    redraw: () => seek(now),
    stop() {
      pause();
      removeEventListener('keydown', key);
    },
  };
}
