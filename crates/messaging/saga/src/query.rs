//! What operators see.

use std::collections::BTreeMap;

use crate::{
    Action, Machine, SagaState,
    saga::{WIN_CANCELLED, WIN_EXPIRED},
    stored::{Direction, Event, EventKind, Header, StoredSaga, Task},
    timeline::{Class, class_of},
    version::Version,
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
    /// Whether it has stopped because its win has expired.
    pub has_expired_win: bool,
    /// Whether it needs attention because `step` has an unknown outcome and no compensation.
    pub has_unknown_outcome: bool,
    /// What the service has said about that step: its success, or else its latest late reply.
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
    /// The events, in order.
    pub entries: Vec<HistoryEntry>,
    /// Number of attempts that `entries` leaves out, of commands that were repeated very often.
    pub omitted_attempts: u64,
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
    /// Those that have timed out or have had two errors. `None` if there are none.
    pub failing: Option<Troubled>,
    /// Of the commands that wait for their next attempt, the one that has failed last.
    pub latest_failure: Option<Trouble>,
}

/// Some sagas that have the same trouble.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Troubled {
    /// Their number.
    pub count: usize,
    /// The first of them, in the order in which they got into it.
    pub first: Vec<Trouble>,
}

/// The failure of one saga's command.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Trouble {
    /// Since when, in ms.
    pub since: u64,
    /// Id of the saga.
    pub saga: String,
    /// Name of the step.
    pub step: String,
    /// The last error or timeout of the command.
    pub error: String,
}

impl Troubled {
    /// Maximum length of `first`.
    pub const NAMED: usize = 3;

    /// Adds the sagas of one partition. `sagas` is in the order of time.
    fn add(&mut self, count: usize, sagas: impl Iterator<Item = Trouble>) {
        self.count += count;
        self.first.extend(sagas.take(Troubled::NAMED));
        self.first.sort();
        self.first.truncate(Troubled::NAMED);
    }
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
        let late_reply = unknown.and_then(|step| {
            let is_success =
                |event: &Event<'_>| event.task == Task::execute(step) && event.kind == EventKind::Done;
            saga.events().find(is_success).or_else(|| saga.late_replies(step).last())
        });
        let is_stopped = header.state == SagaState::NeedsAttention && header.step.is_none();
        let last_stop = saga.events().filter(|event| event.kind == EventKind::Stopped).last();
        Summary {
            has_expired_win: is_stopped && last_stop.is_some_and(|event| event.text == WIN_EXPIRED),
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
            omitted_attempts: saga.omitted_attempts(),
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

    /// Counts the sagas that are under way and take longer than expected, by name. `now` is in ms.
    pub fn count_overdue(&self, now: u64) -> BTreeMap<String, u32> {
        let mut counts: BTreeMap<String, u32> =
            self.versions.iter().map(|version| (version.definition.name.to_string(), 0)).collect();
        for bytes in self.table.rows.iter().filter(|bytes| !bytes.is_empty()) {
            let header = StoredSaga(bytes).header();
            let definition = &self.versions[usize::from(header.definition)].definition;
            let expected = definition.expected.ms();

            // A saga that needs attention has a finding of its own.
            let is_under_way = !header.state.is_final() && header.state != SagaState::NeedsAttention;
            let is_old = now.saturating_sub(header.started) > expected;
            if is_under_way && is_old && self.open(bytes).duration(now, &self.queues) > expected {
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
                self.add_to_queue(queue, command.sent_at, command.row);
            }
        }

        for (topic, failures) in self.failures.by_topic() {
            let queue = queues.entry(topic.to_owned()).or_default();
            for command in &failures.waiting {
                self.add_to_queue(queue, command.failed_at, command.row);
            }
            let latest = failures.waiting.iter().max_by_key(|command| command.failed_at);
            let latest = latest.map(|command| self.trouble(command.failed_at, command.row, command.task));
            queue.latest_failure = queue.latest_failure.take().max(latest);

            if !failures.reported.is_empty() {
                let sagas =
                    failures.reported.iter().map(|(since, row, task)| self.trouble(*since, *row, *task));
                queue.failing.get_or_insert_default().add(failures.reported.len(), sagas);
            }
        }
    }

    fn add_to_queue(&self, queue: &mut CommandQueue, since: u64, row: u32) {
        queue.commands += 1;
        if queue.oldest.as_ref().is_none_or(|(oldest, _)| since < *oldest) {
            queue.oldest = Some((since, StoredSaga(self.table.get(row)).id().to_owned()));
        }
    }

    /// Adds the sagas that have used up the retries of a step from a time on, in ms.
    pub fn add_given_up(&self, since: u64, given_up: &mut Troubled) {
        let sagas = self.failures.gave_up_since(since);
        let describe = |(at, row): (u64, u32)| {
            let event =
                StoredSaga(self.table.get(row)).events().find(|event| event.kind == EventKind::GaveUp)?;
            Some(self.trouble(at, row, event.task))
        };
        given_up.add(sagas.clone().count(), sagas.filter_map(describe));
    }

    fn trouble(&self, since: u64, row: u32, task: Task) -> Trouble {
        let saga = StoredSaga(self.table.get(row));
        let version = &self.versions[usize::from(saga.header().definition)];
        Trouble {
            since,
            saga: saga.id().to_owned(),
            step: version.step_name(task.step).to_owned(),
            error: find_last_error(saga.events().filter(|event| event.task == task)).unwrap_or_default(),
        }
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
    find_last_error(saga.events())
}

fn find_last_error<'a>(events: impl Iterator<Item = Event<'a>>) -> Option<String> {
    let errors = events.filter_map(|event| match event.kind {
        EventKind::Refused | EventKind::Failed | EventKind::Stopped => Some(event.text),
        EventKind::WinCancelled => Some(WIN_CANCELLED),
        EventKind::TimedOut => Some(b"no reply in time"),
        _ => None,
    });
    errors.last().map(|text| String::from_utf8_lossy(text).into_owned())
}

fn is_after(saga: StoredSaga<'_>, cursor: Option<&Cursor>) -> bool {
    let position = (saga.header().started, saga.id_bytes());
    cursor.is_none_or(|cursor| position > (cursor.started, cursor.id.as_bytes()))
}
