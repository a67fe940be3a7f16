//! Measures decided claims per second on one core, including the decoding of JSON: `cargo bench -p
//! dibs-decide`. The bench of dibs-flow also decodes record batches.

mod draw;
mod limits;

use std::time::Instant;

use dibs_decide::{Record, State};
use dibs_model::{Command, Timestamp};

const CLAIMS: u64 = 4_000_000;

fn record(offset: u64, value: &[u8]) -> Record<'_> {
    Record::new(offset, Timestamp(1), b"c", value)
}

fn main() {
    // Cargo adds `--bench`.
    let args: Vec<String> = std::env::args().skip(1).filter(|arg| !arg.starts_with("--")).collect();
    if args.first().is_some_and(|name| name == "limits") {
        return limits::run(&args[1..]);
    }
    if args.first().is_some_and(|name| name == "draw") {
        return draw::run();
    }
    for (name, stock, users) in [
        ("sold out after 1,000", 1_000, CLAIMS),
        ("every claim wins", CLAIMS, CLAIMS),
        ("every claim repeats a win", 100_000, 100_000),
    ] {
        let values: Vec<Vec<u8>> =
            (0..users).map(|u| Command::claim(format!("user-{u:08}"), "").to_json()).collect();
        let create = format!(r#"{{"type":"create","title":"bench","stock":{stock}}}"#);
        let mut state = State::new(1);
        let mut events = Vec::new();
        state.apply_record(record(0, create.as_bytes()), &mut events);
        let start = Instant::now();
        for i in 0..CLAIMS {
            let value = &values[(i % users) as usize];
            state.apply_record(record(i + 1, value), &mut events);
            events.clear();
        }
        let rate = CLAIMS as f64 / start.elapsed().as_secs_f64() / 1e6;
        let start = Instant::now();
        let bytes = state.snapshot();
        let written = start.elapsed();
        let start = Instant::now();
        State::restore(&bytes, 1).expect("just written");
        println!(
            "{name:<28} {rate:6.2} M claims/s   snapshot {:.1} MB, written in {written:.0?}, read in {:.0?}",
            bytes.len() as f64 / 1e6,
            start.elapsed()
        );
    }
}
