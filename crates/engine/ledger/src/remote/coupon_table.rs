//! Runs the statements for the shop's coupon table.

use std::time::{Duration, Instant};

use dibs_sql::{Application, Connection, Dialect, Pooled, SqlError, TextRow};

use super::{Core, QUERY_LIMIT, fault::Fault, migrate::TABLES, tables::quoted};
use crate::{
    coupon_table::{
        CouponTable, Insertion, Judged, LISTS, Lookup, PLACED, ROWS_PER_STATEMENT, TableComparison,
        TableLayout, Updates, WINS, Withdrawal, catalog_query,
    },
    diagnostics,
    error::{LedgerError, OpenError, Poison},
    metered::Metered,
    rows::Coupon,
};

impl Core {
    /// Lets a session in a transaction behave like one of the shop's own driver.
    async fn act_as_shop(&self, db: &mut Connection, query_limit: Duration) -> Result<(), SqlError> {
        let settings = self.settings.as_ref().expect("only called with a coupon table");
        // That schema has the tables of Dibs, which would hide the shop's table.
        let is_hidden = settings.table.schema.is_none() && TABLES.contains(&&*settings.table.name);
        let first_schema = if is_hidden { None } else { self.url.current_schema() };
        let application = Application {
            zone: settings.zone.as_ref(),
            first_schema,
            last_schema: settings.table.schema.as_deref(),
            query_limit,
        };
        db.act_as_application(application).await
    }

    async fn begin_as_shop(&self, db: &mut Connection) -> Result<(), SqlError> {
        db.begin().await?;
        self.act_as_shop(db, QUERY_LIMIT).await
    }

    /// Checks the settings against the table, as [`CouponTable::admit`] describes. After an error, close the
    /// connection.
    pub(super) async fn open_table(
        &self,
        db: &mut Connection,
        settings: &CouponTable,
    ) -> Result<TableLayout, OpenError> {
        let known = db.query_texts(&settings.known_query(&quoted(&self.url, "progress"))).await;
        let is_known = !known.map_err(|error| self.open_error(error.into()))?.is_empty();
        settings.admit(self.inspect(db, settings, None).await, is_known, self.url.to_string().into())
    }

    /// See [`crate::AnyLedger::inspect_table`].
    pub(super) async fn inspect_table(&self, coupon: &Coupon) -> Result<bool, OpenError> {
        let settings = self.settings.as_ref().expect("only called with a coupon table");
        let mut session = self.session().await.map_err(|error| self.open_error(error))?;
        let (_, problem) = self.inspect(&mut session, settings, Some(coupon)).await?;
        session.release();
        problem.map_or(Ok(true), |problem| Err(settings.misfit(problem)))
    }

    /// Reads the table's layout, and tests without writing whether the table accepts each state of a coupon.
    /// `coupon` adds the values of one campaign to the test.
    ///
    /// Returns the layout, and the first problem that the test has found.
    async fn inspect(
        &self,
        db: &mut Connection,
        settings: &CouponTable,
        coupon: Option<&Coupon>,
    ) -> Result<(TableLayout, Option<String>), OpenError> {
        let failed = |error: SqlError| self.open_error(error.into());

        // The probes are statements that affect no row. They are rolled back all the same, because they still
        // fire statement-level triggers.
        self.begin_as_shop(db).await.map_err(failed)?;
        let catalog = db.query_texts(&catalog_query(settings, db.dialect())).await.map_err(failed)?;
        let layout = TableLayout::new(settings, db.dialect(), catalog)?;
        for (probe, column) in layout.probes() {
            db.run(&probe)
                .await
                .map_err(|error| layout.probe_error(self.url.to_string().into(), column, error))?;
        }

        // A question is a query that returns a row if the table has a problem. It may fail, and the savepoint
        // keeps the transaction usable after that.
        let mut problem = layout.overflow(coupon);
        db.run("SAVEPOINT question").await.map_err(failed)?;
        // MySQL shows a table only to a user with a privilege on all of it.
        let constraints = ask(db, &layout.constraints_query()).await.map_err(failed)?;
        for question in layout.questions(&constraints, coupon) {
            if problem.is_none() && !ask(db, &question.query).await.map_err(failed)?.is_empty() {
                problem = Some(question.problem);
            }
        }

        roll_back(db).await.map_err(failed)?;
        layout.log_inspection(coupon, problem.is_none());
        Ok((layout, problem))
    }

    /// Writes updates in an open transaction.
    pub(super) async fn write_table(
        &self,
        db: &mut Connection,
        layout: &TableLayout,
        updates: Updates,
    ) -> Result<(), Fault> {
        let lookups: Vec<Lookup<'_>> = layout.lookups(updates).map_err(Fault::Row)?;
        if lookups.is_empty() {
            return Ok(());
        }

        self.act_as_shop(db, QUERY_LIMIT).await?;
        let written = self.write_lookups(db, lookups).await;
        // The connection of any other fault is closed.
        if matches!(written, Ok(()) | Err(Fault::Row(_))) {
            db.stop_acting().await?;
        }
        written
    }

    async fn write_lookups(&self, db: &mut Connection, lookups: Vec<Lookup<'_>>) -> Result<(), Fault> {
        let placed_table = quoted(&self.url, PLACED);
        for mut lookup in lookups {
            let found = db.query_texts(&lookup.query()).await.map_err(Fault::of_table)?;
            let placed = db.query_texts(&lookup.placed_query(&placed_table)).await?;
            self.place(db, &mut lookup, &placed).await?;
            lookup.keep_writable(&found);
            write_and_record(db, &lookup, found, &placed_table).await?;
        }
        Ok(())
    }

    /// Tells a lookup which rows Dibs has written. `placed` is the result of its `placed_query`.
    async fn place(
        &self,
        db: &mut Connection,
        lookup: &mut Lookup<'_>,
        placed: &[TextRow],
    ) -> Result<(), SqlError> {
        lookup.set_placements(placed);
        let Some(query) = lookup.campaigns_query(&quoted(&self.url, "campaigns")) else { return Ok(()) };
        let campaigns = db.query_texts(&query).await?;
        if let Some(query) = lookup.later_wins_query(&campaigns, WINS.map(|name| quoted(&self.url, name))) {
            lookup.mark_reused_keys(&db.query_texts(&query).await?);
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
        let mut db = self.session().await?;
        db.begin().await?;
        let stored = self.lock_coupons(&mut db, coupons).await?;
        self.act_as_shop(&mut db, QUERY_LIMIT).await?;

        let mut insertion = Insertion::default();
        if let Some(mut lookup) = layout.inserting(coupons, stored) {
            let placed_table = quoted(&self.url, PLACED);
            let found = db.query_texts(&lookup.query()).await.map_err(Fault::of_table)?;
            let placed = db.query_texts(&lookup.placed_query(&placed_table)).await?;
            self.place(&mut db, &mut lookup, &placed).await?;
            insertion = lookup.keep_missing(&found);
            if !is_dry_run {
                write_and_record(&mut db, &lookup, found, &placed_table).await?;
            }
        }

        db.stop_acting().await?;
        db.run("COMMIT").await.map_err(LedgerError::from)?;
        db.release();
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
        let mut db = self.session().await?;
        db.begin().await?;
        for coupon in coupons {
            self.write_table(&mut db, layout, Updates::of_one(coupon)).await?;
        }
        db.run("ROLLBACK").await?;
        db.release();
        Ok(())
    }

    /// Fails unless the table takes statements that concern no row.
    pub(super) async fn probe_table(&self) -> Result<(), LedgerError> {
        let mut session = self.session().await?;
        self.begin_as_shop(&mut session).await?;
        for (probe, _) in self.coupon_table().expect("only called with a coupon table").probes() {
            session.run(&probe).await?;
        }
        roll_back(&mut session).await?;
        session.release();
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
        let mut db = self.session().await?;
        self.begin_as_shop(&mut db).await?;
        let mut withdrawing = layout.withdrawing(coupons, LISTS.map(|name| quoted(&self.url, name)));
        let (queries, rows) = withdrawing.queries();
        let found = db.query_texts(&rows).await.map_err(Fault::of_table)?;
        let mut lists = LISTS.map(|_| Vec::new());
        for (list, query) in lists.iter_mut().zip(queries) {
            *list = db.query_texts(&query).await?;
        }

        let [_, _, placed] = &lists;
        self.place(&mut db, &mut withdrawing.lookup, placed).await?;

        let Judged { outcomes, unused, record } = withdrawing.judge(lists, found);
        if let Some((lookup, found)) = unused {
            write_rows(&mut db, &lookup, found).await?;
        }
        if let Some(record) = record {
            db.run(&record).await.map_err(LedgerError::from)?;
        }

        db.stop_acting().await?;
        db.run("COMMIT").await.map_err(LedgerError::from)?;
        db.release();
        Ok(outcomes)
    }

    /// Starts a transaction that has the table's lock for reading, so that its queries do not wait.
    async fn begin_reading(&self, query_limit: Duration) -> Result<Pooled, LedgerError> {
        let mut session = self.session().await?;
        session.begin().await?;
        self.act_as_shop(&mut session, query_limit).await?;
        let layout = self.coupon_table().expect("only called with a coupon table");
        session.run(&layout.lock_query()).await?;
        Ok(session)
    }

    pub(super) async fn query_as_shop(
        &self,
        queries: &[String],
        limit: Duration,
    ) -> Result<Metered<Vec<Vec<TextRow>>>, LedgerError> {
        let mut session = self.begin_reading(limit).await?;
        let start = Instant::now();
        let read = async {
            let mut results = Vec::new();
            for query in queries {
                results.push(session.query_texts(query).await?);
            }
            Ok(results)
        };
        let results = Metered::since(start, read.await);
        Ok(end_reading(session, results).await)
    }

    pub(super) async fn read_rows(
        &self,
        coupons: Vec<Coupon>,
    ) -> Result<Metered<TableComparison>, LedgerError> {
        self.prepare().await?;
        let Some(layout) = self.coupon_table() else {
            return Ok(Metered::free(Ok(TableComparison::default())));
        };
        let (mut comparing, lookups) = layout.comparing(coupons);
        if lookups.is_empty() {
            return Ok(Metered::free(Ok(comparing.result)));
        }

        let mut session = self.begin_reading(QUERY_LIMIT).await?;
        let start = Instant::now();
        let read = async {
            for mut lookup in lookups {
                // In this order, a row that the issuer inserts meanwhile does not look deleted.
                let placed = session.query_texts(&lookup.placed_query(&quoted(&self.url, PLACED))).await?;
                let found = session.query_texts(&lookup.query()).await?;
                self.place(&mut session, &mut lookup, &placed).await?;
                comparing.add(&lookup, &found);
            }
            Ok(comparing.result)
        };
        let comparison = Metered::since(start, read.await);
        Ok(end_reading(session, comparison).await)
    }
}

/// Failed waits for a lock after which the other coupons of a call are postponed.
const LOCK_WAITS: u32 = 4;

/// Runs a query after the savepoint. One that fails has no rows.
async fn ask(db: &mut Connection, query: &str) -> Result<Vec<TextRow>, SqlError> {
    match db.query_texts(query).await {
        Err(_) => db.run("ROLLBACK TO SAVEPOINT question").await.map(|()| Vec::new()),
        rows => rows,
    }
}

/// Returns the connection to the pool, or closes it after an error.
async fn end_reading<T>(mut session: Pooled, read: Metered<T>) -> Metered<T> {
    if read.result.is_ok() && roll_back(&mut session).await.is_ok() {
        session.release();
    }
    read
}

async fn roll_back(db: &mut Connection) -> Result<(), SqlError> {
    db.stop_acting().await?;
    db.run("ROLLBACK").await
}

/// Writes rows, and records in `placed_table` what they have now.
async fn write_and_record(
    db: &mut Connection,
    lookup: &Lookup<'_>,
    found: Vec<TextRow>,
    placed_table: &str,
) -> Result<(), Fault> {
    let found = write_rows(db, lookup, found).await?;
    if let Some(record) = lookup.record(placed_table, &found) {
        db.run(&record).await.map_err(LedgerError::from)?;
    }
    Ok(())
}

/// `found` is the result of the lookup's query. Returns that result after the writes.
async fn write_rows(
    db: &mut Connection,
    lookup: &Lookup<'_>,
    mut found: Vec<TextRow>,
) -> Result<Vec<TextRow>, Fault> {
    let writes = lookup.build_writes(&found).map_err(Fault::Row)?;
    for statement in &writes.statements {
        db.run(statement).await.map_err(Fault::of_table)?;
    }
    if db.dialect() == Dialect::Postgres {
        // The search for a rejected row never commits, so it would miss a deferred constraint or trigger.
        db.run("SET CONSTRAINTS ALL IMMEDIATE").await.map_err(Fault::of_table)?;
    }
    if !writes.statements.is_empty() {
        found = db.query_texts(&lookup.query()).await.map_err(Fault::of_table)?;
        lookup.verify(&writes, &found).map_err(Fault::Row)?;
    }
    Ok(found)
}
