//! Several statements in one round trip (docs/decisions/0085).
//!
//! A *script* is one message with the text of all its statements. So it has literals instead of parameters,
//! and a pooler cannot give a part of it to another session.

use crate::{error::SqlError, value::Rows};

/// How far a script has run.
pub struct ScriptResult {
    /// The rows of each statement that has succeeded. A server returns numbers and times as its own text.
    pub results: Vec<Rows>,
    /// Why the next statement has failed. The later ones have not run, unless the connection is lost.
    pub error: Option<SqlError>,
}

impl ScriptResult {
    /// The rows of all statements.
    ///
    /// # Errors
    ///
    /// That of the statement which has failed.
    pub fn complete(self) -> Result<Vec<Rows>, SqlError> {
        self.error.map_or(Ok(self.results), Err)
    }
}
