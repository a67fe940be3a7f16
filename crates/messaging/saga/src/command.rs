//! The commands that services get.

use std::io::Write;

use crate::{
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
}

/// A command to send. The same command always has the same content.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Command {
    /// Where it goes.
    pub target: Target,
    /// Id of the saga. It is the key of the record, so that a service gets the commands of a saga in order.
    pub saga: String,
    /// Identifies this attempt. The reply must contain it.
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
        let stored = StoredSaga(&saga.bytes);
        let version = &saga.version;
        let input = stored.input(&version.dictionary);

        // The JSON is written by hand, so that input and replies stay exactly as they were written. Only the
        // id can have characters that JSON escapes.
        let id = stored.id();
        let quoted = serde_json::to_string(id).expect("a string is JSON");
        // The idempotency key is `"ID/STEP"`, so it begins like the quoted id without its closing quote.
        let key_start = &quoted[..quoted.len() - 1];
        let name = &version.definition.name;
        let number = version.definition.version;
        let step = version.step_name(task.step);
        let direction = task.direction.name();

        let mut value = Vec::with_capacity(input.len() + 512);
        // The key is the same for all attempts and both directions, so that a service can recognise them.
        write!(
            value,
            r#"{{"key":{}/{step}","saga":"{name}","version":{number},"id":{quoted},"step":"{step}","direction":"{direction}","attempt":{attempt}"#,
            key_start,
        )
        .expect("writing into memory");
        value.extend(b",\"input\":");
        value.extend(input);

        value.extend(b",\"replies\":{");
        // The command carries the replies of the steps that are done. Replies that arrive after the
        // compensation has begun are left out, so that they do not change the commands.
        let forward = stored.events().take_while(|event| event.task.direction == Direction::Execute);
        let replies = forward.filter(|event| event.kind == EventKind::Done && !event.text.is_empty());
        for (i, reply) in replies.enumerate() {
            let comma = if i > 0 { "," } else { "" };
            write!(value, "{comma}\"{}\":", version.step_name(reply.task.step)).expect("writing into memory");
            value.extend(reply.text);
        }
        value.extend(b"}}");

        Command {
            target: version.topic(task).map_or(Target::Coupon, |topic| Target::Topic(topic.to_owned())),
            saga: id.to_owned(),
            correlation: saga.correlation(task, attempt),
            direction: task.direction,
            protocol: version.reply_rules(task).protocol.unwrap_or_default(),
            value,
            offset,
            may_have_left: false,
        }
    }
}
