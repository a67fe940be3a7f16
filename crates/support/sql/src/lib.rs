//! The only place that connects to databases: PostgreSQL, MySQL, MariaDB and SQLite files.
//!
//! In reading order:
//!
//! - [`DatabaseUrl`]: where a database is, and how the connection is protected (`tls`).
//! - [`Connection`]: runs statements. There is one type for all databases. [`Pool`] limits the connections of
//!   a process. `session` has the limits and settings of all sessions.
//! - [`Sql`]: a statement with its parameters. `script` sends several statements in one round trip.
//! - [`Dialect`]: what differs between the databases. It is the only place that quotes names and strings.
//! - [`Table`] and [`Column`]: the database tells the exact type of each column.
//! - [`SqlError`]: sorted by what the caller should do.
//!
//! Public async functions return boxed futures. Otherwise each crate that awaits them would compile them
//! again.

mod advice;
mod column;
mod connection;
mod dialect;
mod error;
mod insert;
mod mysql;
mod password;
mod pool;
mod postgres;
mod postgres_tls;
mod primary;
mod rules;
mod script;
mod session;
mod sqlite;
mod statement;
mod table;
mod tls;
mod url;
mod value;

pub use advice::{Advice, Login};
pub use column::Column;
pub use connection::{ConnectOptions, Connection, MIGRATION_LOCK};
pub use dialect::Dialect;
pub use error::{SqlError, TransientCause};
pub use insert::{IfExists, Insert, Type};
pub use password::Password;
pub use pool::{Pool, Pooled};
pub use rules::ColumnRules;
pub use script::ScriptResult;
pub use session::Application;
pub use sqlite::sqlite_error;
pub use statement::Sql;
pub use table::Table;
pub use url::{Address, DatabaseUrl, split_parameters, without_password};
pub use value::{Rows, TextRow, Value, into_texts};
