//! Gives out coupons with Dibs, which writes their rows as table.toml says.

use std::{
    thread,
    time::{Duration, Instant},
};

use anyhow::{bail, ensure};
use dibs_outbound::Client;
use serde_json::{Value, json};

const RETRY: Duration = Duration::from_millis(100);
const PATIENCE: Duration = Duration::from_secs(60);

/// Returns whether the member has the coupon. If not, it is sold out.
///
/// Without a response, the claim may have won. A retry with the same idempotency key gets that same coupon.
pub(crate) fn claim(dibs: &Client, campaign: &str, member: i64) -> anyhow::Result<bool> {
    let path = format!("/v1/campaigns/{campaign}/claims");
    let body = json!({ "user": member }).to_string();
    let key = format!("{campaign}-{member}");

    let start = Instant::now();
    loop {
        let response = dibs.post(&path, &[("Idempotency-Key", &key)], body.as_bytes());
        match response.and_then(|response| Ok((response.status(), response.read(1 << 16)?))) {
            Ok((200 | 201, _)) => return Ok(true),
            Ok((409, problem)) if serde_json::from_slice::<Value>(&problem)?["verdict"] == "sold_out" => {
                return Ok(false);
            }
            Ok((429 | 500.., _)) | Err(_) => {
                ensure!(start.elapsed() < PATIENCE, "Dibs does not answer claims")
            }
            Ok((_, problem)) => bail!("Dibs rejects a claim: {}", String::from_utf8_lossy(&problem)),
        }
        thread::sleep(RETRY);
    }
}
