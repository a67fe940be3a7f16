//! All sagas of one partition of `dibs.sagas`.

use std::{collections::BTreeSet, ops::RangeInclusive, sync::Arc};

use dibs_client::batch::Record;

use crate::{
    Command, Definition, LogRecord,
    definition::MAX_STEPS,
    failures::{Failures, RETRIES_PER_SUCCESS},
    holds::Holds,
    queues::{FirstReply, QueuedCommand, Queues},
    record::{Correlation, Input, WinNews},
    reply::{Reply, RulesVersion},
    reply_times::{self, ReplyTimes},
    saga::{Awaited, Failing, Saga},
    stored::{EventKind, Mark, StoredSaga, Task},
    table::Table,
    version::Version,
    wins::Wins,
};

/// Maximum number of sagas that one record changes because of their timeouts. The others follow with the next
/// record.
const SAGAS_PER_TICK: usize = 1_000;
/// Sizes of inputs that are useful as a dictionary for the others, in bytes.
const DICTIONARY_BYTES: RangeInclusive<usize> = 32..=4_096;

/// The state of one partition. The same records give the same state and the same commands on every node.
#[derive(Default)]
pub struct Machine {
    /// All versions of all sagas, in the order in which they were defined.
    pub(crate) versions: Vec<Arc<Version>>,
    pub(crate) table: Table,
    /// When sagas must be looked at, apart from the timeouts in `queues`.
    pub(crate) timers: BTreeSet<Timer>,
    pub(crate) queues: Queues,
    pub(crate) reply_times: ReplyTimes,
    pub(crate) holds: Holds,
    pub(crate) failures: Failures,
    pub(crate) wins: Wins,
    pub(crate) rules: RulesVersion,
    /// Offset after the last record.
    pub(crate) next_offset: u64,
    /// The latest timestamp of a record, in ms. Time never goes back.
    pub(crate) now: u64,
}

/// A time in ms, in two parts, and a number in the table. Three small numbers need less memory than a large
/// one and a small one.
pub(crate) type Timer = (u32, u32, u32);

fn timer(due: u64, row: u32) -> Timer {
    ((due >> 32) as u32, due as u32, row)
}

fn due_of((high, low, _): &Timer) -> u64 {
    u64::from(*high) << 32 | u64::from(*low)
}

fn queued(command: &Awaited<'_>, row: u32) -> QueuedCommand {
    QueuedCommand { sent_at: command.sent_at, row, step: command.task.step }
}

/// What the indexes of the machine have of one saga.
#[derive(Default)]
struct Indexed<'v> {
    awaited: Vec<Awaited<'v>>,
    failing: Vec<Failing<'v>>,
    gave_up_at: Option<u64>,
}

impl<'v> Indexed<'v> {
    /// `version` is the saga's own, and lets it change while the result exists.
    fn of(saga: &Saga, version: &'v Version) -> Indexed<'v> {
        Indexed {
            awaited: saga.awaited(version),
            failing: saga.failing(version),
            gave_up_at: saga.gave_up_at(),
        }
    }
}

/// Where the commands go. `None` on a node that does not run the partition.
type Out<'a> = Option<&'a mut Vec<Command>>;

impl Machine {
    /// Applies a record. Adds the commands that it causes to `out`, if given. Skips records that were applied
    /// before.
    pub fn apply(&mut self, record: &Record<'_>, out: Option<&mut Vec<Command>>) {
        if record.offset < self.next_offset {
            return;
        }
        self.next_offset = record.offset + 1;
        self.now = self.now.max(u64::try_from(record.timestamp).unwrap_or(0));
        match Input::parse(record) {
            None => {}
            Some(Input::Define(definition)) => self.define(*definition),
            Some(Input::Start { saga, id, input }) => self.start(saga, id, input, out),
            Some(Input::Win { id, news }) => self.follow_news(id, news, out),
            Some(Input::Upgrade { rules, since }) => self.upgrade(rules, since),
            Some(Input::Tick(replies)) => self.tick(replies, out),
            Some(Input::Pause(topic)) => self.holds.pause(topic),
            Some(Input::Resume(topic)) => self.holds.resume(topic, self.now),
            Some(Input::Act { action, id, operator }) => {
                if let Some(row) = self.table.find(id) {
                    self.change(row, out, |saga, machine| saga.act(machine.now, action, operator));
                }
            }
            Some(Input::Replace { place, text }) => self.replace_text(place, text),
            Some(Input::Reply(correlation)) => self.reply(&correlation, record, out),
        }
    }

    /// Whether the partition needs a [`LogRecord::upgrade`](crate::LogRecord::upgrade).
    pub fn needs_upgrade(&self) -> bool {
        self.rules < RulesVersion::LATEST
    }

    /// Offset after the last applied record.
    pub fn next_offset(&self) -> u64 {
        self.next_offset
    }

    /// Continues at an offset whose earlier records do not exist, for example because they are transaction
    /// markers.
    pub fn skip_to(&mut self, offset: u64) {
        self.next_offset = self.next_offset.max(offset);
    }

    /// When the machine needs the next [`LogRecord::tick`](crate::LogRecord::tick), in ms. `None` if nothing
    /// waits.
    pub fn due(&self) -> Option<u64> {
        [self.due_without_probes(), self.failures.probe_due()].into_iter().flatten().min()
    }

    /// The same, apart from the probes, which recur for as long as a service is broken.
    pub(crate) fn due_without_probes(&self) -> Option<u64> {
        [self.next_timer().map(|(due, _)| due), self.holds.due()].into_iter().flatten().min()
    }

    /// The tick for this machine at `now`, in ms. It names the commands that still wait for their turn. The
    /// commands of all partitions share their topics, so the replies in the `others` count too.
    pub fn next_tick<'m>(&'m self, now: u64, others: impl Iterator<Item = &'m Machine>) -> LogRecord {
        let partitions = Vec::from_iter(others.chain([self]).map(|machine| &machine.reply_times));
        let timeout_start = |topic: &str, sent_at| reply_times::timeout_start(&partitions, topic, sent_at);
        LogRecord::tick_after(&self.queues.find_restarts(now, timeout_start))
    }

    /// When the next saga must be looked at, and its number.
    fn next_timer(&self) -> Option<(u64, u32)> {
        let timer = self.timers.first().map(|timer| (due_of(timer), timer.2));
        timer.into_iter().chain(self.queues.next_due()).min()
    }

    /// Number of sagas, including finished ones that are still kept.
    pub fn len(&self) -> usize {
        self.table.rows.len() - self.table.free.len()
    }

    /// Size of all sagas, in bytes.
    pub fn size(&self) -> usize {
        self.table.rows.iter().map(|bytes| bytes.len()).sum()
    }

    /// Whether there are no sagas.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The newest version of a saga.
    pub fn definition(&self, name: &str) -> Option<&Definition> {
        self.newest(name).map(|i| &self.versions[i].definition)
    }

    /// When the first version of a saga was defined, in ms.
    pub fn defined_at(&self, name: &str) -> Option<u64> {
        self.newest(name).map(|i| self.versions[i].since)
    }

    fn newest(&self, name: &str) -> Option<usize> {
        self.versions.iter().rposition(|version| &*version.definition.name == name)
    }

    /// Commands and outcomes that may not have been sent, because they were caused by records at `offset` or
    /// later. For a node that takes over the partition.
    pub fn unanswered_since(&self, offset: u64, out: &mut Vec<Command>) {
        for bytes in self.table.rows.iter().filter(|bytes| !bytes.is_empty()) {
            let header = StoredSaga(bytes).header();
            if header.changed < offset {
                continue;
            }

            // An outcome has the saga as it was then, so that its id always has the same content.
            let outcomes = StoredSaga(bytes).outcomes().into_iter().filter(|(at, _)| *at >= offset);
            out.extend(outcomes.filter_map(|(at, earlier)| Command::outcome(&self.open(earlier), at)));

            if !header.state.is_final() {
                let saga = self.open(bytes);
                let tasks = saga.unanswered().into_iter();
                out.extend(tasks.map(|(task, attempt)| Command::new(&saga, task, attempt, header.changed)));
            }
        }
    }

    /// Whether a command is still open. A command that could not be sent for some time may be out of date.
    pub fn is_open(&self, command: &Command) -> bool {
        if command.is_outcome() {
            return true;
        }
        let Some(row) = self.table.find(&command.saga) else { return false };
        let saga = self.open(self.table.get(row));
        let mut open = saga.unanswered().into_iter();
        open.any(|(task, attempt)| saga.correlation(task, attempt) == command.correlation)
    }

    /// Decodes a saga.
    pub(crate) fn open(&self, bytes: &[u8]) -> Saga {
        let definition = StoredSaga(bytes).header().definition;
        // Room for the usual new events.
        let mut copy = Vec::with_capacity(bytes.len() + 64);
        copy.extend_from_slice(bytes);
        Saga::open(self.versions[usize::from(definition)].clone(), copy)
    }

    /// The JSON that a saga started with.
    pub(crate) fn input_of(&self, saga: StoredSaga<'_>) -> Vec<u8> {
        saga.input(&self.versions[usize::from(saga.header().definition)].dictionary)
    }

    fn upgrade(&mut self, rules: RulesVersion, since: Option<u64>) {
        self.rules = self.rules.max(rules);
        if self.rules >= RulesVersion::V6 {
            self.wins.followed_since.get_or_insert(since.unwrap_or(self.now));
        }
    }

    fn define(&mut self, definition: Definition) {
        let newest = self.newest(&definition.name).map(|i| self.versions[i].clone());
        let is_new = newest.as_ref().is_none_or(|newest| newest.definition.version < definition.version);
        let is_valid = (1..=MAX_STEPS).contains(&definition.steps.len());
        if !is_new || !is_valid || self.versions.len() >= usize::from(u16::MAX) {
            return;
        }
        let since = newest.as_ref().map_or(self.now, |newest| newest.since);
        let dictionary = newest.map(|newest| newest.dictionary.clone()).unwrap_or_default();
        self.versions.push(Arc::new(Version::new(definition, since, dictionary)));
    }

    fn start(&mut self, name: &str, id: &str, input: &[u8], out: Out<'_>) {
        let Some(definition) = self.newest(name) else { return };
        if self.table.find(id).is_some() {
            return;
        }
        let version = &mut self.versions[definition];
        if version.dictionary.is_empty() && DICTIONARY_BYTES.contains(&input.len()) {
            Arc::make_mut(version).dictionary = input.to_vec();
        }
        let saga = Saga::new(version.clone(), definition as u16, self.now, id, input);
        let row = self.table.insert(saga.bytes.clone().into_boxed_slice());
        self.wins.add(row, input);
        self.store(row, saga, &Indexed::default(), out);
    }

    fn follow_news(&mut self, id: &str, news: WinNews<'_>, out: Out<'_>) {
        let Some(row) = self.table.find(id) else { return };
        self.change(row, out, |saga, Machine { now, holds, .. }| match news {
            WinNews::Lost => saga.follow_loss(*now),
            WinNews::Expired => saga.follow_expiry(),
            WinNews::Kept => saga.follow_kept_win(*now, holds),
            WinNews::Cancelled { by } => saga.follow_cancellation(*now, by),
            WinNews::Withheld { command, is_unsent } => saga.withhold(*now, &command, is_unsent),
            WinNews::WithheldAndCancelled { command, is_unsent } => {
                saga.refuse_command(*now, &command, is_unsent);
            }
        });
    }

    fn reply(&mut self, correlation: &Correlation<'_>, record: &Record<'_>, mut out: Out<'_>) {
        let Some(row) = self.table.find(correlation.id) else { return };
        let definition = StoredSaga(self.table.get(row)).header().definition;
        let version = self.versions[usize::from(definition)].clone();
        let Some(step) = version.step_number(correlation.step) else { return };
        let task = Task { step, direction: correlation.direction };

        let reply = Reply::new(record, self.rules);
        let topic = version.topic(task).filter(|_| self.rules >= RulesVersion::V5);
        let mut sent_at = None;
        let mut has_recovered = false;
        self.change(row, out.as_deref_mut(), |saga, machine| {
            let is_retry = saga.awaits_retry(task, correlation.attempt);
            sent_at = topic.and_then(|_| saga.unanswered_since(task, correlation.attempt));
            saga.reply(machine.now, task, correlation.attempt, &reply);
            if sent_at.is_some() {
                saga.mark_answered(task, correlation.attempt);
            }
            has_recovered = is_retry && saga.is_decided(task);
        });

        // This follows the change. Otherwise the command's own reply would count as waiting for its turn.
        if let Some((topic, sent_at)) = topic.zip(sent_at) {
            self.queues.add_reply(topic, sent_at, self.now);
            self.reply_times.add(topic, sent_at, self.now);
        }

        if has_recovered && let Some(topic) = topic {
            self.retry_waiting(topic, RETRIES_PER_SUCCESS, out);
        }
    }

    /// Sends the next commands that wait for the service of a topic, up to `count`.
    fn retry_waiting(&mut self, topic: &str, count: usize, mut out: Out<'_>) {
        for _ in 0..count {
            let Some((row, task)) = self.failures.next_waiting(topic) else { return };
            self.change(row, out.as_deref_mut(), |saga, machine| {
                saga.dispatch(machine.now, task, &machine.holds)
            });
        }
    }

    /// Handles everything whose time has come, oldest first. Before that, `replies` start timeouts again.
    fn tick(&mut self, replies: Vec<FirstReply>, mut out: Out<'_>) {
        for FirstReply { topic, sent_at, replied_at } in replies {
            if self.rules >= RulesVersion::V5 {
                self.queues.add_reply(&topic, sent_at, replied_at.min(self.now));
            }
        }

        for (topic, row) in self.holds.release(self.now) {
            if self.table.get(row).is_empty() {
                continue;
            }
            self.change(row, out.as_deref_mut(), |saga, machine| {
                for task in saga.held_tasks(&topic) {
                    saga.dispatch(machine.now, task, &machine.holds);
                }
            });
        }

        for topic in self.failures.take_due_probes(self.now) {
            self.retry_waiting(&topic, 1, out.as_deref_mut());
        }

        for _ in 0..SAGAS_PER_TICK {
            let Some((_, row)) = self.next_timer().filter(|(due, _)| *due <= self.now) else { return };
            if StoredSaga(self.table.get(row)).header().state.is_final() {
                self.timers.pop_first();
                self.forget(row);
            } else {
                self.change(row, out.as_deref_mut(), |saga, machine| {
                    saga.expire(machine.now, &machine.holds, &machine.queues);
                });
            }
        }
    }

    /// Removes a finished saga.
    fn forget(&mut self, row: u32) {
        let bytes = self.table.get(row);
        let gave_up_at = self.open(bytes).gave_up_at();
        let input = self.input_of(StoredSaga(bytes));

        self.failures.replace_gave_up(row, gave_up_at, None);
        self.wins.remove(row, &input);
        self.table.remove(row);
    }

    /// Changes a saga, then sends the commands that follow.
    fn change(&mut self, row: u32, out: Out<'_>, change: impl FnOnce(&mut Saga, &Machine)) {
        let mut saga = self.open(self.table.get(row));
        let version = saga.version.clone();
        let before = Indexed::of(&saga, &version);
        change(&mut saga, self);

        if saga.has_changed {
            self.store(row, saga, &before, out);
        } else if saga.bytes.len() > self.table.get(row).len() {
            // A mark changes no state.
            self.table.replace(row, saga.bytes.into_boxed_slice());
        }
    }

    /// Lets a changed saga take its next steps, and puts it back into its `row` of the table. Adds the
    /// commands to send to `out`, which is `None` on a node that does not run the partition.
    fn store(&mut self, row: u32, mut saga: Saga, before: &Indexed<'_>, mut out: Out<'_>) {
        if self.rules >= RulesVersion::V4 {
            saga.mark_unknown_outcomes(self.now);
        }
        saga.stop_if_expired(self.now);
        saga.proceed(self.now, &self.holds);
        self.update_indexes(row, &mut saga, before);

        let offset = self.next_offset - 1;
        if saga.mark_outcome(offset)
            && let Some(out) = &mut out
        {
            out.extend(Command::outcome(&saga, offset));
        }

        // A command is held if its topic is paused. The saga is then noted under that topic, and nothing is
        // sent.
        for (kind, task) in std::mem::take(&mut saga.dispatched) {
            if kind == EventKind::Held {
                self.holds.add(saga.version.topic(task).unwrap_or_default(), row);
            } else if let Some(out) = &mut out {
                out.push(Command::new(&saga, task, saga.attempts(task), offset));
            }
        }

        // The saga's timer says when it must be looked at next. `u64::MAX` means never.
        let old_due_ms = saga.timer;
        let (bytes, new_due_ms) = saga.close(offset);
        if old_due_ms != new_due_ms {
            self.timers.remove(&timer(old_due_ms, row));
            if new_due_ms != u64::MAX {
                self.timers.insert(timer(new_due_ms, row));
            }
        }
        self.table.replace(row, bytes);
    }

    /// Replaces what the queues and the other indexes had of a saga `before` by what it has now.
    fn update_indexes(&mut self, row: u32, saga: &mut Saga, before: &Indexed<'_>) {
        let version = saga.version.clone();
        let after = Indexed::of(saga, &version);

        self.update_queues(row, saga, &before.awaited, &after.awaited);
        self.failures.replace(self.now, row, &before.failing, &after.failing);
        self.failures.replace_gave_up(row, before.gave_up_at, saga.gave_up_at());
        self.wins.set_withheld(row, saga.is_withheld());
    }

    fn update_queues(&mut self, row: u32, saga: &mut Saga, before: &[Awaited<'_>], awaited: &[Awaited<'_>]) {
        for ended in before.iter().filter(|command| !awaited.contains(command)) {
            self.queues.remove(ended.topic, ended.timeout, queued(ended, row));
            let waited = ended.waited(&self.queues);
            if waited > 0 {
                saga.mark(ended.task, Mark::Waited(waited));
            }
        }
        for command in awaited {
            self.queues.add(command.topic, command.timeout, queued(command, row));
        }
    }

    /// Restores the timers and the indexes from the sagas.
    pub(crate) fn restore_indexes(&mut self) {
        for row in 0..self.table.rows.len() as u32 {
            if self.table.get(row).is_empty() {
                continue;
            }
            let mut saga = self.open(self.table.get(row));
            self.update_indexes(row, &mut saga, &Indexed::default());
            let input = self.input_of(StoredSaga(&saga.bytes));
            self.wins.add(row, &input);
            if saga.timer != u64::MAX {
                self.timers.insert(timer(saga.timer, row));
            }
        }
    }
}
