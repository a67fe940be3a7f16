//! The sagas in blocks by their start, with counts. A page of the list reads a few blocks, and adds up the counts of the others.

use crate::{SagaState, stored::Header};

/// Sagas after which a block is full. Sagas of the same millisecond stay together.
const BLOCK_SAGAS: usize = 1_024;

/// What the counts tell apart: definition, first open step and state.
pub(crate) type Class = (u16, Option<u8>, SagaState);

pub(crate) fn class_of(header: Header) -> Class {
    (header.definition, header.step, header.state)
}

/// Blocks in the order of time. They do not overlap.
#[derive(Default)]
pub(crate) struct Timeline(pub(crate) Vec<Block>);

pub(crate) struct Block {
    /// No saga of the block started before this time, in ms.
    pub(crate) first: u64,
    /// None started after this one.
    pub(crate) last: u64,
    /// Their numbers in the table, in any order.
    pub(crate) slots: Vec<u32>,
    pub(crate) counts: Vec<(Class, usize)>,
}

impl Timeline {
    /// Adds a saga. Sagas must be added in the order of their start.
    pub(crate) fn push(&mut self, slot: u32, header: Header) {
        let started = header.started;
        if self.0.last().is_none_or(|block| block.slots.len() >= BLOCK_SAGAS && block.last < started) {
            self.0.push(Block { first: started, last: started, slots: Vec::new(), counts: Vec::new() });
        }
        let block = self.0.last_mut().expect("there is a block now");
        block.last = started;
        block.slots.push(slot);
        *block.count_of(header) += 1;
    }

    pub(crate) fn change(&mut self, old: Header, new: Header) {
        let index = self.block_of(old);
        *self.0[index].count_of(old) -= 1;
        *self.0[index].count_of(new) += 1;
    }

    pub(crate) fn remove(&mut self, slot: u32, header: Header) {
        let index = self.block_of(header);
        let block = &mut self.0[index];
        *block.count_of(header) -= 1;
        block.slots.retain(|other| *other != slot);
        if block.slots.is_empty() {
            self.0.remove(index);
        }
    }

    fn block_of(&self, header: Header) -> usize {
        self.0.partition_point(|block| block.last < header.started)
    }
}

impl Block {
    fn count_of(&mut self, header: Header) -> &mut usize {
        let class = class_of(header);
        let index = self.counts.iter().position(|(known, _)| *known == class).unwrap_or_else(|| {
            self.counts.push((class, 0));
            self.counts.len() - 1
        });
        &mut self.counts[index].1
    }
}
