//! What all partitions of a data directory share.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, OnceLock, PoisonError, RwLock},
};

use crate::{
    StoreConfig,
    checkpoint::Checkpoint,
    committer::CommitQueue,
    config::TopicConfig,
    error::Damage,
    files::OpenFiles,
    pending::Buffers,
    storage::{Lock, Storage},
    topics::TopicRecord,
};

/// Selects by name the topics that a committer commits.
pub(crate) type TopicFilter = Box<dyn Fn(&str) -> bool + Send + Sync>;

/// What all partitions of a store share.
pub(crate) struct DataFolder {
    pub(crate) storage: Arc<dyn Storage>,
    pub(crate) files: Arc<OpenFiles>,
    pub(crate) config: StoreConfig,
    /// Configurations of topics that do not set their own.
    pub(crate) defaults: RwLock<BTreeMap<String, String>>,
    pub(crate) recovery_points: Checkpoint,
    pub(crate) log_starts: Checkpoint,
    /// The offset up to which each partition is compacted.
    pub(crate) cleaned: Checkpoint,
    /// The offset below which compaction may have removed records.
    pub(crate) gaps: Checkpoint,
    pub(crate) buffers: Buffers,
    pub(crate) commit_queue: Arc<CommitQueue>,
    /// Selects the topics that the committer commits. `None` before a committer is started.
    pub(crate) background_topics: RwLock<Option<TopicFilter>>,
    /// The first damage that the verifier has found.
    pub(crate) damage: OnceLock<Damage>,
    /// Held until the store is closed.
    pub(crate) lock: Mutex<Option<Lock>>,
}

impl DataFolder {
    /// Whether a committer commits the partitions of a topic.
    pub(crate) fn commits_in_background(&self, topic: &str) -> bool {
        let filter = self.background_topics.read().unwrap_or_else(PoisonError::into_inner);
        filter.as_ref().is_some_and(|filter| filter(topic))
    }

    /// Resolves the configuration of a topic from its own settings and the defaults.
    pub(crate) fn resolve_config(&self, record: &TopicRecord) -> Arc<TopicConfig> {
        let defaults = self.defaults.read().unwrap_or_else(PoisonError::into_inner);
        Arc::new(TopicConfig::resolve(&record.configs, &defaults, &self.config))
    }
}
