//! Starts and stops the parts of a server, in the order in which they need each other.

use std::{sync::Arc, time::Duration};

use anyhow::{Context, anyhow, bail};
use dibs_backup::Conversion;
use dibs_broker::Broker;
use dibs_client::ClientConfig;
use dibs_cluster::{DatabaseLog, has_open_log};
use dibs_flow::{Flow, Heartbeat, LocalTopics, intake::IntakeTopics, tail::Tail};
use dibs_health::TaskKind;
use dibs_http::{App, Tls};
use dibs_keys::Secret;
use dibs_ledger::{AnyLedger, Ledger};
use dibs_log::{Store, folder::WITNESS_FILE};
use dibs_routes::{ErasureQueue, Host, Metrics, RouteState, TestClock};
use dibs_saga::{
    Definition,
    runtime::{SagaConfig, Sagas},
};
use dibs_sql::DatabaseUrl as LedgerUrl;
use tokio::{sync::watch, task::JoinHandle};

use crate::{
    anonymous_producers::AnonymousProducers,
    beacon,
    clock::{check_against_database, check_start, record_time, watch_clock},
    config::{EventsConfig, Redacted, ServerConfig, ServerSettings},
    data,
    database_risks::DatabaseRisks,
    erasures::eraser_of,
    error::InvalidConfig,
    event_relay::publish_events,
    event_topic::{event_source, publisher},
    host::{ServerLedger, build_host},
    ledger::open_ledger,
    memory,
    migration::is_earlier_event,
    presses::PressThread,
    saga_coupons::{can_read_coupons, cancel_coupon, list_ended_wins, read_coupons},
    shared_log::SharedLog,
    stamp,
    take_over::{SharedLedger, TakeOver, prepare_folder, save_receipts},
    test_clock::TimedParts,
    test_database::{TestDatabase, check_table_for_tests},
    topics::OwnTopics,
};

/// How long the start waits for the ledger to open. The server then starts without it.
const LEDGER_OPEN_TIMEOUT: Duration = Duration::from_secs(2);
/// How long an exiting server waits for the open calls to a database server.
const LEDGER_CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// The running services, without the HTTP listener.
pub(crate) struct Services {
    pub(crate) flow: Arc<Flow>,
    pub(crate) ledger: Arc<AnyLedger>,
    pub(crate) app: Arc<App>,
    pub(crate) route_state: Arc<RouteState>,
    pub(crate) broker: Option<Broker>,
    cluster: Option<SharedLog>,
    press_thread: PressThread,
    relaying: Option<std::thread::JoinHandle<()>>,
    sagas: Option<RunningSagas>,
    feeding: JoinHandle<()>,
    drawing: Option<JoinHandle<()>>,
    taking_over: Option<JoinHandle<()>>,
    heartbeat: Option<Arc<Heartbeat>>,
    has_ledger_server: bool,
}

impl Services {
    /// Opens the log and the ledger, and starts everything that uses them. `stopped` tells them to finish.
    pub(crate) async fn start(
        settings: &ServerSettings,
        mut config: ServerConfig,
        metrics: Metrics,
        erasures: Arc<ErasureQueue>,
        tls: Option<Tls>,
        stopped: watch::Receiver<bool>,
    ) -> anyhow::Result<Services> {
        let own_topics = OwnTopics::register(settings, &config).await?;
        let (store, shared_ledger) = open_folder(&mut config).await?;
        let heartbeat = shared_ledger.as_ref().map(|shared| shared.heartbeat.clone());
        let secret = data::load_secret(&store, config.secret.clone())?;
        let test_database = TestDatabase::of(&config, secret.fingerprint());
        // A test server with an empty log clears what the previous test has left in the database.
        if let Some(database) = test_database
            && store.topics().is_empty()
        {
            database.adopt(&config).await?;
        }

        // The ledger, the log, and the pipeline between them.
        let ledger =
            Arc::new(open_ledger(&config.ledger, &config.ledger_server, config.coupon_table.clone())?);
        let risks = DatabaseRisks::new(&config, &ledger);
        let cluster = match config.cluster.take() {
            Some(cluster) => Some(SharedLog::connect(store.clone(), &config.data, cluster).await?),
            None => None,
        };
        config.flow.has_filled_table = memory::has_filled_table(&store)?;
        let flow = Arc::new(match &cluster {
            Some(cluster) => Flow::start_in_cluster(store.clone(), cluster.remote(), &secret, &config.flow)
                .map_err(|error| cluster.explain(error))?,
            None => start_flow(&store, &secret, shared_ledger, &config)?,
        });
        flow.answer_in(&tokio::runtime::Handle::current());
        crate::protections::check_issuer_users(settings, &flow).context(InvalidConfig)?;
        memory::adopt_shared(&flow, &config)?;
        if let Some(cluster) = &cluster {
            cluster.attach(&flow);
        }
        tokio::spawn(watch_clock(flow.clone(), config.data.clone(), stopped.clone()));
        let taking_over = start_issuing(&flow, &ledger, heartbeat.clone(), &config, stopped.clone()).await?;

        // Everything that reads or writes topics: events, sagas, attempts and intake.
        let (broker, kafka, anonymous) = start_broker(store, cluster.as_ref(), &config).await?;
        let own_topics = OwnTopics::or_beside_log(own_topics, &kafka, &config).await?;
        let sagas = start_sagas(&mut config, &own_topics, &flow, stopped.clone()).await?;
        let log_in_database = cluster.as_ref().and_then(SharedLog::database);
        let source = log_in_database.map(|log| event_source(log.id()));
        let relaying = publish_events(&flow, &config, source, own_topics, stopped.clone())?;
        let local_topics = Arc::new(LocalTopics::open(flow.store()));
        let intake_topics: Arc<dyn IntakeTopics> = match &cluster {
            Some(cluster) => cluster.intake_topics(),
            None => local_topics.clone(),
        };

        let saga_definitions = sagas.as_ref().map_or(&[][..], |(definitions, ..)| definitions);
        let server_ledger = ServerLedger { ledger: ledger.clone(), flow: flow.clone(), risks };
        let host = build_host(
            settings,
            &config,
            server_ledger,
            log_in_database,
            saga_definitions,
            erasures,
            broker.as_ref(),
        );
        let drawing = config
            .beacon
            .take()
            .map(|client| tokio::spawn(beacon::run(client, flow.clone(), stopped.clone())));
        let (press_thread, presses) = PressThread::start(
            &flow,
            config.presses,
            kafka.clone(),
            log_in_database.and_then(DatabaseLog::presses),
            config.flow.last_seen,
        )?;
        let attempts = presses.as_ref().map(|presses| presses.for_intake(flow.clone()));
        let feeding =
            tokio::spawn(dibs_flow::feed(flow.clone(), intake_topics.clone(), attempts, stopped.clone()));

        // The API comes last, because it shows all the other parts.
        let running_sagas = sagas.as_ref().map(|(_, sagas, _)| sagas.clone());
        let timed_parts = config.flow.has_test_clock.then(|| TimedParts {
            flow: flow.clone(),
            ledger: ledger.clone(),
            intake: local_topics,
            sagas: running_sagas.clone(),
            presses: presses.as_ref().map(|presses| presses.recorder.clone()),
            has_event_topic: config.events.as_ref().is_some_and(|events| events.own_topic().is_some()),
        });
        let host = Host { test_clock: timed_parts.map(TestClock::new), sagas: running_sagas, ..host };
        let app = App::new(flow.clone(), secret.clone(), config.api, stopped);
        let app = Arc::new(app.with_presses(presses).with_shop(config.shop).with_tls(tls));
        anonymous.attach(&app);
        let route_state = Arc::new(RouteState::new(app.clone(), host, kafka, intake_topics, metrics));

        Ok(Services {
            flow,
            ledger,
            app,
            route_state,
            broker,
            cluster,
            press_thread,
            relaying,
            sagas,
            feeding,
            drawing,
            taking_over,
            heartbeat,
            has_ledger_server: !matches!(config.ledger, LedgerUrl::Sqlite(_)),
        })
    }

    /// Waits until an erasure has replaced the log of the cluster. The services must then start again.
    pub(crate) async fn outdated(&self) {
        match &self.cluster {
            Some(cluster) => cluster.outdated().await,
            None => std::future::pending().await,
        }
        // No claim is answered until the new start, after which the issuers continue.
        self.flow.cut_issuing();
    }

    /// Waits until the services have finished, and closes the log and the ledger. `is_final`: the process
    /// ends next.
    pub(crate) async fn close(self, is_final: bool) -> anyhow::Result<()> {
        let Services {
            flow,
            ledger,
            broker,
            cluster,
            press_thread,
            relaying,
            sagas,
            feeding,
            drawing,
            taking_over,
            heartbeat,
            ..
        } = self;

        // The intake must finish before the thread that records attempts, because its last claims are
        // attempts too.
        feeding.await.context("reading the intake topics failed")?;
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
        if let Some(drawing) = drawing {
            drawing.await.context("drawing failed")?;
        }
        if let Some(taking_over) = taking_over {
            taking_over.await.context("the failover failed")?;
        }

        flow.stop().await;
        if let Some(cluster) = cluster {
            cluster.stop().await;
        }
        if let Some(heartbeat) = heartbeat {
            heartbeat.end(&*ledger).await;
        }

        // Before an erasure, the ledger's last transaction must finish. At an exit, the wait can time out,
        // because a database server rolls an abandoned transaction back.
        let may_abandon = is_final && self.has_ledger_server;
        tokio::select! {
            () = ledger.close() => {}
            () = tokio::time::sleep(LEDGER_CLOSE_TIMEOUT), if may_abandon => {}
        }
        Ok(())
    }
}

/// Opens the data directory, unless the clock or the settings do not fit it. Sets `config.flow.last_seen` to
/// the time when the directory was last used.
///
/// Returns the store, and the ledger's heartbeat if a standby could use the same ledger.
async fn open_folder(config: &mut ServerConfig) -> anyhow::Result<(Arc<Store>, Option<SharedLedger>)> {
    let folder = &config.data;
    let wants_test_clock = config.flow.has_test_clock;

    // First all checks that change nothing.
    memory::check(config).context(InvalidConfig)?;
    check_ledger_has_no_nodes(config).await.context(InvalidConfig)?;
    if config.cluster.is_none() {
        data::check_not_copied(folder)?;
    }
    let last_seen = match config.log_database() {
        Some(database) => check_against_database(database, config.confirmed_time).await.map(|()| None)?,
        None => check_start(folder, config.confirmed_time)?,
    };
    // Opening a backup turns it into a live directory for good. So check on a read-only view that the backup
    // and the settings agree about the test clock. A backup that cannot be read is reported further down.
    if dibs_backup::is_copy(folder)
        && let Ok((copy, _)) = data::view_copy(folder)
    {
        data::check_kind(&copy, folder, wants_test_clock)?;
    }
    if wants_test_clock && let Some(table) = &mut config.coupon_table {
        table.may_be_missing = config.api.admin_key.is_some();
        let password = config.ledger_server.password.as_ref();
        check_table_for_tests(&config.ledger, password, table).await.context(InvalidConfig)?;
    }

    eraser_of(config).finish_interrupted().await?;
    let shared = prepare_folder(config).await?;
    let store = match config.cluster {
        Some(_) => data::open_copy(folder)?,
        None => data::open(folder, config.kafka.topic_defaults())?,
    };
    data::check_kind(&store, folder, wants_test_clock)?;
    if let Some(start) = config.flow.test_clock_start {
        data::start_test_clock(&store, folder, start)?;
    }
    // A copy of a node's directory can lack its end, so it proves nothing about the log.
    if stamp::is_copied(folder) {
        store.remove(WITNESS_FILE)?;
    }
    // On a full disk, the old stamp stays.
    drop(stamp::renew(folder));

    if last_seen.is_none() {
        // An error is ignored here. The task that watches the clock tries again, and reports a failure.
        let _ = record_time(&store);
    }
    // The flow counts in the time of the test clock, if there is one.
    config.flow.last_seen = last_seen.map(|real_ms| dibs_model::Timestamp(real_ms + dibs_clock::ahead_ms()));
    Ok((store, shared))
}

/// Rejects a single server whose ledger belongs to nodes that keep their log beside it. The ledger's own
/// checks would take them for a failed server, and suggest a failover. A ledger that does not respond is
/// checked later, as usual.
async fn check_ledger_has_no_nodes(config: &ServerConfig) -> anyhow::Result<()> {
    let url = &config.ledger;
    if config.cluster.is_some() || matches!(url, LedgerUrl::Sqlite(_)) {
        return Ok(());
    }
    let asked = has_open_log(url, config.ledger_server.password.as_ref());
    if matches!(tokio::time::timeout(LEDGER_OPEN_TIMEOUT, asked).await, Ok(Ok(true))) {
        bail!(
            "{url} has the shared log of a cluster. To join it, give this URL to --log, and use an empty --data. To run one \
             server, move the log with `dibs migrate` (docs/database-log.md)"
        );
    }
    Ok(())
}

/// Starts the pipeline on the log in the data directory.
fn start_flow(
    store: &Arc<Store>,
    secret: &Secret,
    shared: Option<SharedLedger>,
    config: &ServerConfig,
) -> anyhow::Result<Flow> {
    let flow = Flow::start(store.clone(), secret, &config.flow)?
        .with_publisher(publisher(store, config.events.as_ref()));
    let Some(SharedLedger { heartbeat, may_discard }) = shared else { return Ok(flow) };
    Ok(flow.with_shared_ledger(
        Tail::new(secret, Conversion::of(&config.data).count()?),
        heartbeat,
        may_discard,
    ))
}

/// Connects the flow to the ledger: makes sure that they belong together, and starts the issuers.
///
/// If this server runs on a restored backup, it may first have to recover lost changes from the ledger.
/// Returns the background task that finishes such a failover, if one is needed.
async fn start_issuing(
    flow: &Arc<Flow>,
    ledger: &Arc<AnyLedger>,
    heartbeat: Option<Arc<Heartbeat>>,
    config: &ServerConfig,
    stopped: watch::Receiver<bool>,
) -> anyhow::Result<Option<JoinHandle<()>>> {
    if let Some(table) = &config.coupon_table {
        flow.check_users_against(ledger.clone(), table.clone());
    }

    let ledger_has_lost_records = match check_ledger(&config.ledger, ledger, flow).await {
        Err(error) if flow.was_replaced() => {
            // Another server has taken over, so this one must not start. Save the receipts of its unissued
            // wins to a file, which the operator gives to the other server.
            let error_with_advice = save_receipts(flow, &error).await;
            return Err(error_with_advice);
        }
        checked => checked?,
    };

    // A ledger that a standby could use too has a heartbeat, which shows that this server is alive.
    if let Some(heartbeat) = heartbeat {
        flow.health().add(TaskKind::Heartbeat, "", &heartbeat.task);
        let ledger = ledger.clone();
        tokio::spawn(async move { heartbeat.run(&*ledger).await });
    }

    let take_over =
        TakeOver { flow: flow.clone(), ledger: ledger.clone(), missing_wins: config.missing_wins };
    let failover =
        if flow.is_in_cluster() { None } else { take_over.start(ledger_has_lost_records, stopped).await? };

    // The ledger is accepted. Note it in the data directory, so that the next start can check its settings.
    memory::save_ledger_and_table_names(flow.store(), config)?;
    flow.save_tail_key().context("cannot note the ledger in the data directory")?;
    flow.issue_into(ledger)?;
    Ok(failover)
}

/// Creates the users of `--add-scram`. They are in the data directory when this returns.
pub fn add_scram_users(broker: &Broker, users: &[Redacted]) -> anyhow::Result<()> {
    let mut users = users.iter().flat_map(|users| users.reveal().lines());
    users.try_for_each(|user| broker.add_scram(user).map_err(|e| anyhow!("--add-scram {e}")))
}

/// Starts the built-in broker, unless the log is in Kafka. Also returns how the services of this process
/// reach their topics.
///
/// With a log in a database, the broker only lets them read the copies in the data directory.
async fn start_broker(
    store: Arc<Store>,
    cluster: Option<&SharedLog>,
    config: &ServerConfig,
) -> anyhow::Result<(Option<Broker>, ClientConfig, AnonymousProducers)> {
    let anonymous = AnonymousProducers::default();
    if let Some(kafka) = cluster.and_then(SharedLog::kafka) {
        return Ok((None, kafka.clone(), anonymous));
    }
    let own_topics = anonymous.restrict(data::own_topics(cluster.is_none()));
    let broker = Broker::start_beside(store, config.kafka.clone(), own_topics).await?;
    add_scram_users(&broker, &config.kafka_users)?;
    if cluster.is_none() {
        config
            .sagas
            .iter()
            .flat_map(Definition::target_topics)
            .for_each(|topic| broker.add_placeholder(topic));
    }
    let built_in = broker.in_process();
    Ok((Some(broker), ClientConfig::in_process(move || built_in.connect()), anonymous))
}

/// The definitions, the sagas, and their task.
type RunningSagas = (Vec<Definition>, Sagas, JoinHandle<()>);

/// Starts the sagas. `None` without definitions.
async fn start_sagas(
    config: &mut ServerConfig,
    topics: &OwnTopics,
    flow: &Arc<Flow>,
    stopped: watch::Receiver<bool>,
) -> anyhow::Result<Option<RunningSagas>> {
    let definitions = std::mem::take(&mut config.sagas);
    if definitions.is_empty() {
        return Ok(None);
    }

    let config = SagaConfig {
        connect: topics.connector(),
        definitions: definitions.clone(),
        event_topics: config.events.as_ref().map(EventsConfig::topics).unwrap_or_default(),
        is_earlier_event: is_earlier_event(flow),
        cancel_coupon: cancel_coupon(flow.clone()),
        read_coupons: read_coupons(flow.clone()),
        list_ended_wins: list_ended_wins(flow.clone()),
        can_read_coupons: can_read_coupons(flow.clone()),
        health: flow.health().clone(),
    };
    let (sagas, running) = dibs_saga::runtime::start(config, stopped).await.context(InvalidConfig)?;
    Ok(Some((definitions, sagas, running)))
}

/// Fails if the ledger can never be written. Examples are a file that is no database, tables of a newer
/// version, and coupons that are not in the log.
///
/// Returns `true` if this log was restored from a backup, and the ledger has records that the log has lost.
/// If the ledger is only unavailable, the result is `false`: the server starts without it, because claims are
/// decided from the log.
async fn check_ledger(url: &LedgerUrl, ledger: &AnyLedger, flow: &Flow) -> anyhow::Result<bool> {
    let reason = match tokio::time::timeout(LEDGER_OPEN_TIMEOUT, ledger.ready()).await {
        Ok(Ok(())) => {
            let has_lost_end = flow.check_ledger(ledger).await?;
            // A successful check clears `was_replaced`. If it is still set, the check could not read the
            // ledger.
            if flow.was_replaced() {
                format!("{url} cannot be read")
            } else {
                // An error of this search is ignored, because the issuers repeat the search.
                if let Ok(Some(obstacle)) = flow.find_obstacle(ledger).await {
                    bail!(obstacle);
                }
                return Ok(has_lost_end);
            }
        }
        Ok(Err(error)) if !error.is_transient() => {
            return Err(error).context("cannot open the ledger");
        }
        Ok(Err(error)) => error.to_string(),
        Err(_) => format!("{url} is still being opened"),
    };

    if flow.was_replaced() {
        bail!(
            "another server has taken over from this one, and the ledger cannot tell whether that still holds: {reason}. This one must \
             stay stopped"
        );
    }
    tracing::warn!(
        "the ledger is not available: {reason}. Claims are decided without it, and their coupons are written later. If a \
         standby has taken over meanwhile, stop this server"
    );
    Ok(false)
}
