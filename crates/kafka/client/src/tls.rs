//! TLS connections with certificates in PEM format.

use std::{fmt, sync::Arc};

use rustls::{
    CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
    client::{
        WebPkiServerVerifier,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
        verify_server_name,
    },
    crypto::{CryptoProvider, ring},
    pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime, pem::PemObject},
    server::ParsedCertificate,
};
use tokio::net::TcpStream;
use tokio_rustls::{TlsConnector, client::TlsStream};

use crate::{ClientError, Properties, error::OpenError};

/// TLS settings as configured. Files are read by [`TlsSettings::load`].
pub(crate) struct TlsSettings {
    /// Trusted certificates. Defaults to the certificates that the system trusts.
    truststore: Option<Pem>,
    /// Certificate chain and private key of the client.
    identity: Option<(Pem, Pem)>,
    verify_host_name: bool,
}

/// Where PEM text comes from.
#[derive(Clone)]
enum Pem {
    File(String),
    Inline(String),
}

impl TlsSettings {
    /// Takes the TLS settings out of `properties`. Does not read files.
    pub(crate) fn take_from(properties: &mut Properties) -> Result<TlsSettings, ClientError> {
        let truststore =
            take_store(properties, "truststore")?.or(take_inline(properties, "ssl.truststore.certificates"));
        let keystore = take_store(properties, "keystore")?;
        let chain = keystore.clone().or(take_inline(properties, "ssl.keystore.certificate.chain"));
        let key = keystore.or(take_inline(properties, "ssl.keystore.key"));
        // Only Java key stores and encrypted keys need passwords. Both are rejected elsewhere.
        for unused in ["ssl.truststore.password", "ssl.keystore.password", "ssl.key.password"] {
            properties.take(unused);
        }
        let algorithm = properties.take("ssl.endpoint.identification.algorithm");
        Ok(TlsSettings {
            truststore,
            identity: chain.zip(key),
            verify_host_name: algorithm.is_none_or(|algorithm| !algorithm.is_empty()),
        })
    }

    /// Reads certificates and keys.
    ///
    /// # Errors
    /// [`ClientError::Config`] if a file cannot be read, or if there is no certificate to trust.
    pub(crate) fn load(&self) -> Result<Tls, ClientError> {
        #[expect(deprecated, reason = "Cargo.toml says why rustls uses ring")]
        let provider = Arc::new(ring::default_provider());
        let verifier = self.load_verifier(provider.clone())?;

        // rustls offers custom certificate verifiers only through `dangerous()`.
        let builder = rustls::ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .map_err(|e| config_error(&e.to_string()))?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier));

        let config = match &self.identity {
            None => builder.with_no_client_auth(),
            Some((chain, key)) => {
                let key = PrivateKeyDer::from_pem_slice(&read_pem(key)?).map_err(|e| {
                    config_error(&format!(
                        "ssl.keystore: cannot read the private key ({e}). Encrypted keys are not supported"
                    ))
                })?;
                builder
                    .with_client_auth_cert(certificates(chain)?, key)
                    .map_err(|e| config_error(&format!("ssl.keystore: {e}")))?
            }
        };
        Ok(Tls { connector: TlsConnector::from(Arc::new(config)) })
    }

    /// Reads the trusted certificates: those of the truststore, or else the system's.
    fn load_verifier(&self, provider: Arc<CryptoProvider>) -> Result<JavaVerifier, ClientError> {
        let trusted = match &self.truststore {
            Some(truststore) => certificates(truststore)?,
            None => dibs_outbound::system_certificates().map_err(|e| config_error(&e.to_string()))?,
        };

        let mut roots = RootCertStore::empty();
        for certificate in &trusted {
            // System bundles may contain certificates that rustls does not accept. Skip those.
            let _ = roots.add(certificate.clone());
        }
        if roots.is_empty() {
            return Err(config_error("no certificate to trust: set ssl.truststore.location to a PEM file"));
        }

        let chain_verifier = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider.clone())
            .build()
            .map_err(|e| config_error(&format!("ssl.truststore: {e}")))?;
        Ok(JavaVerifier { chain_verifier, trusted, verify_host_name: self.verify_host_name, provider })
    }
}

/// Opens TLS connections.
#[derive(Clone)]
pub(crate) struct Tls {
    connector: TlsConnector,
}

impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TLS")
    }
}

impl Tls {
    /// Performs the TLS handshake with the broker at `address`.
    pub(crate) async fn connect(
        &self,
        address: &str,
        socket: TcpStream,
    ) -> Result<TlsStream<TcpStream>, OpenError> {
        let not_kafka = |why: String| ClientError::NotKafka { address: address.to_owned(), why };
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
        let host = host.trim_start_matches('[').trim_end_matches(']');
        let name = ServerName::try_from(host.to_owned())
            .map_err(|_| not_kafka(format!("{host} is not a valid host name for a certificate")))
            .map_err(OpenError::Other)?;

        self.connector.connect(name, socket).await.map_err(|error| {
            let tls_error = error.get_ref().and_then(|e| e.downcast_ref::<Error>());
            let hint = handshake_hint(tls_error, error.kind());
            let reason = not_kafka(format!("TLS: {error}{hint}"));
            if tls_error.is_some() { OpenError::Other(reason) } else { OpenError::Closed(reason) }
        })
    }
}

/// Suggests a setting for a failed handshake. The text is appended to the error, and may be empty.
fn handshake_hint(tls_error: Option<&Error>, kind: std::io::ErrorKind) -> &'static str {
    match tls_error {
        Some(Error::InvalidCertificate(CertificateError::UnknownIssuer)) => {
            ". Set ssl.truststore.location to the PEM of its certificate authority"
        }
        Some(Error::InvalidCertificate(
            CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
        )) => ". To accept any host name, set ssl.endpoint.identification.algorithm= (empty)",
        Some(Error::InvalidCertificate(CertificateError::Other(_))) => {
            ". If it is self-signed, set ssl.truststore.location to its own PEM"
        }
        Some(Error::InvalidMessage(_)) => ". The listener does not seem to use SSL",
        None if kind == std::io::ErrorKind::UnexpectedEof => {
            ". The listener does not seem to use SSL, or it requires a client certificate \
             (ssl.keystore.location)"
        }
        _ => "",
    }
}

/// Takes `ssl.truststore.location` or `ssl.keystore.location`.
///
/// # Errors
/// [`ClientError::Config`] if the file is a Java key store.
fn take_store(properties: &mut Properties, store: &str) -> Result<Option<Pem>, ClientError> {
    let format = properties.take(&format!("ssl.{store}.type"));
    let Some(file) = properties.take(&format!("ssl.{store}.location")) else { return Ok(None) };
    let has_java_extension = [".jks", ".p12", ".pfx"].iter().any(|end| file.ends_with(end));
    if format.map_or(has_java_extension, |format| !format.eq_ignore_ascii_case("PEM")) {
        return Err(config_error(&format!(
            "ssl.{store}.location={file} is a Java key store, but only PEM is supported. Convert it \
             (keytool -exportcert -rfc, openssl pkcs12) and set ssl.{store}.type=PEM"
        )));
    }
    Ok(Some(Pem::File(file)))
}

fn take_inline(properties: &mut Properties, name: &str) -> Option<Pem> {
    properties.take(name).map(Pem::Inline)
}

fn read_pem(pem: &Pem) -> Result<Vec<u8>, ClientError> {
    match pem {
        Pem::Inline(text) => Ok(text.clone().into_bytes()),
        Pem::File(file) => dibs_setting_file::read(file.as_ref())
            .map(String::into_bytes)
            .map_err(|error| config_error(&error.to_string())),
    }
}

fn certificates(pem: &Pem) -> Result<Vec<CertificateDer<'static>>, ClientError> {
    let bytes = read_pem(pem)?;
    let certificates = CertificateDer::pem_slice_iter(&bytes).collect::<Result<Vec<_>, _>>();
    let source = match pem {
        Pem::File(file) => file.as_str(),
        Pem::Inline(_) => "the configured certificates",
    };
    certificates.map_err(|e| config_error(&format!("{source}: {e}")))
}

fn config_error(what: &str) -> ClientError {
    ClientError::Config(what.to_owned())
}

/// Verifies server certificates by the rules of Java clients.
///
/// A certificate that is itself in the trust store needs no chain. Test clusters often use such self-signed
/// certificates. The host name is not checked if `ssl.endpoint.identification.algorithm` is empty.
#[derive(Debug)]
struct JavaVerifier {
    chain_verifier: Arc<WebPkiServerVerifier>,
    trusted: Vec<CertificateDer<'static>>,
    verify_host_name: bool,
    provider: Arc<CryptoProvider>,
}

impl ServerCertVerifier for JavaVerifier {
    /// Accepts a certificate that is in the trust store, or whose chain leads there. The host name must match
    /// unless its verification is turned off.
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        // A certificate that is itself trusted needs no chain, such as a self-signed one.
        if self.trusted.iter().any(|trusted| trusted == end_entity) {
            if self.verify_host_name {
                verify_server_name(&ParsedCertificate::try_from(end_entity)?, server_name)?;
            }
            return Ok(ServerCertVerified::assertion());
        }

        let verified = self.chain_verifier.verify_server_cert(
            end_entity,
            intermediates,
            server_name,
            ocsp_response,
            now,
        );
        match verified {
            // The host name is checked last, so the chain is valid.
            Err(Error::InvalidCertificate(
                CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
            )) if !self.verify_host_name => Ok(ServerCertVerified::assertion()),
            verified => verified,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.chain_verifier.verify_tls12_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.chain_verifier.verify_tls13_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn java_key_stores_are_rejected() {
        for text in
            ["ssl.truststore.location=/x/trust.jks", "ssl.keystore.location=/x/k\nssl.keystore.type=PKCS12"]
        {
            let error =
                TlsSettings::take_from(&mut Properties::parse(text).unwrap()).err().unwrap().to_string();
            assert!(error.contains("only PEM"), "{error}");
        }
    }

    #[test]
    fn an_empty_identification_algorithm_disables_the_host_name_check() {
        let text = "ssl.endpoint.identification.algorithm=";
        assert!(!TlsSettings::take_from(&mut Properties::parse(text).unwrap()).unwrap().verify_host_name);
        assert!(TlsSettings::take_from(&mut Properties::default()).unwrap().verify_host_name);
    }

    #[test]
    fn load_names_the_file_that_it_cannot_read() {
        let text = "ssl.truststore.location=/nowhere/ca.pem";
        let settings = TlsSettings::take_from(&mut Properties::parse(text).unwrap()).unwrap();
        assert!(settings.load().unwrap_err().to_string().contains("/nowhere/ca.pem"));
    }
}
