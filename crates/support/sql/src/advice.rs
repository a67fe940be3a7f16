//! What an error advises if the user lacks a privilege.

use std::sync::Arc;

/// Words the advice for a connection that works in other tables than those of a Dibs server.
pub type Advice = Arc<dyn Fn(&Login<'_>) -> String + Send + Sync>;

/// Who lacks the privilege.
pub struct Login<'a> {
    /// The account as `GRANT` names it, with its quotes.
    pub account: &'a str,
    /// The database of the connection in MySQL, where it is the default schema.
    pub schema: Option<&'a str>,
}
