//! The stock, restocks and reductions.

use alloc::{
    boxed::Box,
    collections::{BTreeMap, VecDeque},
    string::{String, ToString},
    vec::Vec,
};

use dibs_model::{
    Allotment, CodeSource, Keys, Rule, Timestamp, Verdict,
    allotment::{CounterId, Demand, Limit, Reach},
    limits::{RESTOCK_KEYS, STOCK},
};

use super::{Campaign, futility::Futility, history::ChangeKind};
use crate::{
    encoding::{Encoded, Reader, encode_fields},
    event::Event,
    record::Context,
};

#[derive(Default)]
pub(super) struct Restocks {
    /// Idempotency keys of the latest restocks, each with the stock that it led to.
    latest: VecDeque<(Box<str>, u64)>,
    /// Units that restocks have added to the counters of limits, by limit and period, and then by
    /// combination.
    of_counters: BTreeMap<(u8, u32), Added>,
    /// Units of the restocks and reductions before the first win, by their round and keys. A new allotment
    /// numbers its counters differently.
    planned: BTreeMap<((u32, Keys), Reach), i64>,
    /// The part of `of_counters` that has left the stock as it was, by limit.
    beside_stock: BTreeMap<u8, i64>,
    /// See [`Campaign::was_resized`].
    was_resized: bool,
    /// See [`Campaign::stock_lowered_at`].
    lowered_at: Option<Timestamp>,
}

#[derive(Default)]
struct Added {
    by_combination: BTreeMap<u32, i64>,
    /// Their effect on the sum of the maximums. A reduction takes at most the maximum of its counter.
    total: i64,
}

encode_fields!(Restocks { latest, of_counters, planned, beside_stock, was_resized, lowered_at });
encode_fields!(Added { by_combination, total });

impl Encoded for Reach {
    fn encode_into(&self, out: &mut Vec<u8>) {
        (*self == Reach::Row).encode_into(out);
    }

    fn read(from: &mut Reader<'_>) -> Option<Reach> {
        Some(if from.read()? { Reach::Row } else { Reach::Stock })
    }
}

impl Campaign {
    /// Stock at creation plus restocks.
    pub fn stock(&self) -> u64 {
        self.stock
    }

    /// Number of units that can still be won. From rules 2 on, it is 0 when the code pattern has no more
    /// codes.
    ///
    /// It excludes the spent units, and those withheld for lost wins, which would otherwise be sold twice.
    /// Example: with a stock of 100, 60 live units and 10 withheld ones, 30 are free.
    pub fn free(&self) -> u64 {
        self.stock
            .saturating_sub(self.live() + self.spent_units())
            .saturating_sub(self.withheld())
            .min(self.unused_ranks())
    }

    /// Number of ranks that are left for new wins.
    pub fn unused_ranks(&self) -> u64 {
        u64::from(self.definition.max_rank - self.winners.last_used())
    }

    /// Whether there are enough safe codes after a restock of `units`. Always true for imported codes. Rules
    /// 2 check this for every restock. Under rules 1 the caller must check it before it sends the restock.
    pub fn has_codes_for(&self, units: u64) -> bool {
        match &self.spec().codes {
            CodeSource::Pattern(pattern) => pattern.check_stock(self.stock + units).is_ok(),
            CodeSource::Imported => true,
        }
    }

    /// Stock after the earlier restock with this idempotency key. `None` if there was none.
    ///
    /// A retry must not add units that do not exist. Example: a restock of 50 with the key `k1` raises the
    /// stock from 100 to 150. Its retry returns 150, instead of raising the stock to 200.
    pub fn restocked(&self, key: &str) -> Option<u64> {
        let earlier = self.restocks.latest.iter().find(|(own, _)| !key.is_empty() && **own == *key);
        earlier.map(|(_, stock)| *stock)
    }

    /// The counters that a restock at this time would raise. Without a round in `per`, it is meant for the
    /// open or the next one.
    pub fn counters_to_restock(&self, per: &Keys, now: Timestamp) -> Result<Vec<CounterId>, String> {
        self.spec().allotment.counters_of(per, self.spec().round_to_claim(now))
    }

    /// Finds a limit that makes a restock of the `raised` counters useless, because no added unit could be
    /// won. Returns its keys.
    pub fn limit_against_restock(&self, raised: &[CounterId], now: Timestamp) -> Option<&[String]> {
        let mut not_raised =
            self.shared_limits().filter(|(index, _)| raised.iter().all(|(own, ..)| own != index));
        let (_, limit) = not_raised.find(|limit| self.is_covered_by_free_units(*limit, now))?;
        Some(limit.per())
    }

    /// Whether the free units are enough for all that a limit allows from now on.
    fn is_covered_by_free_units(&self, (index, limit): (u8, &Limit), now: Timestamp) -> bool {
        let spec = self.spec();
        let first_rounds = core::iter::successors(Some(spec.round_to_claim(now)), |round| {
            limit.next_round(*round).filter(|next| spec.round_start(*next) != Timestamp::NEVER)
        });

        let mut allowed = 0;
        for round in first_rounds {
            allowed += self.left_of((index, limit), round);
            if allowed > self.free() {
                return false;
            }
        }
        true
    }

    /// The counters that restocks and reductions have changed, each with the difference.
    pub fn adjusted_counters(&self) -> impl Iterator<Item = (CounterId, i64)> {
        self.restocks.of_counters.iter().flat_map(|((limit, period), added)| {
            let changed = added.by_combination.iter().filter(|(_, units)| **units != 0);
            changed.map(|(combination, units)| ((*limit, *period, *combination), *units))
        })
    }

    /// By how much the stock has changed together with the counters of a limit.
    pub fn stock_moved_with(&self, limit: u8) -> i64 {
        let counters = self.adjusted_counters().filter(|((own, ..), _)| *own == limit);
        let all: i64 = counters.map(|(_, units)| units).sum();
        all - self.restocks.beside_stock.get(&limit).copied().unwrap_or(0)
    }

    /// The round, the keys, the reach and the units of the restocks and reductions before the first win.
    pub fn planned_restocks(&self) -> impl Iterator<Item = (u32, Keys, Reach, i64)> {
        let planned = self.restocks.planned.iter();
        planned.map(|(((round, per), reach), units)| (*round, per.clone(), *reach, *units))
    }

    /// Whether the log has a `resize` of this campaign. Older releases stop there, so the rules may differ
    /// from then on.
    pub(super) fn was_resized(&self) -> bool {
        self.restocks.was_resized
    }

    /// Units that restocks have added to a counter, less those that were taken out.
    pub(super) fn restocked_for(&self, (limit, period, combination): CounterId) -> i64 {
        self.restocks
            .of_counters
            .get(&(limit, period))
            .and_then(|added| added.by_combination.get(&combination))
            .copied()
            .unwrap_or(0)
    }

    /// Units that restocks have added to all counters of a limit in one period.
    pub(super) fn restocked_in(&self, limit: u8, period: u32) -> i64 {
        self.restocks.of_counters.get(&(limit, period)).map_or(0, |added| added.total)
    }

    /// The last period of a limit that a restock or a reduction has named, or 0.
    pub(super) fn last_restocked_period(&self, limit: u8) -> u32 {
        self.restocked_periods(limit).next_back().unwrap_or(0)
    }

    /// The periods of a limit that a restock or a reduction has named, in order.
    pub(super) fn restocked_periods(&self, limit: u8) -> impl DoubleEndedIterator<Item = u32> {
        self.restocks.of_counters.range((limit, 0)..=(limit, u32::MAX)).map(|((_, period), _)| *period)
    }

    /// The first round of each later period that a restock or a reduction has named.
    pub(super) fn restocked_rounds(&self, after: u32) -> impl Iterator<Item = u32> {
        self.shared_limits().flat_map(move |(index, limit)| {
            let last = self.last_restocked_period(index);
            let rounds = core::iter::successors(limit.next_round(after), |round| limit.next_round(*round));
            rounds
                .take_while(move |round| limit.period(*round) <= last)
                .filter(move |round| self.restocks.of_counters.contains_key(&(index, limit.period(*round))))
        })
    }

    /// Whether a new total leaves the restocks and reductions of single counters in place. Before the first
    /// win, it replaces them.
    pub fn keeps_adjusted_counters(&self, now: Timestamp) -> bool {
        self.is_committed(now) || self.do_grants_need_restocks()
    }

    /// Sets the total of a `change`.
    pub(super) fn set_stock(&mut self, stock: u64, now: Timestamp) {
        if !self.keeps_adjusted_counters(now) {
            self.restocks.of_counters.clear();
            self.restocks.beside_stock.clear();
            self.restocks.planned.clear();
        } else if stock < self.stock {
            self.restocks.lowered_at = Some(now);
        }
        self.stock = stock;
    }

    /// When a `change` last took free units from a running campaign.
    pub(super) fn stock_lowered_at(&self) -> Option<Timestamp> {
        self.restocks.lowered_at
    }

    /// Ranks are never reused, so every released unit uses up one more rank.
    pub(super) fn has_ranks_for(&self, stock: u64) -> bool {
        stock + (self.winners.len() - self.winners.live()) <= STOCK
    }

    /// Applies the planned restocks to a new allotment. A restock whose keys no longer exist raises only the
    /// stock.
    pub(super) fn move_restocks(&mut self) {
        self.restocks.of_counters.clear();
        self.restocks.beside_stock.clear();
        for (((round, per), reach), units) in self.restocks.planned.clone() {
            let counters = self.spec().allotment.counters_within(reach, &per, round).unwrap_or_default();
            self.move_counters(counters, reach, units);
        }
    }

    /// Gives the counters their new combinations, after a change that keeps the limits and their values.
    pub(super) fn renumber_restocks(&mut self, before: &Allotment) {
        let allotment = &self.definition.spec.allotment;
        for ((index, period), added) in &mut self.restocks.of_counters {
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

    /// Finds a counter whose reductions exceed its maximum in a new allotment. Returns its keys and the
    /// reduced units.
    pub fn overdrawn_by(&self, new: &Allotment) -> Option<(Keys, u64)> {
        let before = &self.spec().allotment;
        self.adjusted_counters().find_map(|((index, period, combination), units)| {
            let old = &before.limits()[usize::from(index)];
            let limit = new.limits().get(usize::from(index))?;
            let moved = new.combination_with(before, combination, old.axes())?;
            if old.per() != limit.per() || effect(limit, (period, moved), units) == units {
                return None;
            }

            let value = |key: &String| match before.axes().iter().find(|axis| axis.name() == key) {
                Some(axis) => axis.value_in(combination).to_string(),
                None => period.to_string(),
            };
            Some((old.per().iter().map(|key| (key, value(key))).collect(), units.unsigned_abs()))
        })
    }

    /// Checks a reduction. Before the opening, the definition changes instead.
    pub(super) fn check_reduction(&self, units: u64, per: &Keys, now: Timestamp) -> Result<(), Futility> {
        if !self.spec().has_begun(now) {
            return Err(Futility::NotBegun);
        }
        self.check_adjustment(-(units as i64), per, Reach::Stock, now).map(drop)
    }

    /// Returns the counters that change by a difference. Only free units can go, or the campaign would be
    /// oversold.
    ///
    /// Example: 70 of 100 units are sold.
    /// A reduction by 30 is accepted, and one by 31 fails with `OnlyLeft(30)`.
    pub(super) fn check_adjustment(
        &self,
        difference: i64,
        per: &Keys,
        reach: Reach,
        now: Timestamp,
    ) -> Result<Vec<CounterId>, Futility> {
        let round = self.spec().round_to_claim(now);
        let counters = self.spec().allotment.counters_within(reach, per, round).map_err(Futility::Keys)?;

        let left_in_stock = match reach {
            Reach::Row => u64::MAX,
            // The stock must stay at least 1.
            Reach::Stock => self.free().min(self.stock - 1),
        };
        let left = counters.iter().map(|counter| self.left_in(*counter)).fold(left_in_stock, u64::min);
        if difference < 0 && difference.unsigned_abs() > left {
            return Err(Futility::OnlyLeft(left));
        }
        Ok(counters)
    }

    /// Applies what [`Campaign::check_adjustment`] has accepted, and returns how the history calls it.
    pub(super) fn adjust_quantity(
        &mut self,
        difference: i64,
        per: &Keys,
        reach: Reach,
        now: Timestamp,
    ) -> ChangeKind {
        let counters = self.check_adjustment(difference, per, reach, now).expect("it was checked");
        self.move_counters(counters, reach, difference);
        self.record_planned_restock(per, reach, difference, now);

        match reach {
            Reach::Row => ChangeKind::Change,
            Reach::Stock => {
                self.stock -= difference.unsigned_abs();
                ChangeKind::Reduce { units: difference.unsigned_abs() }
            }
        }
    }

    pub(super) fn mark_resized(&mut self) {
        self.restocks.was_resized = true;
    }

    /// Records a restock or a reduction before the first win, so that a new allotment can apply it again.
    fn record_planned_restock(&mut self, per: &Keys, reach: Reach, units: i64, now: Timestamp) {
        if !per.is_empty() && !self.is_committed(now) {
            let round = self.spec().round_to_claim(now);
            *self.restocks.planned.entry(((round, per.clone()), reach)).or_default() += units;
        }
    }

    fn move_counters(&mut self, counters: Vec<CounterId>, reach: Reach, units: i64) {
        if reach == Reach::Row {
            for (limit, ..) in &counters {
                *self.restocks.beside_stock.entry(*limit).or_default() += units;
            }
        }
        self.raise(counters, units);
    }

    /// Raises the stock and each limit without a person by exactly what one win takes.
    pub(super) fn add_units_for(&mut self, round: u32, demand: &Demand<'_>) {
        let counter = |(index, limit): (u8, &Limit)| {
            (index, limit.period(round), limit.combination(demand.combination))
        };
        self.raise(self.shared_limits().map(counter).collect(), demand.quantity.into());
        self.stock += u64::from(demand.quantity);
    }

    /// Whether discarding the units that were added to limits could oversell one.
    ///
    /// Example: store A has a limit of 10, and an 11th grant has raised it to 11.
    /// Without that unit, store A would have 11 coupons and a limit of 10.
    pub(super) fn do_grants_need_restocks(&self) -> bool {
        self.grant_count() > 0 && self.adjusted_counters().next().is_some()
    }

    fn raise(&mut self, counters: Vec<CounterId>, units: i64) {
        for (index, period, combination) in counters {
            let limit = &self.definition.spec.allotment.limits()[usize::from(index)];
            let Added { by_combination, total } =
                self.restocks.of_counters.entry((index, period)).or_default();
            let added = by_combination.entry(combination).or_default();
            *total += effect(limit, (period, combination), *added + units)
                - effect(limit, (period, combination), *added);
            *added += units;
        }
    }

    /// Returns the counters that a restock raises, or its refusal.
    pub(super) fn check_restock(
        &self,
        units: u64,
        per: &Keys,
        now: Timestamp,
    ) -> Result<Vec<CounterId>, Verdict> {
        if self.is_closed() {
            return Err(Verdict::Closed);
        }
        if !self.has_ranks_for(self.stock + units)
            || self.spec().has(Rule::PatternLimitsWins) && !self.has_codes_for(units)
        {
            return Err(Verdict::StockLimit);
        }
        match self.counters_to_restock(per, now) {
            Err(_) if self.spec().has(Rule::Allotment) => Err(Verdict::InvalidWish),
            counters => Ok(counters.unwrap_or_default()),
        }
    }

    /// Adds units to the stock, and to the counters of limits that `per` names, such as those of one store.
    pub(super) fn restock(
        &mut self,
        context: Context<'_>,
        units: u64,
        per: &Keys,
        key: &str,
        emit: &mut impl FnMut(Event),
    ) -> Verdict {
        // A retry gets the stock that its first attempt reported.
        if let Some(stock) = self.restocked(key) {
            return Verdict::Restocked { stock };
        }
        let counters = match self.check_restock(units, per, context.now) {
            Ok(counters) => counters,
            Err(refusal) => return refusal,
        };

        let per = if counters.is_empty() { Keys::new() } else { per.clone() };
        self.record_planned_restock(&per, Reach::Stock, units as i64, context.now);
        self.raise(counters, units as i64);
        self.stock += units;
        self.remember_restock_key(key);

        self.record_change_per(context, ChangeKind::Restock { units }, per);
        emit(Event::Campaign);
        self.serve_waitlist(context, emit);
        Verdict::Restocked { stock: self.stock }
    }

    /// Stores the current stock as the result of this idempotency key.
    fn remember_restock_key(&mut self, key: &str) {
        if key.is_empty() {
            return;
        }
        self.restocks.latest.push_back((key.into(), self.stock));
        if self.restocks.latest.len() > RESTOCK_KEYS {
            self.restocks.latest.pop_front();
        }
    }
}

/// By how much these added units change the maximum of a counter.
fn effect(limit: &Limit, (period, combination): (u32, u32), units: i64) -> i64 {
    units.max(-i64::from(limit.max(period, combination)))
}

#[cfg(test)]
mod tests {
    use alloc::format;

    use dibs_model::Rank;

    use crate::{Record, State};

    use super::*;

    fn apply(state: &mut State, value: String) -> Verdict {
        state.apply_record(
            Record::new(state.next_offset(), Timestamp(0), b"c", value.as_bytes()),
            &mut Vec::new(),
        )
    }

    #[test]
    #[should_panic(expected = "is oversold")]
    fn more_live_units_than_stock_stop_the_process() {
        let mut state = State::new(1);
        apply(&mut state, r#"{"type":"create","title":"t","stock":1}"#.into());
        apply(&mut state, r#"{"type":"claim","user":"ann"}"#.into());
        state.campaigns[0].load_mut(Timestamp(0)).stock = 0;
        apply(&mut state, r#"{"type":"pause"}"#.into());
    }

    /// Regression test: from rank 2^20 on, `####` repeated the codes of earlier ranks.
    #[test]
    fn no_unit_is_free_after_the_last_code_of_the_pattern() {
        for rules in [1, 2] {
            let mut state = State::new(1);
            let create = r#""title":"t","stock":1,"code_pattern":"A-####","waitlist":5"#;
            apply(&mut state, format!(r#"{{"type":"create","rules":{rules},{create}}}"#));
            assert_eq!(state.at(0).definition.max_rank, if rules == 1 { Rank::MAX } else { (1 << 20) - 1 });
            // A million wins would take seconds, so the test pretends that the pattern has only three codes.
            state.campaigns[0].load_mut(Timestamp(0)).definition.max_rank = 3;
            let claim = |user| format!(r#"{{"type":"claim","user":"{user}"}}"#);
            let cancel = |user| format!(r#"{{"type":"cancel","user":"{user}"}}"#);
            assert_eq!(apply(&mut state, claim("ann")), Verdict::Won { rank: 1 });
            for (position, user) in (1..).zip(["bob", "cho", "dan"]) {
                assert_eq!(apply(&mut state, claim(user)), Verdict::Waitlisted { position });
            }
            for user in ["ann", "bob"] {
                apply(&mut state, cancel(user));
            }
            assert_eq!(
                (state.at(0).ranks(), state.at(0).free(), state.at(0).has_waitlist_capacity()),
                (3, 0, false)
            );
            apply(&mut state, cancel("cho"));
            assert_eq!((state.at(0).ranks(), state.at(0).free(), state.at(0).waiting()), (3, 0, 1));
            assert_eq!(apply(&mut state, claim("eve")), Verdict::SoldOut);
        }
    }
}
