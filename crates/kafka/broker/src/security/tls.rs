//! Builds the TLS configuration of a listener from Kafka's `ssl.*` settings. Keys and certificates must be in
//! PEM format (`ssl.keystore.type=PEM`, KIP-651).

use std::sync::Arc;

use dibs_certificate::Certificate;
use rustls::{
    RootCertStore, ServerConfig,
    crypto::{CryptoProvider, ring},
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject},
    server::{WebPkiClientVerifier, danger::ClientCertVerifier},
};

/// Builds the server's TLS configuration. `setting` returns the value of a setting by name.
pub(crate) fn server_config<'s>(
    setting: impl Fn(&str) -> Option<&'s str>,
) -> Result<Arc<ServerConfig>, String> {
    check_store_types(&setting)?;
    let (chain, key) = read_key_store(&setting)?;

    #[expect(deprecated, reason = "Cargo.toml says why rustls uses ring")]
    let provider = Arc::new(ring::default_provider());
    let builder = ServerConfig::builder_with_provider(provider.clone())
        .with_safe_default_protocol_versions()
        .map_err(|e| e.to_string())?;
    let builder = match setting("ssl.client.auth").unwrap_or("none") {
        "none" => builder.with_no_client_auth(),
        auth => builder.with_client_cert_verifier(client_verifier(&setting, auth, provider)?),
    };

    let config = builder.with_single_cert(chain, key).map_err(|e| format!("the key store: {e}"))?;
    Ok(Arc::new(config))
}

fn check_store_types<'s>(setting: &impl Fn(&str) -> Option<&'s str>) -> Result<(), String> {
    for store in ["ssl.keystore", "ssl.truststore"] {
        let kind = setting(&format!("{store}.type"));
        let has_file = setting(&format!("{store}.location")).is_some();
        if has_file && kind.is_none_or(|kind| !kind.eq_ignore_ascii_case("PEM")) {
            return Err(format!(
                "{store}.type must be PEM; convert a JKS or PKCS12 store with \
                 `keytool -importkeystore … -deststoretype PKCS12` and `openssl pkcs12 -nodes`"
            ));
        }
    }
    Ok(())
}

/// Reads the server's certificate chain and private key. Each comes from its own setting, or else from the
/// key store's file.
fn read_key_store<'s>(
    setting: &impl Fn(&str) -> Option<&'s str>,
) -> Result<(Vec<CertificateDer<'static>>, PrivateKeyDer<'static>), String> {
    let file = read_pem_file(setting, "ssl.keystore.location");
    let chain = setting("ssl.keystore.certificate.chain").map(inline_pem).map(Ok).or_else(|| file.clone());
    let key = setting("ssl.keystore.key").map(inline_pem).map(Ok).or(file);
    let (Some(chain), Some(key)) = (chain, key) else {
        return Err("an SSL listener needs ssl.keystore.location, or ssl.keystore.key and \
                    ssl.keystore.certificate.chain"
            .into());
    };

    let chain = certificates(&chain?)?;
    let key = PrivateKeyDer::from_pem_slice(key?.as_bytes())
        .map_err(|e| format!("the key store has no unencrypted private key in PEM format: {e}"))?;
    Ok((chain, key))
}

/// Builds the check of client certificates. `auth` is the value of `ssl.client.auth`.
fn client_verifier<'s>(
    setting: &impl Fn(&str) -> Option<&'s str>,
    auth: &str,
    provider: Arc<CryptoProvider>,
) -> Result<Arc<dyn ClientCertVerifier>, String> {
    let trusted = match setting("ssl.truststore.certificates") {
        Some(text) => inline_pem(text),
        None => read_pem_file(setting, "ssl.truststore.location")
            .ok_or("ssl.client.auth needs ssl.truststore.location")??,
    };
    let mut roots = RootCertStore::empty();
    for certificate in certificates(&trusted)? {
        roots.add(certificate).map_err(|e| format!("the trust store: {e}"))?;
    }

    let mut verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider);
    if auth == "requested" {
        verifier = verifier.allow_unauthenticated();
    }
    verifier.build().map_err(|e| format!("the trust store: {e}"))
}

/// Reads the file that a setting names. Returns `None` if the setting is not set.
fn read_pem_file<'s>(
    setting: &impl Fn(&str) -> Option<&'s str>,
    name: &str,
) -> Option<Result<String, String>> {
    let path = setting(name)?;
    Some(dibs_setting_file::read(path.as_ref()).map_err(|error| format!("{name}: {error}")))
}

/// Decodes PEM that is the value of a setting, where `\n` stands for a line break.
fn inline_pem(text: &str) -> String {
    text.replace("\\n", "\n")
}

fn certificates(pem: &str) -> Result<Vec<CertificateDer<'static>>, String> {
    let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem.as_bytes()).collect();
    match found {
        Ok(found) if !found.is_empty() => Ok(found),
        Ok(_) => Err("the store contains no certificate in PEM format".into()),
        Err(e) => Err(format!("the store contains an invalid certificate: {e}")),
    }
}

/// Returns the principal of a client certificate. As in Kafka, it is `User:` followed by the subject in the
/// format of RFC 2253.
pub(crate) fn principal(certificates: Option<&[CertificateDer<'_>]>) -> Option<String> {
    let first = Certificate::parse(certificates?.first()?).ok()?;
    Some(format!("User:{}", first.subject))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_store_may_start_with_a_byte_order_mark() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let key = include_str!("../../../../dibs/tests/data/p256.pem");
        let certificate = include_str!("../../../../dibs/tests/data/p256.crt.pem");
        std::fs::write(&file, format!("\u{feff}{key}{certificate}").replace('\n', "\r\n")).unwrap();
        server_config(|name| match name {
            "ssl.keystore.type" => Some("PEM"),
            "ssl.keystore.location" => file.path().to_str(),
            _ => None,
        })
        .unwrap();
    }
}
