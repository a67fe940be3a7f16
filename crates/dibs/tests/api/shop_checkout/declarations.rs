//! A mapping must say where coupons are used, and what guards a cancellation.

use std::fs;

use super::HEAD;
use crate::support::{commands::stderr, server::run_dibs};

const IN_SHOP: &str = "checkout_in_shop = true";
const THROUGH_DIBS: &str = "checkout_in_shop = false";
const CONDITIONAL: &str = "checkout_updates_conditionally = true";
const VERSION: &str = "version = \"version\"";

/// Returns the message with which `dibs serve` rejects a mapping, without the example below it.
fn rejection(declarations: &str, columns: &str) -> Option<String> {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("table.toml");
    fs::write(&file, format!("{declarations}\n{HEAD}{columns}")).unwrap();
    let output = run_dibs(&["serve", "--print-config", "--coupon-table", file.to_str().unwrap()]);
    let message = stderr(&output).split("A mapping looks like").next().unwrap().to_owned();
    (!output.status.success()).then_some(message)
}

#[test]
fn a_mapping_without_a_status_must_say_where_coupons_are_used() {
    for columns in ["", "ends = 'valid_until'", "used_at = 'redeemed_at'", "cancelled_at = 'cancelled_at'"] {
        let message = rejection("", columns).expect(columns);
        for line in [IN_SHOP, THROUGH_DIBS] {
            assert!(message.contains(line), "{message}");
            assert_eq!(rejection(line, columns), None);
        }
    }
}

#[test]
fn a_mapping_cannot_have_both_checkouts() {
    let redeemed = "state = { issued = 'NEW', redeemed = 'USED' }";
    let with_flag = format!("{redeemed}\nused = {{ issued = false, used = true }}");
    for (declaration, columns) in [(IN_SHOP, redeemed), (CONDITIONAL, redeemed), ("", &with_flag)] {
        assert!(rejection(declaration, columns).expect(columns).contains("rename `redeemed` to `used`"));
        assert_eq!(rejection(THROUGH_DIBS, columns), None);
    }
}

#[test]
fn a_checkout_that_can_overwrite_a_cancellation_needs_a_version_or_a_conditional_update() {
    for (declarations, columns) in [
        ("", "state = { issued = 'NEW', used = 'USED', cancelled = 'GONE' }"),
        ("checkout_reads_expiry = true", "used = { issued = false }\nends = 'valid_until'"),
        (IN_SHOP, "used_at = 'redeemed_at'\ncancelled_at = 'cancelled_at'"),
    ] {
        let message = rejection(declarations, columns).expect(columns);
        assert!(message.contains(VERSION) && message.contains(CONDITIONAL), "{message}");
        assert_eq!(rejection(declarations, &format!("{columns}\n{VERSION}")), None);
        assert_eq!(rejection(&format!("{declarations}\n{CONDITIONAL}"), columns), None);
    }
}
