//! Finds the topics, partitions and groups that the arguments of a command name.

use std::collections::BTreeMap;

use anyhow::Context;
use dibs_client::{Cluster, Isolation, OffsetSpec, ResponseError, TopicDescription, TopicPartition, similar};

use super::error::{refused, with_exit_code};
use crate::cli::outcome::InvalidConfig;

/// Returns all topics of the cluster.
pub(super) async fn all_topics(cluster: &Cluster) -> anyhow::Result<Vec<TopicDescription>> {
    let topics = cluster.topics(None, false).await.map_err(with_exit_code)?;
    Ok(topics.into_iter().flatten().collect())
}

/// Returns an existing topic. If there is none, the error suggests a similar name.
pub(super) async fn find_topic(cluster: &Cluster, name: &str) -> anyhow::Result<TopicDescription> {
    match cluster.topic(name, false).await {
        Err(error) if error.kafka() == Some(ResponseError::UnknownTopicOrPartition) => {
            Err(unknown_topic(cluster, name).await)
        }
        result => result.map_err(with_exit_code),
    }
}

/// Creates the error for a topic that does not exist. It suggests a similar name if there is one.
pub(super) async fn unknown_topic(cluster: &Cluster, name: &str) -> anyhow::Error {
    let topics = all_topics(cluster).await.unwrap_or_default();
    refused(match similar::closest(name, topics.iter().map(|topic| topic.name.as_str())) {
        Some(similar) => format!("there is no topic {name}. Did you mean {similar}?"),
        None => format!(
            "there is no topic {name}. `dibs topic list` shows all topics, and `dibs topic create` creates one"
        ),
    })
}

/// Compiles a regular expression that must match a whole name. Like in Kafka's tools, a comma means "or".
pub(super) fn name_pattern(text: &str) -> anyhow::Result<regex::Regex> {
    let text = text.trim().trim_matches(['"', '\'']).replace(',', "|");
    regex::Regex::new(&format!("^(?:{text})$"))
        .with_context(|| format!("{text} is not a regular expression"))
        .context(InvalidConfig)
}

/// Returns the existing partitions that a `--topic` argument selects.
///
/// `orders` selects all partitions of the topic, and `orders:0,1` only these two.
pub(super) async fn find_partitions(
    cluster: &Cluster,
    argument: &str,
) -> anyhow::Result<Vec<TopicPartition>> {
    let (name, wanted) = match argument.rsplit_once(':') {
        Some((name, list)) => {
            let list: Result<Vec<i32>, _> = list.split(',').map(|p| p.trim().parse()).collect();
            let invalid = || format!("--topic {argument} is not TOPIC or TOPIC:0,1,2");
            (name, Some(list.with_context(invalid).context(InvalidConfig)?))
        }
        None => (argument, None),
    };
    let topic = find_topic(cluster, name).await?;
    let existing: Vec<i32> = topic.partitions.iter().map(|p| p.index).collect();
    let selected = wanted.unwrap_or_else(|| existing.clone());
    if let Some(missing) = selected.iter().find(|p| !existing.contains(p)) {
        return Err(refused(format!(
            "topic {name} has no partition {missing}: it has 0 to {}",
            existing.len() - 1
        )));
    }
    Ok(selected.into_iter().map(|p| TopicPartition::new(name, p)).collect())
}

/// Looks up the offset at a position of each partition. Leaves out partitions that no longer exist.
pub(super) async fn find_offsets(
    cluster: &Cluster,
    partitions: &[TopicPartition],
    at: OffsetSpec,
) -> anyhow::Result<BTreeMap<TopicPartition, Option<i64>>> {
    let mut names: Vec<String> = partitions.iter().map(|tp| tp.topic.clone()).collect();
    names.dedup();
    let topics = cluster.topics(Some(&names), false).await.map_err(with_exit_code)?;
    let existing: Vec<TopicPartition> = topics.into_iter().flatten().flat_map(topic_partitions).collect();
    let wanted: Vec<_> =
        partitions.iter().filter(|tp| existing.contains(tp)).map(|tp| (tp.clone(), at)).collect();
    let offsets = cluster.offsets(&wanted, Isolation::ReadUncommitted).await.map_err(with_exit_code)?;
    Ok(offsets.into_iter().map(|(tp, found)| (tp, found.map(|f| f.offset))).collect())
}

/// Returns all partitions of a topic.
pub(super) fn topic_partitions(topic: TopicDescription) -> impl Iterator<Item = TopicPartition> {
    let TopicDescription { name, partitions, .. } = topic;
    partitions.into_iter().map(move |p| TopicPartition::new(name.clone(), p.index))
}

/// Flags that select consumer groups.
#[derive(clap::Args)]
#[group(required = true, multiple = false)]
pub(crate) struct GroupSelection {
    /// Name of a consumer group. Can be repeated
    #[arg(long, value_name = "GROUP")]
    group: Vec<String>,
    /// Select all consumer groups
    #[arg(long)]
    all_groups: bool,
}

impl GroupSelection {
    /// Returns the names of the selected groups. Fails if one of them does not exist.
    pub(super) async fn names(&self, cluster: &Cluster) -> anyhow::Result<Vec<String>> {
        let existing = all_groups(cluster).await?;
        if self.all_groups {
            return Ok(existing);
        }
        require_groups(&self.group, &existing)?;
        Ok(self.group.clone())
    }
}

/// Returns the names of all groups of the cluster.
pub(super) async fn all_groups(cluster: &Cluster) -> anyhow::Result<Vec<String>> {
    let groups = cluster.list_groups().await.map_err(with_exit_code)?;
    Ok(groups.into_iter().map(|group| group.group).collect())
}

/// Fails if one of the groups does not exist. The error suggests a similar name.
pub(super) fn require_groups(groups: &[String], existing: &[String]) -> anyhow::Result<()> {
    let Some(missing) = groups.iter().find(|group| !existing.contains(group)) else { return Ok(()) };
    Err(refused(match similar::closest(missing, existing.iter().map(String::as_str)) {
        Some(similar) => format!("there is no consumer group {missing}. Did you mean {similar}?"),
        None => format!("there is no consumer group {missing}. `dibs group list` shows all groups"),
    }))
}
