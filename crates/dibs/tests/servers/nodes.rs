//! Requests to the nodes of a cluster, which can pause or be behind.

use serde_json::Value;

use crate::support::{
    broker::expect_exit,
    contract::Api,
    server::{Server, run_dibs, wait_until},
};

pub(crate) fn ready(node: &Server) -> Api<'static> {
    let api = Api::new(&node.address);
    wait_until("the node is ready", || (api.get("/readyz").status == 200).then_some(()));
    api
}

/// Repeats a claim until it has a verdict, as clients do during a pause.
pub(crate) fn claim(node: &Server, campaign: &str, user: &str) -> Value {
    wait_until("a verdict", || {
        Some(Api::new(&node.address).claim(campaign, user)).filter(|r| r.status != 503)
    })
    .json()
}

pub(crate) fn wait_for_exact_ledger(node: &Server) {
    wait_until("the ledger has all coupons", || {
        let audit = ready(node).post("/v1/audit", &Value::Null);
        let audit = (audit.status == 200).then(|| audit.json())?;
        assert_eq!(audit["differences"], 0, "{audit}");
        (audit["exact"] == true).then_some(())
    });
}

#[track_caller]
pub(crate) fn erase(node: &Server, args: &[&str], code: i32) -> String {
    let output = run_dibs(&[&["erase", "--data", node.folder().to_str().unwrap()], args].concat());
    let (stdout, stderr) = expect_exit(&output, code);
    stdout + &stderr
}
