//! Options for rounds at the same local times of each day.

use std::time::Duration;

use anyhow::{Context, bail, ensure};
use dibs_api::{
    daily::DailySchedule,
    settings::{IN_CHANGE, Settings},
};
use dibs_model::Setting;
use jiff::{Timestamp, Zoned, civil::Time, tz::TimeZone};
use serde::Deserialize;
use serde_json::{Map, Value, json};

use crate::cli::{api_client::now, local_time::local_time};

const USE_ROUNDS: &str = "Use --rounds. It replaces all fields, so start with those of `dibs campaign show --json`. With daily, omit at";

/// The field `rounds` of a campaign.
type Rounds = Map<String, Value>;

/// `--daily` and its companions.
#[derive(clap::Args)]
#[group(conflicts_with_all = ["rounds", "opens_at"])]
pub(super) struct DailyRounds {
    /// Local times at which a round opens on each day, such as 10:00 or 17:00,19:00
    #[arg(long, value_name = "TIMES", value_delimiter = ',')]
    daily: Vec<String>,
    /// Total number of days with such rounds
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
        !self.given().is_empty()
    }

    fn given(&self) -> Rounds {
        let fields = [
            ("daily", json!((!self.daily.is_empty()).then_some(&self.daily))),
            ("days", json!(self.days)),
            ("from", json!(self.from)),
            ("zone", json!(self.zone)),
            ("open_seconds", json!(self.open_for.map(|time| time.as_secs()))),
        ];
        fields
            .into_iter()
            .filter(|(_, value)| !value.is_null())
            .map(|(name, value)| (name.into(), value))
            .collect()
    }

    /// Returns the rounds for a campaign that has none. Only these get a default zone and first day.
    pub(super) fn new_rounds(&self) -> anyhow::Result<Rounds> {
        ensure!(!self.daily.is_empty() && self.days.is_some(), "new daily rounds need --daily and --days");
        let system = || TimeZone::system().iana_name().map(str::to_owned);
        let zone = self
            .zone
            .clone()
            .or_else(system)
            .context("the time zone of this machine has no name. Add --zone")?;
        let from = self.from.clone().map_or_else(|| self.next_whole_day(&zone), Ok)?;
        let mut rounds = self.given();
        rounds.extend([("zone".into(), zone.into()), ("from".into(), from.into())]);
        Ok(rounds)
    }

    /// Adds the new rounds to a change of `campaign`. A closing time that came from the old rounds follows the new ones.
    pub(super) fn add_to(&self, change: &mut Settings<IN_CHANGE>, campaign: &Value) -> anyhow::Result<()> {
        let current = current_rounds(campaign);
        let rounds = current.clone().map_or_else(|| self.new_rounds(), |current| self.merge(current))?;
        if !change.contains(Setting::ClosesAt) {
            let closes_at = campaign["closes_at"].as_str();
            ensure!(
                closes_at.map(str::parse).transpose()? == current.as_ref().and_then(default_end),
                "closes_at ({}) does not follow the rounds. Add --closes-at, to keep or to move it",
                closes_at.map_or("never".into(), local_time)
            );
            change.set(Setting::ClosesAt, json!(default_end(&rounds).map(|end| end.to_string())));
        }
        change.set(Setting::Rounds, rounds.into());
        Ok(())
    }

    /// Keeps the fields that no option replaces.
    fn merge(&self, mut rounds: Rounds) -> anyhow::Result<Rounds> {
        let Some(times) = rounds.get("daily").and_then(Value::as_array) else {
            bail!("the campaign's rounds are a list or an interval. {USE_ROUNDS}");
        };
        ensure!(
            !rounds.contains_key("periods") || self.daily.is_empty() || self.daily.len() == times.len(),
            "periods count rounds, so another number of daily times needs new periods, \
             as a list of their first rounds. {USE_ROUNDS}"
        );
        // The server derives these from the other fields.
        rounds.retain(|name, _| name != "at" && name != "count");
        rounds.extend(self.given());
        Ok(rounds)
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

/// The rounds of a campaign, with the daily schedule that they follow.
fn current_rounds(campaign: &Value) -> Option<Rounds> {
    let mut rounds = campaign["rounds"].as_object()?.clone();
    rounds.extend(campaign["daily_schedule"].as_object().cloned().unwrap_or_default());
    Some(rounds)
}

/// The `closes_at` that the server gives a new campaign with these rounds. Rounds that end by themselves get none.
fn default_end(rounds: &Rounds) -> Option<Timestamp> {
    if rounds.contains_key("open_seconds") || rounds.contains_key("midnight_zone") {
        return None;
    }
    let end = DailySchedule::deserialize(rounds).ok()?.times().ok()?.pop()?;
    Timestamp::from_millisecond(end).ok()
}
