//! Requests that staff send: grants, pages and pictures.

use serde_json::{Value, json};

use super::{contract::Api, http::Response, server::ADMIN_KEY};

pub(crate) const PNG: &[u8] = b"\x89PNG\r\n\x1a\n kim";

pub(crate) fn grant(api: &Api<'_>, campaign: &str, user: &str, more: &Value) -> Response {
    let mut body = json!({"user": user, "grant_reason": "complaint"});
    body.as_object_mut().unwrap().extend(more.as_object().cloned().unwrap_or_default());
    let path = format!("/v1/campaigns/{campaign}/grants");
    let [dry_run, real] = ["?dry_run=true", ""].map(|query| api.post(&format!("{path}{query}"), &body));
    assert_eq!(dry_run.status, real.status, "{}", dry_run.text());
    real
}

pub(crate) fn send(api: &Api<'_>, method: &str, path: &str, body: &[u8]) -> Response {
    api.call(method, path, &[("authorization", &format!("Bearer {ADMIN_KEY}"))], body)
}

pub(crate) fn put_page(api: &Api<'_>, id: &str, page: &Value) -> Response {
    send(api, "PUT", &format!("/v1/campaigns/{id}/page"), page.to_string().as_bytes())
}

pub(crate) fn add_picture(api: &Api<'_>) -> String {
    send(api, "POST", "/v1/pictures", PNG).expect_status(201)["id"].as_str().unwrap().to_owned()
}
