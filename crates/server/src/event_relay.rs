//! Publishes the outbox of the server's ledger, as `dibs relay` does for any service.

use std::{thread::JoinHandle, time::Duration};

use anyhow::Context;
use dibs_client::{ClientConfig, Cluster};
use dibs_flow::{CLAIMS_TOPIC, Flow};
use dibs_health::TaskKind;
use dibs_ledger::{
    lower_thread_priority,
    outbox::{normalize_payload, record_of, webhook_id},
};
use dibs_relay::{Outbox, Relay, Target};
use dibs_sql::DatabaseUrl as LedgerUrl;
use tokio::sync::watch;

use crate::{
    config::ServerConfig, error::InvalidConfig, event_topic::event_source, ledger::outbox_of,
    topics::OwnTopics,
};

/// Publishes the events of this server, on a thread with a low priority. The thread ends when `stop` is true.
///
/// `source` is the CloudEvents attribute that names this installation. It defaults to the id of the claims
/// topic. Returns `None` if events are off.
pub(crate) fn publish_events(
    flow: &Flow,
    server: &ServerConfig,
    source: Option<String>,
    topics: OwnTopics,
    stop: watch::Receiver<bool>,
) -> anyhow::Result<Option<JoinHandle<()>>> {
    let Some(config) = &server.events else { return Ok(None) };

    let kafka = topics.client().clone();
    let mut target = config.target(kafka.clone()).context(InvalidConfig)?;
    if let Target::Webhook(webhook) = &mut target {
        let salt = flow.settings().webhook_salt();
        webhook.map_ids(move |id| webhook_id(id, salt));
    }

    // Only this process writes an SQLite ledger, so it can wake the relay.
    let ledger = &server.ledger;
    let written = matches!(ledger, LedgerUrl::Sqlite(_)).then(|| report_written(flow));
    let mut outbox = Outbox { written, ..outbox_of(ledger, server.ledger_server.password.clone()) };

    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    // The time of an event must be read from the log. Only a webhook is slow enough to afford that read.
    let partitions_for_times = matches!(target, Target::Webhook(_)).then(|| flow.partitions().to_vec());
    let task = flow.health().register(TaskKind::Relay, "");
    // Kafka brokers outside this server get a health check of their own.
    if let Target::Kafka(brokers) = &target
        && (config.own_topic().is_none() || matches!(topics, OwnTopics::OnBrokers(_)))
    {
        runtime.spawn(brokers.watch(flow.health().register(TaskKind::Relay, "brokers")));
    }

    let publish = move || {
        let _running = task.running();
        lower_thread_priority();

        let published = runtime.block_on(async {
            if matches!(target, Target::Kafka(_)) {
                let mut stop = stop.clone();
                tokio::select! {
                    biased;
                    () = topics.registered(&task) => {}
                    _ = stop.wait_for(|stop| *stop) => return Ok(()),
                }
            }
            outbox.source = match source {
                None => Some(installation(kafka, stop.clone()).await),
                given => given,
            };
            let mut relay =
                Relay::new(outbox, target).restore_payloads(normalize_payload).report_to(task.clone());
            if let Some(partitions) = partitions_for_times {
                relay = relay.read_times(move |event| {
                    let (partition, offset) = record_of(event)?;
                    let time = partitions.get(partition as usize)?.time_of(offset)?;
                    jiff::Timestamp::from_millisecond(time.0).ok()
                });
            }
            relay.run(stop).await
        });

        if let Err(error) = published {
            tracing::error!(%error, "events stay in the outbox until a restart");
            task.fail(error);
        }
        runtime.shutdown_background();
    };
    Ok(Some(std::thread::Builder::new().name("dibs-relay".into()).spawn(publish)?))
}

/// Reports whenever the ledger gets new rows.
fn report_written(flow: &Flow) -> watch::Receiver<()> {
    let (sender, receiver) = watch::channel(());
    for partition in flow.partitions() {
        let partition = partition.clone();
        let sender = sender.clone();
        tokio::spawn(async move {
            while !sender.is_closed() {
                partition.issuance.reached(partition.issuance.next_offset() + 1).await;
                sender.send_replace(());
            }
        });
    }
    receiver
}

/// A name for this installation that no other one has: the id of the topic with its claims. Event ids are
/// unique only within it.
async fn installation(kafka: ClientConfig, mut stop: watch::Receiver<bool>) -> String {
    let find = async {
        loop {
            if let Ok(cluster) = Cluster::connect(kafka.clone()).await
                && let Ok(Some(topic)) = cluster.find_topic(CLAIMS_TOPIC).await
            {
                return topic.id.map_or_else(|| "dibs".to_owned(), event_source);
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    };
    tokio::select! {
        name = find => name,
        _ = stop.wait_for(|stop| *stop) => "dibs".to_owned(),
    }
}
