//! With one round a day, a limit per `day` counts the same as one per `round`. Whoever writes one beside the
//! other means to change it, and the lower of both would stay in force.

use dibs_model::Setting;
use serde_json::{Value as Json, json};

use crate::{Definition, Invalid, Stored, definition_of, merge::key_of_limit};

/// Rejects a new limit whose twin stays, or cannot be removed any more.
pub(crate) fn check(definition: &Definition, stored: &Stored) -> Result<(), Invalid> {
    let rounds = definition.get(Setting::Rounds).unwrap_or_default();
    let has_own_day = !rounds["periods"]["day"].is_null()
        || definition.get(Setting::Choices).is_some_and(|choices| choices.get("day").is_some());
    if rounds["daily"].as_array().is_none_or(|times| times.len() != 1) || has_own_day {
        return Ok(());
    }

    let before = definition_of(stored);
    let has = |definition: &Definition, limit: &Json| {
        definition.limits().iter().any(|other| key_of_limit(other) == key_of_limit(limit))
    };
    for limit in definition.limits().iter().filter(|limit| !has(&before, limit)) {
        let Some(twin) = twin_of(limit) else { continue };
        if has(&before, &twin) && (has(definition, &twin) || stored.committed_rounds.is_some()) {
            let why = format!(
                "the campaign has this limit with \"per\":{}. With one round a day, day and round count the \
                 same, so write those keys to change it",
                twin["per"]
            );
            return Err(Invalid::within(Setting::Limits, why));
        }
    }
    Ok(())
}

/// The same limit, with `day` in place of `round` or the reverse.
fn twin_of(limit: &Json) -> Option<Json> {
    let mut twin = limit.clone();
    let key =
        twin.get_mut("per")?.as_array_mut()?.iter_mut().find(|key| **key == "day" || **key == "round")?;
    *key = json!(if *key == "day" { "round" } else { "day" });
    Some(twin)
}
