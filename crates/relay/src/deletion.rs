//! Deleting published rows, without waiting for the uncommitted ones beside them.

use dibs_sql::{Connection, Dialect, Sql, SqlError, TransientCause};

use crate::{column::array, event::RowId, layout::Layout};

/// How the rows of one table are deleted.
pub(crate) struct Deletion {
    /// Start of a statement that must use an index. MySQL and MariaDB would rather scan a table of which they delete most, and a
    /// scan waits for each uncommitted row. `FORCE INDEX` does not help: then they scan the index.
    by_index: Option<String>,
}

impl Deletion {
    pub(crate) fn new(Layout { dialect, table, .. }: &Layout) -> Deletion {
        let by_index = match dialect {
            Dialect::Mysql => Some(format!("DELETE /*+ INDEX(published) */ FROM {table} AS published")),
            // Without the second setting, a list of 1,000 ids can become a join.
            Dialect::MariaDb => Some(format!(
                "SET STATEMENT sql_safe_updates = 1, in_predicate_conversion_threshold = 0 FOR DELETE FROM {table}"
            )),
            Dialect::Postgres | Dialect::Sqlite => None,
        };
        Deletion { by_index }
    }

    /// Returns the number of deleted rows.
    pub(crate) async fn run(
        &mut self,
        db: &mut Connection,
        layout: &Layout,
        rows: &[RowId],
    ) -> Result<u64, SqlError> {
        let statement = |start: &str| Sql::new(format!("{start} WHERE ")).append(condition(layout, rows));
        let plain = || statement(&format!("DELETE FROM {}", layout.table));
        let Some(by_index) = &self.by_index else { return db.execute(&plain()).await };
        match db.execute(&statement(by_index)).await {
            // The ids have no index, or a trigger changes rows without one. Other causes let the plain statement fail too.
            Err(error) if !matches!(error, SqlError::Transient { cause: TransientCause::Busy, .. }) => {
                let deleted = db.execute(&plain()).await?;
                self.by_index = None;
                tracing::warn!(
                    %error,
                    "an open transaction can hold up all events, because the rows of {} cannot be deleted by an index",
                    layout.table
                );
                Ok(deleted)
            }
            deleted => deleted,
        }
    }
}

/// Leaves out the rows that have changed since they were read.
///
/// A row of PostgreSQL is found by its place, which is several times as fast. The id is compared too: a row can move, and another
/// one can take its place.
fn condition(layout: &Layout, rows: &[RowId]) -> Sql<'static> {
    let Layout { dialect, id, .. } = layout;
    let ids = rows.iter().map(|row| &*row.id);
    if !layout.rows.have_places {
        let by_id = id.is_among(*dialect, &ids.collect::<Vec<_>>());
        let Some(version) = &layout.version else { return by_id };
        let versions: Vec<_> = rows.iter().map(|row| dialect.quote_text(&row.version)).collect();
        return by_id.text(&format!(" AND {version} IN ({})", versions.join(", ")));
    }
    // Both lists are literals. If they were parameters, PostgreSQL would convert them anew for each row.
    let places = dialect.quote_text(&array(rows.iter().map(|row| &*row.version)));
    let ids = dialect.quote_text(&array(ids));
    Sql::new(format!("ctid = ANY ({places}::tid[]) AND {} = ANY ({ids}::{}[])", id.quoted, id.kind))
}
