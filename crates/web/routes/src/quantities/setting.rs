//! Which rows can get a new quantity, and with which command (docs/decisions/0063).

use dibs_decide::{Campaign, Forecast};
use dibs_model::{
    Keys, Timestamp,
    allotment::{Part, Reach},
};

/// The command that gives a row its new quantity.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// A `change` of the definition's stock.
    SetStock,
    Restock,
    Reduce,
    /// Earlier releases stop at this command, so it is the last choice.
    Resize(Reach),
}

/// Whether the quantity of a part is a number of its own, and not a sum of others.
pub(crate) fn can_set(campaign: &Campaign, forecast: &Forecast<'_>, part: Part, now: Timestamp) -> bool {
    if part == Part::default() {
        let has_rows = !forecast.is_restockable(part);
        return !has_rows || forecast.quantity_of_limits().is_none_or(|offered| offered > campaign.stock());
    }
    if !forecast.is_restockable(part) {
        return false;
    }

    // A value that is shut in a round has no units there, whatever its counter allows.
    let allotment = &campaign.spec().allotment;
    let round = campaign.spec().round_to_claim(now);
    let counters =
        allotment.counters_within(Reach::Row, &allotment.keys_of_part(part), round).unwrap_or_default();
    let max = counters.into_iter().map(|counter| campaign.max_of(counter)).min();
    max.is_some() && max == forecast.quantity(part)
}

/// Chooses the command that takes a part from one quantity to another. `per` names the part.
pub(crate) fn choose_step(
    campaign: &Campaign,
    part: Part,
    per: &Keys,
    [from, to]: [u64; 2],
    now: Timestamp,
) -> Step {
    let has_begun = campaign.spec().has_begun(now);
    let is_total = part == Part::default();

    // Before the opening, a new stock in the definition would undo the changes of single rows.
    if is_total && !has_begun && campaign.adjusted_counters().next().is_none() {
        return Step::SetStock;
    }

    let counters = campaign.counters_to_restock(per, now).unwrap_or_default();
    if !is_total && campaign.forecast(now).shares_units(part, &counters) {
        Step::Resize(Reach::Row)
    } else if to > from {
        Step::Restock
    } else if has_begun && to > 0 {
        Step::Reduce
    } else {
        Step::Resize(Reach::Stock)
    }
}
