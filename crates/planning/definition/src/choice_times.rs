//! The setting `choice_times` as people write it. The log has its times in ms.

use std::collections::BTreeMap;

use dibs_calendar::Time;
use dibs_model::{CampaignSpec, Timestamp, allotment::Times};
use serde::Deserialize;
use serde_json::{Value, json};

/// By name, value and field.
type Table<T> = BTreeMap<String, BTreeMap<String, BTreeMap<String, T>>>;

/// Converts the times, and leaves out `null` and values without a time. The model checks the rest.
pub(crate) fn for_log(given: &Value) -> Result<Value, String> {
    let given: Table<Option<String>> = Table::deserialize(given).map_err(
        |_| r#"expected an object such as {"course":{"full":{"opens_at":"2027-05-02T10:00:00+09:00"}}}"#,
    )?;
    let mut converted = json!({});
    for (name, values) in &given {
        for (value, times) in values {
            for (field, text) in times.iter().filter_map(|(field, text)| Some((field, text.as_ref()?))) {
                let time = Time::parse(text).map_err(|why| format!("{field} of {name} {value:?}: {why}"))?;
                converted[name][value][field] = time.0.into();
            }
        }
    }
    Ok(converted)
}

/// Rejects times that contradict those of the campaign. A running campaign can end early, so only its changed
/// values are checked.
pub(crate) fn check(
    spec: &CampaignSpec,
    before: Option<&CampaignSpec>,
    now: Timestamp,
) -> Result<(), String> {
    let running = before.filter(|before| before.has_begun(now));
    for (name, value, times) in spec.allotment.timed_values() {
        let old = running.and_then(|before| before.allotment.times_of_value(name, value));
        if old != Some(times)
            && let Some(why) = contradiction(spec, times, now)
        {
            return Err(format!("{name} {value:?} {why}"));
        }
    }
    Ok(())
}

fn contradiction(spec: &CampaignSpec, times: Times, now: Timestamp) -> Option<&'static str> {
    let Some(first) = spec.opening_from(times, Timestamp(0)) else {
        return Some(
            "is never open while the campaign is. Check opens_at, closes_at, valid_until and rounds",
        );
    };
    let next = spec.opening_from(times, now).unwrap_or(first);
    if spec.coupon_end(next.round, next.at.max(now)) <= times.valid_from {
        Some(
            "has coupons that would expire before its valid_from. Check the campaign's valid_until, valid_days and valid_for_round",
        )
    } else if spec.valid_from != Timestamp::NEVER && times.valid_until <= spec.valid_from {
        Some("would expire before the campaign's valid_from")
    } else {
        None
    }
}
