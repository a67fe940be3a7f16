//! A campaign keeps the words in which it was planned.

mod histories;
mod single_edits;

use serde_json::{Value, json};

use crate::support::{
    commands::expect_exit,
    contract::Api,
    server::{Server, run_dibs},
    staff::grant,
};

const LUNCH: &str = r#"
id = "lunch"
zone = "Asia/Seoul"
rounds = { daily = ["10:00"], from = 2060-05-01, days = 7, except = [2060-05-05] }
limits = [{ per = ["round"], max = 100 }, { per = ["user", "round"], max = 1 }]
valid_days = 3
"#;

fn apply_toml(api: &Api<'_>, file: &[u8]) -> Value {
    api.call("POST", "/v1/apply", &[("content-type", "application/toml; charset=utf-8")], file).json()
}

fn advance(api: &Api<'_>, local: &str) {
    api.post("/v1/clock/advance", &json!({"to": format!("2060-{local}:00+09:00")})).expect_status(200);
}

fn kinds_of(mistakes: &Value) -> Vec<&str> {
    mistakes.as_array().unwrap().iter().map(|mistake| mistake["kind"].as_str().unwrap()).collect()
}

#[test]
fn today_becomes_a_holiday_only_once_nobody_can_win_today() {
    let server = Server::start(&["--test-clock"]);
    let api = Api::new(&server.address);
    apply_toml(&api, LUNCH.as_bytes());
    advance(&api, "05-02T16:00");
    api.claim("lunch", "kim").expect_status(201);

    let file = LUNCH.replace("[2060-05-05]", "[2060-05-05, 2060-05-02]");
    let rejection = apply_toml(&api, file.as_bytes());
    assert!(rejection["detail"].as_str().unwrap().contains("close-part lunch --per round=2"), "{rejection}");

    let close = ["campaign", "close-part", "lunch", "--per", "round=2", "--yes", "--url", &server.url()];
    expect_exit(&run_dibs(&close), 0);
    let applied = apply_toml(&api, file.as_bytes());
    assert_eq!(applied["result"], "changed");
    assert_eq!(applied["edits"][0]["to"], json!(["2060-05-02", "2060-05-05"]));
}

#[test]
fn apply_names_the_value_of_staff_that_it_replaces_and_ignores_the_order_of_keys() {
    let server = Server::start(&[]);
    let api = Api::new(&server.address);
    apply_toml(&api, LUNCH.as_bytes());
    let rounds = json!({"daily": ["10:00"], "from": "2060-05-01", "days": 12, "except": ["2060-05-05"]});
    let limits = json!([{"per": ["round", "user"], "max": 1}, {"per": ["round"], "max": 100}]);
    api.post("/v1/campaigns/lunch/change", &json!({"rounds": rounds, "limits": limits})).expect_status(200);

    let path = server.folder().join("lunch.toml");
    std::fs::write(&path, LUNCH.replace("days = 7", "days = 10").replace("100", "80")).unwrap();
    let output = run_dibs(&["campaign", "apply", path.to_str().unwrap(), "--yes", "--url", &server.url()]);
    assert_eq!(expect_exit(&output, 0), "");
    let printed = String::from_utf8(output.stdout).unwrap();
    for line in ["rounds.days: 12 -> 10", "limits[round].max: 100 -> 80", "staff have given rounds.days"] {
        assert!(printed.contains(line), "{printed}");
    }
    assert!(!printed.contains("given limits"), "{printed}");
}

#[test]
fn one_zone_gives_days_that_end_at_midnight_and_a_holiday_without_wins() {
    let server = Server::start(&["--test-clock"]);
    let api = Api::new(&server.address);
    assert_eq!(apply_toml(&api, LUNCH.as_bytes())["result"], "created");

    advance(&api, "05-04T23:59");
    assert_eq!(api.claim("lunch", "kim").expect_status(201)["valid_until"], "2060-05-06T15:00:00.000Z");
    for closed in ["05-05T09:00", "05-05T12:00", "05-06T09:00"] {
        advance(&api, closed);
        assert_eq!(
            api.claim("lunch", "lee").expect_problem(425, "not_open")["opens_at"],
            "2060-05-06T01:00:00.000Z"
        );
    }
    advance(&api, "05-08T00:00");
    api.claim("lunch", "lee").expect_problem(410, "closed");
}

#[test]
fn the_server_reads_a_file_as_it_was_saved() {
    let server = Server::start(&[]);
    let api = Api::new(&server.address);
    apply_toml(&api, LUNCH.as_bytes());

    let saved = format!("\u{feff}{}", LUNCH.replace('\n', "\r\n"));
    let utf16 = Vec::from_iter(saved.encode_utf16().flat_map(u16::to_le_bytes));
    for file in [saved.as_bytes(), &utf16] {
        assert_eq!(apply_toml(&api, file)["result"], "unchanged");
    }

    let mut definition = api.get("/v1/campaigns/lunch").expect_status(200)["definition"].take();
    definition["id"] = "lunch".into();
    let json = format!("\u{feff}{definition:#}");
    assert_eq!(api.call("POST", "/v1/apply", &[], json.as_bytes()).expect_status(200)["result"], "unchanged");
    assert!(apply_toml(&api, b"id = 'lunch'\nstock =")["detail"].as_str().unwrap().contains("line 2"));
}

#[test]
fn a_repeated_name_is_rejected_at_any_depth() {
    let server = Server::start(&[]);
    let limits = r#"[{"per":["store"],"max":{"gangnam":20,"gangnam":500}}]"#;
    let body = format!(r#"{{"id":"c","choices":{{"store":["gangnam"]}},"limits":{limits}}}"#);
    let problem = Api::new(&server.address).call("POST", "/v1/campaigns", &[], body.as_bytes()).json();
    assert_eq!(problem["detail"], "limits.0.max.gangnam: the body has it twice");

    let output = run_dibs(&["campaign", "create", "c", "--limits", limits, "--url", &server.url()]);
    assert!(expect_exit(&output, 2).contains("gangnam twice"));
}

#[test]
fn the_command_line_takes_no_zone_from_its_machine() {
    let server = Server::start(&[]);
    let url = server.url();
    let dibs = |line: &str| {
        run_dibs(&Vec::from_iter(["campaign", "--url", &url].into_iter().chain(line.split(' '))))
    };
    let create = r#"create c --daily 10:00 --days 3 --from 2060-05-01 --limits [{"per":["round"],"max":5}]"#;
    assert!(expect_exit(&dibs(create), 2).contains("--zone"));

    expect_exit(&dibs(&format!("{create} --zone Asia/Seoul --except 2060-05-02")), 0);
    expect_exit(&dibs("change c --days 4 --zone UTC"), 0);
    let starts = || Api::new(&server.address).get("/v1/campaigns/c").json()["rounds"]["at"].take();
    assert_eq!(starts(), json!([1, 3, 4].map(|day| format!("2060-05-0{day}T10:00:00.000Z"))));
    expect_exit(&dibs("change c --remove-holiday 2060-05-02"), 0);
    assert_eq!(starts().as_array().unwrap().len(), 4);
}

#[test]
fn an_end_that_staff_have_written_holds_and_the_days_behind_it_are_reported() {
    let server = Server::start(&["--test-clock"]);
    let api = Api::new(&server.address);
    apply_toml(&api, LUNCH.as_bytes());
    advance(&api, "05-02T11:00");
    api.claim("lunch", "kim").expect_status(201);
    api.post("/v1/campaigns/lunch/change", &json!({"closes_at": "2060-05-02T12:00:00+09:00"}))
        .expect_status(200);
    advance(&api, "05-02T13:00");

    let later = LUNCH.replace("10:00", "11:00");
    let headers = [("content-type", "application/toml")];
    let dry_run = api.call("POST", "/v1/apply?dry_run=true", &headers, later.as_bytes()).expect_status(200);
    assert_eq!(kinds_of(&dry_run["plan"]["mistakes"]), ["rounds_after_end", "differs_from_file"]);
    assert_eq!(apply_toml(&api, later.as_bytes())["result"], "changed");
    advance(&api, "05-03T11:30");
    api.claim("lunch", "lee").expect_problem(410, "closed");

    api.post("/v1/campaigns/lunch/change", &json!({"unset": ["closes_at"]})).expect_status(200);
    api.claim("lunch", "lee").expect_status(201);
}

#[test]
fn a_deeply_nested_file_is_rejected_and_a_long_one_is_not() {
    let server = Server::start(&[]);
    let api = Api::new(&server.address);
    let apply = |rest: String| apply_toml(&api, format!("id = 'c'\nstock = 5\n{rest}").as_bytes());
    let key = |parts| vec!["a"; parts].join(".");

    for deep in [
        format!("data = {}1{}", format!("{{{} = ", key(70)).repeat(70), "}".repeat(70)),
        format!("data = {}", format!("[{{{} =\n", key(40)).repeat(30)),
        format!("data = {}", "[".repeat(10_000)),
        format!("[data.{}]\n{} = 1", key(40), key(40)),
    ] {
        let problem = apply(deep);
        assert!(problem["detail"].as_str().unwrap().contains("more than 64 levels"), "{problem}");
    }

    let fields = Vec::from_iter((0..66).map(|field| format!("{field} = 1"))).join(", ");
    assert_eq!(apply(format!("data = {{ {fields} }}"))["result"], "created");
}

#[test]
fn a_refusal_names_the_setting_that_must_change_too() {
    let server = Server::start(&["--test-clock"]);
    let api = Api::new(&server.address);
    apply_toml(&api, format!("{LUNCH}valid_until = 2060-05-08T00:00:00+09:00").as_bytes());
    advance(&api, "05-02T11:00");
    api.claim("lunch", "kim").expect_status(201);

    let rounds = json!({"daily": ["10:00"], "from": "2060-05-01", "days": 9, "except": ["2060-05-05"]});
    let problem = api.post("/v1/campaigns/lunch/change", &json!({"rounds": rounds})).expect_status(422);
    assert_eq!((&problem["field"], &problem["blocked_by"]), (&json!("rounds"), &json!("valid_until")));
}

#[test]
fn the_plan_promises_the_times_that_the_next_winner_gets() {
    let server = Server::start(&["--test-clock"]);
    let api = Api::new(&server.address);
    let short_rounds = json!({"daily": ["10:00"], "from": "2060-05-01", "days": 2, "open_seconds": 1_620});
    let cases = [
        json!({"hold_for_round": true, "valid_days": 3}),
        json!({"valid_for_round": true}),
        json!({"hold_until": "2060-05-01T10:20:00+09:00", "valid_until": "2060-05-01T11:00:00+09:00"}),
    ];

    let mut plans = Vec::new();
    for (id, mut definition) in cases.into_iter().enumerate() {
        let common = json!({"id": format!("c{id}"), "zone": "Asia/Seoul", "rounds": short_rounds, "hold_seconds": 5_400,
            "limits": [{"per": ["round"], "max": 5}]});
        definition.as_object_mut().unwrap().extend(common.as_object().unwrap().clone());
        plans.push(
            api.post("/v1/campaigns?dry_run=true", &definition).expect_status(200)["plan"]["next_win"].take(),
        );
        api.post("/v1/campaigns", &definition).expect_status(201);
    }

    advance(&api, "05-01T10:00");
    for (id, planned) in plans.iter().enumerate() {
        let win = api.claim(&format!("c{id}"), "kim").expect_status(201);
        let path = format!("/v1/campaigns/c{id}/claims/kim/confirm");
        let coupon = api.post(&path, &json!({"rank": 1, "order": "A-1"})).expect_status(200);
        assert_eq!(
            (&planned["confirm_by"], &planned["valid_until"]),
            (&win["confirm_by"], &coupon["valid_until"]),
            "{id}"
        );
    }
}

#[test]
fn a_grant_on_a_holiday_leaves_it_a_holiday() {
    let server = Server::start(&["--test-clock"]);
    let api = Api::new(&server.address);
    apply_toml(&api, LUNCH.replace("max = 100", r#"max = { 2060-05-02 = 0, "*" = 100 }"#).as_bytes());
    advance(&api, "05-02T12:00");
    let status = || {
        let status = api.get("/v1/campaigns/lunch/status").expect_status(200);
        json!([status["state"], status["opens_at"]])
    };
    assert_eq!(status(), json!(["scheduled", "2060-05-03T01:00:00.000Z"]));

    grant(&api, "lunch", "kim", &json!({"add_unit": true})).expect_status(200);
    assert_eq!(status(), json!(["scheduled", "2060-05-03T01:00:00.000Z"]));
}

#[test]
fn no_day_is_announced_after_the_coupons_have_expired() {
    let server = Server::start(&["--test-clock"]);
    let api = Api::new(&server.address);
    apply_toml(&api, LUNCH.replace("valid_days = 3", "valid_until = 2060-05-03T00:00:00+09:00").as_bytes());
    let next_opening =
        || api.get("/v1/campaigns/lunch/status").expect_status(200)["round"]["next_opens_at"].take();

    advance(&api, "05-01T12:00");
    assert_eq!(next_opening(), "2060-05-02T01:00:00.000Z");
    advance(&api, "05-02T12:00");
    assert_eq!(next_opening(), Value::Null);
}

#[test]
fn a_day_with_several_rounds_sells_out_as_a_whole() {
    let server = Server::start(&["--test-clock"]);
    let api = Api::new(&server.address);
    let file = LUNCH.replace(r#"["10:00"]"#, r#"["10:00", "14:00"]"#);
    apply_toml(&api, file.replace(r#"["round"], max = 100"#, r#"["day"], max = 1"#).as_bytes());
    advance(&api, "05-04T12:00");
    api.claim("lunch", "kim").expect_status(201);

    let refusal = api.claim("lunch", "lee").expect_problem(409, "sold_out");
    assert_eq!(refusal["limit"], json!({"per": ["day"], "max": 1, "remaining": 0, "period": "day"}));
    assert_eq!(refusal["opens_at"], "2060-05-06T01:00:00.000Z");

    let own = api.post("/v1/campaigns/lunch/quantity", &json!({"quantity": 5, "date": "2060-05-06"})).json();
    assert!(own["detail"].as_str().unwrap().contains("Write the date into the max"), "{own}");
}

#[test]
fn a_change_prints_what_was_written_and_no_round_numbers() {
    let server = Server::start(&[]);
    let file = LUNCH.replace("max = 100", r#"max = { thu = 200, "*" = 100 }"#);
    apply_toml(&Api::new(&server.address), file.as_bytes());

    let change =
        ["campaign", "change", "lunch", "--add-holiday", "2060-05-02", "--yes", "--url", &server.url()];
    let printed = String::from_utf8(run_dibs(&change).stdout).unwrap();
    assert!(printed.contains("rounds.except: "), "{printed}");
    assert!(!printed.contains("opens_at") && !printed.contains("limits"), "{printed}");
}

#[test]
fn a_new_weekly_limit_says_that_it_begins_on_monday() {
    let server = Server::start(&["--test-clock"]);
    let api = Api::new(&server.address);
    apply_toml(&api, LUNCH.replace("days = 7", "days = 21").as_bytes());
    advance(&api, "05-04T12:00");
    api.claim("lunch", "kim").expect_status(201);

    for (edit, max) in [("add_limits", 1), ("set_limits", 2)] {
        let change = json!({edit: [{"per": ["user", "week"], "max": max}]});
        let warnings =
            api.post("/v1/campaigns/lunch/change?dry_run=true", &change).json()["preview"]["warnings"].take();
        assert_eq!(kinds_of(&warnings), ["period_keeps_limit"]);
        assert_eq!(warnings[0]["at"], "2060-05-10T01:00:00.000Z");
        api.post("/v1/campaigns/lunch/change", &change).expect_status(200);
    }
}
