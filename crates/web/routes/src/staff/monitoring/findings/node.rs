//! The probes that ask no other system, and make no pass over the campaigns.

use dibs_api::{
    Time,
    findings::{Finding, FindingKind as Kind},
    health::{TaskFailure, TaskHealth, TaskState},
};
use dibs_flow::{now, real_now};
use dibs_health::{Activity, Report, TaskKind};
use dibs_http::{LoginHealth, UserSource};
use dibs_model::Timestamp;

use super::campaign::find_due_draws;
use crate::{RouteState, staff::monitoring::readiness::why_not_ready};

/// Free bytes below which a disk could fill up during an event. A million claims take about 200 MB.
const FREE_BYTES: u64 = 1 << 30;
/// Difference between log and clock that customers would notice at an opening, in ms.
const CLOCK_MS: i64 = 1_000;
/// Time before the expiry of a certificate from which it needs attention, in days.
const CERTIFICATE_DAYS: u32 = 7;
/// Age from which a daily backup is overdue.
const BACKUP_HOURS: u32 = 26;
/// Time without a backup after which a standby has stopped following.
const STANDBY_SECONDS: u32 = 60;

pub(super) fn find(app: &RouteState) -> Vec<Finding> {
    let not_ready = Vec::from_iter(why_not_ready(app).map(|why| Kind::NotReady.with(why)));
    let others =
        [find_in_tasks, find_in_machine, find_in_login, find_in_lookups, find_in_recovery, find_due_draws];
    [not_ready, others.into_iter().flat_map(|probe| probe(app)).collect()].concat()
}

/// Tasks of one kind that fail for the same cause share a finding.
fn find_in_tasks(app: &RouteState) -> Vec<Finding> {
    let reports = app.flow.health().reports();
    let failing = Vec::from_iter(reports.iter().filter_map(|task| Some((task, task.failure.as_ref()?))));
    let alike = failing.chunk_by(|(task, failure), (next_task, next_failure)| {
        task.kind == next_task.kind && failure.cause == next_failure.cause
    });

    let mut found = Vec::new();
    for tasks in alike {
        let (Report { kind, .. }, failure) = tasks[0];
        let subjects = tasks.iter().map(|(task, _)| &*task.subject).filter(|subject| !subject.is_empty());
        let subjects = String::from_iter(subjects.flat_map(|subject| [", ", subject]));
        let since = Time::from_ms(now().0 - failure.duration.as_millis() as i64);

        use TaskKind::{Decider, Follower, Issuer, Lease, Sagas};
        let is_vital = matches!(kind, Decider | Follower | Lease | Issuer | Sagas);
        let mut finding = if is_vital { Kind::VitalTask } else { Kind::Task }.found();
        finding.message += &format!(
            " {}: {} (task {}{subjects}, since {since}).",
            kind.effect(),
            failure.cause,
            kind.name()
        );
        finding.value.at = Some(since);
        finding.value.task = Some(kind.name().to_owned());
        found.push(finding);
    }
    found
}

pub(crate) fn describe_tasks(app: &RouteState) -> Vec<TaskHealth> {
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
            since: Time::from_ms(now().0 - failure.duration.as_millis() as i64),
            effect: kind.effect().to_owned(),
            cause: failure.cause,
        }),
    }
}

fn find_in_machine(app: &RouteState) -> Vec<Finding> {
    let machine = &app.host.machine;
    let mut found = Vec::new();
    match machine.check_data_directory().and_then(|()| machine.free_bytes()) {
        Err(why) => found.push(Kind::DataDirectory.with(why)),
        Ok(free) if free < FREE_BYTES => found.push(Kind::Disk.with(format!("{} MiB are left", free >> 20))),
        Ok(_) => {}
    }

    if let Some(why) = &*app.reload_failure.lock().expect("no panic while locked") {
        found.push(Kind::ReloadFailed.with(why));
    }

    // After a jump, the server keeps its own time. If the clock is right, campaigns open late.
    if dibs_clock::jump_ms() > 0 {
        found.push(Kind::Clock.with(format!("it has jumped ahead by {} s", dibs_clock::jump_ms() / 1_000)));
    }
    // Log time never decreases. After the clock was set back, the log waits for it.
    let log_time = app.flow.partitions().iter().map(|partition| partition.state().now().0).max().unwrap_or(0);
    let behind_ms = log_time - now().0;
    if behind_ms > CLOCK_MS {
        found.push(Kind::Clock.with(format!("it is {} s behind the log", behind_ms / 1_000)));
    }

    if let Some(valid) = app.tls.as_ref().map(|tls| tls.validity()) {
        if !valid.contains(&real_now()) {
            found.push(Kind::CertificateInvalid.with(format!(
                "it is for {} to {}",
                Time(*valid.start()),
                Time(*valid.end())
            )));
        } else if is_expiring(*valid.end()) {
            found.push(Kind::Certificate.with(Time(*valid.end())));
        }
    }
    found
}

pub(super) fn is_expiring(certificate_expiry: Timestamp) -> bool {
    certificate_expiry < real_now().plus_days(CERTIFICATE_DAYS)
}

fn find_in_login(app: &RouteState) -> Vec<Finding> {
    let mut found = Vec::new();
    if let UserSource::Jwt(verifier) = &app.users {
        match verifier.health() {
            LoginHealth::Refusing(why) => found.push(Kind::Login.with(why)),
            // Everybody can send such a token.
            LoginHealth::Unverified => {
                found.push(Kind::LoginUntested.with("the latest JWT had an invalid signature"))
            }
            LoginHealth::Untested | LoginHealth::Working => {}
        }
    }

    for (campaign, cause) in app.rejected_campaigns() {
        found.push(Kind::RejectedClaims.with(cause).of(&campaign));
    }
    for (campaign, claims, cause) in app.partly_rejected_campaigns() {
        found.push(Kind::InvalidClaims.with(format!("{claims}. The latest: {cause}")).of(&campaign));
    }
    found
}

fn find_in_lookups(app: &RouteState) -> Vec<Finding> {
    let Some(failures) = app.table_reader.failed_lookups() else { return Vec::new() };
    let mut finding = Kind::UsesUnknown.with(format!("{}. The latest: {}", failures.count, failures.cause));
    finding.value.count = Some(failures.count);
    vec![finding]
}

/// Finds what an earlier failure has left, and what would make the next one worse.
fn find_in_recovery(app: &RouteState) -> Vec<Finding> {
    let machine = &app.host.machine;
    let mut found = Vec::new();
    for campaign in dibs_takeover::unsettled(&app.flow).iter().filter(|campaign| campaign.waits) {
        let mut finding = Kind::Restore.with(format!("at most {}", campaign.may_be_missing));
        finding.value.count = Some(campaign.may_be_missing);
        found.push(finding.of(campaign.id.as_str()));
    }
    if let Some(at) = app.flow.settings().commits_lost_at() {
        found.push(Kind::LostCommits.with(format!("this happened before {}", Time(at))));
    }

    if let Some(at) = machine.last_backup().filter(|at| at.plus_seconds(BACKUP_HOURS * 3_600) < real_now()) {
        found.push(Kind::OldBackup.with(Time(at)));
    }
    if machine.last_followed().is_some_and(|at| at.plus_seconds(STANDBY_SECONDS) < real_now()) {
        found.push(Kind::Standby.found());
    }
    if machine.running_nodes() == Some(1) && machine.has_seen_other_nodes() {
        found.push(Kind::OneNodeLeft.found());
    }
    found
}
