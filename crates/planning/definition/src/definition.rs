//! The settings that people have written.

use std::collections::BTreeMap;

use dibs_calendar::{RoundsSetting, Time};
use dibs_model::{CampaignId, Setting};
use serde_json::{Map, Value as Json, json};

use crate::{Invalid, values};

/// The field with the hazards that a request accepts. It is no part of a definition.
pub(crate) const ACCEPT: &str = "accept";

/// The written settings, without defaults and without the past. Each value has one spelling, so that equal
/// values compare as equal.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Definition(pub(crate) BTreeMap<Setting, Json>);

impl Definition {
    /// Reads the request that creates a campaign.
    pub fn read(mut fields: Map<String, Json>) -> Result<(CampaignId, Definition), Invalid> {
        let Some(Json::String(id)) = fields.remove("id") else {
            return Err(Invalid::new("id", "a campaign needs an id, as a string"));
        };
        let id = CampaignId::new(&id).map_err(|error| Invalid::new("id", error))?;

        fields.retain(|_, json| !json.is_null());
        Ok((id, Definition::of_fields(fields)?))
    }

    /// Keeps `null` only where it removes a setting.
    pub(crate) fn of_fields(fields: Map<String, Json>) -> Result<Definition, Invalid> {
        let mut definition = Definition::default();
        for (name, json) in fields.into_iter().filter(|(name, _)| name != ACCEPT) {
            let setting = parse_setting(&name)?;
            if json.is_null() && setting.info().kind.null().is_none() {
                continue;
            }
            definition.0.insert(setting, canonical(setting, json)?);
        }
        Ok(definition)
    }

    /// The definition as a response shows it. Only `publish` ends a draft, so a copy must not be one.
    pub fn into_settings(self) -> impl Iterator<Item = (Setting, Json)> {
        self.0.into_iter().filter(|(setting, _)| *setting != Setting::Draft)
    }

    pub(crate) fn to_fields(&self) -> Map<String, Json> {
        self.0.iter().map(|(setting, json)| (setting.name().into(), json.clone())).collect()
    }

    pub(crate) fn get(&self, setting: Setting) -> Option<&Json> {
        self.0.get(&setting)
    }

    pub(crate) fn limits(&self) -> &[Json] {
        self.get(Setting::Limits).and_then(Json::as_array).map_or(&[], Vec::as_slice)
    }

    pub(crate) fn has(&self, setting: Setting) -> bool {
        self.0.contains_key(&setting)
    }

    /// `None` takes the setting out.
    pub(crate) fn set(&mut self, setting: Setting, json: Option<Json>) {
        match json {
            Some(json) => self.0.insert(setting, json),
            None => self.0.remove(&setting),
        };
    }
}

pub(crate) fn parse_setting(name: &str) -> Result<Setting, Invalid> {
    Setting::parse(name).ok_or_else(|| Invalid::new(name, format!("there is no setting {name:?}")))
}

fn canonical(setting: Setting, json: Json) -> Result<Json, Invalid> {
    if setting == Setting::Rounds {
        return canonical_rounds(json).map_err(|why| Invalid::within(setting, why));
    }
    Ok(values::as_written(setting, &values::for_log(setting, &json)?))
}

/// Gives holidays and listed times one spelling. A response has `at` beside `daily`, which a definition
/// leaves out.
fn canonical_rounds(rounds: Json) -> Result<Json, String> {
    let Json::Object(mut fields) = rounds else { return Ok(rounds) };
    if let Some(Json::Array(holidays)) = fields.get_mut("except") {
        holidays.sort_by_key(Json::to_string);
        holidays.dedup();
    }
    if !fields.contains_key("at") {
        return Ok(fields.into());
    }
    if fields.contains_key("daily") && !fields.contains_key("zone") {
        return Err("set only one of daily and at".into());
    }

    let read = RoundsSetting::from_api(fields.clone())?;
    if read.daily.is_some() {
        fields.remove("at");
    } else {
        fields["at"] = read.starts.into_iter().flatten().map(|ms| json!(Time::from_ms(ms))).collect();
    }
    Ok(fields.into())
}
