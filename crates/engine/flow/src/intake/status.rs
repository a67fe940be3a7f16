//! Sums up the positions of a campaign in its intake topic.

use std::sync::Arc;

use dibs_model::Offset;
use futures_util::future::BoxFuture;

use super::{
    campaigns::Subscription,
    position::{Counts, Position, RecordError},
    topics::{IntakeError, IntakeTopics},
};
use crate::flow::Flow;

/// What a campaign has read with its current settings.
#[derive(Debug, Default)]
pub struct TopicStatus {
    /// Records by their outcome.
    pub counts: Counts,
    /// Offsets that are not read yet, and the held claims.
    pub lag: u64,
    /// Claims that wait for a paused part.
    pub held: u64,
    /// The latest invalid record.
    pub last_error: Option<RecordError>,
    /// Consecutive invalid records at the end of each partition, summed up.
    /// A partition counts only if its last error is not older than the topic's last accepted record.
    pub invalid_in_a_row: u64,
    /// Why the waiting records are not read.
    pub failure: Option<String>,
}

impl Subscription {
    /// Looks up the positions and the ends of the topic. `None` if the topic does not exist.
    pub fn fetch_status<'a>(
        &'a self,
        flow: &'a Arc<Flow>,
        topics: &'a dyn IntakeTopics,
    ) -> BoxFuture<'a, Result<Option<TopicStatus>, IntakeError>> {
        Box::pin(async move {
            let Some(topic) = topics.find(&self.intake.topic).await? else { return Ok(None) };
            let positions = self.positions(flow, topics, &topic).await?;
            let ends = topics.ends(&topic).await?;
            let accepted_at = positions.iter().filter_map(|position| position.progress.accepted_at).max();

            let mut status = TopicStatus::default();
            for (position, end) in positions.into_iter().zip(ends) {
                status.add_partition(position, end, accepted_at);
            }
            Ok(Some(status))
        })
    }
}

impl TopicStatus {
    /// `accepted_at` is the time of the last accepted record of the whole topic.
    fn add_partition(&mut self, position: Position, end: Offset, accepted_at: Option<i64>) {
        let Position { mut next, mut progress } = position;
        let mut held_claims = 0;
        if let Some(held) = progress.held.take() {
            (next, progress.counts, held_claims) = (held.until, held.counts, held.claims);
        }

        let lag = end.saturating_sub(next) + held_claims;
        self.lag += lag;
        self.held += held_claims;
        self.counts.accepted += progress.counts.accepted;
        self.counts.skipped += progress.counts.skipped;
        self.counts.dead_lettered += progress.counts.dead_lettered;

        if progress.last_error.as_ref().map(|error| error.timestamp) >= accepted_at {
            self.invalid_in_a_row += progress.invalid_in_a_row;
        }
        let errors = self.last_error.take().into_iter().chain(progress.last_error);
        self.last_error = errors.max_by_key(|error| error.timestamp);

        // A failure matters only while records wait.
        if self.failure.is_none() && lag > 0 {
            self.failure = progress.failure;
        }
    }
}
