//! The limits of a campaign with the own quantities of its rows. Its definition has the numbers without them.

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

fn lasting_stock(campaign: &Campaign) -> u64 {
    let lasting = |limit, period| if period == 0 { campaign.quantities().added_to(limit, 0) } else { 0 };
    let sum = campaign.spec().sum_of_rows(lasting);
    if campaign.spec().stock.is_some() { sum.min(campaign.stock()) } else { sum }
}
