//! The ledger of a server.

use anyhow::{Context, anyhow, ensure};
use dibs_ledger::{AnyLedger, CouponTable, ServerOptions};
use dibs_relay::{Columns, Outbox};
use dibs_sql::{Connection, DatabaseUrl as LedgerUrl};

/// Prepares a ledger. The first call opens the database.
pub fn open_ledger(
    url: &LedgerUrl,
    options: &ServerOptions,
    table: Option<CouponTable>,
) -> anyhow::Result<AnyLedger> {
    AnyLedger::open_later_with(url, options, table).map_err(|error| anyhow!("the ledger {url}: {error}"))
}

/// Rejects a coupon table with more rows than the ledger has coupons. They may be real, and a log with a test clock would end them.
pub async fn check_table_for_tests(
    url: &LedgerUrl,
    password: Option<&str>,
    table: &CouponTable,
) -> anyhow::Result<()> {
    let name = table.table.quoted(url.dialect());
    let unseen = || format!("a test clock needs to see the rows of the coupon table {name}");
    let mut db = Connection::open(url, password).await.with_context(unseen)?;
    let rows = count(&mut db, &name).await.with_context(unseen)?;
    // A new ledger has no tables yet.
    let coupons = count(&mut db, &url.own_table("coupons").quoted(url.dialect())).await.unwrap_or(0);
    ensure!(
        rows <= coupons,
        "the coupon table {name} has rows that this ledger has not written, and they may be real. Give a test clock a database of its own"
    );
    Ok(())
}

async fn count(db: &mut Connection, table: &str) -> anyhow::Result<u64> {
    let rows = db.query_texts(&format!("SELECT count(*) FROM {table}")).await?;
    Ok(rows.first().and_then(|row| row.first()?.as_deref()).unwrap_or_default().parse()?)
}

/// The outbox of a ledger.
pub(crate) fn outbox_of(ledger: &LedgerUrl, password: Option<String>) -> Outbox {
    Outbox {
        url: ledger.clone(),
        password,
        table: None,
        columns: Columns::default(),
        condition: None,
        mark: None,
        time_zone: None,
        source: None,
        written: None,
    }
}
