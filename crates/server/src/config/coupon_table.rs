//! Reads the settings of the shop's coupon table (docs/ledger.md).

use std::path::Path;

use anyhow::Context;
use dibs_ledger::CouponTable;

use crate::text_file;

/// Reads and validates the file of `--coupon-table`. The ledger checks it against the database.
pub fn read_coupon_table(file: &Path) -> anyhow::Result<CouponTable> {
    toml::from_str(&text_file::read(file)?).with_context(|| format!("{} is not valid", file.display()))
}
