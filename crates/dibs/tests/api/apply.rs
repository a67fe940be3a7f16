//! Campaigns that are kept in files: `dibs campaign apply` and its route.

use serde_json::{Value, json};

use crate::support::{
    contract::Api,
    server::{Server, dibs_command},
};

pub(crate) fn check_answers(api: &Api<'_>) {
    let apply = |query: &str, more: Value| {
        let mut body = json!({"id": "git", "stock": 2, "valid_days": 7, "data": {"policy": 1}});
        body.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        api.post(&format!("/v1/campaigns/git/apply{query}"), &body)
    };
    let result = |query: &str, more: Value| apply(query, more).expect_status(200)["result"].clone();
    assert_eq!(result("?dry_run=true", json!({})), "created");
    api.get("/v1/campaigns/git").expect_problem(404, "unknown_campaign");
    apply("?dryrun=true", json!({})).expect_problem(422, "invalid_request");
    apply("", json!({"id": "other"})).expect_problem(422, "invalid_request");
    apply("", json!({"imported_codes": true})).expect_problem(422, "codes_missing");
    assert_eq!(result("", json!({"draft": true, "note": "soon"})), "created");

    let published = apply("", json!({})).expect_status(200);
    let changes =
        json!([{"field": "draft", "from": true, "to": false}, {"field": "note", "from": "soon", "to": null}]);
    assert_eq!((&published["changes"], &published["opens_now"]), (&changes, &json!(true)));
    api.post("/v1/campaigns/git/restock", &json!({"units": 3})).expect_status(200);
    for more in [json!({"stock": 2}), json!({"draft": true}), json!({"stock": 5})] {
        assert_eq!(result("", more), "unchanged");
    }
    assert_eq!(result("", json!({"stock": 2})), "changed");
    assert_eq!(
        apply("?dry_run=true", json!({"closes_at": "2099-01-01T00:00:00Z"})).expect_status(200)["ends_now"],
        false
    );
    api.claim("git", "first").expect_status(201);
    for query in ["?dry_run=true", ""] {
        for (field, value, problem) in [
            ("valid_days", json!(6), "too_late"),
            ("data", json!({"policy": 2}), "too_late"),
            ("code_pattern", json!("A-####-####"), "too_late"),
        ] {
            assert_eq!(apply(query, json!({field: value})).expect_problem(409, problem)["field"], field);
        }
        assert_eq!(result(query, json!({"title": "New"})), "changed");
    }
    let as_file = |file: Value| api.post("/v1/apply", &file);
    as_file(json!({"id": "git", "stock": 2})).expect_problem(409, "too_late");
    api.post("/v1/campaigns/git/close", &Value::Null).expect_status(200);
    assert_eq!(result("", json!({"title": "New"})), "unchanged");
    assert_eq!(
        apply("?dry_run=true", json!({"waitlist": 1})).expect_problem(410, "closed")["field"],
        "waitlist"
    );
    as_file(json!({"id": "git", "stock": 2, "valid_days": 7, "data": {"policy": 1}, "waitlist": 1}))
        .expect_problem(410, "closed");
}

/// Runs `dibs campaign apply` on these files. Returns its exit code and all that it has printed.
fn apply(server: &Server, options: &[&str], files: &[(&str, &[u8])]) -> (i32, String) {
    let folder = tempfile::tempdir().unwrap();
    let mut command = dibs_command(&[&["campaign", "apply", "--url", &server.url()], options].concat());
    for (name, content) in files {
        std::fs::write(folder.path().join(name), content).unwrap();
        command.arg(name);
    }
    let output = command.current_dir(folder.path()).env("TZ", "KST-9").output().unwrap();
    (output.status.code().unwrap(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

#[test]
fn every_usual_form_of_a_file_gives_the_same_campaign() {
    let server = Server::start(&[]);
    let json =
        r#"{"id": "a", "title": "여름", "stock": 5, "opens_at": "2099-07-01T12:00:00Z", "data": {"n": 1}}"#;
    let toml = "# ours\r\nid = 'a'\r\ntitle = '여름'\r\nstock = 5\r\nopens_at = 2099-07-01 21:00:00+09:00\r\n[data]\r\nn = 1";
    assert_eq!(apply(&server, &[], &[("a.json", json.as_bytes())]), (0, "a: created\n".into()));
    let utf16: Vec<u8> = format!("\u{feff}[{json}]\r\n").encode_utf16().flat_map(u16::to_le_bytes).collect();
    for file in [("a.toml", toml.as_bytes()), ("a", toml.as_bytes()), ("A.JSON", &utf16)] {
        assert_eq!(apply(&server, &[], &[file]), (0, "a: unchanged\n".into()), "{}", file.0);
    }
    let later = json.replace("07-01", "07-02");
    let plan = "a: would be changed\n  opens_at: 2099-07-01T21:00:00+09:00 -> 2099-07-02T21:00:00+09:00
  - It opens at 2099-07-02T21:00:00+09:00.
  - It has no closing time.
  - Winners get at most 5 coupons.
  - Every customer can take part.
  - One person gets at most 1 coupon in all.
  - A cancelled win still counts for its owner.
  - Coupons never expire.\nThis is a dry run, which changes nothing.\n";
    for _ in 0..2 {
        assert_eq!(apply(&server, &["--dry-run"], &[("a.json", later.as_bytes())]), (0, plan.into()));
    }
}

#[test]
fn one_wrong_file_keeps_all_files_from_being_applied() {
    let server = Server::start(&[]);
    assert_eq!(apply(&server, &[], &[("old.json", br#"{"id":"old","stock":1}"#)]).0, 0);
    Api::new(&server.address).claim("old", "kim").expect_status(201);
    for (name, content, code, message) in [
        (
            "b.json",
            r#"{"id":"old","stock":1,"hold_seconds":9}"#,
            1,
            "b.json: old: It is too late for this change: hold_seconds",
        ),
        ("b.json", r#"{"id":"b","stok":1}"#, 1, "stok: this route does not take it. Do you mean stock?"),
        ("b.json", r#"{"id":"b","stock":1,"stock":2}"#, 1, "stock: the body has it twice"),
        ("b.toml", "id = 'b'\nstock = 1\nopens_at = 2099-01-01T10:00:00", 1, "write it with its zone"),
        ("b.json", r#"{"id":"new","stock":2}"#, 2, "new is defined twice, in new.json and in b.json"),
        ("b.json", r#"{"id":"b","stock":1,}"#, 2, "b.json: this is not valid JSON"),
        ("b.json", r#"[["b"]]"#, 2, "each campaign needs one id"),
        ("b.toml", "id = 'b'\nstock = '5'", 1, "stock: invalid type"),
        ("b.toml", "id = 'b'\nstock = 1\n[data]\nn = 1\ndraft = true", 2, "draft is below [data]"),
        (
            "b.toml",
            "id = 'b'\nstock = 1\n[ require ]\ngrade = ['gold']\nvalid_days = 3",
            2,
            "valid_days is below [require]",
        ),
        (
            "b.toml",
            "id = 'b'\nstock = 1\n[choices]\nsize = ['S']\nvalid_days = 3",
            2,
            "valid_days is below [choices]",
        ),
        ("b.json", r#"{"id":"b","stock":1,"dry_run":true}"#, 2, "Use --dry-run"),
        ("b.json", " ", 2, "the file is empty"),
        ("b.yaml", "id: b", 2, "does not read YAML"),
    ] {
        let (exit, printed) =
            apply(&server, &[], &[("new.json", br#"{"id":"new","stock":1}"#), (name, content.as_bytes())]);
        assert!(exit == code && printed.contains(message), "{content}: {exit} {printed}");
        Api::new(&server.address).get("/v1/campaigns/new").expect_problem(404, "unknown_campaign");
    }
}

#[test]
fn a_publication_stays_and_a_new_stock_shows_the_restocks_that_it_replaces() {
    let server = Server::start(&[]);
    let (api, file) =
        (Api::new(&server.address), "id = 'a'\nstock = 100\ndraft = true\nopens_at = 2099-01-01T00:00:00Z");
    assert_eq!(apply(&server, &[], &[("a.toml", file.as_bytes())]), (0, "a: created (draft)\n".into()));
    api.post("/v1/campaigns/a/publish", &Value::Null).expect_status(200);
    api.post("/v1/campaigns/a/restock", &json!({"units": 50})).expect_status(200);
    let more = file.replace("100", "120");
    let (code, printed) = apply(&server, &[], &[("a.toml", more.as_bytes())]);
    assert!(code == 0 && printed.starts_with("a: changed\n  stock: 150 -> 120\n"), "{printed}");
}

#[test]
fn every_trial_the_checks_and_the_commands_show_the_same_plan() {
    let server = Server::start(&[]);
    let api = Api::new(&server.address);
    let mut body = json!({"id": "a", "stock": 9, "opens_at": "2099-01-01T00:00:00Z", "limits": [{"per": ["user"], "max": 5}], "per_user_limit": 1});
    let plan = |path: &str, body: &Value| {
        api.post(&format!("/v1/campaigns{path}?dry_run=true"), body).expect_status(200)["plan"].take()
    };
    let expected = plan("", &body);
    assert_eq!(expected["mistakes"][0]["kind"], "limit_unreachable");
    assert_eq!(plan("/a/apply", &body), expected);
    body["draft"] = true.into();
    assert!(api.post("/v1/campaigns", &body).expect_status(201)["plan"].is_null());
    body["draft"] = false.into();
    for _ in ["a draft", "published"] {
        assert_eq!(plan("/a/apply", &body), expected);
        assert_eq!(plan("/a/change", &json!({"draft": false})), expected);
        assert_eq!(plan("/a/publish", &json!({})), expected);
        api.post("/v1/campaigns/a/publish", &json!({})).expect_status(200);
    }
    assert_eq!(api.get("/v1/campaigns/a/checks").expect_status(200)["plan"], expected);
    assert_eq!(plan("/a/change", &json!({"per_user_limit": 5}))["mistakes"], json!([]));

    let mistake = serde_json::from_value::<dibs_api::findings::Finding>(expected["mistakes"][0].clone())
        .unwrap()
        .to_string();
    let file = body.to_string();
    let (files, warning) = ([("a.json", file.as_bytes())], format!("warning: a: {mistake}\n"));
    assert_eq!(apply(&server, &[], &files), (0, format!("a: unchanged\n{warning}")));
    assert!(apply(&server, &["--dry-run"], &files).1.contains(&format!("  warning: {mistake}\n")));
    let (_, printed) = apply(&server, &["--dry-run", "--json"], &files);
    let printed: Value = serde_json::from_str(printed.lines().next().unwrap()).unwrap();
    assert_eq!(printed[0]["plan"], expected);
    let change =
        dibs_command(&["campaign", "change", "a", "--note", "n", "--url", &server.url()]).output().unwrap();
    let stderr = String::from_utf8_lossy(&change.stderr);
    assert_eq!(stderr, warning);
}

#[test]
fn the_applied_stock_outlasts_a_restart_and_ends_with_its_campaign() {
    let folder = tempfile::tempdir().unwrap();
    let total_after = |api: &Api<'_>, action: &str, body: Value| {
        api.post(&format!("/v1/campaigns/tea/{action}"), &body).expect_status(200);
        api.get("/v1/campaigns/tea").expect_status(200)["stock"].clone()
    };
    let file = |stock: u64| json!({"id": "tea", "stock": stock, "draft": true});

    let mut server = Server::start_in(folder.path(), &[]);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &file(10)).expect_status(201);
    assert_eq!(total_after(&api, "change", json!({"stock": 3})), 3);
    assert_eq!(total_after(&api, "apply?dry_run=true", file(20)), 3);
    server.kill();

    let server = Server::start_in(folder.path(), &[]);
    let api = Api::new(&server.address);
    assert_eq!(total_after(&api, "apply", file(10)), 3);
    assert_eq!(total_after(&api, "apply", file(20)), 20);

    api.call("DELETE", "/v1/campaigns/tea", &[], b"").expect_status(200);
    api.post("/v1/campaigns", &file(5)).expect_status(201);
    assert_eq!(total_after(&api, "apply", file(20)), 20);
}
