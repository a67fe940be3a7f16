//! The separator of the columns of a text.

use super::{lines::Lines, unclear::Unclear};

const SEPARATORS: [(u8, &str); 4] = [(b'\t', "tab"), (b';', "semicolon"), (b',', "comma"), (b'|', "pipe")];
/// Number of lines that tell the separator.
const SAMPLE_LINES: usize = 1_000;

/// Reads the user's choice: the name of a separator, or its character.
pub(super) fn parse(chosen: &str) -> Result<u8, Unclear> {
    let found = SEPARATORS.iter().find(|(byte, name)| chosen == *name || chosen.as_bytes() == [*byte]);
    found.map(|(byte, _)| *byte).ok_or_else(|| {
        let names = SEPARATORS.map(|(_, name)| name);
        Unclear::new("separator", format!("the separator must be one of {}", names.join(", "))).among(&names)
    })
}

/// The separator that a first line such as `sep=;` declares for Excel.
pub(super) fn declared_in(line: &str) -> Option<u8> {
    let line = line.trim_end_matches(' ');
    let (name, separator) = line.strip_circumfix('"', '"').unwrap_or(line).split_once('=')?;
    match separator.as_bytes() {
        [separator] if name.eq_ignore_ascii_case("sep") => Some(*separator),
        _ => None,
    }
}

/// The separator that most lines have. `None` if the file has a single column.
///
/// # Errors
///
/// If there are several, as in rows with tabs and amounts such as `5,000`.
pub(super) fn find(mut lines: Lines<'_>) -> Result<Option<u8>, Unclear> {
    let mut all = 0;
    let mut anywhere = [0; SEPARATORS.len()];
    let mut unquoted = [0; SEPARATORS.len()];
    while all < SAMPLE_LINES
        && let Some(line) = lines.next_line()?
    {
        if line.trim().is_empty() {
            continue;
        }
        all += 1;
        for (index, (byte, _)) in SEPARATORS.iter().enumerate() {
            let has_it = |text: &str| text.as_bytes().contains(byte);
            anywhere[index] += usize::from(has_it(line));
            unquoted[index] += usize::from(line.split('"').step_by(2).any(has_it));
        }
    }

    let in_most_lines = |counts: [usize; SEPARATORS.len()]| {
        Vec::from_iter(
            SEPARATORS.into_iter().zip(counts).filter(|(_, count)| count * 2 > all).map(|(own, _)| own),
        )
    };
    // What is only in quoted cells separates nothing. But a stray quotation mark can hide a separator.
    let candidates = in_most_lines(anywhere);
    match (&candidates[..], &in_most_lines(unquoted)[..]) {
        ([], _) => Ok(None),
        ([(only, _)], _) | (_, [(only, _)]) => Ok(Some(*only)),
        _ => {
            let names = Vec::from_iter(candidates.iter().map(|(_, name)| *name));
            let why = format!(
                "it is not clear which separator the columns have, because most lines have a {}. Choose it with \
                 --separator {}",
                names.join(" and a "),
                names.join(" or --separator ")
            );
            Err(Unclear::new("separator", why).among(&names))
        }
    }
}
