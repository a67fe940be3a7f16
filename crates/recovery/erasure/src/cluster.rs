//! Erases users in a Kafka cluster, while its nodes run (docs/decisions/0026).
//!
//! The steps follow the flow of the data, so that no step gets old ids from an earlier one. Each can be
//! repeated.

mod brokers;
mod partitions;
mod segments;
mod session;

use std::{collections::BTreeSet, sync::Arc};

use anyhow::{Context, bail};
use dibs_client::{ClientConfig, TopicDescription, TopicPartition, batch::Record};
use dibs_cluster::{HISTORY_TOPIC, HistoryWriter, INSTALLATION_TOPIC, Replaced};
use dibs_dead_letters::{Handled, is_dead_letter_topic};
use dibs_decide::State;
use dibs_flow::{CLAIMS_TOPIC, CODES_TOPIC, Flow, SETTINGS_TOPIC, now};
use dibs_ledger::Ledger;
use dibs_log::batch::DEAD_LETTER_SUFFIX;
use dibs_presses::PRESSES_TOPIC;
use dibs_saga::{
    SAGAS_TOPIC, TextPlace,
    runtime::{SNAPSHOTS_TOPIC, replace_texts},
};
use futures_util::future::LocalBoxFuture;

pub(crate) use self::brokers::BrokerErasure;
use self::partitions::{Edit, Truncation};
pub use self::session::ClusterErasure;
use crate::{
    eraser::{Eraser, UNCHANGED},
    files,
    online::{await_ledger, check_openings, survey_and_cancel},
    records::Erasure,
    report::{Erased, RecordCounts, Remarks, Report},
    request::Request,
    topics::Converter,
};

/// What a node knows about its cluster.
#[derive(Clone)]
pub struct ClusterSettings {
    /// How to connect to it.
    pub client: ClientConfig,
    /// Where events are published.
    pub events: Option<String>,
}

/// The topics that an erasure looks at.
#[derive(Default)]
struct Topics {
    log: Vec<TopicDescription>,
    letters: Vec<TopicDescription>,
    presses: Vec<TopicDescription>,
    sagas: Vec<TopicDescription>,
    /// Topics with consumers, to which a copy would be a second event.
    events: Vec<TopicDescription>,
    /// Topics without users, which are only searched.
    settings: Vec<TopicDescription>,
}

impl Topics {
    /// Sorts the cluster's topics by how an erasure treats them. `events` names the topic of coupon events,
    /// and `truncated` the further topics of `--truncate`.
    async fn find(
        cluster: &ClusterErasure,
        events: Option<&str>,
        truncated: &[String],
    ) -> anyhow::Result<Topics> {
        let mut topics = Topics::default();
        for topic in cluster.cluster().topics(None, false).await?.into_iter().flatten() {
            let original = topic.name.strip_suffix(DEAD_LETTER_SUFFIX).unwrap_or(&topic.name);
            let is_dibs_topic = topic.name.starts_with("dibs.") || events == Some(original);
            match &*topic.name {
                INSTALLATION_TOPIC => {}
                CLAIMS_TOPIC | HISTORY_TOPIC => topics.log.push(topic),
                CODES_TOPIC | SETTINGS_TOPIC => topics.settings.push(topic),
                PRESSES_TOPIC => topics.presses.push(topic),
                SAGAS_TOPIC | SNAPSHOTS_TOPIC => topics.sagas.push(topic),
                name if is_dibs_topic && is_dead_letter_topic(name) => topics.letters.push(topic),
                _ if is_dibs_topic || truncated.contains(&topic.name) => topics.events.push(topic),
                _ => {}
            }
        }

        match truncated.iter().find(|name| topics.events.iter().all(|topic| topic.name != **name)) {
            Some(name) => bail!("--truncate: {name} does not exist, or Dibs erases in it without this flag"),
            None => Ok(topics),
        }
    }

    /// The topics beside the log whose old records are deleted.
    fn rewritten(&self) -> Vec<TopicDescription> {
        [&self.letters[..], &self.presses, &self.sagas].concat()
    }
}

fn partitions(topics: &[TopicDescription]) -> impl Iterator<Item = TopicPartition> {
    topics.iter().flat_map(|topic| topic.partitions.iter().map(|p| TopicPartition::new(&topic.name, p.index)))
}

/// Runs one erasure, from the connection to the report.
pub fn erase_in_cluster<'a>(
    settings: ClusterSettings,
    eraser: &'a Eraser,
    flow: Arc<Flow>,
    request: &'a Request,
) -> LocalBoxFuture<'a, anyhow::Result<Erased>> {
    Box::pin(async move {
        let mut cluster = ClusterErasure::connect(settings.client).await.context(UNCHANGED)?;
        let topics =
            Topics::find(&cluster, settings.events.as_deref(), &request.truncate).await.context(UNCHANGED)?;

        let steps = async {
            if !request.dry_run {
                cluster.begin(&topics.rewritten()).await.context(UNCHANGED)?;
            }
            let (survey, cancelled) = survey_and_cancel(flow, request).await.context(UNCHANGED)?;

            let erasure = &Erasure::new(survey);
            Steps {
                cluster: &cluster,
                eraser,
                erasure,
                request,
                report: Report::new(),
                remarks: Remarks::default(),
            }
            .run(&topics, cancelled)
            .await
            .context("the erasure is not finished. Remove this cause, and run it again")
        };
        let result = steps.await;

        cluster.end(result.is_ok()).await;
        result
    })
}

struct Steps<'a> {
    cluster: &'a ClusterErasure,
    eraser: &'a Eraser,
    erasure: &'a Erasure,
    request: &'a Request,
    report: Report,
    remarks: Remarks,
}

impl<'a> Steps<'a> {
    async fn run(mut self, topics: &Topics, cancelled: usize) -> anyhow::Result<Erased> {
        // Before the log, because the nodes renew their copies of the dead letters with it.
        let with_letters = self.move_records(&topics.letters).await?;
        let converters = self.replace_log(&with_letters).await?;
        let rows = if self.request.dry_run { 0 } else { self.finish_log(&converters).await? };
        drop(converters);
        let notes = self.erase_after_log(topics).await?;
        files::report_others(&self.eraser.folder, None, &self.erasure.search, &mut self.report)?;
        let result = self.eraser.describe(self.request, rows, cancelled)
            + &notes
            + &self.remarks.describe(&self.erasure.survey);
        Ok(Erased { report: self.report, result })
    }

    /// Erases in the topics that get their ids from the log. Returns a line for each one that is not
    /// truncated.
    async fn erase_after_log(&mut self, topics: &Topics) -> anyhow::Result<String> {
        self.move_records(&topics.presses).await?;
        self.replace_sagas(&topics.sagas).await?;
        self.move_records(&topics.settings).await?;

        let mut notes = String::new();
        for partition in partitions(&topics.events) {
            if let Some(group) = self.truncate(&partition).await? {
                notes += &format!(
                    "\n{partition} is not truncated, because the group {group} has not read so far."
                );
            }
        }
        Ok(notes)
    }

    fn converter(&self) -> Converter<'a> {
        Converter::new(self.erasure, self.cluster.partitions())
    }

    fn add(&mut self, converter: &Converter<'_>) {
        converter.report.iter().for_each(|(topic, counts)| counts.add_to(&mut self.report, topic));
        self.remarks.add(&converter.remarks);
    }

    /// Rewrites each partition that names a selected user: it appends converted copies of all records, and
    /// deletes the originals. So the records *move* to new offsets. Returns these partitions.
    async fn move_records(
        &mut self,
        topics: &[TopicDescription],
    ) -> anyhow::Result<BTreeSet<TopicPartition>> {
        let mut moved = BTreeSet::new();
        for partition in partitions(topics) {
            // The first pass only counts, so that a partition without a selected user stays as it is.
            let mut converter = self.converter();
            self.cluster
                .scan(&partition, &mut |record| drop(converter.convert_record(&partition.topic, record)))
                .await?;
            self.add(&converter);
            if self.request.dry_run || !converter.has_erased() {
                continue;
            }

            let handled = match is_dead_letter_topic(&partition.topic) {
                true => Some(Handled::read(self.cluster.cluster(), topics).await?),
                false => None,
            };
            let mut edit = |record: &Record<'_>| {
                // Drop dead-lettered records that staff have handled. At a new offset, they would count as
                // open again.
                let is_handled = handled
                    .as_ref()
                    .is_some_and(|handled| handled.contains(&partition, record.offset as i64));
                if is_handled {
                    return Edit::Drop;
                }
                converter.convert_record(&partition.topic, record).map_or(Edit::Keep, Edit::Replace)
            };
            self.cluster.move_records(&partition, &mut edit).await?;
            moved.insert(partition);
        }
        Ok(moved)
    }

    /// Replaces the partitions of the log by converted copies. A partition needs that if it names a selected
    /// user, or if its dead-letter partition is among the `moved` ones.
    ///
    /// Returns the converter of each partition, which holds its decided state.
    async fn replace_log(&mut self, moved: &BTreeSet<TopicPartition>) -> anyhow::Result<Vec<Converter<'a>>> {
        let began = now();
        let mut converters = Vec::new();
        let mut writers = Vec::new();
        for number in 0..self.cluster.partitions() {
            // A dry run tells whether the partition changes at all.
            let is_dry_run = true;
            let (_, converter) = self.convert_history(number, is_dry_run).await?;
            let letters = TopicPartition::new(format!("{CLAIMS_TOPIC}{DEAD_LETTER_SUFFIX}"), number as i32);
            let must_be_replaced = converter.has_erased() || moved.contains(&letters);
            if self.request.dry_run || !must_be_replaced {
                converters.push(converter);
                continue;
            }

            // A converter holds the state of its partition twice, so free that before the next pass.
            drop(converter);
            let is_dry_run = false;
            let (writer, converter) = self.convert_history(number, is_dry_run).await?;
            converters.push(converter);
            writers.push((number, writer));
        }

        // The commit pauses the nodes, which must not happen near the opening of a campaign.
        if !writers.is_empty() {
            check_openings(&states_of(&converters), began)?;
        }

        // Commit all partitions right after each other, so that the nodes pause only once.
        for (number, writer) in &mut writers {
            let converter = &mut converters[*number as usize];
            writer.commit(&mut |batch| converter.convert_batch(CLAIMS_TOPIC, *number, batch)).await?;
        }

        for converter in &converters {
            self.add(converter);
        }
        Ok(converters)
    }

    /// Passes a partition of the log through a new converter. The result counts only after the writer's
    /// commit.
    async fn convert_history(
        &self,
        number: u32,
        is_dry_run: bool,
    ) -> anyhow::Result<(HistoryWriter, Converter<'a>)> {
        let mut writer = HistoryWriter::open(self.cluster.cluster(), number, is_dry_run).await?;
        let mut converter = self.converter();
        writer.convert_batches(&mut |batch| converter.convert_batch(CLAIMS_TOPIC, number, batch)).await?;
        Ok((writer, converter))
    }

    /// Renames the winners in the ledger, and deletes the replaced records. Returns the number of changed
    /// rows.
    async fn finish_log(&self, converters: &[Converter<'_>]) -> anyhow::Result<usize> {
        let ledger = self.eraser.open_ledger().await?;
        let finish = async {
            let mut replaced = Vec::new();
            for number in 0..self.cluster.partitions() {
                if let Some(part) = Replaced::find(self.cluster.cluster(), number).await? {
                    // From then on, no issuer can write old names. It also proves that a node can read the
                    // history.
                    await_ledger(&ledger, number, part.end() + 1).await?;
                    replaced.push(part);
                }
            }
            let rows = self.eraser.rename_winners(&ledger, &states_of(converters)).await?;
            for part in &replaced {
                part.delete(self.cluster.cluster()).await?;
            }
            Ok(rows)
        };
        let rows = finish.await;
        ledger.close().await;
        rows
    }

    async fn replace_sagas(&mut self, topics: &[TopicDescription]) -> anyhow::Result<()> {
        let mut converter = self.converter();
        let mut in_log = RecordCounts::default();
        for partition in partitions(topics).filter(|partition| partition.topic == SAGAS_TOPIC) {
            let mut count =
                |record: &Record<'_>| in_log.erased += u64::from(converter.names_user(SAGAS_TOPIC, record));
            self.cluster.scan(&partition, &mut count).await?;
        }

        if !topics.is_empty() {
            let convert =
                &mut |place: TextPlace<'_>, text: &[u8]| converter.convert_saga_text(place.saga, text);
            replace_texts(self.cluster.cluster(), convert, in_log.erased > 0, self.request.dry_run).await?;
        }

        in_log.add_to(&mut self.report, SAGAS_TOPIC);
        self.add(&converter);
        Ok(())
    }

    /// Counts the records that name a selected user. If `--truncate` names the topic, it deletes them and all
    /// earlier ones.
    ///
    /// A consumer group that has not read them yet prevents the deletion. Its name is then returned.
    async fn truncate(&mut self, partition: &TopicPartition) -> anyhow::Result<Option<String>> {
        let converter = self.converter();
        let mut found = 0;
        let mut end = 0;
        let mut count = |record: &Record<'_>| {
            if converter.names_user(&partition.topic, record) {
                found += 1;
                end = record.offset + 1;
            }
        };
        self.cluster.scan(partition, &mut count).await?;

        let is_requested = self.request.truncate.contains(&partition.topic);
        let mut group_behind = None;
        if is_requested
            && found > 0
            && !self.request.dry_run
            && let Truncation::Unread(group) = self.cluster.truncate(partition, end).await?
        {
            group_behind = Some(group);
        }

        let counts = if is_requested && group_behind.is_none() {
            RecordCounts { erased: found, left: 0 }
        } else {
            RecordCounts { erased: 0, left: found }
        };
        counts.add_to(&mut self.report, &partition.topic);
        Ok(group_behind)
    }
}

/// The state of each partition that has records. `converters` has one entry for each partition.
fn states_of<'a>(converters: &'a [Converter<'_>]) -> Vec<(u32, &'a State)> {
    (0..).zip(converters).filter_map(|(number, converter)| Some((number, converter.state(number)?))).collect()
}
