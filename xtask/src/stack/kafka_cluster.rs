//! Three Apache Kafka nodes, each broker and controller (`interop/apache-kafka`).

use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::ensure;
use dibs_client::{ClientConfig, Cluster, NewTopic, Properties};
use rustix::process::Signal;
use tokio::time::{Instant, sleep};

use crate::interop;

/// Short timeouts, so that a new leader is elected about 3 s after a broker hangs.
const SETTINGS: [&str; 8] = [
    "broker.session.timeout.ms=3000",
    "broker.heartbeat.interval.ms=500",
    "controller.quorum.fetch.timeout.ms=1000",
    "controller.quorum.election.timeout.ms=500",
    // A follower that asks the new leader too early waits for this time. By default it is 1 s, and hides
    // differences between clients.
    "replica.fetch.backoff.ms=100",
    // Deleted records leave the disks within seconds. By default, this takes up to 6 minutes.
    "log.retention.check.interval.ms=2000",
    "log.initial.task.delay.ms=2000",
    "log.segment.delete.delay.ms=1000",
];
pub(crate) const NODES: i32 = 3;
const MIN_IN_SYNC: &str = "2";
/// How long a node may need to catch up after a restart.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(90);
/// Delay between two looks at the in-sync replicas.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// A running cluster. Dropping it stops all nodes.
pub(crate) struct KafkaCluster {
    folder: PathBuf,
    /// Addresses of all nodes, separated by commas.
    pub(crate) bootstrap: String,
}

impl KafkaCluster {
    pub(crate) fn start(folder: &Path) -> anyhow::Result<KafkaCluster> {
        let mut cluster = KafkaCluster { folder: folder.to_owned(), bootstrap: String::new() };
        let nodes = NODES.to_string();
        let arguments = [["--nodes", &nodes].as_slice(), &SETTINGS].concat();
        cluster.bootstrap = interop::run("apache-kafka", &["start"], folder, &arguments)?;
        Ok(cluster)
    }

    /// Returns the brokers with another loopback address, which only some clients use.
    pub(crate) fn second_bootstrap(&self) -> anyhow::Result<String> {
        Ok(fs::read_to_string(self.folder.join("second-bootstrap"))?.trim().to_owned())
    }

    /// Connects with default settings.
    pub(crate) async fn connect(&self) -> anyhow::Result<Cluster> {
        let config = ClientConfig::new(Some(&self.bootstrap), &mut Properties::default())?;
        Ok(Cluster::connect(config).await?)
    }

    /// Creates a topic with one partition and this leader.
    pub(crate) async fn create_topic(&self, name: &str, leader: i32) -> anyhow::Result<()> {
        let mut replicas: Vec<i32> = (1..=NODES).collect();
        // The first replica becomes the leader.
        replicas.rotate_left(leader as usize - 1);
        let topic = NewTopic {
            name: name.to_owned(),
            assignment: vec![replicas],
            configs: vec![("min.insync.replicas".to_owned(), MIN_IN_SYNC.to_owned())],
            ..NewTopic::default()
        };
        self.connect().await?.create_topic(&topic).await?;
        self.await_replicas(name).await
    }

    /// Waits until all replicas of a topic are in sync.
    pub(crate) async fn await_replicas(&self, topic: &str) -> anyhow::Result<()> {
        let cluster = self.connect().await?;
        let deadline = Instant::now() + CATCH_UP_TIMEOUT;
        while cluster.topic(topic, true).await?.partitions.iter().any(|p| p.isr.len() < NODES as usize) {
            ensure!(Instant::now() < deadline, "a replica of {topic} does not catch up");
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Sends a signal to a node.
    pub(crate) fn signal(&self, node: i32, signal: Signal) -> anyhow::Result<()> {
        interop::signal(&self.node(node), signal)
    }

    /// Shuts a node down in an orderly way.
    pub(crate) fn stop_node(&self, node: i32) -> anyhow::Result<()> {
        interop::run("apache-kafka", &["stop"], &self.node(node), &[]).map(drop)
    }

    pub(crate) fn start_node(&self, node: i32) -> anyhow::Result<()> {
        interop::run("apache-kafka", &["start"], &self.node(node), &[]).map(drop)
    }

    /// Returns the folder of a node.
    pub(crate) fn node(&self, node: i32) -> PathBuf {
        self.folder.join(node.to_string())
    }
}

impl Drop for KafkaCluster {
    fn drop(&mut self) {
        if let Err(error) = interop::run("apache-kafka", &["stop"], &self.folder, &[]) {
            eprintln!("the cluster in {} was not stopped: {error}", self.folder.display());
        }
    }
}
