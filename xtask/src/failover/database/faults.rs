//! What `cargo xtask failover database` does to the nodes and their database.

use std::{
    fs, thread,
    time::{Duration, Instant},
};

use anyhow::{Context, ensure};
use rustix::process::Signal;

use super::{Cluster, NODES};
use crate::server::Server;

/// The node that the faults hit.
const VICTIM: usize = 0;
/// Longer than a lease, the time limit of a statement, and that of an append.
const LONG_OUTAGE: Duration = Duration::from_secs(12);
const TAKE_OVER_TIMEOUT: Duration = Duration::from_secs(120);

pub(super) struct Fault {
    pub(super) name: &'static str,
    pub(super) is_quick: bool,
    /// Whether every request must succeed at one of two nodes.
    pub(super) is_invisible: bool,
    /// Whether the load may cancel reservations.
    pub(super) allows_cancel: bool,
    /// Returns how long the coupons of the victim have waited, if it was away.
    pub(super) run: fn(&mut Cluster) -> anyhow::Result<Option<Duration>>,
}

const DEFAULT: Fault =
    Fault { name: "none", is_quick: false, is_invisible: true, allows_cancel: true, run: |_| Ok(None) };

/// Its campaigns are created by the earlier release, whose nodes stop at a `cancel` of a new one
/// (docs/upgrading.md).
pub(super) const UPGRADE: Fault =
    Fault { name: "rolling upgrade of the nodes", allows_cancel: false, run: restart_nodes, ..DEFAULT };

pub(super) const FAULTS: [Fault; 9] = [
    DEFAULT,
    Fault { name: "kill -9 of a node, which loses its disk", is_quick: true, run: destroy_node, ..DEFAULT },
    Fault { name: "kill -9 of a node, which keeps its disk", run: kill_node, ..DEFAULT },
    Fault { name: "a node is suspended for 12 s", is_invisible: false, run: suspend_node, ..DEFAULT },
    Fault { name: "a node is cut off for 12 s", is_invisible: false, run: cut_off_node, ..DEFAULT },
    Fault { name: "20 responses of the database are lost", is_quick: true, run: lose_responses, ..DEFAULT },
    Fault { name: "rolling restart of the nodes", run: restart_nodes, ..DEFAULT },
    Fault {
        name: "the database crashes and restarts",
        is_invisible: false,
        run: restart_database,
        ..DEFAULT
    },
    // The last one, because it uses up the replica.
    Fault {
        name: "the database fails over to its replica",
        is_quick: true,
        is_invisible: false,
        run: fail_over,
        ..DEFAULT
    },
];

fn destroy_node(cluster: &mut Cluster) -> anyhow::Result<Option<Duration>> {
    cluster.take_node(VICTIM)?.kill()?;
    fs::remove_dir_all(cluster.data(VICTIM))?;
    let waited = await_take_over(cluster)?;
    cluster.start_node(VICTIM)?;
    Ok(Some(waited))
}

fn kill_node(cluster: &mut Cluster) -> anyhow::Result<Option<Duration>> {
    cluster.take_node(VICTIM)?.kill()?;
    cluster.start_node(VICTIM).map(|()| None)
}

fn suspend_node(cluster: &mut Cluster) -> anyhow::Result<Option<Duration>> {
    cluster.node(VICTIM).signal(Signal::STOP)?;
    let waited = await_take_over(cluster)?;
    thread::sleep(LONG_OUTAGE.saturating_sub(waited));
    cluster.node(VICTIM).signal(Signal::CONT)?;
    Ok(Some(waited))
}

/// The users still reach the node.
fn cut_off_node(cluster: &mut Cluster) -> anyhow::Result<Option<Duration>> {
    cluster.proxies[VICTIM].set_cut(true);
    let waited = await_take_over(cluster)?;
    thread::sleep(LONG_OUTAGE.saturating_sub(waited));
    cluster.proxies[VICTIM].set_cut(false);
    Ok(Some(waited))
}

fn lose_responses(cluster: &mut Cluster) -> anyhow::Result<Option<Duration>> {
    for proxy in cluster.proxies.iter().cycle().take(20) {
        proxy.drop_next_response();
        thread::sleep(Duration::from_millis(100));
    }
    Ok(None)
}

fn restart_nodes(cluster: &mut Cluster) -> anyhow::Result<Option<Duration>> {
    for number in 0..NODES {
        cluster.take_node(number)?.stop()?;
        cluster.start_node(number)?;
        // As a load balancer needs a health check before it uses the node again.
        thread::sleep(Duration::from_secs(1));
    }
    Ok(None)
}

fn restart_database(cluster: &mut Cluster) -> anyhow::Result<Option<Duration>> {
    cluster.servers.crash()?;
    thread::sleep(Duration::from_secs(2));
    cluster.servers.restart().map(|()| None)
}

fn fail_over(cluster: &mut Cluster) -> anyhow::Result<Option<Duration>> {
    cluster.servers.crash()?;
    cluster.servers.promote()?;
    cluster.proxies.iter().try_for_each(|proxy| proxy.redirect(&cluster.servers.url)).map(|()| None)
}

/// Waits until the ledger has passed the victim in every partition. Returns how long that took.
fn await_take_over(cluster: &Cluster) -> anyhow::Result<Duration> {
    let (began, other) = (Instant::now(), cluster.node(VICTIM + 1));
    // The victim may have been ahead of the other node.
    thread::sleep(Duration::from_millis(500));
    let goals = offsets(other, "dibs_decided_offset{")?;
    while offsets(other, "dibs_issued_offset{")?.iter().zip(&goals).any(|(issued, goal)| issued < goal) {
        ensure!(began.elapsed() < TAKE_OVER_TIMEOUT, "no other node writes the coupons");
        thread::sleep(Duration::from_millis(100));
    }
    Ok(began.elapsed())
}

/// The values of a metric, by partition.
fn offsets(node: &Server, metric: &str) -> anyhow::Result<Vec<u64>> {
    let metrics = node.connect()?.text("/metrics")?;
    let mut lines = Vec::from_iter(metrics.lines().filter(|line| line.starts_with(metric)));
    ensure!(!lines.is_empty(), "the node has no metric {metric}");
    lines.sort_unstable();
    lines.iter().map(|line| Ok(line.rsplit(' ').next().context("a metric has no value")?.parse()?)).collect()
}
