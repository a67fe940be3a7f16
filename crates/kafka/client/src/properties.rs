//! Client settings in the format of Java properties files.

use std::{
    collections::{BTreeMap, btree_map::IntoIter},
    fmt,
    str::FromStr,
};

use crate::ClientError;

/// Settings by Kafka's names. Each component takes the settings that it supports; the remaining ones are
/// unknown.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Properties(BTreeMap<String, String>);

/// Prints the names only: values may be passwords.
impl fmt::Debug for Properties {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}

impl Properties {
    /// Parses a Java properties file: `name=value`, `name: value` or `name value`, comments with `#` and `!`,
    /// lines continued with a backslash, and Java's escapes.
    pub fn parse(text: &str) -> Properties {
        let mut properties = Properties::default();
        // Windows editors begin a file with a byte-order mark.
        let mut lines = text.trim_start_matches('\u{feff}').lines();
        while let Some(line) = lines.next() {
            let mut logical = line.trim_start().to_owned();
            if logical.is_empty() || logical.starts_with(['#', '!']) {
                continue;
            }
            while is_continued(&logical) {
                logical.pop();
                logical.push_str(lines.next().unwrap_or_default().trim_start());
            }
            let (name, value) = split_at_separator(&logical);
            properties.set(&unescape(name), &unescape(value));
        }
        properties
    }

    /// Sets or replaces a setting.
    pub fn set(&mut self, name: &str, value: &str) {
        self.0.insert(name.to_owned(), value.to_owned());
    }

    /// Removes a setting and returns its value without surrounding white space.
    pub fn take(&mut self, name: &str) -> Option<String> {
        self.0.remove(name).map(|value| value.trim().to_owned())
    }

    /// Removes a setting and parses its value.
    ///
    /// # Errors
    /// [`ClientError::Config`] if the value cannot be parsed.
    pub fn take_as<T: FromStr>(&mut self, name: &str) -> Result<Option<T>, ClientError> {
        let invalid = |value| ClientError::Config(format!("{name}={value} is not a valid value"));
        self.take(name).map(|value| value.parse().map_err(|_| invalid(value))).transpose()
    }

    /// Removes a setting and returns its value with all white space, which matters for separators.
    pub fn take_raw(&mut self, name: &str) -> Option<String> {
        self.0.remove(name)
    }

    /// Names of the settings that no component has taken.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(String::as_str)
    }
}

/// Yields names and values, sorted by name.
impl IntoIterator for Properties {
    type Item = (String, String);
    type IntoIter = IntoIter<String, String>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.into_iter()
    }
}

/// Returns whether the next line continues this one: it ends with an odd number of backslashes.
fn is_continued(line: &str) -> bool {
    line.bytes().rev().take_while(|&b| b == b'\\').count() % 2 == 1
}

/// Splits a line into name and value at the first `=`, `:` or space that is not escaped.
fn split_at_separator(line: &str) -> (&str, &str) {
    let mut escaped = false;
    for (at, letter) in line.char_indices() {
        if !escaped && matches!(letter, '=' | ':' | ' ' | '\t') {
            let rest = line[at..].trim_start();
            let rest = rest.strip_prefix(['=', ':']).unwrap_or(rest);
            return (&line[..at], rest.trim_start());
        }
        escaped = letter == '\\' && !escaped;
    }
    (line, "")
}

fn unescape(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    let mut letters = text.chars();
    while let Some(letter) = letters.next() {
        if letter != '\\' {
            out.push(letter);
            continue;
        }
        match letters.next() {
            Some('t') => out.push('\t'),
            Some('n') => out.push('\n'),
            Some('r') => out.push('\r'),
            Some('f') => out.push('\u{c}'),
            Some('u') => {
                let digits: String = letters.by_ref().take(4).collect();
                let code = u32::from_str_radix(&digits, 16).ok().and_then(char::from_u32);
                out.push(code.unwrap_or(char::REPLACEMENT_CHARACTER));
            }
            Some(other) => out.push(other),
            None => {}
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parse_accepts_every_form_of_a_java_properties_file() {
        let text = "\u{feff}a=1\n# comment\n! too\n\n b : 2 \nc 3\nd=x=y\ne = one, \\\n    two\nf=a\\tb\\u0041\ng\n\
                    h\\=i=j\npath=C:\\\\\n";
        let mut p = Properties::parse(text);
        for (name, value) in [
            ("a", "1"),
            ("b", "2"),
            ("c", "3"),
            ("d", "x=y"),
            ("e", "one, two"),
            ("f", "a\tbA"),
            ("g", ""),
            ("h=i", "j"),
            ("path", "C:\\"),
        ] {
            assert_eq!(p.take(name).as_deref(), Some(value), "{name}");
        }
        assert_eq!(p, Properties::default());
    }
}
