//! A later campaign reuses a policy, in a table whose rows do not tell their wins apart.

use serde_json::json;

use super::{HEAD, Shop};

const COLUMNS: &str =
    "state = { issued = 'ISSUED', used = 'USED', cancelled = 'GONE' }\nused_at = 'valid_until'";

#[test]
fn nothing_that_concerns_an_earlier_win_changes_the_row_of_a_later_one() {
    let actions = [
        "coupon cancel CODE --yes",
        "campaign missing-rows january --leave-out",
        "campaign missing-rows january --insert --yes",
        "campaign change january --valid-days 90 --yes",
        "campaign recall january --reason Sorry --yes",
    ];
    for is_cancelled in [true, false] {
        let mut shop = Shop::open(COLUMNS);
        shop.restart_with(&(HEAD.replace("\"campaign\"", "'data.policy'") + COLUMNS));
        let campaign = |id| json!({"id": id, "stock": 3, "valid_days": 30, "data": {"policy": 3}});
        shop.create(&campaign("january"));
        let code = shop.win("january", "kim");
        shop.win("january", "lee");
        if is_cancelled {
            shop.expect_output(&format!("coupon cancel {code} --yes"), 0, "");
        }
        shop.run("DELETE FROM wallet WHERE member = 'kim'");
        shop.create(&campaign("february"));
        shop.win("february", "kim");

        let expiry = || shop.number("SELECT used_at FROM wallet WHERE member = 'kim' AND state = 'ISSUED'");
        let before = expiry();
        assert!(!shop.dibs("status").1.contains("usable again"));
        for action in actions {
            let (exit_code, output) = shop.dibs(&action.replace("CODE", &code));
            assert!(exit_code <= 1, "{action}: {output}");
            assert_eq!(expiry(), before, "{action}");
        }

        assert_eq!(shop.number("SELECT state = 'GONE' FROM wallet WHERE member = 'lee'"), 1);
        assert_eq!(shop.audit()["named"], json!([]));
    }
}
