//! Upper bounds of what a definition lets people win.

use dibs_model::{CampaignSpec, Timestamp, allotment::Limit, limits};

use super::{counts_wins, has_endless_rounds};

/// Maximum number of counters of a limit whose maximums are added up one by one. A larger limit with listed
/// maximums is left out of the bound.
const COUNTERS: u64 = 2_000_000;

/// The units that the limits give out together, if the stock is large enough. `None` if they have no sum.
pub(super) fn limits_total(spec: &CampaignSpec, sum_of_rows: u64) -> Option<u64> {
    let is_endless = has_endless_rounds(spec) && spec.validity.until == Timestamp::NEVER;
    Some(sum_of_rows).filter(|sum| !is_endless && *sum < limits::STOCK)
}

/// Whether the limits let the last round give out the whole stock, so that they are no shares of it.
pub(super) fn last_round_takes_the_rest(spec: &CampaignSpec, stock: u64) -> bool {
    let last = *spec.open_rounds().end();
    let mut shared = spec.allotment.limits().iter().filter(|limit| !limit.is_personal());
    shared.all(|limit| limit.capacity(limit.period(last)) / limit.combination_count() >= stock)
}

pub(super) fn most_for_one_person(spec: &CampaignSpec) -> u64 {
    let quantity = u64::from(spec.allotment.max_quantity());
    let per_user = if spec.per_user_limit > 0 {
        spec.per_user_limit.into()
    } else {
        limits::USER_WINS as u64 * quantity
    };
    let capacity = |limit: &Limit, period| {
        let units_each = if counts_wins(limit) { quantity } else { 1 };
        capacity_for_one_person(spec, limit, period).saturating_mul(units_each)
    };

    let is_small =
        |limit: &Limit| limit.combination_count() * u64::from(period_count(spec, limit)) <= COUNTERS;
    let limits = (0..)
        .zip(spec.allotment.limits())
        .filter(|(_, limit)| limit.common_max().is_some() || is_small(limit));
    spec.fill_rounds(per_user.min(spec.total()), limits, capacity, |_, _| 0)
}

/// Number of rounds or periods that a limit counts separately.
pub(super) fn period_count(spec: &CampaignSpec, limit: &Limit) -> u32 {
    limit.period(*spec.open_rounds().end()).max(1)
}

/// A person can take every choice, but has only one value of each fact.
fn capacity_for_one_person(spec: &CampaignSpec, limit: &Limit, period: u32) -> u64 {
    let axes = |are_facts| {
        limit.axes().map(|axis| &spec.allotment.axes()[axis]).filter(move |axis| axis.is_fact() == are_facts)
    };
    if let Some(max) = limit.common_max() {
        return u64::from(max) * axes(false).map(|axis| axis.parts().count() as u64).product::<u64>();
    }

    let combinations = |are_facts| {
        axes(are_facts).fold(vec![0], |combinations: Vec<u32>, axis| {
            combinations
                .iter()
                .flat_map(|combination| axis.parts().map(move |(_, part)| combination + part))
                .collect()
        })
    };

    let choices = combinations(false);
    let with_facts =
        |facts: u32| choices.iter().map(|choice| u64::from(limit.max(period, facts + choice))).sum();
    combinations(true).into_iter().map(with_facts).max().unwrap_or(0)
}
