//! The response to a claim. The common ones cost less than a general response, because a rush has so many.

use std::sync::LazyLock;

use axum::http::HeaderMap;
use bytes::Bytes;
use dibs_api::claims::{Waiting, values_of};
use dibs_model::Verdict;
use hyper::{StatusCode, header};

use crate::{
    App,
    view::draw,
    wire::{
        problem::{PROBLEM_JSON, Problem},
        response::{JSON, Plain, assemble_response, to_json},
    },
};

/// Body of the sold-out response. A static needs no reference count, which all cores would write.
static SOLD_OUT: LazyLock<Vec<u8>> = LazyLock::new(|| Problem::verdict(Verdict::SoldOut).body());

/// The response to a claim.
pub(crate) enum Reply {
    /// Most responses of a rush. It needs no allocation.
    SoldOut,
    /// The body of a refusal by a limit.
    Shortage(Vec<u8>),
    Json(StatusCode, Vec<u8>),
    Problem(Problem),
}

impl Reply {
    /// Adds the headers of the response. Returns its status and its body.
    pub(crate) fn into_parts(self, headers: &mut HeaderMap) -> (StatusCode, Bytes) {
        let (status, media, body) = match self {
            Reply::SoldOut => (StatusCode::CONFLICT, PROBLEM_JSON, Bytes::from_static(&SOLD_OUT)),
            Reply::Shortage(body) => (StatusCode::CONFLICT, PROBLEM_JSON, body.into()),
            Reply::Json(status, body) => (status, JSON, body.into()),
            Reply::Problem(problem) => return problem.into_parts(headers),
        };
        headers.insert(header::CONTENT_TYPE, media);
        (status, body)
    }

    pub(crate) fn response(self) -> Plain {
        assemble_response(|headers| self.into_parts(headers))
    }
}

/// The body for a user who is on the waitlist, or has entered the draw.
pub(super) fn waiting_json(app: &App, id: &str, user: &str, position: u64) -> Vec<u8> {
    let mut waiting = Waiting {
        verdict: "waitlisted",
        campaign: id.into(),
        user: user.into(),
        position,
        round: None,
        choice: None,
        quantity: None,
        draw: None,
        draw_entry: None,
    };
    let state = app.flow.partition(id).state();
    let Some(campaign) = state.campaign(id) else { return to_json(&waiting) };

    if let Some(params) = campaign.awaited_params(user) {
        waiting.round = Some(campaign.round()).filter(|round| *round > 0);
        waiting.choice = values_of(&params.choice);
        waiting.quantity = Some(params.quantity);
    }

    // A user who came too late for the draw has no entry, and only waits.
    waiting.draw_entry = campaign.draw_entry(user);
    if waiting.draw_entry.is_some() && campaign.awaits_draw() {
        waiting.draw = draw::shown(campaign, campaign.draw_number());
    }
    to_json(&waiting)
}
