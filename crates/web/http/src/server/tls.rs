//! HTTPS: the certificate and its renewal, handshakes, and the stream of a connection.

use std::{
    fs, io,
    ops::RangeInclusive,
    pin::Pin,
    sync::{Arc, Mutex, MutexGuard},
    task::{Context, Poll},
    time::{Duration, Instant},
};

use dibs_flow::real_now;
use dibs_model::Timestamp;
use dibs_outbound::Identity;
use rustls::{
    ServerConfig,
    crypto::ring::Ticketer,
    server::{ClientHello, ResolvesServerCert},
    sign::CertifiedKey,
};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadBuf},
    net::TcpStream,
};
use tokio_rustls::{TlsAcceptor, server::TlsStream};

/// Shortest time between two checks of the files. Handshakes and requests for the validity cause them.
const LOOK_EVERY: Duration = Duration::from_secs(5);
/// First byte of a handshake (RFC 8446, 5.1).
const HANDSHAKE: u8 = 22;
const PLAIN_HTTP: &str = "This port speaks HTTPS. Write https:// instead of http://\n";

/// A certificate with its key, read again when their files change.
#[derive(Clone)]
pub struct Tls {
    acceptor: TlsAcceptor,
    certificate: Arc<Certificate>,
}

#[derive(Debug)]
struct Certificate {
    files: Identity,
    current: Mutex<Current>,
}

#[derive(Debug)]
struct Current {
    used: Loaded,
    /// A newly read certificate that is not valid now. It replaces the used one when it becomes valid, or
    /// when that one expires.
    next: Option<Loaded>,
    /// Hash of the files at the last look, whether they could be used or not.
    seen: Vec<u8>,
    looked: Instant,
}

#[derive(Debug)]
struct Loaded {
    key: Arc<CertifiedKey>,
    valid: RangeInclusive<Timestamp>,
}

impl Loaded {
    fn read(files: &Identity) -> anyhow::Result<Loaded> {
        let key = files.read()?;
        let seconds = dibs_certificate::validity(key.end_entity_cert()?)?;
        let [from, until] = [seconds.start(), seconds.end()].map(|time| Timestamp(*time as i64 * 1_000));
        Ok(Loaded { key: key.into(), valid: from..=until })
    }

    fn is_valid(&self) -> bool {
        self.valid.contains(&real_now())
    }

    fn period(&self) -> String {
        format!(
            "valid from {} until {}",
            dibs_api::Time(*self.valid.start()),
            dibs_api::Time(*self.valid.end())
        )
    }
}

impl Tls {
    /// Reads the files.
    ///
    /// # Errors
    ///
    /// If a file cannot be read, or the key is not that of the certificate.
    pub fn open(files: Identity) -> anyhow::Result<Tls> {
        let current = Current {
            seen: hash_of(&files),
            used: Loaded::read(&files)?,
            next: None,
            looked: Instant::now(),
        };
        let certificate = Arc::new(Certificate { files, current: Mutex::new(current) });
        #[expect(deprecated, reason = "Cargo.toml says why rustls uses ring")]
        let mut config = ServerConfig::builder_with_provider(rustls::crypto::ring::default_provider().into())
            .with_safe_default_protocol_versions()?
            .with_no_client_auth()
            .with_cert_resolver(certificate.clone());
        // Clients keep the tickets, so resumption works for any number of them.
        config.ticketer = Ticketer::new()?;
        Ok(Tls { acceptor: Arc::new(config).into(), certificate })
    }

    /// Logs how long the certificate is valid.
    pub fn report(&self) {
        let used = &self.certificate.current().used;
        if used.is_valid() {
            tracing::info!("the certificate is {}", used.period());
        } else {
            tracing::error!("browsers reject the certificate, because it is {}. Renew it", used.period());
        }
    }

    /// When the certificate in use is valid.
    pub fn validity(&self) -> RangeInclusive<Timestamp> {
        self.certificate.recent().used.valid.clone()
    }

    /// Reads the files now, if they have changed.
    pub fn reload(&self) {
        self.certificate.reload(&mut self.certificate.current());
    }
}

fn hash_of(files: &Identity) -> Vec<u8> {
    let contents = [&files.certificate, &files.key].map(|file| fs::read(file).unwrap_or_default()).concat();
    ring::digest::digest(&ring::digest::SHA256, &contents).as_ref().to_vec()
}

impl Certificate {
    fn current(&self) -> MutexGuard<'_, Current> {
        self.current.lock().expect("no panic while locked")
    }

    /// Reloads the files if a check is due, and returns the current certificate.
    fn recent(&self) -> MutexGuard<'_, Current> {
        let mut current = self.current();
        if current.looked.elapsed() >= LOOK_EVERY {
            self.reload(&mut current);
        }
        current
    }

    /// Reads changed files. A renewal writes certificate and key one after the other, so a mismatch keeps the
    /// former certificate.
    fn reload(&self, current: &mut Current) {
        const KEPT: &str = "the certificate was not reloaded, the old one stays in use";
        current.looked = Instant::now();

        let hash = hash_of(&self.files);
        let is_changed = hash != current.seen;
        current.seen = hash;
        if is_changed {
            current.next =
                Loaded::read(&self.files).inspect_err(|error| tracing::error!("{KEPT}: {error}")).ok();
        }

        if let Some(next) = current.next.take_if(|next| next.is_valid() || !current.used.is_valid()) {
            tracing::info!("the certificate was reloaded, and is {}", next.period());
            current.used = next;
        } else if is_changed && let Some(next) = &current.next {
            tracing::error!("{KEPT}: the new one is {}", next.period());
        }
    }
}

impl ResolvesServerCert for Certificate {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(self.recent().used.key.clone())
    }
}

/// The bytes of a connection.
pub(super) enum Stream {
    Plain(TcpStream),
    Tls(Box<TlsStream<TcpStream>>),
}

/// Shakes hands if the port has a certificate. Tells a client that sends plain HTTP there what is wrong.
pub(super) async fn open(mut stream: TcpStream, tls: Option<&Tls>) -> io::Result<Stream> {
    let Some(tls) = tls else { return Ok(Stream::Plain(stream)) };
    let mut first = [HANDSHAKE];
    stream.peek(&mut first).await?;
    if first == [HANDSHAKE] {
        return Ok(Stream::Tls(Box::pin(tls.acceptor.accept(stream)).await?.into()));
    }
    let length = PLAIN_HTTP.len();
    let head = format!("HTTP/1.1 400 Bad Request\r\nconnection: close\r\ncontent-length: {length}\r\n\r\n");
    stream.write_all((head + PLAIN_HTTP).as_bytes()).await?;
    stream.shutdown().await?;
    // Closing with unread bytes would reset the connection, and the client could lose the response.
    tokio::io::copy(&mut stream.take(64 * 1024), &mut tokio::io::sink()).await?;
    Err(io::ErrorKind::InvalidData.into())
}

trait Duplex: AsyncRead + AsyncWrite + Unpin {}

impl<T: AsyncRead + AsyncWrite + Unpin> Duplex for T {}

impl Stream {
    fn inner(self: Pin<&mut Self>) -> Pin<&mut dyn Duplex> {
        match self.get_mut() {
            Stream::Plain(stream) => Pin::new(stream),
            Stream::Tls(stream) => Pin::new(stream),
        }
    }
}

impl AsyncRead for Stream {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        self.inner().poll_read(cx, buf)
    }
}

impl AsyncWrite for Stream {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        self.inner().poll_write(cx, buf)
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.inner().poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.inner().poll_shutdown(cx)
    }
}
