//! Intake topics: their status, their checks, and the correction of their settings.

use serde_json::{Value, json};

use crate::support::{
    checks::{Kind, check, see},
    commands::{run_tool, stderr, stdout},
    contract::Api,
    intake::{KAFKA, Shop},
    producer::{Message, message},
    server::{Server, run_dibs, wait_until},
    staff::put_page,
};

fn counts(status: &Value) -> [u64; 4] {
    ["read", "accepted", "skipped", "dead_lettered"].map(|name| status[name].as_u64().unwrap())
}

fn request(coupon: u64, user: u64) -> Message {
    message(json!({"couponId": coupon, "userId": user}).to_string())
}

fn ids(users: impl IntoIterator<Item = u64>) -> Vec<String> {
    users.into_iter().map(|user| user.to_string()).collect()
}

#[test]
fn a_wrong_format_shows_everywhere_and_its_correction_keeps_the_order_of_all_partitions() {
    let shop = Shop::start();
    shop.producer.create_topic("requests", 3);
    shop.create("c", &json!({}));
    assert_eq!(shop.status("c")["state"], "ok");
    shop.producer.send("requests", (0..15_000_i64).map(|user| message(user.to_be_bytes())));

    assert_eq!(counts(&shop.drain("c")), [15_000, 0, 0, 15_000]);
    assert!(shop.is_failing("c"));
    shop.server.wait_for_log("intake_format long");
    let shown = stdout(&run_dibs(&["campaign", "show", "c", "--url", &shop.server.url()]));
    assert!(shown.contains("requests-2@4999") && shown.contains("intake_format long"), "{shown}");
    let metrics = shop.api.get("/metrics");
    for line in
        [r#"dibs_intake_dead_lettered_total{campaign="c"} 15000"#, r#"dibs_intake_failing{campaign="c"} 1"#]
    {
        assert!(metrics.text().lines().any(|found| found == line), "{line}");
    }

    shop.change("c", &json!({"intake_format": "long"}), 200);
    assert_eq!(counts(&shop.drain("c")), [15_000, 15_000, 0, 0]);
    assert_eq!(shop.winners("c"), ids(0..100));
    assert_eq!(shop.status("c")["state"], "ok");
    assert_eq!(shop.change("c", &json!({"intake_format": "json"}), 409)["field"], "intake_format");
}

#[test]
fn a_paused_store_holds_up_only_its_own_requests() {
    let folder = tempfile::tempdir().unwrap();
    let start = || Shop::on(Server::start_in(folder.path(), &KAFKA));
    let mut shop = start();
    shop.producer.create_topic("requests", 2);
    let limits = json!([{"per": ["store"], "max": 2}]);
    shop.create("c", &json!({"choices": {"store": ["a", "b", "c"]}, "limits": limits}));

    let staff = |shop: &Shop, action: &str, store: &str| {
        shop.api
            .post(&format!("/v1/campaigns/c/parts/{action}"), &json!({"per": {"store": store}}))
            .expect_status(200);
    };
    let send = |shop: &Shop, users: &[&str]| {
        let request =
            |user: &&str| message(json!({"user": user, "choice": {"store": user[..1]}}).to_string());
        shop.producer.send("requests", users.iter().map(request));
    };
    let expect_held = |shop: &Shop, read: u64, held: u64| {
        wait_until("only the held requests wait", || {
            let status = shop.api.get("/v1/campaigns/c").json()["intake"].take();
            (status["read"] == read && status["lag"] == held && status["held"] == held).then_some(())
        });
    };

    staff(&shop, "pause", "a");
    staff(&shop, "pause", "c");
    // Partitions are written one after the other, so rivals for the open store are sent apart.
    send(&shop, &["a1", "a2", "c1", "b1"]);
    expect_held(&shop, 4, 3);
    send(&shop, &["b2", "a3"]);
    expect_held(&shop, 6, 4);
    send(&shop, &["b3"]);
    expect_held(&shop, 7, 4);
    assert_eq!(shop.winners("c"), ["b1", "b2"]);

    // b3 has lost, and must not win the returned unit when the topic is read again.
    shop.api.post("/v1/campaigns/c/claims/b1/cancel", &Value::Null).expect_status(200);
    shop.server.stop();
    let shop = start();
    staff(&shop, "resume", "a");
    expect_held(&shop, 7, 1);
    assert_eq!(shop.winners("c"), ["b1", "b2", "a1", "a2"]);

    staff(&shop, "resume", "c");
    send(&shop, &["b4"]);
    assert_eq!(counts(&shop.drain("c")), [8, 8, 0, 0]);
    let mut later = shop.winners("c").split_off(4);
    later.sort();
    assert_eq!(later, ["b4", "c1"]);
}

#[test]
fn requests_between_the_end_and_an_extension_do_not_win() {
    let shop = Shop::on(Server::start(&[&KAFKA[..], &["--test-clock"]].concat()));
    shop.producer.create_topic("requests", 1);
    shop.create("c", &json!({"closes_at": shop.api.time_in(3_600)}));
    shop.producer.send("requests", [request(1, 1)]);
    shop.drain("c");
    shop.api.advance(7_200);
    shop.producer.send("requests", [request(1, 2)]);
    let sent = dibs_flow::real_now();
    wait_until("the next millisecond", || (sent < dibs_flow::real_now()).then_some(()));
    shop.change("c", &json!({"closes_at": null}), 200);
    shop.producer.send("requests", [request(1, 3)]);
    shop.drain("c");
    assert_eq!(shop.winners("c"), ids([1, 3]));
}

#[test]
fn each_intake_setting_can_be_corrected_by_change_and_by_apply() {
    let shop = Shop::start();
    shop.producer.create_topic("requests", 2);
    shop.producer.send("requests", (0..6).map(|user| request(user % 2, user)));
    let right = json!({"stock": 100, "intake_topic": "requests", "intake_from_start": true, "intake_filter": "field:couponId=1",
        "intake_user_field": "userId"});
    let mistakes = [
        ("intake_topic", "request"),
        ("intake_filter", "field:couponId=7"),
        ("intake_filter", "key=1"),
        ("intake_user_field", "memberId"),
    ];
    for (number, (name, value)) in mistakes.into_iter().enumerate() {
        let id = format!("c{number}");
        let mut definition = right.clone();
        definition["id"] = id.as_str().into();
        definition[name] = value.into();
        shop.create(&id, &definition);
        assert!(shop.drain(&id)["problem"].is_string(), "{name}");
        definition[name] = right[name].clone();
        let (action, body) =
            if number % 2 == 0 { ("apply", definition) } else { ("change", json!({name: right[name]})) };
        shop.api.post(&format!("/v1/campaigns/{id}/{action}"), &body).expect_status(200);
        assert_eq!(counts(&shop.drain(&id)), [6, 3, 3, 0], "{name}");
        assert_eq!(shop.winners(&id), ids([1, 3, 5]), "{name}");
        shop.api
            .post(&format!("/v1/campaigns/{id}/apply"), &json!({"id": id, "stock": 100}))
            .expect_status(409);
        shop.api.post(&format!("/v1/campaigns/{id}/close"), &Value::Null).expect_status(200);
        assert_eq!(shop.status(&id)["state"], "ended");
    }
}

#[test]
fn a_replay_after_a_correction_wins_no_second_coupon() {
    let shop = Shop::start();
    shop.producer.create_topic("requests", 1);
    shop.create("c", &json!({"per_user_limit": 2}));
    shop.producer.send("requests", [message(r#"{"memberId":7}"#)]);
    shop.drain("c");
    shop.change("c", &json!({"intake_user_field": "memberId"}), 200);
    run_tool(&shop.kafka, &["dead-letter", "replay", "--topic", "requests", "--execute"], "");
    assert_eq!(counts(&shop.drain("c")), [2, 2, 0, 0]);
    assert_eq!(shop.winners("c"), ["7"]);
}

#[test]
fn records_wait_as_lag_during_a_pause_and_are_then_read_with_the_latest_settings() {
    let shop = Shop::start();
    shop.producer.create_topic("requests", 3);
    shop.create("c", &json!({}));
    shop.api.post("/v1/campaigns/c/pause", &Value::Null).expect_status(200);
    // Each partition has several chunks before its last winner.
    shop.producer.send("requests", (0..60_000).map(|user| request(user % 500, user)));
    assert_eq!(shop.status("c")["lag"], 60_000);
    shop.change("c", &json!({"intake_filter": "field:couponId=0"}), 200);
    shop.api.post("/v1/campaigns/c/resume", &Value::Null).expect_status(200);
    assert_eq!(counts(&shop.drain("c")), [60_000, 120, 59_880, 0]);
    assert_eq!(shop.winners("c"), ids((0..100).map(|n| n * 500)));
}

#[test]
fn two_campaigns_dead_letter_a_record_once_and_keep_exact_counts_through_a_kill() {
    let folder = tempfile::tempdir().unwrap();
    let mut shop = Shop::on(Server::start_in(folder.path(), &KAFKA));
    shop.producer.create_topic("requests", 1);
    shop.create("even", &json!({"intake_filter": "field:couponId=0"}));
    shop.create("odd", &json!({"intake_filter": "field:couponId=1"}));
    for round in 0..3 {
        let requests = (round * 80..(round + 1) * 80).map(|user| request(user % 2, user));
        shop.producer.send("requests", requests.chain([message("{")]));
        shop.drain("even");
        match round {
            0 => assert!(shop.server.stop().success()),
            _ => shop.server.kill(),
        }
        shop = Shop::on(Server::start_in(folder.path(), &KAFKA));
    }
    for (first, id) in [(0, "even"), (1, "odd")] {
        assert_eq!(counts(&shop.drain(id)), [243, 120, 120, 3]);
        assert_eq!(shop.winners(id), ids((first..200).step_by(2)));
        assert!(check(&shop.server, id, Kind::IntakeDoubt).is_object());
    }
    let letters = shop.api.get("/v1/dead-letters/requests-dlt").expect_status(200);
    assert_eq!(letters["letters"].as_array().unwrap().len(), 3);
}

#[test]
fn campaigns_that_take_the_same_record_at_the_same_time_fail_their_checks() {
    let shop = Shop::start();
    shop.producer.create_topic("requests", 1);
    shop.create("first", &json!({"intake_filter": "key=1", "closes_at": "2090-01-01T00:00:00Z"}));
    shop.create("later", &json!({"intake_filter": "key=1", "opens_at": "2090-01-01T00:00:00Z"}));
    shop.create("other", &json!({"intake_filter": "key=2"}));
    let passes = || ["first", "later", "other"].map(|id| !shop.is_failing(id));
    assert_eq!(passes(), [true; 3]);
    shop.create("all", &json!({}));
    assert_eq!(passes(), [false; 3]);
    assert_eq!(shop.status("first")["overlaps_with"], "all");
    assert!(shop.is_failing("all"));
    shop.api.post("/v1/campaigns/all/close", &Value::Null).expect_status(200);
    assert_eq!(passes(), [true; 3]);
}

#[test]
fn a_missing_topic_warns_and_fails_the_check_once_a_similar_one_exists() {
    let shop = Shop::start();
    let create = || {
        stderr(&run_dibs(&[
            "campaign",
            "create",
            "c",
            "--stock",
            "1",
            "--intake-topic",
            "coupon-create",
            "--url",
            &shop.server.url(),
        ]))
    };
    assert!(create().contains("there is no topic coupon-create yet"));
    let seen = see(&shop.server, Kind::IntakeDoubt);
    shop.producer.create_topic("coupon_create", 1);
    assert!(create().contains("Did you mean coupon_create?"));
    seen.ends(&shop.server);
    assert!(shop.is_failing("c"));
}

#[test]
fn reading_continues_after_the_dead_letter_topic_is_deleted_and_partitions_are_added() {
    let shop = Shop::start();
    shop.producer.create_topic("requests", 1);
    shop.create("c", &json!({}));
    shop.producer.send("requests", [message("{"), message("kim")]);
    shop.drain("c");
    run_tool(&shop.kafka, &["topic", "delete", "--topic", "requests-dlt"], "");
    shop.producer.send("requests", [message("{"), message("lee")]);
    assert_eq!(counts(&shop.drain("c")), [4, 2, 0, 2]);
    run_tool(&shop.kafka, &["topic", "alter", "--topic", "requests", "--partitions", "2"], "");
    shop.producer.send("requests", [message("park"), message("{")]);
    assert_eq!(counts(&shop.drain("c")), [6, 3, 0, 3]);
    assert_eq!(shop.winners("c"), ["kim", "lee", "park"]);
}

#[test]
fn the_presses_of_a_campaign_with_a_topic_are_never_called_complete() {
    let shop = Shop::start();
    shop.create("c", &json!({}));
    let found = shop.api.get("/v1/campaigns/c/presses?user=7").expect_status(200);
    assert_eq!(found, json!({"presses": [], "complete_since": null}));
}

/// Creates the campaign `c`. User 0 wins, and then the producer renames its field for this number of users.
fn rename_field_after_a_win(shop: &Shop, users: u64) {
    shop.producer.create_topic("requests", 3);
    shop.create("c", &json!({}));
    let renamed = (1..=users).map(|user| message(json!({"memberId": user}).to_string()));
    shop.producer.send("requests", [request(1, 0)].into_iter().chain(renamed));
    assert_eq!(counts(&shop.drain("c")), [users + 1, 1, 0, users]);
}

const RENAME: &str = "{userId: .memberId}";

#[test]
fn a_replay_keeps_the_order_of_requests_across_partitions() {
    let shop = Shop::start();
    rename_field_after_a_win(&shop, 150);
    let refusal = shop.change("c", &json!({"intake_user_field": "memberId"}), 409);
    assert!(refusal["detail"].as_str().unwrap().contains("replay --transform"), "{refusal}");
    shop.api.post("/v1/campaigns/c/pause", &Value::Null).expect_status(200);
    run_tool(
        &shop.kafka,
        &["dead-letter", "replay", "--topic", "requests", "--transform", RENAME, "--execute"],
        "",
    );
    shop.api.post("/v1/campaigns/c/resume", &Value::Null).expect_status(200);
    shop.drain("c");
    assert_eq!(shop.winners("c"), ids(0..100));
}

#[test]
fn the_pages_of_a_replay_keep_the_order_across_partitions() {
    let shop = Shop::start();
    rename_field_after_a_win(&shop, 20);
    shop.api.post("/v1/campaigns/c/pause", &Value::Null).expect_status(200);
    for execute in [false, true] {
        let mut request = json!({"transform": RENAME, "limit": 1, "execute": execute});
        let mut pages = Vec::new();
        while pages.is_empty() || request["after"].is_string() {
            let mut page = shop.api.post("/v1/dead-letters/requests/replay", &request).expect_status(200);
            pages.push(page["replayed"].take());
            request["after"] = page["next"].take();
            request["limit"] = 8.into();
        }
        assert_eq!(pages, [1, 8, 8, 3]);
    }
    shop.api.post("/v1/campaigns/c/resume", &Value::Null).expect_status(200);
    shop.drain("c");
    assert_eq!(shop.winners("c"), ids(0..=20));
}

#[test]
fn the_check_fails_while_the_latest_records_are_invalid() {
    let shop = Shop::start();
    rename_field_after_a_win(&shop, 3);
    assert!(shop.is_failing("c"));
    assert_eq!(shop.status("c")["state"], "latest_invalid");
    assert!(shop.api.get("/metrics").text().contains("dibs_intake_failing{campaign=\"c\"} 1\n"));

    // The other partitions still end with an invalid record.
    wait_until("a later record is accepted", || {
        shop.producer.send("requests", [request(1, 9)]);
        (shop.drain("c")["state"] == "some_invalid").then_some(())
    });
    assert!(!shop.is_failing("c"));
}

#[test]
fn the_metrics_have_the_delay_from_a_record_to_its_verdict() {
    let shop = Shop::start();
    shop.producer.create_topic("requests", 1);
    shop.create("c", &json!({"stock": 1}));
    shop.api.post("/v1/campaigns/c/pause", &Value::Null).expect_status(200);
    shop.producer.send("requests", [request(1, 1), request(1, 2)]);
    let sent = dibs_flow::real_now().0;
    wait_until("the records are 10 ms old", || (dibs_flow::real_now().0 > sent + 10).then_some(()));
    shop.api.post("/v1/campaigns/c/resume", &Value::Null).expect_status(200);
    shop.drain("c");
    let metrics = shop.api.get("/metrics");
    let value =
        |name| metrics.text().lines().find_map(|line| line.strip_prefix(name)?.trim().parse::<u64>().ok());
    assert_eq!(value("dibs_intake_verdicts_total"), Some(2));
    assert!(value("dibs_intake_delay_milliseconds_total") >= Some(20));
}

#[test]
fn a_campaign_that_only_a_backend_feeds_has_no_checks_of_its_page() {
    let server = crate::support::tokens::start_with_args(&[]);
    let api = Api::new(&server.address);
    for campaign in
        [json!({"id": "fed", "stock": 1, "intake_topic": "requests"}), json!({"id": "plain", "stock": 1})]
    {
        let id = campaign["id"].as_str().unwrap();
        api.post("/v1/campaigns", &campaign).expect_status(201);
        put_page(&api, id, &json!({"title": "Coffee"})).expect_status(200);
        for kind in [Kind::NoButton, Kind::NoAddress] {
            assert_eq!(check(&server, id, kind), Value::Null);
        }
    }
}
