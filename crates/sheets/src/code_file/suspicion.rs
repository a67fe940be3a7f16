//! Cells that are valid codes, but are most likely something else. `--as-is` imports them.

use std::collections::HashSet;

use super::{
    hidden::Hidden,
    row::{Row, has_digit},
    unclear::Unclear,
};

/// What exports write for a missing value, in lower case.
const PLACEHOLDERS: [&str; 6] = ["null", "none", "nan", "undefined", "true", "false"];
/// Digits of a number that Excel keeps.
const EXACT_DIGITS: usize = 15;
/// Fewest codes that show a pattern. With fewer, it can be chance.
const PATTERN_CODES: usize = 4;

/// Most cells without a digit that stand out among codes with digits.
const RARE_WORDS: usize = 3;

/// Says what is suspicious about a column. Each of `rows` has a valid code in it.
pub(super) fn find(header: &[Row], rows: &[Row], column: usize) -> Option<Unclear> {
    let codes = || rows.iter().map(|row| row.cells[column].as_str());
    let name = header.last().and_then(|row| row.cells.get(column));
    // Random codes can lack digits too, but then have the length of the others.
    let lengths: HashSet<usize> = codes().filter(|code| has_digit(code)).map(str::len).collect();
    let words = codes().filter(|code| !has_digit(code)).count();
    let are_words_rare = words <= RARE_WORDS && rows.len() - words > words;
    let is_no_code = |code: &str| {
        let is = |word: &&str| code.eq_ignore_ascii_case(word);
        let is_name = name.map(String::as_str).iter().any(is) || is(&"code");
        let is_odd_word = are_words_rare && !has_digit(code) && !lengths.contains(&code.len());
        is_name
            || is_odd_word
            || PLACEHOLDERS.iter().any(is)
            || !code.bytes().any(|byte| byte.is_ascii_alphanumeric())
    };
    if let Some((row, code)) = rows.iter().zip(codes()).find(|(_, code)| is_no_code(code)) {
        let why = format!("{code:?} looks like a header or a missing value. Remove the line");
        return Some(Unclear::at("word", row.line, code, why));
    }
    if rows.len() >= PATTERN_CODES && codes().all(is_rounded) {
        let why = format!(
            "all codes have zeros after their first {EXACT_DIGITS} digits, as if a spreadsheet had rounded them. Use the partner's file itself"
        );
        return Some(Unclear::new("rounded", why));
    }
    if codes().all(is_phone_number) {
        return Some(Unclear::new(
            "phone_numbers",
            "all codes look like phone numbers. Check the file and --column",
        ));
    }
    let (last, others) = rows.split_last()?;
    let is_short = others.len() > 1 && others.iter().all(|row| row.cells.len() > last.cells.len());
    let why = "the file ends in the middle of a row. Get the whole file";
    (is_short && last.is_unfinished).then(|| Unclear::at("cut_off", last.line, &last.cells[column], why))
}

/// Counts the codes that a workbook hides. Refuses them unless they are confirmed, because partners hide used codes.
pub(super) fn count_hidden(
    hidden: &Hidden,
    rows: &[Row],
    column: usize,
    is_confirmed: bool,
) -> Result<usize, Unclear> {
    let is_column_hidden = hidden.has_column(column + 1);
    let mut unseen = rows.iter().filter(|row| is_column_hidden || hidden.has_row(row.line));
    let count = unseen.clone().count();
    let Some(first) = unseen.next().filter(|_| !is_confirmed) else { return Ok(count) };
    let (reason, why) = if is_column_hidden {
        (
            "hidden_column",
            format!(
                "the codes are in column {}, which is hidden. Show it, choose another one with --column",
                column + 1
            ),
        )
    } else {
        let all = rows.len();
        (
            "hidden_rows",
            format!(
                "the row is hidden or filtered out ({count} of {all} codes). Copy the visible codes into a new file"
            ),
        )
    };
    Err(Unclear::at(reason, first.line, first.cell(column), why).unless_confirmed())
}

fn is_rounded(code: &str) -> bool {
    let is_long_number = code.len() > EXACT_DIGITS && code.bytes().all(|byte| byte.is_ascii_digit());
    is_long_number && !code.starts_with('0') && code[EXACT_DIGITS..].bytes().all(|digit| digit == b'0')
}

/// A Korean mobile number, such as 010-1234-5678.
fn is_phone_number(code: &str) -> bool {
    let is_digits = |part: &str| part.len() == 4 && part.bytes().all(|byte| byte.is_ascii_digit());
    code.strip_prefix("010-")
        .and_then(|rest| rest.split_once('-'))
        .is_some_and(|(a, b)| is_digits(a) && is_digits(b))
}
