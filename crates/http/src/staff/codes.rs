//! Imported codes of a campaign: import, list, remove.

use std::sync::Arc;

use axum::{Json, extract::State};
use bytes::Bytes;
use dibs_decide::CodeNumbers;
use dibs_flow::{ImportError, RemoveCodesError};
use dibs_model::{CampaignId, CodeSource};
use hyper::StatusCode;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::{
    App,
    caller::access::Caller,
    wire::{
        extract::{ImportBody, Path, Query},
        problem::Problem,
    },
};

/// Refuses a stock for which there are not enough codes.
pub(crate) fn check_stock(app: &App, id: &CampaignId, stock: u64) -> Result<(), Problem> {
    let imported = count(app, id);
    if imported >= stock {
        return Ok(());
    }
    Err(Problem::new(StatusCode::UNPROCESSABLE_ENTITY, "codes_missing", "There are fewer codes than coupons")
        .detail(format!("{imported} codes are imported for a stock of {stock}: import the others first"))
        .with("imported", imported))
}

/// Number of imported codes, without the removed ones.
pub(crate) fn count(app: &App, id: &CampaignId) -> u64 {
    app.flow.codes().imported(id).saturating_sub(with_numbers(app, id, CodeNumbers::removed))
}

fn with_numbers<T>(app: &App, id: &CampaignId, read: impl FnOnce(&CodeNumbers) -> T) -> T {
    let state = app.flow.partition(id.as_str()).state();
    read(state.code_numbers(id.as_str()).unwrap_or(&CodeNumbers::default()))
}

/// A text with a code on each line.
fn text_of(body: Bytes) -> Result<String, Problem> {
    let text = String::from_utf8(body.into()).map_err(|_| Problem::invalid("the codes are not UTF-8"))?;
    if text.trim().is_empty() {
        return Err(Problem::invalid("the body has no codes: send one on each line"));
    }
    Ok(text)
}

/// `POST /v1/campaigns/{id}/codes`: one code per line.
pub(crate) async fn import(
    caller: Caller,
    State(app): State<Arc<App>>,
    Path(id): Path<String>,
    ImportBody(body): ImportBody,
) -> Result<Json<Value>, Problem> {
    let id = CampaignId::new(&id).map_err(Problem::invalid)?;
    let text = text_of(body)?;
    let before = app.flow.codes().imported(&id);
    let (flow, campaign) = (app.flow.clone(), id.clone());
    let import = tokio::task::spawn_blocking(move || flow.import_codes(&campaign, text.lines()));
    match import.await.expect("importing does not panic") {
        Ok(length) => {
            app.flow.announce_codes(&id, &caller.key).await?;
            Ok(Json(json!({ "imported": length - before, "total": count(&app, &id) })))
        }
        Err(error @ ImportError::Code { .. }) => Err(Problem::invalid(error)),
        Err(error) => Err(Problem::unavailable(error)),
    }
}

#[derive(Deserialize)]
pub(crate) struct Page {
    limit: Option<usize>,
    after: Option<u32>,
}

/// `GET /v1/campaigns/{id}/codes`: how many codes are used, and a page of the others.
pub(crate) async fn list(
    State(app): State<Arc<App>>,
    Path(id): Path<String>,
    Query(page): Query<Page>,
) -> Result<Json<Value>, Problem> {
    let limit = page.limit.unwrap_or(100);
    if !(1..=10_000).contains(&limit) {
        return Err(Problem::invalid("limit must be 1 to 10000"));
    }
    let id = CampaignId::new(&id).map_err(Problem::invalid)?;
    let length = app.flow.codes().imported(&id);
    if length == 0 && app.flow.partition(id.as_str()).state().campaign(id.as_str()).is_none() {
        return Err(Problem::unknown_campaign(id.as_str()));
    }
    let (given, removed, mut numbers) = with_numbers(&app, &id, |numbers| {
        let unused = numbers.unused(page.after.unwrap_or(0), length as u32).take(limit + 1);
        (numbers.given(), numbers.removed(), unused.collect::<Vec<u32>>())
    });
    let next = (numbers.len() > limit).then(|| numbers.truncate(limit)).and(numbers.last().copied());
    let total = length.saturating_sub(removed);
    let code = |number: &u32| app.flow.codes().code_of(&id, &CodeSource::Imported, 0, *number);
    let mut body = json!({
        "total": total,
        // Winners can wait for codes that are not imported yet.
        "used": given.min(total),
        "unused": total.saturating_sub(given),
        "removed": removed,
        "codes": numbers.iter().filter_map(code).collect::<Vec<_>>(),
    });
    if let Some(next) = next {
        body["next"] = next.into();
    }
    Ok(Json(body))
}

#[derive(Deserialize)]
pub(crate) struct Removal {
    #[serde(default)]
    all: bool,
}

/// `POST /v1/campaigns/{id}/codes/remove`: one code per line, or all with `?all=true`. Codes of winners stay.
pub(crate) async fn remove(
    caller: Caller,
    State(app): State<Arc<App>>,
    Path(id): Path<String>,
    Query(Removal { all }): Query<Removal>,
    ImportBody(body): ImportBody,
) -> Result<Json<Value>, Problem> {
    let id = CampaignId::new(&id).map_err(Problem::invalid)?;
    let text = if all { None } else { Some(text_of(body)?) };
    let codes: Option<Vec<&str>> = text.as_ref().map(|text| text.lines().collect());
    match app.flow.remove_codes(&id, codes.as_deref(), &caller.key).await {
        Ok(counts) => Ok(Json(json!({ "removed": counts.removed, "used": counts.given }))),
        Err(RemoveCodesError::Command(error)) => Err(error.into()),
        Err(RemoveCodesError::Refused(verdict)) => Err(Problem::verdict(verdict)),
        Err(RemoveCodesError::Import(error)) => Err(Problem::unavailable(error)),
    }
}
