//! Creates Dibs' topics in the cluster, and checks the settings of topics that exist.

use std::fmt::Write;

use dibs_client::{ClientError, Cluster, ConfigEntry, NewTopic, ResponseError, TopicDescription};
use dibs_flow::{CLAIMS_TOPIC, CODES_TOPIC, SETTINGS_TOPIC};
use dibs_log::batch::DEAD_LETTER_SUFFIX;
use futures_util::future::BoxFuture;

use super::history::{self, HISTORY_TOPIC};
use crate::{ClusterError, identity::CopiedTopic};

/// Replicas of each partition, if the cluster has as many brokers.
pub(super) const REPLICAS: usize = 3;

/// Which time a record has: the one of the broker, or the one that the producer has set.
pub(crate) const TIMESTAMP_TYPE: &str = "message.timestamp.type";
/// What the log needs, as names and values of topic settings. With fewer than three brokers,
/// `min.insync.replicas` is not required.
const REQUIRED: [(&str, &str); 6] = [
    ("cleanup.policy", "delete"),
    (TIMESTAMP_TYPE, "LogAppendTime"),
    ("min.insync.replicas", "2"),
    ("retention.bytes", "-1"),
    ("retention.ms", "-1"),
    ("unclean.leader.election.enable", "false"),
];

/// Settings that some services do not let their users set.
const SET_BY_SERVICES: [&str; 2] = ["min.insync.replicas", "unclean.leader.election.enable"];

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
    let topics = create(cluster, partitions, "LogAppendTime").await?;
    let replicas = topics.iter().map(replicas).min().unwrap_or(0);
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
        let topic = ensure(cluster, HISTORY_TOPIC, partitions as i32, "LogAppendTime").await?;
        check_all(cluster, std::slice::from_ref(&topic)).await?;
        Ok(topic)
    })
}

/// Rejects topics whose settings could lose or change records.
async fn check_all(cluster: &Cluster, topics: &[TopicDescription]) -> Result<(), ClusterError> {
    // Brokers that are down do not count.
    let brokers = cluster.nodes().len();
    let mut wrong = String::new();
    for topic in topics {
        let settings = match cluster.topic_configs(&topic.name).await {
            Err(error) if error.is_transient() => return Err(error.into()),
            Err(error) => {
                tracing::warn!(topic = topic.name, %error, "the settings of the topic cannot be read");
                Vec::new()
            }
            Ok(settings) => settings,
        };
        let unknown = check(topic, &settings, brokers, &mut wrong);
        if !unknown.is_empty() {
            let unknown = unknown.join(", ");
            tracing::warn!(
                topic = topic.name,
                "the cluster does not tell these settings. Dibs needs {unknown}"
            );
        }
    }
    if wrong.is_empty() { Ok(()) } else { Err(ClusterError::Settings(wrong)) }
}

/// Creates the topics that are missing, so that they keep the times of copied records. Set `LogAppendTime`
/// afterwards.
pub(crate) async fn create_for_copy(
    cluster: &Cluster,
    partitions: u32,
) -> Result<Vec<TopicDescription>, ClusterError> {
    create(cluster, partitions, "CreateTime").await
}

async fn create(
    cluster: &Cluster,
    partitions: u32,
    timestamp_type: &str,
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

/// Settings that a topic needs in a cluster of this size.
fn required(brokers: usize) -> impl Iterator<Item = (&'static str, &'static str)> {
    REQUIRED.into_iter().filter(move |(name, _)| *name != "min.insync.replicas" || brokers >= REPLICAS)
}

/// Returns a topic, and creates it if it is missing.
async fn ensure(
    cluster: &Cluster,
    name: &str,
    partitions: i32,
    timestamp_type: &str,
) -> Result<TopicDescription, ClusterError> {
    if let Some(found) = cluster.find_topic(name).await? {
        return Ok(found);
    }

    let brokers = cluster.nodes().len();
    if brokers == REPLICAS - 1 {
        // The cluster probably has three brokers, of which one is down. The topic would get too few replicas.
        return Err(ClusterError::MissingBroker(name.to_owned()));
    }

    let configs = required(brokers).map(|(name, value)| {
        let value = if name == TIMESTAMP_TYPE { timestamp_type } else { value };
        (name.to_owned(), value.to_owned())
    });
    let mut topic = NewTopic {
        name: name.to_owned(),
        partitions: Some(partitions),
        replication_factor: Some(brokers.clamp(1, REPLICAS) as i16),
        assignment: Vec::new(),
        configs: configs.collect(),
    };

    // `ensure_topic` also succeeds if another node has created the topic meanwhile.
    match cluster.ensure_topic(&topic).await {
        Err(error) if refuses_settings(&error) => {
            // Managed services set these themselves. They are checked later.
            topic.configs.retain(|(name, _)| !SET_BY_SERVICES.contains(&name.as_str()));
            Ok(cluster.ensure_topic(&topic).await?)
        }
        created => Ok(created?),
    }
}

fn refuses_settings(error: &ClientError) -> bool {
    matches!(error.kafka(), Some(ResponseError::InvalidConfig | ResponseError::PolicyViolation))
}

/// Checks the settings and replicas of a topic. For each wrong one, it appends a line to `wrong` with the
/// command that fixes it.
///
/// Returns the required settings that the cluster does not reveal, as `name=value`.
fn check(
    topic: &TopicDescription,
    settings: &[ConfigEntry],
    brokers: usize,
    wrong: &mut String,
) -> Vec<String> {
    let value_of = |name: &str| settings.iter().find(|setting| setting.name == name)?.value.as_deref();

    let mut unknown = Vec::new();
    for (name, expected) in required(brokers) {
        let Some(value) = value_of(name) else {
            unknown.push(format!("{name}={expected}"));
            continue;
        };
        let is_right = match name {
            "min.insync.replicas" => value.parse().is_ok_and(|replicas: u32| replicas >= 2),
            _ => value == expected,
        };
        if !is_right {
            writeln!(
                wrong,
                "  {0}: {name}={value}. kafka-configs.sh --bootstrap-server … --alter --entity-type topics --entity-name {0} \
                 --add-config {name}={expected}",
                topic.name
            )
            .expect("writing into memory");
        }
    }

    let replicas = replicas(topic);
    let needed = brokers.min(REPLICAS);
    if replicas < needed {
        writeln!(
            wrong,
            "  {}: {replicas} replicas instead of {needed}. kafka-reassign-partitions.sh adds replicas",
            topic.name
        )
        .expect("writing into memory");
    }
    unknown
}

/// Number of replicas that each partition has at least.
fn replicas(topic: &TopicDescription) -> usize {
    topic.partitions.iter().map(|partition| partition.replicas.len()).min().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use dibs_client::PartitionDescription;

    use super::*;

    /// Redpanda has no `min.insync.replicas` and no `unclean.leader.election.enable`.
    #[test]
    fn only_a_setting_with_another_value_is_wrong() {
        let (replicas, isr) = (vec![1, 2, 3], vec![1, 2, 3]);
        let partition = PartitionDescription { index: 0, leader: Some(1), leader_epoch: 0, replicas, isr };
        let (name, partitions) = (CLAIMS_TOPIC.to_owned(), vec![partition]);
        let topic = TopicDescription { name, id: None, internal: false, partitions };
        let entry = |(name, value): (&str, &str)| ConfigEntry {
            name: name.to_owned(),
            value: Some(value.to_owned()),
            own: true,
        };
        let mut settings: Vec<ConfigEntry> =
            REQUIRED.into_iter().filter(|(name, _)| !SET_BY_SERVICES.contains(name)).map(entry).collect();
        let mut wrong = String::new();
        let unknown = check(&topic, &settings, 3, &mut wrong);
        assert_eq!(unknown, ["min.insync.replicas=2", "unclean.leader.election.enable=false"]);
        assert_eq!(wrong, "");
        settings.push(entry(("min.insync.replicas", "1")));
        check(&topic, &settings, 3, &mut wrong);
        assert!(wrong.contains("min.insync.replicas=1"), "{wrong}");
    }
}
