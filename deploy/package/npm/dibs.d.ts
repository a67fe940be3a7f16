// Types of dibs.js, for the npm package.

/** What a page should show. */
export type State =
  | 'loading' | 'scheduled' | 'open' | 'asking' | 'won' | 'held' | 'expired' | 'cancelled' | 'waitlist' | 'waitlisted'
  | 'redeemed' | 'ended' | 'entered' | 'not_drawn' | 'queued'
  | 'partly_sold_out' | 'limit_reached' | 'not_eligible' | 'choice_needed' | 'choice_closed' | 'invalid' | 'draw_pending'
  | 'sold_out' | 'paused' | 'closed' | 'user_unknown' | 'unknown_campaign' | 'not_configured';

/** What everybody may know of a campaign. Times are in RFC 3339. */
export interface Campaign {
  now: string;
  state: 'scheduled' | 'open' | 'paused' | 'sold_out' | 'closed';
  opens_at: string;
  /** Whether the waitlist has room. */
  waitlist: boolean;
  /** How the server knows who the user is. With `body`, only a personal link can claim. */
  users: 'header' | 'jwt' | 'body';
  /** State of the draw, if the campaign has one. */
  draw?: 'open' | 'due' | 'drawn';
  /** After the draw: whether the public drand has signed its seed. */
  draw_verification?: 'verified' | 'other_beacon' | 'not_verified';
  /** When the last coupon went, if the campaign is sold out. */
  last_win_at?: string;
  /** The open round, or else the next one. */
  round?: { number: number; opens_at: string; closes_at?: string; next_opens_at?: string };
  /** Whether a claim needs a choice. */
  needs_choice?: boolean;
  /** Units that can still be won in the open round, or else in the next one. */
  remaining?: number;
  /** Units that can still be redeemed, if the campaign has `max_redemptions`. */
  redeemable?: number;
  /** End of the entries of the draw. */
  draw_until?: string;
  /** Wins that are admitted per minute. 0 holds the queue. */
  pace_per_minute?: number;
  /** The highest `queue_number` whose turn has come. Missing if there is no pace and no queued win. */
  admitted?: number;
  /** Whether personal links are the only way to take part. */
  links_only?: boolean;
  /** Grows when staff edit the campaign or its page. */
  page_revision: number;
}

/** A value for each choice, such as `{ store: 'gangnam' }`. */
export type Choice = Record<string, string>;

/** What a claim asks for. */
export interface Wish {
  choice?: Choice;
  /** 1 by default. */
  quantity?: number;
}

/** The values of each choice, and those that are sold out in the open or the next round. */
export interface Choices {
  choices: Record<string, string[]>;
  sold_out: Record<string, string[]>;
  /** Those of `sold_out` that are only paused. */
  paused?: Record<string, string[]>;
  /** Those of `sold_out` whose time is over. */
  closed?: Record<string, string[]>;
  /** The opening of each value that has nothing now, and will have units later. */
  opens_at?: Record<string, Record<string, string>>;
  /** Units that each value can still get, in the order of `choices`. */
  remaining: Record<string, number[]>;
  /** The names of all choices. */
  order: string[];
  max_quantity: number;
  round?: number;
}

/** A coupon, a reservation that must be confirmed, or a win that waits for its turn. */
export interface Win extends Wish {
  verdict: 'won' | 'already_won' | 'queued' | 'held' | 'confirmed' | 'cancelled' | 'redeemed' | 'unredeemed';
  campaign: string;
  user: string;
  /** 1 for the first winner. */
  rank: number;
  round?: number;
  /** 1 for the first winner of the round. */
  round_rank?: number;
  state: 'queued' | 'won' | 'held' | 'redeemed' | 'cancelled' | 'expired';
  /** The number in line of a queued win. */
  queue_number?: number;
  /** Missing until the win is admitted and confirmed. */
  code?: string;
  confirm_by?: string;
  /** Time from which the coupon can be redeemed. */
  valid_from?: string;
  /** The coupon is unused, and `valid_from` has yet to come. */
  not_yet_valid?: boolean;
  /** The coupon is unused, and staff have stopped the redemptions. */
  redemptions_stopped?: boolean;
  /** Why the win was recalled. The client then says `cancelled`, whatever `state` says. */
  recall_reason?: string;
  /** First time at which the coupon can no longer be redeemed. */
  valid_until?: string;
  /** The coupon is unused, and `valid_until` has passed. */
  has_ended?: boolean;
  redeemed_at?: string;
  /** The user also waits for another coupon. */
  waitlist_position?: number;
  receipt?: string;
}

/** A place on the waitlist. */
export interface Waiting extends Wish {
  verdict: 'waitlisted';
  campaign: string;
  user: string;
  position: number;
  round?: number;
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
  /** The round that begins at `opens_at`. */
  next_round?: number;
  /** The limit that has no room, with `sold_out` and `limit_reached`. */
  limit?: { per: string[]; max: number; remaining: number };
  /** The fact that has failed, with `not_eligible`. */
  fact?: string;
  /** Why a token was refused, with 401. */
  refused_token?: 'token_expired' | 'link_ended' | 'link_withdrawn';
  /** The wrong part of the request, with 422. */
  field?: string;
}

export type Answer = Win | Waiting | Problem;

/** The dark modules of a QR code or a barcode, as a path of SVG. `width` has the margins. */
export interface CodeSymbol {
  width: number;
  path: string;
}

export interface Options {
  /** The address of Dibs, such as `https://dibs.example.com`. One with a path ends with `/`. */
  url: string | URL;
  /** The user's JWT or the token of a personal link, or a function that returns one. Not needed if a gateway identifies the users. */
  token?: string | (() => string | undefined | Promise<string | undefined>);
}

/** A campaign, as its user sees it. Sends the event `change` after each change. */
export class Dibs extends EventTarget {
  constructor(campaign: string, options: Options);
  /** Missing before the first response. */
  campaign?: Campaign;
  /** The latest response to this user. */
  answer?: Answer;
  /** The latest coupon. It stays after a refusal and in later rounds. */
  win?: Win;
  /** Whether the latest request for the state has failed. The client tries again. */
  readonly isOutOfDate: boolean;
  /** Number of lost responses to the current claim. */
  lost: number;
  /** Time of the next try, as `performance.now()`. */
  retryAt?: number;
  /** Number of times that the tab has come back, and the client has asked again. */
  returns: number;
  /** Whether to ask for the user although this browser has done so before. */
  mustAsk: boolean;
  /** A token that a server with a test clock has accepted long after its expiry. */
  timelessToken?: string;
  /** Replaces the token. Another user sees nothing of the previous one. */
  set token(token: Options['token']);
  get state(): State;
  /** Whether `state` is still `loading` because the requests fail. */
  get isUnreachable(): boolean;
  /** Average milliseconds between two reads of a coupon. It grows while the coupon is shown. */
  get couponInterval(): number;
  /** The choice and quantity of a claim that has no response yet. They can be those of an earlier visit. */
  get pressed(): Wish | undefined;
  /** The state of a win at the server's time. */
  stateOf(win: Win): State;
  /** Estimated milliseconds until the turn of a queued win. `Infinity` while the pace is 0. */
  waitOf(win: Win): number;
  /** The opening of this user's choice or group, while it is ahead. A `not_open` sets it, or you do, from `choices()`. */
  choiceOpensAt: string | undefined;
  /** Whether the user can claim now. */
  get canClaim(): boolean;
  /** Start of the next round. Missing if there is none, or if the limit in `answer` never has room again. */
  get nextRoundAt(): string | undefined;
  /** The server's time in milliseconds. */
  now(): number;
  /** Keeps `state` current until `stop()`. Continues a claim whose response was lost, after a reload only with the same user's token. */
  start(): Promise<void>;
  stop(): void;
  /** Asks the server once. */
  status(): Promise<State>;
  /** Sets the choice and quantity of the next claims. A claim without a response keeps its own. */
  choose(wish: Wish): void;
  /** Sends a claim, and retries until the server has decided. Another call in the meantime is the same claim. */
  claim(wish?: Wish): Promise<Answer>;
  /** Reads the choices that `given` leaves open. Its `round` selects a later round. Like the calls below, it asks once, and returns `undefined` if the response is lost. */
  choices(given?: Choice): Promise<Choices | Problem | undefined>;
  /** Reads all coupons of this user in the campaign. Also `undefined` if the user is unknown. */
  wins(): Promise<Win[] | undefined>;
  /** Draws a coupon code as a QR code and a barcode. */
  symbols(text: string): Promise<{ qr: CodeSymbol; barcode?: CodeSymbol } | Problem | undefined>;
  /** Gives up the place on the waitlist or in a draw. Returns whether the server has confirmed that the user no longer waits. */
  leave(): Promise<boolean>;
  /** Leaves the latest response behind, so that the user can claim another coupon. */
  startOver(): void;
  /** Confirms the reservation with this rank. */
  confirm(rank: number): Promise<Win | Problem | undefined>;
  /** Cancels the coupon with this rank. */
  cancel(rank: number): Promise<Win | Problem | undefined>;
}
