//! Diagnoses the intake topic of a campaign, for the campaign's view, its checks and the metrics.

use std::time::Duration;

use dibs_api::intake::{IntakeState, IntakeStatus};
use dibs_client::similar;
use dibs_flow::intake::{Counts, IntakeError, Subscription, TopicStatus};

use crate::RouteState;

/// Longest wait for Kafka.
const TIMEOUT: Duration = Duration::from_secs(3);
/// The check fails after this many consecutive invalid records. Fewer only cause a warning.
const INVALID_IN_A_ROW: u64 = 3;

/// The result of looking up a topic.
enum Lookup {
    Found(TopicStatus),
    Missing { similar: Option<String> },
    Failed(String),
}

/// The status of a campaign's intake topic. `None` if it has none.
pub(crate) async fn fetch_status(app: &RouteState, campaign: &str) -> Option<IntakeStatus> {
    let subscription = Subscription::of(&app.flow, campaign)?;
    let lookup = match tokio::time::timeout(TIMEOUT, look_up(app, &subscription)).await {
        Ok(lookup) => lookup.unwrap_or_else(|error| Lookup::Failed(error.to_string())),
        Err(_) => Lookup::Failed(format!("no response within {} s", TIMEOUT.as_secs())),
    };
    let overlaps_with = subscription.overlapping_campaign(&app.flow).map(|other| other.to_string());

    // The topic of an ended campaign is no longer read, so it has neither a problem nor a lag.
    let has_ended = subscription.has_ended(&app.flow);
    let (state, problem) = match diagnose(app, &subscription, &lookup, overlaps_with.as_deref()) {
        _ if has_ended => (IntakeState::Ended, None),
        Some((state, problem)) => (state, Some(problem)),
        None => (IntakeState::Ok, None),
    };
    // `found` is `None` if the lookup has failed. A missing topic counts as an empty one.
    let (found, similar_topic) = match lookup {
        Lookup::Found(found) => (Some(found), None),
        Lookup::Missing { .. } if has_ended => (Some(TopicStatus::default()), None),
        Lookup::Missing { similar } => (Some(TopicStatus::default()), similar),
        Lookup::Failed(_) => (None, None),
    };
    let lag = if has_ended { None } else { found.as_ref().map(|found| found.lag) };
    let held = found.as_ref().map(|found| found.held).filter(|held| *held > 0 && !has_ended);

    let counts = found.as_ref().map(|found| found.counts);
    let last_error = found.and_then(|found| found.last_error);
    Some(IntakeStatus {
        state,
        problem,
        read: counts.map(|counts| counts.accepted + counts.skipped + counts.dead_lettered),
        accepted: counts.map(|counts| counts.accepted),
        skipped: counts.map(|counts| counts.skipped),
        dead_lettered: counts.map(|counts| counts.dead_lettered),
        lag,
        held,
        last_error: last_error.map(|error| format!("{}: {}", error.record, error.message)),
        overlaps_with,
        similar_topic,
    })
}

async fn look_up(app: &RouteState, subscription: &Subscription) -> Result<Lookup, IntakeError> {
    if let Some(found) = subscription.fetch_status(&app.flow, &*app.intake_topics).await? {
        return Ok(Lookup::Found(found));
    }
    let names = app.intake_topics.names().await?;
    let similar = similar::closest(&subscription.intake.topic, names.iter().map(String::as_str));
    Ok(Lookup::Missing { similar: similar.map(str::to_owned) })
}

/// Returns the most serious problem of an intake topic, with its explanation. `None` if it has no problem.
fn diagnose(
    app: &RouteState,
    subscription: &Subscription,
    lookup: &Lookup,
    overlaps_with: Option<&str>,
) -> Option<(IntakeState, String)> {
    let topic = &subscription.intake.topic;
    let diagnosis = match lookup {
        Lookup::Failed(error) | Lookup::Found(TopicStatus { failure: Some(error), .. }) => {
            (IntakeState::Unreadable, format!("the topic {topic} cannot be read: {error}"))
        }
        _ if let Some(other) = overlaps_with => {
            let why = format!(
                "the campaign {other} takes the same records of {topic}, so one request can win in both. Close one of them, or give \
                 each an intake_filter with its own value of the same field, header or key"
            );
            (IntakeState::Overlap, why)
        }
        Lookup::Missing { similar: Some(similar) } => {
            (IntakeState::NoTopic, format!("there is no topic {topic}. Did you mean {similar}?"))
        }
        Lookup::Missing { similar: None } => {
            (IntakeState::NoTopic, format!("there is no topic {topic} yet. Create it, or check intake_topic"))
        }
        Lookup::Found(found) => return diagnose_records(app, subscription, found),
    };
    Some(diagnosis)
}

/// Returns the problem with the records of a readable topic, with its explanation. `None` if they have no
/// problem.
fn diagnose_records(
    app: &RouteState,
    subscription: &Subscription,
    found: &TopicStatus,
) -> Option<(IntakeState, String)> {
    let topic = &subscription.intake.topic;
    let Counts { accepted, skipped, dead_lettered, .. } = found.counts;

    if accepted == 0 && dead_lettered > 0 {
        let why = format!(
            "no record was accepted, and the invalid ones are in {topic}-dlt. Correct the producer or the intake settings"
        );
        return Some((IntakeState::AllInvalid, why));
    }
    if found.invalid_in_a_row >= INVALID_IN_A_ROW {
        let why = format!(
            "the latest records were invalid, and are in {topic}-dlt. Replay them with --transform, and then correct the producer"
        );
        return Some((IntakeState::LatestInvalid, why));
    }
    if dead_lettered > 0 {
        let why = format!(
            "some earlier records were invalid. dibs dead-letter list --topic {topic} shows those that are not replayed or dropped yet"
        );
        return Some((IntakeState::SomeInvalid, why));
    }

    if accepted == 0 && skipped > 0 && found.lag == 0 && subscription.has_begun(&app.flow) {
        let why =
            "all records so far were skipped: they do not match intake_filter, or are older than the opening";
        return Some((IntakeState::NoMatch, why.into()));
    }
    None
}
