//! Skips a rejected event: deletes its row, or marks it.
//!
//! The table `dibs_relay_marks` lists the outboxes whose relay marks rows. So a skip without `--mark` cannot
//! delete a row that is meant to be kept.

use dibs_sql::{Connection, Sql, SqlError};

use crate::{
    Outbox, RelayError,
    mark::Mark,
    table::{end_transaction, id_column, shared_ids},
    zone::set_zone_statement,
};

pub(crate) const MARKS: &str = "dibs_relay_marks";
pub(crate) const MARKS_COLUMNS: &str = "outbox VARCHAR(200) PRIMARY KEY";

/// Deletes or marks an event that was not published.
pub(crate) async fn skip_event(db: &mut Connection, outbox: &Outbox, id: &str) -> Result<(), RelayError> {
    if outbox.mark.is_none() && keeps_rows(db, outbox).await? {
        return Err(RelayError::Table(format!(
            "the relay of the table {} marks rows instead of deleting them. Add its --where and --mark to this command",
            outbox.name()
        )));
    }
    db.begin().await?;
    let skipped = match change_row(db, outbox, id).await {
        Ok(2..) => Err(shared_ids(outbox)),
        changed => changed.map(drop),
    };
    end_transaction(db, skipped).await
}

/// Returns the number of deleted or marked rows.
async fn change_row(db: &mut Connection, outbox: &Outbox, id: &str) -> Result<u64, RelayError> {
    let dialect = db.dialect();
    let column = id_column(db, outbox).await?;
    let row = column.is_among(dialect, &[id]);
    let Some(mark) = Mark::prepare(db, outbox).await? else {
        let sql = Sql::new(format!("DELETE FROM {} WHERE ", outbox.place().quoted(dialect)));
        return Ok(db.execute(&sql.append(row)).await?);
    };
    if let Some(sql) = set_zone_statement(dialect, outbox) {
        db.run(&sql).await?;
    }
    let sql = Sql::new(mark.update("")).text(" WHERE ").append(mark.unpublished(row.clone()));
    let marked = db.execute(&sql).await.map_err(|error| mark.explain(error))?;
    mark.verify(db, &column, row).await?;
    Ok(marked)
}

/// Whether the last relay of this outbox marked rows.
async fn keeps_rows(db: &mut Connection, outbox: &Outbox) -> Result<bool, SqlError> {
    let table = outbox.url.own_table(MARKS);
    if outbox.table.is_none() || db.columns(&table).await?.is_empty() {
        return Ok(false);
    }
    let sql = Sql::new(format!("SELECT 1 FROM {} WHERE outbox = ", table.quoted(db.dialect())));
    Ok(!db.query(&sql.param(outbox.name())).await?.is_empty())
}

/// Records whether the active relay marks rows.
pub(crate) async fn record_mode(db: &mut Connection, outbox: &Outbox) -> Result<(), SqlError> {
    let place = outbox.url.own_table(MARKS);
    let table = place.quoted(db.dialect());
    let sql = match (keeps_rows(db, outbox).await?, &outbox.mark) {
        (true, None) => Sql::new(format!("DELETE FROM {table} WHERE outbox = ")).param(outbox.name()),
        (false, Some(_)) => {
            if db.columns(&place).await?.is_empty() {
                db.run(&format!("CREATE TABLE IF NOT EXISTS {table} ({MARKS_COLUMNS})")).await?;
            }
            Sql::new(format!("INSERT INTO {table} VALUES (")).param(outbox.name()).text(")")
        }
        _ => return Ok(()),
    };
    db.execute(&sql).await.map(drop)
}
