//! The options of a ledger in a database server.

use dibs_sql::Password;

/// How to connect to a database server. An SQLite ledger ignores it.
#[derive(Clone)]
pub struct ServerOptions {
    /// Replaces the password in the URL.
    pub password: Option<Password>,
    /// Maximum number of connections of this process, at least 1.
    pub connections: usize,
    /// Whether the server may be read-only, as for an audit.
    pub accepts_replica: bool,
}

impl Default for ServerOptions {
    fn default() -> Self {
        ServerOptions { password: None, connections: 4, accepts_replica: false }
    }
}
