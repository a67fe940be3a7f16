//! Takes the codes from their column row by row, and keeps of the other rows only what its checks need.

use std::{
    collections::BTreeMap,
    hash::{BuildHasher, RandomState},
};

use dibs_model::limits;
use hashbrown::HashTable;

use super::{
    joined::{Joined, is_like},
    layout::Layout,
    row::{Row, is_code},
    suspicion,
    unclear::Unclear,
};

/// Maximum number of rows that were left out and are listed.
const LISTED: usize = 20;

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

pub(super) struct Column {
    pub(super) layout: Layout,
    /// Whether the user has confirmed what looks like a mistake.
    is_confirmed: bool,
    pub(super) codes: Vec<(usize, String)>,
    /// Indexes of `codes`.
    seen: HashTable<u32>,
    hasher: RandomState,
    /// The first rows of each reason.
    left_out: Vec<LeftOut>,
    pub(super) left_out_counts: BTreeMap<&'static str, usize>,
    /// Last line of the header that has a text.
    pub(super) header_end: usize,
    /// The cell of that line in the column.
    name: Option<String>,
    /// Rows after the header that have a text in the column.
    rows: Count,
    hidden: Count,
    /// Rows with the code of another row in a quoted cell.
    quoted: Count,
    joined_in_header: Joined,
    /// The first of them without a valid code.
    invalid: Option<Unclear>,
    last: Option<Row>,
    /// Fewest cells of those before the last one.
    least_width: usize,
}

/// Some rows, and the line and the cell of the first one.
#[derive(Default)]
struct Count {
    count: usize,
    first: Option<(usize, String)>,
}

impl Count {
    fn add(&mut self, line: usize, cell: &str) {
        self.count += 1;
        self.first.get_or_insert_with(|| (line, cell.into()));
    }
}

impl Column {
    pub(super) fn new(layout: Layout, is_confirmed: bool) -> Column {
        Column {
            layout,
            is_confirmed,
            codes: Vec::new(),
            seen: HashTable::new(),
            hasher: RandomState::new(),
            left_out: Vec::new(),
            left_out_counts: BTreeMap::new(),
            header_end: 0,
            name: None,
            rows: Count::default(),
            hidden: Count::default(),
            quoted: Count::default(),
            joined_in_header: Joined::default(),
            invalid: None,
            last: None,
            least_width: usize::MAX,
        }
    }

    pub(super) fn add(&mut self, row: Row) {
        let column = self.layout.column;
        let cell = row.cell(column);

        if row.line <= self.layout.header_end && self.last.is_none() {
            self.header_end = row.line;
            self.name = Some(cell.into());
            self.joined_in_header.add(&row.joined);
            return self.leave_out(&row, "header");
        }
        // A list may have a code such as SUM, which the user can confirm.
        let keeps_totals = self.is_confirmed && self.layout.columns.len() == 1;
        if !keeps_totals && row.is_total(column) {
            return self.leave_out(&row, "total");
        }
        if cell.is_empty() {
            return self.leave_out(&row, "empty");
        }

        // Collect the doubts, which `check` reports after the last row.
        self.rows.add(row.line, cell);
        let joined_in_header = std::mem::take(&mut self.joined_in_header);
        for (line, joined) in [(self.header_end, &joined_in_header), (row.line, &row.joined)] {
            if let Some(code) = joined.in_column(column).find(|text| is_like(text, cell)) {
                self.quoted.add(line, code);
            }
        }
        if row.is_hidden {
            self.hidden.add(row.line, cell);
        }

        // After the first invalid code, the file is rejected anyway.
        if self.invalid.is_none() {
            self.invalid = invalid_code(&row, column, self.header_end == 0 && self.codes.is_empty());
        }
        if self.invalid.is_none() {
            self.take_code(&row);
        }
        if let Some(before) = self.last.replace(row) {
            self.least_width = self.least_width.min(before.cells.len());
        }
    }

    fn take_code(&mut self, row: &Row) {
        let code = row.cell(self.layout.column);
        let Column { codes, seen, hasher, .. } = self;
        let hash = hasher.hash_one(code);
        if seen.find(hash, |index| codes[*index as usize].1 == code).is_some() {
            return self.leave_out(row, "repeated");
        }
        seen.insert_unique(hash, codes.len() as u32, |index| {
            hasher.hash_one(codes[*index as usize].1.as_str())
        });
        codes.push((row.line, code.into()));
    }

    fn leave_out(&mut self, row: &Row, reason: &'static str) {
        let count = self.left_out_counts.entry(reason).or_default();
        *count += 1;
        if *count <= LISTED {
            let mut cells =
                [row.cell(self.layout.column)].into_iter().chain(row.cells.iter().map(String::as_str));
            let text = cells.find(|cell| !cell.is_empty()).unwrap_or_default().to_owned();
            self.left_out.push(LeftOut { line: row.line, text, reason });
        }
    }

    /// The rows to list. Repeated codes come last, because they are the least surprise.
    pub(super) fn take_left_out(&mut self) -> Vec<LeftOut> {
        let mut rows = std::mem::take(&mut self.left_out);
        rows.sort_by_key(|row| {
            ["header", "total", "empty", "repeated"].iter().position(|reason| *reason == row.reason)
        });
        rows.truncate(LISTED);
        rows.sort_by_key(|row| row.line);
        rows
    }

    /// Rejects what is wrong or doubtful, after the last row. Returns the number of codes that the workbook
    /// hides.
    pub(super) fn check(&mut self, is_hidden: bool) -> Result<usize, Unclear> {
        let is_confirmed = self.is_confirmed;
        let confirm = |doubt: Option<Unclear>| match doubt {
            Some(doubt) if !is_confirmed => Err(doubt.unless_confirmed()),
            _ => Ok(()),
        };

        // First of all doubts, because a confirmation of another one would include it.
        confirm(self.hidden_code(is_hidden).or_else(|| self.quoted_code()))?;
        let empty = self.left_out.iter().find(|row| row.reason == "empty");
        confirm(empty.map(|row| Unclear::at("empty_cell", row.line, "", "the row has no code. Remove it")))?;
        if let Some(invalid) = self.invalid.take() {
            return Err(invalid);
        }
        if self.codes.is_empty() {
            return Err(no_codes());
        }
        confirm(suspicion::find(self.name.as_deref(), &self.codes).or_else(|| self.cut_off()))?;
        confirm(suspicion::find_lost_zeros(&self.codes))?;
        Ok(if is_hidden { self.rows.count } else { self.hidden.count })
    }

    /// Partners hide used codes.
    fn hidden_code(&self, is_column_hidden: bool) -> Option<Unclear> {
        if is_column_hidden {
            let (number, (line, cell)) = (self.layout.column + 1, self.rows.first.as_ref()?);
            let why = format!(
                "the codes are in column {number}, which is hidden. Show it, choose another one with --column"
            );
            return Some(Unclear::at("hidden_column", *line, cell, why));
        }
        let (count, all, (line, cell)) = (self.hidden.count, self.rows.count, self.hidden.first.as_ref()?);
        let why = format!(
            "the row is hidden or filtered out ({count} of {all} codes). Copy the visible codes into a new file"
        );
        Some(Unclear::at("hidden_rows", *line, cell, why))
    }

    fn quoted_code(&self) -> Option<Unclear> {
        let (line, code) = self.quoted.first.as_ref()?;
        let why = format!(
            "a quotation mark joins several lines, so {code} is part of another cell and is not imported. Remove the mark"
        );
        Some(Unclear::at("open_quote", *line, code, why))
    }

    fn cut_off(&self) -> Option<Unclear> {
        let last = self.last.as_ref().filter(|last| last.is_unfinished)?;
        let lacks_cells = self.rows.count > 2 && last.cells.len() < self.least_width;
        let ends_with_code = last.cells.len() == self.layout.column + 1;
        let is_cut = lacks_cells || ends_with_code && suspicion::is_last_short(&self.codes);
        let why = "the file ends in the middle of a row. Get the whole file";
        is_cut.then(|| Unclear::at("cut_off", last.line, last.cell(self.layout.column), why))
    }
}

pub(super) fn no_codes() -> Unclear {
    Unclear::new("no_codes", "the file has no codes")
}

fn invalid_code(row: &Row, column: usize, is_first_row: bool) -> Option<Unclear> {
    let code = row.cell(column);
    if let Some(why) = row.doubt(column) {
        return Some(Unclear::at("changed_by_excel", row.line, code, why));
    }
    if is_code(code) {
        return None;
    }

    let is_decimal =
        code.strip_suffix(".0").is_some_and(|whole| whole.bytes().all(|byte| byte.is_ascii_digit()));
    let why = if is_decimal {
        "It was saved as a decimal number, which can lose digits. Export the column as text".to_owned()
    } else {
        let header = if is_first_row {
            format!(". If it is a header, add --skip-lines {}", row.line)
        } else {
            String::new()
        };
        format!(
            "A code has 1 to {} characters, and only A-Z, a-z, 0-9, '-' and '_'. Correct or remove the line{header}",
            limits::CODE_BYTES
        )
    };
    Some(Unclear::at("not_a_code", row.line, code, format!("{code:?} is not a code. {why}")))
}
