//! The third step: commits records, decides them and answers the callers.
//!
//! Each partition has one thread for all three, because a thread switch costs as much as a sync. While it
//! decides one group of records, the next one collects. The thread reads committed records back from the log,
//! as every other process would. So no caller gets a verdict that a restart could change.
//!
//! [`Decider::step`] does one round without waiting.

mod delivery;
mod own_commands;

use std::{
    ops::ControlFlow,
    sync::{Arc, atomic::Ordering},
    thread,
    time::Duration,
};

use dibs_decide::{CampaignIndex, Event};
use dibs_log::{
    CommitError, Committed,
    records::{RecordError, RecordReader},
};
use tokio::time::Instant;

use self::{
    delivery::{Decided, deliver},
    own_commands::OwnCommands,
};
use crate::{
    partition::{Partition, spans},
    storage::{
        archive::{Archiver, has_archived_codes},
        versions::command_reader,
    },
};

/// Bytes of log that are applied under one lock. Readers of the state wait as long.
const CHUNK_BYTES: usize = 256 * 1024;

/// Records in a commit that mean a rush: others arrived while the last commit was written.
const RUSH_RECORDS: u64 = 4;

/// Time between two commits during a rush. A claim that comes alone does not wait.
///
/// A commit costs about 80 µs of processor time (two system calls, a signature, a wake-up), however many
/// claims it has.
const COMMIT_INTERVAL: Duration = Duration::from_millis(1);

/// Delay before a failed commit is retried.
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// How often opening times and deadlines are checked when no claim arrives.
const IDLE_INTERVAL: Duration = Duration::from_millis(250);

/// How often a stopping decider looks whether the cluster has answered everything.
const DRAIN_INTERVAL: Duration = Duration::from_millis(10);

/// Runs until [`Partition::stop`], and returns when everything that was appended is durable and answered.
///
/// After an error, the process must end.
pub(crate) fn run(partition: &Arc<Partition>) -> Result<(), StepError> {
    let _running = partition.task.running();
    let mut decider = Decider::new(partition.clone());
    decider.catch_up()?;

    loop {
        // Read before the step, so that the last step sees all commands from before the stop.
        let is_stopping = partition.stopping.load(Ordering::Acquire);
        if !is_stopping {
            partition.log.wait_pending(Some(IDLE_INTERVAL));
        }

        let started = Instant::now();
        match decider.step() {
            Ok(None) | Err(StepError::Commit(_)) if is_stopping && partition.is_drained() => return Ok(()),
            Ok(None) if is_stopping => {
                // A caller still waits for its record to come back from the cluster.
                partition.log.wait_pending(Some(DRAIN_INTERVAL));
            }
            Ok(Some(commit)) if is_rush(&commit) && !is_stopping => {
                // In a rush, wait a little, so that the next commit takes more records.
                thread::sleep(COMMIT_INTERVAL.saturating_sub(started.elapsed()));
            }
            Ok(_) => {}
            Err(StepError::Commit(_)) => thread::sleep(RETRY_DELAY),
            Err(fatal) => return Err(fatal),
        }
    }
}

fn is_rush(commit: &Committed) -> bool {
    commit.to - commit.from >= RUSH_RECORDS
}

/// Why a step ended early.
#[derive(Debug, thiserror::Error)]
pub enum StepError {
    /// The records in flight are not durable. Their callers were told that the outcome is unknown.
    #[error(transparent)]
    Commit(#[from] CommitError),
    /// The log cannot be read back. The process must end, because no further verdict can be trusted.
    #[error(transparent)]
    Read(#[from] RecordError),
}

/// Decides one partition. A [`Partition`] must have only one; [`crate::Flow::start`] gives it a thread.
pub struct Decider {
    partition: Arc<Partition>,
    reader: RecordReader,
    /// The verdicts of the current chunk that callers wait for.
    decided: Vec<Decided>,
    /// The events of the current record. It is a field, so that no record allocates a list.
    events: Vec<(CampaignIndex, Event)>,
    own_commands: OwnCommands,
    archiver: Archiver,
}

impl Decider {
    /// Starts at the first record that the partition's state does not have.
    pub fn new(partition: Arc<Partition>) -> Decider {
        let next_offset = partition.state().next_offset();
        Decider {
            reader: command_reader(partition.log.clone(), next_offset),
            decided: Vec::new(),
            events: Vec::new(),
            own_commands: OwnCommands::new(),
            archiver: Archiver::new(partition.archive.clone()),
            partition,
        }
    }

    /// Commits what is pending, decides it, answers the callers, and sends due commands. Waits for nothing
    /// but the disk.
    ///
    /// Returns `None` if nothing was pending.
    pub fn step(&mut self) -> Result<Option<Committed>, StepError> {
        self.partition.task.begin();

        let began = Instant::now();
        let commit = match self.partition.log.commit(self.partition.clock.now().0) {
            Ok(commit) => commit,
            Err(error) => {
                self.abandon_commit(&error);
                self.partition.task.idle();
                return Err(error.into());
            }
        };
        if commit.is_some() {
            // `cargo xtask bench round` reads this line.
            tracing::trace!(commit_us = began.elapsed().as_micros());
        }

        self.catch_up()?;
        self.record_uptime();

        self.own_commands.send_due(&self.partition);
        self.own_commands.probe_if_in_doubt(&self.partition);

        // Archiving locks the state, so it waits until a rush is over.
        if !commit.as_ref().is_some_and(is_rush) {
            self.archive_if_due();
        }

        self.partition.task.idle();
        Ok(commit)
    }

    /// Decides every committed record, and answers its caller.
    fn catch_up(&mut self) -> Result<(), StepError> {
        while !self.reader.is_at_end() {
            self.reader.fill(CHUNK_BYTES)?;
            self.decide_chunk()?;
            self.partition.task.progress();
            self.answer_callers();
        }

        // The partition is ready when all records from before the start are decided.
        let is_replayed = self.reader.next_offset() >= self.partition.required.load(Ordering::Acquire);
        if is_replayed {
            // The log must have the outage, the checkout mode and the binding of codes before this node
            // accepts a command that depends on them.
            self.partition.report_outage();
            if !self.partition.is_ready() {
                self.own_commands.send_first(&self.partition);
            }
            self.partition.caught_up.store(true, Ordering::Release);
        }

        self.partition.announce_progress();
        Ok(())
    }

    /// Applies the records of a chunk to the state. Keeps only the verdicts that a caller waits for.
    fn decide_chunk(&mut self) -> Result<(), RecordError> {
        let Decider { partition, reader, decided, events, .. } = self;

        // A ticket links a record to the caller that waits for it. The caller is in the append queue before
        // its record can be read, so none is missed.
        let first_awaited = partition.append_queue().first_ticket();
        let mut state = partition.state.write().expect("no panic while locked");

        let result = reader.pass(|entry| {
            let awaited_ticket = match first_awaited {
                Some(first) => partition.tickets.of(entry).filter(|ticket| *ticket >= first),
                None => None,
            };

            // Every node decides each record, and again after a restart. To avoid duplicate spans, only the
            // process with the waiting caller sends them.
            let trace = if awaited_ticket.is_some() { spans::trace_of(entry) } else { None };
            let mut decide = || partition.place.apply(&mut state, entry, events);
            let verdict = match trace {
                Some(trace) => spans::decide_in(trace, partition.number, entry, decide),
                None => decide(),
            };
            partition.counters.count(verdict);

            if let Some(ticket) = awaited_ticket {
                decided.push(Decided::new(ticket, entry.offset, verdict, &state, events));
            }
            events.clear();
            ControlFlow::Continue(())
        });

        // Also after an error, because the state has the records before it.
        partition.decided_to.store(state.next_offset(), Ordering::Release);
        result
    }

    /// Sends the verdicts of a chunk to their callers.
    fn answer_callers(&mut self) {
        if self.decided.is_empty() {
            return;
        }

        // New claims need this lock, so it is held only while the callers are taken out.
        let mut append_queue = self.partition.append_queue();
        let mut replies = Vec::with_capacity(self.decided.len().min(append_queue.len()));
        for decided in self.decided.drain(..) {
            if let Some(caller) = append_queue.decided(decided.ticket) {
                replies.push((decided, caller));
            }
        }
        if !replies.is_empty() {
            append_queue.end_silence();
        }
        drop(append_queue);

        // From this thread, each wake-up of a caller can cost a system call. A tokio worker wakes callers
        // more cheaply, so it gets large groups.
        let partition = self.partition.number;
        match self.partition.workers.get() {
            Some(workers) if replies.len() as u64 >= RUSH_RECORDS => {
                workers.spawn(async move { deliver(partition, replies) });
            }
            _ => deliver(partition, replies),
        }
    }

    /// Records up to when the log is known to have taken commands. A later outage begins there.
    fn record_uptime(&self) {
        let partition = &self.partition;
        if partition.cluster.as_ref().is_none_or(|cluster| cluster.is_current()) {
            let silent_since = partition.append_queue().silent_since();
            partition.outages.record_working(silent_since.unwrap_or_else(Instant::now));
        }
    }

    /// Moves campaigns that ended long ago out of memory, together with their imported codes.
    fn archive_if_due(&mut self) {
        let now = self.partition.clock.now();
        if !self.archiver.is_due(now) {
            return;
        }

        let mut state = self.partition.state.write().expect("no panic while locked");
        for campaign in self.archiver.step(&mut state, now) {
            if has_archived_codes(campaign) {
                self.partition.code_lists.release_if_unused(campaign.id());
            }
        }
    }

    /// Handles a failed commit. Tells the callers that the outcome is unknown, and reopens the log for
    /// appends if possible.
    fn abandon_commit(&mut self, error: &CommitError) {
        let partition = &self.partition;
        tracing::error!(partition = partition.number, %error, "cannot write the log");
        partition.task.fail(error);
        partition.counters.failed_commits.increment(1);
        self.own_commands.postpone_probe();

        // Locked across both calls. Otherwise a command that is appended between them would never be
        // answered.
        let mut append_queue = partition.append_queue();
        append_queue.abandon();
        if let Err(error) = partition.log.reset() {
            tracing::error!(partition = partition.number, %error, "the log takes no more records");
            partition.broken.store(matches!(error, CommitError::Broken(_)), Ordering::Release);
        }
        drop(append_queue);

        partition.announce_progress();
    }
}
