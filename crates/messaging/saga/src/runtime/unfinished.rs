//! Finds what would be lost if an installation left its brokers behind.

use std::collections::BTreeSet;

use dibs_client::{ClientError, Cluster, OffsetSpec, TopicPartition};
use futures_util::future::LocalBoxFuture;

use super::{duty::GROUP, erasure::read, snapshots::offsets};
use crate::{Filter, Machine, SAGAS_TOPIC, SagaState};

/// The work of the sagas that is not done.
pub struct Unfinished {
    /// Number of sagas that have not ended.
    pub sagas: usize,
    /// The topics with events that may still start one.
    pub start_topics: BTreeSet<String>,
}

/// Reads the sagas on these brokers. `None` if no node has run any there.
///
/// # Errors
/// If their topics cannot be read.
pub fn find_unfinished(cluster: &Cluster) -> LocalBoxFuture<'_, Result<Option<Unfinished>, ClientError>> {
    Box::pin(async move {
        let Some(topic) = cluster.find_topic(SAGAS_TOPIC).await? else { return Ok(None) };
        let (machines, _) = read(cluster, &topic).await?;

        let mut start_topics = BTreeSet::new();
        for name in machines.iter().flat_map(topics_of).collect::<BTreeSet<_>>() {
            if has_unread_events(cluster, name).await? {
                start_topics.insert(name.to_owned());
            }
        }
        Ok(Some(Unfinished { sagas: machines.iter().map(count_open).sum(), start_topics }))
    })
}

fn count_open(machine: &Machine) -> usize {
    let open = SagaState::ALL.into_iter().filter(|state| !state.is_final());
    open.map(|state| machine.select(&Filter { state: Some(state), ..Filter::default() }, None, 1).0).sum()
}

/// The start topics of the newest definitions.
fn topics_of(machine: &Machine) -> impl Iterator<Item = &str> {
    let newest = machine.versions.iter().filter_map(|version| machine.definition(&version.definition.name));
    newest.filter_map(|definition| Some(&*definition.start.as_ref()?.topic))
}

async fn has_unread_events(cluster: &Cluster, name: &str) -> Result<bool, ClientError> {
    let Some(topic) = cluster.find_topic(name).await? else { return Ok(false) };
    let partitions = Vec::from_iter(topic.partitions.iter().map(|p| TopicPartition::new(name, p.index)));
    let starts = offsets(cluster, &partitions, OffsetSpec::Earliest).await?;
    let ends = offsets(cluster, &partitions, OffsetSpec::Latest).await?;
    let committed = cluster.committed(GROUP, Some(&partitions)).await?;

    Ok(partitions.iter().any(|partition| {
        let next = committed.get(partition).map_or(0, |position| position.offset as u64);
        next.max(starts[partition]) < ends[partition]
    }))
}
