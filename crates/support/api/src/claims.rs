//! Claims and wins.

use std::collections::BTreeMap;

use dibs_model::limits;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_with::skip_serializing_none;

use crate::{
    Time,
    campaigns::Draw,
    schema::{payment_number, user_id},
};

/// A claim.
#[skip_serializing_none]
#[derive(Serialize, JsonSchema)]
pub struct ClaimRequest {
    /// 1 to 128 bytes of UTF-8 without control characters. A whole number is accepted too: 4711 is the user
    /// "4711".
    #[schemars(transform = user_id)]
    pub user: String,
    /// A value for each of the campaign's `choices`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub choice: BTreeMap<String, String>,
    /// Number of units, all or none. The default is 1.
    #[schemars(range(min = 1, max = limits::PER_USER))]
    pub quantity: Option<u32>,
    /// Attributes of the user, such as a membership grade. Only with a key that may act for users. Otherwise
    /// facts come from the JWT. A campaign that needs no facts ignores the field.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub facts: BTreeMap<String, Value>,
}

/// Number of the win in the campaign, from 1. Never assigned twice.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Rank(#[schemars(range(min = 1))] pub u32);

/// Selects the win that is cancelled.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct WhichWin {
    /// Required once the user has had two wins. Without it, a user on the waitlist gives up that place.
    pub rank: Option<Rank>,
    /// The order that is refunded. Only the order that has paid for a coupon cancels it. Leave it out for a
    /// failed payment. A whole number is accepted too.
    #[schemars(transform = payment_number)]
    pub order: Option<Value>,
}

/// Confirms a reservation.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Confirm {
    /// Required once the user has had two wins.
    pub rank: Option<Rank>,
    /// The order that pays for the win. Required, unless customers confirm for themselves. The same order
    /// again is a retry, and another one gets `already_confirmed`. A whole number is accepted too.
    #[schemars(transform = payment_number)]
    pub order: Option<Value>,
}

/// Gives a reservation more time.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Extend {
    /// Required once the user has had two wins.
    pub rank: Option<Rank>,
    /// Time from now on in which the win can be confirmed. It ends at most 30 days after the first deadline.
    /// A later deadline stays, and the verdict is then `held`.
    #[schemars(range(min = 1, max = dibs_model::limits::HOLD_SECONDS))]
    pub hold_seconds: u32,
}

names! {
    /// What a request has done with a win.
    WinVerdict {
        Won = "won", AlreadyWon = "already_won", Held = "held", Confirmed = "confirmed", Cancelled = "cancelled",
        Redeemed = "redeemed", Unredeemed = "unredeemed", NotRedeemed = "not_redeemed", Extended = "extended", Queued = "queued",
    }
}

names! {
    /// The state of a win.
    WinState { Won = "won", Held = "held", Redeemed = "redeemed", Cancelled = "cancelled", Expired = "expired", Queued = "queued" }
}

names! {
    /// Why staff issue a coupon. Free text would collect personal data that no erasure finds.
    GrantReason { Sponsor = "sponsor", Complaint = "complaint", LeakedCode = "leaked_code", Transfer = "transfer", Other = "other" }
}

impl From<GrantReason> for dibs_model::GrantReason {
    fn from(reason: GrantReason) -> dibs_model::GrantReason {
        let same = dibs_model::GrantReason::ALL.into_iter().find(|own| own.name() == reason.name());
        same.expect("both types have the same names")
    }
}

impl From<dibs_model::GrantReason> for GrantReason {
    fn from(reason: dibs_model::GrantReason) -> GrantReason {
        GrantReason::parse(reason.name()).expect("both types have the same names")
    }
}

names! {
    /// Why staff cancel a coupon. A free text would collect personal data that no erasure finds. After
    /// `abuse`, the coupon still counts against the limits of its user, card or device.
    CancelReason { CustomerRequest = "customer_request", Abuse = "abuse", Mistake = "mistake", Other = "other" }
}

/// A coupon or a reservation.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Win {
    /// Everything but its proof.
    #[serde(flatten)]
    pub details: WinDetails,
    /// Signed proof of the win: `WIN.PROOF.SIGNATURE`, each part in base64url. `dibs receipt verify` checks
    /// it without a server.
    pub receipt: String,
}

/// A win without its receipt.
#[skip_serializing_none]
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct WinDetails {
    /// Result of this request. For a GET request, `queued`, `held` or `won`.
    pub verdict: WinVerdict,
    /// True if a claim with the same idempotency key has made this win. The user has won, although the
    /// verdict is `already_won`.
    pub replayed: Option<bool>,
    /// ID of the campaign.
    pub campaign: String,
    /// ID of the winner.
    pub user: String,
    /// Identifies the win in its campaign.
    pub rank: Rank,
    /// `held` is a reservation. A `queued` win waits for its turn in a campaign with `pace_per_minute`.
    pub state: WinState,
    /// What was won.
    #[serde(flatten)]
    pub terms: Terms,
    /// Queue number of a `queued` win. Its turn has come when `admitted` of the campaign's status reaches it.
    pub queue_number: Option<u32>,
    /// Time until which the win must be confirmed.
    pub confirm_by: Option<Time>,
    /// Code of the coupon. Absent until the win is admitted and confirmed.
    pub code: Option<String>,
    /// The record of the claim.
    pub claim: LogPosition,
    /// Whether the coupon is in the ledger.
    pub issuance: Option<Issuance>,
    /// Time from which the coupon cannot be redeemed any more. Absent if it always can.
    pub valid_until: Option<Time>,
    /// True if the coupon is unused and `valid_until` has passed, or if the shop has marked its row as
    /// expired. Its `state` stays `won`.
    pub has_ended: Option<bool>,
    /// Time from which the coupon can be redeemed. Absent if it can be at once.
    pub valid_from: Option<Time>,
    /// True if the coupon is unused, and `valid_from` has yet to come.
    pub not_yet_valid: Option<bool>,
    /// True if the coupon is unused, and staff have stopped the redemptions.
    pub redemptions_stopped: Option<bool>,
    /// Present if the win is recalled. It cannot be used, even if its `state` is not `cancelled` yet.
    pub recall_reason: Option<String>,
    /// True if the coupon is unused, and `max_redemptions` leaves no room for it.
    pub exceeds_redemptions: Option<bool>,
    /// True if the shop uses this coupon in its own table, so that `redeem` is rejected. `state` and
    /// `valid_until` then follow its row. Only the lookups by code, by user and for support read that table
    /// and have this field.
    pub checkout_in_shop: Option<bool>,
    /// True if the shop's table cannot be read, no longer has the row, or has an undeclared status in it. The
    /// shop may already have used the coupon, although `state` is `won`.
    pub use_unknown: Option<bool>,
    /// The `data` of the campaign. Absent if it has none.
    pub data: Option<BTreeMap<String, Value>>,
    /// The user's line in the public list of the draw. Only present if the claim takes part.
    pub draw_entry: Option<String>,
    /// Present if staff have granted the coupon. Shown to staff only.
    pub grant_reason: Option<GrantReason>,
    /// The coupon that this one has replaced. Shown to staff only.
    pub replaces_rank: Option<Rank>,
    /// The coupon that has replaced this one. Shown to staff only.
    pub replaced_by_rank: Option<Rank>,
    /// The owner of that coupon. Shown to staff only.
    pub replaced_by_user: Option<String>,
    /// Name given at redemption.
    pub redeemed_by: Option<String>,
    /// Time of the redemption.
    pub redeemed_at: Option<Time>,
    /// The order that has redeemed the coupon. Not shown to customers, and not in the response to a claim.
    pub order: Option<String>,
    /// The order that has confirmed the win. It stays after a cancellation. Staff see it after a transfer
    /// too. Not shown to customers and points of sale, and not in the response to a claim.
    pub confirming_order: Option<String>,
    /// Name of the API key that redeemed or cancelled the coupon. Shown to staff only.
    pub api_key: Option<String>,
    /// Why staff have cancelled the coupon. Shown to staff only.
    pub cancel_reason: Option<CancelReason>,
    /// When it was cancelled. Shown to staff only.
    pub cancelled_at: Option<Time>,
    /// Who has cancelled it, as in the event `cancelled`. Shown to staff only.
    pub cancelled_by: Option<String>,
    /// For staff: whether it is a valid, unused coupon that they can cancel. Absent if not.
    pub can_cancel: Option<bool>,
    /// For staff: whether a grant can replace it, also after its expiry. Absent if not.
    pub can_replace: Option<bool>,
    /// The user's place on the waitlist for another win. Only present when a claim is shown.
    pub waitlist_position: Option<u64>,
}

/// What a win has got in a campaign with rounds, choices, limits or quantities.
#[skip_serializing_none]
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct Terms {
    /// Round of the win. Only in a campaign with rounds.
    pub round: Option<u32>,
    /// Position among the wins of its round.
    pub round_rank: Option<u32>,
    /// A string for each choice of the campaign.
    pub choice: Option<BTreeMap<String, String>>,
    /// Number of units. Only in a campaign with rounds, choices, limits or quantities.
    pub quantity: Option<u32>,
    /// The facts of limits whose values the campaign lists.
    pub facts: Option<BTreeMap<String, String>>,
}

impl From<Option<dibs_model::Terms>> for Terms {
    fn from(terms: Option<dibs_model::Terms>) -> Terms {
        terms.map_or_else(Terms::default, |terms| Terms {
            round: terms.round,
            round_rank: terms.round_rank,
            choice: values_of(&terms.choice),
            quantity: Some(terms.quantity),
            facts: values_of(&terms.facts),
        })
    }
}

/// Values by their names. `None` if there are none.
pub fn values_of(keys: &dibs_model::Keys) -> Option<BTreeMap<String, String>> {
    (!keys.is_empty()).then(|| keys.iter().map(|(name, value)| (name.into(), value.into())).collect())
}

/// A record of `dibs.claims`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct LogPosition {
    /// Its partition.
    pub partition: u32,
    /// Position in the partition. Claims are decided in this order.
    pub offset: u64,
    /// Time of the claim in the log.
    pub timestamp: Time,
}

/// Whether a coupon is in the ledger.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
#[expect(missing_docs, reason = "each variant is described by its type")]
pub enum Issuance {
    Issued(IssuedCoupon),
    Pending(PendingCoupon),
}

names! {
    /// The coupon is in the ledger.
    Issued { Issued = "issued" }
}

names! {
    /// The coupon waits for the ledger.
    Pending { Pending = "pending" }
}

/// A coupon that is in the ledger.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct IssuedCoupon {
    /// Always `issued`.
    pub state: Issued,
}

/// A coupon that waits for the ledger.
#[skip_serializing_none]
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct PendingCoupon {
    /// Always `pending`.
    pub state: Pending,
    /// Number of coupons of its campaign to write until this one is written.
    pub position: u64,
    /// The database has rejected the row. The coupon is valid, and is written when the cause is gone.
    pub refused: Option<bool>,
    /// Estimated time in milliseconds, including the backlog of other campaigns.
    pub eta_ms: Option<u64>,
}

/// A place on the waitlist.
#[skip_serializing_none]
#[derive(Serialize, JsonSchema)]
pub struct Waiting {
    /// Always `waitlisted`.
    #[schemars(extend("enum" = ["waitlisted"]))]
    pub verdict: &'static str,
    /// ID of the campaign.
    pub campaign: String,
    /// ID of the user.
    pub user: String,
    /// Place on the waitlist, from 1.
    pub position: u64,
    /// Round in which the claim waits.
    pub round: Option<u32>,
    /// What it waits for.
    pub choice: Option<BTreeMap<String, String>>,
    /// Number of units that it needs.
    pub quantity: Option<u32>,
    /// The draw that the claim waits for.
    pub draw: Option<Draw>,
    /// The user's line in the public list of the draw. Only present if the claim takes part.
    pub draw_entry: Option<String>,
}

/// A place on the waitlist that was given up. A win has further fields.
#[derive(Serialize, JsonSchema)]
#[schemars(deny_unknown_fields)]
pub struct LeftTheLine {
    /// Always `cancelled`.
    #[schemars(extend("enum" = ["cancelled"]))]
    pub verdict: &'static str,
    /// ID of the campaign.
    pub campaign: String,
    /// ID of the user.
    pub user: String,
}

/// A win, or a place on the waitlist.
#[derive(JsonSchema)]
#[schemars(untagged)]
#[expect(missing_docs, reason = "each variant is described by its type")]
pub enum ClaimOfUser {
    Win(Box<Win>),
    Waiting(Box<Waiting>),
}

/// The cancelled win, or the cancelled place on the waitlist.
#[derive(JsonSchema)]
#[schemars(untagged)]
#[expect(missing_docs, reason = "each variant is described by its type")]
pub enum CancelledClaim {
    Win(Box<Win>),
    LeftTheLine(LeftTheLine),
}
