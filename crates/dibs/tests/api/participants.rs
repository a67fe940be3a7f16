//! The waitlist and the entrants of draws, as staff and the backend list and export them.

use dibs_sheets::{CodeFileOptions, CustomerList};
use serde_json::{Value, json};

use crate::support::{
    commands::{erase, run_json},
    contract::Api,
    folders::write_log,
    server::Server,
};

const USERS: [&str; 4] = ["ann", "bob", "cho", "dan"];

/// These fields of each entry of a list of the campaign `c`. It reads pages of one entry.
fn list(api: &Api<'_>, path: &str, fields: &[&str]) -> Vec<Value> {
    let name = if path.starts_with("waitlist") { "waitlist" } else { "entrants" };
    let mut rows = Vec::new();
    let mut after = String::new();
    loop {
        let page = api.get_as_admin(&format!("/v1/campaigns/c/{path}limit=1{after}")).expect_status(200);
        let entries = page[name].as_array().unwrap().iter();
        rows.extend(entries.map(|entry| Value::from_iter(fields.iter().map(|field| entry[field].clone()))));
        assert!(rows.len() <= 2 * USERS.len(), "the pages repeat entries: {rows:?}");
        let Some(next) = page["next"].as_str() else { return rows };
        after = format!("&after={next}");
    }
}

fn post(api: &Api<'_>, action: &str, body: &Value) {
    api.post(&format!("/v1/campaigns/c/{action}"), body).expect_status(200);
}

fn column(api: &Api<'_>, file: &str, title: &str) -> Vec<String> {
    let workbook = api.get_as_admin(&format!("/v1/campaigns/c/{file}")).bytes;
    let options = CodeFileOptions { column: Some(title.into()), ..Default::default() };
    let list = CustomerList::read(&workbook, &options).unwrap();
    list.customers(list.id_column(|_| false).unwrap()).map(|row| row.id.into()).collect()
}

/// Produces the responses of all four routes.
pub(crate) fn check_answers(api: &Api<'_>) {
    for list in ["waitlist", "draw/entrants"] {
        for (path, wrong) in [(list.to_owned(), "after=kim"), (format!("{list}.xlsx"), "zone=Seoul")] {
            assert_eq!(api.get_as_admin(&format!("/v1/campaigns/fair/{path}")).status, 200);
            api.get_as_admin(&format!("/v1/campaigns/fair/{path}?{wrong}"))
                .expect_problem(422, "invalid_request");
            api.get_as_admin(&format!("/v1/campaigns/none/{path}")).expect_problem(404, "unknown_campaign");
        }
    }
}

#[test]
fn a_reader_of_the_waitlist_misses_nobody_while_it_changes() {
    let server = Server::start(&[]);
    let api = Api::new(&server.address);
    let campaign = json!({"id": "c", "stock": 1, "waitlist": 9, "choices": {"size": ["M", "L"]}});
    api.post("/v1/campaigns", &campaign).expect_status(201);
    for (user, size) in [("won", "M"), ("dan", "L"), ("cho", "M"), ("bob", "L"), ("ann", "M")] {
        api.post("/v1/campaigns/c/claims", &json!({"user": user, "choice": {"size": size}}));
    }
    let expected = [("dan", "L", 1), ("cho", "M", 1), ("bob", "L", 2), ("ann", "M", 2)];
    let expected = expected.map(|(user, size, position)| json!([user, {"size": size}, position]));
    assert_eq!(list(&api, "waitlist?", &["user", "choice", "position"]), expected);

    let first = api.get("/v1/campaigns/c/waitlist?limit=2").expect_status(200);
    api.post_with_key("/v1/campaigns/c/restock", "more", &json!({"units": 1})).expect_status(200);
    post(&api, "change", &json!({"choices": {"size": ["S", "M", "L"]}}));
    let rest = api.get(&format!("/v1/campaigns/c/waitlist?after={}", first["next"].as_str().unwrap()));
    let rest = &rest.expect_status(200)["waitlist"];
    assert_eq!(json!([rest[0]["user"], rest[0]["position"], rest[1]["user"]]), json!(["bob", 1, "ann"]));
}

#[test]
fn entrants_keep_their_results_after_the_next_round_and_a_restart() {
    let mut server = Server::start(&["--test-clock"]);
    let api = Api::new(&server.address);
    let campaign = json!({
        "id": "c", "stock": 2, "draw_seconds": 600, "opens_at": "2098-01-01T00:00:00Z",
        "rounds": {"every_seconds": 3_600, "count": 2}, "limits": [{"per": ["round"], "max": 1}],
    });
    api.post("/v1/campaigns", &campaign).expect_status(201);
    let advance = |time: &str| {
        api.post("/v1/clock/advance", &json!({"to": format!("2098-01-01T{time}:00Z")})).expect_status(200)
    };
    advance("00:01");
    for user in USERS {
        api.claim("c", user).expect_status(202);
    }
    let fields = ["round", "user", "result", "rank", "position"];
    assert_eq!(
        list(&api, "draw/entrants?", &fields),
        USERS.map(|user| json!([1, user, "pending", null, null]))
    );

    advance("00:30");
    post(&api, "draw", &json!({"seed": "0123456789abcdef"}));
    let waitlist = list(&api, "waitlist?", &["user"]);
    let place_of = |user| waitlist.iter().position(|waiter| waiter[0] == user);
    let result_of = |user, is_current: bool| match place_of(user) {
        Some(place) => json!([1, user, "lost", null, is_current.then_some(place + 1)]),
        None => json!([1, user, "won", 1, null]),
    };
    assert_eq!(waitlist.len(), 3);
    assert_eq!(list(&api, "draw/entrants?", &fields), USERS.map(|user| result_of(user, true)));

    advance("01:01");
    let loser = waitlist[0][0].as_str().unwrap();
    api.claim("c", loser).expect_status(202);
    server.wait_for_ledger();
    assert!(server.stop().success());

    let server = Server::start_in(server.folder(), &["--test-clock"]);
    let api = Api::new(&server.address);
    let first = USERS.map(|user| result_of(user, false));
    let second = [json!([2, loser, "pending", null, null])];
    assert_eq!(list(&api, "draw/entrants?round=1&", &fields), first);
    assert_eq!(list(&api, "draw/entrants?round=2&", &fields), second);
    assert_eq!(list(&api, "draw/entrants?", &fields), [&first[..], &second].concat());

    let public = api.get("/v1/campaigns/c/draw/entries?round=1");
    assert_eq!(public.text(), "c#1\nc#2\nc#3\nc#4\n");
}

#[test]
fn commands_and_workbooks_have_all_pages_and_keep_ids_as_text() {
    let folder = tempfile::tempdir().unwrap();
    let users = Vec::from_iter((0..2_003).map(|number| format!("=A&B+{number:04}")));
    write_log(folder.path(), &[("c", json!({"waitlist": 5_000}))], &users);
    let server = Server::start_in(folder.path(), &[]);
    let api = Api::new(&server.address);
    post(&api, "draw", &json!({"seed": "0123456789abcdef"}));

    let listed = |command| {
        let entries = run_json(&["campaign", command, "c", "--json", "--url", &server.url()]);
        Vec::from_iter(
            entries.as_array().unwrap().iter().map(|entry| entry["user"].as_str().unwrap().to_owned()),
        )
    };
    assert_eq!(listed("entrants"), users);
    assert_eq!(column(&api, "draw/entrants.xlsx?lang=ko", "회원 ID"), users);
    assert_eq!(listed("waitlist").len(), 2_001);
    assert_eq!(column(&api, "waitlist.xlsx", "User"), listed("waitlist"));
}

#[test]
fn an_erased_entrant_has_neither_its_id_nor_the_hash_of_it() {
    let folder = tempfile::tempdir().unwrap();
    write_log(folder.path(), &[("c", json!({"rules": 4}))], &USERS);
    let mut server = Server::start_in(folder.path(), &[]);
    let api = Api::new(&server.address);
    post(&api, "draw", &json!({"seed": "0123456789abcdef"}));
    post(&api, "close", &Value::Null);
    assert!(server.stop().success());
    erase(folder.path(), &["--campaign", "c"], 0);

    let server = Server::start_in(folder.path(), &[]);
    let entrants = list(&Api::new(&server.address), "draw/entrants?", &["user", "draw_entry", "result"]);
    assert_eq!(entrants.len(), USERS.len());
    assert_eq!(entrants.iter().filter(|entrant| entrant[2] == "won").count(), 2);
    for entrant in entrants {
        let user = entrant[0].as_str().unwrap();
        assert!(user.starts_with("erased:") && !user.contains('.') && entrant[1].is_null(), "{entrant}");
    }
}
