//! Decides who wins a coupon. This is a pure, deterministic function over the log:
//!
//! ```text
//! State::apply_record(record) -> Verdict (+ Events)
//! ```
//!
//! The same log gives the same verdicts on every machine, at any time. Therefore this crate does no I/O, uses
//! no clock, no random numbers and no floats, and never iterates over a hash map.
//!
//! [`Event`]s report what else a command changed, such as a coupon to issue. The issuer turns them into rows.
//!
//! This crate does not know codes, receipts, the ledger, HTTP or Kafka.

#![no_std]
extern crate alloc;

mod campaign;
mod code_numbers;
pub mod draw;
mod encoding;
mod event;
mod listing;
mod persons;
mod queue;
mod record;
mod requests;
mod restore;
mod snapshot;
mod state;
mod summary;
mod token_bucket;
mod winners;

pub use campaign::{
    Admission, Availability, Campaign, CampaignChange, Cancellation, ChangeKind, ChangeRejection, Claim,
    Drawn, Entrant, Forecast, Futility, Granted, LatestClaim, Left, Mutability, NoTarget, Obstacle,
    Participant, Phase, Quantities, QuantityEffect, Stop, Till, Units, Waiter, WinAtLimit,
};
pub use code_numbers::CodeNumbers;
pub use event::{Event, Redemption};
pub use listing::{Archive, Listing};
pub use record::Record;
pub use restore::Restore;
pub use snapshot::SnapshotError;
pub use state::{CampaignIndex, State, Touched};
pub use summary::Summary;
pub use winners::{Status, Win};
