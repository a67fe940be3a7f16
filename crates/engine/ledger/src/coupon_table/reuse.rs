//! Finds the coupons whose key Dibs has since written for another win.
//!
//! Example: the shop purges the row of January's coupon, and the member wins February's coupon of the same
//! policy. Without an id, a code or a time, the new row looks like the old one. Only the ledger can tell.

use std::collections::BTreeSet;

use dibs_sql::TextRow;

use super::{
    column::{DataFields, Kind},
    layout::TableLayout,
    placement::{Placement, Written},
    rows::{Lookup, Update},
    source::{Source, scalar_text},
};
use crate::rows::Coupon;

/// The tables of the ledger that this reads, apart from `campaigns`.
pub(crate) const WINS: [&str; 2] = ["coupons", super::PLACED];

impl TableLayout {
    /// Whether the rows of two wins in different campaigns can have the same key, and look the same.
    pub(crate) fn can_confuse_wins(&self) -> bool {
        let identifies_win = |source: &Source, kind| {
            matches!(source, Source::Campaign | Source::Code | Source::NewId)
                || *source == Source::ClaimedAt && kind != Kind::Date
        };
        self.id.is_none() && !self.columns.iter().any(|column| identifies_win(&column.source, column.kind))
    }

    /// The values of the key that a campaign's `data` gives.
    fn data_in_key(&self, data: Option<&str>) -> Vec<Option<String>> {
        let data: DataFields = data.and_then(|data| serde_json::from_str(data).ok()).unwrap_or_default();
        let key = self.columns[..self.key.len()].iter();
        key.filter_map(|column| match &column.source {
            Source::DataField(name) => Some(data.get(name).and_then(scalar_text)),
            _ => None,
        })
        .collect()
    }

    /// The user or the rank, whichever the key has.
    fn winner_in_key(&self, coupon: &Coupon) -> String {
        if self.key.has(&Source::User) { coupon.user.to_string() } else { coupon.rank.to_string() }
    }
}

fn has_had_row(update: &Update) -> bool {
    matches!(update.placement, Placement::Here(_) | Placement::Unrecorded | Placement::Missing(_))
}

/// After [`Lookup::set_placements`], the caller runs the two queries, and passes on the result of each.
impl Lookup<'_> {
    fn coupons_with_rows(&self) -> impl Iterator<Item = &Coupon> {
        self.rows.iter().filter(|(update, _)| has_had_row(update)).map(|(update, _)| &update.coupon)
    }

    /// Selects all campaigns. `None` if no row can be mistaken. `table` is the quoted name of `campaigns`.
    pub(crate) fn campaigns_query(&self, table: &str) -> Option<String> {
        let is_needed = self.layout.can_confuse_wins() && self.coupons_with_rows().next().is_some();
        is_needed.then(|| format!("SELECT campaign_id, data FROM {table}"))
    }

    /// Selects the later wins that can have the same keys. `None` if no other campaign shares them. `tables`
    /// are the quoted names of [`WINS`].
    pub(crate) fn later_wins_query(&self, campaigns: &[TextRow], tables: [String; 2]) -> Option<String> {
        let layout = self.layout;
        let dialect = layout.dialect();
        let own = BTreeSet::from_iter(
            self.coupons_with_rows().map(|coupon| (&*coupon.campaign, coupon.data.as_deref())),
        );
        let own = Vec::from_iter(own.into_iter().map(|(id, data)| (id, layout.data_in_key(data))));

        let mut ids = Vec::new();
        for campaign in campaigns {
            let id = campaign[0].as_deref().unwrap_or_default();
            let data = layout.data_in_key(campaign[1].as_deref());
            if own.iter().any(|(own_id, own_data)| *own_id != id && *own_data == data) {
                ids.push(dialect.quote_text(id));
            }
        }
        if ids.is_empty() {
            return None;
        }

        let column = if layout.key.has(&Source::User) { "c.user_id" } else { "c.rank_no" };
        let winners =
            self.coupons_with_rows().map(|coupon| dialect.quote_text(&layout.winner_in_key(coupon)));
        let text = if dialect.is_mysql() { "CHAR" } else { "TEXT" };
        let [coupons, placed] = tables;
        Some(format!(
            "SELECT CAST({column} AS {text}), CAST(p.claimed_ms AS {text}), p.written FROM {coupons} c JOIN {placed} p \
             ON p.campaign_id = c.campaign_id AND p.rank_no = c.rank_no WHERE c.campaign_id IN ({}) AND {column} IN ({})",
            ids.join(", "),
            Vec::from_iter(winners).join(", ")
        ))
    }

    /// Marks the coupons whose key one of these wins has got.
    pub(crate) fn mark_reused_keys(&mut self, wins: &[TextRow]) {
        let layout = self.layout;
        for (update, expected) in self.rows.iter_mut().filter(|(update, _)| has_had_row(update)) {
            let winner = Some(layout.winner_in_key(&update.coupon));
            let has_key = |win: &TextRow| {
                let claimed_ms = win[1].as_deref().and_then(|text| text.parse::<i64>().ok());
                let written = win[2].as_deref().and_then(|text| serde_json::from_str::<Written>(text).ok());
                claimed_ms > Some(update.coupon.timestamp.0)
                    && written.is_some_and(|written| layout.has_written_key(&written, expected))
            };
            update.is_key_reused = wins.iter().filter(|win| win[0] == winner).any(has_key);
        }
    }
}
