//! Finds `DIBS_…` variables that have no effect.

use std::{collections::BTreeSet, env, ffi::OsStr};

use clap::{ArgMatches, Command, error::ErrorKind};
use dibs_client::similar::closest;
use dibs_setting_file::VARIABLE_PREFIX;

use super::{
    command_tree,
    secret_variables::{chosen_commands, derived_name},
};

const PREFIX: &str = "DIBS_";

/// Returns the warnings for a command line.
///
/// A service reports every unknown variable. It fails for a typo of one of its own, because it would run
/// without that setting. With `DIBS_LOGS` for `DIBS_LOG`, each node would sell the whole stock.
///
/// Other commands share a shell with scripts that have `DIBS_…` variables of their own. So they only warn,
/// and only of misspellings of those that they read.
pub(super) fn check(matches: &ArgMatches, is_service: bool) -> Result<Vec<String>, clap::Error> {
    let names = env::vars_os().filter_map(|(name, _)| name.into_string().ok());
    let given: BTreeSet<String> = names.filter(|name| name.starts_with(PREFIX)).collect();
    if given.is_empty() {
        return Ok(Vec::new());
    }

    // A variable of any command is known.
    let root = &command_tree();
    let known = all_names(root);
    let chosen = Vec::from_iter(chosen_commands(root, matches).map(|(command, _)| command));
    let read_names = BTreeSet::from_iter(chosen.iter().flat_map(|command| names_of(command)));
    // A suggestion is one of the variables that the chosen command reads, without the prefix.
    let suggestions = Vec::from_iter(read_names.iter().filter_map(|name| name.strip_prefix(PREFIX)));

    let mut warnings = Vec::from_iter(chosen.iter().flat_map(|command| overridden(command)));
    for name in given.difference(&known) {
        // Kubernetes has set the variable for a Service, or a setting refers to it as `env:NAME`.
        if is_service_link(name, &given) || replaces_file(name) {
            continue;
        }

        let typed = &name[PREFIX.len()..];
        if is_service && let Some(meant) = suggestions.iter().find(|own| is_typo_of(typed, own)) {
            let message = format!(
                "the variable {name} is not a setting of Dibs. Did you mean {PREFIX}{meant}? Rename or remove it\n"
            );
            return Err(clap::Error::raw(ErrorKind::UnknownArgument, message));
        }

        let advice = match find_meant(typed, &suggestions, is_service) {
            Some(meant) => format!("Did you mean {PREFIX}{meant}?"),
            None if is_service => "--help lists the variables".to_owned(),
            None => continue,
        };
        warnings.push(format!("the variable {name} is not a setting of Dibs. {advice}"));
    }
    Ok(warnings)
}

/// Whether at most one character is missing, added, replaced or swapped with the next. Ignores case.
fn is_typo_of(typed: &str, name: &str) -> bool {
    strsim::osa_distance(&typed.to_ascii_uppercase(), name) <= 1
}

/// The variable that somebody may have meant: a similar one, or for a service one that has all typed words.
fn find_meant<'a>(typed: &str, names: &[&'a str], is_service: bool) -> Option<&'a str> {
    let similar = closest(typed, names.iter().copied());
    if similar.is_some() || !is_service {
        return similar;
    }
    names.iter().copied().find(|name| typed.split('_').all(|word| name.split('_').any(|own| own == word)))
}

/// Reports the secrets of a command that have both of their variables.
fn overridden(command: &Command) -> impl Iterator<Item = String> {
    command.get_arguments().filter_map(|arg| {
        let is_set = |name: &OsStr| env::var_os(name).is_some_and(|value| !value.is_empty());
        let declared = arg.get_env()?;
        let derived = derived_name(command, arg)?;
        (is_set(declared) && is_set(derived.as_ref())).then(|| {
            format!("{derived} is ignored, because {} is set. Remove one of them", declared.display())
        })
    })
}

fn names_of(command: &Command) -> impl Iterator<Item = String> {
    let declared = command.get_arguments().filter_map(|arg| Some(arg.get_env()?.to_str()?.to_owned()));
    declared.chain(command.get_arguments().filter_map(|arg| derived_name(command, arg)))
}

fn all_names(command: &Command) -> BTreeSet<String> {
    names_of(command).chain(command.get_subcommands().flat_map(all_names)).collect()
}

/// Whether Kubernetes has set a variable for a Service, such as `dibs` or `dibs-public`. It always sets
/// `…_SERVICE_HOST` too.
fn is_service_link(name: &str, given: &BTreeSet<String>) -> bool {
    let mut suffixes = given.iter().filter_map(|host| name.strip_prefix(host.strip_suffix("SERVICE_HOST")?));
    suffixes
        .any(|suffix| suffix == "SERVICE_HOST" || suffix.trim_start_matches("SERVICE_").starts_with("PORT"))
}

/// Whether an argument or another variable refers to this one as `env:NAME`.
fn replaces_file(name: &str) -> bool {
    let reference = format!("{VARIABLE_PREFIX}{name}");
    let mut values = env::args_os().chain(env::vars_os().map(|(_, value)| value));
    values.any(|value| value.as_encoded_bytes().ends_with(reference.as_bytes()))
}
