//! A server from its start to its stop. The services start again after each erasure, and the ports stay open.

use std::{net::SocketAddr, path::PathBuf, sync::Arc};

use anyhow::{Context, bail};
use dibs_broker::Broker;
use dibs_cluster::ClusterError;
use dibs_health::TaskKind;
use dibs_http::{Endpoint, Tls};
use dibs_routes::{Metrics, RouteState, router};
use futures_util::future::join_all;
use rustix::process::{Resource, getrlimit};
use tokio::{
    net::{TcpListener, TcpSocket},
    runtime::Runtime,
    sync::{Notify, watch},
    task::JoinHandle,
};

use crate::{
    config::{Config, ConfigSource, ServerConfig, ServerSettings},
    data,
    erasures::{Erasures, Pause},
    error::{InvalidConfig, message},
    protections,
    reload::ConfigReloader,
    services::Services,
    stamp::Copied,
    standby::LedgerAway,
    take_over::{RETRY, save_receipts},
};

const ERASING: &str = "the server pauses to erase personal data; retry the request";
const WAITING_FOR_LEDGER: &str = "the server waits for its ledger to take over; retry the request";
const WAITING_FOR_OPERATOR: &str = "the log was restored or has moved, and waits for `dibs take-over declare`. The server's messages have the steps";

/// A server that has started and listens. It has its own async runtime, so use it outside of async code.
#[must_use = "connections wait until `run` is called, and only `run` closes the log"]
pub struct Server {
    /// `None` while it waits after a restore.
    running: Option<Running>,
    lasting: Lasting,
    /// The main one is first.
    addresses: Vec<SocketAddr>,
    folder: PathBuf,
    runtime: Runtime,
}

/// Controls a server from any thread. A call returns at once, and takes effect as soon as the server runs.
#[derive(Clone, Default)]
pub struct Control {
    stop_announced: Arc<Notify>,
    stop: Arc<Notify>,
    reload: Arc<Notify>,
}

impl Control {
    /// Makes `/readyz` return 503. The server answers all other requests as before.
    pub fn announce_stop(&self) {
        self.stop_announced.notify_one();
    }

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
    /// Opens the data directory, starts the services, and opens the sockets. The API shows `metrics`.
    pub fn start(config: Config, metrics: Metrics) -> anyhow::Result<Server> {
        protections::check_start(&config).context(InvalidConfig)?;
        let Config { source, settings, validated: config } = config;
        warn_of_few_files(&settings);

        let mut unbound_addresses = config.listen.clone();
        let folder = config.data.clone();
        let is_log_in_database = config.log_database().is_some();
        let mut lasting = Lasting {
            source,
            settings,
            metrics,
            control: Control::default(),
            erasures: Erasures::new(&config),
            tls: unbound_addresses.iter().find_map(|(_, endpoint)| endpoint.tls.clone()),
            listeners: Vec::new(),
            is_first: true,
            wait: None,
            reload_failure: None,
        };

        let runtime = Runtime::new()?;
        let running = runtime.block_on(async {
            // A node first downloads a log that is in a database. That can take minutes, and a platform
            // replaces a node that does not answer `/healthz`. So such a node opens its ports before the
            // services start.
            if is_log_in_database {
                lasting.listen(std::mem::take(&mut unbound_addresses))?;
            }
            let placeholder = lasting.answer_in_pause("the node is downloading the log; ask another node")?;
            let running = lasting.try_start(config).await?;
            placeholder.abort();
            // `running` is `None` if the log waits after a restore. Then `run` makes the first start of the
            // services.
            lasting.is_first = running.is_none();

            if lasting.settings.test_clock {
                tracing::warn!("this server has a test clock. Do not use it for real events");
            }
            data::warn_of_shared_files(&folder, &lasting.source.private_files(&lasting.settings));
            lasting.listen(unbound_addresses)?;
            lasting.erasures.listen();
            anyhow::Ok(running)
        })?;

        let addresses =
            lasting.listeners.iter().map(|(_, listener)| listener.local_addr()).collect::<Result<_, _>>()?;
        Ok(Server { running, lasting, addresses, folder, runtime })
    }

    /// Address of the HTTP API.
    pub fn address(&self) -> SocketAddr {
        self.addresses[0]
    }

    /// Address that serves only what customers need.
    pub fn public_address(&self) -> Option<SocketAddr> {
        self.addresses.get(1).copied()
    }

    /// [`Server::address`] as a URL.
    pub fn url(&self) -> String {
        self.url_of(0)
    }

    /// [`Server::public_address`] as a URL.
    pub fn public_url(&self) -> Option<String> {
        self.public_address().map(|_| self.url_of(1))
    }

    fn url_of(&self, index: usize) -> String {
        let scheme = if self.lasting.listeners[index].0.tls.is_some() { "https" } else { "http" };
        format!("{scheme}://{}", self.addresses[index])
    }

    /// Addresses for Kafka clients.
    pub fn kafka_addresses(&self) -> Vec<SocketAddr> {
        self.running
            .iter()
            .flat_map(|running| &running.services.broker)
            .flat_map(Broker::addresses)
            .copied()
            .collect()
    }

    /// Returns what stops the server and reloads its configuration.
    pub fn control(&self) -> Control {
        self.lasting.control.clone()
    }

    /// Answers requests until [`Control::stop`] or a fatal error. Blocks the thread.
    pub fn run(self) -> anyhow::Result<()> {
        let address = self.address();
        let url = self.url();
        let Server { mut runtime, mut lasting, running, folder, .. } = self;

        for (Endpoint { capacity, .. }, listener) in &lasting.listeners {
            tracing::debug!("port {} takes {} connections", listener.local_addr()?.port(), capacity.open);
        }
        if let Some(tls) = &lasting.tls {
            tls.report();
        }
        tracing::info!(%address, data = %folder.display(), "listening");

        // A restored log may still wait. If the server is stopped meanwhile, nothing has started.
        let running = match running {
            Some(running) => Some(running),
            None => runtime.block_on(lasting.wait_for_start())?,
        };
        let Some(mut running) = running else { return Ok(()) };
        tracing::info!("the console is at {url}/console/");
        tracing::info!("create an event there, or with `dibs campaign create`. Ctrl-C stops the server");

        // An erasure replaces the log, so the services stop for it and start again. The ports stay open.
        while let Some((pause, config)) = runtime.block_on(lasting.serve(running))? {
            // Dropping the old runtime ends all tasks and threads that could still use the old log.
            runtime = Runtime::new()?;
            // In a cluster, `pause` is `None`: the shared log is erased already, and the node only renews its
            // replica.
            if let Some(pause) = pause {
                let continues = runtime.block_on(lasting.erase(pause))?;
                if !continues {
                    break;
                }
            }
            running = runtime.block_on(lasting.start_again(config))?;
            lasting.erasures.record(&running.services.flow);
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
}

/// The parts of a server that last through the pause for an erasure.
struct Lasting {
    source: ConfigSource,
    settings: ServerSettings,
    metrics: Metrics,
    control: Control,
    erasures: Erasures,
    /// The certificate that the ports serve. The configuration of a restart would read another copy.
    tls: Option<Tls>,
    /// They stay open during a pause, so that new connections wait.
    listeners: Vec<(Endpoint, std::net::TcpListener)>,
    /// Whether this is the first start of the services. A later one may come in the middle of a rolling
    /// change.
    is_first: bool,
    /// What callers are told while the server waits after a restore, and the latest reason.
    wait: Option<(&'static str, String)>,
    /// Why the latest reload has changed nothing.
    reload_failure: Option<String>,
}

impl Lasting {
    /// Starts the services, at the first start or after an erasure. The first start also checks that the
    /// settings have lost no protection, such as TLS or the admin key.
    async fn start(&self, config: ServerConfig) -> anyhow::Result<Running> {
        let (stop, stopped) = watch::channel(false);
        let reloader = ConfigReloader::new(self.source.clone(), self.settings.clone(), &config);
        let is_log_in_database = config.log_database().is_some();

        let erasures = self.erasures.queue.clone();
        let services = Services::start(
            &self.settings,
            config,
            self.metrics.clone(),
            erasures,
            self.tls.clone(),
            stopped,
        )
        .await?;

        if self.is_first {
            reloader.check_protections(&services.flow, is_log_in_database).context(InvalidConfig)?;
            reloader.record_protections(&services.flow);
        }

        services.flow.health().add(TaskKind::Erasure, "", &self.erasures.health);
        if let Some(verifier) = reloader.jwt_verifier.clone() {
            services.flow.health().add(TaskKind::JwtKeys, "", &verifier.task);
            tokio::spawn(verifier.renew_keys(stop.subscribe()));
        }
        Ok(Running { services, reloader, stop })
    }

    /// Returns `None` if the server must wait after a restore. Logs a change of the reason.
    async fn try_start(&mut self, config: ServerConfig) -> anyhow::Result<Option<Running>> {
        let error = match self.start(config).await {
            Ok(running) => return Ok(Some(running)),
            Err(error) => error,
        };
        let reason = match (error.downcast_ref(), &self.wait) {
            _ if error.is::<LedgerAway>() => WAITING_FOR_LEDGER,
            _ if error.is::<Copied>() => WAITING_FOR_OPERATOR,
            (Some(ClusterError::Waits), _) => WAITING_FOR_OPERATOR,
            // The operator may be restoring the database once more.
            (Some(ClusterError::Database(_)), Some((reason, _))) => reason,
            _ => return Err(error),
        };

        let text = message(&error);
        if self.wait.replace((reason, text.clone())).is_some_and(|(_, earlier)| earlier != text) {
            tracing::error!("{text}");
        }
        Ok(None)
    }

    /// Starts the services as soon as the wait ends. Returns `None` after a stop.
    async fn wait_for_start(&mut self) -> anyhow::Result<Option<Running>> {
        let (response, reason) = self.wait.as_ref().expect("the server waits");
        // It comes after the messages of the start, so that the output ends with it.
        tracing::error!("{reason}");
        let answering = self.answer_in_pause(response)?;
        loop {
            tokio::select! {
                () = tokio::time::sleep(RETRY) => {}
                () = self.control.stop.notified() => return Ok(None),
            }
            if let Some(running) = self.try_start(ServerConfig::new(self.settings.clone())?).await? {
                answering.abort();
                self.is_first = false;
                return Ok(Some(running));
            }
        }
    }

    /// Starts the services after a pause.
    async fn start_again(&self, config: ServerConfig) -> anyhow::Result<Running> {
        // A node copies the whole log again after an erasure.
        let answering = self.answer_in_pause(ERASING)?;
        let running = self.start(config).await?;
        answering.abort();
        // Callers that have waited through the pause would get 503 during the replay.
        drop(tokio::time::timeout(dibs_http::SHORT_PAUSE, running.services.flow.replayed()).await);
        Ok(running)
    }

    /// Runs the services until the stop, a fatal error or an erasure, and closes them. Returns how to restart
    /// them for an erasure, or `None` if the server stops.
    async fn serve(&mut self, running: Running) -> anyhow::Result<Option<Restart>> {
        let Running { services, mut reloader, stop } = running;
        let Services { flow, ledger, app, route_state, .. } = &services;

        self.show_reload_failure(route_state);
        let mut http_servers = Vec::new();
        for (endpoint, listener) in &self.listeners {
            http_servers.push(dibs_http::serve(
                listener.try_clone()?,
                endpoint.clone(),
                app.clone(),
                router(route_state, endpoint.port),
                stop.subscribe(),
            )?);
        }

        let restart = loop {
            let next_config = || ServerConfig::new(reloader.in_effect.clone());
            tokio::select! {
                () = self.control.stop.notified() => break None,
                () = self.control.stop_announced.notified() => {
                    app.announce_stop();
                    tracing::info!("stopping soon: /readyz now returns 503");
                }
                () = self.control.reload.notified() => {
                    self.listeners.iter().filter_map(|(endpoint, _)| endpoint.tls.as_ref()).for_each(Tls::reload);
                    self.reload_failure = reloader.reload(app, flow).err().map(|error| format!("{error:#}"));
                    self.show_reload_failure(route_state);
                    if let Some(why) = &self.reload_failure {
                        tracing::error!("the configuration was not reloaded, the old one stays in use: {why}");
                    }
                }
                (pause, config) = self.erasures.next(flow, ledger, app, &next_config) => break Some((Some(pause), config)),
                // An erasure in the cluster has replaced the shared log, so this node must renew its replica.
                () = services.outdated() => break Some((None, next_config().context("cannot continue after an erasure")?)),
                // No further verdict would be reliable. The process must end.
                error = flow.failed() => {
                    if !flow.is_superseded() {
                        bail!(error);
                    }
                    // Another server has taken over, and needs the receipts of this one's wins. Stop HTTP
                    // first, so that no win is answered after the receipts are saved.
                    stop.send_replace(true);
                    self.listeners.clear();
                    join_all(http_servers).await;
                    let error_with_advice = save_receipts(flow, &error).await;
                    return Err(error_with_advice);
                }
            }
        };

        if restart.is_some() {
            tracing::info!("pausing for an erasure");
        } else {
            tracing::info!("stopping: waiting for open requests");
            self.listeners.clear();
        }
        self.settings = reloader.in_effect;

        stop.send_replace(true);
        for http_server in http_servers {
            http_server.await.context("the HTTP server failed")?;
        }
        let is_final = restart.is_none();
        services.close(is_final).await?;
        Ok(restart)
    }

    fn show_reload_failure(&self, route_state: &RouteState) {
        route_state.reload_failure.lock().expect("no panic while locked").clone_from(&self.reload_failure);
    }

    fn listen(&mut self, addresses: Vec<(SocketAddr, Endpoint)>) -> anyhow::Result<()> {
        for (address, endpoint) in addresses {
            let listener = listen(address)
                .with_context(|| format!("cannot listen on {address}: is another server running there?"))?;
            self.listeners.push((endpoint, listener.into_std()?));
        }
        Ok(())
    }

    /// Answers on all ports that the server pauses, until the task is aborted.
    fn answer_in_pause(&self, reason: &'static str) -> std::io::Result<JoinHandle<Vec<()>>> {
        let mut answering = Vec::new();
        for (endpoint, listener) in &self.listeners {
            answering.push(dibs_http::serve_pause(
                TcpListener::from_std(listener.try_clone()?)?,
                endpoint.tls.clone(),
                reason,
            ));
        }
        Ok(tokio::spawn(join_all(answering)))
    }

    /// Erases while the services are stopped. Returns whether the server continues.
    async fn erase(&mut self, pause: Pause) -> anyhow::Result<bool> {
        let answering = self.answer_in_pause(ERASING)?;
        let continues = tokio::select! {
            () = self.erasures.run(pause) => true,
            () = self.control.stop.notified() => false,
        };
        answering.abort();
        Ok(continues)
    }
}

fn warn_of_few_files(settings: &ServerSettings) {
    if let (Some(connections), Some(files)) = (settings.connections, getrlimit(Resource::Nofile).current)
        && connections as u64 >= files
    {
        tracing::warn!(
            "--connections is {connections}, but the process can open only {files} files. A crowd would leave none for the log. \
             Raise `ulimit -Hn`, or remove the setting"
        );
    }
}

/// Listens with the longest queue that the kernel allows (`net.core.somaxconn`).
///
/// The usual queue of 128 connections is too short when many users connect at once. The kernel drops the
/// others, and they retry only after a second.
fn listen(address: SocketAddr) -> std::io::Result<TcpListener> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    // Without this, a restarted server cannot listen until the kernel has forgotten the old connections.
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(i32::MAX as u32)
}
