//! What a new ledger remembers of the records that an earlier ledger may have written. A restart can
//! interrupt its rebuild, so it stores these offsets before it writes anything.

use dibs_ledger::{EARLIER_ROWS, Lease, Ledger, LedgerError, Piece, TailChange, Track};
use dibs_model::{Offset, Timestamp};

use crate::continuity::tail::last_piece;

/// The track whose last piece ends at [`dibs_ledger::LedgerBatch::known_end`].
const REBUILD: &str = "rebuild";

/// Returns [`dibs_ledger::LedgerBatch::known_end`]. An empty ledger stores the given one.
pub(super) async fn end_of_rebuild<L: Ledger>(
    ledger: &L,
    lease: Lease,
    known_end: Offset,
) -> Result<Offset, LedgerError> {
    let track = Track { topic: REBUILD.into(), partition: lease.partition };
    if lease.next_offset == 0 {
        store_end(ledger, track.clone(), known_end).await?;
    }
    read_end(ledger, &track).await
}

/// Tells a new ledger that an earlier one has filled the shop's table with the coupons below `end`. It then
/// inserts no missing row for them (ARCHITECTURE: invariant 6).
///
/// Call it before the partition is acquired. It has no effect afterwards, because the ledger then knows which
/// rows it has written.
pub async fn note_earlier_rows<L: Ledger>(
    ledger: &L,
    partition: u32,
    end: Offset,
) -> Result<(), LedgerError> {
    if end > 0 && ledger.next_offset(partition).await?.is_none() {
        store_end(ledger, Track { topic: EARLIER_ROWS.into(), partition }, end).await?;
    }
    Ok(())
}

/// Returns [`dibs_ledger::LedgerBatch::earlier_rows_end`].
pub(super) async fn end_of_earlier_rows<L: Ledger>(
    ledger: &L,
    partition: u32,
) -> Result<Offset, LedgerError> {
    read_end(ledger, &Track { topic: EARLIER_ROWS.into(), partition }).await
}

/// The tail's table can hold a range of offsets, so an empty piece stores the end there.
async fn store_end<L: Ledger>(ledger: &L, track: Track, end: Offset) -> Result<(), LedgerError> {
    if end == 0 {
        return Ok(());
    }
    let piece = Piece { offsets: 0..end, erasures: 0, written_at: Timestamp(0), content: "".into() };
    ledger.change_tail(track, vec![TailChange::Put(piece)]).await
}

async fn read_end<L: Ledger>(ledger: &L, track: &Track) -> Result<Offset, LedgerError> {
    Ok(last_piece(ledger, track).await?.map_or(0, |piece| piece.offsets.end))
}
