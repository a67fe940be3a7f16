//! Compares the log with a simple model, a vector of records, while random operations, disk errors and power
//! cuts happen.

use std::{assert_matches, sync::Arc};

use dibs_log::{
    AppendError, Call, CommitError, MemoryStorage, OpenError, PartitionLog, ReadError, Store, StoreConfig,
    batch::{BatchBuilder, Batches},
};
use proptest::{collection::vec, prelude::*};

#[derive(Clone, Debug)]
enum Action {
    /// A record with a value of this many bytes.
    Append(usize),
    /// A batch of this many records.
    AppendBatch(usize),
    /// A commit this many ms after the last one. A negative number tests that the log's time never decreases.
    Commit(i64),
    /// Closes the store and opens it again.
    Reopen,
    /// Opens the store again without closing it, like after a killed process.
    Kill,
    /// A power cut.
    Crash,
    /// A power cut at the n-th change of the disk from now.
    CutPower(u64),
    /// A power cut, and another one at the n-th change of the disk during the next start.
    CrashTwice(u64),
    /// The n-th write from now fails because the disk is full.
    NoSpace(u64),
    /// The n-th sync from now fails.
    SyncFails(u64),
    /// The n-th attempt from now to open or create a file fails.
    OpenFails(u64),
    /// The n-th attempt from now to change a file's length fails.
    SetLenFails(u64),
    /// Deletes this share of the log, in 1/256.
    DeleteBefore(u8),
    /// Removes one index file while the store is closed.
    LoseIndex(usize),
}

fn action() -> impl Strategy<Value = Action> {
    prop_oneof![
        12 => (0..200_usize).prop_map(Action::Append),
        3 => (1..9_usize).prop_map(Action::AppendBatch),
        12 => (-5..20_i64).prop_map(Action::Commit),
        1 => Just(Action::Reopen),
        1 => Just(Action::Kill),
        1 => Just(Action::Crash),
        2 => (1..40_u64).prop_map(Action::CutPower),
        1 => (1..30_u64).prop_map(Action::CrashTwice),
        2 => (1..4_u64).prop_map(Action::NoSpace),
        1 => (1..4_u64).prop_map(Action::SyncFails),
        1 => (1..5_u64).prop_map(Action::OpenFails),
        1 => (1..3_u64).prop_map(Action::SetLenFails),
        1 => any::<u8>().prop_map(Action::DeleteBefore),
        1 => any::<usize>().prop_map(Action::LoseIndex),
    ]
}

fn config() -> StoreConfig {
    StoreConfig {
        segment_bytes: 2_500,
        index_interval_bytes: 150,
        max_batch_bytes: 600,
        max_pending_bytes: 4_000,
        checkpoint_bytes: 1_500,
        sync_writes: true,
        max_open_segments: 2,
        max_compaction_keys: 3,
        defaults: [("message.timestamp.type".to_owned(), "LogAppendTime".to_owned())].into(),
    }
}

struct World {
    storage: MemoryStorage,
    store: Option<Store>,
    log: Arc<PartitionLog>,
    /// Values of the committed records, by offset.
    committed: Vec<Vec<u8>>,
    /// Values of the pending records.
    pending: Vec<Vec<u8>>,
    /// Expected log start.
    start: u64,
    serial: u64,
    now: i64,
}

impl World {
    fn new(seed: u64) -> World {
        let storage = MemoryStorage::new(seed);
        let store = Store::open(Arc::new(storage.clone()), config()).unwrap();
        store.create_topic("t", 1).unwrap();
        let log = store.partition("t", 0).unwrap();
        let (committed, pending) = (Vec::new(), Vec::new());
        World { storage, store: Some(store), log, committed, pending, start: 0, serial: 0, now: 1_000 }
    }

    fn value(&mut self, len: usize) -> Vec<u8> {
        self.serial += 1;
        let mut value = self.serial.to_be_bytes().to_vec();
        // Contains bytes that look like the start of a batch, to test recovery.
        value.extend((0..len).map(|i| [0, 0, 2, 61, i as u8][i % 5]));
        value
    }

    fn act(&mut self, action: &Action) {
        match *action {
            Action::Append(len) => {
                let value = self.value(len);
                let result = self.log.append(Some(b"k"), Some(&value));
                self.appended(result, vec![value]);
            }
            Action::AppendBatch(records) => {
                let mut builder = BatchBuilder::new();
                let values: Vec<_> = (0..records).map(|_| self.value(20)).collect();
                values.iter().for_each(|v| builder.push(Some(b"k"), Some(v)));
                let result = self.log.append_batch(&builder.finish(-1));
                self.appended(result, values);
            }
            Action::Commit(ms) => self.commit(ms),
            Action::Reopen => {
                self.pending.clear();
                match self.store.as_ref().unwrap().close() {
                    Ok(()) => self.reopen(false),
                    Err(_) => self.crash(),
                }
            }
            Action::Kill => self.reopen(false),
            Action::Crash => self.crash(),
            Action::CutPower(at) => self.storage.cut_power_at(at),
            Action::CrashTwice(at) => {
                self.close_by_crash();
                self.storage.cut_power_at(at);
                if let Err(e) = Store::open(Arc::new(self.storage.clone()), config()) {
                    assert_matches!(e, OpenError::Io { .. }, "{e}");
                }
                self.crash();
            }
            Action::NoSpace(nth) => self.storage.fail(Call::Write, nth, 1, 28),
            Action::SyncFails(nth) => self.storage.fail(Call::Sync, nth, 1, 5),
            Action::OpenFails(nth) => self.storage.fail(Call::Open, nth, 1, 28),
            Action::SetLenFails(nth) => self.storage.fail(Call::SetLen, nth, 1, 5),
            Action::DeleteBefore(share) => {
                let offset = self.committed.len() as u64 * u64::from(share) / 256;
                if self.log.maintenance().delete_before(offset).is_ok() {
                    self.start = self.start.max(offset);
                }
                // After an error, the new log start can be durable or not.
                self.start = self.start.max(self.log.log_start_offset());
            }
            Action::LoseIndex(which) => {
                self.crash();
                self.store = None;
                self.log = World::dummy();
                let all = dibs_log::Storage::list(&self.storage, "t-0").unwrap_or_default();
                let indexes: Vec<_> = all.iter().filter(|e| e.name.contains("index")).collect();
                if !indexes.is_empty() {
                    let name = &indexes[which % indexes.len()].name;
                    dibs_log::Storage::remove(&self.storage, &format!("t-0/{name}")).unwrap();
                }
                self.reopen(false);
            }
        }
    }

    fn appended(&mut self, result: Result<u64, AppendError>, values: Vec<Vec<u8>>) {
        match result {
            Ok(offset) => {
                assert_eq!(offset, (self.committed.len() + self.pending.len()) as u64);
                self.pending.extend(values);
            }
            Err(AppendError::Full) => assert!(self.log.pending_bytes() > 3_000),
            Err(e) => panic!("{e}"),
        }
    }

    fn commit(&mut self, ms: i64) {
        let (from, failures) = (self.committed.len() as u64, self.log.failures());
        self.now += ms;
        let result = self.log.commit(self.now);
        let passed = (self.log.high_watermark() - from) as usize;
        let discarded = self.pending.split_off(passed);
        let committed = std::mem::take(&mut self.pending);
        self.committed.extend(committed);
        match result {
            Ok(done) => {
                assert!(discarded.is_empty());
                assert_eq!(done.map(|c| (c.from, c.to)), (passed > 0).then(|| (from, from + passed as u64)));
            }
            Err(e) => {
                assert_eq!(self.log.append(None, None), Err(AppendError::Unavailable), "{e}");
                assert_eq!(self.log.failures(), failures + 1);
                // After a failed sync, the next start may still find these records on the disk.
                self.pending = discarded;
                match self.log.reset().or_else(|_| self.log.reset()) {
                    Ok(()) => self.pending.clear(),
                    Err(CommitError::Broken(_)) => self.reopen(false),
                    Err(_) => self.crash(),
                }
            }
        }
    }

    fn crash(&mut self) {
        self.close_by_crash();
        self.reopen(true);
    }

    fn close_by_crash(&mut self) {
        self.store = None;
        self.storage.crash();
    }

    /// Opens the store again. Any number of the oldest pending records may have become durable.
    fn reopen(&mut self, crashed: bool) {
        self.store = None;
        // The old partition would keep the folder locked.
        self.log = World::dummy();
        let store = match Store::open(Arc::new(self.storage.clone()), config()) {
            Ok(store) => store,
            // A planned error or power cut. Damage is never acceptable.
            Err(OpenError::Io { .. }) if !crashed => return self.crash(),
            Err(e) => panic!("{e}"),
        };
        self.log = store.partition("t", 0).expect("the topic is durable");
        assert_eq!(store.recovery()[0].end, self.log.high_watermark());
        self.store = Some(store);
        assert!(self.log.log_start_offset() >= self.start);
        self.start = self.log.log_start_offset();
        let found = self.log.high_watermark() as usize;
        assert!(found >= self.committed.len(), "{} records are lost", self.committed.len() - found);
        let kept = found - self.committed.len();
        assert!(kept <= self.pending.len());
        self.committed.extend(self.pending.drain(..kept));
        self.pending.clear();
        self.check();
    }

    /// An unused log, to replace the current one.
    fn dummy() -> Arc<PartitionLog> {
        World::new(0).log
    }

    /// Reads the whole log by offset and by time, and compares it with the model.
    fn check(&self) {
        if dibs_log::Storage::list(&self.storage, "").is_err() {
            // The power is off.
            return;
        }
        let end = self.committed.len() as u64;
        let (mut at, mut time) = (self.log.log_start_offset(), i64::MIN);
        assert_eq!(self.log.high_watermark(), end);
        assert!(at <= end);
        while at < end {
            let mut bytes = Vec::new();
            match self.log.read(at, 300, &mut bytes) {
                // A planned error when opening a file.
                Err(ReadError::Io(_)) => return,
                read => read.unwrap(),
            };
            let mut next = None;
            for batch in Batches::new(&bytes) {
                let batch = batch.unwrap();
                assert!(next.is_none_or(|n| n == batch.header.base_offset));
                assert!(batch.header.max_timestamp >= time, "time went back");
                time = batch.header.max_timestamp;
                next = Some(batch.header.next_offset());
                for record in batch.records().unwrap() {
                    let record = record.unwrap();
                    assert_eq!(record.value.unwrap(), self.committed[record.offset as usize]);
                    assert_eq!(record.timestamp, time);
                }
            }
            let next = next.expect("at least one batch");
            assert!(next > at, "a read must contain the requested offset");
            let found = match self.log.offset_for_timestamp(time) {
                Err(ReadError::Io(_)) => return,
                found => found.unwrap().expect("a record has this timestamp").0,
            };
            assert!(found < next);
            at = next;
        }
        assert!(self.log.offset_for_timestamp(i64::MAX).is_ok_and(|found| found.is_none()));
    }
}

#[test]
fn a_log_start_that_a_killed_process_has_left_stays_after_a_power_cut() {
    use Action::{Append, AppendBatch, Commit, CutPower, DeleteBefore, Kill, LoseIndex, NoSpace};
    let mut world = World::new(47_962_472_574_762_903);
    let records =
        [Append(0), Commit(0), LoseIndex(0), Append(0), Commit(0), Append(0), Commit(0), LoseIndex(0)];
    let pending = [Append(0), AppendBatch(3), Append(0), Append(0), LoseIndex(0)];
    let faults = [CutPower(5), Append(0), DeleteBefore(86), NoSpace(1), CutPower(7), Commit(0), Kill];
    records.iter().chain(&pending).chain(&faults).for_each(|action| world.act(action));
    assert_eq!(world.start, 1);
    world.crash();
    world.crash();
}

proptest! {
    #![proptest_config(ProptestConfig { cases: dibs_cases::count(4_000), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn committed_records_survive_every_failure_and_power_cut(seed in any::<u64>(), actions in vec(action(), 1..80)) {
        let mut world = World::new(seed);
        for action in &actions {
            world.act(action);
            if !matches!(action, Action::Append(_) | Action::AppendBatch(_) | Action::CutPower(_)) {
                world.check();
            }
        }
        world.crash();
        world.crash();
    }
}
