// A part of the line, dot by dot: full until the last coupon, a bar, then rings. One person is marked.
import { html } from './html.js';

// The distance between two dots.
const PITCH = 20;

// Starts after number `from`, and ends with the last person who is known. A dot stands for `step` people.
export function Line({ me, from, step, columns, rows, won, people, label, note }) {
  const length = Math.min(columns * rows, Math.ceil((people - from) / step));
  const dots = Array.from({ length }, (_, index) => from + (index + 1) * step);
  const mine = dots.find((number) => number >= me);
  const left = (index) => (index % columns) * PITCH;
  const top = (index) => Math.floor(index / columns) * PITCH;
  const Dot = (number, index) => {
    const kind = number === mine ? 'me' : number - step < won ? 'won' : 'late';
    const [x, y] = [left(index) + PITCH / 2, top(index) + PITCH / 2];
    return html`<circle class="${kind}" cx="${x}" cy="${y}" r="${kind === 'me' ? 8 : 6}"/>`;
  };
  const last = Math.ceil((won - from) / step) - 1;
  return html`
    <figure class="line">
      <svg viewBox="0 0 ${columns * PITCH} ${rows * PITCH}" role="img" aria-label="${label}. ${note}">
        ${dots.map(Dot)}
        ${last >= 0 && last < length && html`<path d="M${left(last) + PITCH - 1} ${top(last)}v${PITCH}"/>`}
      </svg>
      <figcaption><b>${label}</b> <span>${note}</span></figcaption>
    </figure>`;
}
