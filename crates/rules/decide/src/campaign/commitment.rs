//! What customers rely on (docs/decisions/0054).

use dibs_model::{CampaignSpec, Rule, Setting, SpecChange, Timestamp, campaign::Commitment};

use super::Campaign;

impl Campaign {
    /// Whether somebody has ever won, entered a draw or joined the waitlist.
    pub fn has_participants(&self) -> bool {
        self.win_count() > 0 || self.last_round_with_waitlist().is_some()
    }

    /// Whether a restore may have lost wins, of any round and value.
    fn may_lack_wins(&self) -> bool {
        self.last_used_rank() > self.win_count() || self.awaits_settlement() || self.has_recovered_wins()
    }

    /// Whether customers rely on the conditions for claims. Up to rules 8, they do from the opening on.
    pub fn is_committed(&self, now: Timestamp) -> bool {
        self.spec().has_begun(now)
            && (self.has_participants() || self.may_lack_wins() || !self.spec().has(Rule::Replanning))
    }

    /// Whether a limit can fall to what the wins take. That needs all wins to be known.
    pub(super) fn can_lower_limits(&self) -> bool {
        self.spec().has(Rule::ReversibleChanges) && !self.may_lack_wins()
    }

    /// The number of rounds that a change must keep: those that have begun, apart from a latest one without
    /// participants.
    pub fn committed_rounds(&self, now: Timestamp) -> u32 {
        let spec = self.spec();
        let begun = spec.round_at(now);
        if !spec.has(Rule::Replanning) {
            return begun;
        }

        let taken = self.last_round_with_wins().max(self.last_round_with_waitlist().unwrap_or(0));
        if spec.draw_seconds > 0 || self.may_lack_wins() {
            begun.max(taken).max(self.round())
        } else {
            begun.saturating_sub(1).max(taken)
        }
    }

    fn commitment(&self, now: Timestamp) -> Commitment<'_> {
        let knows_combinations = self.spec().has(Rule::Replanning) && !self.may_lack_wins();
        let won = self.wins_after(0).map_while(|win| Some(self.share(&win)?.combination));
        let combinations = won
            .chain(self.waitlist.shapes().map(|shape| shape.combination))
            .chain(self.entered_combinations());
        Commitment::new(
            self.spec(),
            now,
            self.committed_rounds(now),
            combinations.take_while(|_| knows_combinations),
        )
        .with_lower_limits(self.can_lower_limits())
    }

    /// Returns the setting in which the `changed` definition breaks something that customers rely on, or
    /// `None` if it breaks nothing.
    ///
    /// This adds to [`Commitment::broken_by`]: a round that was stopped must also keep its number. So must
    /// one with its own quantity, unless that belongs to a date.
    pub(super) fn broken_promise(
        &self,
        change: &SpecChange,
        changed: &CampaignSpec,
        now: Timestamp,
    ) -> Option<Setting> {
        let spec = self.spec();
        let rounds = self.committed_rounds(now);

        // Before the first claim, only the owners of granted coupons rely on anything.
        if !self.is_committed(now) {
            let has_grants = changed.has(Rule::Replanning) && self.win_count() > 0;
            let shortens_grants =
                has_grants && changed.valid_for_round && changed.round_end(1) < spec.round_end(1);
            return shortens_grants.then_some(Setting::OpensAt);
        }

        // With the same rounds, choices and limits, no combination needs to be compared.
        if spec.allotment == changed.allotment {
            return Commitment::new(spec, now, rounds, []).broken_by(changed);
        }
        if let Some(setting) = self.commitment(now).broken_by(changed) {
            return Some(setting);
        }

        // Round 0 stands for all rounds, so it has no number to keep.
        let loses_number = |round| round > 0 && !spec.keeps_round(changed, round);
        if self.stopped_parts().any(|(part, _)| loses_number(part.round)) {
            return Some(Setting::Rounds);
        }

        let has_dates = change.zone().or(self.quantities.zone()).is_some();
        if !has_dates && self.restocked_rounds(rounds).any(loses_number) {
            return Some(Setting::Rounds);
        }

        self.shortens_early_coupon(&changed.allotment, now).then_some(Setting::ChoiceTimes)
    }
}
