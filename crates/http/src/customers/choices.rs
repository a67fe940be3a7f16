//! What customers can choose, and what is left.

use std::{collections::BTreeMap, sync::Arc};

use axum::{extract::State, response::Response};
use dibs_api::campaigns::Choices;
use dibs_flow::now;

use crate::{
    App,
    wire::{
        extract::{Path, Query},
        problem::Problem,
        response::cacheable_json,
    },
};

/// `GET /v1/campaigns/{id}/choices?store=gangnam`: the same for everybody. It describes the open round, or else the next one.
pub async fn show(
    State(app): State<Arc<App>>,
    Path(id): Path<String>,
    Query(given): Query<BTreeMap<String, String>>,
) -> Result<Response, Problem> {
    let state = app.flow.partition(&id).state();
    let campaign = state.campaign(&id).ok_or_else(|| Problem::unknown_campaign(&id))?;
    let (allotment, round) =
        (&campaign.spec().allotment, campaign.spec().round_to_claim(now().max(state.now())));
    let axes = allotment.axes();
    let is_given = |axis: usize| !axes[axis].is_fact() && given.contains_key(axes[axis].name());
    let parts = allotment.choices().filter_map(|axis| Some(axis.part(Some(given.get(axis.name())?))));
    let cell = parts.sum::<Result<u32, String>>().map_err(Problem::invalid)?;
    let in_round = campaign.available(round);
    let mut shown = Choices {
        order: allotment.choices().map(|axis| axis.name().into()).collect(),
        max_quantity: allotment.max_quantity(),
        round: (round > 0).then_some(round),
        ..Choices::default()
    };
    for (index, axis) in axes.iter().enumerate().filter(|(index, axis)| !axis.is_fact() && !is_given(*index))
    {
        let is_known = |other| other == index || is_given(other);
        let left = |part: u32| campaign.available_in(round, cell + part, is_known).min(in_round);
        let (values, left): (Vec<String>, Vec<u64>) =
            axis.parts().map(|(value, part)| (value.into(), left(part))).unzip();
        let sold_out =
            values.iter().zip(&left).filter(|(_, units)| **units == 0).map(|(value, _)| value.clone());
        shown.sold_out.insert(axis.name().into(), sold_out.collect());
        shown.choices.insert(axis.name().into(), values);
        shown.remaining.insert(axis.name().into(), left);
    }
    drop(state);
    Ok(cacheable_json(&shown))
}
