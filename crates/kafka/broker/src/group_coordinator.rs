//! The group coordinator. It gives the pure [`GroupShard`]s a log and a clock, and answers the clients that
//! wait for other members.

use std::{
    collections::HashMap,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::*},
    },
};

use dibs_log::{
    AppendError, Appended, Marker,
    batch::{Batch, BatchBuilder},
};
use kafka_protocol::ResponseError;
use tokio::sync::{Notify, oneshot, watch};

use crate::{
    clock,
    config::BrokerConfig,
    group::{
        Group, GroupShard,
        config::{GroupConfig, ProtocolConfig},
        messages::{Answer, Effects, JoinAnswer, JoinRequest, Now, SyncAnswer, SyncRequest, Token},
        record::{CommittedOffset, GroupRecord},
    },
    logged_state::{Host, LoggedState, LoggedTopic, Newest, State, StateMachine},
    record::Record,
    topics::{OFFSETS_TOPIC, Partition, Topics},
    txn::Producer,
};

/// Coordinates the members of all groups and stores their offsets.
#[derive(Debug)]
pub(crate) struct GroupCoordinator {
    topic: Arc<LoggedTopic<GroupHost>>,
    host: Arc<GroupHost>,
    next_token: AtomicU64,
}

#[derive(Debug)]
struct GroupHost {
    config: Arc<BrokerConfig>,
    topics: Arc<Topics>,
    /// Wakes the timer when a shard gets an earlier deadline. `Notify` keeps one wake-up while the timer is
    /// busy.
    earlier_deadline: Notify,
}

/// What a shard's clients wait for.
#[derive(Default)]
struct Pending {
    /// Clients that wait for a response.
    waiting: HashMap<Token, oneshot::Sender<Answer>>,
    /// When the timer must call [`GroupShard::tick`], in ms of the monotonic clock.
    next_tick: u64,
}

impl StateMachine for GroupShard {
    type Effects = Effects;

    fn records(effects: &Effects) -> &[Record] {
        &effects.records
    }

    fn replay_batch(&mut self, batch: &Batch<'_>) {
        if let Some(marker) = Marker::of(batch) {
            return self.end_transaction(marker.producer_id, marker.commit);
        }
        let producer = batch.header.producer_id;
        for record in batch.records().into_iter().flatten().flatten() {
            match record.key.and_then(|key| GroupRecord::parse(key, record.value)) {
                Some(GroupRecord::Offset { group, topic, partition, value: Some(value) })
                    if batch.header.is_transactional() =>
                {
                    self.add_pending_offset(producer, &group, &topic, partition, value);
                }
                Some(stored) => self.replay(stored),
                None => {}
            }
        }
    }
}

impl Host for GroupHost {
    type Machine = GroupShard;
    type Pending = Pending;

    const TOPIC: &'static str = OFFSETS_TOPIC;
    const KEY_TOO_LONG: ResponseError = ResponseError::InvalidGroupId;

    fn create_topic(&self, topics: &Topics) -> Result<(), ResponseError> {
        let segment = self.config.get("offsets.topic.segment.bytes").unwrap_or("104857600");
        let settings = [("compression.type", "producer"), ("segment.bytes", segment)];
        topics.create_internal(OFFSETS_TOPIC, self.config.offsets_partitions, settings)
    }

    fn new_machine(&self) -> GroupShard {
        GroupShard::new(group_config(&self.config))
    }

    /// Members that waited for a response get an error and join again.
    fn resume(&self, state: &mut State<GroupHost>) -> Effects {
        state.machine.finish_replay(now(), &*self.topics);
        state.pending.waiting.clear();
        state.pending.next_tick = state.machine.next_deadline().unwrap_or(u64::MAX);
        self.earlier_deadline.notify_one();
        Effects::default()
    }

    /// Answers clients. Dropping a sender makes its client get an error.
    fn perform(
        &self,
        log: &Arc<LoggedState<GroupHost>>,
        pending: &mut Pending,
        effects: Effects,
        newest: Result<Newest, ResponseError>,
    ) {
        let answers = effects.answers.into_iter();
        let answers: Vec<_> =
            answers.filter_map(|(token, answer)| Some((pending.waiting.remove(&token)?, answer))).collect();
        let Ok(newest) = newest else { return };
        if answers.is_empty() {
            return;
        }
        if newest.is_none() {
            return send_all(answers);
        }
        let log = log.clone();
        tokio::spawn(async move {
            if log.wait_until_durable(newest).await.is_ok() {
                send_all(answers);
            }
        });
    }
}

impl GroupHost {
    /// Wakes the timer if a group has an earlier deadline than all groups had before.
    fn schedule_tick(&self, state: &mut State<GroupHost>, group: &str) {
        if let Some(deadline) = state.machine.deadline(group).filter(|d| *d < state.pending.next_tick) {
            state.pending.next_tick = deadline;
            self.earlier_deadline.notify_one();
        }
    }
}

fn send_all(answers: Vec<(oneshot::Sender<Answer>, Answer)>) {
    for (sender, answer) in answers {
        let _ = sender.send(answer);
    }
}

impl GroupCoordinator {
    /// Replays the groups of earlier runs.
    pub(crate) fn open(config: Arc<BrokerConfig>, topics: Arc<Topics>) -> Arc<GroupCoordinator> {
        let host = Arc::new(GroupHost { config, topics: topics.clone(), earlier_deadline: Notify::new() });
        let topic = LoggedTopic::open(host.clone(), topics);
        Arc::new(GroupCoordinator { topic, host, next_token: AtomicU64::new(1) })
    }

    /// Ends sessions and rebalances on time, and removes expired offsets every
    /// `offsets.retention.check.interval.ms`.
    pub(crate) async fn run_timer(self: Arc<Self>, mut stop: watch::Receiver<bool>) {
        let interval = self.host.config.offsets_check_ms;
        let mut expire_at = clock::mono_ms() + interval;

        loop {
            let mono = clock::mono_ms();
            let should_expire = mono >= expire_at;
            if should_expire {
                expire_at = mono + interval;
            }

            let next_tick = self.tick_due_shards(mono, should_expire);
            let wake_at = next_tick.min(expire_at);
            tokio::select! {
                () = tokio::time::sleep_until(clock::instant(wake_at)) => {}
                () = self.host.earlier_deadline.notified() => {}
                _ = stop.wait_for(|stop| *stop) => return,
            }
        }
    }

    /// Ticks each shard whose deadline has passed. With `should_expire`, ticks all shards and removes their
    /// expired offsets. Returns the next deadline.
    fn tick_due_shards(&self, mono: u64, should_expire: bool) -> u64 {
        let mut next_tick = u64::MAX;
        for log in self.topic.partitions() {
            let mut state = log.lock();
            if should_expire || state.pending.next_tick <= mono {
                let _ = state.apply(|state, fx| {
                    state.machine.tick(now(), fx);
                    if should_expire {
                        state.machine.expire(now(), fx);
                    }
                    state.pending.next_tick = state.machine.next_deadline().unwrap_or(u64::MAX);
                });
            }
            next_tick = next_tick.min(state.pending.next_tick);
        }
        next_tick
    }

    /// Applies an input to a group's shard. Returns its outcome when the records are durable.
    pub(crate) async fn with<T>(
        &self,
        group: &str,
        input: impl FnOnce(&mut GroupShard, Now, &mut Effects) -> T,
    ) -> Result<T, ResponseError> {
        let log = self.topic.get_or_create(group).await?;
        let apply = |state: &mut State<GroupHost>, fx: &mut Effects| {
            let outcome = input(&mut state.machine, now(), fx);
            self.host.schedule_tick(state, group);
            outcome
        };
        log.apply(apply).await
    }

    /// Reads all groups. Returns when everything that was read is durable.
    pub(crate) async fn each(&self, mut read: impl FnMut(&str, &Group)) -> Result<(), ResponseError> {
        self.topic.read_all(|shard| shard.groups().for_each(|(id, group)| read(id, group))).await
    }

    /// Like [`GroupCoordinator::each`], without waiting. What it reads may not be durable yet.
    pub(crate) fn peek(&self, mut read: impl FnMut(&str, &Group)) {
        for log in self.topic.partitions() {
            log.lock().machine.groups().for_each(|(id, group)| read(id, group));
        }
    }

    /// JoinGroup. Waits until the other members have joined. An error comes with the member's id.
    pub(crate) async fn join(&self, join: JoinRequest) -> Result<JoinAnswer, (ResponseError, String)> {
        let group = join.group.clone();
        let member = join.member.clone();
        let topics = &*self.host.topics;

        let answer =
            self.wait_for_answer(&group, |shard, now, token, fx| shard.join(now, token, join, topics, fx));
        match answer.await {
            Ok(Answer::Join(joined)) => joined,
            Ok(Answer::Sync(_)) => Err((ResponseError::UnknownServerError, member)),
            Err(e) => Err((e, member)),
        }
    }

    /// SyncGroup. Waits for the leader's assignment.
    pub(crate) async fn sync(&self, sync: SyncRequest) -> Result<SyncAnswer, ResponseError> {
        let group = sync.group.clone();
        match self.wait_for_answer(&group, |shard, now, token, fx| shard.sync(now, token, sync, fx)).await? {
            Answer::Sync(synced) => synced,
            Answer::Join(_) => Err(ResponseError::UnknownServerError),
        }
    }

    /// Applies an input whose answer may depend on other members, and waits for that answer.
    async fn wait_for_answer(
        &self,
        group: &str,
        input: impl FnOnce(&mut GroupShard, Now, Token, &mut Effects),
    ) -> Result<Answer, ResponseError> {
        let (sender, receiver) = oneshot::channel();
        let token = self.next_token.fetch_add(1, Relaxed);
        let log = self.topic.get_or_create(group).await?;
        log.lock().apply(|state, fx| {
            state.pending.waiting.insert(token, sender);
            input(&mut state.machine, now(), token, fx);
            self.host.schedule_tick(state, group);
        })?;
        receiver.await.map_err(|_| ResponseError::CoordinatorNotAvailable)
    }

    /// See [`GroupShard::rebalance_stale`].
    pub(crate) fn rebalance_stale(&self, topic: &str, partitions: usize) -> Vec<String> {
        let mut stale = Vec::new();
        for log in self.topic.partitions() {
            let _ = log.lock().apply(|state, fx| {
                for group in state.machine.rebalance_stale(now(), topic, partitions, fx) {
                    self.host.schedule_tick(state, &group);
                    stale.push(group);
                }
            });
        }
        stale
    }

    /// Removes all groups' offsets of a deleted topic.
    pub(crate) fn forget_topic(&self, topic: &str) {
        for log in self.topic.partitions() {
            let _ = log.lock().apply(|state, fx| state.machine.forget_topic(topic, fx));
        }
    }

    /// The partition of [`OFFSETS_TOPIC`] that has a group's offsets. Creates the topic on first use.
    pub(crate) async fn partition(&self, group: &str) -> Result<i32, ResponseError> {
        self.topic.get_or_create(group).await?;
        Ok(self.topic.partition_of(group).unwrap_or(0) as i32)
    }

    /// Appends offsets that become visible when their producer's transaction commits. `check` says whether
    /// the member may commit them.
    /// Returns the partition of the offsets topic and the append, so that the caller can wait until it is
    /// durable.
    pub(crate) fn append_pending_offsets(
        &self,
        group: &str,
        producer: Producer,
        offsets: Vec<(String, i32, CommittedOffset)>,
        check: impl FnOnce(&mut GroupShard, Now) -> Result<(), ResponseError>,
    ) -> Result<(Partition, Appended), ResponseError> {
        let log = self.topic.get(group)?;
        let mut state = log.lock();
        // Fails while the state in memory is stale. The value is not needed.
        state.newest()?;
        check(&mut state.machine, now())?;

        let mut batch = BatchBuilder::new();
        for (topic, partition, value) in &offsets {
            let record = Record::offset(group, topic, *partition, Some(value));
            batch.push(Some(&record.key), record.value.as_deref());
        }
        let no_sequence = -1;
        batch.producer(producer.id, producer.epoch, no_sequence);
        batch.transactional();
        let batch = batch.finish(clock::wall_ms());

        let appended = state.append(|partition| partition.append_own(&batch)).map_err(|e| match e {
            AppendError::Producer(_) => ResponseError::InvalidProducerEpoch,
            AppendError::TooLarge { .. } => ResponseError::InvalidCommitOffsetSize,
            _ => ResponseError::CoordinatorNotAvailable,
        })?;

        for (topic, partition, value) in offsets {
            state.machine.add_pending_offset(producer.id, group, &topic, partition, value);
        }
        Ok((log.partition.clone(), appended))
    }

    /// Appends a transaction's end marker to a partition of [`OFFSETS_TOPIC`], and applies it to the pending
    /// offsets. Returns `None` if there is no such partition.
    pub(crate) fn append_marker(
        &self,
        partition: i32,
        marker: &Marker,
    ) -> Option<Result<(Partition, Appended), AppendError>> {
        let log = self.topic.partitions().get(usize::try_from(partition).ok()?)?;
        let mut state = log.lock();
        if state.is_stale() {
            return Some(Err(AppendError::Unavailable));
        }
        Some(state.append(|partition| partition.append_marker(marker)).map(|appended| {
            state.machine.end_transaction(marker.producer_id, marker.commit);
            (log.partition.clone(), appended)
        }))
    }
}

fn now() -> Now {
    Now { mono: clock::mono_ms(), wall: clock::wall_ms() }
}

fn group_config(config: &BrokerConfig) -> GroupConfig {
    GroupConfig {
        min_session_ms: config.min_session_ms,
        max_session_ms: config.max_session_ms,
        initial_delay_ms: config.initial_rebalance_ms as u64,
        max_size: config.group_max_size,
        metadata_max: config.offset_metadata_max.min(i16::MAX as usize),
        retention_ms: config.offsets_retention_ms,
        consumer: ProtocolConfig {
            session_ms: config.consumer.session_ms,
            max_size: config.consumer.max_size,
            assignors: config.consumer.assignors.clone(),
            refresh_ms: config.consumer.refresh_ms,
            upgrade: config.consumer.upgrade,
            downgrade: config.consumer.downgrade,
        },
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use dibs_log::{MemoryStorage, Store, StoreConfig};

    use super::*;
    use crate::{
        Broker,
        group::{Members, config::MAX_MEMBERS_BYTES},
    };

    async fn start(store: &Arc<Store>) -> Broker {
        let settings = [("listeners", "PLAINTEXT://127.0.0.1:0"), ("offsets.topic.num.partitions", "1")];
        Broker::start(store.clone(), BrokerConfig::new(settings).unwrap()).await.unwrap()
    }

    async fn join(broker: &Broker, group: &str, metadata: usize) -> Result<JoinAnswer, ResponseError> {
        let join = JoinRequest {
            group: group.to_owned(),
            fresh_id: "m".to_owned(),
            session_ms: 10_000,
            rebalance_ms: 10_000,
            protocol_type: "consumer".to_owned(),
            protocols: vec![("range".to_owned(), vec![0; metadata].into())],
            ..JoinRequest::default()
        };
        broker.shared().groups.join(join).await.map_err(|(error, _)| error)
    }

    async fn sync(broker: &Broker, group: &str, assignment: usize) -> Result<SyncAnswer, ResponseError> {
        let assignments = vec![("m".to_owned(), Bytes::from(vec![0; assignment]))];
        let (group, member) = (group.to_owned(), "m".to_owned());
        broker
            .shared()
            .groups
            .sync(SyncRequest { group, member, generation: 1, assignments, ..SyncRequest::default() })
            .await
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_group_may_be_larger_than_a_client_batch() {
        let store = Store::open(Arc::new(MemoryStorage::new(0)), StoreConfig::default()).unwrap();
        let store = Arc::new(store);
        let broker = start(&store).await;
        join(&broker, "large", MAX_MEMBERS_BYTES - 100).await.unwrap();
        assert_eq!(
            sync(&broker, "large", MAX_MEMBERS_BYTES).await.unwrap().assignment.len(),
            MAX_MEMBERS_BYTES
        );
        // A group that does not fit into one record is rejected. Other groups are not affected.
        assert_eq!(
            join(&broker, "larger", MAX_MEMBERS_BYTES + 1).await,
            Err(ResponseError::GroupMaxSizeReached)
        );
        join(&broker, "other", 10).await.unwrap();
        assert_eq!(sync(&broker, "other", MAX_MEMBERS_BYTES + 1).await, Err(ResponseError::InvalidRequest));
        assert!(sync(&broker, "other", 10).await.is_ok());
        broker.stop().await;
        let broker = start(&store).await;
        let mut assigned = Vec::new();
        let read = |id: &str, group: &Group| {
            if let Members::Classic(classic) = &group.members {
                assigned.extend(classic.members().map(|(_, m, _)| (id.to_owned(), m.assignment.len())));
            }
        };
        broker.shared().groups.each(read).await.unwrap();
        assert_eq!(assigned, [("large".to_owned(), MAX_MEMBERS_BYTES), ("other".to_owned(), 10)]);
        broker.stop().await;
    }
}
