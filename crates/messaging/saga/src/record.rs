//! The records of `dibs.sagas`. Services write replies, and Dibs writes everything else.

use dibs_client::batch::{Header, Record};

use crate::{
    Definition, MAX_INPUT, SagaState, TextPlace, queues::FirstReply, reply::RulesVersion, stored::Direction,
};

/// Names the kind of a record that Dibs writes.
const KIND_HEADER: &str = "dibs-record";
/// Names the saga's definition in a record that starts one.
const SAGA_HEADER: &str = "dibs-saga";
/// Names who gave an operator's command.
const OPERATOR_HEADER: &str = "dibs-operator";
/// Number of the text that a record replaces.
const TEXT_HEADER: &str = "dibs-text";
/// Kind of the record that asks for a snapshot.
const SNAPSHOT: &str = "snapshot";
/// Has the time from which cancellations undo sagas, in a record that upgrades the rules.
const SINCE_HEADER: &str = "dibs-since";
/// Value of the record of a withheld command, if no service can have that command.
const UNSENT: &[u8] = b"unsent";
/// Header of commands and replies that says which command a reply answers.
pub const CORRELATION_HEADER: &str = "kafka_correlationId";

/// Longest id of a saga, in bytes.
const MAX_ID: usize = 160;

/// What an operator can do with a saga.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// Send the open commands again.
    Retry,
    /// Go on without the open commands. They were not done.
    Skip,
    /// Go on: someone has done what the open commands ask for.
    Done,
    /// Undo all steps.
    Compensate,
}

impl Action {
    /// All actions.
    pub const ALL: [Action; 4] = [Action::Retry, Action::Skip, Action::Done, Action::Compensate];

    /// Name in the API and on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Action::Retry => "retry",
            Action::Skip => "skip",
            Action::Done => "done",
            Action::Compensate => "compensate",
        }
    }

    /// Whether the action changes a saga in this state. A stopped saga needs attention, and has no step.
    pub(crate) fn applies_to(self, state: SagaState, has_step: bool, has_unknown_outcome: bool) -> bool {
        if state == SagaState::NeedsAttention && !has_step {
            return matches!(self, Action::Retry | Action::Compensate);
        }
        match self {
            Action::Retry if has_unknown_outcome => false,
            Action::Retry | Action::Skip | Action::Done => !state.is_final(),
            Action::Compensate => {
                matches!(state, SagaState::Running | SagaState::Retrying | SagaState::Completed)
            }
        }
    }
}

/// Checks the id of a saga: 1 to 160 bytes without control characters.
///
/// # Errors
/// Says what is wrong.
pub fn check_id(id: &str) -> Result<(), String> {
    match id.is_empty() || id.len() > MAX_ID || id.chars().any(char::is_control) {
        true => Err(format!("the id of a saga has 1 to {MAX_ID} bytes without control characters")),
        false => Ok(()),
    }
}

/// A record to append to `dibs.sagas`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogRecord {
    /// Key: the id of a saga, or a topic. It selects the partition of a start.
    pub key: Vec<u8>,
    /// Value.
    pub value: Vec<u8>,
    /// Headers.
    pub headers: Vec<(&'static str, Vec<u8>)>,
}

impl LogRecord {
    fn new(kind: &str, key: &str, value: Vec<u8>) -> LogRecord {
        LogRecord { key: key.into(), value, headers: vec![(KIND_HEADER, kind.into())] }
    }

    fn with(mut self, name: &'static str, value: &str) -> LogRecord {
        self.headers.push((name, value.into()));
        self
    }

    /// Adds a definition, or a new version of one.
    pub fn define(definition: &Definition) -> LogRecord {
        let json = serde_json::to_vec(definition).expect("a definition is JSON");
        LogRecord::new("define", &definition.name, json)
    }

    /// Applies the latest rules to all later replies of the partition.
    pub fn upgrade() -> LogRecord {
        LogRecord::new("upgrade", "", serde_json::to_vec(&RulesVersion::LATEST).expect("a version is JSON"))
    }

    /// The same, for a release that has run since this time, in ms. Otherwise the record's time counts.
    pub fn upgrade_since(started: u64) -> LogRecord {
        LogRecord::upgrade().with(SINCE_HEADER, &started.to_string())
    }

    /// Starts a saga. `input` is JSON. If the id exists, nothing happens.
    pub fn start(saga: &str, id: &str, input: Vec<u8>) -> LogRecord {
        LogRecord::new("start", id, input).with(SAGA_HEADER, saga)
    }

    /// Stops a saga, because a restored log lacks its win.
    pub fn win_lost(id: &str) -> LogRecord {
        LogRecord::new("win-lost", id, Vec::new())
    }

    /// Stops a saga before it goes on, because its win has expired.
    pub fn win_expired(id: &str) -> LogRecord {
        LogRecord::new("win-expired", id, Vec::new())
    }

    /// Undoes a saga, because its win was cancelled. `by` names the canceller, and may be empty.
    pub fn win_cancelled(id: &str, by: &str) -> LogRecord {
        LogRecord::new("win-cancelled", id, by.into())
    }

    /// Sends the withheld commands of a saga, because its win stays.
    pub fn win_kept(id: &str) -> LogRecord {
        LogRecord::new("win-kept", id, Vec::new())
    }

    /// Says that time has passed. The machine compares the record's timestamp with its timeouts.
    pub fn tick() -> LogRecord {
        LogRecord::new("tick", "", Vec::new())
    }

    /// A tick that first starts timeouts again, as these replies would.
    pub(crate) fn tick_after(replies: &[FirstReply]) -> LogRecord {
        if replies.is_empty() {
            return LogRecord::tick();
        }
        LogRecord { value: serde_json::to_vec(replies).expect("replies are JSON"), ..LogRecord::tick() }
    }

    /// An operator's command for one saga.
    pub fn act(action: Action, id: &str, operator: &str) -> LogRecord {
        LogRecord::new(action.name(), id, Vec::new()).with(OPERATOR_HEADER, operator)
    }

    /// Says that a command is not sent, because the win of its saga has ended or may end. `may_have_left`
    /// says whether its service may have it already.
    pub fn withheld(id: &str, correlation: &str, may_have_left: bool) -> LogRecord {
        let value = if may_have_left { Vec::new() } else { UNSENT.to_vec() };
        LogRecord::new("withheld", id, value).with(CORRELATION_HEADER, correlation)
    }

    /// Holds all commands to a topic.
    pub fn pause(topic: &str) -> LogRecord {
        LogRecord::new("pause", topic, Vec::new())
    }

    /// Lets the held commands to a topic leave gradually.
    pub fn resume(topic: &str) -> LogRecord {
        LogRecord::new("resume", topic, Vec::new())
    }

    /// Replaces an input, a reply or a dictionary.
    pub fn replace(place: TextPlace<'_>, text: Vec<u8>) -> LogRecord {
        LogRecord::new("replace", place.saga, text).with(TEXT_HEADER, &place.number.to_string())
    }

    /// Asks the node that runs the partition for a snapshot, after which it deletes the log. The machine
    /// ignores this record.
    pub(crate) fn snapshot() -> LogRecord {
        LogRecord::new(SNAPSHOT, "", Vec::new())
    }

    /// Whether a record is a [`LogRecord::snapshot`].
    pub(crate) fn is_snapshot(record: &Record<'_>) -> bool {
        let is_kind =
            |header: Header<'_>| header.name == KIND_HEADER && header.value == Some(SNAPSHOT.as_bytes());
        record.value.is_none_or(<[u8]>::is_empty) && record.headers.iter().any(is_kind)
    }

    /// Answers a command, as a service does.
    pub fn reply(correlation: &str, value: Vec<u8>) -> LogRecord {
        LogRecord { key: Vec::new(), value, headers: vec![(CORRELATION_HEADER, correlation.into())] }
    }
}

/// A record as the machine sees it.
pub(crate) enum Input<'a> {
    Define(Box<Definition>),
    Start { saga: &'a str, id: &'a str, input: &'a [u8] },
    Win { id: &'a str, news: WinNews<'a> },
    Upgrade { rules: RulesVersion, since: Option<u64> },
    Tick(Vec<FirstReply>),
    Act { action: Action, id: &'a str, operator: &'a [u8] },
    Pause(&'a str),
    Resume(&'a str),
    Replace { place: TextPlace<'a>, text: &'a [u8] },
    Reply(Correlation<'a>),
}

/// What a record says about the win of a saga.
pub(crate) enum WinNews<'a> {
    Lost,
    Expired,
    Kept,
    Cancelled {
        by: &'a [u8],
    },
    Withheld {
        command: Correlation<'a>,
        is_unsent: bool,
    },
    /// 0.9.0 wrote one record for both a withheld command and its cancellation.
    WithheldAndCancelled {
        command: Correlation<'a>,
        is_unsent: bool,
    },
}

impl<'a> Input<'a> {
    /// Parses a record of `dibs.sagas`. Returns `None` if it is malformed or unknown, which is no error,
    /// because any client can write to the topic.
    pub(crate) fn parse(record: &Record<'a>) -> Option<Input<'a>> {
        let mut kind = None;
        let mut saga = None;
        let mut operator = None;
        let mut correlation = None;
        let mut since = None;
        for header in record.headers.iter() {
            match header.name {
                KIND_HEADER => kind = header.value,
                SAGA_HEADER => saga = header.value,
                OPERATOR_HEADER => operator = header.value,
                CORRELATION_HEADER => correlation = header.value,
                SINCE_HEADER => since = header.value,
                _ => {}
            }
        }

        let text = |bytes: Option<&'a [u8]>| std::str::from_utf8(bytes?).ok();
        let key = text(record.key);
        let value = record.value.unwrap_or_default();

        // Dibs' own records have a kind. Any other one is the reply of a service.
        let Some(kind) = text(kind) else {
            return Correlation::parse(text(correlation)?).map(Input::Reply);
        };

        let win = |news| Some(Input::Win { id: key?, news });
        let command = || Correlation::parse(text(correlation)?);
        let is_unsent = value == UNSENT;

        Some(match kind {
            "define" => Input::Define(serde_json::from_slice(value).ok()?),
            "start" => {
                let id = key.filter(|id| check_id(id).is_ok())?;
                let input = text(record.value)?.trim_ascii();
                let is_json = serde_json::from_str::<serde::de::IgnoredAny>(input).is_ok();
                if !is_json || input.len() > MAX_INPUT {
                    return None;
                }
                Input::Start { saga: text(saga)?, id, input: input.as_bytes() }
            }
            // An erasure replaces one string of a saga.
            "replace" => {
                let number = record.headers.iter().find(|header| header.name == TEXT_HEADER)?.value;
                Input::Replace {
                    place: TextPlace { saga: key?, number: text(number)?.parse().ok()? },
                    text: value,
                }
            }
            "upgrade" => Input::Upgrade {
                rules: serde_json::from_slice(value).ok()?,
                since: text(since).and_then(|since| since.parse().ok()),
            },
            "tick" => Input::Tick(serde_json::from_slice(value).unwrap_or_default()),
            "pause" => Input::Pause(key?),
            "resume" => Input::Resume(key?),
            "withheld" => win(WinNews::Withheld { command: command()?, is_unsent })?,
            "win-cancelled" if correlation.is_some() => {
                win(WinNews::WithheldAndCancelled { command: command()?, is_unsent })?
            }
            "win-cancelled" => win(WinNews::Cancelled { by: value })?,
            "win-expired" => win(WinNews::Expired)?,
            "win-kept" => win(WinNews::Kept)?,
            "win-lost" => win(WinNews::Lost)?,
            // The remaining kinds are the actions of operators.
            _ => {
                let action = Action::ALL.into_iter().find(|action| action.name() == kind)?;
                Input::Act { action, id: key?, operator: operator.unwrap_or_default() }
            }
        })
    }
}

/// Identifies one attempt of a command: `SAGA/STEP/DIRECTION/ATTEMPT`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Correlation<'a> {
    pub(crate) id: &'a str,
    pub(crate) step: &'a str,
    pub(crate) direction: Direction,
    pub(crate) attempt: u32,
}

impl<'a> Correlation<'a> {
    fn parse(text: &'a str) -> Option<Correlation<'a>> {
        // The id may contain slashes.
        let mut parts = text.rsplitn(4, '/');
        let attempt = parts.next()?.parse().ok()?;
        let name = parts.next()?;
        let direction = [Direction::Execute, Direction::Compensate].into_iter().find(|d| d.name() == name)?;
        let step = parts.next()?;
        Some(Correlation { id: parts.next()?, step, direction, attempt })
    }
}
