//! Finds the column with the codes and the end of the header in the first rows of a file.

use super::{
    row::{Row, has_digit, is_code},
    unclear::Unclear,
};

/// Words that tell the title of a column from a code, without capitals and signs.
const CODE_WORDS: [&str; 14] = [
    "code",
    "coupon",
    "voucher",
    "serial",
    "pin",
    "gift",
    "key",
    "쿠폰",
    "코드",
    "번호",
    "시리얼",
    "핀",
    "일련번호",
    "난수",
];

/// Maximum number of lines before the first code.
const MAX_HEADER: usize = 5;

pub(super) struct Layout {
    /// Name of each column, or else its first cell.
    pub(super) columns: Vec<String>,
    /// Index of the column with the codes.
    pub(super) column: usize,
    /// Last line before the first code.
    pub(super) header_end: usize,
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
        let header_end = match skip_lines.or(title_line) {
            Some(lines) => lines,
            None => rows[..header_rows(rows, column)?].last().map_or(0, |row| row.line),
        };
        let columns = match rows.iter().rfind(|row| row.line <= header_end) {
            Some(titles) => cells_of(titles, width),
            None => column_names(rows, width),
        };
        Ok(Layout { columns, column, header_end })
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

/// Whether a cell is the name of a column with codes.
fn names_codes(cell: &str) -> bool {
    let cell = cell.to_lowercase();
    // A code has digits, and a name hardly any.
    !has_digit(&cell) && CODE_WORDS.iter().any(|word| cell.contains(word))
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
    let titles = rows.iter().take(10).find(|row| !named(row).is_empty());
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
    let fullest = rows.iter().take(MAX_HEADER).min_by_key(empty_cells);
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

/// The number of rows before the first code: a title, and the names of the columns.
fn header_rows(rows: &[Row], column: usize) -> Result<usize, Unclear> {
    if rows[0].numbers_its_columns() {
        return Ok(1);
    }

    // A single line has nothing to be compared with.
    if let [only] = rows
        && is_code(only.cell(column))
    {
        let is_of_a_name = |part: &str| names_codes(part) || ["no", "number", "id"].contains(&part);
        return Ok(usize::from(only.cell(column).to_lowercase().split(['-', '_']).all(is_of_a_name)));
    }

    let header = rows_of_words(rows, column);
    let Some((first, rest)) = rows[header..].split_first() else { return Ok(header) };

    // A word without digits above codes that all have one may be either. So may the 0 that pandas writes
    // above a single column.
    let mut rest = rest.iter().take(1_000).filter(|row| !row.is_total(column));
    let line = first.line;
    let text = first.cell(column);
    let is_word = rest.clone().count() > 1 && !has_digit(text) && rest.all(|row| has_digit(row.cell(column)));
    let has_name = rows[..header].iter().any(|row| names_codes(row.cell(column)));
    let others = rows[header + 1..].iter().take(1_000).filter(|row| !row.is_total(column));
    let others = Vec::from_iter(others.map(|row| row.cell(column)).filter(|cell| is_code(cell)));
    if is_word || (header == 0 && text == "0") || (!has_name && stands_out(text, &others)) {
        let why = format!(
            "{text:?} can be a code or the name of the column. Say it with --skip-lines {} or --skip-lines {line}",
            line - 1
        );
        return Err(Unclear::at("header", line, text, why));
    }
    Ok(header)
}

/// Whether a code with a digit is too short for codes of one length, such as `PIN1` above `AB12CD`.
fn stands_out(first: &str, others: &[&str]) -> bool {
    // A series such as changes its length.
    let without_digits = |code: &str| code.replace(|char: char| char.is_ascii_digit(), "");
    let is_in_series = others.iter().any(|code| without_digits(code) == without_digits(first));
    if !is_code(first) || !has_digit(first) || others.len() < 2 || is_in_series {
        return false;
    }

    first.len() < others[0].len() && others.iter().all(|code| code.len() == others[0].len())
}

/// The number of rows at the top that clearly have words in this column, and no codes.
fn rows_of_words(rows: &[Row], column: usize) -> usize {
    // Codes such as GIFT-ABCD have the words of a name.
    let last = rows[1..].iter().rfind(|row| !row.is_total(column)).map_or("", |row| row.cell(column));
    let have_codes_words = is_code(last) && names_codes(last);
    let is_header = |row: &Row| match row.cell(column) {
        text if is_code(text) && have_codes_words => CODE_WORDS.contains(&&*text.to_lowercase()),
        // Otherwise it is a code, or one with a typing error.
        text => names_codes(text) || (!is_code(text) && (!text.is_ascii() || !has_digit(text))),
    };

    // Any word before the name of the column is a title.
    let words = rows.iter().take(MAX_HEADER).take_while(|row| is_header(row) || !has_digit(row.cell(column)));
    let names = words.enumerate().filter(|(_, row)| has_digit(last) && names_codes(row.cell(column)));
    let up_to_name = names.last().map_or(0, |(index, _)| index + 1);

    let after_name = rows[up_to_name..].iter().take(MAX_HEADER - up_to_name);
    up_to_name + after_name.take_while(|row| is_header(row)).count()
}
