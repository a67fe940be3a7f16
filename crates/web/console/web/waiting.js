// The server's findings, with what a person needs to act on them. The attention page shows them, and every menu their number.
import { api, campaignPath, optional } from './api.js';

const KEPT_MS = 30_000;
// More events than this are named by their ids.
const TITLES = 20;
let isSignedOut = false;

// Sagas that stopped at the same step with the same error are one decision. Each unknown outcome is its own.
const groupSagas = ({ sagas }) =>
  Object.values(
    Object.groupBy(sagas, ({ id, saga, step, error, unknown_outcome: isUnknown, win_expired: hasExpired }) =>
      JSON.stringify(isUnknown ? [id] : [saga, step, error, hasExpired]),
    ),
  );

// The findings that the page can resolve itself, and how to read their parts.
const PARTS = {
  refused_events: async () => (await api('refused-events')).causes,
  stuck_sagas: async () => groupSagas(await api('sagas?state=needs_attention&limit=1000')),
  dead_letters: async () => (await api('dead-letters')).groups,
};

// Returns the findings that need attention, and the others as `notes`. One whose parts cannot be read stays as it is.
// Unless it `countsRows`, it uses the latest count of the shop's table.
export async function decisions({ countsRows = true } = {}) {
  const { findings } = await api(`health?findings=true${countsRows ? '' : '&count_rows=false'}`);
  const urgent = findings.filter(({ severity }) => severity !== 'info');

  const parts = {};
  const kinds = Object.keys(PARTS).filter((name) => urgent.some(({ kind }) => kind === name));
  await Promise.allSettled(kinds.map(async (kind) => Object.assign(parts, { [kind]: await PARTS[kind]() })));

  const open = urgent.flatMap((finding, index) => {
    if (!parts[finding.kind]) return [{ finding }];
    const isFirstOfKind = urgent.findIndex(({ kind }) => kind === finding.kind) === index;
    return isFirstOfKind ? parts[finding.kind].map((part) => ({ finding, part })) : [];
  });
  return { open, notes: findings.filter(({ severity }) => severity === 'info') };
}

// The titles of the events that these decisions are about, by id.
export async function titlesOf(open) {
  const ids = [...new Set(open.flatMap(({ finding }) => finding.subject ?? []))].slice(0, TITLES);
  const read = (id) => optional(`${campaignPath(id)}?lean=true`).catch(() => undefined);
  const campaigns = await Promise.all(ids.map(read));
  return new Map(ids.map((id, index) => [id, campaigns[index]?.title]));
}

// Counts the number for the menu. `undefined` if the server does not tell it.
export async function countWaiting() {
  const found = await decisions({ countsRows: false }).catch(() => undefined);
  if (found) remember(found.open.length);
  return found?.open.length;
}

// The same, but all pages of a tab share it for a while.
export async function waiting() {
  const kept = JSON.parse(sessionStorage.getItem('dibs.waiting') ?? 'null');
  return kept && Date.now() - kept.at < KEPT_MS ? kept.number : countWaiting();
}

export function remember(number) {
  if (!isSignedOut) sessionStorage.setItem('dibs.waiting', JSON.stringify({ at: Date.now(), number }));
}

// The document runs until its reload has a response, and a pending count can end meanwhile.
export function forgetWaiting() {
  isSignedOut = true;
  sessionStorage.removeItem('dibs.waiting');
}
