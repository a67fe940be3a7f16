//! Reads the settings of the shop's coupon table (docs/ledger.md).

use std::path::{Path, PathBuf};

use dibs_ledger::CouponTable;

use super::invalid_file;
use crate::text_file;

/// Reads and validates the file of `--coupon-table`. The ledger checks it against the database.
pub fn read_coupon_table(file: &Path) -> anyhow::Result<CouponTable> {
    toml::from_str(&text_file::read(file)?).map_err(|error| invalid_file(file, &error))
}

/// Returns a value for `--coupon-table` that works in any directory.
pub(super) fn lasting_name(file: &Path) -> std::io::Result<PathBuf> {
    match dibs_setting_file::variable_of(file) {
        Some(_) => Ok(file.to_owned()),
        None => std::path::absolute(file),
    }
}
