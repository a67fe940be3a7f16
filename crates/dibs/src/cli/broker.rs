//! `dibs broker`: runs the embedded log alone, as a Kafka broker.

use std::{net::SocketAddr, path::PathBuf, time::Duration};

use anyhow::{Context, bail};
use dibs_broker::{Broker, BrokerConfig};
use dibs_server::{
    add_scram_users,
    config::{Redacted, kafka_settings},
    data,
};

use super::{
    metrics_listener,
    outcome::InvalidConfig,
    process::{StopSignals, announce, limit_stop_time, server_runtime},
};

/// `dibs broker`
#[derive(clap::Args)]
pub(crate) struct BrokerCommand {
    /// Folder for all data. Created if it does not exist
    #[arg(long, env = "DIBS_DATA", default_value = "dibs-broker-data", value_name = "DIR")]
    data: PathBuf,

    /// Loopback address for Kafka clients. Port 0 selects a free port. For other addresses, set listeners
    /// in --config
    #[arg(long, env = "DIBS_BROKER_LISTEN", value_name = "HOST:PORT")]
    listen: Option<String>,

    /// Broker setting, named as in Apache Kafka, such as num.partitions=4. Can be repeated
    #[arg(long = "set", value_name = "NAME=VALUE")]
    settings: Vec<String>,

    /// File with broker settings, in the format of Kafka's server.properties
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,

    /// Create a user with a password for SCRAM logins, such as SCRAM-SHA-256=[name=alice,password=secret].
    /// Can be repeated, or have one user per line
    #[arg(long, env = "DIBS_BROKER_ADD_SCRAM", hide_env_values = true, value_name = "MECHANISM=[…]")]
    add_scram: Vec<Redacted>,

    /// Export the lag of each consumer group for Prometheus at this address
    #[arg(long, value_name = "ADDR:PORT", value_parser = dibs_server::config::listen_address)]
    metrics: Option<SocketAddr>,
}

pub(crate) fn run(command: &BrokerCommand) -> anyhow::Result<()> {
    // SIGHUP is received and ignored. The settings of a running broker are changed with kafka-configs.sh.
    let (runtime, _hangup) = server_runtime()?;
    let config = read_config(command).context(InvalidConfig)?;
    limit_stop_time(Duration::ZERO)?;
    runtime.block_on(serve(command, config))
}

/// Reads the settings. A listener beyond loopback needs a login, unless the properties file declares it.
fn read_config(command: &BrokerCommand) -> anyhow::Result<BrokerConfig> {
    let of_flags = kafka_settings(None, &command.settings, command.listen.as_deref())?;
    let flags_set_listeners = of_flags.iter().any(|(name, _)| name == "listeners");
    let config = BrokerConfig::new(kafka_settings(
        command.config.as_deref(),
        &command.settings,
        command.listen.as_deref(),
    )?)?;

    let open = config.listeners.iter().find(|listener| !listener.is_loopback() && !listener.protocol.sasl);
    if flags_set_listeners && let Some(open) = open {
        bail!(
            "anyone who can reach {open} could read, write and delete all topics: listen on 127.0.0.1, or require a login \
             (a SASL_SSL listener). If you trust the network, write listeners={open} in a file, and pass it with \
             --config instead"
        );
    }
    Ok(config)
}

/// Runs the broker until SIGINT or SIGTERM.
async fn serve(command: &BrokerCommand, config: BrokerConfig) -> anyhow::Result<()> {
    // Created first, so that Ctrl-C during the start also leads to a clean shutdown.
    let mut stop_signals = StopSignals::new()?;
    let store = data::open(&command.data, config.topic_defaults())?;
    let mut own_topics = data::own_topics(false);
    if own_topics.iter().any(|own| store.topic(&own.topic).is_some()) {
        tracing::warn!("this data directory belongs to `dibs serve`: the topics of Dibs are read-only here");
    } else {
        own_topics.clear();
    }
    let broker = Broker::start_beside(store.clone(), config, own_topics).await?;
    add_scram_users(&broker, &command.add_scram)?;
    if let Some(address) = command.metrics {
        let lags = broker.lag_metrics();
        metrics_listener::serve(address, move || lags.render()).await?;
    }
    announce(broker.addresses().iter().map(|address| format!("dibs broker is listening on {address}")));
    stop_signals.recv().await;
    tracing::info!("stopping");
    broker.stop().await;
    store.close().context("cannot close the log")?;
    tracing::info!("stopped");
    Ok(())
}
