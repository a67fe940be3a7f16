//! API keys: create, list, revoke.

use std::sync::Arc;

use axum::{Json, extract::State};
use dibs_flow::{KeyError, Work};
use dibs_keys::{ApiKey, Role, Token};
use dibs_model::KeyName;
use hyper::StatusCode;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::{
    App,
    caller::access::ADMIN_KEY,
    view,
    wire::problem::Problem,
    write::{Done, Plan, Write, difference, work},
};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Create {
    name: String,
    role: String,
    expires_at: Option<String>,
}

/// `POST /v1/api-keys`
pub(crate) async fn create(write: Arc<Write>) -> Result<Plan, Problem> {
    let (request, app): (Create, _) = (write.body()?, write.app.clone());
    let name = KeyName::new(&request.name).map_err(Problem::invalid)?;
    let role = Role::parse(&request.role).ok_or_else(|| {
        let names: Vec<&str> = Role::ALL.iter().map(|r| r.name()).collect();
        Problem::invalid(format!("role {:?} is none of {}", request.role, names.join(", ")))
    })?;
    let expires_at = request.expires_at.as_deref().map(view::parse_time).transpose();
    let expires_at = expires_at.map_err(|e| Problem::invalid(format!("expires_at: {e}")))?;
    if expires_at.is_some_and(|t| t <= dibs_flow::now()) {
        return Err(Problem::invalid("expires_at is in the past"));
    }
    let configured = app.admin_key().is_some();
    if configured && name.as_str() == ADMIN_KEY {
        return Err(refused(KeyError::Exists(name)));
    }
    app.flow.refresh_settings().await?;
    app.flow.settings().check_new_key(&name, role, configured).map_err(refused)?;
    let planned =
        ApiKey::new(name.clone(), role, &Token::random(), dibs_flow::now(), expires_at, &write.caller.key);
    let expiry = expires_at.map(|at| difference("expires_at", Value::Null, view::time(at)));
    let changes = [difference("role", Value::Null, role.name())].into_iter().chain(expiry).collect();
    let work = Work { subject: Some(name.to_string()), changes, ..work("create_key", None) };
    Ok(Plan::checked(work, Done::new(shown(&planned)), async move {
        let create =
            move || app.flow.settings().create_key(name, role, expires_at, &write.caller.key, configured);
        let (key, token) = blocking(create).await?;
        let mut shown = shown(&key);
        shown["key"] = token.reveal().into();
        Ok(Done::new(shown).status(StatusCode::CREATED))
    }))
}

/// `GET /v1/api-keys`
pub(crate) async fn list(State(app): State<Arc<App>>) -> Json<Value> {
    let configured = app.admin_key().map(|_| json!({ "name": ADMIN_KEY, "role": Role::Admin.name() }));
    let keys = app.flow.settings().keys();
    let all: Vec<Value> = configured.into_iter().chain(keys.iter().map(shown)).collect();
    Json(json!({ "api_keys": all }))
}

/// `DELETE /v1/api-keys/{name}`
pub(crate) async fn revoke(write: Arc<Write>) -> Result<Plan, Problem> {
    let (name, app) = (KeyName::new(&write.variable).map_err(Problem::invalid)?, write.app.clone());
    let configured = app.admin_key().is_some();
    app.flow.refresh_settings().await?;
    app.flow.settings().check_revocation(&name, configured).map_err(refused)?;
    let key = app.flow.settings().keys().into_iter().find(|key| key.name == name);
    let changes = key.map(|key| difference("role", key.role.name(), Value::Null)).into_iter().collect();
    let work = Work { subject: Some(name.to_string()), changes, ..work("revoke_key", None) };
    let [preview, answer] =
        [false, true].map(|revoked| Done::new(json!({ "name": name.as_str(), "revoked": revoked })));
    Ok(Plan::checked(work, preview, async move {
        blocking(move || app.flow.settings().revoke_key(&name, configured)).await.map(|()| answer)
    }))
}

/// Runs something that waits for the disk.
async fn blocking<T: Send + 'static>(
    change: impl FnOnce() -> Result<T, KeyError> + Send + 'static,
) -> Result<T, Problem> {
    tokio::task::spawn_blocking(change).await.expect("changing keys does not panic").map_err(refused)
}

fn refused(error: KeyError) -> Problem {
    let problem = match error {
        KeyError::Exists(_) => {
            Problem::new(StatusCode::CONFLICT, "key_exists", "An API key of this name exists")
        }
        KeyError::Unknown(_) => {
            Problem::new(StatusCode::NOT_FOUND, "unknown_key", "There is no such API key")
        }
        KeyError::NoAdmin => {
            Problem::new(StatusCode::CONFLICT, "no_admin_key", "No key would have the role admin")
        }
        KeyError::Log(why) => return Problem::unavailable(why),
    };
    problem.detail(error)
}

fn shown(key: &ApiKey) -> Value {
    let mut shown = json!({
        "name": key.name.as_str(),
        "role": key.role.name(),
        "created_at": view::time(key.created_at()),
        "created_by": &*key.created_by,
    });
    if let Some(expires_at) = key.expires_at() {
        shown["expires_at"] = view::time(expires_at).into();
    }
    shown
}
