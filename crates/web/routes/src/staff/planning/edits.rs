//! Creates, changes, publishes and deletes a campaign.

use std::sync::Arc;

use dibs_api::{journal::Difference, settings::json_of};
use dibs_decide::{Campaign, Mutability};
use dibs_flow::{Work, now};
use dibs_http::App;
use dibs_model::{
    CampaignId, CampaignSpec, CodeSource, Command, Keys, LostRanks, Setting, SpecChange, Verdict,
    campaign::{self, SettingValues},
};
use hyper::StatusCode;
use serde_json::Value;

use super::{
    definition::{
        Change, Create, Stored, check_change, check_changeable, conflict, rejected_change, with_defaults,
        with_expiry_advice, with_publication,
    },
    extension::Extension,
    plan::{self, Effect},
    previous_apply::PreviousApply,
};
use crate::{
    RouteState,
    quantities::dates::zone_of_rounds,
    staff::running::{
        campaigns::no_effect,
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

/// After the first win, a wrong value could no longer be corrected.
pub(super) fn check_data(app: &RouteState, spec: &CampaignSpec) -> Result<(), Problem> {
    match app.host.shop_table.data_misfit(&spec.data) {
        Some(why) => Err(Problem::invalid(format!("data does not fit the coupon table {why}")).field("data")),
        None => Ok(()),
    }
}

pub(super) async fn send_create(write: &Write, id: &CampaignId, spec: CampaignSpec) -> Result<(), Problem> {
    let must_wait = dibs_takeover::may_repeat_lost_campaign(&write.app.flow, id.as_str(), &spec);
    let (create, wait) =
        (dibs_flow::salted_create(spec.clone()), Command::SetAside(LostRanks { to: 0, wait: true }));
    let pause = async {
        if must_wait {
            write.app.flow.partition(id.as_str()).command(id.as_str(), &wait, &write.caller.key).await?;
        }
        Ok(())
    };
    // Both are appended before either has its verdict, so that no claim wins between them.
    let (refusal, ()) = tokio::try_join!(biased; write.send(id.as_str(), &create), pause)?;

    match refusal {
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
    let stored = write.campaign(&write.variable, |campaign| Stored::new(campaign, now()))?;
    let change = with_defaults(request.spec(&stored.spec)?, &stored, now())?;
    let change = write.campaign(&write.variable, |campaign| without_repeated(&change, campaign))?;
    let change = CheckedChange::new(&write, change, stored.spec)?;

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

/// The settings of a campaign, with restocks and reductions in its stock.
pub(super) fn current_values(campaign: &Campaign) -> SettingValues {
    let spec = campaign.spec();
    CampaignSpec { stock: spec.stock.map(|_| campaign.stock()), ..spec.clone() }.values()
}

/// Leaves out the fixed settings that keep their values, because an edit form sends all its fields.
fn without_repeated(change: &SpecChange, campaign: &Campaign) -> SpecChange {
    let current = current_values(campaign);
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
pub(super) struct CheckedChange {
    id: CampaignId,
    change: SpecChange,
    command: Command<'static>,
    pub(super) before: CampaignSpec,
    pub(super) after: CampaignSpec,
    /// The values before, with restocks in the stock.
    current: SettingValues,
}

impl CheckedChange {
    /// Checks a change of the campaign in the path, and prepares its command. `before` is the current
    /// definition.
    pub(super) fn new(
        write: &Write,
        change: SpecChange,
        before: CampaignSpec,
    ) -> Result<CheckedChange, Problem> {
        let (id, current) =
            write.campaign(&write.variable, |campaign| (campaign.id().clone(), current_values(campaign)))?;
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
        let zone = zone_of_rounds(&after).or_else(|| zone_of_rounds(&before));
        let change = change.upgrading(zone.clone());

        let timeline = write.app.flow.partition(id.as_str()).state().timeline();
        write.campaign(id.as_str(), |campaign| {
            // Skip the other checks if the log is going to reject the change, because its reason is more
            // useful.
            if campaign.is_closed() || campaign.check_change(&change, now()).is_err() {
                return Ok(());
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
        let change =
            if is_published { with_publication(change, &after, now())?.upgrading(zone) } else { change };
        let command = write.keyed(id.as_str(), |key| Command::Change { change: change.clone(), key });
        Ok(CheckedChange { id, change, command, before, after, current })
    }

    /// Each of these settings, with its value before and after.
    pub(super) fn compare(&self, values: &SettingValues) -> impl Iterator<Item = Difference> {
        values.iter().map(|(setting, value)| {
            let [from, to] = [self.current.get(setting), Some(value)]
                .map(|value| value.map_or(Value::Null, |value| json_of(*setting, value.clone())));
            Difference { field: setting.name().into(), from, to }
        })
    }

    pub(super) async fn outline(&self, write: &Write) -> Result<Outline, Problem> {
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

    pub(super) async fn send(&self, write: &Write) -> Result<(), Problem> {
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
    pub(super) fn into_write<F>(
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
        prepared.with_preview(write, change.command.clone(), Keys::new())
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
