//! Verdicts. Their names and numbers never change, because metrics and clients depend on them.

use crate::{Rank, Timestamp};

/// The answer of `decide` to one command. A refusal is a verdict, not an error.
///
/// A claim gets the first verdict that applies, in this order: `malformed`, `unknown_campaign`,
/// `invalid_wish`, `already_won`, `cancelled`, `closed`, `paused`, `not_open`, `limit_reached`, `won`,
/// `waitlisted`, `sold_out`. Rules 1 check `not_open`, `paused` and `closed` in this order and have no
/// `cancelled`. From rules 7, `idempotency_key_reused` follows `invalid_wish`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The record is not a valid command.
    Malformed,
    /// The partition has no campaign with this id.
    UnknownCampaign,
    /// The user already has a win for this idempotency key, or has reached `per_user_limit`.
    AlreadyWon {
        /// Rank of the win with this idempotency key, or else of the user's latest win.
        rank: Rank,
    },
    /// The campaign is not open yet. The user can claim again later.
    NotOpen,
    /// The campaign is paused.
    Paused,
    /// The campaign or its coupons have expired, or an operator has closed it.
    Closed,
    /// The claim won.
    Won {
        /// Position of the winner in the order of wins, from 1.
        rank: Rank,
    },
    /// The claim is on the waitlist and wins when a unit is released or restocked.
    Waitlisted {
        /// Position on the waitlist, from 1.
        position: u64,
    },
    /// All units are taken and the waitlist is full or missing. `redeem`: the campaign has reached
    /// `max_redemptions`.
    SoldOut,
    /// The stock or a limit that names no person has too few units left. Only in campaigns with an allotment.
    Full(Shortage),
    /// A limit that names a person has too few units left.
    LimitReached(Shortage),
    /// The choice, the quantity or the facts of the claim do not fit the campaign. `restock`: no limit has
    /// its keys.
    InvalidWish,
    /// `create`: the campaign was created, now or earlier with the same definition.
    Created,
    /// `create`: the id belongs to a campaign with another definition. `codes`: the campaign generates its
    /// codes.
    Conflict,
    /// `confirm`, `extend`: the reservation is confirmed.
    Confirmed {
        /// Rank of the win.
        rank: Rank,
    },
    /// `cancel`, `leave`: the win was given up and its unit released, or the claim left the waitlist.
    /// `claim`: a claim with this idempotency key has left the waitlist.
    Cancelled,
    /// `expire`, `confirm`: the reservation was not confirmed in time, and its unit was released.
    Expired {
        /// Rank of the win.
        rank: Rank,
    },
    /// `expire`: the reservation is still valid by the time of the log, or there is none.
    NotExpired,
    /// `redeem`: the coupon was redeemed, now or earlier by the same request.
    Redeemed {
        /// Rank of the win.
        rank: Rank,
        /// Time of the redemption, from the log.
        at: Timestamp,
    },
    /// `redeem`: another request has already redeemed the coupon.
    AlreadyRedeemed {
        /// Rank of the win.
        rank: Rank,
        /// Time of the earlier redemption, from the log.
        at: Timestamp,
    },
    /// `unredeem`: the redemption was undone, now or earlier by the same request.
    Unredeemed {
        /// Rank of the win.
        rank: Rank,
    },
    /// `unredeem`: the coupon is not redeemed. `redeem`: the redemption by this request was undone later.
    NotRedeemed,
    /// `restock`: the stock was increased, now or earlier by the same request.
    Restocked {
        /// Total stock after the restock.
        stock: u64,
    },
    /// `restock`: the stock would exceed its limit or the number of safe codes of the pattern.
    StockLimit,
    /// `change`, `codes`, `pause`, `resume`, `close`, `open`, `end`, `remind`: the command has taken effect,
    /// now or earlier.
    Done,
    /// `confirm`, `cancel`, `redeem`, `unredeem`: there is no win to which the command can apply. `leave`:
    /// the user does not wait.
    NoSuchWin,
    /// `redeem`: the win is still an unconfirmed reservation.
    Unconfirmed,
    /// `cancel`: the coupon is redeemed and cannot be cancelled.
    InUse,
    /// `cancel`, and from rules 5 `restock`, `close` and a `change` of the waitlist: a draw is due. Its
    /// result must not change any more.
    DrawPending,
    /// From rules 7: the idempotency key belongs to a command with other values.
    KeyReused,
    /// The record expects another revision of the campaign.
    Stale,
    /// `cancel`, `redeem`, `grant`: the shop's table has yet to withdraw the coupon. A `release` or a `keep`
    /// follows.
    Withdrawing {
        /// Rank of the win.
        rank: Rank,
    },
    /// `cancel`: the campaign does not let customers cancel this coupon, or no longer.
    NotCancellable,
    /// `cancel`, `unredeem`: an order that the command does not name has paid for the coupon, or has used it.
    WrongOrder,
    /// `extend`: the reservation has at least the time that was asked for, now or earlier by the same
    /// request.
    Extended {
        /// Rank of the win.
        rank: Rank,
    },
    /// `extend`: the reservation has that much time already.
    NotExtended {
        /// Rank of the win.
        rank: Rank,
    },
    /// `confirm`, `extend`: the win still waits for its turn.
    Queued,
    /// `extend`: the reservation cannot last that long.
    HoldLimit {
        /// Its latest possible deadline.
        at: Timestamp,
    },
    /// `redeem`: the coupon can be used from a later time on.
    NotYetValid {
        /// That time.
        at: Timestamp,
    },
    /// `redeem`: an operator has stopped the redemptions of the campaign.
    RedemptionsStopped,
    /// `redeem`, `confirm`: an operator has recalled the coupons of the campaign.
    Recalled,
    /// `grant`: the coupon was issued, now or earlier by the same request.
    Granted {
        /// Rank of the new win.
        rank: Rank,
    },
    /// `grant`: the user would pass people on the waitlist, and the command does not allow that.
    PassesWaitlist {
        /// Their number.
        people: u64,
    },
    /// `redeem`, and from rules 5 `confirm`: the coupon was valid until an earlier time.
    CouponExpired {
        /// Rank of the win.
        rank: Rank,
        /// First time at which it could no longer be redeemed.
        at: Timestamp,
    },
}

impl Verdict {
    /// Whether a command other than a claim has taken effect, now or earlier.
    pub fn is_accepted(self) -> bool {
        use Verdict::{
            Cancelled, Confirmed, Created, Done, Extended, Granted, Redeemed, Restocked, Unredeemed,
        };
        matches!(
            self,
            Created
                | Done
                | Cancelled
                | Confirmed { .. }
                | Extended { .. }
                | Granted { .. }
                | Redeemed { .. }
                | Unredeemed { .. }
                | Restocked { .. }
        )
    }
}

/// The counter that has refused a claim.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shortage {
    /// Which one it is.
    pub counter: Counter,
    /// Its maximum, with restocks.
    pub max: u32,
    /// What it has left, which is less than the claim needs.
    pub left: u32,
    /// First round in which all full counters begin again. 0 if no round helps.
    pub next_round: u32,
}

/// The setting that a counter belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Counter {
    /// `stock`.
    Stock,
    /// `per_user_limit`, or the bound on the wins of one user.
    PerUser,
    /// The entry of `limits` with this index.
    Limit(u8),
    /// A part that an operator has ended. It has no units.
    Part {
        /// Index of the choice of which it is a value.
        axis: Option<u8>,
        /// Whether it is within one round.
        has_round: bool,
    },
}

/// Defines the names and numbers in one place.
macro_rules! verdicts {
    ($($verdict:pat => $number:literal $name:literal,)*) => {
        impl Verdict {
            /// Numbers and names of all verdicts.
            pub const NAMES: &[(u8, &str)] = &[$(($number, $name)),*];

            /// Stable name, as used in the API and in metrics.
            pub fn name(self) -> &'static str {
                match self {
                    $($verdict => $name,)*
                }
            }

            /// Stable number. It never changes and is never reused.
            pub fn number(self) -> u8 {
                match self {
                    $($verdict => $number,)*
                }
            }
        }
    };
}

verdicts! {
    Verdict::Malformed => 1 "malformed",
    Verdict::UnknownCampaign => 2 "unknown_campaign",
    Verdict::AlreadyWon { .. } => 3 "already_won",
    Verdict::NotOpen => 4 "not_open",
    Verdict::Paused => 5 "paused",
    Verdict::Closed => 6 "closed",
    Verdict::Won { .. } => 7 "won",
    Verdict::Waitlisted { .. } => 8 "waitlisted",
    Verdict::SoldOut | Verdict::Full(_) => 9 "sold_out",
    Verdict::LimitReached(_) => 10 "limit_reached",
    Verdict::InvalidWish => 11 "invalid_wish",
    Verdict::Created => 20 "created",
    Verdict::Conflict => 21 "conflict",
    Verdict::Confirmed { .. } => 22 "confirmed",
    Verdict::Cancelled => 23 "cancelled",
    Verdict::Expired { .. } => 24 "expired",
    Verdict::NotExpired => 25 "not_expired",
    Verdict::Redeemed { .. } => 26 "redeemed",
    Verdict::AlreadyRedeemed { .. } => 27 "already_redeemed",
    Verdict::Unredeemed { .. } => 28 "unredeemed",
    Verdict::NotRedeemed => 29 "not_redeemed",
    Verdict::Restocked { .. } => 30 "restocked",
    Verdict::StockLimit => 31 "stock_limit",
    Verdict::Done => 32 "done",
    Verdict::NoSuchWin => 33 "no_such_win",
    Verdict::Unconfirmed => 34 "unconfirmed",
    Verdict::InUse => 35 "in_use",
    Verdict::CouponExpired { .. } => 36 "coupon_expired",
    Verdict::DrawPending => 37 "draw_pending",
    Verdict::KeyReused => 38 "idempotency_key_reused",
    Verdict::Stale => 39 "changed_meanwhile",
    Verdict::Withdrawing { .. } => 40 "cancellation_pending",
    Verdict::NotCancellable => 41 "not_cancellable",
    Verdict::Extended { .. } => 42 "extended",
    Verdict::HoldLimit { .. } => 43 "hold_limit",
    Verdict::NotYetValid { .. } => 44 "not_yet_valid",
    Verdict::RedemptionsStopped => 45 "redemptions_stopped",
    Verdict::Recalled => 46 "recalled",
    Verdict::Granted { .. } => 47 "granted",
    Verdict::PassesWaitlist { .. } => 48 "passes_waitlist",
    Verdict::Queued => 49 "queued",
    Verdict::NotExtended { .. } => 50 "not_extended",
    Verdict::WrongOrder => 51 "wrong_order",
}
