//! Settings for a log that several nodes share.

use std::{path::Path, sync::Arc};

use anyhow::{Context, bail, ensure};
use dibs_api::findings::{FindingKind, Hazard};
use dibs_client::ClientConfig;
use dibs_cluster::{Brokers, Database, DatabaseLogConfig, KafkaLogConfig};
use dibs_keys::Secret;
use dibs_log::check_topic_name;
use dibs_sql::{DatabaseUrl as LedgerUrl, Password};

use super::{
    events::Destination,
    kafka_client::{read_properties, reject_unused},
    log::{KAFKA_SCHEME, LogPlace, LogSetting},
    retention::press_limits,
    settings::ServerSettings,
};

/// How a node reaches the shared log.
pub(crate) enum ClusterConfig {
    Kafka(Box<KafkaLogConfig>),
    Database(Box<DatabaseLogConfig>),
}

/// Rejects a `--log` or `--data` that would become the name of a folder by mistake.
pub(super) fn check_places(settings: &ServerSettings) -> anyhow::Result<()> {
    settings.log.as_ref().map(LogSetting::place).transpose().context("--log")?;
    let is_url = |data: &&Path| data.to_string_lossy().contains("://") && !data.exists();
    ensure!(
        settings.data.as_deref().filter(is_url).is_none(),
        "--data must be a folder. Give a URL to --log"
    );
    Ok(())
}

/// Returns how to reach the shared log. `None` if the log is in a folder.
pub(super) fn config(
    settings: &ServerSettings,
    ledger: &LedgerUrl,
    ledger_password: Option<&Password>,
    secret: Option<&Secret>,
    accepted: &[Hazard],
) -> anyhow::Result<Option<ClusterConfig>> {
    let partitions = settings.partitions.expect("has a default");

    let place = settings.log.as_ref().map(LogSetting::place).transpose()?;
    ensure!(
        settings.brokers.is_none() || matches!(place, Some(LogPlace::Database(_))),
        "--brokers is for a log in a database. Otherwise, sagas and intake topics are beside the log, so remove it"
    );

    match place {
        Some(LogPlace::Kafka(bootstrap)) => {
            let fingerprint = check_node(settings, ledger, secret)?.fingerprint();
            let client = client_config(bootstrap, settings.log_config.as_deref()).context("--log")?;
            Ok(Some(ClusterConfig::Kafka(Box::new(KafkaLogConfig { client, partitions, fingerprint }))))
        }
        Some(LogPlace::Database(url)) => {
            let client = brokers_client(settings)?;
            check_beside_database(settings, client.is_some())?;
            let secret = check_node(settings, ledger, secret)?.clone();

            // Reuse the ledger's password only if the log is in the same database.
            let password =
                if url.to_string() == ledger.to_string() { ledger_password.cloned() } else { None };
            let brokers = client.map(|client| Arc::new(Brokers::new(client, &secret)));
            let database = Database { url, password, secret };
            // The server names its data directory when it opens it.
            let name = String::new();
            let presses = press_limits(settings)?;
            let accepts_unsynced_commits = FindingKind::UnsyncedCommits.is_named_in(accepted);
            let config =
                DatabaseLogConfig { database, name, partitions, presses, accepts_unsynced_commits, brokers };
            Ok(Some(ClusterConfig::Database(Box::new(config))))
        }
        Some(LogPlace::Folder(log)) if settings.data.as_deref().is_some_and(|data| data != log) => {
            bail!(
                "--log and --data name different folders: the log is in the data directory, so set only one of them"
            )
        }
        None if settings.log_config.is_some() => bail!("--log-config needs --log kafka://HOST:PORT"),
        Some(LogPlace::Folder(_)) | None => Ok(None),
    }
}

/// Checks what every node of a cluster needs. Returns the secret.
fn check_node<'a>(
    settings: &ServerSettings,
    ledger: &LedgerUrl,
    secret: Option<&'a Secret>,
) -> anyhow::Result<&'a Secret> {
    let Some(secret) = secret else {
        bail!(
            "all nodes of a cluster need the same secret: write the output of `openssl rand -hex 32` into a file, and set \
             --secret-file"
        );
    };
    if matches!(ledger, LedgerUrl::Sqlite(_)) {
        bail!(
            "all nodes of a cluster write to the same ledger: set --ledger postgres://USER@HOST/DATABASE or \
             mysql://USER@HOST/DATABASE"
        );
    }
    if has_broker_settings(settings) {
        bail!(
            "Kafka clients connect to the cluster of --log, so --kafka-listen, --kafka-set, --kafka-config and \
             --kafka-add-scram do not apply"
        );
    }
    Ok(secret)
}

fn has_broker_settings(settings: &ServerSettings) -> bool {
    settings.kafka_listen.is_some()
        || settings.kafka_config.is_some()
        || !settings.kafka_set.is_empty()
        || !settings.kafka_add_scram.is_empty()
}

/// Returns how to reach the brokers beside a log in a database. `None` if the settings name none.
fn brokers_client(settings: &ServerSettings) -> anyhow::Result<Option<ClientConfig>> {
    let (flag, bootstrap) = match (settings.events.as_deref().map(Destination::of), &settings.brokers) {
        (Some(Destination::Brokers { .. }), Some(_)) => {
            bail!("--events names the brokers already. Remove --brokers, or give --events only its topic")
        }
        (Some(Destination::Brokers { bootstrap, .. }), None) => ("--events", bootstrap),
        (_, Some(url)) => {
            let bootstrap = url.strip_prefix(KAFKA_SCHEME).map(|rest| rest.trim_end_matches('/'));
            let bootstrap = bootstrap.filter(|bootstrap| !bootstrap.contains('/'));
            (
                "--brokers",
                bootstrap.context("--brokers must be kafka://HOST:PORT,HOST:PORT, without a topic")?,
            )
        }
        (_, None) => return Ok(None),
    };

    let mut properties = read_properties("--events-config", settings.events_config.as_deref())?;
    let client = ClientConfig::new(Some(bootstrap), &mut properties).context(flag)?;
    // If events go to these brokers, the relay takes or rejects the remaining properties.
    if settings.events.as_deref().is_none_or(|to| Destination::of(to).topics().is_empty()) {
        reject_unused("--events-config", &properties)?;
    }
    Ok(Some(client))
}

/// Rejects `--dead-letter-topic` where it would have no effect.
pub(super) fn check_dead_letter_topics(
    settings: &ServerSettings,
    cluster: Option<&ClusterConfig>,
) -> anyhow::Result<()> {
    let has_outside_brokers = match cluster {
        Some(ClusterConfig::Kafka(_)) => true,
        Some(ClusterConfig::Database(log)) => log.brokers.is_some(),
        None => false,
    };
    for topic in &settings.dead_letter_topic {
        ensure!(
            has_outside_brokers,
            "--dead-letter-topic needs a log in Kafka, or brokers beside a log in a database. Otherwise the server sees all of \
             its own dead-letter topics, so remove it"
        );
        check_topic_name(topic).with_context(|| format!("--dead-letter-topic {topic:?}"))?;
    }
    Ok(())
}

/// Rejects the settings that need topics where a log in a database has none.
fn check_beside_database(settings: &ServerSettings, has_brokers: bool) -> anyhow::Result<()> {
    const ADVICE: &str = "Name your Kafka with --events kafka://HOST:PORT/TOPIC, or with --brokers kafka://HOST:PORT. If you \
         have none, run `dibs broker`";
    ensure!(
        !has_broker_settings(settings),
        "--kafka-listen and the other --kafka settings need the log on disk, and this one is in a database. {ADVICE}"
    );
    ensure!(
        settings.log_config.is_none(),
        "--log-config needs --log kafka://HOST:PORT. For your brokers, use --events-config"
    );
    ensure!(
        has_brokers || settings.sagas.is_none(),
        "--sagas needs brokers, because the log is in a database. {ADVICE}"
    );
    ensure!(
        has_brokers
            || !matches!(settings.events.as_deref().map(Destination::of), Some(Destination::OwnTopic(_))),
        "--events names a topic, and the log is in a database. {ADVICE}"
    );
    Ok(())
}

/// The addresses of the brokers that have the log, and so the sagas. `None` if the log is in a database.
pub(super) fn addresses_beside_log(settings: &ServerSettings) -> Option<&str> {
    match settings.log.as_ref().and_then(|log| log.place().ok()) {
        Some(LogPlace::Database(_)) => None,
        Some(LogPlace::Kafka(bootstrap)) => Some(bootstrap.trim_end_matches('/')),
        Some(LogPlace::Folder(_)) | None => Some(settings.kafka_listen.as_deref().unwrap_or_default()),
    }
}

/// Tells a shop that still runs Redis for Dibs that it can stop.
pub(super) fn reject_gate(settings: &ServerSettings) -> anyhow::Result<()> {
    ensure!(
        settings.gate.is_none(),
        "the setting gate (--gate, DIBS_GATE) no longer exists, so remove it. The nodes count themselves, and need no Redis"
    );
    Ok(())
}

/// Returns how to connect to the cluster at these addresses, with the settings of a file.
pub fn client_config(bootstrap: &str, file: Option<&Path>) -> anyhow::Result<ClientConfig> {
    let mut properties = read_properties("--log-config", file)?;
    let client = ClientConfig::new(Some(bootstrap.trim_end_matches('/')), &mut properties)?;
    if let Some(acks) = properties.take("acks").filter(|acks| !matches!(acks.as_str(), "all" | "-1")) {
        bail!("--log-config: acks={acks} could lose wins. Dibs always uses acks=all, so remove this line");
    }
    reject_unused("--log-config", &properties)?;
    Ok(client)
}

#[cfg(test)]
mod tests {
    use super::{super::ServerConfig, *};

    fn read_properties(text: &str) -> Result<(), String> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, format!("security.protocol=SASL_SSL\n{text}")).unwrap();
        client_config("kafka.example:9092", Some(file.path())).map(drop).map_err(|error| error.to_string())
    }

    #[test]
    fn the_client_templates_of_confluent_cloud_are_accepted() {
        let java = "sasl.mechanism=PLAIN\nsasl.jaas.config=PlainLoginModule required username='k' password='s';\n\
                    client.dns.lookup=use_all_dns_ips\nsession.timeout.ms=45000\nacks=all\nclient.id=shop\n\
                    schema.registry.url=https://registry.example\nbasic.auth.credentials.source=USER_INFO\n\
                    basic.auth.user.info=k:s\n";
        let librdkafka =
            "sasl.mechanisms=PLAIN\nsasl.username=k\nsasl.password=s\nsession.timeout.ms=45000\n";
        assert_eq!([java, librdkafka].map(read_properties), [Ok(()), Ok(())]);
        for (line, error) in [
            ("acks=1", "could lose wins"),
            ("ssl.trustore.location=ca.pem", "is not a setting"),
            ("sasl.mechanism=AWS_MSK_IAM", "IAM authentication is not supported"),
        ] {
            assert!(read_properties(&format!("{java}{line}")).unwrap_err().contains(error), "{line}");
        }
    }

    fn with_log(log: &str) -> ServerSettings {
        ServerSettings { log: Some(log.to_owned().into()), ..Default::default() }
    }

    fn error_of(settings: &ServerSettings) -> String {
        format!("{:#}", ServerConfig::new(settings.clone()).map(|_| ()).unwrap_err())
    }

    #[test]
    fn a_cluster_needs_a_common_secret_and_ledger() {
        let mut settings = with_log("kafka://a:9092,b:9092");
        assert!(error_of(&settings).contains("--secret-file"));
        settings.secret = Some("ab".repeat(32).into());
        assert!(error_of(&settings).contains("--ledger"));
        settings.ledger = Some("postgres://dibs@127.0.0.1/dibs".to_owned().into());
        let config = ServerConfig::new(settings.clone()).unwrap();
        assert!(
            matches!(config.cluster, Some(ClusterConfig::Kafka(log)) if log.client.bootstrap == ["a:9092", "b:9092"])
        );
        settings.kafka_listen = Some("127.0.0.1:0".into());
        assert!(error_of(&settings).contains("--kafka-listen"));
    }

    #[test]
    fn a_log_in_a_folder_is_the_data_folder() {
        let settings = with_log("events");
        assert_eq!(ServerConfig::new(settings.clone()).unwrap().data.to_str(), Some("events"));
        let both = ServerSettings { data: Some("other".into()), ..settings };
        assert!(ServerConfig::new(both).is_err());
    }

    #[test]
    fn a_url_never_becomes_a_folder_and_its_password_is_not_shown() {
        for url in [
            "redis://u:marker@h/0",
            "postgress://u:marker@h/d",
            "sqlite:///tmp/log",
            "mysql://u:marker@h",
            "s3://marker",
        ] {
            let error = error_of(&with_log(url));
            assert!(error.starts_with("--log: ") && !error.contains("marker"), "{error}");
        }
        assert!(
            error_of(&ServerSettings { data: Some("postgres://h/d".into()), ..Default::default() })
                .contains("--log")
        );
        assert!(!with_log("postgres://u:marker@h/d").with_defaults().to_toml().unwrap().contains("marker"));
    }

    #[test]
    fn a_log_in_a_database_has_the_ledger_too_and_rejects_what_needs_kafka() {
        assert!(error_of(&with_log("postgres://h/shop")).contains("--secret-file"));
        let (secret, ledger_password) = (Some("ab".repeat(32).into()), Some("p".to_owned().into()));
        let node = ServerSettings { secret, ledger_password, ..with_log("postgres://h/shop") };
        let password_of = |settings: ServerSettings| match ServerConfig::new(settings).unwrap().cluster {
            Some(ClusterConfig::Database(log)) => {
                log.database.password.map(|password| password.read().unwrap())
            }
            _ => panic!("the log is not in a database"),
        };
        let config = ServerConfig::new(node.clone()).unwrap();
        assert_eq!(
            (config.ledger.to_string().as_str(), config.data.to_str()),
            ("postgres://h/shop", Some("dibs-data"))
        );
        assert_eq!(password_of(node.clone()).as_deref(), Some("p"));
        assert_eq!(
            password_of(ServerSettings { ledger: Some("mysql://other/d".to_owned().into()), ..node.clone() }),
            None
        );
        for needs_kafka in [
            ServerSettings { kafka_listen: Some("127.0.0.1:0".into()), ..node.clone() },
            ServerSettings { sagas: Some("sagas.toml".into()), ..node.clone() },
            ServerSettings { events: Some("coupons".into()), ..node.clone() },
        ] {
            assert!(error_of(&needs_kafka).contains("in a database"));
        }
    }

    #[test]
    fn a_log_in_a_database_has_the_brokers_of_the_events_or_of_their_own_setting() {
        let node = |events: Option<&str>, brokers: Option<&str>| ServerSettings {
            secret: Some("ab".repeat(32).into()),
            events: events.map(Into::into),
            brokers: brokers.map(Into::into),
            ..with_log("postgres://h/shop")
        };
        let read = |settings| {
            let config = ServerConfig::new(settings).unwrap();
            let topic = config.events.as_ref().and_then(|events| events.own_topic()).map(str::to_owned);
            (config.brokers().map(|brokers| brokers.client().bootstrap.join(",")), topic)
        };

        assert_eq!(read(node(None, None)), (None, None));
        assert_eq!(read(node(Some("kafka://a:1/wins"), None)), (Some("a:1".into()), None));
        assert_eq!(read(node(Some("off"), Some("kafka://b:1"))), (Some("b:1".into()), None));
        assert_eq!(read(node(None, Some("kafka://b:1"))), (Some("b:1".into()), Some("dibs.coupons".into())));

        assert!(error_of(&node(Some("kafka://a:1/wins"), Some("kafka://b:1"))).contains("Remove --brokers"));
        assert!(error_of(&node(None, Some("b:1"))).contains("kafka://HOST:PORT"));
        let on_disk = ServerSettings { log: None, ..node(None, Some("kafka://b:1")) };
        assert!(error_of(&on_disk).contains("--brokers is for a log in a database"));
    }

    #[test]
    fn a_leftover_gate_names_its_fix() {
        let settings =
            ServerSettings { gate: Some("redis://:marker@h".to_owned().into()), ..Default::default() };
        let error = error_of(&settings);
        assert!(error.contains("remove it") && !error.contains("marker"), "{error}");
    }
}
