//! Publishes the rows of an outbox table, and deletes or marks them. The table belongs to Dibs or to any
//! other service.
//!
//! In reading order:
//!
//! - [`Outbox`] and [`Columns`] (`table`): where the events are.
//! - `layout`: what the database tells about the table. `order` finds the column that sorts the events,
//!   `column` compares values, and `zone` knows what times mean. Where any of this is not clear, the relay
//!   stops. `unread` asks the user about the other columns, and `rights` says which privileges to grant.
//! - `source`: reads events, deletes or marks them (`completion`, `mark`), and waits for new ones (`wait`).
//!   `lock`, `transaction` and `lease` make one relay the active one, and `identity` makes the ids of events
//!   unique. `numbering` notices when a server uses ids again.
//! - [`Target`]: where events go. `kafka` and `webhook` deliver them.
//! - [`Relay`]: the loop. `refused` has the events that the target does not accept, and [`Errors`] shows them
//!   to people, who can `skip` them. [`RefusedEvents`] does the same for a server, which opens a connection
//!   for each call. `throttle` keeps a repeated error from filling the log.
//!
//! A relay publishes every row that it can see, and then deletes or marks it. So it never loses an event,
//! however late its transaction commits. After a crash it publishes at most [`MAX_DUPLICATES`] events again,
//! with the same ids.

mod cascade;
mod column;
mod completion;
mod errors;
mod event;
mod identity;
mod kafka;
mod layout;
mod lease;
mod lock;
mod mark;
mod numbering;
mod order;
mod refused;
mod refused_events;
mod relay;
mod rights;
mod skip;
mod source;
mod table;
mod throttle;
mod transaction;
mod unread;
mod wait;
mod webhook;
mod zone;

pub use errors::{BlockedEvent, Doubt, Errors, RefusalCause};
pub use event::Event;
pub use kafka::{AGGREGATE_TYPE, Envelope, KafkaTarget, RecordKey};
pub use refused_events::{RefusedEvents, RetriedEvent, Retry};
pub use relay::{MAX_DUPLICATES, Relay, Target};
pub use table::{Columns, Outbox, recognize_column};
pub use webhook::{WebhookSecret, WebhookTarget};

use dibs_sql::{Connection, SqlError};
use futures_util::future::BoxFuture;

impl Outbox {
    /// Connects to the database. An error about a missing privilege says what this relay needs.
    ///
    /// # Errors
    /// If the database cannot be used.
    pub fn connect(&self) -> BoxFuture<'_, Result<Connection, SqlError>> {
        // The outbox of Dibs has the user of the ledger, and its advice.
        let advice = self.table.is_some().then(|| rights::advice(self));
        Connection::open_with_advice(&self.url, self.password.as_ref(), advice)
    }
}

/// Why a relay stopped, or a call failed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum RelayError {
    /// The database cannot be used now. Try again.
    #[error("the outbox is not available: {0}")]
    Database(SqlError),
    /// The table does not exist, or it is not clear how to publish it without a loss.
    #[error("{0}")]
    Table(String),
    /// The table was altered while the relay read it. Try again, which checks the new columns.
    #[error("the columns of the outbox have changed")]
    ColumnsChanged,
}

impl From<SqlError> for RelayError {
    fn from(error: SqlError) -> RelayError {
        RelayError::Database(error)
    }
}

/// The names of the tables that every relay needs beside its outbox, and the statements that create them.
pub fn relay_tables(url: &dibs_sql::DatabaseUrl) -> [(&'static str, String); 2] {
    [("dibs_relays", identity::COLUMNS), ("dibs_relay_errors", errors::DEFINITION)].map(|(name, columns)| {
        (
            name,
            format!("CREATE TABLE IF NOT EXISTS {} ({columns})", url.own_table(name).quoted(url.dialect())),
        )
    })
}
