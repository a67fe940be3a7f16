//! Checks that the events which start a saga can occur.
//!
//! This applies only to the file of `--sagas`. Definitions in the log must replay as they are.

use anyhow::bail;
use dibs_api::hazards::Hazard;
use dibs_client::{batch::DEAD_LETTER_SUFFIX, similar::closest};
use dibs_flow::{CLAIMS_TOPIC, CODES_TOPIC};
use dibs_ledger::outbox::EventKind;
use dibs_presses::PRESSES_TOPIC;
use dibs_saga::{Definition, StartEvent};

use super::{events::Destination, settings::EVENTS_TOPIC};

const OWN_PREFIX: &str = "dibs.";

/// Why Dibs publishes no event that starts a saga.
enum Finding {
    Mistake(String),
    /// Another producer could still start it.
    Doubt(String),
}

/// Rejects a saga that cannot start, and returns warnings about those that may not. `events` is the value of
/// `--events`.
pub fn check_saga_starts(definitions: &[Definition], events: &str) -> anyhow::Result<Vec<String>> {
    let mut warnings = Vec::new();
    for Definition { name, start, .. } in definitions {
        match start.as_ref().and_then(|start| check(start, Destination::of(events))) {
            Some(Finding::Mistake(why)) => bail!("the saga {name} would never start: {why}"),
            Some(Finding::Doubt(why)) => {
                warnings
                    .push(format!("the saga {name} starts only if another producer sends its events: {why}"));
            }
            None => {}
        }
    }
    Ok(warnings)
}

fn check(start: &StartEvent, events: Destination<'_>) -> Option<Finding> {
    let topic = &*start.topic;
    let event_topics = events.topics();
    let has_events = event_topics.iter().any(|name| name == topic);
    if !has_events && topic != EVENTS_TOPIC {
        return check_topic(topic, &event_topics);
    }
    if let Some(why) = start.event_type.as_deref().and_then(check_type) {
        return Some(if topic.starts_with(OWN_PREFIX) { Finding::Mistake(why) } else { Finding::Doubt(why) });
    }
    let is_published = has_events && matches!(events, Destination::OwnTopic(_));
    (!is_published)
        .then(|| Finding::Doubt(format!("sagas read {topic} beside the log, which needs --events {topic}")))
}

fn check_type(name: &str) -> Option<String> {
    let types = EventKind::ALL.map(EventKind::name);
    (!types.contains(&name)).then(|| match closest(name, types.into_iter()) {
        Some(meant) => format!("no coupon event has the type {name:?}. Did you mean {meant:?}?"),
        None => format!("no coupon event has the type {name:?}. The types are {}", types.join(", ")),
    })
}

/// The prefix of Dibs is not reserved, so an unknown topic can be the shop's own. `dibs status` reports it
/// while it is missing.
fn check_topic(topic: &str, event_topics: &[String]) -> Option<Finding> {
    let typed = topic.strip_prefix(OWN_PREFIX)?.trim_end_matches(DEAD_LETTER_SUFFIX);
    let known = event_topics.iter().map(String::as_str).chain([
        EVENTS_TOPIC,
        CLAIMS_TOPIC,
        CODES_TOPIC,
        PRESSES_TOPIC,
    ]);
    let known = Vec::from_iter(known.filter_map(|name| name.strip_prefix(OWN_PREFIX)));
    let why = format!("Dibs publishes no events to {topic}, unless --events names it");
    (!known.contains(&typed)).then(|| match closest(typed, known.into_iter()) {
        Some(meant) => Finding::Doubt(format!("{why}. Did you mean {OWN_PREFIX}{meant}?")),
        None => Finding::Doubt(why),
    })
}

/// What a saga leaves undeclared. `events` is the value of `--events`.
pub fn saga_hazards(saga: &Definition, events: &str) -> Vec<String> {
    let has_coupons = |topic: &str| {
        topic == EVENTS_TOPIC || Destination::of(events).topics().iter().any(|name| name == topic)
    };
    let name = &saga.name;
    let mut found = Vec::new();

    let steps = saga.steps_without_success().join(", ");
    if !steps.is_empty() {
        found.push(format!(
            "The saga {name} declares no success for {steps}, so an unknown reply such as {{\"success\":false}} completes it. Give \
             the step a line such as `reply.success = {{ field = \"status\", equals = \"OK\" }}`, and increase the saga's version."
        ));
    }

    let start = saga.start.as_ref().filter(|start| has_coupons(&start.topic));
    let entries = start.map(StartEvent::missing_entries).unwrap_or_default().join(", ");
    if !entries.is_empty() {
        found.push(format!(
            "The saga {name} lacks {entries}, so it also runs for other campaigns, grants or replaced codes. Add the missing entries \
             of `campaigns = {{ field = \"data.saga\", equals = \"NAME\" }}, grants = false, replacements = false` to its start, and \
             increase its version. Give its campaigns that data."
        ));
    }

    let steps = saga.steps_without_compensation().join(", ");
    if !steps.is_empty() {
        found.push(
            Hazard::SagaCompensationUndeclared.at(format!("The saga {name} cannot undo {steps}")).to_string(),
        );
    }
    found
}
