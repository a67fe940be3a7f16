//! What a row says about the use of its coupon, which the shop may have recorded itself.

use std::collections::BTreeSet;

use dibs_model::{Rank, alias::is_alias};
use dibs_sql::{Dialect, TextRow};

use super::{
    column::{Cell, Column, Kind, Members},
    layout::TableLayout,
    listed::Listed,
    rows::{Lookup, Update},
    source::Source,
};
use crate::{
    error::Poison,
    rows::{Coupon, CouponStatus},
    waiting::without_word,
};

/// What has become of a coupon that the shop's table was to cancel.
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
        tracing::error!(campaign = %coupon.campaign, rank = coupon.rank, reason, "the coupon table refuses a cancellation. The coupon stays valid");
        Withdrawal::Kept
    }
}

/// The tables of the ledger that a withdrawal reads. All but the first have `claimed_ms`.
pub(crate) const LISTS: [&str; 3] = ["coupons", "withdrawn_coupons", PLACED];
/// Lists the coupons that have got a row in a table where only the shop records a use.
pub(crate) const PLACED: &str = "placed_coupons";

/// Withdraws a few coupons in one transaction. The caller runs [`Withdrawing::queries`], passes their results to [`Withdrawing::judge`],
/// and writes the [`Judged`] coupons.
pub(crate) struct Withdrawing<'a> {
    layout: &'a TableLayout,
    coupons: &'a [Coupon],
    /// The coupons that can have a row.
    lookup: Lookup<'a>,
    /// The quoted names of [`LISTS`].
    tables: [String; 3],
}

/// The coupons to withdraw.
pub(crate) struct Judged<'a> {
    /// For all coupons, once the following is written.
    pub(crate) outcomes: Vec<Withdrawal>,
    /// The coupons whose rows must change, and those rows.
    pub(crate) unused: Option<(Lookup<'a>, Vec<TextRow>)>,
    /// Lists them in `withdrawn_coupons`.
    pub(crate) record: Option<String>,
}

impl Column {
    fn has_label(&self, stored: &Cell, label: Option<&String>) -> bool {
        label.is_some_and(|label| self.convert(label.clone()).ok() == *stored)
    }
}

impl TableLayout {
    pub(super) fn dialect(&self) -> Dialect {
        self.columns[0].dialect
    }

    fn status<'r>(&self, row: &'r [Cell]) -> Option<(&Column, &'r Cell)> {
        self.columns.iter().zip(row).find(|(column, _)| matches!(column.source, Source::Status { .. }))
    }

    fn has_trace_of_use(&self, row: &[Cell]) -> bool {
        self.columns.iter().zip(row).any(|(column, stored)| column.source.is_of_use() && stored.is_some())
    }

    /// Whether the shop's checkout has taken a coupon that the log knows as unused, as far as the settings expect that.
    pub(super) fn is_used_in_shop(&self, row: &[Cell]) -> bool {
        match self.status(row) {
            Some((
                column @ Column { source: Source::Status { issued, redeemed, cancelled }, .. },
                stored,
            )) => {
                // A flag has one value for a use and for a cancellation.
                let is_cancelled = column.kind == Kind::Text && column.has_label(stored, cancelled.as_ref());
                redeemed.is_none()
                    && !is_cancelled
                    && (!column.has_label(stored, Some(issued)) || self.has_trace_of_use(row))
            }
            _ => self.has_trace_of_use(row),
        }
    }

    /// Whether a row has a state that only the shop can have written. Dibs leaves it as it is.
    pub(super) fn has_state_of_shop(&self, update: &Update, row: &[Cell]) -> bool {
        let was_unused = update.was.0 != CouponStatus::Redeemed && !update.is_rewrite;
        let is_foreign_status = |(column, stored): (&Column, &Cell)| {
            let Source::Status { issued, redeemed, cancelled } = &column.source else { return false };
            let own = [Some(issued), cancelled.as_ref(), redeemed.as_ref().filter(|_| !was_unused)];
            stored.is_some() && !own.into_iter().any(|label| column.has_label(stored, label))
        };
        let shows_redemption = self.status(row).is_some_and(|(column, stored)| {
            matches!(&column.source, Source::Status { redeemed, .. } if column.has_label(stored, redeemed.as_ref()))
        });
        let is_foreign_time = |(column, stored): (&Column, &Cell)| {
            let before = || Coupon { redeemed_at: update.was.1, ..update.coupon.clone() };
            column.source == Source::RedeemedAt
                && (stored.is_some() || shows_redemption)
                && column.cell(&before(), &Members::default()).is_ok_and(|own| own != *stored)
        };
        self.status(row).is_some_and(is_foreign_status)
            || was_unused && self.has_trace_of_use(row)
            || !update.is_rewrite && self.columns.iter().zip(row).any(is_foreign_time)
    }

    /// `tables` are the quoted names of [`LISTS`]. There are at most [`super::ROWS_PER_STATEMENT`] coupons.
    pub(crate) fn withdrawing<'a>(&'a self, coupons: &'a [Coupon], tables: [String; 3]) -> Withdrawing<'a> {
        let is_findable =
            |coupon: &&Coupon| self.takes(coupon) && !(self.key.has(&Source::User) && is_alias(&coupon.user));
        let row = |coupon: &Coupon| {
            Some((Update::of(coupon.clone(), (CouponStatus::Issued, None)), self.cells(coupon).ok()?))
        };
        let rows = coupons.iter().filter(is_findable).filter_map(row).collect();
        Withdrawing { layout: self, coupons, lookup: Lookup { layout: self, rows }, tables }
    }

    /// Whether a row can be cancelled, or is cancelled already. `is_withdrawn` tells whether Dibs has done that before.
    pub(super) fn is_unused(&self, row: &[Cell], is_withdrawn: bool) -> bool {
        let is_available = match self.status(row) {
            Some((
                column @ Column { source: Source::Status { issued, redeemed, cancelled }, .. },
                stored,
            )) => {
                // The shop may record a use with the value that stands for a cancellation.
                let is_unambiguous = is_withdrawn || redeemed.is_some() && redeemed != cancelled;
                column.has_label(stored, Some(issued))
                    || is_unambiguous && column.has_label(stored, cancelled.as_ref())
            }
            _ => true,
        };
        is_available && self.can_cancel() && !self.has_trace_of_use(row)
    }

    /// Whether a row with the key of a coupon is its own. Another coupon may have taken the key of a row that has left.
    pub(super) fn is_row_of(&self, coupon: &Coupon, cells: &[Cell], row: &[Cell]) -> bool {
        let has_same_terms =
            self.columns.iter().zip(cells.iter().zip(row)).all(|(column, (cell, stored))| {
                cell == stored || !matches!(column.source, Source::ValidUntil | Source::Member(_))
            });
        self.column_of_another_win(coupon, cells, row).is_none()
            && (has_same_terms && !self.lacks_code(cells, row) || self.proves_win(cells, row))
    }

    /// Whether a cancellation changes a row.
    pub(super) fn can_cancel(&self) -> bool {
        self.columns.iter().any(|column| column.source.shows_cancellation())
    }

    /// Whether the shop can record a use of which the log knows nothing.
    fn has_uses_of_its_own(&self) -> bool {
        let sources = || self.columns.iter().map(|column| &column.source);
        sources().any(Source::is_of_state)
            && !sources().any(|source| matches!(source, Source::Status { redeemed: Some(_), .. }))
    }
}

impl Lookup<'_> {
    /// Selects those of the coupons that are in [`PLACED`], whose quoted name is `table`.
    pub(crate) fn placed_query(&self, table: &str) -> String {
        Listed::query(self.layout.dialect(), table, true, self.rows.iter().map(|(update, _)| &update.coupon))
    }

    /// Leaves out the coupons whose rows have left the table or have another key, because a new row would allow a second use.
    /// Returns the statement that lists the others in `table`, unless the log knows every use.
    /// `found` and `placed` are the results of the two queries.
    pub(crate) fn place(&mut self, table: &str, found: &[TextRow], placed: Vec<TextRow>) -> Option<String> {
        let (key, found, placed) = (self.layout.key.len(), self.by_key(found.to_vec()), Listed::from(placed));
        self.rows.retain(|(update, cells)| !placed.has(&update.coupon) || found.contains_key(&cells[..key]));
        let coupons = self.rows.iter().map(|(update, _)| &update.coupon);
        self.layout.has_uses_of_its_own().then(|| placed.add(self.layout.dialect(), table, coupons))?
    }
}

impl<'a> Withdrawing<'a> {
    /// One query for each of [`LISTS`], and one that reads and locks the rows in the shop's table.
    pub(crate) fn queries(&self) -> ([String; 3], String) {
        let (layout, dialect) = (self.layout, self.layout.dialect());
        let lists =
            std::array::from_fn(|index| Listed::query(dialect, &self.tables[index], index > 0, self.coupons));
        let keys = self.lookup.rows.iter().map(|(_, cells)| format!("({})", self.lookup.key_of(cells)));
        let keys = Vec::from_iter(keys.chain(["1 = 0".to_owned()])).join(" OR ");
        let lock = if dialect == Dialect::Sqlite { "" } else { " FOR UPDATE" };
        (lists, format!("{} WHERE {keys}{lock}", layout.select()))
    }

    pub(crate) fn judge(self, lists: [Vec<TextRow>; 3], found: Vec<TextRow>) -> Judged<'a> {
        let (layout, by_key) = (self.layout, self.lookup.by_key(found.clone()));
        let [stored, withdrawn, placed] = lists.map(Listed::from);
        let mut rows = self.lookup.rows;
        rows.retain(|(Update { coupon, .. }, cells)| {
            match by_key.get(&cells[..layout.key.len()]).map(Vec::as_slice) {
                Some([row]) if stored.has(coupon) => {
                    layout.is_row_of(coupon, cells, row) && layout.is_unused(row, withdrawn.has(coupon))
                }
                _ => false,
            }
        });
        let unused: BTreeSet<(&str, Rank)> =
            rows.iter().map(|(update, _)| (&*update.coupon.campaign, update.coupon.rank)).collect();
        // The ledger and the shop's table get a coupon in one transaction.
        let has_no_row =
            |coupon: &Coupon| !layout.takes(coupon) && !placed.has(coupon) || !stored.has(coupon);
        let is_done =
            |coupon: &Coupon| has_no_row(coupon) || unused.contains(&(&*coupon.campaign, coupon.rank));
        let outcomes = self
            .coupons
            .iter()
            .map(|coupon| if is_done(coupon) { Withdrawal::Done } else { Withdrawal::Kept })
            .collect();
        let record =
            withdrawn.add(layout.dialect(), &self.tables[1], rows.iter().map(|(update, _)| &update.coupon));
        Judged { outcomes, unused: (!rows.is_empty()).then_some((Lookup { layout, rows }, found)), record }
    }
}
