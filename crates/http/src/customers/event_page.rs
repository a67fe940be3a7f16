//! The event page, and the small status that all open pages share.

use std::sync::Arc;

use axum::{
    Extension,
    body::Body,
    extract::State,
    http::{HeaderMap, Uri},
    response::{IntoResponse, Response},
};
use data_encoding::HEXLOWER;
use dibs_console::{Event, Language, Users, cookie};
use dibs_flow::now;
use dibs_model::Timestamp;
use hyper::{
    Method, StatusCode,
    header::{self, HeaderValue},
};
use ring::rand::{SecureRandom, SystemRandom};
use serde::Deserialize;
use serde_json::{Value, json};

use super::claims::{self, ClaimRequest, claim};
use crate::{
    App,
    caller::{port::Port, user::UserSource},
    view::{self, draw, last_win_at},
    wire::{
        extract::{Path, Query},
        problem::Problem,
        response::{PERSONAL, cacheable_json},
    },
};

/// How the server knows who presses on a page.
fn page_users(app: &App) -> Users {
    match app.users {
        _ if app.is_backend_only => Users::Body,
        UserSource::Body => Users::Body,
        // A form can send the cookie of a demo, too.
        UserSource::Header(_) | UserSource::Demo => Users::Header,
        UserSource::Jwt(_) => Users::Jwt,
    }
}

/// `GET /v1/campaigns/{id}/status`: the same for everybody, so that caches can answer for the server.
pub(crate) async fn status(State(app): State<Arc<App>>, Path(id): Path<String>) -> Result<Response, Problem> {
    let mut shown = {
        let state = app.flow.partition(&id).state();
        let campaign = state.campaign(&id).ok_or_else(|| Problem::unknown_campaign(&id))?;
        let (spec, now) = (campaign.spec(), now().max(state.now()));
        // No page must count down to a round that has nothing to give.
        let (phase, is_exhausted) = (campaign.display_phase_at(now).name(), campaign.is_exhausted());
        let round = if phase == "sold_out" { spec.round_at(now) } else { spec.round_to_claim(now) };
        let mut shown = json!({
            "state": phase,
            "opens_at": view::time(spec.round_start(round)),
            "waitlist": campaign.has_waitlist_room(),
            "users": page_users(&app).name(),
        });
        if round > 0 {
            shown["round"] = view::round(spec, round);
            if is_exhausted && let Some(round) = shown["round"].as_object_mut() {
                round.retain(|name, _| name != "next_opens_at" && name != "closes_at");
            }
        }
        if spec.allotment.choices().next().is_some() {
            shown["needs_choice"] = true.into();
        }
        if let Some(draw) = draw::state(spec, campaign.summary()) {
            // The draw of the next round has not begun.
            shown["draw"] =
                if round > campaign.draw_number() && draw == "drawn" { "open" } else { draw }.into();
        }
        if let Some(at) = last_win_at(campaign).filter(|_| phase == "sold_out") {
            shown["last_win_at"] = view::time(at).into();
        }
        shown
    };
    if shown["draw"] == "drawn"
        && let Some(verification) = app.verifications.verify(app.flow.partition(&id), &id, None)
    {
        shown["draw_verification"] = verification.name().into();
    }
    // Pages set their clocks by this.
    shown["now"] = view::time(now()).into();
    Ok(cacheable_json(&shown))
}

/// The files of the page and of the button. Their names can have a version, so they are no routes.
pub(crate) async fn file(
    State(app): State<Arc<App>>,
    method: Method,
    uri: Uri,
    headers: HeaderMap,
) -> Response {
    let name = uri.path().strip_prefix('/').filter(|_| matches!(method, Method::GET | Method::HEAD));
    match name.and_then(|name| app.shop.file(name, &headers)) {
        Some(response) => response.map(Body::new),
        None => Problem::no_such_route().into_response(),
    }
}

#[derive(Deserialize)]
pub(crate) struct Options {
    lang: Option<Language>,
}

/// `GET /e/{id}`
pub(crate) async fn show(
    State(app): State<Arc<App>>,
    Path(id): Path<String>,
    Query(Options { lang }): Query<Options>,
    headers: HeaderMap,
) -> Response {
    match title(&app, &id) {
        Some(title) => {
            let event = Event { id: &id, title: &title, users: page_users(&app) };
            let mut page = app.shop.page(&event, lang, &headers).map(Body::new);
            if matches!(app.users, UserSource::Demo) && cookie::demo_user(&headers).is_none() {
                give_demo_user(page.headers_mut());
            }
            page
        }
        None => unknown(&app, &id, lang),
    }
}

/// Makes the browser a user of its own.
fn give_demo_user(headers: &mut HeaderMap) {
    let mut random = [0; 8];
    SecureRandom::fill(&SystemRandom::new(), &mut random).expect("the system has random numbers");
    let cookie = cookie::set_demo_user(&format!("demo-{}", HEXLOWER.encode(&random)));
    headers.insert(header::SET_COOKIE, cookie.try_into().expect("the cookie has only ASCII"));
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static(PERSONAL));
}

/// `POST /e/{id}`: a press in a browser without scripts. The answer is a page.
pub(crate) async fn press(
    Extension(port): Extension<Port>,
    State(app): State<Arc<App>>,
    Path(id): Path<String>,
    Query(Options { lang }): Query<Options>,
    headers: HeaderMap,
) -> Response {
    let Some(title) = title(&app, &id) else { return unknown(&app, &id, lang) };
    let event = Event { id: &id, title: &title, users: page_users(&app) };
    if event.users == Users::Body {
        return app.shop.answer(&event, lang, "not_configured", &Value::Null).map(Body::new);
    }
    // Checked here and not by the table of routes, so that people do not get a refusal in JSON.
    let reply = async {
        let caller = app.admit(port.restrict(claims::ACCESS), &headers).await?;
        claim(&app, ClaimRequest::read(&app, &id, &caller, &headers, b"{}")?).await
    };
    let (status, body) = reply.await.unwrap_or_else(claims::Reply::Problem).into_parts(&mut HeaderMap::new());
    let mut answer: Value = serde_json::from_slice(&body).unwrap_or_default();
    if let Some(opens_at) = answer["opens_at"].as_str().and_then(|text| view::parse_time(text).ok()) {
        answer["minutes"] = minutes_until(opens_at).into();
    }
    app.shop.answer(&event, lang, state(status, &answer), &answer).map(Body::new)
}

fn minutes_until(time: Timestamp) -> i64 {
    (time.0 - now().0).max(0) / 60_000 + 1
}

/// The name of the page's words for an answer.
fn state(status: StatusCode, answer: &Value) -> &str {
    match (answer["state"].as_str(), answer["verdict"].as_str()) {
        _ if answer["draw"].is_object() => "entered",
        (Some("redeemed"), _) => "won",
        (Some("expired"), _) if answer["code"].is_string() => "ended",
        (Some(state), _) => state,
        (_, Some("sold_out")) if is_partly_sold_out(&answer["limit"]) => "partly_sold_out",
        (_, Some("sold_out")) if answer["next_round"].is_number() => "round_sold_out",
        (_, Some("not_open")) => "early",
        (_, Some(verdict)) => verdict,
        _ if status == StatusCode::UNAUTHORIZED => "user_unknown",
        _ if answer["fact"].is_string() => "not_eligible",
        _ if answer["field"] == "choice" => "choice_needed",
        _ if status == StatusCode::UNPROCESSABLE_ENTITY => "invalid",
        _ => "busy",
    }
}

/// Whether another choice or a smaller quantity could still win.
fn is_partly_sold_out(limit: &Value) -> bool {
    limit["remaining"].as_u64() > Some(0)
        || limit["per"].as_array().into_iter().flatten().any(|key| key != "round")
}

fn title(app: &App, id: &str) -> Option<Box<str>> {
    let state = app.flow.partition(id).state();
    state.campaign(id).filter(|campaign| !campaign.spec().draft).map(|campaign| campaign.spec().title.clone())
}

fn unknown(app: &App, id: &str, lang: Option<Language>) -> Response {
    // Without a user, the page has no form.
    let event = Event { id, title: "Dibs", users: Users::Body };
    let mut response = app.shop.answer(&event, lang, "unknown_campaign", &Value::Null).map(Body::new);
    *response.status_mut() = StatusCode::NOT_FOUND;
    response
}
