//! Snapshots of a machine, so that the log can be deleted and a start does not replay it from the beginning.

use serde::{Deserialize, Serialize};

use crate::{
    Definition, Machine,
    holds::Holds,
    queues::FirstReply,
    reply::RulesVersion,
    reply_times::ReplyTimes,
    stored::{Reader, StoredSaga, put_field},
    table::Table,
    version::Version,
};

/// Version of the format. Increase it with every change of the layout or of the meaning of events. Format 1
/// has no unknown outcomes, format 2 no queues, format 3 no stopped sagas, and format 4 no probes. All are
/// read as they are.
const FORMAT: u32 = 5;

/// Why a snapshot cannot be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SnapshotError {
    /// It is damaged or incomplete.
    #[error("the snapshot of the sagas is damaged")]
    Damaged,
    /// Another version of Dibs has written it.
    #[error("the snapshot of the sagas has format {0}, and this version of Dibs reads up to format {FORMAT}")]
    Format(u32),
}

/// Everything but the sagas, as JSON.
#[derive(Serialize, Deserialize)]
struct Head {
    format: u32,
    next_offset: u64,
    now: u64,
    versions: Vec<SavedVersion>,
    holds: Holds,
    #[serde(default)]
    rules: RulesVersion,
    #[serde(default)]
    replies: Vec<FirstReply>,
    /// It changes the meaning of no record, so it needs no format of its own.
    #[serde(default)]
    reply_times: ReplyTimes,
    #[serde(default)]
    next_probe: u64,
    wins_followed_since: Option<u64>,
    free: Vec<u32>,
}

#[derive(Serialize, Deserialize)]
struct SavedVersion {
    definition: Definition,
    since: u64,
    dictionary: String,
}

impl Machine {
    /// Encodes the state in chunks of about `chunk_size` bytes.
    pub fn snapshot(&self, chunk_size: usize) -> Vec<Vec<u8>> {
        let versions = self.versions.iter().map(|version| SavedVersion {
            definition: version.definition.clone(),
            since: version.since,
            dictionary: String::from_utf8_lossy(&version.dictionary).into_owned(),
        });
        let head = Head {
            format: FORMAT,
            next_offset: self.next_offset,
            now: self.now,
            versions: versions.collect(),
            holds: self.holds.clone(),
            rules: self.rules,
            replies: self.queues.replies(),
            reply_times: self.reply_times.clone(),
            next_probe: self.failures.next_probe,
            wins_followed_since: self.wins.followed_since,
            free: self.table.free.clone(),
        };

        let mut chunks = Vec::new();
        let mut chunk = Vec::with_capacity(chunk_size);
        let json = serde_json::to_vec(&head).expect("a snapshot is JSON");
        // With many paused sagas, the head is larger than a record may be, so it is split across chunks too.
        put_field(&mut chunk, &json);
        while chunk.len() > chunk_size {
            let rest = chunk.split_off(chunk_size);
            chunks.push(std::mem::replace(&mut chunk, rest));
        }

        for saga in &self.table.rows {
            if !chunk.is_empty() && chunk.len() + saga.len() > chunk_size {
                chunks.push(std::mem::replace(&mut chunk, Vec::with_capacity(chunk_size)));
            }
            put_field(&mut chunk, saga);
        }
        chunks.push(chunk);
        chunks
    }

    /// Restores a state from the joined chunks of a snapshot.
    ///
    /// # Errors
    /// If the snapshot is damaged or has another format.
    pub fn restore(snapshot: &[u8]) -> Result<Machine, SnapshotError> {
        #[derive(Deserialize)]
        struct Format {
            format: u32,
        }

        // The format number is read first, because the head of another format may not parse.
        let mut reader = Reader(snapshot);
        let json = reader.field().ok_or(SnapshotError::Damaged)?;
        let Format { format } = serde_json::from_slice(json).map_err(|_| SnapshotError::Damaged)?;
        if !(1..=FORMAT).contains(&format) {
            return Err(SnapshotError::Format(format));
        }
        let head: Head = serde_json::from_slice(json).map_err(|_| SnapshotError::Damaged)?;

        let mut rows: Vec<Box<[u8]>> = Vec::new();
        while !reader.0.is_empty() {
            let saga = reader.field().ok_or(SnapshotError::Damaged)?;
            let stored = StoredSaga(saga);
            let has_known_definition = usize::from(stored.header().definition) < head.versions.len();
            // Empty bytes mark a row of the table that no saga uses.
            let is_free_row = saga.is_empty();
            if !is_free_row && (!has_known_definition || !stored.is_valid()) {
                return Err(SnapshotError::Damaged);
            }
            rows.push(saga.into());
        }

        let versions = head
            .versions
            .into_iter()
            .map(|saved| Version::new(saved.definition, saved.since, saved.dictionary.into_bytes()).into());
        let mut machine = Machine {
            versions: versions.collect(),
            table: Table::restore(rows, head.free).ok_or(SnapshotError::Damaged)?,
            holds: head.holds,
            rules: head.rules,
            reply_times: head.reply_times,
            next_offset: head.next_offset,
            now: head.now,
            ..Machine::default()
        };
        machine.queues.restore_replies(head.replies);
        machine.restore_indexes();
        machine.failures.next_probe = head.next_probe;
        machine.wins.followed_since = head.wins_followed_since;
        Ok(machine)
    }
}
