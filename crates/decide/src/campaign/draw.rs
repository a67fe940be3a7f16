//! The draw. Until it happens, claims wait on the waitlist, and it then decides their order. Each round has its own.

use alloc::{boxed::Box, collections::BTreeMap, string::String, vec::Vec};
use core::mem::take;

use dibs_model::{Rank, Rule, Timestamp, Verdict};

use super::{Campaign, history::ChangeKind};
use crate::{
    draw::{EntryList, entry, numbered_entry, score, seed_of},
    encoding::encode_fields,
    event::Event,
    queue::WaitingClaim,
    record::Context,
    winners::Win,
};

#[derive(Default)]
pub(super) struct Draws {
    /// Its seed is empty until the current draw has happened.
    result: Drawn,
    /// The number of each user who takes part in it. It stays after the draw, so that everybody can check it.
    entries: BTreeMap<Box<str>, u64>,
    /// Highest number so far. A number is never used again.
    last_number: u64,
    /// The draws of earlier rounds with the numbers of their entries, by round.
    earlier: BTreeMap<u32, (Drawn, Vec<u64>)>,
    /// The number of each win of those rounds that had an entry.
    numbers_of_wins: BTreeMap<Rank, u64>,
}

/// A draw that has happened.
#[derive(Default)]
pub struct Drawn {
    /// Its seed.
    pub seed: Box<str>,
    /// Empty, or a text whose SHA-256 is the seed. Anybody who can write to the log can make one up, so the caller must verify it.
    pub signature: Box<str>,
    /// Number of entries that won with the draw. They have the first ranks of the round.
    pub winners: u64,
    /// Number of wins in earlier rounds.
    pub earlier_wins: u32,
}

encode_fields!(Draws { result, entries, last_number, earlier, numbers_of_wins });
encode_fields!(Drawn { seed, signature, winners, earlier_wins });

impl Campaign {
    /// Whether claims wait for a draw.
    pub fn awaits_draw(&self) -> bool {
        self.spec().draw_seconds > 0 && self.draws.result.seed.is_empty()
    }

    /// The round of the current draw. 0 without rounds.
    pub fn draw_number(&self) -> u32 {
        self.round().max(self.spec().allotment.rounds().is_some().into())
    }

    /// First time after which a press cannot take part in the current draw. `None` if nothing is drawn.
    pub fn draw_end(&self) -> Option<Timestamp> {
        self.spec().draw_end(self.draw_number())
    }

    /// The draw of a round, once it has happened.
    pub fn drawn(&self, round: u32) -> Option<&Drawn> {
        let current =
            Some(&self.draws.result).filter(|result| round == self.draw_number() && !result.seed.is_empty());
        current.or_else(|| self.draws.earlier.get(&round).map(|(result, _)| result))
    }

    /// Whether an earlier round was drawn with this seed. A late retry must not draw the next round.
    pub(super) fn was_drawn_with(&self, seed: &str) -> bool {
        self.draws.earlier.values().any(|(result, _)| *result.seed == *seed)
    }

    /// Keeps what a check of the current draw needs, and starts that of a new round.
    pub(super) fn begin_draw(&mut self, round: u32) {
        let number = self.draw_number();
        if self.spec().draw_seconds == 0 || round == number {
            return;
        }
        let wins = (self.draws.result.earlier_wins + 1..=self.win_count())
            .filter_map(|ordinal| self.winners.nth(ordinal));
        let numbers: Vec<_> = wins.filter_map(|win| Some((win.rank, self.number_of(&win)?))).collect();
        self.draws.numbers_of_wins.extend(numbers);
        let (result, entries) = (take(&mut self.draws.result), take(&mut self.draws.entries));
        self.draws.result.earlier_wins = self.win_count();
        if !result.seed.is_empty() {
            self.draws.earlier.insert(number, (result, entries.into_values().collect()));
        }
    }

    /// Users who take part in the draw, before and after it, in the order of their ids.
    pub fn draw_entries(&self) -> impl Iterator<Item = &str> {
        self.draws.entries.keys().map(|user| &**user)
    }

    /// The user's line in the public list of the current draw, before and after it. `None` if the user does not take part.
    pub fn draw_entry(&self, user: &str) -> Option<String> {
        Some(self.entry(user, *self.draws.entries.get(user)?))
    }

    /// The entry of a win whose claim took part in a draw.
    pub fn draw_entry_of(&self, win: &Win<'_>) -> Option<String> {
        Some(self.entry(win.user, self.number_of(win)?))
    }

    fn number_of(&self, win: &Win<'_>) -> Option<u64> {
        if win.ordinal <= self.draws.result.earlier_wins {
            return self.draws.numbers_of_wins.get(&win.rank).copied();
        }
        self.draw_end()
            .filter(|end| win.timestamp < *end)
            .and_then(|_| self.draws.entries.get(win.user))
            .copied()
    }

    fn entry(&self, user: &str, number: u64) -> String {
        let id = self.id().as_str();
        if self.spec().has(Rule::NumberedEntries) { numbered_entry(id, number) } else { entry(id, user) }
    }

    /// Copies the public list of a round.
    pub fn draw_list(&self, round: u32) -> EntryList {
        let needs_users = !self.spec().has(Rule::NumberedEntries);
        let current = self.draws.entries.iter().take_while(|_| round == self.draw_number());
        let current = current.map(|(user, number)| (*number, needs_users.then(|| user.clone())));
        let earlier = self.draws.earlier.get(&round).into_iter().flat_map(|(_, numbers)| numbers);
        EntryList {
            campaign: self.id().clone(),
            entries: current.chain(earlier.map(|number| (*number, None))).collect(),
        }
    }

    /// The end of the presses, while the draw can still happen. Otherwise [`Timestamp::NEVER`].
    pub(crate) fn undrawn_from(&self) -> Timestamp {
        let can_happen = self.awaits_draw() && !self.is_closed() && !self.spec().draft;
        self.draw_end().filter(|_| can_happen).unwrap_or(Timestamp::NEVER)
    }

    /// Puts a user who joins the waitlist in time into the list.
    pub(super) fn enter_draw(&mut self, user: &str, now: Timestamp) {
        if self.awaits_draw() && self.draw_end().is_some_and(|end| now < end) {
            self.draws.last_number += 1;
            self.draws.entries.insert(user.into(), self.draws.last_number);
        }
    }

    /// Removes a user who leaves the waitlist from the list, unless it was drawn.
    pub(super) fn leave_draw(&mut self, user: &str) {
        if self.awaits_draw() {
            self.draws.entries.remove(user);
        }
    }

    /// Draws the order of the first claims, and gives the coupons to the first ones. Claims after the draw's end follow in the
    /// order in which they came. A repeated draw can add the signature.
    pub(super) fn refuse_draw(&self, seed: &str, now: Timestamp) -> Option<Verdict> {
        let Some(end) = self.draw_end() else { return Some(Verdict::Conflict) };
        match self.drawn(self.draw_number()) {
            _ if self.was_drawn_with(seed) => None,
            Some(result) => (*result.seed != *seed).then_some(Verdict::Conflict),
            None if self.is_closed() => Some(Verdict::Closed),
            None if now < end || self.spec().draft => Some(Verdict::NotOpen),
            None => self.awaits_settlement().then_some(Verdict::Paused),
        }
    }

    pub(super) fn draw(
        &mut self,
        context: Context<'_>,
        seed: &str,
        signature: &str,
        emit: &mut impl FnMut(Event),
    ) -> Verdict {
        if let Some(refusal) = self.refuse_draw(seed, context.now) {
            return refusal;
        }
        if self.was_drawn_with(seed) {
            return Verdict::Done;
        }
        if self.drawn(self.draw_number()).is_none() {
            self.draw_order(context, seed, emit);
        }
        if seed_of(signature).is_some_and(|signed| signed == seed) {
            self.draws.result.signature = signature.into();
        }
        Verdict::Done
    }

    fn draw_order(&mut self, context: Context<'_>, seed: &str, emit: &mut impl FnMut(Event)) {
        let keep = self.available(self.draw_number()) + self.spec().waitlist;
        // A recovered win, or one of an earlier round, is older than the draw.
        let has_won = |user: &&str| self.winners.wins_of(user).next().is_some();
        let earlier_winners: Vec<Box<str>> = self.waiting_users().filter(has_won).map(Into::into).collect();
        let mut waitlist = take(&mut self.waitlist);
        // Entries come first, by their scores. The sort is stable, so later claims keep their order.
        let place = |claim: &WaitingClaim| match self.draw_entry(&claim.user) {
            Some(entry) => (false, score(seed, &entry)),
            None => (true, [0; 32]),
        };
        waitlist.sort_and_truncate(place, keep as usize);
        self.waitlist = waitlist;
        for user in earlier_winners.iter().filter(|user| self.waitlist.position(user).is_none()) {
            self.winners.mark_left_waitlist(user);
        }
        self.draws.result.seed = seed.into();
        self.record_change(context, ChangeKind::Draw);
        emit(Event::Campaign);
        self.serve_in_order(context, emit);
        self.draws.result.winners =
            u64::from(self.win_count() - self.draws.result.earlier_wins).min(self.draws.entries.len() as u64);
    }

    /// Whether users have taken part, and only the seed is missing.
    pub(super) fn is_list_fixed(&self, now: Timestamp) -> bool {
        now >= self.undrawn_from() && !self.draws.entries.is_empty()
    }

    /// Whether the user must stay until the draw. Otherwise somebody who knows the seed could remove others.
    pub(super) fn is_fixed_entry(&self, user: &str, now: Timestamp) -> bool {
        let is_fixed = self.awaits_draw() && self.draw_end().is_some_and(|end| now >= end);
        is_fixed && self.position_of(user).is_some()
    }
}
