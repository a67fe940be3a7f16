//! The stock, and `restock`.

use alloc::{boxed::Box, collections::VecDeque};

use dibs_model::{
    CodeSource, Rule, Verdict,
    limits::{RESTOCK_KEYS, STOCK},
};

use super::{Campaign, history::ChangeKind};
use crate::{encoding::encode_fields, event::Event, record::Context};

#[derive(Default)]
pub(super) struct Restocks {
    /// Request keys of the latest restocks, each with the stock that it led to.
    latest: VecDeque<(Box<str>, u64)>,
}

encode_fields!(Restocks { latest });

impl Campaign {
    /// Stock at creation plus restocks.
    pub fn stock(&self) -> u64 {
        self.stock
    }

    /// Number of units that can still be won. Under rules 2 it is 0 when the code pattern has no more codes.
    pub fn free(&self) -> u64 {
        (self.stock - self.winners.live()).saturating_sub(self.withheld()).min(self.unused_ranks())
    }

    /// Number of ranks that are left for new wins.
    pub fn unused_ranks(&self) -> u64 {
        u64::from(self.definition.max_rank - self.winners.last_used())
    }

    /// Whether there are enough safe codes after a restock of `units`. Always true for imported codes. Rules
    /// 2 check this for every restock. Under rules 1 the caller must check it before it sends the restock.
    pub fn has_codes_for(&self, units: u64) -> bool {
        match &self.spec().codes {
            CodeSource::Pattern(pattern) => pattern.check_stock(self.stock + units).is_ok(),
            CodeSource::Imported => true,
        }
    }

    /// Stock after the earlier restock with this request key. `None` if there was none.
    pub fn restocked(&self, key: &str) -> Option<u64> {
        let earlier = self.restocks.latest.iter().find(|(k, _)| !key.is_empty() && **k == *key);
        earlier.map(|(_, stock)| *stock)
    }

    pub(super) fn restock(
        &mut self,
        context: Context<'_>,
        units: u64,
        key: &str,
        emit: &mut impl FnMut(Event),
    ) -> Verdict {
        if let Some(stock) = self.restocked(key) {
            return Verdict::Restocked { stock };
        }
        if self.is_closed() {
            return Verdict::Closed;
        }
        // Ranks are never reused, so every released unit uses up one more rank.
        let fits = self.stock + units + (self.winners.len() - self.winners.live()) <= STOCK;
        if !fits || self.spec().has(Rule::PatternLimitsWins) && !self.has_codes_for(units) {
            return Verdict::StockLimit;
        }
        self.stock += units;
        if !key.is_empty() {
            self.restocks.latest.push_back((key.into(), self.stock));
            if self.restocks.latest.len() > RESTOCK_KEYS {
                self.restocks.latest.pop_front();
            }
        }
        self.record_change(context, ChangeKind::Restock { units });
        emit(Event::Campaign);
        self.serve_waitlist(context, emit);
        Verdict::Restocked { stock: self.stock }
    }
}

#[cfg(test)]
mod tests {
    use alloc::{format, string::String, vec::Vec};

    use dibs_model::{Rank, Timestamp};

    use crate::{Record, State};

    use super::*;

    fn apply(state: &mut State, value: String) -> Verdict {
        let (offset, key, value) = (state.next_offset(), Some(&b"c"[..]), Some(value.as_bytes()));
        state.apply_record(Record { offset, timestamp: Timestamp(0), key, value, actor: "" }, &mut Vec::new())
    }

    /// Regression test: from rank 2^20 on, `####` repeated the codes of earlier ranks.
    #[test]
    fn no_unit_is_free_after_the_last_code_of_the_pattern() {
        for rules in [1, 2] {
            let mut state = State::new(1);
            let create = r#""title":"t","stock":1,"code_pattern":"A-####","waitlist":5"#;
            apply(&mut state, format!(r#"{{"type":"create","rules":{rules},{create}}}"#));
            assert_eq!(state.at(0).definition.max_rank, if rules == 1 { Rank::MAX } else { (1 << 20) - 1 });
            // A million wins would take seconds, so the test pretends that the pattern has only three codes.
            state.campaigns[0].load_mut(Timestamp(0)).definition.max_rank = 3;
            let claim = |user| format!(r#"{{"type":"claim","user":"{user}"}}"#);
            let cancel = |user| format!(r#"{{"type":"cancel","user":"{user}"}}"#);
            assert_eq!(apply(&mut state, claim("ann")), Verdict::Won { rank: 1 });
            for (position, user) in (1..).zip(["bob", "cho", "dan"]) {
                assert_eq!(apply(&mut state, claim(user)), Verdict::Waitlisted { position });
            }
            for user in ["ann", "bob"] {
                apply(&mut state, cancel(user));
            }
            assert_eq!(
                (state.at(0).ranks(), state.at(0).free(), state.at(0).has_waitlist_room()),
                (3, 0, false)
            );
            apply(&mut state, cancel("cho"));
            assert_eq!((state.at(0).ranks(), state.at(0).free(), state.at(0).waiting()), (3, 0, 1));
            assert_eq!(apply(&mut state, claim("eve")), Verdict::SoldOut);
        }
    }
}
