//! OffsetCommit, OffsetFetch and OffsetDelete: the committed offsets of consumer groups.

use kafka_protocol::{
    ResponseError,
    messages::{
        OffsetCommitRequest, OffsetCommitResponse, OffsetDeleteRequest, OffsetDeleteResponse,
        OffsetFetchRequest, OffsetFetchResponse,
        offset_commit_request::OffsetCommitRequestPartition,
        offset_commit_response::*,
        offset_delete_response::*,
        offset_fetch_request::{OffsetFetchRequestTopic, OffsetFetchRequestTopics},
        offset_fetch_response::*,
    },
};

use super::{Context, error_code, text, topic_name};
use crate::{
    clock,
    group::{GroupShard, messages::Now, offsets::Offsets, record::CommittedOffset},
    security::acl::Operation,
    topics::Topic,
};

/// The first version of OffsetCommit and OffsetFetch that identifies topics by id, and not by name (KIP-848).
const FIRST_WITH_IDS: i16 = 10;

/// OffsetCommit: stores a group's offsets, and responds when they are durable. Each partition has its own
/// result.
pub(crate) async fn commit(cx: Context, request: OffsetCommitRequest) -> OffsetCommitResponse {
    let group = &*request.group_id;
    let answer = |topics| OffsetCommitResponse::default().with_topics(topics);
    if let Err(e) = cx.authorize_group(Operation::Read, group) {
        return answer(refuse_all(&request, e));
    }

    // Offsets expire by their commit time. Old clients can ask for another retention, which shifts that time.
    let retention_ms = cx.shared.config().offsets_retention_ms;
    let committed_at_ms = committed_at(clock::wall_ms(), request.retention_time_ms, retention_ms);
    let by_id = cx.version >= FIRST_WITH_IDS;
    let found_topics: Vec<_> = request
        .topics
        .iter()
        .map(|topic| cx.find_topic(Operation::Read, &topic.name, by_id.then_some(topic.topic_id)))
        .collect();

    let committed = cx.shared.groups.with(group, |shard, now, fx| {
        let member_check = may_commit(shard, cx.version, now, group, &request);

        let mut responses = Vec::with_capacity(request.topics.len());
        for (topic, found) in request.topics.iter().zip(&found_topics) {
            let mut partitions = Vec::with_capacity(topic.partitions.len());
            for wanted in &topic.partitions {
                // An error of the partition takes precedence over an error of the member.
                let index = wanted.partition_index;
                let done = check_partition(found, index).and_then(|name| {
                    member_check?;
                    shard.commit(group, name, index, to_committed(wanted, committed_at_ms), fx)
                });
                partitions.push(
                    OffsetCommitResponsePartition::default()
                        .with_partition_index(index)
                        .with_error_code(error_code(&done)),
                );
            }

            let response = OffsetCommitResponseTopic::default()
                .with_name(topic.name.clone())
                .with_topic_id(topic.topic_id);
            responses.push(response.with_partitions(partitions));
        }
        responses
    });

    answer(committed.await.unwrap_or_else(|e| refuse_all(&request, e)))
}

/// Returns the topic's name if the topic was found and has this partition.
fn check_partition(found: &Result<Topic, ResponseError>, index: i32) -> Result<&str, ResponseError> {
    let topic = found.as_ref().map_err(|e| *e)?;
    match topic.partition(index) {
        Some(_) => Ok(topic.name()),
        None => Err(ResponseError::UnknownTopicOrPartition),
    }
}

fn to_committed(wanted: &OffsetCommitRequestPartition, at: i64) -> CommittedOffset {
    CommittedOffset {
        offset: wanted.committed_offset,
        leader_epoch: wanted.committed_leader_epoch,
        metadata: wanted.committed_metadata.as_deref().unwrap_or_default().to_owned(),
        at,
    }
}

/// The time from which an offset is kept for `kept_ms`. Versions 2 to 4 can ask for another time than
/// `kept_ms`.
fn committed_at(now: i64, asked_ms: i64, kept_ms: i64) -> i64 {
    if asked_ms < 0 { now } else { now.saturating_add(asked_ms).saturating_sub(kept_ms) }
}

/// Checks that the member may commit. Members of the consumer protocol (KIP-848) need version 9 or later.
fn may_commit(
    shard: &mut GroupShard,
    version: i16,
    now: Now,
    group: &str,
    request: &OffsetCommitRequest,
) -> Result<(), ResponseError> {
    let instance = request.group_instance_id.as_deref();
    let generation = request.generation_id_or_member_epoch;
    match shard.check_commit(now, group, &request.member_id, instance, generation) {
        Err(ResponseError::IllegalGeneration) if version >= 9 && shard.get(group).is_none() => {
            Err(ResponseError::GroupIdNotFound)
        }
        Err(ResponseError::StaleMemberEpoch) | Ok(())
            if version < 9 && shard.is_consumer_protocol_member(group, &request.member_id) =>
        {
            Err(ResponseError::UnsupportedVersion)
        }
        allowed => allowed,
    }
}

fn refuse_all(request: &OffsetCommitRequest, error: ResponseError) -> Vec<OffsetCommitResponseTopic> {
    let topics = request.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|partition| {
            OffsetCommitResponsePartition::default()
                .with_partition_index(partition.partition_index)
                .with_error_code(error.code())
        });
        OffsetCommitResponseTopic::default()
            .with_name(topic.name.clone())
            .with_topic_id(topic.topic_id)
            .with_partitions(partitions.collect())
    });
    topics.collect()
}

/// OffsetFetch: returns the committed offsets of one group or, from version 8 on, of several.
pub(crate) async fn fetch(cx: Context, request: OffsetFetchRequest) -> OffsetFetchResponse {
    if cx.version < 8 {
        return fetch_single_group(&cx, request).await;
    }

    let mut groups = Vec::new();
    for group in request.groups {
        let member = match group.member_id {
            Some(id) if cx.version >= 9 => Some((id.to_string(), group.member_epoch)),
            _ => None,
        };
        let response = OffsetFetchResponseGroup::default().with_group_id(group.group_id.clone());
        let fetched = fetch_group(&cx, &group.group_id, member, group.topics, request.require_stable).await;
        groups.push(match fetched {
            Ok(topics) => response.with_topics(topics),
            Err(e) => response.with_error_code(e.code()),
        });
    }

    OffsetFetchResponse::default().with_groups(groups)
}

/// OffsetFetch before version 8, which asks for only one group.
async fn fetch_single_group(cx: &Context, request: OffsetFetchRequest) -> OffsetFetchResponse {
    let wanted = request.topics.map(|topics| topics.into_iter().map(from_old_format).collect());

    match fetch_group(cx, &request.group_id, None, wanted, request.require_stable).await {
        Ok(topics) => {
            OffsetFetchResponse::default().with_topics(topics.into_iter().map(to_old_format).collect())
        }
        Err(e) => OffsetFetchResponse::default().with_error_code(e.code()),
    }
}

/// Converts a requested topic from the format before version 8.
fn from_old_format(topic: OffsetFetchRequestTopic) -> OffsetFetchRequestTopics {
    OffsetFetchRequestTopics::default().with_name(topic.name).with_partition_indexes(topic.partition_indexes)
}

/// Converts a topic's offsets to the response format before version 8.
fn to_old_format(topic: OffsetFetchResponseTopics) -> OffsetFetchResponseTopic {
    let partitions = topic.partitions.into_iter().map(|p| {
        OffsetFetchResponsePartition::default()
            .with_partition_index(p.partition_index)
            .with_committed_offset(p.committed_offset)
            .with_committed_leader_epoch(p.committed_leader_epoch)
            .with_metadata(p.metadata)
            .with_error_code(p.error_code)
    });
    let partitions = partitions.collect();
    OffsetFetchResponseTopic::default().with_name(topic.name).with_partitions(partitions)
}

fn failed(partition: i32, error: ResponseError) -> OffsetFetchResponsePartitions {
    OffsetFetchResponsePartitions::default()
        .with_partition_index(partition)
        .with_committed_offset(-1)
        .with_metadata(Some(text("")))
        .with_error_code(error.code())
}

/// Reads a group's committed offsets. `None` for `wanted` selects all topics. If `member` is given, its epoch
/// must be current.
async fn fetch_group(
    cx: &Context,
    id: &str,
    member: Option<(String, i32)>,
    wanted: Option<Vec<OffsetFetchRequestTopics>>,
    require_stable: bool,
) -> Result<Vec<OffsetFetchResponseTopics>, ResponseError> {
    cx.authorize_group(Operation::Describe, id)?;

    let found = cx.shared.groups.with(id, |shard, _, _| {
        if let Some((member, epoch)) = member {
            shard.check_fetch(id, &member, epoch)?;
        }

        let offsets = shard.get(id).map(|group| &group.offsets);
        let reader = OffsetReader { cx, offsets, require_stable };
        Ok(match wanted {
            Some(wanted) => wanted.into_iter().map(|topic| reader.read_topic(topic)).collect(),
            None => reader.read_all_topics(),
        })
    });
    let topics: Vec<OffsetFetchResponseTopics> = found.await??;

    for topic in &topics {
        let Some(topic_id) = cx.shared.topics.get(&topic.name).map(|topic| topic.id()) else { continue };
        let missing = topic.partitions.iter().filter(|one| one.committed_offset < 0 && one.error_code == 0);
        for partition in missing {
            let partition = (topic_id, partition.partition_index);
            cx.shared.group_starts().record_missing_commit(cx.client_name(), partition, id);
        }
    }
    Ok(topics)
}

/// Reads the offsets of one group for one client.
struct OffsetReader<'a> {
    cx: &'a Context,
    /// `None` if the group does not exist.
    offsets: Option<&'a Offsets>,
    /// Whether an offset that an open transaction may still change is an error (KIP-447).
    require_stable: bool,
}

impl OffsetReader<'_> {
    /// Reads every topic that has offsets and that the client may describe.
    fn read_all_topics(&self) -> Vec<OffsetFetchResponseTopics> {
        let Some(offsets) = self.offsets else { return Vec::new() };

        let mut topics = Vec::new();
        for (name, committed) in offsets.iter() {
            let id = self.cx.shared.topics.get(name).map(|topic| topic.id());
            if id.is_none() && self.cx.version >= FIRST_WITH_IDS {
                // The topic was deleted, and this version can identify a topic only by its id.
                continue;
            }

            if self.cx.authorize_topic(Operation::Describe, name).is_ok() {
                let partitions = committed.keys().map(|index| self.read_partition(name, *index)).collect();
                topics.push(
                    OffsetFetchResponseTopics::default()
                        .with_name(topic_name(name))
                        .with_topic_id(id.unwrap_or_default())
                        .with_partitions(partitions),
                );
            }
        }
        topics
    }

    fn read_topic(&self, wanted: OffsetFetchRequestTopics) -> OffsetFetchResponseTopics {
        let name = if self.cx.version >= FIRST_WITH_IDS {
            self.cx.shared.topics.by_id(wanted.topic_id).map(|topic| topic_name(topic.name()))
        } else {
            Some(wanted.name)
        };

        let partitions = wanted
            .partition_indexes
            .into_iter()
            .map(|index| match &name {
                Some(name) => self.read_partition(name, index),
                None => failed(index, ResponseError::UnknownTopicId),
            })
            .collect();
        OffsetFetchResponseTopics::default()
            .with_name(name.unwrap_or_default())
            .with_topic_id(wanted.topic_id)
            .with_partitions(partitions)
    }

    fn read_partition(&self, topic: &str, index: i32) -> OffsetFetchResponsePartitions {
        let response = OffsetFetchResponsePartitions::default().with_partition_index(index);
        let found = self.find_committed(topic, index);

        match found {
            Ok(Some(committed)) => response
                .with_committed_offset(committed.offset)
                .with_committed_leader_epoch(if self.cx.version >= 5 { committed.leader_epoch } else { -1 })
                .with_metadata(Some(text(&committed.metadata))),
            Ok(None) | Err(_) => response
                .with_error_code(error_code(&found))
                .with_committed_offset(-1)
                .with_committed_leader_epoch(-1)
                .with_metadata(Some(text(""))),
        }
    }

    fn find_committed(&self, topic: &str, index: i32) -> Result<Option<&CommittedOffset>, ResponseError> {
        self.cx.authorize_topic(Operation::Describe, topic)?;
        let Some(offsets) = self.offsets else { return Ok(None) };
        if self.require_stable && offsets.is_unstable(topic, index) {
            return Err(ResponseError::UnstableOffsetCommit);
        }
        Ok(offsets.get(topic, index))
    }
}

/// OffsetDelete: deletes a group's committed offsets of the given partitions.
pub(crate) async fn delete(cx: Context, request: OffsetDeleteRequest) -> OffsetDeleteResponse {
    let group = &*request.group_id;
    if let Err(e) = cx.authorize_group(Operation::Delete, group) {
        return OffsetDeleteResponse::default().with_error_code(e.code());
    }

    let deleted = cx.shared.groups.with(group, |shard, _, fx| {
        if shard.get(group).is_none() {
            return Err(ResponseError::GroupIdNotFound);
        }

        let mut topics = Vec::with_capacity(request.topics.len());
        for topic in &request.topics {
            let mut partitions = Vec::with_capacity(topic.partitions.len());
            for wanted in &topic.partitions {
                let index = wanted.partition_index;
                let exists = cx.shared.topics.partition(&topic.name, index).is_some();
                let done = match cx.authorize_topic(Operation::Read, &topic.name) {
                    Err(e) => Err(e),
                    Ok(()) if exists => shard.delete_offset(group, &topic.name, index, fx),
                    Ok(()) => Err(ResponseError::UnknownTopicOrPartition),
                };
                partitions.push(
                    OffsetDeleteResponsePartition::default()
                        .with_partition_index(index)
                        .with_error_code(error_code(&done)),
                );
            }

            let response = OffsetDeleteResponseTopic::default().with_name(topic.name.clone());
            topics.push(response.with_partitions(partitions));
        }
        Ok(topics)
    });

    match deleted.await.flatten() {
        Ok(topics) => OffsetDeleteResponse::default().with_topics(topics),
        Err(e) => OffsetDeleteResponse::default().with_error_code(e.code()),
    }
}

#[cfg(test)]
mod tests {
    use super::committed_at;

    #[test]
    fn a_commit_can_ask_for_the_time_that_its_offsets_are_kept() {
        let expires_at = |asked| committed_at(1_000, asked, 50) + 50;
        assert_eq!(expires_at(-1), 1_050);
        assert_eq!(expires_at(7), 1_007);
        assert!(expires_at(i64::MAX - 1) > i64::MAX / 2);
    }
}
