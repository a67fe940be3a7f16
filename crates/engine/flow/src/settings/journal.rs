//! The journal: who changed what (docs/decisions/0037).
//!
//! A write has two records with the same key. The first precedes its effect, so no crash hides a change. The
//! second has its outcome. An erasure does not change this topic, so no entry names a customer, an order or a
//! code.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap, VecDeque},
    ops::Range,
    sync::Arc,
};

use dibs_log::records::Entry;
use dibs_model::{Offset, limits::REQUEST_KEYS};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{Settings, SettingsError};
use crate::continuity::identity::read_record;

/// A record's key is this and the id of its request.
pub(super) const PREFIX: &str = "journal/";

/// What a write does.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Work {
    /// A stable name, such as `restock`.
    pub action: String,
    /// The campaign that it concerns.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub campaign: Option<String>,
    /// What else it concerns, such as an API key or a topic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subject: Option<String>,
    /// The number of units, codes, records or sagas.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub count: Option<u64>,
    /// The number of customers whom it concerns.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub people: Option<u64>,
    /// Whether both numbers are unknown, because the shop's table could not be read.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_use_unknown: bool,
    /// The number of coupons that a recall cannot cancel, because their rows are not found.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub not_found: Option<u64>,
    /// The number of sagas that a recall undoes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sagas: Option<u64>,
    /// The number of refunds that become due.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refunds: Option<u64>,
    /// The fields that get another value.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub changes: Vec<Difference>,
    /// Names of the campaign's hazards that the request accepts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub accepted_hazards: Vec<String>,
}

/// A field before and after a write.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Difference {
    /// Its name in the API.
    pub field: String,
    /// `null` if it had no value.
    pub from: Value,
    /// `null` if it has no value.
    pub to: Value,
}

/// What became of a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    /// It has begun. It still runs, or has ended with a crash or a failure.
    Unknown,
    /// It has taken effect.
    Done,
    /// It has succeeded, and had nothing to change.
    Unchanged,
    /// It was rejected, and leaves its idempotency key free.
    Refused,
}

/// The idempotency key of a write. Hashes stand for the key and the request, which can contain personal data.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RequestKey {
    /// Stands for the caller, the scope and the key.
    pub key: String,
    /// Stands for the request.
    pub digest: String,
    /// The response, which only the same request can read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub answer: Option<String>,
}

/// An entry of the journal.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Journaled {
    /// The id of the request.
    pub request_id: String,
    /// When it began, in ms since the epoch.
    pub at: i64,
    /// Name of the API key. Empty without one.
    pub api_key: String,
    /// What it does.
    pub work: Work,
    /// What became of it.
    pub outcome: Outcome,
    /// Its commands are among these offsets of the campaign's partition.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub offsets: Option<Range<Offset>>,
    /// `None` without an idempotency key.
    #[serde(rename = "mark", default, skip_serializing_if = "Option::is_none")]
    pub request_key: Option<RequestKey>,
}

impl Journaled {
    /// The entry of a write that begins now.
    pub fn begin(request_id: String, api_key: &str, work: Work) -> Journaled {
        Journaled {
            request_id,
            at: crate::clock::now().0,
            api_key: api_key.into(),
            work,
            outcome: Outcome::Unknown,
            offsets: None,
            request_key: None,
        }
    }
}

/// The strings of a definition or a page that an entry has, as JSON.
pub(super) fn typed_text(entry: &[u8]) -> Option<Vec<u8>> {
    let Journaled { work, .. } = serde_json::from_slice(entry).ok()?;
    if !["create", "change", "page"].contains(&&*work.action) {
        return None;
    }
    let values = work.changes.iter().flat_map(|field| [&field.from, &field.to]);
    serde_json::to_vec(&Vec::from_iter(values.filter(|value| !value.is_number()))).ok()
}

/// Where the entries are. They stay on the disk. An entry's number is the offset of its first record.
#[derive(Default)]
pub(super) struct Journal {
    /// The offset of the latest record, by the number of an entry that has changed something or may have.
    entries: BTreeMap<Offset, Offset>,
    /// Numbers by campaign, in order. It can have numbers that `entries` lacks.
    of_campaigns: HashMap<Box<str>, Vec<Offset>>,
    /// Numbers of the entries without an outcome, by request id.
    open: HashMap<Box<str>, Offset>,
    /// The request that has a key, and the offset of its latest record.
    keys: HashMap<Arc<str>, (Box<str>, Offset)>,
    /// Oldest first.
    key_order: VecDeque<Arc<str>>,
    /// The hazards that successful writes have accepted, by campaign.
    accepted: HashMap<Box<str>, BTreeSet<String>>,
}

impl Journal {
    pub(super) fn apply(&mut self, id: &str, record: &Entry<'_>) {
        let Some(Ok(entry)) = record.value.map(serde_json::from_slice::<Journaled>) else { return };
        let number = self.open.remove(id).unwrap_or_else(|| {
            if let Some(campaign) = &entry.work.campaign {
                self.of_campaigns.entry(campaign.as_str().into()).or_default().push(record.offset);
            }
            record.offset
        });
        match entry.outcome {
            Outcome::Unknown | Outcome::Done => self.entries.insert(number, record.offset),
            Outcome::Unchanged | Outcome::Refused => self.entries.remove(&number),
        };
        if entry.outcome == Outcome::Unknown {
            self.open.insert(id.into(), number);
        }
        if let Some(request_key) = &entry.request_key {
            self.assign_key(&request_key.key, id, entry.outcome, record.offset);
        }
        if matches!(entry.outcome, Outcome::Done | Outcome::Unchanged) {
            self.record_acceptance(entry.work);
        }
    }

    fn record_acceptance(&mut self, work: Work) {
        let Some(campaign) = work.campaign else { return };
        if work.action == "delete_draft" {
            self.accepted.remove(campaign.as_str());
        } else if !work.accepted_hazards.is_empty() {
            self.accepted.entry(campaign.into()).or_default().extend(work.accepted_hazards);
        }
    }

    /// The numbers of the latest entries below a number, newest first, each with the offset of its latest
    /// record.
    fn latest(&self, campaign: Option<&str>, below: Offset, limit: usize) -> Vec<(Offset, Offset)> {
        let Some(id) = campaign else {
            let newest_first = self.entries.range(..below).rev();
            return newest_first.take(limit).map(|(number, offset)| (*number, *offset)).collect();
        };

        let numbers = self.of_campaigns.get(id).map_or(&[][..], Vec::as_slice);
        let earlier = &numbers[..numbers.partition_point(|number| *number < below)];
        let listed = earlier.iter().rev().filter_map(|number| Some((*number, *self.entries.get(number)?)));
        listed.take(limit).collect()
    }

    /// The first request with a key keeps it, unless it is rejected.
    fn assign_key(&mut self, key: &str, id: &str, outcome: Outcome, offset: Offset) {
        match (self.keys.get_mut(key), outcome) {
            (Some((owner, _)), _) if **owner != *id => {}
            (Some(_), Outcome::Refused) => {
                let place = self.key_order.iter().rposition(|other| **other == *key);
                self.key_order.remove(place.expect("both have the same keys"));
                self.keys.remove(key);
            }
            (Some((_, latest)), _) => *latest = offset,
            (None, Outcome::Refused) => {}
            (None, _) => {
                let key = Arc::<str>::from(key);
                self.keys.insert(key.clone(), (id.into(), offset));
                self.key_order.push_back(key);
                if self.key_order.len() > REQUEST_KEYS {
                    self.key_order.pop_front().and_then(|oldest| self.keys.remove(&oldest));
                }
            }
        }
    }
}

impl Settings {
    /// The names of the hazards that writes to this campaign have accepted.
    pub fn accepted_hazards(&self, campaign: &str) -> BTreeSet<String> {
        self.current().journal.accepted.get(campaign).cloned().unwrap_or_default()
    }
}

/// These functions block on disk I/O.
impl Settings {
    /// Adds an entry, or replaces the one of the same request.
    pub fn write_journal(&self, entry: &Journaled) -> Result<(), SettingsError> {
        self.write(&format!("{PREFIX}{}", entry.request_id), Some(entry))
    }

    /// The entry of the request that has this [key](RequestKey::key).
    pub fn request_with_key(&self, key: &str) -> Result<Option<Journaled>, SettingsError> {
        let offset = self.current().journal.keys.get(key).map(|(_, offset)| *offset);
        offset.map(|offset| self.read_journaled(offset)).transpose()
    }

    /// The latest entries below a number, newest first, each with its number. Their idempotency keys are
    /// omitted, because a stored response can be large.
    pub fn journal(
        &self,
        campaign: Option<&str>,
        below: Offset,
        limit: usize,
    ) -> Result<Vec<(Offset, Journaled)>, SettingsError> {
        let places = self.current().journal.latest(campaign, below, limit);
        places
            .into_iter()
            .map(|(number, offset)| {
                Ok((number, Journaled { request_key: None, ..self.read_journaled(offset)? }))
            })
            .collect()
    }

    fn read_journaled(&self, offset: Offset) -> Result<Journaled, SettingsError> {
        let read = read_record(&self.log, offset, |record| serde_json::from_slice(record.value?).ok());
        read?.flatten().ok_or(SettingsError::Journal(offset))
    }
}
