// How the people of the walk tap and type. Both functions run in the page, and return their findings.

// Taps each control that matches, waits for the effect, and taps the same spot again.
export async function tapTwice(selector) {
  const element = document.querySelector('dibs-button');
  const root = element.shadowRoot;
  const labelOf = (control) => control.querySelector('input')?.id ?? control.textContent;
  const { setTimeout } = globalThis;
  const settle = async () => {
    do await new Promise((resolve) => setTimeout(resolve, 10));
    while (globalThis.pending || element.state === 'asking');
  };

  // The page's half second lasts until the second tap, however slow the machine is.
  let endMoment;
  globalThis.setTimeout = (call, delay) => (delay === 500 ? ((endMoment = call), -1) : setTimeout(call, delay));

  const faults = [];
  const count = root.querySelectorAll(selector).length;
  for (let index = 0; index < count; index++) {
    // Each tap draws the scene again.
    const first = root.querySelectorAll(selector)[index];
    if (!first) break;
    first.scrollIntoView({ block: 'center' });
    const { left, right, top, bottom } = first.getBoundingClientRect();
    const spot = { clientX: (left + right) / 2, clientY: (top + bottom) / 2 };
    const tap = (part) => part.dispatchEvent(new MouseEvent('click', { ...spot, bubbles: true, cancelable: true }));
    const label = labelOf(first.closest('.choice') ?? first);
    tap(first);
    await settle();

    const hit = root.elementFromPoint(spot.clientX, spot.clientY);
    const second = hit?.closest('a, button:not(.waiting), summary, .choice');
    if (second && labelOf(second) !== label) faults.push(`a double tap on "${label}" hits "${labelOf(second)}"`);
    else if (second) tap(hit);
    await settle();
    if (first.matches('summary') && !root.querySelector('[open]')) faults.push('a double tap closes the question');
    endMoment?.();
  }

  globalThis.setTimeout = setTimeout;
  scrollTo(0, 0);
  return { count, faults };
}

// Selects the quantity, and types another one key by key.
export function typeQuantity(quantity) {
  const element = document.querySelector('dibs-button');
  const field = element.shadowRoot.getElementById('quantity');
  field.focus();
  field.select();
  for (const key of String(quantity)) document.execCommand('insertText', false, key);

  const faults = [];
  if (element.shadowRoot.activeElement !== field) faults.push('typing has replaced the field');
  if (element.quantity !== quantity) faults.push(`typing ${quantity} selects ${element.quantity}`);
  element.shadowRoot.activeElement?.blur();
  return { faults };
}
