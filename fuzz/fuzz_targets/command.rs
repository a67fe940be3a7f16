//! Decodes arbitrary bytes as commands, one per line, and applies them under every version of the rules.
//!
//! Decoding must not panic. An encoded command must decode to the same command. No sequence of commands may
//! violate an assertion of `decide`.

#![no_main]

use dibs_decide::{Record, State};
use dibs_model::{Command, RULES, Timestamp};
use libfuzzer_sys::fuzz_target;

fuzz_target!(|data: &[u8]| {
    for rules in 1..=RULES {
        let mut state = State::new(1);
        let mut events = Vec::new();
        let create = format!(
            r#"{{"type":"create","rules":{rules},"title":"t","stock":2,"per_user_limit":2,"hold_seconds":1,"waitlist":2}}"#
        );
        let values = std::iter::once(create.as_bytes()).chain(data.split(|b| *b == b'\n'));
        for (offset, value) in values.enumerate() {
            if let Ok(command) = Command::decode(value) {
                let json = command.to_json();
                assert_eq!(Command::decode(&json).as_ref(), Ok(&command));
            }
            // Takes the time from the value, so that reservations expire and clocks go back.
            let timestamp = Timestamp(value.last().map_or(0, |b| i64::from(*b) * 100));
            let (offset, key, value) = (offset as u64, Some(&b"c"[..]), Some(value));
            state.apply_record(Record { offset, timestamp, key, value, actor: "", revision: None }, &mut events);
            for campaign in state.campaigns().iter().map(|c| c.load()) {
                assert!(campaign.live() <= campaign.stock());
            }
        }
        assert!(State::restore(&state.snapshot(), 2).is_ok());
    }
});
