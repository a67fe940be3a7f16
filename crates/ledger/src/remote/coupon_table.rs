//! Runs the statements for the shop's coupon table.

use dibs_sql::{Connection, DatabaseUrl, Dialect, SqlError};

use super::fault::Fault;
use crate::{
    coupon_table::{CouponTable, Lookup, TableComparison, TableLayout, Updates, catalog_query},
    error::OpenError,
    rows::Coupon,
};

/// Checks the settings against the table. After an error, close the connection.
pub(super) async fn check(
    db: &mut Connection,
    url: &DatabaseUrl,
    settings: &CouponTable,
) -> Result<TableLayout, OpenError> {
    let failed = |error: SqlError| OpenError::Prepare { ledger: url.to_string().into(), error: error.into() };
    let query = catalog_query(settings, db.dialect());
    let catalog = db.query_texts(&query).await.map_err(failed)?;
    let layout = TableLayout::new(settings, db.dialect(), catalog)?;
    // A trigger for whole statements runs even without rows.
    db.begin().await.map_err(failed)?;
    for probe in layout.probes() {
        db.run(&probe).await.map_err(|error| layout.probe_error(url.to_string().into(), error))?;
    }
    db.run("ROLLBACK").await.map_err(failed)?;
    Ok(layout)
}

/// Writes updates in an open transaction.
pub(super) async fn write(db: &mut Connection, layout: &TableLayout, updates: Updates) -> Result<(), Fault> {
    let lookups: Vec<Lookup<'_>> = layout.lookups(updates).map_err(Fault::Row)?;
    if lookups.is_empty() {
        return Ok(());
    }
    db.act_as_application(layout.zone.as_ref()).await?;
    let written = write_rows(db, &lookups).await;
    // The connection of any other fault is closed.
    if matches!(written, Ok(()) | Err(Fault::Row(_))) {
        db.stop_acting().await?;
    }
    written
}

async fn write_rows(db: &mut Connection, lookups: &[Lookup<'_>]) -> Result<(), Fault> {
    for lookup in lookups {
        let found = db.query_texts(&lookup.query()).await.map_err(Fault::of_table)?;
        let writes = lookup.plan(found).map_err(Fault::Row)?;
        for statement in &writes.statements {
            db.run(statement).await.map_err(Fault::of_table)?;
        }
        if db.dialect() == Dialect::Postgres {
            // The search for a refused row never commits, so it would miss a deferred constraint or trigger.
            db.run("SET CONSTRAINTS ALL IMMEDIATE").await.map_err(Fault::of_table)?;
        }
        if !writes.statements.is_empty() {
            let found = db.query_texts(&lookup.query()).await.map_err(Fault::of_table)?;
            lookup.verify(&writes, found).map_err(Fault::Row)?;
        }
    }
    Ok(())
}

/// Whether the table takes statements that concern no row. After an error, close the connection.
pub(super) async fn probe(db: &mut Connection, layout: &TableLayout) -> Result<(), SqlError> {
    db.begin().await?;
    for probe in layout.probes() {
        db.run(&probe).await?;
    }
    db.run("ROLLBACK").await
}

pub(super) async fn compare(
    db: &mut Connection,
    layout: &TableLayout,
    coupons: Vec<Coupon>,
) -> Result<TableComparison, SqlError> {
    let mut comparison = TableComparison::default();
    for lookup in layout.lookups_to_compare(coupons, &mut comparison) {
        let found = db.query_texts(&lookup.query()).await?;
        comparison.differences.extend(lookup.differences(found));
    }
    Ok(comparison)
}
