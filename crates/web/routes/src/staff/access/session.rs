//! Signs a browser in: an API key becomes a cookie, so that no script of a page can read it.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use axum::{
    Json,
    extract::State,
    http::HeaderMap,
    response::{IntoResponse, Response},
};
use dibs_api::keys::{Session, SignIn};
use dibs_console::cookie;
use hyper::header;

use super::api_keys::shown_role;
use crate::{
    RouteState,
    caller::{
        access::{Access, Caller, READ},
        session,
    },
    wire::{
        extract::{Body, parse},
        problem::Problem,
    },
};

/// How long a page waits for the record of its key's use.
const RECORD_WAIT: Duration = Duration::from_millis(500);

/// `POST /v1/session`: exchanges an API key for a cookie.
pub(crate) async fn sign_in(
    State(app): State<Arc<RouteState>>,
    headers: HeaderMap,
    Body(body): Body,
) -> Result<Response, Problem> {
    let request: SignIn = parse(&body)?;
    let mut with_key = HeaderMap::new();
    let bearer = header::HeaderValue::try_from(format!("Bearer {}", request.key.trim()));
    with_key.insert(header::AUTHORIZATION, bearer.map_err(|_| Problem::key_required())?);
    let caller = app.admit(Access::Key(READ), &with_key).await?;
    record_use(&app, &caller).await;

    let cookie = session::sign_in(&app.secret, request.key.trim(), &headers);
    Ok(([(header::SET_COOKIE, cookie)], Json(shown(&app, Some(&caller)))).into_response())
}

/// `GET /v1/session`: who is signed in. Without API keys, everybody is.
///
/// Only this route renews the cookie, because a browser takes the path of a cookie from the request.
pub(crate) async fn show(State(app): State<Arc<RouteState>>, headers: HeaderMap) -> Response {
    let caller = app.admit(Access::Key(READ), &headers).await.ok();
    if let Some(caller) = &caller {
        record_use(&app, caller).await;
    }

    let renewed = caller.as_ref().and_then(|_| session::renew(&app.secret, &headers));
    (renewed.map(|cookie| [(header::SET_COOKIE, cookie)]), Json(shown(&app, caller.as_ref()))).into_response()
}

/// `DELETE /v1/session`
pub(crate) async fn sign_out(State(app): State<Arc<RouteState>>, headers: HeaderMap) -> Response {
    ([(header::SET_COOKIE, cookie::sign_out(&headers))], Json(shown(&app, None))).into_response()
}

/// A failure is only logged, because staff need the console most while the log cannot be written.
async fn record_use(app: &RouteState, caller: &Caller) {
    if caller.key.is_empty() {
        return;
    }

    let name = caller.key.clone();
    let record = app.with_settings(move |settings| settings.record_console_use(&name));
    if let Ok(Err(problem)) = tokio::time::timeout(RECORD_WAIT, record).await {
        tracing::debug!(?problem, "the use of an API key was not recorded");
    }
}

fn shown(app: &RouteState, caller: Option<&Caller>) -> Session {
    Session {
        signed_in: caller.is_some(),
        keys_exist: app.has_keys(),
        sign_in_days: cookie::SIGN_IN_DAYS,
        role: caller.and_then(Caller::role).map(shown_role),
        api_key: caller.map(|caller| caller.key.to_string()).filter(|name| !name.is_empty()),
        reads_users: caller.map(Caller::reads_users),
        users: caller.map(|_| app.page_users()),
        has_login: caller.and(app.users.is_login().then_some(true)),
        links_only: caller.and(matches!(app.users, dibs_http::UserSource::Link).then_some(true)),
        backend_only: caller.and(app.is_backend_only().then_some(true)),
        draws_by_itself: caller.map(|_| app.host.beacon.is_some()),
        table_data_fields: caller
            .and(app.host.coupon_table.as_ref())
            .map(|table| Vec::from_iter(BTreeSet::from_iter(table.data_fields().map(str::to_owned)))),
    }
}
