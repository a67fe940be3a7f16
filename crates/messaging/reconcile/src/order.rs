//! The order of the writes to a table that refers to itself.

use std::collections::HashMap;

use crate::{changes::Change, references::Reference, table::TableSource};

/// Keeps the order of the changes, but moves a new row before the rows that refer to it.
pub(crate) fn parents_first<'a, 'b>(
    table: &TableSource,
    references: &[Reference],
    changes: &[&'a Change<'b>],
) -> Vec<&'a Change<'b>> {
    let mut parents = vec![Vec::new(); changes.len()];
    for reference in references.iter().filter(|reference| !reference.own_columns.is_empty()) {
        let (own, referred): (Vec<_>, Vec<_>) = reference.own_columns.iter().cloned().unzip();
        let new_rows = changes.iter().enumerate().filter(|(_, change)| change.difference.right == 0);
        let new_rows: HashMap<_, _> = new_rows
            .filter_map(|(index, change)| Some((left_values(table, change, &referred)?, index)))
            .collect();
        for (change, parents) in changes.iter().zip(&mut parents) {
            parents
                .extend(left_values(table, change, &own).and_then(|values| new_rows.get(&values).copied()));
        }
    }

    // A depth-first search without recursion, because a chain can be as long as the repair.
    let mut sorted = Vec::new();
    let mut is_seen = vec![false; changes.len()];
    for start in 0..changes.len() {
        let mut path = Vec::from_iter((!is_seen[start]).then_some(start));
        while let Some(&row) = path.last() {
            is_seen[row] = true;
            match parents[row].iter().find(|parent| !is_seen[**parent]) {
                Some(parent) => path.push(*parent),
                None => sorted.extend(path.pop().map(|row| changes[row])),
            }
        }
    }
    sorted
}

/// The values that the left side has for these columns. `None` if one is NULL, or not compared.
fn left_values<'a>(table: &TableSource, change: &'a Change<'_>, names: &[String]) -> Option<Vec<&'a str>> {
    let value = |name: &String| {
        let values = change.difference.key.0.iter().chain(change.left.iter().flatten());
        let mut columns = table.key.iter().chain(&table.columns).zip(values);
        columns.find(|((column, _), _)| column.eq_ignore_ascii_case(name))?.1.as_deref()
    };
    names.iter().map(value).collect()
}
