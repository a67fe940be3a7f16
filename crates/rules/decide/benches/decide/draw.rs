//! Measures the longest record of a draw, for which claims of other campaigns wait:
//! `cargo bench -p dibs-decide -- draw`.

use std::{
    assert_matches,
    time::{Duration, Instant},
};

use dibs_decide::{Record, State};
use dibs_model::{ClaimParams, Command, Keys, Timestamp, Verdict};

const SIZES: [&str; 10] = ["240", "245", "250", "255", "260", "265", "270", "275", "280", "285"];

pub(crate) fn run() {
    for (entries, stock) in [(100_000, 1_000), (1_000_000, 1_000), (1_000_000, 10_000), (1_000_000, 100_000)]
    {
        let mut state = State::new(1);
        let allotment = format!(
            r#""campaign_choices":{{"size":{SIZES:?}}},"campaign_limits":[{{"per":["size"],"max":{}}},{{"per":["card"],"max":1}}]"#,
            stock / SIZES.len()
        );
        let create = format!(
            r#"{{"type":"create","rules":7,"title":"t","stock":{stock},"draw_seconds":10,{allotment}}}"#
        );
        apply(&mut state, Timestamp(1), create.as_bytes());
        for number in 0..entries {
            let (user, choice) =
                (format!("user-{number}"), Keys::from_iter([("size", SIZES[number % SIZES.len()])]));
            let params =
                ClaimParams { choice, facts: Keys::from_iter([("card", &*user)]), ..ClaimParams::default() };
            let claim = Command::Claim { user: user.into(), key: "".into(), params: Some(params.into()) };
            apply(&mut state, Timestamp(1), &claim.to_json());
        }
        let later = Timestamp(2_000_000_000_000);
        let draw = Command::Draw { seed: "0123456789abcdef".into(), signature: "".into() };
        let mut times = vec![apply(&mut state, later, &draw.to_json())];
        while state.at(0).is_drawing() {
            times.push(apply(&mut state, later, &Command::Sweep { names_refunds: false }.to_json()));
        }
        assert_eq!(state.at(0).live(), stock as u64);
        let (all, longest) = (times.iter().sum::<Duration>(), times.iter().max().expect("there was a draw"));
        println!(
            "{entries:>8} entries, {stock:>6} winners: {} records, {all:.1?} in all, the longest {longest:.1?}",
            times.len()
        );
    }
}

fn apply(state: &mut State, now: Timestamp, command: &[u8]) -> Duration {
    let start = Instant::now();
    let verdict = state.apply_record(Record::new(state.next_offset(), now, b"c", command), &mut Vec::new());
    assert_matches!(verdict, Verdict::Created | Verdict::Waitlisted { .. } | Verdict::Done);
    start.elapsed()
}
