//! `set_quantity`, `follow_limit`, and what a `change` makes of the rows and the stock (docs/decisions/0063).

use alloc::{collections::BTreeMap, string::String, vec::Vec};

use dibs_model::{CampaignSpec, Keys, Setting, SpecChange, Timestamp, When, Zone, allotment::CounterId};

use super::{Campaign, futility::Futility, history::ChangeKind, quantities::Quantities};

/// What a `set_quantity` or a `follow_limit` does.
pub struct QuantityEffect {
    /// The stock afterwards.
    pub stock: u64,
    /// The counters that get the quantity. Empty for the total.
    pub counters: Vec<CounterId>,
}

/// Why a campaign without a stock has no total to add to, take from or set.
pub(super) const NO_STOCK: &str =
    "the total is the sum of the rows, because the campaign has no stock. Name a row";

impl Campaign {
    /// The own quantities of its rows.
    pub fn quantities(&self) -> &Quantities {
        &self.quantities
    }

    /// The counters whose quantity differs from their limit, each with the difference.
    pub fn adjusted_counters(&self) -> impl Iterator<Item = (CounterId, i64)> {
        self.quantities.differences().filter(|(_, units)| *units != 0)
    }

    fn has_own_quantity(&self, counter: CounterId) -> bool {
        // The older rules cannot tell a row that was set back to its limit from one that was never set.
        self.quantities.has_own(counter)
            && (self.is_upgraded() || self.quantities.difference(counter) != Some(0))
    }

    /// The counters of a row that have their own quantity. A round that no limit counts by alone stands for
    /// all rows in it.
    pub fn own_counters(&self, values: &Keys, round: u32) -> Result<Vec<CounterId>, String> {
        let mut counters = match self.spec().allotment.counters_of_row(values, round) {
            Err(_) if values.is_empty() && round > 0 => {
                let per_round = self.shared_limits().filter(|(_, limit)| limit.is_per_round());
                per_round.flat_map(|(index, _)| self.quantities.own_in(index, round)).collect()
            }
            counters => counters?,
        };
        counters.retain(|counter| self.has_own_quantity(*counter));
        Ok(counters)
    }

    /// Converts the own quantities when the campaign is upgraded, or when its rounds get their first zone and
    /// so their dates. `None` if they need no conversion.
    pub(super) fn renamed_quantities(&self, zone: Option<&Zone>) -> Option<Quantities> {
        let gets_dates = zone.is_some() && self.quantities.zone().is_none();
        if self.is_upgraded() && !gets_dates {
            return None;
        }

        let own = self.quantities.differences().filter(|(counter, _)| self.has_own_quantity(*counter));
        Some(self.quantities.with_own(
            self.spec(),
            zone.cloned(),
            own.map(|(counter, _)| (counter, self.max_of(counter))),
        ))
    }

    /// The own quantities under the `changed` definition. `None` if they stay as they are.
    pub fn quantities_under(&self, changed: &CampaignSpec, zone: Option<&Zone>) -> Option<Quantities> {
        let renamed = self.renamed_quantities(zone);
        if (&changed.allotment, changed.opens_at) == (&self.spec().allotment, self.spec().opens_at) {
            return renamed;
        }
        Some(renamed.as_ref().unwrap_or(&self.quantities).under(self.spec(), changed, zone))
    }

    /// The stock under the `changed` definition, with these own quantities. `has_new_stock` says whether the
    /// change names the stock.
    pub fn stock_under(&self, changed: &CampaignSpec, has_new_stock: bool, quantities: &Quantities) -> u64 {
        match changed.stock {
            Some(stock) if has_new_stock => stock,
            Some(_) => self.stock,
            None => self.stock_for(changed.sum_of_rows(|limit, period| quantities.added_to(limit, period))),
        }
    }

    /// The stock of a campaign without one of its own. Recovered wins can exceed the sum of its rows.
    fn stock_for(&self, sum_of_rows: u64) -> u64 {
        sum_of_rows.max(self.used_units()).max(1)
    }

    /// The own quantities after a change. `None` if they stay as they are, or follow the older rules.
    pub(super) fn quantities_after(&self, change: &SpecChange, changed: &CampaignSpec) -> Option<Quantities> {
        self.is_upgraded_by(change).then(|| self.quantities_under(changed, change.zone())).flatten()
    }

    /// The stock after a change. `moved` is what [`Campaign::quantities_after`] has returned.
    pub(super) fn stock_after(
        &self,
        change: &SpecChange,
        changed: &CampaignSpec,
        moved: Option<&Quantities>,
    ) -> u64 {
        self.stock_under(changed, change.has(Setting::Stock), moved.unwrap_or(&self.quantities))
    }

    /// Adds units to some rows and to the stock, or takes them out.
    pub(super) fn add_units(&mut self, counters: Vec<CounterId>, to_rows: i64, to_stock: i64) {
        for counter in counters {
            if self.is_upgraded() {
                let quantity = self.max_of(counter).saturating_add_signed(to_rows);
                self.quantities.set(&self.definition.spec, counter, quantity);
            } else {
                self.add_difference(counter, to_rows);
            }
        }
        self.add_to_stock(to_stock);
    }

    /// Moves a written stock by a difference. Without one, the stock follows the rows.
    pub(super) fn add_to_stock(&mut self, to_stock: i64) {
        // A grant's unit must be free even if its row was exceeded before.
        let least = self.used_units() + to_stock.max(0) as u64;
        self.stock = match self.spec().stock {
            Some(_) => self.stock.saturating_add_signed(to_stock),
            None => self.stock_under(self.spec(), false, &self.quantities).max(least),
        };
    }

    /// The rounds with this name that have not ended. Without a name, it is round 0, which stands for all.
    pub fn rounds_to_set(
        &self,
        when: Option<When>,
        zone: Option<&Zone>,
        now: Timestamp,
    ) -> Result<Vec<u32>, Futility> {
        let spec = self.spec();
        let Some(when) = when else { return Ok([0].into()) };
        let rounds = spec.rounds_at(when, zone).filter(|round| spec.round_start(*round) != Timestamp::NEVER);
        if rounds.clone().next().is_none() {
            return Err(Futility::Keys("the campaign has no such round".into()));
        }

        let coming = Vec::from_iter(rounds.filter(|round| spec.draft || now < spec.round_end(*round)));
        if coming.is_empty() { Err(Futility::Ended) } else { Ok(coming) }
    }

    /// Checks a `set_quantity` for these values in these rounds. It cannot take a unit that is not free.
    pub fn check_quantity(
        &self,
        quantity: u64,
        values: &Keys,
        rounds: &[u32],
    ) -> Result<QuantityEffect, Futility> {
        let is_total = values.is_empty() && rounds == [0];
        if is_total && self.spec().stock.is_none() {
            return Err(Futility::Keys(NO_STOCK.into()));
        }

        let allotment = &self.spec().allotment;
        let of_round = |round: &u32| match allotment.counters_of_row(values, *round) {
            Err(_) if values.is_empty() && quantity == 0 => allotment.counters_of_round(*round),
            counters => counters,
        };
        let counters = rounds.iter().filter(|_| !is_total).map(of_round).collect::<Result<Vec<_>, String>>();
        let counters = counters.map_err(Futility::Keys)?.concat();

        let taken = counters.iter().map(|counter| self.used_in(*counter)).max();
        let least = taken.unwrap_or_else(|| self.used_units().max(1));
        if quantity < least {
            return Err(Futility::Taken(least));
        }

        let stock = if is_total { quantity } else { self.stock_with(&counters, |_| quantity) };
        self.check_effect(stock, counters)
    }

    /// Checks a `follow_limit` for these values in these rounds. It cannot take a unit that is not free.
    pub fn check_following(&self, values: &Keys, rounds: &[u32]) -> Result<QuantityEffect, Futility> {
        if values.is_empty() && rounds == [0] {
            return Err(Futility::Keys("the total has no limit to follow. Name a row".into()));
        }
        let counters = rounds.iter().map(|round| self.own_counters(values, *round));
        let counters = counters.collect::<Result<Vec<_>, String>>().map_err(Futility::Keys)?.concat();

        let quantity_of = |counter| self.quantities.without_own_of(self.spec(), counter);
        if let Some(exceeded) =
            counters.iter().find(|counter| quantity_of(**counter) < self.used_in(**counter))
        {
            return Err(Futility::Taken(self.used_in(*exceeded)));
        }
        self.check_effect(self.stock_with(&counters, quantity_of), counters)
    }

    fn check_effect(&self, stock: u64, counters: Vec<CounterId>) -> Result<QuantityEffect, Futility> {
        if stock > self.stock && !(self.has_ranks_for(stock) && self.has_codes_for(stock - self.stock)) {
            return Err(Futility::StockLimit);
        }
        Ok(QuantityEffect { stock, counters })
    }

    /// The stock if these counters had other quantities.
    fn stock_with(&self, counters: &[CounterId], quantity_of: impl Fn(CounterId) -> u64) -> u64 {
        if self.spec().stock.is_some() {
            return self.stock;
        }
        let mut changes = BTreeMap::<_, i64>::new();
        for counter @ (limit, period, _) in counters {
            *changes.entry((*limit, *period)).or_default() +=
                quantity_of(*counter) as i64 - self.max_of(*counter) as i64;
        }
        let added = |limit, period| {
            self.quantities.added_to(limit, period) + changes.get(&(limit, period)).unwrap_or(&0)
        };
        self.stock_for(self.spec().sum_of_rows(added))
    }

    /// Applies what [`Campaign::check_quantity`] has accepted. Returns how the history calls it, or `None` if
    /// nothing has changed.
    pub(super) fn set_quantity(
        &mut self,
        quantity: u64,
        QuantityEffect { stock, counters }: QuantityEffect,
        zone: Option<&Zone>,
        now: Timestamp,
    ) -> Option<ChangeKind> {
        let renamed = self.renamed_quantities(zone);
        self.adopt_quantities(renamed);

        let units = stock.abs_diff(self.stock);
        let kind = match counters[..] {
            [] if stock > self.stock => Some(ChangeKind::Restock { units }),
            [] => (units > 0).then_some(ChangeKind::Reduce { units }),
            _ => {
                let has_it = |counter| self.quantities.has_own(counter) && self.max_of(counter) == quantity;
                (!counters.iter().copied().all(has_it)).then_some(ChangeKind::Change)
            }
        };

        for counter in counters {
            self.quantities.set(&self.definition.spec, counter, quantity);
        }
        self.set_stock(stock, now);
        self.upgrade();
        kind
    }

    /// Applies what [`Campaign::check_following`] has accepted. Returns whether anything has changed.
    pub(super) fn follow_limit(
        &mut self,
        QuantityEffect { stock, counters }: QuantityEffect,
        zone: Option<&Zone>,
        now: Timestamp,
    ) -> bool {
        if counters.is_empty() {
            return false;
        }
        let renamed = self.renamed_quantities(zone);
        self.adopt_quantities(renamed);

        for counter in counters {
            self.quantities.unset(&self.definition.spec, counter);
        }
        self.set_stock(stock, now);
        self.upgrade();
        true
    }
}
