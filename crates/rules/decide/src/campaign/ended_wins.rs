//! Tells the [`State`](crate::State) which wins have given their units back, so that it can list them.

use alloc::vec::Vec;

use dibs_model::Rank;

use super::Campaign;
use crate::encoding::{Encoded, Reader};

/// The wins that the current record has ended.
#[derive(Default)]
pub(super) struct NewlyEnded(Vec<Rank>);

/// It is empty between two records, so a snapshot has nothing of it.
impl Encoded for NewlyEnded {
    fn encode_into(&self, _: &mut Vec<u8>) {}

    fn read(_: &mut Reader<'_>) -> Option<NewlyEnded> {
        Some(NewlyEnded::default())
    }
}

impl Campaign {
    /// Notes the end of a win. The coupons that it has replaced end with it.
    pub(super) fn note_end(&mut self, rank: Rank) {
        let ranks = Vec::from_iter(self.with_replaced_ranks(rank));
        self.newly_ended.0.extend(ranks);
    }

    pub(crate) fn take_newly_ended(&mut self) -> Vec<Rank> {
        core::mem::take(&mut self.newly_ended.0)
    }
}
