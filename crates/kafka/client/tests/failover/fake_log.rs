//! The log of a partition in the fake cluster, with Kafka's rules for sequence numbers and leader epochs.

use std::collections::HashMap;

use dibs_client::batch::{BatchHeader, Batches};
use kafka_protocol::ResponseError;

/// A partition of the fake cluster.
#[derive(Default)]
pub(crate) struct Partition {
    /// Broker id, or −1.
    pub(crate) leader: i32,
    pub(crate) leader_epoch: i32,
    /// Batches with the epoch in which they were written.
    batches: Vec<(i32, Vec<u8>)>,
    /// Epoch and next sequence number by producer id.
    producers: HashMap<i64, (i16, i32)>,
    /// Whether it does not recognize batches that it has, like a broker after a restart.
    pub(crate) is_forgetful: bool,
    /// Answer to the next Produce request instead of writing.
    pub(crate) reject_next: Option<ResponseError>,
}

impl Partition {
    pub(crate) fn new(leader: i32) -> Partition {
        Partition { leader, leader_epoch: 1, ..Partition::default() }
    }

    pub(crate) fn end(&self) -> i64 {
        self.batches.last().map_or(0, |(_, batch)| header(batch).next_offset() as i64)
    }

    /// Writes a batch. Returns its first offset.
    pub(crate) fn append(&mut self, bytes: &[u8]) -> Result<i64, ResponseError> {
        if let Some(error) = self.reject_next.take() {
            return Err(error);
        }
        let new = header(bytes);
        let id = (new.producer_id, new.producer_epoch, new.base_sequence);
        let is_same = |old: &BatchHeader| {
            !self.is_forgetful && (old.producer_id, old.producer_epoch, old.base_sequence) == id
        };
        if let Some(old) = self.batches.iter().map(|(_, b)| header(b)).find(|old| id.0 >= 0 && is_same(old)) {
            return Ok(old.base_offset as i64);
        }
        if id.0 >= 0 {
            match self.producers.get(&id.0) {
                Some((epoch, _)) if id.1 < *epoch => return Err(ResponseError::InvalidProducerEpoch),
                Some((epoch, next)) if id.2 != (if id.1 > *epoch { 0 } else { *next }) => {
                    return Err(ResponseError::OutOfOrderSequenceNumber);
                }
                _ => {}
            }
            self.producers.insert(id.0, (id.1, id.2 + new.records_count));
        }
        let offset = self.end();
        let mut stored = bytes.to_vec();
        // The checksum does not cover the offset and the leader epoch.
        stored[..8].copy_from_slice(&offset.to_be_bytes());
        stored[12..16].copy_from_slice(&self.leader_epoch.to_be_bytes());
        self.batches.push((self.leader_epoch, stored));
        Ok(offset)
    }

    /// Returns the batches from `offset` on.
    pub(crate) fn read(&self, offset: i64) -> Vec<u8> {
        let is_read = |batch: &&(i32, Vec<u8>)| header(&batch.1).next_offset() as i64 > offset;
        self.batches.iter().filter(is_read).flat_map(|(_, bytes)| bytes.clone()).collect()
    }

    /// Returns the last epoch up to `epoch`, and the offset at which it ends.
    pub(crate) fn end_of_epoch(&self, epoch: i32) -> (i32, i64) {
        let last = self.batches.iter().rfind(|(written, _)| *written <= epoch);
        last.map_or((-1, 0), |(written, batch)| (*written, header(batch).next_offset() as i64))
    }

    /// Removes the last batches, as an unclean leader election does.
    pub(crate) fn truncate(&mut self, batches: usize) {
        self.batches.truncate(batches);
    }

    /// The values of all records, by batch.
    pub(crate) fn values(&self) -> Vec<Vec<String>> {
        let text = |value: Option<&[u8]>| String::from_utf8(value.unwrap().to_vec()).unwrap();
        let values = |(_, bytes): &(i32, Vec<u8>)| {
            let batch = Batches::new(bytes).next().unwrap().unwrap();
            batch.records().unwrap().map(|record| text(record.unwrap().value)).collect()
        };
        self.batches.iter().map(values).collect()
    }
}

fn header(bytes: &[u8]) -> BatchHeader {
    BatchHeader::parse(bytes).unwrap()
}
