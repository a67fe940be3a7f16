//! TLS settings in the terms of PostgreSQL's `sslmode`.

use std::{path::Path, sync::Arc};

use dibs_certificate::Certificate;
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
    client::{
        WebPkiServerVerifier,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    },
    crypto::{CryptoProvider, ring, verify_tls13_signature_with_raw_key},
    pki_types::{CertificateDer, ServerName, SubjectPublicKeyInfoDer, UnixTime, pem::PemObject},
};
use webpki::RawPublicKeyEntity;

/// How a connection is protected (libpq, `sslmode`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TlsMode {
    /// Never TLS.
    Disable,
    /// TLS if the server supports it, without verification.
    Prefer,
    /// TLS without verification.
    Require,
    /// TLS with a certificate of a trusted authority.
    VerifyCa,
    /// TLS with a certificate of a trusted authority for this host name.
    VerifyFull,
}

impl TlsMode {
    /// Parses the values of PostgreSQL's `sslmode` and of MySQL's `ssl-mode`.
    pub(crate) fn parse(text: &str) -> Option<TlsMode> {
        Some(match text.to_ascii_lowercase().replace('_', "-").as_str() {
            "disable" | "disabled" => TlsMode::Disable,
            "prefer" | "preferred" | "allow" => TlsMode::Prefer,
            "require" | "required" => TlsMode::Require,
            "verify-ca" => TlsMode::VerifyCa,
            "verify-full" | "verify-identity" => TlsMode::VerifyFull,
            _ => return None,
        })
    }
}

/// Builds the configuration for a mode. Reads the PEM file with the trusted certificates.
pub(crate) fn client_config(mode: TlsMode, root_certificates: Option<&Path>) -> Result<ClientConfig, String> {
    let provider = Arc::new(ring::default_provider());
    let authorities = match mode {
        TlsMode::VerifyCa | TlsMode::VerifyFull => {
            let file = root_certificates.ok_or(
                "verifying the server needs the certificate of its authority: add sslrootcert=FILE to the address",
            )?;
            let mut roots = RootCertStore::empty();
            let unreadable =
                |e: &dyn std::fmt::Display| format!("sslrootcert: cannot read {}: {e}", file.display());
            let pem = std::fs::read(file).map_err(|e| unreadable(&e))?;
            // A byte order mark would hide the first certificate.
            let pem = pem.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&pem);
            for certificate in CertificateDer::pem_slice_iter(pem) {
                // Bundles of a system may contain certificates that rustls does not accept. Skip those.
                let _ = roots.add(certificate.map_err(|e| unreadable(&e))?);
            }
            let verifier = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider.clone());
            Some(verifier.build().map_err(|e| unreadable(&e))?)
        }
        _ => None,
    };
    let check_name = mode == TlsMode::VerifyFull;
    let verifier = Verifier { authorities, check_name, provider: provider.clone() };
    let config = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let config = config.map_err(|e| e.to_string())?;
    Ok(config.dangerous().with_custom_certificate_verifier(Arc::new(verifier)).with_no_client_auth())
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

/// Returns the key with which the server must have signed the handshake. Without that check, channel binding would prove
/// nothing. The functions of rustls that take a whole certificate refuse version 1.
fn public_key(
    certificate: &CertificateDer<'_>,
) -> Result<SubjectPublicKeyInfoDer<'static>, CertificateError> {
    let certificate = Certificate::parse(certificate).map_err(|_| CertificateError::BadEncoding)?;
    Ok(certificate.public_key.into())
}

/// The names in a certificate that does not have the expected one.
pub(crate) fn other_names(error: &std::io::Error) -> Vec<String> {
    match error.get_ref().and_then(|error| error.downcast_ref()) {
        Some(Error::InvalidCertificate(CertificateError::NotValidForNameContext { presented, .. })) => {
            names(presented)
        }
        _ => Vec::new(),
    }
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
                "it is the certificate of an authority. The server needs its own, signed by the authority"
                    .to_owned()
            }
            text => text,
        },
    };
    Some(format!(
        "the certificate of the server cannot be verified: {reason}. This creates a good one: echo \
         subjectAltName={name} > names.txt && openssl x509 -req -in server.csr -CA root.crt -CAkey root.key \
         -CAcreateserial -days 365 -extfile names.txt -out server.crt. Or use sslmode=require, which encrypts without \
         verification"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn root_certificates_may_start_with_a_byte_order_mark() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let pem = include_str!("../../dibs/tests/data/p256.crt.pem");
        std::fs::write(&file, format!("\u{feff}{}", pem.replace('\n', "\r\n"))).unwrap();
        client_config(TlsMode::VerifyFull, Some(file.path())).unwrap();
    }
}
