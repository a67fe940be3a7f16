//! Nobody wins a unit for which there is no code.

use std::sync::Arc;

use dibs_flow::{CLAIMS_TOPIC, now};
use dibs_log::{DiskStorage, Store, StoreConfig};
use serde_json::{Value, json};

use super::{create, import};
use crate::support::{
    checks::{Kind, check},
    contract::Api,
    server::{Server, run_dibs},
};

fn remaining(api: &Api<'_>) -> Value {
    api.get("/v1/campaigns/c").expect_status(200)["remaining"].take()
}

#[test]
fn a_cancelled_coupon_keeps_its_unit_and_a_cancelled_reservation_does_not() {
    let server = Server::start(&[]);
    let api = Api::new(&server.address);
    create(&api, "c", &json!({"stock": 1, "waitlist": 2, "hold_seconds": 60}));
    let act = |user: &str, action: &str| {
        api.post(&format!("/v1/campaigns/c/claims/{user}/{action}"), &json!({"order": "A-1"}))
            .expect_status(200)
    };
    for user in ["kim", "lee", "park"] {
        api.claim("c", user);
    }

    act("kim", "cancel");
    assert_eq!(act("lee", "confirm")["code"], "c-1");
    act("lee", "cancel");
    assert_eq!(api.get("/v1/campaigns/c").expect_status(200)["waitlisted"], 1);

    api.post("/v1/campaigns/c/restock", &json!({"units": 1})).expect_status(200);
    assert_eq!(act("park", "confirm")["code"], "c-2");
}

#[test]
fn a_stored_campaign_sells_no_returned_unit_that_lacks_a_code() {
    let folder = tempfile::tempdir().unwrap();
    let store =
        Store::open(Arc::new(DiskStorage::new(folder.path()).unwrap()), StoreConfig::default()).unwrap();
    store.create_topic(CLAIMS_TOPIC, 1).unwrap();
    let log = store.partition(CLAIMS_TOPIC, 0).unwrap();
    for command in [
        json!({"type": "create", "rules": 9, "title": "c", "stock": 3, "imported_codes": true}),
        json!({"type": "codes", "imported": 3}),
        json!({"type": "claim", "user": "kim"}),
        json!({"type": "claim", "user": "lee"}),
        json!({"type": "cancel", "user": "kim"}),
    ] {
        log.append(Some(b"c"), Some(command.to_string().as_bytes())).unwrap();
    }
    log.commit(now().0).unwrap();
    store.close().unwrap();
    drop((log, store));

    let server = Server::start_in(folder.path(), &["--secret", &"07".repeat(32)]);
    let api = Api::new(&server.address);
    api.claim("c", "park").expect_status(201);
    api.post("/v1/campaigns/c/claims/lee/cancel", &json!({})).expect_status(200);
    api.claim("c", "choi").expect_problem(409, "sold_out");
}

#[test]
fn each_write_that_needs_a_code_is_rejected_until_it_is_imported() {
    let server = Server::start(&[]);
    let api = Api::new(&server.address);
    let grant = |more: (&str, Value)| json!({"user": "lee", "grant_reason": "other", more.0: more.1});
    let writes = [
        ("restock", json!({"units": 1})),
        ("change", json!({"stock": 4})),
        ("quantity", json!({"quantity": 4})),
        ("grants", grant(("add_unit", true.into()))),
        ("grants", grant(("replaces_rank", 1.into()))),
    ];
    for (number, (route, body)) in writes.iter().enumerate() {
        let id = format!("c{number}");
        create(&api, &id, &json!({}));
        api.claim(&id, "kim").expect_status(201);
        let path = format!("/v1/campaigns/{id}/{route}");
        for query in ["?dry_run=true", ""] {
            let problem = api.post(&format!("{path}{query}"), body).expect_problem(422, "codes_missing");
            assert!(problem["detail"].as_str().unwrap().contains(&format!("import-codes {id} FILE")));
        }
        import(&api, &id, "", &format!("{id}-4")).expect_status(200);
        api.post(&path, body).expect_status(200);
    }
}

#[test]
fn a_campaign_keeps_the_codes_of_its_free_units_until_it_ends() {
    let server = Server::start(&[]);
    let api = Api::new(&server.address);
    create(&api, "c", &json!({"stock": 2}));
    let remove = |code| import(&api, "c", "/remove", code);
    remove("c-1").expect_status(200);
    remove("c-2").expect_problem(422, "codes_missing");

    let accepted = "campaign remove-codes c --all --accept codes_missing --url";
    assert!(run_dibs(&[Vec::from_iter(accepted.split(' ')), vec![&server.url()]].concat()).status.success());
    import(&api, "c", "", "c-4").expect_status(200);
    api.post("/v1/campaigns/c/close", &Value::Null).expect_status(200);
    remove("c-4").expect_status(200);
}

#[test]
fn a_shop_whose_codes_arrive_later_accepts_that_with_each_write_that_adds_units() {
    let server = Server::start(&[]);
    let api = Api::new(&server.address);
    for (path, mut body, status) in [
        ("", json!({"id": "c", "stock": 1, "imported_codes": true}), 201),
        ("/c/restock", json!({"units": 1}), 200),
        ("/c/quantity", json!({"quantity": 3}), 200),
    ] {
        let path = format!("/v1/campaigns{path}");
        let problem = api.post(&path, &body).expect_problem(422, "codes_missing");
        assert!(problem["detail"].as_str().unwrap().contains("--accept codes_missing"), "{problem}");
        body["accept"] = json!(["codes_missing"]);
        api.post(&path, &body).expect_status(status);
    }
    api.post("/v1/campaigns/c/change", &json!({"title": "Gifts"})).expect_status(200);
    assert_eq!(check(&server, "c", Kind::CodesMissing)["value"]["count"], 3);

    assert!(api.claim("c", "kim").expect_status(201)["code"].is_null());
    import(&api, "c", "", "LATE-1").expect_status(200);
    assert_eq!(api.get("/v1/campaigns/c/claims/kim").expect_status(200)["code"], "LATE-1");
}

#[test]
fn unused_coupons_cannot_return_with_imported_codes() {
    let server = Server::start(&[]);
    let api = Api::new(&server.address);
    create(&api, "c", &json!({"valid_days": 1}));
    let change = api.post("/v1/campaigns/c/change", &json!({"unused_coupons": "return"}));
    assert_eq!(change.expect_problem(422, "invalid_request")["field"], "unused_coupons");
}

#[test]
fn no_history_of_accepted_writes_leaves_a_coupon_without_a_code() {
    for seed in 0..4 {
        let mut random = fastrand::Rng::with_seed(seed);
        let server = Server::start(&[]);
        let api = Api::new(&server.address);
        create(&api, "c", &json!({"waitlist": 3}));
        let post = |route: &str, body: Value| api.post(&format!("/v1/campaigns/c/{route}"), &body).status;

        for step in 0..80 {
            let user = format!("user{step}");
            let earlier = random.u32(..=step);
            match random.u8(..10) {
                0..3 => api.claim("c", &user).status,
                3 => post(&format!("claims/user{earlier}/cancel"), json!({})),
                4 => post("restock", json!({"units": random.u8(1..3)})),
                5 => post("change", json!({"stock": random.u8(1..12)})),
                6 => post(
                    "grants",
                    json!({"user": user, "grant_reason": "other", "add_unit": random.bool(), "skip_waitlist": true}),
                ),
                7 => post(
                    "grants",
                    json!({"user": user, "grant_reason": "transfer", "replaces_rank": random.u8(1..6)}),
                ),
                8 => import(&api, "c", "/remove", &format!("NEW-{earlier}")).status,
                _ => import(&api, "c", "", &format!("NEW-{step}")).status,
            };

            let codes = api.get("/v1/campaigns/c/codes").expect_status(200);
            assert!(codes["unused"].as_u64() >= remaining(&api).as_u64(), "seed {seed}, step {step}");
        }
        let coupons = api.get("/v1/campaigns/c/coupons").expect_status(200)["coupons"].take();
        assert!(coupons.as_array().unwrap().iter().all(|coupon| coupon["code"].is_string()), "seed {seed}");
    }
}
