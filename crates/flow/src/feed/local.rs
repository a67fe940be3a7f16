//! Intake topics in the data folder.

use std::{
    collections::BTreeMap,
    ops::ControlFlow,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use dibs_decide::Campaign;
use dibs_log::{
    PartitionLog, Store, TimestampType,
    folder::INTAKE_FILE,
    records::{Entry, Isolation, RecordReader},
};
use dibs_model::{CampaignId, Offset, Timestamp};
use futures_util::future::BoxFuture;

use super::{FoundTopic, IntakePartition, IntakeReader, IntakeTopics, blocking, campaigns};
use crate::flow::Flow;

/// Bytes of a topic read at a time.
const CHUNK_BYTES: usize = 256 * 1024;

/// The topics of a data folder.
pub struct LocalTopics {
    store: Arc<Store>,
    positions: Arc<Mutex<Positions>>,
}

/// Offset in each topic up to which the claims are answered.
#[derive(Default)]
struct Positions {
    /// By campaign and partition, with the topic's id: a topic that was deleted and created again is read from its start.
    next: BTreeMap<(CampaignId, u32), (String, Offset)>,
    changed: bool,
}

impl LocalTopics {
    /// Reads the saved positions.
    pub fn open(store: &Arc<Store>) -> LocalTopics {
        let bytes = store.get(INTAKE_FILE).unwrap_or_else(|error| {
            tracing::warn!(%error, "the positions in intake topics cannot be read: reading from the start");
            None
        });
        let line = |line: &str| {
            let mut words = line.split(' ');
            let key = (CampaignId::new(words.next()?).ok()?, words.next()?.parse().ok()?);
            Some((key, (words.next()?.to_owned(), words.next()?.parse().ok()?)))
        };
        let text = String::from_utf8_lossy(&bytes.unwrap_or_default()).into_owned();
        let positions = Positions { next: text.lines().filter_map(line).collect(), changed: false };
        LocalTopics { store: store.clone(), positions: Arc::new(Mutex::new(positions)) }
    }

    /// Whether the claims of all records in the intake topics are answered. The records of a paused campaign wait, and do not count.
    pub fn is_drained(&self, flow: &Flow) -> bool {
        campaigns(flow).into_iter().all(|(id, intake)| {
            let Some(topic) = self.store.topic(&intake.topic) else { return true };
            let is_read = |log: &Arc<PartitionLog>| {
                let position = lock(&self.positions).next.get(&(id.clone(), log.partition())).cloned();
                let next = position.filter(|(topic_id, _)| *topic_id == topic.id().to_string());
                next.map_or(0, |(_, next)| next) >= log.last_stable_offset()
            };
            topic.partitions().iter().all(is_read)
                || flow.partition(id.as_str()).state().campaign(id.as_str()).is_some_and(Campaign::is_paused)
        })
    }
}

impl IntakeTopics for LocalTopics {
    fn find<'a>(&'a self, topic: &'a str) -> BoxFuture<'a, Result<Option<FoundTopic>, String>> {
        let found = |t: Arc<dibs_log::Topic>| FoundTopic {
            id: t.id().to_string(),
            partitions: t.partitions().len() as u32,
        };
        Box::pin(async move { Ok(self.store.topic(topic).map(found)) })
    }

    fn open<'a>(
        &'a self,
        partition: &'a IntakePartition,
        since: Option<Timestamp>,
    ) -> BoxFuture<'a, Result<Box<dyn IntakeReader>, String>> {
        Box::pin(async move {
            let IntakePartition { campaign, topic, topic_id, number } = partition;
            let log = self.store.partition(topic, *number).ok_or("it was deleted")?;
            let key = (campaign.clone(), *number);
            let saved = lock(&self.positions).next.get(&key).cloned();
            let next = match (saved.filter(|(id, _)| id == topic_id), since) {
                (Some((_, next)), _) => next,
                (None, None) => 0,
                (None, Some(since)) => {
                    let log = log.clone();
                    blocking(move || first_since(&log, since)).await?
                }
            };
            let reader = RecordReader::new(log.clone(), next, Isolation::Committed);
            let (topic_id, positions) = (topic_id.clone(), self.positions.clone());
            Ok(Box::new(LocalReader { log, reader, key, topic_id, positions }) as Box<dyn IntakeReader>)
        })
    }

    fn save(&self) -> BoxFuture<'_, ()> {
        let text: String = {
            let mut positions = lock(&self.positions);
            if !std::mem::take(&mut positions.changed) {
                return Box::pin(std::future::ready(()));
            }
            let line = |((campaign, n), (id, next)): (&(CampaignId, u32), &(String, Offset))| {
                format!("{} {n} {id} {next}\n", campaign.as_str())
            };
            positions.next.iter().map(line).collect()
        };
        let (store, positions) = (self.store.clone(), self.positions.clone());
        Box::pin(blocking(move || {
            if let Err(error) = store.put(INTAKE_FILE, text.as_bytes()) {
                // Costs some claims that are sent again after a crash, and are found to be decided.
                tracing::warn!(%error, "the positions in intake topics cannot be saved");
                lock(&positions).changed = true;
            }
        }))
    }
}

/// Offset of the first record that is not earlier than `since`.
fn first_since(log: &PartitionLog, since: Timestamp) -> Result<Offset, String> {
    // Read first: records that arrive during the search must not be skipped.
    let end = log.high_watermark();
    let found = log.offset_for_timestamp(since.0).map_err(|e| e.to_string())?;
    Ok(found.map_or(end, |(offset, _)| offset))
}

fn lock(positions: &Mutex<Positions>) -> MutexGuard<'_, Positions> {
    positions.lock().unwrap_or_else(PoisonError::into_inner)
}

struct LocalReader {
    log: Arc<PartitionLog>,
    reader: RecordReader,
    key: (CampaignId, u32),
    topic_id: String,
    positions: Arc<Mutex<Positions>>,
}

impl IntakeReader for LocalReader {
    fn read(&mut self, each: &mut dyn FnMut(&Entry<'_>) -> ControlFlow<()>) -> Result<(), String> {
        self.reader.fill(CHUNK_BYTES).and_then(|_| self.reader.pass(each)).map_err(|e| e.to_string())
    }

    fn rewind(&mut self, offset: Offset) {
        self.reader.rewind(offset);
    }

    fn next_offset(&self) -> Offset {
        self.reader.next_offset()
    }

    fn readable(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async {
            loop {
                let seen = self.log.high_watermark();
                if !self.reader.is_at_end() {
                    return;
                }
                // The end of a transaction is a record too.
                self.log.committed(seen).await;
            }
        })
    }

    fn has_append_time(&self) -> bool {
        self.log.config().timestamp_type == TimestampType::LogAppendTime
    }

    fn set_position(&self, next: Offset) {
        let mut positions = lock(&self.positions);
        positions.next.insert(self.key.clone(), (self.topic_id.clone(), next));
        positions.changed = true;
    }
}
