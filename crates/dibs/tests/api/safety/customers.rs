//! Customers do only what a campaign opens to them.

use std::{fs, path::Path};

use serde_json::{Value, json};

use super::WITH_LOGIN;
use crate::support::{
    commands::refused_start,
    contract::Api,
    folders::write_log,
    http::Response,
    server::{ADMIN_KEY, Server},
};

fn as_kim(api: &Api<'_>, path: &str, body: &Value) -> Response {
    api.call(
        "POST",
        &format!("/v1/campaigns/c/claims{path}"),
        &[("x-user", "kim")],
        body.to_string().as_bytes(),
    )
}

#[test]
fn a_login_opens_only_the_campaigns_that_say_so() {
    let server = Server::start(&WITH_LOGIN);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 5, "hold_seconds": 60, "per_user_limit": 3}))
        .expect_status(201);
    assert_eq!(api.get("/v1/campaigns/c/status").expect_status(200)["backend_only"], true);
    let refusal = as_kim(&api, "", &json!({})).expect_problem(403, "backend_only");
    assert!(refusal["detail"].as_str().unwrap().contains("--customers-claim"));

    api.claim("c", "kim").expect_status(201);
    api.call("GET", "/v1/campaigns/c/claims/me", &[("x-user", "kim")], b"").expect_status(200);
    as_kim(&api, "/me/cancel", &json!({"rank": 1})).expect_status(200);

    api.post("/v1/campaigns/c/change", &json!({"customers_claim": true})).expect_status(200);
    assert!(api.get("/v1/campaigns/c/status").expect_status(200)["backend_only"].is_null());
    as_kim(&api, "", &json!({})).expect_status(201);
    as_kim(&api, "/me/confirm", &json!({"rank": 2})).expect_status(401);
    api.post("/v1/campaigns/c/claims/kim/confirm", &json!({"rank": 2, "order": "A-1"})).expect_status(200);
    as_kim(&api, "/me/cancel", &json!({"rank": 2})).expect_problem(409, "not_cancellable");
}

/// The data directory of an earlier release, whose latest start had these protections.
fn write_older_installation(folder: &Path, protections: Option<&str>) {
    write_log(folder, &[("c", json!({"draw_seconds": 0, "per_user_limit": 2}))], &["kim"]);
    if let Some(protections) = protections {
        fs::write(folder.join(dibs_log::folder::PROTECTIONS_FILE), protections).unwrap();
    }
}

#[test]
fn stored_campaigns_stay_as_open_as_they_were() {
    for (protections, were_open) in [
        (Some("admin_key\nuser_header x-user\n"), true),
        (Some("admin_key\nuser_header x-user\nbackend_only\n"), false),
        (Some("admin_key\n"), false),
        (None, false),
    ] {
        let folder = tempfile::tempdir().unwrap();
        write_older_installation(folder.path(), protections);
        // The second start remembers the login of the first.
        Server::start_in(folder.path(), &WITH_LOGIN).stop();
        let server = Server::start_in(folder.path(), &WITH_LOGIN);
        let api = Api::new(&server.address);

        assert_eq!(api.get("/v1/campaigns/c").expect_status(200)["customers_claim"], were_open);
        for path in ["/me/confirm", "/me/cancel", ""] {
            let body = if path.is_empty() { json!({}) } else { json!({"rank": 1}) };
            assert_eq!(as_kim(&api, path, &body).status != 403, were_open, "{protections:?} {path}");
        }

        api.post("/v1/campaigns/c/change", &json!({"customers_claim": !were_open})).expect_status(200);
        assert_eq!(as_kim(&api, "", &json!({})).status == 403, were_open);
    }
}

#[test]
fn a_leftover_backend_only_names_its_replacement() {
    let folder = tempfile::tempdir().unwrap();
    assert!(refused_start(folder.path(), &["--backend-only"]).contains("customers_claim"));
}

#[test]
fn a_pos_must_name_its_store_if_a_choice_is_one() {
    let server = Server::start(&["--admin-key", ADMIN_KEY]);
    let api = Api::new(&server.address);
    let key = api.post("/v1/api-keys", &json!({"name": "pos", "role": "till"})).expect_status(201);
    let authorization = format!("Bearer {}", key["key"].as_str().unwrap());

    for (id, choice, declared, is_store) in
        [("a", "store", "", true), ("b", "pickup", "pickup", true), ("c", "pickup", "", false)]
    {
        let definition =
            json!({"id": id, "stock": 2, "choices": {choice: ["gangnam", "mapo"]}, "store_choice": declared});
        api.post("/v1/campaigns", &definition).expect_status(201);
        let claim = json!({"user": "kim", "choice": {choice: "mapo"}});
        let win = api.post(&format!("/v1/campaigns/{id}/claims"), &claim).expect_status(201);
        let redeem = |query: &str| {
            let path = format!("/v1/coupons/{}/redeem{query}", win["code"].as_str().unwrap());
            api.call("POST", &path, &[("authorization", &authorization)], br#"{"by":"pos"}"#)
        };

        if is_store {
            assert_eq!(redeem("").expect_status(422)["field"], "redeeming_store");
            redeem("?redeeming_store=pangyo").expect_problem(409, "wrong_store");
        }
        redeem(if is_store { "?redeeming_store=mapo" } else { "" }).expect_status(200);
    }
}
