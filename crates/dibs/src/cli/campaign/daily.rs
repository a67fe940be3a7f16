//! Options for rounds at the same local times of each day.

use std::time::Duration;

use anyhow::{Context, bail, ensure};
use dibs_api::{
    campaigns::Campaign,
    daily::DailySchedule,
    rounds::RoundsSetting,
    settings::{IN_CHANGE, Settings},
};
use dibs_model::Setting;
use jiff::{ZonedDateTime, civil::Time, tz::TimeZone};
use serde_json::json;

use crate::cli::{api_client::now, local_time::local_time};

const USE_ROUNDS: &str = "Use --rounds. It replaces all fields, so start with those of `dibs campaign show --json`. With daily, omit at";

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
        let DailyRounds { daily, days, from, zone, open_for } = self;
        !daily.is_empty() || days.is_some() || from.is_some() || zone.is_some() || open_for.is_some()
    }

    /// Returns the rounds for a campaign that has none. Only these get a default zone and first day.
    pub(super) fn new_rounds(&self) -> anyhow::Result<RoundsSetting> {
        let (Some(days), [_, ..]) = (self.days, &self.daily[..]) else {
            bail!("new daily rounds need --daily and --days");
        };
        let zone = self.zone.clone().or_else(|| TimeZone::system().iana_name().map(str::to_owned));
        let zone = zone.context("the time zone of this machine has no name. Add --zone")?;
        let from = self.from.clone().map_or_else(|| self.next_whole_day(&zone), Ok)?;

        let schedule =
            DailySchedule { daily: self.daily.clone(), zone, from, days: days as usize, weekdays: None };
        Ok(self.with_schedule(RoundsSetting::default(), schedule))
    }

    /// Adds the new rounds to a change of `campaign`. A closing time that came from the old rounds follows
    /// the new ones.
    pub(super) fn add_to(&self, change: &mut Settings<IN_CHANGE>, campaign: &Campaign) -> anyhow::Result<()> {
        let current = current_rounds(campaign)?;
        let rounds = match &current {
            Some(current) => self.merge(current.clone())?,
            None => self.new_rounds()?,
        };

        if !change.contains(Setting::ClosesAt) {
            let closes_at = campaign.settings.get(Setting::ClosesAt);
            let implied = current.as_ref().and_then(RoundsSetting::default_closing);
            ensure!(
                *closes_at == json!(implied.map(dibs_api::Time)),
                "closes_at ({}) does not follow the rounds. Add --closes-at, to keep or to move it",
                closes_at.as_str().map_or("never".into(), local_time)
            );
            change.set(Setting::ClosesAt, json!(rounds.default_closing().map(dibs_api::Time)));
        }
        change.set(Setting::Rounds, rounds.to_api());
        Ok(())
    }

    /// Keeps the fields that no option replaces.
    fn merge(&self, mut rounds: RoundsSetting) -> anyhow::Result<RoundsSetting> {
        let Some(current) = rounds.daily.take() else {
            bail!("the campaign's rounds are a list or an interval. {USE_ROUNDS}");
        };
        let daily = if self.daily.is_empty() { current.daily.clone() } else { self.daily.clone() };
        ensure!(
            !rounds.has_periods() || daily.len() == current.daily.len(),
            "periods count rounds, so another number of daily times needs new periods, \
             as a list of their first rounds. {USE_ROUNDS}"
        );

        let schedule = DailySchedule {
            daily,
            zone: self.zone.clone().unwrap_or(current.zone),
            from: self.from.clone().unwrap_or(current.from),
            days: self.days.map_or(current.days, |days| days as usize),
            weekdays: current.weekdays,
        };
        Ok(self.with_schedule(rounds, schedule))
    }

    fn with_schedule(&self, mut rounds: RoundsSetting, schedule: DailySchedule) -> RoundsSetting {
        rounds.set_schedule(schedule);
        if let Some(open_for) = self.open_for {
            rounds.set_open_seconds(open_for.as_secs());
        }
        rounds
    }

    /// Today, or tomorrow if one of the times has passed. Ignores invalid times, because the server rejects
    /// them.
    fn next_whole_day(&self, zone: &str) -> anyhow::Result<String> {
        let now: ZonedDateTime = now().to_zoned_datetime(
            dibs_api::zone(zone).ok().context("--zone must be a name such as Asia/Seoul")?,
        );
        let has_passed =
            |text: &String| format!("{text:0>5}").parse::<Time>().is_ok_and(|time| time <= now.time());
        Ok(if self.daily.iter().any(has_passed) { now.date().tomorrow()? } else { now.date() }.to_string())
    }
}

/// The rounds of a campaign, with the daily schedule that they follow.
fn current_rounds(campaign: &Campaign) -> anyhow::Result<Option<RoundsSetting>> {
    let Some(mut fields) = campaign.settings.get(Setting::Rounds).as_object().cloned() else {
        return Ok(None);
    };
    // This machine can have other rules for the zone than the server had, and would reject its list.
    fields.remove("at");

    let mut rounds = RoundsSetting::from_api(fields).map_err(anyhow::Error::msg)?;
    if let Some(schedule) = &campaign.daily_schedule {
        rounds.set_schedule(schedule.clone());
    }
    Ok(Some(rounds))
}
