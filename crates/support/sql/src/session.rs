//! The limits and settings of every session in a database server.
//!
//! The server must end a statement before Dibs gives it up. It does not notice that a waiting client has
//! left, so abandoned statements would pile up and use the shop's connections.
//!
//! Nothing stays in a PostgreSQL session, because a pooler may share it. So its settings are those of a
//! transaction or of one statement.

use std::time::Duration;

use jiff::tz::TimeZone;

use crate::dialect::Dialect;

/// Longest wait for the lock of a row or of a table.
const LOCK_SECONDS: u32 = 5;
/// The same in the shop's table, whose other users queue behind a waiting statement.
const APPLICATION_LOCK_SECONDS: u32 = 1;
/// Time without a statement after which the server ends a transaction. If this process is suspended, another
/// node can then write its coupons within 10 s.
pub(crate) const SUSPENDED_SECONDS: u32 = 7;
/// The same for the session that has a relay's lock.
const SUSPENDED_RELAY_SECONDS: u32 = 5;
/// How long a MySQL session outside a pool may be idle. It waits while another database scans a large table.
const IDLE_SECONDS: u32 = 8 * 3_600;

/// The zone of Dibs' own sessions in MySQL.
const UTC: &str = "'+00:00'";

/// What the sessions of another application have set.
#[derive(Clone, Copy)]
pub struct Application<'a> {
    /// Its time zone, which PostgreSQL's JDBC driver gives each session.
    pub zone: Option<&'a TimeZone>,
    /// A schema that comes before the search path of the role, in PostgreSQL.
    pub first_schema: Option<&'a str>,
    /// A schema that comes after it.
    pub last_schema: Option<&'a str>,
    /// Time after which the server ends a query, unless its own limit is lower.
    pub query_limit: Duration,
}

/// The first statements of a MySQL session. The server's global values are those of the shop, so this sets
/// each one that changes what a statement does.
pub(crate) fn mysql_setup() -> [String; 3] {
    [
        // A server can ignore the character set of the handshake, or replace it in `init_connect`.
        "SET NAMES utf8mb4".to_owned(),
        // `sql_safe_updates` rejects an UPDATE without a key, `sql_select_limit` cuts a result silently, and
        // `max_join_size` rejects a count unless `sql_big_selects` is set.
        format!(
            "SET SESSION sql_mode = 'STRICT_ALL_TABLES,NO_ENGINE_SUBSTITUTION', autocommit = 1, sql_safe_updates = 0, \
             sql_select_limit = {}, sql_big_selects = 1, wait_timeout = {SUSPENDED_SECONDS}, {}",
            u64::MAX,
            mysql_times(UTC, LOCK_SECONDS)
        ),
        "SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED".to_owned(),
    ]
}

/// InnoDB's timeout covers only rows. `ALTER TABLE` and `LOCK TABLES` hold a metadata lock, for which MySQL
/// waits a year by default, and MariaDB a day.
fn mysql_times(zone: &str, lock_seconds: u32) -> String {
    format!(
        "time_zone = {zone}, innodb_lock_wait_timeout = {lock_seconds}, lock_wait_timeout = {lock_seconds}"
    )
}

/// Selects the time limit of a query in ms, which is 0 without one.
pub(crate) fn mysql_query_limit(dialect: Dialect) -> &'static str {
    match dialect {
        Dialect::MariaDb => "SELECT CAST(@@max_statement_time * 1000 AS SIGNED)",
        _ => "SELECT @@max_execution_time",
    }
}

fn assign_query_limit(dialect: Dialect, limit: Duration) -> String {
    match dialect {
        Dialect::MariaDb => format!("max_statement_time = {}", limit.as_secs_f64()),
        _ => format!("max_execution_time = {}", limit.as_millis()),
    }
}

/// Undoes [`Application::mysql_settings`]. `usual_limit` is the result of [`mysql_query_limit`].
pub(crate) fn mysql_own_settings(dialect: Dialect, usual_limit: Duration) -> String {
    format!("SET SESSION {}, {}", mysql_times(UTC, LOCK_SECONDS), assign_query_limit(dialect, usual_limit))
}

pub(crate) fn mysql_long_idle() -> String {
    format!("SET SESSION wait_timeout = {IDLE_SECONDS}")
}

impl Dialect {
    /// The statements that start a transaction of Dibs.
    pub fn begin(self) -> Vec<String> {
        match self {
            Dialect::Postgres => vec![
                "BEGIN ISOLATION LEVEL READ COMMITTED".to_owned(),
                format!("SET LOCAL lock_timeout = '{LOCK_SECONDS}s'"),
                format!("SET LOCAL idle_in_transaction_session_timeout = '{SUSPENDED_SECONDS}s'"),
            ],
            Dialect::Mysql | Dialect::MariaDb => vec!["START TRANSACTION".to_owned()],
            Dialect::Sqlite => vec!["BEGIN IMMEDIATE".to_owned()],
        }
    }

    /// A condition that is always true, and gives a write outside a transaction its settings.
    ///
    /// Its commit waits for synchronous replicas, whatever the server's default. MySQL has that setting only
    /// for the whole server.
    pub fn durable_write(self) -> String {
        if self != Dialect::Postgres {
            return "TRUE".to_owned();
        }
        format!(
            "set_config('lock_timeout', '{LOCK_SECONDS}s', true) <> '' AND set_config('synchronous_commit', \
             CASE current_setting('synchronous_commit') WHEN 'remote_apply' THEN 'remote_apply' ELSE 'on' END, true) <> ''"
        )
    }

    /// The settings of the MySQL session, or of each PostgreSQL transaction, that has a relay's lock.
    ///
    /// The server ends the session of a suspended relay, and with it the lock. A statement that waits for
    /// events lasts two seconds, so it has no time limit.
    pub fn relay_settings(self) -> String {
        if self != Dialect::Postgres {
            let no_limit = assign_query_limit(self, Duration::ZERO);
            return format!("SET SESSION wait_timeout = {SUSPENDED_RELAY_SECONDS}, {no_limit}");
        }
        // `transaction_timeout` exists since PostgreSQL 17.
        format!(
            "SET LOCAL idle_in_transaction_session_timeout = '{SUSPENDED_RELAY_SECONDS}s'; SET LOCAL statement_timeout = 0; \
             SELECT set_config('transaction_timeout', '0', true) WHERE current_setting('transaction_timeout', true) <> '0'"
        )
    }
}

impl Application<'_> {
    /// Gives the session the offset that its `usual_zone` has now. In the zone itself, one hour of a year
    /// would be ambiguous. `usual_limit` is the result of [`mysql_query_limit`].
    pub(crate) fn mysql_settings(self, dialect: Dialect, usual_zone: &str, usual_limit: Duration) -> String {
        let now = format!("CONVERT_TZ(UTC_TIMESTAMP(), {UTC}, {})", dialect.quote_text(usual_zone));
        let offset = format!(
            "CONCAT(IF({now} < UTC_TIMESTAMP(), '', '+'), TIME_FORMAT(TIMEDIFF({now}, UTC_TIMESTAMP()), '%H:%i'))"
        );
        let limit = if usual_limit.is_zero() { self.query_limit } else { usual_limit.min(self.query_limit) };
        let times = mysql_times(&offset, APPLICATION_LOCK_SECONDS);
        format!("SET SESSION {times}, {}", assign_query_limit(dialect, limit))
    }

    /// Statements whose effect ends with the transaction.
    pub(crate) fn postgres_settings(self) -> Vec<String> {
        let text = |text: &str| Dialect::Postgres.quote_text(text);
        let limit = format!("'{}ms'", self.query_limit.as_millis());
        let mut statements = vec![
            format!("SET LOCAL lock_timeout = '{APPLICATION_LOCK_SECONDS}s'"),
            format!(
                "SELECT set_config('statement_timeout', {limit}, true) \
                 WHERE current_setting('statement_timeout')::interval NOT BETWEEN '1ms' AND {limit}"
            ),
        ];

        if let Some(name) = self.zone.and_then(TimeZone::iana_name) {
            statements.push(format!("SET LOCAL TIME ZONE {}", text(name)));
        }
        if self.first_schema.or(self.last_schema).is_some() {
            let [first, last] = [self.first_schema, self.last_schema]
                .map(|name| name.map_or("NULL".into(), |name| text(&Dialect::Postgres.quote(name))));
            let path =
                format!("concat_ws(', ', {first}, nullif(current_setting('search_path'), ''), {last})");
            statements.push(format!("SELECT set_config('search_path', {path}, true)"));
        }
        statements
    }
}
