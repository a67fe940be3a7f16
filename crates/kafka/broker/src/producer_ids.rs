//! Allocates producer ids. No id is used twice.

use std::{
    io,
    sync::{Mutex, PoisonError},
};

use dibs_log::folder::PRODUCER_IDS_FILE;

use crate::data_folder::DataFolder;

/// Ids that one write to the disk reserves.
const BLOCK: i64 = 1000;

#[derive(Debug)]
pub(crate) struct ProducerIds {
    data: DataFolder,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    next: i64,
    /// The end of the reserved block.
    reserved: i64,
}

impl ProducerIds {
    pub(crate) fn open(data: DataFolder) -> io::Result<ProducerIds> {
        let text = data.read(PRODUCER_IDS_FILE)?.unwrap_or_default();
        let reserved = String::from_utf8_lossy(&text).trim().parse().unwrap_or(0);
        Ok(ProducerIds { data, state: Mutex::new(State { next: reserved, reserved }) })
    }

    /// Returns a new id. Writes to the disk once per [`BLOCK`].
    pub(crate) fn next(&self) -> io::Result<i64> {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        let id = state.next;
        if id >= state.reserved {
            let reserved = id + BLOCK;
            self.data.write(PRODUCER_IDS_FILE, reserved.to_string().as_bytes())?;
            state.reserved = reserved;
        }
        state.next = id + 1;
        Ok(id)
    }
}
