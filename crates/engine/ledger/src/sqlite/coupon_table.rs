//! Runs the statements for the shop's coupon table.

use std::path::Path;

use dibs_sql::{Dialect, TextRow, sqlite_error};
use rusqlite::{Connection, Result, TransactionBehavior, types::ValueRef};

use super::{
    faults::{Fault, name_of, open_error},
    read,
};
use crate::{
    coupon_table::{
        CouponTable, Insertion, Judged, LISTS, Lookup, PLACED, ROWS_PER_STATEMENT, TableComparison,
        TableLayout, Updates, WINS, Withdrawal, catalog_query, constraints_query,
    },
    error::{LedgerError, OpenError},
    rows::Coupon,
};

/// Checks the settings against the table, as [`CouponTable::admit`] describes.
pub(super) fn open(path: &Path, db: &Connection, settings: &CouponTable) -> Result<TableLayout, OpenError> {
    let is_known = !query_texts(db, &settings.known_query("progress"))
        .map_err(|error| open_error(path, error))?
        .is_empty();
    settings.admit(inspect(path, db, settings, None), is_known, name_of(path))
}

/// Reads the table's layout, and why it would reject a part of the life of every coupon or of this one.
pub(super) fn inspect(
    path: &Path,
    db: &Connection,
    settings: &CouponTable,
    coupon: Option<&Coupon>,
) -> Result<(TableLayout, Option<String>), OpenError> {
    let query = |sql: &str| query_texts(db, sql).map_err(|error| open_error(path, error));
    let layout =
        TableLayout::new(settings, Dialect::Sqlite, query(&catalog_query(settings, Dialect::Sqlite))?)?;
    for (probe, column) in layout.probes() {
        // SQLite has no privileges, so compiling finds every error, without the write lock.
        db.prepare(&probe).map_err(|error| layout.probe_error(name_of(path), column, sqlite_error(error)))?;
    }

    let constraints = query(&constraints_query(settings, Dialect::Sqlite))?;
    let mut questions = layout.questions(&constraints, coupon).into_iter();
    let refusal = questions.find(|question| query(&question.query).is_ok_and(|rows| !rows.is_empty()));
    let problem = layout.overflow(coupon).or(refusal.map(|question| question.problem));
    layout.log_inspection(coupon, problem.is_none());
    Ok((layout, problem))
}

pub(super) fn withdraw(
    db: &mut Connection,
    layout: &TableLayout,
    coupons: &[Coupon],
) -> Result<Vec<Withdrawal>, LedgerError> {
    let mut outcomes = Vec::new();
    for some in coupons.chunks(ROWS_PER_STATEMENT) {
        match try_withdraw(db, layout, some).map_err(|fault| fault.at_offset(0)) {
            Err(LedgerError::Permanent { reason, .. }) if some.len() == 1 => {
                outcomes.push(Withdrawal::refused(&some[0], &reason))
            }
            Err(LedgerError::Permanent { .. }) => {
                for one in some.chunks(1) {
                    outcomes.extend(withdraw(db, layout, one)?);
                }
            }
            other => outcomes.extend(other?),
        }
    }
    Ok(outcomes)
}

fn try_withdraw(
    db: &mut Connection,
    layout: &TableLayout,
    coupons: &[Coupon],
) -> Result<Vec<Withdrawal>, Fault> {
    let tx = db.transaction_with_behavior(TransactionBehavior::Immediate)?;
    let mut withdrawing = layout.withdrawing(coupons, LISTS.map(String::from));
    let (lists, rows) = withdrawing.queries();
    let [stored, withdrawn, placed] = lists.map(|query| query_texts(&tx, &query));
    let placed = placed?;
    place(&tx, &mut withdrawing.lookup, &placed)?;
    let Judged { outcomes, unused, record } =
        withdrawing.judge([stored?, withdrawn?, placed], query_texts(&tx, &rows)?);

    if let Some((lookup, found)) = unused {
        write_rows(&tx, &lookup, found)?;
    }
    if let Some(record) = record {
        tx.execute_batch(&record)?;
    }
    tx.commit()?;
    Ok(outcomes)
}

/// See [`crate::AnyLedger::try_rows`].
pub(super) fn try_rows(db: &mut Connection, layout: &TableLayout, coupons: &[Coupon]) -> Result<(), Fault> {
    let tx = db.transaction_with_behavior(TransactionBehavior::Immediate)?;
    for coupon in coupons {
        for lookup in layout.lookups(Updates::of_one(coupon)).map_err(Fault::Poison)? {
            write(&tx, lookup)?;
        }
    }
    Ok(tx.rollback()?)
}

/// Tells a lookup which rows Dibs has written. `placed` is the result of its `placed_query`.
fn place(db: &Connection, lookup: &mut Lookup<'_>, placed: &[TextRow]) -> Result<()> {
    lookup.set_placements(placed);
    let Some(query) = lookup.campaigns_query("campaigns") else { return Ok(()) };
    if let Some(query) = lookup.later_wins_query(&query_texts(db, &query)?, WINS.map(String::from)) {
        lookup.mark_reused_keys(&query_texts(db, &query)?);
    }
    Ok(())
}

/// Writes coupons to the shop's table.
pub(super) fn write(db: &Connection, mut lookup: Lookup<'_>) -> Result<(), Fault> {
    let found = query_texts(db, &lookup.query())?;
    let placed = query_texts(db, &lookup.placed_query(PLACED))?;
    place(db, &mut lookup, &placed)?;
    lookup.keep_writable(&found);
    write_and_record(db, &lookup, found)
}

/// See [`crate::AnyLedger::insert_missing_rows`].
pub(super) fn insert_missing(
    db: &mut Connection,
    layout: &TableLayout,
    coupons: &[Coupon],
    is_dry_run: bool,
) -> Result<Insertion, Fault> {
    let tx = db.transaction_with_behavior(TransactionBehavior::Immediate)?;
    let mut stored = Vec::new();
    for coupon in coupons {
        stored.extend(read::coupon_by_rank(&tx, &coupon.campaign, coupon.rank)?);
    }
    let Some(mut lookup) = layout.inserting(coupons, stored) else { return Ok(Insertion::default()) };

    let found = query_texts(&tx, &lookup.query())?;
    let placed = query_texts(&tx, &lookup.placed_query(PLACED))?;
    place(&tx, &mut lookup, &placed)?;
    let insertion = lookup.keep_missing(&found);
    if !is_dry_run {
        write_and_record(&tx, &lookup, found)?;
        tx.commit()?;
    }
    Ok(insertion)
}

/// Writes rows, and records in the ledger what they have now.
fn write_and_record(db: &Connection, lookup: &Lookup<'_>, found: Vec<TextRow>) -> Result<(), Fault> {
    let found = write_rows(db, lookup, found)?;
    if let Some(record) = lookup.record(PLACED, &found) {
        db.execute_batch(&record)?;
    }
    Ok(())
}

/// `found` is the result of the lookup's query. Returns that result after the writes.
fn write_rows(db: &Connection, lookup: &Lookup<'_>, mut found: Vec<TextRow>) -> Result<Vec<TextRow>, Fault> {
    let writes = lookup.build_writes(&found).map_err(Fault::Poison)?;
    if !writes.statements.is_empty() {
        for statement in &writes.statements {
            db.execute_batch(statement)?;
        }
        found = query_texts(db, &lookup.query())?;
        lookup.verify(&writes, &found).map_err(Fault::Poison)?;
    }
    Ok(found)
}

pub(super) fn compare(
    db: &Connection,
    layout: &TableLayout,
    coupons: Vec<Coupon>,
) -> Result<TableComparison> {
    // Both queries see the same commits.
    let snapshot = db.unchecked_transaction()?;
    let (mut comparing, lookups) = layout.comparing(coupons);
    for mut lookup in lookups {
        let placed = query_texts(&snapshot, &lookup.placed_query(PLACED))?;
        let found = query_texts(&snapshot, &lookup.query())?;
        place(&snapshot, &mut lookup, &placed)?;
        comparing.add(&lookup, &found);
    }
    Ok(comparing.result)
}

pub(super) fn query_texts(db: &Connection, sql: &str) -> Result<Vec<TextRow>> {
    let text = |value: ValueRef<'_>| match value {
        ValueRef::Null => None,
        ValueRef::Integer(number) => Some(number.to_string()),
        ValueRef::Real(number) => Some(number.to_string()),
        ValueRef::Text(bytes) | ValueRef::Blob(bytes) => Some(String::from_utf8_lossy(bytes).into_owned()),
    };
    let mut statement = db.prepare(sql)?;
    let width = statement.column_count();
    statement.query_map([], |row| (0..width).map(|index| row.get_ref(index).map(text)).collect())?.collect()
}
