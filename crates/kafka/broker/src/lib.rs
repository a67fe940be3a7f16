//! A Kafka broker with one node, on top of the log of Dibs.
//!
//! A [`Broker`] serves a [`dibs_log::Store`] on the listeners of its [`BrokerConfig`]. The modules, in the
//! order in which a request passes them:
//!
//! | module | task |
//! | --- | --- |
//! | `server`, `connection_limits` | accept connections |
//! | `connection`, `socket` | read requests, send responses in the same order |
//! | `wire` | check and decode requests |
//! | `api` | one handler for each kind of request |
//! | `group`, `txn` | consumer groups and transactions as pure state machines |
//! | `group_coordinator`, `transaction_coordinator` | connect these to clients and clocks |
//! | `logged_state` | keeps a state machine in a topic |
//! | `topics` | topics and partitions, on top of `dibs-log` |
//!
//! `shared` is the state that all connections use. `settings` are changed while the broker runs.

mod api;
mod client;
mod clock;
mod config;
mod connection;
mod connection_limits;
mod data_folder;
mod group;
mod group_coordinator;
mod group_starts;
#[cfg(test)]
mod histories;
mod ids;
mod lag;
mod logged_state;
mod producer_ids;
mod quota;
mod record;
mod security;
#[cfg(test)]
mod seeds;
mod server;
mod settings;
mod shared;
mod socket;
mod topics;
mod transaction_coordinator;
mod txn;
mod wire;

pub use api::read_requests;
pub use config::{BrokerConfig, ConfigError, Listener};
pub use lag::LagMetrics;
pub use security::Protocol;
pub use server::{Broker, InProcess, StartError};
pub use topics::{BatchCheck, OwnedTopic};
