//! `apply` when both the file and staff have changed one setting.

use serde_json::{Value, json};

use crate::event::{Event, with};

/// The setting after staff have given it `own`, and the file has changed it from `previous` to `file`.
fn merged(rest: &Value, setting: &str, [previous, own, file]: [Value; 3]) -> Value {
    let mut event = Event::new(with(rest, &json!({setting: previous})));
    event.change(json!({setting: own}));
    event.apply(&with(rest, &json!({setting: file}))).unwrap();
    event.definition()[setting].take()
}

#[test]
fn each_side_keeps_the_single_values_that_it_has_changed() {
    let rest = json!({"stock": 9, "zone": "UTC", "opens_at": "2030-05-01T00:00:00Z", "choices": {"store": ["a", "b"]}});
    let stores = |max: Value| json!({"per": ["store"], "max": max});
    let users = |max: u32| json!({"per": ["user"], "max": max});
    let days = |more: Value| with(&json!({"daily": ["10:00"], "from": "2030-05-01", "days": 7}), &more);
    let hourly = json!({"every_seconds": 3_600, "count": 2});

    // The previous file, staff, this file, and the result.
    let cases = [
        ("data", [json!({"a": 1}), json!({"a": 1, "b": 2}), json!({"a": 3}), json!({"a": 3, "b": 2})]),
        ("data", [Value::Null, json!({"b": 2}), json!({"a": 3}), json!({"a": 3, "b": 2})]),
        ("labels", [json!(["x", "y"]), json!(["y", "z"]), json!(["x", "w"]), json!(["z", "w"])]),
        (
            "choices",
            [["a"].as_slice(), &["a", "b"], &["a", "c"], &["a", "b", "c"]].map(|list| json!({"store": list})),
        ),
        ("limits", [(5, 5), (5, 2), (8, 5), (8, 2)].map(|(a, b)| json!([stores(json!({"a": a, "b": b}))]))),
        ("limits", [json!(5), json!({"a": 5, "b": 2}), json!(8), json!(8)].map(|max| json!([stores(max)]))),
        (
            "limits",
            [
                json!([stores(json!(5)), users(1)]),
                json!([stores(json!(5)), users(2)]),
                json!([users(1), stores(json!(8))]),
                json!([stores(json!(8)), users(2)]),
            ],
        ),
        (
            "rounds",
            [
                days(json!({})),
                days(json!({"daily": ["11:00"], "except": ["2030-05-05"]})),
                days(json!({"daily": ["12:00"], "except": ["2030-05-03"]})),
                days(json!({"daily": ["12:00"], "except": ["2030-05-05", "2030-05-03"]})),
            ],
        ),
        ("rounds", [days(json!({})), hourly, days(json!({"days": 9})), days(json!({"days": 9}))]),
    ];
    for (setting, [previous, own, file, expected]) in cases {
        assert_eq!(merged(&rest, setting, [previous, own, file]), expected);
    }
}

#[test]
fn only_a_difference_with_an_effect_is_reported() {
    let file = json!({"stock": 9, "valid_days": 3});
    let mut event = Event::new(file.clone());
    event.change(json!({"per_user_limit": 1, "waitlist": 5, "valid_days": 7}));
    assert_eq!(event.apply(&file).unwrap(), ["", "waitlist valid_days"]);
}
