//! The connections of a process to its database server.

use std::{
    ops::{Deref, DerefMut},
    sync::{
        Arc, Mutex, MutexGuard, Once, PoisonError, Weak,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use futures_util::future::BoxFuture;
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    time::Instant,
};

use crate::{
    connection::{ConnectOptions, Connection},
    error::SqlError,
    session::SUSPENDED_SECONDS,
};

/// Unused connections are closed after this time. MySQL would close them soon after, and count them as
/// aborted.
const MAX_IDLE: Duration = Duration::from_secs(SUSPENDED_SECONDS as u64 - 2);
/// Time until a rejected connection is tried again, if the pool has others.
const RETRY_REFUSED: Duration = Duration::from_secs(10);

/// Opens connections on demand, up to a limit.
pub struct Pool {
    options: ConnectOptions,
    accepts_replica: bool,
    /// One permit for each connection that may exist and is not in use.
    permits: Arc<Semaphore>,
    idle: Mutex<Vec<(Connection, Instant)>>,
    /// Number of connections in use.
    used: AtomicUsize,
    /// Starts [`close_unused`].
    closer: Once,
}

/// A connection in use. It is closed when it is dropped, because it may be in a transaction.
/// [`Pooled::release`] returns it to the pool.
pub struct Pooled {
    connection: Option<Connection>,
    pool: Arc<Pool>,
    _permit: OwnedSemaphorePermit,
}

impl Pool {
    /// Creates a pool without connections. `connections` is its limit, at least 1. Without
    /// `accepts_replica`, it lends none to a read-only server.
    pub fn new(options: ConnectOptions, connections: usize, accepts_replica: bool) -> Arc<Pool> {
        Arc::new(Pool {
            options,
            accepts_replica,
            permits: Arc::new(Semaphore::new(connections.max(1))),
            idle: Mutex::default(),
            used: AtomicUsize::new(0),
            closer: Once::new(),
        })
    }

    /// Returns an unused connection, opens one, or waits for one.
    ///
    /// If the server rejects a connection and the pool has others, it continues with those.
    ///
    /// # Errors
    ///
    /// If the server rejects the only connection.
    pub fn get(self: &Arc<Self>) -> BoxFuture<'_, Result<Pooled, SqlError>> {
        Box::pin(async move {
            loop {
                let permit =
                    self.permits.clone().acquire_owned().await.expect("the semaphore is never closed");
                if let Some(mut connection) = self.take_idle()
                    && self.check(&mut connection).await.is_ok()
                {
                    return Ok(self.lend(connection, permit));
                }
                match self.connect().await {
                    Ok(connection) => return Ok(self.lend(connection, permit)),
                    Err(error) if self.used.load(Ordering::Acquire) == 0 => return Err(error),
                    Err(_) => {
                        permit.forget();
                        let permits = self.permits.clone();
                        tokio::spawn(async move {
                            tokio::time::sleep(RETRY_REFUSED).await;
                            permits.add_permits(1);
                        });
                    }
                }
            }
        })
    }

    async fn connect(&self) -> Result<Connection, SqlError> {
        let mut connection = Connection::connect(&self.options).await?;
        self.check(&mut connection).await?;
        Ok(connection)
    }

    async fn check(&self, connection: &mut Connection) -> Result<(), SqlError> {
        if self.accepts_replica { Ok(()) } else { connection.check_primary().await }
    }

    /// Closes all connections that are not in use.
    pub fn close_idle(&self) {
        self.idle().clear();
    }

    fn lend(self: &Arc<Self>, connection: Connection, permit: OwnedSemaphorePermit) -> Pooled {
        self.closer.call_once(|| drop(tokio::spawn(close_unused(Arc::downgrade(self)))));
        self.used.fetch_add(1, Ordering::AcqRel);
        Pooled { connection: Some(connection), pool: self.clone(), _permit: permit }
    }

    fn take_idle(&self) -> Option<Connection> {
        self.close_old();
        self.idle().pop().map(|(connection, _)| connection)
    }

    /// Closes the connections that have been unused for too long. Returns when the next one is due.
    fn close_old(&self) -> Instant {
        let mut idle = self.idle();
        idle.retain(|(connection, since)| since.elapsed() < MAX_IDLE && !connection.is_closed());
        idle.first().map_or_else(Instant::now, |(_, since)| *since) + MAX_IDLE
    }

    fn idle(&self) -> MutexGuard<'_, Vec<(Connection, Instant)>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

async fn close_unused(pool: Weak<Pool>) {
    while let Some(due) = pool.upgrade().map(|pool| pool.close_old()) {
        tokio::time::sleep_until(due).await;
    }
}

impl Pooled {
    /// Returns the connection to the pool. It must not be in a transaction.
    pub fn release(mut self) {
        let connection = self.connection.take();
        self.pool.idle().extend(connection.map(|connection| (connection, Instant::now())));
    }
}

impl Drop for Pooled {
    fn drop(&mut self) {
        self.pool.used.fetch_sub(1, Ordering::AcqRel);
    }
}

impl Deref for Pooled {
    type Target = Connection;

    fn deref(&self) -> &Connection {
        self.connection.as_ref().expect("only `release` takes the connection")
    }
}

impl DerefMut for Pooled {
    fn deref_mut(&mut self) -> &mut Connection {
        self.connection.as_mut().expect("only `release` takes the connection")
    }
}
