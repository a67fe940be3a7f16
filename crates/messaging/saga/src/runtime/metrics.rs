//! Gauges of the sagas that this node runs. Their sum over all nodes counts each saga once.

use std::collections::BTreeMap;

use super::{node::Node, now};
use crate::CommandQueue;

/// Name of the saga, of the first open step, and of the state.
type Labels = (String, String, &'static str);

/// The gauges that were set last.
#[derive(Default)]
pub(crate) struct Gauges {
    sagas: BTreeMap<Labels, u32>,
    overdue: BTreeMap<String, u32>,
    queues: BTreeMap<String, CommandQueue>,
}

impl Gauges {
    /// Counts all sagas of the running partitions.
    pub(crate) fn update(&mut self, node: &Node) {
        // Groups without sagas must show 0 and not their last value.
        for count in self.sagas.values_mut().chain(self.overdue.values_mut()) {
            *count = 0;
        }
        self.queues.values_mut().for_each(|queue| *queue = CommandQueue::default());

        for (_, partition) in node.running() {
            let replica = partition.read();
            for (saga, step, state, count) in replica.machine.count() {
                *self.sagas.entry((saga, step, state.name())).or_default() += count;
            }
            for (saga, count) in replica.machine.count_overdue(now()) {
                *self.overdue.entry(saga).or_default() += count;
            }
            replica.machine.add_queues(&mut self.queues);
        }

        for ((saga, step, state), count) in &self.sagas {
            metrics::gauge!("dibs_sagas", "saga" => saga.clone(), "step" => step.clone(), "state" => *state)
                .set(*count);
        }
        for (saga, count) in &self.overdue {
            metrics::gauge!("dibs_sagas_overdue", "saga" => saga.clone()).set(*count);
        }
        for (topic, queue) in &self.queues {
            let age_ms = queue.oldest.as_ref().map_or(0, |(sent_at, _)| now().saturating_sub(*sent_at));
            let timed_out = queue.failing.as_ref().map_or(0, |failing| failing.count);
            let set =
                |name: &'static str, value: f64| metrics::gauge!(name, "topic" => topic.clone()).set(value);
            set("dibs_saga_queue_commands", queue.commands as f64);
            set("dibs_saga_queue_oldest_seconds", (age_ms / 1_000) as f64);
            set("dibs_saga_queue_timed_out", timed_out as f64);
        }
    }
}
