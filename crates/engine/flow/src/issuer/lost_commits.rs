//! Reports a ledger that went back, as after a restore of its database (docs/decisions/0075).
//!
//! The issuer writes the missing coupons again. If the shop's table owns their use, the log does not know
//! which of them were used, so those become usable a second time. Only the shop can repair that.

use std::sync::Arc;

use dibs_ledger::{Checkout, Lease, Ledger};
use dibs_log::{Store, folder::position_file};
use dibs_model::Offset;

use super::{IssueError, IssuerStorage};

/// Remembers an offset that the ledger has reached, for the next process.
pub(super) struct PositionFile {
    store: Arc<Store>,
    name: String,
}

impl PositionFile {
    fn read(&self) -> Option<Offset> {
        serde_json::from_slice(&self.store.get(&self.name).ok()??).ok()
    }

    /// A full disk must not hold coupons up, so an error is only logged.
    pub(super) fn write(&self, position: Offset) {
        if let Err(error) = self.store.put_file(&self.name, position.to_string().as_bytes()) {
            tracing::warn!(%error, "cannot note the ledger's position in the data directory");
        }
    }
}

/// Records a loss in the log if the ledger is behind a position that it had. Call it before the first write.
/// Returns the file to keep up to date, or `None` if the log knows every use.
pub(super) fn report_lost_commits<L: Ledger>(
    ledger: &L,
    storage: &IssuerStorage,
    lease: Lease,
    earlier_rows_end: Offset,
) -> Result<Option<PositionFile>, IssueError> {
    if ledger.table_settings().is_none_or(|table| table.checkout == Checkout::Dibs) {
        return Ok(None);
    }
    let file = PositionFile { store: storage.store.clone(), name: position_file(lease.partition) };
    let had = storage.last_position.max(file.read().unwrap_or(0));

    // A new ledger has lost nothing, and inserts no row that an earlier one may have written.
    let is_new = lease.epoch == 1;
    if !is_new && lease.next_offset.max(earlier_rows_end) < had {
        storage.settings.set_commits_lost_at(Some(storage.clock.now())).map_err(IssueError::LossReport)?;
        tracing::error!(
            partition = lease.partition,
            "the ledger's database has lost commits, as after a restore. Its missing coupons are written again as unused. \
             Mark the used ones in your table, and run `dibs take-over acknowledge`"
        );
    }

    file.write(lease.next_offset);
    Ok(Some(file))
}
