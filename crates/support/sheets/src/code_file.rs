//! Reads the codes in a partner's file: a text with one code on each line, a table as text, or an Excel
//! workbook.
//!
//! The result is a list of codes and a description of what was understood, or the reason why this is not
//! clear. `layout` finds the column and the header, `column` takes the codes, and `review` has the doubts
//! about them (docs/decisions/0078).

mod answers;
mod bounds;
mod column;
mod customers;
mod doubt;
mod formats;
mod joined;
mod layout;
mod lines;
mod original;
mod package;
mod review;
mod row;
mod separator;
mod shape;
mod sheet;
mod strings;
#[cfg(test)]
mod tests;
mod text;
mod unclear;
mod workbook;

use std::{collections::BTreeMap, fmt};

pub use self::{
    answers::Answers,
    column::LeftOut,
    customers::{Customer, CustomerList, Damage, IdColumn},
    doubt::Doubt,
    unclear::Unclear,
};
use self::{column::Column, layout::Layout, original::Keep, row::Row, workbook::Workbook};

/// Maximum number of rows in which the header is searched.
const SAMPLE_ROWS: usize = 10_000;
/// Maximum memory of these rows.
const SAMPLE_BYTES: usize = 8 << 20;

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
    /// The encoding that was assumed for a text that is not Unicode.
    pub encoding: Option<&'static str>,
    /// Last line before the first code. 0 without a header.
    header_end: usize,
    /// Number of rows whose code the workbook hides.
    hidden: usize,
}

/// What the user says about the file. A file with several columns needs `column`.
#[derive(Clone, Debug, Default)]
pub struct CodeFileOptions {
    /// Name of the column with the codes, or its number from 1.
    pub column: Option<String>,
    /// Number of lines before the first code.
    pub skip_lines: Option<usize>,
    /// Name of the sheet with the codes.
    pub sheet: Option<String>,
    /// The separator of a text's columns, as its name or its character.
    pub separator: Option<String>,
}

impl CodeFile {
    /// Finds the codes. Of all but the first rows, it keeps only the code.
    ///
    /// # Errors
    ///
    /// If it is not clear what the codes are, or the file is past a limit.
    pub fn read(bytes: &[u8], options: &CodeFileOptions, answers: &Answers) -> Result<CodeFile, Unclear> {
        let mut table = Table { options, sample: Vec::new(), sample_bytes: 0, rows: 0, column: None };
        let SheetInfo { hidden_columns, encoding, .. } =
            read_rows(bytes, options, Keep::Cleaned, &mut |row| table.add(row))?;
        table.choose_column()?;

        let mut column = table.column.ok_or_else(column::no_codes)?;
        let hidden = column.settle(answers, hidden_columns[column.layout.column])?;
        Ok(CodeFile {
            left_out: column.left_out.take_listed(),
            left_out_counts: column.left_out.counts,
            codes: column.codes,
            columns: column.layout.columns,
            column: column.layout.column,
            encoding,
            header_end: column.header_end,
            hidden,
        })
    }

    /// The codes without their lines.
    pub fn codes(&self) -> impl Iterator<Item = &str> {
        self.codes.iter().map(|(_, code)| code.as_str())
    }

    /// Names the first lines that were left out for a reason, of `count` in all.
    fn list_lines(&self, reason: &str, count: usize) -> String {
        let rows = self.left_out.iter().filter(|row| row.reason == reason);
        let mut lines = Vec::from_iter(rows.map(|row| format!("line {}", row.line)));
        if lines.len() < count {
            lines.push("…".to_owned());
        }
        lines.join(", ")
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
        if let Some(encoding) = self.encoding {
            write!(f, ". Assumed encoding: {encoding}")?;
        }
        if self.hidden > 0 {
            write!(f, ". Hidden in the workbook: {}", self.hidden)?;
        }
        let describe = |(reason, count): (&&str, &usize)| match (*reason, self.header_end) {
            ("header", 1) => "line 1 (header)".to_owned(),
            ("header", last) => format!("lines 1 to {last} (header)"),
            ("dropped", _) => format!("dropped rows: {count} ({})", self.list_lines(reason, *count)),
            ("empty", _) => format!("rows without a code: {count}"),
            _ => format!("repeated codes: {count} ({})", self.list_lines(reason, *count)),
        };
        let left_out: Vec<String> = self.left_out_counts.iter().map(describe).collect();
        if left_out.is_empty() { Ok(()) } else { write!(f, ". Left out: {}", left_out.join(", ")) }
    }
}

/// What applies to all rows of a file.
struct SheetInfo {
    hidden_columns: [bool; bounds::COLUMNS],
    /// Whether dates count their days from 1904, as in old workbooks from a Mac.
    is_1904: bool,
    /// See [`CodeFile::encoding`].
    encoding: Option<&'static str>,
}

/// Passes on the rows of a text or of a sheet.
fn read_rows(
    bytes: &[u8],
    options: &CodeFileOptions,
    keep: Keep,
    each: &mut dyn FnMut(Row) -> Result<(), Unclear>,
) -> Result<SheetInfo, Unclear> {
    let mut encoding = None;
    if workbook::is_workbook(bytes) {
        if options.separator.is_some() {
            let why = "the file is an Excel workbook, so it has no separator. Leave out --separator";
            return Err(Unclear::new("separator", why));
        }
        let mut workbook = Workbook::open(bytes, keep)?;
        if let Some(sheet) = workbook.choose(options.sheet.as_deref())? {
            return workbook.read(sheet, &mut |row| each(row).map(|()| true));
        }
    } else if options.sheet.is_some() {
        return Err(Unclear::new(
            "sheet",
            "the file is no Excel workbook, so it has no sheets. Leave out --sheet",
        ));
    } else {
        encoding = text::read(bytes, options.separator.as_deref(), keep, each)?;
    }
    Ok(SheetInfo { hidden_columns: [false; bounds::COLUMNS], is_1904: false, encoding })
}

/// Keeps the first rows until they tell the column, and then passes each row on.
struct Table<'a> {
    options: &'a CodeFileOptions,
    sample: Vec<Row>,
    sample_bytes: usize,
    rows: usize,
    column: Option<Column>,
}

impl Table<'_> {
    fn add(&mut self, row: Row) -> Result<(), Unclear> {
        self.rows += 1;
        if self.rows > bounds::ROWS {
            return Err(bounds::exceeded(format_args!("{} million rows", bounds::ROWS / 1_000_000)));
        }
        if let Some(column) = &mut self.column {
            if self.options.column.is_none() {
                column.layout.check_is_only_column(&row)?;
            }
            column.add(&row);
            return Ok(());
        }
        self.sample_bytes += row.bytes();
        self.sample.push(row);
        if self.rows == SAMPLE_ROWS || self.sample_bytes > SAMPLE_BYTES {
            self.choose_column()
        } else {
            Ok(())
        }
    }

    fn choose_column(&mut self) -> Result<(), Unclear> {
        let sample = std::mem::take(&mut self.sample);
        if sample.is_empty() {
            return Ok(());
        }

        let layout = Layout::find(&sample, self.options.column.as_deref(), self.options.skip_lines)?;
        let column = self.column.insert(Column::new(layout));
        for row in &sample {
            column.add(row);
        }
        Ok(())
    }
}
