//! Holds the shipped alerts, their tests for `promtool`, the failure model and the metrics of real servers
//! together.
//!
//! The stage `alerts` runs `promtool`.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::json;

use crate::support::{
    checks::{Kind, find_all, see},
    commands::back_up,
    contract::Api,
    endpoint::{Endpoint, Tls},
    folders::{start_with_damaged_log, write_log},
    intake::Shop,
    producer::message,
    server::{ADMIN_KEY, Server, dibs_command, fixture, limit_file_size, wait_until},
    tokens::{claim, hs256, token, valid_claims},
};

const RULES: &str = include_str!("../../../../deploy/monitoring/alerts.yml");
const RULE_TESTS: &str = concat!(
    include_str!("../../../../deploy/monitoring/alerts_test.yml"),
    include_str!("../../../../deploy/monitoring/slow_alerts_test.yml")
);
const DASHBOARD: &str = include_str!("../../../../deploy/monitoring/dashboard.json");
const FAILURE_MODEL: &str = include_str!("../../../../docs/failure-model.md");
const HEALTH_REFERENCE: &str = include_str!("../../../../docs/reference/health.md");
const SAGAS: &str = r#"
[saga.fulfil]
start = { topic = "dibs.coupons", type = "issued", campaigns.field = "campaign", grants = true, replacements = true }
reply.success.field = "ok"
step = [{ name = "charge", command = "payments.commands", compensate = false, timeout = "1h" }]
"#;

/// The names of the labels of each metric that a server has served.
#[derive(Default)]
struct Served(BTreeMap<String, BTreeSet<String>>);

impl Served {
    /// Waits until a series whose line begins like this has a fitting value. Notes all metrics of that
    /// moment.
    #[track_caller]
    fn expect(&mut self, server: &Server, series: &str, fits: fn(f64) -> bool) {
        let value = |line: &str| line.strip_prefix(series)?.rsplit(' ').next()?.parse().ok();
        let text = wait_until(series, || {
            let text = Api::new(&server.address).get("/metrics").text().to_owned();
            text.lines().filter_map(value).any(fits).then_some(text)
        });
        for line in text.lines().filter(|line| line.starts_with("dibs_")) {
            let (name, labels) = name_and_labels(line);
            self.0.insert(name.to_owned(), labels);
        }
    }
}

/// Leaves out the labels that Prometheus adds.
fn name_and_labels(series: &str) -> (&str, BTreeSet<String>) {
    let mut parts = series.split(['{', ',', ' ']);
    let name = parts.next().unwrap();
    let labels = parts.filter_map(|part| Some(part.split_once("=\"")?.0));
    (name, labels.filter(|label| !["job", "instance"].contains(label)).map(str::to_owned).collect())
}

fn is_zero(value: f64) -> bool {
    value == 0.0
}

fn is_positive(value: f64) -> bool {
    value > 0.0
}

/// A server with an expired certificate, a wrong audience, a forgotten draw and no backup.
fn ruin_an_opening(served: &mut Served) {
    let folder = tempfile::tempdir().unwrap();
    write_log(folder.path(), &[("c", json!({}))], &["ann"]);
    let (chain, key, secret) = (fixture("p256.expired.pem"), fixture("p256.pem"), fixture("hs256.txt"));
    let tls = ["--tls-cert", &chain, "--tls-key", &key, "--public-listen", "127.0.0.1:0"];
    let login = [
        "--jwt-user-claim=sub",
        "--jwt-hmac-secret-file",
        &secret,
        "--jwt-audience",
        "app",
        "--admin-key",
        ADMIN_KEY,
    ];
    let server = Server::start_in(folder.path(), &[&tls[..], &login].concat());
    let api = Api::new(&server.address);
    // Prometheus sees no increase in a counter that begins above 0.
    served.expect(&server, "dibs_jwt_refusals_total{reason=\"audience\"}", is_zero);
    served.expect(&server, "dibs_jwt_logins_refused", is_zero);
    claim(&api, &token("HS256", &valid_claims("kim"), &hs256())).expect_status(401);
    served.expect(&server, "dibs_jwt_refusals_total{reason=\"audience\"}", is_positive);
    served.expect(&server, "dibs_jwt_accepted_total", is_zero);
    served.expect(&server, "dibs_jwt_logins_refused", is_positive);
    served.expect(&server, "dibs_certificate_valid_seconds", |seconds| seconds < 0.0);
    served.expect(&server, "dibs_draw_overdue_seconds", |seconds| seconds > 120.0);
    served.expect(&server, "dibs_backup_missing", is_positive);
    served.expect(&server, "dibs_findings{kind=\"login\"", is_positive);
    api.get_as_admin("/v1/coupons/UNKNOWN").expect_status(404);
    served.expect(&server, "dibs_unknown_codes_total", is_positive);
}

fn read_a_topic_twice(served: &mut Served) {
    let shop = Shop::start();
    shop.producer.create_topic("requests", 1);
    for id in ["a", "b"] {
        shop.create(id, &json!({}));
    }
    served.expect(&shop.server, "dibs_intake_failing", is_positive);
    served.expect(&shop.server, "dibs_intake_delay_milliseconds_total", is_zero);
    let seen = see(&shop.server, Kind::Intake).saying("takes the same records");
    shop.api.post("/v1/campaigns/b/close", &json!({})).expect_status(200);
    seen.ends(&shop.server);
    shop.producer.send("requests", [message("{")]);
    let seen = see(&shop.server, Kind::DeadLetters);
    let groups = shop.api.get("/v1/dead-letters").expect_status(200);
    let oldest: jiff::Timestamp = groups["groups"][0]["first"].as_str().unwrap().parse().unwrap();
    let expiry = oldest + jiff::SignedDuration::from_hours(30 * 24);
    let seen = seen.saying(&format!("The oldest expires at {expiry:.3}."));
    shop.api.post("/v1/dead-letters/requests/drop", &json!({"execute": true})).expect_status(200);
    seen.ends(&shop.server);
}

fn lose_the_identity_provider(served: &mut Served) {
    let provider = Endpoint::start(Tls::Off, &[("500 Internal Server Error", ""); 8]);
    let server = Server::start(&["--jwt-user-claim=sub", "--jwt-key", &provider.url]);
    served.expect(&server, "dibs_jwt_key_fetches_total{result=\"failed\"}", is_positive);
    served.expect(&server, "dibs_ready", is_zero);
}

/// A server with sagas is copied, and then its disk fills up. A standby starts on the copy.
fn fill_the_disk(served: &mut Served) {
    let folder = tempfile::tempdir().unwrap();
    let (sagas, copy) = (folder.path().join("sagas.toml"), folder.path().join("copy"));
    std::fs::write(&sagas, SAGAS).unwrap();
    let server = Server::start(&["--sagas", sagas.to_str().unwrap(), "--erase-after-days", "30"]);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 5, "accept": ["never_erased"]})).expect_status(201);
    api.claim("c", "kim").expect_status(201);
    served.expect(&server, "dibs_sagas{", is_positive);
    served.expect(&server, "dibs_saga_queue_commands{", is_positive);
    served.expect(&server, "dibs_relay_active", is_positive);
    served.expect(&server, "dibs_consumer_committed_offset{group=\"dibs-sagas\"", is_positive);
    back_up(&server, &copy);
    assert!(!api.get("/metrics").text().contains("dibs_standby_age_seconds"), "a backup is no standby");
    let [data, to] = [server.folder(), &copy].map(|path| path.to_str().unwrap());
    let mut follower = dibs_command(&["backup", "--follow", "--data", data, "--to", to]).spawn().unwrap();
    served.expect(&server, "dibs_standby_age_seconds", |seconds| seconds >= 0.0);
    follower.kill().unwrap();
    follower.wait().unwrap();
    for healthy in ["dibs_backup_missing", "dibs_log_damaged", "dibs_log_broken"] {
        served.expect(&server, healthy, is_zero);
    }
    served.expect(&server, "dibs_ready", is_positive);
    served.expect(&server, "dibs_disk_free_bytes", is_positive);
    served.expect(&server, "dibs_erasure_due_campaigns", is_zero);
    served.expect(&server, "dibs_clock_jump_seconds", is_zero);
    limit_file_size(&server, "0");
    api.claim("c", "lee").expect_status(503);
    served.expect(&server, "dibs_log_failed_commits_total", is_positive);
    served.expect(
        &Server::start_in(&copy, &["--drop-protections"]),
        "dibs_restore_waiting_campaigns",
        is_positive,
    );
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs prlimit")]
fn every_alert_has_a_test_a_line_in_the_docs_and_metrics_that_a_server_serves() {
    let alerts = find_all(r"- alert: (\w+)", RULES);
    assert_eq!(alerts, find_all(r#"labels: '\{alertname="(\w+)""#, RULE_TESTS), "alerts that a test fires");
    let named_in = |page| find_all(r"`(Dibs[A-Z]\w+)`", page);
    assert_eq!(alerts, named_in(HEALTH_REFERENCE), "alerts in the reference");
    assert!(named_in(FAILURE_MODEL).is_subset(&alerts), "the failure model names an unknown alert");

    let mut served = Served::default();
    ruin_an_opening(&mut served);
    lose_the_identity_provider(&mut served);
    fill_the_disk(&mut served);
    read_a_topic_twice(&mut served);
    let folder = tempfile::tempdir().unwrap();
    served.expect(&start_with_damaged_log(folder.path()), "dibs_log_damaged", is_positive);

    // `dibs reconcile` serves these, and its own test reads them.
    for name in ["dibs_reconcile_differences", "dibs_reconcile_last_success_seconds"] {
        served.0.insert(name.to_owned(), BTreeSet::new());
    }

    let tested =
        Vec::from_iter(find_all(r"- series: (dibs_.*)", RULE_TESTS).into_iter().map(name_and_labels));
    for metric in find_all(r"\b(dibs_\w+)", RULES) {
        assert!(served.0.contains_key(metric), "no server has served {metric}");
        assert!(tested.iter().any(|(name, _)| *name == metric), "no test of the rules has {metric}");
    }
    for metric in find_all(r"\b(dibs_\w+)", DASHBOARD) {
        assert!(served.0.contains_key(metric), "no server has served {metric} for the dashboard");
    }
    for (name, labels) in tested {
        assert_eq!(served.0.get(name), Some(&labels), "the labels of {name}");
    }
}

#[test]
fn a_scrape_starts_the_survey() {
    let server = Server::start(&[]);
    let campaign = json!({"id": "c", "stock": 1, "opens_at": "2099-01-01T00:00:00Z"});
    Api::new(&server.address).post("/v1/campaigns", &campaign).expect_status(201);
    Served::default().expect(&server, "dibs_findings{kind=\"no_backup\"", is_positive);
}

#[test]
fn no_rule_names_a_kind_of_finding_and_each_has_a_severity() {
    assert!(!RULES.contains("kind="));
    for rule in RULES.split("- alert: ").skip(1) {
        assert!(rule.contains("severity"), "{rule}");
    }
}
