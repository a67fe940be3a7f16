//! Reads a list or a table from a text, such as CSV.

use std::borrow::Cow;

use regex::Regex;

use super::{row::Row, unclear::Unclear};
use crate::decode_text;

/// Separators of columns.
const SEPARATORS: [u8; 4] = *b"\t;,|";
/// Stands in for the separator of a list, which has none: ASCII's unit separator.
const NO_SEPARATOR: u8 = 0x1f;

/// Splits a text into rows and cells. Leaves out empty rows.
pub(super) fn rows(bytes: &[u8]) -> Result<Vec<Row>, Unclear> {
    if bytes.len() % 2 == 1 && matches!(bytes, [0xff, 0xfe, ..] | [0xfe, 0xff, ..]) && !bytes.ends_with(b"\n")
    {
        return Err(Unclear::new(
            "unreadable",
            "the file ends in the middle of a character. Get the whole file",
        ));
    }
    let text = decode(bytes).replace("\r\n", "\n").replace('\r', "\n");
    if text.chars().take(1_000).any(|char| ('\u{1}'..='\u{8}').contains(&char)) {
        return Err(Unclear::new("unreadable", "the file is neither a text nor an Excel workbook"));
    }
    // Its commas would pass for separators, and the codes between two of them for a column.
    if text.trim_start().starts_with(['{', '['])
        && serde_json::from_str::<serde::de::IgnoredAny>(&text).is_ok()
    {
        return Err(Unclear::new("unreadable", "the file is JSON. Send a text with one code on each line"));
    }
    let separator = separator(&text).unwrap_or(NO_SEPARATOR);
    let text = without_spaces_before_quotes(&text, separator);
    let mut format = csv::ReaderBuilder::new();
    let mut reader =
        format.has_headers(false).flexible(true).delimiter(separator).from_reader(text.as_bytes());
    let (mut rows, mut record) = (Vec::new(), csv::StringRecord::new());
    let (mut line, mut last) = (0, "");
    while reader.read_record(&mut record).map_err(|error| Unclear::new("unreadable", error))? {
        // A record begins with the empty lines before it.
        let start = record.position().expect("the reader sets it");
        let rest = &text[start.byte() as usize..];
        last = rest.trim_start_matches('\n');
        line = start.line() as usize + rest.len() - last.len();
        rows.extend(Row::new(line, &record));
    }
    // Such a quote takes all later rows into its cell.
    if last.trim_end().contains('\n') && last.matches('"').count() % 2 == 1 {
        return Err(Unclear::at(
            "open_quote",
            line,
            "",
            "a quotation mark is never closed. Remove it or close it",
        ));
    }
    if let Some(row) = rows.last_mut() {
        row.is_unfinished = row.line == line && !last.ends_with('\n');
    }
    Ok(rows)
}

/// Korean Excel saves CSV in CP949. Codes are ASCII, so other code pages only change the other characters.
fn decode(bytes: &[u8]) -> String {
    let text = decode_text(bytes);
    let korean = || encoding_rs::EUC_KR.decode_without_bom_handling_and_without_replacement(bytes);
    if text.contains(char::REPLACEMENT_CHARACTER) && !bytes.contains(&0) {
        return korean().map_or(text, Cow::into_owned);
    }
    text
}

/// People type `a, "b, c"`. In RFC 4180, a quote only counts at the beginning of its cell.
fn without_spaces_before_quotes(text: &str, separator: u8) -> Cow<'_, str> {
    let pattern = format!(r#"(?m)(^|\x{separator:02x})[\s--[\n\x{separator:02x}]]+""#);
    Regex::new(&pattern).expect("the pattern is valid").replace_all(text, "$1\"")
}

/// The separator that most lines have. `None` if the file has a single column.
fn separator(text: &str) -> Option<u8> {
    let lines: Vec<&str> = text.lines().filter(|line| !line.trim().is_empty()).take(1_000).collect();
    let count = |separator: u8| lines.iter().filter(|line| line.contains(char::from(separator))).count();
    let best = SEPARATORS.into_iter().max_by_key(|separator| count(*separator))?;
    (count(best) * 2 > lines.len()).then_some(best)
}
