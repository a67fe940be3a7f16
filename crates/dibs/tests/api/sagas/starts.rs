//! Which coupons start a saga.

use dibs_client::{
    TopicPartition,
    batch::{BatchBuilder, Header},
};
use serde_json::Value;

use super::{DEFINITIONS, warnings};
use crate::support::{
    commands::stdout,
    saga_shop::{EVENTS, Shop, documented_definition, read_repository_file, value},
    server::run_dibs,
};

/// The users whose coupons have started a saga, in alphabetical order.
fn charged_users(shop: &Shop, saga: &str) -> Vec<String> {
    shop.settle();
    let mut commands = Vec::new();
    shop.read("payments.commands", |_, record| commands.push(value(record)));
    commands.retain(|command| command["saga"] == saga && command["attempt"] == 1);
    let mut users = Vec::from_iter(commands.iter().map(|c| c["input"]["user"].as_str().unwrap().to_owned()));
    users.sort();
    users
}

#[test]
fn a_start_selects_the_coupons_that_it_declares() {
    let all = r#"campaigns.field = "campaign""#;
    let cases = [
        ("all", all, all, "buyer friend guest visitor"),
        ("id", all, "campaigns = { field = 'campaign', equals = 'free' }", "visitor"),
        ("data", all, "campaigns = { field = 'data.saga', equals = 'fulfil' }", "buyer friend guest"),
        ("grants", "replacements = true", "replacements = false", "buyer guest visitor"),
        ("replacements", "grants = true", "grants = false", "buyer friend visitor"),
    ];
    let definitions =
        cases.map(|(name, entry, own, _)| DEFINITIONS.replace("fulfil", name).replace(entry, own));
    let shop = Shop::start(&definitions.concat());
    shop.sell("mug", &["buyer"]);
    shop.replace("mug");
    shop.grant("mug");
    shop.give_away("free");
    for (name, .., users) in cases {
        assert_eq!(charged_users(&shop, name).join(" "), users, "{name}");
    }
}

#[test]
fn a_late_event_starts_no_saga_for_a_cancelled_coupon_and_reports_a_replaced_one() {
    let shop = Shop::start(
        "[saga.other]\nreply.success.field = 'ok'\nstep = [{ name = 'wait', command = 'nobody' }]",
    );
    shop.sell("mug", &["replaced", "cancelled", "holder"]);
    shop.replace("mug");
    shop.api.post("/v1/campaigns/mug/claims/cancelled/cancel", &Value::Null).expect_status(200);
    shop.settle();
    let definitions = documented_definition("saga.md") + &DEFINITIONS.replace("fulfil", "all");
    let shop = shop.crash_and_restart(&definitions);
    shop.replay(EVENTS, |_| true);
    assert_eq!(charged_users(&shop, "fulfil"), ["holder"]);
    assert_eq!(charged_users(&shop, "all"), ["friend", "holder"]);
    let status = run_dibs(&["status", "--url", &shop.server.url()]);
    assert_eq!(status.status.code(), Some(1), "{status:?}");
    assert!(stdout(&status).contains("dibs.ReplacedCoupon"), "{status:?}");
}

#[test]
fn an_event_with_a_known_id_and_another_value_is_dead_lettered() {
    let topic = "outbox.event.order";
    let shop = Shop::start(&read_repository_file("examples/whole-shop/sagas.toml"));
    shop.create_topic(topic);
    let send = |events: &[(&str, &str)]| {
        let mut batch = BatchBuilder::new();
        for (id, value) in events {
            let headers = [("ce_id", *id), ("ce_type", "placed")];
            let headers = headers.map(|(name, value)| Header { name, value: Some(value.as_bytes()) });
            batch.push_with(None, Some(value.as_bytes()), &headers);
        }
        shop.write(&TopicPartition::new(topic, 0), batch.finish(dibs_flow::real_now().0));
        shop.settle();
    };

    // Two outboxes both count from 1. The first one also repeats its events.
    send(&[("1", r#"{"app":1,"n":1}"#), ("1", r#"{"web":1}"#), ("2", r#"{"app":2}"#), ("2", r#"{"app":2}"#)]);
    send(&[("1", r#"{"n": 1, "app": 1}"#), ("2", r#"{"web":2}"#)]);

    let mut letters = Vec::new();
    shop.read(&format!("{topic}-dlt"), |_, record| letters.push(value(record).to_string()));
    assert_eq!(letters, [r#"{"web":1}"#, r#"{"web":2}"#]);
    assert_eq!(shop.api.get("/v1/sagas").expect_status(200)["matching"], 2);
    let status = run_dibs(&["status", "--url", &shop.server.url()]);
    assert!(stdout(&status).contains("dibs.ReusedEventId"), "{status:?}");
    assert!(
        stdout(&status).contains("`dibs saga start`") && !stdout(&status).contains("Replay"),
        "{status:?}"
    );
}

#[test]
fn documented_definitions_get_no_warning() {
    for page in ["saga.md", "saga.ko.md"] {
        assert_eq!(warnings(&documented_definition(page)), "", "{page}");
    }
    for file in ["interop/sagas/sagas.toml", "examples/whole-shop/sagas.toml"] {
        assert_eq!(warnings(&read_repository_file(file)), "", "{file}");
    }
}
