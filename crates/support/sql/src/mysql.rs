//! Connections to MySQL 8 or later and MariaDB 10.11 or later.

use std::{
    ops::{Deref, DerefMut},
    time::Duration,
};

use mysql_async::{
    ClientIdentity, Column, Conn, DriverError, Error, IoError, Opts, OptsBuilder, Params, Row, SslOpts,
    Value as MyValue, prelude::Queryable,
};

use crate::{
    advice::{Advice, Login},
    dialect::Dialect,
    error::{SqlError, TransientCause},
    insert::Insert,
    session::{self, Application},
    tls::{Tls, TlsMode, certificate_problem, has_other_name},
    url::Address,
    value::{Rows, Value},
};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Numbers of rows in one INSERT. With few different statements, the server prepares each one only once.
const ROWS_PER_INSERT: [usize; 4] = [512, 64, 8, 1];
/// Bytes of a packet beside its statements or the values of its parameters, at most.
const PACKET_OVERHEAD: usize = 1_024;

/// How to connect to a MySQL or MariaDB server.
pub(crate) struct MysqlOptions {
    opts: Opts,
    /// Whether to connect without TLS if the server does not support it.
    tls_is_optional: bool,
    /// Whether the certificate may have another name.
    needs_only_authority: bool,
}

impl MysqlOptions {
    /// # Errors
    ///
    /// The message names the invalid parameter. It never contains the password.
    pub(crate) fn new(address: &Address) -> Result<MysqlOptions, String> {
        let opts = Opts::from_url(address.url()).map_err(|e| e.to_string())?;
        if opts.db_name().is_none() {
            return Err("the name of the database is missing: mysql://USER@HOST/DATABASE".to_owned());
        }

        // A socket would bypass the address and its TLS settings.
        let mut builder = OptsBuilder::from_opts(opts).prefer_socket(false);
        let Tls { mode, root_certificates, certificate, key } = address.tls().clone();
        if mode != TlsMode::Disable {
            let mut tls = SslOpts::default()
                .with_disable_built_in_roots(root_certificates.is_some())
                .with_danger_accept_invalid_certs(matches!(mode, TlsMode::Prefer | TlsMode::Require))
                .with_danger_skip_domain_validation(mode != TlsMode::VerifyFull);
            if let Some(file) = root_certificates {
                tls = tls.with_root_certs(vec![file.into()]);
            }
            if let Some((certificate, key)) = certificate.zip(key) {
                // The driver would read them at each connection, and name no file in its error.
                address.tls().identity()?;
                tls = tls.with_client_identity(Some(ClientIdentity::new(certificate.into(), key.into())));
            }
            builder = builder.ssl_opts(tls);
        }

        Ok(MysqlOptions {
            opts: builder.into(),
            tls_is_optional: mode == TlsMode::Prefer,
            needs_only_authority: mode == TlsMode::VerifyCa,
        })
    }
}

/// Sends `COM_QUIT` when it is dropped. The driver only closes the socket, which the server counts and logs
/// as an aborted connection.
struct PoliteConn(Option<Conn>);

impl Drop for PoliteConn {
    fn drop(&mut self) {
        if let (Some(conn), Ok(runtime)) = (self.0.take(), tokio::runtime::Handle::try_current()) {
            runtime.spawn(async { drop(tokio::time::timeout(CONNECT_TIMEOUT, conn.disconnect()).await) });
        }
    }
}

impl Deref for PoliteConn {
    type Target = Conn;

    fn deref(&self) -> &Conn {
        self.0.as_ref().expect("only `drop` takes the connection")
    }
}

impl DerefMut for PoliteConn {
    fn deref_mut(&mut self) -> &mut Conn {
        self.0.as_mut().expect("only `drop` takes the connection")
    }
}

/// One connection.
pub(crate) struct MysqlSession {
    conn: PoliteConn,
    /// User and host as the server has them in its list of accounts, which the host of this process can
    /// match.
    account: String,
    advice: Option<Advice>,
    /// The time zone that the server gives to a new session.
    usual_zone: String,
    /// The time limit of a query that it gives to a new session. Zero without one.
    usual_limit: Duration,
    /// The server closes the connection for a larger packet.
    max_allowed_packet: usize,
    /// Whether one message may have several statements. A proxy can forbid that.
    takes_scripts: bool,
    dialect: Dialect,
    closed: bool,
}

impl MysqlSession {
    pub(crate) async fn connect(
        options: &MysqlOptions,
        password: Option<&str>,
        advice: Option<&Advice>,
    ) -> Result<MysqlSession, SqlError> {
        let conn = match tokio::time::timeout(CONNECT_TIMEOUT, Self::log_in(options, password)).await {
            Ok(Ok(conn)) => conn,
            Ok(Err(error)) => {
                return Err(classify(&error, options.opts.user().unwrap_or_default(), &options.opts, advice));
            }
            Err(_) => {
                let detail = format!("no connection within {CONNECT_TIMEOUT:?}");
                return Err(SqlError::transient(TransientCause::Io, detail));
            }
        };

        let mut session = MysqlSession {
            conn: PoliteConn(Some(conn)),
            account: String::new(),
            advice: advice.cloned(),
            usual_zone: String::new(),
            usual_limit: Duration::ZERO,
            max_allowed_packet: usize::MAX,
            takes_scripts: true,
            dialect: Dialect::Mysql,
            closed: false,
        };

        session.set_up().await?;
        Ok(session)
    }

    /// Reads what the server has given the session, and then replaces its settings.
    async fn set_up(&mut self) -> Result<(), SqlError> {
        let about = "SELECT CURRENT_USER(), @@session.time_zone, VERSION(), @@max_allowed_packet LIMIT 1";
        let about = self.query_text(about).await?.concat();
        let mut about = about.into_iter().map(|value| value.into_text().unwrap_or_default());
        self.account = about.next().unwrap_or_default();
        self.usual_zone = about.next().unwrap_or_default();
        if about.next().is_some_and(|version| version.contains("MariaDB")) {
            self.dialect = Dialect::MariaDb;
        }
        self.max_allowed_packet = about.next().and_then(|bytes| bytes.parse().ok()).unwrap_or(usize::MAX);

        let mut setup = Vec::from(session::mysql_setup());
        setup.push(session::mysql_query_limit(self.dialect).to_owned());
        let mut results = Vec::new();
        if let Err(error) = self.run_script(&setup, &mut results).await {
            if self.closed {
                return Err(error);
            }
            // Any other cause fails again.
            self.takes_scripts = false;
            self.run_script(&setup, &mut results).await?;
        }

        let limit = results.pop().and_then(|rows| rows.concat().pop()?.into_text()?.parse::<u64>().ok());
        self.usual_limit = Duration::from_millis(limit.unwrap_or(0));
        Ok(())
    }

    /// Connects, and tries once more with less TLS if the URL's mode allows that.
    async fn log_in(options: &MysqlOptions, password: Option<&str>) -> Result<Conn, Error> {
        let login = || OptsBuilder::from_opts(options.opts.clone()).pass(password.or(options.opts.pass()));
        match Conn::new(login()).await {
            Err(error) if options.tls_is_optional && lacks_tls(&error) => {
                let plain = login().ssl_opts(None);
                Conn::new(plain).await
            }
            // The driver skips the check of the name only if the error contains this word, and rustls
            // quotes the expected name. It checks the name last, so the chain is valid then.
            Err(Error::Io(IoError::Io(error))) if options.needs_only_authority && has_other_name(&error) => {
                let tls = options.opts.ssl_opts().cloned();
                let tls = tls.map(|tls| tls.with_danger_tls_hostname_override(Some("NotValidForName")));
                Conn::new(login().ssl_opts(tls)).await
            }
            connected => connected,
        }
    }

    pub(crate) fn settings_of(&self, application: Application<'_>) -> String {
        application.mysql_settings(self.dialect, &self.usual_zone, self.usual_limit)
    }

    pub(crate) fn own_settings(&self) -> String {
        session::mysql_own_settings(self.dialect, self.usual_limit)
    }

    /// Rejects a write before it is sent. The server would close the connection, and leave the outcome open.
    fn check_size(&self, bytes: usize) -> Result<(), SqlError> {
        let bytes = PACKET_OVERHEAD + bytes;
        let limit = self.max_allowed_packet;
        if bytes <= limit {
            return Ok(());
        }
        let detail = format!("it has {bytes} bytes, and max_allowed_packet is {limit}. Raise that setting");
        Err(SqlError::transient(TransientCause::TooLarge, detail))
    }

    pub(crate) fn dialect(&self) -> Dialect {
        self.dialect
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.closed
    }

    fn error(&mut self, error: Error) -> SqlError {
        self.closed |= error.is_fatal();
        classify(&error, &self.account, self.conn.opts(), self.advice.as_ref())
    }

    pub(crate) async fn run(&mut self, sql: &str) -> Result<(), SqlError> {
        let done = self.conn.query_drop(sql).await;
        done.map_err(|e| self.error(e))
    }

    /// Runs a statement that the server need not prepare. It returns all values as strings.
    pub(crate) async fn query_text(&mut self, sql: &str) -> Result<Rows, SqlError> {
        let rows: Result<Vec<Row>, _> = self.conn.query(sql).await;
        rows.map_err(|e| self.error(e))?.into_iter().map(read_row).collect()
    }

    /// Adds the rows of each statement to `results`. A script that does not fit into one message takes one
    /// for each statement.
    pub(crate) async fn run_script(
        &mut self,
        statements: &[String],
        results: &mut Vec<Rows>,
    ) -> Result<(), SqlError> {
        let bytes = |statements: &[String]| statements.iter().map(|sql| sql.len() + 1).sum();
        let fits = self.takes_scripts && self.check_size(bytes(statements)).is_ok();
        for part in statements.chunks(if fits { statements.len().max(1) } else { 1 }) {
            self.check_size(bytes(part))?;
            let mut sets = Vec::new();
            let outcome = query_sets(&mut self.conn, part, &mut sets).await;
            for rows in sets {
                results.push(rows.into_iter().map(read_row).collect::<Result<_, _>>()?);
            }
            outcome.map_err(|e| self.error(e))?;
        }
        Ok(())
    }

    pub(crate) async fn query(&mut self, sql: &str, params: &[Value<'_>]) -> Result<Rows, SqlError> {
        let rows: Result<Vec<Row>, _> = self.conn.exec(sql, to_params(params)).await;
        rows.map_err(|e| self.error(e))?.into_iter().map(read_row).collect()
    }

    pub(crate) async fn execute(&mut self, sql: &str, params: &[Value<'_>]) -> Result<u64, SqlError> {
        self.check_size(params.iter().map(size_of_value).sum())?;
        let done = self.conn.exec_drop(sql, to_params(params)).await;
        done.map_err(|e| self.error(e))?;
        Ok(self.conn.affected_rows())
    }

    pub(crate) async fn insert(&mut self, into: &Insert<'_>, values: &[Value<'_>]) -> Result<(), SqlError> {
        let width = into.columns.len();
        let mut left = values;
        for rows in ROWS_PER_INSERT {
            let sql = into.with_placeholders(self.dialect, rows);
            while let Some((chunk, rest)) = left.split_at_checked(rows * width).filter(|(c, _)| !c.is_empty())
            {
                self.execute(&sql, chunk).await?;
                left = rest;
            }
        }
        Ok(())
    }
}

/// Sends statements in one message, and adds the result of each to `sets`.
async fn query_sets(conn: &mut Conn, statements: &[String], sets: &mut Vec<Vec<Row>>) -> Result<(), Error> {
    let mut response = conn.query_iter(statements.join(";")).await?;
    // The driver's `is_empty` would hide the error of a later statement.
    for _ in statements {
        sets.push(response.collect().await?);
    }
    Ok(())
}

fn size_of_value(value: &Value<'_>) -> usize {
    match value {
        Value::Text(text) => text.len(),
        Value::Bytes(bytes) => bytes.len(),
        Value::Null | Value::Int(_) | Value::Time(_) => 0,
    }
}

/// Whether the server has no TLS, or a certificate that the driver rejects in every mode: one of version 1.
fn lacks_tls(error: &Error) -> bool {
    match error {
        Error::Driver(DriverError::NoClientSslFlagFromServer) => true,
        Error::Io(IoError::Io(error)) => certificate_problem(error).is_some(),
        _ => false,
    }
}

fn to_params(params: &[Value<'_>]) -> Params {
    if params.is_empty() {
        return Params::Empty;
    }
    let value = |value: &Value<'_>| match value {
        Value::Null => MyValue::NULL,
        Value::Int(number) => MyValue::Int(*number),
        Value::Text(text) => MyValue::Bytes(text.as_bytes().to_vec()),
        Value::Bytes(bytes) => MyValue::Bytes(bytes.clone()),
        Value::Time(time) => {
            let t = jiff::tz::Offset::UTC.to_datetime(*time);
            MyValue::Date(
                t.year() as u16,
                t.month() as u8,
                t.day() as u8,
                t.hour() as u8,
                t.minute() as u8,
                t.second() as u8,
                (t.subsec_nanosecond() / 1_000) as u32,
            )
        }
    };
    Params::Positional(params.iter().map(value).collect())
}

fn read_row(row: Row) -> Result<Vec<Value<'static>>, SqlError> {
    let columns = row.columns();
    row.unwrap_raw()
        .into_iter()
        .zip(columns.iter())
        .map(|(value, column)| read_value(value, column))
        .collect()
}

fn read_value(value: Option<MyValue>, column: &Column) -> Result<Value<'static>, SqlError> {
    let unexpected =
        |value: &MyValue| SqlError::Broken(format!("column {} contains {value:?}", column.name_str()).into());

    Ok(match value.unwrap_or(MyValue::NULL) {
        MyValue::NULL => Value::Null,
        MyValue::Int(number) => Value::Int(number),
        MyValue::UInt(number) => Value::Int(number.cast_signed()),
        MyValue::Bytes(bytes) => {
            String::from_utf8(bytes).map_or_else(|error| Value::Bytes(error.into_bytes()), Value::from)
        }
        ref date @ MyValue::Date(year, month, day, hour, minute, second, micros) => {
            let datetime = jiff::civil::DateTime::new(
                year as i16,
                month as i8,
                day as i8,
                hour as i8,
                minute as i8,
                second as i8,
                micros as i32 * 1_000,
            );
            let time = datetime.and_then(|datetime| jiff::tz::Offset::UTC.to_timestamp(datetime));
            Value::Time(time.map_err(|_| unexpected(date))?)
        }
        other => return Err(unexpected(&other)),
    })
}

/// Sorts errors by their number (MySQL error reference, MariaDB error codes).
///
/// An unknown number is temporary. Galera, Group Replication and proxies have their own ones for "not now":
/// 1047, 3101, 1999, 9001.
fn classify(error: &Error, account: &str, opts: &Opts, advice: Option<&Advice>) -> SqlError {
    let server = match error {
        Error::Server(server) => server,
        // If the user does not exist, MySQL asks for any login method. So strangers cannot find out who
        // exists.
        Error::Driver(DriverError::UnknownAuthPlugin { name }) => {
            let detail = format!(
                "the user does not exist, or logs in with {name}. Dibs supports caching_sha2_password and \
                 mysql_native_password"
            );
            return SqlError::transient(TransientCause::Denied, detail);
        }
        Error::Io(IoError::Io(error)) if let Some(problem) = certificate_problem(error) => {
            return SqlError::transient(TransientCause::Denied, problem);
        }
        // The driver puts "Input/output error" before it, twice.
        Error::Io(IoError::Io(error)) => return SqlError::transient(TransientCause::Io, error.to_string()),
        other => return SqlError::transient(TransientCause::Io, other.to_string()),
    };

    let detail = server.message.clone();
    match server.code {
        1062 => SqlError::Duplicate(detail.into()),
        // Without a user, the server tries its anonymous account, which must get no grant.
        1044 | 1045 | 1142 if opts.user().is_none_or(str::is_empty) => SqlError::transient(
            TransientCause::Denied,
            format!("{detail}. The URL has no user. Add one, as in mysql://dibs@HOST/DATABASE"),
        ),
        // A privilege for the database, a table, a column or a routine is missing.
        1044 | 1142 | 1143 | 1227 | 1370 => SqlError::transient(
            TransientCause::Denied,
            format!("{detail}. {}", advise(account, opts, advice)),
        ),
        // Wrong user, password or database.
        1045 | 1049 | 1698 => SqlError::transient(TransientCause::Denied, detail),
        // Locks and deadlocks.
        1205 | 1213 => SqlError::transient(TransientCause::Busy, detail),
        // 1226 is any limit of the account, and `detail` names it.
        1040 | 1203 | 1226 => SqlError::transient(TransientCause::ConnectionLimit, detail),
        1021 | 1114 => SqlError::transient(TransientCause::DiskFull, detail),
        // MariaDB reports a full disk (errno 28) as an error of the storage engine.
        1030 | 1026 | 3 if detail.contains("28") => SqlError::transient(TransientCause::DiskFull, detail),
        // Value too long, out of range or invalid, NULL, constraints, and errors of the shop's own triggers.
        1048 | 1264 | 1265 | 1292 | 1366 | 1406 | 1452 | 1644 | 3140 | 3819 | 4025 => {
            SqlError::Refused(detail.into())
        }
        // An INSERT leaves out a column that has no default. Its SQLSTATE is the general one.
        1364 => SqlError::Broken(detail.into()),
        code => {
            let detail = format!("{detail} (error {code})");
            match server.state.get(..2) {
                Some("22" | "23" | "45") => SqlError::Refused(detail.into()),
                // A missing table or column, or a wrong statement.
                Some("42") => SqlError::Broken(detail.into()),
                _ => SqlError::transient(TransientCause::Io, detail),
            }
        }
    }
}

/// What to do about a missing privilege. `account` is the result of `CURRENT_USER()`.
fn advise(account: &str, opts: &Opts, advice: Option<&Advice>) -> String {
    let (user, host) = account.rsplit_once('@').unwrap_or((account, "%"));
    let [user, host] = [user, host].map(|text| Dialect::Mysql.quote_text(text));
    let account = format!("{user}@{host}");
    match advice {
        Some(advice) => advice(&Login { account: &account, schema: opts.db_name() }),
        None => format!(
            "A database administrator can grant it. For the tables of Dibs, `dibs schema URL --grants \"{account}\"` prints \
             the statements"
        ),
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use mysql_async::ServerError;

    use super::*;

    fn error(code: u16, state: &str) -> SqlError {
        let error = ServerError { code, message: "no".into(), state: state.into() };
        classify(&Error::Server(error), "dibs@%", &Opts::default(), None)
    }

    #[test]
    fn a_url_without_a_user_gets_no_grant() {
        let message = error(1044, "42000").to_string();
        assert!(message.contains("no user") && !message.contains("grant"), "{message}");
    }

    #[test]
    fn only_wrong_statements_and_missing_tables_are_permanent() {
        // Galera, Group Replication, ProxySQL, MaxScale, Tencent's proxy, and a code of the future.
        for (code, state) in [
            (1047, "08S01"),
            (1158, "08S01"),
            (1180, "HY000"),
            (1290, "HY000"),
            (1792, "25006"),
            (1999, "HY000"),
            (2013, "HY000"),
            (3100, "HY000"),
            (3101, "40000"),
            (9001, "HY000"),
            (9002, "HY000"),
            (65_000, ""),
        ] {
            let error = error(code, state);
            assert_matches!(error, SqlError::Transient { .. }, "{code}: {error:?}");
        }
        for (code, state) in [(1064, "42000"), (1146, "42S02")] {
            assert_matches!(error(code, state), SqlError::Broken(_), "{code}");
        }
        assert_matches!(error(1690, "22003"), SqlError::Refused(_));
    }
}
