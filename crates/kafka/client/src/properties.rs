//! Client settings in the format of Java properties files.

use std::{
    collections::{BTreeMap, btree_map::IntoIter},
    fmt,
    str::FromStr,
};

use java_properties::{Line, LineContent, PropertiesIter};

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
    /// Parses a Java properties file.
    ///
    /// # Errors
    /// [`ClientError::Config`] for a malformed `\u` escape. It names the line, and never quotes it.
    pub fn parse(text: &str) -> Result<Properties, ClientError> {
        let mut properties = Properties::default();
        let text = text.replace("\r\n", "\n");
        let lines = Vec::from_iter(text.split(['\n', '\r']));
        let is_comment = |number: usize| lines[number - 1].trim_ascii_start().starts_with(['#', '!']);

        // The library's default is Windows-1252.
        for line in PropertiesIter::new_with_encoding(text.as_bytes(), encoding_rs::UTF_8) {
            match line.map(Line::consume_content) {
                Ok(LineContent::KVPair(name, value)) => properties.set(&name, &value),
                Ok(LineContent::Comment(_)) => {}
                // Unlike Java, the library reads escapes in comments, and fails on a path such as `C:\users`.
                Err(error) if error.line_number().is_some_and(is_comment) => {}
                Err(error) => return Err(ClientError::Config(format!("{error}. Write a backslash as two"))),
            }
        }
        Ok(properties)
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parse_accepts_every_form_of_a_java_properties_file() {
        let text = "a=1\n# comment\n! too\n\n b : 2 \nc 3\nd=x=y\ne = one, \\\n    two\nf=a\\tb\\u0041\ng\n\
                    h\\=i=j\npath=C:\\\\\n";
        let mut p = Properties::parse(text).unwrap();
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

    #[test]
    fn values_of_any_length_keep_their_characters() {
        for length in [1, 20, 21, 22, 63, 64, 100_000] {
            let value = format!("{}🎟", "김".repeat(length));
            assert_eq!(Properties::parse(&format!("a={value}")).unwrap().take("a"), Some(value));
        }
    }

    #[test]
    fn a_comment_has_no_escapes() {
        for end in ["\n", "\r\n", "\r"] {
            let text = ["a=1", r"# see C:\users\kim", r"  ! or \u", "b=2"].join(end);
            assert_eq!(Vec::from_iter(Properties::parse(&text).unwrap().names()), ["a", "b"]);
        }
        // A continued line is no comment.
        assert!(Properties::parse("a=1\\\n# C:\\users").is_err());
    }

    #[test]
    fn a_malformed_escape_is_named_by_its_line_alone() {
        let error = Properties::parse("a=1\npassword=se\\ucret").unwrap_err().to_string();
        assert!(error.contains('2') && !error.contains("cret"), "{error}");
    }
}
