//! Finds the coupon of a code without asking every campaign.
//!
//! A generated code leads to its rank, but only in its own campaign. The campaigns of the moment are few and
//! are asked one by one. There can be a hundred thousand others, so a table has hashes of their codes.

use std::{
    collections::HashMap,
    ops::Deref,
    sync::{
        RwLock,
        atomic::{AtomicBool, Ordering},
    },
};

use dibs_decide::{Campaign, CampaignIndex, State, Summary, Touched};
use dibs_model::{CampaignId, CodeSource, Rank, Timestamp};
use hashbrown::HashTable;

use crate::{
    code_lists,
    codes::{CodeScheme, Codes},
};

/// Campaigns that are asked one by one before their codes go into the table. This takes about 0.1 ms.
const ASKED: usize = 100;
/// Time without a change or a win before the codes of a campaign go into the table, in ms.
const QUIET_MS: i64 = 1_000;

/// The codes of campaigns in which little happens.
#[derive(Default)]
pub struct CodeIndex {
    table: RwLock<Table>,
    is_growing: AtomicBool,
}

#[derive(Default)]
struct Table {
    /// The table has campaigns up to this position. They come after it again with their next change or win.
    end: Touched,
    /// The hash of a code, and its campaign.
    codes: HashTable<(u32, CampaignIndex)>,
    /// Number of codes of each series in the table.
    counts: HashMap<Series, u32>,
}

/// The generated or the imported codes of a campaign. It can switch between them until its first win.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Series {
    campaign: CampaignIndex,
    is_imported: bool,
}

impl Table {
    fn campaigns(&self, code: u32) -> impl Iterator<Item = CampaignIndex> {
        let same = self.codes.iter_hash(spread(code)).filter(move |(hash, _)| *hash == code);
        same.map(|(_, campaign)| *campaign)
    }

    fn add(&mut self, codes: &[u32], series: Series) {
        self.codes.reserve(codes.len(), |(hash, _)| spread(*hash));
        for code in codes {
            self.codes.insert_unique(spread(*code), (*code, series.campaign), |(hash, _)| spread(*hash));
        }
        *self.counts.entry(series).or_default() += codes.len() as u32;
    }
}

/// Spreads a hash over 64 bits (Fibonacci hashing), because the table uses both the low and the high bits.
fn spread(hash: u32) -> u64 {
    u64::from(hash).wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(32)
}

/// A campaign whose codes go into the table.
struct Next {
    position: Touched,
    series: Series,
    scheme: CodeScheme<'static>,
    /// Ranks of the wins after the first `known` ones.
    ranks: Vec<Rank>,
    /// Number of its codes that the table has already.
    known: u32,
}

/// The result of [`CodeIndex::find`].
pub struct Search {
    /// Campaign and rank of each coupon with the code.
    pub found: Vec<(CampaignId, Rank)>,
    /// Whether the caller must call [`CodeIndex::grow`], because the search asked many campaigns.
    pub must_grow: bool,
}

impl CodeIndex {
    /// Finds the coupons with a code, as somebody may type it, for which `is_meant` holds.
    pub fn find(
        &self,
        state: &State,
        codes: &Codes,
        code: &str,
        is_meant: impl Fn(&Campaign, Rank) -> bool,
    ) -> Search {
        let mut found: Vec<(CampaignId, Rank)> = Vec::new();
        let mut asked = 0;
        let table = self.table.read().expect("no panic while locked");

        let quiet = table.campaigns(code_lists::hash(code)).map(|index| &state.campaigns()[index as usize]);
        for campaign in quiet.chain(state.touched_after(table.end).map(|(_, campaign)| campaign)) {
            asked += 1;
            if let Some(rank) = codes.find_win(campaign, code).filter(|rank| is_meant(campaign.load(), *rank))
                && found.iter().all(|(id, _)| id != campaign.id())
            {
                found.push((campaign.id().clone(), rank));
            }
        }

        let must_grow = asked > ASKED && !self.is_growing.swap(true, Ordering::AcqRel);
        Search { found, must_grow }
    }

    /// Adds the codes of all quiet campaigns to the table. It locks the state for one campaign at a time.
    pub fn grow<S: Deref<Target = State>>(
        &self,
        lock_state: impl Fn() -> S,
        codes: &Codes,
        now: impl Fn() -> Timestamp,
    ) {
        let find_next = || self.next_to_index(&lock_state(), now());
        while let Some(next) = find_next() {
            // Computed without a lock, because it takes half a second for a million coupons.
            let hashes = codes.hashes(&next.scheme, next.known, &next.ranks);
            let mut table = self.table.write().expect("no panic while locked");
            table.add(&hashes, next.series);
            table.end = next.position;
        }
        self.is_growing.store(false, Ordering::Release);
    }

    /// The first quiet campaign after the end of the table.
    fn next_to_index(&self, state: &State, now: Timestamp) -> Option<Next> {
        let table = self.table.read().expect("no panic while locked");
        let (position, campaign) = state.touched_after(table.end).next()?;
        let series =
            Series { campaign: position.1, is_imported: campaign.spec().codes == CodeSource::Imported };
        let known = table.counts.get(&series).copied().unwrap_or(0);

        let (Timestamp(touched_ms), _) = position;
        if touched_ms >= state.now().0.max(now.0) - QUIET_MS {
            return None;
        }

        let Summary { wins, ranks, timeline, .. } = campaign.summary();
        let ordinals = known + 1..=wins;
        // An archived campaign is loaded only if a restore has left gaps in its ranks.
        let ranks = if wins == ranks && known == 0 {
            ordinals.collect()
        } else {
            ordinals.filter_map(|ordinal| Some(campaign.load().nth_win(ordinal)?.rank)).collect()
        };
        let scheme = CodeScheme::new(campaign.id(), campaign.spec(), timeline).into_owned();
        Some(Next { position, series, scheme, ranks, known })
    }
}

#[cfg(test)]
mod tests {
    use dibs_decide::Record;
    use dibs_keys::Secret;

    use super::*;

    #[test]
    fn a_campaign_that_leaves_its_indexed_list_finds_its_generated_codes() {
        let index = CodeIndex::default();
        index.table.write().unwrap().add(&[1, 2, 3], Series { campaign: 0, is_imported: true });
        let mut state = State::new(0);
        let log = [
            r#"{"type":"create","rules":9,"title":"t","stock":3,"imported_codes":true}"#,
            r#"{"type":"change","change_terms":{"imported_codes":false}}"#,
            r#"{"type":"claim","user":"kim"}"#,
        ];
        for (offset, command) in (0..).zip(log) {
            state.apply_record(Record::new(offset, Timestamp(1), b"c", command.as_bytes()), &mut Vec::new());
        }
        let codes = Codes::new(Secret::new([1; 32]));
        index.grow(|| &state, &codes, || Timestamp(2 * QUIET_MS));
        let code = codes.code(state.at(0), 1).unwrap();
        assert_eq!(index.find(&state, &codes, &code, |_, _| true).found, [(state.at(0).id().clone(), 1)]);
    }

    #[test]
    fn an_indexed_code_is_found_with_letters_for_its_digits() {
        let mut state = State::new(0);
        let create = r#"{"type":"create","rules":9,"title":"t","stock":20}"#.to_owned();
        let claims = (1..=20).map(|user| format!(r#"{{"type":"claim","user":"u{user}"}}"#));
        for (offset, command) in (0..).zip([create].into_iter().chain(claims)) {
            state.apply_record(Record::new(offset, Timestamp(1), b"c", command.as_bytes()), &mut Vec::new());
        }
        let codes = Codes::new(Secret::new([1; 32]));
        let index = CodeIndex::default();
        index.grow(|| &state, &codes, || Timestamp(2 * QUIET_MS));

        let mut all_typed = String::new();
        for rank in 1..=20 {
            let typed = codes.code(state.at(0), rank).unwrap().replace('0', "O").replace('1', "l");
            let found = index.find(&state, &codes, &typed, |_, _| true).found;
            assert_eq!(found, [(state.at(0).id().clone(), rank)], "{typed}");
            all_typed += &typed;
        }
        assert!(all_typed.contains('O') && all_typed.contains('l'));
    }
}
