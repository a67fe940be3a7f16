// Types of dibs-button.js, for the npm package.
import type { Answer, Choice, Dibs, State } from './dibs.js';

/** `<dibs-button campaign="summer" url="https://dibs.example.com">` */
export interface DibsButton extends HTMLElement {
  readonly client: Dibs;
  /** As an attribute: `choice="store=gangnam&item=mug"`. */
  choice?: Choice;
  quantity?: number;
  /** The JWT of the user, or the token of a personal link. */
  token?: string;
  /** `retrying` and `offline`: an answer is lost, and the button asks again. */
  readonly state: State | 'retrying' | 'offline';
}

/** The event `dibs`, which the button sends after each change. */
export type DibsEvent = CustomEvent<{ state: DibsButton['state']; answer?: Answer }>;

declare global {
  interface HTMLElementTagNameMap {
    'dibs-button': DibsButton;
  }
  interface HTMLElementEventMap {
    dibs: DibsEvent;
  }
}
