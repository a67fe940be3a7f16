//! Notices when this node could not serve requests, and tells the log. Open reservations then get that time
//! back (docs/decisions/0047).

use std::{sync::Mutex, time::Duration};

use dibs_model::{Command, Timestamp, limits::MIN_OUTAGE_MS};
use tokio::{sync::oneshot::error::TryRecvError, time::Instant};

use super::append_queue::{AppendQueue, Waiter};

/// A running process counts as down after this long without a working log. A busy disk can cause shorter
/// stalls.
const STALL: Duration = Duration::from_secs(5);

/// The outages of one partition.
pub(crate) struct OutageWatch(Mutex<Uptime>);

struct Uptime {
    /// Last time at which the decider ran and the log took commands.
    worked_at: Instant,
    /// Start of an outage that the log does not have yet.
    down_since: Option<Timestamp>,
    /// The `outage` command in flight.
    report: Option<Waiter>,
}

/// What a partition knows when it looks for an outage.
pub(crate) struct Observation {
    pub(crate) now: Timestamp,
    /// Time of the last decided record.
    pub(crate) log_time: Timestamp,
    pub(crate) has_deadlines: bool,
}

impl OutageWatch {
    /// `last_seen` is the last time at which an earlier process served this log.
    pub(crate) fn new(last_seen: Option<Timestamp>) -> OutageWatch {
        OutageWatch(Mutex::new(Uptime { worked_at: Instant::now(), down_since: last_seen, report: None }))
    }

    /// Records that the log has worked at this time. Call [`OutageWatch::report`] first, or a stall stays
    /// unnoticed.
    pub(crate) fn record_working(&self, at: Instant) {
        let mut uptime = self.0.lock().expect("no panic while locked");
        uptime.worked_at = uptime.worked_at.max(at);
    }

    /// Whether an outage has begun that the log does not have yet.
    pub(crate) fn is_pending(&self) -> bool {
        self.0.lock().expect("no panic while locked").down_since.is_some()
    }

    /// Appends an `outage` command if this node was down and the log does not know it yet. It also repeats
    /// one that was lost. Later commands follow it in the log.
    pub(crate) fn report(&self, observe: impl FnOnce() -> Observation, append_queue: &Mutex<AppendQueue>) {
        let mut uptime = self.0.lock().expect("no panic while locked");
        let stalled_for = uptime.worked_at.elapsed();
        if uptime.down_since.is_none() && stalled_for < STALL {
            return;
        }

        let Observation { now, log_time, has_deadlines } = observe();
        let since = *uptime.down_since.get_or_insert(Timestamp(now.0 - stalled_for.as_millis() as i64));
        let needs_no_command = match uptime.report.as_mut().map(Waiter::try_recv) {
            // The command is still in flight.
            Some(Err(TryRecvError::Empty)) => return,
            Some(Ok(Ok(_))) => {
                let seconds = (now.0 - since.0) / 1_000;
                tracing::info!(
                    seconds,
                    "the log has recorded an outage. Open reservations and draws get its time back"
                );
                true
            }
            // The command was lost.
            Some(_) => false,
            // No command was sent yet. A quick restart needs none.
            None => now.0 - since.max(log_time).0 < MIN_OUTAGE_MS && stalled_for < STALL,
        };

        if needs_no_command || !has_deadlines {
            *uptime = Uptime { worked_at: Instant::now(), down_since: None, report: None };
        } else {
            let mut append_queue = append_queue.lock().expect("no panic while locked");
            uptime.report = append_queue.command("", &Command::Outage { since }, "").ok();
        }
    }

    /// Stops waiting for the command in flight, so that it cannot delay a stop.
    pub(crate) fn abandon(&self) {
        self.0.lock().expect("no panic while locked").report = None;
    }
}
