//! The columns that the relay does not read. Any of them can say that a row is published or not due yet, or
//! hold the type of its event. Only the user knows (docs/decisions/0076).

use dibs_sql::{Connection, Dialect};

use crate::{
    Outbox, RelayError,
    order::find_numbered_order,
    table::{find_columns, other_columns},
};

/// Whether a new column would raise a question, because the relay sends or deletes rows only by default.
pub(crate) fn relies_on_defaults(outbox: &Outbox) -> bool {
    outbox.table.is_some() && (outbox.condition.is_none() || deletes_by_default(outbox))
}

fn deletes_by_default(outbox: &Outbox) -> bool {
    outbox.mark.is_none() && !outbox.confirms_deletion
}

/// Fails if a shop's table has such a column, and the user has left one of these questions open.
pub(crate) async fn check(db: &mut Connection, outbox: &Outbox) -> Result<(), RelayError> {
    let dialect = db.dialect();
    let all = db.columns(&outbox.place()).await?;
    let columns = find_columns(dialect, outbox, &all)?;
    let order = find_numbered_order(db, outbox, &columns).await?;

    let others = other_columns(dialect, &all, &columns).into_iter().map(|column| column.name);
    let unread = Vec::from_iter(others.filter(|name| Some(dialect.quote(name)) != order));
    if unread.is_empty() {
        return Ok(());
    }

    let mut questions = Vec::new();
    if outbox.condition.is_none() {
        questions.push(
            "which rows are due, with --where and a condition such as \"COLUMN IS NULL\". --where 1=1 sends all rows, \
             also those that were published before"
                .to_owned(),
        );
    }
    if deletes_by_default(outbox) {
        let zone = match dialect {
            Dialect::Sqlite => "writes the time in UTC",
            _ => "needs the zone of the table's times too, such as --time-zone UTC",
        };
        questions.push(format!(
            "what happens to a sent row. To delete it, add --delete. To keep it, add --mark with an assignment that makes the \
             condition false, such as \"COLUMN = true\". \"COLUMN = CURRENT_TIMESTAMP\" {zone}"
        ));
    }
    if !columns.contains_key("type") && !outbox.columns.declares_none("type") {
        questions.push(
            "which column has the type of an event, with --columns type=COLUMN. If there is none, add --columns type=-".to_owned(),
        );
    }
    if questions.is_empty() {
        return Ok(());
    }

    // The user copies these names into SQL, where PostgreSQL keeps capitals only in quotes.
    let needs_quotes = |name: &str| dialect == Dialect::Postgres && name != name.to_lowercase();
    let unread = Vec::from_iter(
        unread.into_iter().map(|name| if needs_quotes(&name) { dialect.quote(&name) } else { name }),
    );
    Err(RelayError::Table(format!(
        "the table {} has columns that the relay does not read: {}. Say\n  - {}",
        outbox.name(),
        unread.join(", "),
        questions.join("\n  - ")
    )))
}
