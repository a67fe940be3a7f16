// A control that the person's own tap has just brought up or moved ignores taps for a moment.
// Otherwise the second half of a double tap would press what nobody has read.

const MOMENT_MS = 600;
// A change that comes later than this is no result of the tap.
const RESPONSE_MS = 10_000;
// Two taps of a finger do not hit the same pixel.
const NEAR_PIXELS = 40;

/**
 * The latest tap. `control` describes what is at its place, and `changedAt` is when that came there.
 * @type {{ x: number, y: number, at: number, tapped: string, control: string, changedAt: number } | undefined}
 */
let tap;

/** A control that was drawn again is still the same one. Empty if there is no control. @param {any} target */
function describeControl(target) {
  const found = target?.closest('button, a, summary, label, input');
  const control = found?.control ?? found;
  if (!control?.matches('button, a, summary, [type=checkbox], [type=radio]')) return '';
  return [control.id, control.name, control.value, control.ariaLabel, control.textContent].join();
}

/** @param {MouseEvent} event */
const isNearTap = ({ clientX, clientY }) => tap && Math.hypot(clientX - tap.x, clientY - tap.y) < NEAR_PIXELS;

function noteChange() {
  if (!tap || performance.now() - tap.at > RESPONSE_MS) return;
  const control = describeControl(document.elementFromPoint(tap.x, tap.y));
  if (control !== tap.control) Object.assign(tap, { control, changedAt: performance.now() });
}

/** @param {MouseEvent} event */
function judgeClick(event) {
  // Keys and scripts click too.
  if (event.detail === 0) return;

  const now = performance.now();
  const control = describeControl(event.target);
  const hasChanged = tap && tap.control !== tap.tapped && now - tap.changedAt < MOMENT_MS;
  if (control && hasChanged && isNearTap(event)) {
    event.preventDefault();
    event.stopPropagation();
    return;
  }
  tap = { x: event.clientX, y: event.clientY, at: now, tapped: control, control, changedAt: now };
}

export function guardTaps() {
  addEventListener('click', judgeClick, true);
  // A mouse that has left the place aims anew.
  addEventListener('pointermove', (event) => {
    if (!isNearTap(event)) tap = undefined;
  });
  new MutationObserver(noteChange).observe(document.body, { subtree: true, childList: true, attributes: true });
}

/** For buttons that a scanner can bring up under a finger too. @param {Iterable<HTMLButtonElement>} buttons */
export function ignoreTaps(buttons) {
  /** @param {boolean} isDisabled */
  const setDisabled = (isDisabled) => {
    for (const button of buttons) button.disabled = isDisabled;
  };
  setDisabled(true);
  setTimeout(setDisabled, MOMENT_MS, false);
}

/** A double click starts an action twice before its question appears. @param {string} title */
export const isAsking = (title) =>
  [...document.querySelectorAll('dialog[open] h2')].some(({ textContent }) => textContent === title);
