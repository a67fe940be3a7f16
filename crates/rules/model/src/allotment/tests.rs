use alloc::string::ToString;

use serde_json::{Value as Json, json};

use super::*;
use crate::{CampaignSpec, RULES, Setting, Timestamp, campaign::Value};

/// Checks a definition whose times are in ms.
fn spec(definition: &Json) -> Result<CampaignSpec, SpecError> {
    let mut values = CampaignSpec::new("t", 100).values();
    for (name, json) in definition.as_object().unwrap() {
        let setting = Setting::parse(name).unwrap();
        let value = serde::de::DeserializeSeed::deserialize(setting.info().kind, json);
        values.insert(setting, value.unwrap().unwrap());
    }
    CampaignSpec::from_values(RULES, values).and_then(|spec| spec.check().map(|()| spec))
}

fn keys(json: Json) -> Keys {
    serde_json::from_value(json).unwrap()
}

#[test]
fn a_definition_that_contradicts_itself_is_refused_with_field_and_reason() {
    let limit = |per: Json, max: Json| json!({"rounds": {"every_seconds": 60, "count": 2}, "choices": {"store": ["a", "b"]}, "limits": [{"per": per, "max": max}]});
    for (definition, field, reason) in [
        (json!({"rounds": {"every_seconds": 5, "open_seconds": 6}}), "rounds", "cannot overlap"),
        (json!({"rounds": {"at": [1000, 3000], "open_seconds": 3}}), "rounds", "can be 2 at most"),
        (json!({"rounds": {"at": [2, 2]}}), "rounds", "later than the one before"),
        (json!({"rounds": {"at": [1], "every_seconds": 5}}), "rounds", "one of daily"),
        (json!({"rounds": {"every_seconds": 5, "count": 0}}), "rounds", "count must be"),
        (json!({"rounds": {"every": 5}}), "rounds", "unknown field \"every\""),
        (json!({"rounds": {"every_seconds": 5, "periods": {"week": [2]}}}), "rounds", "first round"),
        (json!({"rounds": {"at": [1]}, "opens_at": 2}), "opens_at", "later than the first round"),
        (json!({"rounds": {"at": [9]}, "closes_at": 9}), "closes_at", "later than the first round"),
        (json!({"choices": {"store": []}}), "choices", "list of 1 to"),
        (json!({"choices": {"store": ["a", "a"]}}), "choices", "twice"),
        (json!({"choices": {"store": ["a "]}}), "choices", "without spaces"),
        (json!({"choices": {"user": ["a"]}}), "choices", "already a key"),
        (json!({"limits": [{"per": ["round"], "max": 1}]}), "limits", "needs rounds"),
        (json!({"limits": [{"per": [], "max": 1}]}), "limits", "per must be a list"),
        (limit(json!(["stroe"]), json!(1)), "limits", "Do you mean store?"),
        (limit(json!(["stor"]), json!(1)), "limits", "Do you mean store?"),
        (limit(json!(["user", "day"]), json!(1)), "limits", "needs daily rounds"),
        (limit(json!(["store", "store"]), json!(1)), "limits", "each key once"),
        (limit(json!(["store"]), json!(0)), "limits", "nobody could win"),
        (limit(json!(["store"]), json!({"a": 1})), "limits", "every value of store"),
        (
            limit(json!(["store", "card"]), json!({"a": 1, "c": 1})),
            "limits",
            "\"c\", which is no value of store",
        ),
        (limit(json!(["round"]), json!({"by": "store", "a": 1})), "limits", "must be one of: round"),
        (limit(json!(["round", "store"]), json!({"by": "store", "1": 1})), "limits", "no value of store"),
        (limit(json!(["round"]), json!({"3": 1})), "limits", "no value of round"),
        (limit(json!(["user"]), json!({"kim": 1})), "limits", "no value of user"),
        (limit(json!(["card", "device"]), json!(1)), "limits", "a limit of its own"),
        (json!({"max_quantity": 2}), "max_quantity", "per_user_limit"),
        (json!({"max_quantity": 2, "limits": [{"per": ["card"], "max": 1}]}), "max_quantity", "one person"),
        (json!({"per_user_limit": 0}), "per_user_limit", "must be 1 to"),
        (json!({"require": {"age": {"min": 20, "max": 19}}}), "require", "greater"),
        (json!({"require": {"grade": []}}), "require", "list of 1 to"),
        (json!({"require": {"a": 1}, "choices": {"a": [1]}}), "require", "no fact"),
        (json!({"valid_for_round": true}), "valid_for_round", "needs rounds"),
        (json!({"unused_coupons": "return"}), "unused_coupons", "coupons that expire"),
        (json!({"hold_until": 5}), "hold_until", "needs hold_seconds"),
        (
            json!({"draw_seconds": 5, "opens_at": 2_000_000_000_000_i64, "rounds": {"every_seconds": 9}}),
            "draw_seconds",
            "its seed",
        ),
        (
            json!({"choices": {"a": (0..9_000).map(|n| format!("{n:030}")).collect::<Vec<_>>()}}),
            "choices",
            "256 KiB",
        ),
    ] {
        let error = spec(&definition).expect_err(reason);
        assert!(error.field() == field && error.to_string().contains(reason), "{reason}: {error}");
    }
}

#[test]
fn max_names_the_values_of_any_key_and_can_be_nested() {
    let max = json!({"a": {"1": 5, "*": 7}, "*": 2});
    let limits = json!([{"per": ["round", "store", "item"], "max": max}]);
    let choices = json!({"store": ["a", "b", "c"], "item": ["mug", "bag"]});
    let allotment = spec(&json!({"rounds": {"every_seconds": 1}, "choices": choices, "limits": limits}))
        .unwrap()
        .allotment;
    let combination = |store: &str| {
        allotment.combination(&keys(json!({"store": store, "item": "bag"})), &Keys::new()).unwrap()
    };
    let limit = &allotment.limits()[0];
    assert_eq!(
        [limit.max(1, combination("a")), limit.max(2, combination("a")), limit.max(1, combination("c"))],
        [5, 7, 2]
    );
    assert_eq!([limit.capacity(1), limit.capacity(2)], [18, 22]);
}

#[test]
fn a_fact_identifies_a_person_unless_the_definition_lists_its_values() {
    let limits = json!([
        {"per": ["region"], "max": {"seoul": 2, "jeju": 1}}, {"per": ["grade"], "max": 5}, {"per": ["device"], "max": 1},
    ]);
    let allotment = spec(&json!({"limits": limits, "require": {"grade": ["gold"]}})).unwrap().allotment;
    assert_eq!(allotment.limits().iter().map(Limit::is_personal).collect::<Vec<_>>(), [false, false, true]);
}

#[test]
fn conditions_accept_values_lists_and_numbers_as_tokens_have_them() {
    let require =
        json!({"grade": ["gold", 3], "guest": {"not": true}, "spent": {"min": 30000, "max": 30001}});
    let allotment = spec(&json!({"require": require})).unwrap().allotment;
    let accepts = |index: usize, values: Json| {
        let values = values.as_array().unwrap().iter().map(Some).chain([None]);
        values.map(|value| allotment.conditions()[index].accepts(value)).collect::<Vec<_>>()
    };
    assert_eq!(accepts(0, json!(["gold", "3", ["x", "gold"], "Gold"])), [true, true, true, false, false]);
    assert_eq!(accepts(1, json!([false, true, "true"])), [true, false, false, true]);
    assert_eq!(
        accepts(2, json!([30000, "30001", 30000.0, 29999.9, 30001.5, "x"])),
        [true, true, true, false, false, false, false]
    );
}

#[test]
fn the_time_selects_the_round() {
    let rounds = json!({"every_seconds": 10, "open_seconds": 4, "count": 2});
    let spec = spec(&json!({"opens_at": 1000, "rounds": rounds})).unwrap();
    let at = |ms| (spec.round_at(Timestamp(ms)), spec.is_before_round(Timestamp(ms)));
    let expected = [(0, true), (1, false), (1, false), (1, true), (2, false), (2, true)];
    assert_eq!([999, 1000, 4999, 5000, 11_000, 99_000].map(at), expected);
    assert_eq!(
        (spec.next_opening(Timestamp(5000)), spec.ends_at()),
        (Some(Timestamp(11_000)), Timestamp(15_000))
    );
    assert_eq!(spec.next_opening(Timestamp(11_000)), None);
    assert_eq!(spec.values()[&Setting::Rounds], Value::json(&rounds));
}

#[test]
fn a_round_ends_with_the_next_one_or_at_midnight() {
    const HOUR: i64 = 3_600_000;
    // 11:00 and 17:00 in Seoul, and 11:00 three days later.
    let at = [2, 8, 74].map(|hours| hours * HOUR);
    let spec = spec(&json!({"rounds": {"at": at, "midnight_zone": "Asia/Seoul 0:540"}})).unwrap();
    assert_eq!([1, 2, 3].map(|round| spec.round_end(round).0 / HOUR), [8, 15, 87]);
    assert_eq!(spec.ends_at(), Timestamp(87 * HOUR));
}
