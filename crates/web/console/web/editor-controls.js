// The controls of the form. Each is named by the path of its answer, such as `limits.0.max`.
// `form` has the texts `t`, the `work`, its `answers`, and the server's `canChange`.
import { dayWords, hourWords, timeWords } from './dates.js';
import { isFixed, isFixedByCreation } from './editor-locks.js';
import { flag, html, Icon, Select, Switch } from './html.js';
import { hasLongYear, LATEST } from './times.js';

export const read = (answers, path) => path.split('.').reduce((value, key) => value[key], answers);
export function write(answers, path, value) {
  const keys = path.split('.');
  const last = keys.pop();
  keys.reduce((owner, key) => owner[key], answers)[last] = value;
}

// A question is a label, or a label and a hint.
const question = ({ t }, path) => [t.questions[path.replace(/\.\d+/g, '')]].flat();
const isRefused = ({ work }, path) => work.problem?.question === path;
const disabled = (form, path) => flag('disabled', isFixed(form, path));

export function Hint(form, path, text = question(form, path)[1]) {
  if (isRefused(form, path)) {
    return html`<p class="hint problem" id="${path}-hint">${Icon('alert')}${form.work.problem.text(form.t)}</p>`;
  }
  const fixed = isFixedByCreation(form, path) && (form.work.campaign ? form.t.isFixed : form.t.becomesFixed);
  return html`<p class="hint" id="${path}-hint">${[text, fixed].filter(Boolean).join(' ')}</p>`;
}

// `hinted` is the question whose hint describes the control.
export const named = (form, path, hinted = path) => html`id="${path}" name="${path}"
  aria-describedby="${isRefused(form, path) ? path : hinted}-hint"
  aria-invalid="${String(isRefused(form, path))}" ${disabled(form, path)}`;

function Field(form, path, control, { label = question(form, path)[0], hint = question(form, path)[1] }) {
  return html`<div class="field"><label for="${path}">${label}</label>${control}${Hint(form, path, hint)}</div>`;
}

// A question whose answer has several controls.
export function Compound(form, path, content, { hint = question(form, path)[1] } = {}) {
  return html`
    <div class="field" id="${path}" role="group" tabindex="-1" aria-labelledby="${path}-label"
      aria-describedby="${path}-hint">
      <span class="label" id="${path}-label">${question(form, path)[0]}</span>${content}${Hint(form, path, hint)}
    </div>`;
}

export function Text(form, path, options = {}) {
  const { placeholder = '', type = 'text' } = options;
  const control = html`<input ${named(form, path)} type="${type}" value="${read(form.answers, path)}"
    placeholder="${placeholder}" autocomplete="off">`;
  return Field(form, path, control, options);
}

export function Lines(form, path) {
  const control = html`<textarea ${named(form, path)} rows="1">\n${read(form.answers, path)}</textarea>`;
  return Field(form, path, control, {});
}

export function Amount(form, path, unit, options = {}) {
  const control = html`
    <span class="unit">
      <input ${named(form, path)} type="number" inputmode="numeric" value="${read(form.answers, path)}"
        placeholder="${options.placeholder}"><span>${unit}</span>
    </span>`;
  return Field(form, path, control, options);
}

export function Span(form, path) {
  const { amount, unit } = read(form.answers, path);
  const [label, hint] = question(form, path);
  const control = html`
    <fieldset class="span" ${disabled(form, path)}>
      <input ${named(form, `${path}.amount`)} type="number" step="any" value="${amount}">
      ${Select(`${path}.unit`, form.t.unitOf(label), Object.entries(form.t.spans), unit)}
    </fieldset>`;
  return Field(form, `${path}.amount`, control, { label, hint });
}

const WHEN_WORDS = {
  date: (value) => dayWords(`${value}T12:00`),
  time: (value) => hourWords(`2000-01-01T${value}`),
  'datetime-local': timeWords,
};

// The browser's own picker, covered by the value in words until it has the focus.
export function When(form, path, type, options = {}) {
  const value = read(form.answers, path);
  const control = html`
    <span class="when">
      <input ${named(form, path)} type="${type}" value="${value}" ${LATEST[type] && html`max="${LATEST[type]}"`}>
      <span aria-hidden="true">${hasLongYear(value) ? value : value ? WHEN_WORDS[type](value) : form.t.notSet}</span>
    </span>`;
  return Field(form, path, control, options);
}

// `values` selects and orders the options.
export function Options(form, path, settings = {}) {
  const { labels = form.t.options[path], values = Object.keys(labels), chosen = form.answers[path] } = settings;
  const [label] = question(form, path);
  // A prefix keeps the order of values such as "7".
  const options = Object.fromEntries(values.map((value) => [`is-${value}`, labels[value]]));
  return html`
    <fieldset class="field" id="${path}" tabindex="-1" aria-describedby="${path}-hint" ${disabled(form, path)}>
      <span class="label">${label}</span>${Switch(path, label, options, `is-${chosen}`)}${Hint(form, path)}
    </fieldset>`;
}

export function Menu(form, path, options = Object.entries(form.t.options[path.split('.').at(-1)]), texts = {}) {
  const select = Select(path, question(form, path)[0], options, read(form.answers, path));
  return Field(form, path, html`<fieldset ${disabled(form, path)}>${select}</fieldset>`, texts);
}

export const Check = (form, path, label = question(form, path)[0]) => html`
  <div class="field">
    <label class="check">
      <input ${named(form, path)} type="checkbox" ${flag('checked', read(form.answers, path))}>
      ${label}
    </label>
    ${Hint(form, path)}
  </div>`;

export const Upload = (form, path, accept, text) => html`
  <label class="button quiet upload">
    <input ${named(form, path)} type="file" accept="${accept}">${Icon('upload')}${text}
  </label>`;

export const Add = (form, path, text) =>
  !isFixed(form, path) &&
  html`<button type="button" class="plain add" id="${path}-add" data-do="add" data-path="${path}">
    ${Icon('plus')}${text}
  </button>`;

export const Remove = (form, path, name) =>
  !isFixed(form, path) &&
  html`<button type="button" class="plain" data-do="remove" data-path="${path}" aria-label="${form.t.removeOf(name)}">
    ${Icon('cross')}
  </button>`;

export const Pair = (...fields) => html`<div class="pair">${fields}</div>`;

export const More = (form, name, content) => html`
  <details id="more-${name}" ${flag('open', form.work.openSections.has(`more-${name}`))}>
    <summary>${form.t.more[name]}</summary>
    <div class="fields">${content}</div>
  </details>`;
