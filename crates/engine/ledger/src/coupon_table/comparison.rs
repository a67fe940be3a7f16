//! Reads the rows of coupons in the shop's table: whether they are used, what the shop has changed, and what
//! contradicts the log.
//!
//! In each function, `expected` are the column values that the log says, and `stored` those of the row.

use dibs_model::alias::is_alias;
use dibs_sql::TextRow;

use super::{
    column::{Column, ColumnValue},
    count::OwnRows,
    layout::TableLayout,
    placement::{Absence, Placement},
    reading::{Reading, RowState},
    rows::{Before, Lookup, Update, is_erased_in},
    source::Source,
    uncancelled::UncancelledRows,
    usage::Usage,
};
use crate::rows::{Coupon, CouponStatus};

/// The result of comparing coupons with the shop's table.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TableComparison {
    /// One for each coupon, in their order. Empty without a table.
    pub readings: Vec<Reading>,
    /// Coupons that were not compared, because their campaign has no `data` or an erasure has changed their
    /// key.
    pub skipped: u64,
    /// Coupons that the shop has used in its table, without Dibs.
    pub used_in_shop: u64,
    /// A description of each coupon whose row the shop has changed or deleted, apart from a use.
    pub shop_changes: Vec<String>,
    /// A description of each coupon whose row was never written, is out of date, or contradicts its state.
    pub differences: Vec<String>,
    /// Only for a table that cannot show a cancellation.
    pub uncancelled_rows: UncancelledRows,
    /// How many of the coupons have their rows.
    pub own_rows: OwnRows,
}

/// Compares coupons. The caller sets the placements of each [`Lookup`], and passes the result of its query to
/// [`Comparing::add`].
#[derive(Default)]
pub(crate) struct Comparing {
    /// The index of each coupon of the lookups among all coupons.
    positions: std::vec::IntoIter<usize>,
    pub(crate) result: TableComparison,
}

impl TableLayout {
    /// Prepares to compare coupons with their rows. Returns the comparison, and the lookups whose queries the
    /// caller must run for it. Coupons that cannot be looked up get their result at once.
    pub(crate) fn comparing(&self, coupons: Vec<Coupon>) -> (Comparing, Vec<Lookup<'_>>) {
        let mut result = TableComparison {
            readings: vec![Reading::default(); coupons.len()],
            ..TableComparison::default()
        };

        let mut rows = Vec::new();
        let mut positions = Vec::new();
        for (position, coupon) in coupons.into_iter().enumerate() {
            // The table needs the campaign's `data`, and this campaign has none.
            if !self.takes(&coupon) {
                result.skipped += 1;
                continue;
            }
            if self.key.is_erased_in(&coupon) {
                result.skipped += 1;
                result.readings[position] = Reading::UNKNOWN;
                result.own_rows.add_erased(&coupon);
                continue;
            }

            match self.values_for(&coupon) {
                Ok(expected) => {
                    let was = Before::of(&coupon);
                    rows.push((Update::of(coupon, was), expected));
                    positions.push(position);
                }
                // A cancelled coupon needs no row.
                Err(_) if coupon.status == CouponStatus::Cancelled => {}
                Err(problem) => {
                    result.readings[position].is_kept = true;
                    result.differences.push(self.describe(&coupon, &problem));
                }
            }
        }

        (Comparing { positions: positions.into_iter(), result }, self.split(rows))
    }

    fn describe(&self, coupon: &Coupon, what: &str) -> String {
        format!("{} rank {}: {}: {what}", coupon.campaign, coupon.rank, self.name)
    }

    /// Compares a coupon with the `rows` that have its key, and adds any difference to `result`. Returns what
    /// the table says about the coupon.
    fn compare(
        &self,
        update: &Update,
        expected: &[ColumnValue],
        rows: &[Vec<ColumnValue>],
        result: &mut TableComparison,
    ) -> Reading {
        let coupon = &update.coupon;
        let is_cancelled = coupon.status == CouponStatus::Cancelled;

        let without_row = Reading::without_row(update);

        // If the coupon was cancelled before it had a row, any row with its key belongs to another coupon.
        let rows = if update.placement == Placement::Never { &[] } else { rows };
        let is_left_without_row = matches!(update.placement, Placement::Missing(_))
            && !rows.iter().any(|row| self.is_row_of(update, expected, row));
        if rows.is_empty() || is_left_without_row {
            self.report_missing_row(update, result);
            return without_row;
        }
        let [stored] = rows else {
            result.differences.push(self.describe(coupon, &format!("{} rows", rows.len())));
            return Reading { row: RowState::Found, ..Reading::UNKNOWN };
        };

        if self.is_replaced(update, expected, stored) {
            result.shop_changes.push(self.describe(coupon, "another row has taken its key"));
            return without_row;
        }
        // This table cannot show a cancellation, so the row of a cancelled coupon still looks valid.
        if is_cancelled && self.has_cancellation_obstacle {
            self.report_uncancelled_row(update, expected, stored, &mut result.uncancelled_rows);
            return without_row;
        }

        self.compare_columns(update, expected, stored, result);
        if !self.is_row_of(update, expected, stored) {
            return without_row;
        }
        if self.has_cancellation_obstacle {
            result.uncancelled_rows.add_valid(&expected[..self.key.len()]);
        }
        self.reading_of(update, expected, stored)
    }

    /// Reports a missing row, either as a change by the shop or as a difference.
    fn report_missing_row(&self, update: &Update, result: &mut TableComparison) {
        let coupon = &update.coupon;
        match update.placement {
            Placement::Missing(Absence::Undecided) => {
                let what = format!(
                    "the rebuild has found no row for the user {}. See `dibs campaign missing-rows {}`",
                    coupon.user, coupon.campaign
                );
                result.differences.push(self.describe(coupon, &what));
            }
            Placement::Here(_) | Placement::Unrecorded | Placement::Missing(_) => {
                result.shop_changes.push(self.describe(coupon, "the row was deleted, or has another key"));
            }
            _ if coupon.status == CouponStatus::Cancelled || is_alias(&coupon.user) => {}
            _ => result.differences.push(self.describe(coupon, &format!("no row for {}", coupon.user))),
        }
    }

    /// What the coupon's own row says.
    fn reading_of(&self, update: &Update, expected: &[ColumnValue], stored: &[ColumnValue]) -> Reading {
        let mut columns = self.columns.iter().zip(stored);
        let usage = match self.usage(stored) {
            Usage::Unused if self.has_unmapped_use => Usage::Unknown,
            usage => usage,
        };
        let row = if self.is_refunded(stored) {
            RowState::Refunded
        } else if self.is_revived(expected, stored) {
            RowState::Revived
        } else if usage == Usage::Used && self.usage(expected) == Usage::Cancelled {
            RowState::Spent
        } else {
            RowState::Found
        };
        Reading {
            usage,
            row,
            used_at: if usage == Usage::Used { self.used_at(stored) } else { None },
            valid_until: self.expiry_of_shop(update, expected, stored),
            is_expiry_skipped: columns.any(|(column, value)| update.is_skipped_expiry(column, value)),
            is_kept: !self.is_unused(&update.coupon, stored, false),
        }
    }

    /// Reports the row of a cancelled coupon, if the shop can use it or has used it.
    fn report_uncancelled_row(
        &self,
        update: &Update,
        expected: &[ColumnValue],
        stored: &[ColumnValue],
        rows: &mut UncancelledRows,
    ) {
        let has_had_row = update.placement != Placement::Absent || self.proves_win(update, expected, stored);
        if !has_had_row || !self.is_row_of(update, expected, stored) {
            return;
        }
        let user = &update.coupon.user;
        let what = match self.usage(stored) {
            Usage::Unused => format!(
                "the coupon is cancelled, but {user} can still use its row. Delete that row while it is unused"
            ),
            Usage::Used => format!("the coupon is cancelled, but {user} has used its row"),
            Usage::Expired | Usage::Cancelled | Usage::Unknown => return,
        };
        rows.add_cancelled(&expected[..self.key.len()], self.describe(&update.coupon, &what));
    }

    /// Reports each column that differs from the log, either as a change by the shop or as a difference.
    fn compare_columns(
        &self,
        update: &Update,
        expected: &[ColumnValue],
        stored: &[ColumnValue],
        result: &mut TableComparison,
    ) {
        let coupon = &update.coupon;

        // If the shop records uses in the table itself, it may change the state of a coupon that the log
        // knows as unused.
        let shop_owns_state = coupon.status == CouponStatus::Issued && self.has_uses_of_its_own;
        if shop_owns_state && self.usage(stored) == Usage::Used {
            result.used_in_shop += 1;
        }

        let is_row_of_this_win = self.column_of_another_win(update, expected, stored).is_none();
        let mut changed_by_shop = Vec::new();
        let mut wrong = Vec::new();
        for (column, (wanted, found)) in self.columns.iter().zip(expected.iter().zip(stored)) {
            if wanted == found || !self.is_compared(column, coupon, stored, shop_owns_state) {
                continue;
            }

            let is_shop_change = match column.source {
                _ if column.is_state_of(coupon) => shop_owns_state,
                Source::User => true,
                _ => update.is_changed_by_shop(column, wanted, found),
            };
            let [wanted, found] = [wanted, found].map(|value| value.as_deref().unwrap_or("NULL"));
            let list = if is_row_of_this_win && is_shop_change { &mut changed_by_shop } else { &mut wrong };
            list.push(format!("{} is {found}, the log says {wanted}", column.name));
        }

        if shop_owns_state && self.is_refunded(stored) {
            changed_by_shop.push("its status says unused, so its use is unknown".to_owned());
        }
        if !changed_by_shop.is_empty() {
            result.shop_changes.push(self.describe(coupon, &changed_by_shop.join("; ")));
        }
        if !wrong.is_empty() {
            result.differences.push(self.describe(coupon, &wrong.join("; ")));
        }
    }

    /// Whether a difference between this column and the log must be reported. `shop_owns_state` says that the
    /// shop may record the use of this coupon itself.
    fn is_compared(
        &self,
        column: &Column,
        coupon: &Coupon,
        stored: &[ColumnValue],
        shop_owns_state: bool,
    ) -> bool {
        let is_kept_trace = column.source.is_of_use() && self.keeps_trace_of_use(coupon);
        if !column.source.follows_log() || is_erased_in(column, coupon) || is_kept_trace {
            return false;
        }

        // The shop may mark a row as expired. Dibs then leaves its status and its expiry alone.
        let is_expired_status = column.source.is_status()
            && coupon.status != CouponStatus::Redeemed
            && self.usage_by_status(stored) == Usage::Expired;
        if is_expired_status || self.is_frozen_expiry(column, stored) {
            return false;
        }

        // A use in the shop is expected. A cancellation or an undeclared status is not.
        if column.source.is_of_state() && shop_owns_state {
            return matches!(self.usage(stored), Usage::Cancelled | Usage::Unknown);
        }

        match column.source {
            // Without a value for `redeemed`, the log determines the status only of a cancelled coupon.
            Source::Status { redeemed: None, .. } => coupon.status == CouponStatus::Cancelled,
            // A redemption that was recovered from the ledger's rows has no order to compare.
            Source::Order if coupon.status == CouponStatus::Redeemed => coupon.details.order.is_some(),
            _ => true,
        }
    }
}

impl Comparing {
    /// Compares the coupons of the next lookup. `found` is the result of its query. The placements must be
    /// set.
    pub(crate) fn add(&mut self, lookup: &Lookup<'_>, found: &[TextRow]) {
        let layout = lookup.layout;
        let found = lookup.by_key(found);
        for ((update, expected), position) in lookup.rows.iter().zip(&mut self.positions) {
            let rows = layout.rows_of(update, expected, &found);
            let reading = layout.compare(update, expected, rows, &mut self.result);
            self.result.readings[position] = reading;
            self.result.own_rows.add(&update.coupon, layout.group_of(expected), reading);
        }
    }
}
