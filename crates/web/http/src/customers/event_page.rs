//! The event page, and the small status that all open pages share.

use dibs_api::{
    Time,
    campaigns::{CampaignStatus, DrawState, Users},
};
use std::{future::ready, sync::Arc};

use axum::{
    Extension,
    body::Body,
    extract::State,
    http::{HeaderMap, Uri},
    response::{Html, IntoResponse, Response},
};
use data_encoding::HEXLOWER;
use dibs_console::{Event, Language, PICTURE_FILE, Shop, UNAVAILABLE_PAGE, cookie};
use dibs_decide::{Campaign, Phase, Stop};
use dibs_definition::json_of;
use dibs_flow::now;
use dibs_model::{
    Setting, Timestamp,
    allotment::{Limit, Part},
};
use hyper::{
    Method, Request, StatusCode,
    header::{self, HeaderValue},
};
use ring::rand::{SecureRandom, SystemRandom};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{entry::ClaimEntry, pictures};
use crate::{
    App,
    caller::{access::Access, port::Port, user::UserSource},
    view::{self, calendar, draw, last_win_at},
    wire::{
        arrival_waker::ArrivalWaker,
        extract::{Path, Query},
        problem::Problem,
        response::{PERSONAL, cacheable_json},
    },
};

/// `GET /v1/campaigns/{id}/status`: the same for everybody, so that caches can answer for the server.
pub async fn status(State(app): State<Arc<App>>, Path(id): Path<String>) -> Result<Response, Problem> {
    let mut shown = {
        let state = app.flow.partition(&id).state();
        let campaign = state.campaign(&id).ok_or_else(|| Problem::unknown_campaign(&id))?;
        let backend_only = app.keeps_customers_out(campaign.spec()).then_some(true);
        CampaignStatus { backend_only, ..status_of(campaign, now().max(state.now()), app.page_users()) }
    };
    shown.page_revision += app.flow.settings().page(&id).0;
    if shown.draw == Some(DrawState::Drawn) {
        shown.draw_verification = app.verifications.verify(app.flow.partition(&id), &id, None);
    }
    shown.links_only = matches!(app.users, UserSource::Link).then_some(true);
    // Pages set their clocks by this.
    shown.now = Time(now());
    Ok(cacheable_json(&shown))
}

/// Returns the public status of a campaign, which event pages poll.
fn status_of(campaign: &Campaign, now: Timestamp, users: Users) -> CampaignStatus {
    let spec = campaign.spec();
    let phase = campaign.display_phase_at(now);
    let awaited = campaign.awaited_opening(now);

    // The round that the page is about, and its opening.
    let (number, opens_at) = match (phase, awaited) {
        (Phase::Scheduled, Some(opening)) => (opening.round, opening.at),
        _ => {
            let number =
                if phase == Phase::SoldOut { spec.round_at(now) } else { campaign.round_to_show(now) };
            (number, spec.round_start(number).max(view::opening(campaign)))
        }
    };

    let mut round = view::round(campaign, number);
    if let Some(round) = &mut round {
        // No page must count down to a round that has nothing to give.
        if campaign.is_exhausted() {
            round.closes_at = None;
            round.next_opens_at = None;
        }
        if phase == Phase::SoldOut
            && let Some(opening) = awaited
        {
            round.next_opens_at = Some(Time(opening.at));
        }
    }

    CampaignStatus {
        now: Time(now),
        state: view::campaign_state(phase),
        opens_at: Time(opens_at),
        reopens_at: if phase == Phase::Scheduled { campaign.reopens_after(now).map(Time) } else { None },
        remaining: (phase != Phase::Closed).then(|| campaign.left(now.max(opens_at), number).unpaused),
        redeemable: (spec.max_redemptions > 0)
            .then(|| spec.max_redemptions.saturating_sub(campaign.redeemed())),
        pace_per_minute: spec.pace_per_minute,
        admitted: campaign.is_paced().then(|| campaign.admitted()),
        waitlist: campaign.has_waitlist_capacity()
            && campaign.after_pause(now) == now
            && !campaign.is_round_empty(campaign.spec().round_to_claim(now)),
        users,
        needs_choice: spec.allotment.choices().next().map(|_| true),
        round,
        draw: draw::state(spec, campaign.summary()).map(|draw| match draw {
            // The draw of the next round has not begun.
            DrawState::Drawn if number > campaign.draw_number() => DrawState::Open,
            draw => draw,
        }),
        draw_until: campaign.draw_end_of(number).filter(|end| now < *end).map(Time),
        draw_verification: None,
        page_revision: campaign.revision(),
        links_only: None,
        backend_only: None,
        last_win_at: if phase == Phase::SoldOut { last_win_at(campaign) } else { None },
        // A unit that returns goes to the waitlist first.
        units_may_return: (phase == Phase::SoldOut && campaign.reserved() > 0 && campaign.waiting() == 0)
            .then_some(true),
    }
}

/// The files of the page and of the button. Their names can have a version, so they are no routes.
pub async fn file(
    State(app): State<Arc<App>>,
    method: Method,
    uri: Uri,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    if !matches!(method, Method::GET | Method::HEAD) {
        return Err(Problem::no_such_route());
    }
    let name = uri.path().strip_prefix('/').ok_or_else(Problem::no_such_route)?;

    let response = match name.strip_prefix(PICTURE_FILE) {
        Some(id) => Shop::picture(id, pictures::read(&app, id).await?, &headers),
        None => app.shop.file(name, &headers).ok_or_else(Problem::no_such_route)?,
    };
    Ok(response.map(Body::new))
}

/// The query of the page.
#[derive(Deserialize)]
#[serde(transparent)]
pub struct Options(Vec<(String, String)>);

impl Options {
    /// Shops add their own locale, perhaps twice. One that the page lacks gives its default.
    fn language(&self) -> Option<Language> {
        self.0
            .iter()
            .rev()
            .filter(|(name, _)| name == "lang")
            .find_map(|(_, locale)| Language::of_locale(locale))
    }
}

/// `GET /e/{id}`
pub async fn show(
    State(app): State<Arc<App>>,
    Path(id): Path<String>,
    Query(options): Query<Options>,
    headers: HeaderMap,
) -> Response {
    if !can_render(&app, &id).await {
        return unavailable();
    }
    let lang = options.language();
    with_event(&app, &id, lang, |event| {
        let mut page = app.shop.page(event, lang, &headers).map(Body::new);
        if matches!(app.users, UserSource::Demo) && cookie::demo_user(&headers).is_none() {
            give_demo_user(page.headers_mut());
        }
        page
    })
}

/// Whether this node can show the page, or say that there is none. A stale page is good enough, because it
/// polls the status.
async fn can_render(app: &App, id: &str) -> bool {
    let is_current = app.admit(Access::Anyone, &HeaderMap::new()).await.is_ok()
        && app.flow.catch_up(Some(id)).await.is_ok();
    is_current
        || app.flow.was_replayed()
            && app.flow.partition(id).state().listing(id).is_some_and(|known| !known.spec().draft)
}

fn unavailable() -> Response {
    (StatusCode::SERVICE_UNAVAILABLE, [(header::REFRESH, "3")], Html(UNAVAILABLE_PAGE)).into_response()
}

/// Makes the browser a user of its own.
fn give_demo_user(headers: &mut HeaderMap) {
    let mut random = [0; 8];
    SecureRandom::fill(&SystemRandom::new(), &mut random).expect("the system has random numbers");
    let cookie = cookie::set_demo_user(&format!("demo-{}", HEXLOWER.encode(&random)));
    headers.insert(header::SET_COOKIE, cookie.try_into().expect("the cookie has only ASCII"));
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static(PERSONAL));
}

/// `POST /e/{id}`: a claim from the form of a browser without JavaScript. The response is the event page with
/// the result.
pub async fn press(
    Extension(port): Extension<Port>,
    Extension(arrival_waker): Extension<Arc<ArrivalWaker>>,
    State(app): State<Arc<App>>,
    Path(id): Path<String>,
    Query(options): Query<Options>,
    headers: HeaderMap,
) -> Response {
    if !can_render(&app, &id).await {
        return unavailable();
    }

    let lang = options.language();
    let show = |state: &str, answer: &Value| {
        with_event(&app, &id, lang, |event| app.shop.answer(event, lang, state, answer).map(Body::new))
    };
    // This server expects the user in the body of a claim, so a form cannot tell who claims.
    if app.page_users() == Users::Body {
        return show("not_configured", &Value::Null);
    }

    // Build the claim's request without the query, which belongs to the page.
    let mut head = Request::new(());
    *head.method_mut() = Method::POST;
    *head.headers_mut() = headers;
    // The route itself is public, so that a user who is not signed in gets a page instead of a JSON error.
    let entry = ClaimEntry::read(&app, port, Some(&arrival_waker), &id, &head, ready(Ok("{}"))).await;
    let (status, body) = entry.reply().await.into_parts(&mut HeaderMap::new());

    let mut answer: Value = serde_json::from_slice(&body).unwrap_or_default();
    // A win that fills the user's limit for good is all that they can get, so the page shows it.
    if answer["next_round"].is_null()
        && let Some(win) = answer.get_mut("win")
    {
        answer = win.take();
    }
    add_waiting_times(&app, &id, &mut answer);
    show(page_state(status, &answer), &answer)
}

/// Adds how long the customer must wait, because a page without scripts cannot count down.
fn add_waiting_times(app: &App, id: &str, answer: &mut Value) {
    if let Some(opens_at) = answer["opens_at"].as_str().and_then(|text| Time::parse(text).ok()) {
        answer["minutes"] = minutes_until(opens_at).into();
    }
    if let Some(from) = answer["valid_from"].as_str().and_then(|text| Time::parse(text).ok()) {
        answer["hours"] = ((minutes_until(from) + 59) / 60).into();
    }
    if let Some(number) = answer["queue_number"].as_u64() {
        answer["minutes"] = json!(minutes_until_turn(app, id, number));
    }
}

/// The wait of a queued win, rounded up. `None` while the pace is 0.
fn minutes_until_turn(app: &App, id: &str, queue_number: u64) -> Option<u64> {
    let state = app.flow.partition(id).state();
    let campaign = state.campaign(id)?;
    let ahead = queue_number.saturating_sub(u64::from(campaign.admitted())).max(1);
    let pace = campaign.spec().pace_per_minute.map_or(u64::MAX, u64::from);
    (pace > 0).then(|| ahead.div_ceil(pace))
}

fn minutes_until(time: Timestamp) -> i64 {
    (time.0 - now().0).max(0) / 60_000 + 1
}

/// The name of the page's words for a response.
fn page_state(status: StatusCode, answer: &Value) -> &str {
    match (answer["state"].as_str(), answer["verdict"].as_str()) {
        _ if answer["draw"].is_object() => "entered",
        _ if answer["recall_reason"].is_string() => "recalled",
        _ if answer["has_ended"] == true => "ended",
        (Some("won"), _) if answer["redemptions_stopped"] == true => "stopped",
        (Some("won"), _) if answer["not_yet_valid"] == true => "not_yet_valid",
        (Some("expired"), _) if answer["code"].is_string() => "ended",
        (Some("queued"), _) if answer["minutes"].is_null() => "queue_held",
        (Some("queued"), _) => "queued_form",
        (Some(state), _) => state,
        (_, Some("sold_out")) if is_partly_sold_out(&answer["limit"]) => "partly_sold_out",
        (_, Some("sold_out")) if answer["next_round"].is_number() => "round_sold_out",
        (_, Some("waitlisted")) if answer["draw_entry"].is_string() => "not_drawn",
        (_, Some("not_open")) => "early",
        (_, Some(verdict)) => verdict,
        _ if status == StatusCode::UNAUTHORIZED => "user_unknown",
        _ if answer["fact"].is_string() => "not_eligible",
        _ if answer["field"] == "choice" => "choice_needed",
        _ if answer["field"] == "quantity" => "invalid",
        _ if matches!(status, StatusCode::REQUEST_TIMEOUT | StatusCode::TOO_MANY_REQUESTS) => "busy",
        _ if status.is_client_error() => "rejected",
        _ => "busy",
    }
}

/// Whether another choice or a smaller quantity could still win.
fn is_partly_sold_out(limit: &Value) -> bool {
    limit["remaining"].as_u64() > Some(0)
        || limit["per"].as_array().into_iter().flatten().any(|key| key != "round" && *key != limit["period"])
}

/// Calls `show` with what the page of a campaign shows, or answers that there is none.
fn with_event(
    app: &App,
    id: &str,
    lang: Option<Language>,
    show: impl FnOnce(&Event<'_>) -> Response,
) -> Response {
    let found = {
        let state = app.flow.partition(id).state();
        let campaign = state.campaign(id).filter(|campaign| !campaign.spec().draft);
        campaign.map(|campaign| (campaign.spec().title.clone(), rules(campaign), campaign.revision()))
    };
    let Some((title, mut rules, revision)) = found else { return unknown(app, id, lang) };

    rules["page_revision"] = (revision + app.flow.settings().page(id).0).into();
    show(&Event {
        id,
        title: &title,
        users: app.page_users(),
        is_links_only: matches!(app.users, UserSource::Link),
        offer: app.offer(id),
        rules,
    })
}

/// Returns the dates and limits that the event page shows to customers, as JSON. A limit whose maximum
/// differs by value is left out.
fn rules(campaign: &Campaign) -> Value {
    let spec = campaign.spec();
    let values = spec.values();
    let json_for =
        |setting: Setting| values.get(&setting).map_or(Value::Null, |value| json_of(setting, value.clone()));
    let time = |at: Timestamp| (at != Timestamp::NEVER && at.0 > 0).then_some(Time(at));

    let limits = (0..).zip(spec.allotment.limits()).filter_map(|(index, limit)| {
        let max = limit.common_max().filter(|_| !has_other_max_ahead(campaign, index))?;
        // A win of two units adds 1 to a limit that counts wins, and 2 to one that counts units.
        let counts_wins = limit.amount(2) == 1;
        // The page can count a person's wins in a round, whatever a period of one round is called.
        let period = spec.allotment.period_key(limit).filter(|_| limit.is_per_round());
        let per = limit.per().iter().map(|key| if period == Some(key) { "round" } else { key });
        let mut shown = json!({ "per": Vec::from_iter(per), "max": max, "counts_wins": counts_wins });
        if limit.names_user() && limit.period(1) > 0 && !limit.is_per_round() {
            shown["periods"] = coming_periods(campaign, limit);
        }
        Some(shown)
    });

    let calendar = calendar::of(spec);
    json!({
        "opens_at": time(spec.opens_at.max(spec.allotment.span().opens_at)),
        "closes_at": calendar.closes_at,
        "stock": offered_units(campaign),
        "shares_stock": campaign.forecast(now()).sum_of_rows(Part::default()).is_some_and(|sum| sum > campaign.stock()),
        "daily": calendar.daily,
        "has_rounds": spec.allotment.rounds().is_some(),
        "limits": Value::from_iter(limits),
        "per_user_limit": spec.per_user_limit,
        "max_quantity": spec.allotment.max_quantity(),
        "draw_seconds": spec.draw_seconds,
        "hold_seconds": spec.hold_seconds,
        "valid_until": time(spec.validity.until),
        "valid_days": spec.validity.days,
        "valid_for_round": spec.valid_for_round,
        "claim_again_after_cancel": spec.claim_again_after_cancel,
        "max_redemptions": spec.max_redemptions,
        "counts_cancelled_reservations": !spec.has(dibs_model::Rule::CancelledReservationIsFree),
        "valid_from": time(spec.valid_from),
        "valid_zone": spec.valid_zone.as_ref().map(dibs_model::Zone::name),
        "hold_until": time(spec.hold_until),
        "unused_coupons": json_for(Setting::UnusedCoupons),
        "service_confirms": spec.service_confirms,
        "service_cancels": spec.service_cancels,
        "cancel_until": time(spec.cancel_until),
        "waitlist": spec.waitlist,
        "rounds": { "weekdays": calendar.weekdays, "except": calendar.holidays.unwrap_or_default() },
        "choice_times": json_for(Setting::ChoiceTimes),
    })
}

/// The first and the last round of the next few periods of a limit, each with the opening that follows it. A
/// page that stays open for longer lets the server decide.
fn coming_periods(campaign: &Campaign, limit: &Limit) -> Value {
    const PERIODS: usize = 8;
    let spec = campaign.spec();
    let current = limit.first_round(limit.period(spec.round_at(now()).max(1)));

    let firsts = std::iter::successors(current, |first| limit.next_round(*first));
    let periods = firsts.take(PERIODS).take_while(|first| *first <= spec.round_count()).map(|first| {
        let last = limit.next_round(first).map_or(spec.round_count(), |next| next - 1);
        json!({ "first": first, "last": last, "next": campaign.opening_after_round(last).and_then(Time::if_ever) })
    });
    periods.collect()
}

/// Whether staff have given a counter of this limit its own maximum, now or later. One without units makes no
/// promise, because it does not open.
fn has_other_max_ahead(campaign: &Campaign, index: u8) -> bool {
    let spec = campaign.spec();
    let current = spec.allotment.limits()[usize::from(index)].period(spec.round_to_claim(now()));
    campaign.adjusted_counters().any(|(counter @ (limit, period, _), _)| {
        limit == index && period >= current && campaign.max_of(counter) > 0
    })
}

/// The units that the page promises. Each view of a page asks, so this uses only cached sums.
fn offered_units(campaign: &Campaign) -> u64 {
    let allotment = &campaign.spec().allotment;
    if allotment.is_plain() {
        return campaign.stock();
    }

    // The quantity includes what a store had left when staff ended it.
    let has_ended_value = campaign.stopped_parts().any(|(_, stop)| stop == Stop::Closed);
    if has_ended_value && allotment.rounds().is_none() && !allotment.has_times() {
        return campaign.live() + campaign.left(now(), 0).all;
    }
    campaign.forecast(now()).quantity(Part::default()).unwrap_or(campaign.stock())
}

fn unknown(app: &App, id: &str, lang: Option<Language>) -> Response {
    // Without a user, the page has no form. The offer of a draft is a secret.
    let event = Event {
        id,
        title: "Dibs",
        users: Users::Body,
        is_links_only: false,
        offer: app.shop.offer("", None),
        rules: Value::Null,
    };
    let mut response = app.shop.answer(&event, lang, "unknown_campaign", &Value::Null).map(Body::new);
    *response.status_mut() = StatusCode::NOT_FOUND;
    response
}
