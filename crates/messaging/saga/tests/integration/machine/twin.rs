//! Random sagas, compared with a simple second implementation: a program that calls one service after the
//! other.

use std::collections::VecDeque;

use dibs_saga::{
    Action, Command, Definition, Direction, Filter, LogRecord, SagaState, Target, parse_definitions,
};
use fastrand::Rng;
use serde_json::json;

use crate::machine::log::{Log, empty_nest_reply, machine};

const SAGAS: u32 = 3_000;
const COMPENSATES: &str = "compensate = \"t\"\n";

/// How a service reacts to an attempt.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Reaction {
    Succeeds,
    Refuses,
    Fails,
    Ignores,
}

/// An attempt: step, direction and number.
type Attempt = (usize, Direction, u32);

fn definition(rng: &mut Rng) -> (String, Definition) {
    let mut text = "[saga.s]\nfailed = { coupon = \"cancel\" }\n".to_owned();
    let declare = |rng: &mut Rng, table: &str, status: &str| match rng.u8(..3) {
        0 => format!("{table}.success = {{ field = \"status\", equals = \"{status}\" }}\n"),
        _ => String::new(),
    };
    text += &declare(rng, "reply", "OK");
    let mut group = 0;
    for i in 0..rng.usize(1..6) {
        group += usize::from(rng.bool());
        let undo = rng.choice([COMPENSATES, COMPENSATES, "compensate = false\n", ""]).unwrap();
        let retries = match rng.u32(..4) {
            3 => String::new(),
            count => format!("retries = {count}\ncompensate_retries = {count}\n"),
        };
        text += &format!(
            "[[saga.s.step]]\nname = \"{i}\"\ncommand = \"t\"\ngroup = \"{group}\"\n{undo}{retries}"
        );
        text += &declare(rng, "reply", "DONE");
        if undo == COMPENSATES {
            text += &declare(rng, "compensate_reply", "UNDONE");
        }
    }
    let [definition] = parse_definitions(&text).unwrap().try_into().unwrap();
    (text, definition)
}

/// The reaction to an attempt. It depends on nothing else. Parallel steps only succeed or reject: the order
/// of their retries would depend on time.
fn react(seed: u64, definition: &Definition, (step, direction, attempt): Attempt) -> Reaction {
    let number = step as u64 * 10_000 + u64::from(attempt) * 10 + direction as u64;
    let mut rng = Rng::with_seed(seed * 1_000_003 + number);
    rng.u64(..);
    let stages = definition.stages();
    let is_parallel = stages.iter().any(|stage| stage.len() > 1 && stage.contains(&(step as u8)));
    match rng.u8(..10) {
        _ if step == definition.steps.len() => Reaction::Succeeds,
        0 => Reaction::Refuses,
        1 | 2 if !is_parallel => Reaction::Fails,
        3 if !is_parallel => Reaction::Ignores,
        _ => Reaction::Succeeds,
    }
}

/// The status that means success for an attempt. `None` if the definition declares none.
fn declared_status(definition: &Definition, (step, direction, _): Attempt) -> Option<&'static str> {
    match definition.steps.get(step)? {
        step if direction == Direction::Compensate && step.compensate_reply.is_some() => Some("UNDONE"),
        step if step.reply.is_some() => Some("DONE"),
        _ => definition.reply.success.as_ref().map(|_| "OK"),
    }
}

/// One of the replies that express a reaction. `None` if the service is silent.
fn reply(rng: &mut Rng, reaction: Reaction, declared: Option<&str>, correlation: &str) -> Option<LogRecord> {
    let other = ["OK", "DONE", "UNDONE", "FAILED"].into_iter().filter(|status| Some(*status) != declared);
    let other = rng.choice(Vec::from_iter(other)).unwrap();
    let success = declared.unwrap_or(other);
    let json = match (reaction, rng.u8(..4)) {
        (Reaction::Ignores, _) => return None,
        (Reaction::Succeeds, _) => json!({ "status": success }),
        (Reaction::Refuses, _) => json!({ "status": success, "refused": "no" }),
        (Reaction::Fails, 0) => return Some(empty_nest_reply(correlation, Some("thrown"))),
        (Reaction::Fails, 1) if declared.is_some() => return Some(empty_nest_reply(correlation, None)),
        (Reaction::Fails, 2) if declared.is_some() => json!({ "status": other }),
        (Reaction::Fails, _) => json!({ "status": success, "error": "broken" }),
    };
    let json = if rng.bool() { json } else { json!(json.to_string()) };
    Some(LogRecord::reply(correlation, json.to_string().into()))
}

/// Whether a step has no retries left after this attempt. Without `retries`, it always has.
fn is_last(definition: &Definition, step: usize, attempt: u32) -> bool {
    definition.steps[step].retries.is_some_and(|retries| attempt > retries)
}

/// Runs a saga as a simple program would. Returns the attempts in order, and the final state.
fn expected(seed: u64, definition: &Definition) -> (Vec<Attempt>, SagaState) {
    let (mut attempts, mut touched) = (Vec::new(), vec![false; definition.steps.len()]);
    let (mut has_failed, mut needs_operator) = (false, false);
    for stage in definition.stages() {
        let steps: Vec<usize> = stage.map(usize::from).collect();
        attempts.extend(steps.iter().map(|step| (*step, Direction::Execute, 1)));
        for &step in &steps {
            let mut attempt = 1;
            // After a failure, nobody waits for the other replies.
            while !has_failed {
                match react(seed, definition, (step, Direction::Execute, attempt)) {
                    Reaction::Succeeds => break,
                    Reaction::Refuses => (has_failed, touched[step]) = (true, attempt > 1),
                    Reaction::Fails | Reaction::Ignores if is_last(definition, step, attempt) => {
                        (has_failed, touched[step]) = (true, true);
                    }
                    Reaction::Fails | Reaction::Ignores => {
                        attempt += 1;
                        attempts.push((step, Direction::Execute, attempt));
                        continue;
                    }
                }
                break;
            }
            let refused = react(seed, definition, (step, Direction::Execute, attempt)) == Reaction::Refuses;
            let is_first_failure = has_failed && !touched[step] && refused && attempt == 1;
            let earlier = steps.iter().take_while(|s| **s != step);
            let failed_before = earlier
                .map(|s| react(seed, definition, (*s, Direction::Execute, 1)))
                .any(|reaction| steps.len() > 1 && reaction == Reaction::Refuses);
            touched[step] |= !is_first_failure || failed_before;
            needs_operator |= has_failed && touched[step] && definition.steps[step].compensate.is_none();
        }
        if has_failed {
            break;
        }
    }
    if !has_failed {
        return (attempts, SagaState::Completed);
    }
    for stage in definition.stages().into_iter().rev() {
        let needs_undo =
            |step: &usize| touched[*step] && definition.steps[*step].compensation_topic().is_some();
        let steps: Vec<usize> = stage.map(usize::from).filter(needs_undo).collect();
        attempts.extend(steps.iter().map(|step| (*step, Direction::Compensate, 1)));
        let mut is_stuck = false;
        for step in steps {
            let mut attempt = 1;
            loop {
                match react(seed, definition, (step, Direction::Compensate, attempt)) {
                    Reaction::Succeeds => break,
                    Reaction::Fails | Reaction::Ignores if !is_last(definition, step, attempt) => {
                        attempt += 1;
                        attempts.push((step, Direction::Compensate, attempt));
                    }
                    _ => {
                        is_stuck = true;
                        break;
                    }
                }
            }
        }
        if is_stuck {
            return (attempts, SagaState::NeedsAttention);
        }
    }
    attempts.push((definition.steps.len(), Direction::Compensate, 1));
    (attempts, if needs_operator { SagaState::NeedsAttention } else { SagaState::Compensated })
}

/// Runs the same saga with the machine.
fn actual(seed: u64, text: &str, definition: &Definition) -> (Vec<Attempt>, SagaState) {
    let mut log = Log::default();
    let mut machine = machine(&mut log, text);
    let upgrade = log.append(0, &LogRecord::upgrade());
    log.read(upgrade, 1, |record| machine.apply(record, None));
    let mut rng = Rng::with_seed(seed);
    let (mut time, mut attempts, mut queue) = (1_000, Vec::new(), VecDeque::<Command>::new());
    let mut next = LogRecord::start("s", "id", b"{}".into());
    loop {
        let (offset, mut commands) = (log.append(time, &next), Vec::new());
        log.read(offset, 1, |record| machine.apply(record, Some(&mut commands)));
        queue.extend(commands);
        next = loop {
            let Some(command) = queue.pop_front() else {
                let state = machine.select(&Filter::default(), None, 1).1[0].state;
                match machine.due().filter(|_| !state.is_final()) {
                    Some(due) => time = due,
                    None => return (attempts, state),
                }
                break LogRecord::tick();
            };
            let parts: Vec<&str> = command.correlation.split('/').collect();
            let step = parts[1].parse().unwrap_or(definition.steps.len());
            let attempt = (step, command.direction, parts[3].parse().unwrap());
            attempts.push(attempt);
            let declared = declared_status(definition, attempt);
            if let Some(reply) =
                reply(&mut rng, react(seed, definition, attempt), declared, &command.correlation)
            {
                break reply;
            }
        };
    }
}

#[test]
fn random_sagas_send_the_commands_of_a_simple_program() {
    for seed in dibs_cases::seeds(SAGAS) {
        let (text, definition) = definition(&mut Rng::with_seed(seed));
        let (mut expected, mut actual) = (expected(seed, &definition), actual(seed, &text, &definition));
        // Parallel commands leave before the first of them is answered.
        expected.0.sort();
        actual.0.sort();
        assert_eq!(expected, actual, "seed {seed}\n{text}");
    }
}

#[test]
fn a_running_saga_keeps_the_version_that_it_started_with() {
    let text = |version: u32, topic: &str| {
        format!("[saga.s]\nversion = {version}\nstep = [{{ name = \"a\", command = \"{topic}\" }}]")
    };
    let mut log = Log::default();
    let mut machine = machine(&mut log, &text(1, "old"));
    let mut apply = |record: &LogRecord| {
        let (offset, mut commands) = (log.append(1, record), Vec::new());
        log.read(offset, 1, |record| machine.apply(record, Some(&mut commands)));
        commands.into_iter().map(|command| command.target).collect::<Vec<_>>()
    };
    let topic = |name: &str| [Target::Topic(name.to_owned())];
    let define = |version, topic| LogRecord::define(&parse_definitions(&text(version, topic)).unwrap()[0]);
    assert_eq!(apply(&LogRecord::start("s", "x", b"{}".into())), topic("old"));
    apply(&define(2, "new"));
    // An older node adds its version later.
    apply(&define(1, "other"));
    assert_eq!(apply(&LogRecord::act(Action::Retry, "x", "kim")), topic("old"));
    assert_eq!(apply(&LogRecord::start("s", "y", b"{}".into())), topic("new"));
}

/// Anybody can write to the topic.
#[test]
fn random_records_cause_no_panic() {
    const WORDS: [&str; 12] = [
        "define",
        "start",
        "retry",
        "s",
        "id",
        "id/0/execute/1",
        "id/9/compensate/4294967295",
        "{}",
        "[",
        "\0",
        "t",
        "",
    ];
    let mut rng = Rng::with_seed(1);
    let mut log = Log::default();
    let (text, _) = definition(&mut rng);
    let mut machine = machine(&mut log, &text);
    for i in 0..20_000 {
        let mut word = || WORDS[rng.usize(..WORDS.len())].as_bytes().to_vec();
        let names = ["dibs-record", "dibs-saga", "kafka_correlationId", "dibs-operator"];
        let headers = names.map(|name| (name, word())).into_iter().skip(i % 3).collect();
        let offset = log.append(word().len() as u64, &LogRecord { key: word(), value: word(), headers });
        log.read(offset, 1, |record| machine.apply(record, Some(&mut Vec::new())));
    }
    let snapshot = machine.snapshot(100).concat();
    assert!(dibs_saga::Machine::restore(&snapshot).is_ok());
    for _ in 0..20_000 {
        let mut damaged = snapshot.clone();
        let at = rng.usize(..damaged.len());
        damaged[at] = rng.u8(..);
        damaged.truncate(rng.usize(at..=snapshot.len()));
        if let Ok(machine) = dibs_saga::Machine::restore(&damaged) {
            machine.select(&Filter::default(), None, 10);
            machine.unanswered_since(0, &mut Vec::new());
        }
    }
}
