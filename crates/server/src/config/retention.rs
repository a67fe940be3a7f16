//! When the user ids of a closed campaign are erased.

use anyhow::{anyhow, bail, ensure};
use dibs_model::Timestamp;
use dibs_presses::TopicLimits;

use super::settings::ServerSettings;

const HOUR_MS: i64 = 3_600_000;

/// The retention period of user ids.
#[derive(Clone, Copy)]
pub(crate) struct Retention {
    /// Days after the closing of a campaign.
    pub(crate) days: u16,
    /// Start of the hour in which the server may pause, on any day. `None` allows all hours.
    hour: Option<Timestamp>,
}

impl Retention {
    /// `None` if ids are kept.
    pub(super) fn new(settings: &ServerSettings) -> anyhow::Result<Option<Retention>> {
        let Some(days) = settings.erase_after_days else {
            ensure!(settings.erase_at.is_none(), "--erase-at needs --erase-after-days");
            return Ok(None);
        };
        Ok(Some(Retention { days, hour: settings.erase_at.as_deref().map(time_of_day).transpose()? }))
    }

    pub(crate) fn allows_pause_at(self, now: Timestamp) -> bool {
        self.hour.is_none_or(|start| (now.0 - start.0).rem_euclid(24 * HOUR_MS) < HOUR_MS)
    }
}

/// The offset is required, because 04:00 in a container is lunchtime in Seoul.
fn time_of_day(text: &str) -> anyhow::Result<Timestamp> {
    dibs_api::Time::parse(&format!("2000-01-01T{text}")).map_err(|_| {
        anyhow!(
            "--erase-at must be a time of day with its offset from UTC, such as 04:00+09:00, and is {text:?}"
        )
    })
}

/// Returns the retention of recorded claim attempts. `None` if they are not recorded.
pub(super) fn press_limits(settings: &ServerSettings) -> anyhow::Result<Option<TopicLimits>> {
    let megabytes = settings.press_mb.expect("has a default");
    let days = settings.press_days.expect("has a default");
    if megabytes > 1_000_000 || !(1..=36_500).contains(&days) {
        bail!("--press-mb must be 0 to 1000000, and --press-days 1 to 36500");
    }
    let limits = TopicLimits { bytes: megabytes * 1_000_000, age_ms: days * 24 * 3_600 * 1_000 };
    Ok((megabytes > 0).then_some(limits))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pause_begins_within_an_hour_of_the_local_time() {
        let retention = Retention { days: 1, hour: Some(time_of_day("08:30+09:00").unwrap()) };
        let allows = |utc| retention.allows_pause_at(time_of_day(utc).unwrap().plus_days(9_000));
        assert_eq!(
            ["23:29Z", "23:30Z", "00:29Z", "00:30Z", "08:30Z"].map(allows),
            [false, true, true, false, false]
        );
        assert!(time_of_day("04:00").is_err());
    }
}
