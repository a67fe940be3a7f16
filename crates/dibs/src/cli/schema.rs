//! `dibs schema`: prints the DDL, for a database in which Dibs may not create tables.

use anyhow::{Context, ensure};
use dibs_sql::{Connection, DatabaseUrl, Dialect};

use super::{ledger::LedgerLogin, outcome::InvalidConfig};

/// `dibs schema`
#[derive(clap::Args)]
pub(crate) struct SchemaCommand {
    /// The database, as in --log or --ledger of the server
    #[arg(value_name = "URL")]
    database: DatabaseUrl,

    /// Connect to the database, and print only what it lacks, as before an upgrade
    #[arg(long)]
    missing: bool,

    /// Print the rights that this account needs on the tables instead, such as dibs or "'dibs'@'10.%'"
    #[arg(long, value_name = "ACCOUNT", conflicts_with = "missing")]
    grants: Option<String>,

    /// Leave out the tables of the shared log, which only --log needs
    #[arg(long)]
    ledger_only: bool,

    #[command(flatten)]
    login: LedgerLogin,
}

pub(crate) fn run(command: &SchemaCommand) -> anyhow::Result<()> {
    check_server(&command.database).context(InvalidConfig)?;
    if let Some(account) = &command.grants {
        println!("{};", list_grants(command, account).join(";\n"));
        return Ok(());
    }

    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let statements = runtime.block_on(find_statements(command))?;
    if statements.is_empty() {
        println!("-- The tables are up to date.");
    } else {
        println!("{};", statements.join(";\n\n"));
    }
    Ok(())
}

fn check_server(url: &DatabaseUrl) -> anyhow::Result<()> {
    ensure!(url.dialect() != Dialect::Sqlite, "the URL must begin with postgres:// or mysql://");
    url.check().map_err(anyhow::Error::msg)
}

/// The tables beside those of the ledger, each with the statement that creates it.
fn other_tables(command: &SchemaCommand) -> Vec<(&'static str, String)> {
    let url = &command.database;
    let mut tables = Vec::new();
    if !command.ledger_only {
        tables.extend(dibs_cluster::log_tables(url));
    }
    tables.extend(dibs_relay::relay_tables(url));
    tables
}

/// MySQL lets an account create a table on which it has `CREATE`. In PostgreSQL, the tables must exist.
fn list_grants(command: &SchemaCommand, account: &str) -> Vec<String> {
    let url = &command.database;
    let schema = url.own_table("").schema.filter(|_| url.dialect() == Dialect::Postgres);
    let ddl = if schema.is_some() { "" } else { ", CREATE, ALTER" };
    let usage =
        schema.map(|name| format!("GRANT USAGE ON SCHEMA {} TO {account}", Dialect::Postgres.quote(&name)));

    let names = dibs_ledger::TABLES
        .into_iter()
        .chain(["schema_version"])
        .chain(other_tables(command).into_iter().map(|(name, _)| name));
    let tables = names.map(|name| url.own_table(name).quoted(url.dialect()));
    let rights =
        tables.map(|table| format!("GRANT SELECT, INSERT, UPDATE, DELETE{ddl} ON {table} TO {account}"));
    usage.into_iter().chain(rights).collect()
}

/// Returns the statements that create the tables of Dibs. With `--missing`, connects to the database and
/// leaves out what already exists.
async fn find_statements(command: &SchemaCommand) -> anyhow::Result<Vec<String>> {
    let url = &command.database;
    let mut db = match command.missing {
        true => Some(Connection::open(url, command.login.password()?.as_ref()).await?),
        false => None,
    };

    let mut statements = dibs_ledger::migration_statements(url, db.as_mut()).await?;
    for (name, statement) in other_tables(command) {
        let is_missing = match &mut db {
            Some(db) => db.columns(&url.own_table(name)).await?.is_empty(),
            None => true,
        };
        statements.extend(is_missing.then_some(statement));
    }

    // The URL can name a PostgreSQL schema for the tables, which must be created first.
    if let Some(schema) = url.own_table("").schema
        && schema != "public"
        && !statements.is_empty()
    {
        statements.insert(0, format!("CREATE SCHEMA IF NOT EXISTS {}", Dialect::Postgres.quote(&schema)));
    }
    Ok(statements)
}
