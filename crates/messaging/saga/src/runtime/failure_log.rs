//! Logs when the commands to a topic begin to fail and when they go on, and when sagas give up or stop.

use std::collections::{BTreeMap, btree_map::Entry};

use super::node::Node;
use crate::{Filter, SagaState, Trouble, Troubled};

/// Factor by which the number of failing commands must change for another line.
const TREND: usize = 10;

/// What this node has logged.
pub(super) struct FailureLog {
    /// The number of failing commands in the latest line of each topic that has some.
    failing: BTreeMap<String, usize>,
    /// For each partition, the time from which its sagas that have given up are news, in ms.
    gave_up_from: Vec<u64>,
    /// The number of sagas that needed attention at the last look.
    stopped: usize,
}

impl FailureLog {
    pub(super) fn new(node: &Node) -> FailureLog {
        FailureLog {
            failing: BTreeMap::new(),
            gave_up_from: vec![node.started; node.partitions.len()],
            stopped: 0,
        }
    }

    /// Logs each topic that has begun or ceased to have failing commands.
    pub(super) fn log_topics(&mut self, node: &Node) {
        let failing = count_failing(node);
        for topic in self.failing.keys().filter(|topic| !failing.contains_key(*topic)) {
            tracing::info!("no saga waits for a failing command to {topic} any more");
        }
        self.failing.retain(|topic, _| failing.contains_key(topic));

        for (topic, count) in failing {
            if let Entry::Vacant(new) = self.failing.entry(topic) {
                log_failures(node, new.key(), count);
                new.insert(count);
            }
        }
    }

    /// Logs each topic whose failing commands have become many more or many fewer. Otherwise one order that
    /// always fails would hide both ends of an outage.
    pub(super) fn log_trends(&mut self, node: &Node) {
        for (topic, count) in count_failing(node) {
            let Some(logged) = self.failing.get_mut(&topic) else { continue };
            if count >= *logged * TREND {
                log_failures(node, &topic, count);
            } else if count * TREND <= *logged {
                tracing::info!(
                    commands = count,
                    "most saga commands to {topic} have gone on, and some still fail"
                );
            } else {
                continue;
            }
            *logged = count;
        }
    }

    /// Logs the number of sagas that need attention, if it has grown.
    pub(super) fn log_stopped(&mut self, node: &Node) {
        let filter = Filter { state: Some(SagaState::NeedsAttention), ..Filter::default() };
        let counts =
            node.partitions.iter().map(|partition| partition.read().machine.select(&filter, None, 0).0);
        let sagas = counts.sum();
        if sagas > std::mem::replace(&mut self.stopped, sagas) {
            tracing::warn!(sagas, "sagas need attention. See dibs saga list --state needs_attention");
        }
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

/// The number of failing commands of each topic that has some.
fn count_failing(node: &Node) -> BTreeMap<String, usize> {
    let mut failing = BTreeMap::new();
    for partition in &node.partitions {
        for (topic, failures) in partition.read().machine.failures.by_topic() {
            if !failures.reported.is_empty() {
                *failing.entry(topic.to_owned()).or_default() += failures.reported.len();
            }
        }
    }
    failing
}

fn log_failures(node: &Node, topic: &str, commands: usize) {
    let troubled = node.queues().remove(topic).and_then(|queue| queue.failing).unwrap_or_default();
    let first = describe_first(&troubled);
    tracing::warn!(commands, "saga commands to {topic} time out or fail, and Dibs retries them{first}");
}

/// The error itself can have personal data, so only `dibs status` shows it.
fn describe_first(troubled: &Troubled) -> String {
    let describe = |Trouble { saga, step, .. }: &Trouble| format!(". The first is {saga} at {step}");
    troubled.first.first().map(describe).unwrap_or_default()
}
