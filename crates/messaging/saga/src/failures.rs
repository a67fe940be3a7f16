//! The commands that fail, by topic. Probes find out when their service is back (docs/decisions/0082).
//!
//! A command without `retries` is repeated ever more rarely. Once a minute, one such command of each topic is
//! sent early, as a *probe*. Each retry that the service executes or rejects lets ten more leave.
//!
//! Example: 10,000 commands wait. The probe succeeds, then 10, 100 and 1,000 commands, and then the rest.
//!
//! First attempts never wait here, so a command that fails alone holds nobody up. All times are in ms.

use std::collections::{BTreeMap, BTreeSet};

use crate::{saga::Failing, stored::Task};

/// Time between two probes of a topic.
const PROBE_INTERVAL_MS: u64 = 60_000;
/// Number of waiting commands that leave after each successful retry.
pub(crate) const RETRIES_PER_SUCCESS: usize = 10;

/// The failures of one partition. Only `next_probe` is not computed from the sagas.
#[derive(Default)]
pub(crate) struct Failures {
    topics: BTreeMap<String, TopicFailures>,
    pub(crate) next_probe: u64,
    /// The number of each saga that has used up the retries of a step, by that time.
    gave_up: BTreeSet<(u64, u32)>,
}

#[derive(Default)]
pub(crate) struct TopicFailures {
    /// The commands that are worth a report: since when, the number of their saga, and their task.
    pub(crate) reported: BTreeSet<(u64, u32, Task)>,
    /// The commands between two attempts, in the order in which they leave.
    pub(crate) waiting: BTreeSet<WaitingCommand>,
}

/// Those with the fewest attempts come first. So the probes rotate, and a command that can never succeed
/// falls behind the others.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct WaitingCommand {
    attempts: u32,
    pub(crate) failed_at: u64,
    /// Number of its saga in the table.
    pub(crate) row: u32,
    pub(crate) task: Task,
}

impl Failing<'_> {
    fn as_reported(&self, row: u32) -> Option<(u64, u32, Task)> {
        Some((self.since?, row, self.task))
    }

    fn as_waiting(&self, row: u32) -> Option<WaitingCommand> {
        Some(WaitingCommand { attempts: self.attempts, failed_at: self.failed_at?, row, task: self.task })
    }
}

impl Failures {
    /// Replaces the failing commands of a saga.
    pub(crate) fn replace(&mut self, now: u64, row: u32, before: &[Failing<'_>], after: &[Failing<'_>]) {
        if !after.is_empty() && self.probe_due().is_none() {
            self.next_probe = now.saturating_add(PROBE_INTERVAL_MS);
        }

        for command in before {
            let Some(topic) = self.topics.get_mut(command.topic) else { continue };
            if let Some(reported) = command.as_reported(row) {
                topic.reported.remove(&reported);
            }
            if let Some(waiting) = command.as_waiting(row) {
                topic.waiting.remove(&waiting);
            }
        }
        for command in after {
            let topic = self.topics.entry(command.topic.to_owned()).or_default();
            topic.reported.extend(command.as_reported(row));
            topic.waiting.extend(command.as_waiting(row));
        }
    }

    /// Replaces the time at which a saga has used up its retries.
    pub(crate) fn replace_gave_up(&mut self, row: u32, before: Option<u64>, after: Option<u64>) {
        if let Some(at) = before {
            self.gave_up.remove(&(at, row));
        }
        self.gave_up.extend(after.map(|at| (at, row)));
    }

    /// Time and number of the sagas that have used up their retries, from a time on.
    pub(crate) fn gave_up_since(&self, since: u64) -> impl DoubleEndedIterator<Item = (u64, u32)> + Clone {
        self.gave_up.range((since, 0)..).copied()
    }

    pub(crate) fn by_topic(&self) -> impl Iterator<Item = (&str, &TopicFailures)> {
        self.topics.iter().map(|(topic, failures)| (topic.as_str(), failures))
    }

    /// When the next probes leave. `None` if no command waits.
    pub(crate) fn probe_due(&self) -> Option<u64> {
        self.topics.values().any(|topic| !topic.waiting.is_empty()).then_some(self.next_probe)
    }

    /// Returns the topics that get a probe now, and schedules the next probes.
    pub(crate) fn take_due_probes(&mut self, now: u64) -> Vec<String> {
        if self.probe_due().is_none_or(|due| due > now) {
            return Vec::new();
        }
        self.next_probe = now.saturating_add(PROBE_INTERVAL_MS);
        self.topics.keys().cloned().collect()
    }

    /// The waiting command of a topic that leaves next: the number of its saga, and its task.
    pub(crate) fn next_waiting(&self, topic: &str) -> Option<(u32, Task)> {
        let next = self.topics.get(topic)?.waiting.first()?;
        Some((next.row, next.task))
    }
}
