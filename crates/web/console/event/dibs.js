// The client. The server sends it in place of the next line, because a copy of this file must run alone.
export * from './dibs-client.js';

// Pages that add the button later import `dibs-button.js` themselves.
if (globalThis.document?.querySelector('dibs-button')) import('./dibs-button.js');
