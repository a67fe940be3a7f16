//! Generates lists of known people as shops write them, and holds the links against who is who. `SEED=17` runs one history.

use std::collections::BTreeMap;

use data_encoding::BASE64;
use dibs_sheets::{CodeFileOptions, CustomerList};
use fastrand::Rng;
use serde_json::{Value, json};

use crate::{
    contract::Api,
    links::{call, sheet, start},
};

const PEOPLE: usize = 8;
const FILLERS: [&str; 7] = ["-", "없음", "탈퇴회원", "guest", "noemail@noemail.com", "010-0000-0000", "#N/A"];

/// The ways to write the id of a person. The first is the usual one.
fn spellings(kind: &str, person: usize) -> Vec<String> {
    let patterns: &[&str] = match (kind, person % 4) {
        ("phone", 0 | 1) => &[
            "010-1234-567N",
            "0101234567N",
            "101234567N",
            "+82 10-1234-567N",
            "0082-10-1234-567N",
            "8201012345 67N",
        ],
        ("phone", 2) => &["031-555-123N", "31555123N", "(031) 555 123N", "+82 31 555 123N"],
        ("phone", _) => &["02-555-123N", "2555123N", "2555123N.0", "본인 02-555-123N"],
        ("email", _) => &["kimN@naver.com", "KimN@naver.COM", "김 <kimN@naver.com>", "kimN＠naver.com"],
        (_, 0) => &["A00N", "a00N", "A-00N"],
        (_, 1) => &["00100N", "100N", "100N.0"],
        _ => {
            return vec![format!(
                "{} 1012345678",
                ["강남", "부산", "대구", "광주"][person / 4 * 2 + person % 2]
            )];
        }
    };
    patterns.iter().map(|pattern| pattern.replace('N', &person.to_string())).collect()
}

/// A well-formed id that a shop gives to everybody who has none.
fn placeholder(kind: &str) -> &'static str {
    match kind {
        "phone" => "010-7777-7777",
        "email" => "shop@example.com",
        _ => "현장고객",
    }
}

/// The links of one campaign.
struct History<'a> {
    api: &'a Api<'a>,
    path: String,
    kind: &'static str,
    rng: Rng,
    /// The token that each person was sent, and the id for which it was made.
    sent: BTreeMap<usize, (String, String)>,
}

impl History<'_> {
    fn any_id(&mut self, person: usize) -> String {
        self.rng.choice(spellings(self.kind, person)).unwrap()
    }

    fn send(&mut self, person: usize, id: &str, token: &str) {
        let is_own = if person < PEOPLE {
            spellings(self.kind, person).contains(&id.into())
        } else {
            id == placeholder(self.kind)
        };
        assert!(is_own, "person {person} has a link for {id}");
        for (other, (known, known_id)) in &self.sent {
            assert_eq!(
                *other == person,
                known == token,
                "person {other} as {known_id}, person {person} as {id}"
            );
        }
        self.sent.insert(person, (token.into(), id.into()));
    }

    fn any_row(&mut self) -> String {
        let person = self.rng.usize(..2 * PEOPLE);
        let id = match person < PEOPLE {
            true => self.any_id(person),
            false if self.rng.bool() => placeholder(self.kind).into(),
            false => self.rng.choice(FILLERS).unwrap().into(),
        };
        let address = self.rng.choice(["서울", "서울", "\"서울, 101호\"", "서울, 101호"]).unwrap();
        format!("{person},{address},{id}")
    }

    /// Leaves out whatever is refused. Returns the number of rows without a link.
    fn upload(&mut self, rows: &[String]) -> usize {
        let file = format!("이름,주소,고객\n{}\n", rows.join("\n"));
        let mut path = format!("{}/links/sheet?column=3&id_kind={}&leave_out=total", self.path, self.kind);
        let answer = loop {
            let answer = sheet(self.api, &path, file.as_bytes()).json();
            match answer["reason"].as_str() {
                None => break answer,
                Some(reason) if reason == "all_left_out" || path.contains(reason) => return rows.len(),
                Some(reason) => path += &format!(",{reason}"),
            }
        };
        let workbook = BASE64.decode(answer["workbook"].as_str().unwrap().as_bytes()).unwrap();
        let options =
            CodeFileOptions { column: Some("3".into()), skip_lines: Some(1), ..CodeFileOptions::default() };
        let list = CustomerList::read(&workbook, &options, |_| false).unwrap();
        for row in list.customers() {
            let (_, token) = row.others.last().unwrap().split_once("#token=").unwrap();
            self.send(row.others[0].parse().unwrap(), row.id, token);
        }
        let left_out = answer["left_out"].as_array().map_or(0, Vec::len);
        assert_eq!(
            list.customers().count() + left_out,
            rows.len(),
            "a row has neither a link nor a reason: {file}"
        );
        left_out
    }

    /// Chooses a column with another id of each person, such as the phone at home.
    fn upload_with_second_ids(&mut self) {
        let second = |person: &usize| match self.kind {
            "phone" => format!("010-9000-{person:04}"),
            _ => format!("second{person}@naver.com"),
        };
        let rows = Vec::from_iter(
            self.sent.iter().map(|(person, (_, id))| format!("{person},{id},{}", second(person))),
        );
        assert_eq!(self.upload(&rows), rows.len());
    }

    fn ask_for_one(&mut self) {
        let person = self.rng.usize(..=PEOPLE);
        let id = if person < PEOPLE { self.any_id(person) } else { self.rng.choice(FILLERS).unwrap().into() };
        let answer = self
            .api
            .post(&format!("{}/links", self.path), &json!({"link_users": [id], "id_kind": self.kind}));
        match answer.json()["links"][0]["token"].as_str() {
            Some(token) => self.send(person, &id, token),
            None => assert!(self.sent.values().all(|(_, known)| *known != id), "{}", answer.text()),
        }
    }

    fn withdraw_one(&mut self) {
        let person = self.rng.usize(..PEOPLE);
        let id = self.any_id(person);
        let answer = self.api.post(&format!("{}/links/withdraw", self.path), &json!({"link_users": [id]}));
        for (other, (token, known)) in &self.sent {
            let is_refused = call(self.api, token, "GET", &format!("{}/claims/me", self.path)).status == 401;
            assert_eq!(
                is_refused,
                *other == person && (answer.status == 200 || *known == id),
                "{known} after the withdrawal of {id}"
            );
        }
        assert!(answer.status != 200 || self.sent.contains_key(&person), "{id} had no link");
    }
}

#[test]
fn whatever_the_lists_each_link_has_one_person_and_each_person_one_link() {
    let server = start(&["--links-only", "--public-url", "https://example.com"]);
    let api = Api::new(&server.address);
    let only = std::env::var("SEED").ok().map(|seed| seed.parse::<u64>().unwrap());
    for seed in only.map_or(0..90, |seed| seed..seed + 1) {
        println!("SEED={seed}");
        api.post("/v1/campaigns", &json!({"id": format!("c{seed}"), "stock": 9})).expect_status(201);
        let mut history = History {
            api: &api,
            path: format!("/v1/campaigns/c{seed}"),
            kind: ["phone", "email", "member"][seed as usize % 3],
            rng: Rng::with_seed(seed),
            sent: BTreeMap::new(),
        };
        let clean = (0..history.rng.usize(1..=PEOPLE))
            .map(|person| format!("{person},서울,{}", spellings(history.kind, person)[0]));
        let clean = Vec::from_iter(clean);
        assert_eq!(history.upload(&clean), 0);
        for _ in 0..4 {
            let rows = Vec::from_iter((0..history.rng.usize(1..6)).map(|_| history.any_row()));
            history.upload(&rows);
            history.ask_for_one();
        }
        assert_eq!(history.upload(&clean), 0);
        history.upload_with_second_ids();
        assert_eq!(
            history.upload(&[format!("0,서울,{}", spellings(history.kind, PEOPLE)[0])]),
            1,
            "a new id of a known person"
        );
        history.withdraw_one();
    }
}

#[test]
fn cells_that_change_between_exports_neither_hide_a_person_nor_raise_a_doubt() {
    let server = start(&["--links-only", "--public-url", "https://example.com"]);
    let api = Api::new(&server.address);
    // Each bit says that the second row has another person, another phone, other points, or is in another list.
    for case in 0..48 {
        let key = ["회원번호", "구매자ID", "생년월일"][case / 16];
        let [person, phone, points, is_later] = [0, 1, 2, 3].map(|bit| case >> bit & 1);
        api.post("/v1/campaigns", &json!({"id": format!("c{case}"), "stock": 9})).expect_status(201);
        let upload = |rows: &str, answer: &str| {
            let path = format!("/v1/campaigns/c{case}/links/sheet?column=3&accept_rows={answer}");
            sheet(&api, &path, format!("{key},이름,휴대폰,포인트\n{rows}").as_bytes()).json()
        };
        let mut rows = "A0,김0,010-1234-5670,10\n".to_owned();
        if is_later == 1 {
            assert_eq!(upload(&std::mem::take(&mut rows), "")["count"], 1);
        }
        // Within one list, the other person is a namesake.
        let name = person * is_later;
        rows += &format!("A{person},김{name},010-1234-567{phone},1{points}\n");
        let reason = match (person, phone) {
            (0, 1) => Some("changed_id"),
            (1, 0) => Some(["shared_id", "changed_row"][is_later]),
            _ => None,
        };
        let answer = upload(&rows, "changed_id:9,changed_row:9");
        assert_eq!(answer["reason"], Value::from(reason), "case {case}");
        if let Some(reason) = reason {
            let accepted = upload(&rows, &format!("{reason}:{}", answer["line"]));
            assert_eq!(accepted["accepted_count"] == 1, reason != "shared_id", "case {case}");
        }
    }
}

#[test]
fn rows_that_confuse_people_get_a_question_in_either_order_and_in_one_list_or_two() {
    let server = start(&["--links-only", "--public-url", "https://example.com"]);
    let api = Api::new(&server.address);
    let pairs = [
        ("phone", "010-2345-6789,김민,", "2345-6789,김민,"),
        ("phone", "010-2345-6789,김민,010-3333-4545", "01033334545,김민,"),
        ("email", "kim@naver.com,김민,min@daum.net", "Min@daum.net,김민,"),
        ("member", "김민 010-2345-6789,,", "김민님 +82 10 2345 6789,,"),
        ("member", "김민(01023456789),,", "01023456789김민,,"),
        ("member", "김민 kim@naver.com,,", "kim@naver.com/Kim,,"),
    ];
    let cases = pairs.into_iter().flat_map(|(kind, a, b)| {
        [[a, b], [b, a]]
            .into_iter()
            .flat_map(|rows| [vec![rows.join("\n")], rows.map(String::from).into()])
            .map(move |lists| (kind, lists))
    });
    for (id, (kind, lists)) in cases.enumerate() {
        api.post("/v1/campaigns", &json!({"id": format!("c{id}"), "stock": 9})).expect_status(201);
        let path = format!("/v1/campaigns/c{id}/links/sheet?column=1&id_kind={kind}");
        let is_doubted = |rows: &String| {
            sheet(&api, &path, format!("고객,이름,연락처\n{rows}\n").as_bytes()).json()["line"].is_u64()
        };
        assert!(lists.iter().any(is_doubted), "{lists:?}");
    }
    let masked = "전화,이름,생년월일\n01077776789,김*수,1990-01-02\n01077776789,김*수,1960-03-04\n";
    assert_eq!(
        sheet(&api, "/v1/campaigns/c0/links/sheet?column=1", masked.as_bytes()).json()["reason"],
        "shared_id"
    );
}

#[test]
fn a_document_that_reads_as_text_gives_no_links() {
    let server = start(&["--links-only", "--public-url", "https://example.com"]);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 9})).expect_status(201);
    for start in ["<HTML>", "\u{feff}<!DOCTYPE html>", "\r\n  <table>", "<?xml?>", "%PDF-1.4", "{", "["] {
        let refusal = sheet(&api, "/v1/campaigns/c/links/sheet", format!("{start}\nkim\n").as_bytes())
            .expect_status(422);
        assert!(refusal["detail"].as_str().unwrap().contains(".xlsx or CSV"), "{refusal}");
    }
}

#[test]
fn the_first_links_fix_the_kind_and_dibs_asks_where_it_would_have_to_guess() {
    let server = start(&["--links-only"]);
    let api = Api::new(&server.address);
    for id in ["phones", "members"] {
        api.post("/v1/campaigns", &json!({"id": id, "stock": 9})).expect_status(201);
    }
    for (id, request, reason) in [
        ("phones", json!({"link_users": ["1012345678"]}), Some("id_kind")),
        ("phones", json!({"link_users": ["010-1234-5678", "kim"]}), Some("id_kind")),
        ("phones", json!({"link_users": ["010-1234-5678"]}), None),
        ("phones", json!({"link_users": ["kim@naver.com"]}), Some("not_a_user")),
        ("phones", json!({"link_users": ["kim"], "id_kind": "member"}), Some("other_kind")),
        ("members", json!({"link_users": ["01-0012345", "010-012345"]}), Some("similar_id")),
        ("members", json!({"link_users": ["01-0012345", "010-012345"], "allow_similar": true}), None),
        ("members", json!({"link_users": ["010-012345"]}), None),
        ("members", json!({"link_users": ["010-1234-5678"]}), Some("member_ids")),
        ("members", json!({"link_users": ["010-1234-5678"], "id_kind": "member"}), None),
    ] {
        let answer = api.post(&format!("/v1/campaigns/{id}/links"), &request);
        assert_eq!(
            answer.expect_status(if reason.is_some() { 422 } else { 200 })["reason"],
            Value::from(reason),
            "{request}"
        );
    }
}

#[test]
fn withdrawing_all_links_allows_another_kind_until_somebody_has_taken_part() {
    let server = start(&["--links-only"]);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 9})).expect_status(201);
    let make = |user: &str| api.post("/v1/campaigns/c/links", &json!({"link_users": [user]}));
    let withdraw = || api.post("/v1/campaigns/c/links/withdraw", &json!({"all": true})).expect_status(200);
    let press = |made: Value| {
        call(&api, made["links"][0]["token"].as_str().unwrap(), "POST", "/v1/campaigns/c/claims").status
    };
    let first = make("kim").expect_status(200);
    withdraw();
    assert_eq!([first, make("010-1234-5678").expect_status(200)].map(press), [401, 201]);
    withdraw();
    make("kim").expect_status(422);
    assert_eq!(press(make("01012345678").expect_status(200)), 200);
}
