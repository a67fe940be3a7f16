//! Tests of the events that a server publishes.

use std::{
    collections::BTreeSet,
    io::{BufRead, BufReader, Write},
    net::TcpListener,
    path::Path,
    sync::LazyLock,
};

use serde_json::{Value, json};

use crate::support::{
    commands::{expect_exit, stdout},
    contract::{Api, OPENAPI, validate},
    events::{header, read_events},
    server::{Server, dibs_command, run_dibs, wait_until},
};

/// The schemas that docs/events.md links to: coupons and campaigns.
static SCHEMAS: LazyLock<[Value; 2]> = LazyLock::new(|| {
    let texts = [
        include_str!("../../../../docs/events/coupon.schema.json"),
        include_str!("../../../../docs/events/campaign.schema.json"),
    ];
    texts.map(|text| {
        let mut schema: Value = serde_json::from_str(text).unwrap();
        let keywords = schema.as_object_mut().unwrap();
        keywords.retain(|name, _| name != "$schema" && name != "title");
        schema
    })
});

#[test]
fn every_change_of_coupons_and_campaigns_is_an_event() {
    let mut server = Server::start(&["--kafka-listen", "127.0.0.1:0"]);
    let (api, kafka) = (Api::new(&server.address), server.kafka_address());
    api.post("/v1/campaigns", &json!({"id": "e", "stock": 1, "hold_seconds": 600, "waitlist": 1}))
        .expect_status(201);
    api.claim("e", "ann").expect_status(201);
    api.claim("e", "bob").expect_status(202);
    api.post("/v1/campaigns/e/claims/ann/cancel", &Value::Null).expect_status(200);
    let won = api.post("/v1/campaigns/e/claims/bob/confirm", &json!({"order": "A-1"})).expect_status(200);
    let code = won["code"].as_str().unwrap();
    api.post(&format!("/v1/coupons/{code}/redeem"), &json!({"by": "till 7"})).expect_status(200);
    api.post(&format!("/v1/coupons/{code}/unredeem"), &json!({})).expect_status(200);
    api.post("/v1/campaigns/e/restock", &json!({"units": 2})).expect_status(200);
    api.post("/v1/campaigns/e/close", &json!({})).expect_status(200);

    let expected = [
        ("created", "e"),
        ("opened", "e"),
        ("reserved", "ann"),
        ("sold_out", "e"),
        ("cancelled", "ann"),
        ("promoted", "bob"),
        ("reserved", "bob"),
        ("confirmed", "bob"),
        ("issued", "bob"),
        ("redeemed", "bob"),
        ("unredeemed", "bob"),
        ("changed", "e"),
        ("closed", "e"),
    ];
    let events = read_events(&kafka, expected.len());
    let found: Vec<(&str, &str)> =
        events.iter().map(|event| (header(event, "ce_type"), event["key"].as_str().unwrap())).collect();
    assert_eq!(found, expected);
    for event in &events {
        let payload: Value = serde_json::from_str(event["value"].as_str().unwrap()).unwrap();
        let schema = &SCHEMAS[usize::from(payload.get("rank").is_none())];
        validate(schema, &payload, "").unwrap_or_else(|e| panic!("{e}: {payload}"));
    }
    let issued: Value = serde_json::from_str(events[8]["value"].as_str().unwrap()).unwrap();
    assert_eq!((&issued["code"], &issued["status"]), (&won["code"], &json!("issued")));
    let reserved: Value = serde_json::from_str(events[2]["value"].as_str().unwrap()).unwrap();
    assert!(reserved["status"] == "reserved" && reserved["confirm_by"].is_i64(), "{reserved}");
    // Published events leave the outbox.
    wait_until("an empty outbox", || {
        let audit = api.post("/v1/audit", &Value::Null).expect_status(200);
        (audit["published"] == expected.len() && audit["exact"] == true).then_some(())
    });
}

#[test]
fn a_campaign_that_opens_later_announces_its_opening() {
    let mut server =
        Server::start(&["--kafka-listen", "127.0.0.1:0", "--event-key", "campaign", "--test-clock"]);
    let (api, kafka) = (Api::new(&server.address), server.kafka_address());
    api.post("/v1/campaigns", &json!({"id": "later", "stock": 1, "opens_at": api.time_in(600)}))
        .expect_status(201);
    api.advance(600);
    let events = read_events(&kafka, 2);
    assert_eq!(
        events.iter().map(|event| header(event, "ce_type")).collect::<Vec<_>>(),
        ["created", "opened"]
    );
    api.claim("later", "ann").expect_status(201);
    let events = read_events(&kafka, 4);
    assert!(events.iter().all(|event| event["key"] == "later"), "{events:?}");
}

#[test]
fn events_reach_the_brokers_of_the_shop_with_a_login() {
    let folder = tempfile::tempdir().unwrap();
    let listener = [
        "--kafka-set=listeners=SASL_PLAINTEXT://127.0.0.1:0",
        "--kafka-set=sasl.enabled.mechanisms=SCRAM-SHA-256",
    ];
    let users = "SCRAM-SHA-256=[name=other,password=o]\nSCRAM-SHA-256=[name=dibs,password=p]\n";
    let mut broker =
        Server::start_with_env(&folder.path().join("broker"), &listener, &[("DIBS_KAFKA_ADD_SCRAM", users)]);
    let kafka = broker.kafka_address();
    let login = [(
        "LOGIN",
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-256\nsasl.username=dibs\nsasl.password=p",
    )];
    let flags = ["--events", &format!("kafka://{kafka}/wins"), "--events-config", "env:LOGIN"];
    let mut server = Server::start_with_env(&folder.path().join("data"), &flags, &login);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "e", "stock": 5})).expect_status(201);
    api.claim("e", "ann").expect_status(201);
    let mut consume =
        dibs_command(&["consume", "--bootstrap-server", &kafka, "--command-config=env:LOGIN", "--json"]);
    consume.args(["--topic=wins", "--from-beginning", "--max-messages=3", "--timeout-ms=1000"]).envs(login);
    let event: Value = wait_until("the third event", || {
        serde_json::from_str(stdout(&consume.output().unwrap()).lines().nth(2)?).ok()
    });
    assert_eq!((header(&event, "ce_type"), &event["key"]), ("issued", &json!("ann")));
    assert!(server.stop().success());
}

#[test]
fn a_destination_that_cannot_get_events_is_rejected() {
    for (flags, expected) in [
        ("--events 127.0.0.1:1", "kafka://HOST:PORT/TOPIC"),
        ("--events amqp://u:MARKER@127.0.0.1:1", "must be a topic"),
        ("--events kafka://127.0.0.1:1/a/b", "must be a topic"),
        ("--events kafka:///wins", "needs a broker"),
        ("--events kafka://u:MARKER@127.0.0.1:1", "cannot contain a login"),
        ("--events kafka://127.0.0.1:1 --events-config MARKER", "cannot read"),
        ("--events kafka://127.0.0.1:1 --events-config env:TYPO", "sasl.pasword is not a setting"),
        ("--events-config env:TYPO", "needs --events kafka://"),
        ("--events kafka://127.0.0.1:1,shop.invalid:1 --test-clock", "another machine"),
    ] {
        let mut command = dibs_command(&["serve", "--print-config"]);
        let output = command.args(flags.split(' ')).env("TYPO", "sasl.pasword=MARKER").output().unwrap();
        let error = expect_exit(&output, 2);
        assert!(error.contains(expected) && !error.contains("MARKER"), "{flags}: {error}");
    }
    expect_exit(&run_dibs(&["serve", "--print-config", "--test-clock", "--events=kafka://127.0.0.1:1"]), 0);
}

/// Receives one request, and answers it with a status.
fn answer(listener: &TcpListener, status: &str) -> (Vec<String>, Value) {
    let (mut stream, _) = listener.accept().unwrap();
    let mut reader = BufReader::new(stream.try_clone().unwrap());
    let mut head = Vec::new();
    loop {
        let mut line = String::new();
        reader.read_line(&mut line).unwrap();
        if line.trim().is_empty() {
            break;
        }
        head.push(line.trim().to_lowercase());
    }
    let length = head.iter().find_map(|line| line.strip_prefix("content-length: ")).unwrap();
    let mut body = vec![0; length.parse().unwrap()];
    std::io::Read::read_exact(&mut reader, &mut body).unwrap();
    write!(stream, "HTTP/1.1 {status}\r\ncontent-length: 0\r\nconnection: close\r\n\r\n").unwrap();
    let body = serde_json::from_slice(&body).unwrap();
    check_webhook(&head, &body);
    (head, body)
}

/// Checks a request against the `webhooks` of the OpenAPI document.
fn check_webhook(head: &[String], body: &Value) {
    let name = if body["data"].get("rank").is_some() { "couponEvent" } else { "campaignEvent" };
    let operation = &OPENAPI["webhooks"][name]["post"];
    for parameter in operation["parameters"].as_array().unwrap() {
        let start = format!("{}: ", parameter["name"].as_str().unwrap());
        assert!(head.iter().any(|line| line.starts_with(&start)), "{start}is not in {head:?}");
    }
    // The validator expects three decimals, as in responses.
    let mut body = body.clone();
    body["timestamp"] =
        format!("{:.3}", body["timestamp"].as_str().unwrap().parse::<jiff::Timestamp>().unwrap()).into();
    validate(&operation["requestBody"]["content"]["application/json"]["schema"], &body, "")
        .unwrap_or_else(|e| panic!("{e}: {body}"));
}

#[test]
fn the_webhooks_of_the_openapi_document_have_the_event_types_of_the_docs() {
    let page = include_str!("../../../../docs/events.md").split("| `ce_type` |").nth(1).unwrap();
    let first_cells = page.lines().skip(2).map_while(|row| row.split('|').nth(1));
    let documented = BTreeSet::from_iter(first_cells.flat_map(|cell| cell.split('`').skip(1).step_by(2)));
    let types = |name: &str| {
        OPENAPI["components"]["schemas"][name]["properties"]["type"]["x-extensible-enum"].as_array()
    };
    let described = ["CouponEvent", "CampaignEvent"].into_iter().flat_map(|name| types(name).unwrap());
    assert_eq!(BTreeSet::from_iter(described.filter_map(Value::as_str)), documented);
}

fn start_with_webhook(folder: &Path) -> (Server, TcpListener) {
    let secret = folder.join("secret");
    std::fs::write(&secret, "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw\n").unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/hooks", listener.local_addr().unwrap());
    (Server::start(&["--events", &url, "--webhook-secret-file", secret.to_str().unwrap()]), listener)
}

#[test]
fn a_webhook_gets_signed_events_in_order_and_again_after_a_failure() {
    let folder = tempfile::tempdir().unwrap();
    let (server, listener) = start_with_webhook(folder.path());
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "w", "stock": 2})).expect_status(201);
    let (first, body) = answer(&listener, "500 Broken");
    assert_eq!(body["type"], "created");
    let (second, again) = answer(&listener, "200 OK");
    assert_eq!(again, body, "the time does not change");
    let id = |head: &[String]| head.iter().find(|line| line.starts_with("webhook-id: ")).unwrap().clone();
    assert_eq!(id(&first), id(&second));
    assert!(second.iter().any(|line| line.starts_with("webhook-signature: v1,")), "{second:?}");
    assert_eq!(answer(&listener, "200 OK").1["type"], "opened");
    api.claim("w", "ann").expect_status(201);
    let (_, issued) = answer(&listener, "200 OK");
    let time: jiff::Timestamp = issued["timestamp"].as_str().unwrap().parse().unwrap();
    assert_eq!(issued["data"]["claimed_at"], time.as_millisecond(), "the time of the log");
}

#[test]
fn the_warning_about_a_refused_event_names_no_user() {
    let folder = tempfile::tempdir().unwrap();
    let (server, listener) = start_with_webhook(folder.path());
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "w", "stock": 2})).expect_status(201);
    for kind in ["created", "opened"] {
        assert_eq!(answer(&listener, "200 OK").1["type"], kind);
    }
    api.claim("w", "kim@example.com").expect_status(201);
    assert_eq!(answer(&listener, "400 Bad Request").1["type"], "issued");
    server.wait_for_log("an event is rejected");
    assert!(!server.log().contains("kim@"), "{}", server.log());
}

#[test]
fn events_use_the_outbox_only_while_their_topic_refuses_them() {
    let mut server = Server::start(&["--kafka-listen", "127.0.0.1:0"]);
    let (api, kafka) = (Api::new(&server.address), server.kafka_address());
    api.post("/v1/campaigns", &json!({"id": "e", "stock": 9})).expect_status(201);
    read_events(&kafka, 2);
    let db = server.ledger();
    let count = |table| {
        db.query_row(&format!("SELECT count(*) FROM {table}"), [], |row| row.get::<_, u32>(0)).unwrap()
    };
    wait_until("an empty outbox", || (count("outbox") == 0).then_some(()));
    db.execute_batch("CREATE TABLE seen (id); CREATE TRIGGER see AFTER INSERT ON outbox BEGIN INSERT INTO seen VALUES (new.id); END").unwrap();
    api.claim("e", "ann").expect_status(201);
    read_events(&kafka, 3);
    assert_eq!(count("seen"), 0);

    let limit = |bytes: u32| {
        let config = format!("max.message.bytes={bytes}");
        let altered = run_dibs(&[
            "topic",
            "alter",
            "--bootstrap-server",
            &kafka,
            "--topic",
            "dibs.coupons",
            "--config",
            &config,
        ]);
        assert!(altered.status.success(), "{altered:?}");
    };
    limit(100);
    api.claim("e", "bob").expect_status(201);
    wait_until("the event is in the outbox", || (count("seen") == 1).then_some(()));
    limit(1_000_000);
    api.post("/v1/campaigns/e/claims/bob/cancel", &Value::Null).expect_status(200);
    let events = read_events(&kafka, 5);
    assert_eq!([3, 4].map(|n| header(&events[n], "ce_type")), ["issued", "cancelled"]);
    assert_eq!(header(&events[2], "ce_source"), header(&events[3], "ce_source"));
}

#[test]
fn a_deleted_topic_shows_in_a_metric_and_is_created_again() {
    // With a placeholder in the name, the relay publishes all events.
    let mut server = Server::start(&["--kafka-listen", "127.0.0.1:0", "--events", "dibs.{aggregatetype}s"]);
    let (api, kafka) = (Api::new(&server.address), server.kafka_address());
    let wait_for_metric = |name: &str, is_reached: fn(f64) -> bool| {
        wait_until(name, || {
            let metrics = api.get_as_admin("/metrics");
            let value = metrics.text().lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok());
            value.filter(|value| is_reached(*value))
        })
    };
    api.post("/v1/campaigns", &json!({"id": "e", "stock": 5})).expect_status(201);
    api.claim("e", "ann").expect_status(201);
    wait_for_metric("dibs_relay_events_total", |events| events >= 3.0);
    let deleted = run_dibs(&["topic", "delete", "--topic", "dibs.coupons", "--bootstrap-server", &kafka]);
    assert!(deleted.status.success());
    api.claim("e", "bob").expect_status(201);
    wait_for_metric("dibs_relay_failing_seconds", |seconds| seconds > 0.0);
    wait_for_metric("dibs_relay_failing_seconds", |seconds| seconds == 0.0);
    assert_eq!(read_events(&kafka, 1)[0]["key"], "bob");
    assert!(server.log().contains("the topic dibs.coupons was deleted"));
}

#[test]
fn the_webhook_ids_of_two_installations_differ() {
    let first_id = || {
        let folder = tempfile::tempdir().unwrap();
        let (server, listener) = start_with_webhook(folder.path());
        Api::new(&server.address).post("/v1/campaigns", &json!({"id": "w", "stock": 2})).expect_status(201);
        answer(&listener, "200 OK").0.into_iter().find(|line| line.starts_with("webhook-id: ")).unwrap()
    };
    assert_ne!(first_id(), first_id());
}

#[test]
fn unread_events_are_reported_and_discarded_ones_are_not_stored() {
    for (flag, is_stored) in [("--events=off", true), ("--discard-events", false)] {
        let server = Server::start(&[flag, "--test-clock"]);
        let api = Api::new(&server.address);
        api.post("/v1/campaigns", &json!({"id": "w", "stock": 2})).expect_status(201);
        api.claim("w", "ann").expect_status(201);
        api.post("/v1/clock/advance", &json!({"seconds": 3_600})).expect_status(200);
        let ledger = server.ledger();
        let has_rows = |table| ledger.prepare(&format!("SELECT 1 FROM {table}")).unwrap().exists([]).unwrap();
        assert_eq!(["coupons", "outbox"].map(has_rows), [true, is_stored]);
        for path in ["/v1/health?findings=true", "/v1/campaigns/w/checks"] {
            assert_eq!(api.get(path).text().contains("grows for ever"), is_stored, "{flag} {path}");
        }
    }
}
