//! Reservations that last longer, and coupons that wait for the shop's table.

use dibs_decide::Status;
use dibs_model::{Timestamp, Verdict};

use super::{ClaimState, Twin, TwinWin};

impl Twin {
    pub(super) fn extend(&mut self, user: &str, rank: Option<u32>, seconds: u32, key: &str) -> Verdict {
        let is_retry = |(command, subject, own, _): &&(&str, String, String, ClaimState)| {
            (*command, &**subject, &**own) == ("extend", user, key)
        };
        let earlier =
            self.requests.iter().find(is_retry).filter(|_| !key.is_empty()).map(|request| request.3);
        let found = if let Some(ClaimState::Won(i)) = earlier {
            Some(i)
        } else {
            self.find(user, rank, |s| s == Status::Reserved)
        };
        let Some(i) = found else { return Verdict::NoSuchWin };
        let most = if self.rules() < 9 { 3_600_000 } else { 30 * super::DAY_MS };
        let deadline = self.wins[i].extended.unwrap_or(self.wins[i].deadline);
        let (rank, wanted, latest) =
            (i as u32 + 1, self.now + i64::from(seconds) * 1_000, self.wins[i].deadline + most);
        match self.wins[i].status {
            Status::Cancelled => Verdict::NoSuchWin,
            Status::Queued => Verdict::Queued,
            Status::Expired => Verdict::Expired { rank },
            Status::Won | Status::Redeemed => Verdict::Confirmed { rank },
            Status::Reserved if self.is_overdue(&self.wins[i]) => Verdict::Expired { rank },
            Status::Reserved if earlier.is_some() => Verdict::Extended { rank },
            Status::Reserved if wanted > latest => Verdict::HoldLimit { at: Timestamp(latest) },
            Status::Reserved if self.rules() >= 9 && wanted.min(self.end_of(&self.wins[i])) <= deadline => {
                Verdict::NotExtended { rank }
            }
            Status::Reserved => {
                if wanted > deadline {
                    self.wins[i].extended = Some(wanted);
                }
                self.remember("extend", user, key, ClaimState::Won(i));
                Verdict::Extended { rank }
            }
        }
    }

    pub(super) fn outage(&mut self, since: i64) -> Verdict {
        let Some((from, to)) = self.silence.take_if(|(from, to)| *to - since.max(*from) >= 2_000) else {
            return Verdict::Done;
        };
        let from = from.max(since);
        self.postpone_draw(from, self.now);
        for win in self.wins.iter_mut().filter(|win| win.status == Status::Reserved && win.won_at <= from) {
            let deadline = win.extended.unwrap_or(win.deadline);
            if deadline >= from {
                (win.deadline, win.extended) = (win.deadline + to - from, Some(deadline + to - from));
            }
        }
        Verdict::Done
    }

    /// The deadlines of the reservations, by rank.
    pub(crate) fn deadlines(&self) -> Vec<(u32, i64)> {
        let reserved = (1..).zip(&self.wins).filter(|(_, win)| win.status == Status::Reserved);
        reserved.map(|(rank, win)| (rank, self.confirm_by(win))).collect()
    }

    pub(super) fn confirm_by(&self, win: &TwinWin) -> i64 {
        let deadline = win.extended.unwrap_or(win.deadline);
        if self.rules() >= 10 { deadline.min(self.end_of(win)) } else { deadline }
    }

    pub(super) fn answer_withdrawal(&mut self, rank: u32, is_unused: bool) -> Verdict {
        let replacement = self.replacing.extract_if(.., |(old, ..)| *old == rank).next();
        if self.withdrawing.remove(&rank)
            && is_unused
            && !replacement
                .is_some_and(|(_, user, from_opening)| self.replace(rank as usize - 1, &user, from_opening))
        {
            self.end_win(rank as usize - 1, Status::Cancelled);
        }
        Verdict::Done
    }
}
