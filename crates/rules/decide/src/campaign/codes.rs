//! Imported codes: how many the log has reported, and which win has which.
//!
//! A customer has seen the code of a cancelled coupon, so nobody else gets it. Its unit is *spent*, because
//! another winner would have no code (docs/decisions/0005).
//!
//! Example: a partner has sent 100 codes for a stock of 100, and all are won. Kim cancels, and the campaign
//! stays sold out.

use alloc::collections::BTreeSet;

use dibs_model::{CodeSource, Rank, Rule, Verdict};

use super::{Campaign, history::ChangeKind};
use crate::{
    code_numbers::CodeNumbers, encoding::encode_fields, event::Event, record::Context, winners::Win,
};

/// Empty if codes are generated.
pub(super) struct ImportedCodes {
    /// Number of imported codes that the log has reported. Never decreases.
    reported: u64,
    /// See [`Campaign::codes_removed_early`].
    removed_early: u32,
    numbers: CodeNumbers,
    /// Whether the campaign is upgraded. Until then, no unit is spent.
    is_bound: bool,
    /// The released wins that keep their units.
    spent: BTreeSet<Rank>,
}

encode_fields!(ImportedCodes { reported, removed_early, numbers, is_bound, spent });

impl ImportedCodes {
    pub(super) fn new(numbers: CodeNumbers) -> ImportedCodes {
        let removed_early = numbers.removed_at_start();
        ImportedCodes { reported: 0, removed_early, numbers, is_bound: false, spent: BTreeSet::new() }
    }
}

impl Campaign {
    /// Number of imported codes that the log has reported. 0 if codes are generated.
    pub fn imported_codes(&self) -> u64 {
        self.codes.reported
    }

    /// Number that leads to the code of a win: its rank if codes are generated, and else the place of its
    /// code in the imported list, from 1. `None` if the win has no code yet, because it is a reservation
    /// (rules 3).
    pub fn code_number(&self, rank: Rank) -> Option<u32> {
        match self.spec().codes {
            CodeSource::Pattern(_) => Some(rank),
            CodeSource::Imported => self.codes.numbers.number(rank),
        }
    }

    /// Number of imported codes that its wins have or can still get. A replaced coupon keeps its code, so
    /// this can exceed the stock.
    pub fn needed_codes(&self) -> u64 {
        self.promised_codes() + self.free()
    }

    /// The part of [`Campaign::needed_codes`] that wins have, or get with their confirmation or replacement.
    pub fn promised_codes(&self) -> u64 {
        let unconfirmed = if self.spec().has(Rule::CodeComesWithCoupon) { self.pending_units() } else { 0 };
        self.codes.numbers.given() + unconfirmed + self.pending_replacements()
    }

    /// Binds each unit to its imported code. Units that have returned before are spent too, as far as they
    /// lack a code.
    pub(super) fn bind_codes(&mut self) {
        if core::mem::replace(&mut self.codes.is_bound, true) || self.spec().codes != CodeSource::Imported {
            return;
        }

        let usable = self.codes.reported.saturating_sub(self.codes.numbers.removed());
        for ordinal in (1..=self.win_count()).rev() {
            if self.free() == 0 || self.needed_codes() <= usable {
                break;
            }
            let win = self.winners.nth(ordinal).expect("ordinals have no gaps");
            if !win.status.is_live() {
                let rank = win.rank;
                self.uncount(rank);
                self.spend_if_it_has_code(rank);
                self.count(rank);
            }
        }
    }

    /// Lets a released win keep its units, if it has had an imported code. The win must not be counted.
    pub(super) fn spend_if_it_has_code(&mut self, rank: Rank) {
        if self.codes.is_bound && self.codes.numbers.number(rank).is_some() {
            self.codes.spent.insert(rank);
        }
    }

    /// Whether a win is released, and its units have not returned.
    pub fn is_spent(&self, win: &Win<'_>) -> bool {
        !win.status.is_live() && self.codes.spent.contains(&win.rank)
    }

    /// Up to this number, all codes were removed before the campaign was created.
    pub fn codes_removed_early(&self) -> u32 {
        self.codes.removed_early
    }

    /// Which win has which imported code.
    pub fn code_numbers(&self) -> &CodeNumbers {
        &self.codes.numbers
    }

    pub(super) fn give_code(&mut self, rank: Rank) {
        if self.spec().codes == CodeSource::Imported {
            self.codes.numbers.give(rank);
        }
    }

    pub(super) fn give_code_to_reservation(&mut self, rank: Rank) {
        if !self.spec().has(Rule::CodeComesWithCoupon) {
            self.give_code(rank);
        }
    }

    /// Gives an imported code that no other win has.
    pub(super) fn give_code_number(&mut self, rank: Rank, number: u32) {
        self.codes.numbers.give_number(rank, number);
    }

    /// Removes the next `wins` unused codes, so that no new winner gets the code of a lost win.
    ///
    /// Example: the backup has given out codes 1 to 60, and up to 40 wins may be lost.
    /// Codes 61 to 100 are removed, and the next winner gets code 101.
    pub(super) fn set_codes_aside(&mut self, wins: u32) {
        let numbers = &mut self.codes.numbers;
        if let Some(to) = numbers.unused(0, self.codes.reported as u32).take(wins as usize).last() {
            numbers.remove(1, to);
        }
    }

    pub(super) fn remove_codes(&mut self, context: Context<'_>, from: u32, to: u32) -> Verdict {
        if self.spec().codes != CodeSource::Imported {
            return Verdict::Conflict;
        }

        let before = self.codes.numbers.removed();
        self.codes.numbers.remove(from, to);
        self.forget_lost_codes(from, to);

        let removed = self.codes.numbers.removed();
        if removed > before {
            self.record_change(context, ChangeKind::RemoveCodes { removed });
        }
        Verdict::Done
    }

    pub(super) fn report_codes(
        &mut self,
        context: Context<'_>,
        imported: u64,
        emit: &mut impl FnMut(Event),
    ) -> Verdict {
        if self.spec().codes != CodeSource::Imported {
            return Verdict::Conflict;
        }
        if imported <= self.codes.reported {
            return Verdict::Done;
        }

        // Wins can have the numbers of codes that arrive only now.
        let from = self.codes.reported + 1;
        let to = imported.min(self.codes.numbers.last().into());
        self.codes.reported = imported;
        self.record_change(context, ChangeKind::Codes { imported });
        if from <= to {
            emit(Event::Codes { from: from as u32, to: to as u32 });
        }
        Verdict::Done
    }
}
