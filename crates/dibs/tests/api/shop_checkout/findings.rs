//! The findings that the shop's table causes.

use serde_json::{Value, json};

use super::{HEAD, Shop};
use crate::support::{
    checks::{Kind, see},
    contract::Api,
    server::wait_until,
};

const STATUS: &str = "state = { issued = 'ISSUED', used = 'USED', cancelled = 'GONE' }";

fn with_policies(declarations: &str) -> Shop {
    let mut shop = Shop::open_with("percent INT CHECK (percent < 90),", STATUS);
    let head = HEAD.replace("\"campaign\"", "'data.policy'");
    shop.restart_with(&format!("{declarations}\n{head}percent = 'data.percent'\n{STATUS}"));
    shop
}

fn scheduled(id: &str, policy: usize, more: &Value) -> Value {
    let data = json!({"policy": policy, "percent": 10});
    let mut campaign = json!({"id": id, "stock": 5, "opens_at": "2099-01-01T00:00:00Z", "data": data});
    campaign.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    campaign
}

#[test]
fn a_new_mapping_makes_stored_campaigns_fail_their_checks_until_they_are_changed() {
    let data = |policy: u32, percent: u32| json!({"data": {"policy": policy, "percent": percent}});
    let cases = [
        (Kind::KeyRepeats, json!({"per_user_limit": 2}), json!({"per_user_limit": 1})),
        (
            Kind::KeyRepeatsAfterCancel,
            json!({"claim_again_after_cancel": true}),
            json!({"claim_again_after_cancel": false}),
        ),
        (Kind::NotEnforced, json!({"max_redemptions": 2}), json!({"max_redemptions": 0})),
        (Kind::RowsRejected, data(70, 95), data(70, 5)),
        (Kind::RowsExist, data(80, 5), data(81, 5)),
        (Kind::KeyShared, data(0, 5), data(90, 5)),
    ];
    let mut shop = with_policies("");
    let campaigns =
        cases.iter().enumerate().map(|(policy, (kind, cause, _))| scheduled(kind.name(), policy, cause));
    shop.create_before_mapping(&Vec::from_iter(campaigns));
    shop.run("INSERT INTO wallet (member, sale, state) VALUES ('kim', '80', 'ISSUED')");

    for (kind, _, repair) in cases {
        let seen = see(&shop.server, kind);
        assert_eq!(seen.finding["severity"], "critical");
        shop.api().post(&format!("/v1/campaigns/{}/change", kind.name()), &repair).expect_status(200);
        seen.ends(&shop.server);
    }
}

#[test]
fn a_campaign_without_data_can_go_without_rows() {
    let shop = with_policies("skip_without_data = true");
    shop.create(&scheduled("c", 1, &json!({"data": null})));
    let seen = see(&shop.server, Kind::NoRows);
    shop.api()
        .post("/v1/campaigns/c/change", &json!({"data": {"policy": 1, "percent": 5}}))
        .expect_status(200);
    seen.ends(&shop.server);
}

#[test]
fn a_mapping_that_cannot_cancel_returns_no_coupon() {
    let mut shop = Shop::open("state = { issued = 'ISSUED', used = 'USED' }");
    shop.create(&scheduled("c", 1, &json!({"valid_days": 1, "unused_coupons": "forfeit"})));
    let seen = [see(&shop.server, Kind::TableMapping), see(&shop.server, Kind::CannotReturn)];
    shop.restart_with(&format!("{HEAD}{STATUS}"));
    seen.into_iter().for_each(|seen| seen.ends(&shop.server));
}

#[test]
fn a_deleted_row_is_a_difference_and_escapes_a_recall() {
    let shop = Shop::open(STATUS);
    shop.create(&json!({"id": "c", "stock": 1}));
    shop.win("c", "kim");
    let delete = "CREATE TABLE dump AS SELECT * FROM wallet; DELETE FROM wallet";
    let restore = "INSERT INTO wallet SELECT * FROM dump; DROP TABLE dump";

    shop.run(delete);
    let seen = see(&shop.server, Kind::TableRows).saying("0 of its 1");
    shop.run(restore);
    seen.ends(&shop.server);

    shop.run(delete);
    shop.expect_output("campaign recall c --reason Sorry --yes", 0, "");
    let seen = see(&shop.server, Kind::NotRecalled);
    shop.run(restore);
    shop.expect_output("campaign recall c --reason Sorry --yes", 0, "");
    seen.ends(&shop.server);
}

#[test]
fn the_badge_of_the_console_uses_the_latest_count_and_starts_none() {
    let shop = Shop::open(STATUS);
    shop.create(&json!({"id": "c", "stock": 1}));
    shop.win("c", "kim");
    let api = Api::new(&shop.server.address);
    let differs = |query: &str| {
        let health = api.get_as_admin(&format!("/v1/health?findings=true{query}")).expect_status(200);
        health["findings"].as_array().unwrap().iter().any(|finding| finding["kind"] == "table_rows")
    };

    shop.run("DELETE FROM wallet");
    assert!(!differs("&count_rows=false"));
    wait_until("the table is counted", || differs("").then_some(()));
    assert!(differs("&count_rows=false"));
}
