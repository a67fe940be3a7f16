//! The privileges that the relay of a shop's table needs.

use std::sync::Arc;

use dibs_sql::{Advice, Dialect, Login, Table};

use crate::{Outbox, errors, identity, skip};

/// The advice for an error about a missing privilege.
pub(crate) fn advice(outbox: &Outbox) -> Advice {
    let outbox = outbox.clone();
    Arc::new(move |login: &Login<'_>| {
        let statements = statements(&outbox, login).join("; ");
        format!("A database administrator can run these statements. Then restart the relay: {statements};")
    })
}

fn statements(outbox: &Outbox, login: &Login<'_>) -> Vec<String> {
    let dialect = outbox.url.dialect();
    let account = login.account;
    let name = |table: Table| {
        let schema = table.schema.or_else(|| login.schema.map(str::to_owned));
        Table { schema, name: table.name }.quoted(dialect)
    };
    let mut statements = Vec::new();

    if dialect == Dialect::Postgres {
        let mut schemas =
            Vec::from_iter(outbox.place().schema.into_iter().chain(outbox.url.own_table("").schema));
        schemas.dedup();
        let grant = |schema: &String| format!("GRANT USAGE ON SCHEMA {} TO {account}", dialect.quote(schema));
        statements.extend(schemas.iter().map(grant));
    }

    // A relay that marks rows adds its outbox to the list of marks. One that deletes rows takes it off.
    let (on_outbox, on_marks) = match outbox.mark {
        Some(_) => ("SELECT, UPDATE", "SELECT, INSERT"),
        None => ("SELECT, DELETE", "SELECT, DELETE"),
    };
    statements.push(format!("GRANT {on_outbox} ON {} TO {account}", name(outbox.place())));

    for (table, columns, rights) in [
        ("dibs_relays", identity::COLUMNS, "SELECT, INSERT, UPDATE"),
        ("dibs_relay_errors", errors::DEFINITION, "SELECT, INSERT, UPDATE, DELETE"),
        (skip::MARKS, skip::MARKS_COLUMNS, on_marks),
    ] {
        let table = name(outbox.url.own_table(table));
        // MySQL can allow the creation of one table. PostgreSQL could only allow that of any table.
        if dialect == Dialect::Postgres {
            statements.push(format!("CREATE TABLE IF NOT EXISTS {table} ({columns})"));
            statements.push(format!("GRANT {rights} ON {table} TO {account}"));
        } else {
            statements.push(format!("GRANT CREATE, {rights} ON {table} TO {account}"));
        }
    }
    statements
}
