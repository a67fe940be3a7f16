//! Tests of the recorded presses: the opening of a campaign, and what a user has pressed.

use serde_json::{Value, json};

use crate::support::{
    contract::{Api, Coverage},
    server::{ADMIN_KEY, Server, files_with, wait_until},
};

fn press(api: &Api<'_>, user: &str, status: u16) {
    api.claim("c", user).expect_status(status);
}

fn presses_of(api: &Api<'_>, user: &str) -> Value {
    api.get_as_admin(&format!("/v1/campaigns/c/presses?user={user}")).expect_status(200)
}

/// Waits until the opening has this number of entries.
fn opening_with(api: &Api<'_>, presses: usize) -> Value {
    wait_until("the presses are recorded", || {
        let opening = api.get("/v1/campaigns/c/opening").expect_status(200);
        (opening["presses"].as_array().unwrap().len() == presses).then_some(opening)
    })
}

/// Calls the operations for presses until every documented response has occurred.
pub(crate) fn check_recorded_presses(coverage: &Coverage) {
    let mut server = Server::start(&["--admin-key", ADMIN_KEY]);
    let api = Api::with_coverage(&server.address, coverage);
    for path in ["/v1/campaigns/none/opening", "/v1/campaigns/none/presses?user=u"] {
        api.get_as_admin(path).expect_problem(404, "unknown_campaign");
    }
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 2})).expect_status(201);
    for (user, status) in [("ann", 201), ("bob", 201), ("cho", 409), ("cho", 409), ("cho", 409)] {
        press(&api, user, status);
    }
    let opening = opening_with(&api, 3);
    let verdicts: Vec<_> =
        opening["presses"].as_array().unwrap().iter().map(|p| (&p["number"], &p["verdict"])).collect();
    assert_eq!(
        verdicts,
        [(&json!(1), &json!("won")), (&json!(2), &json!("won")), (&json!(3), &json!("sold_out"))]
    );
    assert_eq!((&opening["last_coupon"]["number"], &opening["each"]), (&json!(2), &json!(1)));
    assert_eq!(opening["recorded_from"], opening["opens_at"]);
    let crowd = opening["crowd"]["counts"].as_array().unwrap();
    assert_eq!(crowd.iter().filter_map(Value::as_u64).sum::<u64>(), 3);

    // A clean restart loses nothing, and the numbers go on.
    assert!(server.stop().success());
    let folder = server.folder().to_owned();
    let server = Server::start_in(&folder, &["--admin-key", ADMIN_KEY]);
    let api = Api::with_coverage(&server.address, coverage);
    let found = presses_of(&api, "cho");
    assert_eq!((&found["presses"][0]["count"], &found["presses"][0]["number"]), (&json!(3), &json!(3)));
    assert_eq!(found["complete_since"], opening["opens_at"]);
    press(&api, "dan", 409);
    let late = wait_until("the press is recorded", || {
        Some(presses_of(&api, "dan")["presses"][0].clone()).filter(|p| !p.is_null())
    });
    assert_eq!(late["number"], 4);

    // After a crash, the last presses may be missing.
    drop(server);
    let server = Server::start_in(&folder, &["--admin-key", ADMIN_KEY]);
    let api = Api::with_coverage(&server.address, coverage);
    wait_until("the gap is recorded", || {
        let found = presses_of(&api, "dan");
        (found["complete_since"].as_str() > late["at"].as_str()).then_some(())
    });
    assert_eq!(opening_with(&api, 3)["last_coupon"]["number"], 2);
}

#[test]
fn an_ineligible_claim_is_recorded_with_the_name_of_its_fact_and_without_its_value() {
    let mut server = Server::start(&["--admin-key", ADMIN_KEY]);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 2, "require": {"grade": ["vip"]}}))
        .expect_status(201);
    let admin = format!("Bearer {ADMIN_KEY}");
    let headers = [("authorization", &*admin), ("idempotency-key", "k")];
    for (user, headers) in [("ann", &headers[..1]), ("bob", &headers[..])] {
        let body = json!({"user": user, "facts": {"grade": "tin-member"}}).to_string();
        api.call("POST", "/v1/campaigns/c/claims", headers, body.as_bytes())
            .expect_problem(403, "not_eligible");
        let press = wait_until("the record", || presses_of(&api, user)["presses"].get(0).cloned());
        assert_eq!([&press["verdict"], &press["fact"]], ["not_eligible", "grade"]);
    }
    assert!(server.stop().success());
    assert!(files_with(server.folder(), "tin-member").is_empty());
}

#[test]
fn a_crash_leaves_the_attempts_of_an_event_complete_that_had_ended_before_it() {
    let args = ["--admin-key", ADMIN_KEY];
    let mut server = Server::start(&args);
    let api = Api::new(&server.address);
    for id in ["c", "running"] {
        api.post("/v1/campaigns", &json!({"id": id, "stock": 2})).expect_status(201);
    }
    press(&api, "ann", 201);
    opening_with(&api, 1);
    api.post("/v1/campaigns/c/close", &json!({})).expect_status(200);
    let long_after = jiff::Timestamp::now().as_millisecond() + 5_000;
    wait_until("the server has outlived the event", || {
        let last_seen = std::fs::read_to_string(server.folder().join("last-seen")).ok()?;
        (last_seen.trim().parse::<jiff::Timestamp>().ok()?.as_millisecond() > long_after).then_some(())
    });
    server.kill();

    let server = Server::start_in(server.folder(), &args);
    let api = Api::new(&server.address);
    let tried =
        |id: &str| api.get_as_admin(&format!("/v1/campaigns/{id}/results")).json()["total"]["pressed"].take();
    wait_until("the gap is recorded", || tried("running").is_null().then_some(()));
    assert_eq!(tried("c"), 1);
}

#[test]
fn a_server_can_record_no_presses() {
    let server = Server::start(&["--press-mb", "0", "--admin-key", ADMIN_KEY]);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 1})).expect_status(201);
    press(&api, "ann", 201);
    assert_eq!(opening_with(&api, 0)["recorded_from"], Value::Null);
    assert_eq!(presses_of(&api, "ann"), json!({"presses": [], "complete_since": null}));
}
