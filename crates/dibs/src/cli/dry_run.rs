//! `--dry-run`: announces it, and adds it to the writes that have no preview of their own.
//!
//! For those, the API client marks each write as a dry run, and the command prints the server's `trial`
//! instead of its result.

use clap::{Arg, ArgAction, ArgMatches};

use super::Command;

/// Differs from `dry_run`, the id in commands with their own preview.
const ID: &str = "shared_dry_run";

const WRITES: [(&str, &str); 6] = [
    (
        "campaign",
        "create publish delete restock draw pause resume close link withdraw-links import-codes remove-codes",
    ),
    ("coupon", "unredeem cancel"),
    ("key", "create revoke"),
    ("saga", "retry skip done compensate pause resume"),
    ("take-over", "receipts resume"),
    // These use no API client. They change nothing without --execute.
    ("dead-letter", "replay drop"),
];

pub(super) fn add_flags(root: clap::Command) -> clap::Command {
    root.mut_subcommands(|parent| {
        let Some((_, writes)) = WRITES.iter().find(|(name, _)| *name == parent.get_name()) else {
            return parent;
        };
        parent.mut_subcommands(|command| {
            if writes.split(' ').any(|name| name == command.get_name()) { add_flag(command) } else { command }
        })
    })
}

fn add_flag(command: clap::Command) -> clap::Command {
    let flag = Arg::new(ID).long("dry-run").action(ArgAction::SetTrue);
    command.arg(flag.help("Show what would happen, and change nothing")).mut_args(|arg| {
        match arg.get_long() {
            Some("yes") => arg.default_value_if(ID, "true", "true"),
            Some("execute") => arg.conflicts_with(ID),
            _ => arg,
        }
    })
}

/// Announces a dry run, and passes the flag to the command's API client.
pub(super) fn apply(matches: &ArgMatches, command: &mut Command) {
    let is_set = |id| {
        let mut levels = std::iter::successors(Some(matches), |given| Some(given.subcommand()?.1));
        levels.any(|given| matches!(given.try_get_one(id), Ok(Some(&true))))
    };
    if is_set(ID) || is_set("dry_run") {
        eprintln!("This is a dry run, which changes nothing.");
    }
    if !is_set(ID) {
        return;
    }
    match command {
        Command::Campaign { api, .. }
        | Command::Coupon { api, .. }
        | Command::Key { api, .. }
        | Command::Saga { api, .. }
        | Command::TakeOver { api, .. } => api.dry_run = true,
        Command::DeadLetter { .. } => {}
        _ => unreachable!("a command of WRITES would ignore --dry-run"),
    }
}
