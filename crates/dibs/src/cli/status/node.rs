//! Turns the health of a node into the lines of `dibs status`.

use dibs_api::health::{NodeHealth, TaskFailure, TaskHealth};
use dibs_health::TaskKind;

use super::attention::Item;

/// Tasks of one kind that fail for the same cause share a line.
pub(super) fn describe(health: &NodeHealth) -> Vec<Item> {
    let failing = Vec::from_iter(health.tasks.iter().filter_map(|task| Some((task, task.failure.as_ref()?))));
    let tasks = failing.chunk_by(|a, b| a.0.task == b.0.task && a.1.cause == b.1.cause).map(describe_failure);
    let of_server = |message: &String| Item::new("server", message);
    health.not_ready.iter().map(of_server).chain(tasks).chain(health.problems.iter().map(of_server)).collect()
}

fn describe_failure(alike: &[(&TaskHealth, &TaskFailure)]) -> Item {
    let (TaskHealth { task, .. }, TaskFailure { since, effect, cause }) = alike[0];
    let subjects: String = alike
        .iter()
        .filter_map(|(task, _)| task.subject.as_deref())
        .flat_map(|subject| [", ", subject])
        .collect();
    let source = match TaskKind::ALL.iter().find(|kind| kind.name() == task) {
        Some(TaskKind::Issuer) => "ledger",
        Some(TaskKind::Intake) => "intake",
        Some(TaskKind::Sagas) => "sagas",
        Some(TaskKind::Beacon) => "draws",
        _ => "server",
    };
    Item::new(source, &format!("{effect}: {cause} (task {task}{subjects}, since {since})"))
}
