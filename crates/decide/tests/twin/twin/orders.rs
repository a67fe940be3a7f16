//! Redemptions that name an order.

use dibs_model::{Timestamp, Verdict};

use super::Twin;

impl Twin {
    pub(super) fn redeem_for(&mut self, rank: u32, by: &str, order: &str) -> Verdict {
        if self.orders.contains(&(rank, order.into())) {
            let (.., at) = self.wins[rank as usize - 1].redeemed.as_ref().unwrap();
            return Verdict::Redeemed { rank, at: Timestamp(*at) };
        }
        let verdict = self.redeem(rank as usize - 1, by, "");
        self.orders.extend(matches!(verdict, Verdict::Redeemed { .. }).then(|| (rank, order.into())));
        verdict
    }

    pub(super) fn unredeem_for(&mut self, rank: u32, by: &str, order: &str, key: &str) -> Verdict {
        match self.wins.get(rank as usize - 1).and_then(|win| win.redeemed.as_ref()) {
            Some((user, ..)) if !["", user].contains(&by) => Verdict::NotRedeemed,
            Some(_) if !order.is_empty() && !self.orders.contains(&(rank, order.into())) => {
                Verdict::NotRedeemed
            }
            _ => self.unredeem(rank, key),
        }
    }
}
