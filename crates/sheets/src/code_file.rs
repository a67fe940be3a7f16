//! Reads the codes in a partner's file: a text with one code on each line, a table as text, or an Excel workbook.
//!
//! The result is a list of codes and a description of what was understood, or the reason why this is not clear.

mod hidden;
mod row;
mod suspicion;
#[cfg(test)]
mod tests;
mod text;
mod unclear;
mod workbook;

use std::{
    collections::{BTreeMap, HashSet},
    fmt,
};

use dibs_model::limits;

pub use self::unclear::Unclear;
use self::{
    hidden::Hidden,
    row::{Row, has_digit},
};

/// Words in the names of columns with codes, without capitals and signs.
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

/// Most lines before the first code.
const MAX_HEADER: usize = 5;

/// Most digits of a number that counts rows. Partners also give their codes in sequence, but those are longer.
const COUNTER_DIGITS: usize = 7;

/// Most rows that were left out and are listed.
const LISTED: usize = 20;

/// Codes of a file.
#[derive(Debug, PartialEq, Eq)]
pub struct CodeFile {
    /// Each code once, in the order of the file, with its line.
    pub codes: Vec<(usize, String)>,
    /// Name of each column, or else its first cell.
    pub columns: Vec<String>,
    /// Index of the column with the codes.
    pub column: usize,
    /// The first rows that were left out.
    pub left_out: Vec<LeftOut>,
    /// Number of rows that were left out, by their reason.
    pub left_out_counts: BTreeMap<&'static str, usize>,
    /// Last line before the first code. 0 without a header.
    header_end: usize,
    /// Number of rows whose code the workbook hides.
    hidden: usize,
}

/// A row without a code of its own.
#[derive(Debug, PartialEq, Eq)]
pub struct LeftOut {
    /// From 1.
    pub line: usize,
    /// Its content.
    pub text: String,
    /// `header`, `total`, `empty` or `repeated`.
    pub reason: &'static str,
}

/// What the user says about the file. What is missing is found by the content.
#[derive(Clone, Debug, Default)]
pub struct CodeFileOptions {
    /// Name of the column with the codes, or its number from 1.
    pub column: Option<String>,
    /// Number of lines before the first code.
    pub skip_lines: Option<usize>,
    /// Name of the sheet with the codes.
    pub sheet: Option<String>,
    /// Also takes codes that look like a mistake.
    pub as_is: bool,
}

impl CodeFile {
    /// Finds the codes.
    ///
    /// # Errors
    ///
    /// If it is not clear what the codes are.
    pub fn read(bytes: &[u8], options: &CodeFileOptions) -> Result<CodeFile, Unclear> {
        let no_codes = || Unclear::new("no_codes", "the file has no codes");
        let (mut rows, hidden) = read_rows(bytes, options.sheet.as_deref())?;
        let width = rows.iter().map(|row| row.cells.len()).max().ok_or_else(no_codes)?;
        let column = match &options.column {
            Some(name) => find_column(&rows, name, width)?,
            None if width == 1 => 0,
            None => guess_column(&rows, width)?,
        };
        let skipped = match options.skip_lines {
            Some(lines) => rows.iter().take_while(|row| row.line <= lines).count(),
            None => header_rows(&rows, column)?,
        };
        let columns = column_names(&rows, width);
        let header: Vec<Row> = rows.drain(..skipped).collect();
        // A list may have a code such as SUM, which the user can confirm.
        let keeps_totals = options.as_is && width == 1;
        let totals: Vec<Row> = rows.extract_if(.., |row| !keeps_totals && row.is_total(column)).collect();
        let empty: Vec<Row> = rows.extract_if(.., |row| row.cell(column).is_empty()).collect();
        // First of all doubts, because a confirmation of another one would include it.
        let hidden = suspicion::count_hidden(&hidden, &rows, column, options.as_is)?;
        if let Some(row) = empty.first().filter(|_| !options.as_is) {
            let why = "the row has no code. Remove it";
            return Err(Unclear::at("empty_cell", row.line, "", why).unless_confirmed());
        }
        check_codes(&rows, column)?;
        if rows.is_empty() {
            return Err(no_codes());
        }
        if let Some(doubt) = suspicion::find(&header, &rows, column).filter(|_| !options.as_is) {
            return Err(doubt.unless_confirmed());
        }
        if options.column.is_none() && width > 1 && is_name_unclear(&header, &rows, column) {
            return Err(unclear_column(&columns));
        }
        let header_end = header.last().map_or(0, |row| row.line);
        let mut file = CodeFile {
            codes: Vec::new(),
            columns,
            column,
            left_out: Vec::new(),
            left_out_counts: BTreeMap::new(),
            header_end,
            hidden,
        };
        header.iter().for_each(|row| file.leave_out(row, "header"));
        totals.iter().for_each(|row| file.leave_out(row, "total"));
        empty.iter().for_each(|row| file.leave_out(row, "empty"));
        file.take_codes(rows);
        Ok(file)
    }

    fn take_codes(&mut self, rows: Vec<Row>) {
        let mut seen = HashSet::new();
        let are_new: Vec<bool> = rows.iter().map(|row| seen.insert(row.cell(self.column))).collect();
        drop(seen);
        for (mut row, is_new) in rows.into_iter().zip(are_new) {
            if is_new {
                self.codes.push((row.line, row.cells.swap_remove(self.column)));
            } else {
                self.leave_out(&row, "repeated");
            }
        }
        self.left_out.sort_by_key(|row| row.line);
    }

    fn leave_out(&mut self, row: &Row, reason: &'static str) {
        *self.left_out_counts.entry(reason).or_default() += 1;
        if self.left_out.len() < LISTED {
            let mut cells = [row.cell(self.column)].into_iter().chain(row.cells.iter().map(String::as_str));
            let text = cells.find(|cell| !cell.is_empty()).unwrap_or_default().to_owned();
            self.left_out.push(LeftOut { line: row.line, text, reason });
        }
    }

    /// The codes without their lines.
    pub fn codes(&self) -> impl Iterator<Item = &str> {
        self.codes.iter().map(|(_, code)| code.as_str())
    }
}

impl fmt::Display for CodeFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.codes[..] {
            [(_, first), .., (_, last)] => write!(f, "{} codes, from {first} to {last}", self.codes.len())?,
            codes => write!(f, "one code: {}", codes[0].1)?,
        }
        match (self.columns.len(), self.header_end) {
            (1, _) => {}
            (_, 0) => write!(f, ", in the column {}", self.column + 1)?,
            _ => write!(f, ", in the column {}", self.columns[self.column])?,
        }
        if self.hidden > 0 {
            write!(f, ". Hidden in the workbook: {}", self.hidden)?;
        }
        let describe = |(reason, count): (&&str, &usize)| match (*reason, self.header_end) {
            ("header", 1) => "line 1 (header)".to_owned(),
            ("header", last) => format!("lines 1 to {last} (header)"),
            ("total", _) => format!("rows of totals: {count}"),
            ("empty", _) => format!("rows without a code: {count}"),
            _ => format!("repeated codes: {count}"),
        };
        let left_out: Vec<String> = self.left_out_counts.iter().map(describe).collect();
        if left_out.is_empty() { Ok(()) } else { write!(f, ". Left out: {}", left_out.join(", ")) }
    }
}

fn read_rows(bytes: &[u8], sheet: Option<&str>) -> Result<(Vec<Row>, Hidden), Unclear> {
    match sheet {
        _ if workbook::is_workbook(bytes) => workbook::rows(bytes, sheet),
        Some(_) => Err(Unclear::new(
            "sheet",
            "the file is no Excel workbook, so it has no sheets. Leave out --sheet",
        )),
        None => Ok((text::rows(bytes)?, Hidden::default())),
    }
}

fn check_codes(rows: &[Row], column: usize) -> Result<(), Unclear> {
    for row in rows {
        let code = row.cell(column);
        if let Some(why) = row.doubt(column) {
            return Err(Unclear::at("changed_by_excel", row.line, code, why));
        }
        if !is_code(code) {
            let why = format!(
                "{code:?} is not a code. A code is 1 to {} letters, digits, '-' and '_'. --skip-lines leaves out a header",
                limits::CODE_BYTES
            );
            return Err(Unclear::at("not_a_code", row.line, code, why));
        }
    }
    Ok(())
}

fn is_code(text: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-' || byte == b'_';
    (1..=limits::CODE_BYTES).contains(&text.len()) && text.bytes().all(is_allowed)
}

/// Whether a cell is the name of a column with codes.
fn names_codes(cell: &str) -> bool {
    let cell = cell.to_lowercase();
    // A code has digits, and a name hardly any.
    !has_digit(&cell) && CODE_WORDS.iter().any(|word| cell.contains(word))
}

/// Finds a column by its name or number.
fn find_column(rows: &[Row], name: &str, width: usize) -> Result<usize, Unclear> {
    // The number comes first, because a column that counts the rows has it as a text.
    if let Some(number) = name.trim().parse::<usize>().ok().filter(|number| (1..=width).contains(number)) {
        return Ok(number - 1);
    }
    let named = |row: &Row| -> Vec<usize> {
        (0..row.cells.len()).filter(|i| row.cells[*i].to_lowercase() == name.trim().to_lowercase()).collect()
    };
    match rows.iter().take(10).map(named).find(|columns| !columns.is_empty()).as_deref() {
        Some([column]) => Ok(*column),
        Some(columns) => {
            let numbers: Vec<String> = columns.iter().map(|column| (column + 1).to_string()).collect();
            let detail = format!(
                "the columns {} have the name {name}. Import each by its number",
                numbers.join(" and ")
            );
            Err(Unclear::new("column", detail).among(&column_names(rows, width)))
        }
        None => {
            let first = rows[0].cells.join(", ");
            let detail = format!(
                "the file has no column {name}. Give its name, or its number from 1. The first line is: {first}"
            );
            Err(Unclear::new("column", detail).among(&column_names(rows, width)))
        }
    }
}

/// Finds the column whose name means codes, or the only one with different codes.
fn guess_column(rows: &[Row], width: usize) -> Result<usize, Unclear> {
    let is_named = |column: &usize| {
        rows.iter().take(MAX_HEADER).any(|row| row.cells.get(*column).is_some_and(|cell| names_codes(cell)))
    };
    let possible: Vec<usize> =
        (0..width).filter(|column| can_have_codes(rows, *column, is_named(column))).collect();
    let named: Vec<usize> = possible.iter().copied().filter(is_named).collect();
    match (&named[..], &possible[..]) {
        ([column], _) | ([], [column]) => Ok(*column),
        _ => Err(unclear_column(&column_names(rows, width))),
    }
}

/// The cells of the last row that names a column with codes, or else of the first full row.
fn column_names(rows: &[Row], width: usize) -> Vec<String> {
    let is_full = |row: &&Row| row.cells.len() == width && row.cells.iter().all(|cell| !cell.is_empty());
    let has_names = |row: &&Row| row.cells.iter().any(|cell| names_codes(cell)) && is_full(row);
    let names = rows.iter().take(MAX_HEADER).rfind(has_names).or_else(|| rows.iter().find(is_full));
    (0..width).map(|column| names.unwrap_or(&rows[0]).cell(column).to_owned()).collect()
}

fn unclear_column(names: &[String]) -> Unclear {
    let detail = format!(
        "it is not clear which column has the codes: {}. Choose it with --column and its name or number",
        names.join(", ")
    );
    Unclear::new("column", detail).among(names)
}

/// Whether the column or its right neighbour has values without a name, as the parts of a code under a merged cell do.
fn is_name_unclear(header: &[Row], rows: &[Row], column: usize) -> bool {
    let has = |row: &Row, column: usize| row.cells.get(column).is_some_and(|cell| !cell.is_empty());
    let is_unnamed =
        |column| !header.iter().any(|row| has(row, column)) && rows.iter().all(|row| has(row, column));
    !header.is_empty() && !rows.is_empty() && (is_unnamed(column) || is_unnamed(column + 1))
}

/// Whether most rows after the header have a code in this column, most of them differ, and they do not just count the rows.
fn can_have_codes(rows: &[Row], column: usize, is_named: bool) -> bool {
    let end = rows.iter().rposition(|row| !row.is_total(column)).map_or(0, |last| last + 1);
    let rows = &rows[MAX_HEADER.min(end / 2)..end];
    // Otherwise a column with damaged codes would lose against one with order numbers.
    if rows.iter().any(|row| row.doubt(column).is_some()) {
        return true;
    }
    let codes: Vec<&str> = rows
        .iter()
        .filter_map(|row| row.cells.get(column))
        .map(String::as_str)
        .filter(|cell| is_code(cell))
        .collect();
    let different: HashSet<&str> = codes.iter().copied().collect();
    let number = |code: &str| code.parse::<u64>().ok();
    let counts = codes.len() > 1
        && !(is_named && codes[0].len() > COUNTER_DIGITS)
        && codes.windows(2).all(|two| number(two[0]).is_some_and(|first| number(two[1]) == Some(first + 1)));
    codes.len() * 10 >= rows.len() * 8 && different.len() * 10 >= codes.len() * 8 && !counts
}

/// The number of rows before the first code: a title, and the names of the columns.
fn header_rows(rows: &[Row], column: usize) -> Result<usize, Unclear> {
    // A single line has nothing to be compared with.
    if let [only] = rows
        && is_code(only.cell(column))
    {
        let is_of_a_name = |part: &str| names_codes(part) || ["no", "number", "id"].contains(&part);
        return Ok(usize::from(only.cell(column).to_lowercase().split(['-', '_']).all(is_of_a_name)));
    }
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
    let is_name = |row: &Row| has_digit(last) && names_codes(row.cell(column));
    let named = words.enumerate().filter(|(_, row)| is_name(row)).last().map_or(0, |(index, _)| index + 1);
    let header =
        named + rows[named..].iter().take(MAX_HEADER - named).take_while(|row| is_header(row)).count();
    let Some((first, rest)) = rows[header..].split_first() else { return Ok(header) };
    let mut rest = rest.iter().take(1_000).filter(|row| !row.is_total(column));
    let (line, text) = (first.line, first.cell(column));
    if rest.clone().count() > 1 && !has_digit(text) && rest.all(|row| has_digit(row.cell(column))) {
        let why = format!(
            "{text:?} can be a code or the name of the column. Say it with --skip-lines {} or --skip-lines {line}",
            line - 1
        );
        return Err(Unclear::at("header", line, text, why));
    }
    Ok(header)
}
