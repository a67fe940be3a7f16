//! A ledger in the database that its URL names.

mod table_rows;

use std::time::Duration;

use dibs_model::{Offset, Partition};
use dibs_sql::{ConnectOptions, DatabaseUrl};
use futures_util::future::BoxFuture;

use crate::{
    audit::Window,
    change::{Lease, LedgerBatch},
    coupon_table::{CouponTable, TableComparison, TableLayout, Withdrawal},
    error::{OpenError, Poison},
    ledger::{Ledger, LedgerFuture},
    outbox::OutboxRow,
    remote::RemoteLedger,
    rows::{Campaign, Counts, Coupon, Identity},
    server_options::ServerOptions,
    sqlite::SqliteLedger,
    tail::{Piece, Pieces, TailChange, Track},
    waiting::Waiting,
};

/// A [`Ledger`] in any supported database.
pub struct AnyLedger(Inner);

enum Inner {
    Sqlite(SqliteLedger),
    Remote(RemoteLedger),
}

impl AnyLedger {
    /// Returns at once. The first call opens the database. If that fails with
    /// [`LedgerError::Transient`](crate::LedgerError::Transient), the next call tries again.
    ///
    /// # Errors
    ///
    /// Names an invalid parameter of the URL, without the password.
    pub fn open_later(url: &DatabaseUrl, options: &ServerOptions) -> Result<AnyLedger, String> {
        AnyLedger::open_later_with(url, options, None)
    }

    /// Like [`AnyLedger::open_later`], for a ledger that also writes the shop's coupon table.
    ///
    /// # Errors
    ///
    /// Names an invalid parameter of the URL, without the password.
    pub fn open_later_with(
        url: &DatabaseUrl,
        options: &ServerOptions,
        table: Option<CouponTable>,
    ) -> Result<AnyLedger, String> {
        Ok(AnyLedger(match url {
            DatabaseUrl::Sqlite(path) => Inner::Sqlite(SqliteLedger::start(path, None, None, table)),
            DatabaseUrl::Postgres(_) | DatabaseUrl::Mysql(_) => {
                let server = ConnectOptions::new(url, options.password.as_ref())?;
                Inner::Remote(RemoteLedger::new(url, server, options, table))
            }
        }))
    }

    /// Why the shop's table would reject every coupon of a campaign with this `data`. `None` also until the
    /// database is open.
    pub fn misfit(&self, data: &str) -> Option<String> {
        self.coupon_table()?.misfit(data)
    }

    /// Why the shop's table cannot hold the id of this user. `None` also until the database is open. Never
    /// asks the database.
    pub fn user_misfit(&self, user: &str) -> Option<String> {
        self.coupon_table()?.user_misfit(user)
    }

    fn coupon_table(&self) -> Option<&TableLayout> {
        match &self.0 {
            Inner::Sqlite(ledger) => ledger.coupon_table(),
            Inner::Remote(ledger) => ledger.coupon_table(),
        }
    }

    /// Reads the shop's table again, and checks that it takes the whole life of this coupon. Returns false if
    /// there is no such table.
    ///
    /// # Errors
    ///
    /// [`OpenError::CouponTable`] names the column and a way out.
    pub fn inspect_table(&self, coupon: Coupon) -> BoxFuture<'_, Result<bool, OpenError>> {
        match &self.0 {
            Inner::Sqlite(ledger) => Box::pin(ledger.inspect_table(coupon)),
            Inner::Remote(ledger) => Box::pin(ledger.inspect_table(coupon)),
        }
    }

    /// Writes these issued or cancelled coupons to the shop's table, in their order, and rolls back. Returns
    /// why the table rejects one.
    ///
    /// Only a write finds every unique index, foreign key and trigger. It can use up a generated id.
    pub fn try_rows(&self, coupons: Vec<Coupon>) -> LedgerFuture<'_, Option<Poison>> {
        match &self.0 {
            Inner::Sqlite(ledger) => Box::pin(ledger.try_rows(coupons)),
            Inner::Remote(ledger) => ledger.try_rows(coupons),
        }
    }

    /// Opens the database now, and creates or updates its tables.
    ///
    /// # Errors
    ///
    /// Check [`OpenError::is_transient`] before a retry.
    pub fn ready(&self) -> BoxFuture<'_, Result<(), OpenError>> {
        match &self.0 {
            Inner::Sqlite(ledger) => Box::pin(ledger.ready()),
            Inner::Remote(ledger) => Box::pin(ledger.ready()),
        }
    }

    fn ledger(&self) -> &dyn Ledger {
        match &self.0 {
            Inner::Sqlite(ledger) => ledger,
            Inner::Remote(ledger) => ledger,
        }
    }
}

impl Ledger for AnyLedger {
    fn acquire(&self, partition: Partition) -> LedgerFuture<'_, Lease> {
        self.ledger().acquire(partition)
    }

    fn commit<'a>(&'a self, batch: &'a LedgerBatch) -> LedgerFuture<'a, ()> {
        self.ledger().commit(batch)
    }

    fn reserve(&self, duration: Duration) -> LedgerFuture<'_, Duration> {
        self.ledger().reserve(duration)
    }

    fn next_offset(&self, partition: Partition) -> LedgerFuture<'_, Option<Offset>> {
        self.ledger().next_offset(partition)
    }

    fn identities(&self) -> LedgerFuture<'_, Vec<Identity>> {
        self.ledger().identities()
    }

    fn coupons_claimed(
        &self,
        partition: Partition,
        from: Offset,
        limit: u32,
    ) -> LedgerFuture<'_, Vec<Coupon>> {
        self.ledger().coupons_claimed(partition, from, limit)
    }

    fn campaigns<'a>(&'a self, after: &'a str, limit: u32) -> LedgerFuture<'a, Vec<(Campaign, Counts)>> {
        self.ledger().campaigns(after, limit)
    }

    fn windows(&self, partition: Partition, from: Offset, limit: u32) -> LedgerFuture<'_, Vec<Window>> {
        self.ledger().windows(partition, from, limit)
    }

    fn outbox<'a>(
        &'a self,
        partition: Partition,
        after: &'a str,
        limit: u32,
    ) -> LedgerFuture<'a, Vec<OutboxRow>> {
        self.ledger().outbox(partition, after, limit)
    }

    fn waiting(&self, partition: Partition) -> LedgerFuture<'_, Vec<Waiting>> {
        self.ledger().waiting(partition)
    }

    fn table_settings(&self) -> Option<&CouponTable> {
        self.ledger().table_settings()
    }

    fn compare_table(&self, coupons: Vec<Coupon>) -> LedgerFuture<'_, TableComparison> {
        self.ledger().compare_table(coupons)
    }

    fn withdraw(&self, coupons: Vec<Coupon>) -> LedgerFuture<'_, Vec<Withdrawal>> {
        self.ledger().withdraw(coupons)
    }

    fn pieces<'a>(&'a self, track: &'a Track, which: Pieces) -> LedgerFuture<'a, Vec<Piece>> {
        self.ledger().pieces(track, which)
    }

    fn change_tail(&self, track: Track, changes: Vec<TailChange>) -> LedgerFuture<'_, ()> {
        self.ledger().change_tail(track, changes)
    }

    fn close(&self) -> BoxFuture<'_, ()> {
        self.ledger().close()
    }
}
