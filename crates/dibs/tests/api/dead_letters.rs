//! Tests of `/v1/dead-letters`.

use serde_json::{Value, json};

use crate::support::{
    commands::run_tool,
    contract::{Api, Coverage},
    events::create_letters,
    server::{Server, wait_until},
};

/// Calls every operation, also with invalid requests.
pub(crate) fn check_every_call(coverage: &Coverage) {
    let mut server = Server::start(&["--kafka-listen", "127.0.0.1:0"]);
    let kafka = server.kafka_address();
    let api = Api::with_coverage(&server.address, coverage);
    create_letters(&kafka);
    let counts = |query: &str| -> Vec<(Value, Value)> {
        let found = api.get(&format!("/v1/dead-letters?topic=orders{query}")).expect_status(200);
        let groups = found["groups"].as_array().unwrap().iter();
        groups.map(|group| (group["cause"].clone(), group["count"].clone())).collect()
    };
    let timeouts = |count: u64| (json!("java.net.SocketTimeoutException"), json!(count));
    let refused = (json!("shop.RefusedException"), json!(1));
    assert_eq!(counts(""), [timeouts(3), refused.clone()]);
    for since in ["2026-01-01T00:00:00Z", "1969-12-31T23:59:59.999Z", "0191-05-31T00:00:00Z"] {
        assert_eq!(counts(&format!("&key=kim&since={since}")), [timeouts(2)]);
    }
    assert_eq!(counts("&header=shop%3D7").first(), Some(&refused));
    assert_eq!(counts("&until=2026-01-01T00:00:00Z"), []);
    // The page ends before the letter that needs a second group.
    let first = api.get("/v1/dead-letters?limit=1").expect_status(200);
    assert_eq!((&first["groups"][0]["count"], &first["next"]), (&json!(1), &json!("orders-dlt-0@0")));

    check_pages(&api);
    check_replay(&api);
    assert_eq!(counts(""), [timeouts(1), refused]);
    let consumed =
        run_tool(&kafka, &["consume", "--topic", "orders", "--from-beginning", "--max-messages", "2"], "");
    assert_eq!(consumed, "{\"n\":1,\"again\":true}\n{\"n\":3,\"again\":true}\n");

    let drop = |execute: bool| {
        let request = json!({"headers": {"shop": "7"}, "execute": execute});
        api.post("/v1/dead-letters/orders/drop", &request).expect_status(200)
    };
    assert_eq!(drop(false), json!({"dropped": 1, "executed": false}));
    assert_eq!(drop(true), json!({"dropped": 1, "executed": true}));
    assert_eq!(counts(""), [timeouts(1)]);
    check_invalid_calls(&api);
}

fn check_pages(api: &Api<'_>) {
    let (mut values, mut query) = (Vec::new(), String::new());
    loop {
        let page = api.get(&format!("/v1/dead-letters/orders-dlt?limit=2{query}")).expect_status(200);
        values.extend(page["letters"].as_array().unwrap().iter().map(|letter| letter["value"].clone()));
        let Some(next) = page["next"].as_str() else { break };
        query = format!("&after={}", next.replace('@', "%40"));
    }
    assert_eq!(values, [r#"{"n":1}"#, r#"{"n":2}"#, r#"{"n":3}"#, "not JSON"]);
}

/// Replays the letters with one cause. The last one does not fit the transformation.
fn check_replay(api: &Api<'_>) {
    let replay = "/v1/dead-letters/orders/replay";
    let mut request = json!({"cause": "Timeout", "transform": ".again = true"});
    let preview = api.post(replay, &request).expect_status(200);
    assert_eq!((&preview["replayed"], &preview["executed"]), (&json!(3), &json!(false)));
    let example =
        json!({"letter": "orders-dlt-0@0", "before": "{\"n\":1}", "after": "{\"n\":1,\"again\":true}"});
    assert_eq!(preview["examples"][0], example);
    assert!(preview["examples"][2]["error"].as_str().unwrap().contains("not JSON"), "{preview}");

    request["execute"] = true.into();
    request["limit"] = 1.into();
    let next = json!("orders-dlt-0@0");
    assert_eq!(
        api.post(replay, &request).expect_status(200),
        json!({"replayed": 1, "executed": true, "next": next})
    );
    request["limit"] = Value::Null;
    let second = api.post(replay, &request).expect_status(200);
    assert_eq!((&second["replayed"], &second["next"]), (&json!(1), &json!("orders-dlt-0@2")));
    let error = api.post(replay, &request);
    error.expect_problem(422, "invalid_request");
    assert!(error.text().contains("orders-dlt-0@3") && error.text().contains("not JSON"), "{}", error.text());
}

fn check_invalid_calls(api: &Api<'_>) {
    for query in ["limit=0", "after=x", "since=yesterday", "header=x", "colour=red"] {
        api.get(&format!("/v1/dead-letters?{query}")).expect_problem(422, "invalid_request");
        api.get(&format!("/v1/dead-letters/orders?{query}")).expect_problem(422, "invalid_request");
    }
    api.get("/v1/dead-letters?topic=none").expect_problem(404, "unknown_topic");
    api.get("/v1/dead-letters/none").expect_problem(404, "unknown_topic");
    for call in ["replay", "drop"] {
        api.post(&format!("/v1/dead-letters/none/{call}"), &json!({})).expect_problem(404, "unknown_topic");
    }
    api.post("/v1/dead-letters/order/replay", &json!({})).expect_problem(404, "unknown_topic");
    let replay = |request: Value| api.post("/v1/dead-letters/orders/replay", &request);
    replay(json!({"rate": 0})).expect_problem(422, "invalid_request");
    let invalid = replay(json!({"transform": ".a |"}));
    assert!(invalid.text().contains("the filter is not valid"), "{}", invalid.text());
    api.post("/v1/dead-letters/orders/drop", &json!({"rate": 1})).expect_problem(422, "invalid_request");
}

/// The process for filters has limits, so the server survives every filter.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "only Linux limits the memory of a filter")]
fn a_filter_that_never_ends_stops_neither_the_server_nor_other_letters() {
    let mut server = Server::start(&["--kafka-listen", "127.0.0.1:0"]);
    create_letters(&server.kafka_address());
    let api = Api::new(&server.address);
    let replay = |filter: &str, execute: bool| {
        let request = json!({"cause": "Timeout", "transform": filter, "execute": execute});
        api.post("/v1/dead-letters/orders/replay", &request)
    };
    let endless = "if .n == 3 then def f: f; f else . end";
    let preview = replay(endless, false).expect_status(200);
    let examples = preview["examples"].as_array().unwrap();
    assert_eq!(examples.len(), 2, "{preview}");
    assert!(
        examples[0]["after"].is_string() && examples[1]["error"].as_str().unwrap().contains("5 s"),
        "{preview}"
    );
    for filter in ["[range(infinite)]", "halt", "def f: [f]; f"] {
        let refused = replay(filter, true);
        refused.expect_problem(422, "invalid_request");
        assert!(refused.text().contains("ended its process"), "{filter}: {}", refused.text());
    }
    assert_eq!(replay("env", false).expect_status(200)["examples"][0]["after"], "{}");
    wait_until("no process is left", || {
        let children = format!("/proc/{0}/task/{0}/children", server.pid().as_raw_nonzero());
        std::fs::read_to_string(children).unwrap().trim().is_empty().then_some(())
    });
}

/// One record in a hundred is invalid, in `dibs.claims` and in an intake topic at the same time.
#[test]
fn invalid_records_become_dead_letters_and_delay_no_claim() {
    const RECORDS: usize = 20_000;
    const INVALID: usize = RECORDS / 100;
    let mut server = Server::start(&["--kafka-listen", "127.0.0.1:0"]);
    let kafka = server.kafka_address();
    let api = Api::new(&server.address);
    run_tool(&kafka, &["topic", "create", "--topic", "presses", "--partitions", "3"], "");
    for campaign in [
        json!({"id": "c", "stock": RECORDS}),
        json!({"id": "p", "stock": RECORDS, "intake_topic": "presses"}),
    ] {
        api.post("/v1/campaigns", &campaign).expect_status(201);
    }
    let lines = |valid: fn(usize) -> String, invalid: &str| -> String {
        let line = |n: usize| if n.is_multiple_of(100) { format!("{invalid}\n") } else { valid(n) + "\n" };
        (0..RECORDS).map(line).collect()
    };
    let claims = lines(|n| format!("c\t{{\"type\":\"claim\",\"user\":\"u-{n}\"}}"), "c\t{\"type\":\"clam\"}");
    // A user id has up to 128 bytes.
    let presses = lines(|n| format!("u-{n}"), &"x".repeat(129));
    std::thread::scope(|scope| {
        let with_key = ["produce", "--topic", "dibs.claims", "--property", "parse.key=true"];
        let kafka = &kafka;
        scope.spawn(move || run_tool(kafka, &with_key, &claims));
        scope.spawn(move || run_tool(kafka, &["produce", "--topic", "presses"], &presses));
    });
    for campaign in ["c", "p"] {
        wait_until("every valid claim has a coupon", || {
            let shown = api.get(&format!("/v1/campaigns/{campaign}")).expect_status(200);
            (shown["issued"] == RECORDS - INVALID).then_some(())
        });
    }
    wait_until("the issuer has read everything", || {
        let metrics = api.get("/metrics");
        let mut lags = metrics.text().lines().filter(|line| line.starts_with("dibs_issue_lag_records{"));
        lags.all(|line| line.ends_with(" 0")).then_some(())
    });
    for topic in ["dibs.claims", "presses"] {
        let letters = api.get(&format!("/v1/dead-letters?topic={topic}")).expect_status(200);
        assert_eq!(letters["groups"][0]["count"], INVALID, "{letters}");
    }
}

#[test]
fn a_replay_in_pages_sends_each_original_record_once() {
    let mut server = Server::start(&["--kafka-listen", "127.0.0.1:0"]);
    let kafka = server.kafka_address();
    run_tool(&kafka, &["topic", "create", "--topic", "refunds"], "");
    for group in ["billing", "mail"] {
        let headers = format!("kafka_dlt-original-topic:refunds,kafka_dlt-original-consumer-group:{group}");
        let lines = [7, 8].map(|offset| {
            format!("{headers},kafka_dlt-original-partition:0,kafka_dlt-original-offset:{offset}\t1\n")
        });
        let produce =
            ["produce", "--topic", &format!("refunds.{group}.dlt"), "--property", "parse.headers=true"];
        run_tool(&kafka, &produce, &lines.concat());
    }
    let api = Api::new(&server.address);
    let replay = |request: Value| api.post("/v1/dead-letters/refunds/replay", &request).expect_status(200);
    let groups =
        ["billing", "mail"].map(|group| json!({"topic": "refunds", "group": group, "dead_letters": 2}));
    assert_eq!(
        replay(json!({})),
        json!({"replayed": 2, "duplicates": 2, "consumer_groups": groups, "executed": false})
    );
    let first = replay(json!({"execute": true, "limit": 1}));
    assert_eq!(first["replayed"], 1);
    assert_eq!(
        replay(json!({"execute": true, "after": first["next"]})),
        json!({"replayed": 1, "executed": true})
    );
    assert_eq!(api.get("/v1/dead-letters").expect_status(200)["groups"], json!([]));
}

#[test]
fn list_and_show_name_the_consumer_group_that_failed() {
    let mut server = Server::start(&["--kafka-listen", "127.0.0.1:0"]);
    let kafka = server.kafka_address();
    let lines = ["billing", "mail"].map(|group| format!("kafka_dlt-original-consumer-group:{group}\t1\n"));
    run_tool(
        &kafka,
        &["produce", "--topic", "refunds-dlt", "--property", "parse.headers=true"],
        &lines.concat(),
    );
    assert!(run_tool(&kafka, &["dead-letter", "list"], "").contains(" billing,mail"));
    assert!(run_tool(&kafka, &["dead-letter", "show"], "").contains("  group    mail\n"));
}
