//! TxnOffsetCommit: stores consumer offsets that take effect when the transaction commits.

use kafka_protocol::{
    ResponseError,
    messages::{
        TxnOffsetCommitRequest, TxnOffsetCommitResponse, txn_offset_commit_request::*,
        txn_offset_commit_response::*,
    },
};

use super::{Context, error_code};
use crate::{
    clock,
    group::record::CommittedOffset,
    security::acl::Operation,
    topics::OFFSETS_TOPIC,
    txn::{EPOCH_BUMP, Producer},
};

/// The first version whose clients know `TRANSACTION_ABORTABLE`.
const KNOWS_ABORTABLE: i16 = 4;
/// The first version that also adds the offsets' partition to the transaction (KIP-890). Older clients send
/// AddOffsetsToTxn before.
const ADDS_PARTITION: i16 = 5;

/// Stores the offsets as pending, and responds when they are durable. Each partition has its own result.
pub(crate) async fn handle(cx: Context, request: TxnOffsetCommitRequest) -> TxnOffsetCommitResponse {
    let authorized = cx.authorize_transaction(Operation::Write, &request.transactional_id);
    let authorized = authorized.and_then(|()| cx.authorize_group(Operation::Read, &request.group_id));
    let check = |topic: &str, partition: &TxnOffsetCommitRequestPartition| {
        authorized.and_then(|()| check_offset(&cx, topic, partition))
    };

    // The valid offsets are appended together. An invalid one fails alone.
    let at = clock::wall_ms();
    let mut offsets = Vec::new();
    for topic in &request.topics {
        for partition in topic.partitions.iter().filter(|partition| check(&topic.name, partition).is_ok()) {
            let value = CommittedOffset {
                offset: partition.committed_offset,
                leader_epoch: partition.committed_leader_epoch,
                metadata: partition.committed_metadata.as_deref().unwrap_or_default().to_owned(),
                at,
            };
            offsets.push((topic.name.to_string(), partition.partition_index, value));
        }
    }
    let done = if offsets.is_empty() { Ok(()) } else { append_offsets(&cx, &request, offsets).await };
    let done = done.map_err(|e| error_for_version(e, cx.version));

    let topics = request.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|partition| {
            let result = check(&topic.name, partition).and(done);
            TxnOffsetCommitResponsePartition::default()
                .with_partition_index(partition.partition_index)
                .with_error_code(error_code(&result))
        });
        let partitions = partitions.collect();
        TxnOffsetCommitResponseTopic::default().with_name(topic.name.clone()).with_partitions(partitions)
    });
    TxnOffsetCommitResponse::default().with_topics(topics.collect())
}

fn check_offset(
    cx: &Context,
    topic: &str,
    partition: &TxnOffsetCommitRequestPartition,
) -> Result<(), ResponseError> {
    cx.authorize_topic(Operation::Read, topic)?;
    if cx.shared.topics.partition(topic, partition.partition_index).is_none() {
        return Err(ResponseError::UnknownTopicOrPartition);
    }

    let size = partition.committed_metadata.as_ref().map_or(0, |metadata| metadata.len());
    let fits = size <= cx.shared.config().offset_metadata_max.min(i16::MAX as usize);
    if fits { Ok(()) } else { Err(ResponseError::OffsetMetadataTooLarge) }
}

/// Appends offsets to the offsets topic within the producer's transaction, and waits until they are durable.
/// Each entry of `offsets` has a topic, a partition and the offset.
async fn append_offsets(
    cx: &Context,
    request: &TxnOffsetCommitRequest,
    offsets: Vec<(String, i32, CommittedOffset)>,
) -> Result<(), ResponseError> {
    let group = &*request.group_id;
    if group.is_empty() {
        return Err(ResponseError::InvalidGroupId);
    }

    // The group's partition of the offsets topic takes part in the transaction like any other partition.
    let producer = Producer { id: request.producer_id.0, epoch: request.producer_epoch };
    let groups = &cx.shared.groups;
    let partition = (OFFSETS_TOPIC.to_owned(), groups.partition(group).await?);
    // With newer clients, this request adds that partition to the transaction. With `None`, the coordinator
    // only verifies that the client has added it before.
    let add_version = (cx.version >= ADDS_PARTITION).then_some(EPOCH_BUMP);
    let append = || {
        groups.append_pending_offsets(group, producer, offsets, |shard, now| {
            let instance = request.group_instance_id.as_deref();
            shard.check_transactional_commit(
                now,
                group,
                &request.member_id,
                instance,
                request.generation_id_or_member_epoch,
            )
        })
    };

    let id = &*request.transactional_id;
    let (log, appended) =
        cx.shared.transactions.append_in_transaction(id, producer, &partition, add_version, append).await??;
    log.durable(appended).await.map(drop).map_err(|_| ResponseError::CoordinatorNotAvailable)
}

/// Translates an error into one that clients of this version know.
fn error_for_version(error: ResponseError, version: i16) -> ResponseError {
    match error {
        ResponseError::ProducerFenced => ResponseError::InvalidProducerEpoch,
        ResponseError::TransactionAbortable if version < KNOWS_ABORTABLE => ResponseError::InvalidTxnState,
        // Older clients retry after COORDINATOR_LOAD_IN_PROGRESS, but not after CONCURRENT_TRANSACTIONS.
        ResponseError::ConcurrentTransactions if version < ADDS_PARTITION => {
            ResponseError::CoordinatorLoadInProgress
        }
        error => error,
    }
}
