//! What a log may lack after a restore, and the receipts that prove lost wins.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use axum::{Json, extract::State};
use dibs_api::{
    Page, Time,
    campaigns::Resume,
    operations::{
        self as api, LostReceipts, ReceiptOutcomes, Recovery, RecoveryStep, TakeOver, UnsettledCampaign,
    },
};
use dibs_decide::Status;
use dibs_flow::Partition;
use dibs_model::Timestamp;
use dibs_takeover::{
    CheckedReceipt, ReceiptOutcome, Unsettled, awaits_count, record_count, take_back_receipts, unsettled,
};
use tokio::time::timeout;

use crate::{
    RouteState,
    wire::{
        extract::Query,
        problem::{Problem, ProblemType},
    },
    write::{Done, PreparedWrite, Write, work},
};

/// Longest wait for an issuer that is just starting.
const LEDGER_WAIT: Duration = Duration::from_secs(3);

pub(crate) type PageOfUnsettled = Page<String, 0>;

/// `GET /v1/take-over`: the restores of this log, and a page of the campaigns that may still lack wins.
pub(crate) async fn show(
    State(app): State<Arc<RouteState>>,
    Query(page): Query<PageOfUnsettled>,
) -> Result<Json<TakeOver>, Problem> {
    let mut all = unsettled(&app.flow);
    all.retain(|campaign| Some(campaign.id.as_str()) > page.after.as_deref());
    all.sort_by(|left, right| left.id.cmp(&right.id));
    let all = all.into_iter().map(|campaign| shown_campaign(&app, campaign));
    let (campaigns, next) = page.take(all, |last| last.id.clone()).map_err(Problem::invalid)?;

    let partitions = app.flow.partitions().iter().map(|partition| &**partition);
    let restored =
        Vec::from_iter(partitions.filter(|partition| partition.state().restores().next_back().is_some()));
    // `restore_of` counts back from the latest restore. The response lists the earlier ones oldest first.
    let latest = restore_of(&restored, 0);
    let mut earlier = Vec::from_iter((1..).map_while(|back| restore_of(&restored, back)));
    earlier.reverse();

    let first_gap = earlier.first().or(latest.as_ref()).map(|restore| restore.complete_until);
    let intake_topics = first_gap.map(|since| find_intake_topics(&app, since.0)).unwrap_or_default();

    Ok(Json(TakeOver {
        intake_topics: Some(intake_topics).filter(|topics| !topics.is_empty()),
        earlier: Some(earlier).filter(|earlier| !earlier.is_empty()),
        restored_at: latest.as_ref().map(|restore| restore.restored_at),
        complete_until: latest.as_ref().map(|restore| restore.complete_until),
        ledger_compared: latest
            .is_some()
            .then(|| restored.iter().all(|partition| partition.issuance.has_started())),
        awaits_count: awaits_count(&app.flow),
        campaigns,
        next,
    }))
}

/// The intake topics that campaigns can have read since a time. A log on disk has none to report, because its
/// topics and positions are restored with it.
fn find_intake_topics(app: &RouteState, since: Timestamp) -> Vec<String> {
    if !app.flow.is_in_cluster() {
        return Vec::new();
    }
    let mut topics = BTreeSet::new();
    for partition in app.flow.partitions() {
        let state = partition.state();
        let open = state.with_intake().filter(|campaign| campaign.summary().closes_at > since);
        topics.extend(open.filter_map(|campaign| Some(campaign.spec().intake.as_ref()?.topic.to_string())));
    }
    topics.into_iter().collect()
}

fn shown_campaign(app: &RouteState, campaign: Unsettled) -> UnsettledCampaign {
    let Unsettled { id, waits, may_be_missing, withheld, missing_codes } = campaign;
    let state = app.flow.partition(id.as_str()).state();
    let paused_by_staff =
        state.campaign(id.as_str()).is_some_and(|own| own.is_paused_by_staff(dibs_flow::now()));
    UnsettledCampaign { id: id.to_string(), waits, paused_by_staff, may_be_missing, withheld, missing_codes }
}

/// The restore that lies `back` restores before the latest. The log is complete only as far as its shortest
/// partition is.
fn restore_of(partitions: &[&Partition], back: usize) -> Option<api::EarlierRestore> {
    let restores =
        partitions.iter().filter_map(|partition| partition.state().restores().nth_back(back).copied());
    let shortest = restores.min_by_key(|restore| restore.since)?;
    Some(api::EarlierRestore { complete_until: Time(shortest.since), restored_at: Time(shortest.at) })
}

/// The rejection of a `resume` that does not say how many wins are missing.
pub(crate) fn wins_may_be_missing(id: &str, units: u64) -> Problem {
    Problem::new(ProblemType::WinsMayBeMissing)
        .detail(format!(
            "up to {units} more units may have been won. Say how many stay unsold, and count each win with its quantity: \
             `dibs campaign resume {id} --missing-wins N`, or missing_wins in the body. {}",
            Resume::WARNING
        ))
        .with(|members| members.may_be_missing = Some(units))
}

/// Refuses to let a campaign continue while the ledger may know wins that the log lacks.
pub(crate) async fn check_ledger_is_compared(app: &RouteState, id: &str, units: u64) -> Result<(), Problem> {
    let started = timeout(LEDGER_WAIT, app.flow.partition(id).issuance.reached(0)).await;
    started.map_err(|_| {
        wins_may_be_missing(id, units).detail(
            "the ledger has not been compared yet, and may know more wins. Wait until it answers. To continue without it, restart \
             the server with --missing-wins N",
        )
    })
}

/// `POST /v1/take-over/finish`: lets new campaigns open without a number of missing wins.
pub(crate) async fn finish(write: Arc<Write>) -> Result<PreparedWrite, Problem> {
    let response = Done::new(RecoveryStep { changed: awaits_count(&write.app.flow) });
    Ok(PreparedWrite::checked(work("finish_recovery", None), response.clone(), async move {
        record_count(&write.app.flow, &write.caller.key).await?;
        Ok(response)
    }))
}

/// `POST /v1/take-over/acknowledge`: ends the finding `lost_commits`.
pub(crate) async fn acknowledge(write: Arc<Write>) -> Result<PreparedWrite, Problem> {
    write.app.flow.refresh_settings().await?;
    let response = Done::new(RecoveryStep { changed: write.app.flow.settings().commits_lost_at().is_some() });
    Ok(PreparedWrite::checked(work("acknowledge_loss", None), response.clone(), async move {
        write.app.with_settings(|settings| settings.set_commits_lost_at(None)).await?;
        Ok(response)
    }))
}

/// `POST /v1/take-over/receipts`
pub(crate) async fn receipts(write: Arc<Write>) -> Result<PreparedWrite, Problem> {
    let request = Arc::new(write.body::<LostReceipts>()?);
    let step = |is_dry_run| recover(write.clone(), request.clone(), is_dry_run);
    Ok(PreparedWrite::new(work("recover", None), step(true), step(false)))
}

/// Puts the wins of valid receipts back into the log.
async fn recover(write: Arc<Write>, request: Arc<LostReceipts>, is_dry_run: bool) -> Result<Done, Problem> {
    // Without an actor, nothing is written.
    let actor = (!is_dry_run).then_some(&*write.caller.key);
    let outcomes = take_back_receipts(&write.app.flow, &request.receipts, request.restock, actor).await?;
    let recovered = outcomes.iter().filter(|(outcome, _)| *outcome == ReceiptOutcome::Recovered).count();

    // A dry run adds no win, so it cannot see that one receipt fills a limit for the next.
    let may_meet_limit = is_dry_run && !request.restock && recovered > 1;
    let receipts =
        outcomes.into_iter().map(|receipt| with_advice(&write.app, receipt, may_meet_limit)).collect();
    Ok(Done::new(ReceiptOutcomes { receipts }).count(recovered as u64).personal())
}

/// The outcome of a receipt, with what staff must still know or do.
fn with_advice(app: &RouteState, receipt: CheckedReceipt, may_meet_limit: bool) -> api::ReceiptOutcome {
    let has_limits = receipt.1.as_ref().is_some_and(|win| win.terms.is_some());
    let mut shown = shown_outcome(receipt);

    if may_meet_limit && has_limits && shown.outcome == Recovery::Recovered {
        shown.detail = Some("unless the earlier receipts fill one of its limits".into());
    }
    if shown.outcome == Recovery::NotLost {
        shown.detail = resume_advice(app, &shown).or(shown.detail);
    }
    if shown.detail.is_none() {
        shown.detail = reservation_advice(app, &shown).map(Into::into);
    }
    shown
}

/// What to do if the receipt is of a campaign that had ended before the backup. It has set no rank aside yet.
fn resume_advice(app: &RouteState, receipt: &api::ReceiptOutcome) -> Option<String> {
    let id = receipt.campaign.as_deref()?;
    let state = app.flow.partition(id).state();
    let campaign = state.campaign(id)?;
    (campaign.may_reuse_lost_rank(state.timeline()) && receipt.rank? > campaign.last_used_rank()).then(|| {
        format!("the campaign had ended. Run `dibs campaign resume {id} --missing-wins N`, and count this win in N. Then import the receipt again")
    })
}

/// What is left to do if the win of a receipt is a reservation. A receipt does not prove a payment.
fn reservation_advice(app: &RouteState, receipt: &api::ReceiptOutcome) -> Option<&'static str> {
    let id = receipt.campaign.as_deref()?;
    let state = app.flow.partition(id).state();
    let campaign = state.campaign(id).filter(|campaign| campaign.spec().hold_seconds > 0)?;
    match campaign.win_by_rank(receipt.rank?).map(|win| (win.status, win.issued)) {
        // A dry run adds no win.
        None | Some((Status::Queued | Status::Reserved, _)) => Some(
            "the win is a reservation. If it was paid or granted by staff, confirm it again, or it will expire",
        ),
        Some((Status::Expired, false)) => Some(
            "the reservation has expired. If the customer has paid, refund the payment or give another coupon",
        ),
        Some(_) => None,
    }
}

/// Converts the result of checking one receipt to the API's form, with advice if the win was not recovered.
fn shown_outcome((outcome, win): CheckedReceipt) -> api::ReceiptOutcome {
    let (outcome, detail) = match outcome {
        ReceiptOutcome::Recovered => (Recovery::Recovered, None),
        ReceiptOutcome::Known => (Recovery::Known, None),
        ReceiptOutcome::Invalid(error) => (Recovery::Invalid, Some(error.to_string())),
        ReceiptOutcome::UnknownCampaign => (
            Recovery::UnknownCampaign,
            Some("the campaign is newer than the backup. Create it again, and count this win in --missing-wins".into()),
        ),
        ReceiptOutcome::NotLost => (
            Recovery::NotLost,
            Some(
                "the win is real, but it cannot be restored, so it still counts in --missing-wins. Lower that number by one only if you give \
                 the user another coupon in its place".into(),
            ),
        ),
        ReceiptOutcome::SoldOut => (
            Recovery::SoldOut,
            Some("all coupons are taken, or all within a limit. Repeat lost cancellations first, or count this win as missing and send it again \
                 after overdue reservations have expired. With restock, this win is given out beyond the stock or that limit".into()),
        ),
    };

    let (campaign, user) = win.as_ref().map(|win| (win.campaign.to_string(), win.user.to_string())).unzip();
    api::ReceiptOutcome { outcome, detail, campaign, user, rank: win.map(|win| win.rank) }
}
