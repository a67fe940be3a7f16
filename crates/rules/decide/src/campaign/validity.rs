//! The expiry of coupons, and the command `remind`, which reports coupons that expire soon.

use alloc::{collections::BTreeMap, vec::Vec};

use dibs_model::{
    CampaignSpec, Rank, Rule, Timestamp, Validity, Verdict, allotment::Times, limits::REMINDERS,
};

use super::Campaign;
use crate::{
    encoding::encode_fields,
    event::Event,
    record::Context,
    winners::{Status, Win},
};

#[derive(Default)]
pub(super) struct Ends {
    /// [Ordinal](Win::ordinal) of the last win whose reminder was due.
    reminded: u32,
    /// Time of wins that were later than their claims, because they came from the waitlist.
    won_at: BTreeMap<Rank, Timestamp>,
    /// The opening from which the validity counts, for each coupon that was granted before it.
    openings: BTreeMap<Rank, Timestamp>,
    /// Each earlier validity under which reminders were due, with its `reminded`.
    earlier: Vec<(Validity, u32)>,
    /// The expiry at which each coupon returned to the stock. An extension does not bring it back.
    returned: BTreeMap<Rank, Timestamp>,
}

encode_fields!(Ends { reminded, won_at, openings, earlier, returned });
encode_fields!(Validity { until, days, remind_days });

impl Campaign {
    /// When this win came about: with its claim, or later from the waitlist.
    pub fn won_at(&self, win: &Win<'_>) -> Timestamp {
        self.ends.won_at.get(&win.rank).copied().unwrap_or(win.timestamp)
    }

    /// The time from which `valid_days` counts for this coupon. [`Timestamp::NEVER`] until a queued win is
    /// admitted.
    pub fn validity_start(&self, win: &Win<'_>) -> Timestamp {
        let opening = self.ends.openings.get(&win.rank).copied();
        self.admission_times.of(win.rank).max(opening).unwrap_or_else(|| self.won_at(win))
    }

    pub(super) fn counts_from_opening(&self, rank: Rank) -> bool {
        self.ends.openings.contains_key(&rank)
    }

    /// Lets the validity of a new coupon count from its opening, if that is still to come.
    pub(super) fn start_validity_at_opening(&mut self, rank: Rank) {
        let win = self.winners.get(rank).expect("a new coupon exists");
        let opening = self.spec().first_opening(self.times_of(&win));
        if self.won_at(&win) < opening {
            self.ends.openings.insert(rank, opening);
        }
    }

    /// Moves the validity of granted coupons with an opening that was postponed. An earlier opening takes no
    /// time away, because their owners know the expiry.
    pub(super) fn follow_openings(&mut self) {
        for (rank, earlier) in core::mem::take(&mut self.ends.openings) {
            let win = self.winners.get(rank).expect("a granted coupon exists");
            let opening = self.spec().first_opening(self.times_of(&win));
            self.ends.openings.insert(rank, opening.max(earlier));
        }
    }

    /// Whether a coupon can expire at another time than under the definition `before`.
    pub fn has_moved_expiries(&self, before: &CampaignSpec) -> bool {
        let is_postponed = before.first_opening(Times::ALWAYS) < self.spec().first_opening(Times::ALWAYS);
        self.spec().moves_expiries_of(before) || is_postponed && !self.ends.openings.is_empty()
    }

    /// First time at which this coupon can no longer be redeemed. `None` if it always can.
    /// While a win [awaits its validity](Campaign::awaits_validity), it is the latest such time.
    pub fn valid_until(&self, win: &Win<'_>) -> Option<Timestamp> {
        if win.status == Status::Expired
            && let Some(expiry) = self.ends.returned.get(&win.rank)
        {
            return Some(*expiry);
        }
        Some(self.defined_expiry(win)).filter(|end| *end != Timestamp::NEVER)
    }

    /// The expiry by the current definition, even if the coupon has returned before.
    pub(super) fn defined_expiry(&self, win: &Win<'_>) -> Timestamp {
        self.expiry_from(win, self.validity_start(win))
    }

    /// The expiry of a coupon if its validity counts from `start`.
    pub(super) fn expiry_from(&self, win: &Win<'_>, start: Timestamp) -> Timestamp {
        self.spec().coupon_end(self.round_of(win), start).min(self.times_of(win).valid_until)
    }

    /// Keeps the current expiry for a coupon that returns now.
    pub(super) fn freeze_expiry(&mut self, rank: Rank) {
        let win = self.winners.get(rank).expect("a returning coupon exists");
        self.ends.returned.insert(rank, self.defined_expiry(&win));
    }

    /// First time at which this coupon can be redeemed. `None` if it can be at once.
    pub fn valid_from(&self, win: &Win<'_>) -> Option<Timestamp> {
        let of_campaign = Some(self.spec().valid_from).filter(|from| *from != Timestamp::NEVER);
        of_campaign.max(Some(self.times_of(win).valid_from).filter(|from| *from > Timestamp(0)))
    }

    /// Whether a coupon that is won at this time could never be redeemed.
    pub fn have_coupons_ended(&self, now: Timestamp) -> bool {
        now >= self.spec().validity.until.min(self.spec().allotment.span().valid_until)
    }

    /// Whether Dibs must append a `close`. Up to rules 4, the waitlist would otherwise win coupons that have
    /// already expired.
    pub fn is_due_to_close(&self, now: Timestamp) -> bool {
        self.next_close() <= now
    }

    /// See [`Campaign::is_due_to_close`].
    pub(super) fn next_close(&self) -> Timestamp {
        let is_unprotected = !self.spec().has(Rule::CouponsAreUsable) && self.waiting() > 0;
        if is_unprotected { self.spec().validity.until } else { Timestamp::NEVER }
    }

    /// The time at which a coupon expired, if it has.
    pub(super) fn ended_at(&self, rank: Rank, now: Timestamp) -> Option<Timestamp> {
        self.winners.get(rank).and_then(|win| self.valid_until(&win)).filter(|end| *end <= now)
    }

    /// Whether a `remind` at this time would remind of a coupon.
    pub fn is_due_to_remind(&self, now: Timestamp) -> bool {
        self.next_reminder() <= now
    }

    /// When the next coupon needs a reminder.
    pub(super) fn next_reminder(&self) -> Timestamp {
        let spec = self.spec();
        if spec.validity.remind_days == 0 {
            return Timestamp::NEVER;
        }

        let at_cursor = match self.winners.nth(self.ends.reminded + 1) {
            Some(win) => spec.validity.reminder(self.won_at(&win), spec.valid_zone.as_ref()),
            None => Timestamp::NEVER,
        };
        at_cursor.min(self.dated.next_reminder())
    }

    /// Reminds of the next coupons that are due.
    pub(super) fn remind(&mut self, context: Context<'_>, emit: &mut impl FnMut(Event)) -> Verdict {
        for _ in 0..REMINDERS {
            if !self.is_due_to_remind(context.now) {
                break;
            }
            let Some(rank) = self.pop_dated_reminder(context.now).or_else(|| self.advance_reminders()) else {
                continue;
            };
            // After a long outage, the coupon may have expired before its reminder.
            if self.is_unused_coupon(rank)
                && self.recall_reason().is_none()
                && self.ended_at(rank, context.now).is_none()
            {
                emit(Event::Remind { rank });
            }
        }
        Verdict::Done
    }

    /// Moves the cursor to the next win, and returns it if it needs this reminder. Later wins expire later,
    /// unless they are dated.
    fn advance_reminders(&mut self) -> Option<Rank> {
        self.ends.reminded += 1;
        let win = self.winners.nth(self.ends.reminded).expect("it was due");
        (!self.dated.contains(win.rank) && !self.was_reminded(&win)).then_some(win.rank)
    }

    pub(super) fn set_won_at(&mut self, rank: Rank, at: Timestamp) {
        self.ends.won_at.insert(rank, at);
    }

    /// Whether the reminder for a coupon's current expiry was due before a change.
    fn was_reminded(&self, win: &Win<'_>) -> bool {
        let end = |validity: &Validity| validity.end(self.won_at(win), self.spec().valid_zone.as_ref());
        let mut earlier = self.ends.earlier.iter();
        earlier.any(|(validity, last)| win.ordinal <= *last && end(validity) == end(&self.spec().validity))
    }

    /// Resets the cursor after a change of the validity, because a new expiry needs a new reminder.
    pub(super) fn restart_reminders(&mut self, before: Validity) {
        if self.ends.reminded > 0 && self.spec().has(Rule::OneReminderPerEnd) {
            self.ends.earlier.push((before, self.ends.reminded));
        }
        self.ends.reminded = 0;
    }
}
