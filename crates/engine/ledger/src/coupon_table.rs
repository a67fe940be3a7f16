//! The shop's own table of coupons, which the ledger writes in its transaction (docs/decisions/0031).
//!
//! In reading order: `source`, `key` and `settings` are what the shop has configured, `layout`
//! checks them against the database, `column` converts values, `life` tries them all, `query` finds the rows
//! of coupons, `rows` writes them, `written` remembers that, `identity` and `reuse` recognise their rows,
//! `usage` reads and withdraws a use, and `comparison` tells what the rows say. `count` counts them, and
//! `missing` inserts lost ones. They only build statements, so all databases share them.
//!
//! The statements have literals instead of parameters. PostgreSQL gives a literal the type of its column,
//! also an enum, and rejects a long text that a cast would cut.

mod column;
mod comparison;
mod count;
mod foreign_keys;
mod identity;
mod key;
mod layout;
mod life;
mod listed;
mod missing;
mod placement;
mod query;
mod reading;
mod reuse;
mod rows;
mod sequence;
mod settings;
mod source;
mod uncancelled;
mod unique;
mod usage;
mod written;

pub(crate) use comparison::Comparing;
pub use comparison::TableComparison;
pub use count::{CouponRows, KeyRows, OwnRows};
pub use foreign_keys::ReferenceProblem;
pub(crate) use foreign_keys::foreign_key_query;
pub use key::{CampaignKeys, TableKey};
pub(crate) use layout::{TableLayout, catalog_query};
pub(crate) use life::constraints_query;
pub use missing::Insertion;
pub(crate) use missing::read_undecided;
pub use reading::{Reading, RowState};
pub(crate) use reuse::WINS;
pub(crate) use rows::{Before, Lookup, ROWS_PER_STATEMENT, Updates};
pub use settings::{Checkout, CouponTable};
pub use uncancelled::UncancelledRows;
pub(crate) use unique::{read_unique_keys, unique_query};
pub(crate) use usage::{Judged, LISTS};
pub use usage::{Usage, Withdrawal};
pub(crate) use written::PLACED;
