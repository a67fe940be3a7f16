// Updates a part of the page in place. Redrawing it would interrupt typing, and lose a half-composed Hangul syllable.
import { html } from './html.js';

function patchAttributes(old, fresh) {
  // People open and close sections themselves.
  const names = new Set([...old.getAttributeNames(), ...fresh.getAttributeNames()].filter((name) => name !== 'open'));
  for (const name of names) {
    const value = fresh.getAttribute(name);
    if (value === null) old.removeAttribute(name);
    else if (value !== old.getAttribute(name)) old.setAttribute(name, value);
  }
}

function patchElement(old, fresh) {
  const { value, checked } = fresh;
  // A half-typed date has no value yet.
  const isTyping = old === document.activeElement || old.validity?.badInput;
  if (isTyping && old.matches('input:not([type=radio], [type=checkbox])')) {
    fresh.setAttribute('value', old.getAttribute('value') ?? '');
  }
  patchAttributes(old, fresh);
  if (!old.matches('textarea')) patchChildren(old, fresh);
  if (old.matches('[type=radio], [type=checkbox]')) old.checked = checked;
  else if (old.matches('input:not([type=file]), textarea, select') && !isTyping && old.value !== value)
    old.value = value;
}

function patchChildren(parent, fresh) {
  const [olds, news] = [[...parent.childNodes], [...fresh.childNodes]];
  news.forEach((node, i) => {
    const old = olds[i];
    if (!old) parent.append(node);
    else if (old.nodeName !== node.nodeName || old.id !== node.id) old.replaceWith(node);
    else if (node.nodeType === Node.ELEMENT_NODE) patchElement(old, node);
    else if (old.data !== node.data) old.data = node.data;
  });
  for (const old of olds.slice(news.length)) old.remove();
}

export function patch(element, markup) {
  const focused = document.activeElement;
  const template = Object.assign(document.createElement('template'), { innerHTML: html`${markup}` });
  patchChildren(element, template.content);
  if (focused?.id && !focused.isConnected) document.getElementById(focused.id)?.focus({ preventScroll: true });
}
