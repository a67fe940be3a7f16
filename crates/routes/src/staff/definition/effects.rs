//! Refuses a valid definition or change that would not do what it says.

use dibs_api::Time;
use dibs_model::{
    CampaignSpec, Timestamp,
    allotment::{Limit, Rounds},
};

use super::invalid_field;
use crate::wire::problem::Problem;

/// Refuses settings that are unclear or that contradict each other. A campaign that has them already keeps them.
pub(super) fn check_meaning(
    spec: &CampaignSpec,
    before: Option<&CampaignSpec>,
    now: Timestamp,
) -> Result<(), Problem> {
    let is_new = before.is_none_or(|before| before.allotment != spec.allotment);
    if let Some(why) = spec.allotment.limits().iter().find_map(Limit::ambiguity).filter(|_| is_new) {
        return Err(invalid_field("limits", format!("limits: {why}")));
    }
    if before.is_some_and(|before| before.has_begun(now)) {
        return Ok(());
    }
    if spec.valid_zone.is_some() && spec.validity.days == 0 {
        return Err(invalid_field(
            "valid_zone",
            "valid_zone needs valid_days. With 1, a coupon is valid on the day of the win",
        ));
    }
    if spec.valid_from != Timestamp::NEVER && spec.coupon_end(1, spec.opens_at.max(now)) <= spec.valid_from {
        return Err(invalid_field("valid_from", "valid_from must be before the end of the first coupons"));
    }
    Ok(())
}

/// Refuses a new end that changes nothing, because another one comes first.
pub(super) fn check_new_ends(
    spec: &CampaignSpec,
    before: &CampaignSpec,
    now: Timestamp,
) -> Result<(), Problem> {
    // Before the opening, people move the ends one after the other.
    let last_win = |spec: &CampaignSpec| {
        if before.has_begun(now) { spec.ends_at().min(spec.validity.until) } else { spec.ends_at() }
    };
    let (end, is_moved) =
        (last_win(spec), spec.closes_at != before.closes_at && spec.closes_at != Timestamp::NEVER);
    if is_moved && end < spec.closes_at && end == last_win(before) && spec.allotment == before.allotment {
        let why = match end == spec.ends_at() {
            true => format!("the last round ends at {}. A longer campaign needs more rounds", Time(end)),
            false => format!("the coupons end at {}. Change valid_until too", Time(end)),
        };
        return Err(invalid_field("closes_at", format!("closes_at would change nothing, because {why}")));
    }
    let [rounds, earlier] = [spec, before].map(|spec| spec.allotment.rounds().map_or(0, Rounds::count));
    let opens_no_more =
        spec.round_at(Timestamp::NEVER) == before.round_at(Timestamp::NEVER) && end == last_win(before);
    if rounds > earlier
        && opens_no_more
        && before.has_begun(now)
        && before.broken_promise(spec, now).is_none()
    {
        return Err(invalid_field("rounds", "the new rounds would begin after closes_at. Change it too"));
    }
    let (new, old) = (spec.validity, before.validity);
    // Later wins end later, so the first and the last one tell whether any end moves.
    let is_idle = [spec.opens_at, Timestamp(end.0 - 1)]
        .into_iter()
        .all(|at| spec.coupon_end(0, at) == before.coupon_end(0, at));
    match (new.until > old.until, new.days != old.days) {
        _ if !is_idle || !before.has_begun(now) => Ok(()),
        (true, _) => Err(invalid_field(
            "valid_until",
            "valid_until would change nothing, because valid_days ends every coupon earlier. Change it too",
        )),
        (_, true) => Err(invalid_field(
            "valid_days",
            "valid_days would change nothing, because valid_until ends every coupon earlier. Change it too",
        )),
        _ => Ok(()),
    }
}
