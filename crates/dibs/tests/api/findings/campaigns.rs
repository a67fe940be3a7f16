//! The findings about one campaign and its definition.

use serde_json::{Value, json};

use super::{LATER, schedule};
use crate::support::{
    checks::{Kind, check, see, see_in},
    commands::{back_up, stdout},
    contract::Api,
    endpoint::{Endpoint, OWN_BEACON, OWN_ROUND, Tls},
    folders::write_log,
    links::sheet,
    server::{ADMIN_KEY, Server, fixture, run_dibs},
    staff::put_page,
};

#[track_caller]
fn post(server: &Server, action: &str, body: &Value) -> String {
    Api::new(&server.address).post(&format!("/v1/campaigns/{action}"), body).expect_status(200).to_string()
}

fn per_round(max: u32) -> Value {
    json!([{"per": ["round"], "max": max}])
}

#[test]
fn a_definition_has_its_finding_in_every_view_until_it_is_changed() {
    let server =
        Server::start(&["--admin-key", ADMIN_KEY, "--user-header", "x-user", "--erase-after-days=9"]);
    let end = "2099-02-01T00:00:00Z";
    let two_rounds = json!({"every_seconds": 3_600, "count": 2});
    let cases = [
        (
            Kind::CustomersConfirm,
            json!({"hold_seconds": 60, "service_confirms": false}),
            json!({"service_confirms": true}),
        ),
        (
            Kind::CustomersCancel,
            json!({"hold_seconds": 60, "service_cancels": false}),
            json!({"service_cancels": true}),
        ),
        (Kind::CouponsEndEarly, json!({"valid_until": "2099-01-09T00:00:00Z"}), json!({"valid_until": end})),
        (Kind::StockUnreachable, json!({"rounds": two_rounds, "limits": per_round(4)}), json!({"stock": 8})),
        (
            Kind::LimitUnreachable,
            json!({"limits": [{"per": ["user"], "max": 5}], "per_user_limit": 1}),
            json!({"per_user_limit": 5}),
        ),
        (
            Kind::ReturnsReachNobody,
            json!({"valid_until": end, "unused_coupons": "return"}),
            json!({"unused_coupons": "keep"}),
        ),
        (Kind::Pace, json!({"pace_per_minute": 0, "valid_until": end}), json!({"pace_per_minute": 600})),
        (
            Kind::StockInFirstRound,
            json!({"rounds": two_rounds, "accept": ["stock_in_first_round"]}),
            json!({"limits": per_round(5)}),
        ),
        (
            Kind::NeverErased,
            json!({"closes_at": null, "accept": ["never_erased"]}),
            json!({"closes_at": end}),
        ),
        (
            Kind::CodesIgnoreChoice,
            json!({
                "imported_codes": true,
                "choices": {"gift": ["coffee", "pizza"]},
                "accept": ["codes_ignore_choice", "codes_missing"],
            }),
            json!({"imported_codes": false}),
        ),
        (
            Kind::CodesMissing,
            json!({"imported_codes": true, "accept": ["codes_missing"]}),
            json!({"imported_codes": false}),
        ),
    ];
    for (kind, mut settings, repair) in cases {
        let id = kind.name();
        settings.as_object_mut().unwrap().entry("closes_at").or_insert(end.into());
        schedule(&server, id, &settings);

        let seen = see(&server, kind);
        assert_eq!(seen.finding["severity"], "info", "an accepted hazard is only a warning");
        post(&server, &format!("{id}/change"), &repair);
        seen.ends(&server);
        post(&server, &format!("{id}/close"), &Value::Null);
    }
}

#[test]
fn a_draft_has_the_findings_that_its_publication_would_settle() {
    let server = Server::start(&[]);
    let past = "2020-01-01T00:00:00Z";
    let three_rounds = json!({"every_seconds": 3_600, "count": 3});
    let days = |holiday| json!({"daily": ["10:00"], "from": "2199-01-01", "days": 3, "except": [holiday]});
    let cases = [
        (Kind::OpeningPassed, json!({"opens_at": past}), json!({"opens_at": LATER})),
        (
            Kind::EndPassed,
            json!({"opens_at": past, "closes_at": "2020-02-01T00:00:00Z"}),
            json!({"closes_at": LATER}),
        ),
        (
            Kind::StockBelowLimits,
            json!({"rounds": three_rounds, "limits": per_round(4)}),
            json!({"stock": 12}),
        ),
        (
            Kind::RoundsAfterEnd,
            json!({"zone": "UTC", "rounds": days("2199-01-02"), "closes_at": "2199-01-02T00:00:00Z"}),
            json!({"closes_at": null}),
        ),
        (
            Kind::ExceptOutside,
            json!({"zone": "UTC", "rounds": days("2198-01-02")}),
            json!({"remove_holidays": ["2198-01-02"], "add_holidays": ["2199-01-02"]}),
        ),
        (
            Kind::DateWithoutRound,
            json!({"zone": "UTC", "rounds": days("2199-01-02"), "limits": [{"per": ["day"], "max": {"2198-01-01": 2, "*": 1}}]}),
            json!({"limits": [{"per": ["day"], "max": {"2199-01-01": 2, "*": 1}}]}),
        ),
    ];
    for (kind, mut settings, repair) in cases {
        let id = format!("c{}", kind as usize);
        settings["draft"] = true.into();
        schedule(&server, &id, &settings);

        let seen = see_in(&check(&server, &id, kind).to_string(), kind);
        assert!(!stdout(&run_dibs(&["status", "--url", &server.url()])).contains(kind.name()));
        post(&server, &format!("{id}/change"), &repair);
        seen.ends_in(&check(&server, &id, kind).to_string());
    }
}

#[test]
fn a_stored_campaign_is_not_ready_until_its_hazard_is_accepted() {
    let folder = tempfile::tempdir().unwrap();
    let flags = ["--erase-after-days=9"];
    let mut server = Server::start_in(folder.path(), &[]);
    schedule(&server, "c", &json!({}));
    server.stop();

    let mut server = Server::start_in(folder.path(), &flags);
    let seen = see(&server, Kind::NeverErased);
    assert_eq!(seen.finding["severity"], "critical");

    post(&server, "c/apply", &json!({"id": "c", "stock": 10, "opens_at": LATER, "accept": ["never_erased"]}));
    server.stop();
    let server = Server::start_in(folder.path(), &flags);
    assert_eq!(check(&server, "c", Kind::NeverErased)["severity"], "info");
    assert_eq!(Api::new(&server.address).get("/v1/campaigns/c/checks").json()["ready"], true);
    assert!(run_dibs(&["status", "--url", &server.url()]).status.success());

    post(&server, "c/close", &Value::Null);
    seen.ends(&server);
}

#[test]
fn an_older_campaign_can_give_one_code_for_several_units() {
    let folder = tempfile::tempdir().unwrap();
    let settings = json!({"rules": 10, "draw_seconds": 0, "imported_codes": true, "max_quantity": 2, "per_user_limit": 2});
    write_log(folder.path(), &[("c", settings)], &[""; 0]);
    let server = Server::start_in(folder.path(), &[]);

    let seen = see(&server, Kind::UnitsShareCode);
    let codes = see(&server, Kind::CodesMissing).saying("0 imported codes, and it needs 2");
    sheet(&Api::new(&server.address), "/v1/campaigns/c/codes", b"GIFT-111\nGIFT-222").expect_status(200);
    codes.ends(&server);
    post(&server, "c/close", &Value::Null);
    seen.ends(&server);
}

#[test]
fn an_older_campaign_can_be_open_on_its_days_off() {
    let folder = tempfile::tempdir().unwrap();
    let friday: i64 = 4_070_995_200_000;
    let rounds = json!({
        "at": [friday, friday + 3 * 86_400_000], "daily": ["00:00"], "zone": "UTC", "from": "2099-01-02", "days": 4,
        "weekdays": ["mon", "fri"],
    });
    let settings =
        json!({"rules": 10, "draw_seconds": 0, "campaign_rounds": rounds, "campaign_limits": per_round(1)});
    write_log(folder.path(), &[("c", settings)], &[""; 0]);
    let server = Server::start_in(folder.path(), &[]);

    let seen = see(&server, Kind::OpenOnDaysOff);
    post(&server, "c/close", &Value::Null);
    seen.ends(&server);
}

#[test]
fn a_write_has_the_findings_of_its_own_change() {
    let server = Server::start(&[]);
    let file = json!({"id": "c", "stock": 5});
    post(&server, "c/apply", &file);
    post(&server, "c/restock", &json!({"units": 1}));
    see_in(&post(&server, "c/apply", &file), Kind::DiffersFromFile).ends_in(&post(
        &server,
        "c/apply",
        &json!({"id": "c", "stock": 6}),
    ));

    let daily = |days: u32| json!({"daily": ["10:00"], "zone": "UTC", "from": "2099-01-01", "days": days, "periods": {"pair": [1, 3]}});
    schedule(
        &server,
        "d",
        &json!({"stock": 6, "opens_at": null, "rounds": daily(3), "limits": [{"per": ["pair"], "max": 3}]}),
    );
    let change =
        |days| Api::new(&server.address).post("/v1/campaigns/d/change", &json!({"rounds": daily(days)}));
    see_in(change(6).text(), Kind::PeriodsShifted).ends_in(change(4).text());
}

#[test]
fn the_checks_name_a_bounded_number_of_changed_quantities() {
    let server = Server::start(&[]);
    schedule(
        &server,
        "c",
        &json!({"stock": 50, "rounds": {"every_seconds": 60, "count": 50}, "limits": per_round(1)}),
    );
    for round in 1..=50 {
        post(&server, "c/restock", &json!({"units": 1, "per": {"round": round}}));
    }

    let checks = Api::new(&server.address).get("/v1/campaigns/c/checks").expect_status(200);
    let terms = checks["plan"]["terms"].as_array().unwrap();
    let adjusted = Vec::from_iter(terms.iter().filter(|term| term["kind"] == "adjusted"));
    assert_eq!((adjusted.len(), &adjusted[20]["value"]["count"]), (21, &json!(30)));
}

#[test]
fn a_page_needs_an_address_a_login_and_a_way_to_pay() {
    let server = Server::start(&[
        "--admin-key",
        ADMIN_KEY,
        "--jwt-user-claim=sub",
        "--jwt-hmac-secret-file",
        &fixture("hs256.txt"),
    ]);
    let api = Api::new(&server.address);
    schedule(&server, "c", &json!({"hold_seconds": 60, "customers_claim": true}));
    schedule(&server, "other", &json!({}));
    put_page(&api, "c", &json!({"benefit": "10% off"})).expect_status(200);
    let missing =
        [see(&server, Kind::NoAddress), see(&server, Kind::NoSignIn), see(&server, Kind::NoPayPage)];

    let link_to = |path: &str| {
        let page = json!({"url": server.url() + path, "sign_in_page": server.url(), "pay": server.url()});
        put_page(&api, "c", &page).expect_status(200);
    };
    for wrong in ["/e/other", "/console/", "/e/none"] {
        link_to(wrong);
        let seen = see(&server, Kind::Link).saying(wrong);
        link_to("/e/c");
        seen.ends(&server);
    }
    missing.into_iter().for_each(|seen| seen.ends(&server));
}

#[test]
fn a_page_needs_to_know_its_customers_and_their_facts() {
    let mut server = Server::start(&[]);
    schedule(&server, "c", &json!({"require": {"grade": "gold"}}));
    put_page(&Api::new(&server.address), "c", &json!({"benefit": "10% off"})).expect_status(200);
    let no_button = see(&server, Kind::NoButton);

    server.stop();
    let server = Server::start_in(server.folder(), &["--admin-key", ADMIN_KEY, "--links-only"]);
    no_button.ends(&server);
    let seen = see(&server, Kind::FactsUnknown);
    post(&server, "c/change", &json!({"require": {}}));
    seen.ends(&server);
}

#[test]
fn a_draw_needs_a_beacon_that_signs_with_its_key() {
    let draw = json!({"draw_seconds": 10, "draw_beacon": OWN_BEACON});
    let mut server = Server::start(&[]);
    schedule(&server, "c", &draw);
    let no_beacon = see(&server, Kind::NoBeacon);
    server.stop();

    let beacon = Endpoint::start(Tls::Off, &[("200 OK", OWN_ROUND); 200]);
    let server = Server::start_in(server.folder(), &["--beacon", &beacon.url]);
    no_beacon.ends(&server);
    assert_eq!(check(&server, "c", Kind::Beacon), Value::Null);
    post(&server, "c/close", &Value::Null);

    schedule(&server, "drand", &json!({"draw_seconds": 10}));
    let seen = see(&server, Kind::Beacon).saying("chain hash");
    post(&server, "drand/close", &Value::Null);
    seen.ends(&server);
}

#[test]
fn people_who_wait_for_staff_are_a_finding() {
    let server = Server::start(&[]);
    schedule(&server, "lots", &json!({"draw_seconds": 1, "opens_at": "2024-01-01T00:00:00Z"}));
    let seen = see(&server, Kind::Draw);
    post(&server, "lots/draw", &json!({"seed": "0123456789abcdef"}));
    seen.ends(&server);

    schedule(&server, "c", &json!({"pace_per_minute": 0, "opens_at": null}));
    assert_eq!(check(&server, "c", Kind::Queue), Value::Null);
    Api::new(&server.address).claim("c", "kim");
    let seen = see(&server, Kind::Queue).saying(": 1.");
    post(&server, "c/change", &json!({"pace_per_minute": 600}));
    seen.ends(&server);
}

#[test]
fn a_restore_pauses_a_campaign_and_then_withholds_its_units() {
    let (first, folder) = (Server::start(&[]), tempfile::tempdir().unwrap());
    schedule(&first, "c", &json!({"stock": 2, "opens_at": null}));
    back_up(&first, &folder.path().join("copy"));
    let server = Server::start_in(&folder.path().join("copy"), &[]);
    server.wait_for_ledger();

    let paused = see(&server, Kind::Restore).saying("at most 2");
    post(&server, "c/resume", &json!({"missing_wins": 1}));
    paused.ends(&server);

    let some = see(&server, Kind::SomeWithheld);
    Api::new(&server.address).claim("c", "kim").expect_status(201);
    some.ends(&server);

    let all = see(&server, Kind::Withheld).saying(": 1.");
    post(&server, "c/close", &Value::Null);
    all.ends(&server);
}
