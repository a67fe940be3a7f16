//! Leader epochs of fetched records. They reveal whether the log was truncated since (KIP-320).

/// Leader epochs of the records fetched from a partition, each with the offset of its first record.
#[derive(Default)]
pub(super) struct EpochHistory(Vec<(i32, i64)>);

impl EpochHistory {
    /// Adds a batch. Batches have to be added in offset order.
    pub(super) fn add(&mut self, epoch: i32, first_offset: i64) {
        if self.last().is_none_or(|last| last < epoch) && epoch >= 0 {
            self.0.push((epoch, first_offset));
        }
    }

    /// Epoch of the last fetched record.
    pub(super) fn last(&self) -> Option<i32> {
        self.0.last().map(|(epoch, _)| *epoch)
    }

    /// Returns the first offset at which the fetched records differ from the log. In the log, the records up
    /// to `epoch` end at `end_offset`, and the fetched ones are newer.
    pub(super) fn diverges_at(&self, epoch: i32, end_offset: i64) -> i64 {
        let newer = self.0.iter().find(|(fetched, _)| *fetched > epoch);
        newer.map_or(end_offset, |(_, first_offset)| end_offset.min(*first_offset))
    }

    /// Removes the records from `offset` on.
    pub(super) fn truncate(&mut self, offset: i64) {
        self.0.retain(|(_, first_offset)| *first_offset < offset);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_log_diverges_where_the_newer_epoch_began() {
        let mut history = EpochHistory::default();
        for (epoch, offset) in [(2, 10), (2, 15), (5, 20), (7, 30)] {
            history.add(epoch, offset);
        }
        // The log has records of epoch 3 at offsets that were fetched with epoch 5.
        assert_eq!(history.diverges_at(3, 25), 20);
        // The log has lost the last records of epoch 5.
        assert_eq!(history.diverges_at(5, 24), 24);
        history.truncate(24);
        assert_eq!(history.last(), Some(5));
    }
}
