//! The twin: the rules again, as simply as possible.

mod brakes;
mod changes;
mod ends;
mod grants;
mod keys;
mod lost;
mod orders;
mod pace;

use std::collections::BTreeSet;

use dibs_decide::{Event, Status, Till};
use dibs_model::{CampaignSpec, Canceller, CodeSource, Command, Timestamp, Verdict};
use sha2::{Digest, Sha256};

use crate::twin::meter::Meter;

pub(crate) const DAY_MS: i64 = 86_400_000;

#[derive(Clone)]
struct TwinWin {
    user: String,
    key: String,
    is_granted: bool,
    is_offer: bool,
    /// Place in the order of the log, from 1. 0 for a rank that is set aside.
    ordinal: usize,
    status: Status,
    won_at: i64,
    /// The opening from which its validity counts, if it was granted before that.
    opening: Option<i64>,
    /// When it has left the queue, if its validity counts from then. `i64::MAX` until then.
    admission: Option<i64>,
    is_reminded: bool,
    /// The ends whose reminder has been due.
    reminded_of: Vec<i64>,
    is_recovered: bool,
    /// Whether a recall has looked at it since it was last unused.
    is_swept: bool,
    deadline: i64,
    /// Whether it has ended as a reservation.
    is_unpaid: bool,
    /// Index of the win that has replaced it.
    successor: Option<usize>,
    extended: Option<i64>,
    sender: Option<String>,
    /// The order that has confirmed it.
    payment: Option<String>,
    redeemed: Option<(String, String, i64)>,
}

/// State of a claim that was not refused.
#[derive(Clone, Copy, PartialEq)]
enum ClaimState {
    Waiting,
    Left,
    Won(usize),
}

#[derive(Default)]
pub(crate) struct Twin {
    pub(crate) spec: Option<CampaignSpec>,
    now: i64,
    stock: u64,
    meter: Meter,
    paused: bool,
    reopens_at: Option<i64>,
    paused_at: Option<i64>,
    /// When the entries of a postponed draw begin.
    late_start: Option<i64>,
    wins_before_draw: usize,
    had_drawn_entries: bool,
    has_had_waitlist: bool,
    closed: bool,
    opened: bool,
    ended: bool,
    seed: Option<String>,
    /// Users who joined the list of the draw, in order. A user who left and came back is there twice.
    entered: Vec<String>,
    /// The events `Campaign` and `Remind` of the last command.
    pub(crate) events: Vec<Event>,
    wins: Vec<TwinWin>,
    /// User, idempotency key and time of each claim.
    pub(crate) waitlist: Vec<(String, String, i64)>,
    /// Claims that were not refused, in order.
    claims: Vec<(String, ClaimState)>,
    /// Idempotency keys under rules 2: command, subject, key, and the claim that the command referred to.
    requests: Vec<(&'static str, String, String, ClaimState)>,
    restocks: Vec<(String, u64)>,
    pub(crate) codes: u64,
    /// The definition at first, and now.
    created_as: Vec<CampaignSpec>,
    /// Idempotency keys of changes.
    changes: Vec<String>,
    /// Ranks by the number of their imported code, and the removed numbers.
    pub(crate) given: Vec<(u64, usize)>,
    removed: Vec<u64>,
    is_upgraded: bool,
    has_admission_rule: bool,
    /// Indexes of the wins that have kept their units when they ended.
    spent: BTreeSet<usize>,
    /// Ranks of the coupons whose cancellation was for abuse.
    abused: BTreeSet<u32>,
    /// The wins whose cancellation leaves the refund of a payment to the reader of its event.
    refundable: BTreeSet<u32>,
    waits: bool,
    withheld: u64,
    /// For each earlier restore: the number of ranks before the next one, and its units.
    kept: Vec<(usize, u64)>,
    owed: u64,
    settled_with: u64,
    stock_at_restore: u64,
    assumes_worst: bool,
    is_restored_anew: bool,
    must_skip_ranks: bool,
    /// Rank of each lost win, and the number of its code.
    lost_codes: Vec<(usize, u64)>,
    /// Ranks of the recovered wins that have taken a kept unit.
    takers: Vec<usize>,
    /// Rank and order of each redemption that names one.
    orders: Vec<(u32, String)>,
    /// Orders that a till has presented without keeping the coupon, or whose undo came first, by `by`.
    presented: Vec<orders::Entry>,
    blocked: Vec<orders::Entry>,
    /// Orders with the number of another till's, by sender.
    rivals: Vec<orders::Entry>,
    is_checkout_in_shop: bool,
    pub(crate) withdrawing: BTreeSet<u32>,
    are_redemptions_stopped: bool,
    recall: Option<Box<str>>,
    /// Ranks that the recall has cancelled, or has begun to.
    recalled: BTreeSet<u32>,
    /// Accepted commands, in order.
    accepted: Vec<Command<'static>>,
    /// User and key of each grant, with the rank that it has issued or begun to replace.
    grants: Vec<(String, String, u32)>,
    /// Old rank and new owner of each replacement that waits for the shop's table.
    replacing: Vec<(u32, String, bool)>,
    /// The latest time of 2 s or more without a record.
    silence: Option<(i64, i64)>,
}

impl Twin {
    fn rules(&self) -> u32 {
        self.spec.as_ref().unwrap().rules
    }

    fn live(&self) -> u64 {
        self.wins.iter().filter(|w| w.status.is_live()).count() as u64
    }

    fn free(&self) -> u64 {
        (self.stock - self.live()).saturating_sub(self.withheld + self.spent())
    }

    pub(crate) fn spent(&self) -> u64 {
        self.spent.iter().filter(|i| !self.wins[**i].status.is_live()).count() as u64
    }

    fn has_code(&self, i: usize) -> bool {
        self.given.iter().any(|(_, rank)| *rank == i + 1)
    }

    fn upgrade(&mut self) -> Verdict {
        if !std::mem::replace(&mut self.is_upgraded, true) {
            let is_pending = |i: &usize| self.wins[*i].status.is_pending() && self.rules() >= 3;
            let promised =
                self.given.len() + (0..self.wins.len()).filter(is_pending).count() + self.replacing.len();
            let left = self.codes.saturating_sub(self.removed_count()).saturating_sub(promised as u64);
            let ended = self.in_order(None).into_iter().rev().filter(|i| !self.wins[*i].status.is_live());
            let without_code = self.free().saturating_sub(left) as usize;
            self.spent = ended.filter(|i| self.has_code(*i)).take(without_code).collect();
        }
        Verdict::Done
    }

    /// The numbers that were removed or passed over.
    fn removed_count(&self) -> u64 {
        let numbers = BTreeSet::from_iter((1..=self.last_given()).chain(self.removed.iter().copied()));
        (numbers.len() - self.given.len()) as u64
    }

    /// Indexes of the wins of a user, or of all, in the order of the log.
    fn in_order(&self, user: Option<&str>) -> Vec<usize> {
        let is_wanted =
            |i: &usize| self.wins[*i].ordinal > 0 && user.is_none_or(|user| self.wins[*i].user == user);
        let mut all: Vec<usize> = (0..self.wins.len()).filter(is_wanted).collect();
        all.sort_by_key(|i| self.wins[*i].ordinal);
        all
    }

    fn request(&self, command: &str, subject: &str, key: &str) -> Option<ClaimState> {
        let same = |r: &&(&str, String, String, ClaimState)| r.0 == command && r.1 == subject && r.2 == key;
        self.requests.iter().find(same).map(|r| r.3).filter(|_| !key.is_empty() && self.rules() > 1)
    }

    fn remember(&mut self, command: &'static str, subject: &str, key: &str, meant: ClaimState) {
        self.requests.push((command, subject.into(), key.into(), meant));
    }

    /// Changes the state of the user's claim on the waitlist.
    fn set_waiting_claim(&mut self, user: &str, state: ClaimState) {
        let waits = |c: &&mut (String, ClaimState)| c.0 == user && c.1 == ClaimState::Waiting;
        self.claims.iter_mut().find(waits).unwrap().1 = state;
    }

    fn leave_waitlist(&mut self, user: &str) -> bool {
        let Some(i) = self.waitlist.iter().position(|(u, ..)| u == user) else { return false };
        let (_, key, _) = self.waitlist.remove(i);
        self.set_waiting_claim(user, ClaimState::Left);
        self.remember("claim", user, &key, ClaimState::Left);
        true
    }

    fn new_win(&self, user: &str, key: &str) -> TwinWin {
        let hold = self.spec.as_ref().unwrap().hold_seconds;
        let status = if hold > 0 { Status::Reserved } else { Status::Won };
        let deadline = self.now + i64::from(hold) * 1_000;
        let (user, key, won_at) = (user.into(), key.into(), self.now);
        let ordinal = self.in_order(None).len() + 1;
        TwinWin {
            user,
            key,
            is_granted: false,
            is_offer: false,
            ordinal,
            status,
            won_at,
            opening: None,
            admission: None,
            is_reminded: false,
            reminded_of: Vec::new(),
            is_recovered: false,
            is_swept: false,
            deadline,
            is_unpaid: false,
            successor: None,
            extended: None,
            sender: None,
            payment: None,
            redeemed: None,
        }
    }

    fn win(&mut self, user: &str, key: &str, is_offer: bool) -> u32 {
        self.wins.push(TwinWin { status: Status::Queued, is_offer, ..self.new_win(user, key) });
        if !self.try_admit(self.wins.len() - 1) {
            self.defer_validity(self.wins.len() - 1);
        }
        self.wins.len() as u32
    }

    fn give_code(&mut self, rank: usize) {
        if self.spec.as_ref().unwrap().codes == CodeSource::Imported {
            let next = self.last_given() + 1;
            let number = (next..).find(|n| !self.removed.contains(n)).unwrap();
            self.given.push((number, rank));
        }
    }

    pub(crate) fn last_given(&self) -> u64 {
        self.given.iter().map(|(number, _)| *number).max().unwrap_or(0)
    }

    fn is_too_late_to_win(&self) -> bool {
        self.rules() >= 5 && self.now >= self.spec.as_ref().unwrap().validity.until.0
    }

    fn serve_waitlist(&mut self) {
        self.serve(true);
    }

    fn serve(&mut self, makes_offers: bool) {
        if self.is_too_late_to_win() {
            return;
        }
        while !self.closed
            && !self.awaits_draw()
            && !self.waits
            && self.free() > 0
            && !self.waitlist.is_empty()
        {
            let (user, key, _) = self.waitlist.remove(0);
            let rank = self.win(&user, &key, makes_offers);
            self.set_waiting_claim(&user, ClaimState::Won(rank as usize - 1));
        }
    }

    fn find(&self, user: &str, rank: Option<u32>, wanted: fn(Status) -> bool) -> Option<usize> {
        let mine = |i: &usize| self.wins[*i].user == user;
        match rank {
            Some(r) => Some(r as usize - 1).filter(|i| *i < self.wins.len() && mine(i)),
            None => {
                let all: Vec<usize> = self.in_order(Some(user)).into_iter().rev().collect();
                all.iter().find(|i| wanted(self.wins[**i].status)).or(all.first()).copied()
            }
        }
    }

    fn carry_out(&mut self, command: &Command<'_>) -> Verdict {
        let Some(spec) = self.spec.clone() else {
            return match command {
                Command::RemoveCodes { from, to } => self.remove_codes(*from, *to),
                Command::Create(spec) => {
                    self.stock = spec.total();
                    self.is_upgraded = spec.rules >= 12;
                    self.created_as.push((**spec).clone());
                    self.spec = Some((**spec).clone());
                    self.opened = self.is_due_to_open();
                    self.events.push(Event::Campaign);
                    Verdict::Created
                }
                _ => Verdict::UnknownCampaign,
            };
        };
        match command {
            Command::Create(other)
                if self
                    .created_as
                    .iter()
                    .any(|own| CampaignSpec { rules: own.rules, ..(**other).clone() } == *own) =>
            {
                Verdict::Created
            }
            Command::Create(_) => Verdict::Conflict,
            Command::Claim { user, key, .. } => self.claim(&spec, user, key),
            Command::Confirm { user, rank, key, order } => self.confirm(user, *rank, key, order),
            Command::Extend { user, rank, seconds, key } => self.extend(user, *rank, *seconds, key),
            Command::Cancel { user, rank, key, by, order, names_refund } => {
                self.cancel(user, *rank, key, *by, order.as_deref(), *names_refund)
            }
            Command::Leave { user, .. } => self.leave(user),
            Command::Checkout { is_in_shop } => {
                self.is_checkout_in_shop = *is_in_shop;
                Verdict::Done
            }
            Command::Release { rank } => self.answer_withdrawal(*rank, true),
            Command::Keep { rank } => self.answer_withdrawal(*rank, false),
            Command::Expire { rank } => self.expire(*rank as usize - 1),
            Command::Redeem { rank, by, key, sender } => {
                self.redeem(*rank as usize - 1, Till { by, sender: sender.as_deref() }, key)
            }
            Command::Unredeem { rank, key } => self.unredeem(*rank, key),
            Command::RedeemFor { rank, by, order, sender } => {
                self.redeem_for(*rank, Till { by, sender: sender.as_deref() }, order)
            }
            Command::UnredeemFor { rank, order, key, is_order_exact: true, .. }
                if order.is_empty() && self.needs_order(*rank, key) =>
            {
                Verdict::WrongOrder
            }
            Command::UnredeemFor { rank, by, order, key, sender, .. } => {
                self.unredeem_for(*rank, Till { by, sender: sender.as_deref() }, order, key)
            }
            Command::Restock { units, key, .. } => self.restock(&spec, *units, key),
            Command::Codes { .. } if spec.codes != CodeSource::Imported => Verdict::Conflict,
            Command::Upgrade => self.upgrade(),
            Command::Codes { imported } => {
                self.codes = self.codes.max(*imported);
                Verdict::Done
            }
            Command::RemoveCodes { .. } if spec.codes != CodeSource::Imported => Verdict::Conflict,
            Command::RemoveCodes { from, to } => self.remove_codes(*from, *to),
            Command::Change { change, key } => self.change(spec, change, key),
            Command::Pause { key } => {
                self.set_phase("pause", key, |t| (t.paused, t.reopens_at) = (true, None))
            }
            Command::Resume { key, at } => self.set_phase("resume", key, |t| {
                (t.paused, t.reopens_at) = (false, at.map(|at| at.0).filter(|at| t.now < *at && !t.closed));
            }),
            Command::Open => self.note_if(self.is_due_to_open(), |t| (t.opened, t.reopens_at) = (true, None)),
            Command::End => self.note_if(self.is_due_to_end(), |t| t.ended = true),
            Command::Remind => self.remind(),
            Command::Restore { .. } => {
                self.is_restored_anew = true;
                self.must_skip_ranks = true;
                Verdict::Done
            }
            Command::Counted => Verdict::Done,
            Command::SetAside(ranks) => self.set_aside(&spec, *ranks),
            Command::Recover(lost) => self.recover(&spec, lost),
            Command::Settle { .. } if self.is_result_fixed() && !self.waits => Verdict::DrawPending,
            Command::Settle { units, .. } => self.settle(*units),
            Command::Draw { seed, .. } => self.draw(&spec, seed),
            Command::Close { .. } if self.is_result_fixed() => Verdict::DrawPending,
            Command::Close { key } => self.set_phase("close", key, Twin::close),
            Command::Brake { brake, .. } => self.brake(&spec, brake),
            Command::Sweep { names_refunds } => self.sweep(*names_refunds),
            Command::Dequeue { counts_from_admission } => self.dequeue(*counts_from_admission),
            Command::Grant { user, key, grant } => self.grant(&spec, user, key, grant),
            Command::DeleteDraft if !spec.draft || !self.in_order(None).is_empty() => Verdict::Conflict,
            Command::DeleteDraft => self.set_phase("close", "", Twin::close),
            Command::Outage { since } => self.outage(since.0),
        }
    }

    fn close(&mut self) {
        (self.closed, self.reopens_at) = (true, None);
        while let Some((user, ..)) = self.waitlist.pop() {
            self.set_waiting_claim(&user, ClaimState::Left);
        }
    }

    fn is_over(&self) -> bool {
        self.closed || self.rules() >= 5 && self.is_after_closing_time()
    }

    fn is_after_closing_time(&self) -> bool {
        self.spec.as_ref().is_some_and(|spec| !spec.draft && self.now >= spec.closes_at.0)
    }

    fn is_result_fixed(&self) -> bool {
        let end = self.draw_end();
        self.rules() >= 5
            && self.awaits_draw()
            && self.now >= end
            && self.waitlist.iter().any(|(.., at)| *at < end)
    }

    fn is_due_to_open(&self) -> bool {
        (!self.opened || self.reopens_at.is_some())
            && !self.spec.as_ref().unwrap().draft
            && self.refused(self.spec.as_ref().unwrap()).is_none()
    }

    fn is_due_to_end(&self) -> bool {
        !self.ended && !self.closed && self.is_after_closing_time()
    }

    /// Whether `open`, `end`, `remind`, `dequeue` or `expire` would do something now.
    pub(crate) fn is_anything_due(&self) -> bool {
        let is_win_due = self.next_to_remind().is_some() || self.wins.iter().any(|win| self.is_overdue(win));
        self.is_due_to_open() && !self.ended || self.is_due_to_end() || is_win_due || self.can_dequeue()
    }

    fn counts_for_owner(&self, spec: &CampaignSpec, i: usize) -> bool {
        match self.wins[i].status {
            Status::Expired => spec.rules < 3,
            Status::Cancelled if spec.rules < 3 => true,
            Status::Cancelled if spec.rules >= 8 && self.wins[i].is_unpaid => false,
            Status::Cancelled
                if self.wins[i].successor.is_some_and(|new| self.wins[new].user == self.wins[i].user) =>
            {
                false
            }
            Status::Cancelled => !spec.claim_again_after_cancel || self.abused.contains(&(i as u32 + 1)),
            _ => true,
        }
    }

    fn is_overdue(&self, win: &TwinWin) -> bool {
        win.status == Status::Reserved && self.confirm_by(win) < self.now && !self.waits
    }

    fn next_to_remind(&self) -> Option<usize> {
        let next = self.in_order(None).into_iter().find(|i| !self.wins[*i].is_reminded);
        next.filter(|i| self.needs_reminder(&self.wins[*i]))
    }

    fn note_if(&mut self, is_due: bool, note: fn(&mut Twin)) -> Verdict {
        if is_due {
            note(self);
            self.events.push(Event::Campaign);
        }
        Verdict::Done
    }

    /// The expiry of a coupon. `i64::MAX` if it has none.
    fn end_of(&self, win: &TwinWin) -> i64 {
        self.end_from(win.own_start().unwrap_or(win.won_at))
    }

    pub(crate) fn expiry_of(&self, rank: u32) -> i64 {
        self.end_of(&self.wins[rank as usize - 1])
    }

    fn end_from(&self, start: i64) -> i64 {
        let validity = self.spec.as_ref().unwrap().validity;
        let by_days = if validity.days > 0 {
            start.saturating_add(i64::from(validity.days) * DAY_MS)
        } else {
            i64::MAX
        };
        by_days.min(validity.until.0)
    }

    /// The opening, if the validity of a win at this time counts from it.
    fn opening_after(&self, won_at: i64, counts_from_opening: bool) -> Option<i64> {
        let opens_at = self.spec.as_ref().unwrap().opens_at.0;
        (counts_from_opening && won_at < opens_at).then_some(opens_at)
    }

    fn is_reminder_due(&self, start: i64) -> bool {
        let days = i64::from(self.spec.as_ref().unwrap().validity.remind_days);
        let at = self.end_from(start) - days * DAY_MS;
        days > 0 && start < at && at <= self.now
    }

    fn needs_reminder(&self, win: &TwinWin) -> bool {
        !win.is_reminded && self.is_reminder_due(win.won_at)
    }

    fn remind(&mut self) -> Verdict {
        // Coupons that count from the opening or their admission come first, by their expiry.
        let mut early = Vec::from_iter((0..self.wins.len()).filter(|i| {
            let win = &self.wins[*i];
            win.own_start().is_some_and(|start| self.is_reminder_due(start))
                && win.reminded_of.last() != Some(&self.end_of(win))
        }));
        early.sort_by_key(|i| self.end_of(&self.wins[*i]));
        for i in early {
            self.remind_of(i, false);
        }

        while let Some(i) = self.next_to_remind() {
            self.wins[i].is_reminded = true;
            if self.wins[i].own_start().is_none() {
                let is_repeated = self.wins[i].reminded_of.contains(&self.end_of(&self.wins[i]));
                self.remind_of(i, self.rules() >= 7 && is_repeated);
            }
        }
        Verdict::Done
    }

    fn remind_of(&mut self, i: usize, is_repeated: bool) {
        let end = self.end_of(&self.wins[i]);
        self.wins[i].reminded_of.push(end);
        if self.wins[i].status == Status::Won && self.recall.is_none() && self.now < end && !is_repeated {
            self.events.push(Event::Remind { rank: i as u32 + 1 });
        }
    }

    fn awaits_draw(&self) -> bool {
        self.spec.as_ref().unwrap().draw_seconds > 0 && self.seed.is_none()
    }

    fn draw_end(&self) -> i64 {
        let spec = self.spec.as_ref().unwrap();
        spec.opens_at.0.max(self.late_start.unwrap_or(0)) + i64::from(spec.draw_seconds) * 1_000
    }

    pub(crate) fn has_draw_to_come(&self) -> bool {
        let end = self.draw_end();
        let has_entries = self.waitlist.iter().any(|(.., at)| *at < end) || self.had_drawn_entries;
        let has_claimed =
            self.in_order(None).iter().skip(self.wins_before_draw).any(|i| !self.wins[*i].is_granted);
        self.spec.as_ref().unwrap().draw_seconds > 0
            && !self.closed
            && !self.ended
            && !has_entries
            && !has_claimed
    }

    fn follow_pause(&mut self) {
        self.late_start = self.late_start.filter(|start| *start <= self.now);
        self.postpone_draw(self.paused_at.unwrap_or(i64::MAX), self.now.max(self.reopens_at.unwrap_or(0)));
    }

    fn postpone_draw(&mut self, from: i64, to: i64) {
        let spec = self.spec.as_ref().unwrap();
        let is_missed = from < self.draw_end() && self.draw_end() <= to && to < spec.closes_at.0;
        if self.is_upgraded && !spec.draft && is_missed && self.has_draw_to_come() {
            (self.seed, self.late_start, self.had_drawn_entries) = (None, Some(to), false);
            self.entered.extend(self.waitlist.iter().map(|(user, ..)| user.clone()));
        }
    }

    /// Follows docs/draw.md.
    fn draw(&mut self, spec: &CampaignSpec, seed: &str) -> Verdict {
        let end = self.draw_end();
        let period = spec.draw_beacon.rsplit(':').next().unwrap().parse::<i64>().unwrap() * 1_000;
        let seed_at = (1..).map(|round| round * period).find(|at| *at > end + 10_000).unwrap();
        match &self.seed {
            _ if spec.draw_seconds == 0 => return Verdict::Conflict,
            Some(drawn) if drawn == seed => return Verdict::Done,
            Some(_) => return Verdict::Conflict,
            None if self.closed => return Verdict::Closed,
            None if spec.draft => return Verdict::NotOpen,
            None if self.now < if spec.rules < 5 { end } else { seed_at } => return Verdict::NotOpen,
            None if self.waits => return Verdict::Paused,
            None => {}
        }
        let sha =
            |text: String| Sha256::digest(text).iter().map(|byte| format!("{byte:02x}")).collect::<String>();
        let entry = |user: &str| match spec.rules {
            ..5 => sha(format!("c:{user}")),
            _ => format!("c#{}", self.entered.iter().rposition(|other| other == user).unwrap() + 1),
        };
        let score = |user: &str| sha(format!("{seed}:{}", entry(user)));
        let had_entries = self.waitlist.iter().any(|(.., at)| *at < end);
        // The sort is stable, and "late" is greater than every score.
        self.waitlist.sort_by_key(|(user, _, at)| if *at < end { score(user) } else { "late".into() });
        while spec.rules < 7 && self.waitlist.len() as u64 > self.free() + spec.waitlist {
            let (user, ..) = self.waitlist.pop().unwrap();
            self.set_waiting_claim(&user, ClaimState::Left);
        }
        self.seed = Some(seed.into());
        self.had_drawn_entries = had_entries;
        self.events.push(Event::Campaign);
        self.serve(false);
        Verdict::Done
    }

    fn remove_codes(&mut self, from: u32, to: u32) -> Verdict {
        let unused = (u64::from(from)..=to.into()).filter(|n| *n > self.last_given());
        self.removed.extend(unused.collect::<Vec<_>>());
        if self.spec.as_ref().is_some_and(|spec| spec.rules >= 7) {
            self.lost_codes.retain(|(_, number)| !(from..=to).contains(&(*number as u32)));
        }
        Verdict::Done
    }

    fn set_phase(&mut self, command: &'static str, key: &str, change: impl FnOnce(&mut Twin)) -> Verdict {
        if self.request(command, "", key).is_none() {
            self.remember(command, "", key, ClaimState::Left);
            let before = (self.paused, self.closed, self.reopens_at);
            let was_paused = self.paused || self.reopens_at.is_some_and(|at| self.now < at);
            change(self);
            if (self.paused, self.closed, self.reopens_at) != before {
                self.events.push(Event::Campaign);
                self.paused_at = if was_paused { self.paused_at } else { Some(self.now) };
                if command == "resume" {
                    self.follow_pause();
                }
            }
        }
        Verdict::Done
    }

    fn restock(&mut self, spec: &CampaignSpec, units: u64, key: &str) -> Verdict {
        if let Some((_, stock)) = self.restocks.iter().find(|(k, _)| !key.is_empty() && k == key) {
            return Verdict::Restocked { stock: *stock };
        }
        if self.is_over() {
            return Verdict::Closed;
        }
        if self.is_result_fixed() {
            return Verdict::DrawPending;
        }
        if let (2.., CodeSource::Pattern(pattern)) = (spec.rules, &spec.codes) {
            // A random guess must hit a coupon at most once in 2^20 tries.
            let codes = 32u64.pow(pattern.as_str().matches('#').count() as u32);
            if (self.stock + units) << 20 > codes {
                return Verdict::StockLimit;
            }
        }
        self.set_stock(self.stock + units);
        self.events.push(Event::Campaign);
        self.restocks.push((key.to_string(), self.stock));
        self.serve_waitlist();
        Verdict::Restocked { stock: self.stock }
    }

    fn refused(&self, spec: &CampaignSpec) -> Option<Verdict> {
        let (early, late) = (self.now < spec.opens_at.0, self.now >= spec.closes_at.0);
        let never_reopens = self.reopens_at.is_some_and(|at| at >= spec.closes_at.min(spec.validity.until).0);
        let is_paused = self.paused || self.waits || never_reopens;
        let reopening = (self.reopens_at.is_some_and(|at| self.now < at), Verdict::NotOpen);
        let reasons = match spec.rules {
            1 => [
                (early, Verdict::NotOpen),
                (is_paused && !self.closed, Verdict::Paused),
                (self.closed || late, Verdict::Closed),
            ],
            _ => [
                (self.closed || late, Verdict::Closed),
                (is_paused, Verdict::Paused),
                (early, Verdict::NotOpen),
            ],
        };
        reasons.into_iter().chain([reopening]).find(|(applies, _)| *applies).map(|(_, verdict)| verdict)
    }

    fn claim(&mut self, spec: &CampaignSpec, user: &str, key: &str) -> Verdict {
        let mine: Vec<usize> = self.in_order(Some(user));
        let counts = |i: &usize| self.counts_for_owner(spec, *i);
        let same = |i: &&usize| {
            self.wins[**i].key == key && !self.wins[**i].is_granted && (counts(i) || !key.is_empty())
        };
        if let Some(i) = mine.iter().rev().find(same) {
            return Verdict::AlreadyWon { rank: *i as u32 + 1 };
        }
        let counted: Vec<usize> = mine.into_iter().filter(counts).collect();
        if counted.len() >= spec.per_user_limit as usize {
            return Verdict::AlreadyWon { rank: *counted.last().unwrap() as u32 + 1 };
        }
        if self.request("claim", user, key).is_some() {
            return Verdict::Cancelled;
        }
        if spec.draft {
            return Verdict::UnknownCampaign;
        }
        if self.is_too_late_to_win() {
            return Verdict::Closed;
        }
        if let Some(verdict) = self.refused(spec) {
            return verdict;
        }
        if self.free() > 0 && !self.awaits_draw() {
            let rank = self.win(user, key, false);
            self.claims.push((user.into(), ClaimState::Won(rank as usize - 1)));
            return Verdict::Won { rank };
        }
        if let Some(i) = self.waitlist.iter().position(|(u, ..)| u == user) {
            return Verdict::Waitlisted { position: i as u64 + 1 };
        }
        if self.waitlist.len() as u64 >= spec.waitlist && !self.awaits_draw() {
            return Verdict::SoldOut;
        }
        if self.awaits_draw() && self.now < self.draw_end() {
            self.entered.push(user.into());
        }
        self.has_had_waitlist = true;
        self.waitlist.push((user.into(), key.into(), self.now));
        self.claims.push((user.into(), ClaimState::Waiting));
        Verdict::Waitlisted { position: self.waitlist.len() as u64 }
    }

    /// Claim that a command without a rank refers to under rules 2: the same as for an earlier command with
    /// this idempotency key, or else the user's latest claim.
    fn referenced_claim(&mut self, command: &'static str, user: &str, key: &str) -> Option<ClaimState> {
        if let Some(state) = self.request(command, user, key) {
            return Some(state);
        }
        self.claims.iter().rfind(|c| c.0 == user).map(|c| c.1)
    }

    fn confirm(&mut self, user: &str, rank: Option<u32>, key: &str, order: &str) -> Verdict {
        let paid =
            self.wins.iter().rposition(|win| win.user == user && win.payment.as_deref() == Some(order));
        let rank = rank.or(paid.filter(|_| !order.is_empty()).map(|i| i as u32 + 1));
        let found = match (self.rules(), rank) {
            (2.., None) => match self.referenced_claim("confirm", user, key) {
                None | Some(ClaimState::Waiting) => None,
                Some(ClaimState::Won(i)) => Some(i),
                Some(ClaimState::Left) => self.in_order(Some(user)).pop(),
            },
            _ => self.find(user, rank, |s| s == Status::Reserved),
        };
        let Some(i) = found else { return Verdict::NoSuchWin };
        if rank.is_none() {
            self.remember("confirm", user, key, ClaimState::Won(i));
        }
        let rank = i as u32 + 1;
        match self.wins[i].status {
            _ if self.is_recalled(i) => Verdict::Recalled,
            Status::Queued => Verdict::Queued,
            Status::Reserved if self.is_overdue(&self.wins[i]) => self.expire(i),
            Status::Reserved if self.rules() >= 5 && self.now >= self.end_of(&self.wins[i]) => {
                Verdict::CouponExpired { rank, at: Timestamp(self.end_of(&self.wins[i])) }
            }
            Status::Reserved => {
                (self.wins[i].status, self.wins[i].payment) = (Status::Won, Some(order.into()));
                if self.rules() > 2 {
                    self.give_code(i + 1);
                }
                Verdict::Confirmed { rank }
            }
            Status::Won | Status::Redeemed => {
                if self.spec.as_ref().unwrap().hold_seconds == 0 && !order.is_empty() {
                    self.wins[i].payment.get_or_insert(order.into());
                }
                Verdict::Confirmed { rank }
            }
            Status::Expired => Verdict::Expired { rank },
            Status::Cancelled => Verdict::NoSuchWin,
        }
    }

    fn leave(&mut self, user: &str) -> Verdict {
        let is_waiting = self.waitlist.iter().any(|(other, ..)| other == user);
        if is_waiting && self.awaits_draw() && self.now >= self.draw_end() {
            return Verdict::DrawPending;
        }
        // `decide` forgets users who were only on the waitlist and never won.
        let has_left = self.wins.iter().any(|win| win.user == user)
            && self.referenced_claim("cancel", user, "") == Some(ClaimState::Left);
        if self.leave_waitlist(user) || has_left { Verdict::Cancelled } else { Verdict::NoSuchWin }
    }

    fn cancel(
        &mut self,
        user: &str,
        rank: Option<u32>,
        key: &str,
        by: Option<Canceller>,
        order: Option<&str>,
        names_refund: bool,
    ) -> Verdict {
        if self.awaits_draw() && self.now >= self.draw_end() && self.waitlist.iter().any(|(u, ..)| u == user)
        {
            return Verdict::DrawPending;
        }
        let found = match (self.rules(), rank) {
            (2.., None) => {
                // `decide` forgets users who were only on the waitlist and never won.
                let known =
                    self.wins.iter().any(|w| w.user == user) || self.request("cancel", user, key).is_some();
                match self.referenced_claim("cancel", user, key) {
                    Some(ClaimState::Left) if !known => return Verdict::NoSuchWin,
                    Some(ClaimState::Waiting | ClaimState::Left) => {
                        if self.request("cancel", user, key).is_none() {
                            self.leave_waitlist(user);
                            self.remember("cancel", user, key, ClaimState::Left);
                        }
                        return Verdict::Cancelled;
                    }
                    Some(ClaimState::Won(i)) => {
                        self.remember("cancel", user, key, ClaimState::Won(i));
                        Some(i)
                    }
                    None => None,
                }
            }
            (1, None) if self.leave_waitlist(user) => return Verdict::Cancelled,
            _ => self.find(user, rank, Status::is_live),
        };
        let Some(i) = found else { return Verdict::NoSuchWin };
        if order.is_some_and(|order| self.has_other_payment(i, order, names_refund)) {
            return Verdict::WrongOrder;
        }
        let (rank, spec) = (i as u32 + 1, self.spec.as_ref().unwrap());
        let is_late = spec.service_cancels || self.now >= spec.cancel_until.0;
        let is_cancellable = self.wins[i].status.is_pending() || self.wins[i].status == Status::Won;
        if is_cancellable && !self.withdrawing.contains(&rank) && by == Some(Canceller::StaffForAbuse) {
            self.abused.insert(rank);
        }
        let is_forbidden = self.wins[i].status == Status::Won && is_late && by == Some(Canceller::Customer);
        let is_staff = matches!(by, Some(Canceller::Staff | Canceller::StaffForAbuse));
        let refunds_itself = !is_staff && order.is_some() && order == self.first_payment(i);
        if is_cancellable
            && !self.withdrawing.contains(&rank)
            && !is_forbidden
            && names_refund
            && !refunds_itself
        {
            self.refundable.insert(rank);
        }
        match self.wins[i].status {
            _ if self.withdrawing.contains(&rank) => Verdict::Withdrawing { rank },
            Status::Won if is_late && by == Some(Canceller::Customer) => Verdict::NotCancellable,
            Status::Won if self.is_checkout_in_shop => {
                self.withdrawing.insert(rank);
                Verdict::Withdrawing { rank }
            }
            Status::Redeemed => Verdict::InUse,
            Status::Expired => Verdict::Expired { rank: i as u32 + 1 },
            Status::Cancelled => Verdict::Cancelled,
            Status::Queued | Status::Reserved | Status::Won => {
                self.end_win(i, Status::Cancelled);
                Verdict::Cancelled
            }
        }
    }

    fn expire(&mut self, i: usize) -> Verdict {
        match self.wins.get(i) {
            Some(win) if self.is_overdue(win) => {
                self.end_win(i, Status::Expired);
                Verdict::Expired { rank: i as u32 + 1 }
            }
            _ => Verdict::NotExpired,
        }
    }

    fn redeem(&mut self, i: usize, till: Till<'_>, key: &str) -> Verdict {
        let (rank, now, by) = (i as u32 + 1, self.now, till.by);
        let has_other_sender = self.has_other_sender(rank, till);
        let was_undone = self.request("redeem", &format!("{rank} {by}"), key).is_some();
        let end = Timestamp(self.wins.get(i).map_or(0, |win| self.end_of(win)));
        if self.is_recalled(i) {
            return Verdict::Recalled;
        }
        let Some(w) = self.wins.get_mut(i) else { return Verdict::NoSuchWin };
        match w.status {
            Status::Won if was_undone => Verdict::NotRedeemed,
            Status::Won if self.recall.is_some() => Verdict::Recalled,
            Status::Won if now >= end.0 => Verdict::CouponExpired { rank, at: end },
            Status::Won if self.withdrawing.contains(&rank) => Verdict::Withdrawing { rank },
            Status::Won if self.are_redemptions_stopped => Verdict::RedemptionsStopped,
            Status::Won => {
                w.status = Status::Redeemed;
                w.sender = till.sender.map(Into::into);
                w.redeemed = Some((by.into(), key.into(), now));
                Verdict::Redeemed { rank, at: Timestamp(now) }
            }
            Status::Redeemed => {
                let (b, k, at) = w.redeemed.clone().unwrap();
                let at = Timestamp(at);
                if !key.is_empty() && b == by && k == key && !has_other_sender {
                    Verdict::Redeemed { rank, at }
                } else {
                    Verdict::AlreadyRedeemed { rank, at }
                }
            }
            Status::Queued | Status::Reserved => Verdict::Unconfirmed,
            _ => Verdict::NoSuchWin,
        }
    }

    fn unredeem(&mut self, rank: u32, key: &str) -> Verdict {
        if self.request("unredeem", &rank.to_string(), key).is_some() {
            return Verdict::Unredeemed { rank };
        }
        match self.wins.get_mut(rank as usize - 1) {
            Some(w) if w.status == Status::Redeemed => {
                let (by, used, _) = w.redeemed.take().unwrap();
                (w.status, w.is_swept) = (Status::Won, false);
                w.sender = None;
                self.presented.extend(
                    self.orders
                        .extract_if(.., |(other, _)| *other == rank)
                        .map(|(_, order)| (rank, by.clone(), order)),
                );
                self.remember("redeem", &format!("{rank} {by}"), &used, ClaimState::Left);
                self.remember("unredeem", &rank.to_string(), key, ClaimState::Left);
                Verdict::Unredeemed { rank }
            }
            Some(w) if w.status == Status::Won => Verdict::NotRedeemed,
            _ => Verdict::NoSuchWin,
        }
    }
}
