//! Which campaigns read which topic, and from where.

use std::sync::Arc;

use dibs_decide::{Campaign, Listing, State};
use dibs_model::{CampaignId, IntakeTopic, Rule, Timestamp};

use super::{
    position::{Position, Progress},
    topics::{FoundTopic, IntakeError, IntakeTopics, blocking},
};
use crate::flow::Flow;

/// A campaign with its intake settings.
#[derive(Clone)]
pub struct Subscription {
    /// The campaign.
    pub campaign: CampaignId,
    /// Its settings.
    pub intake: IntakeTopic,
    /// Its `opens_at` and its latest extension after the end. The reader starts again when they change.
    openings: (Timestamp, Option<Timestamp>),
}

/// The campaigns that have an intake topic, and have not ended.
pub fn subscriptions(flow: &Flow) -> Vec<Subscription> {
    let mut found = Vec::new();
    for partition in flow.partitions() {
        let state = partition.state();
        found.extend(
            state.with_intake().filter(|campaign| !has_ended(campaign, &state)).filter_map(Subscription::new),
        );
    }
    found
}

fn openings(campaign: &Listing) -> (Timestamp, Option<Timestamp>) {
    (campaign.spec().opens_at, campaign.summary().extended_at)
}

/// Whether a campaign takes no claims unless staff extend it. Under old rules, its topic is read until it is
/// closed.
pub(super) fn has_ended(campaign: &Listing, state: &State) -> bool {
    let summary = campaign.summary();
    summary.is_closed || campaign.spec().has(Rule::Safeguards) && summary.closes_at <= state.now()
}

impl Subscription {
    fn new(campaign: &Listing) -> Option<Subscription> {
        Some(Subscription {
            intake: campaign.spec().intake.clone()?,
            campaign: campaign.id().clone(),
            openings: openings(campaign),
        })
    }

    /// The subscription of a campaign. `None` if it has no intake topic.
    pub fn of(flow: &Flow, campaign: &str) -> Option<Subscription> {
        flow.partition(campaign).state().listing(campaign).and_then(Subscription::new)
    }

    /// Whether the campaign is published, and its opening time has passed.
    pub fn has_begun(&self, flow: &Flow) -> bool {
        let state = flow.partition(self.campaign.as_str()).state();
        state
            .listing(self.campaign.as_str())
            .is_some_and(|campaign| campaign.spec().has_begun(flow.clock().now()))
    }

    /// Whether the campaign has ended, so that its topic is not read any more.
    pub fn has_ended(&self, flow: &Flow) -> bool {
        let state = flow.partition(self.campaign.as_str()).state();
        state.listing(self.campaign.as_str()).is_none_or(|campaign| has_ended(campaign, &state))
    }

    /// Whether this process should still read the topic with these settings.
    pub(super) fn is_current(&self, flow: &Flow) -> bool {
        let partition = flow.partition(self.campaign.as_str());
        flow.is_assigned(partition.number) && {
            let state = partition.state();
            state.listing(self.campaign.as_str()).is_some_and(|campaign| {
                campaign.spec().intake.as_ref() == Some(&self.intake)
                    && openings(campaign) == self.openings
                    && !has_ended(campaign, &state)
            })
        }
    }

    /// Another campaign that can take the same record while both are open.
    pub fn overlapping_campaign(&self, flow: &Flow) -> Option<CampaignId> {
        let now = flow.clock().now();
        let open_period = |campaign: &Listing| {
            let spec = campaign.spec();
            (!campaign.summary().is_closed)
                .then(|| spec.opens_at.max(now)..spec.ends_at().min(spec.validity.until))
        };
        let own =
            open_period(flow.partition(self.campaign.as_str()).state().listing(self.campaign.as_str())?)?;
        let overlaps = |other: &&Listing| {
            *other.id() != self.campaign
                && other.spec().intake.as_ref().is_some_and(|intake| intake.overlaps(&self.intake))
                && open_period(other)
                    .is_some_and(|period| period.start.max(own.start) < period.end.min(own.end))
        };
        flow.partitions()
            .iter()
            .find_map(|partition| Some(partition.state().with_intake().find(overlaps)?.id().clone()))
    }

    /// Time from which records are claims: the campaign exists and is open. `None` if all records are.
    pub(super) async fn since(&self, flow: &Arc<Flow>) -> Result<Option<Timestamp>, IntakeError> {
        let (opens_at, extension) = self.openings;
        if !self.intake.since_opening {
            return Ok(extension);
        }
        let partition = flow.partition(self.campaign.as_str()).clone();
        let found = partition.state().campaign(self.campaign.as_str()).map(Campaign::created);
        let created = found.ok_or_else(|| IntakeError::unavailable("the campaign does not exist"))?;
        let created_at = blocking(move || partition.time_of(created)).await;
        let created_at = created_at
            .ok_or_else(|| IntakeError::unavailable("the log does not have the campaign's first record"))?;
        Ok(Some(created_at.max(opens_at)).max(extension))
    }

    /// The position in each partition. A position that was reached with other settings is replaced by the
    /// start.
    pub(super) async fn positions(
        &self,
        flow: &Arc<Flow>,
        topics: &dyn IntakeTopics,
        topic: &FoundTopic,
    ) -> Result<Vec<Position>, IntakeError> {
        let IntakeTopic { topic: _, format, since_opening, filter, user_field } = &self.intake;
        let settings = format!("{}\t{since_opening}\t{filter}\t{user_field}", format.name());
        let mut positions = topics.positions(&self.campaign, topic).await?;
        let timeline = flow.partition(self.campaign.as_str()).state().timeline();
        positions.retain(|_, Position { progress, .. }| {
            // Brokers keep their positions through a restore, which may have lost a change of the settings.
            // Reading again would give the lost winners a second coupon.
            let precedes_restore = flow.is_in_cluster() && progress.timeline < timeline;
            precedes_restore || progress.settings.as_ref().is_none_or(|saved| *saved == settings)
        });
        if positions.len() < topic.partitions as usize {
            for (partition, next) in (0..).zip(topics.starts(topic, self.since(flow).await?).await?) {
                positions.entry(partition).or_insert(Position { next, progress: Progress::default() });
            }
        }
        for position in positions.values_mut() {
            position.progress.settings = Some(settings.clone());
            position.progress.timeline = timeline;
        }
        Ok(positions.into_values().collect())
    }
}
