//! One trace from the press to the event, at a collector that runs here.

use serde_json::{Value, json};

use crate::support::{
    contract::Api,
    endpoint::{Endpoint, Tls, certificate},
    server::{Server, dibs_command, run_dibs, wait_until},
};

const TRACE: &str = "4bf92f3577b34da6a3ce929d0e0e4736";

/// Accepts traces as OpenTelemetry's collector does. Returns its URL too.
fn start_collector() -> (String, Endpoint) {
    let collector = Endpoint::start(Tls::Off, &[]);
    (collector.url.clone(), collector)
}

/// The spans that the collector has accepted.
fn accepted(collector: &Endpoint) -> Vec<Value> {
    let requests = collector.requests().into_iter().filter(|request| request.is_accepted);
    let spans = requests.flat_map(|request| {
        assert!(request.head.starts_with("POST /v1/traces HTTP/1.1\r\n"), "{}", request.head);
        let body: Value = serde_json::from_slice(&request.body).unwrap();
        body["resourceSpans"][0]["scopeSpans"][0]["spans"].as_array().unwrap().clone()
    });
    spans.collect()
}

#[test]
fn a_sampled_claim_is_one_trace_up_to_its_event() {
    let (collector, spans) = start_collector();
    let folder = tempfile::tempdir().unwrap();
    let sagas = folder.path().join("sagas.toml");
    let definition = r#"
        [saga.fulfil]
        start = { topic = "dibs.coupons", type = "issued", campaigns.field = "campaign", grants = true, replacements = true }
        reply.success.field = "ok"
        step = [{ name = "pay", command = "payments", compensate = "payments" }]
    "#;
    std::fs::write(&sagas, definition).unwrap();
    let args = ["--kafka-listen", "127.0.0.1:0", "--sagas", sagas.to_str().unwrap()];
    let mut server =
        Server::start_with_env(folder.path(), &args, &[("OTEL_EXPORTER_OTLP_ENDPOINT", &collector)]);
    let kafka = server.kafka_address();
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 9})).expect_status(201);
    let claim = |user: &str, flags: &str| {
        let parent = format!("00-{TRACE}-00f067aa0ba902b7-{flags}");
        let body = json!({ "user": user }).to_string();
        api.call(
            "POST",
            "/v1/campaigns/c/claims",
            &[("traceparent", &parent), ("tracestate", "ot=th:0"), ("tracestate", "dd=s:1")],
            body.as_bytes(),
        )
        .expect_status(201);
    };
    // The caller decides what is sampled.
    claim("ann", "00");
    claim("kim", "01");
    let names = ["claim", "write log", "decide", "write coupon", "publish issued", "command to payments"];
    let found = wait_until("all spans arrive", || {
        let spans = accepted(&spans);
        (spans.len() >= names.len()).then_some(spans)
    });
    let span = |name: &str| found.iter().find(|span| span["name"] == name).expect(name);
    assert_eq!(found.len(), names.len(), "{found:?}");
    assert!(found.iter().all(|span| span["traceId"] == TRACE && span["traceState"] == "ot=th:0,dd=s:1"));
    assert_eq!(span("claim")["parentSpanId"], "00f067aa0ba902b7");
    assert_eq!(span(names[5])["parentSpanId"], span(names[4])["spanId"]);
    for child in &names[1..5] {
        assert_eq!(span(child)["parentSpanId"], span("claim")["spanId"], "{child}");
    }
    assert_eq!(span("decide")["attributes"][0]["value"]["stringValue"], "won");
    // Consumers continue the trace.
    let consume = ["consume", "--bootstrap-server", &kafka, "--topic", "dibs.coupons", "--from-beginning"];
    let print = ["--property", "print.headers=true", "--max-messages", "4"];
    let events = run_dibs(&[&consume[..], &print[..]].concat());
    let events = String::from_utf8(events.stdout).unwrap();
    let parent = format!("traceparent:00-{TRACE}-{}-01", span("publish issued")["spanId"].as_str().unwrap());
    assert!(events.contains(&parent) && events.contains("tracestate:ot=th:0,dd=s:1"), "{events}");
    assert_eq!(events.matches("traceparent:").count(), 1, "{events}");
}

fn parent() -> String {
    format!("00-{TRACE}-00f067aa0ba902b7-01")
}

fn wait_for_span(collector: &Endpoint, name: &str) -> Value {
    wait_until(name, || accepted(collector).into_iter().find(|span| span["name"] == name))
}

#[test]
fn an_event_in_the_outbox_keeps_its_trace_through_a_restart() {
    let ((collector, spans), folder) = (start_collector(), tempfile::tempdir().unwrap());
    let start =
        |args| Server::start_with_env(folder.path(), args, &[("OTEL_EXPORTER_OTLP_ENDPOINT", &collector)]);
    let mut server = start(&["--events", "off"]);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 9})).expect_status(201);
    api.call(
        "POST",
        "/v1/campaigns/c/claims",
        &[("traceparent", &parent()), ("tracestate", "a=1,b=2")],
        br#"{"user":"kim"}"#,
    )
    .expect_status(201);
    server.wait_for_ledger();
    assert!(server.stop().success());
    let audit = run_dibs(&["audit", "--data", folder.path().to_str().unwrap()]);
    assert!(audit.status.success(), "{audit:?}");
    let _server = start(&[]);
    assert_eq!(wait_for_span(&spans, "publish issued")["traceState"], "a=1,b=2");
    // The first process has sent its spans while it stopped.
    assert_eq!(
        wait_for_span(&spans, "publish issued")["parentSpanId"],
        wait_for_span(&spans, "claim")["spanId"]
    );
}

#[test]
fn spans_have_no_user_ids_and_no_codes() {
    let ((collector, spans), folder) = (start_collector(), tempfile::tempdir().unwrap());
    let server = Server::start_with_env(folder.path(), &[], &[("OTEL_EXPORTER_OTLP_ENDPOINT", &collector)]);
    let (api, parent) = (Api::new(&server.address), parent());
    let sampled = [("traceparent", &*parent)];
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 9})).expect_status(201);
    let won = api.call("POST", "/v1/campaigns/c/claims", &sampled, br#"{"user":"kim"}"#).expect_status(201);
    let code = won["code"].as_str().unwrap();
    api.call("GET", "/v1/campaigns/c/claims/kim", &sampled, b"").expect_status(200);
    api.call("GET", &format!("/v1/coupons/{code}"), &sampled, b"").expect_status(200);
    wait_for_span(&spans, "GET /v1/coupons/{code}");
    let sent = json!(accepted(&spans)).to_string();
    assert!(!sent.contains("kim") && !sent.contains(code), "{sent}");
}

#[test]
fn the_relay_continues_the_trace_in_the_outbox_of_another_service() {
    let (collector, spans) = start_collector();
    let mut server = Server::start(&["--kafka-listen", "127.0.0.1:0"]);
    let file = server.folder().join("shop.db");
    let db = rusqlite::Connection::open(&file).unwrap();
    let create = "CREATE TABLE outbox (id INTEGER PRIMARY KEY, aggregatetype TEXT, type TEXT, payload TEXT, tracingspancontext TEXT)";
    db.execute_batch(create).unwrap();
    let (parent, plain) = (parent(), "{}".to_owned());
    let rows = [
        ("plain", &plain, Some(parent.clone())),
        ("debezium", &plain, Some(format!("#Fri Dec 25\ntraceparent={parent}\n"))),
        ("payload", &json!({"traceparent": parent}).to_string(), None),
    ];
    for row in &rows {
        db.execute("INSERT INTO outbox VALUES (NULL, 'parcel', ?, ?, ?)", row.clone()).unwrap();
    }
    let args = ["relay", "--from", &format!("sqlite:{}", file.display()), "--to", &server.kafka_address()];
    let mut relay = dibs_command(&args).env("OTEL_EXPORTER_OTLP_ENDPOINT", collector).spawn().unwrap();
    let sent = rows.map(|(kind, ..)| wait_for_span(&spans, &format!("publish {kind}"))["traceId"].clone());
    relay.kill().unwrap();
    relay.wait().unwrap();
    assert_eq!(sent, [TRACE; 3]);
}

/// Starts a server that sends traces to `collector`, and makes a sampled claim.
fn claim_with(
    folder: &tempfile::TempDir,
    collector: &Endpoint,
    args: &[&str],
    env: &[(&str, &str)],
) -> Server {
    let env = [&[("OTEL_EXPORTER_OTLP_ENDPOINT", &*collector.url)], env].concat();
    let server = Server::start_with_env(folder.path(), args, &env);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 9})).expect_status(201);
    api.call("POST", "/v1/campaigns/c/claims", &[("traceparent", &parent())], br#"{"user":"kim"}"#)
        .expect_status(201);
    server
}

#[test]
fn spans_arrive_after_the_collector_was_busy() {
    let collector = Endpoint::start(Tls::Off, &[("429 Busy\r\nretry-after: 1", "")]);
    let folder = tempfile::tempdir().unwrap();
    let server = claim_with(&folder, &collector, &[], &[]);
    wait_for_span(&collector, "claim");
    server.wait_for_log("the collector is busy");
}

#[test]
fn rejected_spans_are_logged_with_the_reason() {
    let partial = r#"{"partialSuccess":{"rejectedSpans":"4","errorMessage":"no quota"}}"#;
    let (collector, folder) =
        (Endpoint::start(Tls::Off, &[("200 OK", partial)]), tempfile::tempdir().unwrap());
    claim_with(&folder, &collector, &[], &[]).wait_for_log("4 spans were rejected: no quota");
}

#[test]
fn a_collector_of_a_private_authority_gets_client_certificate_headers_and_gzip() {
    let (collector, folder) = (Endpoint::start(Tls::Mutual, &[]), tempfile::tempdir().unwrap());
    let env = [
        ("OTEL_EXPORTER_OTLP_CERTIFICATE", &*certificate("ca.pem")),
        ("OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE", &certificate("localhost.pem")),
        ("OTEL_EXPORTER_OTLP_CLIENT_KEY", &certificate("localhost.key.pem")),
        ("OTEL_EXPORTER_OTLP_HEADERS", "x-key=a%20b"),
        ("OTEL_EXPORTER_OTLP_COMPRESSION", "gzip"),
        ("OTEL_SERVICE_NAME", "summer-events"),
    ];
    let _server = claim_with(&folder, &collector, &[], &env);
    wait_for_span(&collector, "claim");
    let request = &collector.requests()[0];
    for header in ["x-key: a b", "content-encoding: gzip", "content-type: application/json"] {
        assert!(request.head.contains(header), "{}", request.head);
    }
    assert!(String::from_utf8_lossy(&request.body).contains("summer-events"));
}

#[test]
fn unusable_settings_of_traces_are_logged_and_the_server_runs() {
    let (collector, folder) = (Endpoint::start(Tls::On, &[]), tempfile::tempdir().unwrap());
    let env = [("OTEL_EXPORTER_OTLP_PROTOCOL", "grpc"), ("OTEL_EXPORTER_OTLP_CERTIFICATE", "missing.pem")];
    let log = claim_with(&folder, &collector, &[], &env).log();
    assert!(log.contains("OTEL_EXPORTER_OTLP_PROTOCOL=grpc is not supported"), "{log}");
    assert!(log.contains("no traces are sent") && log.contains("cannot read missing.pem"), "{log}");
}

#[test]
fn the_span_of_a_refused_webhook_has_the_status_error() {
    let ((_, collector), folder) = (start_collector(), tempfile::tempdir().unwrap());
    let webhook = Endpoint::start(Tls::Off, &[("400 Bad", ""); 1_000]);
    let secret = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&secret, "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw").unwrap();
    let args = ["--events", &webhook.url, "--webhook-secret-file", secret.path().to_str().unwrap()];
    let _server = claim_with(&folder, &collector, &args, &[]);
    assert_eq!(wait_for_span(&collector, "publish issued")["status"], json!({"code": 2, "message": "400"}));
    assert_eq!(wait_for_span(&collector, "claim")["status"], Value::Null);
}
