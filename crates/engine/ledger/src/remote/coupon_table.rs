//! Writes the shop's coupon table.

use std::time::Duration;

use dibs_sql::{Application, Dialect, SqlError, TextRow};

use super::{
    Core, QUERY_LIMIT,
    fault::{Fault, Suspect},
    migrate::TABLES,
    tables::quoted,
    transaction::Transaction,
};
use crate::{
    coupon_table::{
        Insertion, Judged, LISTS, Lookup, PLACED, ROWS_PER_STATEMENT, TableLayout, Updates, WINS, Withdrawal,
    },
    diagnostics,
    error::{LedgerError, Poison},
    rows::Coupon,
};

/// Failed waits for a lock after which the other coupons of a call are postponed.
const LOCK_WAITS: u32 = 4;

impl Core {
    /// What a session of the shop's own driver has set.
    pub(super) fn shop(&self, query_limit: Duration) -> Application<'_> {
        let settings = self.settings.as_ref().expect("only called with a coupon table");
        // That schema has the tables of Dibs, which would hide the shop's table.
        let is_hidden = settings.table.schema.is_none() && TABLES.contains(&&*settings.table.name);
        let first_schema = if is_hidden { None } else { self.url.current_schema() };
        Application {
            zone: settings.zone.as_ref(),
            first_schema,
            last_schema: settings.table.schema.as_deref(),
            query_limit,
        }
    }

    pub(super) async fn begin_as_shop(&self, query_limit: Duration) -> Result<Transaction, LedgerError> {
        let mut transaction = self.begin().await?;
        transaction.act_as(self.shop(query_limit));
        Ok(transaction)
    }

    /// Writes updates in an open transaction.
    pub(super) async fn write_table(
        &self,
        transaction: &mut Transaction,
        layout: &TableLayout,
        updates: Updates,
    ) -> Result<(), Fault> {
        let lookups: Vec<Lookup<'_>> = layout.lookups(updates).map_err(Fault::Row)?;
        if lookups.is_empty() {
            return Ok(());
        }

        transaction.act_as(self.shop(QUERY_LIMIT));
        for mut lookup in lookups {
            let found = self.find_rows(transaction, &mut lookup).await?;
            lookup.keep_writable(&found);
            self.write_and_record(transaction, &lookup, found).await?;
        }
        transaction.stop_acting();
        Ok(())
    }

    /// Returns the rows of a lookup, and sets its placements.
    async fn find_rows(
        &self,
        transaction: &mut Transaction,
        lookup: &mut Lookup<'_>,
    ) -> Result<Vec<TextRow>, Fault> {
        let found = transaction.push(Suspect::Table, lookup.query());
        let placed = transaction.query(Suspect::Row, lookup.placed_query(&quoted(&self.url, PLACED))).await?;
        self.place(transaction, lookup, &placed).await?;
        transaction.texts(found).await
    }

    /// Writes rows, and records in the ledger what they have now.
    async fn write_and_record(
        &self,
        transaction: &mut Transaction,
        lookup: &Lookup<'_>,
        found: Vec<TextRow>,
    ) -> Result<(), Fault> {
        let found = write_rows(transaction, lookup, found).await?;
        transaction.push_all(Suspect::Ledger, lookup.record(&quoted(&self.url, PLACED), &found));
        Ok(())
    }

    /// Tells a lookup which rows Dibs has written. `placed` is the result of its `placed_query`.
    pub(super) async fn place(
        &self,
        transaction: &mut Transaction,
        lookup: &mut Lookup<'_>,
        placed: &[TextRow],
    ) -> Result<(), Fault> {
        lookup.set_placements(placed);
        let Some(query) = lookup.campaigns_query(&quoted(&self.url, "campaigns")) else { return Ok(()) };
        let campaigns = transaction.query(Suspect::Row, query).await?;
        if let Some(query) = lookup.later_wins_query(&campaigns, WINS.map(|name| quoted(&self.url, name))) {
            lookup.mark_reused_keys(&transaction.query(Suspect::Row, query).await?);
        }
        Ok(())
    }

    /// See [`crate::AnyLedger::insert_missing_rows`].
    pub(super) async fn insert_missing_rows(
        &self,
        coupons: &[Coupon],
        is_dry_run: bool,
    ) -> Result<Result<Insertion, Poison>, LedgerError> {
        self.prepare().await?;
        let Some(layout) = self.coupon_table() else { return Ok(Ok(Insertion::default())) };
        let _permit = self.writers.acquire().await.expect("the semaphore is never closed");
        match self.try_insert_missing(layout, coupons, is_dry_run).await {
            Ok(insertion) => Ok(Ok(insertion)),
            Err(fault) => self.find_rejection(fault).await.map(Err),
        }
    }

    async fn try_insert_missing(
        &self,
        layout: &TableLayout,
        coupons: &[Coupon],
        is_dry_run: bool,
    ) -> Result<Insertion, Fault> {
        let mut transaction = self.begin().await?;
        let stored = self.lock_coupons(&mut transaction, coupons).await?;
        transaction.act_as(self.shop(QUERY_LIMIT));

        let mut insertion = Insertion::default();
        if let Some(mut lookup) = layout.inserting(coupons, stored) {
            let found = self.find_rows(&mut transaction, &mut lookup).await?;
            insertion = lookup.keep_missing(&found);
            if !is_dry_run {
                self.write_and_record(&mut transaction, &lookup, found).await?;
            }
        }

        transaction.commit(Suspect::Ledger).await?;
        transaction.release();
        Ok(insertion)
    }

    /// Returns why the table has rejected a row, or the error if no row is to blame.
    async fn find_rejection(&self, fault: Fault) -> Result<Poison, LedgerError> {
        match fault {
            Fault::Row(reason) => Ok(reason),
            Fault::Table(SqlError::Broken(reason)) => {
                self.probe_table().await.map(|()| Poison::Refused(reason))
            }
            Fault::Table(error) => Err(error.into()),
            Fault::Ledger(error) => Err(error),
        }
    }

    /// See [`crate::AnyLedger::try_rows`].
    pub(super) async fn try_rows(&self, coupons: &[Coupon]) -> Result<Option<Poison>, LedgerError> {
        self.prepare().await?;
        let Some(layout) = self.coupon_table() else { return Ok(None) };
        // A value of the wrong type is found even while the database is down.
        if let Some(reason) = coupons.iter().find_map(|coupon| layout.lookups(Updates::of_one(coupon)).err())
        {
            return Ok(Some(reason));
        }
        let _permit = self.writers.acquire().await.expect("the semaphore is never closed");
        match self.write_and_roll_back(layout, coupons).await {
            Ok(()) => Ok(None),
            Err(fault) => self.find_rejection(fault).await.map(Some),
        }
    }

    async fn write_and_roll_back(&self, layout: &TableLayout, coupons: &[Coupon]) -> Result<(), Fault> {
        let mut transaction = self.begin().await?;
        for coupon in coupons {
            self.write_table(&mut transaction, layout, Updates::of_one(coupon)).await?;
        }
        transaction.roll_back().await?;
        transaction.release();
        Ok(())
    }

    /// Fails unless the table takes statements that concern no row.
    pub(super) async fn probe_table(&self) -> Result<(), LedgerError> {
        let mut transaction = self.begin_as_shop(QUERY_LIMIT).await?;
        let probes = self.coupon_table().expect("only called with a coupon table").probes();
        transaction.push_all(Suspect::Ledger, probes.into_iter().map(|(probe, _)| probe));
        transaction.roll_back().await?;
        transaction.release();
        Ok(())
    }

    /// See [`crate::Ledger::withdraw`]. After a failure, it tries each coupon alone, so that one locked or
    /// rejected row does not hold up the others.
    pub(super) async fn withdraw(&self, coupons: &[Coupon]) -> Result<Vec<Withdrawal>, LedgerError> {
        let _permit = self.writers.acquire().await.expect("the semaphore is never closed");
        self.prepare().await?;
        let Some(layout) = self.coupon_table() else {
            diagnostics::log_postponed(coupons, "this server has no coupon table");
            return Ok(vec![Withdrawal::Postponed; coupons.len()]);
        };

        // A stack, with the first coupons on top. So the outcomes are in the order of the coupons.
        let mut parts = Vec::from_iter(coupons.chunks(ROWS_PER_STATEMENT).rev());
        let mut outcomes = Vec::new();
        let mut lock_waits = 0;
        while let Some(part) = parts.pop() {
            // Each wait for a locked row costs a second, and holds up the issuer. So their number is limited.
            if lock_waits == LOCK_WAITS {
                let rest = &coupons[outcomes.len()..];
                diagnostics::log_postponed(rest, "too many rows before it were locked");
                outcomes.extend(vec![Withdrawal::Postponed; rest.len()]);
                break;
            }

            let fault = match self.try_withdraw(layout, part).await {
                Ok(done) => {
                    outcomes.extend(done);
                    continue;
                }
                Err(fault) => fault,
            };

            if matches!(fault, Fault::Table(_)) {
                // The probe fails, and ends this call, if the table as a whole is broken. Otherwise a row is
                // probably locked.
                self.probe_table().await?;
                lock_waits += 1;
            }
            match (fault, part) {
                (Fault::Ledger(error), _) => return Err(error),
                (Fault::Row(reason), [coupon]) => outcomes.push(Withdrawal::refused(coupon, &reason)),
                (Fault::Table(_), [_]) => {
                    diagnostics::log_postponed(part, "its row is locked, or its statement has failed");
                    outcomes.push(Withdrawal::Postponed);
                }
                // Several coupons have failed together, so try each of them alone.
                _ => parts.extend(part.chunks(1).rev()),
            }
        }
        Ok(outcomes)
    }

    async fn try_withdraw(&self, layout: &TableLayout, coupons: &[Coupon]) -> Result<Vec<Withdrawal>, Fault> {
        let mut transaction = self.begin_as_shop(QUERY_LIMIT).await?;
        let mut withdrawing = layout.withdrawing(coupons, LISTS.map(|name| quoted(&self.url, name)));
        let (queries, rows) = withdrawing.queries();
        let found = transaction.push(Suspect::Table, rows);
        let asked = queries.map(|query| transaction.push(Suspect::Row, query));

        let found = transaction.texts(found).await?;
        let mut lists = LISTS.map(|_| Vec::new());
        for (list, asked) in lists.iter_mut().zip(asked) {
            *list = transaction.texts(asked).await?;
        }
        let [_, _, placed] = &lists;
        self.place(&mut transaction, &mut withdrawing.lookup, placed).await?;

        let Judged { outcomes, unused, record } = withdrawing.judge(lists, found);
        if let Some((lookup, found)) = unused {
            write_rows(&mut transaction, &lookup, found).await?;
        }
        transaction.push_all(Suspect::Ledger, record);

        transaction.commit(Suspect::Ledger).await?;
        transaction.release();
        Ok(outcomes)
    }
}

/// `found` is the result of the lookup's query. Returns that result after the writes.
async fn write_rows(
    transaction: &mut Transaction,
    lookup: &Lookup<'_>,
    found: Vec<TextRow>,
) -> Result<Vec<TextRow>, Fault> {
    let writes = lookup.build_writes(&found).map_err(Fault::Row)?;
    if writes.statements.is_empty() {
        return Ok(found);
    }

    transaction.push_all(Suspect::Table, writes.statements.iter().cloned());
    if transaction.dialect() == Dialect::Postgres {
        // The search for a rejected row never commits, so it would miss a deferred constraint or trigger.
        transaction.push(Suspect::Table, "SET CONSTRAINTS ALL IMMEDIATE".to_owned());
    }
    let found = transaction.query(Suspect::Table, lookup.query()).await?;
    lookup.verify(&writes, &found).map_err(Fault::Row)?;
    Ok(found)
}
