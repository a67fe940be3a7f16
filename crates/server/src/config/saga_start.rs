//! Checks that a saga declares what Dibs must not guess, and that the events which start it can occur.
//!
//! This applies only to the file of `--sagas`. Definitions in the log must replay as they are.

use anyhow::{bail, ensure};
use dibs_api::findings::{FindingKind, Hazard};
use dibs_client::{batch::DEAD_LETTER_SUFFIX, similar::closest};
use dibs_flow::{CLAIMS_TOPIC, CODES_TOPIC};
use dibs_ledger::outbox::EventKind;
use dibs_presses::PRESSES_TOPIC;
use dibs_saga::{Definition, StartEvent};

use super::{events::Destination, settings::EVENTS_TOPIC};

const OWN_PREFIX: &str = "dibs.";

/// Why Dibs publishes no event that starts a saga.
enum Obstacle {
    Mistake(String),
    /// Another producer could still start it.
    Doubt(String),
    /// Its events go to addresses that may belong to other brokers.
    OtherAddresses(String),
}

/// Rejects sagas that lack a declaration or cannot start, and returns warnings about those that may not
/// start. `events` is the value of `--events`. `beside_log` has the addresses of the sagas' brokers, unless
/// they are those of the events.
pub fn check_sagas(
    definitions: &[Definition],
    events: &str,
    beside_log: Option<&str>,
    accepted: &[Hazard],
) -> anyhow::Result<Vec<String>> {
    let warnings = check_starts(definitions, events, beside_log)?;

    // All at once, because each attempt costs the user a start.
    let undeclared = definitions.iter().flat_map(|saga| find_undeclared(saga, Destination::of(events)));
    let mut problems = Vec::from_iter(undeclared);
    if !problems.is_empty() {
        problems.push("If a server has already run the saga, increase its version too.".to_owned());
    }
    problems.extend(definitions.iter().filter_map(|saga| check_compensations(saga, accepted).err()));
    ensure!(problems.is_empty(), "{}", problems.join("\n"));
    Ok(warnings)
}

fn check_starts(
    definitions: &[Definition],
    events: &str,
    beside_log: Option<&str>,
) -> anyhow::Result<Vec<String>> {
    let mut warnings = Vec::new();
    for Definition { name, start, .. } in definitions {
        match start.as_ref().and_then(|start| check(start, Destination::of(events), beside_log)) {
            Some(Obstacle::Mistake(why)) => bail!("the saga {name} would never start: {why}"),
            Some(Obstacle::Doubt(why)) => {
                warnings
                    .push(format!("the saga {name} starts only if another producer sends its events: {why}"));
            }
            Some(Obstacle::OtherAddresses(topic)) => warnings.push(format!(
                "the saga {name} reads {topic} beside the log, and --events has other addresses. If those are other brokers, \
                 its start needs --events {topic}"
            )),
            None => {}
        }
    }
    Ok(warnings)
}

fn check(start: &StartEvent, events: Destination<'_>, beside_log: Option<&str>) -> Option<Obstacle> {
    let topic = &*start.topic;
    let event_topics = events.topics();
    let has_events = event_topics.iter().any(|name| name == topic);
    if !has_events && topic != EVENTS_TOPIC {
        return check_topic(topic, &event_topics);
    }
    if let Some(why) = start.event_type.as_deref().and_then(check_type) {
        return Some(if topic.starts_with(OWN_PREFIX) {
            Obstacle::Mistake(why)
        } else {
            Obstacle::Doubt(why)
        });
    }
    if !has_events {
        let other = event_topics.first().map(|name| format!(". Or set its start's topic to {name}"));
        let other = other.unwrap_or_default();
        return Some(Obstacle::Doubt(format!(
            "Dibs publishes none to {topic}, which needs --events {topic}{other}"
        )));
    }
    match (events, beside_log) {
        (Destination::Brokers { bootstrap, .. }, Some(own)) if !share_an_address(bootstrap, own) => {
            Some(Obstacle::OtherAddresses(topic.to_owned()))
        }
        _ => None,
    }
}

fn share_an_address(left: &str, right: &str) -> bool {
    left.split(',').any(|address| right.split(',').any(|other| other.trim() == address.trim()))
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
fn check_topic(topic: &str, event_topics: &[String]) -> Option<Obstacle> {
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
        Some(meant) => Obstacle::Doubt(format!("{why}. Did you mean {OWN_PREFIX}{meant}?")),
        None => Obstacle::Doubt(why),
    })
}

/// Says for each declaration that a saga lacks what would go wrong, and which line to add.
fn find_undeclared(saga: &Definition, events: Destination<'_>) -> Vec<String> {
    let name = &saga.name;
    let mut found = Vec::new();

    for step in saga.steps_without_success() {
        found.push(format!(
            "The step {step} of the saga {name} declares no success, so even the reply {{\"success\":false}} would complete it. \
             Add a line such as `reply.success = {{ field = \"status\", equals = \"OK\" }}` to the step."
        ));
    }

    let has_coupons = |topic: &str| topic == EVENTS_TOPIC || events.topics().iter().any(|name| name == topic);
    let Some(start) = saga.start.as_ref().filter(|start| has_coupons(&start.topic)) else { return found };
    if start.campaigns.is_none() {
        found.push(format!(
            "The saga {name} does not say which campaigns start it. Add `campaigns = {{ field = \"data.saga\", equals = \"{name}\" }}` \
             to its start, and give its campaigns that data. For all campaigns, add `campaigns = {{ field = \"campaign\" }}`."
        ));
    }
    for (entry, value, coupon) in [
        ("grants", start.grants, "a coupon that staff have granted"),
        ("replacements", start.replacements, "a coupon that replaces another one"),
    ] {
        if value.is_none() && start.includes_issued() {
            found.push(format!(
                "The saga {name} does not say whether {coupon} starts it. Add `{entry} = false` or `{entry} = true` to its start."
            ));
        }
    }
    found
}

fn check_compensations(saga: &Definition, accepted: &[Hazard]) -> Result<(), String> {
    let steps = saga.steps_without_compensation().join(", ");
    let kind = FindingKind::SagaCompensationUndeclared;
    let Some(hazard) = kind.hazard().filter(|hazard| !steps.is_empty() && !accepted.contains(hazard)) else {
        return Ok(());
    };
    let finding = kind.with(format!("the saga {} cannot undo {steps}", saga.name));
    Err(format!("{finding}\n{}", hazard.how_to_accept()))
}
