//! Commands and their JSON.
//!
//! A command is the value of a record of `dibs.claims`. The record key is the campaign id. The JSON is flat
//! and readable with any Kafka consumer: `{"type":"claim","user":"u-1"}`. Unknown fields are ignored, so
//! newer writers can add fields. An unknown `type` is malformed.

mod brake;
mod canonical;
mod decode;
mod encode;
mod grant;
mod lost;
#[cfg(test)]
mod tests;

use alloc::{borrow::Cow, boxed::Box};

pub use self::{
    brake::Brake,
    decode::Malformed,
    grant::{Grant, GrantReason},
    lost::{LostRanks, LostWin},
};
pub use crate::json::{write_json_number, write_json_string};
use crate::{CampaignSpec, ClaimParams, Keys, Rank, SpecChange, Timestamp, limits::ORDER_BYTES};

/// A command to one campaign. Borrows its strings from the record unless the JSON has escapes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command<'a> {
    /// Creates the campaign.
    Create(Box<CampaignSpec>),
    /// Requests a coupon for a user.
    Claim {
        /// User id, already validated.
        user: Cow<'a, str>,
        /// Idempotency key, already validated. Empty if there is none.
        key: Cow<'a, str>,
        /// `None` asks for one unit, without a choice.
        params: Option<Box<ClaimParams>>,
    },
    /// Issues a coupon to a user whom staff have chosen.
    Grant {
        /// User id, already validated.
        user: Cow<'a, str>,
        /// Idempotency key. A retry issues no second coupon.
        key: Cow<'a, str>,
        /// What it issues.
        grant: Box<Grant>,
    },
    /// Confirms a reservation.
    Confirm {
        /// Owner of the win.
        user: Cow<'a, str>,
        /// Rank of the win. Rules 2 default to the user's latest win, but find none while the user is on the
        /// waitlist. Rules 1 default to the latest reservation, or else the latest win.
        rank: Option<Rank>,
        /// Idempotency key. Under rules 2, a retry never confirms another win.
        key: Cow<'a, str>,
        /// The shop's name of the order that pays for the win. Empty if there is none.
        order: Cow<'a, str>,
    },
    /// Gives a reservation more time.
    Extend {
        /// Owner of the win.
        user: Cow<'a, str>,
        /// Rank of the win. The default is the user's latest reservation.
        rank: Option<Rank>,
        /// Time from now on in which it can be confirmed, at least 1.
        seconds: u32,
        /// Idempotency key. A retry gives no more time.
        key: Cow<'a, str>,
    },
    /// Gives up a win or a place on the waitlist.
    Cancel {
        /// Owner of the win or of the place.
        user: Cow<'a, str>,
        /// Rank of the win. Rules 2 default to the user's latest claim. Rules 1 default to the place on the
        /// waitlist, or else the latest live win.
        rank: Option<Rank>,
        /// Idempotency key. Under rules 2, a retry never gives up anything else.
        key: Cow<'a, str>,
        /// Who cancels, if that is known.
        by: Option<Canceller>,
        /// The order that is refunded, or empty for none. A coupon that another order has paid for then
        /// stays. `None` cancels a coupon whichever order has paid for it.
        order: Option<Cow<'a, str>>,
        /// Whether its event says if a refund is due. A transferred coupon then counts as paid too. The
        /// record says so with its rules version.
        names_refund: bool,
    },
    /// Gives up a place on the waitlist, and never a win.
    Leave {
        /// Owner of the place.
        user: Cow<'a, str>,
        /// Idempotency key. A retry never gives up a later place.
        key: Cow<'a, str>,
    },
    /// Says whether the shop can use coupons in its own table. If so, no coupon gives its unit back before a
    /// `release`. It concerns the partition, and ignores the record key.
    Checkout {
        /// Whether it can.
        is_in_shop: bool,
    },
    /// Reports that the shop's table has withdrawn an unused coupon, which completes its cancellation or
    /// return.
    Release {
        /// Rank of the win.
        rank: Rank,
    },
    /// Reports that the shop may have used a coupon, which ends its cancellation or return without effect.
    Keep {
        /// Rank of the win.
        rank: Rank,
    },
    /// Releases a reservation that was not confirmed in time.
    Expire {
        /// Rank of the win.
        rank: Rank,
    },
    /// Marks a coupon as used.
    Redeem {
        /// Rank of the win.
        rank: Rank,
        /// Who redeems the coupon, such as a till, a shop or a person. 1 to 128 bytes.
        by: Cow<'a, str>,
        /// Idempotency key. The same key again is a retry.
        key: Cow<'a, str>,
        /// Name of the API key. It tells the requests of two tills apart. Commands up to format 4 have none.
        sender: Option<Cow<'a, str>>,
    },
    /// Undoes a redemption.
    Unredeem {
        /// Rank of the win.
        rank: Rank,
        /// Idempotency key. Under rules 2, a retry does not undo a later redemption.
        key: Cow<'a, str>,
    },
    /// Marks a coupon as used by an order. The same order again is a retry, and may redeem it again after an
    /// undo.
    RedeemFor {
        /// Rank of the win.
        rank: Rank,
        /// Who redeems the coupon. 1 to 128 bytes.
        by: Cow<'a, str>,
        /// The shop's name of the order. 1 to 64 bytes.
        order: Cow<'a, str>,
        /// As in `redeem`.
        sender: Option<Cow<'a, str>>,
    },
    /// Undoes a redemption only if it is the one that is meant.
    UnredeemFor {
        /// Rank of the win.
        rank: Rank,
        /// Who has redeemed the coupon. Empty for anybody.
        by: Cow<'a, str>,
        /// Its order. Empty for any.
        order: Cow<'a, str>,
        /// Idempotency key, as in `unredeem`.
        key: Cow<'a, str>,
        /// As in `redeem`. With it, an undo that overtakes the redemption of its order blocks that
        /// redemption.
        sender: Option<Cow<'a, str>>,
        /// Whether an empty `order` means only a redemption without an order.
        is_order_exact: bool,
    },
    /// Increases the stock.
    Restock {
        /// Number of additional coupons, at least 1.
        units: u64,
        /// Idempotency key. The same key again is a retry. Without a key, every restock counts.
        key: Cow<'a, str>,
        /// Also raises the counter of each limit whose keys all have a value here.
        per: Keys,
    },
    /// Reports the number of imported codes. Wins without a code get theirs now. The codes themselves are in
    /// `dibs.codes` and are written before this command.
    Codes {
        /// Number of distinct codes in the list, at most [`STOCK`](crate::limits::STOCK).
        imported: u64,
    },
    /// Makes an older campaign follow rules 12 from this record on:
    ///
    /// - A win that has had an imported code keeps its unit when it is cancelled or expires.
    /// - A row keeps its own quantity through every `change`, and does not open with 0.
    /// - A draw that a pause or an outage has kept everybody from gets its time for entries again.
    ///
    /// A `change` or a `set_quantity` that states those rules does the same.
    Upgrade,
    /// Removes imported codes that no win has. Codes are numbered by their place in the list, from 1. Also
    /// works before the campaign is created.
    RemoveCodes {
        /// First number.
        from: u32,
        /// Last number, included. At most [`STOCK`](crate::limits::STOCK).
        to: u32,
    },
    /// Changes the definition of the campaign. After the opening, the conditions under which people have
    /// pressed stay.
    Change {
        /// New values.
        change: SpecChange,
        /// Idempotency key. A retry does not undo a later change.
        key: Cow<'a, str>,
    },
    /// Pauses the campaign. Claims are refused until `resume`.
    Pause {
        /// Idempotency key. Under rules 2, a retry does not pause the campaign again after a `resume`.
        key: Cow<'a, str>,
    },
    /// Ends a pause.
    Resume {
        /// When the campaign reopens, if not at once. Until then it is not open, even if it was not paused.
        at: Option<Timestamp>,
        /// Idempotency key. Under rules 2, a retry does not end a later pause.
        key: Cow<'a, str>,
    },
    /// Corrects a campaign that runs.
    Brake {
        /// What it does.
        brake: Brake,
        /// Idempotency key. A retry changes nothing.
        key: Cow<'a, str>,
    },
    /// Cancels the next coupons of a recall. Dibs sends it.
    Sweep {
        /// As in `cancel`.
        names_refunds: bool,
    },
    /// Admits the queued wins that the pace allows. Dibs sends it.
    Dequeue {
        /// Whether `valid_days` counts from the admission from now on, also for the wins that are queued
        /// already. The record says so with its rules version.
        counts_from_admission: bool,
    },
    /// Records that the opening time has come, that a round has begun or ended, or that unused coupons
    /// return. Dibs sends it, so that others learn of it. Claims do not need it.
    Open,
    /// Records that the closing time has come. Dibs sends it, so that others learn of the end. Claims do not
    /// need it.
    End,
    /// Reminds of coupons that expire soon. Dibs sends it.
    Remind,
    /// Draws the order of those who pressed in time for the draw.
    Draw {
        /// A string that nobody could know or choose before, such as a value of a public beacon. 16 to 128
        /// bytes.
        seed: Cow<'a, str>,
        /// The beacon's signature in hexadecimal digits, whose SHA-256 is the seed. Empty if there is none.
        /// It never changes a verdict, and readers must verify it.
        signature: Cow<'a, str>,
    },
    /// Closes the campaign permanently.
    Close {
        /// Idempotency key. Has no effect on the result, because a second `close` changes nothing.
        key: Cow<'a, str>,
    },
    /// Deletes a draft that has no wins. Its id is free again.
    DeleteDraft,
    /// Gives open reservations the time of an outage back. It concerns the partition, and ignores the record
    /// key.
    Outage {
        /// Last time at which the sender is known to have served requests.
        since: Timestamp,
    },
    /// Records that the log was restored from a copy, and may lack its end. It concerns the partition, and
    /// ignores the record key.
    Restore {
        /// Time up to which the copy was complete.
        since: Timestamp,
        /// Whether a new campaign waits until `counted`, if the lost end can have had it. The record says so
        /// with its rules version.
        awaits_count: bool,
    },
    /// Records that an operator has counted what the restores have lost, so that new campaigns no longer
    /// wait. It concerns the partition, and ignores the record key.
    Counted,
    /// Keeps new wins from the ranks and codes that the lost end of the log can have used.
    SetAside(LostRanks),
    /// Takes back a win of the lost end of the log.
    Recover(Box<LostWin>),
    /// Ends the wait after a restore.
    Settle {
        /// Units that stay unsold, for wins that nobody has proved yet.
        units: u64,
        /// Whether they also stay unsold in each shared counter that the lost end can have used. The record
        /// says so with its rules version.
        covers_limits: bool,
    },
}

/// The rules version that adds `leave`, `upgrade`, `set_quantity`, cancellations for abuse, and validity that
/// counts from the opening. Only a record that states it has one of these meanings.
const RULES_12: u32 = 12;
const RULES_13: u32 = 13;
/// The rules version that adds due refunds, and payments whose names are longer than those of other orders.
const RULES_14: u32 = 14;

impl<'a> Command<'a> {
    /// The rules version that its record states. An older program stops at a version that it does not know.
    pub fn stated_rules(&self) -> Option<u32> {
        match self {
            Command::Create(spec) => Some(spec.rules),
            Command::Brake { brake, .. } => brake.stated_rules(),
            Command::Cancel { names_refund: true, .. } | Command::Sweep { names_refunds: true } => {
                Some(RULES_14)
            }
            Command::Grant { grant, .. } if grant.names_refund => Some(RULES_14),
            Command::Confirm { order, .. } if order.len() > ORDER_BYTES => Some(RULES_14),
            Command::Cancel { order: Some(_), .. } | Command::UnredeemFor { is_order_exact: true, .. } => {
                Some(RULES_13)
            }
            Command::Leave { .. }
            | Command::Upgrade
            | Command::Cancel { by: Some(Canceller::StaffForAbuse), .. } => Some(RULES_12),
            Command::Change { change, .. } if !change.written().is_empty() => Some(RULES_13),
            Command::Change { change, .. } => change.upgrades().then_some(RULES_12),
            Command::Dequeue { counts_from_admission } => counts_from_admission.then_some(RULES_13),
            Command::Restore { awaits_count: true, .. }
            | Command::Counted
            | Command::Settle { covers_limits: true, .. } => Some(RULES_13),
            Command::Grant { grant, .. } if grant.adds_on_top => Some(RULES_13),
            Command::Recover(win) if win.coupon_expiry.is_some() => Some(RULES_13),
            Command::Grant { grant, .. } => grant.counts_from_opening.then_some(RULES_12),
            Command::Recover(win) => win.counts_from_opening.then_some(RULES_12),
            _ => None,
        }
    }

    /// A claim for one unit, without a choice.
    pub fn claim(user: impl Into<Cow<'a, str>>, key: impl Into<Cow<'a, str>>) -> Command<'a> {
        Command::Claim { user: user.into(), key: key.into(), params: None }
    }

    /// A confirmation without an order.
    pub fn confirm(
        user: impl Into<Cow<'a, str>>,
        rank: Option<Rank>,
        key: impl Into<Cow<'a, str>>,
    ) -> Command<'a> {
        Command::Confirm { user: user.into(), rank, key: key.into(), order: "".into() }
    }

    /// A cancellation that does not say who cancels.
    pub fn cancel(
        user: impl Into<Cow<'a, str>>,
        rank: Option<Rank>,
        key: impl Into<Cow<'a, str>>,
    ) -> Command<'a> {
        Command::Cancel {
            user: user.into(),
            rank,
            key: key.into(),
            by: None,
            order: None,
            names_refund: false,
        }
    }

    /// A redemption without an order and a sender.
    pub fn redeem(rank: Rank, by: impl Into<Cow<'a, str>>, key: impl Into<Cow<'a, str>>) -> Command<'a> {
        Command::Redeem { rank, by: by.into(), key: key.into(), sender: None }
    }

    /// A restock that raises only the stock.
    pub fn restock(units: u64, key: impl Into<Cow<'a, str>>) -> Command<'a> {
        Command::Restock { units, key: key.into(), per: Keys::new() }
    }
}

/// Who gives a win up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Canceller {
    /// Its owner, with their own login.
    Customer,
    /// The shop's backend.
    Backend,
    /// Staff, by the coupon's code.
    Staff,
    /// A saga that has failed.
    Saga,
    /// The end of an unused coupon.
    Expiry,
    /// The recall of the campaign.
    Recall,
    /// A grant that has replaced the coupon.
    Grant,
    /// Staff, for abuse. The coupon goes on counting for its owner. The record says so with its rules
    /// version.
    StaffForAbuse,
    /// The shop's backend, for abuse. Only a `cancel` that names its refund can say so.
    BackendForAbuse,
}

impl Canceller {
    /// All of them. Snapshots store the index.
    pub const ALL: [Canceller; 9] = [
        Canceller::Customer,
        Canceller::Backend,
        Canceller::Staff,
        Canceller::Saga,
        Canceller::Expiry,
        Canceller::Recall,
        Canceller::Grant,
        Canceller::StaffForAbuse,
        Canceller::BackendForAbuse,
    ];

    /// Whether the coupon goes on counting for its owner.
    pub fn is_for_abuse(self) -> bool {
        matches!(self, Canceller::StaffForAbuse | Canceller::BackendForAbuse)
    }

    /// Stable name, as the log and the events have it.
    pub fn name(self) -> &'static str {
        match self {
            Canceller::Customer => "customer",
            Canceller::Backend | Canceller::BackendForAbuse => "backend",
            Canceller::Staff | Canceller::StaffForAbuse => "staff",
            Canceller::Saga => "saga",
            Canceller::Expiry => "expiry",
            Canceller::Recall => "recall",
            Canceller::Grant => "grant",
        }
    }
}

/// Defines [`CommandKind`]. It does not compile until it names every command.
macro_rules! command_kinds {
    ($($kind:ident = $name:literal,)+) => {
        /// A command without its fields. The twin and the simulation make their commands from it, so they
        /// know all of them.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum CommandKind {
            $(#[doc = concat!("[`Command::", stringify!($kind), "`]")] $kind,)+
        }

        impl CommandKind {
            /// All kinds.
            pub const ALL: &[CommandKind] = &[$(CommandKind::$kind,)+];

            /// Its `type` in the log.
            pub fn name(self) -> &'static str {
                match self {
                    $(CommandKind::$kind => $name,)+
                }
            }
        }

        impl Command<'_> {
            /// The kind of the command.
            pub fn kind(&self) -> CommandKind {
                match self {
                    $(Command::$kind { .. } => CommandKind::$kind,)+
                }
            }
        }
    };
}

command_kinds! {
    Create = "create",
    Claim = "claim",
    Confirm = "confirm",
    Extend = "extend",
    Cancel = "cancel",
    Leave = "leave",
    Checkout = "checkout",
    Release = "release",
    Keep = "keep",
    Expire = "expire",
    Redeem = "redeem",
    Unredeem = "unredeem",
    RedeemFor = "redeem_for",
    UnredeemFor = "unredeem_for",
    Restock = "restock",
    Codes = "codes",
    Upgrade = "upgrade",
    RemoveCodes = "remove_codes",
    Change = "change",
    Pause = "pause",
    Resume = "resume",
    Open = "open",
    End = "end",
    Remind = "remind",
    Draw = "draw",
    Close = "close",
    Restore = "restore",
    SetAside = "set_aside",
    Recover = "recover",
    Settle = "settle",
    Brake = "brake",
    Sweep = "sweep",
    Dequeue = "dequeue",
    Grant = "grant",
    DeleteDraft = "delete_draft",
    Outage = "outage",
    Counted = "counted",
}
