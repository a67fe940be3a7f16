//! Finds what would be lost if an installation left its brokers behind.

use std::collections::BTreeSet;

use dibs_client::{ClientError, Cluster, TopicDescription, TopicPartition, TopicReader};
use futures_util::future::LocalBoxFuture;

use super::{duty::GROUP, erasure::read, start_events::has_type};
use crate::{Filter, Machine, SAGAS_TOPIC, SagaState, StartEvent};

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
        // Each partition has all definitions.
        for start in machines.iter().take(1).flat_map(starts_of) {
            if has_unread_events(cluster, start).await? {
                start_topics.insert(start.topic.to_string());
            }
        }
        Ok(Some(Unfinished { sagas: machines.iter().map(count_open).sum(), start_topics }))
    })
}

fn count_open(machine: &Machine) -> usize {
    let open = SagaState::ALL.into_iter().filter(|state| !state.is_final());
    open.map(|state| machine.select(&Filter { state: Some(state), ..Filter::default() }, None, 1).0).sum()
}

/// The starts of the newest definitions.
fn starts_of(machine: &Machine) -> impl Iterator<Item = &StartEvent> {
    let newest = machine.versions.iter().filter_map(|version| machine.definition(&version.definition.name));
    newest.filter_map(|definition| definition.start.as_ref())
}

/// Whether an event of the start's type follows the committed offsets.
async fn has_unread_events(cluster: &Cluster, start: &StartEvent) -> Result<bool, ClientError> {
    let Some(topic) = cluster.find_topic(&start.topic).await? else { return Ok(false) };
    let committed = cluster.committed(GROUP, None).await?;

    let mut is_found = false;
    for description in &topic.partitions {
        let partition = TopicPartition::new(&topic.name, description.index);
        let last_read = committed.get(&partition).map(|position| (partition, position.offset - 1));
        let only = [TopicDescription { partitions: vec![description.clone()], ..topic.clone() }];
        let mut reader = TopicReader::open(cluster, &only, None, last_read.as_ref()).await?;
        while !is_found && reader.read_next(|_, event| is_found |= has_type(start, event)).await? {}
    }
    Ok(is_found)
}
