//! What an erasure has found and changed.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// Result of an erasure.
#[derive(Serialize, Deserialize)]
pub struct Erased {
    /// Numbers of records by topic.
    pub report: Report,
    /// A sentence for people.
    pub result: String,
}

/// The topics that have named a selected user.
pub type Report = BTreeMap<String, RecordCounts>;

/// Numbers of records.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
pub struct RecordCounts {
    /// Records that no longer have the id.
    pub erased: u64,
    /// Records that still have the id, or cannot be read.
    pub left: u64,
}

impl RecordCounts {
    pub(crate) fn add_to(self, report: &mut Report, topic: &str) {
        if self.erased + self.left > 0 {
            let records = report.entry(topic.to_owned()).or_default();
            records.erased += self.erased;
            records.left += self.left;
        }
    }
}
