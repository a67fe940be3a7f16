//! Options for rounds at the same local times of each day.

use std::time::Duration;

use anyhow::{Context, bail, ensure};
use dibs_api::settings::{Settings, WrittenSettings};
use dibs_model::Setting;
use jiff::{ZonedDateTime, civil::Time};
use serde_json::{Value, json};

use crate::cli::api_client::now;

const USE_ROUNDS: &str = "Use --rounds. It replaces all fields, so start with those in the definition of `dibs campaign show --json`";

/// `--daily` and its companions.
#[derive(clap::Args)]
#[group(conflicts_with = "rounds")]
pub(super) struct DailyRounds {
    /// Local times at which a round opens on each day, such as 10:00 or 17:00,19:00. It needs --zone
    #[arg(long, value_name = "TIMES", value_delimiter = ',')]
    daily: Vec<String>,
    /// Number of calendar days with such rounds, including those of --except
    #[arg(long, value_name = "N")]
    days: Option<u32>,
    /// First of these days, such as 2027-05-01 [default: today, or tomorrow if one of the times has passed]
    #[arg(long, value_name = "DATE")]
    from: Option<String>,
    /// All days without rounds, such as 2027-05-05,2027-05-08
    #[arg(long, value_name = "DATES", value_delimiter = ',')]
    except: Option<Vec<String>>,
    /// How long each of these rounds is open, such as 2h [default: until the next one, or midnight]
    #[arg(long, value_name = "DURATION", value_parser = humantime::parse_duration)]
    open_for: Option<Duration>,
}

impl DailyRounds {
    pub(super) const IDS: [&str; 5] = ["daily", "days", "from", "except", "open_for"];

    pub(super) fn is_given(&self) -> bool {
        let DailyRounds { daily, days, from, except, open_for } = self;
        !daily.is_empty() || days.is_some() || from.is_some() || except.is_some() || open_for.is_some()
    }

    /// Adds the rounds to a request. Those of the campaign's `definition` keep the fields that no option
    /// replaces.
    pub(super) fn add_to<const PLACE: u8>(
        &self,
        request: &mut Settings<PLACE>,
        definition: &WrittenSettings,
    ) -> anyhow::Result<()> {
        let written = definition.get(Setting::Rounds);
        let new_zone = request.get(Setting::Zone).as_str();
        // Rounds with a zone of their own would not follow --zone.
        let replaces_zone =
            new_zone.is_some() && !written["zone"].is_null() && !request.contains(Setting::Rounds);
        if !self.is_given() && !replaces_zone {
            return Ok(());
        }

        let mut rounds = match written.as_object() {
            Some(fields) if fields.contains_key("daily") => written.clone(),
            Some(fields) if !fields.is_empty() => {
                bail!("the campaign's rounds are a list or an interval. {USE_ROUNDS}")
            }
            _ => self.new_rounds(new_zone.or(definition.get(Setting::Zone).as_str()))?,
        };
        if replaces_zone && let Some(fields) = rounds.as_object_mut() {
            let old_zone = fields.remove("zone");
            if fields.get("midnight_zone") == old_zone.as_ref() {
                fields["midnight_zone"] = json!(new_zone);
            }
        }
        self.replace_fields(&mut rounds);
        request.set(Setting::Rounds, rounds);
        Ok(())
    }

    /// Rounds with only their first day. The options give the rest.
    fn new_rounds(&self, zone: Option<&str>) -> anyhow::Result<Value> {
        ensure!(self.days.is_some() && !self.daily.is_empty(), "new daily rounds need --daily and --days");
        let zone = zone.context("daily times need a time zone. Add --zone, such as --zone Asia/Seoul")?;
        Ok(json!({ "from": self.next_whole_day(zone)? }))
    }

    fn replace_fields(&self, rounds: &mut Value) {
        if !self.daily.is_empty() {
            rounds["daily"] = json!(self.daily);
        }
        if let Some(days) = self.days {
            rounds["days"] = json!(days);
        }
        if let Some(from) = &self.from {
            rounds["from"] = json!(from);
        }
        if let Some(open_for) = self.open_for {
            rounds["open_seconds"] = json!(open_for.as_secs());
        }
        if let Some(except) = &self.except {
            let dates = Vec::from_iter(except.iter().map(|date| date.trim()).filter(|date| !date.is_empty()));
            // The server takes `null` for an absent field.
            rounds["except"] = if dates.is_empty() { Value::Null } else { json!(dates) };
        }
    }

    /// Today, or tomorrow if one of the times has passed. Ignores invalid times, because the server rejects
    /// them.
    fn next_whole_day(&self, zone: &str) -> anyhow::Result<String> {
        let now: ZonedDateTime = now().to_zoned_datetime(
            dibs_calendar::zone(zone).ok().context("--zone must be a name such as Asia/Seoul")?,
        );
        let has_passed =
            |text: &String| format!("{text:0>5}").parse::<Time>().is_ok_and(|time| time <= now.time());
        Ok(if self.daily.iter().any(has_passed) { now.date().tomorrow()? } else { now.date() }.to_string())
    }
}
