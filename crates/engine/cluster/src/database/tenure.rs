//! What a node concludes from the leases: whether it may append, and whether it runs alone
//! (docs/decisions/0079).
//!
//! A lone node answers from memory for [`ALONE_TIME`] after it has seen no other lease. So a node that joins
//! beside it waits that long, and a node whose lease may have expired appends nothing. All instants are those
//! of the monotonic clock, so a paused process finds them expired.

use std::time::Duration;

use dibs_model::Offset;
use tokio::time::Instant;

use super::{block::PartitionIndex, storage::LEASE_MS};

/// How long a node trusts a read of the leases that shows no other. A renewal and an idle poll follow sooner.
const ALONE_TIME: Duration = Duration::from_secs(2);
/// How long a node trusts its own lease. The rest of [`LEASE_MS`] allows for the database's clock.
const FRESH_TIME: Duration = Duration::from_millis(LEASE_MS as u64 - 500);
// A node whose lease has expired must have stopped answering alone, because nobody waits for it.
const _: () = assert!(ALONE_TIME.as_millis() < FRESH_TIME.as_millis());

/// A renewal of this node's lease, with the read of all leases that follows it.
#[derive(Clone, Copy)]
pub(super) struct Renewal {
    pub(super) began: Instant,
    pub(super) ended: Instant,
    /// Whether a lease of another node had not expired.
    pub(super) has_others: bool,
}

#[derive(Default)]
pub(super) struct Tenure {
    latest: Option<Renewal>,
    /// When a node that has not seen this lease can no longer be answering alone.
    waits_until: Option<Instant>,
    alone: Option<Solitude>,
}

/// The result of a read that has reached the end of the open log, after a renewal without other nodes.
struct Solitude {
    until: Instant,
    /// By [`PartitionIndex`].
    ends: Vec<Offset>,
}

impl Tenure {
    pub(super) fn record_renewal(&mut self, renewal: Renewal) {
        // Of two nodes that join at once, at least one sees the other, because each reads after its commit.
        let may_have_been_missed = !self.is_fresh_at(renewal.ended);
        if may_have_been_missed && renewal.has_others {
            self.waits_until = Some(renewal.ended + ALONE_TIME);
        }

        if renewal.has_others {
            self.alone = None;
        }
        self.latest = Some(renewal);
    }

    /// Records a read that `began` then, and has reached these ends of the open log.
    pub(super) fn record_end(&mut self, began: Instant, ends: &[Offset]) {
        if let Some(renewal) = self.latest
            && !renewal.has_others
            && renewal.ended <= began
        {
            self.alone = Some(Solitude { until: renewal.began + ALONE_TIME, ends: ends.to_vec() });
        }
    }

    /// Stops answering alone until the next read reaches the end of the open log.
    pub(super) fn forget_end(&mut self) {
        self.alone = None;
    }

    /// Whether each other node knows this one, and therefore asks the database before it answers.
    pub(super) fn may_append(&self) -> bool {
        self.is_fresh_at(Instant::now()) && !self.is_waiting()
    }

    /// Whether the node has joined beside others a moment ago.
    pub(super) fn is_waiting(&self) -> bool {
        !self.remaining_wait().is_zero()
    }

    pub(super) fn remaining_wait(&self) -> Duration {
        self.waits_until.map_or(Duration::ZERO, |end| end.saturating_duration_since(Instant::now()))
    }

    /// An offset below which a partition has every record that another node has acknowledged. `None` unless
    /// this node runs alone.
    pub(super) fn end_if_alone(&self, index: PartitionIndex) -> Option<Offset> {
        self.solitude().map(|alone| alone.ends[index])
    }

    pub(super) fn is_alone(&self) -> bool {
        self.solitude().is_some()
    }

    fn solitude(&self) -> Option<&Solitude> {
        self.alone.as_ref().filter(|alone| Instant::now() < alone.until)
    }

    fn is_fresh_at(&self, time: Instant) -> bool {
        self.latest.is_some_and(|renewal| time < renewal.began + FRESH_TIME)
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    const MS: Duration = Duration::from_millis(1);

    async fn renew(tenure: &mut Tenure, takes: Duration, has_others: bool) {
        let began = Instant::now();
        advance(takes).await;
        tenure.record_renewal(Renewal { began, ended: Instant::now(), has_others });
    }

    #[tokio::test(start_paused = true)]
    async fn a_node_is_alone_from_a_read_that_follows_the_leases_until_their_time_is_up() {
        let mut tenure = Tenure::default();
        let earlier_read = Instant::now();
        renew(&mut tenure, MS, false).await;
        tenure.record_end(earlier_read, &[5]);
        assert_eq!(tenure.end_if_alone(0), None);

        tenure.record_end(Instant::now(), &[7]);
        advance(ALONE_TIME - 2 * MS).await;
        assert_eq!(tenure.end_if_alone(0), Some(7));

        advance(MS).await;
        tenure.record_end(Instant::now(), &[7]);
        assert_eq!(tenure.end_if_alone(0), None);
    }

    #[tokio::test(start_paused = true)]
    async fn a_new_or_a_late_lease_waits_only_beside_other_nodes() {
        for has_others in [false, true] {
            let mut tenure = Tenure::default();
            assert!(!tenure.may_append());
            for _ in 0..2 {
                renew(&mut tenure, MS, has_others).await;
                assert_eq!(tenure.may_append(), !has_others);

                advance(ALONE_TIME).await;
                renew(&mut tenure, MS, has_others).await;
                assert!(tenure.may_append());

                advance(FRESH_TIME - MS).await;
                assert!(!tenure.may_append());
            }
        }
    }
}
