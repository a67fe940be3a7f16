//! Foreign keys that would pass a repair on to other rows, or reject it (docs/decisions/0077).

use std::collections::HashSet;

use dibs_sql::{Dialect, SqlError, Table, TextRow, TransientCause};

use crate::{ReconcileError, key::Key, table::TableSource};

/// A foreign key to the repaired table.
pub(crate) struct Reference {
    /// The columns of the repaired table that it refers to.
    columns: Vec<String>,
    /// If the table refers to itself: each referring column, with the column that it refers to.
    pub(crate) own_columns: Vec<(String, String)>,
    children: Children,
}

/// Which rows have children.
enum Children {
    /// The table of the children, and the keys of their parents.
    Known(String, HashSet<Key>),
    /// Any row may have some. The string says why, and what to do.
    Unknown(String),
}

/// What a statement does to a row.
#[derive(Clone, Copy)]
pub(crate) enum Effect<'a> {
    Delete,
    /// Sets this column.
    Update(&'a str),
}

impl Reference {
    /// Fails with the reason if the statement for this key could take the parent from a child.
    pub(crate) fn check(&self, key: &Key, effect: Effect<'_>) -> Result<(), String> {
        let acts = match effect {
            Effect::Delete => true,
            Effect::Update(name) => self.columns.iter().any(|column| column.eq_ignore_ascii_case(name)),
        };
        match &self.children {
            Children::Known(table, parents) if acts && parents.contains(key) => {
                Err(format!("rows of {table} refer to it by a foreign key"))
            }
            Children::Unknown(why) if acts => Err(why.clone()),
            _ => Ok(()),
        }
    }
}

/// A foreign key as the catalog has it.
struct ForeignKey {
    child: Table,
    /// Each column of the child, with the column that it refers to.
    columns: Vec<(String, String)>,
    /// Whether row-level security hides children from this user. It does not hide them from the foreign key.
    hides_rows: bool,
}

impl ForeignKey {
    /// `rows` has one row for each column. See [`postgres_query`].
    fn new(rows: &[TextRow]) -> ForeignKey {
        let text = |row: &TextRow, index: usize| row[index].clone().unwrap_or_default();
        ForeignKey {
            child: Table { schema: Some(text(&rows[0], 0)), name: text(&rows[0], 1) },
            columns: rows.iter().map(|row| (text(row, 3), text(row, 4))).collect(),
            hides_rows: text(&rows[0], 5) != "0",
        }
    }
}

/// Reads the foreign keys to a table, and which rows with these keys have children.
pub(crate) async fn read(table: &mut TableSource, keys: &[Key]) -> Result<Vec<Reference>, ReconcileError> {
    let dialect = table.dialect.sql;
    let place = Table::parse(&table.table.name);
    let is_view = !table.query(&view_query(dialect, &place)).await?.is_empty();

    let mut references = Vec::new();
    let query = if dialect.is_mysql() {
        references.extend(find_hidden(table, &place, is_view).await?);
        mysql_query(&place, is_view)
    } else {
        postgres_query(&place)
    };

    let rows = table.query(&query).await?;
    let foreign_keys = Vec::from_iter(rows.chunk_by(|row, next| row[..3] == next[..3]).map(ForeignKey::new));
    for key in foreign_keys {
        let children = if is_view {
            let child = &key.child.name;
            Children::Unknown(format!(
                "rows of {child} may refer to the table behind this view. Repair that table"
            ))
        } else {
            find_children(table, &key, keys).await?
        };
        let columns = key.columns.iter().map(|(_, column)| column.clone()).collect();
        let own_columns = if key.child.name == place.name { key.columns } else { Vec::new() };
        references.push(Reference { columns, own_columns, children });
    }
    Ok(references)
}

async fn find_children(
    table: &mut TableSource,
    foreign_key: &ForeignKey,
    keys: &[Key],
) -> Result<Children, ReconcileError> {
    let dialect = table.dialect.sql;
    let name = &foreign_key.child.name;
    let child = foreign_key.child.quoted(dialect);
    let own = Vec::from_iter(foreign_key.columns.iter().map(|(own, _)| dialect.quote(own))).join(", ");
    if foreign_key.hides_rows {
        return Ok(Children::Unknown(format!(
            "rows of {name} may refer to it, and row-level security hides them"
        )));
    }
    if is_denied(&table.query(&format!("SELECT {own} FROM {child} WHERE 1 = 0")).await) {
        return Ok(Children::Unknown(format!(
            "rows of {name} may refer to it. To look for them, this user needs SELECT ({own}) ON {child}"
        )));
    }

    let pair = |(own, referred): &(String, String)| {
        format!("dibs_child.{} = dibs_parent.{}", dialect.quote(own), dialect.quote(referred))
    };
    let is_child = Vec::from_iter(foreign_key.columns.iter().map(pair)).join(" AND ");
    let key = table.dialect.texts(&table.key);
    let parent = table.dialect.quote_table(&table.table.name);
    let query = |has_key: &str| {
        format!(
            "SELECT {key} FROM {parent} AS dibs_parent WHERE ({has_key}) AND EXISTS (SELECT 1 FROM {child} AS dibs_child \
             WHERE {is_child})"
        )
    };
    let parents = table.query_keys(keys, query).await?;
    Ok(Children::Known(name.clone(), parents.into_iter().map(|(key, _)| key).collect()))
}

/// Stands for the foreign keys that MySQL hides, because this user has no privilege on their tables. `None`
/// if there can be none in this database.
async fn find_hidden(
    table: &mut TableSource,
    place: &Table,
    is_view: bool,
) -> Result<Option<Reference>, ReconcileError> {
    // Only a user who may read the whole database learns that a table does not exist. Unlike the lists of
    // privileges, this also covers roles and patterns.
    let absent = Table { schema: place.schema.clone(), name: "dibs_no_such_table".to_owned() };
    if !is_denied(&table.query(&format!("SELECT 1 FROM {}", absent.quoted(Dialect::Mysql))).await) {
        return Ok(None);
    }

    // A foreign key can refer only to indexed columns.
    let query = format!("SELECT column_name FROM information_schema.statistics WHERE {}", is_table(place));
    let columns = Vec::from_iter(table.query(&query).await?.into_iter().flatten().flatten());
    if columns.is_empty() && !is_view {
        return Ok(None);
    }

    let why = "rows of tables that this user cannot see may refer to it. To look for them, it needs SELECT on the whole \
               database";
    let children = Children::Unknown(why.to_owned());
    Ok(Some(Reference { columns, own_columns: Vec::new(), children }))
}

fn is_denied<T>(result: &Result<T, ReconcileError>) -> bool {
    matches!(
        result,
        Err(ReconcileError::Database {
            error: SqlError::Transient { cause: TransientCause::Denied, .. },
            ..
        })
    )
}

fn view_query(dialect: Dialect, table: &Table) -> String {
    if dialect.is_mysql() {
        return format!(
            "SELECT 1 FROM information_schema.tables WHERE table_type = 'VIEW' AND {}",
            is_table(table)
        );
    }
    let name = dialect.quote_text(&table.quoted(dialect));
    format!("SELECT 1 FROM pg_class WHERE relkind = 'v' AND oid = to_regclass({name})")
}

/// Selects each column of each foreign key: the child's schema and table, the key's name, the column, the
/// column that it refers to, and whether the child hides rows.
///
/// A statement also reaches partitions, inheriting tables, and the tables behind a view. Partitions have
/// copies of a key, which this leaves out.
fn postgres_query(table: &Table) -> String {
    format!(
        "WITH RECURSIVE links (whole, part) AS (SELECT inhparent, inhrelid FROM pg_inherits UNION \
         SELECT ev_class, refobjid FROM pg_rewrite JOIN pg_depend ON classid = 'pg_rewrite'::regclass \
         AND objid = pg_rewrite.oid AND refclassid = 'pg_class'::regclass), \
         parts (id) AS (SELECT to_regclass({})::oid UNION SELECT part FROM links JOIN parts ON whole = id), \
         keys AS (SELECT * FROM pg_constraint WHERE contype = 'f' AND confrelid IN (TABLE parts)) \
         SELECT nspname::text, relname::text, k.conname::text, own.attname::text, referred.attname::text, \
         row_security_active(conrelid) \
         FROM keys AS k CROSS JOIN unnest(conkey, confkey) AS pair (own_number, referred_number) \
         JOIN pg_attribute AS own ON own.attrelid = conrelid AND own.attnum = own_number \
         JOIN pg_attribute AS referred ON referred.attrelid = confrelid AND referred.attnum = referred_number \
         JOIN pg_class ON pg_class.oid = conrelid JOIN pg_namespace ON pg_namespace.oid = relnamespace \
         WHERE conparentid NOT IN (SELECT oid FROM keys) ORDER BY 1, 2, 3",
        Dialect::Postgres.quote_text(&table.quoted(Dialect::Postgres))
    )
}

/// The same in MySQL and MariaDB. Any table of its database can be behind a view.
fn mysql_query(table: &Table, is_view: bool) -> String {
    let mut refers = format!("k.referenced_table_schema = {}", schema(table));
    if !is_view {
        refers += &format!(" AND k.referenced_table_name = {}", Dialect::Mysql.quote_text(&table.name));
    }
    format!(
        "SELECT k.table_schema, k.table_name, k.constraint_name, k.column_name, k.referenced_column_name, 0 \
         FROM information_schema.key_column_usage AS k WHERE {refers} ORDER BY 1, 2, 3"
    )
}

/// Condition for a table in MySQL's `information_schema`.
pub(crate) fn is_table(table: &Table) -> String {
    format!("table_schema = {} AND table_name = {}", schema(table), Dialect::Mysql.quote_text(&table.name))
}

fn schema(table: &Table) -> String {
    table.mysql_schema().with_literals(Dialect::Mysql)
}
