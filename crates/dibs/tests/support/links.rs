//! Makes personal links, and calls the server with their tokens.

use serde_json::json;

use super::{
    contract::Api,
    http::Response,
    server::{ADMIN_KEY, Server},
};

pub(crate) fn start(args: &[&str]) -> Server {
    Server::start(&[args, &["--admin-key", ADMIN_KEY, "--test-clock"]].concat())
}

pub(crate) fn link(api: &Api<'_>, campaign: &str, user: &str) -> String {
    let made = api.post(&format!("/v1/campaigns/{campaign}/links"), &json!({"link_users": [user]}));
    made.expect_status(200)["links"][0]["token"].as_str().unwrap().into()
}

pub(crate) fn call(api: &Api<'_>, token: &str, method: &str, path: &str) -> Response {
    api.call(method, path, &[("authorization", &format!("Bearer {token}"))], b"")
}

pub(crate) fn sheet(api: &Api<'_>, path: &str, file: &[u8]) -> Response {
    api.call("POST", path, &[("authorization", &format!("Bearer {ADMIN_KEY}"))], file)
}
