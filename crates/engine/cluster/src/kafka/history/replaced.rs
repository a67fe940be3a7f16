//! The records that a history has replaced.

use dibs_client::Cluster;
use dibs_model::Offset;
use futures_util::future::LocalBoxFuture;

use super::{Barrier, claims, history};
use crate::ClusterError;

/// The records of a partition before its last barrier.
pub struct Replaced {
    number: u32,
    barrier: Barrier,
}

impl Replaced {
    /// The part of a partition that this or an earlier erasure has replaced.
    pub fn find(
        cluster: &Cluster,
        number: u32,
    ) -> LocalBoxFuture<'_, Result<Option<Replaced>, ClusterError>> {
        Box::pin(async move {
            Ok(Barrier::current(cluster, number).await?.map(|barrier| Replaced { number, barrier }))
        })
    }

    /// Offset of the barrier. Only a node with the converted log can decide this record.
    pub fn end(&self) -> Offset {
        self.barrier.offset
    }

    /// Deletes the replaced records, and earlier histories.
    pub fn delete<'a>(&'a self, cluster: &'a Cluster) -> LocalBoxFuture<'a, Result<(), ClusterError>> {
        Box::pin(async move {
            let Replaced { number, barrier } = *self;
            cluster.delete_records(&history(number), barrier.start as i64).await?;
            Ok(cluster.delete_records(&claims(number), barrier.offset as i64).await?)
        })
    }
}
