//! Creates, changes, publishes and deletes a campaign.

use std::sync::Arc;

use dibs_api::journal::Difference;
use dibs_definition::{
    Context, Definition, Edit, Invalid, Stored, checks::check_effect, compile, compile_creation, json_of,
    list_written_edits,
};
use dibs_flow::{Work, now};
use dibs_http::App;
use dibs_model::{CampaignId, CampaignSpec, CodeSource, Command, Setting, SpecChange, Verdict};
use dibs_takeover::{codes_of_lost_campaign, ranks_of_lost_campaign};
use hyper::StatusCode;
use serde_json::Value;

use super::{
    checked_change::{CheckedChange, check_data},
    extension::Extension,
    plan::{self, Effect},
    previous_apply,
    rejections::conflict,
};
use crate::{
    RouteState,
    staff::running::{campaigns::no_effect, codes},
    view,
    wire::problem::Problem,
    write::{Done, Handler, PreparedWrite, Write, difference, work},
};

/// Gives a function of `dibs-definition` what it must know of this server.
pub(super) fn in_context<T>(
    app: &RouteState,
    id: &str,
    run: impl FnOnce(Context<'_>) -> Result<T, Invalid>,
) -> Result<T, Problem> {
    let table = app.host.coupon_table.as_ref();
    let has_one_row_per_user =
        |data: &str| table.is_some_and(|table| !table.skips(data) && table.key.is_per_user());
    Ok(run(Context { id, now: now(), has_one_row_per_user: &has_one_row_per_user })?)
}

/// The spec of a new campaign, on a server without a coupon table.
#[cfg(test)]
pub(crate) fn spec_of_new(definition: Value) -> Result<CampaignSpec, Invalid> {
    let (id, definition) = Definition::read(serde_json::from_value(definition).expect("it is an object"))?;
    compile_creation(
        &definition,
        None,
        Context { id: id.as_str(), now: now(), has_one_row_per_user: &|_| false },
    )
}

/// `POST /v1/campaigns`: creates a campaign. Repeating the request with the same definition succeeds
/// with 200.
pub(crate) async fn create(write: Arc<Write>) -> Result<PreparedWrite, Problem> {
    let (id, definition) = Definition::read(write.body()?)?;
    write.log.set_campaign(id.as_str());
    let stored = write.campaign(id.as_str(), |campaign| Stored::new(campaign, now())).ok();
    let spec = in_context(&write.app, id.as_str(), |context| {
        compile_creation(&definition, stored.as_ref(), context)
    })?;
    let existing = stored.map(|stored| stored.spec);
    let is_new = existing.is_none();

    codes::check_settings(&spec, existing.as_ref())?;
    if is_new {
        check_data(&write.app, &spec)?;
    }

    let work = if is_new { creation(&id, &spec) } else { work("create", Some(id.as_str())) };
    // An interrupted try of this request may have created the existing campaign.
    let status = if is_new || write.is_resumed() { StatusCode::CREATED } else { StatusCode::OK };
    let effect_on_definition = if is_new { Effect::Definition } else { Effect::None };
    let outline = plan::prepare(&write, id.as_str(), &spec, effect_on_definition).await?;

    let dry_run = try_creation(write.clone(), id.clone(), spec.clone(), existing);
    let effect = async move {
        send_create(&write, &id, spec).await?;
        Ok(write.show_campaign(id.as_str())?.status(status))
    };
    Ok(PreparedWrite::new(work, dry_run, effect).with_outline(outline))
}

/// The dry run of a creation. An existing campaign passes only if it has the same definition.
async fn try_creation(
    write: Arc<Write>,
    id: CampaignId,
    spec: CampaignSpec,
    existing: Option<CampaignSpec>,
) -> Result<Done, Problem> {
    let id = id.as_str();
    let Some(existing) = existing else { return Ok(Done::new(view::planned(&write.app, id, &spec))) };

    match write.predict(id, &Command::Create(Box::new(spec.clone())))? {
        Some(_) => Err(conflict(&spec, &existing)),
        None => write.show_campaign(id),
    }
}

pub(super) fn creation(id: &CampaignId, spec: &CampaignSpec) -> Work {
    let stated =
        |(setting, value): (Setting, _)| difference(setting.name(), Value::Null, json_of(setting, value));
    Work {
        changes: spec.stated_values().into_iter().map(stated).collect(),
        ..work("create", Some(id.as_str()))
    }
}

fn spec_of(app: &RouteState, id: &str) -> Option<CampaignSpec> {
    app.flow.partition(id).state().campaign(id).map(|campaign| campaign.spec().clone())
}

pub(super) async fn send_create(write: &Write, id: &CampaignId, spec: CampaignSpec) -> Result<(), Problem> {
    let flow = &write.app.flow;
    set_aside(write, id, codes_of_lost_campaign(flow, id, &spec)).await?;
    match write.send(id.as_str(), &dibs_flow::salted_create(spec.clone())).await? {
        None => {}
        Some(Verdict::Conflict) if let Some(existing) = spec_of(&write.app, id.as_str()) => {
            return Err(conflict(&spec, &existing));
        }
        Some(other) => return Err(Problem::verdict(other)),
    }

    set_aside(write, id, ranks_of_lost_campaign(flow, id)).await?;
    if spec.codes == CodeSource::Imported {
        flow.announce_codes(id, &write.caller.key).await?;
    }
    Ok(())
}

async fn set_aside(write: &Write, id: &CampaignId, command: Option<Command<'static>>) -> Result<(), Problem> {
    let Some(command) = command else { return Ok(()) };
    let partition = write.app.flow.partition(id.as_str());
    match partition.command(id.as_str(), &command, &write.caller.key).await?.verdict {
        Verdict::Done => Ok(()),
        other => Err(Problem::verdict(other)),
    }
}

/// `POST /v1/campaigns/{id}/change`
pub(crate) async fn change(write: Arc<Write>) -> Result<PreparedWrite, Problem> {
    let change = check_edit(&write, &Edit::read(write.body()?)?)?;

    let extension = Extension::survey(&write, &change.before, &change.after).await?;
    let edits = list_written_edits(&change.before, &change.after).into_iter().map(for_api).collect();
    let outline = extension.add_to(change.outline(&write).await?, &write.variable).with_edits(edits);

    let prepared =
        change.into_write(&write, write.show_campaign(&write.variable)?, |change, write| async move {
            extension.record(&write).await?;
            change.send(&write).await?;
            write.show_campaign(&write.variable)
        });
    Ok(prepared.safe_to_repeat().replanned_by(change_again()).with_outline(outline))
}

pub(super) fn for_api(
    dibs_definition::Difference { field, from, to }: dibs_definition::Difference,
) -> Difference {
    Difference { field, from, to }
}

fn change_again() -> Handler {
    Box::new(|write| Box::pin(change(write)))
}

/// Compiles an edit of the campaign in the path.
fn check_edit(write: &Write, edit: &Edit) -> Result<CheckedChange, Problem> {
    let id = &write.variable;
    let (stored, revision) =
        write.campaign(id, |campaign| (Stored::new(campaign, now()), campaign.revision()))?;

    // The first try of a retry may have removed what the edit names.
    let any_change = write.keyed(id, |key| Command::Change { change: SpecChange::default(), key });
    if !write.has_sent(id, &any_change) {
        edit.check_single_edits(&stored)?;
        if !write.names_revision() {
            edit.check_whole_lists(&stored, now())?;
        }
    }

    let spec =
        in_context(&write.app, id, |context| compile(&edit.apply_to(&stored), Some(&stored), context))?;
    let change = stored.change_to(&spec, &edit.named())?;
    CheckedChange::new(write, change, stored, revision, |after, before| check_effect(after, before, now()))
}

/// `POST /v1/campaigns/{id}/publish`: shows a draft to customers. Changes nothing if it is published already.
pub(crate) async fn publish(write: Arc<Write>) -> Result<PreparedWrite, Problem> {
    let (spec, revision) =
        write.campaign(&write.variable, |campaign| (campaign.spec().clone(), campaign.revision()))?;
    if !spec.draft {
        write.check_idle(revision)?;
        let prepared =
            PreparedWrite::idle(work("change", Some(&write.variable)), write.show_campaign(&write.variable)?);
        return Ok(prepared.with_outline(plan::prepare(&write, &write.variable, &spec, Effect::None).await?));
    }

    let change = check_edit(&write, &Edit::publication())?;
    let outline = change.outline(&write).await?;

    let prepared =
        change.into_write(&write, write.show_campaign(&write.variable)?, |change, write| async move {
            change.send(&write).await?;
            write.show_campaign(&write.variable)
        });
    Ok(prepared.replanned_by(publish_again()).with_outline(outline))
}

fn publish_again() -> Handler {
    Box::new(|write| Box::pin(publish(write)))
}

/// `DELETE /v1/campaigns/{id}`. Also removes the draft's codes, links and page, so that a new campaign with
/// its id starts empty.
pub(crate) async fn delete_draft(write: Arc<Write>) -> Result<PreparedWrite, Problem> {
    let id = write.campaign(&write.variable, |campaign| campaign.id().clone())?;
    if let Some(refusal) = write.predict(id.as_str(), &Command::DeleteDraft)? {
        return Err(explain_deletion(refusal));
    }

    let response = write.show_campaign(id.as_str())?.changed(true);
    Ok(PreparedWrite::checked(work("delete_draft", Some(id.as_str())), response.clone(), async move {
        if let Some(refusal) = write.send(id.as_str(), &Command::DeleteDraft).await? {
            return Err(explain_deletion(refusal));
        }
        remove_attachments(&write, id).await?;
        Ok(response)
    }))
}

fn explain_deletion(refusal: Verdict) -> Problem {
    match refusal {
        Verdict::Conflict => {
            no_effect("only a draft without coupons can be deleted. Close this campaign instead")
        }
        other => Problem::verdict(other),
    }
}

/// Removes what a deleted draft has outside its definition.
async fn remove_attachments(write: &Write, id: CampaignId) -> Result<(), Problem> {
    previous_apply::forget(write, &id).await?;
    codes::remove_unused(write, &id, None).await?;

    if write.app.link_kind(id.as_str()).is_some() {
        let scope = App::link_scope_tag(id.as_str());
        write.app.with_settings(move |settings| settings.withdraw_links(&[scope])).await?;
    }
    if write.app.flow.settings().page(id.as_str()).1.is_some() {
        write.app.with_settings(move |settings| settings.set_page(id.as_str(), b"{}", None)).await?;
    }
    Ok(())
}
