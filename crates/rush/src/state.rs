//! What the workers and the open pages of a load share.

use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::time::{Duration, Instant};

use crate::order::Press;
use crate::pace::Schedule;
use crate::plan::RushPlan;

/// Interval at which a sleeping worker checks whether the load has stopped.
pub(crate) const STOP_CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// Answers that a user has received, as bits. One byte per user, because there may be millions.
pub(crate) mod answer {
    /// A win was acknowledged.
    pub(crate) const WON: u8 = 1;
    pub(crate) const SOLD_OUT: u8 = 2;
    pub(crate) const WAITLISTED: u8 = 4;
    /// A press ended without a verdict. It may have won.
    pub(crate) const UNKNOWN: u8 = 8;
}

/// State that all workers share.
pub(crate) struct Rush {
    pub(crate) plan: RushPlan,
    pub(crate) schedule: Schedule,
    pub(crate) presses: Vec<Press>,
    /// Number of idempotency keys. 0 if no keys are sent.
    pub(crate) key_count: u16,
    /// Answers of each user, as bits of [`answer`].
    pub(crate) answers: Box<[AtomicU8]>,
    /// Index of the next press.
    next: AtomicUsize,
    /// Time of the last response, in ms since the start.
    last_response: AtomicU64,
    /// Number of workers that still send presses.
    pressing: AtomicUsize,
    /// Whether the load has stopped.
    stopped: AtomicBool,
}

impl Rush {
    pub(crate) fn new(plan: RushPlan, schedule: Schedule, presses: Vec<Press>, key_count: u16) -> Rush {
        Rush {
            answers: (0..plan.users).map(|_| AtomicU8::new(0)).collect(),
            pressing: AtomicUsize::new(plan.connections),
            plan,
            schedule,
            presses,
            key_count,
            next: AtomicUsize::new(0),
            last_response: AtomicU64::new(0),
            stopped: AtomicBool::new(false),
        }
    }

    /// Stops the load. Claims in flight still finish.
    pub(crate) fn stop(&self) {
        self.stopped.store(true, Relaxed);
    }

    pub(crate) fn is_stopped(&self) -> bool {
        self.stopped.load(Relaxed)
    }

    /// Returns whether presses are still sent.
    pub(crate) fn is_pressing(&self) -> bool {
        self.pressing.load(Relaxed) > 0
    }

    /// Returns the answers of a user, as bits of [`answer`].
    pub(crate) fn answer_of(&self, user: u32) -> u8 {
        self.answers[user as usize].load(Relaxed)
    }

    /// Returns whether `--duration` is over.
    pub(crate) fn duration_is_over(&self, now: Instant) -> bool {
        self.plan.duration.is_some_and(|d| now >= self.schedule.opening + d)
    }

    /// Takes the next press. Returns it with the time at which it is due.
    pub(crate) fn next_press(&self) -> Option<(Press, Instant)> {
        let index = self.next.fetch_add(1, Relaxed);
        let press = *self.presses.get(index)?;
        Some((press, self.schedule.due(index)))
    }

    /// Notes that a worker sends no more presses.
    pub(crate) fn end_pressing(&self) {
        self.pressing.fetch_sub(1, Relaxed);
    }

    pub(crate) fn record_response(&self, at: Instant) {
        self.last_response.store(self.ms_since_start(at), Relaxed);
    }

    /// Returns whether any worker has received a response since this time.
    pub(crate) fn has_response_since(&self, at: Instant) -> bool {
        self.last_response.load(Relaxed) >= self.ms_since_start(at)
    }

    fn ms_since_start(&self, at: Instant) -> u64 {
        at.duration_since(self.schedule.start).as_millis() as u64
    }

    pub(crate) fn record_answer(&self, user: u32, answer: u8) {
        let answers = &self.answers[user as usize];
        if answers.load(Relaxed) & answer == 0 {
            answers.fetch_or(answer, Relaxed);
        }
    }
}
