//! The shop's Kafka brokers, for the sagas and intake topics of a log in a database (docs/decisions/0070).
//!
//! The names of these topics and consumer groups are fixed, so brokers serve one installation. The first
//! record of `dibs.installation` has the fingerprint of its secret.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
    mpsc,
};

use dibs_client::{ClientConfig, ClientError, Cluster, DurableTopic, TopicPartition, TopicReader};
use dibs_flow::{RemoteWriteError, SETTINGS_TOPIC, now};
use dibs_keys::Secret;
use dibs_log::batch::{BatchBuilder, DEAD_LETTER_SUFFIX, Record};
use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};
use tokio::sync::OnceCell;

use crate::ClusterError;

/// Says which installation uses the brokers.
pub const INSTALLATION_TOPIC: &str = "dibs.installation";
/// What that topic needs. Without its record, another installation could take the brokers.
pub const INSTALLATION: DurableTopic<'static> = DurableTopic { name: INSTALLATION_TOPIC, settings: &[] };
/// Key of the record with the fingerprint. `dibs.settings` has the same record.
const KEY: &[u8] = b"secret";

#[derive(Serialize, Deserialize)]
struct Owner {
    fingerprint: String,
}

/// The brokers of an installation whose log is in a database.
pub struct Brokers {
    client: ClientConfig,
    fingerprint: String,
    cluster: OnceCell<Cluster>,
    is_registered: AtomicBool,
}

impl Brokers {
    /// Does not connect yet.
    pub fn new(client: ClientConfig, secret: &Secret) -> Brokers {
        Brokers {
            client,
            fingerprint: secret.fingerprint(),
            cluster: OnceCell::new(),
            is_registered: AtomicBool::new(false),
        }
    }

    /// How to reach them.
    pub fn client(&self) -> &ClientConfig {
        &self.client
    }

    /// Whether this process has found its own fingerprint on the brokers.
    pub fn is_registered(&self) -> bool {
        self.is_registered.load(Ordering::Relaxed)
    }

    /// Connects, and records that this installation uses the brokers.
    ///
    /// # Errors
    /// [`ClusterError::OtherInstallation`] if another one does.
    pub fn register(&self) -> BoxFuture<'_, Result<Cluster, ClusterError>> {
        Box::pin(async {
            let cluster = Cluster::connect(self.client.clone()).await?;
            if read_fingerprint(&cluster, INSTALLATION_TOPIC).await?.is_none() {
                check_owner(&cluster, &self.fingerprint).await?;
                write_fingerprint(&cluster, &self.fingerprint).await?;
            }
            // Another installation may have been faster.
            check_owner(&cluster, &self.fingerprint).await?;
            self.is_registered.store(true, Ordering::Relaxed);
            Ok(cluster)
        })
    }

    /// Like [`Brokers::register`], if this installation has used the brokers before. Otherwise they have only
    /// its events, and the result is `None`.
    pub fn connect_if_own(&self) -> BoxFuture<'_, Result<Option<Cluster>, ClusterError>> {
        Box::pin(async {
            let cluster = Cluster::connect(self.client.clone()).await?;
            if find_owner(&cluster).await?.as_ref() != Some(&self.fingerprint) {
                return Ok(None);
            }
            self.register().await.map(Some)
        })
    }

    /// The connection for intake topics. The first use registers the installation.
    pub(super) async fn cluster(&self) -> Result<&Cluster, ClusterError> {
        self.cluster.get_or_try_init(|| self.register()).await
    }

    /// Writes the dead letters of an intake topic. Blocks, so call it from the runtime's blocking pool.
    pub(crate) fn write_blocking(
        self: &Arc<Brokers>,
        partition: TopicPartition,
        batch: Vec<u8>,
    ) -> Result<(), RemoteWriteError> {
        let brokers = self.clone();
        let write = async move {
            let cluster = brokers.cluster().await.map_err(RemoteWriteError::failed)?;
            write_dead_letters(cluster, &partition, batch).await
        };

        // A task ends with its runtime, so brokers that hang do not delay a stop.
        let (done, result) = mpsc::channel();
        tokio::spawn(async move { drop(done.send(write.await)) });
        result.recv().unwrap_or(Err(RemoteWriteError::Stopping))
    }
}

/// Writes to a dead-letter topic, and creates it if it is missing.
pub(super) async fn write_dead_letters(
    cluster: &Cluster,
    partition: &TopicPartition,
    batch: Vec<u8>,
) -> Result<(), RemoteWriteError> {
    let original = partition.topic.strip_suffix(DEAD_LETTER_SUFFIX).unwrap_or(&partition.topic);
    cluster.dead_letter_topic(original).await.map_err(RemoteWriteError::failed)?;
    cluster.write_batch(partition, batch.into()).await.map(drop).map_err(RemoteWriteError::failed)
}

/// Rejects brokers that another installation uses.
pub(super) async fn check_owner(cluster: &Cluster, fingerprint: &str) -> Result<(), ClusterError> {
    match find_owner(cluster).await? {
        Some(owner) if owner != fingerprint => Err(ClusterError::OtherInstallation),
        _ => Ok(()),
    }
}

/// The fingerprint of the installation that uses the brokers. One that keeps its log there has it among its
/// settings.
async fn find_owner(cluster: &Cluster) -> Result<Option<String>, ClientError> {
    match read_fingerprint(cluster, INSTALLATION_TOPIC).await? {
        Some(owner) => Ok(Some(owner)),
        None => read_fingerprint(cluster, SETTINGS_TOPIC).await,
    }
}

/// The first fingerprint in a topic.
async fn read_fingerprint(cluster: &Cluster, topic: &str) -> Result<Option<String>, ClientError> {
    // A request by name would need a permission even for a topic that does not exist.
    let all = cluster.topics(None, false).await?;
    let is_listed = all.iter().any(|found| match found {
        Ok(found) => found.name == topic,
        Err((name, _)) => name == topic,
    });
    if !is_listed {
        return Ok(None);
    }

    let topics = [cluster.topic(topic, false).await?];
    let mut reader = TopicReader::open(cluster, &topics, None, None).await?;
    let mut first: Option<Owner> = None;
    let mut has_more = true;
    while has_more && first.is_none() {
        let visit = |_: &TopicPartition, record: &Record<'_>| {
            if first.is_none() && record.key == Some(KEY) {
                first = serde_json::from_slice(record.value.unwrap_or_default()).ok();
            }
        };
        has_more = reader.read_next(visit).await?;
    }
    Ok(first.map(|owner| owner.fingerprint))
}

async fn write_fingerprint(cluster: &Cluster, fingerprint: &str) -> Result<(), ClientError> {
    INSTALLATION.ensure(cluster, 1).await?;

    let value = serde_json::to_vec(&Owner { fingerprint: fingerprint.to_owned() }).expect("it is a string");
    let mut batch = BatchBuilder::new();
    batch.push(Some(KEY), Some(&value));
    let partition = TopicPartition::new(INSTALLATION_TOPIC, 0);
    cluster.write_batch(&partition, batch.finish(now().0).into()).await.map(drop)
}
