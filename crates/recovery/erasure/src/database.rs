//! Erases users while the nodes run on a log in a database (docs/decisions/0049). Each step can be repeated.

use std::sync::Arc;

use anyhow::Context;
use dibs_client::ClientConfig;
use dibs_cluster::{Brokers, Database, LogRewriter};
use dibs_decide::State;
use dibs_flow::{Flow, now};
use dibs_ledger::Ledger;
use futures_util::future::LocalBoxFuture;

use crate::{
    cluster::BrokerErasure,
    eraser::{Eraser, UNCHANGED},
    files,
    online::{await_ledger, check_openings, survey_and_cancel},
    records::Erasure,
    report::Erased,
    request::Request,
    topics::Converter,
};

/// What a node knows about its database and its brokers.
#[derive(Clone)]
pub struct DatabaseSettings {
    /// Where the log is.
    pub database: Database,
    /// How to reach the brokers of the sagas and the intake topics.
    pub brokers: Option<ClientConfig>,
    /// The topic of the events, if it is one of Dibs.
    pub events: Option<String>,
}

impl DatabaseSettings {
    /// `None` if the node has none.
    pub fn brokers(&self) -> Option<Brokers> {
        self.brokers.clone().map(|client| Brokers::new(client, &self.database.secret))
    }
}

/// Runs one erasure, from the connection to the report.
pub fn erase_in_database<'a>(
    settings: &'a DatabaseSettings,
    eraser: &'a Eraser,
    flow: Arc<Flow>,
    request: &'a Request,
) -> LocalBoxFuture<'a, anyhow::Result<Erased>> {
    Box::pin(async move {
        let mut log = LogRewriter::connect(&settings.database).await.context(UNCHANGED)?;
        let events = settings.events.as_deref();
        let mut brokers =
            BrokerErasure::connect(settings.brokers().as_ref(), events, log.partitions(), request)
                .await
                .context(UNCHANGED)?;

        let result = erase_everywhere(&mut log, brokers.as_mut(), eraser, flow, request).await;
        if let Some(brokers) = brokers {
            brokers.end(result.is_ok()).await;
        }
        result
    })
}

async fn erase_everywhere(
    log: &mut LogRewriter,
    mut brokers: Option<&mut BrokerErasure>,
    eraser: &Eraser,
    flow: Arc<Flow>,
    request: &Request,
) -> anyhow::Result<Erased> {
    const UNFINISHED: &str = "the erasure is not finished. Remove this cause, and run it again";
    if let Some(brokers) = &mut brokers
        && !request.dry_run
    {
        brokers.begin().await.context(UNCHANGED)?;
    }
    let (survey, cancelled) = survey_and_cancel(flow, request).await.context(UNCHANGED)?;
    let erasure = Erasure::new(survey);

    let erased = erase(log, eraser, &erasure, request.dry_run).await;
    log.discard_copy().await;
    let (Converter { mut report, mut remarks, .. }, rows) = erased.context(UNFINISHED)?;

    let mut result = eraser.describe(request, rows, cancelled);
    if let Some(brokers) = brokers {
        let notes = brokers.erase(eraser, &erasure, request, &mut report, &mut remarks).await;
        result += &notes.context(UNFINISHED)?;
    }
    files::report_others(&eraser.folder, None, &erasure.search, &mut report)?;
    Ok(Erased { report, result: result + &remarks.describe(&erasure.survey) })
}

/// Erases the selected users in the log, the recorded attempts and the ledger.
/// Returns the converter, which has the report, and the number of changed rows in the ledger.
async fn erase<'a>(
    log: &mut LogRewriter,
    eraser: &Eraser,
    erasure: &'a Erasure,
    is_dry_run: bool,
) -> anyhow::Result<(Converter<'a>, usize)> {
    let partitions = log.partitions();
    let began = now();

    // The first pass only counts, so that a log without a selected user stays as it is.
    let mut converter = Converter::new(erasure, partitions);
    log.convert_batches(&mut |topic, partition, batch| converter.convert_batch(topic, partition, batch))
        .await?;

    // Convert the attempts before the log. Replacing the log makes the nodes drop their caches, which still
    // have the old attempts.
    let mut presses = Converter::new(erasure, partitions);
    log.convert_presses(
        &mut |topic, partition, batch| presses.convert_batch(topic, partition, batch),
        is_dry_run,
    )
    .await?;

    let mut rows = 0;
    if !is_dry_run {
        if converter.has_erased() || presses.has_erased() {
            // The second pass writes the converted copy. Its commit pauses the nodes, which must not happen
            // near the opening of a campaign.
            converter = Converter::new(erasure, partitions);
            log.begin_copy().await?;
            log.convert_batches(&mut |topic, partition, batch| {
                converter.convert_batch(topic, partition, batch)
            })
            .await?;
            check_openings(&states_of(&converter, partitions), began)?;
            log.commit(&mut |topic, partition, batch| converter.convert_batch(topic, partition, batch))
                .await?;
        }

        rows = finish_log(log, eraser, &states_of(&converter, partitions)).await?;
        // Convert the attempts that the nodes have written since the first pass, up to their pause.
        log.convert_presses(
            &mut |topic, partition, batch| presses.convert_batch(topic, partition, batch),
            is_dry_run,
        )
        .await?;
    }

    for (topic, counts) in &presses.report {
        counts.add_to(&mut converter.report, topic);
    }
    converter.remarks.add(&presses.remarks);
    Ok((converter, rows))
}

fn states_of<'a>(converter: &'a Converter<'_>, partitions: u32) -> Vec<(u32, &'a State)> {
    (0..partitions).filter_map(|number| Some((number, converter.state(number)?))).collect()
}

/// Renames the winners in the ledger, and deletes the replaced log. Returns the number of changed rows.
async fn finish_log(
    log: &mut LogRewriter,
    eraser: &Eraser,
    states: &[(u32, &State)],
) -> anyhow::Result<usize> {
    let ends = log.append_barriers().await?.unwrap_or_default();
    let ledger = eraser.open_ledger().await?;
    let rename = async {
        for (partition, end) in (0..).zip(ends) {
            // From then on, no issuer can write old names. It also proves that a node can read the new log.
            await_ledger(&ledger, partition, end).await?;
        }
        eraser.rename_winners(&ledger, states).await
    };
    let rows = rename.await;
    ledger.close().await;
    let rows = rows?;
    log.delete_replaced().await?;
    Ok(rows)
}
