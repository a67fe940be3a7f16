//! What must hold after a history.

use dibs_model::Timestamp;
use serde_json::{Value, json};

use super::{History, USERS, campaigns, fill_route, time};
use crate::support::{
    contract::Api,
    server::{Server, wait_until},
};

/// The routes of a campaign whose responses follow from the log.
const FROM_LOG: [&str; 8] =
    ["", "/changes", "/choices", "/claims/{user}", "/codes", "/coupons", "/status", "/winners"];

/// Leaves out the current time, and the details of a problem, which come from the recorded attempts.
fn stable_response(api: &Api<'_>, path: &str) -> Value {
    let response = api.get(path);
    let mut body = response.json();
    body.as_object_mut().unwrap().remove("now");
    if response.status == 200 { body } else { body["type"].take() }
}

fn is_shown_as_usable(win: &Value) -> bool {
    let obstacles = ["has_ended", "not_yet_valid", "exceeds_redemptions"];
    win["state"] == "won" && obstacles.iter().all(|name| win[name] != true)
}

impl History {
    /// The coupons and reservations that all users see.
    fn read_wallets(&mut self) -> Vec<Value> {
        let mut wins = Vec::new();
        for user in 0..USERS {
            let mut wallet = self.any_node().get(&format!("/v1/users/u{user}/coupons")).expect_status(200);
            wins.append(wallet["coupons"].as_array_mut().unwrap());
        }
        wins.iter().for_each(|win| self.note_win(win));
        wins
    }

    pub(super) fn check_reservations(&mut self, now: Timestamp) {
        wait_until("no reservation holds a unit after its confirm_by", || {
            self.read_wallets()
                .iter()
                .filter_map(|win| time(&win["confirm_by"]))
                .all(|at| at >= now)
                .then_some(())
        });
    }

    pub(super) fn check_same_responses(&mut self, fresh: &Server) {
        fresh.wait_for_ledger();
        let fresh = Api::new(&fresh.address);
        let mut paths = Vec::from_iter(self.codes.values().map(|code| format!("/v1/coupons/{code}")));
        for id in campaigns() {
            let user = self.any_user();
            paths.extend(
                FROM_LOG.map(|route| fill_route(&format!("/v1/campaigns/{id}{route}"), &id, &user, "")),
            );
        }
        paths.extend((0..USERS).map(|user| format!("/v1/users/u{user}/coupons")));
        for path in paths {
            let mut is_reported = false;
            // A reservation can expire between the two requests.
            wait_until(&format!("a server with only the log agrees on {path}"), || {
                let both = [self.any_node(), &fresh].map(|api| stable_response(api, &path));
                if both[0] != both[1] && !is_reported {
                    is_reported = true;
                    println!("{}\n{}", both[0], both[1]);
                }
                (both[0] == both[1]).then_some(())
            });
        }
    }

    pub(super) fn check_redemptions(&mut self) {
        self.read_wallets();
        for ((id, rank), code) in self.codes.clone() {
            let shown = self.any_node().get(&format!("/v1/coupons/{code}")).expect_status(200);
            assert_eq!((&shown["campaign"], &shown["rank"]), (&json!(id), &json!(rank)));
            let wallet = format!("/v1/users/{}/coupons", shown["user"].as_str().unwrap());
            let wallet = self.any_node().get(&wallet).expect_status(200);
            let own = wallet["coupons"].as_array().unwrap().iter().find(|win| win["code"] == code);
            let is_redeemed = self.post(&format!("/v1/coupons/{code}/redeem"), &json!({ "by": "pos" }));
            assert_eq!(
                [is_shown_as_usable(&shown), own.is_some_and(is_shown_as_usable)],
                [is_redeemed; 2],
                "{shown}"
            );
            assert!(
                shown["state"] != "expired" || time(&shown["valid_until"]).unwrap() <= self.now(),
                "{shown}"
            );
        }
        assert_eq!(self.any_node().audit()["exact"], true);
    }
}
