//! Refuses to start with a clock that is far ahead, and reports a wrong one (docs/decisions/0030). Its record
//! of the time also tells the next start when an outage began.

use std::{
    fs,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use anyhow::{Context, anyhow, bail};
use dibs_cluster::Database;
use dibs_flow::Flow;
use dibs_health::TaskKind;
use dibs_log::{Store, folder::LAST_SEEN};
use jiff::{Timestamp, civil::Date, tz::TimeZone};
use metrics::gauge;
use tokio::sync::watch;

use crate::stamp;

const DAY_MS: i64 = 86_400_000;
/// Longest pause between two runs that needs no confirmation. A clock with the wrong month is beyond it.
const MAX_PAUSE_DAYS: i64 = 14;
/// Time between two checks of the clock.
const INTERVAL: Duration = Duration::from_secs(1);
/// Time between two reports of a wrong clock, in ticks of [`INTERVAL`].
const TICKS_PER_CYCLE: u32 = 600;
/// Time between two renewals of the [stamp], and between two records of the time while no reservation is
/// open, in ticks.
const TICKS_PER_RECORD: u32 = 10;
/// The log's time can be this far ahead of a right clock, in ms.
const TOLERANCE_MS: i64 = 60_000;

/// What a person has said about the clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ConfirmedTime {
    /// It is right if it shows this day. So a setting that stays in a file confirms no later jump.
    Day(Date),
    /// It is always right at a start.
    Always,
}

impl ConfirmedTime {
    pub(crate) fn parse(setting: Option<&str>) -> anyhow::Result<Option<ConfirmedTime>> {
        match setting.map(str::trim) {
            None | Some("") => Ok(None),
            Some("always") => Ok(Some(ConfirmedTime::Always)),
            Some(text) => text.parse().map(|day| Some(ConfirmedTime::Day(day))).map_err(|_| {
                anyhow!("--confirm-time is today's date, such as 2026-07-01, or always, and not {text:?}")
            }),
        }
    }

    fn covers(self, now: i64) -> bool {
        // The person may live in any time zone.
        let days = [now - DAY_MS, now, now + DAY_MS].map(|time| ConfirmedTime::Day(day_of(time)));
        self == ConfirmedTime::Always || days.contains(&self)
    }
}

fn day_of(ms: i64) -> Date {
    Timestamp::from_millisecond(ms).unwrap_or_default().to_zoned_datetime(TimeZone::UTC).date()
}

/// Fails if the clock is much later than the last use of the folder, unless somebody has confirmed it.
/// Changes no file.
///
/// Returns the time of that use, in ms. `None` if it is unknown, or needed the confirmation.
pub(crate) fn check_start(folder: &Path, confirmed: Option<ConfirmedTime>) -> anyhow::Result<Option<i64>> {
    let now = dibs_clock::real_ms();
    let last_seen = fs::read_to_string(folder.join(LAST_SEEN))
        .ok()
        .and_then(|text| text.trim().parse::<Timestamp>().ok());
    let Some(last_seen) = last_seen.map(Timestamp::as_millisecond) else { return Ok(None) };
    let is_recent = now - last_seen <= MAX_PAUSE_DAYS * DAY_MS;
    if confirmed.is_some_and(|confirmed| confirmed.covers(now)) {
        return Ok(is_recent.then_some(last_seen));
    }
    if !is_recent {
        bail!(
            "the clock says {today}, and this data directory was last used on {then}, {days} days earlier. A clock that is ahead would \
             end coupons and erase users for good, so nothing was changed. Correct the clock. If it is right, start the server once \
             with --confirm-time {today}",
            today = day_of(now),
            then = day_of(last_seen),
            days = (now - last_seen) / DAY_MS,
        );
    }
    dibs_clock::trust_ms(last_seen);
    Ok(Some(last_seen))
}

/// Replaces [`check_start`] for a node whose log is in a database. That has a clock, and the node's folder
/// may be new or very old.
pub(crate) async fn check_against_database(
    database: &Database,
    confirmed: Option<ConfirmedTime>,
) -> anyhow::Result<()> {
    let theirs = database.read_clock().await?;
    let now = dibs_clock::real_ms();
    if now - theirs > DAY_MS && !confirmed.is_some_and(|confirmed| confirmed.covers(now)) {
        bail!(
            "the clock of this node says {}, and that of the database {}. A clock that is ahead would erase users for good, so \
             nothing was changed. Correct the wrong one",
            day_of(now),
            day_of(theirs),
        );
    }
    Ok(())
}

/// Like the check at a start, for commands that write to the folder of a stopped server.
pub fn check_clock(folder: &Path) -> anyhow::Result<()> {
    check_start(folder, None).map(drop)
}

/// Records the time in the data directory.
pub(crate) fn record_time(store: &Store) -> anyhow::Result<()> {
    let time = Timestamp::from_millisecond(dibs_clock::latest_ms())?;
    store
        .put_file(LAST_SEEN, format!("{time}\n").as_bytes())
        .with_context(|| format!("cannot write {LAST_SEEN} in the data directory"))
}

/// Checks the clock at each tick, and reports one that has jumped ahead or is behind the log. Also writes the
/// current time to the data directory, so that the next start knows when this server was last alive.
pub(crate) async fn watch_clock(flow: Arc<Flow>, folder: PathBuf, mut stopped: watch::Receiver<bool>) {
    let task = flow.health().register(TaskKind::Clock, "");
    let _running = task.running();
    let watching = async {
        flow.replayed().await;

        let mut was_wrong = false;
        let mut is_record_due = true;
        for tick in (0..TICKS_PER_CYCLE).cycle().skip(1) {
            let is_new_cycle = tick == 0;
            let log_time_ms =
                flow.partitions().iter().map(|partition| partition.state().now().0).max().unwrap_or(0);
            let ahead_ms = dibs_clock::jump_ms();
            let behind_ms = (log_time_ms - dibs_clock::now_ms()).max(0);
            gauge!("dibs_clock_jump_seconds").set((ahead_ms / 1_000) as f64);
            gauge!("dibs_clock_behind_log_seconds").set((behind_ms / 1_000) as f64);

            // Report a wrong clock at once, and then once in each cycle.
            let is_wrong = ahead_ms > 0 || behind_ms > TOLERANCE_MS;
            if is_wrong && (!was_wrong || is_new_cycle) {
                report(ahead_ms, behind_ms);
            }
            was_wrong = is_wrong;

            // A restart extends open reservations by the time since the last record. So the time is recorded
            // at each tick while a reservation is open, and otherwise less often.
            let has_deadlines = flow.partitions().iter().any(|partition| partition.state().has_deadlines());
            is_record_due |= tick % TICKS_PER_RECORD == 0 || has_deadlines;
            // Until the log knows of the last outage, the old record is its only trace and must not be
            // overwritten.
            if is_record_due && !flow.has_unrecorded_outage() {
                let store = flow.store().clone();
                let recording = async { tokio::task::spawn_blocking(move || record_time(&store)).await? };
                // A failed record is tried again at the next tick.
                is_record_due = task.track(recording).await.is_err();
            }
            if tick % TICKS_PER_RECORD == 0 {
                let folder = folder.clone();
                drop(tokio::task::spawn_blocking(move || stamp::renew(&folder)).await);
            }
            tokio::time::sleep(INTERVAL).await;
        }
    };

    tokio::select! {
        () = watching => {}
        _ = stopped.wait_for(|is_stopped| *is_stopped) => {}
    }
    // A copy from the last seconds before the stop must differ too.
    drop(stamp::renew(&folder));
}

fn report(ahead_ms: i64, behind_ms: i64) {
    if ahead_ms > 0 {
        tracing::error!(
            "the clock has jumped ahead by {} hours. Dibs keeps its own time. Correct the clock. If it is right, restart the server",
            ahead_ms / 3_600_000
        );
    } else {
        tracing::error!(
            "the log is {} minutes ahead of the clock, so the time of campaigns stands still. See docs/failure-model.md#the-clock",
            behind_ms / 60_000
        );
    }
}
