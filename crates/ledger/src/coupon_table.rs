//! The shop's own table of coupons, which the ledger writes in its transaction (docs/decisions/0031).
//!
//! In reading order: `settings` is what the shop has configured, `layout` checks it against the database, `column` converts
//! values, and `rows` compares coupons with the table. They only build statements, so all databases share them.
//!
//! The statements have literals instead of parameters. PostgreSQL gives a literal the type of its column, also an enum, and
//! refuses a long text that a cast would cut.

mod column;
mod layout;
mod rows;
mod settings;

pub(crate) use layout::{TableLayout, catalog_query};
pub use rows::TableComparison;
pub(crate) use rows::{Lookup, Updates};
pub use settings::CouponTable;
