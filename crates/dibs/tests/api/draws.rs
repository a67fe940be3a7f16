//! Draws, and the promises that rules 5 make for older campaigns too.
//!
//! The logs are from August 2023, so that drand's real round 1000 is their seed and no test waits for a
//! round.

use dibs_beacon::signed_seed;
use dibs_model::Beacon;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::support::{
    commands::{expect_exit, stdout},
    contract::{Api, Coverage},
    endpoint::{Endpoint, OWN_BEACON, OWN_ROUND, Tls},
    folders::{OPENING, append, write_log},
    server::{Server, run_dibs, wait_until},
};

const SIGNATURE: &str =
    "b44679b9a59af2ec876b1a6b1ad52ea9b1615fc3982b19576350f93447cb1125e342b73a8dd2bacbe47e4b6b63ed5e39";
const RANDOMNESS: &str = "fe290beca10872ef2fb164d2aa4442de4566183ec51c56ff3cd603d930e54fdd";
/// A real signature, of round 123.
const OTHER_ROUND: &str =
    "b75c69d0b72a5d906e854e808ba7e2accb1542ac355ae486d591aa9d43765482e26cd02df835d3546d23c4b13e0dfc92";
const USERS: [&str; 5] = ["ann", "bob", "cho", "dan", "eve"];

fn folder_with(campaigns: &[(&str, Value)]) -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    write_log(folder.path(), campaigns, &USERS);
    folder
}

/// The output of `dibs audit --draw`, after a check of its exit code.
fn audit(server: &Server, id: &str, code: i32) -> String {
    let output = run_dibs(&["audit", "--draw", id, "--url", &server.url()]);
    expect_exit(&output, code);
    stdout(&output)
}

fn overdue_seconds(api: &Api<'_>) -> u64 {
    let metrics = api.get("/metrics");
    let value = |line: &str| line.strip_prefix(r#"dibs_draw_overdue_seconds{partition="0"} "#)?.parse().ok();
    metrics.text().lines().find_map(value).unwrap()
}

/// Between the last press and the draw, nobody can move the result. The API refuses for rules 4 what the log
/// refuses for rules 5.
pub(crate) fn check_fixed_result(coverage: &Coverage) {
    let folder = folder_with(&[("new", json!({})), ("old", json!({"rules": 4}))]);
    let server = Server::start_in(folder.path(), &[]);
    let api = Api::with_coverage(&server.address, coverage);
    for id in ["new", "old"] {
        let post = |action: &str, body: Value| api.post(&format!("/v1/campaigns/{id}/{action}"), &body);
        post("restock", json!({"units": 1})).expect_problem(409, "draw_pending");
        post("change", json!({"waitlist": 9})).expect_problem(409, "draw_pending");
        post("close", Value::Null).expect_problem(409, "draw_pending");
        post("recall", json!({"recall_reason": "Sorry"})).expect_problem(409, "draw_pending");
        post("reduce", json!({"units": 1})).expect_problem(409, "draw_pending");
        post("quantity", json!({"quantity": 77})).expect_problem(409, "draw_pending");
        for route in ["parts/pause", "parts/resume", "parts/close"] {
            post(route, json!({"per": {"round": 1}})).expect_problem(409, "draw_pending");
        }
        post("claims/ann/cancel", Value::Null).expect_problem(409, "draw_pending");
        let (entered, late) =
            (api.claim(id, "ann").expect_status(202), api.claim(id, "late").expect_status(202));
        assert_eq!(entered["draw"]["round"], 1000);
        assert_eq!((late.get("draw"), late.get("draw_entry")), (None, None));

        post("draw", json!({"seed": SIGNATURE})).expect_problem(422, "invalid_request");
        post("draw", json!({"signature": OTHER_ROUND})).expect_problem(422, "invalid_request");
        post("draw", json!({"signature": SIGNATURE, "seed": "0123456789abcdef"}))
            .expect_problem(422, "invalid_request");
        assert!(overdue_seconds(&api) > 86_400);
        let drawn = post("draw", json!({"signature": SIGNATURE})).expect_status(200);
        let draw = &drawn["draw"];
        assert_eq!(
            (&draw["seed"], &draw["verification"], &draw["winners"]),
            (&json!(RANDOMNESS), &json!("verified"), &json!(2))
        );
        post("draw", json!({"seed": "0123456789abcdef"})).expect_problem(409, "no_draw");

        // Winners and losers still find their entries.
        let own = |user| api.get(&format!("/v1/campaigns/{id}/claims/{user}"));
        let own =
            USERS.map(|user| serde_json::from_str::<Value>(own(user).text()).unwrap()["draw_entry"].clone());
        let list = api.get(&format!("/v1/campaigns/{id}/draw/entries"));
        assert_eq!(list.text().lines().collect::<Vec<_>>(), own);
        assert_eq!(own[0] == "new#1", id == "new");
        assert!(audit(&server, id, 0).contains("verified: drand has signed"));
    }
    assert_eq!(overdue_seconds(&api), 0);
    let latest = &api.get("/v1/actions").expect_status(200)["actions"][0];
    assert_eq!((&latest["action"], &latest["subject"]), (&json!("draw"), &json!("old")));
}

/// Nobody gets a coupon that has ended, and a campaign that has ended stays closed.
pub(crate) fn check_ended_coupons(coverage: &Coverage) {
    let end = OPENING + 1_000;
    for rules in [4, 5] {
        let folder = folder_with(&[
            ("free", json!({"rules": rules, "draw_seconds": 0, "valid_until": end, "stock": 9})),
            (
                "waiting",
                json!({"rules": rules, "draw_seconds": 0, "valid_until": end, "waitlist": 3, "hold_seconds": 5}),
            ),
            ("over", json!({"rules": rules, "draw_seconds": 0, "closes_at": end, "waitlist": 3})),
        ]);
        let recently = dibs_flow::now().0 - 60_000;
        let held = json!({"type": "create", "rules": rules, "title": "t", "stock": 1, "hold_seconds": 3_600, "valid_until": recently + 1});
        append(folder.path(), recently, &[("held", held), ("held", json!({"type": "claim", "user": "ann"}))]);
        let server = Server::start_in(folder.path(), &[]);
        let api = Api::with_coverage(&server.address, coverage);
        let get = |path: &str| api.get(&format!("/v1/campaigns/{path}")).expect_status(200);
        let post = |path: &str, body: Value| api.post(&format!("/v1/campaigns/{path}"), &body);

        api.claim("free", "late").expect_problem(410, "closed");
        assert_eq!((&get("free")["state"], &get("free/checks")["ready"]), (&json!("closed"), &json!(false)));
        post("held/claims/ann/confirm", json!({"order": "A-1"})).expect_problem(410, "coupon_expired");
        wait_until("the reservations have expired", || (get("waiting")["held"] == 0).then_some(()));
        assert_eq!(
            api.get("/v1/campaigns/waiting/claims/cho")
                .expect_status(if rules == 5 { 200 } else { 404 })
                .get("rank"),
            None
        );
        post("over/change", json!({"closes_at": null})).expect_problem(410, "closed");
        post("over/restock", json!({"units": 1})).expect_problem(410, "closed");

        // An operator can still make coupons valid for longer.
        let path = format!("/v1/coupons/{}/redeem", get("free/claims/ann")["code"].as_str().unwrap());
        let redeem = || api.post(&path, &json!({"by": "till"}));
        assert_eq!(redeem().expect_problem(410, "coupon_expired")["valid_until"], get("free")["valid_until"]);
        post("free/change", json!({"valid_until": null})).expect_status(200);
        redeem().expect_status(200);
    }
}

#[test]
fn a_draw_is_verified_only_with_the_signature_of_its_round() {
    let folder = folder_with(&["bare", "chosen", "forged"].map(|id| (id, json!({}))));
    let forged_seed = signed_seed(Beacon::DRAND, 123, OTHER_ROUND).unwrap();
    let draw = |seed: &str, signature| json!({"type": "draw", "seed": seed, "beacon_signature": signature});
    let records =
        [("chosen", draw("0123456789abcdef", SIGNATURE)), ("forged", draw(&forged_seed, OTHER_ROUND))];
    append(folder.path(), OPENING + 60_000, &records);
    let server = Server::start_in(folder.path(), &[]);
    let (api, url) = (Api::new(&server.address), server.url());
    expect_exit(&run_dibs(&["campaign", "draw", "bare", "--seed", RANDOMNESS, "--url", &url]), 0);
    let shown = |id: &str| {
        let get = |path: &str| api.get(&format!("/v1/campaigns/{id}{path}")).expect_status(200);
        [get("")["draw"]["verification"].clone(), get("/status")["draw_verification"].clone()]
    };
    for id in ["bare", "chosen", "forged"] {
        assert_eq!(shown(id), ["not_verified"; 2], "{id}");
        assert!(audit(&server, id, 1).contains("NOT verified"), "{id}");
    }
    expect_exit(&run_dibs(&["campaign", "draw", "bare", "--signature", SIGNATURE, "--url", &url]), 0);
    assert_eq!(shown("bare"), ["verified"; 2]);
    audit(&server, "bare", 0);
}

#[test]
fn the_audit_accepts_cancels_and_new_claims_after_the_draw() {
    let folder = folder_with(&[("c", json!({"waitlist": 2}))]);
    let server = Server::start_in(folder.path(), &[]);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns/c/draw", &json!({"signature": SIGNATURE})).expect_status(200);
    let cancel = |member: &str, value: u32| {
        let claim = |user: &str| {
            serde_json::from_str::<Value>(api.get(&format!("/v1/campaigns/c/claims/{user}")).text()).unwrap()
        };
        let user = USERS.into_iter().find(|user| claim(user)[member] == value).unwrap();
        api.post(&format!("/v1/campaigns/c/claims/{user}/cancel"), &Value::Null).expect_status(200);
    };
    cancel("position", 1);
    cancel("rank", 1);
    cancel("rank", 2);
    assert_eq!(api.claim("c", "late").expect_status(201)["rank"], 4);
    assert!(audit(&server, "c", 0).contains("coupons          3"));
}

#[test]
fn the_audit_checks_a_draw_whose_winners_have_not_paid_yet() {
    let folder = folder_with(&[("c", json!({"hold_seconds": 3_600}))]);
    let server = Server::start_in(folder.path(), &[]);
    Api::new(&server.address)
        .post("/v1/campaigns/c/draw", &json!({"signature": SIGNATURE}))
        .expect_status(200);
    let report = audit(&server, "c", 0);
    assert!(report.lines().any(|line| line.starts_with("reservations") && line.ends_with(" 2")), "{report}");
}

#[test]
fn a_draw_after_the_end_of_its_coupons_keeps_its_list_and_is_no_success() {
    let ended = json!({"rules": dibs_model::RULES, "valid_until": OPENING + 60_000, "max_quantity": 2, "per_user_limit": 2});
    let folder = folder_with(&[("c", ended)]);
    let server = Server::start_in(folder.path(), &[]);
    let list = || Api::new(&server.address).get("/v1/campaigns/c/draw/entries").text().to_owned();
    let published = list();
    expect_exit(&run_dibs(&["campaign", "draw", "c", "--signature", SIGNATURE, "--url", &server.url()]), 1);
    assert!(published.starts_with("room 2\n") && list() == published, "{published}");
    assert!(audit(&server, "c", 1).contains("nobody has won"));
}

#[test]
fn the_server_draws_with_the_first_valid_answer_of_its_beacon() {
    let beacon = Endpoint::start(Tls::Off, &[("425 Too Early", ""), ("200 OK", OWN_ROUND)]);
    let folder = folder_with(&[("c", json!({"draw_beacon": OWN_BEACON}))]);
    let mut server = Server::start_in(folder.path(), &["--beacon", &format!("{}/chain/", beacon.url)]);
    let api = Api::new(&server.address);
    let campaign = || api.get("/v1/campaigns/c").expect_status(200);
    let drawn = wait_until("the draw", || Some(campaign()).filter(|campaign| campaign["won"] == 2));
    let draw = &drawn["draw"];
    assert_eq!(
        (&draw["beacon"], &draw["verification"], &draw["seed_url"]),
        (&json!("other"), &json!("other_beacon"), &json!("/public/1000"))
    );
    assert!(audit(&server, "c", 0).contains("not the public drand"));
    assert!(server.stop().success());
    let paths: Vec<_> =
        beacon.requests().iter().map(|r| r.head.split(' ').nth(1).unwrap().to_owned()).collect();
    assert_eq!(paths, ["/chain/public/1000"; 2]);
}

#[test]
fn a_beacon_with_another_key_cannot_decide_a_draw() {
    let beacon = Endpoint::start(Tls::Off, &[("200 OK", OWN_ROUND); 4]);
    let folder = folder_with(&[("c", json!({}))]);
    let server = Server::start_in(folder.path(), &["--beacon", &beacon.url]);
    server.wait_for_log("is not that of the campaign's beacon");
    assert_eq!(Api::new(&server.address).get("/v1/campaigns/c").expect_status(200)["draw"]["state"], "due");
}

#[test]
fn an_erasure_before_the_draw_does_not_move_its_result() {
    let results = [false, true].map(|erases| {
        let folder = folder_with(&[("c", json!({}))]);
        if erases {
            // A server must have used the folder.
            assert!(Server::start_in(folder.path(), &[]).stop().success());
            let users = USERS.iter().flat_map(|user| ["--user", user]);
            let args: Vec<_> =
                ["erase", "--data", folder.path().to_str().unwrap()].into_iter().chain(users).collect();
            expect_exit(&run_dibs(&args), 0);
        }
        let server = Server::start_in(folder.path(), &[]);
        let api = Api::new(&server.address);
        api.post("/v1/campaigns/c/draw", &json!({"seed": RANDOMNESS})).expect_status(200);
        let coupons = api.get("/v1/campaigns/c/coupons").expect_status(200)["coupons"].clone();
        let list = api.get("/v1/campaigns/c/draw/entries").text().to_owned();
        (list, [0, 1].map(|rank| coupons[rank]["draw_entry"].as_str().unwrap().to_owned()))
    });
    assert_eq!(results[0], results[1]);
}

#[test]
fn the_seed_of_an_earlier_round_is_no_success_while_a_draw_is_due() {
    let server = Server::start(&["--test-clock"]);
    let api = Api::new(&server.address);
    let (rounds, limits) =
        (json!({"every_seconds": 3_600, "count": 2}), json!([{"per": ["round"], "max": 1}]));
    let campaign = json!({"id": "r", "stock": 2, "opens_at": api.time_in(60), "draw_seconds": 60, "rounds": rounds, "limits": limits});
    api.post("/v1/campaigns", &campaign).expect_status(201);
    let advance =
        |seconds: u32| api.post("/v1/clock/advance", &json!({"seconds": seconds})).expect_status(200);
    let draw = |seed: &str| api.post("/v1/campaigns/r/draw", &json!({"seed": seed.repeat(32)}));
    advance(70);
    api.claim("r", "kim").expect_status(202);
    advance(600);
    draw("a").expect_status(200);
    draw("a").expect_status(200);
    advance(3_000);
    api.claim("r", "lee").expect_status(202);
    advance(600);
    draw("a").expect_problem(409, "no_draw");
    assert_eq!(draw("b").expect_status(200)["draw"]["state"], "drawn");
}

#[test]
fn a_pause_over_the_time_for_entries_postpones_them() {
    for pause in [json!({}), json!({"until": "2060-03-01T10:05:00Z"})] {
        let server = Server::start(&["--test-clock"]);
        let api = Api::new(&server.address);
        let post = |path: &str, body: Value| api.post(path, &body).expect_status(200);
        let shoes = json!({"id": "c", "stock": 1, "opens_at": "2060-03-01T10:00:00Z", "draw_seconds": 60});
        api.post("/v1/campaigns", &shoes).expect_status(201);
        post("/v1/campaigns/c/pause", pause.clone());
        post("/v1/clock/advance", json!({"to": "2060-03-01T10:05:00Z"}));
        if pause["until"].is_null() {
            // The beacon does not wait for the pause.
            post("/v1/campaigns/c/draw", json!({"seed": "0123456789abcdef"}));
            post("/v1/campaigns/c/resume", json!({}));
        }

        for user in ["kim", "lee"] {
            assert!(api.claim("c", user).json()["draw_entry"].is_string(), "{pause}");
        }
        post("/v1/clock/advance", json!({"seconds": 120}));
        assert_eq!(post("/v1/campaigns/c/draw", json!({"seed": "fedcba9876543210"}))["won"], 1);
    }
}
