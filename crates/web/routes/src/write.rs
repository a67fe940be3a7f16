//! The one way of every write of staff (ARCHITECTURE: invariant 19).
//!
//! A handler checks its request and returns a [`PreparedWrite`]. [`run`] answers a retry from the journal,
//! does a dry run, or carries the write out between two records of the journal. No handler can forget these.

mod commands;
mod keys;
mod prepared;

use std::sync::{
    Arc, Mutex,
    atomic::{AtomicBool, Ordering},
};

use axum::{
    RequestExt,
    extract::{RawPathParams, Request},
    response::{IntoResponse, Response},
};
use bytes::Bytes;
use dibs_flow::{Journaled, Outcome, RequestKey, Work};
use dibs_model::Offset;
use futures_util::future::BoxFuture;
use hyper::{HeaderMap, Uri, header};
use serde::de::DeserializeOwned;
use tokio::sync::OwnedMutexGuard;

use self::{keys::IdempotencyKey, prepared::Repeat};
pub(crate) use self::{
    keys::Turns,
    prepared::{Done, Outline, PreparedWrite, difference, etag, shown_work, work},
};
use crate::{
    RouteState,
    caller::access::Caller,
    downloads::is_download,
    wire::{
        extract::{Body, Peer, parse},
        names::{Checked, DRY_RUN},
        problem::{Problem, ProblemType},
        request_id,
    },
    write_log::WriteLog,
};

/// Maximum number of entries of the journal in which a retry looks for its interrupted try.
const SEARCHED_ENTRIES: usize = 1_000;

/// Maximum number of times that a write is planned again. Each time, another write has succeeded.
const REPLANS: usize = 16;

/// A handler of a write.
pub(crate) type Handler =
    Box<dyn FnOnce(Arc<Write>) -> BoxFuture<'static, Result<PreparedWrite, Problem>> + Send>;

/// A request of staff whose names are checked.
pub(crate) struct Write {
    pub(crate) app: Arc<RouteState>,
    pub(crate) caller: Caller,
    pub(crate) peer: Peer,
    /// The variable of the path, the campaign of an applied file, or an empty string.
    pub(crate) variable: String,
    /// The body without `dry_run`.
    pub(crate) bytes: Bytes,
    pub(crate) dry_run: Option<bool>,
    pub(crate) log: Arc<WriteLog>,
    uri: Uri,
    if_match: Option<String>,
    key: Option<IdempotencyKey>,
    /// Whether its subject is a campaign or a page.
    has_revision: bool,
    /// The entry of an earlier try with the same key.
    pub(crate) first: Option<Journaled>,
    /// Whether the log has been found to have its command already.
    is_in_log: AtomicBool,
    /// Offsets of the commands that it has sent.
    offsets: Mutex<Vec<Offset>>,
}

/// Undoes what a compressing proxy does to an ETag. nginx turns `"7"` into `W/"7"`, and Caddy and Apache turn
/// it into `"7-gzip"`.
fn original_tag(tag: &str) -> &str {
    let tag = tag.trim().trim_start_matches("W/").trim_matches('"');
    tag.split_once('-').map_or(tag, |(revision, _coding)| revision)
}

/// The values of all `If-Match` headers, joined by commas.
fn if_match_of(headers: &HeaderMap) -> Option<String> {
    let values = headers.get_all(header::IF_MATCH).into_iter();
    let tags = values.map(|value| String::from_utf8_lossy(value.as_bytes()).into_owned());
    tags.reduce(|all, next| format!("{all},{next}"))
}

/// The campaign of a route that has a revision, but no variable.
fn id_in_body(checked: &Checked) -> Option<String> {
    if !checked.takes_if_match {
        return None;
    }
    serde_json::from_str(checked.members.as_ref()?.get("id")?.get()).ok()
}

/// Whether `other` can concern the same thing as `own`.
fn is_related(own: &Work, other: &Work) -> bool {
    if other.campaign != own.campaign || is_download(other) {
        return false;
    }
    if own.campaign.is_some() {
        return true;
    }

    // Outside a campaign, the subject names the thing. Without a subject, only the action does.
    other.subject == own.subject && (own.subject.is_some() || other.action == own.action)
}

impl Write {
    /// Collects what the router has found out about a request.
    async fn read(app: Arc<RouteState>, mut request: Request, log: Arc<WriteLog>) -> Result<Write, Problem> {
        const ADDED_BY_ROUTER: &str = "the table of routes has added it";

        let variables = request.extract_parts::<RawPathParams>().await;
        let variables = variables.map_err(|error| Problem::invalid(format!("the path: {error}")))?;
        let in_path = variables.iter().next().map(|(_, value)| value.to_owned());

        let (mut head, _) = request.into_parts();
        let caller: Caller = head.extensions.remove().expect(ADDED_BY_ROUTER);
        let Body(body) = head.extensions.remove().expect(ADDED_BY_ROUTER);
        let checked: Checked = head.extensions.remove().expect(ADDED_BY_ROUTER);
        let variable = in_path.or_else(|| id_in_body(&checked)).unwrap_or_default();

        Ok(Write {
            key: IdempotencyKey::read(&app, &caller, &head, &variable, &checked, &body)?,
            if_match: if_match_of(&head.headers),
            peer: head.extensions.remove().expect(ADDED_BY_ROUTER),
            dry_run: checked.dry_run,
            log,
            uri: head.uri,
            has_revision: checked.takes_if_match,
            first: None,
            is_in_log: AtomicBool::new(false),
            offsets: Mutex::default(),
            app,
            caller,
            variable,
            bytes: body,
        })
    }

    /// The body, which must be there.
    pub(crate) fn body<T: DeserializeOwned>(&self) -> Result<T, Problem> {
        parse(&self.bytes)
    }

    /// The body. A request without one has no fields.
    pub(crate) fn optional_body<T: DeserializeOwned>(&self) -> Result<T, Problem> {
        parse(if self.bytes.is_empty() { b"{}" } else { &self.bytes })
    }

    /// The query without `dry_run`.
    pub(crate) fn query<T: DeserializeOwned>(&self) -> Result<T, Problem> {
        let pairs = self.uri.query().unwrap_or_default().split('&');
        let others: Vec<_> = pairs.filter(|pair| pair.split('=').next() != Some(DRY_RUN)).collect();
        let uri: Uri = format!("/?{}", others.join("&")).parse().expect("a part of a query is a query");
        let read = axum::extract::Query::try_from_uri(&uri);
        Ok(read.map_err(|error| Problem::invalid(format!("the query: {}", error.body_text())))?.0)
    }

    /// Compares `If-Match` with a revision, which is 0 if nothing exists. Returns the revision that the log
    /// must still have.
    pub(crate) fn expect_revision(&self, current: u64) -> Result<Option<u64>, Problem> {
        let Some(tags) = &self.if_match else { return Ok(None) };
        let tags: Vec<_> = tags.split(',').map(original_tag).collect();
        match tags[..] {
            ["*"] if current > 0 => Ok(None),
            _ if tags.iter().any(|tag| tag.parse() == Ok(current)) => Ok(Some(current)),
            _ => Err(Problem::changed_meanwhile()),
        }
    }

    /// Whether `If-Match` names a revision, so that the caller has read what this write replaces.
    pub(crate) fn names_revision(&self) -> bool {
        self.if_match.as_deref().is_some_and(|tags| original_tag(tags) != "*")
    }

    /// The entry of an earlier try that has begun, and may have taken effect.
    fn interrupted_try(&self) -> Option<&Journaled> {
        self.first.as_ref().filter(|first| first.outcome == Outcome::Unknown)
    }

    /// Whether an earlier try has begun, and may have taken effect.
    pub(crate) fn is_resumed(&self) -> bool {
        self.interrupted_try().is_some()
    }

    /// Whether another write may have concerned the same thing since an interrupted try.
    async fn is_overtaken(&self) -> Result<bool, Problem> {
        let Some(first) = self.interrupted_try() else { return Ok(false) };
        let entries = self.latest_entries(first.work.campaign.clone()).await?;

        let newest = entries.iter().find(|entry| is_related(&first.work, &entry.work));
        Ok(newest.is_none_or(|entry| entry.request_id != first.request_id))
    }

    /// Whether a user may have been erased since the first try.
    async fn may_be_erased_since(&self, first: &Journaled) -> Result<bool, Problem> {
        let entries = self.latest_entries(None).await?;

        let newest =
            entries.iter().find(|entry| entry.work.action == "erase" || entry.request_id == first.request_id);
        Ok(newest.is_none_or(|entry| entry.request_id != first.request_id))
    }

    /// The latest entries of the journal, of one campaign or of all. The newest comes first.
    async fn latest_entries(&self, campaign: Option<String>) -> Result<Vec<Journaled>, Problem> {
        let numbered = self
            .app
            .with_settings(move |settings| {
                settings.journal(campaign.as_deref(), Offset::MAX, SEARCHED_ENTRIES)
            })
            .await?;
        Ok(numbered.into_iter().map(|(_, entry)| entry).collect())
    }

    async fn record(&self, entry: &Journaled) -> Result<(), Problem> {
        let entry = entry.clone();
        self.app.with_settings(move |settings| settings.write_journal(&entry)).await
    }

    /// The entry of the request that has this one's key. Rejects this one if it is another request.
    async fn first_try(&self) -> Result<Option<Journaled>, Problem> {
        let Some(RequestKey { key, digest, .. }) = self.key.as_ref().map(IdempotencyKey::for_journal) else {
            return Ok(None);
        };
        match self.app.with_settings(move |settings| settings.request_with_key(&key)).await? {
            Some(first) if first.request_key.as_ref().is_some_and(|stored| stored.digest != digest) => {
                let count = first.work.count.map_or(String::new(), |count| format!(", {count}"));
                Err(Problem::key_reused(format!(
                    "this key was used for another request ({}{count})",
                    first.work.action
                )))
            }
            first => Ok(first),
        }
    }

    /// Waits for the writes on this node that have the same idempotency key or the same campaign.
    async fn wait_for_turns(&self) -> Result<Vec<OwnedMutexGuard<()>>, Problem> {
        let mut turns = Vec::new();
        if let Some(key) = &self.key {
            turns.push(self.app.turns.wait_for(&key.for_journal().key).await);
            // The first try may have gone to another node.
            self.app.flow.refresh_settings().await?;
        }
        if self.has_revision {
            // So the values that a handler reads are still those before its change.
            turns.push(self.app.turns.wait_for(&format!("campaign {}", self.variable)).await);
        }
        Ok(turns)
    }

    /// The response of the first try with this idempotency key, if the journal has it.
    async fn stored_response(&self) -> Result<Option<Done>, Problem> {
        let Some(key) = &self.key else { return Ok(None) };
        let Some(first) = &self.first else { return Ok(None) };
        let Some(sealed) = first.request_key.as_ref().and_then(|stored| stored.answer.as_ref()) else {
            return Ok(None);
        };

        let response = key.open(sealed)?;
        if response.is_personal && self.may_be_erased_since(first).await? {
            return Err(not_repeated(
                "it was carried out. Its response can name a customer who has been erased since",
            ));
        }

        if self.dry_run == Some(true) {
            return Ok(Some(response.into_dry_run(first.work.clone(), true)));
        }
        Ok(Some(response))
    }

    /// Runs the handler. Rejects the retry of an interrupted write unless it is safe to carry out again.
    async fn prepare(self: &Arc<Write>, handler: Handler) -> Result<PreparedWrite, Problem> {
        let prepared = match handler(self.clone()).await {
            Ok(prepared) => prepared,
            // A rejection would tell the caller that nothing has changed, but the first try may have.
            Err(refusal) if self.is_resumed() && refusal.is_refusal() => {
                return Err(interrupted("would be rejected now"));
            }
            Err(problem) => return Err(problem),
        };

        match prepared.repeat {
            Repeat::Never if self.is_resumed() => Err(interrupted("would go on from there")),
            Repeat::UnlessOvertaken if !prepared.is_idle && self.is_overtaken().await? => {
                Err(interrupted("could undo a later write"))
            }
            _ => Ok(prepared),
        }
    }

    /// The entry of this write in the journal. A retry continues the entry of its interrupted try.
    fn journal_entry(&self, work: &Work) -> Journaled {
        if let Some(first) = self.interrupted_try() {
            return first.clone();
        }

        let work = prepared::shortened(work.clone());
        Journaled {
            request_key: self.key.as_ref().map(IdempotencyKey::for_journal),
            ..Journaled::begin(request_id::current(), &self.caller.key, work)
        }
    }

    /// Adds to an entry what a successful effect has done.
    fn complete_entry(&self, entry: &mut Journaled, done: &Done) {
        entry.outcome = if done.is_changed || self.is_resumed() { Outcome::Done } else { Outcome::Unchanged };

        // A second try cannot count what the first has done.
        if !self.is_resumed() {
            entry.work.count = done.count.or(entry.work.count);
        }

        let offsets = self.offsets.lock().expect("no panic while locked");
        entry.offsets = offsets.first().zip(offsets.last()).map(|(first, last)| *first..last + 1);
    }
}

/// Answers a write, and logs what became of it. `route` is the pattern of its path.
pub(crate) async fn run(
    app: Arc<RouteState>,
    route: &'static str,
    request: Request,
    handler: Handler,
) -> Result<Response, Problem> {
    let log = Arc::new(WriteLog::of_request(&request, route));
    let result = match Write::read(app, request, log.clone()).await {
        Ok(write) => respond(write, handler, &log).await,
        Err(problem) => Err(problem),
    };
    result.map_err(|problem| log.rejected(problem))
}

/// Responds with the stored response of the idempotency key, with a dry run, or by carrying the write out.
async fn respond(mut write: Write, handler: Handler, log: &WriteLog) -> Result<Response, Problem> {
    // Writes with the same idempotency key or the same campaign run one after another.
    let locks = write.wait_for_turns().await?;

    // If this is a retry, the journal has the entry of its first try, and perhaps the response.
    write.first = write.first_try().await?;
    if let Some(campaign) = write.first.as_ref().and_then(|first| first.work.campaign.as_deref()) {
        log.set_campaign(campaign);
    }
    if let Some(response) = write.stored_response().await? {
        log.replayed();
        return Ok(([("idempotent-replayed", "true")], response).into_response());
    }

    let write = Arc::new(write);
    let prepared = write.prepare(handler).await?;

    if write.dry_run == Some(true) {
        let response = prepared.trial.await?;
        log.dry_run();
        let is_retry = write.is_in_log.load(Ordering::Relaxed);
        return Ok(response.into_dry_run(prepared.work, is_retry).into_response());
    }
    // Some routes have their own parameter for a dry run. Their response gets no field `trial`.
    if prepared.is_dry_run {
        let response = prepared.trial.await?;
        log.dry_run();
        return Ok(response.into_response());
    }

    // A caller who hangs up must not end a write half-way, so it has a task of its own.
    let entry = write.journal_entry(&prepared.work);
    let task = tokio::spawn(dibs_trace::inherit(async move {
        let _locks = locks;
        carry_out(&write, prepared, entry).await
    }));
    let done = task.await.map_err(|_| dibs_flow::CommandError::Unknown)??;
    log.carried_out();
    Ok(done.into_response())
}

/// Runs the effect of a write between two records of the journal: its beginning and its outcome.
async fn carry_out(
    write: &Arc<Write>,
    prepared: PreparedWrite,
    mut entry: Journaled,
) -> Result<Done, Problem> {
    let stores_response = write.key.is_some() && prepared.keeps_answer;
    // A write that changes nothing needs the journal only to store its response, or a new acceptance.
    let accepted =
        write.app.flow.settings().accepted_hazards(entry.work.campaign.as_deref().unwrap_or_default());
    let accepts_more = entry.work.accepted_hazards.iter().any(|name| !accepted.contains(name));
    if prepared.is_idle && !stores_response && !accepts_more {
        return prepared.effect.await;
    }

    // A resumed write is the retry of an interrupted one, whose beginning is in the journal already.
    if !write.is_resumed() {
        write.record(&entry).await?;
    }

    // Look the idempotency key up again. It fails if another node has used the key for another request
    // meanwhile.
    let result = match write.first_try().await {
        Ok(_) => run_effect(write, prepared, &mut entry).await,
        Err(problem) => Err(problem),
    };

    match &result {
        Ok(done) => {
            write.complete_entry(&mut entry, done);
            if stores_response
                && let Some(key) = &write.key
                && let Some(stored) = &mut entry.request_key
            {
                stored.answer = Some(key.seal(done));
            }
        }
        // A rejection is final only for a first try. An earlier try of a resumed write may have taken effect.
        Err(problem) if problem.is_refusal() && !write.is_resumed() => entry.outcome = Outcome::Refused,
        // The write may have taken effect, so its outcome stays unknown.
        Err(_) => return result,
    }

    if let Err(problem) = write.record(&entry).await {
        tracing::warn!(request_id = entry.request_id, ?problem, "the journal lacks the outcome of a write");
    }
    result
}

/// Runs the effect of a write. If a write of another node has come between its plan and its command, plans it
/// again. `entry` gets the work of the last plan.
async fn run_effect(
    write: &Arc<Write>,
    mut prepared: PreparedWrite,
    entry: &mut Journaled,
) -> Result<Done, Problem> {
    for _ in 0..REPLANS {
        // A caller who names a revision wants the write only at that revision.
        let Some(handler) = prepared.replan.take() else { break };
        if write.names_revision() {
            break;
        }

        match prepared.effect.await {
            Err(problem) if problem.is(ProblemType::ChangedMeanwhile) => {}
            result => return result,
        }
        tracing::debug!(campaign = write.variable, "another write came first, so this one is planned again");
        prepared = write.prepare(handler).await?;
        entry.work = prepared::shortened(prepared.work.clone());
    }
    prepared.effect.await
}

/// A request whose key is known is not carried out again, and has no response to repeat.
fn not_repeated(why: impl ToString) -> Problem {
    Problem::new(ProblemType::NotRepeated).detail(why)
}

fn interrupted(consequence: &str) -> Problem {
    not_repeated(format!(
        "its first try was interrupted, and a second one {consequence}. Look whether it has taken effect, before you send it with a new key"
    ))
}
