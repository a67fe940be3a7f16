//! Tests of idempotent and transactional producers, and of readers of committed transactions.

use std::{
    assert_matches,
    collections::{BTreeMap, HashMap},
    sync::Arc,
};

use dibs_log::{
    AppendError, Call, Marker, MemoryStorage, Origin, PartitionLog, ProducerError, Store, StoreConfig,
    batch::{BatchBuilder, Batches},
};
use proptest::{collection::vec, prelude::*};

fn open(storage: &MemoryStorage, config: StoreConfig) -> (Store, Arc<PartitionLog>) {
    let store = Store::open(Arc::new(storage.clone()), config).unwrap();
    store.create_topic("t", 1).unwrap();
    let log = store.partition("t", 0).unwrap();
    (store, log)
}

fn batch(id: i64, epoch: i16, sequence: i32, records: usize, transactional: bool) -> Vec<u8> {
    let mut builder = BatchBuilder::new();
    (0..records).for_each(|_| builder.push(Some(b"k"), Some(b"v")));
    builder.producer(id, epoch, sequence);
    if transactional {
        builder.transactional();
    }
    builder.finish(1_000)
}

/// Sends a batch of two records. Returns its offset and whether it is a duplicate.
fn send(log: &PartitionLog, id: i64, epoch: i16, sequence: i32) -> Result<(u64, bool), AppendError> {
    let sent = log.produce(&batch(id, epoch, sequence, 2, false), Some(1_000), Origin::Client)?;
    assert_eq!(sent.last_offset, sent.base_offset + 1);
    Ok((sent.base_offset, sent.duplicate))
}

fn end(id: i64, epoch: i16, commit: bool) -> Marker {
    Marker { producer_id: id, producer_epoch: epoch, coordinator_epoch: 0, commit }
}

#[test]
fn duplicate_batches_are_detected_and_sequence_gaps_rejected() {
    let storage = MemoryStorage::new(0);
    let (_store, log) = open(&storage, StoreConfig::default());
    for i in 0..7 {
        assert_eq!(send(&log, 7, 0, i * 2), Ok((i as u64 * 2, false)));
        if i == 3 {
            log.commit(1).unwrap();
        }
    }
    // The last five batches are remembered, both committed and pending ones.
    for i in 2..7 {
        assert_eq!(send(&log, 7, 0, i * 2), Ok((i as u64 * 2, true)));
    }
    let rejected = |sequence, epoch| match send(&log, 7, epoch, sequence) {
        Err(AppendError::Producer(e)) => e,
        other => panic!("{other:?}"),
    };
    let out_of_order = |found| ProducerError::OutOfOrderSequence { id: 7, found, expected: 14 };
    assert_eq!(rejected(2, 0), out_of_order(2));
    assert_eq!(rejected(16, 0), out_of_order(16));
    assert_eq!(rejected(1, 1), ProducerError::OutOfOrderSequence { id: 7, found: 1, expected: 0 });
    assert_eq!(send(&log, 7, 1, 0), Ok((14, false)), "a new epoch starts with sequence number 0");
    assert_eq!(rejected(14, 0), ProducerError::InvalidEpoch { id: 7, found: 0, current: 1 });
    assert_eq!(
        send(&log, 8, 3, 500),
        Ok((16, false)),
        "an unknown producer can start with any sequence number"
    );
    let info: Vec<_> = log.producers().iter().map(|p| (p.id, p.epoch, p.last_sequence)).collect();
    assert_eq!(info, [(7, 1, 1), (8, 3, 501)]);
    log.maintenance().expire_producers(100_000, 1_000);
    assert_eq!(log.producers(), []);
}

/// Kafka's clients have up to five batches in flight. They send all of them again if a broker restarts before
/// it responds.
#[test]
fn duplicates_of_the_last_five_batches_are_detected_after_a_restart() {
    for closed in [false, true] {
        let storage = MemoryStorage::new(0);
        // Writes a snapshot after each commit, so that the state comes from the snapshot and not from the
        // batches.
        let config = || StoreConfig { checkpoint_bytes: 1, ..StoreConfig::default() };
        let (store, log) = open(&storage, config());
        for i in 0..7 {
            send(&log, 7, 0, i * 2).unwrap();
            log.commit(i64::from(i)).unwrap();
        }
        if closed {
            store.close().unwrap();
        }
        drop((store, log));
        storage.crash();
        let (_store, log) = open(&storage, config());
        for i in 2..7 {
            assert_eq!(send(&log, 7, 0, i * 2), Ok((i as u64 * 2, true)), "closed: {closed}");
        }
        assert_eq!(send(&log, 7, 0, 14), Ok((14, false)));
    }
}

#[test]
fn sequence_numbers_wrap_around_after_the_largest() {
    let (_store, log) = open(&MemoryStorage::new(0), StoreConfig::default());
    assert_eq!(send(&log, 7, 0, i32::MAX), Ok((0, false)));
    assert_eq!(send(&log, 7, 0, 1), Ok((2, false)));
    assert_eq!(send(&log, 7, 0, i32::MAX), Ok((0, true)));
}

#[test]
fn a_batch_can_be_sent_again_after_a_failed_commit() {
    let storage = MemoryStorage::new(0);
    let (_store, log) = open(&storage, StoreConfig::default());
    send(&log, 7, 0, 0).unwrap();
    log.commit(1).unwrap();
    let lost = log.produce(&batch(7, 0, 2, 2, true), None, Origin::Verified).unwrap();
    assert!(log.has_open_transaction(7));
    storage.fail(Call::Write, 1, 1, 28);
    log.commit(2).unwrap_err();
    log.reset().unwrap();
    assert!(!log.has_open_transaction(7));
    assert_eq!(send(&log, 7, 0, 2), Ok((2, false)));
    assert_eq!((lost.base_offset, lost.failures, log.failures()), (2, 0, 1));
}

/// The second batch is in flight before the producer hears about the first. An expired producer does not
/// start at 0.
#[test]
fn no_batch_overtakes_a_first_one_that_a_failed_commit_has_lost_or_refused() {
    for first in [0, 500] {
        let storage = MemoryStorage::new(0);
        let (_store, log) = open(&storage, StoreConfig::default());
        send(&log, 7, 0, first).unwrap();
        storage.fail(Call::Write, 1, 1, 28);
        log.commit(1).unwrap_err();
        send(&log, 8, 0, first).unwrap_err();
        send(&log, 9, 0, first).unwrap_err();
        log.reset().unwrap();
        for id in [7, 8] {
            let gap = ProducerError::OutOfOrderSequence { id, found: first + 2, expected: first };
            assert_eq!(send(&log, id, 0, first + 2), Err(AppendError::Producer(gap)));
            let (offset, _) = send(&log, id, 0, first).unwrap();
            assert_eq!(send(&log, id, 0, first + 2), Ok((offset + 2, false)));
        }
        assert_eq!(send(&log, 9, 1, 0), Ok((8, false)), "a new epoch gives the lost batch up");
        log.commit(2).unwrap();
        log.maintenance().expire_producers(100_000, 1_000);
        assert_eq!(send(&log, 7, 0, first + 4), Ok((10, false)));
    }
}

#[test]
fn aborted_transactions_survive_power_cuts() {
    let config = || StoreConfig { segment_bytes: 600, checkpoint_bytes: 500, ..StoreConfig::default() };
    for (seed, nth) in (0..20).flat_map(|seed| (1..30).map(move |nth| (seed, nth))) {
        let storage = MemoryStorage::new(seed);
        let (_store, log) = open(&storage, config());
        log.produce(&batch(7, 0, 0, 2, true), None, Origin::Verified).unwrap();
        log.append_marker(&end(7, 0, false), 5).unwrap();
        log.commit(5).unwrap();
        storage.cut_power_at(nth);
        for i in 0..8 {
            let _ = send(&log, 8, 0, i * 2).map(|_| log.commit(6));
        }
        storage.crash();
        let (_store, log) = open(&storage, config());
        let aborted = log.aborted(0, 3).unwrap();
        let found: Vec<_> = aborted.iter().map(|a| (a.first_offset, a.last_offset)).collect();
        assert_eq!(found, [(0, 2)], "seed {seed}, the power goes at change {nth}");
    }
}

#[test]
fn an_old_producer_snapshot_is_removed_only_after_the_next_is_durable() {
    let config = || StoreConfig { index_interval_bytes: 100, checkpoint_bytes: 1, ..StoreConfig::default() };
    for seed in 0..50 {
        let storage = MemoryStorage::new(seed);
        let (_store, log) = open(&storage, config());
        send(&log, 7, 0, 0).unwrap();
        log.commit(1).unwrap();
        for i in 0..10 {
            if i == 6 {
                storage.fail(Call::SyncDir, 1, 100, 5);
            }
            send(&log, 8, 0, i * 2).unwrap();
            log.commit(1).unwrap();
        }
        storage.crash();
        let (_store, log) = open(&storage, config());
        let known: Vec<_> = log.producers().iter().map(|p| (p.id, p.last_sequence)).collect();
        assert_eq!((log.high_watermark(), &known[..]), (22, &[(7, 1), (8, 19)][..]), "seed {seed}");
    }
}

#[test]
fn producers_survive_the_deletion_of_their_records() {
    let storage = MemoryStorage::new(3);
    let config = || StoreConfig { index_interval_bytes: 100, ..StoreConfig::default() };
    let (store, log) = open(&storage, config());
    for id in 1..20 {
        send(&log, id, 0, 0).unwrap();
        log.commit(id).unwrap();
    }
    log.maintenance().delete_before(30).unwrap();
    // The store is not closed, so there is no current snapshot of the producers.
    drop((store, log));
    let (_store, log) = open(&storage, config());
    assert_eq!(log.log_start_offset(), 30);
    assert_eq!(
        send(&log, 1, 0, 0),
        Ok((0, true)),
        "the client may not have received the response and sends the batch again"
    );
}

#[test]
fn producers_and_open_transactions_survive_restarts_and_crashes() {
    for crash in [false, true] {
        let storage = MemoryStorage::new(3);
        let config = || StoreConfig { segment_bytes: 1_000, ..StoreConfig::default() };
        let (store, log) = open(&storage, config());
        for i in 0..40 {
            send(&log, 7, 0, i * 2).unwrap();
            log.commit(i as i64).unwrap();
        }
        log.produce(&batch(9, 4, 0, 1, true), None, Origin::Verified).unwrap();
        log.commit(100).unwrap();
        assert!(log.segments().len() > 3);
        if !crash {
            store.close().unwrap();
        }
        drop((store, log));
        if crash {
            storage.crash();
        }
        for _ in 0..2 {
            let (store, log) = open(&storage, config());
            assert_eq!(send(&log, 7, 0, 78), Ok((78, true)));
            assert!(log.has_open_transaction(9));
            assert_eq!(log.last_stable_offset(), 80);
            assert_matches!(send(&log, 7, 0, 90), Err(AppendError::Producer(_)));
            drop((store, log));
            storage.crash();
        }
    }
}

#[test]
fn an_unverified_client_can_continue_a_transaction_but_not_start_one() {
    let (_store, log) = open(&MemoryStorage::new(0), StoreConfig::default());
    let send = |epoch, sequence, origin| {
        log.produce(&batch(7, epoch, sequence, 1, true), None, origin).map(|a| (a.base_offset, a.duplicate))
    };
    let rejected = Err(AppendError::Producer(ProducerError::NotInTransaction { id: 7 }));
    assert_eq!(send(0, 0, Origin::Client), rejected, "no transaction is open");
    assert_eq!(send(0, 0, Origin::Verified), Ok((0, false)));
    assert_eq!(send(0, 1, Origin::Client), Ok((1, false)));
    assert_eq!(send(1, 0, Origin::Client), rejected, "the open transaction has another epoch");
    log.append_marker(&end(7, 0, true), 1).unwrap();
    assert_eq!(send(0, 2, Origin::Client), rejected, "the transaction has ended");
    assert_eq!(send(0, 1, Origin::Client), Ok((1, true)), "duplicates of the ended transaction are accepted");
    assert_eq!(send(0, 2, Origin::Verified), Ok((3, false)));
    assert!(log.has_open_transaction(7));
}

#[test]
fn markers_of_clients_and_old_coordinators_are_rejected() {
    let (_store, log) = open(&MemoryStorage::new(0), StoreConfig::default());
    log.append_marker(&Marker { coordinator_epoch: 5, ..end(7, 2, true) }, 1).unwrap();
    log.commit(1).unwrap();
    let mut marker = Vec::new();
    log.read(0, 1, &mut marker).unwrap();
    assert_eq!(log.append_batch(&marker), Err(AppendError::Producer(ProducerError::Control)));
    let fenced = log.append_marker(&Marker { coordinator_epoch: 4, ..end(7, 2, true) }, 1);
    let expected = ProducerError::CoordinatorFenced { id: 7, found: 4, current: 5 };
    assert_eq!(fenced, Err(AppendError::Producer(expected)));
    let old = log.append_marker(&Marker { coordinator_epoch: 6, ..end(7, 1, true) }, 1);
    assert_eq!(old, Err(AppendError::Producer(ProducerError::InvalidEpoch { id: 7, found: 1, current: 2 })));
    // Only coordinators may send batches without sequence numbers.
    let offsets = batch(7, 2, -1, 1, true);
    assert_matches!(log.produce(&offsets, None, Origin::Client), Err(AppendError::Producer(_)));
    assert!(log.produce(&offsets, None, Origin::Coordinator).is_ok());
    assert!(log.produce(&offsets, None, Origin::Coordinator).is_ok());
    let outside = log.append_batch(&batch(7, 2, 0, 1, false));
    assert_eq!(outside, Err(AppendError::Producer(ProducerError::InvalidTransactionState { id: 7 })));
}

#[derive(Clone, Debug)]
enum Step {
    /// Producer, number of records, whether they are transactional, and the error of the sequence number.
    Send(i64, usize, bool, i32),
    /// Producer, whether to commit, and whether the marker has a new epoch.
    End(i64, bool, bool),
    Commit,
    /// Whether the store is closed first.
    Reopen(bool),
    /// A commit whose write fails.
    Fail,
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        8 => (0..4_i64, 1..4_usize, any::<bool>(), prop_oneof![8 => Just(0), 1 => -3..4_i32])
            .prop_map(|(p, n, t, wrong)| Step::Send(p, n, t, wrong)),
        4 => (0..4_i64, any::<bool>(), any::<bool>()).prop_map(|(p, commit, bump)| Step::End(p, commit, bump)),
        5 => Just(Step::Commit),
        1 => any::<bool>().prop_map(Step::Reopen),
        1 => Just(Step::Fail),
    ]
}

/// A batch in the log.
#[derive(Clone, Debug)]
struct SentBatch {
    offset: u64,
    producer: i64,
    epoch: i16,
    sequence: i32,
    records: usize,
    transactional: bool,
    /// For a marker: whether it commits the transaction.
    marker: Option<bool>,
}

/// A simple model of the producers' state. It computes every answer from the list of all batches.
#[derive(Clone, Default)]
struct Model {
    batches: Vec<SentBatch>,
    /// Offset of the next record.
    next: u64,
}

impl Model {
    /// Epoch and next sequence number of a producer.
    fn expected(&self, id: i64) -> (i16, i32) {
        let (mut epoch, mut sequence) = (0, 0);
        for batch in self.batches.iter().filter(|b| b.producer == id) {
            if batch.epoch != epoch {
                (epoch, sequence) = (batch.epoch, 0);
            }
            if batch.marker.is_none() {
                sequence = batch.sequence + batch.records as i32;
            }
        }
        (epoch, sequence)
    }

    /// First offset of a producer's open transaction.
    fn open_transaction(&self, id: i64) -> Option<u64> {
        let mut open = None;
        for batch in self.batches.iter().filter(|b| b.producer == id) {
            match batch.marker {
                Some(_) => open = None,
                None if batch.transactional && open.is_none() => open = Some(batch.offset),
                None => {}
            }
        }
        open
    }

    /// Last stable offset if the log ends at `end`.
    fn stable(&self, end: u64) -> u64 {
        (0..4).filter_map(|id| self.open_transaction(id)).min().unwrap_or(end)
    }

    /// Offsets of the data batches that a reader of committed transactions sees.
    fn committed(&self) -> Vec<u64> {
        let stable = self.stable(self.next);
        let mut visible = Vec::new();
        for (i, batch) in self.batches.iter().enumerate() {
            let end = self.batches[i..].iter().find(|b| b.producer == batch.producer && b.marker.is_some());
            let is_committed = !batch.transactional || end.is_some_and(|b| b.marker == Some(true));
            if batch.marker.is_none() && batch.offset < stable && is_committed {
                visible.push(batch.offset);
            }
        }
        visible
    }
}

struct World {
    storage: MemoryStorage,
    store: Option<Store>,
    log: Arc<PartitionLog>,
    /// State at the high watermark.
    durable: Model,
    /// State after all pending batches.
    appended: Model,
    epochs: HashMap<i64, i16>,
}

fn config() -> StoreConfig {
    StoreConfig {
        segment_bytes: 700,
        index_interval_bytes: 100,
        checkpoint_bytes: 900,
        max_open_segments: 2,
        ..StoreConfig::default()
    }
}

impl World {
    fn new(seed: u64) -> World {
        let storage = MemoryStorage::new(seed);
        let (store, log) = open(&storage, config());
        let (durable, appended, epochs) = (Model::default(), Model::default(), HashMap::new());
        World { storage, store: Some(store), log, durable, appended, epochs }
    }

    fn act(&mut self, step: &Step) {
        match *step {
            Step::Send(id, records, transactional, wrong) => self.send(id, records, transactional, wrong),
            Step::End(id, commit, bump) => {
                let epoch = self.epochs.entry(id).or_default();
                *epoch += i16::from(bump);
                let sent = self.log.append_marker(&end(id, *epoch, commit), 5).unwrap();
                assert_eq!(sent.base_offset, self.appended.next);
                self.appended.batches.push(SentBatch {
                    offset: self.appended.next,
                    producer: id,
                    epoch: *epoch,
                    sequence: 0,
                    records: 1,
                    transactional: true,
                    marker: Some(commit),
                });
                self.appended.next += 1;
            }
            Step::Commit => {
                self.log.commit(9).unwrap();
                self.durable = self.appended.clone();
            }
            Step::Fail => {
                self.storage.fail(Call::Write, 1, 1, 28);
                if self.log.commit(9).is_err() {
                    self.log.reset().unwrap();
                    self.discard_pending();
                }
                self.storage.heal();
                // The model now ends at the high watermark, whether the commit has failed or not.
                self.durable = self.appended.clone();
                assert_eq!(self.log.high_watermark(), self.durable.next);
            }
            Step::Reopen(clean) => {
                if clean {
                    self.store.as_ref().unwrap().close().unwrap();
                }
                self.store = None;
                self.log = open(&MemoryStorage::new(0), config()).1;
                if !clean {
                    self.storage.crash();
                }
                let (store, log) = open(&self.storage, config());
                (self.store, self.log) = (Some(store), log);
                self.appended = self.durable.clone();
                self.epochs = (0..4).map(|id| (id, self.appended.expected(id).0)).collect();
            }
        }
    }

    /// Removes everything after the high watermark from the model.
    fn discard_pending(&mut self) {
        let end = self.log.high_watermark();
        self.appended.batches.retain(|b| b.offset < end);
        self.appended.next = end;
        self.epochs = (0..4).map(|id| (id, self.appended.expected(id).0)).collect();
    }

    fn send(&mut self, id: i64, records: usize, transactional: bool, wrong: i32) {
        let epoch = *self.epochs.entry(id).or_default();
        let (known_epoch, next) = self.appended.expected(id);
        let known = self.appended.batches.iter().any(|b| b.producer == id);
        let right = if known && known_epoch != epoch { 0 } else { next };
        let sequence = (right + wrong).max(0);
        let sent =
            self.log.produce(&batch(id, epoch, sequence, records, transactional), Some(9), Origin::Verified);
        let open = self.appended.open_transaction(id).is_some();
        match sent {
            Ok(sent) if sent.duplicate => {
                let is_original = |b: &&SentBatch| {
                    (b.producer, b.epoch, b.sequence, b.records, b.marker)
                        == (id, epoch, sequence, records, None)
                };
                let original = self.appended.batches.iter().rev().find(is_original);
                assert_eq!(sent.base_offset, original.expect("a duplicate was sent before").offset);
            }
            Ok(sent) => {
                assert_eq!(sent.base_offset, self.appended.next);
                assert!(sequence == right || !known, "{sequence} instead of {right}");
                assert!(transactional || !open);
                let (offset, producer, marker) = (self.appended.next, id, None);
                self.appended.batches.push(SentBatch {
                    offset,
                    producer,
                    epoch,
                    sequence,
                    records,
                    transactional,
                    marker,
                });
                self.appended.next += records as u64;
            }
            Err(AppendError::Producer(ProducerError::InvalidTransactionState { .. })) => {
                assert!(open && !transactional);
            }
            Err(AppendError::Producer(ProducerError::OutOfOrderSequence { .. })) => {
                assert_ne!(sequence, right)
            }
            Err(e) => panic!("{e}"),
        }
    }

    fn check(&self) {
        let end = self.log.high_watermark();
        assert_eq!((end, self.log.log_end_offset()), (self.durable.next, self.appended.next));
        assert_eq!(self.log.last_stable_offset(), self.durable.stable(end));
        for id in 0..4 {
            assert_eq!(self.log.has_open_transaction(id), self.appended.open_transaction(id).is_some());
        }
        // Reads like a consumer: in small pieces, each with its aborted transactions.
        let (stable, mut at, mut visible) = (self.log.last_stable_offset(), 0, Vec::new());
        while at < stable {
            let mut bytes = Vec::new();
            self.log.read_until(at, stable, 150, &mut bytes).unwrap();
            let headers: Vec<_> = Batches::new(&bytes).map(|b| b.unwrap().header).collect();
            let next = headers.last().expect("a read below the stable offset returns a batch").next_offset();
            assert!(next <= stable);
            let range = self.log.read_range(at, stable, 150).unwrap().unwrap();
            assert_eq!(range.length as usize, bytes.len());
            let mut same = Vec::new();
            range.file.read_into(&mut same, bytes.len(), range.position).unwrap();
            assert_eq!(same, bytes);
            assert!((next..=stable).contains(&range.until), "{} is not in {next}..={stable}", range.until);
            let mut starts: BTreeMap<u64, i64> = BTreeMap::new();
            for aborted in self.log.aborted(at, range.until).unwrap() {
                starts.insert(aborted.first_offset, aborted.producer_id);
            }
            let mut open: Vec<i64> = Vec::new();
            for header in headers {
                while let Some((&first, &id)) =
                    starts.first_key_value().filter(|(f, _)| **f <= header.last_offset())
                {
                    open.push(id);
                    starts.remove(&first);
                }
                if header.is_control() {
                    open.retain(|id| *id != header.producer_id);
                } else if !(header.is_transactional() && open.contains(&header.producer_id)) {
                    visible.push(header.base_offset);
                }
            }
            at = next;
        }
        assert_eq!(visible, self.durable.committed());
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: dibs_cases::count(1_500), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn producers_and_transactions_match_the_model(seed in any::<u64>(), steps in vec(step(), 1..60)) {
        let mut world = World::new(seed);
        for step in &steps {
            world.act(step);
            world.check();
        }
    }
}
