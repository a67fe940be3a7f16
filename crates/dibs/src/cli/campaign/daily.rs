//! Options for rounds at the same local times of each day.

use std::time::Duration;

use anyhow::Context;
use jiff::{Zoned, civil::Time, tz::TimeZone};
use serde_json::{Value, json};

use crate::cli::api_client::now;

/// `--daily` and its companions.
#[derive(clap::Args)]
pub(super) struct DailyRounds {
    /// Local times at which a round opens on each day, such as 10:00 or 17:00,19:00
    #[arg(long, value_name = "TIMES", value_delimiter = ',', requires = "days", conflicts_with_all = ["rounds", "opens_at"])]
    daily: Vec<String>,
    /// Number of days with such rounds
    #[arg(long, value_name = "N", requires = "daily")]
    days: Option<u32>,
    /// First of these days, such as 2027-05-01 [default: today, or tomorrow if one of the times has passed]
    #[arg(long, value_name = "DATE", requires = "daily")]
    from: Option<String>,
    /// Time zone of these times, such as Asia/Seoul [default: that of this machine]
    #[arg(long, value_name = "ZONE", requires = "daily")]
    zone: Option<String>,
    /// How long each of these rounds is open, such as 2h [default: until the next one]
    #[arg(long, value_name = "DURATION", requires = "daily", value_parser = humantime::parse_duration)]
    open_for: Option<Duration>,
}

impl DailyRounds {
    /// The field `rounds`. `None` without `--daily`.
    pub(super) fn rounds(&self) -> anyhow::Result<Option<Value>> {
        if self.daily.is_empty() {
            return Ok(None);
        }
        let system = || TimeZone::system().iana_name().map(str::to_owned);
        let zone = self
            .zone
            .clone()
            .or_else(system)
            .context("the time zone of this machine has no name. Add --zone")?;
        let from = self.from.clone().map_or_else(|| self.next_whole_day(&zone), Ok)?;
        let mut rounds = json!({ "daily": self.daily, "days": self.days, "from": from, "zone": zone });
        if let Some(time) = self.open_for {
            rounds["open_seconds"] = time.as_secs().into();
        }
        Ok(Some(rounds))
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
