//! A ledger in an SQLite file. It needs no installation and is fast enough for a rush on one machine.
//!
//! One connection writes and another one reads, each in its own thread. So a query for coupons never waits
//! for a batch. More connections would only wait for each other.
//!
//! The database uses a write-ahead log with `synchronous=FULL`, so a committed batch survives a power
//! failure. With the often recommended `NORMAL`, the last commits can get lost.
//!
//! Other programs can read the file at any time. If another program writes to it, batches wait up to
//! [`BUSY_MS`] and then fail with [`TransientCause::Busy`](crate::TransientCause::Busy).

mod coupon_table;
mod faults;
mod migrate;
mod read;
mod worker;
mod write;

use std::{
    path::{Path, PathBuf},
    sync::{Arc, Mutex, OnceLock, PoisonError},
    time::Duration,
};

use dibs_model::{Offset, Partition};
use dibs_sql::{Dialect, TextRow};
use futures_util::future::BoxFuture;
use rusqlite::{Connection, OpenFlags};
use tokio::time::Instant;

use crate::{
    audit::Window,
    change::{Lease, LedgerBatch},
    coupon_table::{CouponTable, Insertion, TableComparison, TableLayout, Withdrawal},
    diagnostics,
    error::{LedgerError, OpenError, Poison},
    ledger::{Ledger, LedgerFuture},
    metered::Metered,
    outbox::OutboxRow,
    rows::{Campaign, Counts, Coupon, Identity},
    tail::{self, Piece, Pieces, TailChange, Track},
    waiting::Waiting,
};
use faults::{open_error, sql_error};
use worker::Worker;

/// Longest time that a batch waits for another process to release the write lock, in milliseconds.
pub const BUSY_MS: u32 = 1_000;

/// Page size of the database, in bytes. 8 KiB was faster than 4 and 16 KiB (docs/decisions/0002).
const PAGE_BYTES: u32 = 8_192;
/// Size of the write-ahead log, in pages, at which SQLite copies it into the database: 64 MiB. With a larger
/// log, a page that changes several times is copied only once.
const CHECKPOINT_PAGES: u32 = 8_192;
/// Page cache of the writing connection, in KiB.
const WRITE_CACHE_KIB: u32 = 32_768;
const READ_CACHE_KIB: u32 = 8_192;

/// A [`Ledger`] in an SQLite file or in memory.
#[derive(Debug)]
pub struct SqliteLedger {
    writer: Worker,
    /// Same as `writer` for a database in memory, because a second connection cannot see it.
    reader: Worker,
    /// When the next coupon may be written at the reserved rate. Not stored, because one process writes the
    /// file.
    next_coupon: Mutex<Option<Instant>>,
    /// The shop's table, if there is one. The writer sets it when it opens the file.
    table: Arc<OnceLock<TableLayout>>,
    /// Its settings, and the path of the file.
    settings: Option<(CouponTable, PathBuf)>,
}

impl SqliteLedger {
    /// The shop's table, once the database is open.
    pub(crate) fn coupon_table(&self) -> Option<&TableLayout> {
        self.table.get()
    }

    /// Opens the file, or creates it, and updates its tables. Blocks the thread.
    ///
    /// # Errors
    ///
    /// The file is not a database, cannot be written, or has tables of a newer version of Dibs.
    pub fn open(path: impl AsRef<Path>) -> Result<Self, OpenError> {
        let path = path.as_ref();
        let writer = open_writer(path)?;
        let reader = open_reader(path)?;
        Ok(SqliteLedger::start(path, Some(writer), Some(reader), None))
    }

    /// Returns at once. The first call that needs the file opens it. If that fails with
    /// [`LedgerError::Transient`], the next call tries again. So a process can start while its ledger is
    /// locked, unreadable or on a full disk.
    pub fn open_later(path: impl AsRef<Path>) -> Self {
        SqliteLedger::start(path.as_ref(), None, None, None)
    }

    /// Starts the writing and the reading thread. A thread without a connection opens its own.
    ///
    /// With `settings` for a shop's table, `writer` must be `None`, because opening the writer also reads
    /// that table's layout.
    pub(crate) fn start(
        path: &Path,
        writer: Option<Connection>,
        reader: Option<Connection>,
        settings: Option<CouponTable>,
    ) -> Self {
        let table = Arc::new(OnceLock::new());
        let connect_writer = {
            let path = path.to_owned();
            let settings = settings.clone();
            let table = table.clone();
            move || {
                let db = open_writer(&path)?;
                if let Some(settings) = &settings {
                    let layout = coupon_table::open(&path, &db, settings)?;
                    table.get_or_init(|| layout);
                }
                Ok(db)
            }
        };
        let reader_path = path.to_owned();

        SqliteLedger {
            writer: Worker::start("ledger-write", writer, Box::new(connect_writer)),
            reader: Worker::start("ledger-read", reader, Box::new(move || open_reader(&reader_path))),
            next_coupon: Mutex::default(),
            table,
            settings: settings.map(|settings| (settings, path.to_owned())),
        }
    }

    /// Opens the file now, unless it is already open.
    ///
    /// # Errors
    ///
    /// Same as [`SqliteLedger::open`]. Check [`OpenError::is_transient`] before a retry.
    pub async fn ready(&self) -> Result<(), OpenError> {
        self.writer.open().await.unwrap_or(Ok(()))
    }

    /// See [`crate::AnyLedger::inspect_table`].
    pub(crate) async fn inspect_table(&self, coupon: Coupon) -> Result<bool, OpenError> {
        let Some((settings, path)) = self.settings.clone() else { return Ok(false) };
        self.ready().await?;
        let ledger = faults::name_of(&path);
        let inspect = move |db: &mut Connection| {
            let inspected = coupon_table::inspect(&path, db, &settings, Some(&coupon));
            Ok(inspected
                .and_then(|(_, problem)| problem.map_or(Ok(true), |problem| Err(settings.misfit(problem)))))
        };
        self.writer.run(inspect).await.map_err(|error| OpenError::Prepare { ledger, error })?
    }

    pub(crate) fn query_texts(&self, queries: Vec<String>) -> LedgerFuture<'_, Metered<Vec<Vec<TextRow>>>> {
        self.read_metered(move |db| {
            queries.iter().map(|query| coupon_table::query_texts(db, query)).collect()
        })
    }

    /// See [`crate::AnyLedger::read_rows`].
    pub(crate) fn read_rows(&self, coupons: Vec<Coupon>) -> LedgerFuture<'_, Metered<TableComparison>> {
        Box::pin(async move {
            self.ready().await?;
            let table = self.table.clone();
            let compare = move |db: &Connection| match table.get() {
                Some(layout) => coupon_table::compare(db, layout, coupons),
                None => Ok(TableComparison::default()),
            };
            self.read_metered(compare).await
        })
    }

    fn read_metered<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Connection) -> rusqlite::Result<T> + Send + 'static,
    ) -> LedgerFuture<'_, Metered<T>> {
        self.read(move |db| {
            let start = std::time::Instant::now();
            Ok(Metered::since(start, read(db).map_err(sql_error)))
        })
    }

    pub(crate) fn execute(&self, statement: String) -> LedgerFuture<'_, ()> {
        Box::pin(self.writer.run(move |db| db.execute_batch(&statement).map_err(sql_error)))
    }

    /// See [`crate::AnyLedger::insert_missing_rows`].
    pub(crate) async fn insert_missing_rows(
        &self,
        coupons: Vec<Coupon>,
        is_dry_run: bool,
    ) -> Result<Result<Insertion, Poison>, LedgerError> {
        let table = self.table.clone();
        let insert = move |db: &mut Connection| {
            let Some(layout) = table.get() else { return Ok(Ok(Insertion::default())) };
            match coupon_table::insert_missing(db, layout, &coupons, is_dry_run)
                .map_err(|fault| fault.at_offset(0))
            {
                Err(LedgerError::Permanent { reason, .. }) => Ok(Err(reason)),
                other => other.map(Ok),
            }
        };
        self.writer.run(insert).await
    }

    /// See [`crate::AnyLedger::try_rows`].
    pub(crate) async fn try_rows(&self, coupons: Vec<Coupon>) -> Result<Option<Poison>, LedgerError> {
        self.ready().await?;
        let table = self.table.clone();
        let write = move |db: &mut Connection| {
            let written = table.get().map_or(Ok(()), |layout| coupon_table::try_rows(db, layout, &coupons));
            match written.map_err(|fault| fault.at_offset(0)) {
                Err(LedgerError::Permanent { reason, .. }) => Ok(Some(reason)),
                other => other.map(|()| None),
            }
        };
        self.writer.run(write).await
    }

    /// Limits the size of the database file, in bytes. The write-ahead log is not included. A batch that
    /// would exceed the limit fails with [`TransientCause::DiskFull`](crate::TransientCause::DiskFull). The
    /// limit lasts until the ledger is closed.
    ///
    /// # Errors
    ///
    /// Same as for every call of [`Ledger`].
    pub async fn limit_bytes(&self, bytes: u64) -> Result<(), LedgerError> {
        // SQLite counts pages with 32 bits.
        let set = move |db: &mut Connection| {
            let page: u64 = db.query_row("PRAGMA page_size", [], |row| row.get(0))?;
            let pages = (bytes / page).clamp(1, u64::from(u32::MAX - 1));
            db.query_row(&format!("PRAGMA max_page_count = {pages}"), [], |_| Ok(()))
        };
        self.writer.run(move |db| set(db).map_err(sql_error)).await
    }

    /// Runs a query on the reading connection.
    fn read<T: Send + 'static>(
        &self,
        query: impl FnOnce(&Connection) -> rusqlite::Result<T> + Send + 'static,
    ) -> LedgerFuture<'_, T> {
        Box::pin(self.reader.run(move |db| query(db).map_err(sql_error)))
    }

    /// Opens a ledger in memory, for tests and experiments. Its content is lost when it is closed.
    ///
    /// # Errors
    ///
    /// [`OpenError::Prepare`] if there is not enough memory.
    pub fn open_in_memory() -> Result<Self, OpenError> {
        let open = || {
            let path = Path::new(":memory:");
            let mut db = Connection::open_in_memory().map_err(|error| open_error(path, error))?;
            migrate::migrate(path, &mut db)?;
            Ok(db)
        };
        let writer = Worker::start("ledger", Some(open()?), Box::new(open));
        Ok(SqliteLedger {
            reader: writer.clone(),
            writer,
            next_coupon: Mutex::default(),
            table: Arc::default(),
            settings: None,
        })
    }
}

/// Opens the writing connection. Creates the file and its tables if they are missing.
fn open_writer(path: &Path) -> Result<Connection, OpenError> {
    make_private(path);
    let mut db = connect(path, OpenFlags::SQLITE_OPEN_READ_WRITE | OpenFlags::SQLITE_OPEN_CREATE)
        .and_then(|db| prepare_file(&db).map(|()| db))
        .map_err(|error| open_error(path, error))?;
    migrate::migrate(path, &mut db)?;
    tracing::debug!(ledger = %path.display(), "opened the ledger");
    Ok(db)
}

/// Opens the reading connection. Fails if the writer has not created the tables yet.
fn open_reader(path: &Path) -> Result<Connection, OpenError> {
    let db = connect(path, OpenFlags::SQLITE_OPEN_READ_ONLY)
        .and_then(|db| db.pragma_update(None, "cache_size", -i64::from(READ_CACHE_KIB)).map(|()| db))
        .map_err(|error| open_error(path, error))?;
    migrate::check(path, &db)?;
    Ok(db)
}

/// Creates a missing file with access for its owner only, because it contains user ids and codes. SQLite
/// gives the write-ahead log the same permissions.
fn make_private(path: &Path) {
    let mut options = std::fs::OpenOptions::new();
    options.write(true).create_new(true);
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    // An error is ignored here because SQLite then reports the same problem.
    let _ = options.open(path);
}

fn connect(path: &Path, how: OpenFlags) -> rusqlite::Result<Connection> {
    // No mutex, because only one thread uses the connection. No URI, so that every path is taken literally.
    let db = Connection::open_with_flags(path, how | OpenFlags::SQLITE_OPEN_NO_MUTEX)?;
    // Enough for all statements of one connection.
    db.set_prepared_statement_cache_capacity(32);
    db.busy_timeout(Duration::from_millis(u64::from(BUSY_MS)))?;
    Ok(db)
}

fn prepare_file(db: &Connection) -> rusqlite::Result<()> {
    // SQLite accepts a page size only for a new file, before WAL mode is on.
    db.pragma_update(None, "page_size", PAGE_BYTES)?;
    db.query_row("PRAGMA journal_mode = WAL", [], |_| Ok(()))?;
    db.pragma_update(None, "synchronous", "FULL")?;
    // On macOS, only `F_FULLFSYNC` flushes the cache of the disk. Other systems ignore this.
    db.pragma_update(None, "fullfsync", true)?;
    db.query_row(&format!("PRAGMA wal_autocheckpoint = {CHECKPOINT_PAGES}"), [], |_| Ok(()))?;
    db.pragma_update(None, "cache_size", -i64::from(WRITE_CACHE_KIB))
}

impl Ledger for SqliteLedger {
    fn acquire(&self, partition: Partition) -> LedgerFuture<'_, Lease> {
        let table = self.table.clone();
        Box::pin(self.writer.run(move |db| write::acquire(db, partition, table.get()).map_err(sql_error)))
    }

    fn commit<'a>(&'a self, batch: &'a LedgerBatch) -> LedgerFuture<'a, ()> {
        // The caller keeps its batch for a retry. The copy costs about 2% of the commit.
        let batch = batch.clone();
        let table = self.table.clone();
        Box::pin(self.writer.run(move |db| write::commit(db, &batch, table.get())))
    }

    fn reserve(&self, duration: Duration) -> LedgerFuture<'_, Duration> {
        Box::pin(async move {
            let mut next = self.next_coupon.lock().unwrap_or_else(PoisonError::into_inner);
            let now = Instant::now();
            let start = next.map_or(now, |next| next.max(now));
            *next = Some(start + duration);
            Ok(start - now)
        })
    }

    fn next_offset(&self, partition: Partition) -> LedgerFuture<'_, Option<Offset>> {
        self.read(move |db| read::next_offset(db, partition))
    }

    fn identities(&self) -> LedgerFuture<'_, Vec<Identity>> {
        // It is the first call of an issuer, and only the writer creates a missing file.
        Box::pin(self.writer.run(|db| read::identities(db).map_err(sql_error)))
    }

    fn coupons_claimed(
        &self,
        partition: Partition,
        from: Offset,
        limit: u32,
    ) -> LedgerFuture<'_, Vec<Coupon>> {
        self.read(move |db| read::coupons_claimed(db, partition, from, limit))
    }

    fn campaigns<'a>(&'a self, after: &'a str, limit: u32) -> LedgerFuture<'a, Vec<(Campaign, Counts)>> {
        let after: Box<str> = after.into();
        self.read(move |db| read::campaigns(db, &after, limit))
    }

    fn windows(&self, partition: Partition, from: Offset, limit: u32) -> LedgerFuture<'_, Vec<Window>> {
        self.read(move |db| read::windows(db, partition, from, limit))
    }

    fn outbox<'a>(
        &'a self,
        partition: Partition,
        after: &'a str,
        limit: u32,
    ) -> LedgerFuture<'a, Vec<OutboxRow>> {
        let after: Box<str> = after.into();
        self.read(move |db| read::outbox(db, partition, &after, limit))
    }

    fn waiting(&self, partition: Partition) -> LedgerFuture<'_, Vec<Waiting>> {
        self.read(move |db| read::waiting(db, partition))
    }

    fn table_settings(&self) -> Option<&CouponTable> {
        self.settings.as_ref().map(|(settings, _)| settings)
    }

    fn compare_table(&self, coupons: Vec<Coupon>) -> LedgerFuture<'_, TableComparison> {
        Box::pin(async move { self.read_rows(coupons).await?.result })
    }

    fn withdraw(&self, coupons: Vec<Coupon>) -> LedgerFuture<'_, Vec<Withdrawal>> {
        let table = self.table.clone();
        Box::pin(self.writer.run(move |db| match table.get() {
            Some(layout) => coupon_table::withdraw(db, layout, &coupons),
            None => {
                diagnostics::log_postponed(&coupons, "this server has no coupon table");
                Ok(vec![Withdrawal::Postponed; coupons.len()])
            }
        }))
    }

    fn pieces<'a>(&'a self, track: &'a Track, which: Pieces) -> LedgerFuture<'a, Vec<Piece>> {
        let sql = track.query(which, Dialect::Sqlite, tail::TABLE);
        let read = move |db: &mut Connection| {
            coupon_table::query_texts(db, &sql).map_err(sql_error)?.into_iter().map(Piece::of_row).collect()
        };
        Box::pin(self.writer.run(read))
    }

    fn change_tail(&self, track: Track, changes: Vec<TailChange>) -> LedgerFuture<'_, ()> {
        Box::pin(self.writer.run(move |db| write::change_tail(db, &track, &changes).map_err(sql_error)))
    }

    fn close(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {
            // Closes the reader first, because the last connection copies the write-ahead log into the
            // database.
            self.reader.close().await;
            self.writer.close().await;
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks the settings directly, because killing a process does not show a missing sync.
    #[tokio::test]
    async fn commits_are_synced() {
        let dir = tempfile::tempdir().unwrap();
        let ledger = SqliteLedger::open(dir.path().join("ledger.db")).unwrap();
        let settings = |db: &mut Connection| {
            let journal: String = db.query_row("PRAGMA journal_mode", [], |row| row.get(0))?;
            let synchronous: i64 = db.query_row("PRAGMA synchronous", [], |row| row.get(0))?;
            let fullfsync: bool = db.query_row("PRAGMA fullfsync", [], |row| row.get(0))?;
            Ok((journal, synchronous, fullfsync))
        };
        let found = ledger.writer.run(move |db| settings(db).map_err(sql_error)).await.unwrap();
        assert_eq!(found, ("wal".into(), 2, true), "2 is FULL");
    }
}
