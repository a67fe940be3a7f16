//! The rules of one saga: which commands are open, and what a reply, a timeout or an operator changes.

use std::{ops::Range, sync::Arc};

use crate::{
    Action, Definition, SagaState,
    definition::COUPON_STEP,
    holds::Holds,
    queues::Queues,
    record::Correlation,
    reply::{Outcome, Reply},
    reply_rules::{DEFAULT_RULES, ReplyRules},
    stored::{Direction, Entry, Event, EventKind, Header, Mark, StoredSaga, Task, put_event, put_mark},
};

/// How long the built-in step for the coupon may take, in ms.
const COUPON_TIMEOUT_MS: u64 = 30_000;
/// How often the built-in step is repeated.
const COUPON_RETRIES: u32 = 100;
/// Delay before the first retry after an error, in ms. It doubles with each further one.
const FIRST_BACKOFF_MS: u64 = 1_000;
/// Reason of the event that stops a saga.
const WIN_LOST: &[u8] = b"the restored log lacks its win. Recover that and retry, or compensate";
/// Longest delay between two attempts, in ms.
const MAX_BACKOFF_MS: u64 = 60_000;
/// Reason of the event that marks an unknown outcome.
const UNKNOWN_OUTCOME: &[u8] = b"the outcome is unknown, and the step has no compensation";
/// Reason of the event that ends a saga because of its win.
const WIN_CANCELLED: &[u8] = b"the win was cancelled";

/// A definition with what is computed from it.
#[derive(Clone, Debug)]
pub(crate) struct Version {
    pub(crate) definition: Definition,
    pub(crate) stages: Vec<Range<u8>>,
    /// Two for each step, by direction.
    reply_rules: Vec<ReplyRules>,
    /// When the first version of the saga was defined, in ms.
    pub(crate) since: u64,
    /// The input of the first saga. Later inputs are similar, so they are compressed with it.
    pub(crate) dictionary: Vec<u8>,
}

impl Version {
    pub(crate) fn new(definition: Definition, since: u64, dictionary: Vec<u8>) -> Version {
        let reply_rules = definition.steps.iter().flat_map(|step| definition.reply_rules(step)).collect();
        Version { stages: definition.stages(), reply_rules, definition, since, dictionary }
    }

    fn coupon_step(&self) -> u8 {
        self.definition.steps.len() as u8
    }

    /// Name of a step.
    pub(crate) fn step_name(&self, step: u8) -> &str {
        self.definition.steps.get(usize::from(step)).map_or(COUPON_STEP, |step| &step.name)
    }

    /// Number of a step.
    pub(crate) fn step_number(&self, name: &str) -> Option<u8> {
        if name == COUPON_STEP {
            return Some(self.coupon_step());
        }
        self.definition.steps.iter().position(|step| &*step.name == name).map(|i| i as u8)
    }

    /// The topic of a command. `None` for the built-in step.
    pub(crate) fn topic(&self, task: Task) -> Option<&str> {
        let step = self.definition.steps.get(usize::from(task.step))?;
        match task.direction {
            Direction::Execute => Some(&step.command),
            Direction::Compensate => step.compensation_topic(),
        }
    }

    /// Whether a step neither has a compensation nor declares that it needs none.
    pub(crate) fn lacks_compensation(&self, step: u8) -> bool {
        self.definition.steps.get(usize::from(step)).is_some_and(|step| step.compensate.is_none())
    }

    /// How the service replies to a command. The built-in step has the default rules.
    pub(crate) fn reply_rules(&self, task: Task) -> &ReplyRules {
        self.reply_rules.get(index(task)).unwrap_or(&DEFAULT_RULES)
    }

    /// Timeout in ms, and number of retries.
    fn patience(&self, task: Task) -> (u64, u32) {
        match self.definition.steps.get(usize::from(task.step)) {
            None => (COUPON_TIMEOUT_MS, COUPON_RETRIES),
            Some(step) if task.direction == Direction::Execute => (step.timeout.ms(), step.retries),
            Some(step) => (step.timeout.ms(), step.compensate_retries),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
enum Status {
    #[default]
    Idle,
    Held,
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
struct Progress {
    status: Status,
    /// How often the command was sent.
    attempts: u32,
    /// Errors and timeouts since the start, or since an operator asked for a retry.
    failures: u32,
    /// Whether the latest of these failures was a timeout.
    has_timed_out: bool,
    /// When the status changed, in ms.
    at: u64,
}

/// What has happened to a saga as a whole.
#[derive(Clone, Copy, Default)]
struct Flags {
    is_aborted: bool,
    /// It keeps the replies that still arrive, and waits for an operator.
    is_stopped: bool,
}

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
    /// Whether an event was added since the saga was opened.
    pub(crate) has_new_events: bool,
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
        let mut progress = vec![Progress::default(); 2 * (version.definition.steps.len() + 1)];
        let mut last = StoredSaga(&bytes).header().started;
        let mut flags = Flags::default();
        for event in StoredSaga(&bytes).events() {
            last = event.at;
            apply(&mut progress, &mut flags, &event);
        }

        let mut saga = Saga {
            version,
            bytes,
            last,
            progress,
            flags,
            has_new_events: false,
            dispatched: Vec::new(),
            timer: u64::MAX,
        };
        saga.timer = saga.due_at();
        saga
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
        self.has_new_events = true;
        apply(&mut self.progress, &mut self.flags, &event);
    }

    fn progress(&self, task: Task) -> Progress {
        self.progress.get(index(task)).copied().unwrap_or_default()
    }

    /// Whether the saga is being undone, or was.
    fn is_failing(&self) -> bool {
        let forward = self.progress.iter().step_by(2);
        self.flags.is_aborted
            || forward.into_iter().any(|p| matches!(p.status, Status::Refused | Status::GaveUp))
    }

    /// Whether a step may have had an effect. A timeout and an error are ambiguous.
    fn may_have_effect(&self, step: u8) -> bool {
        let task = Task { step, direction: Direction::Execute };
        let Progress { status, attempts, .. } = self.progress(task);
        match status {
            Status::Done => true,
            Status::Idle | Status::Skipped => false,
            // An earlier attempt may have been successful.
            Status::Refused => attempts > 1,
            _ => attempts > 0,
        }
    }

    fn needs_compensation(&self, step: u8) -> bool {
        self.may_have_effect(step) && self.version.topic(compensation(step)).is_some()
    }

    /// Whether an operator must find out what a step has done.
    fn has_unknown_outcome(&self, step: u8) -> bool {
        self.version.lacks_compensation(step) && self.progress(compensation(step)).status == Status::GaveUp
    }

    /// Marks the steps that a failing saga leaves behind with an unknown outcome, and cannot undo.
    /// An event records this, so that sagas which have ended under earlier rules stay ended.
    pub(crate) fn mark_unknown_outcomes(&mut self, now: u64) {
        if !self.is_failing() {
            return;
        }
        for step in 0..self.version.coupon_step() {
            let is_done = self.progress(Task { step, direction: Direction::Execute }).status == Status::Done;
            let is_marked = self.progress(compensation(step)).status != Status::Idle;
            if self.version.lacks_compensation(step) && self.may_have_effect(step) && !is_done && !is_marked {
                self.push(now, EventKind::GaveUp, compensation(step), UNKNOWN_OUTCOME);
            }
        }
    }

    /// The tasks that the saga waits for now, or how it has ended.
    fn stage(&self) -> Stage {
        if self.is_failing() {
            return self.compensating_stage();
        }

        for stage in &self.version.stages {
            let tasks = stage.clone().map(|step| Task { step, direction: Direction::Execute });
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
            let tasks = stage.clone().filter(|step| self.needs_compensation(*step)).map(compensation);
            let open = Vec::from_iter(tasks.filter(|task| self.is_open(*task)));
            if !open.is_empty() {
                return Stage::Open(open);
            }
        }

        let coupon = compensation(self.version.coupon_step());
        if self.version.definition.cancels_coupon && self.is_open(coupon) {
            return Stage::Open(vec![coupon]);
        }

        // Last and one at a time, so that an operator resolves only the step that the saga names.
        match (0..coupon.step).find(|step| self.has_unknown_outcome(*step)) {
            Some(step) => Stage::Open(vec![compensation(step)]),
            None => Stage::Ended(SagaState::Compensated),
        }
    }

    fn is_open(&self, task: Task) -> bool {
        !matches!(self.progress(task).status, Status::Done | Status::Skipped)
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
        let is_stuck = |t: &Task| matches!(self.progress(*t).status, Status::Refused | Status::GaveUp);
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

    /// When an open command is repeated, or times out unless it waits for its turn. In ms.
    fn due(&self, task: Task) -> u64 {
        let Progress { status, failures, at, .. } = self.progress(task);
        match status {
            Status::Sent => at.saturating_add(self.version.patience(task).0),
            Status::Waiting => {
                let doubled = FIRST_BACKOFF_MS << failures.saturating_sub(1).min(10);
                at.saturating_add(doubled.min(MAX_BACKOFF_MS))
            }
            _ => u64::MAX,
        }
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
        Some(Awaited { task, topic, timeout: version.patience(task).0, sent_at })
    }

    /// Whether the previous attempt of a command has timed out.
    pub(crate) fn has_timed_out(&self, task: Task) -> bool {
        self.progress(task).has_timed_out
    }

    pub(crate) fn mark(&mut self, task: Task, mark: Mark) {
        put_mark(&mut self.bytes, task, mark);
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
        let mut attempts =
            stored.events().filter(|event| event.task == task && event.kind == EventKind::Sent);
        Some(attempts.nth(attempt.checked_sub(1)? as usize)?.at)
    }

    /// Notes that an attempt has had a reply. The usual one needs no mark.
    pub(crate) fn mark_answered(&mut self, task: Task, attempt: u32) {
        if !self.is_done_at_once(task) {
            self.mark(task, Mark::Answered(attempt.into()));
        }
    }

    fn is_done_at_once(&self, task: Task) -> bool {
        matches!(self.progress(task), Progress { status: Status::Done, attempts: 1, .. })
    }

    /// How long its commands have waited for their turn, in ms.
    pub(crate) fn waited(&self, queues: &Queues) -> u64 {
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

    fn fail(&mut self, now: u64, kind: EventKind, task: Task, reason: &[u8]) {
        self.push(now, kind, task, reason);
        if self.progress(task).failures > self.version.patience(task).1 {
            self.push(now, EventKind::GaveUp, task, &[]);
        }
    }

    /// Stops a saga whose win a restore has lost, unless it has ended or is being undone.
    pub(crate) fn stop(&mut self, now: u64) {
        if let Some(task) = self.open_tasks().first()
            && !self.is_failing()
        {
            self.push(now, EventKind::Stopped, *task, WIN_LOST);
        }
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
            if self.progress(task).status == Status::GaveUp {
                // The other commands may not be open any more. If they are, their time is still up.
                return;
            }
            self.dispatch(now, task, holds);
        }
    }

    /// Begins the compensation, because the runtime has withheld this command. If the command is not open any
    /// more, the saga has ended, is being undone, or is checked again before its next command.
    pub(crate) fn follow_cancellation(&mut self, now: u64, command: &Correlation<'_>, is_unsent: bool) {
        let Some(step) = self.version.step_number(command.step) else { return };
        let task = Task { step, direction: Direction::Execute };
        if self.unanswered().contains(&(task, command.attempt)) {
            // A step whose only attempt was refused has had no effect, and needs no compensation.
            let kind = if is_unsent { EventKind::Refused } else { EventKind::GaveUp };
            self.push(now, kind, task, WIN_CANCELLED);
        }
    }

    /// Applies an operator's action. A compensation aborts the saga unless it is already being undone. The
    /// other actions apply to each open command. `operator` is stored in the events.
    pub(crate) fn act(&mut self, now: u64, action: Action, operator: &[u8]) {
        if self.flags.is_stopped {
            if !matches!(action, Action::Retry | Action::Compensate) {
                return;
            }
            let last = Task { step: self.version.coupon_step() - 1, direction: Direction::Execute };
            let task = self.tasks_of_stage().first().copied().unwrap_or(last);
            self.push(now, EventKind::Resumed, task, operator);
        }

        let kind = match action {
            Action::Retry => EventKind::Retried,
            Action::Skip => EventKind::Skipped,
            Action::Done => EventKind::DoneByOperator,
            Action::Compensate => {
                if !self.is_failing() {
                    let (_, current_step, ..) = self.summary();
                    let step = current_step.unwrap_or(self.version.coupon_step());
                    self.push(
                        now,
                        EventKind::Aborted,
                        Task { step, direction: Direction::Execute },
                        operator,
                    );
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

fn compensation(step: u8) -> Task {
    Task { step, direction: Direction::Compensate }
}

fn index(task: Task) -> usize {
    usize::from(task.step) * 2 + task.direction as usize
}

/// Updates the state of a saga with one of its events. `progress` has one entry for each step and direction.
fn apply(progress: &mut [Progress], flags: &mut Flags, event: &Event<'_>) {
    match event.kind {
        EventKind::Aborted => flags.is_aborted = true,
        EventKind::Stopped => flags.is_stopped = true,
        EventKind::Resumed => flags.is_stopped = false,
        _ => apply_to_task(progress, event),
    }
}

fn apply_to_task(progress: &mut [Progress], event: &Event<'_>) {
    // Once the step is being undone, a late event of its execution changes nothing. It is stored only for the
    // operator.
    let undo = progress.get(index(compensation(event.task.step)));
    if event.task.direction == Direction::Execute && undo.is_some_and(|undo| undo.status != Status::Idle) {
        return;
    }

    let Some(task) = progress.get_mut(index(event.task)) else { return };
    task.at = event.at;
    task.status = match event.kind {
        EventKind::Sent => {
            task.attempts += 1;
            Status::Sent
        }
        EventKind::Failed | EventKind::TimedOut => {
            task.failures += 1;
            task.has_timed_out = event.kind == EventKind::TimedOut;
            Status::Waiting
        }
        EventKind::Retried => {
            task.failures = 0;
            task.has_timed_out = false;
            Status::Idle
        }
        EventKind::Held => Status::Held,
        EventKind::Done | EventKind::DoneByOperator => Status::Done,
        EventKind::Refused => Status::Refused,
        EventKind::GaveUp => Status::GaveUp,
        EventKind::Skipped => Status::Skipped,
        EventKind::Aborted | EventKind::Stopped | EventKind::Resumed => task.status,
    };
}
