//! Coupon codes: made from the rank, or taken from an imported list.
//!
//! A generated code is a keyed permutation of the rank, written in the campaign's pattern. The permutation is a Feistel
//! network whose round function is SipHash-2-4. Because it is a permutation, two ranks never have the same code, and a code
//! leads back to its rank without a table.

use std::{
    collections::HashMap,
    hash::Hasher,
    sync::{Arc, RwLock},
};

use dibs_decide::{Campaign, Listing};
use dibs_keys::Secret;
use dibs_log::PartitionLog;
use dibs_model::{CampaignId, CodeSource, Pattern, Rank};
use siphasher::sip::SipHasher24;

use crate::code_lists::{CodeLists, hash};

/// Rounds of the Feistel network. Four are enough for a large domain; small domains need more (Patarin). One round
/// takes about 15 ns.
const ROUNDS: u32 = 10;

/// A keyed permutation of `0..2^bits`.
#[derive(Clone, Debug)]
pub(crate) struct Permutation {
    key: [u8; 16],
    bits: u32,
}

impl Permutation {
    pub(crate) fn new(key: [u8; 16], bits: u32) -> Permutation {
        assert!((2..=60).contains(&bits));
        Permutation { key, bits }
    }

    fn round(&self, round: u32, half: u64, bits: u32) -> u64 {
        let mut hasher = SipHasher24::new_with_key(&self.key);
        hasher.write_u64(half << 8 | u64::from(round));
        hasher.finish() & mask(bits)
    }

    /// If `bits` is odd, the two halves differ by one bit. They swap in each round, so an even number of rounds
    /// restores them.
    pub(crate) fn forward(&self, value: u64) -> u64 {
        let (mut a, mut b) = (self.bits / 2, self.bits - self.bits / 2);
        let (mut left, mut right) = (value >> b, value & mask(b));
        for round in 0..ROUNDS {
            (left, right) = (right, left ^ self.round(round, right, a));
            (a, b) = (b, a);
        }
        left << b | right
    }

    pub(crate) fn backward(&self, value: u64) -> u64 {
        let (mut a, mut b) = (self.bits / 2, self.bits - self.bits / 2);
        let (mut left, mut right) = (value >> b, value & mask(b));
        for round in (0..ROUNDS).rev() {
            (a, b) = (b, a);
            (left, right) = (right ^ self.round(round, left, a), left);
        }
        left << b | right
    }
}

fn mask(bits: u32) -> u64 {
    (1 << bits) - 1
}

/// Converts ranks to codes and back, for every campaign. Clones share the imported codes.
#[derive(Clone)]
pub struct Codes {
    secret: Secret,
    keys: Arc<RwLock<HashMap<CampaignId, Permutation>>>,
    /// The imported codes.
    pub lists: Arc<CodeLists>,
}

impl Codes {
    /// Starts without imported codes.
    pub fn new(secret: Secret) -> Codes {
        Codes::with_log(secret, None)
    }

    /// Takes imported codes from a log. The caller applies its records to [`Codes::lists`].
    pub fn with_log(secret: Secret, log: Option<Arc<PartitionLog>>) -> Codes {
        Codes { secret, keys: Arc::default(), lists: Arc::new(CodeLists::new(log)) }
    }

    /// Names the installation: the fingerprint of its secret.
    pub fn installation(&self) -> String {
        self.secret.fingerprint()
    }

    /// Whether the imported codes of a campaign are in memory now.
    pub fn is_in_memory(&self, campaign: &CampaignId) -> bool {
        self.lists.is_in_memory(campaign)
    }

    /// The code of a win. `None` if it has none yet.
    pub fn code(&self, campaign: &Campaign, rank: Rank) -> Option<String> {
        self.code_of(campaign.id(), &campaign.spec().codes, campaign.era(), campaign.code_number(rank)?)
    }

    /// The code with a [number](Campaign::code_number), for callers that have released the state. `None` if the
    /// campaign's imported list is shorter.
    pub fn code_of(&self, id: &CampaignId, source: &CodeSource, era: u32, number: u32) -> Option<String> {
        match source {
            CodeSource::Pattern(pattern) => {
                let mut code = String::with_capacity(pattern.as_str().len());
                pattern.fill(self.permutation(id, pattern, era).forward(u64::from(number)), &mut code);
                Some(code)
            }
            CodeSource::Imported => {
                self.lists.with(id, |list| list.code(number).map(|code| code.to_string()))
            }
        }
    }

    /// The rank of a code. It can be a rank that no win has yet.
    pub fn rank(&self, campaign: &Campaign, code: &str) -> Option<Rank> {
        let number = self.number_of(campaign.id(), &campaign.spec().codes, campaign.era(), code)?;
        match campaign.spec().codes {
            CodeSource::Pattern(_) => Some(number),
            CodeSource::Imported => campaign.code_numbers().rank(number),
        }
    }

    /// The rank of the win with this code. An archived campaign is loaded only if the code is one of its own.
    pub(crate) fn find_win(&self, campaign: &Listing, code: &str) -> Option<Rank> {
        let summary = campaign.summary();
        let number = self.number_of(campaign.id(), &campaign.spec().codes, summary.era, code)?;
        match campaign.spec().codes {
            CodeSource::Pattern(_) if number > summary.ranks => None,
            CodeSource::Pattern(_) => campaign.load().win_by_rank(number).map(|win| win.rank),
            CodeSource::Imported => campaign.load().code_numbers().rank(number),
        }
    }

    /// The inverse of [`Codes::code_of`].
    fn number_of(&self, id: &CampaignId, source: &CodeSource, era: u32, code: &str) -> Option<u32> {
        match source {
            CodeSource::Pattern(pattern) => {
                let value = self.permutation(id, pattern, era).backward(pattern.parse(code)?);
                u32::try_from(value).ok().filter(|number| *number > 0)
            }
            CodeSource::Imported => self.lists.number(id, code),
        }
    }

    /// Hashes of a campaign's codes, without the first `known` ones. `ranks` are those of the wins after these.
    pub(crate) fn hashes(
        &self,
        id: &CampaignId,
        source: &CodeSource,
        era: u32,
        known: u32,
        ranks: &[Rank],
    ) -> Vec<u32> {
        match source {
            CodeSource::Pattern(_) => {
                let codes = ranks.iter().filter_map(|rank| self.code_of(id, source, era, *rank));
                codes.map(|code| hash(&code)).collect()
            }
            CodeSource::Imported => self.lists.hashes(id, known),
        }
    }

    /// Length of a campaign's imported list, with removed codes.
    pub fn imported(&self, campaign: &CampaignId) -> u64 {
        self.lists.with(campaign, |list| Some(list.list.len() as u64)).unwrap_or(0)
    }

    /// Numbers of imported codes, each as somebody may type it. Without codes: of the whole list. Removed codes have none.
    pub fn numbers(&self, campaign: &CampaignId, codes: Option<&[&str]>) -> Vec<u32> {
        let numbers = self.lists.with(campaign, |list| {
            Some(match codes {
                Some(codes) => codes.iter().filter_map(|code| list.number(code)).collect(),
                None => list.numbers.values().copied().collect::<Vec<u32>>(),
            })
        });
        let mut numbers = numbers.unwrap_or_default();
        numbers.sort_unstable();
        numbers.dedup();
        numbers
    }

    fn permutation(&self, id: &CampaignId, pattern: &Pattern, era: u32) -> Permutation {
        if let Some(permutation) = self.keys.read().expect("no panic while locked").get(id) {
            return permutation.clone();
        }
        // No id contains a space.
        let subject = if era == 0 { id.to_string() } else { format!("{id} {era}") };
        let key = self.secret.derive("dibs coupon code 1", &subject);
        let key = key[..16].try_into().expect("16 of 32 bytes");
        let permutation = Permutation::new(key, pattern.bits());
        self.keys.write().expect("no panic while locked").insert(id.clone(), permutation.clone());
        permutation
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn backward_inverts_forward(key: [u8; 16], bits in 2u32..=60, value: u64) {
            let p = Permutation::new(key, bits);
            let value = value & mask(bits);
            prop_assert!(p.forward(value) <= mask(bits));
            prop_assert_eq!(p.backward(p.forward(value)), value);
        }
    }

    #[test]
    fn forward_is_a_permutation() {
        let p = Permutation::new([7; 16], 15);
        let all: std::collections::HashSet<u64> = (0..1 << 15).map(|v| p.forward(v)).collect();
        assert_eq!(all.len(), 1 << 15);
    }
}
