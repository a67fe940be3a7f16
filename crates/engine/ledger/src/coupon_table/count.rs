//! Counts the shop's table in both directions: coupons without a row, and rows without a coupon
//! (docs/decisions/0060).
//!
//! A comparison counts the rows of Dibs' own coupons. One query then counts all rows with the keys of their
//! campaigns, and the rest are the other rows.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use dibs_sql::TextRow;

use super::{
    column::{Column, ColumnValue},
    key::CampaignKeys,
    layout::TableLayout,
    reading::{Reading, RowState},
    usage::Usage,
};
use crate::rows::{Coupon, CouponStatus};

/// The values of the key columns that tell the campaign of a row, such as its policy id.
type Group = Vec<ColumnValue>;

/// How many coupons of a campaign have their rows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CouponRows {
    /// Coupons that have their row.
    pub found: u64,
    /// Coupons that should have one. One that waits or is cancelled does not count.
    pub missing: u64,
    /// Coupons that are not cancelled, and whose rows are usable.
    pub usable: u64,
    /// Cancelled coupons whose rows are usable.
    pub revived: u64,
    /// Cancelled coupons whose rows are used.
    pub spent: u64,
    /// Coupons whose rows cannot be looked up since an erasure.
    pub erased: u64,
    /// Coupons that a recall cannot cancel, although no row shows that they are used.
    pub unreachable: u64,
    /// Coupons whose rows were looked up.
    looked_up: u64,
}

/// The rows that have the keys of a campaign.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct KeyRows {
    /// All of them.
    pub all: u64,
    /// Those that belong to no coupon of this ledger.
    pub others: u64,
}

/// The rows of Dibs' own coupons in the shop's table.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OwnRows {
    campaigns: BTreeMap<Arc<str>, CouponRows>,
    /// The campaigns whose other rows are counted.
    keys: BTreeMap<Arc<str>, CampaignKeys>,
    groups: BTreeMap<Group, u64>,
}

impl OwnRows {
    /// Lists a campaign, even if it has no coupon. With `keys`, its other rows are counted too.
    pub fn add_campaign(&mut self, id: &str, keys: Option<CampaignKeys>) {
        self.campaigns.entry(id.into()).or_default();
        self.keys.extend(keys.map(|keys| (id.into(), keys)));
    }

    /// Adds the rows that another comparison has found.
    pub fn merge(&mut self, other: OwnRows) {
        self.keys.extend(other.keys);
        for (id, added) in other.campaigns {
            let rows = self.campaigns.entry(id).or_default();
            rows.found += added.found;
            rows.missing += added.missing;
            rows.usable += added.usable;
            rows.revived += added.revived;
            rows.spent += added.spent;
            rows.erased += added.erased;
            rows.unreachable += added.unreachable;
            rows.looked_up += added.looked_up;
        }
        for (group, added) in other.groups {
            *self.groups.entry(group).or_default() += added;
        }
    }

    /// The counts of each campaign, by id.
    pub fn campaigns(&self) -> &BTreeMap<Arc<str>, CouponRows> {
        &self.campaigns
    }

    /// The keys with which a campaign was added.
    pub fn keys_of(&self, id: &str) -> Option<&CampaignKeys> {
        self.keys.get(id)
    }

    /// Whether the table's key tells which rows belong to these campaigns.
    pub fn has_keys(&self) -> bool {
        !self.keys.is_empty()
    }

    pub(super) fn add(&mut self, coupon: &Coupon, group: Group, reading: Reading) {
        let rows = self.campaigns.entry(coupon.campaign.clone()).or_default();
        rows.looked_up += 1;
        match reading.row {
            RowState::NotExpected => {}
            RowState::Missing => rows.missing += 1,
            RowState::Found | RowState::Refunded | RowState::Revived | RowState::Spent => {
                rows.found += 1;
                rows.revived += u64::from(reading.row == RowState::Revived);
                rows.spent += u64::from(reading.row == RowState::Spent);
                *self.groups.entry(group).or_default() += 1;
            }
        }

        let is_usable = reading.row == RowState::Refunded
            || reading.row == RowState::Found && reading.usage == Usage::Unused;
        rows.usable += u64::from(is_usable && coupon.status == CouponStatus::Issued);
        let is_unknown = reading.usage == Usage::Unknown && reading.row != RowState::Refunded;
        rows.unreachable += u64::from(is_unknown && coupon.status == CouponStatus::Issued);
    }

    pub(super) fn add_erased(&mut self, coupon: &Coupon) {
        let rows = self.campaigns.entry(coupon.campaign.clone()).or_default();
        rows.erased += 1;
        rows.unreachable += u64::from(coupon.status == CouponStatus::Issued);
    }
}

impl TableLayout {
    pub(super) fn group_of(&self, row: &[ColumnValue]) -> Group {
        self.key.campaign_columns().map(|index| row[index].clone()).collect()
    }

    /// The values that a key column can have in these campaigns, as the table stores them.
    fn values_in<'k>(
        &self,
        index: usize,
        keys: impl IntoIterator<Item = &'k CampaignKeys>,
    ) -> BTreeSet<String> {
        let of_column = keys.into_iter().flat_map(|keys| &keys.0).filter(|(own, _)| *own == index);
        let values = of_column.flat_map(|(_, values)| values);
        values.filter_map(|value| self.columns[index].convert_text(value.clone()).ok()).collect()
    }

    /// A condition that includes the rows of these campaigns. `None` if no row can have their values.
    fn any_row_of(&self, keys: &[&CampaignKeys]) -> Option<String> {
        let mut conditions = Vec::new();
        for (index, _) in &keys.first()?.0 {
            let column = &self.columns[*index];
            let values = self.values_in(*index, keys.iter().copied());
            if values.is_empty() {
                return None;
            }
            let literals = Vec::from_iter(values.iter().map(|value| column.literal(Some(value))));
            conditions.push(format!("{} IN ({})", column.quoted(), literals.join(", ")));
        }
        Some(conditions.join(" AND "))
    }

    pub(super) fn campaign_columns(&self) -> impl Iterator<Item = &Column> {
        self.key.campaign_columns().map(|index| &self.columns[index])
    }

    /// The two queries for [`TableLayout::count_key_rows`]. `counts` is the quoted name of the ledger's
    /// `campaign_counts`.
    ///
    /// One query counts the rows of all campaigns, because the database may read the whole table for it.
    pub(crate) fn count_queries(&self, own: &OwnRows, counts: &str) -> Vec<String> {
        let text = if self.dialect().is_mysql() { "CHAR" } else { "TEXT" };
        let selected = Vec::from_iter(self.campaign_columns().map(Column::selected)).join(", ");
        let grouped = Vec::from_iter(self.campaign_columns().map(Column::quoted)).join(", ");
        let condition = self.any_row_of(&Vec::from_iter(own.keys.values())).unwrap_or("1 = 0".into());
        let table = &self.quoted;

        let ids = Vec::from_iter(own.keys.keys().map(|id| self.dialect().quote_text(id))).join(", ");
        vec![
            format!(
                "SELECT CAST(count(*) AS {text}), {selected} FROM {table} WHERE {condition} GROUP BY {grouped}"
            ),
            format!(
                "SELECT CAST(issued + redeemed + cancelled AS {text}), campaign_id FROM {counts} WHERE campaign_id IN ({ids})"
            ),
        ]
    }

    /// Returns for each campaign how many rows have its keys. `totals` and `coupons` are the results of
    /// [`TableLayout::count_queries`].
    ///
    /// A coupon that was not looked up is assumed to have its row. So a later win never counts as another
    /// row.
    pub(crate) fn count_key_rows(
        &self,
        own: &OwnRows,
        totals: &[TextRow],
        coupons: &[TextRow],
    ) -> BTreeMap<Arc<str>, KeyRows> {
        let mut not_looked_up = BTreeMap::new();
        for row in coupons {
            if let Some((id, rows)) = own.campaigns.get_key_value(row[1].as_deref().unwrap_or_default()) {
                not_looked_up.insert(id, leading_count(row).saturating_sub(rows.looked_up));
            }
        }

        let totals = self.totals_by_group(totals);
        let groups_of_campaigns: BTreeMap<_, _> =
            own.keys.iter().map(|(id, keys)| (id, self.groups_among(keys, &totals))).collect();
        let mut campaigns_of_groups = BTreeMap::<&Group, Vec<&Arc<str>>>::new();
        for (id, groups) in &groups_of_campaigns {
            for group in groups {
                campaigns_of_groups.entry(group).or_default().push(id);
            }
        }

        let surplus =
            |group: &Group| totals[group].saturating_sub(own.groups.get(group).copied().unwrap_or(0));
        let mut counts = BTreeMap::new();
        for (id, groups) in &groups_of_campaigns {
            let all = groups.iter().map(|group| totals[*group]).sum();
            let rows: u64 = groups.iter().map(|group| surplus(group)).sum();
            let sharing = BTreeSet::from_iter(groups.iter().flat_map(|group| &campaigns_of_groups[group]));
            let assumed: u64 = sharing.into_iter().filter_map(|id| not_looked_up.get(id)).sum();
            counts.insert(Arc::clone(id), KeyRows { all, others: rows.saturating_sub(assumed) });
        }
        counts
    }

    fn totals_by_group(&self, totals: &[TextRow]) -> BTreeMap<Group, u64> {
        let group_of = |row: &TextRow| {
            let values = self.campaign_columns().zip(&row[1..]);
            values.map(|(column, text)| text.clone().map(|text| column.read(text))).collect()
        };
        totals.iter().map(|row| (group_of(row), leading_count(row))).collect()
    }

    /// Selects the groups that fit the keys of a campaign.
    fn groups_among<'g>(&self, keys: &CampaignKeys, groups: &'g BTreeMap<Group, u64>) -> Vec<&'g Group> {
        let allowed = Vec::from_iter(self.key.campaign_columns().map(|index| self.values_in(index, [keys])));
        let fits = |group: &&Group| {
            let mut values = group.iter().zip(&allowed);
            values.all(|(value, allowed)| value.as_ref().is_some_and(|value| allowed.contains(value)))
        };

        // The groups are sorted by their first value, so a campaign does not visit those of all others.
        let mut selected = Vec::new();
        for first in &allowed[0] {
            let later = groups.range(vec![Some(first.clone())]..).map(|(group, _)| group);
            selected.extend(later.take_while(|group| group[0].as_ref() == Some(first)).filter(fits));
        }
        selected
    }
}

/// The number in the first column of a result.
pub(super) fn leading_count(row: &TextRow) -> u64 {
    row[0].as_deref().and_then(|count| count.parse().ok()).unwrap_or(0)
}
