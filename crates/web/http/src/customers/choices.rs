//! What customers can choose, and what is left.

use std::{collections::BTreeMap, sync::Arc};

use axum::{extract::State, response::Response};
use dibs_api::{
    Time,
    campaigns::{Choices, LaterRound},
};
use dibs_decide::{Campaign, Left, Stop};
use dibs_flow::now;
use dibs_model::Timestamp;

use crate::{
    App,
    wire::{
        extract::{Path, Query},
        names::unknown_name,
        problem::Problem,
        response::cacheable_json,
    },
};

/// What one value offers.
#[derive(Default)]
struct Availability {
    left: Left,
    opens_at: Option<Time>,
    /// Whether it has yet to open, as opposed to being sold out until `opens_at`.
    is_early: bool,
    is_closed: bool,
}

impl Availability {
    /// `fixed` has a bit for each axis whose value in `combination` is chosen. The other axes can have any
    /// value.
    fn find(campaign: &Campaign, now: Timestamp, round: u32, combination: u32, fixed: u32) -> Availability {
        let spec = campaign.spec();
        let times = spec.allotment.times_with(combination, fixed);
        let has_opened = times.opens_at <= now;
        let left =
            if has_opened { campaign.offered(now, round, combination, fixed) } else { Left::default() };

        let at = if has_opened { now.max(spec.round_start(round)) } else { now };
        let is_over = spec.allotment.has_times() && spec.opening_from(times, at).is_none();
        let is_closed = is_over || campaign.stop_with(round, combination, fixed) == Some(Stop::Closed);
        if left.all > 0 || campaign.is_over(now) {
            return Availability { left, is_closed, ..Availability::default() };
        }

        let opens_at = campaign.next_units(at, combination, fixed).map(|opening| Time(opening.at));
        let is_early = opens_at.is_some() && campaign.opens_later(at, combination, fixed);
        Availability { left, opens_at, is_early, is_closed }
    }
}

/// `GET /v1/campaigns/{id}/choices?store=gangnam`: what is left of each value of each choice, in the open
/// round or else the next one. The response is the same for everybody.
pub async fn show(
    State(app): State<Arc<App>>,
    Path(id): Path<String>,
    Query(LaterRound { round }): Query<LaterRound>,
    Query(given): Query<BTreeMap<String, String>>,
) -> Result<Response, Problem> {
    let state = app.flow.partition(&id).state();
    let campaign = state.campaign(&id).ok_or_else(|| Problem::unknown_campaign(&id))?;
    let allotment = &campaign.spec().allotment;
    let accepted = Vec::from_iter(allotment.choices().map(|axis| axis.name()).chain(["round"]));
    if let Some(name) = given.keys().find(|name| !accepted.contains(&name.as_str())) {
        return Err(unknown_name(name, &accepted));
    }

    let now = now().max(state.now());
    let round = select_round(campaign, round, now)?;

    // The values in the query narrow what is shown of the other choices. An axis is a choice or a fact about
    // the user. `given_axes` has a bit for each axis that the query fixes. `combination` encodes their values
    // as one number, which is the sum of a part for each value.
    let axes = allotment.axes();
    let is_given = |axis: usize| !axes[axis].is_fact() && given.contains_key(axes[axis].name());
    let given_axes: u32 = (0..axes.len()).filter(|axis| is_given(*axis)).map(|axis| 1 << axis).sum();
    let mut combination = 0;
    for axis in allotment.choices() {
        if let Some(value) = given.get(axis.name()) {
            combination += axis.part(Some(value)).map_err(Problem::invalid)?;
        }
    }

    let mut shown = Choices {
        order: allotment.choices().map(|axis| axis.name().into()).collect(),
        max_quantity: allotment.max_quantity(),
        round: (round > 0).then_some(round),
        ..Choices::default()
    };
    for (index, axis) in axes.iter().enumerate() {
        if axis.is_fact() || is_given(index) {
            continue;
        }
        let fixed_axes = given_axes | 1 << index;
        let values = Vec::from_iter(axis.parts().map(|(value, part)| {
            (value, Availability::find(campaign, now, round, combination + part, fixed_axes))
        }));
        add_axis(&mut shown, axis.name(), &values);
    }

    drop(state);
    Ok(cacheable_json(&shown))
}

/// The round to describe. A request for a round that is over gets the current one.
fn select_round(campaign: &Campaign, requested: Option<u32>, now: Timestamp) -> Result<u32, Problem> {
    let Some(round) = requested else { return Ok(campaign.round_to_show(now)) };

    let exists =
        campaign.spec().allotment.rounds().is_some_and(|rounds| (1..=rounds.count()).contains(&round));
    if !exists {
        return Err(Problem::invalid("the campaign has no such round").field("round"));
    }
    Ok(round.max(campaign.spec().round_at(now)))
}

/// Adds the values of one choice ("axis") to the response: all of them, and those that are sold out, paused,
/// closed or yet to open.
fn add_axis(shown: &mut Choices, name: &str, values: &[(impl ToString, Availability)]) {
    let values_where = |is_listed: fn(&Availability) -> bool| {
        let listed = values.iter().filter(|(_, availability)| is_listed(availability));
        Vec::from_iter(listed.map(|(value, _)| value.to_string()))
    };

    shown.choices.insert(name.into(), values_where(|_| true));
    shown
        .remaining
        .insert(name.into(), values.iter().map(|(_, availability)| availability.left.unpaused).collect());
    shown.sold_out.insert(
        name.into(),
        values_where(|availability| availability.left.unpaused == 0 && !availability.is_early),
    );

    let paused = values_where(|availability| availability.left.unpaused == 0 && availability.left.all > 0);
    if !paused.is_empty() {
        shown.paused.insert(name.into(), paused);
    }

    let closed = values_where(|availability| availability.is_closed);
    if !closed.is_empty() {
        shown.closed.insert(name.into(), closed);
    }

    let openings = BTreeMap::from_iter(
        values.iter().filter_map(|(value, availability)| Some((value.to_string(), availability.opens_at?))),
    );
    if !openings.is_empty() {
        shown.opens_at.insert(name.into(), openings);
    }
}
