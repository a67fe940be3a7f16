//! A customer gets from a link to the till: personal links, the shared link, and what support sees of a
//! refusal.

use std::collections::BTreeSet;

use data_encoding::{BASE64, BASE64URL_NOPAD};
use dibs_routes::route_table;
use serde_json::{Value, json};

use crate::support::{
    commands::{back_up, stderr},
    contract::{Api, Coverage},
    http::{Connection, Response},
    links::{call, link, sheet, start},
    server::{ADMIN_KEY, Server, fixture, run_dibs, wait_until},
    staff::put_page,
    tokens::{hs256, token, valid_claims},
};

fn press(api: &Api<'_>, token: &str) -> Response {
    call(api, token, "POST", "/v1/campaigns/c/claims")
}

/// Waits for the latest entry of a user's presses to have this verdict.
fn recorded(api: &Api<'_>, user: &str, verdict: &str) -> Value {
    wait_until("support sees the answer", || {
        let found = api.get_as_admin(&format!("/v1/campaigns/c/presses?user={user}")).expect_status(200);
        found["presses"].as_array().unwrap().iter().find(|press| press["verdict"] == verdict).cloned()
    })
}

/// Gets each answer of the routes for links.
pub(crate) fn check_answers(coverage: &Coverage) {
    let server = start(&["--links-only", "--public-url", "https://events.example.com/"]);
    let api = Api::with_coverage(&server.address, coverage);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 1})).expect_status(201);
    api.post("/v1/campaigns", &json!({"id": "gold", "stock": 1, "require": {"grade": ["gold"]}}))
        .expect_status(201);
    let users = json!({"link_users": ["kim"]});
    let made = api.post("/v1/campaigns/c/links", &users).expect_status(200)["links"][0].take();
    assert_eq!(
        made["url"],
        format!("https://events.example.com/e/c#token={}", made["token"].as_str().unwrap())
    );
    let list = "이름,회원번호\n김,kim\n이,lee\n김,kim\n".as_bytes();
    let answer = sheet(&api, "/v1/campaigns/c/links/sheet?column=2&skip_lines=1", list).expect_status(200);
    assert_eq!((&answer["count"], &answer["repeated"]), (&json!(2), &json!([{"line": 4, "user": "kim"}])));
    // The workbook is a list again, and its last column has the links.
    let workbook = BASE64.decode(answer["workbook"].as_str().unwrap().as_bytes()).unwrap();
    let again = sheet(&api, "/v1/campaigns/c/links/sheet?column=3&skip_lines=1&dry_run=true", &workbook)
        .expect_status(200);
    assert_eq!((&again["first"][0]["user"], &again["workbook"]), (&made["url"], &Value::Null));
    api.post("/v1/campaigns/c/links/withdraw", &users).expect_status(200);
    api.post("/v1/campaigns/c/links/withdraw", &json!({"link_users": ["cho"]}))
        .expect_problem(409, "no_effect");
    for (id, status, problem) in [("none", 404, "unknown_campaign"), ("gold", 409, "no_effect")] {
        api.post(&format!("/v1/campaigns/{id}/links"), &users).expect_problem(status, problem);
        sheet(&api, &format!("/v1/campaigns/{id}/links/sheet"), b"kim\n").expect_problem(status, problem);
    }
    api.post("/v1/campaigns/none/links/withdraw", &users).expect_problem(404, "unknown_campaign");
}

#[test]
fn on_every_route_a_link_opens_only_the_coupons_of_its_person_in_its_event() {
    let secret = fixture("hs256.txt");
    let logins = [
        &["--links-only"][..],
        &["--user-header", "x-user"],
        &["--jwt-user-claim=sub", "--jwt-hmac-secret-file", &secret],
    ];
    for login in logins {
        let server = start(login);
        let api = Api::new(&server.address);
        for id in ["c", "d"] {
            api.post("/v1/campaigns", &json!({"id": id, "stock": 9, "service_cancels": false}))
                .expect_status(201);
        }
        let code = |id: &str, user: &str| {
            let won = api.post(&format!("/v1/campaigns/{id}/claims"), &json!({"user": user}));
            won.expect_status(201)["code"].as_str().unwrap().to_owned()
        };
        let (own, foreign) = (code("c", "kim"), [code("c", "lee"), code("d", "kim"), code("d", "lee")]);
        let login = format!("Bearer {}", link(&api, "c", "kim"));
        let mut with_code = BTreeSet::new();
        for (method, route, _) in
            route_table().into_iter().filter(|(_, route, _)| !route.ends_with("/events"))
        {
            for (id, user, code) in [
                ("c", "lee", &foreign[0]),
                ("d", "kim", &foreign[1]),
                ("d", "me", &foreign[2]),
                ("c", "me", &own),
            ] {
                let path = route.replace("{id}", id).replace("{user}", user).replace("{code}", code);
                let path = path.replace(['{', '}', '*'], "");
                let body = if method == "GET" { String::new() } else { json!({"user": user}).to_string() };
                for body in [&*body, ""] {
                    let answer = Connection::open(&server.address).request(
                        method.as_str(),
                        &path,
                        &[("authorization", &login)],
                        body.as_bytes(),
                    );
                    let text = String::from_utf8_lossy(&answer.bytes);
                    let is_refused = answer.status >= 400;
                    assert!(is_refused || !foreign.iter().any(|code| text.contains(code)), "{method} {path}");
                    with_code
                        .extend((!is_refused && text.contains(&own)).then(|| format!("{method} {route}")));
                }
            }
        }
        assert!(with_code.contains("GET /v1/campaigns/{id}/claims/{user}"), "{with_code:?}");
        for code in &foreign {
            assert_eq!(api.get_as_admin(&format!("/v1/coupons/{code}")).expect_status(200)["state"], "won");
        }
        let won = ["c", "d"].map(|id| api.get_as_admin(&format!("/v1/campaigns/{id}")).json()["won"].take());
        assert_eq!(won, [1, 2], "the walk has cancelled only the coupon of the link");
    }
}

#[test]
fn nobody_gets_a_link_without_the_shop() {
    let (mut server, other) =
        (start(&["--links-only", "--public-listen", "127.0.0.1:0"]), start(&["--links-only"]));
    let public = server.public_address();
    let (api, public, other) = (Api::new(&server.address), Api::new(&public), Api::new(&other.address));
    for api in [&api, &other] {
        api.post("/v1/campaigns", &json!({"id": "c", "stock": 9})).expect_status(201);
    }
    assert_eq!(public.get("/v1/campaigns/c/status").expect_status(200)["links_only"], true);
    let own = link(&api, "c", "kim");
    let bytes = BASE64URL_NOPAD.decode(&own.as_bytes()[3..]).unwrap();
    for index in 0..bytes.len() {
        let mut changed = bytes.clone();
        changed[index] ^= 1;
        for forged in [format!("dl_{}", BASE64URL_NOPAD.encode(&changed)), own[..index + 3].into()] {
            press(&public, &forged).expect_problem(401, "user_unknown");
        }
    }
    press(&public, &link(&other, "c", "kim")).expect_problem(401, "user_unknown");
    public.claim("c", "kim").expect_problem(401, "user_unknown");
    assert_eq!(press(&public, &own).expect_status(201)["user"], "kim");

    let refused = run_dibs(&["serve", "--links-only", "--user-header", "x-user", "--listen", "127.0.0.1:0"]);
    assert!(stderr(&refused).contains("--links-only excludes"), "{}", stderr(&refused));
}

#[test]
fn a_withdrawn_link_stays_withdrawn_and_a_new_one_finds_the_coupon() {
    let mut server = start(&["--links-only"]);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 9})).expect_status(201);
    let (kim, lee) = (link(&api, "c", "kim"), link(&api, "c", "lee"));
    assert_eq!(link(&api, "c", "kim"), kim);
    let code = press(&api, &kim).expect_status(201)["code"].take();
    api.post("/v1/campaigns/c/links/withdraw", &json!({"link_users": ["kim"]})).expect_status(200);
    assert_eq!(press(&api, &kim).expect_problem(401, "user_unknown")["refused_token"], "link_withdrawn");
    recorded(&api, "kim", "link_withdrawn");
    press(&api, &lee).expect_status(201);
    let second = link(&api, "c", "kim");
    assert_eq!(press(&api, &second).expect_status(200)["code"], code);
    api.post("/v1/campaigns/c/links/withdraw", &json!({"all": true})).expect_status(200);

    server.kill();
    let server =
        Server::start_in(server.folder(), &["--links-only", "--admin-key", ADMIN_KEY, "--test-clock"]);
    let api = Api::new(&server.address);
    for old in [kim, lee, second] {
        press(&api, &old).expect_problem(401, "user_unknown");
    }
    assert_eq!(press(&api, &link(&api, "c", "kim")).expect_status(200)["code"], code);
}

#[test]
fn a_phone_number_is_one_customer_in_all_its_spellings() {
    let spellings = ["010-1111-2222", "01011112222", "1011112222", "010 1111 2222", "+82 10-1111-2222"];
    for (first, second) in spellings.into_iter().zip(spellings.into_iter().cycle().skip(1)) {
        let mut server = start(&["--links-only"]);
        let api = Api::new(&server.address);
        api.post("/v1/campaigns", &json!({"id": "c", "stock": 9})).expect_status(201);
        link(&api, "c", "010-5555-6666");
        let token = link(&api, "c", first);
        press(&api, &token).expect_status(201);
        server.kill();
        let flags =
            ["--links-only", "--admin-key", ADMIN_KEY, "--test-clock", "--public-url", "https://example.com"];
        let server = Server::start_in(server.folder(), &flags);
        let api = Api::new(&server.address);
        assert_eq!(link(&api, "c", second), token);
        let listed = sheet(&api, "/v1/campaigns/c/links/sheet", format!("{first}\n{second}\n").as_bytes());
        assert_eq!(listed.expect_status(200)["repeated"], json!([{"line": 2, "user": spellings[0]}]));
        api.post("/v1/campaigns/c/links/withdraw", &json!({"link_users": [second]})).expect_status(200);
        press(&api, &token).expect_problem(401, "user_unknown");
    }
}

#[test]
fn support_finds_and_erases_the_holder_of_links_in_any_spelling() {
    let server = start(&["--links-only"]);
    let api = Api::new(&server.address);
    let tokens = [("c", "+82 10-1111-2222"), ("d", "010 1111 2222")].map(|(id, phone)| {
        api.post("/v1/campaigns", &json!({"id": id, "stock": 9})).expect_status(201);
        let token = link(&api, id, phone);
        call(&api, &token, "POST", &format!("/v1/campaigns/{id}/claims")).expect_status(201);
        token
    });
    let found = api.get_as_admin("/v1/people?find=01011112222").expect_status(200);
    assert_eq!([0, 1].map(|index| &found["campaigns"][index]["has_place"]), [true, true]);
    crate::support::commands::erase(server.folder(), &["--user", "01011112222"], 0);
    assert!(crate::support::server::files_with(server.folder(), "1111-2222").is_empty());
    for token in tokens {
        let refusal =
            wait_until("the pause ends", || Some(press(&api, &token)).filter(|answer| answer.status != 503));
        assert_eq!(refusal.json()["refused_token"], "link_withdrawn");
    }
    press(&api, &link(&api, "c", "010-3333-4444")).expect_status(201);
    recorded(&api, "010-3333-4444", "won");
    assert!(
        crate::support::server::files_with(server.folder(), "1111-2222").is_empty(),
        "a refusal has stored the id again"
    );
}

#[test]
fn an_erasure_without_a_server_is_refused_where_a_link_would_stay() {
    let mut server = start(&["--links-only"]);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 9})).expect_status(201);
    press(&api, &link(&api, "c", "010-1111-2222")).expect_status(201);
    server.stop();
    for spelling in ["01011112222", "010-1111-2222"] {
        crate::support::commands::erase(server.folder(), &["--user", spelling], 3);
        crate::support::commands::erase(server.folder(), &["--user", spelling, "--dry-run"], 3);
    }
    assert!(!crate::support::server::files_with(server.folder(), "1111-2222").is_empty());
}

#[test]
fn after_a_restore_a_withdrawal_ends_the_links_of_the_lost_end_too() {
    for whose in [json!({"link_users": ["kim"]}), json!({"all": true})] {
        let (first, copy) = (start(&["--links-only"]), tempfile::tempdir().unwrap());
        let api = Api::new(&first.address);
        api.post("/v1/campaigns", &json!({"id": "c", "stock": 9})).expect_status(201);
        let mut links = vec![link(&api, "c", "kim")];
        back_up(&first, &copy.path().join("data"));
        for _ in 0..2 {
            api.post("/v1/campaigns/c/links/withdraw", &json!({"link_users": ["kim"]})).expect_status(200);
            links.push(link(&api, "c", "kim"));
        }
        drop(first);
        let second = Server::start_in(
            &copy.path().join("data"),
            &["--links-only", "--admin-key", ADMIN_KEY, "--test-clock"],
        );
        let api = Api::new(&second.address);
        api.post("/v1/campaigns/c/links/withdraw", &whose).expect_status(200);
        assert!(!links.contains(&link(&api, "c", "kim")));
        for old in links {
            press(&api, &old).expect_problem(401, "user_unknown");
        }
    }
}

#[test]
fn an_erasure_ends_a_link_that_a_restore_has_lost() {
    let (first, copy) = (start(&["--links-only"]), tempfile::tempdir().unwrap());
    let api = Api::new(&first.address);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 9})).expect_status(201);
    back_up(&first, &copy.path().join("data"));
    let token = link(&api, "c", "lee");
    let second = Server::start_in(
        &copy.path().join("data"),
        &["--links-only", "--admin-key", ADMIN_KEY, "--test-clock"],
    );
    let api = Api::new(&second.address);
    second.wait_for_ledger();
    api.post("/v1/campaigns/c/resume", &json!({"missing_wins": 0})).expect_status(200);
    api.advance(0);
    crate::support::commands::erase(second.folder(), &["--user", "lee"], 0);
    let refusal =
        wait_until("the pause ends", || Some(press(&api, &token)).filter(|answer| answer.status != 503));
    assert_eq!(refusal.json()["refused_token"], "link_withdrawn");
}

#[test]
fn a_link_ends_with_its_coupon() {
    let server = start(&["--links-only"]);
    let api = Api::new(&server.address);
    let event = json!({"id": "c", "stock": 1, "closes_at": api.time_in(3_600), "valid_until": api.time_in(30 * 86_400)});
    api.post("/v1/campaigns", &event).expect_status(201);
    let (kim, lee) = (link(&api, "c", "kim"), link(&api, "c", "lee"));
    let code = press(&api, &kim).expect_status(201)["code"].take();
    let show = |token: &str| call(&api, token, "GET", "/v1/campaigns/c/claims/me");
    api.advance(7 * 86_400);
    assert_eq!(show(&kim).expect_status(200)["code"], code);
    assert_eq!(show(&lee).expect_problem(401, "user_unknown")["refused_token"], "link_ended");
    api.post("/v1/campaigns/c/links", &json!({"link_users": ["lee"]})).expect_problem(409, "no_effect");
    api.advance(24 * 86_400);
    assert_eq!(show(&kim).expect_problem(401, "user_unknown")["refused_token"], "link_ended");
}

#[test]
fn support_sees_an_expired_login_and_when_the_chosen_store_sold_out() {
    let server = start(&["--jwt-user-claim=sub", "--jwt-hmac-secret-file", &fixture("hs256.txt")]);
    let api = Api::new(&server.address);
    let event = json!({"id": "c", "stock": 9, "choices": {"store": ["a", "b"]}, "limits": [{"per": ["store"], "max": 1}]});
    api.post("/v1/campaigns", &event).expect_status(201);
    let mut claims = valid_claims("kim");
    claims["exp"] = 1_000.into();
    let refused = press(&api, &token("HS256", &claims, &hs256())).expect_problem(401, "user_unknown");
    assert_eq!(refused["refused_token"], "token_expired");
    recorded(&api, "kim", "token_expired");

    let claim = |user| api.post("/v1/campaigns/c/claims", &json!({"user": user, "choice": {"store": "a"}}));
    let won = claim("lee").expect_status(201);
    api.advance(60);
    claim("cho").expect_status(409);
    let lost = recorded(&api, "cho", "sold_out");
    assert_eq!((&lost["choice"], &lost["sold_out_at"]), (&json!({"store": "a"}), &won["claim"]["timestamp"]));
}

#[test]
fn a_page_that_was_saved_follows_a_new_public_url() {
    let mut server = start(&["--links-only", "--public-url", "https://old.example.com"]);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 1})).expect_status(201);
    put_page(&api, "c", &api.get_as_admin("/v1/campaigns/c/page").json()).expect_status(200);
    server.kill();
    let server = Server::start_in(
        server.folder(),
        &[
            "--admin-key",
            ADMIN_KEY,
            "--test-clock",
            "--links-only",
            "--public-url",
            "https://new.example.com",
        ],
    );
    assert_eq!(
        Api::new(&server.address).get_as_admin("/v1/campaigns/c/page").json()["url"],
        "https://new.example.com/e/c"
    );
}

#[test]
fn any_locale_gets_the_page_and_the_page_needs_nothing_of_the_console() {
    let server = Server::start(&[]);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 1})).expect_status(201);
    for (locale, language) in
        [("ko-KR", "ko"), ("ko_KR", "ko"), ("EN", "en"), ("en-US", "en"), ("ja", ""), ("", "")]
    {
        let page = Connection::open(&server.address).request("GET", &format!("/e/c?lang={locale}"), &[], b"");
        assert!(page.text().contains(&format!("<html lang=\"{language}")), "{locale}: {}", page.text());
        assert!(!page.text().contains("console/"), "{}", page.text());
    }
}
