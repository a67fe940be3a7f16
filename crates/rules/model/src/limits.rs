//! Limits that several crates share, with their units. Assertions at the end prove that they fit together.

/// Longest campaign id, in bytes.
pub const CAMPAIGN_ID_BYTES: usize = 64;
/// Longest name of an API key, in bytes.
pub const KEY_NAME_BYTES: usize = 64;
/// Longest user id, in bytes of UTF-8.
pub const USER_ID_BYTES: usize = 128;
/// Longest idempotency key (`Idempotency-Key`), in bytes of UTF-8.
pub const REQUEST_KEY_BYTES: usize = 64;
/// Longest campaign title, in bytes of UTF-8.
pub const TITLE_BYTES: usize = 256;
/// Largest stock of a campaign, restocks included, in coupons.
pub const STOCK: u64 = 1_000_000_000;
/// Longest waitlist of a campaign, in claims.
pub const WAITLIST: u64 = 10_000_000;
/// Waiting claims that one `draw` or `sweep` puts into the drawn order. It is a part of the rules.
pub const DRAWN_CLAIMS: usize = 5_000;
/// Largest `per_user_limit`, in coupons.
pub const PER_USER: u32 = 1_000;
/// Wins of a user that may expire or be cancelled without counting towards `per_user_limit` (rules 3). This
/// bounds the work of a claim.
pub const SPENT_WINS: usize = 100;
/// Wins of one user in a campaign with an allotment, whatever its limits say. This bounds the work of a
/// claim.
pub const USER_WINS: usize = 10_000;
/// Maximum number of rounds of a campaign.
pub const ROUNDS: u32 = 100_000;
/// Maximum number of periods of a campaign.
pub const PERIODS: usize = 4;
/// Maximum number of choices of a campaign.
pub const CHOICES: usize = 4;
/// Maximum number of values of a choice, or of a fact that the definition lists.
pub const VALUES: usize = 10_000;
/// Longest name or value of a choice or a fact, in bytes of UTF-8.
pub const KEY_BYTES: usize = 64;
/// Maximum number of limits of a campaign.
pub const LIMITS: usize = 8;
/// Maximum number of facts in the limits of a campaign that identify a person, and of those that the
/// definition lists.
pub const FACTS: usize = 4;
/// Maximum number of facts in `require`.
pub const CONDITIONS: usize = 16;
/// Longest `rounds`, `choices`, `limits` and `require` together, in bytes of JSON.
pub const ALLOTMENT_BYTES: usize = 256 * 1024;
/// Largest number of campaigns that have removed codes before they are created.
pub const EARLY_REMOVALS: usize = 1_000;
/// Longest name of an intake topic, in bytes. Kafka allows 249; the dead-letter topic adds `-dlt`.
pub const INTAKE_TOPIC_BYTES: usize = 245;
/// Longest `intake_filter` or `intake_user_field`, in bytes.
pub const INTAKE_SELECTOR_BYTES: usize = 200;
/// Largest `hold_seconds` (30 days).
pub const HOLD_SECONDS: u32 = 30 * 24 * 3600;
/// Maximum number of seconds by which `extend` moves the first deadline of a reservation, up to rules 8.
pub const EXTENSION_SECONDS: u32 = 3_600;
/// Largest `draw_seconds` (7 days).
pub const DRAW_SECONDS: u32 = 7 * 24 * 3600;
/// Longest seed of a draw, in bytes.
pub const SEED_BYTES: usize = 128;
/// Longest `draw_beacon`, in bytes: a key, a time and a period.
pub const BEACON_BYTES: usize = 208;
/// Largest `valid_days` and `remind_days` (10 years).
pub const VALID_DAYS: u32 = 3_650;
/// Longest note of a campaign, in bytes of UTF-8.
pub const NOTE_BYTES: usize = 500;
/// Longest reason of a recall.
pub const REASON_BYTES: usize = 500;
/// Queued wins that one `dequeue` looks at. It is a part of the rules.
pub const DEQUEUED_WINS: u32 = 10_000;
/// Highest `pace_per_minute`. One `dequeue` admits one second's worth.
pub const PACE_PER_MINUTE: u32 = 60 * DEQUEUED_WINS;
/// Wins that one `sweep` of a recall looks at.
pub const SWEPT_WINS: usize = 1_000;
/// Maximum number of paused and ended parts of a campaign.
pub const STOPPED_PARTS: usize = 10_000;
/// Longest [`Zone`](crate::Zone), with its changes of the clocks.
pub const ZONE_BYTES: usize = 3_000;
/// Longest `data` of a campaign, in bytes of JSON.
pub const DATA_BYTES: usize = 512;
/// Maximum number of labels of a campaign.
pub const LABELS: usize = 10;
/// Longest label of a campaign, in bytes of UTF-8.
pub const LABEL_BYTES: usize = 40;
/// Coupons that one `remind` announces.
pub const REMINDERS: usize = 1_000;
/// Idempotency keys of restocks that a campaign remembers. The oldest are dropped first.
pub const RESTOCK_KEYS: usize = 1_024;
/// Requests that a campaign remembers by idempotency key, each for users, coupons, orders and operators. The
/// oldest are dropped first. One takes about 130 bytes and at most 300, so a list stays below 20 MB.
pub const REQUEST_KEYS: usize = 65_536;
/// Longest `by` of a redemption, in bytes of UTF-8.
pub const REDEEMER_BYTES: usize = 128;
/// Longest name of the order that redeems a coupon, in bytes of UTF-8.
pub const ORDER_BYTES: usize = 64;
/// Longest name of the order that pays for a win, in bytes of UTF-8. It is often the id of a provider's
/// payment.
pub const PAYMENT_BYTES: usize = 255;
/// Longest name of an API key in a record of the log, in bytes of UTF-8.
pub const ACTOR_BYTES: usize = 64;
/// Latest changes that a campaign remembers.
pub const CHANGES: usize = 100;
/// Longest coupon code, in bytes.
pub const CODE_BYTES: usize = 64;
/// Largest record value that is decoded as a command, in bytes. A larger one is malformed, unless it has an
/// allotment.
pub const COMMAND_BYTES: usize = 4_096;
/// Largest `create` or `change` with an allotment, in bytes.
pub const DEFINITION_BYTES: usize = 2 * COMMAND_BYTES + ALLOTMENT_BYTES;
/// Bytes that such a command has in addition for [what was written](crate::CampaignSpec::written). A written
/// time is twice as long as a stored one.
pub const WRITTEN_BYTES: usize = COMMAND_BYTES + 2 * ALLOTMENT_BYTES;
/// Largest assumed difference between the clock of an API node and the time of the log, in milliseconds. The
/// gate refuses claims by time only beyond it (ARCHITECTURE: invariant 1).
pub const MAX_CLOCK_SKEW_MS: i64 = 1_000;
/// Shortest outage whose time reservations get back, in milliseconds. A quick restart moves no deadline.
pub const MIN_OUTAGE_MS: i64 = 2_000;

// The decider stores the index of a win as a u32. Released units use up ranks too, so ranks can exceed the
// stock.
const _: () = assert!(STOCK < u32::MAX as u64 / 2);
// The decider stores the lengths of user ids and idempotency keys in one byte each.
const _: () = assert!(USER_ID_BYTES <= u8::MAX as usize);
const _: () = assert!(REQUEST_KEY_BYTES <= u8::MAX as usize);
// The longest claim and the longest redeem fit into a command. A test shows this for `create`.
const _: () = assert!(
    2 * (USER_ID_BYTES + REQUEST_KEY_BYTES) + (CHOICES + 2 * FACTS) * (4 * KEY_BYTES + 6) + 256
        < COMMAND_BYTES
);
const _: () = assert!(6 * (USER_ID_BYTES + REQUEST_KEY_BYTES + REDEEMER_BYTES) + 256 < COMMAND_BYTES);
const _: () = assert!(6 * (USER_ID_BYTES + REQUEST_KEY_BYTES + PAYMENT_BYTES) + 256 < COMMAND_BYTES);
