//! Gives each secret two variables: `DIBS_NAME` has its value, and `DIBS_NAME_FILE` names a file with it.
//!
//! A flag declares one of them, and this module derives the other. `hide_env_values` marks a flag whose value
//! is a secret.

use std::{env, ffi::OsString, path::Path};

use anyhow::ensure;
use clap::{Arg, Command, error::ErrorKind};
use dibs_setting_file::VARIABLE_PREFIX;

const FILE_SUFFIX: &str = "_FILE";

/// Returns the derived variable of a flag. `None` if it is no secret, or if another flag declares that
/// variable.
pub(super) fn derived_name(command: &Command, arg: &Arg) -> Option<String> {
    let declared = arg.get_env()?.to_str()?;
    let derived = match declared.strip_suffix(FILE_SUFFIX) {
        Some(name) => name.to_owned(),
        // People would take DIBS_LOG_FILE for the destination of log messages.
        None if arg.is_hide_env_values_set() && declared != "DIBS_LOG" => format!("{declared}{FILE_SUFFIX}"),
        None => return None,
    };
    command.get_arguments().all(|other| other.get_env() != Some(derived.as_ref())).then_some(derived)
}

/// Returns the command line with the flags that derived variables supply. A flag or its declared variable
/// overrides them.
///
/// `parser` is `root` without the empty variables.
pub(super) fn complete(
    root: &Command,
    parser: &Command,
    mut args: Vec<OsString>,
) -> Result<Vec<OsString>, clap::Error> {
    let Ok(all) = parser.clone().ignore_errors(true).try_get_matches_from(&args) else { return Ok(args) };
    let end = args.iter().position(|arg| arg == "--").unwrap_or(args.len());
    for (command, given) in chosen_commands(root, &all) {
        for arg in command.get_arguments().filter(|arg| arg.is_global_set() || given.subcommand().is_none()) {
            if let Some(name) = derived_name(command, arg)
                && let Some(value) = env::var_os(&name).filter(|value| !value.is_empty())
                && given.value_source(arg.get_id().as_str()).is_none()
            {
                let value = flag_value(&name, value.as_ref()).map_err(|error| {
                    clap::Error::raw(ErrorKind::InvalidValue, dibs_server::message(&error) + "\n")
                })?;
                args.insert(end, format!("--{}={value}", arg.get_long().expect("is a flag")).into());
            }
        }
    }
    Ok(args)
}

/// Returns `root` and the subcommands that a command line selects, each with its arguments.
pub(super) fn chosen_commands<'a>(
    root: &'a Command,
    all: &'a clap::ArgMatches,
) -> impl Iterator<Item = (&'a Command, &'a clap::ArgMatches)> {
    std::iter::successors(Some((root, all)), |&(command, given)| {
        let (name, inner) = given.subcommand()?;
        Some((command.find_subcommand(name)?, inner))
    })
}

/// Converts a derived variable to the form that its flag takes.
fn flag_value(name: &str, value: &Path) -> anyhow::Result<String> {
    if !name.ends_with(FILE_SUFFIX) {
        return Ok(format!("{VARIABLE_PREFIX}{name}"));
    }
    let text = dibs_setting_file::read_secret(name, value)?;
    let secret = text.trim_end_matches(['\r', '\n']);
    ensure!(!secret.is_empty(), "{name} names the empty file {}", value.display());
    Ok(secret.to_owned())
}
