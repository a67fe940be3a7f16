//! Lets commands take their flags from the configuration file of the server. A flag or a variable overrides
//! the file.

use std::{
    ffi::{OsStr, OsString},
    path::{Path, PathBuf},
};

use clap::{ArgMatches, error::ErrorKind, parser::ValueSource};
use dibs_server::{config::shared_flags, data};
use dibs_sql::DatabaseUrl;

const ID: &str = "server_config";

/// The flag `--config` of every command that shares settings with the server.
#[derive(clap::Args, Clone, Default)]
pub(crate) struct ConfigFile {
    /// Configuration file of the server. Flags and variables override it
    #[arg(id = ID, long = "config", env = "DIBS_CONFIG", value_name = "FILE", global = true)]
    pub(super) path: Option<PathBuf>,
}

/// Returns the command line with the flags that the file supplies.
pub(super) fn complete(
    command: &clap::Command,
    mut args: Vec<OsString>,
) -> Result<Vec<OsString>, clap::Error> {
    // The file may supply a required flag, so this first pass must tolerate errors.
    let Ok(matches) = command.clone().ignore_errors(true).try_get_matches_from(&args) else {
        return Ok(args);
    };
    // The flags that the user has given are those of the innermost subcommand.
    let mut given = &matches;
    while let Some((_, inner)) = given.subcommand() {
        given = inner;
    }

    let Ok(Some(path)) = given.try_get_one::<PathBuf>(ID) else { return Ok(args) };
    let mut flags = match shared_flags(path) {
        Ok(flags) => flags,
        // `DIBS_CONFIG` may be meant for a server that runs as another user, so an unreadable file is only a
        // warning.
        Err(error)
            if given.value_source(ID) == Some(ValueSource::EnvVariable) && error.is::<std::io::Error>() =>
        {
            eprintln!("dibs: DIBS_CONFIG is ignored: {}", dibs_server::message(&error));
            return Ok(args);
        }
        Err(error) => {
            return Err(clap::Error::raw(ErrorKind::InvalidValue, dibs_server::message(&error) + "\n"));
        }
    };

    if matches.subcommand_name() == Some("backup") {
        flags = flags.into_iter().filter_map(as_backup_takes_it).collect();
    }
    let subcommand = matches.subcommand_name();
    flags.retain(|(name, value)| !is_given(given, name) && applies(subcommand, given, name, value));

    // Arguments after `--` are not flags, so the new flags go before it.
    let end = args.iter().position(|arg| arg == "--").unwrap_or(args.len());
    for (name, value) in flags {
        let mut flag = OsString::from(format!("--{name}="));
        flag.push(value);
        insert_if_accepted(command, &mut args, end, flag);
    }
    Ok(args)
}

/// Inserts a flag, unless the command lacks it or cannot take it beside the others.
fn insert_if_accepted(command: &clap::Command, args: &mut Vec<OsString>, index: usize, flag: OsString) {
    let error_before = parse_error(command, args);
    args.insert(index, flag);

    let is_rejected = match parse_error(command, args) {
        Some(ErrorKind::UnknownArgument | ErrorKind::ArgumentConflict) => true,
        // A later flag of the file may supply what was missing before.
        Some(ErrorKind::MissingRequiredArgument) => error_before != Some(ErrorKind::MissingRequiredArgument),
        _ => false,
    };
    if is_rejected {
        args.remove(index);
    }
}

fn parse_error(command: &clap::Command, args: &[OsString]) -> Option<ErrorKind> {
    command.clone().try_get_matches_from(args).err().map(|error| error.kind())
}

fn is_given(given: &ArgMatches, flag: &str) -> bool {
    let id = flag.replace('-', "_");
    given.ids().any(|own| *own == *id) && given.value_source(&id) != Some(ValueSource::DefaultValue)
}

fn applies(command: Option<&str>, given: &ArgMatches, flag: &str, value: &OsStr) -> bool {
    match (command, flag) {
        // The key must not reach another server.
        (_, "admin-key") => !is_given(given, "url"),
        // A running server audits itself.
        (Some("audit"), "data") => !is_given(given, "url") && !data::is_in_use(Path::new(value)),
        // `campaign` has a --data of its own.
        (Some("audit" | "backup" | "restore" | "erase" | "replay" | "take-over" | "migrate"), _) => true,
        (_, "url") => true,
        _ => false,
    }
}

/// A backup copies only a ledger that is a file.
fn as_backup_takes_it((flag, value): (&'static str, OsString)) -> Option<(&'static str, OsString)> {
    match (flag, value.to_string_lossy().parse()) {
        ("ledger", Ok(DatabaseUrl::Sqlite(file))) => Some((flag, file.into())),
        ("ledger", _) => None,
        _ => Some((flag, value)),
    }
}
