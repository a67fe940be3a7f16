//! One campaign. Each concept has a file with its state, its commands, its queries and its part of the
//! snapshot.
//!
//! A campaign always uses the rules version of its `create`. What an old log means must never change
//! (HACKING: changing the rules).
//!
//! Each counter of wins is used in three places: `admit` checks it, `add_win` increments it, and `release`
//! decrements it.
//!
//! Three words recur in all files:
//!
//! - A *combination* has one value of each axis, such as store A and size M, and is stored as one number.
//!   Beside it, `fixed` has a bit for each axis whose value is meant. See [`dibs_model::Allotment`].
//! - A *period* is the time in which a limit counts before it resets, such as a round or a week.
//! - A *timeline* begins with each restore. See [`Restore::timeline`](crate::Restore::timeline).

mod admission;
mod admission_times;
mod availability;
mod brakes;
mod change_rules;
mod checks;
mod choice_times;
mod codes;
mod commitment;
mod coupons;
mod dated;
mod definition;
mod draw;
mod ended_wins;
mod forecast;
mod futility;
mod grants;
mod history;
mod limits;
mod lost;
mod lower_limits;
mod openings;
mod orders;
mod outlook;
mod own_wins;
mod pace;
mod participants;
mod parts;
mod quantities;
mod recall;
mod refunds;
mod reservations;
mod retries;
mod returns;
mod rounds;
mod rows;
mod safeguards;
mod schedule;
mod sell_outs;
mod serving;
mod stock;
mod targets;
mod terms;
mod upgrade;
mod validity;
mod waitlist;
mod wins;
mod withdrawals;

use alloc::boxed::Box;

use dibs_model::{CampaignId, CampaignSpec, Command, Rule, Timestamp, Verdict};

pub use self::{
    admission::{Admission, Claim},
    availability::Availability,
    change_rules::{ChangeRejection, Mutability, Obstacle},
    draw::Drawn,
    forecast::{Forecast, Units},
    futility::Futility,
    grants::Granted,
    history::{CampaignChange, ChangeKind},
    orders::Till,
    outlook::Left,
    own_wins::WinAtLimit,
    participants::{Entrant, Participant, Waiter},
    parts::Stop,
    quantities::Quantities,
    rows::QuantityEffect,
    schedule::Phase,
    targets::NoTarget,
    wins::LatestClaim,
    withdrawals::Cancellation,
};
use self::{
    admission_times::AdmissionTimes,
    choice_times::Boundaries,
    codes::ImportedCodes,
    coupons::Coupons,
    dated::Dated,
    definition::Definition,
    draw::Draws,
    ended_wins::NewlyEnded,
    grants::Grants,
    history::History,
    limits::Counters,
    lost::Lost,
    orders::Orders,
    outlook::Outlook,
    pace::Pace,
    parts::Parts,
    recall::Recall,
    refunds::{CancelRequest, Refunds},
    reservations::Reservations,
    returns::Returns,
    rounds::Rounds,
    schedule::{Schedule, Switch},
    sell_outs::SellOuts,
    serving::Parking,
    stock::Restocks,
    terms::WinTerms,
    upgrade::OlderRules,
    validity::Ends,
    withdrawals::Withdrawals,
};
use crate::{
    code_numbers::CodeNumbers, encoding::encode_fields, event::Event, queue::Queue, record::Context,
    requests::Requests, winners::Winners,
};

/// State of one campaign.
pub struct Campaign {
    definition: Definition,
    /// See [`Campaign::stock`]. Invariant: `live() <= stock`.
    stock: u64,
    codes: ImportedCodes,
    schedule: Schedule,
    rounds: Rounds,
    draws: Draws,
    ends: Ends,
    returns: Returns,
    dated: Dated,
    boundaries: Boundaries,
    winners: Winners,
    terms: WinTerms,
    counters: Counters,
    pace: Pace,
    admission_times: AdmissionTimes,
    reservations: Reservations,
    coupons: Coupons,
    orders: Orders,
    refunds: Refunds,
    withdrawals: Withdrawals,
    grants: Grants,
    /// Empty after the campaign is closed. A claim is served as soon as it can win, with a few exceptions.
    /// It keeps waiting while a draw, a `settle` or the next round is due, and after the coupons have
    /// expired.
    waitlist: Queue,
    parking: Parking,
    restocks: Restocks,
    quantities: Quantities,
    /// `None` once the campaign [is upgraded](Campaign::is_upgraded).
    older_rules: Option<OlderRules>,
    history: History,
    requests: Requests,
    /// Digests of accepted commands, by idempotency key.
    /// They are separate from `requests`, because the verdicts of older rules depend on when `requests`
    /// evicts a key.
    digests: Requests,
    lost: Lost,
    parts: Parts,
    recall: Recall,
    sell_outs: SellOuts,
    outlook: Outlook,
    newly_ended: NewlyEnded,
}

encode_fields!(Campaign {
    definition,
    stock,
    codes,
    schedule,
    rounds,
    draws,
    ends,
    returns,
    dated,
    boundaries,
    winners,
    terms,
    counters,
    pace,
    admission_times,
    reservations,
    coupons,
    orders,
    refunds,
    withdrawals,
    grants,
    waitlist,
    parking,
    restocks,
    quantities,
    older_rules,
    history,
    requests,
    digests,
    lost,
    parts,
    recall,
    sell_outs,
    outlook,
    newly_ended
} then Campaign::with_counters);

impl Campaign {
    /// Applies a `create`. `code_numbers` has the codes that were removed before it.
    pub(crate) fn create(
        context: Context<'_>,
        id: CampaignId,
        spec: Box<CampaignSpec>,
        code_numbers: CodeNumbers,
        timeline: u32,
        seed: u64,
    ) -> Campaign {
        let mut campaign = Campaign {
            stock: spec.total().max(1),
            definition: Definition::new(id, spec, context.offset),
            codes: ImportedCodes::new(code_numbers),
            schedule: Schedule::default(),
            rounds: Rounds::default(),
            draws: Draws::default(),
            returns: Returns::default(),
            dated: Dated::default(),
            boundaries: Boundaries::default(),
            terms: WinTerms::new(seed),
            counters: Counters::new(seed),
            ends: Ends::default(),
            winners: Winners::new(seed),
            pace: Pace::default(),
            admission_times: AdmissionTimes::default(),
            reservations: Reservations::default(),
            coupons: Coupons::default(),
            orders: Orders::default(),
            refunds: Refunds::default(),
            withdrawals: Withdrawals::default(),
            grants: Grants::default(),
            waitlist: Queue::default(),
            parking: Parking::default(),
            restocks: Restocks::default(),
            quantities: Quantities::default(),
            older_rules: Some(OlderRules::default()),
            history: History::default(),
            requests: Requests::default(),
            digests: Requests::default(),
            lost: Lost::new(timeline),
            parts: Parts::default(),
            recall: Recall::default(),
            sell_outs: SellOuts::default(),
            outlook: Outlook::default(),
            newly_ended: NewlyEnded::default(),
        };

        campaign.recount();
        if campaign.spec().has(Rule::BeginsUpgraded) {
            campaign.upgrade();
        }
        campaign.open_with_create(context.now);
        campaign.record_change(context, ChangeKind::Create);
        campaign
    }

    pub(crate) fn apply(
        &mut self,
        context: Context<'_>,
        command: &Command<'_>,
        mut emit: impl FnMut(Event),
    ) -> Verdict {
        if let Some(refusal) = self.check(context, command) {
            return refusal;
        }

        self.parking.reset_unless_tracked(command);
        let earlier_wins = self.win_count();
        let verdict = self.carry_out(context, command, &mut emit);
        // Last guard against overselling (invariant 5). Example: the stock is 100, and a bug lets a claim win
        // unit 101. The process panics here, before the caller or the ledger sees that win.
        assert!(self.live() <= self.stock, "campaign {} is oversold at offset {}", self.id(), context.offset);

        self.parking.reset_unless_tracked(command);
        self.remember_digest(command, verdict);
        self.reset_outlook();
        self.note_sell_outs(earlier_wins, context.now);
        verdict
    }

    /// Hands a command that has passed the checks to the module of its concept.
    fn carry_out(
        &mut self,
        context: Context<'_>,
        command: &Command<'_>,
        emit: &mut impl FnMut(Event),
    ) -> Verdict {
        // `catch_up` applies what time has made due. Only `claim` and `open` do that first. With another
        // command, one record could change the same win twice, and its event ids would be out of order.
        if matches!(command, Command::Claim { .. } | Command::Open) && self.is_behind(context.now) {
            self.catch_up(context, emit);
        }

        match command {
            Command::Claim { user, key, params } => {
                self.claim(context, Claim { user, key, params: params.as_deref() }, emit)
            }
            // `is_retry` is `None` for a new idempotency key, and `Some(false)` if another command has used
            // it.
            Command::Grant { .. } if self.is_retry(command) == Some(false) => Verdict::KeyReused,
            Command::Grant { user, key, grant } => self.grant(context, (user, key), grant, emit),
            Command::Create(spec) if self.is_created_as(spec) => Verdict::Created,
            Command::Create(_) => Verdict::Conflict,
            Command::Confirm { user, rank, key, order } => {
                self.confirm(context, user, *rank, (key, order), emit)
            }
            Command::Extend { user, rank, seconds, key } => {
                self.extend(context, (user, *rank), *seconds, key)
            }
            Command::Cancel { user, rank, key, by, order, names_refund } => {
                let request = CancelRequest { by: *by, order: order.as_deref(), names_refund: *names_refund };
                self.cancel(context, (user, *rank), key, request, emit)
            }
            Command::Leave { .. } if self.is_retry(command) == Some(true) => Verdict::Cancelled,
            Command::Leave { user, .. } => self.leave(user, context.now),
            Command::Release { rank } => self.finish_withdrawal(context, *rank, emit),
            Command::Keep { rank } => self.keep(*rank),
            Command::Expire { rank } => self.expire(context, *rank, emit),
            Command::Redeem { rank, by, key, sender } => {
                self.redeem(context, *rank, Till { by, sender: sender.as_deref() }, key, emit)
            }
            Command::Unredeem { rank, key } => self.unredeem(*rank, key, emit),
            Command::RedeemFor { rank, by, order, sender } => {
                self.redeem_for(context, *rank, Till { by, sender: sender.as_deref() }, order, emit)
            }
            Command::UnredeemFor { .. } if self.omits_redeeming_order(command) => Verdict::WrongOrder,
            Command::UnredeemFor { rank, by, order, key, sender, .. } => {
                self.unredeem_for(*rank, Till { by, sender: sender.as_deref() }, order, key, emit)
            }
            Command::Restock { units, key, per } => self.restock(context, *units, per, key, emit),
            Command::Codes { imported } => self.report_codes(context, *imported, emit),
            Command::Upgrade => self.upgrade(),
            Command::RemoveCodes { from, to } => self.remove_codes(context, *from, *to),
            Command::Change { change, key } => self.change(context, change, key, emit),
            Command::Pause { key } => self.set_phase(context, Switch::Pause, key, emit),
            Command::Resume { key, at } => self.set_phase(context, Switch::Resume(*at), key, emit),
            Command::Brake { brake, .. } => match self.is_retry(command) {
                None => self.brake(context, brake, emit),
                Some(true) => Verdict::Done,
                Some(false) => Verdict::KeyReused,
            },
            Command::Sweep { .. } if self.can_continue_draw() => {
                self.continue_draw(context, emit);
                Verdict::Done
            }
            Command::Sweep { names_refunds } => self.sweep(context, *names_refunds, emit),
            Command::Dequeue { counts_from_admission } => self.dequeue(context, *counts_from_admission, emit),
            Command::Open => self.open(context, emit),
            Command::End => self.end(context, emit),
            Command::Remind => self.remind(context, emit),
            Command::Draw { seed, signature } => self.draw(context, seed, signature, emit),
            Command::Close { key } => self.set_phase(context, Switch::Close, key, emit),
            Command::DeleteDraft => self.delete_draft(context, emit),
            Command::SetAside(ranks) => self.set_aside(context, *ranks, emit),
            Command::Recover(win) => self.recover(context, win, emit),
            Command::Settle { units, covers_limits } => self.settle(context, *units, *covers_limits, emit),
            Command::Restore { .. }
            | Command::Counted
            | Command::Checkout { .. }
            | Command::Outage { .. } => {
                unreachable!("the state applies it")
            }
        }
    }

    /// Whether an outage could take time from customers: that to confirm a reservation, or to enter a draw.
    pub(crate) fn has_deadlines(&self) -> bool {
        self.reserved() > 0 || self.has_draw_to_come()
    }

    /// The first time at which `open`, `end`, `close`, `expire`, `remind`, `sweep` or `dequeue` has something
    /// to do. [`Timestamp::NEVER`] if there is none.
    pub(crate) fn due_at(&self) -> Timestamp {
        self.due_times().into_iter().fold(Timestamp::NEVER, Timestamp::min)
    }

    /// The first such time for each of these commands.
    pub(crate) fn due_times(&self) -> [Timestamp; 7] {
        let deadline = self.first_deadline().map_or(Timestamp::NEVER, |(_, time)| time);
        [
            self.next_opening_or_end(),
            deadline,
            self.next_reminder(),
            self.next_close(),
            self.next_turn(),
            self.next_sweep(),
            self.next_dequeue(),
        ]
    }
}
