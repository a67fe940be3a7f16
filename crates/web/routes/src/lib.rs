//! The routes of the HTTP API. `table` declares them. `router` serves them, and `openapi` describes them.
//!
//! The handlers are in `staff` and `shop`, and those of customers in `dibs-http`. `write` carries out what
//! staff change. Each module uses only those after it in this order: `openapi`, `router`, `table`, `route`,
//! `staff`, `shop`, `write`, `write_log`, `quantities`, `table_reader`, `host`.

mod chunked_body;
mod downloads;
mod host;
mod openapi;
mod quantities;
mod route;
mod router;
mod shop;
mod staff;
mod table;
mod table_reader;
mod upload;
mod workbook;
mod write;
mod write_log;

use std::{ops::Deref, sync::Arc};

use dibs_client::ClientConfig;
use dibs_decide::Campaign;
use dibs_flow::intake::IntakeTopics;
use dibs_http::{App, caller, customers, view, wire};
use dibs_model::Timestamp;
pub use host::{
    BeaconProbe, CheckFailed, DeadLetterBrokers, ErasureQueue, ErasureState, Host, LedgerProbe, Machine,
    RowError, ShopTable, SimulatedOpening, TestClock, TimedWork, Unavailable, Unfinished,
};
pub use openapi::openapi_document;
pub use route::RouteKind;
pub use router::router;
use shop::guesses::Guesses;
pub use staff::monitoring::prometheus::Metrics;
use staff::{
    messaging::dead_letters::DeadLetters,
    monitoring::{findings::gauge::LatestSurvey, ledger::LedgerPing},
    reports::{audit::Audits, live::Proofs},
};
pub use table::route_table;
use table_reader::TableReader;
use tokio::sync::{Mutex, Semaphore};
use upload::Uploads;
use wire::problem::Problem;
use write::Turns;

/// Largest body of a code import, in bytes.
pub const IMPORT_BYTES: usize = 64 * 1024 * 1024;
/// Largest file that never waits for other uploads, in bytes.
const SMALL_FILE_BYTES: usize = 1024 * 1024;
/// Maximum number of requests that go through all wins or entries of a campaign at the same time.
const SCANS: usize = 2;
/// Maximum number of workbooks that are being sent.
const EXPORTS: usize = 4;
/// Maximum number of bytes of the workbooks of links that are being sent. A larger one is sent alone.
const LINK_BYTES: usize = 64 * 1024 * 1024;

/// Shared state of the staff and shop handlers. They also use everything of [`App`].
pub struct RouteState {
    front: Arc<App>,
    host: Host,
    metrics: Metrics,
    guesses: Guesses,
    dead_letters: DeadLetters,
    intake_topics: Arc<dyn IntakeTopics>,
    ledger: LedgerPing,
    survey: LatestSurvey,
    proofs: Proofs,
    audits: Audits,
    turns: Turns,
    uploads: Uploads,
    table_reader: TableReader,
    reading_codes: Arc<Mutex<()>>,
    /// Held from the check of an import to its end, so that two campaigns cannot get the same codes at once.
    importing_codes: Arc<Mutex<()>>,
    scans: Arc<Semaphore>,
    exports: Arc<Semaphore>,
    /// Held from reading a list of customers until its workbook has capacity in `link_bytes`.
    link_sheet: Arc<Mutex<()>>,
    /// A permit for each byte of the workbooks of links that are being sent.
    link_bytes: Arc<Semaphore>,
    /// Only one rehearsal runs at a time.
    rehearsing: Mutex<()>,
    /// Why the latest reload of the configuration has changed nothing.
    pub reload_failure: std::sync::Mutex<Option<String>>,
}

impl RouteState {
    /// Creates the state that all handlers share. `front` is the state of the customers' routes. `kafka` says
    /// how to reach the broker that has the log, or its replica.
    pub fn new(
        front: Arc<App>,
        host: Host,
        kafka: ClientConfig,
        intake_topics: Arc<dyn IntakeTopics>,
        metrics: Metrics,
    ) -> RouteState {
        RouteState {
            dead_letters: DeadLetters::new(kafka, &host.dead_letter_brokers),
            front,
            host,
            metrics,
            guesses: Guesses::default(),
            intake_topics,
            ledger: LedgerPing::default(),
            survey: LatestSurvey::default(),
            proofs: Proofs::default(),
            audits: Audits::default(),
            turns: Turns::default(),
            reload_failure: std::sync::Mutex::default(),
            uploads: Uploads::new(SMALL_FILE_BYTES, IMPORT_BYTES),
            table_reader: TableReader::default(),
            reading_codes: Arc::default(),
            importing_codes: Arc::default(),
            scans: Arc::new(Semaphore::new(SCANS)),
            exports: Arc::new(Semaphore::new(EXPORTS)),
            link_sheet: Arc::default(),
            link_bytes: Arc::new(Semaphore::new(LINK_BYTES)),
            rehearsing: Mutex::default(),
        }
    }

    /// Reads a campaign at the current time. The decider waits meanwhile.
    fn read_campaign<T>(&self, id: &str, read: impl FnOnce(&Campaign, Timestamp) -> T) -> Result<T, Problem> {
        let state = self.flow.partition(id).state();
        let campaign = state.campaign(id).ok_or_else(|| Problem::unknown_campaign(id))?;
        Ok(read(campaign, dibs_flow::now().max(state.now())))
    }

    /// Does work that grows with a campaign on another thread, after the work that waits already.
    async fn scan<T: Send + 'static>(
        self: &Arc<RouteState>,
        work: impl FnOnce(&RouteState) -> T + Send + 'static,
    ) -> T {
        let turn = self.scans.clone().acquire_owned().await;
        let app = self.clone();
        let scan = move || {
            let _turn = turn;
            work(&app)
        };
        tokio::task::spawn_blocking(scan).await.expect("a scan does not panic")
    }
}

impl Deref for RouteState {
    type Target = App;

    fn deref(&self) -> &App {
        &self.front
    }
}
