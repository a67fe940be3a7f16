//! A table in a database server. The server hashes its rows.

use std::{
    collections::{HashMap, HashSet},
    fmt,
    sync::Arc,
};

use dibs_sql::{
    Advice, Column as TableColumn, ColumnRules, Connection, DatabaseUrl, Login, SqlError, TextRow,
};

use crate::{
    ReconcileError,
    dialect::{Column, GROUPS, HashDialect, Hashing, TextHash, select_rows},
    key::Key,
    kind::{Clock, Kind, Precision},
    rows::{Selection, Sum, Values},
    url::Url,
    zone::Zone,
};

const FORM: &str = "postgres://USER@HOST/DATABASE?table=TABLE&key=COLUMN";
/// MySQL's `ER_WARNING_NOT_COMPLETE_ROLLBACK`.
const INCOMPLETE_ROLLBACK: &str = "1196";
/// Maximum number of keys in a query.
const QUERY_KEYS: usize = 1_000;

/// A table: `postgres://USER@HOST/DATABASE?table=TABLE&key=COLUMN` or `mysql://…`. Optional: `zone`.
#[derive(Clone, Debug)]
pub(crate) struct Table {
    url: DatabaseUrl,
    /// Name, with the schema or database before it if necessary.
    pub(crate) name: String,
    /// Columns of the key.
    pub(crate) key: Vec<String>,
    /// The zone of columns that have none.
    zone: Option<Zone>,
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} in {}", self.name, self.url)
    }
}

impl Table {
    pub(crate) fn new(mut url: Url<'_>) -> Result<Table, String> {
        let name = url.require("table", FORM)?;
        let key = url.require_key(FORM)?;
        let zone = url.zone()?;
        let url: DatabaseUrl = url.rest().parse()?;
        url.check()?;
        if let DatabaseUrl::Sqlite(_) = url {
            return Err(format!("{url} is no database: {FORM}, or sqlite:FILE?…"));
        }
        Ok(Table { url, name, key, zone })
    }

    /// Connects, and looks up the types of the columns.
    pub(crate) async fn connect(&self, password: Option<&str>) -> Result<TableSource, ReconcileError> {
        let failed = |error: SqlError| ReconcileError::Database { side: self.to_string(), error };
        let advice: Advice = Arc::new(|_: &Login<'_>| "A database administrator can grant it".to_owned());
        let password = password.map(Into::into);
        let mut connection =
            Connection::open_with_advice(&self.url, password.as_ref(), Some(advice)).await.map_err(failed)?;
        let name = dibs_sql::Table::parse(&self.name);
        let types = connection.columns(&name).await.map_err(failed)?;
        let rules = connection.column_rules(&name).await.map_err(failed)?;

        let server_zone = match connection.dialect() {
            dibs_sql::Dialect::Postgres => "SELECT current_setting('TimeZone')",
            // The zone of the system can have a name that nobody else knows, such as KST.
            _ => {
                "SELECT IF(@@global.time_zone = 'SYSTEM' AND @@system_time_zone IN ('UTC', 'GMT', 'Etc/UTC'), 'UTC', \
                 @@global.time_zone)"
            }
        };
        let server_zone = connection.query_texts(server_zone).await.map_err(failed)?.concat().pop().flatten();
        let server_zone = server_zone.and_then(|name| name.parse().ok());

        // MySQL's versions differ in the hash functions that they have.
        let mut hashing = Hashing::default();
        if connection.dialect() == dibs_sql::Dialect::Mysql {
            let version = connection.query_texts("SELECT VERSION()").await.map_err(failed)?.concat().pop();
            hashing.text = TextHash::of_mysql(&version.flatten().unwrap_or_default());
        }

        Ok(TableSource {
            dialect: HashDialect { sql: connection.dialect(), zone: self.zone.clone() },
            table: self.clone(),
            connection,
            is_in_transaction: false,
            server_zone,
            types,
            rules,
            key: Vec::new(),
            columns: Vec::new(),
            hashing,
            hashed: String::new(),
        })
    }
}

/// A connected table.
pub(crate) struct TableSource {
    pub(crate) table: Table,
    pub(crate) dialect: HashDialect,
    connection: Connection,
    is_in_transaction: bool,
    /// The time zone of the database, if it is known.
    server_zone: Option<Zone>,
    types: Vec<TableColumn>,
    rules: Vec<ColumnRules>,
    /// The columns of the key.
    pub(crate) key: Vec<Column>,
    /// The compared columns.
    pub(crate) columns: Vec<Column>,
    pub(crate) hashing: Hashing,
    /// Selects the key, its hash, and the hash of the row.
    hashed: String,
}

impl TableSource {
    /// The kinds of the key and of these columns.
    pub(crate) fn kinds(&self, columns: &[String]) -> Result<Vec<Kind>, ReconcileError> {
        self.table.key.iter().chain(columns).map(|column| self.kind_of(column)).collect()
    }

    fn kind_of(&self, column: &str) -> Result<Kind, ReconcileError> {
        if let Some((_, kind)) = self.all_columns().find(|(name, _)| *name == column) {
            return Ok(kind);
        }
        let names: Vec<&str> = self.all_columns().map(|(name, _)| name).collect();
        Err(ReconcileError::Table(match names.is_empty() {
            true => format!("there is no {}", self.table),
            false => format!("{} has no column {column}. Columns: {}", self.table, names.join(", ")),
        }))
    }

    /// Names and kinds of all columns of the table.
    pub(crate) fn all_columns(&self) -> impl Iterator<Item = (&str, Kind)> {
        self.types.iter().map(|column| {
            let rules = self.rules(&column.name);
            let kind = match Kind::of(column) {
                _ if rules.is_json_text => Kind::Json,
                // PostgreSQL would also find strings in other cases.
                kind if kind.is_text() && rules.ignores_case && !self.dialect.sql.is_mysql() => Kind::Other,
                kind => kind,
            };
            (column.name.as_str(), kind)
        })
    }

    /// What the database does with the values of a column.
    pub(crate) fn rules(&self, column: &str) -> ColumnRules {
        self.rules.iter().find(|rules| rules.name == column).cloned().unwrap_or_default()
    }

    /// The columns that an `INSERT` must set, but that are neither in the key nor compared.
    pub(crate) fn uncompared_required_columns(&self) -> Vec<&str> {
        let is_compared =
            |name: &&str| self.key.iter().chain(&self.columns).any(|(column, _)| column == name);
        let required = self.rules.iter().filter(|rules| rules.is_required && !rules.is_generated);
        required.map(|rules| rules.name.as_str()).filter(|name| !is_compared(name)).collect()
    }

    pub(crate) fn prepare(&mut self, columns: &[String], kinds: &[Kind], hashing: Hashing) {
        self.hashing = hashing;
        self.key = self.table.key.iter().cloned().zip(kinds.iter().copied()).collect();
        self.columns = columns.iter().cloned().zip(kinds[self.key.len()..].iter().copied()).collect();
        self.split(GROUPS);
    }

    /// The zone that was named, or that of the database.
    pub(crate) fn zone(&self) -> Option<Zone> {
        self.dialect.zone.clone().or_else(|| self.server_zone.clone())
    }

    /// Uses the time zone of the database for times without one. Returns false if it is unknown.
    pub(crate) fn use_server_zone(&mut self) -> bool {
        self.dialect.zone = self.dialect.zone.take().or(self.server_zone.take());
        self.dialect.zone.is_some()
    }

    /// Sets the number of groups.
    pub(crate) fn split(&mut self, groups: u64) {
        self.hashed = self.dialect.hashed(&self.table.name, &self.key, &self.columns, self.hashing, groups);
    }

    /// Returns the sums of all groups that have rows, by number.
    pub(crate) async fn groups(&mut self) -> Result<Vec<(u64, Sum)>, ReconcileError> {
        let rows = self.query(&self.dialect.groups(&self.hashed)).await?;
        let parse = |group: &str| {
            let mut numbers = group.split(' ').map(|number| number.parse().ok());
            Some((numbers.next()??, (numbers.next()??, numbers.next()??)))
        };
        // NULL means that the table is empty.
        let groups =
            rows.first().and_then(|row| row.first()?.as_deref()).into_iter().flat_map(|all| all.split(','));
        groups.map(|group| parse(group).ok_or_else(|| self.unexpected(&group))).collect()
    }

    /// Returns key and hash of some rows.
    pub(crate) async fn rows(&mut self, of: Selection<'_>) -> Result<Vec<(Key, String)>, ReconcileError> {
        let hashed = self.hashed.clone();
        let key_columns = self.key.len();
        let rows = match of {
            Selection::Groups(groups) => {
                let list = groups.iter().map(u64::to_string).collect::<Vec<_>>().join(", ");
                self.query_rows(&format!("{} WHERE g IN ({list})", select_rows(&hashed, key_columns))).await?
            }
            Selection::Keys(keys) => {
                let sql = |condition: &str| select_rows(&format!("{hashed} WHERE {condition}"), key_columns);
                self.query_keys(keys, sql).await?
            }
        };

        rows.into_iter()
            .map(|(key, row)| match <[Option<String>; 1]>::try_from(row) {
                Ok([Some(hash)]) => Ok((key, hash)),
                other => Err(self.unexpected(&other)),
            })
            .collect()
    }

    /// Returns the values of the compared columns for rows with these keys.
    pub(crate) async fn values(&mut self, keys: &[Key]) -> Result<Vec<(Key, Values)>, ReconcileError> {
        let texts = self.dialect.texts(self.key.iter().chain(&self.columns));
        let table = self.dialect.quote_table(&self.table.name);
        self.query_keys(keys, |condition| format!("SELECT {texts} FROM {table} WHERE {condition}")).await
    }

    /// Returns the latest time in a column, in ms. `None` if there is none.
    pub(crate) async fn latest(&mut self, column: &str) -> Result<Option<i64>, ReconcileError> {
        let kind = self.time_kind(column)?;
        let dialect = &self.dialect;
        let name = dialect.quote(column);
        let text = dialect.text(column, kind);
        let table = dialect.quote_table(&self.table.name);
        let sql = format!("SELECT {text} FROM {table} WHERE {name} IS NOT NULL ORDER BY {name} DESC LIMIT 1");
        let rows = self.query(&sql).await?;
        Ok(rows.concat().pop().flatten().and_then(|ms| ms.parse().ok()))
    }

    /// The kind of a column for `--since`.
    fn time_kind(&self, column: &str) -> Result<Kind, ReconcileError> {
        match self.kind_of(column)? {
            Kind::Time(Clock::Local, precision) if self.dialect.zone.is_some() => {
                Ok(Kind::Time(Clock::Zoned, precision))
            }
            kind if kind.is_time() => Ok(kind),
            _ => Err(ReconcileError::Table(format!(
                "--since needs a time, and {column} in {} is none",
                self.table
            ))),
        }
    }

    /// Returns the keys of rows that were changed at or after a time (ms), at most `limit`.
    pub(crate) async fn changed_keys(
        &mut self,
        column: &str,
        since: i64,
        limit: usize,
    ) -> Result<Vec<Key>, ReconcileError> {
        let dialect = &self.dialect;
        // A column that cannot have the time has only later ones.
        let since = dialect.literal(Some(&since.to_string()), self.time_kind(column)?);
        let since = since.unwrap_or_else(|| "'1970-01-02'".to_owned());
        let sql = format!(
            "SELECT {} FROM {} WHERE {} >= {since} LIMIT {limit}",
            dialect.texts(&self.key),
            dialect.quote_table(&self.table.name),
            dialect.quote(column)
        );
        let rows = self.query(&sql).await?;
        Ok(rows.into_iter().map(Key).collect())
    }

    /// Returns a value of the key and of each compared column that can have UUIDs, as they are stored.
    pub(crate) async fn stored_uuids(&mut self) -> Result<Vec<Option<String>>, ReconcileError> {
        let table = self.dialect.quote_table(&self.table.name);
        let value = |(name, kind): &Column| {
            let name = self.dialect.quote(name);
            let cast = if self.dialect.sql == dibs_sql::Dialect::Postgres { "::text" } else { "" };
            match kind {
                Kind::UuidText => {
                    format!("(SELECT {name}{cast} FROM {table} WHERE {name} IS NOT NULL LIMIT 1)")
                }
                _ => "NULL".to_owned(),
            }
        };
        let values: Vec<String> = self.key.iter().chain(&self.columns).map(value).collect();
        Ok(self.query(&format!("SELECT {}", values.join(", "))).await?.concat())
    }

    /// Counts the rows, but stops at `limit`.
    pub(crate) async fn count_rows(&mut self, limit: usize) -> Result<usize, ReconcileError> {
        let table = self.dialect.quote_table(&self.table.name);
        let sql =
            format!("SELECT CONCAT(COUNT(*), '') FROM (SELECT 1 FROM {table} LIMIT {limit}) AS counted");
        let count = self.query(&sql).await?.concat().pop().flatten().unwrap_or_default();
        count.parse().map_err(|_| self.unexpected(&count))
    }

    /// Returns the columns of another table of this database, and their rules. Empty if the user cannot see
    /// it.
    pub(crate) async fn columns_of(
        &mut self,
        table: &str,
    ) -> Result<(Vec<TableColumn>, Vec<ColumnRules>), ReconcileError> {
        let failed = |error| ReconcileError::Database { side: self.table.to_string(), error };
        let table = dibs_sql::Table::parse(table);
        let columns = self.connection.columns(&table).await.map_err(failed)?;
        Ok((columns, self.connection.column_rules(&table).await.map_err(failed)?))
    }

    /// Number of digits that a column has after the second. 0 if it is no time.
    pub(crate) fn fraction_digits(&self, name: &str) -> u32 {
        let column = self.types.iter().find(|column| column.name == name);
        let Some(column) =
            column.filter(|column| matches!(Kind::of(column), Kind::Time(_, Precision::Milliseconds)))
        else {
            return 0;
        };
        // Only PostgreSQL has fractions without a declared precision.
        column.kind.split(['(', ')']).nth(1).and_then(|digits| digits.parse().ok()).unwrap_or(6)
    }

    /// Returns what a comparison leaves out: the microseconds after the millisecond, for the key and each
    /// compared column.
    pub(crate) async fn microseconds(
        &mut self,
        keys: &[Key],
    ) -> Result<HashMap<Key, Values>, ReconcileError> {
        let expression =
            |(name, _): &Column| (self.fraction_digits(name) > 3).then(|| self.dialect.microseconds(name));
        let expressions: Vec<Option<String>> = self.key.iter().chain(&self.columns).map(expression).collect();
        if expressions.iter().all(Option::is_none) {
            return Ok(HashMap::new());
        }

        let list = Vec::from_iter(expressions.iter().map(|sql| sql.as_deref().unwrap_or("NULL"))).join(", ");
        let key = self.dialect.texts(&self.key);
        let table = self.dialect.quote_table(&self.table.name);
        let rows = self
            .query_keys(keys, |condition| format!("SELECT {key}, {list} FROM {table} WHERE {condition}"))
            .await?;
        Ok(rows.into_iter().collect())
    }

    pub(crate) async fn begin(&mut self) -> Result<(), ReconcileError> {
        self.query("BEGIN").await?;
        self.is_in_transaction = true;
        Ok(())
    }

    pub(crate) async fn commit(&mut self) -> Result<(), ReconcileError> {
        self.is_in_transaction = false;
        self.query("COMMIT").await.map(drop)
    }

    /// Returns false if a table keeps its changes, as one of MyISAM does.
    pub(crate) async fn roll_back(&mut self) -> Result<bool, ReconcileError> {
        self.is_in_transaction = false;
        self.query("ROLLBACK").await?;
        if self.dialect.is_postgres() {
            return Ok(true);
        }
        let warnings = self.query("SHOW WARNINGS").await?;
        Ok(!warnings
            .iter()
            .any(|warning| warning.get(1).and_then(Option::as_deref) == Some(INCOMPLETE_ROLLBACK)))
    }

    /// Runs a query for some keys at a time. Its first columns are the key.
    pub(crate) async fn query_keys(
        &mut self,
        keys: &[Key],
        sql: impl Fn(&str) -> String,
    ) -> Result<Vec<(Key, Values)>, ReconcileError> {
        let mut rows = Vec::new();
        for keys in keys.chunks(QUERY_KEYS) {
            let condition = self.dialect.has_key(&self.key, keys);
            let found = self.query_rows_without_jit(&sql(&condition)).await?;
            let wanted: HashSet<&Key> = keys.iter().collect();
            rows.extend(found.into_iter().filter(|(key, _)| wanted.contains(key)));
        }
        Ok(rows)
    }

    /// PostgreSQL can take a minute to compile a thousand alternatives that it evaluates in less than a
    /// second.
    async fn query_rows_without_jit(&mut self, sql: &str) -> Result<Vec<(Key, Values)>, ReconcileError> {
        if !self.dialect.is_postgres() {
            return self.query_rows(sql).await;
        }
        // A setting of the session would stay behind in a pooler.
        let needs_transaction = !self.is_in_transaction;
        if needs_transaction {
            self.begin().await?;
        }
        self.query("SET LOCAL jit = off").await?;
        let rows = self.query_rows(sql).await?;
        if needs_transaction {
            self.commit().await?;
        }
        Ok(rows)
    }

    /// Runs a query whose first columns are the key.
    async fn query_rows(&mut self, sql: &str) -> Result<Vec<(Key, Values)>, ReconcileError> {
        let rows = self.query(sql).await?;
        let split = |mut row: TextRow| (Key(row.drain(..self.key.len()).collect()), row);
        Ok(rows.into_iter().map(split).collect())
    }

    pub(crate) async fn query(&mut self, sql: &str) -> Result<Vec<TextRow>, ReconcileError> {
        let rows = self.connection.query_texts(sql).await;
        rows.map_err(|error| ReconcileError::Database { side: self.table.to_string(), error })
    }

    fn unexpected(&self, row: &dyn fmt::Debug) -> ReconcileError {
        ReconcileError::Table(format!("{} returned the unexpected value {row:?}", self.table))
    }
}

#[cfg(test)]
impl TableSource {
    /// A table that only writes statements.
    pub(crate) async fn without_server(url: &str, kind: Kind, columns: &[(&str, Kind)]) -> TableSource {
        let table = Table::new(Url::new(url)).unwrap();
        let file = tempfile::NamedTempFile::new().unwrap();
        let unused = format!("sqlite:{}", file.path().display()).parse().unwrap();
        let sql = match &table.url {
            DatabaseUrl::Postgres(_) => dibs_sql::Dialect::Postgres,
            _ => dibs_sql::Dialect::Mysql,
        };
        TableSource {
            dialect: HashDialect { sql, zone: None },
            key: table.key.iter().map(|name| (name.clone(), kind)).collect(),
            table,
            connection: Connection::open(&unused, None).await.unwrap(),
            is_in_transaction: false,
            server_zone: None,
            types: Vec::new(),
            rules: Vec::new(),
            columns: columns.iter().map(|(name, kind)| ((*name).to_owned(), *kind)).collect(),
            hashing: Hashing::default(),
            hashed: String::new(),
        }
    }
}
