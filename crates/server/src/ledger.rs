//! The ledger of a server.

use anyhow::anyhow;
use dibs_ledger::{AnyLedger, CouponTable, ServerOptions};
use dibs_relay::{Columns, Outbox};
use dibs_sql::{DatabaseUrl as LedgerUrl, Password};

/// Prepares a ledger. The first call opens the database.
pub fn open_ledger(
    url: &LedgerUrl,
    options: &ServerOptions,
    table: Option<CouponTable>,
) -> anyhow::Result<AnyLedger> {
    AnyLedger::open_later_with(url, options, table).map_err(|error| anyhow!("the ledger {url}: {error}"))
}

/// The outbox of a ledger.
pub(crate) fn outbox_of(ledger: &LedgerUrl, password: Option<Password>) -> Outbox {
    Outbox {
        url: ledger.clone(),
        password,
        table: None,
        columns: Columns::default(),
        condition: None,
        mark: None,
        confirms_deletion: false,
        time_zone: None,
        source: None,
        written: None,
    }
}
