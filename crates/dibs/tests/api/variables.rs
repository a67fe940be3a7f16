//! Variables that are empty or unknown.

use std::{fs, process::Output};

use dibs_log::folder::COPIED_TOPICS_FILE;

use crate::support::{
    commands::{documented_variables, expect_exit, stderr, stdout},
    server::{ADMIN_KEY, Server, dibs_command},
};

/// Runs a command in an empty directory. `line` has its arguments, with spaces between them.
fn run(line: &str, empty: &[&str]) -> Output {
    let folder = tempfile::tempdir().unwrap();
    let mut command = dibs_command(&line.split_whitespace().collect::<Vec<_>>());
    command.current_dir(folder.path()).envs(empty.iter().map(|name| (name, ""))).output().unwrap()
}

#[track_caller]
fn expect_refusal(line: &str, name: &str) {
    let message = expect_exit(&run(line, &[name]), 2);
    assert!(message.contains(&format!("{name} is empty, so ")), "{line}: {message}");
}

#[test]
fn every_empty_variable_counts_as_not_set() {
    let names = documented_variables(&["server", "campaigns", "operations", "kafka"]);
    let names = Vec::from_iter(names.iter().map(String::as_str));
    assert!(names.contains(&"DIBS_LEDGER"));
    let line = format!("serve --print-config --data d --admin-key {ADMIN_KEY} --links-only");
    let output = run(&line, &names);
    expect_exit(&output, 0);
    assert_eq!(stdout(&output), stdout(&run(&line, &[])));

    let server = Server::start(&[]);
    expect_exit(&run(&format!("campaign list --url {}", server.url()), &names), 0);
    expect_exit(&run(&format!("campaign --url {} list", server.url()), &names), 0);
}

#[test]
fn the_configuration_file_sets_what_an_empty_variable_leaves_open() {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, format!("admin_key = \"{ADMIN_KEY}\"\nuser_header = \"x-user\"\npartitions = 7"))
        .unwrap();
    let line = format!("serve --print-config --config {}", file.path().display());
    let output = run(&line, &["DIBS_ADMIN_KEY", "DIBS_JWT_KEY", "DIBS_PARTITIONS"]);
    expect_exit(&output, 0);
    assert!(stdout(&output).contains("partitions = 7"));
}

#[test]
fn an_empty_variable_is_refused_if_its_default_is_not_safe() {
    let node = tempfile::tempdir().unwrap();
    fs::write(node.path().join(COPIED_TOPICS_FILE), "").unwrap();
    for (flags, names) in [
        ("", "DATA ADMIN_KEY CONFIG USER_HEADER JWT_KEY JWT_HMAC_SECRET_FILE JWT_ISSUER"),
        ("", "ADMIN_KEY_FILE JWT_HMAC_SECRET"),
        ("--jwt-key key.pem", "JWT_ISSUER JWT_AUDIENCE JWT_USER_CLAIM"),
        ("--jwt-key key.pem", "JWT_REQUIRE JWT_ISSUER_USERS"),
        ("--ledger-password secret", "LEDGER"),
        ("--webhook-secret-file secret", "EVENTS"),
        ("--log kafka://127.0.0.1:1", "LOG_CONFIG"),
        ("--events kafka://127.0.0.1:1", "EVENTS_CONFIG"),
        ("--kafka-listen 127.0.0.1:0", "KAFKA_CONFIG"),
        (&format!("--data {}", node.path().display()), "LOG"),
    ] {
        for name in names.split(' ') {
            expect_refusal(&format!("serve --print-config {flags}"), &format!("DIBS_{name}"));
        }
    }
    // Without the refusal, these commands would fail at a missing file, before they connect.
    expect_refusal("erase --user kim", "DIBS_DATA");
    expect_refusal("audit --data missing", "DIBS_URL");
    expect_refusal("topic list --command-config missing", "DIBS_BOOTSTRAP_SERVER");
    expect_refusal("migrate --from missing --to other", "DIBS_LOG_CONFIG");
}

#[test]
fn an_empty_ledger_is_refused_while_the_folder_is_used_with_another_one() {
    let folder = tempfile::tempdir().unwrap();
    let (data, other) = (folder.path().join("data"), folder.path().join("other.db"));
    let serve = format!("serve --print-config --data {}", data.display());
    let use_other = || Server::start_in(&data, &["--ledger", other.to_str().unwrap()]).stop();
    let use_own = || Server::start_in(&data, &["--ledger", data.join("ledger.db").to_str().unwrap()]).stop();
    use_other();
    expect_refusal(&serve, "DIBS_LEDGER");
    use_own();
    Server::start_with_env(&data, &[], &[("DIBS_LEDGER", "")]).stop();
    // After a move, the folder still has its old ledger.
    use_other();
    expect_refusal(&serve, "DIBS_LEDGER");
    expect_refusal(&format!("erase --user kim --data {}", data.display()), "DIBS_LEDGER");
    use_own();
    expect_exit(&run(&serve, &["DIBS_LEDGER"]), 0);
}

#[test]
fn a_variable_without_effect_causes_a_warning_without_its_value() {
    let warnings = |line: &str, names: &str| {
        let mut command = dibs_command(&Vec::from_iter(line.split(' ')));
        command.envs(names.split(' ').map(|name| (format!("DIBS_{name}"), ADMIN_KEY)));
        let output = command.output().unwrap();
        assert!(!expect_exit(&output, 0).contains(ADMIN_KEY));
        stderr(&output)
    };
    let serve = |names| warnings("serve --print-config", names);
    assert!(serve("JWT_SECRET").contains("Did you mean DIBS_JWT_HMAC_SECRET?"));
    assert!(serve("ADMIN_KEY ADMIN_KEY_FILE").contains("DIBS_ADMIN_KEY_FILE is ignored"));
    for name in ["BANANA", "PORT", "LOG_FILE"] {
        assert!(serve(name).contains(&format!("DIBS_{name} is not a setting")));
    }
    assert_eq!(
        serve("ADMIN_KEY SERVICE_HOST SERVICE_PORT_HTTP PORT PORT_80_TCP_ADDR LOG_SERVICE_HOST LOG_PORT"),
        ""
    );
    assert_eq!(
        warnings(
            "serve --print-config --ledger postgres://dibs@127.0.0.1:1/dibs --ledger-password-file env:DIBS_OWN",
            "ADMIN_KEY OWN"
        ),
        ""
    );
    assert!(warnings("completions bash", "LOG_FROMAT").contains("Did you mean DIBS_LOG_FORMAT?"));
    assert_eq!(warnings("completions bash", "TILL_KEY"), "");
}

#[test]
fn a_service_rejects_a_variable_that_is_one_typo_from_its_own() {
    let run_with = |line: &str, name: &str| {
        let mut command = dibs_command(&Vec::from_iter(line.split(' ')));
        command.env(format!("DIBS_{name}"), ADMIN_KEY).output().unwrap()
    };
    for (line, typed, meant) in [
        ("serve --print-config", "LOGS", "LOG"),
        ("serve --print-config", "LEGDER", "LEDGER"),
        ("serve --print-config", "ADMINKEY", "ADMIN_KEY"),
        ("serve --print-config", "ADMIN_KEY_FILF", "ADMIN_KEY_FILE"),
        ("serve --print-config", "ledger", "LEDGER"),
        ("broker --config missing.properties", "BROKER_LISTN", "BROKER_LISTEN"),
    ] {
        let message = expect_exit(&run_with(line, typed), 2);
        assert!(
            message.contains(&format!("DIBS_{typed} is not a setting of Dibs. Did you mean DIBS_{meant}?"))
        );
        assert!(!message.contains(ADMIN_KEY));
    }

    // The guides and the examples keep their API keys in these variables.
    for name in ["KEY", "SERVICE_KEY", "TILL_KEY"] {
        let warning = expect_exit(&run_with("serve --print-config", name), 0);
        assert!(warning.contains(&format!("DIBS_{name} is not a setting")));
    }
    let line =
        "serve --print-config --ledger postgres://dibs@127.0.0.1:1/dibs --ledger-password-file env:DIBS_LOGS";
    expect_exit(&run_with(line, "LOGS"), 0);
}
