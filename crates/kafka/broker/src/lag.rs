//! The metrics of how far each consumer group is behind.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    fmt::Write,
    sync::Weak,
};

use dibs_log::{Marker, batch::Batch};

use crate::{shared::Shared, topics::Partition};

/// Maximum number of series of a metric. Those with the largest lag come first.
const SERIES: usize = 1_000;

/// Reads the lags of a broker's groups. It does not keep the broker alive.
#[derive(Clone, Debug, Default)]
pub struct LagMetrics(pub(crate) Weak<Shared>);

/// The progress of a group in one topic, summed over all its partitions.
struct Progress {
    labels: String,
    committed: u64,
    lag: u64,
}

impl LagMetrics {
    /// Returns the metrics as Prometheus text.
    pub fn render(&self) -> String {
        let mut all = self.0.upgrade().map(|shared| read_progress(&shared)).unwrap_or_default();
        all.sort_by_key(|progress| Reverse(progress.lag));
        all.truncate(SERIES);

        let mut text = String::new();
        let mut gauge = |name: &str, help: &str, value: fn(&Progress) -> u64| {
            let _ = writeln!(text, "# HELP {name} {help}\n# TYPE {name} gauge");
            for progress in &all {
                let _ = writeln!(text, "{name}{{{}}} {}", progress.labels, value(progress));
            }
        };
        gauge("dibs_consumer_lag_records", "Records after a group's committed offsets.", |group| group.lag);
        gauge("dibs_consumer_committed_offset", "Sum of a group's committed offsets.", |group| {
            group.committed
        });
        text
    }
}

fn read_progress(shared: &Shared) -> Vec<Progress> {
    // Copies, so that no group waits while the partitions are read.
    let mut commits = Vec::new();
    let mut groups = BTreeSet::new();
    shared.groups.peek(|id, group| {
        groups.insert(id.to_owned());
        for (topic, partitions) in group.offsets.iter() {
            let offsets =
                BTreeMap::from_iter(partitions.iter().map(|(number, commit)| (*number, commit.offset)));
            commits.push((id.to_owned(), topic.to_owned(), offsets));
        }
    });
    shared.group_starts().retain(&groups);

    let mut all = Vec::new();
    for (group, name, offsets) in commits {
        let Some(topic) = shared.topics.get(&name) else { continue };
        let label = group.replace('\\', r"\\").replace('"', "\\\"").replace('\n', r"\n");
        let mut progress =
            Progress { labels: format!(r#"group="{label}",topic="{name}""#), committed: 0, lag: 0 };

        for (number, partition) in (0..).zip(&topic.partitions()) {
            let committed = offsets.get(&number).map(|offset| u64::try_from(*offset).unwrap_or(0));
            let next = committed.unwrap_or_else(|| shared.group_starts().get(&group, (topic.id(), number)));
            progress.committed = progress.committed.saturating_add(committed.unwrap_or(0));
            progress.lag += lag_of(partition, next);
        }
        all.push(progress);
    }
    all
}

fn lag_of(partition: &Partition, committed: u64) -> u64 {
    let (next, end) = (committed.max(partition.start()), partition.high_watermark());

    // The marker that ends a transaction has an offset, and many clients never commit it.
    let mut bytes = Vec::new();
    let is_marker = end.checked_sub(next) == Some(1)
        && partition.read(next, end, 0, &mut bytes).is_ok()
        && Batch::parse(&bytes).is_ok_and(|batch| Marker::of(&batch).is_some());
    if is_marker { 0 } else { end.saturating_sub(next) }
}
