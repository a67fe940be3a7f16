//! Dead letters: count, show, replay, drop.
//!
//! A dead-letter topic can have millions of records. So each call works for a few seconds and returns where the next one
//! continues.

use std::{
    collections::BTreeMap,
    future::Future,
    sync::Arc,
    time::{Duration, Instant},
};

use axum::{Json, extract::State};
use dibs_client::{ClientConfig, ClientError, Cluster, ResponseError};
use dibs_dead_letters::{
    Example, Filter, Group, Groups, Letter, LetterId, Letters, Limits, Outcome, Replay, ReplayError,
    Transform, TransformError, dead_letter_topics,
};
use dibs_flow::Work;
use hyper::StatusCode;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::{
    sync::{Mutex, OnceCell, Semaphore},
    time::timeout,
};

use crate::{
    App, view,
    wire::{
        extract::{Path, Query},
        problem::Problem,
    },
    write::{Done, Plan, Write, work},
};

/// Time after which a call returns what it has done so far.
const CALL_TIME: Duration = Duration::from_secs(10);
/// Longest wait for Kafka, or for other calls.
const WAIT_TIME: Duration = Duration::from_secs(10);
/// Number of calls that read at the same time. Each one needs memory for up to 64 MiB of unpacked records.
const READERS: usize = 2;
/// Bytes of letters after which a page ends.
const PAGE_BYTES: usize = 4 * 1024 * 1024;
/// Number of letters that a dry run transforms.
const EXAMPLES: usize = 10;

/// The connection to Kafka for these calls.
pub(crate) struct DeadLetters {
    config: ClientConfig,
    /// Connects on first use.
    cluster: OnceCell<Cluster>,
    readers: Semaphore,
    /// Two replays at the same time would send the same letters.
    changes: Mutex<()>,
}

impl DeadLetters {
    pub(crate) fn new(mut config: ClientConfig) -> DeadLetters {
        (config.request_timeout, config.api_timeout) = (WAIT_TIME, WAIT_TIME);
        let readers = Semaphore::new(READERS);
        DeadLetters { config, cluster: OnceCell::new(), readers, changes: Mutex::default() }
    }

    async fn cluster(&self) -> Result<&Cluster, Problem> {
        let connect = || Cluster::connect(self.config.clone());
        within(self.cluster.get_or_try_init(connect)).await?.map_err(kafka_failed)
    }

    /// Selects letters of one topic, or of all.
    async fn letters(&self, topic: Option<&str>, request: &Request) -> Result<Letters, Problem> {
        let (filter, after) = (request.filter()?, request.after()?);
        let cluster = self.cluster().await?;
        let all = within(cluster.topics(None, false)).await?.map_err(kafka_failed)?;
        let all: Vec<_> = all.into_iter().flatten().collect();
        let topics = dead_letter_topics(&all, topic);
        if let Some(topic) = topic.filter(|_| topics.is_empty()) {
            return Err(unknown_topic(format!("there is no topic with dead letters of {topic}")));
        }
        within(Letters::open(cluster, &topics, filter, after.as_ref())).await?.map_err(kafka_failed)
    }
}

/// Waits for Kafka, or for other calls.
async fn within<T>(step: impl Future<Output = T>) -> Result<T, Problem> {
    timeout(WAIT_TIME, step)
        .await
        .map_err(|_| Problem::kafka_failed(format!("no answer within {} s; ask again", WAIT_TIME.as_secs())))
}

fn unknown_topic(why: impl ToString) -> Problem {
    Problem::new(StatusCode::NOT_FOUND, "unknown_topic", "There is no such topic").detail(why)
}

fn kafka_failed(error: ClientError) -> Problem {
    match error.kafka() {
        Some(ResponseError::UnknownTopicOrPartition) => unknown_topic(error),
        _ => Problem::kafka_failed(error),
    }
}

fn replay_failed(error: ReplayError) -> Problem {
    match error {
        ReplayError::Kafka(error) => kafka_failed(error),
        ReplayError::Transform(TransformError::Process(error)) => Problem::kafka_failed(error),
        error => Problem::invalid(error),
    }
}

/// Which letters a call is about, and what to do with them.
#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Request {
    cause: Option<String>,
    key: Option<String>,
    headers: Option<BTreeMap<String, String>>,
    since: Option<String>,
    until: Option<String>,
    /// The last letter of the page before.
    after: Option<String>,
    limit: Option<usize>,
    execute: Option<bool>,
    rate: Option<u32>,
    transform: Option<String>,
}

impl Request {
    /// Reads a query string. `header=NAME=VALUE` can be repeated.
    fn from_query(pairs: Vec<(String, String)>) -> Result<Request, Problem> {
        let mut request = Request::default();
        for (name, value) in pairs {
            let member = match name.as_str() {
                "cause" => &mut request.cause,
                "key" => &mut request.key,
                "since" => &mut request.since,
                "until" => &mut request.until,
                "after" => &mut request.after,
                "limit" => {
                    let limit = value.parse().map_err(|_| Problem::invalid("limit must be a number"))?;
                    request.limit = Some(limit);
                    continue;
                }
                "header" => {
                    let header = value.split_once('=');
                    let (name, value) =
                        header.ok_or_else(|| Problem::invalid("header must be NAME=VALUE"))?;
                    request.headers.get_or_insert_default().insert(name.to_owned(), value.to_owned());
                    continue;
                }
                _ => return Err(Problem::invalid(format!("the query has the unknown parameter {name:?}"))),
            };
            *member = Some(value);
        }
        Ok(request)
    }

    fn filter(&self) -> Result<Filter, Problem> {
        let time = |name: &str, text: &Option<String>| {
            let time = text.as_deref().map(view::parse_time).transpose();
            time.map(|time| time.map(|time| time.0)).map_err(|e| Problem::invalid(format!("{name}: {e}")))
        };
        Ok(Filter {
            cause: self.cause.clone(),
            key: self.key.clone(),
            headers: self.headers.clone().into_iter().flatten().collect(),
            from: time("since", &self.since)?,
            to: time("until", &self.until)?,
        })
    }

    fn after(&self) -> Result<Option<LetterId>, Problem> {
        let after = self.after.as_deref().map(str::parse).transpose();
        after.map_err(|e| Problem::invalid(format!("after: {e}")))
    }

    fn limit(&self, default: usize, most: usize) -> Result<usize, Problem> {
        let limit = self.limit.unwrap_or(default);
        if (1..=most).contains(&limit) {
            Ok(limit)
        } else {
            Err(Problem::invalid(format!("limit must be 1 to {most}")))
        }
    }
}

/// Passes letters to `each` until it returns false, the time is over, or all were read. Returns the position after which
/// the next call continues.
async fn read_page(
    letters: &mut Letters,
    mut each: impl FnMut(Letter) -> bool,
) -> Result<Option<LetterId>, Problem> {
    let end = Instant::now() + CALL_TIME;
    let mut last = None;
    while let Some(next) = within(letters.next()).await?.map_err(kafka_failed)? {
        for letter in next {
            let id = letter.id();
            if !each(letter) {
                return Ok(last);
            }
            last = Some(id);
        }
        last = letters.position();
        if Instant::now() >= end {
            break;
        }
    }
    Ok(last)
}

/// Adds `next` if there may be more letters.
fn page(mut body: Value, next: Option<LetterId>) -> Json<Value> {
    if let Some(next) = next {
        body["next"] = next.to_string().into();
    }
    Json(body)
}

/// `GET /v1/dead-letters`: counts letters by original topic and cause.
pub(crate) async fn list(
    State(app): State<Arc<App>>,
    Query(mut query): Query<Vec<(String, String)>>,
) -> Result<Json<Value>, Problem> {
    let topic = query.iter().position(|(name, _)| name == "topic").map(|index| query.remove(index).1);
    let request = Request::from_query(query)?;
    let mut groups = Groups::new(request.limit(1_000, 1_000)?);
    let _permit = within(app.dead_letters.readers.acquire()).await?;
    let mut letters = app.dead_letters.letters(topic.as_deref(), &request).await?;
    let next = read_page(&mut letters, |letter| groups.add(&letter)).await?;
    Ok(page(json!({ "groups": groups.iter().map(Group::to_json).collect::<Vec<_>>() }), next))
}

/// `GET /v1/dead-letters/{topic}`
pub(crate) async fn show(
    State(app): State<Arc<App>>,
    Path(topic): Path<String>,
    Query(query): Query<Vec<(String, String)>>,
) -> Result<Json<Value>, Problem> {
    let request = Request::from_query(query)?;
    let limit = request.limit(50, 1_000)?;
    let _permit = within(app.dead_letters.readers.acquire()).await?;
    let mut letters = app.dead_letters.letters(Some(&topic), &request).await?;
    let (mut shown, mut bytes) = (Vec::new(), 0);
    let add = |letter: Letter| {
        let fits = shown.len() < limit && bytes < PAGE_BYTES;
        if fits {
            bytes += letter.size();
            shown.push(letter.to_json());
        }
        fits
    };
    let next = read_page(&mut letters, add).await?;
    Ok(page(json!({ "letters": shown }), next))
}

/// `POST /v1/dead-letters/{topic}/replay`
pub(crate) async fn replay(write: Arc<Write>) -> Result<Plan, Problem> {
    let (request, limit, is_trial) = read_write(&write)?;
    if request.rate == Some(0) {
        return Err(Problem::invalid("rate must be at least 1"));
    }
    let work = Work { subject: Some(write.variable.clone()), ..work("replay_letters", None) };
    let trial = {
        let (write, request) = (write.clone(), request.clone());
        async move { preview(&write.app, &write.variable, &request, limit).await }
    };
    let effect = async move { execute_replay(&write.app, &write.variable, &request, limit).await };
    Ok(Plan::new(work, trial, effect).only_tried_if(is_trial))
}

/// The request of a replay or a drop, its limit, and whether it is a trial for lack of `execute`.
fn read_write(write: &Write) -> Result<(Arc<Request>, usize, bool), Problem> {
    let request: Request = write.body()?;
    let (limit, is_trial) = (request.limit(10_000, 10_000)?, request.execute != Some(true));
    if is_trial && write.dry_run == Some(false) {
        return Err(Problem::invalid("dry_run is false, so send execute as true").with("field", "execute"));
    }
    Ok((request.into(), limit, is_trial))
}

/// The answer about some letters.
fn done(body: Value, count: usize, next: Option<LetterId>) -> Done {
    Done::new(page(body, next).0).count(count as u64)
}

/// Shows what a replay would do.
async fn preview(app: &App, topic: &str, request: &Request, limit: usize) -> Result<Done, Problem> {
    let _permit = within(app.dead_letters.readers.acquire()).await?;
    let transform = transform(request).await?;
    let mut letters = app.dead_letters.letters(Some(topic), request).await?;
    let (mut count, mut first) = (0, Vec::new());
    let next = read_page(&mut letters, |letter| {
        let fits = count < limit;
        if fits && transform.is_some() && count < EXAMPLES {
            first.push(letter);
        }
        count += usize::from(fits);
        fits
    });
    let next = next.await?;
    let mut result = json!({ "replayed": count, "executed": false });
    if let Some(transform) = transform {
        let examples = transform.examples(&first).await.map_err(|e| replay_failed(e.into()))?;
        result["examples"] = examples.iter().map(Example::to_json).collect();
    }
    Ok(done(result, count, next))
}

async fn transform(request: &Request) -> Result<Option<Transform>, Problem> {
    let Some(filter) = &request.transform else { return Ok(None) };
    Transform::new(filter).await.map(Some).map_err(|e| replay_failed(e.into()))
}

async fn execute_replay(app: &App, topic: &str, request: &Request, limit: usize) -> Result<Done, Problem> {
    let _changes = within(app.dead_letters.changes.lock()).await?;
    let transform = transform(request).await?;
    let mut letters = app.dead_letters.letters(Some(topic), request).await?;
    let handled = letters.handled();
    let cluster = app.dead_letters.cluster().await?;
    let mut replay = Replay::new(cluster, &handled, transform.as_ref(), request.rate);
    let limits = Limits { letters: limit, end: Some((Instant::now() + CALL_TIME).into()) };
    let replayed = replay.run(&mut letters, limits, &mut |_| {}).await;
    match replayed.error {
        // Otherwise the next call starts with this letter, and reports it.
        Some(error) if replayed.count == 0 => Err(replay_failed(error)),
        _ => Ok(done(json!({ "replayed": replayed.count, "executed": true }), replayed.count, replayed.next)),
    }
}

/// `POST /v1/dead-letters/{topic}/drop`
pub(crate) async fn drop(write: Arc<Write>) -> Result<Plan, Problem> {
    let (request, limit, is_trial) = read_write(&write)?;
    if request.rate.is_some() || request.transform.is_some() {
        return Err(Problem::invalid("rate and transform are only for a replay"));
    }
    let step = |execute| drop_letters(write.clone(), request.clone(), limit, execute);
    let work = Work { subject: Some(write.variable.clone()), ..work("drop_letters", None) };
    Ok(Plan::new(work, step(false), step(true)).only_tried_if(is_trial))
}

async fn drop_letters(
    write: Arc<Write>,
    request: Arc<Request>,
    limit: usize,
    execute: bool,
) -> Result<Done, Problem> {
    let _changes = within(write.app.dead_letters.changes.lock()).await?;
    let mut letters = write.app.dead_letters.letters(Some(&write.variable), &request).await?;
    let mut dropped = Vec::new();
    let next = read_page(&mut letters, |letter| {
        let fits = dropped.len() < limit;
        if fits {
            // The mark only needs the position.
            dropped.push(Letter { key: None, value: None, headers: Vec::new(), ..letter });
        }
        fits
    });
    let next = next.await?;
    if execute {
        within(letters.handled().add(&dropped, Outcome::Dropped)).await?.map_err(kafka_failed)?;
    }
    Ok(done(json!({ "dropped": dropped.len(), "executed": execute }), dropped.len(), next))
}

#[cfg(test)]
mod tests {
    use dibs_client::Properties;

    use super::*;

    #[tokio::test]
    async fn kafka_that_cannot_be_reached_is_a_problem() {
        let config = ClientConfig::new(Some("127.0.0.1:1"), &mut Properties::default()).unwrap();
        let problem = DeadLetters::new(config).letters(None, &Request::default()).await.err().unwrap();
        let problem: Value = serde_json::from_slice(&problem.body()).unwrap();
        assert_eq!(
            (&problem["type"], &problem["status"]),
            (&json!("urn:dibs:problem:kafka_failed"), &json!(503))
        );
    }
}
