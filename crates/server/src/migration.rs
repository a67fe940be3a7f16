//! Prepares the log on a disk for its move to a cluster, which leaves the built-in broker behind.
//!
//! The nodes may publish all coupon events again, on brokers that do not know the old sagas. So the log
//! records from which offsets on its events start sagas (docs/decisions/0070).

use std::{path::Path, sync::Arc};

use anyhow::{Context, ensure};
use dibs_broker::{Broker, BrokerConfig};
use dibs_client::{ClientConfig, Cluster};
use dibs_flow::{CLAIMS_TOPIC, Flow, LocalTopics, latest_state, now, places};
use dibs_ledger::{
    AnyLedger, Ledger, ServerOptions,
    outbox::{is_event_id, record_of},
};
use dibs_log::{Store, folder::MOVED_FILE};
use dibs_model::Offset;
use dibs_saga::{
    SAGAS_TOPIC,
    runtime::{IsEarlierEvent, Unfinished, find_unfinished},
};
use dibs_sql::Password;

use crate::{data, ledger::open_ledger, memory};

/// Name of the shared value with one offset for each partition.
const FIRST_SAGA_OFFSETS: &str = "first-saga-offsets";

/// Whether a single server has used this folder last. A copy of a cluster's log has no topics to leave
/// behind, and its sagas continue.
pub fn is_of_single_server(folder: &Path, store: &Store) -> anyhow::Result<bool> {
    let is_replica = dibs_cluster::copied_id(store)?.is_some() || store.get(MOVED_FILE)?.is_some();
    Ok(!is_replica && memory::last_ledger(folder).is_some())
}

/// Describes the sagas and the requests that a migration would lose now.
pub async fn find_unfinished_work(store: &Arc<Store>) -> anyhow::Result<Vec<String>> {
    let mut found = Vec::new();
    if let Some(Unfinished { sagas, start_topics }) = read_sagas(store).await? {
        if sagas > 0 {
            found.push(format!("Unfinished sagas: {sagas}. `dibs saga list` shows them."));
        }
        for topic in start_topics {
            found.push(format!(
                "Events in {topic} have not started their sagas. If you no longer run any, delete the topic {SAGAS_TOPIC}."
            ));
        }
    }

    let topics = LocalTopics::open(store);
    for place in places(store) {
        for (campaign, topic) in topics.find_unread(&latest_state(store, place, now())?).await? {
            found.push(format!(
                "The campaign {campaign} has unread requests in its intake topic {topic}. Let it read them, or close it."
            ));
        }
    }
    Ok(found)
}

async fn read_sagas(store: &Arc<Store>) -> anyhow::Result<Option<Unfinished>> {
    if store.topic(SAGAS_TOPIC).is_none() {
        return Ok(None);
    }
    let broker =
        Broker::start_beside(store.clone(), BrokerConfig::in_process(), data::own_topics(false)).await?;
    let built_in = broker.in_process();
    let read = async {
        find_unfinished(&Cluster::connect(ClientConfig::in_process(move || built_in.connect())).await?).await
    };
    let unfinished = read.await;
    broker.stop().await;
    unfinished.context("cannot read the sagas")
}

/// Records that the events so far start no saga on the new brokers. The server must be stopped. `password` is
/// that of its ledger.
pub async fn exclude_earlier_events(
    folder: &Path,
    store: &Store,
    password: Option<Password>,
) -> anyhow::Result<()> {
    let Some(claims) = store.topic(CLAIMS_TOPIC) else { return Ok(()) };
    let mut offsets = Vec::from_iter(claims.partitions().iter().map(|log| log.high_watermark()));

    // A win whose event was not published yet still needs its saga.
    if store.topic(SAGAS_TOPIC).is_some() {
        let name = memory::last_ledger(folder).unwrap_or_default();
        ensure!(!name.is_empty(), "the folder does not name its ledger. Start and stop its server once");
        let url = name.parse().map_err(|error| anyhow::anyhow!("the ledger {name}: {error}"))?;
        let ledger = open_ledger(&url, &ServerOptions { password, ..ServerOptions::default() }, None)?;
        let lowered = lower_to_unpublished(&ledger, &mut offsets).await;
        ledger.close().await;
        lowered.with_context(|| format!("cannot ask the ledger {name} which wins have had their sagas"))?;
    }

    let value = Vec::from_iter(offsets.iter().map(Offset::to_string)).join(" ");
    Ok(dibs_flow::write_shared_value(store, FIRST_SAGA_OFFSETS, &value)?)
}

/// Lowers the offset of each partition to the first record whose events are not published.
async fn lower_to_unpublished(ledger: &AnyLedger, offsets: &mut [Offset]) -> anyhow::Result<()> {
    ledger.ready().await?;
    for (partition, offset) in (0..).zip(offsets) {
        let unwritten = ledger.next_offset(partition).await?.unwrap_or(0);
        let oldest_event = ledger.outbox(partition, "", 1).await?.pop();
        let unpublished = oldest_event.and_then(|row| record_of(&row.id)).map_or(unwritten, |(_, at)| at);
        *offset = unpublished.min(*offset);
    }
    Ok(())
}

/// Returns the function that tells the sagas which events precede a migration.
pub(crate) fn is_earlier_event(flow: &Flow) -> IsEarlierEvent {
    let recorded = flow.settings().shared_value(FIRST_SAGA_OFFSETS).unwrap_or_default();
    let first_offsets: Vec<Offset> = recorded.split(' ').map_while(|offset| offset.parse().ok()).collect();
    Arc::new(move |id| {
        let Some((partition, offset)) = record_of(id) else { return false };
        is_event_id(id) && first_offsets.get(partition as usize).is_some_and(|first| offset < *first)
    })
}
