// The pager and the search that the tables and the chart share.
import { find } from '../actions.js';
import { flag, html, Icon } from '../html.js';
import { eventWords } from './words.js';

/**
 * `first` counts from 0.
 * @param {'rows' | 'days' | 'winners'} name
 * @param {{ action: string, first: number, size: number, total: number, hasNext?: boolean }} range
 */
export function Pager(name, { action, first, size, total, hasNext = first + size < total }) {
  const t = eventWords().pagers[name];
  /** @type {(direction: 'earlier' | 'later', icon: string, to: number, isEnabled: boolean) => unknown} */
  const Button = (direction, icon, to, isEnabled) => html`
    <button id="${name}-${direction}" class="plain" data-do="${action}" data-pager="${name}" data-to="${to}"
      aria-label="${t[direction]}" ${flag('disabled', !isEnabled)}>${Icon(icon)}</button>`;
  return html`
    <div class="row pages">
      <span class="soft">${t.range(first + 1, Math.min(total, first + size), total)}</span>
      ${Button('earlier', 'back', first - size, first > 0)}${Button('later', 'next', first + size, hasNext)}
    </div>`;
}

/** On the first and the last page, the button that had the focus is disabled. @param {string} buttonId @param {string} name */
export function keepPagerFocus(buttonId, name) {
  if (find(`#${buttonId}`)?.disabled) find(`[data-pager=${name}]:enabled`)?.focus();
}

/** @type {(name: string, value: string, label: string, placeholder?: string) => unknown} */
export const Search = (name, value, label, placeholder = label) => html`
  <span class="search">
    ${Icon('search')}
    <input id="${name}" name="${name}" type="search" value="${value}" placeholder="${placeholder}"
      aria-label="${label}" autocomplete="off" spellcheck="false">
  </span>`;
