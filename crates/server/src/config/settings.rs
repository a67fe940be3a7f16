//! The settings of `dibs serve` as given by flags, variables or the configuration file.

use std::{collections::BTreeSet, path::PathBuf};

use dibs_flow::FlowConfig;
use dibs_http::Timeouts;
use dibs_ledger::ServerOptions;
use dibs_log::folder::LEDGER_FILE;
use serde::{Deserialize, Serialize};

use super::{
    log::LogSetting,
    redacted::{KafkaSetting, LedgerSetting, Redacted},
};

/// Default topic of coupon events.
pub const EVENTS_TOPIC: &str = "dibs.coupons";

/// Settings of a server, not validated. `None` if a setting is not given.
#[derive(clap::Args, Deserialize, Serialize, Default, Clone, Debug)]
#[serde(deny_unknown_fields)]
pub struct ServerSettings {
    /// Data directory. It holds the log, snapshots, the secret and the ledger [default: dibs-data]
    #[arg(long, env = "DIBS_DATA", value_name = "DIR", help_heading = "Data")]
    pub data: Option<PathBuf>,

    /// Location of the event log. A folder, or for a cluster postgres://USER@HOST/DATABASE,
    /// mysql://USER@HOST/DATABASE or kafka://HOST:PORT,HOST:PORT,... [default: the data directory]
    #[arg(long, env = "DIBS_LOG", value_name = "DIR|URL", hide_env_values = true, help_heading = "Data")]
    pub log: Option<LogSetting>,

    /// File with settings for the connection to the Kafka cluster, in the format of Kafka's client.properties
    #[arg(long, env = "DIBS_LOG_CONFIG", value_name = "FILE", help_heading = "Data")]
    pub log_config: Option<PathBuf>,

    /// Kafka brokers for sagas and intake topics, if the log is in a database: kafka://HOST:PORT,HOST:PORT
    /// [default: those of --events]
    #[arg(long, env = "DIBS_BROKERS", value_name = "URL", help_heading = "Data")]
    pub brokers: Option<String>,

    /// Address of the HTTP API. Port 0 selects a free port [default: 127.0.0.1:8080]
    #[arg(long, env = "DIBS_LISTEN", value_name = "ADDR:PORT", help_heading = "Network")]
    #[serde(default, deserialize_with = "unquoted_text")]
    pub listen: Option<String>,

    /// Separate address for customers. Serves only event pages, the status of a campaign, and their own
    /// claims [default: none]
    #[arg(long, env = "DIBS_PUBLIC_LISTEN", value_name = "ADDR:PORT", help_heading = "Network")]
    #[serde(default, deserialize_with = "unquoted_text")]
    pub public_listen: Option<String>,

    /// Address at which customers reach this server, such as `https://events.example.com`. Shared and
    /// personal links begin with it [default: the url of each page]
    #[arg(long, env = "DIBS_PUBLIC_URL", value_name = "URL", help_heading = "Network")]
    pub public_url: Option<String>,

    /// Serve HTTPS with the certificate in this PEM file, followed by its chain. Read again when it changes.
    /// Beside --public-listen, a --listen on the loopback address stays HTTP [default: HTTP]
    #[arg(long, env = "DIBS_TLS_CERT", value_name = "FILE", help_heading = "Network")]
    pub tls_cert: Option<PathBuf>,

    /// PEM file with the private key of --tls-cert, not encrypted
    #[arg(long, env = "DIBS_TLS_KEY", value_name = "FILE", help_heading = "Network")]
    pub tls_key: Option<PathBuf>,

    /// Like --tls-cert, but only for --public-listen. --listen stays HTTP, for health checks, staff and
    /// backends in a private network [default: HTTP]
    #[arg(long, env = "DIBS_PUBLIC_TLS_CERT", value_name = "FILE", help_heading = "Network")]
    pub public_tls_cert: Option<PathBuf>,

    /// PEM file with the private key of --public-tls-cert, not encrypted
    #[arg(long, env = "DIBS_PUBLIC_TLS_KEY", value_name = "FILE", help_heading = "Network")]
    pub public_tls_key: Option<PathBuf>,

    /// Address for Kafka clients, such as 127.0.0.1:9092. Port 0 selects a free port
    /// [default: no Kafka clients]
    #[arg(long, env = "DIBS_KAFKA_LISTEN", value_name = "HOST:PORT", help_heading = "Kafka clients")]
    #[serde(default, deserialize_with = "unquoted_text")]
    pub kafka_listen: Option<String>,

    /// Broker setting for Kafka clients, named as in Apache Kafka, such as num.partitions=4. Can be repeated
    #[arg(long, value_name = "NAME=VALUE", help_heading = "Kafka clients")]
    #[serde(default)]
    pub kafka_set: Vec<KafkaSetting>,

    /// File with broker settings for Kafka clients, in the format of Kafka's server.properties
    #[arg(long, env = "DIBS_KAFKA_CONFIG", value_name = "FILE", help_heading = "Kafka clients")]
    pub kafka_config: Option<PathBuf>,

    /// Create a user with a password for SCRAM logins of Kafka clients, such as
    /// SCRAM-SHA-512=[name=alice,password=secret]. Can be repeated, or have one user per line
    #[arg(
        long,
        env = "DIBS_KAFKA_ADD_SCRAM",
        hide_env_values = true,
        value_name = "MECHANISM=[…]",
        help_heading = "Kafka clients"
    )]
    #[serde(default)]
    pub kafka_add_scram: Vec<Redacted>,

    /// Database of issued coupons: sqlite:PATH, postgres://USER@HOST/DATABASE or mysql://USER@HOST/DATABASE
    /// [default: the database of --log, or ledger.db in the data directory]
    #[arg(long, env = "DIBS_LEDGER", value_name = "URL", hide_env_values = true, help_heading = "Ledger")]
    pub ledger: Option<LedgerSetting>,

    /// Whether [`ServerSettings::with_defaults`] has chosen the ledger.
    #[arg(skip)]
    #[serde(skip)]
    pub has_default_ledger: bool,

    /// Password for the ledger, and for a log in the same database. Other users of this machine can see
    /// flags, so use the variable or a file
    #[arg(
        long,
        env = "DIBS_LEDGER_PASSWORD",
        value_name = "TEXT",
        hide_env_values = true,
        help_heading = "Ledger"
    )]
    pub ledger_password: Option<Redacted>,

    /// File with the password for the ledger. It is read again for each new connection
    #[arg(
        long,
        env = "DIBS_LEDGER_PASSWORD_FILE",
        value_name = "FILE",
        conflicts_with = "ledger_password",
        help_heading = "Ledger"
    )]
    pub ledger_password_file: Option<PathBuf>,

    /// Maximum number of connections to a database server, whatever the number of partitions [default: 4]
    #[arg(long, env = "DIBS_LEDGER_CONNECTIONS", value_name = "N", help_heading = "Ledger")]
    pub ledger_connections: Option<usize>,

    /// Extra latency that a batch may add to a database transaction. Above it, Dibs writes smaller batches. 0
    /// turns this throttle off [default: 25]
    #[arg(long, env = "DIBS_LEDGER_LATENCY_MS", value_name = "MS", help_heading = "Ledger")]
    pub ledger_latency_ms: Option<u64>,

    /// TOML file that maps coupons to a table of your own. The table is in the ledger's database. `off` stops
    /// writing a table that was configured earlier. `env:NAME` reads the TOML from a variable [default: none]
    #[arg(long, env = "DIBS_COUPON_TABLE", value_name = "FILE", help_heading = "Ledger")]
    pub coupon_table: Option<PathBuf>,

    /// Destination of events such as "issued" and "sold_out". A topic of Dibs, kafka://HOST:PORT/TOPIC for
    /// your own brokers, or a webhook URL. With "off" they stay in the ledger's outbox table, for your own
    /// relay [default: dibs.coupons, or off with the log in a database and no --brokers]
    #[arg(long, env = "DIBS_EVENTS", value_name = "TOPIC|URL|off", help_heading = "Events and pages")]
    pub events: Option<String>,

    /// Neither store nor publish events. Use it if nobody reads them, because the outbox table would grow for
    /// ever
    #[arg(long, env = "DIBS_DISCARD_EVENTS", help_heading = "Events and pages")]
    #[serde(default)]
    pub discard_events: bool,

    /// File with settings for the brokers of --events or --brokers, such as TLS and SASL, in the format of
    /// Kafka's client.properties
    #[arg(long, env = "DIBS_EVENTS_CONFIG", value_name = "FILE", help_heading = "Events and pages")]
    pub events_config: Option<PathBuf>,

    /// On your own brokers, the status, the console and the API have only the dead-lettered records of the
    /// topics that Dibs uses. This adds a topic, such as refunds or mail-dlq. Can be repeated [default: none]
    #[arg(
        long,
        env = "DIBS_DEAD_LETTER_TOPIC",
        value_name = "TOPIC",
        value_delimiter = ',',
        help_heading = "Events and pages"
    )]
    #[serde(default)]
    pub dead_letter_topic: Vec<String>,

    /// Record key of events: user or campaign. Events with the same key stay in order [default: user]
    #[arg(long, env = "DIBS_EVENT_KEY", value_name = "user|campaign", help_heading = "Events and pages")]
    pub event_key: Option<String>,

    /// File with the secret that signs webhooks: whsec_ and a key in base64 (Standard Webhooks). During a
    /// rotation, list both secrets
    #[arg(long, env = "DIBS_WEBHOOK_SECRET_FILE", value_name = "FILE", help_heading = "Events and pages")]
    pub webhook_secret_file: Option<PathBuf>,

    /// PEM file with certificate authorities (CAs) to trust for the webhook [default: the system's CAs]
    #[arg(long, env = "DIBS_WEBHOOK_CA_FILE", value_name = "FILE", help_heading = "Events and pages")]
    pub webhook_ca_file: Option<PathBuf>,

    /// Address of a drand chain, from which the server fetches the seed of each draw, and draws by itself.
    /// The public one is
    /// https://api.drand.sh/52db9ba70e0cc0f6eaf7803dd07447a1f5477735fd3f661792ba94600c84e971
    /// [default: an operator draws]
    #[arg(long, env = "DIBS_BEACON", value_name = "URL", help_heading = "Events and pages")]
    pub beacon: Option<String>,

    /// File with the definitions of sagas, in TOML. `dibs saga check FILE` validates it [default: no sagas]
    #[arg(long, env = "DIBS_SAGAS", value_name = "FILE", help_heading = "Events and pages")]
    pub sagas: Option<PathBuf>,

    /// File with the name, logo, colour and texts of the shop on its event pages, in TOML
    /// [default: only the campaign's title]
    #[arg(long, env = "DIBS_EVENT_PAGE", value_name = "FILE", help_heading = "Events and pages")]
    pub event_page: Option<PathBuf>,

    /// API key with all permissions: at least 16 ASCII characters without spaces. Required unless the server
    /// listens on a loopback address
    #[arg(long, env = "DIBS_ADMIN_KEY", value_name = "KEY", hide_env_values = true, help_heading = "Logins")]
    pub admin_key: Option<Redacted>,

    /// HTTP header that contains the user's ID. Use it only behind a reverse proxy that sets this header
    #[arg(long, env = "DIBS_USER_HEADER", value_name = "NAME", help_heading = "Logins")]
    pub user_header: Option<String>,

    /// Addresses of the reverse proxies that may set --user-header, such as 10.0.1.5 or 10.0.0.0/16. Separate
    /// several with commas [default: only loopback]
    #[arg(
        long,
        env = "DIBS_TRUSTED_PROXIES",
        value_name = "ADDRESS",
        value_delimiter = ',',
        help_heading = "Logins"
    )]
    #[serde(default)]
    pub trusted_proxies: Vec<String>,

    /// Treat each browser as a user, for local testing. Uses a cookie, and needs a loopback address
    #[arg(long, env = "DIBS_DEMO_USERS", help_heading = "Logins")]
    #[serde(default)]
    pub demo_users: bool,

    /// Identify customers only by their personal links, for a shop without a login
    #[arg(long, env = "DIBS_LINKS_ONLY", help_heading = "Logins")]
    #[serde(default)]
    pub links_only: bool,

    /// Let tests move the time forward with POST /v1/clock/advance. Needs loopback addresses and a new data
    /// directory, which then works only with this flag
    #[arg(long, env = "DIBS_TEST_CLOCK", help_heading = "Data")]
    #[serde(default)]
    pub test_clock: bool,

    /// Like --test-clock, but a new data directory starts at this time, such as 2026-05-01T09:00:00+09:00. It
    /// can be in the past
    #[arg(long, env = "DIBS_TEST_CLOCK_START", value_name = "TIME", help_heading = "Data")]
    #[serde(default, deserialize_with = "unquoted_text")]
    pub test_clock_start: Option<String>,

    /// Exists only for the error that names its replacement
    #[arg(long, env = "DIBS_BACKEND_ONLY", hide = true)]
    #[serde(default, skip_serializing)]
    pub backend_only: bool,

    /// File or URL with the public keys that verify users' JWTs: a JWKS, or a PEM public key or certificate
    #[arg(long, env = "DIBS_JWT_KEY", value_name = "FILE|URL", help_heading = "Logins")]
    pub jwt_key: Option<PathBuf>,

    /// File with the secret (HS256, HS384, HS512) that verifies users' JWTs, at least 32 bytes. Replaces
    /// --jwt-key. Or put the secret itself into DIBS_JWT_HMAC_SECRET
    #[arg(long, env = "DIBS_JWT_HMAC_SECRET_FILE", value_name = "FILE", help_heading = "Logins")]
    pub jwt_hmac_secret_file: Option<PathBuf>,

    /// The file of --jwt-hmac-secret-file has the secret in base64, as for Decoders.BASE64 of Java's jjwt
    #[arg(long, env = "DIBS_JWT_HMAC_SECRET_BASE64", help_heading = "Logins")]
    #[serde(default)]
    pub jwt_hmac_secret_base64: bool,

    /// Claim of users' JWTs that contains the user's ID, such as sub, memberId or member.id. Required with a
    /// key or a secret [default: sub for an OpenID issuer]
    #[arg(long, env = "DIBS_JWT_USER_CLAIM", value_name = "NAME", help_heading = "Logins")]
    pub jwt_user_claim: Option<String>,

    /// Required issuer (iss) of users' JWTs, or several with commas between them. Without a key or a secret,
    /// the keys come from the OpenID discovery document of this URL [default: any]
    #[arg(long, env = "DIBS_JWT_ISSUER", value_name = "TEXT", help_heading = "Logins")]
    pub jwt_issuer: Option<String>,

    /// Whether an ID is the same user at all issuers. If not, users of all but the first one are ISSUER|ID
    /// [default: separate]
    #[arg(long, env = "DIBS_JWT_ISSUER_USERS", value_name = "MODE", value_parser = ["separate", "shared"], help_heading = "Logins")]
    pub jwt_issuer_users: Option<String>,

    /// JWT claims that a token must have, such as type=access. Separate several with commas. If a claim is
    /// listed twice, either value is accepted [default: none]
    #[arg(
        long,
        env = "DIBS_JWT_REQUIRE",
        value_name = "CLAIM=VALUE",
        value_delimiter = ',',
        help_heading = "Logins"
    )]
    #[serde(default)]
    pub jwt_require: Vec<String>,

    /// Required audience (aud) of users' JWTs. Separate several with commas
    /// [default: JWTs with an audience are rejected]
    #[arg(long, env = "DIBS_JWT_AUDIENCE", value_name = "TEXT", help_heading = "Logins")]
    #[serde(default, deserialize_with = "unquoted_text")]
    pub jwt_audience: Option<String>,

    /// Origins that may call the API from a browser (CORS), such as https://shop.example.com. Separate
    /// several with commas [default: none]
    #[arg(
        long,
        env = "DIBS_ALLOW_ORIGIN",
        value_name = "ORIGIN",
        value_delimiter = ',',
        help_heading = "Network"
    )]
    #[serde(default)]
    pub allow_origin: Vec<String>,

    /// Number of partitions for claims, 1 to 1000. Cannot be changed after the first start [default: 1]
    #[arg(long, env = "DIBS_PARTITIONS", value_name = "N", help_heading = "Data")]
    pub partitions: Option<u32>,

    /// Maximum number of coupons written to the ledger per second, such as 500/s, or "unlimited". A draw
    /// writes all its winners at once [default: unlimited]
    #[arg(long, env = "DIBS_ISSUE_RATE", value_name = "N/s", help_heading = "Ledger")]
    #[serde(default, deserialize_with = "unquoted_text")]
    pub issue_rate: Option<String>,

    /// Maximum delay of ledger writes under peak load, in milliseconds. Deferring them speeds up claims
    /// [default: 5000]
    #[arg(long, env = "DIBS_ISSUE_DELAY_MS", value_name = "MS", help_heading = "Ledger")]
    pub issue_delay_ms: Option<u64>,

    /// Removed in 0.9.0. It is read only to say so.
    #[arg(long, env = "DIBS_GATE", hide = true)]
    pub gate: Option<Redacted>,

    /// Maximum number of unanswered commands per partition. Further requests get status 429 [default: 65536]
    #[arg(long, env = "DIBS_IN_FLIGHT", value_name = "N", help_heading = "Load")]
    pub in_flight: Option<usize>,

    /// Milliseconds that a claim may wait for earlier claims to be decided. Then it gets status 429
    /// [default: 3000]
    #[arg(long, env = "DIBS_HOLD_MS", value_name = "MS", help_heading = "Load")]
    pub hold_ms: Option<u64>,

    /// Today's date, such as 2026-07-01, or always. A server that was stopped for more than 14 days needs it,
    /// because its clock may be wrong
    #[arg(long, env = "DIBS_CONFIRM_TIME", value_name = "DATE", help_heading = "Data")]
    #[serde(default, deserialize_with = "unquoted_text")]
    pub confirm_time: Option<String>,

    /// After a restore, resume campaigns at once. Each opened campaign withholds this many units for wins
    /// that the backup lacks [default: campaigns wait for `dibs campaign resume --missing-wins`]
    #[arg(long, env = "DIBS_MISSING_WINS", value_name = "N", help_heading = "Data")]
    pub missing_wins: Option<u64>,

    /// Force a failover from a server that is running or has stopped cleanly. A running server loses the
    /// ledger, and stops
    #[arg(long, help_heading = "Data")]
    #[serde(skip)]
    pub displace: bool,

    /// Allow these hazards, for the server and all campaigns. Each rejection ends with the name of its hazard
    #[arg(long, env = "DIBS_ACCEPT", value_name = "HAZARD", value_delimiter = ',', help_heading = "Safety")]
    #[serde(default)]
    pub accept: Vec<String>,

    /// Start although a protection of an earlier start or of the other nodes is missing, such as
    /// --tls-cert, and forget it
    #[arg(long, env = "DIBS_DROP_PROTECTIONS", help_heading = "Safety")]
    #[serde(skip)]
    pub drop_protections: bool,

    /// Maximum number of open connections of each port. Further clients wait until one is closed, or has been
    /// idle for a second [default: as many as open files and memory allow]
    #[arg(long, env = "DIBS_CONNECTIONS", value_name = "N", help_heading = "Network")]
    pub connections: Option<usize>,

    /// Maximum number of connections that watch a campaign (event streams)
    /// [default: 3/4 of --connections, or without it up to 12288]
    #[arg(long, env = "DIBS_EVENT_STREAMS", value_name = "N", help_heading = "Network")]
    pub event_streams: Option<usize>,

    /// Timeout for the first request of a connection, in milliseconds. The keep-alive timeout is 62 times as
    /// long [default: 15000]
    #[arg(long, env = "DIBS_IDLE_MS", value_name = "MS", help_heading = "Network")]
    pub idle_ms: Option<u64>,

    /// Milliseconds in which the body of a request must arrive [default: 10000]
    #[arg(long, env = "DIBS_BODY_MS", value_name = "MS", help_heading = "Network")]
    pub body_ms: Option<u64>,

    /// Milliseconds in which the body of a code import must arrive [default: 300000]
    #[arg(long, env = "DIBS_IMPORT_MS", value_name = "MS", help_heading = "Network")]
    pub import_ms: Option<u64>,

    /// After a stop signal, keep serving for this many milliseconds while /readyz returns 503, so that a load
    /// balancer can remove the node first. A second signal ends the delay [default: 0]
    #[arg(long, env = "DIBS_STOP_DELAY_MS", value_name = "MS", help_heading = "Network")]
    pub stop_delay_ms: Option<u64>,

    /// Maximum size in MB of the topic dibs.presses, which records every claim attempt. 0 records none
    /// [default: 1024]
    #[arg(long, env = "DIBS_PRESS_MB", value_name = "MB", help_heading = "Retention")]
    pub press_mb: Option<u64>,

    /// Days after which recorded claim attempts are deleted [default: 30]
    #[arg(long, env = "DIBS_PRESS_DAYS", value_name = "DAYS", help_heading = "Retention")]
    pub press_days: Option<u64>,

    /// Erase the user ids of a campaign this many days after it has closed. The server pauses for this, about
    /// once a day at most [default: never]
    #[arg(long, env = "DIBS_ERASE_AFTER_DAYS", value_name = "DAYS", help_heading = "Retention")]
    pub erase_after_days: Option<u16>,

    /// Begin that pause within an hour after this time of day, such as 04:00+09:00
    /// [default: at any quiet time]
    #[arg(long, env = "DIBS_ERASE_AT", value_name = "TIME", help_heading = "Retention")]
    #[serde(default, deserialize_with = "unquoted_text")]
    pub erase_at: Option<String>,

    /// Secret from which coupon codes and receipts are made, 64 hexadecimal digits
    /// [default: secret.key in the data folder, created at the first start]
    #[arg(long, env = "DIBS_SECRET", value_name = "HEX", hide_env_values = true, help_heading = "Data")]
    pub secret: Option<Redacted>,

    /// File with the secret. All nodes of a cluster need the same one
    #[arg(
        long,
        env = "DIBS_SECRET_FILE",
        value_name = "FILE",
        conflicts_with = "secret",
        help_heading = "Data"
    )]
    pub secret_file: Option<PathBuf>,
}

/// Reads a string that people also write as a number, a date or a time of TOML.
fn unquoted_text<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Option<String>, D::Error> {
    match toml::Value::deserialize(deserializer)? {
        toml::Value::String(text) => Ok(Some(text)),
        toml::Value::Integer(number) => Ok(Some(number.to_string())),
        toml::Value::Datetime(time) => Ok(Some(time.to_string())),
        other => {
            Err(serde::de::Error::invalid_type(serde::de::Unexpected::Other(other.type_str()), &"a string"))
        }
    }
}

impl ServerSettings {
    /// Takes each setting that is not given from `fallback`.
    pub(crate) fn or(self, fallback: ServerSettings) -> ServerSettings {
        ServerSettings {
            data: self.data.or(fallback.data),
            log: self.log.or(fallback.log),
            log_config: self.log_config.or(fallback.log_config),
            brokers: self.brokers.or(fallback.brokers),
            listen: self.listen.or(fallback.listen),
            public_listen: self.public_listen.or(fallback.public_listen),
            public_url: self.public_url.or(fallback.public_url),
            tls_cert: self.tls_cert.or(fallback.tls_cert),
            tls_key: self.tls_key.or(fallback.tls_key),
            public_tls_cert: self.public_tls_cert.or(fallback.public_tls_cert),
            public_tls_key: self.public_tls_key.or(fallback.public_tls_key),
            kafka_listen: self.kafka_listen.or(fallback.kafka_listen),
            kafka_config: self.kafka_config.or(fallback.kafka_config),
            kafka_set: if self.kafka_set.is_empty() { fallback.kafka_set } else { self.kafka_set },
            kafka_add_scram: [self.kafka_add_scram, fallback.kafka_add_scram].concat(),
            ledger: self.ledger.or(fallback.ledger),
            has_default_ledger: self.has_default_ledger,
            ledger_password: self.ledger_password.or(fallback.ledger_password),
            ledger_password_file: self.ledger_password_file.or(fallback.ledger_password_file),
            ledger_connections: self.ledger_connections.or(fallback.ledger_connections),
            ledger_latency_ms: self.ledger_latency_ms.or(fallback.ledger_latency_ms),
            coupon_table: self.coupon_table.or(fallback.coupon_table),
            events: self.events.or(fallback.events),
            discard_events: self.discard_events || fallback.discard_events,
            events_config: self.events_config.or(fallback.events_config),
            dead_letter_topic: if self.dead_letter_topic.is_empty() {
                fallback.dead_letter_topic
            } else {
                self.dead_letter_topic
            },
            event_key: self.event_key.or(fallback.event_key),
            webhook_secret_file: self.webhook_secret_file.or(fallback.webhook_secret_file),
            webhook_ca_file: self.webhook_ca_file.or(fallback.webhook_ca_file),
            beacon: self.beacon.or(fallback.beacon),
            sagas: self.sagas.or(fallback.sagas),
            event_page: self.event_page.or(fallback.event_page),
            admin_key: self.admin_key.or(fallback.admin_key),
            user_header: self.user_header.or(fallback.user_header),
            trusted_proxies: if self.trusted_proxies.is_empty() {
                fallback.trusted_proxies
            } else {
                self.trusted_proxies
            },
            demo_users: self.demo_users || fallback.demo_users,
            links_only: self.links_only || fallback.links_only,
            test_clock: self.test_clock || fallback.test_clock,
            test_clock_start: self.test_clock_start.or(fallback.test_clock_start),
            backend_only: self.backend_only || fallback.backend_only,
            jwt_key: self.jwt_key.or(fallback.jwt_key),
            jwt_hmac_secret_file: self.jwt_hmac_secret_file.or(fallback.jwt_hmac_secret_file),
            jwt_hmac_secret_base64: self.jwt_hmac_secret_base64 || fallback.jwt_hmac_secret_base64,
            jwt_user_claim: self.jwt_user_claim.or(fallback.jwt_user_claim),
            jwt_issuer: self.jwt_issuer.or(fallback.jwt_issuer),
            jwt_issuer_users: self.jwt_issuer_users.or(fallback.jwt_issuer_users),
            jwt_require: if self.jwt_require.is_empty() { fallback.jwt_require } else { self.jwt_require },
            jwt_audience: self.jwt_audience.or(fallback.jwt_audience),
            allow_origin: if self.allow_origin.is_empty() {
                fallback.allow_origin
            } else {
                self.allow_origin
            },
            partitions: self.partitions.or(fallback.partitions),
            issue_rate: self.issue_rate.or(fallback.issue_rate),
            issue_delay_ms: self.issue_delay_ms.or(fallback.issue_delay_ms),
            gate: self.gate.or(fallback.gate),
            in_flight: self.in_flight.or(fallback.in_flight),
            hold_ms: self.hold_ms.or(fallback.hold_ms),
            confirm_time: self.confirm_time.or(fallback.confirm_time),
            missing_wins: self.missing_wins.or(fallback.missing_wins),
            displace: self.displace,
            accept: if self.accept.is_empty() { fallback.accept } else { self.accept },
            drop_protections: self.drop_protections,
            connections: self.connections.or(fallback.connections),
            event_streams: self.event_streams.or(fallback.event_streams),
            idle_ms: self.idle_ms.or(fallback.idle_ms),
            body_ms: self.body_ms.or(fallback.body_ms),
            import_ms: self.import_ms.or(fallback.import_ms),
            stop_delay_ms: self.stop_delay_ms.or(fallback.stop_delay_ms),
            press_mb: self.press_mb.or(fallback.press_mb),
            press_days: self.press_days.or(fallback.press_days),
            erase_after_days: self.erase_after_days.or(fallback.erase_after_days),
            erase_at: self.erase_at.or(fallback.erase_at),
            secret: self.secret.or(fallback.secret),
            secret_file: self.secret_file.or(fallback.secret_file),
        }
    }

    /// Fills in the defaults.
    pub fn with_defaults(mut self) -> ServerSettings {
        let flow = FlowConfig::default();
        let folder = self.log.as_ref().and_then(LogSetting::folder);
        let data = self.data.get_or_insert_with(|| folder.unwrap_or("dibs-data").into()).clone();
        self.listen.get_or_insert_with(|| "127.0.0.1:8080".into());
        self.test_clock |= self.test_clock_start.is_some();

        // If the log is in a database, the ledger defaults to the same database. Without brokers, events
        // default to off, because a database has no topic for them.
        if let Some(database) = self.log.as_ref().and_then(LogSetting::as_ledger) {
            self.ledger.get_or_insert(database);
            if self.brokers.is_none() {
                self.events.get_or_insert_with(|| "off".into());
            }
        }

        self.has_default_ledger |= self.ledger.is_none();
        self.ledger.get_or_insert_with(|| data.join(LEDGER_FILE).to_string_lossy().into_owned().into());
        self.ledger_connections.get_or_insert(ServerOptions::default().connections);
        self.ledger_latency_ms.get_or_insert(25);
        self.events.get_or_insert_with(|| if self.discard_events { "off" } else { EVENTS_TOPIC }.into());
        self.event_key.get_or_insert_with(|| "user".into());

        self.partitions.get_or_insert(flow.partitions);
        self.issue_rate.get_or_insert_with(|| "unlimited".into());
        self.issue_delay_ms.get_or_insert(flow.issue_delay.as_millis() as u64);
        self.in_flight.get_or_insert(flow.in_flight);
        self.hold_ms.get_or_insert(flow.gate_wait.as_millis() as u64);
        self.event_streams = self.event_streams.or(self.connections.map(|open| open.saturating_mul(3) / 4));
        self.press_mb.get_or_insert(1_024);
        self.press_days.get_or_insert(30);

        let timeouts = Timeouts::default();
        self.idle_ms.get_or_insert(timeouts.idle.as_millis() as u64);
        self.body_ms.get_or_insert(timeouts.body.as_millis() as u64);
        self.import_ms.get_or_insert(timeouts.import.as_millis() as u64);
        self
    }

    /// Returns the settings as a configuration file, without secrets.
    pub fn to_toml(&self) -> anyhow::Result<String> {
        // JSON strings, numbers and arrays are valid TOML, except for the DEL character.
        let values = serde_json::to_value(self)?;
        let set = values.as_object().into_iter().flatten().filter(|(_, value)| !value.is_null());
        Ok(set.map(|(name, value)| format!("{name} = {value}\n").replace('\x7f', "\\u007f")).collect())
    }

    /// Returns the names of the settings whose values differ from those in `other`.
    pub(crate) fn differences(&self, other: &ServerSettings) -> BTreeSet<String> {
        // TOML cannot contain a path that is not UTF-8. Then only the secrets below are compared.
        let table = |settings: &ServerSettings| -> toml::Table {
            settings.to_toml().ok().and_then(|text| text.parse().ok()).unwrap_or_default()
        };

        let ours = table(self);
        let theirs = table(other);
        let names = ours.keys().chain(theirs.keys());
        let mut different: BTreeSet<String> =
            names.filter(|name| ours.get(*name) != theirs.get(*name)).cloned().collect();

        // The TOML form redacts secrets, so the tables cannot show that one has changed. Compare them
        // directly.
        let secrets = [
            ("admin_key", self.admin_key != other.admin_key),
            ("log", self.log != other.log),
            ("ledger", self.ledger != other.ledger),
            ("ledger_password", self.ledger_password != other.ledger_password),
            ("secret", self.secret != other.secret),
            ("kafka_set", self.kafka_set != other.kafka_set),
            ("kafka_add_scram", self.kafka_add_scram != other.kafka_add_scram),
        ];
        different
            .extend(secrets.into_iter().filter(|(_, differs)| *differs).map(|(name, _)| name.to_owned()));
        different
    }
}
