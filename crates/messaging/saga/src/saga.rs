//! The rules of one saga: which commands are open, and what a reply, a timeout or an operator changes.

mod causes;
mod progress;
mod retries;
mod win;

use std::sync::Arc;

use self::progress::{Flags, Progress, Status, apply};
pub(crate) use self::{
    retries::Failing,
    win::{WIN_CANCELLED, WIN_EXPIRED},
};
use crate::{
    Action, SagaState,
    holds::Holds,
    queues::Queues,
    reply::{Outcome, Reply},
    stored::{Direction, Entry, Event, EventKind, Header, Mark, StoredSaga, Task, put_event, put_mark},
    version::Version,
};

/// Reason of the event that marks an unknown outcome.
const UNKNOWN_OUTCOME: &[u8] = b"the outcome is unknown, and the step has no compensation";
/// Reason of the same event for a step that has succeeded.
const LASTING_EFFECT: &[u8] = b"the step is done, and has no compensation";

/// An open command that was sent to a topic, and waits for its reply.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Awaited<'v> {
    pub(crate) task: Task,
    pub(crate) topic: &'v str,
    /// In ms.
    pub(crate) timeout: u64,
    /// In ms.
    pub(crate) sent_at: u64,
}

impl Awaited<'_> {
    /// How long it has waited for its turn so far, in ms.
    pub(crate) fn waited(&self, queues: &Queues) -> u64 {
        queues.timeout_start(self.topic, self.sent_at) - self.sent_at
    }
}

/// The commands that are open now, or how the saga has ended.
enum Stage {
    Open(Vec<Task>),
    Ended(SagaState),
}

/// A saga that is being changed.
pub(crate) struct Saga {
    pub(crate) version: Arc<Version>,
    pub(crate) bytes: Vec<u8>,
    /// Time of the last event, in ms.
    last: u64,
    /// Two for each step, by direction, and two for the built-in step.
    progress: Vec<Progress>,
    flags: Flags,
    /// Whether its state may have changed since it was opened.
    pub(crate) has_changed: bool,
    /// Commands that were sent or held since the saga was opened, in this order.
    pub(crate) dispatched: Vec<(EventKind, Task)>,
    /// When the saga was due before the change, in ms.
    pub(crate) timer: u64,
}

impl Saga {
    /// Starts a saga. `input` is JSON, and `definition` the number of its version in the machine.
    pub(crate) fn new(version: Arc<Version>, definition: u16, now: u64, id: &str, input: &[u8]) -> Saga {
        let mut bytes = StoredSaga::encode(id, input, &version.dictionary);
        let state = SagaState::Running;
        Header { definition, state, step: None, changed: 0, started: now }.write(&mut bytes);
        // It has no timer yet.
        Saga { timer: u64::MAX, ..Saga::open(version, bytes) }
    }

    /// Decodes a saga, and computes its state from its events.
    pub(crate) fn open(version: Arc<Version>, bytes: Vec<u8>) -> Saga {
        let mut saga = Saga {
            progress: vec![Progress::default(); 2 * (version.definition.steps.len() + 1)],
            version,
            bytes,
            last: 0,
            flags: Flags::default(),
            has_changed: false,
            dispatched: Vec::new(),
            timer: u64::MAX,
        };
        saga.replay();
        saga.timer = saga.due_at();
        saga
    }

    /// Computes the state from the bytes.
    fn replay(&mut self) {
        let stored = StoredSaga(&self.bytes);
        self.last = stored.header().started;
        self.progress.fill(Progress::default());
        self.flags = Flags::default();
        for entry in stored.entries() {
            if let Entry::Event(event) = entry {
                self.last = event.at;
            }
            apply(&mut self.progress, &mut self.flags, &entry);
        }
    }

    /// Writes the header. Returns the bytes, and when the saga is due, in ms. `changed` is the offset of the
    /// current record.
    pub(crate) fn close(mut self, changed: u64) -> (Box<[u8]>, u64) {
        let (state, step, due) = self.summary();
        let header = StoredSaga(&self.bytes).header();
        Header { state, step, changed, ..header }.write(&mut self.bytes);
        (self.bytes.into_boxed_slice(), due)
    }

    /// When the saga must be looked at, in ms, apart from the timeouts in [`Queues`]. `u64::MAX` for never.
    fn due_at(&self) -> u64 {
        self.summary().2
    }

    fn push(&mut self, at: u64, kind: EventKind, task: Task, text: &[u8]) {
        let event = Event { at: at.max(self.last), kind, task, text };
        put_event(&mut self.bytes, self.last, &event);
        self.last = event.at;
        self.has_changed = true;
        apply(&mut self.progress, &mut self.flags, &Entry::Event(event));
    }

    fn progress(&self, task: Task) -> Progress {
        self.progress.get(task.index()).copied().unwrap_or_default()
    }

    /// Whether the saga is being undone, or was.
    fn is_failing(&self) -> bool {
        let mut forward = self.progress.iter().step_by(2);
        self.flags.aborted_at.is_some() || forward.any(|step| step.is_stuck())
    }

    /// Whether a step may have had an effect. A timeout and an error are ambiguous.
    fn may_have_effect(&self, step: u8) -> bool {
        let Progress { status, attempts, unsent, .. } = self.progress(Task::execute(step));
        let sent = attempts.saturating_sub(unsent);
        match status {
            Status::Done => true,
            Status::Idle | Status::Skipped => false,
            // An earlier attempt may have been successful.
            Status::Refused => sent > 1,
            _ => sent > 0,
        }
    }

    fn needs_compensation(&self, step: u8) -> bool {
        self.may_have_effect(step) && self.version.topic(Task::compensate(step)).is_some()
    }

    /// Whether an operator must find out what a step has done.
    fn has_unknown_outcome(&self, step: u8) -> bool {
        self.version.lacks_compensation(step)
            && self.progress(Task::compensate(step)).status == Status::GaveUp
    }

    /// Marks the steps that a failing saga leaves behind with an unknown outcome, and cannot undo.
    /// An event records this, so that sagas which have ended under earlier rules stay ended.
    ///
    /// After a cancellation, a step that is done counts too. Its customer would have both goods and refund.
    pub(crate) fn mark_unknown_outcomes(&mut self, now: u64) {
        if !self.is_failing() {
            return;
        }
        for step in 0..self.version.coupon_step() {
            let is_done = self.progress(Task::execute(step)).status == Status::Done;
            let is_marked = self.progress(Task::compensate(step)).status != Status::Idle;
            if !self.version.lacks_compensation(step) || !self.may_have_effect(step) || is_marked {
                continue;
            }

            if !is_done {
                self.push(now, EventKind::GaveUp, Task::compensate(step), UNKNOWN_OUTCOME);
            } else if self.flags.is_win_cancelled {
                self.push(now, EventKind::GaveUp, Task::compensate(step), LASTING_EFFECT);
            }
        }
    }

    /// The tasks that the saga waits for now, or how it has ended.
    fn stage(&self) -> Stage {
        if self.is_failing() {
            return self.compensating_stage();
        }

        for stage in &self.version.stages {
            let tasks = stage.clone().map(Task::execute);
            let open = Vec::from_iter(tasks.filter(|task| self.is_open(*task)));
            if !open.is_empty() {
                return Stage::Open(open);
            }
        }
        Stage::Ended(SagaState::Completed)
    }

    /// Undoes the stages backwards, then the coupon.
    fn compensating_stage(&self) -> Stage {
        for stage in self.version.stages.iter().rev() {
            let tasks = stage.clone().filter(|step| self.needs_compensation(*step)).map(Task::compensate);
            let open = Vec::from_iter(tasks.filter(|task| self.is_open(*task)));
            if !open.is_empty() {
                return Stage::Open(open);
            }
        }

        let coupon = Task::compensate(self.version.coupon_step());
        if self.version.definition.cancels_coupon && self.is_open(coupon) {
            return Stage::Open(vec![coupon]);
        }

        // Last and one at a time, so that an operator resolves only the step that the saga names.
        match (0..coupon.step).find(|step| self.has_unknown_outcome(*step)) {
            Some(step) => Stage::Open(vec![Task::compensate(step)]),
            None => Stage::Ended(SagaState::Compensated),
        }
    }

    fn is_open(&self, task: Task) -> bool {
        !matches!(self.progress(task).status, Status::Done | Status::Skipped)
    }

    pub(crate) fn state(&self) -> SagaState {
        self.summary().0
    }

    /// Notes an outcome for the saga's topic, if the record at `offset` has led to one. Returns whether it
    /// has.
    pub(crate) fn mark_outcome(&mut self, offset: u64) -> bool {
        if self.version.definition.outcome.is_none() {
            return false;
        }
        // The header still has the state from before the record.
        let state = self.state();
        let is_new = state != StoredSaga(&self.bytes).header().state;
        let has_outcome = is_new && (state.is_final() || state == SagaState::NeedsAttention);
        if has_outcome {
            self.mark(self.current_task(), Mark::Outcome(offset));
        }
        has_outcome
    }

    /// State, first open step, and when the saga must be looked at.
    fn summary(&self) -> (SagaState, Option<u8>, u64) {
        if self.flags.is_stopped {
            return (SagaState::NeedsAttention, None, u64::MAX);
        }

        let open = match self.stage() {
            Stage::Ended(state) => {
                return (state, None, self.last.saturating_add(self.version.definition.keep.ms()));
            }
            Stage::Open(open) => open,
        };
        let is_stuck = |task: &Task| self.progress(*task).is_stuck();
        let state = match open[0].direction {
            Direction::Compensate if open.iter().any(is_stuck) => SagaState::NeedsAttention,
            Direction::Compensate => SagaState::Compensating,
            Direction::Execute if open.iter().any(|t| self.progress(*t).failures > 0) => SagaState::Retrying,
            Direction::Execute => SagaState::Running,
        };
        let unqueued = open.iter().filter(|task| self.as_awaited(&self.version, **task).is_none());
        let due = unqueued.map(|task| self.due(*task)).min().unwrap_or(u64::MAX);
        (state, Some(open[0].step), due)
    }

    /// The commands that may be sent now.
    fn open_tasks(&self) -> Vec<Task> {
        if self.flags.is_stopped { Vec::new() } else { self.tasks_of_stage() }
    }

    fn tasks_of_stage(&self) -> Vec<Task> {
        match self.stage() {
            Stage::Open(open) => open,
            Stage::Ended(_) => Vec::new(),
        }
    }

    /// The command to which an event of the whole saga belongs: the first open one, or else the last step.
    fn current_task(&self) -> Task {
        let last = Task::execute(self.version.coupon_step() - 1);
        self.tasks_of_stage().first().copied().unwrap_or(last)
    }

    /// Open commands that were sent, with the number of their last attempt.
    pub(crate) fn unanswered(&self) -> Vec<(Task, u32)> {
        let open = self.open_tasks().into_iter().map(|task| (task, self.progress(task)));
        open.filter(|(_, p)| p.status == Status::Sent).map(|(task, p)| (task, p.attempts)).collect()
    }

    /// The commands that are in [`Queues`]. `version` is the saga's own, and lets it change while they exist.
    pub(crate) fn awaited<'v>(&self, version: &'v Version) -> Vec<Awaited<'v>> {
        self.open_tasks().into_iter().filter_map(|task| self.as_awaited(version, task)).collect()
    }

    fn as_awaited<'v>(&self, version: &'v Version, task: Task) -> Option<Awaited<'v>> {
        let Progress { status, at: sent_at, .. } = self.progress(task);
        let topic = version.topic(task).filter(|_| status == Status::Sent)?;
        Some(Awaited { task, topic, timeout: version.timeout(task), sent_at })
    }

    pub(crate) fn mark(&mut self, task: Task, mark: Mark) {
        put_mark(&mut self.bytes, task, mark);
        apply(&mut self.progress, &mut self.flags, &Entry::Mark(task, mark));
    }

    /// When an attempt was sent, unless it has had a reply.
    ///
    /// A service that crashes at one command can repeat its earlier replies for ever. That is no progress.
    pub(crate) fn unanswered_since(&self, task: Task, attempt: u32) -> Option<u64> {
        let stored = StoredSaga(&self.bytes);
        let mark = Entry::Mark(task, Mark::Answered(attempt.into()));
        if self.is_done_at_once(task) || stored.entries().any(|entry| entry == mark) {
            return None;
        }
        stored.sent_at(task, attempt)
    }

    /// Notes that an attempt has had a reply. The usual one needs no mark.
    pub(crate) fn mark_answered(&mut self, task: Task, attempt: u32) {
        if self.is_done_at_once(task) {
            return;
        }
        let unsent = self.progress(task).unsent;
        self.mark(task, Mark::Answered(attempt.into()));
        // A step that has left after all may need its compensation.
        self.has_changed |= self.progress(task).unsent != unsent;
    }

    fn is_done_at_once(&self, task: Task) -> bool {
        matches!(self.progress(task), Progress { status: Status::Done, attempts: 1, .. })
    }

    /// How long it has taken so far, in ms, apart from waiting for a busy or a broken service. An abort can
    /// come weeks after its completion, so the time begins again there.
    pub(crate) fn duration(&self, now: u64, queues: &Queues) -> u64 {
        let since = self.flags.aborted_at.unwrap_or(StoredSaga(&self.bytes).header().started);
        now.saturating_sub(since)
            .saturating_sub(self.waited(queues))
            .saturating_sub(self.waited_for_services(now))
    }

    /// How long its commands have waited for their turn, in ms.
    fn waited(&self, queues: &Queues) -> u64 {
        let earlier = StoredSaga(&self.bytes).entries().map(|entry| match entry {
            Entry::Mark(_, Mark::Waited(ms)) => ms,
            _ => 0,
        });
        let current = self.awaited(&self.version).iter().map(|command| command.waited(queues)).max();
        earlier.chain(current).fold(0, u64::saturating_add)
    }

    /// Number of the last attempt of a command.
    pub(crate) fn attempts(&self, task: Task) -> u32 {
        self.progress(task).attempts
    }

    /// Identifies an attempt of a command.
    pub(crate) fn correlation(&self, task: Task, attempt: u32) -> String {
        let id = StoredSaga(&self.bytes).id();
        let step = self.version.step_name(task.step);
        format!("{id}/{step}/{}/{attempt}", task.direction.name())
    }

    /// Open commands that wait because their topic is paused.
    pub(crate) fn held_tasks(&self, topic: &str) -> Vec<Task> {
        let is_held =
            |t: &Task| self.progress(*t).status == Status::Held && self.version.topic(*t) == Some(topic);
        self.open_tasks().into_iter().filter(is_held).collect()
    }

    /// Sends the commands of a new stage.
    pub(crate) fn proceed(&mut self, now: u64, holds: &Holds) {
        for task in self.open_tasks() {
            if self.progress(task).status == Status::Idle {
                self.dispatch(now, task, holds);
            }
        }
    }

    /// Sends a command, or holds it while its topic is paused.
    pub(crate) fn dispatch(&mut self, now: u64, task: Task, holds: &Holds) {
        let is_paused = self.version.topic(task).is_some_and(|topic| holds.is_paused(topic));
        let kind = if is_paused { EventKind::Held } else { EventKind::Sent };
        self.push(now, kind, task, &[]);
        self.dispatched.push((kind, task));
        self.shorten_history(task);
    }

    /// Applies a service's reply to one attempt of a command. `task` names the step and the direction.
    /// Replies to commands that are not open change no state.
    pub(crate) fn reply(&mut self, now: u64, task: Task, attempt: u32, reply: &Reply<'_>) {
        let Progress { status, attempts, .. } = self.progress(task);
        // No such attempt was sent.
        if attempt == 0 || attempt > attempts {
            return;
        }
        // An operator must find out what this step has done, so the reply is only stored for them.
        if self.has_unknown_outcome(task.step) {
            return self.keep_late_reply(now, task, reply);
        }
        if !self.tasks_of_stage().contains(&task) {
            return;
        }

        let is_awaited = status == Status::Sent && attempt == attempts;
        // NestJS sends a last, empty reply when a handler ends. That must not turn an earlier failure into a
        // success.
        if reply.is_end_of_stream() && !is_awaited {
            return;
        }

        match &reply.outcome(self.version.reply_rules(task)) {
            Outcome::Done(reply) => self.push(now, EventKind::Done, task, reply),
            Outcome::Refused(_) if status == Status::Refused => {}
            Outcome::Refused(reason) => self.push(now, EventKind::Refused, task, reason.as_bytes()),
            // Errors of earlier attempts have already led to a retry.
            Outcome::Failed(reason) if is_awaited => {
                self.fail(now, EventKind::Failed, task, reason.as_bytes());
            }
            Outcome::Failed(_) => {}
        }
    }

    /// Keeps the first late reply of each kind for the operator.
    fn keep_late_reply(&mut self, now: u64, task: Task, reply: &Reply<'_>) {
        let outcome = reply.outcome(self.version.reply_rules(task));
        let (kind, text) = match &outcome {
            Outcome::Done(reply) => (EventKind::Done, &**reply),
            Outcome::Refused(reason) => (EventKind::Refused, reason.as_bytes()),
            Outcome::Failed(reason) => (EventKind::Failed, reason.as_bytes()),
        };
        let stored = StoredSaga(&self.bytes);
        let is_reply = |kind| matches!(kind, EventKind::Done | EventKind::Refused | EventKind::Failed);
        let follows_value = reply.is_end_of_stream()
            && stored.events().any(|event| event.task == task && is_reply(event.kind));
        if !follows_value && stored.late_replies(task.step).all(|event| event.kind != kind) {
            self.push(now, kind, task, text);
        }
    }

    /// Applies an operator's action. A compensation aborts the saga unless it is already being undone. The
    /// other actions apply to each open command. `operator` is stored in the events.
    pub(crate) fn act(&mut self, now: u64, action: Action, operator: &[u8]) {
        if self.flags.is_stopped {
            if !matches!(action, Action::Retry | Action::Compensate) {
                return;
            }
            self.push(now, EventKind::Resumed, self.current_task(), operator);
        }

        let kind = match action {
            Action::Retry => EventKind::Retried,
            Action::Skip => EventKind::Skipped,
            Action::Done => EventKind::DoneByOperator,
            Action::Compensate => {
                if !self.is_failing() {
                    let (_, current_step, ..) = self.summary();
                    let step = current_step.unwrap_or(self.version.coupon_step());
                    self.push(now, EventKind::Aborted, Task::execute(step), operator);
                }
                return;
            }
        };

        for task in self.open_tasks() {
            // A step with an unknown outcome has no command that could be sent again.
            let is_impossible_retry = action == Action::Retry && self.has_unknown_outcome(task.step);
            if !is_impossible_retry {
                self.push(now, kind, task, operator);
            }
        }
    }
}
