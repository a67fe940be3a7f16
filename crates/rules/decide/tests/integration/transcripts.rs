//! Readable test cases: each command is followed by its verdict and events.
//!
//! `UPDATE=1 cargo test -p dibs-decide` rewrites the files. Check the difference before you commit it.
//!
//! A line of a script is one of these: `TIME COMMAND-JSON` for campaign `c`, `TIME @KEY COMMAND-JSON` for
//! another record key, `snapshot`, or a comment that starts with `#`. Indented lines are the output.

use std::{fmt::Write, fs, path::Path};

use dibs_decide::{Record, State};
use dibs_model::Timestamp;

fn run(script: &str) -> String {
    let mut state = State::new(1);
    let mut offset = 0;
    let mut out = String::new();
    for line in script.lines().filter(|l| !l.starts_with(' ')) {
        out.push_str(line);
        out.push('\n');
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        if line == "snapshot" {
            state = State::restore(&state.snapshot(), 2).unwrap();
            continue;
        }
        let (time, rest) = line.split_once(' ').expect("TIME COMMAND");
        let (key, json) = match rest.strip_prefix('@') {
            Some(rest) => rest.split_once(' ').expect("@KEY COMMAND"),
            None => ("c", rest),
        };
        let mut events = Vec::new();
        let time = Timestamp(time.parse().expect("milliseconds"));
        let (key, value) = (Some(key.as_bytes()), Some(json.as_bytes()));
        let verdict = state.apply_record(
            Record { offset, timestamp: time, key, value, actor: "", revision: None },
            &mut events,
        );
        offset += 1;
        writeln!(out, "  {} {verdict:?}", verdict.number()).unwrap();
        for (_, event) in events {
            writeln!(out, "  + {event:?}").unwrap();
        }
    }
    out
}

#[test]
fn transcripts_match_the_stored_output() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("testdata");
    let mut files: Vec<_> = fs::read_dir(folder).unwrap().map(|e| e.unwrap().path()).collect();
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
