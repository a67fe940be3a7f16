//! What other parts of the process can do with sagas.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use dibs_client::ClientError;
use futures_util::future::BoxFuture;
use tokio::{sync::watch, task::yield_now, time::timeout};

use super::{
    node::Node,
    settle::{Settled, settle},
};
use crate::{
    Action, CommandQueue, Cursor, Filter, History, LogRecord, MAX_INPUT, PausedTopic, Summary, Troubled,
    check_id, definition::Topic,
};

/// How long a caller waits while the node reads the log.
const START_TIMEOUT: Duration = Duration::from_secs(3);
/// Wins whose sagas are counted before other tasks get their turn.
const WINS_AT_ONCE: usize = 1_000;

/// The sagas of all nodes. Cheap to clone.
#[derive(Clone)]
pub struct Sagas(watch::Receiver<Option<Arc<Node>>>);

/// Why a call failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SagaError {
    /// Kafka cannot be reached, or the log is still being read. A start may have happened: repeat it with the
    /// same key.
    #[error("the log of the sagas is not available: {0}")]
    Unavailable(String),
    /// There is no saga with this name.
    #[error("there is no saga {0:?} in the definitions")]
    UnknownDefinition(String),
    /// An argument is not valid.
    #[error("{0}")]
    Invalid(String),
}

impl From<ClientError> for SagaError {
    fn from(error: ClientError) -> SagaError {
        SagaError::Unavailable(error.to_string())
    }
}

/// A saga that was started.
#[derive(Clone, Debug)]
pub struct Started {
    /// The saga.
    pub summary: Summary,
    /// Whether it is new. Otherwise the key was used before, and nothing happened.
    pub is_new: bool,
}

/// A part of the list of sagas.
#[derive(Clone, Debug)]
pub struct Page {
    /// Number of matching sagas from here to the end.
    pub matching: usize,
    /// The first of them, ordered by start.
    pub sagas: Vec<Summary>,
    /// Paused topics. The number of waiting sagas is the sum of all partitions.
    pub paused: Vec<PausedTopic>,
}

/// The result of an operator's command.
#[derive(Clone, Debug)]
pub struct Acted {
    /// Number of matching sagas from the requested position to the end, before the command.
    pub matching: usize,
    /// The sagas that were changed, in their new state. With a dry run, those that would be changed.
    pub sagas: Vec<Summary>,
}

impl Sagas {
    pub(crate) fn new(node: watch::Receiver<Option<Arc<Node>>>) -> Sagas {
        Sagas(node)
    }

    async fn node(&self) -> Result<Arc<Node>, SagaError> {
        let mut node = self.0.clone();
        let started = timeout(START_TIMEOUT, node.wait_for(Option::is_some)).await;
        let node = started.ok().and_then(Result::ok).and_then(|node| node.clone());
        node.ok_or_else(|| SagaError::Unavailable("it is still being read".to_owned()))
    }

    /// Waits until the sagas have done everything that is due at `now`, in ms. Only for a server without a
    /// cluster.
    ///
    /// # Errors
    /// See [`SagaError`].
    pub fn settle(&self, now: u64) -> BoxFuture<'_, Result<Settled, SagaError>> {
        Box::pin(async move { Ok(settle(&*self.node().await?, now).await?) })
    }

    /// Starts a saga with a JSON input. The same key gives the same saga.
    ///
    /// # Errors
    /// See [`SagaError`].
    pub fn start<'a>(
        &'a self,
        name: &'a str,
        key: &'a str,
        input: Vec<u8>,
    ) -> BoxFuture<'a, Result<Started, SagaError>> {
        Box::pin(async move {
            let id = format!("{name}:{key}");
            check_id(&id).map_err(SagaError::Invalid)?;
            if input.len() > MAX_INPUT {
                return Err(SagaError::Invalid(format!("the input has more than {MAX_INPUT} bytes")));
            }

            let node = self.node().await?;
            let number = node.partition_of(&id);
            let partition = &node.partitions[number];
            if let Some(earlier) = partition.read().machine.history(&id) {
                return Ok(Started { summary: earlier.summary, is_new: false });
            }
            if partition.read().machine.definition(name).is_none() {
                return Err(SagaError::UnknownDefinition(name.to_owned()));
            }

            // The machine checks the input, and ignores a start whose input is no JSON.
            node.apply(number, LogRecord::start(name, &id, input)).await?;
            let started = partition.read().machine.history(&id);
            let started = started.ok_or_else(|| SagaError::Invalid("the input is not JSON".to_owned()))?;
            Ok(Started { summary: started.summary, is_new: true })
        })
    }

    /// Returns a saga with its history. `None` if there is none with this id.
    ///
    /// # Errors
    /// See [`SagaError`].
    pub fn history<'a>(&'a self, id: &'a str) -> BoxFuture<'a, Result<Option<History>, SagaError>> {
        Box::pin(async move {
            let node = self.node().await?;
            let find = || node.partitions[node.partition_of(id)].read().machine.history(id);
            if let Some(found) = find() {
                return Ok(Some(found));
            }
            // Another node may have started it a moment ago.
            node.catch_up().await?;
            Ok(find())
        })
    }

    /// Returns the first `limit` matching sagas after a position.
    ///
    /// # Errors
    /// See [`SagaError`].
    pub fn list<'a>(
        &'a self,
        filter: &'a Filter,
        after: Option<&'a Cursor>,
        limit: usize,
    ) -> BoxFuture<'a, Result<Page, SagaError>> {
        Box::pin(async move {
            let node = self.node().await?;
            node.catch_up().await?;
            let (matching, sagas) = select(&node, filter, after, limit);
            let mut paused: Vec<PausedTopic> = Vec::new();
            for partition in &node.partitions {
                for topic in partition.read().machine.paused_topics() {
                    match paused.iter_mut().find(|known| known.topic == topic.topic) {
                        Some(known) => known.waiting += topic.waiting,
                        None => paused.push(topic),
                    }
                }
            }
            Ok(Page { matching, sagas, paused })
        })
    }

    /// Counts the sagas that take longer than expected, by the name of their definition.
    pub fn count_overdue(&self) -> BoxFuture<'_, Result<BTreeMap<String, u32>, SagaError>> {
        Box::pin(async move {
            let mut counts = BTreeMap::new();
            for partition in &self.node().await?.partitions {
                for (saga, count) in partition.read().machine.count_overdue(super::now()) {
                    *counts.entry(saga).or_default() += count;
                }
            }
            Ok(counts)
        })
    }

    /// The commands that wait for their replies, by topic.
    pub fn queues(&self) -> BoxFuture<'_, Result<BTreeMap<String, CommandQueue>, SagaError>> {
        Box::pin(async move { Ok(self.node().await?.queues()) })
    }

    /// The sagas that have used up the retries of a step from a time on, in ms.
    pub fn given_up(&self, since: u64) -> BoxFuture<'_, Result<Troubled, SagaError>> {
        Box::pin(async move {
            let mut given_up = Troubled::default();
            for partition in &self.node().await?.partitions {
                partition.read().machine.add_given_up(since, &mut given_up);
            }
            Ok(given_up)
        })
    }

    /// The sagas that follow a win, with their histories.
    pub fn followers<'a>(
        &'a self,
        campaign: &'a str,
        rank: u32,
    ) -> BoxFuture<'a, Result<Vec<History>, SagaError>> {
        Box::pin(async move {
            let mut found = Vec::new();
            for partition in &self.node().await?.partitions {
                let machine = &partition.read().machine;
                found.extend(machine.followers(campaign, rank).filter_map(|saga| machine.history(&saga.id)));
            }
            Ok(found)
        })
    }

    /// Counts the sagas that the cancellation of these wins would undo.
    pub fn count_undoable<'a>(
        &'a self,
        campaign: &'a str,
        ranks: &'a [u32],
    ) -> BoxFuture<'a, Result<u64, SagaError>> {
        Box::pin(async move {
            let mut count = 0;
            for partition in &self.node().await?.partitions {
                for ranks in ranks.chunks(WINS_AT_ONCE) {
                    let count_of =
                        |rank: &u32| partition.read().machine.undoable_followers(campaign, *rank).count();
                    count += ranks.iter().map(count_of).sum::<usize>() as u64;
                    yield_now().await;
                }
            }
            Ok(count)
        })
    }

    /// Explains each definition of this node that new sagas do not follow, because the log has another one.
    pub fn describe_ignored_definitions(&self) -> BoxFuture<'_, Result<Vec<String>, SagaError>> {
        Box::pin(async move {
            let ignored = self.node().await?.find_ignored_definitions();
            Ok(ignored.iter().map(ToString::to_string).collect())
        })
    }

    /// Applies an action to one saga, if its state permits it. `None` if there is no saga with this id.
    ///
    /// # Errors
    /// See [`SagaError`].
    pub fn act<'a>(
        &'a self,
        action: Action,
        id: &'a str,
        operator: &'a str,
    ) -> BoxFuture<'a, Result<Option<Acted>, SagaError>> {
        Box::pin(async move {
            let Some(found) = self.history(id).await? else { return Ok(None) };
            if !found.summary.permits(action) {
                return Ok(Some(Acted { matching: 0, sagas: Vec::new() }));
            }
            let node = self.node().await?;
            node.apply(node.partition_of(id), LogRecord::act(action, id, operator)).await?;
            let changed = self.history(id).await?.map(|found| found.summary);
            Ok(Some(Acted { matching: 1, sagas: changed.into_iter().collect() }))
        })
    }

    /// Applies an action to the first `limit` matching sagas after a position. Skips those whose state does
    /// not permit it. With `dry_run`, only says which ones.
    ///
    /// # Errors
    /// See [`SagaError`].
    pub fn act_on_all<'a>(
        &'a self,
        action: Action,
        filter: &'a Filter,
        after: Option<&'a Cursor>,
        limit: usize,
        operator: &'a str,
        dry_run: bool,
    ) -> BoxFuture<'a, Result<Acted, SagaError>> {
        Box::pin(async move {
            let node = self.node().await?;
            node.catch_up().await?;
            let filter = Filter { action: Some(action), ..filter.clone() };
            let (matching, mut sagas) = select(&node, &filter, after, limit);
            if dry_run {
                return Ok(Acted { matching, sagas });
            }

            let records = sagas
                .iter()
                .map(|saga| (node.partition_of(&saga.id), LogRecord::act(action, &saga.id, operator)));
            node.apply_all(records.collect()).await?;

            // The caller gets the sagas as they are after the action.
            for saga in &mut sagas {
                let partition = &node.partitions[node.partition_of(&saga.id)];
                if let Some(changed) = partition.read().machine.history(&saga.id) {
                    *saga = changed.summary;
                }
            }
            Ok(Acted { matching, sagas })
        })
    }

    /// Rejects what [`Sagas::pause`] would reject.
    ///
    /// # Errors
    /// If no topic can have this name.
    pub fn check_topic(topic: &str) -> Result<(), SagaError> {
        Topic::try_from(topic.to_owned()).map(drop).map_err(SagaError::Invalid)
    }

    /// Holds all commands to a topic, or lets them leave gradually.
    ///
    /// # Errors
    /// See [`SagaError`].
    pub fn pause<'a>(&'a self, topic: &'a str, is_paused: bool) -> BoxFuture<'a, Result<(), SagaError>> {
        Box::pin(async move {
            let topic = Topic::try_from(topic.to_owned()).map_err(SagaError::Invalid)?;
            let node = self.node().await?;
            let record = if is_paused { LogRecord::pause(&topic) } else { LogRecord::resume(&topic) };
            let records = (0..node.partitions.len()).map(|partition| (partition, record.clone()));
            Ok(node.apply_all(records.collect()).await?)
        })
    }
}

/// The first `limit` matching sagas of all partitions, and the number of all.
fn select(node: &Node, filter: &Filter, after: Option<&Cursor>, limit: usize) -> (usize, Vec<Summary>) {
    let mut matching = 0;
    let mut sagas = Vec::new();
    for partition in &node.partitions {
        let (count, mut first) = partition.read().machine.select(filter, after, limit);
        matching += count;
        sagas.append(&mut first);
    }
    sagas.sort_by(|a, b| (a.started, &a.id).cmp(&(b.started, &b.id)));
    sagas.truncate(limit);
    (matching, sagas)
}
