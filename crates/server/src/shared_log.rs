//! The log that the nodes of a cluster share, wherever it is.

use std::{path::Path, sync::Arc};

use anyhow::bail;
use dibs_client::ClientConfig;
use dibs_cluster::{ClusterError, DatabaseLog, DatabaseLogConfig, KafkaLog};
use dibs_flow::{Flow, FlowError, RemoteLog, intake::IntakeTopics};
use dibs_log::Store;

use crate::{config::ClusterConfig, data, database_restore::save_forked_wins};

/// The connection of a node to the shared log.
pub(crate) enum SharedLog {
    Kafka(Arc<KafkaLog>, Box<ClientConfig>),
    Database(Arc<DatabaseLog>),
}

impl SharedLog {
    /// Replaces advice that is meant for a data directory.
    pub(crate) fn explain(&self, error: FlowError) -> anyhow::Error {
        match error {
            // Another installation has started on these brokers at the same time.
            FlowError::Secret(_) if self.database().is_none() => ClusterError::OtherInstallation.into(),
            error => error.into(),
        }
    }

    /// Connects, and copies into `store` what the pipeline needs to start. `folder` is the path of `store`.
    pub(crate) async fn connect(
        store: Arc<Store>,
        folder: &Path,
        config: ClusterConfig,
    ) -> anyhow::Result<SharedLog> {
        Ok(match config {
            ClusterConfig::Kafka(config) => {
                let client = Box::new(config.client.clone());
                SharedLog::Kafka(KafkaLog::connect(store, *config).await?, client)
            }
            ClusterConfig::Database(config) => {
                let secret = config.database.secret.clone();
                let config = DatabaseLogConfig { name: data::name_of(folder), ..*config };
                match DatabaseLog::connect(store.clone(), config).await {
                    Ok(log) => SharedLog::Database(log),
                    Err(error @ ClusterError::Forked) => {
                        bail!("{error}. {}", save_forked_wins(&store, &secret, folder)?)
                    }
                    Err(error) => {
                        // A node that waits opens the folder again.
                        store.close()?;
                        return Err(error.into());
                    }
                }
            }
        })
    }

    pub(crate) fn remote(&self) -> Arc<dyn RemoteLog> {
        match self {
            SharedLog::Kafka(log, _) => log.clone(),
            SharedLog::Database(log) => log.clone(),
        }
    }

    /// How to reach the Kafka cluster that has the log.
    pub(crate) fn kafka(&self) -> Option<&ClientConfig> {
        match self {
            SharedLog::Kafka(_, client) => Some(client),
            SharedLog::Database(_) => None,
        }
    }

    pub(crate) fn database(&self) -> Option<&DatabaseLog> {
        match self {
            SharedLog::Kafka(..) => None,
            SharedLog::Database(log) => Some(log),
        }
    }

    pub(crate) fn intake_topics(&self) -> Arc<dyn IntakeTopics> {
        match self {
            SharedLog::Kafka(log, _) => Arc::new(log.intake_topics()),
            SharedLog::Database(log) => log.intake_topics(),
        }
    }

    pub(crate) fn attach(&self, flow: &Arc<Flow>) {
        match self {
            SharedLog::Kafka(log, _) => log.attach(flow),
            SharedLog::Database(log) => log.attach(flow),
        }
    }

    /// Waits until an erasure has replaced the log.
    pub(crate) async fn outdated(&self) {
        match self {
            SharedLog::Kafka(log, _) => log.outdated().await,
            SharedLog::Database(log) => log.outdated().await,
        }
    }

    /// Lets the other nodes take over. Call it after [`Flow::stop`].
    pub(crate) async fn stop(&self) {
        match self {
            SharedLog::Kafka(log, _) => log.stop().await,
            SharedLog::Database(log) => log.stop().await,
        }
    }
}
