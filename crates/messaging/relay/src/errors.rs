//! The table `dibs_relay_errors`, beside the outbox: events that the target rejects.
//!
//! The active relay adds rows. A row that someone deletes tells it to try the event again.

use dibs_sql::{Connection, Dialect, IfExists, Insert, Sql, SqlError, Type, Value};
use futures_util::future::BoxFuture;

use crate::{
    Outbox, RelayError,
    skip::{record_mode, skip_event},
    table::end_transaction,
};

/// Columns of the table, as they are created.
pub(crate) const DEFINITION: &str = "outbox VARCHAR(200) NOT NULL, event_id VARCHAR(255) NOT NULL, aggregate VARCHAR(255) NOT NULL, \
                          reason VARCHAR(1000) NOT NULL, attempts BIGINT NOT NULL, failed_at VARCHAR(40) NOT NULL, \
                          PRIMARY KEY (outbox, event_id)";
const COLUMNS: [(&str, Type); 6] = [
    ("outbox", Type::Text),
    ("event_id", Type::Text),
    ("aggregate", Type::Text),
    ("reason", Type::Text),
    ("attempts", Type::Int),
    ("failed_at", Type::Text),
];
/// The columns of an event, as [`event`] reads them.
const FOUND: &str = "event_id, aggregate, reason, attempts, failed_at";
/// Longest reason, in characters.
const MAX_REASON: usize = 1_000;
/// Maximum number of ids in one statement.
const IDS: usize = 1_000;

/// An event that the target rejects. Later events of its aggregate wait for it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BlockedEvent {
    /// Id of its row in the outbox.
    pub id: String,
    /// The aggregate whose events wait.
    pub aggregate: String,
    /// Why the target rejects the event.
    pub reason: String,
    /// Number of deliveries that failed.
    pub attempts: i64,
    /// Time of the last one, in the form of RFC 3339.
    pub failed_at: String,
}

/// Rejected events with the same reason.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RefusalCause {
    /// Why the target rejects them.
    pub reason: String,
    /// Number of events.
    pub count: i64,
    /// Time of the oldest failed delivery, in the form of RFC 3339.
    pub since: String,
    /// Id of one of them.
    pub event: String,
}

/// Why an event may be rejected although the list is empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Doubt {
    /// The outbox has rows. The relay may not have tried them, or its user may be unable to write the list.
    EventsWait,
    /// The outbox has rows, and a relay with this user cannot write the list.
    CannotList(SqlError),
}

/// The rejected events of one outbox.
pub struct Errors<'a> {
    db: &'a mut Connection,
    /// Name of the table, quoted.
    table: String,
    /// Name of the outbox in the table.
    outbox: String,
}

impl<'a> Errors<'a> {
    pub(crate) fn new(db: &'a mut Connection, outbox: &Outbox) -> Errors<'a> {
        let table = outbox.url.own_table("dibs_relay_errors").quoted(db.dialect());
        Errors { db, table, outbox: outbox.name().to_owned() }
    }

    /// Opens the list for a command. The relay can be running.
    ///
    /// # Errors
    /// If the database cannot be used.
    pub fn open<'f>(
        db: &'a mut Connection,
        outbox: &'f Outbox,
    ) -> BoxFuture<'f, Result<Errors<'a>, RelayError>>
    where
        'a: 'f,
    {
        Box::pin(async move {
            let mut errors = Errors::new(db, outbox);
            if errors.create(outbox).await.is_err() {
                errors.create(outbox).await?;
            }
            Ok(errors)
        })
    }

    /// Empties the list of an outbox, if there is one. The relay tries these events again, and lists them
    /// anew.
    ///
    /// # Errors
    /// If the database cannot be used.
    pub fn clear(db: &'a mut Connection, outbox: &'a Outbox) -> BoxFuture<'a, Result<(), SqlError>> {
        Box::pin(async move {
            if !db.columns(&outbox.url.own_table("dibs_relay_errors")).await?.is_empty() {
                let Errors { db, table, outbox } = Errors::new(db, outbox);
                db.execute(&Sql::new(format!("DELETE FROM {table} WHERE outbox = ")).param(outbox)).await?;
            }
            Ok(())
        })
    }

    /// Creates the table unless it exists. Then no privilege is necessary.
    ///
    /// PostgreSQL reports an error if another process creates the table at the same moment, so try twice.
    async fn create(&mut self, outbox: &Outbox) -> Result<(), SqlError> {
        if !self.db.columns(&outbox.url.own_table("dibs_relay_errors")).await?.is_empty() {
            return Ok(());
        }
        self.db.run(&format!("CREATE TABLE IF NOT EXISTS {} ({DEFINITION})", self.table)).await
    }

    /// Creates the list for the active relay, and records how its events are skipped.
    pub(crate) async fn prepare(&mut self, outbox: &Outbox) -> Result<(), SqlError> {
        self.create(outbox).await?;
        self.check_privileges().await?;
        record_mode(self.db, outbox).await
    }

    /// Fails unless this user may add, change and remove events. It changes no row.
    async fn check_privileges(&mut self) -> Result<(), SqlError> {
        let table = &self.table;
        for statement in [
            format!("INSERT INTO {table} SELECT * FROM {table} WHERE 1 = 0"),
            format!("UPDATE {table} SET attempts = 0 WHERE 1 = 0"),
            format!("DELETE FROM {table} WHERE 1 = 0"),
        ] {
            self.db.run(&statement).await?;
        }
        Ok(())
    }

    /// Explains why an empty list does not prove that no event is rejected. `None` if the outbox is empty
    /// too.
    pub fn doubt_empty_list<'f>(&'f mut self, outbox: &'f Outbox) -> BoxFuture<'f, Option<Doubt>> {
        Box::pin(async move {
            let table = outbox.place().quoted(self.db.dialect());
            let condition = outbox.condition.as_deref().unwrap_or("1 = 1");
            let waiting =
                self.db.query_texts(&format!("SELECT 1 FROM {table} WHERE ({condition}\n) LIMIT 1")).await;
            // A user who may read only the list cannot see the outbox.
            if waiting.unwrap_or_default().is_empty() {
                return None;
            }

            Some(match self.check_privileges().await {
                Ok(()) => Doubt::EventsWait,
                Err(error) => Doubt::CannotList(error),
            })
        })
    }

    /// Adds events, or updates them.
    pub(crate) async fn list_events(&mut self, events: &[BlockedEvent]) -> Result<(), SqlError> {
        let row = |event: &BlockedEvent| -> [Value<'static>; 6] {
            let reason: String = event.reason.chars().take(MAX_REASON).collect();
            [
                self.outbox.clone().into(),
                event.id.clone().into(),
                event.aggregate.clone().into(),
                reason.into(),
                event.attempts.into(),
                event.failed_at.clone().into(),
            ]
        };
        let rows: Vec<Value<'_>> = events.iter().flat_map(row).collect();
        let into = Insert { table: &self.table, columns: &COLUMNS, key: 2, if_exists: IfExists::Replace };
        if self.db.dialect() != Dialect::Sqlite {
            return self.db.insert(&into, &rows).await;
        }
        // Without a transaction, SQLite would flush each row to the disk.
        self.db.begin().await?;
        let inserted = self.db.insert(&into, &rows).await;
        end_transaction(self.db, inserted).await
    }

    /// Updates those of these events that are still in the list.
    pub(crate) async fn update(&mut self, events: &[BlockedEvent]) -> Result<(), SqlError> {
        let alike = events.chunk_by(|a, b| a.reason == b.reason && a.attempts == b.attempts);
        let groups: Vec<&[BlockedEvent]> = alike.flat_map(|events| events.chunks(IDS)).collect();
        for events in groups {
            let first = &events[0];
            let reason: String = first.reason.chars().take(MAX_REASON).collect();
            let sql = Sql::new(format!("UPDATE {} SET reason = ", self.table)).param(reason);
            let sql = sql.text(", attempts = ").param(first.attempts);
            let sql = sql.text(", failed_at = ").param(first.failed_at.as_str());
            let sql = sql.text(" WHERE outbox = ").param(self.outbox.as_str());
            let ids = events.iter().map(|event| Sql::default().param(event.id.as_str()));
            let sql = sql.text(" AND event_id IN (").join(ids, ", ").text(")");
            self.db.execute(&sql).await?;
        }
        Ok(())
    }

    /// Removes events from the list, so that the relay tries them again. Returns how many were there.
    pub(crate) async fn remove_all(&mut self, ids: &[String]) -> Result<u64, SqlError> {
        let mut removed = 0;
        for ids in ids.chunks(IDS) {
            let sql =
                Sql::new(format!("DELETE FROM {} WHERE outbox = ", self.table)).param(self.outbox.as_str());
            let ids = ids.iter().map(|id| Sql::default().param(id.as_str()));
            removed += self.db.execute(&sql.text(" AND event_id IN (").join(ids, ", ").text(")")).await?;
        }
        Ok(removed)
    }

    /// Removes an event from the list, so that the relay tries it again. Returns whether it was there.
    ///
    /// # Errors
    /// If the database cannot be used.
    pub fn remove<'f>(&'f mut self, id: &'f str) -> BoxFuture<'f, Result<bool, SqlError>> {
        Box::pin(async move { Ok(self.remove_all(&[id.to_owned()]).await? > 0) })
    }

    /// Removes all events with this reason from the list. Returns how many there were.
    pub(crate) async fn remove_by_reason(&mut self, reason: &str) -> Result<u64, SqlError> {
        let sql = Sql::new(format!("DELETE FROM {} WHERE outbox = ", self.table));
        let sql = sql.param(self.outbox.as_str()).text(" AND reason = ").param(reason);
        self.db.execute(&sql).await
    }

    /// Returns an event of the list.
    pub(crate) async fn find(&mut self, id: &str) -> Result<Option<BlockedEvent>, SqlError> {
        let sql = Sql::new(format!("SELECT {FOUND} FROM {} WHERE outbox = ", self.table));
        let sql = sql.param(self.outbox.as_str()).text(" AND event_id = ").param(id);
        self.db.query(&sql).await?.into_iter().next().map(event).transpose()
    }

    /// Groups the rejected events by reason, the most frequent first. Each group has its oldest event.
    pub(crate) async fn causes(&mut self, limit: usize) -> Result<Vec<RefusalCause>, SqlError> {
        let sql = Sql::new(format!(
            "SELECT reason, COUNT(*), MIN(failed_at), MIN(event_id) FROM {} WHERE outbox = ",
            self.table
        ));
        let sql = sql.param(self.outbox.as_str());
        let sql = sql.text(&format!(" GROUP BY reason ORDER BY 2 DESC, 1 LIMIT {limit}"));
        let cause = |row: Vec<Value<'static>>| match <[Value<'_>; 4]>::try_from(row) {
            Ok([reason, Value::Int(count), since, event]) => {
                let [reason, since, event] =
                    [reason, since, event].map(|value| value.into_text().unwrap_or_default());
                Ok(RefusalCause { reason, count, since, event })
            }
            _ => Err(other_columns()),
        };
        self.db.query(&sql).await?.into_iter().map(cause).collect()
    }

    /// Deletes or marks a rejected event, so that the next one of its aggregate is delivered. Returns whether
    /// it was rejected.
    ///
    /// # Errors
    /// If the database cannot be used.
    pub fn skip<'f>(
        &'f mut self,
        outbox: &'f Outbox,
        id: &'f str,
    ) -> BoxFuture<'f, Result<bool, RelayError>> {
        Box::pin(async move {
            if self.find(id).await?.is_none() {
                return Ok(false);
            }
            skip_event(self.db, outbox, id).await?;
            Ok(self.remove(id).await?)
        })
    }

    /// All rejected events, oldest failure first.
    ///
    /// # Errors
    /// If the database cannot be used.
    pub fn list(&mut self) -> BoxFuture<'_, Result<Vec<BlockedEvent>, SqlError>> {
        Box::pin(async move {
            let sql = Sql::new(format!("SELECT {FOUND} FROM {} WHERE outbox = ", self.table));
            let sql = sql.param(self.outbox.as_str()).text(" ORDER BY failed_at, event_id");
            self.db.query(&sql).await?.into_iter().map(event).collect()
        })
    }
}

fn event(row: Vec<Value<'static>>) -> Result<BlockedEvent, SqlError> {
    if let Ok([id, aggregate, reason, Value::Int(attempts), failed_at]) = <[Value<'_>; 5]>::try_from(row) {
        let [id, aggregate, reason, failed_at] =
            [id, aggregate, reason, failed_at].map(|value| value.into_text().unwrap_or_default());
        return Ok(BlockedEvent { id, aggregate, reason, attempts, failed_at });
    }
    Err(other_columns())
}

fn other_columns() -> SqlError {
    SqlError::Broken("the table dibs_relay_errors has other columns than expected".into())
}
