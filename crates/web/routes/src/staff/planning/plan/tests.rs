use dibs_decide::{Record, State};
use dibs_model::{Command, Verdict};
use proptest::{collection::vec, option, prelude::*};
use serde_json::{Value as Json, json};

use super::*;
use crate::staff::planning::edits::spec_of_new;

const OPENING: &str = "2030-05-01T00:00:00Z";

fn spec_of(more: &Json) -> Option<CampaignSpec> {
    let mut body = json!({"id": "a", "stock": 100, "opens_at": OPENING});
    body.as_object_mut()?.extend(more.as_object()?.clone());
    spec_of_new(body).ok()
}

fn new_year() -> Timestamp {
    Time::parse("2030-01-01T00:00:00Z").unwrap()
}

fn mistakes_in(spec: &CampaignSpec, current: Option<Current>, now: Timestamp) -> String {
    let kinds: Vec<_> =
        outline(spec, current, now).mistakes.iter().map(|mistake| mistake.kind.name()).collect();
    kinds.join(" ")
}

#[test]
fn each_mistake_is_found_and_its_correction_is_not() {
    let rounds = json!({"every_seconds": 86_400, "count": 4, "periods": {"pair": 2}});
    let limit = |per: &str, max: u32| json!({"per": Vec::from_iter(per.split(' ')), "max": max});
    let daily = |limits: &[Json]| json!({"rounds": rounds, "limits": limits});
    let with = |mut body: Json, name: &str, value: Json| {
        body[name] = value;
        body
    };
    let once_a_day = daily(&[limit("user round", 1)]);
    let closing = json!({"closes_at": "2030-06-01T00:00:00Z"});
    let until =
        |body: &Json, day: &str| with(body.clone(), "valid_until", format!("2030-{day}T00:00:00Z").into());
    let past = json!({"opens_at": "2029-05-01T00:00:00Z"});
    let cases = [
        ("opening_passed", past.clone(), json!({"opens_at": "2029-12-31T23:59:30Z"})),
        ("end_passed", with(past.clone(), "closes_at", "2029-06-01T00:00:00Z".into()), closing.clone()),
        ("end_passed", with(past.clone(), "valid_until", "2029-06-01T00:00:00Z".into()), json!({})),
        ("end_passed", with(past, "rounds", rounds.clone()), daily(&[])),
        ("coupons_end_early", until(&closing, "05-31"), until(&closing, "06-01")),
        (
            "coupons_end_early",
            with(closing.clone(), "valid_until", "2030-05-31T23:58:00Z".into()),
            with(closing.clone(), "valid_until", "2030-05-31T23:59:00Z".into()),
        ),
        (
            "coupons_end_early",
            until(&daily(&[]), "05-04"),
            until(&json!({"rounds": {"every_seconds": 60}}), "05-04"),
        ),
        ("stock_unreachable", daily(&[limit("round", 24)]), daily(&[limit("round", 25)])),
        ("stock_below_limits", daily(&[limit("round", 26)]), daily(&[limit("round", 25)])),
        (
            "stock_below_limits",
            daily(&[limit("round", 99)]),
            daily(&[json!({"per": ["round"], "max": {"4": 100, "*": 20}})]),
        ),
        ("limit_unreachable", daily(&[limit("round", 100)]), daily(&[])),
        (
            "limit_unreachable",
            daily(&[limit("round", 50), limit("pair", 50)]),
            daily(&[limit("round", 49), limit("pair", 50)]),
        ),
        (
            "limit_unreachable",
            with(once_a_day.clone(), "per_user_limit", 1.into()),
            with(once_a_day, "per_user_limit", 2.into()),
        ),
        (
            "limit_unreachable",
            daily(&[limit("user pair", 2), limit("user", 2)]),
            daily(&[limit("user pair", 2), limit("user round", 1)]),
        ),
        ("units_share_code", json!({"imported_codes": true, "max_quantity": 2}), json!({"max_quantity": 2})),
    ];
    for (kind, wrong, right) in cases {
        assert_eq!(mistakes_in(&spec_of(&wrong).unwrap(), None, new_year()), kind, "{wrong}");
        assert_eq!(mistakes_in(&spec_of(&right).unwrap(), None, new_year()), "", "{right}");
    }
}

#[test]
fn times_that_a_campaign_has_run_through_are_no_mistakes() {
    let spec = spec_of(&json!({"closes_at": "2030-06-01T00:00:00Z"})).unwrap();
    for (days, of_draft) in [(1, "opening_passed"), (40, "end_passed")] {
        for (draft, expected) in [(false, ""), (true, of_draft)] {
            let current =
                Current { spec: CampaignSpec { draft, ..spec.clone() }, supply: Supply::of(&spec, None) };
            assert_eq!(mistakes_in(&spec, Some(current), spec.opens_at.plus_days(days)), expected);
        }
    }
}

#[test]
fn no_recipe_has_a_mistake() {
    for file in std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../examples/events")).unwrap() {
        let definition: Json = serde_json::from_slice(&std::fs::read(file.unwrap().path()).unwrap()).unwrap();
        let id = definition["id"].clone();
        let spec = spec_of_new(definition).unwrap();
        assert_eq!(mistakes_in(&spec, None, new_year()), "", "{id}");
    }
}

/// Keys, and maximums that are the same, or differ by the first key.
fn any_limit() -> impl Strategy<Value = Json> {
    let keys = (0..3_usize, any::<[bool; 2]>(), 0..5_usize, 0..4_usize);
    (keys, 2..8_u32, option::weighted(0.3, 2..8_u32), any::<bool>()).prop_map(|(keys, max, first, counts_wins)| {
        let (time, [store, item], fact, person) = keys;
        let listed = [("store", "s1", store), ("item", "i1", item), ("grade", "g1", fact == 0), ("round", "1", time == 1), ("pair", "1", time == 2)];
        let listed: Vec<_> = listed.into_iter().filter(|(.., is_key)| *is_key).collect();
        let person = ["user", "card"].get(person).copied().or(listed.is_empty().then_some("user"));
        let max = match first.zip(listed.first()) {
            Some((own, (key, value, _))) => json!({"by": key, *value: own, "*": max}),
            None => json!(max),
        };
        let per: Vec<_> = listed.iter().map(|(key, ..)| *key).chain(person).collect();
        json!({"per": per, "max": max, "counts": if counts_wins && person.is_some() { "wins" } else { "units" }})
    })
}

fn any_definition() -> impl Strategy<Value = Json> {
    let times = (1..5_u32, option::of(1..5_u32), any::<bool>());
    (1..60_u32, times, vec(any_limit(), 0..4), 1..3_u32, option::of(2..20_u32)).prop_map(|(stock, times, limits, quantity, per_user)| {
        let (count, last_day, ends_coupons) = times;
        let mut body = json!({
            "stock": stock, "limits": limits, "max_quantity": quantity, "per_user_limit": per_user,
            "rounds": {"every_seconds": 86_400, "count": count, "periods": {"pair": 2}},
            "choices": {"store": ["s1", "s2"], "item": ["i1", "i2"]}, "require": {"grade": ["g1", "g2"]},
            if ends_coupons { "valid_until" } else { "closes_at" }: last_day.map(|day| format!("2030-05-0{}T00:00:00Z", day + 1)),
        });
        body.as_object_mut().unwrap().retain(|_, value| !value.is_null());
        body
    })
}

/// Claims every choice in every round until it is refused. Returns the units won by one person with this
/// grade, or else by a crowd.
fn win_all(spec: &CampaignSpec, grade: Option<&str>) -> u64 {
    let (mut state, mut offset, mut units) = (State::new(0), 0, 0);
    let mut apply = |at: Timestamp, command: &dyn Fn(u64) -> Vec<u8>| {
        offset += 1;
        state.apply_record(Record::new(offset, at, b"a", &command(offset)), &mut Vec::new())
    };
    assert!(apply(new_year(), &|_| Command::Create(Box::new(spec.clone())).to_json()).is_accepted());
    for (day, combination) in (0..5).flat_map(|day| (0..8_usize).map(move |combination| (day, combination))) {
        for quantity in (1..=spec.allotment.max_quantity()).rev() {
            let claim = |offset: u64| {
                let person = if grade.is_some() { "kim".into() } else { format!("u{offset}") };
                let params = dibs_model::ClaimParams {
                    choice: [
                        ("item", ["i1", "i2"][combination % 2]),
                        ("store", ["s1", "s2"][combination / 2 % 2]),
                    ]
                    .into_iter()
                    .collect(),
                    facts: [("card", &*person), ("grade", grade.unwrap_or(["g1", "g2"][combination / 4]))]
                        .into_iter()
                        .collect(),
                    quantity,
                };
                Command::Claim {
                    user: person.into(),
                    key: offset.to_string().into(),
                    params: Some(Box::new(params)),
                }
                .to_json()
            };
            while matches!(apply(spec.opens_at.plus_days(day), &claim), Verdict::Won { .. }) {
                units += u64::from(quantity);
            }
        }
    }
    units
}

proptest! {
    #[test]
    fn claims_never_exceed_the_numbers_of_a_plan_and_reach_those_that_are_exact(body in any_definition()) {
        let spec = spec_of(&body).unwrap();
        let plan = outline(&spec, None, new_year());
        let units = |kind| plan.terms.iter().find(|term| term.kind == kind).unwrap().value.units.unwrap();
        let (all, one) = (win_all(&spec, None), win_all(&spec, Some("g1")).max(win_all(&spec, Some("g2"))));
        prop_assert!(0 < one && one <= units(Kind::PerPerson) && all <= units(Kind::Units), "{one} {all} {plan:?}");
        let limits = || spec.allotment.limits().iter();
        let has_axes = |limit: &&Limit| limit.axes().next().is_some();
        if limits().filter(|limit| !limit.is_personal()).filter(has_axes).count() <= 1 {
            prop_assert_eq!(all, units(Kind::Units));
        }
        if limits().filter(has_axes).count() <= 1 && (spec.allotment.max_quantity() == 1 || !limits().any(counts_wins)) {
            prop_assert_eq!(one, units(Kind::PerPerson));
        }
    }
}

#[test]
fn a_store_that_has_ended_needs_no_share_of_the_stock() {
    let spec = spec_of(&json!({
        "choices": {"store": ["a", "b"]},
        "limits": [{"per": ["store"], "max": 60}],
        "choice_times": {"store": {"b": {"closes_at": "2030-05-02T00:00:00Z"}}},
    }))
    .unwrap();
    let warns_at = |time: &str| {
        let current = Current { spec: spec.clone(), supply: Supply::of(&spec, None) };
        mistakes_in(&spec, Some(current), Time::parse(time).unwrap()).contains("stock_below_limits")
    };

    assert!(warns_at("2030-05-01T12:00:00Z"));
    assert!(!warns_at("2030-05-02T12:00:00Z"));
}
