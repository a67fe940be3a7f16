//! The commands that services get, and the events that tell the shop an outcome.

use std::io::Write;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{
    Coupon, Definition, SagaState,
    reply_rules::ReplyProtocol,
    saga::Saga,
    stored::{Direction, EventKind, StoredSaga, Task},
};

/// Where a command goes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Target {
    /// To the service that reads this topic.
    Topic(String),
    /// To Dibs: the coupon of the saga goes to the next user on the waitlist.
    Coupon,
    /// To the shop, which does not reply.
    Outcome {
        /// The saga's `outcome`.
        topic: String,
        /// The state that the saga has reached.
        state: SagaState,
    },
}

/// A command to send. The same command always has the same content.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Command {
    /// Where it goes.
    pub target: Target,
    /// Id of the saga. It is the key of the record, so that a service gets the commands of a saga in order.
    pub saga: String,
    /// Identifies this attempt or outcome. A reply must contain it.
    pub correlation: String,
    /// Whether the step is done or undone.
    pub direction: Direction,
    /// How the service reads where its reply goes.
    pub protocol: ReplyProtocol,
    /// JSON object for the service.
    pub value: Vec<u8>,
    /// Offset of the record that caused the command.
    pub offset: u64,
    /// Whether its service may have it already: from another node, or from a delivery that has failed.
    pub may_have_left: bool,
}

impl Command {
    /// Builds the command that asks a service to execute or undo one step of a saga. `attempt` counts from 1.
    /// `offset` is that of the record in `dibs.sagas` that causes the command.
    pub(crate) fn new(saga: &Saga, task: Task, attempt: u32, offset: u64) -> Command {
        let version = &saga.version;
        let step = version.step_name(task.step);
        let direction = task.direction.name();

        // The key is the same for all attempts and both directions, so that a service can recognise them.
        let mut value = begin_json(saga, step);
        write!(value, r#","step":"{step}","direction":"{direction}","attempt":{attempt}"#)
            .expect("writing into memory");
        if task.direction == Direction::Compensate {
            add_field(&mut value, "cause", saga.cause());
        }
        end_json(saga, &mut value);

        Command {
            target: version.topic(task).map_or(Target::Coupon, |topic| Target::Topic(topic.to_owned())),
            saga: StoredSaga(&saga.bytes).id().to_owned(),
            correlation: saga.correlation(task, attempt),
            direction: task.direction,
            protocol: version.reply_rules(task).protocol.unwrap_or_default(),
            value,
            offset,
            may_have_left: false,
        }
    }

    /// Builds the event for the latest outcome of a saga. `None` if it has no topic for that.
    pub(crate) fn outcome(saga: &Saga, offset: u64) -> Option<Command> {
        let topic = saga.version.definition.outcome.as_ref()?.to_string();
        let stored = StoredSaga(&saga.bytes);
        let name = format!("outcome/{}", stored.outcomes().len());
        let state = saga.state();

        let mut value = begin_json(saga, &name);
        add_field(&mut value, "state", Some(state.name()));
        add_field(&mut value, "cause", saga.cause());
        add_field(&mut value, "obstacle", saga.obstacle());
        add_field(&mut value, "skipped", Some(saga.skipped_steps()).filter(|steps| !steps.is_empty()));
        end_json(saga, &mut value);

        Some(Command {
            target: Target::Outcome { topic, state },
            saga: stored.id().to_owned(),
            correlation: format!("{}/{name}", stored.id()),
            direction: Direction::Execute,
            protocol: ReplyProtocol::default(),
            value,
            offset,
            may_have_left: false,
        })
    }

    pub(crate) fn is_outcome(&self) -> bool {
        matches!(self.target, Target::Outcome { .. })
    }

    /// The win that must permit this command. Only a forward command has one.
    pub fn win(&self) -> Option<Coupon> {
        #[derive(Deserialize)]
        struct Body {
            input: Value,
        }
        if self.is_outcome() || self.direction == Direction::Compensate {
            return None;
        }

        let Body { input } = serde_json::from_slice(&self.value).ok()?;
        Coupon::followed_by(input)
    }
}

/// Begins the JSON object of a command or an outcome, whose idempotency key is `ID/NAME`.
///
/// It is written by hand, so that input and replies stay exactly as they were written.
fn begin_json(saga: &Saga, name: &str) -> Vec<u8> {
    // Only the id can have characters that JSON escapes.
    let id = serde_json::to_string(StoredSaga(&saga.bytes).id()).expect("a string is JSON");
    let unclosed_id = &id[..id.len() - 1];
    let Definition { name: definition, version, .. } = &saga.version.definition;

    let mut value = Vec::with_capacity(1_024);
    write!(value, r#"{{"key":{unclosed_id}/{name}","saga":"{definition}","version":{version},"id":{id}"#)
        .expect("writing into memory");
    value
}

fn add_field(json: &mut Vec<u8>, name: &str, value: Option<impl Serialize>) {
    if let Some(value) = value {
        write!(json, ",\"{name}\":").expect("writing into memory");
        serde_json::to_writer(json, &value).expect("writing into memory");
    }
}

/// Adds the input and the replies, and closes the object.
fn end_json(saga: &Saga, json: &mut Vec<u8>) {
    let stored = StoredSaga(&saga.bytes);
    json.extend(b",\"input\":");
    json.extend(stored.input(&saga.version.dictionary));

    json.extend(b",\"replies\":{");
    // The command carries the replies of the steps that are done. Replies that arrive after the compensation
    // has begun are left out, so that they do not change the commands.
    let forward = stored.events().take_while(|event| event.task.direction == Direction::Execute);
    let replies = forward.filter(|event| event.kind == EventKind::Done && !event.text.is_empty());
    for (i, reply) in replies.enumerate() {
        let comma = if i > 0 { "," } else { "" };
        write!(json, "{comma}\"{}\":", saga.version.step_name(reply.task.step)).expect("writing into memory");
        json.extend(reply.text);
    }
    json.extend(b"}}");
}
