//! What a command must pass before it has an effect: its idempotency key, its revision, and the safeguards.

use dibs_model::{Command, Rule, Timestamp, Verdict};

use super::{Campaign, Till, refunds::CancelRequest};
use crate::{record::Context, requests::Request};

impl Campaign {
    /// The verdict with which the newest rules refuse a command, if this campaign's own rules would accept
    /// it.
    pub fn missing_safeguard(&self, command: &Command<'_>, now: Timestamp) -> Option<Verdict> {
        match command {
            _ if !self.spec().has(Rule::KeyNamesOneRequest) && self.is_retry(command) == Some(false) => {
                Some(Verdict::KeyReused)
            }
            Command::Confirm { user, rank, .. } if !self.spec().has(Rule::CouponsAreUsable) => {
                self.refuse_ended_coupon(user, *rank, now)
            }
            _ if self.spec().has(Rule::Safeguards) => None,
            _ => self.safeguard(command, now),
        }
    }

    /// The verdict with which the newest rules would refuse a command of staff at this time, in the log's
    /// current `timeline`. It changes nothing, so it answers dry runs. `None` means that it is accepted.
    pub fn refusal(&self, command: &Command<'_>, now: Timestamp, timeline: u32) -> Option<Verdict> {
        // `None` for a new idempotency key. Otherwise, whether the key's first use was this same command.
        let matches_first_use = self.is_retry(command);
        if matches_first_use == Some(false) {
            return Some(Verdict::KeyReused);
        }
        if let Some(refusal) = self.safeguard(command, now) {
            return Some(refusal);
        }

        match command {
            Command::Create(spec) => (!self.is_created_as(spec)).then_some(Verdict::Conflict),
            // A retry gets the verdict of its first attempt, which was accepted.
            Command::Restock { key, .. } if self.restocked(key).is_some() => None,
            Command::Change { .. } | Command::Brake { .. } if matches_first_use.is_some() => None,
            Command::Restock { units, per, .. } => self.check_restock(*units, per, now).err(),
            Command::Brake { brake, .. } => self.check_brake(brake, now).err().map(|why| why.verdict()),
            Command::Change { change, .. } => {
                self.changed_spec(change, now).err().map(|(why, _)| why.verdict())
            }
            Command::Grant { user, key, grant } => match self.earlier_grant(user, key, grant) {
                Some(Verdict::Granted { .. } | Verdict::Withdrawing { .. }) => None,
                Some(refusal) => Some(refusal),
                None => self.check_grant(user, grant, now, timeline).err(),
            },
            Command::DeleteDraft => (!self.can_delete()).then_some(Verdict::Conflict),
            Command::Recover(lost) => self.check_recovery(lost, now).err(),
            Command::Draw { seed, .. } => self.refuse_draw(seed, now),
            Command::Cancel { user, rank: Some(rank), by, order, names_refund, .. } => {
                let request = CancelRequest { by: *by, order: order.as_deref(), names_refund: *names_refund };
                self.refuse_cancel(user, *rank, request, now)
            }
            Command::UnredeemFor { .. } if self.omits_redeeming_order(command) => Some(Verdict::WrongOrder),
            Command::UnredeemFor { rank, by, order, sender, .. }
                if self.is_used_by_other(*rank, Till { by, sender: sender.as_deref() }, order) =>
            {
                Some(Verdict::NotRedeemed)
            }
            Command::Unredeem { rank, key } | Command::UnredeemFor { rank, key, .. } => {
                self.refuse_unredeem(*rank, key)
            }
            _ => None,
        }
    }

    /// Whether a command equals the accepted one with its idempotency key. `None` if no accepted command of
    /// its kind had that key.
    pub fn is_retry(&self, command: &Command<'_>) -> Option<bool> {
        let request = Request::of(command)?;
        Some(self.digests.digest(&request)? == request.digest())
    }

    /// The refusal by the campaign's own rules.
    pub(super) fn check(&self, context: Context<'_>, command: &Command<'_>) -> Option<Verdict> {
        match self.is_retry(command) {
            Some(false) if self.spec().has(Rule::KeyNamesOneRequest) => return Some(Verdict::KeyReused),
            // A retry skips the revision check, because its first attempt may have changed the revision.
            Some(true) => {}
            _ if context.revision.is_some_and(|expected| expected != self.revision()) => {
                return Some(Verdict::Stale);
            }
            _ => {}
        }

        if self.spec().has(Rule::Safeguards) { self.safeguard(command, context.now) } else { None }
    }

    /// Stores the digest of an accepted command. The idempotency key of a rejected command can be used again.
    pub(super) fn remember_digest(&mut self, command: &Command<'_>, verdict: Verdict) {
        if let Some(request) = Request::of(command)
            && (verdict.is_accepted() || matches!(verdict, Verdict::Withdrawing { .. }))
            && self.digests.digest(&request).is_none()
        {
            self.digests.add_digest(&request);
        }
    }
}
