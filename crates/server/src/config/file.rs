//! Reads the configuration file (TOML). Errors never quote the file, because the faulty line may contain a
//! secret.

use std::path::Path;

use anyhow::{Context, anyhow};
use toml::de::DeTable;

use super::{problems::Problems, settings::ServerSettings, suggest_field};

pub(super) fn read(path: &Path) -> anyhow::Result<ServerSettings> {
    Problems::collect(|problems| read_known(path, problems))
}

/// Reads the settings that exist. The others become `problems`.
pub(super) fn read_known(path: &Path, problems: &mut Problems) -> anyhow::Result<ServerSettings> {
    let text = dibs_setting_file::read(path).context("the configuration file")?;
    problems.parse_toml(&text, |error| {
        let position = error.span().map_or(0, |span| span.start);
        let (line, column) = line_and_column(&text, position);
        let setting = setting_at(&text, position).map(|name| format!("{name}: ")).unwrap_or_default();
        anyhow!(
            "the configuration file {} is not valid at line {line}, column {column}: {setting}{}",
            path.display(),
            suggest_field(&without_value(error.message()))
        )
    })
}

/// Converts a byte position into a line and a column. Both start at 1.
fn line_and_column(text: &str, byte: usize) -> (usize, usize) {
    let before = text.get(..byte).unwrap_or(text);
    let line_start = before.rfind('\n').map_or(0, |end| end + 1);
    (before.matches('\n').count() + 1, before[line_start..].chars().count() + 1)
}

/// Returns the name of the setting whose value has this byte. `None` if the file is not valid TOML.
fn setting_at(text: &str, byte: usize) -> Option<String> {
    let settings = DeTable::parse(text).ok()?.into_inner();
    let (name, _) = settings.iter().find(|(_, value)| value.span().contains(&byte))?;
    Some(name.get_ref().to_string())
}

/// Removes the value from serde's message `invalid type: string "…", expected …`.
fn without_value(message: &str) -> String {
    let parts = message.split_once(": ").zip(message.rfind(", expected "));
    match parts {
        Some(((problem @ ("invalid type" | "invalid value"), found), expected)) => {
            let kind = found.split(['"', '`', ',']).next().unwrap_or_default().trim_end();
            let example = if message.ends_with("a sequence") { r#", such as ["a", "b"]"# } else { "" };
            format!("{problem}: {kind}{}{example}", &message[expected..])
        }
        _ => message.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_contain_line_and_setting_but_no_value() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("dibs.toml");
        for (text, expected) in [
            ("listen = \"127.0.0.1:1\"\nadmin_key = \"marker", "line 2, column"),
            ("admin_key = marker", "line 1, column"),
            ("admin_key = \"a\" marker", "line 1, column"),
            ("\n  admin_key marker", "line 2, column"),
            ("secret = \"\"\"\nmarker", "line"),
            (
                "partitions = \"marker, expected\"",
                "line 1, column 14: partitions: invalid type: string, expected u32",
            ),
            ("secret = [\"marker\"]", "secret: invalid type: sequence, expected"),
            (
                "kafka_set = \"ssl.key.password=marker\"",
                "kafka_set: invalid type: string, expected a sequence, such as [",
            ),
            ("secret = 1234567890", "secret: invalid type: integer, expected"),
            ("lisen = \"marker\"", "unknown field `lisen`"),
        ] {
            std::fs::write(&file, text).unwrap();
            let error = format!("{:#}", read(&file).unwrap_err());
            assert!(error.contains("dibs.toml") && error.contains(expected), "{text}: {error}");
            assert!(!error.contains("marker") && !error.contains("1234567890"), "{text}: {error}");
        }
    }
}
