//! Runs the statements for the shop's coupon table.

use std::path::Path;

use dibs_sql::{Dialect, TextRow, sqlite_error};
use rusqlite::{Connection, Result, types::ValueRef};

use super::faults::{name_of, open_error};
use crate::{
    coupon_table::{CouponTable, TableComparison, TableLayout, catalog_query},
    error::OpenError,
    rows::Coupon,
};

/// Checks the settings against the table.
pub(super) fn check(path: &Path, db: &Connection, settings: &CouponTable) -> Result<TableLayout, OpenError> {
    let catalog =
        query_texts(db, &catalog_query(settings, Dialect::Sqlite)).map_err(|e| open_error(path, e))?;
    let layout = TableLayout::new(settings, Dialect::Sqlite, catalog)?;
    for probe in layout.probes() {
        // SQLite has no privileges, so compiling finds every error, without the write lock.
        db.prepare(&probe).map_err(|error| layout.probe_error(name_of(path), sqlite_error(error)))?;
    }
    Ok(layout)
}

pub(super) fn compare(
    db: &Connection,
    layout: &TableLayout,
    coupons: Vec<Coupon>,
) -> Result<TableComparison> {
    let mut comparison = TableComparison::default();
    for lookup in layout.lookups_to_compare(coupons, &mut comparison) {
        comparison.differences.extend(lookup.differences(query_texts(db, &lookup.query())?));
    }
    Ok(comparison)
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
