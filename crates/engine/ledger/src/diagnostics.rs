//! The debug lines that all databases share. They tell an operator why a row waits.
//!
//! No line may have a user id or a code. A database quotes values in its messages, so the lines have only the
//! kind of an error. Ordinary transactions log nothing.

use std::collections::BTreeMap;

use dibs_sql::TransientCause;

use crate::{
    change::{Lease, LedgerBatch},
    error::{LedgerError, Poison},
    rows::Coupon,
};

/// Names a temporary failure without repeating the database's message.
pub(crate) fn transient_kind(cause: TransientCause, detail: &str) -> &'static str {
    let detail = detail.to_ascii_lowercase();
    match cause {
        TransientCause::Busy if detail.contains("deadlock") => "deadlock",
        TransientCause::Busy if detail.contains("lock") => "lock timeout",
        TransientCause::Busy => "busy",
        TransientCause::ConnectionLimit => "connection limit",
        TransientCause::DiskFull => "disk full",
        TransientCause::Io => "not available",
        TransientCause::Denied => "access denied",
        TransientCause::TooLarge => "too large",
    }
}

fn poison_kind(poison: &Poison) -> &'static str {
    match poison {
        Poison::Duplicate(_) => "the coupon exists already",
        Poison::NoSuchCoupon => "the coupon does not exist",
        Poison::Status(_) => "the coupon has another status",
        Poison::HasCode => "the coupon has a code already",
        Poison::Malformed(problem) => problem,
        Poison::KeyTaken(_) | Poison::Refused(_) => "a table rejects its row",
    }
}

pub(crate) fn log_acquired(lease: &Lease) {
    let Lease { partition, epoch, next_offset } = *lease;
    tracing::debug!(partition, epoch, next_offset, "acquired a partition of the ledger");
}

/// Logs that a batch is written again in parts, to find the change that the database rejects.
pub(crate) fn log_split(batch: &LedgerBatch) {
    tracing::debug!(
        partition = batch.partition,
        from = batch.from,
        changes = batch.changes.len(),
        "the database rejects a batch. Splitting it to find the row"
    );
}

pub(crate) fn log_failed_commit(batch: &LedgerBatch, error: &LedgerError) {
    let LedgerBatch { partition, from, .. } = *batch;
    match error {
        LedgerError::Transient { cause, detail } => {
            let reason = transient_kind(*cause, detail);
            tracing::debug!(
                partition,
                from,
                reason,
                "a transaction has failed, and its batch must be retried"
            );
        }
        LedgerError::Permanent { offset, reason } => {
            let reason = poison_kind(reason);
            tracing::debug!(partition, offset, reason, "found the record whose row is rejected");
        }
        LedgerError::Fenced { expected, found, .. } => {
            tracing::debug!(partition, %expected, %found, "a batch does not continue the ledger");
        }
        LedgerError::Broken(_) | LedgerError::Closed => {}
    }
}

/// Logs that the withdrawal of these coupons is tried again later.
pub(crate) fn log_postponed(coupons: &[Coupon], reason: &'static str) {
    log_not_withdrawn("a withdrawal is postponed", coupons.iter().map(|coupon| (coupon, reason)));
}

/// Logs the coupons that stay valid, each with its reason.
pub(crate) fn log_kept(coupons: Vec<(&Coupon, &'static str)>) {
    log_not_withdrawn("a coupon is kept instead of withdrawn", coupons);
}

/// A recall withdraws thousands, so all coupons with the same reason share a line, which names the first.
fn log_not_withdrawn<'c>(message: &str, coupons: impl IntoIterator<Item = (&'c Coupon, &'static str)>) {
    let mut by_reason: BTreeMap<&str, (&Coupon, usize)> = BTreeMap::new();
    for (coupon, reason) in coupons {
        let (_, count) = by_reason.entry(reason).or_insert((coupon, 0));
        *count += 1;
    }

    for (reason, (first, coupons)) in by_reason {
        tracing::debug!(campaign = %first.campaign, rank = first.rank, coupons, reason, "{message}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deadlocks_and_lock_timeouts_are_told_apart() {
        let kind = |detail| transient_kind(TransientCause::Busy, detail);
        assert_eq!(kind("deadlock detected"), "deadlock");
        assert_eq!(kind("Deadlock found when trying to get lock"), "deadlock");
        assert_eq!(kind("canceling statement due to lock timeout"), "lock timeout");
        assert_eq!(kind("Lock wait timeout exceeded"), "lock timeout");
        assert_eq!(kind("database is locked"), "lock timeout");
    }
}
