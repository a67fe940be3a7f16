//! What people decide about coupons whose rows are missing (docs/decisions/0060).
//!
//! Dibs never inserts such a row by itself. The shop may have used the coupon, and then archived the row.

use std::{collections::BTreeMap, sync::Arc};

use dibs_model::alias::is_alias;
use dibs_sql::TextRow;

use super::{
    column::ColumnValue,
    count::leading_count,
    layout::TableLayout,
    placement::{Absence, Placement},
    rows::{Before, Lookup, Update},
    usage::Usage,
    written::{digest, store_records},
};
use crate::{
    rows::{Coupon, CouponStatus},
    tail::EARLIER_ROWS,
};

/// The result of inserting the missing rows of some coupons.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Insertion {
    /// Rows that were inserted.
    pub inserted: u64,
    /// Usable rows that were marked as cancelled again.
    pub marked: u64,
    /// Rows that stay missing, because another row has their key.
    pub keys_taken: u64,
    /// Rows that the issuer has yet to write, as after a change of the mapping.
    pub unwritten: u64,
}

/// In each function, `placed` is the quoted name of [`super::PLACED`].
impl TableLayout {
    /// The query for [`read_undecided`], of one campaign or of all. `tail` is the quoted name of `log_tail`.
    pub(crate) fn undecided_query(&self, campaign: Option<&str>, placed: &str, tail: &str) -> String {
        let dialect = self.dialect();
        let text = if dialect.is_mysql() { "CHAR" } else { "TEXT" };
        let scope = match campaign {
            Some(id) => format!("campaign_id = {}", dialect.quote_text(id)),
            // Only a rebuilt ledger can have some. No other one reads all its records.
            None => format!("(SELECT count(*) FROM {tail} WHERE topic = '{EARLIER_ROWS}') > 0"),
        };
        format!(
            "SELECT CAST(count(*) AS {text}), campaign_id FROM {placed} WHERE {scope} AND written = '{}' GROUP BY campaign_id",
            Absence::Undecided.name()
        )
    }

    /// The statement that leaves out the rows of a campaign that a rebuild has not found.
    pub(crate) fn leave_out_statement(&self, campaign: &str, placed: &str) -> String {
        let campaign = self.dialect().quote_text(campaign);
        let [undecided, left_out] = [Absence::Undecided, Absence::LeftOut].map(Absence::name);
        format!(
            "UPDATE {placed} SET written = '{left_out}' WHERE campaign_id = {campaign} AND written = '{undecided}'"
        )
    }

    /// The statement that lets a coupon be cancelled although its row is missing.
    pub(crate) fn gone_statement(&self, coupon: &Coupon, placed: &str) -> String {
        store_records(self.dialect(), placed, &[(coupon, Absence::Gone.name().to_owned())])
    }

    /// Prepares to insert the missing rows of at most [`super::ROWS_PER_STATEMENT`] coupons, and to mark
    /// their revived ones. `None` if none can have a row.
    ///
    /// `stored` are these coupons in the ledger. Their rows get that state, because the issuer applies every
    /// later change to them. A coupon with another status in the ledger is skipped.
    pub(crate) fn inserting(&self, coupons: &[Coupon], stored: Vec<Coupon>) -> Option<Lookup<'_>> {
        let by_rank = BTreeMap::from_iter(coupons.iter().map(|coupon| (coupon.rank, coupon)));
        let mut rows = Vec::new();
        for stored in stored {
            let current = by_rank[&stored.rank];
            let coupon = Coupon { details: current.details.clone(), ..stored };
            let can_have_row =
                coupon.status == current.status && self.takes(&coupon) && !is_alias(&coupon.user);

            if can_have_row
                && let Ok(expected) = self.values_for(&coupon)
                && !self.hides_redemption(&coupon, &expected)
            {
                let was = Before::unused(&coupon);
                rows.push((Update::of(coupon, was), expected));
            }
        }
        (!rows.is_empty()).then(|| Lookup::new(self, rows))
    }

    /// Whether the shop's checkout would accept a new row of a coupon that is redeemed.
    fn hides_redemption(&self, coupon: &Coupon, expected: &[ColumnValue]) -> bool {
        coupon.status == CouponStatus::Redeemed
            && self.has_uses_of_its_own
            && self.usage(expected) != Usage::Used
    }

    /// Whether a coupon has had a row with this key, as opposed to one that waits or has another key by now.
    fn has_had_row(&self, update: &Update, expected: &[ColumnValue]) -> bool {
        match &update.placement {
            Placement::Missing(_) | Placement::Unrecorded => true,
            Placement::Absent | Placement::Never | Placement::Elsewhere { .. } => false,
            // After a change of the campaign's `data`, the row is still there, with the old policy.
            Placement::Here(written) => {
                self.columns[..self.key.len()].iter().zip(expected).all(|(column, expected)| {
                    written.columns.get(&column.name).is_none_or(|own| *own == digest(expected.as_deref()))
                })
            }
        }
    }
}

impl Lookup<'_> {
    /// Keeps only the coupons whose rows are revived, or lost with their keys free. `found` is the
    /// result of this lookup's query. The placements must be set.
    ///
    /// A restore of the table does both. New rows alone would leave more usable coupons than the stock.
    pub(crate) fn keep_missing(&mut self, found: &[TextRow]) -> Insertion {
        let layout = self.layout;
        let found = self.by_key(found);

        let mut insertion = Insertion::default();
        for (update, expected) in std::mem::take(&mut self.rows) {
            let rows = layout.rows_of(&update, &expected, &found);
            let own = rows.iter().find(|row| layout.is_row_of(&update, &expected, row));
            if !layout.has_had_row(&update, &expected) {
                insertion.unwritten += u64::from(own.is_none() && !update.is_cancelled);
                continue;
            }

            match own {
                Some(stored) if layout.is_revived(&expected, stored) => {
                    self.rows.push((update, expected));
                    insertion.marked += 1;
                }
                Some(_) => {}
                None if update.is_cancelled => {}
                None if update.is_key_reused || found.contains_key(&expected[..layout.key.len()]) => {
                    insertion.keys_taken += 1
                }
                // The record of the lost row says nothing about the new one.
                None => {
                    self.rows.push((Update::of_new_row(update.coupon, update.was), expected));
                    insertion.inserted += 1;
                }
            }
        }
        insertion
    }
}

/// Reads the result of [`TableLayout::undecided_query`].
pub(crate) fn read_undecided(rows: &[TextRow]) -> BTreeMap<Arc<str>, u64> {
    rows.iter().map(|row| (row[1].as_deref().unwrap_or_default().into(), leading_count(row))).collect()
}
