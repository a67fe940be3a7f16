//! The table `dibs_relays`, beside the outbox: what makes event ids unique in the world. It also has the lock
//! of `lease`.
//!
//! - Two services can have events with the same ids. Their `ce_source` is different, because it has a random
//!   part.
//! - SQLite uses the ids of deleted rows again if the table has no `AUTOINCREMENT`. Then a number is added to
//!   them, which grows whenever this becomes possible. It also grows when `numbering` finds that a server
//!   does.

use dibs_sql::{Connection, Sql, SqlError, Value};

use crate::Outbox;

pub(crate) const COLUMNS: &str = "outbox VARCHAR(200) NOT NULL PRIMARY KEY, source VARCHAR(250) NOT NULL, generation BIGINT NOT NULL, \
                       holder VARCHAR(32), held_until BIGINT";

/// What is added to the ids of an outbox.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Identity {
    /// Attribute `source` of CloudEvents.
    pub(crate) source: String,
    /// How often the database may have started to use ids again.
    pub(crate) generation: i64,
}

/// Name of the table, quoted.
pub(crate) fn table(db: &Connection, outbox: &Outbox) -> String {
    outbox.url.own_table("dibs_relays").quoted(db.dialect())
}

impl Identity {
    /// Reads the row of the outbox. Creates it if necessary, with this `generation`.
    pub(crate) async fn load(
        db: &mut Connection,
        outbox: &Outbox,
        generation: i64,
    ) -> Result<Identity, SqlError> {
        let table = table(db, outbox);
        if db.columns(&outbox.url.own_table("dibs_relays")).await?.is_empty() {
            db.run(&format!("CREATE TABLE IF NOT EXISTS {table} ({COLUMNS})")).await?;
        }
        let read =
            Sql::new(format!("SELECT source, generation FROM {table} WHERE outbox = ")).param(outbox.name());
        if let Some([source, Value::Int(generation)]) = db.query(&read).await?.pop().as_deref() {
            let source = source.clone().into_text().unwrap_or_default();
            return Ok(Identity { source, generation: *generation });
        }
        let source = format!("{}/{:016x}", outbox.name(), getrandom::u64().unwrap_or_default());
        let sql = Sql::new(format!("INSERT INTO {table} (outbox, source, generation) VALUES ("));
        let sql =
            sql.param(outbox.name()).text(", ").param(source.as_str()).text(", ").param(generation).text(")");
        db.execute(&sql).await?;
        Ok(Identity { source, generation })
    }

    /// Starts the next generation. Call it in the transaction that makes ids free.
    pub(crate) async fn advance(&mut self, db: &mut Connection, outbox: &Outbox) -> Result<(), SqlError> {
        let table = table(db, outbox);
        let sql = Sql::new(format!("UPDATE {table} SET generation = ")).param(self.generation + 1);
        db.execute(&sql.text(" WHERE outbox = ").param(outbox.name())).await?;
        self.generation += 1;
        Ok(())
    }

    /// The id that consumers see.
    pub(crate) fn event_id(&self, row: &str) -> String {
        match self.generation {
            0 => row.to_owned(),
            generation => format!("{row}-{generation}"),
        }
    }
}
