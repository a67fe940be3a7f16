//! `apply`: creates a campaign from a file, and later changes what has changed in that file.

use std::sync::Arc;

use dibs_api::{
    campaigns::{Applied, ApplyResult},
    findings::{Finding, FindingKind},
    journal::Difference,
    plan::StatementValue,
};
use dibs_definition::{Definition, Merged, Stored, checks::check_effect, compile_creation, merge_file};
use dibs_flow::now;
use dibs_model::{CampaignId, CampaignSpec, Setting};

use super::{
    checked_change::{CheckedChange, check_data},
    edits::{creation, for_api, in_context, send_create},
    extension::Extension,
    plan::{self, Effect},
    previous_apply,
};
use crate::{
    staff::running::codes::{self, balance::is_over},
    wire::problem::Problem,
    write::{Done, Handler, Outline, PreparedWrite, Write, work},
};

/// Most characters of a value that a finding quotes.
const QUOTED_CHARS: usize = 100;

/// `POST /v1/apply` and `POST /v1/campaigns/{id}/apply`
pub(crate) async fn apply(write: Arc<Write>) -> Result<PreparedWrite, Problem> {
    let (id, file) = Definition::read(write.body()?)?;
    if id.as_str() != write.variable {
        return Err(Problem::invalid("the path and the body name different campaigns").field("id"));
    }
    write.log.set_campaign(id.as_str());

    match write.campaign(id.as_str(), |campaign| (Stored::new(campaign, now()), campaign.revision())) {
        Ok((stored, revision)) => apply_to_existing(write, id, file, stored, revision).await,
        Err(_) => {
            let wanted =
                in_context(&write.app, id.as_str(), |context| compile_creation(&file, None, context))?;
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

    let answer = Done::new(applied(&write, &id, ApplyResult::Created, &[], None, &wanted, None));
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
    file: Definition,
    stored: Stored,
    revision: u64,
) -> Result<PreparedWrite, Problem> {
    let previous = previous_apply::read(&write, &id).await?;
    let Merged { change, kept, edits, replaced } =
        in_context(&write.app, id.as_str(), |context| merge_file(&file, previous, &stored, context))?;
    let [kept, edits] = [kept, edits].map(|differences| Vec::from_iter(differences.into_iter().map(for_api)));

    let kept_total = kept.iter().any(|kept| kept.field == Setting::Stock.name()).then_some(stored.total);
    let with_kept = |outline: Outline| {
        kept.iter().fold(outline, |outline, kept| outline.with_mistake(finding_of(kept).of(&write.variable)))
    };

    let Some(change) = change else {
        write.check_idle(revision)?;
        let spec = &stored.spec;
        let answer =
            Done::new(applied(&write, &id, ApplyResult::Unchanged, &[], Some(spec), spec, kept_total))
                .revision(revision);
        let outline = with_kept(plan::prepare(&write, id.as_str(), spec, Effect::None).await?);
        let prepared =
            PreparedWrite::idle(work("change", Some(id.as_str())), answer.clone()).answered_by(async move {
                previous_apply::remember(&write, &id, &file).await?;
                Ok(answer.changed(false))
            });
        return Ok(prepared.with_outline(outline));
    };

    // A publication adds the present time to the change, in which a dry run and the real call would differ.
    let edited = change.values().clone();
    // What staff have set, such as an earlier end, can leave an edit without effect. That must not fail a
    // deployment, so the plan reports it.
    let change = CheckedChange::new(&write, change, stored, revision, |after, before| {
        if kept.is_empty() { check_effect(after, before, now()) } else { Ok(()) }
    })?;

    let changes = Vec::from_iter(change.compare(&edited));
    let result =
        if changes.is_empty() && edits.is_empty() { ApplyResult::Unchanged } else { ApplyResult::Changed };
    let applied = applied(&write, &id, result, &changes, Some(&change.before), &change.after, kept_total);
    let answer = Done::new(Applied { edits, replaced, ..applied });
    let extension = Extension::survey(&write, &change.before, &change.after).await?;
    let outline = with_kept(extension.add_to(change.outline(&write).await?, &write.variable));

    let prepared = change.into_write(&write, answer.clone().revision(revision), |change, write| async move {
        extension.record(&write).await?;
        change.send(&write).await?;
        // Record this `apply` only after the change. In the other order, a retry after a crash between both
        // steps would think that the file is applied already.
        previous_apply::remember(&write, &id, &file).await?;
        Ok(answer.revision(write.revision(id.as_str())))
    });
    Ok(prepared.replanned_by(apply_again()).with_outline(outline))
}

fn apply_again() -> Handler {
    Box::new(|write| Box::pin(apply(write)))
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
    write: &Write,
    id: &CampaignId,
    result: ApplyResult,
    changes: &[Difference],
    earlier: Option<&CampaignSpec>,
    wanted: &CampaignSpec,
    total_stock: Option<u64>,
) -> Applied {
    let now = now();
    let is_changed = result != ApplyResult::Unchanged;

    let is_held_back = dibs_takeover::is_held_back(&write.app.flow, id.as_str(), wanted);
    let was_over = earlier.is_some_and(|spec| is_over(spec, now));
    let ends_now = is_over(wanted, now) && !was_over;

    let is_running = |spec: &CampaignSpec| spec.has_begun(now) && !is_over(spec, now);
    let round = wanted.round_at(now);
    let is_between_rounds = round > 0 && wanted.round_end(round) <= now;
    let opens_now = is_running(wanted) && !is_between_rounds && !earlier.is_some_and(is_running);

    Applied {
        id: id.to_string(),
        result,
        changes: changes.to_vec(),
        edits: Vec::new(),
        replaced: Vec::new(),
        opens_now: opens_now && is_changed && !is_held_back,
        ends_now: ends_now && is_changed,
        draft: wanted.draft,
        total_stock,
        paused_by_restore: is_held_back && !wanted.draft && !is_over(wanted, now),
    }
}
