//! Dead-lettered records: count, show, replay, drop.
//!
//! A dead-letter topic can have millions of records. So each call works for a few seconds and returns where
//! the next one continues.
//!
//! A log in a database has its own dead-letter topic, which can only be read. The others are on the brokers.
//! Other teams may share those, so only the records of this installation's topics are read there.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::{Duration, Instant},
};

use axum::{Json, extract::State};
use dibs_api::{
    Time,
    events::{
        self as api, DeadLetterGroups, DropDeadLetters, Dropped, LetterSelection, ReplayDeadLetters, Replayed,
    },
};
use dibs_client::{ClientConfig, Cluster, batch::DEAD_LETTER_SUFFIX};
use dibs_dead_letters::{
    Cursor, DryRun, Filter, Group, Groups, Letter, Letters, Limits, Order, Outcome, Replay, ReplayError,
    Scope, Transform, TransformError, dead_letter_topics, is_known_topic,
};
use dibs_flow::{CLAIMS_TOPIC, Flow, Work};
use tokio::sync::{Mutex, Semaphore};

use super::brokers::{Brokers, kafka_failed, unknown_topic, within};
use crate::{
    DeadLetterBrokers, RouteState,
    wire::{
        extract::{Path, Query},
        problem::Problem,
    },
    write::{Done, PreparedWrite, Write, work},
};

/// Time after which a call returns what it has done so far.
const CALL_TIME: Duration = Duration::from_secs(10);
/// Number of calls that read at the same time. Each one needs memory for up to 64 MiB of unpacked records.
const READERS: usize = 2;
/// Bytes of records after which a page ends.
const PAGE_BYTES: usize = 4 * 1024 * 1024;
/// Maximum number of unresolved records that the health report reads.
const SURVEYED: usize = 10_000;
/// How long the health report shows a record that nobody can replay or drop, in ms.
const REPORTED_MS: i64 = 24 * 3_600_000;

/// The connections for these calls. At least one of `brokers` and `replica` exists.
pub(crate) struct DeadLetters {
    brokers: Option<Source>,
    /// The replica of a log in a database.
    replica: Option<Source>,
    readers: Semaphore,
    /// Two replays at the same time would send the same records.
    changes: Mutex<()>,
}

impl DeadLetters {
    /// `log` reaches the topics of the log.
    pub(crate) fn new(log: ClientConfig, brokers: &DeadLetterBrokers) -> DeadLetters {
        let (brokers, replica) = match brokers {
            DeadLetterBrokers::BuiltIn => (Some(Source::new(log, None)), None),
            DeadLetterBrokers::OfLog { topics } => (Some(Source::new(log, Some(topics))), None),
            DeadLetterBrokers::BesideDatabase { client, topics } => {
                (Some(Source::new((**client).clone(), Some(topics))), Some(Source::new(log, None)))
            }
            DeadLetterBrokers::None => (None, Some(Source::new(log, None))),
        };
        DeadLetters { brokers, replica, readers: Semaphore::new(READERS), changes: Mutex::default() }
    }

    /// The brokers that have the sagas and the intake topics.
    pub(crate) fn brokers(&self) -> Option<&Brokers> {
        self.brokers.as_ref().map(|source| &source.brokers)
    }

    /// Where the dead-lettered records of a topic are.
    fn source_of(&self, topic: &str) -> &Source {
        let replica = self.replica.as_ref();
        let source = if is_of_log(topic) { replica } else { self.brokers.as_ref() };
        source.or(replica).or(self.brokers.as_ref()).expect("one of them exists")
    }

    /// Returns the source of a topic whose dead letters can be replayed or dropped.
    fn writable_source_of(&self, topic: &str) -> Result<&Source, Problem> {
        if self.replica.is_some() && is_of_log(topic) {
            return Err(Problem::invalid(format!(
                "dead-lettered records of {CLAIMS_TOPIC} cannot be replayed or dropped while the log is in a database"
            )));
        }
        self.brokers.as_ref().ok_or_else(|| {
            Problem::invalid("the log is in a database, and this node has no Kafka brokers. Set --brokers")
        })
    }
}

/// Whether a topic is that of the claims, or its dead-letter topic.
fn is_of_log(topic: &str) -> bool {
    topic.strip_suffix(DEAD_LETTER_SUFFIX).unwrap_or(topic) == CLAIMS_TOPIC
}

/// Brokers with dead-letter topics.
struct Source {
    brokers: Brokers,
    /// The topics that the server's settings name. `None` if all topics belong to this installation.
    own_topics: Option<BTreeSet<String>>,
}

impl Source {
    fn new(config: ClientConfig, own_topics: Option<&BTreeSet<String>>) -> Source {
        Source { brokers: Brokers::new(config), own_topics: own_topics.cloned() }
    }

    /// The topics of the settings and of the campaigns. An ended campaign counts, because its records stay.
    fn scope(&self, flow: &Flow) -> Option<Scope> {
        let mut topics = self.own_topics.clone()?;
        for partition in flow.partitions() {
            let state = partition.state();
            let intakes = state.with_intake().filter_map(|campaign| campaign.spec().intake.as_ref());
            topics.extend(intakes.map(|intake| intake.topic.to_string()));
        }
        Some(Scope(topics))
    }

    /// Selects records of one topic, or of all.
    async fn letters(
        &self,
        flow: &Flow,
        topic: Option<&str>,
        request: &Request,
        order: Order,
    ) -> Result<Letters, Problem> {
        let filter = Filter { scope: self.scope(flow), ..request.filter(topic)? };
        let after = request.after()?;

        let cluster = self.brokers.cluster().await?;
        let all = within(cluster.topics(None, false)).await?.map_err(kafka_failed)?;
        let all = Vec::from_iter(all.into_iter().flatten());
        let mut topics = dead_letter_topics(&all, topic);
        if let Some(scope) = &filter.scope {
            topics.retain(|topic| scope.covers(&topic.name, &all));
        }

        let is_replay = order == Order::OriginalTime;
        if let Some(topic) =
            topic.filter(|name| topics.is_empty() || is_replay && !is_known_topic(&all, name))
        {
            let mut why = format!("there is no topic with dead-lettered records of {topic}");
            if filter.scope.is_some() {
                why += " among those of this installation. The server's --dead-letter-topic adds others";
            }
            return Err(unknown_topic(why));
        }

        within(Letters::open(cluster, &topics, filter, order, after)).await?.map_err(kafka_failed)
    }
}

fn replay_failed(error: ReplayError) -> Problem {
    match error {
        ReplayError::Kafka(error) => kafka_failed(error),
        ReplayError::Transform(TransformError::Process(error)) => Problem::kafka_failed(error),
        error => Problem::invalid(error),
    }
}

/// Which records a call is about.
#[derive(Default)]
struct Request {
    selection: LetterSelection,
    headers: Option<BTreeMap<String, String>>,
    limit: Option<usize>,
}

impl Request {
    /// Reads a [`dibs_api::events::LetterQuery`]. `header=NAME=VALUE` can be repeated.
    fn from_query(pairs: Vec<(String, String)>) -> Result<Request, Problem> {
        let mut request = Request::default();
        for (name, value) in pairs {
            match name.as_str() {
                "cause" => request.selection.cause = Some(value),
                "key" => request.selection.key = Some(value),
                "since" => request.selection.since = Some(value),
                "until" => request.selection.until = Some(value),
                "after" => request.selection.after = Some(value),
                "limit" => {
                    let limit = value.parse().map_err(|_| Problem::invalid("limit must be a number"))?;
                    request.limit = Some(limit);
                }
                "header" => {
                    let header = value.split_once('=');
                    let (name, value) =
                        header.ok_or_else(|| Problem::invalid("header must be NAME=VALUE"))?;
                    request.headers.get_or_insert_default().insert(name.to_owned(), value.to_owned());
                }
                _ => return Err(Problem::invalid(format!("the query has the unknown parameter {name:?}"))),
            }
        }
        Ok(request)
    }

    fn filter(&self, topic: Option<&str>) -> Result<Filter, Problem> {
        let time = |name: &str, text: &Option<String>| {
            let time = text.as_deref().map(Time::parse).transpose();
            time.map(|time| time.map(|time| time.0))
                .map_err(|error| Problem::invalid(format!("{name}: {error}")))
        };
        Ok(Filter {
            scope: None,
            topics: Vec::from_iter(topic.map(str::to_owned)),
            cause: self.selection.cause.clone(),
            key: self.selection.key.clone(),
            headers: self.headers.clone().into_iter().flatten().collect(),
            from: time("since", &self.selection.since)?,
            to: time("until", &self.selection.until)?,
        })
    }

    fn after(&self) -> Result<Option<Cursor>, Problem> {
        let after = self.selection.after.as_deref().map(str::parse).transpose();
        after.map_err(|error| Problem::invalid(format!("after: {error}")))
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

/// Passes records to `each` until it returns false, the time is over, or all were read. Returns the position
/// after which the next call continues.
async fn read_page(
    letters: &mut Letters,
    mut each: impl FnMut(Letter) -> bool,
) -> Result<Option<Cursor>, Problem> {
    let end = Instant::now() + CALL_TIME;
    let mut last = None;
    while let Some(next) = within(letters.next()).await?.map_err(kafka_failed)? {
        for letter in next {
            let id = letter.id();
            if !each(letter) {
                return Ok(last);
            }
            letters.advance(&mut last, id);
        }
        last = letters.position();
        if Instant::now() >= end {
            break;
        }
    }
    Ok(last)
}

fn cursor(next: Option<Cursor>) -> Option<String> {
    next.map(|cursor| cursor.to_string())
}

/// `GET /v1/dead-letters`: counts records by original topic and cause.
pub(crate) async fn list(
    State(app): State<Arc<RouteState>>,
    Query(mut query): Query<Vec<(String, String)>>,
) -> Result<Json<DeadLetterGroups>, Problem> {
    let topic = query.iter().position(|(name, _)| name == "topic").map(|index| query.remove(index).1);
    let mut request = Request::from_query(query)?;
    let dead_letters = &app.dead_letters;
    let _permit = within(dead_letters.readers.acquire()).await?;

    if let Some(topic) = &topic {
        return count_page(&app.flow, dead_letters.source_of(topic), Some(topic), &request).await.map(Json);
    }

    // The records in the replica come first, and those on the brokers follow.
    let mut page = DeadLetterGroups { groups: Vec::new(), next: None };
    let after = request.selection.after.as_deref();
    let continues_replica =
        after.is_none_or(|after| after.starts_with(&format!("{CLAIMS_TOPIC}{DEAD_LETTER_SUFFIX}-")));
    if let Some(replica) = &dead_letters.replica
        && continues_replica
    {
        page = count_page(&app.flow, replica, None, &request).await?;
        request.selection.after = None;
    }
    if let Some(brokers) = &dead_letters.brokers
        && page.next.is_none()
    {
        let on_brokers = count_page(&app.flow, brokers, None, &request).await?;
        page.groups.extend(on_brokers.groups);
        page.next = on_brokers.next;
    }
    Ok(Json(page))
}

async fn count_page(
    flow: &Flow,
    source: &Source,
    topic: Option<&str>,
    request: &Request,
) -> Result<DeadLetterGroups, Problem> {
    let mut groups = Groups::new(request.limit(1_000, 1_000)?);
    let mut letters = source.letters(flow, topic, request, Order::Partitions).await?;
    let next = read_page(&mut letters, |letter| groups.add(&letter)).await?;
    Ok(DeadLetterGroups { groups: groups.iter().map(Group::shown).collect(), next: cursor(next) })
}

/// Records that nobody has replayed or dropped.
pub(crate) struct Unresolved {
    pub(crate) group: api::DeadLetterGroup,
    /// From when the broker may delete the oldest. `None` if it never does, or does not tell.
    pub(crate) expires_at: Option<Time>,
}

/// Groups the first unresolved records of the replica and of the brokers. Each can fail on its own.
pub(crate) async fn find_unresolved(app: &RouteState) -> Vec<Result<Vec<Unresolved>, Problem>> {
    let mut found = Vec::new();
    if let Some(replica) = &app.dead_letters.replica {
        let mut recent = Request::default();
        recent.selection.since = Some(Time::from_ms(dibs_flow::now().0 - REPORTED_MS).to_string());
        found.push(survey(app, replica, &recent).await);
    }
    if let Some(brokers) = &app.dead_letters.brokers {
        found.push(survey(app, brokers, &Request::default()).await);
    }
    found
}

async fn survey(app: &RouteState, source: &Source, request: &Request) -> Result<Vec<Unresolved>, Problem> {
    let mut groups = Groups::new(1_000);
    let mut count = 0;
    let _permit = within(app.dead_letters.readers.acquire()).await?;
    let mut letters = source.letters(&app.flow, None, request, Order::Partitions).await?;

    while count < SURVEYED
        && let Some(next) = within(letters.next()).await?.map_err(kafka_failed)?
    {
        for letter in next {
            groups.add(&letter);
            count += 1;
        }
    }

    let cluster = source.brokers.cluster().await?;
    let topics = BTreeSet::from_iter(groups.iter().map(|group| group.topic_of_first.as_str()));
    let mut retentions = BTreeMap::new();
    for topic in topics {
        retentions.insert(topic, within(read_retention_ms(cluster, topic)).await?);
    }

    let unresolved = |group: &Group| {
        let expiry = retentions[group.topic_of_first.as_str()].and_then(|ms| group.first.checked_add(ms));
        // A retention of centuries means for ever, and is no valid time.
        let expiry = expiry.filter(|ms| jiff::Timestamp::from_millisecond(*ms).is_ok());
        Unresolved { group: group.shown(), expires_at: expiry.map(Time::from_ms) }
    };
    Ok(groups.iter().map(unresolved).collect())
}

/// How long a topic keeps a record. `None` for ever, or if this user may not read the topic's settings.
async fn read_retention_ms(cluster: &Cluster, topic: &str) -> Option<i64> {
    let settings = cluster.topic_configs(topic).await.ok()?;
    let value = |name: &str| settings.iter().find(|setting| setting.name == name)?.value.as_deref();
    if value("cleanup.policy") == Some("compact") {
        return None;
    }
    value("retention.ms")?.parse().ok().filter(|ms| *ms >= 0)
}

/// `GET /v1/dead-letters/{topic}`
pub(crate) async fn show(
    State(app): State<Arc<RouteState>>,
    Path(topic): Path<String>,
    Query(query): Query<Vec<(String, String)>>,
) -> Result<Json<api::DeadLetters>, Problem> {
    let request = Request::from_query(query)?;
    let limit = request.limit(50, 1_000)?;
    let _permit = within(app.dead_letters.readers.acquire()).await?;
    let mut letters = app
        .dead_letters
        .source_of(&topic)
        .letters(&app.flow, Some(&topic), &request, Order::Partitions)
        .await?;

    let mut shown = Vec::new();
    let mut bytes = 0;
    let add = |letter: Letter| {
        let fits = shown.len() < limit && bytes < PAGE_BYTES;
        if fits {
            bytes += letter.size();
            shown.push(letter.shown());
        }
        fits
    };
    let next = read_page(&mut letters, add).await?;
    Ok(Json(api::DeadLetters { letters: shown, next: cursor(next) }))
}

/// `POST /v1/dead-letters/{topic}/replay`
pub(crate) async fn replay(write: Arc<Write>) -> Result<PreparedWrite, Problem> {
    let ReplayDeadLetters { selection, headers, limit, execute, rate, transform } = write.body()?;
    let batch = Batch::check(&write, Request { selection, headers, limit }, execute)?;
    if rate == Some(0) {
        return Err(Problem::invalid("rate must be at least 1"));
    }

    let work = Work { subject: Some(write.variable.clone()), ..work("replay_letters", None) };
    let is_dry_run = batch.is_dry_run;
    let trial = {
        let write = write.clone();
        let batch = batch.clone();
        let transform = transform.clone();
        async move { preview(&write.app, &write.variable, &batch.request, batch.limit, transform).await }
    };
    let effect = async move {
        execute_replay(&write.app, &write.variable, &batch.request, batch.limit, transform, rate).await
    };
    Ok(PreparedWrite::new(work, trial, effect).only_tried_if(is_dry_run).only_once())
}

/// The records that one call replays or drops.
struct Batch {
    request: Request,
    limit: usize,
    /// Whether the call lacks `execute`.
    is_dry_run: bool,
}

impl Batch {
    fn check(write: &Write, request: Request, execute: Option<bool>) -> Result<Arc<Batch>, Problem> {
        write.app.dead_letters.writable_source_of(&write.variable)?;
        let limit = request.limit(10_000, 10_000)?;

        let is_dry_run = execute != Some(true);
        if is_dry_run && write.dry_run == Some(false) {
            return Err(Problem::invalid("dry_run is false, so send execute as true").field("execute"));
        }
        Ok(Arc::new(Batch { request, limit, is_dry_run }))
    }
}

/// Shows what a replay would do.
async fn preview(
    app: &RouteState,
    topic: &str,
    request: &Request,
    limit: usize,
    filter: Option<String>,
) -> Result<Done, Problem> {
    let _permit = within(app.dead_letters.readers.acquire()).await?;
    let transform = transform(filter).await?;
    let source = app.dead_letters.writable_source_of(topic)?;
    let mut letters = source.letters(&app.flow, Some(topic), request, Order::OriginalTime).await?;

    let mut dry_run = DryRun::default();
    let next = read_page(&mut letters, |letter| dry_run.add(letter, limit)).await?;
    let result = dry_run.finish(source.brokers.cluster().await?, transform.as_ref()).await;
    let result = result.map_err(|error| replay_failed(error.into()))?;

    let count = result.replayed as u64;
    Ok(Done::new(Replayed { next: cursor(next), ..result }).count(count))
}

async fn transform(filter: Option<String>) -> Result<Option<Transform>, Problem> {
    let Some(filter) = &filter else { return Ok(None) };
    Transform::new(filter).await.map(Some).map_err(|error| replay_failed(error.into()))
}

/// Sends up to `limit` dead-lettered records back to their original topic, for at most [`CALL_TIME`]. The
/// response has the cursor from which the next call continues.
async fn execute_replay(
    app: &RouteState,
    topic: &str,
    request: &Request,
    limit: usize,
    filter: Option<String>,
    rate: Option<u32>,
) -> Result<Done, Problem> {
    let _changes = within(app.dead_letters.changes.lock()).await?;
    let transform = transform(filter).await?;
    let source = app.dead_letters.writable_source_of(topic)?;
    let mut letters = source.letters(&app.flow, Some(topic), request, Order::OriginalTime).await?;

    let handled = letters.handled();
    let cluster = source.brokers.cluster().await?;
    let mut replay = Replay::new(cluster, &handled, transform.as_ref(), rate);
    let limits = Limits { letters: limit, end: Some((Instant::now() + CALL_TIME).into()) };
    let replayed = replay.run(&mut letters, limits, &mut |_| {}).await;

    match replayed.error {
        // Report an error only if nothing was replayed. After some progress, report the progress: the next
        // call starts with the failed record, and then reports the error.
        Some(error) if replayed.count == 0 => Err(replay_failed(error)),
        _ => {
            let answer = Replayed {
                replayed: replayed.count,
                executed: true,
                next: cursor(replayed.next),
                ..Replayed::default()
            };
            Ok(Done::new(answer).count(replayed.count as u64))
        }
    }
}

/// `POST /v1/dead-letters/{topic}/drop`
pub(crate) async fn drop(write: Arc<Write>) -> Result<PreparedWrite, Problem> {
    let DropDeadLetters { selection, headers, limit, execute } = write.body()?;
    let batch = Batch::check(&write, Request { selection, headers, limit }, execute)?;

    let work = Work { subject: Some(write.variable.clone()), ..work("drop_letters", None) };
    let step = |execute| drop_letters(write.clone(), batch.clone(), execute);
    Ok(PreparedWrite::new(work, step(false), step(true)).only_tried_if(batch.is_dry_run).only_once())
}

async fn drop_letters(write: Arc<Write>, batch: Arc<Batch>, execute: bool) -> Result<Done, Problem> {
    let dead_letters = &write.app.dead_letters;
    let _changes = within(dead_letters.changes.lock()).await?;
    let source = dead_letters.writable_source_of(&write.variable)?;
    let mut letters =
        source.letters(&write.app.flow, Some(&write.variable), &batch.request, Order::Partitions).await?;

    let mut dropped = Vec::new();
    let next = read_page(&mut letters, |letter| {
        let fits = dropped.len() < batch.limit;
        if fits {
            // Only its position is needed to record it as dropped.
            dropped.push(Letter { key: None, value: None, headers: Vec::new(), ..letter });
        }
        fits
    })
    .await?;

    if execute {
        within(letters.handled().add(&dropped, Outcome::Dropped)).await?.map_err(kafka_failed)?;
    }
    let response = Dropped { dropped: dropped.len(), executed: execute, next: cursor(next) };
    Ok(Done::new(response).count(dropped.len() as u64))
}
