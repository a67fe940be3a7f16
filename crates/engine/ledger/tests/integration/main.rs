//! The SQLite ledger. `servers` tests the other databases.

mod crash;
mod files;
mod sqlite;
