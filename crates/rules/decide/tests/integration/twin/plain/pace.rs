//! Wins that wait for their turn.

use dibs_decide::Status;
use dibs_model::{LostWin, Verdict};

use super::{DAY_MS, Twin, TwinWin};

impl TwinWin {
    /// The time from which its validity counts, unless that is the time of the win.
    pub(super) fn own_start(&self) -> Option<i64> {
        self.admission.max(self.opening)
    }
}

impl Twin {
    /// Indexes of the queued wins.
    pub(crate) fn queue(&self) -> Vec<usize> {
        (0..self.wins.len()).filter(|i| self.wins[*i].status == Status::Queued).collect()
    }

    fn pace(&self) -> Option<u32> {
        self.spec.as_ref().unwrap().pace_per_minute
    }

    fn counts_from_admission(&self) -> bool {
        (self.has_admission_rule || self.rules() >= 13) && self.spec.as_ref().unwrap().validity.days > 0
    }

    pub(super) fn defer_validity(&mut self, i: usize) {
        if self.counts_from_admission() {
            self.set_admission(i, i64::MAX);
        }
    }

    fn set_admission(&mut self, i: usize, at: i64) {
        self.wins[i].admission = Some(at);
        self.wins[i].reminded_of.clear();
    }

    /// Starts the validity of the wins that have just left the queue.
    pub(super) fn start_validities(&mut self) {
        for win in self.wins.iter_mut().filter(|win| win.status != Status::Queued) {
            win.admission = win.admission.map(|at| if at == i64::MAX { self.now } else { at });
        }
    }

    pub(super) fn recover_validity(&mut self, lost: &LostWin) {
        let i = lost.rank as usize - 1;
        let days = i64::from(self.spec.as_ref().unwrap().validity.days);
        let win = &self.wins[i];
        let is_paced = self.pace().is_some() || !self.queue().is_empty();

        if let Some(expiry) = lost.coupon_expiry.filter(|_| days > 0) {
            if win.admission.is_some() || self.end_of(win) < expiry {
                self.set_admission(i, win.won_at.max(expiry - days * DAY_MS));
            }
        } else if !lost.confirmed && is_paced && self.counts_from_admission() {
            self.set_admission(i, self.now.max(win.won_at));
        }
    }

    /// Admits a queued win if it is the first one and the rate has capacity.
    pub(super) fn try_admit(&mut self, i: usize) -> bool {
        if self.queue()[0] != i || !self.meter.take(self.pace(), self.now) {
            return false;
        }
        let (spec, win) = (self.spec.as_ref().unwrap(), &mut self.wins[i]);
        let is_offer = win.is_offer && spec.offer_seconds > 0;
        let seconds = if is_offer { spec.offer_seconds } else { spec.hold_seconds };
        win.status = if seconds > 0 { Status::Reserved } else { Status::Won };
        win.deadline = self.now + i64::from(seconds) * 1_000;
        win.extended = is_offer.then_some(win.deadline);
        if seconds == 0 || spec.rules < 3 {
            self.give_code(i + 1);
        }
        true
    }

    pub(super) fn can_dequeue(&self) -> bool {
        !self.queue().is_empty()
            && !self.waits
            && self.recall.is_none()
            && self.meter.has_capacity(self.pace(), self.now)
    }

    pub(super) fn dequeue(&mut self, counts_from_admission: bool) -> Verdict {
        if counts_from_admission && !self.has_admission_rule && self.rules() < 13 {
            self.has_admission_rule = true;
            self.queue().into_iter().for_each(|i| self.defer_validity(i));
        }
        if self.can_dequeue() {
            for i in self.queue() {
                if self.end_of(&self.wins[i]) <= self.now {
                    (self.wins[i].status, self.wins[i].is_unpaid) = (Status::Expired, true);
                } else if !self.try_admit(i) {
                    break;
                }
            }
            self.serve_waitlist();
        }
        Verdict::Done
    }
}
