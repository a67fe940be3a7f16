//! The topics of the sagas.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use dibs_client::{BROKER_TIME, ClientError, Cluster, DurableTopic, TopicDescription, TopicSetting};
use dibs_health::TaskKind;
use tokio::time::sleep;

use super::node::Node;
use crate::{Definition, SAGAS_TOPIC};

/// Snapshots of the partitions of `dibs.sagas`.
pub const SNAPSHOTS_TOPIC: &str = "dibs.saga-snapshots";
/// What the topics need, the log first. Dibs deletes their records itself, after a snapshot. Timeouts compare
/// the times of the log, which the clocks of the services must not set.
pub const DURABLE_TOPICS: [DurableTopic<'static>; 2] = [
    DurableTopic { name: SAGAS_TOPIC, settings: &[BROKER_TIME] },
    DurableTopic { name: SNAPSHOTS_TOPIC, settings: &[] },
];
/// Partitions of new topics. Each one is run by one node.
const PARTITIONS: i32 = 4;
/// Size of a segment. Kafka deletes old records by segments.
const SEGMENT_SIZE: TopicSetting = ("segment.bytes", "67108864");
/// Time between two checks that the topics exist.
const WATCH_INTERVAL: Duration = Duration::from_secs(2);

/// Creates the topics that are missing. Returns the one of the log.
pub(crate) async fn prepare(cluster: &Cluster) -> Result<TopicDescription, ClientError> {
    let [log, snapshots] = DURABLE_TOPICS;
    let log = ensure(cluster, log, PARTITIONS).await?;
    let snapshots = ensure(cluster, snapshots, log.partitions.len() as i32).await?;
    if snapshots.partitions.len() < log.partitions.len() {
        return Err(ClientError::Config(format!(
            "{SNAPSHOTS_TOPIC} has fewer partitions than {SAGAS_TOPIC}: add {} with kafka-topics.sh --alter",
            log.partitions.len() - snapshots.partitions.len()
        )));
    }
    Ok(log)
}

/// Reports missing command and start topics. Returns an error when the topic `dibs.sagas`, which `log`
/// describes, was deleted.
pub(crate) async fn watch(
    node: Arc<Node>,
    log: TopicDescription,
    definitions: Vec<Definition>,
) -> ClientError {
    warn_of_missing(&node.cluster, definitions.iter().flat_map(Definition::target_topics).collect()).await;

    let finding = node.health.register(TaskKind::Sagas, "start topics");
    loop {
        // At the first start, the relay needs a moment to create the topic of the coupon events.
        sleep(WATCH_INTERVAL).await;
        let _ = finding.track(find_sources(&node)).await;

        // A topic with another id was deleted and created again.
        let found = node.cluster.find_topic(SAGAS_TOPIC).await;
        let is_deleted = found.is_ok_and(|found| found.is_none_or(|found| found.id != log.id));
        if is_deleted {
            let loss = format!(
                "the topic {SAGAS_TOPIC} was deleted, and the sagas that were running are lost. Find them in your services"
            );
            // New sagas continue in a new topic. To keep the loss visible in `dibs status`, it is registered
            // as a task that has failed and ended.
            let lost = node.health.register(TaskKind::Sagas, "earlier sagas");
            lost.fail(&loss);
            drop(lost.running());
            return ClientError::Config(loss);
        }
    }
}

/// Logs each missing command topic. Creating it here would break a setup script that creates it later.
async fn warn_of_missing(cluster: &Cluster, command_topics: BTreeSet<&str>) {
    for topic in command_topics {
        if let Ok(None) = cluster.find_topic(topic).await {
            tracing::warn!(
                "there is no command topic {topic}. Create it before its service starts, or the first command may wait five minutes"
            );
        }
    }
}

async fn find_sources(node: &Node) -> Result<(), String> {
    for topic in &node.sources {
        if node.cluster.find_topic(topic).await.map_err(|error| error.to_string())?.is_none() {
            return Err(format!(
                "there is no topic {topic}, so no saga starts from it. Create it, or correct `start`"
            ));
        }
    }
    Ok(())
}

/// Returns a topic of the sagas, and creates it if it is missing.
async fn ensure(
    cluster: &Cluster,
    topic: DurableTopic<'_>,
    partitions: i32,
) -> Result<TopicDescription, ClientError> {
    let settings = [topic.settings, &[SEGMENT_SIZE]].concat();
    DurableTopic { settings: &settings, ..topic }.ensure(cluster, partitions).await
}
