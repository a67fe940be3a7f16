//! Reads and counts the rows of the shop's table, and carries out decisions about missing ones.
//!
//! Without an index that begins with the campaign's column, a count reads the whole table.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use dibs_sql::{TextRow, TransientCause};
use futures_util::{FutureExt, future::BoxFuture};

use super::{AnyLedger, Inner};
use crate::{
    coupon_table::{
        Insertion, KeyRows, OwnRows, PLACED, ROWS_PER_STATEMENT, ReferenceProblem, TableComparison, TableKey,
        TableLayout, catalog_query, foreign_key_query, read_undecided, read_unique_keys, unique_query,
    },
    error::{LedgerError, Poison},
    ledger::{Ledger, LedgerFuture},
    metered::Metered,
    remote::QUERY_LIMIT,
    rows::Coupon,
    tail,
};

impl AnyLedger {
    /// Largest number of coupons for [`AnyLedger::insert_missing_rows`].
    pub const MAX_INSERTED_ROWS: usize = ROWS_PER_STATEMENT;

    /// Time after which a database server ends any query of the shop's table.
    pub const QUERY_LIMIT: Duration = QUERY_LIMIT;

    /// Like [`crate::Ledger::compare_table`], with its cost.
    pub fn read_rows(&self, coupons: Vec<Coupon>) -> BoxFuture<'_, Metered<TableComparison>> {
        let read = match &self.0 {
            Inner::Sqlite(ledger) => ledger.read_rows(coupons),
            Inner::Remote(ledger) => ledger.read_rows(coupons),
        };
        Box::pin(read.map(Metered::flatten))
    }

    /// Counts the rows that have the keys of each campaign. For [`KeyRows::others`], `own` must have all
    /// campaigns that share such a key. A database server ends the query after `limit`.
    pub fn count_key_rows<'a>(
        &'a self,
        own: &'a OwnRows,
        limit: Duration,
    ) -> BoxFuture<'a, Metered<BTreeMap<Arc<str>, KeyRows>>> {
        let count = async move {
            let Some(layout) = self.layout().await?.filter(|_| own.has_keys()) else {
                return Ok(Metered::free(Ok(BTreeMap::new())));
            };
            let queries = layout.count_queries(own, &self.own_table("campaign_counts"));
            let results = self.query_as_shop(queries, limit).await?;
            Ok(results.map(|results| layout.count_key_rows(own, &results[0], &results[1])))
        };
        Box::pin(count.map(Metered::flatten))
    }

    /// The statement that creates the index for [`AnyLedger::count_key_rows`]. `None` if it is not needed.
    pub fn find_missing_index(&self) -> LedgerFuture<'_, Option<String>> {
        Box::pin(async move {
            let Some((layout, settings)) = self.layout().await?.zip(self.table_settings()) else {
                return Ok(None);
            };
            let query = catalog_query(settings, layout.dialect());
            Ok(layout.check_indexes(self.ask_as_shop(query).await?))
        })
    }

    /// The unique indexes of the shop's table that could be its key, with their names.
    pub fn find_unique_keys(&self) -> LedgerFuture<'_, Vec<(String, TableKey)>> {
        Box::pin(async move {
            let Some((layout, settings)) = self.layout().await?.zip(self.table_settings()) else {
                return Ok(Vec::new());
            };
            let query = unique_query(settings, layout.dialect());
            Ok(read_unique_keys(settings, &self.ask_as_shop(query).await?))
        })
    }

    /// Looks for the parent rows that the foreign keys of the shop's table demand of this coupon's `data`.
    pub fn check_references(&self, coupon: Coupon) -> LedgerFuture<'_, Vec<ReferenceProblem>> {
        Box::pin(async move {
            let Some((layout, settings)) = self.layout().await?.zip(self.table_settings()) else {
                return Ok(Vec::new());
            };
            let query = foreign_key_query(settings, layout.dialect());
            let keys = self.ask_as_shop(query).await?;

            let mut problems = Vec::new();
            // Each has its own transaction, so that a denied one does not hide the others.
            for reference in layout.references(&keys, &coupon) {
                match self.ask_as_shop(reference.query.clone()).await {
                    Ok(parents) if parents.is_empty() => problems.push(reference.not_found()),
                    Ok(_) => {}
                    Err(LedgerError::Transient { cause: TransientCause::Denied, .. }) => {
                        problems.push(reference.denied());
                    }
                    Err(error) => return Err(error),
                }
            }
            Ok(problems)
        })
    }

    /// Counts the rows that a rebuild has not found, and about which nobody has decided. It leaves out the
    /// campaigns that have none.
    pub fn count_undecided_rows<'a>(
        &'a self,
        campaign: Option<&'a str>,
    ) -> BoxFuture<'a, Metered<BTreeMap<Arc<str>, u64>>> {
        let count = async move {
            let Some(layout) = self.layout().await? else { return Ok(Metered::free(Ok(BTreeMap::new()))) };
            let query =
                layout.undecided_query(campaign, &self.own_table(PLACED), &self.own_table(tail::TABLE));
            let results = self.query_as_shop(vec![query], QUERY_LIMIT).await?;
            Ok(results.map(|results| read_undecided(&results[0])))
        };
        Box::pin(count.map(Metered::flatten))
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

    fn query_as_shop(
        &self,
        queries: Vec<String>,
        limit: Duration,
    ) -> LedgerFuture<'_, Metered<Vec<Vec<TextRow>>>> {
        match &self.0 {
            Inner::Sqlite(ledger) => ledger.query_texts(queries),
            Inner::Remote(ledger) => ledger.query_as_shop(queries, limit),
        }
    }

    /// Runs a small query, whose cost nobody counts.
    fn ask_as_shop(&self, query: String) -> LedgerFuture<'_, Vec<TextRow>> {
        match &self.0 {
            Inner::Sqlite(ledger) => {
                Box::pin(async move { Ok(ledger.query_texts(vec![query]).await?.result?.concat()) })
            }
            Inner::Remote(ledger) => ledger.ask_as_shop(query),
        }
    }

    fn execute(&self, statement: String) -> LedgerFuture<'_, ()> {
        match &self.0 {
            Inner::Sqlite(ledger) => ledger.execute(statement),
            Inner::Remote(ledger) => ledger.execute(statement),
        }
    }
}
