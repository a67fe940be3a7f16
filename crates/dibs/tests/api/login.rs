//! The login that a shop has already: its identity provider, its claims, its ids and its backend.

use std::{assert_matches, sync::Arc};

use data_encoding::BASE64;
use dibs_flow::{CLAIMS_TOPIC, now};
use dibs_log::{DiskStorage, Store, StoreConfig};
use serde_json::{Value, json};

use crate::support::{
    commands::expect_exit,
    contract::{Api, Coverage, OPENAPI},
    endpoint::{Endpoint, Tls},
    server::{ADMIN_KEY, Server, fixture, run_dibs, wait_until},
    tokens::{claim, ed25519, hs256, read, rsa, secret, signed, start_with_args, token, valid_claims},
};

const DOWN: (&str, &str) = ("500 Internal Server Error", "");
/// 민지 as separate letters, and percent-encoded.
const DECOMPOSED: &str = "\u{1106}\u{1175}\u{11ab}\u{110c}\u{1175}";
const DECOMPOSED_IN_URL: &str = "%E1%84%86%E1%85%B5%E1%86%AB%E1%84%8C%E1%85%B5";

/// A provider's answer with one key of `jwks.json`: 0 is `rsa-1`, and 1 is `ed-1`.
fn published(key: usize) -> (&'static str, &'static str) {
    let set: Value = serde_json::from_slice(&read("jwks.json")).unwrap();
    ("200 OK", json!({"keys": [set["keys"][key]]}).to_string().leak())
}

/// Tokens of the keys 0 and 1, each for a user of its own.
fn tokens() -> [String; 2] {
    [
        signed(&json!({"alg": "RS256", "kid": "rsa-1"}), &valid_claims("kim"), &rsa()),
        signed(&json!({"alg": "EdDSA", "kid": "ed-1"}), &valid_claims("lee"), &ed25519()),
    ]
}

fn assert_metric(api: &Api<'_>, line: &str) {
    let metrics = api.get("/metrics");
    assert!(metrics.text().lines().any(|found| found == line), "{line} is not in {}", metrics.text());
}

fn wait_for_first_fetch(api: &Api<'_>) {
    wait_until("the first fetch", || {
        api.get("/metrics").text().contains("dibs_jwt_key_fetches_total").then_some(())
    });
}

#[test]
fn a_token_with_a_new_key_makes_the_server_fetch_the_keys_again() {
    let provider = Endpoint::start(Tls::Off, &[published(0), published(1)]);
    let server = start_with_args(&["--jwt-user-claim=sub", "--jwt-key", &format!("{}/certs", provider.url)]);
    let (api, [old, new]) = (Api::new(&server.address), tokens());
    wait_for_first_fetch(&api);
    claim(&api, &old).expect_status(201);
    assert_eq!(provider.requests().len(), 1);
    claim(&api, &new).expect_status(201);
    assert!(provider.requests()[1].head.starts_with("GET /certs "));
    assert_ne!(claim(&api, &old).status, 200, "the old key is withdrawn");
}

/// Causes `not_ready` reliably. Elsewhere it depends on timing, as while the sagas start.
pub(crate) fn check_unavailable_keys(coverage: &Coverage) {
    let provider = Endpoint::start(Tls::Off, &[DOWN]);
    let server = Server::start(&["--jwt-user-claim=sub", "--jwt-key", &provider.url]);
    Api::with_coverage(&server.address, coverage).get("/readyz").expect_problem(503, "not_ready");
}

#[test]
fn known_keys_outlast_their_provider_and_a_restart() {
    let provider = Endpoint::start(Tls::Off, &[published(0), DOWN, DOWN, DOWN]);
    let mut server = start_with_args(&["--jwt-user-claim=sub", "--jwt-key", &provider.url]);
    let [known, unknown] = tokens();
    claim(&Api::new(&server.address), &known).expect_status(201);
    server.stop();

    let mut again = Server::start_in(
        server.folder(),
        &["--admin-key", ADMIN_KEY, "--jwt-user-claim=sub", "--jwt-key", &provider.url],
    );
    again.wait_for_log("responds with status 500. The former keys stay in use");
    let api = Api::new(&again.address);
    claim(&api, &unknown).expect_problem(503, "not_ready");
    claim(&api, &known).expect_status(200);
    assert_eq!(api.get("/readyz").status, 200);
    assert_metric(&api, "dibs_jwt_refusals_total{reason=\"keys_unavailable\"} 1");
    again.stop();

    let other = Server::start_in(
        server.folder(),
        &["--admin-key", ADMIN_KEY, "--jwt-user-claim=sub", "--jwt-key", &format!("{}/other", provider.url)],
    );
    let api = Api::new(&other.address);
    claim(&api, &known).expect_problem(503, "not_ready");
    let unready = api.get("/readyz").expect_problem(503, "not_ready");
    assert!(unready["detail"].as_str().unwrap().contains("JWT"), "{unready}");
}

#[test]
fn a_key_of_one_issuer_signs_no_token_of_another() {
    let providers = [0, 1].map(|key| {
        Endpoint::start_with(Tls::Off, |url| {
            let document = json!({"issuer": url, "jwks_uri": format!("{url}/certs")});
            vec![("200 OK", &*document.to_string().leak()), published(key)]
        })
    });
    let server = start_with_args(&["--jwt-issuer", &format!("{},{}", providers[0].url, providers[1].url)]);
    let api = Api::new(&server.address);
    wait_for_first_fetch(&api);
    for (issuer, provider) in providers.iter().enumerate() {
        let mut claims = valid_claims("kim");
        claims["iss"] = provider.url.clone().into();
        let statuses = [token("RS256", &claims, &rsa()), token("EdDSA", &claims, &ed25519())]
            .map(|token| claim(&api, &token).status);
        assert_eq!(statuses, if issuer == 0 { [201, 401] } else { [401, 201] });
    }
}

#[test]
fn an_issuer_that_is_down_holds_up_no_other_and_lends_it_no_users() {
    let down = Endpoint::start(Tls::Off, &[DOWN; 16]);
    let up = Endpoint::start_with(Tls::Off, |url| {
        let document = json!({"issuer": url, "jwks_uri": format!("{url}/certs")});
        [("200 OK", &*document.to_string().leak()), published(0)].repeat(16)
    });
    let server = start_with_args(&["--jwt-issuer", &format!("{},{}", down.url, up.url)]);
    let api = Api::new(&server.address);
    let status_as = |issuer: &str| {
        let mut claims = valid_claims("kim");
        claims["iss"] = issuer.into();
        claim(&api, &token("RS256", &claims, &rsa())).status
    };
    wait_until("the keys of the second issuer are in use", || (status_as(&up.url) == 201).then_some(()));
    assert_eq!(status_as(&down.url), 401);
}

#[test]
fn a_key_of_a_partner_signs_no_token_of_the_shop_whichever_issuers_are_configured() {
    let key = |index: usize, issuer: &str| {
        let mut key = published(index).1.parse::<Value>().unwrap()["keys"][0].take();
        key["issuer"] = issuer.into();
        key
    };
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, json!({ "keys": [key(0, "shop"), key(1, "partner")] }).to_string()).unwrap();
    for issuers in [&["--jwt-issuer", "shop,partner"][..], &["--jwt-issuer", "shop"], &[]] {
        let server = start_with_args(
            &[&["--jwt-user-claim=sub", "--jwt-key", file.path().to_str().unwrap()], issuers].concat(),
        );
        let mut claims = valid_claims("kim");
        claims["iss"] = "shop".into();
        let tokens = [token("RS256", &claims, &rsa()), token("EdDSA", &claims, &ed25519())];
        assert_eq!(
            tokens.map(|token| claim(&Api::new(&server.address), &token).status),
            [201, 401],
            "{issuers:?}"
        );
    }
}

#[test]
fn the_keys_of_an_issuer_are_discovered() {
    let keys = Endpoint::start(Tls::Off, &[published(0)]);
    let provider = Endpoint::start_with(Tls::Off, |url| {
        let document = json!({"issuer": format!("{url}/realms/shop/"), "jwks_uri": keys.url});
        vec![("200 OK", &*document.to_string().leak())]
    });
    let issuer = format!("{}/realms/shop/", provider.url);
    let server = start_with_args(&["--jwt-issuer", &issuer]);
    let api = Api::new(&server.address);
    let mut claims = valid_claims("kim");
    claim(&api, &token("RS256", &claims, &rsa())).expect_problem(401, "user_unknown");
    claims["iss"] = issuer.into();
    claim(&api, &token("RS256", &claims, &rsa())).expect_status(201);
    assert!(provider.requests()[0].head.starts_with("GET /realms/shop/.well-known/openid-configuration "));
}

#[test]
fn a_reload_changes_to_the_keys_of_a_url_after_a_failed_fetch() {
    let provider = Endpoint::start(Tls::Off, &[DOWN, published(1), published(1), published(1)]);
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("dibs.toml");
    std::fs::write(&file, format!("jwt_key = {:?}\njwt_user_claim = 'sub'", fixture("rsa.pub.pem"))).unwrap();
    let server = start_with_args(&["--config", file.to_str().unwrap()]);
    let (api, [old, new]) = (Api::new(&server.address), tokens());
    std::fs::write(&file, format!("jwt_key = {:?}\njwt_user_claim = 'iss'", provider.url)).unwrap();
    server.send_sighup();
    server.wait_for_log("The former keys stay in use");
    let win =
        wait_until("the new key is known", || Some(claim(&api, &new)).filter(|answer| answer.status != 503));
    assert_eq!(win.expect_status(201)["user"], "login");
    assert_ne!(claim(&api, &old).status, 200, "the old key is withdrawn");
}

#[test]
fn new_rules_hold_for_the_former_keys_while_the_provider_is_down() {
    let provider = Endpoint::start(Tls::Off, &[DOWN; 16]);
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("dibs.toml");
    std::fs::write(&file, format!("jwt_key = {:?}\njwt_user_claim = 'sub'", fixture("rsa.pub.pem"))).unwrap();
    let server = start_with_args(&["--config", file.to_str().unwrap()]);
    let (api, [old, _]) = (Api::new(&server.address), tokens());
    claim(&api, &old).expect_status(201);
    std::fs::write(
        &file,
        format!("jwt_key = {:?}\njwt_user_claim = 'sub'\njwt_require = ['type=access']", provider.url),
    )
    .unwrap();
    server.send_sighup();
    server.wait_for_log("The former keys stay in use");
    wait_until("the token lacks a claim", || (claim(&api, &old).status == 401).then_some(()));
}

#[test]
fn a_java_shop_has_a_secret_in_base64_and_a_long_in_its_own_claim() {
    let (file, bytes) = (tempfile::NamedTempFile::new().unwrap(), [200; 64]);
    std::fs::write(&file, BASE64.encode(&bytes)).unwrap();
    let path = file.path().to_str().unwrap();
    let server = start_with_args(&[
        "--jwt-hmac-secret-file",
        path,
        "--jwt-hmac-secret-base64",
        "--jwt-user-claim",
        "memberId",
    ]);
    let api = Api::new(&server.address);
    let mut claims = valid_claims("kim@example.com");
    claims["memberId"] = i64::MAX.into();
    let win = claim(&api, &token("HS512", &claims, &secret(&bytes))).expect_status(201);
    assert_eq!(win["user"], "9223372036854775807");
    api.post("/v1/campaigns/c/claims", &json!({"user": i64::MAX})).expect_status(200);
    for inexact in [json!(4711.0), json!(1e30)] {
        api.post("/v1/campaigns/c/claims", &json!({"user": inexact})).expect_problem(422, "invalid_request");
    }
}

/// A token of `hs256.txt` with further claims.
pub(crate) fn token_with(user: &str, more: &Value) -> String {
    let mut claims = valid_claims(user);
    claims.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    token("HS256", &claims, &hs256())
}

#[test]
fn only_an_openid_issuer_needs_no_user_claim() {
    let (secret, key) = (fixture("hs256.txt"), fixture("rsa.pub.pem"));
    let issuer = "https://127.0.0.1:1";
    let start = |flags: &[&str]| run_dibs(&[&["serve", "--print-config"], flags].concat());
    for own_login in [
        &["--jwt-hmac-secret-file", &secret][..],
        &["--jwt-key", &key],
        &["--jwt-key", issuer],
        &["--jwt-hmac-secret-file", &secret, "--jwt-issuer", issuer],
    ] {
        let error = expect_exit(&start(own_login), 2);
        assert!(error.contains("jwt_user_claim") && error.contains("two members' tokens"), "{error}");
        expect_exit(&start(&[own_login, &["--jwt-user-claim=sub"]].concat()), 0);
    }
    expect_exit(&start(&["--jwt-issuer", issuer]), 0);
}

#[test]
fn an_unreadable_token_is_refused_with_its_cause() {
    let claims = format!(r#"{{"type":"access","name":"\ud83d",{}"#, &valid_claims("kim").to_string()[1..]);
    let token = signed(&json!({"alg": "HS256"}), &claims, &hs256());
    for flags in [&["--jwt-user-claim=sub", "--jwt-require=type=access"][..], &["--jwt-user-claim=type"]] {
        let server = start_with_args(&[&["--jwt-hmac-secret-file", &fixture("hs256.txt")], flags].concat());
        let answer = claim(&Api::new(&server.address), &token);
        assert!(answer.status == 401 && answer.json().to_string().contains("broken Unicode"), "{flags:?}");
    }
}

#[test]
fn a_token_without_the_required_claims_opens_no_route_of_users() {
    let required = "type=access,app.name=web,app.name=ios,verified=true";
    let server = start_with_args(&[
        "--jwt-user-claim=sub",
        "--jwt-hmac-secret-file",
        &fixture("hs256.txt"),
        "--jwt-require",
        required,
    ]);
    let api = Api::new(&server.address);
    let login = json!({ "type": "access", "app": { "name": ["ios", "watch"] }, "verified": true });
    claim(&api, &token_with("kim", &login)).expect_status(201);
    let mut refusals = 0;
    for (name, value) in
        [("type", json!("signup")), ("type", Value::Null), ("app", json!({})), ("verified", json!(false))]
    {
        let mut claims = login.clone();
        claims[name] = value;
        let bearer = format!("Bearer {}", token_with("kim", &claims));
        for (template, methods) in OPENAPI["paths"].as_object().unwrap() {
            let takes_tokens = |operation: &Value| operation["security"][1].get("user_token").is_some();
            for (method, _) in
                methods.as_object().unwrap().iter().filter(|(_, operation)| takes_tokens(operation))
            {
                let path = template.replace("{id}", "c").replace("{user}", "kim");
                api.call(&method.to_uppercase(), &path, &[("authorization", &bearer)], b"")
                    .expect_problem(401, "user_unknown");
                refusals += 1;
            }
        }
    }
    assert!(refusals >= 20);
    assert_metric(&api, &format!("dibs_jwt_refusals_total{{reason=\"required\"}} {refusals}"));
}

#[test]
fn the_same_id_at_two_issuers_is_two_users_unless_they_are_shared() {
    let secret = fixture("hs256.txt");
    let issuers = ["--jwt-user-claim=sub", "--jwt-hmac-secret-file", &secret, "--jwt-issuer", "shop,partner"];
    let of = |issuer: &str, user: &str| token_with(user, &json!({ "iss": issuer }));
    let server = start_with_args(&issuers);
    let api = Api::new(&server.address);
    assert_eq!(claim(&api, &of("shop", "1001")).expect_status(201)["user"], "1001");
    assert_eq!(claim(&api, &of("partner", "1001")).expect_status(201)["user"], "partner|1001");
    for (issuer, user) in [("shop", "partner|1001"), ("partner", ""), ("partner", " 1001")] {
        claim(&api, &of(issuer, user)).expect_problem(401, "user_unknown");
    }
    claim(&api, &token_with("1001", &json!({ "iss": ["partner"] }))).expect_problem(401, "user_unknown");

    let server = start_with_args(&[&issuers[..], &["--jwt-issuer-users", "shared"]].concat());
    let api = Api::new(&server.address);
    claim(&api, &of("shop", "1001")).expect_status(201);
    assert_eq!(claim(&api, &of("partner", "1001")).expect_status(200)["user"], "1001");
}

#[test]
fn a_new_key_gets_no_final_refusal_just_after_a_fetch() {
    let provider = Endpoint::start(Tls::Off, &[published(0), published(0), published(1)]);
    let server = start_with_args(&["--jwt-user-claim=sub", "--jwt-key", &format!("{}/certs", provider.url)]);
    let (api, [_, new]) = (Api::new(&server.address), tokens());
    wait_for_first_fetch(&api);
    let forged = signed(&json!({"alg": "RS256", "kid": "unknown"}), &valid_claims("kim"), &rsa());
    claim(&api, &forged).expect_problem(401, "user_unknown");
    assert_matches!(claim(&api, &new).status, 201 | 503);
}

#[test]
fn refused_tokens_are_counted_by_reason() {
    let server = start_with_args(&[
        "--jwt-user-claim=sub",
        "--jwt-hmac-secret-file",
        &fixture("hs256.txt"),
        "--jwt-issuer",
        "login",
    ]);
    let api = Api::new(&server.address);
    let with = |name: &str, value: Value| {
        let mut claims = valid_claims("kim");
        claims[name] = value;
        token("HS256", &claims, &hs256())
    };
    for (reason, token) in [
        ("missing", String::new()),
        ("malformed", "a.b".into()),
        ("unknown_key", token("RS256", &valid_claims("kim"), &rsa())),
        ("signature", token("HS256", &valid_claims("kim"), &secret(&[1; 32]))),
        ("expired", with("exp", json!(1))),
        ("not_yet_valid", with("nbf", json!(4_102_444_800_u64))),
        ("issuer", with("iss", json!("other"))),
        ("audience", with("aud", json!("other"))),
        ("user", with("sub", Value::Null)),
    ] {
        claim(&api, &token).expect_problem(401, "user_unknown");
        assert_metric(&api, &format!("dibs_jwt_refusals_total{{reason=\"{reason}\"}} 1"));
    }
}

#[test]
fn ids_that_look_the_same_are_one_user_in_every_route() {
    let server = start_with_args(&[]);
    let api = Api::new(&server.address);
    let win = api.claim("c", DECOMPOSED).expect_status(201);
    assert_eq!(win["user"], "민지");
    for again in ["민지", " 민지", "민지\u{a0}"] {
        assert_eq!(api.claim("c", again).expect_status(200)["rank"], 1, "{again:?}");
    }
    api.claim("c", "  ").expect_problem(422, "invalid_request");
    let (user, code) = (format!("{DECOMPOSED_IN_URL}%20"), win["code"].as_str().unwrap());
    let get = |path: String| api.get_as_admin(&path).expect_status(200);
    assert_eq!(get(format!("/v1/campaigns/c/claims/{user}"))["code"], code);
    assert_eq!(get(format!("/v1/users/{user}/coupons"))["coupons"][0]["code"], code);
    assert_eq!(get(format!("/v1/coupons/{code}?user={user}"))["code"], code);
    assert_eq!(get(format!("/v1/people?find={user}"))["claims"][0]["code"], code);
    wait_until("the press is recorded", || {
        get(format!("/v1/campaigns/c/presses?user={user}"))["presses"].get(0).cloned()
    });
    for action in ["confirm", "cancel"] {
        let path = format!("/v1/campaigns/c/claims/{user}/{action}");
        assert_eq!(api.post(&path, &json!({"order": "A-1"})).expect_status(200)["rank"], 1);
    }
}

/// The login may have an account `kim ` next to `kim`.
#[test]
fn a_token_never_opens_the_coupon_of_an_id_that_looks_the_same() {
    let server = start_with_args(&["--jwt-user-claim=sub", "--jwt-hmac-secret-file", &fixture("hs256.txt")]);
    let api = Api::new(&server.address);
    api.claim("c", "kim").expect_status(201);
    let similar = token("HS256", &valid_claims("kim "), &hs256());
    claim(&api, &similar).expect_problem(422, "invalid_request");
    let get = |path| api.call("GET", path, &[("authorization", &format!("Bearer {similar}"))], b"");
    get("/v1/campaigns/c/claims/me").expect_problem(422, "invalid_request");
    assert_eq!(get("/v1/users/me/coupons").expect_status(200)["coupons"], json!([]));
}

#[test]
fn older_campaigns_and_earlier_winners_keep_their_ids() {
    let folder = tempfile::tempdir().unwrap();
    let store =
        Store::open(Arc::new(DiskStorage::new(folder.path()).unwrap()), StoreConfig::default()).unwrap();
    store.create_topic(CLAIMS_TOPIC, 1).unwrap();
    let log = store.partition(CLAIMS_TOPIC, 0).unwrap();
    for (campaign, rules) in [("old", 4), ("new", 5)] {
        let create = json!({"type": "create", "rules": rules, "title": campaign, "stock": 9});
        for command in [create, json!({"type": "claim", "user": "kim "})] {
            log.append_with(Some(campaign.as_bytes()), Some(command.to_string().as_bytes()), &[]).unwrap();
        }
    }
    log.commit(now().0).unwrap();
    store.close().unwrap();
    drop((log, store));
    let server = Server::start_in(folder.path(), &["--secret", &"07".repeat(32)]);
    let api = Api::new(&server.address);
    for user in [" kim", DECOMPOSED, " "] {
        assert_eq!(api.claim("old", user).expect_status(201)["user"], user);
    }
    assert_eq!(api.claim("new", "kim ").expect_status(200)["user"], "kim ");
    assert_eq!(
        api.get("/v1/users/kim%20/coupons").expect_status(200)["coupons"].as_array().unwrap().len(),
        2
    );
}

#[test]
fn without_a_login_every_call_about_a_user_needs_an_api_key() {
    let server = start_with_args(&[]);
    let api = Api::new(&server.address);
    api.claim("c", "kim").expect_status(201);
    for (method, path) in [
        ("POST", "/v1/campaigns/c/claims"),
        ("POST", "/v1/campaigns/c/claims/kim/confirm"),
        ("POST", "/v1/campaigns/c/claims/kim/cancel"),
        ("GET", "/v1/campaigns/c/claims/kim"),
        ("GET", "/v1/users/kim/coupons"),
    ] {
        api.call(method, path, &[], br#"{"user":"lee"}"#).expect_problem(401, "user_unknown");
    }
}
