//! The report of a campaign: pressed, won and used, by round, by choice and over time.

use std::{collections::BTreeMap, sync::Arc};

use axum::{Json, extract::State};
use dibs_decide::{Campaign, Win};
use dibs_flow::now;
use dibs_model::{CampaignSpec, Timestamp, allotment::Limit};
use dibs_presses::Crowd;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{live::read_wins, winners::Outcome};
use crate::{
    App,
    customers::presses::within,
    view,
    wire::{
        extract::{Path, Query},
        problem::Problem,
    },
};

/// Length of a step in time. The hours of every time zone begin with a step.
const STEP_MS: i64 = 15 * 60_000;
/// Most pairs of a round and a value. Nobody can read a larger table.
const CELLS: usize = 20_000;

/// Units, by what has become of them. `won` is the sum of the next four.
#[derive(Default, Serialize)]
struct Tally {
    won: u64,
    used: u64,
    unused: u64,
    expired: u64,
    cancelled: u64,
    held: u64,
    lapsed: u64,
    #[serde(skip)]
    last_win: Option<Timestamp>,
}

impl Tally {
    fn add(&mut self, outcome: Outcome, units: u64, at: Timestamp) {
        *match outcome {
            Outcome::Used => &mut self.used,
            Outcome::Unused => &mut self.unused,
            Outcome::Expired => &mut self.expired,
            Outcome::Cancelled => &mut self.cancelled,
            Outcome::Held => &mut self.held,
            Outcome::Lapsed => &mut self.lapsed,
        } += units;
        self.won = self.used + self.unused + self.expired + self.cancelled;
        self.last_win = self.last_win.max(Some(at));
    }

    /// The tally and further fields as one object, without those that are `null`.
    fn with(&self, fields: Value) -> Value {
        let mut shown = json!(self);
        shown["last_win_at"] = self.last_win.map(view::time).into();
        if let (Some(all), Value::Object(fields)) = (shown.as_object_mut(), fields) {
            all.extend(fields);
            all.retain(|_, value| !value.is_null());
        }
        shown
    }
}

#[derive(Default)]
struct Report {
    total: Tally,
    rounds: BTreeMap<u32, Tally>,
    /// By the index of a value.
    values: BTreeMap<u32, Tally>,
    /// By round and value. It stops growing above [`CELLS`].
    cells: BTreeMap<(u32, u32), Tally>,
    /// Units that were won and used, by the start of their step.
    steps: BTreeMap<i64, [u64; 2]>,
}

impl Report {
    fn add(&mut self, campaign: &Campaign, win: &Win<'_>, axis: Option<usize>, now: Timestamp) {
        let (outcome, units, at) =
            (Outcome::of(campaign, win, now), campaign.quantity(win).into(), campaign.won_at(win));
        let round = campaign.round_of(win);
        self.total.add(outcome, units, at);
        self.rounds.entry(round).or_default().add(outcome, units, at);
        if let Some(value) = axis.and_then(|axis| campaign.value_of(win, axis)) {
            self.values.entry(value).or_default().add(outcome, units, at);
            if self.cells.len() <= CELLS {
                self.cells.entry((round, value)).or_default().add(outcome, units, at);
            }
        }
        let times = [win.issued.then_some(at), campaign.redemption(win.rank).map(|used| used.at)];
        for (kind, at) in times.into_iter().enumerate().filter_map(|(kind, at)| Some((kind, at?))) {
            self.steps.entry(at.0 - at.0.rem_euclid(STEP_MS)).or_default()[kind] += units;
        }
    }

    fn shown(
        &self,
        campaign: &Campaign,
        axis: Option<usize>,
        crowd: Option<&Crowd>,
        now: Timestamp,
    ) -> Value {
        let (spec, none) = (campaign.spec(), Tally::default());
        let pressed = |round| crowd.map(|crowd| crowd.people.get(&round).copied().unwrap_or(0));
        let last_round = spec.round_at(now.min(campaign.summary().closes_at));
        let rounds = (last_round.saturating_sub(CELLS as u32) + 1..=last_round).map(|round| {
            let (opens_at, capacity) = (view::time(spec.round_start(round)), capacity(campaign, round, None));
            let fields = json!({ "round": round, "opens_at": opens_at, "capacity": capacity, "pressed": pressed(round) });
            self.rounds.get(&round).unwrap_or(&none).with(fields)
        });
        let step = |(at, [won, used]): (&i64, &[u64; 2])| json!({ "at": view::time(Timestamp(*at)), "won": won, "used": used });
        let mut shown = json!({
            "at": view::time(now),
            "total": self.total.with(json!({ "capacity": campaign.stock(), "pressed": pressed(0) })),
            "rounds": Value::from_iter(rounds),
            "steps": Value::from_iter(self.steps.iter().map(step)),
        });
        let Some(axis) = axis else { return shown };
        let (name, values) =
            (spec.allotment.axes()[axis].name(), || (0..).zip(spec.allotment.axes()[axis].parts()));
        shown["by"] = name.into();
        let of_value =
            |(index, (value, _))| self.values.get(&index).unwrap_or(&none).with(json!({ "value": value }));
        shown["values"] = values().map(of_value).collect();
        let rounds = u32::from(spec.allotment.rounds().is_some())..=last_round;
        if rounds.clone().count() * values().count() <= CELLS {
            let cells = rounds.flat_map(|round| values().map(move |value| (round, value)));
            let cell = |(round, (index, (value, part)))| {
                let capacity = capacity(campaign, round, Some((axis, part)));
                let fields =
                    json!({ "round": (round > 0).then_some(round), "value": value, "capacity": capacity });
                self.cells.get(&(round, index)).unwrap_or(&none).with(fields)
            };
            shown["cells"] = cells.map(cell).collect();
        }
        shown
    }
}

/// The maximum of the limit that counts exactly by this round and this value of an axis. `None` without such a limit.
fn capacity(campaign: &Campaign, round: u32, value: Option<(usize, u32)>) -> Option<u64> {
    let counts_so = |limit: &Limit| {
        let has_round = limit.per().iter().any(|key| key == "round");
        !limit.is_personal() && has_round == (round > 0) && limit.axes().eq(value.map(|(axis, _)| axis))
    };
    let (index, limit) = (0..).zip(campaign.spec().allotment.limits()).find(|(_, limit)| counts_so(limit))?;
    let (slot, cell) = (limit.slot(round), value.map_or(0, |(_, part)| part));
    Some(u64::from(limit.max(slot, cell)) + campaign.restocked_for((index, slot, cell)))
}

#[derive(Deserialize)]
pub(crate) struct Options {
    /// Name of a choice. The default is the first one.
    by: Option<String>,
}

/// `GET /v1/campaigns/{id}/results`
pub(crate) async fn show(
    State(app): State<Arc<App>>,
    Path(id): Path<String>,
    Query(Options { by }): Query<Options>,
) -> Result<Json<Value>, Problem> {
    let (spec, created) = {
        let state = app.flow.partition(&id).state();
        let campaign = state.campaign(&id).ok_or_else(|| Problem::unknown_campaign(&id))?;
        (campaign.spec().clone(), campaign.created())
    };
    let axis = spec
        .allotment
        .axes()
        .iter()
        .position(|axis| by.as_ref().map_or(!axis.is_fact(), |name| axis.name() == name));
    if axis.is_none() && by.is_some() {
        return Err(Problem::invalid("by must be the name of a choice of the campaign"));
    }
    let crowd = crowd(&app, &id, &spec, app.flow.partition(&id).time_of(created)).await;
    let count = move || {
        let (now, mut report) = (now(), Report::default());
        read_wins(&app, &id, |campaign, wins| {
            wins.for_each(|win| report.add(campaign, &win, axis, now));
            false
        })?;
        let state = app.flow.partition(&id).state();
        let campaign = state.campaign(&id).ok_or_else(|| Problem::unknown_campaign(&id))?;
        Ok(Json(report.shown(campaign, axis, crowd.as_ref(), now)))
    };
    tokio::task::spawn_blocking(count).await.expect("counting does not panic")
}

/// The people who have pressed. `None` unless every press since the opening is recorded.
async fn crowd(app: &App, id: &str, spec: &CampaignSpec, created: Option<Timestamp>) -> Option<Crowd> {
    // The claims of an intake topic are no presses.
    let created = created.filter(|_| spec.intake.is_none())?;
    let round_at = Box::new(|us| spec.round_at(Timestamp(us / 1_000)));
    let crowd = within(app.presses.as_ref()?.reader.crowd(id, created.0 * 1_000, round_at)).await.ok()?;
    (crowd.complete_since_us / 1_000 <= spec.opens_at.max(created).0).then_some(crowd)
}
