//! CAs and client certificates.

use std::{
    env, io,
    path::{Path, PathBuf},
    sync::Arc,
};

use rustls::{
    ClientConfig, RootCertStore,
    crypto::{CryptoProvider, ring},
    pki_types::{
        CertificateDer, PrivateKeyDer,
        pem::{self, PemObject},
    },
    sign::CertifiedKey,
};
use ureq::tls::{Certificate, ClientCert, PrivateKey, RootCerts, TlsConfig};

use crate::CallError;

/// The PEM files with which a client or a server proves who it is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    /// The certificate, followed by those of intermediate CAs.
    pub certificate: PathBuf,
    /// The private key, not encrypted.
    pub key: PathBuf,
}

/// Reads the certificates that the system trusts. `SSL_CERT_FILE` and `SSL_CERT_DIR` replace them, as in
/// OpenSSL.
///
/// # Errors
/// [`CallError::Config`] if a file or folder that these variables name cannot be read.
pub fn system_certificates() -> Result<Vec<CertificateDer<'static>>, CallError> {
    let loaded = rustls_native_certs::load_native_certs();
    let is_set = |name: &&str| env::var_os(name).is_some_and(|value| !value.is_empty());
    let variables: Vec<_> = ["SSL_CERT_FILE", "SSL_CERT_DIR"].into_iter().filter(is_set).collect();
    match loaded.errors.first() {
        // The system's own folders may have files that only root can read.
        Some(error) if !variables.is_empty() => {
            Err(CallError::Config(format!("{error}. Correct or unset {}", variables.join(" and "))))
        }
        // The library passes over the first certificate after a byte order mark, and accepts a file without
        // any.
        _ => match env::var_os("SSL_CERT_FILE").filter(|file| !file.is_empty()) {
            Some(file) => with_file(loaded.certs, Path::new(&file)),
            None => Ok(loaded.certs),
        },
    }
}

/// The settings of a TLS client that trusts the same CAs as [`crate::Client`].
///
/// # Errors
/// As [`system_certificates`].
pub fn tls_client() -> Result<ClientConfig, CallError> {
    let mut trusted = RootCertStore::empty();
    trusted.add_parsable_certificates(system_certificates()?);
    trusted.add_parsable_certificates(webpki_root_certs::TLS_SERVER_ROOT_CERTS.iter().cloned());
    let builder = ClientConfig::builder_with_provider(provider());
    let builder = builder.with_safe_default_protocol_versions().expect("ring has the default versions");
    Ok(builder.with_root_certificates(trusted).with_no_client_auth())
}

/// Adds the certificates of `SSL_CERT_FILE`. An empty file has none.
fn with_file(
    mut certificates: Vec<CertificateDer<'static>>,
    file: &Path,
) -> Result<Vec<CertificateDer<'static>>, CallError> {
    if file.metadata().is_ok_and(|file| file.len() > 0) {
        let own = read_certificates(file)
            .map_err(|error| CallError::Config(format!("{error}. Correct or unset SSL_CERT_FILE")))?;
        certificates.retain(|certificate| !own.contains(certificate));
        certificates.extend(own);
    }
    Ok(certificates)
}

/// Lets each part begin its own line. `cat` may have joined the file from parts without a last newline.
fn normalize_pem(read: io::Result<String>) -> Result<Vec<u8>, CallError> {
    let text = read.map_err(|error| CallError::Config(error.to_string()))?;
    Ok(text.replace("-----BEGIN", "\n-----BEGIN").into())
}

/// Trusts `system`, the file `authorities`, and Mozilla's public CAs, which an image without certificates
/// needs.
pub(crate) fn config(
    system: Vec<CertificateDer<'static>>,
    authorities: Option<&Path>,
    identity: Option<&Identity>,
) -> Result<TlsConfig, CallError> {
    let own = authorities.map(read_certificates).transpose()?.unwrap_or_default();
    let trusted = system.iter().chain(&own).chain(webpki_root_certs::TLS_SERVER_ROOT_CERTS);
    let trusted = RootCerts::new_with_certs(&trusted.map(for_ureq).collect::<Vec<_>>());
    let config = TlsConfig::builder().unversioned_rustls_crypto_provider(provider()).root_certs(trusted);
    Ok(config.client_cert(identity.map(read_identity).transpose()?).build())
}

#[expect(deprecated, reason = "Cargo.toml says why rustls uses ring")]
fn provider() -> Arc<CryptoProvider> {
    ring::default_provider().into()
}

impl Identity {
    fn read_key(&self) -> Result<Vec<u8>, CallError> {
        normalize_pem(dibs_setting_file::read_secret("the private key", &self.key))
    }

    /// Reads both files.
    ///
    /// # Errors
    /// [`CallError::Config`] if a file cannot be read, or the key is not that of the certificate.
    pub fn read(&self) -> Result<CertifiedKey, CallError> {
        let chain = read_certificates(&self.certificate)?;
        let key = PrivateKeyDer::from_pem_slice(&self.read_key()?).map_err(|_| no_key(&self.key))?;
        CertifiedKey::from_der(chain, key, &provider()).map_err(|error| {
            let key = self.key.display();
            let certificate = self.certificate.display();
            let cause = match error {
                rustls::Error::InconsistentKeys(_) => {
                    "it belongs to another one. In a chain, your own certificate must be first".to_owned()
                }
                rustls::Error::InvalidCertificate(_) => {
                    "the certificate is damaged, or has version 1. Make one with a subjectAltName".to_owned()
                }
                _ => "use RSA with 2,048 to 4,096 bits, P-256, P-384 or Ed25519".to_owned(),
            };
            CallError::Config(format!("{key} is not a usable key for the certificate {certificate}: {cause}"))
        })
    }
}

fn read_identity(identity: &Identity) -> Result<ClientCert, CallError> {
    // With a key that does not fit, ureq would panic at the first connection.
    let chain: Vec<_> = identity.read()?.cert.iter().map(for_ureq).collect();
    let key = PrivateKey::from_pem(&identity.read_key()?).map_err(|_| no_key(&identity.key))?;
    Ok(ClientCert::new_with_certs(&chain, key))
}

fn no_key(file: &Path) -> CallError {
    unreadable(
        file,
        "it has no unencrypted private key in the form of PEM. `openssl pkey` or `openssl pkcs12 -nodes` converts one",
    )
}

fn read_certificates(file: &Path) -> Result<Vec<CertificateDer<'static>>, CallError> {
    let pem = normalize_pem(dibs_setting_file::read(file))?;
    match CertificateDer::pem_slice_iter(&pem).collect::<Result<Vec<_>, _>>() {
        Ok(certificates) if certificates.is_empty() => Err(unreadable(
            file,
            "it has no certificate in the form of PEM. `openssl x509` or `openssl pkcs12 -nokeys` converts one",
        )),
        Err(pem::Error::MissingSectionEnd { .. }) => Err(unreadable(file, "it is cut off. Copy it again")),
        read => read.map_err(|error| unreadable(file, error)),
    }
}

fn for_ureq(certificate: &CertificateDer<'_>) -> Certificate<'static> {
    Certificate::from_der(certificate).to_owned()
}

fn unreadable(file: &Path, cause: impl std::fmt::Display) -> CallError {
    CallError::Config(format!("cannot read {}: {cause}", file.display()))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn file(path: &str) -> PathBuf {
        Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(path)
    }

    #[test]
    fn public_authorities_are_trusted_on_a_system_without_certificates() {
        let config = config(Vec::new(), Some(&file("engine/cluster/testdata/ca.pem")), None).unwrap();
        let RootCerts::Specific(trusted) = config.root_certs() else { panic!("no list of CAs") };
        assert!(trusted.iter().any(|root| String::from_utf8_lossy(root.der()).contains("ISRG Root X1")));
    }

    #[test]
    fn the_file_of_the_system_may_have_a_byte_order_mark_but_needs_a_certificate() {
        let saved = tempfile::NamedTempFile::new().unwrap();
        fs::write(&saved, format!("\u{feff}{}", include_str!("../../../engine/cluster/testdata/ca.pem")))
            .unwrap();
        assert_eq!(with_file(Vec::new(), saved.path()).unwrap().len(), 1);
        let error = with_file(Vec::new(), &file("support/outbound/Cargo.toml")).unwrap_err().to_string();
        assert!(error.contains("it has no certificate") && error.contains("SSL_CERT_FILE"), "{error}");
    }

    #[test]
    fn a_chain_may_be_joined_from_files_without_a_last_newline() {
        let saved = tempfile::NamedTempFile::new().unwrap();
        let part = format!("\u{feff}{}", include_str!("../../../engine/cluster/testdata/ca.pem").trim_end());
        fs::write(&saved, part.repeat(2)).unwrap();
        assert_eq!(read_certificates(saved.path()).unwrap().len(), 2);
        fs::write(&saved, &part[..200]).unwrap();
        assert!(read_certificates(saved.path()).unwrap_err().to_string().contains("cut off"));
    }

    #[test]
    fn unusable_files_are_reported_before_the_first_call() {
        let certificate = file("engine/cluster/testdata/localhost.pem");
        for (key, expected) in [
            ("engine/cluster/testdata/missing.pem", "cannot read"),
            ("engine/cluster/testdata/ca.pem", "no unencrypted private key"),
            ("dibs/tests/data/p256.pem", "is not a usable key for the certificate"),
        ] {
            let identity = Identity { certificate: certificate.clone(), key: file(key) };
            let error = config(Vec::new(), None, Some(&identity)).unwrap_err().to_string();
            assert!(error.contains(key) == file(key).exists() && error.contains(expected), "{error}");
        }
        let error = config(Vec::new(), Some(&file("support/outbound/Cargo.toml")), None).unwrap_err();
        assert!(error.to_string().contains("it has no certificate"), "{error}");
    }
}
