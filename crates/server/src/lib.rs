//! The whole product as a library: what `dibs serve` runs.
//!
//! ```text
//! ServerSettings ─> Config ─> Server::start ─> Server::run
//!                                   └─> Control: reload, stop
//! ```
//!
//! `server` keeps the port, and `services` has everything that stops and starts again for an erasure.
//! `erasures` decides when to erase, and [`socket`] receives the requests of `dibs erase`. `event_topic` and
//! `event_relay` publish events, `presses` records attempts, `beacon` draws, `test_clock` moves the time, and
//! `host` answers what the API asks about the machine.
//!
//! Commands that work without a server share [`config`] and [`data`] with it.
//!
//! This crate handles no signals and prints nothing. It installs no logger and no recorder of metrics.

mod anonymous_producers;
mod beacon;
mod clock;
mod cluster_erasure;
pub mod config;
pub mod data;
mod database_restore;
mod database_risks;
mod erasures;
mod error;
mod event_relay;
mod event_topic;
mod first_use;
mod host;
mod ledger;
pub mod memory;
pub mod migration;
mod own_page;
mod presses;
pub mod protections;
mod rehearsal;
mod reload;
mod saga_coupons;
mod server;
mod services;
mod shared_log;
pub mod socket;
mod stamp;
pub mod standby;
mod take_over;
mod test_clock;
mod test_database;
mod topics;

pub use clock::check_clock;
pub use database_restore::DatabaseRestore;
pub use dibs_routes::Metrics;
pub use error::{InvalidConfig, message};
pub use ledger::open_ledger;
pub use rehearsal::own_program;
pub use server::{Control, Server};
pub use services::add_scram_users;
pub use test_database::check_table_for_tests;
