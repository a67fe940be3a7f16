//! Rows of the tables `campaigns`, `coupons` and `log_identity`.

use std::sync::Arc;

use dibs_model::{Canceller, GrantReason, Keys, Offset, Partition, Rank, Terms, Timestamp};

use crate::audit::coupon_hash;

/// Row of a campaign.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Campaign {
    /// Campaign id.
    pub id: Arc<str>,
    /// Title for people.
    pub title: Box<str>,
    /// Number of coupons, including restocks.
    pub stock: u64,
    /// State according to the log. It does not depend on the clock.
    pub state: CampaignState,
    /// First time at which a claim can win.
    pub opens_at: Timestamp,
    /// First time at which a claim can no longer win. [`Timestamp::NEVER`] if the campaign has no end.
    pub closes_at: Timestamp,
    /// Partition of the campaign's claims.
    pub partition: Partition,
    /// Offset of the `create`.
    pub created_offset: Offset,
    /// First time at which no coupon can be redeemed any more. [`Timestamp::NEVER`] if there is none.
    pub valid_until: Timestamp,
    /// Days after the win in which a coupon can be redeemed. 0 if they do not matter.
    pub valid_days: u32,
    /// The shop's JSON object.
    pub data: Option<Arc<str>>,
}

/// State of a campaign according to the log. Whether it is open also depends on the current time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CampaignState {
    /// Neither paused nor closed.
    Active,
    /// Paused until `resume`, or a draft.
    Paused,
    /// Closed by an operator, or its closing time has come.
    Closed,
}

/// Row of a coupon.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Coupon {
    /// Campaign id.
    pub campaign: Arc<str>,
    /// Rank of the win.
    pub rank: Rank,
    /// User id of the winner.
    pub user: Box<str>,
    /// Coupon code. `None` until an imported code arrives.
    pub code: Option<Box<str>>,
    /// Current status.
    pub status: CouponStatus,
    /// Partition of the claim.
    pub partition: Partition,
    /// Offset of the claim. The coupon can be issued by a later record, such as a `confirm`, or a `cancel`
    /// that frees a unit for the waitlist.
    pub offset: Offset,
    /// Append time of the claim, from the log.
    pub timestamp: Timestamp,
    /// Who redeemed the coupon. Set only in status `Redeemed`.
    pub redeemed_by: Option<Box<str>>,
    /// Time of the redemption, from the log. Set only in status `Redeemed`.
    pub redeemed_at: Option<Timestamp>,
    /// First time at which the coupon can no longer be redeemed. `None` if it always can.
    pub valid_until: Option<Timestamp>,
    /// Round, choice and quantity, in a campaign that has them.
    pub terms: Option<Box<Terms>>,
    /// The `data` of the campaign. Only the row of the campaign stores it.
    pub data: Option<Arc<str>>,
    /// What only events and the shop's table carry. A row that is read from the ledger has none.
    pub details: ChangeDetails,
}

/// The circumstances of the latest change of a coupon.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ChangeDetails {
    /// The order that has redeemed it.
    pub order: Option<Box<str>>,
    /// The order that has confirmed the win. Only events carry it.
    pub confirming_order: Option<Box<str>>,
    /// The order whose redemption was undone. Only events carry it.
    pub undone_order: Option<Box<str>>,
    /// When it was cancelled.
    pub cancelled_at: Option<Timestamp>,
    /// Who has cancelled it.
    pub cancelled_by: Option<Canceller>,
    /// Whether the shop must refund `confirming_order`. Only events carry it.
    pub is_refund_due: bool,
    /// Whether another coupon has taken its place.
    pub is_replaced: bool,
    /// If staff have granted it: their reason, and the coupon that it replaces.
    pub grant: Option<(GrantReason, Option<Rank>)>,
}

/// The [`Terms`] of a coupon as columns: `round_no`, `round_rank` and `quantity`, and the JSON of `choice`
/// and `facts`.
#[derive(Default)]
pub(crate) struct TermColumns {
    pub(crate) numbers: [Option<u32>; 3],
    pub(crate) texts: [Option<String>; 2],
}

impl TermColumns {
    pub(crate) fn of(coupon: &Coupon) -> TermColumns {
        let json = |keys: &Keys| if keys.is_empty() { None } else { serde_json::to_string(keys).ok() };
        coupon.terms.as_deref().map_or_else(TermColumns::default, |terms| TermColumns {
            numbers: [terms.round, terms.round_rank, Some(terms.quantity)],
            texts: [&terms.choice, &terms.facts].map(json),
        })
    }

    /// A string that somebody has damaged gives no keys, so that the audit reports the row.
    pub(crate) fn into_terms(self) -> Option<Box<Terms>> {
        let [round, round_rank, quantity] = self.numbers;
        let [choice, facts] =
            self.texts.map(|text| text.and_then(|text| serde_json::from_str(&text).ok()).unwrap_or_default());
        Some(Box::new(Terms { round, round_rank, choice, quantity: quantity?, facts }))
    }
}

/// Status of a coupon.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum CouponStatus {
    /// The coupon is valid.
    Issued,
    /// The coupon was used.
    Redeemed,
    /// The coupon was given up and is no longer valid.
    Cancelled,
}

/// The log from which a partition was written. Two logs of one installation that differ have other times at
/// the same offset.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    /// The partition.
    pub partition: Partition,
    /// Fingerprint of the installation's secret.
    pub installation: Box<str>,
    /// Offset after the last written record.
    pub next_offset: Offset,
    /// Time of that record. 0 if there is none.
    pub record_at: Timestamp,
    /// Time of the latest `restore` record up to there. 0 if there is none.
    pub restored_at: Timestamp,
}

/// Number of coupons of a campaign, by status.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Coupons with status `Issued`.
    pub issued: u64,
    /// Coupons with status `Redeemed`.
    pub redeemed: u64,
    /// Coupons with status `Cancelled`.
    pub cancelled: u64,
}

impl Counts {
    /// Total number of coupons.
    pub fn rows(&self) -> u64 {
        self.issued + self.redeemed + self.cancelled
    }
}

impl Coupon {
    /// Returns the [`coupon_hash`] of this row.
    pub fn hash(&self) -> u64 {
        coupon_hash(&self.campaign, self.rank, &self.user, self.code.as_deref(), self.offset)
    }
}

impl CouponStatus {
    /// Stable name, as stored in the column `status`.
    pub fn name(self) -> &'static str {
        match self {
            CouponStatus::Issued => "issued",
            CouponStatus::Redeemed => "redeemed",
            CouponStatus::Cancelled => "cancelled",
        }
    }

    /// Finds a status by its name.
    pub fn from_name(name: &str) -> Option<Self> {
        [Self::Issued, Self::Redeemed, Self::Cancelled].into_iter().find(|status| status.name() == name)
    }
}

impl CampaignState {
    /// Stable name, as stored in the column `state`.
    pub fn name(self) -> &'static str {
        match self {
            CampaignState::Active => "active",
            CampaignState::Paused => "paused",
            CampaignState::Closed => "closed",
        }
    }

    /// Finds a state by its name.
    pub fn from_name(name: &str) -> Option<Self> {
        [Self::Active, Self::Paused, Self::Closed].into_iter().find(|state| state.name() == name)
    }
}
