//! The units and the codes that a standby keeps for wins that its copy may lack.

use serde_json::{Value, json};

use crate::support::{
    broker::expect_exit,
    checks::{Kind, check, create_campaign},
    commands::back_up,
    contract::Api,
    ledger::wait_for_exact_ledger,
    server::{Server, run_dibs},
};

#[test]
fn recovered_reservations_that_end_keep_their_units_until_the_missing_wins_are_lowered() {
    for (before, after) in (0..3).flat_map(|before| (0..3).map(move |after| (before, after))) {
        let (first, folder) = (Server::start(&["--test-clock"]), tempfile::tempdir().unwrap());
        let (api, copy) = (Api::new(&first.address), folder.path().join("copy"));
        api.post("/v1/campaigns", &json!({ "id": "c", "stock": 3, "hold_seconds": 60 })).expect_status(201);
        back_up(&first, &copy);
        let receipts =
            ["kim", "park", "choi"].map(|user| api.claim("c", user).expect_status(201)["receipt"].take());
        let second = Server::start_in(&copy, &["--test-clock", "--missing-wins", &before.to_string()]);
        let api = Api::new(&second.address);
        second.wait_for_ledger();
        api.post("/v1/take-over/receipts", &json!({ "receipts": receipts })).expect_status(200);
        api.advance(61);
        api.claim("c", "lee").expect_problem(409, "sold_out");
        api.post("/v1/campaigns/c/resume", &json!({ "missing_wins": after })).expect_status(200);
        let status = if after < before { 201 } else { 409 };
        assert_eq!(api.claim("c", "lee").status, status, "from {before} to {after}");
    }
}

#[test]
fn the_receipt_of_a_reservation_says_that_it_restores_no_payment() {
    let (first, folder) = (Server::start(&["--test-clock"]), tempfile::tempdir().unwrap());
    let (api, copy) = (Api::new(&first.address), folder.path().join("copy"));
    api.post("/v1/campaigns", &json!({ "id": "c", "stock": 3, "hold_seconds": 60 })).expect_status(201);
    let receipt = |user| api.claim("c", user).expect_status(201)["receipt"].take();
    let (paid, copied) = (receipt("kim"), receipt("lee"));
    api.post("/v1/campaigns/c/claims/kim/confirm", &json!({"order": "A-1"})).expect_status(200);
    back_up(&first, &copy);
    let request = json!({ "receipts": [paid, copied, receipt("park")] });
    let second = Server::start_in(&copy, &["--test-clock"]);
    let api = Api::new(&second.address);
    api.post("/v1/campaigns/c/resume", &json!({"missing_wins": 1})).expect_status(200);
    for (seconds, query, advice) in
        [(1, "?dry_run=true", "confirm it"), (1, "", "confirm it"), (61, "", "has expired")]
    {
        api.advance(seconds);
        let answer = api.post(&format!("/v1/take-over/receipts{query}"), &request).expect_status(200);
        assert_eq!(answer.to_string().matches(advice).count(), 2, "{answer}");
    }
}

#[test]
fn a_code_that_a_lost_win_may_have_is_imported_only_after_its_removal() {
    let send = |api: &Api<'_>, path: &str, body: &str| {
        api.call("POST", &format!("/v1/campaigns{path}"), &[], body.as_bytes())
    };
    let (codes, definition) =
        ("PARTNER-A1\nPARTNER-A2\n", json!({"id": "c", "stock": 2, "imported_codes": true}));
    for is_created in [true, false] {
        let (first, copy) = (Server::start(&[]), tempfile::tempdir().unwrap());
        let api = Api::new(&first.address);
        send(&api, "/c/codes", codes).expect_status(200);
        if is_created {
            api.post("/v1/campaigns", &definition).expect_status(201);
        }
        back_up(&first, &copy.path().join("data"));
        let standby = Server::start_in(&copy.path().join("data"), &[]);
        let api = Api::new(&standby.address);
        assert_eq!(api.get("/v1/campaigns/c/codes").expect_status(200)["unused"], 0);
        send(&api, "/c/codes", codes).expect_problem(409, "codes_in_use");
        if is_created {
            api.post("/v1/campaigns/c/resume", &json!({"missing_wins": 0}))
                .expect_problem(422, "codes_missing");
        } else {
            api.post("/v1/campaigns", &definition).expect_status(201);
        }
        send(&api, "/c/codes", "WRONG-1\nWRONG-2\n").expect_status(200);
        for path in ["/c/codes/remove?all=true&dry_run=true", "/c/codes/remove?all=true"] {
            let removal = send(&api, &format!("{path}&accept=codes_missing"), "");
            assert_eq!(removal.expect_status(200)["removed"], 2, "{path}");
        }
        for path in ["/c/codes", "/other/codes"] {
            send(&api, path, codes).expect_problem(409, "codes_in_use");
        }
        send(&api, "/c/codes/remove", codes).expect_status(200);
        send(&api, "/other/codes", codes).expect_status(200);
    }
}

#[test]
fn the_flag_for_missing_wins_keeps_no_units_of_a_campaign_whose_first_win_is_still_to_come() {
    let (first, folder) = (Server::start(&[]), tempfile::tempdir().unwrap());
    let (api, copy) = (Api::new(&first.address), folder.path().join("copy"));
    let now = jiff::Timestamp::now().to_string();
    for definition in [
        json!({ "id": "open", "stock": 5 }),
        json!({ "id": "summer", "stock": 5, "opens_at": "2099-01-01T00:00:00Z" }),
        json!({ "id": "draft", "stock": 5, "draft": true }),
        json!({ "id": "draw", "stock": 5, "opens_at": now, "draw_seconds": 3_600 }),
    ] {
        api.post("/v1/campaigns", &definition).expect_status(201);
    }
    back_up(&first, &copy);
    let second = Server::start_in(&copy, &["--missing-wins", "2"]);
    second.wait_for_ledger();
    let api = Api::new(&second.address);
    assert_eq!(
        api.get("/v1/take-over").json()["campaigns"],
        json!([{ "id": "open", "waits": false, "may_be_missing": 5, "withheld": 2, "missing_codes": 0 }])
    );

    assert_eq!(check(&second, "summer", Kind::SomeWithheld), Value::Null);
    for (units, kind) in [(4, Kind::SomeWithheld), (5, Kind::Withheld)] {
        api.post("/v1/campaigns/summer/resume", &json!({ "missing_wins": units })).expect_status(200);
        assert_eq!(check(&second, "summer", kind)["value"]["count"], units);
    }
}

#[test]
fn resume_with_missing_wins_warns_of_lost_payments_and_of_second_wins() {
    let (first, folder) = (Server::start(&[]), tempfile::tempdir().unwrap());
    let copy = folder.path().join("copy");
    create_campaign(&first);
    back_up(&first, &copy);
    let second = Server::start_in(&copy, &["--missing-wins", "0"]);
    second.wait_for_ledger();
    let resumed = run_dibs(&["campaign", "resume", "summer", "--missing-wins", "1", "--url", &second.url()]);
    let warning = String::from_utf8_lossy(&resumed.stderr);
    assert!(resumed.status.success(), "{warning}");
    assert!(
        warning.contains("confirm the paid ones") && warning.contains("can otherwise win again"),
        "{warning}"
    );
}

#[test]
fn an_ended_campaign_grants_neither_the_code_nor_the_unit_of_a_lost_grant() {
    let grant = |api: &Api<'_>, id: &str, user: &str| {
        api.post(&format!("/v1/campaigns/{id}/grants"), &json!({ "user": user, "grant_reason": "complaint" }))
    };
    let (first, folder) = (Server::start(&[]), tempfile::tempdir().unwrap());
    let (api, copy) = (Api::new(&first.address), folder.path().join("copy"));
    let ids = ["closed", "over", "partner"];
    api.call("POST", "/v1/campaigns/partner/codes", &[], b"CODE-1\nCODE-2\n").expect_status(200);
    for id in ids {
        let campaign = json!({ "id": id, "stock": 2, "imported_codes": id == "partner" });
        api.post("/v1/campaigns", &campaign).expect_status(201);
        let end = json!({ "closes_at": jiff::Timestamp::now().to_string() });
        let (action, body) = if id == "over" { ("change", end) } else { ("close", Value::Null) };
        api.post(&format!("/v1/campaigns/{id}/{action}"), &body).expect_status(200);
    }
    back_up(&first, &copy);
    let lost = ids.map(|id| grant(&api, id, "kim").expect_status(200)["coupon"].take());

    let second = Server::start_in(&copy, &[]);
    second.wait_for_ledger();
    let api = Api::new(&second.address);
    api.post("/v1/campaigns/over/change", &json!({ "closes_at": null }))
        .expect_problem(409, "wins_may_be_missing");
    for (id, lost) in ids.into_iter().zip(lost) {
        let rejection = grant(&api, id, "lee").expect_problem(409, "wins_may_be_missing");
        assert!(rejection["detail"].as_str().unwrap().contains("--missing-wins"), "{rejection}");
        let resumed = api.post(&format!("/v1/campaigns/{id}/resume"), &json!({ "missing_wins": 1 }));
        assert_eq!(resumed.expect_status(200)["state"], "closed");
        if id == "partner" {
            assert_ne!(grant(&api, id, "lee").status, 200, "Kim can have either code");
            api.call("POST", "/v1/campaigns/partner/codes", &[], b"CODE-3\n").expect_status(200);
        }
        assert_ne!(grant(&api, id, "lee").expect_status(200)["coupon"]["code"], lost["code"]);
        grant(&api, id, "park").expect_problem(409, "sold_out");
        api.post("/v1/take-over/receipts", &json!({ "receipts": [lost["receipt"]] })).expect_status(200);
        let recovered = api.get(&format!("/v1/campaigns/{id}/claims/kim")).expect_status(200);
        assert_eq!(recovered["code"], lost["code"]);
    }
    assert_eq!(wait_for_exact_ledger(&api)["rows"], 6);
}

#[test]
fn commands_say_what_a_restore_means_for_an_ended_campaign() {
    let (first, folder) = (Server::start(&[]), tempfile::tempdir().unwrap());
    let (api, copy) = (Api::new(&first.address), folder.path().join("copy"));
    api.call("POST", "/v1/campaigns/old/codes", &[], b"CODE-1\nCODE-2\nCODE-3\n").expect_status(200);
    api.post("/v1/campaigns", &json!({ "id": "old", "stock": 2, "imported_codes": true })).expect_status(201);
    api.post("/v1/campaigns/old/close", &Value::Null).expect_status(200);
    back_up(&first, &copy);
    let lost = api
        .post("/v1/campaigns/old/grants", &json!({ "user": "kim", "grant_reason": "complaint" }))
        .expect_status(200);

    let second = Server::start_in(&copy, &[]);
    second.wait_for_ledger();
    let expect = |args: &[&str], text: &str| {
        let output = run_dibs(&[args, &["--url", &second.url()]].concat());
        let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(printed.contains(text), "{args:?}: {printed}");
        printed
    };
    let file = |name: &str, text: &str| {
        let path = folder.path().join(name);
        std::fs::write(&path, text).unwrap();
        path.to_str().unwrap().to_owned()
    };
    let receipts = file("receipts", lost["coupon"]["receipt"].as_str().unwrap());
    expect(&["campaign", "show", "old"], "grants_paused");
    expect(&["campaign", "resume", "old"], "Grants are still paused");
    expect(&["take-over", "receipts", &receipts], "dibs campaign resume old --missing-wins N");
    let (granted, unused) = (file("granted", "CODE-1\n"), file("unused", "CODE-3\n"));
    expect(&["campaign", "remove-codes", "old", "--all"], "0 codes removed");
    expect(&["campaign", "import-codes", "next", &granted], "dibs campaign remove-codes old FILE");
    expect(&["campaign", "remove-codes", "old", &unused], "removed");
    expect(&["campaign", "import-codes", "next", &unused], "1 codes imported, 1 in all");
    let resumed =
        expect(&["campaign", "resume", "old", "--missing-wins", "1"], "removes the unused imported codes");
    assert!(!resumed.contains("paused"), "{resumed}");
    expect(&["take-over", "receipts", &receipts], "1 wins recovered");
    expect(&["campaign", "winners", "old"], "CODE-1");
}

#[test]
fn a_campaign_that_the_backup_lacks_waits_until_the_recovery_ends() {
    for flags in [&[][..], &["--missing-wins", "1"]] {
        let (first, folder) = (Server::start(&["--partitions", "2"]), tempfile::tempdir().unwrap());
        let copy = folder.path().join("copy");
        back_up(&first, &copy);
        Server::start_in(&copy, flags).stop();
        let second = Server::start_in(&copy, &[]);
        second.wait_for_ledger();
        let api = Api::new(&second.address);
        let run = |line: &str| {
            let line = format!("{line} --url {}", second.url());
            expect_exit(&run_dibs(&Vec::from_iter(line.split(' '))), 0).0
        };
        let create =
            |definition: Value| api.post("/v1/campaigns", &definition).expect_status(201)["state"].take();
        assert!(run("take-over show").contains("Whole campaigns may be lost"));

        let file = folder.path().join("a.json");
        std::fs::write(&file, r#"{"id": "a", "stock": 2}"#).unwrap();
        let applied = run(&format!("campaign apply {}", file.display()));
        assert!(applied.contains("a: created, and paused by the restore"), "{applied}");
        assert_eq!(api.get("/v1/campaigns/a").json()["state"], "paused");
        run("campaign resume a --missing-wins 1");
        let rounds = json!({"every_seconds": 3_600, "count": 2});
        let limits = json!([{"per": ["round"], "max": 2}]);
        assert_eq!(create(json!({"id": "b", "rounds": rounds, "limits": limits})), "paused");
        create(json!({"id": "d", "stock": 2, "draft": true}));
        run("campaign publish d");
        assert_eq!(api.claim("d", "kim").json()["verdict"], "paused");

        run("take-over resume --missing-wins 1");
        for id in ["a", "b", "d"] {
            assert_eq!(["kim", "lee"].map(|user| api.claim(id, user).status), [201, 409], "{id}");
        }
        let shown = run("take-over show");
        assert!(shown.contains("The recovery has ended") && !shown.contains("The steps"), "{shown}");
        for id in ["e", "f", "g"] {
            assert_eq!(create(json!({"id": id, "stock": 2})), "open");
        }
    }
}

#[test]
fn the_flag_for_missing_wins_resumes_no_campaign_whose_payments_may_be_lost() {
    let first = Server::start(&[]);
    let api = Api::new(&first.address);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 5, "hold_seconds": 600})).expect_status(201);
    api.claim("c", "kim").expect_status(201);

    for (missing_wins, state) in [("1", "paused"), ("0", "open")] {
        let folder = tempfile::tempdir().unwrap();
        let copy = folder.path().join("copy");
        back_up(&first, &copy);
        let second = Server::start_in(&copy, &["--missing-wins", missing_wins]);
        let api = Api::new(&second.address);
        assert_eq!(api.get("/v1/campaigns/c").json()["state"], state);
        assert_eq!(api.post("/v1/campaigns", &json!({"id": "new", "stock": 1})).json()["state"], state);
    }
}

#[test]
fn a_campaign_that_is_created_again_repeats_no_code_and_no_rank() {
    let import =
        |api: &Api<'_>, codes: &str| api.call("POST", "/v1/campaigns/gift/codes", &[], codes.as_bytes());
    let apply = |api: &Api<'_>, id: &str, query: &str| {
        let definition = json!({"id": id, "stock": 2, "imported_codes": id != "own"});
        api.post(&format!("/v1/campaigns/{id}/apply{query}"), &definition).expect_status(200)
    };
    let (first, folder) = (Server::start(&[]), tempfile::tempdir().unwrap());
    let (api, copy) = (Api::new(&first.address), folder.path().join("copy"));
    let (ids, old_codes) = (["gift", "own"], "GIFT-1\nGIFT-2\n");
    back_up(&first, &copy);
    import(&api, old_codes).expect_status(200);
    let lost = ids.map(|id| {
        assert_eq!(apply(&api, id, "")["opens_now"], true);
        api.claim(id, "kim").expect_status(201)
    });

    let second = Server::start_in(&copy, &[]);
    second.wait_for_ledger();
    let api = Api::new(&second.address);
    import(&api, old_codes).expect_status(200);
    let planned = api.post("/v1/campaigns?dry_run=true", &json!({"id": "own", "stock": 2}));
    assert_eq!(planned.json()["state"], "paused");
    for id in ["gift", "own", "without-codes"] {
        for query in ["?dry_run=true", ""] {
            let applied = apply(&api, id, query);
            assert_eq!([&applied["opens_now"], &applied["paused_by_restore"]], [false, true], "{id}{query}");
            assert!(!applied.to_string().contains("at once"), "{applied}");
        }
    }
    import(&api, old_codes).expect_problem(409, "codes_in_use");

    let resume = |id: &str| api.post(&format!("/v1/campaigns/{id}/resume"), &json!({"missing_wins": 1}));
    let rejection = resume("gift").expect_problem(422, "codes_missing");
    assert!(rejection.to_string().contains("The codes must be new"), "{rejection}");
    import(&api, "NEW-1\n").expect_status(200);
    for (id, lost) in ids.into_iter().zip(lost) {
        apply(&api, id, "");
        let outcome = api.post("/v1/take-over/receipts", &json!({"receipts": [lost["receipt"]]})).json();
        assert!(outcome.to_string().contains("still counts in --missing-wins"), "{outcome}");
        resume(id).expect_status(200);
        let won = api.claim(id, "lee").expect_status(201);
        assert!(won["code"] != lost["code"] && won["rank"].as_u64() > Some(2), "{won}");
        assert_eq!(won["code"] == "NEW-1", id == "gift");
        api.claim(id, "park").expect_problem(409, "sold_out");
    }
    import(&api, old_codes).expect_problem(409, "codes_in_use");
    wait_for_exact_ledger(&api);
}

#[test]
fn the_flag_for_missing_wins_does_not_count_an_earlier_restore() {
    let (first, folder) = (Server::start(&[]), tempfile::tempdir().unwrap());
    let (api, copy) = (Api::new(&first.address), folder.path().join("copy"));
    let ids = ["counted", "uncounted"];
    for id in ids {
        api.post("/v1/campaigns", &json!({"id": id, "stock": 2})).expect_status(201);
    }
    back_up(&first, &copy);
    let second = Server::start_in(&copy, &[]);
    let api = Api::new(&second.address);
    api.post("/v1/campaigns/counted/resume", &json!({"missing_wins": 1})).expect_status(200);

    let later_copy = folder.path().join("later");
    back_up(&second, &later_copy);
    let third = Server::start_in(&later_copy, &["--missing-wins", "0"]);
    third.wait_for_ledger();
    let api = Api::new(&third.address);
    assert_eq!(ids.map(|id| api.claim(id, "kim").json()["verdict"].take()), ["won", "paused"]);
    assert_eq!(api.get("/v1/take-over").json()["awaits_count"], true);
}
