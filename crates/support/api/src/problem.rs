//! Errors and rejections (RFC 9457).

use std::borrow::Cow;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use crate::{Time, campaigns::ChangeObstacle, claims::Rank};

/// Defines [`ProblemType`] from one table: name, HTTP status, title, and the seconds of `Retry-After`.
macro_rules! problem_types {
    ($(
        $(#[doc = $meaning:literal])+
        $variant:ident($name:literal, $status:literal, $title:literal $(, retry after $seconds:literal)?)
    )+) => {
        /// A kind of problem. Its name is stable.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum ProblemType {
            $($(#[doc = $meaning])+ $variant,)+
        }

        impl ProblemType {
            /// All kinds.
            pub const ALL: &[ProblemType] = &[$(ProblemType::$variant),+];

            /// Its entry in the table.
            pub fn info(self) -> &'static ProblemInfo {
                match self {
                    $(ProblemType::$variant => &const {
                        ProblemInfo {
                            name: $name,
                            uri: concat!("urn:dibs:problem:", $name),
                            status: $status,
                            title: $title,
                            meaning: concat!($($meaning),+).trim_ascii(),
                            retry_after: 0 $(+ $seconds)?,
                        }
                    },)+
                }
            }
        }
    };
}

/// What is the same for all problems of one kind.
pub struct ProblemInfo {
    /// The end of `uri`.
    pub name: &'static str,
    /// The field `type`.
    pub uri: &'static str,
    /// The HTTP status.
    pub status: u16,
    /// The field `title`.
    pub title: &'static str,
    /// Its explanation in the OpenAPI document.
    pub meaning: &'static str,
    /// Seconds in `Retry-After`. 0 without that header.
    pub retry_after: u32,
}

problem_types! {
    /// The request is not valid. `detail` explains why.
    InvalidRequest("invalid_request", 422, "The request is not valid")
    /// Another request has this `Idempotency-Key`. Nothing was changed.
    IdempotencyKeyReused("idempotency_key_reused", 422, "This Idempotency-Key belongs to another request")
    /// The request was or may have been carried out, and has no response to repeat.
    NotRepeated("not_repeated", 422, "This request may have been carried out before")
    /// `If-Match` does not name the current revision.
    ChangedMeanwhile("changed_meanwhile", 412, "Somebody has changed this meanwhile")
    /// The API key is missing, unknown, revoked or expired.
    AdminKeyRequired("admin_key_required", 401, "A valid API key is required")
    /// The header or the JWT that identifies the user is missing or not valid.
    UserUnknown("user_unknown", 401, "The request does not say who the user is")
    /// A customer has only a login, and the campaign lacks `customers_claim`.
    BackendOnly("backend_only", 403, "Only the shop can do this in this campaign")
    /// The role of the API key does not permit this, or a customer has sent `facts`.
    WrongRole("wrong_role", 403, "This API key does not permit that")
    /// A web page of another site sent the request. Nothing was changed.
    ForeignOrigin("foreign_origin", 403, "A web page of another site sent this")
    /// The path does not exist.
    NoSuchRoute("no_such_route", 404, "There is nothing here")
    /// The path does not support this method.
    MethodNotAllowed("method_not_allowed", 405, "This route has other methods")
    /// The body is larger than this operation allows.
    TooLarge("too_large", 413, "The body is too large")
    /// The body did not arrive in time.
    Timeout("timeout", 408, "The body did not arrive in time")
    /// The campaign does not exist.
    UnknownCampaign("unknown_campaign", 404, "No such campaign")
    /// The campaign exists with other content, or `field` can never change.
    CampaignConflict("campaign_conflict", 409, "A campaign with this id and other content exists")
    /// The write introduces what `hazards` names. Correct the campaign as `detail` says, or name them in
    /// `accept`.
    Hazardous("hazardous", 422, "The campaign has hazards")
    /// The stock needs more codes than were imported. `imported` is their number.
    CodesMissing("codes_missing", 422, "There are fewer codes than coupons")
    /// The campaign in `campaigns` has given out codes of the file, or still can. `line` and `cell` name one.
    /// Nothing was imported.
    CodesInUse("codes_in_use", 409, "These codes are in use")
    /// Customers rely on `field`, so it cannot change like this.
    TooLate("too_late", 409, "It is too late for this change")
    /// The stock would exceed 1,000,000,000 coupons or the number of possible codes.
    StockLimit("stock_limit", 422, "The stock would exceed its limit")
    /// It is too early. A claim can win from `opens_at`, and a draw needs `draw.seed_at`.
    NotOpen("not_open", 425, "Not open yet")
    /// The campaign is paused.
    Paused("paused", 423, "Paused", retry after 1)
    /// The campaign, the chosen value or its coupons have expired.
    Closed("closed", 410, "Closed")
    /// No coupon is left, or the campaign has reached `max_redemptions`.
    SoldOut("sold_out", 409, "Sold out")
    /// A limit that names a person is full.
    LimitReached("limit_reached", 409, "This person has reached a limit")
    /// A grant would pass people on the waitlist. Send `skip_waitlist` to allow that.
    PassesWaitlist("passes_waitlist", 409, "Other people are ahead on the waitlist")
    /// The key of the shop's table allows one row for each user, and this user has one. Nothing was changed.
    RowExists("row_exists", 409, "The user already has a row in the shop's table")
    /// The shop's table would reject the row of the new coupon. `detail` says why. Nothing was changed.
    RowRefused("row_refused", 409, "The shop's table would reject this coupon")
    /// A fact of the customer is missing or not allowed.
    NotEligible("not_eligible", 403, "This customer cannot take part")
    /// This claim was cancelled on the waitlist. To claim again, use a new `Idempotency-Key`.
    Cancelled("cancelled", 409, "This claim has given up its place in line")
    /// The user has no win and no place on the waitlist.
    NoClaim("no_claim", 404, "This user holds nothing and does not wait here")
    /// The user has no such win, or it was cancelled.
    NoSuchWin("no_such_win", 409, "There is no such win")
    /// The win was not confirmed in time.
    Expired("expired", 409, "The hold has run out")
    /// The coupon has been redeemed, or the shop's table does not have it as unused.
    InUse("in_use", 409, "The coupon has been used")
    /// Staff have replaced the coupon, so nothing was changed. To refund it, cancel the coupon with
    /// `current_rank`.
    Replaced("replaced", 409, "Another coupon has replaced this one")
    /// Customers cannot cancel this coupon, or no longer. See `service_cancels` and `cancel_until`.
    NotCancellable("not_cancellable", 409, "Only the shop can cancel this coupon")
    /// The shop's table has yet to say whether the coupon is unused. If it is, the coupon will be cancelled.
    /// Repeat the request to find out.
    CancellationPending("cancellation_pending", 503, "The coupon is being cancelled", retry after 1)
    /// Another order or `Idempotency-Key` has confirmed the win. Void this payment.
    AlreadyConfirmed("already_confirmed", 409, "Another payment has confirmed the win")
    /// This order was refunded, or the coupon that it has paid for was cancelled. Do not deliver, and do not
    /// refund it again.
    Refunded("refunded", 409, "The order has been refunded")
    /// An order has paid for the coupon, and the request names none or another one. The coupon stays valid.
    WrongOrder("wrong_order", 409, "Another order has paid for the coupon")
    /// An order has paid for the coupon of this rank, but its winner or that order was erased. The coupon
    /// stays valid. To refund it, let staff cancel it, which makes the refund due.
    WinnerErased("winner_erased", 409, "The winner of the paid coupon was erased")
    /// The reservation cannot last that long. Nothing was changed.
    HoldLimit("hold_limit", 409, "The hold cannot be extended that far")
    /// The win waits for its turn. Nothing was changed.
    Queued("queued", 425, "The win is still queued")
    /// The win is not confirmed yet.
    Unconfirmed("unconfirmed", 409, "The win is not confirmed yet")
    /// The coupon does not exist.
    UnknownCoupon("unknown_coupon", 404, "There is no such coupon")
    /// The client has tried too many codes that do not exist. Valid codes are always answered.
    TooManyGuesses("too_many_guesses", 429, "Too many unknown codes", retry after 1)
    /// Several campaigns have this code. `campaigns` lists them.
    AmbiguousCode("ambiguous_code", 409, "More than one campaign has this code")
    /// The coupon was already redeemed, by `redeemed_by` at `redeemed_at`.
    AlreadyRedeemed("already_redeemed", 409, "The coupon has been used already")
    /// The shop uses its coupons in its own table, so a redemption could spend this one twice. Nothing was
    /// changed.
    CheckoutInShop("checkout_in_shop", 409, "Only the shop's checkout can use this coupon")
    /// The customer chose the coupon for `store`, which is not the `redeeming_store`.
    WrongStore("wrong_store", 409, "The coupon is for another store")
    /// The coupon is not redeemed. To redeem it after an undo, use a new `Idempotency-Key` or another order.
    NotRedeemed("not_redeemed", 409, "The coupon is not in use")
    /// The coupon could be redeemed until `valid_until`.
    CouponExpired("coupon_expired", 410, "The coupon is no longer valid")
    /// The coupon can be redeemed from `valid_from` on.
    NotYetValid("not_yet_valid", 409, "The coupon cannot be used yet")
    /// Staff have stopped the redemptions of the campaign. The coupon stays valid.
    RedemptionsStopped("redemptions_stopped", 423, "Coupons of this campaign cannot be used at the moment")
    /// Staff have recalled the coupons of the campaign. `recall_reason` says why.
    Recalled("recalled", 410, "The coupon was recalled")
    /// The request cannot have its effect in the state of the campaign. `detail` says what can.
    NoEffect("no_effect", 409, "This would not have its effect")
    /// The campaign has no `draw_seconds`, or another seed was drawn already.
    NoDraw("no_draw", 409, "There is nothing to draw")
    /// A draw is due, and its result must not change any more.
    DrawPending("draw_pending", 409, "The draw is about to take place")
    /// The server has too many open requests. Nothing was changed.
    Overloaded("overloaded", 429, "Too many claims at once", retry after 1)
    /// The maximum number of event streams is already open.
    TooManyStreams("too_many_streams", 503, "Too many event streams are open", retry after 10)
    /// The server is starting and still replays the log.
    NotReady("not_ready", 503, "The server is not ready", retry after 1)
    /// The log cannot be used at the moment. Nothing was changed.
    Unavailable("unavailable", 503, "The log cannot be written now", retry after 2)
    /// The write failed, and its result is not known. Repeat the request to find out.
    OutcomeUnknown("outcome_unknown", 503, "The outcome is unknown", retry after 1)
    /// The log or the ledger could not be read.
    AuditFailed("audit_failed", 503, "The audit could not be made")
    /// An API key with this name already exists.
    KeyExists("key_exists", 409, "An API key of this name exists")
    /// There is no API key with this name.
    UnknownKey("unknown_key", 404, "There is no such API key")
    /// While API keys exist, one must have the role `admin`.
    NoAdminKey("no_admin_key", 409, "No key would have the role admin")
    /// The topic does not exist, or has no dead-lettered records.
    UnknownTopic("unknown_topic", 404, "There is no such topic")
    /// Kafka did not respond, or rejected the request.
    KafkaFailed("kafka_failed", 503, "Kafka did not respond, or rejected")
    /// The saga does not exist, or it ended some time ago.
    UnknownSaga("unknown_saga", 404, "There is no such saga")
    /// A campaign opens soon, or another rehearsal is running.
    NoRehearsalNow("no_rehearsal_now", 409, "A rehearsal would disturb something")
    /// A campaign waits since a restore. Resume it with `missing_wins`.
    WinsMayBeMissing("wins_may_be_missing", 409, "The campaign may lack wins since a restore")
    /// The event is not rejected, or this server publishes no events.
    UnknownEvent("unknown_event", 404, "There is no such rejected event")
    /// The database with the events or the shop's table does not respond.
    LedgerUnavailable("ledger_unavailable", 503, "The database does not respond", retry after 2)
    /// Another erasure has not ended yet.
    ErasureRunning("erasure_running", 409, "Another erasure has not ended yet")
    /// Another node has it, or the server was restarted. Erase the user again.
    UnknownErasure("unknown_erasure", 404, "This server does not know the erasure")
    /// The server runs without `--test-clock`.
    NoTestClock("no_test_clock", 409, "The time of this server is real")
    /// The clock may have moved. `detail` says what has not happened, and how to continue.
    NotFinished("not_finished", 503, "Not everything that is due has happened")
}

/// An error or a rejection.
#[skip_serializing_none]
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct Problem {
    /// Identifies the kind of problem. Each response explains those that it can have.
    #[serde(rename = "type")]
    #[schemars(extend("x-extensible-enum" = Vec::from_iter(ProblemType::ALL.iter().map(|kind| kind.info().uri))))]
    pub kind: Cow<'static, str>,
    /// The same for all problems of this type.
    pub title: Cow<'static, str>,
    /// The HTTP status.
    #[schemars(range(min = 400, max = 599))]
    pub status: u16,
    /// Only present if the request was valid and the claim or command was refused.
    pub verdict: Option<Cow<'static, str>>,
    /// Explanation for people.
    pub detail: Option<String>,
    /// The name in the request that was rejected.
    pub field: Option<String>,
    /// Identifies the request in the server's log messages. The verdict of a claim has none.
    pub request_id: Option<String>,
    /// The limit that has refused a claim. Only in a campaign with rounds, choices, limits or quantities.
    pub limit: Option<FullLimit>,
    /// With `limit_reached` for a claim: the user's latest coupon or reservation that counts against the
    /// limit. Absent if other users or cancelled wins have filled it.
    pub win: Option<Box<crate::claims::Win>>,
    /// With `not_open` or `next_round`: when a claim can win.
    pub opens_at: Option<Time>,
    /// For `not_open` during a pause: its scheduled end.
    pub reopens_at: Option<Time>,
    /// The round that begins at `opens_at`. With a full limit, only present if that round helps.
    pub next_round: Option<u32>,
    /// With `user_unknown`: why a token that was valid once is rejected.
    #[schemars(extend("enum" = ["token_expired", "link_ended", "link_withdrawn"]))]
    pub refused_token: Option<String>,
    /// With `not_eligible`: the fact that is missing or not allowed.
    pub fact: Option<String>,
    /// With `no_claim`, in a campaign with an intake topic: why the user's latest request has lost. Absent
    /// while the result is unknown.
    pub rejection: Option<crate::intake::Rejection>,
    /// With `no_claim`: the line of a user who took part in the draw.
    pub draw_entry: Option<String>,
    /// With `no_claim`: when the claim of a user who came too late arrived.
    pub pressed_at: Option<Time>,
    /// With `no_claim`: place of this claim among all that were in line for a coupon. It is known about a
    /// second after the verdict, and absent if this server does not know it.
    pub number: Option<u64>,
    /// With `no_claim`: when the last coupon went.
    pub last_win_at: Option<Time>,
    /// With `already_redeemed`: who accepted the coupon.
    pub redeemed_by: Option<String>,
    /// With `already_redeemed`: when it was accepted.
    pub redeemed_at: Option<Time>,
    /// With `replaced`: the coupon that has taken its place.
    pub current_rank: Option<Rank>,
    /// With `replaced`: the owner of that coupon. Only for callers with an API key.
    pub current_user: Option<String>,
    /// With `in_use`: true if your coupon table lacks the coupon's row.
    pub row_missing: Option<bool>,
    /// With `wrong_store`: the store of the coupon, as the value of its choice.
    pub store: Option<String>,
    /// With `coupon_expired`: the expiry of the coupon.
    pub valid_until: Option<Time>,
    /// With `not_yet_valid`: the time from which the coupon can be used.
    pub valid_from: Option<Time>,
    /// With `recalled`: why.
    pub recall_reason: Option<String>,
    /// With `ambiguous_code` or `codes_in_use`: the campaigns that have the code.
    pub campaigns: Option<Vec<String>>,
    /// With `wins_may_be_missing`: most wins that the log can lack.
    pub may_be_missing: Option<u64>,
    /// With `codes_missing`: number of imported codes.
    pub imported: Option<u64>,
    /// With `hazardous`: the names for `accept`.
    pub hazards: Option<Vec<String>>,
    /// With a rejected write: the findings that it would introduce.
    pub findings: Option<Vec<crate::findings::Finding>>,
    /// With a rejected change: why `field` cannot get its value.
    pub obstacle: Option<ChangeObstacle>,
    /// With the obstacle `taken`: what the existing wins take from the stock or the limit.
    pub taken: Option<u64>,
    /// With a rejected expiry after the first win: the settings to raise, so that coupons are valid for
    /// longer. Empty if coupons expire with their round.
    pub extend_with: Option<Vec<String>>,
    /// With a change that would have no effect: the setting that must change too.
    pub blocked_by: Option<String>,
    /// Why the codes or the customers of a file are not clear.
    #[schemars(extend("enum" = FILE_REASONS))]
    pub reason: Option<String>,
    /// With `reason` or `codes_in_use`: the line of the file.
    pub line: Option<usize>,
    /// With `reason` or `codes_in_use`: the cell in that line.
    pub cell: Option<String>,
    /// With `reason`: the columns, sheets or separators of the file.
    pub choices: Option<Vec<String>>,
    /// For a file with codes: all doubts that need an answer. `reason`, `line` and `cell` are those of the
    /// first.
    pub doubts: Option<Vec<crate::codes::FileDoubt>>,
    /// For a list of customers that could be read: its first ten rows.
    pub first_rows: Option<Vec<crate::links::FileRow>>,
}

const FILE_REASONS: [&str; 27] = [
    "no_codes",
    "unreadable",
    "too_large",
    "sheet",
    "column",
    "separator",
    "header",
    "answer",
    "open_quote",
    "empty_cell",
    "not_a_code",
    "changed_by_excel",
    "duplicate",
    "shape",
    "columns",
    "outer_row",
    "placeholder",
    "rounded",
    "lost_zeros",
    "phone_numbers",
    "hidden_rows",
    "hidden_column",
    "not_a_user",
    "id_kind",
    "other_kind",
    "all_left_out",
    "shared_id",
];

impl From<ProblemType> for Problem {
    fn from(kind: ProblemType) -> Problem {
        let ProblemInfo { uri, status, title, .. } = *kind.info();
        Problem { kind: uri.into(), title: title.into(), status, ..Problem::default() }
    }
}

/// A limit that has no capacity for a claim.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct FullLimit {
    /// Its keys. Empty for the stock.
    pub per: Vec<String>,
    /// Its maximum, with restocks.
    pub max: u64,
    /// What it has left.
    pub remaining: u64,
    /// The one of its keys that is a period, such as `day` or `week`. Absent for `round`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub period: Option<String>,
}
