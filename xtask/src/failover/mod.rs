//! `cargo xtask failover`: kills, suspends and restarts the parts of a cluster under load.

mod client;
mod database;
mod dibs_writer;
mod erasure;
mod faults;
mod librdkafka;
mod migration;
mod nodes;
mod plain_producers;
mod report;
mod truncation;

/// What fails over.
#[derive(clap::Subcommand)]
pub(crate) enum Failover {
    /// Compare dibs-client with librdkafka while the leader of their partition fails
    Client(client::Args),
    /// Disturb three Dibs nodes, their Kafka cluster and their database under load
    Nodes(nodes::Args),
    /// Disturb three Dibs nodes whose log is in a database with a synchronous replica, under load
    Database(database::Args),
    /// Move an installation to a Kafka cluster, with an interruption, and copy it back
    Migration(crate::Common),
    /// Erase users in a cluster while others claim and nodes fail, and search the disks of the brokers
    Erasure(crate::Common),
    /// Check that a fetcher reports records that an unclean leader election has removed
    Truncation,
}

pub(crate) fn run(scenario: &Failover) -> anyhow::Result<()> {
    match scenario {
        Failover::Client(args) => client::run(args),
        Failover::Nodes(args) => nodes::run(args),
        Failover::Database(args) => database::run(args),
        Failover::Migration(common) => migration::run(common),
        Failover::Erasure(common) => erasure::run(common),
        Failover::Truncation => truncation::run(),
    }
}
