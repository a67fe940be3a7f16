//! Prevents overselling after a recovery from a backup, which may lack the last wins (docs/decisions/0029).
//!
//! Example: the stock is 100, the backup has 60 wins, and 10 more users had won before the disk failed.
//!
//! 1. `set_aside` skips the ranks after 60, so that no new win gets the code of a lost one. It can also hold
//!    back all sales.
//! 2. `settle` declares that 10 units are missing. They are *withheld*, and the other 30 go on sale. Each
//!    shared limit withholds 10 too.
//! 3. `recover` adds a lost win that a ledger row or a receipt proves. It gets one of the 10 withheld units.

mod codes;
mod units;

use alloc::collections::BTreeMap;

use dibs_model::{
    CodeSource, LostRanks, LostWin, Offset, Rank, Rule, Timestamp, Verdict, allotment::CounterId,
};

use self::{codes::LostCodes, units::MissingUnits};
use super::{Campaign, history::ChangeKind, serving::Parking};
use crate::{
    encoding::encode_fields,
    event::{Event, Redemption},
    record::Context,
    winners::Status,
};

#[derive(Default)]
pub(super) struct Lost {
    /// See [`Campaign::timeline`].
    timeline: u32,
    /// Whether the campaign gives out no unit until `settle`.
    waits: bool,
    missing: MissingUnits,
    /// The missing units that the latest `settle` declared.
    settled_with: u64,
    /// The stock when the campaign began to wait.
    stock_at_restore: u64,
    /// Whether the latest `settle` has assumed the worst case, so that nobody knows what was lost.
    assumes_worst: bool,
    /// The timeline in which `waits` was last set, so that a repeated `set_aside` counts as one restore.
    waited_in: u32,
    /// The timeline in which ranks were last set aside.
    set_aside_in: u32,
    codes: LostCodes,
    /// Offset that the claim of each recovered win had in the lost log.
    offsets: BTreeMap<Rank, Offset>,
}

encode_fields!(Lost {
    timeline,
    waits,
    missing,
    settled_with,
    stock_at_restore,
    assumes_worst,
    waited_in,
    set_aside_in,
    codes,
    offsets
});

impl Lost {
    pub(super) fn new(timeline: u32) -> Lost {
        Lost { timeline, ..Lost::default() }
    }
}

impl Campaign {
    /// The [timeline](crate::Restore::timeline) in which the campaign was created. Its generated codes depend
    /// on it, because the lost end of a log may have had a campaign with the same id.
    pub fn timeline(&self) -> u32 {
        self.lost.timeline
    }

    /// Whether the campaign gives out no unit until an operator declares how many wins are missing.
    pub fn awaits_settlement(&self) -> bool {
        self.lost.waits
    }

    /// Whether its wait began in this timeline, and not with an earlier restore.
    pub fn began_to_wait_in(&self, timeline: u32) -> bool {
        self.lost.waited_in == timeline
    }

    /// Whether a lost win can already have the next rank, because none was set aside since the restore that
    /// began this timeline.
    ///
    /// Example: a campaign ended at rank 60, so the restore left it alone. But a lost grant has rank 61.
    /// A new grant would get that rank and its code again.
    pub fn may_reuse_lost_rank(&self, timeline: u32) -> bool {
        self.lost.timeline.max(self.lost.set_aside_in) < timeline
    }

    /// Upper limit of the units that the lost records can have issued: the free ones, and those of
    /// reservations and queued wins.
    ///
    /// With a stock of 100, 60 coupons and 5 reservations, it is 40: the 5 may have been confirmed, and the
    /// 35 may have been won.
    pub fn uncertain_units(&self) -> u64 {
        self.stock - self.live() + self.pending_units()
    }

    /// Units that stay unsold for lost wins that are not recovered yet.
    pub fn withheld(&self) -> u64 {
        self.lost.missing.withheld()
    }

    /// Units of a shared counter that stay unsold. Nobody knows what the lost wins have chosen, so each
    /// counter that was open by the time of a restore keeps all its missing units.
    ///
    /// Example: stores A and B have 3 units a day, and 2 wins are missing. Each store sells at most 1 more
    /// today, and 3 tomorrow.
    pub(super) fn withheld_in(&self, (index, period, combination): CounterId) -> u64 {
        let spec = self.spec();
        let was_open = |restored_at: Timestamp| {
            let limit = &spec.allotment.limits()[usize::from(index)];
            let axes = limit.axes().map(|axis| 1 << axis).sum();
            limit.period(spec.round_at(restored_at)) == period
                && spec.allotment.times_with(combination, axes).opens_at <= restored_at
        };
        self.lost.missing.in_limits().filter(|(at, _)| was_open(*at)).map(|(_, units)| units).sum()
    }

    /// The rounds whose counters withhold units.
    pub(super) fn rounds_with_lost_wins(&self) -> impl Iterator<Item = u32> {
        self.lost.missing.in_limits().map(|(restored_at, _)| self.spec().round_at(restored_at))
    }

    /// Whether a lost win can have this rank, and none has been recovered for it.
    pub fn is_set_aside(&self, rank: Rank) -> bool {
        (1..=self.winners.last_used()).contains(&rank) && self.winners.get(rank).is_none()
    }

    /// Highest rank that a win has or that is set aside.
    pub fn last_used_rank(&self) -> Rank {
        self.winners.last_used()
    }

    /// Offset that the claim of a recovered win had in the lost log.
    pub fn lost_offset(&self, rank: Rank) -> Option<Offset> {
        self.lost.offsets.get(&rank).copied()
    }

    pub(super) fn has_recovered_wins(&self) -> bool {
        !self.lost.offsets.is_empty()
    }

    /// Skips the ranks up to `to` and their codes, because lost wins may have them. With `wait`, nothing is
    /// sold until `settle`.
    pub(super) fn set_aside(
        &mut self,
        context: Context<'_>,
        LostRanks { to, wait }: LostRanks,
        emit: &mut impl FnMut(Event),
    ) -> Verdict {
        let last_rank = self.winners.last_used();
        let skipped_ranks = to.min(self.definition.max_rank).saturating_sub(last_rank);

        if skipped_ranks > 0 && self.spec().codes == CodeSource::Imported {
            // Lost codes are recorded by rank only if each win gets its code at once. A reservation or a
            // queued win gets its code later or never.
            if self.spec().hold_seconds == 0 && !self.is_paced() {
                self.record_lost_codes(last_rank, skipped_ranks);
            }
            self.set_codes_aside(skipped_ranks);
        }

        if to > last_rank {
            self.lost.set_aside_in = context.timeline;
        }
        self.winners.skip(skipped_ranks);
        self.skip_in_round(context.now, skipped_ranks);

        if wait && !self.lost.waits {
            self.begin_wait(context, last_rank);
            emit(Event::Campaign);
        }
        Verdict::Done
    }

    /// Lets a new campaign sell nothing until `settle`.
    pub(crate) fn wait_for_settlement(&mut self, context: Context<'_>) {
        self.begin_wait(context, 0);
    }

    /// `last_rank` is the highest rank before those that the lost records can have used.
    fn begin_wait(&mut self, context: Context<'_>, last_rank: Rank) {
        self.lost.waits = true;
        self.lost.stock_at_restore = self.stock;
        // A repeated `set_aside` in the same timeline belongs to the same restore.
        if self.spec().has(Rule::KeptUnitsStay) && self.lost.waited_in != context.timeline {
            self.lost.missing.begin_restore(last_rank);
            self.lost.waited_in = context.timeline;
        }
        self.record_change(context, ChangeKind::SetAside);
    }

    /// Records which imported codes the ranks after `last` would get.
    fn record_lost_codes(&mut self, last: Rank, ranks: u32) {
        let mut codes = core::mem::take(&mut self.lost.codes);
        let numbers = self.code_numbers();
        let imported = self.imported_codes() as u32;
        if self.spec().has(Rule::LostCodesFollowTheList) {
            codes.add(last, numbers.unused(0, imported).take(ranks as usize));
        } else if numbers.removed() == 0 && numbers.last() == last {
            codes.follow_ranks(imported);
        }
        self.lost.codes = codes;
    }

    /// Keeps removed codes from going to a recovered win.
    pub(super) fn forget_lost_codes(&mut self, from: u32, to: u32) {
        if self.spec().has(Rule::LostCodesFollowTheList) {
            self.lost.codes.forget(from, to);
        }
    }

    /// Applies `settle`: withholds `units` for the missing wins of the latest restore, and resumes sales.
    pub(super) fn settle(
        &mut self,
        context: Context<'_>,
        units: u64,
        covers_limits: bool,
        emit: &mut impl FnMut(Event),
    ) -> Verdict {
        if covers_limits && let Some(restored_at) = context.restored_at {
            // A campaign that was created again can begin its rounds anew.
            let is_repeated = self.timeline() == context.timeline;
            let at = if is_repeated { restored_at.max(self.spec().opens_at) } else { restored_at };
            self.lost.missing.cover_limits(at);
        }

        let units = self.with_added_units(units);
        self.lost.assumes_worst = self.is_upgraded() && units > 0 && units >= self.uncertain_units();

        let keeps_units = self.spec().has(Rule::KeptUnitsStay);
        // After `settle 10`, a recovered reservation can expire and raise the withheld units to 11.
        // A repeated `settle 10` then keeps all 11. Only a smaller number puts units on sale.
        let frees_nothing = keeps_units && !self.lost.waits && units >= self.lost.settled_with;
        self.lost.settled_with = units;
        let units = if frees_nothing { units.max(self.lost.missing.of_latest()) } else { units };

        // Only units that the lost records can have issued are withheld now. The newer rule remembers the
        // rest, up to the stock, as owed.
        let available = self.uncertain_units();
        let max_missing = if keeps_units { self.stock } else { available };
        let is_changed = self.lost.missing.settle(units, max_missing, available);

        if self.lost.waits || is_changed {
            self.lost.waits = false;
            self.record_change(context, ChangeKind::Settle { units: self.withheld() });
            emit(Event::Campaign);
            self.serve_waitlist(context, emit);
        }
        Verdict::Done
    }

    /// Raises a number of missing wins that was the worst case before the stock grew. The lost records may
    /// have added and sold the same units.
    ///
    /// Example: 40 units are free, and a deployment repeats a lost restock of 50. `settle 40` then withholds
    /// all 90.
    fn with_added_units(&self, units: u64) -> u64 {
        let added = self.stock.saturating_sub(self.lost.stock_at_restore);
        let worst = self.uncertain_units();
        let was_worst = self.is_upgraded() && self.lost.waits && units.saturating_add(added) >= worst;
        if was_worst { units.max(worst) } else { units }
    }

    /// Does the same for units that staff add after `settle`. Another `settle` puts them on sale.
    pub(super) fn withhold_added_units(&mut self, stock_before: u64) {
        if self.lost.assumes_worst && !self.lost.waits && self.lost.missing.of_latest() > 0 {
            let added = self.stock.saturating_sub(stock_before);
            self.lost.missing.withhold(added);
            self.lost.settled_with = self.lost.settled_with.saturating_add(added);
        }
    }

    /// Withholds the units of a cancelled or expired win, if the lost records may have given them to another
    /// user.
    ///
    /// Example: in the lost records, Kim cancelled and Lee won that unit. When Kim cancels again, the unit
    /// must not be sold again.
    pub(super) fn withhold_if_lost(&mut self, rank: Rank, was_issued: bool) {
        if !self.spec().has(Rule::KeptUnitsStay) {
            return;
        }
        let quantity = self.units_of(rank);
        if was_issued {
            self.lost.missing.withhold_from_coupon(rank, quantity);
        } else if self.lost_offset(rank).is_some() {
            self.lost.missing.withhold_from_reservation(rank, quantity, self.uncertain_units());
            // That can move units between restores, and so free counters that this win has not touched.
            self.parking = Parking::default();
        }
    }

    /// Returns by how many units the stock must grow to recover a win. `None` if the log already has its
    /// coupon.
    ///
    /// With 100 of 100 units sold, a lost win of 2 units needs 2 more. Without `may_restock`, it is refused
    /// as sold out.
    pub(super) fn check_recovery(&self, lost: &LostWin, now: Timestamp) -> Result<Option<u64>, Verdict> {
        let rank = lost.rank;
        let known = self.winners.get(rank);
        let lacks_coupon = match known {
            None if self.is_set_aside(rank) => true,
            // The backup has the win, but may lack its confirmation.
            Some(win) if win.user == &*lost.user => {
                let is_unconfirmed =
                    matches!(win.status, Status::Queued | Status::Reserved | Status::Expired);
                is_unconfirmed && lost.confirmed && !win.issued
            }
            _ => return Err(Verdict::Conflict),
        };
        if !lacks_coupon {
            return Ok(None);
        }

        let code_owner = lost.code_number.and_then(|number| self.code_numbers().rank(number));
        if code_owner.is_some_and(|owner| owner != rank) {
            return Err(Verdict::Conflict);
        }

        let has_units = known.is_some_and(|win| win.status.is_live());
        let missing_units =
            if has_units { 0 } else { (self.live() + self.lost_quantity(lost)).saturating_sub(self.stock) };
        if lost.may_restock {
            return Ok(Some(missing_units));
        }

        let exceeds_limit =
            || known.is_none() && lost.terms.as_ref().is_some_and(|terms| self.exceeds_limit(terms, now));
        let oversells = missing_units > 0 || exceeds_limit();
        if oversells { Err(Verdict::SoldOut) } else { Ok(Some(0)) }
    }

    fn lost_quantity(&self, lost: &LostWin) -> u64 {
        if self.winners.get(lost.rank).is_some() { self.units_of(lost.rank) } else { lost.quantity().into() }
    }

    /// Adds the missing parts of a lost win: the win, its confirmation and its redemption. It is idempotent.
    pub(super) fn recover(
        &mut self,
        context: Context<'_>,
        lost: &LostWin,
        emit: &mut impl FnMut(Event),
    ) -> Verdict {
        match self.check_recovery(lost, context.now) {
            Ok(Some(missing_units)) => self.recover_win(context, lost, missing_units, emit),
            Ok(None) => {}
            Err(refusal) => return refusal,
        }

        if self.is_unused_coupon(lost.rank)
            && let Some((by, at)) = lost.redemption()
        {
            self.mark_redeemed(lost.rank, Redemption { by: by.into(), key: "".into(), at }, emit);
        }
        Verdict::Done
    }

    /// Adds a lost win, or the lost confirmation of a known one. The stock grows by `missing_units` for it.
    fn recover_win(
        &mut self,
        context: Context<'_>,
        lost: &LostWin,
        missing_units: u64,
        emit: &mut impl FnMut(Event),
    ) {
        if missing_units > 0 {
            self.stock += missing_units;
            self.record_change(context, ChangeKind::Restock { units: missing_units });
            emit(Event::Campaign);
        } else {
            self.count_recovery(context);
        }

        let quantity = self.lost_quantity(lost);
        if self.winners.get(lost.rank).is_none() {
            self.lost.missing.take_for_win(lost.rank, quantity);
            self.add_lost_win(context, lost, emit);
        } else {
            self.lost.missing.take_for_confirmation(quantity);
            self.issue_lost_coupon(context, lost, emit);
        }

        // A reservation in the backup already holds a unit. The unit withheld for its confirmation can go to
        // the waitlist.
        self.serve_waitlist(context, emit);
    }

    fn add_lost_win(&mut self, context: Context<'_>, lost: &LostWin, emit: &mut impl FnMut(Event)) {
        self.leave_waitlist(&lost.user);
        let claim = (context.offset, Timestamp(lost.claimed_at));
        self.winners.insert(lost.rank, (&lost.user, ""), claim, context.offset, Status::Reserved);
        self.add_lost_terms(lost.rank, lost.terms.as_ref(), self.spec().round_at(context.now));
        if lost.counts_from_opening {
            self.start_validity_at_opening(lost.rank);
        }
        self.add_if_dated(lost.rank);
        self.count(lost.rank);

        if self.spec().hold_seconds == 0 || lost.confirmed {
            self.issue_lost_coupon(context, lost, emit);
        } else {
            self.recover_validity(lost, context.now);
            self.give_code_to_reservation(lost.rank);
            self.reserve(lost.rank, context.now);
            emit(Event::Hold { rank: lost.rank });
        }
        self.lost.offsets.insert(lost.rank, lost.offset);
    }

    fn issue_lost_coupon(&mut self, context: Context<'_>, lost: &LostWin, emit: &mut impl FnMut(Event)) {
        let rank = lost.rank;
        self.leave_queue(rank);
        self.end_reservation(rank);
        self.uncount(rank);
        self.winners.set(rank, Status::Won, Some(context.offset));
        self.count(rank);
        self.recover_validity(lost, context.now);

        if self.code_number(rank).is_none() {
            // A receipt has no code, so the rank determines it. A ledger row (`confirmed`) has its code, if
            // it ever got one.
            let by_rank = if lost.confirmed { None } else { self.lost.codes.number(rank) };
            match lost.code_number.or(by_rank).filter(|number| self.code_numbers().rank(*number).is_none()) {
                Some(number) => self.give_code_number(rank, number),
                None => self.give_code(rank),
            }
        }

        self.recall_if_swept(rank);
        emit(Event::Issue { rank });
    }
}
