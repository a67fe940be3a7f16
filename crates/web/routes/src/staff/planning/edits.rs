//! Creates, changes, publishes and deletes a campaign, or makes it equal to a definition.

mod previous_apply;

use std::sync::Arc;

use dibs_api::{
    campaigns::{Applied, ApplyResult},
    journal::Difference,
    quantities::ChangeWarning,
    settings::json_of,
};
use dibs_decide::{Campaign, Mutability};
use dibs_flow::{Work, now};
use dibs_http::App;
use dibs_model::{
    CampaignId, CampaignSpec, CodeSource, Command, Keys, Setting, SpecChange, Timestamp, Verdict,
    campaign::{self, SettingValues},
};
use hyper::StatusCode;
use serde_json::Value;

use self::previous_apply::PreviousApply;
use super::{
    definition::{
        Change, Create, Stored, check_change, check_changeable, conflict, rejected_change, with_defaults,
        with_expiry_advice, with_publication,
    },
    extension::Extension,
    plan::{self, Effect},
};
use crate::{
    RouteState,
    staff::running::{
        campaigns::{no_effect, subject},
        codes::{self, balance::is_over},
        take_over::wins_may_be_missing,
    },
    view,
    wire::problem::{Problem, ProblemType},
    write::{Done, Outline, PreparedWrite, Write, difference, work},
};

/// `POST /v1/campaigns`: creates a campaign. Repeating the request with the same definition succeeds
/// with 200.
pub(crate) async fn create(write: Arc<Write>) -> Result<PreparedWrite, Problem> {
    let request: Create = write.body()?;
    write.log.set_campaign(&request.id);
    let stored = write.campaign(&request.id, |campaign| Stored::new(campaign, now())).ok();
    let (id, spec) = request.spec(stored.as_ref(), write.app.host.coupon_table.as_ref())?;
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
        let first_apply = PreviousApply::of_creation(&spec);
        send_create(&write, &id, spec).await?;
        // `apply` compares its stock with that of the previous `apply`, and the creation counts as the first
        // one. A repeated creation must not overwrite the record of a later `apply`.
        if status == StatusCode::CREATED {
            first_apply.remember(&write, &id).await?;
        }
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

fn creation(id: &CampaignId, spec: &CampaignSpec) -> Work {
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

/// After the first win, a wrong value could no longer be corrected.
fn check_data(app: &RouteState, spec: &CampaignSpec) -> Result<(), Problem> {
    match app.host.shop_table.data_misfit(&spec.data) {
        Some(why) => Err(Problem::invalid(format!("data does not fit the coupon table {why}")).field("data")),
        None => Ok(()),
    }
}

async fn send_create(write: &Write, id: &CampaignId, spec: CampaignSpec) -> Result<(), Problem> {
    match write.send(id.as_str(), &dibs_flow::salted_create(spec.clone())).await? {
        None if spec.codes == CodeSource::Imported => {
            Ok(write.app.flow.announce_codes(id, &write.caller.key).await?)
        }
        None => Ok(()),
        Some(Verdict::Conflict) if let Some(existing) = spec_of(&write.app, id.as_str()) => {
            Err(conflict(&spec, &existing))
        }
        Some(other) => Err(Problem::verdict(other)),
    }
}

/// `POST /v1/campaigns/{id}/change`
pub(crate) async fn change(write: Arc<Write>) -> Result<PreparedWrite, Problem> {
    let request: Change = write.body()?;
    let stored = write.campaign(&write.variable, |campaign| campaign.spec().clone())?;
    let change = request.spec(&stored)?;
    prepare_change(write, change).await
}

/// Prepares a change of the campaign in the path.
pub(super) async fn prepare_change(write: Arc<Write>, change: SpecChange) -> Result<PreparedWrite, Problem> {
    let stored = write.campaign(&write.variable, |campaign| Stored::new(campaign, now()))?;
    let change = with_defaults(change, &stored, now())?;
    let change = write.campaign(&write.variable, |campaign| without_repeated(&change, campaign))?;
    let mut change = CheckedChange::new(&write, change, stored.spec)?;
    let previous = PreviousApply::read(&write, &write.variable)?;
    change.warning = previous.and_then(|previous| previous.warn_of_next(change.altered_settings()));

    let extension = Extension::survey(&write, &change.before, &change.after).await?;
    let outline = extension.add_to(change.outline(&write).await?, &write.variable);

    let prepared =
        change.into_write(&write, write.show_campaign(&write.variable)?, |change, write| async move {
            extension.record(&write).await?;
            change.send(&write).await?;
            write.show_campaign(&write.variable)
        });
    Ok(prepared.safe_to_repeat().with_outline(outline))
}

/// Leaves out the fixed settings that keep their values, because an edit form sends all its fields.
fn without_repeated(change: &SpecChange, campaign: &Campaign) -> SpecChange {
    let current = CampaignSpec { stock: campaign.stock(), ..campaign.spec().clone() }.values();
    let is_fixed = |setting| matches!(campaign.mutability(setting, now()), Mutability::NotNow(_));
    let values = change.values().clone().into_iter();
    SpecChange::new(
        values.filter(|(setting, value)| !is_fixed(*setting) || current.get(setting) != Some(value)),
    )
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

    let change = SpecChange::new([(Setting::Draft, campaign::Value::Flag(false))]);
    let change = CheckedChange::new(&write, change, spec)?;
    let outline = change.outline(&write).await?;

    let prepared =
        change.into_write(&write, write.show_campaign(&write.variable)?, |change, write| async move {
            let sent = change.send(&write).await;
            // A colleague may have published the campaign meanwhile. So an error counts only if it is still a
            // draft, or if the caller's `If-Match` has failed.
            if write.app.is_draft(&write.variable)
                || sent.as_ref().is_err_and(|problem| problem.is(ProblemType::ChangedMeanwhile))
            {
                sent?;
            }
            write.show_campaign(&write.variable)
        });
    Ok(prepared.with_outline(outline))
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
    PreviousApply::forget(write, &id).await?;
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

/// A change that gives a valid definition. The log can still reject it.
struct CheckedChange {
    id: CampaignId,
    change: SpecChange,
    command: Command<'static>,
    before: CampaignSpec,
    after: CampaignSpec,
    /// With restocks.
    stock: u64,
    /// For the preview: a conflict with the file from which the campaign is deployed.
    warning: Option<ChangeWarning>,
}

impl CheckedChange {
    /// Checks a change of the campaign in the path, and prepares its command. `before` is the current
    /// definition.
    fn new(write: &Write, change: SpecChange, before: CampaignSpec) -> Result<CheckedChange, Problem> {
        let (id, stock) =
            write.campaign(&write.variable, |campaign| (campaign.id().clone(), campaign.stock()))?;
        write.campaign(id.as_str(), |campaign| check_changeable(&change, campaign))??;
        let after = match check_change(&change, &before, now()) {
            Ok(after) => after,
            Err(problem) => {
                return Err(
                    write.campaign(id.as_str(), |campaign| with_expiry_advice(problem, &change, campaign))?
                );
            }
        };
        codes::check_settings(&after, Some(&before))?;

        let timeline = write.app.flow.partition(id.as_str()).state().timeline();
        write.campaign(id.as_str(), |campaign| {
            // Skip the other checks if the log is going to reject the change, because its reason is more
            // useful.
            if campaign.is_closed() || campaign.check_change(&change, now()).is_err() {
                return Ok(());
            }
            if change.has(Setting::Limits) {
                check_reductions(campaign, &after)?;
            }
            check_draw(&before, &after)?;

            // After a restore, the lost records may have extended an ended campaign and given out more ranks.
            // The restore sets no ranks aside for ended campaigns, so reopening this one could give a rank
            // out twice.
            if reopens(campaign, &before, &after)
                && before.ends_at() <= now()
                && campaign.may_reuse_lost_rank(timeline)
            {
                return Err(wins_may_be_missing(id.as_str(), campaign.uncertain_units()));
            }
            Ok(())
        })??;

        if change.has(Setting::Data) {
            check_data(&write.app, &after)?;
        }

        let is_published = before.draft && !after.draft;
        let change = if is_published { with_publication(change, &after, now())? } else { change };
        let command = write.keyed(id.as_str(), |key| Command::Change { change: change.clone(), key });
        Ok(CheckedChange { id, change, command, before, after, stock, warning: None })
    }

    /// The settings that get another value.
    fn altered_settings(&self) -> impl Iterator<Item = Setting> {
        let before = self.before.values();
        let altered =
            self.change.values().iter().filter(move |(setting, value)| before.get(setting) != Some(value));
        altered.map(|(setting, _)| *setting)
    }

    /// Each of these settings, with its value before and after.
    fn compare<'v>(&self, values: &'v SettingValues) -> impl Iterator<Item = Difference> + use<'v> {
        let before = CampaignSpec { stock: self.stock, ..self.before.clone() }.values();
        values.iter().map(move |(setting, value)| {
            let [from, to] = [before.get(setting), Some(value)]
                .map(|value| value.map_or(Value::Null, |value| json_of(*setting, value.clone())));
            Difference { field: setting.name().into(), from, to }
        })
    }

    async fn outline(&self, write: &Write) -> Result<Outline, Problem> {
        let effect = if self.change.has(Setting::Stock) { Effect::Total } else { Effect::Definition };
        plan::prepare(write, self.id.as_str(), &self.after, effect).await
    }

    fn work(&self) -> Work {
        let changed = self.compare(self.change.values()).filter(|field| field.from != field.to);
        let changes = changed.map(|Difference { field, from, to }| difference(&field, from, to)).collect();

        // The conditions under which people have pressed stay.
        let corrects =
            self.change.values().keys().any(|setting| setting.info().changes == campaign::Changes::ByPart);
        let people = (corrects && self.before.has_begun(now())).then_some(0);
        Work { changes, people, ..work("change", Some(self.id.as_str())) }
    }

    async fn send(&self, write: &Write) -> Result<(), Problem> {
        match write.send(self.id.as_str(), &self.command).await? {
            Some(refusal) => Err(self.explain(write, refusal)?),
            None if self.change.has(Setting::ImportedCodes) => {
                Ok(write.app.flow.announce_codes(&self.id, &write.caller.key).await?)
            }
            None => Ok(()),
        }
    }

    fn predict(&self, write: &Write) -> Result<(), Problem> {
        match write.predict(self.id.as_str(), &self.command)? {
            Some(refusal) => Err(self.explain(write, refusal)?),
            None => Ok(()),
        }
    }

    /// Prepares `effect`. If the log would accept the change, the dry run gives `response` and a preview.
    fn into_write<F>(
        self,
        write: &Arc<Write>,
        response: Done,
        effect: impl FnOnce(Arc<Self>, Arc<Write>) -> F,
    ) -> PreparedWrite
    where
        F: Future<Output = Result<Done, Problem>> + Send + 'static,
    {
        let change = Arc::new(self);
        let dry_run = {
            let change = change.clone();
            let write = write.clone();
            async move { change.predict(&write).map(|()| response) }
        };

        let prepared = PreparedWrite::new(change.work(), dry_run, effect(change.clone(), write.clone()));
        prepared.with_preview(write, change.command.clone(), Keys::new(), change.warning.clone())
    }

    /// Reads the campaign again, because a claim may have won since the check.
    fn explain(&self, write: &Write, refusal: Verdict) -> Result<Problem, Problem> {
        write.campaign(self.id.as_str(), |campaign| match campaign.check_change(&self.change, now()) {
            Err(rejection) if rejection.0.verdict() == refusal => {
                with_expiry_advice(rejected_change(rejection, campaign), &self.change, campaign)
            }
            _ if refusal == Verdict::Conflict => Problem::changed_meanwhile(),
            _ => Problem::verdict(refusal),
        })
    }
}

/// Whether a change lets people win again in a campaign that is over.
fn reopens(campaign: &Campaign, before: &CampaignSpec, after: &CampaignSpec) -> bool {
    is_over(before, now())
        && !is_over(after, now())
        && campaign.mutability(Setting::ClosesAt, now()) == Mutability::Freely
}

/// A new draw in an open campaign needs time for its entries.
fn check_draw(before: &CampaignSpec, after: &CampaignSpec) -> Result<(), Problem> {
    let round = after.round_to_claim(now());
    let is_new = before.has_begun(now()) && !after.draft && after.draw_end(round) != before.draw_end(round);
    if is_new && after.draw_end(round).is_some_and(|end| end <= now()) {
        let detail = "the entries of the draw would have closed already. Set a later opens_at";
        return Err(Problem::invalid(detail).field("opens_at"));
    }
    Ok(())
}

/// A restock would first have to make up for a reduction that is larger than its maximum.
fn check_reductions(campaign: &Campaign, after: &CampaignSpec) -> Result<(), Problem> {
    let Some((keys, units)) = campaign.overdrawn_by(&after.allotment) else { return Ok(()) };
    let keys = subject(&keys).unwrap_or_default();
    let detail = format!(
        "limits: reduce has taken {units} units from {keys}, which is more than its new max. Give it a max of at least {units}, or \
         restock it first"
    );
    Err(Problem::invalid(detail).field("limits"))
}

/// `POST /v1/campaigns/{id}/apply`: creates the campaign, or changes it until it equals the definition.
pub(crate) async fn apply(write: Arc<Write>) -> Result<PreparedWrite, Problem> {
    let request: Create = write.body()?;
    if request.id != write.variable {
        return Err(Problem::invalid("the path and the body name different campaigns").field("id"));
    }

    let existing = write.campaign(&request.id, |campaign| Stored::new(campaign, now())).ok();
    let (id, mut wanted) = request.spec(existing.as_ref(), write.app.host.coupon_table.as_ref())?;
    // A publication stays, as a pause does. Otherwise the next run of a pipeline would hide the campaign
    // again.
    wanted.draft &= existing.as_ref().is_none_or(|stored| stored.spec.draft);

    if existing.is_some() {
        apply_to_existing(write, id, wanted).await
    } else {
        apply_to_new(write, id, wanted).await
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
        let this_apply = PreviousApply::of_file(&wanted);
        send_create(&write, &id, wanted).await?;
        this_apply.remember(&write, &id).await?;
        Ok(answer.revision(write.revision(id.as_str())))
    });
    Ok(prepared.with_outline(outline))
}

/// Prepares the change that makes an existing campaign equal to the definition `wanted`.
///
/// The stock is a special case. It changes only if it differs from that of the previous `apply`, so that
/// applying the same file again does not undo a restock.
async fn apply_to_existing(
    write: Arc<Write>,
    id: CampaignId,
    wanted: CampaignSpec,
) -> Result<PreparedWrite, Problem> {
    // Another node may have served the previous `apply`.
    write.app.flow.refresh_settings().await?;
    let previous = PreviousApply::read(&write, id.as_str())?;
    let previous_stock = previous.as_ref().map(|previous| previous.stock);
    let this_apply = PreviousApply::of_file(&wanted);

    let (spec, stock, revision) = write
        .campaign(id.as_str(), |campaign| (campaign.spec().clone(), campaign.stock(), campaign.revision()))?;
    let different =
        write.campaign(id.as_str(), |campaign| differences(&wanted, campaign, previous_stock))??;
    // The campaign's total stock, if it stays although the definition has another one.
    let kept_total = (stock != wanted.stock && !different.contains_key(&Setting::Stock)).then_some(stock);

    if different.is_empty() {
        write.check_idle(revision)?;
        let answer =
            applied(&id, ApplyResult::Unchanged, &[], Some(&spec), &wanted, kept_total).revision(revision);
        let outline = plan::prepare(&write, id.as_str(), &spec, Effect::None).await?;
        let outline = plan::with_kept_total(outline, id.as_str(), kept_total);
        let prepared =
            PreparedWrite::idle(work("change", Some(id.as_str())), answer.clone()).answered_by(async move {
                this_apply.remember(&write, &id).await?;
                Ok(answer.changed(false))
            });
        return Ok(prepared.with_outline(outline));
    }

    let mut change = CheckedChange::new(&write, SpecChange::new(different.clone()), spec)?;
    change.warning = previous.and_then(|previous| previous.warn_of_undoing(&this_apply, &change.change));
    let changes = Vec::from_iter(change.compare(&different));
    let answer = applied(&id, ApplyResult::Changed, &changes, Some(&change.before), &wanted, kept_total);
    let extension = Extension::survey(&write, &change.before, &change.after).await?;
    let outline = extension.add_to(change.outline(&write).await?, &write.variable);

    let prepared = change.into_write(&write, answer.clone().revision(revision), |change, write| async move {
        extension.record(&write).await?;
        change.send(&write).await?;
        // Record this `apply` only after the change. In the other order, a retry after a crash between both
        // steps would think that the new stock is applied already.
        this_apply.remember(&write, &id).await?;
        Ok(answer.revision(write.revision(id.as_str())))
    });
    Ok(prepared.with_outline(plan::with_kept_total(outline, &write.variable, kept_total)))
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

/// The wanted values that a campaign lacks. `previous_stock` is that of the previous `apply`.
fn differences(
    wanted: &CampaignSpec,
    campaign: &Campaign,
    previous_stock: Option<u64>,
) -> Result<SettingValues, Problem> {
    let spec = campaign.spec();
    let mut wanted = wanted.clone();
    // "At once" holds for every campaign that has opened.
    if wanted.opens_at == Timestamp(0) && spec.has_begun(now()) {
        wanted.opens_at = spec.opens_at;
    }

    let mut values = wanted.values();
    let before = spec.values();
    check_fixed_settings(campaign, &values, &before)?;

    // An unchanged `stock` leaves the total alone, which staff may have changed since.
    let sets_total = wanted.stock != previous_stock.unwrap_or(spec.stock) && wanted.stock != campaign.stock();
    values.retain(|setting, value| match setting {
        Setting::Stock => sets_total,
        _ => before.get(setting) != Some(value),
    });
    Ok(values)
}

/// Rejects a definition that no change can reach.
fn check_fixed_settings(
    campaign: &Campaign,
    wanted: &SettingValues,
    before: &SettingValues,
) -> Result<(), Problem> {
    for setting in Setting::ALL {
        let is_fixed = campaign.is_fixed_at_creation(*setting) && *setting != Setting::OpensAt;
        // A change cannot remove the intake topic.
        let removes_intake = setting.is_of_intake() && !wanted.contains_key(setting);

        if (is_fixed || removes_intake) && wanted.get(setting) != before.get(setting) {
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
