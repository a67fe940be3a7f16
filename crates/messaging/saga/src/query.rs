//! What operators see.

use std::collections::BTreeMap;

use crate::{
    Action, Machine, SagaState,
    saga::Version,
    stored::{Direction, Event, EventKind, Header, StoredSaga},
    timeline::{Class, class_of},
};

/// Selects sagas. Empty fields select all.
#[derive(Clone, Debug, Default)]
pub struct Filter {
    /// Name of the definition.
    pub saga: Option<String>,
    /// State.
    pub state: Option<SagaState>,
    /// Name of the first open step.
    pub step: Option<String>,
    /// Text in the last error.
    pub error: Option<String>,
    /// Latest start, in ms.
    pub started_before: Option<u64>,
    /// An action that the state permits.
    pub action: Option<Action>,
}

/// A position in the list of sagas, which is ordered by start and id.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Cursor {
    /// When the last shown saga started, in ms.
    pub started: u64,
    /// Its id.
    pub id: String,
}

/// The state of a saga.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Summary {
    /// Id.
    pub id: String,
    /// Name of the definition.
    pub saga: String,
    /// Version of the definition.
    pub version: u32,
    /// State.
    pub state: SagaState,
    /// The first open step. `None` if it has ended, or is stopped.
    pub step: Option<String>,
    /// When it started, in ms.
    pub started: u64,
    /// When something happened last, in ms.
    pub changed: u64,
    /// The last rejection, error or timeout.
    pub error: Option<String>,
    /// Whether it needs attention because `step` has an unknown outcome and no compensation.
    pub has_unknown_outcome: bool,
    /// What the service has said about that step since: its success, or else its latest reply.
    pub late_reply: Option<HistoryEntry>,
}

impl Summary {
    /// Whether an action changes the saga.
    pub fn permits(&self, action: Action) -> bool {
        action.applies_to(self.state, self.step.is_some(), self.has_unknown_outcome)
    }
}

/// A saga with everything that has happened.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct History {
    /// Its state.
    pub summary: Summary,
    /// The JSON that it started with.
    pub input: String,
    /// All events, in order.
    pub entries: Vec<HistoryEntry>,
}

/// One event in a [`History`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HistoryEntry {
    /// Time in ms, by the log.
    pub at: u64,
    /// What happened.
    pub kind: EventKind,
    /// Name of the step.
    pub step: String,
    /// Direction of the command.
    pub direction: Direction,
    /// The reply, the reason of a failure, or the name of the operator.
    pub text: String,
}

/// A topic whose commands are paused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PausedTopic {
    /// Its name.
    pub topic: String,
    /// Number of sagas that wait.
    pub waiting: usize,
}

/// The commands to one topic that wait for their replies.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CommandQueue {
    /// Their number.
    pub commands: usize,
    /// When the oldest was sent, in ms, and the id of its saga.
    pub oldest: Option<(u64, String)>,
    /// By the names of a saga and of its step, the commands that were repeated after a timeout. It leaves
    /// out those that only wait for their turn.
    pub timed_out: BTreeMap<(String, String), usize>,
}

impl Machine {
    /// Returns the number of matching sagas after the position `after`, and a page with the first `limit` of
    /// them, in the order of their start.
    pub fn select(&self, filter: &Filter, after: Option<&Cursor>, limit: usize) -> (usize, Vec<Summary>) {
        let since = after.map_or(0, |after| after.started);
        let until = filter.started_before.unwrap_or(u64::MAX);
        // The sagas are stored in blocks, in the order of their start. `first` and `last` of a block are
        // start times.
        let blocks =
            self.table.timeline().0.iter().filter(|block| block.last >= since && block.first <= until);
        let is_wanted = |class| self.matches(class, filter);

        let mut matching = 0;
        let mut page = Vec::new();
        for block in blocks {
            let sagas = block.rows.iter().map(|row| StoredSaga(self.table.get(*row))).filter(|saga| {
                filter
                    .error
                    .as_deref()
                    .is_none_or(|text| last_error(*saga).is_some_and(|error| error.contains(text)))
            });

            // A block keeps counts of its sagas by class, which is their definition, step and state. If the
            // page is full and the whole block lies within the time range, those counts are enough, and its
            // sagas are not read.
            let mut candidates = block.count(is_wanted);
            if let Some(text) = &filter.error
                && candidates > 0
            {
                candidates = block.count_with_error(text, sagas.clone().map(|saga| saga.header()), is_wanted);
            }
            // Sagas that started exactly at `since` can be before or after the position, so they must be
            // read.
            let is_within_times = block.first > since && block.last <= until;
            let is_page_full = page.len() == limit;
            if candidates == 0 || (is_within_times && is_page_full) {
                matching += candidates;
                continue;
            }

            let mut found = Vec::from_iter(sagas.filter(|saga| {
                is_wanted(class_of(saga.header())) && saga.header().started <= until && is_after(*saga, after)
            }));
            matching += found.len();
            found.sort_by_cached_key(|saga| (saga.header().started, saga.id_bytes()));
            page.extend(found.into_iter().take(limit - page.len()).map(|saga| self.summary(saga)));
        }
        (matching, page)
    }

    fn matches(&self, (definition, step, state): Class, filter: &Filter) -> bool {
        let version = &self.versions[usize::from(definition)];
        filter.state.is_none_or(|wanted| state == wanted)
            && filter.action.is_none_or(|action| {
                action.applies_to(state, step.is_some(), unknown_step(version, state, step).is_some())
            })
            && filter.saga.as_deref().is_none_or(|name| *version.definition.name == *name)
            && filter
                .step
                .as_deref()
                .is_none_or(|name| step.is_some_and(|step| version.step_name(step) == name))
    }

    fn summary(&self, saga: StoredSaga<'_>) -> Summary {
        let header = saga.header();
        let version = &self.versions[usize::from(header.definition)];
        let unknown = unknown_step(version, header.state, header.step);
        let late_reply = unknown
            .and_then(|step| saga.late_replies(step).max_by_key(|event| event.kind == EventKind::Done));
        Summary {
            id: saga.id().to_owned(),
            saga: version.definition.name.to_string(),
            version: version.definition.version,
            state: header.state,
            step: header.step.map(|step| version.step_name(step).to_owned()),
            started: header.started,
            changed: saga.events().last().map_or(header.started, |event| event.at),
            error: last_error(saga),
            has_unknown_outcome: unknown.is_some(),
            late_reply: late_reply.map(|event| history_entry(version, event)),
        }
    }

    /// Returns a saga with its history. `None` if there is none with this id.
    pub fn history(&self, id: &str) -> Option<History> {
        let saga = StoredSaga(self.table.get(self.table.find(id)?));
        let version = &self.versions[usize::from(saga.header().definition)];
        Some(History {
            summary: self.summary(saga),
            input: String::from_utf8_lossy(&saga.input(&version.dictionary)).into_owned(),
            entries: saga.events().map(|event| history_entry(version, event)).collect(),
        })
    }

    /// Counts the sagas by name, first open step (empty if there is none) and state.
    pub fn count(&self) -> Vec<(String, String, SagaState, u32)> {
        let mut counts: BTreeMap<Class, u32> = BTreeMap::new();
        for header in self.headers() {
            *counts.entry(class_of(header)).or_default() += 1;
        }
        let named = |((definition, step, state), count): (Class, u32)| {
            let version = &self.versions[usize::from(definition)];
            let step = step.map_or(String::new(), |step| version.step_name(step).to_owned());
            (version.definition.name.to_string(), step, state, count)
        };
        counts.into_iter().map(named).collect()
    }

    /// Counts the unfinished sagas that are older than expected, by name. The time in which their commands
    /// have waited for their turn does not count. `now` is in ms.
    pub fn count_overdue(&self, now: u64) -> BTreeMap<String, u32> {
        let mut counts: BTreeMap<String, u32> =
            self.versions.iter().map(|version| (version.definition.name.to_string(), 0)).collect();
        for bytes in self.table.rows.iter().filter(|bytes| !bytes.is_empty()) {
            let header = StoredSaga(bytes).header();
            let definition = &self.versions[usize::from(header.definition)].definition;
            let late_ms = now.saturating_sub(header.started.saturating_add(definition.expected.ms()));

            if !header.state.is_final() && late_ms > 0 && late_ms > self.open(bytes).waited(&self.queues) {
                counts.entry(definition.name.to_string()).and_modify(|count| *count += 1);
            }
        }
        counts
    }

    /// Adds the commands of this partition to the queues of their topics.
    pub fn add_queues(&self, queues: &mut BTreeMap<String, CommandQueue>) {
        for (topic, commands) in self.queues.by_topic() {
            let queue = queues.entry(topic.to_owned()).or_default();
            for command in commands {
                let stored = StoredSaga(self.table.get(command.row));
                queue.commands += 1;
                if queue.oldest.as_ref().is_none_or(|(sent_at, _)| command.sent_at < *sent_at) {
                    queue.oldest = Some((command.sent_at, stored.id().to_owned()));
                }
                if let Some(step) = self.find_timed_out_step(stored, command.step) {
                    *queue.timed_out.entry(step).or_default() += 1;
                }
            }
        }
    }

    /// The names of a saga and of its step, if that is repeated after a timeout and no reply has come since.
    fn find_timed_out_step(&self, stored: StoredSaga<'_>, step: u8) -> Option<(String, String)> {
        if stored.header().state == SagaState::Running {
            return None;
        }
        let saga = self.open(stored.0);
        let version = &*saga.version;
        let command = saga.awaited(version).into_iter().find(|command| command.task.step == step)?;
        let is_silent = saga.has_timed_out(command.task) && command.waited(&self.queues) == 0;
        is_silent.then(|| (version.definition.name.to_string(), version.step_name(step).to_owned()))
    }

    fn headers(&self) -> impl Iterator<Item = Header> {
        self.table.rows.iter().filter(|bytes| !bytes.is_empty()).map(|bytes| StoredSaga(bytes).header())
    }

    /// The paused topics.
    pub fn paused_topics(&self) -> Vec<PausedTopic> {
        let paused = self.holds.paused();
        paused.map(|(topic, waiting)| PausedTopic { topic: topic.to_owned(), waiting }).collect()
    }
}

/// The open step, if the saga needs attention because of its unknown outcome.
fn unknown_step(version: &Version, state: SagaState, step: Option<u8>) -> Option<u8> {
    step.filter(|step| state == SagaState::NeedsAttention && version.lacks_compensation(*step))
}

fn history_entry(version: &Version, event: Event<'_>) -> HistoryEntry {
    HistoryEntry {
        at: event.at,
        kind: event.kind,
        step: version.step_name(event.task.step).to_owned(),
        direction: event.task.direction,
        text: String::from_utf8_lossy(event.text).into_owned(),
    }
}

fn last_error(saga: StoredSaga<'_>) -> Option<String> {
    let errors = saga.events().filter_map(|event| match event.kind {
        EventKind::Refused | EventKind::Failed | EventKind::Stopped => Some(event.text),
        EventKind::TimedOut => Some(b"no reply in time"),
        _ => None,
    });
    errors.last().map(|text| String::from_utf8_lossy(text).into_owned())
}

fn is_after(saga: StoredSaga<'_>, cursor: Option<&Cursor>) -> bool {
    let position = (saga.header().started, saga.id_bytes());
    cursor.is_none_or(|cursor| position > (cursor.started, cursor.id.as_bytes()))
}
