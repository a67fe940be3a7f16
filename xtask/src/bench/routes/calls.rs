//! The writes of a shop's backend, as the Java client sends them. They take effect, unlike those of `table`.

use anyhow::Context;
use serde_json::{Value, json};

use super::world::{CAMPAIGN, PLENTY, World};

/// A campaign whose wins are reservations.
const PAID: &str = "paid";
const SOLD_OUT: &str = "sold-out";
/// The campaign of the concurrent wins. It keeps [`CAMPAIGN`] small.
pub(super) const CROWDED: &str = "crowded";

pub(super) struct Call {
    pub(super) name: &'static str,
    /// The status of its response.
    pub(super) status: u16,
    /// Does what must come first for a new user, and returns path and body of the `POST`.
    pub(super) prepare: fn(&World, &str) -> anyhow::Result<(String, Value)>,
}

pub(super) const WITH_SHOP_TABLE: [Call; 9] = [
    Call { name: "a win, alone", status: 201, prepare: |_, user| Ok(claim(CAMPAIGN, user)) },
    Call { name: "a win, alone, in a batch", status: 200, prepare: batch },
    Call { name: "a sold-out claim", status: 409, prepare: |_, user| Ok(claim(SOLD_OUT, user)) },
    Call { name: "`confirm`", status: 200, prepare: confirm },
    Call { name: "`extend`", status: 200, prepare: extend },
    Call { name: "a refund, with the shop's table", status: 200, prepare: refund },
    Call {
        name: "`restock`",
        status: 200,
        prepare: |_, _| Ok((path(CROWDED, "restock"), json!({"units": 1}))),
    },
    // The client's `apply` sends both.
    Call {
        name: "an unchanged `apply`, dry run",
        status: 200,
        prepare: |_, _| Ok(apply("apply?dry_run=true")),
    },
    Call { name: "an unchanged `apply`", status: 200, prepare: |_, _| Ok(apply("apply")) },
];

/// Dibs rejects `redeem` where the shop's table owns the use.
pub(super) const WITHOUT_SHOP_TABLE: [Call; 2] = [
    Call { name: "`redeem`, without the shop's table", status: 200, prepare: redeem },
    Call { name: "a refund, without the shop's table", status: 200, prepare: refund },
];

/// Creates the campaigns that the calls and the routes need.
pub(super) fn open_campaigns(world: &mut World) -> anyhow::Result<()> {
    let campaign = |id, stock, policy| json!({"id": id, "stock": stock, "data": {"policy_id": policy}});
    world.open_campaign(campaign(CAMPAIGN, PLENTY, 1))?;
    world.call("POST", "/v1/campaigns", Some(&campaign(CROWDED, PLENTY, 2)))?;
    world.call("POST", "/v1/campaigns", Some(&campaign(SOLD_OUT, 1, 3)))?;
    send(world, claim(SOLD_OUT, "first"))?;
    send(world, apply("apply"))?;
    world.wait_for_ledger()
}

pub(super) fn claim(campaign: &str, user: &str) -> (String, Value) {
    (path(campaign, "claims"), json!({"user": user}))
}

fn batch(_: &World, user: &str) -> anyhow::Result<(String, Value)> {
    let entry = json!({"campaign": CAMPAIGN, "idempotency_key": user, "claim": {"user": user}});
    Ok(("/v1/claims".to_owned(), json!({"claims": [entry]})))
}

fn apply(route: &str) -> (String, Value) {
    (path(PAID, route), json!({"id": PAID, "stock": PLENTY, "hold_seconds": 3_600, "data": {"policy_id": 4}}))
}

fn confirm(world: &World, user: &str) -> anyhow::Result<(String, Value)> {
    let reservation = send(world, claim(PAID, user))?;
    Ok((path(PAID, &format!("claims/{user}/confirm")), json!({"rank": reservation["rank"], "order": user})))
}

fn extend(world: &World, user: &str) -> anyhow::Result<(String, Value)> {
    let reservation = send(world, claim(PAID, user))?;
    let extension = json!({"rank": reservation["rank"], "hold_seconds": 7_200});
    Ok((path(PAID, &format!("claims/{user}/extend")), extension))
}

fn refund(world: &World, user: &str) -> anyhow::Result<(String, Value)> {
    let (confirm, payment) = confirm(world, user)?;
    send(world, (confirm, payment.clone()))?;
    Ok((path(PAID, &format!("claims/{user}/cancel")), payment))
}

fn redeem(world: &World, user: &str) -> anyhow::Result<(String, Value)> {
    let win = send(world, claim(CAMPAIGN, user))?;
    let code = win["code"].as_str().context("the win has no code")?;
    Ok((format!("/v1/coupons/{code}/redeem"), json!({"by": "checkout", "order": user})))
}

fn path(campaign: &str, route: &str) -> String {
    format!("/v1/campaigns/{campaign}/{route}")
}

fn send(world: &World, (path, body): (String, Value)) -> anyhow::Result<Value> {
    world.call("POST", &path, Some(&body))
}
