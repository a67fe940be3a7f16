//! `dibs serve`: runs the whole product in one process.

use anyhow::Context;
use dibs_server::{Metrics, Server, config::ConfigSource};
use tokio::signal::unix::{SignalKind, signal};

use super::{
    outcome::InvalidConfig,
    process::{StopSignals, announce, limit_stop_time},
};

/// `dibs serve`
#[derive(clap::Args)]
pub(crate) struct ServeCommand {
    #[command(flatten)]
    pub(super) source: ConfigSource,

    /// Print the resulting configuration as a configuration file, without secrets, and exit
    #[arg(long)]
    print_config: bool,
}

/// Runs the server until SIGINT, SIGTERM or a fatal error. SIGHUP reloads the configuration.
pub(crate) fn run(command: &ServeCommand) -> anyhow::Result<()> {
    if command.print_config {
        return print_config(command);
    }

    // The server replaces its tokio runtime whenever it pauses, so the signals are handled on a separate one.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let mut hangup = runtime.block_on(async { signal(SignalKind::hangup()) })?;
    let config = command.source.load().context(InvalidConfig)?;
    // Created first, so that Ctrl-C during the start also leads to a clean shutdown.
    let mut stop_signals = runtime.block_on(async { StopSignals::new() })?;
    let stop_delay = config.stop_delay();
    limit_stop_time(stop_delay)?;

    let _tracing = dibs_trace::start_from_env().context("cannot send traces")?;
    let metrics = Metrics::install().context("cannot set up the metrics")?;
    let server = Server::start(config, metrics)?;

    let control = server.control();
    let forward = async move {
        loop {
            tokio::select! {
                () = stop_signals.recv() => break,
                Some(()) = hangup.recv() => control.reload(),
            }
        }

        if !stop_delay.is_zero() {
            control.announce_stop();
            let _second_signal = tokio::time::timeout(stop_delay, stop_signals.recv()).await;
        }
        control.stop();
    };
    std::thread::Builder::new().name("dibs-signals".into()).spawn(move || runtime.block_on(forward))?;

    announce(listening_places(&server).map(|place| format!("dibs is listening {place}")));
    server.run()
}

/// Prints the settings with their defaults. Then fails if one is invalid, or a protection is lost.
fn print_config(command: &ServeCommand) -> anyhow::Result<()> {
    // `load` reports a file that cannot be read, together with the other problems.
    if let Ok(settings) = command.source.read() {
        print!("{}", settings.with_defaults().to_toml()?);
    }

    let config = command.source.load().context(InvalidConfig)?;
    dibs_server::protections::check_start(&config).context(InvalidConfig)?;
    Ok(())
}

fn listening_places(server: &Server) -> impl Iterator<Item = String> {
    let kafka = server.kafka_addresses().into_iter().map(|address| format!("on kafka://{address}"));
    let public = server.public_url().map(|url| format!("for customers on {url}"));
    [format!("on {}", server.url())].into_iter().chain(kafka).chain(public)
}
