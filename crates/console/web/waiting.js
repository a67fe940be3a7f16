// What waits for a person's decision, from all sources. The attention page shows it, and every menu its number.
import { api, optional } from './api.js';
import { latestRestore, pausedEvents } from './attention-restore.js';
import { failingIntakes } from './campaigns-intake.js';

const KEPT_MS = 30_000;

// Draws without their number, refused events, sagas that gave up, records that could not be processed, a ledger that is
// behind, a server that answers no claims, failing intake topics, and events that a restore has paused.
export async function decisions() {
  const [events, sagas, letters, ledger, draws, restore, intakes] = await Promise.all([
    optional('refused-events'),
    optional('sagas?state=needs_attention&limit=1000'),
    // Kafka may not answer. The other sources still count.
    api('dead-letters').catch((problem) => ({ groups: [], problem })),
    optional('ledger'),
    optional('overview?draw=due'),
    latestRestore(),
    failingIntakes(),
  ]);
  return {
    events: events?.causes ?? [],
    // Sagas that stopped at the same step with the same error are one decision.
    sagas: Object.values(
      Object.groupBy(sagas?.sagas ?? [], ({ saga, step, error }) => JSON.stringify([saga, step, error])),
    ),
    letters: letters.groups,
    lettersProblem: 'problem' in letters ? letters.problem.message : undefined,
    ledger: ledger?.stalled || ledger?.fenced ? ledger : undefined,
    // A server knows only itself. If its copy of the log is behind, it answers nothing, and each page says so.
    server: ledger?.node_failure,
    // People who pressed in time wait for the random number.
    draws: draws?.campaigns ?? [],
    intakes,
    restore,
    paused: await pausedEvents(restore),
  };
}

export const numberOf = ({ events, sagas, letters, draws, paused, ledger, server, intakes }) =>
  [events, sagas, letters, draws, paused, ledger, server, intakes].flat().filter(Boolean).length;

// The number for the menu. All pages of a tab share it for a while.
export async function waiting() {
  const kept = JSON.parse(sessionStorage.getItem('dibs.waiting') ?? 'null');
  if (kept && Date.now() - kept.at < KEPT_MS) return kept.number;
  const number = await decisions()
    .then(numberOf)
    .catch(() => 0);
  remember(number);
  return number;
}
export const remember = (number) => sessionStorage.setItem('dibs.waiting', JSON.stringify({ at: Date.now(), number }));
