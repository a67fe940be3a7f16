// Says since when a page has not heard from the server.
import { find } from './actions.js';
import { serverNow } from './api.js';
import { common } from './common-words.js';
import { timeWords } from './dates.js';
import { html, Icon } from './html.js';

let confirmedAt = serverNow();

export function showOutOfDate() {
  const text = common().outOfDate(timeWords(confirmedAt));
  // A screen reader announces each change.
  if (find('#out-of-date')?.textContent === text) return;

  find('#out-of-date')?.remove();
  const Notice = html`<p class="notice" id="out-of-date" role="status">${Icon('alert')}${text}</p>`;
  find('#app').insertAdjacentHTML('beforebegin', Notice);
}

export function markCurrent() {
  confirmedAt = serverNow();
  find('#out-of-date')?.remove();
}
