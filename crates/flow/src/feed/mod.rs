//! Takes claims from the intake topics of campaigns ([`dibs_model::IntakeTopic`]).
//!
//! `message` decodes one record, `source` reads one partition, and `feeder` submits the claims of one campaign. `status`
//! reports how far they are. `topics` hides whether a topic is in the data folder or in a cluster.
//!
//! A campaign starts at the first record since its opening, and starts there again when its intake settings change. Its position
//! moves past a record when the claim is answered. After a crash, records since the last saved position are submitted again under
//! the same idempotency keys, so none of them wins twice.
//!
//! Example: the saved position is 100, and the process crashes after offset 120 of partition 0 has won.
//! That record is submitted again with the key `0-120`, and gets its earlier win.

mod campaigns;
mod feeder;
mod local;
mod message;
mod position;
mod source;
mod status;
mod topics;

use std::{collections::HashMap, sync::Arc, time::Duration};

use dibs_model::CampaignId;
use futures_util::future::BoxFuture;
use tokio::{sync::watch, task::JoinHandle, time::timeout};

pub use self::{
    campaigns::{Subscription, subscriptions},
    local::LocalTopics,
    position::{Counts, Position, Progress, RecordError},
    status::TopicStatus,
    topics::{FoundTopic, IntakeReader, IntakeTopics, Visit},
};
use self::{feeder::Feeder, source::DeadLetterWriters};
use crate::flow::Flow;

/// How often new campaigns and topics are looked for, failed feeders are restarted, and positions are saved.
const INTERVAL: Duration = Duration::from_millis(500);

/// Takes claims from the intake topics of all campaigns that this process issues, present and future, until `stop` is true.
pub fn feed(
    flow: Arc<Flow>,
    topics: Arc<dyn IntakeTopics>,
    stop: watch::Receiver<bool>,
) -> BoxFuture<'static, ()> {
    let feeders =
        Feeders { flow, topics, stop, running: HashMap::new(), writers: DeadLetterWriters::default() };
    Box::pin(feeders.run())
}

/// Keeps one feeder running for each campaign.
struct Feeders {
    flow: Arc<Flow>,
    topics: Arc<dyn IntakeTopics>,
    stop: watch::Receiver<bool>,
    running: HashMap<CampaignId, (FoundTopic, JoinHandle<()>)>,
    writers: DeadLetterWriters,
}

impl Feeders {
    async fn run(mut self) {
        while !*self.stop.borrow_and_update() {
            self.running.retain(|_, (_, task)| !task.is_finished());
            for subscription in subscriptions(&self.flow) {
                if let Err(error) = self.ensure_running(&subscription).await {
                    let Subscription { campaign, intake } = &subscription;
                    tracing::warn!(%campaign, topic = &*intake.topic, error, "the intake topic cannot be opened, trying again");
                }
            }
            self.topics.save().await;
            // The loop's condition sees a stop.
            let _ = timeout(INTERVAL, self.stop.changed()).await;
        }
        for (_, task) in self.running.into_values() {
            let _ = task.await;
        }
        self.topics.save().await;
    }

    /// Starts the feeder of a campaign. Replaces it if the topic was created again or has more partitions.
    async fn ensure_running(&mut self, subscription: &Subscription) -> Result<(), String> {
        let campaign = &subscription.campaign;
        let found = self.topics.find(&subscription.intake.topic).await?;
        if self.running.get(campaign).map(|(topic, _)| topic) == found.as_ref() {
            return Ok(());
        }
        if let Some((_, task)) = self.running.remove(campaign) {
            task.abort();
            // It must not overwrite the positions of its successor.
            let _ = task.await;
        }
        let Some(topic) = found else { return Ok(()) };
        if let Some(other) = subscription.overlapping_campaign(&self.flow) {
            tracing::warn!(%campaign, %other, topic = topic.name, "two campaigns take the same records: give each an intake_filter");
        }
        let feeder = Feeder::open(&self.flow, &self.topics, subscription, &topic, &mut self.writers).await?;
        self.running.insert(campaign.clone(), (topic, tokio::spawn(feeder.run(self.stop.clone()))));
        Ok(())
    }
}
