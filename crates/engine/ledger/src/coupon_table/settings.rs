//! What the shop has configured: the table, its key, and the source of each column.

use std::collections::BTreeMap;

use dibs_sql::Table;
use jiff::tz::TimeZone;
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;
use twox_hash::XxHash3_64;

use super::{
    key::TableKey,
    source::{SHOP_STATUSES, SOURCES, Source},
};

const UNDECLARED_STATUSES: &str = "the mapping does not say which status means used, so reports can be wrong. Add your values to \
    the status, such as used = \"USED\", expired = \"EXPIRED\"";
const NO_CANCELLATION: &str = "no column of your coupon table shows a cancellation. Add cancelled = \"CANCELLED\" to its status, \
    or cancelled = true if that is a boolean `used`. Or give the table a column, and add cancelled_at = \"cancelled_at\" to [columns]. \
    Your checkout must reject such rows. If it rejects expired rows, map valid_until and add checkout_reads_expiry = true instead. \
    If it updates rows, also map its version column, or add checkout_updates_conditionally = true if its UPDATE changes only a usable row. \
    Then restart Dibs";
const NO_USE: &str = "your checkout uses coupons in your coupon table, but no mapped column shows a use. Add a line such as \
    used_at = \"redeemed_at\" to [columns]. To mark a row as cancelled, Dibs also needs cancelled_at = \"cancelled_at\", or \
    valid_until with checkout_reads_expiry = true. Then restart Dibs";

const CHECKOUT_UNDECLARED: &str = "the mapping does not say where coupons are used, so one could be spent twice. If your \
    checkout reads or updates this table, add `checkout_in_shop = true` above [columns]. If it calls the redeem API of Dibs, add \
    `checkout_in_shop = false`";
const TWO_CHECKOUTS: &str = "`redeemed` in a status says that your checkout calls the redeem API of Dibs, but the mapping also \
    says that it uses coupons in this table, so one could be spent twice. If it updates this table, rename `redeemed` to `used`. \
    If it calls the redeem API, set `checkout_in_shop = false` above [columns]";
const CHECKOUT_UNGUARDED: &str = "a checkout that loads a row and saves it later, as with JPA, can overwrite a cancellation \
    and oversell. Map your @Version column: add `version = \"version\"` to [columns]. If your checkout's UPDATE changes only a \
    row that is still usable, add `checkout_updates_conditionally = true` above [columns] instead";

const USES_ARE_LOST: &str = "the key of your coupon table has the user id, so Dibs cannot find the rows of erased winners. The \
    results then count their used, unused and expired coupons as unknown, and a recall cannot cancel them. Save the results \
    before an erasure, or use key = [\"code\"]";

/// The settings of a shop's coupon table. docs/coupon-table.md describes their file.
#[derive(Clone, Debug, Deserialize)]
#[serde(try_from = "RawSettings")]
pub struct CouponTable {
    /// The table in the shop's database.
    pub table: Table,
    /// Zone of the columns that store a time without one.
    pub(crate) zone: Option<TimeZone>,
    /// The columns of the key come first.
    pub(super) columns: Vec<(String, Source)>,
    /// What identifies the row of a coupon.
    pub key: TableKey,
    /// Where coupons are used.
    pub checkout: Checkout,
    /// Whether the shop's checkout rejects a row whose `valid_until` has passed. Dibs then expires a row to
    /// cancel it.
    pub(super) checkout_reads_expiry: bool,
    /// Whether campaigns without `data` get no rows. Otherwise their coupons wait for the `data`.
    pub(super) skip_without_data: bool,
    /// Whether coupons wait for a table that does not exist yet, as in a test that creates its schema.
    pub may_be_missing: bool,
    /// Changes with the settings.
    pub(super) fingerprint: i64,
}

#[derive(Clone, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
struct RawSettings {
    table: String,
    key: Vec<String>,
    time_zone: Option<String>,
    columns: BTreeMap<String, Json>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    checkout_reads_expiry: bool,
    // The following change no row, so they are not part of the fingerprint.
    #[serde(skip_serializing)]
    checkout_in_shop: Option<bool>,
    #[serde(default, skip_serializing)]
    skip_without_data: bool,
    #[serde(default, skip_serializing)]
    checkout_updates_conditionally: bool,
}

/// Where a coupon is used, and so which record says that it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Checkout {
    /// Through `redeem`. The log knows every use.
    Dibs,
    /// In the shop's table. Dibs rejects `redeem`.
    Shop,
}

impl CouponTable {
    fn has(&self, is_meant: impl Fn(&Source) -> bool) -> bool {
        self.columns.iter().any(|(_, source)| is_meant(source))
    }

    /// Whether a row tells the shop's checkout if it may use a coupon. The column for that can be unmapped.
    pub fn has_state(&self) -> bool {
        self.has(Source::is_of_state) || self.checkout_reads_expiry || self.checkout == Checkout::Shop
    }

    /// Whether Dibs can mark a row as cancelled, without mistaking a used row for an unused one.
    pub fn can_cancel(&self) -> bool {
        (self.has(Source::shows_cancellation) || self.checkout_reads_expiry) && !self.has_unmapped_use()
    }

    /// Whether the shop has declared a checkout that records a use in a column that Dibs does not know.
    pub(super) fn has_unmapped_use(&self) -> bool {
        self.checkout == Checkout::Shop && !self.has(|source| source.is_of_use() || source.is_status())
    }

    /// Why no coupon with a row can give its unit back, and what to add to the mapping.
    pub fn cancellation_obstacle(&self) -> Option<&'static str> {
        let obstacle = if self.has_unmapped_use() { NO_USE } else { NO_CANCELLATION };
        (self.has_state() && !self.can_cancel()).then_some(obstacle)
    }

    /// Whether a row can show what the log does not know: a use, or that the shop has expired it.
    pub fn has_facts_of_its_own(&self) -> bool {
        self.checkout == Checkout::Shop || self.has_expired_status()
    }

    /// Whether the mapping declares a status with which the shop marks expired rows.
    pub fn has_expired_status(&self) -> bool {
        self.has(|source| matches!(source, Source::Status { expired, .. } if !expired.is_empty()))
    }

    /// Whether a column tells the rows of two wins apart that have the same key. A user whose coupon was
    /// cancelled before it had a row can then get another one.
    pub fn tells_wins_apart(&self) -> bool {
        self.has(|source| matches!(source, Source::Code | Source::Rank | Source::ClaimedAt))
    }

    /// Whether a campaign with this `data`, which can be empty, lacks what a column needs.
    pub fn lacks_data(&self, data: &str) -> bool {
        data.is_empty() && self.has(Source::is_of_data)
    }

    /// Whether the settings keep the coupons of a campaign with this `data` out of the table.
    pub fn skips(&self, data: &str) -> bool {
        self.skip_without_data && self.lacks_data(data)
    }

    /// The fields of `data` that go into columns.
    pub fn data_fields(&self) -> impl Iterator<Item = &str> {
        self.columns.iter().filter_map(|(_, source)| match source {
            Source::DataField(name) => Some(&**name),
            _ => None,
        })
    }

    /// Warns if the settings do not say with which status the shop's checkout marks a use.
    pub fn status_warning(&self) -> Option<&'static str> {
        let has_many_statuses = self
            .has(|source| matches!(source, Source::Status { issued, .. } if issued.parse::<bool>().is_err()));
        (self.checkout == Checkout::Shop && has_many_statuses && !self.has(Source::declares_used))
            .then_some(UNDECLARED_STATUSES)
    }

    /// Warns if an erasure takes counts from the results.
    pub fn erasure_warning(&self) -> Option<&'static str> {
        (self.has_facts_of_its_own() && self.key.has(&Source::User)).then_some(USES_ARE_LOST)
    }
}

impl TryFrom<RawSettings> for CouponTable {
    type Error = String;

    fn try_from(given: RawSettings) -> Result<CouponTable, String> {
        let columns = parse_columns(&given.key, given.columns.clone())?;
        let key = TableKey::new(&columns[..given.key.len()])?;
        let checkout = given.checkout(&columns)?;
        let table = CouponTable {
            table: Table::parse(&given.table),
            zone: given.time_zone.as_deref().map(parse_zone).transpose()?,
            columns,
            key,
            checkout,
            checkout_reads_expiry: given.checkout_reads_expiry,
            skip_without_data: given.skip_without_data,
            may_be_missing: false,
            fingerprint: given.fingerprint(),
        };

        if table.checkout_reads_expiry && !table.has(|source| *source == Source::ValidUntil) {
            return Err("checkout_reads_expiry needs a column that is filled with valid_until".into());
        }
        let is_guarded =
            given.checkout_updates_conditionally || table.has(|source| *source == Source::Version);
        if checkout == Checkout::Shop && table.can_cancel() && !is_guarded {
            return Err(CHECKOUT_UNGUARDED.into());
        }
        Ok(table)
    }
}

impl RawSettings {
    /// Where the mapping says that coupons are used. Only a declaration enables `redeem`, because a unit
    /// then returns on the word of the log.
    fn checkout(&self, columns: &[(String, Source)]) -> Result<Checkout, &'static str> {
        let has = |is_meant: fn(&Source) -> bool| columns.iter().any(|(_, source)| is_meant(source));
        if self.checkout_in_shop == Some(false) {
            return Ok(Checkout::Dibs);
        }

        let names_redeem = has(|source| matches!(source, Source::Status { redeemed: Some(_), .. }));
        let names_shop = self.checkout_in_shop == Some(true)
            || self.checkout_updates_conditionally
            || has(Source::declares_used);
        match (names_redeem, names_shop) {
            (true, true) => Err(TWO_CHECKOUTS),
            (true, false) => Ok(Checkout::Dibs),
            (false, true) => Ok(Checkout::Shop),
            // Dibs has no value to write for a use, so only the shop can record one.
            (false, false) if has(Source::is_status) => Ok(Checkout::Shop),
            (false, false) => Err(CHECKOUT_UNDECLARED),
        }
    }

    /// Changes with the settings that change a row.
    fn fingerprint(&self) -> i64 {
        let mut settings = self.clone();
        for fields in settings.columns.values_mut().filter_map(Json::as_object_mut) {
            fields.retain(|name, _| !SHOP_STATUSES.contains(&&**name));
        }
        let text = serde_json::to_vec(&settings).expect("the settings were read from such a form");
        // The lowest bit is set, because the fingerprint 0 means that there is no table.
        XxHash3_64::oneshot(&text).cast_signed() | 1
    }
}

/// Parses the source of each column. The columns of the key come first, in its order.
fn parse_columns(
    key: &[String],
    mut mappings: BTreeMap<String, Json>,
) -> Result<Vec<(String, Source)>, String> {
    let mut ordered = Vec::new();
    for name in key {
        let column = mappings.remove_entry(name);
        ordered.push(column.ok_or_else(|| format!("key: {name} is not in [columns], or is named twice"))?);
    }
    ordered.extend(mappings);

    let mut columns = Vec::new();
    for (name, mapping) in ordered {
        let source =
            Source::parse(&mapping).ok_or_else(|| format!("columns.{name} must be one of {SOURCES}"))?;
        if let Some(value) = source.ambiguous_status() {
            return Err(format!("columns.{name}: the value {value:?} has two meanings"));
        }
        columns.push((name, source));
    }
    Ok(columns)
}

fn parse_zone(name: &str) -> Result<TimeZone, String> {
    if name == "UTC" {
        return Ok(TimeZone::UTC);
    }
    TimeZone::get(name).map_err(|_| {
        format!("time_zone: this machine does not know {name:?}. Use a name such as Asia/Seoul or UTC")
    })
}
