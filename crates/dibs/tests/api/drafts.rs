//! Drafts, and what visitors learn of campaigns that have not opened.

use serde_json::{Value, json};

use crate::support::{
    contract::{Api, OPENAPI},
    http::Connection,
    server::{ADMIN_KEY, Server},
};

fn publish(api: &Api<'_>, id: &str) -> crate::support::http::Response {
    api.post(&format!("/v1/campaigns/{id}/publish"), &Value::Null)
}

pub(crate) fn check_publication(api: &Api<'_>) {
    let create = |draft: Value| api.post("/v1/campaigns", &draft).expect_status(201);
    let change = |id: &str, body: Value| api.post(&format!("/v1/campaigns/{id}/change"), &body);
    assert_eq!(create(json!({"id": "draft", "stock": 1, "draft": true}))["state"], "draft");
    api.claim("draft", "kim").expect_problem(404, "unknown_campaign");
    change("draft", json!({"stock": 2, "per_user_limit": 2})).expect_status(200);
    let published = publish(api, "draft").expect_status(200);
    assert_eq!((&published["state"], &published["draft"]), (&json!("open"), &Value::Null));
    assert!(published["opens_at"].as_str().unwrap() > "2026", "reports count from the publication");
    assert_eq!(publish(api, "draft").expect_status(200)["opens_at"], published["opens_at"]);
    assert_eq!(api.claim("draft", "kim").expect_status(201)["rank"], 1);
    assert_eq!(change("draft", json!({"draft": true})).expect_problem(409, "too_late")["field"], "draft");

    let (opening, end) = ("2020-01-01T00:00:00Z", "2020-01-02T00:00:00Z");
    for (field, time, draw) in [("closes_at", end, 0), ("valid_until", end, 0), ("opens_at", opening, 5)] {
        let mut draft =
            json!({"id": field, "stock": 1, "draft": true, "opens_at": opening, "draw_seconds": draw});
        draft[field] = time.into();
        assert_eq!(create(draft)["state"], "draft");
        assert_eq!(publish(api, field).expect_problem(422, "invalid_request")["field"], field);
        change(field, json!({field: "2099-01-01T00:00:00Z"})).expect_status(200);
        publish(api, field).expect_status(200);
    }

    create(json!({"id": "dropped", "stock": 1, "draft": true}));
    api.post("/v1/campaigns/dropped/close", &Value::Null).expect_status(200);
    api.claim("dropped", "kim").expect_problem(404, "unknown_campaign");
    publish(api, "dropped").expect_problem(410, "closed");
    publish(api, "none").expect_problem(404, "unknown_campaign");
    let with_topic = json!({"id": "fed", "stock": 1, "draft": true, "intake_topic": "users"});
    assert_eq!(
        api.post("/v1/campaigns", &with_topic).expect_problem(422, "invalid_request")["field"],
        "draft"
    );
}

#[test]
fn a_visitor_cannot_tell_a_draft_from_an_unknown_campaign() {
    let args = ["--public-listen", "127.0.0.1:0", "--user-header", "x-user", "--admin-key", ADMIN_KEY];
    let mut server = Server::start(&args);
    let (public, api) = (server.public_address(), Api::new(&server.address));
    api.post("/v1/campaigns", &json!({"id": "hidden", "title": "Phone", "stock": 5, "draft": true}))
        .expect_status(201);
    let mut routes = vec![("GET".to_owned(), "/e/{id}"), ("POST".to_owned(), "/e/{id}")];
    for (template, methods) in OPENAPI["paths"].as_object().unwrap() {
        let methods = methods.as_object().unwrap().keys().filter(|_| template.contains("campaigns/{id}"));
        routes.extend(methods.map(|method| (method.to_uppercase(), template.as_str())));
    }
    for address in [&public, &server.address] {
        for (method, template) in &routes {
            let answer = |id: &str, query: &str| {
                let path = template.replace("{id}", id).replace(['{', '}'], "") + query;
                let response = Connection::open(address)
                    .request(method, &path, &[("x-user", "kim")], b"")
                    .without_request_id();
                (response.status, response.text().replace("absent", "hidden"))
            };
            for query in ["", "?dry_run=true"] {
                assert_eq!(answer("hidden", query), answer("absent", query), "{method} {template}{query}");
                assert_eq!(
                    answer("%68idden", query),
                    answer("%61bsent", query),
                    "{method} {template}{query}"
                );
            }
        }
    }
    assert_eq!(api.get_as_admin("/v1/campaigns/hidden").expect_status(200)["draft"], true);
    // A cache would pass the status on to everybody.
    api.get_as_admin("/v1/campaigns/hidden/status").expect_problem(404, "unknown_campaign");
}

#[test]
fn only_staff_can_list_campaigns_that_have_not_opened() {
    let server = Server::start(&["--admin-key", ADMIN_KEY]);
    let api = Api::new(&server.address);
    for campaign in [
        json!({"id": "a", "stock": 1, "draft": true}),
        json!({"id": "b", "stock": 1, "opens_at": "2099-01-01T00:00:00Z"}),
        json!({"id": "c", "stock": 1}),
    ] {
        api.post("/v1/campaigns", &campaign).expect_status(201);
    }
    let ids = |page: Value| {
        page["campaigns"].as_array().unwrap().iter().map(|c| c["id"].clone()).collect::<Vec<_>>()
    };
    assert_eq!(ids(api.get("/v1/campaigns?all=true&limit=1").expect_status(200)), ["c"]);
    assert_eq!(ids(api.get_as_admin("/v1/campaigns").expect_status(200)), ["a", "b", "c"]);
}

/// Deletes a draft, and creates another campaign with its id.
pub(crate) fn check_deletion(api: &Api<'_>) {
    let (path, login) = ("/v1/campaigns/mistyped", format!("Bearer {}", ADMIN_KEY));
    let call = |method: &str, rest: &str, body: &[u8]| {
        api.call(method, &format!("{path}{rest}"), &[("authorization", &login)], body)
    };
    let definition = json!({"id": "mistyped", "stock": 1, "imported_codes": true, "draft": true});
    api.post("/v1/campaigns", &definition).expect_status(201);
    call("POST", "/codes", b"OLD-1\n").expect_status(200);
    call("PUT", "/page", br#"{"benefit":"Old"}"#).expect_status(200);
    call("DELETE", "", b"").expect_status(200);
    call("DELETE", "", b"").expect_problem(404, "unknown_campaign");
    for list in ["campaigns?all=true&limit=1000", "overview?find=mistyped"] {
        assert!(
            !api.get_as_admin(&format!("/v1/{list}")).expect_status(200).to_string().contains("mistyped")
        );
    }
    call("POST", "/codes", b"NEW-1\n").expect_status(200);
    api.post("/v1/campaigns", &json!({"id": "mistyped", "stock": 1, "imported_codes": true}))
        .expect_status(201);
    let changes = call("GET", "/changes", b"").expect_status(200).to_string();
    assert!(!changes.contains("page"), "{changes}");
    assert_eq!(api.claim("mistyped", "mistyping").expect_status(201)["code"], "NEW-1");
    assert!(call("GET", "/page", b"").expect_status(200)["benefit"].is_null());
    call("DELETE", "", b"").expect_problem(409, "no_effect");
}

#[test]
fn the_ledger_stays_exact_when_the_id_of_a_deleted_draft_is_used_again() {
    let server = Server::start(&["--admin-key", ADMIN_KEY]);
    let api = Api::new(&server.address);
    check_deletion(&api);
    assert_eq!(crate::support::ledger::wait_for_exact_ledger(&api)["campaigns"], 1);
}
