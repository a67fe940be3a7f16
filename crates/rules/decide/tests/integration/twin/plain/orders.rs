//! Redemptions that name an order, and their tills.

use dibs_decide::{Status, Till};
use dibs_model::{Timestamp, Verdict};

use super::Twin;

/// Rank, a name, and an order.
pub(super) type Entry = (u32, String, String);

impl Twin {
    fn redeemer(&self, rank: u32) -> Option<&(String, String, i64)> {
        self.wins.get(rank as usize - 1)?.redeemed.as_ref()
    }

    pub(super) fn has_other_sender(&self, rank: u32, till: Till<'_>) -> bool {
        let first = self.wins.get(rank as usize - 1).and_then(|win| win.sender.as_deref());
        first.is_some() && till.sender.is_some() && first != till.sender
    }

    fn own_payment(&self, i: usize) -> Option<&str> {
        self.wins[i].payment.as_deref().filter(|paid| !paid.is_empty())
    }

    /// The payment of a win, or else that of the nearest coupon that it has replaced.
    pub(super) fn first_payment(&self, i: usize) -> Option<&str> {
        let replaced = || self.wins.iter().position(|win| win.successor == Some(i));
        self.own_payment(i).or_else(|| self.first_payment(replaced()?))
    }

    pub(crate) fn due_refunds(&self) -> Vec<u32> {
        let is_due = |rank: &u32| {
            let i = *rank as usize - 1;
            self.wins[i].status == Status::Cancelled
                && self.wins[i].successor.is_none()
                && self.first_payment(i).is_some()
        };
        self.refundable.iter().copied().filter(is_due).collect()
    }

    pub(super) fn has_other_payment(&self, i: usize, order: &str, follows_transfers: bool) -> bool {
        let payment = if follows_transfers { self.first_payment(i) } else { self.own_payment(i) };
        let last = std::iter::successors(Some(i), |i| self.wins[*i].successor).last().unwrap();
        [Status::Won, Status::Redeemed].contains(&self.wins[last].status)
            && payment.is_some_and(|paid| paid != order)
    }

    pub(super) fn needs_order(&self, rank: u32, key: &str) -> bool {
        self.orders.iter().any(|(used, _)| *used == rank)
            && self.request("unredeem", &rank.to_string(), key).is_none()
    }

    pub(super) fn redeem_for(&mut self, rank: u32, till: Till<'_>, order: &str) -> Verdict {
        let entry = |name: &str| (rank, name.to_owned(), order.to_owned());
        if till.sender.is_some()
            && (self.blocked.contains(&entry("")) || self.blocked.contains(&entry(till.by)))
        {
            return Verdict::NotRedeemed;
        }
        if self.orders.contains(&(rank, order.into())) {
            let (by, _, at) = self.redeemer(rank).unwrap();
            if till.sender.is_none() || by == till.by && !self.has_other_sender(rank, till) {
                return Verdict::Redeemed { rank, at: Timestamp(*at) };
            }
            self.rivals.extend(till.sender.map(entry));
        }
        let verdict = self.redeem(rank as usize - 1, till, "");
        if matches!(verdict, Verdict::Redeemed { .. }) {
            self.orders.push((rank, order.into()));
            self.rivals.retain(|rival| Some(rival) != till.sender.map(entry).as_ref());
        } else if till.sender.is_some() {
            self.presented.push(entry(till.by));
        }
        verdict
    }

    pub(super) fn unredeem_for(&mut self, rank: u32, till: Till<'_>, order: &str, key: &str) -> Verdict {
        let is_meant = |by: &str| till.by.is_empty() || till.by == by;
        let has_order = self.orders.contains(&(rank, order.into()));
        let has_arrived = has_order && is_meant(&self.redeemer(rank).unwrap().0)
            || self
                .presented
                .iter()
                .any(|(other, by, own)| (*other, &**own) == (rank, order) && is_meant(by));
        if till.sender.is_some() && !has_arrived {
            self.blocked.push((rank, till.by.into(), order.into()));
        }
        let is_rival =
            till.sender.is_some_and(|sender| self.rivals.contains(&(rank, sender.into(), order.into())));
        match self.redeemer(rank) {
            Some((by, ..)) if !is_meant(by) || !order.is_empty() && !has_order => Verdict::NotRedeemed,
            Some(_) if is_rival && (till.by.is_empty() || self.has_other_sender(rank, till)) => {
                Verdict::NotRedeemed
            }
            _ => self.unredeem(rank, key),
        }
    }
}
