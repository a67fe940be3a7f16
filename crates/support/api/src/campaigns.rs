//! Campaigns, and what staff do with them.

use std::collections::BTreeMap;

use dibs_calendar::DailySchedule;
use dibs_model::limits;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_with::skip_serializing_none;

use crate::{
    Time,
    brakes::{Recalled, StoppedPart},
    findings::Hazard,
    intake::IntakeStatus,
    journal::Difference,
    plan::CampaignCalendar,
    quantities::{AdjustedLimits, Counts},
    schema::identifier,
    settings::{NewSettings, ShownSettings, WrittenSettings},
};

names! {
    /// Whether a claim could win now.
    CampaignState { Draft = "draft", Scheduled = "scheduled", Open = "open", Paused = "paused", SoldOut = "sold_out", Closed = "closed" }
}

names! {
    /// `stalled` if no coupons have reached the ledger for 10 s although they should. Claims are still
    /// answered, and the coupons follow.
    Issuing { Running = "running", Stalled = "stalled" }
}

/// A campaign, with its counts and its settings.
#[skip_serializing_none]
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct Campaign {
    /// Its ID.
    pub id: String,
    /// Whether a claim could win now.
    pub state: CampaignState,
    /// Most coupons in all, including restocks.
    pub stock: u64,
    /// True if the definition has no `stock`, so that the number above is the sum of the rows.
    pub stock_is_sum: Option<bool>,
    /// Current wins, including queued and unconfirmed ones.
    pub won: u64,
    /// Wins that are not confirmed yet.
    pub held: u64,
    /// Wins that wait for their turn. Only with a pace.
    pub queued: Option<u64>,
    /// The highest `queue_number` whose turn has come. Only with a pace.
    pub admitted: Option<u32>,
    /// The part of the stock that no current win uses. Limits and times can keep it from being won.
    pub remaining: u64,
    /// Won, used and left, as the console shows them. Only for staff, and on the Live screen.
    pub counts: Option<Counts>,
    /// Only for staff, if a row differs from its limit. Of the writes, only those of settings return it.
    pub adjusted: Option<AdjustedLimits>,
    /// Coupons written to the ledger.
    pub issued: u64,
    /// `stalled` if no coupons have reached the ledger for 10 s although they should. Claims are still
    /// answered.
    pub issuing: Issuing,
    /// Claims on the waitlist.
    pub waitlisted: u64,
    /// Only for staff, while the campaign waits after a restore: most wins that the log can lack.
    pub may_be_missing: Option<u64>,
    /// Only for staff: true if the campaign had ended before a restore, and rejects grants until it is
    /// resumed with `missing_wins`.
    pub grants_paused: Option<bool>,
    /// Coupons that stay unsold for wins that a restore has lost. Absent if there are none.
    pub withheld: Option<u64>,
    /// Number of redeemed units. Only with `max_redemptions`.
    pub redeemed: Option<u64>,
    /// Only in a campaign with rounds.
    pub round: Option<Round>,
    /// Number of rounds that begin before `closes_at`. Only in a campaign with rounds.
    pub round_count: Option<u32>,
    /// The schedule of the coming rounds, after a change has turned daily `rounds` into a list. Only staff
    /// see it.
    pub daily_schedule: Option<DailySchedule>,
    /// Its days. Only for staff, and on the Live screen.
    pub calendar: Option<CampaignCalendar>,
    /// Time from which no claim can win: `closes_at`, or the end of the last round if that is earlier. Absent
    /// if there is neither.
    pub ends_at: Option<Time>,
    /// The opening that customers wait for. Only present while the campaign is scheduled, or sold out until a
    /// later round.
    pub next_opening: Option<NextOpening>,
    /// The scheduled end of a pause. Absent once it has passed.
    pub reopens_at: Option<Time>,
    /// True if the campaign is sold out as a whole, or has closed with all coupons won. Otherwise absent.
    pub all_taken: Option<bool>,
    /// True if the `state` is `paused` only because all that is left belongs to paused parts. The next round
    /// or a returned unit ends that. Otherwise absent.
    pub only_parts_paused: Option<bool>,
    /// True while staff have stopped the redemptions. Otherwise absent.
    pub redemptions_stopped: Option<bool>,
    /// Only after a recall.
    pub recall: Option<Recalled>,
    /// The values of choices and the rounds that are paused or have ended. Absent if there are none.
    pub stopped_parts: Option<Vec<StoppedPart>>,
    /// Only for staff: how each setting can change now. `freely`: to any value that the existing wins fit.
    /// `only_more`: a deadline can become later, a number larger, and `data` can get more fields.
    /// `from_next_round`: rounds and values without wins can change, and the others keep their wins.
    /// `not_now`: the state of the campaign fixes it. `never`: it is fixed from the creation on.
    pub can_change: Option<BTreeMap<String, Mutability>>,
    /// Only in a campaign with a draw.
    pub draw: Option<Draw>,
    /// Only for staff who get a single campaign with an `intake_topic`.
    pub intake: Option<IntakeStatus>,
    /// Partition of `dibs.claims` with this campaign.
    pub partition: u32,
    /// Offset of the record that created it.
    pub created_offset: u64,
    /// Only for staff: what was written. With an `id`, it is a file for `apply`.
    pub definition: Option<WrittenSettings>,
    /// Only for staff who get a single campaign whose daily rounds are named by numbers in `periods` or
    /// `max`: the same `definition` with dates.
    pub definition_in_dates: Option<WrittenSettings>,
    /// Its settings, with their defaults.
    #[serde(flatten)]
    pub settings: ShownSettings,
}

names! {
    /// How a setting can change.
    Mutability { Freely = "freely", OnlyMore = "only_more", FromNextRound = "from_next_round", NotNow = "not_now", Never = "never" }
}

/// A time from which claims can win again.
#[skip_serializing_none]
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct NextOpening {
    /// When it comes.
    pub at: Time,
    /// The round that begins. Only in a campaign with rounds.
    pub round: Option<u32>,
}

/// The round that is open, or else the next one, or else the last one.
#[skip_serializing_none]
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct Round {
    /// From 1.
    pub number: u32,
    /// When it begins.
    pub opens_at: Time,
    /// When it ends. Absent if it stays open.
    pub closes_at: Option<Time>,
    /// When the next one begins. A round whose quantity was changed to 0 does not count. Absent in the last
    /// round.
    pub next_opens_at: Option<Time>,
    /// Units that can still be won in it. Not in the status.
    pub remaining: Option<u64>,
}

names! {
    /// `due`: nobody can join any more, and the seed is missing.
    DrawState { Open = "open", Due = "due", Drawn = "drawn" }
}

names! {
    /// Who publishes the seed.
    BeaconKind { Drand = "drand", Other = "other" }
}

names! {
    /// Who has signed a seed.
    Verification { Verified = "verified", OtherBeacon = "other_beacon", NotVerified = "not_verified" }
}

/// The draw that decides the order of the first claims.
#[skip_serializing_none]
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct Draw {
    /// The campaign's `draw_seconds`.
    pub seconds: u32,
    /// Claims before this time take part.
    pub until: Time,
    /// `due`: nobody can join any more, and the seed is missing.
    pub state: DrawState,
    /// Number of entries. Claims that came later and wait behind them do not count.
    #[serde(default)]
    pub entries: u64,
    /// Number of the public value that becomes the seed.
    pub round: u64,
    /// When the public value is published.
    pub seed_at: Time,
    /// Address of the public value. For another beacon, only the path below its address.
    pub seed_url: String,
    /// `other`: The campaign has a `draw_beacon`, which is not the public drand.
    pub beacon: BeaconKind,
    /// The seed that was used.
    pub seed: Option<String>,
    /// The signature that came with the seed. `verification` tells whether it is valid.
    pub signature: Option<String>,
    /// Present after the draw. `verified`: The public drand has signed the seed. `other_beacon`: The
    /// campaign's `draw_beacon` has signed it, and whoever has its key knew it before. `not_verified`: The
    /// seed has no valid signature, so somebody may have chosen it.
    pub verification: Option<Verification>,
    /// Rank of the first winner. Only present if a restore has set ranks aside.
    pub first_rank: Option<u32>,
    /// Number of entries that won with the draw. They have the first ranks.
    pub winners: Option<u64>,
    /// True if the coupons or the reservations of this draw had expired before it, so that nobody has won.
    /// Otherwise absent.
    pub too_late: Option<bool>,
    /// The round of the campaign that is drawn. Only in a campaign with rounds.
    pub campaign_round: Option<u32>,
}

/// Selects a draw.
#[derive(Deserialize, JsonSchema)]
pub struct OfRound {
    /// Selects the draw of an earlier round.
    pub round: Option<u32>,
}

/// Selects the round of the choices.
#[derive(Deserialize, JsonSchema)]
pub struct LaterRound {
    /// Describes this later round. For an earlier one, the response describes the latest that has begun.
    pub round: Option<u32>,
}

/// Selects how much of a campaign is sent.
#[derive(Deserialize, JsonSchema)]
pub struct Lean {
    /// Leaves out what grows with the definition: `choices`, `limits`, `rounds`, `require`, `stopped_parts`,
    /// `adjusted`, `calendar`, `can_change` and `definition`.
    #[serde(default)]
    pub lean: bool,
}

/// Selects campaigns.
#[derive(Deserialize, JsonSchema)]
pub struct CampaignFilter {
    /// Only campaigns with this label. Needs an API key that may read users.
    pub label: Option<String>,
    /// Whether to list campaigns that have been closed or sold out for 30 days. The default is false. It is
    /// true with `label`, and in installations that are older than this parameter.
    pub all: Option<bool>,
}

/// A page of campaigns.
#[skip_serializing_none]
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct CampaignPage {
    /// Ordered by ID.
    pub campaigns: Vec<Campaign>,
    /// Use as `after` for the next page. Absent on the last page.
    pub next: Option<String>,
}

/// Searches campaigns.
#[derive(Deserialize, JsonSchema)]
pub struct CampaignSearch {
    /// Text in the id, the title, the labels or the note.
    #[serde(default)]
    pub find: String,
    /// Only campaigns in this state. Here and in `states`, a campaign with `reopens_at` is `paused`, and one
    /// that waits between two rounds is `open`.
    pub state: Option<CampaignState>,
    /// Only campaigns with this label.
    pub label: Option<String>,
    /// Only campaigns whose draw is in this state. `due` waits for its seed.
    pub draw: Option<DrawState>,
    /// Maximum number of campaigns. The default is 50.
    #[schemars(range(min = 1, max = 200))]
    pub limit: Option<usize>,
    /// Number of campaigns before this page.
    #[serde(default)]
    pub skip: usize,
}

/// A page of the campaigns that match.
#[derive(Serialize, JsonSchema)]
pub struct Overview {
    /// Number of matching campaigns.
    pub matching: usize,
    /// Number of campaigns that are left out, because they have been closed or sold out for 30 days. Search
    /// for a string, a label or a state to see them.
    pub older: usize,
    /// Number of campaigns with this text in each state.
    pub states: BTreeMap<&'static str, usize>,
    /// Those that open or have opened around now come first.
    pub campaigns: Vec<Campaign>,
    /// More about each of these campaigns, by its ID.
    pub summaries: BTreeMap<String, CampaignSummary>,
}

/// What a list shows of a campaign's page and opening.
#[skip_serializing_none]
#[derive(Serialize, JsonSchema)]
pub struct CampaignSummary {
    /// `benefit` of its page.
    pub benefit: Option<Value>,
    /// `picture` of its page.
    pub picture: Option<String>,
    /// When it opened or will open. Absent for a draft that opens when it is published.
    pub started_at: Option<Time>,
}

/// The definition of a campaign.
#[derive(Serialize, JsonSchema)]
#[schemars(deny_unknown_fields)]
pub struct CreateCampaign {
    /// Its ID.
    #[schemars(transform = identifier)]
    pub id: String,
    /// Its settings.
    #[serde(flatten)]
    pub settings: NewSettings,
}

names! {
    /// What `apply` does.
    ApplyResult { Created = "created", Changed = "changed", Unchanged = "unchanged" }
}

names! {
    /// Why a change is rejected. `older_rules`: an earlier release has created the campaign. `granted`,
    /// `claimed`, `wins_may_be_missing`: such wins depend on the setting. `only_more`: it can only grow, or
    /// be turned on. `taken`: existing wins would exceed it. `no_effect`: customers would notice nothing.
    /// `expires_first`: coupons expire before the new end. `shut_row`: a row with 0 would lose its limit.
    /// `open_round`: a new holiday has a round that takes claims. Later versions can add values.
    ChangeObstacle {
        Closed = "closed", DrawPending = "draw_pending", OlderRules = "older_rules", Granted = "granted", Claimed = "claimed",
        WinsMayBeMissing = "wins_may_be_missing", OnlyMore = "only_more", Taken = "taken", StockLimit = "stock_limit",
        NoEffect = "no_effect", ExpiresFirst = "expires_first", ShutRow = "shut_row", OpenRound = "open_round",
    }
}

/// What `apply` has done, or would do.
#[derive(PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Applied {
    /// ID of the campaign.
    pub id: String,
    /// What became of the campaign.
    pub result: ApplyResult,
    /// The settings that this call changes. The plan names those that stay different from the definition.
    pub changes: Vec<Difference>,
    /// The changes of `rounds` and `limits` as they are written, down to single values such as `rounds.days`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub edits: Vec<Difference>,
    /// The single values that this call changes, although staff had changed them since the previous `apply`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub replaced: Vec<String>,
    /// Whether this call opens the campaign.
    pub opens_now: bool,
    /// Whether the campaign ends with this call, because one of its deadlines has passed.
    pub ends_now: bool,
    /// Whether it is a draft afterwards.
    pub draft: bool,
    /// The total that can be won, if it differs from the requested `stock`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub total_stock: Option<u64>,
    /// True if a restore has paused the campaign. Its unassigned imported codes are then blocked.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub paused_by_restore: bool,
}

/// More coupons.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Restock {
    /// Number of coupons to add.
    #[schemars(range(min = 1, max = limits::STOCK))]
    pub units: u64,
    /// Values of choices, and perhaps `round`. Each limit without a person whose choices are all named grows
    /// too. `round` is required if the units would go to a round with a quantity of 0.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub per: BTreeMap<String, Value>,
    /// Hazards that this write may introduce.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub accept: Vec<Hazard>,
}

/// Starts a pause.
#[skip_serializing_none]
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct Pause {
    /// When the campaign reopens by itself. Until then, claims get `not_open` with this time.
    pub until: Option<Time>,
}

/// Ends a pause.
#[skip_serializing_none]
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct Resume {
    /// When the campaign reopens. Until then, claims get `not_open` with this time. The default is now.
    pub at: Option<Time>,
    /// After a restore: units that stay unsold, for wins that the backup lacks. Count each win with its
    /// quantity. Send it again to change the number.
    #[schemars(with = "Option<u64>")]
    pub missing_wins: Option<Value>,
}

impl Resume {
    /// What an operator must know before a campaign continues after a restore.
    pub const WARNING: &str = "If the campaign has reservations, first confirm the paid ones again, or they expire after the \
        resume. First import the receipts too, because a lost winner can otherwise win again";
}

/// Has `signature`, `seed` or both.
#[skip_serializing_none]
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DrawSeed {
    /// The `randomness` of the campaign's round. Without `signature`, the draw is shown as `not_verified`.
    #[schemars(length(min = 16, max = limits::SEED_BYTES), pattern("^[0-9a-f]+$"))]
    pub seed: Option<String>,
    /// The `signature` of the campaign's round, from `draw.seed_url`. The server verifies it, and computes
    /// the seed.
    #[schemars(pattern("^[0-9a-f]{96}$"))]
    pub signature: Option<String>,
}

names! {
    /// How the server knows who the user is.
    Users { Header = "header", Jwt = "jwt", Body = "body" }
}

/// The public status of a campaign.
#[skip_serializing_none]
#[derive(Serialize, JsonSchema)]
pub struct CampaignStatus {
    /// Time of the server. Pages count down by it.
    pub now: Time,
    /// A draft has no status.
    #[schemars(extend("enum" = ["scheduled", "open", "paused", "sold_out", "closed"]))]
    pub state: CampaignState,
    /// Time of the first possible win.
    pub opens_at: Time,
    /// The scheduled end of a pause. Until then, `state` is `scheduled`.
    pub reopens_at: Option<Time>,
    /// Units that can still be won in the open round, or else in the next one.
    pub remaining: Option<u64>,
    /// Units that can still be redeemed. Only with `max_redemptions`.
    pub redeemable: Option<u64>,
    /// Wins that are admitted per minute. Absent if there is no limit.
    pub pace_per_minute: Option<u32>,
    /// The highest `queue_number` whose turn has come. Absent if there is no pace and no queued win.
    pub admitted: Option<u32>,
    /// Grows when staff edit the campaign or its page, so that open pages fetch its terms and texts again.
    pub page_revision: u64,
    /// Whether the waitlist has capacity.
    pub waitlist: bool,
    /// How the server knows who the user is. With `body`, it trusts the user id in the request, so the event
    /// page offers no button.
    pub users: Users,
    /// Present if personal links are the only way to take part.
    pub links_only: Option<bool>,
    /// Present if a login does not permit a claim, because the campaign lacks `customers_claim`.
    pub backend_only: Option<bool>,
    /// Present if a claim needs a `choice`.
    pub needs_choice: Option<bool>,
    /// Only in a campaign with rounds.
    pub round: Option<Round>,
    /// Only in a campaign with a draw.
    pub draw: Option<DrawState>,
    /// End of the entries of the draw, until it has passed.
    pub draw_until: Option<Time>,
    /// As `verification` of the draw.
    pub draw_verification: Option<Verification>,
    /// When the last coupon went. Present while the campaign is sold out.
    pub last_win_at: Option<Time>,
    /// Present while the campaign is sold out, but an unpaid reservation could return to the next claim.
    pub units_may_return: Option<bool>,
}

/// The choices that the query has not fixed.
#[skip_serializing_none]
#[derive(Default, Serialize, JsonSchema)]
pub struct Choices {
    /// The values of each choice.
    pub choices: BTreeMap<String, Vec<String>>,
    /// Those values that have no unit left, whatever else is chosen, and the closed ones. A value that is not
    /// open yet is not among them.
    pub sold_out: BTreeMap<String, Vec<String>>,
    /// Those of `sold_out` that are only paused. Absent if there are none.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub paused: BTreeMap<String, Vec<String>>,
    /// Those of `sold_out` whose own times are over, or that staff have ended. Absent if there are none.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub closed: BTreeMap<String, Vec<String>>,
    /// When each value that has nothing now will have units. Absent if there are none.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub opens_at: BTreeMap<String, BTreeMap<String, Time>>,
    /// For each choice, the units that each value can still get, in the order of `choices`.
    pub remaining: BTreeMap<String, Vec<u64>>,
    /// The names of all choices, in the order in which a page asks for them.
    pub order: Vec<String>,
    /// Maximum number of units of one claim.
    pub max_quantity: u32,
    /// Only in a campaign with rounds.
    pub round: Option<u32>,
}

/// A picture for event pages.
#[derive(Serialize, JsonSchema)]
pub struct Picture {
    /// The same for the same content. Everybody can read it at `/dibs-picture-ID`.
    pub id: String,
}
