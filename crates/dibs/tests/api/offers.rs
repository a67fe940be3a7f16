//! What a marketer prepares: texts, pictures and the codes of a partner.

use serde_json::{Value, json};

use crate::support::{
    contract::Api,
    http::{Connection, Response},
    server::{ADMIN_KEY, Server, run_dibs},
    staff::{PNG, add_picture, put_page, send},
};

fn get_file(server: &Server, path: &str) -> Response {
    Connection::open(&server.address).request("GET", path, &[], b"")
}

pub(crate) fn check_pages(api: &Api<'_>) {
    api.post("/v1/campaigns", &json!({"id": "offer", "stock": 1})).expect_status(201);
    let page = json!({"benefit": {"ko": "할인", "en": "Off"}, "picture": add_picture(api), "names": {"store": "매장"}});
    assert_eq!(put_page(api, "offer", &page).expect_status(200), page);
    put_page(api, "none", &page).expect_problem(404, "unknown_campaign");
    for (field, value) in [
        ("pay", json!("javascript:alert(1)")),
        ("color", json!("red;}")),
        ("logo", json!("0123")),
        ("benefit", json!("가".repeat(201))),
        ("conditions", json!(vec!["a"; 101])),
        ("conditions", json!(["가".repeat(1_001)])),
    ] {
        let refusal = put_page(api, "offer", &json!({ field: value })).expect_problem(422, "invalid_request");
        assert_eq!(refusal["field"], field);
    }
    put_page(api, "offer", &json!({"benefit": "a".repeat(140_000)})).expect_problem(413, "too_large");
    assert_eq!(api.get_as_admin("/v1/campaigns/offer/page").expect_status(200), page);
    send(api, "POST", "/v1/pictures", b"<svg onload='alert(1)'/>").expect_problem(422, "invalid_request");
    send(api, "POST", "/v1/pictures", &[PNG, &[0; 960 * 1024]].concat()).expect_problem(413, "too_large");
    let symbols = |text: &str| api.post("/v1/symbols", &json!({ "text": text }));
    assert!(symbols("A-1").expect_status(200)["barcode"].is_object());
    assert!(symbols("쿠폰").expect_status(200)["barcode"].is_null());
    symbols(&"a".repeat(301)).expect_problem(422, "invalid_request");
}

pub(crate) fn check_files_of_codes(api: &Api<'_>) {
    let table = "순번,PIN\n1,0044-A\n2,0044-B\n3,0044-A\n합계,3\n".as_bytes();
    let read = send(api, "POST", "/v1/code-files?column=PIN&drop=shape:5", table).expect_status(200);
    assert_eq!((&read["count"], &read["column"], &read["left_out_count"]), (&json!(2), &json!(2), &json!(3)));
    let unclear =
        send(api, "POST", "/v1/code-files", b"A1,B1\nA2,B2\nA3,B3\n").expect_problem(422, "invalid_request");
    assert_eq!((&unclear["reason"], &unclear["choices"]), (&json!("column"), &json!(["A1", "B1"])));
    send(api, "POST", "/v1/code-files", &vec![b'a'; dibs_routes::IMPORT_BYTES + 1])
        .expect_problem(413, "too_large");

    api.post("/v1/campaigns", &json!({"id": "file", "stock": 2, "imported_codes": true, "draft": true}))
        .expect_status(201);
    api.post("/v1/campaigns/file/publish", &Value::Null).expect_problem(422, "codes_missing");
    let imported =
        send(api, "POST", "/v1/campaigns/file/codes?column=PIN&drop=shape:5", table).expect_status(200);
    assert_eq!((&imported["total"], &imported["left_out"][1]["reason"]), (&json!(2), &json!("dropped")));
    api.post("/v1/campaigns/file/publish", &Value::Null).expect_status(200);
    assert_eq!(api.claim("file", "u").expect_status(201)["code"], "0044-A");
}

#[test]
fn a_backup_has_the_page_and_its_picture_and_a_messenger_finds_both() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("shop.toml");
    std::fs::write(&file, "name = 'Corner'\n[campaign.c]\nbenefit = 'of the file'").unwrap();
    let args = ["--admin-key", ADMIN_KEY, "--user-header", "x-user", "--event-page", file.to_str().unwrap()];
    let server = Server::start(&args);
    let api = Api::new(&server.address);
    api.post("/v1/campaigns", &json!({"id": "c", "stock": 1, "draft": true})).expect_status(201);
    let picture = add_picture(&api);
    let page =
        json!({"benefit": "\"><script>", "picture": picture, "url": "https://shop.example/coupons/e/c"});
    put_page(&api, "c", &page).expect_status(200);
    let of_draft = get_file(&server, "/e/c");
    assert!(of_draft.status == 404 && !of_draft.text().contains(&picture), "{}", of_draft.text());
    api.post("/v1/campaigns/c/publish", &Value::Null).expect_status(200);

    let copy = folder.path().join("copy");
    std::fs::create_dir(&copy).unwrap();
    let backup =
        run_dibs(&["backup", "--data", server.folder().to_str().unwrap(), "--to", copy.to_str().unwrap()]);
    assert!(backup.status.success(), "{backup:?}");
    let restored = Server::start_in(&copy, &args);
    let html = get_file(&restored, "/e/c");
    for expected in [
        r#"og:title" content="&quot;&gt;&lt;script&gt; | Corner""#,
        &format!(r#"og:image" content="https://shop.example/coupons/dibs-picture-{picture}""#),
    ] {
        assert!(html.text().contains(expected), "{expected} in {}", html.text());
    }
    assert!(!html.text().contains("<script>"));
    let shown = get_file(&restored, &format!("/dibs-picture-{picture}"));
    assert_eq!((&*shown.bytes, shown.header("content-type")), (PNG, Some("image/png")));
}
