//! A saga in memory and in snapshots: one block of bytes with its input and everything that has happened to
//! it.
//!
//! The state is computed from the events. So a waiting saga needs little memory, and it has its history.

mod omission;

use crate::SagaState;

/// Bytes before the id: definition (2), state (1), step (1), offset of the last change (6), start (6).
const HEADER_BYTES: usize = 16;
/// Step number of a saga that has ended, or is stopped.
const NO_STEP: u8 = u8::MAX;
/// Inputs shorter than this are not compressed.
const MIN_PACKED: usize = 32;

/// Direction of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Direction {
    /// Do the step.
    Execute,
    /// Undo it.
    Compensate,
}

impl Direction {
    /// Value of the header `dibs-direction`.
    pub fn name(self) -> &'static str {
        match self {
            Direction::Execute => "execute",
            Direction::Compensate => "compensate",
        }
    }
}

/// What a command is for: a step and a direction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Task {
    /// Number of the step, from 0. The built-in step for the coupon follows the last one.
    pub step: u8,
    /// Direction.
    pub direction: Direction,
}

impl Task {
    pub(crate) fn execute(step: u8) -> Task {
        Task { step, direction: Direction::Execute }
    }

    pub(crate) fn compensate(step: u8) -> Task {
        Task { step, direction: Direction::Compensate }
    }

    /// Its place in a list that has two items for each step.
    pub(crate) fn index(self) -> usize {
        usize::from(self.step) * 2 + self.direction as usize
    }
}

/// What can happen in a saga.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum EventKind {
    /// A command was sent.
    Sent,
    /// A command waits, because the commands to its topic are paused.
    Held,
    /// A reply reported success.
    Done,
    /// A reply rejected the command.
    Refused,
    /// A reply reported an error.
    Failed,
    /// No reply arrived in time.
    TimedOut,
    /// No further attempt is made. For a compensation that does not exist, it marks an unknown outcome.
    GaveUp,
    /// An operator starts the attempts again.
    Retried,
    /// An operator skipped the command: it was not done.
    Skipped,
    /// An operator did what the command asks for.
    DoneByOperator,
    /// An operator ended the saga, so that it is compensated.
    Aborted,
    /// The saga's win has expired, or a restored log lacks it. So the saga sends nothing more.
    Stopped,
    /// An operator or a cancellation lets a stopped saga go on.
    Resumed,
    /// The attempt was not delivered, because its win has ended or may end.
    Withheld,
    /// The win was cancelled, so the saga is compensated.
    WinCancelled = WIN_CANCELLED,
}

const KINDS: [EventKind; 14] = [
    EventKind::Sent,
    EventKind::Held,
    EventKind::Done,
    EventKind::Refused,
    EventKind::Failed,
    EventKind::TimedOut,
    EventKind::GaveUp,
    EventKind::Retried,
    EventKind::Skipped,
    EventKind::DoneByOperator,
    EventKind::Aborted,
    EventKind::Stopped,
    EventKind::Resumed,
    EventKind::Withheld,
];

impl EventKind {
    /// Name in the API.
    pub fn name(self) -> &'static str {
        match self {
            EventKind::Sent => "sent",
            EventKind::Held => "held",
            EventKind::Done => "done",
            EventKind::Refused => "refused",
            EventKind::Failed => "failed",
            EventKind::TimedOut => "timed_out",
            EventKind::GaveUp => "gave_up",
            EventKind::Retried => "retried",
            EventKind::Skipped => "skipped",
            EventKind::DoneByOperator => "done_by_operator",
            EventKind::Aborted => "aborted",
            EventKind::Stopped => "stopped",
            EventKind::Resumed => "resumed",
            EventKind::Withheld => "withheld",
            EventKind::WinCancelled => "win_cancelled",
        }
    }
}

/// One event of a saga.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Event<'a> {
    /// Time in ms, by the log.
    pub at: u64,
    /// What happened.
    pub kind: EventKind,
    /// To which command.
    pub task: Task,
    /// The reply of a command that was done, the reason of a rejection or an error, or the name of the
    /// operator or the canceller.
    pub text: &'a [u8],
}

/// What a saga remembers beside its events. It has no time, and the history does not show it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mark {
    /// The attempt with this number has had a reply.
    Answered(u64),
    /// An attempt has waited for its turn for this time, in ms.
    Waited(u64),
    /// This many attempts were withheld before a service could get them.
    Unsent(u64),
    /// This many `Sent` events stood here.
    OmittedAttempts(u64),
    /// This many other events of those attempts stood here.
    OmittedEvents(u64),
    /// The saga's win has expired.
    WinExpired,
    /// The record with this offset has brought the saga into a state that its outcome topic is told of.
    Outcome(u64),
}

/// One part of a saga's bytes, after its input.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Entry<'a> {
    Event(Event<'a>),
    Mark(Task, Mark),
}

/// Fixed-size part of a saga.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Header {
    /// Number of the definition in the machine.
    pub(crate) definition: u16,
    pub(crate) state: SagaState,
    /// The first step that is not finished.
    pub(crate) step: Option<u8>,
    /// Offset of the last record that changed the saga.
    pub(crate) changed: u64,
    /// When it started, in ms.
    pub(crate) started: u64,
}

impl Header {
    pub(crate) fn write(&self, bytes: &mut [u8]) {
        bytes[..2].copy_from_slice(&self.definition.to_le_bytes());
        bytes[2] = self.state as u8;
        bytes[3] = self.step.unwrap_or(NO_STEP);
        // 48 bits are enough for all offsets, and for ms until the year 10889.
        bytes[4..10].copy_from_slice(&self.changed.to_le_bytes()[..6]);
        bytes[10..16].copy_from_slice(&self.started.to_le_bytes()[..6]);
    }
}

/// A saga's bytes. Malformed bytes give empty values and no panic; [`StoredSaga::is_valid`] finds them.
#[derive(Clone, Copy)]
pub(crate) struct StoredSaga<'a>(pub(crate) &'a [u8]);

impl<'a> StoredSaga<'a> {
    /// Encodes a new saga without events. The caller writes the header later.
    pub(crate) fn encode(id: &str, input: &[u8], dictionary: &[u8]) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(HEADER_BYTES + id.len() + input.len() + 32);
        bytes.resize(HEADER_BYTES, 0);
        put_field(&mut bytes, id.as_bytes());
        let packed = match input.len() >= MIN_PACKED && dictionary.len() >= MIN_PACKED {
            true => lz4_flex::block::compress_with_dict(input, dictionary),
            false => input.to_vec(),
        };
        let is_packed = packed.len() < input.len();
        put_varint(&mut bytes, (input.len() as u64) << 1 | u64::from(is_packed));
        put_field(&mut bytes, if is_packed { &packed } else { input });
        bytes
    }

    pub(crate) fn header(self) -> Header {
        let number = |at: usize| {
            let bytes = self.0.get(at..at + 6).unwrap_or_default();
            bytes.iter().rev().fold(0, |number, byte| number << 8 | u64::from(*byte))
        };
        let byte = |at: usize| self.0.get(at).copied().unwrap_or_default();
        Header {
            definition: u16::from_le_bytes([byte(0), byte(1)]),
            state: SagaState::ALL.get(usize::from(byte(2))).copied().unwrap_or(SagaState::Running),
            step: Some(byte(3)).filter(|step| *step != NO_STEP),
            changed: number(4),
            started: number(10),
        }
    }

    fn body(self) -> Reader<'a> {
        Reader(self.0.get(HEADER_BYTES..).unwrap_or_default())
    }

    pub(crate) fn id(self) -> &'a str {
        std::str::from_utf8(self.id_bytes()).unwrap_or_default()
    }

    /// The id without the check for UTF-8.
    pub(crate) fn id_bytes(self) -> &'a [u8] {
        self.body().field().unwrap_or_default()
    }

    /// The JSON that the saga started with.
    pub(crate) fn input(self, dictionary: &[u8]) -> Vec<u8> {
        let mut body = self.body();
        let mut read = || {
            body.field()?;
            let size = body.varint()?;
            let stored = body.field()?;
            if size & 1 == 0 {
                return Some(stored.to_vec());
            }
            let mut input = vec![0; usize::try_from(size >> 1).ok().filter(|n| *n <= crate::MAX_INPUT)?];
            let length = lz4_flex::block::decompress_into_with_dict(stored, &mut input, dictionary).ok()?;
            (length == input.len()).then_some(input)
        };
        read().unwrap_or_default()
    }

    /// Everything that has happened, in order.
    pub(crate) fn events(self) -> impl Iterator<Item = Event<'a>> {
        self.entries().filter_map(|entry| match entry {
            Entry::Event(event) => Some(event),
            Entry::Mark(..) => None,
        })
    }

    /// The events and the marks, in order.
    pub(crate) fn entries(self) -> Entries<'a> {
        let at = self.header().started;
        let mut reader = self.body();
        let is_complete = reader.field().and_then(|_| reader.varint()).and_then(|_| reader.field()).is_some();
        Entries { at, reader: if is_complete { reader } else { Reader(&[]) } }
    }

    /// The bytes before the entries.
    fn head(self) -> &'a [u8] {
        &self.0[..self.0.len() - self.entries().reader.0.len()]
    }

    /// For each outcome, the offset of its record, and the bytes that the saga had then.
    pub(crate) fn outcomes(self) -> Vec<(u64, &'a [u8])> {
        let mut outcomes = Vec::new();
        let mut entries = self.entries();
        while let Some(entry) = entries.next() {
            if let Entry::Mark(_, Mark::Outcome(offset)) = entry {
                outcomes.push((offset, &self.0[..self.0.len() - entries.reader.0.len()]));
            }
        }
        outcomes
    }

    /// The replies to a step that arrived after the compensation had begun.
    pub(crate) fn late_replies(self, step: u8) -> impl Iterator<Item = Event<'a>> {
        let later = self.events().skip_while(|event| event.task.direction == Direction::Execute);
        later.filter(move |event| event.task == Task { step, direction: Direction::Execute })
    }

    /// Whether all bytes can be read.
    pub(crate) fn is_valid(self) -> bool {
        let mut entries = self.entries();
        entries.by_ref().for_each(drop);
        self.0.len() > HEADER_BYTES && !self.id().is_empty() && entries.reader.0.is_empty()
    }
}

/// Iterates over the entries of a saga. Stops at the first malformed one.
pub(crate) struct Entries<'a> {
    at: u64,
    reader: Reader<'a>,
}

impl<'a> Iterator for Entries<'a> {
    type Item = Entry<'a>;

    fn next(&mut self) -> Option<Entry<'a>> {
        let mut reader = Reader(self.reader.0);
        let [head, step] = *reader.take(2)? else { return None };
        let direction = if head & COMPENSATES == 0 { Direction::Execute } else { Direction::Compensate };
        let task = Task { step, direction };
        let number = reader.varint()?;

        let entry = match head & KIND_BITS {
            ANSWERED => Entry::Mark(task, Mark::Answered(number)),
            WAITED => Entry::Mark(task, Mark::Waited(number)),
            UNSENT => Entry::Mark(task, Mark::Unsent(number)),
            OMITTED_ATTEMPTS => Entry::Mark(task, Mark::OmittedAttempts(number)),
            OMITTED_EVENTS => Entry::Mark(task, Mark::OmittedEvents(number)),
            WIN_EXPIRED => Entry::Mark(task, Mark::WinExpired),
            OUTCOME => Entry::Mark(task, Mark::Outcome(number)),
            kind => {
                let kind = match kind {
                    WIN_CANCELLED => EventKind::WinCancelled,
                    _ => *KINDS.get(usize::from(kind))?,
                };
                let text = if head & HAS_TEXT == 0 { &[][..] } else { reader.field()? };
                self.at = self.at.saturating_add(number);
                Entry::Event(Event { at: self.at, kind, task, text })
            }
        };
        self.reader = reader;
        Some(entry)
    }
}

/// The first byte of an entry has the number of an [`EventKind`] or of a mark in these bits.
const KIND_BITS: u8 = 0x4f;
const ANSWERED: u8 = 0x0e;
const WAITED: u8 = 0x0f;
const WIN_CANCELLED: u8 = 0x40;
const UNSENT: u8 = 0x41;
const OMITTED_ATTEMPTS: u8 = 0x42;
const OMITTED_EVENTS: u8 = 0x43;
const WIN_EXPIRED: u8 = 0x44;
const OUTCOME: u8 = 0x45;
const COMPENSATES: u8 = 0x10;
const HAS_TEXT: u8 = 0x20;

/// Appends a mark to a saga's bytes.
pub(crate) fn put_mark(bytes: &mut Vec<u8>, task: Task, mark: Mark) {
    let direction = if task.direction == Direction::Compensate { COMPENSATES } else { 0 };
    let (kind, number) = match mark {
        Mark::Answered(attempt) => (ANSWERED, attempt),
        Mark::Waited(ms) => (WAITED, ms),
        Mark::Unsent(count) => (UNSENT, count),
        Mark::OmittedAttempts(count) => (OMITTED_ATTEMPTS, count),
        Mark::OmittedEvents(count) => (OMITTED_EVENTS, count),
        Mark::WinExpired => (WIN_EXPIRED, 0),
        Mark::Outcome(offset) => (OUTCOME, offset),
    };
    bytes.extend([kind | direction, task.step]);
    put_varint(bytes, number);
}

/// Appends an event to a saga's bytes. `previous` is the time of the last event, in ms.
pub(crate) fn put_event(bytes: &mut Vec<u8>, previous: u64, event: &Event<'_>) {
    let direction = if event.task.direction == Direction::Compensate { COMPENSATES } else { 0 };
    let text = if event.text.is_empty() { 0 } else { HAS_TEXT };
    bytes.extend([event.kind as u8 | direction | text, event.task.step]);
    put_varint(bytes, event.at.saturating_sub(previous));
    if !event.text.is_empty() {
        put_field(bytes, event.text);
    }
}

pub(crate) fn put_varint(bytes: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        bytes.push(number as u8 | 0x80);
        number >>= 7;
    }
    bytes.push(number as u8);
}

/// Appends bytes with their length.
pub(crate) fn put_field(bytes: &mut Vec<u8>, field: &[u8]) {
    put_varint(bytes, field.len() as u64);
    bytes.extend_from_slice(field);
}

/// Reads what the functions above write.
pub(crate) struct Reader<'a>(pub(crate) &'a [u8]);

impl<'a> Reader<'a> {
    pub(crate) fn take(&mut self, n: usize) -> Option<&'a [u8]> {
        let (taken, rest) = self.0.split_at_checked(n)?;
        self.0 = rest;
        Some(taken)
    }

    pub(crate) fn varint(&mut self) -> Option<u64> {
        let mut number = 0;
        for (i, &byte) in self.0.iter().take(10).enumerate() {
            number |= u64::from(byte & 0x7f) << (7 * i);
            if byte & 0x80 == 0 {
                self.0 = &self.0[i + 1..];
                return Some(number);
            }
        }
        None
    }

    pub(crate) fn field(&mut self) -> Option<&'a [u8]> {
        let length = usize::try_from(self.varint()?).ok()?;
        self.take(length)
    }
}
