//! The state that the entries of a saga add up to.

use crate::stored::{Direction, Entry, Event, EventKind, Mark, Task};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub(super) enum Status {
    #[default]
    Idle,
    /// Waits because its topic is paused.
    Held,
    /// Waits because its win is in doubt.
    Withheld,
    Sent,
    /// Waits before the next attempt.
    Waiting,
    Refused,
    GaveUp,
    Done,
    Skipped,
}

/// Progress of one command.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Progress {
    pub(super) status: Status,
    /// Number of the last attempt.
    pub(super) attempts: u32,
    /// The attempts that were withheld before a service could get them.
    pub(super) unsent: u32,
    /// Errors and timeouts since the start, or since an operator asked for a retry.
    pub(super) failures: u32,
    /// Whether the latest of these failures was a timeout.
    pub(super) has_timed_out: bool,
    /// Time of the first timeout, or of the second error, in ms. A single error is worth no report.
    pub(super) failing_since: Option<u64>,
    /// When the status changed, in ms.
    pub(super) at: u64,
}

impl Progress {
    /// Whether the command has ended without success.
    pub(super) fn is_stuck(self) -> bool {
        matches!(self.status, Status::Refused | Status::GaveUp)
    }
}

/// What has happened to a saga as a whole.
#[derive(Clone, Copy, Default)]
pub(super) struct Flags {
    /// When an operator or the cancellation of its win has begun to undo it, in ms.
    pub(super) aborted_at: Option<u64>,
    pub(super) is_win_cancelled: bool,
    /// Its unit may belong to another user, and no operator has seen that yet.
    pub(super) is_win_expired: bool,
    /// It keeps the replies that still arrive, and waits for an operator.
    pub(super) is_stopped: bool,
    /// When a step has used up its retries, in ms.
    pub(super) gave_up_at: Option<u64>,
}

/// Updates the state of a saga with one of its entries. `progress` has one item for each step and direction.
pub(super) fn apply(progress: &mut [Progress], flags: &mut Flags, entry: &Entry<'_>) {
    match entry {
        Entry::Event(event) => apply_event(progress, flags, event),
        Entry::Mark(_, Mark::WinExpired) => flags.is_win_expired = true,
        Entry::Mark(task, mark) => match (progress.get_mut(task.index()), *mark) {
            (Some(task), Mark::Unsent(count)) => task.unsent = task.unsent.saturating_add(count as u32),
            // Two nodes can run a partition for a moment, and one may have sent what the other has withheld.
            (Some(task), Mark::Answered(_)) => task.unsent = task.unsent.min(task.attempts.saturating_sub(1)),
            (Some(task), Mark::OmittedAttempts(count)) => {
                task.attempts = task.attempts.saturating_add(count as u32);
            }
            _ => {}
        },
    }
}

fn apply_event(progress: &mut [Progress], flags: &mut Flags, event: &Event<'_>) {
    match event.kind {
        EventKind::Aborted => flags.aborted_at = Some(event.at),
        EventKind::WinCancelled => {
            flags.aborted_at = Some(event.at);
            flags.is_win_cancelled = true;
        }
        EventKind::Stopped => flags.is_stopped = true,
        EventKind::Resumed => {
            flags.is_stopped = false;
            flags.is_win_expired = false;
        }
        _ => apply_to_task(progress, event),
    }

    // Only the other reasons for giving up have a text.
    if event.kind == EventKind::GaveUp && event.task.direction == Direction::Execute && event.text.is_empty()
    {
        flags.gave_up_at = Some(event.at);
    }
}

fn apply_to_task(progress: &mut [Progress], event: &Event<'_>) {
    // Once the step is being undone, a late event of its execution changes nothing. It is stored only for the
    // operator.
    let undo = progress.get(Task::compensate(event.task.step).index());
    if event.task.direction == Direction::Execute && undo.is_some_and(|undo| undo.status != Status::Idle) {
        return;
    }

    let Some(task) = progress.get_mut(event.task.index()) else { return };
    task.at = event.at;
    task.status = match event.kind {
        EventKind::Sent => {
            task.attempts = task.attempts.saturating_add(1);
            Status::Sent
        }
        EventKind::Failed | EventKind::TimedOut => {
            task.failures += 1;
            task.has_timed_out = event.kind == EventKind::TimedOut;
            if task.has_timed_out || task.failures > 1 {
                task.failing_since.get_or_insert(event.at);
            }
            Status::Waiting
        }
        EventKind::Retried => {
            task.failures = 0;
            task.has_timed_out = false;
            Status::Idle
        }
        EventKind::Held => Status::Held,
        EventKind::Withheld => Status::Withheld,
        EventKind::Done | EventKind::DoneByOperator => Status::Done,
        EventKind::Refused => Status::Refused,
        EventKind::GaveUp => Status::GaveUp,
        EventKind::Skipped => Status::Skipped,
        EventKind::Aborted | EventKind::WinCancelled | EventKind::Stopped | EventKind::Resumed => task.status,
    };
}
