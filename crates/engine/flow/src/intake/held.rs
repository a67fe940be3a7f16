//! Holds the claims for a paused store or round, while the others go on.
//!
//! A held claim stays in the topic, and the position stays before it. When its pause ends, or after a
//! restart, the partition is read again from there, and only the held claims are submitted.
//!
//! Example: the store A is paused. Offsets 10 and 12 ask for A, and 11 for B. The position is 10, and says
//! that below 13 only the claims for A from offset 10 on are open.

use std::collections::BTreeMap;

use dibs_decide::{Admission, Claim};
use dibs_model::{ClaimParams, Offset, Verdict};

use super::position::{Counts, Held};
use crate::flow::Flow;

/// The earliest held claim with one choice.
struct FirstHeld {
    offset: Offset,
    counts_before: Counts,
    params: Option<Box<ClaimParams>>,
}

/// The held claims of one partition.
#[derive(Default)]
pub(super) struct HeldClaims {
    /// The held claims of the position at which this reading began.
    earlier: Option<Held>,
    /// By [`hash_choice`].
    first: BTreeMap<u32, FirstHeld>,
    count: u64,
}

impl HeldClaims {
    pub(super) fn new(earlier: Option<Held>) -> HeldClaims {
        HeldClaims { earlier, ..HeldClaims::default() }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.first.is_empty()
    }

    /// Whether a claim got its verdict before the partition was read again. A loser gets no second chance.
    pub(super) fn was_answered(&self, offset: Offset, params: Option<&ClaimParams>) -> bool {
        let Some(Held { until, first: Some(first), .. }) = &self.earlier else { return false };
        offset < *until && first.get(&hash_choice(params)).is_none_or(|first| offset < *first)
    }

    /// Whether a claim with this choice is held. Later ones must not overtake it.
    pub(super) fn has_choice(&self, params: Option<&ClaimParams>) -> bool {
        !self.is_empty() && self.first.contains_key(&hash_choice(params))
    }

    pub(super) fn hold(&mut self, offset: Offset, counts_before: Counts, params: Option<Box<ClaimParams>>) {
        self.count += 1;
        let choice = hash_choice(params.as_deref());
        // A claim that was in flight can come back after later ones.
        if self.first.get(&choice).is_none_or(|first| offset < first.offset) {
            self.first.insert(choice, FirstHeld { offset, counts_before, params });
        }
    }

    /// Whether the pause of a held claim has ended.
    pub(super) fn is_any_resumed(&self, flow: &Flow, campaign: &str) -> bool {
        // Without a user, the claim repeats no earlier one.
        self.first.values().any(|first| {
            let claim = Claim { user: "", key: "", params: first.params.as_deref() };
            !is_in_paused_part(flow, campaign, claim)
        })
    }

    /// The offset of the earliest held claim, and the counts before it.
    pub(super) fn earliest(&self) -> Option<(Offset, Counts)> {
        let first = self.first.values().min_by_key(|first| first.offset)?;
        Some((first.offset, first.counts_before))
    }

    /// What a position must say if all claims before `front` are answered or held. `counts` are those up to
    /// there.
    pub(super) fn summarize(&self, front: Offset, counts: Counts) -> Option<Held> {
        let own = self.first.iter().map(|(choice, first)| (*choice, first.offset));
        let Some(earlier) = self.earlier.as_ref().filter(|earlier| front < earlier.until) else {
            let held = Held { until: front, counts, claims: self.count, first: Some(own.collect()) };
            return (!self.is_empty()).then_some(held);
        };

        // The earlier claims that are not read again yet stay open.
        let first = earlier.first.as_ref().map(|first| {
            let unread = first.iter().map(|(choice, offset)| (*choice, front.max(*offset)));
            unread.chain(own).collect()
        });
        Some(Held { first, ..earlier.clone() })
    }
}

/// Whether a claim gets the verdict `paused`, although its campaign as a whole is not paused.
pub(super) fn is_in_paused_part(flow: &Flow, id: &str, claim: Claim<'_>) -> bool {
    let state = flow.partition(id).state();
    let now = flow.clock().now().max(state.now());
    state.campaign(id).is_some_and(|campaign| {
        let has_stops = campaign.stopped_parts().next().is_some();
        has_stops && !campaign.is_paused() && campaign.admit(claim, now) == Admission::Refuse(Verdict::Paused)
    })
}

/// Identifies a choice in a stored position.
fn hash_choice(params: Option<&ClaimParams>) -> u32 {
    let values = params.iter().flat_map(|params| params.choice.iter()).map(|(_, value)| value);
    crc32c::crc32c(Vec::from_iter(values).join("\n").as_bytes())
}
