//! TLS for `tokio-postgres` by rustls, with channel binding.
//!
//! `tokio-postgres-rustls` 0.14 cannot replace this file: it has no channel binding for certificates that are
//! signed with ECDSA and SHA-512 (docs/decisions/0027).

use std::{
    io,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
};

use dibs_certificate::{Certificate, ObjectIdentifier};
use futures_util::future::BoxFuture;
use ring::digest::{Algorithm, SHA256, SHA384, SHA512, digest};
use rustls::{ClientConfig, pki_types::ServerName};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_postgres::tls::{self, ChannelBinding, MakeTlsConnect, TlsConnect};
use tokio_rustls::TlsConnector;

/// Starts TLS connections to PostgreSQL.
#[derive(Clone)]
pub(crate) struct PostgresTls(TlsConnector);

impl PostgresTls {
    pub(crate) fn new(config: ClientConfig) -> PostgresTls {
        PostgresTls(Arc::new(config).into())
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin + Send + 'static> MakeTlsConnect<S> for PostgresTls {
    type Stream = TlsStream<S>;
    type TlsConnect = Handshake;
    type Error = !;

    fn make_tls_connect(&mut self, host: &str) -> Result<Handshake, Self::Error> {
        Ok(Handshake { connector: self.0.clone(), host: host.to_owned() })
    }
}

/// A connection without TLS yet.
pub(crate) struct Handshake {
    connector: TlsConnector,
    /// Empty for a Unix socket, which never uses TLS.
    host: String,
}

impl<S: AsyncRead + AsyncWrite + Unpin + Send + 'static> TlsConnect<S> for Handshake {
    type Stream = TlsStream<S>;
    type Error = io::Error;
    type Future = BoxFuture<'static, io::Result<TlsStream<S>>>;

    fn connect(self, stream: S) -> Self::Future {
        Box::pin(async move {
            let server = ServerName::try_from(self.host).map_err(io::Error::other)?;
            self.connector.connect(server, stream).await.map(TlsStream)
        })
    }
}

/// A connection with TLS.
pub(crate) struct TlsStream<S>(tokio_rustls::client::TlsStream<S>);

impl<S: AsyncRead + AsyncWrite + Unpin> tls::TlsStream for TlsStream<S> {
    /// The hash of the server's certificate (`tls-server-end-point`, RFC 5929). With it, SCRAM notices a
    /// server between this process and the real one.
    fn channel_binding(&self) -> ChannelBinding {
        let certificate = self.0.get_ref().1.peer_certificates().and_then(<[_]>::first);
        let hash = certificate.and_then(|der| {
            let parsed = Certificate::parse(der).ok()?;
            Some(digest(hash_of_signature(parsed.signature_algorithm)?, der).as_ref().to_vec())
        });
        hash.map_or_else(ChannelBinding::none, ChannelBinding::tls_server_end_point)
    }
}

/// The hash for a certificate with this signature algorithm (RFC 5929, section 4.1). MD5 and SHA-1 are
/// replaced by SHA-256. `None` if the algorithm has no single hash, such as Ed25519. PostgreSQL has none for
/// these either.
fn hash_of_signature(algorithm: ObjectIdentifier) -> Option<&'static Algorithm> {
    const RSA: &str = "1.2.840.113549.1.1.";
    const ECDSA: &str = "1.2.840.10045.4.";
    let algorithm = algorithm.to_string();
    match (algorithm.strip_prefix(RSA), algorithm.strip_prefix(ECDSA)) {
        (Some("4" | "5" | "11"), _) | (_, Some("1" | "3.2")) => Some(&SHA256),
        (Some("12"), _) | (_, Some("3.3")) => Some(&SHA384),
        (Some("13"), _) | (_, Some("3.4")) => Some(&SHA512),
        _ => None,
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncRead for TlsStream<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(context, into)
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for TlsStream<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn channel_binding_uses_the_hash_of_the_signature() {
        for (name, algorithm, hash) in [
            ("RSA, MD5", "1.2.840.113549.1.1.4", Some(&SHA256)),
            ("RSA, SHA-1", "1.2.840.113549.1.1.5", Some(&SHA256)),
            ("RSA, SHA-256", "1.2.840.113549.1.1.11", Some(&SHA256)),
            ("RSA, SHA-384", "1.2.840.113549.1.1.12", Some(&SHA384)),
            ("RSA, SHA-512", "1.2.840.113549.1.1.13", Some(&SHA512)),
            ("ECDSA, SHA-1", "1.2.840.10045.4.1", Some(&SHA256)),
            ("ECDSA, SHA-256", "1.2.840.10045.4.3.2", Some(&SHA256)),
            ("ECDSA, SHA-384", "1.2.840.10045.4.3.3", Some(&SHA384)),
            ("ECDSA, SHA-512", "1.2.840.10045.4.3.4", Some(&SHA512)),
            ("Ed25519", "1.3.101.112", None),
        ] {
            assert_eq!(hash_of_signature(ObjectIdentifier::new_unwrap(algorithm)), hash, "{name}");
        }
    }
}
