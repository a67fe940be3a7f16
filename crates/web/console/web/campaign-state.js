// The state of an event, and the button that changes it. The list and the event's page show both.
/** @import { Campaign } from './api-types.js' */
import { stateOf, stateWords } from './campaign-texts.js';
import { html, Icon } from './html.js';
import { openingNames } from './quantities-texts.js';
import { quantityWords } from './quantities-words.js';

/** @typedef {typeof import('./campaigns-words.js').words.ko} Words */

/** Why nobody can win now in an event that goes on. @param {Words} t @param {Campaign} campaign */
function interruption(t, campaign) {
  if (campaign.only_parts_paused) return t.restIsPaused;
  if (campaign.state === 'scheduled') return t.betweenRounds;
  if (!campaign.round) return stateWords('sold_out');
  return quantityWords().soldOutOn(openingNames(campaign).short(campaign.round));
}

/** @param {Words} t @param {Campaign} campaign */
export function State(t, campaign) {
  const state = stateOf(campaign);
  const text = state === 'open' && campaign.state !== 'open' ? interruption(t, campaign) : stateWords(state);
  return html`<span class="state ${state}">${Icon(state)}${text}</span>`;
}

/** @param {Words} t @param {keyof Words['actions']} action @param {string} id */
export const ActionButton = (t, action, id, { isMain = false, suffix = '' } = {}) => html`
  <button class="button ${!isMain && 'quiet'} ${action === 'delete' && 'final'}" data-do="act" value="${action}"
    data-id="${id}">${t.actions[action]}${suffix}</button>`;

/** A small picture. The title stands beside it. @param {string | null} [picture] */
export const Thumbnail = (picture) =>
  picture && html`<img class="thumbnail" src="../dibs-picture-${picture}" alt="" loading="lazy">`;
