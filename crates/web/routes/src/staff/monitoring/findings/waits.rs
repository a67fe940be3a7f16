//! Warns of coupons and tokens that expire while their customers wait.

use dibs_api::{
    Time,
    live::{CampaignCheck, CheckName, CheckValue},
};
use dibs_decide::Campaign;
use dibs_flow::now;
use dibs_model::Timestamp;

use crate::{RouteState, caller::user::UserSource};

/// How long before an opening customers sign in.
const EARLY_SECONDS: u64 = 600;

pub(super) fn warnings(app: &RouteState, id: &str) -> Vec<CampaignCheck> {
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
    let found = [
        (CheckName::Pace, expiring_coupons(campaign, round, wait)),
        (CheckName::TokenLifetime, expiring_tokens(app, wait.unwrap_or(0))),
    ];

    let warning =
        |(name, value): (_, Option<_>)| Some(CampaignCheck { name, ok: true, warning: true, value: value? });
    found.into_iter().filter_map(warning).collect()
}

/// Checks whether a coupon of a paced campaign would expire before the queue has admitted its last winner. If
/// so, returns the wait and that expiry for the warning.
///
/// `wait_seconds` is how long the last winner waits, or `None` if the queue stands still.
fn expiring_coupons(campaign: &Campaign, round: u32, wait_seconds: Option<u64>) -> Option<CheckValue> {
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
    let of_campaign = spec.coupon_end(round, won_at).min(hold_end);
    let of_values =
        spec.allotment.timed_values().map(|(.., times)| times.valid_until).filter(|at| won_at < *at);
    let expiry = Time::if_ever(of_values.fold(of_campaign, Timestamp::min))?;

    let last_admission = wait_seconds
        .and_then(|wait| wait.try_into().ok())
        .map_or(Timestamp::NEVER, |wait| start.plus_seconds(wait));
    (expiry.0 <= last_admission).then(|| CheckValue {
        wait_seconds,
        valid_until: Some(expiry),
        ..CheckValue::default()
    })
}

fn expiring_tokens(app: &RouteState, wait: u64) -> Option<CheckValue> {
    let UserSource::Jwt(verifier) = &app.users else { return None };
    let needed = EARLY_SECONDS + wait;
    let token_seconds = verifier.token_seconds();
    token_seconds.map_or(wait > 0, |lifetime| lifetime < needed).then(|| CheckValue {
        needed_seconds: Some(needed),
        token_seconds,
        ..CheckValue::default()
    })
}
