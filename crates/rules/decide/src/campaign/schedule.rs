//! When claims can win: the opening, pauses and the end.

use dibs_model::{CampaignSpec, Opening, Rule, Timestamp, UnusedCoupons, Verdict};

use super::{Campaign, history::ChangeKind, outlook::Left};
use crate::{
    encoding::encode_fields,
    event::Event,
    record::Context,
    requests::{Action, NO_RANK},
};

/// Phase of a campaign. It decides how new claims are treated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// Only staff know of the campaign.
    Draft,
    /// The campaign is not open yet, or waits for its reopening, its next round or its next value.
    Scheduled,
    /// Claims can win.
    Open,
    /// Claims are refused until `resume`.
    Paused,
    /// No unit is free. The waitlist may still have capacity.
    SoldOut,
    /// The campaign has ended.
    Closed,
}

impl Phase {
    /// Stable name, as used in the API.
    pub fn name(self) -> &'static str {
        match self {
            Phase::Draft => "draft",
            Phase::Scheduled => "scheduled",
            Phase::Open => "open",
            Phase::Paused => "paused",
            Phase::SoldOut => "sold_out",
            Phase::Closed => "closed",
        }
    }
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Schedule {
    paused: bool,
    closed: bool,
    /// Whether the log has recorded the opening.
    opened: bool,
    /// Whether the log has recorded that the closing time came.
    ended: bool,
    deleted: bool,
    /// The end of a pause, until the log has recorded that opening.
    reopens_at: Option<Timestamp>,
    /// See [`Campaign::extended_at`].
    extended_at: Option<Timestamp>,
    /// When the latest pause began.
    paused_at: Option<Timestamp>,
}

/// A `pause`, a `resume` with its time, or a `close`.
#[derive(Clone, Copy)]
pub(super) enum Switch {
    Pause,
    Resume(Option<Timestamp>),
    Close,
}

encode_fields!(Schedule { paused, closed, opened, ended, deleted, reopens_at, extended_at, paused_at });

impl Schedule {
    /// Pauses, resumes or closes. Returns how the history calls that.
    fn apply(&mut self, switch: Switch, now: Timestamp) -> ChangeKind {
        self.reopens_at = None;
        match switch {
            Switch::Pause => {
                self.paused = true;
                ChangeKind::Pause
            }
            // A `resume` with a later time is a pause until then.
            Switch::Resume(Some(at)) if now < at && !self.closed => {
                self.paused = false;
                self.reopens_at = Some(at);
                ChangeKind::Pause
            }
            Switch::Resume(_) => {
                self.paused = false;
                ChangeKind::Resume
            }
            Switch::Close => {
                self.closed = true;
                ChangeKind::Close
            }
        }
    }
}

impl Campaign {
    /// Phase that a claim at this time meets, by the rules version of the campaign.
    pub fn phase_at(&self, now: Timestamp) -> Phase {
        match self.spec().has(Rule::ClosedBeforeOpening) {
            // Rules 1 check the opening time first, and a pause before the closing time.
            false if now < self.spec().opens_at => Phase::Scheduled,
            false if self.is_paused() && !self.schedule.closed => Phase::Paused,
            _ if self.spec().has(Rule::CouponsAreUsable) && self.has_run_out(now) => Phase::Closed,
            _ => self.scheduled_phase_at(now),
        }
    }

    /// Phase to display at this time. It is the same for all rules versions: a campaign that is closed or
    /// paused before it opens is displayed as such, and one whose coupons have expired as closed.
    pub fn display_phase_at(&self, now: Timestamp) -> Phase {
        match self.scheduled_phase_at(now) {
            _ if self.has_run_out(now) => Phase::Closed,
            Phase::Scheduled if self.spec().round_at(now) > 0 && self.is_exhausted() => Phase::SoldOut,
            Phase::Scheduled if self.awaits_only_empty_rounds(now) => Phase::SoldOut,
            Phase::Open => match self.left(now, self.spec().round_at(now)) {
                Left { all: 0, .. } if self.opens_later(now, 0, 0) => Phase::Scheduled,
                Left { all: 0, .. } => Phase::SoldOut,
                Left { unpaused: 0, .. } => Phase::Paused,
                _ => Phase::Open,
            },
            phase => phase,
        }
    }

    /// Whether the next round has no units, and no later one has any. Customers must not count down to it.
    fn awaits_only_empty_rounds(&self, now: Timestamp) -> bool {
        self.spec().round_at(now) > 0
            && self.is_round_empty(self.spec().round_to_claim(now))
            && self.next_units(now, 0, 0).is_none()
    }

    /// The opening that customers wait for. `None` if a claim can win now, or if no opening would help.
    pub fn awaited_opening(&self, now: Timestamp) -> Option<Opening> {
        let spec = self.spec();
        let planned = || spec.opening_from(spec.allotment.span(), now).filter(|opening| now < opening.at);
        match self.display_phase_at(now) {
            Phase::Scheduled if let Some(at) = self.reopens_after(now) => {
                self.awaited_opening(at).or(Some(Opening { round: spec.round_at(at), at }))
            }
            Phase::Scheduled => self.next_units(now, 0, 0).or_else(planned),
            Phase::SoldOut => self.next_units(now, 0, 0),
            _ => None,
        }
    }

    /// The scheduled end of a pause, until the log has recorded that opening.
    pub fn reopens_at(&self) -> Option<Timestamp> {
        self.schedule.reopens_at
    }

    /// The scheduled end of a pause, if it is still to come.
    pub fn reopens_after(&self, now: Timestamp) -> Option<Timestamp> {
        self.reopens_at().filter(|at| now < *at)
    }

    pub(super) fn paused_at(&self) -> Timestamp {
        self.schedule.paused_at.unwrap_or(Timestamp::NEVER)
    }

    /// When a change last reopened the campaign after its end. Requests from before that time must not win.
    pub fn extended_at(&self) -> Option<Timestamp> {
        self.schedule.extended_at
    }

    /// This time, or the scheduled reopening if that is later.
    pub fn after_pause(&self, time: Timestamp) -> Timestamp {
        self.reopens_at().map_or(time, |at| at.max(time))
    }

    /// The first time from `from` on at which the definition lets a claim win.
    pub fn open_from(&self, from: Timestamp) -> Option<Timestamp> {
        Some(self.spec().opening_from(self.spec().allotment.span(), from)?.at.max(from))
    }

    /// Whether the campaign is sold out as a whole, or has closed with all units won.
    pub fn is_all_taken(&self, now: Timestamp) -> bool {
        if self.free() == 0 {
            return matches!(self.display_phase_at(now), Phase::SoldOut | Phase::Closed);
        }
        self.spec().allotment.rounds().is_none() && self.display_phase_at(now) == Phase::SoldOut
    }

    /// When the last free unit went. `None` unless [`Campaign::is_all_taken`].
    pub fn sold_out_at(&self, now: Timestamp) -> Option<Timestamp> {
        if self.is_all_taken(now) { self.last_taken_at(Timestamp::NEVER) } else { None }
    }

    /// When the stock lost its last free unit. `None` while it has one.
    pub fn stock_taken_at(&self) -> Option<Timestamp> {
        if self.free() == 0 { self.last_taken_at(Timestamp::NEVER) } else { None }
    }

    /// The last time up to `until` at which a win or a reduction took free units.
    pub(super) fn last_taken_at(&self, until: Timestamp) -> Option<Timestamp> {
        let wins = (1..=self.win_count()).rev().filter_map(|ordinal| self.winners.nth(ordinal));
        let mut won = wins.filter(|win| !self.brings_own_unit(win.rank)).map(|win| self.won_at(&win));
        let reduction = self
            .changes()
            .rfind(|change| matches!(change.kind, ChangeKind::Reduce { .. }) && change.at <= until);
        won.find(|at| *at <= until)
            .max(reduction.map(|change| change.at))
            .max(self.stock_lowered_at().filter(|at| *at <= until))
    }

    /// Whether the whole stock is won, and later rounds get no unit without a cancellation or a restock.
    pub fn is_exhausted(&self) -> bool {
        let spec = self.spec();
        self.free() == 0
            && self.reserved() == 0
            && (spec.hold_seconds == 0 || self.queued() == 0)
            && spec.waitlist == 0
            && spec.unused_coupons == UnusedCoupons::Keep
    }

    /// Whether the campaign is displayed as closed at this time.
    pub fn is_over(&self, now: Timestamp) -> bool {
        self.schedule.closed || now >= self.closes_at() || self.has_run_out(now)
    }

    /// Whether a coupon that is won now could never be used, or all values have closed. A change can undo
    /// both.
    fn has_run_out(&self, now: Timestamp) -> bool {
        (self.have_coupons_ended(now) || self.spec().have_values_closed(now)) && !self.spec().draft
    }

    /// Phase without regard to limits and to the expiry of the coupons.
    fn scheduled_phase_at(&self, now: Timestamp) -> Phase {
        if self.schedule.closed || now >= self.closes_at() {
            Phase::Closed
        } else if self.spec().draft {
            Phase::Draft
        } else if self.is_paused() {
            Phase::Paused
        } else if self.spec().is_before_round(now) || now < self.after_pause(now) {
            Phase::Scheduled
        } else if self.free() == 0 {
            Phase::SoldOut
        } else {
            Phase::Open
        }
    }

    /// The effective closing time. A draft never closes.
    pub(crate) fn closes_at(&self) -> Timestamp {
        if self.spec().draft { Timestamp::NEVER } else { self.spec().ends_at() }
    }

    /// Whether the log has recorded that the campaign opened: with its `create`, or with an `open`.
    pub fn has_opened(&self) -> bool {
        self.schedule.opened
    }

    /// Whether an `open` at this time would record the opening.
    pub fn is_due_to_open(&self, now: Timestamp) -> bool {
        (!self.schedule.opened || self.reopens_at().is_some())
            && matches!(self.scheduled_phase_at(now), Phase::Open | Phase::SoldOut)
    }

    /// Whether the log has recorded that the closing time came.
    pub fn has_ended(&self) -> bool {
        self.schedule.ended
    }

    /// Whether an `end` at this time would record the end.
    pub fn is_due_to_end(&self, now: Timestamp) -> bool {
        !self.schedule.ended && !self.schedule.closed && now >= self.closes_at()
    }

    /// Whether an operator closed the campaign.
    pub fn is_closed(&self) -> bool {
        self.schedule.closed
    }

    /// Whether an operator has paused the campaign, with or without a time of reopening.
    pub fn is_paused_by_staff(&self, now: Timestamp) -> bool {
        self.schedule.paused || self.reopens_after(now).is_some()
    }

    /// Whether the campaign is paused, by an operator or by a restore. A reopening after the end does not end
    /// the pause.
    pub fn is_paused(&self) -> bool {
        self.schedule.paused
            || self.awaits_settlement()
            || self.reopens_at().is_some_and(|at| self.open_from(at).is_none())
    }

    pub(super) fn open(&mut self, context: Context<'_>, emit: &mut impl FnMut(Event)) -> Verdict {
        if self.is_due_to_open(context.now) {
            self.schedule.opened = true;
            self.schedule.reopens_at = None;
            self.record_change(context, ChangeKind::Open);
            emit(Event::Campaign);
        }
        Verdict::Done
    }

    pub(super) fn end(&mut self, context: Context<'_>, emit: &mut impl FnMut(Event)) -> Verdict {
        if self.is_due_to_end(context.now) {
            self.schedule.ended = true;
            self.record_change(context, ChangeKind::End);
            emit(Event::Campaign);
        }
        Verdict::Done
    }

    /// Whether this draft was deleted. Its id no longer finds it, and may belong to a later campaign.
    pub fn is_deleted(&self) -> bool {
        self.schedule.deleted
    }

    pub(super) fn can_delete(&self) -> bool {
        self.spec().draft && self.win_count() == 0
    }

    /// The draft is closed too, so that the ledger and the consumers of events see it end.
    pub(super) fn delete_draft(&mut self, context: Context<'_>, emit: &mut impl FnMut(Event)) -> Verdict {
        if !self.can_delete() {
            return Verdict::Conflict;
        }
        self.schedule.deleted = true;
        self.set_phase(context, Switch::Close, "", emit)
    }

    /// Applies `pause`, `resume` or `close`.
    pub(super) fn set_phase(
        &mut self,
        context: Context<'_>,
        switch: Switch,
        key: &str,
        emit: &mut impl FnMut(Event),
    ) -> Verdict {
        let action = match switch {
            Switch::Pause => Action::Pause,
            Switch::Resume(_) => Action::Resume,
            Switch::Close => Action::Close,
        };
        if self.spec().has(Rule::RetriesHaveNoEffect) {
            if self.requests.operators.get(action, "", key).is_some() {
                return Verdict::Done;
            }
            self.requests.operators.insert(action, "", key, NO_RANK);
        }

        let before = self.schedule;
        let was_paused = self.is_paused_by_staff(context.now);
        let change = self.schedule.apply(switch, context.now);
        if self.schedule == before {
            return Verdict::Done;
        }

        if !was_paused {
            self.schedule.paused_at = Some(context.now);
        }
        if matches!(switch, Switch::Resume(_)) {
            self.follow_pause(context.now);
        }

        if self.schedule.closed {
            self.empty_waitlist();
        }
        self.record_change(context, change);
        emit(Event::Campaign);
        Verdict::Done
    }

    /// The first time at which `open` or `end` has something to do. [`Timestamp::NEVER`] if there is none.
    pub(super) fn next_opening_or_end(&self) -> Timestamp {
        if self.schedule.ended || self.schedule.closed || self.spec().draft {
            Timestamp::NEVER
        } else if !self.is_paused()
            && let Some(at) = self.reopens_at()
        {
            at
        } else if self.schedule.opened || self.is_paused() {
            self.closes_at()
        } else {
            self.spec().opens_at
        }
    }

    /// A campaign that is open at its creation needs no `open`.
    pub(super) fn open_with_create(&mut self, now: Timestamp) {
        self.schedule.opened = self.is_due_to_open(now);
    }

    /// After a change, a later opening needs an `open` of its own, and a later closing time an `end`.
    pub(super) fn reschedule(&mut self, before: &CampaignSpec, now: Timestamp) {
        self.schedule.ended &= now >= self.closes_at();
        self.schedule.opened &= self.spec().has_begun(now);
        if !before.draft && before.ends_at() <= now && now < self.closes_at() {
            self.schedule.extended_at = Some(now);
            self.schedule.opened &= !self.spec().has(Rule::ReopeningIsRecorded);
        }
    }
}
