//! Options for rounds at the same local times of each day.

use std::time::Duration;

use anyhow::{Context, ensure};
use jiff::{Zoned, civil::Time, tz::TimeZone};
use serde_json::{Value, json};

use crate::cli::api_client::now;

/// `--daily` and its companions.
#[derive(clap::Args)]
#[group(conflicts_with_all = ["rounds", "opens_at"])]
pub(super) struct DailyRounds {
    /// Local times at which a round opens on each day, such as 10:00 or 17:00,19:00
    #[arg(long, value_name = "TIMES", value_delimiter = ',')]
    daily: Vec<String>,
    /// Number of days with such rounds
    #[arg(long, value_name = "N")]
    days: Option<u32>,
    /// First of these days, such as 2027-05-01 [default: today, or tomorrow if one of the times has passed]
    #[arg(long, value_name = "DATE")]
    from: Option<String>,
    /// Time zone of these times, such as Asia/Seoul [default: that of this machine]
    #[arg(long, value_name = "ZONE")]
    zone: Option<String>,
    /// How long each of these rounds is open, such as 2h [default: until the next one]
    #[arg(long, value_name = "DURATION", value_parser = humantime::parse_duration)]
    open_for: Option<Duration>,
}

impl DailyRounds {
    pub(super) const IDS: [&str; 5] = ["daily", "days", "from", "zone", "open_for"];

    pub(super) fn is_given(&self) -> bool {
        let DailyRounds { daily, days, from, zone, open_for } = self;
        !daily.is_empty() || days.is_some() || from.is_some() || zone.is_some() || open_for.is_some()
    }

    /// Returns the field `rounds`. If the `current` rounds are daily, they supply the options that are not given.
    pub(super) fn rounds(&self, current: &Value) -> anyhow::Result<Value> {
        let current = current.as_object().filter(|rounds| rounds.contains_key("daily"));
        let mut rounds = current.cloned().unwrap_or_default();
        // The server derives this list from the other fields.
        rounds.remove("at");
        let given = [
            ("daily", json!((!self.daily.is_empty()).then_some(&self.daily))),
            ("days", json!(self.days)),
            ("from", json!(self.from)),
            ("zone", json!(self.zone)),
            ("open_seconds", json!(self.open_for.map(|time| time.as_secs()))),
        ];
        rounds.extend(
            given.into_iter().filter(|(_, value)| !value.is_null()).map(|(name, value)| (name.into(), value)),
        );
        if current.is_none() {
            ensure!(
                !self.daily.is_empty() && self.days.is_some(),
                "new daily rounds need --daily and --days"
            );
            let system = || TimeZone::system().iana_name().map(str::to_owned);
            let zone = self
                .zone
                .clone()
                .or_else(system)
                .context("the time zone of this machine has no name. Add --zone")?;
            let from = self.from.clone().map_or_else(|| self.next_whole_day(&zone), Ok)?;
            rounds.extend([("zone".into(), zone.into()), ("from".into(), from.into())]);
        }
        Ok(rounds.into())
    }

    /// Today, or tomorrow if one of the times has passed. Ignores invalid times, because the server rejects them.
    fn next_whole_day(&self, zone: &str) -> anyhow::Result<String> {
        let now: Zoned =
            now().to_zoned(dibs_api::zone(zone).ok().context("--zone must be a name such as Asia/Seoul")?);
        let has_passed =
            |text: &String| format!("{text:0>5}").parse::<Time>().is_ok_and(|time| time <= now.time());
        Ok(if self.daily.iter().any(has_passed) { now.date().tomorrow()? } else { now.date() }.to_string())
    }
}
