//! A server from its start to its stop. The services start again after each erasure, and the port stays open.

use std::{
    net::SocketAddr,
    path::{Path, PathBuf},
    sync::Arc,
};

use anyhow::{Context, bail};
use dibs_broker::Broker;
use dibs_http::Metrics;
use tokio::{
    net::{TcpListener, TcpSocket},
    runtime::Runtime,
    sync::{Notify, watch},
};

use crate::{
    config::{Config, ConfigSource, ServerConfig, ServerSettings},
    data,
    erasures::{Erasures, Pause},
    reload::ConfigReloader,
    services::Services,
};

/// A server that has started and listens. It has its own async runtime, so use it outside of async code.
#[must_use = "connections wait until `run` is called, and only `run` closes the log"]
pub struct Server {
    running: Running,
    lasting: Lasting,
    address: SocketAddr,
    folder: PathBuf,
    runtime: Runtime,
}

/// Controls a server from any thread. A call returns at once, and takes effect as soon as the server runs.
#[derive(Clone, Default)]
pub struct Control {
    stop: Arc<Notify>,
    reload: Arc<Notify>,
}

impl Control {
    /// Makes [`Server::run`] answer the open requests and return.
    pub fn stop(&self) {
        self.stop.notify_one();
    }

    /// Makes the server read its configuration again. It logs the result.
    pub fn reload(&self) {
        self.reload.notify_one();
    }
}

impl Server {
    /// Opens the data folder, starts the services, and opens the sockets. The API shows `metrics`.
    pub fn start(config: Config, metrics: Metrics) -> anyhow::Result<Server> {
        let Config { source, settings, validated: config } = config;
        let (address, folder) = (config.listen, config.data.clone());
        let (control, erasures) = (Control::default(), Erasures::new(&config));
        let mut lasting = Lasting { source, settings, metrics, control, erasures, listener: None };
        let runtime = Runtime::new()?;
        let (running, address) = runtime.block_on(async {
            let running = lasting.start(config).await?;
            anyhow::Ok((running, lasting.listen(address, &folder)?))
        })?;
        Ok(Server { running, lasting, address, folder, runtime })
    }

    /// Address of the HTTP API.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Addresses for Kafka clients.
    pub fn kafka_addresses(&self) -> Vec<SocketAddr> {
        self.running.services.broker.iter().flat_map(Broker::addresses).copied().collect()
    }

    /// Returns what stops the server and reloads its configuration.
    pub fn control(&self) -> Control {
        self.lasting.control.clone()
    }

    /// Answers requests until [`Control::stop`] or a fatal error. Blocks the thread.
    pub fn run(self) -> anyhow::Result<()> {
        let Server { mut runtime, mut lasting, mut running, address, folder } = self;
        tracing::info!("the console is at http://{address}/console/");
        tracing::info!(%address, data = %folder.display(), "listening");
        while let Some((pause, config)) = runtime.block_on(lasting.serve(running))? {
            // Ends all tasks and threads that could still use the old log.
            runtime = Runtime::new()?;
            if let Some(pause) = pause
                && !runtime.block_on(lasting.erase(pause))?
            {
                break;
            }
            running = runtime.block_on(lasting.start_again(config))?;
        }
        tracing::info!("stopped");
        Ok(())
    }
}

/// Why the services start again, and with which configuration. `None` renews the copy of a cluster's log.
type Restart = (Option<Pause>, ServerConfig);

/// The parts of a server that end with the pause for an erasure.
struct Running {
    services: Services,
    reloader: ConfigReloader,
    stop: watch::Sender<bool>,
    /// Maximum number of open HTTP connections.
    connections: usize,
}

/// The parts of a server that last through the pause for an erasure.
struct Lasting {
    source: ConfigSource,
    settings: ServerSettings,
    metrics: Metrics,
    control: Control,
    erasures: Erasures,
    /// Stays open during a pause, so that new connections wait.
    listener: Option<std::net::TcpListener>,
}

impl Lasting {
    async fn start(&self, config: ServerConfig) -> anyhow::Result<Running> {
        let (stop, stopped) = watch::channel(false);
        let connections = config.connections;
        let reloader = ConfigReloader::new(self.source.clone(), self.settings.clone(), &config);
        let services = Services::start(&self.settings, config, self.metrics.clone(), stopped).await?;
        Ok(Running { services, reloader, stop, connections })
    }

    /// Starts the services after a pause.
    async fn start_again(&self, config: ServerConfig) -> anyhow::Result<Running> {
        // A node copies the whole log again after an erasure.
        let answering = tokio::spawn(dibs_http::serve_pause(self.clone_listener()?));
        let running = self.start(config).await?;
        answering.abort();
        // Callers that have waited through the pause would get 503 during the replay.
        drop(tokio::time::timeout(dibs_http::SHORT_PAUSE, running.services.flow.replayed()).await);
        Ok(running)
    }

    /// Runs the services until the stop, a fatal error or an erasure.
    async fn serve(&mut self, running: Running) -> anyhow::Result<Option<Restart>> {
        let Running { services, mut reloader, stop, connections } = running;
        let Services { flow, ledger, app, .. } = &services;
        let http_server = tokio::spawn(dibs_http::serve(
            self.clone_listener()?,
            app.clone(),
            connections,
            stop.subscribe(),
        ));
        let pause = loop {
            let next_config = || ServerConfig::new(reloader.in_effect.clone());
            tokio::select! {
                () = self.control.stop.notified() => break None,
                () = self.control.reload.notified() => reloader.reload(app, flow),
                (pause, config) = self.erasures.next(flow, ledger, app, &next_config) => break Some((Some(pause), config)),
                () = services.outdated() => break Some((None, next_config().context("cannot continue after an erasure")?)),
                // No further verdict would be reliable. The process must end at once.
                error = flow.failed() => bail!(error),
            }
        };
        if pause.is_some() {
            tracing::info!("pausing for an erasure");
        } else {
            tracing::info!("stopping: waiting for open requests");
            self.listener = None;
        }
        self.settings = reloader.in_effect;
        stop.send_replace(true);
        http_server.await.context("the HTTP server failed")?;
        services.close().await?;
        Ok(pause)
    }

    /// Opens the sockets, and returns the address of the HTTP API.
    fn listen(&mut self, address: SocketAddr, folder: &Path) -> anyhow::Result<SocketAddr> {
        data::warn_of_shared_files(folder, &self.source.private_files(&self.settings));
        let listener = listen(address)
            .with_context(|| format!("cannot listen on {address}: is another server running there?"))?;
        let address = self.listener.insert(listener.into_std()?).local_addr()?;
        self.erasures.listen();
        Ok(address)
    }

    fn clone_listener(&self) -> std::io::Result<TcpListener> {
        TcpListener::from_std(self.listener.as_ref().expect("the server listens").try_clone()?)
    }

    /// Erases while the services are stopped. Returns whether the server continues.
    async fn erase(&mut self, pause: Pause) -> anyhow::Result<bool> {
        let answering = tokio::spawn(dibs_http::serve_pause(self.clone_listener()?));
        let continues = tokio::select! {
            () = self.erasures.run(pause) => true,
            () = self.control.stop.notified() => false,
        };
        answering.abort();
        Ok(continues)
    }
}

/// Listens with the longest queue that the kernel allows (`net.core.somaxconn`).
///
/// The usual queue of 128 connections is too short when many users connect at once. The kernel drops the others, and
/// they retry only after a second.
fn listen(address: SocketAddr) -> std::io::Result<TcpListener> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    // Without this, a restarted server cannot listen until the kernel has forgotten the old connections.
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(i32::MAX as u32)
}
