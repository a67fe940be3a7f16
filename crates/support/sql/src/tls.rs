//! TLS settings in the terms of PostgreSQL's `sslmode`.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use dibs_certificate::Certificate;
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
    client::{
        WebPkiServerVerifier,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    },
    crypto::{CryptoProvider, ring, verify_tls13_signature_with_raw_key},
    pki_types::{
        CertificateDer, PrivateKeyDer, ServerName, SubjectPublicKeyInfoDer, UnixTime, pem::PemObject,
    },
    sign::{CertifiedKey, SingleCertAndKey},
};
use webpki::RawPublicKeyEntity;

/// How a connection is protected.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Tls {
    pub(crate) mode: TlsMode,
    /// PEM file with the certificates of trusted CAs.
    pub(crate) root_certificates: Option<PathBuf>,
    /// Files with the client's certificate and its key. Both are set or neither.
    pub(crate) certificate: Option<PathBuf>,
    pub(crate) key: Option<PathBuf>,
}

/// What is demanded of the server (libpq, `sslmode`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum TlsMode {
    /// Never TLS.
    Disable,
    /// TLS if the server supports it, without verification.
    #[default]
    Prefer,
    /// TLS without verification.
    Require,
    /// TLS with a certificate of a trusted CA.
    VerifyCa,
    /// TLS with a certificate of a trusted CA for this host name.
    VerifyFull,
}

impl TlsMode {
    /// Parses the values of PostgreSQL's `sslmode`, MySQL's `ssl-mode` and MariaDB's `sslMode`.
    pub(crate) fn parse(text: &str) -> Option<TlsMode> {
        Some(match text.to_ascii_lowercase().replace('_', "-").as_str() {
            "disable" | "disabled" => TlsMode::Disable,
            "prefer" | "preferred" | "allow" => TlsMode::Prefer,
            "require" | "required" | "trust" => TlsMode::Require,
            "verify-ca" => TlsMode::VerifyCa,
            "verify-full" | "verify-identity" => TlsMode::VerifyFull,
            _ => return None,
        })
    }
}

impl Tls {
    /// Builds the configuration. Reads the files.
    pub(crate) fn client_config(&self) -> Result<ClientConfig, String> {
        #[expect(deprecated, reason = "Cargo.toml says why rustls uses ring")]
        let provider = Arc::new(ring::default_provider());
        let authorities = match self.mode {
            TlsMode::VerifyCa | TlsMode::VerifyFull => Some(self.authorities(&provider)?),
            _ => None,
        };
        let check_name = self.mode == TlsMode::VerifyFull;
        let verifier = Verifier { authorities, check_name, provider: provider.clone() };
        let config = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
        let config = config.map_err(|e| e.to_string())?;
        let config = config.dangerous().with_custom_certificate_verifier(Arc::new(verifier));
        Ok(match self.identity()? {
            Some(identity) => config.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(identity))),
            None => config.with_no_client_auth(),
        })
    }

    fn authorities(&self, provider: &Arc<CryptoProvider>) -> Result<Arc<WebPkiServerVerifier>, String> {
        let file = self.root_certificates.as_deref().ok_or(
            "verifying the server needs the certificate of its CA: add sslrootcert=FILE to the address",
        )?;
        let mut roots = RootCertStore::empty();
        // Bundles of a system may contain certificates that rustls does not accept. Skip those.
        roots.add_parsable_certificates(certificates("sslrootcert", file)?);
        let verifier = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider.clone());
        verifier.build().map_err(|e| unreadable("sslrootcert", file, &e))
    }

    /// Reads the client's certificate and its key, which the JDBC driver of PostgreSQL keeps as DER.
    pub(crate) fn identity(&self) -> Result<Option<CertifiedKey>, String> {
        let (Some(certificate), Some(file)) = (&self.certificate, &self.key) else { return Ok(None) };
        let bytes = dibs_setting_file::read_secret_bytes("sslkey", file)
            .map_err(|error| format!("sslkey: {error}"))?;
        let key = match dibs_setting_file::decode(&bytes) {
            Some(text) => PrivateKeyDer::from_pem_slice(text.as_bytes()).ok(),
            None => bytes.try_into().ok(),
        };
        #[expect(deprecated, reason = "Cargo.toml says why rustls uses ring")]
        let key = key.and_then(|key| ring::default_provider().key_provider.load_private_key(key).ok());
        let advice = "it has no key without a passphrase. `openssl pkey -in FILE -out plain.key` removes one";
        let key = key.ok_or_else(|| unreadable("sslkey", file, &advice))?;
        Ok(Some(CertifiedKey::new(certificates("sslcert", certificate)?, key)))
    }
}

fn unreadable(parameter: &str, file: &Path, why: &dyn std::fmt::Display) -> String {
    format!("{parameter}: cannot read {}: {why}", file.display())
}

fn read(parameter: &str, file: &Path) -> Result<Vec<u8>, String> {
    dibs_setting_file::read(file).map(String::into_bytes).map_err(|error| format!("{parameter}: {error}"))
}

fn certificates(parameter: &str, file: &Path) -> Result<Vec<CertificateDer<'static>>, String> {
    let all: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&read(parameter, file)?).collect();
    let all = Some(all.map_err(|e| unreadable(parameter, file, &e))?).filter(|all| !all.is_empty());
    all.ok_or_else(|| unreadable(parameter, file, &"it has no certificate in the format PEM"))
}

/// Verifies as much as the mode demands.
#[derive(Debug)]
struct Verifier {
    /// `None` accepts every certificate.
    authorities: Option<Arc<WebPkiServerVerifier>>,
    check_name: bool,
    provider: Arc<CryptoProvider>,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let Some(authorities) = &self.authorities else { return Ok(ServerCertVerified::assertion()) };
        match authorities.verify_server_cert(end_entity, intermediates, server_name, ocsp_response, now) {
            // The name is checked last, so the chain is valid.
            Err(Error::InvalidCertificate(
                CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
            )) if !self.check_name => Ok(ServerCertVerified::assertion()),
            verified => verified,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let key = public_key(certificate)?;
        let key = RawPublicKeyEntity::try_from(&key).map_err(|_| CertificateError::BadEncoding)?;
        // In TLS 1.2, a scheme does not name the curve, so it can stand for several algorithms.
        let schemes = self.provider.signature_verification_algorithms.mapping.iter();
        let is_valid = schemes
            .filter(|(scheme, _)| *scheme == signed.scheme)
            .flat_map(|(_, algorithms)| *algorithms)
            .any(|algorithm| key.verify_signature(*algorithm, message, signed.signature()).is_ok());
        if is_valid {
            Ok(HandshakeSignatureValid::assertion())
        } else {
            Err(CertificateError::BadSignature.into())
        }
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        verify_tls13_signature_with_raw_key(message, &public_key(certificate)?, signed, algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}

/// Returns the key with which the server must have signed the handshake. Without that check, channel binding
/// would prove nothing. The functions of rustls that take a whole certificate reject version 1.
fn public_key(
    certificate: &CertificateDer<'_>,
) -> Result<SubjectPublicKeyInfoDer<'static>, CertificateError> {
    let certificate = Certificate::parse(certificate).map_err(|_| CertificateError::BadEncoding)?;
    Ok(certificate.public_key.into())
}

/// Whether a certificate lacks only the expected name.
pub(crate) fn has_other_name(error: &std::io::Error) -> bool {
    let cause = error.get_ref().and_then(|error| error.downcast_ref());
    matches!(cause, Some(Error::InvalidCertificate(CertificateError::NotValidForNameContext { .. })))
}

/// Names without the type that rustls writes before them, such as `DnsName("db1")`.
fn names(presented: &[String]) -> Vec<String> {
    let name =
        |text: &String| text.split(['(', ')', '"']).rfind(|part| !part.is_empty()).unwrap_or(text).to_owned();
    presented.iter().map(name).collect()
}

/// Why a handshake failed, if the certificate is the reason, and how to create a good one.
pub(crate) fn certificate_problem(error: &std::io::Error) -> Option<String> {
    let Some(Error::InvalidCertificate(error)) = error.get_ref()?.downcast_ref::<Error>() else {
        return None;
    };

    let mut name = "DNS:HOST".to_owned();
    let reason = match error {
        CertificateError::NotValidForNameContext { expected, presented } => {
            let kind = if matches!(expected, ServerName::IpAddress(_)) { "IP" } else { "DNS" };
            name = format!("{kind}:{}", expected.to_str());
            format!("it is not valid for {}, only for: {}", expected.to_str(), names(presented).join(", "))
        }
        CertificateError::UnknownIssuer => "none of the certificates in sslrootcert has signed it".to_owned(),
        CertificateError::Expired | CertificateError::ExpiredContext { .. } => "it has expired".to_owned(),
        other => match other.to_string() {
            // The errors of webpki are not public types of rustls.
            text if text.contains("UnsupportedCertVersion") => {
                "it has version 1 of X.509, which contains no host names".to_owned()
            }
            text if text.contains("CaUsedAsEndEntity") => {
                "it is the certificate of a CA. The server needs its own, signed by the CA".to_owned()
            }
            text => text,
        },
    };

    Some(format!(
        "the certificate of the server cannot be verified: {reason}. This creates a good one: echo \
         subjectAltName={name} > names.txt && openssl x509 -req -in server.csr -CA root.crt -CAkey root.key \
         -CAcreateserial -days 365 -extfile names.txt -out server.crt. Or use sslmode=require without sslrootcert, which encrypts without \
         verification"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn root_certificates_may_start_with_a_byte_order_mark() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let pem = include_str!("../../../dibs/tests/data/p256.crt.pem");
        std::fs::write(&file, format!("\u{feff}{}", pem.replace('\n', "\r\n"))).unwrap();
        let root_certificates = Some(file.path().to_owned());
        Tls { mode: TlsMode::VerifyFull, root_certificates, ..Tls::default() }.client_config().unwrap();
    }
}
