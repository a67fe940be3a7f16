//! Warns of coupons and tokens that expire while their customers wait.

use dibs_api::{
    Time,
    findings::{Finding, FindingKind as Kind},
    plan::StatementValue,
};
use dibs_decide::Campaign;
use dibs_flow::now;
use dibs_model::Timestamp;

use crate::{RouteState, caller::user::UserSource};

/// How long before an opening customers sign in.
const EARLY_SECONDS: u64 = 600;

pub(super) fn find(app: &RouteState, id: &str) -> Vec<Finding> {
    let state = app.flow.partition(id).state();
    let Some(campaign) = state.campaign(id) else { return Vec::new() };
    let round = campaign.round_to_show(now());

    // The worst case is a sell-out at once, with one unit for each winner.
    let winners = campaign.queued() + if campaign.is_over(now()) { 0 } else { campaign.available(round) };
    if winners == 0 {
        return Vec::new();
    }

    let wait =
        campaign.spec().pace_per_minute.map_or(Some(0), |pace| (winners * 60).checked_div(pace.into()));
    [expiring_coupons(campaign, round, wait), expiring_tokens(app, wait.unwrap_or(0))]
        .into_iter()
        .flatten()
        .collect()
}

/// Checks whether a coupon of a paced campaign would expire before the queue has admitted its last winner.
///
/// `wait_seconds` is how long the last winner waits, or `None` if the queue stands still.
fn expiring_coupons(campaign: &Campaign, round: u32, wait_seconds: Option<u64>) -> Option<Finding> {
    let spec = campaign.spec();
    // Only a campaign with a pace has a queue.
    spec.pace_per_minute?;

    // The first win of the queue expires first. Without a queue, that is a win at the next opening.
    let first_queued = campaign.nth_win(campaign.admitted() + 1);
    let start = if first_queued.is_some() {
        now()
    } else {
        spec.draw_end(round).unwrap_or(spec.round_start(round)).max(now())
    };
    let (round, won_at) =
        first_queued.map_or((round, start), |win| (campaign.round_of(&win), campaign.won_at(&win)));

    // The earliest expiry: that of the campaign's settings, or that of a choice with its own times.
    let hold_end = if spec.hold_for_round { spec.round_end(round) } else { Timestamp::NEVER };
    // `valid_days` starts only with the admission, so it never ends in the queue.
    let of_campaign = spec.coupon_end(round, Timestamp::NEVER).min(hold_end);
    let of_values =
        spec.allotment.timed_values().map(|(.., times)| times.valid_until).filter(|at| won_at < *at);
    let expiry = Time::if_ever(of_values.fold(of_campaign, Timestamp::min))?;

    let last_admission = wait_seconds
        .and_then(|wait| wait.try_into().ok())
        .map_or(Timestamp::NEVER, |wait| start.plus_seconds(wait));
    let wait = wait_seconds
        .map_or("the queue is on hold".to_owned(), |wait| format!("the last winner waits {wait} s"));
    let value = StatementValue { seconds: wait_seconds, at: Some(expiry), ..StatementValue::default() };
    (expiry.0 <= last_admission)
        .then(|| Kind::Pace.with(format!("{wait}, and they expire at {expiry}")).valued(value))
}

fn expiring_tokens(app: &RouteState, wait: u64) -> Option<Finding> {
    let UserSource::Jwt(verifier) = &app.users else { return None };
    let needed = EARLY_SECONDS + wait;
    let token_seconds = verifier.token_seconds();

    let seen = token_seconds.map_or(String::new(), |seconds| format!(", but last {seconds} s"));
    let found = Kind::TokenLifetime.with(format!("tokens should last {needed} s{seen}"));
    let value = StatementValue { seconds: Some(needed), ..StatementValue::default() };
    token_seconds.map_or(wait > 0, |lifetime| lifetime < needed).then(|| found.valued(value))
}
