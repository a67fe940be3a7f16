//! `dibs serve`: runs the whole product in one process.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use anyhow::{Context, anyhow, bail};
use dibs_broker::Broker;
use dibs_client::ClientConfig;
use dibs_cluster::KafkaLog;
use dibs_flow::{Answer, Flow, IntakeTopics, LocalTopics, Secret, audit::audit};
use dibs_http::Auditor;
use dibs_ledger::{AnyLedger, Ledger};
use dibs_log::Store;
use dibs_model::{CampaignId, Command, UserId, Verdict};
use dibs_saga::{
    Definition,
    runtime::{CancelCoupon, CancelError, SagaConfig, Sagas},
};
use dibs_sql::DatabaseUrl as LedgerUrl;
use tokio::{
    net::{TcpListener, TcpSocket},
    signal::unix::Signal,
    sync::watch,
    task::JoinHandle,
};

use super::{
    broker::add_scram_users,
    event_topic::publisher,
    host::host_functions,
    outcome::InvalidConfig,
    presses::PressThread,
    process::{StopSignals, raise_open_file_limit, server_runtime},
    relay::publish_events,
    reload::ConfigReloader,
};
use crate::{
    cli::ledger::open_ledger,
    config::{ConfigSource, ServerConfig, ServerSettings},
    data,
};

/// How long the start waits for the ledger to open. The server then starts without it.
const LEDGER_OPEN_TIMEOUT: Duration = Duration::from_secs(2);

/// Who cancels the coupons of failed sagas. The log records it like the name of an API key.
const SAGA_ACTOR: &str = "saga";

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
    let (runtime, hangup) = server_runtime()?;
    let (settings, config) = command.source.load().context(InvalidConfig)?;
    raise_open_file_limit();
    runtime.block_on(serve(command.source, settings, config, hangup))
}

/// Runs the server until SIGINT, SIGTERM or a fatal error. SIGHUP reloads the configuration.
async fn serve(
    source: ConfigSource,
    settings: ServerSettings,
    mut config: ServerConfig,
    mut hangup: Signal,
) -> anyhow::Result<()> {
    // Created first, so that Ctrl-C during the start also leads to a clean shutdown.
    let mut stop_signals = StopSignals::new()?;
    let (stop, stopped) = watch::channel(false);
    if let Some(collector) = dibs_trace::Collector::from_env() {
        tracing::info!(url = collector.url, "sampled requests are traced");
        dibs_trace::start(collector).context("cannot send traces")?;
    }
    let metrics = dibs_http::Metrics::install().context("cannot set up the metrics")?;
    let store = match config.cluster {
        Some(_) => data::open_copy(&config.data)?,
        None => data::open(&config.data, config.kafka.topic_defaults())?,
    };
    let secret = data::load_secret(&store, config.secret.clone())?;
    let ledger = Arc::new(open_ledger(&config.ledger, &config.ledger_server)?);
    let remote = config.cluster.as_ref().map(|cluster| cluster.client.clone());
    let cluster = match config.cluster.take() {
        Some(cluster) => Some(KafkaLog::connect(store.clone(), cluster).await?),
        None => None,
    };
    let flow = Arc::new(match &cluster {
        Some(cluster) => Flow::start_in_cluster(store.clone(), cluster.clone(), &secret, &config.flow)?,
        None => start_flow(&store, &secret, &config)?,
    });
    cluster.iter().for_each(|cluster| cluster.attach(&flow));
    check_ledger(&config.ledger, &ledger, &flow).await?;
    flow.issue_into(&ledger)?;
    data::warn_of_shared_files(&config.data, &source.private_files(&settings));
    let listener = listen(config.listen)
        .with_context(|| format!("cannot listen on {}: is another server running there?", config.listen))?;
    let address = listener.local_addr()?;
    let broker = match cluster {
        Some(_) => None,
        None => Some(Broker::start_beside(store, config.kafka.clone(), data::own_topics(true)).await?),
    };
    if let Some(broker) = &broker {
        add_scram_users(broker, &config.kafka_users)?;
    }
    let kafka = kafka_client(broker.as_ref(), remote);
    let relaying = match &config.events {
        Some(events) => {
            let password = config.ledger_server.password.clone();
            Some(publish_events(&flow, events, &config.ledger, password, kafka.clone(), stopped.clone())?)
        }
        None => None,
    };
    let intake_topics: Arc<dyn IntakeTopics> = match &cluster {
        Some(cluster) => Arc::new(cluster.intake_topics()),
        None => Arc::new(LocalTopics::open(flow.store())),
    };
    let feeding = tokio::spawn(dibs_flow::feed(flow.clone(), intake_topics, stopped.clone()));
    if let Some(gate) = config.gate.take() {
        tokio::spawn(gate.run(secret.fingerprint(), flow.clone(), stopped.clone()));
    }
    let definitions = std::mem::take(&mut config.sagas);
    let sagas = start_sagas(definitions, kafka.clone(), &flow, stopped.clone());
    let names = sagas.as_ref().map_or(&[][..], |(names, ..)| names);
    let host = host_functions(&settings, &config, &secret, &ledger, names);
    let (press_thread, presses) = PressThread::start(&flow, config.presses, kafka.clone())?;
    let mut reloader = ConfigReloader::new(source, settings, &config, flow.clone());
    let auditor = auditor(flow.clone(), ledger.clone());
    let app = dibs_http::App::new(flow.clone(), auditor, kafka, config.api, metrics, stopped.clone());
    let app = app.with_host(host).with_sagas(sagas.as_ref().map(|(_, sagas, _)| sagas.clone()));
    let app = Arc::new(app.with_presses(presses).with_shop(config.shop));
    let http_server = tokio::spawn(dibs_http::serve(listener, app.clone(), config.connections, stopped));
    // Scripts read the port from this line. It must be the first one.
    println!("dibs is listening on http://{address}");
    for address in broker.iter().flat_map(Broker::addresses) {
        println!("dibs is listening on kafka://{address}");
    }
    tracing::info!("the console is at http://{address}/console/");
    tracing::info!(%address, data = %config.data.display(), "listening");
    tokio::select! {
        () = stop_signals.recv() => (),
        () = reload_on(&mut hangup, &mut reloader, &app) => (),
        // The log cannot be read, so no further verdict would be reliable. The process must end at once.
        error = flow.failed() => {
            bail!("{error}. Restore the data folder from a backup; see docs/failure-model.md")
        }
    }
    tracing::info!("stopping: waiting for open requests");
    stop.send_replace(true);
    http_server.await.context("the HTTP server failed")?;
    press_thread.stop().await?;
    if let Some(relaying) = relaying {
        let joined = tokio::task::spawn_blocking(move || relaying.join());
        joined.await?.map_err(|_| anyhow!("publishing events failed"))?;
    }
    if let Some((.., running)) = sagas {
        running.await.context("the sagas failed")?;
    }
    if let Some(broker) = broker {
        broker.stop().await;
    }
    feeding.await.context("reading the intake topics failed")?;
    flow.stop().await;
    if let Some(cluster) = cluster {
        cluster.stop().await;
    }
    ledger.close().await;
    tracing::info!("stopped");
    Ok(())
}

/// Starts the pipeline on the log in the data folder.
fn start_flow(store: &Arc<Store>, secret: &Secret, config: &ServerConfig) -> anyhow::Result<Flow> {
    let flow = Flow::start(store.clone(), secret, &config.flow)?;
    Ok(flow.with_publisher(publisher(store, config.events.as_ref())))
}

/// Reads the configuration again at each SIGHUP.
async fn reload_on(hangup: &mut Signal, reloader: &mut ConfigReloader, app: &dibs_http::App) {
    while hangup.recv().await.is_some() {
        reloader.reload(app);
    }
    std::future::pending().await
}

/// How the services of this process reach Kafka: the cluster with the log, or the built-in broker.
fn kafka_client(broker: Option<&Broker>, cluster: Option<ClientConfig>) -> ClientConfig {
    let built_in = broker.map(Broker::in_process);
    let built_in = built_in.map(|broker| ClientConfig::in_process(move || broker.connect()));
    cluster.or(built_in).expect("without a cluster, the broker runs in this process")
}

/// Names of the definitions, the sagas, and their task.
type RunningSagas = (Vec<String>, Sagas, JoinHandle<()>);

/// Starts the sagas. `None` without definitions.
fn start_sagas(
    definitions: Vec<Definition>,
    client: ClientConfig,
    flow: &Arc<Flow>,
    stopped: watch::Receiver<bool>,
) -> Option<RunningSagas> {
    if definitions.is_empty() {
        return None;
    }
    let names = definitions.iter().map(|definition| definition.name.to_string()).collect();
    let config = SagaConfig { client, definitions, cancel_coupon: cancel_coupon(flow.clone()) };
    let (sagas, running) = dibs_saga::runtime::start(config, stopped);
    Some((names, sagas, running))
}

/// Returns the function that gives up the coupon of a failed saga.
fn cancel_coupon(flow: Arc<Flow>) -> CancelCoupon {
    Arc::new(move |coupon| {
        let flow = flow.clone();
        Box::pin(async move {
            CampaignId::check(&coupon.campaign).map_err(|e| CancelError::Refused(e.to_string()))?;
            UserId::check(&coupon.user).map_err(|e| CancelError::Refused(e.to_string()))?;
            let partition = flow.partition(&coupon.campaign);
            // With a rank, a repeated command has no further effect.
            let command = Command::Cancel {
                user: coupon.user.as_str().into(),
                rank: Some(coupon.rank),
                key: "".into(),
            };
            match partition.command(&coupon.campaign, &command, SAGA_ACTOR).await {
                // The unit of an expired win has already gone to the next user.
                Ok(Answer { verdict: Verdict::Cancelled | Verdict::Expired { .. }, .. }) => Ok(()),
                Ok(answer) => Err(CancelError::Refused(format!("the coupon: {}", answer.verdict.name()))),
                Err(error) => Err(CancelError::Unavailable(error.to_string())),
            }
        })
    })
}

/// Returns the function that compares the log with this ledger.
fn auditor(flow: Arc<Flow>, ledger: Arc<AnyLedger>) -> Auditor {
    Box::new(move || {
        let (flow, ledger) = (flow.clone(), ledger.clone());
        Box::pin(async move { audit(flow.store(), &*ledger, flow.codes()).await })
    })
}

/// Fails if the ledger can never be written.
///
/// Examples are a file that is no database, tables of a newer version, and coupons that are not in the log. If the
/// ledger is only unavailable, the server starts without it, because claims are decided from the log.
async fn check_ledger(url: &LedgerUrl, ledger: &AnyLedger, flow: &Flow) -> anyhow::Result<()> {
    let reason = match tokio::time::timeout(LEDGER_OPEN_TIMEOUT, ledger.ready()).await {
        Ok(Ok(())) => return Ok(flow.check_ledger(ledger).await?),
        Ok(Err(error)) if !error.is_transient() => {
            return Err(error).context("cannot open the ledger");
        }
        Ok(Err(error)) => error.to_string(),
        Err(_) => format!("{url} is still being opened"),
    };
    tracing::warn!(
        "the ledger is not available: {reason}. Claims are decided without it, and their coupons are written later"
    );
    Ok(())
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
