//! The loop of a node: appends what has collected, and reads what all nodes have appended.
//!
//! A round has at most one append and one read, however large the crowd is. Only the read tells whether an append has succeeded.
//! So a lost response needs no special handling.

use std::{
    cell::OnceCell,
    collections::BTreeMap,
    rc::Rc,
    sync::{Arc, Mutex, PoisonError, mpsc as blocking},
    time::Duration,
};

use dibs_flow::{CLAIMS_TOPIC, Flow};
use dibs_health::Task;
use dibs_log::{AppendError, PartitionLog, Store, batch::BatchBuilder};
use dibs_model::Offset;
use tokio::{
    sync::{mpsc, oneshot},
    time::{Instant, sleep, sleep_until, timeout},
};

use super::{
    block::{BlockBuilder, FULL_BYTES, Layout, Slot},
    copy::{LocalCopy, save_position},
    reader::Page,
    tables::{NewBlock, Placement, Tables},
};
use crate::{
    ClusterError, local,
    queue::{self, CommandQueue, Outgoing},
};

/// Time that each statement takes from the budget. With leases and attempts, a node stays below 200 statements a second.
const STATEMENT_COST: Duration = Duration::from_millis(6);
/// Time between two reads while the log does not change. With the lease, an idle node stays below 5 statements a second.
const IDLE_POLL: Duration = Duration::from_millis(400);
/// Time between two reads during [`BUSY_TIME`] after a block.
const BUSY_POLL: Duration = Duration::from_millis(50);
const BUSY_TIME: Duration = Duration::from_secs(1);
/// Delay before a failed round is repeated.
const RETRY: Duration = Duration::from_millis(100);
/// Time after which an append is given up. Its callers learn that the outcome is unknown.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(10);
/// Shortest time between two saves of the position.
const SAVE_INTERVAL: Duration = Duration::from_secs(10);

/// Takes the result of a write.
pub(super) type Done = blocking::Sender<Result<(), String>>;

/// What the pipeline needs beside appending commands.
pub(super) enum Request {
    /// Appends a batch, and reports when the replica has it.
    Write(Slot, Vec<u8>, Done),
    /// Asks for the end of a partition, as a later read finds it.
    End(Slot, oneshot::Sender<Offset>),
}

/// When a read has last reached the end of the log. The time is that of the start of its round.
pub(super) type LastRead = Arc<Mutex<Instant>>;

/// A block that was not read back yet.
struct InFlight {
    block: NewBlock,
    writers: Vec<Done>,
    since: Instant,
}

/// What the follower gets from the other threads.
pub(super) struct Inputs {
    pub(super) commands: CommandQueue,
    pub(super) requests: mpsc::UnboundedReceiver<Request>,
    /// The pipeline, once it has started.
    pub(super) flow: Rc<OnceCell<Arc<Flow>>>,
}

pub(super) struct Follower {
    tables: Tables,
    layout: Layout,
    copy: LocalCopy,
    store: Arc<Store>,
    inputs: Inputs,
    last_read: LastRead,
    /// A command that has ended the wait for work.
    first_command: Option<Outgoing>,
    writes: Vec<(Slot, Vec<u8>, Done)>,
    questions: Vec<(Slot, oneshot::Sender<Offset>)>,
    in_flight: Option<InFlight>,
    /// Whether the last round has reached the end of the log. Otherwise an earlier append may still turn up.
    is_at_end: bool,
    /// When a block was last read.
    changed_at: Instant,
    saved_at: Instant,
}

impl Follower {
    /// `copy` must be up to date.
    pub(super) fn new(
        tables: Tables,
        layout: Layout,
        copy: LocalCopy,
        store: Arc<Store>,
        inputs: Inputs,
        last_read: LastRead,
    ) -> Follower {
        let now = Instant::now();
        Follower {
            tables,
            layout,
            copy,
            store,
            inputs,
            last_read,
            first_command: None,
            writes: Vec::new(),
            questions: Vec::new(),
            in_flight: None,
            is_at_end: true,
            changed_at: now,
            saved_at: now,
        }
    }

    /// Runs until the replica cannot go on, and returns why. [`ClusterError::OtherErasure`] means that the replica must be made again.
    pub(super) async fn run(mut self, task: Task) -> ClusterError {
        let _running = task.running();
        let mut reported = None;
        loop {
            task.rest(self.wait_for_work()).await;
            let began = Instant::now();
            self.collect();
            let will_append = self.is_at_end && self.in_flight.is_some();
            match self.round(began).await {
                Ok(()) if will_append || self.in_flight.is_none() => {
                    task.progress();
                    if reported.take().is_some() {
                        tracing::info!("the database of the log responds again");
                    }
                }
                Ok(()) => {}
                Err(ClusterError::Database(error)) => {
                    task.fail(&error);
                    if reported.replace(error.clone()).as_ref() != Some(&error) {
                        tracing::warn!(%error, "the log cannot be used, trying again");
                    }
                    sleep(RETRY).await;
                }
                Err(error) => return error,
            }
            self.give_up_if_late();
            sleep_until(began + STATEMENT_COST * (1 + u32::from(will_append))).await;
        }
    }

    /// Waits for a command, a request or the next poll.
    async fn wait_for_work(&mut self) {
        // Callers give up while the database is down.
        self.questions.retain(|(_, reply)| !reply.is_closed());
        if !self.is_at_end
            || self.in_flight.is_some()
            || !self.writes.is_empty()
            || !self.questions.is_empty()
        {
            return;
        }
        let poll = if self.changed_at.elapsed() < BUSY_TIME { BUSY_POLL } else { IDLE_POLL };
        tokio::select! {
            Some(command) = self.inputs.commands.records.recv() => self.first_command = Some(command),
            Some(request) = self.inputs.requests.recv() => self.note(request),
            () = sleep(poll) => {}
        }
    }

    fn note(&mut self, request: Request) {
        match request {
            Request::Write(slot, batch, done) => self.writes.push((slot, batch, done)),
            Request::End(slot, reply) => self.questions.push((slot, reply)),
        }
    }

    /// Takes the waiting requests. Makes the next block, unless one is in flight.
    fn collect(&mut self) {
        while let Ok(request) = self.inputs.requests.try_recv() {
            self.note(request);
        }
        if self.in_flight.is_some() {
            return;
        }
        let (mut block, mut writers) = (BlockBuilder::of_new_batches(), Vec::new());
        // Commands and writes each have their own share of a block, so neither can starve the other.
        while block.bytes().len() < FULL_BYTES && !self.writes.is_empty() {
            let (slot, batch, done) = self.writes.remove(0);
            block.push(slot, &batch);
            writers.push(done);
        }
        for (partition, batch) in self.take_commands() {
            block.push(self.layout.claims(partition), &batch.finish(0));
        }
        if !block.is_empty() {
            let block = self.tables.seal(self.copy.position.stream, block.bytes());
            self.in_flight = Some(InFlight { block, writers, since: Instant::now() });
        }
    }

    /// Returns a batch for each partition with waiting commands.
    fn take_commands(&mut self) -> BTreeMap<u32, BatchBuilder> {
        let (mut batches, mut bytes) = (BTreeMap::<u32, BatchBuilder>::new(), 0);
        while bytes < FULL_BYTES
            && let Some(command) =
                self.first_command.take().or_else(|| self.inputs.commands.records.try_recv().ok())
        {
            let batch = batches.entry(command.partition).or_default();
            let before = batch.size();
            batch.push_with(Some(&command.key), Some(&command.value), &command.headers());
            bytes += batch.size() - before;
        }
        batches
    }

    async fn round(&mut self, began: Instant) -> Result<(), ClusterError> {
        if std::mem::take(&mut self.is_at_end)
            && let (Some(in_flight), Some(last)) = (&self.in_flight, self.copy.position.last())
        {
            self.tables.append(&in_flight.block, Placement::Behind(last)).await?;
        }
        let Page { blocks, is_last } = self.copy.position.fetch(&mut self.tables).await?;
        if !self.copy.has_all_before(&self.copy.position) {
            return Err(ClusterError::copy("the data folder has not taken some records. Check its disk"));
        }
        let has_changed = !blocks.is_empty();
        for block in blocks {
            let tag = block.id.tag;
            for (slot, batch) in self.copy.position.advance(&mut self.tables, block).await? {
                self.add(&self.copy.logs[slot], &batch).await?;
            }
            let arrived = self.in_flight.take_if(|own| own.block.tag == tag);
            // A caller that has gone away does not mind.
            arrived.iter().flat_map(|own| &own.writers).for_each(|done| drop(done.send(Ok(()))));
        }
        if has_changed {
            self.changed_at = Instant::now();
            self.save_if_due();
        }
        if is_last {
            self.is_at_end = true;
            *self.last_read.lock().unwrap_or_else(PoisonError::into_inner) = began;
            for (slot, reply) in self.questions.drain(..) {
                let _ = reply.send(self.copy.position.ends[slot]);
            }
        }
        Ok(())
    }

    /// Adds a batch to the replica. The deciders commit the claims. Settings and codes apply before any later claim.
    async fn add(&self, log: &PartitionLog, batch: &[u8]) -> Result<(), ClusterError> {
        let flow = self.inputs.flow.get();
        if flow.is_none() || log.topic() != CLAIMS_TOPIC {
            local::append(log, batch)?;
            local::commit(log)?;
            return flow.map_or(Ok(()), |flow| flow.catch_up_settings().map_err(ClusterError::copy));
        }
        loop {
            let committed = log.high_watermark();
            match log.append_copy(batch) {
                Err(AppendError::Full) => {
                    timeout(RETRY, log.committed(committed))
                        .await
                        .unwrap_or(Ok(()))
                        .map_err(ClusterError::copy)?;
                }
                appended => return appended.map_err(ClusterError::copy),
            }
        }
    }

    fn save_if_due(&mut self) {
        if self.saved_at.elapsed() >= SAVE_INTERVAL {
            self.saved_at = Instant::now();
            let (store, position) = (self.store.clone(), self.copy.position.clone());
            // After a failure, the next start only reads more blocks.
            tokio::task::spawn_blocking(move || drop(save_position(&store, &position)));
        }
    }

    /// Drops everything that waits for an append. Otherwise a claim could win long after its caller has left.
    fn give_up_if_late(&mut self) {
        let Some(late) = self.in_flight.take_if(|own| own.since.elapsed() >= DELIVERY_TIMEOUT) else {
            return;
        };
        let writers = late.writers.into_iter().chain(self.writes.drain(..).map(|(.., done)| done));
        writers.for_each(|done| {
            drop(done.send(Err("the database does not take the records in time".to_owned())))
        });
        let flow = self.inputs.flow.get();
        self.inputs.commands.discard(&|| flow.into_iter().for_each(|flow| queue::abandon(flow)));
    }
}
