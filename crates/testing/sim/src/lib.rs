//! Deterministic simulation of the whole pipeline.
//!
//! It runs the real flow, log and ledger on a disk, a database and a clock that fail. A seed determines every
//! step, so the same seed gives the same run.
//!
//! [`world`] contains the schedule of a single server, and [`nodes`] that of several servers on a Kafka
//! cluster. [`database`] runs nodes with their real follower. `clients` send requests to all. [`ledger`],
//! [`storage`] and `kafka` inject faults. `check` checks the invariants after restarts and at the end. The
//! simulation uses no HTTP, no threads and no real time.

mod check;
mod clients;
pub mod commands;
pub mod database;
mod kafka;
pub mod ledger;
mod mutation;
pub mod nodes;
mod pace;
mod process;
mod report;
pub mod storage;
pub mod world;

pub use mutation::Mutation;
pub use report::{Summary, Violation};
use tokio::task::unconstrained;

/// Simulates one server. Pause the clock of the tokio runtime, or retries will wait in real time.
pub async fn run(seed: u64, mutation: Mutation) -> Result<Summary, Violation> {
    let _named = NameOnPanic(seed);
    let mut world = world::World::new(seed, mutation);
    match unconstrained(world.run()).await {
        Ok(summary) => Ok(summary),
        Err(what) => Err(Violation { seed, what, transcript: world.transcript() }),
    }
}

/// Like [`run`], for several servers on a Kafka cluster.
pub async fn run_cluster(seed: u64, mutation: Mutation) -> Result<Summary, Violation> {
    let _named = NameOnPanic(seed);
    let mut world = nodes::ClusterWorld::new(seed, mutation);
    match unconstrained(world.run()).await {
        Ok(summary) => Ok(summary),
        Err(what) => Err(Violation { seed, what, transcript: world.transcript() }),
    }
}

/// Simulates nodes whose log is in a database. Call it outside of a runtime.
pub fn run_on_database(seed: u64, mutation: Mutation) -> Result<Summary, Violation> {
    let _named = NameOnPanic(seed);
    database::run(seed, mutation)
}

/// Like [`run_on_database`], for a node that runs alone while others join, pause and renew slowly.
pub fn run_lone_node(seed: u64, mutation: Mutation) -> Result<Summary, Violation> {
    let _named = NameOnPanic(seed);
    database::run_lone_node(seed, mutation)
}

/// Prints the seed if the simulated code panics.
struct NameOnPanic(u64);

impl Drop for NameOnPanic {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("SEED={}", self.0);
        }
    }
}
