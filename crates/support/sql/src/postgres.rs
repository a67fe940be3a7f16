//! Connections to PostgreSQL 15 or later.

use std::{error::Error as _, mem, pin::pin, sync::Arc, time::Duration};

use futures_util::TryStreamExt;
use tokio_postgres::{
    Client, Config, Row, SimpleQueryMessage,
    config::SslMode,
    error::SqlState,
    types::{FromSql, IsNull, ToSql, Type as PgType, private::BytesMut, to_sql_checked},
};

use crate::{
    advice::{Advice, Login},
    dialect::Dialect,
    error::{SqlError, TransientCause},
    insert::{Insert, Type},
    postgres_tls::PostgresTls,
    tls,
    url::Address,
    value::{Rows, Value},
};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// How to connect to a PostgreSQL server.
pub(crate) struct PostgresOptions {
    config: Config,
    tls: PostgresTls,
    schema: String,
}

impl PostgresOptions {
    /// # Errors
    ///
    /// The message names the invalid parameter. It never contains the password.
    pub(crate) fn new(address: &Address) -> Result<PostgresOptions, String> {
        let mut config: Config = address.url().parse().map_err(|e: tokio_postgres::Error| {
            e.source().map_or_else(|| e.to_string(), ToString::to_string)
        })?;
        if config.get_application_name().is_none() {
            config.application_name("dibs");
        }
        if config.get_connect_timeout().is_none() {
            config.connect_timeout(CONNECT_TIMEOUT);
        }
        // Notices a server that has vanished without closing the connection.
        config.tcp_user_timeout(Duration::from_secs(30));
        config.ssl_mode(match address.tls().mode {
            tls::TlsMode::Disable => SslMode::Disable,
            tls::TlsMode::Prefer => SslMode::Prefer,
            _ => SslMode::Require,
        });
        let schema = address.schema().to_owned();
        Ok(PostgresOptions { config, tls: PostgresTls::new(address.tls().client_config()?), schema })
    }

    /// What to do about a missing privilege.
    fn advise(&self, advice: Option<&Advice>) -> String {
        let user = Dialect::Postgres.quote(self.config.get_user().unwrap_or("dibs"));
        if let Some(advice) = advice {
            return advice(&Login { account: &user, schema: None });
        }

        let schema = Dialect::Postgres.quote(&self.schema);
        format!(
            "A database administrator can run: GRANT USAGE, CREATE ON SCHEMA {schema} TO {user}; GRANT SELECT, INSERT, \
             UPDATE, DELETE ON ALL TABLES IN SCHEMA {schema} TO {user}; /* without CREATE if a DBA runs the output of \
             dibs schema */"
        )
    }
}

/// One connection.
pub(crate) struct PostgresSession {
    client: Client,
    /// See [`PostgresOptions::advise`].
    advice: Arc<str>,
}

impl PostgresSession {
    pub(crate) async fn connect(
        options: &PostgresOptions,
        password: Option<&str>,
        advice: Option<&Advice>,
    ) -> Result<PostgresSession, SqlError> {
        let advice: Arc<str> = options.advise(advice).into();
        let mut config = options.config.clone();
        if let Some(password) = password {
            config.password(password);
        }
        let connected = config.connect(options.tls.clone()).await;
        let (client, connection) = connected.map_err(|error| classify(error, &advice))?;
        // The task ends when the client is dropped. Errors also reach the client's calls.
        tokio::spawn(async move { drop(connection.await) });
        Ok(PostgresSession { client, advice })
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.client.is_closed()
    }

    fn error(&self, error: tokio_postgres::Error) -> SqlError {
        classify(error, &self.advice)
    }

    pub(crate) async fn run(&self, sql: &str) -> Result<(), SqlError> {
        self.client.batch_execute(sql).await.map_err(|e| self.error(e))
    }

    /// Adds the rows of each statement to `results`.
    pub(crate) async fn run_script(
        &self,
        statements: &[String],
        results: &mut Vec<Rows>,
    ) -> Result<(), SqlError> {
        let script = statements.join(";");
        // The protocol ends a statement at this character. As a parameter, the server rejects it too.
        if script.contains('\0') {
            return Err(SqlError::Refused("PostgreSQL cannot store the character 0x00".into()));
        }

        let mut messages = pin!(self.client.simple_query_raw(&script).await.map_err(|e| self.error(e))?);
        let mut rows = Vec::new();
        while let Some(message) = messages.try_next().await.map_err(|e| self.error(e))? {
            match message {
                SimpleQueryMessage::Row(row) => {
                    let value = |index| row.get(index).map_or(Value::Null, |text| text.to_owned().into());
                    rows.push((0..row.len()).map(value).collect());
                }
                SimpleQueryMessage::CommandComplete(_) => results.push(mem::take(&mut rows)),
                _ => {}
            }
        }
        Ok(())
    }

    pub(crate) async fn query(&self, sql: &str, params: &[Value<'_>]) -> Result<Rows, SqlError> {
        let rows = self.client.query_typed(sql, &typed(params)).await.map_err(|e| self.error(e))?;
        rows.iter().map(read_row).collect::<Result<_, _>>().map_err(|e| self.error(e))
    }

    pub(crate) async fn execute(&self, sql: &str, params: &[Value<'_>]) -> Result<u64, SqlError> {
        self.client.execute_typed(sql, &typed(params)).await.map_err(|e| self.error(e))
    }

    /// Sends each column as an array, so that one short statement inserts any number of rows.
    pub(crate) async fn insert(&self, into: &Insert<'_>, values: &[Value<'_>]) -> Result<(), SqlError> {
        let width = into.columns.len();
        let columns: Vec<Vec<&Value<'_>>> =
            (0..width).map(|column| values.iter().skip(column).step_by(width).collect()).collect();
        let params: Vec<(&(dyn ToSql + Sync), PgType)> = columns
            .iter()
            .zip(into.columns)
            .map(|(column, (_, kind))| (column as &(dyn ToSql + Sync), array_type(*kind)))
            .collect();
        self.client.execute_typed(&insert_sql(into), &params).await.map(drop).map_err(|e| self.error(e))
    }
}

fn insert_sql(into: &Insert<'_>) -> String {
    let names = into.names(Dialect::Postgres);
    let value = |(name, (_, kind)): (&String, &(&str, Type))| match kind {
        Type::Json => format!("{name}::json"),
        _ => name.clone(),
    };
    let values: Vec<String> = names.iter().zip(into.columns).map(value).collect();
    let arrays: Vec<String> = (1..=names.len()).map(|number| format!("${number}")).collect();
    let names = names.join(", ");
    format!(
        "INSERT INTO {} ({names}) SELECT {} FROM unnest({}) AS new ({names}){}",
        into.table,
        values.join(", "),
        arrays.join(", "),
        into.replacement(Dialect::Postgres)
    )
}

fn array_type(kind: Type) -> PgType {
    match kind {
        Type::Int => PgType::INT8_ARRAY,
        Type::Text | Type::Json => PgType::TEXT_ARRAY,
        Type::Time => PgType::TIMESTAMPTZ_ARRAY,
    }
}

/// Adds the type to each parameter. This saves a round trip to prepare the statement.
fn typed<'a>(params: &'a [Value<'a>]) -> Vec<(&'a (dyn ToSql + Sync), PgType)> {
    let kind = |value: &Value<'_>| match value {
        Value::Int(_) => PgType::INT8,
        Value::Null | Value::Text(_) => PgType::TEXT,
        Value::Bytes(_) => PgType::BYTEA,
        Value::Time(_) => PgType::TIMESTAMPTZ,
    };
    params.iter().map(|value| (value as &(dyn ToSql + Sync), kind(value))).collect()
}

impl ToSql for Value<'_> {
    fn to_sql(
        &self,
        kind: &PgType,
        out: &mut BytesMut,
    ) -> Result<IsNull, Box<dyn std::error::Error + Sync + Send>> {
        match self {
            Value::Null => Ok(IsNull::Yes),
            Value::Int(number) => number.to_sql(kind, out),
            Value::Text(text) => text.to_sql(kind, out),
            Value::Bytes(bytes) => bytes.to_sql(kind, out),
            Value::Time(time) => time.to_sql(kind, out),
        }
    }

    fn accepts(_: &PgType) -> bool {
        true
    }

    to_sql_checked!();
}

fn read_row(row: &Row) -> Result<Vec<Value<'static>>, tokio_postgres::Error> {
    (0..row.len()).map(|index| row.try_get(index)).collect()
}

impl<'a> FromSql<'a> for Value<'static> {
    fn from_sql(kind: &PgType, raw: &'a [u8]) -> Result<Self, Box<dyn std::error::Error + Sync + Send>> {
        Ok(match *kind {
            PgType::BOOL => Value::Int(bool::from_sql(kind, raw)?.into()),
            PgType::INT8 => Value::Int(i64::from_sql(kind, raw)?),
            PgType::BYTEA => Value::Bytes(raw.to_vec()),
            PgType::TIMESTAMPTZ => Value::Time(jiff::Timestamp::from_sql(kind, raw)?),
            // `json` is sent as its text too.
            _ => Value::Text(std::str::from_utf8(raw)?.to_owned().into()),
        })
    }

    fn from_sql_null(_: &PgType) -> Result<Self, Box<dyn std::error::Error + Sync + Send>> {
        Ok(Value::Null)
    }

    fn accepts(_: &PgType) -> bool {
        true
    }
}

/// Explains an error, and sorts it.
fn classify(error: tokio_postgres::Error, advice: &str) -> SqlError {
    let Some(db) = error.as_db_error() else {
        let cause = error.source().and_then(|source| source.downcast_ref::<std::io::Error>());
        if let Some(problem) = cause.and_then(tls::certificate_problem) {
            return SqlError::transient(TransientCause::Denied, problem);
        }
        // The connection is broken, or was never there.
        let source = error.source().map(|source| format!(": {source}")).unwrap_or_default();
        return SqlError::transient(TransientCause::Io, format!("{error}{source}"));
    };
    let detail = match db.detail() {
        Some(detail) => format!("{} ({detail})", db.message()),
        None => db.message().to_owned(),
    };
    // The shop's own trigger has failed. It uses other tables than Dibs, so `advice` would not help.
    if let (&SqlState::INSUFFICIENT_PRIVILEGE, Some(context)) = (db.code(), db.where_()) {
        let function = context.lines().last().unwrap_or_default();
        let message = format!("{detail}, in {function}. Grant this privilege to the user of Dibs");
        return SqlError::transient(TransientCause::Denied, message);
    }
    sort(db.code(), detail, advice)
}

/// Sorts errors by their SQLSTATE (PostgreSQL manual, appendix A).
///
/// An unknown one is temporary. Proxies, extensions and a server with a full disk have their own ones for
/// "not now".
fn sort(code: &SqlState, detail: String, advice: &str) -> SqlError {
    match code {
        &SqlState::UNIQUE_VIOLATION => SqlError::Duplicate(detail.into()),
        &SqlState::INSUFFICIENT_PRIVILEGE => {
            SqlError::transient(TransientCause::Denied, format!("{detail}. {advice}"))
        }
        &SqlState::TOO_MANY_CONNECTIONS => SqlError::transient(TransientCause::ConnectionLimit, detail),
        &SqlState::DISK_FULL => SqlError::transient(TransientCause::DiskFull, detail),
        code => match &code.code()[..2] {
            // Data exceptions, constraints, errors of the shop's own triggers, program limits.
            "22" | "23" | "P0" | "54" => SqlError::Refused(detail.into()),
            // Wrong user, password or database.
            "28" | "3D" => SqlError::transient(TransientCause::Denied, detail),
            // Deadlocks, a lack of memory, locks.
            "40" | "53" | "55" => SqlError::transient(TransientCause::Busy, detail),
            // A missing table, column or schema, or a wrong statement.
            "42" | "3F" => SqlError::Broken(format!("{detail} (SQLSTATE {})", code.code()).into()),
            _ => SqlError::transient(TransientCause::Io, format!("{detail} (SQLSTATE {})", code.code())),
        },
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn only_wrong_statements_and_missing_tables_are_permanent() {
        let sort = |code| sort(&SqlState::from_code(code), "no".into(), "");
        // Read-only, PgBouncer, a full disk, PgCat, a server that starts, a session that a failover ended,
        // and Pgpool.
        for code in ["25006", "08P01", "XX000", "58000", "57P03", "57P01", "26000", "F0000"] {
            assert_matches!(sort(code), SqlError::Transient { .. }, "{code}");
        }
        for code in ["42601", "42P01", "3F000"] {
            assert_matches!(sort(code), SqlError::Broken(_), "{code}");
        }
        assert_matches!(sort("23514"), SqlError::Refused(_));
    }
}
