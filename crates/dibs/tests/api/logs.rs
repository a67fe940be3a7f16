//! What a server writes to stderr.

use serde_json::Value;

use crate::{
    cli::expect_exit,
    server::{Server, run_dibs},
};

/// A debug message of `dibs_server`.
const RECOVERED: &str = "recovered";

fn parse_lines(log: &str) -> Vec<Value> {
    log.lines().map(|line| serde_json::from_str(line).expect(line)).collect()
}

/// Starts and stops a server, and returns its log.
fn log_with(env: &[(&str, &str)]) -> String {
    let folder = tempfile::tempdir().unwrap();
    let mut log = String::new();
    // Only the second start finds a log.
    for _ in 0..2 {
        let mut server = Server::start_with_env(folder.path(), &[], env);
        assert!(server.stop().success());
        log += &server.log();
    }
    log
}

#[test]
fn rust_log_with_dibs_selects_the_messages_of_the_server() {
    let log = log_with(&[("RUST_LOG", "dibs=debug")]);
    assert!(log.contains(&format!("Z DEBUG {RECOVERED} found=")), "{log}");
    assert!(!log_with(&[]).contains(" DEBUG "));
}

#[test]
fn each_line_of_a_json_log_is_an_object() {
    let lines = parse_lines(&log_with(&[("DIBS_LOG_FORMAT", "json"), ("RUST_LOG", "debug")]));
    for line in &lines {
        assert!(line["timestamp"].as_str().unwrap().parse::<jiff::Timestamp>().is_ok(), "{line}");
    }
    let line = lines.iter().find(|line| line["message"] == RECOVERED).unwrap();
    assert_eq!((&line["level"], &line["target"]), (&"DEBUG".into(), &"dibs_server::data".into()));
    let line = lines.iter().find(|line| line["message"] == "listening").unwrap();
    assert!(line["fields"]["address"].as_str().unwrap().starts_with("127.0.0.1:"), "{line}");
}

#[test]
fn the_last_error_has_the_format_of_the_log() {
    let fail = |format| expect_exit(&run_dibs(&["serve", "--config", "no\nfile", "--log-format", format]), 2);
    let (text, lines) = (fail("text"), parse_lines(&fail("json")));
    let [line] = &lines[..] else { panic!("{lines:?}") };
    assert_eq!(line["level"], "ERROR");
    assert_eq!(format!("dibs: {}\n", line["message"].as_str().unwrap()), text);
}
