use serde_json::json;

use super::*;

#[test]
fn a_body_with_a_wrong_member_is_refused_with_its_name() {
    let create = |body: &str| serde_json::from_str::<Create>(body).err().unwrap().to_string();
    assert!(create(r#"{"stock":1}"#).starts_with("missing field `id`"));
    assert!(create(r#"{"id":"c","stock":1,"stock":2}"#).starts_with("duplicate field `stock`"));
    assert!(
        create(r#"{"id":"c","stok":1}"#).starts_with("unknown field `stok`, expected one of `id`, `title`")
    );
    let error = serde_json::from_value::<Change>(json!({ "id": "c" })).err().unwrap().to_string();
    assert!(error.starts_with("unknown field `id`"), "{error}");
}

pub(super) fn created(
    definition: serde_json::Value,
    existing: Option<&CampaignSpec>,
) -> Result<CampaignSpec, Problem> {
    serde_json::from_value::<Create>(definition)
        .unwrap()
        .spec(existing.map(|spec| Stored::with_wins(spec, now())).as_ref(), None)
        .map(|(_, spec)| spec)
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
    let change =
        |json| serde_json::from_value::<Change>(json).unwrap().spec(&CampaignSpec::new("t", 1)).unwrap();
    let (short, longer) =
        (created(definition(5), None).unwrap(), change(json!({"rounds": definition(14)["rounds"]})));
    assert!(check_change(&longer, &short, now()).is_err());
    let stored = longer.apply(&short).unwrap();
    assert_eq!(created(definition(14), Some(&stored)).unwrap(), stored);
    assert!(check_change(&change(json!({"title": "Sale"})), &stored, now()).is_ok());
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
            let change = serde_json::from_value::<Change>(json!({"closes_at": at(to)})).unwrap();
            let stored = created(definition, None).unwrap();
            let changed = check_change(&change.spec(&stored).unwrap(), &stored, now());
            let is_useless = from != to && from >= last && to > last;
            assert_eq!(changed.is_err(), is_useless, "{rounds} from {from} to {to}");
        }
    }
}
