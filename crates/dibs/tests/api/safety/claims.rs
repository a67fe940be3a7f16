//! A user id that the shop's table cannot hold wins nothing.

use std::fs;

use serde_json::json;
use tempfile::TempDir;

use crate::support::{
    contract::Api,
    intake::{KAFKA, Shop},
    producer::message,
    server::{ADMIN_KEY, Server, run_dibs},
};

const MAIL: &str = "kim@example.com";
const MAPPING: &str = "table = 'wallet'\nkey = ['member', 'policy']\nskip_without_data = true\ncheckout_in_shop = false\n\
                       columns = { member = 'user', policy = 'data.policy' }";

/// A data directory whose ledger has a table with numeric members.
fn folder_with_table() -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    let ledger = rusqlite::Connection::open(folder.path().join("ledger.db")).unwrap();
    ledger.execute_batch("CREATE TABLE wallet (member BIGINT, policy INT)").unwrap();
    fs::write(folder.path().join("table.toml"), MAPPING).unwrap();
    folder
}

fn start(folder: &TempDir, flags: &[&str]) -> Server {
    let mapping = folder.path().join("table.toml");
    let usual = ["--admin-key", ADMIN_KEY, "--coupon-table", mapping.to_str().unwrap()];
    let server = Server::start_in(folder.path(), &[&usual, flags].concat());
    server.wait_for_ledger();
    server
}

fn create(api: &Api<'_>) {
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 2, "data": {"policy": 1}})).expect_status(201);
}

#[test]
fn an_id_that_does_not_fit_takes_no_unit() {
    let folder = folder_with_table();
    let server = start(&folder, &[]);
    let api = Api::new(&server.address);
    create(&api);
    for user in [MAIL, "007", "100000000000000000001"] {
        let rejection = api.claim("c", user).expect_problem(422, "invalid_request");
        let detail = rejection["detail"].as_str().unwrap();
        assert_eq!(rejection["field"], "user");
        assert!(detail.contains("a number without leading zeros") && detail.contains("restart"), "{detail}");
    }

    let claims = ["7", MAIL, "8"].map(|user| json!({"campaign": "c", "claim": {"user": user}}));
    let batch = api.post("/v1/claims", &json!({ "claims": claims })).expect_status(200);
    assert_eq!([0, 1, 2].map(|index| batch["results"][index]["status"].clone()), [201, 422, 201]);

    api.post("/v1/campaigns", &json!({"id": "without-rows", "stock": 1, "accept": ["no_rows"]}))
        .expect_status(201);
    api.claim("without-rows", MAIL).expect_status(201);
}

#[test]
fn a_campaign_without_rows_is_a_hazard_unless_it_is_stored_already() {
    let folder = folder_with_table();
    let stored = json!({"id": "stored", "stock": 1});
    let mut server = Server::start_in(folder.path(), &["--admin-key", ADMIN_KEY]);
    Api::new(&server.address).post("/v1/campaigns/stored/apply", &stored).expect_status(200);
    server.stop();

    let server = start(&folder, &[]);
    let api = Api::new(&server.address);
    let rejection = api.post("/v1/campaigns/new/apply", &json!({"id": "new", "stock": 1}));
    assert_eq!(rejection.expect_problem(422, "hazardous")["hazards"], json!(["no_rows"]));
    api.post("/v1/campaigns/stored/apply", &stored).expect_status(200);
    api.post("/v1/campaigns/stored/change", &json!({"title": "Shoes"})).expect_status(200);

    // The upgrade step.
    let is_ready = || api.get_as_admin("/v1/campaigns/stored/checks").expect_status(200)["ready"] == true;
    assert!(!is_ready());
    api.post("/v1/campaigns/stored/change", &json!({"accept": ["no_rows"]})).expect_status(200);
    assert!(is_ready());
}

#[test]
fn a_win_from_before_the_table_keeps_its_response() {
    let folder = folder_with_table();
    let mut server = Server::start_in(folder.path(), &["--admin-key", ADMIN_KEY]);
    create(&Api::new(&server.address));
    let win = Api::new(&server.address).claim("c", MAIL).expect_status(201);
    server.stop();

    let server = start(&folder, &[]);
    let api = Api::new(&server.address);
    assert_eq!(api.claim("c", MAIL).expect_status(200)["code"], win["code"]);
    api.claim("c", "lee@example.com").expect_problem(422, "invalid_request");
}

#[test]
fn no_link_and_no_grant_is_made_for_an_id_that_does_not_fit() {
    let folder = folder_with_table();
    let server = start(&folder, &["--links-only", "--public-url=https://event.example"]);
    let api = Api::new(&server.address);
    create(&api);
    let authorization = format!("Bearer {ADMIN_KEY}");

    for (user, fits) in [("kim", false), ("007", false), ("100000000000000000001", false), ("7", true)] {
        let links = |more| {
            api.post(
                "/v1/campaigns/c/links",
                &json!({"link_users": [user], "id_kind": "member", "for_test": more}),
            )
        };
        let sheet = "/v1/campaigns/c/links/sheet?id_kind=member&skip_lines=0";
        let headers = [("authorization", &*authorization), ("content-type", "text/csv")];
        let grant = api.post("/v1/campaigns/c/grants", &json!({"user": user, "grant_reason": "complaint"}));

        for response in [links(false), links(true), api.call("POST", sheet, &headers, user.as_bytes()), grant]
        {
            assert_eq!(response.status == 200, fits, "{user}: {}", response.text());
            assert!(fits || response.text().contains("member"), "{user}: {}", response.text());
        }
    }
}

#[test]
fn intake_dead_letters_an_id_that_does_not_fit() {
    let folder = folder_with_table();
    let mapping = folder.path().join("table.toml");
    let flags = ["--coupon-table", mapping.to_str().unwrap()];
    let shop = Shop::on(Server::start_in(folder.path(), &[&KAFKA[..], &flags].concat()));
    shop.server.wait_for_ledger();
    shop.producer.create_topic("requests", 1);
    shop.create("c", &json!({"data": {"policy": 1}}));
    shop.producer.send("requests", [MAIL, "7"].map(message));
    let status = shop.drain("c");
    assert_eq!(shop.winners("c"), ["7"]);
    assert_eq!(status["dead_lettered"], 1, "{status}");
    assert!(status.to_string().contains("wallet.member"), "{status}");
}

#[test]
fn a_load_test_names_the_flag_that_makes_its_ids_fit() {
    let folder = folder_with_table();
    let server = start(&folder, &[]);
    create(&Api::new(&server.address));
    let url = server.url();
    let rush = ["rush", "--url", &url, "--admin-key", ADMIN_KEY, "--campaign", "c", "--users", "9"];
    let rejected = run_dibs(&rush);
    let printed = String::from_utf8_lossy_owned([rejected.stdout, rejected.stderr].concat());
    assert!(!rejected.status.success() && printed.contains("--user-prefix"), "{printed}");
    let fitting = run_dibs(&[&rush[..], &["--user-prefix", ""]].concat());
    assert!(fitting.status.success(), "{fitting:?}");
}

#[test]
fn a_load_test_prints_the_whole_rejection_of_its_campaign() {
    let folder = folder_with_table();
    fs::write(folder.path().join("table.toml"), MAPPING.replace("skip_without_data = true", "")).unwrap();
    let server = start(&folder, &[]);
    let url = server.url();
    let rush = run_dibs(&[
        "rush",
        "--url",
        &url,
        "--admin-key",
        ADMIN_KEY,
        "--campaign",
        "c",
        "--create-stock",
        "1",
    ]);
    let printed = String::from_utf8_lossy(&rush.stderr);
    assert!(printed.contains("needs data") && printed.contains("--create-data"), "{printed}");
}
