//! Rejects a start whose new topics could lose sagas, or the installation's fingerprint.
//!
//! A topic that is in use never stops a start, because claims do not depend on it. The finding
//! `unsafe_topic` reports it.

use anyhow::anyhow;
use dibs_client::{ClientConfig, ClientError, Cluster, DurableTopic, Isolation, OffsetSpec, TopicPartition};
use dibs_cluster::ClusterError;

use crate::error::InvalidConfig;

/// Checks each group of topics whose first topic has never had a record. If the brokers cannot tell, the
/// start goes on.
pub(crate) async fn reject_unsafe_topics(
    client: &ClientConfig,
    groups: &[&[DurableTopic<'_>]],
) -> anyhow::Result<()> {
    match find_wrong_settings(client, groups).await {
        Ok(wrong) if wrong.is_empty() => Ok(()),
        Ok(wrong) => Err(anyhow!(ClusterError::Settings(wrong)).context(InvalidConfig)),
        Err(error) => {
            tracing::warn!(%error, "the settings of the topics cannot be checked now");
            Ok(())
        }
    }
}

async fn find_wrong_settings(
    client: &ClientConfig,
    groups: &[&[DurableTopic<'_>]],
) -> Result<Vec<String>, ClientError> {
    let cluster = Cluster::connect(client.clone()).await?;
    let mut wrong = Vec::new();
    for group in groups {
        if has_had_records(&cluster, group[0].name).await? {
            continue;
        }
        for topic in *group {
            if let Some(found) = cluster.find_topic(topic.name).await? {
                let check = topic.check(&cluster, &found).await?;
                check.warn_of_unknown(topic.name);
                wrong.extend(check.wrong);
            }
        }
    }
    Ok(wrong)
}

/// Expired records count too.
async fn has_had_records(cluster: &Cluster, topic: &str) -> Result<bool, ClientError> {
    let Some(found) = cluster.find_topic(topic).await? else { return Ok(false) };
    let partitions = found.partitions.iter().map(|partition| TopicPartition::new(topic, partition.index));
    let queries = Vec::from_iter(partitions.map(|partition| (partition, OffsetSpec::Latest)));
    let ends = cluster.offsets(&queries, Isolation::ReadUncommitted).await?;
    Ok(ends.into_values().flatten().any(|end| end.offset > 0))
}
