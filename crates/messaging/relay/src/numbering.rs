//! Notices when a database server gives out the ids of published rows again, as after MySQL's `TRUNCATE` or
//! PostgreSQL's `RESTART IDENTITY`. Their events then need the next generation of `identity`.
//!
//! A lower id proves nothing. A late commit has one, and so has a row that is sent again. The proofs are:
//!
//! - The counter is not past the highest id that was completed, or PostgreSQL has restarted it.
//! - One of the highest completed ids has another row. This finds a counter that has caught up already.

use std::collections::BTreeMap;

use dibs_sql::{Connection, Dialect, Sql, SqlError, Value};

use crate::{
    Outbox, RelayError,
    event::RowId,
    identity::{self, Identity},
    layout::Layout,
};

/// Number of completed ids that are remembered. One is not enough, because a rollback skips an id. All must
/// fit into the column `source`.
const REMEMBERED: usize = 6;
/// Length of the remembered part of a row's version.
const VERSION_CHARS: usize = 12;

/// The ids of a table that a server numbers.
#[derive(Clone)]
pub(crate) struct Numbering {
    /// Selects the next id and the file of a sequence. Each is NULL if it is unknown.
    counter: Sql<'static>,
    /// The highest completed ids of this generation, with the versions of their rows.
    completed: BTreeMap<i128, String>,
    /// PostgreSQL gives a restarted sequence a new file. Unlike the counter, every user can see that.
    sequence_file: String,
    /// Whether `dibs_relays` keeps all this, in a second row for the outbox.
    is_stored: bool,
}

impl Numbering {
    /// `None` unless the server numbers the ids of the shop's table.
    pub(crate) async fn find(
        db: &mut Connection,
        outbox: &Outbox,
        layout: &Layout,
    ) -> Result<Option<Numbering>, SqlError> {
        let Some(counter) = counter_query(outbox, layout) else { return Ok(None) };
        if layout.dialect == Dialect::Mysql {
            // MySQL 8 would return the counter of up to a day ago.
            db.run("/*!80003 SET SESSION information_schema_stats_expiry = 0 */").await?;
        }

        let Some(row) = db.query(&counter).await?.pop() else { return Ok(None) };
        let [_, sequence_file] = texts(row);
        Ok(Some(Numbering { counter, completed: BTreeMap::new(), sequence_file, is_stored: false }))
    }

    /// Continues with what earlier relays have stored. Fails if this relay could not store it.
    pub(crate) async fn load(
        &mut self,
        db: &mut Connection,
        outbox: &Outbox,
        identity: &Identity,
    ) -> Result<(), SqlError> {
        let table = identity::table(db, outbox);
        let read = Sql::new(format!("SELECT source, generation FROM {table} WHERE outbox = "));
        match db.query(&read.param(row_name(outbox))).await?.pop().map(texts) {
            Some([stored, generation]) if generation == identity.generation.to_string() => {
                self.decode(&stored)
            }
            // The ids of an earlier generation are free.
            Some(_) => {}
            None => {
                let insert = Sql::new(format!("INSERT INTO {table} (outbox, source, generation) VALUES ("));
                db.execute(&insert.param(row_name(outbox)).text(", '', 0)")).await?;
            }
        }

        self.store(db, outbox, identity).await?;
        self.is_stored = true;
        Ok(())
    }

    /// Returns the numbering after these rows were deleted or marked. Call it in their transaction, and use
    /// the result only after the commit.
    pub(crate) async fn after_completion(
        &self,
        db: &mut Connection,
        outbox: &Outbox,
        identity: Option<&Identity>,
        rows: &[RowId],
    ) -> Result<Numbering, SqlError> {
        let mut next = self.clone();
        for row in rows {
            let Ok(id) = row.id.parse() else { continue };
            next.completed.insert(id, short(&row.version).to_owned());
            if next.completed.len() > REMEMBERED {
                next.completed.pop_first();
            }
        }

        if let Some(identity) = identity.filter(|_| self.is_stored) {
            next.store(db, outbox, identity).await?;
        }
        Ok(next)
    }

    /// Whether the table's ids have started again. Call it after reading rows, with their lowest id.
    pub(crate) async fn is_reset(
        &mut self,
        db: &mut Connection,
        layout: &Layout,
        lowest: i128,
    ) -> Result<bool, SqlError> {
        let Some(&highest) = self.completed.keys().next_back() else { return Ok(false) };

        // A sequence also gets a new file without a restart, as in the restore of a dump. So PostgreSQL is
        // asked for each batch, and a later late commit does not look like a reset.
        if lowest <= highest || layout.dialect == Dialect::Postgres {
            let [next, file] = db.query(&self.counter).await?.pop().map(texts).unwrap_or_default();
            let has_gone_back = next.parse().is_ok_and(|next: i128| next <= highest);
            if lowest <= highest && (has_gone_back || file != self.sequence_file) {
                return Ok(true);
            }
            self.sequence_file = file;
        }
        self.has_other_row(db, layout).await
    }

    /// Whether a completed id belongs to a new event.
    async fn has_other_row(&self, db: &mut Connection, layout: &Layout) -> Result<bool, SqlError> {
        let Layout { dialect, table, id, .. } = layout;
        // The application can take a mark back to send a row again. Only its content tells it from a new row,
        // and a place in PostgreSQL is no content.
        let is_marked = layout.mark.is_some();
        if is_marked && layout.rows.have_ctids {
            return Ok(false);
        }

        let ids = Vec::from_iter(self.completed.keys().map(i128::to_string));
        let rows =
            layout.still_selected(id.is_among(*dialect, &Vec::from_iter(ids.iter().map(String::as_str))));
        let version = layout.version.as_deref().unwrap_or("NULL");
        let sql = Sql::new(format!("SELECT {}, {version} FROM {table} WHERE ", id.text(*dialect)));
        let is_same = |[id, version]: [String; 2]| {
            let known = id.parse().ok().and_then(|id: i128| self.completed.get(&id));
            is_marked && known.is_some_and(|known| known == short(&version))
        };
        Ok(!db.query(&sql.append(rows)).await?.into_iter().map(texts).all(is_same))
    }

    /// Gives the following events new ids. The caller commits, and then calls [`Numbering::forget`].
    ///
    /// # Errors
    ///
    /// Also if the new generation cannot be stored.
    pub(crate) async fn start_generation(
        &self,
        db: &mut Connection,
        outbox: &Outbox,
        identity: Option<&mut Identity>,
    ) -> Result<(), RelayError> {
        let name = outbox.name();
        let Some(identity) = identity.filter(|_| self.is_stored) else {
            return Err(RelayError::Table(format!(
                "the table {name} reuses the ids of published events, as after a TRUNCATE, so consumers would drop new \
                 events as duplicates. The relay cannot give them new ids without the table dibs_relays. Give the waiting \
                 rows ids above {}, which also the next ones must have",
                self.completed.keys().next_back().unwrap_or(&0)
            )));
        };

        identity.advance(db, outbox).await?;
        tracing::warn!(
            "the table {name} reuses the ids of published events, as after a TRUNCATE. New events get ids such as {}",
            identity.event_id("1")
        );
        Ok(())
    }

    /// Forgets the ids of the last generation.
    pub(crate) async fn forget(&mut self, db: &mut Connection) -> Result<(), SqlError> {
        self.completed.clear();
        [_, self.sequence_file] = db.query(&self.counter).await?.pop().map(texts).unwrap_or_default();
        Ok(())
    }

    async fn store(&self, db: &mut Connection, outbox: &Outbox, identity: &Identity) -> Result<(), SqlError> {
        let rows = self.completed.iter().map(|(id, version)| format!("{id}:{version}"));
        let stored = Vec::from_iter([self.sequence_file.clone()].into_iter().chain(rows)).join(" ");

        let sql = Sql::new(format!("UPDATE {} SET source = ", identity::table(db, outbox))).param(stored);
        let sql = sql.text(", generation = ").param(identity.generation);
        db.execute(&sql.text(" WHERE outbox = ").param(row_name(outbox))).await.map(drop)
    }

    /// The reverse of [`Numbering::store`]. The file matters only together with an id.
    fn decode(&mut self, stored: &str) {
        let Some((file, rows)) = stored.split_once(' ') else { return };
        let row = |text: &str| {
            text.split_once(':').and_then(|(id, version)| Some((id.parse().ok()?, version.into())))
        };
        self.completed = rows.split(' ').filter_map(row).collect();
        file.clone_into(&mut self.sequence_file);
    }
}

/// The key of the second row in `dibs_relays`. New columns would need a privilege that relays do not have.
fn row_name(outbox: &Outbox) -> String {
    format!("{} (ids)", outbox.name())
}

/// A query that returns no row unless the server numbers the id column. `None` if it certainly does not.
fn counter_query(outbox: &Outbox, layout: &Layout) -> Option<Sql<'static>> {
    // Dibs makes the ids of its own outbox.
    outbox.table.as_ref()?;
    let dialect = layout.dialect;
    let place = outbox.place();
    let id = layout.column_names.iter().find(|name| dialect.quote(name) == layout.id.quoted)?.clone();

    match dialect {
        Dialect::Sqlite => None,
        // A sequence belongs to its column, or the column's default uses it.
        Dialect::Postgres => Some(
            Sql::new(
                "SELECT CASE WHEN has_sequence_privilege(seqrelid, 'SELECT, USAGE') \
                 THEN (pg_sequence_last_value(seqrelid)::numeric + 1)::text END, pg_relation_filenode(seqrelid)::text \
                 FROM pg_attribute, pg_sequence WHERE seqincrement > 0 AND seqrelid IN (\
                 SELECT objid FROM pg_depend WHERE classid = 'pg_class'::regclass AND refclassid = 'pg_class'::regclass \
                 AND refobjid = attrelid AND refobjsubid = attnum UNION ALL \
                 SELECT refobjid FROM pg_attrdef JOIN pg_depend ON classid = 'pg_attrdef'::regclass \
                 AND objid = pg_attrdef.oid AND refclassid = 'pg_class'::regclass \
                 WHERE adrelid = attrelid AND adnum = attnum) AND attrelid = to_regclass(",
            )
            .param(layout.table.clone())
            .text(") AND attname::text = ")
            .param(id),
        ),
        Dialect::Mysql | Dialect::MariaDb => {
            let is_table = place.mysql_condition();
            Some(Sql::new(format!(
                "SELECT CAST(auto_increment AS CHAR), NULL FROM information_schema.tables WHERE {is_table} AND EXISTS \
                 (SELECT 1 FROM information_schema.columns WHERE {is_table} AND column_name = {} \
                 AND LOCATE('auto_increment', extra) > 0)",
                dialect.quote_text(&id)
            )))
        }
    }
}

/// The two values of a row. NULL is an empty string.
fn texts(row: Vec<Value<'static>>) -> [String; 2] {
    let mut texts = row.into_iter().map(|value| value.into_text().unwrap_or_default());
    [(); 2].map(|()| texts.next().unwrap_or_default())
}

fn short(version: &str) -> &str {
    &version[..version.floor_char_boundary(VERSION_CHARS)]
}
