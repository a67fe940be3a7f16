//! Reads the settings of the shop's coupon table (docs/coupon-table.md).

use std::path::{Path, PathBuf};

use anyhow::anyhow;
use dibs_ledger::CouponTable;

use super::{invalid_file, problems::Problems};

const EXAMPLE: &str = r#"A mapping looks like this. Every line below [columns] is a column, so put other settings above it:
  table = "member_coupon"
  key = ["member_id", "policy_id"]
  time_zone = "Asia/Seoul"
  [columns]
  member_id = "user"
  policy_id = "data.policy_id"
  status = { issued = "UNUSED", used = "USED", cancelled = "CANCELLED" }
  version = "version""#;

/// Reads and validates the file of `--coupon-table`. The ledger checks it against the database.
pub fn read_coupon_table(file: &Path) -> anyhow::Result<CouponTable> {
    Problems::collect(|problems| read_known(file, problems))
}

/// Like [`read_coupon_table`], but unknown settings become `problems`.
pub(super) fn read_known(file: &Path, problems: &mut Problems) -> anyhow::Result<CouponTable> {
    let text = dibs_setting_file::read(file).map_err(|error| {
        anyhow!("{error:#}. --coupon-table needs a TOML file that describes your table\n{EXAMPLE}")
    })?;
    problems
        .parse_toml(&text, |error| anyhow!("{}\n{EXAMPLE}", invalid_file(file, error).to_string().trim_end()))
}

/// Returns a value for `--coupon-table` that works in any directory.
pub(super) fn lasting_name(file: &Path) -> std::io::Result<PathBuf> {
    match dibs_setting_file::variable_of(file) {
        Some(_) => Ok(file.to_owned()),
        None => std::path::absolute(file),
    }
}
