//! The times at which a log was restored from a copy (docs/decisions/0029).

use dibs_model::{Offset, Timestamp};

use crate::encoding::encode_fields;

/// A `restore` record. The log that was copied may have had more records from this offset on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Restore {
    /// Offset of the record.
    pub offset: Offset,
    /// Time of the record.
    pub at: Timestamp,
    /// Time up to which the copy was complete.
    pub since: Timestamp,
    /// Tells the records from here on from those that were lost. It is 0 before the first restore. It grows with each second, so
    /// that two restores of one copy differ too.
    pub era: u32,
}

encode_fields!(Restore { offset, at, since, era });

impl Restore {
    pub(crate) fn after(era: u32, offset: Offset, at: Timestamp, since: Timestamp) -> Restore {
        let by_time = u32::try_from(at.0 / 1_000).unwrap_or(u32::MAX);
        Restore { offset, at, since, era: by_time.max(era.saturating_add(1)) }
    }
}
