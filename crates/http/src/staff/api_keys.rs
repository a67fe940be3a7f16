//! API keys: create, list, revoke.

use std::sync::Arc;

use axum::{Json, extract::State};
use dibs_flow::KeyError;
use dibs_keys::{ApiKey, Role};
use dibs_model::KeyName;
use hyper::StatusCode;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::{
    App,
    caller::access::{ADMIN_KEY, Caller},
    view,
    wire::{
        extract::{Body, Path, parse},
        problem::Problem,
    },
};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Create {
    name: String,
    role: String,
    expires_at: Option<String>,
}

/// `POST /v1/api-keys`
pub(crate) async fn create(
    caller: Caller,
    State(app): State<Arc<App>>,
    Body(body): Body,
) -> Result<(StatusCode, Json<Value>), Problem> {
    let request: Create = parse(&body)?;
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
    let created =
        blocking(move || app.flow.settings().create_key(name, role, expires_at, &caller.key, configured));
    let (key, token) = created.await?;
    let mut shown = shown(&key);
    shown["key"] = token.reveal().into();
    Ok((StatusCode::CREATED, Json(shown)))
}

/// `GET /v1/api-keys`
pub(crate) async fn list(State(app): State<Arc<App>>) -> Json<Value> {
    let configured = app.admin_key().map(|_| json!({ "name": ADMIN_KEY, "role": Role::Admin.name() }));
    let keys = app.flow.settings().keys();
    let all: Vec<Value> = configured.into_iter().chain(keys.iter().map(shown)).collect();
    Json(json!({ "api_keys": all }))
}

/// `DELETE /v1/api-keys/{name}`
pub(crate) async fn revoke(
    State(app): State<Arc<App>>,
    Path(name): Path<String>,
) -> Result<Json<Value>, Problem> {
    let name = KeyName::new(&name).map_err(Problem::invalid)?;
    let body = json!({ "name": name.as_str(), "revoked": true });
    blocking(move || app.flow.settings().revoke_key(&name, app.admin_key().is_some())).await?;
    Ok(Json(body))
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
