//! Continues a log that was restored from a backup, and may lack its end (docs/decisions/0029 and 0040).
//!
//! 1. [`LedgerTail`] appends the lost records that a shared ledger keeps, and [`restore_events`] publishes
//!    their events again.
//! 2. [`record_restore`] tells the log. Campaigns skip the ranks and codes that the lost end can have used,
//!    and wait.
//! 3. [`take_back_receipts`] adds the lost wins that customers prove. [`take_back_ledger`] does that for a
//!    ledger without records.
//! 4. A person, [`settle_all`] or [`record_settlements`] says how many wins are still missing. The campaigns
//!    then continue. New ones wait too, until [`record_count`] or until no win is missing.
//!
//! Each step can be repeated after a crash.

mod commands;
mod difference;
mod events;
mod ledger;
mod receipts;
mod records;
mod restore;

use dibs_flow::{
    CommandError, ImportError,
    identity::{CompareError, Mismatch},
};
use dibs_ledger::LedgerError;
use dibs_log::records::RecordError;

pub use self::{
    events::restore_events,
    ledger::take_back_ledger,
    receipts::{CheckedReceipt, ReceiptOutcome, sign_current_wins, sign_unissued_wins, take_back_receipts},
    records::{Fit, LedgerTail},
    restore::{
        Obstacle, Settlement, Unsettled, awaits_count, codes_of_lost_campaign, is_held_back,
        ranks_of_lost_campaign, ranks_of_lost_grants, record_count, record_restore, record_settlements,
        settle_all, unsettled,
    },
};

/// Why a step of a failover has not finished.
#[derive(Debug, thiserror::Error)]
pub enum TakeOverError {
    /// The ledger is not available. Try again.
    #[error("the ledger is not available: {0}")]
    Ledger(#[from] LedgerError),
    /// The log did not accept a command. Try again.
    #[error(transparent)]
    Command(#[from] CommandError),
    /// The log did not accept the codes of the ledger.
    #[error("the codes of the ledger cannot be imported: {0}")]
    Import(#[from] ImportError),
    /// The log cannot be read.
    #[error(transparent)]
    Log(#[from] RecordError),
    /// No restore explains why the ledger differs from the log.
    #[error(transparent)]
    Mismatch(#[from] Mismatch),
    /// The ledger contradicts the log. An operator must resolve the conflict.
    #[error(
        "{0}. The ledger stays as it is, so check --ledger. If this server has started without it, restore the backup again into an \
         empty folder, and start there. See docs/disaster-recovery.md"
    )]
    Conflict(String),
}

impl From<CompareError> for TakeOverError {
    fn from(error: CompareError) -> TakeOverError {
        match error {
            CompareError::Ledger(error) => error.into(),
            CompareError::Log(error) => error.into(),
        }
    }
}
