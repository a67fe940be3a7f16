//! How a command ends: its result, and the errors that have their own exit code.

use std::fmt;

use clap::error::{ContextKind, ContextValue, ErrorKind};
pub(crate) use dibs_server::InvalidConfig;
use dibs_server::config::LOG_LEVEL_ADVICE;

/// Result of a command that ran without an error.
pub(crate) enum Outcome {
    /// Everything was done and every check passed. Exit code 0.
    Success,
    /// A check failed, or a part of the work could not be done. Exit code 1.
    Failure,
}

/// The server or a Kafka broker rejected the request, with this explanation. Exit code 1.
#[derive(Debug)]
pub(crate) struct Refused(pub(crate) String);

impl fmt::Display for Refused {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Refused {}

/// Returns the exit code for a command's error.
pub(crate) fn exit_code(error: &anyhow::Error) -> u8 {
    if error.is::<Refused>() {
        1
    } else if error.is::<InvalidConfig>() {
        2
    } else {
        3
    }
}

/// If an argument conflicts with one that is not in `args`, adds the variable that has set it.
pub(crate) fn name_variable(mut error: clap::Error, args: &[String]) -> clap::Error {
    let Some(ContextValue::String(prior)) = error.get(ContextKind::PriorArg) else { return error };
    let flag = prior.split(' ').next().unwrap_or_default().to_owned();
    let variable = format!("DIBS_{}", flag.trim_start_matches('-').replace('-', "_").to_uppercase());
    let is_argument = args.iter().any(|arg| arg.split('=').next() == Some(&flag));
    if !is_argument && std::env::var_os(&variable).is_some_and(|value| !value.is_empty()) {
        let tip = format!("the variable {variable} sets {flag}. Unset it for this command").into();
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip]));
    }
    error
}

/// Replaces clap's tip for an unknown flag, where that misleads. For `--log-level` it would suggest `--log`,
/// which is the location of the data.
pub(crate) fn advise_on_flag(mut error: clap::Error) -> clap::Error {
    let text = |kind| error.get(kind).map(ToString::to_string).unwrap_or_default();
    let typed = text(ContextKind::InvalidArg);
    let suggested = text(ContextKind::SuggestedArg);
    if error.kind() == ErrorKind::UnknownArgument && typed.starts_with("--log") {
        if suggested == "--log" {
            error.remove(ContextKind::SuggestedArg);
            error.remove(ContextKind::Usage);
        }
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![LOG_LEVEL_ADVICE.into()]));
    }
    if error.kind() == ErrorKind::UnknownArgument && typed == "--as-is" {
        let tip = "leave it out, and answer each doubt about the file with --keep or --drop";
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    }
    error
}

/// Removes the password from an invalid URL, which clap would quote.
///
/// Also hides the value of a switch, because `DIBS_JWT_HMAC_SECRET_BASE64` looks like the place for a secret.
pub(crate) fn hide_password(mut error: clap::Error) -> clap::Error {
    if let Some(ContextValue::String(argument)) = error.get(ContextKind::InvalidArg)
        && let Some(ContextValue::String(value)) = error.get(ContextKind::InvalidValue)
    {
        let shown = match argument.split_once(['<', '[']) {
            Some((_, "URL>")) => dibs_sql::without_password(value),
            Some(_) => return error,
            None => "(not shown)".to_owned(),
        };
        error.insert(ContextKind::InvalidValue, ContextValue::String(shown));
    }
    error
}
