//! Dibs nodes with their Kafka cluster and database.

use std::{
    fs,
    net::SocketAddr,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
};

use anyhow::Context;
use tokio::runtime::Runtime;

use super::KafkaCluster;
use crate::{interop::Service, server::Server};

pub(crate) const CLAIMS_TOPIC: &str = "dibs.claims";

/// A running installation. Dropping it stops all processes.
pub(crate) struct Installation {
    /// `None` while a node is down. Stopped before the servers that the nodes use.
    nodes: Vec<Option<Server>>,
    pub(crate) kafka: KafkaCluster,
    pub(crate) database: Service,
    pub(crate) binary: PathBuf,
    /// File with the secret of all nodes.
    pub(crate) secret: PathBuf,
    /// Further flags of the nodes that start from now on.
    pub(crate) node_flags: Vec<String>,
    folder: PathBuf,
    /// Runs the clients of the Kafka cluster.
    pub(crate) runtime: Runtime,
}

impl Installation {
    /// Starts Kafka and the database. Reuses the data in the folder.
    pub(crate) fn start(binary: PathBuf, folder: &Path) -> anyhow::Result<Installation> {
        // PostgreSQL runs as another user.
        fs::set_permissions(folder, fs::Permissions::from_mode(0o755))?;
        let secret = folder.join("secret");
        if !secret.exists() {
            fs::write(&secret, "ab".repeat(32))?;
            fs::set_permissions(&secret, fs::Permissions::from_mode(0o600))?;
        }
        Ok(Installation {
            nodes: Vec::new(),
            kafka: KafkaCluster::start(&folder.join("kafka"))?,
            database: Service::postgres(folder.join("postgres"))?,
            binary,
            secret,
            node_flags: Vec::new(),
            folder: folder.to_owned(),
            runtime: Runtime::new()?,
        })
    }

    /// Starts nodes until there are `count`.
    pub(crate) fn start_nodes(&mut self, count: usize) -> anyhow::Result<()> {
        for number in self.nodes.len()..count {
            let node = self.start_node(number)?;
            self.nodes.push(Some(node));
        }
        Ok(())
    }

    /// Starts a node. A restarted node keeps its address.
    fn start_node(&self, number: usize) -> anyhow::Result<Server> {
        let path = |suffix| self.folder.join(format!("node-{number}{suffix}"));
        let address = fs::read_to_string(path(".address")).unwrap_or_else(|_| "127.0.0.1:0".into());
        let (log, secret) = (self.log_url(number)?, self.secret.display().to_string());
        let mut flags = vec!["--log", &log, "--ledger", &self.database.url, "--secret-file", &secret];
        flags.extend(["--partitions", "4"]);
        flags.extend(self.node_flags.iter().map(String::as_str));
        let server = Server::start_at(&self.binary, &path(""), &path(".log"), &address, &flags)
            .with_context(|| fs::read_to_string(path(".log")).unwrap_or_default())?;
        fs::write(path(".address"), server.address.to_string())?;
        Ok(server)
    }

    /// Node 2 uses the second address of the Kafka cluster, so that a test can cut off this node only.
    fn log_url(&self, number: usize) -> anyhow::Result<String> {
        let bootstrap =
            if number == 2 { self.kafka.second_bootstrap()? } else { self.kafka.bootstrap.clone() };
        Ok(format!("kafka://{bootstrap}"))
    }

    pub(crate) fn node(&self, number: usize) -> &Server {
        self.nodes[number].as_ref().expect("every fault starts its nodes again")
    }

    /// The data directory of a node.
    pub(crate) fn data(&self, number: usize) -> PathBuf {
        self.folder.join(format!("node-{number}"))
    }

    pub(crate) fn node_count(&self) -> usize {
        self.nodes.len()
    }

    /// Addresses of the running nodes.
    pub(crate) fn addresses(&self) -> Vec<SocketAddr> {
        self.nodes.iter().flatten().map(|node| node.address).collect()
    }

    /// Ends a node with `end`, and starts it again at the same address.
    pub(crate) fn replace_node(
        &mut self,
        number: usize,
        end: fn(Server) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        end(self.take_node(number)?)?;
        self.restart_node(number)
    }

    /// Hands over a node that the caller ends.
    pub(crate) fn take_node(&mut self, number: usize) -> anyhow::Result<Server> {
        self.nodes[number].take().context("the node is down")
    }

    pub(crate) fn restart_node(&mut self, number: usize) -> anyhow::Result<()> {
        self.nodes[number] = Some(self.start_node(number)?);
        Ok(())
    }

    /// Waits until all replicas of the claims are in sync.
    pub(crate) fn await_replicas(&self) -> anyhow::Result<()> {
        self.runtime.block_on(self.kafka.await_replicas(CLAIMS_TOPIC))
    }

    /// Stops all nodes, and deletes their copies of the log.
    pub(crate) fn remove_nodes(&mut self) -> anyhow::Result<()> {
        for (number, node) in self.nodes.drain(..).enumerate() {
            node.map(Server::stop).transpose()?;
            fs::remove_dir_all(self.folder.join(format!("node-{number}")))?;
            // A connection of the load may take the port meanwhile.
            fs::remove_file(self.folder.join(format!("node-{number}.address")))?;
        }
        Ok(())
    }

    /// Stops the nodes in an orderly way, then everything else.
    pub(crate) fn stop(mut self) -> anyhow::Result<()> {
        self.nodes.drain(..).flatten().try_for_each(Server::stop)
    }
}
