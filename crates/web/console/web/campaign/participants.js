// The Excel files of the waitlist and of a draw's entrants.
/** @import { Campaign } from '../api-types.js' */
import { apiUrl, campaignPath } from '../api.js';
import { zone } from '../dates.js';
import { html, Icon } from '../html.js';
import { eventWords } from './words.js';

/** Links to the lists that the event has. `round` selects one draw. @param {Campaign} campaign @param {string} [round] */
export function ParticipantFiles(campaign, round) {
  const t = eventWords();
  /** @param {string} file @param {string} name @param {Record<string, string>} [filter] */
  const Link = (file, name, filter) => {
    const query = new URLSearchParams({ lang: document.documentElement.lang, zone: zone(), ...filter });
    const href = apiUrl(`${campaignPath(campaign.id)}/${file}?${query}`);
    return html`<a class="button quiet" href="${href}" download>${Icon('download')}${name}</a>`;
  };
  return html`
    ${Boolean(campaign.draw) && Link('draw/entrants.xlsx', t.entrantsFile, round ? { round } : {})}
    ${campaign.waitlisted > 0 && Link('waitlist.xlsx', t.waitlistFile)}`;
}
