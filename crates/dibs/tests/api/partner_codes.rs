//! A partner's code goes to one winner, and each unit has a code.

mod units;

use serde_json::{Value, json};

use crate::support::{
    contract::Api,
    http::Response,
    server::{Server, run_dibs},
};

fn import(api: &Api<'_>, id: &str, query: &str, codes: &str) -> Response {
    api.call("POST", &format!("/v1/campaigns/{id}/codes{query}"), &[], codes.as_bytes())
}

/// Creates a campaign with the codes `ID-1` to `ID-3`.
fn create(api: &Api<'_>, id: &str, more: &Value) {
    import(api, id, "", &format!("{id}-1\n{id}-2\n{id}-3")).expect_status(200);
    let mut body = json!({"id": id, "stock": 3, "imported_codes": true});
    body.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    api.post("/v1/campaigns", &body).expect_status(201);
}

fn unused(api: &Api<'_>, id: &str) -> Value {
    api.get(&format!("/v1/campaigns/{id}/codes")).expect_status(200)["codes"].take()
}

#[test]
fn a_code_of_a_winner_is_refused_whatever_became_of_its_coupon() {
    let server = Server::start(&[]);
    let api = Api::new(&server.address);
    for (id, step) in [
        ("won", "campaigns/won/pause"),
        ("used", "coupons/used-1/redeem"),
        ("cancelled", "coupons/cancelled-1/cancel"),
        ("closed", "campaigns/closed/close"),
    ] {
        create(&api, id, &json!({}));
        api.claim(id, "kim").expect_status(201);
        let body = if id == "used" { json!({"by": "till"}) } else { Value::Null };
        api.post(&format!("/v1/{step}"), &body).expect_status(200);
        for code in [format!("{id}-1"), format!("{}1", id.to_uppercase())] {
            let file = format!("번호\nNEW-1\n{code}\n");
            for query in ["?keep=shape&dry_run=true", "?keep=shape"] {
                let refusal = import(&api, "next", query, &file).expect_problem(409, "codes_in_use");
                assert_eq!(
                    json!([refusal["campaigns"], refusal["line"], refusal["cell"]]),
                    json!([[id], 3, code])
                );
                assert!(
                    refusal["detail"].as_str().unwrap().starts_with(&format!("winners of {id} have 1 of"))
                );
            }
            let preview =
                api.call("POST", "/v1/code-files?keep=shape", &[], file.as_bytes()).expect_status(200);
            assert_eq!(
                preview["in_use"],
                json!([{"campaign": id, "won": 1, "unused": 0, "first": {"line": 3, "code": code}}])
            );
        }
    }
    assert_eq!(import(&api, "next", "?allow_reuse=true", "NEW-1\nwon-1").expect_status(200)["imported"], 2);
    for id in ["next", "won"] {
        assert_eq!(
            import(&api, id, "", "won-1").expect_status(200)["imported"],
            0,
            "a repetition adds nothing"
        );
    }
}

#[test]
fn an_unused_code_is_refused_while_its_campaign_can_give_it_out() {
    let server = Server::start(&[]);
    let api = Api::new(&server.address);
    import(&api, "uncreated", "", "uncreated-3").expect_status(200);
    for (id, more) in [
        ("open", json!({})),
        ("draft", json!({"draft": true})),
        ("later", json!({"opens_at": "2099-01-01T00:00:00Z"})),
        ("soldout", json!({"stock": 1})),
        ("held", json!({"hold_seconds": 600})),
    ] {
        create(&api, id, &more);
    }
    api.claim("soldout", "kim").expect_status(201);
    api.claim("held", "kim").expect_status(201);
    api.post("/v1/campaigns/held/close", &Value::Null).expect_status(200);
    for id in ["uncreated", "open", "draft", "later", "soldout", "held"] {
        let code = format!("{id}-3");
        let refusal = import(&api, "next", "", &code).expect_problem(409, "codes_in_use");
        assert!(refusal["detail"].as_str().unwrap().starts_with(&format!("{id} can still give out 1 of")));
        import(&api, id, "/remove?accept=codes_missing", &code).expect_status(200);
        assert_eq!(import(&api, "next", "", &code).expect_status(200)["imported"], 1);
    }
}

#[test]
fn leftovers_of_an_ended_campaign_leave_its_list() {
    let server = Server::start(&["--test-clock"]);
    let api = Api::new(&server.address);
    create(&api, "closed", &json!({}));
    create(&api, "over", &json!({"rounds": {"every_seconds": 600, "count": 1}}));
    for id in ["closed", "over"] {
        api.claim(id, "kim").expect_status(201);
    }
    api.post("/v1/campaigns/closed/close", &Value::Null).expect_status(200);
    api.advance(700);
    for id in ["closed", "over"] {
        let file = format!("{id}-2");
        assert_eq!(import(&api, "next", "?dry_run=true", &file).expect_status(200)["moved"], 1);
        assert_eq!(unused(&api, id), json!([file, format!("{id}-3")]));
        assert_eq!(import(&api, "next", "", &file).expect_status(200)["moved"], 1);
        assert_eq!(unused(&api, id), json!([format!("{id}-3")]));
    }
    assert_eq!(unused(&api, "next"), json!(["closed-2", "over-2"]));
}

#[test]
fn only_one_of_simultaneous_imports_gets_the_codes() {
    let server = Server::start(&[]);
    let codes: String = (0..5_000).map(|number| format!("C-{number:04}\n")).collect();
    let mut statuses = std::thread::scope(|scope| {
        let (address, codes) = (&server.address, &codes);
        let start = |id| scope.spawn(move || import(&Api::new(address), id, "", codes).status);
        ["a", "b", "c", "d"].map(start).map(|thread| thread.join().unwrap())
    });
    statuses.sort_unstable();
    assert_eq!(statuses, [200, 409, 409, 409]);
}

#[test]
fn the_command_names_the_line_of_the_file_and_its_flag_allows_reuse() {
    let (server, folder) = (Server::start(&[]), tempfile::tempdir().unwrap());
    create(&Api::new(&server.address), "old", &json!({}));
    let (file, url) = (folder.path().join("codes.csv"), server.url());
    std::fs::write(&file, "no,code\n1,new-1\n\n2,new-2\n3,old-2\n").unwrap();
    let command = ["campaign", "import-codes", "new", file.to_str().unwrap(), "--column=code", "--url", &url];
    let refused = run_dibs(&command);
    let said = String::from_utf8_lossy(&refused.stderr);
    assert!(refused.status.code() == Some(1) && said.contains("old-2 in line 5"), "{said}");
    assert!(run_dibs(&[&command[..], &["--allow-reuse"]].concat()).status.success());
}

#[test]
fn all_doubts_come_at_once_and_each_answer_settles_its_own() {
    let server = Server::start(&[]);
    let api = Api::new(&server.address);
    let file = "STARBUCKS5000\n7KQ2-M9XW\nP3ZD-8RNV\n7kq2m9xw\nValid for 30 days\n";
    let asked = import(&api, "c", "", file).expect_problem(422, "invalid_request");
    let doubts = json!([
        {"reason": "not_a_code", "name": "not_a_code", "count": 1, "line": 5, "cell": "Valid for 30 days", "can_keep": false},
        {"reason": "duplicate", "name": "duplicate", "count": 1, "line": 4, "cell": "7kq2m9xw", "can_keep": true},
        {"reason": "shape", "name": "shape:1", "count": 1, "line": 1, "cell": "STARBUCKS5000", "can_keep": true},
    ]);
    assert_eq!(asked["doubts"], doubts);
    assert!(asked["detail"].as_str().unwrap().ends_with("?drop=shape:1 or ?keep=shape:1"), "{asked}");

    let asked = import(&api, "c", "?drop=not_a_code,duplicate", file).expect_status(422);
    assert_eq!(asked["doubts"], json!([doubts[2]]));
    import(&api, "c", "?drop=not_a_code,duplicate,shape:1", file).expect_status(200);
    assert_eq!(unused(&api, "c"), json!(["7KQ2-M9XW", "P3ZD-8RNV"]));

    let former = import(&api, "c", "?as_is=true", file).expect_status(422);
    assert!(former["detail"].as_str().unwrap().contains("keep"), "{former}");
}

#[test]
fn the_command_takes_answers_and_removes_what_was_kept() {
    let (server, folder) = (Server::start(&[]), tempfile::tempdir().unwrap());
    let api = Api::new(&server.address);
    let (file, url) = (folder.path().join("codes.txt"), server.url());
    // The title of the second column is "핀" in CP949.
    std::fs::write(
        &file,
        b"no\t\xc7\xc9\tprice\n1\tA-1\t5,000\n2\tA-2\t5,000\n3\tA-30\t5,000\n4\tSUM9999\t5,000\n",
    )
    .unwrap();
    let run = |command: &str, flags: &str| {
        let start = ["campaign", command, "c", file.to_str().unwrap(), "--column=2", "--url", &url];
        let output = run_dibs(&Vec::from_iter(start.into_iter().chain(flags.split_whitespace())));
        (output.status.code().unwrap(), String::from_utf8_lossy_owned(output.stderr))
    };
    for (flags, status, expected) in [
        ("", 1, "--separator tab or --separator comma"),
        ("--separator tab --keep shape:4", 1, "--drop shape:5 or --keep shape:5"),
        ("--separator tab --keep shapes", 2, "no doubt"),
        ("--as-is", 2, "--keep or --drop"),
        ("--separator tab --keep shape:4 --drop shape:5", 0, "Assumed encoding: EUC-KR"),
    ] {
        let (exit, said) = run("import-codes", flags);
        assert!(exit == status && said.contains(expected), "{flags}: {exit} {said}");
    }
    assert_eq!(unused(&api, "c"), json!(["A-1", "A-2", "A-30"]));
    assert_eq!(run("remove-codes", "--separator tab --yes").0, 0);
    assert_eq!(unused(&api, "c"), json!([]));
}

#[test]
fn no_route_combines_imported_codes_with_quantities() {
    let server = Server::start(&[]);
    let api = Api::new(&server.address);
    create(&api, "later", &json!({"draft": true}));
    let pairs = |id| json!({"id": id, "stock": 3, "imported_codes": true, "draft": true, "max_quantity": 2});
    for (path, body) in [
        ("", pairs("new")),
        ("/new/apply", pairs("new")),
        ("/later/apply", pairs("later")),
        ("/later/change", json!({"max_quantity": 2})),
    ] {
        for query in ["?dry_run=true", ""] {
            let refusal = api
                .post(&format!("/v1/campaigns{path}{query}"), &body)
                .expect_problem(422, "invalid_request");
            assert_eq!(refusal["field"], "max_quantity");
        }
    }
}
