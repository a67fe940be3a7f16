//! The report of a campaign: pressed, won and used, by round and over time.

use std::{collections::BTreeMap, sync::Arc};

use axum::{Json, extract::State, response::Response};
use dibs_api::{
    Time,
    quantities::QuantityTable,
    results::{LeanResults, ResultStep, Results, ResultsBy, Tally, WinnerState},
};
use dibs_decide::{Campaign, Win};
use dibs_flow::{now, rows::Reading};
use dibs_model::{CampaignSpec, Timestamp};
use dibs_presses::Crowd;
use dibs_sheets::Workbook;

use super::{live::read_wins, presses::read_period, winners::state_of};
use crate::{
    RouteState,
    customers::presses::within,
    quantities::{sheet::QuantitySheet, table::find_axis},
    wire::{
        extract::{Path, Query},
        problem::Problem,
    },
    workbook::{self, Format, FormatOptions},
};

/// Length of a step in time. The hours of every time zone begin with a step.
const STEP_MS: i64 = 15 * 60_000;
/// Maximum number of rounds. Nobody can read a larger table.
const MAX_ROUNDS: u32 = 20_000;

fn add_to(tally: &mut Tally, state: WinnerState, units: u64, at: Option<Timestamp>) {
    *match state {
        WinnerState::Used => &mut tally.used,
        WinnerState::Unknown => tally.unknown.get_or_insert(0),
        WinnerState::Unused => &mut tally.unused,
        WinnerState::Expired => &mut tally.expired,
        WinnerState::Cancelled => &mut tally.cancelled,
        WinnerState::Queued => tally.queued.get_or_insert(0),
        WinnerState::Held => &mut tally.held,
        WinnerState::Lapsed => &mut tally.lapsed,
    } += units;
    tally.won = tally.used + tally.unknown.unwrap_or(0) + tally.unused + tally.expired + tally.cancelled;
    tally.last_win_at = tally.last_win_at.max(at.map(Time));
}

#[derive(Default)]
struct Report {
    total: Tally,
    rounds: BTreeMap<u32, Tally>,
    /// By the start of a step, in ms.
    steps: BTreeMap<i64, StepUnits>,
}

/// The units of one step in time.
#[derive(Default)]
struct StepUnits {
    won: u64,
    used: u64,
    cancelled: u64,
}

impl Report {
    /// Counts a win in the total and in its round. `reading` is what the shop's table says about its coupon.
    fn add(&mut self, campaign: &Campaign, win: &Win<'_>, reading: Reading, now: Timestamp) {
        let state = state_of(campaign, win, reading, now);
        let units = campaign.quantity(win).into();
        // A grant that brings its own unit says nothing about when the stock ran out.
        let taken_at = (!campaign.brings_own_unit(win.rank)).then(|| campaign.won_at(win));
        let is_granted = campaign.granted(win.rank).is_some();
        let is_replaced = campaign.replaced_by(win.rank).is_some();

        let add = |tally: &mut Tally| {
            add_to(tally, state, units, taken_at);
            if is_granted {
                *tally.granted.get_or_insert(0) += units;
            }
            if is_replaced {
                *tally.replaced.get_or_insert(0) += units;
            }
        };

        add(&mut self.total);
        add(self.rounds.entry(campaign.round_of(win)).or_default());

        self.add_to_steps(campaign, win, reading, state);
    }

    /// A coupon and its replacements count as one win, at the time of the first.
    fn add_to_steps(&mut self, campaign: &Campaign, win: &Win<'_>, reading: Reading, state: WinnerState) {
        let units = u64::from(campaign.quantity(win));
        let is_replacement = campaign.granted(win.rank).is_some_and(|granted| granted.replaces.is_some());
        let is_replaced = campaign.replaced_by(win.rank).is_some();

        if win.issued && !is_replacement {
            self.step_at(campaign.won_at(win)).won += units;
        }
        if let Some(at) = campaign.redemption(win.rank).map(|used| used.at).or(reading.used_at) {
            self.step_at(at).used += units;
        }
        if state == WinnerState::Cancelled && !is_replaced {
            self.step_at(first_won_at(campaign, win)).cancelled += units;
        }
    }

    fn step_at(&mut self, at: Timestamp) -> &mut StepUnits {
        self.steps.entry(at.0 - at.0.rem_euclid(STEP_MS)).or_default()
    }

    /// The results without their rounds and steps.
    fn lean(
        &self,
        campaign: &Campaign,
        axis: Option<usize>,
        quantities: QuantityTable,
        now: Timestamp,
    ) -> Results {
        Results {
            at: Time(now),
            uses_read_at: None,
            table_rows: None,
            total: self.total.clone(),
            quantities,
            rounds: Vec::new(),
            by: axis.map(|axis| campaign.spec().allotment.axes()[axis].name().into()),
            steps: Vec::new(),
        }
    }

    /// Adds what [`Report::lean`] leaves out: the number of people who tried, and the tallies by round and
    /// over time.
    fn add_details(&self, shown: &mut Results, campaign: &Campaign, crowd: Option<&Crowd>) {
        let Time(now) = shown.at;
        let spec = campaign.spec();
        let pressed = |round| crowd.map(|crowd| crowd.people.get(&round).copied().unwrap_or(0));
        // Round 0 stands for the whole campaign.
        shown.total.pressed = pressed(0);

        let last_round = spec.round_at(now.min(campaign.summary().closes_at));
        let first_round = last_round.saturating_sub(MAX_ROUNDS) + 1;
        shown.rounds = Vec::from_iter((first_round..=last_round).map(|round| Tally {
            round: Some(round),
            opens_at: Some(Time(spec.round_start(round))),
            pressed: pressed(round),
            ..self.rounds.get(&round).cloned().unwrap_or_default()
        }));

        shown.steps = Vec::from_iter(self.steps.iter().map(|(at, units)| ResultStep {
            at: Time::from_ms(*at),
            won: units.won,
            used: units.used,
            cancelled: (units.cancelled > 0).then_some(units.cancelled),
        }));
    }
}

/// The time of a win. For a replacement, it is the time of the original coupon.
fn first_won_at(campaign: &Campaign, win: &Win<'_>) -> Timestamp {
    let ranks = std::iter::successors(Some(win.rank), |rank| campaign.granted(*rank)?.replaces);
    let original = ranks.last().and_then(|rank| campaign.win_by_rank(rank));
    campaign.won_at(original.as_ref().unwrap_or(win))
}

/// `GET /v1/campaigns/{id}/results`: counts attempts, wins and redemptions. With `lean`, it leaves out the
/// details.
pub(crate) async fn show(
    State(app): State<Arc<RouteState>>,
    Path(id): Path<String>,
    Query(query): Query<ResultsBy>,
    Query(LeanResults { lean }): Query<LeanResults>,
) -> Result<Json<Results>, Problem> {
    let (spec, created) =
        app.read_campaign(&id, |campaign, _| (campaign.spec().clone(), campaign.created()))?;
    let axis = find_axis(&spec.allotment, query.by.as_deref())?;
    let crowd =
        if lean { None } else { crowd(&app, &id, &spec, app.flow.partition(&id).time_of(created)).await };
    let (uses, table_rows) = if lean { (app.uses_of(&id).await, None) } else { app.report_on(&id).await };

    app.scan(move |app| {
        let now = now();
        let quantities = app.count_table(&id, &query, &uses)?;
        let mut report = Report::default();
        read_wins(app, &id, |campaign, wins| {
            for win in wins {
                report.add(campaign, &win, uses.of(&win), now);
            }
            // Never stop early.
            false
        })?;

        app.read_campaign(&id, |campaign, _| {
            let mut results = report.lean(campaign, axis, quantities, now);
            results.uses_read_at = uses.read_at();
            results.table_rows = table_rows;
            if !lean {
                report.add_details(&mut results, campaign, crowd.as_ref());
            }
            Json(results)
        })
    })
    .await
}

/// `GET /v1/campaigns/{id}/quantities.xlsx`
pub(crate) async fn export(
    State(app): State<Arc<RouteState>>,
    Path(id): Path<String>,
    Query(query): Query<ResultsBy>,
    Query(options): Query<FormatOptions>,
) -> Result<Response, Problem> {
    let format = Format::new(&options)?;
    let sheet = QuantitySheet::count(&app, &id, query, &app.uses_of(&id).await).await?;

    let name = format!("{id}-quantities");
    let response = workbook::send(&app, &name, move |out| {
        let mut book = Workbook::new(out, sheet.titles(&format))?;
        sheet.write_rows(&mut book, &format)?;
        book.finish()?.flush()
    });
    Ok(response.await)
}

/// The number of people who have tried a campaign. `None` unless every attempt is recorded.
pub(super) async fn count_people(app: &RouteState, id: &str) -> Result<Option<u64>, Problem> {
    let (spec, created) =
        app.read_campaign(id, |campaign, _| (campaign.spec().clone(), campaign.created()))?;
    let crowd = crowd(app, id, &spec, app.flow.partition(id).time_of(created)).await;
    Ok(crowd.and_then(|crowd| crowd.people.get(&0).copied()))
}

/// The people who have pressed. `None` unless every attempt since the opening is recorded.
async fn crowd(app: &RouteState, id: &str, spec: &CampaignSpec, created: Option<Timestamp>) -> Option<Crowd> {
    // The claims of an intake topic are no attempts.
    if spec.intake.is_some() {
        return None;
    }

    let created = created?;
    let round_at = Box::new(|us| spec.round_at(Timestamp(us / 1_000)));
    let period = read_period(app, id).ok()?;
    let crowd = within(app.presses.as_ref()?.reader.crowd(id, period, round_at)).await.ok()?;
    (crowd.complete_since_us / 1_000 <= spec.opens_at.max(created).0).then_some(crowd)
}
