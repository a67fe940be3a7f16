//! The client of a connection.

use std::{
    io,
    net::SocketAddr,
    sync::{
        Mutex, MutexGuard, PoisonError,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};

use crate::{clock, security::sasl::Auth, wire::Malformed};

/// Principal of connections within the process. Names of users begin with `User:`.
pub(crate) const IN_PROCESS: &str = "InProcess:dibs";

#[derive(Debug)]
pub(crate) struct Client {
    /// The client's address, as Kafka writes it in group descriptions: `/127.0.0.1`.
    pub(crate) host: String,
    /// Index of the listener that accepted the connection. `None` for a connection within the process.
    pub(crate) listener: Option<usize>,
    /// The broker's address on this connection.
    pub(crate) local: SocketAddr,
    auth: Mutex<Auth>,
    /// Until when the client is muted, in ms of the monotonic clock.
    muted_until_ms: AtomicU64,
}

impl Client {
    pub(crate) fn new(host: String, listener: usize, local: SocketAddr, auth: Auth) -> Client {
        let listener = Some(listener);
        Client { host, listener, local, auth: Mutex::new(auth), muted_until_ms: AtomicU64::new(0) }
    }

    /// The program that the broker is part of. It may do everything.
    pub(crate) fn in_process() -> Client {
        let local = SocketAddr::from(([127, 0, 0, 1], 0));
        let auth = Mutex::new(Auth::open(Some(IN_PROCESS.to_owned())));
        Client { host: "/in-process".into(), listener: None, local, auth, muted_until_ms: AtomicU64::new(0) }
    }

    /// Reads no more requests for a while, because a quota is exceeded (KIP-219). Requests that were read
    /// before are answered.
    pub(crate) fn mute(&self, for_ms: u64) {
        if for_ms > 0 {
            self.muted_until_ms.fetch_max(clock::mono_ms().saturating_add(for_ms), Relaxed);
        }
    }

    /// How long the client stays muted, in ms.
    pub(crate) fn muted_ms(&self) -> u64 {
        match self.muted_until_ms.load(Relaxed) {
            0 => 0,
            until => until.saturating_sub(clock::mono_ms()),
        }
    }

    /// Whether the client has neither logged in nor shown a certificate.
    pub(crate) fn is_anonymous(&self) -> bool {
        self.auth().principal() == crate::security::ANONYMOUS
    }

    /// The state of the client's authentication.
    pub(crate) fn auth(&self) -> MutexGuard<'_, Auth> {
        self.auth.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Why the broker closes a connection.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Hangup {
    #[error(transparent)]
    Malformed(#[from] Malformed),
    #[error("{0}")]
    Refused(String),
    /// The response does not fit the requested version. This is a bug in the broker.
    #[error("cannot encode a response: {0}")]
    Unencodable(String),
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error("the client was idle for too long")]
    Idle,
}
