//! A program may send back the rounds or limits of a response, which have the past in them, and numbers in
//! place of dates. What it has left as it was keeps its written form.

use dibs_model::{CampaignSpec, Setting};
use serde_json::Value as Json;

use crate::{Definition, merge::key_of_limit, values::as_written};

/// Returns the value to write for a setting that a request has `sent`. `before` is the definition of `spec`.
pub(super) fn in_written_form(
    setting: Setting,
    sent: &Json,
    before: &Definition,
    spec: &CampaignSpec,
) -> Json {
    let written = before.get(setting).filter(|_| matches!(setting, Setting::Rounds | Setting::Limits));
    let Some(written) = written else { return sent.clone() };
    let shown = as_written(setting, &spec.values()[&setting]);
    if *sent == shown {
        return written.clone();
    }

    let mut restored = sent.clone();
    if let Json::Array(limits) = &mut restored {
        restore_limits(limits, &shown, written);
    } else if sent.get("daily").is_some() {
        restore_periods(&mut restored, &shown["periods"], &written["periods"]);
    }
    restored
}

fn restore_limits(limits: &mut [Json], shown: &Json, written: &Json) {
    let [shown, written] = [shown, written].map(|list| list.as_array().map_or(&[][..], Vec::as_slice));
    for limit in limits.iter_mut().filter(|limit| shown.contains(limit)) {
        let same_keys = Vec::from_iter(written.iter().filter(|own| key_of_limit(own) == key_of_limit(limit)));
        if let [own] = same_keys[..] {
            *limit = own.clone();
        }
    }
}

/// The periods of the calendar are not written at all.
fn restore_periods(rounds: &mut Json, shown: &Json, written: &Json) {
    let Some(Json::Object(periods)) = rounds.get_mut("periods") else { return };
    periods.retain(|name, json| *json != shown[name] || written.get(name).is_some());
    for (name, json) in periods.iter_mut().filter(|(name, json)| **json == shown[name.as_str()]) {
        *json = written[name].clone();
    }

    if periods.is_empty()
        && let Json::Object(fields) = rounds
    {
        fields.remove("periods");
    }
}
