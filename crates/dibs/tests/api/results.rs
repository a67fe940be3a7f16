//! What staff do after an event: read the report, search the winners, cancel a coupon, erase a user.

use serde_json::{Value, json};

use crate::support::{
    contract::{Api, Coverage},
    http::Connection,
    server::{ADMIN_KEY, Server, wait_until},
    staff::{add_picture, put_page},
};

fn fields(object: &Value, names: &str) -> Value {
    names.split(' ').map(|name| object[name].clone()).collect()
}

pub(crate) fn check_report(api: &Api<'_>) {
    let campaign = json!({
        "id": "report", "stock": 20, "rounds": {"every_seconds": 86_400}, "choices": {"store": ["a", "b"]},
        "limits": [{"per": ["round", "store"], "max": 4}], "max_quantity": 2,
    });
    api.post("/v1/campaigns", &campaign).expect_status(201);
    let claim = |user: &str, quantity: u32| {
        api.post(
            "/v1/campaigns/report/claims",
            &json!({"user": user, "choice": {"store": "a"}, "quantity": quantity}),
        )
    };
    let [used, cancelled, _] = [("Kim1", 2), ("kim2", 1), ("lee", 1)].map(|(user, quantity)| {
        claim(user, quantity).expect_status(201)["code"].as_str().unwrap().to_owned()
    });
    (0..2).for_each(|_| drop(claim("late", 1).expect_problem(409, "sold_out")));
    api.post(&format!("/v1/coupons/{used}/redeem"), &json!({"by": "till"})).expect_status(200);
    let cancel = |reason: &str| {
        api.post(&format!("/v1/coupons/{cancelled}/cancel"), &json!({ "cancel_reason": reason }))
    };
    cancel("kim asked").expect_problem(422, "invalid_request");
    for reason in ["abuse", "other"] {
        assert_eq!(cancel(reason).expect_status(200)["cancel_reason"], "abuse", "the first reason stays");
    }

    let get = |path: &str| api.get_as_admin(&format!("/v1/campaigns/report/{path}"));
    let report = wait_until("the presses are recorded", || {
        Some(get("results").expect_status(200)).filter(|report| report["total"]["pressed"] == 4)
    });
    assert_eq!(fields(&report["total"], "won used unused cancelled"), json!([4, 2, 1, 1]));
    assert_eq!(fields(&report["rounds"][0], "round pressed"), json!([1, 4]));
    let steps = report["steps"].as_array().unwrap();
    assert_eq!(steps.iter().filter_map(|step| step["cancelled"].as_u64()).sum::<u64>(), 1);
    let list = api.get_as_admin("/v1/overview?find=report").expect_status(200);
    assert_eq!(fields(&list["campaigns"][0]["counts"], "won used"), json!([3, 2]));
    get("results?by=size").expect_problem(422, "invalid_request");

    let users = |query: &str| {
        let page = get(&format!("winners?{query}")).expect_status(200);
        let users: Vec<&Value> =
            page["winners"].as_array().unwrap().iter().map(|winner| &winner["user"]).collect();
        json!([users, page["matching"], page["next"]])
    };
    assert_eq!(users("find=KIM&limit=1"), json!([["Kim1"], 2, 1]));
    assert_eq!(users("find=KIM&limit=1&after=1"), json!([["kim2"], 2, null]));
    assert_eq!(users(&format!("find={}", used.to_lowercase())), json!([["Kim1"], 1, null]));
    assert_eq!(users("state=unused&round=1"), json!([["lee"], 1, null]));

    get("quantities.xlsx?value=nowhere").expect_problem(422, "invalid_request");
    assert_eq!(get("quantities.xlsx").status, 200);
    get("winners.xlsx?zone=Seoul").expect_problem(422, "invalid_request");
    let workbook = get("winners.xlsx?lang=ko&zone=Asia/Seoul&find=kim").bytes;
    let options = dibs_sheets::CodeFileOptions { column: Some("쿠폰 번호".into()), ..Default::default() };
    let file =
        dibs_sheets::CodeFile::read(&workbook, &options, &dibs_sheets::Answers::default().or_keep_all())
            .unwrap();
    assert_eq!(file.codes().collect::<Vec<_>>(), [&used, &cancelled]);
    let workbook = get("winners.xlsx?lang=ko&find=kim&without_cancelled=true").bytes;
    let file =
        dibs_sheets::CodeFile::read(&workbook, &options, &dibs_sheets::Answers::default().or_keep_all())
            .unwrap();
    assert_eq!(file.codes().collect::<Vec<_>>(), [used]);
}

pub(crate) fn check_erasure(coverage: &Coverage) {
    let server = Server::start(&["--admin-key", ADMIN_KEY]);
    let api = Api::with_coverage(&server.address, coverage);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 1})).expect_status(201);
    api.claim("c", "kim").expect_status(201);
    api.post("/v1/campaigns", &json!({"id": "paid", "stock": 1, "hold_seconds": 600})).expect_status(201);
    api.claim("paid", "kim").expect_status(201);
    let confirm = || api.post("/v1/campaigns/paid/claims/kim/confirm", &json!({"rank": 1, "order": "A"}));
    confirm().expect_status(200);
    // The bytes of the picture spell the id.
    let page = put_page(&api, "c", &json!({ "picture": add_picture(&api) })).expect_status(200);
    let result = |erasure: Value| {
        let path = format!("/v1/erasures/{}", erasure["id"].as_str().unwrap());
        wait_until("the erasure ends", || {
            let mut connection = Connection::open(&server.address);
            connection.try_send(format!(
                "GET {path} HTTP/1.1\r\nhost: localhost\r\nauthorization: Bearer {ADMIN_KEY}\r\n\r\n"
            ));
            let response = connection.read_response()?;
            api.check_documented("GET", &path, &response);
            Some(response.json()).filter(|erasure| response.status == 200 && erasure["state"] != "running")
        })
    };
    let erase = || api.post("/v1/erasures", &json!({"user": "kim"})).expect_status(202);
    assert_eq!(fields(&result(erase()), "state left"), json!(["done", 0]));
    api.get_as_admin("/v1/campaigns/c/claims/kim").expect_problem(404, "no_claim");
    confirm().expect_problem(409, "winner_erased");
    assert_eq!(api.get_as_admin("/v1/campaigns/c/page").expect_status(200), page);

    let soon = jiff::Timestamp::now() + jiff::SignedDuration::from_mins(5);
    api.post("/v1/campaigns", &json!({"id": "soon", "stock": 1, "opens_at": soon.to_string()}))
        .expect_status(201);
    assert_eq!(fields(&result(erase()), "state reason"), json!(["failed", "opening_soon"]));
}

#[test]
fn the_workbook_without_cancelled_coupons_leaves_out_unpaid_reservations() {
    let server = Server::start(&["--admin-key", ADMIN_KEY]);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 2, "hold_seconds": 600})).expect_status(201);
    for user in ["paid", "unpaid"] {
        api.claim("c", user).expect_status(201);
    }
    api.post("/v1/campaigns/c/claims/paid/confirm", &json!({"order": "A-1"})).expect_status(200);

    let workbook = api.get_as_admin("/v1/campaigns/c/winners.xlsx?lang=en&without_cancelled=true").bytes;
    let options = dibs_sheets::CodeFileOptions {
        column: Some("User".into()),
        skip_lines: Some(1),
        ..Default::default()
    };
    let file =
        dibs_sheets::CodeFile::read(&workbook, &options, &dibs_sheets::Answers::default().or_keep_all())
            .unwrap();
    assert_eq!(file.codes().collect::<Vec<_>>(), ["paid"]);
}

#[test]
fn a_person_is_found_in_the_campaign_of_a_late_press_after_a_newer_one_has_opened() {
    let server = Server::start(&["--admin-key", ADMIN_KEY]);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "old", "stock": 1})).expect_status(201);
    api.claim("old", "first").expect_status(201);
    api.claim("old", "late").expect_problem(409, "sold_out");
    api.post("/v1/campaigns", &json!({"id": "new", "stock": 1})).expect_status(201);
    let person = wait_until("the press is recorded", || {
        let person = api.get_as_admin("/v1/people?find=late").expect_status(200);
        Some(person).filter(|person| person["campaigns"][0]["has_pressed"] == true)
    });
    assert_eq!(person["campaign"]["id"], "old");
}
