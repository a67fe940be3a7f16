//! The shop's own table of coupons, which the ledger writes in its transaction (docs/decisions/0031).
//!
//! In reading order: `source`, `key` and `settings` are what the shop has configured, `layout` checks them against the database, `column` converts
//! values, `life` tries them all, `rows` compares coupons with the table, and `usage` reads what the shop has done
//! with them. They only build statements, so all databases share them.
//!
//! The statements have literals instead of parameters. PostgreSQL gives a literal the type of its column, also an enum, and
//! refuses a long text that a cast would cut.

mod column;
mod key;
mod layout;
mod life;
mod listed;
mod rows;
mod sequence;
mod settings;
mod source;
mod usage;

pub use key::TableKey;
pub(crate) use layout::{TableLayout, catalog_query};
pub use rows::TableComparison;
pub(crate) use rows::{Lookup, ROWS_PER_STATEMENT, Updates};
pub use settings::CouponTable;
pub use usage::Withdrawal;
pub(crate) use usage::{Judged, LISTS, PLACED};
