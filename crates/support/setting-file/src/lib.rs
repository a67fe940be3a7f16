//! Reads the file that a setting names, and turns bytes into text.
//!
//! The name `env:NAME` stands for the content of a variable, as in OpenSSL. Platforms such as ECS pass
//! secrets only in variables.

use std::{
    env,
    fs::File,
    io::{self, Read},
    path::Path,
};

use encoding_rs::UTF_8;

/// Prefix of a file name that stands for a variable.
pub const VARIABLE_PREFIX: &str = "env:";
/// Largest file with settings. Real ones have some KB, and a parser can take long for a large one.
const MAX_BYTES: u64 = 4 << 20;

/// Returns the variable that a file name stands for. `None` for a real file.
pub fn variable_of(file: &Path) -> Option<&str> {
    file.to_str()?.strip_prefix(VARIABLE_PREFIX)
}

/// Decodes UTF-8, or the encoding that a byte order mark names. `None` for other bytes.
pub fn decode(bytes: &[u8]) -> Option<String> {
    let (text, _, is_malformed) = UTF_8.decode(bytes);
    (!is_malformed && !text.contains('\0')).then(|| text.into_owned())
}

/// Reads the text of a file or its variable.
///
/// # Errors
/// A complete message. It omits a name of several lines, which is the content in place of the name.
pub fn read(file: &Path) -> io::Result<String> {
    let has_lines = file.as_os_str().as_encoded_bytes().contains(&b'\n');
    let description = has_lines.then_some("a file whose name has several lines");
    text_of(file, &load(file).map_err(|cause| explain(file, description, &cause))?)
}

/// Like [`read`], for a file that can contain a secret. `setting` is its flag or variable.
///
/// # Errors
/// A complete message. It omits the name of a missing file, which may be the secret itself.
pub fn read_secret(setting: &str, file: &Path) -> io::Result<String> {
    text_of(file, &read_secret_bytes(setting, file)?)
}

/// Like [`read_secret`], for a secret that can be binary.
///
/// # Errors
/// As [`read_secret`].
pub fn read_secret_bytes(setting: &str, file: &Path) -> io::Result<Vec<u8>> {
    load(file).map_err(|cause| {
        let description = (!file.exists()).then(|| format!("the file of {setting}"));
        explain(file, description.as_deref(), &cause)
    })
}

fn text_of(file: &Path, bytes: &[u8]) -> io::Result<String> {
    decode(bytes)
        .ok_or_else(|| io::Error::other(format!("{} is not UTF-8. Save it as UTF-8", file.display())))
}

fn load(file: &Path) -> io::Result<Vec<u8>> {
    if let Some(name) = variable_of(file) {
        let value = env::var_os(name).filter(|value| !value.is_empty());
        return Ok(value
            .ok_or_else(|| io::Error::other("the variable is empty or not set"))?
            .into_encoded_bytes());
    }
    let mut bytes = Vec::new();
    File::open(file)?.take(MAX_BYTES + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > MAX_BYTES {
        let limit = MAX_BYTES >> 20;
        return Err(io::Error::other(format!(
            "it has more than {limit} MiB, so it is not a file with settings"
        )));
    }
    Ok(bytes)
}

/// `description` replaces a name that must not be shown.
fn explain(file: &Path, description: Option<&str>, cause: &io::Error) -> io::Error {
    let message = match description {
        Some(description) => format!(
            "cannot read {description}: {cause}. The name is not shown, because it may be a secret. Give a path, or \
             {VARIABLE_PREFIX}NAME for the content of a variable"
        ),
        None => format!("cannot read {}: {cause}", file.display()),
    };
    io::Error::new(cause.kind(), message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_is_read_by_its_byte_order_mark_or_as_utf8() {
        let folder = tempfile::tempdir().unwrap();
        let read = |bytes: &[u8]| {
            let file = folder.path().join("client.properties");
            std::fs::write(&file, bytes).unwrap();
            read(&file).map_err(|error| error.to_string())
        };
        let utf16 = |text: &str| Vec::from_iter(text.encode_utf16().flat_map(u16::to_le_bytes));
        for bytes in ["sasl=김".as_bytes(), "\u{feff}sasl=김".as_bytes(), &utf16("\u{feff}sasl=김")] {
            assert_eq!(read(bytes).as_deref(), Ok("sasl=김"));
        }
        for bytes in [&b"sasl=\xb1\xe8"[..], &utf16("sasl=kim")] {
            assert!(read(bytes).unwrap_err().contains("Save it as UTF-8"));
        }
        assert!(read(&vec![b'a'; 5 << 20]).unwrap_err().contains("more than 4 MiB"));
    }
}
