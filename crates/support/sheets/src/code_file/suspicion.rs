//! Cells that are valid codes, but are most likely something else. `--as-is` imports them.

use std::collections::HashSet;

use super::{row::has_digit, titles::is_about_customers, unclear::Unclear};

/// What exports write for a missing value, in lower case.
const PLACEHOLDERS: [&str; 6] = ["null", "none", "nan", "undefined", "true", "false"];
/// Digits of a number that Excel keeps.
const EXACT_DIGITS: usize = 15;
/// Minimum number of codes before a shared trait, such as trailing zeros, causes a warning. In fewer, it can
/// be chance.
const PATTERN_CODES: usize = 4;

/// Up to this many cells without a digit, among codes with digits, are reported as stray words such as
/// "Total".
const RARE_WORDS: usize = 3;

/// Says what is suspicious about valid codes, each with its line. `name` is the title of their column.
pub(super) fn find(name: Option<&str>, rows: &[(usize, String)]) -> Option<Unclear> {
    if let Some((line, code)) = first_word(name, rows) {
        let why = format!("{code:?} looks like a header or a missing value. Remove the line");
        return Some(Unclear::at("word", *line, code, why));
    }

    let codes = || rows.iter().map(|(_, code)| code.as_str());
    if rows.len() >= PATTERN_CODES && codes().all(is_rounded) {
        let why = format!(
            "all codes have zeros after their first {EXACT_DIGITS} digits, as if a spreadsheet had rounded them. Use the partner's file itself"
        );
        return Some(Unclear::new("rounded", why));
    }

    let why = "all codes look like phone numbers. Check the file and --column";
    codes().all(is_phone_number).then(|| Unclear::new("phone_numbers", why))
}

/// The first row that seems to have a word instead of a code.
fn first_word<'a>(name: Option<&str>, rows: &'a [(usize, String)]) -> Option<&'a (usize, String)> {
    if let Some(title) = rows.first().filter(|(_, code)| is_about_customers(code)) {
        return Some(title);
    }

    // Random codes can lack digits too, but then have the length of the others.
    let codes = || rows.iter().map(|(_, code)| code.as_str());
    let lengths: HashSet<usize> = codes().filter(|code| has_digit(code)).map(str::len).collect();
    let words = codes().filter(|code| !has_digit(code)).count();
    let are_words_rare = words <= RARE_WORDS && rows.len() - words > words;

    rows.iter().find(|(_, code)| {
        let is = |word: &&str| code.eq_ignore_ascii_case(word);
        let is_name = name.iter().any(is) || is(&"code");
        let is_odd_word = are_words_rare && !has_digit(code) && !lengths.contains(&code.len());
        let is_punctuation = !code.bytes().any(|byte| byte.is_ascii_alphanumeric());
        is_name || is_odd_word || PLACEHOLDERS.iter().any(is) || is_punctuation
    })
}

/// Whether all codes have one length, apart from a shorter last one.
pub(super) fn is_last_short(rows: &[(usize, String)]) -> bool {
    let [before @ .., (_, last)] = rows else { return false };
    before.len() >= PATTERN_CODES
        && before.iter().all(|(_, code)| code.len() == before[0].1.len() && code.len() > last.len())
}

/// Finds a code that seems to have lost its leading zeros: only numbers are shorter than the longest code,
/// and no number begins with 0.
pub(super) fn find_lost_zeros(rows: &[(usize, String)]) -> Option<Unclear> {
    let is_number = |code: &str| code.bytes().all(|byte| byte.is_ascii_digit());
    let length = rows.iter().map(|(_, code)| code.len()).max()?;
    let mut shorter = rows.iter().filter(|(_, code)| code.len() < length);
    let has_kept_zeros =
        rows.iter().any(|(_, code)| code.len() > 1 && code.starts_with('0') && is_number(code));
    if has_kept_zeros || !shorter.clone().all(|(_, code)| is_number(code)) {
        return None;
    }

    let count = shorter.clone().count();
    let (line, code) = shorter.next()?;
    let why = format!(
        "{code} is shorter than the {length} characters of other codes, as if a spreadsheet had removed its leading zeros \
         ({count} of {} codes). Use the partner's file itself",
        rows.len()
    );
    Some(Unclear::at("lost_zeros", *line, code, why))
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
