//! What customers can choose, and what is left.

use std::{collections::BTreeMap, sync::Arc};

use axum::{extract::State, response::Response};
use dibs_api::campaigns::{Choices, LaterRound};
use dibs_decide::Left;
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
    Query(LaterRound { round }): Query<LaterRound>,
    Query(given): Query<BTreeMap<String, String>>,
) -> Result<Response, Problem> {
    let state = app.flow.partition(&id).state();
    let campaign = state.campaign(&id).ok_or_else(|| Problem::unknown_campaign(&id))?;
    let (allotment, now) = (&campaign.spec().allotment, now().max(state.now()));
    let round = match (round, allotment.rounds()) {
        (Some(round), Some(rounds)) if (1..=rounds.count()).contains(&round) => {
            round.max(campaign.spec().round_at(now))
        }
        (Some(_), _) => return Err(Problem::invalid("the campaign has no such round").field("round")),
        (None, _) => campaign.round_to_show(now),
    };
    let axes = allotment.axes();
    let is_given = |axis: usize| !axes[axis].is_fact() && given.contains_key(axes[axis].name());
    let parts = allotment.choices().filter_map(|axis| Some(axis.part(Some(given.get(axis.name())?))));
    let cell = parts.sum::<Result<u32, String>>().map_err(Problem::invalid)?;
    let fixed: u32 = (0..axes.len()).filter(|axis| is_given(*axis)).map(|axis| 1 << axis).sum();
    let mut shown = Choices {
        order: allotment.choices().map(|axis| axis.name().into()).collect(),
        max_quantity: allotment.max_quantity(),
        round: (round > 0).then_some(round),
        ..Choices::default()
    };
    for (index, axis) in axes.iter().enumerate().filter(|(index, axis)| !axis.is_fact() && !is_given(*index))
    {
        let (name, left) =
            (axis.name(), |part: u32| campaign.offered(now, round, cell + part, fixed | 1 << index));
        let left: Vec<(&str, Left)> = axis.parts().map(|(value, part)| (value, left(part))).collect();
        let values = |is_listed: fn(&Left) -> bool| {
            Vec::from_iter(
                left.iter().filter(|(_, left)| is_listed(left)).map(|(value, _)| value.to_string()),
            )
        };
        let paused = values(|left| left.unpaused == 0 && left.all > 0);
        shown.paused.extend((!paused.is_empty()).then(|| (name.into(), paused)));
        shown.sold_out.insert(name.into(), values(|left| left.unpaused == 0));
        shown.choices.insert(name.into(), values(|_| true));
        shown.remaining.insert(name.into(), left.iter().map(|(_, left)| left.unpaused).collect());
    }
    drop(state);
    Ok(cacheable_json(&shown))
}
