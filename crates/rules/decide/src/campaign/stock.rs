//! The stock, restocks and reductions.

use alloc::{boxed::Box, collections::VecDeque, string::String, vec::Vec};

use dibs_model::{
    CodeSource, Keys, Rule, Timestamp, Verdict,
    allotment::{CounterId, Demand, Limit, Reach},
    limits::{RESTOCK_KEYS, STOCK},
};

use super::{Campaign, futility::Futility, history::ChangeKind, rows::NO_STOCK};
use crate::{encoding::encode_fields, event::Event, record::Context};

#[derive(Default)]
pub(super) struct Restocks {
    /// Idempotency keys of the latest restocks, each with the stock that it led to.
    latest: VecDeque<(Box<str>, u64)>,
    /// See [`Campaign::stock_lowered_at`].
    lowered_at: Option<Timestamp>,
}

encode_fields!(Restocks { latest, lowered_at });

impl Campaign {
    /// Its `stock` after restocks and reductions. Without one, the sum of its rows.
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

    /// The units that are not free: those of live and spent wins, and the withheld ones.
    pub(super) fn used_units(&self) -> u64 {
        self.stock.min(self.live() + self.spent_units() + self.withheld())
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
        self.counters_within(Reach::Stock, per, now)
    }

    fn counters_within(&self, reach: Reach, per: &Keys, now: Timestamp) -> Result<Vec<CounterId>, String> {
        if per.is_empty() && self.spec().stock.is_none() {
            return Err(NO_STOCK.into());
        }
        self.spec().allotment.counters_within(reach, per, self.spec().round_to_claim(now))
    }

    /// The round that a restock of the `raised` counters would open, although `per` does not name it.
    ///
    /// Example: 5 May is a holiday with 0. A delivery for one store on that day must not open it.
    pub fn round_opened_by_restock(&self, per: &Keys, raised: &[CounterId], now: Timestamp) -> Option<u32> {
        // The unit of a grant does not make a holiday a working day.
        let is_shut = |counter @ (_, period, _): CounterId| {
            period > 0 && self.max_of(counter) <= self.quantities.on_top(counter)
        };
        let opens = per.get("round").is_none() && raised.iter().copied().any(is_shut);
        opens.then(|| self.spec().round_to_claim(now))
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

    /// The first round of each later period in which a row has its own quantity.
    pub(super) fn restocked_rounds(&self, after: u32) -> impl Iterator<Item = u32> {
        self.shared_limits().flat_map(move |(index, limit)| {
            let periods = self.quantities.periods(index).filter(move |period| *period > limit.period(after));
            periods.filter_map(|period| limit.first_round(period))
        })
    }

    pub(super) fn set_stock(&mut self, stock: u64, now: Timestamp) {
        if stock < self.stock && (self.is_committed(now) || self.do_grants_need_restocks()) {
            self.restocks.lowered_at = Some(now);
        }
        let before = core::mem::replace(&mut self.stock, stock);
        self.withhold_added_units(before);
    }

    /// When a new stock last took free units from a running campaign.
    pub(super) fn stock_lowered_at(&self) -> Option<Timestamp> {
        self.restocks.lowered_at
    }

    /// Ranks are never reused, so every released unit uses up one more rank.
    pub(super) fn has_ranks_for(&self, stock: u64) -> bool {
        stock + (self.winners.len() - self.winners.live()) <= STOCK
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
        let counters = self.counters_within(reach, per, now).map_err(Futility::Keys)?;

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
        self.plan_difference(per, reach, difference, now);

        let (to_stock, kind) = match reach {
            Reach::Row => (0, ChangeKind::Change),
            Reach::Stock => (difference, ChangeKind::Reduce { units: difference.unsigned_abs() }),
        };
        let before = self.stock;
        self.add_units(counters, difference, to_stock);
        self.withhold_added_units(before);
        kind
    }

    /// Raises the stock and each limit without a person by exactly what one win takes. The rows go on
    /// following their limits.
    pub(super) fn add_units_on_top(&mut self, round: u32, demand: &Demand<'_>) {
        // The older rules would turn the units into an own quantity with their next change.
        self.upgrade();

        let spec = &self.definition.spec;
        let axes = spec.allotment.axes().iter();
        let values = axes.map(|axis| (axis.name(), axis.value_in(demand.combination))).collect();
        self.quantities.add_on_top(spec, round, &values, demand.quantity.into());
        self.add_to_stock(demand.quantity.into());
    }

    /// The same for a stored grant, which gives the rows their own quantities.
    pub(super) fn add_units_for(&mut self, round: u32, demand: &Demand<'_>) {
        let counter = |(index, limit): (u8, &Limit)| {
            (index, limit.period(round), limit.combination(demand.combination))
        };
        let units = demand.quantity.into();
        self.add_units(self.shared_limits().map(counter).collect(), units, units);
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
        self.plan_difference(&per, Reach::Stock, units as i64, context.now);
        let before = self.stock;
        self.add_units(counters, units as i64, units as i64);
        self.withhold_added_units(before);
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
