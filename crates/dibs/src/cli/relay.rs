//! `dibs relay`: publishes the outbox table of any service. `dibs serve` publishes its own outbox in the same
//! way.

use std::{net::SocketAddr, path::PathBuf, time::Duration};

use anyhow::Context;
use dibs_client::ClientConfig;
use dibs_relay::{Columns, Doubt, Errors, KafkaTarget, Outbox, RecordKey, Relay, RelayError, Target};
use dibs_server::config::{is_webhook, read_properties, webhook};
use dibs_sql::DatabaseUrl as LedgerUrl;
use jiff::tz::TimeZone;
use metrics::{counter, gauge};
use serde_json::json;
use tokio::sync::watch;

use super::{
    metrics_listener,
    outcome::{InvalidConfig, Outcome},
    process::StopSignals,
    table::format_table,
};

/// Grace period after a stop signal.
const STOP_TIMEOUT: Duration = Duration::from_secs(8);

/// `dibs relay`
#[derive(clap::Args)]
#[command(subcommand_negates_reqs = true)]
pub(crate) struct RelayCommand {
    #[command(flatten)]
    outbox: OutboxArgs,

    /// Kafka brokers (HOST:PORT,...) or a webhook (https://...)
    #[arg(long, value_name = "HOST:PORT|URL", required = true)]
    to: Option<String>,

    /// Default topic for events. {aggregatetype} stands for the column aggregatetype
    #[arg(long, value_name = "NAME", default_value = "outbox.event.{aggregatetype}")]
    topic: String,

    /// Field of the JSON payload that becomes the record key [default: the column aggregateid]
    #[arg(long, value_name = "FIELD")]
    key_field: Option<String>,

    /// Value of the header ce_source (CloudEvents) [default: the name of the table, with a random part]
    #[arg(long, value_name = "TEXT")]
    source: Option<String>,

    /// File with settings for Kafka, in the format of Kafka's client.properties
    #[arg(long, value_name = "FILE")]
    to_config: Option<PathBuf>,

    /// File with the secret that signs webhooks: whsec_ and a key in base64 (Standard Webhooks). During a
    /// rotation, list both secrets
    #[arg(long, env = "DIBS_WEBHOOK_SECRET_FILE", value_name = "FILE")]
    webhook_secret_file: Option<PathBuf>,

    /// PEM file with certificate authorities (CAs) to trust for the webhook [default: the system's CAs]
    #[arg(long, env = "DIBS_WEBHOOK_CA_FILE", value_name = "FILE")]
    webhook_ca_file: Option<PathBuf>,

    /// Export metrics for Prometheus at this address
    #[arg(long, value_name = "ADDR:PORT", value_parser = dibs_server::config::listen_address)]
    metrics: Option<SocketAddr>,

    #[command(subcommand)]
    command: Option<ErrorsCommand>,
}

/// Where the outbox is.
#[derive(clap::Args)]
struct OutboxArgs {
    /// Database with the outbox: postgres://USER@HOST/DATABASE, mysql://USER@HOST/DATABASE or sqlite:PATH
    #[arg(long, env = "DIBS_RELAY_FROM", value_name = "URL", global = true, hide_env_values = true)]
    from: Option<LedgerUrl>,

    /// Password for the database, if the URL has none
    #[arg(long, env = "DIBS_RELAY_PASSWORD", value_name = "TEXT", global = true, hide_env_values = true)]
    from_password: Option<String>,

    /// File with that password. It is read again for each new connection
    #[arg(
        long,
        env = "DIBS_RELAY_PASSWORD_FILE",
        value_name = "FILE",
        global = true,
        conflicts_with = "from_password"
    )]
    from_password_file: Option<PathBuf>,

    /// Name of the table
    #[arg(long, value_name = "TABLE", global = true, default_value = "outbox")]
    table: String,

    /// Columns that are not named as in Debezium:
    /// id=COLUMN,aggregatetype=...,aggregateid=...,type=...,payload=... and, if there are such columns,
    /// topic=..., time=..., headers=... and order=... (orders the events if their ids do not). The column -
    /// is none. Can be repeated
    #[arg(long, value_name = "ROLE=COLUMN,...", global = true)]
    columns: Vec<String>,

    /// Condition in SQL for the rows to publish, such as "published = false", or 1=1 for all. Required if
    /// the table has a column that the relay does not read
    #[arg(long = "where", value_name = "SQL", global = true)]
    condition: Option<String>,

    /// Keep published rows, and mark them with these SQL assignments, such as "published = true". Needs a
    /// --where that leaves out marked rows
    #[arg(long, value_name = "SQL", global = true)]
    mark: Option<String>,

    /// Delete published rows. This is the default only if the relay reads every column of the table
    #[arg(long, global = true, conflicts_with = "mark")]
    delete: bool,

    /// Time zone of times that the database stores without one: a name such as Asia/Seoul, or +09:00
    /// [default: UTC, if the server has it]
    #[arg(long, value_name = "ZONE", global = true, value_parser = parse_time_zone)]
    time_zone: Option<TimeZone>,
}

fn parse_time_zone(text: &str) -> Result<TimeZone, String> {
    let zone = jiff::fmt::temporal::DateTimeParser::new().parse_time_zone(text);
    zone.map_err(|_| "use a name such as Asia/Seoul, or a difference from UTC such as +09:00".to_owned())
}

/// Commands for events that the target rejects. Each blocks the later events of its aggregate.
#[derive(clap::Subcommand)]
enum ErrorsCommand {
    /// List the events that the target rejects
    Refused {
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Retry rejected events now
    Retry {
        /// Ids of the events
        #[arg(required = true)]
        ids: Vec<String>,
    },
    /// Delete rejected events without publishing them. With --where and --mark, mark them instead
    Skip {
        /// Ids of the events
        #[arg(required = true)]
        ids: Vec<String>,
    },
}

impl OutboxArgs {
    fn outbox(&self) -> anyhow::Result<Outbox> {
        let url = self.from.clone().context("--from URL is missing: the database with the outbox");
        let columns = self.columns.join(",").parse::<Columns>();
        Ok(Outbox {
            url: url.context(InvalidConfig)?,
            password: match &self.from_password_file {
                Some(file) => Some(
                    dibs_server::config::read_password("--from-password-file", file)
                        .context(InvalidConfig)?,
                ),
                None => self.from_password.as_deref().map(Into::into),
            },
            table: Some(self.table.clone()),
            columns: columns.map_err(anyhow::Error::msg).context("--columns").context(InvalidConfig)?,
            condition: self.condition.clone(),
            mark: self.mark.clone(),
            confirms_deletion: self.delete,
            time_zone: self.time_zone.clone(),
            source: None,
            written: None,
        })
    }
}

pub(crate) fn run(command: RelayCommand) -> anyhow::Result<Outcome> {
    let mut outbox = command.outbox.outbox()?;
    outbox.source.clone_from(&command.source);
    // The connections have a thread of their own, so the database works while events are encoded.
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
    let outcome = match command.command {
        Some(errors) => runtime.block_on(manage_errors(&outbox, errors)),
        None => runtime.block_on(relay(command, outbox)),
    };
    // An endpoint that does not answer must not delay the end.
    runtime.shutdown_background();
    outcome
}

/// The webhook or the Kafka cluster that gets the events.
fn open_target(command: &RelayCommand, to: &str) -> anyhow::Result<Target> {
    if is_webhook(to) {
        return webhook(to, command.webhook_secret_file.as_deref(), command.webhook_ca_file.as_deref());
    }

    let mut properties = read_properties("--to-config", command.to_config.as_deref())?;
    let config = ClientConfig::new(Some(to), &mut properties)?;
    let key = command.key_field.clone().map_or(RecordKey::Aggregate, RecordKey::Field);
    Ok(Target::Kafka(Box::new(KafkaTarget::new(config, &mut properties, &command.topic, key)?)))
}

/// Publishes the outbox until a stop signal, or until the table turns out to be unusable.
async fn relay(command: RelayCommand, outbox: Outbox) -> anyhow::Result<Outcome> {
    let mut stop_signals = StopSignals::new()?;
    let _tracing = dibs_trace::start_from_env().context("cannot send traces")?;
    let to = command.to.as_deref().unwrap_or_default();
    let target = open_target(&command, to).context(InvalidConfig)?;
    if let Some(address) = command.metrics {
        serve_metrics(address).await?;
    }

    let to = dibs_outbound::without_secrets(to);
    let start = format!("dibs relay publishes {} of {} to {to}", command.outbox.table, outbox.url);
    super::log_lines::print(tracing::Level::INFO, "", &start);

    let (stop, stopped) = watch::channel(false);
    let mut relaying = std::pin::pin!(Relay::new(outbox, target).run(stopped));
    let result = tokio::select! {
        result = &mut relaying => result,
        () = stop_signals.recv() => {
            stop.send_replace(true);
            // The events that are not deleted or marked yet are sent again after the next start.
            tokio::time::timeout(STOP_TIMEOUT, relaying).await.unwrap_or(Ok(()))
        }
    };
    match result {
        Err(error @ RelayError::Table(_)) => Err(error).context(InvalidConfig),
        result => Ok(result.map(|()| Outcome::Success)?),
    }
}

async fn serve_metrics(address: SocketAddr) -> anyhow::Result<()> {
    let metrics = dibs_routes::Metrics::install()?;
    // Alerts need the series even if the relay never reaches its database.
    counter!("dibs_relay_events_total").increment(0);
    gauge!("dibs_relay_active").set(0);
    gauge!("dibs_relay_blocked").set(0);
    gauge!("dibs_relay_failing_seconds").set(0);
    metrics_listener::serve(address, move || metrics.render()).await
}

/// Lists, retries or skips the events that the target has rejected. The outcome is a failure if an id is not
/// among them.
async fn manage_errors(outbox: &Outbox, command: ErrorsCommand) -> anyhow::Result<Outcome> {
    let mut db = outbox.connect().await?;
    let mut errors = Errors::open(&mut db, outbox).await?;

    let mut outcome = Outcome::Success;
    let mut report = |id: &str, found: bool, done: &str| {
        println!("{id}: {}", if found { done } else { "is not refused" });
        if !found {
            outcome = Outcome::Failure;
        }
    };

    match command {
        ErrorsCommand::Refused { json } => {
            let events = errors.list().await?;
            let doubt = if events.is_empty() { errors.doubt_empty_list(outbox).await } else { None };
            print_blocked(events, json);
            return Ok(doubt.map_or(Outcome::Success, report_doubt));
        }
        ErrorsCommand::Retry { ids } => {
            for id in ids {
                report(&id, errors.remove(&id).await?, "will be tried again");
            }
        }
        ErrorsCommand::Skip { ids } => {
            let action = if outbox.mark.is_some() { "marked" } else { "deleted" };
            for id in ids {
                let was_found = errors.skip(outbox, &id).await?;
                report(&id, was_found, &format!("was {action} without being published"));
            }
        }
    }
    Ok(outcome)
}

fn report_doubt(doubt: Doubt) -> Outcome {
    match doubt {
        Doubt::EventsWait => {
            eprintln!(
                "The outbox has rows, so this list may be incomplete. Only a running relay lists rejected events, and its user \
                 needs SELECT, INSERT, UPDATE and DELETE on dibs_relay_errors"
            );
            Outcome::Success
        }
        Doubt::CannotList(error) => {
            eprintln!("dibs: cannot know whether the events in the outbox are rejected: {error}");
            Outcome::Failure
        }
    }
}

fn print_blocked(events: Vec<dibs_relay::BlockedEvent>, json: bool) {
    if json {
        let list = events.iter().map(|event| {
            json!({
                "id": event.id,
                "aggregate": event.aggregate,
                "reason": event.reason,
                "attempts": event.attempts,
                "failed_at": event.failed_at,
            })
        });
        println!("{}", serde_json::Value::from_iter(list));
        return;
    }

    let rows = Vec::from_iter(events.into_iter().map(|event| {
        vec![
            event.id,
            event.aggregate,
            event.attempts.to_string(),
            super::local_time::local_time(event.failed_at),
            event.reason,
        ]
    }));
    print!("{}", format_table(&["ID", "AGGREGATE", "ATTEMPTS", "LAST", "REASON"], &rows));
}
