//! Key files: what a file is, and the keys in it. Errors name the reason and never quote the file.

use std::path::Path;

use anyhow::{anyhow, bail, ensure};
use data_encoding::{BASE64, BASE64_NOPAD};

use super::{jwks, key::Key, pem};

/// Largest key file, in bytes. The sets of large providers have some 10 KB.
pub(super) const MAX_BYTES: u64 = 1024 * 1024;

/// Reads a file of at most [`MAX_BYTES`].
pub(super) fn read(path: &Path) -> Result<Vec<u8>, String> {
    let bytes = dibs_setting_file::read_secret_bytes("--jwt-key or --jwt-hmac-secret-file", path)
        .map_err(|error| error.to_string())?;
    if bytes.len() as u64 > MAX_BYTES {
        return Err(format!("cannot read {}: it is larger than {MAX_BYTES} bytes", path.display()));
    }
    Ok(bytes)
}

/// Reads the keys of a JWKS, or the one public key of a PEM file.
pub(super) fn public(file: &[u8]) -> anyhow::Result<Vec<Key>> {
    let file = &content_of(file);
    match Form::of(file) {
        Form::Json => jwks::parse(file),
        Form::Pem if contains(file, b"PRIVATE KEY-----") => {
            bail!("it is a private key, which only the issuer of tokens may have: give the public one")
        }
        Form::Pem => Ok(vec![pem::public_key(file)?]),
        Form::Known(what) => bail!("it is {what}"),
        Form::Unknown => bail!(
            "it is neither a JWKS (JSON) nor a public key or certificate in PEM. If it is an HMAC secret, \
             use --jwt-hmac-secret-file"
        ),
    }
}

/// Reads an HMAC secret.
pub(super) fn secret(file: &[u8]) -> anyhow::Result<Vec<Key>> {
    let secret = content_of(file);
    refuse_other_forms(&secret)?;
    Ok(vec![Key::of_secret(&secret)?])
}

/// Decodes an HMAC secret in base64 or base64url, with or without padding and line breaks.
///
/// Java's jjwt takes any text of this alphabet, and ignores the bits that fill no byte. Many secrets are such
/// strings.
pub(super) fn base64_secret(file: &[u8]) -> anyhow::Result<Vec<Key>> {
    let mut text = content_of(file);
    refuse_other_forms(&text)?;
    text.retain(|byte| !byte.is_ascii_whitespace());
    while text.pop_if(|last| *last == b'=').is_some() {}
    if text.len() % 4 == 1 {
        text.pop();
    }

    // Also takes the two letters of base64url.
    let mut lenient = BASE64_NOPAD.specification();
    lenient.check_trailing_bits = false;
    lenient.translate.from = "-_".into();
    lenient.translate.to = "+/".into();
    let decoded = lenient.encoding().expect("the alphabet is valid").decode(&text);
    let secret = decoded
        .map_err(|_| anyhow!("it is not base64. If the text is the secret, omit --jwt-hmac-secret-base64"))?;

    ensure!(!contains(&secret, b"-----BEGIN"), "it is PEM in base64, not a secret");
    Ok(vec![Key::of_secret(&secret)?])
}

fn refuse_other_forms(secret: &[u8]) -> anyhow::Result<()> {
    match Form::of(secret) {
        Form::Json => bail!("it is JSON, not a secret. A JWKS is given by --jwt-key"),
        Form::Pem => bail!("it is PEM, not a secret. A public key or certificate is given by --jwt-key"),
        Form::Known(what) => bail!("it is {what}, not a secret"),
        Form::Unknown => Ok(()),
    }
}

/// What a file looks like.
enum Form {
    Json,
    Pem,
    /// Something else that is no secret either: what it is, and what to do.
    Known(&'static str),
    Unknown,
}

impl Form {
    /// Tells the format of a key file from its content. Recognizes the usual wrong files too (`Form::Known`),
    /// so that an error can say what to do.
    fn of(file: &[u8]) -> Form {
        let text = file.trim_ascii();
        if text.is_empty() {
            return Form::Known("an empty file");
        }
        if pem::is_der(file) {
            return Form::Known("a public key in DER: convert it to PEM with openssl");
        }

        if text.starts_with(b"{") || text.starts_with(b"[") {
            return Form::Json;
        }
        // This comes before the test for PEM, because a web page can contain a PEM key.
        if text.starts_with(b"<") {
            return Form::Known("an HTML or XML page: the download of the keys has failed");
        }
        if contains(text, b"-----BEGIN") {
            return Form::Pem;
        }

        let ssh_prefixes: [&[u8]; 4] = [b"ssh-", b"ecdsa-sha2-", b"sk-ssh-", b"sk-ecdsa-"];
        if ssh_prefixes.iter().any(|prefix| text.starts_with(prefix)) {
            return Form::Known("an SSH public key: convert it to PEM with ssh-keygen -e -m PKCS8");
        }

        let base64: Vec<u8> = text.iter().copied().filter(|byte| !byte.is_ascii_whitespace()).collect();
        if BASE64.decode(&base64).is_ok_and(|der| pem::is_der(&der)) {
            return Form::Known(
                "a public key in base64 without its frame: put it between the lines -----BEGIN PUBLIC KEY----- and \
                 -----END PUBLIC KEY-----",
            );
        }

        Form::Unknown
    }
}

fn contains(text: &[u8], part: &[u8]) -> bool {
    text.windows(part.len()).any(|window| window == part)
}

/// A text as UTF-8, without the white space around it. A binary file stays as it is.
fn content_of(file: &[u8]) -> Vec<u8> {
    dibs_setting_file::decode(file).map_or_else(|| file.to_vec(), |text| text.trim().into())
}
