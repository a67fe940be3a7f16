//! Sagas: list, show, and the commands of operators.

use std::sync::Arc;

use axum::{Json, extract::State};
use dibs_saga::{Action, Cursor, Filter, PausedTopic, SagaState, Summary};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::{
    App,
    caller::access::Caller,
    shop::sagas::{sagas, unknown_saga},
    view::saga::{summary, with_history},
    wire::{
        extract::{Body, Path, Query, parse},
        problem::Problem,
    },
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
    #[serde(default)]
    dry_run: bool,
    #[serde(flatten)]
    selection: Option<Value>,
}

/// `POST /v1/sagas`
pub(crate) async fn act(
    caller: Caller,
    State(app): State<Arc<App>>,
    Body(body): Body,
) -> Result<Json<Value>, Problem> {
    let command: Command = parse(&body)?;
    let selection: Selection = serde_json::from_value(command.selection.unwrap_or_else(|| json!({})))
        .map_err(|e| Problem::invalid(format!("the body: {e}")))?;
    let (filter, after, limit) = selection.read()?;
    if let ("pause" | "resume", Some(topic)) = (&*command.action, &command.topic) {
        let sagas = sagas(&app)?;
        sagas.pause(topic, command.action == "pause").await?;
        return Ok(page(0, &[], &sagas.list(&filter, None, 1).await?.paused));
    }
    let action = Action::ALL.into_iter().find(|action| action.name() == command.action).ok_or_else(|| {
        Problem::invalid("action must be retry, skip, done or compensate, or pause or resume with a topic")
    })?;
    let acted = match command.id {
        Some(id) if command.dry_run => {
            let found = sagas(&app)?.history(&id).await?.ok_or_else(|| unknown(&id))?.summary;
            let applies = action.applies_to(found.state);
            return Ok(page(applies.into(), if applies { std::slice::from_ref(&found) } else { &[] }, &[]));
        }
        Some(id) => sagas(&app)?.act(action, &id, &caller.key).await?.ok_or_else(|| unknown(&id))?,
        None => {
            let sagas = sagas(&app)?;
            sagas.act_on_all(action, &filter, after.as_ref(), limit, &caller.key, command.dry_run).await?
        }
    };
    if !command.dry_run {
        let mut details = json!({ "count": acted.sagas.len() });
        if let [one] = &*acted.sagas {
            details["subject"] = one.id.as_str().into();
        }
        app.actions.add(&caller, &format!("{}_saga", action.name()), details);
    }
    Ok(page(acted.matching, &acted.sagas, &[]))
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
