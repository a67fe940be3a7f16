//! Reads the shop's table.
//!
//! A metered read first gets the table's lock, in a round trip of its own. That wait is no work.

use std::time::{Duration, Instant};

use dibs_sql::TextRow;

use super::{
    Core, QUERY_LIMIT,
    fault::{Fault, Suspect},
    tables::quoted,
    transaction::Transaction,
};
use crate::{
    coupon_table::{Comparing, Lookup, PLACED, TableComparison},
    error::LedgerError,
    metered::Metered,
    rows::Coupon,
};

impl Core {
    /// Starts a transaction that has the table's lock for reading, so that its queries do not wait.
    async fn begin_metered(&self, query_limit: Duration) -> Result<Transaction, LedgerError> {
        let mut transaction = self.begin_as_shop(query_limit).await?;
        let layout = self.coupon_table().expect("only called with a coupon table");
        transaction.query(Suspect::Ledger, layout.lock_query()).await?;
        Ok(transaction)
    }

    pub(super) async fn query_as_shop(
        &self,
        queries: Vec<String>,
        limit: Duration,
    ) -> Result<Metered<Vec<Vec<TextRow>>>, LedgerError> {
        let transaction = self.begin_metered(limit).await?;
        let start = Instant::now();
        Ok(Metered::since(start, query_and_end(transaction, queries).await))
    }

    pub(super) async fn ask_as_shop(&self, query: String) -> Result<Vec<TextRow>, LedgerError> {
        Ok(query_and_end(self.begin_as_shop(QUERY_LIMIT).await?, vec![query]).await?.concat())
    }

    /// See [`crate::AnyLedger::read_rows`].
    pub(super) async fn read_rows(
        &self,
        coupons: Vec<Coupon>,
    ) -> Result<Metered<TableComparison>, LedgerError> {
        let (comparing, lookups) = self.prepare_comparison(coupons).await?;
        if lookups.is_empty() {
            return Ok(Metered::free(Ok(comparing.result)));
        }

        let transaction = self.begin_metered(QUERY_LIMIT).await?;
        let start = Instant::now();
        let comparison = self.compare_and_end(transaction, comparing, lookups).await;
        Ok(Metered::since(start, comparison.map_err(LedgerError::from)))
    }

    /// See [`crate::Ledger::compare_table`].
    pub(super) async fn compare_table(&self, coupons: Vec<Coupon>) -> Result<TableComparison, LedgerError> {
        let (comparing, lookups) = self.prepare_comparison(coupons).await?;
        if lookups.is_empty() {
            return Ok(comparing.result);
        }
        Ok(self.compare_and_end(self.begin_as_shop(QUERY_LIMIT).await?, comparing, lookups).await?)
    }

    async fn prepare_comparison(
        &self,
        coupons: Vec<Coupon>,
    ) -> Result<(Comparing, Vec<Lookup<'_>>), LedgerError> {
        self.prepare().await?;
        Ok(self.coupon_table().map(|layout| layout.comparing(coupons)).unwrap_or_default())
    }

    async fn compare_and_end(
        &self,
        mut transaction: Transaction,
        mut comparing: Comparing,
        lookups: Vec<Lookup<'_>>,
    ) -> Result<TableComparison, Fault> {
        let mut asked = Vec::new();
        for lookup in &lookups {
            // In this order, a row that the issuer inserts meanwhile does not look deleted. Each query has a
            // snapshot of its own.
            let placed = transaction.push(Suspect::Ledger, lookup.placed_query(&quoted(&self.url, PLACED)));
            asked.push((placed, transaction.push(Suspect::Ledger, lookup.query())));
        }
        // `place` sends further queries only if wins can be confused. Otherwise the rollback can go along.
        if !self.coupon_table().is_some_and(|layout| layout.can_confuse_wins()) {
            transaction.roll_back().await?;
        }

        for (mut lookup, (placed, found)) in lookups.into_iter().zip(asked) {
            let placed = transaction.texts(placed).await?;
            self.place(&mut transaction, &mut lookup, &placed).await?;
            comparing.add(&lookup, &transaction.texts(found).await?);
        }

        transaction.roll_back().await?;
        transaction.release();
        Ok(comparing.result)
    }
}

async fn query_and_end(
    mut transaction: Transaction,
    queries: Vec<String>,
) -> Result<Vec<Vec<TextRow>>, LedgerError> {
    let asked = Vec::from_iter(queries.into_iter().map(|query| transaction.push(Suspect::Ledger, query)));
    transaction.roll_back().await?;

    let mut results = Vec::new();
    for asked in asked {
        results.push(transaction.texts(asked).await?);
    }
    transaction.release();
    Ok(results)
}
