//! What a read of the shop's table has cost the database.

use std::time::{Duration, Instant};

use crate::error::LedgerError;

/// The result of a read, with its cost.
pub struct Metered<T> {
    /// What was read, or why that has failed.
    pub result: Result<T, LedgerError>,
    /// Duration of the queries, without the waits for a connection and for the table's lock.
    pub work: Duration,
}

impl<T> Metered<T> {
    /// The result of queries that have begun at `start`.
    pub(crate) fn since(start: Instant, result: Result<T, LedgerError>) -> Metered<T> {
        Metered { result, work: start.elapsed() }
    }

    /// A result that has needed no query.
    pub(crate) fn free(result: Result<T, LedgerError>) -> Metered<T> {
        Metered { result, work: Duration::ZERO }
    }

    /// Turns an error that came before the queries into a result without work.
    pub(crate) fn flatten(outer: Result<Metered<T>, LedgerError>) -> Metered<T> {
        outer.unwrap_or_else(|error| Metered::free(Err(error)))
    }

    pub(crate) fn map<U>(self, convert: impl FnOnce(T) -> U) -> Metered<U> {
        Metered { result: self.result.map(convert), work: self.work }
    }
}
