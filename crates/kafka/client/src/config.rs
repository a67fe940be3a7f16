//! Validated settings for connections and producers.

use std::{fmt, str::FromStr, sync::Arc, time::Duration};

use tokio::io::DuplexStream;

use crate::{
    ClientError, Properties,
    sasl::{Credentials, Mechanism},
    tls::{Tls, TlsSettings},
};

/// Addresses, timeouts and security settings for the connections to a cluster.
#[derive(Clone, Debug)]
pub struct ClientConfig {
    /// Bootstrap addresses, each `HOST:PORT`.
    pub bootstrap: Vec<String>,
    /// Client id, used by the broker in logs and quotas.
    pub client_id: String,
    /// Limit for connecting and logging in (`socket.connection.setup.timeout.ms`).
    pub connect_timeout: Duration,
    /// Limit for one request (`request.timeout.ms`).
    pub request_timeout: Duration,
    /// Limit for a call with all its retries (`default.api.timeout.ms`).
    pub api_timeout: Duration,
    /// How often producers and fetchers look for new leaders and partitions without an error
    /// (`metadata.max.age.ms`).
    pub metadata_max_age: Duration,
    pub(crate) tls: Option<Tls>,
    pub(crate) credentials: Option<Credentials>,
    pub(crate) in_process: Option<InProcess>,
}

/// Opens connections to a broker in the same process.
#[derive(Clone)]
pub(crate) struct InProcess(pub(crate) Arc<dyn Fn() -> DuplexStream + Send + Sync>);

impl fmt::Debug for InProcess {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("InProcess")
    }
}

impl ClientConfig {
    /// Takes the connection settings out of `properties`. The comma-separated `bootstrap` addresses replace
    /// `bootstrap.servers`.
    ///
    /// # Errors
    /// [`ClientError::Config`] for invalid or unsupported settings, and if there is no bootstrap address.
    pub fn new(bootstrap: Option<&str>, properties: &mut Properties) -> Result<ClientConfig, ClientError> {
        let from_file = properties.take("bootstrap.servers");
        let servers = bootstrap.map(str::to_owned).or(from_file).unwrap_or_default();
        let bootstrap = parse_bootstrap(&servers)?;

        let connect_timeout = take_millis(properties, "socket.connection.setup.timeout.ms", 10_000)?;
        let request_timeout = take_millis(properties, "request.timeout.ms", 30_000)?;
        let api_timeout = take_millis(properties, "default.api.timeout.ms", 60_000)?;
        let metadata_max_age = take_millis(properties, "metadata.max.age.ms", 300_000)?;

        let protocol = properties.take("security.protocol").unwrap_or_else(|| "PLAINTEXT".into());
        let (uses_tls, uses_sasl) = match protocol.to_ascii_uppercase().as_str() {
            "PLAINTEXT" => (false, false),
            "SSL" => (true, false),
            "SASL_PLAINTEXT" => (false, true),
            "SASL_SSL" => (true, true),
            other => {
                return Err(ClientError::Config(format!(
                    "security.protocol={other} is not one of PLAINTEXT, SSL, SASL_PLAINTEXT, SASL_SSL"
                )));
            }
        };

        // These settings are taken out even if the protocol does not use them, so that they do not count as
        // unknown.
        let tls = TlsSettings::take_from(properties)?;
        let credentials = Credentials::take_from(properties, uses_sasl)?;

        Ok(ClientConfig {
            bootstrap,
            client_id: properties.take("client.id").unwrap_or_else(|| "dibs".into()),
            connect_timeout,
            request_timeout,
            api_timeout,
            metadata_max_age,
            tls: if uses_tls { Some(tls.load()?) } else { None },
            credentials,
            in_process: None,
        })
    }

    /// Settings for a broker in the same process. `connect` opens a connection to it.
    pub fn in_process(connect: impl Fn() -> DuplexStream + Send + Sync + 'static) -> ClientConfig {
        let defaults = ClientConfig::new(Some("in-process:1"), &mut Properties::default());
        let defaults = defaults.expect("the address is valid, and there are no properties");
        ClientConfig { in_process: Some(InProcess(Arc::new(connect))), ..defaults }
    }

    /// SASL mechanism of the login, if one is configured.
    pub fn mechanism(&self) -> Option<Mechanism> {
        self.credentials.as_ref().map(|credentials| credentials.mechanism)
    }
}

/// Splits and checks comma-separated addresses. There must be at least one.
fn parse_bootstrap(servers: &str) -> Result<Vec<String>, ClientError> {
    // Checked first, because later errors quote the address.
    if servers.contains(['@', '?']) {
        return Err(ClientError::Config(
            "the address of a Kafka broker cannot contain a login or a query. Put sasl.jaas.config into the client settings".into(),
        ));
    }

    let addresses = servers.split(',').map(str::trim).filter(|address| !address.is_empty());
    let addresses = addresses.map(checked_address).collect::<Result<Vec<_>, _>>()?;
    if addresses.is_empty() {
        return Err(ClientError::Config("--bootstrap-server HOST:PORT is missing".into()));
    }
    Ok(addresses)
}

/// Takes a duration in ms out of `properties`.
fn take_millis(properties: &mut Properties, name: &str, default: u64) -> Result<Duration, ClientError> {
    Ok(Duration::from_millis(properties.take_as(name)?.unwrap_or(default)))
}

/// Checks that an address is `HOST:PORT`. Removes a protocol prefix such as `PLAINTEXT://`.
fn checked_address(address: &str) -> Result<String, ClientError> {
    let bare = address.rsplit("//").next().unwrap_or(address);
    match bare.rsplit_once(':') {
        Some((host, port)) if !host.is_empty() && port.parse::<u16>().is_ok() => Ok(bare.to_owned()),
        _ => Err(ClientError::Config(format!(
            "--bootstrap-server {address} is not HOST:PORT, such as 127.0.0.1:9092"
        ))),
    }
}

/// Which replicas must have a record before the broker acknowledges it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Acks {
    /// None. The broker sends no response, so errors stay unnoticed.
    None,
    /// Only the leader.
    Leader,
    /// All in-sync replicas.
    All,
}

impl Acks {
    pub(crate) fn number(self) -> i16 {
        match self {
            Acks::None => 0,
            Acks::Leader => 1,
            Acks::All => -1,
        }
    }
}

impl FromStr for Acks {
    type Err = ClientError;

    fn from_str(text: &str) -> Result<Acks, ClientError> {
        match text {
            "0" => Ok(Acks::None),
            "1" => Ok(Acks::Leader),
            "-1" | "all" => Ok(Acks::All),
            _ => Err(ClientError::Config(format!("acks={text} is not one of 0, 1, all"))),
        }
    }
}

/// Compression codec of record batches.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Codec {
    /// No compression.
    #[default]
    None,
    /// gzip.
    Gzip,
    /// snappy.
    Snappy,
    /// lz4.
    Lz4,
    /// zstd.
    Zstd,
}

impl Codec {
    pub(crate) fn number(self) -> u8 {
        self as u8
    }
}

impl FromStr for Codec {
    type Err = ClientError;

    fn from_str(text: &str) -> Result<Codec, ClientError> {
        match text.to_ascii_lowercase().as_str() {
            "none" => Ok(Codec::None),
            "gzip" => Ok(Codec::Gzip),
            "snappy" => Ok(Codec::Snappy),
            "lz4" => Ok(Codec::Lz4),
            "zstd" => Ok(Codec::Zstd),
            _ => Err(ClientError::Config(format!(
                "compression {text} is not one of none, gzip, snappy, lz4, zstd"
            ))),
        }
    }
}

/// Which records a consumer reads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Isolation {
    /// All records, including those of aborted and open transactions.
    #[default]
    ReadUncommitted,
    /// Records outside transactions and records of committed transactions, up to the last stable offset.
    ReadCommitted,
}

impl Isolation {
    pub(crate) fn number(self) -> i8 {
        self as i8
    }
}

impl FromStr for Isolation {
    type Err = ClientError;

    fn from_str(text: &str) -> Result<Isolation, ClientError> {
        match text {
            "read_uncommitted" => Ok(Isolation::ReadUncommitted),
            "read_committed" => Ok(Isolation::ReadCommitted),
            _ => Err(ClientError::Config(format!(
                "isolation level {text} is not one of read_uncommitted, read_committed"
            ))),
        }
    }
}

/// Settings of a producer. The defaults are those of Kafka 4.
#[derive(Clone, Debug)]
pub struct ProducerConfig {
    /// `acks`.
    pub acks: Acks,
    /// `compression.type`.
    pub codec: Codec,
    /// `linger.ms`: longest time that a batch waits for more records.
    pub linger: Duration,
    /// `batch.size`: size in bytes at which a batch is sent without waiting.
    pub batch_size: usize,
    /// `max.request.size`: largest record in bytes, and approximate limit for a request.
    pub max_request_size: usize,
    /// `buffer.memory`: most bytes of records that wait or are in flight.
    pub buffer_memory: usize,
    /// `max.in.flight.requests.per.connection`.
    pub max_in_flight: usize,
    /// `enable.idempotence`.
    pub idempotent: bool,
    /// `delivery.timeout.ms`: how long a batch is retried.
    pub delivery_timeout: Duration,
    /// `retry.backoff.ms`: delay before the first retry. It doubles with each further retry.
    pub retry_backoff: Duration,
    /// Whether a rejected record holds back the later ones of its partition, until the end of a flush. They
    /// fail with [`ClientError::HeldBack`]. Not a setting of Kafka's producer.
    pub holds_back: bool,
}

impl ProducerConfig {
    /// Takes the producer settings out of `properties`.
    ///
    /// # Errors
    /// [`ClientError::Config`] for invalid settings, and if `enable.idempotence=true` conflicts with `acks`
    /// or the number of requests in flight.
    pub fn new(properties: &mut Properties) -> Result<ProducerConfig, ClientError> {
        let acks = properties.take("acks").map(|acks| acks.parse()).transpose()?.unwrap_or(Acks::All);
        let max_in_flight = properties.take_as("max.in.flight.requests.per.connection")?.unwrap_or(5);

        let wants_idempotence = properties.take_as::<bool>("enable.idempotence")?;
        // A broker recognises duplicates only among a producer's last five batches.
        let allows_idempotence = acks == Acks::All && max_in_flight <= 5;
        if wants_idempotence == Some(true) && !allows_idempotence {
            return Err(ClientError::Config(
                "enable.idempotence needs acks=all and at most 5 requests in flight".into(),
            ));
        }
        if properties.take("transactional.id").is_some() {
            return Err(ClientError::Config("transactional.id is not supported by this command".into()));
        }

        let codec = properties.take("compression.type").map(|codec| codec.parse()).transpose()?;
        Ok(ProducerConfig {
            acks,
            codec: codec.unwrap_or_default(),
            linger: take_millis(properties, "linger.ms", 5)?,
            batch_size: properties.take_as("batch.size")?.unwrap_or(16 << 10),
            max_request_size: properties.take_as("max.request.size")?.unwrap_or(1 << 20),
            buffer_memory: properties.take_as("buffer.memory")?.unwrap_or(32 << 20),
            max_in_flight: std::cmp::max(max_in_flight, 1),
            idempotent: wants_idempotence.unwrap_or(allows_idempotence),
            delivery_timeout: take_millis(properties, "delivery.timeout.ms", 120_000)?,
            retry_backoff: take_millis(properties, "retry.backoff.ms", 100)?,
            holds_back: false,
        })
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn client_config_validates_bootstrap_addresses() {
        let config = |s| ClientConfig::new(Some(s), &mut Properties::default());
        let addresses = config("a:1, PLAINTEXT://b:2 ,[::1]:3").unwrap().bootstrap;
        assert_eq!(addresses, ["a:1", "b:2", "[::1]:3"]);
        for invalid in ["", "a", "a:b", ":1", "a:70000"] {
            assert_matches!(config(invalid), Err(ClientError::Config(_)), "{invalid}");
        }
    }

    #[test]
    fn idempotence_is_the_default_where_acks_and_requests_in_flight_allow_it() {
        let config = |text| ProducerConfig::new(&mut Properties::parse(text).unwrap());
        assert!(config("").unwrap().idempotent);
        assert!(!config("acks=1").unwrap().idempotent);
        assert!(!config("enable.idempotence=false").unwrap().idempotent);
        assert!(!config("max.in.flight.requests.per.connection=9").unwrap().idempotent);
        assert!(config("acks=1\nenable.idempotence=true").is_err());
        assert!(config("acks=2").is_err());
        assert!(config("linger.ms=soon").is_err());
    }
}
