//! The emergency controls of a campaign without parts.

use dibs_decide::Status;
use dibs_model::{Brake, CampaignSpec, Verdict};

use super::Twin;

impl Twin {
    pub(super) fn brake(&mut self, spec: &CampaignSpec, brake: &Brake) -> Verdict {
        let end = self.draw_end();
        let is_drawing = !self.closed
            && self.awaits_draw()
            && self.now >= end
            && self.waitlist.iter().any(|(.., at)| *at < end);
        let before = (self.are_redemptions_stopped, self.recall.clone(), self.stock);
        match brake {
            Brake::StopRedemptions => self.are_redemptions_stopped = true,
            Brake::ResumeRedemptions if self.recall.is_some() => return Verdict::Recalled,
            Brake::ResumeRedemptions => self.are_redemptions_stopped = false,
            Brake::Recall { reason } if self.recall.as_ref().is_some_and(|own| own != reason) => {
                return Verdict::Recalled;
            }
            _ if is_drawing => return Verdict::DrawPending,
            Brake::Recall { reason } => {
                self.close();
                self.recall = Some(reason.clone());
                self.wins.iter_mut().for_each(|win| win.is_swept = false);
            }
            _ if self.closed || self.is_after_closing_time() => return Verdict::Closed,
            Brake::Reduce { units, .. }
                if spec.draft
                    || self.now < spec.opens_at.0
                    || *units > self.free()
                    || *units == self.stock =>
            {
                return Verdict::Conflict;
            }
            Brake::Reduce { units, .. } => self.stock -= units,
            Brake::Resize { difference, .. }
                if difference.unsigned_abs() > self.free().min(self.stock - 1) =>
            {
                return Verdict::Conflict;
            }
            Brake::Resize { difference, .. } => self.stock -= difference.unsigned_abs(),
            Brake::SetQuantity { .. } | Brake::FollowLimit { .. } => unreachable!("the other twin has it"),
            Brake::PausePart { .. } | Brake::ResumePart { .. } | Brake::ClosePart { .. } => {
                return Verdict::InvalidWish;
            }
        }
        self.note_if(before != (self.are_redemptions_stopped, self.recall.clone(), self.stock), |_| {})
    }

    /// A schedule has fewer wins than one `sweep` takes.
    pub(super) fn sweep(&mut self, names_refunds: bool) -> Verdict {
        for i in self.in_order(None).into_iter().filter(|_| self.recall.is_some()).collect::<Vec<_>>() {
            let rank = i as u32 + 1;
            if std::mem::replace(&mut self.wins[i].is_swept, true) || self.withdrawing.contains(&rank) {
                continue;
            }
            match self.wins[i].status {
                Status::Won if self.is_checkout_in_shop => _ = self.withdrawing.insert(rank),
                Status::Won | Status::Queued | Status::Reserved => self.end_win(i, Status::Cancelled),
                _ => continue,
            }
            self.recalled.insert(rank);
            if names_refunds {
                self.refundable.insert(rank);
            }
        }
        Verdict::Done
    }

    /// Whether a reservation or a cancelled win answers with the recall.
    pub(super) fn is_recalled(&self, i: usize) -> bool {
        match self.wins.get(i).map(|win| win.status) {
            Some(Status::Queued | Status::Reserved) => self.recall.is_some(),
            Some(Status::Cancelled) => self.recalled.contains(&(i as u32 + 1)),
            _ => false,
        }
    }
}
