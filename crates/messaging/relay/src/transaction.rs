//! The lock in PostgreSQL: an advisory lock of a transaction, which each commit hands on to the next
//! transaction.
//!
//! A pooler such as PgBouncer gives a session to other clients between two transactions. So the relay is
//! always in one while it has the lock, and its settings end with it (docs/decisions/0032).

use std::time::Duration;

use dibs_sql::{Connection, Dialect, Sql, SqlError, Table, Value};
use tokio::time::Instant;

use crate::{Outbox, zone::set_zone_statement};

/// How each transaction runs its statements.
///
/// - The planner underestimates how fast a few thousand rows of a large outbox are found.
/// - A deferred constraint would let a commit fail while the session has the lock.
const PLANNING: &str = "\
    SET LOCAL enable_seqscan = off; SET LOCAL enable_mergejoin = off; SET LOCAL enable_hashjoin = off; \
    SET LOCAL enable_bitmapscan = off; SET LOCAL enable_sort = off; SET LOCAL jit = off; SET CONSTRAINTS ALL IMMEDIATE";
/// Age at which a transaction is committed without a change. Its table locks would hold up `ALTER TABLE`.
const RENEW_AFTER: Duration = Duration::from_secs(1);
/// How long a relay keeps its session. PgBouncer's `PAUSE` and `RECONNECT` wait for it.
const RELEASE_AFTER: Duration = Duration::from_secs(10);

/// The open transaction of the active relay.
pub(crate) struct Transaction {
    /// Statements that commit and start the next transaction.
    chain: String,
    began_at: Instant,
    locked_at: Instant,
}

impl Transaction {
    /// Starts a transaction that has the lock of a table. `None` if another relay has it.
    pub(crate) async fn lock(db: &mut Connection, outbox: &Outbox) -> Result<Option<Transaction>, SqlError> {
        let key =
            format!("hashtextextended({}, 0)", Dialect::Postgres.quote_text(&lock_name(&outbox.place())));
        let zone = set_zone_statement(Dialect::Postgres, outbox).unwrap_or_default();
        let settings = format!("{}; {PLANNING}; {zone}", Dialect::Postgres.relay_settings());
        db.run(&format!("BEGIN ISOLATION LEVEL READ COMMITTED; {settings}")).await?;
        if db.query(&Sql::new(format!("SELECT pg_try_advisory_xact_lock({key})"))).await? != [[Value::Int(1)]]
        {
            // PgBouncer would close a session that its client leaves in a transaction.
            db.run("ROLLBACK").await?;
            return Ok(None);
        }
        // Without a savepoint, a failed statement would release the lock.
        db.run("SAVEPOINT locked").await?;
        // The session has the lock during the commit. All of this is one message, so no other client gets the
        // session meanwhile.
        let chain = format!(
            "RELEASE locked; SELECT pg_advisory_lock({key}); COMMIT AND CHAIN; {settings}; \
             SELECT pg_advisory_xact_lock({key}); SELECT pg_advisory_unlock({key}); SAVEPOINT locked"
        );
        Ok(Some(Transaction { chain, began_at: Instant::now(), locked_at: Instant::now() }))
    }

    /// Commits, and keeps the lock.
    pub(crate) async fn commit(&mut self, db: &mut Connection) -> Result<(), SqlError> {
        self.run_and_commit(db, "").await
    }

    /// Runs a statement and commits, in one round trip. Keeps the lock.
    pub(crate) async fn run_and_commit(&mut self, db: &mut Connection, sql: &str) -> Result<(), SqlError> {
        db.run(&format!("{sql};{}", self.chain)).await?;
        self.began_at = Instant::now();
        Ok(())
    }

    /// Undoes everything since the last commit, also after an error. Keeps the lock.
    pub(crate) async fn roll_back(&mut self, db: &mut Connection) -> Result<(), SqlError> {
        self.run_and_commit(db, "ROLLBACK TO locked").await
    }

    /// Commits if the transaction is old.
    pub(crate) async fn renew(&mut self, db: &mut Connection) -> Result<(), SqlError> {
        if self.began_at.elapsed() < RENEW_AFTER {
            return Ok(());
        }
        self.commit(db).await
    }

    /// Whether it is time to give the session back to a pooler.
    pub(crate) fn is_release_due(&self) -> bool {
        self.locked_at.elapsed() >= RELEASE_AFTER
    }

    /// Commits, and releases the lock and the session.
    pub(crate) async fn release(self, db: &mut Connection) -> Result<(), SqlError> {
        db.run("COMMIT").await
    }
}

/// Never change this name: two relays with different names would run at once.
fn lock_name(table: &Table) -> String {
    match table.schema.as_deref() {
        None | Some("public") => format!("dibs.relay.@{}", Dialect::Postgres.quote(&table.name)),
        Some(_) => format!("dibs.relay.{}", table.quoted(Dialect::Postgres)),
    }
}
