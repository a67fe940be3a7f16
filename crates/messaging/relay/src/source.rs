//! An outbox table as a source of events.

use std::{
    collections::{HashMap, HashSet, VecDeque},
    sync::Arc,
    time::Duration,
};

use dibs_sql::{Connection, Dialect, Sql, SqlError, TransientCause, Value};
use jiff::tz::TimeZone;
use tokio::time::{Instant, sleep, timeout};

use crate::{
    Event, Outbox, RelayError,
    completion::Completion,
    errors::{BlockedEvent, Errors},
    event::RowId,
    event::find_trace,
    identity::Identity,
    layout::{INLINE_BYTES, Layout},
    lease::{Lease, has_several_writers},
    lock::{Lock, connect_and_lock, unlock_session},
    numbering::Numbering,
    table::{PARTS, end_transaction, shared_ids},
    transaction::Transaction,
    unread,
    wait::wait_statement,
    zone::{set_zone_statement, time_zone},
};

/// Maximum number of events in one query, and in one delivery.
pub(crate) const BATCH: usize = 4_000;
/// Events in the first query. Later ones depend on the size of the events.
const FIRST_BATCH: usize = 250;
/// Size of the payloads in a batch, in bytes. A larger payload is a batch of its own.
const BATCH_BYTES: usize = 4 << 20;
/// Maximum number of events that are sorted at once, if no index has their order.
const BACKLOG: usize = 500_000;
/// Time after which a relay returns to the first event while more events follow.
const PASS: Duration = Duration::from_secs(1);
/// Deleted rows after which PostgreSQL's table is vacuumed between two passes.
const VACUUM_AFTER: usize = 10_000;
/// Shortest time between two looks for new events.
const POLL_EVERY: Duration = Duration::from_millis(10);
/// A look that reads many waiting rows is followed by a pause of this many times its duration.
const PAUSE_PER_POLL: u32 = 20;
/// Longest wait for a new event, unless a look takes long.
const WAIT: Duration = Duration::from_secs(1);
/// How often the connection is used while the relay waits. The server ends it after 5 s.
pub(crate) const KEEP_ALIVE: Duration = Duration::from_secs(1);
/// How often a row can be published and completed, and still be there.
const MAX_COMPLETIONS: u32 = 3;

/// What the service knows about events that its table does not have.
#[derive(Clone, Default)]
pub(crate) struct Knowledge {
    /// See [`Relay::restore_payloads`](crate::Relay::restore_payloads).
    pub(crate) restore: Option<fn(&str) -> Option<String>>,
    /// See [`Relay::read_times`](crate::Relay::read_times).
    pub(crate) times: Option<EventTimes>,
}

/// Returns the time of an event with this id.
pub(crate) type EventTimes = Arc<dyn Fn(&str) -> Option<jiff::Timestamp> + Send + Sync>;

/// The open outbox. Only one relay has it at a time.
pub(crate) struct Source {
    db: Connection,
    outbox: Outbox,
    layout: Layout,
    completion: Completion,
    /// `None` if it is not necessary, or if the table `dibs_relays` cannot be used.
    identity: Option<Identity>,
    /// `None` unless a server numbers the rows.
    numbering: Option<Numbering>,
    time_zone: TimeZone,
    /// The statement that last set the zone of a MySQL session.
    session_zone: Option<String>,
    /// Where the next events are, in their order: their places, or their ids. `None` if the index of the ids
    /// has their order.
    sorted: Option<VecDeque<String>>,
    /// Number of events in the next query.
    limit: usize,
    /// Whether more events follow the last ones.
    has_more: bool,
    /// When the first events were read.
    pass_start: Instant,
    /// It has no `restore` if the database keeps the text of JSON.
    knowledge: Knowledge,
    /// Rows deleted since the last VACUUM.
    deleted: usize,
    /// Number of consecutive failed completions, by id.
    uncompleted: HashMap<String, u32>,
    lock: Lock,
    /// The lock in a cluster whose servers all accept writes.
    lease: Option<Lease>,
}

impl Source {
    /// Connects and locks the outbox. `None` if another relay has it. Then `idle` keeps the connection for
    /// the next attempt.
    pub(crate) async fn open(
        outbox: &Outbox,
        mut knowledge: Knowledge,
        idle: &mut Option<Connection>,
    ) -> Result<Option<Source>, RelayError> {
        let (mut db, lock) = connect_and_lock(outbox, idle.take()).await?;
        let Some(mut lock) = lock else {
            *idle = Some(db);
            return Ok(None);
        };

        let layout = Layout::read(&mut db, outbox).await?;
        // The table can have new columns since the relay's start.
        if unread::relies_on_defaults(outbox) {
            unread::check(&mut db, outbox).await?;
        }
        let time_zone = time_zone(&mut db, outbox, layout.needs_zone).await?;
        let has_several_writers = has_several_writers(&mut db).await?;

        // The table `dibs_relays` stores the identity of an outbox: its CloudEvents source and its
        // generation. The table is optional, unless event ids or the lease depend on it.
        let needs_table = layout.rows.reuse_ids || has_several_writers;
        let mut numbering = Numbering::find(&mut db, outbox, &layout).await?;
        let identity = if outbox.source.is_none() || needs_table || numbering.is_some() {
            // SQLite can reuse the ids of deleted rows. The generation counts how often that may have begun,
            // and keeps event ids unique. It starts at 1 if a relay has used this file before.
            let generation = i64::from(layout.rows.reuse_ids && !lock.is_first);
            let loaded = Identity::load(&mut db, outbox, generation).await;
            match lock.finish(&mut db, loaded).await {
                Err(error) if needs_table => return Err(error.into()),
                // Going on without the generation would repeat ids.
                Err(error) if is_outage(&error) => return Err(error.into()),
                // Without the privilege to create a table, the source is the name of the outbox.
                loaded => loaded.ok(),
            }
        } else {
            None
        };
        if let Some(numbering) = &mut numbering {
            load_numbering(&mut db, &mut lock, outbox, numbering, identity.as_ref()).await?;
        }
        // The function that restores payloads applies only to MySQL.
        if db.dialect() != Dialect::Mysql {
            knowledge.restore = None;
        }

        // A lock holds only on one server, so a cluster with several writers needs a lease too.
        let lease = if has_several_writers {
            let Some(lease) = Lease::take(&mut db, outbox).await? else {
                unlock_session(&mut db, outbox).await?;
                *idle = Some(db);
                return Ok(None);
            };
            Some(lease)
        } else {
            None
        };

        Ok(Some(Source {
            lease,
            sorted: (!layout.order.is_id).then(VecDeque::new),
            knowledge,
            db,
            outbox: outbox.clone(),
            completion: Completion::new(&layout, outbox),
            layout,
            identity,
            numbering,
            time_zone,
            session_zone: None,
            limit: FIRST_BATCH,
            has_more: false,
            pass_start: Instant::now(),
            deleted: 0,
            uncompleted: HashMap::new(),
            lock,
        }))
    }

    /// Attribute `source` of CloudEvents.
    pub(crate) fn name(&self) -> &str {
        let identity = || self.identity.as_ref().map(|identity| &*identity.source);
        self.outbox.source.as_deref().or_else(identity).unwrap_or_else(|| self.outbox.name())
    }

    /// Whether to read the events after the last ones next. Otherwise start with the first one again: there
    /// can be rows that were committed late.
    pub(crate) fn goes_on(&self) -> bool {
        self.has_more && (self.sorted.is_some() || self.pass_start.elapsed() < PASS)
    }

    /// Whether there are events after the last ones.
    pub(crate) fn has_more(&self) -> bool {
        self.has_more
    }

    /// Reads the next batch of events, without those of the aggregates in `without`. `after` is the row id of
    /// the last event of the previous batch. `None` starts a new pass at the first event.
    pub(crate) async fn read(
        &mut self,
        after: Option<&str>,
        without: &HashSet<String>,
    ) -> Result<Vec<Event>, RelayError> {
        self.renew_lock().await?;
        self.update_session_zone().await?;
        if after.is_none() {
            self.pass_start = Instant::now();
        }

        // If the ids do not give the order, a pass sorts all rows once, and reads them in that order.
        let rows = if self.sorted.is_some() {
            if after.is_none() {
                self.sorted = Some(self.sort(without).await?);
            }
            self.read_sorted().await?
        } else {
            let sql = self.first(&self.layout.select, after, self.limit, without);
            let rows = self.db.query(&sql).await?;
            self.has_more = rows.len() == self.limit;
            rows
        };

        if !rows.is_empty() {
            self.check_columns().await?;
        }
        self.check_ids(&rows)?;
        let mut events: Vec<Event> = rows.into_iter().map(|row| self.event(row)).collect();
        if self.follow_reset(&events).await? {
            // The rows can be from before the reset, so the next pass reads again.
            self.has_more = true;
            return Ok(Vec::new());
        }
        self.limit_size(&mut events);
        self.read_large_payloads(&mut events).await?;

        // The service can supply a function that turns a stored payload back into the one that it wrote.
        if let Some(restore) = self.knowledge.restore {
            for payload in events.iter_mut().filter_map(|event| event.payload.as_mut()) {
                if let Some(original) = std::str::from_utf8(payload).ok().and_then(restore) {
                    *payload = original.into_bytes();
                }
            }
        }
        Ok(events)
    }

    /// Starts the next generation of event ids if the table's ids have started again. Returns whether it did.
    async fn follow_reset(&mut self, events: &[Event]) -> Result<bool, RelayError> {
        let lowest = events.iter().filter_map(|event| event.row.id.parse().ok()).min();
        let (Some(numbering), Some(lowest)) = (&mut self.numbering, lowest) else { return Ok(false) };
        if !numbering.is_reset(&mut self.db, &self.layout, lowest).await? {
            return Ok(false);
        }

        let started = numbering.start_generation(&mut self.db, &self.outbox, self.identity.as_mut()).await;
        self.lock.finish(&mut self.db, started).await?;
        numbering.forget(&mut self.db).await?;
        Ok(true)
    }

    /// Fails if a new column may say that rows are not due, or must be kept. Call it after reading the rows,
    /// so that it sees each column that they had.
    async fn check_columns(&mut self) -> Result<(), RelayError> {
        if !unread::relies_on_defaults(&self.outbox) {
            return Ok(());
        }
        let columns = self.db.columns(&self.outbox.place()).await?;
        let is_same = columns.iter().map(|column| &column.name).eq(&self.layout.column_names);
        if is_same { Ok(()) } else { Err(RelayError::ColumnsChanged) }
    }

    /// Fails if an id (the first column) is NULL, because its row could never be deleted.
    fn check_ids(&self, rows: &[Vec<Value<'_>>]) -> Result<(), RelayError> {
        if rows.iter().any(|row| row.first() == Some(&Value::Null)) {
            return Err(RelayError::Table(format!(
                "a row of the table {} has no id. Give it one, and make the column NOT NULL",
                self.outbox.name()
            )));
        }
        Ok(())
    }

    /// Keeps as many events as fit into a batch. The next query returns the others.
    fn limit_size(&mut self, events: &mut Vec<Event>) {
        let mut bytes = 0;
        let mut count = 0;
        for event in events.iter() {
            if count > 0 && bytes + event.size > BATCH_BYTES {
                break;
            }
            bytes += event.size;
            count += 1;
        }

        if count < events.len() {
            let postponed = events.split_off(count);
            // If the pass reads from a sorted list of rows, the postponed ones go back to its front.
            if let Some(sorted) = &mut self.sorted {
                for Event { row, .. } in postponed.into_iter().rev() {
                    sorted.push_front(if self.layout.rows.have_ctids { row.version } else { row.id });
                }
            }
            self.has_more = true;
        }

        // The next query asks for about as many rows as fit, but at most twice as many as this one.
        let average = bytes.checked_div(events.len()).unwrap_or_default().max(1);
        self.limit = (BATCH_BYTES / average).clamp(1, BATCH.min(self.limit * 2));
    }

    /// Reads the payloads that the main query has left out because they exceed `INLINE_BYTES`. Removes events
    /// whose rows are gone meanwhile.
    async fn read_large_payloads(&mut self, events: &mut Vec<Event>) -> Result<(), RelayError> {
        let is_left_out = |event: &&Event| event.payload.is_none() && event.size > INLINE_BYTES;
        let ids: Vec<&str> = events.iter().filter(is_left_out).map(|event| &*event.row.id).collect();
        if ids.is_empty() {
            return Ok(());
        }

        let Layout { dialect, table, id, payload, .. } = &self.layout;
        let sql = Sql::new(format!(
            "SELECT {} AS event_id, {payload} AS event_payload FROM {table} WHERE ",
            id.text(*dialect)
        ));
        let rows = self.db.query(&sql.append(id.is_among(*dialect, &ids))).await?;
        let mut payloads: HashMap<String, Option<Vec<u8>>> = HashMap::new();
        for mut row in rows {
            let payload = row.pop().and_then(bytes);
            let id = row.pop().and_then(Value::into_text).unwrap_or_default();
            let is_duplicate_id = payloads.insert(id, payload).is_some();
            if is_duplicate_id {
                return Err(shared_ids(&self.outbox));
            }
        }

        // An event that still lacks its payload was deleted meanwhile. It must not be published as an empty
        // one.
        events.retain_mut(|event| {
            if is_left_out(&&*event) {
                event.payload = payloads.remove(&event.row.id).flatten();
            }
            !is_left_out(&&*event)
        });
        Ok(())
    }

    /// A query for the first events, or for those after an id.
    fn first(
        &self,
        select: &str,
        after: Option<&str>,
        limit: usize,
        without: &HashSet<String>,
    ) -> Sql<'static> {
        let Layout { dialect, table, id, order, .. } = &self.layout;
        let after = after.map(|last| Sql::new(format!("{} > ", id.quoted)).append(id.value(*dialect, last)));
        let sql = Sql::new(format!("SELECT {select} FROM {table}")).append(self.filter(after, without));
        sql.text(&format!(" ORDER BY {} LIMIT {limit}", order.expression))
    }

    /// The clause WHERE for the events to publish.
    fn filter(&self, rows: Option<Sql<'static>>, without: &HashSet<String>) -> Sql<'static> {
        let without: Vec<&str> = without.iter().map(String::as_str).collect();
        let others =
            (!without.is_empty()).then(|| self.layout.aggregate.is_not_among(self.layout.dialect, &without));
        let condition = self.layout.condition.clone().map(Sql::new);
        let conditions: Vec<Sql<'_>> = [rows, condition, others].into_iter().flatten().collect();
        if conditions.is_empty() { Sql::default() } else { Sql::new(" WHERE ").join(conditions, " AND ") }
    }

    /// Sorts all events, but only their ids or places, because that is several times as fast.
    async fn sort(&mut self, without: &HashSet<String>) -> Result<VecDeque<String>, RelayError> {
        if !self.layout.rows.have_ctids {
            let id = format!("{} AS event_row", self.layout.id.text(self.layout.dialect));
            let rows = self.db.query(&self.first(&id, None, BACKLOG, without)).await?;
            self.check_ids(&rows)?;
            return Ok(rows.into_iter().flatten().filter_map(Value::into_text).collect());
        }
        // One text takes less time and memory than many rows.
        let places = self.first("ctid AS event_place", None, BACKLOG, without);
        let sql =
            Sql::new("SELECT string_agg(event_place::text, ' ') FROM (").append(places).text(") AS events");
        let places = self.db.query(&sql).await?.concat().pop().and_then(Value::into_text).unwrap_or_default();
        Ok(places.split_ascii_whitespace().map(str::to_owned).collect())
    }

    /// Reads the next events of those that were sorted.
    async fn read_sorted(&mut self) -> Result<Vec<Vec<Value<'static>>>, RelayError> {
        let Some(sorted) = &mut self.sorted else { return Ok(Vec::new()) };
        let next: Vec<String> = sorted.drain(..self.limit.min(sorted.len())).collect();
        self.has_more = !sorted.is_empty();
        if next.is_empty() {
            return Ok(Vec::new());
        }
        let names: Vec<&str> = next.iter().map(String::as_str).collect();
        let sql = Sql::new(format!("SELECT {} FROM {}", self.layout.select, self.layout.table))
            .text(" WHERE ")
            .append(self.layout.still_selected(self.layout.are(&names)));
        let positions: HashMap<&str, usize> = names.iter().copied().zip(0..).collect();
        // Some events can be gone meanwhile.
        let mut rows = vec![None; next.len()];
        for row in self.db.query(&sql).await? {
            let name = if self.layout.rows.have_ctids { row.last() } else { row.first() };
            let name = name.cloned().and_then(Value::into_text).unwrap_or_default();
            if let Some(position) = positions.get(name.as_str()) {
                rows[*position] = Some(row);
            }
        }
        Ok(rows.into_iter().flatten().collect())
    }

    /// Deletes or marks published events.
    ///
    /// # Errors
    ///
    /// Also if the table keeps them.
    pub(crate) async fn complete(&mut self, rows: &[RowId]) -> Result<(), RelayError> {
        self.update_session_zone().await?;
        for rows in rows.chunks(BATCH) {
            let completed = self.complete_and_commit(rows).await?;
            self.deleted += rows.len();
            if completed < rows.len() as u64 {
                self.check_uncompleted(rows)?;
            } else if !self.uncompleted.is_empty() {
                for row in rows {
                    self.uncompleted.remove(&row.id);
                }
            }
        }
        Ok(())
    }

    /// Changes nothing if it fails.
    async fn complete_and_commit(&mut self, rows: &[RowId]) -> Result<u64, RelayError> {
        // The ids of Dibs' own outbox are unique, so one statement is enough there.
        let (completed, numbering) = if self.lock.transaction.is_some() || self.outbox.table.is_none() {
            let completed = self.complete_exactly(rows).await;
            self.lock.finish(&mut self.db, completed).await?
        } else {
            self.db.begin().await?;
            let completed = self.complete_exactly(rows).await;
            end_transaction(&mut self.db, completed).await?
        };

        if numbering.is_some() {
            self.numbering = numbering;
        }
        Ok(completed)
    }

    /// Fails if other rows are changed too. The caller must then roll back. Also returns the numbering that
    /// holds after the commit, if it changes.
    async fn complete_exactly(&mut self, rows: &[RowId]) -> Result<(u64, Option<Numbering>), RelayError> {
        let completed = self.completion.run(&mut self.db, &self.layout, rows).await?;
        if completed > rows.len() as u64 {
            return Err(shared_ids(&self.outbox));
        }
        if self.layout.rows.reuse_ids {
            self.note_free_ids(rows).await?;
        }

        // A row that has stayed would look like a new one with its id.
        let mut next = None;
        if let Some(numbering) = &self.numbering
            && completed == rows.len() as u64
        {
            next = Some(
                numbering.after_completion(&mut self.db, &self.outbox, self.identity.as_ref(), rows).await?,
            );
        }
        Ok((completed, next))
    }

    /// Remembers if SQLite may use the ids of these rows again. A cleanup job can delete marked rows at any
    /// time.
    async fn note_free_ids(&mut self, rows: &[RowId]) -> Result<(), RelayError> {
        let largest = rows.iter().filter_map(|row| row.id.parse::<i64>().ok()).max().unwrap_or_default();
        let left = Sql::new(format!("SELECT max({}) FROM {}", self.layout.id.quoted, self.layout.table));
        let left = self.db.query(&left).await?.concat().pop();
        // The next row gets the number after the largest one.
        if !matches!(left, Some(Value::Int(left)) if left > largest)
            && let Some(identity) = &mut self.identity
        {
            identity.advance(&mut self.db, &self.outbox).await?;
        }
        Ok(())
    }

    /// Fails if the table keeps a row again and again, because then its event would be published for ever.
    fn check_uncompleted(&mut self, rows: &[RowId]) -> Result<(), RelayError> {
        // A trigger that keeps a row can change it, so its version does not matter.
        let ids: HashSet<&String> = rows.iter().map(|row| &row.id).collect();
        self.uncompleted.retain(|id, _| ids.contains(id));
        for id in ids {
            let count = self.uncompleted.entry(id.clone()).or_default();
            *count += 1;
            if *count >= MAX_COMPLETIONS {
                return Err(RelayError::Table(format!(
                    "the table {} keeps the event {id}, although it was published {count} times. A trigger, a rule or \
                     a policy of the table can be the reason, or the type of its id, or constant changes of the row",
                    self.outbox.name()
                )));
            }
        }
        Ok(())
    }

    /// Releases PostgreSQL's lock for a moment, if a vacuum is due or a pooler may want the session. Returns
    /// false if another relay has taken over meanwhile. All published events must be completed, so that it
    /// repeats none.
    pub(crate) async fn relock_if_due(&mut self) -> Result<bool, SqlError> {
        // A vacuum reads whole indexes, so a table that keeps its rows is left to autovacuum.
        let needs_vacuum =
            self.deleted >= VACUUM_AFTER && self.layout.mark.is_none() && self.layout.rows.have_ctids;
        let is_due = |transaction: &mut Transaction| needs_vacuum || transaction.is_release_due();
        let Some(transaction) = self.lock.transaction.take_if(is_due) else { return Ok(true) };
        transaction.release(&mut self.db).await?;
        if needs_vacuum {
            self.vacuum().await;
        }
        self.lock.transaction = Transaction::lock(&mut self.db, &self.outbox).await?;
        Ok(self.lock.transaction.is_some())
    }

    /// Removes deleted rows from PostgreSQL's table, so that looking for new events stays cheap. It cannot
    /// run in a transaction. A user that does not own the table gets only a warning; then the server's
    /// autovacuum does it later.
    async fn vacuum(&mut self) {
        self.deleted = 0;
        if let Err(error) = self.db.run(&format!("VACUUM {}", self.layout.table)).await {
            tracing::debug!(%error, "the outbox is left to autovacuum");
        }
    }

    /// Waits until there is an event, for one or two seconds at most. Ignores the events of the aggregates in
    /// `without`.
    pub(crate) async fn wait(&mut self, without: &HashSet<String>) -> Result<(), SqlError> {
        self.renew_lock().await?;
        let Layout { dialect, table, id, condition, mark, .. } = &self.layout;
        // If published rows are marked and kept, sorting by id would make the database walk through all of
        // them.
        let order = mark.is_none().then_some(&*id.quoted);

        // The database can poll by itself, inside one statement. That statement cannot leave out aggregates.
        if without.is_empty()
            && let Some(sql) = wait_statement(*dialect, table, condition.as_deref(), order)
        {
            return match &mut self.lock.transaction {
                Some(transaction) => transaction.run_and_commit(&mut self.db, &sql).await,
                None => self.db.run(&sql).await,
            };
        }

        // A writer in this process says when it has added events.
        if let Some(written) = &mut self.outbox.written {
            // Neither a timeout nor a closed channel is an error: the caller looks for events.
            let _ = timeout(WAIT, written.changed()).await;
            return Ok(());
        }

        // Otherwise this polls, and less often if the query is slow.
        let sql =
            Sql::new(format!("SELECT 1 FROM {table}")).append(self.filter(None, without)).text(" LIMIT 1");
        let deadline = Instant::now() + WAIT;
        while Instant::now() < deadline {
            let start = Instant::now();
            if !self.db.query(&sql).await?.is_empty() {
                return Ok(());
            }
            self.pause((start.elapsed() * PAUSE_PER_POLL).max(POLL_EVERY)).await?;
        }
        Ok(())
    }

    /// Waits, and keeps the connection and its lock.
    pub(crate) async fn pause(&mut self, duration: Duration) -> Result<(), SqlError> {
        let end = Instant::now() + duration;
        while let Some(left) = end.checked_duration_since(Instant::now()).filter(|left| !left.is_zero()) {
            sleep(left.min(KEEP_ALIVE)).await;
            if left > KEEP_ALIVE {
                self.keep_alive().await?;
            }
        }
        Ok(())
    }

    /// Keeps the connection and its lock. Call it every second while nothing else is sent.
    pub(crate) async fn keep_alive(&mut self) -> Result<(), SqlError> {
        self.renew_lock().await?;
        self.db.query(&Sql::new("SELECT 1")).await.map(drop)
    }

    /// Lets another relay take over at once.
    pub(crate) async fn close(mut self) {
        if let Some(lease) = self.lease.take() {
            lease.release(&mut self.db, &self.outbox).await;
        }
    }

    /// Follows daylight saving time in MySQL. PostgreSQL gets the zone with its lock.
    async fn update_session_zone(&mut self) -> Result<(), SqlError> {
        let zone = set_zone_statement(self.layout.dialect, &self.outbox);
        if let Some(sql) = &zone
            && self.layout.dialect.is_mysql()
            && zone != self.session_zone
        {
            self.db.run(sql).await?;
            self.session_zone = zone;
        }
        Ok(())
    }

    async fn renew_lock(&mut self) -> Result<(), SqlError> {
        if let Some(transaction) = &mut self.lock.transaction {
            transaction.renew(&mut self.db).await?;
        }
        self.db.check_primary().await?;
        match &mut self.lease {
            Some(lease) => lease.renew(&mut self.db, &self.outbox).await,
            None => Ok(()),
        }
    }

    /// Creates the list of rejected events unless it exists.
    pub(crate) async fn create_errors(&mut self) -> Result<(), SqlError> {
        let created = Errors::new(&mut self.db, &self.outbox).prepare(&self.outbox).await;
        self.lock.finish(&mut self.db, created).await
    }

    /// Reads the list of rejected events.
    pub(crate) async fn read_errors(&mut self) -> Result<Vec<BlockedEvent>, SqlError> {
        let listed = Errors::new(&mut self.db, &self.outbox).list().await;
        self.lock.finish(&mut self.db, listed).await
    }

    /// Changes the list of rejected events.
    pub(crate) async fn change_errors(
        &mut self,
        added: &[BlockedEvent],
        removed: &[String],
    ) -> Result<(), SqlError> {
        let mut errors = Errors::new(&mut self.db, &self.outbox);
        let changed = match errors.list_events(added).await {
            Ok(()) => errors.remove_all(removed).await,
            Err(error) => Err(error),
        };
        self.lock.finish(&mut self.db, changed).await.map(drop)
    }

    /// Updates those rejected events that are still in the list.
    pub(crate) async fn update_errors(&mut self, events: &[BlockedEvent]) -> Result<(), SqlError> {
        let updated = Errors::new(&mut self.db, &self.outbox).update(events).await;
        self.lock.finish(&mut self.db, updated).await
    }

    /// Converts a row with the columns of [`Layout::select`] to an event. A missing type defaults to the
    /// aggregate type or the name of the outbox, and a missing aggregate to the row's id.
    fn event(&self, row: Vec<Value<'static>>) -> Event {
        let mut columns = row.into_iter();
        let [id, aggregate_type, aggregate, kind, topic, time, trace, headers] =
            [(); PARTS.len()].map(|()| columns.next().unwrap_or(Value::Null));
        let [payload, size, version] = [(); 3].map(|()| columns.next().unwrap_or(Value::Null));

        let row = RowId {
            id: id.into_text().unwrap_or_default(),
            version: version.into_text().unwrap_or_default(),
        };
        // Where the database reuses the ids of deleted rows, the row's id alone would not be a unique event
        // id.
        let id = match &self.identity {
            Some(identity) if self.layout.rows.reuse_ids || self.numbering.is_some() => {
                identity.event_id(&row.id)
            }
            _ => row.id.clone(),
        };

        let payload = bytes(payload);
        let aggregate_type = aggregate_type.into_text().unwrap_or_default();
        let kind = match kind.into_text() {
            Some(kind) if !kind.is_empty() => kind,
            _ if aggregate_type.is_empty() => self.outbox.name().to_owned(),
            _ => aggregate_type.clone(),
        };
        let time = self.time(time).or_else(|| {
            let time_of_id = self.knowledge.times.as_ref()?;
            time_of_id(&row.id).map(|time| time.to_string())
        });

        Event {
            aggregate: aggregate.into_text().unwrap_or_else(|| row.id.clone()),
            kind,
            aggregate_type,
            id,
            topic: topic.into_text(),
            time,
            trace: find_trace(trace.into_text().as_deref(), payload.as_deref()),
            headers: headers.into_text().filter(|text| !text.trim().is_empty()),
            size: if let Value::Int(size) = size { size as usize } else { 0 },
            payload,
            row,
        }
    }

    /// A time as RFC 3339. Numbers are milliseconds since the Unix epoch.
    fn time(&self, value: Value<'static>) -> Option<String> {
        let local = |time: jiff::civil::DateTime| self.time_zone.to_timestamp(time).ok();
        let time = match value {
            Value::Time(time) if self.layout.has_local_times => {
                local(jiff::tz::Offset::UTC.to_datetime(time))
            }
            Value::Time(time) => Some(time),
            Value::Int(ms) => jiff::Timestamp::from_millisecond(ms).ok(),
            other => {
                let text = other.into_text()?;
                text.parse().ok().or_else(|| local(text.parse().ok()?))
            }
        };
        time.map(|time| time.to_string())
    }
}

/// Loads the ids that earlier relays have completed. Warns if `dibs_relays` cannot keep them.
async fn load_numbering(
    db: &mut Connection,
    lock: &mut Lock,
    outbox: &Outbox,
    numbering: &mut Numbering,
    identity: Option<&Identity>,
) -> Result<(), SqlError> {
    if let Some(identity) = identity {
        let loaded = numbering.load(db, outbox, identity).await;
        match lock.finish(db, loaded).await {
            Err(error) if !is_outage(&error) => {}
            result => return result,
        }
    }
    tracing::warn!(
        "the relay cannot write the table dibs_relays, so event ids repeat if the ids of {} start again while it is \
         stopped, as after a TRUNCATE. This helps: CREATE, SELECT, INSERT and UPDATE on dibs_relays",
        outbox.name()
    );
    Ok(())
}

/// Whether the same statement may succeed in a moment. One that lacks a privilege does not.
fn is_outage(error: &SqlError) -> bool {
    matches!(error, SqlError::Transient { cause, .. } if *cause != TransientCause::Denied)
}

fn bytes(value: Value<'static>) -> Option<Vec<u8>> {
    match value {
        Value::Bytes(bytes) => Some(bytes),
        other => other.into_text().map(String::into_bytes),
    }
}
