//! Record batches of one partition that wait to be sent or retried.
//!
//! # Sequence numbers
//!
//! With idempotence, the broker accepts a batch only if its sequence number follows the last one of the same
//! producer id and epoch (KIP-98). It recognizes batches that it already has. So a batch without a response
//! is sent again with the same number, and is never duplicated.
//!
//! If the broker rejects a batch for good, it also rejects the following ones because of the gap. The queue
//! then increases its epoch and numbers them from 0 (KIP-360). Brokers keep id, epoch and sequence for each
//! partition, so this does not concern other queues.
//!
//! Without such a batch, a rejected sequence number means that the broker has lost a part of its state. It
//! may not recognize batches that it has. The queue then gives up on batches that may be in the log.

use std::{collections::VecDeque, mem, time::Duration};

use bytes::Bytes;
use dibs_log::batch::{BatchBuilder, Batches, HEADER_BYTES, Header, set_producer};
use tokio::time::Instant;

use crate::{ClientError, ProducerConfig};

/// How long a broker certainly remembers an idle producer. By default, it is a day
/// (`producer.id.expiration.ms`).
const PRODUCER_EXPIRY: Duration = Duration::from_secs(3600);

/// Batches of one partition that have not been acknowledged, and the state of its leader.
#[derive(Default)]
pub(crate) struct Queue {
    /// Leader of the partition. `None` if it is unknown.
    pub(crate) leader: Option<i32>,
    /// Epoch of the latest known leader.
    leader_epoch: i32,
    /// The batch that takes new records.
    pub(crate) open: Option<OpenBatch>,
    /// Closed batches, in the order in which they are sent.
    pub(crate) ready: VecDeque<Batch>,
    /// Number of batches in flight. All are at one broker, so that they cannot overtake each other.
    in_flight: usize,
    /// Broker of the batches in flight.
    in_flight_node: Option<i32>,
    /// Producer id and epoch. `None` until the first batch is sent.
    producer: Option<(i64, i16)>,
    /// Sequence number for the next new batch.
    next_sequence: i32,
    /// When the broker last accepted a batch with `producer`.
    accepted_at: Option<Instant>,
    /// Position of the first record that the broker has rejected for good. No later batch is in the log until
    /// one is accepted.
    gap: Option<u64>,
    /// Whether all epochs of the producer id are used.
    pub(crate) needs_new_id: bool,
    /// Number of records in all batches that were closed so far.
    closed_records: u64,
    /// Batches to retry once no batch is in flight.
    failed: Vec<Batch>,
    /// Earliest time of the next retry.
    pub(crate) retry_at: Option<Instant>,
    /// Why the partition cannot be written. Reported for batches that expire.
    pub(crate) error: Option<ClientError>,
    /// Whether a rejected batch holds back the others.
    pub(crate) is_held_back: bool,
}

/// A batch that takes records.
pub(crate) struct OpenBatch {
    pub(crate) builder: BatchBuilder,
    pub(crate) created: Instant,
    /// When records were pushed: a time and the number of records.
    pub(crate) push_times: Vec<(Instant, u32)>,
}

impl OpenBatch {
    pub(crate) fn new(created: Instant) -> OpenBatch {
        OpenBatch { builder: BatchBuilder::default(), created, push_times: Vec::new() }
    }
}

/// An encoded batch.
pub(crate) struct Batch {
    pub(crate) bytes: Bytes,
    pub(crate) records: usize,
    /// Size before compression, as counted for `buffer.memory`.
    pub(crate) buffered_bytes: usize,
    /// Position of the first record among all records that were pushed to the partition, from 0.
    pub(crate) first_record: u64,
    /// First sequence number. Assigned when the batch is sent for the first time.
    sequence: Option<i32>,
    /// Whether the broker rejected the batch because of its sequence number or epoch.
    pub(crate) is_out_of_sequence: bool,
    /// Whether the outcome of an attempt is unknown.
    pub(crate) may_be_written: bool,
    pub(crate) created: Instant,
    pub(crate) retries: u32,
    /// When records were pushed: a time and the number of records.
    pub(crate) push_times: Vec<(Instant, u32)>,
}

impl Queue {
    /// Creates an empty queue for a partition with this leader.
    pub(crate) fn new(leader: Option<i32>, leader_epoch: i32) -> Queue {
        Queue { leader, leader_epoch, ..Queue::default() }
    }

    /// Returns whether there are records to send.
    pub(crate) fn has_records(&self) -> bool {
        self.open.is_some() || !self.ready.is_empty()
    }

    /// Returns when the oldest record that waits was pushed.
    pub(crate) fn waiting_since(&self) -> Option<Instant> {
        self.ready.front().map(|batch| batch.created).or(self.open.as_ref().map(|batch| batch.created))
    }

    /// Returns the time from which there is a batch to send: an open batch waits for `linger`.
    pub(crate) fn due_at(&self, linger: Duration) -> Option<Instant> {
        let open = self.open.as_ref().map(|batch| batch.created + linger);
        self.ready.front().map(|batch| batch.created).or(open)
    }

    /// Returns the broker that can take the next batch now. `None` if the queue has to wait for a leader, a
    /// retry or a response.
    pub(crate) fn target(&self, now: Instant, idempotent: bool) -> Option<i32> {
        let waits_for_retry = !self.failed.is_empty() || self.retry_at.is_some_and(|at| at > now);
        // A broker accepts any sequence number from a producer that it does not know. So the first batch is
        // sent alone. Otherwise the second one could take its place.
        let is_known = self.accepted_at.is_some_and(|at| now.duration_since(at) < PRODUCER_EXPIRY);
        let waits_for_response =
            self.in_flight > 0 && (self.in_flight_node != self.leader || (idempotent && !is_known));

        if waits_for_retry || waits_for_response { None } else { self.leader }
    }

    /// Takes over the leader from new metadata. Ignores metadata that is older than what is known. A new
    /// topic with the same name starts with a low epoch.
    pub(crate) fn set_leader(&mut self, leader: Option<i32>, epoch: i32, is_new_topic: bool) {
        if epoch < self.leader_epoch && !is_new_topic {
            return;
        }
        if epoch != self.leader_epoch {
            // The reason for the delay has gone with the old leader.
            self.retry_at = None;
        }
        (self.leader, self.leader_epoch) = (leader, epoch);
    }

    /// Returns whether batches are in flight to `node`, although another broker is the leader.
    pub(crate) fn has_left(&self, node: i32) -> bool {
        self.in_flight > 0 && self.in_flight_node == Some(node) && self.leader.is_some_and(|l| l != node)
    }

    /// Encodes the open batch and makes it ready to send.
    pub(crate) fn close_open_batch(&mut self, config: &ProducerConfig) {
        let Some(OpenBatch { builder, created, push_times }) = self.open.take() else { return };
        let buffered_bytes = builder.size() - HEADER_BYTES;
        let records = builder.len();
        // Compression into memory does not fail.
        let bytes = builder.finish_with(config.codec.number()).unwrap_or_default();

        let first_record = self.closed_records;
        self.closed_records += records as u64;
        self.ready.push_back(Batch {
            bytes: bytes.into(),
            records,
            buffered_bytes,
            first_record,
            sequence: None,
            is_out_of_sequence: false,
            may_be_written: false,
            created,
            retries: 0,
            push_times,
        });
    }

    /// Takes the next batch to send it to the leader. `producer_id`: id and epoch for a queue without them,
    /// or `None` without idempotence.
    pub(crate) fn take_next(&mut self, producer_id: Option<(i64, i16)>) -> Option<Batch> {
        let mut batch = self.ready.pop_front()?;
        if let (Some(producer_id), None) = (producer_id, batch.sequence) {
            let producer = *self.producer.get_or_insert(producer_id);
            batch.set_sequence(producer, self.next_sequence);
            self.next_sequence = add_sequence(self.next_sequence, batch.records);
        }
        self.in_flight += 1;
        self.in_flight_node = self.leader;
        self.retry_at = None;
        Some(batch)
    }

    /// Counts the response to a batch. Call [`Queue::requeue_failed`] afterwards.
    pub(crate) fn answered(&mut self, batch: &Batch, is_accepted: bool) {
        self.in_flight -= 1;
        if is_accepted {
            self.accepted_at = Some(Instant::now());
            self.gap = self.gap.filter(|gap| *gap > batch.first_record);
        }
    }

    /// Remembers that a batch will not be sent again. The broker has rejected it, unless an outcome is
    /// unknown.
    pub(crate) fn rejected(&mut self, batch: &Batch) {
        if !batch.may_be_written {
            self.gap = Some(self.gap.unwrap_or(u64::MAX).min(batch.first_record));
        }
    }

    /// Keeps a failed batch for a retry.
    pub(crate) fn retry(&mut self, batch: Batch) {
        self.failed.push(batch);
    }

    /// Splits a batch that is too large for the broker, and keeps both parts for a retry. Together they have
    /// the same sequence numbers.
    pub(crate) fn retry_in_parts(&mut self, batch: Batch, config: &ProducerConfig) {
        let mut sequence = batch.sequence;
        for mut part in batch.split(config) {
            if let (Some(producer), Some(first)) = (self.producer, sequence) {
                part.set_sequence(producer, first);
                sequence = Some(add_sequence(first, part.records));
            }
            self.failed.push(part);
        }
    }

    /// Moves failed batches back to the front in their original order, once no batch is in flight. Returns
    /// batches that cannot be retried, because this might duplicate them.
    pub(crate) fn requeue_failed(&mut self) -> Vec<Batch> {
        if self.in_flight > 0 || self.failed.is_empty() {
            return Vec::new();
        }
        self.failed.sort_by_key(|batch| batch.first_record);
        // If an earlier batch was not rejected for its sequence number, it is the gap. It is retried first.
        let starts_epoch = self.failed.first().is_some_and(|batch| batch.is_out_of_sequence);
        for mut batch in self.failed.drain(..).rev() {
            batch.is_out_of_sequence = false;
            self.ready.push_front(batch);
        }
        if starts_epoch { self.start_epoch() } else { Vec::new() }
    }

    /// Increases the producer epoch. All waiting batches get new sequence numbers, except those that may be
    /// in the log. These are removed and returned.
    fn start_epoch(&mut self) -> Vec<Batch> {
        self.producer = self.producer.and_then(|(id, epoch)| Some((id, epoch.checked_add(1)?)));
        self.needs_new_id = self.producer.is_none();
        self.next_sequence = 0;
        self.accepted_at = None;
        let gap = self.gap.take().unwrap_or(u64::MAX);
        let is_unresolved = |batch: &Batch| batch.may_be_written && batch.first_record < gap;
        let (unresolved, waiting) = mem::take(&mut self.ready).into_iter().partition(is_unresolved);
        self.ready = waiting;
        for batch in &mut self.ready {
            (batch.sequence, batch.may_be_written) = (None, false);
        }
        unresolved.into()
    }

    /// Removes and returns all batches that are not in flight, if a rejected one holds them back.
    pub(crate) fn take_held_back(&mut self, config: &ProducerConfig) -> Vec<Batch> {
        if !self.is_held_back {
            return Vec::new();
        }
        self.close_open_batch(config);
        self.failed.drain(..).chain(self.ready.drain(..)).collect()
    }

    /// Removes and returns the batches that have waited for longer than `timeout`.
    pub(crate) fn take_expired(&mut self, timeout: Duration, config: &ProducerConfig) -> Vec<Batch> {
        let mut expired = Vec::new();
        if self.waiting_since().is_none_or(|since| since.elapsed() < timeout) {
            return expired;
        }
        if self.open.as_ref().is_some_and(|batch| batch.created.elapsed() >= timeout) {
            self.close_open_batch(config);
        }
        while let Some(batch) = self.ready.pop_front_if(|batch| batch.created.elapsed() >= timeout) {
            if batch.sequence.is_some() {
                self.rejected(&batch);
            }
            expired.push(batch);
        }
        expired
    }
}

fn add_sequence(sequence: i32, records: usize) -> i32 {
    ((i64::from(sequence) + records as i64) & i64::from(i32::MAX)) as i32
}

impl Batch {
    /// Writes producer id, epoch and sequence number into the batch.
    fn set_sequence(&mut self, (id, epoch): (i64, i16), sequence: i32) {
        self.sequence = Some(sequence);
        let mut bytes: Vec<u8> = mem::take(&mut self.bytes).into();
        set_producer(&mut bytes, id, epoch, sequence);
        self.bytes = bytes.into();
    }

    /// Splits a batch that is too large for the broker into two.
    fn split(self, config: &ProducerConfig) -> Vec<Batch> {
        let half = self.records.div_ceil(2);
        let mut first = BatchBuilder::new();
        let mut second = BatchBuilder::new();
        let mut unpacked = Vec::new();
        if let Some(Ok(batch)) = Batches::new(&self.bytes).next()
            && let Ok(records) = batch.records_in(&mut unpacked)
        {
            for (index, record) in records.flatten().enumerate() {
                let builder = if index < half { &mut first } else { &mut second };
                let headers: Vec<Header<'_>> = record.headers.iter().collect();
                builder.push_at_with(record.timestamp, record.key, record.value, &headers);
            }
        }

        let mut second_push_times = self.push_times;
        let first_push_times = take_push_times(&mut second_push_times, half as u32);

        let part = |builder: BatchBuilder, first_record, buffered_bytes, push_times| Batch {
            first_record,
            records: builder.len(),
            bytes: builder.finish_with(config.codec.number()).unwrap_or_default().into(),
            buffered_bytes,
            sequence: None,
            is_out_of_sequence: false,
            may_be_written: false,
            created: self.created,
            retries: self.retries,
            push_times,
        };
        vec![
            part(first, self.first_record, self.buffered_bytes.div_ceil(2), first_push_times),
            part(second, self.first_record + half as u64, self.buffered_bytes / 2, second_push_times),
        ]
    }
}

/// Removes and returns the push times of the first `records` records.
fn take_push_times(push_times: &mut Vec<(Instant, u32)>, mut records: u32) -> Vec<(Instant, u32)> {
    let mut first = Vec::new();
    for (at, count) in push_times.iter_mut() {
        let taken = records.min(*count);
        if taken > 0 {
            first.push((*at, taken));
        }
        *count -= taken;
        records -= taken;
    }
    push_times.retain(|(_, count)| *count > 0);
    first
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Properties;

    fn config(text: &str) -> ProducerConfig {
        ProducerConfig::new(&mut Properties::parse(text).unwrap()).unwrap()
    }

    /// Creates a queue with one closed batch for each number of records.
    fn queue_with_batches(record_counts: &[usize], config: &ProducerConfig) -> Queue {
        let mut queue = Queue::default();
        for &records in record_counts {
            let now = Instant::now();
            let mut open = OpenBatch::new(now);
            for i in 0..records {
                open.builder.push_at(i as i64, None, Some(format!("{i}").as_bytes()));
            }
            open.push_times.push((now, records as u32));
            queue.open = Some(open);
            queue.close_open_batch(config);
        }
        queue
    }

    fn values(batch: &Batch) -> Vec<String> {
        let mut buffer = Vec::new();
        let parsed = Batches::new(&batch.bytes).next().unwrap().unwrap();
        let text = |v: Option<&[u8]>| String::from_utf8(v.unwrap().to_vec()).unwrap();
        parsed.records_in(&mut buffer).unwrap().map(|r| text(r.unwrap().value)).collect()
    }

    /// Producer id, epoch and sequence number in the header of a batch.
    fn identity(batch: &Batch) -> (i64, i16, i32) {
        let header = Batches::new(&batch.bytes).next().unwrap().unwrap().header;
        (header.producer_id, header.producer_epoch, header.base_sequence)
    }

    const ID: Option<(i64, i16)> = Some((7, 1));

    /// Counts a failed response, and keeps the batch for a retry.
    fn fail(queue: &mut Queue, mut batch: Batch, is_out_of_sequence: bool) {
        batch.is_out_of_sequence = is_out_of_sequence;
        queue.answered(&batch, false);
        queue.retry(batch);
        assert!(queue.requeue_failed().is_empty());
    }

    #[test]
    fn a_batch_keeps_its_sequence_number_when_it_is_sent_again() {
        let mut queue = queue_with_batches(&[3, 2], &config("compression.type=gzip"));
        let (a, b) = (queue.take_next(ID).unwrap(), queue.take_next(ID).unwrap());
        assert_eq!((identity(&a), identity(&b)), ((7, 1, 0), (7, 1, 3)));
        fail(&mut queue, b, false);
        fail(&mut queue, a, false);
        // Another producer id is only for queues without one.
        let again: Vec<_> =
            std::iter::from_fn(|| queue.take_next(Some((8, 0)))).map(|b| identity(&b)).collect();
        assert_eq!(again, [(7, 1, 0), (7, 1, 3)]);
    }

    #[test]
    fn sequence_numbers_wrap_to_zero_after_the_largest() {
        let mut queue = queue_with_batches(&[2, 1], &config(""));
        queue.next_sequence = i32::MAX;
        let numbers = [queue.take_next(ID).unwrap(), queue.take_next(ID).unwrap()].map(|b| b.sequence);
        assert_eq!(numbers, [Some(i32::MAX), Some(1)]);
    }

    #[test]
    fn batches_have_no_sequence_number_without_idempotence() {
        let mut queue = queue_with_batches(&[1], &config("acks=1"));
        assert_eq!(queue.take_next(None).unwrap().sequence, None);
    }

    #[test]
    fn retries_are_in_the_original_order_even_if_a_later_batch_has_older_records() {
        let mut queue = queue_with_batches(&[1, 2, 3], &config(""));
        let first_created = queue.ready[0].created;
        queue.ready[1].created = first_created - Duration::from_secs(1);
        let (a, b) = (queue.take_next(ID).unwrap(), queue.take_next(ID).unwrap());
        queue.leader = Some(1);
        fail(&mut queue, b, false);
        assert_eq!(queue.target(Instant::now(), false), None, "a batch is in flight");
        fail(&mut queue, a, false);
        assert_eq!(queue.target(Instant::now(), false), Some(1));
        assert_eq!(queue.ready.iter().map(|b| b.records).collect::<Vec<_>>(), [1, 2, 3]);
    }

    #[test]
    fn batches_after_a_gap_get_a_new_epoch_and_new_sequence_numbers() {
        let mut queue = queue_with_batches(&[2, 1, 1], &config(""));
        let rejected = queue.take_next(ID).unwrap();
        let (b, mut c) = (queue.take_next(ID).unwrap(), queue.take_next(ID).unwrap());
        queue.answered(&rejected, false);
        queue.rejected(&rejected);
        c.may_be_written = true;
        fail(&mut queue, c, true);
        fail(&mut queue, b, true);
        let again: Vec<_> = std::iter::from_fn(|| queue.take_next(ID)).map(|b| identity(&b)).collect();
        assert_eq!(again, [(7, 2, 0), (7, 2, 1)]);
    }

    #[test]
    fn a_batch_that_may_be_written_is_not_sent_with_a_new_sequence_number() {
        let mut queue = queue_with_batches(&[2, 1], &config(""));
        let (mut a, b) = (queue.take_next(ID).unwrap(), queue.take_next(ID).unwrap());
        fail(&mut queue, b, true);
        a.may_be_written = true;
        a.is_out_of_sequence = true;
        queue.answered(&a, false);
        queue.retry(a);
        assert_eq!(queue.requeue_failed().iter().map(|batch| batch.records).collect::<Vec<_>>(), [2]);
        assert_eq!(identity(&queue.take_next(ID).unwrap()), (7, 2, 0));
    }

    #[test]
    fn batches_keep_their_sequence_numbers_if_the_missing_batch_is_retried() {
        let mut queue = queue_with_batches(&[2, 1], &config(""));
        let (a, b) = (queue.take_next(ID).unwrap(), queue.take_next(ID).unwrap());
        fail(&mut queue, b, true);
        fail(&mut queue, a, false);
        let again: Vec<_> = std::iter::from_fn(|| queue.take_next(ID)).map(|b| identity(&b)).collect();
        assert_eq!(again, [(7, 1, 0), (7, 1, 2)]);
    }

    #[test]
    fn both_parts_of_a_split_batch_have_its_sequence_numbers() {
        let config = config("");
        let mut queue = queue_with_batches(&[5, 1], &config);
        let (large, next) = (queue.take_next(ID).unwrap(), queue.take_next(ID).unwrap());
        queue.answered(&large, false);
        queue.retry_in_parts(large, &config);
        fail(&mut queue, next, true);
        let again: Vec<_> = std::iter::from_fn(|| queue.take_next(ID)).map(|b| identity(&b)).collect();
        assert_eq!(again, [(7, 1, 0), (7, 1, 3), (7, 1, 5)]);
    }

    #[test]
    fn the_first_batch_of_a_producer_is_sent_alone() {
        let mut queue = queue_with_batches(&[1, 1, 1], &config(""));
        queue.leader = Some(1);
        let now = Instant::now();
        let first = queue.take_next(ID).unwrap();
        assert_eq!((queue.target(now, true), queue.target(now, false)), (None, Some(1)));
        queue.answered(&first, true);
        let now = Instant::now();
        let _ = queue.take_next(ID);
        assert_eq!(queue.target(now, true), Some(1));
        assert_eq!(
            queue.target(now + PRODUCER_EXPIRY, true),
            None,
            "the broker may have forgotten the producer"
        );
    }

    #[test]
    fn no_batch_is_sent_to_a_new_leader_while_the_old_one_has_some() {
        let mut queue = queue_with_batches(&[1, 1], &config(""));
        queue.set_leader(Some(1), 4, false);
        let now = Instant::now();
        let batch = queue.take_next(None).unwrap();
        queue.set_leader(Some(2), 5, false);
        assert!(queue.has_left(1));
        assert_eq!(queue.target(now, false), None);
        queue.set_leader(Some(1), 4, false);
        assert!(queue.has_left(1), "older metadata is ignored");
        queue.answered(&batch, true);
        assert_eq!(queue.target(now, false), Some(2));
    }

    #[test]
    fn split_keeps_records_buffered_bytes_and_positions() {
        for codec in ["none", "zstd"] {
            let config = config(&format!("compression.type={codec}"));
            let batch = queue_with_batches(&[5], &config).ready.pop_front().unwrap();
            let buffered_bytes = batch.buffered_bytes;
            let halves = batch.split(&config);
            assert_eq!(values(&halves[0]), ["0", "1", "2"]);
            assert_eq!(values(&halves[1]), ["3", "4"]);
            assert_eq!(halves.iter().map(|h| h.buffered_bytes).sum::<usize>(), buffered_bytes);
            let pushed = |h: &Batch| h.push_times.iter().map(|(_, n)| *n).sum::<u32>();
            assert_eq!((pushed(&halves[0]), pushed(&halves[1])), (3, 2));
            assert_eq!((halves[0].first_record, halves[1].first_record), (0, 3));
        }
    }
}
