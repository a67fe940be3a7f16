//! Campaigns of releases up to 0.8.0, whose records do not say what was written.

use std::collections::BTreeMap;

use data_encoding::HEXLOWER;
use dibs_calendar::RoundsSetting;
use dibs_model::{
    CampaignSpec, Pattern, Setting, Timestamp,
    allotment::Limit,
    campaign::{SettingValues, Value},
};
use ring::digest::{SHA256, digest};
use serde_json::{Map, Value as Json};

use crate::{Definition, Invalid, defaults, json_of, values, values::as_written};

/// A stored value counts as written unless the defaults of 0.8.0 give it. `first` is the spec of the
/// creation, and `begun` the number of rounds that must stay.
pub(crate) fn infer_definition(spec: &CampaignSpec, first: &CampaignSpec, begun: u32) -> Definition {
    let values = spec.values();
    let rounds = RoundsSetting::find(&values);

    let mut definition = Definition::default();
    for (&setting, value) in &values {
        if default_of(setting, spec, rounds.as_ref()).as_ref() != Some(value) {
            definition.set(setting, Some(as_written(setting, value)).filter(|json| !json.is_null()));
        }
    }

    if let Some(fields) = rounds.as_ref().and_then(written_daily_fields) {
        definition.set(Setting::Rounds, Some(fields.into()));
    }
    let has_changed_limits = first.values()[&Setting::Limits] != values[&Setting::Limits];
    if has_changed_limits && let Some(Json::Array(limits)) = definition.0.get_mut(&Setting::Limits) {
        for (json, limit) in limits.iter_mut().zip(spec.allotment.limits()) {
            drop_past_periods(&mut json["max"], limit, spec, begun);
        }
    }
    definition
}

fn default_of(setting: Setting, spec: &CampaignSpec, rounds: Option<&RoundsSetting>) -> Option<Value> {
    let has_payments = spec.hold_seconds > 0;
    Some(match setting {
        Setting::OpensAt => Value::Time(defaults::first_listed_round(spec)),
        Setting::ClosesAt => {
            Value::Time(rounds.and_then(RoundsSetting::default_closing).unwrap_or(Timestamp::NEVER))
        }
        Setting::PerUserLimit => Value::Number(defaults::per_user_limit(&spec.allotment).into()),
        Setting::CodePattern => Value::text(Pattern::default().as_str()),
        Setting::IntakeFormat => Value::text("string"),
        Setting::IntakeFromStart => Value::Flag(false),
        Setting::ClaimAgainAfterCancel => Value::Flag(defaults::has_personal_limit(spec)),
        Setting::ServiceConfirms => Value::Flag(has_payments),
        Setting::ServiceCancels => Value::Flag(has_payments && spec.cancel_until == Timestamp::NEVER),
        Setting::RemindDays => Value::Number(defaults::remind_days(spec).into()),
        _ => setting.info().default.value()?.clone(),
    })
}

/// The fields of daily rounds, without the `midnight_zone` that `weekdays` has implied.
fn written_daily_fields(rounds: &RoundsSetting) -> Option<Map<String, Json>> {
    let mut fields = rounds.daily_fields()?;
    if fields.contains_key("weekdays")
        && !rounds.has_length()
        && fields.get("midnight_zone") == fields.get("zone")
    {
        fields.remove("midnight_zone");
    }
    Some(fields)
}

/// Turns `{"by":"round","1":100,"2":100,"*":50}` into 50, once two rounds have begun.
fn drop_past_periods(max: &mut Json, limit: &Limit, spec: &CampaignSpec, begun: u32) {
    let Some(fields) = max.as_object_mut() else { return };
    let Some(key) = fields.get("by").and_then(Json::as_str) else { return };
    let is_by_period = spec.allotment.axes().iter().all(|axis| axis.name() != key);
    if !is_by_period || !fields.contains_key("*") || begun == 0 {
        return;
    }

    fields.retain(|name, _| name.parse().ok().is_none_or(|period: u32| period > limit.period(begun)));
    if fields.keys().all(|name| name == "by" || name == "*") {
        *max = fields["*"].take();
    }
}

/// What those releases have stored of the latest file: a digest of each setting with its default, and of each
/// field of daily rounds.
pub(crate) struct Digests(pub(crate) BTreeMap<String, String>);

impl Digests {
    pub(crate) fn of(spec: &CampaignSpec) -> Digests {
        let values = spec.values();
        let fields =
            RoundsSetting::find(&values).and_then(|rounds| rounds.daily_fields()).unwrap_or_default();
        let of_rounds = fields.into_iter().map(|(field, json)| (format!("rounds.{field}"), json));
        let all = values.into_iter().map(|(setting, value)| (setting.name().into(), json_of(setting, value)));
        Digests(all.chain(of_rounds).map(|(name, json)| (name, digest_of(&json))).collect())
    }

    /// Whether the previous file gave a setting the value that it has in `values`.
    pub(crate) fn has_value(&self, setting: Setting, values: &SettingValues) -> bool {
        values.get(&setting).is_some_and(|value| self.has(setting.name(), &json_of(setting, value.clone())))
    }

    fn has(&self, name: &str, json: &Json) -> bool {
        self.0.get(name) == Some(&digest_of(json))
    }

    fn has_written(&self, setting: Setting, json: &Json) -> bool {
        if setting == Setting::Rounds {
            let rounds = json.as_object().and_then(|fields| RoundsSetting::from_api(fields.clone()).ok());
            return rounds
                .is_some_and(|rounds| self.has_value(setting, &[(setting, rounds.to_log())].into()));
        }
        values::for_log(setting, json).is_ok_and(|value| self.has_value(setting, &[(setting, value)].into()))
    }

    /// Rebuilds the previous file. Each of its values is that of this `file`, of the campaign's `own`
    /// definition or of its `first` one. A value that none of them has is `null`, which differs from all.
    /// `current` has the campaign's values.
    pub(crate) fn rebuild_file(
        &self,
        [file, own, first]: [&Definition; 3],
        current: &SettingValues,
    ) -> Result<Definition, Invalid> {
        let mut previous = Definition::default();
        for &setting in Setting::ALL {
            // A file that names a setting of a later release has added it.
            if !self.0.contains_key(setting.name()) {
                continue;
            }
            if setting == Setting::Rounds && self.0.contains_key("rounds.daily") {
                previous.set(setting, Some(self.rebuild_daily_rounds([file, own, first])));
                continue;
            }

            let matching = |known: &Definition| {
                known.get(setting).filter(|json| self.has_written(setting, json)).cloned()
            };
            let json = if let Some(json) = matching(file) {
                Some(json)
            } else if self.has_value(setting, current) {
                own.get(setting).cloned()
            } else if !file.has(setting) || self.has(setting.name(), &Json::Null) {
                matching(own)
            } else {
                Some(matching(own).or_else(|| matching(first)).unwrap_or_default())
            };

            if json == Some(Json::Null) {
                check_is_one_value(setting, file, own)?;
            }
            previous.set(setting, json);
        }
        Ok(previous)
    }

    fn rebuild_daily_rounds(&self, known: [&Definition; 3]) -> Json {
        let mut fields = Map::new();
        for name in self.0.keys() {
            let Some(field) = name.strip_prefix("rounds.") else { continue };
            let values =
                Vec::from_iter(known.iter().filter_map(|known| known.get(Setting::Rounds)?.get(field)));
            // No definition has a field that was only a default.
            if !values.is_empty() {
                let json = values.into_iter().find(|json| self.has(name, json));
                fields.insert(field.into(), json.cloned().unwrap_or_default());
            }
        }
        fields.into()
    }
}

/// If both the file and staff have changed a setting with several values, only the previous file could tell
/// whose each one is.
fn check_is_one_value(setting: Setting, file: &Definition, own: &Definition) -> Result<(), Invalid> {
    let has_parts = own.get(setting).is_some_and(|json| json.is_object() || json.is_array());
    if !has_parts || file.get(setting) == own.get(setting) {
        return Ok(());
    }
    let why = "both this file and staff have changed it since an earlier release applied the file. Apply that \
               version of the file once, and then this one";
    Err(Invalid::within(setting, why))
}

pub(crate) fn digest_of(json: &Json) -> String {
    HEXLOWER.encode(&digest(&SHA256, json.to_string().as_bytes()).as_ref()[..8])
}
