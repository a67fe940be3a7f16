//! The own quantities of rows (docs/decisions/0063).
//!
//! A *row* is a counter of a limit without a person, such as one store on one day. It has the quantity of its
//! limit, unless staff have given it its own. The units that grants have added come on top of the limit.
//!
//! Claims find a counter by numbers, and those differ from one definition to the next. So an own quantity is
//! stored by the names of its values and by its date. It stays while a definition lacks its row.

use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};

use dibs_model::{
    Allotment, CampaignSpec, Keys, When, Zone,
    allotment::{CounterId, Limit},
};

use crate::encoding::{Encoded, Reader, encode_bytes, encode_fields};

/// The own quantities of a campaign's rows, under one definition.
#[derive(Clone, Default)]
pub struct Quantities {
    /// What staff have set. A number is that of the limit's period.
    own: BTreeMap<(Row, When), u64>,
    /// The units that grants have added, by the round and the values of their coupons.
    granted: BTreeMap<(u32, Keys), u64>,
    /// The same by counter. An own quantity includes them.
    on_top: BTreeMap<CounterId, u64>,
    /// What own quantities and grants add to the limits, by limit and period.
    pub(super) added: BTreeMap<(u8, u32), Added>,
    /// The counters in `added` that have no own quantity.
    following: BTreeSet<CounterId>,
    /// The latest zone of the rounds. It stays when they lose it, so that the dates still hold.
    zone: Option<Zone>,
}

/// A row in any definition, apart from its time.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Row {
    /// The keys of its limit. The value of a round or a period is empty.
    keys: Keys,
    /// Number of earlier limits with the same keys.
    earlier_limits: u8,
}

#[derive(Clone, Default)]
pub(super) struct Added {
    pub(super) by_combination: BTreeMap<u32, i64>,
    /// Their effect on the sum of the maximums.
    pub(super) total: i64,
}

encode_fields!(Quantities { own, granted, on_top, added, following, zone });
encode_fields!(Row { keys, earlier_limits });
encode_fields!(Added { by_combination, total });

impl Encoded for When {
    fn encode_into(&self, out: &mut Vec<u8>) {
        let numbers: (u8, i64) = match *self {
            When::Number(number) => (0, number.into()),
            When::Date(day) => (1, day),
            When::Time(ms) => (2, ms),
        };
        numbers.encode_into(out);
    }

    fn read(from: &mut Reader<'_>) -> Option<When> {
        match from.read::<(u8, i64)>()? {
            (0, number) => number.try_into().ok().map(When::Number),
            (1, day) => Some(When::Date(day)),
            (2, ms) => Some(When::Time(ms)),
            _ => None,
        }
    }
}

impl Encoded for Zone {
    fn encode_into(&self, out: &mut Vec<u8>) {
        encode_bytes(out, self.text().as_bytes());
    }

    fn read(from: &mut Reader<'_>) -> Option<Zone> {
        Zone::parse(from.text()?)
    }
}

impl Row {
    fn of(allotment: &Allotment, (index, _, combination): CounterId) -> Row {
        let value_of = |key: &str| {
            let axis = allotment.axes().iter().find(|axis| axis.name() == key);
            axis.map_or("", |axis| axis.value_in(combination))
        };
        let keys =
            allotment.limits()[usize::from(index)].per().iter().map(|key| (key, value_of(key))).collect();
        let earlier_limits = limits_with(&keys, allotment).take_while(|other| *other < index).count() as u8;
        Row { keys, earlier_limits }
    }

    /// The index of its limit, if the allotment has that.
    fn limit_in(&self, allotment: &Allotment) -> Option<u8> {
        limits_with(&self.keys, allotment).nth(self.earlier_limits.into())
    }

    /// Its combination, if the allotment has its values.
    fn combination_in(&self, allotment: &Allotment) -> Option<u32> {
        let part =
            |(name, value)| allotment.axes().iter().find(|axis| axis.name() == name)?.part(Some(value)).ok();
        self.keys.iter().filter(|(_, value)| !value.is_empty()).map(part).sum()
    }
}

/// The indexes of the limits without a person that have these keys, in any order.
fn limits_with(keys: &Keys, allotment: &Allotment) -> impl Iterator<Item = u8> {
    let has_keys = |limit: &Limit| {
        limit.per().len() == keys.len() && limit.per().iter().all(|key| keys.get(key).is_some())
    };
    let limits = (0..).zip(allotment.limits());
    limits.filter(move |(_, limit)| !limit.is_personal() && has_keys(limit)).map(|(index, _)| index)
}

impl Quantities {
    /// The same grants, with these own quantities in place of the present ones.
    pub(super) fn with_own(
        &self,
        spec: &CampaignSpec,
        zone: Option<Zone>,
        own: impl Iterator<Item = (CounterId, u64)>,
    ) -> Quantities {
        let mut quantities = self.without_own(spec, zone);
        for (counter, quantity) in own {
            quantities.set(spec, counter, quantity);
        }
        quantities
    }

    /// Only the units of the grants, under this definition.
    fn without_own(&self, spec: &CampaignSpec, zone: Option<Zone>) -> Quantities {
        let mut quantities = Quantities { zone, ..Quantities::default() };
        for ((round, values), units) in &self.granted {
            quantities.add_on_top(spec, *round, values, *units);
        }
        quantities
    }

    pub(super) fn zone(&self) -> Option<&Zone> {
        self.zone.as_ref()
    }

    /// The counters with an own quantity or the units of a grant, each with its difference from the limit.
    pub fn differences(&self) -> impl Iterator<Item = (CounterId, i64)> {
        self.added.iter().flat_map(|((limit, period), added)| {
            added.by_combination.iter().map(|(combination, units)| ((*limit, *period, *combination), *units))
        })
    }

    /// Whether staff have given a counter its own quantity.
    pub fn has_own(&self, counter: CounterId) -> bool {
        self.difference(counter).is_some() && !self.following.contains(&counter)
    }

    /// The counters of a limit that have their own quantity in a period.
    pub(super) fn own_in(&self, limit: u8, period: u32) -> impl Iterator<Item = CounterId> {
        let added = self.added.get(&(limit, period));
        let combinations = added.into_iter().flat_map(|added| added.by_combination.keys());
        combinations.map(move |combination| (limit, period, *combination)).filter(|own| self.has_own(*own))
    }

    /// The units that grants have added to a counter.
    pub(super) fn on_top(&self, counter: CounterId) -> u64 {
        self.on_top.get(&counter).copied().unwrap_or(0)
    }

    /// The same for all counters of a limit in a period.
    pub(super) fn on_top_in(&self, limit: u8, period: u32) -> u64 {
        self.on_top.range((limit, period, 0)..=(limit, period, u32::MAX)).map(|(_, units)| units).sum()
    }

    /// The quantity that a counter has when it follows its limit.
    pub fn without_own_of(&self, spec: &CampaignSpec, counter: CounterId) -> u64 {
        limit_of(spec, counter) + self.on_top(counter)
    }

    /// `None` if the counter has exactly what its limit gives.
    pub(super) fn difference(&self, (limit, period, combination): CounterId) -> Option<i64> {
        self.added.get(&(limit, period))?.by_combination.get(&combination).copied()
    }

    /// The quantity of a counter, whether it is its own or that of its limit.
    pub(super) fn of(&self, spec: &CampaignSpec, counter: CounterId) -> u64 {
        limit_of(spec, counter).saturating_add_signed(self.difference(counter).unwrap_or(0))
    }

    /// What own quantities and grants add to all counters of a limit in one period.
    pub fn added_to(&self, limit: u8, period: u32) -> i64 {
        self.added.get(&(limit, period)).map_or(0, |added| added.total)
    }

    /// The periods in which a counter of a limit differs from it, in order.
    pub(super) fn periods(&self, limit: u8) -> impl DoubleEndedIterator<Item = u32> {
        self.added.range((limit, 0)..=(limit, u32::MAX)).map(|((_, period), _)| *period)
    }

    /// Adds the units of a grant to each row that its coupon counts in. A row that follows its limit goes on
    /// following it.
    pub(super) fn add_on_top(&mut self, spec: &CampaignSpec, round: u32, values: &Keys, units: u64) {
        *self.granted.entry((round, values.clone())).or_default() += units;

        let axes = spec.allotment.axes();
        let limits = (0..).zip(spec.allotment.limits());
        for (index, limit) in limits.filter(|(_, limit)| !limit.is_personal()) {
            let part = |axis: usize| axes[axis].part(values.get(axes[axis].name())).ok();
            let Some(combination) = limit.axes().map(part).sum() else { continue };
            let counter = (index, limit.period(round), combination);

            *self.on_top.entry(counter).or_default() += units;
            if self.has_own(counter) {
                self.set(spec, counter, self.of(spec, counter) + units);
            } else {
                self.reset_counter(counter);
            }
        }
    }

    /// Gives a counter its own quantity.
    pub(super) fn set(&mut self, spec: &CampaignSpec, counter: CounterId, quantity: u64) {
        self.set_counter(spec, counter, quantity);
        self.store_by_name(spec, counter);
    }

    /// Lets a counter follow its limit again.
    pub(super) fn unset(&mut self, spec: &CampaignSpec, counter: CounterId) {
        self.reset_counter(counter);
        self.store_by_name(spec, counter);
    }

    /// Stores the own quantity of a counter for later definitions, or that it has none. It belongs to the
    /// date if all rounds of that day have it, and otherwise to the round's time.
    fn store_by_name(&mut self, spec: &CampaignSpec, counter: CounterId) {
        let own_of = |counter| self.has_own(counter).then(|| self.of(spec, counter));
        let quantity = own_of(counter);

        let (index, period, combination) = counter;
        let row = Row::of(&spec.allotment, counter);
        let zone = self.zone.clone().filter(|_| spec.allotment.limits()[usize::from(index)].is_per_round());
        let date = spec.when(period, zone.as_ref()).date();
        let Some(times) = date.local_times() else {
            return self.store((row, date), quantity);
        };

        let own_in = |round| (spec.when(round, zone.as_ref()), own_of((index, round, combination)));
        let day = Vec::from_iter(spec.rounds_at(date, zone.as_ref()).map(own_in));

        if day.iter().all(|(_, own)| *own == quantity) {
            let of_times =
                (row.clone(), When::Time(*times.start()))..=(row.clone(), When::Time(*times.end()));
            self.own.extract_if(of_times, |_, _| true).for_each(drop);
            self.store((row, date), quantity);
        } else {
            self.own.remove(&(row.clone(), spec.when(period, zone.as_ref())));
            self.own.remove(&(row.clone(), date));
            self.own.extend(day.into_iter().filter_map(|(time, own)| Some(((row.clone(), time), own?))));
        }
    }

    fn store(&mut self, name: (Row, When), quantity: Option<u64>) {
        match quantity {
            Some(quantity) => self.own.insert(name, quantity),
            None => self.own.remove(&name),
        };
    }

    fn set_counter(&mut self, spec: &CampaignSpec, counter: CounterId, quantity: u64) {
        self.following.remove(&counter);
        self.set_difference(counter, quantity as i64 - limit_of(spec, counter) as i64);
    }

    /// Gives a counter the quantity of its limit, and the units of its grants.
    fn reset_counter(&mut self, counter @ (index, period, combination): CounterId) {
        let on_top = self.on_top(counter);
        self.set_difference(counter, on_top as i64);
        if on_top > 0 {
            self.following.insert(counter);
            return;
        }

        let added = self.added.get_mut(&(index, period)).expect("it was just set");
        added.by_combination.remove(&combination);
        if added.by_combination.is_empty() {
            self.added.remove(&(index, period));
        }
    }

    fn set_difference(&mut self, (index, period, combination): CounterId, difference: i64) {
        let added = self.added.entry((index, period)).or_default();
        added.total += difference - added.by_combination.insert(combination, difference).unwrap_or(0);
    }

    /// The same own quantities after a change of the definition, whose rounds may have another zone.
    pub(super) fn under(
        &self,
        before: &CampaignSpec,
        spec: &CampaignSpec,
        zone: Option<&Zone>,
    ) -> Quantities {
        let zone = zone.or(self.zone());
        let mut moved = self.without_own(spec, zone.cloned());

        // What staff have set comes second, so that it replaces the 0 of a holiday.
        let mut own = self.shut_rows(before, spec);
        own.extend(self.own.clone());

        for ((row, when), quantity) in &own {
            let found = row.limit_in(&spec.allotment).zip(row.combination_in(&spec.allotment));
            let Some((index, combination)) = found else { continue };
            let limit = &spec.allotment.limits()[usize::from(index)];

            let periods = match *when {
                When::Number(period) => period..period + 1,
                date => spec.rounds_at(date, zone),
            };
            for period in periods.filter(|period| *period <= limit.period(spec.round_count())) {
                moved.set_counter(spec, (index, period, combination), *quantity);
            }
        }
        Quantities { own, ..moved }
    }

    /// The rows that `spec` has in the rounds that staff have left without any unit, each with 0. So a new
    /// store does not open on a holiday.
    fn shut_rows(&self, before: &CampaignSpec, spec: &CampaignSpec) -> BTreeMap<(Row, When), u64> {
        let mut holidays = BTreeSet::new();
        for ((row, when), _) in self.own.iter().filter(|(_, quantity)| **quantity == 0) {
            let Some((old, new)) = row.limit_in(&before.allotment).zip(row.limit_in(&spec.allotment)) else {
                continue;
            };
            let limit = &before.allotment.limits()[usize::from(old)];
            let is_empty =
                |round| limit.capacity(round).saturating_add_signed(self.added_to(old, round)) == 0;

            let mut rounds = before.rounds_at(*when, self.zone());
            if limit.is_per_round()
                && !holidays.contains(&(new, *when))
                && !rounds.is_empty()
                && rounds.all(is_empty)
            {
                holidays.insert((new, *when));
            }
        }

        let rows_of = |(index, when): (u8, When)| {
            let combinations =
                spec.allotment.limits()[usize::from(index)].combinations().into_iter().flatten();
            combinations
                .map(move |combination| ((Row::of(&spec.allotment, (index, 0, combination)), when), 0))
        };
        holidays.into_iter().flat_map(rows_of).collect()
    }

    /// Whether a row with 0 would open, because `changed` has its values and its rounds, but not its limit.
    pub(super) fn would_open_row(&self, spec: &CampaignSpec, changed: &CampaignSpec) -> bool {
        let has_row = |spec: &CampaignSpec, row: &Row, when: When| {
            row.combination_in(&spec.allotment).is_some()
                && (when == When::Number(0) || !spec.rounds_at(when, self.zone()).is_empty())
        };
        self.own.iter().filter(|(_, quantity)| **quantity == 0).any(|((row, when), _)| {
            row.limit_in(&changed.allotment).is_none()
                && has_row(spec, row, *when)
                && has_row(changed, row, *when)
                && row.limit_in(&spec.allotment).is_some()
        })
    }
}

/// The maximum that its limit gives a counter.
pub(super) fn limit_of(spec: &CampaignSpec, (index, period, combination): CounterId) -> u64 {
    spec.allotment.limits()[usize::from(index)].max(period, combination).into()
}
