//! The limits of a campaign after its restocks, reductions and grants. Its definition has the numbers from
//! before them.

use dibs_api::quantities::AdjustedLimits;
use dibs_decide::Campaign;
use dibs_model::Timestamp;

/// `None` if every limit is as the definition says.
pub(super) fn limits(campaign: &Campaign, now: Timestamp) -> Option<AdjustedLimits> {
    campaign.adjusted_counters().next()?;
    let allotment = &campaign.spec().allotment;
    let round = campaign.spec().round_to_claim(now);

    let mut current = Vec::new();
    for (counter @ (limit, period, _), _) in campaign.adjusted_counters() {
        if period >= allotment.limits()[usize::from(limit)].period(round) {
            current.push((counter, u32::try_from(campaign.max_of(counter)).unwrap_or(u32::MAX)));
        }
    }
    let lasting = current.iter().copied().filter(|((_, period, _), _)| *period == 0);

    Some(AdjustedLimits {
        lasting_limits: allotment.limits_with(lasting),
        limits: allotment.limits_with(current),
        lasting_stock: lasting_stock(campaign),
    })
}

/// The stock without the restocks and reductions that have changed only limits that reset.
fn lasting_stock(campaign: &Campaign) -> u64 {
    let Some(added_to_rounds) = added_units(campaign, true) else { return campaign.stock() };
    let added_for_good = added_units(campaign, false).unwrap_or(0);
    campaign.stock().saturating_add_signed(added_for_good - added_to_rounds)
}

/// What was added to the limits that reset, or to those that do not. `None` if there is no such limit.
fn added_units(campaign: &Campaign, resets: bool) -> Option<i64> {
    let limits = (0..).zip(campaign.spec().allotment.limits());
    let of_kind = limits.filter(|(_, limit)| !limit.is_personal() && (limit.period(1) > 0) == resets);

    // A restock of one counter also raises the wider ones, so the widest limit has seen each restock once.
    let (widest, _) = of_kind.min_by_key(|(_, limit)| limit.axes().count())?;
    Some(campaign.stock_moved_with(widest))
}
