//! The texts and pictures of a campaign's page.

use std::sync::Arc;

use axum::{Json, extract::State};
use data_encoding::HEXLOWER;
use dibs_console::{Offer, media_of_picture};
use hyper::StatusCode;
use ring::digest::{SHA256, digest};
use serde_json::{Value, json};

use crate::{
    App,
    wire::{
        extract::{Body, ImportBody, Path, parse},
        problem::Problem,
    },
};

/// Largest picture. A record of a Kafka cluster has at most 1 MB, and everybody loads the picture at the opening.
pub(crate) const PICTURE_BYTES: usize = 512 * 1024;
/// Bytes of the hash that names a picture.
const ID_BYTES: usize = 16;

/// `GET /v1/campaigns/{id}/page`
pub(crate) async fn show(
    State(app): State<Arc<App>>,
    Path(id): Path<String>,
) -> Result<Json<Offer>, Problem> {
    refresh(&app, &id).await?;
    Ok(Json(app.offer(&id)))
}

/// `PUT /v1/campaigns/{id}/page`
pub(crate) async fn replace(
    State(app): State<Arc<App>>,
    Path(id): Path<String>,
    Body(body): Body,
) -> Result<Json<Offer>, Problem> {
    let offer: Offer = parse(&body)?;
    refresh(&app, &id).await?;
    let checked = offer.check(|picture| app.flow.settings().has_picture(picture));
    checked.map_err(|(field, why)| Problem::invalid(why).with("field", field))?;
    let (campaign, json) = (id.clone(), serde_json::to_vec(&offer).expect("an offer is JSON"));
    app.with_settings(move |settings| settings.set_page(&campaign, &json)).await?;
    Ok(Json(app.offer(&id)))
}

/// Refuses an unknown campaign, and waits for what other nodes have stored.
async fn refresh(app: &App, id: &str) -> Result<(), Problem> {
    app.flow.partition(id).state().campaign(id).ok_or_else(|| Problem::unknown_campaign(id))?;
    Ok(app.flow.refresh_settings().await?)
}

/// `POST /v1/pictures`. The same content gets the same id, so the copy of a campaign needs no room.
pub(crate) async fn add_picture(
    State(app): State<Arc<App>>,
    ImportBody(body): ImportBody,
) -> Result<(StatusCode, Json<Value>), Problem> {
    media_of_picture(&body)
        .ok_or_else(|| Problem::invalid("the body must be a picture in PNG, JPEG or WebP"))?;
    let id = HEXLOWER.encode(&digest(&SHA256, &body).as_ref()[..ID_BYTES]);
    let answer = json!({ "id": id });
    app.with_settings(move |settings| settings.add_picture(&id, &body)).await?;
    Ok((StatusCode::CREATED, Json(answer)))
}
