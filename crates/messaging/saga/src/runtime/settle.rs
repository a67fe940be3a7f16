//! Waits until the sagas have done everything that does not depend on a service. A test clock needs this
//! before it moves on.

use std::{sync::atomic::Ordering, time::Duration};

use dibs_client::{ClientError, Isolation, OffsetSpec, TopicPartition};
use tokio::time::sleep;

use super::{node::Node, wins};

/// Delay between two looks at the progress.
const INTERVAL: Duration = Duration::from_millis(1);

/// The sagas at a moment in which they only wait for services and for time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Settled {
    /// When the next timeout or retry is due, in ms. `None` if nothing waits.
    pub next_due: Option<u64>,
    /// Number of coupons that this node has tried to give up. Each can lead to further events.
    pub cancellations: u64,
}

/// Waits until all events have started their sagas, all timeouts up to `now` are applied, and all commands
/// are sent. The node must be the only one.
pub(super) async fn settle(node: &Node, now: u64) -> Result<Settled, ClientError> {
    for (partition, end) in source_ends(node).await? {
        while node.started_up_to(&partition) < end {
            sleep(INTERVAL).await;
        }
    }
    loop {
        let cancellations = node.cancellations_ended.load(Ordering::Acquire);
        node.reach(&node.ends().await?).await;
        if wins::follow_news(node).await? {
            continue;
        }

        let numbers = 0..node.partitions.len();
        let is_due =
            |number: &usize| node.partitions[*number].read().machine.due().is_some_and(|due| due <= now);
        let due = numbers.clone().filter(is_due);
        let ticks: Vec<_> = due.map(|number| (number, node.next_tick(number, now))).collect();
        if !ticks.is_empty() {
            node.apply_all(ticks).await?;
        } else if numbers.clone().all(|number| node.has_sent_all(number))
            && node.cancellations_begun.load(Ordering::Acquire) == cancellations
        {
            // A probe does not stop the clock. It would do so each minute of a jump, in which no service
            // replies.
            let next_due = |number: usize| node.partitions[number].read().machine.due_without_probes();
            return Ok(Settled { next_due: numbers.filter_map(next_due).min(), cancellations });
        } else {
            sleep(INTERVAL).await;
        }
    }
}

/// The ends of the topics whose events start sagas.
async fn source_ends(node: &Node) -> Result<Vec<(TopicPartition, i64)>, ClientError> {
    let mut queries = Vec::new();
    for name in &node.sources {
        let partitions = node.cluster.find_topic(name).await?.map_or(0, |topic| topic.partitions.len());
        queries.extend(
            (0..partitions).map(|number| (TopicPartition::new(name, number as i32), OffsetSpec::Latest)),
        );
    }
    let ends = node.cluster.offsets(&queries, Isolation::ReadCommitted).await?;
    Ok(ends.into_iter().map(|(partition, end)| (partition, end.map_or(0, |end| end.offset))).collect())
}
