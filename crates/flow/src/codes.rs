//! Coupon codes: made from the rank, or taken from an imported list.
//!
//! A generated code is a keyed permutation of the rank, written in the campaign's pattern. The permutation is a Feistel
//! network whose round function is SipHash-2-4. Because it is a permutation, two ranks never have the same code, and a code
//! leads back to its rank without a table.

use std::{
    collections::{HashMap, hash_map::Entry},
    hash::{DefaultHasher, Hasher},
    sync::{Arc, RwLock},
};

use dibs_decide::{Campaign, Listing};
use dibs_model::{CampaignId, CodeSource, Pattern, Rank};
use siphasher::sip::SipHasher24;

use crate::secret::Secret;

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

/// The imported codes of one campaign, in the order of `dibs.codes`.
#[derive(Default)]
struct Imported {
    /// Number `n` is at index `n - 1`. Removed codes keep their place.
    list: Vec<Arc<str>>,
    /// Numbers of the codes that were not removed.
    numbers: HashMap<Arc<str>, u32>,
    /// Numbers by the hash of [`simple`] codes.
    simple: HashMap<u32, Numbers>,
}

/// A set of numbers. It can tell its member if there is only one.
#[derive(Default)]
struct Numbers {
    count: u32,
    /// The exclusive or of all members. With one member, it is that number.
    combined: u32,
}

impl Imported {
    /// Adds a code to the end, unless the list has it.
    fn add(&mut self, code: &str) {
        if self.numbers.contains_key(code) {
            return;
        }
        let code: Arc<str> = code.into();
        self.list.push(code.clone());
        let number = self.list.len() as u32;
        let same = self.simple.entry(hash(&code)).or_default();
        same.count += 1;
        same.combined ^= number;
        self.numbers.insert(code, number);
    }

    /// Forgets a code, so that it can be added again with another number.
    fn remove(&mut self, code: &str) {
        let Some(number) = self.numbers.remove(code) else { return };
        if let Entry::Occupied(mut same) = self.simple.entry(hash(code)) {
            same.get_mut().count -= 1;
            same.get_mut().combined ^= number;
            if same.get().count == 0 {
                same.remove();
            }
        }
    }

    /// The code with a number, removed or not.
    fn code(&self, number: u32) -> Option<&Arc<str>> {
        self.list.get((number as usize).checked_sub(1)?)
    }

    /// The number of a code as people type it: in small letters, or without hyphens. `None` if several codes can be
    /// meant.
    fn number(&self, code: &str) -> Option<u32> {
        let typed = || {
            let same = self.simple.get(&hash(code)).filter(|same| same.count == 1)?;
            simple(self.code(same.combined)?).eq(simple(code)).then_some(same.combined)
        };
        self.numbers.get(code).copied().or_else(typed)
    }
}

/// The letters and digits of a code, in capitals.
fn simple(code: &str) -> impl Iterator<Item = char> {
    code.chars().filter(|char| char.is_ascii_alphanumeric()).map(|char| char.to_ascii_uppercase())
}

/// A hash of a code that does not depend on how people type it.
pub(crate) fn hash(code: &str) -> u32 {
    let mut hasher = DefaultHasher::new();
    simple(code).for_each(|char| hasher.write_u8(char as u8));
    hasher.finish() as u32
}

/// Converts ranks to codes and back, for every campaign. Clones share the imported codes.
#[derive(Clone)]
pub struct Codes {
    secret: Secret,
    keys: Arc<RwLock<HashMap<CampaignId, Permutation>>>,
    imported: Arc<RwLock<HashMap<CampaignId, Imported>>>,
}

impl Codes {
    /// Starts without imported codes.
    pub fn new(secret: Secret) -> Codes {
        Codes { secret, keys: Arc::default(), imported: Arc::default() }
    }

    /// The code of a win. `None` if it has none yet.
    pub fn code(&self, campaign: &Campaign, rank: Rank) -> Option<String> {
        self.code_of(campaign.id(), &campaign.spec().codes, campaign.code_number(rank)?)
    }

    /// The code with a [number](Campaign::code_number), for callers that have released the state. `None` if the
    /// campaign's imported list is shorter.
    pub fn code_of(&self, id: &CampaignId, source: &CodeSource, number: u32) -> Option<String> {
        match source {
            CodeSource::Pattern(pattern) => {
                let mut code = String::with_capacity(pattern.as_str().len());
                pattern.fill(self.permutation(id, pattern).forward(u64::from(number)), &mut code);
                Some(code)
            }
            CodeSource::Imported => self.with_list(id, |list| list.code(number).map(|code| code.to_string())),
        }
    }

    /// The rank of a code. It can be a rank that no win has yet.
    pub fn rank(&self, campaign: &Campaign, code: &str) -> Option<Rank> {
        let number = self.number_of(campaign.id(), &campaign.spec().codes, code)?;
        match campaign.spec().codes {
            CodeSource::Pattern(_) => Some(number),
            CodeSource::Imported => campaign.code_numbers().rank(number),
        }
    }

    /// The rank of the win with this code. An archived campaign is loaded only if the code is one of its own.
    pub(crate) fn find_win(&self, campaign: &Listing, code: &str) -> Option<Rank> {
        let number = self.number_of(campaign.id(), &campaign.spec().codes, code)?;
        match campaign.spec().codes {
            CodeSource::Pattern(_) => (number <= campaign.summary().ranks).then_some(number),
            CodeSource::Imported => campaign.load().code_numbers().rank(number),
        }
    }

    /// The inverse of [`Codes::code_of`].
    fn number_of(&self, id: &CampaignId, source: &CodeSource, code: &str) -> Option<u32> {
        match source {
            CodeSource::Pattern(pattern) => {
                let value = self.permutation(id, pattern).backward(pattern.parse(code)?);
                u32::try_from(value).ok().filter(|number| *number > 0)
            }
            CodeSource::Imported => self.with_list(id, |list| list.number(code)),
        }
    }

    /// Hashes of a campaign's codes, without the first `known` ones. A campaign with this many ranks has them all.
    pub(crate) fn hashes(&self, id: &CampaignId, source: &CodeSource, known: u32, ranks: Rank) -> Vec<u32> {
        match source {
            CodeSource::Pattern(_) => {
                let codes = (known + 1..=ranks).filter_map(|rank| self.code_of(id, source, rank));
                codes.map(|code| hash(&code)).collect()
            }
            CodeSource::Imported => {
                let hashes = |list: &Imported| {
                    Some(list.list.iter().skip(known as usize).map(|code| hash(code)).collect())
                };
                self.with_list(id, hashes).unwrap_or_default()
            }
        }
    }

    /// Adds a code to the end of a campaign's list, unless the list has it. Call it in the order of the log.
    pub(crate) fn import(&self, campaign: &CampaignId, code: &str) {
        self.imported.write().expect("no panic while locked").entry(campaign.clone()).or_default().add(code);
    }

    /// Forgets a code of a campaign's list. Its number stays unused. Call it in the order of the log.
    pub(crate) fn remove(&self, campaign: &CampaignId, code: &str) {
        if let Some(list) = self.imported.write().expect("no panic while locked").get_mut(campaign) {
            list.remove(code);
        }
    }

    /// Length of a campaign's imported list, with removed codes.
    pub fn imported(&self, campaign: &CampaignId) -> u64 {
        self.with_list(campaign, |list| Some(list.list.len() as u64)).unwrap_or(0)
    }

    /// Numbers of imported codes, each as somebody may type it. Without codes: of the whole list. Removed codes have none.
    pub(crate) fn numbers(&self, campaign: &CampaignId, codes: Option<&[&str]>) -> Vec<u32> {
        let numbers = self.with_list(campaign, |list| {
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

    fn with_list<T>(&self, campaign: &CampaignId, read: impl FnOnce(&Imported) -> Option<T>) -> Option<T> {
        self.imported.read().expect("no panic while locked").get(campaign).and_then(read)
    }

    fn permutation(&self, id: &CampaignId, pattern: &Pattern) -> Permutation {
        if let Some(permutation) = self.keys.read().expect("no panic while locked").get(id) {
            return permutation.clone();
        }
        let key = self.secret.derive("dibs coupon code 1", id.as_str());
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
    fn imported_codes_are_found_as_people_type_them() {
        let mut list = Imported::default();
        ["GIFT-0001-AB", "a-1", "A1", "a-1"].into_iter().for_each(|code| list.add(code));
        for code in ["GIFT-0001-AB", "gift-0001-ab", "gift0001AB", "GIFT 0001 AB"] {
            assert_eq!(list.number(code), Some(1), "{code}");
        }
        assert_eq!((list.number("a-1"), list.number("A1"), list.number("a1")), (Some(2), Some(3), None));
        assert_eq!(list.number("GIFT-0002"), None);
        // Without one of the two, only the other can be meant.
        list.remove("a-1");
        assert_eq!((list.number("a-1"), list.number("a1")), (Some(3), Some(3)));
        list.add("a-1");
        assert_eq!((list.number("a-1"), list.number("a1")), (Some(4), None));
    }

    #[test]
    fn forward_is_a_permutation() {
        let p = Permutation::new([7; 16], 15);
        let all: std::collections::HashSet<u64> = (0..1 << 15).map(|v| p.forward(v)).collect();
        assert_eq!(all.len(), 1 << 15);
    }
}
