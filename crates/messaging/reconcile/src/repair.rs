//! Statements that repair differences. They are only run by [`execute`](crate::execute).

use std::collections::{HashMap, HashSet};

use futures_util::future::BoxFuture;

use crate::{
    Difference, Options, ReconcileError, Side,
    changes::{Change, key_comment, read_changes},
    compare::connect,
    execution::{ExpectedRows, Statements},
    key::Key,
    kind::{Kind, Pair, uuid},
    order::parents_first,
    references::{self, Effect, Reference},
    rows::Values,
    sequence::{self, Sequence},
    side::Source,
    table::TableSource,
};

/// Returns a statement for each difference that makes the right table agree with the left side. It is a
/// comment if a person must decide. Rows are deleted first, because others may take their place in a unique
/// index. The last statements advance sequences, because a rollback would not undo that.
///
/// # Errors
/// If the right side is no table, if a side cannot be read, if there are more differences than
/// [`Options::max_changes`], or if the repair needs [`Options::allow_mass_delete`].
pub fn repair_statements<'a>(
    left: &'a Side,
    right: &'a Side,
    options: &'a Options,
    differences: &'a [Difference],
) -> BoxFuture<'a, Result<Statements, ReconcileError>> {
    Box::pin(async move {
        let (mut left, mut right, pairs) = connect(left, right, options).await?;
        // Fails before anything is read.
        right.table("a repair")?;
        let changes =
            read_changes(&mut left, &mut right, &pairs.columns, differences, options.max_changes).await?;

        // The comparison ignores microseconds, but a repair copies them.
        let keys = Vec::from_iter(differences.iter().filter(|row| row.left == 1).map(|row| row.key.clone()));
        let microseconds = match &mut left {
            Source::Table(table) => table.microseconds(&keys).await?,
            Source::Stream(_) => HashMap::new(),
        };

        let right = right.table("a repair")?;
        let stored_uuids = right.stored_uuids().await?;
        let existing =
            Vec::from_iter(differences.iter().filter(|row| row.right > 0).map(|row| row.key.clone()));
        let references = references::read(right, &existing).await?;
        let sequences = sequence::read(right).await?;

        let all_pairs = [&pairs.key[..], &pairs.columns].concat();
        let plan = Repair {
            table: right,
            pairs: &all_pairs,
            stored_uuids: &stored_uuids,
            microseconds,
            references,
            sequences,
        }
        .plan(&changes);
        if !options.allow_mass_delete {
            reject_mass_delete(right, plan.deleted_rows).await?;
        }

        let expected = ExpectedRows::new(right, &pairs.columns, &plan.rows, left.zone());
        Ok(Statements::checked(plan.statements, expected, plan.sequences))
    })
}

/// Fails if `deleted` rows are more than a third of the table. A report cannot tell, because it may count
/// only changed rows.
async fn reject_mass_delete(table: &mut TableSource, deleted: usize) -> Result<(), ReconcileError> {
    let enough = deleted * 3;
    let rows = table.count_rows(enough).await?;
    if rows < enough { Err(ReconcileError::MassDelete { deleted, rows }) } else { Ok(()) }
}

/// What is known about the table to repair.
struct Repair<'a> {
    table: &'a TableSource,
    /// How the key and each column are compared.
    pairs: &'a [Pair],
    /// See [`TableSource::stored_uuids`].
    stored_uuids: &'a [Option<String>],
    /// See [`TableSource::microseconds`], of the left side.
    microseconds: HashMap<Key, Values>,
    /// The foreign keys of its children.
    references: Vec<Reference>,
    sequences: Vec<Sequence>,
}

/// What a repair does.
struct Plan<'a> {
    /// Those that change rows, and the comments.
    statements: Vec<String>,
    /// The statements that advance sequences.
    sequences: Vec<String>,
    /// The values that each changed row has afterwards. `None` if it is deleted.
    rows: Vec<(&'a Key, Option<&'a Values>)>,
    deleted_rows: usize,
}

impl Repair<'_> {
    fn plan<'c>(&self, changes: &'c [Change<'_>]) -> Plan<'c> {
        // A key that the right side lacks can be there in another spelling, such as upper case. Such a row is
        // updated instead of deleted and inserted, because it has columns that nobody compared.
        // `difference.left` and `.right` are the numbers of rows with that key.
        let has_spelling = |change: &Change<'_>| change.is_current && !change.difference.key.has_null();
        let surplus = changes.iter().filter(|change| change.difference.left == 0 && has_spelling(change));
        let surplus: HashMap<Vec<String>, &Change<'_>> =
            surplus.map(|change| (self.spelling(&change.difference.key), change)).collect();

        let mut respelled = HashSet::new();
        let mut others = Vec::new();
        let mut written = Vec::new();
        let wanted = Vec::from_iter(changes.iter().filter(|change| change.difference.left > 0));
        for change in parents_first(self.table, &self.references, &wanted) {
            let is_missing =
                (change.difference.left, change.difference.right) == (1, 0) && has_spelling(change);
            let other_spelling = surplus.get(&self.spelling(&change.difference.key));
            let statement = match other_spelling {
                // Each surplus row can stand in for one missing key only.
                Some(found) if is_missing && respelled.insert(&found.difference.key) => {
                    self.respell(change, found)
                }
                _ => self.statement(change),
            };
            if statement.is_ok() {
                written.push(change);
            }
            others.push(self.or_comment(change, statement));
        }

        let deleted = changes
            .iter()
            .filter(|change| change.difference.left == 0 && !respelled.contains(&change.difference.key));
        let mut statements = Vec::new();
        let mut rows =
            Vec::from_iter(written.iter().map(|change| (&change.difference.key, change.left.as_ref())));
        let mut deleted_rows = 0;
        for change in deleted {
            let statement = self.statement(change);
            if statement.is_ok() {
                deleted_rows += change.difference.right;
                rows.push((&change.difference.key, None));
            }
            statements.push(self.or_comment(change, statement));
        }

        statements.extend(others);
        let sequences = self.sequences.iter().filter_map(|sequence| {
            sequence.advance(written.iter().filter_map(|change| self.written_value(change, &sequence.column)))
        });
        Plan { statements, sequences: sequences.collect(), rows, deleted_rows }
    }

    /// The value that the statement for a change writes into a column. `None` if it writes none, or NULL.
    fn written_value<'c>(&self, change: &'c Change<'_>, column: &str) -> Option<&'c str> {
        let is_new_row = change.difference.right == 0;
        if let Some(index) = self.table.key.iter().position(|(name, _)| name == column) {
            return if is_new_row { change.difference.key.0[index].as_deref() } else { None };
        }
        let index = self.table.columns.iter().position(|(name, _)| name == column)?;
        let is_set = is_new_row || (change.differs[index] && !self.table.rules(column).is_identity);
        if is_set { change.left.as_ref()?[index].as_deref() } else { None }
    }

    /// Fails with the reason if the effect on a row concerns its children.
    fn check_children(&self, key: &Key, effect: Effect<'_>) -> Result<(), String> {
        self.references.iter().try_for_each(|reference| reference.check(key, effect))
    }

    /// If there is no statement, a person must decide.
    fn or_comment(&self, change: &Change<'_>, statement: Result<String, String>) -> String {
        statement.unwrap_or_else(|why| key_comment(self.table, &change.difference.key, &why))
    }

    /// The same for keys that a person would take for equal: in other cases, with spaces, or with zeros
    /// before a number.
    fn spelling(&self, key: &Key) -> Vec<String> {
        let values = self.table.key.iter().zip(key.texts()).map(|((_, kind), text)| match kind.is_text() {
            true => text.trim().trim_start_matches('0').to_lowercase(),
            false => text.to_owned(),
        });
        values.collect()
    }

    fn statement(&self, change: &Change<'_>) -> Result<String, String> {
        let Difference { key, left, right } = change.difference;
        if !change.is_current {
            return Err("it was changed during the comparison".to_owned());
        }
        if key.has_null() {
            return Err("a row without a key cannot be found again".to_owned());
        }
        let name = self.table.dialect.quote_table(&self.table.table.name);
        let is_key = self.is_key(key)?;
        match (left, right) {
            (0, _) => {
                self.check_children(key, Effect::Delete)?;
                Ok(format!("DELETE FROM {name} WHERE {is_key};"))
            }
            (1, 0) => self.insert(change),
            (1, 1) => Ok(format!("UPDATE {name} SET {} WHERE {is_key};", self.set(change, key)?.join(", "))),
            _ => Err(format!("{right} rows instead of {left}")),
        }
    }

    fn is_key(&self, key: &Key) -> Result<String, String> {
        self.table
            .dialect
            .is_key(&self.table.key, key)
            .ok_or_else(|| format!("this cannot be a key of {}", self.table.table.name))
    }

    /// The statement that inserts a missing row, or the reason why there is none.
    fn insert(&self, change: &Change<'_>) -> Result<String, String> {
        if let Some((name, _)) = self.table.key.iter().find(|(name, _)| self.table.rules(name).is_generated) {
            return Err(format!("the database computes {name}"));
        }
        let missing = self.table.uncompared_required_columns();
        if !missing.is_empty() {
            return Err(format!(
                "a new row needs a value for NOT NULL columns. Add to --columns: {}",
                missing.join(",")
            ));
        }

        let columns = self.table.key.iter().chain(&self.table.columns);
        let values = change.difference.key.0.iter().chain(change.left.iter().flatten()).map(Option::as_deref);

        let mut names = Vec::new();
        let mut literals = Vec::new();
        let mut sets_identity = false;
        for (index, ((name, _), value)) in columns.zip(values).enumerate() {
            let rules = self.table.rules(name);
            if !rules.is_generated {
                names.push(self.table.dialect.quote(name));
                literals.push(self.literal(change, index, name, value)?);
                sets_identity |= rules.is_identity;
            }
        }

        let table = self.table.dialect.quote_table(&self.table.table.name);
        let names = names.join(", ");
        let literals = literals.join(", ");
        let overriding = if sets_identity { " OVERRIDING SYSTEM VALUE" } else { "" };
        Ok(format!("INSERT INTO {table} ({names}){overriding} VALUES ({literals});"))
    }

    /// Assignments for the columns that differ. `row` is the key that the right table has.
    fn set(&self, change: &Change<'_>, row: &Key) -> Result<Vec<String>, String> {
        let mut set = Vec::new();
        let mut computed = Vec::new();
        for (index, (name, _)) in self.table.columns.iter().enumerate() {
            if !change.differs[index] {
                continue;
            }
            let rules = self.table.rules(name);
            if rules.is_generated || rules.is_identity {
                computed.push(name.as_str());
                continue;
            }

            self.check_children(row, Effect::Update(name))?;
            let value = change.left.as_ref().and_then(|values| values[index].as_deref());
            let literal = self.literal(change, self.table.key.len() + index, name, value)?;
            set.push(format!("{} = {literal}", self.table.dialect.quote(name)));
        }

        // Computed columns are no obstacle if others differ too, because those can change them.
        if set.is_empty() {
            return Err(format!("the database computes {}", computed.join(", ")));
        }

        // MySQL would give these columns the current time, and so make a new difference.
        let equal = self.table.columns.iter().zip(&change.differs).filter(|(_, differs)| !**differs);
        for (name, _) in self.table.key.iter().chain(equal.map(|(column, _)| column)) {
            if self.table.rules(name).changes_on_update {
                let name = self.table.dialect.quote(name);
                set.push(format!("{name} = {name}"));
            }
        }
        Ok(set)
    }

    /// Writes a value as an SQL literal for the right table, which is the one to repair. The error is the
    /// reason why it cannot be written. `index` is the column's position among the key columns, followed by
    /// the compared ones.
    fn literal(
        &self,
        change: &Change<'_>,
        index: usize,
        name: &str,
        value: Option<&str>,
    ) -> Result<String, String> {
        let pair = self.pairs[index];
        if value.is_some() && pair.zone_is_assumed {
            return Err(format!(
                "add the time zone of {name} to the URL of its side, such as zone=Asia/Seoul"
            ));
        }
        let refused = || format!("{} cannot be written into {name}", value.unwrap_or("NULL"));
        if value.is_some() && !pair.can_write() {
            return Err(refused());
        }
        if let Some(value) = value {
            let mut sequences = self.sequences.iter().filter(|sequence| sequence.column == name);
            sequences.try_for_each(|sequence| sequence.check(value))?;
        }

        if let Some(ms) = value
            && pair.right.is_time()
        {
            // The comparison has only milliseconds, so the microseconds were read separately.
            let microseconds = self.microseconds(&change.difference.key, index, name);
            let literal = |ms| self.table.dialect.exact_time_literal(ms, microseconds, pair.right);
            return ms.parse().ok().and_then(literal).ok_or_else(refused);
        }

        // A UUID takes the case and the hyphens of those that the table already has.
        let spelled = match (value, &self.stored_uuids[index]) {
            (Some(value), Some(stored)) if pair.right == Kind::UuidText => Some(spell_like(value, stored)),
            _ => value.map(str::to_owned),
        };
        self.table.dialect.literal(spelled.as_deref(), pair.right).ok_or_else(refused)
    }

    /// The microseconds of a left time that the right column can store. More digits could be rounded to
    /// another millisecond.
    fn microseconds(&self, key: &Key, index: usize, name: &str) -> u32 {
        let all =
            self.microseconds.get(key).and_then(|row| row[index].as_ref()?.parse().ok()).unwrap_or(0_u32);
        all - all % 10_u32.pow(6_u32.saturating_sub(self.table.fraction_digits(name)))
    }

    /// Repairs a key that the right table has in another case, such as `ABC` for `abc`, by updating that row.
    /// `change` is the missing key, and `surplus` the row with the other spelling. The error says why a
    /// person must decide.
    fn respell(&self, change: &Change<'_>, surplus: &Change<'_>) -> Result<String, String> {
        let new = &change.difference.key;
        let old = &surplus.difference.key;
        let has_one_row = surplus.difference.right == 1;

        let mut key = Vec::new();
        for (index, (wanted, stored)) in new.texts().zip(old.texts()).enumerate() {
            if wanted == stored {
                continue;
            }
            let (name, _) = &self.table.key[index];
            let is_same =
                self.table.rules(name).ignores_case && wanted.to_lowercase() == stored.to_lowercase();
            if !is_same || !has_one_row {
                return Err(format!("the right side has {old}, which can be the same"));
            }
            self.check_children(old, Effect::Update(name))?;
            let literal = self.literal(change, index, name, Some(wanted))?;
            key.push(format!("{} = {literal}", self.table.dialect.quote(name)));
        }

        // Nobody has compared the other columns of these two rows, so all are set.
        let all = Change {
            left: change.left.clone(),
            right: None,
            differs: vec![true; self.table.columns.len()],
            ..*change
        };
        let others = if self.table.columns.is_empty() { Vec::new() } else { self.set(&all, old)? };

        let name = self.table.dialect.quote_table(&self.table.table.name);
        let set = [key, others].concat().join(", ");
        Ok(format!("UPDATE {name} SET {set} WHERE {};", self.is_key(old)?))
    }
}

/// Writes a UUID as the table has another one.
fn spell_like(text: &str, stored: &str) -> String {
    let (Some(mut text), Some(_)) = (uuid(text), uuid(stored)) else { return text.to_owned() };
    if !stored.contains('-') {
        text = text.replace('-', "");
    }
    if stored.contains(|c: char| c.is_ascii_uppercase()) { text.to_ascii_uppercase() } else { text }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn repaired(
        url: &str,
        id: impl Into<Key>,
        (left, right): (usize, usize),
        amount: Option<&str>,
    ) -> String {
        let columns = [("amount", Kind::Decimal)];
        let columns = if amount.is_some() { &columns[..] } else { &[] };
        let table = TableSource::without_server(url, Kind::Text, columns).await;
        let pairs = [Pair::new(Kind::Text, Kind::Text), Pair::new(Kind::Decimal, Kind::Decimal)];
        let repair = Repair {
            table: &table,
            pairs: &pairs,
            stored_uuids: &[None, None],
            microseconds: HashMap::new(),
            references: Vec::new(),
            sequences: Vec::new(),
        };
        let difference = Difference { key: id.into(), left, right };
        let values = amount.map(|amount| Some(amount.to_owned())).into_iter().collect();
        let differs = vec![true; columns.len()];
        let change =
            Change { difference: &difference, left: Some(values), right: None, differs, is_current: true };
        repair.plan(&[change]).statements.concat()
    }

    #[tokio::test]
    async fn a_repair_makes_the_right_table_agree() {
        let (postgres, mysql) =
            ("postgres://h/d?table=s.points&key=user", "mysql://h/d?table=points&key=user");
        let id = r"o'\n";
        let insert = r#"INSERT INTO "s"."points" ("user") VALUES (E'o''\\n');"#;
        assert_eq!(repaired(postgres, id, (1, 0), None).await, insert);
        let insert = r#"INSERT INTO "s"."points" ("user", "amount") VALUES (E'o''\\n', 7.5);"#;
        assert_eq!(repaired(postgres, id, (1, 0), Some("7.5")).await, insert);
        let is_key = r"`user` = 'o''\\n' AND CAST(CONVERT(`user` USING utf8mb4) AS BINARY) = 'o''\\n'";
        let update = format!("UPDATE `points` SET `amount` = 7.5 WHERE {is_key};");
        assert_eq!(repaired(mysql, id, (1, 1), Some("7.5")).await, update);
        let delete = format!("DELETE FROM `points` WHERE {is_key};");
        assert_eq!(repaired(mysql, id, (0, 1), None).await, delete);
        assert_eq!(repaired(mysql, id, (1, 2), None).await, r"-- `user` = o'\n: 2 rows instead of 1");
        assert!(repaired(mysql, Key(vec![None]), (0, 1), None).await.starts_with("--"));
    }

    #[test]
    fn a_new_uuid_looks_like_the_others() {
        let uuid = "6f9619ff-8b86-d011-b42d-00c04fc964ff";
        for (stored, expected) in [
            ("0000000A-0000-0000-0000-000000000000", "6F9619FF-8B86-D011-B42D-00C04FC964FF"),
            ("0000000a000000000000000000000000", "6f9619ff8b86d011b42d00c04fc964ff"),
            ("KIM", uuid),
        ] {
            assert_eq!(spell_like(uuid, stored), expected);
        }
        assert_eq!(spell_like("lee", "0000000A-0000-0000-0000-000000000000"), "lee");
    }
}
