//! Converts the value of one setting between the JSON that people write and the form of the log. Rounds
//! depend on other settings, so `calendar` converts them.

use dibs_calendar::{RoundsSetting, Time};
use dibs_model::{
    Setting, Timestamp, Zone,
    campaign::{Kind, Value},
};
use serde::{Deserialize, de::DeserializeSeed};
use serde_json::{Map, Value as Json, json};

use crate::{Invalid, choice_times, zones::zone_for_log};

/// The value as the log has it. `null` stands for no deadline, pace or stock.
pub(crate) fn for_log(setting: Setting, json: &Json) -> Result<Value, Invalid> {
    convert(setting, json).map_err(|why| Invalid::within(setting, why))
}

fn convert(setting: Setting, json: &Json) -> Result<Value, String> {
    let kind = setting.info().kind;
    if json.is_null() {
        return kind.null().ok_or_else(|| "it cannot be null".into());
    }

    Ok(match (setting, kind) {
        (Setting::Zone | Setting::ValidZone, _) if json == "" => Value::text(""),
        (Setting::Zone, _) => Value::text(Zone::name_in(&zone_for_log(read(json)?)?)),
        (Setting::ValidZone, _) => Value::text(zone_for_log(read(json)?)?),
        (Setting::ChoiceTimes, _) => Value::json(&choice_times::for_log(json)?),
        (_, Kind::Time | Kind::End) => Value::Time(Time::parse(read(json)?)?),
        (_, Kind::Labels) => Value::text(join_labels(read(json)?)?),
        (_, Kind::Object) => Value::json(&read::<Map<String, Json>>(json)?.into()),
        _ => kind.deserialize(json).map_err(|error| error.to_string())?.expect("it is not null"),
    })
}

fn read<'j, T: Deserialize<'j>>(json: &'j Json) -> Result<T, String> {
    T::deserialize(json).map_err(|error| error.to_string())
}

fn join_labels(labels: Vec<&str>) -> Result<String, String> {
    let mut joined: Vec<&str> = Vec::new();
    for label in labels.into_iter().map(str::trim) {
        if label.is_empty() || label.contains(',') {
            return Err("a label must not be empty, and cannot have a comma".into());
        }
        if !joined.contains(&label) {
            joined.push(label);
        }
    }
    Ok(joined.join(","))
}

/// The value of a setting as the API writes it.
pub fn json_of(setting: Setting, value: Value) -> Json {
    match value {
        Value::Time(Timestamp::NEVER) => Json::Null,
        _ if setting.info().kind.null().as_ref() == Some(&value) => Json::Null,
        Value::Text(text) if text.is_empty() => Json::Null,
        Value::Text(text) if setting == Setting::ValidZone => Zone::name_in(&text).into(),
        Value::Flag(flag) => flag.into(),
        Value::Number(number) => number.into(),
        Value::Time(at) => json!(Time(at)),
        Value::Text(text) if setting.info().kind == Kind::Labels => text.split(',').collect(),
        Value::Text(text) if setting == Setting::Rounds => {
            RoundsSetting::from_log(&text).map_or(Json::Null, |rounds| rounds.to_api())
        }
        Value::Text(text) if matches!(setting.info().kind, Kind::Object | Kind::Json) => {
            let mut json: Json = serde_json::from_str(&text).unwrap_or_default();
            if setting == Setting::ChoiceTimes {
                // By choice, by value, and by the name of the time.
                for at in fields_of(&mut json).flat_map(fields_of).flat_map(fields_of) {
                    *at = json!(Time::from_ms(at.as_i64().unwrap_or(0)));
                }
            }
            json
        }
        Value::Text(text) => text.into(),
    }
}

fn fields_of(json: &mut Json) -> impl Iterator<Item = &mut Json> {
    json.as_object_mut().into_iter().flat_map(|fields| fields.values_mut())
}

/// The JSON that gives this value of the log. A response writes an empty value as `null`, which a request
/// would take for no value.
pub(crate) fn as_written(setting: Setting, value: &Value) -> Json {
    if *value != Value::text("") {
        return json_of(setting, value.clone());
    }
    match (setting, setting.info().kind) {
        (Setting::Limits | Setting::Labels, _) => json!([]),
        (_, Kind::Json | Kind::Object) => json!({}),
        _ => json!(""),
    }
}

/// The opening of a campaign that opens at once.
pub(crate) const AT_ONCE: Timestamp = Timestamp(0);
