//! `apply`: creates a campaign from a file, and later changes what has changed in that file.

use std::{collections::BTreeSet, sync::Arc};

use dibs_api::{
    campaigns::{Applied, ApplyResult},
    findings::{Finding, FindingKind},
    journal::Difference,
    plan::StatementValue,
    rounds::RoundsSetting,
    settings::json_of,
};
use dibs_decide::Campaign;
use dibs_flow::now;
use dibs_model::{
    CampaignId, CampaignSpec, Setting, SpecChange, Timestamp, Verdict, campaign::SettingValues,
};
use serde_json::Value;

use super::{
    definition::{Create, File, Stored, keep_past},
    edits::{CheckedChange, check_data, creation, current_values, send_create},
    extension::Extension,
    plan::{self, Effect},
    previous_apply::PreviousApply,
};
use crate::{
    staff::running::codes::{self, balance::is_over},
    wire::problem::Problem,
    write::{Done, Outline, PreparedWrite, Write, work},
};

/// Most characters of a value that a finding quotes.
const QUOTED_CHARS: usize = 100;

/// `POST /v1/campaigns/{id}/apply`
pub(crate) async fn apply(write: Arc<Write>) -> Result<PreparedWrite, Problem> {
    let request: Create = write.body()?;
    if request.id != write.variable {
        return Err(Problem::invalid("the path and the body name different campaigns").field("id"));
    }

    match write.campaign(&request.id, |campaign| (campaign.id().clone(), Stored::new(campaign, now()))) {
        Ok((id, stored)) => apply_to_existing(write, id, request, stored).await,
        Err(_) => {
            let (id, wanted) = request.spec(None, write.app.host.coupon_table.as_ref())?;
            apply_to_new(write, id, wanted).await
        }
    }
}

async fn apply_to_new(
    write: Arc<Write>,
    id: CampaignId,
    wanted: CampaignSpec,
) -> Result<PreparedWrite, Problem> {
    codes::check_settings(&wanted, None)?;
    check_data(&write.app, &wanted)?;
    write.expect_revision(0)?;

    let answer = applied(&id, ApplyResult::Created, &[], None, &wanted, None);
    let outline = plan::prepare(&write, id.as_str(), &wanted, Effect::Definition).await?;
    let prepared = PreparedWrite::checked(creation(&id, &wanted), answer.clone().revision(0), async move {
        send_create(&write, &id, wanted).await?;
        Ok(answer.revision(write.revision(id.as_str())))
    });
    Ok(prepared.with_outline(outline))
}

async fn apply_to_existing(
    write: Arc<Write>,
    id: CampaignId,
    request: Create,
    stored: Stored,
) -> Result<PreparedWrite, Problem> {
    let table = write.app.host.coupon_table.as_ref();
    let mut file = request.file(&stored, table)?;
    // Another node may have served the previous `apply`.
    write.app.flow.refresh_settings().await?;
    let previous = PreviousApply::read(&write, id.as_str(), &file.written)?;
    let this_apply = PreviousApply::of(&file.written);

    // Rounds that the file leaves as they were must not count as edited because of what staff did to them.
    let joined = join_rounds(&file.written, &previous, &stored.spec);
    if let Some((rounds, _)) =
        joined.as_ref().filter(|_| !previous.has(Setting::Rounds, &file.written.values()))
    {
        file = request.with_rounds(rounds.clone()).file(&stored, table)?;
    }

    let (Comparison { mut edited, mut kept }, stock, revision) =
        write.campaign(id.as_str(), |campaign| {
            Comparison::new(&file, &previous, campaign)
                .map(|compared| (compared, campaign.stock(), campaign.revision()))
        })??;
    if let Some((_, fields)) = joined {
        let is_of_rounds = |setting| setting == Setting::Rounds || file.follows_rounds(setting);
        kept.retain(|kept| !Setting::parse(&kept.field).is_some_and(is_of_rounds));
        kept.extend(fields);
    }
    let kept_total = kept.iter().any(|kept| kept.field == Setting::Stock.name()).then_some(stock);
    let with_kept = |outline: Outline| {
        kept.iter().fold(outline, |outline, kept| outline.with_mistake(finding_of(kept).of(&write.variable)))
    };

    if edited.is_empty() {
        write.check_idle(revision)?;
        let spec = &stored.spec;
        let answer =
            applied(&id, ApplyResult::Unchanged, &[], Some(spec), spec, kept_total).revision(revision);
        let outline = with_kept(plan::prepare(&write, id.as_str(), spec, Effect::None).await?);
        let prepared =
            PreparedWrite::idle(work("change", Some(id.as_str())), answer.clone()).answered_by(async move {
                this_apply.remember(&write, &id).await?;
                Ok(answer.changed(false))
            });
        return Ok(prepared.with_outline(outline));
    }

    keep_past(&mut edited, &stored, now());
    let change = CheckedChange::new(&write, SpecChange::new(edited.clone()), stored.spec)?;
    // A publication adds the present time, in which a dry run and the real call would differ.
    let changes = Vec::from_iter(change.compare(&edited));
    let answer =
        applied(&id, ApplyResult::Changed, &changes, Some(&change.before), &change.after, kept_total);
    let extension = Extension::survey(&write, &change.before, &change.after).await?;
    let outline = with_kept(extension.add_to(change.outline(&write).await?, &write.variable));

    let prepared = change.into_write(&write, answer.clone().revision(revision), |change, write| async move {
        extension.record(&write).await?;
        change.send(&write).await?;
        // Record this `apply` only after the change. In the other order, a retry after a crash between both
        // steps would think that the file is applied already.
        this_apply.remember(&write, &id).await?;
        Ok(answer.revision(write.revision(id.as_str())))
    });
    Ok(prepared.with_outline(outline))
}

/// If staff have changed fields of daily rounds that the file has not, returns the file's rounds with their
/// changes, and those fields. So more `days` do not bring back a weekday.
fn join_rounds(
    file: &CampaignSpec,
    previous: &PreviousApply,
    campaign: &CampaignSpec,
) -> Option<(Value, Vec<Difference>)> {
    let fields_of = |spec: &CampaignSpec| RoundsSetting::find(&spec.values())?.daily_fields();
    let (mut joined, own) = (fields_of(file)?, fields_of(campaign)?);

    let mut kept = Vec::new();
    for field in BTreeSet::from_iter(joined.keys().chain(own.keys()).cloned()) {
        if joined.get(&field) != own.get(&field) && previous.has_in_rounds(&field, joined.get(&field)) {
            let (from, to) = (joined.remove(&field), own.get(&field).cloned());
            joined.extend(to.clone().map(|value| (field.clone(), value)));
            kept.push(Difference { field: format!("rounds.{field}"), from: from.into(), to: to.into() });
        }
    }
    (!kept.is_empty()).then(|| (joined.into(), kept))
}

/// The settings in which a campaign differs from a file.
struct Comparison {
    /// The file has changed these since the previous `apply`.
    edited: SettingValues,
    /// Somebody else has changed these, from the file's value to the campaign's.
    kept: Vec<Difference>,
}

impl Comparison {
    fn new(file: &File, previous: &PreviousApply, campaign: &Campaign) -> Result<Comparison, Problem> {
        let spec = campaign.spec();
        let mut fitted = file.fitted.clone();
        // "At once" holds for every campaign that has opened, and a publication stays as a pause does.
        if fitted.opens_at == Timestamp(0) && spec.has_begun(now()) {
            fitted.opens_at = spec.opens_at;
        }
        fitted.draft &= spec.draft;

        let (written, fitted, current) = (file.written.values(), fitted.values(), current_values(campaign));
        // Earlier releases have stored the fitted values.
        let is_new = |setting| [&written, &fitted].iter().all(|values| !previous.has(setting, values));
        let has_new_times = is_new(Setting::Rounds)
            && file.written.allotment.rounds().is_some_and(|rounds| rounds.first_listed().is_some());
        let is_edited = |setting| is_new(setting) || has_new_times && file.follows_rounds(setting);
        check_fixed_settings(campaign, &fitted, &current, is_edited)?;

        let mut compared = Comparison { edited: SettingValues::new(), kept: Vec::new() };
        for (setting, value) in fitted.iter().filter(|(setting, value)| current.get(setting) != Some(value)) {
            if is_edited(*setting) {
                compared.edited.insert(*setting, written[setting].clone());
            } else {
                let [from, to] = [Some(value), current.get(setting)]
                    .map(|value| value.map_or(Value::Null, |value| json_of(*setting, value.clone())));
                compared.kept.push(Difference { field: setting.name().into(), from, to });
            }
        }
        Ok(compared)
    }
}

fn finding_of(Difference { field, from, to }: &Difference) -> Finding {
    let [in_file, own] =
        [from, to].map(|value| if value.is_null() { "none".into() } else { value.to_string() });
    let is_short = in_file.chars().count().max(own.chars().count()) <= QUOTED_CHARS;
    let detail =
        if is_short { format!("{field} is {own}, and the file has {in_file}") } else { field.clone() };
    FindingKind::DiffersFromFile
        .with(detail)
        .valued(StatementValue { field: Some(field.clone()), ..StatementValue::default() })
}

/// Builds the response of `apply`. It tells whether the new definition (`wanted`) opens or ends the campaign
/// at once. `earlier` is `None` for a new campaign.
fn applied(
    id: &CampaignId,
    result: ApplyResult,
    changes: &[Difference],
    earlier: Option<&CampaignSpec>,
    wanted: &CampaignSpec,
    total_stock: Option<u64>,
) -> Done {
    let now = now();
    let is_changed = result != ApplyResult::Unchanged;

    let was_over = earlier.is_some_and(|spec| is_over(spec, now));
    let ends_now = is_over(wanted, now) && !was_over;

    let is_running = |spec: &CampaignSpec| spec.has_begun(now) && !is_over(spec, now);
    let round = wanted.round_at(now);
    let is_between_rounds = round > 0 && wanted.round_end(round) <= now;
    let opens_now = is_running(wanted) && !is_between_rounds && !earlier.is_some_and(is_running);

    Done::new(Applied {
        id: id.to_string(),
        result,
        changes: changes.to_vec(),
        opens_now: opens_now && is_changed,
        ends_now: ends_now && is_changed,
        draft: wanted.draft,
        total_stock,
    })
}

/// Rejects a definition that no change can reach.
fn check_fixed_settings(
    campaign: &Campaign,
    wanted: &SettingValues,
    before: &SettingValues,
    is_edited: impl Fn(Setting) -> bool,
) -> Result<(), Problem> {
    for setting in Setting::ALL {
        let is_fixed = campaign.is_fixed_at_creation(*setting) && *setting != Setting::OpensAt;
        // A change cannot remove the intake topic.
        let removes_intake = setting.is_of_intake() && !wanted.contains_key(setting);

        if (is_fixed || removes_intake) && wanted.get(setting) != before.get(setting) && is_edited(*setting) {
            let name = setting.name();
            let value = before.get(setting).map_or(Value::Null, |value| json_of(*setting, value.clone()));
            let detail = format!(
                "{name} cannot change like this after the creation. Set it to {value}, or choose another id"
            );
            return Err(Problem::verdict(Verdict::Conflict).detail(detail).field(name));
        }
    }
    Ok(())
}
