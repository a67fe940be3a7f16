//! What a row says about the use of its coupon, which the shop may have recorded itself.

use std::collections::BTreeMap;

use dibs_model::{Canceller, Timestamp};
use dibs_sql::{Dialect, TextRow};

use super::{
    column::{Column, ColumnValue, DataFields, Kind},
    layout::TableLayout,
    listed::Listed,
    placement::{Absence, Placement},
    rows::{Before, Lookup, Update},
    source::Source,
    written::PLACED,
};
use crate::{
    diagnostics,
    error::Poison,
    rows::{Coupon, CouponStatus},
    waiting::without_word,
};

/// Whether a coupon is used, according to its row.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Usage {
    /// The row shows neither a use nor a cancellation, or it is not written yet.
    #[default]
    Unused,
    /// The row has a trace of a use, or a status that means one.
    Used,
    /// The row has a status that the mapping declares as expired.
    Expired,
    /// The row shows a cancellation.
    Cancelled,
    /// The row cannot be found or read, has an undeclared status, or contradicts itself.
    Unknown,
}

/// Outcome of cancelling a coupon in the shop's table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Withdrawal {
    /// The shop has not used it, and never can.
    Done,
    /// The shop may have used it, or the table cannot cancel it. Nothing was changed.
    Kept,
    /// Its row is locked, or the server has no table. Ask again.
    Postponed,
}

impl Withdrawal {
    /// The outcome for a row that the database does not let Dibs cancel.
    pub(crate) fn refused(coupon: &Coupon, reason: &Poison) -> Withdrawal {
        let reason = without_word(&reason.to_string(), &coupon.user);
        tracing::error!(campaign = %coupon.campaign, rank = coupon.rank, reason, "the coupon table rejects a cancellation. The coupon stays valid");
        Withdrawal::Kept
    }
}

/// The tables of the ledger that a withdrawal reads. All but the first have `claimed_ms`.
pub(crate) const LISTS: [&str; 3] = ["coupons", "withdrawn_coupons", PLACED];

/// Withdraws a few coupons in one transaction. The caller runs [`Withdrawing::queries`], passes their results
/// to [`Withdrawing::judge`], and writes the [`Judged`] coupons.
pub(crate) struct Withdrawing<'a> {
    layout: &'a TableLayout,
    coupons: &'a [Coupon],
    /// The coupons that can have a row.
    pub(crate) lookup: Lookup<'a>,
    /// The quoted names of [`LISTS`].
    tables: [String; 3],
}

/// The coupons to withdraw.
pub(crate) struct Judged<'a> {
    /// The outcome of each coupon. It holds only after `unused` and `record` are written.
    pub(crate) outcomes: Vec<Withdrawal>,
    /// The coupons whose rows must change, and those rows.
    pub(crate) unused: Option<(Lookup<'a>, Vec<TextRow>)>,
    /// Lists them in `withdrawn_coupons`.
    pub(crate) record: Option<String>,
}

impl Column {
    fn has_label(&self, stored: &ColumnValue, label: Option<&String>) -> bool {
        label.is_some_and(|label| self.convert_text(label.clone()).ok() == *stored)
    }

    /// Whether this status has the value that Dibs writes for a cancellation.
    fn has_cancelled_label(&self, stored: &ColumnValue) -> bool {
        matches!(&self.source, Source::Status { cancelled, .. } if self.has_label(stored, cancelled.as_ref()))
    }

    /// What this column says about the use of a coupon, if it is a status.
    fn usage_by_status(&self, stored: &ColumnValue) -> Option<Usage> {
        let Source::Status { issued, redeemed, used, expired, .. } = &self.source else { return None };

        let is_among = |labels: &[String]| labels.iter().any(|label| self.has_label(stored, Some(label)));
        // A boolean column has the same value for a use and a cancellation, and a number may be used as a
        // boolean. So the value of `cancelled` counts only for a string, or if the values for a use are
        // declared.
        let can_show_cancellation = self.kind == Kind::Text || !used.is_empty();
        Some(if self.has_label(stored, Some(issued)) {
            Usage::Unused
        } else if is_among(used) {
            Usage::Used
        } else if is_among(expired) {
            Usage::Expired
        } else if can_show_cancellation && self.has_cancelled_label(stored) {
            Usage::Cancelled
        } else if is_among(redeemed.as_slice()) || used.is_empty() && expired.is_empty() {
            // If the shop has declared no values, any other value is a use.
            Usage::Used
        } else {
            Usage::Unknown
        })
    }
}

impl TableLayout {
    pub(crate) fn dialect(&self) -> Dialect {
        self.columns[0].dialect
    }

    fn has_trace_of_use(&self, row: &[ColumnValue]) -> bool {
        self.columns.iter().zip(row).any(|(column, stored)| column.source.is_of_use() && stored.is_some())
    }

    /// Returns what the status columns alone say about the use of a coupon. It is unused only if all say so.
    pub(super) fn usage_by_status(&self, row: &[ColumnValue]) -> Usage {
        let cells = || self.columns.iter().zip(row);
        let is_cancelled =
            cells().any(|(column, stored)| column.usage_by_status(stored) == Some(Usage::Cancelled));

        // A boolean shows a cancellation as a use. Beside a status that says cancelled, it adds nothing.
        let usages: Vec<Usage> = cells()
            .filter(|(column, stored)| !(is_cancelled && column.has_cancelled_label(stored)))
            .filter_map(|(column, stored)| column.usage_by_status(stored))
            .chain(is_cancelled.then_some(Usage::Cancelled))
            .collect();
        let by_precedence = [Usage::Used, Usage::Unknown, Usage::Cancelled, Usage::Expired];
        by_precedence.into_iter().find(|usage| usages.contains(usage)).unwrap_or(Usage::Unused)
    }

    pub(super) fn usage(&self, row: &[ColumnValue]) -> Usage {
        let shows_cancellation = |(column, stored): (&Column, &ColumnValue)| match column.source {
            Source::CancelledAt => stored.is_some(),
            _ => column.expires_on_cancel && *stored == Some(column.cancelled_expiry()),
        };
        let has_trace = self.has_trace_of_use(row);
        match self.usage_by_status(row) {
            usage if has_trace && (usage == Usage::Unknown || !self.has_status_for_use()) => Usage::Used,
            Usage::Unused | Usage::Expired if self.columns.iter().zip(row).any(shows_cancellation) => {
                Usage::Cancelled
            }
            Usage::Unused if has_trace => Usage::Unknown,
            usage => usage,
        }
    }

    /// Whether the mapping declares that the shop's checkout sets the status. Otherwise the status may stay
    /// the same after a use.
    fn has_status_for_use(&self) -> bool {
        self.columns.iter().any(|column| column.source.declares_used())
    }

    /// Whether a row is usable by its status, but has the time, the redeemer or the order of a use. A refund
    /// that resets only the status leaves such a row.
    pub(super) fn is_refunded(&self, row: &[ColumnValue]) -> bool {
        self.usage_by_status(row) == Usage::Unused && self.usage(row) == Usage::Unknown
    }

    /// Whether a row is usable although the log has cancelled its coupon, as after a restore of
    /// the table.
    pub(super) fn is_revived(&self, expected: &[ColumnValue], stored: &[ColumnValue]) -> bool {
        self.usage(stored) == Usage::Unused && self.usage(expected) == Usage::Cancelled
    }

    /// Whether Dibs cancels this coupon's row in spite of a trace of a use, and leaves that trace. Only a
    /// recall does, because it sells no unit again.
    pub(super) fn keeps_trace_of_use(&self, coupon: &Coupon) -> bool {
        self.has_status_for_use() && coupon.details.cancelled_by == Some(Canceller::Recall)
    }

    pub(super) fn used_at(&self, row: &[ColumnValue]) -> Option<Timestamp> {
        let (column, stored) =
            self.columns.iter().zip(row).find(|(column, _)| column.source == Source::RedeemedAt)?;
        column.timestamp(stored.as_deref()?).filter(|at| *at != Timestamp::NEVER)
    }

    /// The expiry in a row, if the shop has changed it. `expected` are the values that the log says.
    pub(super) fn expiry_of_shop(
        &self,
        update: &Update,
        expected: &[ColumnValue],
        row: &[ColumnValue],
    ) -> Option<Timestamp> {
        let is_changed = |(column, (expected, stored)): &(&Column, (&ColumnValue, &ColumnValue))| {
            column.source == Source::ValidUntil
                && expected != stored
                && update.is_changed_by_shop(column, expected, stored)
        };
        let (column, (_, stored)) = self.columns.iter().zip(expected.iter().zip(row)).find(is_changed)?;
        stored.as_deref().map_or(Some(Timestamp::NEVER), |text| column.timestamp(text))
    }

    /// Whether a column is the expiry of a row that the shop has marked as expired. A later date would not
    /// make it usable.
    pub(super) fn is_frozen_expiry(&self, column: &Column, row: &[ColumnValue]) -> bool {
        column.source == Source::ValidUntil && self.usage(row) == Usage::Expired
    }

    /// Whether a row has a state that only the shop can have written. Overwriting it could let the coupon be
    /// spent twice.
    ///
    /// Example: Dibs redeemed rank 7 at 12:00, but the row shows a use at 12:30, which the shop has written.
    /// Undoing the redemption of 12:00 leaves the row used.
    pub(super) fn has_state_of_shop(&self, update: &Update, row: &[ColumnValue]) -> bool {
        let was_unused = update.was.status != CouponStatus::Redeemed && !update.is_rewrite;
        let has_foreign_use = was_unused && self.has_trace_of_use(row)
            || !update.is_rewrite && self.has_foreign_time_of_use(update, row);
        self.has_foreign_status(row, was_unused)
            || has_foreign_use && !self.keeps_trace_of_use(&update.coupon)
    }

    /// Whether a row has a status that Dibs cannot have written. For an unused coupon, `redeemed` is one.
    fn has_foreign_status(&self, row: &[ColumnValue], was_unused: bool) -> bool {
        self.columns.iter().zip(row).any(|(column, stored)| {
            let Source::Status { issued, redeemed, .. } = &column.source else { return false };
            let is_own = column.has_label(stored, Some(issued))
                || column.has_cancelled_label(stored)
                || !was_unused && column.has_label(stored, redeemed.as_ref());
            stored.is_some() && !is_own
        })
    }

    /// Whether a row shows a use at another time than the ledger had before this update.
    fn has_foreign_time_of_use(&self, update: &Update, row: &[ColumnValue]) -> bool {
        let shows_redemption = self.columns.iter().zip(row).any(|(column, stored)| {
            matches!(&column.source, Source::Status { redeemed, .. } if column.has_label(stored, redeemed.as_ref()))
        });

        let mut times = self.columns.iter().zip(row).filter(|(column, stored)| {
            column.source == Source::RedeemedAt && (stored.is_some() || shows_redemption)
        });
        times.any(|(column, stored)| {
            let before = Coupon { redeemed_at: update.was.redeemed_at, ..update.coupon.clone() };
            column.value_for(&before, &DataFields::default()).is_ok_and(|own| own != *stored)
        })
    }

    /// `tables` are the quoted names of [`LISTS`]. There are at most [`super::ROWS_PER_STATEMENT`] coupons.
    pub(crate) fn withdrawing<'a>(&'a self, coupons: &'a [Coupon], tables: [String; 3]) -> Withdrawing<'a> {
        let mut rows = Vec::new();
        for coupon in coupons {
            if self.takes(coupon)
                && !self.key.is_erased_in(coupon)
                && let Ok(expected) = self.values_for(coupon)
            {
                rows.push((Update::of(coupon.clone(), Before::unused(coupon)), expected));
            }
        }
        Withdrawing { layout: self, coupons, lookup: Lookup::new(self, rows), tables }
    }

    /// Whether a row can be cancelled, or is cancelled already. `is_withdrawn` tells whether Dibs has done
    /// that before.
    pub(super) fn is_unused(&self, coupon: &Coupon, row: &[ColumnValue], is_withdrawn: bool) -> bool {
        let is_available = self.columns.iter().zip(row).all(|(column, stored)| {
            let Source::Status { issued, redeemed, cancelled, .. } = &column.source else { return true };
            // The shop may record a use with the value that Dibs writes for a cancellation. Mixing them up
            // would oversell. Example: both set `usable` from 1 to 0, and the row of rank 7 has 0. Its unit
            // is released only if `withdrawn_coupons` shows that Dibs wrote the 0.
            let is_unambiguous = is_withdrawn || redeemed.is_some() && redeemed != cancelled;
            column.has_label(stored, Some(issued)) || is_unambiguous && column.has_cancelled_label(stored)
        });
        is_available && self.can_cancel && (!self.has_trace_of_use(row) || self.keeps_trace_of_use(coupon))
    }

    /// Returns why a coupon cannot be withdrawn (cancelled in the shop's table), or `None` if it can. `rows`
    /// are those with its key. `is_withdrawn` says that the ledger lists it as withdrawn already.
    fn withdrawal_obstacle(
        &self,
        update: &Update,
        expected: &[ColumnValue],
        rows: &[Vec<ColumnValue>],
        is_withdrawn: bool,
    ) -> Option<&'static str> {
        let row = match rows {
            [row] => row,
            [] => return Some("its row is missing"),
            _ => return Some("several rows have its key"),
        };
        if !self.is_row_of(update, expected, row) {
            return Some("another row has taken its key");
        }
        if !self.can_cancel {
            return Some("the table cannot show a cancellation");
        }
        if !self.is_unused(&update.coupon, row, is_withdrawn) {
            return Some("its row does not show it as unused");
        }

        // A coupon that the shop has extended does not return at the expiry of its campaign.
        let details = &update.coupon.details;
        let is_extended = details.cancelled_by == Some(Canceller::Expiry)
            && self.expiry_of_shop(update, expected, row) > details.cancelled_at;
        is_extended.then_some("the shop has extended it")
    }
}

impl<'a> Withdrawing<'a> {
    /// One query for each of [`LISTS`], and one that reads and locks the rows in the shop's table.
    ///
    /// Without the lock, a unit could be both spent and sold again.
    /// Example: Dibs reads rank 7 as unused, and a checkout starts 5 ms later. Its update must wait for the
    /// cancellation.
    pub(crate) fn queries(&self) -> ([String; 3], String) {
        let layout = self.layout;
        let dialect = layout.dialect();
        let [stored, withdrawn, placed] = &self.tables;
        let lists = [
            Listed::query(dialect, stored, false, "", self.coupons),
            Listed::query(dialect, withdrawn, true, "", self.coupons),
            layout.placed_query(placed, self.coupons),
        ];

        let keys = self.lookup.exact_keys();
        let lock = if dialect == Dialect::Sqlite { "" } else { " FOR UPDATE" };
        (lists, format!("{} WHERE {keys}{lock}", layout.select()))
    }

    /// Decides which coupons can be withdrawn, that is, cancelled in the shop's table.
    ///
    /// `lists` says which of them the ledger has stored, has withdrawn before, and has given a row
    /// ("placed"). `found` are their rows in the shop's table. Both are results of [`Withdrawing::queries`].
    /// The placements of the lookup must be set.
    pub(crate) fn judge(self, mut lists: [Vec<TextRow>; 3], found: Vec<TextRow>) -> Judged<'a> {
        let layout = self.layout;
        let by_key = self.lookup.by_key(&found);

        // The list of placed coupons has a fourth column for the placements. `Listed` needs only the first
        // three.
        let [_, _, placed_rows] = &mut lists;
        for placed in placed_rows {
            placed.truncate(3);
        }
        let [stored, withdrawn, placed] = lists.map(Listed::from);

        // Only the rows without an obstacle are written.
        let mut obstacles = BTreeMap::new();
        let mut rows = self.lookup.rows;
        rows.retain(|(update, expected)| {
            let coupon = &update.coupon;
            if !stored.has(coupon) {
                return false;
            }
            let found = layout.rows_of(update, expected, &by_key);
            let is_gone = update.placement == Placement::Missing(Absence::Gone)
                && !found.iter().any(|row| layout.is_row_of(update, expected, row));
            let obstacle = layout.withdrawal_obstacle(update, expected, found, withdrawn.has(coupon));
            obstacles.insert((coupon.campaign.clone(), coupon.rank), if is_gone { None } else { obstacle });
            obstacle.is_none()
        });

        // A coupon without a row has nothing to cancel, so its withdrawal succeeds.
        let mut outcomes = Vec::new();
        let mut kept = Vec::new();
        for coupon in self.coupons {
            // One transaction writes both tables, so a coupon that the ledger lacks has no row in the shop's
            // table either.
            let has_no_row = !stored.has(coupon) || (!layout.takes(coupon) && !placed.has(coupon));
            let obstacle = match obstacles.get(&(coupon.campaign.clone(), coupon.rank)) {
                _ if has_no_row => None,
                Some(obstacle) => *obstacle,
                None => Some("its row cannot be looked up"),
            };
            kept.extend(obstacle.map(|reason| (coupon, reason)));
            outcomes.push(if obstacle.is_none() { Withdrawal::Done } else { Withdrawal::Kept });
        }
        diagnostics::log_kept(kept);

        let [_, withdrawn_table, _] = &self.tables;
        let record =
            withdrawn.add(layout.dialect(), withdrawn_table, rows.iter().map(|(update, _)| &update.coupon));
        let unused = if rows.is_empty() { None } else { Some((Lookup::new(layout, rows), found)) };
        Judged { outcomes, unused, record }
    }
}
