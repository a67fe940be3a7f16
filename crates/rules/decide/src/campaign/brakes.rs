//! Emergency controls for a running campaign. `brake` is a separate command, so it works under every rules
//! version.

use alloc::string::ToString;

use dibs_model::{Brake, Keys, Timestamp, Verdict, allotment::Reach};

use super::{Campaign, futility::Futility, history::ChangeKind, parts::Stop, schedule::Switch};
use crate::{event::Event, record::Context};

impl Campaign {
    /// Checks an emergency control at this time.
    pub fn check_brake(&self, brake: &Brake, now: Timestamp) -> Result<(), Futility> {
        match brake {
            Brake::ResumeRedemptions if self.recall_reason().is_some() => Err(Futility::Recalled),
            Brake::StopRedemptions | Brake::ResumeRedemptions => Ok(()),
            Brake::Recall { reason } if self.recall_reason().is_some_and(|own| own != &**reason) => {
                Err(Futility::Recalled)
            }
            _ if self.is_list_fixed(now) => Err(Futility::DrawPending),
            Brake::Recall { .. } => Ok(()),
            _ if self.is_closed() || now >= self.closes_at() => Err(Futility::Ended),
            Brake::PausePart { per } => self.check_stop(per, Some(Stop::Paused), now).map(drop),
            Brake::ResumePart { per } => self.check_stop(per, None, now).map(drop),
            Brake::ClosePart { per } => self.check_stop(per, Some(Stop::Closed), now).map(drop),
            Brake::Reduce { units, per } => self.check_reduction(*units, per, now),
            Brake::SetQuantity { quantity, per, when, zone } => {
                self.check_quantity(*quantity, per, &self.rounds_to_set(*when, zone.as_ref(), now)?).map(drop)
            }
            Brake::FollowLimit { per, when, zone } => {
                self.check_following(per, &self.rounds_to_set(*when, zone.as_ref(), now)?).map(drop)
            }
            Brake::Resize { difference, per, reach } => {
                self.check_adjustment(*difference, per, *reach, now).map(drop)
            }
        }
    }

    /// Applies an emergency control. One that changes nothing leaves no history entry and no event.
    pub(super) fn brake(
        &mut self,
        context: Context<'_>,
        brake: &Brake,
        emit: &mut impl FnMut(Event),
    ) -> Verdict {
        let now = context.now;
        if let Err(futility) = self.check_brake(brake, now) {
            return futility.verdict();
        }

        // `per` names the part of the campaign that the history records. It is empty for the whole campaign.
        let no_keys = &Keys::new();
        // The keys of a row must outlive their arm of the match.
        let row;
        let (is_changed, kind, per) = match brake {
            Brake::StopRedemptions => (self.stop_redemptions(true), ChangeKind::StopRedemptions, no_keys),
            Brake::ResumeRedemptions => {
                (self.stop_redemptions(false), ChangeKind::ResumeRedemptions, no_keys)
            }
            Brake::Recall { reason } => {
                // A record emits only one `Event::Campaign`, so the event of the close is dropped.
                self.set_phase(context, Switch::Close, "", &mut |_| {});
                (self.begin_recall(reason, context.offset), ChangeKind::Recall, no_keys)
            }
            Brake::PausePart { per } => {
                (self.set_stop(per, Some(Stop::Paused), now), ChangeKind::PausePart, per)
            }
            Brake::ResumePart { per } => (self.resume_part(per, now), ChangeKind::ResumePart, per),
            Brake::ClosePart { per } => {
                (self.set_stop(per, Some(Stop::Closed), now), ChangeKind::ClosePart, per)
            }
            Brake::Reduce { units, per } => {
                (true, self.adjust_quantity(-(*units as i64), per, Reach::Stock, now), per)
            }
            Brake::SetQuantity { quantity, per, when, zone } => {
                let rounds = self.rounds_to_set(*when, zone.as_ref(), now).expect("it was checked");
                let effect = self.check_quantity(*quantity, per, &rounds).expect("it was checked");
                let kind = self.set_quantity(*quantity, effect, zone.as_ref(), now);

                row = keys_of_row(per, when.map(|_| rounds[0]));
                (kind.is_some(), kind.unwrap_or(ChangeKind::Change), &row)
            }
            Brake::FollowLimit { per, when, zone } => {
                let rounds = self.rounds_to_set(*when, zone.as_ref(), now).expect("it was checked");
                let effect = self.check_following(per, &rounds).expect("it was checked");

                row = keys_of_row(per, when.map(|_| rounds[0]));
                (self.follow_limit(effect, zone.as_ref(), now), ChangeKind::Change, &row)
            }
            Brake::Resize { difference, per, reach } => {
                self.mark_resized();
                (true, self.adjust_quantity(*difference, per, *reach, now), per)
            }
        };

        if is_changed {
            self.record_change_per(context, kind, per.clone());
            emit(Event::Campaign);
            self.serve_waitlist(context, emit);
        }
        Verdict::Done
    }
}

/// The name of a row in the history.
fn keys_of_row(values: &Keys, round: Option<u32>) -> Keys {
    let round = round.map(|round| round.to_string());
    values.iter().chain(round.as_deref().map(|round| ("round", round))).collect()
}
