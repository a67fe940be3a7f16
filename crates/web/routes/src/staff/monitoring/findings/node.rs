//! The findings that a node knows without asking another system.

use dibs_api::{
    Time,
    health::{Finding, TaskFailure, TaskHealth, TaskState},
};
use dibs_flow::real_now;
use dibs_health::{Activity, Report, TaskKind};
use dibs_http::{LoginHealth, UserSource};

use super::kind::{self, Kind};
use crate::{
    RouteState,
    staff::monitoring::readiness::{
        BACKUP_HOURS, CERTIFICATE_DAYS, FREE_BYTES, claim_failure, is_backup_overdue, is_certificate_expiring,
    },
};

/// How far the log's time can be ahead of a right clock, in ms.
const CLOCK_TOLERANCE_MS: i64 = 60_000;
/// Time without a backup after which a standby has stopped following.
const STANDBY_SECONDS: u32 = 60;

pub(super) fn find_all(app: &RouteState) -> Vec<Finding> {
    [describe_failures(why_not_ready(app).as_deref(), &describe_tasks(app)), find_problems(app)].concat()
}

pub(super) fn why_not_ready(app: &RouteState) -> Option<String> {
    claim_failure(app)
        .or_else(|| (!app.flow.was_replayed()).then(|| "the server is replaying its log".to_owned()))
}

/// Tasks of one kind that fail for the same cause share a finding.
pub(super) fn describe_failures(not_ready: Option<&str>, tasks: &[TaskHealth]) -> Vec<Finding> {
    let failing = Vec::from_iter(tasks.iter().filter_map(|task| Some((task, task.failure.as_ref()?))));
    let tasks = failing
        .chunk_by(|(task, failure), (next_task, next_failure)| {
            task.task == next_task.task && failure.cause == next_failure.cause
        })
        .map(describe_failure);
    not_ready.map(|cause| kind::NOT_READY.with(cause)).into_iter().chain(tasks).collect()
}

fn describe_failure(alike: &[(&TaskHealth, &TaskFailure)]) -> Finding {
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
    Kind { source, ..kind::TASK }.with(format!("{effect}: {cause} (task {task}{subjects}, since {since})"))
}

pub(super) fn describe_tasks(app: &RouteState) -> Vec<TaskHealth> {
    app.flow.health().reports().into_iter().map(describe).collect()
}

fn describe(Report { kind, subject, activity, failure }: Report) -> TaskHealth {
    let state = match activity {
        _ if failure.is_some() => TaskState::Failing,
        Activity::Working(_) => TaskState::Working,
        Activity::Starting | Activity::Idle | Activity::Standby => TaskState::Idle,
    };
    TaskHealth {
        task: kind.name().to_owned(),
        subject: Some(subject).filter(|subject| !subject.is_empty()),
        state,
        failure: failure.map(|failure| TaskFailure {
            since: Time::from_ms(dibs_flow::now().0 - failure.duration.as_millis() as i64),
            effect: kind.effect().to_owned(),
            cause: failure.cause,
        }),
    }
}

/// The problems of this node apart from its tasks.
pub(super) fn find_problems(app: &RouteState) -> Vec<Finding> {
    [find_in_machine(app), find_in_security(app), find_in_recovery(app)].concat()
}

fn find_in_machine(app: &RouteState) -> Vec<Finding> {
    let mut found = Vec::new();
    if app.host.machine.free_bytes().is_ok_and(|free| free < FREE_BYTES) {
        found.push(kind::DISK.with(format!("The disk has less than {} GiB free", FREE_BYTES >> 30)));
    }
    if dibs_clock::jump_ms() > 0 {
        found.push(kind::CLOCK.with("The system clock has jumped ahead"));
    }

    let log_time = app.flow.partitions().iter().map(|partition| partition.state().now().0).max().unwrap_or(0);
    if log_time > dibs_flow::now().0 + CLOCK_TOLERANCE_MS {
        found.push(kind::CLOCK.with("The system clock is behind the log"));
    }
    found
}

fn find_in_security(app: &RouteState) -> Vec<Finding> {
    let mut found = Vec::new();
    if app.tls.as_ref().is_some_and(|tls| is_certificate_expiring(*tls.validity().end())) {
        found.push(
            kind::CERTIFICATE.with(format!("The TLS certificate has less than {CERTIFICATE_DAYS} days left")),
        );
    }
    if let UserSource::Jwt(verifier) = &app.users
        && matches!(verifier.health(), LoginHealth::Refusing(_))
    {
        found.push(kind::LOGIN.with("Correctly signed JWTs are rejected. Check the --jwt settings"));
    }
    for (campaign, cause) in app.rejected_campaigns() {
        found.push(
            kind::LOGIN
                .with(format!("The claims of signed-in customers in {campaign} get no verdict. {cause}")),
        );
    }
    found
}

/// Finds what an earlier failure has left, and what would make the next one worse.
fn find_in_recovery(app: &RouteState) -> Vec<Finding> {
    let mut found = Vec::new();
    if dibs_takeover::unsettled(&app.flow).iter().any(|campaign| campaign.waits) {
        found.push(kind::RESTORE.with("Campaigns are paused after a restore. See `dibs take-over show`"));
    }

    if app.host.machine.last_backup().is_some_and(is_backup_overdue) {
        found.push(kind::OLD_BACKUP.with(format!("The latest backup is older than {BACKUP_HOURS} hours")));
    }
    if app.host.machine.last_followed().is_some_and(|at| at.plus_seconds(STANDBY_SECONDS) < real_now()) {
        found.push(kind::STANDBY.with(
            "The standby has stopped following. Start `dibs backup --follow` again, or delete .last-followed in the data directory",
        ));
    }

    if let Some(at) = app.flow.settings().commits_lost_at() {
        found.push(kind::LOST_COMMITS.with(format!(
            "The database has lost commits before {}. Your own tables may lack writes too, such as orders and used coupons. Repair \
             them, and then run `dibs take-over acknowledge`",
            Time(at)
        )));
    }
    found
}
