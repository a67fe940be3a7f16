//! Runs every command that `--help` lists, as a user would. A new command fails this test until a scenario
//! runs it.

mod daily;
mod data;
mod kafka;
mod output;
mod server;
mod shell;

use std::collections::BTreeSet;

use shell::Shell;

use crate::support::server::dibs_command;

/// Returns the help for a terminal of this width.
fn read_help(command: &[&str], flag: &str, columns: usize) -> String {
    let output = dibs_command(command).arg(flag).env("COLUMNS", columns.to_string()).output().unwrap();
    assert!(output.status.success(), "{command:?}: {output:?}");
    let help = String::from_utf8(output.stdout).unwrap();
    for line in help.lines() {
        // clap does not wrap the usage, so it must fit a standard terminal.
        let columns = if line.starts_with("Usage:") { 80 } else { columns };
        let is_one_word = !line.trim().contains(' ');
        assert!(line.chars().count() <= columns || is_one_word, "{command:?} {flag} is too wide:\n{line}");
    }
    help
}

/// The commands at and below this one that do something themselves. `dibs relay` does, although it has
/// subcommands.
fn listed_commands(command: &[&str]) -> Vec<String> {
    read_help(command, "-h", 72);
    let help = read_help(command, "--help", 72);
    assert!(help.contains("\nExamples:\n  "), "add examples of {command:?} to help.toml");
    check_short_help(command);
    let section = |title| {
        help.lines().skip_while(move |line| !line.starts_with(title)).take_while(|line| !line.is_empty())
    };
    let mut listed = Vec::new();
    if section("Usage:").any(|usage| !usage.contains("<COMMAND>")) {
        listed.push(command.join(" "));
    }
    // The further lines of a description are indented more.
    let lists = help.split("\n\n").filter_map(|part| part.split_once(":\n"));
    let lists = lists.filter(|(title, _)| title.to_lowercase().ends_with("commands"));
    let names = lists
        .flat_map(|(_, list)| list.lines())
        .filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
    for name in names.filter(|name| !["", "help"].contains(name)) {
        listed.extend(listed_commands(&[command, &[name]].concat()));
    }
    listed
}

/// `-h` lists few options, each on one line of a wide terminal.
fn check_short_help(command: &[&str]) {
    let help = read_help(command, "-h", 110);
    let (_, options) = help.split_once("\nOptions:\n").expect(&help);
    let options = Vec::from_iter(options.lines().take_while(|line| !line.is_empty()));
    assert!(options.len() <= 15, "choose the common flags in help.toml:\n{help}");
    for line in options {
        assert!(line.trim_start().starts_with('-'), "{command:?}: shorten the first sentence:\n{line}");
    }
}

#[test]
fn the_short_help_of_serve_has_the_flags_that_the_docs_teach_first() {
    let help = read_help(&["serve"], "-h", 110);
    for page in
        [include_str!("../../../../docs/tutorial.md"), include_str!("../../../../docs/first-coupon.md")]
    {
        let page = page.replace("\\\n", " ");
        let commands = page.lines().filter(|line| line.trim_start_matches("$ ").starts_with("dibs serve "));
        let flags =
            Vec::from_iter(commands.flat_map(str::split_whitespace).filter(|word| word.starts_with("--")));

        assert!(!flags.is_empty());
        for flag in flags {
            assert!(help.contains(&format!("{flag} ")), "add {flag} to the common flags in help.toml");
        }
    }
}

#[test]
fn every_command_of_the_help_succeeds() {
    let scenarios: [fn(&Shell); 7] = [
        server::use_a_server,
        server::try_it_out,
        server::take_over,
        data::copy_and_move_data,
        data::reconcile_tables,
        data::relay_an_outbox,
        kafka::use_a_broker,
    ];
    let shells = scenarios.map(|_| Shell::new());
    let (listed, failed) = std::thread::scope(|scope| {
        let running: Vec<_> =
            scenarios.iter().zip(&shells).map(|(scenario, shell)| scope.spawn(|| scenario(shell))).collect();
        let listed: BTreeSet<String> = listed_commands(&[]).into_iter().collect();
        (listed, running.into_iter().filter_map(|scenario| scenario.join().err()).count())
    });
    let mut missing = listed.clone();
    for line in shells.iter().flat_map(Shell::succeeded) {
        // Of `relay` and `relay skip`, the longer one is the later one.
        let command = listed.iter().rfind(|command| format!("{line} ").starts_with(&format!("{command} ")));
        missing.remove(command.unwrap_or_else(|| panic!("the help does not list `dibs {line}`")));
    }
    assert!(missing.is_empty(), "no scenario has run these commands to success: {missing:?}");
    assert_eq!(failed, 0, "scenarios failed");
}

#[test]
fn change_takes_every_flag_of_create() {
    let [create, change] = ["create", "change"].map(|name| read_help(&["campaign", name], "--help", 110));
    let (options, _) = create.split_once("\nExamples:").unwrap();
    for flag in options.lines().filter_map(|line| line.strip_prefix("      --")) {
        assert!(change.contains(&format!("\n      --{flag}")), "--{flag}");
    }
}

#[test]
fn change_names_no_default_for_a_setting() {
    let help = read_help(&["campaign", "change"], "--help", 110);
    let options = help.split("\n      --").filter(|option| option.contains("[default"));
    let names = Vec::from_iter(options.filter_map(|option| option.split_whitespace().next()));
    assert_eq!(names, ["url", "log-format"]);
}
