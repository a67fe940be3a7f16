//! Intake topics in the data directory.

use std::{
    collections::BTreeMap,
    ops::ControlFlow,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use dibs_decide::{Campaign, State, Stop};
use dibs_log::{
    PartitionLog, Store, TimestampType,
    folder::INTAKE_FILE,
    records::{Isolation, RecordReader},
};
use dibs_model::{CampaignId, Offset, Timestamp};
use futures_util::future::BoxFuture;

use super::{
    campaigns::{has_ended, subscriptions},
    position::{Position, Progress},
    topics::{FoundTopic, IntakeError, IntakeReader, IntakeTopics, Visit, blocking},
};
use crate::flow::Flow;

/// Bytes of a topic read at a time.
const CHUNK_BYTES: usize = 256 * 1024;

/// The topics of a data directory.
pub struct LocalTopics {
    store: Arc<Store>,
    positions: Arc<Mutex<Positions>>,
}

/// Offset in each topic up to which the claims are answered.
#[derive(Default)]
struct Positions {
    /// By campaign and partition, with the topic's id: a topic that was deleted and created again is read
    /// from its start.
    next: BTreeMap<(CampaignId, u32), (String, Position)>,
    changed: bool,
}

impl LocalTopics {
    /// Reads the saved positions.
    pub fn open(store: &Arc<Store>) -> LocalTopics {
        let bytes = store.get(INTAKE_FILE).unwrap_or_else(|error| {
            tracing::warn!(%error, "the positions in intake topics cannot be read: reading from the start");
            None
        });
        let text = String::from_utf8_lossy_owned(bytes.unwrap_or_default());
        let positions = Positions { next: text.lines().filter_map(parse_line).collect(), changed: false };
        LocalTopics { store: store.clone(), positions: Arc::new(Mutex::new(positions)) }
    }

    /// Whether the claims of all records in the intake topics are answered. The records of a paused campaign
    /// or part wait, and do not count.
    pub async fn is_drained(&self, flow: &Arc<Flow>) -> Result<bool, IntakeError> {
        for subscription in subscriptions(flow) {
            let id = subscription.campaign.as_str();
            let has = |test: fn(&Campaign) -> bool| flow.partition(id).state().campaign(id).is_some_and(test);
            if has(Campaign::is_paused) {
                continue;
            }
            let Some(status) = subscription.fetch_status(flow, self).await? else { continue };
            let has_paused_part =
                has(|campaign| campaign.stopped_parts().any(|(_, stop)| stop == Stop::Paused));
            let paused = if has_paused_part { status.held } else { 0 };
            if status.lag > paused {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// The campaigns of a state that have not read their intake topic to its end, each with that topic. For a
    /// folder that no server uses.
    pub async fn find_unread(&self, state: &State) -> Result<Vec<(CampaignId, String)>, IntakeError> {
        let mut unread = Vec::new();
        for campaign in state.with_intake().filter(|campaign| !has_ended(campaign, state)) {
            let Some(intake) = &campaign.spec().intake else { continue };
            let Some(topic) = self.find(&intake.topic).await? else { continue };

            let positions = self.positions(campaign.id(), &topic).await?;
            let starts =
                self.starts(&topic, intake.since_opening.then_some(campaign.spec().opens_at)).await?;
            let next =
                (0..).zip(starts).map(|(n, start)| positions.get(&n).map_or(start, |saved| saved.next));
            if next.zip(self.ends(&topic).await?).any(|(next, end)| next < end) {
                unread.push((campaign.id().clone(), topic.name));
            }
        }
        Ok(unread)
    }

    fn log(&self, topic: &FoundTopic, partition: u32) -> Result<Arc<PartitionLog>, IntakeError> {
        self.store.partition(&topic.name, partition).ok_or(IntakeError::Deleted)
    }

    fn logs(&self, topic: &FoundTopic) -> Result<Vec<Arc<PartitionLog>>, IntakeError> {
        (0..topic.partitions).map(|partition| self.log(topic, partition)).collect()
    }
}

impl IntakeTopics for LocalTopics {
    fn find<'a>(&'a self, topic: &'a str) -> BoxFuture<'a, Result<Option<FoundTopic>, IntakeError>> {
        let found = |t: Arc<dibs_log::Topic>| FoundTopic {
            name: topic.to_owned(),
            id: t.id().to_string(),
            partitions: t.partitions().len() as u32,
        };
        Box::pin(async move { Ok(self.store.topic(topic).map(found)) })
    }

    fn names(&self) -> BoxFuture<'_, Result<Vec<String>, IntakeError>> {
        Box::pin(async { Ok(self.store.topics().into_iter().map(|(name, _)| name).collect()) })
    }

    fn starts<'a>(
        &'a self,
        topic: &'a FoundTopic,
        since: Option<Timestamp>,
    ) -> BoxFuture<'a, Result<Vec<Offset>, IntakeError>> {
        let logs = self.logs(topic);
        Box::pin(blocking(move || logs?.iter().map(|log| first_since(log, since)).collect()))
    }

    fn ends<'a>(&'a self, topic: &'a FoundTopic) -> BoxFuture<'a, Result<Vec<Offset>, IntakeError>> {
        Box::pin(async { Ok(self.logs(topic)?.iter().map(|log| log.last_stable_offset()).collect()) })
    }

    fn open<'a>(
        &'a self,
        topic: &'a FoundTopic,
        partition: u32,
        next: Offset,
    ) -> BoxFuture<'a, Result<Box<dyn IntakeReader>, IntakeError>> {
        Box::pin(async move {
            let log = self.log(topic, partition)?;
            let reader = RecordReader::new(log.clone(), next, Isolation::Committed);
            Ok(Box::new(LocalReader { log, reader }) as Box<dyn IntakeReader>)
        })
    }

    fn positions<'a>(
        &'a self,
        campaign: &'a CampaignId,
        topic: &'a FoundTopic,
    ) -> BoxFuture<'a, Result<BTreeMap<u32, Position>, IntakeError>> {
        Box::pin(async {
            let positions = lock(&self.positions);
            let saved = positions.next.range((campaign.clone(), 0)..(campaign.clone(), topic.partitions));
            let of_topic = saved.filter(|(_, (topic_id, _))| *topic_id == topic.id);
            Ok(of_topic.map(|((_, partition), (_, position))| (*partition, position.clone())).collect())
        })
    }

    fn set_position(&self, campaign: &CampaignId, topic: &FoundTopic, partition: u32, position: Position) {
        let mut positions = lock(&self.positions);
        positions.next.insert((campaign.clone(), partition), (topic.id.clone(), position));
        positions.changed = true;
    }

    fn save(&self) -> BoxFuture<'_, Result<(), IntakeError>> {
        let text: String = {
            let mut positions = lock(&self.positions);
            if !std::mem::take(&mut positions.changed) {
                return Box::pin(std::future::ready(Ok(())));
            }
            let line = |((campaign, n), (id, position)): (&(CampaignId, u32), &(String, Position))| {
                format!("{campaign} {n} {id} {} {}\n", position.next, position.progress.encode())
            };
            positions.next.iter().map(line).collect()
        };
        let store = self.store.clone();
        let positions = self.positions.clone();
        Box::pin(blocking(move || {
            store.put_file(INTAKE_FILE, text.as_bytes()).map_err(|error| {
                lock(&positions).changed = true;
                IntakeError::Unavailable(format!("cannot write {INTAKE_FILE}: {error}"))
            })
        }))
    }
}

/// Reads a saved position: campaign, partition, id of the topic, offset and progress.
fn parse_line(line: &str) -> Option<((CampaignId, u32), (String, Position))> {
    let mut words = line.splitn(5, ' ');
    let campaign = CampaignId::new(words.next()?).ok()?;
    let partition = words.next()?.parse().ok()?;
    let topic_id = words.next()?.to_owned();
    let next = words.next()?.parse().ok()?;
    let progress = Progress::decode(words.next().unwrap_or_default());
    Some(((campaign, partition), (topic_id, Position { next, progress })))
}

/// Offset of the first record that is not earlier than `since`.
fn first_since(log: &PartitionLog, since: Option<Timestamp>) -> Result<Offset, IntakeError> {
    let Some(since) = since else { return Ok(log.log_start_offset()) };
    // Read first: records that arrive during the search must not be skipped.
    let end = log.high_watermark();
    let found = log.offset_for_timestamp(since.0).map_err(IntakeError::unavailable)?;
    Ok(found.map_or(end, |(offset, _)| offset))
}

fn lock(positions: &Mutex<Positions>) -> MutexGuard<'_, Positions> {
    positions.lock().unwrap_or_else(PoisonError::into_inner)
}

struct LocalReader {
    log: Arc<PartitionLog>,
    reader: RecordReader,
}

impl IntakeReader for LocalReader {
    fn readable(&mut self) -> BoxFuture<'_, Result<(), IntakeError>> {
        Box::pin(async {
            loop {
                let seen = self.log.high_watermark();
                if self.has_backlog() {
                    return Ok(());
                }
                // The end of a transaction is a record too.
                self.log.committed(seen).await.map_err(|_| IntakeError::Deleted)?;
            }
        })
    }

    fn read(&mut self, visit: &mut Visit<'_>) -> Result<(), IntakeError> {
        let has_append_time = self.log.config().timestamp_type == TimestampType::LogAppendTime;
        self.reader.fill(CHUNK_BYTES).map_err(IntakeError::unavailable)?;
        let passed = self.reader.pass(|record| {
            visit(record, has_append_time);
            ControlFlow::Continue(())
        });
        passed.map_err(IntakeError::unavailable)
    }

    fn next_offset(&self) -> Offset {
        self.reader.next_offset()
    }

    fn has_backlog(&self) -> bool {
        !self.reader.is_at_end()
    }
}
