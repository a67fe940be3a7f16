//! Public keys in PEM (RFC 7468) and in DER.

use anyhow::{Context, bail, ensure};
use data_encoding::BASE64;
use dibs_certificate::{Certificate, PublicKey, RsaPublicKey, oid_text};

use super::signature::{Key, Material};

/// Returns the public key in a PEM file, or that of a certificate.
pub(super) fn public_key(file: &[u8]) -> anyhow::Result<Key> {
    const WHAT: &str = "the PEM file has no RSA, Ed25519, P-256 or P-384 public key";
    let (label, der) = decode(file).context(WHAT)?;
    let material = match &*label {
        "RSA PUBLIC KEY" => rsa(&der),
        "PUBLIC KEY" => PublicKey::parse(&der).map_err(Into::into).and_then(of_info),
        "CERTIFICATE" => Certificate::parse(&der).map_err(Into::into).and_then(|c| of_info(c.public_key())),
        other => bail!("{WHAT}, but a {other}"),
    };
    Key::new(None, None, material.context(WHAT)?).context(WHAT)
}

/// Whether the bytes are a public key or a certificate in DER.
pub(super) fn is_der(bytes: &[u8]) -> bool {
    PublicKey::parse(bytes).is_ok() || RsaPublicKey::parse(bytes).is_ok() || Certificate::parse(bytes).is_ok()
}

/// Decodes base64 with line ends.
pub(super) fn base64(text: &[u8]) -> Option<Vec<u8>> {
    let text: Vec<u8> = text.iter().copied().filter(|byte| !byte.is_ascii_whitespace()).collect();
    BASE64.decode(&text).ok()
}

/// Returns the label and the content of the only block in the file. Text around it is skipped.
fn decode(file: &[u8]) -> anyhow::Result<(String, Vec<u8>)> {
    const BEGIN: &str = "-----BEGIN ";
    let text = String::from_utf8_lossy(file);
    let (_, block) = text.split_once(BEGIN).context("it has no BEGIN line")?;
    let (label, block) = block.split_once("-----").context("its BEGIN line is damaged")?;
    // Errors quote the label, so it must not be something else from the file.
    let is_label = label.bytes().all(|b| b.is_ascii_uppercase() || b.is_ascii_digit() || b == b' ');
    ensure!(is_label, "its BEGIN line is damaged");
    let (content, after) =
        block.split_once(&format!("-----END {label}-----")).context("it has no END line")?;
    ensure!(!after.contains(BEGIN), "it has several keys or certificates. Several keys are given as a JWKS");
    Ok((label.to_owned(), base64(content.as_bytes()).context("it is no base64")?))
}

fn rsa(der: &[u8]) -> anyhow::Result<Material> {
    let key = RsaPublicKey::parse(der)?;
    Ok(Material::Rsa(key.modulus.to_vec(), key.exponent.to_vec()))
}

fn of_info(info: PublicKey<'_>) -> anyhow::Result<Material> {
    const P256: &[u8] = &[0x06, 8, 0x2a, 0x86, 0x48, 0xce, 0x3d, 3, 1, 7];
    const P384: &[u8] = &[0x06, 5, 0x2b, 0x81, 4, 0, 34];
    let key = info.key.to_vec();
    Ok(match (&*oid_text(info.algorithm), info.parameters) {
        ("1.2.840.113549.1.1.1", _) => rsa(info.key)?,
        ("1.3.101.112", _) => Material::Ed25519(key),
        ("1.2.840.10045.2.1", P256) => Material::P256(key),
        ("1.2.840.10045.2.1", P384) => Material::P384(key),
        ("1.2.840.10045.2.1", _) => bail!("it is on another curve"),
        (other, _) => bail!("its algorithm is {other}"),
    })
}
