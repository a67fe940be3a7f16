//! Readable test cases: each record is followed by the commands that it causes, and by the new state of the
//! saga.
//!
//! `UPDATE=1 cargo test -p dibs-saga transcripts` rewrites the files. Check the difference before you commit
//! it.
//!
//! A line of a script is one of these, with a time in ms: `TIME start ID JSON`,
//! `TIME reply CORRELATION JSON`, `TIME tick`, `TIME pause TOPIC`, `TIME resume TOPIC`, `TIME win-lost ID`,
//! `TIME win-expired ID`, `TIME win-kept ID`, `TIME win-cancelled ID BY`, `TIME withheld CORRELATION [left]`,
//! or `TIME retry|skip|done|compensate ID`. `snapshot` restores the machine from its snapshot. Lines that
//! start with `#` are comments. Indented lines are the output.
//!
//! A script begins with rules version 1, until `TIME upgrade` or `TIME upgrade V2`. An ID such as `order:a`
//! names its saga, and the default is `fulfil`. `TIME nest-error CORRELATION TEXT` and
//! `TIME nest-end CORRELATION` are the empty replies of NestJS.

use std::{fmt::Write, fs, path::Path};

use dibs_saga::{Action, Command, Filter, LogRecord, Machine, Target};

use crate::machine::log::{Log, empty_nest_reply, machine};

const DEFINITIONS: &str = include_str!("../../../testdata/fulfil.toml");

fn record(line: &str) -> LogRecord {
    let (kind, rest) = line.split_once(' ').unwrap_or((line, ""));
    let (first, json) = rest.split_once(' ').unwrap_or((rest, ""));
    match kind {
        "start" => LogRecord::start(first.split_once(':').map_or("fulfil", |id| id.0), first, json.into()),
        "reply" => LogRecord::reply(first, json.into()),
        "nest-error" => empty_nest_reply(first, Some(json)),
        "nest-end" => empty_nest_reply(first, None),
        "upgrade" if first.is_empty() => LogRecord::upgrade(),
        "upgrade" => LogRecord { value: format!("\"{first}\"").into(), ..LogRecord::upgrade() },
        "win-lost" => LogRecord::win_lost(first),
        "win-expired" => LogRecord::win_expired(first),
        "win-kept" => LogRecord::win_kept(first),
        "win-cancelled" => LogRecord::win_cancelled(first, json),
        "withheld" => LogRecord::withheld(first.split('/').next().unwrap(), first, json == "left"),
        "win-cancelled-0.9.0" => {
            let mut record = LogRecord::withheld(first.split('/').next().unwrap(), first, json == "left");
            record.headers[0].1 = b"win-cancelled".into();
            record
        }
        "tick" => LogRecord::tick(),
        "pause" => LogRecord::pause(first),
        "resume" => LogRecord::resume(first),
        _ => {
            let action = Action::ALL.into_iter().find(|a| a.name() == kind).expect("a known kind");
            LogRecord::act(action, first, "kim")
        }
    }
}

fn describe(command: &Command) -> String {
    let value: serde_json::Value = serde_json::from_slice(&command.value).expect("a command is JSON");
    let field = |name| value.get(name).map(|json| format!(" {name}={json}")).unwrap_or_default();
    let why = field("cause") + &field("obstacle");
    match &command.target {
        Target::Topic(topic) => {
            format!("{topic} <- {} replies={}{why}", command.correlation, value["replies"])
        }
        Target::Outcome { topic, state } => {
            format!("{topic} <- {} {}{why}", command.correlation, state.name())
        }
        Target::Coupon => format!("cancel the coupon {} ({})", value["input"], command.correlation),
    }
}

fn states(machine: &Machine) -> Vec<String> {
    let (_, sagas) = machine.select(&Filter::default(), None, usize::MAX);
    let state = |s: &dibs_saga::Summary| {
        let step = s.step.as_ref().map_or(String::new(), |step| format!(" at {step}"));
        let error = s.error.as_ref().map_or(String::new(), |error| format!(" ({error})"));
        let late = s.late_reply.as_ref().map_or(String::new(), |late| format!(", late reply {}", late.text));
        format!("{}: {}{step}{error}{late}", s.id, s.state.name())
    };
    sagas.iter().map(state).collect()
}

fn run(script: &str) -> String {
    let mut log = Log::default();
    let mut machine = machine(&mut log, DEFINITIONS);
    let (mut out, mut shown) = (String::new(), Vec::new());
    for line in script.lines().filter(|l| !l.starts_with(' ')) {
        writeln!(out, "{line}").unwrap();
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        if line == "snapshot" {
            machine = Machine::restore(&machine.snapshot(64).concat()).unwrap();
            continue;
        }
        let (time, rest) = line.split_once(' ').expect("TIME RECORD");
        let offset = log.append(time.parse().expect("milliseconds"), &record(rest));
        let mut commands = Vec::new();
        log.read(offset, 1, |record| machine.apply(record, Some(&mut commands)));
        for command in &commands {
            writeln!(out, "  > {}", describe(command)).unwrap();
        }
        let now = states(&machine);
        for state in now.iter().filter(|state| !shown.contains(*state)) {
            writeln!(out, "  {state}").unwrap();
        }
        shown = now;
    }
    out
}

#[test]
fn transcripts_match_the_stored_output() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("testdata");
    let mut files: Vec<_> = fs::read_dir(folder).unwrap().map(|e| e.unwrap().path()).collect();
    files.retain(|file| file.extension().is_some_and(|e| e == "txt"));
    files.sort();
    assert!(!files.is_empty());
    for file in files {
        let script = fs::read_to_string(&file).unwrap();
        let got = run(&script);
        if std::env::var_os("UPDATE").is_some() {
            fs::write(&file, &got).unwrap();
        }
        assert_eq!(got, fs::read_to_string(&file).unwrap(), "{}", file.display());
    }
}
