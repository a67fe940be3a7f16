//! Whether the existing wins fit the limits of a changed definition.
//!
//! Example: `per_user_limit` was raised from 1 to 3 by mistake, and Kim has 2 coupons.
//! A change to 2 is accepted, and a change to 1 is rejected.

use alloc::collections::BTreeMap;

use dibs_model::{CampaignSpec, Rule, Setting, SpecChange, Timestamp, allotment::Limit, limits::FACTS};

use super::{
    Campaign,
    change_rules::{ChangeRejection, Obstacle},
    quantities::{Quantities, limit_of},
    terms::Share,
};
use crate::{
    persons::{NOBODY, Person},
    winners::Win,
};

/// What the wins take from one counter.
#[derive(Default)]
struct Usage {
    /// Without cancelled wins, so that staff can cancel a surplus coupon and then lower the limit.
    live: u64,
    /// What counts for the owner under the current definition.
    before: u64,
    /// The same under the changed definition.
    after: u64,
}

impl Usage {
    /// What counts can exceed the maximum already, such as after a grant. That forbids only a change that
    /// makes it worse.
    fn check(&self, setting: Setting, [old_max, new_max]: [u64; 2]) -> Option<ChangeRejection> {
        if new_max < old_max.min(self.live) {
            return Some((Obstacle::Taken(self.live), setting));
        }
        (self.after > self.before.max(new_max))
            .then_some((Obstacle::Taken(self.after), Setting::ClaimAgainAfterCancel))
    }
}

impl Campaign {
    /// The first limit that the existing wins would exceed. `changed` must keep the keys of all limits.
    /// `moved` is what [`Campaign::quantities_after`] has returned.
    pub(super) fn exceeded_limit(
        &self,
        change: &SpecChange,
        changed: &CampaignSpec,
        moved: Option<&Quantities>,
        now: Timestamp,
    ) -> Option<ChangeRejection> {
        if !self.is_committed(now) {
            let is_checked = change.has(Setting::PerUserLimit) && changed.has(Rule::Replanning);
            return if is_checked { self.exceeded_by_grants(changed) } else { None };
        }
        if !self.can_lower_limits() {
            return None;
        }

        let limits = self.spec().allotment.limits().len();
        self.exceeded_quantity(changed)
            .or_else(|| self.exceeded_per_user(changed))
            .or_else(|| (0..limits).find_map(|index| self.exceeded_counter(changed, moved, index)))
    }

    fn exceeded_by_grants(&self, changed: &CampaignSpec) -> Option<ChangeRejection> {
        let units_of_owner = |win: Win<'_>| {
            self.wins_of(win.user)
                .filter(|own| own.status.is_live())
                .map(|own| self.quantity(&own))
                .sum::<u32>()
        };
        let most = self.wins_after(0).map(units_of_owner).max()?;
        (1..most)
            .contains(&changed.per_user_limit)
            .then_some((Obstacle::Taken(most.into()), Setting::PerUserLimit))
    }

    fn exceeded_quantity(&self, changed: &CampaignSpec) -> Option<ChangeRejection> {
        let max = changed.allotment.max_quantity();
        if max >= self.spec().allotment.max_quantity() {
            return None;
        }

        // Counts and exports leave out the quantity if it cannot be above 1, so cancelled coupons must fit
        // too.
        let won = self
            .wins_after(0)
            .filter(|win| win.status.is_live() || win.issued)
            .map(|win| self.quantity(&win));
        let most = won.chain(self.waitlist.shapes().map(|shape| shape.quantity)).max()?;
        (most > max).then_some((Obstacle::Taken(most.into()), Setting::MaxQuantity))
    }

    fn exceeded_per_user(&self, changed: &CampaignSpec) -> Option<ChangeRejection> {
        let [old_max, new_max] = [self.spec(), changed]
            .map(|spec| if spec.per_user_limit == 0 { u64::MAX } else { spec.per_user_limit.into() });
        if new_max >= old_max && !self.begins_to_count_cancelled(changed) {
            return None;
        }

        // Each user has one first win, so this visits each user once.
        let first_wins = self.wins_after(0).filter(|win| self.wins_before(win).next().is_none());
        first_wins
            .map(|first| self.usage_of_user(first.user, changed))
            .filter_map(|usage| usage.check(Setting::PerUserLimit, [old_max, new_max]))
            .max()
    }

    fn usage_of_user(&self, user: &str, changed: &CampaignSpec) -> Usage {
        // A plain campaign serves its waitlist without checking the limit again.
        let promised = u64::from(changed.allotment.is_plain() && self.position_of(user).is_some());
        let mut usage = Usage { live: promised, before: promised, after: promised };
        for win in self.wins_of(user) {
            self.add_usage(&mut usage, changed, &win, self.quantity(&win));
        }
        usage
    }

    /// Checks that the existing wins fit every counter of the limit with this index, under the `changed`
    /// definition. Returns the rejection with the highest usage, or `None` if all fit.
    fn exceeded_counter(
        &self,
        changed: &CampaignSpec,
        moved: Option<&Quantities>,
        index: usize,
    ) -> Option<ChangeRejection> {
        let limit = &self.spec().allotment.limits()[index];
        // The change can also make cancelled wins count towards a personal limit.
        let counts_more = limit.is_personal() && self.begins_to_count_cancelled(changed);
        if self.spec().allotment == changed.allotment && !counts_more {
            return None;
        }

        // Limits count only their latest period, so the usage is added up from the wins.
        let mut maxes = BTreeMap::new();
        let mut usages = BTreeMap::<_, Usage>::new();
        for win in self.wins_after(0) {
            let Some(share) = self.share(&win) else { continue };
            let counter = (limit.period(share.round), limit.combination(share.combination));
            let [old_max, new_max] =
                *maxes.entry(counter).or_insert_with(|| self.old_and_new_max(changed, moved, index, share));

            // Only a counter that becomes stricter can forbid the change. A released win can still count in a
            // personal limit.
            let is_tighter = new_max < old_max || counts_more;
            let may_count = limit.is_personal() || win.status.is_live();
            if is_tighter
                && may_count
                && let Some(persons) = self.persons_in_limit(&win, limit)
            {
                let user = limit.names_user().then_some(win.user);
                let usage = usages.entry((counter, user, persons)).or_default();
                self.add_usage(usage, changed, &win, limit.amount(share.quantity));
            }
        }

        usages.iter().filter_map(|((counter, ..), usage)| usage.check(Setting::Limits, maxes[counter])).max()
    }

    /// The maximum of a win's counter in a limit, before and after the change. Both include own quantities.
    fn old_and_new_max(
        &self,
        changed: &CampaignSpec,
        moved: Option<&Quantities>,
        index: usize,
        share: Share,
    ) -> [u64; 2] {
        let old = &self.spec().allotment;
        let limit = &old.limits()[index];
        let period = limit.period(share.round);
        let combination = limit.combination(share.combination);

        let new = &changed.allotment;
        let renumbered = new.combination_from(old, share.combination).expect("a value with wins stays");

        let counter = (index as u8, period, combination);
        let new_counter = (index as u8, period, new.limits()[index].combination(renumbered));
        let difference =
            moved.map_or(self.quantities.difference(counter), |moved| moved.difference(new_counter));
        [self.max_of(counter), limit_of(changed, new_counter).saturating_add_signed(difference.unwrap_or(0))]
    }

    /// The persons of a win in the facts that a limit names. `None` if it lacks one, as a grant does.
    fn persons_in_limit(&self, win: &Win<'_>, limit: &Limit) -> Option<[Person; FACTS]> {
        let mut persons = [NOBODY; FACTS];
        for &fact in limit.persons() {
            persons[fact] = self.person_of(win, fact)?;
        }
        Some(persons)
    }

    fn begins_to_count_cancelled(&self, changed: &CampaignSpec) -> bool {
        self.spec().claim_again_after_cancel && !changed.claim_again_after_cancel
    }

    fn add_usage(&self, usage: &mut Usage, changed: &CampaignSpec, win: &Win<'_>, amount: u32) {
        let amount_if = |counts| if counts { u64::from(amount) } else { 0 };
        usage.live += amount_if(win.status.is_live());
        usage.before += amount_if(self.counts_for_owner(win));
        usage.after += amount_if(self.counts_for_owner_under(changed, win));
    }
}
