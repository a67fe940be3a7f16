//! A transaction that takes as few round trips as its logic allows (docs/decisions/0085).
//!
//! It buffers statements until the caller needs a result, and then sends them as one script. So an error can
//! come from any buffered statement. The [`Suspect`] of that statement classifies it.

use std::mem;

use dibs_sql::{Application, Dialect, Insert, Pooled, Rows, TextRow, Value, into_texts};

use super::fault::{Fault, Suspect};

/// Most rows that an insert adds to a script. More are faster as parameters, in a round trip of their own.
const SCRIPTED_ROWS: usize = 16;

/// Identifies a statement of a transaction. Its rows can be taken once.
pub(super) struct StatementId(usize);

/// An open transaction. Dropping it closes the connection.
pub(super) struct Transaction {
    db: Pooled,
    unsent: Vec<(String, Suspect)>,
    /// The rows of each statement that was sent, by [`StatementId`].
    results: Vec<Rows>,
    /// Whether the statements so far leave the session with the settings of another application.
    is_acting: bool,
    has_ended: bool,
}

impl Transaction {
    pub(super) fn begin(db: Pooled) -> Transaction {
        let begin = db.dialect().begin();
        let mut transaction =
            Transaction { db, unsent: Vec::new(), results: Vec::new(), is_acting: false, has_ended: false };
        transaction.push_all(Suspect::Row, begin);
        transaction
    }

    pub(super) fn dialect(&self) -> Dialect {
        self.db.dialect()
    }

    /// Adds a statement to the next round trip.
    pub(super) fn push(&mut self, suspect: Suspect, statement: String) -> StatementId {
        self.unsent.push((statement, suspect));
        StatementId(self.results.len() + self.unsent.len() - 1)
    }

    pub(super) fn push_all(&mut self, suspect: Suspect, statements: impl IntoIterator<Item = String>) {
        self.unsent.extend(statements.into_iter().map(|statement| (statement, suspect)));
    }

    /// `values` are the rows, one after the other.
    pub(super) async fn insert(&mut self, into: &Insert<'_>, values: &[Value<'_>]) -> Result<(), Fault> {
        if values.len() <= SCRIPTED_ROWS * into.columns.len() {
            self.push(Suspect::Row, into.with_literals(self.dialect(), values));
            return Ok(());
        }
        self.send().await?;
        Ok(self.db.insert(into, values).await?)
    }

    /// See [`dibs_sql::Connection::settings_of`].
    pub(super) fn act_as(&mut self, application: Application<'_>) {
        self.is_acting = true;
        self.push_all(Suspect::Row, self.db.settings_of(application));
    }

    pub(super) fn stop_acting(&mut self) {
        if mem::take(&mut self.is_acting) {
            self.push_all(Suspect::Row, self.db.own_settings());
        }
    }

    /// Runs the buffered statements. After an error, only [`Transaction::abandon`] is allowed.
    async fn send(&mut self) -> Result<(), Fault> {
        if self.unsent.is_empty() {
            return Ok(());
        }

        let (statements, suspects): (Vec<_>, Vec<_>) = mem::take(&mut self.unsent).into_iter().unzip();
        let script = self.db.run_script(&statements).await;
        if let Some(error) = script.error {
            // A connection can break after the last result.
            let suspect = suspects.get(script.results.len()).unwrap_or(&Suspect::Ledger);
            return Err(suspect.blame(error));
        }
        self.results.extend(script.results);
        Ok(())
    }

    /// Takes the result of a statement. That needs a round trip unless it was sent already.
    pub(super) async fn rows(&mut self, StatementId(index): StatementId) -> Result<Rows, Fault> {
        if index >= self.results.len() {
            self.send().await?;
        }
        Ok(mem::take(&mut self.results[index]))
    }

    pub(super) async fn texts(&mut self, asked: StatementId) -> Result<Vec<TextRow>, Fault> {
        self.rows(asked).await.map(into_texts)
    }

    /// Runs a query now.
    pub(super) async fn query(&mut self, suspect: Suspect, query: String) -> Result<Vec<TextRow>, Fault> {
        let asked = self.push(suspect, query);
        self.texts(asked).await
    }

    pub(super) async fn commit(&mut self, suspect: Suspect) -> Result<(), Fault> {
        self.end(suspect, "COMMIT").await
    }

    /// Runs the buffered statements, and rolls back. Results stay available. A second call does nothing.
    pub(super) async fn roll_back(&mut self) -> Result<(), Fault> {
        self.end(Suspect::Ledger, "ROLLBACK").await
    }

    /// Rolls back after an error that leaves the connection usable.
    pub(super) async fn abandon(&mut self) -> Result<(), Fault> {
        self.unsent.clear();
        // The error may have come before the statement that restores the settings.
        self.is_acting = true;
        self.has_ended = false;
        self.roll_back().await
    }

    async fn end(&mut self, suspect: Suspect, statement: &str) -> Result<(), Fault> {
        if mem::replace(&mut self.has_ended, true) {
            return Ok(());
        }
        self.stop_acting();
        self.push(suspect, statement.to_owned());
        self.send().await
    }

    /// Returns the connection to the pool, after the transaction has ended without an error.
    pub(super) fn release(self) {
        assert!(self.has_ended, "a connection of the pool is in no transaction");
        self.db.release();
    }
}
