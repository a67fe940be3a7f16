//! CreatePartitions: adds partitions to a topic. The number of partitions cannot be reduced.

use kafka_protocol::{
    ResponseError,
    messages::{
        BrokerId, CreatePartitionsRequest, CreatePartitionsResponse,
        create_partitions_request::CreatePartitionsTopic,
        create_partitions_response::CreatePartitionsTopicResult,
    },
};

use super::{Context, refusal, run_blocking, stale_consumers, text};
use crate::security::acl::Operation;

pub(crate) async fn handle(cx: Context, request: CreatePartitionsRequest) -> CreatePartitionsResponse {
    let mut results = Vec::with_capacity(request.topics.len());
    for topic in request.topics {
        let result = CreatePartitionsTopicResult::default().with_name(topic.name.clone());
        results.push(match add_to_topic(&cx, &topic, request.validate_only).await {
            Ok(()) => result,
            Err((error, why)) => result.with_error_code(error.code()).with_error_message(Some(text(why))),
        });
    }
    CreatePartitionsResponse::default().with_throttle_time_ms(cx.throttle_ms()).with_results(results)
}

async fn add_to_topic(
    cx: &Context,
    wanted: &CreatePartitionsTopic,
    validate_only: bool,
) -> Result<(), (ResponseError, String)> {
    let refuse = |error: ResponseError, why: String| Err((error, why));
    cx.authorize_topic(Operation::Alter, &wanted.name)
        .map_err(|e| (e, "Authorization failed.".to_owned()))?;
    let Some(topic) = cx.shared.topics.get(&wanted.name) else {
        let why = "This server does not host this topic-partition.".to_owned();
        return refuse(ResponseError::UnknownTopicOrPartition, why);
    };
    let (current, count) = (topic.partition_count(), wanted.count);
    if count < current as i32 {
        let why = format!(
            "The topic {} currently has {current} partition(s); {count} would not be an increase.",
            topic.name()
        );
        return refuse(ResponseError::InvalidPartitions, why);
    }
    if count == current as i32 {
        let why = format!("Topic already has {current} partition(s).");
        return refuse(ResponseError::InvalidPartitions, why);
    }
    if count as u32 > dibs_log::MAX_PARTITIONS {
        let why = format!("{count} partitions are more than {}.", dibs_log::MAX_PARTITIONS);
        return refuse(ResponseError::InvalidPartitions, why);
    }
    if let Some(assignments) = &wanted.assignments {
        let added = count as usize - current;
        if assignments.len() != added {
            let why = format!(
                "Attempted to add {added} additional partition(s), but only {} assignment(s) were specified.",
                assignments.len()
            );
            return refuse(ResponseError::InvalidReplicaAssignment, why);
        }
        if assignments.iter().any(|a| a.broker_ids[..] != [BrokerId(cx.shared.config().node_id)]) {
            let why = "The manual partition assignment names a broker that is not registered.".to_owned();
            return refuse(ResponseError::InvalidReplicaAssignment, why);
        }
    }
    if validate_only {
        return Ok(());
    }
    cx.charge_mutations(count as usize - current, cx.version >= 3).map_err(refusal)?;
    let (topics, name) = (cx.shared.topics.clone(), topic.name().to_owned());
    let was_placeholder = topics.is_placeholder(&topic);
    run_blocking(move || topics.add_partitions(&name, count as u32)).await.map_err(refusal)?;
    if was_placeholder {
        stale_consumers::refresh_in_background(&cx.shared, topic.name());
    }
    Ok(())
}
