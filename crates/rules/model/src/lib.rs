//! Shared types of Dibs: ids, the campaign, commands and their JSON, verdicts and their numbers, and limits.
//!
//! This crate does no I/O and reads no clock.

#![no_std]
extern crate alloc;

pub mod alias;
pub mod allotment;
mod beacon;
pub mod campaign;
pub mod command;
pub mod ids;
mod json;
mod keys;
pub mod limits;
mod params;
pub mod pattern;
mod rules;
mod salt;
mod spec_error;
pub mod verdict;
mod zone;

pub use allotment::Allotment;
pub use beacon::{Beacon, Round};
pub use campaign::{
    CampaignSpec, CodeSource, IntakeFormat, IntakeTopic, Opening, Setting, SpecChange, UnusedCoupons,
    Validity, When,
};
pub use command::{
    Brake, Canceller, Command, CommandKind, Grant, GrantReason, LostRanks, LostWin, Malformed,
};
pub use ids::{CampaignId, IdError, IdempotencyKey, KeyName, Offset, Partition, Rank, Timestamp, UserId};
pub use keys::{Keys, Text};
pub use params::{ClaimParams, Terms};
pub use pattern::{Pattern, PatternError, read_symbol, simple_code};
pub use rules::{RULES, Rule};
pub use salt::Salt;
pub use spec_error::SpecError;
pub use verdict::{Counter, Shortage, Verdict};
pub use zone::Zone;
