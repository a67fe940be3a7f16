//! Starts and stops the broker, accepts connections, and runs the periodic tasks.

use std::{io, net::SocketAddr, sync::Arc, time::Duration};

use dibs_log::Store;
use futures_util::future::BoxFuture;
use tokio::{
    io::{DuplexStream, duplex},
    net::{TcpListener, TcpStream},
    sync::{mpsc, watch},
    task::JoinSet,
};

use crate::{
    client::Hangup,
    clock,
    config::{BrokerConfig, Listener},
    connection,
    ids::random_uuid,
    lag::LagMetrics,
    quota::{Quota, QuotaSubject},
    security::users::scram_user,
    shared::Shared,
    topics::{OwnedTopic, Topics},
};

/// Shortest interval of a periodic task. The settings allow 0.
const MIN_INTERVAL: Duration = Duration::from_millis(100);
/// Delay before the next connection is accepted after an error.
const ACCEPT_RETRY: Duration = Duration::from_millis(100);

/// Why a broker does not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// A listener's address cannot be bound.
    #[error("cannot listen on {address}: {source}")]
    Bind {
        /// The address.
        address: String,
        /// The cause.
        source: io::Error,
    },
    /// The data directory cannot be read or written, or one of the broker's files is invalid.
    #[error("cannot open the broker's data: {0}")]
    Data(#[from] io::Error),
}

/// Bytes that a connection within the process holds in each direction.
const IN_PROCESS_BYTES: usize = 256 << 10;

/// Opens connections within the process. They may use every topic, without a login.
#[derive(Clone, Debug)]
pub struct InProcess(mpsc::UnboundedSender<DuplexStream>);

impl InProcess {
    /// Opens a connection. It is closed at once if the broker has stopped.
    pub fn connect(&self) -> DuplexStream {
        let (client, server) = duplex(IN_PROCESS_BYTES);
        // After an error, the client finds the connection closed.
        let _ = self.0.send(server);
        client
    }
}

/// A running broker. Stop it with [`Broker::stop`]. Dropping it ends all connections at once, without their
/// responses.
#[derive(Debug)]
pub struct Broker {
    shared: Arc<Shared>,
    stop: watch::Sender<bool>,
    tasks: JoinSet<()>,
    in_process: InProcess,
}

impl Broker {
    /// Binds the listeners and starts to serve. Call it within a tokio runtime. Close the store after
    /// [`Broker::stop`].
    pub fn start(store: Arc<Store>, config: BrokerConfig) -> BoxFuture<'static, Result<Broker, StartError>> {
        Box::pin(async move { Broker::start_beside(store, config, Vec::new()).await })
    }

    /// Like [`Broker::start`], for a program that keeps topics of its own in the same store.
    pub fn start_beside(
        store: Arc<Store>,
        config: BrokerConfig,
        owned: Vec<OwnedTopic>,
    ) -> BoxFuture<'static, Result<Broker, StartError>> {
        Box::pin(async move {
            for warning in &config.warnings {
                tracing::warn!("{warning}");
            }

            let topics = Arc::new(Topics::open(store, owned)?);
            let mut listeners = Vec::new();
            let mut addresses = Vec::new();
            for listener in &config.listeners {
                let socket = bind(listener).await?;
                addresses.push(socket.local_addr()?);
                listeners.push(socket);
            }
            let shared = Arc::new(Shared::open(&config, topics, addresses)?);

            let (stop, stopping) = watch::channel(false);
            let mut tasks = JoinSet::new();
            tasks.spawn(shared.groups.clone().run_timer(stopping.clone()));
            tasks.spawn(shared.transactions.clone().run_timer(stopping.clone()));
            tasks.spawn(compact_topics(shared.clone(), stopping.clone()));
            tasks.spawn(delete_old_segments(shared.clone(), stopping.clone()));

            for (index, listener) in listeners.into_iter().enumerate() {
                tasks.spawn(accept_connections(shared.clone(), listener, index, stopping.clone()));
            }
            let (connect, connections) = mpsc::unbounded_channel();
            tasks.spawn(accept_in_process(shared.clone(), connections, stopping));

            Ok(Broker { shared, stop, tasks, in_process: InProcess(connect) })
        })
    }

    /// Connects clients within this process.
    pub fn in_process(&self) -> InProcess {
        self.in_process.clone()
    }

    /// Reads how far the consumer groups are behind.
    pub fn lag_metrics(&self) -> LagMetrics {
        LagMetrics(Arc::downgrade(&self.shared))
    }

    /// The address of each listener, in the order of the setting `listeners`. Port 0 is replaced by the
    /// actual port.
    pub fn addresses(&self) -> &[SocketAddr] {
        &self.shared.listener_addresses
    }

    /// Durably adds a SCRAM user, in the format of `--add-scram` of Kafka's storage tool:
    /// `SCRAM-SHA-256=[name=alice,password=secret]`. Blocks on the disk. The error is a message for the
    /// operator.
    pub fn add_scram(&self, text: &str) -> Result<(), String> {
        let salt = random_uuid().as_bytes().to_vec();
        let (user, scram, credential) = scram_user(text, salt)?;
        let Shared { users, data, .. } = &*self.shared;
        users.alter(data, [(user, scram, Some(credential))]).map_err(|e| e.to_string())
    }

    /// Creates a missing topic, so that consumers can subscribe: librdkafka notices a new topic only after
    /// five minutes. Until its first record, a client can still create it, with other partitions and
    /// settings. Blocks on the disk.
    pub fn add_placeholder(&self, topic: &str) {
        if let Err(error) = self.shared.topics.add_placeholder(topic, self.shared.config().num_partitions) {
            tracing::warn!("cannot create the topic {topic}: {error}");
        }
    }

    #[cfg(test)]
    pub(crate) fn shared(&self) -> &Arc<Shared> {
        &self.shared
    }

    /// Stops to read requests, answers the pending ones, and commits all pending records.
    pub fn stop(mut self) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let _ = self.stop.send(true);
            while self.tasks.join_next().await.is_some() {}
            let topics = self.shared.topics.clone();
            let _ = tokio::task::spawn_blocking(move || topics.stop()).await;
        })
    }
}

/// Compacts topics every `log.cleaner.backoff.ms`.
async fn compact_topics(shared: Arc<Shared>, mut stop: watch::Receiver<bool>) {
    while sleep_unless_stopped(shared.config().compact_every_ms, &mut stop).await {
        let topics = shared.topics.clone();
        let _ = tokio::task::spawn_blocking(move || topics.compact()).await;
    }
}

/// Deletes old segments every `log.retention.check.interval.ms`.
async fn delete_old_segments(shared: Arc<Shared>, mut stop: watch::Receiver<bool>) {
    while sleep_unless_stopped(shared.config().delete_every_ms, &mut stop).await {
        let topics = shared.topics.clone();
        let idle_ms = shared.config().producer_idle_ms;
        let _ = tokio::task::spawn_blocking(move || topics.delete_old(idle_ms)).await;
    }
}

/// Sleeps until the next run of a periodic task. Returns false when the broker stops.
async fn sleep_unless_stopped(ms: u64, stop: &mut watch::Receiver<bool>) -> bool {
    tokio::select! {
        () = tokio::time::sleep(Duration::from_millis(ms).max(MIN_INTERVAL)) => true,
        _ = stop.wait_for(|stop| *stop) => false,
    }
}

async fn bind(listener: &Listener) -> Result<TcpListener, StartError> {
    let host = if listener.host.is_empty() { "0.0.0.0" } else { &listener.host };
    let address = format!("{host}:{}", listener.port);
    TcpListener::bind((host, listener.port)).await.map_err(|source| StartError::Bind { address, source })
}

/// Accepts the connections of one listener and serves each in a task, until the broker stops. `index` is the
/// listener's position in the configuration.
async fn accept_connections(
    shared: Arc<Shared>,
    listener: TcpListener,
    index: usize,
    mut stop: watch::Receiver<bool>,
) {
    let mut connections = JoinSet::new();
    loop {
        let accepted = tokio::select! {
            _ = stop.wait_for(|stop| *stop) => break,
            accepted = listener.accept() => accepted,
            // Removes the task of a connection that has ended.
            Some(_) = connections.join_next() => continue,
        };

        let (stream, peer) = match accepted {
            Ok(accepted) => accepted,
            Err(e) => {
                // The usual cause is the limit of open files. Wait until other connections have been closed.
                tracing::warn!("cannot accept a connection: {e}");
                tokio::time::sleep(ACCEPT_RETRY).await;
                continue;
            }
        };

        let config = shared.config();
        let delay = match shared.connection_limits().admit(peer.ip(), &config, clock::mono_ms()) {
            Ok(delay_ms) => Duration::from_millis(delay_ms),
            Err(setting) => {
                tracing::warn!(%peer, "connection refused: the limit {setting} is reached");
                continue;
            }
        };
        // Clients that connect too fast wait in the listener's queue (KIP-612).
        if !delay.is_zero() {
            tokio::time::sleep(delay).await;
        }

        connections.spawn(serve_connection(shared.clone(), stream, peer, index, stop.clone()));
    }

    // The connections send their remaining responses before the broker stops.
    while connections.join_next().await.is_some() {}
}

async fn accept_in_process(
    shared: Arc<Shared>,
    mut accepted: mpsc::UnboundedReceiver<DuplexStream>,
    stopping: watch::Receiver<bool>,
) {
    let mut connections = JoinSet::new();
    let mut stop = stopping.clone();
    loop {
        tokio::select! {
            _ = stop.wait_for(|stop| *stop) => break,
            Some(stream) = accepted.recv() => {
                let serving = connection::serve_in_process(shared.clone(), stream, stopping.clone());
                connections.spawn(async move { drop(serving.await) });
            }
            Some(_) = connections.join_next() => {}
        }
    }
    while connections.join_next().await.is_some() {}
}

async fn serve_connection(
    shared: Arc<Shared>,
    stream: TcpStream,
    peer: SocketAddr,
    listener: usize,
    stop: watch::Receiver<bool>,
) {
    if shared.quotas.any() {
        let address = peer.ip().to_string();
        let delay_ms =
            shared.quotas.take(Quota::Connection, QuotaSubject::Address(&address), 1.0, clock::mono_ms());
        if delay_ms > 0 {
            tokio::time::sleep(Duration::from_millis(delay_ms)).await;
        }
    }
    match connection::serve(shared.clone(), stream, listener, stop).await {
        Ok(()) | Err(Hangup::Io(_)) => {}
        Err(e) => tracing::info!(%peer, "connection closed: {e}"),
    }
    shared.connection_limits().release(peer.ip());
}
