//! What only one node does for a partition: sending commands, ticks and snapshots. A consumer group assigns
//! it.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use dibs_client::{ClientError, GroupMember, MemberConfig, Rebalance, TopicPartition};
use dibs_health::{Task, TaskKind};
use tokio::{
    sync::{mpsc, watch},
    task::JoinSet,
    time::{MissedTickBehavior, interval, sleep},
};

use super::{
    SagaConfig,
    failure_log::FailureLog,
    issued_starts::IssuedStarts,
    metrics::Gauges,
    node::{Node, Positions},
    now,
    sender::Work,
    snapshots,
    start_events::StartRules,
    starter::start_sagas,
    wins,
};
use crate::{Definition, LogRecord, SAGAS_TOPIC};

/// The consumer group. Its offsets say which commands were sent.
pub(super) const GROUP: &str = "dibs-sagas";
/// How often timeouts are checked.
const TICK: Duration = Duration::from_millis(50);
/// Ticks between two commits of the offsets.
const TICKS_PER_COMMIT: u32 = 20;
/// Ticks between two searches for missing topics, and between two updates of the metrics.
const TICKS_PER_SEARCH: u32 = 100;
/// Delay before a failed step is repeated.
const RETRY: Duration = Duration::from_millis(500);

/// Adds the rules version and the definitions of this node to the log, unless it has the same or newer
/// versions.
pub(crate) async fn define(node: &Node, definitions: &[Definition]) -> Result<(), ClientError> {
    let mut records = Vec::new();
    for (number, partition) in node.partitions.iter().enumerate() {
        if partition.read().machine.needs_upgrade() {
            records.push((number, LogRecord::upgrade_since(node.started)));
        }
    }

    for definition in definitions {
        for (number, partition) in node.partitions.iter().enumerate() {
            let stored = partition.read().machine.definition(&definition.name).map(|stored| stored.version);
            if stored < Some(definition.version) {
                records.push((number, LogRecord::define(definition)));
            }
        }
    }
    node.reach(&node.append_all(records).await?).await;

    for problem in node.find_ignored_definitions() {
        tracing::error!("{problem}");
    }
    for own @ Definition { name, version, .. } in definitions {
        if node.partitions[0].read().machine.definition(name).is_some_and(|stored| own.waits_unlike(stored)) {
            tracing::warn!(
                "the saga {name} gives up after the default retries of the release that has stored it. To let it wait for \
                 its services, set version = {}",
                u64::from(*version) + 1
            );
        }
    }
    Ok(())
}

/// Takes part in the consumer group until `stop` is true. After each rebalance, runs the assigned partitions
/// of `dibs.sagas`, and starts sagas for the events in the assigned partitions of other topics (the sources).
pub(crate) async fn take_part(
    node: &Arc<Node>,
    config: &SagaConfig,
    commands: &mpsc::Sender<Work>,
    task: &Task,
    stop: &mut watch::Receiver<bool>,
) -> Result<(), ClientError> {
    let mut member = GroupMember::new(node.cluster.clone(), MemberConfig::of_node(GROUP));
    let mut gauges = Gauges::default();
    let mut failure_log = FailureLog::new(node);

    while !*stop.borrow() {
        let joining = async {
            let sources = existing_sources(node).await?;
            let topics: Vec<String> =
                [SAGAS_TOPIC.to_owned()].into_iter().chain(sources.keys().cloned()).collect();
            let assigned = member.join(&topics).await?;
            let committed = node.cluster.committed(GROUP, Some(&assigned)).await?;
            Ok::<_, ClientError>((sources, assigned, committed))
        };
        let joined = tokio::select! {
            joined = task.track(joining) => joined,
            _ = stop.wait_for(|stop| *stop) => break,
        };

        let (sources, assigned, committed) = match joined {
            Ok(joined) => joined,
            Err(error) => {
                tracing::warn!(%error, "cannot join the consumer group {GROUP}, trying again");
                sleep(RETRY).await;
                continue;
            }
        };

        // The group shares out both the partitions of the sagas, and those of the events that start them.
        let offset = |partition: &TopicPartition| committed.get(partition).map(|found| found.offset);
        let (saga_partitions, event_partitions): (Vec<_>, Vec<_>) =
            assigned.into_iter().partition(|tp| tp.topic == SAGAS_TOPIC);
        let saga_offsets = saga_partitions
            .iter()
            .map(|tp| (tp.partition as usize, offset(tp).unwrap_or(0) as u64))
            .collect();
        assign(node, &saga_offsets, commands).await;

        // These tasks end when their set is dropped, before the next assignment.
        let mut starting = JoinSet::new();
        starting.spawn(wins::watch(node.clone()));
        let positions = node.reset_positions();
        let event_offsets: Vec<_> =
            event_partitions.into_iter().map(|tp| (tp.clone(), offset(&tp))).collect();
        if !event_offsets.is_empty() {
            let rules = StartRules {
                definitions: config.definitions.clone(),
                read_coupons: config.read_coupons.clone(),
                event_topics: config.event_topics.clone(),
                is_earlier_event: config.is_earlier_event.clone(),
                issued_starts: IssuedStarts::default(),
            };
            starting.spawn(start_sagas(node.clone(), rules, event_offsets, positions.clone()));
        }

        let work = Duty {
            node,
            config,
            member: &mut member,
            positions: &positions,
            gauges: &mut gauges,
            failure_log: &mut failure_log,
            sources,
        };
        work.run(task, stop).await;
    }

    if let Err(error) = member.leave().await {
        tracing::debug!(%error, "the consumer group was not left");
    }
    Ok(())
}

/// Takes over partitions from their committed offsets, and releases the others.
async fn assign(node: &Node, own: &BTreeMap<usize, u64>, commands: &mpsc::Sender<Work>) {
    tracing::info!(partitions = ?own.keys().collect::<Vec<_>>(), "running sagas");
    for (number, partition) in node.partitions.iter().enumerate() {
        let mut missing = Vec::new();
        let next = {
            let mut replica = partition.write();
            match own.get(&number) {
                Some(committed) => replica.take_over(*committed, &mut missing),
                None => replica.release(),
            }
            replica.machine.next_offset()
        };
        missing.iter_mut().for_each(|command| command.may_have_left = true);
        // If the sender has stopped, the whole node starts again.
        let _ = commands.send(Work { partition: number, next, commands: missing }).await;
    }
}

/// The id and the number of partitions of each topic.
type Sources = BTreeMap<String, (Option<u128>, usize)>;

/// The topics with events that start sagas, as far as they exist.
async fn existing_sources(node: &Node) -> Result<Sources, ClientError> {
    let mut existing = Sources::new();
    for topic in &node.sources {
        if let Some(found) = node.cluster.find_topic(topic).await? {
            existing.insert(topic.to_owned(), (found.id.map(|id| id.as_u128()), found.partitions.len()));
        }
    }
    Ok(existing)
}

/// The work between two rebalances.
struct Duty<'a> {
    node: &'a Node,
    config: &'a SagaConfig,
    member: &'a mut GroupMember,
    positions: &'a Positions,
    gauges: &'a mut Gauges,
    failure_log: &'a mut FailureLog,
    sources: Sources,
}

impl Duty<'_> {
    /// Does the periodic work for the assigned partitions, until the member has to join again or to stop.
    /// Appends ticks, which are the records that make timeouts happen. Less often, commits offsets and takes
    /// snapshots.
    async fn run(self, task: &Task, stop: &mut watch::Receiver<bool>) {
        let mut ticks = interval(TICK);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut tick_count = 0_u32;
        let mut committed = BTreeMap::new();
        let saving = self.node.health.register(TaskKind::Sagas, "offsets and snapshots");
        // For each partition, the offset after its last tick. It gets no new tick before it has applied that
        // one.
        let mut ticked = vec![0; self.node.partitions.len()];

        loop {
            tokio::select! {
                rebalance = self.member.rebalance() => {
                    if !matches!(rebalance, Rebalance::Wanted) {
                        // Another node has the partitions now, or will have them soon.
                        for partition in &self.node.partitions {
                            partition.write().release();
                        }
                    }
                    return;
                }
                _ = stop.wait_for(|stop| *stop) => break,
                _ = ticks.tick() => {}
            }

            tick_count = tick_count.wrapping_add(1);
            if let Err(error) = task.track(self.append_ticks(&mut ticked)).await {
                tracing::warn!(%error, "timeouts of sagas are late");
            }
            self.failure_log.log_topics(self.node);

            if tick_count.is_multiple_of(TICKS_PER_COMMIT) {
                self.failure_log.log_given_up(self.node);
                let save = async { self.commit(&mut committed).await.and(self.save_snapshots().await) };
                if let Err(error) = saving.track(save).await {
                    tracing::warn!(%error, "the progress of the sagas was not saved, trying again");
                }
            }

            // A topic of start events that appears or disappears needs a new assignment.
            if tick_count.is_multiple_of(TICKS_PER_SEARCH) {
                self.gauges.update(self.node);
                self.failure_log.log_trends(self.node);
                self.failure_log.log_stopped(self.node);
                let found = existing_sources(self.node).await;
                if found.is_ok_and(|found| found != self.sources) {
                    // The topic may have been deleted and created again. Its old positions would skip the
                    // first new events.
                    self.positions.lock().clear();
                    break;
                }
            }
        }

        if let Err(error) = self.commit(&mut committed).await {
            tracing::debug!(%error, "the offsets of the sagas were not committed");
        }
    }

    async fn append_ticks(&self, ticked: &mut [u64]) -> Result<(), ClientError> {
        if !(self.config.can_read_coupons)() {
            return Ok(());
        }

        let mut appended = Vec::new();
        for (number, partition) in self.node.running() {
            if partition.read().needs_tick(now()) && partition.applied() >= ticked[number] {
                let tick = self.node.next_tick(number, now());
                appended.push((number, self.node.writer.push(number, tick).await));
            }
        }
        for (number, offset) in appended {
            ticked[number] = offset.offset().await? + 1;
        }
        Ok(())
    }

    /// Commits which commands were sent, and which events have started sagas.
    async fn commit(&self, committed: &mut BTreeMap<TopicPartition, i64>) -> Result<(), ClientError> {
        let running = self.node.running().map(|(number, _)| number);
        let sent = running.map(|p| (TopicPartition::new(SAGAS_TOPIC, p as i32), self.node.sent(p) as i64));
        let mut offsets = self.positions.lock().clone();
        offsets.extend(sent);
        if offsets != *committed {
            self.member.commit(&offsets).await?;
            *committed = offsets;
        }
        Ok(())
    }

    async fn save_snapshots(&self) -> Result<(), ClientError> {
        let running: Vec<usize> = self.node.running().map(|(number, _)| number).collect();
        let mut result = Ok(());
        for number in running {
            result = result.and(snapshots::save_if_due(self.node, number, self.member).await);
        }
        result
    }
}
