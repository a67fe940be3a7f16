//! An app that sends its request to an intake topic polls for the result.

use serde_json::{Value, json};

use crate::support::{
    intake::{KAFKA, Shop},
    producer::message,
    server::{Server, wait_until},
};

fn poll(shop: &Shop, campaign: &str, user: &str) -> Value {
    shop.api.get(&format!("/v1/campaigns/{campaign}/claims/{user}")).json()
}

#[track_caller]
fn wait_for_rejection(shop: &Shop, campaign: &str, user: &str) -> String {
    wait_until(user, || poll(shop, campaign, user)["rejection"]["verdict"].as_str().map(str::to_owned))
}

/// Creates the campaign `c`, in which kim wins and lee is too late.
fn sell_out(shop: &Shop) {
    shop.producer.create_topic("requests", 1);
    shop.create("c", &json!({"stock": 1}));
    shop.producer.send("requests", ["kim", "lee"].map(message));
    shop.drain("c");
}

#[test]
fn a_loser_is_told_apart_from_a_request_that_has_not_arrived() {
    let shop = Shop::start();
    sell_out(&shop);
    assert_eq!(wait_for_rejection(&shop, "c", "lee"), "sold_out");
    assert_eq!(poll(&shop, "c", "lee")["number"], 2);
    assert_eq!(poll(&shop, "c", "kim")["rank"], 1);
    assert_eq!(poll(&shop, "c", "park")["rejection"], Value::Null);
    assert_eq!(shop.api.get("/v1/campaigns/c/presses?user=lee").json()["presses"][0]["verdict"], "sold_out");

    shop.api.post("/v1/campaigns/c/close", &json!({})).expect_status(200);
    assert_eq!(poll(&shop, "c", "park")["rejection"], json!({"verdict": "closed"}));
    assert_eq!(wait_for_rejection(&shop, "c", "lee"), "sold_out");
}

#[test]
fn a_request_that_gets_no_claim_has_a_result_too() {
    let shop = Shop::start();
    let cases = [
        ("not_open", json!({"opens_at": "2099-01-01T00:00:00Z"})),
        ("not_eligible", json!({"require": {"age": {"min": 19}}})),
        ("invalid_wish", json!({"max_quantity": 2, "per_user_limit": 2})),
    ];
    for (verdict, mut settings) in cases {
        let id = verdict.replace('_', "-");
        shop.producer.create_topic(&id, 1);
        settings["intake_topic"] = json!(id);
        shop.create(&id, &settings);
        let request = message(json!({"user": "kim", "quantity": 3, "facts": {"age": 17}}).to_string());
        // Before its opening, a campaign starts to read at the end of the topic.
        let rejection = wait_until(verdict, || {
            shop.producer.send(&id, [request.clone()]);
            poll(&shop, &id, "kim").get("rejection").cloned()
        });
        assert_eq!(rejection["verdict"], verdict);
    }
}

#[test]
fn a_result_survives_a_crash_right_after_its_offset_was_saved() {
    let folder = tempfile::tempdir().unwrap();
    let shop = Shop::on(Server::start_in(folder.path(), &KAFKA));
    sell_out(&shop);
    wait_until("the offset is saved", || {
        std::fs::read_to_string(folder.path().join("intake.positions"))
            .ok()
            .filter(|saved| saved.contains(r#""accepted":2"#))
    });
    drop(shop);
    let shop = Shop::on(Server::start_in(folder.path(), &KAFKA));
    assert_eq!(wait_for_rejection(&shop, "c", "lee"), "sold_out");
}

#[test]
fn results_continue_after_the_topic_of_attempts_was_deleted() {
    let shop = Shop::start();
    sell_out(&shop);
    wait_for_rejection(&shop, "c", "lee");
    shop.producer.delete_topic("dibs.presses");
    shop.producer.send("requests", [message("park")]);
    assert_eq!(wait_for_rejection(&shop, "c", "park"), "sold_out");
}
