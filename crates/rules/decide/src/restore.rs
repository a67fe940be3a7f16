//! The times at which a log was restored from a backup (docs/decisions/0029).

use dibs_model::{Offset, Timestamp};

use crate::encoding::encode_fields;

/// A `restore` record. The original log may have had more records from this offset on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Restore {
    /// Offset of the record.
    pub offset: Offset,
    /// Time of the record.
    pub at: Timestamp,
    /// Time up to which the backup was complete.
    pub since: Timestamp,
    /// The timeline that this restore begins. A *timeline* is the part of a log from one restore to the next.
    /// Its number distinguishes its records from the lost ones, which had the same offsets.
    ///
    /// It is 0 before the first restore. It derives from the time in seconds, so two restores of the same
    /// backup differ too.
    pub timeline: u32,
    /// Whether nobody has counted yet what was lost. A new campaign then waits, if the lost end can have had
    /// it.
    pub awaits_count: bool,
}

encode_fields!(Restore { offset, at, since, timeline, awaits_count });

impl Restore {
    pub(crate) fn after(
        timeline: u32,
        offset: Offset,
        at: Timestamp,
        since: Timestamp,
        awaits_count: bool,
    ) -> Restore {
        let by_time = u32::try_from(at.0 / 1_000).unwrap_or(u32::MAX);
        Restore { offset, at, since, timeline: by_time.max(timeline.saturating_add(1)), awaits_count }
    }
}
