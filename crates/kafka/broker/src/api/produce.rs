//! Produce: appends batches immediately, in the order of the requests, and responds when they are durable.

use bytes::Bytes;
use dibs_log::{
    AppendError, Appended, Lost, ProducerError,
    batch::{BatchError, BatchHeader},
};
use kafka_protocol::{
    ResponseError,
    messages::{ProduceRequest, ProduceResponse, TopicName, produce_request::*, produce_response::*},
};
use uuid::Uuid;

use super::{Context, PendingResponse, UndecodedRequest, text, unencodable};
use crate::{
    client::Hangup,
    quota::Quota,
    security::acl::Operation,
    topics::{Partition, Topic},
    txn::{EPOCH_BUMP, Producer, TopicPartition},
    wire::{Reply, Versions},
};

pub(crate) const KEY: i16 = 0;
/// Versions that the broker accepts.
pub(crate) const VERSIONS: Versions = Versions(3, 13);
/// Versions that ApiVersions reports. It starts at 0 because older librdkafka turns compression off
/// otherwise.
pub(crate) const ADVERTISED: Versions = Versions(0, 13);

/// The batch for one partition.
struct PartitionBatch {
    index: i32,
    state: BatchState,
}

enum BatchState {
    /// The partition has too many uncommitted bytes. The append is retried after the next commit.
    Full(Partition, Bytes),
    /// The batch starts a transaction in this partition. The transaction coordinator must know the partition
    /// first.
    Unverified(Partition, Bytes),
    Appended(Partition, Appended),
    Rejected(Rejection),
}

/// Why a batch was rejected.
struct Rejection {
    error: ResponseError,
    /// Message for the client; may be empty.
    why: String,
    /// Indexes of the invalid records within the batch (KIP-467). Empty if the whole batch is invalid.
    records: Vec<u32>,
}

impl Rejection {
    fn new(error: ResponseError, why: impl Into<String>) -> Rejection {
        Rejection { error, why: why.into(), records: Vec::new() }
    }
}

impl From<AppendError> for Rejection {
    fn from(error: AppendError) -> Rejection {
        let code = error_of(&error);
        let why = error.to_string();
        let records = match error {
            AppendError::NoKey { records } | AppendError::Timestamp { records, .. } => records,
            _ => Vec::new(),
        };
        Rejection { error: code, why, records }
    }
}

/// Properties of a request that apply to all its batches.
struct RequestInfo {
    acks: i16,
    /// Whether the request has a transactional id.
    has_transactional_id: bool,
    /// Whether the client may write with this transactional id.
    authorized: Result<(), ResponseError>,
}

struct TopicBatches {
    name: TopicName,
    id: Uuid,
    /// The topic's name, also if the request identifies the topic by id. Empty if the topic was not found.
    topic: String,
    batches: Vec<PartitionBatch>,
}

/// Starts a Produce request: appends at once every batch that can be appended, and returns the future of the
/// response. An error closes the connection.
pub(crate) fn begin(mut call: UndecodedRequest) -> Result<PendingResponse, Hangup> {
    let request: ProduceRequest = call.decode()?;
    let UndecodedRequest { cx, correlation, .. } = call;
    let acks = request.acks;
    let transaction = request.transactional_id.as_ref().map(|id| id.to_string());
    let authorized = match &transaction {
        Some(id) => cx.authorize_transaction(Operation::Write, id),
        None => Ok(()),
    };
    let info = RequestInfo { acks, has_transactional_id: transaction.is_some(), authorized };
    let bytes = record_bytes(&request);

    // Appending before this function returns keeps the batches of pipelined requests in their order.
    let mut topics: Vec<TopicBatches> =
        request.topic_data.into_iter().map(|topic| append_all(&cx, topic, &info)).collect();
    let throttle_ms = cx.charge(Quota::Produce, bytes as f64);

    // With acks=0 there is no response to report the error in. Kafka closes the connection too.
    if acks == 0 && any_batch(&topics, |state| matches!(state, BatchState::Rejected(..))) {
        return Err(Hangup::Refused("a batch of a request with acks=0 was rejected".into()));
    }

    // A batch must wait if its partition's buffer is `Full`, or while it is `Unverified`: the transaction
    // coordinator has yet to confirm that the partition belongs to the producer's transaction.
    let must_wait =
        any_batch(&topics, |state| matches!(state, BatchState::Full(..) | BatchState::Unverified(..)));
    let future = async move {
        if must_wait {
            append_waiting(&cx, transaction.as_deref(), &mut topics).await;
        }
        if acks == 0 {
            return Ok(None);
        }
        let response = wait_until_durable(topics).await.with_throttle_time_ms(throttle_ms);
        Reply::frame(correlation, cx.version, &response).map(Some).map_err(unencodable)
    };

    // If a batch has to wait, the next request must not start before the batch is appended.
    Ok(PendingResponse { future: Box::pin(future), pipelined: !must_wait, is_long_poll: false })
}

/// The size of all batches of a request.
fn record_bytes(request: &ProduceRequest) -> usize {
    let partitions = request.topic_data.iter().flat_map(|topic| &topic.partition_data);
    partitions.filter_map(|partition| partition.records.as_ref()).map(Bytes::len).sum()
}

fn any_batch(topics: &[TopicBatches], condition: impl Fn(&BatchState) -> bool) -> bool {
    topics.iter().flat_map(|topic| &topic.batches).any(|batch| condition(&batch.state))
}

fn append_all(cx: &Context, data: TopicProduceData, info: &RequestInfo) -> TopicBatches {
    let id = (cx.version >= 13).then_some(data.topic_id);
    let topic = info.authorized.and_then(|()| cx.find_topic(Operation::Write, &data.name, id));

    let mut batches = Vec::with_capacity(data.partition_data.len());
    for partition in data.partition_data {
        let index = partition.index;
        let state = match &topic {
            _ if !matches!(info.acks, -1..=1) => {
                BatchState::Rejected(Rejection::new(ResponseError::InvalidRequiredAcks, ""))
            }
            Ok(topic) => append(cx, topic, partition, info.has_transactional_id),
            Err(error) => BatchState::Rejected(Rejection::new(*error, "")),
        };
        batches.push(PartitionBatch { index, state });
    }

    let name = topic.as_ref().map_or_else(|_| String::new(), |topic| topic.name().to_owned());
    TopicBatches { name: data.name, id: data.topic_id, topic: name, batches }
}

/// Checks the batch for one partition and tries to append it. The result says whether the batch is appended,
/// is rejected, or must wait.
fn append(cx: &Context, topic: &Topic, data: PartitionProduceData, has_transactional_id: bool) -> BatchState {
    let rejected = |e: ResponseError, why: &str| BatchState::Rejected(Rejection::new(e, why));
    let Some(partition) = topic.partition(data.index) else {
        return rejected(ResponseError::UnknownTopicOrPartition, "");
    };

    if topic.is_internal() {
        return rejected(ResponseError::InvalidTopicException, "The broker writes this topic itself.");
    }
    // Dibs has rules for the topics that it owns. Other topics have none.
    let dibs_rules = cx.shared.topics.owned(topic.name());
    if dibs_rules.is_some_and(|rules| !rules.produce) {
        return rejected(ResponseError::TopicAuthorizationFailed, "Clients cannot write to this topic.");
    }
    let batch = data.records.unwrap_or_default();
    if dibs_rules.is_some() && BatchHeader::parse(&batch).is_ok_and(|header| header.is_transactional()) {
        let why = "This topic does not support transactions.";
        return rejected(ResponseError::InvalidRecord, why);
    }

    if batch.is_empty() {
        return rejected(ResponseError::InvalidRecord, "Produce request has no record batches");
    }
    if batch.len() > partition.max_message_bytes() {
        return rejected(ResponseError::MessageTooLarge, "");
    }

    if let Err(rejection) = check_batch(cx, &batch, has_transactional_id) {
        return BatchState::Rejected(rejection);
    }

    // Clients show the message of `INVALID_RECORD`. For an authorization error, they show only the topic.
    if let Some(check) = dibs_rules.and_then(|rules| rules.check_anonymous.as_ref())
        && cx.client.is_anonymous()
        && let Err(why) = check(&batch)
    {
        return rejected(ResponseError::InvalidRecord, &why);
    }
    try_append(partition, batch)
}

/// Checks the rules for client batches that the log itself does not check.
fn check_batch(cx: &Context, bytes: &[u8], has_transactional_id: bool) -> Result<(), Rejection> {
    /// The highest code of a compression type.
    const ZSTD: u8 = 4;

    let rejected = |error: ResponseError, why: &str| Err(Rejection::new(error, why));
    let invalid = |why: &str| rejected(ResponseError::InvalidRecord, why);
    // The log rejects a malformed header itself.
    let Ok(header) = BatchHeader::parse(bytes) else { return Ok(()) };

    if header.is_control() {
        return invalid("Clients are not allowed to write control records");
    }
    if header.compression() > ZSTD {
        return rejected(ResponseError::UnsupportedCompressionType, "");
    }
    if header.compression() == ZSTD && cx.version < 7 {
        let why = "Produce requests with version below 7 are not allowed to use ZStandard compression";
        return rejected(ResponseError::UnsupportedCompressionType, why);
    }
    if header.size() != bytes.len() {
        return invalid("Produce requests are allowed to contain exactly one record batch per partition");
    }
    if header.is_transactional() && !has_transactional_id {
        return rejected(ResponseError::TransactionalIdAuthorizationFailed, "");
    }
    Ok(())
}

fn try_append(partition: Partition, batch: Bytes) -> BatchState {
    match partition.append(&batch) {
        Ok(appended) => BatchState::Appended(partition, appended),
        Err(AppendError::Full) => BatchState::Full(partition, batch),
        Err(AppendError::Producer(ProducerError::NotInTransaction { .. })) => {
            BatchState::Unverified(partition, batch)
        }
        Err(e) => BatchState::Rejected(e.into()),
    }
}

/// Appends the batches that had to wait for space or for the transaction coordinator.
async fn append_waiting(cx: &Context, transaction: Option<&str>, topics: &mut [TopicBatches]) {
    for topic in topics {
        for pending in &mut topic.batches {
            // A batch can wait more than once. For example, its partition may be full after the verification.
            loop {
                pending.state = match &pending.state {
                    BatchState::Full(partition, batch) => {
                        let partition = partition.clone();
                        let batch = batch.clone();
                        if let Some(waiting) = partition.newest_pending() {
                            partition.wait_for_space(waiting).await;
                        }
                        try_append(partition, batch)
                    }
                    BatchState::Unverified(partition, batch) => {
                        let transaction = transaction.unwrap_or_default();
                        let topic_partition = (topic.topic.clone(), pending.index);
                        append_to_transaction(
                            cx,
                            transaction,
                            topic_partition,
                            partition.clone(),
                            batch.clone(),
                        )
                        .await
                    }
                    BatchState::Appended(..) | BatchState::Rejected(..) => break,
                };
            }
        }
    }
}

/// Appends the first batch of a transaction to a partition. The transaction coordinator must know that the
/// partition belongs to the transaction. From version 12 on, the batch itself adds the partition (KIP-890).
async fn append_to_transaction(
    cx: &Context,
    transaction: &str,
    topic_partition: TopicPartition,
    partition: Partition,
    batch: Bytes,
) -> BatchState {
    let Ok(header) = BatchHeader::parse(&batch) else {
        return BatchState::Rejected(Rejection::new(ResponseError::CorruptMessage, ""));
    };
    let producer = Producer { id: header.producer_id, epoch: header.producer_epoch };
    // With `None`, the coordinator only verifies that the client has added the partition before.
    let add_version = (cx.version >= 12).then_some(EPOCH_BUMP);
    let append = || partition.append_verified(&batch);

    // The outer result comes from the coordinator, and the inner one from the append.
    let transactions = &cx.shared.transactions;
    match transactions
        .append_in_transaction(transaction, producer, &topic_partition, add_version, append)
        .await
    {
        Ok(Ok(appended)) => BatchState::Appended(partition, appended),
        Ok(Err(AppendError::Full)) => BatchState::Full(partition, batch),
        Ok(Err(e)) => BatchState::Rejected(e.into()),
        Err(e) => {
            let why = format!("the partition could not be verified as part of the transaction: {e}");
            BatchState::Rejected(Rejection::new(error_for_producer(e, cx.version), why))
        }
    }
}

/// Translates an error of the transaction coordinator to one that this version of Produce has.
fn error_for_producer(error: ResponseError, version: i16) -> ResponseError {
    match error {
        ResponseError::ProducerFenced => ResponseError::InvalidProducerEpoch,
        ResponseError::TransactionAbortable if version < 11 => ResponseError::InvalidTxnState,
        // Clients before version 12 retry after NOT_ENOUGH_REPLICAS, but not after CONCURRENT_TRANSACTIONS.
        ResponseError::ConcurrentTransactions if version < 12 => ResponseError::NotEnoughReplicas,
        ResponseError::CoordinatorNotAvailable => ResponseError::NotEnoughReplicas,
        error => error,
    }
}

async fn wait_until_durable(topics: Vec<TopicBatches>) -> ProduceResponse {
    let mut responses = Vec::with_capacity(topics.len());
    for topic in topics {
        let mut partitions = Vec::with_capacity(topic.batches.len());
        for batch in topic.batches {
            partitions.push(wait_for_batch(batch).await);
        }
        responses.push(
            TopicProduceResponse::default()
                .with_name(topic.name)
                .with_topic_id(topic.id)
                .with_partition_responses(partitions),
        );
    }
    ProduceResponse::default().with_responses(responses)
}

/// Waits until an appended batch is durable, and returns the response for its partition. In the response, -1
/// stands for an absent value.
async fn wait_for_batch(batch: PartitionBatch) -> PartitionProduceResponse {
    let response = PartitionProduceResponse::default().with_index(batch.index).with_log_append_time_ms(-1);

    let rejection = match batch.state {
        BatchState::Appended(partition, appended) => match partition.durable(appended).await {
            Ok(time) => {
                return response
                    .with_log_append_time_ms(if partition.has_append_time() { time } else { -1 })
                    .with_base_offset(appended.base_offset as i64)
                    .with_log_start_offset(partition.start() as i64);
            }
            Err(e @ Lost::Failed) => Rejection::new(ResponseError::KafkaStorageError, e.to_string()),
            Err(e @ Lost::Closed) => Rejection::new(ResponseError::NotLeaderOrFollower, e.to_string()),
        },
        BatchState::Rejected(rejection) => rejection,
        // `append_waiting` leaves no batch in these states.
        BatchState::Full(..) | BatchState::Unverified(..) => {
            Rejection::new(ResponseError::KafkaStorageError, "")
        }
    };

    let why = (!rejection.why.is_empty()).then(|| text(rejection.why));
    let records = rejection
        .records
        .into_iter()
        .map(|index| BatchIndexAndErrorMessage::default().with_batch_index(index as i32));
    response
        .with_error_code(rejection.error.code())
        .with_base_offset(-1)
        .with_error_message(why)
        .with_record_errors(records.collect())
}

/// The protocol's error code for a failed append.
pub(super) fn error_of(error: &AppendError) -> ResponseError {
    match error {
        AppendError::TooLarge { .. } => ResponseError::MessageTooLarge,
        AppendError::Invalid(BatchError::Magic(_)) => ResponseError::UnsupportedForMessageFormat,
        AppendError::Invalid(BatchError::Crc { .. } | BatchError::Truncated { .. }) => {
            ResponseError::CorruptMessage
        }
        AppendError::Invalid(_) | AppendError::NoKey { .. } => ResponseError::InvalidRecord,
        AppendError::Timestamp { .. } => ResponseError::InvalidTimestamp,
        AppendError::Producer(e) => match e {
            ProducerError::OutOfOrderSequence { .. } => ResponseError::OutOfOrderSequenceNumber,
            ProducerError::InvalidEpoch { .. } => ResponseError::InvalidProducerEpoch,
            ProducerError::InvalidTransactionState { .. } | ProducerError::NotInTransaction { .. } => {
                ResponseError::InvalidTxnState
            }
            ProducerError::CoordinatorFenced { .. } => ResponseError::TransactionCoordinatorFenced,
            ProducerError::Control => ResponseError::InvalidRecord,
        },
        AppendError::Full | AppendError::Unavailable => ResponseError::KafkaStorageError,
        AppendError::Closed | AppendError::Gap { .. } => ResponseError::NotLeaderOrFollower,
    }
}
