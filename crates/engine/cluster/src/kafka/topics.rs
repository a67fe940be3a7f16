//! Creates Dibs' topics in the cluster, and checks the settings of topics that exist.

use dibs_client::{
    BROKER_TIME, Cluster, DurableTopic, REPLICAS, TIMESTAMP_TYPE, TopicDescription, TopicSetting,
};
use dibs_flow::{CLAIMS_TOPIC, CODES_TOPIC, SETTINGS_TOPIC};
use dibs_log::batch::DEAD_LETTER_SUFFIX;
use futures_util::future::BoxFuture;

use super::history::{self, HISTORY_TOPIC};
use crate::{ClusterError, identity::CopiedTopic};

/// Dibs' topics. `dibs.claims` is the first one.
pub(crate) fn names() -> [String; 4] {
    let dead_letters = format!("{CLAIMS_TOPIC}{DEAD_LETTER_SUFFIX}");
    [CLAIMS_TOPIC.to_owned(), dead_letters, CODES_TOPIC.to_owned(), SETTINGS_TOPIC.to_owned()]
}

/// What a data directory remembers of these topics.
pub(crate) fn identities(topics: &[TopicDescription]) -> Vec<CopiedTopic> {
    let identity = |topic: &TopicDescription| CopiedTopic {
        name: topic.name.clone(),
        id: topic.id.unwrap_or_default(),
        partitions: topic.partitions.len() as u32,
    };
    topics.iter().map(identity).collect()
}

/// Creates the topics that are missing, and checks the others. Returns all of them. `partitions` is for a new
/// `dibs.claims`.
pub(crate) async fn prepare(
    cluster: &Cluster,
    partitions: u32,
) -> Result<Vec<TopicDescription>, ClusterError> {
    let topics = create(cluster, partitions, BROKER_TIME).await?;
    let replicas = topics.iter().map(TopicDescription::replicas).min().unwrap_or(0);
    if replicas < REPLICAS {
        tracing::warn!(replicas, "the log is lost with its brokers: use a cluster with at least 3 brokers");
    }
    check_all(cluster, &topics).await?;
    if history::exists(cluster).await? {
        prepare_history(cluster, topics[0].partitions.len() as u32).await?;
    }
    Ok(topics)
}

/// Creates `dibs.history`, or checks it. It needs the settings of the log, because it is a part of it.
pub fn prepare_history(
    cluster: &Cluster,
    partitions: u32,
) -> BoxFuture<'_, Result<TopicDescription, ClusterError>> {
    Box::pin(async move {
        let topic = ensure(cluster, HISTORY_TOPIC, partitions as i32, BROKER_TIME).await?;
        check_all(cluster, std::slice::from_ref(&topic)).await?;
        Ok(topic)
    })
}

/// Rejects topics whose settings could lose or change records.
async fn check_all(cluster: &Cluster, topics: &[TopicDescription]) -> Result<(), ClusterError> {
    let mut wrong = Vec::new();
    for topic in topics {
        let check =
            DurableTopic { name: &topic.name, settings: &[BROKER_TIME] }.check(cluster, topic).await?;
        check.warn_of_unknown(&topic.name);
        wrong.extend(check.wrong);
    }
    if wrong.is_empty() { Ok(()) } else { Err(ClusterError::Settings(wrong)) }
}

/// Creates the topics that are missing, so that they keep the times of copied records. Set `LogAppendTime`
/// afterwards.
pub(crate) async fn create_for_copy(
    cluster: &Cluster,
    partitions: u32,
) -> Result<Vec<TopicDescription>, ClusterError> {
    create(cluster, partitions, (TIMESTAMP_TYPE, "CreateTime")).await
}

async fn create(
    cluster: &Cluster,
    partitions: u32,
    timestamp_type: TopicSetting,
) -> Result<Vec<TopicDescription>, ClusterError> {
    let mut topics: Vec<TopicDescription> = Vec::new();
    for name in names() {
        // The dead letters have the partitions of the claims, and the other topics have one.
        let claims = topics.first().map_or(partitions, |claims| claims.partitions.len() as u32);
        let count = if name.starts_with(CLAIMS_TOPIC) { claims } else { 1 };
        topics.push(ensure(cluster, &name, count as i32, timestamp_type).await?);
    }
    Ok(topics)
}

/// Returns a topic, and creates it if it is missing.
async fn ensure(
    cluster: &Cluster,
    name: &str,
    partitions: i32,
    timestamp_type: TopicSetting,
) -> Result<TopicDescription, ClusterError> {
    if let Some(found) = cluster.find_topic(name).await? {
        return Ok(found);
    }

    if cluster.nodes().len() == REPLICAS - 1 {
        // The cluster probably has three brokers, of which one is down. The topic would get too few replicas.
        return Err(ClusterError::MissingBroker(name.to_owned()));
    }
    Ok(DurableTopic { name, settings: &[timestamp_type] }.ensure(cluster, partitions).await?)
}
