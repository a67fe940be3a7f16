//! API keys: create, list, revoke.

use std::sync::Arc;

use axum::{Json, extract::State};
use dibs_api::{
    Page, Time,
    keys::{self as api, ApiKeys, CreateApiKey, DISPLAY_NAME_CHARS, RevokedApiKey},
};
use dibs_flow::{KeyError, Work};
use dibs_keys::{ApiKey, Role, Token};
use dibs_model::{KeyName, Timestamp};
use hyper::StatusCode;
use serde_json::Value;

use crate::{
    RouteState,
    caller::access::ADMIN_KEY,
    wire::{
        extract::Query,
        problem::{Problem, ProblemType},
    },
    write::{Done, PreparedWrite, Write, difference, work},
};

/// `POST /v1/api-keys`: creates an API key. Only this response reveals its token.
pub(crate) async fn create(write: Arc<Write>) -> Result<PreparedWrite, Problem> {
    let request: CreateApiKey = write.body()?;
    let name = KeyName::new(&request.name).map_err(Problem::invalid)?;
    let role = parse_role(&request.role)?;
    let expires_at = request.expires_at.as_deref().map(parse_expiry).transpose()?;
    let display_name = check_display_name(request.display_name)?;

    let app = write.app.clone();
    let has_admin_key = app.admin_key().is_some();
    if has_admin_key && name.as_str() == ADMIN_KEY {
        return Err(refused(KeyError::Exists(name)));
    }
    app.flow.refresh_settings().await?;
    app.flow.settings().check_new_key(&name, role, has_admin_key).map_err(refused)?;

    // A dry run shows this key. Its token is never stored or revealed.
    let preview = ApiKey::new(
        name.clone(),
        display_name.clone(),
        role,
        &Token::random(),
        dibs_flow::now(),
        expires_at,
        &write.caller.key,
    );
    let expiry = expires_at.map(|at| difference("expires_at", Value::Null, Time(at).to_string()));
    let changes = [difference("role", Value::Null, role.name())].into_iter().chain(expiry).collect();
    let work = Work { subject: Some(name.to_string()), changes, ..work("create_key", None) };

    Ok(PreparedWrite::checked(work, Done::new(shown(&preview)), async move {
        let create = move || {
            app.flow.settings().create_key(
                name,
                display_name,
                role,
                expires_at,
                &write.caller.key,
                has_admin_key,
            )
        };
        let (key, token) = blocking(create).await?;
        Ok(Done::new(api::ApiKey { key: Some(token.reveal().into()), ..shown(&key) })
            .status(StatusCode::CREATED))
    }))
}

fn parse_role(name: &str) -> Result<Role, Problem> {
    Role::parse(name).ok_or_else(|| {
        let names: Vec<&str> = Role::ALL.iter().map(|role| role.name()).collect();
        Problem::invalid(format!("role {name:?} is none of {}", names.join(", ")))
    })
}

fn parse_expiry(text: &str) -> Result<Timestamp, Problem> {
    let at = Time::parse(text).map_err(|why| Problem::invalid(format!("expires_at: {why}")))?;
    if at <= dibs_flow::now() {
        return Err(Problem::invalid("expires_at is in the past"));
    }
    Ok(at)
}

/// An empty name counts as none.
fn check_display_name(name: Option<String>) -> Result<Option<String>, Problem> {
    if name.as_ref().is_some_and(|name| name.chars().count() > DISPLAY_NAME_CHARS) {
        let detail = format!("display_name can have at most {DISPLAY_NAME_CHARS} characters");
        return Err(Problem::invalid(detail).field("display_name"));
    }
    Ok(name.filter(|name| !name.is_empty()))
}

pub(crate) type PageOfKeys = Page<String, 0>;

/// `GET /v1/api-keys`: a page of the API keys, ordered by name. The key of `--admin-key` comes first.
pub(crate) async fn list(
    State(app): State<Arc<RouteState>>,
    Query(page): Query<PageOfKeys>,
) -> Result<Json<ApiKeys>, Problem> {
    let lists_admin_key = app.admin_key().is_some() && page.after.is_none();
    let admin_key = lists_admin_key.then(|| api::ApiKey {
        name: ADMIN_KEY.into(),
        role: api::Role::Admin,
        key: None,
        created_at: None,
        created_by: None,
        expires_at: None,
        display_name: None,
        console_used_at: None,
    });
    let stored = app.flow.settings().keys();
    let stored = stored.iter().filter(|key| Some(key.name.as_str()) > page.after.as_deref()).map(shown);

    // The cursor is the name of the last listed key. The admin key, which alone has no `created_at`, is first
    // regardless of its name. So its cursor is `-`, which sorts before every valid name.
    let cursor = |last: &api::ApiKey| if last.created_at.is_some() { last.name.clone() } else { "-".into() };
    let (mut api_keys, next) =
        page.take(admin_key.into_iter().chain(stored), cursor).map_err(Problem::invalid)?;

    for key in &mut api_keys {
        key.console_used_at = app.flow.settings().console_used_at(&key.name).map(Time);
    }
    Ok(Json(ApiKeys { api_keys, next }))
}

/// `DELETE /v1/api-keys/{name}`
pub(crate) async fn revoke(write: Arc<Write>) -> Result<PreparedWrite, Problem> {
    let name = KeyName::new(&write.variable).map_err(Problem::invalid)?;
    let app = write.app.clone();
    let has_admin_key = app.admin_key().is_some();
    app.flow.refresh_settings().await?;
    app.flow.settings().check_revocation(&name, has_admin_key).map_err(refused)?;

    let key = app.flow.settings().keys().into_iter().find(|key| key.name == name);
    let changes = key.map(|key| difference("role", key.role.name(), Value::Null)).into_iter().collect();
    let work = Work { subject: Some(name.to_string()), changes, ..work("revoke_key", None) };

    let [preview, answer] =
        [false, true].map(|revoked| Done::new(RevokedApiKey { name: name.to_string(), revoked }));
    Ok(PreparedWrite::checked(work, preview, async move {
        blocking(move || app.flow.settings().revoke_key(&name, has_admin_key)).await.map(|()| answer)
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
        KeyError::Exists(_) => Problem::new(ProblemType::KeyExists),
        KeyError::Unknown(_) => Problem::new(ProblemType::UnknownKey),
        KeyError::NoAdmin => Problem::new(ProblemType::NoAdminKey),
        KeyError::Log(why) => return Problem::unavailable(why),
    };
    problem.detail(error)
}

fn shown(key: &ApiKey) -> api::ApiKey {
    api::ApiKey {
        name: key.name.to_string(),
        role: shown_role(key.role),
        key: None,
        created_at: Some(Time(key.created_at())),
        created_by: Some(key.created_by.to_string()),
        expires_at: key.expires_at().map(Time),
        display_name: key.display_name.clone(),
        console_used_at: None,
    }
}

pub(super) fn shown_role(role: Role) -> api::Role {
    match role {
        Role::Viewer => api::Role::Viewer,
        Role::Till => api::Role::Till,
        Role::Service => api::Role::Service,
        Role::Backend => api::Role::Backend,
        Role::Support => api::Role::Support,
        Role::Operator => api::Role::Operator,
        Role::Admin => api::Role::Admin,
    }
}
