//! Write transactions.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use dibs_model::{Offset, Partition, Rank};
use dibs_sql::{DatabaseUrl, Dialect, IfExists, Insert, Sql, SqlError, TransientCause, Value};

use super::{
    Core,
    fault::{Fault, Suspect},
    tables::{
        CAMPAIGNS, COUNTS, COUPONS, Columns, IDENTITY, Layout, OUTBOX, WAITING, WINDOWS, append_campaign,
        append_coupon, append_event, bound, int, quoted, select_coupons_in_script, text,
    },
    transaction::{StatementId, Transaction},
};
use crate::{
    audit::WINDOW_OFFSETS,
    batch_rows::{BatchRows, changed_ranks},
    change::{Lease, LedgerBatch},
    coupon_table::TableLayout,
    diagnostics,
    error::{LedgerError, Poison, Position},
    rows::Coupon,
    sums::Sums,
    tail,
    waiting::adopt_coupon_table,
};

/// A longer wait for the rate limit can only be the result of a changed clock.
const MAX_SCHEDULED_US: i64 = 60_000_000;

impl Core {
    /// Makes this process the only writer of a partition: it increments the epoch, which fences the previous
    /// writer. See [`crate::Ledger::acquire`].
    pub(super) async fn acquire(&self, partition: Partition) -> Result<Lease, LedgerError> {
        let mut transaction = self.begin().await?;
        let mut writer = Writer { transaction: &mut transaction, url: &self.url };
        let position = writer.lock_position(partition);

        let progress = quoted(&self.url, "progress");
        let lease = match writer.read_position(position).await? {
            None => {
                let columns = "log_partition, epoch, next_offset";
                let insert = format!("INSERT INTO {progress} ({columns}) VALUES ({partition}, 1, 0)");
                match transaction.query(Suspect::Row, insert).await {
                    Err(Fault::Row(Poison::Duplicate(_))) => {
                        // Another process was first, and the row exists now.
                        drop(transaction);
                        return Box::pin(self.acquire(partition)).await;
                    }
                    inserted => inserted?,
                };
                Lease { partition, epoch: 1, next_offset: 0 }
            }
            Some(Position { epoch, next_offset }) => {
                let fence =
                    format!("UPDATE {progress} SET epoch = epoch + 1 WHERE log_partition = {partition}");
                transaction.push(Suspect::Ledger, fence);
                Lease { partition, epoch: epoch + 1, next_offset }
            }
        };

        // If the settings of the shop's table have changed, all coupons must be written to it again. The
        // fingerprint is 0 without such a table.
        let fingerprint = self.coupon_table().map_or(0, |table| table.fingerprint);
        let adoption = adopt_coupon_table(partition, fingerprint, |name| quoted(&self.url, name));
        transaction.push_all(Suspect::Ledger, adoption);
        transaction.commit(Suspect::Ledger).await?;
        transaction.release();
        diagnostics::log_acquired(&lease);
        Ok(lease)
    }

    pub(super) async fn commit(&self, batch: &LedgerBatch) -> Result<(), LedgerError> {
        let _permit = self.writers.acquire().await.expect("the semaphore is never closed");
        match self.try_write(batch, batch.changes.len(), true).await? {
            Some(_) => {
                diagnostics::log_split(batch);
                Err(self.find_refused_change(batch).await?)
            }
            None => Ok(()),
        }
    }

    /// Writes the first `count` changes of a batch in one transaction. It commits if `commit` is true, and
    /// otherwise rolls back.
    ///
    /// Returns `None` on success, and the reason if the database rejects one of the rows. `Err` means that no
    /// single row is to blame, as when the database is down.
    async fn try_write(
        &self,
        batch: &LedgerBatch,
        count: usize,
        commit: bool,
    ) -> Result<Option<Poison>, LedgerError> {
        match self.write(batch, count, commit).await {
            Ok(()) => Ok(None),
            Err(Fault::Row(poison)) => Ok(Some(poison)),
            Err(Fault::Ledger(error)) => Err(error),
            // A full disk is no fault of a row, although the probe below would succeed.
            Err(Fault::Table(error @ SqlError::Transient { cause: TransientCause::DiskFull, .. })) => {
                Err(error.into())
            }
            Err(Fault::Table(error)) => {
                // A statement for the shop's table has failed, and its error code does not tell whether the
                // table or a row caused that. So probe the table with statements that affect no row. If the
                // probe fails too, the table is broken, and its error is returned.
                self.probe_table().await?;

                // The table works, so one of the rows caused the error. That includes transient errors, such
                // as a timeout on a row that the shop has locked. Only the real commit logs this. The search
                // for the row would repeat the line in each step.
                if commit && let SqlError::Transient { cause, detail } = &error {
                    let reason = diagnostics::transient_kind(*cause, detail);
                    tracing::debug!(
                        partition = batch.partition,
                        reason,
                        "the coupon table works, but fails for a row"
                    );
                }

                let (SqlError::Transient { detail, .. }
                | SqlError::Broken(detail)
                | SqlError::Refused(detail)
                | SqlError::Duplicate(detail)) = error;
                Ok(Some(Poison::Refused(detail)))
            }
        }
    }

    /// Finds the first change that the database rejects, by a binary search. Each step writes the first
    /// changes of the batch, and rolls them back.
    ///
    /// `Ok` has the error that names this change. `Err` means that no change is to blame.
    async fn find_refused_change(&self, batch: &LedgerBatch) -> Result<LedgerError, LedgerError> {
        let commit = false;
        if let Some(reason) = self.try_write(batch, 0, commit).await? {
            // The database rejects even the new position, so no coupon is at fault.
            return Err(LedgerError::Broken(reason.to_string().into()));
        }

        let Some(mut reason) = self.try_write(batch, batch.changes.len(), commit).await? else {
            // The cause has disappeared. The caller sends the whole batch again.
            let detail = "a write has failed once, and the cause has gone".into();
            return Err(LedgerError::Transient { cause: TransientCause::Busy, detail });
        };

        // The database accepts the first `accepted` changes, and rejects the first `refused`.
        let mut accepted: usize = 0;
        let mut refused = batch.changes.len();
        while accepted + 1 < refused {
            let count = accepted.midpoint(refused);
            match self.try_write(batch, count, commit).await? {
                None => accepted = count,
                Some(poison) => {
                    refused = count;
                    reason = poison;
                }
            }
        }

        let offset = refused.checked_sub(1).map_or(batch.from, |index| batch.changes[index].0);
        Ok(LedgerError::Permanent { offset, reason })
    }

    /// Writes the first `count` changes in one transaction. Commits it, or rolls it back.
    async fn write(&self, batch: &LedgerBatch, count: usize, commit: bool) -> Result<(), Fault> {
        let mut transaction = self.begin().await?;
        let mut writer = Writer { transaction: &mut transaction, url: &self.url };
        // A rewind leaves the shop's table as it is.
        let table = if batch.rewind.is_none() { self.coupon_table() } else { None };
        let written = match writer.write_changes(self, batch, count, table).await {
            Ok(()) if commit => transaction.commit(Suspect::Row).await,
            Ok(()) => transaction.roll_back().await,
            failed => failed,
        };

        match &written {
            Ok(()) => {}
            // After these errors the connection is usable.
            Err(
                Fault::Row(_) | Fault::Ledger(LedgerError::Fenced { .. } | LedgerError::Permanent { .. }),
            ) => {
                transaction.abandon().await?;
            }
            Err(_) => return written,
        }
        transaction.release();
        written
    }

    /// Reads the ledger's rows of some coupons of one partition, in an open transaction. The issuer cannot
    /// change them until that ends.
    pub(super) async fn lock_coupons(
        &self,
        transaction: &mut Transaction,
        coupons: &[Coupon],
    ) -> Result<Vec<Coupon>, Fault> {
        let Some(first) = coupons.first() else { return Ok(Vec::new()) };
        let mut ranks = BTreeMap::<&str, BTreeSet<Rank>>::new();
        for coupon in coupons {
            ranks.entry(&coupon.campaign).or_default().insert(coupon.rank);
        }

        let mut writer = Writer { transaction, url: &self.url };
        writer.lock_position(first.partition);
        writer.read_coupons(&ranks).await
    }

    /// Reserves a time slot of this duration in the rate limit that all processes share. Returns how long the
    /// caller must wait for its slot.
    pub(super) async fn reserve(&self, duration: Duration) -> Result<Duration, LedgerError> {
        let mut transaction = self.begin().await?;

        let schedule = quoted(&self.url, "issue_schedule");
        // The server's clock in microseconds since 1970.
        let clock = match transaction.dialect() {
            Dialect::Postgres => "(extract(epoch FROM clock_timestamp()) * 1000000)::bigint",
            _ => "CAST(UNIX_TIMESTAMP(SYSDATE(6)) * 1000000 AS SIGNED)",
        };
        let sql = format!("SELECT next_at_us, {clock} FROM {schedule} WHERE id = 1 FOR UPDATE");
        let asked = transaction.push(Suspect::Ledger, sql);
        let Some(row) = transaction.rows(asked).await?.pop() else {
            return Err(LedgerError::Broken("the row of issue_schedule is missing".into()));
        };

        let mut row = Columns::new(row);
        let next_free_us = row.int()?;
        let now_us = row.int()?;
        // A schedule that is far in the future comes from a changed clock, and is ignored.
        let start_us =
            if next_free_us > now_us + MAX_SCHEDULED_US { now_us } else { next_free_us.max(now_us) };
        let end_us = bound(start_us.cast_unsigned().saturating_add(duration.as_micros() as u64));

        let sql =
            Sql::new(format!("UPDATE {schedule} SET next_at_us = ")).param(end_us).text(" WHERE id = 1");
        transaction.push(Suspect::Ledger, sql.with_literals(transaction.dialect()));
        transaction.commit(Suspect::Ledger).await?;
        transaction.release();
        Ok(Duration::from_micros((start_us - now_us).cast_unsigned()))
    }
}

/// The queries for what the ledger has of a batch's [`Sums`], in their order.
struct StoredSums {
    windows: Vec<StatementId>,
    counts: Vec<StatementId>,
}

/// Writes rows in an open transaction.
struct Writer<'a> {
    transaction: &'a mut Transaction,
    url: &'a DatabaseUrl,
}

impl Writer<'_> {
    fn table(&self, name: &str) -> String {
        quoted(self.url, name)
    }

    fn push(&mut self, sql: &Sql<'_>) -> StatementId {
        self.transaction.push(Suspect::Row, sql.with_literals(self.transaction.dialect()))
    }

    /// Takes the result of a query for at most one row.
    async fn row(&mut self, asked: StatementId) -> Result<Option<Columns>, Fault> {
        Ok(self.transaction.rows(asked).await?.pop().map(Columns::new))
    }

    /// Locks the progress of a partition until the end of the transaction.
    fn lock_position(&mut self, partition: Partition) -> StatementId {
        let table = self.table("progress");
        let sql =
            format!("SELECT epoch, next_offset FROM {table} WHERE log_partition = {partition} FOR UPDATE");
        self.transaction.push(Suspect::Ledger, sql)
    }

    async fn read_position(&mut self, locked: StatementId) -> Result<Option<Position>, Fault> {
        let Some(mut row) = self.row(locked).await? else { return Ok(None) };
        Ok(Some(Position { epoch: row.number()?, next_offset: row.number()? }))
    }

    /// Writes the first `count` changes of a batch and its new position, unless the batch is fenced.
    async fn write_changes(
        &mut self,
        core: &Core,
        batch: &LedgerBatch,
        count: usize,
        table: Option<&TableLayout>,
    ) -> Result<(), Fault> {
        // The lock and these reads share a round trip. A fenced batch rolls its rewind back.
        let position = self.lock_position(batch.partition);
        if let Some(rewind) = &batch.rewind {
            let statements = rewind.statements(batch.partition, batch.to, |name| self.table(name));
            self.transaction.push_all(Suspect::Row, statements);
        }
        let changed = changed_ranks(batch, count);
        let stored = self.read_coupons(&changed).await?;

        let found = self.read_position(position).await?;
        batch.check_position(found.unwrap_or(Position { epoch: 0, next_offset: 0 }))?;
        let rows = BatchRows::new(batch, count, &changed, stored, table.is_some())?;

        // The sums are written last, so that their reads share a round trip with other statements.
        let stored_sums = self.ask_for_sums(batch.partition, &rows.sums);
        self.write_rows(&rows).await?;
        self.write_waiting(batch.partition, &rows.waiting).await?;
        if let Some((table, updates)) = table.zip(rows.updates) {
            core.write_table(self.transaction, table, updates).await?;
        }

        self.write_sums(batch.partition, &rows.sums, stored_sums).await?;
        self.store_position(batch).await
    }

    /// Writes the campaigns, coupons and events of a batch.
    async fn write_rows(&mut self, rows: &BatchRows<'_>) -> Result<(), Fault> {
        // Each `insert` empties this buffer.
        let mut values = Vec::new();
        for campaign in rows.campaigns.values() {
            append_campaign(campaign, &mut values)?;
        }
        self.insert(&CAMPAIGNS, &mut values, IfExists::Replace).await?;

        for coupon in &rows.new_coupons {
            append_coupon(coupon, &mut values)?;
        }
        self.insert(&COUPONS, &mut values, IfExists::Fail).await?;

        for coupon in &rows.changed_coupons {
            append_coupon(coupon, &mut values)?;
        }
        self.insert(&COUPONS, &mut values, IfExists::Replace).await?;

        for event in &rows.events {
            append_event(event, &mut values);
        }
        self.insert(&OUTBOX, &mut values, IfExists::Fail).await
    }

    /// Stores how far the ledger has the log: its tail, its identity and the next offset.
    async fn store_position(&mut self, batch: &LedgerBatch) -> Result<(), Fault> {
        for (track, change) in &batch.tail {
            let statement = track.statement(change, self.transaction.dialect(), &self.table(tail::TABLE));
            self.transaction.push(Suspect::Ledger, statement);
        }

        if let Some(identity) = &batch.identity {
            let mut values = vec![
                int(identity.partition.into())?,
                text(&identity.installation),
                int(identity.next_offset)?,
                Value::Int(identity.record_at.0),
                Value::Int(identity.restored_at.0),
            ];
            self.insert(&IDENTITY, &mut values, IfExists::Replace).await?;
        }

        if batch.from != batch.to {
            let sql = Sql::new(format!("UPDATE {} SET next_offset = ", self.table("progress")));
            let sql = sql.param(bound(batch.to)).text(" WHERE log_partition = ");
            self.push(&sql.param(bound(batch.partition.into())));
        }
        Ok(())
    }

    async fn insert(
        &mut self,
        layout: &Layout,
        values: &mut Vec<Value<'_>>,
        if_exists: IfExists,
    ) -> Result<(), Fault> {
        if !values.is_empty() {
            let table = self.table(layout.name);
            let into = Insert { table: &table, columns: layout.columns, key: layout.key, if_exists };
            self.transaction.insert(&into, values).await?;
            values.clear();
        }
        Ok(())
    }

    async fn read_coupons(&mut self, ranks: &BTreeMap<&str, BTreeSet<Rank>>) -> Result<Vec<Coupon>, Fault> {
        let mut asked = Vec::new();
        for (campaign, ranks) in ranks {
            let ranks: Vec<String> = ranks.iter().map(ToString::to_string).collect();
            let sql = Sql::new(select_coupons_in_script(self.url) + " WHERE campaign_id = ");
            let sql = sql.param(text(campaign)).text(&format!(" AND rank_no IN ({})", ranks.join(", ")));
            asked.push(self.push(&sql));
        }

        let mut coupons = Vec::new();
        for asked in asked {
            for row in self.transaction.rows(asked).await? {
                coupons.push(Columns::new(row).coupon()?);
            }
        }
        Ok(coupons)
    }

    async fn write_waiting(
        &mut self,
        partition: Partition,
        waiting: &BTreeMap<(&str, Rank), Option<&str>>,
    ) -> Result<(), Fault> {
        let mut values = Vec::new();
        let mut ended: BTreeMap<&str, Vec<String>> = BTreeMap::new();
        for (&(campaign, rank), reason) in waiting {
            match reason {
                Some(reason) => {
                    values.extend([text(campaign), int(rank.into())?, int(partition.into())?, text(reason)])
                }
                None => ended.entry(campaign).or_default().push(rank.to_string()),
            }
        }
        for (campaign, ranks) in ended {
            let sql = Sql::new(format!("DELETE FROM {} WHERE campaign_id = ", self.table(WAITING.name)));
            let sql = sql.param(text(campaign)).text(&format!(" AND rank_no IN ({})", ranks.join(", ")));
            self.push(&sql);
        }
        self.insert(&WAITING, &mut values, IfExists::Replace).await
    }

    fn ask_for_sums(&mut self, partition: Partition, sums: &Sums) -> StoredSums {
        let [windows, counts] = [WINDOWS.name, COUNTS.name].map(|name| self.table(name));
        let windows = format!(
            "SELECT coupons, hash FROM {windows} WHERE log_partition = {partition} AND from_offset = "
        );
        let counts = format!("SELECT issued, redeemed, cancelled FROM {counts} WHERE campaign_id = ");
        StoredSums {
            windows: sums
                .windows
                .keys()
                .map(|from| self.push(&Sql::new(&windows).param(bound(*from))))
                .collect(),
            counts: sums.counts.keys().map(|id| self.push(&Sql::new(&counts).param(text(id)))).collect(),
        }
    }

    /// Adds a batch's sums to the checksums of the windows (fixed ranges of offsets), and to each campaign's
    /// coupon counts. Reading and then replacing them is safe, because this transaction has locked the
    /// partition.
    async fn write_sums(
        &mut self,
        partition: Partition,
        sums: &Sums,
        stored: StoredSums,
    ) -> Result<(), Fault> {
        let mut values = Vec::new();
        for ((from, (coupons, hash)), asked) in sums.windows.iter().zip(stored.windows) {
            let (count, sum) = match self.row(asked).await? {
                Some(mut row) => (row.int()?, row.int()?),
                None => (0, 0),
            };

            let to: Offset = from + WINDOW_OFFSETS;
            values.extend([int(partition.into())?, int(*from)?, int(to)?, Value::Int(count + coupons)]);
            // The checksum wraps around. It is added here, because the database would report an overflow.
            values.push(Value::Int(sum.wrapping_add(hash.cast_signed())));
        }
        self.insert(&WINDOWS, &mut values, IfExists::Replace).await?;

        for ((campaign, added), asked) in sums.counts.iter().zip(stored.counts) {
            let old = match self.row(asked).await? {
                Some(mut row) => [row.int()?, row.int()?, row.int()?],
                None => [0; 3],
            };
            values.push(text(campaign));
            values.extend((0..3).map(|status| Value::Int(old[status] + added[status])));
        }
        self.insert(&COUNTS, &mut values, IfExists::Replace).await
    }
}
