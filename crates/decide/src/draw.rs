//! The order of a draw. Everybody can compute it: docs/draw.md describes how.

use alloc::{boxed::Box, format, string::String, vec::Vec};

use dibs_model::CampaignId;
use sha2::{Digest, Sha256};

const DIGITS: &[u8; 16] = b"0123456789abcdef";

/// Identifies a user in the public list of a draw up to rules 4: the SHA-256 of `CAMPAIGN:USER`, in hexadecimal. An erased user keeps the entry.
pub fn entry(campaign: &str, user: &str) -> String {
    if let Some(entry) = dibs_model::alias::draw_entry(user) {
        return entry.into();
    }
    hex(&Sha256::new().chain_update(campaign).chain_update(":").chain_update(user).finalize())
}

/// Identifies a user in the public list of a draw from rules 5 on. Numbers count the presses that joined the list, from 1.
pub fn numbered_entry(campaign: &str, number: u64) -> String {
    format!("{campaign}#{number}")
}

/// A copy of the public list. Making its lines takes longer than copying it, so callers can release the state first.
pub struct EntryList {
    pub(crate) campaign: CampaignId,
    /// The number of each entry, and up to rules 4 its user.
    pub(crate) entries: Vec<(u64, Option<Box<str>>)>,
}

impl EntryList {
    /// The entries in the order of the presses.
    pub fn into_lines(self) -> impl Iterator<Item = String> {
        let EntryList { campaign, mut entries } = self;
        entries.sort_unstable_by_key(|(number, _)| *number);
        entries.into_iter().map(move |(number, user)| match user {
            Some(user) => entry(campaign.as_str(), &user),
            None => numbered_entry(campaign.as_str(), number),
        })
    }
}

/// The bytes of a beacon's signature. `None` unless the text has 96 small hexadecimal digits.
pub fn signature_bytes(signature: &str) -> Option<[u8; 48]> {
    let digit = |digit: u8| DIGITS.iter().position(|known| *known == digit).map(|value| value as u8);
    let (pairs, []) = signature.as_bytes().as_chunks::<2>() else { return None };
    let bytes: Option<Vec<u8>> =
        pairs.iter().map(|[high, low]| Some(digit(*high)? << 4 | digit(*low)?)).collect();
    bytes?.try_into().ok()
}

/// The seed that belongs to a signature: its SHA-256, which drand calls `randomness`. This does not verify the signature.
pub fn seed_of(signature: &str) -> Option<String> {
    signature_bytes(signature).map(|bytes| hex(&Sha256::digest(bytes)))
}

/// The place of an entry in the draw, among the others: the smallest SHA-256 of `SEED:ENTRY` comes first.
pub fn score(seed: &str, entry: &str) -> [u8; 32] {
    Sha256::new().chain_update(seed).chain_update(":").chain_update(entry).finalize().into()
}

fn hex(bytes: &[u8]) -> String {
    let digits = bytes.iter().flat_map(|byte| [byte >> 4, byte & 15]);
    digits.map(|digit| char::from(DIGITS[usize::from(digit)])).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Computed with `sha256sum`.
    #[test]
    fn entries_and_scores_are_plain_sha_256() {
        let entry = entry("summer", "kim");
        assert_eq!(entry, "7bd31a7f93fe997a09b583542accb95c8f7bd2888459135d44b8df7cecd6c89e");
        assert_eq!(
            hex(&score("0123456789abcdef", &entry)),
            "46ae6a0b058fcf2e28cc1ef301fe9c7daf067540ed536a20d4796625d6aa139f"
        );
    }
}
