//! Campaigns and files that 0.8.0 has stored. The records are in its format, with its defaults.

use dibs_calendar::RoundsSetting;
use dibs_definition::json_of;
use dibs_model::{CampaignSpec, Timestamp};
use ring::digest::{SHA256, digest};
use serde_json::{Map, Value, json};

use crate::event::{Event, created, time, with};

fn at(day: u32, hour: u32) -> Timestamp {
    time(&format!("2030-05-{day:02}T{hour:02}:00:00Z"))
}

fn limits(a: u32, b: u32) -> Value {
    json!([{"per": ["round", "store"], "max": {"a": a, "b": b}}])
}

fn daily(hour: u32, days: u32) -> Value {
    json!({"daily": [format!("{hour}:00")], "zone": "UTC", "from": "2030-05-01", "days": days})
}

fn file() -> Value {
    json!({"rounds": daily(10, 3), "choices": {"store": ["a", "b"]}, "limits": limits(5, 5), "valid_days": 7})
}

/// The campaign of [`file`], with further fields of its record.
fn stored(more: &Value) -> Event {
    let starts = [1, 2, 3].map(|day| at(day, 10).0);
    let create = json!({"type": "create", "rules": 12, "title": "c", "opens_at": starts[0], "closes_at": at(4, 10).0,
        "campaign_rounds": with(&daily(10, 3), &json!({"at": starts})), "campaign_choices": {"store": ["a", "b"]},
        "campaign_limits": limits(5, 5), "valid_days": 7, "remind_days": 3});
    Event::of_record(with(&create, more).to_string().as_bytes())
}

fn change_as_before(event: &mut Event, fields: &Value) {
    let change = with(&json!({"type": "change", "rules": 12}), fields);
    assert!(event.append(change.to_string().as_bytes()).is_accepted());
}

/// What 0.8.0 has stored of the file that gave this spec.
fn digests(spec: &CampaignSpec) -> Value {
    let values = spec.values();
    let fields = RoundsSetting::find(&values).unwrap().daily_fields().unwrap();
    let of_rounds = fields.into_iter().map(|(name, json)| (format!("rounds.{name}"), json));
    let all = values.into_iter().map(|(setting, value)| (setting.name().to_owned(), json_of(setting, value)));

    let mut file = Map::new();
    for (name, json) in
        all.chain(of_rounds).filter(|(name, _)| !["zone", "store_choice"].contains(&name.as_str()))
    {
        let hash = digest(&SHA256, json.to_string().as_bytes());
        file.insert(name, data_encoding::HEXLOWER.encode(&hash.as_ref()[..8]).into());
    }
    json!({"created": 0, "file": file})
}

#[test]
fn a_stored_campaign_has_the_definition_of_its_file() {
    let event = stored(&json!({}));
    assert_eq!(with(&event.definition(), &json!({"title": null})), file());
    assert!(created(file(), Some(&event)).unwrap().is_same_campaign(event.spec()), "a retry of the creation");
}

#[test]
fn a_stored_campaign_keeps_its_hours_until_it_gets_a_day_off() {
    let mut event = stored(&json!({}));
    event.change(json!({"rounds": daily(11, 5)}));
    let spec = event.spec();
    assert_eq!((spec.round_end(1), spec.closes_at), (at(2, 11), at(6, 11)));
    assert!(!spec.service_cancels && spec.customers_claim.is_none() && spec.valid_zone.is_none());

    event.change(json!({"rounds": with(&daily(11, 5), &json!({"except": ["2030-05-02"]}))}));
    assert_eq!((event.spec().round_end(1), event.spec().ends_at()), (at(2, 0), at(6, 0)));
}

#[test]
fn payments_give_a_stored_campaign_the_flags_that_protect_them() {
    let mut event = stored(&json!({}));
    event.change(json!({"hold_seconds": 600}));
    assert!(event.spec().service_confirms && event.spec().service_cancels);
}

#[test]
fn flags_that_were_off_beside_payments_stay_off() {
    let paid = with(&file(), &json!({"hold_seconds": 60}));
    let mut event = stored(&json!({"hold_seconds": 60}));
    assert!(created(paid.clone(), Some(&event)).unwrap().is_same_campaign(event.spec()));
    assert_eq!(event.apply(&paid).unwrap()[0], "");
    assert_eq!(event.apply(&with(&paid, &json!({"hold_seconds": 90}))).unwrap()[0], "hold_seconds");
}

#[test]
fn the_limits_of_past_rounds_are_no_part_of_an_inferred_definition() {
    let mut event = stored(&json!({"campaign_limits": [{"per": ["round"], "max": 100}]}));
    event.now = at(2, 12);
    event.append(br#"{"type":"claim","user":"kim","claim_wish":{"choice":{"store":"a"}}}"#);
    let kept = json!([{"per": ["round"], "max": {"by": "round", "1": 100, "2": 100, "*": 50}}]);
    change_as_before(&mut event, &json!({"campaign_limits": kept}));

    assert_eq!(event.definition()["limits"], json!([{"per": ["round"], "max": 50}]));
    let (_, after) = event.check(event.definition()).unwrap();
    assert!(after.is_same_campaign(event.spec()));
}

#[test]
fn the_first_apply_neither_undoes_a_change_of_staff_nor_skips_an_edit() {
    for has_digests in [false, true] {
        let changed_by_staff = || {
            let mut event = stored(&json!({"waitlist": 3}));
            if has_digests {
                event.previous = digests(event.spec());
            }
            change_as_before(
                &mut event,
                &json!({"campaign_limits": limits(5, 2), "closes_at": at(2, 20).0, "valid_days": 9}),
            );
            event
        };
        let unchanged = with(&file(), &json!({"waitlist": 3}));
        assert_eq!(changed_by_staff().apply(&unchanged).unwrap(), ["", "closes_at limits valid_days"]);

        let mut event = changed_by_staff();
        event
            .apply(&with(&file(), &json!({"rounds": daily(11, 3), "limits": limits(8, 5), "note": "new"})))
            .unwrap();
        let edits = json!({"rounds": daily(11, 3), "limits": limits(8, 2), "note": "new", "valid_days": 9,
            "closes_at": "2030-05-02T20:00:00.000Z"});
        assert_eq!(event.definition(), with(&file(), &edits));
    }
}

#[test]
fn the_first_apply_asks_for_the_previous_file_if_digests_cannot_tell_who_has_changed_a_store() {
    let mut event = stored(&json!({}));
    change_as_before(&mut event, &json!({"campaign_limits": limits(6, 5)}));
    event.previous = digests(event.spec());
    change_as_before(&mut event, &json!({"campaign_limits": limits(6, 2)}));

    let [previous, edited] = [6, 8].map(|a| with(&file(), &json!({"limits": limits(a, 5)})));
    assert_eq!(event.apply(&edited).unwrap_err().field, "limits");
    event.apply(&previous).unwrap();
    event.apply(&edited).unwrap();
    assert_eq!(event.definition()["limits"], limits(8, 2));
}
