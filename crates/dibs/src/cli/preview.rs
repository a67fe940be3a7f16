//! The preview in the response to a dry run: the rows that a write alters, and its warnings.

use dibs_api::quantities::{Counts, QuantityRow, RowChange};
use serde::Deserialize;
use serde_json::Value;

use super::{local_time::local_time, table::format_table};

/// Most rounds, and most values, that are printed.
const PRINTED_ROWS: usize = 14;
/// Stands between the old and the new value of a cell.
const ARROW: &str = " -> ";

/// The printed part of a [`ChangePreview`](dibs_api::quantities::ChangePreview).
#[derive(Default, Deserialize)]
pub(super) struct Preview {
    rounds: Vec<RowChange>,
    values: Vec<RowChange>,
    total: Option<RowChange>,
    warnings: Vec<Warning>,
}

#[derive(Deserialize)]
struct Warning {
    text: String,
    needs_confirmation: bool,
}

impl Preview {
    /// It is empty if the response has none.
    pub(super) fn of(response: &Value) -> Preview {
        Preview::deserialize(&response["preview"]).unwrap_or_default()
    }

    pub(super) fn needs_confirmation(&self) -> bool {
        self.warnings.iter().any(|warning| warning.needs_confirmation)
    }

    /// Prints the warnings to standard error.
    pub(super) fn warn(&self, id: &str) {
        for warning in &self.warnings {
            eprintln!("warning: {id}: {}", local_time(&warning.text));
        }
    }

    /// The rows and the warnings, for a question.
    pub(super) fn format_for_prompt(&self) -> String {
        let mut text = self.format_rows();
        text.extend(self.warnings.iter().map(|warning| local_time(&warning.text) + "\n"));
        text
    }

    pub(super) fn format_rows(&self) -> String {
        let Some(total) = &self.total else { return String::new() };
        let cells = cells_of(total);
        if self.rounds.is_empty() && self.values.is_empty() && !cells.iter().any(|cell| cell.contains(ARROW))
        {
            return String::new();
        }

        let mut lines = Vec::new();
        for changes in [&self.rounds, &self.values] {
            lines.extend(changes.iter().take(PRINTED_ROWS).map(cells_of));
            if changes.len() > PRINTED_ROWS {
                lines.push(vec![format!("and {} more", changes.len() - PRINTED_ROWS)]);
            }
        }
        lines.push(cells);

        let table = format_table(&["", "QUANTITY", "WON", "LEFT", "STATE"], &lines);
        table.lines().map(|line| format!("  {line}\n")).collect()
    }
}

fn cells_of(change: &RowChange) -> Vec<String> {
    let name = change.after.as_ref().or(change.before.as_ref()).map(name_of).unwrap_or_default();
    vec![
        name,
        compare(change, |row| format_count(row.counts.quantity)),
        compare(change, |row| row.counts.won.to_string()),
        compare(change, |row| format_left(&row.counts)),
        compare(change, |row| row.state.name().into()),
    ]
}

fn name_of(row: &QuantityRow) -> String {
    let value = row.value.as_ref().map(|value| value.replace(char::is_control, " "));
    let start = row.opens_at.map(local_time).unwrap_or_default();
    match (row.round, value) {
        (Some(round), Some(value)) => format!("{start} (round {round}, {value})"),
        (Some(round), None) => format!("{start} (round {round})"),
        (None, Some(value)) => value,
        (None, None) => "total".into(),
    }
}

/// `5 -> 8`, or `5` if it stays.
fn compare(change: &RowChange, format: fn(&QuantityRow) -> String) -> String {
    let before = change.before.as_ref().map_or("(none)".into(), format);
    let after = change.after.as_ref().map_or("(none)".into(), format);
    if before == after { after } else { format!("{before}{ARROW}{after} ") }
}

pub(super) fn format_count(count: Option<u64>) -> String {
    count.map_or("-".into(), |count| count.to_string())
}

pub(super) fn format_left(counts: &Counts) -> String {
    if counts.left_is_bound { format!("at most {}", counts.left) } else { counts.left.to_string() }
}
