//! Load tests against a fake server. A correct server passes despite network faults, and each bug is found.

mod fake;
mod limits;

use std::assert_matches;

use clap::Parser;
use dibs_rush::{
    DemoArgs, Report, Row, RushArgs, RushConfig, RushError, ServerHandle, Silent, demo, run, table,
};
use fake::{FakeServer, Fault};

#[derive(Parser)]
struct Cli {
    #[command(flatten)]
    rush: RushArgs,
}

async fn rush(fake: &FakeServer, more: &str) -> Result<Report, RushError> {
    rush_at(&fake.url, more).await
}

async fn rush_at(url: &str, more: &str) -> Result<Report, RushError> {
    let line = format!("rush --url {url} --campaign c --connections 16 --seed 7 {more}");
    let config = RushConfig::try_from(Cli::parse_from(line.split_whitespace()).rush)?;
    run(config, &Silent).await
}

/// Runs 300 users with three attempts each, for 50 coupons. One claim in ten loses its connection.
async fn rush_with(fault: Fault) -> Report {
    let fake = FakeServer::start(fault).await;
    fake.campaign("c", 50, 1, 20);
    // `ForgetsAWin` needs an acknowledged win, so every response must arrive.
    let drop = if fault == Fault::ForgetsAWin { 0.0 } else { 0.1 };
    rush(&fake, &format!("--users 300 --press 3 --drop {drop}")).await.unwrap()
}

#[track_caller]
fn assert_exact(report: &Report) {
    assert_eq!(report.problems, [""; 0]);
    assert!(report.checked && report.exact && report.problem_count == 0);
}

#[track_caller]
fn assert_problem(report: &Report, kind: &str, words: &str) {
    let count = report.problem_kinds.get(kind).copied().unwrap_or(0);
    assert!(count > 0, "{kind} is not in {:?}: {:?}", report.problem_kinds, report.problems);
    let is_described = report.problems.iter().any(|p| p.starts_with(kind) && p.contains(words));
    assert!(is_described, "{words:?} is not in {:?}", report.problems);
    assert!(!report.exact);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_correct_server_has_no_problems() {
    let report = rush_with(Fault::None).await;
    assert_exact(&report);
    assert_eq!((report.stock, report.won, report.issued, report.remaining), (50, 50, 50, 0));
    assert_eq!((report.presses, report.pressed, report.given_up), (900, 900, 0));
    assert!(report.drops > 0 && report.retries >= report.drops);
    // Each attempt has exactly one final verdict. Attempts before the opening are retried.
    let verdicts: u64 =
        ["won", "already_won", "sold_out"].iter().filter_map(|v| report.outcomes.get(v)).sum();
    assert_eq!(verdicts, 900);
    assert!(report.outcomes["not_open"] > 0);
    assert_eq!(report.statuses[&409], report.outcomes["sold_out"]);
    assert!(report.latency.p50_us <= report.latency.p99_us && report.latency.p99_us <= report.latency.max_us);
}

#[tokio::test(flavor = "multi_thread")]
async fn network_faults_are_not_reported_as_problems() {
    for fault in [Fault::FailsSometimes, Fault::DropsConnections, Fault::AnswersSlowly] {
        let report = rush_with(fault).await;
        assert_exact(&report);
        assert_eq!((report.won, report.given_up), (50, 0), "{fault:?}");
        match fault {
            Fault::FailsSometimes => assert!(report.statuses[&500] > 0 && report.statuses[&503] > 0),
            Fault::DropsConnections => assert!(report.outcomes["lost"] > 0),
            _ => {}
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_bug_is_reported() {
    let bugs = [
        (Fault::OversellsByOne, "oversold", "highest rank 51"),
        (Fault::TwoCouponsForOneUser, "issued_twice", "allowed is 1"),
        (Fault::ForgetsAWin, "acknowledged_but_missing", "was acknowledged rank 3"),
        (Fault::ReusesACode, "issued_twice", "belongs to"),
        (Fault::SameRankForTwo, "issued_twice", "rank 3 belongs to"),
        (Fault::SkipsARank, "ranks_out_of_order", "1 ranks from 4 on were given to nobody"),
        (Fault::RefusesWhileSomeAreLeft, "under_issued", "2 coupons are left"),
        (Fault::ChangesACode, "contradictory_answers", "was shown rank "),
        (Fault::LosesACoupon, "acknowledged_but_missing", "the server knows no coupon"),
        (Fault::WinsAfterSoldOut, "contradictory_answers", "was told sold out, and was acknowledged a win"),
        (Fault::ShowsTheWinOfAnotherUser, "unexpected_answers", "the win of another user was shown"),
        (Fault::RanksOutOfOrder, "ranks_out_of_order", "rank 4 before it at 1"),
    ];
    for (fault, kind, words) in bugs {
        assert_problem(&rush_with(fault).await, kind, words);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn missing_coupons_in_the_ledger_are_reported() {
    let fake = FakeServer::start(Fault::LedgerStops).await;
    fake.campaign("c", 50, 1, 0);
    let report = rush(&fake, "--users 100 --patience 200ms").await.unwrap();
    assert_problem(&report, "not_in_the_ledger", "50 coupons are won, 5 are in the ledger");
    assert_eq!(report.ledger_after_ms, None);
}

#[tokio::test(flavor = "multi_thread")]
async fn wins_without_a_response_are_looked_up() {
    let fake = FakeServer::start(Fault::StopsAnswering).await;
    fake.campaign("c", 50, 1, 0);
    let report = rush(&fake, "--users 300 --patience 300ms").await.unwrap();
    // The server decided half of the claims correctly before it stopped answering, so there is no problem.
    assert_eq!(report.won, 25);
    assert_exact(&report);
    assert!(report.given_up > 0);
    let notes = report.notes.join("; ");
    assert!(notes.contains("attempts had no verdict") && notes.contains("the last because: "), "{notes}");
}

#[tokio::test(flavor = "multi_thread")]
async fn presses_are_given_up_after_the_patience_time() {
    let fake = FakeServer::start(Fault::AlwaysThrottles).await;
    fake.campaign("c", 5, 1, 0);
    let report = rush(&fake, "--users 20 --patience 100ms").await.unwrap();
    assert_eq!((report.given_up, report.won), (20, 0));
    assert!(report.outcomes["throttled"] > 20);
    // Without any verdict, the result cannot be verified.
    assert_problem(&report, "unverified", "not one verdict for 20 attempts");
}

#[tokio::test(flavor = "multi_thread")]
async fn each_press_may_win_with_keys() {
    let fake = FakeServer::start(Fault::None).await;
    fake.campaign("c", 1_000, 2, 0);
    let report = rush(&fake, "--users 100 --press 3 --keys --drop 0.1").await.unwrap();
    assert_exact(&report);
    assert_eq!((report.won, report.remaining), (200, 800));

    fake.campaign("c", 1_000, 2, 0);
    let report = rush(&fake, "--users 100 --press 3").await.unwrap();
    assert_exact(&report);
    assert_eq!(report.won, 100);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_second_win_without_keys_is_reported() {
    let fake = FakeServer::start(Fault::TwoCouponsForOneUser).await;
    fake.campaign("c", 50, 3, 0);
    let report = rush(&fake, "--users 100 --press 3").await.unwrap();
    assert_problem(&report, "issued_twice", "allowed is 1");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_second_rush_of_the_same_users_has_no_problems() {
    let fake = FakeServer::start(Fault::None).await;
    fake.campaign("c", 50, 1, 0);
    assert_exact(&rush(&fake, "--users 300").await.unwrap());
    let report = rush(&fake, "--users 300").await.unwrap();
    assert_exact(&report);
    assert_eq!((report.outcomes["already_won"], report.outcomes["sold_out"]), (50, 250));
    assert!(report.notes[0].starts_with("50 coupons were won before the rush"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_crowd_finds_the_bugs_of_a_server_too() {
    let fake = FakeServer::start(Fault::ForgetsAWin).await;
    fake.campaign("c", 50, 1, 20);
    let report = rush(&fake, "--mode crowd --users 300 --within 0s").await.unwrap();
    assert_eq!((report.pressed, report.connections, report.exact), (300, 16, false));
    assert!(report.acknowledged_but_missing > 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn open_mode_sends_all_presses() {
    let fake = FakeServer::start(Fault::None).await;
    fake.campaign("c", 50, 1, 0);
    let report = rush(&fake, "--users 300 --mode open --rate 5000 --ramp 0.05").await.unwrap();
    assert_exact(&report);
    assert_eq!(report.latency.count, 300);
}

#[tokio::test(flavor = "multi_thread")]
async fn early_users_press_before_a_new_campaign_opens() {
    let fake = FakeServer::start(Fault::None).await;
    let report = rush(&fake, "--create-stock 20 --opens-in 1s --users 100 --early 0.3").await.unwrap();
    assert_eq!((report.early, report.presses, report.stock), (30, 130, 20));
    assert_exact(&report);
    assert_eq!(report.won, 20);
}

#[tokio::test(flavor = "multi_thread")]
async fn no_press_is_sent_after_the_duration() {
    let fake = FakeServer::start(Fault::None).await;
    fake.campaign("c", 50, 1, 0);
    let report = rush(&fake, "--users 300 --duration 0s").await.unwrap();
    assert_eq!((report.pressed, report.presses), (0, 300));
    assert_exact(&report);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_missing_campaign_or_server_is_an_error() {
    let fake = FakeServer::start(Fault::None).await;
    let error = rush(&fake, "").await.unwrap_err().to_string();
    assert!(error.starts_with("read the campaign c: the server responded with 404"), "{error}");

    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let nobody = format!("http://{}", listener.local_addr().unwrap());
    drop(listener);
    assert_matches!(rush_at(&nobody, "").await.unwrap_err(), RushError::NoServer { .. });
}

#[tokio::test(flavor = "multi_thread")]
async fn the_report_can_be_printed_as_table_and_json() {
    let report = rush_with(Fault::OversellsByOne).await;
    let json = serde_json::to_value(&report).unwrap();
    assert_eq!((&json["exact"], &json["oversold"]), (&false.into(), &1.into()));
    assert!(json["latency"]["p99_us"].as_u64() > Some(0));

    let plain = table(&report, &[Row::new("the audit's word", "agrees")], false);
    assert!(plain.contains("the audit's word") && plain.contains("refused: sold out"));
    assert!(plain.ends_with("  NOT EXACT\n") && !plain.contains('\x1b'));
    let row = |label: &str| plain.lines().find(|line| line.contains(label)).unwrap().to_owned();
    assert!(row("oversold ").ends_with(" 1"));
    assert_eq!(row("issued twice").chars().count(), row("claims/s").chars().count());
    assert!(table(&report, &[], true).contains("\x1b[31mNOT EXACT\x1b[0m"));
}

#[tokio::test(flavor = "multi_thread")]
async fn demo_creates_a_campaign_and_checks_it() {
    let fake = FakeServer::start(Fault::None).await;
    let server = ServerHandle {
        url: fake.url.clone(),
        other_url: None,
        admin_key: Some("k".into()),
        pid: std::process::id(),
    };
    let args = DemoArgs {
        pace_per_minute: None,
        users: 1_000,
        stock: 20,
        press: 2,
        connections: Some(16),
        crowd: false,
        scripts: dibs_rush::ScriptArgs::default(),
        keep: false,
    };
    let report = demo(&args, std::time::Duration::from_secs(2), &server, &Silent).await.unwrap();
    assert_exact(&report);
    assert_eq!((report.won, report.issued, report.presses, report.early), (20, 20, 2_050, 50));
    assert!(report.outcomes["not_open"] > 0);
    assert!(report.drops > 0 && report.ledger_after_ms.is_some() && report.server_memory.is_some());
    assert!(table(&report, &[], false).contains("last coupon in the ledger after"));
}
