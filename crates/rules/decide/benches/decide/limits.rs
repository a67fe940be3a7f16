//! A year of daily rounds in 2,000 stores with 10 items, next to a plain campaign:
//! `cargo bench -p dibs-decide -- limits [WINNERS]`.

use std::{assert_matches, process::Command, time::Instant};

use dibs_decide::{CampaignIndex, Event, Record, State};
use dibs_model::{Timestamp, Verdict};
use serde_json::{Value, json};

const STORES: u64 = 2_000;
const ITEMS: u64 = 10;
const CHOICES: u64 = STORES * ITEMS;
const ROUNDS: u64 = 365;
const DAY_MS: u64 = 86_400_000;
const OPENS_AT_MS: u64 = 1_900_000_000_000;
/// Number of claims that are written ahead of the timer. Few, so that they add little to the memory.
const BATCH: usize = 1_000;
const RELEASES: u64 = 1_000;

const PLAIN: &str = "plain";
const STORES_AND_USERS: &str = "per round, store and item; per user and round";
const DEVICES: &str = "the same, and per device";

/// A state with one campaign.
struct Log {
    state: State,
    events: Vec<(CampaignIndex, Event)>,
    offset: u64,
}

impl Log {
    /// `fields` are further fields of the command `create`.
    fn new(stock: u64, mut fields: Value) -> Log {
        let mut log = Log { state: State::new(1), events: Vec::new(), offset: 0 };
        fields["type"] = "create".into();
        fields["rules"] = 6.into();
        fields["title"] = "bench".into();
        fields["stock"] = stock.into();
        fields["opens_at"] = OPENS_AT_MS.into();
        assert_eq!(log.apply(0, &fields.to_string()), Verdict::Created);
        log
    }

    fn apply(&mut self, day: u64, command: &str) -> Verdict {
        let timestamp = Timestamp((OPENS_AT_MS + day * DAY_MS) as i64);
        let record = Record::new(self.offset, timestamp, b"c", command.as_bytes());
        self.offset += 1;
        self.events.clear();
        self.state.apply_record(record, &mut self.events)
    }
}

fn choices() -> Value {
    let names = |letter: char, count: u64| (0..count).map(|n| format!("{letter}{n}")).collect::<Vec<_>>();
    json!({"store": names('s', STORES), "item": names('i', ITEMS)})
}

/// Consecutive users make all choices in turn, in a scattered order.
fn claim(subject: &str, user: u64) -> String {
    let choice = user * 7_919 % CHOICES;
    let choice = format!(r#""choice":{{"item":"i{}","store":"s{}"}}"#, choice % ITEMS, choice / ITEMS);
    let params = match subject {
        PLAIN => String::new(),
        DEVICES => format!(r#","claim_wish":{{{choice},"facts":{{"device":"{user:022}"}}}}"#),
        _ => format!(r#","claim_wish":{{{choice}}}"#),
    };
    format!(r#"{{"type":"claim","user":"user-{user:08}"{params}}}"#)
}

/// `args` are the number of winners, and in a child process the subject.
pub(crate) fn run(args: &[String]) {
    let winners: u64 =
        args.first().map_or(10_000_000, |winners| winners.parse().expect("a number of winners"));
    if let Some(subject) = args.get(1) {
        return measure_wins(subject, winners);
    }
    println!("{winners} winners; {STORES} stores × {ITEMS} items × {ROUNDS} rounds");
    println!(
        "| limits | a claim in the first tenth | in the last tenth | last / first | resident memory a winner |"
    );
    println!("| --- | ---: | ---: | ---: | ---: |");
    // A process for each, because an allocator keeps memory that was freed.
    for subject in [PLAIN, STORES_AND_USERS, DEVICES] {
        let mut child = Command::new(std::env::current_exe().expect("the program has a path"));
        assert!(
            child
                .args(["limits", &winners.to_string(), subject])
                .status()
                .expect("the program runs")
                .success()
        );
    }
    for waiting_choices in [0, CHOICES] {
        measure_releases(waiting_choices, RELEASES.min(winners / 100).max(1));
    }
}

fn measure_wins(subject: &str, winners: u64) {
    let per_round = winners.div_ceil(ROUNDS);
    let mut limits = vec![
        json!({"per": ["round", "store", "item"], "max": per_round.div_ceil(CHOICES)}),
        json!({"per": ["user", "round"], "max": 1}),
    ];
    limits.extend((subject == DEVICES).then(|| json!({"per": ["device"], "max": 5})));
    let rounds = json!({"every_seconds": DAY_MS / 1_000, "count": ROUNDS});
    let fields = json!({"campaign_rounds": rounds, "campaign_choices": choices(), "campaign_limits": limits});
    let before = resident_bytes();
    let mut log = Log::new(winners, if subject == PLAIN { json!({}) } else { fields });
    let mut nanos = Vec::new();
    for tenth in 0..10 {
        let users = winners * tenth / 10..winners * (tenth + 1) / 10;
        let mut seconds = 0.0;
        for first in users.clone().step_by(BATCH) {
            let claims: Vec<_> =
                (first..users.end).take(BATCH).map(|user| (user / per_round, claim(subject, user))).collect();
            let start = Instant::now();
            for (day, claim) in &claims {
                let verdict = log.apply(*day, claim);
                assert_matches!(verdict, Verdict::Won { .. }, "{claim}: {verdict:?}");
            }
            seconds += start.elapsed().as_secs_f64();
        }
        nanos.push(seconds * 1e9 / (users.end - users.start) as f64);
    }
    let (first, last) = (nanos[0], nanos[9]);
    let bytes = resident_bytes().saturating_sub(before) / winners;
    println!("| {subject} | {first:.0} ns | {last:.0} ns | {:.2} | {bytes} bytes |", last / first);
}

/// Every choice is sold out, and so many of them have a claim on their waitlist.
fn measure_releases(waiting_choices: u64, releases: u64) {
    let limits = json!([{"per": ["store", "item"], "max": 1}]);
    let mut log = Log::new(
        CHOICES * 2,
        json!({"campaign_choices": choices(), "campaign_limits": limits, "waitlist": 2}),
    );
    // Two claims wait for each choice, so that its waitlist outlasts a release.
    for user in 0..CHOICES + waiting_choices * 2 {
        log.apply(0, &claim(STORES_AND_USERS, user));
    }
    let waiting = |log: &Log| log.state.campaign("c").expect("it was created").waiting();
    assert_eq!(waiting(&log), waiting_choices * 2);
    let cancels: Vec<_> =
        (0..releases).map(|user| format!(r#"{{"type":"cancel","user":"user-{user:08}"}}"#)).collect();
    let start = Instant::now();
    for cancel in &cancels {
        let verdict = log.apply(0, cancel);
        assert_matches!(verdict, Verdict::Cancelled, "{cancel}: {verdict:?}");
    }
    let each = start.elapsed().div_f64(releases as f64);
    assert_eq!(waiting(&log), (waiting_choices * 2).saturating_sub(releases));
    println!("a release while {waiting_choices} choices have a waitlist: {each:.1?}");
}

fn resident_bytes() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").expect("this bench needs Linux");
    let kib = status
        .lines()
        .find_map(|line| line.strip_prefix("VmRSS:")?.trim().strip_suffix(" kB")?.parse::<u64>().ok());
    kib.expect("the status has VmRSS") * 1_024
}
