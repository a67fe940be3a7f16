// Names a round as staff and customers do: by its day if each day has one, and otherwise by its number.
/** @import { Campaign, Rounds, Schemas } from './api-types.js' */
import { nameOf } from './campaign-texts.js';
import { DAY_MS } from './rules-rounds.js';
import { countsInDays } from './rules.js';
import { day } from './times.js';

/**
 * Returns a function that gives the start of a round in ms, if its day names it.
 * @param {Campaign} campaign @returns {(round?: number | string) => number | undefined}
 */
export function roundDays(campaign) {
  if (!countsInDays(campaign)) return () => undefined;

  const { at } = /** @type {Rounds} */ (campaign.rounds);
  return (round) => {
    const index = Number(round) - 1;
    const start = at ? Date.parse(at[index]) : Date.parse(campaign.opens_at) + index * DAY_MS;
    return index >= 0 && start ? start : undefined;
  };
}

/** Returns a function that names a round. @param {Campaign} campaign @returns {(round: number | string) => string} */
export function roundNames(campaign) {
  const dayOf = roundDays(campaign);
  return (round) => {
    const start = dayOf(round);
    if (start) return day(start);
    return document.documentElement.lang === 'ko' ? `${round}회차` : `round ${round}`;
  };
}

/**
 * `3월 2일 · 판교점`.
 * @param {Campaign} campaign @param {Schemas['EventPage'] | undefined} page @param {Record<string, string>} per
 * @param {string} [start] the start of the round, if its number may since have gone to another day
 */
export function partName(campaign, page, per, start) {
  const roundName = start && countsInDays(campaign) ? () => day(Date.parse(start)) : roundNames(campaign);
  return Object.entries(per)
    .map(([key, value]) => (key === 'round' ? roundName(value) : nameOf(page, value)))
    .join(' · ');
}
