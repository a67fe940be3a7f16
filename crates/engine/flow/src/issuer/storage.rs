//! What an issuer writes beside the ledger: dead-lettered records, snapshots and the archive.

use std::{ops::ControlFlow, sync::Arc};

use dibs_health::Task;
use dibs_ledger::{Ledger, LedgerError};
use dibs_log::{
    PartitionLog, Store,
    records::{Entry, Isolation, RecordReader},
};
use dibs_model::{Offset, Verdict};

use super::{
    IssueError, Issuer, SharedLedger,
    backoff::Backoff,
    tail::TailWriter,
    transit::{Publish, PublishedFile, TransitFile},
};
use crate::{
    clock::Clock,
    code_import::CodeImport,
    partition::Partition,
    settings::Settings,
    storage::{
        archive::{Archiver, new_archive},
        batch_writer::WriteError,
        dead_letter::{Cause, DeadLetters},
        records::is_barrier,
        remote::RemoteLog,
        salt::without_salt,
        snapshot,
        topics::Place,
    },
};

/// Bytes of log between two snapshots.
const SNAPSHOT_BYTES: u64 = 256 * 1024 * 1024;

/// Where the issuer of a server writes beside the ledger. A rebuild of the ledger writes nothing there.
#[derive(Clone)]
pub struct IssuerStorage {
    pub(crate) store: Arc<Store>,
    pub(crate) cluster: Option<Arc<dyn RemoteLog>>,
    pub(crate) import: Arc<CodeImport>,
    /// Stamps the dead-lettered records.
    pub(crate) clock: Clock,
    /// `None` if all events go through the outbox.
    pub(crate) publish: Option<Publish>,
    pub(crate) stores_events: bool,
    /// The [`known_end`](dibs_ledger::LedgerBatch::known_end) of an empty ledger. `None` stands for the end
    /// of the log.
    pub(crate) known_end: Option<Offset>,
    /// The [`earlier_rows_end`](dibs_ledger::LedgerBatch::earlier_rows_end) of a new ledger.
    pub(crate) earlier_rows_end: Offset,
    /// See [`Issuance::last_position`](crate::partition::issuance::Issuance::last_position).
    pub(crate) last_position: Offset,
    /// Gets the report of a ledger that has lost commits.
    pub(crate) settings: Arc<Settings>,
    pub(crate) shared_ledger: Option<Arc<SharedLedger>>,
    pub(crate) task: Task,
}

impl IssuerStorage {
    /// `None` unless the ledger is shared with a standby.
    pub(super) fn tail_writer(&self, partition: u32) -> Option<TailWriter> {
        let shared_ledger = self.shared_ledger.clone()?;
        Some(TailWriter::new(
            shared_ledger,
            self.clock.clone(),
            PublishedFile::new(self.store.clone(), partition),
        ))
    }
}

/// An [`IssuerStorage`] that is open for one partition.
pub(super) struct OpenStorage {
    store: Arc<Store>,
    pub(super) import: Arc<CodeImport>,
    pub(super) dead_letters: DeadLetters,
    archiver: Archiver,
    bytes_since_snapshot: u64,

    pub(super) stores_events: bool,
    pub(super) publish: Option<Publish>,
    pub(super) transit_file: TransitFile,
    /// Whether the outbox is known to have no row of this partition. Only this issuer adds some.
    pub(super) outbox_is_empty: bool,
}

impl OpenStorage {
    /// Opens the storage for the records from the offset `from` on. Retries while the disk is full.
    pub(super) async fn open(
        storage: IssuerStorage,
        place: Place,
        log: &PartitionLog,
        from: Offset,
    ) -> Result<OpenStorage, IssueError> {
        let IssuerStorage { store, cluster, import, clock, publish, stores_events, task, .. } = storage;
        let Place { number, partitions } = place;

        let dead_letters = retry_dead_letters(number, &task, || {
            DeadLetters::open(&store, cluster.clone(), log.topic(), number, partitions, from, clock.clone())
        })
        .await?;

        Ok(OpenStorage {
            transit_file: TransitFile::new(store.clone(), number),
            archiver: Archiver::new(new_archive(&store)),
            store,
            import,
            dead_letters,
            bytes_since_snapshot: 0,
            stores_events,
            publish,
            outbox_is_empty: false,
        })
    }

    /// Dead-letters a record if its verdict says that it is no valid command. It is durable after the next
    /// flush.
    pub(super) fn dead_letter_if_unprocessable(
        &mut self,
        place: Place,
        entry: &Entry<'_>,
        verdict: Verdict,
        partition: Option<&Partition>,
    ) {
        let Some(cause) = Cause::of(verdict) else { return };
        // A barrier is no command either, but an erasure has written it on purpose.
        if is_barrier(entry) {
            return;
        }

        self.dead_letters.keep(entry, cause, &place.reason(entry, cause));
        if let Some(partition) = partition {
            partition.counters.dead_letters.increment(1);
        }
    }
}

impl<L: Ledger> Issuer<L> {
    /// Dead-letters the record whose row the ledger rejects.
    pub(super) async fn dead_letter_rejected(
        &mut self,
        offset: Offset,
        error: &LedgerError,
    ) -> Result<(), IssueError> {
        let Some(storage) = &mut self.storage else { return Ok(()) };

        let mut reader = RecordReader::new(self.log.clone(), offset, Isolation::All);
        reader.fill(1)?;
        reader.pass(|entry| {
            // The API shows dead-lettered records, and a campaign's salt is secret.
            let unsalted = entry.value.and_then(without_salt);
            let entry = Entry { value: unsalted.as_deref().or(entry.value), ..*entry };
            storage.dead_letters.keep(&entry, Cause::Ledger, &error.to_string());
            ControlFlow::Break(())
        })?;

        self.flush_dead_letters().await
    }

    /// Makes the dead-lettered records durable. Retries while the disk is full.
    pub(super) async fn flush_dead_letters(&mut self) -> Result<(), IssueError> {
        let Some(storage) = &mut self.storage else { return Ok(()) };
        retry_dead_letters(self.place.number, &self.task, || storage.dead_letters.flush()).await
    }

    /// Moves campaigns that ended long ago out of the issuer's memory.
    pub(super) fn archive_if_due(&mut self, clock: &Clock) {
        let Some(storage) = &mut self.storage else { return };
        while storage.archiver.is_due(clock.now()) {
            storage.archiver.step(&mut self.state, clock.now());
        }
    }

    /// Counts the bytes of a step, and saves a snapshot if there are enough since the last one.
    pub(super) fn save_snapshot_if_due(&mut self, bytes_read: usize) {
        let Some(storage) = &mut self.storage else { return };
        storage.bytes_since_snapshot += bytes_read as u64;

        // The first step reads nothing if the start has replayed into the middle of a chunk. A snapshot
        // spares the next start that replay.
        if bytes_read == 0 || storage.bytes_since_snapshot >= SNAPSHOT_BYTES {
            self.save_snapshot();
        }
    }

    /// Saves the state for the next start. Call it only between two steps, when the ledger has all of it.
    pub fn save_snapshot(&mut self) {
        let Some(storage) = &mut self.storage else { return };
        storage.bytes_since_snapshot = 0;
        snapshot::save(&storage.store, self.place.number, &self.state);
    }
}

/// Repeats an operation on the dead-letter topic while its error can pass, as that of a full disk can.
async fn retry_dead_letters<T>(
    partition: u32,
    task: &Task,
    mut operation: impl FnMut() -> Result<T, WriteError>,
) -> Result<T, IssueError> {
    let mut backoff = Backoff::new();
    loop {
        match operation() {
            Ok(value) => return Ok(value),
            Err(error) if !error.transient => return Err(IssueError::DeadLetter(error.to_string())),
            Err(error) => {
                tracing::warn!(partition, %error, "trying again");
                task.fail(error);
            }
        }
        backoff.wait().await;
    }
}
