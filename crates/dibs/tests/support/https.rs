//! A server with a certificate, and a client that trusts it.

use std::sync::Arc;

use rustls::{
    ClientConfig, RootCertStore,
    pki_types::{CertificateDer, pem::PemObject},
};

use super::{
    endpoint::{certificate, provider},
    server::Server,
};

pub(crate) fn start(args: &[&str]) -> Server {
    let (chain, key) = (certificate("localhost.pem"), certificate("localhost.key.pem"));
    Server::start(&[&["--tls-cert", &chain, "--tls-key", &key], args].concat())
}

pub(crate) fn browser() -> Arc<ClientConfig> {
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_file(certificate("ca.pem")).unwrap()).unwrap();
    let builder =
        ClientConfig::builder_with_provider(provider()).with_safe_default_protocol_versions().unwrap();
    builder.with_root_certificates(roots).with_no_client_auth().into()
}
