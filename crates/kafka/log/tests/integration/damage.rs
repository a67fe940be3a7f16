//! Tests of damaged data directories: which damage a start detects, and which is found later.

use std::{
    assert_matches,
    sync::{Arc, mpsc},
};

use dibs_log::{
    Damage, MemoryStorage, OpenError, PartitionLog, ReadError, Storage, Store, StoreConfig, batch::Batches,
};

const LOG: &str = "t-0/00000000000000000000.log";
const GROUPS: u64 = 30;
/// Size of each batch in bytes: the header, and a record with a key of 3 bytes and a value of 40 bytes.
const BATCH: u64 = 61 + 50;

fn config() -> StoreConfig {
    StoreConfig { index_interval_bytes: 300, ..StoreConfig::default() }
}

fn open(storage: &MemoryStorage) -> Result<Store, OpenError> {
    Store::open(Arc::new(storage.clone()), config())
}

fn damage(storage: &MemoryStorage) -> Damage {
    match open(storage) {
        Err(OpenError::Damaged(damage)) => damage,
        other => panic!("{other:?}"),
    }
}

/// Creates a topic with [`GROUPS`] batches of one record each, and an empty topic. `closed` makes the
/// shutdown clean.
fn filled(closed: bool) -> MemoryStorage {
    let storage = MemoryStorage::new(1);
    let store = open(&storage).unwrap();
    store.create_topic("t", 1).unwrap();
    store.create_topic("empty", 2).unwrap();
    let log = store.partition("t", 0).unwrap();
    for i in 0..GROUPS {
        log.append(Some(b"key"), Some(&[i as u8; 40])).unwrap();
        log.commit((i as i64 + 1) * 100).unwrap();
    }
    if closed {
        store.close().unwrap();
    }
    drop((store, log));
    storage.crash();
    storage
}

/// Reads the log in steps of `max_bytes`. Returns the offset where the reads ended.
fn read_all(log: &PartitionLog, max_bytes: usize, as_range: bool) -> (u64, Result<(), ReadError>) {
    let (mut at, mut bytes) = (0, Vec::new());
    while at < log.high_watermark() {
        bytes.clear();
        let read = if as_range {
            log.read_range(at, u64::MAX, max_bytes).map(|range| {
                let range = range.expect("there is more");
                range.file.read_into(&mut bytes, range.length as usize, range.position).unwrap();
            })
        } else {
            log.read(at, max_bytes, &mut bytes).map(drop)
        };
        if let Err(e) = read {
            return (at, Err(e));
        }
        for batch in Batches::new(&bytes) {
            let header = batch.unwrap().header;
            assert_eq!(header.base_offset, at);
            at = header.next_offset();
        }
    }
    (at, Ok(()))
}

#[test]
fn files_changed_after_a_clean_shutdown_are_damage() {
    let removed = filled(true);
    removed.remove(LOG).unwrap();
    assert_eq!((damage(&removed).file.as_str(), damage(&removed).offset), (LOG, 0));

    let cut = filled(true);
    cut.open(LOG, false).unwrap().set_len(GROUPS * BATCH - 1).unwrap();
    let found = damage(&cut);
    assert_eq!((found.position, found.offset), ((GROUPS - 1) * BATCH, GROUPS - 1), "{found}");

    let flipped = filled(true);
    flipped.flip_bit(LOG, GROUPS * BATCH - 5, 2);
    let found = damage(&flipped);
    assert_eq!((found.position, found.offset), ((GROUPS - 1) * BATCH, GROUPS - 1), "{found}");

    // A missing index is rebuilt.
    let without_index = filled(true);
    without_index.remove("t-0/00000000000000000000.index").unwrap();
    let store = open(&without_index).unwrap();
    assert!(store.recovery().iter().any(|r| r.index_entries_rebuilt > 0));
}

#[test]
fn a_missing_partition_folder_is_damage() {
    for closed in [false, true] {
        for folder in ["t-0", "empty-1"] {
            let storage = filled(closed);
            storage.remove(folder).unwrap();
            let found = damage(&storage);
            assert_eq!((found.file.as_str(), found.offset), (folder, 0), "{found}");
            assert!(found.what.contains("folder is missing"), "{found}");
        }
    }
}

#[test]
fn an_old_catalog_without_folders_for_empty_partitions_is_upgraded() {
    let storage = filled(true);
    storage.remove("empty-1").unwrap();
    storage.open("topics", false).unwrap().write_at(b"0", 0).unwrap();
    let store = open(&storage).unwrap();
    assert_eq!(store.topics(), [("empty".to_owned(), 2), ("t".to_owned(), 1)]);
    drop(store);
    storage.remove("empty-1").unwrap();
    assert_eq!(damage(&storage).file, "empty-1");
}

#[test]
fn the_verifier_finds_damage_that_the_start_did_not_read() {
    let verified = |storage: &MemoryStorage| {
        let store = open(storage).unwrap();
        assert_eq!(store.damage(), None);
        let (sender, receiver) = mpsc::channel();
        store.start_verifier(move |found| sender.send(found.cloned()).unwrap()).unwrap();
        let found = receiver.recv().unwrap();
        assert_eq!(store.damage(), found.as_ref());
        found
    };
    for closed in [false, true] {
        let storage = filled(closed);
        if !closed {
            // The first start after a crash reads all batches. The next one does not.
            drop(open(&storage).unwrap());
        }
        storage.flip_bit(LOG, 7 * BATCH + 80, 1);
        let found = verified(&storage).expect("there is damage");
        assert_eq!((found.file.as_str(), found.position, found.offset), (LOG, 7 * BATCH, 7), "{found}");
        storage.flip_bit(LOG, 7 * BATCH + 80, 1);
        assert_eq!(verified(&storage), None);
    }
}

#[test]
fn dropping_the_store_stops_the_verifier() {
    let storage = filled(true);
    let store = open(&storage).unwrap();
    store.start_verifier(|_| ()).unwrap();
    drop(store);
    // This fails if the thread still keeps the folder locked.
    open(&storage).unwrap().close().unwrap();
}

/// The CRC of a batch does not cover its base offset, so reads must check the offset.
#[test]
fn every_kind_of_read_detects_a_changed_base_offset() {
    for bit in 0..64 {
        let storage = filled(true);
        let (byte, bit) = (7 - bit / 8, (bit % 8) as u8);
        storage.flip_bit(LOG, 7 * BATCH + byte, bit);
        let store = open(&storage).unwrap();
        let log = store.partition("t", 0).unwrap();
        for (max_bytes, as_range) in [(1, false), (1 << 20, false), (1, true), (1 << 20, true)] {
            let (read, error) = read_all(&log, max_bytes, as_range);
            let error = error.expect_err("there is damage");
            assert_eq!(read, 7, "{error}");
            let ReadError::Damaged(found) = error else { panic!("{error}") };
            assert_eq!((found.file.as_str(), found.position, found.offset), (LOG, 7 * BATCH, 7), "{found}");
            let other = 7 ^ (1_u64 << bit << (8 * (7 - byte)));
            assert!(found.what.contains(&other.to_string()) || other > i64::MAX as u64 / 2, "{found}");
        }
        // Later batches are readable.
        assert!(log.read(20, 1, &mut Vec::new()).is_ok());
        // Without an index, the start reads the whole log and detects the damage.
        drop((store, log));
        storage.remove("t-0/00000000000000000000.index").unwrap();
        let found = damage(&storage);
        assert_eq!((found.position, found.offset), (7 * BATCH, 7), "{found}");
    }
}

#[test]
fn a_read_detects_missing_records_at_the_end_of_a_segment() {
    let storage = MemoryStorage::new(1);
    let config = || StoreConfig { segment_bytes: 5 * BATCH, ..config() };
    let store = Store::open(Arc::new(storage.clone()), config()).unwrap();
    store.create_topic("t", 1).unwrap();
    let log = store.partition("t", 0).unwrap();
    for i in 0..12 {
        log.append(Some(b"key"), Some(&[i as u8; 40])).unwrap();
        log.commit(i).unwrap();
    }
    assert_eq!(log.segments()[1].base, 5);
    // Another program truncates the file while the store is open.
    storage.open(LOG, false).unwrap().set_len(4 * BATCH).unwrap();
    let read = read_all(&log, 1 << 20, false);
    assert_matches!(read, (4, Err(ReadError::Damaged(_))));
}
