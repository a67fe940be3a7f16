//! The limits of a file. Together they keep its reader below 256 MB beside the codes, whatever the file
//! claims about itself.

use super::unclear::Unclear;

/// Maximum number of rows with a text.
pub(super) const ROWS: usize = 10_000_000;
/// Maximum number of columns with a text.
pub(super) const COLUMNS: usize = 256;
/// Longest row of a text, and longest tag or text of a workbook.
pub(super) const PIECE_BYTES: usize = 1 << 20;
/// A longer cell is cut. It cannot be a code.
pub(super) const CELL_BYTES: usize = 200;
/// Maximum number of bytes that are unpacked from a workbook. A million rows with ten columns need half of
/// it.
pub(super) const UNPACKED_BYTES: u64 = 1 << 30;
/// Maximum number of bytes of the texts that the cells of a workbook share, with 4 for each text.
pub(super) const SHARED_BYTES: usize = 160 << 20;
/// Maximum number of parts, links, sheets or number formats of a workbook.
pub(super) const PARTS: usize = 10_000;
/// Maximum number of cell styles. Excel allows 65,490.
pub(super) const STYLES: usize = 100_000;

/// The rejection of a file that has more than this.
pub(super) fn exceeded(limit: impl std::fmt::Display) -> Unclear {
    Unclear::new(
        "too_large",
        format!("the file has more than {limit}. Copy only what you need into a new file"),
    )
}
