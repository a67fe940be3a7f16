//! What the fate of its win does to a saga (docs/decisions/0069).

use super::{Saga, progress::Status};
use crate::{
    holds::Holds,
    record::Correlation,
    stored::{EventKind, Mark, Task},
};

/// Reason of the event that stops a saga after a restore.
pub(super) const WIN_LOST: &[u8] = b"the restored log lacks its win. Recover that and retry, or compensate";
/// Reason of the event that stops a saga after an expiry.
pub(crate) const WIN_EXPIRED: &[u8] =
    b"its win has expired, so another user may have the unit. Compensate, or retry if all steps are done";
/// The last error of a saga whose win was cancelled.
pub(crate) const WIN_CANCELLED: &[u8] = b"the win was cancelled";

impl Saga {
    /// The forward command with this correlation id, if it waits for its reply.
    fn find_awaited(&self, command: &Correlation<'_>) -> Option<Task> {
        let task = Task::execute(self.version.step_number(command.step)?);
        self.unanswered().contains(&(task, command.attempt)).then_some(task)
    }

    /// Lets a command wait for news of its win, without a timeout. `is_unsent` says that no service can have
    /// this attempt.
    pub(crate) fn withhold(&mut self, now: u64, command: &Correlation<'_>, is_unsent: bool) {
        let Some(task) = self.find_awaited(command) else { return };
        self.push(now, EventKind::Withheld, task, &[]);
        if is_unsent {
            self.mark(task, Mark::Unsent(1));
        }
    }

    fn withheld_tasks(&self) -> Vec<Task> {
        if self.progress.iter().all(|progress| progress.status != Status::Withheld) {
            return Vec::new();
        }
        self.open_tasks().into_iter().filter(|task| self.progress(*task).status == Status::Withheld).collect()
    }

    /// Whether a command waits for news of the win.
    pub(crate) fn is_withheld(&self) -> bool {
        !self.withheld_tasks().is_empty()
    }

    /// Sends the withheld commands, because the win stays.
    pub(crate) fn follow_kept_win(&mut self, now: u64, holds: &Holds) {
        for task in self.withheld_tasks() {
            self.dispatch(now, task, holds);
        }
    }

    /// Whether its compensation has yet to begin.
    pub(crate) fn can_be_undone(&self) -> bool {
        self.flags.is_stopped || !self.is_failing()
    }

    /// Begins the compensation, also of a saga that is completed or stopped. `by` is who has cancelled.
    pub(crate) fn follow_cancellation(&mut self, now: u64, by: &[u8]) {
        if self.flags.is_stopped {
            self.push(now, EventKind::Resumed, self.current_task(), &[]);
        }
        if !self.is_failing() {
            self.push(now, EventKind::WinCancelled, self.current_task(), by);
        }
    }

    /// Applies the record with which 0.9.0 has withheld the command of a cancelled win.
    pub(crate) fn refuse_command(&mut self, now: u64, command: &Correlation<'_>, is_unsent: bool) {
        let Some(task) = self.find_awaited(command) else { return };
        // A step whose only attempt was refused has had no effect, and needs no compensation.
        let kind = if is_unsent { EventKind::Refused } else { EventKind::GaveUp };
        self.push(now, kind, task, WIN_CANCELLED);
    }

    /// Whether it has steps left, and is neither stopped nor being undone.
    pub(crate) fn goes_forward(&self) -> bool {
        !self.is_failing() && !self.open_tasks().is_empty()
    }

    /// Stops a saga whose win a restore has lost.
    pub(crate) fn follow_loss(&mut self, now: u64) {
        if self.goes_forward() {
            self.push(now, EventKind::Stopped, self.current_task(), WIN_LOST);
        }
    }

    pub(crate) fn knows_of_expiry(&self) -> bool {
        self.flags.is_win_expired
    }

    /// Notes that the win has expired. [`Saga::stop_if_expired`] acts on that.
    pub(crate) fn follow_expiry(&mut self) {
        if self.goes_forward() && !self.knows_of_expiry() {
            self.mark(self.current_task(), Mark::WinExpired);
            self.has_changed = true;
        }
    }

    /// Stops a saga whose win has expired, before its next command and before it completes.
    ///
    /// It first waits for the commands that have left. Their rejection needs no operator, such as that of a
    /// payment that the customer has abandoned.
    pub(crate) fn stop_if_expired(&mut self, now: u64) {
        if !self.flags.is_win_expired || self.flags.is_stopped || self.is_failing() {
            return;
        }
        if self.unanswered().is_empty() || self.is_withheld() {
            self.push(now, EventKind::Stopped, self.current_task(), WIN_EXPIRED);
        }
    }
}
