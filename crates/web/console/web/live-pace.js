// The queue of winners on the Live screen, and the controls of its pace.
/** @import { Campaign } from './api-types.js' */
import { ask } from './actions.js';
import { api, campaignPath } from './api.js';
import { NumberField } from './campaign-actions.js';
import { count, Figure, html, Icon } from './html.js';
import { paceText, paceWords } from './pace-words.js';
import { isWall } from './ui.js';

const MAX_PACE = 600_000;

/** @param {'hold' | 'change' | 'admitAll'} action */
const Button = (action, label = paceWords()[action]) =>
  html`<button class="button quiet" data-do="pace" value="${action}">${label}</button>`;

/** The queue moves on after the end of the event. @param {Campaign} campaign */
export const hasQueue = ({ pace_per_minute: pace, queued, state }) =>
  Boolean(queued) || (pace !== undefined && state !== 'closed');

/** @param {Campaign} campaign */
function QueueFigures({ pace_per_minute: pace, queued = 0 }) {
  const t = paceWords();
  return html`
    ${Figure({ id: 'queued', label: t.queued, value: count(queued), unit: t.people })}
    ${Figure({ label: t.title, value: paceText(pace), icon: pace === 0 ? 'paused' : '' })}
    ${Figure({ label: t.wait, value: pace && queued ? t.minutes(queued / pace) : undefined })}`;
}

/** @param {Campaign} campaign */
const holdsWithDeadlines = ({ pace_per_minute: pace, held, state }) => pace === 0 && held > 0 && state !== 'closed';

/** @param {Campaign} campaign @param {boolean} mayChange */
export function Queue(campaign, mayChange) {
  const t = paceWords();
  const Buttons = campaign.pace_per_minute === 0 ? Button('change', t.resume) : [Button('hold'), Button('change')];
  return html`
    <section class="queue" aria-label="${t.title}">
      <dl>${QueueFigures(campaign)}</dl>
      ${mayChange && html`<div class="row">${Buttons}${Button('admitAll')}</div>`}
      ${mayChange && !isWall && holdsWithDeadlines(campaign) && html`<p class="hint problem">${Icon('alert')}${t.deadlinesRun}</p>`}
    </section>`;
}

/** @param {Campaign} campaign */
export const canSetPace = ({ state, all_taken: isGone, can_change: canChange }) =>
  state !== 'closed' && !isGone && canChange?.pace_per_minute !== 'never';

/** Offers a pace to an event without one. @param {Campaign} campaign */
export const SetPace = (campaign) => !hasQueue(campaign) && canSetPace(campaign) && Button('change', paceWords().limit);

/** The pace before it was set to 0 or removed. @param {string} id */
async function readFormerPace(id) {
  const { changes } = await api(`${campaignPath(id)}/changes`);
  return changes
    .flatMap((change) => change.changes ?? [])
    .findLast(({ field, from }) => field === 'pace_per_minute' && from)?.from;
}

/** Returns whether the pace has changed. Holding is urgent and can be undone, so it does not ask.
 * @param {string} action @param {Campaign} campaign */
export async function changePace(action, { id, pace_per_minute: pace, queued = 0 }) {
  const t = paceWords();
  /** @param {number | null} next */
  const send = (next) => api(`${campaignPath(id)}/change`, { method: 'POST', body: { pace_per_minute: next } });
  if (action === 'hold') return Boolean(await send(0));
  if (action === 'admitAll') {
    const body = html`<p>${t.admitEffect(queued)}</p>`;
    return ask({ title: t.askAdmitAll, body, yes: t.admitAll, isFinal: true, send: () => send(null) });
  }
  const shown = pace || (await readFormerPace(id));
  return ask({
    title: t.askChange,
    body: html`${NumberField('pace', t.field, shown, 0, MAX_PACE)}<p>${t.changeEffect}</p>`,
    yes: t.apply,
    send: (fields) => send(Number(fields.get('pace'))),
  });
}
