//! Where events are published.

use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow, bail, ensure};
use dibs_client::{ClientConfig, Properties};
use dibs_ledger::outbox::{CAMPAIGN, COUPON};
use dibs_log::check_topic_name;
use dibs_relay::{AGGREGATE_TYPE, KafkaTarget, RecordKey, Target, WebhookSecret, WebhookTarget};

use super::{
    ServerSettings,
    kafka_client::{read_properties, reject_unused},
    log::KAFKA_SCHEME,
    settings::EVENTS_TOPIC,
};

/// What the value of `--events` names.
#[derive(Clone, Copy)]
pub(super) enum Destination<'a> {
    Off,
    /// A topic beside the log: in the built-in broker, or on the brokers of `--log` or `--brokers`.
    OwnTopic(&'a str),
    /// A topic of the shop's brokers.
    Brokers {
        bootstrap: &'a str,
        topic: &'a str,
    },
    Webhook(&'a str),
}

impl Destination<'_> {
    pub(super) fn of(to: &str) -> Destination<'_> {
        match to.strip_prefix(KAFKA_SCHEME) {
            Some(rest) => {
                let (bootstrap, topic) = rest.split_once('/').unwrap_or((rest, ""));
                Destination::Brokers { bootstrap, topic: if topic.is_empty() { EVENTS_TOPIC } else { topic } }
            }
            None if to == "off" => Destination::Off,
            None if is_webhook(to) => Destination::Webhook(to),
            None => Destination::OwnTopic(to),
        }
    }

    /// The topics that get events.
    pub(super) fn topics(self) -> Vec<String> {
        match self {
            Destination::OwnTopic(topic) | Destination::Brokers { topic, .. } => {
                [COUPON, CAMPAIGN].map(|kind| topic.replace(AGGREGATE_TYPE, kind)).into()
            }
            Destination::Off | Destination::Webhook(_) => Vec::new(),
        }
    }
}

/// Where `dibs serve` publishes its events.
#[derive(Clone)]
pub(crate) struct EventsConfig {
    /// A [`Destination`] other than `off`.
    to: String,
    pub(crate) key: RecordKey,
    client_file: Option<PathBuf>,
    webhook_secret_file: Option<PathBuf>,
    webhook_ca_file: Option<PathBuf>,
}

impl EventsConfig {
    /// The topic of the events, if it is beside the log.
    pub(crate) fn own_topic(&self) -> Option<&str> {
        matches!(Destination::of(&self.to), Destination::OwnTopic(_)).then_some(&self.to)
    }

    /// The topics that get the events.
    pub(crate) fn topics(&self) -> Vec<String> {
        Destination::of(&self.to).topics()
    }

    /// Prepares the target of the relay. `own` reaches the topics beside the log.
    pub(crate) fn target(&self, own: ClientConfig) -> anyhow::Result<Target> {
        if let Some(target) = self.external_target()? {
            return Ok(target);
        }
        // Only `--brokers` allows this file for an own topic. `own` has its connection settings already.
        let mut properties = read_properties("--events-config", self.client_file.as_deref())?;
        if self.client_file.is_some() {
            ClientConfig::new(Some(&own.bootstrap.join(",")), &mut properties)?;
        }
        self.kafka_target(own, properties, &self.to)
    }

    /// Reads the files of a target outside Dibs. Does not connect to it.
    fn external_target(&self) -> anyhow::Result<Option<Target>> {
        match Destination::of(&self.to) {
            Destination::Webhook(url) => {
                webhook(url, self.webhook_secret_file.as_deref(), self.webhook_ca_file.as_deref()).map(Some)
            }
            Destination::Brokers { bootstrap, topic } => {
                ensure!(!bootstrap.is_empty(), "--events needs a broker: kafka://HOST:PORT/TOPIC");
                let mut properties = read_properties("--events-config", self.client_file.as_deref())?;
                let client = ClientConfig::new(Some(bootstrap), &mut properties).context("--events")?;
                self.kafka_target(client, properties, topic).map(Some)
            }
            Destination::Off | Destination::OwnTopic(_) => Ok(None),
        }
    }

    fn kafka_target(
        &self,
        client: ClientConfig,
        mut properties: Properties,
        topic: &str,
    ) -> anyhow::Result<Target> {
        let target =
            KafkaTarget::new(client, &mut properties, topic, self.key.clone()).context("--events-config")?;
        reject_unused("--events-config", &properties)?;
        Ok(Target::Kafka(Box::new(target)))
    }
}

/// Returns where events are published. `None` if they stay in the outbox.
pub(super) fn config(settings: &ServerSettings) -> anyhow::Result<Option<EventsConfig>> {
    let key = match settings.event_key.as_deref() {
        Some("campaign") => RecordKey::Field("campaign".into()),
        Some("user") | None => RecordKey::Aggregate,
        Some(other) => bail!("--event-key {other:?} must be user or campaign"),
    };

    let to = settings.events.as_deref().expect("has a default");
    let destination = Destination::of(to);
    ensure!(
        !settings.discard_events || matches!(destination, Destination::Off),
        "--discard-events and --events exclude each other"
    );
    ensure!(
        settings.events_config.is_none()
            || settings.brokers.is_some()
            || matches!(destination, Destination::Brokers { .. }),
        "--events-config needs --events kafka://HOST:PORT/TOPIC, or --brokers"
    );
    // The error does not quote the value, which may be a URL with a password.
    destination.topics().iter().try_for_each(|topic| check_topic_name(topic)).map_err(|_| {
        anyhow!(
            "--events must be a topic, kafka://HOST:PORT/TOPIC, the https:// URL of a webhook, or off. A topic has up to 249 \
             ASCII letters, digits, '.', '_' and '-'"
        )
    })?;

    let config = EventsConfig {
        to: to.to_owned(),
        key,
        client_file: settings.events_config.clone(),
        webhook_secret_file: settings.webhook_secret_file.clone(),
        webhook_ca_file: settings.webhook_ca_file.clone(),
    };
    // The target is built here only to report wrong settings at the start.
    config.external_target()?;
    Ok((!matches!(destination, Destination::Off)).then_some(config))
}

/// Whether events go to an HTTP endpoint.
pub fn is_webhook(to: &str) -> bool {
    to.starts_with("https://") || to.starts_with("http://")
}

/// Prepares a webhook. `authorities` has CA certificates to trust in addition to the system's.
pub fn webhook(url: &str, secret: Option<&Path>, authorities: Option<&Path>) -> anyhow::Result<Target> {
    let Some(file) = secret else {
        bail!(
            "a webhook needs a secret for its signatures: echo whsec_$(openssl rand -base64 32) > FILE, and \
             --webhook-secret-file FILE"
        )
    };
    let secret = WebhookSecret::parse(&dibs_setting_file::read_secret("--webhook-secret-file", file)?)
        .map_err(anyhow::Error::msg)?;
    Ok(Target::Webhook(WebhookTarget::new(url, secret, authorities).map_err(anyhow::Error::msg)?))
}
