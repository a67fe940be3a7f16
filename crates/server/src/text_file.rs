//! Files with settings, as editors on all systems save them.

use std::{fs::File, io::Read, path::Path};

use anyhow::{Context, ensure};

/// Largest file with settings. Real ones have some KB, and a parser can take long for a large one.
const MAX_BYTES: u64 = 4 << 20;

/// Reads a file with settings: UTF-8 or UTF-16, with or without a byte-order mark.
pub fn read(path: &Path) -> anyhow::Result<String> {
    let mut bytes = Vec::new();
    File::open(path)
        .and_then(|file| file.take(MAX_BYTES + 1).read_to_end(&mut bytes))
        .with_context(|| format!("cannot read {}", path.display()))?;
    ensure!(
        bytes.len() as u64 <= MAX_BYTES,
        "{} has more than {} MiB, so it is not a file with settings",
        path.display(),
        MAX_BYTES >> 20
    );
    let text = dibs_sheets::decode_text(&bytes);
    ensure!(!text.contains(char::REPLACEMENT_CHARACTER), "{} is not UTF-8. Save it as UTF-8", path.display());
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_are_read_from_every_usual_form_of_a_text() {
        let folder = tempfile::tempdir().unwrap();
        let read = |bytes: &[u8]| {
            let file = folder.path().join("client.properties");
            std::fs::write(&file, bytes).unwrap();
            read(&file).map_err(|error| error.to_string())
        };
        let utf16 = "\u{feff}sasl=김".encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<u8>>();
        for bytes in ["sasl=김".as_bytes(), "\u{feff}sasl=김".as_bytes(), &utf16] {
            assert_eq!(read(bytes).as_deref(), Ok("sasl=김"));
        }
        assert!(read(b"sasl=\xb1\xe8").unwrap_err().contains("Save it as UTF-8"));
        assert!(read(&vec![b'a'; 5 << 20]).unwrap_err().contains("more than 4 MiB"));
    }
}
