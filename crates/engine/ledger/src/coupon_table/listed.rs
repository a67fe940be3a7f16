//! Tables of the ledger that list coupons by campaign, rank and time of the claim. After a failover, another
//! win can have the rank.

use std::collections::{BTreeMap, BTreeSet};

use dibs_model::Rank;
use dibs_sql::{Dialect, TextRow};

use crate::rows::Coupon;

/// The result of [`Listed::query`].
pub(super) struct Listed(BTreeSet<Vec<String>>);

impl From<Vec<TextRow>> for Listed {
    fn from(rows: Vec<TextRow>) -> Listed {
        Listed(rows.into_iter().filter_map(|row| row.into_iter().collect()).collect())
    }
}

impl Listed {
    /// Selects those of the coupons that a table lists, and perhaps some others. `more` are further columns,
    /// each after a comma. There is at least one coupon.
    pub(super) fn query<'c>(
        dialect: Dialect,
        table: &str,
        has_time: bool,
        more: &str,
        coupons: impl IntoIterator<Item = &'c Coupon>,
    ) -> String {
        let mut ranks: BTreeMap<&str, BTreeSet<Rank>> = BTreeMap::new();
        for coupon in coupons {
            ranks.entry(&coupon.campaign).or_default().insert(coupon.rank);
        }
        let of_campaign = |(id, ranks): (&str, BTreeSet<Rank>)| {
            format!("campaign_id = {} AND {}", dialect.quote_text(id), including(&ranks))
        };
        let listed = Vec::from_iter(ranks.into_iter().map(of_campaign)).join(" OR ");
        let text = if dialect.is_mysql() { "CHAR" } else { "TEXT" };
        let time = if has_time { format!(", CAST(claimed_ms AS {text})") } else { String::new() };
        format!("SELECT campaign_id, CAST(rank_no AS {text}){time}{more} FROM {table} WHERE {listed}")
    }

    pub(super) fn has(&self, coupon: &Coupon) -> bool {
        let row = [coupon.campaign.to_string(), coupon.rank.to_string(), coupon.timestamp.0.to_string()];
        self.0.contains(&row[..]) || self.0.contains(&row[..2])
    }

    /// The statement that adds those of the coupons that the table lacks.
    pub(super) fn add<'c>(
        &self,
        dialect: Dialect,
        table: &str,
        coupons: impl Iterator<Item = &'c Coupon>,
    ) -> Option<String> {
        let value = |coupon: &Coupon| {
            format!("({}, {}, {})", dialect.quote_text(&coupon.campaign), coupon.rank, coupon.timestamp.0)
        };
        let values = Vec::from_iter(coupons.filter(|coupon| !self.has(coupon)).map(value));
        (!values.is_empty()).then(|| {
            format!("INSERT INTO {table} (campaign_id, rank_no, claimed_ms) VALUES {}", values.join(", "))
        })
    }
}

/// A condition that includes these ranks. Neighbours become a range, because PostgreSQL would rather read all
/// rows of a campaign than search for each of many ranks.
fn including(ranks: &BTreeSet<Rank>) -> String {
    match ranks.first().zip(ranks.last()) {
        Some((first, last)) if ((last - first) as usize) < 2 * ranks.len() => {
            format!("rank_no BETWEEN {first} AND {last}")
        }
        _ => format!("rank_no IN ({})", Vec::from_iter(ranks.iter().map(ToString::to_string)).join(", ")),
    }
}
