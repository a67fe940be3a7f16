//! Gives erased winners their new names, in coupons, checksums and the outbox. No issuer may run meanwhile.

use dibs_model::{Partition, Rank, Timestamp};
use dibs_sql::{Connection, DatabaseUrl, Dialect};

use crate::{AnyLedger, Coupon, Ledger, LedgerError, LedgerFuture, sums::Sums};

/// Rows that are read at a time. Their changes are one transaction.
const PAGE: u32 = 2_000;

/// The new name of a winner, by campaign, rank and time of the claim. `None` if there is none.
pub(crate) type NewName<'a> = dyn Fn(&str, Rank, Timestamp) -> Option<&'a str> + Sync + 'a;

/// Renames winners. It can be interrupted and repeated.
pub struct Renamer<'a> {
    /// Reads the rows.
    pub ledger: &'a AnyLedger,
    /// Where the ledger is.
    pub url: &'a DatabaseUrl,
    /// Another connection to it.
    pub db: &'a mut Connection,
}

impl Renamer<'_> {
    /// Renames the winners of a partition. Returns the number of changed rows.
    pub fn rename<'f, 'n: 'f>(
        &'f mut self,
        partition: Partition,
        new_name: &'f NewName<'n>,
    ) -> LedgerFuture<'f, usize> {
        Box::pin(async move {
            Ok(self.coupons(partition, new_name).await? + self.events(partition, new_name).await?)
        })
    }

    /// Removes old contents from the free pages and the write-ahead log of an SQLite file. Servers do that in their own time.
    pub fn finish(&mut self) -> LedgerFuture<'_, ()> {
        Box::pin(async move {
            if self.db.dialect() == Dialect::Sqlite {
                self.db.run("VACUUM").await?;
                let result = self.db.query_texts("PRAGMA wal_checkpoint(TRUNCATE)").await?;
                if result.first().and_then(|row| row.first()?.as_deref()) != Some("0") {
                    return Err(LedgerError::Transient {
                        cause: crate::TransientCause::Busy,
                        detail: "another program reads the file".into(),
                    });
                }
            }
            Ok(())
        })
    }

    fn table(&self, name: &str) -> String {
        self.url.own_table(name).quoted(self.db.dialect())
    }

    async fn coupons(&mut self, partition: Partition, new_name: &NewName<'_>) -> Result<usize, LedgerError> {
        let (coupons, windows, dialect) = (self.table("coupons"), self.table("windows"), self.db.dialect());
        let (mut from, mut changed) = (0, 0);
        loop {
            let page = self.ledger.coupons_claimed(partition, from, PAGE).await?;
            let Some(last) = page.last() else { return Ok(changed) };
            from = last.offset + 1;
            let (mut statements, mut sums) = (Vec::new(), Sums::default());
            for row in page {
                let Some(user) =
                    new_name(&row.campaign, row.rank, row.timestamp).filter(|new| **new != *row.user)
                else {
                    continue;
                };
                let (name, offset) = (dialect.quote_text(user), row.offset);
                statements.push(format!("UPDATE {coupons} SET user_id = {name} WHERE log_partition = {partition} AND log_offset = {offset}"));
                sums.change_coupon((row.status, row.hash()), &Coupon { user: user.into(), ..row });
            }
            changed += statements.len();
            for (start, (_, added)) in sums.windows {
                let Some(window) = self.ledger.windows(partition, start, 1).await?.pop() else { continue };
                let hash = window.hash.wrapping_add(added).cast_signed();
                statements.push(format!("UPDATE {windows} SET hash = {hash} WHERE log_partition = {partition} AND from_offset = {start}"));
            }
            self.commit(&statements).await?;
        }
    }

    async fn events(&mut self, partition: Partition, new_name: &NewName<'_>) -> Result<usize, LedgerError> {
        let (outbox, dialect) = (self.table("outbox"), self.db.dialect());
        let (mut after, mut changed) = (Box::from(""), 0);
        loop {
            let page = self.ledger.outbox(partition, &after, PAGE).await?;
            let Some(last) = page.last() else { return Ok(changed) };
            after = last.id.clone();
            let updates = page.iter().filter_map(|row| row.renamed(new_name)).map(|row| {
                let [id, user, payload] =
                    [row.id, row.aggregateid, row.payload].map(|text| dialect.quote_text(&text));
                format!("UPDATE {outbox} SET aggregateid = {user}, payload = {payload} WHERE id = {id}")
            });
            let statements: Vec<String> = updates.collect();
            changed += statements.len();
            self.commit(&statements).await?;
        }
    }

    async fn commit(&mut self, statements: &[String]) -> Result<(), LedgerError> {
        if !statements.is_empty() {
            self.db.transaction(statements).await?;
        }
        Ok(())
    }
}
