//! The steps of an erasure that change a cluster (docs/decisions/0026). The caller knows what the records mean.

mod records;
mod segments;

use std::collections::BTreeMap;

use dibs_client::{ClientConfig, ClientError, Cluster, GroupMember, MemberConfig, TopicDescription};
use dibs_flow::CLAIMS_TOPIC;
use dibs_model::Offset;
use futures_util::future::{BoxFuture, LocalBoxFuture};

pub use self::records::{Edit, Truncation};
use self::segments::ShortSegments;
use crate::{
    ClusterError,
    history::{self, Barrier, HISTORY_TOPIC, HistoryWriter, claims},
    topics,
};

/// Consumer group whose only member may erase. Its offset for partition 0 of `dibs.claims` is 1 until the erasure is finished.
const GROUP: &str = "dibs-erasure";

/// An erasure in a cluster. It changes nothing before [`ClusterErasure::begin`].
pub struct ClusterErasure {
    cluster: Cluster,
    partitions: u32,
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
            Ok(ClusterErasure { cluster, partitions, member: None, segments: ShortSegments::default() })
        })
    }

    /// The connection.
    pub fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// Number of partitions of the log.
    pub fn partitions(&self) -> u32 {
        self.partitions
    }

    /// Whether an erasure has begun, and has ended before it was finished.
    pub fn is_interrupted(&self) -> BoxFuture<'_, Result<bool, ClusterError>> {
        Box::pin(async move {
            let is_open = async || {
                let marks = self.cluster.committed(GROUP, Some(&[claims(0)])).await?;
                Ok::<_, ClientError>(marks.values().any(|mark| mark.offset == 1))
            };
            // Asked twice, because an erasure may finish between the questions.
            Ok(is_open().await? && !self.is_locked().await? && is_open().await?)
        })
    }

    async fn is_locked(&self) -> Result<bool, ClientError> {
        Ok(!self.cluster.describe_group(GROUP).await?.members.is_empty())
    }

    /// Excludes other erasures, and prepares the log and these `topics` for the deletion of records. Call [`ClusterErasure::end`]
    /// afterwards, also after an error.
    pub fn begin<'a>(
        &'a mut self,
        topics: &'a [TopicDescription],
    ) -> LocalBoxFuture<'a, Result<(), ClusterError>> {
        Box::pin(async move {
            if self.is_locked().await? {
                return Err(ClusterError::OtherErasure);
            }
            let history = topics::prepare_history(&self.cluster, self.partitions).await?;
            let mut names: Vec<&str> = topics.iter().map(|topic| &*topic.name).collect();
            names.extend([CLAIMS_TOPIC, &history.name]);
            for name in &names {
                // Deletes nothing, but needs the permission.
                let partition = dibs_client::TopicPartition::new(*name, 0);
                self.cluster.delete_records(&partition, 0).await.map_err(ClusterError::Deletion)?;
            }
            let member =
                self.member.insert(GroupMember::new(self.cluster.clone(), MemberConfig::of_node(GROUP)));
            if member.join(&[CLAIMS_TOPIC.to_owned()]).await?.is_empty()
                || self.cluster.describe_group(GROUP).await?.members.len() > 1
            {
                return Err(ClusterError::OtherErasure);
            }
            self.mark(1).await?;
            self.segments.shorten(&self.cluster, &names).await;
            Ok(())
        })
    }

    async fn mark(&self, offset: i64) -> Result<(), ClientError> {
        let Some(member) = &self.member else { return Ok(()) };
        member.commit(&BTreeMap::from([(claims(0), offset)])).await
    }

    /// Starts to convert a partition of the log. A dry run writes nothing, and cannot be committed.
    pub fn writer(
        &self,
        number: u32,
        is_dry_run: bool,
    ) -> LocalBoxFuture<'_, Result<HistoryWriter, ClusterError>> {
        Box::pin(async move {
            HistoryWriter::open(&self.cluster, number, self.barrier(number).await?, is_dry_run).await
        })
    }

    async fn barrier(&self, number: u32) -> Result<Option<Barrier>, ClusterError> {
        if history::exists(&self.cluster).await? {
            Barrier::last(&self.cluster, number, 0).await
        } else {
            Ok(None)
        }
    }

    /// The part of a partition that this or an earlier erasure has replaced.
    pub fn replaced(&self, number: u32) -> LocalBoxFuture<'_, Result<Option<Replaced>, ClusterError>> {
        Box::pin(async move { Ok(self.barrier(number).await?.map(|barrier| Replaced { number, barrier })) })
    }

    /// Deletes the replaced records, and earlier histories.
    pub fn delete<'a>(&'a self, replaced: &'a Replaced) -> LocalBoxFuture<'a, Result<(), ClusterError>> {
        Box::pin(async move {
            let Replaced { number, barrier } = *replaced;
            self.cluster.delete_records(&history::history(number), barrier.start as i64).await?;
            Ok(self.cluster.delete_records(&claims(number), barrier.offset as i64).await?)
        })
    }

    /// Restores the topics' settings, and lets the next erasure begin. A node repeats an erasure that is not finished.
    pub fn end(mut self, is_finished: bool) -> LocalBoxFuture<'static, ()> {
        Box::pin(async move {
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
        })
    }
}

/// The records of a partition before its last barrier.
pub struct Replaced {
    number: u32,
    barrier: Barrier,
}

impl Replaced {
    /// Offset of the barrier. Only a node with the converted log can decide this record.
    pub fn end(&self) -> Offset {
        self.barrier.offset
    }
}
