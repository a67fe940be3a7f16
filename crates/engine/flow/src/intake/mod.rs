//! Takes claims from the intake topics of campaigns ([`dibs_model::IntakeTopic`]).
//!
//! `message` decodes one record, `source` reads one partition, and `feeder` submits the claims of one
//! campaign. `held` keeps those for a paused part. `status` reports how far they are. `topics` hides whether
//! a topic is in the data directory or in a cluster.
//!
//! A campaign starts at the first record since its opening, and starts there again when its intake settings
//! change. Its position moves past a record when the claim is answered. After a crash, records since the last
//! saved position are submitted again under the same idempotency keys, so none of them wins twice.
//!
//! Example: the saved position is 100, and the process crashes after offset 120 of partition 0 has won.
//! That record is submitted again with the key `0-120`, and gets its earlier win.

mod attempts;
mod campaigns;
mod feeder;
mod held;
mod local;
mod message;
mod position;
mod source;
mod status;
mod topics;

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
    time::Duration,
};

use dibs_health::{Task, TaskKind};
use dibs_model::CampaignId;
use futures_util::future::{BoxFuture, OptionFuture, join};
use tokio::{
    sync::watch,
    task::JoinHandle,
    time::{Instant, sleep, timeout, timeout_at},
};

pub use self::{
    attempts::{Attempt, Attempts},
    campaigns::{Subscription, subscriptions},
    local::LocalTopics,
    position::{Counts, Position, Progress, RecordError},
    status::TopicStatus,
    topics::{FoundTopic, IntakeError, IntakeReader, IntakeTopics, Visit},
};
use self::{
    feeder::Feeder,
    source::{DeadLetterWriters, Reading},
};
use crate::flow::Flow;

/// How often new campaigns and topics are looked for, failed feeders are restarted, and positions are saved.
const INTERVAL: Duration = Duration::from_millis(500);
/// Longest time for which positions wait for the recorder of attempts.
const RECORDING_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a stopping server waits for the last verdicts, and then for positions to be saved.
const STOP_TIMEOUT: Duration = Duration::from_secs(2);

/// Takes claims from the intake topics of all campaigns that this process issues, present and future, until
/// `stop` is true.
pub fn feed(
    flow: Arc<Flow>,
    topics: Arc<dyn IntakeTopics>,
    attempts: Option<Attempts>,
    stop: watch::Receiver<bool>,
) -> BoxFuture<'static, ()> {
    let task = flow.health().register(TaskKind::Intake, "offsets");
    let feeders = Feeders { flow, topics, attempts: attempts.map(Arc::new), stop, task };
    Box::pin(async move {
        let _running = feeders.task.running();
        join(feeders.supervise(), feeders.keep_saving()).await;
        feeders.finish_saving(feeders.topics.save()).await;
    })
}

/// Keeps one feeder running for each campaign.
struct Feeders {
    flow: Arc<Flow>,
    topics: Arc<dyn IntakeTopics>,
    attempts: Option<Arc<Attempts>>,
    stop: watch::Receiver<bool>,
    task: Task,
}

/// The reading of one campaign. Its health outlasts a failed feeder.
struct Supervised {
    task: Task,
    feeder: Option<(FoundTopic, JoinHandle<()>)>,
}

impl Feeders {
    async fn stopped(&self) {
        // An error means that the sender is gone, and with it the server.
        let _ = self.stop.clone().wait_for(|stop| *stop).await;
    }

    async fn supervise(&self) {
        let mut campaigns = HashMap::new();
        let mut writers = DeadLetterWriters::default();
        let supervising = async {
            loop {
                self.ensure_all_running(&mut campaigns, &mut writers).await;
                sleep(INTERVAL).await;
            }
        };
        tokio::select! {
            () = supervising => {}
            () = self.stopped() => {}
        }
        let deadline = Instant::now() + STOP_TIMEOUT;
        for (_, mut feeder) in campaigns.into_values().filter_map(|supervised| supervised.feeder) {
            if timeout_at(deadline, &mut feeder).await.is_err() {
                feeder.abort();
                let _ = feeder.await;
            }
        }
    }

    /// Makes sure that each campaign with an intake topic has a feeder, and forgets campaigns that have
    /// ended.
    async fn ensure_all_running(
        &self,
        campaigns: &mut HashMap<CampaignId, Supervised>,
        writers: &mut DeadLetterWriters,
    ) {
        let current = subscriptions(&self.flow);

        // A campaign that has ended is forgotten only after its feeder has stopped.
        let ids: HashSet<_> = current.iter().map(|subscription| &subscription.campaign).collect();
        campaigns.retain(|id, supervised| {
            supervised.feeder.take_if(|(_, feeder)| feeder.is_finished());
            supervised.feeder.is_some() || ids.contains(id)
        });

        for subscription in &current {
            let campaign = &subscription.campaign;
            let supervised = campaigns.entry(campaign.clone()).or_insert_with(|| Supervised {
                task: self.flow.health().register(TaskKind::Intake, &format!("campaign {campaign}")),
                feeder: None,
            });

            if let Err(error) = self.ensure_running(subscription, supervised, writers).await {
                let topic = &*subscription.intake.topic;
                let error = error.to_string();
                if supervised.task.failing_for().is_none() {
                    tracing::warn!(%campaign, topic, error, "the intake topic cannot be opened, trying again");
                }
                supervised.task.fail(error);
            }
        }
    }

    /// Starts the feeder of a campaign. Replaces it if the topic was created again or has more partitions.
    async fn ensure_running(
        &self,
        subscription: &Subscription,
        Supervised { task, feeder }: &mut Supervised,
        writers: &mut DeadLetterWriters,
    ) -> Result<(), IntakeError> {
        let Subscription { campaign, intake, .. } = subscription;
        let found = self.topics.find(&intake.topic).await?;
        if let Some((_, outdated)) = feeder.take_if(|(topic, _)| Some(&*topic) != found.as_ref()) {
            outdated.abort();
            // Wait for its end, so that it cannot overwrite the positions of its successor.
            let _ = outdated.await;
        }
        if feeder.is_some() {
            return Ok(());
        }

        // Every node reports a missing topic, because an operator asks any of them.
        if found.is_none() && subscription.has_begun(&self.flow) {
            return Err(IntakeError::NoTopic(intake.topic.to_string()));
        }

        let topic = match found {
            Some(topic) if subscription.is_current(&self.flow) => topic,
            // The campaign has not begun, or another node reads its topic.
            _ => {
                task.progress();
                task.idle();
                return Ok(());
            }
        };

        if let Some(other) = subscription.overlapping_campaign(&self.flow) {
            tracing::warn!(%campaign, %other, topic = topic.name, "two campaigns take the same records: give each an intake_filter");
        }

        task.begin();
        let reading = Reading {
            flow: self.flow.clone(),
            subscription: subscription.clone(),
            topic: topic.clone(),
            since: subscription.since(&self.flow).await?,
            attempts: self.attempts.clone(),
        };
        let opened = Feeder::open(reading, &self.topics, task.clone(), writers).await?;
        *feeder = Some((topic, tokio::spawn(opened.run(self.stop.clone()))));
        Ok(())
    }

    /// Saves each position after the attempts before it. So a request whose result is lost in a crash is read
    /// again.
    async fn keep_saving(&self) {
        while !*self.stop.borrow() {
            let saving = self.topics.save();
            let written = OptionFuture::from(self.attempts.as_ref().map(|attempts| (attempts.written)()));
            tokio::select! {
                _ = join(sleep(INTERVAL), timeout(RECORDING_TIMEOUT, written)) => {}
                () = self.stopped() => {}
            }
            self.finish_saving(saving).await;
        }
    }

    /// A failure is safe. After a restart, some claims are submitted again and recognised as retries.
    async fn finish_saving(&self, saving: BoxFuture<'_, Result<(), IntakeError>>) {
        let too_late = async {
            self.stopped().await;
            sleep(STOP_TIMEOUT).await;
        };
        let saved = tokio::select! {
            saved = self.task.track(saving) => saved,
            () = too_late => Err(IntakeError::unavailable("no response before the stop")),
        };
        if let Err(error) = saved {
            tracing::warn!(error = error.to_string(), "the positions in intake topics cannot be saved");
        }
    }
}
