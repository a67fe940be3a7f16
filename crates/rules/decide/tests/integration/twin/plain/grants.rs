//! Coupons that staff issue.

use dibs_decide::{Event, Status};
use dibs_model::{CampaignSpec, CodeSource, Counter, Grant, Shortage, Verdict};

use super::{ClaimState, Twin, TwinWin};

impl Twin {
    pub(super) fn grant(&mut self, spec: &CampaignSpec, user: &str, key: &str, grant: &Grant) -> Verdict {
        let earlier = self.grants.iter().find(|(own, used, _)| !key.is_empty() && own == user && used == key);
        let is_new = earlier.is_none();
        let rank = match (earlier, grant.replaces) {
            (Some((.., rank)), _) => Ok(*rank),
            (None, Some(old)) => self.begin_replacement(old, user, grant.counts_from_opening),
            (None, None) => self.grant_unit(spec, user, grant),
        };
        let rank = match rank {
            Ok(rank) => rank,
            Err(refusal) => return refusal,
        };
        if is_new && grant.replaces.is_some() && grant.names_refund {
            self.refundable.insert(rank);
        }
        self.grants.push((user.into(), key.into(), rank));
        let old = &self.wins[rank as usize - 1];
        match old.successor.filter(|new| self.wins[*new].user == user) {
            _ if grant.replaces.is_none() => Verdict::Granted { rank },
            Some(new) => Verdict::Granted { rank: new as u32 + 1 },
            None if self.withdrawing.contains(&rank) => Verdict::Withdrawing { rank },
            None if old.status.is_live() => Verdict::InUse,
            None => Verdict::NoSuchWin,
        }
    }

    /// `replaced` is the index of a win that does not count.
    fn check_grant(&self, user: &str, replaced: Option<usize>) -> Result<(), Verdict> {
        let (spec, end) = (self.spec.as_ref().unwrap(), self.draw_end());
        let is_list_fixed =
            !self.closed && self.awaits_draw() && self.now >= end && self.has_entries_before(end);
        let held = self.in_order(Some(user)).into_iter();
        let held = held.filter(|i| self.wins[*i].status.is_live() && Some(*i) != replaced).count() as u32;
        let max = spec.per_user_limit;
        Err(match () {
            () if self.recall.is_some() => Verdict::Recalled,
            () if spec.draft => Verdict::NotOpen,
            () if self.waits => Verdict::Paused,
            () if is_list_fixed => Verdict::DrawPending,
            () if self.now >= spec.validity.until.0 => Verdict::Closed,
            () if self.must_skip_ranks => Verdict::Paused,
            () if held >= max => {
                Verdict::LimitReached(Shortage { counter: Counter::PerUser, max, left: 0, next_round: 0 })
            }
            () => return Ok(()),
        })
    }

    fn has_entries_before(&self, end: i64) -> bool {
        self.waitlist.iter().any(|(.., at)| *at < end)
    }

    fn grant_unit(&mut self, spec: &CampaignSpec, user: &str, grant: &Grant) -> Result<u32, Verdict> {
        self.check_grant(user, None)?;
        let has_code = match &spec.codes {
            CodeSource::Pattern(pattern) => pattern.check_stock(self.stock + 1).is_ok(),
            CodeSource::Imported => true,
        };
        let people = self.waitlist.iter().take_while(|(other, ..)| other != user).count() as u64;
        match grant.adds_unit {
            false if self.free() == 0 => return Err(Verdict::SoldOut),
            true if !has_code => return Err(Verdict::StockLimit),
            _ if people > 0 && !grant.skips_waitlist => return Err(Verdict::PassesWaitlist { people }),
            true => {
                if grant.adds_on_top {
                    self.upgrade();
                }
                self.stock += 1;
                self.events.push(Event::Campaign);
            }
            false => {}
        }
        self.leave_waitlist(user);
        Ok(self.issue(user, grant.counts_from_opening) as u32 + 1)
    }

    fn begin_replacement(&mut self, old: u32, user: &str, counts_from_opening: bool) -> Result<u32, Verdict> {
        let i = old as usize - 1;
        match self.wins.get(i).map(|win| win.status) {
            _ if self.withdrawing.contains(&old) => return Err(Verdict::Conflict),
            Some(Status::Won) => self.check_grant(user, Some(i))?,
            Some(Status::Queued | Status::Reserved) => return Err(Verdict::Unconfirmed),
            Some(Status::Redeemed) => return Err(Verdict::InUse),
            _ => return Err(Verdict::NoSuchWin),
        }
        if self.is_checkout_in_shop {
            self.withdrawing.insert(old);
            self.replacing.push((old, user.into(), counts_from_opening));
        } else {
            self.replace(i, user, counts_from_opening);
        }
        Ok(old)
    }

    /// Returns false if the user cannot have the coupon any more.
    pub(super) fn replace(&mut self, old: usize, user: &str, counts_from_opening: bool) -> bool {
        if self.check_grant(user, Some(old)).is_err() {
            return false;
        }
        let is_same_user = self.wins[old].user == user;
        if !is_same_user {
            self.leave_waitlist(user);
        }
        let new = self.issue(user, counts_from_opening);
        (self.wins[old].status, self.wins[old].successor) = (Status::Cancelled, Some(new));
        self.wins[old].is_unpaid = false;
        self.wins[new].payment =
            self.wins[old].payment.clone().filter(|order| is_same_user && !order.is_empty());
        true
    }

    /// Returns the index of the new coupon. A claim that still waits stays the user's latest one.
    fn issue(&mut self, user: &str, counts_from_opening: bool) -> usize {
        let opening = self.opening_after(self.now, counts_from_opening);
        self.wins.push(TwinWin { status: Status::Won, is_granted: true, opening, ..self.new_win(user, "") });
        if self.awaits_draw() {
            self.wins_before_draw = self.in_order(None).len();
        }
        self.give_code(self.wins.len());
        let waiting = self.claims.iter().position(|claim| claim.0 == user && claim.1 == ClaimState::Waiting);
        let index = self.wins.len() - 1;
        self.claims.insert(waiting.unwrap_or(self.claims.len()), (user.into(), ClaimState::Won(index)));
        index
    }
}
