//! Changes of coupons and campaigns, and the batches in which they are written.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use crate::tail::{TailChange, Track};
use dibs_model::{Offset, Partition, Rank, Timestamp};

use crate::{
    audit::WINDOW_OFFSETS,
    error::{LedgerError, Poison, Position},
    outbox::{EventKind, OutboxRow, Renumbering},
    rewind::Rewind,
    rows::{Campaign, ChangeDetails, Coupon, CouponStatus, Identity},
    waiting::Waiting,
};

/// The right to write a partition. It ends when another writer acquires the partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lease {
    /// Partition of the lease.
    pub partition: Partition,
    /// Epoch of the lease, one higher than the previous one. Every batch must contain it.
    pub epoch: u64,
    /// First offset that the ledger has not processed: the `from` of the next batch.
    pub next_offset: Offset,
}

/// The changes of one transaction, caused by the records from `from` up to but not including `to`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LedgerBatch {
    /// Partition of the batch.
    pub partition: Partition,
    /// Epoch of the lease.
    pub epoch: u64,
    /// Next offset of the ledger before this batch.
    pub from: Offset,
    /// Next offset of the ledger after this batch. At least `from`, unless the batch rewinds.
    pub to: Offset,
    /// Changes in the order of the log, each with the offset of its record. One record causes at most one
    /// change of each kind per coupon. Keep a batch to a few thousand changes, because up to two copies are
    /// in memory.
    pub changes: Vec<(Offset, Change)>,
    /// Whether coupon events are written to the outbox table. If not, the issuer publishes them after the
    /// commit.
    pub fills_outbox: bool,
    /// Trace contexts of the claims, which their coupon events carry on.
    pub traces: Traces,
    /// New event ids after a restore, because the lost records may have used the usual ones.
    pub renumberings: Renumberings,
    /// Replaces the identity of the partition.
    pub identity: Option<Identity>,
    /// Rows to delete first. The changes then write some of them again, whatever their offsets are. The
    /// shop's table stays as it is.
    pub rewind: Option<Rewind>,
    /// Offsets of the claims whose winners have an earlier coupon of the same campaign.
    pub repeats: BTreeMap<Offset, Repeat>,
    /// Offsets of the claims whose coupons a record after this batch cancels. They get no new row in the
    /// shop's table.
    pub cancelled_later: BTreeSet<Offset>,
    /// An earlier ledger may have written the records below this offset. For a later one, a row that the
    /// shop's table has for a new coupon is that of another win.
    pub known_end: Offset,
    /// An earlier ledger has filled the shop's table with the coupons below this offset. The shop may have
    /// deleted their rows since, so a missing one is not inserted.
    pub earlier_rows_end: Offset,
    /// Changes of the end of the log that the ledger keeps.
    pub tail: Vec<(Track, TailChange)>,
}

/// The ids of the events of records, by offset.
pub type Renumberings = BTreeMap<Offset, Renumbering>;

/// The `traceparent` and `tracestate` of sampled records, by offset. Each has its name.
pub type Traces = BTreeMap<Offset, Vec<(&'static str, String)>>;

/// A change of one campaign or coupon.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// Inserts or replaces the row of a campaign.
    Campaign(Campaign),
    /// Inserts a coupon with status `Issued`.
    Issued(Coupon),
    /// The coupon was redeemed.
    Redeemed {
        /// Campaign id.
        campaign: Arc<str>,
        /// Rank of the coupon.
        rank: Rank,
        /// Who redeemed the coupon.
        by: Box<str>,
        /// Time of the redemption, from the log.
        at: Timestamp,
        /// Its order.
        details: ChangeDetails,
    },
    /// The redemption was undone.
    Unredeemed {
        /// Campaign id.
        campaign: Arc<str>,
        /// Rank of the coupon.
        rank: Rank,
        /// The order of that redemption.
        order: Option<Box<str>>,
    },
    /// The coupon was cancelled. Its row stays.
    Cancelled {
        /// Campaign id.
        campaign: Arc<str>,
        /// Rank of the coupon.
        rank: Rank,
        /// When, and by whom.
        details: ChangeDetails,
    },
    /// The coupon was issued without a code, and its imported code has arrived.
    CodeAssigned {
        /// Campaign id.
        campaign: Arc<str>,
        /// Rank of the coupon.
        rank: Rank,
        /// The imported code.
        code: Box<str>,
    },
    /// Only an event, without a changed coupon: for example a reservation.
    Event(OutboxRow),
    /// Writes the present state of a coupon, whether it has a row or not. It can be repeated.
    Rewritten {
        /// The coupon as the log has it at the ledger's position.
        coupon: Box<Coupon>,
        /// Goes into the outbox if the coupon had no row.
        event: Option<OutboxRow>,
    },
    /// Inserts or replaces a row of `waiting_coupons`.
    Waits(Waiting),
    /// Deletes a row of `waiting_coupons`.
    WaitEnded {
        /// Campaign id.
        campaign: Arc<str>,
        /// See [`Waiting::rank`].
        rank: Rank,
    },
}

impl Change {
    /// Rank of the changed coupon. `None` if the change is not one of a coupon.
    pub fn rank(&self) -> Option<Rank> {
        self.coupon().map(|(_, rank)| rank)
    }

    /// Campaign and rank of the changed coupon. `None` if the change is not one of a coupon.
    pub fn coupon(&self) -> Option<(&Arc<str>, Rank)> {
        match self {
            Change::Issued(coupon) => Some((&coupon.campaign, coupon.rank)),
            _ => self.modified_coupon(),
        }
    }

    /// Type of the event that the change of a coupon row causes. `None` for other changes.
    pub fn event_kind(&self) -> Option<EventKind> {
        Some(match self {
            Change::Campaign(_) | Change::Event(_) => return None,
            Change::Rewritten { .. } | Change::Waits(_) | Change::WaitEnded { .. } => return None,
            Change::Issued(_) => EventKind::Issued,
            Change::Redeemed { .. } => EventKind::Redeemed,
            Change::Unredeemed { .. } => EventKind::Unredeemed,
            Change::Cancelled { .. } => EventKind::Cancelled,
            Change::CodeAssigned { .. } => EventKind::CodeAssigned,
        })
    }

    /// Campaign and rank of the existing coupon that this change modifies, if there is one.
    pub(crate) fn modified_coupon(&self) -> Option<(&Arc<str>, Rank)> {
        match self {
            Change::Campaign(_) | Change::Issued(_) | Change::Event(_) => None,
            Change::Waits(_) | Change::WaitEnded { .. } => None,
            Change::Rewritten { coupon, .. } => Some((&coupon.campaign, coupon.rank)),
            Change::Redeemed { campaign, rank, .. }
            | Change::Unredeemed { campaign, rank, .. }
            | Change::Cancelled { campaign, rank, .. }
            | Change::CodeAssigned { campaign, rank, .. } => Some((campaign, *rank)),
        }
    }
}

/// Largest `to` of a batch. The end of its window must still fit a signed 64-bit integer.
pub const MAX_OFFSET: Offset = i64::MAX as u64 - WINDOW_OFFSETS;

impl LedgerBatch {
    /// Checks that `from <= to <= MAX_OFFSET`.
    pub fn check_range(&self) -> Result<(), Poison> {
        if (self.from <= self.to || self.rewind.is_some()) && self.to <= MAX_OFFSET {
            Ok(())
        } else {
            Err(Poison::Malformed("the end of the batch is before its start or beyond the largest offset"))
        }
    }

    /// Checks that the ledger is at the epoch and offset of this batch, and that the range is valid.
    ///
    /// # Errors
    ///
    /// [`LedgerError::Fenced`] or [`LedgerError::Permanent`].
    pub(crate) fn check_position(&self, found: Position) -> Result<(), LedgerError> {
        let expected = Position { epoch: self.epoch, next_offset: self.from };
        // Epoch 0 means that the partition was never acquired.
        if found != expected || found.epoch == 0 {
            return Err(LedgerError::Fenced { partition: self.partition, expected, found });
        }
        self.check_range().map_err(|reason| LedgerError::Permanent { offset: self.from, reason })
    }

    /// An event of the record at this offset, as the outbox gets it.
    pub(crate) fn stored(&self, offset: Offset, event: OutboxRow) -> OutboxRow {
        let renumbering = self.renumberings.get(&offset).copied().unwrap_or_default();
        renumbering.apply(event).with_trace(self.traces.get(&offset).map(Vec::as_slice))
    }

    /// Checks the change at `index` without looking at the database: its offset, partition and initial
    /// status.
    pub fn check(&self, index: usize) -> Result<(), Poison> {
        let (offset, change) = &self.changes[index];
        let causes_event = change.event_kind().is_some();
        if self.from == self.to && !causes_event {
            // A batch that does not move the position makes up for an earlier one, so its offsets are older.
            // It has events that could not be published, or rows that have waited.
            return Ok(());
        }

        let previous_offset = if index == 0 { self.from } else { self.changes[index - 1].0 };
        if self.rewind.is_none() && !(previous_offset..self.to).contains(offset) {
            return Err(Poison::Malformed("its offset is out of order or outside the batch"));
        }

        match change {
            Change::Issued(coupon) if coupon.partition != self.partition => {
                Err(Poison::Malformed("the coupon's claim is in another partition"))
            }
            Change::Issued(coupon) if coupon.offset > *offset => {
                Err(Poison::Malformed("the coupon is issued before it is claimed"))
            }
            Change::Issued(Coupon {
                status: CouponStatus::Issued,
                redeemed_by: None,
                redeemed_at: None,
                ..
            }) => Ok(()),
            Change::Issued(_) => Err(Poison::Malformed("a new coupon is not in status issued")),
            Change::Campaign(campaign) if campaign.partition != self.partition => {
                Err(Poison::Malformed("the campaign is in another partition"))
            }
            _ => Ok(()),
        }
    }
}

impl Coupon {
    /// Applies a change to this row. All databases use this method, so they agree on the allowed changes.
    ///
    /// # Errors
    ///
    /// [`Poison::Status`] or [`Poison::HasCode`] if the change is not allowed now. The row then stays the
    /// same.
    pub fn apply(&mut self, change: &Change) -> Result<(), Poison> {
        match (change, self.status) {
            (Change::Redeemed { by, at, details, .. }, CouponStatus::Issued) => {
                self.details = details.clone();
                self.status = CouponStatus::Redeemed;
                self.redeemed_by = Some(by.clone());
                self.redeemed_at = Some(*at);
            }
            (Change::Unredeemed { order, .. }, CouponStatus::Redeemed) => {
                self.status = CouponStatus::Issued;
                self.redeemed_by = None;
                self.redeemed_at = None;
                self.details = ChangeDetails { undone_order: order.clone(), ..ChangeDetails::default() };
            }
            (Change::Cancelled { details, .. }, CouponStatus::Issued) => {
                self.status = CouponStatus::Cancelled;
                self.details = details.clone();
            }
            (Change::CodeAssigned { .. }, _) if self.code.is_some() => return Err(Poison::HasCode),
            (Change::CodeAssigned { code, .. }, _) => self.code = Some(code.clone()),
            (Change::Rewritten { coupon, .. }, _) if coupon.offset != self.offset => {
                return Err(Poison::Duplicate("another claim has its rank".into()));
            }
            // A rewrite keeps the stored user. Only an erasure renames winners, and it corrects the checksums
            // itself.
            (Change::Rewritten { coupon, .. }, _) => {
                *self = Coupon { user: self.user.clone(), ..(**coupon).clone() }
            }
            (
                Change::Campaign(_)
                | Change::Issued(_)
                | Change::Event(_)
                | Change::Waits(_)
                | Change::WaitEnded { .. },
                _,
            ) => {
                return Err(Poison::Malformed("the change does not apply to an existing coupon"));
            }
            _ => return Err(Poison::Status(self.status)),
        }
        Ok(())
    }
}

/// What a coupon has in common with an earlier one of its user and campaign.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Repeat {
    /// One of them has its round.
    pub round: bool,
    /// One of them has its choice.
    pub choice: bool,
    /// One of them has both.
    pub both: bool,
    /// All of them are cancelled, so they may have no row in the shop's table.
    pub are_all_cancelled: bool,
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use crate::rows::Counts;

    fn issued() -> Coupon {
        Coupon {
            campaign: "summer".into(),
            rank: 17,
            user: "u".into(),
            code: None,
            status: CouponStatus::Issued,
            partition: 0,
            offset: 3,
            timestamp: Timestamp(5),
            redeemed_by: None,
            redeemed_at: None,
            valid_until: None,
            terms: None,
            data: None,
            details: ChangeDetails::default(),
        }
    }

    #[test]
    fn rank_returns_the_rank_of_the_changed_coupon() {
        let (campaign, by) = (Arc::from("summer"), "till".into());
        assert_eq!(Change::Issued(issued()).rank(), Some(17));
        assert_eq!(
            Change::Redeemed { campaign, rank: 18, by, at: Timestamp(6), details: ChangeDetails::default() }
                .rank(),
            Some(18)
        );
    }

    #[test]
    fn an_issued_coupon_cannot_be_issued_again() {
        let mut coupon = issued();
        let refused = coupon.apply(&Change::Issued(issued()));
        assert_matches!(refused, Err(Poison::Malformed(_)));
        assert_eq!(coupon, issued());
    }

    #[test]
    fn window_of_the_largest_offset_fits_a_signed_integer() {
        assert!(i64::try_from(crate::window_start(MAX_OFFSET) + WINDOW_OFFSETS).is_ok());
        assert!(MAX_OFFSET > i64::MAX as u64 / 2);
    }

    #[test]
    fn counts_add_up_every_status() {
        assert_eq!(Counts { issued: 5, redeemed: 3, cancelled: 2 }.rows(), 10);
    }
}
