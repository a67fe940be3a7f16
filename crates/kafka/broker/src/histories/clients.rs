//! Producers of four kinds. At each step a producer reads the responses that have arrived and sends its next
//! request. The requests are random. A lost response makes a producer send its request again.

use std::collections::VecDeque;

use dibs_log::batch::set_producer;
use kafka_protocol::{
    ResponseError,
    messages::{
        AddPartitionsToTxnRequest, EndTxnRequest, InitProducerIdRequest, ProduceRequest, ProducerId,
        TransactionalId, add_partitions_to_txn_request::*, produce_request::*,
    },
};
use tokio::task::JoinHandle;

use super::{
    broker::{PARTITIONS, TOPIC, TestBroker, text, topic_name},
    history::Event,
    workload::{ProducerEpoch, Workload},
};

/// The most unacknowledged batches of a producer.
const MAX_IN_FLIGHT: usize = 5;
/// After more errors than this, a producer gives up its batch.
const MAX_ERRORS: u8 = 8;

/// The fields that producers read from a response, whatever the request.
#[derive(Clone, Copy, Debug)]
pub(super) struct Answer {
    error: i16,
    base_offset: i64,
    producer: ProducerEpoch,
}

/// A response that may still arrive. `None` means that the connection ended first.
type PendingAnswer = JoinHandle<Option<Answer>>;

/// Returns the response if it has arrived.
async fn poll_answer(pending: &mut PendingAnswer) -> Option<Option<Answer>> {
    if pending.is_finished() { Some(pending.await.ok().flatten()) } else { None }
}

fn success(answer: &Option<Answer>) -> Option<&Answer> {
    answer.as_ref().filter(|a| a.error == 0)
}

fn send_init(broker: &TestBroker, id: Option<&str>) -> PendingAnswer {
    let request = InitProducerIdRequest::default()
        .with_transactional_id(id.map(transactional_id))
        .with_transaction_timeout_ms(900_000)
        .with_producer_id(ProducerId(-1))
        .with_producer_epoch(-1);
    broker.ask(&request, 4, |r| Answer {
        error: r.error_code,
        base_offset: -1,
        producer: (r.producer_id.0, r.producer_epoch),
    })
}

/// Options of a produce request.
#[derive(Clone, Copy)]
struct ProduceOptions<'a> {
    transactional_id: Option<&'a str>,
    acks: i16,
    version: i16,
}

fn send_batch(
    workload: &mut Workload,
    broker: &TestBroker,
    batch: usize,
    options: ProduceOptions<'_>,
) -> PendingAnswer {
    let data = PartitionProduceData::default()
        .with_index(workload.history.batches[batch].partition as i32)
        .with_records(Some(workload.bytes[batch].clone()));
    let topic = TopicProduceData::default().with_name(topic_name(TOPIC)).with_partition_data(vec![data]);
    let request = ProduceRequest::default()
        .with_transactional_id(options.transactional_id.map(transactional_id))
        .with_acks(options.acks)
        .with_timeout_ms(1000)
        .with_topic_data(vec![topic]);
    workload.record(Event::Sent(batch));
    broker.ask(&request, options.version, |r| {
        let result = &r.responses[0].partition_responses[0];
        Answer { error: result.error_code, base_offset: result.base_offset, producer: (-1, -1) }
    })
}

fn transactional_id(id: &str) -> TransactionalId {
    TransactionalId(text(id))
}

/// A producer without idempotence. Retries may write a batch several times.
#[derive(Default)]
pub(super) struct PlainProducer {
    pending: Option<(usize, PendingAnswer)>,
    retry: Option<usize>,
}

impl PlainProducer {
    pub(super) async fn step(&mut self, workload: &mut Workload, broker: &TestBroker) {
        if let Some((batch, pending)) = &mut self.pending {
            let Some(answer) = poll_answer(pending).await else { return };
            match success(&answer) {
                Some(answer) => {
                    let base = answer.base_offset as u64;
                    workload.record(Event::Acked { batch: *batch, base });
                }
                None => self.retry = (workload.random.u8(..8) > 0).then_some(*batch),
            }
            self.pending = None;
        }
        let batch = self.retry.take().unwrap_or_else(|| {
            let partition = workload.random.usize(..PARTITIONS);
            workload.new_batch(partition, None, None)
        });
        if workload.random.u8(..10) == 0 {
            // With acks=0 there is no response.
            let options = ProduceOptions { transactional_id: None, acks: 0, version: 7 };
            drop(send_batch(workload, broker, batch, options));
        } else {
            let (acks, version) = (workload.random.i16(0..2) * 2 - 1, workload.random.i16(3..=12));
            let options = ProduceOptions { transactional_id: None, acks, version };
            self.pending = Some((batch, send_batch(workload, broker, batch, options)));
        }
    }

    pub(super) fn disconnect(&mut self) {
        self.retry = self.pending.take().map(|(batch, _)| batch);
    }
}

const IDEMPOTENT: ProduceOptions<'_> = ProduceOptions { transactional_id: None, acks: -1, version: 9 };

/// An idempotent producer that sends its batches out of order, and some of them more than once.
#[derive(Default)]
pub(super) struct IdempotentProducer {
    producer: Option<ProducerEpoch>,
    /// This producer's number in the history.
    number: usize,
    next_sequence: [i32; PARTITIONS],
    /// Unacknowledged batches, each with its count of errors.
    unacked: Vec<(usize, u8)>,
    acked: Vec<usize>,
    pending: Vec<(usize, PendingAnswer)>,
}

impl IdempotentProducer {
    pub(super) async fn step(&mut self, workload: &mut Workload, broker: &TestBroker) {
        let Some(producer) = self.producer else {
            // Another thread reserves producer ids. Waiting for it keeps the run deterministic.
            if let Some(answer) = success(&send_init(broker, None).await.ok().flatten()) {
                let number = workload.new_producer();
                let producer = Some(answer.producer);
                *self = IdempotentProducer { producer, number, ..IdempotentProducer::default() };
            }
            return;
        };
        self.read_answers(workload).await;
        if self.producer.is_none() {
            return;
        }
        let partition = workload.random.usize(..PARTITIONS);
        let batch = match workload.random.u8(..10) {
            0 if !self.acked.is_empty() => self.acked[workload.random.usize(..self.acked.len())],
            1..=5 if self.unacked.len() < MAX_IN_FLIGHT => {
                let sequence = self.next_sequence[partition];
                let batch = workload.new_batch(partition, Some((self.number, producer, sequence)), None);
                self.next_sequence[partition] += workload.record_count(batch) as i32;
                self.unacked.push((batch, 0));
                if workload.random.u8(..4) == 0 {
                    return;
                }
                batch
            }
            _ if !self.unacked.is_empty() => self.unacked[workload.random.usize(..self.unacked.len())].0,
            _ => return,
        };
        let pending = send_batch(workload, broker, batch, IDEMPOTENT);
        self.pending.push((batch, pending));
    }

    async fn read_answers(&mut self, workload: &mut Workload) {
        let mut still_pending = Vec::new();
        for (batch, mut pending) in std::mem::take(&mut self.pending) {
            let Some(answer) = poll_answer(&mut pending).await else {
                still_pending.push((batch, pending));
                continue;
            };
            let unacked = self.unacked.iter().position(|(b, _)| *b == batch);
            match (success(&answer), unacked) {
                (Some(answer), unacked) => {
                    workload.record(Event::Acked { batch, base: answer.base_offset as u64 });
                    if let Some(unacked) = unacked {
                        self.unacked.remove(unacked);
                        self.acked.push(batch);
                    }
                }
                (None, Some(unacked)) => self.unacked[unacked].1 += 1,
                (None, None) => {}
            }
        }
        self.pending = still_pending;
        // The broker may have lost a batch and reject all later ones. The producer starts again with a new
        // id.
        if self.unacked.iter().any(|(_, errors)| *errors > MAX_ERRORS) {
            self.producer = None;
        }
    }

    pub(super) fn disconnect(&mut self) {
        self.pending.clear();
    }
}

/// An idempotent producer that works like Kafka's own clients. It sends its batches to one partition in
/// order, several at a time. After an error it sends all unacknowledged batches again. If the broker answers
/// `OUT_OF_ORDER_SEQUENCE_NUMBER` to the first one, the producer starts a new epoch, which may duplicate
/// batches.
#[derive(Default)]
pub(super) struct PipelinedProducer {
    producer: Option<ProducerEpoch>,
    /// This producer's number in the history.
    number: usize,
    partition: usize,
    next_sequence: i32,
    /// In the order in which they are sent.
    unacked: VecDeque<usize>,
    /// Answers to the first of the unacknowledged batches.
    pending: VecDeque<PendingAnswer>,
}

impl PipelinedProducer {
    pub(super) async fn step(&mut self, workload: &mut Workload, broker: &TestBroker) {
        let Some(producer) = self.producer else {
            if let Some(answer) = success(&send_init(broker, None).await.ok().flatten()) {
                let (number, partition) = (workload.new_producer(), workload.random.usize(..PARTITIONS));
                let producer = Some(answer.producer);
                *self = PipelinedProducer { producer, number, partition, ..PipelinedProducer::default() };
            }
            return;
        };
        self.read_answers(workload).await;
        if self.unacked.len() < MAX_IN_FLIGHT && workload.random.bool() {
            let sequence = (self.number, producer, self.next_sequence);
            let batch = workload.new_batch(self.partition, Some(sequence), None);
            self.next_sequence += workload.record_count(batch) as i32;
            self.unacked.push_back(batch);
        }
        while let Some(&batch) = self.unacked.get(self.pending.len()) {
            self.pending.push_back(send_batch(workload, broker, batch, IDEMPOTENT));
        }
    }

    async fn read_answers(&mut self, workload: &mut Workload) {
        while let Some(first) = self.pending.front_mut()
            && let Some(answer) = poll_answer(first).await
        {
            match success(&answer) {
                Some(answer) => {
                    let batch = self.unacked.pop_front().expect("each answer belongs to a batch");
                    workload.record(Event::Acked { batch, base: answer.base_offset as u64 });
                    self.pending.pop_front();
                }
                None => {
                    self.pending.clear();
                    let out_of_order = ResponseError::OutOfOrderSequenceNumber.code();
                    if answer.is_some_and(|answer| answer.error == out_of_order) {
                        self.start_epoch(workload);
                    }
                }
            }
        }
    }

    /// Gives all unacknowledged batches the next epoch and new sequence numbers.
    fn start_epoch(&mut self, workload: &mut Workload) {
        let Some((id, epoch)) = &mut self.producer else { return };
        *epoch += 1;
        self.next_sequence = 0;
        for &batch in &self.unacked {
            let mut bytes = workload.bytes[batch].to_vec();
            set_producer(&mut bytes, *id, *epoch, self.next_sequence);
            workload.bytes[batch] = bytes.into();
            self.next_sequence += workload.record_count(batch) as i32;
        }
    }

    pub(super) fn disconnect(&mut self) {
        self.pending.clear();
    }
}

/// What a transactional producer sends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Call {
    Init,
    AddPartition(usize),
    Produce,
    End { commit: bool },
}

/// A transactional producer. It commits, aborts or abandons its transactions, and continues them after a
/// crash.
pub(super) struct TransactionalProducer {
    id: String,
    /// Whether each transaction has an epoch of its own (KIP-890).
    epoch_per_transaction: bool,
    producer: Option<ProducerEpoch>,
    /// This producer's number in the history.
    number: usize,
    next_sequence: [i32; PARTITIONS],
    added: [bool; PARTITIONS],
    transaction: Option<usize>,
    /// The unacknowledged batch, with its count of errors.
    unacked: Option<(usize, u8)>,
    /// Whether the end that was asked for is a commit.
    ending: Option<bool>,
    /// After an error the producer aborts its transaction and then asks for a new epoch.
    failed: bool,
    pending: Option<(Call, PendingAnswer)>,
}

impl TransactionalProducer {
    pub(super) fn new(id: String, epoch_per_transaction: bool) -> TransactionalProducer {
        TransactionalProducer {
            id,
            epoch_per_transaction,
            producer: None,
            number: 0,
            next_sequence: [0; PARTITIONS],
            added: [false; PARTITIONS],
            transaction: None,
            unacked: None,
            ending: None,
            failed: false,
            pending: None,
        }
    }

    pub(super) async fn step(&mut self, workload: &mut Workload, broker: &TestBroker) {
        if let Some((call, pending)) = &mut self.pending {
            let (call, Some(answer)) = (*call, poll_answer(pending).await) else { return };
            self.pending = None;
            match success(&answer) {
                Some(answer) => self.on_success(workload, call, *answer),
                None => self.on_error(workload, call, answer.map_or(-1, |a| a.error)),
            }
        }
        let call = self.next_call(workload);
        let pending = match call {
            Call::Init => send_init(broker, Some(&self.id)),
            Call::AddPartition(partition) => self.send_add_partition(broker, partition),
            Call::Produce => {
                let Some((batch, _)) = self.unacked else { return };
                let version = if self.epoch_per_transaction { 12 } else { 9 };
                let options = ProduceOptions { transactional_id: Some(&self.id), acks: -1, version };
                send_batch(workload, broker, batch, options)
            }
            Call::End { commit } => self.send_end(workload, broker, commit),
        };
        self.pending = Some((call, pending));
    }

    /// Gives up the open transaction by asking for a new epoch. Call it until it returns true.
    pub(super) async fn finish(&mut self, broker: &TestBroker) -> bool {
        match &mut self.pending {
            Some((Call::Init, pending)) => match poll_answer(pending).await {
                None => false,
                Some(answer) => {
                    self.pending = None;
                    success(&answer).is_some()
                }
            },
            _ => {
                self.pending = Some((Call::Init, send_init(broker, Some(&self.id))));
                false
            }
        }
    }

    pub(super) fn disconnect(&mut self) {
        self.pending = None;
    }

    fn next_call(&mut self, workload: &mut Workload) -> Call {
        let Some(producer) = self.producer else { return Call::Init };
        if let Some(commit) = self.ending {
            return Call::End { commit };
        }
        if self.unacked.is_none() {
            let has_begun = self.transaction.is_some();
            match workload.random.u8(..20) {
                0 => {
                    self.producer = None;
                    return Call::Init;
                }
                1..=6 if has_begun => {
                    let commit = workload.random.u8(..3) > 0;
                    self.ending = Some(commit);
                    return Call::End { commit };
                }
                _ => {}
            }
            let partition = workload.random.usize(..PARTITIONS);
            let transaction = *self.transaction.get_or_insert_with(|| workload.new_transaction());
            let sequence = (self.number, producer, self.next_sequence[partition]);
            self.unacked = Some((workload.new_batch(partition, Some(sequence), Some(transaction)), 0));
        }
        let (batch, _) = self.unacked.expect("there is an unacknowledged batch");
        let partition = workload.history.batches[batch].partition;
        if self.epoch_per_transaction || self.added[partition] {
            Call::Produce
        } else {
            Call::AddPartition(partition)
        }
    }

    fn on_success(&mut self, workload: &mut Workload, call: Call, answer: Answer) {
        match call {
            Call::Init => self.start_epoch(workload, answer.producer),
            Call::AddPartition(partition) => self.added[partition] = true,
            Call::Produce => {
                let Some((batch, _)) = self.unacked.take() else { return };
                workload.record(Event::Acked { batch, base: answer.base_offset as u64 });
                let partition = workload.history.batches[batch].partition;
                self.next_sequence[partition] += workload.record_count(batch) as i32;
            }
            Call::End { commit } => {
                if let Some(transaction) = self.transaction.take() {
                    workload.record(Event::Ended { transaction, commit });
                }
                (self.ending, self.added) = (None, [false; PARTITIONS]);
                if self.epoch_per_transaction {
                    self.start_epoch(workload, answer.producer);
                }
                if self.failed {
                    self.producer = None;
                }
            }
        }
    }

    fn start_epoch(&mut self, workload: &mut Workload, producer: ProducerEpoch) {
        let (number, id) = (workload.new_producer(), std::mem::take(&mut self.id));
        let new = TransactionalProducer::new(id, self.epoch_per_transaction);
        *self = TransactionalProducer { producer: Some(producer), number, ..new };
    }

    fn on_error(&mut self, workload: &mut Workload, call: Call, error: i16) {
        let retriable = [
            -1,
            ResponseError::CoordinatorNotAvailable.code(),
            ResponseError::ConcurrentTransactions.code(),
            ResponseError::KafkaStorageError.code(),
            ResponseError::NotEnoughReplicas.code(),
            ResponseError::NotLeaderOrFollower.code(),
        ];
        let errors = self.unacked.as_mut().map_or(0, |(_, errors)| {
            *errors += 1;
            *errors
        });
        if call == Call::Init || (retriable.contains(&error) && errors <= MAX_ERRORS) {
            return;
        }
        self.unacked = None;
        if matches!(call, Call::End { .. }) || workload.random.bool() {
            self.producer = None;
        } else {
            (self.ending, self.failed) = (Some(false), true);
        }
    }

    fn send_add_partition(&self, broker: &TestBroker, partition: usize) -> PendingAnswer {
        let (id, epoch) = self.producer.unwrap_or((-1, -1));
        let topic = AddPartitionsToTxnTopic::default()
            .with_name(topic_name(TOPIC))
            .with_partitions(vec![partition as i32]);
        let request = AddPartitionsToTxnRequest::default()
            .with_v3_and_below_transactional_id(transactional_id(&self.id))
            .with_v3_and_below_producer_id(ProducerId(id))
            .with_v3_and_below_producer_epoch(epoch)
            .with_v3_and_below_topics(vec![topic]);
        broker.ask(&request, 3, |r| {
            let result = &r.results_by_topic_v3_and_below[0].results_by_partition[0];
            Answer { error: result.partition_error_code, base_offset: -1, producer: (-1, -1) }
        })
    }

    fn send_end(&self, workload: &mut Workload, broker: &TestBroker, commit: bool) -> PendingAnswer {
        if let Some(transaction) = self.transaction {
            workload.record(Event::EndRequested { transaction, commit });
        }
        let (id, epoch) = self.producer.unwrap_or((-1, -1));
        let request = EndTxnRequest::default()
            .with_transactional_id(transactional_id(&self.id))
            .with_producer_id(ProducerId(id))
            .with_producer_epoch(epoch)
            .with_committed(commit);
        broker.ask(&request, if self.epoch_per_transaction { 5 } else { 3 }, |r| Answer {
            error: r.error_code,
            base_offset: -1,
            producer: (r.producer_id.0, r.producer_epoch),
        })
    }
}
