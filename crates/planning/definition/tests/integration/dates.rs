//! Periods and maximums in dates, and round numbers that must not move.

use dibs_definition::{checks::unused_dates, in_dates, lengthens_last_period};
use dibs_model::{Setting, Verdict};
use serde_json::{Value, json};

use crate::event::{Event, created, time, with};

/// Three weeks from a Wednesday.
fn rounds(more: &Value) -> Value {
    with(&json!({"daily": ["10:00"], "from": "2030-05-01", "days": 21}), more)
}

fn definition(more_rounds: &Value, limits: &Value) -> Value {
    json!({"zone": "Asia/Seoul", "stock": 999, "rounds": rounds(more_rounds), "limits": limits})
}

fn limit(per: &[&str], max: &Value) -> Value {
    json!([{"per": per, "max": max}])
}

fn in_log(event: &Event, setting: Setting) -> Value {
    dibs_definition::json_of(setting, event.spec().values().remove(&setting).unwrap())
}

fn rejection(definition: Value) -> String {
    created(definition, None).unwrap_err().detail
}

fn win_on_first_day(event: &mut Event) {
    event.now = time("2030-05-01T10:00:00+09:00");
    assert_eq!(event.append(br#"{"type":"claim","user":"kim"}"#), Verdict::Won { rank: 1 });
}

#[test]
fn a_time_beats_a_date_which_beats_a_weekday() {
    let max = json!({"sat": 5, "2030-05-04": 6, "2030-05-04T14:00": 7, "*": 1});
    let event =
        Event::new(definition(&json!({"daily": ["10:00", "14:00"], "days": 11}), &limit(&["round"], &max)));
    let numbered = json!({"by": "round", "7": 6, "8": 7, "21": 5, "22": 5, "*": 1});
    assert_eq!(in_log(&event, Setting::Limits), limit(&["round"], &numbered));
    assert_eq!(event.definition()["limits"], limit(&["round"], &max));
}

#[test]
fn a_date_names_its_week_even_if_it_is_a_holiday() {
    let limits = limit(&["week"], &json!({"2030-05-06": 9, "*": 1}));
    let event = Event::new(definition(&json!({"except": ["2030-05-06"]}), &limits));
    assert_eq!(in_log(&event, Setting::Rounds)["periods"], json!({"week": [1, 6, 12, 19]}));
    assert_eq!(in_log(&event, Setting::Limits)[0]["max"], json!({"by": "week", "2": 9, "*": 1}));
}

#[test]
fn dates_nest_with_the_values_of_a_choice_in_either_order() {
    for (max, numbered) in [
        (json!({"sat": {"a": 5, "*": 4}, "*": 1}), json!({"by": "day", "4": {"a": 5, "*": 4}, "*": 1})),
        (json!({"a": {"sat": 5, "*": 4}, "*": 1}), json!({"a": {"by": "day", "4": 5, "*": 4}, "*": 1})),
    ] {
        let rules = definition(&json!({"days": 5}), &limit(&["day", "store"], &max));
        let event = Event::new(with(&rules, &json!({"choices": {"store": ["a", "b"]}})));
        assert_eq!(in_log(&event, Setting::Limits)[0]["max"], numbered);
    }
}

#[test]
fn a_period_a_choice_and_their_values_win_over_the_calendar() {
    let per_week = limit(&["week"], &json!(1));
    let event =
        Event::new(definition(&json!({"periods": {"week": ["2030-05-01", "2030-05-08"]}}), &per_week));
    assert_eq!(in_log(&event, Setting::Rounds)["periods"], json!({"week": [1, 8]}));

    let limits = limit(&["round", "day"], &json!({"sat": 5, "*": 1}));
    let event =
        Event::new(with(&definition(&json!({}), &limits), &json!({"choices": {"day": ["sat", "sun"]}})));
    assert_eq!(in_log(&event, Setting::Limits), limits);
    assert!(in_log(&event, Setting::Rounds)["periods"].is_null());
}

#[test]
fn a_stored_fact_keeps_a_value_that_looks_like_a_weekday() {
    let limits = limit(&["round", "shift"], &json!({"sat": 5, "*": 1}));
    let mut event = Event::of_earlier_release(&definition(&json!({}), &json!([])), &limits);

    event.change(json!({"rounds": rounds(&json!({"days": 28}))}));
    assert_eq!(in_log(&event, Setting::Limits), limits);
    assert!(rejection(definition(&json!({}), &limits)).contains(r#""by":"round" or "by":"shift""#));
}

#[test]
fn names_that_can_mean_nothing_or_two_things_are_rejected() {
    let twice_a_day = json!({"daily": ["10:00", "14:00"]});
    for (per, max, why) in [
        ("week", json!({"sat": 2, "*": 1}), "only a limit per round or day takes weekdays"),
        ("week", json!({"2030-05-01": 2, "2030-05-02": 3, "*": 1}), "name the same week"),
        ("day", json!({"2030-05-01T14:00": 2, "*": 1}), "only a part of its day"),
        ("day", json!({"Saturday": 2, "*": 1}), "mon, tue"),
        ("day", json!({"2030-02-30": 2, "*": 1}), "Use a date such as"),
        ("day", json!({"wed": 2}), "no number for 2030-05-02"),
    ] {
        let detail = rejection(definition(&twice_a_day, &limit(&[per], &max)));
        assert!(detail.contains(why), "{detail}");
    }

    let per_week = definition(&json!({}), &limit(&["week"], &json!(1)));
    for (more, why) in [
        (json!({"rounds": {"every_seconds": 86_400, "count": 9}}), "needs daily rounds"),
        (json!({"require": {"week": [1, 2]}}), "week is a fact in require"),
        (json!({"rounds": rounds(&json!({"periods": {"week": ["2030-05-08", "2030-05-01"]}}))}), "in order"),
        (json!({"rounds": rounds(&json!({"periods": {"week": [1, "2030-05-08"]}}))}), "in order"),
    ] {
        let detail = rejection(with(&per_week, &more));
        assert!(detail.contains(why), "{detail}");
    }
}

#[test]
fn weekdays_that_would_repeat_too_many_maximums_are_rejected() {
    let stores = Vec::from_iter((0..1_000).map(|store| format!("store {store}")));
    let each = Value::from_iter(stores.iter().map(|store| (store.clone(), 5)));
    let limits = limit(&["day", "store"], &json!({"sat": each, "*": 1}));
    let rules = with(&definition(&json!({"days": 3_660}), &limits), &json!({"choices": {"store": stores}}));
    assert!(rejection(rules).contains("repeat more than 256 KiB"));
}

#[test]
fn dates_without_a_round_are_reported_unless_they_are_holidays() {
    let more = json!({"except": ["2030-05-05"], "periods": {"phase": ["2030-05-01", "2031-05-11"]}});
    let max = json!({"2030-05-05": 2, "2030-06-05": 2, "2030-05-02T11:00": 2, "2030-05-03": 2, "*": 1});
    let event = Event::new(definition(&more, &limit(&["round"], &max)));
    assert_eq!(unused_dates(event.spec()), ["2030-05-02T11:00", "2030-06-05", "2031-05-11"]);
}

#[test]
fn a_round_number_cannot_move_and_the_message_has_its_date() {
    let event = Event::new(definition(&json!({}), &limit(&["round"], &json!({"4": 9, "*": 1}))));
    for more in [
        json!({"except": ["2030-05-02"]}),
        json!({"except": ["2030-05-20"]}),
        json!({"weekdays": ["sat", "sun"]}),
        json!({"from": "2030-05-02"}),
        json!({"daily": ["10:00", "14:00"]}),
    ] {
        let detail = event.check(json!({"rounds": rounds(&more)})).unwrap_err().detail;
        assert!(detail.ends_with(r#"{"max":{"*":1,"2030-05-04":9},"per":["round"]}"#), "{detail}");
    }
    for more in [json!({"days": 30}), json!({"daily": ["11:00"]}), json!({"except": ["2031-05-02"]})] {
        event.check(json!({"rounds": rounds(&more)})).unwrap();
    }
}

#[test]
fn periods_in_numbers_cannot_move_or_meet_days_off() {
    let limits = limit(&["user", "phase"], &json!(1));
    for periods in [json!({"phase": 7}), json!({"phase": [1, 8, 15]})] {
        let event = Event::new(definition(&json!({"periods": periods}), &limits));
        for more in [json!({"except": ["2030-05-02"]}), json!({"from": "2030-05-02"})] {
            let more = with(&more, &json!({"periods": periods}));
            let detail = event.check(json!({"rounds": rounds(&more)})).unwrap_err().detail;
            assert!(detail.ends_with(r#"{"phase":["2030-05-01","2030-05-08","2030-05-15"]}"#), "{detail}");
        }
        let with_holiday = definition(&json!({"periods": periods, "except": ["2030-05-20"]}), &limits);
        assert!(rejection(with_holiday).contains("days off"));
    }

    // Whole days stay days.
    let days =
        |times: &[&str]| json!({"daily": times, "except": ["2030-05-02"], "periods": {"phase": times.len()}});
    let event = Event::new(definition(&days(&["10:00", "14:00"]), &limits));
    event.check(json!({"rounds": rounds(&days(&["10:00", "14:00", "18:00"]))})).unwrap();
}

#[test]
fn a_stored_campaign_keeps_its_numbers_beside_days_off() {
    let weekdays = json!({"weekdays": ["mon", "tue", "wed", "thu", "fri"]});
    let limits = limit(&["round"], &json!({"4": 9, "*": 1}));
    let mut event = Event::of_earlier_release(&definition(&weekdays, &json!([])), &limits);

    let file = definition(&weekdays, &limits);
    assert_eq!(event.apply(&file).unwrap(), ["", ""]);
    assert_eq!(created(file.clone(), Some(&event)).unwrap().allotment, event.spec().allotment);
    assert_eq!(event.apply(&with(&file, &json!({"title": "new"}))).unwrap(), ["title", ""]);

    event.change(json!({"rounds": rounds(&with(&weekdays, &json!({"except": ["2030-05-20"]})))}));
    let moved = json!({"rounds": rounds(&with(&weekdays, &json!({"except": ["2030-05-02", "2030-05-20"]})))});
    assert!(event.check(moved).unwrap_err().detail.contains("from 2030-05-06 to 2030-05-07"));
}

#[test]
fn a_running_campaign_takes_its_dates_without_a_change_and_then_a_holiday() {
    let limits = json!([{"per": ["round"], "max": {"6": 9, "*": 1}}, {"per": ["user", "week"], "max": 1}]);
    let monday = json!({"from": "2030-04-29"});
    let mut event = Event::new(definition(&with(&monday, &json!({"periods": {"week": 7}})), &limits));
    win_on_first_day(&mut event);
    let before = event.spec().allotment.clone();

    let dated =
        in_dates(&event.stored()).unwrap().into_settings().map(|(setting, json)| (setting.name(), json));
    let dated = Value::from_iter(dated);
    assert_eq!(dated["rounds"], rounds(&monday));
    assert_eq!(dated["limits"][0]["max"], json!({"2030-05-04": 9, "*": 1}));
    event.change(dated);
    assert_eq!(event.spec().allotment, before);
    assert_eq!(in_dates(&event.stored()), None);

    event.change(json!({"rounds": rounds(&with(&monday, &json!({"except": ["2030-05-03"]})))}));
    assert_eq!(in_log(&event, Setting::Rounds)["periods"], json!({"week": [1, 7, 14]}));
    assert_eq!(event.spec().allotment.limits()[0].max(5, 0), 9);
}

#[test]
fn a_running_campaign_gets_a_weekly_limit() {
    let mut event = Event::new(definition(&json!({}), &limit(&["day"], &json!(9))));
    win_on_first_day(&mut event);
    event.change(json!({"limits": [{"per": ["day"], "max": 9}, {"per": ["week"], "max": 20}]}));
    assert_eq!(event.spec().allotment.limits()[1].max(2, 0), 20);
}

#[test]
fn only_a_list_of_numbers_can_hide_that_its_last_period_grows() {
    let grows = |periods: Value| {
        let event = Event::new(definition(&json!({"periods": periods}), &limit(&["month"], &json!(1))));
        let (_, after) =
            event.check(json!({"rounds": rounds(&json!({"periods": periods, "days": 31}))})).unwrap();
        lengthens_last_period(event.spec(), &after)
    };
    assert!(grows(json!({"month": [1, 11]})));
    assert!(!grows(json!({"month": ["2030-05-01", "2030-05-11"]})));
    assert!(!grows(json!({"month": 10})));
}

#[test]
fn an_own_quantity_never_moves_to_other_dates() {
    let restock = br#"{"type":"restock","units":1,"restock_per":{"round":"9"}}"#;
    let mut weekly = Event::new(definition(&json!({}), &limit(&["week"], &json!(5))));
    assert!(weekly.append(restock).is_accepted());
    weekly.check(json!({"rounds": rounds(&json!({"except": ["2030-05-06"]}))})).unwrap();
    let earlier = weekly.check(json!({"rounds": rounds(&json!({"from": "2030-04-24"}))}));
    assert!(earlier.unwrap_err().detail.contains("the week of 2030-05-06 has its own quantity"));

    let mut daily = Event::new(definition(&json!({}), &limit(&["day"], &json!(5))));
    assert!(daily.append(restock).is_accepted());
    daily.check(json!({"rounds": rounds(&json!({"from": "2030-04-24"}))})).unwrap();
    let twice = daily.check(json!({"rounds": rounds(&json!({"daily": ["10:00", "14:00"]}))}));
    assert!(twice.unwrap_err().detail.contains("write 2030-05-09 into the limit's max"));
}

#[test]
fn added_days_cannot_begin_after_the_coupons_have_expired() {
    let until = "2030-05-24T00:00:00+09:00";
    let mut event = Event::new(with(
        &definition(&json!({}), &limit(&["day"], &json!(5))),
        &json!({"valid_until": until}),
    ));
    for is_running in [false, true] {
        if is_running {
            win_on_first_day(&mut event);
        }
        event.check(json!({"rounds": rounds(&json!({"days": 23}))})).unwrap();
        let longer = json!({"rounds": rounds(&json!({"days": 24}))});
        let invalid = event.check(longer.clone()).unwrap_err();
        assert!(invalid.detail.contains("expire at 2030-05-23T15:00:00.000Z"), "{invalid}");
        event.check(with(&longer, &json!({"valid_until": "2030-06-01T00:00:00Z"}))).unwrap();
    }
}

#[test]
fn numbers_that_a_program_sends_back_stay_dates() {
    let limits = json!([{"per": ["day"], "max": {"sat": 9, "*": 1}}, {"per": ["user", "week"], "max": 1}]);
    let phases = json!({"periods": {"phase": ["2030-05-01", "2030-05-11"]}});
    let mut event = Event::new(definition(&phases, &limits));

    let longer = with(&in_log(&event, Setting::Rounds), &json!({"days": 31, "at": null}));
    let mut raised = in_log(&event, Setting::Limits);
    raised[1]["max"] = 2.into();
    event.change(json!({"rounds": longer, "limits": raised}));

    assert_eq!(event.definition()["rounds"]["periods"], phases["periods"]);
    assert_eq!(event.definition()["limits"][0], limits[0]);
    assert_eq!(in_log(&event, Setting::Rounds)["periods"]["week"], json!([1, 6, 13, 20, 27]));
}

#[test]
fn a_day_off_that_is_taken_back_opens_also_after_its_hour() {
    let mut event = Event::new(definition(&json!({"except": ["2030-05-02"]}), &limit(&["day"], &json!(5))));
    win_on_first_day(&mut event);

    event.now = time("2030-05-02T10:30:00+09:00");
    event.change(json!({"remove_holidays": ["2030-05-02"]}));
    assert_eq!(event.append(br#"{"type":"claim","user":"lee"}"#), Verdict::Won { rank: 2 });
    assert_eq!(event.spec().round_count(), 21);
}
