//! `dibs serve`: runs the whole product in one process.

mod services;

use std::{net::SocketAddr, path::Path};

use anyhow::{Context, bail};
use dibs_broker::Broker;
use dibs_http::Metrics;
use tokio::{
    net::{TcpListener, TcpSocket},
    runtime::Runtime,
    signal::unix::Signal,
    sync::watch,
    task::JoinHandle,
};

use self::services::Services;
use super::{
    erase::{Erasures, Pause},
    outcome::InvalidConfig,
    process::{StopSignals, raise_open_file_limit, server_runtime},
    reload::ConfigReloader,
};
use crate::{
    config::{ConfigSource, ServerConfig, ServerSettings},
    data,
};

/// `dibs serve`
#[derive(clap::Args)]
pub(crate) struct ServeCommand {
    #[command(flatten)]
    source: ConfigSource,

    /// Print the resulting configuration as a configuration file, without secrets, and exit
    #[arg(long)]
    print_config: bool,
}

pub(crate) fn run(command: ServeCommand) -> anyhow::Result<()> {
    if command.print_config {
        let settings = command.source.read().context(InvalidConfig)?;
        print!("{}", settings.clone().with_defaults().to_toml()?);
        ServerConfig::new(settings).context(InvalidConfig)?;
        return Ok(());
    }
    let (mut runtime, hangup) = server_runtime()?;
    let (settings, mut config) = command.source.load().context(InvalidConfig)?;
    raise_open_file_limit();
    // Created first, so that Ctrl-C during the start also leads to a clean shutdown.
    let stop_signals = runtime.block_on(async { StopSignals::new() })?;
    let _tracing = dibs_trace::start_from_env().context("cannot send traces")?;
    let metrics = Metrics::install().context("cannot set up the metrics")?;
    let (source, erasures) = (command.source, Erasures::new(&config));
    let mut server = Server { source, settings, metrics, hangup, stop_signals, erasures, listener: None };
    while let Some((pause, next)) = runtime.block_on(server.serve(config))? {
        // Ends all tasks and threads that could still use the old log.
        (runtime, config) = (Runtime::new()?, next);
        if let Some(pause) = pause
            && !runtime.block_on(server.erase(pause))?
        {
            break;
        }
    }
    tracing::info!("stopped");
    Ok(())
}

/// Why the services start again, and with which configuration. `None` renews the copy of a cluster's log.
type Restart = (Option<Pause>, ServerConfig);

/// The parts of a server that last through the pause for an erasure.
struct Server {
    source: ConfigSource,
    settings: ServerSettings,
    metrics: Metrics,
    hangup: Signal,
    stop_signals: StopSignals,
    erasures: Erasures,
    /// Stays open during a pause, so that new connections wait.
    listener: Option<std::net::TcpListener>,
}

impl Server {
    /// Runs the services until SIGINT, SIGTERM, a fatal error or an erasure. SIGHUP reloads the configuration.
    async fn serve(&mut self, config: ServerConfig) -> anyhow::Result<Option<Restart>> {
        let (stop, stopped) = watch::channel(false);
        let (address, folder, connections) = (config.listen, config.data.clone(), config.connections);
        let mut reloader = ConfigReloader::new(self.source.clone(), self.settings.clone(), &config);
        // A node copies the whole log again after an erasure.
        let answering = self
            .listener
            .is_some()
            .then(|| self.clone_listener())
            .transpose()?
            .map(dibs_http::serve_pause)
            .map(tokio::spawn);
        let services = Services::start(&self.settings, config, self.metrics.clone(), stopped.clone()).await?;
        answering.inspect(JoinHandle::abort);
        let Services { flow, ledger, app, broker, .. } = &services;
        match self.listener {
            None => self.listen(address, &folder, broker.as_ref())?,
            // Callers that have waited through the pause would get 503 during the replay.
            Some(_) => drop(tokio::time::timeout(dibs_http::SHORT_PAUSE, flow.replayed()).await),
        }
        let http_server =
            tokio::spawn(dibs_http::serve(self.clone_listener()?, app.clone(), connections, stopped));
        let pause = loop {
            let next_config = || ServerConfig::new(reloader.in_effect.clone());
            tokio::select! {
                () = self.stop_signals.recv() => break None,
                Some(()) = self.hangup.recv() => reloader.reload(app, flow),
                (pause, config) = self.erasures.next(flow, ledger, app, &next_config) => break Some((Some(pause), config)),
                () = services.outdated() => break Some((None, next_config().context("cannot continue after an erasure")?)),
                // The log cannot be read, so no further verdict would be reliable. The process must end at once.
                error = flow.failed() => {
                    bail!("{error}. Restore the data folder from a backup; see docs/failure-model.md")
                }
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

    /// Opens the sockets and prints their addresses.
    fn listen(&mut self, address: SocketAddr, folder: &Path, broker: Option<&Broker>) -> anyhow::Result<()> {
        data::warn_of_shared_files(folder, &self.source.private_files(&self.settings));
        let listener = listen(address)
            .with_context(|| format!("cannot listen on {address}: is another server running there?"))?;
        let address = self.listener.insert(listener.into_std()?).local_addr()?;
        self.erasures.listen();
        // Scripts read the port from this line. It must be the first one.
        println!("dibs is listening on http://{address}");
        for address in broker.into_iter().flat_map(Broker::addresses) {
            println!("dibs is listening on kafka://{address}");
        }
        tracing::info!("the console is at http://{address}/console/");
        tracing::info!(%address, data = %folder.display(), "listening");
        Ok(())
    }

    fn clone_listener(&self) -> std::io::Result<TcpListener> {
        TcpListener::from_std(self.listener.as_ref().expect("the server listens").try_clone()?)
    }

    /// Erases while the services are stopped. Returns whether the server continues.
    async fn erase(&mut self, pause: Pause) -> anyhow::Result<bool> {
        let answering = tokio::spawn(dibs_http::serve_pause(self.clone_listener()?));
        let continues = tokio::select! {
            () = self.erasures.run(pause) => true,
            () = self.stop_signals.recv() => false,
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
