//! Corrects the suggestions of clap, which only compares letters.

use std::ffi::OsString;

use clap::error::{ContextKind, ContextValue};

/// For `--port`, clap would suggest `--import-ms`. For `campaign stop`, it would suggest `stop-redemptions`,
/// which lets the claims go on.
pub(super) fn correct(mut error: clap::Error, args: &[OsString]) -> clap::Error {
    let is_typed = |command: &str, kind, word: &str| {
        args.iter().any(|arg| arg == command) && error.get(kind) == Some(&ContextValue::String(word.into()))
    };

    if is_typed("serve", ContextKind::InvalidArg, "--port") {
        error.insert(ContextKind::SuggestedArg, ContextValue::String("--listen ADDR:PORT".into()));
        error.remove(ContextKind::Usage);
    } else if is_typed("campaign", ContextKind::InvalidSubcommand, "stop") {
        let commands = ["pause", "close", "stop-redemptions"].map(String::from);
        error.insert(ContextKind::SuggestedSubcommand, ContextValue::Strings(commands.into()));
    }
    error
}
