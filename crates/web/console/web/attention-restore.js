// What the server may lack since it was restored from a backup.
import { optional, serverNow } from './api.js';
import { common } from './common-words.js';
import { timeWords } from './dates.js';
import { html } from './html.js';

// The server reports its latest restore for ever.
const WARN_MS = 7 * 24 * 3600_000;

export const latestRestore = async () => (await optional('take-over')) ?? { campaigns: [] };

const pausedBy = ({ campaigns }) => campaigns.filter(({ waits }) => waits);

// `advice` says what to do about it on this page.
export function RestoreWarning(restore, advice) {
  const isRecent = serverNow() - Date.parse(restore.restored_at) < WARN_MS;
  if (!isRecent && pausedBy(restore).length === 0) return '';
  return html`<p class="quote restored"><b>${common().restored(timeWords(restore.complete_until))}</b> ${advice}</p>`;
}
