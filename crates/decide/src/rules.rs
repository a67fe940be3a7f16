//! The rules: how each command changes its campaign, and which verdict it gets.
//!
//! A campaign always uses the rules version of its `create`. Version 1 must never change (HACKING: changing
//! the rules). For version 2 see docs/decisions/0011-rules-version-2.md, for version 3
//! docs/decisions/0021-rules-version-3.md, and for version 4 docs/decisions/0022-rules-version-4.md.

use dibs_model::{
    CampaignSpec, CodeSource, Command, Offset, Rank, Setting, SpecChange, Timestamp, Verdict,
    limits::{REMINDERS, RESTOCK_KEYS, STOCK},
};

use crate::{
    campaign::{Campaign, ChangeKind, LatestClaim, Phase, Redemption},
    draw,
    event::Event,
    record::Context,
    requests::{Action, NO_RANK},
    waitlist::WaitingClaim,
    winners::Status,
};

impl Campaign {
    pub(crate) fn apply(
        &mut self,
        context: Context<'_>,
        command: &Command<'_>,
        mut emit: impl FnMut(Event),
    ) -> Verdict {
        let emit = &mut emit;
        match command {
            Command::Claim { user, key } => self.claim(context, user, key, emit),
            Command::Create(spec) if self.is_created_as(spec) => Verdict::Created,
            Command::Create(_) => Verdict::Conflict,
            Command::Confirm { user, rank, key } => self.confirm(context, user, *rank, key, emit),
            Command::Cancel { user, rank, key } => self.cancel(context, user, *rank, key, emit),
            Command::Expire { rank } => self.expire(context, *rank, emit),
            Command::Redeem { rank, by, key } => self.redeem(context, *rank, by, key, emit),
            Command::Unredeem { rank, key } => self.unredeem(*rank, key, emit),
            Command::Restock { units, key } => self.restock(context, *units, key, emit),
            Command::Codes { imported } => self.codes(context, *imported, emit),
            Command::RemoveCodes { from, to } => self.remove_codes(context, *from, *to),
            Command::Change { change, key } => self.change(context, change, key, emit),
            Command::Pause { key } => self.set_phase(context, ChangeKind::Pause, key, emit),
            Command::Resume { key } => self.set_phase(context, ChangeKind::Resume, key, emit),
            Command::Open => self.open(context, emit),
            Command::End => self.end(context, emit),
            Command::Remind => self.remind(context, emit),
            Command::Draw { seed } => self.draw(context, seed, emit),
            Command::Close { key } => self.set_phase(context, ChangeKind::Close, key, emit),
        }
    }

    fn claim(
        &mut self,
        context: Context<'_>,
        user: &str,
        key: &str,
        emit: &mut impl FnMut(Event),
    ) -> Verdict {
        if let Some(verdict) = self.earlier_verdict(user, key) {
            return verdict;
        }
        match self.phase_at(context.now) {
            Phase::Scheduled => return Verdict::NotOpen,
            Phase::Paused => return Verdict::Paused,
            Phase::Closed => return Verdict::Closed,
            Phase::Open if !self.awaits_draw() => {
                let rank = self.add_win(context, user, key, (context.offset, context.now), emit);
                return Verdict::Won { rank };
            }
            Phase::Open | Phase::SoldOut => {}
        }
        if let Some(position) = self.waitlist.position(user) {
            return Verdict::Waitlisted { position };
        }
        if !self.has_waitlist_room() {
            return Verdict::SoldOut;
        }
        let waiting = WaitingClaim {
            user: user.into(),
            key: key.into(),
            offset: context.offset,
            timestamp: context.now,
        };
        Verdict::Waitlisted { position: self.waitlist.push(waiting) }
    }

    /// Assigns the next rank, either with a coupon or as a reservation. `claim` is the offset and time of the
    /// claim. A claim from the waitlist is older than `context`.
    fn add_win(
        &mut self,
        context: Context<'_>,
        user: &str,
        key: &str,
        claim: (Offset, Timestamp),
        emit: &mut impl FnMut(Event),
    ) -> Rank {
        assert!(self.winners.live() < self.stock, "a win without a free unit");
        let hold = self.spec.hold_seconds;
        let status = if hold == 0 { Status::Won } else { Status::Reserved };
        let rank = self.winners.push(user, key, claim, context.offset, status);
        if claim.1 != context.now {
            self.won_at.insert(rank, context.now);
        }
        if hold == 0 || self.spec.rules < 3 {
            self.give_code(rank);
        }
        if hold == 0 {
            emit(Event::Issue { rank });
        } else {
            self.reservations.insert(rank, context.now.plus_seconds(hold));
            emit(Event::Hold { rank });
        }
        rank
    }

    fn confirm(
        &mut self,
        context: Context<'_>,
        user: &str,
        rank: Option<Rank>,
        key: &str,
        emit: &mut impl FnMut(Event),
    ) -> Verdict {
        let rank = match rank {
            None if self.spec.rules > 1 => match self.win_to_confirm(user, key) {
                None => return Verdict::NoSuchWin,
                rank => rank,
            },
            rank => rank,
        };
        let Some((rank, status)) = self.find_win(user, rank, |s| s == Status::Reserved) else {
            return Verdict::NoSuchWin;
        };
        match status {
            Status::Reserved if self.reservations[&rank] < context.now => self.expire(context, rank, emit),
            Status::Reserved => {
                self.reservations.remove(&rank);
                self.winners.set(rank, Status::Won, Some(context.offset));
                // A reservation that is never confirmed uses up no code.
                if self.spec.rules > 2 {
                    self.give_code(rank);
                }
                emit(Event::Issue { rank });
                Verdict::Confirmed { rank }
            }
            Status::Won | Status::Redeemed => Verdict::Confirmed { rank },
            Status::Expired => Verdict::Expired { rank },
            Status::Cancelled => Verdict::NoSuchWin,
        }
    }

    /// Finds the win for a `confirm` without a rank (rules 2). It is the user's latest win, or none while the
    /// user is on the waitlist. So a repeated `confirm` never confirms a second win, unless the user claims
    /// again. A retry with the same request key always gets the same win.
    fn win_to_confirm(&mut self, user: &str, key: &str) -> Option<Rank> {
        if let Some(rank) = self.user_requests.get(Action::Confirm, user, key) {
            return Some(rank);
        }
        let latest = self.winners.wins_of(user).next().filter(|_| self.waitlist.position(user).is_none())?;
        let rank = latest.rank;
        self.user_requests.insert(Action::Confirm, user, key, rank);
        Some(rank)
    }

    fn cancel(
        &mut self,
        context: Context<'_>,
        user: &str,
        rank: Option<Rank>,
        key: &str,
        emit: &mut impl FnMut(Event),
    ) -> Verdict {
        let is_fixed = self.awaits_draw() && self.spec.draw_end().is_some_and(|end| context.now >= end);
        if is_fixed && self.waitlist.position(user).is_some() {
            return Verdict::DrawPending;
        }
        let rank = match rank {
            None if self.spec.rules > 1 => match self.claim_to_cancel(user, key) {
                None => return Verdict::NoSuchWin,
                Some(NO_RANK) => return Verdict::Cancelled,
                rank => rank,
            },
            None if self.leave_waitlist(user) => return Verdict::Cancelled,
            rank => rank,
        };
        let Some((rank, status)) = self.find_win(user, rank, Status::is_live) else {
            return Verdict::NoSuchWin;
        };
        match status {
            Status::Redeemed => Verdict::InUse,
            Status::Cancelled => Verdict::Cancelled,
            Status::Expired => Verdict::Expired { rank },
            Status::Reserved | Status::Won => {
                self.set_actor(rank, context.actor);
                self.release(context, rank, Status::Cancelled, emit);
                Verdict::Cancelled
            }
        }
    }

    /// Finds the win for a `cancel` without a rank (rules 2). It refers to the user's latest claim, so a
    /// repeated `cancel` never gives up a second one. If that claim is on the waitlist, it is removed here
    /// and the result is [`NO_RANK`]. A retry with the same request key always gets the same result.
    fn claim_to_cancel(&mut self, user: &str, key: &str) -> Option<Rank> {
        if let Some(rank) = self.user_requests.get(Action::Cancel, user, key) {
            return Some(rank);
        }
        let rank = match self.latest_claim(user)? {
            LatestClaim::Won(win) => win.rank,
            LatestClaim::Waiting { .. } | LatestClaim::Left => {
                self.leave_waitlist(user);
                NO_RANK
            }
        };
        self.user_requests.insert(Action::Cancel, user, key, rank);
        Some(rank)
    }

    /// Removes the user from the waitlist. Returns whether the user was on it.
    fn leave_waitlist(&mut self, user: &str) -> bool {
        let Some(waiting) = self.waitlist.remove(user) else { return false };
        self.winners.mark_left_waitlist(user);
        if self.spec.rules > 1 {
            self.user_requests.insert(Action::Claim, user, &waiting.key, NO_RANK);
        }
        true
    }

    fn expire(&mut self, context: Context<'_>, rank: Rank, emit: &mut impl FnMut(Event)) -> Verdict {
        match self.reservations.get(&rank) {
            Some(deadline) if *deadline < context.now => {
                self.release(context, rank, Status::Expired, emit);
                Verdict::Expired { rank }
            }
            _ => Verdict::NotExpired,
        }
    }

    /// Takes the unit back from a win and offers it to the waitlist.
    fn release(&mut self, context: Context<'_>, rank: Rank, status: Status, emit: &mut impl FnMut(Event)) {
        let issued = self.reservations.remove(&rank).is_none();
        self.winners.set(rank, status, None);
        emit(Event::Release { rank, issued });
        self.serve_waitlist(context, emit);
    }

    /// Gives free units to the waitlist in order.
    fn serve_waitlist(&mut self, context: Context<'_>, emit: &mut impl FnMut(Event)) {
        while !self.closed && !self.awaits_draw() && self.free() > 0 {
            let Some(first) = self.waitlist.pop() else { return };
            self.add_win(context, &first.user, &first.key, (first.offset, first.timestamp), emit);
        }
    }

    fn redeem(
        &mut self,
        context: Context<'_>,
        rank: Rank,
        by: &str,
        key: &str,
        emit: &mut impl FnMut(Event),
    ) -> Verdict {
        match self.winners.get(rank).map(|w| w.status) {
            None | Some(Status::Cancelled | Status::Expired) => Verdict::NoSuchWin,
            Some(Status::Reserved) => Verdict::Unconfirmed,
            Some(Status::Redeemed) => {
                let earlier = &self.redemptions[&rank];
                if !key.is_empty() && *earlier.key == *key && *earlier.by == *by {
                    Verdict::Redeemed { rank, at: earlier.at }
                } else {
                    Verdict::AlreadyRedeemed { rank, at: earlier.at }
                }
            }
            // Late retry of a redemption that was undone. Only rules 2 store its key.
            Some(Status::Won) if self.coupon_requests.get(Action::Redeem(by), rank, key).is_some() => {
                Verdict::NotRedeemed
            }
            Some(Status::Won) => {
                if let Some(at) = self.ended_at(rank, context.now) {
                    return Verdict::CouponExpired { rank, at };
                }
                let redemption = Redemption { by: by.into(), key: key.into(), at: context.now };
                self.winners.set(rank, Status::Redeemed, None);
                self.redemptions.insert(rank, redemption.clone());
                self.set_actor(rank, context.actor);
                emit(Event::Redeem { rank, redemption });
                Verdict::Redeemed { rank, at: context.now }
            }
        }
    }

    fn unredeem(&mut self, rank: Rank, key: &str, emit: &mut impl FnMut(Event)) -> Verdict {
        if self.coupon_requests.get(Action::Unredeem, rank, key).is_some() {
            return Verdict::Unredeemed { rank };
        }
        match self.winners.get(rank).map(|w| w.status) {
            Some(Status::Redeemed) => {
                self.winners.set(rank, Status::Won, None);
                let used = self.redemptions.remove(&rank).expect("a redeemed win has a redemption");
                self.actors.remove(&rank);
                if self.spec.rules > 1 {
                    self.coupon_requests.insert(Action::Redeem(&used.by), rank, &used.key, rank);
                    self.coupon_requests.insert(Action::Unredeem, rank, key, rank);
                }
                emit(Event::Unredeem { rank });
                Verdict::Unredeemed { rank }
            }
            Some(Status::Won) => Verdict::NotRedeemed,
            _ => Verdict::NoSuchWin,
        }
    }

    fn restock(
        &mut self,
        context: Context<'_>,
        units: u64,
        key: &str,
        emit: &mut impl FnMut(Event),
    ) -> Verdict {
        if let Some(stock) = self.restocked(key) {
            return Verdict::Restocked { stock };
        }
        if self.closed {
            return Verdict::Closed;
        }
        // Ranks are never reused, so every released unit uses up one more rank.
        let fits = self.stock + units + (self.winners.len() - self.winners.live()) <= STOCK;
        if !fits || self.spec.rules > 1 && !self.has_codes_for(units) {
            return Verdict::StockLimit;
        }
        self.stock += units;
        if !key.is_empty() {
            self.restocks.push_back((key.into(), self.stock));
            if self.restocks.len() > RESTOCK_KEYS {
                self.restocks.pop_front();
            }
        }
        self.record_change(context, ChangeKind::Restock { units });
        emit(Event::Campaign);
        self.serve_waitlist(context, emit);
        Verdict::Restocked { stock: self.stock }
    }

    fn is_created_as(&self, spec: &CampaignSpec) -> bool {
        [Some(&self.spec), self.first_spec.as_ref()]
            .into_iter()
            .flatten()
            .any(|own| own.is_same_campaign(spec))
    }

    fn change(
        &mut self,
        context: Context<'_>,
        change: &SpecChange,
        key: &str,
        emit: &mut impl FnMut(Event),
    ) -> Verdict {
        if self.operator_requests.get(Action::Change, "", key).is_some() {
            return Verdict::Done;
        }
        if self.closed && !change.is_allowed_after_closing() {
            return Verdict::Closed;
        }
        let Ok(spec) = change.apply(&self.spec) else { return Verdict::Conflict };
        let is_late = context.now >= self.spec.opens_at && change.fixed_setting(&self.spec).is_some();
        // The records of an intake topic are read from the opening time on.
        let moves_intake = spec.intake.is_some() && spec.opens_at != self.spec.opens_at;
        if is_late || moves_intake {
            return Verdict::Conflict;
        }
        self.operator_requests.insert(Action::Change, "", key, NO_RANK);
        let stock = if change.has(Setting::Stock) { spec.stock } else { self.stock };
        if (&spec, stock) != (&*self.spec, self.stock) {
            let before = core::mem::replace(&mut *self.spec, spec);
            self.stock = stock;
            self.ended &= context.now >= self.spec.closes_at;
            if before.validity != self.spec.validity {
                // A later end needs a reminder of its own.
                self.reminded = 0;
            }
            self.first_spec.get_or_insert_with(|| before.into());
            self.record_change(context, ChangeKind::Change);
            emit(Event::Campaign);
        }
        Verdict::Done
    }

    fn give_code(&mut self, rank: Rank) {
        if self.spec.codes == CodeSource::Imported {
            self.code_numbers.give(rank);
        }
    }

    fn remove_codes(&mut self, context: Context<'_>, from: u32, to: u32) -> Verdict {
        if self.spec.codes != CodeSource::Imported {
            return Verdict::Conflict;
        }
        let before = self.code_numbers.removed();
        self.code_numbers.remove(from, to);
        let removed = self.code_numbers.removed();
        if removed > before {
            self.record_change(context, ChangeKind::RemoveCodes { removed });
        }
        Verdict::Done
    }

    fn codes(&mut self, context: Context<'_>, imported: u64, emit: &mut impl FnMut(Event)) -> Verdict {
        if self.spec.codes != CodeSource::Imported {
            return Verdict::Conflict;
        }
        if imported > self.codes {
            let (from, to) = (self.codes + 1, imported.min(self.code_numbers.last.into()));
            self.codes = imported;
            self.record_change(context, ChangeKind::Codes { imported });
            if from <= to {
                emit(Event::Codes { from: from as u32, to: to as u32 });
            }
        }
        Verdict::Done
    }

    fn open(&mut self, context: Context<'_>, emit: &mut impl FnMut(Event)) -> Verdict {
        if self.is_due_to_open(context.now) {
            self.opened = true;
            self.record_change(context, ChangeKind::Open);
            emit(Event::Campaign);
        }
        Verdict::Done
    }

    /// Draws the order of the first claims, and gives the coupons to the first ones. Claims after the draw's end follow in the
    /// order in which they came.
    fn draw(&mut self, context: Context<'_>, seed: &str, emit: &mut impl FnMut(Event)) -> Verdict {
        let Some(end) = self.spec.draw_end() else { return Verdict::Conflict };
        match &self.seed {
            Some(drawn) if **drawn == *seed => return Verdict::Done,
            Some(_) => return Verdict::Conflict,
            None if self.closed => return Verdict::Closed,
            None if context.now < end => return Verdict::NotOpen,
            None => {}
        }
        let (id, keep) = (self.id.clone(), self.free() + self.spec.waitlist);
        let score = |claim: &WaitingClaim| draw::score(seed, &draw::entry(id.as_str(), &claim.user));
        self.waitlist.draw(end, keep as usize, score);
        self.seed = Some(seed.into());
        self.record_change(context, ChangeKind::Draw);
        emit(Event::Campaign);
        self.serve_waitlist(context, emit);
        Verdict::Done
    }

    fn end(&mut self, context: Context<'_>, emit: &mut impl FnMut(Event)) -> Verdict {
        if self.is_due_to_end(context.now) {
            self.ended = true;
            self.record_change(context, ChangeKind::End);
            emit(Event::Campaign);
        }
        Verdict::Done
    }

    /// Reminds of the next coupons in the order of their ranks. Later wins end later.
    fn remind(&mut self, context: Context<'_>, emit: &mut impl FnMut(Event)) -> Verdict {
        for _ in 0..REMINDERS {
            if !self.is_due_to_remind(context.now) {
                break;
            }
            self.reminded += 1;
            let rank = self.reminded;
            let is_unused = self.winners.get(rank).is_some_and(|win| win.status == Status::Won);
            // Too late after a long pause of the server.
            if is_unused && self.ended_at(rank, context.now).is_none() {
                emit(Event::Remind { rank });
            }
        }
        Verdict::Done
    }

    /// The time at which a coupon ended, if it has.
    fn ended_at(&self, rank: Rank, now: Timestamp) -> Option<Timestamp> {
        self.winners.get(rank).and_then(|win| self.valid_until(&win)).filter(|end| *end <= now)
    }

    /// Applies `pause`, `resume` or `close`.
    fn set_phase(
        &mut self,
        context: Context<'_>,
        change: ChangeKind,
        key: &str,
        emit: &mut impl FnMut(Event),
    ) -> Verdict {
        let (action, paused, closed) = match change {
            ChangeKind::Pause => (Action::Pause, true, self.closed),
            ChangeKind::Resume => (Action::Resume, false, self.closed),
            _ => (Action::Close, self.paused, true),
        };
        if self.spec.rules > 1 {
            if self.operator_requests.get(action, "", key).is_some() {
                return Verdict::Done;
            }
            self.operator_requests.insert(action, "", key, NO_RANK);
        }
        if (paused, closed) != (self.paused, self.closed) {
            (self.paused, self.closed) = (paused, closed);
            if closed {
                for waiting in self.waitlist.take() {
                    self.winners.mark_left_waitlist(&waiting.user);
                }
            }
            self.record_change(context, change);
            emit(Event::Campaign);
        }
        Verdict::Done
    }

    /// Finds the user's win with this rank. Without a rank: the latest win that `wanted` accepts, or else the
    /// latest win.
    fn find_win(&self, user: &str, rank: Option<Rank>, wanted: fn(Status) -> bool) -> Option<(Rank, Status)> {
        let win = match rank {
            Some(rank) => self.winners.get(rank).filter(|w| w.user == user),
            None => self
                .winners
                .wins_of(user)
                .find(|w| wanted(w.status))
                .or_else(|| self.winners.wins_of(user).next()),
        }?;
        Some((win.rank, win.status))
    }
}

#[cfg(test)]
mod tests {
    use alloc::{format, string::String, vec::Vec};

    use crate::{Record, State};

    use super::*;

    fn apply(state: &mut State, value: String) -> Verdict {
        let (offset, key, value) = (state.next_offset(), Some(&b"c"[..]), Some(value.as_bytes()));
        state.apply_record(Record { offset, timestamp: Timestamp(0), key, value, actor: "" }, &mut Vec::new())
    }

    /// Regression test: from rank 2^20 on, `####` repeated the codes of earlier ranks.
    #[test]
    fn no_unit_is_free_after_the_last_code_of_the_pattern() {
        for rules in [1, 2] {
            let mut state = State::new(1);
            let create = r#""title":"t","stock":1,"code_pattern":"A-####","waitlist":5"#;
            apply(&mut state, format!(r#"{{"type":"create","rules":{rules},{create}}}"#));
            assert_eq!(state.at(0).max_rank, if rules == 1 { Rank::MAX } else { (1 << 20) - 1 });
            // A million wins would take seconds, so the test pretends that the pattern has only three codes.
            state.campaigns[0].load_mut(Timestamp(0)).max_rank = 3;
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
                (state.at(0).ranks(), state.at(0).free(), state.at(0).has_waitlist_room()),
                (3, 0, false)
            );
            apply(&mut state, cancel("cho"));
            assert_eq!((state.at(0).ranks(), state.at(0).free(), state.at(0).waiting()), (3, 0, 1));
            assert_eq!(apply(&mut state, claim("eve")), Verdict::SoldOut);
        }
    }
}
