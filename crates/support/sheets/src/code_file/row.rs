//! A row of a file, whatever its format.

use dibs_model::limits;

use super::{bounds::CELL_BYTES, joined::Joined, original::Original};

/// A row that has at least one cell with a text.
pub(super) struct Row {
    /// Number of its line, from 1.
    pub(super) line: usize,
    /// Its number in a spreadsheet. It is below `line` after a CSV cell with several lines.
    pub(super) number: usize,
    pub(super) cells: Vec<String>,
    /// Columns whose cell may differ from what the partner means, each with the reason and the next step.
    pub(super) doubts: Vec<(usize, String)>,
    /// Whether the workbook does not show it.
    pub(super) is_hidden: bool,
    pub(super) joined: Joined,
    /// By column. Empty unless the reader keeps them.
    pub(super) originals: Vec<(usize, Original)>,
}

impl Row {
    /// Takes [clean] cells. `None` if all of them are empty.
    pub(super) fn new(line: usize, cells: Vec<String>) -> Option<Row> {
        let shortened = cells.iter().enumerate().filter(|(_, cell)| is_shortened(cell));
        let doubts = shortened.map(|(column, cell)| (column, shortened_number(cell))).collect();
        cells.iter().any(|cell| !cell.is_empty()).then_some(Row {
            line,
            number: line,
            cells,
            doubts,
            is_hidden: false,
            joined: Joined::default(),
            originals: Vec::new(),
        })
    }

    /// About the memory that it needs.
    pub(super) fn bytes(&self) -> usize {
        let texts = self.cells.iter().chain(self.doubts.iter().map(|(_, why)| why));
        let originals = self.originals.iter().filter_map(|(_, original)| original.text()).map(str::len);
        texts.chain(self.joined.texts()).map(|text| size_of::<String>() + text.len()).chain(originals).sum()
    }

    /// The text of a cell. A row can end before the column.
    pub(super) fn cell(&self, column: usize) -> &str {
        self.cells.get(column).map_or("", String::as_str)
    }

    pub(super) fn original(&self, column: usize) -> Option<&Original> {
        self.originals.iter().find(|(own, _)| *own == column).map(|(_, original)| original)
    }

    pub(super) fn doubt(&self, column: usize) -> Option<&str> {
        self.doubts.iter().find(|(doubted, _)| *doubted == column).map(|(_, why)| why.as_str())
    }
}

pub(super) fn is_code(text: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-' || byte == b'_';
    (1..=limits::CODE_BYTES).contains(&text.len()) && text.bytes().all(is_allowed)
}

pub(super) fn has_digit(text: &str) -> bool {
    text.bytes().any(|byte| byte.is_ascii_digit())
}

/// Removes spaces of all kinds, and the form `="0012"` that keeps zeros in a spreadsheet. Cuts a long text.
pub(super) fn clean(cell: &str) -> String {
    let around = |char: char| char.is_whitespace() || ['\u{feff}', '\u{200b}'].contains(&char);
    let cell = cell.trim_matches(around);
    let formula = cell.strip_circumfix("=\"", '"');
    let cell = formula.unwrap_or(cell).trim_matches(around);
    if cell.len() > CELL_BYTES {
        format!("{}…", &cell[..cell.floor_char_boundary(CELL_BYTES - '…'.len_utf8())])
    } else {
        cell.to_owned()
    }
}

/// Whether the cell is a number such as `1.23457E+15`.
pub(super) fn is_shortened(cell: &str) -> bool {
    cell.contains("E+") && cell.starts_with(|char: char| char.is_ascii_digit())
}

fn shortened_number(cell: &str) -> String {
    format!(
        "a spreadsheet has shortened the code to {cell}. Give the column the type text before you import the partner's file into \
         the spreadsheet, or use the partner's file itself"
    )
}
