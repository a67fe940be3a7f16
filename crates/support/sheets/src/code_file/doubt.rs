//! Questions about the rows of a file.

use std::fmt;

/// Why some rows may have no real codes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reason {
    HiddenColumn,
    HiddenRows,
    OpenQuote,
    EmptyCell,
    NotACode,
    ChangedByExcel,
    Duplicate,
    Shape,
    Columns,
    OuterRow,
    Placeholder,
    Rounded,
    PhoneNumbers,
    LostZeros,
}

pub(super) const NAMES: [(Reason, &str); 14] = [
    (Reason::HiddenColumn, "hidden_column"),
    (Reason::HiddenRows, "hidden_rows"),
    (Reason::OpenQuote, "open_quote"),
    (Reason::EmptyCell, "empty_cell"),
    (Reason::NotACode, "not_a_code"),
    (Reason::ChangedByExcel, "changed_by_excel"),
    (Reason::Duplicate, "duplicate"),
    (Reason::Shape, "shape"),
    (Reason::Columns, "columns"),
    (Reason::OuterRow, "outer_row"),
    (Reason::Placeholder, "placeholder"),
    (Reason::Rounded, "rounded"),
    (Reason::PhoneNumbers, "phone_numbers"),
    (Reason::LostZeros, "lost_zeros"),
];

impl Reason {
    pub(super) fn name(self) -> &'static str {
        NAMES.iter().find(|(reason, _)| *reason == self).expect("each reason has a name").1
    }

    /// Whether its rows have valid codes.
    pub(super) fn can_keep(self) -> bool {
        !matches!(self, Reason::OpenQuote | Reason::EmptyCell | Reason::NotACode | Reason::ChangedByExcel)
    }

    /// Whether its rows only differ from the rest. A file can have several such doubts, which their first
    /// lines tell apart.
    pub(super) fn stands_out(self) -> bool {
        matches!(self, Reason::Shape | Reason::Columns | Reason::OuterRow)
    }
}

/// Some rows that need an answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Doubt {
    /// Stable name of the cause.
    pub reason: &'static str,
    /// What an answer calls this doubt, such as `rounded` or `shape:7`.
    pub name: String,
    /// Number of rows.
    pub count: usize,
    /// The first of them, from 1.
    pub line: usize,
    /// The cell in that line.
    pub cell: String,
    /// All cells of that line, if the doubt is about its other columns.
    pub row: Option<String>,
    /// Whether the rows can be imported. They can always be dropped.
    pub can_keep: bool,
    why: String,
}

impl Doubt {
    pub(super) fn new(reason: Reason, count: usize, (line, cell): (usize, &str), why: String) -> Doubt {
        let name =
            if reason.stands_out() { format!("{}:{line}", reason.name()) } else { reason.name().to_owned() };
        Doubt {
            reason: reason.name(),
            name,
            count,
            line,
            cell: cell.into(),
            row: None,
            can_keep: reason.can_keep(),
            why,
        }
    }
}

impl fmt::Display for Doubt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Doubt { name, count, line, why, .. } = self;
        let rows = if *count == 1 { "1 row".to_owned() } else { format!("{count} rows") };
        write!(f, "line {line}: {why} ({rows}). ")?;
        if let Some(row) = &self.row {
            write!(f, "It has: {row}. ")?;
        }
        if self.can_keep {
            write!(f, "Answer with --drop {name} or --keep {name}")
        } else {
            write!(f, "Correct the file, or answer with --drop {name}")
        }
    }
}
