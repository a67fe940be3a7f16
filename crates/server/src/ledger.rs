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

/// Refuses a coupon table that has rows. They may be real, and a test clock would end them.
pub(crate) async fn check_table_is_empty(
    url: &LedgerUrl,
    password: Option<&str>,
    table: &CouponTable,
) -> anyhow::Result<()> {
    let name = table.table.quoted(url.dialect());
    let read = async {
        Connection::open(url, password).await?.query_texts(&format!("SELECT 1 FROM {name} LIMIT 1")).await
    };
    let rows = read
        .await
        .with_context(|| format!("--test-clock needs to see that the coupon table {name} is empty"))?;
    ensure!(
        rows.is_empty(),
        "the coupon table {name} has rows, which may be real. A new folder with --test-clock needs an empty table"
    );
    Ok(())
}

/// The outbox of a ledger.
pub(crate) fn outbox_of(ledger: &LedgerUrl, password: Option<String>) -> Outbox {
    Outbox {
        url: ledger.clone(),
        password,
        table: None,
        columns: Columns::default(),
        condition: None,
        time_zone: None,
        source: None,
        written: None,
    }
}
