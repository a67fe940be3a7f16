//! Reads the codes in a partner's file: a text with one code on each line, a table as text, or an Excel
//! workbook.
//!
//! The result is a list of codes and a description of what was understood, or the reason why this is not
//! clear.

mod bounds;
mod column;
mod customers;
mod formats;
mod joined;
mod layout;
mod lines;
mod original;
mod package;
mod row;
mod sheet;
mod strings;
mod suspicion;
#[cfg(test)]
mod tests;
mod text;
mod titles;
mod unclear;
mod workbook;

use std::{collections::BTreeMap, fmt};

use self::{column::Column, layout::Layout, original::Keep, row::Row, workbook::Workbook};
pub use self::{
    column::LeftOut,
    customers::{Customer, CustomerList, Damage, IdColumn},
    unclear::Unclear,
};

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
    /// Also takes codes that look like a mistake.
    pub as_is: bool,
}

impl CodeFile {
    /// Finds the codes. Of all but the first rows, it keeps only the code.
    ///
    /// # Errors
    ///
    /// If it is not clear what the codes are, or the file is past a limit.
    pub fn read(bytes: &[u8], options: &CodeFileOptions) -> Result<CodeFile, Unclear> {
        let mut table = Table { options, sample: Vec::new(), sample_bytes: 0, rows: 0, column: None };
        let SheetInfo { hidden_columns, .. } =
            read_rows(bytes, options.sheet.as_deref(), Keep::Cleaned, &mut |row| table.add(row))?;
        table.choose_column()?;
        let mut column = table.column.ok_or_else(column::no_codes)?;
        let hidden = column.check(hidden_columns[column.layout.column])?;
        let left_out = column.take_left_out();
        let Column { layout: Layout { columns, column, .. }, codes, left_out_counts, header_end, .. } =
            column;
        Ok(CodeFile { codes, columns, column, left_out, left_out_counts, header_end, hidden })
    }

    /// The codes without their lines.
    pub fn codes(&self) -> impl Iterator<Item = &str> {
        self.codes.iter().map(|(_, code)| code.as_str())
    }

    /// Names the first lines that repeat a code, of `count` in all.
    fn list_repeated_lines(&self, count: usize) -> String {
        let repeated = self.left_out.iter().filter(|row| row.reason == "repeated");
        let mut lines = Vec::from_iter(repeated.map(|row| format!("line {}", row.line)));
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
        if self.hidden > 0 {
            write!(f, ". Hidden in the workbook: {}", self.hidden)?;
        }
        let describe = |(reason, count): (&&str, &usize)| match (*reason, self.header_end) {
            ("header", 1) => "line 1 (header)".to_owned(),
            ("header", last) => format!("lines 1 to {last} (header)"),
            ("total", _) => format!("rows of totals: {count}"),
            ("empty", _) => format!("rows without a code: {count}"),
            _ => format!("repeated codes: {count} ({})", self.list_repeated_lines(*count)),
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
}

/// Passes on the rows of a text or of a sheet.
fn read_rows(
    bytes: &[u8],
    sheet: Option<&str>,
    keep: Keep,
    each: &mut dyn FnMut(Row) -> Result<(), Unclear>,
) -> Result<SheetInfo, Unclear> {
    if workbook::is_workbook(bytes) {
        let mut workbook = Workbook::open(bytes, keep)?;
        if let Some(sheet) = workbook.choose(sheet)? {
            return workbook.read(sheet, &mut |row| each(row).map(|()| true));
        }
    } else if sheet.is_some() {
        return Err(Unclear::new(
            "sheet",
            "the file is no Excel workbook, so it has no sheets. Leave out --sheet",
        ));
    } else {
        text::read(bytes, keep, each)?;
    }
    Ok(SheetInfo { hidden_columns: [false; bounds::COLUMNS], is_1904: false })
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
            column.add(row);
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
        let column = self.column.insert(Column::new(layout, self.options.as_is));
        for row in sample {
            column.add(row);
        }
        Ok(())
    }
}
