//! Sends many commands in their order.

use dibs_flow::{CommandError, Partition};
use dibs_model::{Command, Verdict};
use futures_util::future::try_join_all;

/// Sender of the commands that a failover appends by itself. The log records it like the name of an API key.
pub(crate) const ACTOR: &str = "take-over";

/// Commands that share a write to the log.
const AT_ONCE: usize = 1_000;

/// Sends commands, each to the campaign beside it. Returns their verdicts.
pub(crate) async fn send_all(
    partition: &Partition,
    commands: &[(impl AsRef<str>, Command<'_>)],
    actor: &str,
) -> Result<Vec<Verdict>, CommandError> {
    let mut verdicts = Vec::with_capacity(commands.len());
    for group in commands.chunks(AT_ONCE) {
        let waiters = group.iter().map(|(id, command)| partition.send(id.as_ref(), command, actor));
        let answers = try_join_all(waiters.collect::<Result<Vec<_>, _>>()?).await?;
        verdicts.extend(answers.into_iter().map(|answer| answer.verdict));
    }
    Ok(verdicts)
}
