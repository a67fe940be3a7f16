//! An event before and while it runs: checks, rehearsal, Live and proof.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use crate::{
    Time,
    campaigns::{Campaign, CampaignState},
    findings::Finding,
    operations::LedgerReason,
    quantities::QuantityRow,
};

/// Whether a campaign can open.
#[derive(Serialize, JsonSchema)]
pub struct CampaignChecks {
    /// Time of the checks.
    pub at: Time,
    /// True if the campaign is scheduled, open or sold out, and no finding is `critical`, `unchecked` or
    /// `rows_unknown`.
    pub ready: bool,
    /// State of the campaign.
    pub state: CampaignState,
    /// What is wrong with the campaign or the server, the most urgent first.
    pub findings: Vec<Finding>,
    /// Number of imported codes.
    pub codes: u64,
    /// The definition in plain terms.
    pub plan: crate::plan::CampaignPlan,
}

/// A rehearsal of an opening.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Rehearse {
    /// Simulated users. Each one claims once.
    #[schemars(range(min = 1, max = Rehearse::USERS))]
    pub users: u64,
    /// Bots that claim before the users. With bots, the rehearsal has a draw if this campaign has one.
    #[schemars(range(min = 1, max = Rehearse::SCRIPTS))]
    pub scripts: Option<u64>,
}

impl Rehearse {
    /// Maximum number of users. A rehearsal uses the processors of the server.
    pub const USERS: u64 = 1_000_000;
    /// Maximum number of bots.
    pub const SCRIPTS: u64 = 100_000;
}

/// A rehearsal that has ended.
#[skip_serializing_none]
#[derive(Serialize, JsonSchema)]
pub struct Rehearsal {
    /// Its end.
    pub at: Time,
    /// Simulated users.
    pub users: u64,
    /// Coupons, as many as in this campaign.
    pub stock: u64,
    /// What it has shown.
    pub result: Option<RehearsalResult>,
    /// Why it could not run.
    pub error: Option<String>,
}

/// What a rehearsal has shown.
#[skip_serializing_none]
#[derive(Serialize, JsonSchema)]
pub struct RehearsalResult {
    /// Number of wins.
    pub won: u64,
    /// Wins beyond the stock.
    pub over: u64,
    /// Wins beyond the limit of their user.
    pub twice: u64,
    /// Time until the last response.
    pub elapsed_ms: u64,
    /// 99th percentile of the response times, in microseconds.
    pub p99_us: u64,
    /// People who were among the first to claim, and lost to a later claim.
    pub passed: u64,
    /// People with a connection of their own. The others have waited for these connections.
    pub connections: u64,
    /// Whether every response was right.
    pub exact: bool,
    /// Present if the rehearsal had bots.
    pub scripts: Option<ScriptWins>,
    /// Present if the campaign has a pace.
    pub pace: Option<RehearsedPace>,
}

/// How a rehearsal has admitted its winners.
#[derive(Serialize, JsonSchema)]
pub struct RehearsedPace {
    /// The campaign's `pace_per_minute`.
    pub per_minute: u32,
    /// Whether the winners were admitted at that rate.
    pub kept: bool,
}

/// What the bots of a rehearsal have won.
#[derive(Serialize, JsonSchema)]
pub struct ScriptWins {
    /// Number of bots.
    pub count: u64,
    /// Their wins.
    pub won: u64,
    /// Wins that they would have on average if each had the chance of one person.
    pub fair_share: f64,
    /// Whether a draw has chosen the winners.
    pub has_draw: bool,
}

/// One moment of an event. A wall shows it without a login, so it has nothing that is only for staff.
#[skip_serializing_none]
#[derive(Serialize, JsonSchema)]
pub struct Live {
    /// Time of the server's clock.
    pub now: Time,
    /// As everybody sees it, with `counts`.
    pub campaign: Campaign,
    /// The latest round that has begun.
    pub latest_round: Option<QuantityRow>,
    /// When the first claim could win. Absent before the opening.
    pub started_at: Option<Time>,
    /// When the latest winner claimed.
    pub last_win_at: Option<Time>,
    /// When the campaign first sold out. It stays when units come back or are added.
    pub first_sold_out_at: Option<Time>,
    /// The units that were won by then.
    pub first_sold_out_units: Option<u64>,
    /// The units of `counts.won` that customers have paid for, so without grants. Only with `hold_seconds`.
    pub paid: Option<u64>,
    /// Open event streams of this campaign on this node.
    pub watching: usize,
    /// Absent if attempts are not recorded, or if the campaign opened before this node started.
    pub presses: Option<LivePresses>,
    /// Absent if there were no claims.
    pub answers: Option<LiveAnswers>,
    /// The coupons that wait for the ledger.
    pub ledger: LiveLedger,
    /// The latest proof.
    pub proof: Option<Proof>,
}

/// The users who have claimed.
#[derive(Serialize, JsonSchema)]
pub struct LivePresses {
    /// Number of people by the verdict that they got.
    pub people: BTreeMap<&'static str, u64>,
    /// Attempts of people who had the same response, or their coupon, already.
    pub repeated: u64,
    /// Whether these are all attempts. In a cluster, they are those that this node has answered.
    pub all_nodes: bool,
}

/// Response times of this node.
#[derive(Serialize, JsonSchema)]
pub struct LiveAnswers {
    /// Claims that it answered in the last 10 s.
    pub count: u64,
    /// Median response time, in microseconds.
    pub p50_us: u64,
    /// 99th percentile.
    pub p99_us: u64,
}

/// The coupons that wait for the ledger.
#[skip_serializing_none]
#[derive(Default, Serialize, JsonSchema)]
pub struct LiveLedger {
    /// Coupons that are not in the database yet.
    pub waiting: u64,
    /// Coupons per second that are written at present.
    pub rate: Option<u64>,
    /// Estimated time until all are written.
    pub eta_ms: Option<u64>,
    /// Why they wait.
    pub reason: Option<LedgerReason>,
    /// When the latest coupon was written. Absent if another process wrote it.
    pub latest_issued_at: Option<Time>,
}

/// The result of an audit for one campaign. It names no user.
#[derive(Clone, Serialize, JsonSchema)]
pub struct Proof {
    /// Time of the audit.
    pub at: Time,
    /// Valid wins of this campaign.
    pub won: u64,
    /// Its stock.
    pub stock: u64,
    /// Wins beyond the stock.
    pub over: u64,
    /// Wins beyond the limit of their user.
    pub twice: u64,
    /// Whether log and ledger of the server agree.
    pub exact: bool,
    /// Records that were decided again.
    pub records: u64,
    /// Number of differences between log and ledger.
    pub differences: u64,
}

/// The first moments of a campaign. The lists are empty before the opening, and if attempts are not recorded.
#[derive(Serialize, JsonSchema)]
pub struct Opening {
    /// Opening time. Without one, the campaign opened when it was created.
    pub opens_at: Time,
    /// Since when all attempts are recorded. Later than `opens_at` if some are missing, and `null` if none
    /// are recorded.
    pub recorded_from: Option<Time>,
    /// Until when this node has recorded its attempts. Later wins can be missing for a moment. `null` if none
    /// are recorded.
    pub recorded_until: Option<Time>,
    /// `null` while coupons are left.
    pub last_coupon: Option<LastCoupon>,
    /// Number of people that one entry of `presses` stands for.
    pub each: u64,
    /// The first attempts, about 1.3 times as many as coupons, and at most 1,500 entries.
    pub presses: Vec<OpeningPress>,
    /// All attempts of the first 10 s.
    pub crowd: OpeningCrowd,
}

/// The attempt that got the last coupon.
#[derive(Serialize, JsonSchema)]
pub struct LastCoupon {
    /// When it arrived.
    pub at: Time,
    /// Microseconds after the opening.
    pub after_us: i64,
    /// Position in the order of arrival.
    pub number: u64,
}

/// One of the first attempts.
#[derive(Serialize, JsonSchema)]
pub struct OpeningPress {
    /// Microseconds after the opening.
    pub after_us: i64,
    /// Position in the order of arrival.
    pub number: u64,
    /// Its response.
    #[schemars(extend("enum" = ["won", "waitlisted", "sold_out"]))]
    pub verdict: &'static str,
}

/// Attempts over time.
#[derive(Serialize, JsonSchema)]
pub struct OpeningCrowd {
    /// Length of a step.
    pub step_ms: i64,
    /// Number of people who claimed in each step.
    pub counts: Vec<u32>,
}
