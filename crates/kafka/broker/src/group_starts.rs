//! Where a group began to read a partition in which it has committed nothing.
//!
//! A consumer that has joined at the end has no lag, and one that is stuck at the first record has. Neither
//! has committed an offset, and a fetch names no group. But each asks for its group's offset, gets none, and
//! then asks for the start or the end of the partition, as `auto.offset.reset` says.

use std::collections::{BTreeMap, BTreeSet};

use uuid::Uuid;

use crate::topics::Topics;

/// Maximum number of entries in each map. Clients choose their keys.
const ENTRIES: usize = 100_000;

/// A topic's id, and a partition number.
pub(crate) type PartitionId = (Uuid, i32);
/// The host and the id of a client. Its two questions can come on different connections.
pub(crate) type ClientName = (String, String);

#[derive(Debug)]
pub(crate) struct GroupStarts {
    /// The group for which a client has found no committed offset.
    asked: BTreeMap<(ClientName, PartitionId), String>,
    starts: BTreeMap<(String, PartitionId), u64>,
    /// For groups that began before the broker started.
    first_ends: BTreeMap<PartitionId, u64>,
}

impl GroupStarts {
    pub(crate) fn new(topics: &Topics) -> GroupStarts {
        let mut first_ends = BTreeMap::new();
        for topic in topics.all() {
            for (number, partition) in (0..).zip(topic.partitions()) {
                first_ends.insert((topic.id(), number), partition.high_watermark());
            }
        }
        GroupStarts { asked: BTreeMap::new(), starts: BTreeMap::new(), first_ends }
    }

    pub(crate) fn record_missing_commit(&mut self, client: ClientName, partition: PartitionId, group: &str) {
        if self.asked.len() >= ENTRIES {
            self.asked.clear();
        }
        self.asked.insert((client, partition), group.to_owned());
    }

    /// The first start of a group stays, because a tool that monitors it asks the same two questions.
    pub(crate) fn record_listed_offset(&mut self, client: ClientName, partition: PartitionId, offset: u64) {
        let Some(group) = self.asked.remove(&(client, partition)) else { return };
        if self.starts.len() >= ENTRIES {
            self.starts.clear();
        }
        self.starts.entry((group, partition)).or_insert(offset);
    }

    /// If the broker has not seen a group begin, only the records since its own start count.
    pub(crate) fn get(&self, group: &str, partition: PartitionId) -> u64 {
        let start = self.starts.get(&(group.to_owned(), partition));
        start.or(self.first_ends.get(&partition)).copied().unwrap_or(0)
    }

    /// Forgets the groups that no longer exist.
    pub(crate) fn retain(&mut self, groups: &BTreeSet<String>) {
        self.starts.retain(|(group, _), _| groups.contains(group));
    }
}
