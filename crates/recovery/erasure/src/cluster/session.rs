//! Begins and ends an erasure in a cluster. Only one runs at a time, and an interrupted one leaves a mark
//! (docs/decisions/0026).

use std::collections::BTreeMap;

use dibs_client::{
    ClientConfig, ClientError, Cluster, GroupMember, MemberConfig, TopicDescription, TopicPartition,
};
use dibs_cluster::{Brokers, ClusterError, HISTORY_TOPIC, INSTALLATION_TOPIC, prepare_history};
use dibs_flow::CLAIMS_TOPIC;
use futures_util::future::BoxFuture;

use super::segments::ShortSegments;

/// Consumer group whose only member may erase. Its offset for the marked partition is 1 until the erasure is
/// finished.
const GROUP: &str = "dibs-erasure";

/// An erasure in a cluster. It changes nothing before its beginning.
pub struct ClusterErasure {
    cluster: Cluster,
    partitions: u32,
    /// Whether the brokers have the log. Otherwise it is in a database.
    has_log: bool,
    /// `None` before the beginning.
    member: Option<GroupMember>,
    segments: ShortSegments,
}

impl ClusterErasure {
    /// Connects to the cluster.
    pub fn connect(client: ClientConfig) -> BoxFuture<'static, Result<ClusterErasure, ClusterError>> {
        Box::pin(async move {
            let cluster = Cluster::connect(client).await?;
            let partitions = cluster.topic(CLAIMS_TOPIC, false).await?.partitions.len() as u32;
            Ok(ClusterErasure {
                cluster,
                partitions,
                has_log: true,
                member: None,
                segments: ShortSegments::default(),
            })
        })
    }

    /// Connects to the brokers beside a log in a database, which has this many `partitions`. `None` if the
    /// installation has neither sagas nor intake topics there.
    pub fn beside_database(
        brokers: &Brokers,
        partitions: u32,
    ) -> BoxFuture<'_, Result<Option<ClusterErasure>, ClusterError>> {
        Box::pin(async move {
            let Some(cluster) = brokers.connect_if_own().await? else { return Ok(None) };
            let segments = ShortSegments::default();
            Ok(Some(ClusterErasure { cluster, partitions, has_log: false, member: None, segments }))
        })
    }

    fn marked_partition(&self) -> TopicPartition {
        TopicPartition::new(if self.has_log { CLAIMS_TOPIC } else { INSTALLATION_TOPIC }, 0)
    }

    /// The connection.
    pub(super) fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// Number of partitions of the log.
    pub(super) fn partitions(&self) -> u32 {
        self.partitions
    }

    /// Whether an erasure has begun, and has ended before it was finished.
    pub fn is_interrupted(&self) -> BoxFuture<'_, Result<bool, ClusterError>> {
        Box::pin(async move {
            let is_open = async || {
                let marks = self.cluster.committed(GROUP, Some(&[self.marked_partition()])).await?;
                Ok::<_, ClientError>(marks.values().any(|mark| mark.offset == 1))
            };
            // Asked twice, because an erasure may finish between the questions.
            Ok(is_open().await? && !self.is_locked().await? && is_open().await?)
        })
    }

    async fn is_locked(&self) -> Result<bool, ClientError> {
        Ok(!self.cluster.describe_group(GROUP).await?.members.is_empty())
    }

    /// Excludes other erasures, and prepares the log and these `topics` for the deletion of records. Call
    /// [`ClusterErasure::end`] afterwards, also after an error.
    pub(super) async fn begin(&mut self, topics: &[TopicDescription]) -> Result<(), ClusterError> {
        if self.is_locked().await? {
            return Err(ClusterError::OtherErasure);
        }
        let mut names: Vec<&str> = topics.iter().map(|topic| &*topic.name).collect();
        if self.has_log {
            prepare_history(&self.cluster, self.partitions).await?;
            names.extend([CLAIMS_TOPIC, HISTORY_TOPIC]);
        }
        for name in &names {
            // Deletes nothing, but needs the permission.
            let partition = TopicPartition::new(*name, 0);
            self.cluster.delete_records(&partition, 0).await.map_err(ClusterError::Deletion)?;
        }
        let marked = self.marked_partition();
        let member = self.member.insert(GroupMember::new(self.cluster.clone(), MemberConfig::of_node(GROUP)));
        if member.join(&[marked.topic]).await?.is_empty()
            || self.cluster.describe_group(GROUP).await?.members.len() > 1
        {
            return Err(ClusterError::OtherErasure);
        }
        self.mark(1).await?;
        self.segments.shorten(&self.cluster, &names).await;
        Ok(())
    }

    async fn mark(&self, offset: i64) -> Result<(), ClientError> {
        let Some(member) = &self.member else { return Ok(()) };
        member.commit(&BTreeMap::from([(self.marked_partition(), offset)])).await
    }

    /// Restores the topics' settings, and lets the next erasure begin. A node repeats an erasure that is not
    /// finished.
    pub(super) async fn end(mut self, is_finished: bool) {
        if self.segments.restore(&self.cluster).await
            && is_finished
            && let Err(error) = self.mark(0).await
        {
            tracing::warn!(%error, "the end of the erasure is not recorded, so a node checks {HISTORY_TOPIC} again");
        }
        if let Some(member) = self.member.take()
            && let Err(error) = member.leave().await
        {
            tracing::debug!(%error, "the consumer group was not left");
        }
    }
}
