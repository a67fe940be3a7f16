//! The pipeline. Data flows forward, one file for each step:
//!
//! ```text
//! intake topic ─ feed ─┐
//!              claim ──┴─ gate ─ intake ─ LOG ─ decider ─ verdict
//!                                          └─── issuer ── LEDGER
//! ```
//!
//! [`codes`] and [`receipt`] make what a winner gets, [`audit`] compares log and ledger, and [`Flow`] starts everything
//! over a [`Store`](dibs_log::Store) and a ledger. This crate does not know HTTP, the command line or the Kafka protocol.

mod archive;
pub mod audit;
mod batch_writer;
mod clock;
mod code_import;
pub mod code_index;
mod code_lists;
mod codes;
mod config;
mod counters;
mod dead_letter;
pub mod decider;
pub mod erasure;
mod error;
mod feed;
mod flow;
pub mod gate;
pub mod intake;
mod issuance;
pub mod issuer;
mod issuing;
mod keys;
mod partition;
mod reader;
pub mod receipt;
mod records;
mod remote;
mod rows;
pub mod secret;
mod settings;
mod snapshot;
mod spans;
mod throttle;
mod topics;
mod transit;

pub use clock::{Clock, now};
pub use code_import::{ImportError, RemoveCodesError, RemovedCodes, load_codes};
pub use codes::Codes;
pub use config::FlowConfig;
pub use decider::Decider;
pub use error::FlowError;
pub use feed::{FoundTopic, IntakePartition, IntakeReader, IntakeTopics, LocalTopics, feed};
pub use flow::Flow;
pub use futures_util::future::BoxFuture;
pub use intake::{Answer, CommandError};
pub use issuance::Issuance;
pub use issuer::{IssueError, Issuer};
pub use keys::{ApiKey, Role, Token, TokenHash};
pub use partition::{ClaimOutcome, Partition};
pub use reader::{Entry, RecordError, RecordReader, records_of};
pub use receipt::ReceiptSigner;
pub use records::BARRIER_HEADER;
pub use remote::RemoteLog;
pub use secret::{Secret, WrongSecret};
pub use settings::{KeyError, Settings};
pub use snapshot::remove_snapshots;
pub use throttle::{IssueLimit, Throttle};
pub use topics::{CLAIMS_TOPIC, CODES_TOPIC, Place, SETTINGS_TOPIC, partition_of, places};
pub use transit::Publish;
