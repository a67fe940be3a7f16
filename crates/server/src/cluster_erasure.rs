//! How a node erases in the log that it shares with others.

use std::{sync::Arc, time::Duration};

use dibs_cluster::{ClusterError, LogRewriter};
use dibs_erasure::{
    ClusterErasure, ClusterSettings, DatabaseSettings, Erased, Eraser, Request, erase_in_cluster,
    erase_in_database,
};
use dibs_flow::Flow;
use tokio::time::sleep;

use crate::config::{ClusterConfig, ServerConfig};

/// Time between two searches for an interrupted erasure. Each one connects to the database, so it is asked
/// less often.
const KAFKA_INTERVAL: Duration = Duration::from_secs(5);
const DATABASE_INTERVAL: Duration = Duration::from_secs(30);

/// Where a node erases.
#[derive(Clone)]
pub(crate) enum ErasedLog {
    Kafka(Box<ClusterSettings>),
    Database(Box<DatabaseSettings>),
}

impl ErasedLog {
    /// `None` if the log is in the data directory.
    pub(crate) fn of(config: &ServerConfig) -> Option<ErasedLog> {
        let events = config.events.as_ref().and_then(|events| events.own_topic()).map(str::to_owned);
        Some(match config.cluster.as_ref()? {
            ClusterConfig::Kafka(log) => {
                ErasedLog::Kafka(Box::new(ClusterSettings { client: log.client.clone(), events }))
            }
            ClusterConfig::Database(log) => ErasedLog::Database(Box::new(DatabaseSettings {
                database: log.database.clone(),
                brokers: log.brokers.as_ref().map(|brokers| brokers.client().clone()),
                events,
            })),
        })
    }

    pub(crate) async fn erase(
        self,
        eraser: &Eraser,
        flow: Arc<Flow>,
        request: &Request,
    ) -> anyhow::Result<Erased> {
        match self {
            ErasedLog::Kafka(settings) => erase_in_cluster(*settings, eraser, flow, request).await,
            ErasedLog::Database(settings) => erase_in_database(&settings, eraser, flow, request).await,
        }
    }

    /// Polls the shared log, and returns when it shows an erasure that was left unfinished.
    ///
    /// `may_finish` tells whether this node is the one to finish such an erasure. While it is false, the log
    /// is not polled. Errors are ignored, because other parts of the node report a log that does not respond.
    pub(crate) async fn interrupted(&self, may_finish: impl Fn() -> bool) {
        let mut cluster = None;
        loop {
            let is_interrupted = match self {
                ErasedLog::Kafka(settings) => {
                    sleep(KAFKA_INTERVAL).await;
                    if !may_finish() {
                        continue;
                    }
                    if cluster.is_none() {
                        cluster = ClusterErasure::connect(settings.client.clone()).await.ok();
                    }
                    // Check `may_finish` again, because connecting can take long.
                    match &cluster {
                        Some(cluster) if may_finish() => cluster.is_interrupted().await,
                        _ => continue,
                    }
                }
                ErasedLog::Database(settings) => {
                    sleep(DATABASE_INTERVAL).await;
                    if !may_finish() {
                        continue;
                    }
                    is_interrupted_in_database(settings).await
                }
            };

            if is_interrupted.unwrap_or(false) {
                return;
            }
        }
    }
}

/// An erasure can also have ended after the log, on the brokers.
async fn is_interrupted_in_database(settings: &DatabaseSettings) -> Result<bool, ClusterError> {
    let mut log = LogRewriter::connect(&settings.database).await?;
    if log.is_interrupted().await? {
        return Ok(true);
    }
    let partitions = log.partitions();
    drop(log);

    let Some(brokers) = settings.brokers() else { return Ok(false) };
    match ClusterErasure::beside_database(&brokers, partitions).await? {
        Some(cluster) => cluster.is_interrupted().await,
        None => Ok(false),
    }
}
