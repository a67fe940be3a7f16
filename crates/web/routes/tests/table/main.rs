//! Tests of the whole table of routes. As unit tests, they would compile all handlers a second time.

mod two_nodes;

use std::{collections::BTreeMap, io, sync::Arc, time::Duration};

use axum::{Router, body::Body, extract::Request};
use dibs_api::live::RehearsalResult;
use dibs_audit::{Audit, AuditError};
use dibs_client::ClientConfig;
use dibs_flow::{
    BoxFuture, Flow, FlowConfig,
    rows::{Coupon, Insertion, KeyRows, Metered, OwnRows, Reading, TableComparison},
};
use dibs_http::{ApiConfig, App, Timeouts, UserSource, caller::port::Port, wire::names::OPENAPI};
use dibs_keys::Secret;
use dibs_log::{MemoryStorage, Store, StoreConfig};
use dibs_model::Timestamp;
use dibs_routes::{
    CheckFailed, Host, LedgerProbe, Machine, Metrics, RouteState, RowError, ShopTable, SimulatedOpening,
    Unavailable, openapi_document, route_table, router,
};
use hyper::StatusCode;
use tokio::sync::watch;
use tower::ServiceExt;

/// The paths that a server answers before it has read its log.
const WITHOUT_LOG: [&str; 8] =
    ["/e/{id}", "/v1/clock", "/v1/health", "/v1/keys", "/v1/openapi.json", "/healthz", "/readyz", "/metrics"];

#[test]
fn the_openapi_file_is_current() {
    let document = openapi_document();
    if std::env::var_os("UPDATE").is_some() {
        let file = concat!(env!("CARGO_MANIFEST_DIR"), "/../http/src/openapi.json");
        return std::fs::write(file, document).unwrap();
    }
    assert!(document == OPENAPI, "run `UPDATE=1 cargo test --workspace --test table`");
}

/// Stands for the parts of a server that these tests do not need.
struct Unused;

impl LedgerProbe for Unused {
    fn audit(&self) -> BoxFuture<'_, Result<Audit, AuditError>> {
        unreachable!()
    }
    fn ping(&self) -> BoxFuture<'_, Result<(), Unavailable>> {
        unreachable!()
    }
    fn find_risks(&self) -> BoxFuture<'_, Vec<dibs_api::findings::Finding>> {
        unreachable!()
    }
}

impl ShopTable for Unused {
    fn data_misfit(&self, _: &str) -> Option<String> {
        None
    }
    fn inspect(&self, _: Coupon) -> BoxFuture<'_, Result<(), RowError>> {
        unreachable!()
    }
    fn unique_keys(&self) -> BoxFuture<'_, Result<Vec<(String, dibs_flow::rows::TableKey)>, Unavailable>> {
        unreachable!()
    }
    fn check_references(
        &self,
        _: Coupon,
    ) -> BoxFuture<'_, Result<Vec<dibs_flow::rows::ReferenceProblem>, Unavailable>> {
        unreachable!()
    }
    fn try_rows(&self, _: Vec<Coupon>) -> BoxFuture<'_, Result<(), RowError>> {
        unreachable!()
    }
    fn read_rows(&self, _: Vec<Coupon>) -> BoxFuture<'_, Metered<TableComparison>> {
        unreachable!()
    }

    fn look_up_rows(&self, _: Vec<Coupon>) -> BoxFuture<'_, Result<Vec<Reading>, Unavailable>> {
        unreachable!()
    }

    fn count_key_rows(
        &self,
        _: OwnRows,
        _: Option<Duration>,
    ) -> BoxFuture<'_, Metered<BTreeMap<Arc<str>, KeyRows>>> {
        unreachable!()
    }

    fn find_missing_index(&self) -> BoxFuture<'_, Result<Option<String>, Unavailable>> {
        unreachable!()
    }

    fn count_undecided_rows<'a>(
        &'a self,
        _: Option<&'a str>,
    ) -> BoxFuture<'a, Metered<BTreeMap<Arc<str>, u64>>> {
        unreachable!()
    }

    fn leave_out_rows(&self, _: &str) -> BoxFuture<'_, Result<(), Unavailable>> {
        unreachable!()
    }

    fn max_inserted_rows(&self) -> usize {
        unreachable!()
    }

    fn insert_missing_rows(&self, _: Vec<Coupon>, _: bool) -> BoxFuture<'_, Result<Insertion, RowError>> {
        unreachable!()
    }

    fn confirm_row_is_gone(&self, _: Coupon) -> BoxFuture<'_, Result<(), Unavailable>> {
        unreachable!()
    }
}

impl Machine for Unused {
    fn check_data_directory(&self) -> io::Result<()> {
        Ok(())
    }
    fn free_bytes(&self) -> io::Result<u64> {
        unreachable!()
    }
    fn last_backup(&self) -> Option<Timestamp> {
        unreachable!()
    }
    fn last_followed(&self) -> Option<Timestamp> {
        unreachable!()
    }
    fn running_nodes(&self) -> Option<u64> {
        None
    }
    fn has_seen_other_nodes(&self) -> bool {
        false
    }
    fn broker_metrics(&self) -> String {
        String::new()
    }
    fn rehearse(&self, _: SimulatedOpening) -> BoxFuture<'_, Result<RehearsalResult, CheckFailed>> {
        unreachable!()
    }
    fn follow_link(&self, _: String, _: String) -> BoxFuture<'_, Result<(), CheckFailed>> {
        unreachable!()
    }
}

fn unused_host() -> Host {
    Host {
        ledger: Box::new(Unused),
        shop_table: Arc::new(Unused),
        coupon_table: None,
        machine: Box::new(Unused),
        beacon: None,
        dead_letter_brokers: dibs_routes::DeadLetterBrokers::BuiltIn,
        durable_topics: Box::new(Vec::new),
        refused_events: None,
        sagas: None,
        saga_definitions: Vec::new(),
        erasures: Arc::default(),
        accepted: Vec::new(),
        has_retention: false,
        test_clock: None,
    }
}

fn new_store() -> Arc<Store> {
    Arc::new(Store::open(Arc::new(MemoryStorage::new(1)), StoreConfig::default()).unwrap())
}

/// The routes of a node without keys.
fn router_of(flow: Arc<Flow>, stopped: watch::Receiver<bool>) -> Router {
    let config = ApiConfig {
        users: UserSource::Body,
        trusted_proxies: Vec::new(),
        admin_key: None,
        timeouts: Timeouts::default(),
        event_streams: 1,
        allowed_origins: Vec::new(),
        cancellation_obstacle: None,
    };
    let kafka = ClientConfig::in_process(|| unreachable!());
    let app = Arc::new(App::new(flow, Secret::new([1; 32]), config, stopped));
    let topics = Arc::new(dibs_flow::LocalTopics::open(app.flow.store()));
    let app = Arc::new(RouteState::new(app, unused_host(), kafka, topics, Metrics::default()));
    router(&app, Port::Main)
}

/// The deciders do not run, so the replay never ends.
#[tokio::test(start_paused = true)]
async fn routes_answer_503_while_the_log_is_replayed() {
    let flow = Flow::open(new_store(), &Secret::new([1; 32]), &FlowConfig::default()).unwrap();
    let (_stop, stopped) = watch::channel(false);
    let router = router_of(Arc::new(flow), stopped);
    for (method, path, _) in route_table().into_iter().filter(|(_, path, _)| !WITHOUT_LOG.contains(path)) {
        let request = Request::builder().method(&method).uri(path.replace(['{', '}'], ""));
        let answer = router.clone().oneshot(request.body(Body::empty()).unwrap()).await.unwrap();
        assert_eq!(answer.status(), StatusCode::SERVICE_UNAVAILABLE, "{method} {path}");
    }
}
