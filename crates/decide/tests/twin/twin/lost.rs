//! The commands after a restore. A rank that is set aside is a win of nobody.

use dibs_decide::{Event, Status};
use dibs_model::{CampaignSpec, CodeSource, LostRanks, LostWin, Verdict};

use super::{ClaimState, Twin, TwinWin};

impl Twin {
    fn uncertain(&self) -> u64 {
        let has_coupon = |win: &&TwinWin| matches!(win.status, Status::Won | Status::Redeemed);
        self.stock - self.wins.iter().filter(has_coupon).count() as u64
    }

    pub(super) fn end_win(&mut self, i: usize, status: Status) {
        let may_be_paid = self.wins[i].is_recovered && self.wins[i].status == Status::Reserved;
        self.wins[i].status = status;
        if may_be_paid && self.spec.as_ref().unwrap().rules >= 7 {
            self.withheld = (self.withheld + 1).min(self.uncertain());
        }
        self.serve_waitlist();
    }

    pub(super) fn set_aside(&mut self, spec: &CampaignSpec, LostRanks { to, wait }: LostRanks) -> Verdict {
        let ranks = (to as usize).saturating_sub(self.wins.len());
        if ranks > 0 && spec.codes == CodeSource::Imported {
            let is_plain = self.removed.is_empty()
                && self.given.len() == self.wins.len()
                && self.last_given() == self.wins.len() as u64;
            if spec.hold_seconds == 0 && is_plain {
                self.codes_follow_ranks = self.codes;
            }
            let unused = (self.last_given() + 1..=self.codes).filter(|number| !self.removed.contains(number));
            self.removed.extend(unused.take(ranks).collect::<Vec<_>>());
        }
        let nobody = TwinWin { status: Status::Expired, ordinal: 0, ..self.new_win("", "") };
        self.wins.extend(std::iter::repeat_n(nobody, ranks));
        if wait && !self.waits && spec.rules >= 7 && std::mem::take(&mut self.is_restored_anew) {
            self.kept = self.withheld;
        }
        self.note_if(wait && !self.waits, |twin| twin.waits = true)
    }

    pub(super) fn settle(&mut self, units: u64) -> Verdict {
        let units = units.saturating_add(self.kept).min(self.uncertain());
        if self.waits || units != self.withheld {
            (self.waits, self.withheld) = (false, units);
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
        if win.user.is_empty() || lost.confirmed && matches!(win.status, Status::Reserved | Status::Expired) {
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
            self.withheld = self.withheld.saturating_sub(1);
            self.kept = self.kept.min(self.withheld);
            if win.user.is_empty() {
                self.add_lost_win(lost);
            }
            if lost.confirmed || spec.hold_seconds == 0 {
                self.issue_lost_coupon(spec, lost);
            } else if spec.rules < 3 {
                self.give_code(i + 1);
            }
            self.serve_waitlist();
        }
        if let Some((by, at)) = lost.redemption().filter(|_| self.wins[i].status == Status::Won) {
            self.withdrawing.remove(&lost.rank);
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
            is_recovered: true,
            ..self.new_win(&lost.user, "")
        };
        let later = self.wins[i..]
            .iter()
            .filter(|later| later.status == Status::Reserved && later.extended.is_none());
        win.deadline = later.map(|later| later.deadline).fold(win.deadline, i64::min);
        self.wins[i] = win;
        self.claims.push((lost.user.to_string(), ClaimState::Won(i)));
    }

    fn issue_lost_coupon(&mut self, spec: &CampaignSpec, lost: &LostWin) {
        let rank = lost.rank as usize;
        (self.wins[rank - 1].status, self.wins[rank - 1].is_swept) = (Status::Won, false);
        if spec.codes != CodeSource::Imported || self.given.iter().any(|(_, owner)| *owner == rank) {
            return;
        }
        let by_rank = Some(rank as u64).filter(|rank| *rank <= self.codes_follow_ranks && !lost.confirmed);
        match lost.code_number.map(u64::from).or(by_rank) {
            Some(number) if self.given.iter().all(|(given, _)| *given != number) => {
                self.removed.retain(|removed| *removed != number);
                self.given.push((number, rank));
            }
            _ => self.give_code(rank),
        }
    }
}
