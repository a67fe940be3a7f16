//! Errors of the Kafka tools with their exit codes.

use dibs_client::ClientError;

use crate::cli::outcome::{InvalidConfig, Refused};

/// Converts a client error into an error with the matching exit code.
///
/// The code is 1 if the cluster rejected the request, 2 for invalid settings, and 3 otherwise.
pub(super) fn with_exit_code(error: ClientError) -> anyhow::Error {
    match error {
        ClientError::Kafka { .. } | ClientError::Login { .. } => refused(error.to_string()),
        ClientError::Config(_) => anyhow::Error::from(error).context(InvalidConfig),
        error => error.into(),
    }
}

/// Creates an error with exit code 1: the command is valid, but the cluster's state does not allow it.
pub(super) fn refused(message: impl Into<String>) -> anyhow::Error {
    Refused(message.into()).into()
}

/// Creates an error with exit code 2: the arguments are invalid.
pub(super) fn invalid_args(message: impl Into<String>) -> anyhow::Error {
    anyhow::Error::msg(message.into()).context(InvalidConfig)
}
