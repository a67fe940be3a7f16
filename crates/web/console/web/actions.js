// What buttons do on all pages: ask, copy, download, announce.
import { html, Icon } from './html.js';
import { common, problemText } from './common-words.js';
import { replaceContent } from './redraw.js';
import { isAsking } from './taps.js';

/** @type {(selector: string) => any} */
export const find = (selector) => document.querySelector(selector);

// One polite live region. Say a change of state, never a running number.
export function say(text) {
  const region = find('#say');
  if (region.textContent !== text) region.textContent = text;
}

// Replaces a part of the page. The focus and the edited fields stay.
export const redraw = (selector, markup) => replaceContent(find(selector), markup);

// Browsers offer the clipboard only over HTTPS and on this machine. Elsewhere, a selected text can be copied.
function copySelected(button, text) {
  const field = Object.assign(document.createElement('textarea'), { value: text });
  button.after(field);
  field.select();
  const isCopied = document.execCommand('copy');
  field.remove();
  button.focus();
  return isCopied;
}

// The label of the button is in a `<span>`. `done` is what it says then.
export async function copy(button, text, done = common().copied) {
  const isWritten = await navigator.clipboard?.writeText(text).then(
    () => true,
    () => false,
  );
  const label = button.querySelector('span');
  label.dataset.text ??= label.textContent;
  label.textContent = isWritten || copySelected(button, text) ? done : common().notCopied;
  say(label.textContent);
  setTimeout(() => {
    label.textContent = label.dataset.text;
  }, 3000);
}

export function download(name, blob) {
  const href = URL.createObjectURL(blob);
  Object.assign(document.createElement('a'), { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}

/**
 * Lists the effects of an action, and asks once. Returns whether the answer is yes.
 * `isFinal` marks an action that cannot be undone.
 * `send` does the action before the dialog closes. `explain` words its refusal, which stays in the dialog.
 * @param {{ title: string, body: unknown, yes: string, no?: string, isFinal?: boolean, send?: (fields: FormData) => unknown,
 *   explain?: (problem: any) => string | undefined, onInput?: (form: HTMLFormElement) => void }} question
 */
export async function ask({ title, body, yes, no = common().close, isFinal = false, send, explain, onInput }) {
  if (isAsking(title)) return false;
  // One question can lead to another.
  const heading = `question-${document.querySelectorAll('dialog').length}`;
  // Outside the page, which can be drawn again meanwhile.
  document.body.insertAdjacentHTML(
    'beforeend',
    html`
    <dialog aria-labelledby="${heading}">
      <form method="dialog">
        <h2 id="${heading}" tabindex="-1" autofocus>${title}</h2>
        ${body}
        <p class="hint problem" id="why" role="alert"></p>
        <div class="row">
          <button type="button" class="button quiet" id="no">${no}</button>
          <button class="button ${isFinal && 'final'}" id="yes">${isFinal && Icon('alert')}${yes}</button>
        </div>
      </form>
    </dialog>`,
  );
  const dialog = find('body > dialog:last-of-type');
  const form = dialog.querySelector('form');
  const setBusy = (isBusy) => {
    for (const button of form.querySelectorAll('#no, #yes')) button.disabled = isBusy;
  };
  form.querySelector('#no').addEventListener('click', () => dialog.close());
  // Closing the dialog would not stop the action.
  dialog.addEventListener('cancel', (event) => form.querySelector('#no').disabled && event.preventDefault());
  form.addEventListener('input', () => onInput?.(form));
  form.addEventListener('submit', async (event) => {
    event.preventDefault();
    setBusy(true);
    try {
      await send?.(new FormData(form));
      dialog.close('yes');
    } catch (problem) {
      form.querySelector('#why').textContent = explain?.(problem) ?? problemText(/** @type {any} */ (problem));
      setBusy(false);
    }
  });
  onInput?.(form);
  dialog.showModal();
  addEventListener('hashchange', () => dialog.close(), { once: true });
  await new Promise((resolve) => dialog.addEventListener('close', resolve));
  dialog.remove();
  return dialog.returnValue === 'yes';
}
