//! The state of a server: its clock, its ledger, audits, restores and erasures.

use dibs_model::limits;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use crate::Time;

/// The time of the server.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct Clock {
    /// Its current time.
    pub now: Time,
    /// Whether the server runs with `--test-clock`.
    pub test_clock: bool,
    /// How far `now` is ahead of the real time. Negative if it is in the past.
    pub ahead_ms: i64,
}

/// Has either `seconds` or `to`.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct AdvanceClock {
    /// How far to move the clock.
    #[schemars(range(max = 3_155_760_000_u32))]
    pub seconds: Option<u32>,
    /// At most a minute ago, and at most 100 years after the real time.
    #[schemars(with = "Option<Time>")]
    pub to: Option<String>,
}

/// A test clock that has moved.
#[derive(Serialize, JsonSchema)]
pub struct MovedClock {
    /// Its new time.
    #[serde(flatten)]
    pub clock: Clock,
    /// Coupons that are not in the ledger, because the database rejects their rows.
    pub waiting_coupons: u64,
}

/// The result of an audit.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct Audit {
    /// Whether the ledger matches the log, and the comparison is complete: `not_yet_issued` is 0, and
    /// `not_compared` is empty.
    pub exact: bool,
    /// Number of records in the log.
    pub records: u64,
    /// Number of campaigns in the log.
    pub campaigns: u64,
    /// Number of issued coupons according to the log.
    pub coupons: u64,
    /// Number of coupons that staff have granted.
    #[serde(default)]
    pub granted: u64,
    /// Coupons written to the ledger.
    pub rows: u64,
    /// Events that the log has caused.
    pub events: u64,
    /// Events that are no longer in the outbox, because they were published.
    pub published: u64,
    /// Number of coupons that are decided but not written to the ledger yet.
    pub not_yet_issued: u64,
    /// Number of coupons that the shop has used in its own table, without Dibs.
    #[serde(default)]
    pub used_in_shop: u64,
    /// Number of rows that the shop has changed in another way in its own table, or deleted. They are no
    /// differences.
    #[serde(default)]
    pub changed_in_shop: u64,
    /// Descriptions of the first 1,000 of them.
    #[serde(default)]
    pub shop_changes: Vec<String>,
    /// Number of checked receipts.
    pub receipts: u64,
    /// Number of differences.
    pub differences: u64,
    /// Descriptions of the first 1,000 differences.
    pub named: Vec<String>,
    /// Parts that were not compared, each with its reason. Another audit can compare them.
    pub not_compared: Vec<String>,
    /// Parts that have nothing to be compared with, such as a sale without rows or an erased winner's row.
    #[serde(default)]
    pub left_out: Vec<String>,
    /// The first 1,000 coupons that exceed a limit since a failover has recovered wins. They are no
    /// differences.
    #[serde(default)]
    pub beyond_limits: Vec<String>,
    /// The counts of each campaign in your coupon table. Missing and other rows are no differences, unless a
    /// rebuild has found them missing.
    #[serde(default)]
    pub table_rows: Vec<crate::table_rows::TableRows>,
}

/// How far the ledger is behind the log of this node.
#[skip_serializing_none]
#[derive(Serialize, JsonSchema)]
pub struct LedgerState {
    /// Decided records that are not in the ledger yet.
    pub records_behind: u64,
    /// Whether nothing was written for 10 s although something waits.
    pub stalled: bool,
    /// Whether another server writes to the ledger.
    pub fenced: bool,
    /// Why coupons wait.
    pub reason: LedgerReason,
    /// Absent if there are none.
    pub refused: Option<RefusedCoupons>,
    /// Why this node cannot answer claims. Absent if it can.
    pub node_failure: Option<String>,
}

/// Why coupons wait for the ledger.
#[skip_serializing_none]
#[derive(Serialize, JsonSchema)]
pub struct LedgerReason {
    /// How long the database takes for a small question, in microseconds.
    pub latency_us: Option<u64>,
    /// Why the database does not respond.
    pub error: Option<String>,
    /// What limits the writing of coupons at present.
    #[schemars(extend("enum" = ["nothing", "rate", "latency", "database"]))]
    pub limited_by: Option<String>,
}

/// Coupons that wait, because the database rejects their rows.
#[derive(Serialize, JsonSchema)]
pub struct RefusedCoupons {
    /// Their number.
    pub count: u64,
    /// The first 100.
    pub coupons: Vec<RefusedCoupon>,
}

/// A coupon whose row the database rejects.
#[derive(Serialize, JsonSchema)]
pub struct RefusedCoupon {
    /// ID of the campaign.
    pub campaign: String,
    /// Rank of the win.
    pub rank: u32,
    /// The response of the database.
    pub reason: String,
}

/// The latest restore. Without one, there is only an empty `campaigns`.
#[skip_serializing_none]
#[derive(Default, Serialize, Deserialize, JsonSchema)]
pub struct TakeOver {
    /// When a server started on the backup.
    pub restored_at: Option<Time>,
    /// Any write from this time until the restore may be missing.
    pub complete_until: Option<Time>,
    /// The restores before it, oldest first. Absent if there were none.
    pub earlier: Option<Vec<EarlierRestore>>,
    /// Whether the log has every win that the ledger knows.
    pub ledger_compared: Option<bool>,
    /// The intake topics whose positions were not restored with the log. Requests that were read during a gap
    /// are not read again. Absent if there are none.
    pub intake_topics: Option<Vec<String>>,
    /// True while a new campaign waits too, if it could have been open before the restore. `POST
    /// /v1/take-over/finish` ends that.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub awaits_count: bool,
    /// The campaigns that may lack wins, ordered by ID.
    pub campaigns: Vec<UnsettledCampaign>,
    /// Use as `after` for the next page. Absent on the last page.
    pub next: Option<String>,
}

/// A restore before the latest one. Any write between its two times may be missing.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct EarlierRestore {
    /// The beginning of the gap.
    pub complete_until: Time,
    /// When a server started on the backup.
    pub restored_at: Time,
}

/// A campaign that may lack wins.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct UnsettledCampaign {
    /// Its ID.
    pub id: String,
    /// Whether it is paused until `resume` says how many wins are missing.
    pub waits: bool,
    /// True if staff have paused it too. `resume` also ends that pause.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub paused_by_staff: bool,
    /// Maximum number of wins that can be missing, unless a restock or a cancellation was lost too.
    pub may_be_missing: u64,
    /// Coupons that stay unsold for missing wins.
    pub withheld: u64,
    /// Imported codes that its free coupons lack.
    #[serde(default)]
    pub missing_codes: u64,
}

/// The result of a step that ends a part of a recovery.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct RecoveryStep {
    /// False if there was nothing to end.
    pub changed: bool,
}

/// Receipts of wins that the log lacks.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct LostReceipts {
    /// About 50 fit into a body.
    pub receipts: Vec<String>,
    /// Whether the stock grows for a win whose coupon was sold again.
    #[serde(default)]
    pub restock: bool,
}

/// What became of receipts.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct ReceiptOutcomes {
    /// In the order of the request.
    pub receipts: Vec<ReceiptOutcome>,
}

names! {
    /// Whether a lost win was taken back.
    Recovery {
        Recovered = "recovered", Known = "known", Invalid = "invalid", UnknownCampaign = "unknown_campaign", NotLost = "not_lost",
        SoldOut = "sold_out",
    }
}

/// What became of a receipt.
#[skip_serializing_none]
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct ReceiptOutcome {
    /// Whether the win was recovered.
    pub outcome: Recovery,
    /// Why the win was not recovered or has no coupon, and what to do.
    pub detail: Option<String>,
    /// Absent if the receipt is not valid.
    pub campaign: Option<String>,
    /// Absent if the receipt is not valid.
    pub user: Option<String>,
    /// Absent if the receipt is not valid.
    pub rank: Option<u32>,
}

/// Whom to erase.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct StartErasure {
    /// ID of the user.
    #[schemars(length(min = 1, max = limits::USER_ID_BYTES))]
    pub user: String,
}

names! {
    /// How far an erasure has come.
    ErasureProgress { NotStarted = "not_started", Running = "running", Done = "done", Failed = "failed" }
}

/// An erasure, without the id of its user.
#[skip_serializing_none]
#[derive(Serialize, JsonSchema)]
pub struct Erasure {
    /// Identifies it on this node.
    pub id: String,
    /// `not_started` answers a dry run.
    pub state: ErasureProgress,
    /// Records that no longer have the id.
    pub erased: Option<u64>,
    /// Records and files that still have it. Only 0 is a full success.
    pub left: Option<u64>,
    /// Why it has failed.
    #[schemars(extend("enum" = ["opening_soon", "rush", "error"]))]
    pub reason: Option<&'static str>,
    /// The result for people.
    pub detail: Option<String>,
    /// In a dry run: number of the user's coupons whose use the results can no longer count, because the key
    /// of your coupon table has the user id. Absent if there are none.
    pub uses_lost: Option<u64>,
}

impl Erasure {
    /// An erasure without a result.
    pub fn new(id: &str, state: ErasureProgress) -> Erasure {
        Erasure {
            id: id.into(),
            state,
            erased: None,
            left: None,
            reason: None,
            detail: None,
            uses_lost: None,
        }
    }
}
