// Draws over a part of the page, and never touches a field that the person is editing.
// Replacing that field would lose its text, its file, or a half-composed Hangul syllable.
import { html } from './html.js';

/**
 * @typedef {object} Plan
 * @property {Map<Node, Node>} twins the element on the page for each new one that is, or contains, a kept field
 * @property {Set<Node>} kept the values of `twins`
 * @property {boolean} reusesAll whether the other elements are updated too, and not replaced
 * @property {Set<Node>} untouched the kept elements whose content stays too
 */

const FIELDS = 'input:not([type=radio], [type=checkbox], [type=range], [readonly]), textarea, select';

let inputs = 0;
document.addEventListener('input', () => inputs++, true);

// Returns a function that tells whether the person has entered anything since this call.
export function watchTyping() {
  const before = inputs;
  return () => inputs !== before;
}

/** @param {Element} field */
const hasFocus = (field) => field === document.activeElement;
/** @param {any} field */
const isEdited = (field) => hasFocus(field) || (!field.matches('select') && field.value !== field.defaultValue);

/** @param {any} old @param {any} fresh */
const isSameElement = (old, fresh) => old.nodeName === fresh.nodeName && old.id === fresh.id;

/** @param {Element} old @param {Element} fresh */
function patchAttributes(old, fresh) {
  // People open and close sections themselves.
  const names = new Set([...old.getAttributeNames(), ...fresh.getAttributeNames()].filter((name) => name !== 'open'));
  for (const name of names) {
    const value = fresh.getAttribute(name);
    if (value === null) old.removeAttribute(name);
    else if (value !== old.getAttribute(name)) old.setAttribute(name, value);
  }
}

/** @param {any} old @param {any} fresh @param {Plan} plan */
function patchElement(old, fresh, plan) {
  if (plan.untouched.has(old)) return;

  const { value, checked } = fresh;
  // A half-typed date has no value yet.
  const isTyping = plan.kept.has(old) || hasFocus(old) || old.validity?.badInput;
  if (isTyping && old.matches('input:not([type=radio], [type=checkbox])')) {
    fresh.setAttribute('value', old.getAttribute('value') ?? '');
  }
  patchAttributes(old, fresh);
  if (!old.matches('textarea')) patchChildren(old, fresh, plan);
  if (old.matches('[type=radio], [type=checkbox]')) old.checked = checked;
  else if (old.matches('input:not([type=file]), textarea, select') && !isTyping && old.value !== value)
    old.value = value;
}

/** @param {Element} parent @param {Node} fresh @param {Plan} plan */
function patchChildren(parent, fresh, plan) {
  const olds = [...parent.childNodes];
  let next = 0;
  for (const node of [...fresh.childNodes]) {
    // A kept element never moves, because that would end its focus. Its siblings come and go around it.
    const twin = /** @type {ChildNode | undefined} */ (plan.twins.get(node));
    const keptAt = twin ? olds.indexOf(twin, next) : -1;
    while (next < keptAt) olds[next++].remove();
    const old = olds[next];
    if (!old || (keptAt < 0 && plan.kept.has(old))) {
      parent.insertBefore(node, old ?? null);
      continue;
    }

    next++;
    const isReused = keptAt >= 0 || (plan.reusesAll && isSameElement(old, node));
    if (!isReused) old.replaceWith(node);
    else if (node.nodeType === Node.ELEMENT_NODE) patchElement(old, node, plan);
    else if (old.nodeValue !== node.nodeValue) old.nodeValue = node.nodeValue;
  }
  for (const old of olds.slice(next)) old.remove();
}

/** The elements from a child of `top` down to the field. @type {(field: any, top: Node) => Node[]} */
const pathTo = (field, top) => (field === top ? [] : [...pathTo(field.parentNode, top), field]);

/** @param {Element} element @param {DocumentFragment} content @param {any[]} fields @returns {Plan['twins']} */
function findTwins(element, content, fields) {
  const twins = new Map();
  for (const field of fields) {
    /** @type {HTMLInputElement | null} */
    const twin = content.querySelector(field.id ? `#${CSS.escape(field.id)}` : `[name="${CSS.escape(field.name)}"]`);
    if (!twin || twin.type !== field.type) continue;

    const [olds, news] = [pathTo(field, element), pathTo(twin, content)];
    const isSamePlace = olds.length === news.length && olds.every((old, i) => old.nodeName === news[i].nodeName);
    if (isSamePlace) news.forEach((node, i) => twins.set(node, olds[i]));
  }
  return twins;
}

/** @param {Element} element @param {unknown} markup
 * @param {{ keeps: (field: Element) => boolean, reusesAll: boolean, untouched?: Element[] }} how */
function update(element, markup, { keeps, reusesAll, untouched = [] }) {
  const focused = document.activeElement;
  const { content } = Object.assign(document.createElement('template'), { innerHTML: html`${markup}` });
  const twins = findTwins(element, content, [...element.querySelectorAll(FIELDS)].filter(keeps).concat(untouched));
  patchChildren(element, content, { twins, kept: new Set(twins.values()), reusesAll, untouched: new Set(untouched) });
  if (focused?.id && !focused.isConnected) document.getElementById(focused.id)?.focus({ preventScroll: true });
}

/** Replaces the content, except for the edited fields. To empty such a field, reset it first.
 * @param {Element} element @param {unknown} markup */
export const replaceContent = (element, markup) => update(element, markup, { keeps: isEdited, reusesAll: false });

/** Changes only what differs, so scroll positions and listeners stay. The markup must have the values of all fields.
 * @param {Element} element @param {unknown} markup */
export const patch = (element, markup) => update(element, markup, { keeps: hasFocus, reusesAll: true });

/** Brings in what the server has changed, while somebody may be working. Edited fields stay, and so does an element
 * with an id and `data-keep`, which a script fills.
 * @param {Element} element @param {unknown} markup */
export const refreshContent = (element, markup) =>
  update(element, markup, {
    keeps: isEdited,
    reusesAll: true,
    untouched: [...element.querySelectorAll('[data-keep]')],
  });
