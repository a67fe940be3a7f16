//! What Dibs has written into the row of each coupon (docs/decisions/0046).
//!
//! A value that differs from this record is the shop's change. Dibs never overwrites it, and the audit does
//! not fail for it. The state of a coupon needs no record here, because the ledger's table `coupons` has it.

use std::collections::BTreeMap;

use dibs_model::alias::is_alias;
use dibs_sql::{Dialect, TextRow};
use twox_hash::XxHash3_64;

use super::{
    column::{Column, ColumnValue, DataFields},
    layout::TableLayout,
    listed::Listed,
    placement::{Absence, Placement, Written},
    rows::{Lookup, Update},
    source::Source,
};
use crate::rows::{Coupon, CouponStatus};

/// The ledger's table of the coupons that have got a row.
pub(crate) const PLACED: &str = "placed_coupons";

/// The hash of a value, which has the same size for every value. This is a stored format.
pub(super) fn digest(value: Option<&str>) -> String {
    value.map_or_else(String::new, |value| format!("{:016x}", XxHash3_64::oneshot(value.as_bytes())))
}

impl Column {
    /// Whether [`Written`] has its value. It has no user id, so an erasure need not change it.
    pub(super) fn is_remembered(&self) -> bool {
        self.source.follows_log() && !self.source.is_of_state() && self.source != Source::User
    }
}

impl Update {
    /// The digest of what Dibs has last written into a column, if it has. `expected` is the value that the
    /// log says.
    fn last_written(&self, column: &Column, expected: &ColumnValue, stored: &ColumnValue) -> Option<String> {
        if let Some(written) = self.placement.written() {
            return written.columns.get(&column.name).cloned();
        }
        // Without a record, assume that the row matched the ledger. The ledger does not keep earlier `data`.
        let earlier = match column.source {
            _ if stored.is_none() => return None,
            Source::Data => return None,
            Source::ValidUntil => {
                let coupon = Coupon {
                    valid_until: self.was.valid_until,
                    status: CouponStatus::Issued,
                    ..self.coupon.clone()
                };
                column.value_for(&coupon, &DataFields::new()).ok()?
            }
            _ => expected.clone(),
        };
        Some(digest(earlier.as_deref()))
    }

    /// Whether a column still has the expiry that an extension has skipped. Dibs may overwrite it once the
    /// row is usable again.
    pub(super) fn is_skipped_expiry(&self, column: &Column, stored: &ColumnValue) -> bool {
        let skipped = self.placement.written().and_then(|written| written.skipped_expiry.as_ref());
        column.source == Source::ValidUntil && skipped.is_some_and(|own| *own == digest(stored.as_deref()))
    }

    /// Whether the ledger remembers that Dibs has written this value into a column. After a corrected
    /// mapping, it is no longer the value that the log says.
    pub(super) fn has_written(&self, column: &Column, value: &ColumnValue) -> bool {
        let Some(written) = self.placement.written() else { return false };
        match written.columns.get(&column.name) {
            Some(own) => *own == digest(value.as_deref()),
            // The column was not mapped then.
            None => column.is_remembered() && value.is_none(),
        }
    }

    /// Whether a column no longer has what Dibs has written into it.
    pub(super) fn is_changed_by_shop(
        &self,
        column: &Column,
        expected: &ColumnValue,
        stored: &ColumnValue,
    ) -> bool {
        self.last_written(column, expected, stored).is_some_and(|own| own != digest(stored.as_deref()))
    }
}

impl TableLayout {
    /// See [`Written::place`].
    fn place(&self) -> String {
        let key = self.columns[..self.key.len()].iter().map(|column| &*column.name);
        digest(Some(&Vec::from_iter([&*self.name].into_iter().chain(key)).join(" ")))
    }

    /// Whether a row that was recorded under an earlier key setting also has the values of the current key.
    /// `expected` are the values according to the log.
    pub(super) fn has_written_key(&self, written: &Written, expected: &[ColumnValue]) -> bool {
        let is_written = |(column, expected): (&Column, &ColumnValue)| {
            column.source == Source::User
                || written.columns.get(&column.name) == Some(&digest(expected.as_deref()))
        };
        written.table == digest(Some(&self.name))
            && self.columns[..self.key.len()].iter().zip(expected).all(is_written)
    }

    /// What `placed_coupons` must say about a coupon that has no row and gets none now. `None` for any other
    /// coupon. `rows` are those with its key.
    fn record_without_row(
        &self,
        update: &Update,
        expected: &[ColumnValue],
        rows: &[Vec<ColumnValue>],
    ) -> Option<String> {
        if update.placement.knows_row() || update.placement == Placement::Never {
            return None;
        }
        let has_own_row = self.own_row(update, expected, rows).is_ok();

        if update.is_cancelled {
            let may_be_of_earlier_coupon = self.repeats_key(update);
            return (!has_own_row || may_be_of_earlier_coupon).then(|| Written::without_row().to_json());
        }

        // An erased winner gets no new row, so there is nothing to decide.
        let is_undecided = update.may_have_had_row
            && update.placement == Placement::Absent
            && !has_own_row
            && !is_alias(&update.coupon.user);
        is_undecided.then(|| Absence::Undecided.name().to_owned())
    }

    /// See [`Written::columns`]. `row` is the row after the writes.
    fn written_digests(
        &self,
        update: &Update,
        expected: &[ColumnValue],
        row: &[ColumnValue],
    ) -> BTreeMap<String, String> {
        let mut digests = BTreeMap::new();
        for (column, (expected, stored)) in self.columns.iter().zip(expected.iter().zip(row)) {
            if !column.is_remembered() {
                continue;
            }

            // A frozen expiry counts as the shop's change from now on, so views show the date in the row.
            if expected == stored || self.is_frozen_expiry(column, row) {
                digests.insert(column.name.clone(), digest(expected.as_deref()));
            } else if let Some(earlier) = update.last_written(column, expected, stored) {
                digests.insert(column.name.clone(), earlier);
            }
        }
        digests
    }

    /// See [`Written::skipped_expiry`]. `row` is the row after the writes.
    fn skipped_expiry(
        &self,
        update: &Update,
        expected: &[ColumnValue],
        row: &[ColumnValue],
    ) -> Option<String> {
        for (column, (expected, stored)) in self.columns.iter().zip(expected.iter().zip(row)) {
            let is_skipped_now =
                self.is_frozen_expiry(column, row) && !update.is_changed_by_shop(column, expected, stored);
            if expected != stored && (is_skipped_now || update.is_skipped_expiry(column, stored)) {
                return Some(digest(stored.as_deref()));
            }
        }
        None
    }

    /// Selects those of the coupons that are in [`PLACED`], whose quoted name is `table`.
    pub(super) fn placed_query<'c>(
        &self,
        table: &str,
        coupons: impl IntoIterator<Item = &'c Coupon>,
    ) -> String {
        Listed::query(self.dialect(), table, true, ", written", coupons)
    }
}

impl Lookup<'_> {
    /// Selects what [`Lookup::set_placements`] needs. `table` is the quoted name of [`PLACED`].
    pub(crate) fn placed_query(&self, table: &str) -> String {
        self.layout.placed_query(table, self.rows.iter().map(|(update, _)| &update.coupon))
    }

    pub(crate) fn set_placements(&mut self, placed: &[TextRow]) {
        let place = self.layout.place();
        let by_win: BTreeMap<&[ColumnValue], &ColumnValue> =
            placed.iter().map(|row| (&row[..3], &row[3])).collect();
        for (Update { coupon, placement, .. }, expected) in &mut self.rows {
            let win = [coupon.campaign.to_string(), coupon.rank.to_string(), coupon.timestamp.0.to_string()]
                .map(Some);
            let Some(record) = by_win.get(&win[..]) else { continue };

            if let Some(absence) = Absence::ALL.into_iter().find(|own| record.as_deref() == Some(own.name()))
            {
                *placement = Placement::Missing(absence);
                continue;
            }
            *placement = match record.as_deref().and_then(|text| serde_json::from_str::<Written>(text).ok()) {
                Some(written) if written == Written::without_row() => Placement::Never,
                Some(written)
                    if written.place == place || self.layout.has_written_key(&written, expected) =>
                {
                    Placement::Here(written)
                }
                // With another key in the same table, a new row would stand beside the old one.
                Some(Written { is_movable, table, .. }) => Placement::Elsewhere {
                    is_movable: is_movable && table != digest(Some(&self.layout.name)),
                },
                None => Placement::Unrecorded,
            };
        }
    }

    /// Drops the updates that must not be written: those whose rows the shop has deleted or replaced, and
    /// those of cancelled coupons and of earlier wins without a row.
    ///
    /// `found` are the rows of the shop's table. The placements must be set.
    pub(crate) fn keep_writable(&mut self, found: &[TextRow]) {
        let layout = self.layout;
        let found = self.by_key(found);
        for (update, expected) in std::mem::take(&mut self.rows) {
            let rows = layout.rows_of(&update, &expected, &found);
            if let Some(record) = layout.record_without_row(&update, &expected, rows) {
                self.without_row.push((update.coupon, record));
                continue;
            }

            let is_writable = match rows {
                _ if update.placement == Placement::Never => false,
                _ if matches!(update.placement, Placement::Missing(_)) => {
                    layout.own_row(&update, &expected, rows).is_ok()
                }
                [] => update.placement.needs_row() && !update.is_cancelled,
                [stored] => !layout.is_replaced(&update, &expected, stored),
                _ => true,
            };
            if is_writable {
                self.rows.push((update, expected));
            }
        }
    }

    /// Builds the statement that records in [`PLACED`] what the rows of these coupons contain now. `table` is
    /// its quoted name, and `found` are the shop's rows after the writes.
    ///
    /// Returns `None` if all records are up to date.
    pub(crate) fn record(&self, table: &str, found: &[TextRow]) -> Option<String> {
        let layout = self.layout;
        let found = self.by_key(found);
        let of_table = Written {
            place: layout.place(),
            table: digest(Some(&layout.name)),
            is_movable: !layout.has_uses_of_its_own,
            ..Written::default()
        };

        let mut records = Vec::new();
        for (update, expected) in &self.rows {
            let Some(row) = layout.rows_of(update, expected, &found).first() else { continue };
            let written = Written {
                id: layout.id_of(row),
                columns: layout.written_digests(update, expected, row),
                skipped_expiry: layout.skipped_expiry(update, expected, row),
                ..of_table.clone()
            };
            if update.placement.written() != Some(&written) {
                records.push((&update.coupon, written.to_json()));
            }
        }
        records.extend(self.without_row.iter().map(|(coupon, record)| (coupon, record.clone())));
        (!records.is_empty()).then(|| store_records(layout.dialect(), table, &records))
    }
}

/// The statement that inserts or replaces the records of coupons. `table` is the quoted name of [`PLACED`].
pub(super) fn store_records(dialect: Dialect, table: &str, records: &[(&Coupon, String)]) -> String {
    let values = records.iter().map(|(coupon, record)| {
        let [campaign, record] = [&*coupon.campaign, record].map(|text| dialect.quote_text(text));
        format!("({campaign}, {}, {}, {record})", coupon.rank, coupon.timestamp.0)
    });
    let values = Vec::from_iter(values).join(", ");

    let replace = if dialect.is_mysql() {
        "ON DUPLICATE KEY UPDATE written = VALUES(written)"
    } else {
        "ON CONFLICT (campaign_id, rank_no, claimed_ms) DO UPDATE SET written = excluded.written"
    };
    format!("INSERT INTO {table} (campaign_id, rank_no, claimed_ms, written) VALUES {values} {replace}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn null_and_the_empty_string_have_different_digests_that_never_change() {
        assert_eq!([None, Some("")].map(digest), ["", "2d06800538d394c2"]);
    }
}
