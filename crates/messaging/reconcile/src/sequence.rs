//! Sequences that a repair must advance, because it writes ids that they would give out later.
//!
//! `AUTO_INCREMENT` follows the ids by itself.

use std::ops::RangeInclusive;

use dibs_sql::{Dialect, Table, TextRow};

use crate::{ReconcileError, references::is_table, table::TableSource};

/// The sequence that numbers a column.
pub(crate) struct Sequence {
    pub(crate) column: String,
    dialect: Dialect,
    /// Name in statements.
    name: String,
    is_descending: bool,
    /// The ids that it may still give out. It has more if this user cannot read the sequence.
    ahead: RangeInclusive<i128>,
    /// Whether this user can write the table, but cannot advance the sequence. A user who can only read
    /// prints statements for someone else.
    is_denied: bool,
}

impl Sequence {
    /// Fails with the reason if the repair cannot write this value without leaving the sequence behind.
    pub(crate) fn check(&self, value: &str) -> Result<(), String> {
        if self.is_denied && self.id_ahead(value).is_some() {
            let Sequence { name, .. } = self;
            return Err(format!(
                "the sequence {name} would give out {value} again. To advance it, this user needs UPDATE ON SEQUENCE {name}"
            ));
        }
        Ok(())
    }

    /// The statement that advances the sequence past these values. `None` if it is past them.
    pub(crate) fn advance<'a>(&self, values: impl Iterator<Item = &'a str>) -> Option<String> {
        let ids = values.filter_map(|value| self.id_ahead(value));
        let (last, is_behind) = if self.is_descending { (ids.min()?, ">") } else { (ids.max()?, "<") };
        if self.dialect == Dialect::MariaDb {
            // MariaDB itself never goes backwards.
            return Some(format!("SELECT SETVAL({}, {last});", self.name));
        }

        // The application can pass the id before the statement runs.
        let name = self.dialect.quote_text(&self.name);
        Some(format!("SELECT setval({name}, {last}) WHERE nextval({name}) {is_behind} {last};"))
    }

    fn id_ahead(&self, value: &str) -> Option<i128> {
        value.parse().ok().filter(|id| self.ahead.contains(id))
    }
}

/// Reads the sequences of a table's columns.
pub(crate) async fn read(table: &mut TableSource) -> Result<Vec<Sequence>, ReconcileError> {
    let place = Table::parse(&table.table.name);
    match table.dialect.sql {
        Dialect::Postgres => read_postgres(table, &place).await,
        Dialect::MariaDb => read_mariadb(table, &place).await,
        Dialect::Mysql | Dialect::Sqlite => Ok(Vec::new()),
    }
}

async fn read_postgres(table: &mut TableSource, place: &Table) -> Result<Vec<Sequence>, ReconcileError> {
    let dialect = Dialect::Postgres;
    // A sequence belongs to its column, or the column's default uses it.
    let query = format!(
        "WITH uses (owner, number, id) AS (SELECT refobjid, refobjsubid, objid FROM pg_depend \
         WHERE classid = 'pg_class'::regclass AND refclassid = 'pg_class'::regclass AND deptype IN ('a', 'i') UNION \
         SELECT adrelid, adnum, refobjid FROM pg_attrdef JOIN pg_depend ON classid = 'pg_attrdef'::regclass \
         AND objid = pg_attrdef.oid AND refclassid = 'pg_class'::regclass) \
         SELECT attname::text, format('%s.%I', relnamespace::regnamespace, relname), seqincrement, seqmin, seqmax, \
         CASE WHEN has_sequence_privilege(id, 'SELECT, USAGE') THEN pg_sequence_last_value(id) END, \
         has_sequence_privilege(id, 'SELECT') AND has_schema_privilege(relnamespace, 'USAGE'), \
         has_any_column_privilege(owner, 'INSERT, UPDATE') AND NOT has_sequence_privilege(id, 'UPDATE') \
         FROM uses JOIN pg_sequence ON seqrelid = id JOIN pg_class ON pg_class.oid = id \
         JOIN pg_attribute ON attrelid = owner AND attnum = number WHERE owner = to_regclass({}) ORDER BY attnum",
        dialect.quote_text(&place.quoted(dialect))
    );

    let mut sequences = Vec::new();
    for row in table.query(&query).await? {
        let [column, name] = [0, 1].map(|index| row[index].clone().unwrap_or_default());
        let [increment, min, max] = [2, 3, 4].map(|index| number(&row, index).unwrap_or_default());
        let [is_readable, is_denied] = [6, 7].map(|index| number(&row, index) == Some(1));

        // A sequence that is new or restarted has no last value. Its row has the next one.
        let mut next = number(&row, 5).map(|last| last + increment.signum());
        if next.is_none() && is_readable {
            next = number(&table.query(&format!("SELECT last_value FROM {name}")).await?.concat(), 0);
        }

        let is_descending = increment < 0;
        let ahead = if is_descending { min..=next.unwrap_or(max) } else { next.unwrap_or(min)..=max };
        sequences.push(Sequence { column, dialect, name, is_descending, ahead, is_denied });
    }
    Ok(sequences)
}

/// Without the privilege, `SETVAL` fails, and with it the whole repair.
async fn read_mariadb(table: &mut TableSource, place: &Table) -> Result<Vec<Sequence>, ReconcileError> {
    let query = format!(
        "SELECT column_name, column_default FROM information_schema.columns WHERE {}",
        is_table(place)
    );
    let sequence = |row: &TextRow| {
        Some(Sequence {
            column: row[0].clone()?,
            dialect: Dialect::MariaDb,
            name: row[1].as_deref()?.strip_circumfix("nextval(`", "`)").map(|name| format!("`{name}`"))?,
            is_descending: false,
            ahead: i128::MIN..=i128::MAX,
            is_denied: false,
        })
    };
    Ok(table.query(&query).await?.iter().filter_map(sequence).collect())
}

fn number(row: &TextRow, index: usize) -> Option<i128> {
    row.get(index)?.as_deref()?.parse().ok()
}
