//! Tests of the event page without a browser: its status, its settings, and presses without scripts.

use serde_json::json;

use crate::support::{
    contract::{Api, Coverage},
    http::{Connection, Response},
    server::{ACCEPT_SHARED_STOCK, ADMIN_KEY, Server, run_dibs, wait_until},
};

/// Reads the status of campaigns in several states.
pub(crate) fn check_status(coverage: &Coverage) {
    let server = Server::start(&["--admin-key", ADMIN_KEY, "--user-header", "x-user"]);
    let api = Api::with_coverage(&server.address, coverage);
    api.get("/v1/campaigns/none/status").expect_problem(404, "unknown_campaign");
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 1, "waitlist": 1})).expect_status(201);
    let status = || api.get("/v1/campaigns/c/status");
    assert_eq!(status().header("cache-control"), Some("public, max-age=1"));
    let open = status().expect_status(200);
    assert_eq!((&open["state"], &open["users"]), (&json!("open"), &json!("header")));
    let won = api.claim("c", "ann").expect_status(201);
    let sold_out = status().expect_status(200);
    assert_eq!((&sold_out["state"], &sold_out["waitlist"]), (&json!("sold_out"), &json!(true)));
    assert_eq!(sold_out["last_win_at"], won["claim"]["timestamp"]);
}

#[test]
fn only_answers_that_no_cache_keeps_tell_the_time() {
    let server = Server::start(&["--admin-key", ADMIN_KEY, "--user-header", "x-user"]);
    Api::new(&server.address).post("/v1/campaigns", &json!({"id": "c", "stock": 1})).expect_status(201);
    let time = |path: &str, headers: &[(&str, &str)]| {
        let response = Connection::open(&server.address).request("GET", path, headers, b"");
        response.header("dibs-time").map(|time| time.parse::<i64>().unwrap())
    };
    // A customer who has not signed in yet needs the clock too.
    for headers in [&[("x-user", "ann")][..], &[]] {
        assert!(time("/v1/campaigns/c/claims/me", headers).is_some());
    }
    for path in ["/v1/campaigns/c/status", "/v1/campaigns/c/choices", "/e/c", "/dibs.js"] {
        assert_eq!(time(path, &[]), None, "{path}");
    }
}

/// Sends the form of the page, as a browser without scripts does.
fn press(server: &Server, path: &str, headers: &[(&str, &str)]) -> Response {
    let form = [("content-type", "application/x-www-form-urlencoded"), ("origin", "http://localhost")];
    Connection::open(&server.address).request("POST", path, &[&form, headers].concat(), b"")
}

#[test]
fn a_press_without_scripts_gets_its_answer_as_a_page() {
    let server = Server::start(&["--admin-key", ADMIN_KEY, "--user-header", "x-user"]);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "c", "customers_claim": true, "stock": 1})).expect_status(201);
    let won = press(&server, "/e/c?lang=en", &[("x-user", "ann")]);
    assert!(won.text().contains("You got a coupon"), "{}", won.text());
    assert_eq!(won.header("cache-control"), Some("private, no-store"));
    let code = api.claim("c", "ann").expect_status(200)["code"].as_str().unwrap().to_owned();
    // A second press is the same press.
    for _ in 0..2 {
        assert!(press(&server, "/e/c", &[("x-user", "ann")]).text().contains(&code));
    }
    assert!(press(&server, "/e/c", &[("x-user", "bob")]).text().contains("쿠폰이 모두 나갔어요"));
    assert!(press(&server, "/e/c", &[]).text().contains("로그인이 필요해요"));
    assert_eq!(press(&server, "/e/none", &[("x-user", "ann")]).status, 404);
    api.post(
        "/v1/campaigns",
        &json!({"id": "later", "customers_claim": true, "stock": 1, "opens_at": "2099-01-01T00:00:00Z"}),
    )
    .expect_status(201);
    assert!(press(&server, "/e/later", &[("x-user", "ann")]).text().contains("아직 열리지 않았어요"));
}

#[test]
fn a_page_without_scripts_tells_why_a_limit_or_condition_refuses() {
    let server = Server::start(&["--admin-key", ADMIN_KEY, "--user-header", "x-user"]);
    let api = Api::new(&server.address);
    let rounds = json!({"every_seconds": 86_400, "count": 2});
    for (definition, words) in [
        (
            json!({"id": "a", "customers_claim": true, "stock": 9, "choices": {"store": ["x"]}}),
            "Please choose first",
        ),
        (
            json!({"id": "b", "customers_claim": true, "stock": 9, "require": {"grade": ["gold"]}}),
            "not eligible",
        ),
        (
            json!({"id": "c", "customers_claim": true, "stock": 9, "rounds": rounds, "limits": [{"per": ["round"], "max": 1}]}),
            "This round is sold out",
        ),
    ] {
        api.post("/v1/campaigns", &definition).expect_status(201);
        let path = format!("/e/{}?lang=en", definition["id"].as_str().unwrap());
        press(&server, &path, &[("x-user", "ann")]);
        let page = press(&server, &path, &[("x-user", "bob")]);
        assert!(page.text().contains(words), "{}", page.text());
    }
    assert_eq!(api.get("/v1/campaigns/a/status").expect_status(200)["needs_choice"], true);
}

#[test]
fn no_page_counts_down_to_a_round_without_stock() {
    let server = Server::start(&[ACCEPT_SHARED_STOCK, "--admin-key", ADMIN_KEY, "--user-header", "x-user"]);
    let api = Api::new(&server.address);
    let rounds = json!({"every_seconds": 86_400, "count": 2});
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 1, "rounds": rounds})).expect_status(201);
    let next = || api.get("/v1/campaigns/c/status").expect_status(200)["round"]["next_opens_at"].clone();
    assert!(next().is_string());
    api.claim("c", "ann").expect_status(201);
    assert!(next().is_null());
}

#[test]
fn nobody_can_press_on_the_page_of_a_server_that_does_not_know_its_users() {
    let server = Server::start(&[]);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 1})).expect_status(201);
    let page = Connection::open(&server.address).request("GET", "/e/c", &[], b"");
    assert!(page.text().contains("--user-header") && !page.text().contains("<form"), "{}", page.text());
    press(&server, "/e/c", &[]);
    assert_eq!(api.get("/v1/campaigns/c").expect_status(200)["won"], 0);
}

#[test]
fn in_a_demo_each_browser_is_a_user_of_its_own() {
    let server = Server::start(&["--demo-users", "--admin-key", ADMIN_KEY]);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 2})).expect_status(201);
    let open =
        |headers: &[(&str, &str)]| Connection::open(&server.address).request("GET", "/e/c", headers, b"");
    let cookie_of =
        |page: &Response| page.header("set-cookie").map(|set| set.split(';').next().unwrap().to_owned());
    let [ann, bob] = [(); 2].map(|()| open(&[]));
    assert_eq!(
        ann.header("cache-control"),
        Some("private, no-store"),
        "a cache would give everybody the same user"
    );
    let [ann, bob] = [ann, bob].map(|page| cookie_of(&page).unwrap());
    assert_ne!(ann, bob);
    assert_eq!(cookie_of(&open(&[("cookie", &ann)])), None, "a browser stays the same user");
    for _ in 0..2 {
        assert!(press(&server, "/e/c", &[("cookie", &ann)]).text().contains("1번째로 받으셨어요"));
    }
    assert!(press(&server, "/e/c", &[("cookie", &bob)]).text().contains("2번째로 받으셨어요"));
    // Load tests can press next to people.
    api.claim("c", "rush-1").expect_problem(409, "sold_out");
}

#[test]
fn who_came_too_late_learns_only_the_own_number() {
    let server = Server::start(&["--admin-key", ADMIN_KEY, "--user-header", "x-user"]);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "c", "customers_claim": true, "stock": 1})).expect_status(201);
    let as_user = |user: &str, method: &str, path: &str| api.call(method, path, &[("x-user", user)], b"");
    let won = as_user("ann", "POST", "/v1/campaigns/c/claims").expect_status(201);
    for user in ["bob", "cho"] {
        as_user(user, "POST", "/v1/campaigns/c/claims").expect_problem(409, "sold_out");
    }
    let place = |user: &str, path: &str| {
        wait_until("the number is known", || {
            let found = as_user(user, "GET", path).expect_problem(404, "no_claim");
            found["number"].is_u64().then_some(found)
        })
    };
    let bob = place("bob", "/v1/campaigns/c/claims/me");
    assert_eq!((&bob["number"], &bob["last_win_at"]), (&json!(2), &won["claim"]["timestamp"]));
    assert!(bob["pressed_at"].as_str() >= bob["last_win_at"].as_str(), "{bob}");
    assert_eq!(place("cho", "/v1/campaigns/c/claims/bob")["number"], 3, "the path names somebody else");
    let other = as_user("dan", "GET", "/v1/campaigns/c/claims/bob").expect_problem(404, "no_claim");
    assert!(other.get("number").is_none() && other.get("pressed_at").is_none(), "{other}");
}

#[test]
fn the_shop_presents_its_page() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("shop.toml");
    let settings = "name = { ko = '모퉁이상점', en = 'Corner Shop' }\nlogo = 'logo.svg'\ncolor = '#d9370f'";
    std::fs::write(&file, settings).unwrap();
    let arguments = ["--event-page", file.to_str().unwrap()];
    let refused = run_dibs(&[&["serve"], &arguments[..]].concat());
    let error = String::from_utf8_lossy(&refused.stderr);
    assert!(!refused.status.success() && error.contains("cannot read the logo"), "{error}");
    std::fs::write(folder.path().join("logo.svg"), "<svg/>").unwrap();
    let server = Server::start(&arguments);
    Api::new(&server.address).post("/v1/campaigns", &json!({"id": "c", "stock": 1})).expect_status(201);
    let get = |path: &str| Connection::open(&server.address).request("GET", path, &[], b"");
    assert!(get("/e/c").text().contains("모퉁이상점") && get("/e/c?lang=en").text().contains("Corner Shop"));
    assert!(get("/dibs-page.css").text().contains("--dibs-color: #d9370f"));
    let page = get("/e/c").text().to_owned();
    let style = page.split('"').find(|text| text.contains("dibs-page.")).unwrap().trim_start_matches("..");
    let kept = get(style);
    assert!(kept.header("cache-control").unwrap().contains("immutable") && kept.text().contains("#d9370f"));
    Connection::open(&server.address).request("POST", style, &[], b"").expect_problem(404, "no_such_route");
    assert_eq!(get("/dibs-logo").text(), "<svg/>");
}
