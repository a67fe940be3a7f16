//! All views of staff agree on who a person is, when a campaign sold out and ends, and who did what.

use serde_json::{Value, json};

use crate::support::{
    contract::Api,
    links::{call, start},
    server::{ACCEPT_SHARED_STOCK, wait_until},
};

fn send(api: &Api<'_>, action: &str, body: Value, status: u16) -> Value {
    api.post(&format!("/v1/campaigns/c/{action}"), &body).expect_status(status)
}

fn read(api: &Api<'_>, view: &str) -> Value {
    api.get_as_admin(&format!("/v1/campaigns/c{view}")).expect_status(200)
}

fn history(api: &Api<'_>, change: &str) -> Vec<Value> {
    let all = read(api, "/changes");
    all["changes"].as_array().unwrap().iter().filter(|line| line["change"] == change).cloned().collect()
}

fn advance_to(api: &Api<'_>, time: impl serde::Serialize) {
    api.post("/v1/clock/advance", &json!({"to": time})).expect_status(200);
}

#[test]
fn a_grant_and_a_link_go_to_one_person_in_either_order() {
    for (flags, is_grant_first) in [
        (&["--links-only"][..], false),
        (&["--links-only"], true),
        (&["--user-header=x-user"], false),
        (&["--user-header=x-user"], true),
    ] {
        let server = start(flags);
        let api = Api::new(&server.address);
        api.post("/v1/campaigns", &json!({"id": "c", "stock": 9})).expect_status(201);
        let link = || send(&api, "links", json!({"link_users": ["010-2000-0002"], "id_kind": "phone"}), 200);
        let grant =
            |user, status| send(&api, "grants", json!({"user": user, "grant_reason": "complaint"}), status);
        if !is_grant_first {
            link();
        }
        let coupon = grant("01020000002", 200)["coupon"].take();
        let pressed =
            call(&api, link()["links"][0]["token"].as_str().unwrap(), "POST", "/v1/campaigns/c/claims");
        assert_eq!(pressed.json()["code"], coupon["code"]);
        for user in ["01020000002", "010-2000-0002", "010.2000.0002"] {
            assert_eq!(grant(user, 409)["verdict"], "limit_reached");
            assert_eq!(read(&api, &format!("/claims/{user}"))["code"], coupon["code"]);
            assert_eq!(read(&api, &format!("/winners?find={user}"))["matching"], 1);
            let person = api.get_as_admin(&format!("/v1/people?find={user}&campaign=c")).expect_status(200);
            assert_eq!(person["user"], coupon["user"]);
        }
        let own = api.get_as_admin("/v1/users/01020000002/coupons").expect_status(200);
        assert_eq!((own["coupons"].as_array().unwrap().len(), &read(&api, "")["won"]), (1, &json!(1)));
    }
}

#[test]
fn each_new_grant_without_a_link_is_found_in_another_spelling() {
    let server = start(&["--user-header=x-user"]);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 9})).expect_status(201);
    send(&api, "links", json!({"link_users": ["010-2000-0009"], "id_kind": "phone"}), 200);
    for newest in 1..=3 {
        send(&api, "grants", json!({"user": format!("010.2000.000{newest}"), "grant_reason": "other"}), 200);
        for rank in 1..=newest {
            assert_eq!(api.claim("c", &format!("0102000000{rank}")).expect_status(200)["rank"], rank);
        }
    }
}

#[test]
fn a_campaign_sells_out_when_its_last_free_unit_goes() {
    let server = start(&["--user-header=x-user"]);
    let api = Api::new(&server.address);
    let limits = json!([{"per": ["store"], "max": 1}]);
    let definition =
        json!({"id": "c", "stock": 2, "choices": {"store": ["a", "b"]}, "limits": limits, "waitlist": 5});
    api.post("/v1/campaigns", &definition).expect_status(201);
    let claim =
        |user, store, status| send(&api, "claims", json!({"user": user, "choice": {"store": store}}), status);
    claim("kim", "a", 201);
    claim("lee", "a", 202);
    assert_eq!(
        (&read(&api, "/live")["first_sold_out_at"], history(&api, "sold_out").len()),
        (&Value::Null, 0)
    );
    advance_to(&api, api.time_in(60));
    let last = claim("park", "b", 201)["claim"]["timestamp"].take();
    // Neither grant takes a free unit.
    advance_to(&api, api.time_in(60));
    send(&api, "grants", json!({"user": "park", "grant_reason": "leaked_code", "replaces_rank": 2}), 200);
    send(
        &api,
        "grants",
        json!({"user": "choi", "grant_reason": "other", "add_unit": true, "choice": {"store": "b"}}),
        200,
    );
    let person = api.get_as_admin("/v1/people?find=lee").expect_status(200);
    assert_eq!(
        [
            &read(&api, "/live")["first_sold_out_at"],
            &history(&api, "sold_out")[0]["at"],
            &person["first_sold_out_at"]
        ],
        [&last; 3]
    );
    assert_eq!(read(&api, "/live")["first_sold_out_units"], 2);
    assert_eq!(read(&api, "/winners?find=park")["winners"][0]["replaced_by_rank"], 3);
    wait_until("the last attempt is recorded", || {
        read(&api, "/opening")["last_coupon"]["after_us"].as_u64().filter(|us| *us > 50_000_000)
    });
}

#[test]
fn rounds_with_a_midnight_zone_give_nothing_at_the_weekend() {
    let server = start(&[ACCEPT_SHARED_STOCK]);
    let api = Api::new(&server.address);
    let today = jiff::Timestamp::now().to_zoned_datetime(jiff::tz::TimeZone::UTC).date();
    let friday = today.nth_weekday(2, jiff::civil::Weekday::Friday).unwrap();
    let day = |days: i64| friday + jiff::Span::new().days(days);
    let rounds = json!({"daily": ["11:00", "17:00"], "zone": "Asia/Seoul", "from": friday.to_string(), "days": 6,
        "weekdays": ["mon", "fri"], "midnight_zone": "Asia/Seoul"});
    let created =
        api.post("/v1/campaigns", &json!({"id": "c", "stock": 9, "rounds": rounds})).expect_status(201);
    assert_eq!(created["ends_at"], format!("{}T15:00:00.000Z", day(3)));
    assert_eq!(created["rounds"]["midnight_zone"], "Asia/Seoul");
    for (days, hour, verdict) in [(0, 23, "won"), (1, 0, "not_open"), (3, 16, "won"), (4, 0, "closed")] {
        advance_to(&api, format!("{}T{hour:02}:00:00+09:00", day(days)));
        assert_eq!(api.claim("c", &format!("u{days}")).json()["verdict"], verdict);
        send(&api, "change", json!({"rounds": created["rounds"]}), 200);
    }
    assert!(history(&api, "change").is_empty());
}

#[test]
fn the_history_has_every_file_and_one_line_for_the_pages_of_a_list() {
    check_downloads(["codes", "codes?limit=1&after=3"]);
    check_downloads(["codes?limit=1&after=3", "codes"]);
}

fn check_downloads([first_page, second_page]: [&str; 2]) {
    let server = start(&["--user-header=x-user"]);
    let api = Api::new(&server.address);
    crate::support::links::sheet(&api, "/v1/campaigns/c/codes", b"AB-1001\nAB-1002\nAB-1003\nAB-1004\n")
        .expect_status(200);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 4, "imported_codes": true})).expect_status(201);
    for user in ["kim", "lee"] {
        api.claim("c", user).expect_status(201);
    }
    let lines = || ["download_winners", "download_codes"].map(|change| history(&api, change).len());
    let steps = [
        ("codes?limit=1", [0, 0]),
        (first_page, [0, 1]),
        (second_page, [0, 1]),
        ("coupons", [1, 1]),
        ("coupons", [1, 1]),
        ("winners.xlsx", [2, 1]),
    ];
    for (view, expected) in steps {
        assert_eq!(api.get_as_admin(&format!("/v1/campaigns/c/{view}")).status, 200);
        assert_eq!(lines(), expected, "{view}");
    }
    assert_eq!(history(&api, "download_winners")[1]["api_key"], "admin");
}

#[test]
fn a_campaign_that_opens_at_once_has_opened_at_its_creation() {
    let server = start(&["--links-only"]);
    let api = Api::new(&server.address);
    let created = api.post("/v1/campaigns", &json!({"id": "c", "stock": 9})).expect_status(201);
    let at = history(&api, "create")[0]["at"].clone();
    let openings = || [read(&api, "")["opens_at"].take(), read(&api, "/status")["opens_at"].take()];
    assert_eq!(created["opens_at"], at);
    assert_eq!(openings(), [at.clone(), at]);

    // The history forgets the creation, but the opening stays before the first win.
    let won_at = api.claim("c", "kim").expect_status(201)["claim"]["timestamp"].take();
    api.advance(60);
    for _ in 0..dibs_model::limits::CHANGES / 2 {
        send(&api, "pause", json!({}), 200);
        send(&api, "resume", json!({}), 200);
    }
    assert_eq!(openings(), [won_at.clone(), won_at]);
}

#[test]
fn claims_behind_the_entries_of_a_draw_are_no_entries() {
    let server = start(&["--links-only"]);
    let api = Api::new(&server.address);
    let draw = json!({"id": "c", "stock": 1, "draw_seconds": 600, "waitlist": 9, "opens_at": api.time_in(1)});
    api.post("/v1/campaigns", &draw).expect_status(201);
    api.advance(2);
    api.claim("c", "kim").expect_status(202);
    api.advance(600);
    api.claim("c", "late").expect_status(202);

    let campaign = read(&api, "");
    assert_eq!((&campaign["draw"]["entries"], &campaign["waitlisted"]), (&json!(1), &json!(2)));
}

#[test]
fn a_grant_is_not_paid_and_a_replacement_counts_like_its_original() {
    let server = start(&["--links-only"]);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 9, "hold_seconds": 600})).expect_status(201);
    let paid = || read(&api, "/live")["paid"].take();
    let grant = |user: &str, replaces: Option<u32>| {
        let mut body = json!({"user": user, "grant_reason": "complaint"});
        if let Some(rank) = replaces {
            body["replaces_rank"] = rank.into();
        }
        send(&api, "grants", body, 200);
    };

    grant("kim", None);
    assert_eq!(paid(), 0);
    api.claim("c", "lee").expect_status(201);
    send(&api, "claims/lee/confirm", json!({"rank": 2, "order": "A-1"}), 200);
    assert_eq!(paid(), 1);

    grant("kim", Some(1));
    grant("lee", Some(2));
    assert_eq!(paid(), 1);
}

#[test]
fn the_revision_of_the_event_page_follows_the_rules() {
    let server = start(&["--links-only"]);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 9})).expect_status(201);
    let revision = || read(&api, "/status")["page_revision"].as_u64().unwrap();
    let first = revision();

    api.claim("c", "kim").expect_status(201);
    send(&api, "pause", json!({}), 200);
    assert_eq!(revision(), first, "each open page would fetch its terms again");
    send(&api, "change", json!({"per_user_limit": 2}), 200);
    assert!(revision() > first);
}
