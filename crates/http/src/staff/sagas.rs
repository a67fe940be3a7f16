//! Sagas: list, show, and the commands of operators.

use std::sync::Arc;

use axum::{Json, extract::State};
use dibs_flow::Work;
use dibs_saga::{Action, Cursor, Filter, PausedTopic, SagaState, Summary, runtime::Sagas};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::{
    App,
    shop::sagas::{sagas, unknown_saga},
    view::saga::{summary, with_history},
    wire::{
        extract::{Path, Query},
        problem::Problem,
    },
    write::{Done, Plan, Write, work},
};

/// Most sagas in a response.
const MAX_LIMIT: usize = 1_000;

#[derive(Deserialize, Default)]
#[serde(deny_unknown_fields)]
pub(crate) struct Selection {
    saga: Option<String>,
    state: Option<String>,
    step: Option<String>,
    error: Option<String>,
    older_than_seconds: Option<u64>,
    after: Option<String>,
    limit: Option<usize>,
}

impl Selection {
    fn read(self) -> Result<(Filter, Option<Cursor>, usize), Problem> {
        let state = self.state.as_deref().map(|name| {
            let names = SagaState::ALL.map(SagaState::name).join(", ");
            SagaState::parse(name)
                .ok_or_else(|| Problem::invalid(format!("state {name:?} is none of {names}")))
        });
        let after = self.after.as_deref().map(|text| {
            let parts = text.split_once('-').and_then(|(started, id)| Some((started.parse().ok()?, id)));
            let (started, id) =
                parts.ok_or_else(|| Problem::invalid("after must be the next of a response"))?;
            Ok::<_, Problem>(Cursor { started, id: id.to_owned() })
        });
        let limit = self.limit.unwrap_or(100);
        if !(1..=MAX_LIMIT).contains(&limit) {
            return Err(Problem::invalid(format!("limit must be 1 to {MAX_LIMIT}")));
        }
        let age = self.older_than_seconds.map(|seconds| seconds.saturating_mul(1_000));
        let filter = Filter {
            saga: self.saga,
            state: state.transpose()?,
            step: self.step,
            error: self.error,
            started_before: age.map(|age| (dibs_flow::now().0 as u64).saturating_sub(age)),
            action: None,
        };
        Ok((filter, after.transpose()?, limit))
    }
}

/// `GET /v1/sagas`
pub(crate) async fn list(
    State(app): State<Arc<App>>,
    Query(selection): Query<Selection>,
) -> Result<Json<Value>, Problem> {
    let (filter, after, limit) = selection.read()?;
    let Some(sagas) = &app.sagas else { return Ok(page(0, &[], &[])) };
    let found = sagas.list(&filter, after.as_ref(), limit).await?;
    Ok(page(found.matching, &found.sagas, &found.paused))
}

/// The body of an operator's command: an action on one saga or on all that match, or a topic to pause or resume.
#[derive(Deserialize)]
struct Command {
    action: String,
    id: Option<String>,
    topic: Option<String>,
    #[serde(flatten)]
    selection: Option<Value>,
}

/// `POST /v1/sagas`
pub(crate) async fn act(write: Arc<Write>) -> Result<Plan, Problem> {
    let Command { action, id, topic, selection } = write.body()?;
    let selection = selection.unwrap_or_else(|| json!({}));
    let has_filter = selection.as_object().is_some_and(|members| members.keys().any(|name| name != "limit"));
    let selection: Selection =
        serde_json::from_value(selection).map_err(|e| Problem::invalid(format!("the body: {e}")))?;
    let definition = selection.saga.clone();
    let selection = Arc::new(selection.read()?);
    if [id.is_some(), topic.is_some(), has_filter].into_iter().filter(|is_given| *is_given).count() > 1 {
        return Err(Problem::invalid("send only one of these: id, topic, or filters"));
    }
    let saga_action = Action::ALL.into_iter().find(|known| known.name() == action);
    let action = match (&*action, topic, saga_action) {
        ("pause" | "resume", Some(topic), _) => return switch_topic(&write, topic, action == "pause"),
        (_, None, Some(action)) => action,
        _ => {
            return Err(Problem::invalid(
                "action must be retry, skip, done or compensate, or pause or resume with a topic",
            ));
        }
    };
    sagas(&write.app)?;
    // The rest of an id can name a customer. The history of the saga names the API key.
    let subject = id.as_deref().and_then(|id| Some(id.split_once(':')?.0.to_owned())).or(definition);
    let step = |is_trial| {
        let (write, id, selection) = (write.clone(), id.clone(), selection.clone());
        async move {
            let (sagas, (filter, after, limit), actor) = (sagas(&write.app)?, &*selection, &write.caller.key);
            let (matching, acted) = match id {
                Some(id) if is_trial => {
                    let found = sagas.history(&id).await?.ok_or_else(|| unknown(&id))?.summary;
                    if action.applies_to(found.state) { (1, vec![found]) } else { (0, Vec::new()) }
                }
                Some(id) => sagas
                    .act(action, &id, actor)
                    .await?
                    .map(|acted| (acted.matching, acted.sagas))
                    .ok_or_else(|| unknown(&id))?,
                None => {
                    let acted =
                        sagas.act_on_all(action, filter, after.as_ref(), *limit, actor, is_trial).await?;
                    (acted.matching, acted.sagas)
                }
            };
            Ok(Done::new(page(matching, &acted, &[]).0).count(acted.len() as u64))
        }
    };
    Ok(Plan::new(Work { subject, ..work(&format!("{}_saga", action.name()), None) }, step(true), step(false)))
}

/// Plans to pause or resume the commands to a topic.
fn switch_topic(write: &Arc<Write>, topic: String, is_paused: bool) -> Result<Plan, Problem> {
    sagas(&write.app)?;
    Sagas::check_topic(&topic)?;
    let step = |is_trial: bool| {
        let (app, topic) = (write.app.clone(), topic.clone());
        async move {
            let sagas = sagas(&app)?;
            if !is_trial {
                sagas.pause(&topic, is_paused).await?;
            }
            Ok(Done::new(page(0, &[], &sagas.list(&Filter::default(), None, 1).await?.paused).0))
        }
    };
    let work = Work {
        subject: Some(topic.clone()),
        ..work(if is_paused { "pause_topic" } else { "resume_topic" }, None)
    };
    Ok(Plan::new(work, step(true), step(false)))
}

/// `GET /v1/sagas/{saga}`: a saga with its history.
pub(crate) async fn show(
    State(app): State<Arc<App>>,
    Path(id): Path<String>,
) -> Result<Json<Value>, Problem> {
    let found = sagas(&app)?.history(&id).await?.ok_or_else(|| unknown(&id))?;
    Ok(Json(with_history(&found)))
}

/// The sagas that a key has started: an order number, or the id of an event. The id of a saga finds it, too.
pub(crate) async fn started_by(app: &App, key: &str) -> Result<Vec<Value>, Problem> {
    let (Some(sagas), Some(host)) = (&app.sagas, &app.host) else { return Ok(Vec::new()) };
    let mut found = Vec::new();
    for name in &host.saga_names {
        let key = key.strip_prefix(&format!("{name}:")).unwrap_or(key);
        found.extend(sagas.history(&format!("{name}:{key}")).await?.as_ref().map(with_history));
    }
    Ok(found)
}

fn unknown(id: &str) -> Problem {
    unknown_saga().detail(format!("there is no saga {id:?}. Finished sagas are removed after some time"))
}

/// A part of the list. `next` is there if more sagas match.
fn page(matching: usize, sagas: &[Summary], paused: &[PausedTopic]) -> Json<Value> {
    let mut page = json!({
        "matching": matching,
        "sagas": sagas.iter().map(summary).collect::<Vec<_>>(),
        "paused_topics": paused.iter().map(|t| json!({ "topic": t.topic, "waiting": t.waiting })).collect::<Vec<_>>(),
    });
    if let Some(last) = sagas.last().filter(|_| matching > sagas.len()) {
        page["next"] = format!("{}-{}", last.started, last.id).into();
    }
    Json(page)
}
