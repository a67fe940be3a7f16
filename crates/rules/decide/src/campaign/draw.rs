//! The draw. Until it happens, claims wait on the waitlist, and it then decides their order. Each round has
//! its own.

use alloc::{boxed::Box, collections::BTreeMap, string::String, vec::Vec};
use core::mem::take;

use dibs_model::{Allotment, Keys, Rank, Round, Rule, Timestamp, Verdict, limits::DRAWN_CLAIMS};

use super::{Campaign, history::ChangeKind, serving::Parking};
use crate::{
    draw::{Entry, EntryList, entry, numbered_entry, score, seed_of},
    encoding::encode_fields,
    event::Event,
    queue::{Shape, SortKey, WaitingClaim},
    record::Context,
    winners::Win,
};

/// Sorts a claim that came after the last attempt behind all entries.
const LATE: SortKey = [u8::MAX; 32];

/// The entry of each user who takes part in a draw.
type Entries = BTreeMap<Box<str>, Entry>;

#[derive(Default)]
pub(super) struct Draws {
    /// Its seed is empty until the current draw has begun.
    result: Drawn,
    /// Whether the draw has its seed, and the waitlist does not have its order yet.
    is_drawing: bool,
    /// They stay after the draw, so that everybody can check it.
    entries: Entries,
    /// Highest number so far. A number is never used again.
    last_number: u64,
    /// The draws of earlier rounds with their entries, by round.
    earlier: BTreeMap<u32, (Drawn, Entries)>,
    /// The number of each win of those rounds that had an entry.
    numbers_of_wins: BTreeMap<Rank, u64>,
    /// Number of entries that have asked for each combination. The public list has the quotas of these
    /// combinations.
    combinations: BTreeMap<u32, u64>,
    /// Earlier wins that returned their units after the entry list was fixed. The draw does not give out
    /// these units.
    returned: Vec<Rank>,
    /// When the entries of a round begin, if an earlier draw, a pause or an outage has delayed them.
    late_starts: BTreeMap<u32, Timestamp>,
}

/// A draw that has happened.
#[derive(Default)]
pub struct Drawn {
    /// Its seed.
    pub seed: Box<str>,
    /// Empty, or a string whose SHA-256 is the seed. Anybody who can write to the log can make one up, so the
    /// caller must verify it.
    pub signature: Box<str>,
    /// Number of entries that won with the draw. They have the first ranks of the round.
    pub winners: u64,
    /// Number of wins before the draw: those of earlier rounds, and grants.
    pub earlier_wins: u32,
    /// The units that the draw had, for the public list.
    quotas: BTreeMap<Keys, u64>,
    /// Whether the draw came too late for any entry to win, because its coupon or reservation would already
    /// have expired.
    pub is_too_late: bool,
}

encode_fields!(Draws {
    result,
    is_drawing,
    entries,
    last_number,
    earlier,
    numbers_of_wins,
    combinations,
    returned,
    late_starts
});
encode_fields!(Drawn { seed, signature, winners, earlier_wins, quotas, is_too_late });

impl Campaign {
    /// Whether claims wait for a draw.
    pub fn awaits_draw(&self) -> bool {
        self.spec().draw_seconds > 0 && (self.draws.result.seed.is_empty() || self.is_drawing())
    }

    /// Whether the draw has its seed, and needs a `sweep` to go on.
    pub fn is_drawing(&self) -> bool {
        self.draws.is_drawing
    }

    /// The round of the current draw. 0 without rounds.
    pub fn draw_number(&self) -> u32 {
        self.round().max(self.spec().allotment.rounds().is_some().into())
    }

    /// Entry deadline of the current draw. `None` if the campaign has no draw.
    pub fn draw_end(&self) -> Option<Timestamp> {
        self.draw_end_of(self.draw_number())
    }

    /// Like [`Campaign::draw_end`], for any round.
    pub fn draw_end_of(&self, round: u32) -> Option<Timestamp> {
        let late =
            self.draws.late_starts.get(&round).map(|start| start.plus_seconds(self.spec().draw_seconds));
        late.max(self.spec().draw_end(round))
    }

    /// The round of the beacon that is the seed of a round's draw.
    pub fn seed_round(&self, round: u32) -> Option<Round> {
        self.draw_end_of(round).map(|end| self.spec().beacon().round_after(end))
    }

    /// The draw of a round, once it has happened.
    pub fn drawn(&self, round: u32) -> Option<&Drawn> {
        let is_drawn =
            round == self.draw_number() && !self.draws.result.seed.is_empty() && !self.is_drawing();
        let current = is_drawn.then_some(&self.draws.result);
        current.or_else(|| self.draws.earlier.get(&round).map(|(result, _)| result))
    }

    /// Whether an earlier round was drawn with this seed. A late retry must not draw the next round.
    pub(super) fn was_drawn_with(&self, seed: &str) -> bool {
        self.draws.earlier.values().any(|(result, _)| *result.seed == *seed)
    }

    /// Starts the draw of a new round. Keeps the result and the entries of the previous draw, so that it can
    /// still be verified.
    pub(super) fn begin_draw(&mut self, round: u32) {
        let number = self.draw_number();
        if self.spec().draw_seconds == 0 || round == number {
            return;
        }

        let wins = (self.draws.result.earlier_wins + 1..=self.win_count())
            .filter_map(|ordinal| self.winners.nth(ordinal));
        let numbers: Vec<_> = wins.filter_map(|win| Some((win.rank, self.number_of(&win)?))).collect();
        self.draws.numbers_of_wins.extend(numbers);

        let result = take(&mut self.draws.result);
        let entries = take(&mut self.draws.entries);
        self.draws.result.earlier_wins = self.win_count();
        self.draws.combinations.clear();
        if !result.seed.is_empty() {
            self.draws.earlier.insert(number, (result, entries));
        }
    }

    /// The round, the entry deadline and the beacon of the current draw.
    pub(super) fn draw_schedule(&self) -> (u32, Option<Timestamp>, Box<str>) {
        (self.draw_number(), self.draw_end(), self.spec().draw_beacon.clone())
    }

    /// Drops the draws that nobody has entered, so that a new schedule gets a new seed.
    pub(super) fn forget_draws(&mut self) {
        self.draws = Draws::default();
        self.exclude_wins_from_draw();
    }

    /// The combinations that the public lists of all draws name.
    pub(super) fn entered_combinations(&self) -> impl Iterator<Item = u32> {
        let earlier = self.draws.earlier.values().flat_map(|(_, entries)| entries.values());
        earlier.map(|entry| entry.combination).chain(self.draws.combinations.keys().copied())
    }

    /// Keeps the wins so far from counting as winners of the coming draw.
    pub(super) fn exclude_wins_from_draw(&mut self) {
        if self.awaits_draw() {
            self.draws.result.earlier_wins = self.win_count();
        }
    }

    /// Users who take part in the draw, before and after it, in the order of their ids.
    pub fn draw_entries(&self) -> impl Iterator<Item = &str> {
        self.draws.entries.keys().map(|user| &**user)
    }

    /// The entries of each draw, in the order of the rounds.
    pub(super) fn entries_by_round(&self) -> impl Iterator<Item = (u32, &Entries)> {
        let earlier = self.draws.earlier.iter().map(|(round, (_, entries))| (*round, entries));
        earlier.chain([(self.draw_number(), &self.draws.entries)])
    }

    /// Number of lines in the public list of a round.
    pub fn entry_count(&self, round: u32) -> u64 {
        if round == self.draw_number() {
            return self.draws.entries.len() as u64;
        }
        self.draws.earlier.get(&round).map_or(0, |(_, entries)| entries.len() as u64)
    }

    /// The user's line in the public list of the current draw, before and after it. `None` if the user does
    /// not take part.
    pub fn draw_entry(&self, user: &str) -> Option<String> {
        Some(self.entry(user, self.draws.entries.get(user)?.number))
    }

    /// The entry of a win whose claim took part in a draw.
    pub fn draw_entry_of(&self, win: &Win<'_>) -> Option<String> {
        Some(self.entry(win.user, self.number_of(win)?))
    }

    pub(super) fn number_of(&self, win: &Win<'_>) -> Option<u64> {
        if win.ordinal <= self.draws.result.earlier_wins {
            return self.draws.numbers_of_wins.get(&win.rank).copied();
        }
        let was_in_time = self.draw_end().is_some_and(|end| win.timestamp < end);
        if !was_in_time {
            return None;
        }
        self.draws.entries.get(win.user).map(|entry| entry.number)
    }

    pub(super) fn entry(&self, user: &str, number: u64) -> String {
        let id = self.id().as_str();
        if self.spec().has(Rule::NumberedEntries) { numbered_entry(id, number) } else { entry(id, user) }
    }

    /// Copies the public list of a round.
    pub fn draw_list(&self, round: u32) -> EntryList {
        let is_current = round == self.draw_number();
        let quotas = match self.drawn(round) {
            Some(drawn) => drawn.quotas.clone(),
            None if is_current => self.fixed_quotas(),
            None => BTreeMap::new(),
        };

        let needs_users = !self.spec().has(Rule::NumberedEntries);
        let current = self.draws.entries.iter().take_while(|_| is_current);
        let current = current.map(|(user, entry)| (*entry, needs_users.then(|| user.clone())));
        let earlier = self.draws.earlier.get(&round).into_iter().flat_map(|(_, entries)| entries.values());

        EntryList {
            campaign: self.id().clone(),
            allotment: self.spec().allotment.clone(),
            quotas,
            entries: current.chain(earlier.map(|entry| (*entry, None))).collect(),
        }
    }

    fn fixed_quotas(&self) -> BTreeMap<Keys, u64> {
        if self.draws.returned.is_empty() { self.quotas() } else { self.draws.result.quotas.clone() }
    }

    /// Excludes the units of a win from a draw whose entry list is fixed. Call it before the units return.
    pub(super) fn keep_out_of_draw(&mut self, rank: Rank, now: Timestamp) {
        if self.spec().has(Rule::WholeDraws) && self.is_list_fixed(now) {
            self.draws.result.quotas = self.fixed_quotas();
            self.draws.returned.push(rank);
        }
    }

    /// Remaining units of the stock, and of each counter that an entry needs. Empty without axes and
    /// quantities.
    fn quotas(&self) -> BTreeMap<Keys, u64> {
        let allotment = &self.spec().allotment;
        let round = self.draw_number();
        if self.spec().draw_seconds == 0 || allotment.axes().is_empty() && allotment.max_quantity() == 1 {
            return BTreeMap::new();
        }

        let mut quotas = BTreeMap::from([(Keys::new(), self.free())]);
        for (index, limit) in self.shared_limits() {
            for combination in self.draws.combinations.keys() {
                let axes = limit.axes().map(|axis| &allotment.axes()[axis]);
                let keys = axes.map(|axis| (axis.name(), axis.value_in(*combination))).collect();
                let left = self.left_in((index, limit.period(round), limit.combination(*combination)));
                quotas.entry(keys).and_modify(|units| *units = left.min(*units)).or_insert(left);
            }
        }
        quotas
    }

    /// Gives the entries their combinations in an allotment that has replaced `before`.
    pub(super) fn renumber_entries(&mut self, before: &Allotment) {
        let earlier = self.draws.earlier.values_mut().flat_map(|(_, entries)| entries.values_mut());
        let combinations = self.draws.entries.values_mut().chain(earlier).map(|entry| &mut entry.combination);
        let allotment = &self.definition.spec.allotment;
        allotment.renumber(before, combinations);

        let moved = |(combination, count)| {
            (allotment.combination_from(before, combination).expect("all values stay"), count)
        };
        self.draws.combinations = take(&mut self.draws.combinations).into_iter().map(moved).collect();
    }

    /// The entry deadline, while the draw waits for its seed. Otherwise [`Timestamp::NEVER`].
    pub(crate) fn undrawn_from(&self) -> Timestamp {
        let can_happen = self.awaits_draw() && !self.is_drawing() && !self.is_closed() && !self.spec().draft;
        if can_happen { self.draw_end().unwrap_or(Timestamp::NEVER) } else { Timestamp::NEVER }
    }

    /// Puts a user who joins the waitlist in time into the list.
    pub(super) fn enter_draw(
        &mut self,
        user: &str,
        Shape { combination, quantity, .. }: Shape,
        now: Timestamp,
    ) {
        if self.awaits_draw() && self.draw_end().is_some_and(|end| now < end) {
            self.draws.last_number += 1;
            *self.draws.combinations.entry(combination).or_default() += 1;
            self.draws
                .entries
                .insert(user.into(), Entry { number: self.draws.last_number, combination, quantity });
        }
    }

    /// Removes a user who leaves the waitlist from the list, unless it was drawn.
    pub(super) fn leave_draw(&mut self, user: &str) {
        if self.awaits_draw() && !self.is_drawing() {
            self.draws.entries.remove(user);
        }
    }

    pub(super) fn refuse_draw(&self, seed: &str, now: Timestamp) -> Option<Verdict> {
        let Some(end) = self.draw_end() else { return Some(Verdict::Conflict) };
        match &*self.draws.result.seed {
            _ if self.was_drawn_with(seed) => None,
            "" if self.is_closed() => Some(Verdict::Closed),
            "" if now < end || self.spec().draft => Some(Verdict::NotOpen),
            "" => self.awaits_settlement().then_some(Verdict::Paused),
            drawn => (drawn != seed).then_some(Verdict::Conflict),
        }
    }

    /// Applies `draw`: `seed` determines the order of the waiting claims, and the first claims in that order
    /// win. Claims after the entry deadline follow in their order of arrival.
    ///
    /// `signature` is the beacon's proof of the seed. A repeated `draw` can add it later.
    pub(super) fn draw(
        &mut self,
        context: Context<'_>,
        seed: &str,
        signature: &str,
        emit: &mut impl FnMut(Event),
    ) -> Verdict {
        let context = Context { is_draw: true, ..context };
        if let Some(refusal) = self.refuse_draw(seed, context.now) {
            return refusal;
        }
        if self.was_drawn_with(seed) {
            return Verdict::Done;
        }

        let is_first_attempt = self.draws.result.seed.is_empty();
        if is_first_attempt {
            self.draws.result.seed = seed.into();
            self.record_change(context, ChangeKind::Draw);
            emit(Event::Campaign);

            if self.spec().has(Rule::WholeDraws) {
                // All entries stay, so a long list is sorted in steps. Each `sweep` does the next one.
                self.draws.is_drawing = true;
                self.waitlist.begin_sort();
                self.continue_draw(context, emit);
            } else {
                self.sort_and_drop_losers();
                self.serve_draw(context, emit);
            }
        }

        if seed_of(signature).is_some_and(|signed| signed == seed) {
            self.draws.result.signature = signature.into();
        }
        Verdict::Done
    }

    /// Whether a `sweep` would go on with the draw.
    pub(super) fn can_continue_draw(&self) -> bool {
        self.is_drawing() && !self.awaits_settlement()
    }

    /// Sorts the next portion of the waiting claims. When all are sorted, it gives out the units.
    pub(super) fn continue_draw(&mut self, context: Context<'_>, emit: &mut impl FnMut(Event)) {
        let context = Context { is_draw: true, ..context };
        let mut waitlist = take(&mut self.waitlist);
        let is_sorted = waitlist.sort_some(|claim| self.place_of(claim), DRAWN_CLAIMS);
        self.draws.is_drawing = !is_sorted;
        self.waitlist = waitlist;
        if self.is_drawing() {
            return;
        }

        // The draw gives out only the units that were free when its entry list became final. Wins that were
        // released since then occupy their units again until the draw is over.
        self.forget_entered();
        let returned = take(&mut self.draws.returned);
        for rank in &returned {
            self.occupy(*rank);
        }
        self.serve_draw(context, emit);

        // Now free those units, and offer them to the claims that still wait.
        if !returned.is_empty() {
            for rank in &returned {
                self.vacate(*rank);
            }
            self.parking = Parking::default();
            self.serve_in_order(context, emit);
        }
        self.start_held_round(context.now);
    }

    fn start_held_round(&mut self, now: Timestamp) {
        let round = self.spec().round_at(now);
        if round > self.draw_number() {
            self.start_late(round, now);
        }
    }

    /// Whether entries for a draw are still to be taken, now or in a later round.
    pub(super) fn has_draw_to_come(&self) -> bool {
        if self.spec().draw_seconds == 0 || self.is_closed() || self.has_ended() {
            return false;
        }
        self.spec().round_start(self.draw_number() + 1) != Timestamp::NEVER || self.is_draw_unused()
    }

    /// Whether the current draw has no entry, and no claim has won since it began.
    fn is_draw_unused(&self) -> bool {
        let mut wins =
            (self.draws.result.earlier_wins + 1..=self.win_count()).filter_map(|nth| self.winners.nth(nth));
        self.draws.entries.is_empty() && wins.all(|win| self.granted(win.rank).is_some())
    }

    /// Follows a pause that ends now, or whose scheduled end is new.
    pub(super) fn follow_pause(&mut self, now: Timestamp) {
        self.draws.late_starts.retain(|_, start| *start <= now);
        self.postpone_draw(self.paused_at(), self.after_pause(now));
    }

    /// Lets the entries of a draw begin at `to`, if nobody has entered it and nobody could from `from` on.
    /// Otherwise the fastest would win.
    pub(crate) fn postpone_draw(&mut self, from: Timestamp, to: Timestamp) {
        let spec = self.spec();
        let round = spec.round_at(to);
        let is_missed = self.draw_end_of(round).is_some_and(|deadline| from < deadline && deadline <= to);
        if !is_missed || !self.is_upgraded() || spec.draft || self.is_closed() || spec.is_before_round(to) {
            return;
        }

        if round == self.draw_number() {
            if !self.is_draw_unused() || to >= spec.closes_at {
                return;
            }
            // The seed of the empty list is public, so the new entries need another.
            self.draws.result = Drawn { earlier_wins: self.win_count(), ..Drawn::default() };
            self.draws.is_drawing = false;
        }
        self.start_late(round, to);
        if round == self.draw_number() {
            self.enter_waiting_claims();
        }
        self.reset_outlook();
    }

    /// Enters the claims that came too late for a draw which is now postponed. A claim can reach the log
    /// before the report of the outage, and its user cannot claim again.
    fn enter_waiting_claims(&mut self) {
        self.forget_entered();
        let waitlist = take(&mut self.waitlist);
        for claim in waitlist.iter() {
            self.enter_draw(&claim.user, claim.shape, claim.timestamp);
            self.count_entered(claim, u32::saturating_add);
        }
        self.waitlist = waitlist;
    }

    /// Gives a round its full time for entries from `start` on, or closes it if that no longer fits. A
    /// shorter time would favour the fastest users. A campaign without rounds takes entries until its end.
    fn start_late(&mut self, round: u32, start: Timestamp) {
        let spec = self.spec();
        let end = spec.round_end(round).min(spec.closes_at);
        if start >= end {
            return;
        }

        let entry_deadline = start.plus_seconds(spec.draw_seconds);
        let ends_with_round = spec.valid_for_round || spec.hold_for_round;
        let fits =
            entry_deadline <= end && (!ends_with_round || spec.beacon().round_after(entry_deadline).at < end);
        if fits || round == 0 {
            let late_start = self.draws.late_starts.entry(round).or_insert(start);
            *late_start = start.max(*late_start);
        } else {
            self.close_round(round, start);
        }
    }

    fn place_of(&self, claim: &WaitingClaim) -> SortKey {
        self.draw_entry(&claim.user).map_or(LATE, |entry| score(&self.draws.result.seed, &entry))
    }

    /// Up to rules 6, only as many claims stay as can win or wait.
    fn sort_and_drop_losers(&mut self) {
        let keep = self.available(self.draw_number()) + self.spec().waitlist;
        // A recovered win, or one of an earlier round, is older than the draw.
        let has_won = |user: &&str| self.winners.wins_of(user).next().is_some();
        let earlier_winners: Vec<Box<str>> = self.waiting_users().filter(has_won).map(Into::into).collect();

        let mut waitlist = take(&mut self.waitlist);
        waitlist.sort_and_truncate(|claim| self.place_of(claim), keep as usize);
        self.waitlist = waitlist;

        for user in earlier_winners.iter().filter(|user| self.waitlist.position(user).is_none()) {
            self.winners.mark_left_waitlist(user);
        }
    }

    fn serve_draw(&mut self, context: Context<'_>, emit: &mut impl FnMut(Event)) {
        self.draws.result.quotas = self.quotas();
        self.draws.result.is_too_late = !self.can_serve(context.now) && !self.draws.entries.is_empty();
        self.serve_in_order(context, emit);

        let wins = self.draws.result.earlier_wins + 1..=self.win_count();
        // With choices, a later claim can get a unit that no entry wants.
        let has_entry = |ordinal: &u32| {
            self.draws.result.quotas.is_empty()
                || self.winners.nth(*ordinal).is_some_and(|win| self.number_of(&win).is_some())
        };
        self.draws.result.winners = wins.filter(has_entry).count().min(self.draws.entries.len()) as u64;
    }

    /// Whether the entry list is final: the entry deadline has passed, there are entries, and the draw has
    /// not finished.
    pub(super) fn is_list_fixed(&self, now: Timestamp) -> bool {
        self.is_drawing() || now >= self.undrawn_from() && !self.draws.entries.is_empty()
    }

    /// Whether the user cannot cancel until the draw. Otherwise a caller who knows the seed could remove
    /// entries to pick the winners.
    pub(super) fn is_fixed_entry(&self, user: &str, now: Timestamp) -> bool {
        let is_fixed = self.awaits_draw() && self.draw_end().is_some_and(|end| now >= end);
        is_fixed && self.position_of(user).is_some()
    }
}
