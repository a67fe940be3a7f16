//! The record from which an older campaign follows rules 12, and how its quantities change until then.
//!
//! Under the older rules, a restock adds a difference to a limit. A new limit keeps the difference, and a new
//! stock before the first win drops it. Only stored logs depend on that.

use alloc::{collections::BTreeMap, vec::Vec};

use dibs_model::{
    Allotment, CodeSource, Keys, SpecChange, Timestamp, Verdict,
    allotment::{CounterId, Limit, Reach},
};

use super::{
    Campaign,
    quantities::{Added, Quantities},
};
use crate::encoding::{Encoded, Reader, encode_fields};

/// What only the older rules need.
#[derive(Default)]
pub(super) struct OlderRules {
    /// Units of the restocks and reductions before the first win, by their round and keys. A new allotment
    /// numbers its counters differently.
    planned: BTreeMap<((u32, Keys), Reach), i64>,
    was_resized: bool,
}

encode_fields!(OlderRules { planned, was_resized });

impl Encoded for Reach {
    fn encode_into(&self, out: &mut Vec<u8>) {
        (*self == Reach::Row).encode_into(out);
    }

    fn read(from: &mut Reader<'_>) -> Option<Reach> {
        Some(if from.read()? { Reach::Row } else { Reach::Stock })
    }
}

impl Campaign {
    /// Whether the campaign follows rules 12. See [`dibs_model::Command::Upgrade`].
    pub fn is_upgraded(&self) -> bool {
        self.older_rules.is_none()
    }

    pub(super) fn is_upgraded_by(&self, change: &SpecChange) -> bool {
        self.is_upgraded() || change.upgrades()
    }

    /// Whether Dibs must append an `upgrade`, because the older rules could harm customers without a further
    /// command of staff.
    pub fn needs_upgrade(&self) -> bool {
        let is_exposed = self.spec().codes == CodeSource::Imported || self.has_draw_to_come();
        is_exposed && !self.is_upgraded() && !self.is_closed()
    }

    /// Applies `upgrade`. It is idempotent.
    pub(super) fn upgrade(&mut self) -> Verdict {
        let renamed = self.renamed_quantities(None);
        self.adopt_quantities(renamed);
        self.bind_codes();
        Verdict::Done
    }

    /// Replaces the quantities, if there are new ones, and ends the older rules for them.
    pub(super) fn adopt_quantities(&mut self, quantities: Option<Quantities>) {
        if let Some(quantities) = quantities {
            self.quantities = quantities;
            self.older_rules = None;
        }
    }

    /// Whether a row with 0 does not open. Under the older rules, a reduction to 0 sells it out, until the
    /// first `resize`.
    pub(super) fn shuts_empty_rows(&self) -> bool {
        self.older_rules.as_ref().is_none_or(|older| older.was_resized)
    }

    pub(super) fn mark_resized(&mut self) {
        if let Some(older) = &mut self.older_rules {
            older.was_resized = true;
        }
    }

    pub(super) fn add_difference(&mut self, (index, period, combination): CounterId, units: i64) {
        let limit = &self.definition.spec.allotment.limits()[usize::from(index)];
        let Added { by_combination, total } = self.quantities.added.entry((index, period)).or_default();
        let added = by_combination.entry(combination).or_default();
        *total += effect(limit, (period, combination), *added + units)
            - effect(limit, (period, combination), *added);
        *added += units;
    }

    /// Records a restock or a reduction before the first win, so that a new allotment can apply it again.
    pub(super) fn plan_difference(&mut self, per: &Keys, reach: Reach, units: i64, now: Timestamp) {
        let round = self.spec().round_to_claim(now);
        if !per.is_empty()
            && !self.is_committed(now)
            && let Some(older) = &mut self.older_rules
        {
            *older.planned.entry(((round, per.clone()), reach)).or_default() += units;
        }
    }

    /// Drops the differences for a new stock, unless customers or grants rely on them.
    pub(super) fn drop_differences(&mut self, now: Timestamp) {
        if !self.is_committed(now)
            && !self.do_grants_need_restocks()
            && let Some(older) = &mut self.older_rules
        {
            older.planned.clear();
            self.quantities.added.clear();
        }
    }

    /// Whether discarding the units that were added to limits could oversell one.
    ///
    /// Example: store A has a limit of 10, and an 11th grant has raised it to 11.
    /// Without that unit, store A would have 11 coupons and a limit of 10.
    pub(super) fn do_grants_need_restocks(&self) -> bool {
        self.grant_count() > 0 && self.adjusted_counters().next().is_some()
    }

    /// Carries the differences over to an allotment that has replaced `before`. A restock whose keys no
    /// longer exist raises only the stock.
    pub(super) fn move_differences(&mut self, before: &Allotment, is_committed: bool) {
        let Some(older) = &self.older_rules else { return };
        if is_committed {
            return self.renumber_differences(before);
        }

        let planned = older.planned.clone();
        self.quantities.added.clear();
        for (((round, per), reach), units) in planned {
            for counter in self.spec().allotment.counters_within(reach, &per, round).unwrap_or_default() {
                self.add_difference(counter, units);
            }
        }
    }

    /// Gives the counters their new combinations, after a change that keeps the limits and their values.
    fn renumber_differences(&mut self, before: &Allotment) {
        let allotment = &self.definition.spec.allotment;
        for ((index, period), added) in &mut self.quantities.added {
            let limit = &allotment.limits()[usize::from(*index)];
            let moved = |(combination, units): (&u32, &i64)| {
                Some((allotment.combination_with(before, *combination, limit.axes())?, *units))
            };
            added.by_combination = added.by_combination.iter().filter_map(moved).collect();
            added.total = added
                .by_combination
                .iter()
                .map(|(combination, units)| effect(limit, (*period, *combination), *units))
                .sum();
        }
    }
}

/// By how much these added units change the maximum of a counter. A reduction takes at most all of it.
fn effect(limit: &Limit, (period, combination): (u32, u32), units: i64) -> i64 {
    units.max(-i64::from(limit.max(period, combination)))
}
