//! The rows that a repair changes. They are read again, because the comparison can be minutes old.

use std::{collections::HashMap, fmt::Write};

use crate::{
    Difference, ReconcileError,
    compare::{differing_columns, meaning},
    key::Key,
    kind::Pair,
    rows::Values,
    side::Source,
    table::TableSource,
};

/// Number of differences that show what all of them have in common.
const SAMPLE: usize = 1_000;

/// A difference with its rows.
pub(crate) struct Change<'a> {
    pub(crate) difference: &'a Difference,
    /// Values of the compared columns, if exactly one row on the left has the key.
    pub(crate) left: Option<Values>,
    /// The same on the right.
    pub(crate) right: Option<Values>,
    /// Whether each column differs.
    pub(crate) differs: Vec<bool>,
    /// Whether there is still the same difference.
    pub(crate) is_current: bool,
}

/// Reads the rows of all differences.
///
/// # Errors
/// If there are more than `most`. Then usually the question is wrong, and not the data.
pub(crate) async fn read_changes<'a>(
    left: &mut Source,
    right: &mut Source,
    pairs: &[Pair],
    differences: &'a [Difference],
    most: Option<usize>,
) -> Result<Vec<Change<'a>>, ReconcileError> {
    let count = differences.len();
    let is_too_many = most.is_some_and(|most| count > most);
    let differences = if is_too_many { &differences[..count.min(SAMPLE)] } else { differences };
    let keys: Vec<Key> = differences.iter().map(|difference| difference.key.clone()).collect();
    let (left_rows, right_rows) = tokio::try_join!(left.values(&keys), right.values(&keys))?;
    let mut rows: HashMap<Key, [Vec<Values>; 2]> = HashMap::new();
    for (side, values) in [left_rows, right_rows].into_iter().enumerate() {
        for (key, values) in values {
            rows.entry(key).or_default()[side].push(values);
        }
    }
    let change = |difference: &'a Difference| {
        let [mut left_rows, mut right_rows] = rows.remove(&difference.key).unwrap_or_default();
        let has_same_number = (left_rows.len(), right_rows.len()) == (difference.left, difference.right);
        let only = |rows: &mut Vec<Values>| if rows.len() == 1 { rows.pop() } else { None };
        let (left_row, right_row) = (only(&mut left_rows), only(&mut right_rows));
        let mut differs = vec![true; pairs.len()];
        if let (Some(left_row), Some(right_row)) = (&left_row, &right_row) {
            let left_row = meaning(left_row, pairs, left.zone());
            differs = differing_columns(&left_row, &meaning(right_row, pairs, right.zone()), pairs);
        }
        let is_current =
            has_same_number && (right_row.is_none() || left_row.is_none() || differs.contains(&true));
        Change { difference, left: left_row, right: right_row, differs, is_current }
    };
    let changes: Vec<Change<'a>> = differences.iter().map(change).collect();
    match is_too_many {
        true => Err(ReconcileError::TooManyChanges { count, common: describe(&changes, pairs, right) }),
        false => Ok(changes),
    }
}

/// Says what differences have in common, with a line for each kind of difference.
fn describe(changes: &[Change<'_>], pairs: &[Pair], right: &Source) -> String {
    let count = |is_counted: fn(&Difference) -> bool| {
        changes.iter().filter(|change| is_counted(change.difference)).count()
    };
    let mut lines = format!("Of {} rows that differ:", changes.len());
    for (count, what) in [
        (count(|difference| difference.right == 0), "are missing on the right"),
        (count(|difference| difference.left == 0), "are missing on the left"),
    ] {
        if count > 0 {
            write!(lines, "\n  {count} {what}").expect("a String takes every text");
        }
    }
    for (index, (name, pair)) in right.columns().iter().zip(pairs).enumerate() {
        let values: Vec<(Option<&str>, Option<&str>)> = changes
            .iter()
            .filter(|change| change.differs[index])
            .filter_map(|change| {
                Some((change.left.as_ref()?[index].as_deref(), change.right.as_ref()?[index].as_deref()))
            })
            .collect();
        if !values.is_empty() {
            let common = common(&values, pair.left.is_time() && pair.right.is_time());
            write!(lines, "\n  {} have another {name}: {common}", values.len())
                .expect("a String takes every text");
        }
    }
    lines
}

/// Says what pairs of different values have in common. Times are in ms.
fn common(values: &[(Option<&str>, Option<&str>)], are_times: bool) -> String {
    let later = |(left, right): &(Option<&str>, Option<&str>)| {
        Some(right.as_ref()?.parse::<i64>().ok()? - left.as_ref()?.parse::<i64>().ok()?)
    };
    let (first, always) = (values[0], if values.len() > 1 { "always " } else { "" });
    if values.iter().all(|(_, right)| right.is_none()) {
        return format!("{always}NULL on the right");
    }
    if values.iter().all(|(left, _)| left.is_none()) {
        return format!("{always}NULL on the left");
    }
    match later(&first).filter(|ms| are_times && values.iter().all(|pair| later(pair) == Some(*ms))) {
        Some(ms) => {
            let (seconds, direction) = (ms.abs() as f64 / 1_000.0, if ms > 0 { "later" } else { "earlier" });
            let (hours, minutes) = (ms.abs() / 3_600_000, ms.abs() / 60_000 % 60);
            match ms % 60_000 {
                0 => format!(
                    "{always}{hours}:{minutes:02} hours {direction} on the right. Is a time zone wrong?"
                ),
                _ => format!("{always}{seconds} s {direction} on the right"),
            }
        }
        None => {
            let text = |value: Option<&str>| value.unwrap_or("NULL").to_owned();
            format!("such as {} instead of {}", text(first.1), text(first.0))
        }
    }
}

/// A comment that says why a key has no statement.
pub(crate) fn key_comment(table: &TableSource, key: &Key, why: &str) -> String {
    let names: Vec<String> = table.key.iter().map(|(name, _)| table.dialect.quote(name)).collect();
    comment(&format!("{} = {key}: {why}", names.join(",")))
}

/// A comment for a person. A key can have several lines, and the others would be statements.
pub(crate) fn comment(text: &str) -> String {
    format!("-- {}", text.replace(char::is_control, " "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn differences_of_many_rows_often_have_one_cause() {
        let hour = 3_600_000.to_string();
        for (values, are_times, expected) in [
            (
                vec![(Some("0"), Some(&*hour)), (Some("3600000"), Some("7200000"))],
                true,
                "always 1:00 hours later",
            ),
            (vec![(Some("0"), Some(&*hour)), (Some("0"), Some("7"))], true, "such as 3600000 instead of 0"),
            (vec![(Some("1500"), Some("0"))], true, "1.5 s earlier on the right"),
            (vec![(Some("a"), None), (Some("b"), None)], false, "always NULL on the right"),
            (vec![(Some("a"), Some("b")), (None, Some("b"))], false, "such as b instead of a"),
        ] {
            let common = common(&values, are_times);
            assert!(common.starts_with(expected), "{common}");
        }
    }

    #[test]
    fn a_comment_has_one_line() {
        assert_eq!(comment("a\nDROP TABLE b"), "-- a DROP TABLE b");
    }
}
