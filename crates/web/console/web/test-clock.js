// Shows that the server has a test clock, and follows it.
import { find } from './actions.js';
import { api, serverNow, setAhead } from './api.js';
import { common } from './common-words.js';
import { timeWords } from './dates.js';
import { Follower } from './follow.js';

const POLL_MS = 2000;
// How far the test clock is ahead, in ms. Negative in the past, and `undefined` if the time is real.
let ahead;

export function showTestClock() {
  if (ahead === undefined) return;
  if (!find('.test-clock')) document.body.insertAdjacentHTML('afterbegin', '<p class="test-clock" role="status"></p>');
  const text = common().testClock(timeWords(serverNow()));
  // A screen reader announces each change.
  if (find('.test-clock').textContent !== text) find('.test-clock').textContent = text;
}

// Calls `moved` after each move of the clock. Resolves after the first request, which is the only one for a real server.
export async function watchTestClock(moved) {
  const follow = (clock) => {
    ahead = clock.ahead_ms;
    setAhead(ahead);
  };
  const read = () => api('clock').catch(() => undefined);
  const first = await read();
  if (first?.test_clock) follow(first);
  else if (first) return;

  let isReal = false;
  const turn = async () => {
    const clock = isReal ? undefined : await read();
    if (clock?.test_clock) {
      if (clock.ahead_ms !== ahead) {
        follow(clock);
        moved();
      }
      showTestClock();
    } else if (clock) {
      isReal = true;
      if (ahead !== undefined) location.reload();
    }
  };
  new Follower({ turn, pause: () => (isReal ? Infinity : POLL_MS) }).askWithin(0);
}
