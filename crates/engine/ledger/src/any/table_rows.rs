//! Searches and counts the rows of the shop's table, and carries out decisions about missing ones.
//!
//! Without an index that begins with the campaign's column, a search or a count reads the whole table.

use std::{collections::BTreeMap, sync::Arc};

use dibs_sql::TextRow;

use super::{AnyLedger, Inner};
use crate::{
    coupon_table::{
        CampaignKeys, Insertion, OwnRows, PLACED, ROWS_PER_STATEMENT, TableLayout, read_undecided,
    },
    error::{LedgerError, Poison},
    ledger::LedgerFuture,
    rows::Coupon,
    tail,
};

impl AnyLedger {
    /// Largest number of coupons for [`AnyLedger::insert_missing_rows`].
    pub const MAX_INSERTED_ROWS: usize = ROWS_PER_STATEMENT;

    /// Whether the shop's table has a row with one of these keys.
    pub fn has_rows(&self, keys: CampaignKeys) -> LedgerFuture<'_, bool> {
        Box::pin(async move {
            let Some(query) = self.layout().await?.and_then(|layout| layout.any_row_query(&keys)) else {
                return Ok(false);
            };
            Ok(!self.query_as_shop(vec![query]).await?[0].is_empty())
        })
    }

    /// Counts for each campaign the rows that have its keys, and that belong to no coupon of this ledger.
    /// `own` must have all campaigns that share such a key.
    pub fn count_other_rows<'a>(&'a self, own: &'a OwnRows) -> LedgerFuture<'a, BTreeMap<Arc<str>, u64>> {
        Box::pin(async move {
            let Some(layout) = self.layout().await? else { return Ok(BTreeMap::new()) };
            if !own.has_keys() {
                return Ok(BTreeMap::new());
            }
            let queries = layout.count_queries(own, &self.own_table("campaign_counts"));
            let results = self.query_as_shop(queries).await?;
            Ok(layout.count_other_rows(own, &results[0], &results[1]))
        })
    }

    /// Counts the rows that a rebuild has not found, and about which nobody has decided. It leaves out the
    /// campaigns that have none.
    pub fn count_undecided_rows<'a>(
        &'a self,
        campaign: Option<&'a str>,
    ) -> LedgerFuture<'a, BTreeMap<Arc<str>, u64>> {
        Box::pin(async move {
            let Some(layout) = self.layout().await? else { return Ok(BTreeMap::new()) };
            let query =
                layout.undecided_query(campaign, &self.own_table(PLACED), &self.own_table(tail::TABLE));
            Ok(read_undecided(&self.query_as_shop(vec![query]).await?[0]))
        })
    }

    /// Decides that the rows of a campaign which a rebuild has not found stay away.
    pub fn leave_out_rows<'a>(&'a self, campaign: &'a str) -> LedgerFuture<'a, ()> {
        Box::pin(async move {
            let Some(layout) = self.layout().await? else { return Ok(()) };
            self.execute(layout.leave_out_statement(campaign, &self.own_table(PLACED))).await
        })
    }

    /// Records that a coupon without a row is neither used nor usable, so that it can be withdrawn.
    pub fn confirm_row_is_gone(&self, coupon: Coupon) -> LedgerFuture<'_, ()> {
        Box::pin(async move {
            let Some(layout) = self.layout().await? else { return Ok(()) };
            self.execute(layout.gone_statement(&coupon, &self.own_table(PLACED))).await
        })
    }

    /// Inserts the missing rows of some coupons of one campaign, in one transaction. The inner error is the
    /// reason why the table rejects one of them. A dry run only counts them.
    pub fn insert_missing_rows(
        &self,
        coupons: Vec<Coupon>,
        is_dry_run: bool,
    ) -> LedgerFuture<'_, Result<Insertion, Poison>> {
        match &self.0 {
            Inner::Sqlite(ledger) => Box::pin(ledger.insert_missing_rows(coupons, is_dry_run)),
            Inner::Remote(ledger) => ledger.insert_missing_rows(coupons, is_dry_run),
        }
    }

    /// Opens the database, and returns the shop's table if there is one.
    async fn layout(&self) -> Result<Option<&TableLayout>, LedgerError> {
        self.ready().await?;
        Ok(self.coupon_table())
    }

    /// The quoted name of one of the ledger's tables.
    fn own_table(&self, name: &str) -> String {
        match &self.0 {
            Inner::Sqlite(_) => name.to_owned(),
            Inner::Remote(ledger) => ledger.table(name),
        }
    }

    fn query_as_shop(&self, queries: Vec<String>) -> LedgerFuture<'_, Vec<Vec<TextRow>>> {
        match &self.0 {
            Inner::Sqlite(ledger) => ledger.query_texts(queries),
            Inner::Remote(ledger) => ledger.query_as_shop(queries),
        }
    }

    fn execute(&self, statement: String) -> LedgerFuture<'_, ()> {
        match &self.0 {
            Inner::Sqlite(ledger) => ledger.execute(statement),
            Inner::Remote(ledger) => ledger.execute(statement),
        }
    }
}
