//! A database in memory that stalls, commits late, loses replies, turns read-only and loses its last commits.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use dibs_cluster::{
    ClusterError,
    storage::{
        Block, BlockId, Head, LEASE_MS, Lease, LogState, LogStorage, NewBlock, Page, Place, Placement,
        Places, StorageFuture,
    },
};
use dibs_sql::{SqlError, TransientCause};
use tokio::time::{Instant, sleep, timeout};

use crate::{Mutation, commands::BEGIN, ledger::lock};

/// The time limit of a real session.
const STATEMENT_LIMIT: Duration = Duration::from_secs(6);
const POLL: Duration = Duration::from_millis(50);

/// How the database treats statements.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Condition {
    Healthy,
    /// Some replies are lost, and some statements run long after their caller has got an error.
    Flaky,
    /// It is down or read-only. The SQL layer rejects every statement in both cases.
    Unavailable,
    /// Writes wait for a lock, and are dated afterwards.
    Locked,
    /// One append and all other writes are dated, and then wait for a synchronous replica.
    Unreplicated,
}

/// The database of a log. Its time is that of tokio.
#[derive(Clone)]
pub struct FakeDatabase(Arc<Mutex<Server>>);

pub(super) struct Server {
    random: fastrand::Rng,
    mutation: Mutation,
    started: Instant,
    pub(super) condition: Condition,
    /// The nodes that cannot reach it.
    pub(super) cut: BTreeSet<usize>,
    /// The nodes whose processes are suspended. They send nothing, and read no reply.
    pub(super) paused: BTreeSet<usize>,
    /// The nodes whose writes are dated at once, and commit up to this many ms later.
    pub(super) slow: BTreeMap<usize, u64>,
    /// Each one ends all connections.
    failovers: u32,
    partitions: u32,
    stream: i64,
    pub(super) state: LogState,
    pub(super) blocks: Vec<Block>,
    /// Held by an append until its commit.
    turn: Arc<tokio::sync::Mutex<()>>,
    leases: BTreeMap<i64, Lease>,
    pub(super) places: Places,
}

/// The tables of the log at one time.
pub(super) struct Dump {
    state: LogState,
    blocks: Vec<Block>,
    leases: BTreeMap<i64, Lease>,
    stored_place: Option<Place>,
}

impl FakeDatabase {
    /// Creates an open, empty log. Only its first stream can have blocks.
    pub fn new(seed: u64, partitions: u32, mutation: Mutation) -> FakeDatabase {
        FakeDatabase(Arc::new(Mutex::new(Server {
            random: fastrand::Rng::with_seed(seed),
            mutation,
            started: Instant::now(),
            condition: Condition::Healthy,
            cut: BTreeSet::new(),
            paused: BTreeSet::new(),
            slow: BTreeMap::new(),
            failovers: 0,
            partitions,
            stream: 1,
            state: LogState::OPEN,
            blocks: vec![Block { id: BlockId { number: 0, tag: 0 }, written_ms: BEGIN, content: Vec::new() }],
            turn: Arc::default(),
            leases: BTreeMap::new(),
            places: Places { current: Place { hash: 1, server_id: None }, stored: None },
        })))
    }

    /// Opens a connection from a node.
    pub fn connect(&self, node: usize) -> Box<dyn LogStorage> {
        Box::new(Connection { database: self.clone(), node, failovers: self.server().failovers, lease: None })
    }

    pub(super) fn server(&self) -> MutexGuard<'_, Server> {
        lock(&self.0)
    }

    async fn wait_while(&self, condition: Condition) {
        while self.server().condition == condition {
            sleep(POLL).await;
        }
    }

    async fn wait_while_paused(&self, node: usize) {
        while self.server().paused.contains(&node) {
            sleep(POLL).await;
        }
    }

    /// Waits until a statement can take effect, and runs it with its date.
    async fn execute<T>(
        self,
        kind: Kind,
        node: usize,
        delay: Duration,
        statement: impl FnOnce(&mut Server, i64) -> T,
    ) -> T {
        sleep(delay).await;
        // The process was suspended between its decision and this statement.
        self.wait_while_paused(node).await;
        let turn = self.server().turn.clone();
        let _turn = if kind == Kind::Append { Some(turn.lock_owned().await) } else { None };
        if kind != Kind::Read {
            self.wait_while(Condition::Locked).await;
        }
        let now_ms = self.server().now_ms();
        if kind != Kind::Read {
            self.wait_while(Condition::Unreplicated).await;
            let commit_time = self.server().commit_time_of(node);
            if let Some(time) = commit_time {
                sleep(time).await;
            }
        }
        statement(&mut self.server(), now_ms)
    }
}

impl Server {
    pub(super) fn now_ms(&self) -> i64 {
        BEGIN + self.started.elapsed().as_millis() as i64
    }

    fn commit_time_of(&mut self, node: usize) -> Option<Duration> {
        let most_ms = *self.slow.get(&node)?;
        Some(Duration::from_millis(self.random.u64(..most_ms)))
    }

    /// Goes back to a snapshot that has only the first blocks, in the same place.
    pub(super) fn roll_back(&mut self, kept: usize) {
        self.blocks.truncate(kept);
        self.failovers += 1;
    }

    /// Fails over to a replica that has only the first blocks.
    pub(super) fn fail_over(&mut self, kept: usize) {
        self.roll_back(kept);
        self.places.current.hash += i64::from(self.mutation != Mutation::PlaceIgnored);
    }

    pub(super) fn dump(&self) -> Dump {
        let (blocks, leases) = (self.blocks.clone(), self.leases.clone());
        Dump { state: self.state, blocks, leases, stored_place: self.places.stored }
    }

    pub(super) fn load(&mut self, dump: Dump) {
        self.fail_over(0);
        Dump {
            state: self.state,
            blocks: self.blocks,
            leases: self.leases,
            stored_place: self.places.stored,
        } = dump;
    }

    fn read(&self, after: i64, last: i64, now_ms: i64) -> Page {
        let wanted = self.blocks.iter().take(last as usize + 1).skip(after.max(0) as usize);
        let shown = |block: &Block| {
            if block.id.number > after { block.clone() } else { Block { content: Vec::new(), ..*block } }
        };
        let is_hidden = self.mutation == Mutation::SealIgnored && self.state == LogState::Moved;
        Page {
            blocks: wanted.map(shown).collect(),
            state: if is_hidden { LogState::OPEN } else { self.state },
            now_ms,
        }
    }

    fn append(&mut self, block: NewBlock, placement: Placement, now_ms: i64) -> bool {
        let number = self.blocks.len() as i64;
        let is_placed = match placement {
            Placement::Behind(known) => self.blocks.iter().any(|stored| stored.id == known),
            Placement::NextTo(known) => self.blocks.last().is_some_and(|last| last.id == known),
        };
        let is_timely = now_ms < block.deadline_ms || self.mutation == Mutation::DeadlineIgnored;
        let is_stored = is_placed && is_timely && self.blocks.iter().all(|stored| stored.id.tag != block.tag);
        if is_stored {
            self.blocks.push(Block {
                id: BlockId { number, tag: block.tag },
                written_ms: now_ms,
                content: block.content,
            });
        }
        is_stored
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Read,
    Append,
    OtherWrite,
}

struct Connection {
    database: FakeDatabase,
    node: usize,
    failovers: u32,
    /// The lease that it renews.
    lease: Option<i64>,
}

impl Connection {
    /// Sends a statement. It goes on after its caller has given up or died.
    fn send<T: Send + 'static>(
        &mut self,
        kind: Kind,
        statement: impl FnOnce(&mut Server, i64) -> T + Send + 'static,
    ) -> StorageFuture<'_, T> {
        let mut server = self.database.server();
        let is_closed = std::mem::replace(&mut self.failovers, server.failovers) != server.failovers;
        if is_closed || server.condition == Condition::Unavailable || server.cut.contains(&self.node) {
            return Box::pin(async { Err(failure("no connection")) });
        }
        let loses_reply = server.condition == Condition::Flaky && server.random.u32(..8) == 0;
        let most_ms = if loses_reply && server.random.bool() { 3_000 } else { 4 };
        let delay = Duration::from_millis(server.random.u64(1..most_ms));
        drop(server);

        let running = tokio::spawn(self.database.clone().execute(kind, self.node, delay, statement));
        Box::pin(async move {
            if loses_reply {
                return Err(failure("the connection was reset"));
            }
            let finished = timeout(STATEMENT_LIMIT, running).await;
            self.database.wait_while_paused(self.node).await;
            Ok(finished.map_err(|_| failure("no response"))?.expect("a statement does not panic"))
        })
    }
}

fn failure(detail: &str) -> ClusterError {
    SqlError::Transient { cause: TransientCause::Io, detail: detail.into() }.into()
}

impl LogStorage for Connection {
    fn find_head(&mut self) -> StorageFuture<'_, Option<Head>> {
        self.send(Kind::Read, |&mut Server { partitions, stream, state, .. }, now_ms| {
            Some(Head { log_id: uuid::Uuid::max(), partitions, stream, state, now_ms })
        })
    }

    fn append<'a>(&'a mut self, block: &'a NewBlock, placement: Placement) -> StorageFuture<'a, bool> {
        let block = block.clone();
        self.send(Kind::Append, move |server, now_ms| server.append(block, placement, now_ms))
    }

    fn read(&mut self, _: i64, after: i64, last: i64) -> StorageFuture<'_, Page> {
        self.send(Kind::Read, move |server, now_ms| server.read(after, last, now_ms))
    }

    /// Other statements can run between the two, and the connection can break there.
    fn append_and_read<'a>(
        &'a mut self,
        block: &'a NewBlock,
        known: BlockId,
        last: i64,
    ) -> StorageFuture<'a, Page> {
        Box::pin(async move {
            let earlier_state = self.database.server().state;
            self.append(block, Placement::Behind(known)).await?;
            let mut page = self.read(block.stream, known.number, last).await?;
            if self.database.server().mutation == Mutation::ReadPrecedesCommit {
                page.state = earlier_state;
            }
            Ok(page)
        })
    }

    fn ensure_stream(&mut self, _: i64) -> StorageFuture<'_, ()> {
        unreachable!("the simulation has no erasure")
    }

    fn find_places(&mut self) -> StorageFuture<'_, Places> {
        self.send(Kind::Read, |server, _| server.places)
    }

    fn store_place(&mut self, place: Place) -> StorageFuture<'_, ()> {
        self.send(Kind::OtherWrite, move |server, _| server.places.stored = Some(place))
    }

    fn change_state(&mut self, from: LogState, to: LogState) -> StorageFuture<'_, bool> {
        self.send(Kind::OtherWrite, move |server, _| {
            let applies = server.state == from;
            if applies && server.mutation != Mutation::LossKeptOnNode {
                server.state = to;
            }
            applies
        })
    }

    fn record_replacement(&mut self, old: i64, new: i64) -> StorageFuture<'_, ()> {
        self.send(Kind::OtherWrite, move |server, _| {
            if server.stream == old {
                server.stream = new;
            }
        })
    }

    fn members(&mut self) -> StorageFuture<'_, Vec<Lease>> {
        let own = self.lease;
        self.send(Kind::Read, move |server, now_ms| {
            let own_lease = own.and_then(|node| server.leases.get(&node));
            let is_new = own_lease.is_some_and(|lease| lease.joined_ms == lease.seen_ms);
            let is_kept = |lease: &&Lease| match server.mutation {
                Mutation::DeadNodesForgotten => now_ms - lease.seen_ms < LEASE_MS,
                _ if Some(lease.node) == own => true,
                Mutation::JoinUnannounced => !is_new,
                Mutation::LeaseExpiresEarly => now_ms - lease.seen_ms < LEASE_MS / 4,
                _ => true,
            };
            server.leases.values().filter(is_kept).map(|lease| Lease { now_ms, ..lease.clone() }).collect()
        })
    }

    fn renew<'a>(&'a mut self, node: i64, report: &'a str) -> StorageFuture<'a, ()> {
        self.lease = Some(node);
        let mutation = self.database.server().mutation;
        let kind = if mutation == Mutation::WritesUnchecked { Kind::Read } else { Kind::OtherWrite };
        let report = match report.rsplit_once(' ') {
            Some((_, uptime)) if mutation == Mutation::ProgressUnshared => uptime.to_owned(),
            _ => report.to_owned(),
        };
        self.send(kind, move |server, now_ms| {
            let running = server.leases.get(&node).filter(|lease| now_ms - lease.seen_ms < LEASE_MS);
            let joined_ms = running.map_or(now_ms, |lease| lease.joined_ms);
            // The lock of the row would have kept two renewals in the order of their dates.
            let seen_ms = running.map_or(now_ms, |lease| lease.seen_ms.max(now_ms));
            server.leases.insert(node, Lease { node, joined_ms, seen_ms, now_ms, report });
        })
    }

    fn leave<'a>(&'a mut self, node: i64, report: &'a str) -> StorageFuture<'a, ()> {
        let report = report.to_owned();
        self.send(Kind::OtherWrite, move |server, _| {
            server.leases.entry(node).and_modify(|lease| *lease = Lease { seen_ms: 0, report, ..*lease });
        })
    }

    fn remove<'a>(&'a mut self, lease: &'a Lease) -> StorageFuture<'a, bool> {
        let Lease { node, seen_ms, .. } = *lease;
        self.send(Kind::OtherWrite, move |server, _| {
            let count = server.leases.len();
            server.leases.retain(|_, lease| (lease.node, lease.seen_ms) != (node, seen_ms));
            server.leases.len() < count
        })
    }
}
