//! `dibs serve --test-clock`. No test here waits for anything but the call that moves the clock.

use std::{fs, path::Path};

use serde_json::{Value, json};

use crate::support::{
    commands::{back_up, erase, expect_exit, produce, refused_start, run_json},
    contract::{Api, Coverage},
    server::{ACCEPT_SHARED_STOCK, ADMIN_KEY, Server, fixture, run_dibs},
    tokens::{claim, hs256, token, valid_claims},
};

const HOUR: i64 = 3_600;
const DAY: i64 = 24 * HOUR;
const IN_THE_PAST: &str = "--test-clock-start=2024-05-01T09:00:00+09:00";

/// Reads the ledger at once, because these tests check that the clock has waited for it.
fn select(server: &Server, sql: &str) -> Vec<String> {
    let ledger = rusqlite::Connection::open(server.folder().join("ledger.db")).unwrap();
    let mut statement = ledger.prepare(sql).unwrap();
    statement.query_map([], |row| row.get(0)).unwrap().map(Result::unwrap).collect()
}

pub(crate) fn check_answers(coverage: &Coverage) {
    let real = Server::start(&[]);
    let api = Api::with_coverage(&real.address, coverage);
    assert_eq!(api.get("/v1/clock").expect_status(200)["test_clock"], false);
    assert_eq!(api.get("/readyz").text(), "ready\n");
    api.post("/v1/clock/advance", &json!({"seconds": 1})).expect_problem(409, "no_test_clock");

    let server = Server::start(&["--test-clock"]);
    let api = Api::with_coverage(&server.address, coverage);
    let advance = |body: Value| api.post("/v1/clock/advance", &body);
    for _ in 0..2 {
        let moved = advance(json!({"to": "2090-01-01T09:00:00+09:00"})).expect_status(200);
        assert!(moved["now"].as_str().unwrap().starts_with("2090-01-01T00:0"), "{moved}");
        assert_eq!((&moved["test_clock"], &moved["waiting_coupons"]), (&json!(true), &json!(0)));
    }
    assert!(api.get("/readyz").text().starts_with("ready\ntest clock: 2090-01-01T00:0"));
    let wrong = [
        json!({}),
        json!({"seconds": -1}),
        json!({"seconds": 1, "to": "2091-01-01T00:00:00Z"}),
        json!({"days": 1}),
        json!({"to": "tomorrow"}),
        json!({"to": "2089-12-31T23:00:00Z"}),
        json!({"to": "3000-01-01T00:00:00Z"}),
    ];
    for body in wrong {
        advance(body).expect_problem(422, "invalid_request");
    }
    server.ledger().execute_batch("ALTER TABLE waiting_coupons RENAME TO elsewhere").unwrap();
    let problem = advance(json!({"seconds": DAY})).expect_problem(503, "not_finished");
    let detail = problem["detail"].as_str().unwrap();
    assert!(detail.contains("the ledger") && detail.contains(r#"{"to":"2090-01-02T00:0"#), "{detail}");
    assert!(api.time_in(0).starts_with("2090-01-01"), "the clock moved without its ledger");
}

#[test]
fn a_reservation_that_begins_on_the_way_ends_on_the_way() {
    let server = Server::start(&["--test-clock"]);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 1, "hold_seconds": HOUR, "waitlist": 9}))
        .expect_status(201);
    let users = ["a", "b", "c", "d", "e"];
    for user in users {
        assert!(api.claim("c", user).status < 300);
    }
    let claim_of = |user: &str| api.get(&format!("/v1/campaigns/c/claims/{user}")).expect_status(200);
    api.advance(3 * HOUR + HOUR / 2);
    let states = users.map(|user| claim_of(user)["state"].clone());
    assert_eq!(json!(states), json!(["expired", "expired", "expired", "held", null]));
    api.post("/v1/clock/advance", &json!({"to": claim_of("d")["confirm_by"]})).expect_status(200);
    assert_eq!([&claim_of("d")["state"], &claim_of("e")["state"]], ["expired", "held"]);
}

/// Every combination of the settings that act by the time. Times that count from a press are whole hours, and
/// all others half hours.
fn timed_campaigns(api: &Api<'_>) -> Vec<Value> {
    let at = |hours: i64| api.time_in(hours * HOUR + HOUR / 2);
    let schedules = [
        json!({}),
        json!({"closes_at": at(2)}),
        json!({"opens_at": at(5), "closes_at": at(30)}),
        json!({"rounds": {"at": [at(-1), at(3), at(26), at(50)]}}),
        // It is created between two rounds.
        json!({"rounds": {"at": [at(-9), at(4), at(40)], "open_seconds": HOUR}}),
    ];
    let reservations = [json!({}), json!({"hold_seconds": HOUR}), json!({"hold_seconds": 7 * HOUR})];
    let validities = [
        json!({}),
        json!({"valid_days": 2, "remind_days": 1}),
        json!({"valid_days": 1, "unused_coupons": "return"}),
        json!({"valid_until": at(70), "remind_days": 1}),
    ];
    let mut campaigns = vec![json!({"stock": 2, "waitlist": 9})];
    for options in [&schedules[..], &reservations, &validities] {
        let combine = |campaign: &Value, option: &Value| {
            let fields = [campaign, option].into_iter().flat_map(|part| part.as_object().unwrap().clone());
            Value::Object(fields.collect())
        };
        campaigns = campaigns.iter().flat_map(|c| options.iter().map(|option| combine(c, option))).collect();
    }
    campaigns
}

/// Lets four days pass in steps of this size. Returns the events and the coupons of the ledger.
fn pass_four_days(step: i64) -> (Vec<String>, Vec<String>) {
    let server =
        Server::start(&[ACCEPT_SHARED_STOCK, "--test-clock", "--events", "off", "--partitions", "2"]);
    let api = Api::new(&server.address);
    for (number, mut campaign) in timed_campaigns(&api).into_iter().enumerate() {
        let id = format!("c{number}");
        campaign["id"] = id.clone().into();
        api.post("/v1/campaigns", &campaign).expect_status(201);
        for user in 0..6 {
            api.claim(&id, &format!("u{user}"));
        }
    }
    // The clock also runs by itself, so the end is far from every due time.
    api.advance(HOUR / 4);
    (0..4 * DAY / step).for_each(|_| api.advance(step));
    let events = "SELECT aggregateid || ' ' || type || ' ' || coalesce(payload ->> 'user', payload ->> 'round', '') FROM outbox ORDER BY 1";
    let coupons = "SELECT campaign_id || ' ' || user_id || ' ' || status FROM coupons ORDER BY 1";
    let found = (select(&server, events), select(&server, coupons));
    assert_eq!(api.audit()["exact"], true);
    found
}

#[test]
fn one_long_step_has_the_result_of_many_short_ones_for_every_timed_setting() {
    let (events, coupons) = pass_four_days(4 * DAY);
    for kind in ["opened", "closed", "round_opened", "round_closed", "promoted", "expired", "expiring"] {
        assert!(
            events.iter().any(|event| event.contains(&format!(" {kind} "))),
            "no event {kind}: {events:?}"
        );
    }
    assert_eq!((events, coupons), pass_four_days(HOUR / 2));
}

#[test]
fn a_saga_times_out_and_its_coupon_goes_to_the_next_user() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("sagas.toml");
    let definition = r#"
        [saga.fulfil]
        start = { topic = "dibs.coupons", type = "issued", campaigns.field = "campaign", grants = true, replacements = true }
        reply.success.field = "ok"
        step = [{ name = "charge", command = "payments.commands", compensate = false, timeout = "1h", retries = 1 }]
        failed = { coupon = "cancel" }
    "#;
    fs::write(&file, definition).unwrap();
    for clock in ["--test-clock", IN_THE_PAST] {
        let server = Server::start(&[clock, "--sagas", file.to_str().unwrap()]);
        let api = Api::new(&server.address);
        api.post("/v1/campaigns", &json!({"id": "c", "stock": 1, "waitlist": 9})).expect_status(201);
        for user in ["a", "b", "c", "d"] {
            assert!(api.claim("c", user).status < 300);
        }
        // Each saga waits for two attempts.
        api.advance(5 * HOUR);
        let coupons = select(&server, "SELECT user_id || ' ' || status FROM coupons ORDER BY 1");
        assert_eq!(coupons, ["a cancelled", "b cancelled", "c issued"]);
        assert_eq!(api.get("/v1/sagas?state=running").expect_status(200)["matching"], 1);
    }
}

#[test]
fn records_of_an_intake_topic_are_claims_before_the_clock_moves_on() {
    let mut server = Server::start(&["--test-clock", "--kafka-listen", "127.0.0.1:0"]);
    let (kafka, api) = (server.kafka_address(), Api::new(&server.address));
    api.advance(30 * DAY);
    let campaign = json!({"id": "c", "stock": 5, "intake_topic": "presses", "closes_at": api.time_in(HOUR)});
    api.post("/v1/campaigns", &campaign).expect_status(201);
    produce(&kafka, "presses", "k\tkim\nk\tlee\n");
    api.advance(DAY);
    assert_eq!(select(&server, "SELECT user_id FROM coupons ORDER BY 1"), ["kim", "lee"]);
}

#[test]
fn repeated_presses_are_counted_when_the_clock_has_moved() {
    let server = Server::start(&["--test-clock"]);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 1})).expect_status(201);
    for user in ["kim", "lee", "lee", "lee"] {
        api.claim("c", user);
    }
    api.advance(11);
    assert_eq!(api.get("/v1/campaigns/c/presses?user=lee").expect_status(200)["presses"][0]["count"], 3);
}

#[test]
fn tokens_of_users_keep_the_real_time_and_commands_follow_the_clock() {
    let secret = fixture("hs256.txt");
    let server = Server::start(&[
        "--test-clock",
        "--admin-key",
        ADMIN_KEY,
        "--jwt-user-claim=sub",
        "--jwt-hmac-secret-file",
        &secret,
    ]);
    let (url, api) = (server.url(), Api::new(&server.address));
    api.advance(400 * DAY);
    api.post("/v1/campaigns", &json!({"id": "c", "customers_claim": true, "stock": 1})).expect_status(201);
    claim(&api, &token("HS256", &valid_claims("kim"), &hs256())).expect_status(201);

    let dibs =
        |args: &[&str]| run_json(&[args, &["--json", "--url", &url, "--admin-key", ADMIN_KEY]].concat());
    let earlier = api.time_in(0);
    let key = dibs(&["key", "create", "till", "--role", "till", "--expires-in", "1h"]);
    let daily = dibs(&[
        "campaign", "create", "d", "--stock", "1", "--daily", "10:00", "--days", "1", "--zone", "UTC",
    ]);
    dibs(&["campaign", "create", "e", "--stock", "1", "--opens-at", &api.time_in(DAY)]);
    let opened = dibs(&["campaign", "change", "e", "--opens-at", "now", "--yes"]);
    for time in [&key["expires_at"], &daily["opens_at"], &opened["opens_at"]] {
        assert!(time.as_str().unwrap() >= &*earlier, "{time} is before {earlier}");
    }
}

#[test]
fn the_clock_survives_a_crash_an_erasure_and_a_restore() {
    let folders = tempfile::tempdir().unwrap();
    let (data, copy) = (folders.path().join("data"), folders.path().join("copy"));
    let start = |folder: &Path| {
        let server = Server::start_in(folder, &["--test-clock"]);
        let api = Api::new(&server.address);
        (server, api)
    };
    let (server, api) = start(&data);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 9, "closes_at": api.time_in(DAY)}))
        .expect_status(201);
    api.claim("c", "kim").expect_status(201);
    api.advance(100 * DAY);
    let reached = api.now();
    back_up(&server, &copy);
    drop(server);
    erase(&data, &["--after-days", "90"], 0);
    let (server, api) = start(&data);
    api.get("/v1/campaigns/c/claims/kim").expect_problem(404, "no_claim");
    erase(server.folder(), &["--user", "lee"], 0);
    server.wait_until_ready();
    assert!(api.now() >= reached);
    assert!(start(&copy).1.now() >= reached);
}

#[test]
fn an_event_of_the_past_runs_with_tokens_of_the_present() {
    let secret = fixture("hs256.txt");
    let login = ["--jwt-user-claim=sub", "--jwt-hmac-secret-file", &secret];
    let server = Server::start(&[&[IN_THE_PAST, "--admin-key", ADMIN_KEY], &login[..]].concat());
    let (url, api) = (server.url(), Api::new(&server.address));

    // The command takes the first day from the server's clock.
    let create = "campaign create c --json --daily 18:00 --days 2 --zone Asia/Seoul --customers-claim";
    let rest = ["--limits", r#"[{"per":["round"],"max":1}]"#, "--url", &url, "--admin-key", ADMIN_KEY];
    let created = run_json(&Vec::from_iter(create.split(' ').chain(rest)));
    assert_eq!(created["opens_at"], "2024-05-01T09:00:00.000Z");

    let kim = token("HS256", &valid_claims("kim"), &hs256());
    claim(&api, &kim).expect_status(425);
    api.advance(10 * HOUR);
    claim(&api, &kim).expect_status(201);
    api.advance(0);
    assert_eq!(select(&server, "SELECT user_id FROM coupons"), ["kim"]);
}

#[test]
fn a_restart_continues_a_clock_that_has_started_in_the_past() {
    let folder = tempfile::tempdir().unwrap();
    let today = |server: &Server| Api::new(&server.address).time_in(0)[..10].to_owned();
    let start = |flag| Server::start_in(folder.path(), &[flag]);

    drop(start(IN_THE_PAST));
    let server = start("--test-clock");
    assert_eq!(today(&server), "2024-05-01");
    Api::new(&server.address).advance(3 * DAY);
    drop(server);
    assert_eq!(today(&start(IN_THE_PAST)), "2024-05-04");

    let rejection = refused_start(folder.path(), &["--test-clock-start=2023-05-01T00:00:00Z"]);
    assert!(rejection.contains("has started at another time"), "{rejection}");
}

#[test]
fn a_start_needs_a_time_with_its_offset_and_a_folder_for_tests() {
    let folder = tempfile::tempdir().unwrap();
    for wrong in ["2024-05-01", "2019-12-31T00:00:00Z", "3000-01-01T00:00:00Z"] {
        assert!(refused_start(folder.path(), &["--test-clock-start", wrong]).contains("--test-clock-start"));
    }
    drop(Server::start_in(folder.path(), &[]));
    assert!(refused_start(folder.path(), &[IN_THE_PAST]).contains("belongs to a real server"));
}

#[test]
fn the_clock_of_a_copy_stands_while_a_campaign_waits_for_a_decision() {
    let (server, folder) = (Server::start(&["--test-clock"]), tempfile::tempdir().unwrap());
    let (api, copy) = (Api::new(&server.address), folder.path().join("copy"));
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 9, "hold_seconds": 600})).expect_status(201);
    api.claim("c", "kim").expect_status(201);
    back_up(&server, &copy);
    let server = Server::start_in(&copy, &["--test-clock"]);
    let api = Api::new(&server.address);
    api.post("/v1/clock/advance", &json!({"seconds": HOUR})).expect_problem(409, "wins_may_be_missing");
    server.wait_for_ledger();
    api.post("/v1/campaigns/c/resume", &json!({"missing_wins": 0})).expect_status(200);
    api.advance(HOUR);
    assert_eq!(api.get("/v1/campaigns/c/claims/kim").expect_status(200)["state"], "expired");
}

#[test]
fn no_way_gives_a_test_clock_the_secret_or_the_ledger_of_a_real_server() {
    let mut real = Server::start(&[]);
    let api = Api::new(&real.address);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 9})).expect_status(201);
    real.stop();
    let (secret, folders) = (real.folder().join("secret.key"), tempfile::tempdir().unwrap());
    let (text, new) = (fs::read_to_string(&secret).unwrap(), folders.path().join("new"));
    for args in [["--secret-file", secret.to_str().unwrap()], ["--secret", text.trim()]] {
        assert!(refused_start(&new, &[&["--test-clock"][..], &args].concat()).contains("Remove --secret"));
    }
    let ledger = format!("sqlite:{}", real.folder().join("ledger.db").display());
    let serve = ["serve", "--test-clock", "--listen", "127.0.0.1:0", "--data", new.to_str().unwrap()];
    let refusal = expect_exit(&run_dibs(&[&serve[..], &["--ledger", &ledger]].concat()), 3);
    assert!(refusal.contains("another installation"), "{refusal}");
    let with_secret = folders.path().join("with-secret");
    fs::create_dir(&with_secret).unwrap();
    fs::copy(&secret, with_secret.join("secret.key")).unwrap();
    refused_start(&with_secret, &["--test-clock"]);
}

#[test]
fn a_folder_never_changes_between_tests_and_real_events() {
    let folders = tempfile::tempdir().unwrap();
    let (with_clock, without) = (&["--test-clock"][..], &[][..]);
    for (name, own, other, message) in [
        ("test", with_clock, without, "was created with --test-clock"),
        ("real", without, with_clock, "belongs to a real server"),
    ] {
        let mut server = Server::start(own);
        let copy = folders.path().join(name);
        back_up(&server, &copy);
        server.stop();
        for folder in [server.folder(), &copy] {
            assert!(refused_start(folder, other).contains(message), "{name}");
        }
        assert!(copy.join("copy.state").exists(), "the refused start has taken the copy over");
        if own == with_clock {
            let migrate =
                ["migrate", "--from", server.folder().to_str().unwrap(), "--to", "kafka://127.0.0.1:1"];
            assert!(expect_exit(&run_dibs(&migrate), 2).contains(message));
        }
    }
}

#[test]
fn settings_that_reach_beyond_the_machine_or_need_the_real_time_are_refused() {
    let folder = tempfile::tempdir().unwrap();
    let sasl = [
        "--kafka-set",
        "listeners=SASL_PLAINTEXT://192.0.2.1:9092",
        "--kafka-set",
        "sasl.enabled.mechanisms=SCRAM-SHA-512",
    ];
    for (args, message) in [
        (&["--listen", "192.0.2.1:8080"][..], "Listen on 127.0.0.1"),
        (&["--public-listen", "192.0.2.1:8081"], "Listen on 127.0.0.1"),
        (&sasl, "Listen on 127.0.0.1"),
        (&["--log", "kafka://127.0.0.1:1"], "Remove --log"),
        (&["--events", "https://192.0.2.1/hooks"], "a URL on 127.0.0.1"),
        (&["--beacon", "http://127.0.0.1:1"], "Remove --beacon"),
        (&["--erase-after-days", "30"], "Remove --erase-after-days"),
    ] {
        let refusal = refused_start(folder.path(), &[&["--test-clock"], args].concat());
        assert!(refusal.contains("--test-clock") && refusal.contains(message), "{refusal}");
    }
}
