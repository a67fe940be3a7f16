//! Settings for a log in a Kafka cluster.

use std::path::Path;

use anyhow::{Context, anyhow, bail};
use dibs_client::{ClientConfig, Properties};
use dibs_cluster::{KafkaLogConfig, SharedGate};
use dibs_sql::DatabaseUrl as LedgerUrl;

use super::settings::{CLUSTER_SCHEME, ServerSettings};
use crate::text_file;

/// Returns how to connect to the cluster. `None` if the log is in a folder.
pub(super) fn config(
    settings: &ServerSettings,
    ledger: &LedgerUrl,
    has_secret: bool,
) -> anyhow::Result<Option<KafkaLogConfig>> {
    let Some(log) = &settings.log else {
        return match settings.log_config {
            Some(_) => bail!("--log-config needs --log kafka://HOST:PORT"),
            None => Ok(None),
        };
    };
    let Some(bootstrap) = log.strip_prefix(CLUSTER_SCHEME) else {
        if settings.data.as_deref().is_some_and(|data| data != log.as_str()) {
            bail!(
                "--log and --data name different folders: the log is in the data folder, so set only one of them"
            );
        }
        return Ok(None);
    };
    if !has_secret {
        bail!(
            "all nodes of a cluster need the same secret: write the output of `openssl rand -hex 32` into a file, and set \
             --secret-file"
        );
    }
    if matches!(ledger, LedgerUrl::Sqlite(_)) {
        bail!(
            "all nodes of a cluster write to the same ledger: set --ledger postgres://USER@HOST/DATABASE or \
             mysql://USER@HOST/DATABASE"
        );
    }
    if settings.kafka_listen.is_some()
        || settings.kafka_config.is_some()
        || !settings.kafka_set.is_empty()
        || !settings.kafka_add_scram.is_empty()
    {
        bail!(
            "Kafka clients connect to the cluster of --log, so --kafka-listen, --kafka-set, --kafka-config and \
             --kafka-add-scram do not apply"
        );
    }
    let client = client_config(bootstrap, settings.log_config.as_deref()).context("--log")?;
    Ok(Some(KafkaLogConfig { client, partitions: settings.partitions.expect("has a default") }))
}

/// Returns what shares the limit of claims in flight between the nodes.
pub(super) fn gate(settings: &ServerSettings) -> anyhow::Result<Option<SharedGate>> {
    let Some(url) = &settings.gate else { return Ok(None) };
    if !settings.log.as_deref().is_some_and(|log| log.starts_with(CLUSTER_SCHEME)) {
        bail!("--gate needs --log kafka://HOST:PORT: a single node has nothing to share");
    }
    let gate = SharedGate::new(url.reveal()).map_err(|error| anyhow!("--gate: {error}"))?;
    Ok(Some(gate))
}

/// Returns how to connect to the cluster at these addresses, with the settings of a file.
pub fn client_config(bootstrap: &str, file: Option<&Path>) -> anyhow::Result<ClientConfig> {
    let text = match file {
        Some(file) => text_file::read(file)?,
        None => String::new(),
    };
    let mut properties = Properties::parse(&text);
    let client = ClientConfig::new(Some(bootstrap.trim_end_matches('/')), &mut properties)?;
    match properties.names().next() {
        Some(name) => bail!("--log-config: {name} is not a setting that Dibs uses"),
        None => Ok(client),
    }
}

#[cfg(test)]
mod tests {
    use super::super::{ServerConfig, ServerSettings};

    #[test]
    fn a_cluster_needs_a_common_secret_and_ledger() {
        let error_of = |settings: &ServerSettings| {
            ServerConfig::new(settings.clone()).map(|_| ()).unwrap_err().to_string()
        };
        let mut settings = ServerSettings { log: Some("kafka://a:9092,b:9092".into()), ..Default::default() };
        assert!(error_of(&settings).contains("--secret-file"));
        settings.secret = Some("ab".repeat(32).into());
        assert!(error_of(&settings).contains("--ledger"));
        settings.ledger = Some("postgres://dibs@127.0.0.1/dibs".to_owned().into());
        let config = ServerConfig::new(settings.clone()).unwrap();
        assert_eq!(config.cluster.unwrap().client.bootstrap, ["a:9092", "b:9092"]);
        settings.kafka_listen = Some("127.0.0.1:0".into());
        assert!(error_of(&settings).contains("--kafka-listen"));
    }

    #[test]
    fn a_log_in_a_folder_is_the_data_folder() {
        let settings = ServerSettings { log: Some("events".into()), ..Default::default() };
        assert_eq!(ServerConfig::new(settings.clone()).unwrap().data.to_str(), Some("events"));
        let both = ServerSettings { data: Some("other".into()), ..settings };
        assert!(ServerConfig::new(both).is_err());
    }
}
