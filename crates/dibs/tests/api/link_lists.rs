//! Lists of customers: the declared column alone decides who gets a link.

use data_encoding::BASE64;
use dibs_sheets::{Cell, CodeFileOptions, CustomerList, NumberFormat, Workbook};
use serde_json::{Value, json};

use crate::support::{
    contract::Api,
    links::{call, sheet, start},
};

/// The last column of the returned workbook, below its title.
fn links_in(response: &Value) -> Vec<String> {
    let workbook = BASE64.decode(response["workbook"].as_str().unwrap().as_bytes()).unwrap();
    let options = CodeFileOptions { column: Some("3".into()), skip_lines: Some(1), ..Default::default() };
    let list = CustomerList::read(&workbook, &options).unwrap();
    list.customers(list.id_column(|_| false).unwrap()).map(|row| row.id.into()).collect()
}

#[test]
fn each_row_gets_the_link_of_its_id_or_a_reason() {
    let server = start(&["--links-only", "--public-url", "https://example.com"]);
    let api = Api::new(&server.address);
    let kinds = [
        ("member", ["'7001", "7001.0", "07001"], ["7001", "07001"]),
        ("phone", ["1020001111.0", "+82 10-2000-1111", "025551234"], ["010-2000-1111", "02-555-1234"]),
        ("email", ["Kim@a.kr", "kim@A.kr", "kim@b.kr"], ["kim@a.kr", "kim@b.kr"]),
    ];
    for (kind, [first, same, other], users) in kinds {
        api.post("/v1/campaigns", &json!({"id": kind, "stock": 9})).expect_status(201);
        let ids = ["id1", first, "", "010-0000-0000", "010-****-1234", "1.23457E+15", same, other];
        let upload = |name: &str, query: &str| {
            let file = ids.map(|id| format!("{name},{id}\n")).concat();
            sheet(&api, &format!("/v1/campaigns/{kind}/links/sheet?skip_lines=1{query}"), file.as_bytes())
        };
        assert_eq!(
            upload("김", "").expect_status(422)["first_rows"][1],
            json!({"line": 2, "cells": ["김", first]})
        );
        let made = upload("김", &format!("&column=2&id_kind={kind}")).expect_status(200);
        let reasons = ["empty_cell", "not_a_user", "not_a_user", "changed_by_excel", "shared_id"];
        let left_out = (3..)
            .zip(reasons)
            .map(|(line, reason)| json!({"line": line, "cell": ids[line - 1], "reason": reason}));
        assert_eq!(made["left_out"], Value::from_iter(left_out));
        assert_eq!([&made["count"], &made["left_out_counts"]["not_a_user"]], [2, 2]);
        let single = api.post(&format!("/v1/campaigns/{kind}/links"), &json!({"link_users": users})).json();
        assert_eq!([0, 1].map(|index| &single["links"][index]["user"]), users);
        let url = |index: usize| single["links"][index]["url"].as_str().unwrap();
        assert_eq!(links_in(&made), [url(0), "", "", "", "", "", url(1)]);
        let renamed = upload("이", "&column=2");
        assert_eq!(links_in(&renamed.expect_status(200)), links_in(&made));
    }
}

#[test]
fn a_number_format_damages_a_member_number_but_no_phone_number() {
    let server = start(&["--links-only", "--public-url", "https://example.com"]);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 9})).expect_status(201);
    let mut book = Workbook::new(Vec::new(), vec![("id".into(), 9)]).unwrap();
    book.push([Cell::Text("01020001111")]).unwrap();
    book.push([Cell::Formatted(1_020_002_222.0, &NumberFormat::Custom("000-0000-0000".into()))]).unwrap();
    book.push([Cell::Formatted(32_878.0, &NumberFormat::BuiltIn(14))]).unwrap();
    let file = book.finish().unwrap();
    for (query, count) in [
        ("phone", 2),
        ("member", 1),
        ("member&as_is=true", 2),
        ("member&accept_rows=changed_by_excel:3", 2),
        ("member&accept_rows=changed_by_excel:4", 1),
    ] {
        let path = format!("/v1/campaigns/c/links/sheet?dry_run=true&column=id&id_kind={query}");
        assert_eq!(sheet(&api, &path, &file).expect_status(200)["count"], count, "{query}");
    }
}

#[test]
fn the_header_of_members_is_declared_and_that_of_phone_numbers_need_not_be() {
    let server = start(&["--links-only", "--public-url", "https://example.com"]);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 9})).expect_status(201);
    let upload = |query: &str, file: &[u8]| {
        sheet(&api, &format!("/v1/campaigns/c/links/sheet?dry_run=true&{query}"), file)
    };

    for file in ["member_id\n7001\n7002\n", "skyblue,gold\nriver77,vip\n", "skyblue\nkim@a.kr\n"] {
        let asked = upload("column=1&id_kind=member", file.as_bytes()).expect_status(422);
        assert!(asked["reason"] == "header" && asked["first_rows"].is_array(), "{asked}");
        assert!(asked["detail"].as_str().unwrap().contains("?skip_lines=0"), "{asked}");
    }
    for query in ["column=member_id", "skip_lines=1"] {
        let read = upload(&format!("{query}&id_kind=member"), b"member_id\n7001\n7002\n").expect_status(200);
        assert_eq!(
            json!([read["count"], read["first"][0]["user"], read["encoding"]]),
            json!([2, "7001", null])
        );
    }
    // The title is "번호" in CP949.
    let read = upload("id_kind=phone", b"\xb9\xf8\xc8\xa3\n010-2000-1111\n").expect_status(200);
    assert_eq!(
        json!([read["columns"], read["encoding"], read["left_out_count"]]),
        json!([["번호"], "EUC-KR", 0])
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
        ("members", json!({"link_users": ["01-0012345", "010-012345"]}), None),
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
