//! Calls write operations while the log cannot be written, and while the server is overloaded.

use std::sync::atomic::{AtomicBool, Ordering};

use dibs_coupon::receipt::{ReceiptSigner, SignedWin};
use dibs_keys::Secret;
use serde_json::{Value, json};

use crate::support::{
    contract::{Api, Coverage},
    http::{Connection, Response},
    server::{ADMIN_KEY, Server, limit_file_size, wait_until},
};

/// Returns the path and body of every operation that writes to the log. The campaign must have a win of user
/// `u`.
fn write_requests(server: &Server, campaign: &str, code: &str) -> Vec<(String, Value)> {
    let path = |rest: &str| format!("/v1/campaigns/{campaign}{rest}");
    vec![
        ("/v1/campaigns".into(), json!({"id": format!("{campaign}-2"), "stock": 1})),
        (path("/change"), json!({"waitlist": 1})),
        (path("-3/apply"), json!({"id": format!("{campaign}-3"), "stock": 1})),
        ("/v1/apply".into(), json!({"id": format!("{campaign}-4"), "stock": 1})),
        (path("-draft/publish"), Value::Null),
        (path("/draw"), json!({"seed": "0123456789abcdef"})),
        (path("/restock"), json!({"units": 1})),
        // Must come before the pause. If the resume cannot be written, the campaign stays paused.
        (path("/claims"), json!({"user": "w"})),
        (path("/grants"), json!({"user": "g", "grant_reason": "complaint"})),
        (path("/pause"), Value::Null),
        (path("/resume"), Value::Null),
        (path("/claims/u/confirm"), json!({"order": "A-1"})),
        (path("/claims/u/extend"), json!({"hold_seconds": 1})),
        (format!("/v1/coupons/{code}/redeem"), json!({"by": "till"})),
        (format!("/v1/coupons/{code}/unredeem"), Value::Null),
        (format!("/v1/coupons/{code}/cancel"), Value::Null),
        (path("/claims/u/cancel"), Value::Null),
        (path("/codes/remove?all=true"), Value::Null),
        (path("/redemptions/stop"), Value::Null),
        (path("/redemptions/resume"), Value::Null),
        (path("/parts/pause"), json!({"per": {"store": "a"}})),
        (path("/parts/resume"), json!({"per": {"store": "a"}})),
        (path("/parts/close"), json!({"per": {"store": "a"}})),
        (path("/reduce"), json!({"units": 1})),
        (path("/quantity"), json!({"quantity": 2_000_000})),
        (path("/close"), Value::Null),
        (path("/recall"), json!({"recall_reason": "A wrong price"})),
        ("/v1/take-over/receipts".into(), json!({"receipts": [unknown_receipt(server, campaign)]})),
    ]
}

fn delete(api: &Api<'_>, path: &str) -> Response {
    api.call("DELETE", path, &[("authorization", &format!("Bearer {ADMIN_KEY}"))], b"")
}

fn create_draft(api: &Api<'_>, id: &str) -> Response {
    api.post(
        "/v1/campaigns",
        &json!({"id": id, "stock": 1, "draft": true, "opens_at": "2099-01-01T00:00:00Z"}),
    )
}

/// A valid receipt for a win that the log does not have.
fn unknown_receipt(server: &Server, campaign: &str) -> String {
    let secret =
        Secret::from_hex(&std::fs::read_to_string(server.folder().join("secret.key")).unwrap()).unwrap();
    let (campaign, user) = (campaign.into(), "v".into());
    ReceiptSigner::new(&secret).sign(&SignedWin {
        campaign,
        user,
        partition: 0,
        offset: 9,
        timestamp: 1,
        rank: 999,
        terms: None,
    })
}

/// Creates a campaign with a win of user `u`. Returns its code.
fn create_campaign_with_win(api: &Api<'_>, campaign: &str) -> String {
    api.post("/v1/campaigns", &json!({"id": campaign, "stock": 1_000_000})).expect_status(201);
    create_draft(api, &format!("{campaign}-draft")).expect_status(201);
    api.post(&format!("/v1/campaigns/{campaign}/codes"), &json!(1)).expect_status(200);
    let code = api.claim(campaign, "u").expect_status(201)["code"].as_str().unwrap().to_owned();
    wait_until("the coupon is written", || {
        (api.get(&format!("/v1/campaigns/{campaign}")).expect_status(200)["issued"] == 1).then_some(())
    });
    code
}

/// Limits the size of files, so that writes fail like on a full disk. Changes get status 503, and reads still
/// work. After the limit is removed, changes work again.
pub(crate) fn call_with_unwritable_log(server: &Server, api: &Api<'_>) {
    let code = create_campaign_with_win(api, "full");
    api.post("/v1/api-keys", &json!({"name": "full", "role": "till"})).expect_status(201);
    let revoke = || delete(api, "/v1/api-keys/full");
    limit_file_size(server, "0");
    for (path, body) in write_requests(server, "full", &code) {
        let response = api.post(&path, &body);
        assert_eq!(response.status, 503, "{path}: {}", response.text());
    }
    let codes = api.post("/v1/campaigns/full/codes", &json!(0));
    codes.expect_problem(503, "unavailable");
    api.post("/v1/api-keys", &json!({"name": "other", "role": "till"})).expect_problem(503, "unavailable");
    revoke().expect_problem(503, "unavailable");
    delete(api, "/v1/campaigns/full-draft").expect_problem(503, "unavailable");
    let shown = api.get("/v1/campaigns/full").expect_status(200);
    assert_eq!((&shown["state"], &shown["won"]), (&json!("open"), &json!(1)));
    limit_file_size(server, "unlimited");
    let win = wait_until("claims work again", || Some(api.claim("full", "w")).filter(|r| r.status != 503));
    assert_eq!(win.expect_status(201)["rank"], 2);
    wait_until("code imports work again", || {
        Some(api.post("/v1/campaigns/full/codes", &json!(0))).filter(|r| r.status != 503)
    })
    .expect_status(200);
    revoke().expect_status(200);
}

/// Allows one open command and sends many claims. Each write operation must get status 429 at some point.
pub(crate) fn call_while_overloaded(coverage: &Coverage) {
    let server = Server::start(&["--in-flight", "1"]);
    let api = Api::with_coverage(&server.address, coverage);
    let code = create_campaign_with_win(&api, "busy");
    // The background claims use another campaign, because the operations below pause and close theirs.
    api.post("/v1/campaigns", &json!({"id": "noise", "stock": 1_000_000})).expect_status(201);
    let stop = AtomicBool::new(false);
    std::thread::scope(|scope| {
        for thread in 0..3 {
            let (stop, address) = (&stop, &server.address);
            scope.spawn(move || {
                let mut connection = Connection::open(address);
                for i in 0.. {
                    if stop.load(Ordering::Relaxed) {
                        return;
                    }
                    let path = "/v1/campaigns/noise/claims";
                    connection.request("POST", path, &[], format!(r#"{{"user":"{thread}-{i}"}}"#).as_bytes());
                }
            });
        }
        let guard = StopOnDrop(&stop);
        for (path, body) in write_requests(&server, "busy", &code) {
            let mut attempt = 0;
            wait_until(&format!("{path} is answered 429"), || {
                attempt += 1;
                // Each attempt must differ, because these requests write nothing when they are repeated.
                if path.ends_with("/publish") {
                    api.post(&path.replace("/publish", "/change"), &json!({"draft": true}));
                }
                let body = if path.ends_with("/claims") {
                    json!({"user": format!("w{attempt}")})
                } else if path.ends_with("/quantity") {
                    json!({"quantity": 2_000_000 + attempt})
                } else if path.ends_with("/grants") {
                    json!({"user": format!("g{attempt}"), "grant_reason": "complaint"})
                } else if path.ends_with("/apply") {
                    json!({"id": body["id"], "stock": 1, "note": attempt.to_string()})
                } else {
                    body.clone()
                };
                Some(api.post(&path, &body)).filter(|r| r.status == 429)
            })
            .expect_problem(429, "overloaded");
        }
        wait_until("deleting a draft is answered 429", || {
            create_draft(&api, "unwanted");
            Some(delete(&api, "/v1/campaigns/unwanted")).filter(|r| r.status == 429)
        })
        .expect_problem(429, "overloaded");
        drop(guard);
    });
}

/// Stops the background threads when dropped. Without it, a failed assertion would wait for them forever.
struct StopOnDrop<'a>(&'a AtomicBool);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}
