//! Configuration of `dibs serve`.
//!
//! A flag overrides its `DIBS_…` variable. The variable overrides the configuration file, and the file
//! overrides the default. [`ServerSettings`] contains the values as given, and [`Config`] the validated ones.

mod cluster;
mod commands;
mod coupon_table;
mod events;
mod file;
mod kafka_client;
mod log;
mod password;
mod ports;
mod problems;
mod redacted;
mod retention;
mod saga_start;
mod settings;
mod spelling;
mod test_clock;
mod users;

use std::{
    net::SocketAddr,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use anyhow::{Context, anyhow, bail, ensure};
use dibs_api::findings::Hazard;
use dibs_broker::BrokerConfig;
use dibs_client::Properties;
use dibs_cluster::Brokers;
use dibs_flow::{CLAIMS_TOPIC, FlowConfig};
use dibs_http::{ApiConfig, Endpoint, Port, Shop, Timeouts, WebOrigin};
use dibs_keys::Secret;
use dibs_ledger::{CouponTable, ServerOptions};
use dibs_presses::TopicLimits;
use dibs_saga::{Definition, parse_definitions};
use dibs_sql::{DatabaseUrl as LedgerUrl, Password};

pub(crate) use cluster::ClusterConfig;
pub use cluster::client_config;
pub use commands::shared_flags;
pub use coupon_table::read_coupon_table;
pub(crate) use events::EventsConfig;
pub use events::{is_webhook, webhook};
pub use kafka_client::read_properties;
pub use log::{LOG_LEVEL_ADVICE, LogPlace, LogSetting};
pub use password::read_password;
use problems::Problems;
use redacted::is_secret_name;
pub use redacted::{KafkaSetting, LedgerSetting, Redacted};
pub(crate) use retention::Retention;
pub use saga_start::check_sagas;
pub use settings::{EVENTS_TOPIC, ServerSettings};
use spelling::suggest_field;

use crate::{beacon, clock::ConfirmedTime};

/// The sources of a server's configuration: flags, variables and a file.
#[derive(Clone, clap::Args)]
pub struct ConfigSource {
    #[command(flatten)]
    settings: ServerSettings,

    /// Configuration file in TOML. Its settings are named like the flags, with _ instead of -
    #[arg(long, env = "DIBS_CONFIG", value_name = "FILE")]
    config: Option<PathBuf>,
}

impl ConfigSource {
    /// Combines settings with a configuration file. The file has the lower priority.
    pub fn new(settings: ServerSettings, file: Option<PathBuf>) -> ConfigSource {
        ConfigSource { settings, config: file }
    }

    /// Reads the configuration file and returns all settings, without defaults and without validation.
    pub fn read(&self) -> anyhow::Result<ServerSettings> {
        Problems::collect(|problems| self.read_known(problems))
    }

    fn read_known(&self, problems: &mut Problems) -> anyhow::Result<ServerSettings> {
        let settings = self.settings.clone();
        match &self.config {
            Some(path) => Ok(settings.or(file::read_known(path, problems)?)),
            None => Ok(settings),
        }
    }

    /// Reads and validates the configuration.
    pub fn load(&self) -> anyhow::Result<Config> {
        let config = Problems::collect(|problems| {
            let settings = self.read_known(problems)?.with_defaults();
            let validated = ServerConfig::validate(settings.clone(), problems)?;
            Ok(Config { source: self.clone(), settings, validated })
        })?;
        config.validated.warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
        Ok(config)
    }

    /// Returns the configured files that contain secrets or personal data.
    pub(crate) fn private_files(&self, settings: &ServerSettings) -> Vec<PathBuf> {
        let has_secret_settings = |path: &Path| {
            file::read(path).is_ok_and(|file| {
                file.admin_key.is_some()
                    || file.secret.is_some()
                    || file.ledger_password.is_some()
                    || file.ledger.as_ref().is_some_and(LedgerSetting::has_password)
                    || file.log.as_ref().and_then(LogSetting::as_ledger).is_some_and(|log| log.has_password())
                    || file.kafka_set.iter().any(|setting| setting.is_secret())
                    || !file.kafka_add_scram.is_empty()
            })
        };

        let has_secret_properties = |path: &Path| {
            let text = dibs_setting_file::read(path).unwrap_or_default();
            Properties::parse(&text).unwrap_or_default().names().any(is_secret_name)
        };

        let ledger_file = match settings.ledger.as_ref().map(LedgerSetting::url) {
            Some(Ok(LedgerUrl::Sqlite(path))) => Some(path),
            _ => None,
        };
        let files = [
            ledger_file.as_deref(),
            settings.ledger_password_file.as_deref(),
            settings.jwt_hmac_secret_file.as_deref(),
            settings.secret_file.as_deref(),
            settings.tls_key.as_deref(),
            settings.public_tls_key.as_deref(),
            settings.webhook_secret_file.as_deref(),
            settings.log_config.as_deref().filter(|path| has_secret_properties(path)),
            settings.events_config.as_deref().filter(|path| has_secret_properties(path)),
            self.config.as_deref().filter(|path| has_secret_settings(path)),
            settings.kafka_config.as_deref().filter(|path| has_secret_properties(path)),
        ];
        files.into_iter().flatten().map(Path::to_owned).collect()
    }
}

/// A configuration with which a server can start.
pub struct Config {
    /// A reload reads it again.
    pub(crate) source: ConfigSource,
    /// With defaults.
    pub(crate) settings: ServerSettings,
    pub(crate) validated: ServerConfig,
}

impl Config {
    /// Validates settings that have no configuration file.
    pub fn new(settings: ServerSettings) -> anyhow::Result<Config> {
        ConfigSource::new(settings, None).load()
    }

    /// Time from [`Control::announce_stop`](crate::Control::announce_stop) to the stop.
    pub fn stop_delay(&self) -> Duration {
        Duration::from_millis(self.settings.stop_delay_ms.unwrap_or(0))
    }
}

/// Validated configuration of a server. Each start of the services consumes one.
pub(crate) struct ServerConfig {
    pub(crate) data: PathBuf,
    /// Addresses of the HTTP API. The main one is first.
    pub(crate) listen: Vec<(SocketAddr, Endpoint)>,
    /// Settings of the built-in broker. It has no listeners if the server does not accept Kafka clients.
    pub(crate) kafka: BrokerConfig,
    /// The names and values from which `kafka` was built.
    pub(crate) kafka_settings: Vec<(String, String)>,
    /// SCRAM users to create, in the format of Kafka's `--add-scram`.
    pub(crate) kafka_users: Vec<Redacted>,
    pub(crate) ledger: LedgerUrl,
    /// Its URL with schema and other parameters, but without a password.
    pub(crate) ledger_name: String,
    /// Whether no setting has named it.
    pub(crate) has_default_ledger: bool,
    pub(crate) ledger_server: ServerOptions,
    pub(crate) coupon_table: Option<CouponTable>,
    /// Absolute path of its settings, or `env:NAME`.
    pub(crate) coupon_table_file: Option<PathBuf>,
    /// Where events are published. `None` if they stay in the outbox.
    pub(crate) events: Option<EventsConfig>,
    pub(crate) api: ApiConfig,
    pub(crate) flow: FlowConfig,
    pub(crate) confirmed_time: Option<ConfirmedTime>,
    pub(crate) missing_wins: Option<u64>,
    /// Whether the server may take the ledger over from a server that has not failed.
    pub(crate) displaces: bool,
    /// The log that the nodes share. `None` if the log is in the data directory.
    pub(crate) cluster: Option<ClusterConfig>,
    /// `None` if the secret is in the data directory.
    pub(crate) secret: Option<Secret>,
    /// Retention of recorded claim attempts. `None` if they are not recorded.
    pub(crate) presses: Option<TopicLimits>,
    /// `None` if user ids are kept.
    pub(crate) retention: Option<Retention>,
    /// Where seeds are fetched. `None` if operators draw.
    pub(crate) beacon: Option<dibs_outbound::Client>,
    /// Definitions of the sagas that the server runs.
    pub(crate) sagas: Vec<Definition>,
    /// How the shop presents its event pages.
    pub(crate) shop: Shop,
    /// The setting `accept`.
    pub(crate) accepted: Vec<Hazard>,
    /// Valid settings that are probably mistakes.
    warnings: Vec<String>,
}

impl ServerConfig {
    /// The database that has the log, if there is one.
    pub(crate) fn log_database(&self) -> Option<&dibs_cluster::Database> {
        let Some(ClusterConfig::Database(log)) = &self.cluster else { return None };
        Some(&log.database)
    }

    /// The brokers beside a log in a database.
    pub(crate) fn brokers(&self) -> Option<&Arc<Brokers>> {
        let Some(ClusterConfig::Database(log)) = &self.cluster else { return None };
        log.brokers.as_ref()
    }

    /// Fills in the defaults and validates all settings.
    pub(crate) fn new(settings: ServerSettings) -> anyhow::Result<ServerConfig> {
        Problems::collect(|problems| ServerConfig::validate(settings.with_defaults(), problems))
    }

    /// Goes on after each of the `problems` that leaves the other settings clear.
    fn validate(settings: ServerSettings, problems: &mut Problems) -> anyhow::Result<ServerConfig> {
        let addresses = listen_addresses(&settings)?;
        let kafka_settings = server_kafka_settings(&settings)?;
        let kafka = broker_config(&kafka_settings)?.unwrap_or_else(BrokerConfig::in_process);
        if settings.test_clock {
            test_clock::check(&settings, &addresses, &kafka)?;
        }
        problems.note(check_admin_key(&settings, &addresses, &kafka));
        let kafka_users = settings.kafka_add_scram.clone();
        if !kafka_users.is_empty() && kafka.listeners.is_empty() {
            bail!("--kafka-add-scram needs an address where Kafka clients log in: see --kafka-config");
        }

        let has_kafka_clients = !kafka.listeners.is_empty();
        let listen = ports::endpoints(&settings, &addresses, has_kafka_clients)?;
        let (_, main_endpoint) = &listen[0];
        let event_streams = ports::event_streams(&settings, main_endpoint.capacity);
        let timeouts = timeouts(&settings)?;

        // Check `--log` and `--data` before the ledger, because the default ledger is derived from them.
        cluster::check_places(&settings)?;
        let mut warnings = Vec::new();
        if let Some(log) = &settings.log {
            warnings.extend(log.check_folder()?);
        }
        let ledger = settings.ledger.as_ref().expect("has a default").url()?;
        let ledger_name =
            dibs_sql::without_password(settings.ledger.as_ref().expect("has a default").reveal());
        problems.note(check_password_is_used(&settings, &ledger));
        let events = problems.note(events::config(&settings));
        let ledger_server = ledger_options(&settings, events.is_some())?;
        let table_file = settings.coupon_table.as_deref().filter(|file| file.as_os_str() != "off");
        let coupon_table = table_file.map(|file| coupon_table::read_known(file, problems)).transpose();
        let coupon_table = problems.note(coupon_table);
        let cancellation_obstacle = coupon_table.as_ref().and_then(CouponTable::cancellation_obstacle);
        if settings.erase_after_days.is_some()
            && let Some(warning) = coupon_table.as_ref().and_then(CouponTable::erasure_warning)
        {
            warnings.push(format!("--erase-after-days: {warning}"));
        }

        let accepted =
            Vec::from_iter(hazards(&settings.accept).filter_map(|hazard| problems.note(hazard.map(Some))));
        let sagas = problems.note(settings.sagas.as_deref().map(read_sagas).transpose()).unwrap_or_default();
        let destination = settings.events.as_deref().expect("has a default");
        warnings.extend(problems.note(check_sagas(
            &sagas,
            destination,
            cluster::addresses_beside_log(&settings),
            &accepted,
        )));

        let shop = problems.note(shop(&settings));
        let users = users::source(&settings, &addresses)?;
        warnings.extend(users::warnings(&settings, &addresses));

        let flow = flow_config(&settings, &ledger, coupon_table.as_ref())?;
        let origins: Result<Vec<WebOrigin>, _> =
            settings.allow_origin.iter().map(|text| text.parse()).collect();
        let allowed_origins = origins.map_err(|error| anyhow!("--allow-origin: {error}"))?;
        let secret = secret(settings.secret.as_ref().map(Redacted::reveal), settings.secret_file.as_deref())?;
        let cluster =
            cluster::config(&settings, &ledger, ledger_server.password.as_ref(), secret.as_ref(), &accepted)?;
        problems.note(cluster::check_dead_letter_topics(&settings, cluster.as_ref()));
        problems.note(cluster::reject_gate(&settings));

        let trusted_proxies = users::trusted_proxies(&settings)?;

        Ok(ServerConfig {
            shop,
            beacon: settings.beacon.as_deref().map(beacon::client).transpose()?,
            coupon_table,
            coupon_table_file: table_file.map(coupon_table::lasting_name).transpose()?,
            presses: retention::press_limits(&settings)?,
            retention: Retention::new(&settings)?,
            data: settings.data.expect("has a default"),
            listen,
            kafka,
            kafka_settings,
            kafka_users,
            ledger,
            ledger_name,
            has_default_ledger: settings.has_default_ledger,
            ledger_server,
            events,
            api: ApiConfig {
                users,
                trusted_proxies,
                admin_key: settings.admin_key.map(|key| key.reveal().to_owned()),
                timeouts,
                event_streams,
                allowed_origins,
                cancellation_obstacle,
            },
            flow,
            confirmed_time: ConfirmedTime::parse(settings.confirm_time.as_deref())?,
            missing_wins: settings.missing_wins,
            displaces: settings.displace,
            cluster,
            secret,
            sagas,
            accepted,
            warnings,
        })
    }
}

fn timeouts(settings: &ServerSettings) -> anyhow::Result<Timeouts> {
    let [idle, body, import] = [settings.idle_ms, settings.body_ms, settings.import_ms].map(milliseconds);
    if [idle, body, import].contains(&Duration::ZERO) {
        bail!("--idle-ms, --body-ms and --import-ms must be at least 1");
    }
    Ok(Timeouts { idle, body, import })
}

/// Reads the names of `accept`.
pub fn accepted_hazards(names: &[String]) -> anyhow::Result<Vec<Hazard>> {
    hazards(names).collect()
}

fn hazards(names: &[String]) -> impl Iterator<Item = anyhow::Result<Hazard>> {
    let names = names.iter().filter(|name| !name.trim().is_empty());
    names.map(|name| name.parse().map_err(anyhow::Error::msg))
}

/// A password without its database means that the setting of the database was lost.
fn check_password_is_used(settings: &ServerSettings, ledger: &LedgerUrl) -> anyhow::Result<()> {
    let has_password = settings.ledger_password.is_some() || settings.ledger_password_file.is_some();
    // A log in a database implies a ledger in one, unless the settings name a file.
    let has_database = !matches!(ledger, LedgerUrl::Sqlite(_))
        || settings.log.as_ref().is_some_and(|log| log.as_ledger().is_some());
    ensure!(
        has_database || !has_password,
        "the settings have the password of a database, but no database. A node that should share its log would decide alone, \
         and oversell. Check the spelling of the settings log and ledger (DIBS_LOG, DIBS_LEDGER). If this server needs no \
         database, remove the password"
    );
    Ok(())
}

fn milliseconds(value: Option<u64>) -> Duration {
    Duration::from_millis(value.expect("has a default"))
}

/// Validates the settings of the claim pipeline, and returns them as its configuration. `table` is the shop's
/// coupon table.
fn flow_config(
    settings: &ServerSettings,
    ledger: &LedgerUrl,
    table: Option<&CouponTable>,
) -> anyhow::Result<FlowConfig> {
    let partitions = settings.partitions.expect("has a default");
    if !(1..=1_000).contains(&partitions) {
        bail!("--partitions must be 1 to 1000");
    }
    let in_flight = settings.in_flight.expect("has a default");
    if in_flight == 0 || settings.connections == Some(0) {
        bail!("--in-flight and --connections must be at least 1");
    }

    // The latency limit protects other users of the database. An SQLite ledger has none, and 0 turns it off.
    let ledger_latency = match (ledger, settings.ledger_latency_ms) {
        (LedgerUrl::Sqlite(_), _) | (_, Some(0)) => None,
        (_, latency) => Some(milliseconds(latency)),
    };
    Ok(FlowConfig {
        // Without `--coupon-table`, this is `None`, which keeps what the log says. Otherwise a forgotten flag
        // would free the units that the shop has used.
        is_checkout_in_shop: settings
            .coupon_table
            .is_some()
            .then(|| table.is_some_and(CouponTable::has_state)),
        partitions,
        ledger_latency,
        issue_rate: parse_issue_rate(settings.issue_rate.as_deref().expect("has a default"))?,
        issue_delay: milliseconds(settings.issue_delay_ms),
        in_flight,
        gate_wait: milliseconds(settings.hold_ms),
        has_test_clock: settings.test_clock,
        test_clock_start: settings.test_clock_start.as_deref().map(test_clock::parse_start).transpose()?,
        stores_events: !settings.discard_events,
        ..FlowConfig::default()
    })
}

fn ledger_options(settings: &ServerSettings, publishes_events: bool) -> anyhow::Result<ServerOptions> {
    let mut options = ServerOptions {
        password: ledger_password(
            settings.ledger_password.as_ref().map(Redacted::reveal),
            settings.ledger_password_file.as_deref(),
        )?,
        connections: settings.ledger_connections.expect("has a default"),
        accepts_replica: false,
    };
    if options.connections == 0 {
        bail!("--ledger-connections must be at least 1");
    }
    if publishes_events {
        // Publishing events needs a connection of its own.
        options.connections = (options.connections - 1).max(1);
    }
    Ok(options)
}

/// Reads and validates the definitions of sagas.
pub fn read_sagas(file: &Path) -> anyhow::Result<Vec<Definition>> {
    parse_definitions(&dibs_setting_file::read(file)?).map_err(|error| invalid_file(file, &error))
}

fn invalid_file(file: &Path, error: &dyn ToString) -> anyhow::Error {
    anyhow!("{} is not valid: {}", file.display(), suggest_field(&error.to_string()))
}

/// Reads and validates the settings of the event page.
fn shop(settings: &ServerSettings) -> anyhow::Result<Shop> {
    let shop = settings.event_page.as_deref().map(read_shop).transpose()?.unwrap_or_default();
    let Some(url) = &settings.public_url else { return Ok(shop) };
    shop.at(url).map_err(|error| anyhow!("--public-url: {error}"))
}

fn read_shop(file: &Path) -> anyhow::Result<Shop> {
    let shop = Shop::parse(&dibs_setting_file::read(file)?, file.parent().unwrap_or(Path::new("")));
    shop.map_err(|error| invalid_file(file, &error))
}

/// Returns the secret, from a setting or from a file. `None` if it is in the data directory.
pub fn secret(secret: Option<&str>, file: Option<&Path>) -> anyhow::Result<Option<Secret>> {
    let (name, hex) = match (secret, file) {
        (Some(_), Some(_)) => bail!("--secret and --secret-file exclude each other"),
        (Some(hex), None) => ("--secret".to_owned(), hex.to_owned()),
        (None, Some(file)) => {
            (file.display().to_string(), dibs_setting_file::read_secret("--secret-file", file)?)
        }
        (None, None) => return Ok(None),
    };
    let secret = Secret::from_hex(&hex);
    secret.map(Some).with_context(|| {
        format!("{name} must have 64 hexadecimal digits, such as the output of `openssl rand -hex 32`")
    })
}

/// Returns the addresses of the HTTP API.
fn listen_addresses(settings: &ServerSettings) -> anyhow::Result<Vec<(Port, SocketAddr)>> {
    let main = parse_address("--listen", settings.listen.as_deref().expect("has a default"))?;
    let mut addresses = vec![(Port::Main, main)];
    if let Some(public) = &settings.public_listen {
        addresses.push((Port::Public, parse_address("--public-listen", public)?));
    }
    Ok(addresses)
}

fn parse_address(flag: &str, text: &str) -> anyhow::Result<SocketAddr> {
    listen_address(text).map_err(|why| anyhow!("{flag} {text:?} {why}"))
}

/// Parses an address to listen on. `localhost` is 127.0.0.1, whatever the resolver says.
pub fn listen_address(text: &str) -> Result<SocketAddr, &'static str> {
    let parsed = match text.split_once(':') {
        Some((host, port)) if host.eq_ignore_ascii_case("localhost") => format!("127.0.0.1:{port}").parse(),
        _ => text.parse(),
    };
    parsed.or(Err("is not an IP address and a port, such as 127.0.0.1:8080, localhost:8080 or [::1]:8080"))
}

/// Only a server that listens on nothing but loopback can do without an admin key.
fn check_admin_key(
    settings: &ServerSettings,
    addresses: &[(Port, SocketAddr)],
    kafka: &BrokerConfig,
) -> anyhow::Result<()> {
    if let Some(key) = settings.admin_key.as_ref().map(Redacted::reveal) {
        ensure!(
            key.len() >= 16 && key.bytes().all(|b| b.is_ascii_graphic()),
            "--admin-key must have at least 16 characters. Clients send it in a header, so only ASCII letters, digits \
             and punctuation are allowed"
        );
        ensure!(
            !dibs_keys::Token::has_form(key),
            "--admin-key (DIBS_ADMIN_KEY) is a key from `dibs key create`. As the server's own key, it would outlive its \
             revocation and its role. Give the server another one: DIBS_ADMIN_KEY=$(openssl rand -hex 16) dibs serve. \
             The keys that you have created keep working"
        );
        return Ok(());
    }

    let of_http = addresses.iter().filter(|(_, address)| !address.ip().is_loopback());
    let of_kafka = kafka.listeners.iter().filter(|listener| !listener.is_loopback());
    let mut open = of_http.map(|(_, address)| address.to_string()).chain(of_kafka.map(ToString::to_string));
    match open.next() {
        Some(address) => bail!(
            "other machines can reach {address}, and without an admin key every caller is an admin: set --admin-key (or \
             DIBS_ADMIN_KEY) to the output of `openssl rand -hex 16`, or listen on 127.0.0.1"
        ),
        None => Ok(()),
    }
}

/// Collects Kafka broker settings from a file, from `NAME=VALUE` texts and from the listen address.
///
/// If a name occurs more than once, the last value applies.
pub fn kafka_settings(
    file: Option<&Path>,
    pairs: &[impl AsRef<str>],
    listen: Option<&str>,
) -> anyhow::Result<Vec<(String, String)>> {
    let mut settings = Vec::new();
    if let Some(file) = file {
        settings.extend(read_properties("the broker settings", Some(file))?);
    }
    for (number, pair) in (1..).zip(pairs) {
        // The error does not quote the text, because it may contain a password.
        let (name, value) = pair
            .as_ref()
            .split_once('=')
            .with_context(|| format!("Kafka setting {number} on the command line is not NAME=VALUE"))?;
        settings.push((name.trim().to_owned(), value.trim().to_owned()));
    }
    if let Some(listen) = listen {
        settings.push(("listeners".to_owned(), format!("PLAINTEXT://{listen}")));
    }
    Ok(settings)
}

/// The broker settings of a server.
fn server_kafka_settings(settings: &ServerSettings) -> anyhow::Result<Vec<(String, String)>> {
    let mut pairs = kafka_settings(
        settings.kafka_config.as_deref(),
        &settings.kafka_set,
        settings.kafka_listen.as_deref(),
    )?;
    if settings.test_clock && !pairs.is_empty() {
        let (name, value) = test_clock::APPEND_TIME;
        pairs.insert(0, (name.to_owned(), value.to_owned()));
    }
    Ok(pairs)
}

/// Validates the Kafka settings of a server. Returns `None` if there are none.
fn broker_config(settings: &[(String, String)]) -> anyhow::Result<Option<BrokerConfig>> {
    if settings.is_empty() {
        return Ok(None);
    }
    if !settings.iter().any(|(name, _)| name == "listeners") {
        bail!(
            "Kafka settings need an address for Kafka clients: set --kafka-listen or the setting listeners"
        );
    }
    let config = BrokerConfig::new(settings.iter().map(|(name, value)| (name, value)))?;
    if let Some(open) = config.listeners.iter().find(|l| !l.is_loopback() && !l.protocol.sasl) {
        bail!(
            "anyone who can reach {open} could write commands to {CLAIMS_TOPIC}, for example to create or close \
             campaigns: listen on 127.0.0.1, or require a login (a SASL_SSL listener)"
        );
    }
    Ok(Some(config))
}

/// Returns the password for the ledger, from a setting or from a file.
pub fn ledger_password(text: Option<&str>, file: Option<&Path>) -> anyhow::Result<Option<Password>> {
    match (text, file) {
        (Some(_), Some(_)) => bail!("--ledger-password and --ledger-password-file exclude each other"),
        (text, None) => Ok(text.map(Password::from)),
        (None, Some(file)) => read_password("--ledger-password-file", file).map(Some),
    }
}

/// Parses `500`, `500/s` or `unlimited`. Returns coupons per second, or `None` for no limit.
fn parse_issue_rate(text: &str) -> anyhow::Result<Option<u64>> {
    if text == "unlimited" {
        return Ok(None);
    }
    match text.strip_suffix("/s").unwrap_or(text).parse() {
        Ok(rate) if rate > 0 => Ok(Some(rate)),
        _ => {
            bail!("--issue-rate {text:?} is not a number of coupons per second, such as 500/s, or unlimited")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error_of(settings: ServerSettings) -> String {
        ServerConfig::new(settings).map(|_| ()).unwrap_err().to_string()
    }

    #[test]
    fn public_addresses_require_a_strong_admin_key() {
        let public = ServerSettings { listen: Some("0.0.0.0:8080".into()), ..Default::default() };
        assert!(error_of(public.clone()).contains("set --admin-key"));
        let strong =
            ServerSettings { admin_key: Some("0123456789abcdef".to_owned().into()), ..public.clone() };
        assert!(ServerConfig::new(strong).is_ok());
        let weak = ServerSettings { admin_key: Some("short".to_owned().into()), ..public };
        assert!(error_of(weak).contains("at least 16"));
    }

    #[test]
    fn a_created_key_cannot_be_the_admin_key_because_it_could_not_be_revoked() {
        let with_key =
            |key: &str| ServerSettings { admin_key: Some(key.to_owned().into()), ..Default::default() };
        assert!(error_of(with_key(dibs_keys::Token::random().reveal())).contains("revocation"));
        assert!(ServerConfig::new(with_key("dibs_key_of_our_own_making")).is_ok());
    }

    #[test]
    fn demo_users_need_a_loopback_address_and_exclude_real_users() {
        let demo = ServerSettings { demo_users: true, ..Default::default() };
        assert!(ServerConfig::new(demo.clone()).is_ok());
        let public = ServerSettings {
            listen: Some("0.0.0.0:8080".into()),
            admin_key: Some("0123456789abcdef".to_owned().into()),
            ..demo.clone()
        };
        assert!(error_of(public).contains("Listen on 127.0.0.1"));
        assert!(error_of(ServerSettings { user_header: Some("x-user".into()), ..demo }).contains("excludes"));
    }

    #[test]
    fn a_public_address_needs_users_that_cannot_name_themselves() {
        let keyless = ServerSettings { public_listen: Some("0.0.0.0:8081".into()), ..Default::default() };
        assert!(error_of(ServerSettings { links_only: true, ..keyless.clone() }).contains("set --admin-key"));

        let public = ServerSettings { admin_key: Some("0123456789abcdef".to_owned().into()), ..keyless };
        assert!(
            error_of(ServerSettings { demo_users: true, ..public.clone() }).contains("Listen on 127.0.0.1")
        );
        assert!(ServerConfig::new(public.clone()).is_ok());
        assert!(ServerConfig::new(ServerSettings { user_header: Some("x-user".into()), ..public }).is_ok());
    }

    #[test]
    fn settings_of_jwts_are_refused_where_they_have_no_effect() {
        let none = ServerSettings::default;
        assert!(
            error_of(ServerSettings { jwt_user_claim: Some("id".into()), ..none() })
                .contains("need --jwt-key")
        );
        assert!(error_of(ServerSettings { jwt_hmac_secret_base64: true, ..none() }).contains("secret-file"));
    }

    #[test]
    fn errors_contain_an_example_of_a_valid_value() {
        let rate = ServerSettings { issue_rate: Some("fast".into()), ..Default::default() };
        assert!(error_of(rate).contains("such as 500/s"));
        let kafka =
            |pair: &str| ServerSettings { kafka_set: vec![pair.to_owned().into()], ..Default::default() };
        assert!(error_of(kafka("num.partitions=4")).contains("--kafka-listen"));
        assert!(error_of(kafka("num.partitions")).contains("NAME=VALUE"));
        assert!(error_of(kafka("listeners=PLAINTEXT://dibs.example.com:0")).contains("127.0.0.1"));
        assert!(
            ServerConfig::new(kafka("listeners=PLAINTEXT://[::1]:0")).unwrap().kafka.listeners.len() == 1
        );
        let listen = ServerSettings { listen: Some("localhost".into()), ..Default::default() };
        assert!(error_of(listen).contains("127.0.0.1:8080"));
        assert_eq!(parse_issue_rate("500/s").unwrap(), Some(500));
        assert_eq!(parse_issue_rate("unlimited").unwrap(), None);
    }

    #[test]
    fn a_file_takes_localhost_and_values_without_quotes() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("dibs.toml");
        std::fs::write(&file, "listen = 'localhost:8080'\nissue_rate = 500\nconfirm_time = 2030-05-01")
            .unwrap();
        assert!(shared_flags(&file).unwrap().contains(&("url", "http://127.0.0.1:8080".into())));
        let config = ConfigSource::new(ServerSettings::default(), Some(file)).load().unwrap().validated;
        assert_eq!((config.listen[0].0, config.flow.issue_rate), (([127, 0, 0, 1], 8080).into(), Some(500)));
        assert!(config.confirmed_time.is_some());
    }

    #[test]
    fn flags_override_the_file_and_the_file_overrides_defaults() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("dibs.toml");
        std::fs::write(&file, "listen = \"127.0.0.1:1\"\nissue_rate = \"7\"\n").unwrap();
        let flags = ServerSettings { listen: Some("127.0.0.1:2".into()), ..Default::default() };
        let source = ConfigSource { settings: flags, config: Some(file.clone()) };
        let config = source.load().unwrap().validated;
        assert_eq!(config.listen[0].0.port(), 2);
        assert_eq!(config.flow.issue_rate, Some(7));
        assert!(!config.listen[0].1.capacity.is_fixed);
        std::fs::write(&file, "lisen = \"127.0.0.1:1\"\n").unwrap();
        let error = format!("{:#}", source.read().unwrap_err());
        assert!(error.contains("lisen"), "{error}");
    }
}
