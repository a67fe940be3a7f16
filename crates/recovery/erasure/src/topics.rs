//! What an erasure does with the records of each topic.

use std::{borrow::Cow, collections::HashMap, io};

use dibs_decide::State;
use dibs_flow::{CLAIMS_TOPIC, CODES_TOPIC, Place, SETTINGS_TOPIC, Settings, places};
use dibs_log::{
    Store,
    batch::{Batch, DEAD_LETTER_SUFFIX, Record, Replacement},
    records::RecordReader,
};
use dibs_model::Command;
use dibs_presses::PRESSES_TOPIC;
use dibs_saga::{
    MAX_INPUT, MAX_REPLY, SAGAS_TOPIC,
    runtime::{SNAPSHOTS_TOPIC, convert_snapshots, is_from_saga},
};

use crate::{
    json,
    records::{Erasure, SUBJECT},
    report::{RecordCounts, Remarks, Report},
    search::{Finding, Format},
    verdicts::VerdictCheck,
};

/// Headers whose values a program makes from numbers.
const GENERATED_HEADERS: [&str; 3] = ["ce_id", "ce_source", "traceparent"];

pub(crate) struct Converter<'a> {
    erasure: &'a Erasure,
    /// Number of partitions of `dibs.claims`.
    partitions: u32,
    check: VerdictCheck,
    /// The converted snapshots of the sagas, by partition and key. A snapshot has several records.
    snapshots: Vec<HashMap<String, Vec<u8>>>,
    pub(crate) report: Report,
    pub(crate) remarks: Remarks,
}

impl<'a> Converter<'a> {
    pub(crate) fn new(erasure: &'a Erasure, partitions: u32) -> Converter<'a> {
        Converter {
            erasure,
            partitions,
            check: VerdictCheck::default(),
            snapshots: Vec::new(),
            report: Report::new(),
            remarks: Remarks::default(),
        }
    }

    /// Prepares the conversion of all topics in a data directory.
    pub(crate) fn of_folder(store: &Store, erasure: &'a Erasure) -> anyhow::Result<Converter<'a>> {
        let mut converter = Converter::new(erasure, places(store).count() as u32);
        for log in store.topic(SNAPSHOTS_TOPIC).iter().flat_map(|topic| topic.partitions()) {
            let mut records = HashMap::new();
            RecordReader::of_all_records(log.clone(), 0).pass_all(|entry| {
                let key = String::from_utf8_lossy(entry.key.unwrap_or_default()).into_owned();
                records.insert(key, entry.value.unwrap_or_default().to_vec());
            })?;
            let converted =
                convert_snapshots(records, &mut |place, text| converter.convert_saga_text(place.saga, text))?;
            converter.snapshots.push(converted);
        }
        Ok(converter)
    }

    /// Whether a record has changed so far.
    pub(crate) fn has_erased(&self) -> bool {
        self.report.values().any(|records| records.erased > 0)
    }

    /// The state of a partition of the log after its converted batches.
    pub(crate) fn state(&self, partition: u32) -> Option<&State> {
        self.check.converted(partition)
    }

    /// Returns the input or reply of a saga without the selected users. `None` if it stays.
    pub(crate) fn convert_saga_text(&mut self, saga: &str, text: &[u8]) -> Option<Vec<u8>> {
        let new = self.erasure.json(text).filter(|new| fits_saga(text, new));
        let after = new.as_deref().unwrap_or(text);

        let search = &self.erasure.search;
        let owner = json::member(after, "user").unwrap_or_default();
        let found =
            search.in_part(after, Format::Foreign, &owner).max(search.in_text(saga.as_bytes(), &owner));
        let is_left = self.record_finding(SNAPSHOTS_TOPIC, found, &owner);
        RecordCounts { erased: new.is_some().into(), left: is_left.into() }
            .add_to(&mut self.report, SNAPSHOTS_TOPIC);
        new
    }

    /// Returns the contents of a record without the selected users. `None` if it stays.
    pub(crate) fn convert_record(&mut self, topic: &str, record: &Record<'_>) -> Option<Replacement> {
        let new = self.replacement(topic, record);
        let is_left = self.record_leftovers(topic, record, new.as_ref());
        RecordCounts { erased: new.is_some().into(), left: is_left.into() }.add_to(&mut self.report, topic);
        new
    }

    /// Whether a record names a selected user.
    pub(crate) fn names_user(&self, topic: &str, record: &Record<'_>) -> bool {
        self.replacement(topic, record).is_some() || self.search(topic, record, None).0 == Finding::Id
    }

    /// Returns the batch with the selected users erased, or `None` if it needs no change. Counts the erased
    /// records in the report, and those in which an id is left.
    pub(crate) fn convert_batch(
        &mut self,
        topic: &str,
        partition: u32,
        batch: &Batch<'_>,
    ) -> io::Result<Option<Vec<u8>>> {
        if is_only_searched(topic) && self.erasure.search.is_empty() {
            return Ok(None);
        }
        if topic == SNAPSHOTS_TOPIC {
            return batch
                .convert_records(&mut |record| self.snapshot_part(partition, record))
                .map_err(io::Error::other);
        }

        let mut counts = RecordCounts::default();
        let converted = batch.convert_records(&mut |record| {
            let new = self.replacement(topic, record);
            counts.erased += u64::from(new.is_some());
            counts.left += u64::from(self.record_leftovers(topic, record, new.as_ref()));
            new
        });

        // A batch that cannot be read stays as it is, and may contain anything.
        if converted.is_err() {
            counts = RecordCounts { erased: 0, left: 1 };
        }
        counts.add_to(&mut self.report, topic);
        let converted = converted.unwrap_or_default();

        // The converted claims must get the same verdicts as the original ones.
        if topic == CLAIMS_TOPIC {
            let place = Place { number: partition, partitions: self.partitions };
            let new = Batch::parse(converted.as_deref().unwrap_or(batch.bytes)).map_err(io::Error::other)?;
            self.check.compare(place, batch, &new).map_err(io::Error::other)?;
        }
        Ok(converted)
    }

    /// Returns whether a record still has a selected user after its conversion, and records what only
    /// resembles one.
    fn record_leftovers(&mut self, topic: &str, record: &Record<'_>, new: Option<&Replacement>) -> bool {
        let (found, owner) = self.search(topic, record, new);
        self.record_finding(topic, found, &owner)
    }

    /// Returns whether the finding is an id. `owner` is the user whose record was searched.
    fn record_finding(&mut self, topic: &str, found: Finding, owner: &str) -> bool {
        if found == Finding::Lookalike && !is_only_searched(topic) {
            self.remarks.lookalikes.insert(topic.to_owned());
        }
        if !owner.is_empty() && self.erasure.search.is_similar(owner) {
            self.remarks.similar.insert(owner.to_owned());
        }
        found == Finding::Id
    }

    /// Searches a record for the ids of selected users, as the record is after its replacement by `new`.
    /// Returns the most certain finding, and the record's field `user`, which may be empty.
    fn search(&self, topic: &str, record: &Record<'_>, new: Option<&Replacement>) -> (Finding, String) {
        let search = &self.erasure.search;
        if search.is_empty() {
            return (Finding::Nothing, String::new());
        }

        let format = format_of(topic, record);
        let (record, headers) = record.replaced(new);
        if topic == SETTINGS_TOPIC {
            // Only what staff have typed can contain an id. The key counts only if the whole value is typed
            // text, which `typed_text` then borrows.
            let typed =
                Settings::typed_text(record.key.unwrap_or_default(), record.value.unwrap_or_default());
            let key = record.key.filter(|_| matches!(typed, Some(Cow::Borrowed(_))));
            let parts = key.into_iter().chain(typed.as_deref()).map(|part| search.in_part(part, format, ""));
            return (parts.max().unwrap_or(Finding::Nothing), String::new());
        }

        let owner = record.value.and_then(|value| json::member(value, "user")).unwrap_or_default();
        let parts = [record.key, record.value].into_iter().flatten();
        let in_parts = parts.map(|part| search.in_part(part, format, &owner));
        let in_headers =
            headers.iter().filter(|header| !GENERATED_HEADERS.contains(&header.name)).map(|header| {
                let value = header.value.unwrap_or_default();
                match header.name {
                    SUBJECT => search.in_part(value, format, &owner),
                    // Headers often have counts and offsets, so a mere lookalike of an id is ignored there.
                    _ if search.in_text(value, &owner) == Finding::Id => Finding::Id,
                    _ => Finding::Nothing,
                }
            });
        (in_parts.chain(in_headers).max().unwrap_or(Finding::Nothing), owner.into_owned())
    }

    fn replacement(&self, topic: &str, record: &Record<'_>) -> Option<Replacement> {
        match topic {
            _ if is_only_searched(topic) => None,
            _ if topic.strip_suffix(DEAD_LETTER_SUFFIX).unwrap_or(topic) == CLAIMS_TOPIC => {
                self.erasure.command(record)
            }
            PRESSES_TOPIC => self.erasure.press(record),
            SAGAS_TOPIC => self
                .erasure
                .event(record)
                .filter(|new| fits_saga(record.value.unwrap_or_default(), &new.value)),
            _ if is_from_dibs(record) => self.erasure.event(record),
            _ if dibs_dead_letters::is_dead_letter_topic(topic) => self.erasure.letter(record),
            _ => None,
        }
    }

    /// Parts of deleted or incomplete snapshots become empty. Nobody reads them, but they are still in the
    /// files.
    fn snapshot_part(&self, partition: u32, record: &Record<'_>) -> Option<Replacement> {
        let key = String::from_utf8_lossy(record.key?);
        let value = self.snapshots.get(partition as usize)?.get(&*key).cloned().unwrap_or_default();
        (record.value? != value).then(|| Replacement { value, ..Replacement::default() })
    }
}

/// Whether a topic has no users. An id can only be in the name of a key, a group or the like.
fn is_only_searched(topic: &str) -> bool {
    topic.starts_with("__") || [CODES_TOPIC, SETTINGS_TOPIC].contains(&topic)
}

fn format_of(topic: &str, record: &Record<'_>) -> Format {
    let is_own = match topic.strip_suffix(DEAD_LETTER_SUFFIX).unwrap_or(topic) {
        CLAIMS_TOPIC => record.value.is_some_and(|value| Command::decode(value).is_ok()),
        PRESSES_TOPIC => true,
        _ => is_only_searched(topic) || is_event(record),
    };
    if is_own { Format::Own } else { Format::Foreign }
}

/// Whether a record is an event of Dibs, in whichever topic.
fn is_event(record: &Record<'_>) -> bool {
    let sources = record.headers.iter().filter(|header| header.name == "ce_source");
    sources.filter_map(|header| header.value).any(|source| source == b"dibs" || source.starts_with(b"dibs/"))
}

/// Whether a record is an event of Dibs, or a command or an outcome of a saga.
fn is_from_dibs(record: &Record<'_>) -> bool {
    is_event(record) || is_from_saga(record)
}

/// Whether the sagas treat both strings alike. They ignore inputs and replies above a size.
fn fits_saga(old: &[u8], new: &[u8]) -> bool {
    [MAX_INPUT, MAX_REPLY].iter().all(|limit| (old.len() <= *limit) == (new.len() <= *limit))
}
