//! Tests of the whole table of routes. As unit tests, they would compile all handlers a second time.

use std::sync::Arc;

use axum::{body::Body, extract::Request};
use dibs_client::ClientConfig;
use dibs_flow::{Flow, FlowConfig};
use dibs_http::{ApiConfig, App, Timeouts, UserSource, caller::port::Port, wire::names::OPENAPI};
use dibs_keys::Secret;
use dibs_log::{MemoryStorage, Store, StoreConfig};
use dibs_routes::{Host, Metrics, RouteState, openapi_document, route_table, router};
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

fn unused_host() -> Host {
    Host {
        auditor: Box::new(|| unreachable!()),
        ping_ledger: Box::new(|| unreachable!()),
        find_risks: Box::new(|_| unreachable!()),
        misfit: Box::new(|_| unreachable!()),
        inspect_table: Box::new(|_| unreachable!()),
        try_rows: Box::new(|_| unreachable!()),
        has_rows: Box::new(|_| unreachable!()),
        coupon_table: None,
        read_rows: Box::new(|_| unreachable!()),
        free_bytes: Box::new(|| unreachable!()),
        last_backup: Box::new(|| unreachable!()),
        has_kafka: true,
        count_nodes: None,
        last_followed: Box::new(|| unreachable!()),
        refused_events: None,
        issued_event: |_, _, _| unreachable!(),
        rehearse: Box::new(|_| unreachable!()),
        sagas: None,
        saga_names: Vec::new(),
        erasures: Arc::default(),
        ask_beacon: None,
        follow_link: |_, _| unreachable!(),
        lost_protections: Box::new(Vec::new),
        lost_protections_file: String::new(),
        strictness: Default::default(),
        hazards: Vec::new(),
        has_retention: false,
        test_clock: None,
    }
}

/// The deciders do not run, so the replay never ends.
#[tokio::test(start_paused = true)]
async fn routes_answer_503_while_the_log_is_replayed() {
    let store = Store::open(Arc::new(MemoryStorage::new(1)), StoreConfig::default()).unwrap();
    let flow = Flow::open(Arc::new(store), &Secret::new([1; 32]), &FlowConfig::default()).unwrap();
    let config = ApiConfig {
        users: UserSource::Body,
        is_backend_only: false,
        admin_key: None,
        timeouts: Timeouts::default(),
        event_streams: 1,
        allowed_origins: Vec::new(),
        cancellation_obstacle: None,
    };
    let (_stop, stopped) = watch::channel(false);
    let kafka = ClientConfig::in_process(|| unreachable!());
    let app = Arc::new(App::new(Arc::new(flow), Secret::new([1; 32]), config, stopped));
    let topics = Arc::new(dibs_flow::LocalTopics::open(app.flow.store()));
    let app = Arc::new(RouteState::new(app, unused_host(), kafka, topics, Metrics::default()));
    let router = router(&app, Port::Main);
    for (method, path, _) in route_table().into_iter().filter(|(_, path, _)| !WITHOUT_LOG.contains(path)) {
        let request = Request::builder().method(&method).uri(path.replace(['{', '}'], ""));
        let answer = router.clone().oneshot(request.body(Body::empty()).unwrap()).await.unwrap();
        assert_eq!(answer.status(), StatusCode::SERVICE_UNAVAILABLE, "{method} {path}");
    }
}
