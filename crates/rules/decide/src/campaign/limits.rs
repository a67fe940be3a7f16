//! Limits. A claim wins only if every counter that it touches has capacity, and a release gives back what the
//! win took.
//!
//! A limit that names `user` has no state: it adds up the wins of the user. Every other limit counts only its
//! latest period, and only the counters that are in use. Until a draw, the limits per fact count the waiting
//! claims too, so that one person has one entry.
//!
//! Example: 40 of 100 units are free, but store A has sold 10 of its 10.
//! A claim for store A cannot win, because it would oversell that store.

use alloc::vec::Vec;

use dibs_model::{
    Counter, Keys, Rank, Shortage, Terms, Timestamp, Verdict,
    allotment::{CounterId, Demand, Limit},
    limits::{FACTS, LIMITS, MAX_CLOCK_SKEW_MS, SPENT_WINS, USER_WINS},
};
use foldhash::quality::FixedState;
use hashbrown::HashMap;

use super::{Campaign, serving::Barrier, terms::Share};
use crate::{
    encoding::{Encoded, Reader},
    persons::{NOBODY, Person},
    queue::WaitingClaim,
    winners::Win,
};

/// Used units of the stock and of each limit. They are recomputed from the wins and the waitlist, so
/// snapshots omit them.
pub(super) struct Counters {
    /// One for each limit.
    tallies: Vec<Tally>,
    /// The claims that wait for a draw, for each limit. Their period is always 0, because they belong to the
    /// current round.
    entered: Vec<Tally>,
    /// Units of all wins that have not given them back.
    live: u64,
    /// Units of the coupons that have expired and returned to the stock.
    returned: u64,
    /// Units of the [spent](Campaign::is_spent) wins.
    spent: u64,
    seed: u64,
}

/// The counters of one limit, in its latest period.
struct Tally {
    period: u32,
    /// By combination and person. It has no zeros. Never iterated, because the order depends on the seed.
    used: HashMap<(u32, Person), u32, FixedState>,
    total: u64,
}

impl Counters {
    pub(super) fn new(seed: u64) -> Counters {
        Counters { tallies: Vec::new(), entered: Vec::new(), live: 0, returned: 0, spent: 0, seed }
    }
}

impl Encoded for Counters {
    fn encode_into(&self, _: &mut Vec<u8>) {}

    fn read(from: &mut Reader<'_>) -> Option<Counters> {
        Some(Counters::new(from.seed))
    }
}

impl Tally {
    fn new(period: u32, seed: u64) -> Tally {
        Tally { period, used: HashMap::with_hasher(FixedState::with_seed(seed)), total: 0 }
    }

    fn used(&self, period: u32, key: (u32, Person)) -> u32 {
        if period == self.period { self.used.get(&key).copied().unwrap_or(0) } else { 0 }
    }

    fn set(&mut self, key: (u32, Person), change: impl FnOnce(u32) -> u32) {
        let used = self.used.entry(key).or_insert(0);
        let after = change(*used);
        let before = core::mem::replace(used, after);
        self.total = self.total + u64::from(after) - u64::from(before);
        if after == 0 {
            self.used.remove(&key);
        }
    }
}

/// A counter that a claim touches.
#[derive(Clone, Copy)]
struct Touched<'a> {
    counter: Counter,
    limit: Option<&'a Limit>,
    max: u64,
    used: u64,
    needed: u32,
}

impl Touched<'_> {
    /// A limit on all wins of one user, apart from the `limits` of the definition.
    fn per_user(max: u64, used: u64, needed: u32) -> Self {
        Touched { counter: Counter::PerUser, limit: None, max, used, needed }
    }

    fn shortage(&self, next_round: u32) -> Shortage {
        Shortage { counter: self.counter, max: self.max as u32, left: self.left() as u32, next_round }
    }

    fn left(&self) -> u64 {
        self.max.saturating_sub(self.used)
    }

    fn is_full(&self) -> bool {
        self.left() < self.needed.into()
    }

    fn is_personal(&self) -> bool {
        self.limit.map_or(self.counter == Counter::PerUser, Limit::is_personal)
    }
}

impl Campaign {
    /// Number of units that wins use, including reservations.
    pub fn live(&self) -> u64 {
        self.counters.live
    }

    /// Number of units that have not returned, because their cancelled or expired wins had imported codes.
    pub fn spent_units(&self) -> u64 {
        self.counters.spent
    }

    /// Units of all wins that [count as won](Win::counts_as_won).
    pub fn won_units(&self) -> u64 {
        self.live() - self.pending_units() + self.counters.returned
    }

    /// The smallest remainder of the stock and of each limit in a round. Events depend on it, and views ask
    /// [`Campaign::left`].
    pub fn available(&self, round: u32) -> u64 {
        self.shared_limits().map(|limit| self.left_of(limit, round)).fold(self.free(), u64::min)
    }

    pub(super) fn left_of(&self, (index, limit): (u8, &Limit), round: u32) -> u64 {
        let period = limit.period(round);
        let tally = &self.counters.tallies[usize::from(index)];
        let capacity = self.capacity_of((index, limit), round);
        let used = if period == tally.period { tally.total } else { 0 };
        // With axes, the withheld units would need a pass over all counters. This is an upper bound then.
        let withheld = if limit.axes().next().is_none() { self.withheld_in((index, period, 0)) } else { 0 };
        capacity.saturating_sub(used + withheld)
    }

    /// The first round, from `round` on, by which all full limits have reset. `None` if the stock or a limit
    /// stays exhausted.
    pub(super) fn first_round_with_units(&self, round: u32) -> Option<u32> {
        if self.free() == 0 {
            return None;
        }
        let mut full = self.shared_limits().filter(|limit| self.left_of(*limit, round) == 0);
        full.try_fold(round, |next, (_, limit)| Some(next.max(limit.next_round(round)?)))
    }

    /// Like [`Campaign::first_round_with_units`], for a quantity and the limits that count only by the fixed
    /// axes of a combination.
    pub(super) fn round_after_full_limits(
        &self,
        round: u32,
        combination: u32,
        fixed: u32,
        quantity: u32,
    ) -> Option<u32> {
        let mut next = round;
        for (limit, counter) in self.fixed_counters(round, combination, fixed) {
            if self.left_in(counter) >= quantity.into() {
                continue;
            }

            let (index, period, combination) = counter;
            let may_fit_later = limit.max(period, combination) >= quantity
                || !limit.is_constant_from(period)
                || self.quantities.periods(index).next_back() > Some(period);
            if !may_fit_later {
                return None;
            }
            next = next.max(limit.next_round(round)?);
        }
        Some(next)
    }

    /// Whether these values have no units in a round.
    pub(super) fn has_zero_limit(&self, round: u32, combination: u32, fixed: u32) -> bool {
        self.fixed_counters(round, combination, fixed).any(|(limit, counter @ (_, period, combination))| {
            (self.shuts_empty_rows() || limit.max(period, combination) == 0) && self.max_of(counter) == 0
        })
    }

    /// Like [`Campaign::has_zero_limit`], as shown to customers. The unit of a grant does not open a holiday.
    pub(super) fn offers_nothing(&self, round: u32, combination: u32, fixed: u32) -> bool {
        let has_only_grants = |counter| (1..=self.quantities.on_top(counter)).contains(&self.max_of(counter));
        self.has_zero_limit(round, combination, fixed)
            || self.fixed_counters(round, combination, fixed).any(|(_, counter)| has_only_grants(counter))
    }

    /// Whether a limit gives a whole round no units, apart from those that grants have taken. Nobody waits
    /// for it, or in it.
    pub fn is_round_empty(&self, round: u32) -> bool {
        let is_empty = |shared @ (index, limit): (u8, &Limit)| {
            self.capacity_of(shared, round) <= self.quantities.on_top_in(index, limit.period(round))
                && self.left_of(shared, round) == 0
        };
        self.shuts_empty_rows() && self.shared_limits().any(is_empty)
    }

    /// The maximums of all counters of a limit in a round.
    pub(super) fn capacity_of(&self, (index, limit): (u8, &Limit), round: u32) -> u64 {
        let period = limit.period(round);
        limit.capacity(period).saturating_add_signed(self.quantities.added_to(index, period))
    }

    fn fixed_counters(
        &self,
        round: u32,
        combination: u32,
        fixed: u32,
    ) -> impl Iterator<Item = (&Limit, CounterId)> {
        self.shared_limits()
            .filter(move |(_, limit)| limit.axes().all(|axis| fixed & 1 << axis != 0))
            .map(move |(index, limit)| (limit, (index, limit.period(round), limit.combination(combination))))
    }

    /// The maximum of a counter: its own quantity, or else that of its limit.
    pub fn max_of(&self, counter: CounterId) -> u64 {
        self.quantities.of(self.spec(), counter)
    }

    /// Remaining units of a counter that all users share.
    pub(super) fn left_in(&self, counter: CounterId) -> u64 {
        self.max_of(counter).saturating_sub(self.used_in(counter) + self.withheld_in(counter))
    }

    pub(super) fn used_in(&self, (index, period, combination): CounterId) -> u64 {
        self.counters.tallies[usize::from(index)].used(period, (combination, NOBODY)).into()
    }

    /// Number of units that a combination can still get in a round. Only limits whose axes are all known
    /// count.
    pub(super) fn available_in(&self, round: u32, combination: u32, is_known: impl Fn(usize) -> bool) -> u64 {
        let touched = self.shared_counters(round, combination, 1);
        let known = touched.filter(|touched| touched.limit.is_none_or(|limit| limit.axes().all(&is_known)));
        known.map(|touched| touched.left()).min().unwrap_or(0)
    }

    /// The exhausted counter with the most axes, among the stock and the shared limits. `None` if the claim
    /// fits all of them.
    pub(super) fn narrowest_barrier(&self, round: u32, combination: u32, quantity: u32) -> Option<Barrier> {
        let full = self.shared_counters(round, combination, quantity).filter(Touched::is_full);
        let narrowest = full.max_by_key(|touched| touched.limit.map(|limit| limit.axes().count()))?;
        let Counter::Limit(index) = narrowest.counter else { return Some(None) };
        Some(narrowest.limit.map(|limit| (index, limit.combination(combination))))
    }

    /// Whether a recovered win would oversell a shared limit. Counters of earlier rounds are not kept, and
    /// count as unused.
    ///
    /// Example: store A has sold 10 of its 10 units, and a receipt proves a lost win there.
    /// That win exceeds the limit, even if 40 units of the stock are free.
    pub(super) fn exceeds_limit(&self, terms: &Terms, now: Timestamp) -> bool {
        self.round_and_combination(terms, self.spec().round_at(now)).is_some_and(|(round, combination)| {
            // The withheld units are there for this win.
            self.fixed_counters(round, combination, u32::MAX)
                .any(|(_, counter)| self.used_in(counter) + u64::from(terms.quantity) > self.max_of(counter))
        })
    }

    /// Returns the refusal for a claim that exceeds a counter, or `None` if the claim fits all counters.
    ///
    /// If several are full, the refusal names a personal limit before a shared one, and then the counter that
    /// stays full longest.
    pub(super) fn shortage(&self, user: &str, demand: &Demand<'_>, round: u32) -> Option<Verdict> {
        // Without rounds, choices and `limits`, only the stock can be short.
        if self.spec().allotment.is_plain() {
            return (self.free() == 0).then_some(Verdict::SoldOut);
        }

        const NEVER: u32 = u32::MAX;
        let personal = self.personal_counters(user, demand, round);
        let shared = self.shared_counters(round, demand.combination, demand.quantity);

        // The claim can win again in the round by which all full counters have reset.
        let mut next_round = 0;
        let mut reported = None;
        for full in personal.chain(shared).filter(Touched::is_full) {
            let reset_round = full.limit.and_then(|limit| limit.next_round(round)).unwrap_or(NEVER);
            next_round = next_round.max(reset_round);

            let priority = (full.is_personal(), reset_round);
            if reported.is_none_or(|(highest, _)| highest < priority) {
                reported = Some((priority, full));
            }
        }
        let (_, full) = reported?;

        // A next round of 0 tells the caller that no later round will help.
        let has_next_round = self.spec().round_start(next_round) != Timestamp::NEVER;
        let shortage = full.shortage(if has_next_round { next_round } else { 0 });
        Some(if full.is_personal() { Verdict::LimitReached(shortage) } else { Verdict::Full(shortage) })
    }

    /// The user's latest live win that counts in a personal counter without room for this claim.
    pub(super) fn latest_win_in_full_limit(
        &self,
        user: &str,
        demand: &Demand<'_>,
        round: u32,
    ) -> Option<Win<'_>> {
        let persons = self.persons_in(demand);
        let latest_in = |full: Touched<'_>| {
            let counts = |win: &Win<'_>| match (full.limit, self.share(win)) {
                (Some(limit), Some(share)) => {
                    is_in_same_counter(limit, &share, round, demand.combination)
                        && limit.persons().iter().all(|fact| self.has_person(win, *fact, persons[*fact]))
                }
                (limit, _) => limit.is_none(),
            };
            self.winners.wins_of(user).find(|win| win.status.is_live() && counts(win))
        };

        let full = self.personal_counters(user, demand, round).filter(Touched::is_full);
        full.filter_map(latest_in).max_by_key(|win| win.ordinal)
    }

    /// Checks a grant against the limits that count per user and name no other person, such as a card.
    ///
    /// Only wins that still have their units count. The win with the rank `replaced` does not, because the
    /// grant replaces it.
    pub(super) fn check_user_limits(
        &self,
        user: &str,
        demand: &Demand<'_>,
        round: u32,
        replaced: Rank,
    ) -> Result<(), Verdict> {
        let live_wins =
            || self.winners.wins_of(user).filter(|win| win.status.is_live() && win.rank != replaced);

        for (index, limit) in (0..).zip(self.spec().allotment.limits()) {
            if !limit.names_user() || !limit.persons().is_empty() {
                continue;
            }
            let shares = live_wins().filter_map(|win| self.share(&win));
            let counted = shares.filter(|share| is_in_same_counter(limit, share, round, demand.combination));
            let touched = Touched {
                counter: Counter::Limit(index),
                limit: Some(limit),
                max: limit.max(limit.period(round), limit.combination(demand.combination)).into(),
                used: counted.map(|share| u64::from(limit.amount(share.quantity))).sum(),
                needed: limit.amount(demand.quantity),
            };
            if touched.is_full() {
                return Err(Verdict::LimitReached(touched.shortage(0)));
            }
        }

        // Then `per_user_limit`, and the built-in cap on the number of wins of one user.
        let units = live_wins().map(|win| u64::from(self.quantity(&win))).sum();
        let per_user = [
            self.per_user_counter(units, demand.quantity),
            Touched::per_user(USER_WINS as u64, self.winners.count_of(user) as u64, 1),
        ];
        match per_user.into_iter().find(Touched::is_full) {
            Some(full) => Err(Verdict::LimitReached(full.shortage(0))),
            None => Ok(()),
        }
    }

    /// The counter of `per_user_limit`. A limit of 0 means none, so its counter is never full.
    fn per_user_counter(&self, used: u64, quantity: u32) -> Touched<'_> {
        let max = self.spec().per_user_limit.into();
        Touched::per_user(max, used, if max > 0 { quantity } else { 0 })
    }

    pub(super) fn shared_limits(&self) -> impl Iterator<Item = (u8, &Limit)> {
        (0..).zip(self.spec().allotment.limits()).filter(|(_, limit)| !limit.is_personal())
    }

    /// The counters that a claim shares with other users: one of each shared limit, and then the stock.
    fn shared_counters(
        &self,
        round: u32,
        combination: u32,
        needed: u32,
    ) -> impl Iterator<Item = Touched<'_>> {
        let stock = Touched {
            counter: Counter::Stock,
            limit: None,
            max: self.stock,
            used: self.stock - self.free(),
            needed,
        };

        let of_limits = self.shared_limits().map(move |(index, limit)| {
            let counter = (index, limit.period(round), limit.combination(combination));
            let max = self.max_of(counter);
            let used = self.used_in(counter) + self.withheld_in(counter);
            Touched { counter: Counter::Limit(index), limit: Some(limit), max, used, needed }
        });
        of_limits.chain([stock])
    }

    /// Lists the counters that a claim uses for its user, and for facts that identify a person, such as a
    /// card.
    ///
    /// The order is: one counter for each personal limit, `per_user_limit`, and the built-in caps on the wins
    /// of one user.
    fn personal_counters(
        &self,
        user: &str,
        demand: &Demand<'_>,
        round: u32,
    ) -> impl Iterator<Item = Touched<'_>> {
        let Demand { combination, quantity, .. } = *demand;
        let persons = self.persons_in(demand);
        let user_usage = self.add_up_wins(user, round, combination, persons);

        let personal = (0..).zip(self.spec().allotment.limits()).filter(|(_, limit)| limit.is_personal());
        let of_limits = personal.map(move |(index, limit): (u8, &Limit)| {
            let period = limit.period(round);
            let combination = limit.combination(combination);
            // A limit that does not name the user names exactly one fact, and has a stored counter.
            let used = if limit.names_user() {
                user_usage.of_limits[usize::from(index)]
            } else {
                self.used_by_person((index, period, combination), persons[limit.persons()[0]])
            };
            Touched {
                counter: Counter::Limit(index),
                limit: Some(limit),
                max: limit.max(period, combination).into(),
                used: used.into(),
                needed: limit.amount(quantity),
            }
        });

        of_limits.chain([
            self.per_user_counter(user_usage.units as u64, quantity),
            Touched::per_user(USER_WINS as u64, user_usage.wins as u64, 1),
            Touched::per_user(SPENT_WINS as u64, user_usage.spent as u64, 1),
        ])
    }

    /// What the wins and draw entries of a person take from a limit per fact.
    fn used_by_person(&self, (index, period, combination): CounterId, person: Person) -> u32 {
        // A person without a win or an entry is in no counter.
        if person == NOBODY {
            return 0;
        }

        let key = (combination, person);
        let won = self.counters.tallies[usize::from(index)].used(period, key);
        let entered = self.counters.entered[usize::from(index)].used(0, key);
        won + entered
    }

    /// Adds up how much a user's earlier wins use of the counters that a new claim needs. The claim is for
    /// this round, combination and persons.
    fn add_up_wins(&self, user: &str, round: u32, combination: u32, persons: [Person; FACTS]) -> UserUsage {
        let mut usage = UserUsage { wins: self.winners.count_of(user), ..UserUsage::default() };
        if usage.wins == 0 {
            return usage;
        }

        let limits = self.spec().allotment.limits();
        let wins = self.recent_wins_of(user, |won_in| self.can_count_in(round, won_in));
        for win in wins {
            // A win that no longer counts towards the user's limits is "spent". Such wins have their own cap.
            if !self.counts_for_owner(&win) {
                usage.spent += usize::from(self.round_of(&win) == round);
                continue;
            }
            usage.units += self.quantity(&win) as usize;

            let Some(share) = self.share(&win) else { continue };
            for (used, limit) in usage.of_limits.iter_mut().zip(limits) {
                if limit.names_user()
                    && is_in_same_counter(limit, &share, round, combination)
                    && limit.persons().iter().all(|fact| self.has_person(&win, *fact, persons[*fact]))
                {
                    *used += limit.amount(share.quantity);
                }
            }
        }
        usage
    }

    /// Whether a win of the round `won_in` can count against its user in `round`.
    fn can_count_in(&self, round: u32, won_in: u32) -> bool {
        let mut of_user = self.spec().allotment.limits().iter().filter(|limit| limit.names_user());
        self.spec().per_user_limit > 0
            || won_in == round
            || of_user.any(|limit| limit.period(won_in) == limit.period(round))
    }

    /// Whether a win has this person in a fact. A grant and a claim from a new device both have `NOBODY`, but
    /// must not count as the same person.
    fn has_person(&self, win: &Win<'_>, fact: usize, person: Person) -> bool {
        self.persons_of(win)[fact] == person && (person != NOBODY || self.granted(win.rank).is_none())
    }

    /// Adds a win to the counters, according to its current status.
    pub(super) fn count(&mut self, rank: Rank) {
        self.adjust(rank, false, u64::wrapping_add, u32::saturating_add);
    }

    /// Reverts [`Campaign::count`]. Call it before the status of the win changes.
    pub(super) fn uncount(&mut self, rank: Rank) {
        self.adjust(rank, false, u64::wrapping_sub, u32::saturating_sub);
    }

    /// Counts the units of a released win as used in the stock and the shared limits, until
    /// [`Campaign::vacate`].
    pub(super) fn occupy(&mut self, rank: Rank) {
        self.adjust(rank, true, u64::wrapping_add, u32::saturating_add);
    }

    pub(super) fn vacate(&mut self, rank: Rank) {
        self.adjust(rank, true, u64::wrapping_sub, u32::saturating_sub);
    }

    /// Adds a win to the counters or subtracts it. `change_total` and `change` are that addition or
    /// subtraction, for the campaign's totals and for the counters of limits.
    ///
    /// With `as_live`, a released win counts in the stock and the shared limits as if it still had its units.
    /// A spent win does so anyway.
    fn adjust(
        &mut self,
        rank: Rank,
        as_live: bool,
        change_total: fn(u64, u64) -> u64,
        change: fn(u32, u32) -> u32,
    ) {
        let win = self.winners.get(rank).expect("the win exists");
        let is_spent = self.is_spent(&win);
        if as_live && is_spent {
            return;
        }
        let is_live = as_live || win.status.is_live();
        let counts_for_owner = !as_live && self.counts_for_owner(&win);
        let units = self.quantity(&win).into();

        if is_spent {
            self.counters.spent = change_total(self.counters.spent, units);
        }
        if is_live {
            self.counters.live = change_total(self.counters.live, units);
        } else if win.counts_as_won() {
            self.counters.returned = change_total(self.counters.returned, units);
        }

        let Some(share) = self.share(&win) else { return };
        let persons = self.persons_of(&win);
        for (tally, limit) in self.counters.tallies.iter_mut().zip(self.definition.spec.allotment.limits()) {
            // Only the latest period is counted, so a win of a later one starts its limit afresh.
            let period = limit.period(share.round);
            if period > tally.period {
                *tally = Tally::new(period, self.counters.seed);
            }

            // A limit per person counts the win while it counts for its owner. A shared limit counts it while
            // it has its units. A limit that names the user has no stored counter.
            let person = limit.persons().first().map(|fact| persons[*fact]);
            let counts = match person {
                Some(person) => counts_for_owner && person != NOBODY,
                None => is_live || is_spent,
            };
            if counts && period == tally.period && !limit.names_user() {
                let key = (limit.combination(share.combination), person.unwrap_or(NOBODY));
                tally.set(key, |used| change(used, limit.amount(share.quantity)));
            }
        }
    }

    /// Adds a claim that waits for a draw to the limits per fact, or takes it out.
    pub(super) fn count_entered(&mut self, claim: &WaitingClaim, change: fn(u32, u32) -> u32) {
        if !self.awaits_draw() {
            return;
        }

        let persons = Vec::from_iter(claim.persons.iter().map(|value| self.add_person(value)));
        for (tally, limit) in self.counters.entered.iter_mut().zip(self.definition.spec.allotment.limits()) {
            if let (Some(fact), false) = (limit.persons().first(), limit.names_user()) {
                let key = (limit.combination(claim.shape.combination), persons[*fact]);
                tally.set(key, |used| change(used, limit.amount(claim.shape.quantity)));
            }
        }
    }

    pub(super) fn forget_entered(&mut self) {
        self.counters.entered = self.empty_tallies();
    }

    /// Whether this counter is a limit per fact of which the user has taken nothing, so that others have
    /// filled it.
    pub fn is_filled_by_others(&self, user: &str, counter: Counter, now: Timestamp) -> bool {
        let Counter::Limit(index) = counter else { return false };
        let limit = &self.spec().allotment.limits()[usize::from(index)];
        if limit.names_user() || limit.persons().is_empty() {
            return false;
        }

        let period = limit.period(self.spec().round_at(now));
        let mut own_wins = self.winners.wins_of(user);
        !own_wins.any(|win| self.counts_for_owner(&win) && limit.period(self.round_of(&win)) == period)
    }

    /// When a counter became full: the time of its last win before `pressed_at`. A `limit` of `None` means
    /// the stock.
    pub fn filled_at(&self, limit: Option<u8>, choice: &Keys, pressed_at: Timestamp) -> Option<Timestamp> {
        let allotment = &self.spec().allotment;
        let latest = Timestamp(pressed_at.0 + MAX_CLOCK_SKEW_MS);
        let Some(limit) = limit.and_then(|index| allotment.limits().get(usize::from(index))) else {
            return self.last_taken_at(latest).map(|at| at.min(pressed_at));
        };

        let axes = limit.axes().map(|axis| &allotment.axes()[axis]);
        let values =
            Vec::from_iter(axes.filter_map(|axis| Some((axis, axis.index_of(choice.get(axis.name())?)?))));
        let period = limit.period(self.spec().round_at(pressed_at));

        // Goes back from the attempt to the latest win with its values, but not into an earlier period.
        let wins = (1..=self.win_count()).rev().filter_map(|ordinal| self.winners.nth(ordinal));
        let mut shares = wins
            .filter_map(|win| Some((self.won_at(&win), self.share(&win)?)))
            .skip_while(|(at, _)| *at > latest);
        let (won_at, share) = shares.find(|(_, share)| {
            limit.period(share.round) < period
                || values.iter().all(|(axis, value)| axis.index_in(share.combination) == *value)
        })?;
        (limit.period(share.round) == period).then_some(won_at.min(pressed_at))
    }

    fn empty_tallies(&self) -> Vec<Tally> {
        self.spec().allotment.limits().iter().map(|_| Tally::new(0, self.counters.seed)).collect()
    }

    /// Makes the counters from the wins and the waitlist.
    pub(super) fn recount(&mut self) {
        let tallies = self.empty_tallies();
        let entered = self.empty_tallies();
        self.counters =
            Counters { tallies, entered, live: 0, returned: 0, spent: 0, seed: self.counters.seed };

        let waitlist = core::mem::take(&mut self.waitlist);
        for (_, claim) in waitlist.unordered() {
            self.count_entered(claim, u32::saturating_add);
        }
        self.waitlist = waitlist;

        for ordinal in 1..=self.win_count() {
            self.count(self.winners.nth(ordinal).expect("ordinals have no gaps").rank);
        }
    }

    pub(super) fn with_counters(mut self) -> Campaign {
        self.recount();
        self
    }
}

/// Whether a limit counts a win in the same counter as a claim with this round and combination.
fn is_in_same_counter(limit: &Limit, share: &Share, round: u32, combination: u32) -> bool {
    limit.period(share.round) == limit.period(round)
        && limit.combination(share.combination) == limit.combination(combination)
}

/// What the wins of one user take from the counters that a claim touches.
#[derive(Clone, Copy, Default)]
struct UserUsage {
    of_limits: [u32; LIMITS],
    units: usize,
    wins: usize,
    /// Wins of this round that no longer count.
    spent: usize,
}
