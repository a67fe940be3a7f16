//! `cargo xtask`: fault tests and benchmarks with real processes, and packages.

mod bench;
mod crash;
mod crash_limits;
mod disk_full;
mod failover;
mod gateway;
mod http;
mod interop;
mod judge;
mod kafka;
mod kill_broker;
mod ledger_faults;
mod load;
mod nginx;
mod package;
mod power_cut;
mod proxy;
mod relay_faults;
mod server;
mod stack;
mod stall;
mod volume;

use std::path::PathBuf;

use clap::{Parser, Subcommand};

/// Fault tests and benchmarks of Dibs with real processes, disks and clients, and its packages
#[derive(Parser)]
#[command(name = "cargo xtask")]
struct Xtask {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Kill the server under load and restart it on the same data
    Crash(Rounds),
    /// Kill the broker during transactions and restart it on the same data
    KillBroker(Rounds),
    /// Suspend the server for 5 s under load (SIGSTOP), then resume it
    Stall(Common),
    /// Fill the disk under load, then free space
    DiskFull(Common),
    /// Disturb the database of the ledger under load (PostgreSQL and MariaDB)
    LedgerFaults(ledger_faults::Args),
    /// Kill relays, the database and the broker while a service writes events into its outbox
    RelayFaults(Rounds),
    /// Simulate power cuts: copy the disk under load, and start a server on the copy
    PowerCut(Rounds),
    /// Send 2,000 simultaneous presses through deploy/nginx.conf
    Gateway(gateway::Args),
    /// Run Kafka, PostgreSQL, a load balancer and Dibs nodes on this machine
    Stack(stack::Args),
    /// Kill, suspend and restart brokers of a cluster under load
    #[command(subcommand)]
    Failover(failover::Failover),
    /// Make the Debian package, the archive for other Linux systems, and the npm package
    Package(package::Args),
    /// Compare Dibs with other servers on this machine
    #[command(subcommand)]
    Bench(Bench),
}

#[derive(Subcommand)]
enum Bench {
    /// Measure claims over HTTP, next to servers with a constant response
    Http(bench::http::Args),
    /// Measure waiting times and order for a crowd: directly, with TLS, behind nginx or in a cluster, next to
    /// the bound
    Crowd(bench::crowd::Args),
    /// A node of the bound of `crowd --cluster`
    #[command(hide = true)]
    BoundNode(bench::bound_node::Args),
    /// Measure how the cost of each route grows at ten times the campaigns, stores, rounds, winners, waiting
    /// people and presses. With --distance, count its round trips to the database
    Routes(bench::routes::Args),
    /// Measure issuing coupons in SQLite, PostgreSQL and MariaDB, next to plain inserts
    Ledger(bench::ledger::Args),
    /// Measure claims with one to three nodes, next to the embedded log and to Kafka itself
    Cluster(bench::cluster::Args),
    /// Measure a crowd with the log embedded, in a database and in Kafka, and pgbench beside it
    Logs(bench::logs::Args),
    /// Measure a crowd through deploy/haproxy.cfg, next to direct calls to the nodes
    LoadBalancer(bench::load_balancer::Args),
    /// Compare a rush with and without a pace, and watch the queue on three nodes through kill -9
    Pace(bench::pace::Args),
    /// Compare one Spring controller on Dibs and on Redis with Kafka: speed, and coupons after kill -9
    Spring(bench::spring::Args),
    /// Time each part of a win with the log in MySQL and PostgreSQL, next to a plain writer
    Round(bench::round::Args),
    /// Measure what traces, backups and hyper cost, next to a server without them
    Extras(bench::extras::Args),
    /// Measure publishing an outbox in PostgreSQL, next to a plain read and delete
    Relay(bench::relay::Args),
    /// Measure `dibs broker` and Apache Kafka with the same clients
    Broker(bench::broker::Args),
    /// Measure `dibs broker` and Apache Kafka with a growing number of partitions, connections and groups
    Growth(bench::growth::Args),
    /// Measure `dibs reconcile` between PostgreSQL and MariaDB, next to a plain query
    Reconcile(bench::reconcile::Args),
}

#[derive(clap::Args, Clone)]
struct Rounds {
    /// Number of rounds
    #[arg(long, default_value_t = 20)]
    rounds: u32,
    #[command(flatten)]
    common: Common,
}

#[derive(clap::Args, Clone)]
struct Common {
    /// Seed for claims and faults [default: random, printed at the start]
    #[arg(long)]
    seed: Option<u64>,
    /// Path of the dibs binary to test [default: built now, in the dev profile]
    #[arg(long, value_name = "PATH")]
    binary: Option<PathBuf>,
}

impl Common {
    fn random(&self) -> fastrand::Rng {
        let seed = self.seed.unwrap_or_else(|| fastrand::u64(..1_000_000));
        println!("--seed {seed}");
        fastrand::Rng::with_seed(seed)
    }
}

fn main() -> anyhow::Result<()> {
    match Xtask::parse().command {
        Command::Crash(rounds) => crash::run(&rounds),
        Command::KillBroker(rounds) => kill_broker::run(&rounds),
        Command::Stall(common) => stall::run(&common),
        Command::DiskFull(common) => disk_full::run(&common),
        Command::LedgerFaults(args) => ledger_faults::run(&args),
        Command::RelayFaults(rounds) => relay_faults::run(&rounds),
        Command::PowerCut(rounds) => power_cut::run(&rounds),
        Command::Gateway(args) => gateway::run(&args),
        Command::Stack(args) => stack::run(&args),
        Command::Failover(scenario) => failover::run(&scenario),
        Command::Package(args) => package::run(&args),
        Command::Bench(Bench::Http(args)) => bench::http::run(&args),
        Command::Bench(Bench::Crowd(args)) => bench::crowd::run(&args),
        Command::Bench(Bench::BoundNode(args)) => bench::bound_node::run(&args),
        Command::Bench(Bench::Routes(args)) => bench::routes::run(&args),
        Command::Bench(Bench::Ledger(args)) => bench::ledger::run(&args),
        Command::Bench(Bench::Cluster(args)) => bench::cluster::run(&args),
        Command::Bench(Bench::Logs(args)) => bench::logs::run(&args),
        Command::Bench(Bench::LoadBalancer(args)) => bench::load_balancer::run(&args),
        Command::Bench(Bench::Pace(args)) => bench::pace::run(&args),
        Command::Bench(Bench::Spring(args)) => bench::spring::run(&args),
        Command::Bench(Bench::Round(args)) => bench::round::run(&args),
        Command::Bench(Bench::Extras(args)) => bench::extras::run(&args),
        Command::Bench(Bench::Relay(args)) => bench::relay::run(&args),
        Command::Bench(Bench::Broker(args)) => bench::broker::run(&args),
        Command::Bench(Bench::Growth(args)) => bench::growth::run(&args),
        Command::Bench(Bench::Reconcile(args)) => bench::reconcile::run(&args),
    }
}
