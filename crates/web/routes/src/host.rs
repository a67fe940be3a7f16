//! What the API needs from the server. `dibs-server` implements the traits, so this crate depends neither on
//! a database driver nor on the layout of the data directory.

mod erasures;
mod errors;

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    sync::Arc,
    time::Duration,
};

use dibs_api::{
    findings::{Finding, Hazard},
    live::RehearsalResult,
};
use dibs_audit::{Audit, AuditError};
use dibs_client::{ClientConfig, DurableTopic};
use dibs_flow::{
    BoxFuture,
    rows::{
        Checkout, Coupon, CouponTable, Insertion, KeyRows, Metered, OwnRows, Reading, ReferenceProblem,
        TableComparison, TableKey,
    },
};
use dibs_model::{CampaignSpec, Timestamp};
use dibs_relay::RefusedEvents;
use dibs_saga::{Definition, runtime::Sagas};
use tokio::sync::Mutex;

pub use self::{
    erasures::{ErasureQueue, ErasureState},
    errors::{CheckFailed, RowError, Unavailable, Unfinished},
};

/// The brokers on which staff replay and drop dead-lettered records.
pub enum DeadLetterBrokers {
    /// The server's own broker, all of whose topics belong to this installation.
    BuiltIn,
    /// The Kafka cluster that has the log.
    OfLog {
        /// The topics that the server's settings use there.
        topics: BTreeSet<String>,
    },
    /// The log is in a database, and these are the shop's brokers.
    BesideDatabase {
        /// How to reach them.
        client: Box<ClientConfig>,
        /// The topics that the server's settings use there.
        topics: BTreeSet<String>,
    },
    /// The log is in a database, and the shop has named no brokers.
    None,
}

/// The parts and the settings of the server that the API needs.
pub struct Host {
    /// The ledger and its database.
    pub ledger: Box<dyn LedgerProbe>,
    /// The shop's coupon table.
    pub shop_table: Arc<dyn ShopTable>,
    /// The settings of that table. `None` if the server writes none.
    pub coupon_table: Option<CouponTable>,
    /// The machine that this node runs on.
    pub machine: Box<dyn Machine>,
    /// `None` if operators draw.
    pub beacon: Option<Box<dyn BeaconProbe>>,
    /// Where dead-letter topics are, beside those of the log.
    pub dead_letter_brokers: DeadLetterBrokers,
    /// Returns the topics on those brokers that must not lose records, apart from the log.
    pub durable_topics: Box<dyn Fn() -> Vec<DurableTopic<'static>> + Send + Sync>,
    /// Events that their target rejects. `None` if this server publishes none.
    pub refused_events: Option<RefusedEvents>,
    /// `None` if the server runs no sagas.
    pub sagas: Option<Sagas>,
    /// The sagas of this server's file.
    pub saga_definitions: Vec<Definition>,
    /// Takes the users to erase.
    pub erasures: Arc<ErasureQueue>,
    /// The hazards that the server's settings accept.
    pub accepted: Vec<Hazard>,
    /// Whether user ids are erased some days after a campaign has closed.
    pub has_retention: bool,
    /// `None` if the time is real.
    pub test_clock: Option<TestClock>,
}

impl Host {
    /// The shop's table, if it gets the coupons of this campaign.
    pub(crate) fn table_of(&self, spec: &CampaignSpec) -> Option<&CouponTable> {
        self.coupon_table.as_ref().filter(|table| !table.skips(&spec.data))
    }

    /// Whether the rows of this campaign can show what the log does not know: a use, or that the shop has
    /// expired them.
    pub(crate) fn reads_rows_of(&self, spec: &CampaignSpec) -> bool {
        self.table_of(spec).is_some_and(CouponTable::has_facts_of_its_own)
    }

    /// Where the coupons of this campaign are used.
    pub(crate) fn checkout_of(&self, spec: &CampaignSpec) -> Checkout {
        self.table_of(spec).map_or(Checkout::Dibs, |table| table.checkout)
    }
}

/// Questions about the ledger. None of them changes it.
pub trait LedgerProbe: Send + Sync {
    /// Compares the ledger with the log.
    fn audit(&self) -> BoxFuture<'_, Result<Audit, AuditError>>;

    /// Reads something small from the ledger.
    fn ping(&self) -> BoxFuture<'_, Result<(), Unavailable>>;

    /// Finds unsafe commit settings, and events that nobody reads.
    fn find_risks(&self) -> BoxFuture<'_, Vec<Finding>>;
}

/// The shop's own coupon table. Only [`ShopTable::insert_missing_rows`] leaves a row in it.
pub trait ShopTable: Send + Sync {
    /// Why the table would reject every coupon of a campaign with this `data`, which is JSON.
    fn data_misfit(&self, data: &str) -> Option<String>;

    /// Checks that the table takes a coupon through its whole life.
    fn inspect(&self, coupon: Coupon) -> BoxFuture<'_, Result<(), RowError>>;

    /// The unique indexes that could be the table's key, with their names.
    fn unique_keys(&self) -> BoxFuture<'_, Result<Vec<(String, TableKey)>, Unavailable>>;

    /// Looks for the parent rows that the table's foreign keys demand of a coupon's `data`.
    fn check_references(&self, coupon: Coupon) -> BoxFuture<'_, Result<Vec<ReferenceProblem>, Unavailable>>;

    /// Writes coupons to the table, and rolls back.
    fn try_rows(&self, coupons: Vec<Coupon>) -> BoxFuture<'_, Result<(), RowError>>;

    /// Compares coupons with their rows. Only `table_reader` calls it, which limits the reads.
    fn read_rows(&self, coupons: Vec<Coupon>) -> BoxFuture<'_, Metered<TableComparison>>;

    /// The same without its cost, which saves a round trip.
    fn look_up_rows(&self, coupons: Vec<Coupon>) -> BoxFuture<'_, Result<Vec<Reading>, Unavailable>>;

    /// Counts the rows that have the keys of these campaigns. With a `limit`, the database ends the query
    /// sooner than usual. It can read the whole table, so only `table_reader` calls it.
    fn count_key_rows(
        &self,
        own: OwnRows,
        limit: Option<Duration>,
    ) -> BoxFuture<'_, Metered<BTreeMap<Arc<str>, KeyRows>>>;

    /// The statement that creates the index for that count. `None` if it is not needed.
    fn find_missing_index(&self) -> BoxFuture<'_, Result<Option<String>, Unavailable>>;

    /// Counts the rows that a rebuild has not found and about which nobody has decided, of one campaign or of
    /// all.
    fn count_undecided_rows<'a>(
        &'a self,
        campaign: Option<&'a str>,
    ) -> BoxFuture<'a, Metered<BTreeMap<Arc<str>, u64>>>;

    /// Decides that these rows of a campaign stay missing.
    fn leave_out_rows<'a>(&'a self, campaign: &'a str) -> BoxFuture<'a, Result<(), Unavailable>>;

    /// The largest number of coupons for one call of [`ShopTable::insert_missing_rows`].
    fn max_inserted_rows(&self) -> usize;

    /// Inserts the missing rows of some coupons of one campaign, within the rate limits. If the table rejects
    /// one, it inserts none.
    fn insert_missing_rows(
        &self,
        coupons: Vec<Coupon>,
        is_dry_run: bool,
    ) -> BoxFuture<'_, Result<Insertion, RowError>>;

    /// Records that a coupon without a row is neither used nor usable, so that it can be cancelled.
    fn confirm_row_is_gone(&self, coupon: Coupon) -> BoxFuture<'_, Result<(), Unavailable>>;
}

/// The machine of this node: its disk, its data directory, and what it can run or reach.
pub trait Machine: Send + Sync {
    /// Fails if the data directory is no longer the one that the server has opened.
    fn check_data_directory(&self) -> io::Result<()>;

    /// Free bytes on the disk of the log.
    fn free_bytes(&self) -> io::Result<u64>;

    /// Time of the latest successful backup. `None` if there was none.
    fn last_backup(&self) -> Option<Timestamp>;

    /// Time up to which a standby has the log. `None` if none has followed this server.
    fn last_followed(&self) -> Option<Timestamp>;

    /// Number of running nodes, with this one. `None` unless the log is in a database.
    fn running_nodes(&self) -> Option<u64>;

    /// Whether another node has run beside this one, and no operator has given it up since.
    fn has_seen_other_nodes(&self) -> bool;

    /// The metrics of the built-in broker, as Prometheus text.
    fn broker_metrics(&self) -> String;

    /// Rehearses an opening with a temporary server.
    fn rehearse(&self, opening: SimulatedOpening) -> BoxFuture<'_, Result<RehearsalResult, CheckFailed>>;

    /// Checks that an address gives a page that contains `text`.
    fn follow_link(&self, url: String, text: String) -> BoxFuture<'_, Result<(), CheckFailed>>;
}

/// The randomness beacon that gives draws their seeds.
pub trait BeaconProbe: Send + Sync {
    /// Checks that the beacon responds, and signs with the key of this campaign.
    fn check(&self, spec: CampaignSpec) -> BoxFuture<'_, Result<(), CheckFailed>>;
}

/// The parts of a server that act by the time.
pub trait TimedWork: Send + Sync {
    /// Moves the clock to a time, and does everything that is due until then. Returns the number of coupons
    /// whose rows the database rejects.
    fn advance(&self, to: Timestamp) -> BoxFuture<'_, Result<u64, Unfinished>>;
}

/// Moves the time of a server for tests.
pub struct TestClock {
    pub(crate) work: Box<dyn TimedWork>,
    /// One call moves the clock at a time.
    pub(crate) moving: Mutex<()>,
}

impl TestClock {
    /// A clock that drives this work.
    pub fn new(work: impl TimedWork + 'static) -> TestClock {
        TestClock { work: Box::new(work), moving: Mutex::default() }
    }

    /// Furthest that a test clock goes: 100 years beyond the real time.
    pub fn latest_time() -> Timestamp {
        dibs_flow::real_now().plus_days(36_525)
    }
}

/// The opening that a rehearsal simulates.
#[derive(Clone, Copy)]
pub struct SimulatedOpening {
    /// Number of coupons.
    pub stock: u64,
    /// Number of people.
    pub users: u64,
    /// Number of scripts beside them.
    pub scripts: Option<u64>,
    /// Whether a draw chooses the winners.
    pub has_draw: bool,
    /// The campaign's `pace_per_minute`.
    pub pace: Option<u32>,
}
