//! Tells which user ids of a list spell one person. Hashes of the result are in the settings, so it is a format.

use std::borrow::Cow;

use dibs_model::allotment::Identifier;

const KOREA: u32 = 82;

/// The same for all spellings of an e-mail address or a phone number. Any other id stays as it is.
pub fn person_of(user: &str) -> Cow<'_, str> {
    let narrow = String::from_iter(user.chars().map(narrow));
    mailbox(&narrow).or_else(|| phone_number(&narrow)).map_or(user.into(), Cow::from)
}

/// Whether the id is a phone number, in any spelling.
pub fn is_phone_number(user: &str) -> bool {
    phone_number(&String::from_iter(user.chars().map(narrow))).is_some()
}

/// Korean keyboards have wide forms of ASCII.
fn narrow(char: char) -> char {
    match char {
        '！'..='～' => char::from_u32(u32::from(char) - u32::from('！') + u32::from('!')).unwrap_or(char),
        _ => char,
    }
}

/// Finds the address in what mail programs copy, such as `Kim <kim@example.com>;`.
fn mailbox(text: &str) -> Option<String> {
    let is_outside = |char: char| !char.is_ascii_alphanumeric() && !"._%+-".contains(char);
    let (before, after) = text.split_once('@')?;
    let (local, domain) =
        (before.trim_end().rsplit(is_outside).next()?, after.trim_start().split(is_outside).next()?);
    let rest = before.trim_end().strip_suffix(local)?;
    let is_whole = rest.is_empty() || rest == "'" || rest.ends_with(['<', ':', ' ', '(', '"']);
    Identifier::Email.canonical(&format!("{local}@{domain}")).filter(|_| is_whole)
}

/// A number that begins with `+` or as Korean numbers do. Member numbers such as `2024-1-1234` and `A010-0000123` are none.
fn phone_number(text: &str) -> Option<String> {
    // A spreadsheet can add `.0`, and drop the first zero.
    let text = text.strip_suffix(".0").unwrap_or(text).trim_start_matches("tel:").replace("(0)", "");
    let digits = String::from_iter(text.chars().filter(char::is_ascii_digit));
    let has_plus = text.contains('+');
    let is_number = match digits.as_bytes() {
        _ if text.contains(|char: char| char.is_ascii_alphabetic()) => false,
        _ if has_plus => digits.len() >= 9,
        [b'0', b'1'..=b'9', ..] => (9..=11).contains(&digits.len()),
        [b'8', b'2', b'1', ..] | [b'8', b'2', b'0', b'1', ..] => (11..=13).contains(&digits.len()),
        [b'1', b'0', ..] => digits.len() == 10,
        _ => false,
    };
    let dialled = is_number.then(|| if has_plus { format!("+{digits}") } else { digits })?;
    Identifier::Phone(KOREA).canonical(&dialled).map(|number| format!("+{number}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_person_is_the_same_however_their_number_or_address_is_typed() {
        for separator in ["", "-", " ", ".", "/", "_", "\u{a0}", "–", "ㅡ"] {
            for (before, after) in
                [("", ""), ("'", ""), ("\u{202d}", "\u{202c}"), ("tel:", ""), ("김철수 ", "(본인)")]
            {
                let typed = format!("{before}{}{after}", ["010", "1234", "5678"].join(separator));
                assert_eq!(person_of(&typed), "+821012345678", "{typed}");
            }
        }
        for typed in ["０１０-１２３４-５６７８", "1012345678.0", "+82 (0)10 1234 5678", "821012345678"]
        {
            assert_eq!(person_of(typed), "+821012345678", "{typed}");
        }
        for address in ["Kim@Naver.com", "kim @naver.com", "kim＠naver.com"] {
            for (before, after) in [("", ""), ("", ";"), ("김 <", ">,"), ("mailto:", ""), ("'", "'")] {
                assert_eq!(
                    person_of(&format!("{before}{address}{after}")),
                    "kim@naver.com",
                    "{before}{address}"
                );
            }
        }
    }

    #[test]
    fn a_member_number_is_no_phone_number() {
        for id in [
            "A001",
            "00123",
            "2024-1-1234",
            "20241229-1-11",
            "A010-0000123",
            "000123456",
            "o'neil@a.com",
            "123@k",
        ] {
            assert_eq!(person_of(id), id);
        }
    }
}
