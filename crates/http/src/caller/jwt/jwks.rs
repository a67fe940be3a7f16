//! Sets of keys in JSON (RFC 7517).

use anyhow::{Context, anyhow, bail, ensure};
use data_encoding::BASE64URL_NOPAD;
use serde_json::Value;

use super::signature::{Algorithm, Key, Material};

/// Reads the keys that verify tokens. The others are skipped, because providers also publish keys for other uses, and of
/// kinds that are new (RFC 7517, 5).
///
/// # Errors
///
/// If the text is no JWKS, or if it has no usable key. The error names the reason and never quotes the text.
pub(super) fn parse(text: &[u8]) -> anyhow::Result<Vec<Key>> {
    // Errors of serde_json can quote what they have read.
    let set: Value = serde_json::from_slice(text)
        .map_err(|e| anyhow!("it is damaged JSON (line {}, column {})", e.line(), e.column()))?;
    let Some(Value::Array(set)) = set.get("keys") else {
        bail!("it is JSON but not a JWKS, {{\"keys\":[…]}}")
    };
    let mut keys = Vec::new();
    let mut unusable = None;
    for (number, jwk) in (1..).zip(set) {
        match verifying(jwk).with_context(|| format!("key {number} of the JWKS")) {
            Ok(Some(key)) => keys.push(key),
            Ok(None) => tracing::debug!(number, "a key of the JWKS is not for signatures"),
            Err(error) => {
                tracing::warn!(reason = format!("{error:#}"), "a key of the JWKS is not used");
                unusable.get_or_insert(error);
            }
        }
    }
    match unusable {
        _ if !keys.is_empty() => Ok(keys),
        Some(error) => Err(error.context("the JWKS has no key that signs tokens")),
        None => bail!("the JWKS has no key that signs tokens"),
    }
}

/// Returns `None` if the key is for another use.
fn verifying(jwk: &Value) -> anyhow::Result<Option<Key>> {
    ensure!(
        jwk.get("d").is_none(),
        "it is a private key, which only the issuer of tokens may have: give the public one"
    );
    if text(jwk, "use")? == Some("enc") {
        return Ok(None);
    }
    let algorithm = match text(jwk, "alg")? {
        Some(name) => Some(Algorithm::of_name(name).context("its algorithm is unknown, or not for tokens")?),
        None => None,
    };
    let material = match (text(jwk, "kty")?, text(jwk, "crv")?) {
        (Some("oct"), _) => Material::Secret(bytes(jwk, "k")?),
        (Some("RSA"), _) => Material::Rsa(number(jwk, "n")?, number(jwk, "e")?),
        (Some("EC"), Some("P-256")) => Material::P256(point(jwk)?),
        (Some("EC"), Some("P-384")) => Material::P384(point(jwk)?),
        (Some("OKP"), Some("Ed25519")) => Material::Ed25519(bytes(jwk, "x")?),
        _ => bail!("its kind or curve is unknown"),
    };
    Key::new(text(jwk, "kid")?.map(Into::into), algorithm, material).map(Some)
}

fn text<'j>(jwk: &'j Value, name: &str) -> anyhow::Result<Option<&'j str>> {
    match jwk.get(name) {
        None | Some(Value::Null) => Ok(None),
        Some(Value::String(text)) => Ok(Some(text)),
        Some(_) => bail!("its {name} is not text"),
    }
}

fn bytes(jwk: &Value, name: &str) -> anyhow::Result<Vec<u8>> {
    let text = text(jwk, name)?.with_context(|| format!("it has no {name}"))?;
    BASE64URL_NOPAD.decode(text.as_bytes()).map_err(|_| anyhow!("its {name} is not base64url"))
}

/// Reads a number without leading zeros, which some libraries write and ring refuses (RFC 7518, 6.3.1.1).
fn number(jwk: &Value, name: &str) -> anyhow::Result<Vec<u8>> {
    let mut number = bytes(jwk, name)?;
    let zeros = number.iter().take_while(|byte| **byte == 0).count();
    number.drain(..zeros);
    Ok(number)
}

/// Reads both coordinates as an uncompressed point (SEC 1, 2.3.3).
fn point(jwk: &Value) -> anyhow::Result<Vec<u8>> {
    Ok([&[4][..], &bytes(jwk, "x")?, &bytes(jwk, "y")?].concat())
}
