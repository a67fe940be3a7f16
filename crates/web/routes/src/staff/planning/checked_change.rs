//! A change of a definition, from its checks to the log.

use std::sync::Arc;

use dibs_api::journal::Difference;
use dibs_decide::{Campaign, Mutability};
use dibs_definition::{
    Invalid, Stored,
    checks::{check_change, check_changeable, complete_publication},
    json_of, zone_of_rounds,
};
use dibs_flow::{Work, now};
use dibs_model::{
    CampaignId, CampaignSpec, Command, Keys, Setting, SpecChange, Verdict,
    campaign::{Changes, SettingValues},
};
use serde_json::Value;

use super::{
    plan::{self, Effect},
    rejections::{rejected_change, with_expiry_advice},
};
use crate::{
    RouteState,
    staff::running::{
        codes::{self, balance::is_over},
        take_over::wins_may_be_missing,
    },
    wire::problem::Problem,
    write::{Done, Outline, PreparedWrite, Write, difference, work},
};

/// After the first win, a wrong value could no longer be corrected.
pub(super) fn check_data(app: &RouteState, spec: &CampaignSpec) -> Result<(), Problem> {
    match app.host.shop_table.data_misfit(&spec.data) {
        Some(why) => Err(Problem::invalid(format!("data does not fit the coupon table {why}")).field("data")),
        None => Ok(()),
    }
}

/// A change that gives a valid definition. The log can still reject it.
pub(super) struct CheckedChange {
    id: CampaignId,
    change: SpecChange,
    command: Command<'static>,
    /// The revision from which it was computed. The command has the whole written definition, so it would
    /// undo any later change.
    revision: u64,
    pub(super) before: CampaignSpec,
    pub(super) after: CampaignSpec,
    /// The values before, with restocks in the stock.
    current: SettingValues,
}

impl CheckedChange {
    /// Checks a change of the campaign in the path, and prepares its command. `stored` is the campaign at
    /// `revision`. `check_effect` gets the spec after and before it.
    pub(super) fn new(
        write: &Write,
        change: SpecChange,
        stored: Stored,
        revision: u64,
        check_effect: impl FnOnce(&CampaignSpec, &CampaignSpec) -> Result<(), Invalid>,
    ) -> Result<CheckedChange, Problem> {
        let id = write.campaign(&write.variable, |campaign| campaign.id().clone())?;
        let current = stored.current_values();
        let before = stored.spec;

        write.campaign(id.as_str(), |campaign| check_changeable(&change, campaign))??;
        let checked = check_change(&change, &before, now());
        let after = match checked.and_then(|after| check_effect(&after, &before).map(|()| after)) {
            Ok(after) => after,
            Err(invalid) => {
                let explain = |campaign: &Campaign| with_expiry_advice(invalid.into(), &change, campaign);
                return Err(write.campaign(id.as_str(), explain)?);
            }
        };
        codes::check_settings(&after, Some(&before))?;
        let change = change.upgrading(zone_of_rounds(&after).or_else(|| zone_of_rounds(&before)));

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
        let change = if is_published { complete_publication(change, &after, now())? } else { change };
        let command = write.keyed(id.as_str(), |key| Command::Change { change: change.clone(), key });
        Ok(CheckedChange { id, change, command, revision, before, after, current })
    }

    /// Each of these settings whose value changes, with that before and after.
    pub(super) fn compare(&self, values: &SettingValues) -> impl Iterator<Item = Difference> {
        let all = values.iter().map(|(setting, value)| {
            let [from, to] = [self.current.get(setting), Some(value)]
                .map(|value| value.map_or(Value::Null, |value| json_of(*setting, value.clone())));
            Difference { field: setting.name().into(), from, to }
        });
        all.filter(|difference| difference.from != difference.to)
    }

    pub(super) async fn outline(&self, write: &Write) -> Result<Outline, Problem> {
        let effect = if self.change.has(Setting::Stock) { Effect::Total } else { Effect::Definition };
        plan::prepare(write, self.id.as_str(), &self.after, effect).await
    }

    fn work(&self) -> Work {
        let changed = self.compare(self.change.values());
        let changes = changed.map(|Difference { field, from, to }| difference(&field, from, to)).collect();

        // The conditions under which people have pressed stay.
        let corrects = self.change.values().keys().any(|setting| setting.info().changes == Changes::ByPart);
        let people = (corrects && self.before.has_begun(now())).then_some(0);
        Work { changes, people, ..work("change", Some(self.id.as_str())) }
    }

    /// Fails with `changed_meanwhile` if another node has changed the campaign since the check.
    pub(super) async fn send(&self, write: &Write) -> Result<(), Problem> {
        let id = self.id.as_str();
        if !write.has_sent(id, &self.command) {
            write.expect_revision(self.revision)?;
            let verdict = write.append_at(id, &self.command, Some(self.revision)).await?;
            if !verdict.is_accepted() {
                let is_outdated = write.revision(id) != self.revision;
                return Err(if is_outdated {
                    Problem::changed_meanwhile()
                } else {
                    self.explain(write, verdict)?
                });
            }
        }

        if self.change.has(Setting::ImportedCodes) {
            write.app.flow.announce_codes(&self.id, &write.caller.key).await?;
        }
        Ok(())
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
