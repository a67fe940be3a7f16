//! A change loses no limit or holiday that it does not name.

use serde_json::{Value, json};

use crate::{
    support::{
        commands::expect_exit,
        contract::Api,
        server::{Server, run_dibs},
    },
    writes::forget_outcomes,
};

const CHANGE: &str = "/v1/campaigns/c/change";

fn rounds(except: &[&str]) -> Value {
    json!({"daily": ["10:00"], "from": "2060-05-01", "days": 7, "except": except})
}

fn daily(max: u32) -> Value {
    json!({"per": ["round"], "max": max})
}

fn one_a_day() -> Value {
    json!({"per": ["user", "round"], "max": 1})
}

fn create(server: &Server) -> Api<'static> {
    let api = Api::new(&server.address);
    let rounds = rounds(&["2060-05-02", "2060-05-05"]);
    let campaign =
        json!({"id": "c", "zone": "Asia/Seoul", "rounds": rounds, "limits": [daily(40), one_a_day()]});
    api.post("/v1/campaigns", &campaign).expect_status(201);
    api
}

/// Returns the definition after a change.
#[track_caller]
fn change(api: &Api<'_>, body: &Value) -> Value {
    api.post(CHANGE, body).expect_status(200)["definition"].take()
}

#[track_caller]
fn expect_rejection(api: &Api<'_>, body: &Value, field: &str, words: &str) {
    let problem = api.post(CHANGE, body).expect_problem(422, "invalid_request");
    assert!(problem["field"] == field && problem["detail"].as_str().unwrap().contains(words), "{problem}");
}

#[test]
fn its_keys_and_what_it_counts_identify_a_limit() {
    let server = Server::start(&[]);
    let api = create(&server);

    let two_a_day = json!({"per": ["round", "user"], "max": 2, "counts": "units"});
    let of_wins = json!({"per": ["user", "round"], "max": 1, "counts": "wins"});
    let limits = change(&api, &json!({"add_limits": [of_wins], "set_limits": [two_a_day]}))["limits"].take();
    assert_eq!(limits, json!([daily(40), two_a_day, of_wins]));

    let removal =
        json!({"remove_limits": [{"per": ["round", "user"], "counts": "wins"}, {"per": ["user", "round"]}]});
    assert_eq!(change(&api, &removal)["limits"], json!([daily(40)]));
}

#[test]
fn a_raised_limit_keeps_one_a_day_in_a_running_event() {
    let server = Server::start(&["--test-clock-start=2060-05-03T11:00:00+09:00"]);
    let api = create(&server);
    api.claim("c", "kim").expect_status(201);

    assert_eq!(change(&api, &json!({"set_limits": [daily(60)]}))["limits"], json!([daily(60), one_a_day()]));
    api.advance(86_400);
    api.claim("c", "kim").expect_status(201);
}

#[test]
fn edits_of_holidays_keep_the_others_also_beside_new_rounds() {
    let server = Server::start(&[]);
    let api = create(&server);

    for _ in 0..2 {
        let added = change(&api, &json!({"add_holidays": ["2060-05-03"]}));
        assert_eq!(added["rounds"], rounds(&["2060-05-02", "2060-05-03", "2060-05-05"]));
    }

    let longer = json!({"daily": ["10:00"], "from": "2060-05-01", "days": 9});
    let changed = change(&api, &json!({"rounds": longer, "remove_holidays": ["2060-05-02", "2060-05-03"]}));
    assert_eq!(changed["rounds"]["except"], json!(["2060-05-05"]));
    assert_eq!(change(&api, &json!({"remove_holidays": ["2060-05-05"]}))["rounds"], longer);
}

#[test]
fn an_unclear_edit_is_rejected_at_its_field() {
    let server = Server::start(&[]);
    let api = create(&server);
    let day = ["2060-05-02"];
    let cases = [
        (json!({"remove_limits": [{"per": ["user"]}]}), "remove_limits", "no limit"),
        (json!({"remove_limits": [{"per": ["round"], "counts": "wins"}]}), "remove_limits", "no limit"),
        (json!({"remove_limits": [{"per": ["round"], "counts": "all"}]}), "remove_limits", "units or wins"),
        (json!({"set_limits": [{"per": ["day"], "max": 60}]}), "set_limits", r#"{"max":40,"per":["round"]}"#),
        (json!({"add_limits": [daily(60)]}), "add_limits", "--set-limit"),
        (json!({"set_limits": [{"max": 5}]}), "set_limits", "needs per"),
        (json!({"set_limits": [daily(1), daily(2)]}), "set_limits", "twice"),
        (json!({"set_limits": [daily(1)], "remove_limits": [{"per": ["round"]}]}), "set_limits", "twice"),
        (json!({"set_limits": [daily(1)], "limits": [daily(1), one_a_day()]}), "set_limits", "whole list"),
        (json!({"remove_holidays": ["2060-05-04"]}), "remove_holidays", "has 2060-05-02,2060-05-05"),
        (json!({"add_holidays": ["5 May"]}), "add_holidays", "Use dates"),
        (json!({"add_holidays": day, "remove_holidays": day}), "add_holidays", "one of them"),
        (json!({"add_holidays": day, "rounds": rounds(&day)}), "add_holidays", "whole list"),
        (json!({"add_holidays": day, "unset": ["rounds"]}), "add_holidays", "only daily rounds"),
    ];
    for (body, field, words) in cases {
        expect_rejection(&api, &body, field, words);
    }

    change(&api, &json!({"limits": [daily(40), daily(50), one_a_day()]}));
    expect_rejection(&api, &json!({"set_limits": [daily(60)]}), "set_limits", "several limits");
}

#[test]
fn only_a_request_with_the_revision_can_leave_something_out_of_a_list() {
    let server = Server::start(&[]);
    let api = create(&server);
    let no_holidays = json!({"daily": ["10:00"], "from": "2060-05-01", "days": 7});
    let cases = [
        (json!({"limits": [daily(60)]}), "limits", r#"--remove-limit '{"per":["user","round"]}'"#),
        (json!({"rounds": rounds(&["2060-05-02"])}), "rounds", "would lose 2060-05-05."),
        (json!({"rounds": no_holidays}), "rounds", "--remove-holiday 2060-05-02"),
    ];

    for (body, field, words) in cases {
        expect_rejection(&api, &body, field, words);
        let send = |tag| api.call("POST", CHANGE, &[("if-match", tag)], body.to_string().as_bytes());
        let shown = api.get("/v1/campaigns/c");
        send("*").expect_problem(422, "invalid_request");
        send("\"1\"").expect_problem(412, "changed_meanwhile");
        assert_eq!(send(shown.header("etag").unwrap()).expect_status(200)["definition"][field], body[field]);
    }
}

#[test]
fn a_list_can_leave_out_a_holiday_once_it_is_over_in_the_zone() {
    let server = Server::start(&["--test-clock-start=2060-05-02T23:00:00+09:00"]);
    let api = create(&server);
    let body = json!({"rounds": rounds(&["2060-05-05"])});

    expect_rejection(&api, &body, "rounds", "would lose 2060-05-02.");
    api.advance(2 * 3_600);
    change(&api, &body);
}

#[test]
fn the_retry_of_an_interrupted_removal_succeeds() {
    let mut server = Server::start(&[]);
    let body = json!({"remove_limits": [{"per": ["user", "round"]}], "remove_holidays": ["2060-05-02"]});
    let first = create(&server).post_with_key(CHANGE, "k", &body).expect_status(200);
    server.stop();
    forget_outcomes(server.folder());

    let restarted = Server::start_in(server.folder(), &[]);
    let api = Api::new(&restarted.address);
    assert_eq!(api.post_with_key(CHANGE, "k", &body).expect_status(200)["definition"], first["definition"]);
    api.post_with_key(CHANGE, "other", &body).expect_problem(422, "invalid_request");
}

#[test]
fn the_command_line_has_single_edits_and_its_lists_drop_nothing() {
    let server = Server::start(&[]);
    let (api, url) = (create(&server), server.url());
    let dibs = |flags: &str| {
        run_dibs(&Vec::from_iter(
            ["campaign", "change", "c", "--url", &url].into_iter().chain(flags.split(' ')),
        ))
    };

    assert!(expect_exit(&dibs(&format!("--days 9 --limits [{}]", daily(60))), 1).contains("--set-limit"));
    assert!(expect_exit(&dibs("--except 2060-05-03"), 1).contains("--add-holiday"));
    expect_exit(&dibs("--except 2060-05-03 --add-holiday 2060-05-04"), 2);

    let in_total = json!({"per": ["user"], "max": 3});
    let limits = format!("--set-limit {} --add-limit {in_total}", daily(60));
    expect_exit(&dibs(&format!(r#"{limits} --remove-limit {{"per":["round","user"]}}"#)), 0);
    expect_exit(&dibs("--days 9 --add-holiday 2060-05-08 --remove-holiday 2060-05-02"), 0);
    expect_exit(&dibs("--days 10"), 0);

    let definition = api.get("/v1/campaigns/c").json()["definition"].take();
    assert_eq!(definition["limits"], json!([daily(60), in_total]));
    assert_eq!(definition["rounds"]["except"], json!(["2060-05-05", "2060-05-08"]));
}
