//! What the shop has configured: the table, its key, and the source of each column.

use std::collections::BTreeMap;

use dibs_sql::Table;
use jiff::tz::TimeZone;
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;
use twox_hash::XxHash3_64;

use super::{
    key::TableKey,
    source::{SOURCES, Source},
};

/// The settings of a shop's coupon table. docs/ledger.md describes the form that it deserializes from.
#[derive(Clone, Debug, Deserialize)]
#[serde(try_from = "Given")]
pub struct CouponTable {
    /// The table in the shop's database.
    pub table: Table,
    /// Zone of the columns that store a time without one.
    pub(crate) zone: Option<TimeZone>,
    /// The columns of the key come first.
    pub(super) columns: Vec<(String, Source)>,
    /// What identifies the row of a coupon.
    pub key: TableKey,
    /// Whether the shop has declared that no column is a version.
    pub(super) has_no_version: bool,
    /// Changes with the settings.
    pub(super) fingerprint: i64,
}

#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
struct Given {
    table: String,
    key: Vec<String>,
    time_zone: Option<String>,
    columns: BTreeMap<String, Json>,
    /// It changes no row, so it is not part of the fingerprint.
    #[serde(default, skip_serializing)]
    has_no_version: bool,
}

impl CouponTable {
    /// Whether the shop can record a use in a column that Dibs knows.
    pub fn has_state(&self) -> bool {
        self.columns.iter().any(|(_, source)| source.is_of_state())
    }

    /// Whether only the coupons of campaigns with `data` get rows.
    pub fn needs_data(&self) -> bool {
        self.columns.iter().any(|(_, source)| source.is_of_data())
    }

    /// Whether only the shop's checkout gives a row the status of a used coupon.
    pub fn leaves_use_to_shop(&self) -> bool {
        self.columns.iter().any(|(_, source)| matches!(source, Source::Status { redeemed: None, .. }))
    }
}

impl TryFrom<Given> for CouponTable {
    type Error = String;

    fn try_from(mut given: Given) -> Result<CouponTable, String> {
        let text = serde_json::to_vec(&given).expect("the settings were read from such a form");
        // 0 means that there is no table.
        let fingerprint = XxHash3_64::oneshot(&text).cast_signed() | 1;
        let zone = |name: &str| match name {
            "UTC" => Ok(TimeZone::UTC),
            _ => TimeZone::get(name).map_err(|_| {
                format!(
                    "time_zone: this machine does not know {name:?}. Use a name such as Asia/Seoul or UTC"
                )
            }),
        };
        let mut named = Vec::new();
        for name in &given.key {
            let column = given.columns.remove_entry(name);
            named.push(column.ok_or_else(|| format!("key: {name} is not in [columns], or is named twice"))?);
        }
        named.extend(given.columns);
        let parse = |(name, source): (String, Json)| match Source::parse(&source) {
            Some(source) => Ok((name, source)),
            None => Err(format!("columns.{name} must be one of {SOURCES}")),
        };
        let columns: Vec<_> = named.into_iter().map(parse).collect::<Result<_, _>>()?;
        let key = TableKey::new(&columns[..given.key.len()])?;
        Ok(CouponTable {
            table: Table::parse(&given.table),
            zone: given.time_zone.as_deref().map(zone).transpose()?,
            columns,
            key,
            has_no_version: given.has_no_version,
            fingerprint,
        })
    }
}
