//! Runs the settings of every deployment file and example. A stranger tries every route, and a signed-in
//! customer tries to get each paid recipe without paying.

use std::{collections::BTreeMap, fs, path::Path};

use regex::Regex;
use serde_json::{Value, json};

use crate::support::{
    contract::{Api, OPENAPI},
    http::Connection,
    server::{ADMIN_KEY, Server, fixture},
    tokens::{hs256, token, valid_claims},
};

const REPOSITORY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");

/// The settings that name other servers, or files that the operator makes. None of them admits a caller.
const SURROUNDINGS: &str = "^DIBS_(DATA|LISTEN|KAFKA_LISTEN|LOG|LEDGER.*|SECRET_FILE|COUPON_TABLE|PUBLIC_TLS_.*|JWT_HMAC_SECRET_BASE64)$";

/// The routes that a stranger may call. They show nothing about a person, and change nothing.
const PUBLIC: [&str; 15] = [
    "get /healthz",
    "get /readyz",
    "get /metrics",
    "get /v1/clock",
    "get /v1/keys",
    "get /v1/openapi.json",
    "get /v1/session",
    "delete /v1/session",
    "post /v1/symbols",
    "get /v1/campaigns",
    "get /v1/campaigns/{id}",
    "get /v1/campaigns/{id}/choices",
    "get /v1/campaigns/{id}/events",
    "get /v1/campaigns/{id}/opening",
    "get /v1/campaigns/{id}/status",
];

/// Finds the Compose files, the variables of Kubernetes, and the settings files.
fn find_settings_files(folder: &Path, found: &mut Vec<String>) {
    for entry in fs::read_dir(folder).unwrap().map(Result::unwrap) {
        let name = entry.file_name().into_string().unwrap();
        if entry.file_type().unwrap().is_dir() && name != "node_modules" && name != "target" {
            find_settings_files(&entry.path(), found);
        } else if name.starts_with("compose.") || name == "dibs.env" || name == "dibs.toml" {
            found.push(entry.path().display().to_string());
        }
    }
}

/// The settings of a file as variables, with the secrets and ports of this test.
fn read_variables(file: &str) -> BTreeMap<String, String> {
    let setting = Regex::new(r#"(?m)^(?:\s*DIBS_(\w+)(?:: |=)|([a-z_]+) = )"?([^"\n]*)"#).unwrap();
    let surroundings = Regex::new(SURROUNDINGS).unwrap();

    // Every deployment gets this one from a secret.
    let mut variables = BTreeMap::from([("DIBS_ADMIN_KEY".to_owned(), ADMIN_KEY.to_owned())]);
    for found in setting.captures_iter(&fs::read_to_string(file).unwrap()) {
        let name = format!("DIBS_{}", found.get(1).or(found.get(2)).unwrap().as_str().to_uppercase());
        let value = match &*name {
            _ if surroundings.is_match(&name) => continue,
            "DIBS_ADMIN_KEY" => continue,
            "DIBS_PUBLIC_LISTEN" => "127.0.0.1:0".to_owned(),
            "DIBS_JWT_HMAC_SECRET_FILE" => fixture("hs256.txt"),
            _ => found[3].to_owned(),
        };
        variables.insert(name, value);
    }
    variables
}

fn start(variables: &BTreeMap<String, String>, folder: &Path) -> Server {
    let variables = Vec::from_iter(variables.iter().map(|(name, value)| (&**name, &**value)));
    Server::start_with_env(folder, &["--test-clock"], &variables)
}

/// Sends every operation of the API without a key. Kim has the coupon with `code`.
fn try_every_route(address: &str, code: &str, file: &str) {
    let variable = Regex::new(r"\{\w+\}").unwrap();
    for (route, operations) in OPENAPI["paths"].as_object().unwrap() {
        let path = route.replace("{user}", "kim").replace("{code}", code);
        let path = variable.replace_all(&path, "c");

        let operations = operations.as_object().unwrap().iter();
        for (method, _) in operations.filter(|(_, operation)| operation["responses"].is_object()) {
            let operation = format!("{method} {route}");
            // A stream of counts has no end.
            if operation == "get /v1/campaigns/{id}/events" {
                continue;
            }

            let body = match &*operation {
                "post /v1/campaigns/{id}/claims" => r#"{"user":"lee"}"#,
                "post /v1/session" => r#"{"key":"a guess"}"#,
                _ => "",
            };
            let response =
                Connection::open(address).request(&method.to_uppercase(), &path, &[], body.as_bytes());
            let text = response.text();
            if PUBLIC.contains(&&*operation) {
                let shows_kim =
                    text.contains(code) || route != "/v1/openapi.json" && text.contains(r#""kim""#);
                assert!(!shows_kim, "{file}: {operation}: {text}");
            } else {
                assert!([401, 404, 405].contains(&response.status), "{file}: {operation}: {text}");
                assert!(response.status == 401 || !text.contains("campaign"), "{file}: {operation}: {text}");
            }
        }
    }
}

#[test]
fn a_stranger_gets_nothing_from_any_shipped_deployment() {
    let mut files = Vec::new();
    for folder in ["deploy", "examples"] {
        find_settings_files(&Path::new(REPOSITORY).join(folder), &mut files);
    }
    assert!(files.len() >= 8, "{files:?}");

    for file in files {
        let folder = tempfile::tempdir().unwrap();
        let variables = read_variables(&file);
        let mut server = start(&variables, folder.path());
        let api = Api::new(&server.address);
        api.post("/v1/campaigns", &json!({"id": "c", "stock": 9})).expect_status(201);
        let win = api.claim("c", "kim").expect_status(201);
        let code = win["code"].as_str().unwrap();

        try_every_route(&api.address, code, &file);
        if variables.contains_key("DIBS_PUBLIC_LISTEN") {
            try_every_route(&server.public_address(), code, &file);
        }
        let campaign = api.get_as_admin("/v1/campaigns/c").expect_status(200);
        assert_eq!([&campaign["won"], &campaign["remaining"]], [1, 8], "{file}");
    }
}

fn read_recipes() -> Vec<Value> {
    let files = fs::read_dir(Path::new(REPOSITORY).join("examples/events")).unwrap();
    files.map(|file| fs::read_to_string(file.unwrap().path()).unwrap().parse().unwrap()).collect()
}

fn start_with_login(folder: &Path) -> Server {
    start(&read_variables(&format!("{REPOSITORY}/deploy/kubernetes/dibs.env")), folder)
}

#[test]
fn no_recipe_has_a_mistake() {
    let folder = tempfile::tempdir().unwrap();
    let server = start_with_login(folder.path());
    for mut recipe in read_recipes() {
        // A draft needs no imported codes yet.
        recipe["draft"] = true.into();
        let planned =
            Api::new(&server.address).post("/v1/campaigns?dry_run=true", &recipe).expect_status(200);
        let mistakes = planned["plan"]["mistakes"].as_array().unwrap().iter();
        // Days that share a total are a kind of event.
        let mistakes = Vec::from_iter(
            mistakes.filter(|mistake| mistake["kind"] != "stock_below_limits" && mistake["accepted"] != true),
        );
        assert!(mistakes.is_empty(), "{}: {mistakes:?}", recipe["id"]);
    }
}

#[test]
fn no_paid_recipe_gives_a_customer_a_coupon_without_the_shop() {
    let paid = Vec::from_iter(read_recipes().into_iter().filter(|recipe| recipe["hold_seconds"].is_number()));
    assert!(!paid.is_empty());

    for mut recipe in paid {
        let folder = tempfile::tempdir().unwrap();
        let server = start_with_login(folder.path());
        let api = Api::new(&server.address);
        // Only the defaults protect the payment. A draw or a queue would just delay the reservation.
        for setting in ["service_confirms", "service_cancels", "draw_seconds", "pace_per_minute"] {
            recipe.as_object_mut().unwrap().remove(setting);
        }
        recipe["id"] = "c".into();
        recipe["customers_claim"] = true.into();
        api.post("/v1/campaigns", &recipe).expect_status(201);
        api.post("/v1/clock/advance", &json!({"to": recipe["opens_at"]})).expect_status(200);

        let mut claims = valid_claims("kim");
        claims["exp"] = i32::MAX.into();
        claims["fan_club"] = true.into();
        claims["guest"] = false.into();
        let authorization = format!("Bearer {}", token("HS256", &claims, &hs256()));
        let as_kim = |method, path: &str, body: &Value| {
            let body = if body.is_null() { String::new() } else { body.to_string() };
            api.call(method, &format!("/v1{path}"), &[("authorization", &authorization)], body.as_bytes())
        };

        let choices = recipe["choices"].as_object().into_iter().flatten();
        let choice = Value::from_iter(choices.map(|(name, values)| (name.clone(), values[0].clone())));
        let claim = if recipe["choices"].is_null() { Value::Null } else { json!({"choice": choice}) };
        let first = json!({"rank": 1});
        for (response, status) in [
            (as_kim("POST", "/campaigns/c/claims", &claim), 201),
            (as_kim("POST", "/campaigns/c/claims/me/confirm", &first), 401),
            (as_kim("POST", "/campaigns/c/claims/me/extend", &json!({"rank": 1, "hold_seconds": 60})), 401),
            (as_kim("GET", "/campaigns/c/claims/me", &Value::Null), 200),
            (as_kim("GET", "/users/me/coupons", &Value::Null), 200),
        ] {
            assert_eq!(response.status, status, "{}: {}", recipe["title"], response.text());
            assert!(!response.text().contains(r#""code":"#), "{}", response.text());
        }

        api.post("/v1/campaigns/c/claims/kim/confirm", &json!({"order": "A-1"})).expect_status(200);
        as_kim("POST", "/campaigns/c/claims/me/cancel", &first).expect_problem(409, "not_cancellable");
    }
}
