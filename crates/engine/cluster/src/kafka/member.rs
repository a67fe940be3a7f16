//! Shares the issuing between the nodes: an ordinary consumer group assigns the partitions of `dibs.claims`.
//!
//! The group's committed offsets say how far the ledger is, so every Kafka tool shows the lag. The ledger
//! does not depend on them: it has its own position, and an epoch that keeps a replaced node from writing.
//!
//! The number of members shares the limit of claims in flight (docs/decisions/0016).

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use dibs_client::{ClientError, Cluster, GroupMember, MemberConfig, Rebalance, TopicPartition};
use dibs_flow::{CLAIMS_TOPIC, Flow};
use dibs_health::{Task, TaskKind};
use dibs_model::Offset;
use tokio::{
    sync::watch,
    time::{interval, sleep},
};

use super::history::claims;

/// The consumer group.
const GROUP: &str = "dibs-issuer";
/// How often offsets are committed and those of other nodes are read.
const INTERVAL: Duration = Duration::from_secs(1);
/// Delay before a failed step is repeated.
const RETRY: Duration = Duration::from_millis(500);

/// Takes part in the group until `stop` is true.
pub(crate) async fn take_part(cluster: &Cluster, flow: &Arc<Flow>, mut stop: watch::Receiver<bool>) {
    // A node that cannot replay the log would take partitions from the others at each restart.
    tokio::select! {
        () = flow.replayed() => {}
        _ = stop.wait_for(|stop| *stop) => return,
    }

    let mut member = GroupMember::new(cluster.clone(), MemberConfig::of_node(GROUP));
    let topics = [CLAIMS_TOPIC.to_owned()];
    let task = flow.health().register(TaskKind::Lease, "");
    let _running = task.running();

    while !*stop.borrow() {
        let joined = tokio::select! {
            joined = task.track(join(cluster, flow, &mut member, &topics)) => joined,
            _ = stop.wait_for(|stop| *stop) => break,
        };

        match joined {
            Ok(assigned) => {
                let numbers: BTreeSet<u32> =
                    assigned.iter().map(|assigned| assigned.partition as u32).collect();
                tracing::info!(partitions = ?numbers, "issuing");
                flow.assign(numbers.clone());
                report_until_rebalance(cluster, flow, &mut member, &numbers, &task, &mut stop).await;
            }
            Err(error) => {
                tracing::warn!(%error, "cannot join the consumer group {GROUP}, trying again");
                flow.share_limit(1);
                sleep(RETRY).await;
            }
        }
    }

    if let Err(error) = member.leave().await {
        tracing::debug!(%error, "the consumer group was not left");
    }
}

/// Joins the group, and returns this node's partitions. Their committed offsets tell even a node with an
/// empty directory whether the ledger has lost commits.
async fn join(
    cluster: &Cluster,
    flow: &Flow,
    member: &mut GroupMember,
    topics: &[String],
) -> Result<Vec<TopicPartition>, ClientError> {
    let assigned = member.join(topics).await?;
    let names = Vec::from_iter(flow.partitions().iter().map(|partition| claims(partition.number)));
    let committed = cluster.committed(GROUP, Some(&names)).await?;
    for (partition, name) in flow.partitions().iter().zip(&names) {
        if let Some(found) = committed.get(name) {
            partition.issuance.note_reported(found.offset as Offset);
        }
    }
    Ok(assigned)
}

/// Commits the ledger's position in this node's partitions at intervals, until the member has to join again
/// or to stop.
async fn report_until_rebalance(
    cluster: &Cluster,
    flow: &Flow,
    member: &mut GroupMember,
    own_partitions: &BTreeSet<u32>,
    task: &Task,
    stop: &mut watch::Receiver<bool>,
) {
    let mut ticks = interval(INTERVAL);
    let mut reported = BTreeMap::new();
    // The members change only with a rebalance, so one count is enough.
    let mut nodes = None;
    loop {
        tokio::select! {
            rebalance = member.rebalance() => {
                if !matches!(rebalance, Rebalance::Wanted) {
                    // Another node has these partitions now, or will have them soon.
                    flow.assign(BTreeSet::new());
                    flow.share_limit(1);
                }
                return;
            }
            _ = stop.wait_for(|stop| *stop) => return,
            _ = ticks.tick() => {}
        }

        let exchange = exchange_progress(cluster, flow, member, own_partitions, &mut reported);
        if let Err(error) = task.track(exchange).await {
            tracing::debug!(%error, "the progress of the issuers was not exchanged");
            nodes = None;
        } else if nodes.is_none() {
            nodes = count_members(cluster).await;
        }
        flow.share_limit(nodes.unwrap_or(1));
    }
}

async fn count_members(cluster: &Cluster) -> Option<u64> {
    match cluster.describe_group(GROUP).await {
        Ok(group) => Some(group.members.len() as u64),
        Err(error) => {
            tracing::debug!(%error, "the nodes were not counted");
            None
        }
    }
}

/// Learns the progress of the other nodes, and commits that of this one if it differs from `reported`.
async fn exchange_progress(
    cluster: &Cluster,
    flow: &Flow,
    member: &mut GroupMember,
    own: &BTreeSet<u32>,
    reported: &mut BTreeMap<TopicPartition, i64>,
) -> Result<(), ClientError> {
    let progress = progress(flow, own);

    // A failed read does not prevent the commit.
    let followed = follow_others(cluster, flow, own).await;
    if progress != *reported {
        member.commit(&progress).await?;
        *reported = progress;
    }
    followed
}

/// The offsets that the ledger has reached in this node's partitions.
fn progress(flow: &Flow, own: &BTreeSet<u32>) -> BTreeMap<TopicPartition, i64> {
    flow.partitions()
        .iter()
        .filter(|partition| own.contains(&partition.number) && partition.issuance.next_offset() > 0)
        .map(|partition| (claims(partition.number), partition.issuance.next_offset() as i64))
        .collect()
}

/// Reads how far the issuers of other nodes are.
async fn follow_others(cluster: &Cluster, flow: &Flow, own: &BTreeSet<u32>) -> Result<(), ClientError> {
    let others: Vec<_> =
        flow.partitions().iter().filter(|partition| !own.contains(&partition.number)).collect();
    if others.is_empty() {
        return Ok(());
    }

    let names: Vec<TopicPartition> = others.iter().map(|other| claims(other.number)).collect();
    let committed = cluster.committed(GROUP, Some(&names)).await?;
    for other in others {
        if let Some(found) = committed.get(&claims(other.number)) {
            other.follow_issuer(found.offset as Offset);
        }
    }
    Ok(())
}
