//! What an error or a timeout does to a command: it is repeated, and given up only after its `retries`.

use super::{
    Saga,
    progress::{Progress, Status},
};
use crate::{
    holds::Holds,
    queues::Queues,
    stored::{EventKind, StoredSaga, Task},
    version::Version,
};

/// Delay before the first retry, in ms.
const FIRST_BACKOFF_MS: u64 = 1_000;
/// With `retries`, the delay doubles up to this one, in ms.
const MAX_BACKOFF_MS: u64 = 60_000;
/// Without `retries`, each delay is this many times the previous one. That makes six attempts in eight hours,
/// and [probes](crate::failures) notice the service's return.
const WAIT_FACTOR: u64 = 8;
/// Longest delay without `retries`, in ms.
const MAX_WAIT_MS: u64 = 8 * 3_600_000;
/// Maximum number of attempts that the history keeps of a command without `retries`.
const KEPT_ATTEMPTS: u32 = 10;
/// How many of them are the first ones. The others are the latest.
const KEPT_FIRST_ATTEMPTS: usize = 2;

/// An open command to a topic that has had an error or a timeout.
#[derive(Clone, Copy)]
pub(crate) struct Failing<'v> {
    pub(crate) task: Task,
    pub(crate) topic: &'v str,
    pub(crate) attempts: u32,
    /// Since when it is worth a report, in ms.
    pub(crate) since: Option<u64>,
    /// When its last attempt has failed, in ms. `None` unless it can be a probe now.
    pub(crate) failed_at: Option<u64>,
}

impl Saga {
    /// Records an error or a timeout.
    pub(super) fn fail(&mut self, now: u64, kind: EventKind, task: Task, reason: &[u8]) {
        self.push(now, kind, task, reason);
        if self.version.retries(task).is_some_and(|retries| self.progress(task).failures > retries) {
            self.push(now, EventKind::GaveUp, task, &[]);
        }
    }

    /// When an open command is repeated, or times out unless it waits for its turn. In ms.
    pub(super) fn due(&self, task: Task) -> u64 {
        let Progress { status, at, .. } = self.progress(task);
        match status {
            Status::Sent => at.saturating_add(self.version.timeout(task)),
            Status::Waiting => at.saturating_add(self.backoff(task)),
            _ => u64::MAX,
        }
    }

    /// Delay between the last failure of a command and its next attempt, in ms.
    fn backoff(&self, task: Task) -> u64 {
        let Progress { failures, has_timed_out, .. } = self.progress(task);
        let earlier_failures = failures.saturating_sub(1).min(10);

        if !self.waits_for_service(task) {
            return if has_timed_out {
                0
            } else {
                (FIRST_BACKOFF_MS << earlier_failures).min(MAX_BACKOFF_MS)
            };
        }
        let delay = (FIRST_BACKOFF_MS * WAIT_FACTOR.pow(earlier_failures)).min(MAX_WAIT_MS);
        // The timeout was a part of the delay.
        if has_timed_out { delay.saturating_sub(self.version.timeout(task)) } else { delay }
    }

    fn waits_for_service(&self, task: Task) -> bool {
        self.version.retries(task).is_none() && self.version.topic(task).is_some()
    }

    /// How long its commands without `retries` have failed, in ms.
    pub(super) fn waited_for_services(&self, now: u64) -> u64 {
        let open = self.open_tasks();
        let tasks =
            (0..self.version.coupon_step()).flat_map(|step| [Task::execute(step), Task::compensate(step)]);
        let waits = tasks.filter(|task| self.waits_for_service(*task)).filter_map(|task| {
            let Progress { failing_since, at, .. } = self.progress(task);
            let until = if open.contains(&task) { now } else { at };
            Some(until.saturating_sub(failing_since?))
        });
        waits.fold(0, u64::saturating_add)
    }

    /// Handles commands whose time is up.
    pub(crate) fn expire(&mut self, now: u64, holds: &Holds, queues: &Queues) {
        for task in self.open_tasks() {
            let waited = self.as_awaited(&self.version, task).map_or(0, |command| command.waited(queues));
            if self.due(task).saturating_add(waited) > now {
                continue;
            }

            let is_paused = self.version.topic(task).is_some_and(|topic| holds.is_paused(topic));
            // A service that is down for maintenance uses up no attempts.
            if self.progress(task).status == Status::Sent && !is_paused {
                self.fail(now, EventKind::TimedOut, task, &[]);
            }

            match self.progress(task).status {
                // The other commands may not be open any more. If they are, their time is still up.
                Status::GaveUp => return,
                Status::Waiting if self.due(task) > now => {}
                _ => self.dispatch(now, task, holds),
            }
        }
    }

    /// Keeps the history of a command bounded, however long it waits.
    pub(super) fn shorten_history(&mut self, task: Task) {
        if self.version.retries(task).is_some() || self.progress(task).attempts <= KEPT_ATTEMPTS {
            return;
        }
        let stored = StoredSaga(&self.bytes);
        let kept = stored.events().filter(|event| event.task == task && event.kind == EventKind::Sent);
        if kept.count() > KEPT_ATTEMPTS as usize {
            self.bytes = stored.omit_attempt(task, KEPT_FIRST_ATTEMPTS);
            self.replay();
        }
    }

    /// The open commands that have had an error or a timeout. `version` is the saga's own.
    pub(crate) fn failing<'v>(&self, version: &'v Version) -> Vec<Failing<'v>> {
        let has_failed = |progress: &Progress| progress.failures > 0 || progress.failing_since.is_some();
        if !self.progress.iter().any(has_failed) {
            return Vec::new();
        }

        let mut failing = Vec::new();
        for task in self.open_tasks() {
            let progress = self.progress(task);
            if let Some(topic) = version.topic(task)
                && has_failed(&progress)
                && !progress.is_stuck()
            {
                let can_probe = progress.status == Status::Waiting && self.waits_for_service(task);
                failing.push(Failing {
                    task,
                    topic,
                    attempts: progress.attempts,
                    since: progress.failing_since,
                    failed_at: can_probe.then_some(progress.at),
                });
            }
        }
        failing
    }

    /// Whether this attempt is a retry that waits for its reply.
    pub(crate) fn awaits_retry(&self, task: Task, attempt: u32) -> bool {
        let Progress { status, attempts, .. } = self.progress(task);
        status == Status::Sent && attempt == attempts && attempt > 1
    }

    /// Whether the service has executed or rejected a command.
    pub(crate) fn is_decided(&self, task: Task) -> bool {
        matches!(self.progress(task).status, Status::Done | Status::Refused)
    }

    /// When a step has used up its retries, in ms.
    pub(crate) fn gave_up_at(&self) -> Option<u64> {
        self.flags.gave_up_at
    }
}
