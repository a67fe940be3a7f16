//! Foreign keys by which the deletion of a sent event would delete unsent ones.

use dibs_sql::{Connection, Dialect, Sql, SqlError, Table, TransientCause, Value};

use crate::{Outbox, RelayError};

/// Fails if `ON DELETE CASCADE` leads from the outbox back to it, directly or through other tables.
pub(crate) async fn check(db: &mut Connection, outbox: &Outbox) -> Result<(), RelayError> {
    // Each key is a parent, its child, and the outbox as the database spells it.
    let name = outbox.name();
    let mut keys = cascades(db, &outbox.place()).await?;
    let mut reached = Vec::from_iter(keys.first().map(|[.., own]| own.clone()));

    while let Some(table) = reached.pop() {
        for [parent, child, own] in keys.extract_if(.., |[parent, ..]| *parent == table) {
            if child == own {
                return Err(RelayError::Table(format!(
                    "the table {name} refers to {parent} with ON DELETE CASCADE, so deleting a sent event can delete unsent \
                     ones. Drop this foreign key"
                )));
            }
            reached.push(child);
        }
    }
    Ok(())
}

/// The keys that cascade. Each has the parent table, the child table, and the outbox in the same spelling.
async fn cascades(db: &mut Connection, outbox: &Table) -> Result<Vec<[String; 3]>, SqlError> {
    let dialect = db.dialect();
    let sql = match dialect {
        // A deletion also reaches partitions and inheriting tables. Those of the outbox get its name.
        Dialect::Postgres => Sql::new("WITH RECURSIVE own (id) AS (SELECT to_regclass(").param(outbox.quoted(dialect)).text(
            ")::oid), parts (id) AS (TABLE own UNION SELECT inhrelid FROM pg_inherits JOIN parts ON inhparent = id), \
             links (parent, child) AS (SELECT confrelid, conrelid FROM pg_constraint WHERE confdeltype = 'c' \
             UNION SELECT inhparent, inhrelid FROM pg_inherits WHERE inhparent NOT IN (TABLE parts)) \
             SELECT (CASE WHEN parent IN (TABLE parts) THEN id ELSE parent END)::regclass::text, \
             (CASE WHEN child IN (TABLE parts) THEN id ELSE child END)::regclass::text, id::regclass::text FROM links, own",
        ),
        Dialect::Mysql | Dialect::MariaDb => return cascades_in_mysql(db, outbox).await,
        Dialect::Sqlite => Sql::new("SELECT lower(link.`table`), lower(child.name), lower(")
            .param(outbox.name.as_str())
            .text(
                ") FROM sqlite_schema AS child, pragma_foreign_key_list(child.name) AS link \
                 WHERE child.type = 'table' AND link.on_delete = 'CASCADE'",
            ),
    };
    texts(db, &sql).await
}

/// Returns the foreign keys with ON DELETE CASCADE that lead from the outbox to its parents, and on to
/// theirs. Each has the parent table, the child table, and the outbox, as the database spells them.
///
/// It does not use `referential_constraints`, which MariaDB hides from a user with rights on single tables.
async fn cascades_in_mysql(db: &mut Connection, outbox: &Table) -> Result<Vec<[String; 3]>, SqlError> {
    let mut keys = Vec::<[String; 3]>::new();
    let mut to_visit = vec![outbox.clone()];
    while let Some(table) = to_visit.pop() {
        let sql = Sql::new(
            "SELECT DISTINCT constraint_name, CONCAT(table_schema, '.', table_name), referenced_table_schema, referenced_table_name \
             FROM information_schema.key_column_usage WHERE referenced_table_name IS NOT NULL AND table_schema = ",
        );
        let sql = sql.append(table.mysql_schema()).text(" AND table_name = ").param(table.name.as_str());

        // That view lists the keys, but only the table's definition says which of them cascade.
        let definition = read_definition(db, &table).await?;
        for [key, child, schema, name] in texts(db, &sql).await? {
            let start = format!("CONSTRAINT {key} FOREIGN KEY");
            if definition.lines().any(|line| line.contains(&start) && line.contains("ON DELETE CASCADE")) {
                let parent = format!("{schema}.{name}");
                let is_new_parent = keys.iter().all(|[known, ..]| *known != parent);
                if is_new_parent {
                    to_visit.push(Table { schema: Some(schema), name });
                }
                // The child of the very first key is the outbox itself.
                let outbox_name = keys.first().map_or(&child, |[.., outbox_name]| outbox_name).clone();
                keys.push([parent, child, outbox_name]);
            }
        }
    }

    Ok(keys)
}

/// The `CREATE TABLE` of a table, without quotes. Empty if this user cannot read it.
async fn read_definition(db: &mut Connection, table: &Table) -> Result<String, SqlError> {
    let quoted = table.quoted(db.dialect());
    match db.query_texts(&format!("SHOW CREATE TABLE {quoted}")).await {
        Ok(rows) => Ok(String::from_iter(rows.into_iter().flatten().flatten()).replace(['`', '"'], "")),
        Err(error @ SqlError::Transient { cause: TransientCause::Busy, .. }) => Err(error),
        Err(error) => {
            // The advice in the error is about the relay's own tables.
            tracing::debug!(%error, "the definition of {quoted} cannot be read");
            tracing::warn!(
                "the keys of {quoted} cannot be checked without SELECT on it. If deleting an event cascades to other events, they \
                 are lost"
            );
            Ok(String::new())
        }
    }
}

async fn texts<const N: usize>(db: &mut Connection, sql: &Sql<'_>) -> Result<Vec<[String; N]>, SqlError> {
    let rows = db.query(sql).await?.into_iter();
    Ok(rows
        .filter_map(|row| Vec::from_iter(row.into_iter().filter_map(Value::into_text)).try_into().ok())
        .collect())
}
