//! The database under test.

use std::future::Future;

use dibs_ledger::Ledger;

/// Creates ledgers for one check.
pub trait Database {
    /// The implementation under test.
    type Ledger: Ledger;

    /// Opens the ledger. The first time it is empty. Later it contains all committed data.
    fn open(&self) -> impl Future<Output = Self::Ledger>;

    /// Whether committed data survives `close`. False for databases in memory.
    fn survives_close(&self) -> bool;
}
