//! Write transactions.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use dibs_model::{Offset, Partition, Rank};
use dibs_sql::{Connection, DatabaseUrl, Dialect, IfExists, Insert, Sql, SqlError, TransientCause, Value};

use super::{
    Core,
    fault::Fault,
    tables::{
        CAMPAIGNS, COUNTS, COUPONS, Columns, IDENTITY, Layout, OUTBOX, WAITING, WINDOWS, append_campaign,
        append_coupon, append_event, bound, int, quoted, select_coupons, text,
    },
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
        let mut session = self.session().await?;
        session.begin().await?;

        let progress = quoted(&self.url, "progress");
        let mut writer = Writer { db: &mut session, url: &self.url };
        let lease = match writer.lock_position(partition).await? {
            None => {
                let sql =
                    Sql::new(format!("INSERT INTO {progress} (log_partition, epoch, next_offset) VALUES ("));
                let sql = sql.param(bound(partition.into())).text(", 1, 0)");
                match session.execute(&sql).await {
                    Err(SqlError::Duplicate(_)) => {
                        // Another process was first, and the row exists now.
                        drop(session);
                        return Box::pin(self.acquire(partition)).await;
                    }
                    inserted => inserted?,
                };
                Lease { partition, epoch: 1, next_offset: 0 }
            }
            Some(Position { epoch, next_offset }) => {
                let sql = Sql::new(format!("UPDATE {progress} SET epoch = epoch + 1 WHERE log_partition = "));
                session.execute(&sql.param(bound(partition.into()))).await?;
                Lease { partition, epoch: epoch + 1, next_offset }
            }
        };

        // If the settings of the shop's table have changed, all coupons must be written to it again. The
        // fingerprint is 0 without such a table.
        let fingerprint = self.coupon_table().map_or(0, |table| table.fingerprint);
        for statement in adopt_coupon_table(partition, fingerprint, |name| quoted(&self.url, name)) {
            session.run(&statement).await?;
        }
        session.run("COMMIT").await?;
        session.release();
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
            let detail = "a row was rejected, and is accepted now".into();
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
        let mut session = self.session().await?;
        session.begin().await?;
        let mut writer = Writer { db: &mut session, url: &self.url };
        // A rewind leaves the shop's table as it is.
        let table = if batch.rewind.is_none() { self.coupon_table() } else { None };
        let written = writer.write_changes(self, batch, count, table).await;

        match &written {
            Ok(()) if commit => session.run("COMMIT").await?,
            // After these errors the connection is usable.
            Ok(())
            | Err(
                Fault::Row(_) | Fault::Ledger(LedgerError::Fenced { .. } | LedgerError::Permanent { .. }),
            ) => {
                session.run("ROLLBACK").await?;
            }
            Err(_) => return written,
        }
        session.release();
        written
    }

    /// Reads the ledger's rows of some coupons of one partition, in an open transaction. The issuer cannot
    /// change them until that ends.
    pub(super) async fn lock_coupons(
        &self,
        db: &mut Connection,
        coupons: &[Coupon],
    ) -> Result<Vec<Coupon>, Fault> {
        let Some(first) = coupons.first() else { return Ok(Vec::new()) };
        let mut ranks = BTreeMap::<&str, BTreeSet<Rank>>::new();
        for coupon in coupons {
            ranks.entry(&coupon.campaign).or_default().insert(coupon.rank);
        }

        let mut writer = Writer { db, url: &self.url };
        writer.lock_position(first.partition).await?;
        writer.read_coupons(&ranks).await
    }

    /// Reserves a time slot of this duration in the rate limit that all processes share. Returns how long the
    /// caller must wait for its slot.
    pub(super) async fn reserve(&self, duration: Duration) -> Result<Duration, LedgerError> {
        let mut session = self.session().await?;
        session.begin().await?;

        let schedule = quoted(&self.url, "issue_schedule");
        // The server's clock in microseconds since 1970.
        let clock = match session.dialect() {
            Dialect::Postgres => "(extract(epoch FROM clock_timestamp()) * 1000000)::bigint",
            _ => "CAST(UNIX_TIMESTAMP(SYSDATE(6)) * 1000000 AS SIGNED)",
        };
        let sql = format!("SELECT next_at_us, {clock} FROM {schedule} WHERE id = 1 FOR UPDATE");
        let rows = session.query(&Sql::new(sql)).await?;
        let Some(row) = rows.into_iter().next() else {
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
        session.execute(&sql).await?;
        session.run("COMMIT").await?;
        session.release();
        Ok(Duration::from_micros((start_us - now_us).cast_unsigned()))
    }
}

/// Writes rows in an open transaction.
struct Writer<'a> {
    db: &'a mut Connection,
    url: &'a DatabaseUrl,
}

impl Writer<'_> {
    fn table(&self, name: &str) -> String {
        quoted(self.url, name)
    }

    /// Locks the progress of a partition until the end of the transaction.
    async fn lock_position(&mut self, partition: Partition) -> Result<Option<Position>, LedgerError> {
        let sql = format!("SELECT epoch, next_offset FROM {} WHERE log_partition = ", self.table("progress"));
        let sql = Sql::new(sql).param(bound(partition.into())).text(" FOR UPDATE");
        let rows = self.db.query(&sql).await?;
        let Some(row) = rows.into_iter().next() else { return Ok(None) };
        let mut row = Columns::new(row);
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
        let found = self.lock_position(batch.partition).await?;
        batch.check_position(found.unwrap_or(Position { epoch: 0, next_offset: 0 }))?;

        if let Some(rewind) = &batch.rewind {
            for statement in rewind.statements(batch.partition, batch.to, |name| self.table(name)) {
                self.db.run(&statement).await?;
            }
        }

        let changed = changed_ranks(batch, count);
        let stored = self.read_coupons(&changed).await?;
        let rows = BatchRows::new(batch, count, &changed, stored, table.is_some())?;

        self.write_rows(&rows).await?;
        self.write_sums(batch.partition, &rows.sums).await?;
        self.write_waiting(batch.partition, &rows.waiting).await?;
        if let Some((table, updates)) = table.zip(rows.updates) {
            core.write_table(self.db, table, updates).await?;
        }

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
            let statement = track.statement(change, self.db.dialect(), &self.table(tail::TABLE));
            self.db.run(&statement).await.map_err(LedgerError::from)?;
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
            self.db.execute(&sql.param(bound(batch.partition.into()))).await?;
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
            self.db.insert(&into, values).await?;
            values.clear();
        }
        Ok(())
    }

    async fn read_coupons(&mut self, ranks: &BTreeMap<&str, BTreeSet<Rank>>) -> Result<Vec<Coupon>, Fault> {
        let mut coupons = Vec::new();
        for (campaign, ranks) in ranks {
            let ranks: Vec<String> = ranks.iter().map(ToString::to_string).collect();
            let sql = Sql::new(select_coupons(self.url) + " WHERE campaign_id = ");
            let sql = sql.param(text(campaign)).text(&format!(" AND rank_no IN ({})", ranks.join(", ")));
            for row in self.db.query(&sql).await? {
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
            self.db.execute(&sql).await?;
        }
        self.insert(&WAITING, &mut values, IfExists::Replace).await
    }

    /// Adds a batch's sums to the checksums of the windows (fixed ranges of offsets), and to each campaign's
    /// coupon counts. Reading and then replacing them is safe, because this transaction has locked the
    /// partition.
    async fn write_sums(&mut self, partition: Partition, sums: &Sums) -> Result<(), Fault> {
        let mut values = Vec::new();
        for (from, (coupons, hash)) in &sums.windows {
            let sql = format!("SELECT coupons, hash FROM {} WHERE log_partition = ", self.table("windows"));
            let sql = Sql::new(sql).param(bound(partition.into())).text(" AND from_offset = ");
            let rows = self.db.query(&sql.param(bound(*from))).await?;
            let (count, sum) = match rows.into_iter().next().map(Columns::new) {
                Some(mut row) => (row.int()?, row.int()?),
                None => (0, 0),
            };

            let to: Offset = from + WINDOW_OFFSETS;
            values.extend([int(partition.into())?, int(*from)?, int(to)?, Value::Int(count + coupons)]);
            // The checksum wraps around. It is added here, because the database would report an overflow.
            values.push(Value::Int(sum.wrapping_add(hash.cast_signed())));
        }
        self.insert(&WINDOWS, &mut values, IfExists::Replace).await?;

        for (campaign, added) in &sums.counts {
            let table = self.table("campaign_counts");
            let sql = format!("SELECT issued, redeemed, cancelled FROM {table} WHERE campaign_id = ");
            let rows = self.db.query(&Sql::new(sql).param(text(campaign))).await?;
            let old = match rows.into_iter().next().map(Columns::new) {
                Some(mut row) => [row.int()?, row.int()?, row.int()?],
                None => [0; 3],
            };
            values.push(text(campaign));
            values.extend((0..3).map(|status| Value::Int(old[status] + added[status])));
        }
        self.insert(&COUNTS, &mut values, IfExists::Replace).await
    }
}
