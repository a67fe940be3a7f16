//! The setting `rounds`, in the form of the API and in that of the log.
//!
//! `decide` knows no time zones, so the log lists the start of each daily round. It keeps their schedule
//! beside the list, in fields that `decide` ignores. If rounds have begun at other times, the list differs
//! from the schedule. The whole schedule is then in the field `daily`, and responses show it outside of
//! `rounds`.

use dibs_model::{
    Setting, Timestamp, Zone,
    campaign::{self, SettingValues},
};
use serde::Deserialize;
use serde_json::{Map, Value, json};

use crate::{Time, daily::DailySchedule};

/// When the rounds of a campaign begin and end.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RoundsSetting {
    /// The start of each round, in ms. `None` for rounds at an interval.
    pub starts: Option<Vec<i64>>,
    /// The schedule that the coming rounds follow.
    pub daily: Option<DailySchedule>,
    /// Whether rounds have begun at times that `daily` does not give.
    pub is_moved: bool,
    /// No round stays open beyond midnight in this zone. The log has its offsets behind its name.
    pub midnight_zone: Option<String>,
    /// The groups of rounds. The model checks them.
    pub periods: Option<Value>,
    /// `every_seconds`, `count` and `open_seconds`. The model checks them, and rejects any other field.
    model_fields: Map<String, Value>,
}

impl RoundsSetting {
    /// Reads the fields of a request or a response. The error is a message for the user.
    pub fn from_api(mut fields: Map<String, Value>) -> Result<RoundsSetting, String> {
        let mut starts = fields.remove("at").as_ref().map(parse_times).transpose()?;
        let daily = take_schedule(&mut fields)
            .map_err(|error| format!("daily needs a list of times, from and days: {error}"))?;

        if let Some(daily) = &daily {
            let scheduled = daily.times()?.starts;
            // A response has both.
            if starts.is_some_and(|listed| listed != scheduled) {
                return Err("daily and at give different times. Set only one of them".into());
            }
            starts = Some(scheduled);
        }

        let midnight_zone = take_midnight_zone(&mut fields);
        let periods = fields.remove("periods");
        Ok(RoundsSetting { starts, daily, is_moved: false, midnight_zone, periods, model_fields: fields })
    }

    /// Reads the text that the log has. `None` for a campaign without rounds.
    pub fn from_log(text: &str) -> Option<RoundsSetting> {
        let mut fields: Map<String, Value> = serde_json::from_str(text).ok()?;
        let starts = fields.remove("at").map(Vec::deserialize).transpose().ok()?;

        let is_moved = fields.get("daily").is_some_and(Value::is_object);
        let daily = if is_moved {
            DailySchedule::deserialize(fields.remove("daily")?).ok()
        } else {
            take_schedule(&mut fields).unwrap_or_default()
        };

        let midnight_zone = take_midnight_zone(&mut fields);
        let periods = fields.remove("periods");
        Some(RoundsSetting { starts, daily, is_moved, midnight_zone, periods, model_fields: fields })
    }

    /// The rounds among the values of a definition or a change.
    pub fn find(values: &SettingValues) -> Option<RoundsSetting> {
        let campaign::Value::Text(text) = values.get(&Setting::Rounds)? else { return None };
        RoundsSetting::from_log(text)
    }

    /// The form of requests and responses. It lacks a moved schedule, because clients rely on `daily` and
    /// `at` agreeing.
    pub fn to_api(&self) -> Value {
        let mut json = self.common_fields();
        if let Some(starts) = &self.starts {
            json["at"] = starts.iter().map(|ms| json!(Time::from_ms(*ms))).collect();
        }
        if let Some(zone) = &self.midnight_zone {
            json["midnight_zone"] = json!(Zone::name_in(zone));
        }
        json
    }

    /// The fields with which people write daily rounds, which have no `at`. `None` for other rounds.
    pub fn daily_fields(&self) -> Option<Map<String, Value>> {
        let mut fields = self.to_api().as_object()?.clone();
        fields.remove("at");
        fields.extend(json!(self.daily.as_ref()?).as_object()?.clone());
        Some(fields)
    }

    /// The form of the log. This is a stored format.
    pub fn to_log(&self) -> campaign::Value {
        let mut json = self.common_fields();
        if let Some(starts) = &self.starts {
            json["at"] = json!(starts);
        }
        if let Some(zone) = &self.midnight_zone {
            json["midnight_zone"] = json!(zone);
        }
        if let Some(daily) = self.moved_schedule() {
            json["daily"] = json!(daily);
        }
        campaign::Value::json(&json)
    }

    fn common_fields(&self) -> Value {
        let mut fields = self.model_fields.clone();
        fields.extend(self.periods.clone().map(|periods| ("periods".into(), periods)));
        if !self.is_moved
            && let Value::Object(schedule) = json!(self.daily)
        {
            fields.extend(schedule);
        }
        fields.into()
    }

    /// The schedule, if `starts` differs from it.
    pub fn moved_schedule(&self) -> Option<&DailySchedule> {
        if self.is_moved { self.daily.as_ref() } else { None }
    }

    /// The `closes_at` that these rounds imply: the end of the last day, unless each round ends by itself.
    pub fn default_closing(&self) -> Option<Timestamp> {
        if self.has_own_end() {
            return None;
        }
        Some(self.daily.as_ref()?.times().ok()?.end)
    }

    /// Whether only some weekdays have rounds, and nothing ends a round before the next one.
    pub fn lasts_through_days_off(&self) -> bool {
        self.daily.as_ref().is_some_and(|schedule| schedule.weekdays.is_some()) && !self.has_own_end()
    }

    /// Whether a round can end before the next one begins.
    pub fn has_own_end(&self) -> bool {
        self.midnight_zone.is_some() || self.has_length()
    }

    /// Whether it has `open_seconds`.
    pub fn has_length(&self) -> bool {
        self.model_fields.contains_key("open_seconds")
    }

    /// Whether both have the same starts or the same schedule, and agree in everything else. The periods of
    /// daily rounds follow from their final starts, so they do not count.
    pub fn is_equivalent(&self, other: &RoundsSetting) -> bool {
        let has_same_schedule = self.daily.is_some() && self.daily == other.daily;
        (self.starts == other.starts || has_same_schedule)
            && self.midnight_zone == other.midnight_zone
            && (self.daily.is_some() || self.periods == other.periods)
            && self.model_fields == other.model_fields
    }

    /// Replaces the starts by others than the schedule gives.
    pub fn move_starts(&mut self, starts: Vec<i64>) {
        self.starts = Some(starts);
        self.is_moved = true;
        self.model_fields.remove("count");
    }
}

/// The schedule that the coming rounds of a campaign follow.
pub fn daily_schedule(spec: &dibs_model::CampaignSpec) -> Option<DailySchedule> {
    spec.allotment.rounds()?.first_listed()?;
    RoundsSetting::find(&spec.values())?.daily
}

fn take_schedule(fields: &mut Map<String, Value>) -> serde_json::Result<Option<DailySchedule>> {
    let schedule = Map::from_iter(DailySchedule::FIELDS.iter().filter_map(|name| fields.remove_entry(*name)));
    if schedule.is_empty() { Ok(None) } else { DailySchedule::deserialize(schedule).map(Some) }
}

/// A value that is no string stays, so that the model rejects it.
fn take_midnight_zone(fields: &mut Map<String, Value>) -> Option<String> {
    let zone = fields.get("midnight_zone")?.as_str()?.to_owned();
    fields.remove("midnight_zone");
    Some(zone)
}

fn parse_times(at: &Value) -> Result<Vec<i64>, String> {
    const NO_LIST: &str = "at must be a list of times";
    let texts = at.as_array().ok_or(NO_LIST)?;
    texts.iter().map(|text| Ok(Time::parse(text.as_str().ok_or(NO_LIST)?)?.0)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_rounds_keep_their_bytes() {
        for text in [
            r#"{"count":3,"every_seconds":60,"periods":{"week":7}}"#,
            r#"{"at":[1,2],"midnight_zone":"UTC","open_seconds":5}"#,
            r#"{"at":[1],"daily":["9:00"],"days":1,"from":"2027-05-01","weekdays":["sat"],"zone":"UTC"}"#,
            r#"{"at":[1,2],"daily":{"daily":["11:00"],"days":2,"from":"2027-05-01","zone":"Asia/Seoul"}}"#,
        ] {
            assert_eq!(RoundsSetting::from_log(text).unwrap().to_log(), campaign::Value::text(text));
        }
    }
}
