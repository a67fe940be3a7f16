//! Walks the table of routes, and tries names, trials, request keys, revisions and the journal on every one.

mod samples;

use std::{
    collections::BTreeSet,
    path::Path,
    sync::{Arc, Barrier},
    thread,
};

use dibs_flow::SETTINGS_TOPIC;
use dibs_log::{
    DiskStorage, Store, StoreConfig,
    batch::BatchBuilder,
    records::{Entry, Isolation, RecordReader},
};
use dibs_routes::{RouteKind, route_table};
use serde_json::{Value, json};

use self::samples::{Sample, USER, World};
use crate::support::{
    commands::expect_exit,
    contract::{Api, Coverage, OPENAPI, resolve},
    folders::write_log,
    http::{Connection, Response},
    ledger::erasure_result,
    server::{ADMIN_KEY, Server, files_with, run_dibs, wait_until},
};

/// A name that no route takes.
const UNKNOWN: &str = "merchant_uid";

/// Method and path of every operation that reads a body. Its variables name nothing.
pub(crate) fn with_body() -> impl Iterator<Item = (String, String)> {
    let routes =
        route_table().into_iter().filter(|(.., kind)| !matches!(kind, RouteKind::Read | RouteKind::Free));
    routes.map(|(method, path, _)| (method.to_string(), any_path(path)))
}

/// Like [`any_path`], with a campaign that exists. Only that tells the names of its choices.
fn path_of_read(route: &str) -> String {
    any_path(&route.replace("campaigns/{id}", "campaigns/lost"))
}

fn any_path(route: &str) -> String {
    route.split('/').map(|part| if part.starts_with('{') { "x" } else { part }).collect::<Vec<_>>().join("/")
}

/// The parameters and the members of an operation.
fn names_of(operation: &'static Value, place: &str) -> BTreeSet<&'static str> {
    let parameters = operation["parameters"].as_array().into_iter().flatten().map(resolve);
    let members =
        resolve(&operation["requestBody"]["content"]["application/json"]["schema"])["properties"].as_object();
    let members = members
        .into_iter()
        .flatten()
        .filter(|(_, schema)| place == "body" && resolve(schema)["readOnly"] != true);
    let parameters = parameters
        .filter(|parameter| parameter["in"] == place)
        .map(|parameter| parameter["name"].as_str().unwrap());
    parameters.chain(members.map(|(name, _)| name.as_str())).collect()
}

/// Every name that some operation takes.
fn documented_names() -> BTreeSet<&'static str> {
    let operations = OPENAPI["paths"]
        .as_object()
        .unwrap()
        .values()
        .flat_map(|methods| methods.as_object().unwrap().values());
    operations
        .flat_map(|operation| ["path", "query", "body"].map(|place| names_of(operation, place)))
        .flatten()
        .collect()
}

/// The names of all routes, misspellings, and names that Dibs does not know.
fn rejected_names() -> BTreeSet<&'static str> {
    let misspelt = ["dryRun", "dry-run", "DRY_RUN", "dry_rnu", "dry", "campain", "Rank", "idempotencyKey"];
    documented_names().into_iter().chain(misspelt).chain([UNKNOWN, "store", "_"]).collect()
}

/// For each object with listed fields in a schema: a value in which that object has an unknown field.
fn with_unknown_field(schema: &'static Value) -> Vec<Value> {
    let schema = resolve(schema);
    let mut values = Vec::from_iter(schema["properties"].is_object().then(|| json!({ UNKNOWN: 1 })));

    let fields = schema["properties"].as_object().into_iter().flatten();
    for (name, field) in fields.filter(|(_, field)| field["readOnly"] != true) {
        values.extend(with_unknown_field(field).into_iter().map(|value| json!({ name: value })));
    }
    if let Some(item) = schema.get("items") {
        values.extend(with_unknown_field(item).into_iter().map(|value| json!([value])));
    }
    if let Some(entry) = schema.get("additionalProperties") {
        values.extend(with_unknown_field(entry).into_iter().map(|value| json!({ "size": value })));
    }
    values.extend(schema["oneOf"].as_array().into_iter().flatten().flat_map(with_unknown_field));
    values
}

/// One route, with its sample.
struct Walk<'w> {
    world: &'w World,
    api: Api<'w>,
    method: String,
    kind: RouteKind,
    operation: &'static Value,
    sample: Sample,
}

/// Visits every route that has a body. The erasure comes last.
fn walk<'w>(world: &'w World, coverage: &'w Coverage, mut visit: impl FnMut(Walk<'w>)) {
    for (method, route, kind) in route_table() {
        if !matches!(kind, RouteKind::Read | RouteKind::Free) {
            println!("{method} {route}");
            let (method, api) = (method.to_string(), Api::with_coverage(&world.server.address, coverage));
            let (operation, sample) =
                (&OPENAPI["paths"][route][method.to_lowercase()], world.sample(&method, route));
            world.api().advance(0);
            visit(Walk { world, api, method, kind, operation, sample });
        }
    }
}

impl Walk<'_> {
    /// `query` begins with `?`. The sample can have one of its own.
    fn target(&self, query: &str) -> String {
        let path = &self.sample.path;
        format!("{path}{}", if path.contains('?') { query.replacen('?', "&", 1) } else { query.into() })
    }

    fn send(&self, query: &str, header: Option<(&str, &str)>, body: &[u8]) -> Response {
        let login = format!("Bearer {ADMIN_KEY}");
        let headers = Vec::from_iter([("authorization", &*login)].into_iter().chain(header));
        self.api.call(&self.method, &self.target(query), &headers, body)
    }

    /// Whether Dibs reads the members of the body.
    fn has_members(&self) -> bool {
        self.operation["requestBody"].is_null() || !names_of(self.operation, "body").is_empty()
    }

    fn with_member(&self, name: &str, value: Value) -> Vec<u8> {
        let mut body = serde_json::from_slice(&self.sample.body).unwrap_or(json!({}));
        body[name] = value;
        body.to_string().into()
    }

    /// The sample with `null` in every other field, as a generated client may send it. `None` if the body has
    /// no fields.
    fn with_unset_fields(&self) -> Option<Vec<u8>> {
        let schema = resolve(&self.operation["requestBody"]["content"]["application/json"]["schema"]);
        let mut body = serde_json::from_slice(&self.sample.body).unwrap_or(json!({}));
        let filters = schema["x-filters"].as_array().cloned().unwrap_or_default();
        let has_filter = filters.iter().any(|name| body.get(name.as_str().unwrap()).is_some());
        for (name, field) in schema["properties"].as_object()? {
            let is_special =
                field["x-null-meaning"].is_string() || filters.contains(&json!(name)) && !has_filter;
            if body.get(name).is_none() && !is_special {
                body[name] = if field["readOnly"] == true && field["type"] == "array" {
                    json!([])
                } else {
                    Value::Null
                };
            }
        }
        Some(body.to_string().into())
    }

    fn probe(&self) -> Option<Value> {
        let mut answer = self.api.get_as_admin(self.sample.probe.as_ref()?).json();
        answer["request_id"].take();
        Some(answer)
    }

    fn journal(&self) -> Value {
        let entries = self.api.get_as_admin("/v1/journal?limit=2").expect_status(200)["entries"].take();
        // The server adds an entry of its own when it has erased.
        entries[usize::from(entries[0]["action"] == "erase")].clone()
    }

    /// What any write would change.
    fn state(&self) -> (Option<Value>, Value, Vec<String>) {
        let metrics = self.api.get("/metrics");
        let ends = metrics.text().lines().filter(|line| line.starts_with("dibs_log_high_watermark"));
        (self.probe(), self.journal(), ends.map(str::to_owned).collect())
    }

    fn refuse_names(&self) {
        let (mut connection, login) = (Connection::open(&self.api.address), format!("Bearer {ADMIN_KEY}"));
        let mut refuse = |query: &str, body: &[u8]| {
            let answer =
                connection.request(&self.method, &self.target(query), &[("authorization", &login)], body);
            assert_eq!(answer.status, 422, "{query} {}: {}", String::from_utf8_lossy(body), answer.text());
        };
        let (query, members) = (names_of(self.operation, "query"), names_of(self.operation, "body"));
        for name in rejected_names() {
            if !query.contains(name) {
                refuse(&format!("?{name}=1"), &self.sample.body);
            }
            // `dry_run` can be in the body too.
            let is_field = members.contains(name) || name == "dry_run";
            for value in [json!(1), Value::Null].into_iter().filter(|_| self.has_members() && !is_field) {
                refuse("", &self.with_member(name, value));
            }
        }
        for broken in [r#"{"#, "[]", "dry_run=true", "1", r#"{"dry_run":true,"dry_run":false}"#] {
            if self.has_members() {
                refuse("", broken.as_bytes());
            }
        }
        // The sample's user has several wins.
        if members.contains("rank") && self.sample.path.contains("/claims/") {
            refuse("", &self.with_member("rank", Value::Null));
        }
        refuse("?dry_run=yes", &self.sample.body);
        self.send("", Some(("dry-run", "true")), &self.sample.body).expect_problem(422, "invalid_request");
        let misnamed = self.send("", Some(("x-idempotency-key", "k")), &self.sample.body);
        assert!(misnamed.expect_problem(422, "invalid_request")["request_id"].is_string());
    }

    /// Adds an unknown field to each object of the body in turn. The rejection must name it.
    fn refuse_nested_names(&self) {
        for unknown in
            with_unknown_field(&self.operation["requestBody"]["content"]["application/json"]["schema"])
        {
            let (name, value) = unknown.as_object().unwrap().iter().next().unwrap();
            let mut value = value.clone();
            let is_claim_of_batch = value[0]["claim"].is_object();
            if is_claim_of_batch {
                value[0]["campaign"] = "lost".into();
            }

            let response = self.send("", None, &self.with_member(name, value));
            let problem = if is_claim_of_batch {
                response.expect_status(200)["results"][0]["problem"].take()
            } else {
                response.json()
            };
            assert_eq!(problem["status"], 422, "{unknown}: {problem}");
            assert!(problem["detail"].as_str().unwrap().contains(UNKNOWN), "{unknown}: {problem}");
        }
    }

    fn try_out(&self) {
        let in_body =
            self.has_members().then(|| self.send("", None, &self.with_member("dry_run", true.into())));
        for answer in in_body.into_iter().chain([self.send("?dry_run=true", None, &self.sample.body)]) {
            match self.kind {
                RouteKind::Write => assert!(answer.expect_status(200)["trial"]["action"].is_string()),
                _ => drop(answer.expect_problem(422, "invalid_request")),
            }
        }
        let stale = self.send("", Some(("if-match", "\"999999\"")), &self.sample.body);
        match names_of(self.operation, "header").contains("If-Match") {
            true => stale.expect_problem(412, "changed_meanwhile"),
            false => stale.expect_problem(422, "invalid_request"),
        };
    }

    /// Sends the sample with a key, and returns the answer.
    fn carry_out(&self, key: &str) -> Response {
        let (before, predicted) =
            (self.probe(), self.send("?dry_run=true", None, &self.sample.body).json()["trial"].take());
        let answer = self.send("", Some(("idempotency-key", key)), &self.sample.body);
        assert!(answer.status < 300, "{}", answer.text());
        if self.sample.path == "/v1/erasures" {
            assert_eq!(erasure_result(&self.world.server, &answer)["state"], "done");
        }
        if self.kind == RouteKind::Write {
            let entry = self.journal();
            assert_eq!((&entry["api_key"], &entry["outcome"]), (&json!("admin"), &json!("done")), "{entry}");
            for member in ["action", "campaign", "subject", "count"] {
                assert_eq!(entry[member], predicted[member], "the trial has predicted another {member}");
            }
        }
        self.world.post("/v1/clock/advance", &json!({"seconds": 0}));
        assert!(before.is_none() || before != self.probe(), "nothing has changed");
        answer
    }

    fn retry(&self, key: &str, first: &Response) {
        let (before, quoted) = ((self.probe(), self.journal()), format!("\"{key}\""));
        let retry = self.send("", Some(("idempotency-key", &quoted)), &self.sample.body);
        assert!(retry.status < 300, "{}", retry.text());
        if self.kind == RouteKind::Write {
            assert_eq!((retry.status, retry.json()), (first.status, first.json()));
        }
        let header = Some(("idempotency-key", key));
        if self.kind == RouteKind::Write && self.sample.path.starts_with("/v1/coupons/") {
            let typed = self.sample.path.to_lowercase().replace('-', "");
            let other = self.sample.other.as_ref().unwrap();
            self.api.post_with_key(&typed, key, other).expect_problem(422, "idempotency_key_reused");
        }
        if self.kind == RouteKind::Write {
            let predicted = self.send("?dry_run=true", header, &self.sample.body).expect_status(200);
            assert!(predicted["trial"]["changes"].is_null(), "a retry changes nothing: {predicted}");
        }
        let other = match &self.sample.other {
            Some(other) => Some(self.send("", header, other.to_string().as_bytes())),
            None if self.kind != RouteKind::Write => None,
            None => Some(match self.sample.path.strip_prefix("/v1/campaigns/") {
                Some(path) => {
                    let restock = format!("/v1/campaigns/{}/restock", path.split('/').next().unwrap());
                    self.api.post_with_key(&restock, key, &json!({"units": 1}))
                }
                None => {
                    self.api.post_with_key("/v1/api-keys", key, &json!({"name": "other", "role": "till"}))
                }
            }),
        };
        other.inspect(|other| drop(other.expect_problem(422, "idempotency_key_reused")));
        assert_eq!((self.probe(), self.journal()), before);
    }
}

/// Causes the responses that all routes have in common.
pub(crate) fn try_every_route(coverage: &Coverage) {
    let world = World::start();
    walk(&world, coverage, |route| route.try_out());
    let api = Api::with_coverage(&world.server.address, coverage);
    for (_, route, _) in route_table().into_iter().filter(|(.., kind)| *kind == RouteKind::Read) {
        api.get_as_admin(&format!("{}?dry_run=true", path_of_read(route)))
            .expect_problem(422, "invalid_request");
    }
    api.get_as_admin("/v1/journal").expect_status(200);
    // The answer belongs to the token that has asked.
    let pause = || {
        let token = world.post("/v1/api-keys", &json!({"name": "ops", "role": "operator"}))["key"].take();
        let headers =
            [("authorization", &*format!("Bearer {}", token.as_str().unwrap())), ("idempotency-key", "k")];
        let answer = api.call("POST", "/v1/campaigns/lost/pause", &headers, b"");
        api.call("DELETE", "/v1/api-keys/ops", &[("authorization", &format!("Bearer {ADMIN_KEY}"))], b"")
            .expect_status(200);
        answer
    };
    pause().expect_status(200);
    pause().expect_problem(422, "not_repeated");
}

#[test]
fn no_route_ignores_a_name_and_no_trial_or_refusal_changes_anything() {
    let (world, coverage) = (World::start(), Coverage::default());
    walk(&world, &coverage, |route| {
        let before = route.state();
        route.refuse_names();
        route.refuse_nested_names();
        route.try_out();
        assert_eq!(route.state(), before);
    });
    let (mut connection, login) = (Connection::open(&world.server.address), format!("Bearer {ADMIN_KEY}"));
    for (_, route, _) in route_table().into_iter().filter(|(.., kind)| *kind == RouteKind::Read) {
        let path = path_of_read(route);
        let mut read = |query: &str, body: &[u8]| {
            connection.request("GET", &format!("{path}{query}"), &[("authorization", &login)], body)
        };
        let mut accepted = names_of(&OPENAPI["paths"][route]["get"], "query");
        if dibs_http::Port::Public.serves(route) {
            accepted.insert("_");
        }
        for name in rejected_names().difference(&accepted) {
            assert_eq!(
                read(&format!("?{name}=1"), b"").expect_problem(422, "invalid_request")["field"],
                *name
            );
        }
        let body = json!({ UNKNOWN: 1 }).to_string();
        assert_eq!(read("", body.as_bytes()).expect_problem(422, "invalid_request")["field"], UNKNOWN);
    }
    for (method, route, _) in route_table().into_iter().filter(|(.., kind)| *kind == RouteKind::Free) {
        let path = route.replace("{id}", "lost");
        let mut status = |path: &str| connection.request(method.as_str(), path, &[], b"").status;
        assert_eq!(status(&format!("{path}?utm_source=mail")), status(&path), "{route}");
    }
}

#[test]
fn the_rejection_of_a_name_says_what_to_send_instead() {
    let server = Server::start(&[]);
    let api = Api::new(&server.address);
    let campaign = json!({"id": "c", "stock": 4, "choices": {"store": ["north", "south"]}});
    api.post("/v1/campaigns", &campaign).expect_status(201);
    let detail = |response: Response| response.expect_problem(422, "invalid_request")["detail"].take();

    for (path, body, expected) in [
        ("close", json!({"store": "north"}), "store: this route does not take it. It takes only dry_run"),
        ("close?dryRun=true", json!({}), "dryRun: this route does not take it. Do you mean dry_run?"),
        ("claims", json!({"usre": "kim"}), "usre: this route does not take it. Do you mean user?"),
        (
            "change",
            json!({"limits": [{"cuonts": "wins"}]}),
            "limits.0: it has no field cuonts. Do you mean counts?",
        ),
        ("claims/kim/cancel?rank=1", json!({}), "rank: it belongs in the body"),
    ] {
        assert_eq!(detail(api.post(&format!("/v1/campaigns/c/{path}"), &body)), expected);
    }
    let misspelt = api.get("/v1/campaigns/c/choices?stor=north");
    assert_eq!(detail(misspelt), "stor: this route does not take it. Do you mean store?");

    let without_key = run_dibs(&["claim", "c", "kim", "--key", "", "--url", &server.url()]);
    assert!(expect_exit(&without_key, 3).contains("the idempotency key is empty"));

    api.get("/v1/campaigns/c/choices?store=north").expect_status(200);
    let claim = json!({"campaign": "c", "user": "kim", "choice": {"store": "south"}});
    api.post("/v1/campaigns/c/claims", &claim).expect_status(201);
    api.post("/v1/campaigns/c/claims/kim/cancel", &json!({"user": "kim"})).expect_status(200);
    api.post("/v1/campaigns/c/claims/kim/cancel", &json!({"user": "lee"})).expect_status(422);
}

#[test]
fn only_public_reads_ignore_the_cache_buster_of_jquery() {
    let server = Server::start(&[]);
    let api = Api::new(&server.address);
    let campaign = json!({"id": "c", "stock": 2, "choices": {"store": ["north"], "item": ["mug"]}});
    api.post("/v1/campaigns", &campaign).expect_status(201);
    let claim = json!({"user": "kim", "choice": {"store": "north", "item": "mug"}});
    api.post("/v1/campaigns/c/claims?_=123", &claim).expect_status(422);
    api.post("/v1/campaigns/c/claims", &claim).expect_status(201);

    for path in ["campaigns/c/status", "campaigns/c/choices", "campaigns/c/claims/kim", "users/kim/coupons"] {
        api.get(&format!("/v1/{path}?_=123")).expect_status(200);
        api.get(&format!("/v1/{path}?_=123&_a=1")).expect_status(422);
    }
    let choices = |query: &str| api.get(&format!("/v1/campaigns/c/choices?{query}")).expect_status(200);
    assert_eq!(choices("store=north&_=123"), choices("store=north"));
    api.get("/v1/campaigns?_=123").expect_status(422);
}

#[test]
fn every_write_happens_once_for_its_key_and_is_in_the_journal_after_a_crash() {
    let (world, coverage, mut stored) = (World::start(), Coverage::default(), Vec::new());
    walk(&world, &coverage, |route| {
        let key = format!("key-{}", stored.len());
        let first = route.carry_out(&key);
        if route.kind != RouteKind::Question {
            route.retry(&key, &first);
        }
        // The walk has an erasure, which ends the answers that can name a customer.
        let unkept = ["/v1/coupons/", "/v1/erasures", "/v1/sagas", "/v1/take-over/receipts"];
        let is_personal = ["/links", "/links/sheet?skip_lines=0", "/grants"]
            .iter()
            .any(|end| route.sample.path.ends_with(end));
        let is_kept = route.kind == RouteKind::Write
            && !is_personal
            && !unkept.iter().any(|path| route.sample.path.starts_with(path));
        stored.push(is_kept.then_some((route.method, route.sample, key, first)));
    });
    let journal = |world: &World| world.api().get_as_admin("/v1/journal?limit=1000").expect_status(200);
    let (before, world) = (journal(&world), world.restart_with(|_| ()));
    for (method, sample, key, first) in stored.into_iter().flatten() {
        let headers = [("authorization", &*format!("Bearer {ADMIN_KEY}")), ("idempotency-key", &key)];
        let retry = world.api().call(&method, &sample.path, &headers, &sample.body);
        assert_eq!(
            (retry.status, retry.text(), retry.header("etag")),
            (first.status, first.text(), first.header("etag"))
        );
        if let Some(token) = first.json()["key"].as_str() {
            assert_eq!(files_with(world.server.folder(), token), [""; 0].map(std::path::PathBuf::from));
        }
    }
    assert_eq!(journal(&world), before);
    assert!(!before.to_string().contains(USER));
}

#[test]
fn a_write_that_was_interrupted_after_its_effect_undoes_no_later_work() {
    let (world, coverage, mut sent) = (World::start(), Coverage::default(), Vec::new());
    walk(&world, &coverage, |route| {
        if route.kind == RouteKind::Write && route.sample.path != "/v1/erasures" {
            let key = format!("key-{}", sent.len());
            route.carry_out(&key);
            sent.push((route.method, route.sample, key));
        }
    });
    let world = world.restart_with(forget_outcomes);
    let (api, login) = (world.api(), format!("Bearer {ADMIN_KEY}"));
    let send = |method: &str, path: &str, key: &str, body: &[u8]| {
        api.call(method, path, &[("authorization", &login), ("idempotency-key", key)], body)
    };
    send("POST", "/v1/campaigns/campaignsidcodesremove/codes", "", b"A-1\n").expect_status(200);
    send("PUT", "/v1/campaigns/campaignsidpage/page", "", br#"{"title":"Later"}"#).expect_status(200);
    world.post("/v1/api-keys", &json!({"name": "old", "role": "till"}));
    world.post("/v1/campaigns/campaignsidpause/resume", &Value::Null);
    world.post("/v1/campaigns/campaignsidapply/change", &json!({"title": "Later"}));
    for (method, sample, key) in sent {
        let probe = || sample.probe.as_ref().map(|path| api.get_as_admin(path).without_request_id().bytes);
        world.post("/v1/clock/advance", &json!({"seconds": 0}));
        let (before, retry) = (probe(), send(&method, &sample.path, &key, &sample.body));
        assert!(
            retry.status < 300 || retry.json()["type"] == "urn:dibs:problem:not_repeated",
            "{}: {}",
            sample.path,
            retry.text()
        );
        assert!(probe() == before, "{}", sample.path);
    }
}

#[test]
fn no_repeated_answer_names_a_customer_after_their_erasure() {
    let (world, coverage, mut sent) = (World::start(), Coverage::default(), Vec::new());
    walk(&world, &coverage, |route| {
        if route.kind == RouteKind::Write && route.sample.path != "/v1/erasures" {
            let key = format!("key-{}", sent.len());
            let answer = route.carry_out(&key);
            sent.push((route.method, route.sample, key, answer.text().contains(USER)));
        }
    });
    erasure_result(&world.server, &world.api().post("/v1/erasures", &json!({ "user": USER })));
    let login = format!("Bearer {ADMIN_KEY}");
    assert!(sent.iter().filter(|(.., names_user)| *names_user).count() >= 3);
    for (method, sample, key, _) in sent {
        let headers = [("authorization", &*login), ("idempotency-key", &key)];
        let retry = wait_until("the server is ready", || {
            Some(world.api().call(&method, &sample.path, &headers, &sample.body))
                .filter(|answer| answer.status != 503)
        });
        assert!(!retry.text().contains(USER), "{}: {}", sample.path, retry.text());
    }
}

#[test]
fn an_erasure_does_not_make_an_undo_new() {
    let world = World::start();
    let undo = world.sample("POST", "/v1/coupons/{code}/unredeem");
    let (coupon, body) = (undo.probe.unwrap(), json!({}));
    world.api().post_with_key(&undo.path, "undo", &body).expect_status(200);
    world.post(&format!("{coupon}/redeem"), &json!({ "by": "till 8" }));
    erasure_result(&world.server, &world.api().post("/v1/erasures", &json!({ "user": USER })));
    assert_eq!(world.api().post_with_key(&undo.path, "undo", &body).expect_status(200)["state"], "redeemed");
}

#[test]
fn codes_of_an_interrupted_removal_can_be_imported_again() {
    /// Writes only the first half of a removal.
    fn remove_in_log(folder: &Path) {
        let store = Store::open(Arc::new(DiskStorage::new(folder).unwrap()), StoreConfig::default()).unwrap();
        let (log, mut batch) = (store.partition(dibs_flow::CLAIMS_TOPIC, 0).unwrap(), BatchBuilder::new());
        batch.push(Some(b"half"), Some(&dibs_model::Command::RemoveCodes { from: 1, to: 2 }.to_json()));
        log.append_batch(&batch.finish(dibs_flow::now().0)).unwrap();
        log.commit(dibs_flow::now().0).unwrap();
    }
    let login = format!("Bearer {ADMIN_KEY}");
    let import = |world: &World, query: &str| {
        let path = format!("/v1/campaigns/half/codes{query}");
        world.api().call("POST", &path, &[("authorization", &login)], b"A-1\nA-2\nA-3\n")
    };
    let world = World::start();
    import(&world, "").expect_status(200);
    world.post("/v1/campaigns", &json!({ "id": "half", "stock": 1, "imported_codes": true }));
    world.api().post("/v1/campaigns/half/codes/remove?all=true&sheet=Feb", &Value::Null).expect_status(422);
    let world = world.restart_with(remove_in_log);
    for query in ["?dry_run=true", ""] {
        let answer = import(&world, query).expect_status(200);
        assert_eq!((&answer["imported"], &answer["total"]), (&json!(2), &json!(3)), "{query}");
    }
}

#[test]
fn every_route_takes_null_as_an_unset_field() {
    let (world, coverage) = (World::start(), Coverage::default());
    walk(&world, &coverage, |route| {
        let Some(body) = route.with_unset_fields() else { return };
        let query = if route.kind == RouteKind::Write { "?dry_run=true" } else { "" };
        let response = route.send(query, None, &body);
        assert!(response.status < 300, "{}: {}", String::from_utf8_lossy(&body), response.text());
        if route.kind == RouteKind::Write {
            let [with_nulls, without] =
                [response, route.send(query, None, &route.sample.body)].map(|response| {
                    let mut trial = response.json()["trial"].take();
                    // The clock moves between the two requests.
                    if let Some(changes) = trial["changes"].as_array_mut() {
                        changes.retain(|change| change["field"] != "now" && change["field"] != "opens_at");
                    }
                    trial
                });
            assert_eq!(with_nulls, without);
        }
    });
}

#[test]
fn a_trial_counts_a_receipt_once_and_null_never_selects_all_letters() {
    let world = World::start();
    let receipts: Value =
        serde_json::from_slice(&world.sample("POST", "/v1/take-over/receipts").body).unwrap();
    let twice = json!({ "receipts": [receipts["receipts"][0], receipts["receipts"][0]] });
    let predicted = world.post("/v1/take-over/receipts?dry_run=true", &twice);
    assert_eq!(predicted["receipts"], world.post("/v1/take-over/receipts", &twice)["receipts"]);
    let drop = |body| world.api().post("/v1/dead-letters/orders/drop", &body);
    drop(json!({ "key": null, "cause": "", "execute": true })).expect_problem(422, "invalid_request");
    assert_eq!(
        drop(json!({ "key": "lee", "cause": null, "execute": true })).expect_status(200)["executed"],
        true
    );
}

/// Leaves the journal as a crash before each outcome would: the latest record of each keyed write is its
/// first one.
pub(crate) fn forget_outcomes(folder: &Path) {
    let store = Store::open(Arc::new(DiskStorage::new(folder).unwrap()), StoreConfig::default()).unwrap();
    let (log, mut begun) = (store.partition(SETTINGS_TOPIC, 0).unwrap(), BatchBuilder::new());
    let mut latest = 0;
    let mut reader = RecordReader::new(log.clone(), 0, Isolation::All);
    let copy = |record: &Entry<'_>| {
        let entry: Value = serde_json::from_slice(record.value.unwrap_or_default()).unwrap_or_default();
        if entry["outcome"] == "unknown" && entry["mark"].is_object() {
            begun.push(record.key, record.value);
        }
        latest = record.timestamp.0;
    };
    reader.pass_all(copy).unwrap();
    log.append_batch(&begun.finish(latest)).unwrap();
    log.commit(latest).unwrap();
}

#[test]
fn a_failed_erasure_is_not_in_the_journal_as_done_and_its_retry_erases() {
    let server = Server::start(&[]);
    let api = Api::new(&server.address);
    let soon = jiff::Timestamp::now() + jiff::SignedDuration::from_mins(5);
    api.post("/v1/campaigns", &json!({"id": "soon", "stock": 1, "opens_at": soon.to_string()}))
        .expect_status(201);
    let erase = || {
        erasure_result(&server, &api.post_with_key("/v1/erasures", "k", &json!({"user": USER})))["state"]
            .take()
    };
    let latest = || api.get("/v1/journal").expect_status(200)["entries"][0]["action"].take();
    assert_eq!((erase(), latest()), (json!("failed"), json!("ask_erasure")));
    api.post("/v1/campaigns/soon/change", &json!({"opens_at": "2099-01-01T00:00:00Z"})).expect_status(200);
    assert_eq!((erase(), latest()), (json!("done"), json!("erase")));
}

#[test]
fn of_many_writes_for_one_revision_one_succeeds_and_one_key_has_one_effect() {
    let server = Server::start(&[]);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 5})).expect_status(201);
    let race = |method: &str, path: &str, header: (&str, &str), body: &(dyn Fn(u32) -> Value + Sync)| {
        let start = Barrier::new(8);
        let send = |number| {
            start.wait();
            api.call(method, path, &[header], body(number).to_string().as_bytes()).status
        };
        thread::scope(|scope| {
            let threads = Vec::from_iter((0..8).map(|number| scope.spawn(move || send(number))));
            threads.into_iter().map(|thread| thread.join().unwrap()).filter(|status| *status == 200).count()
        })
    };
    for (read, method, path) in [("", "POST", "/change"), ("/page", "PUT", "/page")] {
        let shown = api.get(&format!("/v1/campaigns/c{read}"));
        let header = ("if-match", shown.header("etag").unwrap());
        assert_eq!(
            race(
                method,
                &format!("/v1/campaigns/c{path}"),
                header,
                &|number| json!({"title": format!("t{number}")})
            ),
            1
        );
    }
    assert_eq!(
        race("POST", "/v1/campaigns/c/restock", ("idempotency-key", "k"), &|_| json!({"units": 1})),
        8
    );
    assert_eq!(api.get("/v1/campaigns/c").json()["stock"], 6);
    let changes = api.get("/v1/campaigns/c/changes").expect_status(200)["changes"].take();
    let kinds =
        Vec::from_iter(changes.as_array().unwrap().iter().map(|change| change["change"].as_str().unwrap()));
    assert_eq!(kinds, ["create", "change", "page", "restock"]);
    assert_eq!(
        race("POST", "/v1/campaigns/c/restock", ("accept", "application/json"), &|_| json!({"units": 1})),
        8
    );
    let entries = api.get("/v1/journal?campaign=c&limit=9").expect_status(200)["entries"].take();
    for (entry, stock) in entries.as_array().unwrap().iter().rev().zip(5..) {
        assert_eq!(entry["changes"], json!([{"field": "stock", "from": stock, "to": stock + 1}]));
    }
}

#[test]
fn a_revision_survives_a_compressing_proxy() {
    let server = Server::start(&[]);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 5})).expect_status(201);
    for (prefix, suffix) in [("W/", ""), ("", "-gzip"), ("", "-zstd"), ("W/", "-br")] {
        let shown = api.get("/v1/campaigns/c");
        let tag = format!("{prefix}\"{}{suffix}\"", shown.header("etag").unwrap().trim_matches('"'));
        let restock =
            || api.call("POST", "/v1/campaigns/c/restock", &[("if-match", &tag)], br#"{"units":1}"#);
        restock().expect_status(200);
        restock().expect_problem(412, "changed_meanwhile");
    }
}

#[test]
fn two_callers_can_use_one_key_and_a_problem_is_found_in_the_log() {
    let server = Server::start(&["--admin-key", ADMIN_KEY]);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 5})).expect_status(201);
    let token =
        api.post("/v1/api-keys", &json!({"name": "ops", "role": "operator"})).expect_status(201)["key"]
            .take();
    for (token, stock) in [(ADMIN_KEY, 6), (token.as_str().unwrap(), 7)] {
        let headers = [("authorization", &*format!("Bearer {token}")), ("idempotency-key", "k")];
        assert_eq!(
            api.call("POST", "/v1/campaigns/c/restock", &headers, br#"{"units":1}"#).json()["stock"],
            stock
        );
    }
    for path in ["/v1/campaigns/c/restock", "/v1/campaigns/c/claims"] {
        server.wait_for_log(api.post(path, &json!({})).expect_status(422)["request_id"].as_str().unwrap());
    }
}

#[test]
fn a_key_that_waits_wins_nothing_else_under_old_and_new_rules() {
    let folder = tempfile::tempdir().unwrap();
    let settings = |rules: u32| {
        json!({
            "rules": rules, "draw_seconds": 0, "campaign_choices": {"run": ["am", "pm"]}, "campaign_limits": [{"per": ["run"], "max": 1}],
            "waitlist": 5, "per_user_limit": 2,
        })
    };
    write_log(folder.path(), &[("old", settings(6)), ("new", settings(dibs_model::RULES))], &[""; 0]);
    let server = Server::start_in(folder.path(), &[]);
    let api = Api::new(&server.address);
    for id in ["old", "new"] {
        let claim = |user, run| {
            api.post_with_key(
                &format!("/v1/campaigns/{id}/claims"),
                "k",
                &json!({"user": user, "choice": {"run": run}}),
            )
        };
        assert_eq!([claim("kim", "am").status, claim("lee", "am").status], [201, 202]);
        for user in ["kim", "lee"] {
            claim(user, "pm").expect_problem(422, "idempotency_key_reused");
        }
        let cancel =
            |body: &Value| api.post_with_key(&format!("/v1/campaigns/{id}/claims/kim/cancel"), "k", body);
        cancel(&json!({})).expect_status(200);
        cancel(&json!({"rank": 2})).expect_problem(422, "idempotency_key_reused");
        assert_eq!(claim("lee", "am").expect_status(200)["state"], "won");
    }
}
