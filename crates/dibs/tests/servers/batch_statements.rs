//! The claims of a batch share their statements, whatever their result is. The losers of a lone node need
//! none.

use std::sync::Arc;

use dibs_api::batch::BATCH_CLAIMS;
use serde_json::{Value, json};

use crate::{
    database_log::{Installation, create},
    nodes::{claim, ready},
    proxy::Proxy,
    support::{contract::Api, server::wait_until},
};

/// The statements on the log have this text.
const LOG: &str = "log_blocks";

fn behind_proxy() -> (Installation, Arc<Proxy>) {
    let (proxy, url) = Proxy::start("DIBS_TEST_POSTGRES");
    let mut cluster = Installation::at(&url);
    cluster.log += "&sslmode=disable";
    (cluster, proxy)
}

/// Sends a full batch, with the same fields for each user. `#` in the campaign's id becomes the user's
/// number.
fn send(api: &Api<'_>, campaign: &str, key: &str, fields: &Value) -> Vec<Value> {
    let claims = (0..BATCH_CLAIMS).map(|user| {
        let mut claim = fields.clone();
        claim["user"] = user.into();
        json!({"campaign": campaign.replace('#', &user.to_string()), "idempotency_key": key, "claim": claim})
    });
    let mut response =
        api.post("/v1/claims", &json!({"claims": Value::from_iter(claims)})).expect_status(200);
    serde_json::from_value(response["results"].take()).unwrap()
}

#[test]
fn no_result_needs_a_statement_for_each_claim() {
    let (cluster, proxy) = behind_proxy();
    let node = cluster.start("node", &[]);
    let sizes = json!({"size": ["S", "M"]});
    for definition in [
        json!({"id": "gold", "stock": 999, "require": {"grade": ["gold"]}}),
        json!({"id": "sizes", "stock": 999, "choices": sizes}),
        json!({"id": "few", "stock": 9, "choices": sizes, "limits": [{"per": ["size"], "max": 1}]}),
        json!({"id": "cards", "stock": 9, "limits": [{"per": ["card"], "max": 1}]}),
        json!({"id": "gone", "stock": 1}),
        json!({"id": "waits", "stock": 1, "waitlist": 999}),
        json!({"id": "draw", "stock": 1, "draw_seconds": 1, "opens_at": "2023-08-23T15:59:12Z"}),
        json!({"id": "later", "stock": 1, "opens_at": "2999-01-01T00:00:00Z"}),
        json!({"id": "draft", "stock": 1, "draft": true}),
        json!({"id": "pause", "stock": 1}),
        json!({"id": "close", "stock": 1}),
    ] {
        create(&node, &definition);
    }
    let api = ready(&node);
    claim(&node, "gone", "kim");
    for action in ["pause", "close"] {
        api.post(&format!("/v1/campaigns/{action}/{action}"), &Value::Null).expect_status(200);
    }
    let [gold, basic] = ["gold", "basic"].map(|grade| json!({"facts": {"grade": grade}}));
    let [small, medium, huge] = ["S", "M", "XXL"].map(|size| json!({"choice": {"size": size}}));
    let plain = json!({});
    let mut failures = Vec::new();
    for (campaign, key, fields, expected) in [
        ("gold", "a", &basic, "not_eligible"),
        ("gold", "a", &gold, "won"),
        ("gold", "a", &basic, "already_won"),
        ("gold", "b", &gold, "already_won"),
        ("sizes", "a", &huge, "invalid_request"),
        ("sizes", "a", &small, "won"),
        ("sizes", "a", &medium, "key_reused"),
        ("few", "a", &small, "sold_out"),
        ("cards", "a", &json!({"facts": {"card": "1"}}), "limit_reached"),
        ("gone", "a", &plain, "sold_out"),
        ("waits", "a", &plain, "waitlisted"),
        ("draw", "a", &plain, "waitlisted"),
        ("later", "a", &plain, "not_open"),
        ("pause", "a", &plain, "paused"),
        ("close", "a", &plain, "closed"),
        ("draft", "a", &plain, "unknown_campaign"),
        ("none-#", "a", &plain, "unknown_campaign"),
    ] {
        let mut last = Value::Null;
        let statements = proxy.count(LOG, || last = send(&api, campaign, key, fields).pop().unwrap());
        println!("{campaign}: {statements} statements for {expected}");
        // The count includes the node's polling. A win shows that the proxy sees the statements.
        let allowed = usize::from(expected == "won")..BATCH_CLAIMS / 2;
        if !allowed.contains(&statements) || !last.to_string().contains(&format!("{expected}\"")) {
            failures.push(format!("{campaign}: {statements} statements for {last}, expected {expected}"));
        }
    }
    assert_eq!(failures, [""; 0]);
}

#[test]
fn a_lone_node_refuses_and_reads_without_statements_and_knows_the_wins_of_a_node_that_joins() {
    const REQUESTS: usize = 100;
    let (cluster, proxy) = behind_proxy();
    let first = cluster.start("first", &[]);
    create(&first, &json!({"id": "gone", "stock": 1}));
    create(&first, &json!({"id": "last", "stock": 1}));
    claim(&first, "gone", "kim");

    let api = ready(&first);
    wait_until("the node answers from memory", || {
        let statements = proxy.count(LOG, || {
            for user in 0..REQUESTS {
                api.claim("gone", &user.to_string()).expect_status(409);
                api.get("/v1/campaigns/gone/status").expect_status(200);
            }
        });
        // The count includes the node's polling.
        (statements < REQUESTS / 4).then_some(())
    });

    let second = cluster.start("second", &[]);
    claim(&second, "last", "lee");
    api.get("/v1/campaigns/last/claims/lee").expect_status(200);
}

#[test]
fn a_batch_keeps_its_order_at_a_node_that_does_not_know_the_campaign_yet() {
    let cluster = Installation::new("DIBS_TEST_POSTGRES");
    let [first, second] = ["first", "second"].map(|name| cluster.start(name, &[]));
    let api = ready(&second);
    create(&first, &json!({"id": "new", "stock": 100}));
    let results = send(&api, "new", "a", &json!({}));
    let ranks = Vec::from_iter(results.iter().map_while(|result| result["claim"]["rank"].as_u64()));
    assert_eq!(ranks, Vec::from_iter(1..=100));
}
