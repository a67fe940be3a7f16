//! What the Live screen shows: one response for each moment of an event, and the proof after it.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex},
    time::Instant,
};

use axum::{Json, extract::State};
use dibs_api::{
    Time,
    campaigns::Lean,
    live::{Live, LiveAnswers, LiveLedger, LivePresses, Proof},
    quantities::QuantityRow,
    results::ResultsBy,
};
use dibs_audit::{
    Audit,
    limits::{Beyond, Recount},
};
use dibs_decide::{Campaign, Win};
use dibs_flow::now;
use dibs_model::{Offset, Rank, Timestamp};

use crate::{
    RouteState,
    staff::reports::audit,
    view::{self, Detail, last_win_at},
    wire::{
        extract::{Path, Query},
        problem::Problem,
    },
};

/// Ranks that are read at once. The decider waits meanwhile.
const RANKS: Rank = 10_000;

/// How far a campaign has come. It is a copy, because the decider waits while the state is locked.
struct Progress {
    started_at: Option<Timestamp>,
    last_win_at: Option<Time>,
    /// The time of the first sell-out, and the units that were won by then.
    first_sell_out: Option<(Timestamp, u64)>,
    paid: Option<u64>,
    /// Coupons that the ledger does not have yet.
    waiting: u64,
    /// Offset of the record that has decided the last win.
    last_record: Offset,
    latest_issued_at: Option<Timestamp>,
}

impl Progress {
    fn read(app: &RouteState, id: &str, now: Timestamp) -> Result<Progress, Problem> {
        let partition = app.flow.partition(id);
        let issued = partition.issuance.issued(id);
        let latest_issued_at = partition.issuance.latest_issued_at(id);

        let state = partition.state();
        let campaign = state.campaign(id).ok_or_else(|| Problem::unknown_campaign(id))?;
        let is_behind = state.next_offset() > partition.issuance.next_offset();
        Ok(Progress {
            started_at: campaign.started_at().filter(|at| *at <= now),
            last_win_at: last_win_at(campaign),
            first_sell_out: campaign.first_sell_out(now),
            paid: (campaign.spec().hold_seconds > 0).then(|| paid_units(campaign)),
            waiting: if is_behind { campaign.summary().coupons.saturating_sub(issued) } else { 0 },
            last_record: campaign.win_by_rank(campaign.ranks()).map_or(0, |win| win.decided),
            latest_issued_at,
        })
    }
}

/// The won units without the gifts of staff. A replacement counts like the coupon that it stands for.
fn paid_units(campaign: &Campaign) -> u64 {
    let is_original =
        |win: &Win<'_>| campaign.granted(win.rank).is_some_and(|granted| granted.replaces.is_none());
    let gifts = campaign.granted_wins().filter(is_original);
    let current = gifts.filter_map(|gift| campaign.win_by_rank(campaign.last_replacement(gift.rank)));
    let given: u64 = current.filter(Win::counts_as_won).map(|win| u64::from(campaign.quantity(&win))).sum();
    campaign.won_units().saturating_sub(given)
}

/// `GET /v1/campaigns/{id}/live`: the campaign with its attempts, response times, ledger backlog and latest
/// proof.
pub(crate) async fn show(
    State(app): State<Arc<RouteState>>,
    Path(id): Path<String>,
    Query(Lean { lean }): Query<Lean>,
) -> Result<Json<Live>, Problem> {
    let mut campaign = view::campaign(&app, &id, Detail { is_lean: lean, ..Detail::PUBLIC })?;
    campaign.counts = Some(app.read_campaign(&id, |campaign, now| app.counts(campaign, now))?);
    if !lean {
        campaign.calendar = Some(app.read_campaign(&id, |campaign, _| view::calendar::of(campaign.spec()))?);
    }
    let latest_round = count_latest_round(&app, &id).await?;

    let now = now();
    let progress = Progress::read(&app, &id, now)?;
    let Progress { started_at, last_win_at, first_sell_out, paid, .. } = progress;
    let attempts = started_at.zip(app.presses.as_ref()).and_then(|(at, presses)| presses.counts(&id, at));
    let ledger = describe_backlog(&app, &id, &progress).await;

    Ok(Json(Live {
        now: Time(now),
        campaign,
        latest_round,
        started_at: started_at.map(Time),
        last_win_at,
        first_sold_out_at: first_sell_out.map(|(at, _)| Time(at)),
        first_sold_out_units: first_sell_out.map(|(_, units)| units),
        paid,
        watching: app.streams.watchers(&id),
        presses: attempts.map(|counts| LivePresses {
            people: counts.people,
            repeated: counts.repeated,
            all_nodes: !app.flow.is_in_cluster(),
        }),
        answers: app.answer_times.summary(Instant::now()).map(|times| LiveAnswers {
            count: times.count,
            p50_us: times.p50.as_micros() as u64,
            p99_us: times.p99.as_micros() as u64,
        }),
        ledger,
        proof: app.proofs.latest(&proof_key(&app, &id)?),
    }))
}

/// How many coupons wait for the ledger, for how long, and why.
async fn describe_backlog(app: &RouteState, id: &str, progress: &Progress) -> LiveLedger {
    let Progress { waiting, last_record, latest_issued_at, .. } = *progress;
    let mut ledger =
        LiveLedger { waiting, latest_issued_at: latest_issued_at.map(Time), ..LiveLedger::default() };

    if waiting > 0 {
        let partition = app.flow.partition(id);
        ledger.rate = app.flow.issue_rate(partition);
        ledger.eta_ms = ledger.rate.map(|rate| partition.issuance.eta_ms(last_record, waiting, rate));
        ledger.reason = Some(app.ledger.reason(app).await);
    }
    ledger
}

async fn count_latest_round(app: &Arc<RouteState>, id: &str) -> Result<Option<QuantityRow>, Problem> {
    let (round, uses) = app.read_campaign(id, |campaign, now| {
        let begun = if campaign.spec().draft { 0 } else { campaign.spec().round_at(now) };
        (begun.min(*campaign.claimable_rounds().end()), app.uses_in_log(campaign.spec()))
    })?;
    if round == 0 {
        return Ok(None);
    }

    let id = id.to_owned();
    let query = ResultsBy { round: Some(round), ..ResultsBy::default() };
    let table = app.scan(move |app| app.count_table(&id, &query, &uses)).await;
    // A change can have removed the round meanwhile.
    Ok(table.ok().map(|table| table.total))
}

/// The latest proof of each campaign.
#[derive(Default)]
pub(crate) struct Proofs(Mutex<HashMap<(String, Offset), Proof>>);

impl Proofs {
    fn latest(&self, key: &(String, Offset)) -> Option<Proof> {
        self.0.lock().expect("no panic while locked").get(key).cloned()
    }
}

/// The id and the offset of the `create`, because the id of a deleted draft can be used again.
fn proof_key(app: &RouteState, id: &str) -> Result<(String, Offset), Problem> {
    let created = app.flow.partition(id).state().campaign(id).map(Campaign::created);
    Ok((id.to_owned(), created.ok_or_else(|| Problem::unknown_campaign(id))?))
}

/// `POST /v1/campaigns/{id}/proof`: audits the server, and counts the coupons of the campaign.
pub(crate) async fn prove(
    State(app): State<Arc<RouteState>>,
    Path(id): Path<String>,
) -> Result<Json<Proof>, Problem> {
    let key = proof_key(&app, &id)?;
    let audit = audit::run_audit(&app).await?;
    let proof = app.scan(move |app| count(app, &id, &audit)).await?;
    app.proofs.0.lock().expect("no panic while locked").insert(key, proof.clone());
    Ok(Json(proof))
}

/// Reads the wins of a campaign in steps, until `read` returns true.
pub(crate) fn read_wins(
    app: &RouteState,
    id: &str,
    mut read: impl FnMut(&Campaign, &mut dyn Iterator<Item = Win<'_>>) -> bool,
) -> Result<(), Problem> {
    let mut after = 0;
    loop {
        let state = app.flow.partition(id).state();
        let campaign = state.campaign(id).ok_or_else(|| Problem::unknown_campaign(id))?;
        let step = || campaign.wins_after(after).take(RANKS as usize);
        let end = step().last().map_or(after, |win| win.rank);
        if read(campaign, &mut step()) || end >= campaign.ranks() {
            return Ok(());
        }
        after = end;
    }
}

/// Counts the valid wins of a campaign again, without the counters that have admitted them.
#[derive(Default)]
struct WinCount {
    /// In units.
    won: u64,
    /// What was won beyond a limit that people share.
    over: u64,
    /// Wins beyond a limit of their person.
    twice: u64,
    limits: Recount,
    /// Only users with several wins need memory.
    units_of_users: HashMap<Box<str>, u32>,
}

impl WinCount {
    fn add(&mut self, campaign: &Campaign, win: &Win<'_>) {
        self.won += u64::from(campaign.quantity(win));

        // A limit of 0 is none.
        let per_user_limit = campaign.spec().per_user_limit;
        let units_of_user = self.add_to_user(campaign, win);
        let mut is_beyond_personal = per_user_limit > 0 && units_of_user > per_user_limit;

        if let Some(terms) = campaign.terms(win) {
            let Beyond { shared, personal } = self.limits.add(campaign, win, &terms);
            self.over += shared;
            is_beyond_personal |= personal;
        }
        self.twice += u64::from(is_beyond_personal);
    }

    /// Returns the units of the win's user so far.
    fn add_to_user(&mut self, campaign: &Campaign, win: &Win<'_>) -> u32 {
        let units = campaign.quantity(win);
        if campaign.wins_of(win.user).nth(1).is_none() {
            return units;
        }

        let sum = self.units_of_users.entry(win.user.into()).or_default();
        *sum += units;
        *sum
    }
}

/// Counts the valid wins of a campaign, those beyond the stock or a limit, and those beyond a limit of their
/// person.
fn count(app: &RouteState, id: &str, audit: &Audit) -> Result<Proof, Problem> {
    let mut counted = WinCount::default();
    let mut stock = 0;
    read_wins(app, id, |campaign, wins| {
        for win in wins.filter(|win| win.status.is_live()) {
            counted.add(campaign, &win);
        }
        stock = campaign.stock();
        false
    })?;

    let WinCount { won, over, twice, .. } = counted;
    Ok(Proof {
        at: Time(now()),
        won,
        stock,
        over: over.max(won.saturating_sub(stock)),
        twice,
        exact: audit.agrees(),
        records: audit.records,
        differences: audit.differences,
    })
}
