//! Runs statements in one transaction, and checks that a repair has had its effect.

use std::{collections::HashMap, ops::Deref};

use futures_util::future::BoxFuture;

use crate::{
    ReconcileError, Side,
    compare::{differing_columns, meaning},
    dialect::Column,
    key::Key,
    kind::Pair,
    rows::Values,
    table::TableSource,
    zone::Zone,
};

/// SQL statements, and comments about the differences that a person must decide.
#[derive(Debug)]
pub struct Statements {
    lines: Vec<String>,
    /// Number of last lines that advance sequences. A rollback does not undo them.
    irreversible: usize,
    expected: Option<ExpectedRows>,
}

impl Statements {
    pub(crate) fn unchecked(lines: Vec<String>) -> Statements {
        Statements { lines, irreversible: 0, expected: None }
    }

    /// The table must have the `expected` rows after the `changes`. Only then do the `sequences` run.
    pub(crate) fn checked(
        changes: Vec<String>,
        expected: ExpectedRows,
        sequences: Vec<String>,
    ) -> Statements {
        Statements {
            irreversible: sequences.len(),
            lines: [changes, sequences].concat(),
            expected: Some(expected),
        }
    }
}

impl Deref for Statements {
    type Target = [String];

    fn deref(&self) -> &[String] {
        &self.lines
    }
}

/// The rows of a repaired table. A database can round a value, and a trigger can change it.
#[derive(Debug)]
pub(crate) struct ExpectedRows {
    /// How the comparison has read the table.
    key: Vec<Column>,
    columns: Vec<Column>,
    zone: Option<Zone>,
    pairs: Vec<Pair>,
    /// The values of each row, in the form of [`meaning`]. `None` if no row may have the key.
    rows: Vec<(Key, Option<Values>)>,
}

impl ExpectedRows {
    /// `rows` have the values of the left side, whose local times are in `left_zone`.
    pub(crate) fn new(
        table: &TableSource,
        pairs: &[Pair],
        rows: &[(&Key, Option<&Values>)],
        left_zone: Option<&Zone>,
    ) -> ExpectedRows {
        let row = |(key, values): &(&Key, Option<&Values>)| {
            ((*key).clone(), values.map(|values| meaning(values, pairs, left_zone)))
        };
        ExpectedRows {
            key: table.key.clone(),
            columns: table.columns.clone(),
            zone: table.dialect.zone.clone(),
            pairs: pairs.to_vec(),
            rows: rows.iter().map(row).collect(),
        }
    }

    /// Says which rows of the table are not as expected. `None` if all are.
    async fn find_difference(&self, table: &mut TableSource) -> Result<Option<String>, ReconcileError> {
        table.key.clone_from(&self.key);
        table.columns.clone_from(&self.columns);
        table.dialect.zone.clone_from(&self.zone);

        let keys = Vec::from_iter(self.rows.iter().map(|(key, _)| key.clone()));
        let mut stored: HashMap<Key, Vec<Values>> = HashMap::new();
        for (key, values) in table.values(&keys).await? {
            stored.entry(key).or_default().push(meaning(&values, &self.pairs, self.zone.as_ref()));
        }

        let mut differences = self.rows.iter().filter_map(|(key, expected)| {
            let found = stored.get(key).map_or(&[][..], Vec::as_slice);
            Some(format!("the key {key} {}", self.describe(expected.as_ref(), found)?))
        });
        Ok(differences.next().map(|first| match differences.count() {
            0 => first,
            others => format!("{first}, and {others} more rows would still differ"),
        }))
    }

    /// Says how the rows with one key differ from the expected one.
    fn describe(&self, expected: Option<&Values>, found: &[Values]) -> Option<String> {
        let (Some(expected), [found]) = (expected, found) else {
            let wanted = usize::from(expected.is_some());
            return (found.len() != wanted)
                .then(|| format!("then has {} rows instead of {wanted}", found.len()));
        };

        let index = differing_columns(expected, found, &self.pairs).iter().position(|differs| *differs)?;
        let show = |values: &Values| {
            let text = values[index].as_deref().unwrap_or("NULL");
            let time =
                text.parse().ok().filter(|_| self.pairs[index].right.is_time()).and_then(crate::zone::clock);
            time.map_or_else(|| format!("{text:.100}"), |time| time.to_string())
        };
        Some(format!("then has {} instead of {} in {}", show(found), show(expected), self.columns[index].0))
    }
}

/// Runs statements on a table's database, in one transaction. Leaves out comments. Returns the number of
/// statements.
///
/// # Errors
/// If a statement fails, or if repaired rows still differ. Then the transaction is rolled back.
pub fn execute<'a>(
    side: &'a Side,
    password: Option<&'a str>,
    statements: &'a Statements,
) -> BoxFuture<'a, Result<usize, ReconcileError>> {
    Box::pin(async move {
        let count = statements.iter().filter(|sql| !is_comment(sql)).count();
        if count == 0 {
            return Ok(0);
        }

        let mut source = side.connect(password).await?;
        let table = source.table("a repair")?;
        table.begin().await?;
        match run_and_check(table, statements).await {
            Ok(None) => table.commit().await.map(|()| count),
            Ok(Some(cause)) => {
                Err(ReconcileError::StillDiffers { cause, is_rolled_back: table.roll_back().await? })
            }
            Err(error) => {
                // After a lost connection, the server rolls back.
                let _ = table.roll_back().await;
                Err(error)
            }
        }
    })
}

/// Stops before the sequences if rows still differ, and says how.
async fn run_and_check(
    table: &mut TableSource,
    statements: &Statements,
) -> Result<Option<String>, ReconcileError> {
    let (changes, sequences) = statements.split_at(statements.len() - statements.irreversible);
    for sql in changes.iter().filter(|sql| !is_comment(sql)) {
        table.query(sql).await?;
    }

    if let Some(expected) = &statements.expected {
        if table.dialect.is_postgres() {
            // Deferred triggers and constraints would run only in the commit.
            table.query("SET CONSTRAINTS ALL IMMEDIATE").await?;
        }
        if let Some(cause) = expected.find_difference(table).await? {
            return Ok(Some(cause));
        }
    }

    for sql in sequences {
        table.query(sql).await?;
    }
    Ok(None)
}

fn is_comment(sql: &str) -> bool {
    sql.starts_with("--")
}
