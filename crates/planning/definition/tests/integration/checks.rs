//! Definitions that are rejected.

use serde_json::json;

use crate::event::{Event, created};

#[test]
fn a_wrong_field_is_rejected_with_its_name() {
    let daily = json!({"daily": ["10:00"], "from": "2030-05-01", "days": 1});
    let without_holiday =
        |date| json!({"daily": ["10:00"], "from": "2030-05-01", "days": 1, "except": [date]});
    for (definition, field, words) in [
        (json!({"stok": 1}), "stok", "no setting"),
        (json!({"stock": "1"}), "stock", "invalid type"),
        (json!({"stock": 1, "zone": "Seoul"}), "zone", "Asia/Seoul"),
        (json!({"stock": 1, "rounds": daily}), "zone", "need a time zone"),
        (
            json!({"stock": 1, "zone": "UTC", "rounds": without_holiday("2030-05-01")}),
            "rounds",
            "leaves no day",
        ),
        (json!({"stock": 1, "zone": "UTC", "rounds": without_holiday("05-01")}), "rounds", "dates such as"),
        (json!({"stock": 1, "store_choice": "pickup"}), "store_choice", "none of the campaign's choices"),
    ] {
        let invalid = created(definition, None).unwrap_err();
        assert!(invalid.field == field && invalid.detail.contains(words), "{invalid:?}");
    }

    let event = Event::new(json!({"stock": 1}));
    assert_eq!(event.check(json!({"title": "Sale", "unset": ["title"]})).unwrap_err().field, "title");
}

/// Every key has the values 1 and 2, and a `max` gives 2 units to the value 2 of one of them.
#[test]
fn a_max_that_fits_two_keys_is_refused_until_it_names_one() {
    const KEYS: [&str; 5] = ["round", "week", "store", "item", "grade"];
    let definition = |per: [&str; 2], max| {
        json!({"id": "c", "stock": 99, "opens_at": "2030-01-01T00:00:00Z", "require": {"grade": [1, 2]},
            "rounds": {"every_seconds": 60, "count": 4, "periods": {"week": 2}},
            "choices": {"store": [1, 2], "item": [1, 2]}, "limits": [{"per": per, "max": max}]})
    };
    let pairs = KEYS.iter().flat_map(|a| KEYS.map(|b| [*a, b]));
    for per in pairs.filter(|[a, b]| a != b && !(KEYS[..2].contains(a) && KEYS[..2].contains(b))) {
        let refusal = format!("{:?}", created(definition(per, json!({"2": 2, "*": 9})), None).unwrap_err());
        assert!(refusal.contains(&format!("values of {} or of {}", per[0], per[1])), "{refusal}");
        for (by, second) in per.iter().flat_map(|by| per.map(|second| (*by, second))) {
            let spec = created(definition(per, json!({"by": by, "2": 2, "*": 9})), None).unwrap();
            let axis = spec.allotment.axes().iter().find(|axis| axis.name() == second);
            let (period, combination) = axis.map_or((2, 0), |axis| (1, axis.part(Some("2")).unwrap()));
            assert_eq!(
                spec.allotment.limits()[0].max(period, combination),
                if by == second { 2 } else { 9 },
                "{per:?}"
            );
        }
    }
}

#[test]
fn more_rounds_cannot_turn_a_store_into_a_round_and_a_stored_limit_keeps_its_reading() {
    let definition = |count: u32| {
        json!({"id": "c", "stock": 99, "opens_at": "2030-01-01T00:00:00Z", "choices": {"store": [7, 12]},
            "rounds": {"every_seconds": 60, "count": count},
            "limits": [{"per": ["round", "store"], "max": {"7": 2, "*": 9}}]})
    };
    let longer = json!({"rounds": definition(14)["rounds"]});
    let mut event = Event::new(definition(5));
    assert!(event.check(longer).is_err());

    // An earlier release has accepted it.
    assert!(
        event.append(br#"{"type":"change","campaign_rounds":{"count":14,"every_seconds":60}}"#).is_accepted()
    );
    assert!(created(definition(14), Some(&event)).unwrap().is_same_campaign(event.spec()));
    assert!(event.check(json!({"title": "Sale"})).is_ok());
}

#[test]
fn an_accepted_closing_time_moves_the_end() {
    let at = |minute: u32| format!("2030-01-01T00:{minute:02}:00Z");
    for (rounds, last) in [
        (json!(null), 60),
        (json!({"every_seconds": 600}), 60),
        (json!({"every_seconds": 600, "count": 2}), 20),
        (json!({"every_seconds": 600, "count": 2, "open_seconds": 300}), 15),
        (json!({"at": [at(0), at(10)]}), 60),
        (json!({"at": [at(0), at(10)], "open_seconds": 300}), 15),
    ] {
        let minutes = [5, 15, 20, 30, 40];
        for (from, to) in minutes.into_iter().flat_map(|from| minutes.map(|to| (from, to))) {
            let definition =
                json!({"id": "c", "stock": 9, "opens_at": at(0), "closes_at": at(from), "rounds": rounds});
            let changed = Event::new(definition).check(json!({"closes_at": at(to)}));
            let is_useless = from != to && from >= last && to > last;
            assert_eq!(changed.is_err(), is_useless, "{rounds} from {from} to {to}");
        }
    }
}
