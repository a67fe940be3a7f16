//! Wins that wait for their turn.

use dibs_decide::Status;

use super::Twin;

impl Twin {
    fn pace(&self) -> Option<u32> {
        self.create["pace_per_minute"].as_u64().map(|pace| pace as u32)
    }

    pub(super) fn first_queued(&self) -> Option<usize> {
        self.wins.iter().position(|win| win.status == Status::Queued)
    }

    /// The time from which a win cannot be a reservation.
    fn hold_end(&self, index: usize) -> i64 {
        let round = self.wins[index].asked.keys["round"].parse().unwrap();
        if self.create["hold_for_round"] == true { self.round_end(round) } else { i64::MAX }
    }

    /// Admits the first queued win, if the rate has capacity.
    pub(super) fn admit_first(&mut self) -> bool {
        let Some(index) = self.first_queued() else { return false };
        if !self.meter.take(self.pace(), self.now) {
            return false;
        }
        let hold = self.number("/hold_seconds");
        let deadline =
            (self.now + hold * 1_000).max(self.number("/hold_until")).min(self.hold_end(index) - 1);
        let win = &mut self.wins[index];
        win.status = if hold > 0 { Status::Reserved } else { Status::Won };
        (win.is_issued, win.deadline) = (hold == 0, deadline);
        true
    }

    pub(super) fn expire_first(&mut self) -> bool {
        let is_over = |index: &usize| self.wins[*index].end.min(self.hold_end(*index)) <= self.now;
        let Some(index) = self.first_queued().filter(is_over) else { return false };
        self.wins[index].status = Status::Expired;
        self.reached.insert("a queued win that expires");
        true
    }

    pub(super) fn dequeue(&mut self) -> &'static str {
        if self.meter.has_capacity(self.pace(), self.now) {
            while self.expire_first() || self.admit_first() {}
            self.serve();
        }
        "done"
    }
}
