// Types of dibs.js, for the npm package.

/** What a page should show. */
export type State =
  | 'loading' | 'scheduled' | 'open' | 'asking' | 'won' | 'held' | 'expired' | 'cancelled' | 'waitlist' | 'waitlisted'
  | 'entered' | 'not_drawn'
  | 'sold_out' | 'paused' | 'closed' | 'user_unknown' | 'unknown_campaign' | 'not_configured';

/** What everybody may know of a campaign. Times are in RFC 3339. */
export interface Campaign {
  now: string;
  state: 'scheduled' | 'open' | 'paused' | 'sold_out' | 'closed';
  opens_at: string;
  /** Whether the waitlist has room. */
  waitlist: boolean;
  /** How the server knows who the user is. With `body`, nobody can press. */
  users: 'header' | 'jwt' | 'body';
  /** State of the draw, if the campaign has one. */
  draw?: 'open' | 'due' | 'drawn';
  /** After the draw: whether the public drand has signed its seed. */
  draw_verification?: 'verified' | 'other_beacon' | 'not_verified';
  /** When the last coupon went, if the campaign is sold out. */
  last_win_at?: string;
}

/** A coupon, or a reservation that must be confirmed. */
export interface Win {
  verdict: 'won' | 'already_won' | 'held' | 'confirmed' | 'cancelled' | 'redeemed' | 'unredeemed';
  campaign: string;
  user: string;
  /** 1 for the first winner. */
  rank: number;
  state: 'won' | 'held' | 'redeemed' | 'cancelled' | 'expired';
  /** Missing until the win is confirmed. */
  code?: string;
  confirm_by?: string;
  /** First time at which the coupon can no longer be redeemed. */
  valid_until?: string;
  /** The user also waits for another coupon. */
  waitlist_position?: number;
  receipt?: string;
}

/** A place on the waitlist. */
export interface Waiting {
  verdict: 'waitlisted';
  campaign: string;
  user: string;
  position: number;
  /** The draw in which the user takes part. */
  draw?: { state: 'open' | 'due'; until: string; seed_at: string; seed_url: string };
  /** The user's line in the public list of the draw. */
  draw_entry?: string;
}

/** A refusal. `type` is `urn:dibs:problem:NAME`. */
export interface Problem {
  type: string;
  title: string;
  status: number;
  verdict?: string;
  detail?: string;
  opens_at?: string;
}

export type Answer = Win | Waiting | Problem;

export interface Options {
  /** The address of Dibs, such as `https://dibs.example.com`. One with a path ends with `/`. */
  url: string | URL;
  /** The user's JWT, or a function that returns one. Not needed if a gateway identifies the users. */
  token?: string | (() => string | undefined | Promise<string | undefined>);
}

/** A campaign, as its user sees it. Sends the event `change` after each change. */
export class Dibs extends EventTarget {
  constructor(campaign: string, options: Options);
  /** Missing before the first answer. */
  campaign?: Campaign;
  /** The latest answer to this user. */
  answer?: Answer;
  /** Number of lost answers to the current press. */
  lost: number;
  /** Time of the next try, as `performance.now()`. */
  retryAt?: number;
  get state(): State;
  /** Whether the user can press now. */
  get canClaim(): boolean;
  /** The server's time in milliseconds. */
  now(): number;
  /** Keeps `state` current until `stop()`. */
  start(): Promise<void>;
  stop(): void;
  /** Asks the server once. */
  status(): Promise<State>;
  /** Presses the button. Asks until the server has decided. */
  claim(): Promise<Answer>;
}
