//! Sagas: list, show, and the commands of operators.

use std::sync::Arc;

use axum::{Json, extract::State};
use dibs_api::sagas::{self as api, Saga, SagaAction, SagaCommand, SagaPage, SagaSelection};
use dibs_flow::Work;
use dibs_saga::{Action, Cursor, Filter, PausedTopic, SagaState, Summary, runtime::Sagas};

use crate::{
    RouteState,
    shop::{
        saga_view::{summary, with_history},
        sagas::{failed, sagas, unknown_saga},
    },
    wire::{
        extract::{Path, Query},
        problem::Problem,
    },
    write::{Done, PreparedWrite, Write, work},
};

/// A checked [`SagaSelection`].
struct Selection {
    filter: Filter,
    after: Option<Cursor>,
    limit: usize,
}

impl Selection {
    fn parse(selection: SagaSelection) -> Result<Selection, Problem> {
        let SagaSelection { saga, state, step, error, older_than_seconds, after, limit } = selection;
        let limit = limit.unwrap_or(100);
        if !(1..=SagaSelection::MOST).contains(&limit) {
            return Err(Problem::invalid(format!("limit must be 1 to {}", SagaSelection::MOST)));
        }
        let state = state.as_deref().map(parse_state).transpose()?;
        let after = after.as_deref().map(parse_cursor).transpose()?;

        let age_ms = older_than_seconds.map(|seconds| seconds.saturating_mul(1_000));
        let started_before = age_ms.map(|age| (dibs_flow::now().0 as u64).saturating_sub(age));
        let filter = Filter { saga, state, step, error, started_before, action: None };
        Ok(Selection { filter, after, limit })
    }
}

fn parse_state(name: &str) -> Result<SagaState, Problem> {
    let names = SagaState::ALL.map(SagaState::name).join(", ");
    SagaState::parse(name).ok_or_else(|| Problem::invalid(format!("state {name:?} is none of {names}")))
}

fn parse_cursor(text: &str) -> Result<Cursor, Problem> {
    let parts = text.split_once('-').and_then(|(started, id)| Some((started.parse().ok()?, id)));
    let (started, id) = parts.ok_or_else(|| Problem::invalid("after must be the next of a response"))?;
    Ok(Cursor { started, id: id.to_owned() })
}

/// `GET /v1/sagas`
pub(crate) async fn list(
    State(app): State<Arc<RouteState>>,
    Query(selection): Query<SagaSelection>,
) -> Result<Json<SagaPage>, Problem> {
    let Selection { filter, after, limit } = Selection::parse(selection)?;
    let Some(sagas) = &app.host.sagas else { return Ok(Json(page(0, &[], &[]))) };
    let found = sagas.list(&filter, after.as_ref(), limit).await.map_err(failed)?;
    Ok(Json(page(found.matching, &found.sagas, &found.paused)))
}

/// `POST /v1/sagas`: acts on one saga or on all that match a filter, or pauses or resumes a topic.
pub(crate) async fn act(write: Arc<Write>) -> Result<PreparedWrite, Problem> {
    let SagaCommand { action, id, topic, selection, .. } = write.body()?;
    // Every field of the selection except `limit` is a filter.
    let has_filter = selection != SagaSelection { limit: selection.limit, ..SagaSelection::default() };
    let definition = selection.saga.clone();
    let selection = Arc::new(Selection::parse(selection)?);
    if [id.is_some(), topic.is_some(), has_filter].into_iter().filter(|is_given| *is_given).count() > 1 {
        return Err(Problem::invalid("send only one of these: id, topic, or filters"));
    }

    let action = match (action, topic) {
        (SagaAction::Pause | SagaAction::Resume, Some(topic)) => {
            return switch_topic(&write, topic, action == SagaAction::Pause);
        }
        (SagaAction::Retry, None) => Action::Retry,
        (SagaAction::Skip, None) => Action::Skip,
        (SagaAction::Done, None) => Action::Done,
        (SagaAction::Compensate, None) => Action::Compensate,
        _ => {
            return Err(Problem::invalid(
                "action must be retry, skip, done or compensate, or pause or resume with a topic",
            ));
        }
    };
    // Fails if this server runs no sagas.
    sagas(&write.app)?;

    // The journal gets only the saga's name, which precedes the `:` in an id. The rest can name a customer.
    let subject = id.as_deref().and_then(|id| Some(id.split_once(':')?.0.to_owned())).or(definition);
    let work = Work { subject, ..work(&format!("{}_saga", action.name()), None) };
    let step = |is_dry_run| run_action(write.clone(), action, id.clone(), selection.clone(), is_dry_run);
    Ok(PreparedWrite::new(work, step(true), step(false)).only_once())
}

/// Applies `action` to the saga with this id, or else to the selection. The response has the number of
/// matching sagas, and lists those that were acted on. A dry run only lists them.
async fn run_action(
    write: Arc<Write>,
    action: Action,
    id: Option<String>,
    selection: Arc<Selection>,
    is_dry_run: bool,
) -> Result<Done, Problem> {
    let sagas = sagas(&write.app)?;
    let actor = &write.caller.key;

    let (matching, acted) = match id {
        Some(id) if is_dry_run => {
            let found = sagas.history(&id).await.map_err(failed)?.ok_or_else(|| unknown(&id))?.summary;
            if found.permits(action) { (1, vec![found]) } else { (0, Vec::new()) }
        }
        Some(id) => {
            let acted = sagas.act(action, &id, actor).await.map_err(failed)?.ok_or_else(|| unknown(&id))?;
            (acted.matching, acted.sagas)
        }
        None => {
            let Selection { filter, after, limit } = &*selection;
            let acted = sagas
                .act_on_all(action, filter, after.as_ref(), *limit, actor, is_dry_run)
                .await
                .map_err(failed)?;
            (acted.matching, acted.sagas)
        }
    };

    Ok(Done::new(page(matching, &acted, &[])).count(acted.len() as u64).personal())
}

/// Prepares a write that pauses or resumes the commands to a topic.
fn switch_topic(write: &Arc<Write>, topic: String, is_paused: bool) -> Result<PreparedWrite, Problem> {
    sagas(&write.app)?;
    Sagas::check_topic(&topic).map_err(failed)?;

    let step = |is_dry_run: bool| {
        let app = write.app.clone();
        let topic = topic.clone();
        async move {
            let sagas = sagas(&app)?;
            if !is_dry_run {
                sagas.pause(&topic, is_paused).await.map_err(failed)?;
            }
            let listed = sagas.list(&Filter::default(), None, 1).await.map_err(failed)?;
            Ok(Done::new(page(0, &[], &listed.paused)))
        }
    };

    let action = if is_paused { "pause_topic" } else { "resume_topic" };
    let work = Work { subject: Some(topic.clone()), ..work(action, None) };
    Ok(PreparedWrite::new(work, step(true), step(false)))
}

/// `GET /v1/sagas/{saga}`: a saga with its history.
pub(crate) async fn show(
    State(app): State<Arc<RouteState>>,
    Path(id): Path<String>,
) -> Result<Json<Saga>, Problem> {
    let found = sagas(&app)?.history(&id).await.map_err(failed)?.ok_or_else(|| unknown(&id))?;
    Ok(Json(with_history(&found)))
}

/// The sagas that follow a win, whatever has started them.
pub(crate) async fn of_win(app: &RouteState, campaign: &str, rank: u32) -> Result<Vec<Saga>, Problem> {
    let Some(sagas) = &app.host.sagas else { return Ok(Vec::new()) };
    Ok(sagas.followers(campaign, rank).await.map_err(failed)?.iter().map(with_history).collect())
}

/// The sagas that a key has started: an order number, or the id of an event. The id of a saga finds it, too.
pub(crate) async fn started_by(app: &RouteState, key: &str) -> Result<Vec<Saga>, Problem> {
    let Some(sagas) = &app.host.sagas else { return Ok(Vec::new()) };
    let mut found = Vec::new();
    for name in app.host.saga_definitions.iter().map(|definition| &definition.name) {
        let key = key.strip_prefix(&format!("{name}:")).unwrap_or(key);
        found.extend(
            sagas.history(&format!("{name}:{key}")).await.map_err(failed)?.as_ref().map(with_history),
        );
    }
    Ok(found)
}

fn unknown(id: &str) -> Problem {
    unknown_saga().detail(format!("there is no saga {id:?}. Finished sagas are removed after some time"))
}

/// A part of the list. `next` is there if more sagas match.
fn page(matching: usize, sagas: &[Summary], paused: &[PausedTopic]) -> SagaPage {
    let topic =
        |paused: &PausedTopic| api::PausedTopic { topic: paused.topic.clone(), waiting: paused.waiting };
    let last_before_more = if matching > sagas.len() { sagas.last() } else { None };
    SagaPage {
        matching,
        sagas: sagas.iter().map(summary).collect(),
        next: last_before_more.map(|last| format!("{}-{}", last.started, last.id)),
        paused_topics: paused.iter().map(topic).collect(),
    }
}
