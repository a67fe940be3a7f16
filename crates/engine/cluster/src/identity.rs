//! Remembers which log the data directory copies. A replica must never continue from another log.

use std::fmt::Display;

use dibs_flow::CLAIMS_TOPIC;
use dibs_log::{
    Store,
    folder::{COPIED_TOPICS_FILE, MOVED_FILE},
};
use uuid::Uuid;

use crate::ClusterError;

/// A topic of the shared log.
pub(crate) struct CopiedTopic {
    pub(crate) name: String,
    pub(crate) id: Uuid,
    pub(crate) partitions: u32,
}

/// Rejects a folder with another log. Otherwise records the topics, and creates their replicas.
pub(crate) fn prepare(store: &Store, topics: &[CopiedTopic]) -> Result<(), ClusterError> {
    let current: String = topics.iter().map(|topic| format!("{} {}\n", topic.name, topic.id)).collect();
    match store.get(COPIED_TOPICS_FILE).map_err(ClusterError::copy)? {
        Some(copied) if copied == current.as_bytes() => {}
        Some(copied) => {
            return Err(ClusterError::OtherLog(String::from_utf8_lossy(&copied).trim().replace('\n', ", ")));
        }
        None if store.topic(CLAIMS_TOPIC).is_some() => return Err(ClusterError::OwnLog),
        None => store.put_file(COPIED_TOPICS_FILE, current.as_bytes()).map_err(ClusterError::copy)?,
    }
    create_topics(store, topics)
}

/// Keeps a single server from starting on a folder. It would give out the same coupons as the nodes.
pub(crate) fn mark_as_copy(store: &Store, place_of_log: impl Display) -> Result<(), ClusterError> {
    store.put_file(MOVED_FILE, place_of_log.to_string().as_bytes()).map_err(ClusterError::copy)
}

/// Creates the topics that the folder lacks.
pub(crate) fn create_topics(store: &Store, topics: &[CopiedTopic]) -> Result<(), ClusterError> {
    topics
        .iter()
        .try_for_each(|topic| store.create_topic(&topic.name, topic.partitions).map_err(ClusterError::copy))
}

/// The id of the shared `dibs.claims` that the folder copies. `None` if the folder copies none.
pub fn copied_id(store: &Store) -> Result<Option<Uuid>, ClusterError> {
    let copied = store.get(COPIED_TOPICS_FILE).map_err(ClusterError::copy)?.unwrap_or_default();
    let id = |line: &str| line.strip_prefix(CLAIMS_TOPIC)?.strip_prefix(' ')?.parse().ok();
    Ok(String::from_utf8_lossy(&copied).lines().find_map(id))
}
