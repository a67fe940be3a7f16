// Ends the session in all tabs of the browser.
import { api, randomKey } from './api.js';
import { forgetWaiting } from './waiting.js';

// Its value changes with each sign-out.
const SIGN_OUT = 'dibs.signOut';

// Only a new document is free of dialogs, unsaved work and pending responses. The fragment can name a customer.
function discardPage() {
  document.body.hidden = true;
  forgetWaiting();
  history.replaceState(null, '', location.pathname + location.search);
  location.reload();
}

export async function signOut() {
  await api('session', { method: 'DELETE' });
  localStorage.setItem(SIGN_OUT, randomKey());
  discardPage();
}

const atLoad = localStorage.getItem(SIGN_OUT);
const hasSignedOut = () => localStorage.getItem(SIGN_OUT) !== atLoad;

// This runs before the listeners of the pages, so that unsaved work cannot keep one open.
addEventListener('beforeunload', (event) => hasSignedOut() && event.stopImmediatePropagation());

export function watchSignOut() {
  // A page in the back-forward cache gets no `storage` event.
  for (const type of ['storage', 'pageshow']) addEventListener(type, () => hasSignedOut() && discardPage());
}
