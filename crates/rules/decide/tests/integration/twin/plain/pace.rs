//! Wins that wait for their turn.

use dibs_decide::Status;
use dibs_model::Verdict;

use super::Twin;

impl Twin {
    /// Indexes of the queued wins.
    pub(crate) fn queue(&self) -> Vec<usize> {
        (0..self.wins.len()).filter(|i| self.wins[*i].status == Status::Queued).collect()
    }

    fn pace(&self) -> Option<u32> {
        self.spec.as_ref().unwrap().pace_per_minute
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

    pub(super) fn dequeue(&mut self) -> Verdict {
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
