//! Rounds, choices, limits and quantities.

use std::time::SystemTime;

use dibs_rush::Report;
use serde_json::{Value, json};

use crate::fake::{FakeServer, Fault, Twist};
use crate::{assert_exact, assert_problem, rush};

/// Each user claims four times with keys, and three users share a device.
const LOAD: &str = "--users 60 --press 4 --keys --share device=3 --patience 1s";

/// An open campaign with one round, whose limits all refuse claims. The stores have 32 units together.
fn definition() -> Value {
    json!({
        "stock": 1_000, "opens_at": "2026-01-01T00:00:00.000Z", "max_quantity": 2,
        "rounds": {"every_seconds": 1, "count": 1},
        "choices": {"store": ["north", "south"]},
        "limits": [
            {"per": ["user"], "max": 3},
            {"per": ["device"], "max": 3, "counts": "wins"},
            {"per": ["round", "store"], "max": {"north": 20, "south": 12}},
        ],
        "require": {"grade": ["gold", "vip"]},
    })
}

fn with(field: &str, value: Value) -> Value {
    let mut definition = definition();
    definition[field] = value;
    definition
}

/// The definition in which only one limit can become full.
fn only(index: usize) -> Value {
    let mut definition = definition();
    for other in (0..3).filter(|other| *other != index) {
        definition["limits"][other]["max"] = 1_000.into();
    }
    definition
}

async fn rush_event(twist: Twist, definition: Value, more: &str) -> Report {
    let fake = FakeServer::start(Fault::None).await;
    fake.event(twist, definition);
    rush(&fake, more).await.unwrap()
}

#[track_caller]
fn assert_note(report: &Report, words: &str) {
    assert_exact(report);
    assert!(report.notes.iter().any(|note| note.contains(words)), "{:?}", report.notes);
}

#[tokio::test(flavor = "multi_thread")]
async fn correct_limits_have_no_problems() {
    for definition in [definition(), only(0), only(1), only(2), with("stock", 15.into())] {
        let report = rush_event(Twist::None, definition, &format!("{LOAD} --drop 0.1")).await;
        assert_exact(&report);
        assert!(report.won > report.issued && report.statuses[&409] > 0);
        assert!(!report.notes.iter().any(|note| note.contains("not checked")), "{:?}", report.notes);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_counter_above_its_max_is_reported() {
    for (twist, definition, words) in [
        (Twist::Exceeds("user"), only(0), "the limit per user allows 3 for rush-"),
        (Twist::Exceeds("device"), only(1), "the limit per device allows 3 for rush-0, but the wins have 5"),
        (Twist::Exceeds("store"), only(2), "the limit per round, store allows 12 for 1, south"),
        (Twist::ExceedsTheStock, with("stock", 15.into()), "15 units, but the wins have 17"),
        (Twist::None, with("per_user_limit", 1.into()), "the limit per user allows 1"),
        (Twist::Exceeds("store"), with("hold_seconds", 3_600.into()), "allows 12 for 1, south"),
    ] {
        assert_problem(&rush_event(twist, definition, LOAD).await, "oversold", words);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refusal_by_a_limit_with_capacity_is_reported() {
    for (twist, definition, words) in [
        (Twist::RefusesEarly("user"), only(0), "capacity remains in the limit per user"),
        (Twist::RefusesEarly("device"), only(1), "capacity remains in the limit per device"),
        (Twist::RefusesEarly("store"), only(2), "capacity remains in the limit per round, store"),
        (Twist::RefusesWithStockLeft, with("stock", 15.into()), "capacity remains in the stock"),
        (Twist::WaitlistsWithCapacity, only(2), "was put on the waitlist"),
        (Twist::NamesAnUnknownLimit, only(2), "the campaign has no such limit"),
    ] {
        assert_problem(&rush_event(twist, definition, LOAD).await, "under_issued", words);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_bug_in_a_win_is_reported() {
    for (twist, kind, words) in [
        (Twist::GivesFewerUnits, "not_as_asked", "asked for quantity 2"),
        (Twist::ListsAnotherChoice, "not_as_asked", "never asked for rank 3"),
        (Twist::ListsAnotherChoice, "acknowledged_but_missing", "store elsewhere"),
        (Twist::ListsAnotherFact, "not_as_asked", "grade other"),
        (Twist::ListsNoThirdRank, "acknowledged_but_missing", "rank 3, but the list of coupons lacks it"),
        (Twist::ShowsTheNextRound, "not_as_asked", "when its round was not open"),
        (Twist::RepeatsARoundRank, "ranks_out_of_order", "has round_rank 2 instead of 3"),
        (Twist::SkipsARank, "ranks_out_of_order", "1 ranks from 3 on were given to nobody"),
        (Twist::CountsWinsAsUnits, "accounts", "but the coupons have 32"),
        (Twist::LedgerLacksARow, "not_in_the_ledger", "the ledger makes no progress"),
        (Twist::RefusesEligibleUsers, "unexpected_answers", "not_eligible"),
    ] {
        assert_problem(&rush_event(twist, only(2), "--users 100 --patience 1s").await, kind, words);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_retry_that_wins_again_is_reported() {
    let unlimited = || with("limits", json!([]));
    let report = rush_event(Twist::ForgetsRetries, unlimited(), "--users 10 --press 2").await;
    assert_problem(&report, "issued_twice", "for one claim");
    let report = rush_event(Twist::ForgetsRetries, unlimited(), "--users 200 --keys --drop 1").await;
    assert_problem(&report, "issued_twice", "for 1 keys");
}

#[tokio::test(flavor = "multi_thread")]
async fn users_whose_facts_fail_must_not_win() {
    let report = rush_event(Twist::None, definition(), "--users 10 --fact grade=basic").await;
    assert_exact(&report);
    assert_eq!(report.outcomes["not_eligible"], 10);
    let report = rush_event(Twist::IgnoresRequire, definition(), "--users 10 --fact grade=basic").await;
    assert_problem(&report, "not_eligible", "facts that require refuses");
}

#[tokio::test(flavor = "multi_thread")]
async fn what_cannot_be_known_is_a_note() {
    assert_note(
        &rush_event(Twist::Restocks, only(2), LOAD).await,
        "a restock may have raised the limit per round, store",
    );
    assert_note(&rush_event(Twist::CancelsAWin, only(2), LOAD).await, "wins were released");
    let mut brief = with("hold_seconds", 3_600.into());
    brief["hold_for_round"] = true.into();
    assert_note(&rush_event(Twist::Exceeds("store"), brief, LOAD).await, "may have expired");

    let fake = FakeServer::start(Fault::None).await;
    fake.event(Twist::None, only(1));
    assert_exact(&rush(&fake, "--users 30 --share device=3").await.unwrap());
    assert_note(&rush(&fake, LOAD).await.unwrap(), "the facts of earlier wins are unknown");
}

#[tokio::test(flavor = "multi_thread")]
async fn arguments_fix_the_choice_and_the_quantity() {
    let report = rush_event(Twist::None, only(2), "--users 50 --choice store=south --quantity 2").await;
    assert_exact(&report);
    assert_eq!((report.won, report.issued), (12, 6));
}

#[tokio::test(flavor = "multi_thread")]
async fn arguments_that_do_not_fit_the_campaign_are_errors() {
    let fake = FakeServer::start(Fault::None).await;
    let error = async |more| rush(&fake, more).await.unwrap_err().to_string();
    fake.campaign("c", 1, 1, 0);
    assert_eq!(error("--rounds 2").await, "--rounds: the campaign has no rounds");
    assert!(error("--quantity 2").await.ends_with("the campaign has no choices, quantities or facts"));
    assert!(error("--create missing.json").await.starts_with("--create: cannot read missing.json"));
    fake.event(Twist::None, definition());
    assert_eq!(error("--choice store=west").await, "--choice store=west: the campaign has no such choice");
    assert_eq!(error("--quantity 3").await, "--quantity is 3, the campaign allows 1 to 2");
    assert_eq!(error("--fact age=3").await, "--fact age: the campaign uses no such fact");
    assert_eq!(
        error("--share grade=3").await,
        "--share grade: no limit of the campaign counts persons by it"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn users_come_back_in_each_round_of_a_campaign_from_a_file() {
    let file = format!("{}/rounds-{}.json", env!("CARGO_TARGET_TMPDIR"), std::process::id());
    let mut definition = only(2);
    definition["rounds"] = json!({"daily": ["07:00"], "zone": "Asia/Seoul", "from": "2030-05-01", "days": 2});
    std::fs::write(&file, definition.to_string()).unwrap();
    let fake = FakeServer::start(Fault::None).await;
    let more = format!("--create {file} --opens-in 0s --round-seconds 3 --rounds 3 --users 80 --quantity 1");
    let report = rush(&fake, &more).await.unwrap();
    std::fs::remove_file(file).unwrap();
    assert_note(&report, "the campaign had only 2 rounds left");
    assert_eq!((report.presses, report.pressed, report.won), (160, 160, 64));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_counter_that_does_not_begin_again_is_reported() {
    let mut definition = only(2);
    definition["rounds"] = json!({"every_seconds": 3, "count": 2});
    definition["opens_at"] = humantime::format_rfc3339_millis(SystemTime::now()).to_string().into();
    let report = rush_event(Twist::KeepsCountersOfEarlierRounds, definition, "--users 80 --rounds 2").await;
    assert_problem(&report, "under_issued", "was refused in round 2");
}
