//! Logs when the commands to a topic begin to fail, when the last one goes on, and when sagas give up.

use std::collections::BTreeSet;

use super::node::Node;
use crate::{Trouble, Troubled};

/// What this node has logged.
pub(super) struct FailureLog {
    failing_topics: BTreeSet<String>,
    /// For each partition, the time from which its sagas that have given up are news, in ms.
    gave_up_from: Vec<u64>,
}

impl FailureLog {
    pub(super) fn new(node: &Node) -> FailureLog {
        FailureLog {
            failing_topics: BTreeSet::new(),
            gave_up_from: vec![node.started; node.partitions.len()],
        }
    }

    /// Logs each topic that has begun or ceased to have failing commands.
    pub(super) fn log_topics(&mut self, node: &Node) {
        let mut failing = BTreeSet::new();
        for partition in &node.partitions {
            let replica = partition.read();
            let topics = replica.machine.failures.by_topic().filter(|(_, topic)| !topic.reported.is_empty());
            failing.extend(topics.map(|(topic, _)| topic.to_owned()));
        }

        for topic in failing.difference(&self.failing_topics) {
            let troubled = node.queues().remove(topic).and_then(|queue| queue.failing).unwrap_or_default();
            let first = describe_first(&troubled);
            tracing::warn!("saga commands to {topic} time out or fail, and Dibs retries them{first}");
        }
        for topic in self.failing_topics.difference(&failing) {
            tracing::info!("no saga waits for a failing command to {topic} any more");
        }
        self.failing_topics = failing;
    }

    /// Logs the sagas that have used up their retries since the last call, in one line.
    pub(super) fn log_given_up(&mut self, node: &Node) {
        let mut given_up = Troubled::default();
        for (partition, from) in node.partitions.iter().zip(&mut self.gave_up_from) {
            let replica = partition.read();
            replica.machine.add_given_up(*from, &mut given_up);
            if let Some((latest, _)) = replica.machine.failures.gave_up_since(*from).next_back() {
                *from = latest + 1;
            }
        }

        if given_up.count > 0 {
            let first = describe_first(&given_up);
            tracing::warn!(sagas = given_up.count, "sagas have used up their retries, and are undone{first}");
        }
    }
}

/// The error itself can have personal data, so only `dibs status` shows it.
fn describe_first(troubled: &Troubled) -> String {
    let describe = |Trouble { saga, step, .. }: &Trouble| format!(". The first is {saga} at {step}");
    troubled.first.first().map(describe).unwrap_or_default()
}
