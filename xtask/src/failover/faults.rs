//! What `cargo xtask failover nodes` does to the installation.

use std::{process::Command, thread, time::Duration};

use anyhow::{Context, ensure};
use rustix::process::Signal;

use crate::{
    disk_full::fill,
    kafka::Kafka,
    load::Campaign,
    server::Server,
    stack::{CLAIMS_TOPIC, Installation, NODES},
};

/// Consumer group that shares the partitions between the issuers.
const ISSUERS: &str = "dibs-issuer";
/// How long a killed broker stays away. Longer than the election of a new leader.
const OUTAGE: Duration = Duration::from_secs(8);
/// Broker with its own disk.
const SMALL_DISK: i32 = NODES;

pub(super) struct Fault {
    pub(super) name: &'static str,
    pub(super) is_quick: bool,
    /// Fills a mounted disk or changes a route.
    pub(super) needs_root: bool,
    pub(super) campaigns: fn(&str) -> Vec<Campaign>,
    /// The load continues until the clients have sent this number of claims. Then all coupons must be gone.
    pub(super) claims: u64,
    /// Runs before the load starts.
    pub(super) prepare: Step,
    pub(super) run: Step,
}

type Step = fn(&mut Installation) -> anyhow::Result<()>;

const DEFAULT: Fault = Fault {
    name: "none",
    is_quick: false,
    needs_root: false,
    campaigns: |name| Campaign::trio(name, 100_000),
    claims: 0,
    prepare: |_| Ok(()),
    run: |_| Ok(()),
};

pub(super) const FAULTS: [Fault; 17] = [
    DEFAULT,
    Fault { name: "kill -9 of a partition leader", is_quick: true, run: kill_leader, ..DEFAULT },
    Fault { name: "kill -9 of a node", is_quick: true, run: kill_node, ..DEFAULT },
    Fault { name: "an issuing node stops for 12 s", is_quick: true, run: suspend_node, ..DEFAULT },
    Fault { name: "restart of the database", run: restart_database, ..DEFAULT },
    Fault { name: "rolling restart of Dibs", is_quick: true, run: restart_nodes, ..DEFAULT },
    Fault { name: "the leader hangs for 20 s", run: suspend_leader, ..DEFAULT },
    Fault { name: "two brokers fail for 10 s", run: kill_majority, ..DEFAULT },
    Fault { name: "rolling restart of Kafka", run: restart_brokers, ..DEFAULT },
    Fault { name: "kill -9 of the controller", run: kill_controller, ..DEFAULT },
    Fault { name: "kill -9 of a follower", prepare: demote_broker, run: kill_follower, ..DEFAULT },
    Fault { name: "kill -9 of the group coordinator in a rebalance", run: kill_coordinator, ..DEFAULT },
    Fault { name: "a node loses Kafka for 12 s", needs_root: true, run: cut_off_node, ..DEFAULT },
    Fault { name: "the database is locked for 5 s", run: lock_database, ..DEFAULT },
    Fault { name: "a node starts without the first bootstrap server", run: start_without_first, ..DEFAULT },
    Fault { name: "the disk of a broker is full", needs_root: true, run: fill_disk, ..DEFAULT },
    Fault {
        name: "200,000 claims for 10,000 coupons, kill -9 of a partition leader",
        campaigns: |name| Campaign::trio(name, 10_000).into_iter().take(1).collect(),
        claims: 200_000,
        run: kill_leader,
        ..DEFAULT
    },
];

/// Kills a broker, and starts it again after [`OUTAGE`].
fn kill_broker(installation: &Installation, broker: i32) -> anyhow::Result<()> {
    installation.kafka.signal(broker, Signal::KILL)?;
    thread::sleep(OUTAGE);
    return_broker(installation, broker)
}

fn return_broker(installation: &Installation, broker: i32) -> anyhow::Result<()> {
    installation.kafka.start_node(broker)?;
    installation.await_replicas()
}

/// The broker that leads the first partition.
fn leader(installation: &Installation) -> anyhow::Result<i32> {
    installation.runtime.block_on(async {
        let topic = installation.kafka.connect().await?.topic(CLAIMS_TOPIC, false).await?;
        topic.partitions[0].leader.context("the partition has no leader")
    })
}

fn kill_leader(installation: &mut Installation) -> anyhow::Result<()> {
    kill_broker(installation, leader(installation)?)
}

fn kill_node(installation: &mut Installation) -> anyhow::Result<()> {
    installation.replace_node(1, Server::kill)
}

fn suspend_node(installation: &mut Installation) -> anyhow::Result<()> {
    installation.node(2).signal(Signal::STOP)?;
    thread::sleep(Duration::from_secs(12));
    installation.node(2).signal(Signal::CONT)
}

fn restart_database(installation: &mut Installation) -> anyhow::Result<()> {
    installation.database.stop()?;
    thread::sleep(Duration::from_secs(2));
    installation.database.start().map(drop)
}

fn restart_nodes(installation: &mut Installation) -> anyhow::Result<()> {
    (0..installation.node_count()).try_for_each(|number| installation.replace_node(number, Server::stop))
}

fn suspend_leader(installation: &mut Installation) -> anyhow::Result<()> {
    let leader = leader(installation)?;
    installation.kafka.signal(leader, Signal::STOP)?;
    thread::sleep(Duration::from_secs(20));
    installation.kafka.signal(leader, Signal::CONT)?;
    installation.await_replicas()
}

fn kill_majority(installation: &mut Installation) -> anyhow::Result<()> {
    for broker in 1..NODES {
        installation.kafka.signal(broker, Signal::KILL)?;
    }
    thread::sleep(Duration::from_secs(10));
    // A broker answers only when the controllers have a majority again, so both start at the same time.
    thread::scope(|scope| {
        let kafka = &installation.kafka;
        let starts: Vec<_> = (1..NODES).map(|broker| scope.spawn(move || kafka.start_node(broker))).collect();
        starts.into_iter().try_for_each(|start| start.join().expect("starting does not panic"))
    })?;
    installation.await_replicas()
}

fn restart_brokers(installation: &mut Installation) -> anyhow::Result<()> {
    for broker in 1..=NODES {
        installation.kafka.stop_node(broker)?;
        return_broker(installation, broker)?;
    }
    Ok(())
}

fn kill_controller(installation: &mut Installation) -> anyhow::Result<()> {
    let first = installation.kafka.bootstrap.split(',').next().unwrap_or_default();
    let controller = Kafka::open(first.parse()?)?.controller()?;
    kill_broker(installation, controller)
}

/// Restarts a broker. It then leads no partition until Kafka balances the leaders, which takes minutes.
fn demote_broker(installation: &mut Installation) -> anyhow::Result<()> {
    installation.kafka.stop_node(2)?;
    return_broker(installation, 2)
}

fn kill_follower(installation: &mut Installation) -> anyhow::Result<()> {
    kill_broker(installation, 2)
}

/// A node leaves the group of the issuers, its coordinator dies at once, and the node returns.
fn kill_coordinator(installation: &mut Installation) -> anyhow::Result<()> {
    let coordinator = installation.runtime.block_on(async {
        let group = installation.kafka.connect().await?.describe_group(ISSUERS).await?;
        anyhow::Ok(group.coordinator)
    })?;
    let node = installation.take_node(1)?;
    node.signal(Signal::TERM)?;
    installation.kafka.signal(coordinator, Signal::KILL)?;
    node.stop()?;
    installation.restart_node(1)?;
    thread::sleep(OUTAGE);
    return_broker(installation, coordinator)
}

/// The users still reach the node.
fn cut_off_node(installation: &mut Installation) -> anyhow::Result<()> {
    let bootstrap = installation.kafka.second_bootstrap()?;
    let address = bootstrap.split(':').next().unwrap_or_default();
    route("add", address)?;
    thread::sleep(Duration::from_secs(12));
    route("del", address)?;
    installation.node(2).await_ready()
}

/// Adds or deletes a route that drops all packets to a loopback address. Established connections hang.
fn route(action: &str, address: &str) -> anyhow::Result<()> {
    let mut command = Command::new("ip");
    command.args(["route", action, "unreachable", address, "table", "local"]);
    ensure!(command.status()?.success(), "{command:?} failed");
    Ok(())
}

fn lock_database(installation: &mut Installation) -> anyhow::Result<()> {
    // In another order than the ledger's, the database could end this transaction as a deadlock.
    let lock = "BEGIN; LOCK TABLE progress, coupons; SELECT pg_sleep(5); ROLLBACK";
    let output = Command::new("psql").args([&installation.database.url, "-q", "-c", lock]).output()?;
    ensure!(output.status.success(), "psql: {}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}

fn start_without_first(installation: &mut Installation) -> anyhow::Result<()> {
    installation.kafka.stop_node(1)?;
    installation.replace_node(1, Server::stop)?;
    return_broker(installation, 1)
}

fn fill_disk(installation: &mut Installation) -> anyhow::Result<()> {
    let ballast = installation.kafka.node(SMALL_DISK).join("ballast");
    fill(&ballast)?;
    thread::sleep(OUTAGE);
    std::fs::remove_file(&ballast)?;
    // The broker has exited, because it could not write.
    return_broker(installation, SMALL_DISK)
}
