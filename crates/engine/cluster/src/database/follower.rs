//! The loop of a node: appends the collected commands as one block (a row of the log), and reads the blocks
//! of all nodes into the local replica.
//!
//! A round has at most one append and one read, however large the crowd is, and they share one round trip.
//! Only the read tells whether an append has succeeded. So a lost response needs no special handling.
//!
//! No command lands between an outage and its `outage` record. A block has a deadline, and after that it
//! begins with this record.
//!
//! A block is appended and acknowledged only while the node's [`Tenure`](super::tenure::Tenure) allows it.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use dibs_flow::RemoteWriteError;
use dibs_health::Task;
use dibs_log::{Store, batch::BatchBuilder};
use dibs_model::{Offset, limits::MIN_OUTAGE_MS};
use dibs_sql::{SqlError, TransientCause};
use tokio::{
    sync::{mpsc, oneshot},
    task::yield_now,
    time::{Instant, sleep, sleep_until},
};

use super::{
    block::{BlockBuilder, FULL_BYTES, Layout, PartitionIndex},
    budget::StatementBudget,
    copy::{LocalCopy, save_position},
    repair::Repair,
    storage::{Block, Head, LogStorage, NewBlock, Page, random_id},
    vitals::{SharedVitals, outage_batch},
};
use crate::{
    ClusterError,
    queue::{self, CommandQueue, Outgoing},
};

/// Time between two reads while the log does not change. With the lease, an idle node stays below 5
/// statements a second.
const IDLE_POLL: Duration = Duration::from_millis(400);
/// Time between two reads during [`BUSY_TIME`] after a block, if other nodes may write the next one.
const BUSY_POLL: Duration = Duration::from_millis(50);
const BUSY_TIME: Duration = Duration::from_secs(1);
/// Delay before a failed round is repeated.
const RETRY: Duration = Duration::from_millis(100);
/// Delay of the first append after a failure. If a failover has lost commits, an idle node that has them
/// seals the log meanwhile.
const FAILOVER_DELAY: Duration = Duration::from_millis(600);
/// Time after which an append is given up. Its callers learn that the outcome is unknown.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(10);
/// Shortest time between two saves of the position.
const SAVE_INTERVAL: Duration = Duration::from_secs(10);

/// Takes the result of a write.
pub(super) type Done = Box<dyn FnOnce(Result<(), RemoteWriteError>) + Send>;

/// What the pipeline needs beside appending commands.
pub(super) enum Request {
    /// Appends a batch, and reports when the replica has it.
    Write(PartitionIndex, Vec<u8>, Done),
    /// Asks for the end of a partition, as a later read finds it.
    End(PartitionIndex, oneshot::Sender<Offset>),
}

/// A [`Request::Write`] that waits for room in a block.
struct PendingWrite {
    index: PartitionIndex,
    batch: Vec<u8>,
    done: Done,
}

/// A block that was not read back yet.
struct InFlight {
    writes: Vec<PendingWrite>,
    commands: BlockBuilder,
    tag: i64,
    /// Until when the log had worked when the block was made.
    worked_ms: i64,
    since: Instant,
}

impl InFlight {
    fn new(writes: Vec<PendingWrite>, commands: BlockBuilder, worked_ms: i64) -> InFlight {
        InFlight { writes, commands, tag: random_id(), worked_ms, since: Instant::now() }
    }
}

/// What the follower gets from the other threads.
pub(super) struct Inputs {
    pub(super) commands: CommandQueue,
    pub(super) requests: mpsc::UnboundedReceiver<Request>,
}

pub(super) struct Follower {
    storage: Box<dyn LogStorage>,
    repair: Repair,
    layout: Layout,
    copy: LocalCopy,
    store: Arc<Store>,
    inputs: Inputs,
    vitals: SharedVitals,
    /// The time of the database at the last read.
    now_ms: i64,
    /// A command that has ended the wait for work.
    first_command: Option<Outgoing>,
    writes: Vec<PendingWrite>,
    /// The callers of [`Request::End`] that wait for the next read.
    questions: Vec<(PartitionIndex, oneshot::Sender<Offset>)>,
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
        storage: Box<dyn LogStorage>,
        head: Head,
        copy: LocalCopy,
        store: Arc<Store>,
        inputs: Inputs,
        vitals: SharedVitals,
    ) -> Follower {
        let now = Instant::now();
        Follower {
            storage,
            repair: Repair::new(head),
            layout: Layout::new(head.partitions),
            copy,
            store,
            inputs,
            vitals,
            now_ms: head.now_ms,
            first_command: None,
            writes: Vec::new(),
            questions: Vec::new(),
            in_flight: None,
            is_at_end: true,
            changed_at: now,
            saved_at: now,
        }
    }

    /// Runs until the replica cannot go on, and returns why. [`ClusterError::OtherErasure`] means that the
    /// replica must be made again.
    pub(super) async fn run(mut self, task: Task) -> ClusterError {
        let _running = task.running();
        let mut logged_error = None;
        let mut has_database_failed = false;
        let mut budget = StatementBudget::new(Instant::now());

        loop {
            task.rest(self.wait_for_work()).await;
            let began = Instant::now();
            self.collect();
            let will_append = self.is_at_end && self.in_flight.is_some() && self.may_append();

            match self.round(began, will_append).await {
                // The database is back, perhaps after a failover. Wait, and read again before the next
                // append.
                Ok(()) if has_database_failed => {
                    has_database_failed = false;
                    sleep(FAILOVER_DELAY).await;
                    self.is_at_end = false;
                }
                Ok(()) if will_append || self.in_flight.is_none() => {
                    task.progress();
                    if logged_error.take().is_some() {
                        tracing::info!("the database of the log responds again");
                    }
                }
                // A block still waits for its append, so this read does not prove that writes work.
                Ok(()) => {}
                Err(
                    error @ (ClusterError::Database(_) | ClusterError::Incomplete | ClusterError::Diverged),
                ) => {
                    task.fail(&error);
                    let message = Some(error.to_string());
                    if logged_error != message {
                        tracing::warn!(%error, "the log cannot be used, trying again");
                        logged_error = message;
                    }
                    has_database_failed = matches!(error, ClusterError::Database(_));
                    sleep(RETRY).await;
                }
                Err(error) => return error,
            }

            if self.in_flight.as_ref().is_some_and(|block| block.since.elapsed() >= DELIVERY_TIMEOUT) {
                self.give_up("the database does not take the records in time");
            }

            // Limit the load on the database: a round has one read, and perhaps one append.
            let statements = if will_append { 2 } else { 1 };
            let next_round = budget.spend(began, statements);
            if next_round > Instant::now() {
                // Even for a time in the past, the timer can wait for its next millisecond.
                sleep_until(next_round).await;
            } else {
                // The member shares this thread.
                yield_now().await;
            }
        }
    }

    /// Waits for a command, a request or the next poll.
    async fn wait_for_work(&mut self) {
        // Callers give up while the database is down.
        self.questions.retain(|(_, reply)| !reply.is_closed());
        let waits_for_lease = self.in_flight.is_some() && !self.may_append();
        let has_block = self.in_flight.is_some() || !self.writes.is_empty();
        if !self.is_at_end || !self.questions.is_empty() || has_block && !waits_for_lease {
            return;
        }

        // A lone node polls rarely, because a claim that arrives during a poll must wait for it.
        let is_alone = self.vitals.lock().tenure.is_alone();
        let is_busy = waits_for_lease || !is_alone && self.changed_at.elapsed() < BUSY_TIME;
        let poll = if is_busy { BUSY_POLL } else { IDLE_POLL };
        tokio::select! {
            biased;
            Some(command) = self.inputs.commands.records.recv(), if !waits_for_lease => {
                self.first_command = Some(command);
            }
            Some(request) = self.inputs.requests.recv() => self.queue_request(request),
            () = sleep(poll) => {}
        }
    }

    fn may_append(&self) -> bool {
        self.vitals.lock().tenure.may_append()
    }

    fn queue_request(&mut self, request: Request) {
        match request {
            Request::Write(index, batch, done) => self.writes.push(PendingWrite { index, batch, done }),
            Request::End(index, reply) => self.questions.push((index, reply)),
        }
    }

    /// Moves new requests into the follower's queues. Then it builds the next block to append, unless the
    /// previous one has not been read back yet.
    ///
    /// A block has commands for `dibs.claims`, and *writes*: ready-made batches for the other topics, such as
    /// settings. The caller of a write is told when the replica has it.
    fn collect(&mut self) {
        while let Ok(request) = self.inputs.requests.try_recv() {
            self.queue_request(request);
        }
        if let Some(in_flight) = &mut self.in_flight {
            // Other nodes serve while a new one waits for them, and that time is no outage.
            let vitals = self.vitals.lock();
            if vitals.renewed_at.is_none() {
                in_flight.worked_ms = vitals.worked_ms;
            }
            return;
        }

        // Commands and writes each have their own share of a block, so neither can starve the other.
        let mut writes = Vec::<PendingWrite>::new();
        while writes.iter().map(|write| write.batch.len()).sum::<usize>() < FULL_BYTES
            && !self.writes.is_empty()
        {
            writes.push(self.writes.remove(0));
        }

        let mut commands = BlockBuilder::of_new_batches();
        // The batches need no timestamp, because readers give them the time of their block.
        let no_timestamp = 0;
        for (partition, batch) in self.take_commands() {
            commands.push(self.layout.claims(partition), &batch.finish(no_timestamp));
        }

        // If the block arrives long after the log last worked, it must begin with an `outage` record.
        let last_worked_at_ms = self.vitals.lock().worked_ms;
        if !writes.is_empty() || !commands.is_empty() {
            self.in_flight = Some(InFlight::new(writes, commands, last_worked_at_ms));
        }
    }

    /// Sends an empty block if an outage has ended while reservations are open. Without any, the outage needs
    /// no record.
    fn record_outage_if_due(&mut self) {
        let Some(flow) = self.copy.flow.get() else { return };
        let worked_ms = self.vitals.lock().worked_ms;
        if self.now_ms - worked_ms < MIN_OUTAGE_MS || self.vitals.lock().renewed_at.is_none() {
            return;
        }

        let may_have_deadlines = flow.partitions().iter().any(|partition| {
            let state = partition.state();
            state.has_deadlines() || state.next_offset() < partition.log().log_end_offset()
        });
        if may_have_deadlines {
            self.in_flight = Some(InFlight::new(Vec::new(), BlockBuilder::of_new_batches(), worked_ms));
        } else {
            self.vitals.lock().worked_ms = self.now_ms;
        }
    }

    /// Encodes the next attempt. All attempts have the same tag, so at most one is stored.
    fn encode(&self, in_flight: &InFlight) -> NewBlock {
        let mut block = BlockBuilder::of_new_batches();
        let mut deadline_ms = in_flight.worked_ms + MIN_OUTAGE_MS;
        if self.now_ms >= deadline_ms {
            let outage = outage_batch(in_flight.worked_ms);
            for index in self.layout.all_claims() {
                block.push(index, &outage);
            }
            deadline_ms = i64::MAX;
        }

        for write in &in_flight.writes {
            block.push(write.index, &write.batch);
        }
        block.extend(&in_flight.commands);
        NewBlock {
            stream: self.copy.position.stream,
            tag: in_flight.tag,
            content: block.bytes().to_vec(),
            deadline_ms,
        }
    }

    /// Returns a batch for each partition with waiting commands.
    fn take_commands(&mut self) -> BTreeMap<u32, BatchBuilder> {
        let mut batches = BTreeMap::<u32, BatchBuilder>::new();
        let mut bytes = 0;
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

    /// Appends the block in flight if it `will_append`. Then reads the next blocks of all nodes into the
    /// replica.
    async fn round(&mut self, began: Instant, will_append: bool) -> Result<(), ClusterError> {
        // Append only after a read has reached the end of the log. Until then, an earlier attempt to append
        // this block may still turn up. `reach_end` sets the flag again.
        self.is_at_end = false;
        let block = match &self.in_flight {
            Some(in_flight) if will_append => Some(self.encode(in_flight)),
            _ => None,
        };

        let page = match self.fetch_unless_sealed(block.as_ref()).await {
            Err(ClusterError::Database(
                error @ SqlError::Transient { cause: TransientCause::TooLarge, .. },
            )) if will_append => {
                self.reject_largest_write(&error);
                self.fetch_unless_sealed(None).await?
            }
            page => page?,
        };
        if will_append {
            // `cargo xtask bench round` reads this line.
            tracing::trace!(round_us = began.elapsed().as_micros());
        }

        self.now_ms = page.now_ms;
        if !self.copy.has_all_before(&self.copy.position) {
            return Err(ClusterError::copy("the data directory has not taken some records. Check its disk"));
        }

        // The block may have committed after the lease had expired, unseen by a node that answers alone.
        let is_own = |block: &Block| self.in_flight.as_ref().is_some_and(|own| own.tag == block.id.tag);
        if page.blocks.iter().any(is_own) && !self.may_append() {
            sleep(RETRY).await;
            return Ok(());
        }

        let has_changed = !page.blocks.is_empty();
        let is_last_page = page.is_last();
        for block in page.blocks {
            self.apply_block(block).await?;
        }

        if has_changed {
            self.changed_at = Instant::now();
            self.save_if_due();
        }
        if is_last_page {
            self.reach_end(began);
        }
        Ok(())
    }

    /// Takes the largest write out of a block that the database cannot take, so that the rest goes on.
    fn reject_largest_write(&mut self, error: &SqlError) {
        tracing::warn!(%error, "a write to the log is rejected");
        let Some(InFlight { writes, .. }) = &mut self.in_flight else { return };
        match (0..writes.len()).max_by_key(|index| writes[*index].batch.len()) {
            Some(largest) => {
                (writes.remove(largest).done)(Err(RemoteWriteError::TooLarge(error.to_string())))
            }
            None => self.give_up(&error.to_string()),
        }
    }

    /// Adds a block to the replica. If it is this node's own block, that append has succeeded.
    async fn apply_block(&mut self, block: Block) -> Result<(), ClusterError> {
        let tag = block.id.tag;
        let written_ms = block.written_ms;
        for (index, batch) in self.copy.position.advance(&mut *self.storage, block).await? {
            self.copy.add(index, &batch).await?;
        }

        let Some(arrived) = self.in_flight.take_if(|own| own.tag == tag) else { return Ok(()) };
        self.vitals.lock().worked_ms = written_ms;

        let gap_ms = written_ms - arrived.worked_ms;
        if gap_ms >= MIN_OUTAGE_MS {
            let seconds = gap_ms / 1_000;
            tracing::info!(seconds, "the log has recorded an outage. Open reservations get its time back");
        }

        for write in arrived.writes {
            (write.done)(Ok(()));
        }
        Ok(())
    }

    /// Appends `block` if there is one, and reads the next blocks. If the database has lost commits, takes
    /// one step of their repair instead.
    async fn fetch_unless_sealed(&mut self, block: Option<&NewBlock>) -> Result<Page, ClusterError> {
        match self.copy.position.append_and_fetch(&mut *self.storage, block).await {
            Ok(page) => {
                let open = page.state.ensure_open();
                if open.is_err() {
                    self.halt();
                }
                // Also on a sealed log, because this step may open it.
                self.repair.finish(&mut *self.storage, &self.copy.position, &page).await?;
                open.map(|()| page)
            }
            Err(ClusterError::LostCommits) => {
                self.halt();
                self.repair.write_back(&mut *self.storage, &mut self.copy).await?;
                Err(ClusterError::Incomplete)
            }
            Err(error) => Err(error),
        }
    }

    /// Stops answering until the log is open again.
    fn halt(&mut self) {
        {
            let mut vitals = self.vitals.lock();
            vitals.is_sealed = true;
            vitals.tenure.forget_end();
        }
        self.give_up("the log is sealed");
    }

    /// Records that the replica has everything that the log had at the time `began`.
    fn reach_end(&mut self, began: Instant) {
        self.is_at_end = true;
        {
            let mut vitals = self.vitals.lock();
            vitals.is_sealed = false;
            vitals.read_at = Some(began);
            vitals.tenure.record_end(began, &self.copy.position.ends);
        }
        for (index, reply) in self.questions.drain(..) {
            let _ = reply.send(self.copy.position.ends[index]);
        }
        if self.in_flight.is_none() {
            self.vitals.lock().drained_at = Some(began);
            self.record_outage_if_due();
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
    fn give_up(&mut self, reason: &str) {
        let in_flight = self.in_flight.take().into_iter().flat_map(|own| own.writes);
        for write in in_flight.chain(self.writes.drain(..)) {
            (write.done)(Err(RemoteWriteError::failed(reason)));
        }

        let flow = self.copy.flow.get();
        self.inputs.commands.discard(&|| {
            if let Some(flow) = flow {
                queue::abandon(flow);
            }
        });
    }
}
