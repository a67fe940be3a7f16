// Templates, and the small parts of all pages. A component is a function that returns html`…`, which escapes every
// value.

class Markup {
  constructor(text) {
    this.text = text;
  }
  toString() {
    return this.text;
  }
}

const entities = { '&': '&amp;', '<': '&lt;', '>': '&gt;', '"': '&quot;' };

function safe(value) {
  if (value instanceof Markup) return value.text;
  if (Array.isArray(value)) return value.map(safe).join('');
  if (value === false || value == null) return '';
  return String(value).replace(/[&<>"]/g, (character) => entities[character]);
}

/** @type {(parts: TemplateStringsArray, ...values: unknown[]) => any} */
export const html = (parts, ...values) => new Markup(String.raw({ raw: parts }, ...values.map(safe)));
// An attribute without a value, such as `hidden`.
export const flag = (name, on) => (on ? new Markup(name) : '');
export const count = (n) => n.toLocaleString('en-US');

// Icons are shapes first. Colour never carries a meaning alone.
const shapes = {
  check: '<path d="M3 8.5 6.5 12 13 4.5"/>',
  alert: '<path d="M8 2 14.5 13.5h-13Z"/><path d="M8 6.5v3M8 11.4v.1"/>',
  late: '<path d="M4 2v12"/><circle cx="11" cy="8" r="3"/>',
  sold_out: '<circle class="fill" cx="5" cy="8" r="3.5"/><path d="M12 2v12"/>',
  open: '<circle class="fill" cx="8" cy="8" r="4.5"/>',
  draft: '<path d="M3 13l1-3.5 7-7L13.5 5l-7 7Z"/>',
  scheduled: '<circle cx="8" cy="8" r="4.5"/>',
  paused: '<path d="M5.5 3.5v9M10.5 3.5v9"/>',
  closed: '<path d="M3.5 8h9"/>',
  down: '<path d="m4 6 4 4 4-4"/>',
  clock: '<circle cx="8" cy="8" r="6"/><path d="M8 4.5V8l2.5 1.5"/>',
  search: '<circle cx="7" cy="7" r="4.5"/><path d="m10.5 10.5 3.5 3.5"/>',
  play: '<path class="fill" d="M5 3v10l8-5Z"/>',
  copy: '<path d="M5.5 5.5h8v8h-8zM10.5 5.5v-3h-8v8h3"/>',
  theme: '<circle cx="8" cy="8" r="5.5"/><path class="fill" d="M8 2.5a5.5 5.5 0 0 1 0 11Z"/>',
  wall: '<path d="M2.5 6V2.5H6M10 2.5h3.5V6M13.5 10v3.5H10M6 13.5H2.5V10"/>',
  back: '<path d="M10 3 5 8l5 5"/>',
  calendar: '<rect x="2.5" y="3.5" width="11" height="10" rx="1.5"/><path d="M2.5 7h11M5.5 2v2M10.5 2v2"/>',
  cross: '<path d="m4 4 8 8M12 4l-8 8"/>',
  download: '<path d="M8 2.5v7.5M5 7.5l3 3 3-3M3 13.5h10"/>',
  lock: '<rect x="3.5" y="7" width="9" height="6.5" rx="1.5"/><path d="M5.5 7V5a2.5 2.5 0 0 1 5 0v2"/>',
  minus: '<path d="M3.5 8h9"/>',
  next: '<path d="m6 3 5 5-5 5"/>',
  place: '<path d="M8 14s4.5-4 4.5-7.5a4.5 4.5 0 0 0-9 0C3.5 10 8 14 8 14Z"/><path d="M8 6.5v.1"/>',
  plus: '<path d="M3.5 8h9M8 3.5v9"/>',
  question: '<path d="M5.2 5.6a2.8 2.8 0 1 1 4.1 2.5C8.5 8.5 8 9 8 10M8 13v.1"/>',
  undo: '<path d="M5.5 3 2.5 6l3 3M2.5 6h7a3.5 3.5 0 0 1 0 7H7"/>',
  upload: '<path d="M8 10.5V3M5 5.5l3-3 3 3M3 13.5h10"/>',
};
export const Icon = (name) =>
  html`<svg class="icon" viewBox="0 0 16 16" aria-hidden="true">${new Markup(shapes[name])}</svg>`;

// `options` are pairs of value and text.
export const Select = (id, label, options, chosen, attributes = '') => html`
  <span class="select">
    <select id="${id}" name="${id}" aria-label="${label}" ${attributes}>
      ${options.map(([value, text]) => html`<option value="${value}" ${flag('selected', value === chosen)}>${text}</option>`)}
    </select>
    ${Icon('down')}
  </span>`;

// Radio buttons that look like one switch. `options` maps a value to its text.
export const Switch = (name, label, options, chosen) => html`
  <div class="switch" role="radiogroup" aria-label="${label}">
    ${Object.entries(options).map(
      ([value, text]) => html`
      <label>
        <input type="radio" id="${name}-${value}" name="${name}" value="${value}" ${flag('checked', value === chosen)}>
        ${text}
      </label>`,
    )}
  </div>`;

// A number that is not known is left out, with its label.
export const Figure = ({ label, value, unit = '', icon = '', id = '' }) =>
  value !== undefined &&
  html`
  <div class="figure">
    <dt>${label}</dt>
    <dd>${icon && Icon(icon)}<span ${id && html`id="${id}"`}>${value}</span>${unit && html`<small>${unit}</small>`}</dd>
  </div>`;
