//! Remembers which log the data folder copies. A copy must never continue from another log.

use dibs_client::TopicDescription;
use dibs_flow::CLAIMS_TOPIC;
use dibs_log::{Store, folder::COPIED_TOPICS_FILE};

use crate::ClusterError;

/// Creates the local topics. Refuses a folder with another log.
pub(crate) fn prepare(store: &Store, topics: &[TopicDescription]) -> Result<(), ClusterError> {
    let failed = |why: &dyn std::fmt::Display| ClusterError::Copy(why.to_string());
    let lines = topics.iter().map(|t| format!("{} {}\n", t.name, t.id.unwrap_or_default()));
    let current: String = lines.collect();
    match store.get(COPIED_TOPICS_FILE).map_err(|e| failed(&e))? {
        Some(copied) if copied == current.as_bytes() => {}
        Some(copied) => {
            return Err(ClusterError::OtherLog(String::from_utf8_lossy(&copied).trim().replace('\n', ", ")));
        }
        None if store.topic(CLAIMS_TOPIC).is_some() => return Err(ClusterError::OwnLog),
        None => store.put(COPIED_TOPICS_FILE, current.as_bytes()).map_err(|e| failed(&e))?,
    }
    for topic in topics {
        if store.topic(&topic.name).is_none() {
            store.create_topic(&topic.name, topic.partitions.len() as u32).map_err(|e| failed(&e))?;
        }
    }
    Ok(())
}
