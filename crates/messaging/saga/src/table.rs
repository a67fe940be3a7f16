//! The bytes of all sagas of one partition.

use std::{
    collections::BTreeSet,
    hash::{BuildHasher, RandomState},
    sync::OnceLock,
};

use hashbrown::HashTable;

use crate::{stored::StoredSaga, timeline::Timeline};

/// Sagas by number and by id. Numbers are part of the state: they order sagas that are due at the same time.
#[derive(Default)]
pub(crate) struct Table {
    /// Empty bytes mark a free number.
    pub(crate) rows: Vec<Box<[u8]>>,
    pub(crate) free: Vec<u32>,
    by_id: HashTable<u32>,
    hasher: RandomState,
    /// Made for the first list, and kept up to date from then on.
    timeline: OnceLock<Timeline>,
}

impl Table {
    /// Restores a table. Returns `None` if `free` does not match the rows.
    pub(crate) fn restore(rows: Vec<Box<[u8]>>, free: Vec<u32>) -> Option<Table> {
        let empty = rows.iter().filter(|bytes| bytes.is_empty()).count();
        let is_free = |row: &u32| rows.get(*row as usize).is_some_and(|bytes| bytes.is_empty());
        let distinct: BTreeSet<&u32> = free.iter().collect();
        if empty != free.len() || distinct.len() != free.len() || !free.iter().all(is_free) {
            return None;
        }
        let mut table = Table { rows, free, ..Table::default() };
        for row in 0..table.rows.len() as u32 {
            if !table.get(row).is_empty() {
                table.index(row);
            }
        }
        Some(table)
    }

    pub(crate) fn timeline(&self) -> &Timeline {
        self.timeline.get_or_init(|| {
            let sagas = (0..).zip(&self.rows).filter(|(_, bytes)| !bytes.is_empty());
            let mut sagas: Vec<_> = sagas.map(|(row, bytes)| (row, StoredSaga(bytes).header())).collect();
            sagas.sort_unstable_by_key(|(_, header)| header.started);
            let mut timeline = Timeline::default();
            sagas.into_iter().for_each(|(row, header)| timeline.push(row, header));
            timeline
        })
    }

    pub(crate) fn find(&self, id: &str) -> Option<u32> {
        let hash = self.hasher.hash_one(id.as_bytes());
        self.by_id.find(hash, |row| StoredSaga(self.get(*row)).id_bytes() == id.as_bytes()).copied()
    }

    pub(crate) fn get(&self, row: u32) -> &[u8] {
        self.rows.get(row as usize).map_or(&[], |bytes| bytes)
    }

    pub(crate) fn insert(&mut self, bytes: Box<[u8]>) -> u32 {
        let row = match self.free.pop() {
            Some(row) => {
                self.rows[row as usize] = bytes;
                row
            }
            None => {
                self.rows.push(bytes);
                self.rows.len() as u32 - 1
            }
        };
        self.index(row);
        if let Some(timeline) = self.timeline.get_mut() {
            timeline.push(row, StoredSaga(&self.rows[row as usize]).header());
        }
        row
    }

    fn index(&mut self, row: u32) {
        let Self { rows, hasher, by_id, .. } = self;
        let hash = |row: &u32| hasher.hash_one(StoredSaga(&rows[*row as usize]).id_bytes());
        by_id.insert_unique(hash(&row), row, hash);
    }

    /// Replaces the bytes of a saga. The id stays the same.
    pub(crate) fn replace(&mut self, row: u32, bytes: Box<[u8]>) {
        if let Some(timeline) = self.timeline.get_mut() {
            timeline.change(StoredSaga(&self.rows[row as usize]).header(), StoredSaga(&bytes).header());
        }
        self.rows[row as usize] = bytes;
    }

    pub(crate) fn remove(&mut self, row: u32) {
        let hash = self.hasher.hash_one(StoredSaga(self.get(row)).id_bytes());
        if let Ok(entry) = self.by_id.find_entry(hash, |other| *other == row) {
            entry.remove();
        }
        if let Some(timeline) = self.timeline.get_mut() {
            timeline.remove(row, StoredSaga(&self.rows[row as usize]).header());
        }
        self.rows[row as usize] = Box::default();
        self.free.push(row);
    }
}
