//! Checks that a row belongs to a coupon. Another row may have taken the key before the win, or after the
//! coupon's row was deleted.
//!
//! In each function, `expected` are the values that the log says, and `stored` those of the row.

use std::slice;

use dibs_model::alias::is_alias;

use super::{
    column::{Column, ColumnValue, Kind},
    layout::TableLayout,
    rows::{RowsByKey, Update},
    source::Source,
    written::digest,
};
use crate::error::Poison;

impl TableLayout {
    /// Returns the rows that have the key of a coupon. If the shop has added some, it returns only the row
    /// that Dibs has written. That needs a generated id, without which no statement could select it.
    pub(super) fn rows_of<'r>(
        &self,
        update: &Update,
        expected: &[ColumnValue],
        found: &'r RowsByKey,
    ) -> &'r [Vec<ColumnValue>] {
        if update.is_key_reused {
            return &[];
        }
        let rows = found.get(&expected[..self.key.len()]).map_or(&[][..], Vec::as_slice);
        if rows.len() < 2 || self.id.is_none() || update.is_first_write {
            return rows;
        }
        if let Some(own) = rows.iter().find(|row| self.has_same_id(update, row) == Some(true)) {
            return slice::from_ref(own);
        }

        // A rebuilt ledger remembers no id.
        let proven = Vec::from_iter(rows.iter().filter(|row| self.proves_win(update, expected, row)));
        match proven[..] {
            [own] => slice::from_ref(own),
            _ if rows.iter().all(|row| self.is_replaced(update, expected, row)) => &[],
            _ => rows,
        }
    }

    /// Returns the row of a coupon among the `rows` that have its key. The error says why Dibs must not write
    /// to them.
    pub(super) fn own_row<'r>(
        &self,
        update: &Update,
        expected: &[ColumnValue],
        rows: &'r [Vec<ColumnValue>],
    ) -> Result<&'r Vec<ColumnValue>, Poison> {
        let [stored] = rows else { return Err(self.refusal("several rows have the key of this coupon")) };
        if let Some(Column { name, .. }) = self.column_of_another_win(update, expected, stored) {
            return Err(
                self.taken_key(&format!("another coupon already has a row with this key ({name} differs)"))
            );
        }

        let needs_proof = update.is_first_write || update.is_new && self.lacks_code(expected, stored);
        // Two campaigns can have imported the same code.
        let is_of_other_campaign = update.is_first_write && self.has_other_data(expected, stored);
        if is_of_other_campaign || needs_proof && !self.proves_win(update, expected, stored) {
            return Err(self.taken_key("a row had the key of this coupon before it was won"));
        }
        Ok(stored)
    }

    /// The digest of a row's generated id.
    pub(super) fn id_of(&self, stored: &[ColumnValue]) -> Option<String> {
        stored.get(self.columns.len())?.as_deref().map(|id| digest(Some(id)))
    }

    /// Whether a row has the id that the coupon's row had. `None` if one of them is unknown.
    fn has_same_id(&self, update: &Update, stored: &[ColumnValue]) -> Option<bool> {
        Some(*update.placement.written()?.id.as_ref()? == self.id_of(stored)?)
    }

    /// Returns a column whose value proves that the row belongs to another win, or `None` if the row can be
    /// this coupon's.
    pub(super) fn column_of_another_win(
        &self,
        update: &Update,
        expected: &[ColumnValue],
        stored: &[ColumnValue],
    ) -> Option<&Column> {
        // The ledger remembers the generated id of the coupon's row. `None` means that an id is unknown.
        let has_same_id = self.has_same_id(update, stored);
        if has_same_id == Some(true) {
            return None;
        }

        let mut columns = self.columns.iter().zip(expected.iter().zip(stored));
        let differing = columns.find(|(column, (expected, stored))| match column.source {
            _ if expected == stored || update.has_written(column, stored) => false,
            Source::ClaimedAt => !column.is_auto_updated,
            Source::User => !is_alias(&update.coupon.user),
            Source::Campaign | Source::Rank => stored.is_some(),
            Source::Code => stored.is_some() && expected.is_some(),
            _ => false,
        });
        if let Some((column, _)) = differing {
            return Some(column);
        }

        // A different id counts only if no other value proves the win. The shop may have archived the row and
        // restored it with a new id.
        let has_other_id = has_same_id == Some(false) && !self.proves_win(update, expected, stored);
        if has_other_id { self.id.as_ref() } else { None }
    }

    /// Whether another row has replaced the coupon's row under the same key. A column that Dibs never wrote
    /// is no evidence of that.
    pub(super) fn is_replaced(
        &self,
        update: &Update,
        expected: &[ColumnValue],
        stored: &[ColumnValue],
    ) -> bool {
        let found = update.placement.written().zip(self.column_of_another_win(update, expected, stored));
        found.is_some_and(|(written, column)| {
            !column.is_remembered() || written.columns.contains_key(&column.name)
        })
    }

    /// Whether the stored row can be treated as the one that Dibs wrote for this coupon.
    pub(super) fn is_row_of(
        &self,
        update: &Update,
        expected: &[ColumnValue],
        stored: &[ColumnValue],
    ) -> bool {
        self.column_of_another_win(update, expected, stored).is_none()
            && (!self.lacks_code(expected, stored) || self.proves_win(update, expected, stored))
    }

    /// Whether a row lacks the code of its coupon. Only an older mapping or a late import leaves a row of
    /// Dibs like that.
    fn lacks_code(&self, expected: &[ColumnValue], stored: &[ColumnValue]) -> bool {
        let mut columns = self.columns.iter().zip(expected.iter().zip(stored));
        columns.any(|(column, (expected, stored))| {
            column.source == Source::Code && expected.is_some() && stored.is_none()
        })
    }

    fn has_other_data(&self, expected: &[ColumnValue], stored: &[ColumnValue]) -> bool {
        let mut columns = self.columns.iter().zip(expected.iter().zip(stored));
        columns.any(|(column, (expected, stored))| {
            matches!(column.source, Source::DataField(_)) && expected != stored
        })
    }

    /// Whether a row has a value that only this win can have given it.
    pub(super) fn proves_win(
        &self,
        update: &Update,
        expected: &[ColumnValue],
        stored: &[ColumnValue],
    ) -> bool {
        let is_proof = |(column, (expected, stored)): (&Column, (&ColumnValue, &ColumnValue))| {
            let is_unique = matches!(column.source, Source::Code | Source::NewId)
                || column.source == Source::ClaimedAt && column.kind != Kind::Date;
            is_unique && stored.is_some() && (expected == stored || update.has_written(column, stored))
        };
        self.has_same_id(update, stored) == Some(true)
            || self.columns.iter().zip(expected.iter().zip(stored)).any(is_proof)
    }
}
