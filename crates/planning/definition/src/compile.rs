//! From the definition to the spec.

use dibs_model::{
    CampaignSpec, RULES, Setting, Timestamp,
    campaign::{SettingValues, Value},
};

use crate::{
    Context, Definition, Invalid, Stored, calendar, checks, dates,
    defaults::{first_listed_round, new_spec, remind_days},
    definition_of, numbers, past,
    values::AT_ONCE,
    written,
};

/// The spec of a campaign with this definition. `stored` is the campaign, if it exists. Its past stays, and
/// so does each derived value whose cause is unchanged. The caller must still [check](checks) the result.
pub fn compile(
    definition: &Definition,
    stored: Option<&Stored>,
    context: Context<'_>,
) -> Result<CampaignSpec, Invalid> {
    let mut spec = match stored {
        Some(stored) => revise(definition, stored, context)?,
        None => new_spec(definition, calendar::for_log(definition, None)?, None, context)?,
    };

    if !definition.has(Setting::OpensAt) && spec.opens_at == AT_ONCE {
        spec.opens_at = immediate_opening(&spec, stored, context.now)?;
    }
    spec.written = written::record(definition, &spec);

    if let Some(stored) = stored {
        past::check_new_holidays(&spec, stored, context)?;
        numbers::check_numbers(definition, &spec, Some(stored))?;
        numbers::check_own_quantities(definition, &spec, stored)?;
    }
    Ok(spec)
}

/// The checked spec of a `create`. If the campaign exists and has or had this definition, it is that
/// campaign's spec, so that the log takes the `create` for a retry.
pub fn compile_creation(
    definition: &Definition,
    existing: Option<&Stored>,
    context: Context<'_>,
) -> Result<CampaignSpec, Invalid> {
    let spec = match existing {
        Some(existing) => CampaignSpec { rules: RULES, ..repeat_creation(definition, existing, context)? },
        None => compile(definition, None, context)?,
    };
    checks::check_creation(&spec, existing.map(|stored| &stored.spec), context.now)?;
    if existing.is_none() {
        numbers::check_numbers(definition, &spec, None)?;
    }
    Ok(spec)
}

fn repeat_creation(
    definition: &Definition,
    existing: &Stored,
    context: Context<'_>,
) -> Result<CampaignSpec, Invalid> {
    let compile_for = |stored: &Stored| {
        let reworded = reword(stored, definition, |_| stored.spec.written.is_empty(), context);
        compile(definition, Some(&reworded), context)
    };
    match compile_for(&existing.at_creation()) {
        Ok(spec) if spec.is_same_campaign(&existing.first) => Ok(spec),
        _ => compile_for(existing),
    }
}

/// Lets a campaign of an earlier release take the words of a file, where they give the values that it has.
/// `is_from_file` says whether a stored value can come from a file that did not name its setting.
pub(crate) fn reword(
    stored: &Stored,
    file: &Definition,
    is_from_file: impl Fn(Setting) -> bool,
    context: Context<'_>,
) -> Stored {
    /// Up to 0.8.0, these kept their stored values if a file left them out.
    const KEPT: [Setting; 3] = [Setting::ServiceConfirms, Setting::ServiceCancels, Setting::IntakeFromStart];

    let spec = &stored.spec;
    let has_regular_rounds = spec.allotment.rounds().is_some() && first_listed_round(spec) == AT_ONCE;
    let mut definition = definition_of(stored);
    for &setting in Setting::ALL {
        let Some(json) = file.get(setting) else {
            let is_kept = KEPT.contains(&setting) || setting == Setting::OpensAt && has_regular_rounds;
            if is_kept && is_from_file(setting) {
                definition.set(setting, None);
            }
            continue;
        };

        if definition.get(setting) != Some(json) {
            let mut candidate = definition.clone();
            candidate.set(setting, Some(json.clone()));
            if compile(&candidate, Some(stored), context).is_ok_and(|new| new.is_same_campaign(spec)) {
                definition = candidate;
            }
        }
    }

    let mut reworded = stored.clone();
    reworded.spec.written = written::record(&definition, spec);
    reworded
}

/// Changes the settings whose written value or default differs between the old definition and the new one.
/// So a campaign keeps the defaults of the release that has created it.
fn revise(definition: &Definition, stored: &Stored, context: Context<'_>) -> Result<CampaignSpec, Invalid> {
    let before = definition_of(stored);
    let is_edited = |setting| definition.get(setting) != before.get(setting);
    let mut values = stored.spec.values();

    let stored_rounds = values[&Setting::Rounds].clone();
    let rounds = if calendar::with_zone(definition) == calendar::with_zone(&before) {
        stored_rounds.clone()
    } else {
        past::keep_rounds(calendar::for_log(definition, Some(&stored.spec))?, stored, context.now)
    };

    let new_campaign = new_spec(definition, rounds, Some(&stored.spec), context)?;
    let new = new_campaign.values();
    // Another producer may have written a zone that Dibs does not know.
    let old = new_spec(&before, stored_rounds, Some(&stored.spec), context)
        .map_or_else(|_| values.clone(), |spec| spec.values());
    let gets_payments = new_campaign.hold_seconds > 0 && stored.spec.hold_seconds == 0;

    for &setting in Setting::ALL {
        let has_new_cause = match setting {
            // Earlier releases left them off in a campaign without payments.
            Setting::ServiceConfirms | Setting::ServiceCancels if gets_payments => true,
            // An added store has its limit at once, also in the running round.
            Setting::Limits if is_edited(Setting::Choices) => true,
            _ => new.get(&setting) != old.get(&setting),
        };
        if is_edited(setting) || has_new_cause && can_follow_cause(setting, &new, stored) {
            match new.get(&setting) {
                Some(value) => values.insert(setting, value.clone()),
                None => values.remove(&setting),
            };
        }
    }

    // A written reminder rests while coupons do not expire.
    if definition.has(Setting::RemindDays) && !is_edited(Setting::RemindDays) {
        let days = if remind_days(&new_campaign) == 0 { 0 } else { new_campaign.validity.remind_days };
        values.insert(Setting::RemindDays, Value::Number(days.into()));
    }

    past::keep_zone(&mut values, stored);
    past::keep_limits(&mut values, stored);
    let mut spec = CampaignSpec::from_values(stored.spec.rules, values.clone())?;

    // Dates that give each round its present maximum change only the words.
    let is_dated =
        || dates::has_dated_maximums(definition, &spec) || dates::has_dated_maximums(&before, &stored.spec);
    if is_edited(Setting::Limits) && has_same_maximums(&spec, &stored.spec) && is_dated() {
        values.extend(stored.spec.values().remove_entry(&Setting::Limits));
        spec = CampaignSpec::from_values(stored.spec.rules, values)?;
    }
    Ok(CampaignSpec { salt: stored.spec.salt, ..spec })
}

fn has_same_maximums(spec: &CampaignSpec, before: &CampaignSpec) -> bool {
    let [new, old] = [&spec.allotment, &before.allotment];
    let rounds = 1..=spec.round_count();
    spec.round_count() == before.round_count()
        && new.has_limits_in(old, &rounds)
        && old.has_limits_in(new, &rounds)
}

/// Whether a derived value can take its `new` default. Otherwise the log would reject the change for a
/// setting that nobody has named.
fn can_follow_cause(setting: Setting, new: &SettingValues, stored: &Stored) -> bool {
    let spec = &stored.spec;
    let is_lower_than = |old| stored.committed_rounds.is_some() && setting.is_less(&new[&setting], &old);
    match setting {
        // Without its limit per user, a stored 0 is invalid. That error would hide the real obstacle.
        Setting::PerUserLimit if spec.per_user_limit == 0 => true,
        Setting::PerUserLimit => {
            !stored.is_fixed(setting) && !is_lower_than(Value::Number(spec.per_user_limit.into()))
        }
        Setting::ClaimAgainAfterCancel => {
            !stored.is_fixed(setting) && !is_lower_than(Value::Flag(spec.claim_again_after_cancel))
        }
        Setting::OpensAt | Setting::ClosesAt | Setting::ValidZone => !stored.is_fixed(setting),
        _ => true,
    }
}

/// The `opens_at` of a campaign that opens at once, or has done so.
fn immediate_opening(
    spec: &CampaignSpec,
    stored: Option<&Stored>,
    now: Timestamp,
) -> Result<Timestamp, Invalid> {
    let before = stored.map(|stored| &stored.spec);
    if let Some(before) = before
        && before.has_begun(now)
        && before.opens_at != AT_ONCE
    {
        return Ok(before.opens_at);
    }

    // People edit a draft one setting at a time, so its publication checks this.
    if spec.draw_seconds > 0 && before.is_none_or(|before| before.opens_at != AT_ONCE && !spec.draft) {
        return Err(Invalid::new("opens_at", "a draw needs opens_at, so that people know when to enter"));
    }

    // Regular rounds count from the opening.
    let had_rounds =
        before.is_some_and(|before| before.allotment.rounds().is_some() && before.opens_at == AT_ONCE);
    Ok(if spec.allotment.rounds().is_some() && !spec.draft && !had_rounds { now } else { AT_ONCE })
}
