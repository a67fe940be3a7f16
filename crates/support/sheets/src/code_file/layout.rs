//! Finds the column with the codes and the end of the header in the first rows of a file.

use std::collections::HashSet;

use dibs_model::simple_code;

use super::{
    row::{Row, has_digit, is_code},
    shape::{Shape, Tally},
    unclear::Unclear,
};

/// Maximum number of rows in which a header is searched.
pub(super) const HEADER_ROWS: usize = 10;

pub(super) struct Layout {
    /// Name of each column, or else its first cell.
    pub(super) columns: Vec<String>,
    /// Index of the column with the codes.
    pub(super) column: usize,
    /// Last line before the first code.
    pub(super) header_end: usize,
    /// Whether the user has said so, by a title or a number of lines.
    pub(super) is_header_declared: bool,
}

impl Layout {
    /// `column` and `skip_lines` are what the user has said. There must be a row.
    pub(super) fn find(
        rows: &[Row],
        column: Option<&str>,
        skip_lines: Option<usize>,
    ) -> Result<Layout, Unclear> {
        let width = rows.iter().map(|row| row.cells.len()).max().unwrap_or(1);
        let (column, title_line) = match column {
            Some(name) => find_column(rows, name, width)?,
            None => (only_filled_column(rows, width)?, None),
        };
        let declared_end = skip_lines.or(title_line);
        let header_end = declared_end
            .unwrap_or_else(|| rows[..header_rows(rows, column)].last().map_or(0, |row| row.line));
        let columns = match rows.iter().rfind(|row| row.line <= header_end) {
            Some(titles) => cells_of(titles, width),
            None => column_names(rows, width),
        };
        Ok(Layout { columns, column, header_end, is_header_declared: declared_end.is_some() })
    }

    /// Rejects a later row with a text in another column, for a user who has chosen none.
    pub(super) fn check_is_only_column(&self, row: &Row) -> Result<(), Unclear> {
        let mut cells = row.cells.iter().enumerate();
        if cells.any(|(column, cell)| column != self.column && !cell.is_empty()) {
            return Err(unclear_column(&cells_of(row, row.cells.len().max(self.columns.len()))));
        }
        Ok(())
    }
}

/// Finds a column by its name or number. Also returns the line that has the name.
pub(super) fn find_column(rows: &[Row], name: &str, width: usize) -> Result<(usize, Option<usize>), Unclear> {
    // The number comes first, because a column that counts the rows has it as a text.
    if let Some(number) = name.trim().parse::<usize>().ok().filter(|number| (1..=width).contains(number)) {
        return Ok((number - 1, None));
    }

    let named = |row: &Row| -> Vec<usize> {
        (0..row.cells.len()).filter(|i| row.cells[*i].to_lowercase() == name.trim().to_lowercase()).collect()
    };
    let titles = rows.iter().take(HEADER_ROWS).find(|row| !named(row).is_empty());
    match titles.map(named).as_deref() {
        Some([column]) => Ok((*column, titles.map(|row| row.line))),
        Some(columns) => {
            let numbers: Vec<String> = columns.iter().map(|column| (column + 1).to_string()).collect();
            let detail = format!(
                "the columns {} have the name {name}. Import each by its number",
                numbers.join(" and ")
            );
            Err(Unclear::new("column", detail).among(&column_names(rows, width)))
        }
        None => {
            let first = Unclear::some_of(&rows[0].cells);
            let detail = format!(
                "the file has no column {name}. Give its name, or its number from 1. The first line is: {first}"
            );
            Err(Unclear::new("column", detail).among(&column_names(rows, width)))
        }
    }
}

/// Finds the only column with a text. Among several, the user chooses.
///
/// Their content cannot decide. Row numbers and order numbers are valid codes, while the partner's vouchers
/// can be links, pictures or damaged numbers.
fn only_filled_column(rows: &[Row], width: usize) -> Result<usize, Unclear> {
    let mut filled = (0..width).filter(|column| rows.iter().any(|row| !row.cell(*column).is_empty()));
    match (filled.next(), filled.next()) {
        (Some(column), None) => Ok(column),
        _ => Err(unclear_column(&column_names(rows, width))),
    }
}

/// The cells of the fullest row at the top, which has the titles or else the first values.
fn column_names(rows: &[Row], width: usize) -> Vec<String> {
    let empty_cells = |row: &&Row| (0..width).filter(|column| row.cell(*column).is_empty()).count();
    let fullest = rows.iter().take(HEADER_ROWS).min_by_key(empty_cells);
    cells_of(fullest.expect("there is a row"), width)
}

fn cells_of(row: &Row, width: usize) -> Vec<String> {
    (0..width).map(|column| row.cell(column).to_owned()).collect()
}

fn unclear_column(names: &[String]) -> Unclear {
    let numbered: Vec<String> = (1..).zip(names).map(|(number, name)| format!("{number} ({name})")).collect();
    let detail = format!(
        "the file has several columns: {}. Choose the one with the codes with --column and its name or number",
        Unclear::some_of(&numbered)
    );
    Unclear::new("column", detail).among(names)
}

/// The number of rows that are a header without being declared: they cannot be codes, or they are words above
/// codes of one shape and another length.
fn header_rows(rows: &[Row], column: usize) -> usize {
    // A code that a spreadsheet has damaged is no header.
    let leading = |is_header: &dyn Fn(&str) -> bool| {
        let rows = rows.iter().take(HEADER_ROWS);
        rows.take_while(|row| row.doubt(column).is_none() && is_header(row.cell(column))).count()
    };
    let codes_after = |header: usize| {
        let mut seen = HashSet::new();
        let codes = rows[header..].iter().map(|row| row.cell(column)).filter(|cell| is_code(cell));
        Vec::from_iter(codes.filter(|code| seen.insert(String::from_iter(simple_code(code)))))
    };

    // Without any code, the error should name the first value, and not its title.
    let all = codes_after(0);
    let Some(last) = all.last() else { return leading(&|cell| !has_digit(cell)) };
    let shape = Tally::of(all.iter().map(|code| Shape::of(code))).most_common().unwrap_or(Shape::of(last));
    let is_text = |cell: &str| !is_code(cell) && !is_mistyped(cell, shape);

    let with_words = leading(&|cell| is_text(cell) || !has_digit(cell) && cell.len() != shape.length);
    let codes = codes_after(with_words);
    let words = rows[..with_words].iter().map(|row| row.cell(column)).filter(|cell| is_code(cell));
    let words = Tally::of(words.map(Shape::of));
    // The words can be the codes, and the rest a note: if they share a shape, or if the rest is one word.
    let can_be_codes =
        words.iter().any(|(_, count)| count > 1) || matches!(codes[..], [only] if !has_digit(only));
    if !can_be_codes && codes.iter().all(|code| Shape::of(code) == shape) {
        with_words
    } else {
        leading(&is_text)
    }
}

/// Whether a cell can be a code of this shape with other signs in it or around it, as `AB12 CD34` is.
fn is_mistyped(cell: &str, shape: Shape) -> bool {
    let mut pieces = cell.split(|char: char| !char.is_ascii_alphanumeric() && !['-', '_'].contains(&char));
    has_digit(cell) && simple_code(cell).count() == shape.symbols()
        || pieces.any(|piece| has_digit(piece) && is_code(piece) && Shape::of(piece) == shape)
}
