// Which moment of an event the Live screen shows.

// Coupons that are saved within this time need no attention.
const SOON_MS = 3000;

export const isGone = ({ state, remaining, round }) =>
  (state === 'sold_out' && !round) || (['sold_out', 'closed'].includes(state) && remaining === 0);

// Whether the time from the opening to the last coupon says how fast people were.
export const isRace = ({ round, draw }) => !round && !draw;

// The opening that comes next, if nobody can win before it. `round` of a campaign is the open one, or else the next.
export function nextOpening({ state, round, opens_at: opensAt, remaining }) {
  if (state === 'scheduled') return { at: round?.opens_at ?? opensAt, round: round?.number };
  const hasNext = state === 'sold_out' && remaining > 0 && round?.next_opens_at;
  return hasNext ? { at: round.next_opens_at, round: round.number + 1 } : undefined;
}

export function sceneOf({ live: { campaign, ledger }, film, crowd, view }) {
  if (nextOpening(campaign)) return 'countdown';
  if (!isGone(campaign)) return 'opening';
  if (ledger.waiting > 0 && (ledger.reason?.error || ledger.eta_ms > SOON_MS)) return 'behind';
  if (view === 'crowd' && crowd) return 'crowd';
  return film ? 'film' : 'done';
}

export const isOver = (scene) => ['film', 'crowd', 'done'].includes(scene);

// The round whose coupons can be won now, or after a pause.
export const currentRound = ({ state, round }) => (state === 'closed' ? undefined : round);
