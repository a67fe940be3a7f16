//! Limits open connections. Beyond the limit, connections wait until another one ends. Requests for health, readiness and
//! metrics are answered without waiting.

use std::{
    future::{pending, poll_fn},
    pin::Pin,
    sync::Arc,
    task::Poll,
    time::Duration,
};

use tokio::{
    net::TcpStream,
    sync::{AcquireError, OwnedSemaphorePermit, Semaphore},
};

/// Largest number of waiting connections. Each costs a socket and about a kilobyte.
const WAITING: usize = 4_096;
/// Time for a connection to turn out to be a probe when no more may wait.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// Delay before an incomplete request line is checked again.
const PART: Duration = Duration::from_millis(10);

/// First bytes of the requests that do not wait.
const PROBES: [&[u8]; 3] = [b"GET /healthz ", b"GET /readyz ", b"GET /metrics "];

/// The limit, and the queue for it.
pub(crate) struct Room {
    open: Arc<Semaphore>,
    waiting: Arc<Semaphore>,
}

/// State of a connection right after its acceptance.
pub(crate) enum Admission {
    /// It is within the limit.
    Open(OwnedSemaphorePermit),
    /// It waits for its turn. The permit counts it among the waiting connections.
    Queued(Turn, OwnedSemaphorePermit),
    /// Too many connections wait.
    Full,
}

/// Resolves when the connection is within the limit.
type Turn = Pin<Box<dyn Future<Output = Result<OwnedSemaphorePermit, AcquireError>> + Send>>;

/// What to do with a connection.
pub(crate) enum Entry {
    /// Serve it until it ends, then drop the permit.
    Open(OwnedSemaphorePermit),
    /// Serve its first request, which is a probe, then close it.
    Probe,
    /// Close it: too many wait, or the client has gone.
    Closed,
}

impl Room {
    /// Allows this many connections.
    pub(crate) fn new(connections: usize) -> Room {
        Room { open: Arc::new(Semaphore::new(connections)), waiting: Arc::new(Semaphore::new(WAITING)) }
    }

    /// Puts a connection into the queue, in the order of the calls. Does not wait.
    pub(crate) async fn admission(&self) -> Admission {
        let Ok(waiting) = self.waiting.clone().try_acquire_owned() else { return Admission::Full };
        let mut turn: Turn = Box::pin(self.open.clone().acquire_owned());
        // The first poll enters the queue.
        match poll_fn(|context| Poll::Ready(turn.as_mut().poll(context))).await {
            Poll::Ready(permit) => Admission::Open(permit.expect(NEVER_CLOSED)),
            Poll::Pending => Admission::Queued(turn, waiting),
        }
    }
}

const NEVER_CLOSED: &str = "the semaphore is never closed";

impl Admission {
    /// Waits for the connection's turn.
    pub(crate) async fn enter(self, stream: &TcpStream) -> Entry {
        match self {
            Admission::Open(permit) => Entry::Open(permit),
            Admission::Queued(turn, _waiting) => tokio::select! {
                permit = turn => Entry::Open(permit.expect(NEVER_CLOSED)),
                entry = probe(stream) => entry,
            },
            Admission::Full => {
                tokio::time::timeout(PROBE_TIMEOUT, probe(stream)).await.unwrap_or(Entry::Closed)
            }
        }
    }
}

/// Returns when the first request turns out to be a probe, or when the client has gone. Never returns for other
/// requests. Leaves all bytes in the stream.
async fn probe(stream: &TcpStream) -> Entry {
    let mut head = [0; 16];
    loop {
        match stream.peek(&mut head).await {
            Ok(0) | Err(_) => return Entry::Closed,
            Ok(n) if PROBES.iter().any(|p| head[..n].starts_with(p)) => return Entry::Probe,
            Ok(n) if PROBES.iter().any(|p| p.starts_with(&head[..n])) => tokio::time::sleep(PART).await,
            Ok(_) => pending().await,
        }
    }
}
