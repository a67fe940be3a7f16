//! The commands after a restore. A rank that is set aside is a win of nobody.

use dibs_decide::{Event, Status};
use dibs_model::{CampaignSpec, CodeSource, LostRanks, LostWin, Verdict};

use super::{ClaimState, Twin, TwinWin};

impl Twin {
    fn uncertain(&self) -> u64 {
        let has_coupon = |win: &&TwinWin| matches!(win.status, Status::Won | Status::Redeemed);
        self.stock - self.wins.iter().filter(has_coupon).count() as u64
    }

    fn kept_earlier(&self) -> u64 {
        self.kept.iter().map(|(_, units)| units).sum()
    }

    fn kept_for(&mut self, rank: usize) -> Option<&mut u64> {
        self.kept.iter_mut().find(|(last, _)| rank <= *last).map(|(_, units)| units)
    }

    fn take_kept_unit(&mut self, rank: usize, is_new: bool) {
        let has_latest = self.withheld + self.owed > self.kept_earlier();
        match self.kept_for(rank).filter(|_| is_new) {
            Some(0) => return,
            Some(units) => *units -= 1,
            None if has_latest => {}
            None => return,
        }
        match self.withheld {
            0 => self.owed = self.owed.saturating_sub(1),
            _ => self.withheld -= 1,
        }
        self.takers.extend((is_new && self.rules() >= 7).then_some(rank));
    }

    pub(super) fn end_win(&mut self, i: usize, status: Status) {
        let may_be_paid = self.wins[i].is_recovered && self.wins[i].status == Status::Reserved;
        if self.takers.contains(&(i + 1)) {
            self.takers.retain(|rank| *rank != i + 1);
            self.owed += u64::from(!may_be_paid);
            if let Some(units) = self.kept_for(i + 1) {
                *units += 1;
            }
        }
        if !self.wins[i].status.is_pending() && self.owed > 0 {
            (self.owed, self.withheld) = (self.owed - 1, self.withheld + 1);
        }
        self.wins[i].is_unpaid = self.wins[i].status.is_pending();
        self.wins[i].status = status;
        if self.is_upgraded && self.has_code(i) {
            self.spent.insert(i);
        }
        if may_be_paid && self.spec.as_ref().unwrap().rules >= 7 {
            self.withheld = (self.withheld + 1).min(self.uncertain());
        }
        self.serve_waitlist();
    }

    pub(super) fn set_aside(&mut self, spec: &CampaignSpec, LostRanks { to, wait }: LostRanks) -> Verdict {
        let last = self.wins.len();
        let ranks = (to as usize).saturating_sub(last);
        if ranks > 0 && spec.codes == CodeSource::Imported {
            let is_plain = self.removed.is_empty()
                && self.given.len() == self.wins.len()
                && self.last_given() == self.wins.len() as u64;
            let unused = (self.last_given() + 1..=self.codes).filter(|number| !self.removed.contains(number));
            let unused = Vec::from_iter(unused.take(ranks));
            let issues_at_once =
                spec.hold_seconds == 0 && spec.pace_per_minute.is_none() && self.queue().is_empty();
            if issues_at_once && spec.rules >= 7 {
                self.lost_codes.extend((last + 1..).zip(unused.clone()));
            } else if issues_at_once && is_plain {
                self.lost_codes = (1..).zip(1..=self.codes).collect();
            }
            self.removed.extend(unused);
        }
        self.must_skip_ranks &= ranks == 0;
        let nobody = TwinWin { status: Status::Expired, ordinal: 0, ..self.new_win("", "") };
        self.wins.extend(std::iter::repeat_n(nobody, ranks));
        if wait && !self.waits && spec.rules >= 7 && std::mem::take(&mut self.is_restored_anew) {
            let latest = (self.withheld + self.owed).saturating_sub(self.kept_earlier());
            self.kept.push((last, 0));
            *self.kept_for(last).unwrap() += latest;
        }
        self.note_if(wait && !self.waits, |twin| (twin.waits, twin.stock_at_restore) = (true, twin.stock))
    }

    pub(super) fn set_stock(&mut self, stock: u64) {
        if self.assumes_worst && !self.waits && self.withheld + self.owed > self.kept_earlier() {
            self.withheld += stock.saturating_sub(self.stock);
            self.settled_with += stock.saturating_sub(self.stock);
        }
        self.stock = stock;
    }

    pub(super) fn settle(&mut self, mut units: u64) -> Verdict {
        let added = self.stock.saturating_sub(self.stock_at_restore);
        if self.is_upgraded && self.waits && units + added >= self.uncertain() {
            units = units.max(self.uncertain());
        }
        self.assumes_worst = self.is_upgraded && units >= self.uncertain().max(1);

        let most = if self.rules() >= 7 { self.stock } else { self.uncertain() };
        let frees_nothing = self.rules() >= 7 && !self.waits && self.settled_with <= units;
        self.settled_with = units;
        let least = if frees_nothing { self.withheld + self.owed } else { 0 };
        let missing = units.saturating_add(self.kept_earlier()).max(least).min(most);
        let owed = missing.saturating_sub(self.uncertain());
        if self.waits || (missing - owed, owed) != (self.withheld, self.owed) {
            (self.waits, self.withheld, self.owed) = (false, missing - owed, owed);
            self.events.push(Event::Campaign);
            self.serve_waitlist();
        }
        Verdict::Done
    }

    pub(super) fn recover(&mut self, spec: &CampaignSpec, lost: &LostWin) -> Verdict {
        let i = lost.rank as usize - 1;
        let Some(win) = self.wins.get(i).filter(|win| win.user.is_empty() || win.user == *lost.user).cloned()
        else {
            return Verdict::Conflict;
        };
        if win.user.is_empty()
            || lost.confirmed && matches!(win.status, Status::Queued | Status::Reserved | Status::Expired)
        {
            if self
                .given
                .iter()
                .any(|(number, rank)| Some(*number as u32) == lost.code_number && *rank != i + 1)
            {
                return Verdict::Conflict;
            }
            if !win.status.is_live() && self.live() == self.stock {
                if !lost.may_restock {
                    return Verdict::SoldOut;
                }
                self.stock += 1;
                self.events.push(Event::Campaign);
            }
            self.take_kept_unit(i + 1, win.user.is_empty());
            if win.user.is_empty() {
                self.add_lost_win(lost);
            }
            if lost.confirmed || spec.hold_seconds == 0 {
                self.issue_lost_coupon(spec, lost);
            } else if spec.rules < 3 {
                self.give_code(i + 1);
            }
            self.recover_validity(lost);
            self.serve_waitlist();
        }
        if let Some((by, at)) = lost.redemption().filter(|_| self.wins[i].status == Status::Won) {
            self.withdrawing.remove(&lost.rank);
            self.replacing.retain(|(old, ..)| *old != lost.rank);
            self.recalled.remove(&lost.rank);
            (self.wins[i].status, self.wins[i].redeemed) =
                (Status::Redeemed, Some((by.into(), String::new(), at.0)));
        }
        Verdict::Done
    }

    fn add_lost_win(&mut self, lost: &LostWin) {
        let i = lost.rank as usize - 1;
        self.leave_waitlist(&lost.user);
        let mut win = TwinWin {
            status: Status::Reserved,
            won_at: lost.claimed_at,
            opening: self.opening_after(lost.claimed_at, lost.counts_from_opening),
            is_recovered: true,
            ..self.new_win(&lost.user, "")
        };
        let later = self.wins[i..]
            .iter()
            .filter(|later| later.status == Status::Reserved && later.extended.is_none());
        if self.rules() < 8 {
            win.deadline = later.map(|later| later.deadline).fold(win.deadline, i64::min);
        }
        self.wins[i] = win;
        self.claims.push((lost.user.to_string(), ClaimState::Won(i)));
    }

    fn issue_lost_coupon(&mut self, spec: &CampaignSpec, lost: &LostWin) {
        let rank = lost.rank as usize;
        (self.wins[rank - 1].status, self.wins[rank - 1].is_swept) = (Status::Won, false);
        if spec.codes != CodeSource::Imported || self.given.iter().any(|(_, owner)| *owner == rank) {
            return;
        }
        let by_rank = self
            .lost_codes
            .iter()
            .find(|(own, _)| *own == rank && !lost.confirmed)
            .map(|(_, number)| *number);
        match lost.code_number.map(u64::from).or(by_rank) {
            Some(number) if self.given.iter().all(|(given, _)| *given != number) => {
                self.removed.retain(|removed| *removed != number);
                self.given.push((number, rank));
            }
            _ => self.give_code(rank),
        }
    }
}
