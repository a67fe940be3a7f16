//! A ledger in a database server: PostgreSQL, MySQL or MariaDB.
//!
//! All statements of a process use one pool of connections. The connections live on a thread of their own, so
//! a call completes even if its caller is gone.

mod coupon_table;
mod fault;
mod inspection;
mod migrate;
mod table_reads;
mod tables;
mod transaction;
mod write;

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use dibs_model::{Offset, Partition};
use dibs_sql::{ConnectOptions, DatabaseUrl, Pool, Pooled, Sql, TextRow, TransientCause, Value};
use futures_util::future::BoxFuture;
use tokio::{
    runtime::Runtime,
    sync::{OnceCell, RwLock, Semaphore, oneshot},
};

use crate::{
    audit::Window,
    change::{Lease, LedgerBatch},
    coupon_table::{CouponTable, Insertion, TableComparison, TableLayout, Withdrawal},
    diagnostics,
    error::{LedgerError, OpenError, Poison},
    ledger::{Ledger, LedgerFuture},
    metered::Metered,
    outbox::{OutboxRow, id_range},
    priority::lower_thread_priority,
    rows::{Campaign, Counts, Coupon, Identity},
    server_options::ServerOptions,
    tail::{self, Piece, Pieces, TailChange, Track},
    waiting::Waiting,
};
use migrate::Migration;
pub use migrate::{TABLES, clearing_statements, migration_statements};
use tables::{CAMPAIGNS, Columns, IDENTITY, OUTBOX, WAITING, bound, quoted, select_coupons};
use transaction::Transaction;

/// Time limit of a call. Only a lost connection takes that long.
const CALL_TIMEOUT: Duration = Duration::from_secs(60);
/// Time limit of a query of the shop's table. The server ends it before the call is given up.
pub(crate) const QUERY_LIMIT: Duration = Duration::from_secs(50);

/// A [`Ledger`] in a database server.
pub(crate) struct RemoteLedger {
    core: Arc<Core>,
    /// `None` only while it is dropped.
    runtime: Option<Runtime>,
}

struct Core {
    url: DatabaseUrl,
    pool: Arc<Pool>,
    /// Leaves one connection to readers, if there are several.
    writers: Semaphore,
    settings: Option<CouponTable>,
    /// The shop's table, if there is one. Set when the tables are migrated and checked.
    prepared: OnceCell<Option<TableLayout>>,
    /// False after `close`. Each call holds a read lock until it is complete.
    is_open: RwLock<bool>,
    /// Whether the latest call could not use the database. Only for the log.
    is_disconnected: AtomicBool,
}

impl RemoteLedger {
    /// The shop's table, once the database is open.
    pub(crate) fn coupon_table(&self) -> Option<&TableLayout> {
        self.core.coupon_table()
    }

    /// Returns at once. The first call connects and creates the tables.
    pub(crate) fn new(
        url: &DatabaseUrl,
        options: ConnectOptions,
        &ServerOptions { connections, accepts_replica, .. }: &ServerOptions,
        settings: Option<CouponTable>,
    ) -> RemoteLedger {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .thread_name("dibs-ledger")
            .on_thread_start(lower_thread_priority)
            .enable_all()
            .build()
            .expect("the system can start one more thread");
        let core = Core {
            url: url.clone(),
            pool: Pool::new(options, connections, accepts_replica),
            writers: Semaphore::new(connections.saturating_sub(1).max(1)),
            settings,
            prepared: OnceCell::new(),
            is_open: RwLock::new(true),
            is_disconnected: AtomicBool::new(false),
        };
        RemoteLedger { core: Arc::new(core), runtime: Some(runtime) }
    }

    /// Connects and creates the tables, unless this has happened already.
    pub(crate) async fn ready(&self) -> Result<(), OpenError> {
        let core = self.core.clone();
        let ready = self.runtime().spawn(async move { core.prepare().await });
        ready.await.unwrap_or_else(|_| Err(self.core.open_error(LedgerError::Closed)))
    }

    /// See [`crate::AnyLedger::inspect_table`].
    pub(crate) async fn inspect_table(&self, coupon: Coupon) -> Result<bool, OpenError> {
        if self.core.settings.is_none() {
            return Ok(false);
        }
        let core = self.core.clone();
        let inspected = self.run(Box::pin(async move { Ok(core.inspect_table(&coupon).await) }));
        inspected.await.map_err(|error| self.core.open_error(error))?
    }

    /// Runs queries in their order, as the shop's application would. Returns the result of each.
    pub(crate) fn query_as_shop(
        &self,
        queries: Vec<String>,
        limit: Duration,
    ) -> LedgerFuture<'_, Metered<Vec<Vec<TextRow>>>> {
        let core = self.core.clone();
        self.run(Box::pin(async move { core.query_as_shop(queries, limit).await }))
    }

    /// Like [`RemoteLedger::query_as_shop`] for one small query, in one round trip.
    pub(crate) fn ask_as_shop(&self, query: String) -> LedgerFuture<'_, Vec<TextRow>> {
        let core = self.core.clone();
        self.run(Box::pin(async move { core.ask_as_shop(query).await }))
    }

    /// See [`crate::AnyLedger::read_rows`].
    pub(crate) fn read_rows(&self, coupons: Vec<Coupon>) -> LedgerFuture<'_, Metered<TableComparison>> {
        let core = self.core.clone();
        self.run(Box::pin(async move { core.read_rows(coupons).await }))
    }

    pub(crate) fn execute(&self, statement: String) -> LedgerFuture<'_, ()> {
        let core = self.core.clone();
        self.run(Box::pin(async move {
            let mut session = core.session().await?;
            session.run(&statement).await?;
            session.release();
            Ok(())
        }))
    }

    /// See [`crate::AnyLedger::insert_missing_rows`].
    pub(crate) fn insert_missing_rows(
        &self,
        coupons: Vec<Coupon>,
        is_dry_run: bool,
    ) -> LedgerFuture<'_, Result<Insertion, Poison>> {
        let core = self.core.clone();
        self.run(Box::pin(async move { core.insert_missing_rows(&coupons, is_dry_run).await }))
    }

    /// See [`crate::AnyLedger::try_rows`].
    pub(crate) fn try_rows(&self, coupons: Vec<Coupon>) -> LedgerFuture<'_, Option<Poison>> {
        let core = self.core.clone();
        self.run(Box::pin(async move { core.try_rows(&coupons).await }))
    }

    fn runtime(&self) -> &Runtime {
        self.runtime.as_ref().expect("the ledger is not dropped")
    }

    /// Runs a call on the ledger's own thread. All calls are one type of task there, which is compiled once.
    fn run<T: Send + 'static>(&self, call: LedgerFuture<'static, T>) -> LedgerFuture<'_, T> {
        Box::pin(async move {
            let (reply, mut answer) = oneshot::channel();
            // An error means that the caller no longer waits for the result.
            let call: BoxFuture<'static, ()> = Box::pin(async move { drop(reply.send(call.await)) });
            let task = self.runtime().spawn(self.core.clone().run(call));
            let finished = task.await.unwrap_or(Err(LedgerError::Closed));
            let result = finished.and_then(|()| answer.try_recv().unwrap_or(Err(LedgerError::Closed)));
            self.core.log_connection(result.as_ref().err());
            result
        })
    }

    /// Runs a query and converts its rows.
    fn read<'a, T: 'a>(
        &'a self,
        sql: Sql<'static>,
        convert: impl Fn(Columns) -> Result<T, LedgerError> + Send + 'a,
    ) -> LedgerFuture<'a, Vec<T>> {
        let core = self.core.clone();
        let rows = self.run(Box::pin(async move { core.query(&sql).await }));
        Box::pin(async move { rows.await?.into_iter().map(|row| convert(Columns::new(row))).collect() })
    }

    pub(crate) fn table(&self, name: &str) -> String {
        quoted(&self.core.url, name)
    }
}

impl Drop for RemoteLedger {
    fn drop(&mut self) {
        // Waiting for the thread is not allowed in async code.
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

impl Core {
    /// Completes a call, unless the ledger is closed.
    async fn run(self: Arc<Self>, call: BoxFuture<'static, ()>) -> Result<(), LedgerError> {
        let is_open = self.is_open.read().await;
        if !*is_open {
            return Err(LedgerError::Closed);
        }
        tokio::time::timeout(CALL_TIMEOUT, call).await.map_err(|_| {
            let detail = format!("no result within {CALL_TIMEOUT:?}").into();
            LedgerError::Transient { cause: TransientCause::Io, detail }
        })
    }

    /// Logs the first call that cannot use the database, and the first one that can again.
    fn log_connection(&self, error: Option<&LedgerError>) {
        match error {
            Some(LedgerError::Transient {
                cause: cause @ (TransientCause::Io | TransientCause::Denied),
                ..
            }) => {
                if !self.is_disconnected.swap(true, Ordering::Relaxed) {
                    tracing::debug!(%cause, "a call of the ledger has failed. The next one connects again");
                }
            }
            Some(_) => {}
            None => {
                if self.is_disconnected.swap(false, Ordering::Relaxed) {
                    tracing::debug!("the ledger's database answers again");
                }
            }
        }
    }

    fn open_error(&self, error: LedgerError) -> OpenError {
        OpenError::Prepare { ledger: self.url.to_string().into(), error }
    }

    async fn prepare(&self) -> Result<(), OpenError> {
        self.prepared.get_or_try_init(|| self.open()).await.map(drop)
    }

    /// Migrates the tables, and checks the shop's table if there is one.
    async fn open(&self) -> Result<Option<TableLayout>, OpenError> {
        let mut session = self.pool.get().await.map_err(|error| self.open_error(error.into()))?;
        Migration { db: &mut session, url: &self.url }.run().await?;

        let table = match &self.settings {
            Some(settings) => Some(self.open_table(&mut session, settings).await?),
            None => None,
        };
        session.release();

        // The URL is displayed without its password and parameters.
        tracing::debug!(ledger = %self.url, "opened the ledger");
        Ok(table)
    }

    /// The shop's table. Call it with a [session](Core::session).
    fn coupon_table(&self) -> Option<&TableLayout> {
        self.prepared.get()?.as_ref()
    }

    /// Returns a connection to a database with current tables.
    async fn session(&self) -> Result<Pooled, LedgerError> {
        self.prepare().await?;
        Ok(self.pool.get().await?)
    }

    async fn begin(&self) -> Result<Transaction, LedgerError> {
        self.session().await.map(Transaction::begin)
    }

    async fn query(&self, sql: &Sql<'_>) -> Result<Vec<Vec<Value<'static>>>, LedgerError> {
        let mut session = self.session().await?;
        let rows = session.query(sql).await?;
        session.release();
        Ok(rows)
    }
}

impl Ledger for RemoteLedger {
    fn acquire(&self, partition: Partition) -> LedgerFuture<'_, Lease> {
        let core = self.core.clone();
        self.run(Box::pin(async move { core.acquire(partition).await }))
    }

    fn commit<'a>(&'a self, batch: &'a LedgerBatch) -> LedgerFuture<'a, ()> {
        // The caller keeps its batch for a retry.
        let batch = batch.clone();
        let core = self.core.clone();
        self.run(Box::pin(async move {
            core.commit(&batch).await.inspect_err(|error| diagnostics::log_failed_commit(&batch, error))
        }))
    }

    fn reserve(&self, duration: Duration) -> LedgerFuture<'_, Duration> {
        let core = self.core.clone();
        self.run(Box::pin(async move { core.reserve(duration).await }))
    }

    fn next_offset(&self, partition: Partition) -> LedgerFuture<'_, Option<Offset>> {
        let sql = format!("SELECT next_offset FROM {} WHERE log_partition = ", self.table("progress"));
        let offsets = self.read(Sql::new(sql).param(bound(partition.into())), |mut row| row.number());
        Box::pin(async move { Ok(offsets.await?.first().copied()) })
    }

    fn identities(&self) -> LedgerFuture<'_, Vec<Identity>> {
        let sql = format!("SELECT {} FROM {}", IDENTITY.column_list(), self.table(IDENTITY.name));
        self.read(Sql::new(sql), Columns::identity)
    }

    fn coupons_claimed(
        &self,
        partition: Partition,
        from: Offset,
        limit: u32,
    ) -> LedgerFuture<'_, Vec<Coupon>> {
        let sql = Sql::new(select_coupons(&self.core.url) + " WHERE log_partition = ")
            .param(bound(partition.into()))
            .text(" AND log_offset >= ")
            .param(bound(from))
            .text(&format!(" ORDER BY log_offset LIMIT {limit}"));
        self.read(sql, Columns::coupon)
    }

    fn campaigns<'a>(&'a self, after: &'a str, limit: u32) -> LedgerFuture<'a, Vec<(Campaign, Counts)>> {
        let columns: Vec<String> = CAMPAIGNS.columns.iter().map(|(name, _)| format!("c.{name}")).collect();
        let sql = Sql::new(format!(
            "SELECT {}, coalesce(issued, 0), coalesce(redeemed, 0), coalesce(cancelled, 0) FROM {} c \
             LEFT JOIN {} n ON n.campaign_id = c.campaign_id WHERE c.campaign_id > ",
            columns.join(", "),
            self.table("campaigns"),
            self.table("campaign_counts"),
        ));
        let end = format!(" ORDER BY c.campaign_id LIMIT {limit}");
        self.read(sql.param(after.to_owned()).text(&end), Columns::campaign)
    }

    fn windows(&self, partition: Partition, from: Offset, limit: u32) -> LedgerFuture<'_, Vec<Window>> {
        let sql = Sql::new(format!(
            "SELECT from_offset, to_offset, coupons, hash FROM {} WHERE log_partition = ",
            self.table("windows")
        ))
        .param(bound(partition.into()))
        .text(" AND from_offset >= ")
        .param(bound(from))
        .text(&format!(" ORDER BY from_offset LIMIT {limit}"));
        self.read(sql, move |row| row.window(partition))
    }

    fn outbox<'a>(
        &'a self,
        partition: Partition,
        after: &'a str,
        limit: u32,
    ) -> LedgerFuture<'a, Vec<OutboxRow>> {
        let (low, high) = id_range(partition);
        let columns = OUTBOX.column_list();
        let table = self.table("outbox");
        let sql = Sql::new(format!("SELECT {columns} FROM {table} WHERE id > "))
            .param(after.max(&low).to_owned())
            .text(" AND id < ")
            .param(high)
            .text(&format!(" ORDER BY id LIMIT {limit}"));
        self.read(sql, Columns::event)
    }

    fn waiting(&self, partition: Partition) -> LedgerFuture<'_, Vec<Waiting>> {
        let table = self.table(WAITING.name);
        let sql =
            Sql::new(format!("SELECT campaign_id, rank_no, reason FROM {table} WHERE log_partition = "));
        self.read(sql.param(bound(partition.into())), Columns::waiting)
    }

    fn table_settings(&self) -> Option<&CouponTable> {
        self.core.settings.as_ref()
    }

    fn compare_table(&self, coupons: Vec<Coupon>) -> LedgerFuture<'_, TableComparison> {
        let core = self.core.clone();
        self.run(Box::pin(async move { core.compare_table(coupons).await }))
    }

    fn withdraw(&self, coupons: Vec<Coupon>) -> LedgerFuture<'_, Vec<Withdrawal>> {
        let core = self.core.clone();
        self.run(Box::pin(async move { core.withdraw(&coupons).await }))
    }

    fn pieces<'a>(&'a self, track: &'a Track, which: Pieces) -> LedgerFuture<'a, Vec<Piece>> {
        let sql = track.query(which, self.core.url.dialect(), &self.table(tail::TABLE));
        let core = self.core.clone();
        self.run(Box::pin(async move {
            let mut session = core.session().await?;
            let rows = session.query_texts(&sql).await?;
            session.release();
            rows.into_iter().map(Piece::of_row).collect()
        }))
    }

    fn change_tail(&self, track: Track, changes: Vec<TailChange>) -> LedgerFuture<'_, ()> {
        let core = self.core.clone();
        let table = self.table(tail::TABLE);
        self.run(Box::pin(async move {
            let statement = |change| track.statement(change, core.url.dialect(), &table);
            let mut session = core.session().await?;
            session.transaction(&Vec::from_iter(changes.iter().map(statement))).await?;
            session.release();
            Ok(())
        }))
    }

    fn close(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let core = self.core.clone();
            let closing = self.runtime().spawn(async move {
                *core.is_open.write().await = false;
                core.pool.close_idle();
            });
            // An error means that the thread has ended.
            let _ = closing.await;
        })
    }
}
