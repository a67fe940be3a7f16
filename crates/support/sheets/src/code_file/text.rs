//! Reads a list or a table from a text, such as CSV.

use csv_core::{ReadRecordResult, Reader, ReaderBuilder};
use encoding_rs::Encoding;

use super::{
    bounds,
    joined::Joined,
    lines::{Lines, assumed_name, encoding_of, not_a_text, too_long_row},
    original::{Keep, Original},
    row::{Row, clean},
    separator,
    unclear::Unclear,
};

/// Stands in for the separator of a list, which has none: ASCII's unit separator.
const NO_SEPARATOR: u8 = 0x1f;
/// Excel can end each row with empty cells, up to its last column.
const CELLS: usize = 16_384;
/// Bytes at the beginning that tell whether a file is a text.
const HEAD_BYTES: usize = 64 * 1024;

/// Splits a text into rows and cells. Leaves out empty rows. Returns the name of an assumed encoding.
pub(super) fn read(
    bytes: &[u8],
    chosen_separator: Option<&str>,
    keep: Keep,
    each: &mut dyn FnMut(Row) -> Result<(), Unclear>,
) -> Result<Option<&'static str>, Unclear> {
    let encoding = encoding_of(bytes);
    check_kind(bytes, encoding)?;

    let mut lines = Lines::new(bytes, encoding);
    let declared = lines.next_line()?.and_then(separator::declared_in);
    if declared.is_some() {
        // Excel does not show this line, so it has no number.
        lines.number = 0;
    } else {
        lines = Lines::new(bytes, encoding);
    }
    let separator = match (chosen_separator, declared) {
        (Some(chosen), _) => separator::parse(chosen)?,
        (None, Some(declared)) => declared,
        (None, None) => separator::find(Lines::new(bytes, encoding))?.unwrap_or(NO_SEPARATOR),
    };

    // A row may have several lines, because a cell in quotes may have line breaks.
    let mut record = Record::new(separator);
    let mut number = 0;
    while let Some(line) = lines.next_line()? {
        let is_inside_cell = record.line.is_some();
        number += usize::from(!is_inside_cell);
        if line.is_empty() && !is_inside_cell {
            continue;
        }

        let is_whole = (!line.is_empty() && record.add(line.as_bytes())?) || record.add(b"\n")?;
        record.line.get_or_insert(lines.number);
        if is_whole && let Some(row) = record.take(keep)? {
            each(Row { number, ..row })?;
        }
    }

    // A quote that is never closed takes all later rows into its cell.
    if record.text[..record.length].trim_ascii_end().contains(&b'\n') {
        return Err(record.too_long());
    }
    // No more bytes tell the parser that the file has ended.
    record.add(b"")?;
    if let Some(row) = record.take(keep)? {
        each(Row { number, ..row })?;
    }
    Ok(assumed_name(encoding))
}

fn check_kind(bytes: &[u8], encoding: &'static Encoding) -> Result<(), Unclear> {
    let (head, _) = encoding.decode_with_bom_removal(&bytes[..bytes.len().min(HEAD_BYTES)]);
    // Its commas would pass for separators, and the codes between two of them for a column.
    let is_json = || {
        let parsed = serde_json::from_str::<serde::de::IgnoredAny>(&head);
        head.trim_start().starts_with(['{', '['])
            && parsed.err().is_none_or(|error| error.is_eof() && bytes.len() > HEAD_BYTES)
    };
    if head.chars().take(1_000).any(|char| ('\u{1}'..='\u{8}').contains(&char)) {
        Err(not_a_text())
    } else if is_json() {
        Err(Unclear::new("unreadable", "the file is JSON. Send a text with one code on each line"))
    } else {
        Ok(())
    }
}

/// The row that is being read. A quoted cell can have several lines.
struct Record {
    reader: Reader,
    separator: char,
    /// Its lines with their quotation marks.
    written: Vec<u8>,
    /// Its first line, once that is read.
    line: Option<usize>,
    text: Vec<u8>,
    length: usize,
    ends: Vec<usize>,
    cells: usize,
}

impl Record {
    fn new(separator: u8) -> Record {
        let reader = ReaderBuilder::new().delimiter(separator).build();
        Record {
            reader,
            separator: separator.into(),
            written: Vec::new(),
            line: None,
            text: vec![0; bounds::PIECE_BYTES],
            length: 0,
            ends: vec![0; CELLS + 1],
            cells: 0,
        }
    }

    /// Returns whether the row is whole. No bytes mean the end of the file.
    fn add(&mut self, bytes: &[u8]) -> Result<bool, Unclear> {
        let (result, _, length, cells) =
            self.reader.read_record(bytes, &mut self.text[self.length..], &mut self.ends[self.cells..]);
        self.written.extend_from_slice(bytes);
        self.length += length;
        self.cells += cells;
        match result {
            ReadRecordResult::Record => Ok(true),
            ReadRecordResult::InputEmpty | ReadRecordResult::End => Ok(false),
            ReadRecordResult::OutputFull => Err(self.too_long()),
            ReadRecordResult::OutputEndsFull => Err(too_wide()),
        }
    }

    fn take(&mut self, keep: Keep) -> Result<Option<Row>, Unclear> {
        let ends = &self.ends[..std::mem::take(&mut self.cells)];
        let ranges = std::iter::once(&0).chain(ends).zip(ends);
        let texts = ranges.map(|(start, end)| String::from_utf8_lossy(&self.text[*start..*end]));
        // A quote counts only at the beginning of its cell (RFC 4180), so `a, "b, c"` would shift the
        // columns. In a quoted cell, the file has the quote twice.
        let has_spaced_quote = |text: &str| {
            text.starts_with(' ')
                && text.trim_start().starts_with('"')
                && String::from_utf8_lossy(&self.written).contains(text)
        };
        if let Some(line) = self.line
            && let Some(text) = texts.clone().find(|text| has_spaced_quote(text))
        {
            let why =
                "a quotation mark follows a space. Remove the space, or save the file from a spreadsheet";
            return Err(Unclear::at("open_quote", line, text.trim(), why));
        }

        let mut cells = texts.clone().map(|text| clean(&text));
        let kept: Vec<String> = cells.by_ref().take(bounds::COLUMNS).collect();
        if cells.any(|cell| !cell.is_empty()) {
            return Err(too_wide());
        }
        let originals = match keep {
            Keep::Cleaned => Vec::new(),
            Keep::Originals => texts
                .zip(&kept)
                .enumerate()
                .filter_map(|(column, (text, cleaned))| Some((column, Original::of_text(&text, cleaned)?)))
                .collect(),
        };
        let lines = Some(&*self.written).filter(|lines| lines.trim_ascii_end().contains(&b'\n'));
        let joined = Joined::of(&String::from_utf8_lossy(lines.unwrap_or_default()), self.separator, &kept);
        self.written.clear();
        self.length = 0;
        Ok(self.line.take().and_then(|line| Row::new(line, kept)).map(|row| Row { joined, originals, ..row }))
    }

    fn too_long(&self) -> Unclear {
        let why = "a quotation mark is never closed. Remove it or close it";
        self.line.map_or_else(too_long_row, |line| Unclear::at("open_quote", line, "", why))
    }
}

fn too_wide() -> Unclear {
    bounds::exceeded(format_args!("{} columns", bounds::COLUMNS))
}
